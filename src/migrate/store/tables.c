/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The tables that are copied row by row. tests/cli/test_store_migrate.py accounts for every table of both engines.
 */
#include "account/mapping/groups.h"
#include "account/mapping/james_mappings.h"
#include "auth/credential/user_tokens.h"
#include "base/local.h"
#include "db/statement_ids.h"
#include "db/trusted_date.h"
#include "mailbox/tree/james_names.h"
#include "migrate/store/migration-private.h"
#include "store/account/directory_link.h"
#include "store/account/mapping.h"
#include "store/account/quota_limit.h"
#include "store/account/secret.h"
#include "store/account/user.h"
#include "store/audit_record.h"
#include "store/mailbox/acl.h"
#include "store/mailbox/import_state.h"

static const int64_t DAY_MS = 86400000;

/* ---- Accounts ---- */

static int put_user(struct ph_migration *m, const struct ph_uuid *mailbox, const struct ph_value *row,
                    struct ph_plan *plan)
{
    (void)m;
    (void)mailbox;
    const struct ph_bytes name = ph_id_first_address(row[0].bytes);
    const uint8_t *at = name.len == 0 ? NULL : memrchr(name.ptr, '@', name.len);
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_MIGRATE_USER_PUT, row[0], row[1], row[2], row[3], row[4],
                row[5], row[6],
                ph_text(at == NULL ? PH_BYTES("") : ph_bytes_from(name, (size_t)(at - name.ptr) + 1)));
    return PH_OK;
}

bool ph_migration_mapping_needs_james(struct ph_bytes mapping)
{
    return !ph_bytes_starts(mapping, PH_BYTES("alias:")) && !ph_bytes_starts(mapping, PH_BYTES("group:")) &&
           !ph_bytes_starts(mapping, PH_BYTES("forward:")) &&
           !ph_bytes_starts(mapping, PH_BYTES("domainAlias:")) &&
           !ph_bytes_eq(mapping, PH_BYTES("discard:")) &&
           !ph_bytes_eq(mapping, PH_BYTES(PH_MAPPING_STORED_USERS)) &&
           !ph_bytes_eq(mapping, PH_BYTES(PH_JAMES_EXEMPTION));
}

static int put_mapping(struct ph_migration *m, const struct ph_uuid *mailbox, const struct ph_value *row,
                       struct ph_plan *plan)
{
    (void)mailbox;
    const struct ph_bytes mapping = row[2].bytes;
    if (ph_migration_mapping_needs_james(mapping)) {
        m->options->warning(m->options->ctx,
                            ph_arena_printf(plan->arena,
                                            "the mapping %.*s@%.*s -> %.*s applies only in a keyspace shared "
                                            "with James: replace it with an alias or a forward, or remove it",
                                            (int)row[0].bytes.len, (const char *)row[0].bytes.ptr,
                                            (int)row[1].bytes.len, (const char *)row[1].bytes.ptr,
                                            (int)mapping.len, (const char *)mapping.ptr));
    }
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_MAPPING_INSERT, row[0], row[1], row[2]);
    return PH_OK;
}

static int add_limit(const struct ph_quota_limit_row *row, void *ctx)
{
    ph_flat_row_put(ctx, ph_i64(row->scope), ph_text(row->name), ph_i64(row->type),
                    ph_i64((int64_t)row->max));
    return 0;
}

static int read_limits(const struct ph_table *table, const struct ph_table_reading *reading)
{
    (void)table;
    return ph_store_quota_limits_list(reading->store->db, add_limit, reading->out, reading->err);
}

static int put_limit(struct ph_migration *m, const struct ph_uuid *mailbox, const struct ph_value *row,
                     struct ph_plan *plan)
{
    (void)mailbox;
    if ((uint64_t)row[0].i64 >= PH_QUOTA_SCOPE_COUNT || (uint64_t)row[2].i64 >= PH_QUOTA_TYPE_COUNT) {
        return ph_fail(m->err, PH_ECORRUPT, "the source has an unknown kind of quota");
    }
    ph_store_quota_limit_put(plan, &(struct ph_quota_limit_row){(enum ph_quota_scope)row[0].i64, row[1].bytes,
                                                                (enum ph_quota_type)row[2].i64,
                                                                (uint64_t)row[3].i64});
    return PH_OK;
}

