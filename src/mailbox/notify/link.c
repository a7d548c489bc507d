/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/notify/link.h"

#include <stdlib.h>

static int compare_changes(const void *a, const void *b)
{
    return memcmp(((const struct ph_hint *)a)->id.b, ((const struct ph_hint *)b)->id.b, PH_UUID_BYTES);
}

size_t ph_backlog_add(struct ph_backlog *backlog, struct ph_hint *changes, size_t count)
{
    struct ph_hint_batch *batch = NULL;
    size_t added = 0;
    if (count > 1) {
        qsort(changes, count, sizeof *changes, compare_changes);
    }
    for (size_t i = 0; i < count; i++) {
        if (batch != NULL && ph_uuid_eq(&changes[i].id, &changes[i - 1].id)) {
            batch->changes[batch->count - 1].kinds |= changes[i].kinds;
            continue;
        }
        if (batch == NULL || batch->count == PH_DATAGRAM_CHANGES_MAX) {
            batch = &backlog->batches[++backlog->last % PH_BACKLOG_BATCHES];
            batch->count = 0;
        }
        batch->changes[batch->count++] = changes[i];
        added++;
    }
    return added;
}

void ph_link_init(struct ph_link *link, const struct ph_backlog *backlog)
{
    *link = (struct ph_link){.first = backlog->last + 1,
                             .next = backlog->last + 1,
                             .echo_min = backlog->counter + 1,
                             .owes_reply = true};
}

unsigned ph_link_receive(struct ph_link *link, const struct ph_datagram *datagram, uint64_t now_us)
{
    unsigned outcome = 0;
    if (datagram->counter <= link->counter) {
        return PH_LINK_REPLAYED;
    }
    link->counter = datagram->counter;
    if (datagram->echo < link->echo_min) {
        link->owes_reply = true;
        return 0;
    }
    link->heard_us = now_us;
    if ((datagram->flags & PH_DATAGRAM_RESEND) != 0 && datagram->expected < link->next) {
        link->next = datagram->expected;
    }
    if (link->expected < datagram->oldest) {
        outcome |= link->expected == 0 ? PH_LINK_CONNECTED : PH_LINK_LOST;
        link->expected = datagram->oldest;
        link->owes_reply = true;
    }
    if (datagram->sequence != 0 && datagram->sequence == link->expected) {
        outcome |= PH_LINK_DELIVER;
        link->expected++;
    }
    /* Go-back-N hardly advances on a path that reorders bursts, and a loss costs only one round of polling. */
    if (link->expected <= datagram->last && link->gap_us != 0 &&
        now_us - link->gap_us >= PH_LINK_SILENCE_US) {
        outcome |= PH_LINK_LOST;
        link->expected = datagram->last + 1;
    }
    link->has_gap = link->expected <= datagram->last;
    link->gap_us = !link->has_gap ? 0 : link->gap_us != 0 ? link->gap_us : now_us;
    link->current_us = link->has_gap ? link->current_us : now_us;
    return outcome;
}

bool ph_link_send(struct ph_link *link, struct ph_backlog *backlog, uint64_t now_us, struct ph_datagram *out)
{
    const uint64_t kept = backlog->last < PH_BACKLOG_BATCHES ? 1 : backlog->last - PH_BACKLOG_BATCHES + 1;
    const uint64_t oldest = kept > link->first ? kept : link->first;
    const bool asks = link->has_gap && now_us - link->asked_us >= PH_LINK_RESEND_US;
    link->next = link->next < oldest ? oldest : link->next;
    const bool has_batch = link->next <= backlog->last;
    if (!has_batch && !asks && !link->owes_reply && now_us - link->sent_us < PH_LINK_HEARTBEAT_US) {
        return false;
    }
    out->batch.count = 0;
    out->sequence = has_batch ? link->next++ : 0;
    if (has_batch) {
        out->batch = backlog->batches[out->sequence % PH_BACKLOG_BATCHES];
    }
    out->counter = ++backlog->counter;
    out->flags = asks ? PH_DATAGRAM_RESEND : 0;
    out->echo = link->counter;
    out->expected = link->expected;
    out->oldest = oldest;
    out->last = link->next - 1;
    if (asks) {
        link->asked_us = now_us;
        link->has_gap = false; /* the next datagram shows whether it remains */
    }
    link->owes_reply = false;
    link->sent_us = now_us;
    return true;
}

bool ph_link_is_current(const struct ph_link *link, uint64_t now_us)
{
    return link->current_us != 0 && now_us - link->current_us < PH_LINK_SILENCE_US;
}
