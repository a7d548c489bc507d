/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/state/comparison.h"

#include <stdlib.h>
#include <xxhash.h>

#include "jmap/core/accounts.h"
#include "jmap/state/sketch.h"
#include "jmap/state/state.h"
#include "mailbox/email/roll.h"
#include "mailbox/message/expunge_log.h"

static const uint64_t SPREAD = UINT64_C(0x9E3779B97F4A7C15);

bool ph_jmap_has_log(const struct ph_jmap *jmap)
{
    return ph_mailboxes_have_log(jmap->mailboxes);
}

static int by_id(const void *a, const void *b)
{
    return memcmp(((const struct ph_jmap_seen *)a)->id.b, ((const struct ph_jmap_seen *)b)->id.b,
                  PH_UUID_BYTES);
}

/* Every message once; of one in several mailboxes the sum says in which. */
static void see_all(struct ph_jmap_mail *mail)
{
    struct ph_arena *arena = &mail->arena;
    size_t room = 1;
    size_t count = 0;
    size_t kept = 0;
    if (mail->seen != NULL) {
        return;
    }
    for (size_t i = 0; i < mail->folders->count; i++) {
        room += mail->rolls[i].count;
    }
    struct ph_jmap_seen *list = ph_arena_alloc(arena, room * sizeof *list);
    for (size_t i = 0; i < mail->folders->count; i++) {
        const struct ph_uuid *mailbox = &mail->folders->list[i].mailbox->id;
        for (size_t at = 0; at < mail->rolls[i].count; at++) {
            const struct ph_roll_message *message = &mail->rolls[i].list[at];
            if (ph_jmap_is_visible(message)) {
                uint64_t what =
                    XXH3_64bits_withSeed(message->keywords.ptr, message->keywords.len, message->flags);
                list[count++] = (struct ph_jmap_seen){
                    message->id, XXH3_64bits_withSeed(mailbox->b, PH_UUID_BYTES, what) * SPREAD};
            }
        }
    }
    if (count > 0) {
        qsort(list, count, sizeof *list, by_id);
    }
    for (size_t i = 0; i < count; i++) {
        if (kept > 0 && by_id(&list[kept - 1], &list[i]) == 0) {
            list[kept - 1].what += list[i].what;
        } else {
            list[kept++] = list[i];
        }
    }
    mail->seen = list;
    mail->seen_count = kept;
}

/* "s" and the sketch. */
static const char *state_of(const struct ph_jmap_seen *list, size_t count, struct ph_arena *arena)
{
    struct ph_jmap_sketch sketch;
    struct ph_buf text = PH_BUF(sizeof sketch * 2);
    ph_jmap_sketch_make(list, count, &sketch);
    ph_buf_byte(&text, 's');
    ph_jmap_put_base64(ph_bytes_of(&sketch, sizeof sketch), &text);
    const char *state = ph_arena_strdup(arena, ph_buf_view(&text));
    ph_buf_fini(&text);
    return state;
}

const char *ph_jmap_contents_state(struct ph_jmap_mail *mail)
{
    see_all(mail);
    if (mail->state == NULL) {
        mail->state = state_of(mail->seen, mail->seen_count, &mail->arena);
    }
    return mail->state;
}

/* Who sees another's account may see less of it than others do, and has states of his own. */
static struct ph_bytes viewer(struct ph_jmap_call *call)
{
    const struct ph_jmap_request *request = call->request;
    return ph_jmap_is_own_account(request)
               ? request->owner.text
               : ph_bytes_str(ph_arena_printf(&call->arena, "%.*s %s", (int)request->access.user.text.len,
                                              (const char *)request->access.user.text.ptr, request->account));
}

void ph_jmap_remember(struct ph_jmap_call *call, struct ph_jmap_mail *mail)
{
    struct ph_jmap_snapshots *snapshots = call->request->jmap->snapshots;
    struct ph_bytes key = viewer(call);
    const char *state = ph_jmap_contents_state(mail);
    if (!ph_jmap_snapshots_have(snapshots, key, state)) {
        ph_jmap_snapshots_put(snapshots, key, state, mail->seen, mail->seen_count);
    }
}

/* What a client has who took the changes so far: a state that no mailbox ever had. */
static const char *remember_between(struct ph_jmap_call *call, const struct ph_jmap_seen *list, size_t count)
{
    const char *state = state_of(list, count, &call->arena);
    ph_jmap_snapshots_put(call->request->jmap->snapshots, viewer(call), state, list, count);
    return state;
}

