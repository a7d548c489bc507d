/* SPDX-License-Identifier: Apache-2.0 */
#include "ciphertext.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "message.h"
#include "peer.h"

enum {
    SIZES_MAX = 1000,
    KIB_MAX = 32 * 1024,
    LINE_DIGITS = 76,
    LINE_BYTES = 78,
    LINE_CONTENT = 57,
    START_BYTES = 1024
};

static const char END[] = ".\r\n";

struct ciphertext {
    size_t lines[SIZES_MAX];
    size_t count;
    size_t lines_max;
    char text[];
};

struct ciphertext *ciphertext_new(const char *sizes)
{
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    struct ciphertext list = {0};
    for (const char *at = sizes; at != NULL;) {
        char *end = NULL;
        const unsigned long kib = strtoul(at, &end, 10);
        if (kib == 0 || kib > KIB_MAX || list.count == SIZES_MAX || (*end != ',' && *end != '\0')) {
            fail("expected at most %d sizes from 1 to %d: %s", SIZES_MAX, KIB_MAX, sizes);
        }
        const size_t lines = kib * 1024 / LINE_CONTENT;
        list.lines[list.count++] = lines;
        list.lines_max = lines > list.lines_max ? lines : list.lines_max;
        at = *end == ',' ? end + 1 : NULL;
    }
    const size_t len = list.lines_max * LINE_BYTES;
    struct ciphertext *made = malloc(sizeof *made + len + sizeof END);
    if (made == NULL) {
        fail("out of memory");
    }
    *made = list;
    uint64_t state = UINT64_C(88172645463325252);
    for (size_t i = 0; i < len; i++) {
        const size_t column = i % LINE_BYTES;
        made->text[i] =
            *(column < LINE_DIGITS ? &digits[next_random(&state, 64)] : &END[1 + column - LINE_DIGITS]);
    }
    memcpy(made->text + len, END, sizeof END);
    return made;
}

size_t ciphertext_start(long number, const char *user, char *out_text)
{
    return (size_t)snprintf(
        out_text, START_BYTES,
        "From: <sender@bench.example>\r\nTo: <%s>\r\nSubject: Encrypted message\r\n"
        "Message-ID: <%ld@bench.example>\r\nMIME-Version: 1.0\r\n"
        "Content-Type: application/pkcs7-mime; smime-type=authenveloped-data; name=smime.p7m\r\n"
        "Content-Disposition: attachment; filename=smime.p7m\r\n"
        "Content-Transfer-Encoding: base64\r\n\r\n%076ld\r\n",
        user, number, number);
}

const char *ciphertext_rest(const struct ciphertext *ciphertext, long index, size_t *out_len)
{
    const size_t lines = ciphertext->lines[(size_t)index % ciphertext->count];
    *out_len = (lines * LINE_BYTES) + strlen(END);
    return ciphertext->text + ((ciphertext->lines_max - lines) * LINE_BYTES);
}
