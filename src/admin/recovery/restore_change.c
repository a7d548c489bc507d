/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the operations that list or add single settings. A setting that cannot be added is a problem, and the restore continues. */
#include "admin/recovery/restore-private.h"
#include "base/json.h"
#include "base/local.h"

static int add_item(void *ctx, json_t *item, struct ph_error *err)
{
    (void)err;
    json_array_append(ctx, item);
    return PH_OK;
}

int ph_restore_list(struct ph_restore *r, const struct ph_admin_peer *store, const char *operation,
                    json_t *arguments, json_t **out_items)
{
    json_auto_t *answer = NULL;
    *out_items = json_array();
    const struct ph_admin_sink sink = {.ctx = *out_items, .item = add_item};
    return store->ask(store->ctx, operation, arguments, NULL, &sink, &answer, r->err);
}

/* Returns the result as a new object, or NULL after a failure. */
static json_t *ask(struct ph_restore *r, const char *operation, const struct ph_restore_change *change)
{
    struct ph_error err = {0};
    json_t *answer = NULL;
    PH_LOCAL(ph_spool_fini) struct ph_spool content;
    ph_spool_init(&content, r->options->spool_directory, change->content.len + 1, change->content.len + 1);
    int result = change->content.len == 0 ? PH_OK : ph_spool_write(&content, change->content, &err);
    if (result == PH_OK) {
        result = r->live->ask(r->live->ctx, operation, json_incref(change->arguments),
                              change->content.len == 0 ? NULL : &content, NULL, &answer, &err);
    }
    if (result != PH_OK) {
        ph_restore_report_problem(r, change->where,
                                  ph_arena_printf(&r->arena, "%s: %s", change->what, err.text));
    }
    return answer;
}

bool ph_restore_apply(struct ph_restore *r, const char *operation, const struct ph_restore_change *change)
{
    json_t *answer = r->is_dry ? json_object() : ask(r, operation, change);
    const bool is_added = answer != NULL;
    if (is_added) {
        ph_restore_report_added(r, change->where, change->what);
    }
    json_decref(answer);
    json_decref(change->arguments);
    return is_added;
}

bool ph_restore_import(struct ph_restore *r, const struct ph_restore_change *change)
{
    json_object_set_new(change->arguments, "dry_run", json_boolean(r->is_dry));
    json_t *answer = ask(r, "import setting", change);
    const char *conflict = ph_json_text(answer, "conflict");
    const bool is_there = answer != NULL && conflict == NULL;
    if (conflict != NULL) {
        ph_restore_report_skipped(r, change->where, change->what, conflict);
    } else if (json_is_true(json_object_get(answer, "added"))) {
        ph_restore_report_added(r, change->where, change->what);
        ph_restore_warn(r, change->what, ph_json_text(answer, "notice"));
    }
    json_decref(answer);
    json_decref(change->arguments);
    return is_there;
}
