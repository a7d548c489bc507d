/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/maildrop/maildrop.h"

#include <assert.h>
#include <stdlib.h>

#include "base/mem.h"
#include "db/lists.h"
#include "mailbox/deleter/deleter.h"
#include "mailbox/history.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/maildrop/by_uid.h"
#include "mailbox/maildrop/list_cache.h"
#include "mailbox/maildrop/stale_row.h"
#include "mailbox/message/removal.h"
#include "mailbox/message/vault.h"
#include "mailbox/user/quota.h"
#include "net/pool.h"

enum { COMING_MS = 60 * 1000, SMALL_DELETION_MAX = 12 };

_Static_assert(sizeof(struct ph_maildrop_entry) == sizeof(struct ph_pop3_entry) &&
                   offsetof(struct ph_maildrop_entry, size) == offsetof(struct ph_pop3_entry, size),
               "the store's listing is the maildrop's, as it is");

/* From memory, if it is there. */
static int begin_list(struct ph_maildrop *drop, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = drop->mailboxes;
    struct ph_mailbox_row row;
    bool exists;
    struct ph_id user = ph_id_stored(ph_bytes_str(drop->user));
    int result = ph_mailbox_find(mailboxes, user, PH_BYTES("INBOX"), &row, &exists, err);
    if (result != PH_OK) {
        return result;
    }
    drop->mailbox = (struct ph_mailbox){row.id, user, row.name, row.uid_validity};
    const struct ph_uuid *id = &drop->mailbox.id;
    struct ph_pop3_entry *entries;
    drop->list_version = mailboxes->lists == NULL ? 0 : ph_db_list_version(mailboxes->db, id);
    if (mailboxes->lists != NULL &&
        ph_list_cache_find(mailboxes->lists, id, drop->list_version, &entries, &drop->count)) {
        drop->entries = (struct ph_maildrop_entry *)entries;
    } else {
        drop->listing = ph_listing_begin(mailboxes, id, SIZE_MAX,
                                         mailboxes->caps.needs_node_locks ? &drop->lease : NULL, true);
    }
    return PH_OK;
}

int ph_maildrop_begin(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                      struct ph_maildrop **out_drop, struct ph_error *err)
{
    struct ph_id user = access->user;
    int result = ph_rights_check_owner(access, user, err);
    if (result != PH_OK) {
        return result;
    }
    if (!ph_maildrop_lock(mailboxes->maildrop_locks, user)) {
        const struct ph_bytes address = ph_owner_address(mailboxes, user);
        return ph_fail(err, PH_EBUSY, "the maildrop of %.*s is open in another session", (int)address.len,
                       (const char *)address.ptr);
    }
    struct ph_maildrop *drop = ph_zalloc(sizeof *drop);
    drop->mailboxes = mailboxes;
    drop->user = ph_bytes_dup(user.text);
    drop->by = access->by == NULL ? (struct ph_by){.protocol = "pop3"} : *access->by;
    result = begin_list(drop, err);
    if (result != PH_OK) {
        ph_maildrop_close(&drop);
        return result;
    }
    *out_drop = drop;
    return PH_OK;
}

int ph_maildrop_list(struct ph_maildrop **drop_ptr, void (*done)(void *ctx), void *ctx, struct ph_error *err)
{
    struct ph_maildrop *drop = *drop_ptr;
    if (drop->listing == NULL) {
        return PH_OK;
    }
    int result = ph_listing_next(drop->listing, done, ctx, err);
    if (result == 1) {
        return result;
    }
    struct ph_list_cache *lists = drop->mailboxes->lists;
    struct ph_pop3_entry *entries;
    ph_listing_end(&drop->listing, result, &entries, &drop->count, &drop->uidls, &drop->floor);
    drop->entries = (struct ph_maildrop_entry *)entries;
    if (result != PH_OK) {
        ph_maildrop_close(drop_ptr);
    } else if (lists != NULL && drop->uidls.count == 0) {
        ph_list_cache_put(lists, &drop->mailbox.id, drop->list_version, entries, drop->count);
    }
    return result;
}

