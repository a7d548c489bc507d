/* SPDX-License-Identifier: Apache-2.0 */
#include "mailauth/report_text.h"

#include <inttypes.h>
#define ZLIB_CONST
#include <zlib.h>

#include "mailauth/key.h"

enum { GZIP_WINDOW = 15 + 16, MEMORY_LEVEL = 8, BASE64_LINE_BYTES = 57, DKIM_RANKS = 3 };

static void element(struct ph_buf *out, const char *name, const char *text)
{
    ph_buf_byte(out, '<');
    ph_buf_str(out, name);
    ph_buf_byte(out, '>');
    for (const char *at = text; *at != '\0'; at++) {
        switch (*at) {
        case '<': ph_buf_str(out, "&lt;"); break;
        case '>': ph_buf_str(out, "&gt;"); break;
        case '&': ph_buf_str(out, "&amp;"); break;
        default: ph_buf_byte(out, (uint8_t)*at < ' ' ? ' ' : (uint8_t)*at);
        }
    }
    ph_buf_str(out, "</");
    ph_buf_str(out, name);
    ph_buf_byte(out, '>');
}

void ph_report_xml_policy(const struct ph_dmarc_outcome *outcome, struct ph_buf *out)
{
    const struct ph_dmarc_record *record = outcome->record;
    ph_buf_str(out, "<policy_published>");
    element(out, "domain", outcome->policy_domain);
    element(out, "discovery_method", "treewalk");
    element(out, "p", ph_dmarc_policy_name(record->p));
    element(out, "sp", ph_dmarc_policy_name(record->sp));
    element(out, "np", ph_dmarc_policy_name(record->np));
    element(out, "fo", record->failure_options);
    element(out, "adkim", record->is_dkim_strict ? "s" : "r");
    element(out, "aspf", record->is_spf_strict ? "s" : "r");
    element(out, "testing", record->is_testing ? "y" : "n");
    ph_buf_str(out, "</policy_published>\n");
}

static void put_reason(struct ph_buf *out, const char *type, const char *comment)
{
    ph_buf_str(out, "<reason>");
    element(out, "type", type);
    if (comment != NULL) {
        element(out, "comment", comment);
    }
    ph_buf_str(out, "</reason>");
}

static void put_evaluation(struct ph_buf *out, const struct ph_dmarc_observation *observation)
{
    const struct ph_dmarc_outcome *dmarc = observation->dmarc;
    const bool has_passed = dmarc->result == PH_DMARC_PASS;
    const char *without_action = dmarc->policy == PH_DMARC_POLICY_NONE ? "none" : "pass";
    ph_buf_str(out, "<policy_evaluated>");
    element(out, "disposition", has_passed ? without_action : ph_dmarc_policy_name(observation->applied));
    element(out, "dkim", dmarc->is_dkim_aligned ? "pass" : "fail");
    element(out, "spf", dmarc->is_spf_aligned ? "pass" : "fail");
    if (!has_passed && observation->applied != dmarc->policy) {
        if (dmarc->is_policy_lowered && dmarc->record->is_testing) {
            put_reason(out, "policy_test_mode", NULL);
        } else if (dmarc->is_policy_lowered) {
            put_reason(out, "other", "sampled out by the pct tag");
        }
        if (observation->applied != dmarc->disposition) {
            put_reason(out, "local_policy", NULL);
        }
    }
    ph_buf_str(out, "</policy_evaluated>");
}

/* Passing signatures come first, and among them those of the author's own domain. */
static unsigned rank_of(const struct ph_dkim_result *result, const char *author_domain)
{
    if (result->status != PH_DKIM_PASS) {
        return 2;
    }
    return strcmp(result->domain, author_domain) == 0 ? 0 : 1;
}

static void put_signatures(struct ph_buf *out, const struct ph_dmarc_observation *observation)
{
    for (unsigned rank = 0; rank < DKIM_RANKS; rank++) {
        for (unsigned i = 0; i < observation->dkim.count; i++) {
            const struct ph_dkim_result *result = &observation->dkim.items[i];
            if (result->domain[0] == '\0' || rank_of(result, observation->dmarc->author_domain) != rank) {
                continue;
            }
            ph_buf_str(out, "<dkim>");
            element(out, "domain", result->domain);
            element(out, "selector", result->selector);
            element(out, "result", ph_dkim_status_name(result->status));
            if (result->reason[0] != '\0') {
                element(out, "human_result", result->reason);
            }
            ph_buf_str(out, "</dkim>");
        }
    }
}

