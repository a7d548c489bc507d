/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which messages are missing, and where they go. merge_copy.c copies them. */
#include "admin/recovery/merge.h"

#include <inttypes.h>

#include "admin/recovery/merge_copy.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/text/spelling.h"
#include "mailbox/name.h"
#include "mailbox/separator.h"
#include "mailbox/tree/subscriptions.h"
#include "migrate/merge/removed.h"
#include "migrate/store/baseline.h"

/* Why a copy that the live account lacks is not added. */
enum absence { UNEXPLAINED, REMOVED, IN_ANOTHER_ACCOUNT };

/* Copies of the source, and their partners in the live store. */
struct pairing {
    struct ph_copy *copies;
    size_t count;
    bool *is_known; /* by the baseline */
    struct ph_copy **partners;
    struct ph_copy **leaving; /* the copy in the live vault that a missing message replaces */
    enum absence *absences;
};

struct run {
    const struct ph_merge *merge;
    struct ph_inventory source;
    struct ph_inventory live;
    uint32_t *targets; /* for each mailbox of the source, the live one or PH_NO_MAILBOX */
    uint32_t *vaults;  /* the same in the live vault */
    struct ph_tally in_mailboxes;
    struct ph_tally in_vault;
    struct ph_tally gone;
    struct pairing mail;
    struct pairing deleted;
    json_t *subscribed; /* the source's names, as a set */
    struct ph_arena arena;
    struct ph_error *err;
};

static const char *shown_name(struct run *run, const char *name)
{
    PH_LOCAL_BUF(shown, SIZE_MAX);
    ph_mailbox_name_format(ph_bytes_str(name), ph_mailboxes_separator(run->merge->source->mailboxes), &shown);
    return ph_arena_strdup(&run->arena, ph_buf_view(&shown));
}

/* ---- The baseline ---- */

/* One delivery gives the same id to each recipient's copy, so the key of a merged message also has its account. */
static struct ph_bytes key_name(const struct ph_merge *merge, const struct ph_copy *copy, struct ph_buf *name)
{
    ph_buf_bytes(name, ph_baseline_name(&copy->id));
    ph_buf_bytes(name, merge->account.text);
    return ph_buf_view(name);
}

static bool is_known(const struct ph_merge *merge, const struct ph_copy *copy)
{
    PH_LOCAL_BUF(name, SIZE_MAX);
    return merge->baseline != NULL &&
           (ph_baseline_has(merge->baseline, PH_BASELINE_MESSAGE, ph_baseline_name(&copy->id)) ||
            ph_baseline_has(merge->baseline, PH_BASELINE_MESSAGE, key_name(merge, copy, &name)));
}

/* A key stands for all copies of a message, so a message gets none while one of them is missing. */
static void put_keys(struct run *run)
{
    const struct pairing *const lists[] = {&run->mail, &run->deleted};
    json_auto_t *missing = json_object();
    for (unsigned step = 0; step < 4; step++) {
        const struct pairing *p = lists[step % 2];
        for (size_t i = 0; i < p->count; i++) {
            const struct ph_copy *copy = &p->copies[i];
            const char *id = (const char *)copy->id.b;
            if (step < 2 && !copy->is_paired) {
                json_object_setn_new_nocheck(missing, id, sizeof copy->id.b, json_true());
            } else if (step >= 2 && !p->is_known[i] &&
                       json_object_getn(missing, id, sizeof copy->id.b) == NULL) {
                PH_LOCAL_BUF(name, SIZE_MAX);
                ph_baseline_put(run->merge->keys, PH_BASELINE_MESSAGE, key_name(run->merge, copy, &name));
            }
        }
    }
}

/* ---- Mailboxes ---- */

/* An id is derived from the first name, so an account that was removed and restored can have it for another mailbox. */
static bool is_same_mailbox(const struct ph_inventory_mailbox *one, const struct ph_inventory_mailbox *other)
{
    return ph_uuid_eq(&one->id, &other->id) && one->uid_validity == other->uid_validity;
}

