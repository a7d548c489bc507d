/* SPDX-License-Identifier: Apache-2.0 */
/* For a build without Cassandra. */
#include "app/storage/cassandra.h"
#include "app/storage/cassandra_reader.h"

static int refuse(struct ph_error *err)
{
    return ph_fail(err, PH_EINVALID,
                   "this posthouse was built without Cassandra support (meson option -Dcassandra)");
}

int ph_app_cassandra_open(const struct ph_config *config, const struct ph_log *log, bool is_brief,
                          struct ph_db **out_db, struct ph_error *err)
{
    (void)config;
    (void)log;
    (void)is_brief;
    *out_db = NULL;
    return refuse(err);
}

json_t *ph_app_cassandra_figures(struct ph_db *db)
{
    (void)db;
    return json_null();
}

int ph_app_cassandra_schema(const struct ph_config *config, const struct ph_app_schema_request *request,
                            void (*each)(const char *text, const char *statement, void *ctx), void *ctx,
                            struct ph_error *err)
{
    (void)config;
    (void)request;
    (void)each;
    (void)ctx;
    return refuse(err);
}

int ph_app_cassandra_upgrade_look(const struct ph_config *config, bool allows_use,
                                  enum ph_upgrade_state *out_state, struct ph_upgrade_origin *origin,
                                  struct ph_error *err)
{
    (void)config;
    (void)allows_use;
    (void)origin;
    *out_state = PH_UPGRADE_NO_STORE;
    return refuse(err);
}

int ph_app_cassandra_upgrade_begin(const struct ph_config *config, const struct ph_upgrade_origin *origin,
                                   const struct ph_upgrade_report *report, struct ph_error *err)
{
    (void)config;
    (void)origin;
    (void)report;
    return refuse(err);
}

int ph_app_cassandra_upgrade_finish(const struct ph_config *config, struct ph_error *err)
{
    (void)config;
    return refuse(err);
}

int ph_app_cassandra_key_row(const struct ph_config *config, struct ph_db_key_row *out_row,
                             struct ph_error *err)
{
    (void)config;
    *out_row = (struct ph_db_key_row){0};
    return refuse(err);
}

bool ph_app_cassandra_offer(struct ph_db *db, enum ph_cassandra_profile profile)
{
    (void)db;
    (void)profile;
    return false;
}

int ph_app_cassandra_profile_now(const struct ph_config *config, enum ph_cassandra_profile *out_profile,
                                 struct ph_error *err)
{
    *out_profile = ph_app_cassandra_keyspace(config).profile;
    return refuse(err);
}

int ph_app_cassandra_topology(const struct ph_config *config, struct ph_app_topology *out_topology,
                              struct ph_error *err)
{
    (void)config;
    *out_topology = (struct ph_app_topology){0};
    return refuse(err);
}

int ph_app_cassandra_residency(const struct ph_config *config, struct ph_db *db, struct ph_error *err)
{
    (void)config;
    (void)db;
    return refuse(err);
}

int ph_app_cassandra_check(const struct ph_config *config, struct ph_error *err)
{
    (void)config;
    return refuse(err);
}

int ph_app_cassandra_separator(const struct ph_config *config, bool *out_is_slash, struct ph_error *err)
{
    (void)config;
    *out_is_slash = false;
    return refuse(err);
}

int ph_app_reader_open(const struct ph_config *config, struct ph_app_reader **out_reader,
                       struct ph_error *err)
{
    (void)config;
    *out_reader = NULL;
    return refuse(err);
}

void ph_app_reader_close(struct ph_app_reader **reader)
{
    *reader = NULL;
}

bool ph_app_reader_has(const struct ph_app_reader *reader, const char *table, const char *column)
{
    (void)reader;
    (void)table;
    (void)column;
    return false;
}

json_t *ph_app_reader_foreign_tables(const struct ph_app_reader *reader)
{
    (void)reader;
    return json_array();
}

int ph_app_reader_has_comment(struct ph_app_reader *reader, const char *table, bool *out_has,
                              struct ph_error *err)
{
    (void)reader;
    (void)table;
    (void)err;
    *out_has = false;
    return PH_OK;
}

int ph_app_reader_settings(struct ph_app_reader *reader, ph_app_reader_each *each, void *ctx,
                           struct ph_error *err)
{
    return ph_app_reader_select(reader, NULL, each, ctx, err);
}

int ph_app_reader_select(struct ph_app_reader *reader, const struct ph_app_select *select,
                         ph_app_reader_each *each, void *ctx, struct ph_error *err)
{
    (void)reader;
    (void)select;
    (void)each;
    (void)ctx;
    return refuse(err);
}
