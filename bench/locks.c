/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A library to preload, which adds up how long each pthread mutex is held. bench/serial_time.py reads the sums from the file that
 * LD_POSTHOUSE_LOCKS names while the server runs. The file must exist and hold SLOTS zeroed slots. The front process adds to the
 * same file; it inherits the variable because the name starts with LD_.
 *
 * The clock is the monotonic one, because reading a thread's CPU clock takes longer than most locks are held. One hold counts
 * for at most HOLD_MAX_NS: a longer one usually means that the thread was preempted.
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

enum { SLOTS = 1 << 16, PROBES = 16, HOLD_MAX_NS = 20000 };

/* Only the holder of the mutex writes the members after the first. */
struct slot {
    atomic_uintptr_t mutex;
    uint64_t caller; /* return address of the last lock call */
    uint64_t held_ns;
    uint64_t since_ns;
};

static struct slot *slots;
static int (*next_lock)(pthread_mutex_t *);
static int (*next_unlock)(pthread_mutex_t *);
static int (*next_wait)(pthread_cond_t *, pthread_mutex_t *);
static int (*next_timed_wait)(pthread_cond_t *, pthread_mutex_t *, const struct timespec *);

/* The constructor of another library may take a lock before this one has run. */
__attribute__((constructor)) static void start(void)
{
    if (next_lock != NULL) {
        return;
    }
    *(void **)&next_lock = dlsym(RTLD_NEXT, "pthread_mutex_lock");
    *(void **)&next_unlock = dlsym(RTLD_NEXT, "pthread_mutex_unlock");
    *(void **)&next_wait = dlsym(RTLD_NEXT, "pthread_cond_wait");
    *(void **)&next_timed_wait = dlsym(RTLD_NEXT, "pthread_cond_timedwait");
    const char *path = getenv("LD_POSTHOUSE_LOCKS");
    const int fd = path == NULL ? -1 : open(path, O_RDWR | O_CLOEXEC);
    slots = mmap(NULL, SLOTS * sizeof *slots, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (slots == MAP_FAILED) {
        abort();
    }
    close(fd);
}

static uint64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

/* Returns NULL if the table is full. The shared mutexes get their slots early, at the start of the server. */
static struct slot *slot_of(const pthread_mutex_t *mutex)
{
    const uintptr_t key = (uintptr_t)mutex;
    for (uint64_t probe = 0; probe < PROBES; probe++) {
        struct slot *slot = &slots[((key * 0x9E3779B97F4A7C15U >> 40) + probe) % SLOTS];
        uintptr_t found = atomic_load(&slot->mutex);
        if (found == key || (found == 0 && atomic_compare_exchange_strong(&slot->mutex, &found, key))) {
            return slot;
        }
    }
    return NULL;
}

static void begin_hold(const pthread_mutex_t *mutex, const void *caller)
{
    struct slot *slot = slot_of(mutex);
    if (slot != NULL) {
        slot->caller = (uintptr_t)caller;
        slot->since_ns = now_ns();
    }
}

static void end_hold(const pthread_mutex_t *mutex)
{
    struct slot *slot = slot_of(mutex);
    if (slot != NULL && slot->since_ns != 0) {
        const uint64_t held_ns = now_ns() - slot->since_ns;
        slot->held_ns += held_ns < HOLD_MAX_NS ? held_ns : HOLD_MAX_NS;
        slot->since_ns = 0;
    }
}

int pthread_mutex_lock(pthread_mutex_t *mutex)
{
    start();
    const int result = next_lock(mutex);
    begin_hold(mutex, __builtin_return_address(0));
    return result;
}

int pthread_mutex_unlock(pthread_mutex_t *mutex)
{
    start();
    end_hold(mutex);
    return next_unlock(mutex);
}

int pthread_cond_wait(pthread_cond_t *cond, pthread_mutex_t *mutex)
{
    end_hold(mutex);
    const int result = next_wait(cond, mutex);
    begin_hold(mutex, __builtin_return_address(0));
    return result;
}

int pthread_cond_timedwait(pthread_cond_t *cond, pthread_mutex_t *mutex, const struct timespec *abstime)
{
    end_hold(mutex);
    const int result = next_timed_wait(cond, mutex, abstime);
    begin_hold(mutex, __builtin_return_address(0));
    return result;
}
