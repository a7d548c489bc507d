/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Messages that a delivery causes: notifications (RFC 5436), the notice of a rejection (RFC 5429), success reports, and notices of
 * held mail. They are written during the delivery. Reports for the sender join its plan (report.c). The others are sent after it, like
 * vacation replies, so a crash or an overload can lose one.
 */
#ifndef PH_DELIVERY_NOTICE_H
#define PH_DELIVERY_NOTICE_H

#include "base/jobs.h"
#include "delivery/delivery-private.h"
#include "sieve/run.h"

struct ph_notice {
    struct ph_job job;
    struct ph_notice *next;
    struct ph_deliveries *deliveries;
    struct ph_arena arena;
    struct ph_origin origin;
    const char *event; /* for the log */
    const char *kind;  /* for the log; may be NULL */
    int target;        /* it is sent only if this target has room for the message; negative: in any case */
    struct ph_bytes sender;
    struct ph_bytes *recipients;
    size_t recipient_count;
    struct ph_buf text;
    const struct ph_delivery_recipient *about; /* of a report, until the delivery ends */
    bool has_joined;                           /* it is in the plan of the delivery, */
    struct ph_error refusal;                   /* unless this says why it cannot be sent */
};

/* Starts a notice of the site, with the origin PH_ENTRY_REPORT and no sender, about the message with the id TRACE. */
struct ph_notice *ph_notice_new(struct ph_deliveries *deliveries, const char *trace, const char *event,
                                size_t recipients_max);
/* Hands NOTICE over to the thread that sends it. Never blocks. */
void ph_notice_send_later(struct ph_notice *notice);
/* Like ph_notice_new, for a notice that ph_notices_end sends. */
struct ph_notice *ph_notice_add(struct ph_delivery *delivery, const char *event, size_t recipients_max);
/* The same for a report to the sender, which the domain of the recipient ABOUT owns. */
struct ph_notice *ph_notice_add_report(struct ph_delivery *delivery, const char *event,
                                       const struct ph_delivery_recipient *about);

/* Writes the notification of target INDEX. PH_EDENIED: a recipient cannot be reached; the delivery's error has the reason. */
int ph_notice_add_notification(struct ph_delivery *delivery, unsigned index,
                               const struct ph_sieve_action *action, struct ph_bytes header) PH_MUST_USE;
/* Writes the notice that recipient INDEX rejected the message, but only if the sender is known not to be forged. */
void ph_notice_add_rejection(struct ph_delivery *delivery, unsigned index, const char *reason);
/* Sends or discards the notices. Never blocks. */
void ph_notices_end(struct ph_delivery *delivery, bool is_stored);

/* Appends a From field without any check. NAME may be empty, and may have encoded words. */
void ph_notice_put_author(struct ph_buf *out, struct ph_bytes name, struct ph_bytes address);
/* Appends the From field of a report: MAILER-DAEMON at DOMAIN. */
void ph_notice_put_daemon(struct ph_buf *out, const struct ph_wording *wording, const char *domain);
/* Appends a From field with WANTED, a script's :from, if that is an address of USER, and otherwise with FALLBACK. May block. */
void ph_notice_put_from(struct ph_buf *out, struct ph_deliveries *deliveries, struct ph_id user,
                        struct ph_bytes wanted, struct ph_bytes fallback, struct ph_arena *arena);
/* Appends a Subject field with a script's TEXT, which may have encoded words. */
void ph_notice_put_subject(struct ph_buf *out, struct ph_bytes text);
/* Appends the Content-Type and Content-Transfer-Encoding fields, an empty line and TEXT, which is UTF-8. */
void ph_notice_put_text(struct ph_buf *out, struct ph_bytes text);
/* The same for any text TYPE, always in base64. */
void ph_notice_put_base64(struct ph_buf *out, const char *type, struct ph_bytes text);
/* Appends ENTITY, a MIME entity from a script. Of its header, only the Content-* fields are kept. */
void ph_notice_put_entity(struct ph_buf *out, struct ph_bytes entity);

/* ---- report.c ---- */

/* Reports whether the recipient is a single outside address, to which its DSN parameters are passed on unchanged. */
bool ph_report_is_passed_on(const struct ph_delivery_recipient *recipient);
/* Writes the report that NOTIFY=SUCCESS asks for, if any. */
void ph_report_prepare(struct ph_delivery *delivery);
/* Adds the delivery's reports to its plan, if the server sends mail. One that its reader refuses is left out. */
int ph_reports_join(struct ph_delivery *delivery) PH_MUST_USE;
/* These return the domain for the From field, and the language, of a report about that recipient. */
const char *ph_report_domain(const struct ph_delivery *delivery, const struct ph_delivery_recipient *about,
                             struct ph_arena *arena);
struct ph_wording ph_report_wording(const struct ph_delivery *delivery,
                                    const struct ph_delivery_recipient *about);

#endif
