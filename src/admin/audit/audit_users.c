/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the users whose mail an operation opens although its arguments do not name them. */
#include "admin/audit/audit.h"

#include "admin/account/group_reach.h"
#include "admin/core/operations-private.h"
#include "delivery/expand/queued_names.h"
#include "queue/queue.h"

enum { USERS_MAX = 1000 };

struct finding {
    struct ph_accounts *accounts;
    json_t *users; /* as keys */
};

static int add_queued(const struct ph_queue_message *message, const char *owner, void *ctx,
                      struct ph_error *err)
{
    const struct finding *finding = ctx;
    struct ph_id user = {0};
    (void)owner;
    (void)err;
    if (ph_queued_user(finding->accounts, message, &user) && ph_id_is_set(user)) {
        const struct ph_bytes name = ph_user_name(finding->accounts, user);
        json_object_setn_new(finding->users, (const char *)name.ptr, name.len, json_true());
    }
    const bool may_be_local = (message->marks & (PH_QUEUE_UNEXPANDED | PH_QUEUE_ROUTED)) != 0;
    for (unsigned i = 0; may_be_local && i < message->recipient_count; i++) {
        json_object_set_new(finding->users, message->recipients[i].address, json_true());
    }
    return PH_OK;
}

/* A failed lookup is left to the operation, which reports its own. */
json_t *ph_audit_users(const struct ph_admin *admin, const char *operation, const json_t *arguments)
{
    struct finding finding = {admin->accounts, json_object()};
    struct ph_error ignored = {0};
    struct ph_uuid id;
    if (strcmp(operation, "queue show") == 0 && admin->queue != NULL &&
        ph_uuid_parse(ph_op_bytes_of(json_object_get(arguments, "id")), &id) == PH_OK) {
        (void)!ph_queue_get(admin->queue, &id, add_queued, &finding, &ignored);
    } else if (strcmp(operation, "alias add") == 0 && ph_groups_may_have_rights(admin) &&
               !ph_bytes_eq(ph_op_bytes_of(json_object_get(arguments, "type")), PH_BYTES("forward"))) {
        json_t *addresses = json_object();
        (void)!ph_group_reach(admin, ph_op_bytes_of(json_object_get(arguments, "address")), false, addresses,
                              finding.users, &ignored);
        json_decref(addresses);
    }
    json_t *users = json_object_size(finding.users) == 0 ? NULL : json_array();
    for (void *at = json_object_iter(finding.users); at != NULL && json_array_size(users) < USERS_MAX;
         at = json_object_iter_next(finding.users, at)) {
        json_array_append_new(users, json_string(json_object_iter_key(at)));
    }
    json_decref(finding.users);
    return users;
}
