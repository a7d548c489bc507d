/* SPDX-License-Identifier: Apache-2.0 */
/* Takes the place of values_cassandra.c in a build without the Cassandra store. */
#include "upgrade/values-private.h"

int ph_values_bind_cassandra(struct ph_values_scan *scan, struct ph_error *err)
{
    (void)scan;
    return ph_fail(err, PH_EINVALID, "this program was built without the Cassandra store");
}
