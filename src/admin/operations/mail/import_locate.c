/* SPDX-License-Identifier: Apache-2.0 */
/* The operation "user locate" (import_setting.h). */
#include "account/customers.h"
#include "account/domain_tenure.h"
#include "account/records.h"
#include "account/withdrawn.h"
#include "admin/account/last_state.h"
#include "admin/core/subject.h"
#include "admin/operations/accounts/customer.h"
#include "admin/operations/accounts/lifecycle.h"
#include "admin/operations/mail/import_setting.h"
#include "admin/recovery/person.h"
#include "base/json.h"
#include "base/local.h"
#include "migrate/store/standby.h"
#include "store/account/user.h"

#define ORIGIN PH_BYTES("/origin")

static struct ph_bytes text_of(const struct ph_operation *op, const char *name)
{
    return ph_bytes_str(ph_json_text_or_empty(op->request->arguments, name));
}

/* A promoted mirror and the target of a migration continue the store that they are a copy of. */
static int locate_store(struct ph_operation *op)
{
    uint8_t own[PH_STANDBY_IDENTITY_BYTES];
    struct ph_standby standby;
    PH_TRY(ph_standby_identity(op->admin->db, own, op->err));
    PH_TRY(ph_standby_get(op->admin->db, &standby, op->err));
    PH_LOCAL_BUF(first, SIZE_MAX);
    PH_LOCAL_BUF(second, SIZE_MAX);
    for (size_t i = 0; i < sizeof own; i++) {
        ph_buf_printf(&first, "%02x", own[i]);
        ph_buf_printf(&second, "%02x", standby.primary[i]);
    }
    const struct ph_bytes store = text_of(op, "store");
    json_object_set_new(op->result, "is_foreign",
                        json_boolean(!ph_bytes_starts(ph_buf_view(&first), store) &&
                                     !ph_bytes_starts(ph_buf_view(&second), store)));
    return PH_OK;
}

static int locate_domain(struct ph_operation *op, struct ph_bytes domain)
{
    struct ph_accounts *accounts = op->admin->accounts;
    const uint64_t as_of_us = (uint64_t)ph_json_number(op->request->arguments, "as_of");
    json_auto_t *administrators = json_array();
    json_auto_t *inherited = json_object(); /* the set of the new names of domains that have changed hands */
    struct ph_bytes last = domain;
    struct ph_bytes present = domain;
    uint64_t suspended_us = 0;
    PH_TRY(ph_op_list_administrators(op, domain, PH_BYTES(""), administrators));
    PH_TRY(ph_withdrawn_get(accounts, &(struct ph_granted){PH_DOMAIN_SUSPENDED, domain, PH_BYTES("")},
                            &suspended_us, op->err));
    for (const struct ph_domain_rename *one = ph_domain_renames(ph_accounts_states(accounts), &op->arena);
         one != NULL; one = one->next) {
        if (one->at_us <= as_of_us) {
            continue;
        }
        if (one->tenure_start_us > as_of_us ||
            ph_json_flag(inherited, ph_arena_strdup(&op->arena, one->from))) {
            json_object_set_new(inherited, ph_arena_strdup(&op->arena, one->to), json_true());
        }
        last = ph_bytes_eq(one->from, last) ? one->to : last;
        const int found = ph_bytes_eq(last, present) ? PH_OK : ph_domain_check(accounts, last, op->err);
        PH_TRY(found == PH_ENOTFOUND ? PH_OK : found);
        present = found == PH_OK ? last : present;
    }
    if (!ph_bytes_eq(last, domain)) {
        json_object_set_new(op->result, "last_name", ph_op_string(last));
    }
    const int found = ph_domain_check(accounts, domain, op->err);
    json_object_update_new(
        op->result,
        json_pack("{s:b, s:o, s:I, s:b, s:o, s:b, s:b}", "exists", found == PH_OK, "name",
                  ph_op_string(present), "tenure_start",
                  (json_int_t)ph_domain_tenure_start_us(accounts, domain), "has_changed_hands",
                  ph_json_flag(inherited, ph_arena_strdup(&op->arena, domain)), "customer",
                  ph_op_string(ph_customer_of(accounts, domain, &op->arena)), "has_administrators",
                  json_array_size(administrators) > 0, "was_suspended", suspended_us > as_of_us));
    return found == PH_ENOTFOUND ? PH_OK : found;
}

