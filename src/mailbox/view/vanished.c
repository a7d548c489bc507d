/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which messages are gone (RFC 7162 section 3.2.5.1): of those that the log says went since, the UIDs that no message has.
 * Where the log does not reach back so far, all UIDs of which the client may know and which no message has: more than went
 * since, which it is to bear.
 */
#include "mailbox/message/expunge_log.h"
#include "mailbox/view/session.h"

struct finding {
    struct ph_arena *arena;
    struct ph_uid_range *list;
    size_t count;
};

static void add(struct finding *finding, uint32_t first, uint32_t last)
{
    if (first > last) {
        return;
    }
    size_t count = finding->count;
    if (count > 0 && finding->list[count - 1].last == first - 1) {
        finding->list[count - 1].last = last;
        return;
    }
    if ((count & (count - 1)) == 0) {
        struct ph_uid_range *more =
            ph_arena_alloc(finding->arena, (count == 0 ? 1 : count * 2) * sizeof *more);
        if (count > 0) {
            memcpy(more, finding->list, count * sizeof *more);
        }
        finding->list = more;
    }
    finding->list[finding->count++] = (struct ph_uid_range){first, last};
}

/* Those from FIRST to LAST that no message has. */
static void add_absent(struct finding *finding, const struct ph_view_list *list, uint32_t first,
                       uint32_t last)
{
    uint32_t end = ph_view_list_count(list);
    uint32_t next = first;
    for (uint32_t at = ph_view_list_find(list, first); at < end; at++) {
        uint32_t uid = ph_view_list_at(list, at)->uid;
        if (uid > last) {
            break;
        }
        add(finding, next, uid - 1);
        next = uid + 1;
    }
    add(finding, next, last);
}

/* What is in both lists, each in order. */
static void add_absent_of_both(struct finding *finding, const struct ph_view_list *list,
                               const struct ph_uid_range *known, size_t known_count,
                               const struct ph_uid_range *gone, size_t gone_count)
{
    size_t i = 0;
    size_t j = 0;
    while (i < known_count && j < gone_count) {
        uint32_t first = known[i].first > gone[j].first ? known[i].first : gone[j].first;
        uint32_t last = known[i].last < gone[j].last ? known[i].last : gone[j].last;
        if (first <= last) {
            add_absent(finding, list, first, last);
        }
        if (known[i].last < gone[j].last) {
            i++;
        } else {
            j++;
        }
    }
}

int ph_view_vanished(struct ph_view_session *session, uint64_t modseq, const struct ph_uid_range *known,
                     size_t known_count, struct ph_arena *arena, struct ph_uid_range **out_ranges,
                     size_t *out_count, struct ph_error *err)
{
    struct ph_uid_range all = {1, session->uid_next - 1};
    struct ph_uid_range *gone = &all;
    size_t gone_count = session->uid_next > 1 ? 1 : 0;
    struct finding finding = {.arena = arena};
    /* A MODSEQ that was never told is of another time: before the store was restored from a backup. */
    if (modseq <= session->highest_modseq) {
        struct ph_expunge_log log;
        int result =
            ph_expunge_log_read(session->mailboxes, &session->view->mailbox, modseq, arena, &log, err);
        if (result != PH_OK) {
            return result;
        }
        gone = log.is_whole ? log.ranges : gone;
        gone_count = log.is_whole ? log.count : gone_count;
    }
    if (known == NULL) {
        static const struct ph_uid_range every = {1, UINT32_MAX};
        known = &every;
        known_count = 1;
    }
    add_absent_of_both(&finding, session->seen, known, known_count, gone, gone_count);
    *out_ranges = finding.list;
    *out_count = finding.count;
    return PH_OK;
}
