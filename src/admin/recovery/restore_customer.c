/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the backup of an earlier customer out of a domain that has been removed and added again (account/domain_tenure.h). */
#include "account/domain_tenure.h"
#include "admin/recovery/restore-private.h"
#include "base/json.h"
#include "base/local.h"
#include "base/rfc3339.h"

static int ask_tenure_start(struct ph_restore *r, const char *domain, uint64_t *out_start_us)
{
    json_auto_t *answer = NULL;
    const int result = r->live->ask(r->live->ctx, "user locate", json_pack("{s:s}", "domain", domain), NULL,
                                    NULL, &answer, r->err);
    *out_start_us = (uint64_t)json_integer_value(json_object_get(answer, "tenure_start"));
    return result;
}

int ph_restore_check_customer(struct ph_restore *r, const char *domain)
{
    uint64_t start_us = 0;
    PH_TRY(r->options->is_forced ? PH_OK : ask_tenure_start(r, domain, &start_us));
    if (start_us <= ph_domain_tenure_start_us(r->backup->accounts, ph_bytes_str(domain))) {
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
            ph_rfc3339_format((int64_t)(start_us / 1000), 0, date);
            return ph_fail(
                r->err, PH_ECONFLICT,
                "the domain may have another customer: it was removed after this backup, added again on %.10s, "
                "and has other users, such as %.60s; if it is the same customer, use --force",
                date, user);
        }
    }
    return PH_OK;
}
