/* SPDX-License-Identifier: Apache-2.0 */
/* Records are rows of the table annotation under ids that no mailbox has, so every store and every keyspace of James can hold them. */
#include "account/records.h"

#include <xxhash.h>

#include "account/record_rows.h"
#include "base/local.h"
#include "db/statement_ids.h"
#include "store/mailbox/annotation.h"

/* ---- Where a record is ---- */

static struct ph_uuid site_id(const struct ph_record_partition *partition, unsigned shard)
{
    const uint8_t letter = (uint8_t)('a' + shard);
    return ph_uuid_from_name(ph_bytes_str(partition->space), PH_BYTES(""),
                             partition->shards > 0 ? ph_bytes_of(&letter, 1) : ph_bytes_str(partition->part));
}

struct ph_uuid ph_record_rows_id(enum ph_record_id kind, struct ph_id owner)
{
    const struct ph_record_kind *row = ph_record_kind((int)kind);
    const struct ph_record_partition *partition = &row->partition;
    if (row->owner != PH_OWNER_SITE && row->owner != PH_OWNER_INDEX) {
        return ph_uuid_from_name(ph_bytes_str(partition->space), owner.text, ph_bytes_str(partition->part));
    }
    return site_id(partition,
                   partition->shards == 0
                       ? 0
                       : (unsigned)(XXH3_64bits(owner.text.ptr, owner.text.len) % partition->shards));
}

struct ph_uuid ph_record_shard_id(enum ph_record_id kind, unsigned shard)
{
    return site_id(&ph_record_kind((int)kind)->partition, shard);
}

void ph_record_each_site_id(const struct ph_record_kind *kind, void (*each)(struct ph_uuid id, void *ctx),
                            void *ctx)
{
    for (unsigned shard = 0; shard == 0 || shard < kind->partition.shards; shard++) {
        each(site_id(&kind->partition, shard), ctx);
    }
}

struct ph_uuid ph_record_reader_id(struct ph_id user)
{
    return ph_uuid_from_name(PH_BYTES("#metadata"), user.text, PH_BYTES("mailbox"));
}

static struct ph_bytes join(const char *prefix, struct ph_bytes key, struct ph_arena *arena)
{
    return prefix == NULL ? key
                          : ph_bytes_str(ph_arena_printf(arena, "%s%s", prefix, ph_arena_strdup(arena, key)));
}

static struct ph_bytes stored_key(enum ph_record_id kind, struct ph_bytes key, struct ph_arena *arena)
{
    return join(ph_record_kind((int)kind)->partition.prefix, key, arena);
}

static struct ph_db_read read_of(ph_stmt_id stmt, enum ph_record_id kind, struct ph_id owner,
                                 struct ph_bytes key, struct ph_arena *arena)
{
    const struct ph_uuid id = ph_record_rows_id(kind, owner);
    const struct ph_value params[] = {ph_uuid_value(&id), ph_text(stored_key(kind, key, arena))};
    return (struct ph_db_read){stmt, 2, ph_arena_copy(arena, params, sizeof params)};
}

/* ---- Reading ---- */

struct listing {
    ph_record_visitor *each;
    void *ctx;
    size_t prefix_len;
    bool has_ended;
};

static int visit(const struct ph_annotation *row, void *ctx)
{
    struct listing *listing = ctx;
    const struct ph_record_entry entry = {ph_bytes_from(row->key, listing->prefix_len), row->value};
    const int result = listing->each(&entry, listing->ctx);
    listing->has_ended = result != 0;
    return result;
}

int ph_records_list(struct ph_db *db, enum ph_record_id kind, struct ph_id owner, struct ph_bytes prefix,
                    ph_record_visitor *each, void *ctx, struct ph_error *err)
{
    const struct ph_record_partition *partition = &ph_record_kind((int)kind)->partition;
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes first = stored_key(kind, prefix, &arena);
    struct listing listing = {each, ctx, first.len - prefix.len, false};
    for (unsigned shard = 0; !listing.has_ended && (shard == 0 || shard < partition->shards); shard++) {
        const struct ph_uuid id =
            partition->shards > 0 ? site_id(partition, shard) : ph_record_rows_id(kind, owner);
        PH_TRY(ph_store_annotation_list(db, &id, first, visit, &listing, err));
    }
    return PH_OK;
}

