/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The block and allow rules whose scope is the user. What a user allows is stored as PH_SENDER_NOT_SPAM, which overrides nothing
 * that an administrator has decided (delivery/intake/access.c).
 */
#include "admin/account/rule_types.h"
#include "api/account/call-private.h"
#include "base/local.h"

/* Users can grow the list to this size, because every server holds all rules in memory. An administrator can make it longer. */
enum { RULES_MAX = 200 };

static int list_rules(struct ph_account_call *call, json_t *rules)
{
    return ph_account_run(call, &(struct ph_account_operation){.name = "sender list", .items = rules});
}

int ph_account_senders(struct ph_account_call *call)
{
    json_t *rules = json_array();
    json_object_set_new(call->answer, "rules", rules);
    json_object_set_new(call->answer, "max", json_integer(RULES_MAX));
    PH_TRY(list_rules(call, rules));
    for (size_t i = json_array_size(rules); i-- > 0;) {
        if (json_object_get(json_array_get(rules, i), "state") != NULL) { /* a lockdown holds it */
            json_array_remove(rules, i);
        }
    }
    return PH_OK;
}

/* Only an administrator can name a network. */
static int read_pattern(struct ph_account_call *call, struct ph_bytes *out_pattern)
{
    static const struct ph_rule_field field = {"pattern", PH_FORM_ADDRESS | PH_FORM_DOMAIN,
                                               "an email address or a domain"};
    const struct ph_rule_job job = {call->admin, &call->arena, call->err};
    struct ph_rule_name name = {0};
    int result = ph_account_text(call, field.name, out_pattern);
    result = result == PH_OK ? ph_rule_spell(&job, &field, *out_pattern, &name) : result;
    *out_pattern = name.text;
    return result;
}

static int check_room(struct ph_account_call *call, struct ph_bytes pattern)
{
    json_auto_t *rules = json_array();
    const int result = list_rules(call, rules);
    bool has_room = json_array_size(rules) < RULES_MAX;
    for (size_t i = 0; !has_room && i < json_array_size(rules); i++) {
        const json_t *listed = json_object_get(json_array_get(rules, i), "pattern");
        has_room = ph_bytes_eq(pattern, ph_bytes_str(json_string_value(listed)));
    }
    return result != PH_OK || has_room
               ? result
               : ph_fail(call->err, PH_ECONFLICT,
                         "you can block and allow at most %d senders; remove one first", RULES_MAX);
}

int ph_account_sender_add(struct ph_account_call *call)
{
    struct ph_bytes pattern = {0};
    bool blocks = false;
    PH_TRY(ph_account_flag(call, "block", &blocks));
    PH_TRY(read_pattern(call, &pattern));
    PH_TRY(check_room(call, pattern));
    json_object_set_new(call->answer, "pattern", ph_account_string(pattern));
    json_t *arguments = json_pack("{s:o, s:o*}", "pattern", ph_account_string(pattern), PH_SENDER_NOT_SPAM,
                                  blocks ? NULL : json_true());
    return ph_account_run(call,
                          &(struct ph_account_operation){.name = blocks ? "sender block" : "sender allow",
                                                         .arguments = arguments});
}

int ph_account_sender_remove(struct ph_account_call *call)
{
    struct ph_bytes pattern = {0};
    int result = ph_account_text(call, "pattern", &pattern);
    if (result == PH_OK) {
        json_t *arguments = json_pack("{s:o}", "pattern", ph_account_string(pattern));
        result = ph_account_run(
            call, &(struct ph_account_operation){.name = "sender remove", .arguments = arguments});
    }
    return result == PH_ENOTFOUND ? ph_fail(call->err, result, "this sender is not on your lists") : result;
}
