/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What is counted
 *
 *     address         failures from an address, for whatever user
 *     user            failures for a user from addresses that are not known for him
 *     (user, address) known: the user logged in from there within the last week; with failures of its own
 *
 * A pair that is known is judged by its own failures alone, all others by the worse of address and user.
 *
 * Shared addresses (ph_throttle_share): a few users per address and window may fail repeatedly while only their
 * first failure counts against the address. Each of them adds failures_max guesses to the first bound below. A trusted
 * address has no counter.
 *
 * What an attacker can do
 *
 * - Guess from one address: failures_max guesses a window, for all users together. A user of his own does not help:
 *   success clears nothing but the counter of that pair.
 * - Guess one user's password from many addresses: failures_max guesses a window, all together.
 * - Lock a user out by failing for him: only where the user comes from an address he has not used for a week (or
 *   since the server started: this is memory only). Where he is known, neither his counter nor that of the address
 *   counts, so that a neighbour behind the same translated address cannot lock him out either. From such an address
 *   the attacker has failures_max more guesses a window, and they delay and limit that one pair.
 * - Guess in parallel before the first failure is counted: as many at once as there are threads that verify, because
 *   the check is made again right before each verification; where the user's credentials are remembered, as many as
 *   he has connections, once a window.
 * - Tell a wrong guess by the lateness of its answer, and not wait for it: no, a good answer is as late.
 * - Push his own counter out of the table by failing from many addresses: no, in a full set the smallest counter
 *   gives way, and a new one starts at one. The set is chosen by a keyed hash. Known pairs stand in a table of
 *   their own, which only successes fill.
 *
 * A refused login is not counted: who is refused learns nothing, and a window always ends.
 */
#include "auth/throttle.h"

#include <pthread.h>
#include <sodium.h>
#include <stdlib.h>

#include "base/cache.h"
#include "base/mem.h"

enum {
    WAYS = 8,
    ID_BYTES = crypto_shorthash_siphashx24_BYTES,
    KEY_BYTES = crypto_shorthash_siphashx24_KEYBYTES,
    ENTRIES_DEFAULT = 65536,
    LOCKOUTS_MAX = 4096,
    FIRST_DELAY_MS = 250
};
static const uint64_t KNOWN_MS = 7ULL * 24 * 3600 * 1000;

/* A counter of an address or a user expires when its window ends; a pair expires when it is no longer known. */
struct entry {
    struct ph_cache_entry entry;
    uint8_t id[ID_BYTES];
    uint64_t window_end_ms; /* before it COUNT holds */
    unsigned count;
    unsigned exempt_users; /* of an address: users whose repeated failures it does not count */
    bool is_exempt;        /* of a pair among the failures: its user is one of those */
};

enum lockout_kind { OF_USER, OF_ADDRESS, OF_PAIR };

/* The names that belong to a counter at its limit. Its id is the counter's. */
struct lockout {
    struct entry counter;
    struct ph_attempt attempt;
    enum lockout_kind kind;
};

struct ph_throttle {
    pthread_mutex_t lock;
    struct ph_throttle_options options;
    uint64_t window_ms;
    uint8_t address_key[KEY_BYTES];
    uint8_t user_key[KEY_BYTES];
    uint8_t pair_key[KEY_BYTES];
    struct ph_cache failures; /* of addresses and users */
    struct ph_cache pairs;
    struct ph_cache lockouts;
    unsigned failing_users_max;
    const struct ph_networks *_Atomic trusted_networks; /* may be NULL */
};

static bool has_id(const void *item, const void *key)
{
    const struct entry *entry = item;
    return memcmp(entry->id, key, ID_BYTES) == 0;
}

/* Orders fewer failures before more, then older before newer. */
static bool evicts_counter_before(const void *a, const void *b)
{
    const struct entry *left = a;
    const struct entry *right = b;
    return left->count != right->count ? left->count < right->count
                                       : left->window_end_ms < right->window_end_ms;
}

/* Orders pairs by their last login, then like counters. */
static bool evicts_pair_before(const void *a, const void *b)
{
    const struct ph_cache_entry *left = a;
    const struct ph_cache_entry *right = b;
    return left->expires != right->expires ? left->expires < right->expires : evicts_counter_before(a, b);
}

