/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Media types and file names only select the parts to read. The first bytes decide the format, because reporters often mislabel it.
 * The Subject and the file name are those of RFC 7489 section 7.2.1.1 and RFC 8460 section 5.
 */
#include "mailauth/feedback/message.h"

#include "base/local.h"
#include "base/utf8.h"
#include "mailauth/feedback/unpack.h"
#include "mailauth/names.h"
#include "mime/charset.h"
#include "mime/encoded_word.h"
#include "mime/summary.h"
#include "mime/transfer.h"

enum { NESTING_MAX = 2, FIELD_BYTES_MAX = 8192 };

/* What a Subject or the header of a part says about the content. */
struct claim {
    bool is_report;
    const char *domain; /* "": unknown */
};

struct reading {
    const struct ph_feedback_visitor *visitor;
    struct ph_arena arena;
    size_t budget;
    bool has_called; /* the visitor */
    /* Of the current part. */
    const char *file_name;
    struct claim claim;
};

/* ---- Headers ---- */

static const char *domain_in(struct ph_bytes text, struct ph_arena *arena)
{
    const char *domain = text.len == 0 ? NULL : ph_domain_normalize(text, arena);
    return domain == NULL || strchr(domain, '.') == NULL ? "" : domain;
}

/* Reporters add prefixes, and put the domain in braces. */
static struct claim claim_of_subject(struct ph_bytes fields, struct ph_arena *arena)
{
    static const char label[] = "Report Domain:";
    struct ph_bytes value = {0};
    PH_LOCAL_BUF(subject, FIELD_BYTES_MAX);
    if (ph_header_find(fields, PH_BYTES("Subject"), &value)) {
        ph_encoded_words_decode(ph_bytes_first(value, FIELD_BYTES_MAX / 8), &subject);
    }
    const char *at = strcasestr(ph_buf_cstr(&subject), label);
    struct claim claim = {at != NULL, ""};
    if (at != NULL) {
        at += sizeof label - 1;
        at += strspn(at, " \t{<");
        claim.domain = domain_in(ph_bytes_of(at, strcspn(at, " \t}>;,")), arena);
    }
    return claim;
}

static const char *file_name_of(const struct ph_part *part, struct ph_arena *arena)
{
    PH_LOCAL_BUF(name, FIELD_BYTES_MAX);
    const bool has_name = ph_part_filename(part, &name) && !name.has_overflowed;
    return has_name ? ph_feedback_text(ph_buf_view(&name), arena) : "";
}

/* A report is named reporter!domain!begin!end, with an optional id and an extension. */
static struct claim claim_of_part(const struct ph_part *part, const char *file_name, struct ph_arena *arena)
{
    struct ph_bytes rest = ph_bytes_str(file_name);
    rest = ph_bytes_from(rest, ph_bytes_find(rest, '!') + 1);
    const struct ph_bytes domain = ph_bytes_first(rest, ph_bytes_find(rest, '!'));
    const char *claimed = domain.len < rest.len ? domain_in(domain, arena) : "";
    return (struct claim){claimed[0] != '\0' || ph_bytes_istarts(part->subtype, PH_BYTES("tlsrpt")), claimed};
}

static bool has_report_extension(struct ph_bytes name)
{
    size_t at = name.len;
    while (at > 0 && name.ptr[at - 1] != '.') {
        at--;
    }
    return at > 0 && ph_bytes_has_word(PH_BYTES("xml json gz gzip zip"), ph_bytes_from(name, at));
}

static bool has_report_format(const struct ph_part *part, const char *file_name)
{
    const struct ph_bytes subtypes = PH_BYTES(
        "xml json gzip x-gzip gzip-compressed x-gzip-compressed gzipped x-gunzip zip x-zip x-zip-compressed");
    return ph_bytes_has_word(subtypes, part->subtype) || has_report_extension(ph_bytes_str(file_name)) ||
           (file_name[0] == '\0' && ph_bytes_ieq(part->subtype, PH_BYTES("octet-stream")));
}

