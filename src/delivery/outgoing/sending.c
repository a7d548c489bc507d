/* SPDX-License-Identifier: Apache-2.0 */
#include <openssl/crypto.h>
#include <stdlib.h>

#include "account/address.h"
#include "base/mem.h"
#include "delivery/delivery-private.h"
#include "delivery/outgoing/sending_limits.h"
#include "delivery/policy/policy.h"
#include "store/account/secret.h"

enum { KEY_AGE_MAX_US = 60 * 1000 * 1000, DAY_SECONDS = 86400 };

static int read_key(const struct ph_deliveries_options *options, struct ph_srs_key *out_key,
                    struct ph_error *err)
{
    return ph_store_secret_get(ph_mailboxes_db(options->mailboxes), options->sending.rand, "srs",
                               out_key->bytes, sizeof out_key->bytes, err);
}

int ph_sending_start(struct ph_deliveries *deliveries, struct ph_error *err)
{
    const struct ph_deliveries_options *options = &deliveries->options;
    if (!options->sending.is_on) {
        return PH_OK;
    }
    struct ph_sending *sending = ph_zalloc(sizeof *sending);
    deliveries->sending = sending;
    pthread_mutex_init(&sending->lock, NULL);
    sending->key_read_us = ph_mono_us(options->clock);
    sending->limits =
        ph_sending_limits_new(&(struct ph_sending_limits_options){.db = ph_mailboxes_db(options->mailboxes),
                                                                  .clock = options->clock,
                                                                  .run = ph_uuid_gen_next(options->ids)});
    ph_deliveries_set_limits(deliveries, options->sending.user_limit_per_hour,
                             options->sending.user_limit_per_day);
    return read_key(options, &sending->key, err);
}

void ph_sending_stop(struct ph_deliveries *deliveries)
{
    struct ph_sending *sending = deliveries->sending;
    if (sending != NULL) {
        ph_sending_limits_free(&sending->limits);
        pthread_mutex_destroy(&sending->lock);
        OPENSSL_cleanse(&sending->key, sizeof sending->key);
        free(sending);
        deliveries->sending = NULL;
    }
}

/* Nodes in two datacenters may each have created a key. The store keeps the first, so the key is read again periodically. */
struct ph_srs_key ph_sending_key(struct ph_deliveries *deliveries)
{
    struct ph_sending *sending = deliveries->sending;
    const uint64_t now_us = ph_mono_us(deliveries->options.clock);
    pthread_mutex_lock(&sending->lock);
    const bool is_stale = now_us > sending->key_read_us + KEY_AGE_MAX_US;
    const struct ph_srs_key cached = sending->key;
    sending->key_read_us = is_stale ? now_us : sending->key_read_us;
    pthread_mutex_unlock(&sending->lock);

    struct ph_srs_key stored;
    struct ph_error ignored = {0};
    if (!is_stale || read_key(&deliveries->options, &stored, &ignored) != PH_OK) {
        return cached;
    }
    pthread_mutex_lock(&sending->lock);
    sending->key = stored;
    pthread_mutex_unlock(&sending->lock);
    return stored;
}

unsigned ph_sending_day(const struct ph_deliveries *deliveries)
{
    return (unsigned)(ph_real_us(deliveries->options.clock) / 1000000 / DAY_SECONDS);
}

bool ph_deliveries_can_send(const struct ph_deliveries *deliveries)
{
    return deliveries->sending != NULL;
}

uint64_t ph_deliveries_held_by_limit(const struct ph_deliveries *deliveries)
{
    return deliveries->sending == NULL ? 0 : atomic_load(&deliveries->sending->held_by_limit);
}

bool ph_deliveries_is_host_postmaster(const struct ph_deliveries *deliveries, struct ph_bytes address)
{
    const struct ph_bytes name = PH_BYTES("postmaster@");
    return ph_bytes_istarts(address, name) &&
           ph_bytes_ieq(ph_bytes_from(address, name.len), ph_bytes_str(deliveries->options.hostname));
}

int ph_deliveries_check_local(struct ph_deliveries *deliveries, const char *address, struct ph_error *err)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    if (!ph_address_split(ph_bytes_str(address), &local, &domain) ||
        ph_deliveries_is_host_postmaster(deliveries, ph_bytes_str(address))) {
        return PH_OK; /* <postmaster> */
    }
    const int result = ph_domain_check(deliveries->options.accounts, domain, err);
    return result == PH_EINVALID ? PH_ENOTFOUND : result;
}

/* ---- Limits ---- */