struct ph_db_read ph_records_read(enum ph_record_id kind, struct ph_id owner, struct ph_bytes prefix,
                                  struct ph_arena *arena)
{
    return read_of(PH_STMT_ANNOTATION_LIST, kind, owner, prefix, arena);
}

int ph_records_take(struct ph_rows *rows, struct ph_bytes prefix, ph_record_visitor *each, void *ctx,
                    struct ph_error *err)
{
    return ph_store_annotation_take(rows, prefix, visit, &(struct listing){each, ctx, 0, false}, err);
}

struct reading {
    struct ph_arena *arena;
    struct ph_bytes *values;
};

static int take_value(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    const struct reading *reading = ctx;
    struct ph_bytes value;
    const int result = ph_rows_next(rows, err);
    if (result == 1 && ph_row_bytes(rows, 0, &value)) {
        reading->values[index] = ph_arena_bytes(reading->arena, value);
    }
    return result < 0 ? result : PH_OK;
}

int ph_records_get(struct ph_db *db, enum ph_record_id kind, const struct ph_id *owners,
                   const struct ph_bytes *keys, size_t count, struct ph_arena *arena,
                   struct ph_bytes *out_values, struct ph_error *err)
{
    struct ph_db_read *reads = ph_arena_alloc(arena, count * sizeof *reads);
    for (size_t i = 0; i < count; i++) {
        reads[i] = read_of(PH_STMT_ANNOTATION_GET, kind, owners[i], keys[i], arena);
        out_values[i] = PH_BYTES("");
    }
    return count == 0 ? PH_OK
                      : ph_db_query_each(db, reads, count, NULL, take_value,
                                         &(struct reading){arena, out_values}, err);
}

int ph_record_get(struct ph_db *db, enum ph_record_id kind, struct ph_id owner, struct ph_bytes key,
                  struct ph_arena *arena, struct ph_bytes *out_value, struct ph_error *err)
{
    return ph_records_get(db, kind, &owner, &key, 1, arena, out_value, err);
}

int ph_record_get_number(struct ph_db *db, enum ph_record_id kind, struct ph_id owner, struct ph_bytes key,
                         uint64_t *out_number, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_bytes value;
    const int result = ph_record_get(db, kind, owner, key, &arena, &value, err);
    if (!ph_bytes_to_u64(value, out_number)) {
        *out_number = 0;
    }
    return result;
}

static int take_bytes(const struct ph_annotation *row, void *ctx)
{
    const struct reading *reading = ctx;
    *reading->values = ph_arena_bytes(reading->arena, row->value);
    return 1;
}

int ph_record_get_bytes(struct ph_db *db, enum ph_record_id kind, struct ph_id owner, struct ph_bytes key,
                        struct ph_arena *arena, struct ph_bytes *out_value, struct ph_error *err)
{
    const struct ph_db_read read = read_of(PH_STMT_SCRIPT_CONTENT_GET, kind, owner, key, arena);
    struct ph_rows *rows;
    int result = ph_db_query_values(db, read.stmt, read.params, read.param_count, &rows, err);
    if (result != PH_OK) {
        return result;
    }
    result =
        ph_store_annotation_take(rows, PH_BYTES(""), take_bytes, &(struct reading){arena, out_value}, err);
    ph_rows_end(&rows);
    if (result == 0) {
        return PH_ENOTFOUND;
    }
    return result < 0 ? result : PH_OK;
}

int ph_records_written(struct ph_db *db, enum ph_record_id kind, struct ph_id owner, int64_t *out_written_us,
                       struct ph_error *err)
{
    const struct ph_uuid id = ph_record_rows_id(kind, owner);
    struct ph_rows *rows;
    *out_written_us = 0;
    int result = ph_db_query(db, &rows, err, PH_STMT_ANNOTATION_WRITTEN, ph_uuid_value(&id));
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        for (unsigned column = 0; column < 2; column++) {
            int64_t written_us;
            if (ph_row_i64(rows, column, &written_us) && written_us > *out_written_us) {
                *out_written_us = written_us;
            }
        }
    }
    ph_rows_end(&rows);
    return result;
}

/* ---- Writing ---- */

