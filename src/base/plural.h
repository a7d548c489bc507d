/* SPDX-License-Identifier: Apache-2.0 */
/* A number with its noun, for messages. Pure. */
#ifndef PH_BASE_PLURAL_H
#define PH_BASE_PLURAL_H

#include <stdio.h>
#include <string.h>

enum { PH_PLURAL_BYTES = 64 };

static inline const char *ph_plural(char out[PH_PLURAL_BYTES], unsigned long long count, const char *noun)
{
    const char *ending = noun[strlen(noun) - 1] == 'x' ? "es" : "s";
    (void)snprintf(out, PH_PLURAL_BYTES, "%llu %.40s%s", count, noun, count == 1 ? "" : ending);
    return out;
}

/* "1 message", "2 mailboxes". NOUN is regular. The text lives until the end of the enclosing block. */
#define PH_PLURAL(count, noun) ph_plural((char[PH_PLURAL_BYTES]){0}, (unsigned long long)(count), noun)

#endif
