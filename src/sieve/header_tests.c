/* SPDX-License-Identifier: Apache-2.0 */
/* The tests header, address, exists and envelope, with subaddress (RFC 5233) and mime (RFC 5703 section 4). */
#include "base/text/idna.h"
#include "base/utf8.h"
#include "mime/address.h"
#include "mime/content_value.h"
#include "mime/encoded_word.h"
#include "sieve/address.h"
#include "sieve/run-private.h"

#define PARTIAL_ADDRESS (PH_SIEVE_ADDRESS_PARTS & ~PH_SIEVE_TAG(ALL))

/* Charges the parsing of FIELD into the scratch arena. */
static bool begin_parse(struct ph_sieve_run *run, const struct ph_sieve_field *field)
{
    return ph_sieve_hold_scratch(run, 64 + 8 * field->value.len);
}

/* LOCAL is unquoted. */
static void match_spelling(struct ph_sieve_match *match, struct ph_bytes local, struct ph_bytes domain)
{
    struct ph_sieve_run *run = match->run;
    const struct ph_sieve_node *node = match->node;
    struct ph_bytes value = local;
    if (ph_sieve_has(node, PH_SIEVE_TAG(USER) | PH_SIEVE_TAG(DETAIL))) {
        const char *delimiters = run->env->delimiters != NULL ? run->env->delimiters : "+";
        size_t end = 0;
        while (end < local.len && !ph_sieve_is_in(local.ptr[end], delimiters)) {
            end++;
        }
        if (ph_sieve_has(node, PH_SIEVE_TAG(DETAIL)) && end == local.len && !ph_sieve_counts(node)) {
            return;
        }
        value = ph_sieve_has(node, PH_SIEVE_TAG(USER)) ? ph_bytes_first(local, end)
                                                       : ph_bytes_from(local, end + 1);
    } else if (ph_sieve_has(node, PH_SIEVE_TAG(DOMAIN))) {
        value = domain;
    } else if (!ph_sieve_has(node, PH_SIEVE_TAG(LOCALPART))) {
        ph_buf_clear(&run->text);
        ph_sieve_put_local_part(&run->text, local);
        ph_buf_byte(&run->text, '@');
        ph_buf_bytes(&run->text, domain);
        value = ph_sieve_view(run, &run->text);
    }
    (void)ph_sieve_match_value(match, value);
}

/* An international domain matches in both spellings. */
static void match_address(struct ph_sieve_match *match, struct ph_bytes local, struct ph_bytes domain)
{
    enum { IDNA_WORK = 500 };
    const bool is_ascii = ph_utf8_is_ascii(domain);
    match_spelling(match, local, domain);
    if ((!is_ascii || ph_idna_has_a_label(domain)) && ph_sieve_match_continues(match) &&
        !ph_sieve_counts(match->node) && ph_sieve_spend(match->run, IDNA_WORK) &&
        (is_ascii ? ph_idna_to_unicode : ph_idna_to_ascii)(domain, &match->run->scratch, &domain, NULL) ==
            PH_OK) {
        match_spelling(match, local, domain);
    }
}

/* An invalid address has no parts (RFC 5228 section 2.7.4). As in Pigeonhole, :all sees the text of its field,
 * and that of a field without addresses, such as "undisclosed-recipients:;". */
static void match_addresses(struct ph_sieve_match *match, struct ph_sieve_field *field)
{
    struct ph_sieve_run *run = match->run;
    struct ph_mime_address_reader reader = ph_mime_addresses(field->value);
    struct ph_mime_address address;
    bool has_invalid = false;
    bool is_empty = true;
    (void)begin_parse(run, field);
    while (ph_sieve_match_continues(match) && ph_mime_address_next(&reader, &run->scratch, &address)) {
        if (address.kind != PH_MIME_ADDRESS_MAILBOX) {
            continue;
        }
        is_empty = false;
        if (address.mailbox.len == 0 || address.host.len == 0 ||
            ph_bytes_find(address.host, '@') < address.host.len) {
            has_invalid = true;
        } else {
            match_address(match, address.mailbox, address.host);
        }
    }
    if ((has_invalid || is_empty) && ph_sieve_match_continues(match) &&
        !ph_sieve_has(match->node, PARTIAL_ADDRESS | PH_SIEVE_TAG(COUNT))) {
        (void)ph_sieve_match_value(match, ph_sieve_field_text(run, field));
    }
}

static void match_parameters(struct ph_sieve_match *match, const struct ph_mime_params *params)
{
    struct ph_sieve_run *run = match->run;
    struct ph_sieve_strings names =
        ph_sieve_expand_list(run, ph_sieve_value(match->node, PH_SIEVE_TAG(PARAM)));
    for (size_t i = 0;
         i < names.count && !match->is_matched && ph_sieve_spend(run, 4 + (size_t)4 * params->count); i++) {
        ph_buf_clear(&run->text);
        if (ph_mime_param_decode(params, names.items[i], &run->text) && ph_sieve_spend(run, run->text.len)) {
            (void)ph_sieve_match_value(match, ph_sieve_view(run, &run->text));
        }
    }
}