static void remove_limit(const struct ph_uuid *mailbox, const struct ph_value *row, struct ph_plan *plan)
{
    (void)mailbox;
    ph_store_quota_limit_remove(plan, (enum ph_quota_scope)row[0].i64, row[1].bytes,
                                (enum ph_quota_type)row[2].i64);
}

/* The first secret is the identity of a store, so the target keeps its own. */
static bool keep_secret(const void *ctx, struct ph_value *row, struct ph_arena *arena)
{
    (void)ctx;
    (void)arena;
    return !ph_bytes_eq(row[0].bytes, PH_BYTES(PH_STORE_FIRST_SECRET));
}

static int read_secrets(const struct ph_table *table, const struct ph_table_reading *reading)
{
    return ph_table_scan(table, reading, keep_secret, NULL);
}

/* A use that races with a revocation can leave a row that has only its time. */
static bool keep_app_password(const void *ctx, struct ph_value *row, struct ph_arena *arena)
{
    (void)ctx;
    (void)arena;
    row[5] = ph_time_ms(row[5].i64);
    return row[2].type != PH_VALUE_NULL;
}

static int read_app_passwords(const struct ph_table *table, const struct ph_table_reading *reading)
{
    return ph_table_scan(table, reading, keep_app_password, NULL);
}

static bool convert_subscription(const void *ctx, struct ph_value *row, struct ph_arena *arena)
{
    (void)ctx;
    row[1] = ph_text(ph_james_subscription_parse(row[0].bytes, row[1].bytes, arena));
    return true;
}

static int read_subscriptions(const struct ph_table *table, const struct ph_table_reading *reading)
{
    const bool converts = ph_mailboxes_caps(reading->store->mailboxes)->has_james_names;
    return ph_table_scan(table, reading, converts ? convert_subscription : NULL, NULL);
}

/* ---- The rows of one user, in tables that have another key ---- */

static int add_mapping(const struct ph_mapping_row *row, struct ph_arena *arena, void *ctx)
{
    (void)arena;
    ph_flat_row_put(ctx, ph_text(row->user), ph_text(row->domain), ph_text(row->mapping));
    return PH_OK;
}

static int read_mappings_of(const struct ph_table_reading *r)
{
    if (ph_bytes_starts(r->key->at[0].bytes, PH_BYTES("@"))) {
        const struct ph_mapping_search own = {.from_domain = ph_bytes_from(r->key->at[0].bytes, 1)};
        return ph_store_mapping_search(r->store->db, &own, add_mapping, r->out, r->err);
    }
    const struct ph_mapping_search search = {.to = r->key->at[0].bytes};
    PH_TRY(ph_store_mapping_each(r->store->db, search.to, add_mapping, r->out, r->err));
    return ph_store_mapping_search(r->store->db, &search, add_mapping, r->out, r->err);
}

static int read_limits_of(const struct ph_table_reading *r)
{
    struct ph_quota_limits limits[PH_QUOTA_SCOPE_COUNT];
    const struct ph_bytes key = r->key->at[0].bytes;
    const bool is_domain = ph_bytes_starts(key, PH_BYTES("@"));
    const enum ph_quota_scope scope = is_domain ? PH_QUOTA_DOMAIN : PH_QUOTA_USER;
    const struct ph_bytes name = ph_bytes_from(key, is_domain ? 1 : 0);
    PH_TRY(ph_store_quota_limits_get(r->store->db, is_domain ? PH_NO_ID : ph_id_stored(name),
                                     is_domain ? name : PH_BYTES(""), limits, r->err));
    for (enum ph_quota_type type = 0; type < PH_QUOTA_TYPE_COUNT; type++) {
        if (limits[scope].is_set[type]) {
            (void)add_limit(&(struct ph_quota_limit_row){scope, name, type, limits[scope].max[type]}, r->out);
        }
    }
    return PH_OK;
}

static int add_token(const struct ph_admin_token_row *row, void *ctx)
{
    ph_flat_row_put(ctx, ph_text(row->name), ph_text(row->scopes), ph_time_ms(row->created_ms),
                    row->expires_ms == 0 ? ph_null() : ph_time_ms(row->expires_ms), ph_blob(row->hash));
    return PH_OK;
}

static int read_tokens_of(const struct ph_table_reading *r)
{
    return ph_user_tokens_list(r->store->db, ph_id_stored(r->key->at[0].bytes), add_token, r->out, r->err);
}