static bool has_candidate(const struct ph_part *part, struct ph_arena *arena)
{
    if (part->kind == PH_PART_LEAF) {
        const char *file_name = file_name_of(part, arena);
        return has_report_format(part, file_name) || claim_of_part(part, file_name, arena).is_report;
    }
    const struct ph_part *child = part->children;
    while (child != NULL && !has_candidate(child, arena)) {
        child = child->next;
    }
    return child != NULL;
}

bool ph_feedback_may_be_in(struct ph_bytes fields, const struct ph_part *root)
{
    PH_LOCAL_ARENA(arena);
    return claim_of_subject(fields, &arena).is_report || has_candidate(root, &arena);
}

/* ---- Files ---- */

/* Only the parsers return PH_EINVALID, and only for a document that is a report. */
static void note_failure(struct reading *reading, const char *domain, const struct ph_error *err)
{
    if (err->code == PH_EINVALID || reading->claim.is_report) {
        reading->has_called = true;
        reading->visitor->unreadable(
            reading->visitor->ctx, domain, reading->file_name,
            ph_printable_copy(ph_bytes_str(err->text), sizeof err->text, &reading->arena));
    }
}

/* Returns FILE as UTF-8 without a byte order mark, using CONVERTED if it must. Stray bytes count as windows-1252. */
static struct ph_bytes to_utf8(struct ph_bytes file, struct ph_buf *converted)
{
    const struct ph_bytes mark = PH_BYTES("\xef\xbb\xbf");
    if (!ph_utf8_is_valid(file)) {
        struct ph_charset charset;
        (void)ph_charset_open(&charset, ph_bytes_starts(file, PH_BYTES("\xff\xfe"))   ? PH_BYTES("UTF-16LE")
                                        : ph_bytes_starts(file, PH_BYTES("\xfe\xff")) ? PH_BYTES("UTF-16BE")
                                                                                      : PH_BYTES(""));
        ph_charset_convert(&charset, file, converted);
        ph_charset_finish(&charset, converted);
        ph_charset_close(&charset);
        file = ph_buf_view(converted);
    }
    return ph_bytes_starts(file, mark) ? ph_bytes_from(file, mark.len) : file;
}

static void read_document(struct reading *reading, struct ph_bytes file)
{
    struct ph_buf converted = PH_BUF(SIZE_MAX);
    const struct ph_bytes text = ph_feedback_trim(to_utf8(file, &converted));
    struct ph_error err = {0};
    struct ph_feedback report;
    ph_feedback_init(&report, reading->claim.domain);
    const int result = ph_bytes_starts(text, PH_BYTES("<")) ? ph_feedback_parse_dmarc(text, &report, &err)
                       : ph_bytes_starts(text, PH_BYTES("{"))
                           ? ph_feedback_parse_tls(text, &report, &err)
                           : ph_fail(&err, PH_ENOTFOUND, "the file is %s",
                                     text.len == 0 ? "empty" : "neither XML nor a JSON object");
    if (result == PH_OK) {
        reading->has_called = true;
        reading->visitor->report(reading->visitor->ctx, &report);
    } else {
        note_failure(reading, report.domain, &err);
    }
    ph_feedback_fini(&report);
    ph_buf_fini(&converted);
}

static void read_file(struct reading *reading, struct ph_bytes file, unsigned nesting);

static int read_zip(struct reading *reading, struct ph_bytes archive, unsigned nesting,
                    struct ph_buf *content, struct ph_error *err)
{
    struct ph_zip_file files[PH_ZIP_FILES_MAX];
    size_t count = 0;
    bool has_file = false;
    PH_TRY(ph_zip_list(archive, files, &count, err));
    for (size_t i = 0; i < count; i++) {
        if (count > 1 &&
            (!has_report_extension(files[i].name) || ph_bytes_starts(files[i].name, PH_BYTES("__MACOSX/")))) {
            continue;
        }
        has_file = true;
        ph_buf_clear(content);
        PH_TRY(ph_zip_extract(&files[i], &reading->budget, content, err));
        read_file(reading, ph_buf_view(content), nesting + 1);
    }
    return has_file ? PH_OK : ph_fail(err, PH_ENOTFOUND, "the zip archive has no XML or JSON file");
}