static int describe(struct ph_operation *op, struct ph_id id)
{
    const struct ph_account_job job = ph_op_account_job(op, id);
    const bool is_current = ph_user_is_current(op->admin->accounts, id);
    struct ph_user_row row = {0};
    json_auto_t *state = NULL;
    json_auto_t *last = NULL;
    int found = ph_last_state_read(&job, &state);
    found = found == PH_OK && is_current ? ph_store_user_get(op->admin->db, id, &op->arena, &row, op->err)
                                         : found;
    PH_TRY(found == PH_ENOTFOUND ? PH_OK : found);
    PH_TRY(ph_last_state_get(&job, &last));
    json_object_update_new(op->result,
                           json_pack("{s:o, s:o, s:b, s:b, s:o, s:O, s:O?}", "key", ph_op_string(id.text),
                                     "address", ph_op_address_json(op, id), "is_current", is_current,
                                     "is_user", is_current && found == PH_OK, "entry",
                                     ph_op_string(ph_person_entry(&row)), "state", state, "last", last));
    return PH_OK;
}

/* The owner of the record that says which account a restore has made of the "key" of the site "store". */
static struct ph_id origin_of(struct ph_operation *op)
{
    return ph_id_stored(ph_bytes_str(ph_arena_printf(&op->arena, "%s %s",
                                                     ph_json_text_or_empty(op->request->arguments, "store"),
                                                     ph_json_text_or_empty(op->request->arguments, "key"))));
}

int ph_op_import_origin(struct ph_operation *op)
{
    struct ph_id user;
    struct ph_plan plan;
    PH_TRY(ph_op_user(op, &user));
    ph_plan_init(&plan, &op->arena);
    ph_record_put(&plan, PH_RECORD_WITHDRAWN, origin_of(op), ORIGIN, user.text);
    return ph_db_apply(op->admin->db, &plan, op->err);
}

/* Every site gives the first holder of an address the same id. So an account of another site is one of ours only if a restore has added it,
 * or if they have the same directory entry or salted password hash. */
static int locate_person(struct ph_operation *op)
{
    const bool is_foreign = text_of(op, "store").len > 0;
    const json_int_t password = ph_json_number(op->request->arguments, "password");
    struct ph_person person = {ph_id_stored(text_of(op, "key")), text_of(op, "user"), text_of(op, "entry")};
    struct ph_person_match match = {0};
    struct ph_bytes added = {0};
    PH_TRY(is_foreign ? ph_record_get(op->admin->db, PH_RECORD_WITHDRAWN, origin_of(op), ORIGIN, &op->arena,
                                      &added, op->err)
                      : PH_OK);
    person.id = added.len > 0 ? ph_id_stored(added) : person.id;
    PH_TRY(ph_person_find(op->admin, &person, &op->arena, &match, op->err));
    const struct ph_id candidates[] = {ph_id_is_set(match.user) ? match.user : person.id,
                                       ph_user_id(op->admin->accounts, person.name)};
    bool is_same = false;
    for (size_t i = 0; !is_same && i < (is_foreign ? 2U : 1U); i++) {
        PH_TRY(describe(op, candidates[i]));
        const bool is_user = ph_json_flag(op->result, "is_user");
        is_same = (password != 0 &&
                   password ==
                       ph_json_number(json_object_get(op->result, is_user ? "state" : "last"), "password")) ||
                  (i == 0 && (!is_foreign || added.len > 0) && is_user == ph_id_is_set(match.user));
    }
    json_object_set_new(op->result, "is_same", json_boolean(is_same));
    return is_same ? PH_OK : describe(op, person.id);
}

int ph_op_user_locate(struct ph_operation *op)
{
    struct ph_bytes address = {0};
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    if (text_of(op, "domain").len > 0) {
        return locate_domain(op, text_of(op, "domain"));
    }
    if (text_of(op, "key").len > 0) {
        return text_of(op, "user").len > 0 ? locate_person(op)
                                           : describe(op, ph_id_stored(text_of(op, "key")));
    }
    if (text_of(op, "store").len > 0) {
        return locate_store(op);
    }
    PH_TRY(ph_op_user_name(op, "user", &address));
    (void)!ph_user_find(op->admin->accounts, address, &op->arena, &(struct ph_id){0},
                        NULL); /* applies a change in the directory */
    json_object_set_new(op->result, "due", ph_op_string(ph_user_id(op->admin->accounts, address).text));
    return describe(op, ph_op_latest_holder(op->admin, address));
}
