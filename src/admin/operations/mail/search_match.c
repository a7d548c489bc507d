/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Subject and text are IMAP's SUBJECT and TEXT, and IMAP's evaluator decides them. Addresses and the Message-ID are compared
 * whole, as in `trace`: with IMAP's substrings, deleting mail from bob@example.org would also delete that of jimbob@example.org.
 */
#include "admin/operations/mail/search_match.h"

#include "admin/operations/accounts/address_pattern.h"
#include "admin/operations/mail/search_journal.h"
#include "base/local.h"
#include "base/quantity.h"
#include "base/text/spelling.h"
#include "base/utf8.h"
#include "imap/search/search.h"
#include "mailbox/name.h"
#include "mime/address.h"
#include "mime/encoded_word.h"
#include "mime/header.h"

enum { VALUE_BYTES_MAX = 1000, FOLDED_BYTES_MAX = 18 * VALUE_BYTES_MAX };

/* ---- Arguments ---- */

static int check_values(struct ph_operation *op)
{
    static const char *const keys[] = {"message-id", "from",  "to",     "subject", "text",
                                       "since",      "until", "larger", "smaller", "mailbox"};
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        const json_t *value = json_object_get(op->request->arguments, keys[i]);
        const struct ph_bytes text = ph_bytes_of(json_string_value(value), json_string_length(value));
        if (value != NULL && (ph_bytes_trim(text).len == 0 || text.len > VALUE_BYTES_MAX)) {
            return ph_fail(op->err, PH_EINVALID, "%s: expected a text of 1 to %d bytes that is not blank",
                           keys[i], VALUE_BYTES_MAX);
        }
    }
    return PH_OK;
}

static int read_folded(struct ph_operation *op, const char *key, struct ph_bytes *out_folded)
{
    struct ph_bytes given = {0};
    PH_LOCAL_BUF(folded, FOLDED_BYTES_MAX);
    const int result = ph_op_text_or(op, key, PH_BYTES(""), &given);
    ph_search_needle(given, &folded);
    *out_folded = ph_arena_bytes(&op->arena, ph_buf_view(&folded));
    return result == PH_OK && ph_search_needle_is_invisible(*out_folded)
               ? ph_fail(op->err, PH_EINVALID, "%s: expected a text with visible characters", key)
               : result;
}

/* A name or "<>" would match no header field, and the search would wrongly report that there is no such mail. */
static int read_address(struct ph_operation *op, const char *key, struct ph_bytes *out_pattern)
{
    PH_TRY(ph_op_address_pattern(op, key, out_pattern));
    for (size_t i = 0; i < out_pattern->len; i++) {
        if (out_pattern->ptr[i] <= ' ' || strchr("<>,", out_pattern->ptr[i]) != NULL) {
            return ph_fail(op->err, PH_EINVALID, "%s: expected one address or domain; use text for a name",
                           key);
        }
    }
    return PH_OK;
}

/* Leaves *OUT_BYTES as it is if KEY is not given. */
static int read_size(struct ph_operation *op, const char *key, uint64_t min, uint64_t *out_bytes)
{
    struct ph_bytes text = {0};
    PH_TRY(ph_op_text_or(op, key, PH_BYTES(""), &text));
    if (text.len == 0) {
        return PH_OK;
    }
    return ph_quantity_parse(text, "bytes", out_bytes) == PH_QUANTITY_OK && *out_bytes >= min &&
                   *out_bytes <= INT64_MAX
               ? PH_OK
               : ph_fail(op->err, PH_EINVALID, "%s: expected a size such as 500K or 20M", key);
}

static int read_sizes(struct ph_operation *op, struct ph_search_criteria *criteria)
{
    int result = read_size(op, "larger", 0, &criteria->min_bytes);
    criteria->min_bytes += json_object_get(op->request->arguments, "larger") != NULL ? 1 : 0;
    result = result == PH_OK ? read_size(op, "smaller", 1, &criteria->smaller_bytes) : result;
    return result == PH_OK && criteria->smaller_bytes > 0 && criteria->smaller_bytes <= criteria->min_bytes
               ? ph_fail(op->err, PH_EINVALID, "smaller: expected a size above that of larger")
               : result;
}

int ph_search_read_mailbox(struct ph_operation *op, struct ph_bytes *out_name)
{
    PH_TRY(ph_op_mailbox_name(op, "mailbox", "", out_name));
    return json_object_get(op->request->arguments, "mailbox") != NULL
               ? ph_mailbox_name_canonical(*out_name, &op->arena, out_name, op->err)
               : PH_OK;
}

