/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The order of a restore, its requests to the live store, and its output. All logins come first, so that every later item finds the
 * people whom it names. Mail comes after the settings, because it takes longest.
 */
#include "admin/recovery/restore-private.h"

json_t *ph_restore_own(struct ph_restore *r, json_t *value)
{
    json_array_append_new(r->owned, value);
    return value;
}

static int add_item(void *ctx, json_t *item, struct ph_error *err)
{
    (void)err;
    json_array_append(ctx, item);
    return PH_OK;
}

int ph_restore_ask_store(struct ph_restore *r, const struct ph_admin_peer *store, const char *operation,
                         json_t *arguments, struct ph_bytes content, json_t **out_answer)
{
    json_auto_t *items = json_array();
    json_t *answer = NULL;
    PH_LOCAL(ph_spool_fini) struct ph_spool spool;
    ph_spool_init(&spool, "", content.len + 1, content.len + 1); /* stays in memory */
    (void)!ph_spool_write(&spool, content, r->err);
    const int result = store->ask(store->ctx, operation, arguments, content.len == 0 ? NULL : &spool,
                                  &(struct ph_admin_sink){.ctx = items, .item = add_item}, &answer, r->err);
    *out_answer = ph_restore_own(r, answer != NULL ? answer : json_object());
    json_object_set(*out_answer, "items", items);
    return result;
}

int ph_restore_ask(struct ph_restore *r, const char *operation, json_t *arguments, json_t **out_answer)
{
    return ph_restore_ask_store(r, &r->options->live, operation, arguments, PH_BYTES(""), out_answer);
}

int ph_restore_locate(struct ph_restore *r, const char *by, const char *value, json_t **out_answer)
{
    return ph_restore_ask(r, "user locate", json_pack("{s:s}", by, value), out_answer);
}

/* ---- Output ---- */

static json_t *add_entry(struct ph_restore *r, const char *list, const char *where, const char *text)
{
    json_t *entry = json_pack("{s:o, s:o}", "where", ph_json_cstring(where), "text", ph_json_cstring(text));
    json_array_append_new(json_object_get(r->result, list), entry);
    return entry;
}

void ph_restore_report(struct ph_restore *r, enum ph_restore_event event, const char *where, const char *text)
{
    if (event == PH_RESTORE_PROBLEM) {
        (void)add_entry(r, "problems", where, text);
    }
    if (text != NULL) {
        r->options->report(r->options->ctx, event, ph_restore_text(r, "%s: %s", where, text));
    }
}

void ph_restore_skip(struct ph_restore *r, const char *where, const char *what, const char *reason)
{
    json_object_set_new(add_entry(r, "skipped", where, what), "reason",
                        reason == NULL ? json_null() : ph_json_cstring(reason));
    ph_restore_report(r, PH_RESTORE_PROGRESS, where,
                      ph_restore_text(r, "not restored: %s%s%s", what, reason == NULL ? "" : ": ",
                                      reason == NULL ? "" : reason));
}

/* ---- Adding one item ---- */

/* Sets *OUT_ANSWER to the objection to an item of KIND, if there is one under each name of what is returning. */
static int find_objection(struct ph_restore *r, int kind, const char *const *names, json_t **out_answer)
{
    for (size_t i = 0;
         i < 2 && r->returning[i] != NULL && (i == 0 || ph_json_text(*out_answer, "reason") != NULL); i++) {
        json_t *arguments = json_pack("{s:s, s:s*, s:s*, s:s*, s:I, s:s}", "kind", ph_record_kind(kind)->name,
                                      "subject", names[0], "key", names[1], "value", names[2], "as_of",
                                      (json_int_t)r->options->as_of_us, "returning", r->returning[i]);
        PH_TRY(ph_restore_ask(r, "removals check", arguments, out_answer));
    }
    return PH_OK;
}

/* A note may be under either name: that of an alias ends with its id, and a released store has only names. */
int ph_restore_compare(struct ph_restore *r, struct ph_restore_item *item)
{
    const char *live[PH_RULE_PARTS];
    bool is_renamed = false;
    json_t *answer = NULL;
    for (unsigned part = 0; part < PH_RULE_PARTS; part++) {
        live[part] = item->live[part] != NULL ? item->live[part] : item->names[part];
        is_renamed |= item->live[part] != NULL && strcmp(live[part], item->names[part]) != 0;
    }
    PH_TRY(item->reason == NULL ? find_objection(r, item->kind, live, &answer) : PH_OK);
    PH_TRY(answer != NULL && ph_json_text(answer, "reason") == NULL && is_renamed
               ? find_objection(r, item->kind, item->names, &answer)
               : PH_OK);
    if (ph_json_text(answer, "reason") != NULL) {
        item->reason =
            ph_restore_text(r, "%s; `posthouse %s` adds it again", ph_json_text(answer, "reason"),
                            item->command != NULL ? item->command : ph_json_text(answer, "command"));
    }
    return PH_OK;
}

