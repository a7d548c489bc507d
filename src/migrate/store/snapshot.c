/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists the mailboxes of a store, and everything about one mailbox except message content. The rows are read without a view:
 * a view of a target in profile deferred would assign MODSEQs of its own.
 */
#include <stdlib.h>

#include <openssl/sha.h>

#include "base/local.h"
#include "db/restored.h"
#include "db/statement_ids.h"
#include "mailbox/hidden.h"
#include "mailbox/maildrop/listing.h"
#include "mailbox/tree/catalog.h"
#include "mailbox/view/view.h"
#include "migrate/store/migration-private.h"
#include "store/account/user.h"
#include "store/cluster/allotment.h"
#include "store/cluster/catch_up.h"
#include "store/mailbox/counter.h"
#include "store/mailbox/import_state.h"
#include "store/message/id.h"
#include "store/message/state.h"

static const struct ph_access administrator = {.is_administrator = true};

/* ---- Mailboxes ---- */

/* After a race on Cassandra, an INBOX can hold mail without a path row. It has no lasting UIDVALIDITY then. */
static int add_unnamed_inbox(const struct ph_migration_store *store, struct ph_id user, struct ph_buf *out,
                             struct ph_error *err)
{
    struct ph_mailbox_row row = {.user = user, .name = PH_BYTES("INBOX"), .uid_validity = 1};
    struct ph_mailbox inbox = {0};
    struct ph_uuid first;
    PH_LOCAL(ph_arena_fini) struct ph_arena arena = {.chunk_bytes = 256};
    size_t count = 0;
    if (!ph_id_is_current(ph_mailboxes_account_states(store->mailboxes), user)) {
        return PH_OK;
    }
    PH_TRY(ph_mailbox_open(store->mailboxes, &administrator, user, row.name, &arena, &inbox, err));
    PH_TRY(ph_store_message_id_first(store->db, &inbox.id, &first, 1, &count, err));
    if (count > 0) {
        row.id = inbox.id;
        ph_mailbox_to_record(&row, out);
    }
    return PH_OK;
}

struct inbox_search {
    const struct ph_migration_store *store;
    struct ph_buf *out;
    struct ph_error *err;
};

static int check_user(void *ctx, const struct ph_flat_row *user, const struct ph_flat_row *inbox)
{
    const struct inbox_search *search = ctx;
    return inbox == NULL
               ? add_unnamed_inbox(search->store, ph_id_stored(user->at[0].bytes), search->out, search->err)
               : PH_OK;
}

/* OWNERS lists the users whose INBOX has a path row. */
static int add_unnamed_inboxes(struct inbox_search *search, struct ph_bytes owners)
{
    static const struct ph_table names = {"user", "t", 1, .scan = PH_STMT_MIGRATE_USERS};
    PH_LOCAL_BUF(list, SIZE_MAX);
    PH_LOCAL(ph_flat_rows_fini) struct ph_flat_rows users = {0};
    PH_LOCAL(ph_flat_rows_fini) struct ph_flat_rows named = {0};
    PH_TRY(ph_table_read(&names, &(struct ph_table_reading){search->store, 0, NULL, &list, search->err}));
    PH_TRY(ph_flat_rows_index(&users, ph_buf_view(&list), "t", 1, search->err));
    PH_TRY(ph_flat_rows_index(&named, owners, "t", 1, search->err));
    return ph_flat_rows_compare(&users, &named, false, check_user, search);
}

/* Lists the mailboxes of OWNER, or with NULL all. Appends each owner that has an INBOX to OWNERS. */
static int read_paths(struct ph_db *db, const struct ph_value *owner, struct ph_buf *out,
                      struct ph_buf *owners, struct ph_error *err)
{
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    int result = owner == NULL ? ph_db_query_values(db, PH_STMT_MIGRATE_MAILBOXES, NULL, 0, &rows, err)
                               : ph_db_query_values(db, PH_STMT_MIGRATE_MAILBOXES_OF, owner, 1, &rows, err);
    while (result >= 0 && (result = ph_rows_next(rows, err)) == 1) {
        struct ph_mailbox_row row = {0};
        struct ph_bytes name_space = {0};
        int64_t uid_validity = 0;
        if (!ph_row_uuid(rows, 0, &row.id) || !ph_row_bytes(rows, 1, &row.user.text) ||
            !ph_row_bytes(rows, 2, &row.name) || !ph_row_bytes(rows, 4, &name_space) ||
            !ph_bytes_eq(name_space, PH_BYTES("#private"))) {
            continue; /* no protocol shows it */
        }
        (void)ph_row_i64(rows, 3, &uid_validity);
        row.uid_validity = (uint32_t)uid_validity;
        ph_mailbox_to_record(&row, out);
        if (ph_bytes_eq(row.name, PH_BYTES("INBOX"))) {
            ph_flat_row_put(owners, ph_text(row.user.text));
        }
    }
    return result;
}

