/* SPDX-License-Identifier: Apache-2.0 */
/* A file that the build puts into the program (base/embed). */
#ifndef PH_BASE_EMBEDDED_FILE_H
#define PH_BASE_EMBEDDED_FILE_H

#include <stddef.h>
#include <stdint.h>

struct ph_embedded_file {
    const char *name;
    const char *type;
    const uint8_t *octets;
    size_t len;
};

#endif
