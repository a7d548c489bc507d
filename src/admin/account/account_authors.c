/* SPDX-License-Identifier: Apache-2.0 */
/* A suspension has its author in its own value, so both change in one write. */
#include "admin/account/account_authors.h"

#include "base/json.h"
#include "base/local.h"
#include "delivery/policy/rules.h"

#define DELEGATED "delegated" /* any other value of PH_ACCOUNT_SUSPENDED is the site's */

static bool is_suspension(const char *name)
{
    return strcmp(name, ph_record_kind(PH_ACCOUNT_SUSPENDED)->name) == 0;
}

static struct ph_authored setting_of(const struct ph_account_job *job, const char *name, const char *value)
{
    return (struct ph_authored){ph_term_account(job->user, job->arena), name, PH_BYTES(""),
                                ph_bytes_str(value),
                                strcmp(value, "totp") == 0 ? PH_AUTHOR_USER : PH_AUTHOR_SITE};
}

enum ph_rule_author ph_account_author(const struct ph_account_job *job, const char *name, const char *value)
{
    if (is_suspension(name)) {
        struct ph_bytes state = {0};
        (void)ph_account_state_get(ph_accounts_states(job->admin->accounts), PH_ACCOUNT_SUSPENDED,
                                   job->user.text, job->arena, &state);
        return ph_bytes_eq(state, PH_BYTES(DELEGATED)) ? PH_AUTHOR_CUSTOMER : PH_AUTHOR_SITE;
    }
    const struct ph_authored setting = setting_of(job, name, value);
    return ph_author_get(job->admin->accounts, &setting, job->arena);
}

bool ph_account_is_suspended_by_site(const struct ph_account_job *job)
{
    return ph_user_is_suspended(job->admin->accounts, job->user) &&
           ph_account_author(job, ph_record_kind(PH_ACCOUNT_SUSPENDED)->name, "yes") == PH_AUTHOR_SITE;
}

static int record(const struct ph_account_job *job, const char *name, const char *value,
                  enum ph_rule_author author, const char *own_value)
{
    const struct ph_authored setting = setting_of(job, name, value);
    if (!is_suspension(name)) {
        return ph_author_set(job->admin->accounts, &setting, author, ph_bytes_str(own_value), job->err);
    }
    return ph_author_is_recorded(&setting, author)
               ? ph_account_state_set(ph_accounts_states(job->admin->accounts), PH_ACCOUNT_SUSPENDED,
                                      job->user.text, PH_BYTES(DELEGATED), job->err)
               : PH_OK;
}

/* ---- Values as texts, by the name of the setting. The text of one that is not set is empty. ---- */

static json_t *text_of(const struct ph_record_kind *kind, const json_t *value)
{
    if (json_is_integer(value)) {
        return json_sprintf("%lld", (long long)json_integer_value(value));
    }
    const char *text = json_is_string(value) ? json_string_value(value) : json_is_true(value) ? "yes" : "";
    return json_string(kind->unset != NULL && strcmp(text, kind->unset) == 0 ? "" : text);
}

static void add_texts(const struct ph_account_job *job, const struct ph_record_kind *kind, json_t *value,
                      json_t *texts)
{
    if (!json_is_object(value)) {
        json_object_set_new(texts, kind->name, text_of(kind, value));
    }
    for (void *at = json_object_iter(value); at != NULL; at = json_object_iter_next(value, at)) {
        json_object_set_new(texts, ph_arena_printf(job->arena, "%s_%s", kind->name, json_object_iter_key(at)),
                            text_of(kind, json_object_iter_value(at)));
    }
}

static int read_texts(const struct ph_account_job *job, const struct ph_record_kind *kind, json_t *texts)
{
    json_auto_t *value = NULL;
    const int result = ph_account_show_kind(job, kind->id, &value);
    add_texts(job, kind, value, texts);
    return result;
}

static json_t *texts_of_shown(const struct ph_account_job *job, const json_t *shown)
{
    json_t *texts = json_object();
    for (const struct ph_record_kind *kind = ph_record_kinds; kind < ph_record_kinds + ph_record_kind_count;
         kind++) {
        if (kind->has_author) {
            add_texts(job, kind, json_object_get(shown, kind->name), texts);
        }
    }
    return texts;
}

/* ---- Changes ---- */

static bool binds(const struct ph_account_job *job, const char *name, const char *value,
                  enum ph_rule_author caller)
{
    return value[0] != '\0' && ph_author_binds(ph_account_author(job, name, value), caller);
}