int ph_search_criteria_read(struct ph_operation *op, struct ph_search_criteria *out_criteria)
{
    *out_criteria = (struct ph_search_criteria){0};
    PH_TRY(check_values(op));
    PH_TRY(ph_op_message_id_field(op, &out_criteria->message_id));
    PH_TRY(read_address(op, "from", &out_criteria->from));
    PH_TRY(read_address(op, "to", &out_criteria->to));
    PH_TRY(read_folded(op, "subject", &out_criteria->subject));
    PH_TRY(read_folded(op, "text", &out_criteria->text));
    PH_TRY(read_sizes(op, out_criteria));
    PH_TRY(ph_search_read_mailbox(op, &out_criteria->mailbox));
    PH_TRY(ph_op_time_range(op, &out_criteria->range));
    return out_criteria->range.since_us >= out_criteria->range.until_us
               ? ph_fail(op->err, PH_EINVALID, "since: expected a time before that of until")
               : PH_OK;
}

enum ph_mail_scan_depth ph_search_depth(const struct ph_search_criteria *criteria)
{
    if (criteria->text.len == 0) {
        return PH_MAIL_SCAN_FIELDS;
    }
    return criteria->message_id.len + criteria->from.len + criteria->to.len + criteria->subject.len > 0
               ? PH_MAIL_SCAN_SOME_TEXT
               : PH_MAIL_SCAN_ALL_TEXT;
}

/* ---- Matching ---- */

bool ph_search_is_in_range(const struct ph_search_criteria *criteria, int64_t date_ms)
{
    const struct ph_time_range *range = &criteria->range;
    return (range->since_us == 0 || date_ms >= (int64_t)(range->since_us / 1000)) &&
           (range->until_us == UINT64_MAX || date_ms < (int64_t)(range->until_us / 1000));
}

bool ph_search_is_in_mailbox(struct ph_bytes wanted, struct ph_bytes name)
{
    return wanted.len == 0 || ph_unicode_eq(wanted, name);
}

static bool row_matches(const struct ph_search_criteria *criteria, const struct ph_message_row *row)
{
    const uint64_t bytes = row->full_content_octets;
    return ph_search_is_in_range(criteria, row->internal_date_ms) && bytes >= criteria->min_bytes &&
           (criteria->smaller_bytes == 0 || bytes < criteria->smaller_bytes);
}

/* Returns the Message-ID without its angle brackets, and without the comments or folding around them. */
static struct ph_bytes message_id_of(struct ph_bytes fields)
{
    struct ph_bytes value = {0};
    (void)ph_header_find(fields, PH_BYTES("Message-ID"), &value);
    const size_t bracket = ph_bytes_find(value, '<');
    if (bracket < value.len) {
        value = ph_bytes_from(value, bracket + 1);
        return ph_bytes_first(value, ph_bytes_find(value, '>'));
    }
    value = ph_bytes_trim(value);
    return ph_bytes_trim(ph_bytes_from(value, ph_bytes_starts(value, PH_BYTES("\r\n")) ? 2 : 0));
}

/* NAMES are the fields to search, separated by spaces. */
static bool has_address(struct ph_bytes fields, struct ph_bytes names, struct ph_bytes pattern)
{
    PH_LOCAL_ARENA(arena);
    struct ph_header_field field;
    bool is_found = false;
    while (!is_found && ph_header_next(&fields, &field)) {
        struct ph_mime_address_reader reader = ph_mime_addresses(field.value);
        struct ph_mime_address address;
        const bool is_wanted = field.name.len > 0 && ph_bytes_has_word(names, field.name);
        while (is_wanted && !is_found && ph_mime_address_next(&reader, &arena, &address)) {
            if (address.kind == PH_MIME_ADDRESS_MAILBOX && address.host.len > 0) {
                const char *text = ph_arena_printf(&arena, "%s@%s", ph_arena_strdup(&arena, address.mailbox),
                                                   ph_arena_strdup(&arena, address.host));
                is_found = ph_address_pattern_matches(pattern, ph_bytes_str(text), &arena);
            }
        }
    }
    return is_found;
}

static bool subject_matches(const struct ph_search_criteria *criteria, struct ph_bytes fields)
{
    const struct ph_imap_search_key subject = {
        .kind = PH_IMAP_KEY_HEADER, .name = PH_BYTES("Subject"), .text = criteria->subject};
    const struct ph_imap_facts facts = {.has_fields = true, .fields = fields};
    return criteria->subject.len == 0 || ph_imap_search_judge(&subject, &facts) == PH_IMAP_YES;
}

/* Compares the Message-ID and the addresses. ENVELOPE is that of a journaled message, or empty. */
static bool names_match(const struct ph_search_criteria *criteria, struct ph_bytes fields,
                        struct ph_bytes envelope)
{
    return (criteria->message_id.len == 0 || ph_bytes_eq(message_id_of(fields), criteria->message_id)) &&
           (criteria->from.len == 0 || has_address(fields, PH_BYTES("From Sender"), criteria->from) ||
            has_address(envelope, PH_BYTES("Sender"), criteria->from)) &&
           (criteria->to.len == 0 || has_address(fields, PH_BYTES("To Cc Bcc"), criteria->to) ||
            has_address(envelope, PH_BYTES("Recipient"), criteria->to));
}