/* Finds the live mailboxes by id, or else by name. Returns whether the two accounts have one in common. */
static bool find_targets(struct run *run)
{
    const struct ph_inventory *live = &run->live;
    const size_t count = run->source.mailboxes.count;
    bool has_common = false;
    run->targets = ph_arena_zalloc(&run->arena, (count + 1) * sizeof *run->targets);
    run->vaults = ph_arena_zalloc(&run->arena, (count + 1) * sizeof *run->vaults);
    for (size_t i = 0; i < count; i++) {
        const struct ph_inventory_mailbox *mailbox = &run->source.mailboxes.items[i];
        const char *name = mailbox->name;
        for (size_t k = 0; !mailbox->is_vault && k < live->mailboxes.count; k++) {
            if (is_same_mailbox(mailbox, &live->mailboxes.items[k])) {
                name = live->mailboxes.items[k].name;
                has_common = true;
            }
        }
        run->targets[i] = ph_inventory_find(live, name, false);
        run->vaults[i] = ph_inventory_find(live, name, true);
    }
    return has_common;
}

static bool has_shared_parent(const struct ph_inventory *live, const char *name)
{
    for (size_t i = 0; i < live->mailboxes.count; i++) {
        const struct ph_inventory_mailbox *parent = &live->mailboxes.items[i];
        const size_t len = strlen(parent->name);
        if (parent->is_shared && strncmp(name, parent->name, len) == 0 && name[len] == PH_MAILBOX_DELIMITER) {
            return true;
        }
    }
    return false;
}

/* Returns the live name for the source's mailbox INDEX. Its messages get a mailbox of their own if the shares of another one would open
 * them. A restore gives a shared mailbox its shares back, so there it recognizes that mailbox by its name. */
static const char *choose_name(struct run *run, uint32_t index)
{
    const struct ph_inventory_mailbox *mailbox = &run->source.mailboxes.items[index];
    const bool is_restore = run->merge->baseline == NULL;
    if (mailbox->is_vault) {
        return mailbox->name;
    }
    const char *own = ph_arena_printf(&run->arena, "Recovered-%" PRIu32, mailbox->uid_validity);
    if (run->targets[index] == PH_NO_MAILBOX) {
        return !is_restore && !mailbox->is_shared && has_shared_parent(&run->live, mailbox->name)
                   ? own
                   : mailbox->name;
    }
    const struct ph_inventory_mailbox *live = &run->live.mailboxes.items[run->targets[index]];
    const bool is_own =
        is_same_mailbox(mailbox, live) ||
        (is_restore && (mailbox->is_shared || ph_mailbox_name_is_inbox(ph_bytes_str(live->name))));
    return live->is_shared && !is_own ? own : live->name;
}

/* ---- Pairing ---- */

static void begin_pairing(struct run *run, struct pairing *p, struct ph_copy *copies, size_t count)
{
    *p = (struct pairing){copies,
                          count,
                          ph_arena_zalloc(&run->arena, count + 1),
                          ph_arena_zalloc(&run->arena, (count + 1) * sizeof(struct ph_copy *)),
                          ph_arena_zalloc(&run->arena, (count + 1) * sizeof(struct ph_copy *)),
                          ph_arena_zalloc(&run->arena, (count + 1) * sizeof(enum absence))};
    for (size_t i = 0; i < count; i++) {
        p->is_known[i] = is_known(run->merge, &copies[i]);
    }
}

/* Pairs the known or the other copies of P. PLACES has the mailbox of TALLY for each one of the source. */
static void subtract(struct pairing *p, bool known, struct ph_tally *tally, const uint32_t *places,
                     unsigned identity)
{
    if (tally->count == 0) {
        return;
    }
    PH_LOCAL_HEAP struct ph_copy *wanted = ph_zalloc((p->count + 1) * sizeof *wanted);
    for (size_t i = 0; i < p->count; i++) {
        wanted[i] = p->copies[i];
        wanted[i].mailbox = places[p->copies[i].mailbox];
        wanted[i].uid = 0;
        wanted[i].is_paired |= p->is_known[i] != known;
    }
    ph_tally_subtract(tally, identity, wanted, p->count, p->partners);
    for (size_t i = 0; i < p->count; i++) {
        p->copies[i].is_paired |= p->is_known[i] == known && wanted[i].is_paired;
    }
}

