/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the UIDs and MODSEQs of messages in the view of their mailbox, for a caller that has just added them.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "mailbox/view/views.h"

static int compare_ids(const void *a, const void *b)
{
    return memcmp((*(const struct ph_uuid *const *)a)->b, (*(const struct ph_uuid *const *)b)->b,
                  PH_UUID_BYTES);
}

int ph_view_numbers_find(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                         const struct ph_uuid *ids, size_t count, struct ph_numbers *out_numbers,
                         struct ph_error *err)
{
    return ph_view_numbers_find_exact(mailboxes, mailbox, ids, NULL, count, out_numbers, err);
}

int ph_view_numbers_find_exact(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                               const struct ph_uuid *ids, const uint64_t *keys, size_t count,
                               struct ph_numbers *out_numbers, struct ph_error *err)
{
    struct ph_view *view;
    memset(out_numbers, 0, count * sizeof *out_numbers);
    int result = ph_views_get(mailboxes, mailbox, &view, err);
    if (result != PH_OK) {
        return result;
    }
    pthread_mutex_lock(&view->lock);
    struct ph_view_list *list = ph_view_list_ref(view->list);
    pthread_mutex_unlock(&view->lock);
    const struct ph_uuid **wanted = ph_alloc((count + 1) * sizeof(void *));
    for (size_t i = 0; i < count; i++) {
        wanted[i] = &ids[i];
    }
    qsort(wanted, count, sizeof(void *), compare_ids);
    const struct ph_view_message *message;
    for (struct ph_view_cursor at = ph_view_list_first(list); (message = ph_view_cursor_get(&at)) != NULL;
         ph_view_cursor_next(&at)) {
        const struct ph_uuid *id = &message->id;
        const struct ph_uuid *const *found = bsearch(&id, wanted, count, sizeof(void *), compare_ids);
        if (found != NULL && (keys == NULL || keys[*found - ids] == message->key)) {
            out_numbers[*found - ids] = (struct ph_numbers){message->uid, message->modseq};
        }
    }
    free(wanted);
    ph_view_list_unref(&list);
    ph_views_release(mailboxes->views, view);
    return PH_OK;
}
