/* SPDX-License-Identifier: Apache-2.0 */
/* `lockout list` and `lockout clear`: the users and addresses that this server refuses after too many failed logins. */

#include "account/user_name.h"
#include "admin/operations/functions.h"
#include "admin/operations/permission.h"
#include "auth/throttle.h"
#include "base/local.h"

static int check_server(struct ph_operation *op)
{
    return op->admin->pool != NULL
               ? PH_OK
               : ph_fail(op->err, PH_EUNAVAILABLE, "the server is not running, so there are no lockouts");
}

static json_t *item_of(struct ph_operation *op, const struct ph_lockout *lockout)
{
    char address[PH_ADDRESS_TEXT_MAX] = "";
    const char *type = !lockout->has_address ? "user" : lockout->user[0] == '\0' ? "address" : "pair";
    const uint64_t until_ms = ph_real_us(op->admin->clock) / 1000 + lockout->left_ms;
    if (lockout->has_address) {
        ph_address_format_ip(&lockout->address, address);
    }
    return json_pack("{s:s, s:o, s:s, s:I, s:o}", "type", type, "user",
                     ph_op_string(ph_bytes_str(lockout->user)), "address", address, "failures",
                     (json_int_t)lockout->failures, "until", ph_op_date((int64_t)until_ms));
}

int ph_op_lockout_list(struct ph_operation *op)
{
    PH_TRY(check_server(op));
    size_t count = 0;
    PH_LOCAL_HEAP struct ph_lockout *lockouts =
        ph_throttle_lockouts(ph_auth_throttle(op->admin->auth), &count);
    for (size_t i = 0; i < count; i++) {
        if (ph_grant_covers_text(op->request->grant, ph_bytes_str(lockouts[i].user))) {
            PH_TRY(ph_op_item(op, item_of(op, &lockouts[i])));
        }
    }
    return PH_OK;
}

static unsigned clear(struct ph_operation *op, struct ph_bytes name)
{
    struct ph_throttle *throttle = ph_auth_throttle(op->admin->auth);
    struct ph_network network;
    if (ph_bytes_find(name, '/') == name.len &&
        ph_network_parse(ph_arena_strdup(&op->arena, name), &network, NULL) == PH_OK) {
        struct ph_address address = {.family = PH_ADDRESS_IP};
        memcpy(address.ip, network.ip, sizeof address.ip);
        return ph_throttle_clear(throttle, &address, PH_BYTES(""));
    }
    unsigned count = ph_throttle_clear(throttle, NULL, name);
    struct ph_bytes user = {0};
    if (name.len > 0 &&
        ph_user_canonical(op->admin->accounts,
                          ph_user_address(op->admin->accounts, ph_op_id_of(op, name), &op->arena), &op->arena,
                          &user, NULL) == PH_OK) {
        count += ph_throttle_clear(throttle, NULL, user);
    }
    return count;
}

int ph_op_lockout_clear(struct ph_operation *op)
{
    const bool is_all = json_is_true(json_object_get(op->request->arguments, "all"));
    struct ph_bytes name = {0};
    PH_TRY(check_server(op));
    PH_TRY(ph_op_text_or(op, "name", PH_BYTES(""), &name));
    if (is_all == (name.len > 0)) {
        return ph_fail(op->err, PH_EINVALID, "expected either a user, an IP address, or --all");
    }
    json_object_set_new(op->result, "cleared", json_integer(clear(op, name)));
    return PH_OK;
}
