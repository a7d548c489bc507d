/* SPDX-License-Identifier: Apache-2.0 */
/* For layers.c. The other checks of layers_files.c are declared in layers.h. */
#ifndef PH_APP_LAYERS_FILES_H
#define PH_APP_LAYERS_FILES_H

#include "app/storage/layers.h"

/* Returns PH_EUNAVAILABLE if a restore is unfinished, or if opening the store would create a database in place of a lost one. */
int ph_layers_check_files(const struct ph_layers *layers, struct ph_error *err) PH_MUST_USE;

#endif
