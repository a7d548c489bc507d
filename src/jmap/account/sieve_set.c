/* SPDX-License-Identifier: Apache-2.0 */
/*
 * SieveScript/set and SieveScript/validate: RFC 9661 sections 2.4 and 2.6. The list of scripts is read again after each change,
 * so that a record sees the records before it.
 */
#include "base/local.h"
#include "delivery/filing/script_ids.h"
#include "jmap/account/sieve.h"
#include "jmap/blob/blobs.h"
#include "jmap/core/refusal.h"
#include "jmap/core/set.h"
#include "jmap/methods.h"
#include "sieve/script.h"

/* One call, and the record that it is working on. */
struct setting {
    struct ph_jmap_call *call;
    struct ph_mailboxes *mailboxes;
    const struct ph_access *access;
    struct ph_arena arena; /* reset for each record */
    struct ph_script_list list;
    json_t *error;                  /* the record's SetError; NULL: none yet */
    struct ph_jmap_refusal invalid; /* its invalid properties, which take precedence */
};

static struct setting setting_of(struct ph_jmap_call *call)
{
    struct setting setting = {
        .call = call, .mailboxes = call->request->jmap->mailboxes, .access = &call->request->access};
    ph_arena_init(&setting.arena, 0);
    return setting;
}

static int read_list(struct setting *setting)
{
    ph_arena_reset(&setting->arena);
    setting->list = (struct ph_script_list){0};
    return ph_jmap_sieve_list(setting->call, &setting->arena, &setting->list);
}

/* ---- SetErrors; these functions return false ---- */

static bool reject(struct setting *setting, const char *type, const char *description)
{
    json_decref(setting->error);
    setting->error =
        json_pack("{s:s, s:o}", "type", type, "description", ph_jmap_text(ph_bytes_str(description)));
    *setting->call->err = (struct ph_error){0};
    return false;
}

static bool reject_property(struct setting *setting, const char *property, const char *description)
{
    (void)ph_jmap_refuse_property(&setting->invalid, property,
                                  ph_arena_strdup(&setting->arena, ph_bytes_str(description)));
    return false;
}

/* Returns true for PH_OK. */
static bool accept_result(struct setting *setting, int result)
{
    if (result == PH_OK) {
        return true;
    }
    const struct ph_error err = *setting->call->err;
    return reject(setting, ph_jmap_set_error_type(setting->call, result),
                  ph_error_is_trouble(result) ? "internal error; try again later" : err.text);
}

/* ---- Checks ---- */

static bool is_rejected(const struct setting *setting)
{
    return setting->error != NULL || setting->invalid.type != NULL;
}

static bool read_content(struct setting *setting, const char *blob_id, struct ph_bytes *out_text)
{
    struct ph_jmap_call *call = setting->call;
    const size_t max = ph_scripts_limits(setting->mailboxes)->max_bytes;
    struct ph_spool content;
    ph_spool_init(&content, call->request->jmap->spool_directory, max + 1, max);
    const int result = ph_jmap_read_blob(call, blob_id, &content);
    struct ph_bytes text = ph_spool_view(&content);
    text = ph_bytes_starts(text, PH_BYTES("\xEF\xBB\xBF")) ? ph_bytes_from(text, 3) : text;
    *out_text = ph_arena_bytes(&setting->arena, text);
    ph_spool_fini(&content);
    if (result == PH_ENOTFOUND) {
        (void)reject(setting, "blobNotFound", "no blob has this id");
        json_object_set_new(setting->error, "notFound", json_pack("[s]", blob_id));
        return false;
    }
    return result == PH_ELIMIT ? reject(setting, "tooLarge", "the script is larger than maxSizeScript")
                               : accept_result(setting, result);
}

