/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A mailbox is read once, by UID, and then deleted from by plans of bounded size. Pages would cost a deletion's tombstones again and
 * again on Cassandra.
 *
 * No index has the arrival, and only JMAP keeps one by date. So a rule reads a mailbox completely once in each grace period, and in
 * between only up to its horizon (task/expire_folders.h). To follow the Expires field, each run reads every header.
 */
#include "base/local.h"
#include "db/trusted_date.h"
#include "mailbox/message/expunge.h"
#include "mailbox/name.h"
#include "mailbox/separator.h"
#include "mime/header.h"
#include "mime/mail_date.h"
#include "store/mailbox/path.h"
#include "store/message/state.h"
#include "store/message/view.h"
#include "task/expire-private.h"

enum {
    BATCH = 200,
    ARENA_BYTES = 64 << 10,
    HEADER_PIECE_BYTES = 16 << 10,
    HEADER_BYTES_MAX = 1 << 20,
    DATE_BYTES_MAX = 200
};
static const uint64_t DAY_MS = UINT64_C(24) * 3600 * 1000;

struct candidate {
    struct ph_uuid id;
    uint64_t size;
    bool has_save_date; /* SQLite does not list it */
    bool is_young;      /* only its Expires field can make it expire */
};

struct visit {
    struct ph_expiry *e;
    const struct ph_expire_folder *folder;
    struct ph_trusted_date date;
    uint64_t now_ms; /* of `date` */
    int64_t wall_ms;
    bool is_clock_behind;
    uint64_t age_ms;
    bool has_age;
    bool follows_expires;
    uint64_t wait_ms; /* after the arrival */
    uint64_t grace_ms;
    uint64_t last_uid; /* for the next horizon */
    uint64_t seen;
    PH_ARRAY(struct candidate) old;
    struct ph_expire_found found;
    struct ph_arena arena; /* of one plan */
};

/* ---- The period ---- */

/* Returns the rule that applies once the change is made. *OUT_IS_CONCERNED: the change decides that. */
static const struct ph_rule *rule_after_change(struct visit *v, bool *out_is_concerned)
{
    const struct ph_expire_options *options = v->e->options;
    const struct ph_rule *change = options->change;
    const struct ph_expire_folder *folder = v->folder;
    const struct ph_rule *rule =
        ph_retention_find(options->accounts, folder->mailbox.user, &folder->level, change, &v->arena);
    if (change == NULL || change->value.len > 0) {
        *out_is_concerned = change == NULL ? rule != NULL : rule == change;
        return rule;
    }
    const struct ph_rule *before =
        ph_retention_find(options->accounts, folder->mailbox.user, &folder->level, NULL, &v->arena);
    *out_is_concerned = before != NULL && ph_bytes_eq(before->subject, change->subject) &&
                        ph_bytes_eq(before->key, change->key);
    return rule;
}

/* For a run with one age. Nothing protects a mailbox that is named together with its user. */
static bool is_protected(struct visit *v)
{
    const struct ph_expire_options *options = v->e->options;
    const enum ph_scope_level level = ph_id_is_set(options->user) ? PH_SCOPE_USER
                                      : options->domain.len > 0   ? PH_SCOPE_DOMAIN
                                                                  : PH_SCOPE_SITE;
    const struct ph_rule *rule =
        ph_retention_find(options->accounts, v->folder->mailbox.user, &v->folder->level, NULL, &v->arena);
    return ph_retention_protects(rule, level, options->mailbox.len > 0);
}

static const struct ph_rule *find_rule(struct visit *v, bool *out_is_concerned)
{
    const struct ph_rule *rule = rule_after_change(v, out_is_concerned);
    return *out_is_concerned ? rule : NULL;
}

/* Returns whether anything can expire. */
static bool set_period(struct visit *v, bool *out_is_concerned)
{
    const struct ph_expire_options *options = v->e->options;
    v->age_ms = options->age_ms;
    v->has_age = !options->follows_expires;
    v->follows_expires = options->follows_expires;
    *out_is_concerned = true;
    if (options->follows_rules) {
        const struct ph_rule *rule = find_rule(v, out_is_concerned);
        const unsigned days = ph_retention_days(rule);
        if (!ph_retention_deletes(rule)) {
            return false;
        }
        v->has_age = days > 0;
        v->follows_expires = ph_retention_follows_expires(rule);
        v->age_ms = days * DAY_MS;
        v->grace_ms = (days < PH_EXPIRE_GRACE_DAYS ? days : PH_EXPIRE_GRACE_DAYS) * DAY_MS;
        v->found.rule = ph_retention_describe(options->accounts, rule,
                                              ph_mailboxes_separator(options->mailboxes), &v->e->arena);
    }
    v->wait_ms = v->folder->is_bin ? v->age_ms : v->grace_ms;
    return options->follows_rules || !is_protected(v);
}

