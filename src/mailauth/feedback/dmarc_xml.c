/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads a DMARC aggregate report with expat. Few reporters follow a schema exactly, so an element is matched by its parent and its
 * local name, in any namespace and order, and unknown elements are skipped. A DTD is refused, so no entity can be declared.
 */
#include <arpa/inet.h>
#include <expat.h>

#include "base/buf.h"
#include "base/mem.h"
#include "mailauth/feedback/report.h"

/* Expat 2.9 added these and deprecated the older ones, which are wide enough for any report. */
#if XML_MAJOR_VERSION == 2 && XML_MINOR_VERSION < 9
#define XML_GetCurrentByteIndex64 XML_GetCurrentByteIndex
#define XML_GetCurrentLineNumber64 XML_GetCurrentLineNumber
#endif

/* Expat stores every distinct name and buffers a whole tag. NAMES_MAX and PIECE_BYTES bound that memory. */
enum { DEPTH_MAX = 32, NAMES_MAX = 1000000, PIECE_BYTES = 65536, VALUE_BYTES_MAX = 1024 };

enum element {
    OUTSIDE,
    IGNORED,
    FEEDBACK,
    METADATA,
    ORG_NAME,
    EMAIL,
    REPORT_ID,
    DATE_RANGE,
    BEGIN,
    END,
    POLICY,
    POLICY_DOMAIN,
    POLICY_P,
    RECORD, /* the elements inside a record follow */
    ROW,
    SOURCE_IP,
    COUNT,
    EVALUATED,
    DISPOSITION,
    DKIM_ALIGNMENT,
    SPF_ALIGNMENT,
    IDENTIFIERS,
    HEADER_FROM,
    AUTH_RESULTS,
    DKIM,
    DKIM_DOMAIN,
    SPF,
    SPF_DOMAIN,
    SPF_SCOPE,
    ELEMENT_COUNT
};

static const struct {
    enum element parent;
    const char *name;
} elements[ELEMENT_COUNT] = {
    [FEEDBACK] = {OUTSIDE, "feedback"},
    [METADATA] = {FEEDBACK, "report_metadata"},
    [ORG_NAME] = {METADATA, "org_name"},
    [EMAIL] = {METADATA, "email"},
    [REPORT_ID] = {METADATA, "report_id"},
    [DATE_RANGE] = {METADATA, "date_range"},
    [BEGIN] = {DATE_RANGE, "begin"},
    [END] = {DATE_RANGE, "end"},
    [POLICY] = {FEEDBACK, "policy_published"},
    [POLICY_DOMAIN] = {POLICY, "domain"},
    [POLICY_P] = {POLICY, "p"},
    [RECORD] = {FEEDBACK, "record"},
    [ROW] = {RECORD, "row"},
    [SOURCE_IP] = {ROW, "source_ip"},
    [COUNT] = {ROW, "count"},
    [EVALUATED] = {ROW, "policy_evaluated"},
    [DISPOSITION] = {EVALUATED, "disposition"},
    [DKIM_ALIGNMENT] = {EVALUATED, "dkim"},
    [SPF_ALIGNMENT] = {EVALUATED, "spf"},
    [IDENTIFIERS] = {RECORD, "identifiers"},
    [HEADER_FROM] = {IDENTIFIERS, "header_from"},
    [AUTH_RESULTS] = {RECORD, "auth_results"},
    [DKIM] = {AUTH_RESULTS, "dkim"},
    [DKIM_DOMAIN] = {DKIM, "domain"},
    [SPF] = {AUTH_RESULTS, "spf"},
    [SPF_DOMAIN] = {SPF, "domain"},
    [SPF_SCOPE] = {SPF, "scope"},
};

struct reader {
    XML_Parser parser;
    struct ph_feedback *report;
    enum element open[DEPTH_MAX + 1];
    unsigned depth;
    size_t names;
    struct ph_buf text;                /* since the last tag */
    const char *values[ELEMENT_COUNT]; /* NULL: not seen */
    struct ph_feedback_record record;
    const char *problem; /* why a handler stopped the parser */
    size_t end_offset;   /* of the closing tag of the report */
    bool is_report;
    bool is_complete;
    bool has_advanced; /* a handler ran for the current piece */
};

static void stop(struct reader *reader, const char *problem)
{
    reader->problem = problem;
    (void)XML_StopParser(reader->parser, XML_FALSE);
}