static int refuse(const struct ph_account_job *job, const char *name, const char *value)
{
    return ph_author_refuse(ph_account_author(job, name, value),
                            ph_arena_printf(job->arena, "%s: %s", name, value), job->err);
}

/* Nothing binds the site, so its changes read nothing. */
int ph_account_claim_settings(const struct ph_account_job *job, int kind, json_t *wanted,
                              enum ph_rule_author caller)
{
    json_t *before = json_object();
    json_t *after = json_object();
    int result = PH_OK;
    add_texts(job, ph_record_kind(kind), wanted, after);
    if (caller != PH_AUTHOR_SITE) {
        result = ph_account_learn_changes(job->admin, job->err);
        result = result == PH_OK ? read_texts(job, ph_record_kind(kind), before) : result;
    }
    const char *name = NULL;
    json_t *text = NULL;
    json_object_foreach(after, name, text)
    {
        const char *old = ph_json_text_or_empty(before, name);
        if (result == PH_OK && binds(job, name, old, caller) && strcmp(old, json_string_value(text)) != 0) {
            result = refuse(job, name, old);
        }
    }
    json_object_foreach(after, name, text)
    {
        const char *old = ph_json_text_or_empty(before, name);
        if (result == PH_OK && !binds(job, name, old, caller)) {
            result = record(job, name, json_string_value(text), caller,
                            ph_account_author(job, name, old) == caller ? old : "");
        }
    }
    json_decref(before);
    json_decref(after);
    json_decref(wanted);
    return result;
}

int ph_account_suspend(const struct ph_account_job *job, enum ph_rule_author caller)
{
    const char *name = ph_record_kind(PH_ACCOUNT_SUSPENDED)->name;
    const struct ph_authored setting = setting_of(job, name, "yes");
    PH_TRY(caller == PH_AUTHOR_SITE ? PH_OK : ph_account_learn_changes(job->admin, job->err));
    const bool is_bound =
        ph_user_is_suspended(job->admin->accounts, job->user) && binds(job, name, "yes", caller);
    /* One write, so that an interruption cannot turn a customer's suspension into the site's. */
    return !is_bound && ph_author_is_recorded(&setting, caller)
               ? ph_user_set_suspension(job->admin->accounts, job->user, PH_BYTES(DELEGATED), job->err)
               : ph_user_set_suspended(job->admin->accounts, job->user, true, job->err);
}

int ph_account_check_own_settings(const struct ph_account_job *job)
{
    json_t *texts = json_object();
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < ph_record_kind_count; i++) {
        const struct ph_record_kind *kind = &ph_record_kinds[i];
        /* A quota limits the account's mail, which a new account at its address does not get. */
        result = kind->has_author && kind->id != PH_RECORD_QUOTA ? read_texts(job, kind, texts) : PH_OK;
    }
    const char *name = NULL;
    json_t *text = NULL;
    json_object_foreach(texts, name, text)
    {
        const char *value = json_string_value(text);
        if (result == PH_OK && binds(job, name, value, PH_AUTHOR_CUSTOMER)) {
            result = refuse(job, name, value);
        }
    }
    json_decref(texts);
    return result;
}

/* ---- Showing and restoring ---- */

void ph_account_show_authors(const struct ph_account_job *job, json_t *shown)
{
    json_auto_t *texts = texts_of_shown(job, shown);
    json_t *authors = json_object();
    const char *name = NULL;
    json_t *text = NULL;
    json_object_foreach(texts, name, text)
    {
        if (json_string_length(text) > 0) {
            const enum ph_rule_author author = ph_account_author(job, name, json_string_value(text));
            json_object_set_new(authors, name, json_string(ph_author_name(author)));
        }
    }
    json_object_set_new(shown, ph_record_kind(PH_RULE_AUTHOR)->name, authors);
}

int ph_account_restore_authors(const struct ph_account_job *job, const json_t *shown)
{
    json_t *texts = texts_of_shown(job, shown);
    int result = PH_OK;
    const char *name = NULL;
    json_t *author = NULL;
    json_object_foreach(json_object_get(shown, ph_record_kind(PH_RULE_AUTHOR)->name), name, author)
    {
        if (result == PH_OK && json_is_string(author)) {
            result = record(job, name, ph_json_text_or_empty(texts, name),
                            ph_author_parse(ph_bytes_str(json_string_value(author))), "");
        }
    }
    json_decref(texts);
    return result;
}
