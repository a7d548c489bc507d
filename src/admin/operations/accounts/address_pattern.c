/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/accounts/address_pattern.h"

#include "account/address.h"
#include "admin/operations/accounts/account_list-private.h"
#include "base/text/spelling.h"

struct ph_bytes ph_without_brackets(struct ph_bytes text)
{
    const bool has_brackets = text.len >= 2 && text.ptr[0] == '<' && text.ptr[text.len - 1] == '>';
    return has_brackets ? ph_bytes_of(text.ptr + 1, text.len - 2) : text;
}

/* Returns what follows the last "@", or all of TEXT if it has none. */
static struct ph_bytes domain_of(struct ph_bytes text)
{
    const uint8_t *at = text.len == 0 ? NULL : memrchr(text.ptr, '@', text.len);
    return at == NULL ? text : ph_bytes_from(text, (size_t)(at - text.ptr) + 1);
}

/* Reports whether NAME may have UTF-8 or an A-label ("xn--"). */
static bool is_international(struct ph_bytes name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.ptr[i] >= 0x80 || (i > 0 && name.ptr[i] == '-' && name.ptr[i - 1] == '-')) {
            return true;
        }
    }
    return false;
}

/* Returns a form of an address or domain in which two spellings differ only in ASCII case. Refused mail may have invalid names. */
static struct ph_bytes comparable(struct ph_bytes name, struct ph_arena *arena)
{
    if (!is_international(name)) {
        return name;
    }
    struct ph_bytes canonical;
    const int result = domain_of(name).len == name.len
                           ? ph_domain_canonical(name, arena, &canonical, NULL)
                           : ph_address_canonical_in_envelope(name, arena, &canonical, NULL);
    return result == PH_OK ? canonical : name;
}

bool ph_address_pattern_matches(struct ph_bytes pattern, struct ph_bytes address, struct ph_arena *arena)
{
    if (address.len == 0) {
        return ph_bytes_eq(pattern, PH_BYTES("<>"));
    }
    const bool is_domain = domain_of(pattern).len == pattern.len;
    return ph_address_eq(comparable(is_domain ? domain_of(address) : address, arena), pattern);
}

int ph_op_address_pattern(struct ph_operation *op, const char *key, struct ph_bytes *out_pattern)
{
    const struct ph_bytes given = ph_op_bytes_of(json_object_get(op->request->arguments, key));
    struct ph_bytes name = ph_without_brackets(given);
    if (given.len == 0 || (name.len == 0 && strcmp(key, "from") == 0)) {
        *out_pattern = given;
        return PH_OK;
    }
    name = ph_bytes_from(name, ph_bytes_starts(name, PH_BYTES("@")) ? 1 : 0);
    if (domain_of(name).len == 0) {
        return ph_fail(op->err, PH_EINVALID, "%s: expected an address or a domain", key);
    }
    *out_pattern = comparable(name, &op->arena);
    return PH_OK;
}

int ph_op_message_id_field(struct ph_operation *op, struct ph_bytes *out_message_id)
{
    const struct ph_bytes given = ph_op_bytes_of(json_object_get(op->request->arguments, "message-id"));
    *out_message_id = ph_without_brackets(ph_bytes_trim(given));
    return given.len > 0 && out_message_id->len == 0
               ? ph_fail(op->err, PH_EINVALID, "message-id: expected a value such as <123@example.org>")
               : PH_OK;
}
