/* SPDX-License-Identifier: Apache-2.0 */
/* Restores one account: finds it in both stores, and adds its login, mail and scripts. */
#include <inttypes.h>

#include "account/address.h"
#include "account/domain_settings.h"
#include "admin/account/account_data.h"
#include "admin/account/script_import.h"
#include "admin/recovery/access_items.h"
#include "admin/recovery/restore-private.h"
#include "base/json.h"
#include "base/local.h"
#include "base/thread.h"
#include "delivery/expand/holders.h"
#include "delivery/filing/script_ids.h"
#include "mailbox/separator.h"
#include "mailbox/user/scripts.h"
#include "store/account/user.h"

struct account {
    struct ph_restore *r;
    const char *user;        /* canonical, in the live store */
    const char *backup_user; /* the account's name in the backup */
    const char *key;         /* the text of its id; empty if the destination is another one */
    const char *live_key;    /* the same, unless the account has another id in the live store */
    struct ph_user_row row;
    bool is_missing;
    struct ph_arena arena;
    struct ph_account_restore_counts total;
    json_t *settings; /* of the backup, as `user show` has them */
    json_t *mailboxes;
    const char *activated;             /* a script; may be NULL */
    json_t *scripts;                   /* names of the restored Sieve scripts */
    char holder[PH_UUID_TEXT_LEN + 1]; /* of the lease on the user; empty: there is none */
    uint64_t leased_us;
};

/* ---- Callbacks ---- */

static void on_mailbox(void *ctx, const char *name, const struct ph_account_restore_counts *counts)
{
    struct account *a = ctx;
    json_t *entry = ph_restore_counts_json(counts);
    json_object_set_new(entry, "mailbox", ph_restore_text(name));
    json_array_append_new(a->mailboxes, entry);
    ph_restore_add_counts(&a->total, counts);
    ph_restore_print(
        a->r, ph_arena_printf(&a->arena, "%s %s", a->user, name),
        ph_arena_printf(&a->arena,
                        "%" PRIu64 " in the backup, %" PRIu64 " %s, %" PRIu64 " present, %" PRIu64 " moved",
                        counts->found, counts->restored, a->r->is_dry ? "to restore" : "restored",
                        counts->present, counts->moved));
}

static void on_problem(void *ctx, const char *where, const char *text)
{
    struct account *a = ctx;
    ph_restore_report_problem(
        a->r, a->r->domain == NULL ? where : ph_arena_printf(&a->arena, "%s %s", a->user, where), text);
}

/* Keeps a second restore of the user, on any server, from adding the same messages. */
static int lease(struct account *a, bool ends, struct ph_error *err)
{
    json_auto_t *answer = NULL;
    a->leased_us = ph_now_us();
    return a->r->live->ask(a->r->live->ctx, "import lease",
                           json_pack("{s:s, s:s, s:b}", "user", a->user, "holder", a->holder, "ends", ends),
                           NULL, NULL, &answer, err);
}

static int take_lease(struct account *a)
{
    const struct ph_uuid holder = ph_uuid_gen_next(ph_mailboxes_ids(a->r->backup->mailboxes));
    ph_uuid_format(&holder, a->holder);
    return lease(a, false, a->r->err);
}

static int ask_leased(void *ctx, const char *operation, json_t *arguments, struct ph_spool *content,
                      const struct ph_admin_sink *sink, json_t **out_result, struct ph_error *err)
{
    enum { RENEW_US = 20 * 1000 * 1000 };
    struct account *a = ctx;
    const int result =
        a->holder[0] != '\0' && ph_now_us() > a->leased_us + RENEW_US ? lease(a, false, err) : PH_OK;
    if (result != PH_OK) {
        json_decref(arguments);
        return result;
    }
    return a->r->live->ask(a->r->live->ctx, operation, arguments, content, sink, out_result, err);
}

/* ---- Finding the account ---- */

/* With --user, the name means the account that has or last had it, if the backup has that one. Otherwise it means the backup's
 * account of that name. */