/* The known copies take their partners first, so that those do not stand for new twins. */
static void subtract_origins(struct pairing *p, struct ph_tally *tally, const uint32_t *places)
{
    subtract(p, true, tally, places, PH_BY_ORIGIN);
    subtract(p, false, tally, places, PH_BY_ORIGIN);
    for (size_t i = 0; i < p->count; i++) {
        p->copies[i].is_paired |= p->is_known[i];
    }
}

static bool has_unpaired(const struct ph_copy *copies, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (!copies[i].is_paired) {
            return true;
        }
    }
    return false;
}

static int subtract_digests(struct run *run)
{
    const struct ph_merge *merge = run->merge;
    struct pairing *p = &run->mail;
    struct ph_tally *live = &run->in_mailboxes;
    if (has_unpaired(p->copies, p->count) && has_unpaired(live->copies, live->count)) {
        PH_TRY(ph_inventory_add_digests(merge->source->mailboxes, merge->account, &run->source, p->copies,
                                        p->count, false, run->err));
        PH_TRY(ph_account_inventory_add_digests(&merge->live, merge->user, &run->live, live->copies,
                                                live->count, !merge->is_dry, run->err));
        subtract(p, false, live, run->targets, PH_BY_DIGEST);
    }
    return PH_OK;
}

/* A note that the source has too does not count: a copy that it has nevertheless was kept, or was brought back on purpose. */
static void subtract_removed(struct run *run)
{
    enum { ID_BYTES = sizeof(struct ph_uuid) };
    json_auto_t *earlier = json_object();
    json_auto_t *removed = json_object();
    for (size_t i = 0; i < run->source.gone.count; i++) {
        const struct ph_copy *note = &run->source.gone.items[i];
        if (ph_removed_is_note(note)) {
            json_object_setn_new_nocheck(earlier, (const char *)note->id.b, ID_BYTES, json_true());
        }
    }
    for (size_t i = 0; i < run->live.gone.count; i++) {
        const struct ph_copy *note = &run->live.gone.items[i];
        if (ph_removed_is_note(note) &&
            json_object_getn(earlier, (const char *)note->id.b, ID_BYTES) == NULL) {
            json_object_setn_new_nocheck(removed, (const char *)note->origin.b, ID_BYTES, json_true());
        }
    }
    for (size_t i = 0; i < run->mail.count; i++) {
        struct ph_copy *copy = &run->mail.copies[i];
        /* The note of a message without an arrival has its id, even if its UIDL gives it another origin. */
        if (!copy->is_paired && (json_object_getn(removed, (const char *)copy->origin.b, ID_BYTES) != NULL ||
                                 json_object_getn(removed, (const char *)copy->id.b, ID_BYTES) != NULL)) {
            copy->is_paired = true;
            run->mail.absences[i] = REMOVED;
        }
    }
}

/* A move leaves no copy in the vault, so this follows subtract_deleted. */
static int subtract_moved(struct run *run)
{
    for (size_t i = 0; i < run->mail.count; i++) {
        struct ph_copy *copy = &run->mail.copies[i];
        if (!copy->is_paired) {
            PH_TRY(run->merge->has_moved(run->merge->ctx, &copy->id, &copy->is_paired));
            run->mail.absences[i] = copy->is_paired ? IN_ANOTHER_ACCOUNT : UNEXPLAINED;
        }
    }
    return PH_OK;
}

/* Tests whether the source added COPY after the live store deleted DELETED. Without the time of that, the ids decide. */
static bool is_added_later(const struct ph_copy *copy, const struct ph_copy *deleted)
{
    return ph_uuid_compare(&deleted->id, &copy->id) < 0 &&
           (!ph_uuid_is_time(&copy->id) || deleted->saved_ms <= (int64_t)(ph_uuid_unix_us(&copy->id) / 1000));
}

