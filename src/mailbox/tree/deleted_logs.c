/* SPDX-License-Identifier: Apache-2.0 */
/* The key of a record is the time of deletion and the mailbox id; the value is that id. */
#include "mailbox/tree/deleted_logs.h"

#include "account/records.h"
#include "base/array.h"
#include "db/trusted_date.h"
#include "mailbox/hidden.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/name.h"
#include "store/mailbox/expunged.h"

enum { SECONDS_DIGITS = 12, DAY_SECONDS = 86400 };

struct record {
    uint64_t seconds;
    struct ph_uuid mailbox;
};

struct records {
    uint64_t before_seconds;
    PH_ARRAY(struct record) list;
};

static bool keeps_logs(const struct ph_mailboxes *mailboxes)
{
    return mailboxes->caps.has_expunge_log && !mailboxes->caps.expunge_log_expires;
}

static struct ph_bytes key_of(const struct record *record, struct ph_arena *arena)
{
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&record->mailbox, id);
    return ph_bytes_str(
        ph_arena_printf(arena, "%0*llu%s", SECONDS_DIGITS, (unsigned long long)record->seconds, id));
}

static int take_record(const struct ph_record_entry *annotation, void *ctx)
{
    struct records *records = ctx;
    struct record record;
    if (!ph_bytes_to_u64(ph_bytes_first(annotation->key, SECONDS_DIGITS), &record.seconds) ||
        ph_uuid_parse(annotation->value, &record.mailbox) != PH_OK) {
        return 0;
    }
    if (record.seconds >= records->before_seconds) {
        return 1;
    }
    ph_array_push(&records->list, record);
    return 0;
}

static int read_records(struct ph_mailboxes *mailboxes, struct ph_id user, struct records *records,
                        struct ph_error *err)
{
    const int result = keeps_logs(mailboxes) ? ph_records_list(mailboxes->db, PH_RECORD_DELETED_LOGS, user,
                                                               PH_BYTES(""), take_record, records, err)
                                             : PH_OK;
    return result < 0 ? result : PH_OK;
}

/* A copy that runs during a deletion creates the mailbox again, under the same id. It then keeps its log. */
static int remove_log(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, struct ph_plan *plan,
                      struct ph_error *err)
{
    struct ph_mailbox_row row = {.id = *mailbox};
    struct ph_error failure = {0};
    const int result = ph_store_mailbox_get_by_id(mailboxes->db, plan->arena, &row, &failure);
    if (result == PH_ENOTFOUND) {
        ph_store_expunged_remove_mailbox(plan, mailbox);
    }
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(err, result, "%s", failure.text);
}

static int remove_before(struct ph_mailboxes *mailboxes, struct ph_id user, uint64_t seconds,
                         struct ph_plan *plan, struct ph_error *err)
{
    struct records records = {.before_seconds = seconds};
    int result = read_records(mailboxes, user, &records, err);
    for (size_t i = 0; result == PH_OK && i < records.list.count; i++) {
        ph_record_remove(plan, PH_RECORD_DELETED_LOGS, user, key_of(&records.list.items[i], plan->arena));
        result = remove_log(mailboxes, &records.list.items[i].mailbox, plan, err);
    }
    ph_array_fini(&records.list);
    return result;
}

int ph_deleted_logs_add(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                        struct ph_plan *plan, struct ph_error *err)
{
    if (!keeps_logs(mailboxes)) {
        return PH_OK;
    }
    /* These ids are used again (retired_ids.h). */
    if (ph_mailbox_name_is_inbox(row->name) || ph_hidden_is(row->user)) {
        ph_store_expunged_remove_mailbox(plan, &row->id);
        return PH_OK;
    }
    const struct record record = {ph_real_us(mailboxes->clock) / 1000000, row->id};
    const struct ph_bytes key = key_of(&record, plan->arena);
    ph_record_put(plan, PH_RECORD_DELETED_LOGS, row->user, key, ph_bytes_from(key, SECONDS_DIGITS));
    return ph_deleted_logs_expire(mailboxes, row->user, plan, err);
}

int ph_deleted_logs_expire(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_plan *plan,
                           struct ph_error *err)
{
    const uint64_t kept_seconds = (uint64_t)PH_EXPUNGED_DAYS * DAY_SECONDS;
    const uint64_t now_s = (uint64_t)ph_trusted_ms(mailboxes->db, mailboxes->clock) / 1000;
    return remove_before(mailboxes, user, now_s > kept_seconds ? now_s - kept_seconds : 0, plan, err);
}

int ph_deleted_logs_forget_user(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_plan *plan,
                                struct ph_error *err)
{
    if (!keeps_logs(mailboxes)) {
        ph_records_remove(plan, PH_RECORD_DELETED_LOGS, user); /* `store migrate` may have copied them */
    }
    return remove_before(mailboxes, user, UINT64_MAX, plan, err);
}

static bool note_row(const struct ph_expunged *row, void *ctx)
{
    *(bool *)ctx = !row->is_start;
    return false;
}

int ph_deleted_logs_find(struct ph_mailboxes *mailboxes, struct ph_id user,
                         bool (*matches)(const struct ph_uuid *mailbox, const void *ctx), const void *ctx,
                         struct ph_uuid *out_mailbox, struct ph_error *err)
{
    struct records records = {.before_seconds = UINT64_MAX};
    bool has_log = false;
    int result = read_records(mailboxes, user, &records, err);
    for (size_t i = 0; result == PH_OK && !has_log && i < records.list.count; i++) {
        *out_mailbox = records.list.items[i].mailbox;
        if (matches(out_mailbox, ctx)) {
            result = ph_store_expunged_list(mailboxes->db, out_mailbox, note_row, &has_log, err);
        }
    }
    ph_array_fini(&records.list);
    return result == PH_OK && !has_log ? ph_fail(err, PH_ENOTFOUND, "the deleted mailbox has no expunge log")
                                       : result;
}