static int read_link_of(const struct ph_table_reading *r)
{
    struct ph_user_row user = {0};
    struct ph_id linked = {0};
    PH_LOCAL_ARENA(arena);
    int result = ph_store_user_get(r->store->db, ph_id_stored(r->key->at[0].bytes), &arena, &user, r->err);
    if (result == PH_OK && ph_bytes_eq(user.alg, PH_DIRECTORY_ALG)) {
        result = ph_store_directory_link_get(r->store->db, user.password, &arena, &linked, r->err);
    }
    if (ph_id_is_set(linked)) {
        ph_flat_row_put(r->out, ph_text(user.password), ph_text(linked.text));
    }
    return result == PH_ENOTFOUND ? PH_OK : result; /* the id may be that of a group */
}

/* ---- The audit log ---- */

static int put_audit_record(struct ph_migration *m, const struct ph_uuid *mailbox, const struct ph_value *row,
                            struct ph_plan *plan)
{
    (void)mailbox;
    const int64_t age_ms =
        (int64_t)(ph_real_us(m->target->clock) / 1000) - (int64_t)(ph_uuid_unix_us(&row[0].uuid) / 1000);
    const int64_t days = m->options->audit_days;
    /* The TTL is what is left of the retention time. */
    const int64_t ttl_s = age_ms < 0 ? days * DAY_MS / 1000 : (days * DAY_MS - age_ms) / 1000;
    ph_store_audit_add(plan, &row[0].uuid, row[1].bytes, ttl_s > DAY_MS / 1000 ? ttl_s : DAY_MS / 1000);
    if (m->options->is_copy && ph_db_traits(m->target->db)->is_local) {
        ph_store_audit_prune(plan, ph_trusted_us(m->target->db, ph_real_us(m->target->clock)),
                             m->options->audit_days); /* no server does it */
    }
    return PH_OK;
}

static bool keep_audit_record(const void *ctx, struct ph_value *row, struct ph_arena *arena)
{
    (void)arena;
    const struct ph_table_reading *reading = ctx;
    return (int64_t)(ph_uuid_unix_us(&row[0].uuid) / 1000) >= reading->since_ms;
}

struct audit_walk {
    struct ph_uuid id;
    struct ph_buf *out;
};

static int add_audit_record(struct ph_bytes record, void *ctx)
{
    const struct audit_walk *walk = ctx;
    ph_flat_row_put(walk->out, ph_uuid_value(&walk->id), ph_text(record));
    return PH_OK;
}

/* Recent records are read by their buckets, so that the cost does not depend on the length of the log. */
static int read_audit_records(const struct ph_table *table, const struct ph_table_reading *reading)
{
    const int64_t now_ms = (int64_t)(ph_real_us(reading->store->clock) / 1000);
    if (reading->since_ms < now_ms - 2 * DAY_MS || reading->since_ms > now_ms + DAY_MS) {
        return ph_table_scan(table, reading, keep_audit_record, reading);
    }
    struct audit_walk found = {.out = reading->out};
    const struct ph_audit_walk walk = {.before = ph_uuid_first_of_us((uint64_t)(now_ms + 2 * DAY_MS) * 1000),
                                       .since_us = (uint64_t)reading->since_ms * 1000,
                                       .each = add_audit_record,
                                       .ctx = &found,
                                       .out_id = &found.id};
    return ph_store_audit_walk(reading->store->db, &walk, reading->err);
}

