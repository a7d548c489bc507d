/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/state/logged.h"

#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "jmap/core/accounts.h"

enum { VIEW_BYTES = 4, STATE_BYTES_MAX = VIEW_BYTES + PH_CHANGE_POSITION_BYTES_MAX };

bool ph_jmap_uses_change_log(const struct ph_jmap *jmap)
{
    return ph_change_log_is_trusted(jmap->mailboxes);
}

bool ph_jmap_is_logged_state(const char *state)
{
    return state[0] == 'l';
}

static void keep_position(struct ph_jmap_request *request, const struct ph_change_position *position)
{
    request->position = ph_alloc(sizeof *position);
    *request->position = *position;
}

int ph_jmap_read_position(struct ph_jmap_call *call)
{
    struct ph_jmap_request *request = call->request;
    struct ph_change_position position;
    if (request->position != NULL || !ph_jmap_uses_change_log(request->jmap)) {
        return PH_OK;
    }
    PH_TRY(ph_change_log_position(request->jmap->mailboxes, request->owner, &position, call->err));
    keep_position(request, &position);
    return PH_OK;
}

/* Hashes the set of mailboxes that the user can see in a shared account. Sharing is not logged, so a state ends when it changes. */
static int read_view(struct ph_jmap_call *call, uint32_t *out_view)
{
    const struct ph_jmap_folders *folders = NULL;
    *out_view = 0;
    if (ph_jmap_is_own_account(call->request)) {
        return PH_OK;
    }
    PH_TRY(ph_jmap_read_folders(call, &folders));
    for (size_t i = 0; i < folders->count; i++) {
        *out_view += (uint32_t)ph_jmap_folder_hash(&folders->mailboxes[i].id);
    }
    return PH_OK;
}

static const char *format(const struct ph_change_position *position, uint32_t view, struct ph_arena *arena)
{
    PH_LOCAL_BUF(bytes, STATE_BYTES_MAX);
    PH_LOCAL_BUF(text, (size_t)2 * STATE_BYTES_MAX);
    for (unsigned i = 0; i < VIEW_BYTES; i++) {
        ph_buf_byte(&bytes, (uint8_t)(view >> (8 * i)));
    }
    ph_change_position_encode(position, &bytes);
    ph_buf_byte(&text, 'l');
    ph_jmap_put_base64(ph_buf_view(&bytes), &text);
    return ph_arena_strdup(arena, ph_buf_view(&text));
}

bool ph_jmap_parse_logged_state(const char *state, struct ph_change_position *out_position,
                                uint32_t *out_view)
{
    const struct ph_bytes text = ph_bytes_from(ph_bytes_str(state), 1);
    PH_LOCAL_BUF(bytes, text.len + 4);
    const bool is_state =
        ph_jmap_is_logged_state(state) && text.len < (size_t)2 * STATE_BYTES_MAX &&
        ph_jmap_take_base64(text, &bytes) && bytes.len > VIEW_BYTES &&
        ph_change_position_decode(ph_bytes_from(ph_buf_view(&bytes), VIEW_BYTES), out_position);
    *out_view = 0;
    for (unsigned i = 0; is_state && i < VIEW_BYTES; i++) {
        *out_view |= (uint32_t)bytes.ptr[i] << (8 * i);
    }
    return is_state;
}

int ph_jmap_logged_state(struct ph_jmap_call *call, const char **out_state)
{
    uint32_t view = 0;
    PH_TRY(ph_jmap_read_position(call));
    PH_TRY(read_view(call, &view));
    *out_state = format(call->request->position, view, &call->arena);
    return PH_OK;
}

/* Removes the changes in mailboxes that are not among FOLDERS. */
static void keep_shared(const struct ph_jmap_folders *folders, struct ph_change_page *page)
{
    size_t kept = 0;
    size_t count = 0;
    for (size_t i = 0; i < page->count_with_later; i++) {
        size_t at = 0;
        while (at < folders->count && !ph_uuid_eq(&folders->mailboxes[at].id, &page->changes[i].mailbox)) {
            at++;
        }
        if (at < folders->count) {
            page->changes[kept++] = page->changes[i];
            count += i < page->count ? 1 : 0;
        }
    }
    page->count = count;
    page->count_with_later = kept;
}

int ph_jmap_read_log(struct ph_jmap_call *call, const char *since, size_t max, bool keeps_folders,
                     struct ph_change_page *out_page, const char **out_state)
{
    struct ph_jmap_request *request = call->request;
    struct ph_change_position position;
    uint32_t old_view = 0;
    uint32_t view = 0;
    *out_page = (struct ph_change_page){0};
    if (!ph_jmap_uses_change_log(request->jmap) || !ph_jmap_parse_logged_state(since, &position, &old_view)) {
        return ph_jmap_refuse(call, "cannotCalculateChanges",
                              "sinceState is not a valid state for this account");
    }
    const int result = ph_change_log_read(request->jmap->mailboxes, request->owner, &position, max,
                                          &call->arena, out_page, call->err);
    if (result == PH_ELIMIT) {
        return ph_jmap_refuse(call, "cannotCalculateChanges",
                              "the state is too old, or is not of this account");
    }
    PH_TRY(result);
    if (!keeps_folders) {
        ph_jmap_forget_folders(request);
        if (!out_page->has_more) {
            keep_position(request, &out_page->next);
        }
    }
    PH_TRY(read_view(call, &view));
    if (view != old_view) {
        return ph_jmap_refuse(call, "cannotCalculateChanges", "the set of shared mailboxes has changed");
    }
    if (!ph_jmap_is_own_account(request)) {
        keep_shared(request->folders, out_page);
    }
    *out_state = format(&out_page->next, view, &call->arena);
    return PH_OK;
}