static int find_in_backup(struct account *a)
{
    struct ph_restore *r = a->r;
    struct ph_restore_holder holder = {0};
    struct ph_bytes name = {0};
    int result = r->domain == NULL ? ph_restore_locate(r, "user", a->user, &holder) : PH_OK;
    result = result == PH_OK && r->domain == NULL ? ph_restore_find_in_backup(r, &holder, &name) : result;
    name = name.len > 0 ? name : ph_bytes_str(a->user);
    const struct ph_id id = ph_user_id(r->backup->accounts, name);
    result = result == PH_OK ? ph_store_user_get(r->backup->db, id, &a->arena, &a->row, r->err) : result;
    a->key = ph_arena_strdup(&a->arena, id.text);
    a->backup_user = ph_arena_strdup(&a->arena, name);
    return result == PH_ENOTFOUND
               ? ph_fail(r->err, result, "generation %s has no user %.120s; choose another with --generation",
                         r->options->generation, a->user)
               : result;
}

/* Sets the destination: the account wherever it is now, else the name if it is free, or whatever --into says. A removed account
 * returns to its domain, whatever that is called now. */
static int find_destination(struct account *a)
{
    struct ph_restore *r = a->r;
    const char *into = r->options->into;
    struct ph_restore_holder present = {0};
    struct ph_restore_holder holder = {0};
    struct ph_bytes name = ph_bytes_str(a->user);
    int result = ph_restore_locate(r, "key", a->key, &present);
    if (result == PH_OK && (into != NULL || present.user != NULL)) {
        result =
            ph_address_canonical(ph_bytes_str(into != NULL ? into : present.user), &a->arena, &name, r->err);
    } else if (result == PH_OK) {
        result = ph_restore_follow_domain(r, &a->user);
        name = ph_bytes_str(a->user);
    }
    a->user = ph_arena_strdup(&a->arena, name);
    result = result == PH_OK ? ph_restore_locate(r, "user", a->user, &holder) : result;
    const bool is_taken = holder.user != NULL && strcmp(holder.user, a->user) == 0;
    struct ph_bytes same = {0};
    result = result == PH_OK && is_taken ? ph_restore_find_in_backup(r, &holder, &same) : result;
    const bool is_other = is_taken ? !ph_bytes_eq(same, ph_bytes_str(a->backup_user)) : present.user != NULL;
    if (result == PH_OK && is_other && into == NULL) {
        return ph_fail(r->err, PH_ECONFLICT,
                       "%.120s is now another account than in the backup: name the destination with %s--into",
                       a->user, r->domain == NULL ? "" : "--user and ");
    }
    if (result == PH_OK && r->domain == NULL && into == NULL && !is_taken) {
        result = ph_restore_check_customer(r, ph_arena_strdup(&a->arena, ph_domain_of(name)));
    }
    const char *reason = NULL;
    result =
        result == PH_OK && into == NULL && !is_taken ? ph_restore_check_tenure(r, a->user, &reason) : result;
    result = reason != NULL ? ph_fail(r->err, PH_ECONFLICT, "the user is not added: %s", reason) : result;
    a->live_key = is_taken ? holder.key : a->key;
    a->key = is_other ? "" : a->key;
    return result;
}

/* ---- The login ---- */

static void report_omitted(struct account *a, const char *kind, const char *name, const json_t *item)
{
    const char *mailbox = ph_json_text(item, "mailbox");
    const char *what = mailbox == NULL ? ph_arena_printf(&a->arena, "%s %s", kind, name)
                                       : ph_arena_printf(&a->arena, "access to %s of %s (%s)", mailbox, name,
                                                         ph_json_text(item, "rights"));
    ph_restore_report_skipped(a->r, a->user, what, NULL);
}

