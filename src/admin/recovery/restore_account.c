/* SPDX-License-Identifier: Apache-2.0 */
/* Finds an account in both stores, and restores its login and its mail. */
#include <inttypes.h>

#include "account/address.h"
#include "admin/account/account_data.h"
#include "admin/account/user_record.h"
#include "admin/recovery/person.h"
#include "admin/recovery/restore-private.h"
#include "auth/credential/valid_after.h"
#include "auth/password/foreign_hash.h"
#include "auth/password/user_import.h"
#include "base/plural.h"
#include "base/thread.h"

struct run {
    struct ph_restore *r;
    struct ph_restore_account *a;
    json_t *found;                     /* by ph_restore_locate_user */
    char holder[PH_UUID_TEXT_LEN + 1]; /* of the lease on the user */
    uint64_t leased_us;
};

/* ---- Finding the account ---- */

/* With --user, NAME means the account that has or last had it, if the backup has that one. Otherwise it means the backup's account. */
static int find_source(struct run *run, const char *name)
{
    struct ph_restore *r = run->r;
    const char *known = NULL;
    PH_TRY(r->domain == NULL ? ph_restore_find_in_backup(r, name, &known) : PH_OK);
    int result = known != NULL ? ph_restore_locate_user(r, known, &run->found) : PH_OK;
    run->a->backup_user = ph_json_flag(run->found, "is_same") ? known : name;
    result = result == PH_OK && run->a->backup_user == name ? ph_restore_locate_user(r, name, &run->found)
                                                            : result;
    run->a->id = ph_user_id(r->backup->accounts, ph_bytes_str(run->a->backup_user));
    return result == PH_ENOTFOUND
               ? ph_fail(r->err, result, "generation %s has no user %.120s; choose another with --generation",
                         r->options->generation, name)
               : result;
}

/* The destination is the account wherever it is now, or whatever --into says. A removed account returns to NAME, whatever its domain is
 * called now. */
static int find_destination(struct run *run, const char *name, bool is_present)
{
    struct ph_restore *r = run->r;
    struct ph_restore_account *a = run->a;
    const char *into = r->options->into;
    struct ph_bytes canonical = {0};
    json_t *holder = NULL;
    a->user = is_present ? ph_json_text(run->found, "address") : name;
    PH_TRY(into != NULL ? ph_address_canonical(ph_bytes_str(into), &r->arena, &canonical, r->err)
           : is_present ? PH_OK
                        : ph_restore_follow_domain(r, &a->user));
    a->user = into != NULL ? ph_arena_strdup(&r->arena, canonical) : a->user;
    PH_TRY(ph_restore_locate(r, "user", a->user, &holder));
    a->is_missing = !ph_restore_is_user_at(holder, a->user);
    a->is_copy = is_present ? !ph_restore_is_user_at(run->found, a->user) : !a->is_missing;
    if (into != NULL || is_present) {
        return PH_OK;
    }
    if (a->is_copy) {
        return ph_fail(r->err, PH_ECONFLICT,
                       "%.120s is now another account than in the backup: name the destination with %s--into",
                       a->user, r->domain == NULL ? "" : "--user and ");
    }
    struct ph_restore_item item = {PH_RECORD_USER, {a->backup_user}, {a->user}};
    PH_TRY(r->domain == NULL ? ph_restore_check_customer(r, a->user) : PH_OK);
    PH_TRY(ph_restore_check_link(r, &item, 0, 0));
    return item.reason != NULL ? ph_fail(r->err, PH_ECONFLICT, "the user is not added: %s", item.reason)
                               : PH_OK;
}

/* ---- The login ---- */

static bool differs(const json_t *then, const json_t *last, const char *name)
{
    return !json_equal(json_object_get(then, name), json_object_get(last, name));
}

