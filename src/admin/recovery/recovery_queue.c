/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recovers queued mail. Its names refer to the accounts that had them at queue time (delivery/expand/queued_names.h), and the two
 * stores may disagree. Such a message is queued again under the present names of the same people, or refused if one has no account.
 */
#include <stdlib.h>

#include "account/address.h"
#include "account/identity.h"
#include "admin/recovery/recovery-private.h"
#include "base/local.h"
#include "jmap/account/submission_track.h"
#include "migrate/store/queued.h"
#include "store/account/submission.h"
#include "store/account/user.h"

struct parties {
    struct ph_recovery_run *run;
    const struct ph_queue_message *message;
    json_t *names; /* the present name for each address that must change */
    bool differs;  /* the live store would resolve a name differently */
    const char *
        removed; /* the advice for an account that both stores know as the holder, and the live one has removed */
};

/* ---- Names ---- */

static int add_target(void *ctx, json_t *item, struct ph_error *err)
{
    (void)err;
    json_array_append(ctx, json_object_get(item, "target"));
    return PH_OK;
}

static int list_targets(struct ph_recovery_run *run, struct ph_bytes name, json_t *out)
{
    const struct ph_admin_peer *old = &run->recovery->old_peer;
    const struct ph_admin_sink sink = {.ctx = out, .item = add_target};
    json_auto_t *answer = NULL;
    return old->ask(old->ctx, "alias list", json_pack("{s:s}", "address", ph_arena_strdup(run->arena, name)),
                    NULL, &sink, &answer, run->err);
}

/* Sets *OUT_KEY to the old account that NAME means, or leaves it empty. */
static int find_old_holder(const struct parties *p, struct ph_bytes name, struct ph_bytes *out_key)
{
    struct ph_recovery_run *run = p->run;
    const struct ph_holder holder = ph_identity_at(run->states, name, p->message->queued_us, run->arena);
    const struct ph_bytes present = ph_identity_key(run->states, name, run->arena);
    const bool was_mapping = holder.is_vacant && (ph_identity_is_vacant(run->states, name) ||
                                                  ph_bytes_eq(holder.key, PH_BYTES("#")));
    const struct ph_bytes key = was_mapping ? present : holder.key;
    const int result = ph_bytes_eq(key, present) ? ph_store_user_check(run->old.db, name, run->err) : PH_OK;
    *out_key = result == PH_OK ? key : PH_BYTES("");
    return result == PH_ENOTFOUND ? PH_OK : result;
}

/* NAME had no account in the old store. It may have one here only if the old address led to that person, as after a rename. */
static int check_mapping(struct parties *p, const char *name, const json_t *targets, const json_t *live)
{
    struct ph_recovery_run *run = p->run;
    bool is_safe = !json_is_true(json_object_get(live, "is_user"));
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && !is_safe && i < json_array_size(targets); i++) {
        const struct ph_bytes target = ph_bytes_str(json_string_value(json_array_get(targets, i)));
        struct ph_recovery_account account;
        result = ph_recovery_locate(run, ph_identity_key(run->states, target, run->arena), &account);
        is_safe = account.user != NULL && strcmp(account.user, name) == 0;
    }
    p->differs = p->differs || json_is_true(json_object_get(live, "was_given_up"));
    return result != PH_OK || is_safe
               ? result
               : ph_fail(
                     run->err, PH_ECONFLICT,
                     "%.120s is a user here, but was none in the old store; rename or remove that user, and repeat this command",
                     name);
}

static int check_account(struct parties *p, const char *address, const char *name,
                         const struct ph_recovery_account *account, struct ph_bytes key, const json_t *live)
{
    struct ph_recovery_run *run = p->run;
    const char *holder = ph_recovery_text(run, live, "user");
    if (account->user != NULL) {
        p->differs = p->differs || holder == NULL || strcmp(holder, account->user) != 0 ||
                     json_is_true(json_object_get(live, "was_vacant"));
        if (strcmp(account->user, name) != 0) {
            json_object_set_new(p->names, address, json_string(account->user));
        }
        return PH_OK;
    }
    p->removed = ph_recovery_advice(run, account);
    return account->is_removed && ph_bytes_eq(key, ph_bytes_str(ph_recovery_text(run, live, "key")))
               ? PH_OK
               : ph_fail(run->err, PH_ECONFLICT, "%s", p->removed);
}