void ph_report_xml_row(const struct ph_dmarc_observation *observation, struct ph_buf *out)
{
    char address[PH_ADDRESS_TEXT_MAX];
    ph_address_format_ip(&observation->client, address);
    ph_buf_printf(out, "%s\n", address);
    put_evaluation(out, observation);
    ph_buf_str(out, "</row><identifiers>");
    element(out, "header_from", observation->dmarc->author_domain);
    if (observation->has_null_sender || observation->spf_domain != NULL) {
        element(out, "envelope_from", observation->has_null_sender ? "" : observation->spf_domain);
    }
    ph_buf_str(out, "</identifiers><auth_results>");
    put_signatures(out, observation);
    if (observation->spf_domain != NULL) {
        ph_buf_str(out, "<spf>");
        element(out, "domain", observation->spf_domain);
        element(out, "scope", "mfrom");
        element(out, "result", ph_spf_result_name(observation->spf));
        ph_buf_str(out, "</spf>");
    }
    ph_buf_str(out, "</auth_results></record>\n");
}

static void put_document(struct ph_buf *out, const struct ph_reporter *reporter,
                         const struct ph_report *report)
{
    ph_buf_str(out, "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"
                    "<feedback xmlns=\"urn:ietf:params:xml:ns:dmarc-2.0\">\n"
                    "<version>1.0</version>\n<report_metadata>");
    element(out, "org_name", reporter->organization);
    element(out, "email", reporter->address);
    element(out, "report_id", report->id);
    ph_buf_printf(out, "<date_range><begin>%" PRIu64 "</begin><end>%" PRIu64 "</end></date_range>",
                  report->begin, report->end);
    if (report->uncounted > 0) {
        ph_buf_printf(out, "<error>Messages left out because of a size limit: %" PRIu64 "</error>",
                      report->uncounted);
    }
    element(out, "generator", "Posthouse " PH_VERSION);
    ph_buf_str(out, "</report_metadata>\n");
    ph_buf_str(out, report->policy);
    for (const struct ph_report_row *row = report->rows; row != NULL; row = row->next) {
        const struct ph_bytes text = ph_bytes_str(row->text);
        const size_t address_len = ph_bytes_find(text, '\n');
        ph_buf_str(out, "<record><row><source_ip>");
        ph_buf_bytes(out, ph_bytes_first(text, address_len));
        ph_buf_printf(out, "</source_ip><count>%" PRIu64 "</count>", row->count);
        ph_buf_bytes(out, ph_bytes_from(text, address_len + 1));
    }
    ph_buf_str(out, "</feedback>\n");
}

int ph_report_compress(const struct ph_reporter *reporter, const struct ph_report *report, struct ph_buf *out,
                       struct ph_error *err)
{
    struct ph_buf xml = PH_BUF(INT32_MAX);
    put_document(&xml, reporter, report);
    z_stream stream = {.next_in = xml.ptr, .avail_in = (uInt)xml.len};
    bool is_done = false;
    if (!xml.has_overflowed && deflateInit2(&stream, Z_DEFAULT_COMPRESSION, Z_DEFLATED, GZIP_WINDOW,
                                            MEMORY_LEVEL, Z_DEFAULT_STRATEGY) == Z_OK) {
        stream.avail_out = (uInt)deflateBound(&stream, xml.len);
        stream.next_out = ph_buf_reserve(out, stream.avail_out);
        is_done = stream.next_out != NULL && deflate(&stream, Z_FINISH) == Z_STREAM_END;
        out->len += stream.total_out;
        deflateEnd(&stream);
    }
    ph_buf_fini(&xml);
    return is_done ? PH_OK : ph_fail(err, PH_EUNAVAILABLE, "cannot compress the report");
}

void ph_report_message(const struct ph_reporter *reporter, const struct ph_report *report,
                       const char *recipient, struct ph_bytes attachment, struct ph_buf *out)
{
    ph_buf_printf(out,
                  "From: <%s>\r\nTo: <%s>\r\n"
                  "Subject: Report Domain: %s\r\n Submitter: %s\r\n Report-ID: <%s>\r\n"
                  "Auto-Submitted: auto-generated\r\nMIME-Version: 1.0\r\n"
                  "Content-Type: multipart/mixed; boundary=\"=_report\"\r\n\r\n",
                  reporter->address, recipient, report->domain, reporter->domain, report->id);
    ph_buf_printf(out,
                  "--=_report\r\nContent-Type: text/plain; charset=us-ascii\r\n\r\n"
                  "This is a DMARC aggregate report for %s from %s.\r\n\r\n",
                  report->domain, reporter->domain);
    ph_buf_printf(out,
                  "--=_report\r\nContent-Type: application/gzip\r\nContent-Transfer-Encoding: base64\r\n"
                  "Content-Disposition: attachment;\r\n filename=\"%s!%s!%" PRIu64 "!%" PRIu64
                  "!%s.xml.gz\"\r\n\r\n",
                  reporter->domain, report->domain, report->begin, report->end, report->id);
    for (; attachment.len > 0; attachment = ph_bytes_from(attachment, BASE64_LINE_BYTES)) {
        ph_dkim_base64(ph_bytes_first(attachment, BASE64_LINE_BYTES), out);
        ph_buf_str(out, "\r\n");
    }
    ph_buf_str(out, "--=_report--\r\n");
}
