/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/message/vault.h"

#include <stdlib.h>

#include "account/holds.h"
#include "base/array.h"
#include "base/local.h"
#include "base/mem.h"
#include "db/reserve.h"
#include "db/trusted_date.h"
#include "mailbox/deleter/deleter.h"
#include "mailbox/hidden.h"
#include "mailbox/history.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/message/removal.h"
#include "mailbox/name.h"
#include "mime/encoded_word.h"
#include "mime/header.h"
#include "mime/raw_text.h"
#include "mime/summary.h"
#include "store/cluster/catch_up.h"
#include "store/message/listing.h"
#include "store/message/state.h"

static const struct ph_access administrator = {.is_administrator = true};

enum { FIELD_BYTES_MAX = 512, AGE_MIN_MS = 24 * 3600 * 1000, ANY_AGE_DAYS = 36500 };

/* An INBOX is found before it is there; whoever only copies into it would leave it without a name, and nobody would find it to
 * delete it. */
static int name_inbox(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_error *err)
{
    struct ph_mailbox_row row;
    bool exists = false;
    int result = ph_mailbox_find(mailboxes, user, PH_BYTES("INBOX"), &row, &exists, err);
    if (result == PH_OK && !exists) {
        result = ph_mailbox_create_again(mailboxes, &administrator, user, PH_BYTES("INBOX"), err);
    }
    return result == PH_ECONFLICT ? PH_OK : result;
}

static int open_or_make(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes name,
                        struct ph_arena *arena, struct ph_mailbox *out_mailbox, struct ph_error *err)
{
    int result = ph_mailbox_open(mailboxes, &administrator, user, name, arena, out_mailbox, err);
    if (result == PH_OK && ph_mailbox_name_is_inbox(out_mailbox->name)) {
        return name_inbox(mailboxes, user, err);
    }
    if (result != PH_ENOTFOUND) {
        return result;
    }
    result = ph_mailbox_create_again(mailboxes, &administrator, user, name, err);
    return result == PH_OK || result == PH_ECONFLICT /* somebody else was quicker */
               ? ph_mailbox_open(mailboxes, &administrator, user, name, arena, out_mailbox, err)
               : result;
}

/* Without \Deleted, which would be the first thing that they had again. */
static int transfer(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from, const struct ph_uuid *ids,
                    size_t count, const struct ph_mailbox *to, bool is_move, size_t *out_count,
                    struct ph_error *err)
{
    const unsigned rights = PH_RIGHTS_ALL & ~(unsigned)PH_RIGHT_DELETE_MESSAGES;
    struct ph_numbers *numbers = ph_zalloc((count + 1) * sizeof *numbers);
    int result =
        ph_message_transfer(mailboxes, from, ids, count, to, rights, is_move, numbers, out_count, err);
    free(numbers);
    return result;
}

/* Those of IDS that are in the vault since before BEFORE_MS, and in FROM, which may be NULL. With FROM, adds the messages that
 * are only there to *MISSING. */
static int find_old(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                    const struct ph_mailbox *vault, const struct ph_uuid *ids, size_t count,
                    int64_t before_ms, struct ph_arena *arena, struct ph_message_state *out_old,
                    size_t *out_count, struct ph_usage *missing, struct ph_error *err)
{
    struct ph_message_state *states = ph_alloc(2 * count * sizeof *states);
    int result = ph_store_message_state_get(mailboxes->db, &vault->id, ids, count, arena, states, err);
    if (result == PH_OK && from != NULL) {
        result = ph_store_message_state_get(mailboxes->db, &from->id, ids, count, arena, states + count, err);
    }
    const struct ph_trusted_date date = ph_trusted_date(mailboxes->db, ph_real_ms(mailboxes->clock));
    *out_count = 0;
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        const struct ph_message_row *row = &states[i].row;
        if (states[i].exists && (from == NULL || states[count + i].exists) && row->has_save_date &&
            ph_trusted_stamp_ms(&date, row->save_date_ms) < before_ms) {
            out_old[(*out_count)++] = states[i];
        }
        if (from != NULL && states[count + i].exists && !states[i].exists) {
            missing->messages++;
            missing->octets += states[count + i].row.full_content_octets;
        }
    }
    free(states);
    return result;
}

