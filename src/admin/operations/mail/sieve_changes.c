/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/mail/sieve_changes.h"

#include "base/local.h"
#include "mailbox/acl/other_users.h"
#include "mailbox/message/copy.h"
#include "mailbox/separator.h"

static const char *const kind_names[PH_OP_CHANGE_KIND_COUNT] = {
    [PH_OP_CHANGE_COPY] = "copy",
    [PH_OP_CHANGE_FLAG] = "flag",
    [PH_OP_CHANGE_MOVE] = "move",
    [PH_OP_CHANGE_DISCARD] = "discard",
};

/* The messages of a batch that get the same change. */
struct group {
    const struct ph_op_change *change;
    size_t messages[PH_OP_CHANGES_BATCH];
    struct ph_uuid ids[PH_OP_CHANGES_BATCH];
    size_t count;
};

/* ---- The listing ---- */

static json_t *flag_names(const struct ph_message_kept *added)
{
    static const struct {
        const char *name;
        unsigned flag;
    } flags[] = {{"\\Answered ", PH_FLAG_ANSWERED},
                 {"\\Deleted ", PH_FLAG_DELETED},
                 {"\\Draft ", PH_FLAG_DRAFT},
                 {"\\Flagged ", PH_FLAG_FLAGGED},
                 {"\\Seen ", PH_FLAG_SEEN}};
    PH_LOCAL_BUF(text, SIZE_MAX);
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
        ph_buf_str(&text, (added->flags & flags[i].flag) != 0 ? flags[i].name : "");
    }
    ph_buf_bytes(&text, added->keywords);
    return ph_op_string(ph_bytes_trim(ph_buf_view(&text)));
}

static json_t *target_name(const struct ph_op_changes *changes, const struct ph_op_change *change)
{
    if (!ph_id_is_set(change->owner)) {
        return change->mailbox.len == 0 ? json_string("")
                                        : ph_op_mailbox_string(changes->op, change->mailbox);
    }
    PH_LOCAL_BUF(stored, SIZE_MAX);
    PH_LOCAL_BUF(shown, SIZE_MAX);
    ph_other_users_put(&stored, ph_op_address(changes->op, change->owner), change->mailbox);
    ph_other_users_to_client(ph_buf_view(&stored), ph_mailboxes_separator(changes->op->admin->mailboxes),
                             &shown);
    return ph_op_string(ph_buf_view(&shown));
}

static int list_item(const struct ph_op_changes *changes, size_t message, const char *action,
                     const struct ph_op_change *change, const char *detail)
{
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&changes->ids[message], id);
    json_t *mailbox = target_name(changes, change);
    return ph_op_item(changes->op, json_pack("{s:s, s:s, s:o, s:o, s:o}", "id", id, "action", action,
                                             "mailbox", mailbox, "flags", flag_names(&change->added),
                                             "detail", ph_op_string(ph_bytes_str(detail))));
}

int ph_op_changes_note(struct ph_op_changes *changes, size_t message, const char *action, const char *detail)
{
    if (strcmp(action, "error") == 0 && !changes->has_failed[message]) {
        changes->has_failed[message] = true;
        changes->failed++;
    }
    return list_item(changes, message, action, &(struct ph_op_change){0}, detail);
}

/* ---- Execution ---- */

static int add_flags(struct ph_op_changes *changes, const struct group *group,
                     const struct ph_mailbox *mailbox, struct ph_error *err)
{
    const struct ph_access access = ph_op_access(changes->op);
    const struct ph_message_kept *added = &group->change->added;
    size_t found = 0;
    return added->flags == 0 && added->keywords.len == 0
               ? PH_OK
               : ph_message_set_flags(changes->op->admin->mailboxes, &access, mailbox, group->ids,
                                      group->count, PH_FLAGS_ADD, added->flags, added->keywords, &found, err);
}