/* With a baseline, a message that the live store has deleted stays deleted, unless the source added its copy later. */
static void subtract_deleted(struct run *run, struct ph_tally *tally, unsigned identity)
{
    struct pairing *p = &run->mail;
    subtract(p, false, tally, run->vaults, identity);
    for (size_t i = 0; i < p->count; i++) {
        struct ph_copy *partner = p->partners[i];
        if (partner == NULL ||
            (partner->mailbox != PH_NO_MAILBOX && !run->live.mailboxes.items[partner->mailbox].is_vault)) {
            continue;
        }
        p->partners[i] = NULL;
        if (run->merge->baseline == NULL || is_added_later(&p->copies[i], partner)) {
            p->leaving[i] = partner;
        }
    }
}

/* An import into the source can have replaced a copy in its vault by one of another origin. The former's arrival has remained. */
static void find_replaced(struct run *run)
{
    struct pairing *p = &run->mail;
    PH_LOCAL(ph_tally_fini) struct ph_tally formers = {run->source.gone.items, run->source.gone.count};
    for (size_t i = 0; i < p->count; i++) {
        struct ph_copy *former = NULL;
        while (!p->copies[i].is_paired && p->leaving[i] == NULL &&
               (former = ph_tally_find(&formers, &p->copies[i], PH_BY_DIGEST)) != NULL &&
               ph_uuid_compare(&former->id, &p->copies[i].id) < 0) {
            struct ph_copy *deleted = ph_tally_find(&run->in_vault, former, PH_BY_ORIGIN);
            former->is_paired = true;
            if (deleted != NULL && ph_uuid_eq(&deleted->id, &former->id)) {
                deleted->is_paired = true;
                p->leaving[i] = deleted;
            }
        }
    }
}

/* A hold also keeps the copies that were restored before. The newest one is that of the last deletion. */
static void reverse(struct ph_copy *copies, size_t count)
{
    for (size_t i = 0; i < count / 2; i++) {
        const struct ph_copy first = copies[i];
        copies[i] = copies[count - 1 - i];
        copies[count - 1 - i] = first;
    }
}

static int pair(struct run *run)
{
    struct ph_inventory *live = &run->live;
    reverse(live->deleted.items, live->deleted.count);
    reverse(live->gone.items, live->gone.count);
    run->in_mailboxes = (struct ph_tally){live->copies.items, live->copies.count};
    run->in_vault = (struct ph_tally){live->deleted.items, live->deleted.count};
    run->gone = (struct ph_tally){live->gone.items, live->gone.count};
    subtract_origins(&run->mail, &run->in_mailboxes, run->targets);
    if (run->merge->keeps_removals) {
        subtract_removed(run);
    }
    PH_TRY(subtract_digests(run));
    subtract_deleted(run, &run->in_vault, PH_BY_ORIGIN);
    PH_TRY(run->merge->has_moved != NULL ? subtract_moved(run) : PH_OK);
    if (run->merge->baseline != NULL) {
        subtract_deleted(run, &run->gone, PH_BY_ORIGIN);
        subtract_origins(&run->deleted, &run->in_vault, run->vaults);
        subtract(&run->deleted, false, &run->in_mailboxes, run->targets, PH_BY_ORIGIN);
        subtract(&run->deleted, false, &run->gone, run->vaults, PH_BY_ORIGIN);
    }
    find_replaced(run);
    for (size_t i = 0; i < run->mail.count; i++) {
        run->mail.copies[i].is_paired &= run->mail.leaving[i] == NULL;
    }
    return PH_OK;
}

/* ---- Copying ---- */

static int add_subscription(struct ph_bytes name, void *ctx)
{
    json_object_setn_new_nocheck(ctx, (const char *)name.ptr, name.len, json_true());
    return PH_OK;
}