/* Expat can call a handler after it was stopped. */
static bool is_stopped(const struct reader *reader)
{
    return reader->problem != NULL || reader->is_complete;
}

/* ---- Values ---- */

static const char *value_of(const struct reader *reader, enum element element)
{
    return reader->values[element] == NULL ? "" : reader->values[element];
}

static bool has_value(const struct reader *reader, enum element element, const char *value)
{
    return strcasecmp(value_of(reader, element), value) == 0;
}

static const char *name_of(const struct reader *reader, enum element element)
{
    return ph_feedback_name(value_of(reader, element), &reader->report->arena);
}

static bool read_number(const struct reader *reader, enum element element, uint64_t max, uint64_t *out_number)
{
    return ph_bytes_to_u64(ph_bytes_str(value_of(reader, element)), out_number) && *out_number <= max;
}

/* Gives each IPv6 address one spelling. */
static const char *address_of(const struct reader *reader)
{
    const char *given = value_of(reader, SOURCE_IP);
    struct in6_addr address;
    char text[INET6_ADDRSTRLEN];
    return inet_pton(AF_INET6, given, &address) == 1 &&
                   inet_ntop(AF_INET6, &address, text, sizeof text) != NULL
               ? ph_arena_strdup(&reader->report->arena, ph_bytes_str(text))
               : given;
}

/* ---- Records ---- */

static void add_signer(struct ph_feedback_record *record, const char *domain)
{
    unsigned at = 0;
    while (at < record->dkim_domain_count && strcmp(record->dkim_domains[at], domain) < 0) {
        at++;
    }
    if (domain[0] == '\0' || record->dkim_domain_count == PH_FEEDBACK_SIGNERS_MAX ||
        (at < record->dkim_domain_count && strcmp(record->dkim_domains[at], domain) == 0)) {
        return;
    }
    for (unsigned i = record->dkim_domain_count++; i > at; i--) {
        record->dkim_domains[i] = record->dkim_domains[i - 1];
    }
    record->dkim_domains[at] = domain;
}

/* DMARC uses the result for MAIL FROM, so the HELO name is only a fallback. */
static void end_spf(struct reader *reader)
{
    if (reader->record.spf_domain[0] == '\0' ||
        (!has_value(reader, SPF_SCOPE, "helo") && !has_value(reader, SPF_DOMAIN, ""))) {
        reader->record.spf_domain = name_of(reader, SPF_DOMAIN);
    }
    reader->values[SPF_DOMAIN] = NULL;
    reader->values[SPF_SCOPE] = NULL;
}

static void begin_record(struct reader *reader)
{
    reader->record = (struct ph_feedback_record){.spf_domain = ""};
    for (unsigned i = RECORD; i < ELEMENT_COUNT; i++) {
        reader->values[i] = NULL;
    }
}

static void end_record(struct reader *reader)
{
    struct ph_feedback_record *record = &reader->record;
    uint64_t count = 0;
    if (has_value(reader, COUNT, "0") || (has_value(reader, COUNT, "") && has_value(reader, SOURCE_IP, ""))) {
        return; /* a placeholder for a period without mail */
    }
    if (!read_number(reader, COUNT, UINT32_MAX, &count)) {
        stop(reader, "the count of a record is missing, too large or not a number");
    } else if (has_value(reader, DKIM_ALIGNMENT, "") && has_value(reader, SPF_ALIGNMENT, "")) {
        stop(reader, "a record has no results in policy_evaluated");
    } else if (reader->report->records.count == PH_FEEDBACK_ROWS_MAX) {
        stop(reader, "the report has too many records");
    } else {
        record->address = address_of(reader);
        record->from = name_of(reader, HEADER_FROM);
        record->messages = (uint32_t)count;
        record->is_spf_aligned = has_value(reader, SPF_ALIGNMENT, "pass");
        record->is_dkim_aligned = has_value(reader, DKIM_ALIGNMENT, "pass");
        record->is_quarantined = has_value(reader, DISPOSITION, "quarantine");
        record->is_rejected = has_value(reader, DISPOSITION, "reject");
        ph_array_push(&reader->report->records, *record);
    }
}

/* ---- Handlers ---- */

