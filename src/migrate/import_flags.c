/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Messages that are to have the same flags are changed together: who marked all as read before the move would else cost a
 * commit for each message. The number is written behind: whoever is interrupted in between does it again.
 */
#include "migrate/import_flags.h"

#include <stdlib.h>

#include "base/mem.h"
#include "mailbox/message/copy.h"

static const struct ph_access administrator = {.is_administrator = true};

static uint64_t hash_word(struct ph_bytes word)
{
    uint64_t hash = UINT64_C(14695981039346656037);
    for (size_t i = 0; i < word.len; i++) {
        hash = (hash ^ (uint8_t)ph_ascii_lower((char)word.ptr[i])) * UINT64_C(1099511628211);
    }
    return hash ^ hash >> 29;
}

int64_t ph_import_flags_number(const struct ph_message_kept *kept)
{
    /* \Recent goes with the first who looks. */
    uint64_t number = kept->flags & ~(unsigned)PH_FLAG_RECENT;
    struct ph_bytes rest = kept->keywords;
    while (rest.len > 0) {
        struct ph_bytes word = ph_bytes_next_word(&rest);
        number += word.len > 0 ? hash_word(word) << 6 : 0;
    }
    return (int64_t)(number & INT64_MAX);
}

static bool is_alike(const struct ph_import_flags *a, const struct ph_import_flags *b)
{
    unsigned different = (a->now.flags ^ b->now.flags) & ~(unsigned)PH_FLAG_RECENT;
    return different == 0 && a->is_matched == b->is_matched && ph_bytes_eq(a->now.keywords, b->now.keywords);
}

static int remember(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                    const struct ph_import_flags *list, size_t count, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    for (size_t i = 0; i < count; i++) {
        const struct ph_imported now = {list[i].before.message_id, true, ph_import_flags_number(&list[i].now),
                                        list[i].before.origin};
        if (list[i].is_matched) {
            ph_store_imported_add(&plan, &mailbox->id, list[i].key, &now);
        } else if (!list[i].before.has_flags || list[i].before.flags != now.flags) {
            ph_store_imported_set_flags(&plan, &mailbox->id, list[i].key, &now);
        }
    }
    int result = plan.count > 0 ? ph_db_apply(ph_mailboxes_db(mailboxes), &plan, err) : PH_OK;
    ph_arena_fini(&arena);
    return result;
}

int ph_import_flags_take(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                         struct ph_import_flags *list, size_t count, struct ph_error *err)
{
    struct ph_uuid *ids = ph_alloc((count + 1) * sizeof *ids);
    int result = PH_OK;
    for (size_t i = 0; i < count; i++) {
        list[i].has_changed =
            list[i].before.has_flags && list[i].before.flags != ph_import_flags_number(&list[i].now);
    }
    bool *is_done = ph_zalloc(count + 1);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        size_t alike = 0;
        for (size_t k = i; k < count && list[i].has_changed && !is_done[i]; k++) {
            if (list[k].has_changed && !is_done[k] && is_alike(&list[i], &list[k])) {
                ids[alike++] = list[k].before.message_id;
                is_done[k] = k != i;
            }
        }
        size_t found = 0;
        if (alike > 0) {
            result = ph_message_set_flags(mailboxes, &administrator, mailbox, ids, alike,
                                          list[i].is_matched ? PH_FLAGS_ADD : PH_FLAGS_REPLACE,
                                          list[i].now.flags, list[i].now.keywords, &found, err);
        }
    }
    free(is_done);
    free(ids);
    return result == PH_OK ? remember(mailboxes, mailbox, list, count, err) : result;
}