/* Finds what the canonical *NAME means in the old store, and drops the tag of a subaddress. */
static int resolve(const struct parties *p, struct ph_bytes *name, struct ph_bytes *out_key,
                   json_t *out_targets)
{
    struct ph_recovery_run *run = p->run;
    struct ph_bytes local = {0};
    struct ph_bytes domain = {0};
    PH_TRY(find_old_holder(p, *name, out_key));
    if (out_key->len > 0 || !ph_address_split(*name, &local, &domain)) {
        return PH_OK;
    }
    const int result = list_targets(run, *name, out_targets);
    const size_t tag = ph_bytes_find(local, (uint8_t)run->recovery->old->subaddress_separator);
    if (result != PH_OK || json_array_size(out_targets) > 0 || tag == 0 || tag >= local.len) {
        return result;
    }
    *name = ph_address_join(ph_bytes_first(local, tag), domain, run->arena);
    PH_TRY(find_old_holder(p, *name, out_key));
    return out_key->len == 0 ? list_targets(run, *name, out_targets) : PH_OK;
}

static int check_address(struct parties *p, const char *address)
{
    struct ph_recovery_run *run = p->run;
    struct ph_bytes name = {0};
    struct ph_bytes local = {0};
    struct ph_bytes domain = {0};
    if (address[0] == '\0' || ph_address_canonical(ph_bytes_str(address), run->arena, &name, NULL) != PH_OK ||
        (ph_address_split(name, &local, &domain) &&
         ph_domain_check(run->recovery->old->accounts, domain, NULL) == PH_ENOTFOUND)) {
        return PH_OK;
    }
    struct ph_recovery_account account = {0};
    struct ph_bytes key = {0};
    json_auto_t *targets = json_array();
    json_auto_t *live = NULL;
    PH_TRY(resolve(p, &name, &key, targets));
    const char *text = ph_arena_strdup(run->arena, name);
    PH_TRY(key.len > 0 ? ph_recovery_provide(run, key, &account) : PH_OK);
    PH_TRY(ph_recovery_ask(
        run,
        json_pack("{s:s, s:s, s:I}", "step", "holder", "name", text, "at", (json_int_t)p->message->queued_us),
        NULL, NULL, &live));
    return key.len > 0 ? check_account(p, address, text, &account, key, live)
                       : check_mapping(p, text, targets, live);
}

/* PH_ECONFLICT: the message could reach, or count as that of, another person. */
static int check_parties(struct parties *p)
{
    const struct ph_queue_message *message = p->message;
    PH_TRY(check_address(p, message->user));
    PH_TRY(check_address(p, message->sender));
    for (unsigned i = 0; i < message->recipient_count; i++) {
        if (message->recipients[i].result.state == PH_QUEUE_PENDING) {
            PH_TRY(check_address(p, message->recipients[i].address));
        }
    }
    return p->differs && p->removed != NULL ? ph_fail(p->run->err, PH_ECONFLICT, "%s", p->removed) : PH_OK;
}

/* ---- The JMAP submission ---- */

static bool add_event(const struct ph_submission_event *event, void *ctx)
{
    json_array_append_new(ctx, json_loadb((const char *)event->data.ptr, event->data.len, 0, NULL));
    return true;
}

/* Reads the events (jmap/account/submission_log.h) with which the user can follow and cancel the message. */
static int read_events(const struct parties *p, json_t *out)
{
    struct ph_recovery_run *run = p->run;
    const struct ph_uuid first = ph_uuid_first_of_us(0);
    struct ph_uuid id;
    struct ph_bytes user;
    if (!ph_submission_of(p->message, &id) || !ph_identity_follow(run->states, ph_bytes_str(p->message->user),
                                                                  p->message->queued_us, run->arena, &user)) {
        return PH_OK;
    }
    const int result = ph_store_submission_events(run->old.db, user, &id, &first, add_event, out, run->err);
    for (size_t i = 0; p->differs && i < json_array_size(out); i++) {
        json_t *recipients = json_object_get(json_array_get(out, i), "recipients");
        for (void *at = json_object_iter(recipients); at != NULL;
             at = json_object_iter_next(recipients, at)) {
            const char *queued = json_string_value(json_object_iter_value(at));
            json_t *name = queued == NULL ? NULL : json_object_get(p->names, queued);
            if (name != NULL) {
                json_object_iter_set(recipients, at, name);
            }
        }
    }
    return result;
}