/* Lets the change feed name ENTRY if its record grants access. */
static void note_access(struct ph_plan_entry *entry, enum ph_record_id kind, struct ph_bytes key)
{
    const struct ph_record_access *access = &ph_record_kind((int)kind)->access;
    entry->changes_access =
        (access->effect & PH_GRANTS) != 0 &&
        (access->ignored_keys == NULL || !ph_bytes_starts(key, ph_bytes_str(access->ignored_keys)));
}

void ph_record_write(struct ph_plan *plan, enum ph_plan_stage stage, enum ph_record_id kind,
                     struct ph_id owner, struct ph_bytes key, const struct ph_bytes *value)
{
    const struct ph_uuid id = ph_record_rows_id(kind, owner);
    struct ph_plan_entry **added = plan->last;
    ph_store_annotation_change(plan, stage, &id, stored_key(kind, key, plan->arena), value);
    note_access(*added, kind, key);
}

void ph_record_put(struct ph_plan *plan, enum ph_record_id kind, struct ph_id owner, struct ph_bytes key,
                   struct ph_bytes value)
{
    ph_record_write(plan, PH_STAGE_TRUTH, kind, owner, key, &value);
}

void ph_record_remove(struct ph_plan *plan, enum ph_record_id kind, struct ph_id owner, struct ph_bytes key)
{
    ph_record_write(plan, PH_STAGE_REMOVE_TRUTH, kind, owner, key, NULL);
}

void ph_record_set(struct ph_plan *plan, enum ph_record_id kind, struct ph_id owner, struct ph_bytes key,
                   struct ph_bytes value)
{
    if (value.len > 0) {
        ph_record_put(plan, kind, owner, key, value);
    } else {
        ph_record_remove(plan, kind, owner, key);
    }
}

void ph_record_put_expiring(struct ph_db *db, struct ph_plan *plan, enum ph_record_id kind,
                            struct ph_id owner, const struct ph_record_entry *entry, unsigned seconds)
{
    const struct ph_uuid id = ph_record_rows_id(kind, owner);
    const struct ph_annotation row = {stored_key(kind, entry->key, plan->arena), entry->value};
    ph_store_annotation_put_expiring(db, plan, &id, &row, seconds);
}

void ph_records_remove(struct ph_plan *plan, enum ph_record_id kind, struct ph_id owner)
{
    const struct ph_uuid id = ph_record_rows_id(kind, owner);
    struct ph_plan_entry **added = plan->last;
    ph_store_annotation_remove_all(plan, &id);
    note_access(*added, kind, PH_BYTES(""));
}

int ph_record_unlist(struct ph_db *db, struct ph_plan *plan, enum ph_record_id kind, struct ph_id user,
                     struct ph_error *err)
{
    struct ph_bytes value;
    PH_TRY(ph_record_get(db, kind, user, user.text, plan->arena, &value, err));
    if (value.len == 0) {
        return PH_OK;
    }
    ph_record_remove(plan, kind, user, user.text);
    return 1;
}

/* ---- Marks ---- */

int ph_record_is_marked(struct ph_db *db, const struct ph_clock *clock, struct ph_record_mark mark,
                        struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    uint64_t expires_ms = 0;
    PH_TRY(ph_record_get_number(db, mark.kind, mark.owner, join("#", mark.name, &arena), &expires_ms, err));
    return expires_ms > ph_real_us(clock) / 1000 ? 1 : PH_OK;
}

void ph_record_mark(struct ph_db *db, const struct ph_clock *clock, struct ph_plan *plan,
                    struct ph_record_mark mark, uint64_t seconds)
{
    const struct ph_uuid id = ph_record_rows_id(mark.kind, mark.owner);
    ph_store_mark_set(db, plan, &id, join("#", mark.name, plan->arena), (int64_t)(ph_real_us(clock) / 1000),
                      seconds);
}

void ph_record_unmark(struct ph_plan *plan, struct ph_record_mark mark)
{
    ph_record_remove(plan, mark.kind, mark.owner, join("#", mark.name, plan->arena));
}

void ph_record_expire_marks(struct ph_plan *plan, enum ph_record_id kind, struct ph_id owner, int64_t now_ms)
{
    const struct ph_uuid id = ph_record_rows_id(kind, owner);
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_ANNOTATION_PURGE, ph_uuid_value(&id), ph_i64(now_ms));
}
