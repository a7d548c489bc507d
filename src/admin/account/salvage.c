/* SPDX-License-Identifier: Apache-2.0 */
/* Each salvaged page reads the whole mailbox, because only the damaged table is ordered by UID. */
#include "admin/account/salvage.h"

#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"

int ph_salvage_listing(const struct ph_admin *admin, const struct ph_uuid *mailbox,
                       struct ph_pop3_entry **out_entries, size_t *out_count, struct ph_pop3_uidls *out_uidls,
                       struct ph_error *err)
{
    const int result =
        ph_listing_read(admin->mailboxes, mailbox, SIZE_MAX, out_entries, out_count, out_uidls, NULL, err);
    if (result != PH_ECORRUPT || !ph_db_traits(admin->db)->is_local) {
        return result;
    }
    for (size_t max = PH_MESSAGE_PAGE_ROWS; *out_entries == NULL; max *= 4) {
        PH_LOCAL_HEAP struct ph_uuid *ids = ph_alloc(max * sizeof *ids);
        size_t count = 0;
        PH_TRY(ph_store_message_id_first(admin->db, mailbox, ids, max, &count, err));
        if (count < max) {
            *out_entries = ph_zalloc(max * sizeof **out_entries);
            *out_count = count;
            for (size_t i = 0; i < count; i++) {
                (*out_entries)[i].message_id = ids[i];
            }
        }
    }
    return PH_OK;
}

static int compare_uids(const void *one, const void *other)
{
    const uint64_t a = ((const struct ph_message_listed *)one)->uid;
    const uint64_t b = ((const struct ph_message_listed *)other)->uid;
    return (a > b) - (a < b);
}

/* PAGE is only scratch space. */
static bool is_listed(const struct ph_admin *admin, const struct ph_mailbox *mailbox, uint64_t uid,
                      struct ph_message_page *page)
{
    PH_LOCAL_ARENA(arena);
    (void)!ph_store_message_id_page(admin->db, &mailbox->id, uid - 1, &arena, page, &(struct ph_error){0});
    return page->count > 0;
}

int ph_salvage_page(const struct ph_admin *admin, const struct ph_mailbox *mailbox, uint64_t after,
                    struct ph_arena *arena, struct ph_message_page *page, struct ph_error *err)
{
    static const struct ph_access administrator = {.is_administrator = true};
    PH_LOCAL_HEAP struct ph_pop3_entry *entries = NULL;
    PH_LOCAL(ph_pop3_uidls_free) struct ph_pop3_uidls uidls = {0};
    size_t count = 0;
    PH_TRY(ph_salvage_listing(admin, &mailbox->id, &entries, &count, &uidls, err));
    PH_LOCAL_HEAP struct ph_message_listed *found = ph_zalloc((count + 1) * sizeof *found);
    size_t found_count = 0;
    for (size_t i = 0; i < count; i++) {
        struct ph_message message;
        const int result =
            ph_message_get(admin->mailboxes, &administrator, mailbox, &entries[i].message_id, &message, err);
        PH_TRY(result == PH_ECORRUPT || result == PH_ENOTFOUND ? PH_OK : result);
        if (result == PH_OK && message.uid > after) {
            const char *uidl = ph_pop3_uidls_find(&uidls, i);
            found[found_count++] =
                (struct ph_message_listed){.uid = message.uid,
                                           .message_id = entries[i].message_id,
                                           .kept.uidl = ph_bytes_str(uidl != NULL ? uidl : ""),
                                           .internal_date_ms = message.internal_date_ms};
        }
    }
    qsort(found, found_count, sizeof *found, compare_uids);
    count = 0;
    while (count < found_count && count < PH_MESSAGE_PAGE_ROWS &&
           (count == 0 || !is_listed(admin, mailbox, found[count].uid, page))) {
        count++;
    }
    for (page->count = 0; page->count < count; page->count++) {
        page->list[page->count] = found[page->count];
        page->list[page->count].kept.uidl = ph_arena_bytes(arena, found[page->count].kept.uidl);
    }
    return PH_OK;
}