/* Counts the copies of P from FIRST on that are in the mailbox INDEX, and lists the missing ones. */
static void survey(struct run *run, const struct pairing *p, size_t first, uint32_t index,
                   struct ph_merge_folder *folder)
{
    const struct ph_inventory_mailbox *live = run->live.mailboxes.items;
    for (size_t i = first; i < p->count && p->copies[i].mailbox == index; i++) {
        const struct ph_copy *leaving = p->leaving[i];
        folder->counts.found++;
        if (!p->copies[i].is_paired) {
            struct ph_merge_message message = {&p->copies[i]};
            if (leaving != NULL && leaving->mailbox != PH_NO_MAILBOX) {
                message.vault_mailbox_id = live[leaving->mailbox].id;
                message.vault_message_id = leaving->id;
            }
            ph_array_push(&folder->missing, message);
        } else if (p->absences[i] != UNEXPLAINED) {
            *(p->absences[i] == REMOVED ? &folder->counts.removed : &folder->counts.moved) += 1;
        } else if (p->partners[i] != NULL && p->partners[i]->mailbox != PH_NO_MAILBOX) {
            const bool has_stayed =
                ph_bytes_eq(ph_bytes_str(live[p->partners[i]->mailbox].name), folder->from.name);
            *(has_stayed ? &folder->counts.present : &folder->counts.moved) += 1;
        }
    }
}

static int merge_mailbox(struct run *run, struct pairing *p, size_t first, uint32_t index)
{
    const struct ph_merge *merge = run->merge;
    const struct ph_inventory_mailbox *mailbox = &run->source.mailboxes.items[index];
    const bool is_new = !mailbox->is_vault && run->targets[index] == PH_NO_MAILBOX;
    const char *suffix = mailbox->is_vault ? " (deleted)" : "";
    struct ph_merge_folder folder = {
        .from = ph_inventory_open(&run->source, index, merge->account, &run->arena),
        .shown = ph_arena_printf(&run->arena, "%s%s", shown_name(run, mailbox->name), suffix),
        .into = choose_name(run, index),
    };
    folder.subscribes = !mailbox->is_vault && json_object_get(run->subscribed, mailbox->name) != NULL &&
                        ph_inventory_find(&run->live, folder.into, false) == PH_NO_MAILBOX;
    survey(run, p, first, index, &folder);
    /* A restore brings back an empty mailbox, but not one whose messages are all elsewhere. */
    const bool is_due =
        folder.missing.count > 0 || (is_new && folder.counts.found == 0 && merge->baseline == NULL);
    const int result = is_due ? ph_merge_copy(merge, &folder, run->err) : PH_OK;
    for (size_t i = 0; i < folder.missing.count; i++) {
        p->copies[folder.missing.items[i].copy - p->copies].is_paired = folder.missing.items[i].is_stored;
    }
    const char *into = ph_arena_printf(&run->arena, "%s%s", shown_name(run, folder.into), suffix);
    merge->mailbox_done(merge->ctx, merge->user, folder.counts.restored > 0 ? into : folder.shown,
                        &folder.counts);
    ph_array_fini(&folder.missing);
    return result;
}

/* The vault comes last: `deleted restore` takes a copy that was added after a deleted one for its replacement. */
static int merge_mailboxes(struct run *run)
{
    const char *wanted = run->merge->mailbox;
    wanted = wanted != NULL && ph_bytes_ieq(ph_bytes_str(wanted), PH_BYTES("INBOX")) ? "INBOX" : wanted;
    bool is_found = wanted == NULL;
    size_t next[2] = {0};
    for (uint32_t i = 0; i < run->source.mailboxes.count; i++) {
        const struct ph_inventory_mailbox *mailbox = &run->source.mailboxes.items[i];
        struct pairing *p = mailbox->is_vault ? &run->deleted : &run->mail;
        size_t *at = &next[mailbox->is_vault];
        const size_t first = *at;
        while (*at < p->count && p->copies[*at].mailbox == i) {
            (*at)++;
        }
        if ((!mailbox->is_vault || *at > first) &&
            (wanted == NULL ||
             ph_unicode_eq(ph_bytes_str(wanted), ph_bytes_str(shown_name(run, mailbox->name))))) {
            is_found = true;
            PH_TRY(merge_mailbox(run, p, first, i));
        }
    }
    return is_found ? PH_OK
                    : ph_fail(run->err, PH_ENOTFOUND, "the backup has no mailbox %.80s for user %.120s",
                              wanted, run->merge->user);
}

