/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/intake/sender.h"
#include "account/set_up.h"

#include "account/account_state.h"
#include "account/address.h"
#include "account/directory/directory.h"
#include "account/domain_settings.h"
#include "account/user_name.h"
#include "base/text/spelling.h"
#include "delivery/delivery-private.h"
#include "delivery/intake/from.h"
#include "delivery/policy/policy.h"

/* Reports whether USER has no domain, and ADDRESS is that name in a local domain. */
static bool is_name_in_local_domain(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes address)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    return ph_address_split(address, &local, &domain) && ph_bytes_eq(local, ph_user_name(accounts, user)) &&
           ph_domain_check(accounts, domain, NULL) == PH_OK;
}

/* Refuses an ADDRESS in a local domain that is isolated from USER's, or in a subdomain of one, which its DKIM key would sign. */
static int check_isolation(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes address,
                           struct ph_arena *arena, struct ph_error *err)
{
    struct ph_bytes domain = ph_domain_of(address);
    if (!ph_domain_setting_is_used(accounts, PH_DOMAIN_ISOLATION) || domain.len == 0 ||
        domain.ptr[0] == '[') {
        return PH_OK;
    }
    /* A domain that only a mail program can make sense of might be shown as the isolated one. */
    if (ph_domain_canonical(domain, arena, &domain, NULL) != PH_OK) {
        return ph_fail(err, PH_EDENIED, "the sender address is invalid");
    }
    for (; domain.len > 0; domain = ph_bytes_from(domain, ph_bytes_find(domain, '.') + 1)) {
        const int result = ph_domain_check(accounts, domain, err);
        if (result == PH_OK && ph_domains_are_apart(accounts, ph_user_name(accounts, user),
                                                    ph_address_join(PH_BYTES("*"), domain, arena))) {
            return ph_fail(err, PH_EDENIED, "the sender address does not belong to this user");
        }
        if (result != PH_ENOTFOUND) {
            return result;
        }
    }
    return PH_OK;
}

int ph_sender_check(struct ph_accounts *accounts, char subaddress_separator, struct ph_id user,
                    struct ph_bytes sender, struct ph_arena *arena, struct ph_error *err)
{
    struct ph_bytes canonical;
    struct ph_targets targets;
    if (ph_address_canonical_in_envelope(sender, arena, &canonical, err) != PH_OK) {
        return ph_fail(err, PH_EDENIED, "the sender address is invalid");
    }
    struct ph_bytes base = ph_policy_base_address(canonical, subaddress_separator, arena);
    int rc = ph_address_respell(accounts, &canonical, arena, err);
    rc = rc == PH_OK ? ph_address_respell(accounts, &base, arena, err) : rc;
    if (rc != PH_OK || ph_id_eq(ph_user_id(accounts, canonical), user) ||
        ph_id_eq(ph_user_id(accounts, base), user)) {
        return rc;
    }
    rc = check_isolation(accounts, user, canonical, arena, err);
    if (rc != PH_OK) {
        return rc;
    }
    rc = ph_policy_check_send_as(accounts, user, canonical, arena, err);
    if (rc == PH_ENOTFOUND && !ph_bytes_eq(base, canonical) &&
        ph_recipient_is_missing(accounts, '\0', canonical)) {
        rc = ph_policy_check_send_as(accounts, user, base, arena, err);
    }
    if (rc != PH_ENOTFOUND) {
        return rc;
    }
    rc = ph_user_check_current(accounts, canonical, err);
    if (rc == PH_ENOTFOUND && !ph_bytes_eq(base, canonical)) {
        rc = ph_user_check_current(accounts, base, err);
    }
    if (rc == PH_OK) {
        return ph_fail(err, PH_EDENIED, "the sender address belongs to another user");
    }
    if (rc == PH_ENOTFOUND && is_name_in_local_domain(accounts, user, base)) {
        return PH_OK;
    }
    if (rc == PH_ENOTFOUND) {
        rc = ph_recipient_expand_sender(accounts, subaddress_separator, canonical, arena, &targets, err);
    }
    if (rc == PH_OK && ph_id_eq(targets.owner, user)) {
        return PH_OK;
    }
    bool is_answer =
        rc == PH_OK || rc == PH_ENOTFOUND || rc == PH_EDENIED || rc == PH_EINVALID || rc == PH_ELIMIT;
    return is_answer ? ph_fail(err, PH_EDENIED, "the sender address does not belong to this user") : rc;
}

