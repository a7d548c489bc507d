/* SPDX-License-Identifier: Apache-2.0 */
#include "dns/resolver.h"

#include "base/wait.h"

void ph_resolver_stop(struct ph_resolver *resolver)
{
    resolver->stop(resolver);
}

void ph_resolver_free(struct ph_resolver **resolver)
{
    if (*resolver != NULL) {
        ph_resolver_stop(*resolver);
        (*resolver)->destroy(*resolver);
        *resolver = NULL;
    }
}

void ph_resolver_find(struct ph_resolver *resolver, const char *name, enum ph_rr_type type, ph_dns_done *done,
                      void *ctx)
{
    resolver->ask(resolver, &(struct ph_dns_question){.name = name, .type = type}, done, ctx);
}

struct ph_dns_answer ph_dns_answer_copy(const struct ph_dns_answer *answer, struct ph_arena *arena)
{
    struct ph_dns_answer copy = *answer;
    copy.reason = ph_arena_strdup(arena, ph_bytes_str(answer->reason));
    if (answer->alias_target != NULL) {
        copy.alias_target = ph_arena_strdup(arena, ph_bytes_str(answer->alias_target));
    }
    struct ph_bytes *records = ph_arena_alloc(arena, (answer->record_count + 1) * sizeof *records);
    for (unsigned i = 0; i < answer->record_count; i++) {
        records[i] = ph_arena_bytes(arena, answer->records[i]);
    }
    copy.records = records;
    return copy;
}

struct waiter {
    struct ph_wait wait;
    struct ph_arena *arena;
    struct ph_dns_answer *answer;
};

static void wake_waiter(void *ctx, const struct ph_dns_answer *answer)
{
    struct waiter *waiter = ctx;
    *waiter->answer = ph_dns_answer_copy(answer, waiter->arena);
    ph_wait_done(&waiter->wait, PH_OK);
}

void ph_resolver_wait(struct ph_resolver *resolver, const char *name, enum ph_rr_type type,
                      struct ph_arena *arena, struct ph_dns_answer *out_answer)
{
    struct waiter waiter = {.arena = arena, .answer = out_answer};
    ph_wait_init(&waiter.wait);
    ph_resolver_find(resolver, name, type, wake_waiter, &waiter);
    (void)ph_wait_end(&waiter.wait);
}
