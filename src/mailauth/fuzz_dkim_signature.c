/* SPDX-License-Identifier: Apache-2.0 */
/* Any bytes can be signed, and give one folded field. Any bytes can be read as a key record. */
#include <stdlib.h>

#include "mailauth/record.h"
#include "mailauth/signature.h"
#include "mime/header.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void check_signature(struct ph_bytes text)
{
    static struct ph_dkim_key *key;
    check(key != NULL || ph_dkim_key_generate(PH_DKIM_ED25519, &key, NULL) == PH_OK);
    const struct ph_dkim_identity identity = {"example.org", "s", key};
    struct ph_dkim_message *message = ph_dkim_message_new(text.len);
    struct ph_buf out = PH_BUF(PH_DKIM_FIELD_MAX);
    ph_dkim_message_feed(message, ph_bytes_first(text, text.len / 2));
    ph_dkim_message_feed(message, ph_bytes_from(text, text.len / 2));
    check(ph_dkim_message_end(message, NULL) == PH_OK);
    check(ph_dkim_message_sign(message, &identity, 1, &out, NULL) == PH_OK);
    struct ph_bytes rest = ph_buf_view(&out);
    struct ph_header_field field;
    check(ph_header_next(&rest, &field) && rest.len == 0);
    for (rest = field.whole; rest.len > 0; rest = ph_bytes_from(rest, ph_bytes_find_crlf(rest) + 2)) {
        check(ph_bytes_find_crlf(rest) <= 78);
    }
    ph_buf_fini(&out);
    ph_dkim_message_free(&message);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct ph_bytes text = {data, size};
    check_signature(text);
    struct ph_buf key = PH_BUF(size + 1);
    const bool has_key =
        ph_dkim_tag(text, PH_BYTES("p"), &key) && ph_bytes_eq(ph_buf_view(&key), PH_BYTES("QUJD"));
    check(has_key || !ph_dkim_record_matches(text, PH_BYTES("v=DKIM1; k=rsa; p=QUJD")));
    ph_buf_fini(&key);
    return 0;
}