/* The addresses of mappings and grants may have other owners by now. A restore of the domain adds or reports its own later. */
static void report_omissions(struct account *a, const json_t *skipped)
{
    const char *domain = a->r->domain;
    struct ph_account_member member;
    for (size_t at = 0; ph_account_next_member(&at, &member);) {
        const json_t *list =
            member.restore >= PH_RESTORE_REPORTED ? json_object_get(a->settings, member.name) : NULL;
        for (size_t k = 0; k < json_array_size(list); k++) {
            const json_t *item = json_array_get(list, k);
            const char *name = json_is_string(item) ? json_string_value(item) : ph_json_text(item, "owner");
            const bool follows =
                name == NULL || (domain != NULL && member.restore != PH_RESTORE_REPORTED &&
                                 (member.restore == PH_RESTORE_WITH_DOMAIN || strcmp(name, domain) == 0 ||
                                  ph_restore_is_in_domain(a->r, name)));
            if (!follows) {
                report_omitted(a, member.name, name, item);
            }
        }
    }
    const json_t *holds = json_object_get(a->settings, "holds");
    for (size_t i = 0; i < json_array_size(holds); i++) {
        const char *reason = ph_json_text(json_array_get(holds, i), "reason");
        ph_restore_report_skipped(a->r, a->user, ph_arena_printf(&a->arena, "legal hold \"%s\"", reason),
                                  "place it again if it still applies");
    }
    if (json_is_object(json_object_get(a->settings, "administrator"))) {
        ph_restore_report_skipped(a->r, a->user, "administrator's role", "grant it again with `admin add`");
    }
    if (ph_bytes_eq(ph_bytes_str(json_string_value(json_object_get(a->settings, "second_factor"))),
                    PH_BYTES("totp"))) {
        ph_restore_report_skipped(a->r, a->user, "secret of the second factor",
                                  "the user cannot sign in before `second-factor reset`");
    }
    for (size_t i = 0; domain == NULL && i < json_array_size(skipped); i++) {
        ph_restore_report_skipped(a->r, a->user, json_string_value(json_array_get(skipped, i)), NULL);
    }
}

/* Adds the user with the password and the settings of the backup, unless the user exists. */
static int restore_login(struct account *a)
{
    struct ph_restore *r = a->r;
    const struct ph_account_restore restore = {.user = a->user,
                                               .backup_user = a->backup_user,
                                               .is_dry = r->is_dry,
                                               .spool_directory = r->options->spool_directory,
                                               .live = *r->live};
    json_auto_t *answer = NULL;
    const int result =
        ph_account_restore_login(&restore, r->backup, &a->row, a->key, a->settings, &answer, r->err);
    a->is_missing = result == PH_OK && !json_is_true(json_object_get(answer, "exists"));
    if (a->is_missing) {
        const bool is_in_directory = ph_bytes_eq(a->row.alg, PH_BYTES("ldap"));
        ph_restore_print(
            r, a->user,
            ph_arena_printf(&a->arena, "the user %s added with %s", r->is_dry ? "would be" : "was",
                            is_in_directory ? "its directory entry" : "the password from the backup"));
        report_omissions(a, json_object_get(answer, "skipped"));
    }
    struct ph_restore_holder added = {.key = a->live_key};
    PH_TRY(a->is_missing && !r->is_dry ? ph_restore_locate(r, "user", a->user, &added) : result);
    a->live_key = added.key;
    return PH_OK;
}

/* ---- Scripts ---- */

static bool has_redirect(const struct account *a, const char *name)
{
    const json_t *redirects = json_object_get(a->settings, "redirects");
    for (size_t i = 0; i < json_array_size(redirects); i++) {
        if (strcmp(ph_json_text(json_array_get(redirects, i), "script"), name) == 0) {
            return true;
        }
    }
    return false;
}

/* Returns the holder that ADDRESS means in a script of the backup with REFERENCES. *OUT_NAME is the address that it had or has. */
static struct ph_id meant_by(struct account *a, struct ph_bytes address, struct ph_bytes references,
                             struct ph_bytes *out_name)
{
    const struct ph_admin *backup = a->r->backup;
    const struct ph_holder_path path =
        ph_holder_path(backup->accounts, backup->subaddress_separator, address, &a->arena);
    struct ph_id meant = ph_script_ids_find(references, address);
    meant = ph_id_is_set(meant) ? meant : ph_holder_first(backup->accounts, &path);
    *out_name = path.count == 0 ? address : path.list[path.count - 1];
    return ph_id_is_set(meant) ? meant : ph_user_id(backup->accounts, *out_name);
}

