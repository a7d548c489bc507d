/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/replica.h"

#include "base/local.h"
#include "base/mem.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/tree/uid_validity.h"
#include "mailbox/user/script_layout.h"
#include "store/mailbox/expunged.h"

struct ph_replica {
    struct ph_uid_policy policy;
    struct ph_mailbox_backend backend;
    struct ph_mailboxes *mailboxes;
    uint64_t modseq;
    /* What ph_replica_end restores. */
    struct ph_uid_policy *own_policy;
    const struct ph_mailbox_backend *own_backend;
    struct ph_mailbox_caps own_caps;
    struct ph_history *history;
    bool has_vault;
};

static _Thread_local const struct ph_mailboxes *replicated;

struct ph_account_states *ph_mailboxes_account_states(const struct ph_mailboxes *mailboxes)
{
    return mailboxes == replicated ? NULL : mailboxes->own_account_states;
}

static int number(struct ph_uid_policy *policy, struct ph_plan *plan, const struct ph_uuid *mailbox,
                  const struct ph_uid_wish *wish, const struct ph_number_slots *slots, unsigned slot_count,
                  struct ph_error *err)
{
    const struct ph_replica *replica = (const struct ph_replica *)policy;
    if (!replica->own_caps.has_uids) {
        return replica->own_policy->number(replica->own_policy, plan, mailbox, wish, slots, slot_count, err);
    }
    const uint64_t uid = wish == NULL ? 0 : wish->uid;
    if (uid == 0 && ph_number_slots_want_uid(slots, slot_count)) {
        return ph_fail(err, PH_EBUG, "a replicated message has no UID");
    }
    for (unsigned i = 0; i < slot_count; i++) {
        if (slots[i].uid != NULL) {
            *slots[i].uid = ph_i64((int64_t)uid);
        }
        *slots[i].modseq = ph_i64((int64_t)replica->modseq);
    }
    return PH_OK;
}

static void remove_counters(struct ph_uid_policy *policy, struct ph_plan *plan, const struct ph_uuid *mailbox)
{
    struct ph_uid_policy *own = ((struct ph_replica *)policy)->own_policy;
    own->remove(own, plan, mailbox);
}

static struct ph_replica *replica_new(struct ph_mailboxes *mailboxes)
{
    struct ph_replica *replica = ph_alloc(sizeof *replica);
    *replica = (struct ph_replica){
        .policy = {.name = "replica",
                   .numbers_on_append = true,
                   .look = ph_uid_look_at_nothing,
                   .number = number,
                   .remove = remove_counters},
        .backend = *mailboxes->backend,
        .mailboxes = mailboxes,
        .own_backend = mailboxes->backend,
    };
    replica->backend.record_change = NULL;
    return replica;
}

struct ph_replica *ph_replica_begin(struct ph_mailboxes *mailboxes)
{
    if (mailboxes->replica == NULL) {
        mailboxes->replica = replica_new(mailboxes);
    }
    struct ph_replica *replica = mailboxes->replica;
    replica->modseq = 1;
    replica->own_policy = mailboxes->uids;
    replica->own_caps = mailboxes->caps;
    replica->history = mailboxes->history;
    replica->has_vault = mailboxes->has_vault;
    mailboxes->backend = &replica->backend;
    mailboxes->uids = &replica->policy;
    mailboxes->caps.has_floors = false;
    mailboxes->caps.has_expunge_log = false;
    mailboxes->history = NULL;
    replicated = mailboxes;
    mailboxes->has_vault = false;
    return replica;
}

void ph_replica_end(struct ph_replica **replica_ptr)
{
    struct ph_replica *replica = *replica_ptr;
    *replica_ptr = NULL;
    if (replica == NULL) {
        return;
    }
    struct ph_mailboxes *mailboxes = replica->mailboxes;
    mailboxes->backend = replica->own_backend;
    mailboxes->uids = replica->own_policy;
    mailboxes->caps.has_floors = replica->own_caps.has_floors;
    mailboxes->caps.has_expunge_log = replica->own_caps.has_expunge_log;
    mailboxes->history = replica->history;
    replicated = NULL;
    mailboxes->has_vault = replica->has_vault;
}

void ph_replica_use_modseq(struct ph_replica *replica, uint64_t modseq)
{
    replica->modseq = modseq;
}

void ph_replica_start_expunge_log(const struct ph_replica *replica, const struct ph_uuid *mailbox,
                                  uint64_t modseq, struct ph_plan *plan)
{
    if (replica->own_caps.has_expunge_log) {
        ph_store_expunged_add_start(plan, mailbox, modseq);
    }
}

int ph_replica_delete_mailbox(struct ph_replica *replica, const struct ph_mailbox_row *row,
                              struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = replica->mailboxes;
    const struct ph_mailbox mailbox = {row->id, row->user, row->name, row->uid_validity};
    int result = replica->backend.empty_mailbox(mailboxes, &mailbox, false, err);
    /* The start rows of the expunge log are removed with the mailbox. */
    mailboxes->caps.has_expunge_log = replica->own_caps.has_expunge_log;
    result = result == PH_OK ? replica->backend.remove_mailbox(mailboxes, row, err) : result;
    mailboxes->caps.has_expunge_log = false;
    if (result == PH_OK &&
        mailboxes->caps.has_catalog) { /* nothing else writes to a copy, so the mailbox was not closed */
        PH_LOCAL_ARENA(arena);
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        ph_store_mailbox_remove_name(&plan, row);
        result = ph_db_apply(mailboxes->db, &plan, err);
    }
    return result;
}

void ph_replica_forget_names(struct ph_replica *replica)
{
    ph_path_cache_clear(replica->mailboxes->paths);
}

struct ph_uuid ph_replica_inbox_id(const struct ph_mailboxes *mailboxes, struct ph_id user)
{
    return ph_mailbox_derive_id(mailboxes, PH_BYTES("#private"), user, PH_BYTES("INBOX"));
}

int ph_replica_reload_counters(struct ph_mailboxes *mailboxes, struct ph_error *err)
{
    /* The other policies read the store for every number. */
    if (mailboxes->caps.sees_all_changes) {
        mailboxes->uids->free(mailboxes->uids);
        mailboxes->uids = ph_uid_owner_new(mailboxes->db);
    }
    return ph_uid_validity_start(mailboxes, err);
}

int ph_replica_plan_scripts(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_plan *plan,
                            struct ph_error *err)
{
    const struct ph_access access = {.user = user, .is_administrator = true};
    const struct ph_script_layout *layout = &ph_script_layout_annotations;
    struct ph_script_catalog catalog = {.mailboxes = mailboxes, .user = user, .arena = plan->arena};
    struct ph_script_list list = {0};
    ph_plan_init(&catalog.plan, plan->arena);
    int result = ph_scripts_list(mailboxes, &access, user, plan->arena, &list, err);
    for (size_t i = 0; result == PH_OK && i < list.count; i++) {
        struct ph_script_text text = {0};
        result = ph_scripts_get_with_references(mailboxes, &access, user, list.items[i].name, plan->arena,
                                                &text.content, &text.references, err);
        if (result == PH_OK) {
            layout->put(&catalog, &list.items[i], text, 0);
        }
        if (result == PH_OK && (list.items[i].is_active || list.items[i].is_held)) {
            layout->activate(&catalog, NULL, &list.items[i]);
        }
    }
    ph_plan_join(plan, &catalog.plan);
    return result;
}