static bool has_same_period(struct visit *v)
{
    bool is_concerned = false;
    if (!v->e->options->follows_rules) {
        return !is_protected(v);
    }
    const struct ph_rule *rule = find_rule(v, &is_concerned);
    return ph_retention_days(rule) * DAY_MS == v->age_ms &&
           ph_retention_follows_expires(rule) == v->follows_expires;
}

/* ---- Reading ---- */

static uint64_t later(uint64_t one, uint64_t other)
{
    return one > other ? one : other;
}

static uint64_t counted_from(const struct visit *v, uint64_t stamp_ms)
{
    return (uint64_t)ph_trusted_stamp_ms(&v->date, (int64_t)stamp_ms);
}

/* An import keeps the dates of its source, but gives the message a new id. Ids never go back, so after a wrong date they stay in the
 * future and say nothing about the arrival. An import then keeps no save date either (migrate/import_store.c). */
static uint64_t arrival_ms(const struct visit *v, const struct ph_uuid *id, int64_t save_date_ms)
{
    const uint64_t id_ms = ph_uuid_is_time(id) ? ph_uuid_unix_us(id) / 1000 : 0;
    const bool is_id_wrong =
        save_date_ms > 0 && !v->is_clock_behind && ph_is_future((int64_t)id_ms, v->wall_ms);
    const uint64_t stored_ms = is_id_wrong ? 0 : id_ms;
    const uint64_t saved_ms = save_date_ms > 0 ? (uint64_t)save_date_ms : 0;
    return later(later(counted_from(v, stored_ms), counted_from(v, saved_ms)),
                 counted_from(v, v->folder->moved_ms));
}

static uint64_t wait_ends_ms(const struct visit *v, const struct ph_uuid *id, int64_t save_date_ms)
{
    return v->wait_ms == 0 ? 0 : arrival_ms(v, id, save_date_ms) + v->wait_ms;
}

static int take_message(const struct ph_message_viewed *message, void *ctx, struct ph_error *err)
{
    struct visit *v = ctx;
    (void)err;
    v->seen++;
    const bool can_age = v->has_age && (v->age_ms == 0 || message->internal_date_ms > 0);
    const uint64_t old_ms = !can_age ? UINT64_MAX
                            : v->age_ms == 0
                                ? 0
                                : counted_from(v, (uint64_t)message->internal_date_ms) + v->age_ms;
    /* Assume the earliest save date if the listing has none. confirm() reads the real one. */
    const int64_t saved_ms = message->save_date_ms > 0 ? message->save_date_ms : 1;
    const uint64_t due_ms = later(old_ms, wait_ends_ms(v, &message->message_id, saved_ms));
    if (due_ms < v->now_ms + v->grace_ms) {
        v->last_uid = later(v->last_uid, message->uid);
    }
    if (due_ms < v->now_ms || v->follows_expires) {
        ph_array_push(&v->old,
                      (struct candidate){message->message_id, message->size == UINT64_MAX ? 0 : message->size,
                                         message->save_date_ms > 0, old_ms >= v->now_ms});
    } else if (old_ms < v->now_ms) {
        v->found.waiting++;
    }
    return PH_OK;
}

static bool has_horizon(const struct visit *v)
{
    const struct ph_expire_horizon *horizon = &v->folder->horizon;
    return !v->e->options->is_dry_run && !v->e->options->restarts && !v->follows_expires &&
           horizon->age_ms == v->age_ms && horizon->wait_ms == v->wait_ms && horizon->read_ms <= v->now_ms &&
           v->now_ms < horizon->read_ms + v->grace_ms;
}

static int read_messages(struct visit *v)
{
    const uint64_t last_uid = has_horizon(v) ? v->folder->horizon.last_uid : INT64_MAX;
    const int result = last_uid == 0 ? PH_OK
                                     : ph_store_message_view_up_to(v->e->walk.db, &v->folder->mailbox.id, 0,
                                                                   last_uid, take_message, v, v->e->err);
    return result == PH_OK ? ph_long_walk_pace(&v->e->walk, v->seen, v->e->err) : result;
}

/* ---- Deleting ---- */

