/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The schema of whichever store the configuration names: what it lacks, and adding it.
 */
#ifndef PH_APP_SCHEMA_H
#define PH_APP_SCHEMA_H

#include "app/storage/cassandra.h"

/* As ph_app_cassandra_schema. A store in SQLite is made by the first start, so CREATE is PH_EINVALID there, and so is
 * the CHECK of another format. app/storage/upgrade.h converts formats. */
int ph_app_schema(const struct ph_config *config, const struct ph_app_schema_request *request,
                  void (*each)(const char *text, const char *statement, void *ctx), void *ctx,
                  struct ph_error *err) PH_MUST_USE;
/* The same, but checks the configured key first, and gives it to a keyspace that is new. */
int ph_app_schema_with_key(const struct ph_config *config, struct ph_app_schema_request request,
                           void (*each)(const char *text, const char *statement, void *ctx), void *ctx,
                           struct ph_error *err) PH_MUST_USE;

/* Reads whether the existing store was created with the separator '/'. */
int ph_app_store_separator(const struct ph_config *config, bool *out_is_slash,
                           struct ph_error *err) PH_MUST_USE;

#endif
