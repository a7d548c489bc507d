/* SPDX-License-Identifier: Apache-2.0 */
/* If two commands see each other, the later one withdraws and tries again. The earlier one keeps its rows and waits. */
#include "admin/account/name_claim.h"

#include <stdlib.h>

#include "account/account_state.h"
#include "account/address.h"
#include "account/ids.h"
#include "account/listing.h"
#include "base/array.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/periodic.h"
#include "db/statement_ids.h"
#include "net/pool.h"
#include "store/cluster/maildrop_node.h"

enum {
    RENEW_MS = 3000,
    MARGIN_SECONDS = 3,
    WAIT_SECONDS = 40,
    PAUSE_US = 200 * 1000,
    LEASE_SECONDS = 120,
    LEASE_LOOKS = 5
};
static const uint64_t SECOND_US = 1000000;

struct ph_name_claim {
    const struct ph_admin *admin;
    struct ph_name_claim *outer;
    struct ph_bytes space;
    PH_ARRAY(struct ph_bytes) names;
    struct ph_uuid id;
    unsigned seconds;
    uint64_t timestamp_us; /* of its last write */
    bool is_local;
    _Atomic uint64_t deadline_us; /* monotonic */
    const _Atomic uint64_t *outer_deadline;
    struct ph_periodic *renewal;

    bool has_rival;
    bool has_earlier_rival;
    struct ph_bytes contested;
};

static _Thread_local struct ph_name_claim *innermost;

static struct ph_uuid partition_of(const struct ph_name_claim *claim, size_t index)
{
    return ph_uuid_from_name(claim->space, claim->names.items[index], PH_BYTES(""));
}

static int write_rows(struct ph_name_claim *claim, bool is_held, bool is_everywhere, struct ph_error *err)
{
    const uint64_t now_us = ph_real_us(claim->admin->clock);
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    plan.is_everywhere = is_everywhere && ph_db_may_lag(claim->admin->db);
    claim->timestamp_us = now_us > claim->timestamp_us ? now_us : claim->timestamp_us + 1;
    for (size_t i = 0; i < claim->names.count; i++) {
        const struct ph_uuid partition = partition_of(claim, i);
        if (is_held) {
            ph_store_maildrop_node_put_for(&plan, &partition,
                                           &(struct ph_maildrop_node){claim->id, claim->id},
                                           claim->timestamp_us, claim->seconds);
        } else {
            ph_store_maildrop_node_remove(&plan, &partition, &claim->id, claim->timestamp_us);
        }
    }
    const int result = ph_db_apply(claim->admin->db, &plan, err);
    return result == PH_EUNKNOWN_OUTCOME ? ph_fail(err, PH_EUNAVAILABLE, "%s", plan.error.text) : result;
}

