/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Two rounds: which mailboxes have an entry for the user or for anyone (UserMailboxACL), then the whole list and the name of
 * each. The first is a projection, and may say too much; the lists decide. The user's groups that have rights add one read each.
 */
#include "mailbox/acl/shares.h"

#include <stdio.h>
#include <stdlib.h>

#include "account/deputies.h"
#include "account/domain_settings.h"
#include "account/ids.h"
#include "account/mapping/groups.h"
#include "base/array.h"
#include "base/cache.h"
#include "base/hash_index.h"
#include "base/mem.h"
#include "base/problems.h"
#include "mailbox/acl/acl.h"
#include "mailbox/acl/group_rights.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/owner.h"
#include "store/mailbox/acl.h"

enum { SLOTS = 4096, CHUNK = 128 /* mailboxes that are read side by side */, ENOUGH = 1 };

struct ph_shares {
    atomic_uint users;
    struct ph_id user; /* in the arena */
    uint64_t generation;
    uint64_t read_us;
    uint64_t settings_mark;   /* of the domains' isolation */
    uint64_t groups_mark;     /* 0: no group or deputy has rights */
    uint64_t groups_until_us; /* monotonic */
    uint64_t states_mark;
    bool has_entries;  /* also held ones */
    bool lacks_groups; /* a membership could not be read */
    struct ph_arena arena;
    struct ph_share *list; /* by owner and name */
    const struct ph_share **by_id;
    size_t count;
};

struct slot {
    struct ph_cache_entry entry;
    struct ph_shares *shares;
};

struct ph_shares_cache {
    pthread_mutex_t lock;
    uint64_t generation;
    struct ph_cache slots; /* times in microseconds */
};

/* ---- The cache ---- */

struct ph_shares_cache *ph_shares_cache_new(void)
{
    struct ph_shares_cache *cache = ph_zalloc(sizeof *cache);
    pthread_mutex_init(&cache->lock, NULL);
    /* An entry of exactly PH_SHARES_KEPT_MS is still valid. */
    ph_cache_init(&cache->slots, &(struct ph_cache_options){.entry_size = sizeof(struct slot),
                                                            .entries_max = SLOTS,
                                                            .ways = 1,
                                                            .ttl = (uint64_t)PH_SHARES_KEPT_MS * 1000 + 1});
    return cache;
}

static void release_slot(void *slot)
{
    ph_shares_unref(&((struct slot *)slot)->shares);
}

void ph_shares_cache_free(struct ph_shares_cache **cache)
{
    if (*cache == NULL) {
        return;
    }
    ph_cache_clear(&(*cache)->slots, release_slot);
    ph_cache_fini(&(*cache)->slots);
    pthread_mutex_destroy(&(*cache)->lock);
    free(*cache);
    *cache = NULL;
}

void ph_shares_forget(struct ph_mailboxes *mailboxes)
{
    pthread_mutex_lock(&mailboxes->shares->lock);
    mailboxes->shares->generation++;
    pthread_mutex_unlock(&mailboxes->shares->lock);
}

void ph_shares_unref(struct ph_shares **shares)
{
    struct ph_shares *one = *shares;
    *shares = NULL;
    if (one != NULL && atomic_fetch_sub(&one->users, 1) == 1) {
        ph_arena_fini(&one->arena);
        free(one->by_id);
        free(one->list);
        free(one);
    }
}

static bool has_user(const void *item, const void *key)
{
    const struct slot *slot = item;
    return ph_id_eq(slot->shares->user, *(const struct ph_id *)key);
}

static uint64_t settings_mark_of(const struct ph_mailboxes *mailboxes)
{
    return mailboxes->accounts == NULL ? 0 : ph_domain_settings_mark(mailboxes->accounts);
}

/* Returns a number that changes with every lockdown and approval. It is 0 on a site that has had none. */
static uint64_t states_mark_of(struct ph_mailboxes *mailboxes)
{
    struct ph_account_states *states = ph_mailboxes_account_states(mailboxes);
    return states != NULL && ph_account_state_is_used(states, PH_ACCOUNT_EPOCH)
               ? ph_account_states_mark(states) + 1
               : 0;
}