static void read_file(struct reading *reading, struct ph_bytes file, unsigned nesting)
{
    PH_LOCAL_BUF(content, SIZE_MAX);
    struct ph_error err = {0};
    int result = PH_OK;
    if (!ph_is_gzip(file) && !ph_is_zip(file)) {
        read_document(reading, file);
    } else if (nesting == NESTING_MAX) {
        result = ph_fail(&err, PH_ELIMIT, "the file is compressed more than %d times", NESTING_MAX);
    } else if (ph_is_zip(file)) {
        result = read_zip(reading, file, nesting, &content, &err);
    } else {
        result = ph_gunzip(file, &reading->budget, &content, &err);
        if (result == PH_OK) {
            read_file(reading, ph_buf_view(&content), nesting + 1);
        }
    }
    if (result != PH_OK) {
        note_failure(reading, reading->claim.domain, &err);
    }
}

/* ---- Parts ---- */

static void read_part(struct reading *reading, const struct ph_part *part, struct ph_bytes body,
                      struct claim subject)
{
    if (part->kind != PH_PART_LEAF) {
        for (const struct ph_part *child = part->children; child != NULL; child = child->next) {
            read_part(reading, child, body, subject);
        }
        return;
    }
    reading->file_name = file_name_of(part, &reading->arena);
    const struct claim own = claim_of_part(part, reading->file_name, &reading->arena);
    const bool has_format = has_report_format(part, reading->file_name);
    if (!has_format && !own.is_report && !subject.is_report) {
        return;
    }
    /* A text part under a report's Subject is usually the cover note, but it can be the report. */
    reading->claim = (struct claim){own.is_report || (subject.is_report && has_format),
                                    own.domain[0] != '\0' ? own.domain : subject.domain};
    PH_LOCAL_BUF(file, SIZE_MAX);
    struct ph_transfer transfer;
    (void)ph_transfer_init(&transfer, part->encoding);
    ph_transfer_feed(&transfer, ph_bytes_first(ph_bytes_from(body, ph_part_offset(part)), part->octets),
                     &file);
    ph_transfer_finish(&transfer, &file);
    read_file(reading, ph_buf_view(&file), 0);
}

void ph_feedback_read_message(struct ph_bytes message, const struct ph_feedback_visitor *visitor)
{
    struct reading reading = {.visitor = visitor, .budget = (size_t)PH_UNPACK_MIB_MAX << 20};
    ph_arena_init(&reading.arena, 0);
    struct ph_header_end header = {0};
    ph_header_end_feed(&header, message);
    const struct claim subject = claim_of_subject(ph_bytes_first(message, header.offset), &reading.arena);
    const bool is_too_large = message.len > PH_FEEDBACK_MESSAGE_BYTES_MAX;
    struct ph_summary summary;
    ph_summary_init_large(&summary);
    ph_summary_feed(&summary, is_too_large ? PH_BYTES("") : message);
    const struct ph_part *root = ph_summary_finish_tree(&summary);
    if (root != NULL && !is_too_large) {
        read_part(&reading, root, ph_bytes_from(message, header.offset), subject);
    }
    if (subject.is_report && !reading.has_called) {
        visitor->unreadable(visitor->ctx, subject.domain, "",
                            is_too_large
                                ? ph_arena_printf(&reading.arena, "the message is larger than %d MiB",
                                                  PH_FEEDBACK_MESSAGE_BYTES_MAX >> 20)
                                : "no report is attached");
    }
    ph_summary_fini(&summary);
    ph_arena_fini(&reading.arena);
}