/* ---- The queue ---- */

static int copy_message(struct ph_recovery_run *run, const struct ph_uuid *id)
{
    struct ph_buf record = PH_BUF(SIZE_MAX);
    struct ph_queued queued = {0};
    struct parties p = {.run = run, .message = &queued.message, .names = json_object()};
    json_t *events = json_array();
    int result = ph_queued_read(run->old.queue, id, &record, run->err);
    result = result == PH_OK ? ph_queued_decode(ph_buf_view(&record), &queued, run->err) : result;
    result = result == PH_OK ? check_parties(&p) : result;
    result = result == PH_OK ? read_events(&p, events) : result;
    if (result == PH_OK && !run->recovery->is_dry) {
        result = ph_recovery_ask(run,
                                 json_pack("{s:s, s:O, s:O*}", "step", "queue", "events", events, "names",
                                           p.differs ? p.names : NULL),
                                 &record, NULL, NULL);
    }
    json_decref(events);
    json_decref(p.names);
    free(queued.message.recipients);
    ph_buf_fini(&record);
    return result;
}

static int recover_queued(struct ph_recovery_run *run, const struct ph_uuid *id)
{
    const struct ph_recovery *recovery = run->recovery;
    char text[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(id, text);
    const int result = copy_message(run, id);
    if (ph_recovery_is_local_error(result)) {
        recovery->problem(recovery->ctx, ph_arena_printf(run->arena, "queued message %s", text),
                          ph_arena_printf(run->arena, "not recovered: %s", run->err->text));
        return PH_OK;
    }
    PH_TRY(result);
    recovery->queued(recovery->ctx, text);
    ph_baseline_put(&run->recovered, PH_BASELINE_QUEUED, ph_baseline_name(id));
    return ph_recovery_note(run);
}

static bool is_known(const struct ph_buf *keys, enum ph_baseline_kind kind, const struct ph_uuid *id)
{
    return ph_baseline_has(keys, kind, ph_baseline_name(id));
}

/* Reports the copied messages that have left the old queue and are still in the live one. */
static int report_finished(struct ph_recovery_run *run, const struct ph_queued_ids *old)
{
    PH_LOCAL_BUF(live, SIZE_MAX);
    PH_LOCAL_BUF(remaining, SIZE_MAX);
    for (size_t i = 0; i < old->list.count; i++) {
        ph_baseline_put(&remaining, PH_BASELINE_QUEUED, ph_baseline_name(&old->list.items[i]));
    }
    ph_baseline_sort(&remaining);
    PH_TRY(ph_recovery_ask(run, json_pack("{s:s}", "step", "queued"), NULL, &live, NULL));
    for (size_t at = 0; at + PH_UUID_BYTES <= live.len; at += PH_UUID_BYTES) {
        struct ph_uuid id;
        char text[PH_UUID_TEXT_LEN + 1];
        memcpy(id.b, live.ptr + at, PH_UUID_BYTES);
        if (is_known(&run->baseline, PH_BASELINE_QUEUED_COPY, &id) &&
            !is_known(&remaining, PH_BASELINE_QUEUED, &id)) {
            ph_uuid_format(&id, text);
            run->recovery->change(run->recovery->ctx, "queued message", text, "sent, bounced or deleted");
        }
    }
    return PH_OK;
}

int ph_recovery_queue(struct ph_recovery_run *run)
{
    struct ph_queued_ids old = {0};
    int result = ph_queued_ids(run->old.queue, false, &old, run->err);
    for (size_t i = 0; result == PH_OK && i < old.list.count; i++) {
        const struct ph_uuid *id = &old.list.items[i];
        if (!is_known(&run->baseline, PH_BASELINE_QUEUED, id) &&
            !is_known(&run->baseline, PH_BASELINE_QUEUED_COPY, id)) {
            result = recover_queued(run, id);
        }
    }
    result = result == PH_OK ? report_finished(run, &old) : result;
    ph_array_fini(&old.list);
    return result;
}
