/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rows say which messages of a list have all that is asked of them, so nobody knows beforehand whose content will be read: none, as a rule;
 * all, where texts are asked for or Apache James wrote the rows. Two in a row are taken for all.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "mailbox/email/emails.h"
#include "mailbox/message/content_ahead.h"

struct ph_emails_ahead {
    struct ph_mailboxes *mailboxes;
    struct ph_email *end;
    struct ph_email *next; /* behind the one that was opened last; NULL: none was */
    struct ph_content_ahead content;
};

struct ph_emails_ahead *ph_emails_ahead_new(struct ph_mailboxes *mailboxes, struct ph_email *emails,
                                            size_t count)
{
    struct ph_emails_ahead *ahead = ph_zalloc(sizeof *ahead);
    ahead->mailboxes = mailboxes;
    ahead->end = emails + count;
    return ahead;
}

void ph_emails_ahead_free(struct ph_emails_ahead **ahead)
{
    if (*ahead != NULL) {
        ph_content_ahead_fini(&(*ahead)->content);
        free(*ahead);
        *ahead = NULL;
    }
}

static int fetch_from(struct ph_emails_ahead *ahead, struct ph_email *first, struct ph_error *err)
{
    struct ph_message_row *rows[PH_MESSAGES_AT_ONCE];
    unsigned count = 0;
    for (struct ph_email *email = first; email < ahead->end && count < PH_MESSAGES_AT_ONCE; email++) {
        if (email->mailbox_count > 0) {
            rows[count++] = &email->row;
        }
    }
    return ph_content_ahead_fill(&ahead->content, ahead->mailboxes, rows, count, err);
}

int ph_emails_ahead_open(struct ph_emails_ahead *ahead, struct ph_email *email,
                         struct ph_message_reader *out_reader, struct ph_error *err)
{
    const bool is_next = email == ahead->next;
    ahead->next = email + 1;
    *out_reader = (struct ph_message_reader){.size = 0};
    if (ph_content_ahead_take(&ahead->content, &email->id, out_reader)) {
        return PH_OK;
    }
    int result = is_next && ahead->mailboxes->caps.has_remote_reads ? fetch_from(ahead, email, err) : PH_OK;
    if (result != PH_OK || ph_content_ahead_take(&ahead->content, &email->id, out_reader)) {
        return result;
    }
    return ph_email_open(ahead->mailboxes, email, PH_MESSAGE_WHOLE, out_reader, err);
}