/* What was kept here before and came back to its mailbox is deleted now, not then. What is not in its mailbox has nothing but this. */
static int renew(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                 const struct ph_mailbox *vault, const struct ph_uuid *ids, size_t count,
                 struct ph_usage *missing, struct ph_error *err)
{
    struct ph_message_state *old = ph_alloc(count * sizeof *old);
    struct ph_uuid *old_ids = ph_alloc(count * sizeof *old_ids);
    size_t old_count;
    int64_t now_ms = (int64_t)(ph_real_us(mailboxes->clock) / 1000);
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 16U << 10);
    ph_plan_init(&plan, &arena);
    int result = find_old(mailboxes, from, vault, ids, count, now_ms - AGE_MIN_MS, &arena, old, &old_count,
                          missing, err);
    const bool is_in_place = mailboxes->caps.can_update_save_date;
    for (size_t i = 0; result == PH_OK && i < old_count; i++) {
        old_ids[i] = old[i].row.message_id;
        if (is_in_place) {
            ph_store_message_state_set_saved(&plan, &old[i], now_ms); /* which needs no room */
        }
    }
    if (result == PH_OK && old_count > 0) {
        result = is_in_place ? ph_db_apply(mailboxes->db, &plan, err)
                             : ph_vault_expunge(vault, old_ids, old_count, mailboxes, err);
    }
    ph_arena_fini(&arena);
    free(old_ids);
    free(old);
    return result;
}

/* With a full disk nobody could make room any more. */
static int go_on_without(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from, struct ph_error *err)
{
    if (ph_log_is_on(mailboxes->log, PH_LOG_WARNING)) {
        struct ph_log_line line;
        ph_log_begin(&line, mailboxes->log, PH_LOG_WARNING, "vault-full");
        ph_log_bytes(&line, "user", ph_owner_address(mailboxes, from->user));
        ph_log_error(&line, err);
        ph_log_end(&line);
    }
    *err = (struct ph_error){0};
    return PH_OK;
}

static int copy_in(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from, bool is_held,
                   const struct ph_uuid *ids, size_t count, struct ph_arena *arena, struct ph_error *err)
{
    /* The copy could use the reserve, but then the deletion would free no content. */
    if (ph_reserve_space(ph_reserve_of(mailboxes->db)) == PH_SPACE_FULL) {
        return ph_fail(err, PH_EFULL, "the disk is full");
    }
    /* Without can_update_save_date a renewal removes the old copy, which a hold forbids. */
    const bool renews = !is_held || mailboxes->caps.can_update_save_date;
    struct ph_mailbox vault;
    size_t kept;
    bool may_ask = true;
    int result = open_or_make(mailboxes, ph_hidden_user(from->user, PH_HIDDEN_VAULT, arena), from->name,
                              arena, &vault, err);
    for (size_t at = 0; result == PH_OK && at < count; at += PH_EXPUNGE_CHUNK) {
        size_t size = count - at < PH_EXPUNGE_CHUNK ? count - at : PH_EXPUNGE_CHUNK;
        /* What cannot be had now is not destroyed when it comes (expunge_one), and holds up no other deletion. */
        struct ph_error ignored = {0};
        may_ask = may_ask &&
                  ph_store_catch_up_messages(mailboxes->db, &from->id, ids + at, size, &ignored) == PH_OK;
        struct ph_usage added = {0};
        result = renews ? renew(mailboxes, from, &vault, ids + at, size, &added, err) : PH_OK;
        if (result == PH_OK && !is_held) {
            ph_vault_make_room(mailboxes, from->user, &added);
        }
        if (result == PH_OK) {
            result = transfer(mailboxes, from, ids + at, size, &vault, false, &kept, err);
        }
    }
    return result;
}

