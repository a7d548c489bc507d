/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/mail/trace_filter.h"

#include "admin/operations/accounts/address_pattern.h"
#include "base/local.h"
#include "base/rfc3339.h"
#include "http/uri.h"

enum { LIMIT_DEFAULT = 100, LIMIT_MAX = 1000, VALUE_BYTES_MAX = 1000 };

/* ---- Addresses ---- */

static bool has_address(const struct ph_history_line *line, const char *key, struct ph_bytes pattern)
{
    struct ph_bytes address;
    return ph_history_line_member(line, key, &address) &&
           ph_address_pattern_matches(pattern, address, line->arena);
}

/* Reports whether the member "user" is the account that sent the message, and not one that it was sent to. */
static bool is_user_sending(const struct ph_history_line *line)
{
    struct ph_bytes event;
    struct ph_bytes user;
    (void)ph_history_line_member(line, "event", &event);
    (void)ph_history_line_member(line, "user", &user);
    return ph_bytes_has_word(PH_BYTES("queued sent deferred failed expired released canceled"), event) ||
           (ph_bytes_eq(event, PH_BYTES("held")) && has_address(line, "sender", user));
}

static bool has_recipient(const struct ph_history_line *line, struct ph_bytes pattern)
{
    return has_address(line, "to", pattern) || has_address(line, "recipient", pattern) ||
           (has_address(line, "user", pattern) && !is_user_sending(line));
}

/* ---- Lines ---- */

static bool has_message_id(const struct ph_history_line *line, struct ph_bytes wanted)
{
    struct ph_bytes value;
    return ph_history_line_member(line, "message_id", &value) &&
           ph_bytes_eq(ph_without_brackets(value), wanted);
}

static bool is_of_delivery(const struct ph_history_line *line)
{
    struct ph_bytes value;
    return ph_history_line_member(line, "trace", &value) || ph_history_line_member(line, "sender", &value);
}

static bool is_in_range(const struct ph_history_line *line, const struct ph_time_range *range)
{
    const struct ph_bytes rest = ph_bytes_from(line->text, strlen("{\"time\":\"")); /* the first member */
    const char *time = ph_arena_strdup(line->arena, ph_bytes_first(rest, ph_bytes_find(rest, '"')));
    int64_t unix_ms = 0;
    return ph_rfc3339_parse(time, &unix_ms, NULL) && (uint64_t)unix_ms * 1000 >= range->since_us &&
           (uint64_t)unix_ms * 1000 < range->until_us;
}

static bool has_event(const struct ph_trace_filter *filter, struct ph_bytes event)
{
    return filter->events.len == 0 || ph_bytes_has_word(filter->events, event);
}

bool ph_trace_filter_matches(const struct ph_trace_filter *filter, const struct ph_history_line *line)
{
    struct ph_bytes event;
    (void)ph_history_line_member(line, "event", &event);
    return has_event(filter, event) &&
           (filter->id.len == 0 ||
            memmem(line->text.ptr, line->text.len, filter->id.ptr, filter->id.len) != NULL) &&
           (filter->message_id.len == 0 || has_message_id(line, filter->message_id)) &&
           (filter->from.len == 0 || has_address(line, "sender", filter->from) ||
            has_address(line, "from", filter->from)) &&
           (filter->to.len == 0 || has_recipient(line, filter->to)) && is_of_delivery(line) &&
           is_in_range(line, &filter->range);
}

/* ---- Arguments ---- */

/* The API's parameters have other names than the command's options. Only the command line has no grant. */
static const char *for_caller(const struct ph_operation *op, const char *command_text, const char *api_text)
{
    return op->request->grant == NULL ? command_text : api_text;
}

static int read_pattern(struct ph_operation *op, const char *key, const char *parameter,
                        struct ph_bytes *out_pattern)
{
    const int result = ph_op_address_pattern(op, key, out_pattern);
    return result == PH_OK ? PH_OK
                           : ph_fail(op->err, result, "%s: expected an address or a domain",
                                     for_caller(op, key, parameter));
}

/* Checks the filter arguments, and builds the query from them. */
static int read_query(struct ph_operation *op, struct ph_trace_filter *filter)
{
    static const char *const names[][2] = {{"id", "message"},  {"message-id", "messageId"},
                                           {"from", "sender"}, {"to", "recipient"},
                                           {"since", "since"}, {"until", "until"}};
    PH_LOCAL_BUF(query, (32 * (size_t)VALUE_BYTES_MAX) + (3 * filter->grant.domains.len));
    ph_buf_printf(&query, "limit=%u", filter->limit);
    unsigned count = 0;
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < sizeof names / sizeof names[0]; i++) {
        struct ph_bytes value = {0};
        if (json_object_get(op->request->arguments, names[i][0]) == NULL) {
            continue;
        }
        result = ph_op_text(op, names[i][0], &value);
        if (result == PH_OK && (value.len == 0 || value.len > VALUE_BYTES_MAX)) {
            result = ph_fail(op->err, PH_EINVALID, "%s: expected 1 to %d bytes",
                             for_caller(op, names[i][0], names[i][1]), VALUE_BYTES_MAX);
        }
        ph_buf_printf(&query, "&%s=", names[i][1]);
        ph_uri_encode(value, &query);
        count++;
    }
    const bool has_failed = ph_op_flag(op, "failed");
    const bool has_refused = ph_op_flag(op, "refused");
    ph_buf_printf(&query, "%s%s", has_failed ? "&failed=true" : "", has_refused ? "&refused=true" : "");
    filter->events = ph_bytes_trim(ph_bytes_str(ph_arena_printf(
        &op->arena, "%s%s", has_failed ? "failed expired " : "", has_refused ? "refused" : "")));
    count += filter->events.len > 0;
    if (ph_grant_is_limited(&filter->grant)) {
        ph_buf_str(&query, "&domain=");
        ph_uri_encode(filter->grant.domains, &query);
    }
    filter->query = ph_arena_strdup(&op->arena, ph_buf_view(&query));
    filter->has_only_id = count == 1 && filter->id.len > 0;
    if (result == PH_OK && count == 0) {
        return ph_fail(op->err, PH_EINVALID, "expected an id or a filter: %s",
                       for_caller(op, "--message-id, --from, --to, --failed, --refused, --since or --until",
                                  "messageId, sender, recipient, failed, refused, since or until"));
    }
    return result;
}

int ph_trace_filter_read(struct ph_operation *op, struct ph_trace_filter *out_filter)
{
    *out_filter = (struct ph_trace_filter){0};
    if (ph_op_number_or(op, "limit", LIMIT_DEFAULT, LIMIT_MAX, &out_filter->limit) != PH_OK ||
        out_filter->limit == 0) {
        return ph_fail(op->err, PH_EINVALID, "limit: expected a number from 1 to %d", LIMIT_MAX);
    }
    const struct ph_grant *grant = op->request->grant;
    PH_TRY(ph_op_text_or(op, "domains", grant == NULL ? PH_BYTES("") : grant->domains,
                         &out_filter->grant.domains));
    PH_TRY(ph_history_id_argument(op, &out_filter->id));
    PH_TRY(read_query(op, out_filter));
    PH_TRY(ph_op_message_id_field(op, &out_filter->message_id));
    PH_TRY(read_pattern(op, "from", "sender", &out_filter->from));
    PH_TRY(read_pattern(op, "to", "recipient", &out_filter->to));
    return ph_op_time_range(op, &out_filter->range);
}
