/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/user/james_usage.h"

#include "base/local.h"
#include "mailbox/hidden.h"
#include "mailbox/user/quotas.h"

enum { COMPARE_TRIES = 4 };

static const enum ph_james_tables tables[PH_JAMES_USAGE_TABLES] = {PH_JAMES_USAGE_3_8, PH_JAMES_USAGE_3_9};

bool ph_james_usage_is_kept(const struct ph_mailboxes *mailboxes)
{
    return ph_db_has_james_tables(mailboxes->db, PH_JAMES_USAGE_3_8 | PH_JAMES_USAGE_3_9);
}

static void change(const struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_james_usage by,
                   enum ph_plan_stage stage, struct ph_plan *plan)
{
    for (size_t i = 0; i < PH_JAMES_USAGE_TABLES; i++) {
        if (by.messages != 0 && ph_db_has_james_tables(mailboxes->db, tables[i]) && !ph_hidden_is(user)) {
            ph_store_james_usage_add(plan, stage, tables[i], user, by);
        }
    }
}

void ph_james_usage_add(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_usage *added,
                        struct ph_plan *plan)
{
    const struct ph_james_usage by = {(int64_t)added->messages, (int64_t)added->octets};
    change(mailboxes, user, by, PH_STAGE_PROJECTION, plan);
}

static struct ph_james_usage negative(const struct ph_usage *usage)
{
    return (struct ph_james_usage){-(int64_t)usage->messages, -(int64_t)usage->octets};
}

void ph_james_usage_remove(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_usage *removed,
                           struct ph_plan *plan)
{
    change(mailboxes, user, negative(removed), PH_STAGE_REMOVE_PROJECTION, plan);
}

int ph_james_usage_tally(struct ph_mailboxes *mailboxes, const struct ph_message_row *row,
                         struct ph_usage *removed, struct ph_error *err)
{
    if (!ph_james_usage_is_kept(mailboxes)) {
        return PH_OK;
    }
    struct ph_message_row whole = *row;
    int result = row->has_full_content_octets ? PH_OK : ph_message_row_complete(mailboxes, &whole, err);
    removed->messages++;
    removed->octets += whole.has_full_content_octets ? whole.full_content_octets : 0;
    /* A damaged message must remain deletable. */
    return result == PH_ENOTFOUND || result == PH_ECORRUPT ? PH_OK : result;
}

int ph_james_usage_remove_from(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                               const struct ph_usage *removed, struct ph_plan *plan, struct ph_error *err)
{
    if (removed->messages == 0) {
        return PH_OK;
    }
    struct ph_mailbox_row owner = {.id = *mailbox};
    int result = ph_store_mailbox_get_by_id(mailboxes->db, plan->arena, &owner, err);
    if (result == PH_OK) {
        /* With the primary rows: a retry after an earlier failure finds those rows and counts them again. */
        change(mailboxes, owner.user, negative(removed), PH_STAGE_REMOVE_TRUTH, plan);
    }
    return result == PH_ENOTFOUND || result == PH_ECORRUPT ? PH_OK : result;
}

/* ---- Repair ---- */

static int read_counters(struct ph_db *db, struct ph_id user,
                         struct ph_james_usage out_counters[PH_JAMES_USAGE_TABLES], struct ph_error *err)
{
    for (size_t i = 0; i < PH_JAMES_USAGE_TABLES; i++) {
        out_counters[i] = (struct ph_james_usage){0};
        if (ph_db_has_james_tables(db, tables[i])) {
            PH_TRY(ph_store_james_usage_get(db, tables[i], user, &out_counters[i], err));
        }
    }
    return PH_OK;
}

int ph_james_usage_compare(struct ph_mailboxes *mailboxes, struct ph_id user,
                           struct ph_james_usage_drift *out_drift, struct ph_error *err)
{
    struct ph_james_usage before[PH_JAMES_USAGE_TABLES];
    struct ph_james_usage after[PH_JAMES_USAGE_TABLES] = {0};
    *out_drift = (struct ph_james_usage_drift){.is_busy = true};
    int result = read_counters(mailboxes->db, user, after, err);
    for (unsigned tries = 0; result == PH_OK && out_drift->is_busy && tries < COMPARE_TRIES; tries++) {
        memcpy(before, after, sizeof before);
        result = ph_quota_read_usage(mailboxes, user, &out_drift->actual, err);
        result = result == PH_OK ? read_counters(mailboxes->db, user, after, err) : result;
        out_drift->is_busy = memcmp(before, after, sizeof before) != 0;
    }
    for (size_t i = 0; result == PH_OK && !out_drift->is_busy && i < PH_JAMES_USAGE_TABLES; i++) {
        if (ph_db_has_james_tables(mailboxes->db, tables[i])) {
            out_drift->missing[i].messages =
                (int64_t)(out_drift->actual.messages - (uint64_t)after[i].messages);
            out_drift->missing[i].bytes = (int64_t)(out_drift->actual.octets - (uint64_t)after[i].bytes);
        }
    }
    return result;
}

static bool is_zero(struct ph_james_usage usage)
{
    return usage.messages == 0 && usage.bytes == 0;
}

bool ph_james_usage_has_drift(const struct ph_james_usage_drift *drift)
{
    return !is_zero(drift->missing[0]) || !is_zero(drift->missing[1]);
}

int ph_james_usage_correct(struct ph_mailboxes *mailboxes, struct ph_id user,
                           const struct ph_james_usage_drift *drift, struct ph_error *err)
{
    PH_LOCAL(ph_arena_fini) struct ph_arena arena = {.chunk_bytes = 1024};
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    for (size_t i = 0; i < PH_JAMES_USAGE_TABLES; i++) {
        if (!is_zero(drift->missing[i])) {
            ph_store_james_usage_add(&plan, PH_STAGE_PROJECTION, tables[i], user, drift->missing[i]);
        }
    }
    return plan.count == 0 ? PH_OK : ph_db_apply(mailboxes->db, &plan, err);
}
