/* SPDX-License-Identifier: Apache-2.0 */
#include "acme/state.h"

#include "base/mem.h"
#include "store/account/acme_state.h"

const char *const ph_acme_condition_names[PH_ACME_CONDITION_COUNT] = {"valid", "pending", "failed"};

/* A row that is not JSON is skipped, so the next order replaces it. */
static void add_row(const char *name, struct ph_bytes data, void *ctx)
{
    json_object_set_new(ctx, name, json_loadb((const char *)data.ptr, data.len, 0, NULL));
}

int ph_acme_state_get(struct ph_db *db, const char *kind, const char *name, json_t **out_value,
                      struct ph_error *err)
{
    json_auto_t *all = json_object();
    const int result = ph_store_acme_state_read(db, kind, name, add_row, all, err);
    *out_value = result == PH_OK ? json_incref(json_object_get(all, name)) : NULL;
    return result;
}

int ph_acme_state_list(struct ph_db *db, const char *kind, json_t **out_all, struct ph_error *err)
{
    *out_all = json_object();
    return ph_store_acme_state_read(db, kind, NULL, add_row, *out_all, err);
}

int ph_acme_state_set(struct ph_db *db, const char *kind, const char *name, const json_t *value,
                      struct ph_error *err)
{
    char *text = value == NULL ? NULL : json_dumps(value, JSON_COMPACT);
    if (value != NULL && text == NULL) {
        return ph_fail(err, PH_EBUG, "cannot encode the ACME %s of %.120s", kind, name);
    }
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    if (text == NULL) {
        ph_store_acme_state_remove(&plan, kind, name);
    } else {
        ph_store_acme_state_put(&plan, kind, name, text);
    }
    const int result = ph_db_apply(db, &plan, err);
    ph_arena_fini(&arena);
    ph_wipe_free(&text);
    return result;
}

enum ph_acme_condition ph_acme_condition(const json_t *certificate, int64_t now_ms)
{
    if (ph_acme_number(certificate, "failures") > 0 && !ph_acme_flag(certificate, "unresolved")) {
        return PH_ACME_FAILED;
    }
    return ph_acme_number(certificate, "expires") > now_ms ? PH_ACME_VALID : PH_ACME_PENDING;
}