int ph_mailboxes_read(const struct ph_migration_store *store, bool finds_unnamed, struct ph_buf *out,
                      struct ph_error *err)
{
    PH_LOCAL_BUF(owners, SIZE_MAX);
    PH_TRY(read_paths(store->db, NULL, out, &owners, err));
    if (finds_unnamed && !ph_db_traits(store->db)->is_local) {
        return add_unnamed_inboxes(&(struct inbox_search){store, out, err}, ph_buf_view(&owners));
    }
    return PH_OK;
}

int ph_mailboxes_read_of(const struct ph_migration_store *store, struct ph_id user, struct ph_buf *out,
                         struct ph_error *err)
{
    static const char *const suffixes[] = {"", PH_HIDDEN_VAULT, PH_HIDDEN_UPLOADS};
    PH_LOCAL_BUF(owners, SIZE_MAX);
    PH_LOCAL_ARENA(arena);
    for (size_t i = 0; i < sizeof suffixes / sizeof suffixes[0]; i++) {
        const struct ph_id owner = ph_hidden_user(user, suffixes[i], &arena);
        const struct ph_value key = ph_text(owner.text);
        PH_TRY(ph_catalog_settle(store->mailboxes, owner, NULL, err));
        PH_TRY(read_paths(store->db, &key, out, &owners, err));
        if (i == 0 && owners.len == 0) {
            const int result = ph_store_user_check(store->db, user, err); /* the id may be that of a group */
            PH_TRY(result == PH_OK          ? add_unnamed_inbox(store, user, out, err)
                   : result == PH_ENOTFOUND ? PH_OK
                                            : result);
        }
    }
    return PH_OK;
}

/* ---- Messages ---- */

struct listed {
    struct ph_uuid id;
    uint64_t uid;
    uint64_t modseq;
    unsigned flags;
    struct ph_bytes keywords;
    struct ph_bytes uidl;
};

struct snapshot {
    const struct ph_migration_store *store;
    const struct ph_mailbox_caps *caps;
    const struct ph_mailbox_row *mailbox;
    enum ph_snapshot_kind kind;
    struct ph_arena arena;
    PH_ARRAY(struct listed) messages;
    bool needs_numbers;                  /* profile deferred: a message or a change has none yet */
    PH_ARRAY(struct ph_uuid) unnumbered; /* in the first read; sorted for the second */
    bool is_second_read;
    bool has_unlisted;
    bool is_partial; /* one of them is left out */
    uint64_t uid;    /* the highest that may be in use, like the next */
    uint64_t modseq;
    struct ph_error *err;
};

static int compare_words(const void *one, const void *other)
{
    const struct ph_bytes *a = one;
    const struct ph_bytes *b = other;
    const int order = memcmp(a->ptr, b->ptr, a->len < b->len ? a->len : b->len);
    return order != 0 ? order : (a->len > b->len) - (a->len < b->len);
}

/* Cassandra returns keywords sorted, and SQLite as they were set. */
static struct ph_bytes sort_keywords(struct ph_bytes keywords, struct ph_arena *arena)
{
    if (keywords.len == 0) {
        return PH_BYTES("");
    }
    PH_LOCAL_HEAP PH_ARRAY(struct ph_bytes) words = {0};
    uint8_t *sorted = ph_arena_alloc(arena, keywords.len + 1);
    size_t len = 0;
    for (struct ph_bytes word; (word = ph_bytes_next_word(&keywords)).len > 0;) {
        ph_array_push(&words, word);
    }
    if (words.count > 1) {
        qsort(words.items, words.count, sizeof words.items[0], compare_words);
    }
    for (size_t i = 0; i < words.count; i++) {
        if (i == 0 || !ph_bytes_eq(words.items[i], words.items[i - 1])) {
            memcpy(sorted + len, words.items[i].ptr, words.items[i].len);
            len += words.items[i].len;
            sorted[len++] = ' ';
        }
    }
    return ph_bytes_of(sorted, len > 0 ? len - 1 : 0);
}