static struct ph_bytes unfolded(struct ph_bytes value, struct ph_arena *arena)
{
    char *text = ph_arena_strdup(arena, ph_bytes_first(value, DATE_BYTES_MAX));
    for (char *c = text; (c = strpbrk(c, "\r\n\t")) != NULL;) {
        *c = ' ';
    }
    return ph_bytes_str(text);
}

/* Sets *OUT_MS to the date in the Expires field, or to INT64_MAX. A message that is gone or damaged has none. */
static int read_expires(struct visit *v, const struct ph_uuid *id, int64_t *out_ms)
{
    struct ph_expiry *e = v->e;
    struct ph_message_reader reader;
    struct ph_header_end end = {0};
    struct ph_buf text = PH_BUF(SIZE_MAX);
    struct ph_bytes value;
    int result = ph_message_open(e->options->mailboxes, &e->access, &v->folder->mailbox, id, &reader, e->err);
    for (size_t before = SIZE_MAX;
         result == PH_OK && !end.is_found && before != text.len && text.len < HEADER_BYTES_MAX;) {
        before = text.len;
        result = ph_message_read(e->options->mailboxes, &reader, HEADER_PIECE_BYTES, &text, e->err);
        ph_header_end_feed(&end, ph_bytes_from(ph_buf_view(&text), before));
    }
    if (result != PH_OK || !ph_header_find(ph_buf_view(&text), PH_BYTES("Expires"), &value) ||
        !ph_mail_date_parse(unfolded(value, &v->arena), out_ms)) {
        *out_ms = INT64_MAX;
    }
    ph_message_close(&reader);
    ph_buf_fini(&text);
    return result == PH_ENOTFOUND || result == PH_ECORRUPT ? PH_OK : result;
}

enum fate { STAYS, WAITS, EXPIRES };

/* ROW is NULL if the listing has decided already. */
static int decide(struct visit *v, const struct candidate *message, const struct ph_message_state *row,
                  enum fate *out_fate)
{
    const int64_t saved_ms = row != NULL && row->row.has_save_date ? row->row.save_date_ms : 0;
    int64_t expires_ms = INT64_MAX;
    *out_fate = message->is_young                                                     ? STAYS
                : row != NULL && wait_ends_ms(v, &message->id, saved_ms) >= v->now_ms ? WAITS
                                                                                      : EXPIRES;
    const int result =
        *out_fate != EXPIRES && v->follows_expires ? read_expires(v, &message->id, &expires_ms) : PH_OK;
    if (expires_ms < (int64_t)v->now_ms) {
        const uint64_t arrived_ms = arrival_ms(v, &message->id, saved_ms);
        const bool waits = v->e->options->follows_rules && expires_ms <= (int64_t)arrived_ms &&
                           v->now_ms <= arrived_ms + (PH_EXPIRE_GRACE_DAYS * DAY_MS);
        *out_fate = waits ? WAITS : EXPIRES;
    }
    return result;
}

/* Puts the ids of those candidates that have expired into IDS, and counts them. Missing save dates are read first. */
static int confirm(struct visit *v, const struct candidate *batch, size_t count, struct ph_uuid *ids,
                   size_t *out_count)
{
    bool needs_rows = v->follows_expires && v->e->options->follows_rules;
    for (size_t i = 0; i < count; i++) {
        ids[i] = batch[i].id;
        needs_rows |= v->wait_ms > 0 && !batch[i].has_save_date;
    }
    struct ph_message_state *rows = needs_rows ? ph_arena_alloc(&v->arena, count * sizeof *rows) : NULL;
    int result = rows == NULL ? PH_OK
                              : ph_store_message_state_get(v->e->walk.db, &v->folder->mailbox.id, ids, count,
                                                           &v->arena, rows, v->e->err);
    *out_count = 0;
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        enum fate fate = STAYS;
        result = rows == NULL || rows[i].exists ? decide(v, &batch[i], rows == NULL ? NULL : &rows[i], &fate)
                                                : PH_OK;
        v->found.waiting += fate == WAITS ? 1 : 0;
        if (fate == EXPIRES) {
            ids[(*out_count)++] = batch[i].id;
            v->found.messages++;
            v->found.octets += batch[i].size;
        }
    }
    return result == PH_OK && v->follows_expires ? ph_long_walk_pace(&v->e->walk, count, v->e->err) : result;
}

