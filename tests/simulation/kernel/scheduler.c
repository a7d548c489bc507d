/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Threads are coroutines with their own stacks. A switch also exchanges errno and the program's thread-local variables. Those of
 * shared libraries are not exchanged, which is safe because no switch happens inside a library.
 */
#include <errno.h>
#include <link.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <ucontext.h>

#include "base/array.h"
#include "base/mem.h"
#include "simulation/kernel/kernel-private.h"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/common_interface_defs.h>
#endif

enum { STACK_BYTES = 4 << 20, GUARD_BYTES = 64 << 10 };
#define START (1000 * SIM_SECOND) /* the program takes a monotonic time of 0 for "never" */
#define STALL_MAX (50 * SIM_MS)

struct sim_thread {
    struct sim_process *process;
    uint64_t id;
    void (*run)(void *ctx);
    void *ctx;
    ucontext_t context;
    jmp_buf resumption;
    bool has_run;
    void *stack;
    size_t stack_bytes;
    uint8_t *locals;
    struct sim_waiters *queue; /* where it waits, if anywhere */
    struct sim_thread *next;   /* in that queue */
    uint64_t wait_number;      /* tells the current timeout from earlier ones */
    bool has_timed_out;
    bool has_ended;
    struct sim_waiters joiners;
};

struct event {
    int64_t time;
    uint64_t order;
    void (*run)(void *ctx); /* NULL: the timeout of the thread CTX */
    void *ctx;
    uint64_t wait_number;
};

static struct sim_process first_process = {.host = "simulator", .address = 0xCB007101, .id = 100};
static struct sim_thread first_thread = {.process = &first_process};

static struct {
    uint64_t seed;
    int64_t now;
    uint64_t digest;
    uint64_t counter;
    struct sim_random threads, network, secrets;
    unsigned preempt_one_in, stall_one_in, preemption_bans;
    struct sim_thread *current, *previous;
    PH_ARRAY(struct sim_thread *) runnable;
    PH_ARRAY(struct event) events; /* a binary heap */
    PH_ARRAY(void *) free_stacks;
    struct {
        void *live;
        const void *image;
        size_t image_bytes, bytes;
    } locals;
} kernel = {.now = START, .current = &first_thread};

struct sim_network sim_network = {.delay = 20 * SIM_MS};

void sim_abort(const char *format, ...)
{
    char text[1024];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    (void)fflush(stdout);
    fprintf(stderr, "simulator: %s\n", text);
    abort();
}

/* ---- Random numbers and the digest ---- */

/* SplitMix64. */
uint64_t sim_next(struct sim_random *random)
{
    uint64_t z = random->state += UINT64_C(0x9E3779B97F4A7C15);
    z = (z ^ (z >> 30)) * UINT64_C(0xBF58476D1CE4E5B9);
    z = (z ^ (z >> 27)) * UINT64_C(0x94D049BB133111EB);
    return z ^ (z >> 31);
}

struct sim_random sim_stream(uint64_t stream)
{
    struct sim_random mixer = {kernel.seed};
    mixer.state = sim_next(&mixer) + stream;
    return (struct sim_random){sim_next(&mixer)};
}

void sim_set_seed(uint64_t seed)
{
    kernel.seed = seed;
    kernel.threads = sim_stream(SIM_STREAM_THREADS);
    kernel.network = sim_stream(SIM_STREAM_NETWORK);
    kernel.secrets = sim_stream(SIM_STREAM_SECRETS);
}

struct sim_random *sim_network_random(void)
{
    return &kernel.network;
}

struct sim_random *sim_secret_random(void)
{
    return &kernel.secrets;
}

static void digest_number(uint64_t number)
{
    kernel.digest = (kernel.digest ^ number) * UINT64_C(0x100000001B3) + (kernel.digest >> 32);
}

void sim_digest_add(struct ph_bytes bytes)
{
    for (size_t i = 0; i < bytes.len; i++) {
        digest_number(bytes.ptr[i]);
    }
}

uint64_t sim_digest(void)
{
    return kernel.digest;
}

int64_t sim_latency(unsigned from_datacenter, unsigned to_datacenter)
{
    const int64_t base = from_datacenter == to_datacenter ? 0 : sim_network.delay;
    const int64_t jitter = sim_chance(&kernel.network, 2) ? 10 * SIM_MS : 400;
    return base + sim_between(&kernel.network, 100, jitter + base / 10);
}

/* ---- Events ---- */

int64_t sim_now(void)
{
    return kernel.now;
}

int64_t sim_read_clock(void)
{
    return kernel.now++;
}

void sim_leap(int64_t duration)
{
    kernel.now += duration;
}

static bool is_before(const struct event *a, const struct event *b)
{
    return a->time != b->time ? a->time < b->time : a->order < b->order;
}

static void add_event(struct event event)
{
    event.order = kernel.counter++;
    size_t at = kernel.events.count;
    ph_array_push(&kernel.events, event);
    struct event *heap = kernel.events.items;
    for (; at > 0 && is_before(&event, &heap[(at - 1) / 2]); at = (at - 1) / 2) {
        heap[at] = heap[(at - 1) / 2];
    }
    heap[at] = event;
}

