/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the tables of the configured keyspace without opening it as a store, so it works on a keyspace that only Apache
 * James has used. It sends only SELECT statements. All functions block.
 */
#ifndef PH_APP_CASSANDRA_READER_H
#define PH_APP_CASSANDRA_READER_H

#include <jansson.h>

#include "app/config/config.h"

struct ph_app_reader;

/* Receives one row as Cassandra's SELECT JSON gives it: members in lower case, a blob as "0x...", a null as null. ROW is
 * borrowed. Returns false to end the read. */
typedef bool ph_app_reader_each(json_t *row, void *ctx);

/* SELECT JSON columns FROM table [WHERE where]. Each ? in `where` takes the next of `values`, and must be of type text. */
struct ph_app_select {
    const char *table;
    const char *columns;
    const char *where;     /* NULL: the whole table */
    const char *values[4]; /* ends at the first NULL */
    size_t rows_max;       /* 0: no limit */
    bool wants_quorum;     /* of this datacenter, instead of one replica */
};

/* Connects and reads the names of the tables and columns. A keyspace that does not exist has none. */
int ph_app_reader_open(const struct ph_config *config, struct ph_app_reader **out_reader,
                       struct ph_error *err) PH_MUST_USE;
void ph_app_reader_close(struct ph_app_reader **reader);

/* Names are in lower case. COLUMN NULL asks for the table alone. */
bool ph_app_reader_has(const struct ph_app_reader *reader, const char *table, const char *column);

/* Returns a new array with the names of the tables that Posthouse creates in no keyspace. */
json_t *ph_app_reader_foreign_tables(const struct ph_app_reader *reader);

/* Sets *OUT_HAS to whether the table exists and has a comment. */
int ph_app_reader_has_comment(struct ph_app_reader *reader, const char *table, bool *out_has,
                              struct ph_error *err) PH_MUST_USE;

/* Calls EACH with "name" and "value" for every setting of the node that answers. */
int ph_app_reader_settings(struct ph_app_reader *reader, ph_app_reader_each *each, void *ctx,
                           struct ph_error *err) PH_MUST_USE;

/* Calls EACH for every row, holding one page in memory. EACH may start another read. */
int ph_app_reader_select(struct ph_app_reader *reader, const struct ph_app_select *select,
                         ph_app_reader_each *each, void *ctx, struct ph_error *err) PH_MUST_USE;

#endif
