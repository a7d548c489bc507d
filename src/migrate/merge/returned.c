/* SPDX-License-Identifier: Apache-2.0 */
/* A copy that came back may have been deleted again, so the vault's copies are candidates too. */
#include "migrate/merge/returned.h"

#include <stdlib.h>

#include "base/local.h"
#include "store/message/state.h"

struct ph_vault_entry {
    struct ph_uuid id;
    struct ph_uuid vault_id;
    uint64_t since_us; /* only a later copy can replace it */
    bool is_selected;
    bool has_returned;
    struct ph_copy copy; /* its mailbox is the one that it was deleted from */
    const struct ph_copy *partner;
};

struct finding {
    struct ph_returned *returned;
    ph_vault_test *selects;
    const void *ctx;
};

static uint64_t added_us(const struct ph_uuid *id)
{
    return ph_uuid_is_time(id) ? ph_uuid_unix_us(id) : 0;
}

static int compare_ids(const void *one, const void *other)
{
    return memcmp(one, other, sizeof(struct ph_uuid));
}

static int compare_places(const void *one, const void *other)
{
    return memcmp(one, other, 2 * sizeof(struct ph_uuid));
}

static int compare_copies(const void *one, const void *other)
{
    return ph_uuid_compare(&((const struct ph_copy *)other)->id, &((const struct ph_copy *)one)->id);
}

static int compare_times(const void *one, const void *other)
{
    const uint64_t a = (*(struct ph_vault_entry *const *)one)->since_us;
    const uint64_t b = (*(struct ph_vault_entry *const *)other)->since_us;
    return (a < b) - (a > b);
}

static struct ph_vault_entry *find(const struct ph_returned *r, const struct ph_uuid *id,
                                   const struct ph_uuid *vault_id)
{
    const struct ph_uuid key[] = {*id, vault_id != NULL ? *vault_id : *id};
    return r->deletions.count == 0
               ? NULL
               : bsearch(key, r->deletions.items, r->deletions.count, sizeof(struct ph_vault_entry),
                         vault_id != NULL ? compare_places : compare_ids);
}

static int add_deletion(const struct ph_vault_item *item, void *ctx)
{
    const struct finding *f = ctx;
    const uint64_t deleted_us = item->deleted_ms > 0 ? (uint64_t)item->deleted_ms * 1000 : 0;
    const uint64_t id_us = added_us(&item->id);
    ph_array_push(&f->returned->deletions,
                  (struct ph_vault_entry){item->id, item->vault_id, deleted_us > id_us ? deleted_us : id_us,
                                          f->selects(item, f->ctx)});
    return PH_OK;
}

/* Gives each deletion its copy, and adds the vault's copies to the candidates, with the index of their deletion as UID. It reads a
 * selected message only if a later copy has a digest. */
static int describe(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_returned *r,
                    uint64_t digested_us, struct ph_error *err)
{
    struct ph_inventory *inventory = &r->inventory;
    uint32_t vault = PH_NO_MAILBOX;
    uint32_t mailbox = PH_NO_MAILBOX;
    for (size_t i = 0; i < inventory->deleted.count; i++) {
        struct ph_copy *copy = &inventory->deleted.items[i];
        struct ph_vault_entry *deletion = find(r, &copy->id, &inventory->mailboxes.items[copy->mailbox].id);
        if (deletion == NULL) {
            continue;
        }
        if (deletion->is_selected && deletion->since_us < digested_us) {
            PH_TRY(ph_inventory_add_digests(mailboxes, user, inventory, copy, 1, false, err));
        }
        if (copy->mailbox != vault) {
            vault = copy->mailbox;
            mailbox = ph_inventory_find(inventory, inventory->mailboxes.items[vault].name, false);
        }
        deletion->copy = (struct ph_copy){copy->id, copy->origin, copy->digest, mailbox,
                                          (uint64_t)(deletion - r->deletions.items) + 1};
        ph_array_push(&inventory->copies, deletion->copy);
    }
    return PH_OK;
}

static int read_mark(struct ph_db *db, const struct ph_vault_entry *deletion, bool *out_is_marked,
                     struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_message_state state = {0};
    PH_TRY(ph_store_message_state_get(db, &deletion->vault_id, &deletion->id, 1, &arena, &state, err));
    *out_is_marked = (state.kept.flags & PH_VAULT_RESTORED) != 0;
    return PH_OK;
}

/* The latest deletion takes the latest copy, which leaves the earlier ones to earlier deletions. A merge removes or marks the copy that
 * it replaces, so one without a mark takes only the first rule: any other match has replaced a twin. */
