/* SPDX-License-Identifier: Apache-2.0 */
/* Answers the requests of a migration (migrate/store/migration-private.h) from an open store. */
#include "base/local.h"
#include "db/evidence.h"
#include "db/format.h"
#include "db/separator.h"
#include "mailbox/deleter/deleter.h"
#include "mailbox/tree/catalog.h"
#include "migrate/store/changes.h"
#include "migrate/store/source_check.h"
#include "migrate/store/standby.h"
#include "store/account/account_index.h"
#include "store/account/user.h"
#include "store/mailbox/counter.h"

static int describe(const struct ph_migration_store *store, struct ph_buf *out, struct ph_error *err)
{
    const struct ph_db_traits *traits = ph_db_traits(store->db);
    uint8_t identity[PH_DIGEST_BYTES];
    struct ph_checkpoint checkpoint = {PH_MIGRATION_NONE};
    uint32_t uid_validity = 0;
    if (traits->has_old_keys) {
        return ph_fail(
            err, PH_EINVALID,
            "a change of profile is unfinished: run `posthouse schema upgrade` until it completes");
    }
    int result = ph_deleter_fill_vaults(store->mailboxes, store->reads_all_datacenters, err);
    result = result == PH_OK ? ph_standby_identity(store->db, identity, err) : result;
    result = result == PH_OK ? ph_checkpoint_get(store->db, NULL, &checkpoint, err) : result;
    result = result == PH_OK ? ph_store_uid_validity_get(store->db, &uid_validity, err) : result;
    ph_flat_row_put(out, ph_blob(ph_bytes_of(identity, sizeof identity)), ph_i64(ph_db_separator(store->db)),
                    ph_i64(ph_mailboxes_caps(store->mailboxes)->has_uids), ph_i64(traits->is_shared),
                    ph_i64(checkpoint.state == PH_MIGRATION_COPYING), ph_i64(uid_validity));
    return result;
}

/* Appends the record of PH_CHANGES_TYPES. The marker is read last, so that it is not older than the position. */
static int put_changes(const struct ph_change_search *search, struct ph_buf *out)
{
    PH_LOCAL_BUF(tables, SIZE_MAX);
    PH_LOCAL_BUF(marker, SIZE_MAX);
    const int result = ph_standby_marker(search->store->db, &marker, search->err);
    for (size_t i = 0; i < ph_store_table_count; i++) {
        ph_flat_row_put(&tables, ph_text_str(ph_store_tables[i].name), ph_text_str(ph_store_tables[i].types),
                        search->tables[i]);
    }
    ph_flat_row_put(out, ph_i64(PH_DB_FORMAT), ph_blob(ph_buf_view(&marker)),
                    ph_blob(ph_buf_view(&search->position)), ph_i64(search->flags),
                    ph_blob(ph_buf_view(&tables)), ph_blob(ph_buf_view(&search->mailboxes)),
                    ph_i64(search->serial));
    return result;
}

static int read_changes(const struct ph_migration_store *store, struct ph_bytes bytes, struct ph_buf *out,
                        struct ph_error *err)
{
    struct ph_flat_row ask;
    int result = ph_flat_row_decode(ph_flat_row_take(&bytes), PH_ASK_TYPES, &ask, err);
    const struct ph_bytes retries = ask.at[PH_ASK_RETRIES].bytes;
    struct ph_change_search search = {.store = store,
                                      .since = ask.at[PH_ASK_POSITION].bytes,
                                      .wants_position = (ask.at[PH_ASK_FLAGS].i64 & PH_WANTS_POSITION) != 0,
                                      .wants_changes = (ask.at[PH_ASK_FLAGS].i64 & PH_WANTS_CHANGES) != 0,
                                      .is_partial = (ask.at[PH_ASK_FLAGS].i64 & PH_WANTS_PART) != 0,
                                      .copy = ask.at[PH_ASK_COPY].bytes,
                                      .serial = ask.at[PH_ASK_SERIAL].i64,
                                      .err = err,
                                      .position = PH_BUF(SIZE_MAX),
                                      .mailboxes = PH_BUF(SIZE_MAX)};
    for (size_t i = 0; i < retries.len / sizeof(struct ph_place) && i < PH_RETRIES_MAX; i++) {
        struct ph_place place;
        memcpy(&place, retries.ptr + i * sizeof place, sizeof place);
        ph_array_push(&search.places.list, place);
    }
    result = result == PH_OK ? describe(store, out, err) : result;
    if (result == PH_OK) {
        result = ph_db_traits(store->db)->is_local ? ph_changes_from_journal(&search)
                                                   : ph_changes_from_logs(&search);
    }
    result = result == PH_OK ? put_changes(&search, out) : result;
    ph_array_fini(&search.places.list);
    ph_buf_fini(&search.position);
    ph_buf_fini(&search.mailboxes);
    return result;
}