void ph_deliveries_set_limits(struct ph_deliveries *deliveries, unsigned per_hour, unsigned per_day)
{
    if (deliveries->sending != NULL) {
        atomic_store(&deliveries->sending->limit_per_hour, per_hour);
        atomic_store(&deliveries->sending->limit_per_day, per_day);
    }
}

/* Replaces CEILING with the value of SETTING for USER, or if that is empty for DOMAIN, if it is set. */
static struct ph_ceiling ceiling_of(struct ph_delivery *delivery, struct ph_id user, struct ph_bytes domain,
                                    enum ph_setting setting, struct ph_ceiling ceiling)
{
    const struct ph_bytes text =
        ph_policy_get(delivery->shared->options.accounts, setting, user, domain, &delivery->arena);
    uint64_t value = 0;
    return ph_bytes_to_u64(text, &value) ? (struct ph_ceiling){value, ph_settings[setting].name} : ceiling;
}

/* Any stranger can ask for a report, so reports have a count of their own. They cannot use up the total of the domain's users. */
int ph_sending_take(struct ph_delivery *delivery, struct ph_id owner, unsigned recipients,
                    const char **out_limit)
{
    struct ph_sending *sending = delivery->shared->sending;
    struct ph_arena *arena = &delivery->arena;
    struct ph_accounts *accounts = delivery->shared->options.accounts;
    const struct ph_id user = ph_owner_is_domain(owner) ? PH_NO_ID : owner;
    const struct ph_bytes domain =
        ph_scope_of(accounts, user, ph_delivery_name(delivery, owner), arena).terms[PH_SCOPE_DOMAIN];
    const bool is_report =
        delivery->origin.entry == PH_ENTRY_REPORT && ph_id_eq(owner, delivery->origin.owner);
    const struct ph_ceiling hour = {atomic_load(&sending->limit_per_hour), "outbound.user_limit_per_hour"};
    const struct ph_ceiling day = {atomic_load(&sending->limit_per_day), "outbound.user_limit_per_day"};
    struct ph_sending_limit limits[PH_SENDING_LIMITS_MAX] = {
        [1] = {ph_arena_printf(arena, "%s%s", is_report ? "reports " : "", ph_arena_strdup(arena, domain)),
               ceiling_of(delivery, user, domain, PH_SETTING_TOTAL_PER_HOUR, (struct ph_ceiling){0}),
               ceiling_of(delivery, user, domain, PH_SETTING_TOTAL_PER_DAY, (struct ph_ceiling){0})}};
    if (ph_id_is_set(user)) {
        limits[0] =
            (struct ph_sending_limit){ph_arena_strdup(arena, user.text),
                                      ceiling_of(delivery, user, domain, PH_SETTING_LIMIT_PER_HOUR, hour),
                                      ceiling_of(delivery, user, domain, PH_SETTING_LIMIT_PER_DAY, day)};
    }
    return ph_sending_limits_take(sending->limits, limits, recipients, delivery->plan, out_limit,
                                  &delivery->error);
}

/* ---- One delivery ---- */

static const char *keep_text(struct ph_delivery *delivery, struct ph_bytes text)
{
    return text.len == 0 ? NULL : ph_arena_strdup(&delivery->arena, text);
}

void ph_delivery_set_dsn(struct ph_delivery *delivery, enum ph_return ret, struct ph_bytes envelope_id)
{
    delivery->outgoing.ret = ret;
    delivery->outgoing.envelope_id = keep_text(delivery, envelope_id);
}

void ph_delivery_set_not_before(struct ph_delivery *delivery, uint64_t unix_us)
{
    delivery->outgoing.not_before_us = ph_deliveries_can_send(delivery->shared) ? unix_us : 0;
}

void ph_delivery_set_recipient_dsn(struct ph_delivery *delivery, unsigned index, unsigned notify,
                                   struct ph_bytes original)
{
    delivery->recipients[index].notify = notify;
    delivery->recipients[index].original = keep_text(delivery, original);
}

void ph_delivery_set_hold_copy(struct ph_delivery *delivery, ph_delivery_hold_copy *hold, void *ctx)
{
    delivery->outgoing.hold_copy = hold;
    delivery->outgoing.hold_copy_ctx = ctx;
}

const struct ph_uuid *ph_delivery_queue_id(const struct ph_delivery *delivery)
{
    return delivery->outgoing.has_used_id ? &delivery->id : NULL;
}

const char *ph_delivery_queued_address(const struct ph_delivery *delivery, unsigned index)
{
    const struct ph_delivery_recipient *recipient = &delivery->recipients[index];
    return recipient->is_direct ? recipient->remotes[0].remote->address : NULL;
}