static enum element find_element(enum element parent, const char *name)
{
    const char *colon = strrchr(name, ':');
    const char *local_name = colon == NULL ? name : colon + 1;
    for (unsigned i = FEEDBACK; i < ELEMENT_COUNT; i++) {
        if (elements[i].parent == parent && strcasecmp(elements[i].name, local_name) == 0) {
            return (enum element)i;
        }
    }
    /* Some reporters put an xs:schema tag before the report, and never close it. */
    return parent == OUTSIDE && strcmp(local_name, "schema") == 0 ? OUTSIDE : IGNORED;
}

static void XMLCALL on_start(void *ctx, const XML_Char *name, const XML_Char **attributes)
{
    struct reader *reader = ctx;
    if (is_stopped(reader)) {
        return;
    }
    const enum element parent = reader->open[reader->depth];
    const enum element element = find_element(parent, name);
    reader->has_advanced = true;
    reader->is_report = reader->is_report || element == FEEDBACK;
    for (reader->names++; *attributes != NULL; attributes += 2) {
        reader->names++;
    }
    if (parent == OUTSIDE && element == IGNORED) {
        stop(reader, "the root element is not feedback");
    } else if (reader->depth == DEPTH_MAX) {
        stop(reader, "the elements are nested too deeply");
    } else if (reader->names > NAMES_MAX) {
        stop(reader, "the report has too many elements");
    } else if (element == COUNT && reader->values[COUNT] != NULL) {
        stop(reader, "a record has several counts");
    } else {
        reader->open[++reader->depth] = element;
        ph_buf_clear(&reader->text);
    }
    if (element == RECORD) {
        begin_record(reader);
    }
}

static void XMLCALL on_text(void *ctx, const XML_Char *text, int len)
{
    struct reader *reader = ctx;
    const struct ph_bytes piece = ph_bytes_of(text, (size_t)len);
    reader->has_advanced = true;
    if (reader->text.len > 0 || ph_feedback_trim(piece).len > 0) {
        ph_buf_bytes(&reader->text, ph_bytes_first(piece, VALUE_BYTES_MAX - reader->text.len));
    }
}

static void XMLCALL on_end(void *ctx, const XML_Char *name)
{
    struct reader *reader = ctx;
    (void)name;
    if (is_stopped(reader)) {
        return;
    }
    const enum element element = reader->open[reader->depth--];
    struct ph_bytes text = ph_buf_view(&reader->text);
    if (text.len == VALUE_BYTES_MAX) { /* the last character may be incomplete */
        do {
            text.len--;
        } while ((text.ptr[text.len] & 0xC0) == 0x80);
    }
    if (element != IGNORED) {
        reader->values[element] = ph_feedback_text(text, &reader->report->arena);
    }
    ph_buf_clear(&reader->text);
    switch (element) {
    case POLICY_DOMAIN: reader->report->domain = name_of(reader, POLICY_DOMAIN); break;
    case DKIM_DOMAIN: add_signer(&reader->record, name_of(reader, DKIM_DOMAIN)); break;
    case SPF: end_spf(reader); break;
    case RECORD: end_record(reader); break;
    case FEEDBACK:
        reader->is_complete = true;
        reader->end_offset = (size_t)XML_GetCurrentByteIndex64(reader->parser);
        stop(reader, NULL);
        break;
    default: break;
    }
}

static void XMLCALL on_doctype(void *ctx, const XML_Char *name, const XML_Char *system_id,
                               const XML_Char *public_id, int has_internal_subset)
{
    struct reader *reader = ctx;
    (void)system_id;
    (void)public_id;
    (void)has_internal_subset;
    reader->is_report = find_element(OUTSIDE, name) == FEEDBACK;
    stop(reader, "a DTD is not allowed");
}

/* ---- The document ---- */

static int feed(struct reader *reader, struct ph_bytes xml, struct ph_error *err)
{
    enum XML_Status status = XML_STATUS_OK;
    for (; status == XML_STATUS_OK && xml.len > 0 && !is_stopped(reader);
         xml = ph_bytes_from(xml, PIECE_BYTES)) {
        const struct ph_bytes piece = ph_bytes_first(xml, PIECE_BYTES);
        const bool is_last = piece.len == xml.len;
        reader->has_advanced = false;
        status = XML_Parse(reader->parser, (const char *)piece.ptr, (int)piece.len, is_last);
        if (status == XML_STATUS_OK && !is_last && !reader->has_advanced) {
            reader->problem = "a tag or a comment is too long";
        }
    }
    if (reader->is_complete) {
        return PH_OK;
    }
    const enum XML_Error code = XML_GetErrorCode(reader->parser);
    const char *problem = reader->problem != NULL ? reader->problem
                          : code == XML_ERROR_NONE || code == XML_ERROR_NO_ELEMENTS
                              ? "the document is incomplete"
                              : XML_ErrorString(code);
    return ph_fail(err, reader->is_report ? PH_EINVALID : PH_ENOTFOUND, "XML line %lu: %s",
                   (unsigned long)XML_GetCurrentLineNumber64(reader->parser), problem);
}