static int take_rival(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct ph_name_claim *claim = ctx;
    struct ph_maildrop_node other;
    const int result = ph_store_maildrop_node_take(rows, &claim->id, &other, err);
    if (result == PH_OK) {
        claim->has_rival = true;
        claim->has_earlier_rival =
            claim->has_earlier_rival || ph_uuid_compare(&other.session, &claim->id) < 0;
        claim->contested = claim->names.items[index];
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

static int look(struct ph_name_claim *claim, struct ph_error *err)
{
    struct ph_db_read *reads = ph_alloc(claim->names.count * sizeof *reads);
    struct ph_value *params = ph_alloc(claim->names.count * sizeof *params);
    for (size_t i = 0; i < claim->names.count; i++) {
        const struct ph_uuid partition = partition_of(claim, i);
        reads[i] = ph_store_maildrop_node_read(&partition, &params[i]);
    }
    claim->has_rival = claim->has_earlier_rival = false;
    const bool was_everywhere = ph_db_set_everywhere(!claim->is_local);
    const int result =
        ph_db_query_each(claim->admin->db, reads, claim->names.count, NULL, take_rival, claim, err);
    (void)ph_db_set_everywhere(was_everywhere);
    free(params);
    free(reads);
    return result;
}

static uint64_t deadline_from_now(const struct ph_name_claim *claim)
{
    return ph_mono_us(claim->admin->clock) + ((uint64_t)(PH_CLAIM_SECONDS - MARGIN_SECONDS) * SECOND_US);
}

static int try_once(struct ph_name_claim *claim, enum ph_claim_mode mode, struct ph_error *err)
{
    for (;;) {
        claim->deadline_us = deadline_from_now(claim);
        int result = write_rows(claim, true, !claim->is_local, err);
        result = result == PH_OK ? look(claim, err) : result;
        if (result != PH_EUNAVAILABLE || mode != PH_CLAIM_OR_LOCALLY || claim->is_local ||
            !ph_db_may_lag(claim->admin->db)) {
            return result;
        }
        claim->is_local = true;
    }
}

/* PH_EBUSY: a rival was still there at UNTIL_US. */
static int acquire(struct ph_name_claim *claim, enum ph_claim_mode mode, uint64_t until_us,
                   struct ph_error *err)
{
    int result = try_once(claim, mode, err);
    while (result == PH_OK && claim->has_rival && ph_mono_us(claim->admin->clock) < until_us &&
           !(mode == PH_CLAIM_IF_FREE && claim->has_earlier_rival)) {
        result = claim->has_earlier_rival ? write_rows(claim, false, false, err) : PH_OK;
        ph_pool_pause(PAUSE_US);
        result = result == PH_OK ? try_once(claim, mode, err) : result;
    }
    if (result == PH_OK && claim->has_rival) {
        result = ph_fail(err, PH_EBUSY,
                         "another command is adding, renaming, removing or restoring %.*s: try again later",
                         (int)claim->contested.len, (const char *)claim->contested.ptr);
    }
    return result;
}

/* A claim that has lapsed may be another command's by now, so it is not taken again. */
static int renew(void *ctx, struct ph_error *err)
{
    struct ph_name_claim *claim = ctx;
    const uint64_t deadline_us = deadline_from_now(claim);
    if (ph_mono_us(claim->admin->clock) >= claim->deadline_us) {
        return PH_PERIODIC_IDLE;
    }
    PH_TRY(write_rows(claim, true, false, err));
    if (ph_mono_us(claim->admin->clock) < claim->deadline_us) {
        claim->deadline_us = deadline_us;
    }
    return PH_OK;
}

int ph_name_claim_replicate(const struct ph_name_claim *claim, struct ph_error *err)
{
    if (claim == NULL || !ph_db_may_lag(claim->admin->db)) {
        return PH_OK;
    }
    PH_LOCAL_HEAP struct ph_db_read *reads = ph_alloc(2 * claim->names.count * sizeof *reads);
    PH_LOCAL_HEAP struct ph_value *params = ph_alloc(3 * claim->names.count * sizeof *params);
    for (size_t i = 0; i < claim->names.count; i++) {
        const struct ph_id id = ph_user_id(claim->admin->accounts, claim->names.items[i]);
        struct ph_bytes local = id.text;
        struct ph_bytes domain = PH_BYTES("");
        (void)ph_address_split(id.text, &local, &domain);
        params[3 * i] = ph_text(id.text);
        params[(3 * i) + 1] = ph_text(local);
        params[(3 * i) + 2] = ph_text(domain);
        reads[2 * i] = (struct ph_db_read){PH_STMT_USER_GET, 1, &params[3 * i]};
        reads[(2 * i) + 1] = (struct ph_db_read){PH_STMT_MAPPING_GET, 2, &params[(3 * i) + 1]};
    }
    return ph_db_replicate(claim->admin->db, reads, 2 * claim->names.count, err);
}

static int learn(const struct ph_name_claim *claim, struct ph_error *err)
{
    struct ph_accounts *accounts = claim->admin->accounts;
    struct ph_account_states *states = ph_accounts_states(accounts);
    int result =
        claim->is_local ? ph_account_states_poll(states, err) : ph_account_states_confirm(states, err);
    result = result == PH_OK && !claim->is_local ? ph_name_claim_replicate(claim, err) : result;
    for (size_t i = 0; i < claim->names.count; i++) {
        ph_user_added(accounts, ph_user_id(accounts, claim->names.items[i]));
        ph_mapping_uncache(accounts, claim->names.items[i]);
    }
    return result;
}

static bool is_held(struct ph_bytes name)
{
    for (const struct ph_name_claim *claim = innermost; claim != NULL; claim = claim->outer) {
        for (size_t i = 0; i < claim->names.count; i++) {
            if (ph_bytes_eq(claim->names.items[i], name)) {
                return true;
            }
        }
    }
    return false;
}

static void free_claim(struct ph_name_claim *claim, bool removes_rows)
{
    ph_periodic_free(&claim->renewal);
    if (removes_rows && claim->names.count > 0) {
        (void)write_rows(claim, false, false, &(struct ph_error){0}); /* otherwise it lapses */
    }
    ph_array_fini(&claim->names);
    free(claim);
}

int ph_name_claim_take(const struct ph_admin *admin, const struct ph_bytes *names, size_t count,
                       enum ph_claim_mode mode, struct ph_name_claim **out_claim, struct ph_error *err)
{
    *out_claim = NULL;
    if (ph_db_traits(admin->db)->is_local) {
        return PH_OK;
    }
    struct ph_name_claim *claim = ph_zalloc(sizeof *claim);
    claim->admin = admin;
    claim->space = PH_BYTES("#claim");
    claim->seconds = PH_CLAIM_SECONDS;
    claim->id = ph_uuid_gen_next(ph_mailboxes_ids(admin->mailboxes));
    for (size_t i = 0; i < count; i++) {
        if (!is_held(names[i])) {
            ph_array_push(&claim->names, names[i]);
        }
    }
    /* If both rivals gave up at once, servers that run in step would never get the claim. */
    const uint64_t wait_us = (mode == PH_CLAIM_IF_FREE ? 1 : WAIT_SECONDS) * SECOND_US;
    int result =
        claim->names.count == 0 ? PH_OK : acquire(claim, mode, ph_mono_us(admin->clock) + wait_us, err);
    if (result == PH_OK && claim->names.count > 0) {
        claim->renewal = ph_periodic_new(&(struct ph_periodic_options){
            .name = "name-claim", .interval_ms = RENEW_MS, .run = renew, .ctx = claim});
        result = ph_periodic_start(claim->renewal, err);
        result = result == PH_OK ? learn(claim, err) : result;
    }
    if (result == PH_EUNAVAILABLE && err != NULL) {
        const struct ph_error cause = *err;
        (void)ph_fail(err, result,
                      "cannot claim the name in every datacenter: try again when all respond (%.150s)",
                      cause.text);
    }
    if (result != PH_OK || claim->names.count == 0) {
        free_claim(claim, true);
        return result;
    }
    claim->outer = innermost;
    claim->outer_deadline = ph_db_set_lease(&claim->deadline_us);
    *out_claim = innermost = claim;
    return PH_OK;
}

bool ph_name_claim_is_local(const struct ph_name_claim *claim)
{
    return claim != NULL && claim->is_local;
}

int ph_name_claim_release(struct ph_name_claim **claim, int result)
{
    if (*claim != NULL) {
        innermost = (*claim)->outer;
        (void)ph_db_set_lease((*claim)->outer_deadline);
        free_claim(*claim, result != PH_EUNKNOWN_OUTCOME);
        *claim = NULL;
    }
    return result;
}

int ph_name_lease(const struct ph_admin *admin, struct ph_bytes name, const struct ph_uuid *holder,
                  bool is_held, struct ph_error *err)
{
    if (ph_db_traits(admin->db)->is_local) {
        return PH_OK;
    }
    struct ph_name_claim claim = {
        .admin = admin, .space = PH_BYTES("#lease"), .id = *holder, .seconds = LEASE_SECONDS};
    ph_array_push(&claim.names, name);
    const uint64_t wait_us = LEASE_LOOKS * (uint64_t)PAUSE_US;
    int result =
        is_held ? acquire(&claim, PH_CLAIM_OR_LOCALLY, ph_mono_us(admin->clock) + wait_us, err) : PH_OK;
    /* Two commands that retry at the same times can block each other until both give up. So the earlier one waits longer. */
    if (result == PH_EBUSY && !claim.has_earlier_rival) {
        result = acquire(&claim, PH_CLAIM_OR_LOCALLY, ph_mono_us(admin->clock) + (2 * wait_us), err);
    }
    if (!is_held || result == PH_EBUSY) {
        (void)write_rows(&claim, false, false, &(struct ph_error){0}); /* otherwise it lapses */
    }
    ph_array_fini(&claim.names);
    return result;
}
