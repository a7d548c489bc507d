/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/format/managesieve_line.h"

/* Returns the offset of a final "{N}", or the length of LINE if there is none. */
static size_t find_literal(struct ph_bytes line, uint64_t *out_bytes)
{
    if (line.len < 3 || line.ptr[line.len - 1] != '}') {
        return line.len;
    }
    const size_t end = line.len - (line.ptr[line.len - 2] == '+' ? 2 : 1);
    size_t at = end;
    while (at > 0 && line.ptr[at - 1] >= '0' && line.ptr[at - 1] <= '9') {
        at--;
    }
    const bool is_literal =
        at > 0 && line.ptr[at - 1] == '{' && ph_bytes_to_u64(ph_bytes_of(line.ptr + at, end - at), out_bytes);
    return is_literal ? at - 1 : line.len;
}

static bool take_quoted(struct ph_bytes *rest, struct ph_buf *string)
{
    for (size_t at = 1; at < rest->len; at++) {
        if (rest->ptr[at] == '"') {
            *rest = ph_bytes_from(*rest, at + 1);
            return !string->has_overflowed;
        }
        if (rest->ptr[at] == '\\' && at + 1 < rest->len) {
            at++;
        }
        ph_buf_byte(string, rest->ptr[at]);
    }
    return false;
}

struct ph_managesieve_line ph_managesieve_line_parse(struct ph_bytes line, struct ph_buf *string)
{
    struct ph_managesieve_line parsed = {.rest = line};
    const size_t literal_at = find_literal(line, &parsed.literal_bytes);
    parsed.has_literal = literal_at < line.len;
    if (parsed.has_literal && literal_at == 0) {
        parsed.kind = PH_MANAGESIEVE_LINE_LITERAL;
        parsed.rest = PH_BYTES("");
    } else if (ph_bytes_starts(line, PH_BYTES("\""))) {
        parsed.kind =
            take_quoted(&parsed.rest, string) ? PH_MANAGESIEVE_LINE_STRING : PH_MANAGESIEVE_LINE_INVALID;
    } else {
        const struct ph_bytes word = ph_bytes_next_word(&parsed.rest);
        if (ph_bytes_ieq(word, PH_BYTES("OK"))) {
            parsed.kind = PH_MANAGESIEVE_LINE_OK;
        } else if (ph_bytes_ieq(word, PH_BYTES("NO")) || ph_bytes_ieq(word, PH_BYTES("BYE"))) {
            parsed.kind = PH_MANAGESIEVE_LINE_REFUSED;
        }
    }
    return parsed;
}
