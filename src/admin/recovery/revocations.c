/* SPDX-License-Identifier: Apache-2.0 */
/* The record of a restore is a row of taskprogress: its time and that of its backup, and two keys for each item. */
#include "admin/recovery/revocations.h"

#include <inttypes.h>
#include <stdlib.h>

#include "account/address.h"
#include "account/customers.h"
#include "account/domain_settings.h"
#include "admin/account/domain_move.h"
#include "admin/account/user_rename.h"
#include "admin/recovery/recovery-private.h"
#include "base/json.h"
#include "base/local.h"
#include "base/mem.h"
#include "store/account/user.h"
#include "store/task_progress.h"

#define RECORD_NAME "restored access"

enum { ROUNDS_MAX = 4, PHASE_COUNT = 3, PARKING_NAMES_MAX = 100 };

struct record {
    uint64_t restored_us; /* 0: the store has no record */
    uint64_t backup_us;
    struct ph_bytes keys;
};

struct replaced {
    struct ph_access_items items;
    struct record record;
};

struct ph_revocations {
    const struct ph_admin *backup;
    uint64_t backup_us;
    struct ph_source_info source; /* of the backup */
    struct ph_access_items items; /* of the backup */
    PH_ARRAY(struct replaced) stores;
    bool is_merged;
    struct ph_access_items latest; /* what the stores say together */
    PH_ARRAY(const struct ph_access_item *)
    renames; /* of the backup's domains, among the latest items; oldest first */
    struct ph_arena arena;
};

/* ---- The record of a restore ---- */

/* Returns the name under which the record has the value of ITEM, in SCRATCH. */
static struct ph_bytes value_name(const struct ph_access_item *item, struct ph_buf *scratch)
{
    ph_buf_clear(scratch);
    ph_buf_printf(scratch, "%s\n", item->id);
    ph_buf_bytes(scratch, item->value);
    return ph_buf_view(scratch);
}

