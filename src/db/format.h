/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The number of the stored format. A process opens only a store of this format, and `posthouse schema upgrade` converts the others
 * (upgrade/upgrade.h). SQLite records it as user_version, and a keyspace as a suffix of its profile.
 */
#ifndef PH_DB_FORMAT_H
#define PH_DB_FORMAT_H

enum { PH_DB_FORMAT = 12 };

/* The row of `settings` that exists while an upgrade is unfinished. Only the upgrade opens such a store. */
#define PH_DB_UPGRADE_SETTING "upgrade"

/* Ends each refusal of an older store, and of a configuration that needs converting. */
#define PH_DB_UPGRADE_ADVICE "run `posthouse schema upgrade`"

#endif
