/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Adds the MIME properties (mime/james_properties.h) to the rows of messageV3 that lack them. Apache James shows such a message as
 * plain text. A message counts as repaired only after its row was read back.
 *
 * It may run on several nodes concurrently.
 */
#ifndef PH_TASK_FIX_PROPERTIES_H
#define PH_TASK_FIX_PROPERTIES_H

#include "task/repair/repair.h"

extern const struct ph_repair ph_repair_properties;

#endif
