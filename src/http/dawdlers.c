/* SPDX-License-Identifier: Apache-2.0 */
#include "http/dawdlers.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <time.h>

#include "base/mem.h"

struct ph_http_dawdler {
    struct ph_http_dawdler *next;
    struct ph_http_dawdler *previous;
    int fd;
    _Atomic uint64_t since_us; /* 0: nothing is awaited */
    bool was_cut;
};

struct ph_http_dawdlers {
    const struct ph_clock *clock;
    uint64_t patience_us;
    pthread_t thread;
    pthread_mutex_t lock; /* for the rest */
    pthread_cond_t ends;
    bool is_ending;
    struct ph_http_dawdler *first;
};

static void cut_late_ones(struct ph_http_dawdlers *dawdlers)
{
    uint64_t now_us = ph_mono_us(dawdlers->clock);
    for (struct ph_http_dawdler *one = dawdlers->first; one != NULL; one = one->next) {
        uint64_t since_us = atomic_load(&one->since_us);
        if (since_us != 0 && now_us > since_us + dawdlers->patience_us) {
            (void)shutdown(one->fd, SHUT_RDWR);
            one->was_cut = true;
        }
    }
}

static void *run(void *ctx)
{
    struct ph_http_dawdlers *dawdlers = ctx;
    pthread_mutex_lock(&dawdlers->lock);
    while (!dawdlers->is_ending) {
        struct timespec until;
        clock_gettime(CLOCK_REALTIME, &until);
        until.tv_sec++;
        (void)pthread_cond_timedwait(&dawdlers->ends, &dawdlers->lock, &until);
        cut_late_ones(dawdlers);
    }
    pthread_mutex_unlock(&dawdlers->lock);
    return NULL;
}

int ph_http_dawdlers_new(const struct ph_clock *clock, unsigned seconds,
                         struct ph_http_dawdlers **out_dawdlers, struct ph_error *err)
{
    struct ph_http_dawdlers *dawdlers = ph_zalloc(sizeof *dawdlers);
    dawdlers->clock = clock;
    dawdlers->patience_us = seconds * UINT64_C(1000000);
    pthread_mutex_init(&dawdlers->lock, NULL);
    pthread_cond_init(&dawdlers->ends, NULL);
    int rc = pthread_create(&dawdlers->thread, NULL, run, dawdlers);
    if (rc != 0) {
        pthread_cond_destroy(&dawdlers->ends);
        pthread_mutex_destroy(&dawdlers->lock);
        free(dawdlers);
        return ph_fail_errno(err, PH_EUNAVAILABLE, rc, "cannot start a thread");
    }
    *out_dawdlers = dawdlers;
    return PH_OK;
}

void ph_http_dawdlers_free(struct ph_http_dawdlers **dawdlers_ptr)
{
    struct ph_http_dawdlers *dawdlers = *dawdlers_ptr;
    *dawdlers_ptr = NULL;
    if (dawdlers == NULL) {
        return;
    }
    pthread_mutex_lock(&dawdlers->lock);
    dawdlers->is_ending = true;
    pthread_cond_signal(&dawdlers->ends);
    pthread_mutex_unlock(&dawdlers->lock);
    pthread_join(dawdlers->thread, NULL);
    pthread_cond_destroy(&dawdlers->ends);
    pthread_mutex_destroy(&dawdlers->lock);
    free(dawdlers);
}

struct ph_http_dawdler *ph_http_dawdlers_add(struct ph_http_dawdlers *dawdlers, int fd)
{
    struct ph_http_dawdler *one = ph_zalloc(sizeof *one);
    one->fd = fd;
    ph_http_dawdler_may_ask(dawdlers, one);
    pthread_mutex_lock(&dawdlers->lock);
    one->next = dawdlers->first;
    if (one->next != NULL) {
        one->next->previous = one;
    }
    dawdlers->first = one;
    pthread_mutex_unlock(&dawdlers->lock);
    return one;
}

bool ph_http_dawdlers_remove(struct ph_http_dawdlers *dawdlers, struct ph_http_dawdler *one)
{
    pthread_mutex_lock(&dawdlers->lock);
    *(one->previous == NULL ? &dawdlers->first : &one->previous->next) = one->next;
    if (one->next != NULL) {
        one->next->previous = one->previous;
    }
    bool was_cut = one->was_cut;
    pthread_mutex_unlock(&dawdlers->lock);
    free(one);
    return was_cut;
}

void ph_http_dawdler_has_asked(struct ph_http_dawdler *one)
{
    atomic_store(&one->since_us, 0);
}

void ph_http_dawdler_may_ask(struct ph_http_dawdlers *dawdlers, struct ph_http_dawdler *one)
{
    atomic_store(&one->since_us, ph_mono_us(dawdlers->clock));
}
