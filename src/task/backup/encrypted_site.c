/* SPDX-License-Identifier: Apache-2.0 */
#include "task/backup/encrypted_site.h"

#include "auth/auth.h"
#include "base/local.h"
#include "base/mem.h"

static const char CONTEXT[] = "site.json";

json_t *ph_site_encrypt(const struct ph_cipher *cipher, const json_t *site)
{
    if (cipher == NULL) {
        return json_deep_copy(site);
    }
    const size_t len = json_dumpb(site, NULL, 0, JSON_COMPACT);
    PH_LOCAL_HEAP uint8_t *value = ph_alloc(len + PH_CIPHER_OVERHEAD);
    uint8_t *plain = value + PH_CIPHER_HEAD_BYTES;
    PH_LOCAL_BUF(text, SIZE_MAX);
    (void)json_dumpb(site, (char *)plain, len, JSON_COMPACT);
    ph_cipher_encrypt(cipher, ph_bytes_str(CONTEXT), ph_bytes_of(plain, len), value);
    ph_base64_encode(ph_bytes_of(value, len + PH_CIPHER_OVERHEAD), &text);
    return json_pack("{s:s}", "encrypted", ph_buf_cstr(&text));
}

json_t *ph_site_decrypt(const struct ph_cipher *cipher, json_t *stored)
{
    if (cipher == NULL) {
        return stored;
    }
    const char *text = json_string_value(json_object_get(stored, "encrypted"));
    struct ph_buf value = PH_BUF(SIZE_MAX);
    json_t *site = NULL;
    if (text != NULL && ph_base64_decode(ph_bytes_str(text), &value) == PH_OK &&
        value.len >= PH_CIPHER_OVERHEAD) {
        uint8_t *plain = value.ptr + PH_CIPHER_HEAD_BYTES;
        if (ph_cipher_decrypt(cipher, ph_bytes_str(CONTEXT), ph_buf_view(&value), plain, NULL) == PH_OK) {
            site = json_loadb((const char *)plain, value.len - PH_CIPHER_OVERHEAD, 0, NULL);
        }
    }
    ph_buf_wipe(&value);
    json_decref(stored);
    return site;
}
