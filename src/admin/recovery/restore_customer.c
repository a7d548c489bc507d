/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the backup of an earlier customer out of a domain that has changed hands (account/domain_tenure.h). */
#include "account/customers.h"
#include "account/domain_tenure.h"
#include "admin/recovery/restore-private.h"
#include "auth/grant.h"
#include "base/json.h"
#include "base/local.h"
#include "base/rfc3339.h"

/* A domain in the live store. */
struct tenure {
    uint64_t start_us;
    bool is_new;              /* it began after the backup */
    struct ph_bytes customer; /* as from ph_customer_of; empty if the server is too old to say */
    bool has_administrators;
};

static int read_tenure(struct ph_restore *r, struct ph_bytes domain, struct tenure *out)
{
    const char *name = ph_arena_strdup(&r->arena, domain);
    if (json_object_get(r->tenures, name) == NULL) {
        json_auto_t *answer = NULL;
        PH_TRY(r->live->ask(r->live->ctx, "user locate", json_pack("{s:s}", "domain", name), NULL, NULL,
                            &answer, r->err));
        json_object_set(r->tenures, name, answer);
    }
    const json_t *answer = json_object_get(r->tenures, name);
    const uint64_t start_us = (uint64_t)ph_json_number(answer, "tenure_start");
    *out = (struct tenure){start_us, start_us > ph_domain_tenure_start_us(r->backup->accounts, domain),
                           ph_json_bytes(answer, "customer"), ph_json_flag(answer, "has_administrators")};
    return PH_OK;
}

int ph_restore_find_rename(struct ph_restore *r, const char *domain, const char **out_from,
                           const char **out_to)
{
    PH_TRY(read_tenure(r, ph_bytes_str(domain), &(struct tenure){0}));
    const char *from = ph_json_text(json_object_get(r->tenures, domain), "renamed_from");
    const char *to = ph_json_text(json_object_get(r->tenures, domain), "renamed_to");
    const struct ph_domain_rename *known =
        from == NULL
            ? NULL
            : ph_domain_last_rename(ph_accounts_states(r->backup->accounts), ph_bytes_str(from), &r->arena);
    const bool is_newer = from != NULL && (known == NULL || !ph_bytes_eq(known->to, ph_bytes_str(to)));
    *out_from = is_newer ? from : NULL;
    *out_to = is_newer ? to : NULL;
    return PH_OK;
}

/* A domain that stands alone and has no administrator was given to no one, as after an accidental removal. */
int ph_restore_check_tenure(struct ph_restore *r, const char *address, const char **out_reason)
{
    const struct ph_bytes domain = ph_grant_domain_of(ph_bytes_str(address));
    struct tenure now = {0};
    PH_TRY(r->options->is_forced ? PH_OK : read_tenure(r, domain, &now));
    const bool is_lone = ph_bytes_eq(now.customer, domain);
    if (now.is_new && now.customer.len > 0 &&
        (is_lone ? now.has_administrators
                 : !ph_bytes_eq(now.customer, ph_customer_of(r->backup->accounts, domain, &r->arena)))) {
        *out_reason =
            "the domain has another customer than in the backup; if it is the same one, use --force";
    }
    return PH_OK;
}

/* A domain that the restore itself adds has no customer yet, and gets its links to the domains that have not changed hands. */
int ph_restore_check_link(struct ph_restore *r, const char *address, const char *other,
                          const char **out_reason)
{
    const struct ph_bytes domains[] = {ph_grant_domain_of(ph_bytes_str(address)),
                                       ph_grant_domain_of(ph_bytes_str(other))};
    struct tenure now[2] = {0};
    PH_TRY(ph_restore_check_tenure(r, address, out_reason));
    if (*out_reason != NULL || ph_bytes_eq(domains[0], domains[1])) {
        return PH_OK;
    }
    PH_TRY(read_tenure(r, domains[0], &now[0]));
    PH_TRY(read_tenure(r, domains[1], &now[1]));
    /* The other domain may have changed hands under its old name. */
    const char *old_name = NULL;
    struct tenure old = {0};
    PH_TRY(
        ph_restore_find_rename(r, ph_arena_strdup(&r->arena, domains[1]), &old_name, &(const char *){NULL}));
    PH_TRY(old_name != NULL ? read_tenure(r, ph_bytes_str(old_name), &old) : PH_OK);
    /* A local domain that the backup lacks may be the new name of one that it has. */
    const bool is_successor = ph_domain_check(r->backup->accounts, domains[1], NULL) == PH_OK
                                  ? ph_domain_check(r->backup->accounts, domains[0], NULL) != PH_OK
                                  : now[1].customer.len > 0 && !ph_bytes_eq(now[1].customer, domains[1]);
    const bool has_left =
        now[0].is_new && !r->is_domain_missing &&
        (is_successor || ph_domains_have_same_customer(r->backup->accounts, domains[0], domains[1]));
    if ((has_left || now[1].is_new || old.is_new) && !ph_bytes_eq(now[0].customer, now[1].customer)) {
        *out_reason = ph_arena_printf(
            &r->arena, "%s and %s have different customers, and one of them has changed hands since",
            ph_arena_strdup(&r->arena, domains[0]), ph_arena_strdup(&r->arena, domains[1]));
    }
    return PH_OK;
}

int ph_restore_check_customer(struct ph_restore *r, const char *domain)
{
    struct tenure now = {0};
    PH_TRY(r->options->is_forced ? PH_OK : read_tenure(r, ph_bytes_str(domain), &now));
    if (!now.is_new) {
        return PH_OK;
    }
    json_auto_t *users = NULL;
    PH_TRY(ph_restore_list(r, r->live, "user list", json_pack("{s:s}", "domain", domain), &users));
    for (size_t i = 0; i < json_array_size(users); i++) {
        const char *user = ph_json_text(json_array_get(users, i), "user");
        struct ph_restore_holder holder = {0};
        struct ph_bytes known = {0};
        PH_TRY(ph_restore_locate(r, "user", user, &holder));
        PH_TRY(ph_restore_find_in_backup(r, &holder, &known));
        if (known.len == 0) {
            char date[PH_RFC3339_BYTES];
            ph_rfc3339_format((int64_t)(now.start_us / 1000), 0, date);
            return ph_fail(
                r->err, PH_ECONFLICT,
                "the domain may have another customer: after this backup, it was added again or given away on %.10s, "
                "and has other users, such as %.60s; if it is the same customer, use --force",
                date, user);
        }
    }
    return PH_OK;
}