static int check_strictly(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes sender,
                          struct ph_arena *arena, struct ph_error *err)
{
    return ph_address_eq(sender, ph_user_address(accounts, user, arena))
               ? PH_OK
               : ph_fail(err, PH_EDENIED,
                         "the sender must be the address that has logged in (smtp.strict_senders)");
}

int ph_deliveries_check_sender(struct ph_deliveries *deliveries, struct ph_id user, struct ph_bytes sender,
                               struct ph_arena *arena, struct ph_error *err)
{
    const struct ph_deliveries_options *options = &deliveries->options;
    struct ph_bytes domain = {0};
    if (ph_account_state_is_used(ph_accounts_states(options->accounts), PH_DOMAIN_SUSPENDED) &&
        ph_domain_canonical(ph_domain_of(sender), arena, &domain, NULL) == PH_OK &&
        ph_domain_is_suspended(options->accounts, domain)) {
        return ph_fail(err, PH_EDENIED, "the domain of the sender address is suspended");
    }
    if (options->has_strict_senders) {
        return check_strictly(options->accounts, user, sender, arena, err);
    }
    const int result =
        options->allows_any_sender
            ? check_isolation(options->accounts, user, sender, arena, err)
            : ph_sender_check(options->accounts, options->subaddress_separator, user, sender, arena, err);
    return ph_accounts_doubt_refusal(options->accounts, result, err);
}

static int check_address(struct ph_bytes address, void *ctx)
{
    const struct ph_author *author = ctx;
    return ph_deliveries_check_sender(author->deliveries, author->user, address, author->arena, author->err);
}

/* Accepts any ADDRESS whose DOMAIN is not local. */
static int check_if_local(struct ph_author *author, struct ph_bytes address, struct ph_bytes domain)
{
    const int result = ph_domain_check(author->deliveries->options.accounts, domain, author->err);
    if (result == PH_OK) {
        return check_address(address, author);
    }
    return result == PH_ENOTFOUND || result == PH_EINVALID ? PH_OK : result;
}

/* A display name may mention an outside address, but not a local one of another user. */
static int check_mention(struct ph_bytes address, void *ctx)
{
    struct ph_author *author = ctx;
    struct ph_bytes local;
    struct ph_bytes domain;
    return author->ignores_names || !ph_address_split(address, &local, &domain) || local.len == 0
               ? PH_OK
               : check_if_local(author, address, domain);
}

/* The author of a resent message may be an outsider, but not in a subdomain of ours, which DMARC would accept as ours. */
static int check_resent(struct ph_bytes address, void *ctx)
{
    struct ph_author *author = ctx;
    struct ph_bytes local;
    struct ph_bytes domain;
    if (!ph_address_split(address, &local, &domain) ||
        ph_domain_canonical(domain, author->arena, &domain, NULL) != PH_OK) {
        return PH_EDENIED;
    }
    int result = PH_OK;
    for (; result == PH_OK && domain.len > 0;
         domain = ph_bytes_from(domain, ph_bytes_find(domain, '.') + 1)) {
        result = check_if_local(author, address, domain);
    }
    return result;
}

static int check_author_isolation(struct ph_bytes address, void *ctx)
{
    const struct ph_author *author = ctx;
    return check_isolation(author->deliveries->options.accounts, author->user, address, author->arena,
                           author->err);
}

int ph_sender_check_header(const struct ph_author *author, struct ph_bytes header)
{
    struct ph_author context = *author;
    struct ph_from_rules rules = {author->checks_only_isolation ? check_author_isolation : check_address,
                                  check_mention, &context,
                                  author->checks_only_isolation ? check_author_isolation : check_resent};
    const bool is_strict = author->deliveries->options.has_strict_senders;
    rules.check_resent = is_strict ? NULL : rules.check_resent;
    const int result = ph_from_check(header, &rules, author->arena);
    return result == PH_EDENIED
               ? ph_fail(author->err, result, "the From or Sender header field is not %s",
                         is_strict ? "the address that has logged in" : "an address of this user")
               : result;
}
