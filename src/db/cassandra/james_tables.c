/* SPDX-License-Identifier: Apache-2.0 */
#include "db/cassandra/james_tables.h"

#include <stdio.h>

#include "base/local.h"
#include "db/james_tables.h"

static const struct {
    const char *name; /* in lower case, as system_schema has it */
    unsigned group;
} tables[] = {
    {"maxquota", PH_JAMES_LIMITS_3_8},
    {"domainmaxquota", PH_JAMES_LIMITS_3_8},
    {"defaultmaxquota2", PH_JAMES_LIMITS_3_8},
    {"currentquota", PH_JAMES_USAGE_3_8},
    {"quotacurrentvalue", PH_JAMES_USAGE_3_9},
    {"vacation", PH_JAMES_VACATION},
    {"vacation_notification_registry", PH_JAMES_VACATION},
    {"attachmentv2", PH_JAMES_ATTACHMENTS},
    {"sieve", PH_JAMES_SIEVE},
    {"sieve_active", PH_JAMES_SIEVE},
    {"sieve_space", PH_JAMES_SIEVE_QUOTA_3_8},
    {"sieve_quota", PH_JAMES_SIEVE_QUOTA_3_8},
    {"sieve_cluster_quota", PH_JAMES_SIEVE_QUOTA_3_8},
};
enum { TABLE_COUNT = sizeof tables / sizeof tables[0] };

static bool is_listed(const struct ph_cql_result *names, const char *name)
{
    for (size_t row = 0; row < ph_cql_result_row_count(names); row++) {
        if (ph_cassandra_cell_is(names, row, 0, name)) {
            return true;
        }
    }
    return false;
}

/* Adds PH_JAMES_MIME_PROPERTIES to *GROUPS if messageV3 has the columns. */
static int read_property_columns(struct ph_cql_session *session, const char *keyspace, unsigned *groups,
                                 struct ph_error *err)
{
    char text[200];
    char error[PH_CQL_ERROR_MAX];
    struct ph_cql_result *names = NULL;
    snprintf(
        text, sizeof text,
        "SELECT column_name FROM system_schema.columns WHERE keyspace_name = '%s' AND table_name = 'messagev3'",
        keyspace);
    enum ph_cql_status status = ph_cql_run(session, text, &names, error);
    if (status != PH_CQL_OK) {
        return ph_cassandra_fail(err, status, false, "system_schema.columns", error);
    }
    *groups |= is_listed(names, "mediatype") ? PH_JAMES_MIME_PROPERTIES : 0;
    ph_cql_result_free(names);
    return PH_OK;
}

int ph_cassandra_james_tables_read(struct ph_cql_session *session, const char *keyspace, unsigned *out_groups,
                                   struct ph_error *err)
{
    char text[160];
    char error[PH_CQL_ERROR_MAX];
    struct ph_cql_result *names = NULL;
    snprintf(text, sizeof text, "SELECT table_name FROM system_schema.tables WHERE keyspace_name = '%s'",
             keyspace);
    enum ph_cql_status status = ph_cql_run(session, text, &names, error);
    if (status != PH_CQL_OK) {
        return ph_cassandra_fail(err, status, false, "system_schema.tables", error);
    }
    unsigned all = 0;
    unsigned incomplete = 0;
    for (size_t i = 0; i < TABLE_COUNT; i++) {
        all |= tables[i].group;
        incomplete |= is_listed(names, tables[i].name) ? 0 : tables[i].group;
    }
    ph_cql_result_free(names);
    *out_groups = all & ~incomplete;
    return read_property_columns(session, keyspace, out_groups, err);
}

unsigned ph_cassandra_james_tables_of(const char *text)
{
    if (strstr(text, "mediaType") != NULL) {
        return PH_JAMES_MIME_PROPERTIES;
    }
    struct ph_bytes rest = ph_bytes_str(text);
    for (struct ph_bytes word; (word = ph_bytes_next_word(&rest)).len > 0;) {
        for (size_t i = 0; i < TABLE_COUNT; i++) {
            if (ph_bytes_ieq(word, ph_bytes_str(tables[i].name))) {
                return tables[i].group;
            }
        }
    }
    return 0;
}