/* clang-format off */
const struct ph_table ph_store_tables[] = {
    {"domains", "t", 1, .scan = PH_STMT_MIGRATE_DOMAINS, .put_stmt = PH_STMT_DOMAIN_INSERT, .put_fields = "0",
     .remove_stmt = PH_STMT_MIGRATE_DOMAIN_DELETE, .remove_fields = "0",
     .key = PH_KEY_DOMAIN, .scan_key = PH_STMT_MIGRATE_DOMAIN_OF},
    {"user", "tttbibb", 1, .scan = PH_STMT_MIGRATE_USERS, .put = put_user,
     .remove_stmt = PH_STMT_USER_DELETE, .remove_fields = "0",
     .key = PH_KEY_USER, .scan_key = PH_STMT_MIGRATE_USER_OF},
    {"rrt", "ttt", 3, .scan = PH_STMT_MIGRATE_MAPPINGS, .put = put_mapping,
     .remove_stmt = PH_STMT_MAPPING_DELETE, .remove_fields = "012",
     .key = PH_KEY_USER, .read_key = read_mappings_of, .has_domain_rows = true},
    {"quotaLimit", "itii", 3, .read = read_limits, .put = put_limit, .remove = remove_limit,
     .key = PH_KEY_USER, .read_key = read_limits_of, .has_domain_rows = true},
    {"secret", "tb", 1, .scan = PH_STMT_MIGRATE_SECRETS, .read = read_secrets,
     .put_stmt = PH_STMT_MIGRATE_SECRET_PUT, .put_fields = "01", .only_adds = true, .is_bookkeeping = true},
    {"admintoken", "ttmmb", 5, .scan = PH_STMT_ADMIN_TOKEN_LIST, .put_stmt = PH_STMT_ADMIN_TOKEN_PUT,
     .put_fields = "40123", .remove_stmt = PH_STMT_ADMIN_TOKEN_DELETE, .remove_fields = "4",
     .key = PH_KEY_USER, .read_key = read_tokens_of},
    {"subscription", "tt", 2, .scan = PH_STMT_MIGRATE_SUBSCRIPTIONS, .read = read_subscriptions,
     .put_stmt = PH_STMT_SUBSCRIPTION_INSERT, .put_fields = "01",
     .remove_stmt = PH_STMT_SUBSCRIPTION_DELETE, .remove_fields = "01",
     .key = PH_KEY_USER, .scan_key = PH_STMT_MIGRATE_SUBSCRIPTIONS_OF},
    {"annotation", "uttb", 2, .scan = PH_STMT_MIGRATE_ANNOTATIONS, .read = ph_annotations_read,
     .put = ph_annotations_put, .remove_stmt = PH_STMT_ANNOTATION_DELETE, .remove_fields = "01",
     .is_bookkeeping = true,
     .key = PH_KEY_ANNOTATIONS, .scan_key = PH_STMT_MIGRATE_ANNOTATIONS_OF},
    {"appPassword", "ttbtmm", 2, .scan = PH_STMT_APP_PASSWORD_ALL, .read = read_app_passwords,
     .put_stmt = PH_STMT_APP_PASSWORD_PUT, .put_fields = "012345",
     .remove_stmt = PH_STMT_APP_PASSWORD_DELETE, .remove_fields = "01",
     .key = PH_KEY_USER, .scan_key = PH_STMT_APP_PASSWORD_LIST},
    {"directoryLink", "tt", 1, .scan = PH_STMT_MIGRATE_DIRECTORY_LINKS, .put_stmt = PH_STMT_DIRECTORY_LINK_PUT,
     .put_fields = "01", .remove_stmt = PH_STMT_DIRECTORY_LINK_DELETE, .remove_fields = "0",
     .key = PH_KEY_USER, .read_key = read_link_of},
    {"acmeState", "ttt", 2, .scan = PH_STMT_MIGRATE_ACME_STATES, .put_stmt = PH_STMT_ACME_STATE_PUT,
     .put_fields = "012", .remove_stmt = PH_STMT_ACME_STATE_DELETE, .remove_fields = "01",
     .is_bookkeeping = true},
    {"outboundDkimKey", "ttttmbb", 2, .scan = PH_STMT_MIGRATE_DKIM_KEYS, .put_stmt = PH_STMT_DKIM_KEY_PUT,
     .put_fields = "0123456", .remove_stmt = PH_STMT_DKIM_KEY_DELETE, .remove_fields = "01",
     .key = PH_KEY_DOMAIN, .scan_key = PH_STMT_MIGRATE_DKIM_KEYS_OF},
    {"outboundSubmissions", "tuuut", 3, .scan = PH_STMT_MIGRATE_SUBMISSIONS, .put_stmt = PH_STMT_SUBMISSION_PUT,
     .put_fields = "01234", .remove_stmt = PH_STMT_MIGRATE_SUBMISSION_DELETE, .remove_fields = "012",
     .key = PH_KEY_USER, .scan_key = PH_STMT_MIGRATE_SUBMISSIONS_OF},
    {"auditLog", "ut", 1, .scan = PH_STMT_MIGRATE_AUDIT_RECORDS, .read = read_audit_records,
     .put = put_audit_record, .only_adds = true, .is_bookkeeping = true},
};