/* Reads TABLE, or without one the mailboxes. */
static int read_rows(const struct ph_table *table, const struct ph_table_reading *r)
{
    if (table != NULL) {
        return ph_table_read(table, r);
    }
    if (r->key != NULL) {
        return ph_mailboxes_read_of(r->store, ph_id_stored(r->key->at[0].bytes), r->out, r->err);
    }
    size_t recovered;
    PH_TRY(ph_catalog_recover_all(r->store->mailboxes, &recovered,
                                  r->err)); /* the copy reads the index by name */
    return ph_mailboxes_read(r->store, true, r->out, r->err);
}

struct member_reading {
    const struct ph_table *table;
    struct ph_table_reading reading;
};

static int read_member(struct ph_id user, void *ctx)
{
    const struct member_reading *member = ctx;
    const struct ph_flat_row key = {.at = {ph_text(user.text)}, .count = 1};
    struct ph_table_reading reading = member->reading;
    reading.key = &key;
    return read_rows(member->table, &reading);
}

/* In place of a user, "@domain" stands for the rows of the domain itself and of the users whose first address is in it. */
static int read_key(const struct ph_table *table, enum ph_table_key kind, const struct ph_table_reading *r)
{
    if (kind != PH_KEY_USER || !ph_bytes_starts(r->key->at[0].bytes, PH_BYTES("@"))) {
        return read_rows(table, r);
    }
    PH_TRY(table != NULL && table->has_domain_rows ? read_rows(table, r) : PH_OK);
    return ph_store_user_each(r->store->db, ph_bytes_from(r->key->at[0].bytes, 1), PH_BYTES(""), read_member,
                              &(struct member_reading){table, *r}, r->err);
}

/* Some rows can be found by their keys only through the account index. */
static int read_list(const struct ph_table *table, struct ph_bytes keys, struct ph_table_reading reading)
{
    const enum ph_table_key kind = table == NULL ? PH_KEY_USER : table->key;
    struct ph_bytes rest = keys;
    /* One partition of annotations needs no index. */
    bool has_index = kind == PH_KEY_ANNOTATIONS && ph_db_traits(reading.store->db)->is_local &&
                     ph_flat_row_take(&rest).len > 0 && rest.len == 0;
    if (!has_index && keys.len > 0 && kind != PH_KEY_NONE) {
        PH_TRY(ph_store_index_is_complete(reading.store->db, &has_index, reading.err));
    }
    if (!has_index) {
        /* A copy deletes no audit records, and reads only the recent ones. */
        if (table == NULL || !ph_table_is_audit(table)) {
            PH_TRY(ph_source_check_table(reading.store, table == NULL ? "mailboxPathV3" : table->name,
                                         reading.err));
        }
        return read_rows(table, &reading);
    }
    struct ph_flat_row key;
    reading.key = &key;
    while (keys.len > 0) {
        PH_TRY(ph_flat_row_decode(ph_flat_row_take(&keys), kind == PH_KEY_ANNOTATIONS ? "utt" : "t", &key,
                                  reading.err));
        PH_TRY(read_key(table, kind, &reading));
    }
    return PH_OK;
}

static int read_table(struct ph_bytes name, struct ph_bytes keys, struct ph_table_reading reading)
{
    const struct ph_table *table = ph_store_table_find(name);
    return table != NULL ? read_list(table, keys, reading)
                         : ph_fail(reading.err, PH_EINVALID, "the requested table does not exist");
}