static struct ph_shares *look_up(struct ph_mailboxes *mailboxes, struct ph_id user, uint64_t *out_generation)
{
    struct ph_shares_cache *cache = mailboxes->shares;
    uint64_t now_us = mailboxes->caps.sees_all_changes ? 0 : ph_mono_us(mailboxes->clock);
    const uint64_t groups_mark = ph_memberships_mark(mailboxes);
    const uint64_t states_mark = states_mark_of(mailboxes);
    pthread_mutex_lock(&cache->lock);
    const struct slot *slot = ph_cache_get(&cache->slots, ph_hash_bytes(user.text), has_user, &user, now_us);
    struct ph_shares *found = slot == NULL ? NULL : slot->shares;
    bool is_good = found != NULL && found->generation == cache->generation &&
                   (!found->has_entries || found->states_mark == states_mark) &&
                   found->groups_mark == groups_mark && found->settings_mark == settings_mark_of(mailboxes) &&
                   (groups_mark == 0 || ph_mono_us(mailboxes->clock) < found->groups_until_us);
    if (is_good) {
        atomic_fetch_add(&found->users, 1);
    }
    *out_generation = cache->generation;
    pthread_mutex_unlock(&cache->lock);
    return is_good ? found : NULL;
}

static void keep(struct ph_shares_cache *cache, struct ph_shares *shares)
{
    const struct ph_id user = shares->user;
    struct slot replaced;
    atomic_fetch_add(&shares->users, 1);
    pthread_mutex_lock(&cache->lock);
    ph_cache_put(&cache->slots, ph_hash_bytes(user.text), has_user, &user, shares->read_us,
                 &(struct slot){.shares = shares}, &replaced);
    pthread_mutex_unlock(&cache->lock);
    release_slot(&replaced);
}

/* ---- Reading ---- */

struct budget {
    size_t max;
    size_t used;
    bool is_exceeded;
};

struct ph_shares_reading {
    struct ph_mailboxes *mailboxes;
    struct ph_shares *shares;
    struct ph_value params[PH_SHARES_READS][1];
    PH_ARRAY(struct ph_uuid) ids;
    struct ph_hash_index index; /* of the ids */
    struct budget own, anyone;
    struct budget *budget; /* the one that add_id uses */
    const struct ph_membership *groups;
    const struct ph_deputation *deputations;
    struct ph_arena groups_arena; /* of both */
    /* Of the mailbox whose list and name are read. */
    struct ph_mailbox_row row;
    PH_ARRAY(struct ph_acl_entry) entries;
    struct ph_arena arena; /* of the entries */
    const struct ph_uuid *chunk;
};

/* Adds a mailbox once, however many entries name it. Only a reading for the cache has a limit. */
static int add_id(const struct ph_uuid *mailbox, void *ctx)
{
    struct ph_shares_reading *reading = ctx;
    struct ph_hash_probe probe = ph_hash_index_probe(&reading->index, ph_hash_uuid(mailbox));
    for (const uint32_t *at; (at = ph_hash_probe_next(&probe)) != NULL;) {
        if (ph_compare_ids(&reading->ids.items[*at], mailbox) == 0) {
            return 0;
        }
    }
    struct budget *budget = reading->budget;
    if (budget->used == budget->max) {
        budget->is_exceeded = true;
        return ENOUGH;
    }
    budget->used++;
    ph_hash_index_add(&reading->index, ph_hash_uuid(mailbox), (uint32_t)reading->ids.count);
    ph_array_push(&reading->ids, *mailbox);
    return 0;
}

/* What is shared with anyone has its own budget, so it cannot displace what is shared with the user. */
int ph_shares_take(struct ph_shares_reading *reading, struct ph_rows *rows, size_t index,
                   struct ph_error *err)
{
    reading->budget = index == 1 ? &reading->anyone : &reading->own;
    int result = ph_store_acl_mailboxes_take(rows, add_id, reading, err);
    return result == ENOUGH ? PH_OK : result;
}

