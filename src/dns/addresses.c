/* SPDX-License-Identifier: Apache-2.0 */
#include "dns/addresses.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"

enum { VERSIONS = 2 };

/* Each completion writes only its own part, and the last one merges them. */
struct part {
    struct lookup *lookup;
    bool is_asked;
    struct ph_arena arena;
    struct ph_dns_answer answer;
};

struct lookup {
    atomic_uint pending;
    struct part parts[VERSIONS];
    ph_addresses_done *done;
    void *ctx;
};

static void merge_status(struct ph_host_addresses *merged, const struct ph_dns_answer *answer)
{
    if (ph_dns_is_failure(answer)) {
        merged->status = answer->status;
        merged->ttl_seconds = 0;
        snprintf(merged->reason, sizeof merged->reason, "%s", answer->reason);
        return;
    }
    if (answer->status == PH_DNS_NO_DATA && merged->status == PH_DNS_NO_DOMAIN) {
        merged->status = PH_DNS_NO_DATA;
    }
    merged->is_secure = merged->is_secure && answer->is_secure;
    if (answer->status == PH_DNS_FOUND && answer->ttl_seconds < merged->ttl_seconds) {
        merged->ttl_seconds = answer->ttl_seconds;
    }
    struct ph_endpoint target;
    if (answer->alias_target != NULL && ph_endpoint_parse(ph_bytes_str(answer->alias_target), &target)) {
        memcpy(merged->alias_target, target.host, sizeof target.host);
    }
}

static void release(struct lookup *lookup)
{
    if (atomic_fetch_sub(&lookup->pending, 1) != 1) {
        return;
    }
    struct ph_host_addresses merged = {
        .status = PH_DNS_NO_DOMAIN, .is_secure = true, .ttl_seconds = UINT32_MAX};
    for (unsigned i = 0; i < PH_HOST_ADDRESSES_MAX; i++) {
        const struct ph_dns_answer *answer = &lookup->parts[i % VERSIONS].answer;
        if (i / VERSIONS < answer->record_count &&
            ph_ip_from_bytes(answer->records[i / VERSIONS], &merged.list[merged.count])) {
            merged.count++;
        }
    }
    bool is_unproven = true;
    for (unsigned i = 0; i < VERSIONS; i++) {
        if (lookup->parts[i].is_asked) {
            is_unproven = is_unproven && lookup->parts[i].answer.is_unproven;
            merge_status(&merged, &lookup->parts[i].answer);
        }
        ph_arena_fini(&lookup->parts[i].arena);
    }
    if (is_unproven) {
        snprintf(merged.reason, sizeof merged.reason,
                 "the name server sent only empty answers; check that it allows recursion");
    }
    merged.status = merged.count > 0 ? PH_DNS_FOUND : merged.status;
    lookup->done(lookup->ctx, &merged);
    free(lookup);
}

static void on_answer(void *ctx, const struct ph_dns_answer *answer)
{
    struct part *part = ctx;
    part->answer = ph_dns_answer_copy(answer, &part->arena);
    release(part->lookup);
}

void ph_addresses_find(struct ph_resolver *resolver, const struct ph_address_question *question,
                       ph_addresses_done *done, void *ctx)
{
    struct lookup *lookup = ph_zalloc(sizeof *lookup);
    lookup->done = done;
    lookup->ctx = ctx;
    atomic_init(&lookup->pending, 1);
    for (unsigned i = 0; i < VERSIONS; i++) {
        struct part *part = &lookup->parts[i];
        part->lookup = lookup;
        part->is_asked = question->versions != (i == 0 ? PH_IP_V6 : PH_IP_V4);
        ph_arena_init(&part->arena, 512);
        if (part->is_asked) {
            const struct ph_dns_question single = {question->name, i == 0 ? PH_RR_A : PH_RR_AAAA,
                                                   question->skips_validation};
            atomic_fetch_add(&lookup->pending, 1);
            resolver->ask(resolver, &single, on_answer, part);
        }
    }
    release(lookup);
}