/* A journal copy matches by its own header, or by the message that it reports. Both have the same subject. */
static int fields_match(const struct ph_search_criteria *criteria, struct ph_mail_scan *scan,
                        struct ph_bytes fields, bool *out_is_match, bool *out_is_journal_copy,
                        struct ph_error *err)
{
    if (!subject_matches(criteria, fields)) {
        return PH_OK;
    }
    int result = ph_search_is_journal_copy(scan, fields, out_is_journal_copy, err);
    *out_is_match = result == PH_OK && names_match(criteria, fields, PH_BYTES(""));
    if (*out_is_journal_copy && !*out_is_match) {
        struct ph_journaled journaled = {0};
        result = ph_search_read_journaled(scan, &journaled, err);
        *out_is_match = result == PH_OK && names_match(criteria, journaled.header, journaled.envelope);
    }
    return result;
}

static int text_matches(struct ph_bytes text, struct ph_mail_scan *scan, bool *out_is_match,
                        struct ph_error *err)
{
    const struct ph_imap_search_key key = {.kind = PH_IMAP_KEY_TEXT, .text = text};
    struct ph_imap_facts facts = {.has_header = true};
    const int result = ph_mail_scan_header(scan, &facts.header, err);
    *out_is_match = result == PH_OK && ph_imap_search_judge(&key, &facts) == PH_IMAP_YES;
    return result != PH_OK || *out_is_match ? result : ph_mail_scan_find(scan, text, out_is_match, err);
}

/* ---- Items ---- */

/* Returns the start of TEXT as a JSON string, with U+FFFD for NUL and for bytes that are not UTF-8. */
static json_t *string_of(struct ph_bytes text)
{
    PH_LOCAL_BUF(clean, 2 * (size_t)VALUE_BYTES_MAX);
    while (text.len > 0 && clean.len < VALUE_BYTES_MAX) {
        struct ph_bytes rest = text;
        uint32_t code = 0;
        const bool is_valid = ph_utf8_next(&rest, &code) && code != 0;
        const size_t len = is_valid ? text.len - rest.len : 1;
        ph_buf_bytes(&clean, is_valid ? ph_bytes_first(text, len) : PH_BYTES("\xEF\xBF\xBD"));
        text = ph_bytes_from(text, len);
    }
    return ph_op_string(ph_buf_view(&clean));
}

static json_t *field_of(struct ph_bytes fields, const char *name)
{
    struct ph_bytes value = {0};
    PH_LOCAL_BUF(decoded, PH_MESSAGE_TEXT_FIELD_MAX);
    if (ph_header_find(fields, ph_bytes_str(name), &value)) {
        ph_encoded_words_decode(value, &decoded);
    }
    return string_of(ph_bytes_trim(ph_buf_view(&decoded)));
}

json_t *ph_search_item(const struct ph_operation *op, const struct ph_search_place *place,
                       const struct ph_uuid *id, const struct ph_error *failure)
{
    char text[PH_UUID_TEXT_LEN + 1];
    if (id != NULL) {
        ph_uuid_format(id, text);
    }
    return json_pack("{s:o, s:o, s:b, s:s*, s:o*}", "user", ph_op_address_json(op, place->user), "mailbox",
                     ph_op_mailbox_string(op, place->mailbox.name), "vault", (int)place->is_vault, "id",
                     id == NULL ? NULL : text, "error",
                     failure == NULL ? NULL : string_of(ph_bytes_str(failure->text)));
}

json_t *ph_search_evaluate(const struct ph_operation *op, const struct ph_search_criteria *criteria,
                           const struct ph_search_place *place, struct ph_mail_scan *scan, size_t index,
                           const struct ph_uuid *id)
{
    struct ph_error err = {0};
    const struct ph_message_row *row = NULL;
    struct ph_bytes fields = {0};
    int result = ph_mail_scan_select(scan, index, &row, &err);
    result = result == PH_OK ? ph_mail_scan_fields(scan, &fields, &err) : result;
    bool is_match = false;
    bool is_journal_copy = false;
    if (result == PH_OK && row_matches(criteria, row)) {
        result = fields_match(criteria, scan, fields, &is_match, &is_journal_copy, &err);
    }
    if (is_match && criteria->text.len > 0) {
        result = text_matches(criteria->text, scan, &is_match, &err);
    }
    if (result != PH_OK) {
        return result == PH_ENOTFOUND ? NULL : ph_search_item(op, place, id, &err);
    }
    if (!is_match) {
        return NULL;
    }
    json_t *item = ph_search_item(op, place, id, NULL);
    json_object_set_new(item, "date", ph_op_date(row->internal_date_ms));
    json_object_set_new(item, "bytes", json_integer((json_int_t)row->full_content_octets));
    json_object_set_new(item, "message_id", string_of(message_id_of(fields)));
    json_object_set_new(item, "from", field_of(fields, "From"));
    json_object_set_new(item, "to", field_of(fields, "To"));
    json_object_set_new(item, "subject", field_of(fields, "Subject"));
    if (is_journal_copy) {
        json_object_set_new(item, "journal", json_true());
    }
    return item;
}