static int transfer(struct ph_op_changes *changes, const struct group *group, struct ph_error *err)
{
    struct ph_access access = ph_op_access(changes->op);
    struct ph_id owner = changes->source.user;
    if (ph_id_is_set(group->change->owner)) { /* the user's rights limit the flags of the copy */
        access = (struct ph_access){.user = changes->source.user, .by = access.by};
        owner = group->change->owner;
    }
    struct ph_mailbox target;
    size_t count = 0;
    /* The target may have been deleted since the script ran. */
    PH_TRY(ph_mailbox_open(changes->op->admin->mailboxes, &access, owner, group->change->mailbox,
                           &changes->arena, &target, err));
    PH_TRY((group->change->kind == PH_OP_CHANGE_MOVE ? ph_message_move : ph_message_copy)(
        changes->op->admin->mailboxes, &access, &changes->source, group->ids, group->count, &target, &count,
        err));
    return add_flags(changes, group, &target, err);
}

static int discard(struct ph_op_changes *changes, const struct group *group, struct ph_error *err)
{
    const struct ph_access access = ph_op_access(changes->op);
    const struct ph_admin *admin = changes->op->admin;
    struct ph_plan plan;
    size_t found = 0;
    ph_plan_init(&plan, &changes->arena);
    PH_TRY(ph_message_expunge(admin->mailboxes, &access, &changes->source, group->ids, group->count, &plan,
                              &found, err));
    return ph_db_apply(admin->db, &plan, err);
}

static int execute(struct ph_op_changes *changes, const struct group *group, struct ph_error *err)
{
    if (changes->is_dry_run) {
        return PH_OK;
    }
    if (group->change->kind == PH_OP_CHANGE_FLAG) {
        return add_flags(changes, group, &changes->source, err);
    }
    return group->change->kind == PH_OP_CHANGE_DISCARD ? discard(changes, group, err)
                                                       : transfer(changes, group, err);
}

static int run_group(struct ph_op_changes *changes, const struct group *group)
{
    const struct ph_op_change *change = group->change;
    struct ph_error err = {0};
    const int outcome = execute(changes, group, &err);
    if (outcome != PH_OK && outcome != PH_ENOTFOUND && outcome != PH_EINVALID && outcome != PH_EOVERQUOTA &&
        outcome != PH_ELIMIT && outcome != PH_EDENIED) {
        return ph_fail(changes->op->err, outcome, "%s", err.text);
    }
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < group->count; i++) {
        changes->totals[change->kind] += outcome == PH_OK ? 1 : 0;
        result = outcome == PH_OK
                     ? list_item(changes, group->messages[i], kind_names[change->kind], change, "")
                     : ph_op_changes_note(changes, group->messages[i], "error", err.text);
    }
    return result;
}

/* Collects the change at FIRST and the equal ones after it. */
static void collect(struct ph_op_changes *changes, size_t first, struct group *out_group)
{
    const struct ph_op_change *wanted = &changes->list.items[first];
    out_group->change = wanted;
    out_group->count = 0;
    for (size_t i = first; i < changes->list.count && out_group->count < PH_OP_CHANGES_BATCH; i++) {
        struct ph_op_change *change = &changes->list.items[i];
        if (change->is_done || change->kind != wanted->kind || !ph_id_eq(change->owner, wanted->owner) ||
            !ph_bytes_eq(change->mailbox, wanted->mailbox) || change->added.flags != wanted->added.flags ||
            !ph_bytes_eq(change->added.keywords, wanted->added.keywords)) {
            continue;
        }
        change->is_done = true;
        if (!changes->has_failed[change->message]) {
            out_group->messages[out_group->count] = change->message;
            out_group->ids[out_group->count++] = changes->ids[change->message];
        }
    }
}

int ph_op_changes_flush(struct ph_op_changes *changes)
{
    struct group group;
    int result = PH_OK;
    for (unsigned kind = 0; kind < PH_OP_CHANGE_KIND_COUNT; kind++) {
        for (size_t i = 0; result == PH_OK && i < changes->list.count; i++) {
            if (changes->list.items[i].kind == kind && !changes->list.items[i].is_done) {
                collect(changes, i, &group);
                result = group.count == 0 ? PH_OK : run_group(changes, &group);
            }
        }
    }
    changes->list.count = 0;
    changes->message_count = 0;
    memset(changes->has_failed, 0, sizeof changes->has_failed);
    ph_arena_reset(&changes->arena);
    return result;
}