int ph_maildrop_open(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                     struct ph_maildrop **out_drop, struct ph_error *err)
{
    struct ph_maildrop *drop = NULL;
    int result = ph_maildrop_begin(mailboxes, access, &drop, err);
    result = result == PH_OK ? ph_maildrop_list(&drop, NULL, NULL, err) : result;
    if (result == PH_OK) {
        *out_drop = drop;
    }
    return result;
}

void ph_maildrop_close(struct ph_maildrop **drop)
{
    if (*drop != NULL) {
        assert((*drop)->listing == NULL && (*drop)->asked == NULL);
        ph_turn_end((*drop)->mailboxes->deletion_turns, &(*drop)->turn);
        ph_lease_end(&(*drop)->lease);
        ph_maildrop_unlock((*drop)->mailboxes->maildrop_locks, ph_id_stored(ph_bytes_str((*drop)->user)));
        ph_ahead_forget(&(*drop)->ahead);
        ph_history_same_fini(&(*drop)->told);
        free((*drop)->delete_error);
        free((*drop)->entries);
        ph_pop3_uidls_free(&(*drop)->uidls);
        free((*drop)->user);
        free(*drop);
        *drop = NULL;
    }
}

struct ph_bytes ph_maildrop_uidl(const struct ph_maildrop *drop, size_t at, char space[PH_UUID_TEXT_LEN + 1])
{
    const char *own = ph_pop3_uidls_find(&drop->uidls, at);
    if (own != NULL) {
        return ph_bytes_str(own);
    }
    ph_uuid_format(&drop->entries[at].id, space);
    return ph_bytes_of(space, PH_UUID_TEXT_LEN);
}

static void tell(struct ph_maildrop *drop, const char *event, struct ph_history_ids ids, struct ph_plan *plan)
{
    const struct ph_access access = {.user = drop->mailbox.user, .by = &drop->by};
    const struct ph_history_event told = {.name = event,
                                          .user = drop->mailbox.user,
                                          .mailbox = drop->mailbox.name,
                                          .ids = ids,
                                          .same = &drop->told};
    ph_history_tell(drop->mailboxes, &access, &told, plan);
}

/* ---- Reading ---- */

bool ph_maildrop_ask(struct ph_maildrop *drop, size_t at, enum ph_message_part part, void (*done)(void *ctx),
                     void *ctx)
{
    if (ph_lease_has_lapsed(&drop->lease) || !ph_ahead_is_far_and_alone(drop, at, part == PH_MESSAGE_WHOLE)) {
        return false;
    }
    drop->asked = ph_alloc(sizeof *drop->asked);
    ph_message_asking_init(drop->asked, drop->mailboxes, &drop->mailbox.id, &drop->entries[at].id);
    return ph_db_ask(drop->mailboxes->db, &drop->asked->round, done, ctx);
}

static int open_message(struct ph_maildrop *drop, size_t at, enum ph_message_part part,
                        struct ph_message_reader *out_reader, struct ph_error *err)
{
    *out_reader = (struct ph_message_reader){.size = 0};
    int result = ph_ahead_open(drop, at, part == PH_MESSAGE_WHOLE, out_reader, err);
    if (result != 0) {
        assert(drop->asked == NULL);
        return result < 0 ? result : PH_OK;
    }
    struct ph_message_asking own;
    if (drop->asked == NULL) {
        ph_message_asking_init(&own, drop->mailboxes, &drop->mailbox.id, &drop->entries[at].id);
    }
    result = ph_message_open_asked(drop->mailboxes, drop->asked != NULL ? drop->asked : &own, part,
                                   out_reader, err);
    free(drop->asked);
    drop->asked = NULL;
    return result;
}

/* From another datacenter the rows of a message come in any order. */
static bool may_be_coming(const struct ph_maildrop *drop, const struct ph_uuid *id)
{
    return drop->mailboxes->caps.writes_arrive_late &&
           ph_real_us(drop->mailboxes->clock) < ph_uuid_unix_us(id) + (uint64_t)COMING_MS * 1000;
}

