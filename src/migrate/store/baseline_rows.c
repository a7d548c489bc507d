/* SPDX-License-Identifier: Apache-2.0 */
/* The accounts and settings in a baseline. A row of the source that the baseline lacks was written after the last pass. */
#include <stdlib.h>

#include "account/record_rows.h"
#include "auth/credential/tokens.h"
#include "base/local.h"
#include "mailbox/acl/other_users.h"
#include "migrate/store/baseline.h"
#include "migrate/store/migration-private.h"
#include "store/account/quota_limit.h"

struct subject {
    const char *table;
    const char *kind;     /* for the operator; NULL: it depends on the row */
    unsigned field_count; /* later fields change with every use; 0: none does */
};

static const struct subject subjects[] = {
    {"domains", "domain"},
    {"user", NULL},
    {"rrt", NULL},
    {"quotaLimit", "quota"},
    {"admintoken", "token"},
    {"appPassword", "app password", 4},
    {"outboundDkimKey", "DKIM key"},
    {"subscription", "subscription"},
    {"annotation", NULL},
};
enum { SUBJECT_COUNT = sizeof subjects / sizeof subjects[0] };

static const struct ph_table *table_of(const struct subject *subject)
{
    for (size_t i = 0; i < ph_store_table_count; i++) {
        if (strcmp(ph_store_tables[i].name, subject->table) == 0) {
            return &ph_store_tables[i];
        }
    }
    abort();
}

static int read_rows(const struct ph_migration_store *store, const struct subject *subject,
                     struct ph_buf *out, struct ph_error *err)
{
    /* The time leaves out the annotations that expire. */
    return ph_table_read(
        table_of(subject),
        &(struct ph_table_reading){.store = store, .since_ms = INT64_MAX, .out = out, .err = err});
}

static int index_rows(const struct subject *subject, const struct ph_buf *list, struct ph_flat_rows *rows,
                      struct ph_error *err)
{
    const struct ph_table *table = table_of(subject);
    return ph_flat_rows_index(rows, ph_buf_view(list), table->types, table->key_count, err);
}

/* Returns the name of ROW in the baseline, as a view of SCRATCH. */
static struct ph_bytes name_of(const struct subject *subject, const struct ph_flat_row *row,
                               struct ph_buf *scratch)
{
    ph_buf_clear(scratch);
    ph_buf_str(scratch, subject->table);
    ph_flat_row_put_values(
        scratch, row->at, subject->field_count > 0 ? subject->field_count : strlen(table_of(subject)->types));
    return ph_buf_view(scratch);
}

int ph_baseline_put_rows(const struct ph_migration_store *store, struct ph_buf *keys, struct ph_error *err)
{
    PH_LOCAL(ph_buf_wipe) struct ph_buf scratch = PH_BUF(SIZE_MAX);
    for (size_t i = 0; i < SUBJECT_COUNT; i++) {
        PH_LOCAL(ph_buf_wipe) struct ph_buf list = PH_BUF(SIZE_MAX);
        PH_LOCAL(ph_flat_rows_fini) struct ph_flat_rows rows = {0};
        PH_TRY(read_rows(store, &subjects[i], &list, err));
        PH_TRY(index_rows(&subjects[i], &list, &rows, err));
        for (size_t k = 0; k < rows.list.count; k++) {
            const struct ph_flat_row row = ph_flat_rows_at(&rows, k);
            ph_baseline_put(keys, PH_BASELINE_ROW, name_of(&subjects[i], &row, &scratch));
            if (strcmp(subjects[i].table, "user") == 0) {
                ph_baseline_put(keys, PH_BASELINE_ACCOUNT, row.at[0].bytes);
            }
        }
    }
    return PH_OK;
}

int ph_baseline_read_table(const struct ph_migration_store *store, struct ph_bytes table, struct ph_buf *out,
                           struct ph_error *err)
{
    for (size_t i = 0; i < SUBJECT_COUNT; i++) {
        if (ph_bytes_eq(table, ph_bytes_str(subjects[i].table))) {
            return read_rows(store, &subjects[i], out, err);
        }
    }
    return ph_fail(err, PH_EINVALID, "the requested table does not exist");
}

/* ---- Comparing ---- */

/* The annotations with one id. */
struct owner {
    struct ph_uuid id;
    const char *kind; /* NULL: an index of other annotations */
    struct ph_id user;
};

struct comparing {
    const struct ph_baseline_comparison *comparison;
    const struct subject *subject;
    PH_ARRAY(struct owner) owners; /* sorted when the annotations are compared */
    struct ph_buf scratch;
    struct ph_arena arena;
};

static struct ph_bytes address_of(const struct comparing *c, struct ph_id user)
{
    return c->comparison->address_of(c->comparison->ctx, user);
}

static void note_index(struct ph_uuid id, void *ctx)
{
    struct comparing *c = ctx;
    ph_array_push(&c->owners, (struct owner){id});
}

static void note_owners(struct comparing *c, const struct ph_flat_rows *users)
{
    for (size_t k = 0; k < ph_record_kind_count; k++) {
        const struct ph_record_kind *kind = &ph_record_kinds[k];
        if (kind->partition.space == NULL) {
            continue;
        }
        if (kind->owner == PH_OWNER_SITE || kind->owner == PH_OWNER_INDEX) {
            ph_record_each_site_id(kind, note_index, c);
        }
        for (size_t i = 0; kind->owner == PH_OWNER_ID && kind->label != NULL && i < users->list.count; i++) {
            const struct ph_id user = ph_id_stored(ph_flat_rows_at(users, i).at[0].bytes);
            ph_array_push(&c->owners, (struct owner){ph_record_rows_id((enum ph_record_id)kind->id, user),
                                                     kind->label, ph_id_copy(&c->arena, user)});
        }
    }
    qsort(c->owners.items, c->owners.count, sizeof c->owners.items[0], ph_compare_ids);
}