static int pair(struct ph_db *db, struct ph_returned *r, struct ph_error *err)
{
    static const unsigned rules[] = {PH_BY_ORIGIN | PH_BY_MAILBOX, PH_BY_ORIGIN, PH_BY_DIGEST | PH_BY_MAILBOX,
                                     PH_BY_DIGEST};
    const size_t count = r->deletions.count;
    struct ph_vault_entry **order =
        ph_arena_alloc(&r->inventory.arena, (count + 1) * sizeof(struct ph_vault_entry *));
    for (size_t i = 0; i < count; i++) {
        order[i] = &r->deletions.items[i];
    }
    qsort(order, count, sizeof(struct ph_vault_entry *), compare_times);
    for (size_t k = 0; k < sizeof rules / sizeof rules[0]; k++) {
        for (size_t i = 0; i < count; i++) {
            struct ph_copy *found =
                order[i]->partner == NULL ? ph_tally_find(&r->tally, &order[i]->copy, rules[k]) : NULL;
            bool counts = found != NULL && added_us(&found->id) > order[i]->since_us;
            PH_TRY(counts && k > 0 ? read_mark(db, order[i], &counts, err) : PH_OK);
            if (counts) {
                found->is_paired = true;
                order[i]->partner = found;
            }
        }
    }
    for (size_t i = 0; i < count; i++) {
        const struct ph_copy *partner = order[i]->partner;
        const struct ph_vault_entry *next =
            partner != NULL && partner->uid != 0 ? &r->deletions.items[partner->uid - 1] : NULL;
        order[i]->has_returned = partner != NULL && (next == NULL || next->is_selected || next->has_returned);
        r->count += order[i]->has_returned && order[i]->is_selected ? 1 : 0;
    }
    return PH_OK;
}

int ph_returned_find(struct ph_mailboxes *mailboxes, struct ph_id user, ph_vault_test *selects,
                     const void *ctx, struct ph_returned *returned, struct ph_error *err)
{
    struct ph_inventory *inventory = &returned->inventory;
    ph_inventory_init(inventory);
    inventory->options = PH_INVENTORY_NO_UIDS;
    PH_TRY(ph_inventory_read(mailboxes, user, inventory, err));
    uint64_t digested_us = 0;
    bool has_candidates = false;
    for (size_t i = 0; i < inventory->copies.count + inventory->deleted.count; i++) {
        const bool is_deleted = i >= inventory->copies.count;
        const struct ph_copy *copy =
            is_deleted ? &inventory->deleted.items[i - inventory->copies.count] : &inventory->copies.items[i];
        const uint64_t us = added_us(&copy->id);
        const bool is_new_id = !ph_uuid_eq(&copy->id, &copy->origin);
        returned->newest_us = is_new_id && !is_deleted && us > returned->newest_us ? us : returned->newest_us;
        digested_us = !ph_copy_needs_digest(copy) && us > digested_us ? us : digested_us;
        has_candidates |= is_new_id || digested_us > 0;
    }
    if (!has_candidates) {
        return PH_OK;
    }
    PH_TRY(ph_vault_list(mailboxes, user, add_deletion, &(struct finding){returned, selects, ctx}, err));
    if (returned->deletions.count > 1) {
        qsort(returned->deletions.items, returned->deletions.count, sizeof(struct ph_vault_entry),
              compare_places);
    }
    PH_TRY(describe(mailboxes, user, returned, digested_us, err));
    if (inventory->copies.count > 1) {
        qsort(inventory->copies.items, inventory->copies.count, sizeof(struct ph_copy), compare_copies);
    }
    returned->tally = (struct ph_tally){inventory->copies.items, inventory->copies.count};
    return pair(ph_mailboxes_db(mailboxes), returned, err);
}

void ph_returned_fini(struct ph_returned *returned)
{
    ph_tally_fini(&returned->tally);
    ph_array_fini(&returned->deletions);
    ph_inventory_fini(&returned->inventory);
}

bool ph_returned_has(const struct ph_returned *returned, const struct ph_vault_item *item)
{
    const struct ph_vault_entry *deletion = find(returned, &item->id, &item->vault_id);
    return deletion != NULL && deletion->has_returned;
}

bool ph_returned_has_left(struct ph_returned *returned, const struct ph_uuid *id)
{
    const struct ph_inventory *inventory = &returned->inventory;
    const struct ph_copy unknown = {*id, *id};
    const struct ph_copy *wanted = &unknown;
    if (find(returned, id, NULL) != NULL) {
        return false;
    }
    for (size_t i = 0; i < inventory->gone.count; i++) {
        wanted = ph_uuid_eq(&inventory->gone.items[i].id, id) ? &inventory->gone.items[i] : wanted;
    }
    const struct ph_copy *found = ph_tally_find(&returned->tally, wanted, PH_BY_ORIGIN);
    found = found != NULL ? found : ph_tally_find(&returned->tally, wanted, PH_BY_DIGEST);
    return found != NULL && found->uid == 0 && added_us(&found->id) > added_us(id);
}
