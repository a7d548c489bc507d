/* SPDX-License-Identifier: Apache-2.0 */
/*
 * BODY and TEXT, as far as the index of texts can answer (mailbox/fts/text_index.h): it knows of many messages that they do not have a word, and
 * then nobody reads them. The others stay unknown.
 */
#include "imap/search/search.h"

#include "base/mem.h"

enum {
    STEP_MESSAGES = 4096,
    WORTH_MESSAGES = 50, /* read by one search: then the mailbox is to be in the index */
};

struct ph_imap_asking {
    struct ph_grams_asked texts[PH_IMAP_TEXT_KEYS_MAX];
    uint32_t next;    /* the number to ask for */
    uint32_t lacking; /* messages that are to be read, and that the index does not know */
};

struct ph_imap_asking *ph_imap_asking_new(const struct ph_imap_search_needs *needs)
{
    struct ph_imap_asking *asking = ph_zalloc(sizeof *asking);
    for (unsigned i = 0; i < needs->text_count; i++) {
        ph_grams_ask(needs->texts[i], &asking->texts[i]);
    }
    asking->next = 1;
    return asking;
}

struct answering {
    struct ph_imap_session *session;
    struct ph_imap_searching *searching;
    uint32_t number; /* of the next message */
    uint32_t last;
};

static void count_lacking(struct answering *answering)
{
    struct ph_imap_searching *searching = answering->searching;
    searching->asking->lacking += searching->truths[answering->number - 1] == PH_IMAP_UNKNOWN ? 1 : 0;
    answering->number++;
}

static void take(const struct ph_text_known *known, void *ctx)
{
    struct answering *answering = ctx;
    struct ph_imap_searching *searching = answering->searching;
    const struct ph_view_message *message = NULL;
    while (answering->number <= answering->last &&
           (message = ph_view_at(answering->session->view, answering->number))->uid < known->uid) {
        count_lacking(answering);
    }
    if (answering->number > answering->last || message->uid != known->uid ||
        !ph_uuid_eq(&message->id, &known->message)) {
        return;
    }
    uint8_t *truth = &searching->truths[answering->number - 1];
    if (*truth == PH_IMAP_UNKNOWN) {
        struct ph_imap_absent absent;
        for (unsigned i = 0; i < searching->needs.text_count; i++) {
            const struct ph_grams_asked *text = &searching->asking->texts[i];
            absent.header[i] = !ph_grams_may_have(&known->header, text);
            absent.body[i] = !ph_grams_may_have(&known->body, text);
        }
        struct ph_imap_facts facts = ph_imap_facts_of(answering->session, searching, answering->number);
        facts.absent = &absent;
        *truth = (uint8_t)ph_imap_search_judge(searching->search->key, &facts);
    }
    answering->number++;
}

bool ph_imap_asking_step(struct ph_conn *conn, struct ph_imap_session *session,
                         struct ph_imap_searching *searching)
{
    struct ph_imap_asking *asking = searching->asking;
    struct ph_mailboxes *mailboxes = ph_imap_context_of(conn)->mailboxes;
    const struct ph_uuid *mailbox = &ph_view_mailbox(session->view)->id;
    if (asking->next <= searching->count) {
        uint32_t left = searching->count - asking->next;
        unsigned stride = ph_imap_search_stride(&searching->needs, STEP_MESSAGES);
        struct answering answering = {
            .session = session,
            .searching = searching,
            .number = asking->next,
            .last = asking->next + (left < stride ? left : stride - 1),
        };
        ph_text_index_ask(mailboxes, mailbox, ph_view_at(session->view, answering.number)->uid,
                          ph_view_at(session->view, answering.last)->uid, take, &answering);
        while (answering.number <= answering.last) {
            count_lacking(&answering);
        }
        asking->next = answering.last + 1;
        return false;
    }
    if (asking->lacking >= WORTH_MESSAGES) {
        ph_text_index_want(mailboxes, mailbox);
    }
    return true;
}