static int expire_batch(struct visit *v, const struct candidate *batch, size_t count)
{
    struct ph_expiry *e = v->e;
    struct ph_uuid ids[BATCH];
    PH_TRY(confirm(v, batch, count, ids, &count));
    if (count == 0 || e->options->is_dry_run) {
        return ph_long_walk_pace(&e->walk, 0, e->err);
    }
    const char *reason =
        v->found.rule == NULL ? NULL : ph_arena_printf(&v->arena, "retention rule: %s", v->found.rule);
    size_t found = 0;
    struct ph_plan plan;
    ph_plan_init(&plan, &v->arena);
    int result = ph_message_expunge_because(e->options->mailboxes, &e->access, &v->folder->mailbox, ids,
                                            count, reason, &plan, &found, e->err);
    result = result == PH_OK ? ph_db_apply(e->walk.db, &plan, e->err) : result;
    e->walk.headway += result == PH_OK ? 1 : 0;
    return result == PH_OK ? ph_long_walk_pace(&e->walk, count, e->err) : result;
}

static int save_horizon(struct visit *v)
{
    const struct ph_expire_horizon horizon = {v->age_ms, v->wait_ms, v->now_ms, v->last_uid};
    struct ph_plan plan;
    ph_plan_init(&plan, &v->arena);
    ph_expire_horizon_put(&v->folder->mailbox, &horizon, &plan);
    return ph_db_apply(v->e->walk.db, &plan, v->e->err);
}

/* Returns PH_ENOTFOUND if the mailbox was renamed or deleted after the user's mailboxes were listed. */
static int check_name(const struct visit *v)
{
    const struct ph_mailbox *mailbox = &v->folder->mailbox;
    struct ph_mailbox_row row = {.user = mailbox->user, .name = mailbox->name};
    if (!v->e->options->follows_rules && ph_mailbox_name_is_inbox(mailbox->name)) {
        return PH_OK; /* it keeps its name, whose row may not have replicated yet */
    }
    PH_TRY(ph_store_mailbox_get(v->e->walk.db, &row, v->e->err));
    return !ph_uuid_eq(&row.id, &mailbox->id) ? PH_ENOTFOUND : PH_OK;
}

/* A change of the rule or of the mailbox's name stops the deletion at the next batch. */
static int expire_messages(struct visit *v)
{
    const struct ph_expire_options *options = v->e->options;
    int result = read_messages(v);
    for (size_t at = 0; result == PH_OK && at < v->old.count && has_same_period(v); at += BATCH) {
        const size_t count = v->old.count - at < BATCH ? v->old.count - at : BATCH;
        ph_arena_reset(&v->arena);
        result = options->is_dry_run ? PH_OK : check_name(v);
        if (result == PH_ENOTFOUND && ph_id_is_set(options->user) && options->mailbox.len > 0) {
            return ph_fail(v->e->err, PH_ECONFLICT, "the mailbox was renamed or deleted during the command");
        }
        if (result == PH_ENOTFOUND) {
            *v->e->err = (struct ph_error){0};
            return PH_OK;
        }
        result = result == PH_OK ? expire_batch(v, v->old.items + at, count) : result;
    }
    return result == PH_OK && options->follows_rules && !options->is_dry_run && !v->follows_expires &&
                   !has_horizon(v)
               ? save_horizon(v)
               : result;
}

int ph_expire_mailbox(struct ph_expiry *e, const struct ph_expire_folder *folder)
{
    const struct ph_trusted_date date = ph_trusted_date(e->walk.db, ph_real_ms(e->options->clock));
    struct visit v = {.e = e,
                      .folder = folder,
                      .date = date,
                      .now_ms = (uint64_t)date.now_ms,
                      .wall_ms = ph_real_ms(e->options->clock),
                      .is_clock_behind = ph_trusted_date_status(e->walk.db).state == PH_DATE_BEHIND,
                      .found = {.user = folder->mailbox.user, .mailbox = folder->mailbox.name}};
    bool is_concerned = false;
    ph_arena_init(&v.arena, ARENA_BYTES);
    const int result = set_period(&v, &is_concerned) ? expire_messages(&v) : PH_OK;
    ph_arena_fini(&v.arena);
    ph_array_fini(&v.old);
    if (result != PH_OK) {
        return result;
    }
    e->counts->mailboxes += is_concerned ? 1 : 0;
    e->counts->messages += v.seen;
    e->counts->expired += v.found.messages;
    e->counts->octets += v.found.octets;
    e->counts->waiting += v.found.waiting;
    const bool is_listed = v.found.messages > 0 || (v.found.waiting > 0 && v.found.rule != NULL);
    return is_listed && e->options->found != NULL ? e->options->found(&v.found, e->options->ctx, e->err)
                                                  : PH_OK;
}
