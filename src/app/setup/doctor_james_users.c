/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks James's table `user` for accounts that could not log in, or that work differently.
 */
#include <stdio.h>
#include <string.h>

#include "account/accounts.h"
#include "account/address.h"
#include "account/unicode.h"
#include "app/setup/doctor_james.h"
#include "auth/password/james_password.h"
#include "base/local.h"

enum { TEXT_BYTES = 512 };

struct users {
    struct ph_doctor_james_tally unknown_algorithm;
    struct ph_doctor_james_tally invalid_name;
    struct ph_doctor_james_tally without_domain;
};

/* Reports whether a login with NAME finds the row of that name. */
static bool is_login_name(struct ph_bytes name, bool has_domain)
{
    PH_LOCAL_ARENA(arena);
    PH_LOCAL_BUF(prepared, PH_ADDRESS_MAX);
    struct ph_bytes canonical = {0};
    int result = ph_unicode_saslprep(name, PH_SASLPREP_QUERY, &prepared, NULL);
    if (result == PH_OK) {
        result = has_domain ? ph_address_canonical(ph_buf_view(&prepared), &arena, &canonical, NULL)
                            : ph_local_part_canonical(ph_buf_view(&prepared), &arena, &canonical, NULL);
    }
    return result == PH_OK && ph_bytes_eq(canonical, name);
}

static bool take_user(json_t *row, void *ctx)
{
    struct users *users = ctx;
    const char *name = ph_doctor_james_text(row, "name");
    const char *algorithm = ph_doctor_james_text(row, "algorithm");
    const bool has_domain = strchr(name, '@') != NULL;
    if (algorithm[0] == '\0') { /* the row only records a delegation */
        return true;
    }
    if (!ph_james_password_knows(ph_bytes_str(algorithm))) {
        char text[TEXT_BYTES];
        snprintf(text, sizeof text, "%.320s (%.64s)", name, algorithm);
        ph_doctor_james_count(&users->unknown_algorithm, text);
    }
    if (!is_login_name(ph_bytes_str(name), has_domain)) {
        ph_doctor_james_count(&users->invalid_name, name);
    } else if (!has_domain) {
        ph_doctor_james_count(&users->without_domain, name);
    }
    return true;
}

static void report_without_domain(struct ph_doctor *doctor, const struct ph_doctor_james_tally *tally)
{
    char what[TEXT_BYTES];
    snprintf(what, sizeof what,
             "users without a domain, as James without virtual hosting stores them: %zu (%s)", tally->count,
             tally->examples);
    ph_doctor_advise(
        doctor, "They log in and receive mail as in James, but Posthouse cannot create such users.",
        "create users through James, and set auth.default_domain to James's defaultDomain", what);
}

void ph_doctor_james_users(struct ph_doctor_james *james)
{
    struct users users = {0};
    const struct ph_app_select select = {.table = "user", .columns = "name, algorithm"};
    if (!ph_doctor_james_read(james, &select, take_user, &users)) {
        return;
    }
    if (users.unknown_algorithm.count > 0) {
        ph_doctor_wrong(james->doctor, "These users cannot log in to Posthouse.",
                        "set a new password with posthouse user passwd; it works in James too",
                        "passwords with an unsupported algorithm: %zu (%s)", users.unknown_algorithm.count,
                        users.unknown_algorithm.examples);
    }
    if (users.invalid_name.count > 0) {
        ph_doctor_wrong(james->doctor,
                        "These users cannot log in to Posthouse, and may not receive mail through it.",
                        "rename them in James: POST /users/OLD/rename/NEW?action=rename",
                        "user names that are invalid or not in canonical form: %zu (%s)",
                        users.invalid_name.count, users.invalid_name.examples);
    }
    if (users.without_domain.count > 0) {
        report_without_domain(james->doctor, &users.without_domain);
    }
}
