/* SPDX-License-Identifier: Apache-2.0 */
/* Checks entries of the email index against imapUidTable. */
#include "base/local.h"
#include "mailbox/email/email_index-private.h"
#include "mailbox/email/threads.h"
#include "mailbox/mailbox-private.h"
#include "store/message/pop3_metadata.h"

/* Returns the row of ENTRY in its own mailbox, or NULL. With NEEDS_THREADS it fills in an unknown thread if the row has it. */
static const struct ph_message_row *find_row(const struct ph_email_rows *rows, struct ph_index_entry *entry,
                                             bool needs_threads, bool *out_is_visible)
{
    const struct ph_message_state *states = NULL;
    const struct ph_message_row *row = NULL;
    const size_t count = ph_email_rows_find(rows, &entry->id, &states);
    for (size_t i = 0; i < count; i++) {
        if (ph_uuid_eq(&states[i].row.mailbox_id, &entry->mailbox)) {
            row = &states[i].row;
            *out_is_visible |= (states[i].kept.flags & PH_FLAG_DELETED) == 0;
            if (needs_threads && !ph_index_entry_has_thread(entry)) {
                (void)ph_thread_of_row(row, &entry->thread);
            }
        }
    }
    return row;
}

/* A message from another datacenter may be listed before its primary row arrives. Its maildrop row came in the same batch as
 * its entry, which distinguishes it from a deleted message. */
static int check_listed(struct ph_mailboxes *mailboxes, const struct ph_index_entry *entry,
                        struct ph_arena *arena, bool *out_is_listed, struct ph_error *err)
{
    struct ph_bytes uidl = {NULL, 0};
    struct ph_error trouble = {0};
    int result =
        ph_store_pop3_metadata_uidl(mailboxes->db, &entry->mailbox, &entry->id, arena, &uidl, &trouble);
    *out_is_listed = result == PH_OK;
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(err, result, "%s", trouble.text);
}

/* For a row without an envelope. */
static int read_thread(struct ph_mailboxes *mailboxes, const struct ph_mailbox *list, size_t list_count,
                       struct ph_index_entry *entry, uint64_t uid, struct ph_error *err)
{
    struct ph_roll_message message = {.id = entry->id, .uid = uid};
    const struct ph_roll roll = {.list = &message, .count = 1};
    for (size_t i = 0; i < list_count; i++) {
        if (ph_uuid_eq(&list[i].id, &entry->mailbox)) {
            return ph_threads_find(mailboxes, &list[i], &roll, &entry->thread, err);
        }
    }
    return PH_OK;
}

int ph_email_index_verify(struct ph_mailboxes *mailboxes, const struct ph_mailbox *list, size_t list_count,
                          struct ph_index_entry *entries, size_t count, bool needs_threads,
                          struct ph_email_rows *rows, bool *out_is_visible, struct ph_error *err)
{
    struct ph_uuid ids[PH_INDEX_VERIFY_MAX];
    struct ph_uuid holders[PH_INDEX_VERIFY_MAX];
    PH_LOCAL_ARENA(arena);
    if (count == 0) {
        return PH_OK;
    }
    for (size_t i = 0; i < count; i++) {
        ids[i] = entries[i].id;
        holders[i] = entries[i].mailbox;
        out_is_visible[i] = false;
    }
    PH_TRY(ph_email_rows_load(rows, mailboxes->db, ids, count, holders, err));
    for (size_t i = 0; i < count; i++) {
        const struct ph_message_row *row = find_row(rows, &entries[i], needs_threads, &out_is_visible[i]);
        const bool lacks_thread = needs_threads && !ph_index_entry_has_thread(&entries[i]);
        if (row != NULL && lacks_thread) {
            PH_TRY(read_thread(mailboxes, list, list_count, &entries[i], row->uid, err));
        } else if (row == NULL && !lacks_thread && mailboxes->caps.writes_arrive_late) {
            PH_TRY(check_listed(mailboxes, &entries[i], &arena, &out_is_visible[i], err));
        }
    }
    return PH_OK;
}