/* Opens a message whose row only another datacenter has so far, or removes its stale listing. */
static int open_late(struct ph_maildrop *drop, const struct ph_uuid *id, enum ph_message_part part,
                     struct ph_message_reader *out_reader, struct ph_error *err)
{
    struct ph_message_row row;
    int result = ph_stale_row_settle(drop->mailboxes, &drop->mailbox.id, id, drop->floor.has_late, &row, err);
    result = result == PH_OK ? ph_message_row_complete(drop->mailboxes, &row, err) : result;
    return result == PH_OK ? ph_message_row_open(drop->mailboxes, &row, part, out_reader, err) : result;
}

int ph_maildrop_read(struct ph_maildrop *drop, size_t at, enum ph_message_part part,
                     struct ph_message_reader *out_reader, struct ph_error *err)
{
    static const unsigned pauses_ms[] = {2, 10, 40, 150};
    const struct ph_uuid *id = &drop->entries[at].id;
    int result = drop->asked == NULL ? ph_lease_confirm(&drop->lease, err) : PH_OK;
    result = result == PH_OK ? open_message(drop, at, part, out_reader, err) : result;
    for (unsigned i = 0; i < sizeof pauses_ms / sizeof pauses_ms[0]; i++) {
        if (result != PH_ENOTFOUND || !may_be_coming(drop, id)) {
            break;
        }
        ph_pool_pause(pauses_ms[i] * 1000ULL);
        result = open_message(drop, at, part, out_reader, err);
    }
    if (result == PH_ENOTFOUND) {
        result = open_late(drop, id, part, out_reader, err);
    }
    if (result == PH_OK && part == PH_MESSAGE_WHOLE) {
        tell(drop, "read", (struct ph_history_ids){id, 0, 1}, NULL);
    }
    return result;
}

/* ---- Deleting ---- */

struct deletion {
    struct ph_arena arena;
    struct ph_plan plan;
    struct ph_maildrop *drop;
    size_t count;        /* of the messages in the plan */
    struct ph_uuid last; /* of them, by id */
    void (*done)(void *ctx, int result);
    void *ctx;
};

static void finish(struct deletion *deletion, int result, const struct ph_error *err)
{
    struct ph_maildrop *drop = deletion->drop;
    if (result != PH_OK) {
        free(drop->delete_error);
        drop->delete_error = ph_alloc(sizeof *err);
        *drop->delete_error = *err;
    }
    void (*done)(void *, int) = deletion->done;
    void *ctx = deletion->ctx;
    ph_arena_fini(&deletion->arena);
    free(deletion);
    done(ctx, result);
}

static void note_deleted(const struct deletion *deletion)
{
    const struct ph_maildrop *drop = deletion->drop;
    if (drop->mailboxes->caps.has_floors && deletion->count > 0) {
        drop->mailboxes->backend->note_maildrop_deletion(drop->mailboxes, &drop->mailbox.id,
                                                         &drop->floor.floor, &deletion->last);
    }
}

static void deleted(struct ph_plan *plan, int result, void *ctx)
{
    struct deletion *deletion = ctx;
    if (result == PH_OK) {
        note_deleted(deletion);
        ph_node_lock_released(&deletion->drop->lease.lock);
    }
    finish(deletion, result, &plan->error);
}

/* The next ids that are marked, from *AT on, up to a plan's worth. */
static size_t take_marked(const struct ph_maildrop *drop, const bool *is_deleted, size_t *at,
                          struct ph_uuid *out_ids)
{
    size_t count = 0;
    while (*at < drop->count && count < drop->mailboxes->caps.maildrop_delete_batch_max) {
        if (is_deleted[*at]) {
            out_ids[count++] = drop->entries[*at].id;
        }
        (*at)++;
    }
    return count;
}

/* In lines of usual length. */
static void tell_deleted(struct deletion *deletion, const struct ph_uuid *ids)
{
    for (size_t at = 0; at < deletion->count; at += PH_EXPUNGE_CHUNK) {
        const size_t left = deletion->count - at;
        const struct ph_history_ids some = {ids + at, sizeof ids[0],
                                            left < PH_EXPUNGE_CHUNK ? left : PH_EXPUNGE_CHUNK};
        tell(deletion->drop, "deleted", some, &deletion->plan);
    }
}

