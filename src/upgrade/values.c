/* SPDX-License-Identifier: Apache-2.0 */
/* Nothing marks an unbound value, so each value is decrypted on trial. The tables are those of 0.4.0, and a later table has no such value. */
#include "upgrade/values.h"

#include "base/local.h"
#include "upgrade/values-private.h"

/* clang-format off */
#define SUMMARY {"envelope", "bodystructure", "preview"}
static const struct {
    enum { BOTH, SQLITE, CASSANDRA } engine;
    struct ph_values_table table;
} tables[] = {
    {BOTH, {"annotation", {"mailboxId", "key"}, {"annotation.value", "annotation.octets"}}},
    {BOTH, {"secret", {"name"}, {"secret.value"}}},
    {BOTH, {"taskprogress", {"name"}, {"taskprogress.position", "taskprogress.state"}}},
    {BOTH, {"acmeState", {"kind", "name"}, {"acmeState.data"}}},
    {BOTH, {"auditLog", {"bucket", "id"}, {"auditLog.record"}}},
    {BOTH, {"outboundDkimKey", {"domain", "selector"}, {"outboundDkimKey.private_key"}}},
    {BOTH, {"outboundSubmissions", {"user", "topic", "event"}, {"outboundSubmissions.data"}}},
    {BOTH, {"messageIdTable", {"mailboxId", "uid"}, SUMMARY}},
    {SQLITE, {"imapUidTable", {"messageId", "mailboxId"}, SUMMARY}},
    {SQLITE, {"messageSummary", {"id"}, {"envelope", "bodystructure"}}},
    {SQLITE, {"tasks", {"id"}, {"tasks.arguments", "tasks.information"}}},
    {SQLITE, {"outboundQueue", {"id"}, {"outboundQueue.record"}}},
    {CASSANDRA, {"imapUidTable", {"messageId", "mailboxId", "uid"}, SUMMARY}},
    {CASSANDRA, {"tasks", {"kind", "id"}, {"tasks.arguments", "tasks.information"}}},
    {CASSANDRA, {"outboundMessage", {"id", "chunk"}, {"outboundMessage.record"}}},
    {CASSANDRA, {"outboundLog", {"segment", "id"}, {"outboundLog.reason"}}},
    {CASSANDRA, {"clusternode", {"kind", "id"}, {"clusternode.secret"}}},
    {CASSANDRA, {"textblock", {"id"}, {"textblock.data"}}},
};
/* clang-format on */

const char *ph_values_column_name(const struct ph_encrypted_column *column)
{
    const char *dot = strchr(column->name, '.');
    return dot == NULL ? column->name : dot + 1;
}

void ph_values_put_key(const struct ph_values_scan *scan, const char *suffix, const char *separator,
                       struct ph_buf *out)
{
    for (unsigned i = 0; i < scan->key_count; i++) {
        ph_buf_printf(out, "%s%s%s", i == 0 ? "" : separator, scan->table->key[i], suffix);
    }
}

bool ph_unbound_value_read(const struct ph_db *db, const struct ph_encrypted_column *column,
                           const struct ph_value *keys, struct ph_bytes stored, struct ph_arena *arena,
                           struct ph_unbound_value *out_value)
{
    if (stored.len < PH_CIPHER_OVERHEAD) {
        return false;
    }
    uint8_t *plain = ph_arena_alloc(arena, stored.len);
    if (ph_cipher_decrypt(ph_db_cipher(db), ph_bytes_str(column->name), stored, plain, NULL) != PH_OK) {
        return false;
    }
    *out_value = (struct ph_unbound_value){ph_bytes_of(plain, stored.len - PH_CIPHER_OVERHEAD),
                                           ph_encrypted_context(column, keys, arena),
                                           ph_arena_alloc(arena, stored.len)};
    return true;
}

struct ph_bytes ph_unbound_value_bind(const struct ph_db *db, const struct ph_unbound_value *value)
{
    ph_cipher_encrypt(ph_db_cipher(db), value->context, value->plain, value->encrypted);
    return ph_bytes_of(value->encrypted, value->plain.len + PH_CIPHER_OVERHEAD);
}

static struct ph_values_scan scan_of(struct ph_db *db, const struct ph_values_table *table)
{
    struct ph_values_scan scan = {.db = db, .table = table};
    while (scan.key_count < PH_VALUES_KEY_MAX && table->key[scan.key_count] != NULL) {
        scan.key_count++;
    }
    while (scan.column_count < PH_ENCRYPTED_PLACES_MAX && table->columns[scan.column_count] != NULL) {
        scan.columns[scan.column_count] = ph_encrypted_column_named(table->columns[scan.column_count]);
        scan.column_count++;
    }
    scan.bound_to = ph_encrypted_column_named(table->columns[0])->keys;
    while (scan.bound_count < PH_ROW_KEYS_MAX && scan.bound_to[scan.bound_count].name != NULL) {
        scan.bound_count++;
    }
    return scan;
}

int ph_upgrade_bind_values(struct ph_db *db, const struct ph_upgrade_report *report, struct ph_error *err)
{
    const bool is_local = ph_db_traits(db)->is_local;
    uint64_t converted = 0;
    for (size_t i = 0; ph_db_cipher(db) != NULL && i < sizeof tables / sizeof tables[0]; i++) {
        if (tables[i].engine != (is_local ? CASSANDRA : SQLITE)) {
            struct ph_values_scan scan = scan_of(db, &tables[i].table);
            PH_TRY(is_local ? ph_values_bind_sqlite(&scan, err) : ph_values_bind_cassandra(&scan, err));
            converted += scan.converted;
        }
    }
    if (converted > 0) {
        ph_upgrade_say(report, "bound %llu encrypted values to their rows", (unsigned long long)converted);
    }
    return PH_OK;
}