static int keep(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from, const struct ph_uuid *ids,
                size_t count, bool only_held, bool needs_copy, struct ph_error *err)
{
    if (count == 0 || ph_hidden_is(from->user)) {
        return PH_OK;
    }
    bool is_held;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    int result = ph_removal_find_hold(mailboxes, from, &is_held, err);
    if (result == PH_OK && (is_held || !only_held)) {
        result = copy_in(mailboxes, from, is_held, ids, count, &arena, err);
    }
    ph_arena_fini(&arena);
    return (result == PH_EFULL || result == PH_ELIMIT) && !is_held && !needs_copy
               ? go_on_without(mailboxes, from, err)
               : result;
}

void ph_vault_enable(struct ph_mailboxes *mailboxes, bool is_on)
{
    mailboxes->has_vault = is_on;
}

int ph_vault_keep(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from, const struct ph_uuid *ids,
                  size_t count, struct ph_error *err)
{
    return keep(mailboxes, from, ids, count, !mailboxes->has_vault, false, err);
}

int ph_vault_keep_or_fail(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                          const struct ph_uuid *ids, size_t count, struct ph_error *err)
{
    return keep(mailboxes, from, ids, count, !mailboxes->has_vault, true, err);
}

int ph_vault_keep_deleted(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                          const struct ph_uuid *ids, size_t count, struct ph_error *err)
{
    return keep(mailboxes, from, ids, count, false, false, err);
}

int ph_vault_keep_held(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                       const struct ph_uuid *ids, size_t count, struct ph_error *err)
{
    return keep(mailboxes, from, ids, count, true, false, err);
}

/* ---- What is there ---- */

struct listing {
    struct ph_mailboxes *mailboxes;
    const struct ph_mailbox *mailbox;
    int (*each)(const struct ph_vault_item *item, void *ctx);
    void *ctx;
    struct ph_error *err;
};

/* Of the fields that a row has; a row without them says less. */
static void read_field(struct ph_bytes envelope, struct ph_bytes name, struct ph_buf *out)
{
    struct ph_bytes rest;
    struct ph_bytes value;
    if (!ph_summary_fields(envelope, &rest)) {
        return;
    }
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    if (ph_header_find(ph_raw_text_fields(rest, NULL, &arena), name, &value)) {
        ph_encoded_words_decode(ph_bytes_trim(value), out);
    }
    ph_arena_fini(&arena);
}

static int list_row(const struct ph_message_row *row, void *ctx, struct ph_error *err)
{
    const struct listing *listing = ctx;
    struct ph_buf from = PH_BUF(FIELD_BYTES_MAX);
    struct ph_buf subject = PH_BUF(FIELD_BYTES_MAX);
    struct ph_bytes fields = {0};
    (void)err;
    (void)ph_summary_fields(row->envelope, &fields);
    read_field(row->envelope, PH_BYTES("From"), &from);
    read_field(row->envelope, PH_BYTES("Subject"), &subject);
    const struct ph_vault_item item = {
        .id = row->message_id,
        .vault_id = listing->mailbox->id,
        .mailbox = listing->mailbox->name,
        .deleted_ms = row->has_save_date ? row->save_date_ms : 0,
        .internal_date_ms = row->internal_date_ms,
        .size = row->full_content_octets,
        .from = ph_buf_view(&from),
        .subject = ph_buf_view(&subject),
        .fields = fields,
    };
    int result = listing->each(&item, listing->ctx);
    ph_buf_fini(&from);
    ph_buf_fini(&subject);
    return result;
}

static int list_mailbox(const struct ph_mailbox *mailbox, void *ctx)
{
    static const struct ph_listing_run all = {1, INT64_MAX};
    struct listing *listing = ctx;
    listing->mailbox = mailbox;
    return ph_store_message_listing(listing->mailboxes->db, &mailbox->id, &all, 1, PH_LISTING_ENVELOPE,
                                    list_row, listing, listing->err);
}

