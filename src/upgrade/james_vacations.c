/* SPDX-License-Identifier: Apache-2.0 */
/*
 * In a keyspace shared with Apache James, 0.1.0 stored vacation settings as records. They applied until James's row was newer.
 * The records are removed last, so a repeated run finds the row that it wrote to be the newer one.
 */
#include "account/records.h"
#include "admin/core/operations.h"
#include "base/local.h"
#include "mailbox/user/james_vacation.h"
#include "upgrade/upgrade.h"
#include "upgrade/walk.h"

struct moving {
    const struct ph_upgrade *upgrade;
    struct ph_id user;
    bool is_newer; /* than James's row */
    struct ph_error *err;
};

/* ENTRY has "/" and a sender, and the time of the reply to them. The marks of Sieve replies stay where they are. */
static int move_reply(const struct ph_record_entry *entry, void *ctx)
{
    const struct moving *moving = ctx;
    const struct ph_admin *admin = moving->upgrade->admin;
    const uint64_t now_ms = ph_real_us(admin->clock) / 1000;
    uint64_t sent_ms = 0;
    const uint64_t age_s = !ph_bytes_to_u64(entry->value, &sent_ms) ? UINT64_MAX
                           : sent_ms < now_ms                       ? (now_ms - sent_ms) / 1000
                                                                    : 0;
    const uint64_t period_s = PH_VACATION_ANSWER_DAYS * UINT64_C(86400);
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    if (moving->is_newer && age_s < period_s) {
        ph_james_vacation_record_reply(&plan, moving->user, ph_bytes_from(entry->key, 1),
                                       (int64_t)(period_s - age_s));
    }
    ph_record_write(&plan, PH_STAGE_END, PH_RECORD_VACATION_REPLIES, moving->user, entry->key, NULL);
    return ph_db_apply(admin->db, &plan, moving->err);
}

static int move(struct ph_id user, void *ctx)
{
    struct moving *moving = ctx;
    struct ph_db *db = moving->upgrade->admin->db;
    struct ph_error *err = moving->err;
    struct ph_vacation vacation;
    int64_t own_us = 0;
    int64_t james_us = 0;
    PH_TRY(ph_records_written(db, PH_RECORD_VACATION, user, &own_us, err));
    if (own_us == 0) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    PH_TRY(ph_james_vacation_get(db, user, &arena, &vacation, &james_us, err));
    moving->user = user;
    moving->is_newer = own_us > james_us;
    PH_TRY(ph_records_list(db, PH_RECORD_VACATION_REPLIES, user, PH_BYTES("/"), move_reply, moving, err));
    if (moving->is_newer) {
        PH_TRY(ph_vacation_read_records(db, user, &arena, &vacation, err));
        ph_plan_init(&plan, &arena);
        ph_james_vacation_put(&plan, user, &vacation);
        PH_TRY(ph_db_apply(db, &plan, err));
    }
    ph_plan_init(&plan, &arena);
    ph_records_remove(&plan, PH_RECORD_VACATION, user);
    const int listed = ph_record_unlist(db, &plan, PH_RECORD_VACATION_INDEX, user, err);
    PH_TRY(listed < 0 ? listed : ph_db_apply(db, &plan, err));
    ph_upgrade_say(moving->upgrade->report, "%s: %s", ph_arena_strdup(&arena, user.text),
                   moving->is_newer ? "moved the vacation reply to James's table"
                                    : "kept James's newer vacation reply");
    return PH_OK;
}

int ph_upgrade_james_vacations(const struct ph_upgrade *upgrade, struct ph_error *err)
{
    struct ph_db *db = upgrade->admin->db;
    struct moving moving = {.upgrade = upgrade, .err = err};
    return ph_db_has_james_tables(db, PH_JAMES_VACATION) ? ph_upgrade_each_user(db, move, &moving, err)
                                                         : PH_OK;
}
