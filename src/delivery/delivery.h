/* SPDX-License-Identifier: Apache-2.0 */
/*
 * From an accepted message to mailboxes.
 *
 * A delivery collects the recipients of one envelope and the octets of one message, then puts the message into
 * every recipient's mailbox in one plan: content once, rows for each. Its completion with PH_OK means: on disk, in
 * every mailbox. It adds the trace header: Return-Path and Delivered-To for each mailbox, Received once
 * (RFC 5321 section 4.4). A delivery to very many mailboxes takes several plans (filing/copies.c); after a failure, some of
 * those mailboxes may have the message. For outside recipients, see delivery/outgoing/sending.h.
 *
 * Life: ph_delivery_new for a transaction; ph_delivery_add_recipient for each RCPT; ph_delivery_write as content arrives;
 * ph_delivery_submit; ph_delivery_free after its completion (or instead of submit: the message is forgotten).
 * Threads: one at a time; the completion comes on a thread of the store.
 */
#ifndef PH_DELIVERY_DELIVERY_H
#define PH_DELIVERY_DELIVERY_H

#include "delivery/expand/recipient.h"
#include "delivery/language/catalog.h"
#include "delivery/origin.h"
#include "net/address.h"

struct ph_deliveries; /* what all deliveries share */
struct ph_delivery;
struct ph_queue;
struct ph_signer;

/* See delivery/outgoing/sending.h. */
struct ph_sending_options {
    bool is_on;               /* outbound.mode is not off */
    struct ph_queue *queue;   /* also holds quarantined mail; may be NULL if sending is off */
    struct ph_signer *signer; /* NULL: nothing is signed */
    const struct ph_rand *rand;
    unsigned user_limit_per_hour; /* outside recipients; 0 for no limit */
    unsigned user_limit_per_day;
    bool lets_users_forward; /* self_service.outside_forwarding */
    uint64_t owner_bytes;    /* the most queued mail of one owner; 0 for no limit */
    uint64_t
        undeliverable_bytes; /* of held mail, above which strangers' mail is not queued; 0 for no limit */
};

/* See delivery/filing/filter.h. */
struct ph_sieve_options {
    char *const *before; /* paths of the administrator's scripts */
    unsigned before_count;
    char *const *after;
    unsigned after_count;
    const char *global_directory; /* for include :global; NULL for none */
    unsigned redirects_max;
};

struct ph_deliveries_options {
    struct ph_mailboxes *mailboxes;
    struct ph_blob_store *blobs;
    struct ph_accounts *accounts;
    struct ph_uuid_gen *ids;
    const struct ph_clock *clock;
    const struct ph_log *log;
    const char *hostname;
    const char *spool_directory;
    size_t memory_max_bytes; /* of one message in memory */
    uint64_t message_max_bytes;
    uint64_t header_max_bytes;
    unsigned hops_max;         /* Received fields, RFC 5321 section 6.3 */
    char subaddress_separator; /* '+'; 0 for none */
    const char
        *postmaster; /* a local address: mail for the postmaster of a local domain that has none, and for
                                  the bare <postmaster> of RFC 5321 section 4.5.1; NULL for none */
    bool checks_from_header; /* of PH_ORIGIN_LOGGED_IN */
    bool allows_any_sender;  /* smtp.send_as_others */
    bool has_strict_senders; /* smtp.strict_senders */
    bool offers_pop3;        /* this server has such a listener */
    bool offers_folders;     /* it has one for IMAP or JMAP */
    const char *spam_header; /* see delivery/filter/spam_header.h; NULL for none */
    const char *spam_score_header;
    const char *authserv_id;     /* our name in Authentication-Results; NULL if senders are not checked */
    bool has_subaddress_folders; /* user+Folder is filed into Folder */
    char *const *logged_fields;  /* log.header_fields */
    unsigned logged_field_count;
    struct ph_catalogs_options texts;
    struct ph_sieve_options sieve;
    struct ph_sending_options sending;
};

int ph_deliveries_new(const struct ph_deliveries_options *options, struct ph_deliveries **out_deliveries,
                      struct ph_error *err) PH_MUST_USE;
void ph_deliveries_free(struct ph_deliveries **deliveries);
/* Changes the size limit for the deliveries that begin from now on. Any thread. */
void ph_deliveries_set_max_bytes(struct ph_deliveries *deliveries, uint64_t max_bytes);

/* What the Received field says; all borrowed until ph_delivery_submit returns. */
struct ph_trace {
    const char *protocol;          /* "ESMTPSA", as RFC 3848 names it; "LMTP"; "local" for the command line */
    struct ph_bytes helo;          /* what the client said */
    const struct ph_address *peer; /* NULL: none */
    const char *tls;               /* "TLSv1.3 TLS_AES_256_GCM_SHA384" or "" */
    bool is_utf8;                  /* SMTPUTF8: header may be UTF-8 */
    const char *comment;           /* "from userid 33"; NULL for none. Printable, without parentheses */
};

/* ORIGIN is copied, except for the text of its protocol. */
struct ph_delivery *ph_delivery_new(struct ph_deliveries *deliveries, const struct ph_origin *origin,
                                    struct ph_bytes sender);