static void add_message(struct snapshot *s, const struct ph_message_viewed *row, uint64_t uid)
{
    const bool is_numbered = s->caps->has_uids && uid != 0 && uid < UINT32_MAX;
    const bool has_modseq = is_numbered && row->modseq <= PH_VIEW_MODSEQ_MAX;
    const struct listed message = {
        .id = row->message_id,
        .uid = is_numbered ? uid : 0,
        .modseq = has_modseq ? row->modseq : 0,
        .flags = row->flags & PH_VIEW_FLAGS,
        .keywords = sort_keywords(row->keywords, &s->arena),
        .uidl = s->caps->lists_by_uid && uid != 0
                    ? ph_bytes_str(ph_arena_printf(&s->arena, "%llu", (unsigned long long)uid))
                    : PH_BYTES(""),
    };
    s->needs_numbers |= !has_modseq;
    s->uid = message.uid > s->uid ? message.uid : s->uid;
    s->modseq = message.modseq > s->modseq ? message.modseq : s->modseq;
    ph_array_push(&s->messages, message);
}

static int take_row(const struct ph_message_viewed *row, void *ctx, struct ph_error *err)
{
    (void)err;
    add_message(ctx, row, row->uid);
    return PH_OK;
}

static bool reads_all_datacenters(const struct snapshot *s)
{
    return s->kind == PH_SNAPSHOT_FINAL || s->store->reads_all_datacenters;
}

static int take_deferred_row(const struct ph_allotment_row *row, void *ctx, struct ph_error *err)
{
    (void)err;
    struct snapshot *s = ctx;
    if (!row->is_mark && row->uid != 0) {
        add_message(s, &row->message, row->uid);
    }
    if (!row->is_mark && row->uid == 0 && !s->is_second_read) {
        ph_array_push(&s->unnumbered, row->message.message_id);
    } else if (!row->is_mark && row->uid == 0 && s->unnumbered.count > 0) {
        s->is_partial |= bsearch(&row->message.message_id, s->unnumbered.items, s->unnumbered.count,
                                 sizeof(struct ph_uuid), ph_compare_ids) != NULL;
    }
    s->needs_numbers |= row->is_mark ? !row->is_counted : row->uid == 0;
    return PH_OK;
}

static int take_deferred_rows(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    (void)index;
    return ph_store_allotment_list_take(rows, take_deferred_row, ctx, err);
}

static int read_deferred_rows(struct snapshot *s)
{
    const struct ph_mailbox_row *row = s->mailbox;
    struct ph_value params[3];
    const struct ph_db_read read =
        ph_store_allotment_list(&row->id, 1, INT64_MAX, reads_all_datacenters(s), params);
    int result = ph_db_query_each(s->store->db, &read, 1, NULL, take_deferred_rows, s, s->err);
    if (result != PH_OK || !s->needs_numbers || s->kind == PH_SNAPSHOT_TARGET) {
        return result;
    }
    /* Assign the numbers, as an IMAP client would, and read again. */
    const struct ph_mailbox mailbox = {row->id, row->user, row->name, row->uid_validity};
    struct ph_view_session *view = NULL;
    struct ph_view_changes changes;
    result = ph_view_open(s->store->mailboxes, &administrator, &mailbox, true, &view, s->err);
    result =
        result == PH_OK ? ph_view_sync(view, PH_VIEW_NEWS_NOW, true, &s->arena, &changes, s->err) : result;
    ph_view_close(&view);
    s->messages.count = 0;
    s->is_second_read = true;
    if (s->unnumbered.count > 1) {
        qsort(s->unnumbered.items, s->unnumbered.count, sizeof(struct ph_uuid), ph_compare_ids);
    }
    return result == PH_OK ? ph_db_query_each(s->store->db, &read, 1, NULL, take_deferred_rows, s, s->err)
                           : result;
}

static int compare_listed(const void *one, const void *other)
{
    const struct listed *a = one;
    const struct listed *b = other;
    const int order = ph_compare_ids(&a->id, &b->id);
    return order != 0 ? order : (a->uid > b->uid) - (a->uid < b->uid);
}