static void report_budget(const struct ph_log *log, const char *grantee, const struct budget *budget)
{
    char text[500];
    if (!budget->is_exceeded) {
        ph_problem_clear(log, PH_PROBLEM_SHARES_HIDDEN, grantee);
        return;
    }
    (void)snprintf(text, sizeof text,
                   "more than %zu mailboxes are shared with %s, so some of them are hidden", budget->max,
                   grantee);
    ph_problem_raise(log, &(struct ph_problem){PH_PROBLEM_SHARES_HIDDEN, text, grantee});
}

static int take_group_ids(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    (void)index;
    return ph_shares_take(ctx, rows, 0, err);
}

static int read_group_ids(struct ph_shares_reading *reading, struct ph_error *err)
{
    struct ph_arena *arena = &reading->groups_arena;
    struct ph_value params[CHUNK][1];
    struct ph_db_read reads[CHUNK];
    size_t count = 0;
    int result = PH_OK;
    for (const struct ph_membership *item = reading->groups; item != NULL && result == PH_OK;
         item = item->next) {
        reading->shares->lacks_groups |= !item->gives;
        if (item->gives) {
            const char *identifier =
                ph_arena_printf(arena, PH_ACL_GROUP "%s", ph_arena_strdup(arena, item->group.text));
            reads[count] = ph_store_acl_mailboxes_read(ph_bytes_str(identifier), params[count]);
            count++;
        }
        if (count == CHUNK || (count > 0 && item->next == NULL)) {
            result =
                ph_db_query_each(reading->mailboxes->db, reads, count, NULL, take_group_ids, reading, err);
            count = 0;
        }
    }
    return result;
}

static int add_mailbox_id(const struct ph_mailbox *mailbox, void *ctx)
{
    return add_id(&mailbox->id, ctx);
}

static int read_deputation_ids(struct ph_shares_reading *reading, struct ph_error *err)
{
    static const struct ph_access administrator = {.is_administrator = true};
    int result = PH_OK;
    reading->budget = &reading->own;
    for (const struct ph_deputation *item = reading->deputations; item != NULL && result == PH_OK;
         item = item->next) {
        result =
            ph_mailbox_list(reading->mailboxes, &administrator, item->user, add_mailbox_id, reading, err);
    }
    return result == ENOUGH ? PH_OK : result;
}

/* A deputy's rights count as one more entry, so a negative entry keeps a mailbox private. */
static void add_deputy_entry(struct ph_shares_reading *reading)
{
    const struct ph_deputation *item = ph_deputation_find(reading->deputations, reading->row.user);
    if (item != NULL) {
        const struct ph_acl_entry entry = {
            .stored = PH_BYTES("anyone"),
            .rights = ph_rights_of_row(ph_bytes_str(item->access.may_write ? "lrswite" : "lr"))};
        ph_array_push(&reading->entries, entry);
    }
}

/* Reports whether the user or group WHO is kept from the mailbox that is being read, by isolation or because an id has ended. */
static bool is_kept_out(const struct ph_shares_reading *reading, struct ph_id who)
{
    const struct ph_mailboxes *mailboxes = reading->mailboxes;
    struct ph_account_states *states = ph_mailboxes_account_states(mailboxes);
    return mailboxes->accounts != NULL &&
           (!ph_id_is_current(states, who) || !ph_id_is_current(states, reading->row.user) ||
            ph_domains_are_apart(mailboxes->accounts, ph_id_address(states, reading->row.user),
                                 ph_id_address(states, who)));
}

