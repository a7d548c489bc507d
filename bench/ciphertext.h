/* SPDX-License-Identifier: Apache-2.0 */
/* S/MIME mail for the load: one part of random bytes in base64. The messages are ends of one shared text, after a line of their own. */
#ifndef BENCH_CIPHERTEXT_H
#define BENCH_CIPHERTEXT_H

#include <stddef.h>

struct ciphertext;

/* SIZES lists KiB of content, separated by commas. Ends the program if it is invalid. The caller frees the result. */
struct ciphertext *ciphertext_new(const char *sizes);
/* Writes the header and the first line of message NUMBER, and returns their length. OUT_TEXT has 1 KiB. */
size_t ciphertext_start(long number, const char *user, char *out_text);
/* Returns the other lines of the message at INDEX in the list, which repeats, and the line that ends DATA. */
const char *ciphertext_rest(const struct ciphertext *ciphertext, long index, size_t *out_len);

#endif