int ph_vault_list(struct ph_mailboxes *mailboxes, struct ph_id user,
                  int (*each)(const struct ph_vault_item *item, void *ctx), void *ctx, struct ph_error *err)
{
    struct ph_arena arena;
    struct listing listing = {mailboxes, NULL, each, ctx, err};
    ph_arena_init(&arena, 0);
    int result = ph_deleter_fill_vault(mailboxes, user, false, err);
    if (result == PH_OK) {
        result = ph_mailbox_list(mailboxes, &administrator, ph_hidden_user(user, PH_HIDDEN_VAULT, &arena),
                                 list_mailbox, &listing, err);
    }
    ph_arena_fini(&arena);
    return result;
}

/* ---- Bringing back, and deleting for good ---- */

/* The messages that something is to be done with, by the mailboxes that they are in. */
struct picked {
    struct ph_arena arena;
    struct ph_vault_item *list;
    size_t count;
    /* Which: */
    bool (*test)(const struct ph_vault_item *item, const void *ctx); /* NULL: by the rest */
    const void *test_ctx;
    const struct ph_uuid *ids; /* NULL: by the time */
    size_t id_count;
    int64_t before_ms;
    struct ph_trusted_date date;
};

static bool is_wanted(const struct picked *picked, const struct ph_vault_item *item)
{
    if (picked->test != NULL) {
        return picked->test(item, picked->test_ctx);
    }
    if (picked->ids == NULL) {
        return ph_trusted_stamp_ms(&picked->date, item->deleted_ms) < picked->before_ms;
    }
    for (size_t i = 0; i < picked->id_count; i++) {
        if (ph_uuid_eq(&picked->ids[i], &item->id)) {
            return true;
        }
    }
    return false;
}

static int pick(const struct ph_vault_item *item, void *ctx)
{
    struct picked *picked = ctx;
    if (is_wanted(picked, item)) {
        if ((picked->count & (picked->count - 1)) == 0) {
            size_t capacity = picked->count == 0 ? 1 : picked->count * 2;
            picked->list = ph_realloc(picked->list, capacity * sizeof picked->list[0]);
        }
        struct ph_vault_item *one = &picked->list[picked->count];
        /* One name for all messages of a mailbox: they come one behind the other. */
        bool is_same = picked->count > 0 && ph_bytes_eq(one[-1].mailbox, item->mailbox);
        *one = (struct ph_vault_item){.id = item->id};
        one->mailbox = is_same ? one[-1].mailbox : ph_arena_bytes(&picked->arena, item->mailbox);
        picked->count++;
    }
    return PH_OK;
}

enum { USED_AT_ONCE = 4096 };

/* Calls USE for the messages of each mailbox of USER's vault that were picked. */
static int use_picked(struct ph_mailboxes *mailboxes, struct ph_id user, struct picked *picked,
                      int (*use)(const struct ph_mailbox *vault, const struct ph_uuid *ids, size_t count,
                                 void *ctx, struct ph_error *err),
                      void *ctx, struct ph_error *err)
{
    struct ph_uuid *ids = ph_alloc((picked->count + 1) * sizeof *ids);
    int result = PH_OK;
    for (size_t at = 0, next; result == PH_OK && at < picked->count; at = next) {
        struct ph_mailbox vault;
        for (next = at; next < picked->count && next - at < USED_AT_ONCE &&
                        picked->list[next].mailbox.ptr == picked->list[at].mailbox.ptr;
             next++) {
            ids[next - at] = picked->list[next].id;
        }
        result =
            ph_mailbox_open(mailboxes, &administrator, ph_hidden_user(user, PH_HIDDEN_VAULT, &picked->arena),
                            picked->list[at].mailbox, &picked->arena, &vault, err);
        if (result == PH_OK) {
            result = use(&vault, ids, next - at, ctx, err);
        }
    }
    free(ids);
    return result;
}