static void sort_messages(struct snapshot *s)
{
    if (s->messages.count > 1) {
        qsort(s->messages.items, s->messages.count, sizeof(struct listed), compare_listed);
    }
}

/* Adds a message that POP3 lists and IMAP does not. */
static int add_unlisted(struct snapshot *s, const struct ph_uuid *id, struct ph_bytes uidl)
{
    struct ph_message_state state = {0};
    if (s->kind == PH_SNAPSHOT_LIVE &&
        (!s->store->reads_all_datacenters || ph_db_traits(s->store->db)->is_local)) {
        return PH_OK;
    }
    PH_TRY(ph_store_message_state_get(s->store->db, &s->mailbox->id, id, 1, &s->arena, &state, s->err));
    if (state.exists) {
        add_message(s,
                    &(struct ph_message_viewed){
                        .message_id = *id, .flags = state.kept.flags, .keywords = state.kept.keywords},
                    0);
        s->messages.items[s->messages.count - 1].uidl = uidl;
        s->has_unlisted = true;
    }
    return PH_OK;
}

static int join_maildrop(struct snapshot *s)
{
    PH_LOCAL_HEAP struct ph_pop3_entry *entries = NULL;
    PH_LOCAL(ph_pop3_uidls_free) struct ph_pop3_uidls uidls = {0};
    size_t count = 0;
    const size_t listed_count = s->messages.count;
    PH_TRY(ph_listing_read(s->store->mailboxes, &s->mailbox->id, SIZE_MAX, &entries, &count, &uidls, NULL,
                           s->err));
    for (size_t i = 0; i < count; i++) {
        const char *text = ph_pop3_uidls_find(&uidls, i);
        const struct ph_bytes uidl =
            text == NULL ? PH_BYTES("") : ph_arena_bytes(&s->arena, ph_bytes_str(text));
        struct listed *found = listed_count == 0
                                   ? NULL
                                   : bsearch(&entries[i].message_id, s->messages.items, listed_count,
                                             sizeof(struct listed), ph_compare_ids);
        if (found != NULL) {
            found->uidl = uidl;
        } else {
            PH_TRY(add_unlisted(s, &entries[i].message_id, uidl));
        }
    }
    return PH_OK;
}

/* After a COPY within a mailbox, James has one id under several UIDs. All but the first get an id that depends on the UID. */
static void put_messages(const struct snapshot *s, struct ph_buf *out)
{
    for (size_t i = 0; i < s->messages.count; i++) {
        const struct listed *one = &s->messages.items[i];
        struct ph_uuid id = one->id;
        const bool is_duplicate = i > 0 && ph_uuid_eq(&id, &one[-1].id);
        for (unsigned byte = 0; is_duplicate && byte < sizeof(uint32_t); byte++) {
            id.b[PH_UUID_BYTES - 1 - byte] ^= (uint8_t)(one->uid >> (8 * byte));
        }
        ph_flat_row_put(out, ph_uuid_value(&id), ph_i64((int64_t)one->uid), ph_i64((int64_t)one->modseq),
                        ph_i64(one->flags), ph_text(one->keywords), ph_text(one->uidl),
                        ph_uuid_value(&one->id));
    }
}

void ph_listed_put(const struct ph_message_state *state, struct ph_bytes uidl, struct ph_arena *arena,
                   struct ph_buf *out)
{
    const struct ph_message_row *row = &state->row;
    const bool is_numbered = row->has_uid && row->uid < UINT32_MAX;
    ph_flat_row_put(out, ph_uuid_value(&row->message_id), ph_i64(is_numbered ? (int64_t)row->uid : 0),
                    ph_i64(is_numbered && row->modseq <= PH_VIEW_MODSEQ_MAX ? (int64_t)row->modseq : 0),
                    ph_i64(state->kept.flags & PH_VIEW_FLAGS),
                    ph_text(sort_keywords(state->kept.keywords, arena)), ph_text(uidl),
                    ph_uuid_value(&row->message_id));
}

