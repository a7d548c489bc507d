/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recovers the messages of each account. Accounts and mailboxes are matched by id, so both may have been renamed on
 * either side. The ids of an account's recovered messages are recorded when it is done. After an interruption before that, the import
 * records of each mailbox prevent duplicates.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "admin/account/account_restore.h"
#include "admin/account/salvage.h"
#include "admin/recovery/recovery-private.h"
#include "base/json.h"
#include "base/local.h"
#include "mailbox/acl/acl.h"
#include "mailbox/hidden.h"
#include "mailbox/maildrop/listing.h"
#include "mailbox/name.h"
#include "mailbox/separator.h"
#include "mailbox/tree/subscriptions.h"
#include "store/mailbox/path.h"
#include "store/message/state.h"

enum { PART_MESSAGES = 1024 };

static const struct ph_access administrator = {.is_administrator = true};

struct missing {
    uint64_t uid; /* first, for compare_uids */
    struct ph_uuid id;
    struct ph_uuid first_id;   /* under which an earlier store had it; else the same */
    struct ph_uuid stands_for; /* the same, or the message in the vault of which it is a restored copy */
    bool has_failed;
};

struct folder {
    struct ph_mailbox mailbox;
    PH_ARRAY(struct missing) missing; /* by UID */
    bool is_subscribed;
};

struct account {
    struct ph_recovery_run *run;
    struct ph_id user; /* in the old store */
    struct ph_account_restore restore;
    PH_ARRAY(struct folder) folders; /* that have missing messages */
    struct folder *folder;           /* being copied */
    uint64_t recovered;              /* of that folder */
    uint64_t accounted;              /* of its missing messages: stored or reported */
    json_t *old_ids;                 /* the UIDVALIDITY of each of its mailboxes, by id */
    json_t *live_names;              /* by mailbox id */
    struct ph_buf live_first_ids;    /* of the live account's messages */
    struct ph_arena arena;
};

static int compare_uids(const void *one, const void *other)
{
    const uint64_t a = *(const uint64_t *)one;
    const uint64_t b = *(const uint64_t *)other;
    return (a > b) - (a < b);
}

/* ---- Finding missing messages ---- */

struct original {
    struct account *a;
    bool has_row;
    bool is_visible; /* one of its rows is outside the vault */
};

static int note_row(size_t index, const struct ph_message_state *state, void *ctx)
{
    (void)index;
    struct original *original = ctx;
    struct ph_mailbox_row mailbox = {.id = state->row.mailbox_id};
    PH_LOCAL_ARENA(arena);
    original->has_row = true;
    original->is_visible |= ph_store_mailbox_get_by_id(original->a->run->old.db, &arena, &mailbox,
                                                       &(struct ph_error){0}) != PH_OK ||
                            !ph_hidden_is(mailbox.user);
    return PH_OK;
}

/* If the old store also has a message with FIRST_ID, the one with that UIDL is a copy that an import or `restore --user` made, and no
 * recovered one. */
static int check_first_id(struct account *a, const struct ph_uuid *first_id, struct missing *message)
{
    struct original original = {a};
    const int result =
        ph_store_message_state_view(a->run->old.db, first_id, 1, &a->arena, note_row, &original, a->run->err);
    message->first_id = original.has_row ? message->id : *first_id;
    message->stands_for = original.is_visible ? message->id : *first_id;
    return result;
}

static bool is_in_baseline(const struct account *a, const struct ph_uuid *id)
{
    return ph_baseline_has(&a->run->baseline, PH_BASELINE_MESSAGE, ph_baseline_name(id));
}

static const char *shown_name(struct account *a, struct ph_bytes name)
{
    PH_LOCAL_BUF(shown, SIZE_MAX);
    ph_mailbox_name_format(name, ph_mailboxes_separator(a->run->old.mailboxes), &shown);
    return ph_arena_strdup(&a->arena, ph_buf_view(&shown));
}

/* Like ph_recovery_skip_damage, for MAILBOX or for its message ID, which may be NULL. */
static int skip_damage(struct account *a, int result, const struct ph_mailbox *mailbox,
                       const struct ph_uuid *id)
{
    char text[PH_UUID_TEXT_LEN + 1] = "";
    if (result != PH_ECORRUPT) {
        return result;
    }
    if (id != NULL) {
        ph_uuid_format(id, text);
    }
    return ph_recovery_skip_damage(a->run, result,
                                   ph_arena_printf(&a->arena, "%s %s%s%s", a->restore.backup_user,
                                                   shown_name(a, mailbox->name),
                                                   id != NULL ? ": message " : "", text));
}

