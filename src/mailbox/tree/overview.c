/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/tree/overview.h"

#include "account/records.h"
#include "base/array.h"
#include "base/local.h"
#include "db/lists.h"
#include "db/statement_ids.h"
#include "mailbox/acl/shares.h"
#include "mailbox/changes/log.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/name.h"
#include "mailbox/tree/catalog.h"
#include "mailbox/tree/defaults.h"
#include "mailbox/tree/subscriptions.h"

enum { USES, SUBSCRIPTIONS, READS }; /* then those of the catalog, and those of the shares */

struct reading {
    const struct ph_overview_reader *reader;
    struct ph_uses *uses;
    struct ph_id user;
    struct ph_mailbox_row inbox;
    bool has_inbox;
    PH_ARRAY(struct ph_mailbox) others;
    struct ph_arena names;
    struct ph_shares_reading *shares; /* NULL: they are known */
    struct ph_catalog *catalog;
    size_t catalog_reads;
    struct ph_mailboxes *mailboxes;
    size_t markers_missing; /* of default mailboxes */
    bool needs_defaults;
};

static int take_use(const struct ph_record_entry *entry, void *ctx)
{
    struct reading *reading = ctx;
    struct ph_uuid mailbox;
    uint32_t order;
    if (ph_uses_take_order(entry, &mailbox, &order)) {
        /* Markers sort first. If one is missing, everything is read again. */
        if (reading->markers_missing == 0) {
            reading->reader->order(reading->reader->ctx, &mailbox, order);
        }
    } else if (reading->markers_missing > 0 && ph_defaults_is_marker(reading->mailboxes, entry->key)) {
        reading->markers_missing--;
    } else {
        ph_uses_take(entry, reading->uses);
    }
    return 0;
}

static int take_mailbox(const struct ph_mailbox_row *row, void *ctx)
{
    struct reading *reading = ctx;
    if (ph_mailbox_name_is_inbox(row->name)) {
        reading->inbox =
            (struct ph_mailbox_row){row->id, reading->user, PH_BYTES("INBOX"), row->uid_validity};
        reading->has_inbox = true;
    } else {
        const struct ph_mailbox mailbox = {row->id, reading->user, ph_arena_bytes(&reading->names, row->name),
                                           row->uid_validity};
        ph_array_push(&reading->others, mailbox);
    }
    return 0;
}

/* Passes the mailboxes to the reader. An INBOX is reported even if it has no row yet. */
static int report_mailboxes(struct reading *reading)
{
    const struct ph_overview_reader *reader = reading->reader;
    struct ph_mailbox_row *row = &reading->inbox;
    if (!reading->has_inbox) {
        ph_mailbox_row_new(reading->mailboxes, reading->user, PH_BYTES("INBOX"), row);
    }
    ph_change_log_note_owner(reading->mailboxes, &row->id, reading->user);
    const struct ph_mailbox inbox = {row->id, reading->user, row->name, row->uid_validity};
    int result = reader->mailbox(&inbox, reader->ctx);
    for (size_t i = 0; result == PH_OK && i < reading->others.count; i++) {
        result = reader->mailbox(&reading->others.items[i], reader->ctx);
    }
    return result;
}

static int take(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct reading *reading = ctx;
    const struct ph_overview_reader *reader = reading->reader;
    int result = PH_OK;
    if (reading->needs_defaults && index < READS) {
        return PH_OK;
    }
    switch (index) {
    case USES:
        result = ph_records_take(rows, PH_BYTES("/"), take_use, reading, err);
        reading->needs_defaults = reading->markers_missing > 0;
        return result;
    case SUBSCRIPTIONS:
        return ph_subscription_take(reading->mailboxes, rows, reading->user, reader->subscription,
                                    reader->ctx, err);
    default:
        return index < READS + reading->catalog_reads
                   ? ph_catalog_take(reading->catalog, rows, index - READS, err)
                   : ph_shares_take(reading->shares, rows, index - READS - reading->catalog_reads, err);
    }
}

/* Returns 1, without having called READER, if fewer than DEFAULTS default mailboxes have been applied. */
static int read_once(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                     const struct ph_overview_reader *reader, size_t defaults, struct ph_uses *out_uses,
                     struct ph_error *err)
{
    struct reading reading = {.reader = reader,
                              .uses = out_uses,
                              .user = access->user,
                              .mailboxes = mailboxes,
                              .markers_missing = defaults};
    const struct ph_value of_user[] = {ph_text(access->user.text)};
    struct ph_db_read reads[READS + PH_CATALOG_READS + PH_SHARES_READS] = {
        [SUBSCRIPTIONS] = {PH_STMT_SUBSCRIPTION_LIST, 1, of_user},
    };
    *out_uses = (struct ph_uses){0};
    if (!ph_id_is_set(access->user)) {
        return ph_fail(err, PH_EINVALID, "a mailbox must have an owner");
    }
    ph_arena_init(&reading.names, 0);
    reads[USES] = ph_records_read(PH_RECORD_USES, access->user, PH_BYTES("/"), &reading.names);
    reading.catalog = ph_catalog_begin(
        mailboxes, access->user, reader->is_for_write ? PH_STMT_MAILBOX_PATH_LIST : PH_STMT_MAILBOX_PATH_VIEW,
        reads + READS, &reading.catalog_reads);
    const size_t count = READS + reading.catalog_reads;
    reading.shares = ph_shares_begin(mailboxes, access->user, reads + count);
    int result =
        ph_db_query_each(mailboxes->db, reads, count + (reading.shares != NULL ? PH_SHARES_READS : 0), NULL,
                         take, &reading, err);
    result = ph_shares_end(&reading.shares, result, err);
    result = ph_catalog_end(&reading.catalog, result, take_mailbox, &reading, err);
    if (result == PH_OK) {
        result = reading.needs_defaults ? 1 : report_mailboxes(&reading);
    }
    *reader->out_is_stored = reading.has_inbox && defaults == ph_defaults_count(mailboxes);
    ph_array_fini(&reading.others);
    ph_arena_fini(&reading.names);
    return result;
}

int ph_overview_read(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                     const struct ph_overview_reader *reader, struct ph_uses *out_uses, struct ph_error *err)
{
    int result = read_once(mailboxes, access, reader, ph_defaults_count(mailboxes), out_uses, err);
    if (result == 1) {
        ph_defaults_apply(mailboxes, access->user);
        result = read_once(mailboxes, access, reader, 0, out_uses, err);
    }
    return result;
}

uint64_t ph_overview_version(struct ph_mailboxes *mailboxes, struct ph_id user)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_db_read uses = ph_records_read(PH_RECORD_USES, user, PH_BYTES("/"), &arena);
    return ph_db_folders_version(mailboxes->db, user.text, &uses.params[0].uuid);
}