/* Returns an identifier that applies to the user in the same way as IDENTIFIER, but names no group. */
static struct ph_bytes without_group(const struct ph_shares_reading *reading, struct ph_bytes identifier)
{
    struct ph_bytes group;
    if (!ph_acl_is_group(identifier, &group)) {
        return identifier;
    }
    const bool is_negative = identifier.ptr[0] == '-';
    for (const struct ph_membership *item = reading->groups; item != NULL; item = item->next) {
        if (ph_id_eq(item->group, ph_id_stored(group)) &&
            (is_negative ? item->takes : item->gives && !is_kept_out(reading, item->group))) {
            return ph_bytes_str(is_negative ? "-anyone" : "anyone");
        }
    }
    return PH_BYTES("nobody");
}

static int add_entry(const struct ph_acl_row *row, void *ctx)
{
    struct ph_shares_reading *reading = ctx;
    const struct ph_acl_entry entry = {
        .stored = ph_arena_bytes(&reading->arena, without_group(reading, row->identifier)),
        .rights = ph_rights_of_row(row->rights)};
    if (!ph_acl_is_held(reading->mailboxes, reading->row.user, &reading->row.id, row->identifier,
                        entry.rights)) {
        ph_array_push(&reading->entries, entry);
    }
    return 0;
}

/* The name of a mailbox, then its list. */
static int take_one(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct ph_shares_reading *reading = ctx;
    struct ph_shares *shares = reading->shares;
    struct ph_id user = shares->user;
    if (index % 2 == 0) {
        reading->row = (struct ph_mailbox_row){.id = reading->chunk[index / 2]};
        int result = ph_store_mailbox_by_id_take(rows, &shares->arena, &reading->row, err);
        return result == PH_ENOTFOUND ? PH_OK : result; /* deleted since */
    }
    reading->entries.count = 0;
    ph_arena_reset(&reading->arena);
    int result = ph_store_acl_take(rows, add_entry, reading, err);
    add_deputy_entry(reading);
    unsigned rights = ph_rights_by_acl(reading->entries.items, reading->entries.count, user);
    const struct ph_mailbox_row *row = &reading->row;
    rights &= (rights & PH_RIGHTS_TO_KNOW) != 0 ? (unsigned)PH_RIGHTS_ALL : (unsigned)PH_RIGHT_POST;
    if (result == PH_OK && row->name.len > 0 && rights != 0 && !ph_id_eq(row->user, user) &&
        !is_kept_out(reading, user)) {
        shares->list[shares->count++] =
            (struct ph_share){{row->id, row->user, row->name, row->uid_validity}, rights};
    }
    return result;
}

static int read_each(struct ph_shares_reading *reading, struct ph_error *err)
{
    struct ph_value params[2 * CHUNK][1];
    struct ph_db_read reads[2 * CHUNK];
    int result = PH_OK;
    reading->shares->list = ph_alloc((reading->ids.count + 1) * sizeof reading->shares->list[0]);
    for (size_t at = 0; result == PH_OK && at < reading->ids.count; at += CHUNK) {
        size_t count = reading->ids.count - at < CHUNK ? reading->ids.count - at : CHUNK;
        reading->chunk = reading->ids.items + at;
        for (size_t i = 0; i < count; i++) {
            reads[2 * i] = ph_store_mailbox_by_id_read(&reading->chunk[i], params[2 * i]);
            reads[2 * i + 1] = ph_store_acl_read(&reading->chunk[i], params[2 * i + 1]);
        }
        result = ph_db_query_each(reading->mailboxes->db, reads, 2 * count, NULL, take_one, reading, err);
    }
    return result;
}

/* ---- Finding ---- */

static int compare_texts(struct ph_bytes a, struct ph_bytes b)
{
    size_t len = a.len < b.len ? a.len : b.len;
    int order = len == 0 ? 0 : memcmp(a.ptr, b.ptr, len);
    return order != 0 ? order : a.len < b.len ? -1 : a.len > b.len;
}

static int by_name(const void *a, const void *b)
{
    const struct ph_mailbox *left = &((const struct ph_share *)a)->mailbox;
    const struct ph_mailbox *right = &((const struct ph_share *)b)->mailbox;
    int order = compare_texts(left->user.text, right->user.text);
    return order != 0 ? order : compare_texts(left->name, right->name);
}