/* Keeps ROW and SETTINGS from opening what was closed after the backup. A lockdown of the id itself holds the password (account/epoch.h). */
static int keep_revocations(struct run *run, bool keeps_id, struct ph_user_row *row, json_t *settings)
{
    static const char *const restrictions[] = {"suspended", "closed", "epoch", "login_limits",
                                               "second_factor"};
    struct ph_restore *r = run->r;
    const json_t *then = json_object_get(run->found, "backup");
    const json_t *last = run->a->last;
    bool is_restricted = false;
    for (size_t i = 0; i < sizeof restrictions / sizeof restrictions[0]; i++) {
        is_restricted |= differs(then, last, restrictions[i]) &&
                         (ph_json_flag(last, restrictions[i]) || ph_json_number(last, restrictions[i]) != 0);
    }
    if (differs(then, last, "oidc_subject")) {
        json_object_del(settings, "oidc_subject");
    }
    if (is_restricted) {
        json_object_update_new(settings,
                               json_pack("{s:b, s:b}", "suspended", true, "closed",
                                         ph_json_flag(then, "closed") || ph_json_flag(last, "closed")));
        ph_restore_skip(r, run->a->user, "login",
                        "it was restricted since, so the account is suspended; see `posthouse user resume`");
    }
    const bool is_held = keeps_id && ph_json_number(json_object_get(run->found, "state"), "epoch") >
                                         ph_json_number(then, "epoch");
    if (is_held || ph_person_entry(row).len > 0 || ph_json_number(then, "password") == 0 ||
        !(is_restricted || differs(then, last, "password"))) {
        return PH_OK;
    }
    ph_restore_skip(r, run->a->user, "password",
                    "it no longer opened the account; `posthouse user passwd` sets one");
    *row = (struct ph_user_row){.id = row->id};
    return ph_credential_parse(r->backup->accounts,
                               &(struct ph_credential_text){.password = PH_BYTES(PH_FOREIGN_HASH_NONE)},
                               &r->arena, row, &(struct ph_bytes){0}, r->err);
}

/* The addresses of mappings and grants may have other owners by now. A restore of the domain adds or reports its own later. */
static void report_omissions(struct ph_restore *r, const struct ph_restore_account *a, const json_t *skipped)
{
    struct ph_account_member member;
    for (size_t at = 0; ph_account_next_member(&at, &member);) {
        const json_t *list =
            member.restore >= PH_RESTORE_REPORTED ? json_object_get(a->settings, member.name) : NULL;
        for (size_t i = 0; i < json_array_size(list); i++) {
            const json_t *item = json_array_get(list, i);
            const char *name = json_is_string(item) ? json_string_value(item) : ph_json_text(item, "owner");
            const char *mailbox = ph_json_text(item, "mailbox");
            if (member.kind->id == PH_RULE_HOLD) {
                ph_restore_skip(r, a->user,
                                ph_restore_text(r, "legal hold \"%s\"", ph_json_text(item, "reason")),
                                "place it again if it still applies");
            } else if (name != NULL &&
                       (r->domain == NULL || member.restore == PH_RESTORE_REPORTED ||
                        (member.restore != PH_RESTORE_WITH_DOMAIN && !ph_restore_is_in_domain(r, name)))) {
                ph_restore_skip(r, a->user,
                                mailbox == NULL ? ph_restore_text(r, "%s %s", member.name, name)
                                                : ph_restore_text(r, "access to %s of %s (%s)", mailbox, name,
                                                                  ph_json_text(item, "rights")),
                                NULL);
            }
        }
    }
    if (json_is_object(json_object_get(a->settings, "administrator"))) {
        ph_restore_skip(r, a->user, "administrator's role", "grant it again with `admin add`");
    }
    if (strcmp(ph_json_text_or_empty(a->settings, "second_factor"), "totp") == 0) {
        ph_restore_skip(r, a->user, "secret of the second factor",
                        "the user cannot sign in before `second-factor reset`");
    }
    for (size_t i = 0; i < json_array_size(skipped); i++) {
        ph_restore_skip(r, a->user, json_string_value(json_array_get(skipped, i)), NULL);
    }
}