/* ---- An account ---- */

static void report_damage(const struct ph_merge *merge, const char *where, const char *text)
{
    PH_LOCAL_ARENA(arena);
    merge->problem(merge->ctx, where, ph_arena_printf(&arena, "cannot be read completely: %s", text));
}

static int begin_run(struct run *run, unsigned options)
{
    const struct ph_merge *merge = run->merge;
    struct ph_inventory *source = &run->source;
    run->subscribed = json_object();
    ph_arena_init(&run->arena, 0);
    ph_inventory_init(source);
    ph_inventory_init(&run->live);
    source->options = PH_INVENTORY_SALVAGE | options;
    run->live.options =
        PH_INVENTORY_NO_UIDS | options | (merge->baseline != NULL ? PH_INVENTORY_DELETION_TIMES : 0);
    PH_TRY(ph_inventory_read(merge->source->mailboxes, merge->account, source, run->err));
    begin_pairing(run, &run->mail, source->copies.items, source->copies.count);
    begin_pairing(run, &run->deleted, source->deleted.items,
                  merge->baseline != NULL ? source->deleted.count : 0);
    return PH_OK;
}

static void end_run(struct run *run)
{
    if (run->source.damage != NULL) {
        report_damage(run->merge, "mailboxes", run->source.damage);
    }
    ph_tally_fini(&run->in_mailboxes);
    ph_tally_fini(&run->in_vault);
    ph_tally_fini(&run->gone);
    ph_inventory_fini(&run->source);
    ph_inventory_fini(&run->live);
    json_decref(run->subscribed);
    ph_arena_fini(&run->arena);
}

int ph_merge_count_new(const struct ph_merge *merge, size_t *out_count, struct ph_error *err)
{
    PH_LOCAL(end_run) struct run run = {.merge = merge, .err = err};
    *out_count = 0;
    PH_TRY(begin_run(&run, 0));
    const struct pairing *const lists[] = {&run.mail, &run.deleted};
    for (size_t k = 0; k < 2; k++) {
        for (size_t i = 0; i < lists[k]->count; i++) {
            *out_count += lists[k]->is_known[i] ? 0 : 1;
        }
    }
    run.source.damage = *out_count == 0 ? run.source.damage : NULL; /* the merge reports it */
    return PH_OK;
}

int ph_merge_account(const struct ph_merge *merge, struct ph_error *err)
{
    static const struct ph_access administrator = {.is_administrator = true};
    PH_LOCAL(end_run) struct run run = {.merge = merge, .err = err};
    PH_TRY(begin_run(&run, PH_INVENTORY_SHARES));
    PH_TRY(merge->is_user_missing ? PH_OK
                                  : ph_account_inventory_read(&merge->live, merge->user, &run.live, err));
    const bool has_mailboxes = run.live.mailboxes.count > 0 && !run.live.mailboxes.items[0].is_vault;
    if (!find_targets(&run) && has_mailboxes && merge->needs_common_mailbox) {
        return ph_fail(err, PH_EDENIED, "%.120s has none of the mailboxes of the old account", merge->user);
    }
    int result = ph_subscription_list(merge->source->mailboxes, &administrator, merge->account,
                                      add_subscription, run.subscribed, err);
    if (result == PH_ECORRUPT) {
        report_damage(merge, "subscriptions", err->text);
    } else if (result != PH_OK) {
        return result;
    }
    PH_TRY(pair(&run));
    result = merge_mailboxes(&run);
    if (merge->keys != NULL && !merge->is_dry) {
        put_keys(&run);
    }
    return result;
}