static int by_id(const void *a, const void *b)
{
    return ph_compare_ids(&(*(const struct ph_share *const *)a)->mailbox.id,
                          &(*(const struct ph_share *const *)b)->mailbox.id);
}

static void sort(struct ph_shares *shares)
{
    qsort(shares->list, shares->count, sizeof shares->list[0], by_name);
    shares->by_id = ph_alloc((shares->count + 1) * sizeof shares->by_id[0]);
    for (size_t i = 0; i < shares->count; i++) {
        shares->by_id[i] = &shares->list[i];
    }
    qsort(shares->by_id, shares->count, sizeof shares->by_id[0], by_id);
}

const struct ph_share *ph_shares_find_name(const struct ph_shares *shares, struct ph_id owner,
                                           struct ph_bytes name)
{
    const struct ph_share wanted = {.mailbox = {.user = owner, .name = name}};
    return shares->count == 0
               ? NULL
               : bsearch(&wanted, shares->list, shares->count, sizeof shares->list[0], by_name);
}

const struct ph_share *ph_shares_find_id(const struct ph_shares *shares, const struct ph_uuid *mailbox)
{
    const struct ph_share wanted = {.mailbox = {.id = *mailbox}};
    const struct ph_share *key = &wanted;
    const struct ph_share **found =
        shares->count == 0 ? NULL
                           : bsearch(&key, shares->by_id, shares->count, sizeof shares->by_id[0], by_id);
    return found == NULL ? NULL : *found;
}

int ph_shares_check_complete(const struct ph_shares *shares, struct ph_error *err)
{
    return shares->lacks_groups ? ph_fail(err, PH_EUNAVAILABLE,
                                          "cannot check the rights: the members of a group could not be read")
                                : PH_OK;
}

/* USER's; GENERATION is from before anything is read. */
static struct ph_shares_reading *new_reading(struct ph_mailboxes *mailboxes, struct ph_id user,
                                             uint64_t generation,
                                             struct ph_db_read out_reads[PH_SHARES_READS])
{
    struct ph_shares *shares = ph_zalloc(sizeof *shares);
    struct ph_shares_reading *reading = ph_zalloc(sizeof *reading);
    atomic_init(&shares->users, 1);
    shares->generation = generation;
    ph_arena_init(&shares->arena, 1024);
    shares->user = ph_id_copy(&shares->arena, user);
    reading->mailboxes = mailboxes;
    reading->shares = shares;
    reading->own.max = PH_SHARES_MAX;
    reading->anyone.max = PH_SHARES_ANYONE_MAX;
    ph_arena_init(&reading->arena, 0);
    ph_arena_init(&reading->groups_arena, 0);
    out_reads[0] = ph_store_acl_mailboxes_read(shares->user.text, reading->params[0]);
    out_reads[1] = ph_store_acl_mailboxes_read(PH_BYTES("anyone"), reading->params[1]);
    return reading;
}

/* Starts a reading for the cache. Its age counts from after the lookups, which may wait for the directory. */
static struct ph_shares_reading *new_member_reading(struct ph_mailboxes *mailboxes, struct ph_id user,
                                                    uint64_t generation,
                                                    struct ph_db_read out_reads[PH_SHARES_READS])
{
    struct ph_shares_reading *reading = new_reading(mailboxes, user, generation, out_reads);
    struct ph_shares *shares = reading->shares;
    shares->settings_mark = settings_mark_of(mailboxes);
    shares->states_mark = states_mark_of(mailboxes);
    shares->groups_mark = ph_memberships_mark(mailboxes);
    if (shares->groups_mark != 0 && ph_id_is_set(user)) {
        reading->groups = ph_memberships_read(mailboxes, user, &reading->groups_arena);
        reading->deputations = ph_deputations_of(mailboxes->accounts, user, &reading->groups_arena);
        shares->groups_until_us = ph_mono_us(mailboxes->clock) +
                                  UINT64_C(1000) * ph_groups_cache_ms(mailboxes->accounts, PH_SHARES_KEPT_MS);
    }
    shares->read_us = mailboxes->caps.sees_all_changes ? 0 : ph_mono_us(mailboxes->clock);
    return reading;
}