static void match_mime_option(struct ph_sieve_match *match, const struct ph_sieve_field *field)
{
    struct ph_sieve_run *run = match->run;
    const struct ph_sieve_node *node = match->node;
    struct ph_bytes type = {NULL, 0};
    struct ph_bytes subtype = {NULL, 0};
    struct ph_mime_params params = {NULL, 0};
    bool is_type = ph_bytes_ieq(field->name, PH_BYTES("content-type"));
    bool is_typed = is_type || ph_bytes_ieq(field->name, PH_BYTES("content-disposition"));
    bool is_parsed = begin_parse(run, field) &&
                     (is_type ? ph_content_type_parse(field->value, &run->scratch, &type, &subtype, &params)
                              : ph_disposition_parse(field->value, &run->scratch, &type, &params));
    if (ph_sieve_has(node, PH_SIEVE_TAG(PARAM))) {
        match_parameters(match, &params);
    } else if (is_parsed || !ph_sieve_counts(node)) {
        ph_buf_clear(&run->text);
        if (is_typed && !ph_sieve_has(node, PH_SIEVE_TAG(SUBTYPE))) {
            ph_buf_bytes(&run->text, type);
        }
        if (is_type && is_parsed && !ph_sieve_has(node, PH_SIEVE_TAG(TYPE))) {
            ph_buf_str(&run->text, ph_sieve_has(node, PH_SIEVE_TAG(CONTENTTYPE)) ? "/" : "");
            ph_buf_bytes(&run->text, subtype);
        }
        (void)ph_sieve_match_value(match, ph_sieve_view(run, &run->text));
    }
}

static void match_header(struct ph_sieve_match *match, struct ph_sieve_header *header,
                         struct ph_sieve_strings names)
{
    struct ph_sieve_run *run = match->run;
    struct ph_sieve_fields fields = ph_sieve_fields_begin(run, header, names, match->node);
    while (ph_sieve_match_continues(match)) {
        struct ph_sieve_field *field = ph_sieve_fields_next(run, &fields);
        if (field == NULL) {
            return;
        }
        if (match->node->op == PH_SIEVE_OP_ADDRESS) {
            match_addresses(match, field);
        } else if (ph_sieve_has(match->node, PH_SIEVE_MIME_OPTIONS)) {
            match_mime_option(match, field);
        } else {
            (void)ph_sieve_match_value(match, ph_sieve_field_text(run, field));
        }
    }
}

static bool exists_in_parts(struct ph_sieve_run *run, struct ph_bytes name, size_t first, size_t end)
{
    for (size_t part = first; part < end && run->code == PH_OK; part++) {
        struct ph_sieve_fields fields = ph_sieve_fields_begin(run, ph_sieve_part_header(run, part),
                                                              (struct ph_sieve_strings){&name, 1}, NULL);
        if (ph_sieve_fields_next(run, &fields) != NULL) {
            return true;
        }
    }
    return false;
}

bool ph_sieve_test_fields(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    const size_t first = ph_sieve_has(node, PH_SIEVE_TAG(MIME)) ? run->part : 0;
    size_t end = first + 1;
    if (ph_sieve_has(node, PH_SIEVE_TAG(ANYCHILD)) && ph_sieve_load_parts(run)) {
        end = run->message.parts.items[first].end;
    }
    struct ph_sieve_strings names = ph_sieve_expand_list(run, node->arguments[0]);
    if (node->op == PH_SIEVE_OP_EXISTS) {
        size_t found = 0;
        while (found < names.count && exists_in_parts(run, names.items[found], first, end)) {
            found++;
        }
        return found == names.count;
    }
    struct ph_sieve_match match = ph_sieve_match_begin(run, node);
    for (size_t part = first; part < end && ph_sieve_match_continues(&match); part++) {
        match_header(&match, ph_sieve_part_header(run, part), names);
    }
    return ph_sieve_match_end(&match);
}

static void match_path(struct ph_sieve_match *match, struct ph_bytes path)
{
    struct ph_mime_address_reader reader = ph_mime_addresses(path);
    struct ph_mime_address address;
    if (!ph_sieve_hold_scratch(match->run, 64 + 8 * path.len)) {
        return;
    }
    if (ph_mime_address_next(&reader, &match->run->scratch, &address) && address.mailbox.len > 0 &&
        address.host.len > 0) {
        match_address(match, address.mailbox, address.host);
    } else if (!ph_sieve_has(match->node, PARTIAL_ADDRESS)) {
        (void)ph_sieve_match_value(match, path);
    } else if (!ph_sieve_has(match->node, PH_SIEVE_TAG(DOMAIN)) && ph_bytes_find(path, '@') == path.len) {
        match_address(match, path, PH_BYTES("")); /* <postmaster> */
    }
}

bool ph_sieve_test_envelope(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    const struct ph_sieve_env *env = run->env;
    struct ph_sieve_strings parts = ph_sieve_expand_list(run, node->arguments[0]);
    struct ph_sieve_match match = ph_sieve_match_begin(run, node);
    for (size_t i = 0; i < parts.count && ph_sieve_match_continues(&match); i++) {
        bool is_sender = ph_bytes_ieq(parts.items[i], PH_BYTES("from"));
        struct ph_bytes path = is_sender ? env->sender : PH_BYTES("");
        path = ph_bytes_ieq(parts.items[i], PH_BYTES("to")) ? env->recipient : path;
        path = ph_bytes_ieq(parts.items[i], PH_BYTES("auth")) ? env->auth : path;
        if (path.len > 0) {
            match_path(&match, path);
        } else if (is_sender && !ph_sieve_counts(node)) {
            (void)ph_sieve_match_value(&match, path); /* the null sender is "" for every address part */
        }
        /* The count of "to" is always 1 (RFC 5231 section 4.2). */
        const bool has_others = ph_bytes_ieq(parts.items[i], PH_BYTES("to")) && !ph_sieve_counts(node);
        for (size_t k = 0; has_others && k < env->other_recipients.count && ph_sieve_match_continues(&match);
             k++) {
            match_path(&match, env->other_recipients.items[k]);
        }
    }
    return ph_sieve_match_end(&match);
}
