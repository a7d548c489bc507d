/* SPDX-License-Identifier: Apache-2.0 */
/* `route test`: passes a small message through the pipeline as a dry run, and lists its outcomes. */
#include "account/unicode.h"
#include "admin/core/redaction.h"
#include "admin/operations/functions.h"
#include "admin/operations/permission.h"
#include "base/local.h"
#include "delivery/filter/edit.h"
#include "delivery/outcome.h"

struct test {
    struct ph_bytes from;
    struct ph_bytes to;
    struct ph_origin origin;
    struct ph_address client;
};

static int read_address(struct ph_operation *op, const char *key, struct ph_bytes *out_address)
{
    if (ph_op_text(op, key, out_address) != PH_OK || ph_unicode_has_unsafe(*out_address)) {
        return ph_fail(op->err, PH_EINVALID, "%s: expected an address", key);
    }
    if (out_address->len >= 2 && out_address->ptr[0] == '<' &&
        out_address->ptr[out_address->len - 1] == '>') {
        *out_address = ph_bytes_of(out_address->ptr + 1, out_address->len - 2);
    }
    return PH_OK;
}

static int read_client(struct ph_operation *op, struct test *test)
{
    struct ph_bytes text;
    struct ph_network network;
    PH_TRY(ph_op_text_or(op, "client", PH_BYTES(""), &text));
    if (text.len == 0) {
        return PH_OK;
    }
    if (ph_bytes_find(text, '/') < text.len ||
        ph_network_parse(ph_arena_strdup(&op->arena, text), &network, NULL) != PH_OK) {
        return ph_fail(op->err, PH_EINVALID, "client: expected an IP address");
    }
    memcpy(test->client.ip, network.ip, sizeof network.ip);
    test->origin.by.peer = &test->client;
    return PH_OK;
}

/* By default, a user's address means that the user submits the message, and any other that another server sends it. */
static int read_origin(struct ph_operation *op, struct test *test)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_id user = PH_NO_ID;
    struct ph_bytes name = {0};
    if (json_object_get(op->request->arguments, "user") != NULL) {
        PH_TRY(ph_op_user(op, &user));
    } else if (ph_user_find(accounts, test->from, &op->arena, &user, NULL) != PH_OK) {
        user = PH_NO_ID;
    }
    PH_TRY(ph_op_text_or(op, "origin", ph_bytes_str(ph_id_is_set(user) ? "submission" : "smtp"), &name));
    for (unsigned entry = PH_ENTRY_UNKNOWN + 1; entry <= PH_ENTRY_SENDMAIL; entry++) {
        const bool is_logged_in = (ph_entry_info(entry)->rules & PH_ORIGIN_LOGGED_IN) != 0;
        if (ph_bytes_eq(name, ph_bytes_str(ph_entry_info(entry)->name))) {
            test->origin.entry = (enum ph_entry)entry;
            test->origin.account = is_logged_in ? user : PH_NO_ID;
            return is_logged_in && !ph_id_is_set(user)
                       ? ph_fail(op->err, PH_EINVALID, "this origin needs a user")
                       : PH_OK;
        }
    }
    return ph_fail(op->err, PH_EINVALID,
                   "origin: expected smtp, lmtp, deliver, network, submission, jmap or sendmail");
}

/* A failure is an outcome like any other. */
static void run(struct ph_operation *op, const struct test *test, struct ph_delivery *delivery)
{
    const struct ph_trace trace = {.protocol = "local", .tls = "", .is_utf8 = true};
    const char *text = ph_arena_printf(
        &op->arena, "From: <%s>\r\nTo: <%s>\r\nSubject: Test\r\n\r\nTest\r\n",
        ph_arena_strdup(&op->arena,
                        test->from.len > 0 ? test->from : ph_op_address(op, test->origin.account)),
        ph_arena_strdup(&op->arena, test->to));
    unsigned index;
    ph_delivery_set_dry_run(delivery);
    ph_delivery_set_sender_verified(delivery);
    ph_delivery_set_spam(delivery, &(struct ph_spam_verdict){.is_spam = ph_op_flag(op, "spam")});
    if (ph_delivery_add_recipient(delivery, test->to, &index, NULL) == PH_OK &&
        ph_delivery_write(delivery, ph_bytes_str(text), NULL) == PH_OK) {
        (void)!ph_delivery_finish(delivery, &trace);
    }
}

static json_t *text_of(const char *text)
{
    return ph_op_string(ph_bytes_str(text));
}

static int put_outcome(struct ph_operation *op, const struct test *test, const struct ph_outcome *one)
{
    const bool is_stored = strcmp(one->event, "stored") == 0;
    const bool is_private =
        ph_id_is_set(one->owner) && !ph_grant_covers_text(op->request->grant, ph_op_address(op, one->owner));
    const char *recipient = is_private && one->recipient != NULL ? PH_REDACTED : one->recipient;
    const char *next_hop = "";
    if (one->route_sender != NULL) {
        PH_TRY(ph_op_next_hop(op, one->route_sender, ph_bytes_str(one->recipient), &next_hop));
    }
    return ph_op_item(op, json_pack("{s:s, s:s, s:o, s:o, s:o, s:o, s:o}", "origin",
                                    ph_entry_info(test->origin.entry)->name, "event", one->event, "user",
                                    ph_op_string(ph_op_address(op, one->user)), "mailbox",
                                    ph_op_mailbox_string(op, is_stored ? one->mailbox : PH_BYTES("")),
                                    "recipient", text_of(recipient), "next_hop", text_of(next_hop), "reason",
                                    text_of(one->reason)));
}

int ph_op_route_test(struct ph_operation *op)
{
    struct test test = {.client.family = PH_ADDRESS_IP};
    PH_TRY(read_address(op, "from", &test.from));
    PH_TRY(read_address(op, "to", &test.to));
    PH_TRY(read_client(op, &test));
    PH_TRY(read_origin(op, &test));
    PH_LOCAL(ph_delivery_free)
    struct ph_delivery *delivery = ph_delivery_new(op->admin->deliveries, &test.origin, test.from);
    run(op, &test, delivery);
    for (const struct ph_outcome *one = ph_delivery_outcomes(delivery); one != NULL; one = one->next) {
        PH_TRY(put_outcome(op, &test, one));
    }
    return PH_OK;
}
