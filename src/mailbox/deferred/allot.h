/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Assigns UIDs and MODSEQs in profile `deferred`, when an IMAP session reads a mailbox that has new messages or changes.
 * docs/internals/uid-assignment.md has the protocol, and the proofs of its four properties, to which comments refer by number.
 */
#ifndef PH_MAILBOX_ALLOT_H
#define PH_MAILBOX_ALLOT_H

#include "mailbox/cluster/allot_rows.h"
#include "mailbox/news.h"
#include "store/cluster/list_floor.h"

/* A batch is one message to Cassandra, and Paxos writes it several times: it gives so many UIDs at most, and counts marks until they name so many
 * messages. One reading makes several. */
enum { PH_ALLOT_BATCH_MAX = 1000, PH_ALLOT_BATCHES_MAX = 50, PH_ALLOT_NAMED_MAX = 20 * PH_ALLOT_BATCH_MAX };

/* Whether a message is one of profile lwt-free that nobody has given numbers: its key is no time of these days, or its MODSEQ is random. Who finds
 * such reads all of the mailbox, and so does who gives them theirs, in the order of their coming. */
bool ph_allot_is_stray(const struct ph_allotment_row *row, const struct ph_allotment *known, uint64_t now_us);

/* Up to which key it is looked for what came. */
uint64_t ph_allot_last_key(const struct ph_mailboxes *mailboxes);

/* Whether a mark is to be counted. */
bool ph_allot_is_due(const struct ph_allotment_row *mark, uint64_t now_us);

/* Whether marks that nobody counted may have gone since the last batch, for they are kept for PH_ALLOTMENT_DAYS, or were never written,
 * under another profile. Then the mailbox is read anew, and the next batch leaves a MODSEQ out, by which all others know that they have to,
 * and mail programs that were away. */
bool ph_allot_is_outdated(const struct ph_mailboxes *mailboxes, const struct ph_allotment *known);

struct ph_allot {
    struct ph_mailboxes *mailboxes;
    const struct ph_uuid *mailbox;
    struct ph_arena *arena;
    /* What was read: by its own row, and messages that due marks name, by key, with the UIDs that are known of them. */
    const struct ph_allotment *known;
    struct ph_allot_rows seen; /* marks among them, as they were then; by key */
    const struct ph_allotted *named;
    size_t named_count;
    uint64_t unnamed_from; /* key of the first due mark left out for PH_ALLOT_NAMED_MAX; 0: none */
    bool has_strays;
    bool has_last_everywhere;   /* the last batch that is known: this process made it and heard so */
    uint64_t since_ms;          /* all older rows have their numbers; 0: those of a mailbox that has none */
    struct ph_list_floor floor; /* from which rows are read */

    /* What became of it. */
    struct ph_allotment now;   /* its batches are those that were made */
    struct ph_allot_rows rows; /* of all messages that they name and that are there */
    bool has_more;             /* to be given numbers */
};

/* Reads what is there, and makes batches of it; behind strays the caller reads the mailbox anew. PH_ECONFLICT: somebody else made one; look again. Others: nothing is known of it, or nobody
 * can do it now. Blocking. */
int ph_allot(struct ph_allot *allot, struct ph_error *err) PH_MUST_USE;

/* Reads for the rows of COUNT KEYS, a batch's worth each, into OUT_READS, which has room for ph_allot_read_count of them. */
static inline size_t ph_allot_read_count(size_t count)
{
    return (count + PH_ALLOT_BATCH_MAX - 1) / PH_ALLOT_BATCH_MAX;
}
void ph_allot_reads_of(const struct ph_uuid *mailbox, const uint64_t *keys, size_t count, bool is_everywhere,
                       struct ph_arena *arena, struct ph_db_read *out_reads);

/* Adds to PLAN, which changes flags of ITEMS or deletes them, the mark that says so. Their uid is the key of the row. */
void ph_allot_mark(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                   const struct ph_news_item *items, size_t count, bool are_deleted, struct ph_plan *plan);

#endif