/* Follows the rows, so that the counters cover every change that the rows show. */
static int read_counters(struct snapshot *s)
{
    struct ph_db *db = s->store->db;
    uint64_t uid = 0;
    uint64_t modseq = 0;
    int result = ph_store_counters_get(db, &s->mailbox->id, &uid, &modseq, s->err);
    if (result == PH_OK && s->kind != PH_SNAPSHOT_TARGET) {
        result = ph_store_import_pass_limit(db, &s->mailbox->id, &uid, s->err);
    }
    if (result == PH_OK && s->caps->assigns_uids_on_read) {
        struct ph_allotment *own = ph_arena_zalloc(&s->arena, sizeof *own);
        result = ph_store_allotment_get(db, &s->mailbox->id, &s->arena, own, s->err);
        uid = own->uid_next > uid ? own->uid_next - 1 : uid;
        modseq = own->modseq > modseq ? own->modseq : modseq;
    }
    s->uid = uid > s->uid ? uid : s->uid;
    s->modseq = modseq > s->modseq ? modseq : s->modseq;
    /* The target numbers unlisted messages from here, while a live source continues to issue its own UIDs. */
    if (s->has_unlisted && s->kind == PH_SNAPSHOT_LIVE &&
        s->uid + ph_restored_uids(0) < PH_RESTORED_UID_LAST) {
        s->uid += ph_restored_uids(0);
    }
    return result;
}

static int read_messages(struct snapshot *s, struct ph_buf *out)
{
    struct ph_db *db = s->store->db;
    int result = reads_all_datacenters(s) ? ph_store_catch_up_mailbox(db, &s->mailbox->id, s->err) : PH_OK;
    if (result == PH_OK) {
        result = s->caps->assigns_uids_on_read
                     ? read_deferred_rows(s)
                     : ph_store_message_view(db, &s->mailbox->id, 0, take_row, s, s->err);
    }
    sort_messages(s);
    result = result == PH_OK && !s->caps->lists_by_uid ? join_maildrop(s) : result;
    sort_messages(s);
    put_messages(s, out);
    return result == PH_OK && s->caps->has_uids ? read_counters(s) : result;
}

int ph_snapshot_read(const struct ph_migration_store *store, const struct ph_mailbox_row *mailbox,
                     enum ph_snapshot_kind kind, struct ph_bytes known_digest, struct ph_buf *out,
                     struct ph_error *err)
{
    struct snapshot s = {.store = store,
                         .caps = ph_mailboxes_caps(store->mailboxes),
                         .mailbox = mailbox,
                         .kind = kind,
                         .modseq = 1,
                         .err = err};
    struct ph_buf lists[1 + PH_MAILBOX_TABLE_COUNT];
    struct ph_value fields[PH_SNAP_IS_PARTIAL + 1] = {[PH_SNAP_IS_PARTIAL] = ph_i64(1)};
    int result = PH_OK;
    ph_arena_init(&s.arena, 0);
    for (size_t i = 0; i <= PH_MAILBOX_TABLE_COUNT; i++) {
        lists[i] = PH_BUF(SIZE_MAX);
        const struct ph_table_reading reading = {store, 0, &mailbox->id, &lists[i], err};
        if (result == PH_OK && i == 0) {
            result = read_messages(&s, &lists[i]);
        } else if (result == PH_OK && kind != PH_SNAPSHOT_TARGET) {
            result = ph_table_read(&ph_mailbox_tables[i - 1], &reading);
        }
        fields[PH_SNAP_MESSAGES + i] = ph_blob(ph_buf_view(&lists[i]));
    }
    fields[PH_SNAP_UID_NEXT] = ph_i64((int64_t)s.uid + 1);
    fields[PH_SNAP_MODSEQ] = ph_i64((int64_t)s.modseq);
    const size_t count =
        s.is_partial && kind == PH_SNAPSHOT_LIVE ? PH_SNAP_IS_PARTIAL + 1 : PH_SNAP_IS_PARTIAL;
    uint8_t digest[PH_DIGEST_BYTES];
    ph_buf_clear(out);
    ph_flat_row_put_values(out, fields, count);
    SHA256(out->ptr, out->len, digest);
    if (ph_bytes_eq(known_digest, ph_bytes_of(digest, sizeof digest))) {
        memset(fields, 0, sizeof fields);
    }
    fields[PH_SNAP_DIGEST] = ph_blob(ph_bytes_of(digest, sizeof digest));
    ph_buf_clear(out);
    ph_flat_row_put_values(out, fields, count);
    for (size_t i = 0; i <= PH_MAILBOX_TABLE_COUNT; i++) {
        ph_buf_fini(&lists[i]);
    }
    ph_array_fini(&s.messages);
    ph_array_fini(&s.unnumbered);
    ph_arena_fini(&s.arena);
    return result;
}