/* Checks that the origin may use the sender: PH_EDENIED if not. The first recipient does this, unless it was called before. */
int ph_delivery_check_sender(struct ph_delivery *delivery, struct ph_error *err) PH_MUST_USE;
/* How large the message will be, as far as the client says so before it sends it (RFC 1870): recipients that have no room for it are
 * refused. */
void ph_delivery_expect(struct ph_delivery *delivery, uint64_t octets);

/* ADDRESS as in RCPT TO without <>; "postmaster" without a domain is one too. PH_OK, and *OUT_INDEX counts
 * recipients as the client named them, from 0. PH_ENOTFOUND: local domain, no such user. PH_EDENIED: domain not
 * local (relaying), or see ph_delivery_refusal. PH_EINVALID: not an address. PH_EBUSY: too many mailboxes for this transaction; never for its first recipient.
 * PH_ELIMIT: the stored mappings of one address are too large to read. PH_EOVERQUOTA: the account is full, or all that the address stands for are.
 * PH_EUNAVAILABLE: the store. */
int ph_delivery_add_recipient(struct ph_delivery *delivery, struct ph_bytes address, unsigned *out_index,
                              struct ph_error *err) PH_MUST_USE;

enum ph_refusal {
    PH_REFUSAL_NONE,        /* the error class says it all */
    PH_REFUSAL_SENDING_OFF, /* the address has an outside target */
    PH_REFUSAL_SENDER,      /* it is not the account's */
    PH_REFUSAL_BLOCKED,     /* by an access list */
    PH_REFUSAL_POSTER,      /* the group does not accept this origin */
    PH_REFUSAL_QUEUE_SHARE, /* the queue has no room for an outside copy */
    PH_REFUSAL_FILTER,      /* by a milter, in ph_delivery_finish */
    PH_REFUSAL_BARE_CR,     /* in the header of a user, likewise */
};
/* Returns the rule by which the last ph_delivery_add_recipient or ph_delivery_finish failed. */
enum ph_refusal ph_delivery_refusal(const struct ph_delivery *delivery);
unsigned ph_delivery_recipient_count(const struct ph_delivery *delivery);

/* Octets of the message as it will be stored (dots unstuffed, lines with CRLF). PH_ELIMIT: too large; the rest
 * may be written and is forgotten, submit then fails with PH_ELIMIT. */
int ph_delivery_write(struct ph_delivery *delivery, struct ph_bytes bytes, struct ph_error *err) PH_MUST_USE;
uint64_t ph_delivery_size(const struct ph_delivery *delivery);

/* For metrics: what became of a message, as its sender is told. */
enum ph_delivery_outcome { PH_DELIVERY_STORED, PH_DELIVERY_DEFERRED, PH_DELIVERY_REFUSED };

/* Ends the content and stores it. DONE is called exactly once: before this returns where it fails at once, else
 * on a thread of the store. RESULT: PH_OK; PH_ELIMIT: message or header too large, and will always be;
 * PH_ECONFLICT: a mail loop; PH_EOVERQUOTA: no recipient has room, or with one reply for all not each of them; PH_EFULL: the disk is full; PH_EUNAVAILABLE: the store; PH_EUNKNOWN_OUTCOME. The result
 * holds for every recipient, but for those that ph_delivery_recipient_result tells of. The
 * text is in ph_delivery_error. */
void ph_delivery_submit(struct ph_delivery *delivery, const struct ph_trace *trace,
                        void (*done)(void *ctx, int result), void *ctx);
/* Like ph_delivery_submit, but first runs the milters of the origin (delivery/filter/run.h), and waits for the result. A message that a
 * milter discards gets PH_OK. */
int ph_delivery_finish(struct ph_delivery *delivery, const struct ph_trace *trace) PH_MUST_USE;
/* Records in the history that the entry point or a filter ended the message for the recipient TO, or for all recipients if that is
 * empty. EVENT is "refused" or "discarded". The pipeline records its own decisions. */
void ph_delivery_note(struct ph_delivery *delivery, const char *event, struct ph_bytes to,
                      const char *reason);
/* After a completion with PH_OK: PH_OK, or PH_ECONFLICT where this recipient's copy was left out, because the
 * message has been in that very mailbox before (our Delivered-To stands in it), or PH_EOVERQUOTA because the account is full. INDEX as
 * ph_delivery_add_recipient gave it. */
int ph_delivery_recipient_result(const struct ph_delivery *delivery, unsigned index);
/* Reports whether the delivery failed with PH_EDENIED because Sieve scripts or access lists rejected it for every recipient. */
bool ph_delivery_is_rejected(const struct ph_delivery *delivery);
/* Returns the reason (UTF-8, possibly several lines) if a Sieve script or an access list rejected the message for this recipient, whose result is
 * then PH_EDENIED. Otherwise returns NULL. */
const char *ph_delivery_rejection(const struct ph_delivery *delivery, unsigned index);
const struct ph_error *ph_delivery_error(const struct ph_delivery *delivery);
/* The text id that the Received field carries and the log shows; stable once submitted. */
const char *ph_delivery_id(const struct ph_delivery *delivery);
/* Adds the Message-ID and the envelope recipients to LINE. Each recipient that does not fit gets a line of its own, and so does
 * each header field of log.header_fields. */
void ph_delivery_describe(const struct ph_delivery *delivery, struct ph_log_line *line);

void ph_delivery_free(struct ph_delivery **delivery);

#endif