/* The account gets its id again, unless that was another person's here. */
static int add_login(struct run *run)
{
    struct ph_restore *r = run->r;
    struct ph_restore_account *a = run->a;
    const bool is_same = ph_json_flag(run->found, "is_same");
    const bool keeps_id =
        !a->is_copy &&
        (is_same || (ph_json_flag(run->found, "is_current") && !ph_json_flag(run->found, "is_user")));
    PH_LOCAL(ph_buf_wipe) struct ph_buf record = PH_BUF(PH_USER_RECORD_MAX);
    struct ph_user_row row = {0};
    json_auto_t *settings = json_deep_copy(a->settings);
    json_t *answer = NULL;
    a->last = json_object_get(run->found, a->is_copy ? "state" : "last");
    a->last = a->is_copy || (uint64_t)ph_json_number(a->last, "time") > r->options->as_of_us ? a->last : NULL;
    PH_TRY(ph_store_user_get(r->backup->db, a->id, &r->arena, &row, r->err));
    PH_TRY(a->last != NULL ? keep_revocations(run, keeps_id, &row, settings) : PH_OK);
    ph_user_record_put(&row, &record);
    json_t *arguments =
        json_pack("{s:s, s:b, s:s, s:O, s:O, s:b}", "user", a->user, "dry_run", r->options->is_dry, "key",
                  keeps_id ? ph_json_text(run->found, "key") : "", "settings", settings, "epoch",
                  json_object_get(json_object_get(run->found, "backup"), "epoch"), "is_held",
                  ph_valid_after_holds(r->backup->accounts, &row));
    PH_TRY(
        ph_restore_ask_store(r, &r->options->live, "import user", arguments, ph_buf_view(&record), &answer));
    if (ph_json_flag(answer, "exists")) {
        return ph_fail(r->err, PH_EBUSY, "another command has just added %.120s: try again", a->user);
    }
    ph_restore_report(r, PH_RESTORE_PROGRESS, a->user,
                      ph_restore_text(r, "the user %s added with %s", r->options->is_dry ? "would be" : "was",
                                      ph_person_entry(&row).len > 0 ? "its directory entry"
                                      : ph_bytes_starts(row.password, PH_BYTES(PH_FOREIGN_HASH_NONE))
                                          ? "no password"
                                          : "the password from the backup"));
    report_omissions(r, a, json_object_get(answer, "skipped"));
    return PH_OK;
}

int ph_restore_login(struct ph_restore *r, const char *name)
{
    struct ph_restore_account a = {.settings = ph_restore_own(r, json_object())};
    struct run run = {r, &a};
    json_t *holder = NULL;
    PH_TRY(find_source(&run, name));
    const bool is_present = ph_json_flag(run.found, "is_same") && ph_json_flag(run.found, "is_user");
    struct ph_restore_item item = {
        PH_RECORD_USER, {ph_json_text(run.found, "address")}, .command = "restore --user"};
    r->returning[0] = r->domain != NULL ? r->domain : item.names[0];
    PH_TRY(r->domain != NULL && !is_present && ph_json_flag(run.found, "is_same")
               ? ph_restore_compare(r, &item)
               : PH_OK);
    if (item.reason != NULL) {
        ph_restore_skip(r, name, "user", item.reason);
        return PH_OK;
    }
    PH_TRY(find_destination(&run, name, is_present));
    PH_TRY(ph_account_show(
        &(struct ph_account_job){.admin = r->backup, .user = a.id, .arena = &r->arena, .err = r->err},
        a.settings));
    PH_TRY(a.is_missing ? add_login(&run) : PH_OK);
    if (r->is_foreign && !a.is_copy && !r->options->is_dry) {
        PH_TRY(ph_restore_ask(r, "import setting",
                              json_pack("{s:s, s:s, s:s, s:o}", "type", "origin", "user", a.user, "store",
                                        r->options->store, "key", ph_json_string(a.id.text)),
                              &holder));
    }
    PH_TRY(ph_restore_locate(r, "user", a.user, &holder));
    if (!a.is_copy) {
        ph_restore_settle(r, &a, run.found, ph_json_text(holder, "due"));
    }
    /* A restore approves nothing (account/epoch.h). */
    if (!a.is_copy && r->options->mailbox == NULL &&
        ph_json_number(json_object_get(holder, "state"), "valid_after") != 0) {
        ph_restore_report(
            r, PH_RESTORE_WARNING, a.user,
            "the account was once locked down, so restored forwards, scripts, shares and rules wait for `user review`");
    }
    a.result = ph_restore_own(r, json_pack("{s:s, s:b, s:[], s:o, s:[], s:n}", "user", a.user,
                                           "user_was_missing", a.is_missing, "mailboxes", "total",
                                           ph_restore_counts(NULL, &(struct ph_merge_counts){0}), "scripts",
                                           "activated_script"));
    ph_array_push(&r->accounts, a);
    return PH_OK;
}