/* On SQLite, a restored account derives the same mailbox ids again. Only the UIDVALIDITY differs. */
static bool was_replaced(struct ph_db *db, const struct ph_mailbox_row *asked)
{
    struct ph_mailbox_row by_name = *asked;
    struct ph_mailbox_row by_id = *asked;
    struct ph_error cause = {0};
    PH_LOCAL_ARENA(arena);
    return ph_db_traits(db)->is_local && ph_store_mailbox_get_by_id(db, &arena, &by_id, &cause) == PH_OK &&
           by_id.uid_validity != asked->uid_validity &&
           (ph_store_mailbox_get(db, &by_name, &cause) != PH_OK ||
            by_name.uid_validity != asked->uid_validity);
}

static int read_snapshot(const struct ph_migration_store *store, struct ph_bytes bytes, bool is_final,
                         struct ph_buf *out, struct ph_error *err)
{
    struct ph_flat_row record;
    PH_TRY(ph_flat_row_decode(ph_flat_row_take(&bytes), PH_MAILBOX_TYPES, &record, err));
    const struct ph_mailbox_row mailbox = ph_mailbox_of_record(&record);
    PH_TRY(
        ph_snapshot_read(store, &mailbox, is_final ? PH_SNAPSHOT_FINAL : PH_SNAPSHOT_LIVE, bytes, out, err));
    /* The target must not mix the UIDs of the two. It skips a snapshot without lists, and the journal has the change. */
    if (was_replaced(store->db, &mailbox)) {
        ph_buf_clear(out);
        ph_flat_row_put(out, ph_blob(ph_bytes_of((uint8_t[PH_DIGEST_BYTES]){0}, PH_DIGEST_BYTES)));
    }
    return PH_OK;
}

static int continue_check(const struct ph_migration_store *store, struct ph_buf *out, struct ph_error *err)
{
    bool is_done = false;
    const int result = ph_source_check_continue(store, &is_done, err);
    ph_flat_row_put(out, ph_i64(is_done));
    return result;
}

/* Copies BYTES into ITEMS, which has room for PH_CONTENT_BATCH_MAX of them. */
static int take_batch(struct ph_bytes bytes, void *items, size_t item_size, size_t *out_count,
                      struct ph_error *err)
{
    *out_count = bytes.len / item_size;
    if (*out_count == 0 || *out_count > PH_CONTENT_BATCH_MAX || bytes.len % item_size != 0) {
        return ph_fail(err, PH_EINVALID, "expected 1 to %d messages", PH_CONTENT_BATCH_MAX);
    }
    memcpy(items, bytes.ptr, bytes.len);
    return PH_OK;
}

static int read_content(const struct ph_migration_store *store, struct ph_bytes bytes, bool wants_content,
                        ph_migration_write *write, void *ctx, struct ph_error *err)
{
    struct ph_place places[PH_CONTENT_BATCH_MAX];
    size_t count = 0;
    PH_TRY(take_batch(bytes, places, sizeof places[0], &count, err));
    return ph_content_read(store, places, count, wants_content ? PH_READ_CONTENT : PH_READ_DIGESTS, write,
                           ctx, err);
}

static int note_holder(size_t index, const struct ph_message_state *state, void *ctx)
{
    (void)index;
    struct ph_places *places = ctx;
    ph_array_push(&places->list, (struct ph_place){state->row.mailbox_id, state->row.message_id});
    return PH_OK;
}

/* A store that was restored between two requests of a pass must not confirm that newer mail is gone. */
static int check_marker(const struct ph_migration_store *store, int64_t expected, struct ph_error *err)
{
    PH_LOCAL_BUF(marker, SIZE_MAX);
    PH_TRY(ph_standby_marker(store->db, &marker, err));
    if (ph_standby_marker_digest(ph_buf_view(&marker)) != expected) {
        return ph_fail(err, PH_ECONFLICT, "it was restored from a backup during the pass");
    }
    return PH_OK;
}