/* All plans but the last are waited for here. */
static int plan_deletion(struct deletion *deletion, const bool *is_deleted, struct ph_error *err)
{
    struct ph_maildrop *drop = deletion->drop;
    struct ph_mailboxes *mailboxes = drop->mailboxes;
    const size_t batch_max = mailboxes->caps.maildrop_delete_batch_max;
    struct ph_uuid *ids = ph_alloc((drop->count < batch_max ? drop->count : batch_max) * sizeof *ids);
    size_t at = 0;
    int result = PH_OK;
    for (;;) {
        const size_t first = at;
        deletion->count = take_marked(drop, is_deleted, &at, ids);
        if (deletion->count > 0) {
            deletion->last = ids[deletion->count - 1];
            size_t left = deletion->count;
            struct ph_uuid *rest = ph_arena_copy(&deletion->arena, ids, left * sizeof *ids);
            result = ph_lease_confirm(&drop->lease, err);
            if (result == PH_OK) {
                result = ph_deleter_take(mailboxes, &drop->mailbox, rest, &left, false, &deletion->plan, err);
            }
            result = result == PH_OK ? ph_vault_keep(mailboxes, &drop->mailbox, rest, left, err) : result;
            if (result != PH_OK) {
                break;
            }
            ph_quota_free_up(mailboxes, drop->mailbox.user, &deletion->plan);
            result =
                mailboxes->caps.lists_by_uid
                    ? ph_by_uid_expunge(drop, is_deleted, first, at, &deletion->plan, err)
                    : ph_expunge(mailboxes, &drop->mailbox, rest, left, false, &deletion->plan, NULL, err);
            if (result == PH_OK && drop->floor.has_late) {
                result = ph_listing_expunge_late(mailboxes, &drop->mailbox.id, ids, deletion->count,
                                                 &deletion->plan, err);
            }
            tell_deleted(deletion, ids);
        }
        if (result != PH_OK || at == drop->count) {
            break;
        }
        result = ph_db_apply(mailboxes->db, &deletion->plan, err);
        if (result != PH_OK) {
            break;
        }
        note_deleted(deletion);
        ph_arena_reset(&deletion->arena);
        ph_plan_init(&deletion->plan, &deletion->arena);
    }
    free(ids);
    return result;
}

bool ph_maildrop_await_turn(struct ph_maildrop *drop, size_t count, void (*done)(void *ctx), void *ctx)
{
    if (count <= SMALL_DELETION_MAX || !drop->mailboxes->caps.has_remote_reads) {
        return false;
    }
    drop->turn = (struct ph_turn){.messages = count, .begin = done, .ctx = ctx};
    return !ph_turn_take(drop->mailboxes->deletion_turns, &drop->turn);
}

void ph_maildrop_delete(struct ph_maildrop *drop, const bool *is_deleted, void (*done)(void *ctx, int result),
                        void *ctx)
{
    struct deletion *deletion = ph_zalloc(sizeof *deletion);
    deletion->drop = drop;
    deletion->done = done;
    deletion->ctx = ctx;
    ph_arena_init(&deletion->arena, 16U << 10);
    ph_plan_init(&deletion->plan, &deletion->arena);
    struct ph_error err = {0};
    const bool was_bulk = ph_db_set_bulk(drop->turn.messages > 0);
    int result = is_deleted == NULL ? PH_OK : plan_deletion(deletion, is_deleted, &err);
    if (result == PH_OK) {
        ph_node_lock_release_with(&drop->lease.lock, &deletion->plan);
    }
    if (result != PH_OK || deletion->plan.count == 0) {
        finish(deletion, result, &err);
    } else {
        ph_db_submit(drop->mailboxes->db, &deletion->plan, deleted, deletion);
    }
    (void)ph_db_set_bulk(was_bulk);
}

/* ---- The lock across nodes ---- */

bool ph_maildrop_has_end(const struct ph_maildrop *drop)
{
    return drop->lease.lock.is_held;
}
