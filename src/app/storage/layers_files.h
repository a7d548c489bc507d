/* SPDX-License-Identifier: Apache-2.0 */
/* For layers.c. The other checks of layers_files.c are declared in layers.h. */
#ifndef PH_APP_LAYERS_FILES_H
#define PH_APP_LAYERS_FILES_H

#include "app/storage/layers.h"

/* Returns PH_EUNAVAILABLE if a restore is unfinished, or if opening the store would create a database in place of a lost one. */
int ph_layers_check_files(const struct ph_layers *layers, struct ph_error *err) PH_MUST_USE;

/*
 * Each machine of a cluster has a configuration file of its own, which the keyspace knows nothing about. An empty file in data_dir
 * says that it is a file for this format (db/format.h). The first function returns PH_EINVALID for a used data_dir that lacks this marker.
 */
int ph_layers_check_machine(const struct ph_config *config, struct ph_error *err) PH_MUST_USE;
int ph_layers_mark_machine(const struct ph_config *config, struct ph_error *err) PH_MUST_USE;

#endif