static struct event take_event(void)
{
    struct event *heap = kernel.events.items;
    const struct event first = heap[0];
    const size_t count = --kernel.events.count;
    size_t at = 0;
    for (size_t child = 1; child < count; at = child, child = 2 * at + 1) {
        child += child + 1 < count && is_before(&heap[child + 1], &heap[child]);
        if (!is_before(&heap[child], &heap[count])) {
            break;
        }
        heap[at] = heap[child];
    }
    heap[at] = heap[count];
    return first;
}

void sim_at(int64_t time, void (*run)(void *ctx), void *ctx)
{
    add_event((struct event){.time = time, .run = run, .ctx = ctx});
}

static void add_timeout(struct sim_thread *thread, int64_t time)
{
    add_event((struct event){.time = time, .ctx = thread, .wait_number = thread->wait_number});
}

static void make_runnable(struct sim_thread *thread)
{
    if (thread->queue != NULL) {
        struct sim_thread **link = &thread->queue->first;
        while (*link != thread) {
            link = &(*link)->next;
        }
        *link = thread->next;
        thread->queue = NULL;
    }
    thread->wait_number++;
    ph_array_push(&kernel.runnable, thread);
}

static void run_event(void)
{
    const struct event event = take_event();
    struct sim_thread *thread = event.ctx;
    if (event.run == NULL && thread->wait_number != event.wait_number) {
        return;
    }
    kernel.now = event.time > kernel.now ? event.time : kernel.now;
    if (event.run != NULL) {
        event.run(event.ctx);
    } else {
        thread->has_timed_out |= thread->queue != NULL;
        make_runnable(thread);
    }
}

/* ---- Switching ---- */

static int find_locals(struct dl_phdr_info *program, size_t size, void *ctx)
{
    (void)size;
    (void)ctx;
    for (size_t i = 0; i < program->dlpi_phnum; i++) {
        if (program->dlpi_phdr[i].p_type == PT_TLS) {
            kernel.locals.live = program->dlpi_tls_data;
            kernel.locals.image = (const void *)(program->dlpi_addr + program->dlpi_phdr[i].p_vaddr);
            kernel.locals.image_bytes = program->dlpi_phdr[i].p_filesz;
            kernel.locals.bytes = program->dlpi_phdr[i].p_memsz;
        }
    }
    return 1; /* the first object is the program */
}

static uint8_t *new_locals(void)
{
    uint8_t *locals = ph_zalloc(kernel.locals.bytes + 1);
    return kernel.locals.bytes == 0 ? locals : memcpy(locals, kernel.locals.image, kernel.locals.image_bytes);
}

static struct sim_thread *choose_thread(void)
{
    for (;;) {
        while (kernel.events.count > 0 &&
               (kernel.runnable.count == 0 || kernel.events.items[0].time <= kernel.now)) {
            run_event();
        }
        if (kernel.runnable.count == 0) {
            sim_abort("deadlock: every thread waits, and no event is pending");
        }
        struct sim_thread **slot = &kernel.runnable.items[sim_below(&kernel.threads, kernel.runnable.count)];
        struct sim_thread *thread = *slot;
        *slot = kernel.runnable.items[--kernel.runnable.count];
        if (thread->process->paused_until > kernel.now) {
            add_timeout(thread, thread->process->paused_until);
        } else if (!thread->process->is_dead) {
            return thread;
        }
    }
}

static void finish_switch(void *fake_stack)
{
#ifdef __SANITIZE_ADDRESS__
    const void *stack;
    __sanitizer_finish_switch_fiber(fake_stack, &stack, &kernel.previous->stack_bytes);
    kernel.previous->stack = (void *)(uintptr_t)stack;
#endif
    (void)fake_stack;
    if (kernel.previous->has_ended) {
        ph_array_push(&kernel.free_stacks, kernel.previous->stack);
    }
}

/* With _FORTIFY_SOURCE, the name _longjmp stands for a function that refuses to change the stack. */
_Noreturn void sim_jump(jmp_buf target, int value) __asm__("_longjmp");

/* swapcontext makes a system call for the signal mask, but AddressSanitizer follows nothing else. */
static void exchange(struct sim_thread *from, struct sim_thread *to)
{
#ifdef __SANITIZE_ADDRESS__
    (void)swapcontext(&from->context, &to->context);
#else
    from->has_run = true;
    if (_setjmp(from->resumption) != 0) {
        return;
    }
    if (to->has_run) {
        sim_jump(to->resumption, 1);
    }
    (void)setcontext(&to->context);
#endif
}