/* Sets *REASON if ADDRESS has gone to another account since the script with REFERENCES was stored. */
static int check_holder(struct account *a, struct ph_bytes address, struct ph_bytes references,
                        const char **reason)
{
    struct ph_bytes name;
    const struct ph_id meant = meant_by(a, address, references, &name);
    struct ph_restore_holder holder = {0};
    const int result = ph_restore_locate(a->r, "user", ph_arena_strdup(&a->arena, name), &holder);
    const struct ph_bytes due = ph_bytes_str(holder.due);
    /* An id with the text of its address has had no other holder there. */
    if (result == PH_OK && !ph_bytes_eq(ph_bytes_str(holder.key), meant.text) &&
        !ph_bytes_eq(due, meant.text) && !ph_bytes_eq(due, name)) {
        *reason = ph_arena_printf(&a->arena, "%s has gone to another account since the script was saved",
                                  ph_arena_strdup(&a->arena, address));
    }
    return ph_error_is_trouble(result) ? result : PH_OK;
}

struct rebinding {
    struct account *account;
    struct ph_bytes references; /* of the backup */
    int *result;
};

/* The backup's id stays, also if it has ended or is restored later. But a restored alias or group gets a new one, and an address that
 * has had only one holder in the live store may be that of another site. */
static struct ph_id live_holder(const struct ph_script_binding *binding, struct ph_bytes address,
                                struct ph_arena *arena)
{
    const struct rebinding *b = binding->ctx;
    struct ph_restore *r = b->account->r;
    struct ph_restore_holder holder = {0};
    struct ph_restore_holder by_key = {0};
    struct ph_bytes name;
    const struct ph_id meant = meant_by(b->account, address, b->references, &name);
    const char *text = ph_arena_strdup(arena, name);
    if (*b->result != PH_OK || !ph_user_is_current(r->backup->accounts, meant)) {
        return meant;
    }
    const int found = ph_store_user_check(r->backup->db, meant, r->err);
    int result = ph_error_is_trouble(found) ? found : ph_restore_locate(r, "user", text, &holder);
    result =
        result == PH_OK ? ph_restore_locate(r, "key", ph_arena_strdup(arena, meant.text), &by_key) : result;
    *b->result = ph_error_is_trouble(result) ? result : PH_OK;
    const struct ph_bytes due = ph_bytes_str(holder.due);
    const bool is_first = ph_bytes_eq(due, name);
    const bool takes_due = found == PH_OK ? is_first && (holder.user != NULL || by_key.is_foreign)
                                          : is_first || ph_restore_is_in_domain(r, text);
    return result == PH_OK && takes_due ? ph_id_stored(due) : meant;
}

/* Replaces *REFERENCES, those of the script TEXT in the backup, with the ones for the live store. */
static int rebind(struct account *a, struct ph_bytes text, struct ph_bytes *references)
{
    const struct ph_admin *backup = a->r->backup;
    struct ph_sieve_script *script = NULL;
    struct ph_sieve_diagnostic diagnostic;
    int result = PH_OK;
    const struct ph_script_binding binding = {ph_real_us(backup->clock),
                                              ph_mailboxes_separator(backup->mailboxes), live_holder,
                                              &(struct rebinding){a, *references, &result}};
    (void)!ph_sieve_compile(text, &script, &diagnostic);
    *references = ph_script_ids_for(&binding, script, &a->arena);
    ph_sieve_script_unref(&script);
    return result;
}

/* A restored script counts as newly stored, so the delivery would not notice that its address has another customer. */
static int check_redirects(struct account *a, const struct ph_script_info *script, struct ph_bytes references,
                           const char **reason)
{
    const json_t *redirects = json_object_get(a->settings, "redirects");
    for (size_t i = 0; *reason == NULL && i < json_array_size(redirects); i++) {
        const json_t *one = json_array_get(redirects, i);
        struct ph_bytes address = {0};
        if (ph_bytes_eq(ph_json_bytes(one, "script"), script->name) &&
            ph_access_destination(ph_json_bytes(one, "to"), &a->arena, &address)) {
            PH_TRY(ph_restore_check_link(a->r, a->user, ph_arena_strdup(&a->arena, address), reason));
            PH_TRY(*reason == NULL ? check_holder(a, address, references, reason) : PH_OK);
        }
    }
    return PH_OK;
}

