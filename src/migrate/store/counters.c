/* SPDX-License-Identifier: Apache-2.0 */
/* Raises the UID and MODSEQ counters of a mailbox in the target. */
#include "base/local.h"
#include "migrate/store/migration-private.h"
#include "store/cluster/allotment.h"
#include "store/mailbox/counter.h"

struct raising {
    struct ph_migration *m;
    const struct ph_uuid *mailbox;
    uint64_t uid_next;
    uint64_t modseq;
};

/* Writes no batch: the gap tells QRESYNC that the log of expunges is incomplete. */
static int raise_deferred(const struct raising *s, struct ph_plan *plan)
{
    struct ph_db *db = s->m->target->db;
    struct ph_allotment *before = ph_arena_zalloc(plan->arena, 2 * sizeof *before);
    struct ph_allotment *after = before + 1;
    PH_TRY(ph_store_allotment_get(db, s->mailbox, plan->arena, before, s->m->err));
    const bool is_unused = s->uid_next == 1 && s->modseq == 1;
    if (is_unused || (before->modseq >= s->modseq && before->uid_next >= s->uid_next)) {
        return PH_OK;
    }
    after->modseq = s->modseq;
    after->uid_next = s->uid_next;
    after->made_ms = ph_real_us(s->m->target->clock) / 1000;
    ph_store_allotment_advance(plan, s->mailbox, before, after);
    return ph_db_apply_whole(db, plan, s->m->err);
}

static int raise_counter(const struct raising *s, enum ph_counter counter, uint64_t number,
                         struct ph_plan *plan)
{
    uint64_t stored = 0;
    bool exists = false;
    PH_TRY(ph_store_counter_get(s->m->target->db, counter, s->mailbox, &stored, &exists, s->m->err));
    if (stored >= number) {
        return PH_OK;
    }
    ph_store_counter_advance(s->m->target->db, plan, counter, s->mailbox, stored, number);
    return ph_migration_flush(s->m, plan);
}

void ph_counters_put(struct ph_plan *plan, const struct ph_uuid *mailbox, uint64_t uid_next, uint64_t modseq)
{
    ph_store_uid_raise(plan, mailbox, uid_next - 1);
    ph_store_modseq_raise(plan, mailbox, modseq);
    ph_store_recent_uid_put(plan, mailbox, (uint32_t)(uid_next - 1));
}

int ph_counters_raise(struct ph_migration *m, const struct ph_uuid *mailbox, uint64_t uid_next,
                      uint64_t modseq)
{
    const struct raising *s = &(struct raising){m, mailbox, uid_next, modseq};
    const struct ph_db_traits *traits = ph_db_traits(s->m->target->db);
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    if (traits->is_local) {
        ph_counters_put(&plan, mailbox, uid_next, modseq);
        PH_TRY(ph_migration_flush(s->m, &plan));
    } else if (traits->is_deferred) {
        PH_TRY(raise_deferred(s, &plan));
    } else if (s->m->target_has_uids) {
        PH_TRY(raise_counter(s, PH_COUNTER_UID, s->uid_next - 1, &plan));
        PH_TRY(raise_counter(s, PH_COUNTER_MODSEQ, s->modseq, &plan));
    }
    return PH_OK;
}
