/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The UID policy of profile lwt where another profile was before: the same, but that a mailbox's counters are brought up to what was
 * given there before anybody looks at them.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "mailbox/lwt/rekey.h"

struct rekeyed_uids {
    struct ph_uid_policy policy;
    struct ph_uid_policy *inner;
    struct ph_rekey *rekey;
};

static int look(struct ph_uid_policy *policy, const struct ph_uuid *mailbox, uint64_t *out_uid,
                uint64_t *out_modseq, struct ph_error *err)
{
    struct rekeyed_uids *uids = (struct rekeyed_uids *)policy;
    int result = ph_rekey_numbers(uids->rekey, mailbox, err);
    return result == PH_OK ? uids->inner->look(uids->inner, mailbox, out_uid, out_modseq, err) : result;
}

static int number(struct ph_uid_policy *policy, struct ph_plan *plan, const struct ph_uuid *mailbox,
                  const struct ph_uid_wish *wish, const struct ph_number_slots *slots, unsigned slot_count,
                  struct ph_error *err)
{
    struct rekeyed_uids *uids = (struct rekeyed_uids *)policy;
    int result = ph_rekey_numbers(uids->rekey, mailbox, err);
    return result == PH_OK ? uids->inner->number(uids->inner, plan, mailbox, wish, slots, slot_count, err)
                           : result;
}

static int reserve(struct ph_uid_policy *policy, struct ph_plan *plan, const struct ph_uuid *mailbox,
                   uint64_t old_limit, uint64_t limit, struct ph_value *out_limit, struct ph_error *err)
{
    struct rekeyed_uids *uids = (struct rekeyed_uids *)policy;
    int result = ph_rekey_numbers(uids->rekey, mailbox, err);
    return result == PH_OK
               ? uids->inner->reserve(uids->inner, plan, mailbox, old_limit, limit, out_limit, err)
               : result;
}

/* The numbers go with the mailbox's rows: who makes it again goes on counting. */
static void remove_counters(struct ph_uid_policy *policy, struct ph_plan *plan, const struct ph_uuid *mailbox)
{
    struct rekeyed_uids *uids = (struct rekeyed_uids *)policy;
    struct ph_error trouble = {0};
    if (ph_rekey_numbers(uids->rekey, mailbox, &trouble) != PH_OK) {
        ph_plan_expire(plan, 1); /* so it fails, and is tried again */
    }
    uids->inner->remove(uids->inner, plan, mailbox);
}

static void free_rekeyed(struct ph_uid_policy *policy)
{
    struct rekeyed_uids *uids = (struct rekeyed_uids *)policy;
    uids->inner->free(uids->inner);
    free(uids);
}

struct ph_uid_policy *ph_uid_rekey_new(struct ph_uid_policy *policy, struct ph_rekey *rekey)
{
    struct rekeyed_uids *uids = ph_zalloc(sizeof *uids);
    uids->policy = (struct ph_uid_policy){.name = policy->name,
                                          .numbers_on_append = policy->numbers_on_append,
                                          .look = look,
                                          .number = number,
                                          .reserve = reserve,
                                          .remove = remove_counters,
                                          .free = free_rekeyed};
    uids->inner = policy;
    uids->rekey = rekey;
    return &uids->policy;
}