struct ph_throttle *ph_throttle_new(const struct ph_throttle_options *options)
{
    struct ph_throttle *throttle = ph_zalloc(sizeof *throttle);
    unsigned entries = options->entries_max == 0 ? ENTRIES_DEFAULT : options->entries_max;
    pthread_mutex_init(&throttle->lock, NULL);
    throttle->options = *options;
    throttle->window_ms = (uint64_t)options->window_seconds * 1000;
    ph_cache_init(&throttle->failures, &(struct ph_cache_options){.entry_size = sizeof(struct entry),
                                                                  .entries_max = entries,
                                                                  .ways = WAYS,
                                                                  .ttl = throttle->window_ms,
                                                                  .evicts_before = evicts_counter_before});
    ph_cache_init(&throttle->pairs, &(struct ph_cache_options){.entry_size = sizeof(struct entry),
                                                               .entries_max = entries,
                                                               .ways = WAYS,
                                                               .ttl = KNOWN_MS,
                                                               .evicts_before = evicts_pair_before});
    ph_cache_init(&throttle->lockouts, &(struct ph_cache_options){.entry_size = sizeof(struct lockout),
                                                                  .entries_max = LOCKOUTS_MAX,
                                                                  .ways = WAYS,
                                                                  .ttl = throttle->window_ms});
    ph_rand_fill(options->rand, throttle->address_key, sizeof throttle->address_key);
    ph_rand_fill(options->rand, throttle->user_key, sizeof throttle->user_key);
    ph_rand_fill(options->rand, throttle->pair_key, sizeof throttle->pair_key);
    return throttle;
}

void ph_throttle_free(struct ph_throttle **throttle)
{
    if (*throttle != NULL) {
        pthread_mutex_destroy(&(*throttle)->lock);
        ph_cache_fini(&(*throttle)->failures);
        ph_cache_fini(&(*throttle)->pairs);
        ph_cache_fini(&(*throttle)->lockouts);
        free(*throttle);
        *throttle = NULL;
    }
}

void ph_throttle_share(struct ph_throttle *throttle, unsigned failing_users_max)
{
    throttle->failing_users_max = failing_users_max;
}

void ph_throttle_set_trusted(struct ph_throttle *throttle, const struct ph_networks *networks)
{
    throttle->trusted_networks = networks;
}

/* SipHash with its 128 bits: nobody sees an id, so it only has to be such that nobody can choose one. Each kind has a key of its own, or a
 * name could be an address's. */
void ph_throttle_attempt(const struct ph_throttle *throttle, const struct ph_address *peer,
                         struct ph_bytes user, struct ph_attempt *out_attempt)
{
    uint8_t network[17] = {peer->family};
    uint8_t pair[2 * ID_BYTES];
    memcpy(network + 1, peer->ip, ph_address_is_ipv4(peer) ? 16 : 8);
    out_attempt->has_address = peer->family != PH_ADDRESS_UNIX;
    out_attempt->is_trusted = ph_networks_include(throttle->trusted_networks, peer);
    out_attempt->peer = *peer;
    const struct ph_bytes name = ph_bytes_first(user, sizeof out_attempt->name - 1);
    for (size_t i = 0; i < name.len; i++) {
        const bool is_control = name.ptr[i] < ' ' || name.ptr[i] == 0x7F ||
                                (name.ptr[i] == 0xC2 && i + 1 < name.len && name.ptr[i + 1] < 0xA0);
        out_attempt->name[i] = (char)(is_control ? '?' : name.ptr[i]);
    }
    out_attempt->name[name.len] = '\0';
    crypto_shorthash_siphashx24(out_attempt->address, network, sizeof network, throttle->address_key);
    crypto_shorthash_siphashx24(out_attempt->user, user.ptr, user.len, throttle->user_key);
    memcpy(pair, out_attempt->address, ID_BYTES);
    memcpy(pair + ID_BYTES, out_attempt->user, ID_BYTES);
    crypto_shorthash_siphashx24(out_attempt->pair, pair, sizeof pair, throttle->pair_key);
}

/* The lock is held for the rest of this section. */

static struct entry *find(struct ph_cache *table, const uint8_t id[ID_BYTES], uint64_t now_ms)
{
    return ph_cache_get(table, ph_hash_digest(id), has_id, id, now_ms);
}

/* Stores an entry without failures for ID, replacing any that it has. */
static struct entry *reset(struct ph_cache *table, const uint8_t id[ID_BYTES], uint64_t now_ms)
{
    struct entry fresh = {0};
    memcpy(fresh.id, id, ID_BYTES);
    return ph_cache_put(table, ph_hash_digest(id), has_id, id, now_ms, &fresh, NULL);
}