/* RESULT is that of the first round. */
static int end_reading(struct ph_shares_reading *reading, int result, struct ph_shares **out_shares,
                       struct ph_error *err)
{
    struct ph_shares *shares = reading->shares;
    result = result == PH_OK ? read_group_ids(reading, err) : result;
    result = result == PH_OK ? read_deputation_ids(reading, err) : result;
    if (result == PH_OK && reading->ids.count > 0) {
        shares->has_entries = true;
        result = read_each(reading, err);
    }
    if (result != PH_OK) {
        ph_shares_unref(&shares);
    } else {
        if (shares->count > 0) {
            sort(shares);
        }
        keep(reading->mailboxes->shares, shares);
        if (ph_id_is_set(shares->user)) {
            const struct ph_bytes address = ph_owner_address(reading->mailboxes, shares->user);
            report_budget(reading->mailboxes->log, ph_arena_strdup(&reading->arena, address), &reading->own);
            report_budget(reading->mailboxes->log, "anyone", &reading->anyone);
        }
    }
    *out_shares = shares;
    ph_arena_fini(&reading->arena);
    ph_arena_fini(&reading->groups_arena);
    ph_array_fini(&reading->entries);
    ph_array_fini(&reading->ids);
    ph_hash_index_fini(&reading->index);
    free(reading);
    return result;
}

struct ph_shares_reading *ph_shares_begin(struct ph_mailboxes *mailboxes, struct ph_id user,
                                          struct ph_db_read out_reads[PH_SHARES_READS])
{
    uint64_t generation;
    struct ph_shares *known = look_up(mailboxes, user, &generation);
    if (known != NULL || !ph_id_is_set(user)) {
        ph_shares_unref(&known);
        return NULL;
    }
    return new_member_reading(mailboxes, user, generation, out_reads);
}

int ph_shares_end(struct ph_shares_reading **reading, int result, struct ph_error *err)
{
    struct ph_shares *shares = NULL;
    if (*reading != NULL) {
        result = end_reading(*reading, result, &shares, err);
        *reading = NULL;
    }
    ph_shares_unref(&shares);
    return result;
}

static int take_ids(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    return ph_shares_take(ctx, rows, index, err);
}

int ph_shares_get(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_shares **out_shares,
                  struct ph_error *err)
{
    uint64_t generation;
    struct ph_db_read reads[PH_SHARES_READS];
    *out_shares = look_up(mailboxes, user, &generation);
    if (*out_shares != NULL) {
        return PH_OK;
    }
    struct ph_shares_reading *reading = new_member_reading(mailboxes, user, generation, reads);
    int result = !ph_id_is_set(user)
                     ? PH_OK
                     : ph_db_query_each(mailboxes->db, reads, PH_SHARES_READS, NULL, take_ids, reading, err);
    return end_reading(reading, result, out_shares, err);
}

/* Gives SHARES back. */
static int list_shares(struct ph_shares *shares, int (*each)(const struct ph_mailbox *mailbox, void *ctx),
                       void *ctx)
{
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < shares->count; i++) {
        if ((shares->list[i].rights & PH_RIGHT_LOOKUP) != 0) {
            result = each(&shares->list[i].mailbox, ctx);
        }
    }
    ph_shares_unref(&shares);
    return result;
}

int ph_mailbox_list_shared(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                           int (*each)(const struct ph_mailbox *mailbox, void *ctx), void *ctx,
                           struct ph_error *err)
{
    struct ph_shares *shares;
    const int result = ph_shares_get(mailboxes, access->user, &shares, err);
    return result == PH_OK ? list_shares(shares, each, ctx) : result;
}