struct restoring {
    struct ph_mailboxes *mailboxes;
    struct ph_access access;
    struct ph_id user;
    struct ph_bytes to;
    size_t count;
};

static int restore_some(const struct ph_mailbox *vault, const struct ph_uuid *ids, size_t count, void *ctx,
                        struct ph_error *err)
{
    struct restoring *restoring = ctx;
    struct ph_arena arena;
    struct ph_mailbox to;
    size_t copied = 0;
    ph_arena_init(&arena, 0);
    int result = open_or_make(restoring->mailboxes, restoring->user,
                              restoring->to.len == 0 ? vault->name : restoring->to, &arena, &to, err);
    bool is_held = false;
    result = result == PH_OK ? ph_removal_find_hold(restoring->mailboxes, vault, &is_held, err) : result;
    if (result == PH_OK) {
        /* Deleted once more, be it at this moment, it is kept from then on. */
        result = transfer(restoring->mailboxes, vault, ids, count, &to, !is_held, &copied, err);
    }
    if (result == PH_OK && is_held) {
        size_t marked;
        result = ph_message_set_flags(restoring->mailboxes, &administrator, vault, ids, count, PH_FLAGS_ADD,
                                      PH_VAULT_RESTORED, PH_BYTES(""), &marked, err);
    }
    if (result == PH_OK) {
        const struct ph_history_event restored = {
            .name = "restored", .user = to.user, .mailbox = to.name, .ids = {ids, sizeof ids[0], count}};
        ph_history_tell(restoring->mailboxes, &restoring->access, &restored, NULL);
    }
    restoring->count += copied;
    ph_arena_fini(&arena);
    return result;
}

int ph_vault_restore(struct ph_mailboxes *mailboxes, const struct ph_by *by, struct ph_id user,
                     ph_vault_test *test, const void *ctx, bool are_named, struct ph_bytes to,
                     size_t *out_count, struct ph_error *err)
{
    struct restoring restoring = {mailboxes, {.is_administrator = true, .by = by}, user, to, 0};
    struct picked picked = {.test = test, .test_ctx = ctx};
    ph_arena_init(&picked.arena, 0);
    int result = are_named ? ph_vault_list(mailboxes, user, pick, &picked, err)
                           : ph_vault_list_for_user(mailboxes, user, ANY_AGE_DAYS, pick, &picked, err);
    if (result == PH_OK) {
        result = use_picked(mailboxes, user, &picked, restore_some, &restoring, err);
    }
    *out_count = restoring.count;
    free(picked.list);
    ph_arena_fini(&picked.arena);
    return result;
}

int ph_vault_expunge(const struct ph_mailbox *vault, const struct ph_uuid *ids, size_t count, void *ctx,
                     struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = ctx;
    int result = PH_OK;
    for (size_t at = 0; result == PH_OK && at < count; at += PH_EXPUNGE_CHUNK) {
        size_t size = count - at < PH_EXPUNGE_CHUNK ? count - at : PH_EXPUNGE_CHUNK;
        struct ph_arena arena;
        struct ph_plan plan;
        size_t found;
        ph_arena_init(&arena, 16U << 10);
        ph_plan_init(&plan, &arena);
        result = ph_message_expunge(mailboxes, &administrator, vault, ids + at, size, &plan, &found, err);
        if (result == PH_OK) {
            result = ph_db_apply(mailboxes->db, &plan, err);
        }
        ph_arena_fini(&arena);
    }
    return result;
}

/* Picks the messages to purge. The holds are read last, and only if there are any such messages. */
static int pick_unheld(struct ph_mailboxes *mailboxes, struct ph_id user, struct picked *picked,
                       struct ph_error *err)
{
    int result = ph_vault_list(mailboxes, user, pick, picked, err);
    if (result == PH_OK && picked->count > 0 && ph_mailboxes_account_states(mailboxes) != NULL) {
        result = ph_holds_check_free(mailboxes->accounts, user, err);
    }
    picked->count = result == PH_OK ? picked->count : 0;
    return result;
}

