/* SPDX-License-Identifier: Apache-2.0 */
#include "mailauth/dmarc/walk.h"

#include <stdio.h>

#include "base/mem.h"
#include "dns/rdata.h"
#include "mailauth/names.h"

enum { PARENT_LABELS_MAX = 7 };

struct published {
    unsigned count;
    struct ph_dmarc_record record;
};

static struct published *parse_answer(const struct ph_dns_answer *answer, struct ph_arena *arena)
{
    struct published *published = ph_arena_zalloc(arena, sizeof *published);
    struct ph_buf text = PH_BUF(PH_TXT_LEN_MAX);
    for (unsigned i = 0; i < answer->record_count && published->count < 2; i++) {
        if (ph_rdata_txt(answer->records[i], &text) &&
            ph_dmarc_record_parse(ph_buf_view(&text), arena, &published->record)) {
            published->count++;
        }
    }
    ph_buf_fini(&text);
    return published;
}

/* Reads the record of DOMAIN itself; several records count as none. Returns false after a DNS failure. */
static bool read_record(struct ph_lookups *lookups, const char *domain, struct ph_dmarc_found *out_found)
{
    *out_found = (struct ph_dmarc_found){.domain = domain};
    char name[PH_DOMAIN_LEN_MAX + 1];
    if ((size_t)snprintf(name, sizeof name, "_dmarc.%s", domain) >= sizeof name) {
        return true; /* such a name cannot exist */
    }
    struct ph_lookup *lookup = ph_lookups_get(lookups, name, PH_RR_TXT);
    if (ph_dns_is_failure(&lookup->answer)) {
        return false;
    }
    if (lookup->parsed == NULL) {
        lookup->parsed = parse_answer(&lookup->answer, &lookups->arena);
    }
    const struct published *published = lookup->parsed;
    out_found->record = published->count == 1 ? &published->record : NULL;
    return true;
}

/* Returns the longest parent of DOMAIN that has at most seven labels, or NULL for a top-level domain. */
static const char *next_target(const char *domain)
{
    const char *parent = NULL;
    unsigned labels = 0;
    for (size_t i = strlen(domain); i > 0 && labels < PARENT_LABELS_MAX; i--) {
        if (domain[i - 1] == '.') {
            parent = domain + i;
            labels++;
        }
    }
    return parent;
}

/* Finds the record with the fewest labels, stopping at one with psd=y or psd=n. */
static bool find_highest(struct ph_lookups *lookups, const char *domain, struct ph_dmarc_found *out_highest)
{
    *out_highest = (struct ph_dmarc_found){.domain = domain};
    for (const char *target = domain; target != NULL; target = next_target(target)) {
        struct ph_dmarc_found found;
        if (!read_record(lookups, target, &found)) {
            return false;
        }
        if (found.record != NULL) {
            *out_highest = found;
            if (found.record->psd != PH_DMARC_PSD_UNKNOWN) {
                break;
            }
        }
    }
    return true;
}

static const char *organization_of(const char *domain, const struct ph_dmarc_found *highest)
{
    if (highest->record == NULL || highest->record->psd != PH_DMARC_PSD_YES || highest->domain == domain) {
        return highest->domain;
    }
    const char *below = highest->domain - 1;
    while (below > domain && below[-1] != '.') {
        below--;
    }
    return below;
}

const char *ph_dmarc_walk_organization(struct ph_lookups *lookups, const char *domain)
{
    struct ph_dmarc_found highest;
    return find_highest(lookups, domain, &highest) ? organization_of(domain, &highest) : NULL;
}

bool ph_dmarc_walk_policy(struct ph_lookups *lookups, const char *domain, struct ph_dmarc_found *out_found)
{
    if (!read_record(lookups, domain, out_found)) {
        return false;
    }
    if (out_found->record != NULL) {
        return true;
    }
    struct ph_dmarc_found highest;
    if (!find_highest(lookups, domain, &highest) ||
        !read_record(lookups, organization_of(domain, &highest), out_found)) {
        return false;
    }
    if (out_found->record == NULL) {
        *out_found = highest; /* the Public Suffix Domain's record, or none */
    }
    return true;
}

/* ---- The Organizational Domain alone ---- */

struct search {
    struct ph_lookups lookups;
    const char *domain;
    const char *organization;
    ph_dmarc_organization_done *done;
    void *ctx;
};

static void evaluate(void *ctx)
{
    struct search *search = ctx;
    if (search->domain != NULL) {
        search->organization = ph_dmarc_walk_organization(&search->lookups, search->domain);
    }
}

static void finish(void *ctx)
{
    struct search *search = ctx;
    search->done(search->ctx, search->organization);
    ph_lookups_fini(&search->lookups);
    free(search);
}

void ph_dmarc_find_organization(struct ph_resolver *resolver, const char *domain,
                                ph_dmarc_organization_done *done, void *ctx)
{
    struct search *search = ph_alloc(sizeof *search);
    *search = (struct search){
        .lookups = {.resolver = resolver, .evaluate = evaluate, .finish = finish, .ctx = search},
        .done = done,
        .ctx = ctx,
    };
    ph_lookups_init(&search->lookups, NULL, PH_DMARC_TIMEOUT_MS);
    search->domain = ph_domain_normalize(ph_bytes_str(domain), &search->lookups.arena);
    ph_lookups_run(&search->lookups);
}