static void switch_thread(void)
{
    const int errnum = errno;
    struct sim_thread *from = kernel.current;
    struct sim_thread *to = choose_thread();
    digest_number(to->id ^ ((uint64_t)kernel.now << 16));
    if (to != from) {
        void *fake_stack = NULL;
        if (kernel.locals.bytes > 0) {
            memcpy(from->locals, kernel.locals.live, kernel.locals.bytes);
            memcpy(kernel.locals.live, to->locals, kernel.locals.bytes);
        }
        kernel.previous = from;
        kernel.current = to;
#ifdef __SANITIZE_ADDRESS__
        __sanitizer_start_switch_fiber(from->has_ended ? NULL : &fake_stack, to->stack, to->stack_bytes);
#endif
        exchange(from, to);
        finish_switch(fake_stack);
    }
    errno = errnum;
}

/* ---- Threads ---- */

static void thread_main(void)
{
    struct sim_thread *thread = kernel.current;
    finish_switch(NULL);
    thread->run(thread->ctx);
    thread->has_ended = true;
    sim_wake_all(&thread->joiners);
    switch_thread();
}

static void *new_stack(void)
{
    if (kernel.free_stacks.count > 0) {
        return kernel.free_stacks.items[--kernel.free_stacks.count];
    }
    char *memory =
        mmap(NULL, GUARD_BYTES + STACK_BYTES, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (memory == MAP_FAILED || mprotect(memory + GUARD_BYTES, STACK_BYTES, PROT_READ | PROT_WRITE) != 0) {
        sim_abort("cannot allocate a stack");
    }
    return memory + GUARD_BYTES;
}

static void prepare_context(struct sim_thread *thread)
{
    (void)getcontext(&thread->context);
    thread->context.uc_stack = (stack_t){.ss_sp = thread->stack, .ss_size = STACK_BYTES};
    makecontext(&thread->context, thread_main, 0);
}

struct sim_thread *sim_spawn(struct sim_process *process, void (*run)(void *ctx), void *ctx)
{
    if (first_thread.locals == NULL) {
        (void)dl_iterate_phdr(find_locals, NULL);
        first_thread.locals = new_locals();
    }
    struct sim_thread *thread = ph_zalloc(sizeof *thread);
    thread->process = process;
    thread->id = ++kernel.counter;
    thread->run = run;
    thread->ctx = ctx;
    thread->stack = new_stack();
    thread->stack_bytes = STACK_BYTES;
    thread->locals = new_locals();
    prepare_context(thread);
    make_runnable(thread);
    return thread;
}

void sim_join(struct sim_thread *thread)
{
    while (!thread->has_ended) {
        (void)sim_wait(&thread->joiners, SIM_NEVER);
    }
}

struct sim_thread *sim_current_thread(void)
{
    return kernel.current;
}

struct sim_process *sim_process_of(const struct sim_thread *thread)
{
    return thread->process;
}

struct sim_process *sim_current_process(void)
{
    return kernel.current->process;
}

void sim_kill(struct sim_process *process)
{
    process->is_dead = true;
    sim_close_descriptors(process);
}

void sim_signal(struct sim_process *process, int number)
{
    process->pending_signals |= UINT64_C(1) << (number - 1);
    sim_wake_all(&process->signal_waiters);
}

/* ---- Waiting ---- */

bool sim_wait(struct sim_waiters *waiters, int64_t deadline)
{
    struct sim_thread *thread = kernel.current;
    struct sim_waiters alone = {0};
    thread->queue = waiters != NULL ? waiters : &alone;
    struct sim_thread **link = &thread->queue->first;
    while (*link != NULL) {
        link = &(*link)->next;
    }
    *link = thread;
    thread->next = NULL;
    thread->has_timed_out = false;
    if (deadline != SIM_NEVER) {
        add_timeout(thread, deadline);
    }
    switch_thread();
    thread->queue = NULL;
    return !thread->has_timed_out;
}

void sim_wake_one(struct sim_waiters *waiters)
{
    if (waiters->first != NULL) {
        make_runnable(waiters->first);
    }
}

void sim_wake_all(struct sim_waiters *waiters)
{
    while (waiters->first != NULL) {
        make_runnable(waiters->first);
    }
}

void sim_sleep(int64_t duration)
{
    (void)sim_wait(NULL, kernel.now + duration);
}

void sim_set_preemption(unsigned one_in, unsigned stall_one_in)
{
    kernel.preempt_one_in = one_in;
    kernel.stall_one_in = stall_one_in;
}

void sim_forbid_preemption(bool is_forbidden)
{
    kernel.preemption_bans = is_forbidden ? kernel.preemption_bans + 1 : kernel.preemption_bans - 1;
}

void sim_preempt(void)
{
    if (kernel.preempt_one_in == 0 || kernel.preemption_bans > 0 ||
        sim_below(&kernel.threads, kernel.preempt_one_in) != 0) {
        return;
    }
    if (kernel.stall_one_in != 0 && sim_below(&kernel.threads, kernel.stall_one_in) == 0) {
        sim_sleep(sim_between(&kernel.threads, 1, STALL_MAX));
    } else if (kernel.runnable.count > 0) {
        make_runnable(kernel.current);
        switch_thread();
    }
}