/* REST is what follows the report. Other trailing data is harmless. */
static int finish(struct reader *reader, struct ph_bytes rest, struct ph_error *err)
{
    static const char another[] = "report_metadata>";
    struct ph_feedback *report = reader->report;
    report->reporter = value_of(reader, has_value(reader, ORG_NAME, "") ? EMAIL : ORG_NAME);
    report->id = value_of(reader, REPORT_ID);
    report->dmarc_policy = value_of(reader, POLICY_P);
    if (rest.len > 0 && memmem(rest.ptr, rest.len, another, sizeof another - 1) != NULL) {
        return ph_fail(err, PH_EINVALID, "the file has several reports");
    }
    if (has_value(reader, POLICY_DOMAIN, "")) {
        return ph_fail(err, PH_EINVALID, "policy_published has no domain");
    }
    if (report->id[0] == '\0') {
        return ph_fail(err, PH_EINVALID, "report_id is missing");
    }
    return read_number(reader, BEGIN, PH_FEEDBACK_TIME_MAX, &report->begin) &&
                   read_number(reader, END, PH_FEEDBACK_TIME_MAX, &report->end)
               ? PH_OK
               : ph_fail(err, PH_EINVALID, "date_range needs a begin and an end in Unix seconds");
}

static int parse(struct ph_bytes xml, struct ph_feedback *report, struct ph_error *err)
{
    /* The encoding overrides the document's declaration. */
    struct reader reader = {
        .parser = XML_ParserCreate("UTF-8"), .report = report, .text = PH_BUF(VALUE_BYTES_MAX)};
    if (reader.parser == NULL) {
        ph_out_of_memory();
    }
    report->kind = PH_FEEDBACK_DMARC;
    XML_SetUserData(reader.parser, &reader);
    XML_SetElementHandler(reader.parser, on_start, on_end);
    XML_SetCharacterDataHandler(reader.parser, on_text);
    XML_SetStartDoctypeDeclHandler(reader.parser, on_doctype);
    int result = feed(&reader, xml, err);
    if (result == PH_OK) {
        result = finish(&reader, ph_bytes_from(xml, reader.end_offset), err);
    }
    ph_buf_fini(&reader.text);
    XML_ParserFree(reader.parser);
    return result;
}

/* Copies XML, and escapes the "<" of what looks like <name@domain>. */
static void escape_addresses(struct ph_bytes xml, struct ph_buf *out)
{
    while (xml.len > 0) {
        const struct ph_bytes text = ph_bytes_first(xml, ph_bytes_find(xml, '<'));
        ph_buf_bytes(out, text);
        xml = ph_bytes_from(xml, text.len);
        size_t end = 1;
        while (end < xml.len && xml.ptr[end] > ' ' && strchr("<>@", xml.ptr[end]) == NULL) {
            end++;
        }
        const bool is_address = end < xml.len && xml.ptr[end] == '@' && xml.ptr[1] != '!';
        ph_buf_bytes(out, is_address ? PH_BYTES("&lt;") : ph_bytes_first(xml, 1));
        xml = ph_bytes_from(xml, 1);
    }
}

int ph_feedback_parse_dmarc(struct ph_bytes xml, struct ph_feedback *report, struct ph_error *err)
{
    const char *domain = report->domain;
    int result = parse(xml, report, err);
    struct ph_buf escaped = PH_BUF(SIZE_MAX);
    /* Some reporters do not escape the address in their `email` element. */
    if (result == PH_EINVALID) {
        escape_addresses(xml, &escaped);
    }
    if (escaped.len > xml.len) {
        ph_feedback_fini(report);
        ph_feedback_init(report, domain);
        result = parse(ph_buf_view(&escaped), report, err);
    }
    ph_buf_fini(&escaped);
    return result;
}