static int note_folder(const struct ph_mailbox *mailbox, void *ctx)
{
    struct account *a = ctx;
    const struct ph_recovery_run *run = a->run;
    struct folder folder = {.mailbox = *mailbox};
    struct ph_pop3_entry *entries = NULL;
    struct ph_pop3_uidls uidls = {0};
    size_t count = 0;
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&mailbox->id, id);
    json_object_set_new(a->old_ids, id, json_integer(mailbox->uid_validity));
    int result = ph_salvage_listing(run->recovery->old, &mailbox->id, &entries, &count, &uidls, run->err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        struct missing one = {.id = entries[i].message_id,
                              .first_id = entries[i].message_id,
                              .stands_for = entries[i].message_id,
                              .has_failed = true};
        struct ph_message message = {0};
        struct ph_uuid first_id;
        if (!is_in_baseline(a, &one.id) && ph_baseline_first_id(&uidls, i, &first_id)) {
            result = check_first_id(a, &first_id, &one);
        }
        if (result == PH_OK && !is_in_baseline(a, &one.first_id)) {
            result = ph_message_get(run->old.mailboxes, &administrator, mailbox, &one.id, &message, run->err);
            one.uid = message.uid;
            if (result == PH_OK) {
                ph_array_push(&folder.missing, one);
            }
        }
        /* A listed message is missing only if its rows were lost. */
        result = skip_damage(a, result == PH_ENOTFOUND ? PH_ECORRUPT : result, mailbox, &one.id);
    }
    ph_pop3_uidls_free(&uidls);
    free(entries);
    if (folder.missing.count > 0) {
        qsort(folder.missing.items, folder.missing.count, sizeof(struct missing), compare_uids);
        folder.mailbox.user = a->user;
        folder.mailbox.name = ph_arena_bytes(&a->arena, mailbox->name);
        ph_array_push(&a->folders, folder);
    }
    return skip_damage(a, result, mailbox, NULL);
}

static int note_subscription(struct ph_bytes name, void *ctx)
{
    struct account *a = ctx;
    for (size_t i = 0; i < a->folders.count; i++) {
        a->folders.items[i].is_subscribed |= ph_bytes_eq(a->folders.items[i].mailbox.name, name);
    }
    return 0;
}

/* ---- The account in the live store ---- */

/* Mail of an account that was removed here is unwanted, and therefore no problem. */
static void report_stranded(struct account *a, const struct ph_recovery_account *found)
{
    const struct ph_recovery *recovery = a->run->recovery;
    const char *advice = ph_recovery_advice(a->run, found);
    size_t count = 0;
    for (size_t i = 0; i < a->folders.count; i++) {
        count += a->folders.items[i].missing.count;
    }
    const char *amount = ph_arena_printf(&a->arena, "%zu message%s", count, count == 1 ? "" : "s");
    if (found->is_removed) {
        ph_recovery_report(
            a->run, &(struct ph_recovery_change){"mail of", found->old_name,
                                                 ph_arena_printf(&a->arena, "%s: %s", amount, advice)});
    } else {
        recovery->problem(recovery->ctx, found->old_name,
                          ph_arena_printf(&a->arena, "%s not recovered: %s", amount, advice));
    }
}

/* Reports whether the live account has mailboxes, but none of the old account. The id of an INBOX depends only on the account's id. */
static bool has_other_mailboxes(const struct account *a)
{
    json_t *live = json_object_get(a->live_names, "uid_validities");
    for (void *at = json_object_iter(live); at != NULL; at = json_object_iter_next(live, at)) {
        if (json_equal(json_object_get(a->old_ids, json_object_iter_key(at)), json_object_iter_value(at))) {
            return false;
        }
    }
    return json_object_size(live) > 0;
}

/* Sets restore.user, or reports that the person has no account in the live store. */
static int find_user(struct account *a)
{
    struct ph_recovery_run *run = a->run;
    struct ph_recovery_account found;
    PH_TRY(ph_recovery_provide(run, a->user, &found));
    if (found.user == NULL) {
        report_stranded(a, &found);
    }
    a->restore.user = found.user;
    a->restore.is_user_missing = found.is_new && run->recovery->is_dry;
    if (found.user == NULL || a->restore.is_user_missing) {
        return PH_OK;
    }
    PH_TRY(ph_recovery_ask(run, json_pack("{s:s, s:s}", "step", "mailboxes", "user", found.user), NULL,
                           &a->live_first_ids, &a->live_names));
    /* A lost row may have recorded that the address passed to another person. */
    if (run->recovery->lacks_settings && !found.is_new && !ph_id_eq(a->user, run->chosen) &&
        has_other_mailboxes(a)) {
        a->restore.user = NULL;
        report_stranded(a, &found);
    }
    return PH_OK;
}

/* ---- Copying ---- */

