/* SPDX-License-Identifier: Apache-2.0 */
/* `search show`, `search export` and `search delete`: they act on messages that a search has found, by their ids. */
#include "account/holds.h"
#include "admin/operations/functions.h"
#include "admin/operations/mail/search.h"
#include "admin/operations/mail/search_match.h"
#include "base/local.h"
#include "mailbox/hidden.h"
#include "migrate/merge/removed.h"
#include "store/message/state.h"

enum { READ_BYTES = 65536 };
_Static_assert((int)PH_SEARCH_SHOW_MAX <= (int)PH_MAIL_SCAN_PAGE, "one call is one page");

struct selection {
    struct ph_operation *op;
    struct ph_search_place place;
    bool has_mailbox; /* false: the mailbox was deleted or renamed, and only its name is set */
    struct ph_uuid *ids;
    size_t count;
};

/* Opens the selected mailbox in the account or, with IS_VAULT, in its vault. */
static int open_place(struct selection *selection, bool is_vault)
{
    struct ph_operation *op = selection->op;
    struct ph_search_place *place = &selection->place;
    const struct ph_access access = ph_op_access(op);
    const struct ph_id owner =
        is_vault ? ph_hidden_user(place->user, PH_HIDDEN_VAULT, &op->arena) : place->user;
    struct ph_mailbox mailbox;
    struct ph_error err = {0};
    const int result = ph_mailbox_open(op->admin->mailboxes, &access, owner, place->mailbox.name, &op->arena,
                                       &mailbox, &err);
    place->is_vault = is_vault;
    selection->has_mailbox = result == PH_OK;
    if (selection->has_mailbox) {
        place->mailbox = mailbox;
    }
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(op->err, result, "%s", err.text);
}

/* Reads the arguments, and calls ACT at bulk priority. The user need not exist any more. */
static int run(struct ph_operation *op, size_t max, int (*act)(struct selection *selection))
{
    struct selection selection = {.op = op};
    struct ph_bytes address = {0};
    int result = ph_op_user_name(op, "user", &address);
    selection.place.user = result == PH_OK ? ph_op_id_of(op, address) : PH_NO_ID;
    result =
        result == PH_OK ? ph_op_mailbox_name(op, "mailbox", NULL, &selection.place.mailbox.name) : result;
    result = result == PH_OK ? ph_op_ids(op, "id", max, &selection.ids, &selection.count) : result;
    const bool was_bulk = ph_db_set_bulk(true);
    result = result == PH_OK ? open_place(&selection, ph_op_flag(op, "vault")) : result;
    result = result == PH_OK ? act(&selection) : result;
    (void)ph_db_set_bulk(was_bulk);
    return result;
}

/* Sends an item about the message at INDEX, with the member KEY. Takes the reference to VALUE. */
static int put_item(const struct selection *selection, size_t index, const char *key, json_t *value)
{
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&selection->ids[index], id);
    return ph_op_item(selection->op, json_pack("{s:s, s:o}", "id", id, key, value));
}

/* ---- search show ---- */

static int show(struct selection *selection)
{
    static const struct ph_search_criteria any = {.range.until_us = UINT64_MAX};
    struct ph_operation *op = selection->op;
    if (!selection->has_mailbox) {
        return PH_OK;
    }
    struct ph_mail_scan *scan = ph_mail_scan_new(op->admin->mailboxes, PH_MAIL_SCAN_FIELDS);
    int result =
        ph_mail_scan_load_ids(scan, &selection->place.mailbox.id, selection->ids, selection->count, op->err);
    for (size_t i = 0; result == PH_OK && i < selection->count; i++) {
        json_t *item = ph_search_evaluate(op, &any, &selection->place, scan, i, &selection->ids[i]);
        result = item == NULL ? PH_OK : ph_op_item(op, item);
    }
    ph_mail_scan_free(&scan);
    return result;
}

int ph_op_search_show(struct ph_operation *op)
{
    return run(op, PH_SEARCH_SHOW_MAX, show);
}

/* ---- search export ---- */

