/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A mailbox is read once, by UID: sixteen octets are kept of each message that is old, and deleted from by plans of bounded
 * size. Pages would cost a deletion's tombstones again and again on Cassandra.
 */
#include "task/expire.h"

#include <stdlib.h>

#include "base/mem.h"
#include "store/message/view.h"
#include "task/long_walk.h"

enum { BATCH = 200, PATIENCE_MS = 60 * 1000, RETRY_MS = 2000 };

struct expiring {
    const struct ph_expire_options *options;
    struct ph_expire_counts *counts;
    struct ph_access access;
    struct ph_error *err;
    int64_t before_ms;
    struct ph_long_walk walk;
    struct ph_arena arena; /* of a user: his mailboxes */
    struct ph_mailbox *mailboxes;
    size_t mailbox_count;
    struct ph_uuid *old; /* of a mailbox */
    size_t old_count;
    uint64_t old_octets;
    uint64_t seen;
};

static int tell(void *ctx, struct ph_error *err)
{
    struct expiring *e = ctx;
    return e->options->went_on == NULL ? PH_OK : e->options->went_on(e->counts, e->options->ctx, err);
}

/* ---- One mailbox ---- */

static int note_old(const struct ph_message_viewed *message, void *ctx, struct ph_error *err)
{
    struct expiring *e = ctx;
    (void)err;
    e->seen++;
    bool is_old = message->internal_date_ms > 0 && message->internal_date_ms < e->before_ms;
    if (!is_old && e->options->age_ms > 0) {
        return PH_OK;
    }
    if ((e->old_count & (e->old_count - 1)) == 0) {
        size_t capacity = e->old_count == 0 ? 1 : e->old_count * 2;
        e->old = ph_realloc(e->old, capacity * sizeof *e->old);
    }
    e->old[e->old_count++] = message->message_id;
    e->old_octets += message->size == UINT64_MAX ? 0 : message->size;
    return PH_OK;
}

static int expunge(struct expiring *e, const struct ph_mailbox *mailbox)
{
    struct ph_mailboxes *mailboxes = e->options->mailboxes;
    int result = PH_OK;
    struct ph_arena arena;
    ph_arena_init(&arena, 64U << 10);
    for (size_t at = 0; result == PH_OK && at < e->old_count; at += BATCH) {
        size_t count = e->old_count - at < BATCH ? e->old_count - at : BATCH;
        size_t found = 0;
        struct ph_plan plan;
        ph_arena_reset(&arena);
        ph_plan_init(&plan, &arena);
        result =
            ph_message_expunge(mailboxes, &e->access, mailbox, e->old + at, count, &plan, &found, e->err);
        if (result == PH_OK) {
            result = ph_db_apply(ph_mailboxes_db(mailboxes), &plan, e->err);
        }
        result = result == PH_OK ? ph_long_walk_pace(&e->walk, count, e->err) : result;
    }
    ph_arena_fini(&arena);
    return result;
}

static int look_at(struct expiring *e, const struct ph_mailbox *mailbox)
{
    e->old_count = 0;
    e->old_octets = 0;
    e->seen = 0;
    int result =
        ph_store_message_view(ph_mailboxes_db(e->options->mailboxes), &mailbox->id, 0, note_old, e, e->err);
    result = result == PH_OK ? ph_long_walk_pace(&e->walk, e->seen, e->err) : result;
    return result == PH_OK && !e->options->is_dry_run ? expunge(e, mailbox) : result;
}

static bool is_transient(int result)
{
    return result == PH_EUNAVAILABLE || result == PH_EBUSY || result == PH_EUNKNOWN_OUTCOME;
}

static int expire_mailbox(struct expiring *e, const struct ph_mailbox *mailbox)
{
    uint64_t until_ms = ph_mono_ms(e->options->clock) + PATIENCE_MS;
    int result = look_at(e, mailbox);
    while (is_transient(result) && ph_mono_ms(e->options->clock) < until_ms) {
        int waited = ph_long_walk_wait(&e->walk, ph_mono_ms(e->options->clock) + RETRY_MS, e->err);
        if (waited != PH_OK) {
            return waited;
        }
        result = look_at(e, mailbox);
    }
    if (result != PH_OK) {
        return result;
    }
    e->counts->messages += e->seen;
    e->counts->expired += e->old_count;
    e->counts->octets += e->old_octets;
    const struct ph_expire_found found = {mailbox->user, mailbox->name, e->old_count, e->old_octets};
    return e->old_count == 0 || e->options->found == NULL
               ? PH_OK
               : e->options->found(&found, e->options->ctx, e->err);
}

/* ---- Users ---- */

static int note_mailbox(const struct ph_mailbox *mailbox, void *ctx)
{
    struct expiring *e = ctx;
    struct ph_bytes wanted = e->options->mailbox;
    if (wanted.len > 0 && !ph_bytes_eq(mailbox->name, wanted)) {
        return PH_OK;
    }
    if ((e->mailbox_count & (e->mailbox_count - 1)) == 0) {
        size_t capacity = e->mailbox_count == 0 ? 1 : e->mailbox_count * 2;
        e->mailboxes = ph_realloc(e->mailboxes, capacity * sizeof *e->mailboxes);
    }
    struct ph_mailbox *own = &e->mailboxes[e->mailbox_count++];
    *own = *mailbox;
    own->user = ph_arena_bytes(&e->arena, mailbox->user);
    own->name = ph_arena_bytes(&e->arena, mailbox->name);
    return PH_OK;
}

static int expire_user(struct ph_bytes user, void *ctx)
{
    struct expiring *e = ctx;
    e->mailbox_count = 0;
    ph_arena_reset(&e->arena);
    int result = ph_mailbox_list(e->options->mailboxes, &e->access, user, note_mailbox, e, e->err);
    for (size_t i = 0; result == PH_OK && i < e->mailbox_count; i++) {
        result = expire_mailbox(e, &e->mailboxes[i]);
    }
    e->counts->users++;
    return result == PH_OK ? ph_long_walk_pace(&e->walk, 0, e->err) : result;
}

static int count_user(struct ph_bytes user, void *ctx)
{
    (void)user;
    ((struct expiring *)ctx)->counts->users_all++;
    return PH_OK;
}

int ph_expire_run(const struct ph_expire_options *options, struct ph_expire_counts *out_counts,
                  struct ph_error *err)
{
    *out_counts = (struct ph_expire_counts){.users_all = options->user.len > 0 ? 1 : 0};
    struct expiring e = {
        .options = options,
        .access = {.is_administrator = true, .by = options->by},
        .counts = out_counts,
        .err = err,
        .before_ms = (int64_t)(ph_real_us(options->clock) / 1000) - (int64_t)options->age_ms,
        .walk = {.clock = options->clock,
                 .rows_per_second = options->rows_per_second,
                 .tell = tell,
                 .ctx = &e},
    };
    ph_long_walk_begin(&e.walk);
    ph_arena_init(&e.arena, 0);
    int result = PH_OK;
    if (options->user.len > 0) {
        result = expire_user(options->user, &e);
    } else {
        result = ph_user_list(options->accounts, options->domain, count_user, &e, err);
        result =
            result == PH_OK ? ph_user_list(options->accounts, options->domain, expire_user, &e, err) : result;
    }
    ph_arena_fini(&e.arena);
    free(e.mailboxes);
    free(e.old);
    return result;
}
