/* SPDX-License-Identifier: Apache-2.0 */
/*
 * For unit tests of kernel features that qemu-user does not emulate. Include it after cmocka.h.
 */
#ifndef PH_BASE_TEST_QEMU_H
#define PH_BASE_TEST_QEMU_H

#include <stdlib.h>

/* Skips the test in the emulated run of `make test-all`, whose report lists it with the missing FEATURE. */
#define PH_SKIP_UNDER_QEMU(feature)                                       \
    do {                                                                  \
        if (getenv("POSTHOUSE_TEST_QEMU") != NULL) {                      \
            print_message("[  REASON  ] qemu-user has no %s\n", feature); \
            skip();                                                       \
        }                                                                 \
    } while (0)

#endif
