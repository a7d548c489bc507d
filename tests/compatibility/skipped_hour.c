/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A preloaded library that makes hourly jobs run at once. A thread's first wait of about an hour times out immediately, and its
 * monotonic clock is an hour ahead from then on.
 */
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <time.h>

enum { HOUR = 3600, SLACK = 300 };

static _Thread_local time_t skipped;

int clock_gettime(clockid_t id, struct timespec *out)
{
    int (*real)(clockid_t, struct timespec *) = dlsym(RTLD_NEXT, "clock_gettime");
    const int result = real(id, out);
    out->tv_sec += result == 0 && id == CLOCK_MONOTONIC ? skipped : 0;
    return result;
}

int pthread_cond_clockwait(pthread_cond_t *cond, pthread_mutex_t *lock, clockid_t id,
                           const struct timespec *end)
{
    int (*real)(pthread_cond_t *, pthread_mutex_t *, clockid_t, const struct timespec *) =
        dlsym(RTLD_NEXT, "pthread_cond_clockwait");
    struct timespec now;
    clock_gettime(id, &now);
    if (skipped == 0 && end->tv_sec - now.tv_sec > HOUR - SLACK && end->tv_sec - now.tv_sec <= HOUR) {
        skipped = HOUR;
        return ETIMEDOUT;
    }
    return real(cond, lock, id, &(struct timespec){end->tv_sec - skipped, end->tv_nsec});
}