int ph_vault_remove(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_uuid *ids,
                    size_t count, size_t *out_count, struct ph_error *err)
{
    struct picked picked = {.ids = ids, .id_count = count};
    ph_arena_init(&picked.arena, 0);
    int result = pick_unheld(mailboxes, user, &picked, err);
    if (result == PH_OK) {
        result = use_picked(mailboxes, user, &picked, ph_vault_expunge, mailboxes, err);
    }
    *out_count = picked.count;
    free(picked.list);
    ph_arena_fini(&picked.arena);
    return result;
}

struct aging {
    struct ph_mailboxes *mailboxes;
    int64_t before_ms;
};

/* Some may have been deleted once more since the list was read. */
static int purge_old(const struct ph_mailbox *vault, const struct ph_uuid *ids, size_t count, void *ctx,
                     struct ph_error *err)
{
    const struct aging *aging = ctx;
    struct ph_message_state *old = ph_alloc(PH_EXPUNGE_CHUNK * sizeof *old);
    struct ph_uuid *old_ids = ph_alloc(PH_EXPUNGE_CHUNK * sizeof *old_ids);
    int result = PH_OK;
    for (size_t at = 0; result == PH_OK && at < count; at += PH_EXPUNGE_CHUNK) {
        size_t size = count - at < PH_EXPUNGE_CHUNK ? count - at : PH_EXPUNGE_CHUNK;
        size_t old_count;
        struct ph_arena arena;
        ph_arena_init(&arena, 16U << 10);
        result = find_old(aging->mailboxes, NULL, vault, ids + at, size, aging->before_ms, &arena, old,
                          &old_count, NULL, err);
        for (size_t i = 0; i < old_count; i++) {
            old_ids[i] = old[i].row.message_id;
        }
        ph_arena_fini(&arena);
        if (result == PH_OK && old_count > 0) {
            result = ph_vault_expunge(vault, old_ids, old_count, aging->mailboxes, err);
        }
    }
    free(old_ids);
    free(old);
    return result;
}

int ph_vault_purge(struct ph_mailboxes *mailboxes, struct ph_id user, int64_t before_ms, bool is_dry_run,
                   size_t *out_count, struct ph_error *err)
{
    struct picked picked = {.before_ms = before_ms,
                            .date = ph_trusted_date(mailboxes->db, ph_real_ms(mailboxes->clock))};
    ph_arena_init(&picked.arena, 0);
    int result = pick_unheld(mailboxes, user, &picked, err);
    if (result == PH_OK && !is_dry_run) {
        struct aging aging = {mailboxes, before_ms};
        result = use_picked(mailboxes, user, &picked, purge_old, &aging, err);
    }
    *out_count = picked.count;
    free(picked.list);
    ph_arena_fini(&picked.arena);
    return result;
}

struct folder_names {
    struct ph_arena *arena;
    PH_ARRAY(struct ph_bytes) list;
};

static int add_folder_name(const struct ph_mailbox *mailbox, void *ctx)
{
    struct folder_names *names = ctx;
    if (!ph_mailbox_name_is_inbox(mailbox->name)) {
        ph_array_push(&names->list, ph_arena_bytes(names->arena, mailbox->name));
    }
    return PH_OK;
}

int ph_vault_remove_empty_folders(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct folder_names names = {.arena = &arena};
    const struct ph_id vault = ph_hidden_user(user, PH_HIDDEN_VAULT, &arena);
    int result = ph_mailbox_list(mailboxes, &administrator, vault, add_folder_name, &names, err);
    for (size_t i = 0; result == PH_OK && i < names.list.count; i++) {
        result = ph_mailbox_delete_empty(mailboxes, &administrator, vault, names.list.items[i], err);
        if (result == PH_ECONFLICT || result == PH_ENOTFOUND) {
            *err = (struct ph_error){0};
            result = PH_OK;
        }
    }
    ph_array_fini(&names.list);
    return result;
}