static void on_stored(void *ctx, uint64_t uid)
{
    struct account *a = ctx;
    const struct folder *folder = a->folder;
    a->accounted++;
    struct missing *found =
        bsearch(&uid, folder->missing.items, folder->missing.count, sizeof *found, compare_uids);
    if (found != NULL) {
        found->has_failed = false;
    }
}

static void on_part(void *ctx, const char *name, const struct ph_account_restore_counts *counts)
{
    (void)name;
    ((struct account *)ctx)->recovered += counts->restored;
}

static void on_problem(void *ctx, const char *where, const char *text)
{
    struct account *a = ctx;
    const struct ph_recovery *recovery = a->run->recovery;
    a->accounted++;
    recovery->problem(recovery->ctx, ph_arena_printf(&a->arena, "%s %s", a->restore.backup_user, where),
                      text);
}

/* Reports whether a new live mailbox NAME can inherit shares. */
static bool has_shared_parent(const json_t *shared, const char *name)
{
    for (void *at = json_object_iter((json_t *)shared); at != NULL;
         at = json_object_iter_next((json_t *)shared, at)) {
        const char *parent = json_object_iter_key(at);
        const size_t len = strlen(parent);
        if (strncmp(name, parent, len) == 0 && name[len] == PH_MAILBOX_DELIMITER) {
            return true;
        }
    }
    return false;
}

/* Chooses the live mailbox for the messages of MAILBOX. They get one of their own if the shares of another mailbox would open them. */
static int choose_target(struct account *a, const struct ph_mailbox *mailbox, const char *id,
                         const char **out_name)
{
    const json_t *shared = json_object_get(a->live_names, "shared");
    const char *live_name = json_string_value(json_object_get(a->live_names, id));
    struct ph_acl_entry *entries = NULL;
    size_t count = 0;
    *out_name = live_name != NULL ? live_name : ph_arena_strdup(&a->arena, mailbox->name);
    if (json_object_size(shared) == 0) {
        return PH_OK;
    }
    const int result = ph_acl_get(a->run->old.mailboxes, &administrator, mailbox->user, mailbox->name,
                                  &a->arena, &entries, &count, a->run->err);
    const char *sharing = json_string_value(json_object_get(shared, *out_name));
    const bool is_exposed =
        sharing != NULL
            ? strcmp(sharing, ph_arena_printf(&a->arena, "%s %" PRIu32, id, mailbox->uid_validity)) != 0
            : live_name == NULL && (result != PH_OK || count <= 1) && has_shared_parent(shared, *out_name);
    if (is_exposed) {
        *out_name = ph_arena_printf(&a->arena, "Recovered-%" PRIu32, mailbox->uid_validity);
    }
    return skip_damage(a, result, mailbox, NULL);
}

static int recover_folder(struct account *a, struct folder *folder)
{
    const struct ph_recovery *recovery = a->run->recovery;
    const struct ph_mailbox *mailbox = &folder->mailbox;
    const char *name = ph_arena_strdup(&a->arena, mailbox->name);
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&mailbox->id, id);
    const char *target = NULL;
    int result = choose_target(a, mailbox, id, &target);
    struct ph_account_restore_part part = {
        .mailbox = json_pack("{s:s, s:s, s:b}", "name", name, "shown", shown_name(a, mailbox->name),
                             "subscribed", folder->is_subscribed),
        .uids = json_array(),
        .into = target,
        .origin =
            ph_uuid_from_name(ph_bytes_str(a->run->identity.identity), ph_bytes_str(id),
                              ph_bytes_str(ph_arena_printf(&a->arena, "%" PRIu32, mailbox->uid_validity))),
        .stored = on_stored,
    };
    a->folder = folder;
    a->recovered = 0;
    a->accounted = 0;
    for (size_t i = 0; result == PH_OK && i < folder->missing.count; i++) {
        json_array_append_new(part.uids, json_integer((json_int_t)folder->missing.items[i].uid));
        if (json_array_size(part.uids) == PART_MESSAGES || i + 1 == folder->missing.count) {
            result = ph_account_restore_part(&a->restore, &part, a->run->err);
            json_array_clear(part.uids);
        }
    }
    if (result == PH_OK && !recovery->is_dry && a->accounted < folder->missing.count) {
        on_problem(a, shown_name(a, mailbox->name), "the content of some messages is missing");
    }
    if (a->recovered > 0) {
        recovery->mailbox_done(recovery->ctx, a->restore.user, shown_name(a, ph_bytes_str(part.into)),
                               a->recovered);
    }
    json_decref(part.mailbox);
    json_decref(part.uids);
    return result;
}

static void record_message(struct ph_recovery_run *run, const struct missing *one)
{
    ph_baseline_put(&run->recovered, PH_BASELINE_MESSAGE, ph_baseline_name(&one->id));
    if (!ph_uuid_eq(&one->id, &one->first_id)) {
        ph_baseline_put(&run->recovered, PH_BASELINE_MESSAGE, ph_baseline_name(&one->first_id));
    }
}