static bool take_content(struct setting *setting, const json_t *blob_id, struct ph_bytes *out_text)
{
    if (!json_is_string(blob_id)) {
        return reject_property(setting, "blobId", "expected the id of a blob");
    }
    if (is_rejected(setting) || !read_content(setting, json_string_value(blob_id), out_text)) {
        return false;
    }
    struct ph_sieve_script *script = NULL;
    struct ph_sieve_diagnostic diagnostic = {0};
    const int result = ph_sieve_compile(*out_text, &script, &diagnostic);
    ph_sieve_script_unref(&script);
    return result == PH_OK || reject(setting, "invalidSieve",
                                     ph_arena_printf(&setting->arena, "line %u, column %u: %s",
                                                     diagnostic.line, diagnostic.column, diagnostic.text));
}

/* VALUE is an unused name, or null to have one chosen. */
static bool take_name(struct setting *setting, const json_t *value, struct ph_bytes *out_name)
{
    if (value == NULL || json_is_null(value)) {
        unsigned number = 0;
        do {
            *out_name = ph_bytes_str(ph_arena_printf(&setting->arena, "script-%u", ++number));
        } while (ph_script_list_find(&setting->list, *out_name) != NULL);
        return true;
    }
    struct ph_error err = {0};
    *out_name = ph_bytes_of(json_string_value(value), json_string_length(value));
    if (ph_script_name_check(*out_name, &err) != PH_OK) {
        return reject_property(setting, "name", err.text);
    }
    const struct ph_script_info *existing = ph_script_list_find(&setting->list, *out_name);
    if (existing != NULL) {
        char id[PH_UUID_TEXT_LEN + 1];
        ph_jmap_uuid(&existing->id, id);
        (void)reject(setting, "alreadyExists", "another script has this name");
        json_object_set_new(setting->error, "existingId", json_string(id));
    }
    return existing == NULL;
}

/* Only name and blobId can be set. The other properties may repeat their value in BEFORE. */
static void check_properties(struct setting *setting, json_t *record, const json_t *before)
{
    for (void *at = json_object_iter(record); at != NULL; at = json_object_iter_next(record, at)) {
        const char *name = json_object_iter_key(at);
        if (strcmp(name, "name") != 0 && strcmp(name, "blobId") != 0 &&
            !ph_jmap_is_unchanged(before, name, json_object_iter_value(at))) {
            (void)reject_property(setting, name, "this property is unknown or set by the server");
        }
    }
}

static const struct ph_script_info *find_script(const struct setting *setting, const char *id)
{
    struct ph_uuid uuid;
    const char *real = id == NULL ? NULL : ph_jmap_real_id(setting->call, id);
    return real != NULL && ph_jmap_uuid_parse(real, &uuid) ? ph_script_list_find_id(&setting->list, &uuid)
                                                           : NULL;
}

/* ---- Records ---- */

static bool put(struct setting *setting, struct ph_bytes name, struct ph_bytes text,
                struct ph_script_info *out_info)
{
    const struct ph_bytes references =
        ph_script_ids_of_source(setting->call->request->jmap->deliveries, text, &setting->arena);
    const int result = ph_scripts_put(setting->mailboxes, setting->access, setting->access->user, name, text,
                                      references, out_info, setting->call->err);
    return result == PH_ELIMIT ? reject(setting, "overQuota", "the account has maxNumberScripts scripts")
                               : accept_result(setting, result);
}

static void create(struct setting *setting, const char *creation_id, json_t *record)
{
    struct ph_script_info info;
    struct ph_bytes name = {0};
    struct ph_bytes text = {0};
    json_auto_t *defaults = json_pack("{s:b}", "isActive", false);
    check_properties(setting, record, defaults);
    (void)take_name(setting, json_object_get(record, "name"), &name);
    if (take_content(setting, json_object_get(record, "blobId"), &text) && put(setting, name, text, &info)) {
        json_t *object = ph_jmap_sieve_object(&info);
        ph_jmap_created(setting->call, creation_id, json_string_value(json_object_get(object, "id")));
        ph_jmap_set_done(setting->call, "created", creation_id, object);
    }
}

