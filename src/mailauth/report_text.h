/* SPDX-License-Identifier: Apache-2.0 */
/* The XML of a DMARC aggregate report, and the message that carries it (RFC 9990). The functions are pure. */
#ifndef PH_MAILAUTH_REPORT_TEXT_H
#define PH_MAILAUTH_REPORT_TEXT_H

#include "base/buf.h"
#include "mailauth/dmarc_reports.h"
#include "mailauth/report_counts.h"

/* Appends the policy_published element. OUTCOME has a record. */
void ph_report_xml_policy(const struct ph_dmarc_outcome *outcome, struct ph_buf *out);
/* Appends the client's address, a newline, and the part of the record element that follows the count. */
void ph_report_xml_row(const struct ph_dmarc_observation *observation, struct ph_buf *out);

struct ph_reporter {
    const char *organization;
    const char *address;
    const char *domain; /* of the address, in A-labels */
};

/* Appends the XML document of a closed report, compressed with gzip. */
int ph_report_compress(const struct ph_reporter *reporter, const struct ph_report *report, struct ph_buf *out,
                       struct ph_error *err) PH_MUST_USE;
/* Appends a message without Date and Message-ID. ATTACHMENT is from ph_report_compress. */
void ph_report_message(const struct ph_reporter *reporter, const struct ph_report *report,
                       const char *recipient, struct ph_bytes attachment, struct ph_buf *out);

#endif