/* A failure to read the message goes to *OUT_FAILURE. The result is that of the sink. */
static int send_content(const struct selection *selection, size_t index, struct ph_error *out_failure)
{
    struct ph_operation *op = selection->op;
    const struct ph_access access = ph_op_access(op);
    PH_LOCAL(ph_message_close) struct ph_message_reader reader = {0};
    PH_LOCAL_BUF(piece, (size_t)4 * READ_BYTES);
    int result = PH_OK;
    int read = !selection->has_mailbox
                   ? ph_fail(out_failure, PH_ENOTFOUND, "the mailbox no longer exists")
                   : ph_message_open(op->admin->mailboxes, &access, &selection->place.mailbox,
                                     &selection->ids[index], &reader, out_failure);
    for (bool has_more = true; result == PH_OK && read == PH_OK && has_more; has_more = piece.len > 0) {
        ph_buf_clear(&piece);
        read = ph_message_read(op->admin->mailboxes, &reader, READ_BYTES, &piece, out_failure);
        if (read == PH_OK && piece.len > 0) {
            result = op->sink->octets(op->sink->ctx, ph_buf_view(&piece), op->err);
        }
    }
    out_failure->code = read;
    return result;
}

static int export(struct selection *selection)
{
    for (size_t i = 0; i < selection->count; i++) {
        struct ph_error failure = {0};
        PH_TRY(put_item(selection, i, "begin", json_true()));
        PH_TRY(send_content(selection, i, &failure));
        PH_TRY(failure.code == PH_OK
                   ? put_item(selection, i, "end", json_true())
                   : put_item(selection, i, "error", ph_op_string(ph_bytes_str(failure.text))));
    }
    return PH_OK;
}

int ph_op_search_export(struct ph_operation *op)
{
    return run(op, PH_SEARCH_BATCH_MAX, export);
}

/* ---- search delete ---- */

/* Expunges the messages from the open mailbox, and sets the OUTCOMES of those that were there. If they WERE_LISTED there, it
 * also expunges missing ones: their rows may be incomplete, or still in another datacenter. */
static int expunge(const struct selection *selection, bool were_listed,
                   const char *outcomes[PH_SEARCH_BATCH_MAX])
{
    struct ph_operation *op = selection->op;
    const struct ph_mailbox *mailbox = &selection->place.mailbox;
    const struct ph_access access = ph_op_access(op);
    if (!selection->has_mailbox) {
        return PH_OK;
    }
    struct ph_message_state states[PH_SEARCH_BATCH_MAX];
    PH_TRY(ph_store_message_state_get(op->admin->db, &mailbox->id, selection->ids, selection->count,
                                      &op->arena, states, op->err));
    struct ph_uuid ids[PH_SEARCH_BATCH_MAX];
    size_t count = 0;
    for (size_t i = 0; i < selection->count; i++) {
        if (states[i].exists || were_listed) {
            ids[count++] = selection->ids[i];
        }
    }
    if (count == 0) {
        return PH_OK;
    }
    struct ph_plan plan;
    size_t found = 0;
    ph_plan_init(&plan, &op->arena);
    int result = PH_OK;
    if (selection->place.is_vault) {
        result = ph_holds_check_free(op->admin->accounts, selection->place.user, op->err);
    }
    result = result == PH_OK ? ph_message_expunge(op->admin->mailboxes, &access, mailbox, ids, count, &plan,
                                                  &found, op->err)
                             : result;
    result = result == PH_OK ? ph_db_apply(op->admin->db, &plan, op->err) : result;
    /* An administrator has all rights, so only a hold denies this. */
    const bool is_held = result == PH_EDENIED && selection->place.is_vault;
    for (size_t i = 0; i < selection->count; i++) {
        if (states[i].exists) {
            outcomes[i] = is_held ? "held" : "deleted";
        }
    }
    if (is_held) {
        *op->err = (struct ph_error){0};
    }
    return is_held ? PH_OK : result;
}

/* An expunge from the account puts a copy into the vault, as does a user who deletes the message after the search. That copy
 * is removed too, so that the user cannot restore it. */
static int delete_everywhere(struct selection *selection)
{
    const char *outcomes[PH_SEARCH_BATCH_MAX] = {0};
    PH_TRY(expunge(selection, true, outcomes));
    if (!selection->place.is_vault) {
        PH_TRY(open_place(selection, true));
        PH_TRY(expunge(selection, false, outcomes));
    }
    struct ph_uuid found[PH_SEARCH_BATCH_MAX];
    size_t count = 0;
    for (size_t i = 0; i < selection->count; i++) {
        found[count] = selection->ids[i];
        count += outcomes[i] != NULL ? 1 : 0;
    }
    PH_TRY(ph_removed_note(selection->op->admin->mailboxes, selection->place.user, found, count,
                           selection->op->err));
    for (size_t i = 0; i < selection->count; i++) {
        PH_TRY(put_item(selection, i, "outcome", json_string(outcomes[i] == NULL ? "missing" : outcomes[i])));
    }
    return PH_OK;
}

int ph_op_search_delete(struct ph_operation *op)
{
    return run(op, PH_SEARCH_BATCH_MAX, delete_everywhere);
}