static void report_annotation(struct comparing *c, const struct ph_flat_row *row)
{
    const struct owner *owner =
        bsearch(&row->at[0].uuid, c->owners.items, c->owners.count, sizeof *owner, ph_compare_ids);
    if (owner != NULL && owner->kind == NULL) {
        return;
    }
    c->comparison->change(
        c->comparison->ctx, owner == NULL ? "other settings or mailbox metadata" : owner->kind,
        owner == NULL ? "" : ph_arena_strdup(&c->arena, address_of(c, owner->user)), "changed");
}

/* A subscription to another user's mailbox has that user's id in its NAME. */
static struct ph_bytes subscribed_name(struct comparing *c, struct ph_id user, struct ph_bytes name)
{
    struct ph_bytes owner;
    struct ph_bytes inner;
    ph_other_users_parse(address_of(c, user), name, &c->arena, &owner, &inner);
    return inner.len == name.len
               ? name
               : ph_other_users_replace(name, address_of(c, ph_id_stored(owner)), &c->arena);
}

/* Appends the text in FIELD of ROW to the scratch buffer, with an address in the place of an id. */
static void put_field(struct comparing *c, const struct ph_flat_row *row, unsigned field)
{
    const char *table = c->subject->table;
    const struct ph_bytes text = row->at[field].bytes;
    const bool is_id =
        strcmp(table, "quotaLimit") == 0
            ? row->at[0].i64 == PH_QUOTA_USER
            : field == 0 && table_of(c->subject)->key == PH_KEY_USER && strcmp(table, "admintoken") != 0;
    if (strcmp(table, "admintoken") == 0 && field == 1 && ph_id_is_set(ph_token_user(text))) {
        ph_buf_str(&c->scratch, PH_TOKEN_OF_USER);
        ph_buf_bytes(&c->scratch, address_of(c, ph_token_user(text)));
    } else if (strcmp(table, "subscription") == 0 && field == 1) {
        ph_buf_bytes(&c->scratch, subscribed_name(c, ph_id_stored(row->at[0].bytes), text));
    } else {
        ph_buf_bytes(&c->scratch, is_id ? address_of(c, ph_id_stored(text)) : text);
    }
}

static int compare_row(void *ctx, const struct ph_flat_row *source, const struct ph_flat_row *released)
{
    struct comparing *c = ctx;
    const struct ph_flat_row *row = source != NULL ? source : released;
    const bool is_known =
        ph_baseline_has(c->comparison->keys, PH_BASELINE_ROW, name_of(c->subject, row, &c->scratch));
    if (is_known == (source != NULL)) {
        return PH_OK; /* the released store made the change */
    }
    const struct ph_uuid states = ph_record_rows_id(PH_RECORD_STATES, PH_NO_ID);
    if (strcmp(c->subject->table, "annotation") == 0 && !ph_uuid_eq(&row->at[0].uuid, &states)) {
        report_annotation(c, row);
        return PH_OK;
    }
    if (c->subject->kind == NULL) {
        return c->comparison->describe(c->comparison->ctx, c->subject->table, source, released);
    }
    ph_buf_clear(&c->scratch);
    for (unsigned i = 0; i < table_of(c->subject)->key_count; i++) {
        if (row->at[i].type == PH_VALUE_TEXT) {
            ph_buf_str(&c->scratch, c->scratch.len > 0 ? " " : "");
            put_field(c, row, i);
        }
    }
    const char *text = released == NULL ? "added" : "changed";
    c->comparison->change(c->comparison->ctx, c->subject->kind, ph_buf_cstr(&c->scratch),
                          source == NULL ? "removed" : text);
    return PH_OK;
}

static int compare_table(struct comparing *c, struct ph_error *err)
{
    const struct ph_baseline_comparison *comparison = c->comparison;
    struct ph_buf lists[2] = {PH_BUF(SIZE_MAX), PH_BUF(SIZE_MAX)};
    struct ph_flat_rows rows[2] = {0};
    int result = read_rows(comparison->source, c->subject, &lists[0], err);
    result =
        result == PH_OK ? comparison->read_table(comparison->ctx, c->subject->table, &lists[1], err) : result;
    for (size_t i = 0; result == PH_OK && i < 2; i++) {
        result = index_rows(c->subject, &lists[i], &rows[i], err);
    }
    if (result == PH_OK && strcmp(c->subject->table, "user") == 0) {
        note_owners(c, &rows[0]);
    }
    result = result == PH_OK ? ph_flat_rows_compare(&rows[0], &rows[1], false, compare_row, c) : result;
    for (size_t i = 0; i < 2; i++) {
        ph_flat_rows_fini(&rows[i]);
        ph_buf_wipe(&lists[i]);
    }
    return result;
}

int ph_baseline_compare(const struct ph_baseline_comparison *comparison, struct ph_error *err)
{
    struct comparing c = {.comparison = comparison, .scratch = PH_BUF(SIZE_MAX)};
    int result = PH_OK;
    ph_arena_init(&c.arena, 0);
    for (size_t i = 0; result == PH_OK && i < SUBJECT_COUNT; i++) {
        c.subject = &subjects[i];
        result = compare_table(&c, err);
    }
    ph_array_fini(&c.owners);
    ph_buf_wipe(&c.scratch);
    ph_arena_fini(&c.arena);
    return result;
}