static void report_script(struct account *a, const char *name, bool is_active)
{
    const char *active = a->r->is_dry ? " and activate" : " and activated";
    json_array_append_new(a->scripts, ph_restore_text(name));
    if (is_active) {
        a->activated = name;
    }
    ph_restore_print(a->r, a->user,
                     ph_arena_printf(&a->arena, "Sieve script \"%s\" %s%s", name,
                                     a->r->is_dry ? "to restore" : "restored",
                                     is_active ? active : ", inactive"));
    if (has_redirect(a, name)) {
        a->r->options->report(
            a->r->options->ctx, PH_RESTORE_WARNING,
            ph_arena_printf(&a->arena,
                            "the script \"%s\" sends mail elsewhere: review `posthouse user show %s`", name,
                            a->user));
    }
}

static bool has_script(const json_t *scripts, const char *name)
{
    for (size_t i = 0; i < json_array_size(scripts); i++) {
        if (strcmp(ph_json_text(json_array_get(scripts, i), "name"), name) == 0) {
            return true;
        }
    }
    return false;
}

/* Adds the scripts whose names the user no longer has. One that was active is activated unless another one is. Scripts can include
 * each other, so an account that was suspended or locked down since gets none that sends mail elsewhere, and none is activated. */
static int restore_scripts(struct account *a)
{
    struct ph_restore *r = a->r;
    struct ph_mailboxes *mailboxes = r->backup->mailboxes;
    const struct ph_id user = ph_restore_backup_id(r, a->backup_user);
    const struct ph_access access = {.user = user, .is_administrator = true};
    const struct ph_account_import account = {
        .user = a->user, .is_dry = r->is_dry, .restores = true, .ask = r->live->ask, .ask_ctx = r->live->ctx};
    struct ph_script_import import = {
        .account = &account, .scripts = json_array(), .problem = on_problem, .ctx = a};
    const struct ph_script_receiver receiver = ph_script_import_receiver(&import);
    struct ph_script_list list = {0};
    struct ph_restore_party owner = {0};
    json_t *present = NULL;
    int result = ph_scripts_list(mailboxes, &access, user, &a->arena, &list, r->err);
    result =
        result == PH_OK && list.count > 0 ? ph_restore_follow_account(r, a->backup_user, &owner) : result;
    if (result == PH_OK && list.count > 0 && !(r->is_dry && a->is_missing)) {
        result = ph_restore_list(r, r->live, "sieve list", json_pack("{s:s}", "user", a->user), &present);
    }
    for (size_t i = 0; result == PH_OK && i < list.count; i++) {
        const char *name = ph_arena_strdup(&a->arena, list.items[i].name);
        struct ph_bytes text = {0};
        struct ph_bytes references = {0};
        if (r->is_dry && a->is_missing) {
            report_script(a, name, list.items[i].is_active);
            continue;
        }
        const char *reason = owner.reason;
        result = ph_scripts_get_with_references(mailboxes, &access, user, list.items[i].name, &a->arena,
                                                &text, &references, r->err);
        if (result != PH_OK) {
            break;
        }
        result = check_redirects(a, &list.items[i], references, &reason);
        if (result != PH_OK || (reason != NULL && has_redirect(a, name) && !has_script(present, name))) {
            ph_restore_report_skipped(
                r, a->user,
                ph_arena_printf(&a->arena, "Sieve script \"%s\", which sends mail elsewhere", name), reason);
            continue;
        }
        const bool activates = list.items[i].is_active && owner.reason == NULL;
        result = rebind(a, text, &references);
        import.references = ph_arena_strdup(&a->arena, references);
        result = result == PH_OK ? receiver.script(receiver.ctx, name, text, activates, r->err) : result;
        const char *state = ph_json_text(json_array_get(import.scripts, 0), "state");
        if (state != NULL && strcmp(state, "imported") == 0) {
            report_script(a, name,
                          json_is_true(json_object_get(json_array_get(import.scripts, 0), "active")));
        }
        json_array_clear(import.scripts);
    }
    json_decref(present);
    json_decref(import.scripts);
    return result;
}

/* ---- The account ---- */