static void patch_script(struct setting *setting, struct ph_script_info info,
                         const struct ph_jmap_record *record, const json_t *before)
{
    json_t *patch = record->value;
    const json_t *new_name = json_object_get(patch, "name");
    const json_t *new_blob = json_object_get(patch, "blobId");
    const bool renames = new_name != NULL && !ph_jmap_is_unchanged(before, "name", new_name);
    const bool replaces = new_blob != NULL && !ph_jmap_is_unchanged(before, "blobId", new_blob);
    struct ph_bytes name = info.name;
    struct ph_bytes text = {0};
    check_properties(setting, patch, before);
    if (renames) {
        (void)take_name(setting, new_name, &name);
    }
    if ((replaces && !(take_content(setting, new_blob, &text) &&
                       (record->is_trial || put(setting, info.name, text, &info)))) ||
        is_rejected(setting)) {
        return;
    }
    if (renames &&
        !accept_result(setting, ph_scripts_rename(setting->mailboxes, setting->access, setting->access->user,
                                                  info.name, name, setting->call->err))) {
        return;
    }
    info.name = name;
    json_auto_t *after = ph_jmap_sieve_object(&info);
    json_t *changed = replaces || json_is_null(new_name) ? json_object() : json_null();
    if (replaces) {
        json_object_set(changed, "blobId", json_object_get(after, "blobId"));
    }
    if (json_is_null(new_name)) {
        json_object_set(changed, "name", json_object_get(after, "name"));
    }
    ph_jmap_set_done(setting->call, "updated", json_string_value(json_object_get(before, "id")), changed);
}

static void update(struct setting *setting, const struct ph_jmap_record *record)
{
    const struct ph_script_info *info = find_script(setting, record->id);
    if (info == NULL) {
        (void)reject(setting, "notFound", "no script has this id");
        return;
    }
    json_auto_t *before = ph_jmap_sieve_object(info);
    patch_script(setting, *info, record, before);
}

static void destroy(struct setting *setting, const char *id)
{
    const struct ph_script_info *info = find_script(setting, id);
    const int result = info == NULL
                           ? ph_fail(setting->call->err, PH_ENOTFOUND, "no script has this id")
                           : ph_scripts_delete(setting->mailboxes, setting->access, setting->access->user,
                                               info->name, setting->call->err);
    if (result == PH_ECONFLICT) {
        (void)reject(setting, "sieveIsActive", "deactivate the script in an earlier call");
    } else if (accept_result(setting, result)) {
        ph_jmap_destroyed(setting->call, ph_jmap_real_id(setting->call, id));
    }
}

/* Returns the object answer[WHERE], and creates it if it is null. */
static json_t *answer_map(struct ph_jmap_call *call, const char *where)
{
    if (!json_is_object(json_object_get(call->answer, where))) {
        json_object_set_new(call->answer, where, json_object());
    }
    return json_object_get(call->answer, where);
}

/* Reports the record's error under WHERE, if it has one, and prepares the next record. */
static int end_record(struct setting *setting, const char *where, const char *id)
{
    /* A record that waits for a name has not reached the store. */
    const bool is_list_current = json_object_get(setting->error, "existingId") != NULL;
    if (setting->invalid.type != NULL) {
        (void)ph_jmap_refusal_report(setting->call, where, id, &setting->invalid, PH_EINVALID, "");
    } else if (setting->error != NULL) {
        json_object_set(answer_map(setting->call, where), id, setting->error);
    }
    json_decref(setting->error);
    setting->error = NULL;
    setting->invalid = (struct ph_jmap_refusal){0};
    return is_list_current ? PH_OK : read_list(setting);
}

static int run_create(struct ph_jmap_call *call, const struct ph_jmap_record *record, void *ctx)
{
    (void)call;
    create(ctx, record->id, record->value);
    return end_record(ctx, "notCreated", record->id);
}

static int run_update(struct ph_jmap_call *call, const struct ph_jmap_record *record, void *ctx)
{
    (void)call;
    update(ctx, record);
    return end_record(ctx, "notUpdated", record->id);
}

static int run_destroy(struct ph_jmap_call *call, const struct ph_jmap_record *record, void *ctx)
{
    (void)call;
    destroy(ctx, record->id);
    return end_record(ctx, "notDestroyed", record->id);
}