/* Skips the messages that reached the live account in another way, such as `restore --user`. One message can be in several
 * mailboxes, so each live copy accounts for one missing copy. */
static void skip_present(struct account *a)
{
    const struct ph_uuid *ids = (const struct ph_uuid *)a->live_first_ids.ptr;
    json_auto_t *copies = json_object();
    char id[PH_UUID_TEXT_LEN + 1];
    for (size_t i = 0; i < a->folders.count; i++) {
        for (size_t k = 0; k < a->folders.items[i].missing.count; k++) {
            ph_uuid_format(&a->folders.items[i].missing.items[k].stands_for, id);
            json_object_set_new(copies, id, json_integer(0));
        }
    }
    for (size_t i = 0; i < a->live_first_ids.len / sizeof *ids; i++) {
        ph_uuid_format(&ids[i], id);
        (void)json_integer_set(json_object_get(copies, id), ph_json_number(copies, id) + 1);
    }
    for (size_t i = 0; i < a->folders.count; i++) {
        struct folder *folder = &a->folders.items[i];
        size_t kept = 0;
        for (size_t k = 0; k < folder->missing.count; k++) {
            const struct missing one = folder->missing.items[k];
            ph_uuid_format(&one.stands_for, id);
            if (ph_json_number(copies, id) > 0) {
                json_object_set_new(copies, id, json_integer(ph_json_number(copies, id) - 1));
                record_message(a->run, &one);
            } else {
                folder->missing.items[kept++] = one;
            }
        }
        folder->missing.count = kept;
    }
}

static int recover_folders(struct account *a)
{
    struct ph_recovery_run *run = a->run;
    const char *user = a->restore.backup_user;
    int result =
        ph_subscription_list(run->old.mailboxes, &administrator, a->user, note_subscription, a, run->err);
    result = ph_recovery_skip_damage(run, result, ph_arena_printf(&a->arena, "subscriptions of %s", user));
    result = result == PH_OK ? find_user(a) : result;
    if (result == PH_OK && a->restore.user != NULL) {
        skip_present(a);
    }
    for (size_t i = 0; result == PH_OK && a->restore.user != NULL && i < a->folders.count; i++) {
        const struct folder *folder = &a->folders.items[i];
        result = skip_damage(a, recover_folder(a, &a->folders.items[i]), &folder->mailbox, NULL);
        for (size_t k = 0; k < folder->missing.count; k++) {
            if (!folder->missing.items[k].has_failed) {
                record_message(run, &folder->missing.items[k]);
            }
        }
    }
    return result;
}

static int recover_account(struct ph_id user, void *ctx)
{
    struct ph_recovery_run *run = ctx;
    const struct ph_recovery *recovery = run->recovery;
    struct account a = {
        .run = run, .user = user, .old_ids = json_object(), .live_first_ids = PH_BUF(SIZE_MAX)};
    ph_arena_init(&a.arena, 0);
    a.restore = (struct ph_account_restore){
        .backup_user = ph_arena_strdup(&a.arena, ph_id_address(run->states, user)),
        .is_dry = recovery->is_dry,
        .spool_directory = run->old.spool_directory,
        .backup = recovery->old_peer,
        .live = recovery->live,
        .ctx = &a,
        .mailbox_done = on_part,
        .problem = on_problem,
    };
    int result = ph_mailbox_list(run->old.mailboxes, &administrator, user, note_folder, &a, run->err);
    result = ph_recovery_skip_damage(run, result,
                                     ph_arena_printf(&a.arena, "mailboxes of %s", a.restore.backup_user));
    if (result == PH_OK && a.folders.count > 0) {
        result = recover_folders(&a);
    } else if (result == PH_OK && run->restore != NULL) {
        struct ph_recovery_account ignored;
        result = ph_recovery_provide(run, user, &ignored);
    }
    if (ph_recovery_is_local_error(result)) {
        recovery->problem(recovery->ctx, a.restore.backup_user, run->err->text);
        result = PH_OK;
    }
    result = result == PH_OK ? ph_recovery_note(run) : result;
    for (size_t i = 0; i < a.folders.count; i++) {
        ph_array_fini(&a.folders.items[i].missing);
    }
    ph_array_fini(&a.folders);
    ph_buf_fini(&a.live_first_ids);
    json_decref(a.old_ids);
    json_decref(a.live_names);
    ph_arena_fini(&a.arena);
    return result;
}

int ph_recovery_mail(struct ph_recovery_run *run)
{
    return ph_user_list(run->recovery->old->accounts, PH_BYTES(""), recover_account, run, run->err);
}