/* Adds KEYS to the baseline of the live store, so that `mirror recover` skips those messages wherever they are by then. */
static int extend_baseline(const struct ph_restore *r, struct ph_bytes keys, struct ph_error *err)
{
    struct ph_spool content;
    struct ph_error cause = {0};
    json_auto_t *answer = NULL;
    ph_spool_init(&content, "", keys.len + 1, keys.len + 1);
    int result = ph_spool_write(&content, keys, &cause);
    result = result == PH_OK
                 ? r->live->ask(r->live->ctx, "mirror recover", json_pack("{s:s}", "step", "note"), &content,
                                NULL, &answer, &cause)
                 : result;
    ph_spool_fini(&content);
    /* PH_EINVALID: the store has no baseline, and so nothing to recover. */
    return result == PH_OK || result == PH_EINVALID
               ? PH_OK
               : ph_fail(err, result, "cannot record the restored messages: %.200s", cause.text);
}

static int restore_mail(struct account *a)
{
    struct ph_restore *r = a->r;
    PH_LOCAL_BUF(keys, SIZE_MAX);
    const struct ph_account_restore restore = {
        .user = a->user,
        .backup_user = a->backup_user,
        .mailbox = r->options->mailbox,
        .is_dry = r->is_dry,
        .is_user_missing = r->is_dry && a->is_missing,
        .spool_directory = r->options->spool_directory,
        .backup = *r->backup_peer,
        .live = {ask_leased, a},
        .keys = a->key[0] != '\0' ? &keys : NULL, /* a copy for another person does not replace the owner's */
        .ctx = a,
        .mailbox_done = on_mailbox,
        .problem = on_problem,
    };
    const int result = ph_account_restore(&restore, r->err);
    const int noted =
        keys.len == 0 ? PH_OK : extend_baseline(r, ph_buf_view(&keys), result == PH_OK ? r->err : NULL);
    return result == PH_OK ? noted : result;
}

/* A restore approves nothing (account/epoch.h). */
static int name_review(const struct account *a)
{
    struct ph_restore_holder holder = {0};
    PH_TRY(ph_restore_locate(a->r, "key", a->live_key, &holder));
    if (holder.lockdown_s != 0) {
        ph_restore_warn(
            a->r, a->user,
            "the account was once locked down, so restored forwards, scripts, shares and rules wait for `user review`");
    }
    return PH_OK;
}

static int restore_content(struct account *a)
{
    struct ph_restore *r = a->r;
    /* One person's settings must not apply to another's mail. */
    if (r->options->mailbox != NULL || a->key[0] == '\0') {
        return restore_mail(a);
    }
    json_object_set_new(r->accounts, a->backup_user,
                        json_pack("{s:s, s:s, s:b, s:O}", "user", a->user, "key", a->live_key, "was_missing",
                                  a->is_missing, "shares", json_object_get(a->settings, "shares")));
    ph_restore_survey_shares(r, a->backup_user);
    PH_TRY(a->is_missing ? ph_restore_auto_reply(r, a->backup_user) : PH_OK);
    PH_TRY(restore_mail(a));
    PH_TRY(ph_restore_special_uses(r, a->backup_user));
    PH_TRY(restore_scripts(a));
    return name_review(a);
}

int ph_restore_account(struct ph_restore *r, const char *name)
{
    struct account a = {
        .r = r, .user = name, .settings = json_object(), .mailboxes = json_array(), .scripts = json_array()};
    ph_arena_init(&a.arena, 0);
    int result = find_in_backup(&a);
    result = result == PH_OK ? find_destination(&a) : result;
    result = result == PH_OK && !r->is_dry ? take_lease(&a) : result;
    result = result == PH_OK ? restore_login(&a) : result;
    if (result == PH_OK) {
        result = restore_content(&a);
        ph_restore_add_counts(&r->total, &a.total);
        json_array_append_new(r->users,
                              json_pack("{s:o, s:b, s:O, s:o, s:O, s:s?}", "user", ph_restore_text(a.user),
                                        "user_was_missing", a.is_missing, "mailboxes", a.mailboxes, "total",
                                        ph_restore_counts_json(&a.total), "scripts", a.scripts,
                                        "activated_script", a.activated));
    }
    if (a.holder[0] != '\0') {
        (void)lease(&a, true, &(struct ph_error){0}); /* otherwise it lapses */
    }
    json_decref(a.settings);
    json_decref(a.mailboxes);
    json_decref(a.scripts);
    ph_arena_fini(&a.arena);
    return result;
}