static bool report_change(struct ph_restore *r, const struct ph_restore_change *change, int result)
{
    if (result == PH_OK) {
        (void)add_entry(r, "settings", change->where, change->what);
    }
    ph_restore_report(r, result == PH_OK ? PH_RESTORE_PROGRESS : PH_RESTORE_PROBLEM, change->where,
                      result == PH_OK ? ph_restore_text(r, "%s %s", change->what,
                                                        r->options->is_dry ? "to restore" : "restored")
                                      : ph_restore_text(r, "%s: %s", change->what, r->err->text));
    return result == PH_OK;
}

static int send_change(struct ph_restore *r, const char *operation, const struct ph_restore_change *change,
                       json_t **out_answer)
{
    return ph_restore_ask_store(r, &r->options->live, operation, json_copy(change->arguments),
                                change->content, out_answer);
}

bool ph_restore_apply(struct ph_restore *r, const char *operation, struct ph_restore_change change)
{
    const int result = r->options->is_dry || operation == NULL
                           ? PH_OK
                           : send_change(r, operation, &change, &(json_t *){NULL});
    json_decref(change.arguments);
    return report_change(r, &change, result);
}

void ph_restore_import(struct ph_restore *r, struct ph_restore_item *item, struct ph_restore_change change)
{
    json_auto_t *arguments = change.arguments;
    json_t *answer = NULL;
    json_object_set_new(arguments, "dry_run", json_boolean(r->options->is_dry || item != NULL));
    int result = send_change(r, "import setting", &change, &answer);
    const char *reason = ph_json_text(answer, "conflict");
    if (item != NULL && ph_json_flag(answer, "added")) {
        result = ph_restore_compare(r, item);
        reason = item->reason;
        json_object_del(arguments, "dry_run");
        result = result == PH_OK && reason == NULL && !r->options->is_dry
                     ? send_change(r, "import setting", &change, &answer)
                     : result;
    }
    if (reason != NULL) {
        ph_restore_skip(r, change.where, change.what, reason);
    } else if ((result != PH_OK || ph_json_flag(answer, "added")) && report_change(r, &change, result)) {
        ph_restore_report(r, PH_RESTORE_WARNING, change.what, ph_json_text(answer, "notice"));
    }
}

/* ---- The run ---- */

/* In a domain, an account that fails is a problem, and the others continue. */
static int for_each_account(struct ph_restore *r,
                            int (*step)(struct ph_restore *, struct ph_restore_account *), bool is_setting)
{
    for (size_t i = 0; i < r->accounts.count; i++) {
        struct ph_restore_account *account = &r->accounts.items[i];
        const int result =
            is_setting && (account->is_copy || r->options->mailbox != NULL) ? PH_OK : step(r, account);
        PH_TRY(r->domain == NULL ? result : PH_OK);
        if (result != PH_OK) {
            ph_restore_report(r, PH_RESTORE_PROBLEM, account->backup_user, r->err->text);
        }
    }
    return PH_OK;
}

static int run(struct ph_restore *r)
{
    json_t *site = NULL;
    PH_TRY(r->options->store == NULL ? PH_OK : ph_restore_locate(r, "store", r->options->store, &site));
    r->is_foreign = ph_json_flag(site, "is_foreign");
    PH_TRY(r->domain != NULL ? ph_restore_domain(r) : ph_restore_login(r, r->options->user));
    PH_TRY(r->domain == NULL ? for_each_account(r, ph_restore_rules, true) : PH_OK);
    PH_TRY(for_each_account(r, ph_restore_settings, true));
    PH_TRY(for_each_account(r, ph_restore_mail, false));
    PH_TRY(for_each_account(r, ph_restore_mailbox_settings, true));
    json_t *users = ph_restore_own(r, json_array());
    for (size_t i = 0; i < r->accounts.count; i++) {
        json_array_append(users, r->accounts.items[i].result);
    }
    json_object_update_new(r->result, r->domain == NULL ? json_incref(json_array_get(users, 0))
                                                        : json_pack("{s:s, s:b, s:O}", "domain", r->domain,
                                                                    "domain_was_missing",
                                                                    r->is_domain_missing, "users", users));
    return PH_OK;
}

int ph_restore_run(const struct ph_restore_options *options, json_t **out_result, struct ph_error *err)
{
    json_auto_t *owned = json_array();
    json_auto_t *cache = json_object();
    json_auto_t *output = json_pack(
        "{s:s, s:b, s:o, s:[], s:[], s:[]}", "generation", options->generation, "dry_run", options->is_dry,
        "total", ph_restore_counts(NULL, &(struct ph_merge_counts){0}), "settings", "skipped", "problems");
    struct ph_restore r = {.options = options,
                           .backup = options->backup,
                           .domain = options->domain,
                           .returning = {options->domain},
                           .err = err,
                           .owned = owned,
                           .cache = cache,
                           .result = output};
    ph_arena_init(&r.arena, 0);
    const int result = run(&r);
    *out_result = result == PH_OK ? json_incref(output) : NULL;
    ph_array_fini(&r.accounts);
    ph_array_fini(&r.parties);
    ph_arena_fini(&r.arena);
    return result;
}
