/* SPDX-License-Identifier: Apache-2.0 */
#include "mailauth/lookups.h"

void ph_lookups_init(struct ph_lookups *lookups, const struct ph_clock *clock, uint32_t timeout_ms)
{
    ph_arena_init(&lookups->arena, 0);
    lookups->clock = clock != NULL ? clock : &ph_clock_system;
    lookups->deadline_ms = ph_mono_ms(lookups->clock) + timeout_ms;
    lookups->has_timed_out = false;
    lookups->answered = NULL;
    lookups->missing = NULL;
    lookups->failure =
        (struct ph_lookup){.answer = {.status = PH_DNS_FAILED, .reason = "time limit exceeded"}};
}

void ph_lookups_fini(struct ph_lookups *lookups)
{
    ph_arena_fini(&lookups->arena);
}

static void on_answer(void *ctx, const struct ph_dns_answer *answer)
{
    struct ph_lookups *lookups = ctx;
    lookups->missing->answer = ph_dns_answer_copy(answer, &lookups->arena);
    lookups->missing->next = lookups->answered;
    lookups->answered = lookups->missing;
    lookups->missing = NULL;
    ph_lookups_run(lookups);
}

void ph_lookups_run(struct ph_lookups *lookups)
{
    lookups->evaluate(lookups->ctx);
    if (lookups->missing == NULL) {
        lookups->finish(lookups->ctx);
        return;
    }
    ph_resolver_find(lookups->resolver, lookups->missing->name, lookups->missing->type, on_answer, lookups);
}

struct ph_lookup *ph_lookups_get(struct ph_lookups *lookups, const char *name, enum ph_rr_type type)
{
    if (lookups->missing != NULL) {
        return &lookups->failure;
    }
    for (struct ph_lookup *lookup = lookups->answered; lookup != NULL; lookup = lookup->next) {
        if (lookup->type == type && strcmp(lookup->name, name) == 0) {
            return lookup;
        }
    }
    if (ph_mono_ms(lookups->clock) >= lookups->deadline_ms) {
        lookups->has_timed_out = true;
        return &lookups->failure;
    }
    lookups->missing = ph_arena_zalloc(&lookups->arena, sizeof *lookups->missing);
    lookups->missing->name = ph_arena_strdup(&lookups->arena, ph_bytes_str(name));
    lookups->missing->type = type;
    return &lookups->failure;
}