static bool take_sketch(const char *state, struct ph_jmap_sketch *out_sketch)
{
    struct ph_buf octets = PH_BUF(sizeof *out_sketch + 4);
    bool is_sketch = state[0] == 's' && strlen(state) < 2 * sizeof *out_sketch &&
                     ph_jmap_take_base64(ph_bytes_str(state + 1), &octets) &&
                     octets.len == sizeof *out_sketch;
    if (is_sketch) {
        memcpy(out_sketch, octets.ptr, sizeof *out_sketch);
    }
    ph_buf_fini(&octets);
    return is_sketch;
}

/* What there was in a state of which nothing is known here: what there is, but for the difference. False: that is too much. */
static bool recover(struct ph_jmap_call *call, const struct ph_jmap_mail *mail, const char *since,
                    struct ph_jmap_seen **out_before, size_t *out_count)
{
    struct ph_jmap_sketch then;
    struct ph_jmap_sketch now;
    struct ph_jmap_seen different[PH_JMAP_SKETCH_MAX];
    size_t different_count;
    size_t count = 0;
    if (!take_sketch(since, &then)) {
        return false;
    }
    ph_jmap_sketch_make(mail->seen, mail->seen_count, &now);
    if (!ph_jmap_sketch_compare(&then, &now, different, &different_count)) {
        return false;
    }
    struct ph_jmap_seen *before =
        ph_arena_alloc(&call->arena, (mail->seen_count + different_count + 1) * sizeof *before);
    bool is_there[PH_JMAP_SKETCH_MAX] = {false};
    for (size_t i = 0; i < mail->seen_count; i++) {
        bool is_new = false;
        for (size_t at = 0; at < different_count; at++) {
            if (ph_jmap_sketch_has_same(&different[at], &mail->seen[i])) {
                is_new = true;
                is_there[at] = true;
            }
        }
        if (!is_new) {
            before[count++] = mail->seen[i];
        }
    }
    for (size_t at = 0; at < different_count; at++) {
        if (!is_there[at]) {
            before[count++] = different[at];
        }
    }
    if (count > 0) {
        qsort(before, count, sizeof *before, by_id);
    }
    *out_before = before;
    *out_count = count;
    return true;
}

int ph_jmap_compare(struct ph_jmap_call *call, struct ph_jmap_mail *mail, const char *since, size_t max,
                    void (*each)(void *ctx, const struct ph_uuid *id, enum ph_jmap_difference difference),
                    void *ctx, const char **out_state)
{
    struct ph_jmap_seen *before;
    size_t before_count;
    size_t changed = 0;
    *out_state = ph_jmap_contents_state(mail);
    const struct ph_jmap_seen *after = mail->seen;
    size_t count = mail->seen_count;
    if (!ph_jmap_snapshots_get(call->request->jmap->snapshots, viewer(call), since, &call->arena, &before,
                               &before_count) &&
        !recover(call, mail, since, &before, &before_count)) {
        return ph_jmap_refuse(call, "cannotCalculateChanges", "too many changes since this state");
    }
    struct ph_jmap_seen *between = ph_arena_alloc(&call->arena, (before_count + count + 1) * sizeof *between);
    size_t between_count = 0;
    size_t i = 0;
    size_t at = 0;
    while (i < before_count || at < count) {
        int order = i == before_count ? 1 : at == count ? -1 : by_id(&before[i], &after[at]);
        bool differs = order != 0 || before[i].what != after[at].what;
        bool is_told = differs && changed < max;
        if (is_told || order > 0) {
            each(ctx, order < 0 ? &before[i].id : &after[at].id,
                 order < 0    ? PH_JMAP_IS_GONE
                 : order == 0 ? PH_JMAP_IS_OTHER
                 : is_told    ? PH_JMAP_IS_NEW
                              : PH_JMAP_IS_LATER);
        }
        changed += differs ? 1 : 0;
        if (order >= 0 && (is_told || !differs)) {
            between[between_count++] = after[at];
        } else if (order <= 0 && differs && !is_told) {
            between[between_count++] = before[i];
        }
        i += order <= 0 ? 1 : 0;
        at += order >= 0 ? 1 : 0;
    }
    if (changed > max) {
        *out_state = remember_between(call, between, between_count);
    } else {
        ph_jmap_remember(call, mail);
    }
    return PH_OK;
}