static unsigned count_of(const struct entry *entry, uint64_t now_ms)
{
    return entry != NULL && entry->window_end_ms > now_ms ? entry->count : 0;
}

static void count_one(const struct ph_throttle *throttle, struct entry *entry, uint64_t now_ms)
{
    if (entry->window_end_ms <= now_ms) {
        entry->window_end_ms = now_ms + throttle->window_ms;
        entry->count = 0;
    }
    entry->count += entry->count < UINT32_MAX ? 1 : 0;
}

static struct entry *counter(struct ph_throttle *throttle, const uint8_t id[ID_BYTES], uint64_t now_ms)
{
    struct entry *entry = find(&throttle->failures, id, now_ms);
    return entry != NULL ? entry : reset(&throttle->failures, id, now_ms);
}

/* Counts a failure in ENTRY, and remembers the names if it is at the limit then. */
static void count_failure(struct ph_throttle *throttle, struct entry *entry, const struct ph_attempt *attempt,
                          enum lockout_kind kind, uint64_t now_ms)
{
    count_one(throttle, entry, now_ms);
    if (entry->count >= throttle->options.failures_max) {
        const struct lockout lockout = {.counter = *entry, .attempt = *attempt, .kind = kind};
        (void)ph_cache_put(&throttle->lockouts, ph_hash_digest(entry->id), has_id, entry->id, now_ms,
                           &lockout, NULL);
    }
}

/* Reports whether this failure is a repeated one of a user that the address does not answer for. */
static bool is_exempt(struct ph_throttle *throttle, const struct ph_attempt *attempt, uint64_t now_ms)
{
    if (throttle->failing_users_max == 0) {
        return false;
    }
    struct entry *pair = counter(throttle, attempt->pair, now_ms);
    count_one(throttle, pair, now_ms);
    struct entry *address = find(&throttle->failures, attempt->address, now_ms);
    if (pair->count > 1 && !pair->is_exempt && address != NULL &&
        address->exempt_users < throttle->failing_users_max) {
        address->exempt_users++;
        pair->is_exempt = true;
    }
    return pair->is_exempt;
}

static unsigned failures_of(struct ph_throttle *throttle, const struct ph_attempt *attempt, uint64_t now_ms)
{
    const struct entry *pair = find(&throttle->pairs, attempt->pair, now_ms);
    if (pair != NULL) {
        return count_of(pair, now_ms);
    }
    unsigned by_user = count_of(find(&throttle->failures, attempt->user, now_ms), now_ms);
    unsigned by_address = attempt->has_address && !attempt->is_trusted
                              ? count_of(find(&throttle->failures, attempt->address, now_ms), now_ms)
                              : 0;
    return by_user > by_address ? by_user : by_address;
}

/* ---- */

static unsigned delay_of(const struct ph_throttle *throttle, unsigned failures)
{
    if (failures < throttle->options.failures_before_delay) {
        return 0;
    }
    unsigned doublings = failures - throttle->options.failures_before_delay;
    unsigned delay_ms =
        doublings < 16 ? (unsigned)FIRST_DELAY_MS << doublings : throttle->options.delay_ms_max;
    return delay_ms < throttle->options.delay_ms_max ? delay_ms : throttle->options.delay_ms_max;
}

int ph_throttle_check(struct ph_throttle *throttle, const struct ph_attempt *attempt, unsigned *out_delay_ms)
{
    uint64_t now_ms = ph_mono_ms(throttle->options.clock);
    pthread_mutex_lock(&throttle->lock);
    unsigned failures = failures_of(throttle, attempt, now_ms);
    pthread_mutex_unlock(&throttle->lock);
    if (failures >= throttle->options.failures_max) {
        *out_delay_ms = throttle->options.delay_ms_max;
        return PH_ELIMIT;
    }
    *out_delay_ms = failures == 0 ? 0 : delay_of(throttle, failures);
    return PH_OK;
}