static int read_record(struct ph_db *db, struct ph_arena *arena, struct record *out, struct ph_error *err)
{
    struct ph_task_progress row = {0};
    const int result = ph_store_task_progress_get(db, PH_BYTES(RECORD_NAME), arena, &row, err);
    *out = (struct record){.keys = row.position};
    if (result == PH_OK && (!ph_bytes_to_u64(ph_bytes_next_word(&row.state), &out->restored_us) ||
                            !ph_bytes_to_u64(ph_bytes_next_word(&row.state), &out->backup_us))) {
        return ph_fail(err, PH_ECORRUPT, "the record of the last restore is damaged");
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

int ph_revocations_recorded_us(struct ph_db *db, uint64_t *out_us, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct record record;
    const int result = read_record(db, &arena, &record, err);
    *out_us = record.restored_us;
    return result;
}

/* Returns 0 for a time in the future, which cannot order the backup and later changes. */
static uint64_t known_time_us(const struct ph_admin *admin, uint64_t backup_us)
{
    return backup_us > ph_real_us(admin->clock) ? 0 : backup_us;
}

int ph_revocations_record(const struct ph_admin *restored, uint64_t backup_us, struct ph_error *err)
{
    const uint64_t now_us = ph_real_us(restored->clock);
    struct ph_arena arena;
    struct ph_access_items items = {0};
    struct ph_buf keys = PH_BUF(SIZE_MAX);
    struct ph_buf scratch = PH_BUF(SIZE_MAX);
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    int result = ph_access_items_read(&(struct ph_access_job){restored, &arena, err}, NULL, &items);
    for (size_t i = 0; i < items.list.count; i++) {
        ph_baseline_put(&keys, PH_BASELINE_ROW, ph_bytes_str(items.list.items[i].id));
        ph_baseline_put(&keys, PH_BASELINE_ROW, value_name(&items.list.items[i], &scratch));
    }
    ph_baseline_sort(&keys);
    const struct ph_task_progress row = {keys.len > 0 ? ph_buf_view(&keys) : PH_BYTES(""),
                                         ph_bytes_str(ph_arena_printf(&arena, "%" PRIu64 " %" PRIu64, now_us,
                                                                      known_time_us(restored, backup_us)))};
    ph_plan_init(&plan, &arena);
    ph_store_task_progress_put(&plan, PH_BYTES(RECORD_NAME), &row, (int64_t)(now_us / 1000));
    result = result == PH_OK ? ph_db_apply(restored->db, &plan, err) : result;
    ph_buf_wipe(&scratch);
    ph_buf_fini(&keys);
    ph_array_fini(&items.list);
    ph_arena_fini(&arena);
    return result;
}

/* ---- The replaced stores ---- */

int ph_revocations_new(const struct ph_admin *backup, uint64_t backup_us, struct ph_revocations **out,
                       struct ph_error *err)
{
    struct ph_revocations *r = ph_zalloc(sizeof *r);
    r->backup = backup;
    r->backup_us = known_time_us(backup, backup_us);
    ph_arena_init(&r->arena, 0);
    *out = r;
    int result = ph_recovery_identity(backup, &r->source, err);
    result = result == PH_OK
                 ? ph_access_items_read(&(struct ph_access_job){backup, &r->arena, err}, NULL, &r->items)
                 : result;
    if (result != PH_OK) {
        ph_revocations_free(out);
    }
    return result;
}

void ph_revocations_free(struct ph_revocations **revocations)
{
    struct ph_revocations *r = *revocations;
    *revocations = NULL;
    if (r == NULL) {
        return;
    }
    for (size_t i = 0; i < r->stores.count; i++) {
        ph_array_fini(&r->stores.items[i].items.list);
    }
    ph_array_fini(&r->stores);
    ph_array_fini(&r->items.list);
    ph_array_fini(&r->latest.list);
    ph_array_fini(&r->renames);
    ph_arena_fini(&r->arena);
    free(r);
}

/* A mirror and its primary have different identities, but the same salted hashes. */
static bool has_common_hash(const struct ph_access_items *one, const struct ph_access_items *other)
{
    for (size_t i = 0; i < one->list.count; i++) {
        const struct ph_access_item *item = &one->list.items[i];
        const struct ph_access_item *twin = item->hash.len > 0 ? ph_access_items_find(other, item->id) : NULL;
        if (twin != NULL && ph_bytes_eq(twin->hash, item->hash)) {
            return true;
        }
    }
    return false;
}

static bool is_origin(const struct ph_revocations *r, const struct replaced *store)
{
    return store->record.restored_us == 0 || store->record.restored_us <= r->backup_us;
}

int ph_revocations_add(struct ph_revocations *r, const struct ph_admin *replaced, uint64_t written_us,
                       bool is_whole, enum ph_kinship *out_kinship, struct ph_error *err)
{
    struct ph_source_info source;
    struct replaced store = {0};
    int result = ph_recovery_identity(replaced, &source, err);
    const bool is_same = result == PH_OK && strcmp(source.identity, r->source.identity) == 0;
    result = result == PH_OK ? read_record(replaced->db, &r->arena, &store.record, err) : result;
    if (result == PH_OK) {
        result =
            ph_access_items_read(&(struct ph_access_job){replaced, &r->arena, err}, r->backup, &store.items);
    }
    *out_kinship = is_origin(r, &store) ? PH_KIN_ORIGIN : PH_KIN_RESTORED;
    if (!is_same) {
        *out_kinship = written_us < r->backup_us ? PH_KIN_OLDER : *out_kinship;
        *out_kinship =
            result == PH_OK && has_common_hash(&store.items, &r->items) ? *out_kinship : PH_KIN_NONE;
    }
    if (result == PH_OK && is_whole && *out_kinship >= PH_KIN_RESTORED) {
        ph_array_push(&r->stores, store);
    } else {
        ph_array_fini(&store.items.list);
    }
    return result;
}

/* Reports whether the oldest store had all that the backup has. */
bool ph_revocations_are_complete(const struct ph_revocations *r)
{
    const struct replaced *oldest = r->stores.count == 0 ? NULL : &r->stores.items[r->stores.count - 1];
    return oldest != NULL &&
           (is_origin(r, oldest) || (r->backup_us != 0 && oldest->record.backup_us >= r->backup_us));
}

/* Applies what STORE has changed since its restore to the latest items. */
static void apply_changes(struct ph_revocations *r, const struct replaced *store)
{
    const struct ph_buf keys = {.ptr = (uint8_t *)store->record.keys.ptr, .len = store->record.keys.len};
    struct ph_buf scratch = PH_BUF(SIZE_MAX);
    struct ph_access_items merged = {0};
    for (size_t i = 0; i < store->items.list.count; i++) {
        const struct ph_access_item *item = &store->items.list.items[i];
        const bool is_unchanged = ph_baseline_has(&keys, PH_BASELINE_ROW, value_name(item, &scratch));
        item = is_unchanged ? ph_access_items_find(&r->latest, item->id) : item;
        if (item != NULL) {
            ph_array_push(&merged.list, *item);
        }
    }
    for (size_t i = 0; i < r->latest.list.count; i++) {
        const struct ph_access_item *item = &r->latest.list.items[i];
        if (ph_access_items_find(&store->items, item->id) == NULL &&
            !ph_baseline_has(&keys, PH_BASELINE_ROW, ph_bytes_str(item->id))) {
            ph_array_push(&merged.list, *item);
        }
    }
    ph_access_items_sort(&merged);
    ph_array_fini(&r->latest.list);
    r->latest = merged;
    ph_buf_wipe(&scratch);
}

static struct ph_domain_rename rename_of(const struct ph_access_item *item)
{
    struct ph_domain_rename rename = {.from = ph_bytes_str(item->name), .to = item->value};
    if (item->kind->id == PH_DOMAIN_RENAMED) {
        rename.at_us = strtoull(item->place[0], NULL, 10);
        rename.tenure_start_us = strtoull(item->place[1], NULL, 10);
    }
    return rename;
}

/* A domain that was removed and added again before its rename is not the one in the backup. */
static bool renames_backup_domain(struct ph_revocations *r, const struct ph_access_item *item)
{
    const struct ph_domain_rename rename = rename_of(item);
    for (size_t i = 0; i < r->renames.count; i++) {
        const struct ph_domain_rename earlier = rename_of(r->renames.items[i]);
        if (ph_bytes_eq(earlier.to, rename.from) && rename.tenure_start_us <= earlier.at_us) {
            return true;
        }
    }
    const char *id =
        ph_access_id(&r->arena, PH_RECORD_DOMAINS, ph_arena_printf(&r->arena, "@%s", item->name));
    return ph_access_items_find(&r->items, id) != NULL && rename.tenure_start_us <= r->backup_us;
}

static void find_renames(struct ph_revocations *r, int kind)
{
    for (size_t i = 0; i < r->latest.list.count; i++) {
        const struct ph_access_item *item = &r->latest.list.items[i];
        if (item->kind->id == kind && ph_access_items_find(&r->items, item->id) == NULL &&
            renames_backup_domain(r, item)) {
            ph_array_push(&r->renames, item);
        }
    }
}

static void merge(struct ph_revocations *r)
{
    if (r->is_merged) {
        return;
    }
    size_t count = r->stores.count;
    const struct ph_access_items *first =
        ph_revocations_are_complete(r) ? &r->stores.items[--count].items : &r->items;
    for (size_t i = 0; i < first->list.count; i++) {
        ph_array_push(&r->latest.list, first->list.items[i]);
    }
    while (count > 0) {
        apply_changes(r, &r->stores.items[--count]);
    }
    find_renames(r, PH_DOMAIN_RENAMED);
    find_renames(r, PH_DOMAIN_MOVING_TO);
    r->is_merged = true;
}

/* ---- The comparison ---- */

/* One of the two items may be NULL. */
struct difference {
    const struct ph_access_item *own;
    const struct ph_access_item *latest;
};

struct comparison {
    const struct ph_access_items *own;
    const struct ph_access_items *latest;
    PH_ARRAY(struct difference) differences;
    struct ph_arena *arena;
};

static bool has(const struct comparison *c, const struct ph_access_items *items, int kind,
                const char *subject)
{
    return ph_access_items_find(items, ph_access_id(c->arena, kind, subject)) != NULL;
}

/* A user who is only absent was never added there, or was lost to damage. */
static bool was_removed(const struct comparison *c, const char *subject)
{
    return has(c, c->latest, PH_ACCOUNT_REMOVING, subject) && !has(c, c->latest, PH_RECORD_USER, subject);
}

/* Reports whether the absence of ITEM from the latest items takes access away. */
static bool is_revoked(const struct comparison *c, const struct ph_access_item *item)
{
    const char *subject = ph_access_subject(item);
    if (item->kind->id == PH_RECORD_USER) {
        return was_removed(c, subject);
    }
    if (item->kind->id == PH_ACCOUNT_NAME) {
        return was_removed(c, subject) && has(c, c->latest, PH_ACCOUNT_ADDRESS, item->name);
    }
    const struct ph_access_item *owner = ph_access_items_find(c->own, item->owner);
    return (item->effect & PH_GRANTS) != 0 &&
           (owner == NULL || owner->kind->id != PH_RECORD_USER ||
            ph_access_items_find(c->latest, owner->id) != NULL || was_removed(c, ph_access_subject(owner)));
}

/* Reports whether ITEM, which only the latest items have, restricts something that the store has. */
static bool is_restriction(const struct comparison *c, const struct ph_access_item *item)
{
    const bool is_for_absent_user = item->kind->id == PH_RECORD_SHARES &&
                                    strncmp(item->place[1], "u:", 2) == 0 &&
                                    !has(c, c->own, PH_RECORD_USER, item->place[1]);
    return (item->effect & PH_RESTRICTS) != 0 && !is_for_absent_user &&
           (item->owner == NULL || ph_access_items_find(c->own, item->owner) != NULL);
}

/* A lockdown and an approval never go back to an earlier one. Their values start with a time. */
static bool has_changed(const struct ph_access_item *own, const struct ph_access_item *latest)
{
    struct ph_bytes values[] = {own->value, latest->value};
    uint64_t own_time = 0;
    uint64_t latest_time = 0;
    if (own->kind->id != PH_ACCOUNT_EPOCH && own->kind->id != PH_ACCOUNT_APPROVED &&
        own->kind->id != PH_ACCOUNT_VALID_AFTER) {
        return !ph_bytes_eq(own->value, latest->value);
    }
    return ph_bytes_to_u64(ph_bytes_next_word(&values[0]), &own_time) &&
           ph_bytes_to_u64(ph_bytes_next_word(&values[1]), &latest_time) && latest_time > own_time;
}

static void compare(struct comparison *c)
{
    for (size_t i = 0; i < c->own->list.count; i++) {
        const struct ph_access_item *own = &c->own->list.items[i];
        const struct ph_access_item *latest = ph_access_items_find(c->latest, own->id);
        if (own->effect != 0 && (latest == NULL ? is_revoked(c, own) : has_changed(own, latest))) {
            ph_array_push(&c->differences, (struct difference){own, latest});
        }
    }
    for (size_t i = 0; i < c->latest->list.count; i++) {
        const struct ph_access_item *latest = &c->latest->list.items[i];
        if (ph_access_items_find(c->own, latest->id) == NULL && is_restriction(c, latest)) {
            ph_array_push(&c->differences, (struct difference){NULL, latest});
        }
    }
}

static const struct ph_access_item *item_of(const struct difference *d)
{
    return d->own != NULL ? d->own : d->latest;
}

/* Reports whether D is a removed user or domain that has lost its access already. */
static bool is_closed(const struct comparison *c, const struct difference *d)
{
    const int kind = item_of(d)->kind->id;
    const char *subject = ph_access_subject(item_of(d));
    return d->latest == NULL &&
           (kind == PH_RECORD_DOMAINS
                ? has(c, c->own, PH_DOMAIN_SUSPENDED, subject)
                : kind == PH_RECORD_USER && has(c, c->own, PH_ACCOUNT_SUSPENDED, subject) &&
                      has(c, c->own, PH_ACCOUNT_CLOSED, subject));
}

/* Returns the entry of D in FOUND, and adds it if necessary. Returns NULL for a kind that is not reported. */
static json_t *describe(const struct comparison *c, const struct difference *d, json_t *found)
{
    const struct ph_access_item *item = item_of(d);
    const int kind = item->kind->id;
    const char *noun = ph_access_of(item->kind)->noun;
    const char *text = d->own == NULL ? "added" : "changed";
    json_t *entry = json_object_get(found, item->id);
    if (entry != NULL || noun == NULL) {
        return entry;
    }
    if (kind == PH_ACCOUNT_NAME) {
        text = d->latest == NULL ? "given to someone else"
                                 : ph_arena_printf(c->arena, "renamed to %s", d->latest->name);
    } else if (d->latest == NULL) {
        text = kind == PH_RECORD_USER || kind == PH_RECORD_DOMAINS ? "removed" : "revoked";
    } else if (kind == PH_RECORD_USER) {
        noun = "password";
    } else if (kind == PH_DOMAIN_TENURE) {
        text = "changed hands";
    }
    entry = json_pack("{s:s, s:o, s:o, s:b}", "kind", noun, "name", ph_json_cstring(item->name), "text",
                      ph_json_cstring(text), "kept", false);
    if (kind == PH_RULE_HOLD) {
        const char *value = ph_arena_strdup(c->arena, item->value);
        const char *tab = strrchr(value, '\t');
        json_object_set_new(entry, "id", ph_json_cstring(item->place[1]));
        json_object_set_new(entry, "reason", ph_json_cstring(tab == NULL ? "" : tab + 1));
    }
    json_object_set_new_nocheck(found, item->id, entry);
    return entry;
}

void ph_revocations_compare(const struct ph_access_items *own, const struct ph_access_items *latest,
                            ph_revocation_filter *filter, void *ctx, struct ph_arena *arena, json_t *found)
{
    struct comparison c = {own, latest, .arena = arena};
    compare(&c);
    for (size_t i = 0; i < c.differences.count; i++) {
        const struct difference *d = &c.differences.items[i];
        if (filter == NULL || filter(ctx, d->own, d->latest)) {
            (void)describe(&c, d, found);
        }
    }
    ph_array_fini(&c.differences);
}

static void describe_renames(struct ph_revocations *r, json_t *found)
{
    for (size_t i = 0; i < r->renames.count; i++) {
        const struct ph_access_item *item = r->renames.items[i];
        const char *text = ph_arena_printf(&r->arena, "%srenamed to %s",
                                           item->kind->id == PH_DOMAIN_RENAMED ? "" : "partly ",
                                           ph_arena_strdup(&r->arena, item->value));
        json_object_set_new_nocheck(found, item->id,
                                    json_pack("{s:s, s:o, s:o, s:b}", "kind", "domain", "name",
                                              ph_json_cstring(item->name), "text", ph_json_cstring(text),
                                              "kept", false));
    }
}

void ph_revocations_list(struct ph_revocations *r, json_t *found)
{
    merge(r);
    describe_renames(r, found);
    ph_revocations_compare(&r->items, &r->latest, NULL, NULL, &r->arena, found);
}

/* ---- Names ---- */

/* Renames USER to a name that neither store uses, so that the name is free for its next holder. */
static int park(const struct comparison *c, const struct ph_access_job *job, const char *user)
{
    const char *at = strrchr(user, '@');
    const int len = at == NULL ? (int)strlen(user) : (int)(at - user);
    for (unsigned i = 1; i <= PARKING_NAMES_MAX; i++) {
        const char *name =
            ph_arena_printf(c->arena, "%.*s.former%u%s", len < 48 ? len : 48, user, i, at == NULL ? "" : at);
        if (!has(c, c->own, PH_ACCOUNT_ADDRESS, name) && !has(c, c->latest, PH_ACCOUNT_ADDRESS, name)) {
            return ph_user_rename(job->admin, ph_bytes_str(user), ph_bytes_str(name), false, job->err);
        }
    }
    return ph_fail(job->err, PH_ECONFLICT, "no other name is free for %.120s", user);
}

/* A user whose new name is still taken gives up the old one now, and gets the new one in the next round. */
static int rename_user(const struct comparison *c, const struct ph_access_job *job,
                       const struct difference *d)
{
    const char *user = d->own->name;
    if (d->latest == NULL) {
        return park(c, job, user);
    }
    const struct ph_bytes domain = ph_domain_of(d->latest->value);
    const bool has_alias =
        ph_access_items_find(c->latest, ph_access_mapping_id(c->arena, PH_MAPPING_ALIAS, user,
                                                             ph_access_subject(d->own))) != NULL;
    int result = domain.len == 0 ? PH_OK : ph_domain_check(job->admin->accounts, domain, job->err);
    result = result == PH_ENOTFOUND ? ph_domain_add(job->admin->accounts, domain, job->err) : result;
    result = result == PH_OK
                 ? ph_user_rename(job->admin, ph_bytes_str(user), d->latest->value, has_alias, job->err)
                 : result;
    return result == PH_ECONFLICT && !has_alias && has(c, c->latest, PH_ACCOUNT_ADDRESS, user)
               ? park(c, job, user)
               : result;
}

/* ---- Domains ---- */

/* Gives the new domain its latest customer, and the old one too if it still has that customer. */
static int set_customer(const struct comparison *c, const struct ph_domain_move *move)
{
    const struct ph_rule_job *job = &move->job;
    const char *to = ph_arena_printf(c->arena, "@%s", ph_arena_strdup(c->arena, move->to));
    for (size_t i = 0; i < c->latest->list.count; i++) {
        const struct ph_access_item *item = &c->latest->list.items[i];
        if (item->kind->id == PH_DOMAIN_CUSTOMER && item->place[1] != NULL &&
            strcmp(item->place[0], to) == 0) {
            const struct ph_bytes name = ph_bytes_from(ph_bytes_str(item->place[1]), 1);
            const char *old =
                ph_arena_printf(c->arena, "@%s\t%s", ph_arena_strdup(c->arena, move->from), item->place[1]);
            int (*set)(struct ph_accounts *, struct ph_bytes, struct ph_bytes, struct ph_error *) =
                ph_bytes_eq(item->value, PH_BYTES(PH_CUSTOMER_IMPLIED)) ? ph_customer_imply : ph_customer_set;
            PH_TRY(set(job->admin->accounts, move->to, name, job->err));
            return has(c, c->latest, PH_DOMAIN_CUSTOMER, old)
                       ? set(job->admin->accounts, move->from, name, job->err)
                       : PH_OK;
        }
    }
    return PH_OK;
}

struct users {
    struct ph_arena *arena;
    PH_ARRAY(struct ph_id) list;
};

static int note_user(struct ph_id user, void *ctx)
{
    struct users *users = ctx;
    ph_array_push(&users->list, ph_id_copy(users->arena, user));
    return PH_OK;
}

/* A user who cannot move yet, for example because the new name is taken, is left to the comparison. */
static int move_users(const struct ph_domain_move *move)
{
    const struct ph_rule_job *job = &move->job;
    struct users users = {job->arena};
    int result = ph_user_list(job->admin->accounts, move->from, note_user, &users, job->err);
    for (size_t i = 0; result == PH_OK && i < users.list.count; i++) {
        const struct ph_bytes from = ph_user_name(job->admin->accounts, users.list.items[i]);
        const struct ph_bytes to =
            ph_address_join(ph_bytes_first(from, from.len - move->from.len - 1), move->to, job->arena);
        result = ph_user_rename(job->admin, from, to, true, job->err);
        result = ph_error_is_trouble(result) ? result : PH_OK;
    }
    ph_array_fini(&users.list);
    return result;
}

/* An unfinished rename stays unfinished, so that `domain rename` can complete it. The comparison moves the users who had moved. */
static int rename_domain(const struct comparison *c, const struct ph_access_job *job,
                         const struct ph_access_item *item)
{
    struct ph_accounts *accounts = job->admin->accounts;
    const struct ph_domain_rename rename = rename_of(item);
    const struct ph_domain_move move = {{job->admin, job->arena, job->err}, rename.from, rename.to};
    for (const struct ph_domain_rename *done = ph_domain_renames(ph_accounts_states(accounts), job->arena);
         done != NULL; done = done->next) {
        if (done->at_us == rename.at_us && ph_bytes_eq(done->from, rename.from)) {
            return ph_domain_move_forget(accounts, rename.from, job->err);
        }
    }
    const int result = ph_domain_check(accounts, rename.to, job->err);
    PH_TRY(result == PH_ENOTFOUND ? ph_domain_add(accounts, rename.to, job->err) : result);
    PH_TRY(set_customer(c, &move));
    PH_TRY(ph_domain_move_begin(&move));
    PH_TRY(ph_domain_move_prepare(&move));
    if (item->kind->id == PH_DOMAIN_MOVING_TO) {
        return PH_OK;
    }
    PH_TRY(move_users(&move));
    return ph_domain_move_finish(&move, &rename);
}

/* ---- Keeping ---- */

static int settle(const struct comparison *c, const struct ph_access_job *job, const struct difference *d,
                  json_t *entry)
{
    int result = PH_OK;
    if (item_of(d)->kind->id == PH_ACCOUNT_NAME) {
        result = rename_user(c, job, d);
    } else {
        result = d->latest == NULL ? ph_access_item_revoke(job, c->own, d->own)
                                   : ph_access_item_put(job, c->own, d->latest);
    }
    if (result == PH_OK || ph_error_is_trouble(result)) {
        return result;
    }
    json_object_set_new(entry, "error", ph_json_cstring(job->err->text));
    return PH_OK;
}

/* Renames follow the items that have the old names. Holds follow the renames, which would copy those of a domain. */
static size_t phase_of(const struct difference *d)
{
    const int kind = item_of(d)->kind->id;
    return kind == PH_RULE_HOLD ? 2 : (size_t)(kind == PH_ACCOUNT_NAME);
}

/* Compares, and with WRITES settles the differences. */
static int run_round(struct ph_revocations *r, const struct ph_access_job *job, bool writes, json_t *found,
                     size_t *out_left)
{
    struct ph_access_items own = {0};
    struct comparison c = {&own, &r->latest, .arena = job->arena};
    int result = ph_access_items_read(job, NULL, &own);
    if (result == PH_OK) {
        compare(&c);
    }
    for (void *at = json_object_iter(found); at != NULL; at = json_object_iter_next(found, at)) {
        json_object_set_new(json_object_iter_value(at), "kept", json_true());
    }
    *out_left = 0;
    for (size_t i = 0; result == PH_OK && i < PHASE_COUNT * c.differences.count; i++) {
        const struct difference *d = &c.differences.items[i % c.differences.count];
        if (phase_of(d) == i / c.differences.count && !is_closed(&c, d)) {
            json_t *entry = describe(&c, d, found);
            json_object_set_new(entry, "kept", json_false());
            ++*out_left;
            result = writes ? settle(&c, job, d, entry) : PH_OK;
        }
    }
    ph_array_fini(&c.differences);
    ph_array_fini(&own.list);
    return result;
}

int ph_revocations_rename_domains(struct ph_revocations *r, const struct ph_admin *restored, json_t *found,
                                  struct ph_error *err)
{
    merge(r);
    if (r->renames.count == 0) {
        return PH_OK;
    }
    const struct ph_access_job job = {restored, &r->arena, err};
    const struct comparison c = {NULL, &r->latest, .arena = &r->arena};
    size_t left = 0;
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < r->renames.count; i++) {
        result = rename_domain(&c, &job, r->renames.items[i]);
    }
    json_object_clear(found);
    result = result == PH_OK ? run_round(r, &job, false, found, &left) : result;
    describe_renames(r, found);
    return result;
}

int ph_revocations_keep(struct ph_revocations *r, const struct ph_admin *restored, json_t *found,
                        struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    size_t left = 1;
    int result = PH_OK;
    /* What is revoked now was revoked at some time after the backup. */
    const struct ph_access_job job = {restored, &arena, err, .revoked_us = r->backup_us + 1};
    merge(r);
    for (unsigned round = 0; result == PH_OK && left > 0 && round <= ROUNDS_MAX; round++) {
        result = run_round(r, &job, round < ROUNDS_MAX, found, &left);
        ph_arena_reset(&arena);
    }
    for (void *at = json_object_iter(found); at != NULL; at = json_object_iter_next(found, at)) {
        if (json_is_true(json_object_get(json_object_iter_value(at), "kept"))) {
            json_object_del(json_object_iter_value(at), "error");
        }
    }
    return result;
}

int ph_revocations_keep_lockdowns(struct ph_revocations *r, const struct ph_admin *restored, json_t *found,
                                  struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_access_job job = {restored, &arena, err};
    struct ph_access_items own = {0};
    struct comparison c = {&own, &r->latest, .arena = &arena};
    merge(r);
    int result = ph_access_items_read(&job, NULL, &own);
    if (result == PH_OK) {
        compare(&c);
    }
    for (size_t i = 0; result == PH_OK && i < c.differences.count; i++) {
        const struct difference *d = &c.differences.items[i];
        const int kind = item_of(d)->kind->id;
        if (kind == PH_ACCOUNT_EPOCH || kind == PH_ACCOUNT_VALID_AFTER || kind == PH_ACCOUNT_BARRED) {
            result = ph_access_item_put(&job, &own, d->latest);
            json_object_set_new(describe(&c, d, found), "kept", json_boolean(result == PH_OK));
        }
    }
    ph_array_fini(&c.differences);
    ph_array_fini(&own.list);
    return result;
}
