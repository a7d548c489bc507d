/* SPDX-License-Identifier: Apache-2.0 */
/* The file descriptors that incoming connections of all protocols share. Threads: any. */
#ifndef PH_NET_DESCRIPTORS_H
#define PH_NET_DESCRIPTORS_H

#include <limits.h>
#include <sys/resource.h>

enum { PH_OTHER_DESCRIPTORS = 1024 }; /* for listeners, the store, spools and the admin socket */

/* Returns the open file limit without the reserve, which is at most half of it. */
static inline unsigned ph_incoming_descriptors(void)
{
    struct rlimit limit = {.rlim_cur = RLIM_INFINITY};
    (void)getrlimit(RLIMIT_NOFILE, &limit);
    const unsigned all = limit.rlim_cur < INT_MAX ? (unsigned)limit.rlim_cur : INT_MAX;
    return all - (all / 2 < PH_OTHER_DESCRIPTORS ? all / 2 : PH_OTHER_DESCRIPTORS);
}

#endif