void ph_throttle_failed(struct ph_throttle *throttle, const struct ph_attempt *attempt)
{
    uint64_t now_ms = ph_mono_ms(throttle->options.clock);
    pthread_mutex_lock(&throttle->lock);
    struct entry *pair = find(&throttle->pairs, attempt->pair, now_ms);
    if (pair != NULL) {
        count_failure(throttle, pair, attempt, OF_PAIR, now_ms);
    } else {
        count_failure(throttle, counter(throttle, attempt->user, now_ms), attempt, OF_USER, now_ms);
    }
    if (attempt->has_address && !attempt->is_trusted && !is_exempt(throttle, attempt, now_ms)) {
        count_failure(throttle, counter(throttle, attempt->address, now_ms), attempt, OF_ADDRESS, now_ms);
    }
    pthread_mutex_unlock(&throttle->lock);
}

void ph_throttle_succeeded(struct ph_throttle *throttle, const struct ph_attempt *attempt)
{
    uint64_t now_ms = ph_mono_ms(throttle->options.clock);
    pthread_mutex_lock(&throttle->lock);
    reset(&throttle->pairs, attempt->pair, now_ms);
    pthread_mutex_unlock(&throttle->lock);
}

/* ---- Lockouts ---- */

/* Returns the counter of LOCKOUT if it is still at the limit. The lock is held. */
static struct entry *locked_counter(struct ph_throttle *throttle, const struct lockout *lockout,
                                    uint64_t now_ms)
{
    struct entry *entry =
        find(lockout->kind == OF_PAIR ? &throttle->pairs : &throttle->failures, lockout->counter.id, now_ms);
    return count_of(entry, now_ms) >= throttle->options.failures_max ? entry : NULL;
}

struct ph_lockout *ph_throttle_lockouts(struct ph_throttle *throttle, size_t *out_count)
{
    const uint64_t now_ms = ph_mono_ms(throttle->options.clock);
    const struct lockout *lockout;
    size_t cursor = 0;
    *out_count = 0;
    pthread_mutex_lock(&throttle->lock);
    struct ph_lockout *list = ph_zalloc((throttle->lockouts.count + 1) * sizeof *list);
    while ((lockout = ph_cache_next(&throttle->lockouts, &cursor)) != NULL) {
        const struct entry *entry = locked_counter(throttle, lockout, now_ms);
        if (entry == NULL) {
            continue;
        }
        struct ph_lockout *item = &list[(*out_count)++];
        item->has_address = lockout->kind != OF_USER;
        item->address = lockout->attempt.peer;
        item->failures = entry->count;
        item->left_ms = entry->window_end_ms - now_ms;
        if (lockout->kind != OF_ADDRESS) {
            memcpy(item->user, lockout->attempt.name, sizeof item->user);
        }
    }
    pthread_mutex_unlock(&throttle->lock);
    return list;
}

static void clear_all(struct ph_throttle *throttle)
{
    struct entry *pair;
    size_t cursor = 0;
    ph_cache_clear(&throttle->failures, NULL);
    while ((pair = ph_cache_next(&throttle->pairs, &cursor)) != NULL) {
        pair->count = 0;
    }
}

unsigned ph_throttle_clear(struct ph_throttle *throttle, const struct ph_address *address,
                           struct ph_bytes user)
{
    const uint64_t now_ms = ph_mono_ms(throttle->options.clock);
    const bool is_all = address == NULL && user.len == 0;
    const struct ph_address none = {.family = PH_ADDRESS_UNIX};
    struct ph_attempt wanted;
    ph_throttle_attempt(throttle, address == NULL ? &none : address, user, &wanted);
    const uint8_t *id = address == NULL ? wanted.user : wanted.address;
    const struct lockout *lockout;
    size_t cursor = 0;
    unsigned count = 0;
    pthread_mutex_lock(&throttle->lock);
    while ((lockout = ph_cache_next(&throttle->lockouts, &cursor)) != NULL) {
        const bool is_named =
            address == NULL ? lockout->kind != OF_ADDRESS && memcmp(lockout->attempt.user, id, ID_BYTES) == 0
                            : lockout->kind != OF_USER && memcmp(lockout->attempt.address, id, ID_BYTES) == 0;
        struct entry *entry = is_all || is_named ? locked_counter(throttle, lockout, now_ms) : NULL;
        if (entry != NULL) {
            entry->count = 0;
            count++;
        }
    }
    struct entry *entry = find(&throttle->failures, id, now_ms);
    if (is_all) {
        clear_all(throttle);
    } else if (entry != NULL) {
        ph_cache_remove(&throttle->failures, entry);
    }
    pthread_mutex_unlock(&throttle->lock);
    return count;
}