/* ---- The mail ---- */

json_t *ph_restore_counts(json_t *total, const struct ph_merge_counts *counts)
{
    static const char *const names[] = {"found", "restored", "present", "moved", "failed"};
    const uint64_t values[] = {counts->found, counts->restored, counts->present, counts->moved,
                               counts->failed};
    total = total != NULL ? total : json_object();
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        json_object_set_new(total, names[i],
                            json_integer(ph_json_number(total, names[i]) + (json_int_t)values[i]));
    }
    return total;
}

static void on_mailbox(void *ctx, const char *user, const char *name, const struct ph_merge_counts *counts)
{
    const struct run *run = ctx;
    struct ph_restore *r = run->r;
    json_t *entry = ph_restore_counts(json_pack("{s:o}", "mailbox", ph_json_cstring(name)), counts);
    json_array_append_new(json_object_get(run->a->result, "mailboxes"), entry);
    (void)ph_restore_counts(json_object_get(run->a->result, "total"), counts);
    (void)ph_restore_counts(json_object_get(r->result, "total"), counts);
    ph_restore_report(
        r, PH_RESTORE_PROGRESS, ph_restore_text(r, "%s %s", user, name),
        ph_restore_text(r,
                        "%" PRIu64 " in the backup, %" PRIu64 " %s, %" PRIu64 " present, %" PRIu64 " moved",
                        counts->found, counts->restored, r->options->is_dry ? "to restore" : "restored",
                        counts->present, counts->moved));
    if (counts->removed > 0) {
        ph_restore_skip(
            r, ph_restore_text(r, "%s %s", user, name), PH_PLURAL(counts->removed, "message"),
            "removed by an administrator after the backup; `restore --user` brings such mail back");
    }
}

static void on_problem(void *ctx, const char *where, const char *text)
{
    const struct run *run = ctx;
    ph_restore_report(run->r, PH_RESTORE_PROBLEM,
                      run->r->domain == NULL ? where : ph_restore_text(run->r, "%s %s", run->a->user, where),
                      text);
}

/* Keeps a second restore of the user, on any server, from adding the same messages. */
static int lease(struct run *run, bool ends, struct ph_error *err)
{
    const struct ph_admin_peer *live = &run->r->options->live;
    json_auto_t *answer = NULL;
    run->leased_us = ph_now_us();
    return run->r->options->is_dry ? PH_OK
                                   : live->ask(live->ctx, "import lease",
                                               json_pack("{s:s, s:s, s:b}", "user", run->a->user, "holder",
                                                         run->holder, "ends", ends),
                                               NULL, NULL, &answer, err);
}

static int ask_leased(void *ctx, const char *operation, json_t *arguments, struct ph_spool *content,
                      const struct ph_admin_sink *sink, json_t **out_result, struct ph_error *err)
{
    enum { RENEW_US = 20 * 1000 * 1000 };
    struct run *run = ctx;
    const struct ph_admin_peer *live = &run->r->options->live;
    json_auto_t *owned = arguments;
    PH_TRY(ph_now_us() > run->leased_us + RENEW_US ? lease(run, false, err) : PH_OK);
    return live->ask(live->ctx, operation, json_incref(owned), content, sink, out_result, err);
}

int ph_restore_mail(struct ph_restore *r, struct ph_restore_account *a)
{
    const struct ph_uuid holder = ph_uuid_gen_next(ph_mailboxes_ids(r->backup->mailboxes));
    struct run run = {r, a};
    const struct ph_merge merge = {
        .source = r->backup,
        .live = {ask_leased, &run},
        .account = a->id,
        .user = a->user,
        .mailbox = r->options->mailbox,
        .is_dry = r->options->is_dry,
        .is_user_missing = r->options->is_dry && a->is_missing,
        .keeps_removals = r->domain != NULL,
        .spool_directory = r->options->spool_directory,
        .ctx = &run,
        .mailbox_done = on_mailbox,
        .problem = on_problem,
    };
    ph_uuid_format(&holder, run.holder);
    PH_TRY(lease(&run, false, r->err));
    const int result = ph_merge_account(&merge, r->err);
    (void)lease(&run, true, &(struct ph_error){0}); /* otherwise it lapses */
    return result;
}