static int read_holders(const struct ph_migration_store *store, struct ph_bytes bytes, struct ph_buf *out,
                        struct ph_error *err)
{
    struct ph_uuid ids[PH_CONTENT_BATCH_MAX];
    struct ph_places places = {0};
    struct ph_value owner = ph_null();
    struct ph_arena arena;
    size_t count = 0;
    ph_arena_init(&arena, 0);
    int result = take_batch(bytes, ids, sizeof ids[0], &count, err);
    result = result == PH_OK
                 ? ph_store_message_state_view(store->db, ids, count, &arena, note_holder, &places, err)
                 : result;
    ph_places_sort(&places, true);
    for (size_t i = 0; result == PH_OK && i < places.list.count; i++) {
        const struct ph_place *place = &places.list.items[i];
        if (i == 0 || !ph_uuid_eq(&place->mailbox, &place[-1].mailbox)) {
            struct ph_mailbox_row row = {.id = place->mailbox};
            struct ph_error cause = {0};
            const int found = ph_store_mailbox_get_by_id(store->db, &arena, &row, &cause);
            owner = found == PH_OK ? ph_text(row.user.text) : ph_null();
            result = found == PH_OK || found == PH_ENOTFOUND ? PH_OK : ph_fail(err, found, "%s", cause.text);
        }
        ph_flat_row_put(out, ph_uuid_value(&place->message), ph_uuid_value(&place->mailbox), owner);
    }
    ph_array_fini(&places.list);
    ph_arena_fini(&arena);
    return result;
}

int ph_migration_answer(const struct ph_migration_store *store, struct ph_bytes request,
                        ph_migration_write *write, void *ctx, struct ph_error *err)
{
    enum { PIECE_BYTES = 65536 };
    struct ph_flat_row record;
    PH_LOCAL(ph_buf_wipe) struct ph_buf out = PH_BUF(SIZE_MAX);
    PH_TRY(ph_flat_row_decode(request, PH_REQUEST_TYPES, &record, err));
    const int64_t kind = record.at[0].i64;
    const int64_t number = record.at[1].i64;
    const struct ph_bytes bytes = record.at[2].bytes;
    if (kind == PH_REQUEST_DESCRIPTION) {
        PH_TRY(describe(store, &out, err));
    } else if (kind == PH_REQUEST_CHANGES) {
        PH_TRY(ph_formats_check(PH_DB_FORMAT, number, err));
        PH_TRY(read_changes(store, bytes, &out, err));
    } else if (kind == PH_REQUEST_HOLDERS) {
        PH_TRY(read_holders(store, bytes, &out, err));
        PH_TRY(number != 0 ? check_marker(store, number, err) : PH_OK);
    } else if (kind == PH_REQUEST_TABLE) {
        PH_TRY(
            read_table(bytes, record.at[3].bytes, (struct ph_table_reading){store, number, NULL, &out, err}));
    } else if (kind == PH_REQUEST_MAILBOXES) {
        PH_TRY(read_list(NULL, record.at[3].bytes, (struct ph_table_reading){store, 0, NULL, &out, err}));
    } else if (kind == PH_REQUEST_SHARES) {
        PH_TRY(ph_share_lists_answer(store, bytes, &out, err));
    } else if (kind == PH_REQUEST_ARRIVALS) {
        PH_TRY(ph_arrivals_answer(store, bytes, &out, err));
    } else if (kind == PH_REQUEST_CHECK) {
        PH_TRY(continue_check(store, &out, err));
    } else if (kind == PH_REQUEST_SNAPSHOT) {
        PH_TRY(read_snapshot(store, bytes, number != 0, &out, err));
    } else if (kind == PH_REQUEST_CONTENT || kind == PH_REQUEST_DIGESTS) {
        PH_TRY(read_content(store, bytes, kind == PH_REQUEST_CONTENT, write, ctx, err));
    } else if (kind == PH_REQUEST_QUEUE || kind == PH_REQUEST_QUEUE_CONTENT) {
        PH_TRY(ph_queue_answer(store, kind, bytes, &out, err));
    } else {
        return ph_fail(err, PH_EINVALID, "unknown request %lld: upgrade the older of the two programs",
                       (long long)kind);
    }
    PH_TRY(ph_db_check_source(store->db, err));
    if (out.has_overflowed) {
        return ph_fail(err, PH_ELIMIT, "the response does not fit in memory");
    }
    for (size_t at = 0; at < out.len; at += PIECE_BYTES) {
        PH_TRY(write(ctx, ph_bytes_of(out.ptr + at, out.len - at < PIECE_BYTES ? out.len - at : PIECE_BYTES),
                     err));
    }
    return PH_OK;
}