static json_t *place_of(struct ph_jmap_call *call, const char *id, void *ctx)
{
    (void)call;
    const struct ph_script_info *info = find_script(ctx, id);
    return info == NULL ? NULL : json_pack("{s:o}", "name", ph_jmap_text(info->name));
}

static bool has_errors(const json_t *answer)
{
    return json_is_object(json_object_get(answer, "notCreated")) ||
           json_is_object(json_object_get(answer, "notUpdated")) ||
           json_is_object(json_object_get(answer, "notDestroyed"));
}

/* ---- Activation ---- */

/* Reports the script's new isActive in its entry of `created`, or else in `updated`. */
static void report_active(struct ph_jmap_call *call, const struct ph_script_info *info, bool is_active)
{
    char id[PH_UUID_TEXT_LEN + 1];
    ph_jmap_uuid(&info->id, id);
    json_t *created = json_object_get(call->answer, "created");
    for (void *at = json_object_iter(created); at != NULL; at = json_object_iter_next(created, at)) {
        json_t *object = json_object_iter_value(at);
        if (strcmp(json_string_value(json_object_get(object, "id")), id) == 0) {
            json_object_set_new(object, "isActive", json_boolean(is_active));
            return;
        }
    }
    json_t *updated = answer_map(call, "updated");
    if (!json_is_object(json_object_get(updated, id))) {
        json_object_set_new(updated, id, json_object());
    }
    json_object_set_new(json_object_get(updated, id), "isActive", json_boolean(is_active));
}

/* An id that names no script is ignored, as the RFC requires. */
static int activate(struct setting *setting, const char *id, bool deactivates)
{
    const struct ph_script_info *before = ph_script_list_active(&setting->list);
    const struct ph_script_info *after = find_script(setting, id);
    if (after == NULL && (!deactivates || before == NULL)) {
        return PH_OK;
    }
    PH_TRY(ph_scripts_activate(setting->mailboxes, setting->access, setting->access->user,
                               after == NULL ? PH_BYTES("") : after->name, setting->call->err));
    if (before != NULL && before != after) {
        report_active(setting->call, before, false);
    }
    if (after != NULL) {
        report_active(setting->call, after, true);
    }
    return read_list(setting);
}

/* ---- Methods ---- */

int ph_jmap_sieve_set(struct ph_jmap_call *call)
{
    static const struct ph_jmap_set_type type = {
        .create = run_create, .update = run_update, .destroy = run_destroy, .place = place_of};
    struct setting setting = setting_of(call);
    const char *activated_id = NULL;
    bool deactivates = false;
    int result = ph_jmap_string(call, "onSuccessActivateScript", &activated_id);
    result = result == PH_OK ? ph_jmap_bool(call, "onSuccessDeactivateScript", &deactivates) : result;
    result = result == PH_OK ? read_list(&setting) : result;
    result = result == PH_OK ? ph_jmap_set_begin(call, ph_jmap_sieve_state(call, &setting.list)) : result;
    if (result == PH_OK) {
        result = ph_jmap_set_run(call, &type, &setting);
        if (result == PH_OK && !has_errors(call->answer)) {
            result = activate(&setting, activated_id, deactivates);
        }
        if (result != PH_OK) {
            ph_jmap_log_trouble(call, "SieveScript/set");
            result = ph_jmap_refuse(call, "serverPartialFail", "only some changes may have been made");
        }
    }
    if (result == PH_OK) {
        json_object_set_new(call->answer, "newState", json_string(ph_jmap_sieve_state(call, &setting.list)));
    }
    ph_arena_fini(&setting.arena);
    return result;
}

int ph_jmap_sieve_validate(struct ph_jmap_call *call)
{
    const json_t *blob_id = json_object_get(call->arguments, "blobId");
    if (!json_is_string(blob_id)) {
        return ph_jmap_refuse(call, "invalidArguments", "blobId: expected the id of a blob");
    }
    struct setting setting = setting_of(call);
    struct ph_bytes text;
    const bool is_valid = take_content(&setting, blob_id, &text);
    json_object_set_new(call->answer, "error", is_valid ? json_null() : setting.error);
    ph_arena_fini(&setting.arena);
    return PH_OK;
}