const struct ph_table ph_arrivals_table =
    {"arrivals", "tuub", 2, .put_stmt = PH_STMT_ARRIVAL_PUT, .put_fields = "0123",
     .remove_stmt = PH_STMT_MIGRATE_ARRIVAL_DELETE, .remove_fields = "01",
     .key = PH_KEY_USER, .scan_key = PH_STMT_MIGRATE_ARRIVALS_OF};
/* clang-format on */
const size_t ph_store_table_count = sizeof ph_store_tables / sizeof ph_store_tables[0];
_Static_assert(sizeof ph_store_tables / sizeof ph_store_tables[0] <= PH_STORE_TABLES_MAX, "too many tables");

const struct ph_table *ph_store_table_find(struct ph_bytes name)
{
    for (size_t i = 0; i < ph_store_table_count; i++) {
        if (ph_bytes_eq(name, ph_bytes_str(ph_store_tables[i].name))) {
            return &ph_store_tables[i];
        }
    }
    return NULL;
}

/* ---- The tables of one mailbox ---- */

/* Cassandra stores rights as a set, so they are sorted and separated by spaces. */
static bool sort_rights(const void *ctx, struct ph_value *row, struct ph_arena *arena)
{
    (void)ctx;
    uint8_t *sorted = ph_arena_alloc(arena, (size_t)2 * 128);
    size_t len = 0;
    for (uint8_t letter = '!'; row[1].bytes.len > 0 && letter <= '~'; letter++) {
        if (ph_bytes_find(row[1].bytes, letter) < row[1].bytes.len) {
            sorted[len++] = letter;
            sorted[len++] = ' ';
        }
    }
    row[1] = ph_text(ph_bytes_of(sorted, len > 0 ? len - 1 : 0));
    return len > 0;
}

static int read_acl(const struct ph_table *table, const struct ph_table_reading *reading)
{
    return ph_table_scan(table, reading, sort_rights, NULL);
}

static int put_acl(struct ph_migration *m, const struct ph_uuid *mailbox, const struct ph_value *row,
                   struct ph_plan *plan)
{
    /* The projection is written first. If the pass ends in between, the next one misses the primary row and repeats both. */
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_ACL_MAILBOX_PUT, row[0], ph_uuid_value(mailbox), row[1]);
    const int result = ph_migration_flush(m, plan);
    ph_store_acl_put(plan, mailbox, &(struct ph_acl_row){row[0].bytes, row[1].bytes}, (struct ph_bytes){0});
    return result;
}

static void remove_acl(const struct ph_uuid *mailbox, const struct ph_value *row, struct ph_plan *plan)
{
    ph_store_acl_remove(plan, mailbox, row[0].bytes);
}

static int put_import(struct ph_migration *m, const struct ph_uuid *mailbox, const struct ph_value *row,
                      struct ph_plan *plan)
{
    (void)m;
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_IMPORT_PUT, ph_uuid_value(mailbox), row[0], row[1]);
    return PH_OK;
}

static void remove_import(const struct ph_uuid *mailbox, const struct ph_value *row, struct ph_plan *plan)
{
    (void)row;
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_IMPORT_DELETE, ph_uuid_value(mailbox));
}

static int put_imported(struct ph_migration *m, const struct ph_uuid *mailbox, const struct ph_value *row,
                        struct ph_plan *plan)
{
    (void)m;
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_IMPORTED_INSERT, ph_uuid_value(mailbox), row[0], row[1], row[2],
                row[3]);
    return PH_OK;
}

static void remove_imported(const struct ph_uuid *mailbox, const struct ph_value *row, struct ph_plan *plan)
{
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_MIGRATE_IMPORTED_DELETE, ph_uuid_value(mailbox), row[0]);
}

const struct ph_table ph_mailbox_tables[PH_MAILBOX_TABLE_COUNT] = {
    {"aclv2", "tt", 2, .scan = PH_STMT_ACL_LIST, .read = read_acl, .put = put_acl, .remove = remove_acl},
    {"imports", "ii", 2, .scan = PH_STMT_IMPORT_GET, .put = put_import, .remove = remove_import},
    {"imported", "buii", 4, .scan = PH_STMT_MIGRATE_IMPORTED, .put = put_imported, .remove = remove_imported},
};

bool ph_table_is_audit(const struct ph_table *table)
{
    return table->scan == PH_STMT_MIGRATE_AUDIT_RECORDS;
}
