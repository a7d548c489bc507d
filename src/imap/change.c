/* SPDX-License-Identifier: Apache-2.0 */
#include "imap/change.h"

#include <stdlib.h>

#include "base/mem.h"

static void change_done(struct ph_view_write *write, int result)
{
    struct ph_conn *conn = write->ctx;
    struct ph_imap_session *session = ph_conn_session(conn);
    struct ph_imap_change *change = session->work;
    change->result = result;
    ph_imap_resume(conn);
}

struct ph_imap_change *ph_imap_change_new(struct ph_conn *conn, struct ph_imap_session *session,
                                          ph_imap_continue *resume)
{
    struct ph_imap_change *change = ph_alloc(sizeof *change);
    *change = (struct ph_imap_change){
        .write = {.done = change_done, .ctx = conn, .arena = &session->arena},
    };
    session->work = change;
    session->work_free = free;
    session->resume = resume;
    return change;
}

enum ph_step ph_imap_change_failed(struct ph_conn *conn, struct ph_imap_session *session,
                                   struct ph_imap_change *change)
{
    struct ph_error err = change->write.error;
    if (err.code == PH_OK) {
        ph_fail(&err, change->result, "cannot update the selected mailbox");
    }
    return ph_imap_fail(conn, session, &err);
}

const struct ph_imap_told *ph_imap_told_find(struct ph_imap_session *session, uint32_t uid, uint64_t modseq)
{
    struct ph_imap_told *told = session->told;
    while (told != NULL && told->next != NULL && told->next->ranges[0].first <= uid) {
        told = session->told = told->next;
    }
    if (told == NULL || modseq < told->first_modseq || modseq > told->modseq) {
        return NULL;
    }
    const struct ph_imap_set named = {.ranges = (struct ph_uid_range *)(uintptr_t)told->ranges,
                                      .count = told->count};
    return ph_imap_set_has(&named, uid) && !ph_imap_set_has(&told->modified, uid) ? told : NULL;
}
