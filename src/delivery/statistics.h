/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How much mail was received, sent, refused, found to be spam and bounced, by hour and by day (UTC), for the site and for each domain.
 *
 * Counting uses only memory. Each server writes its counts to rows of its own, and a reader adds up the rows of all servers.
 * A crash loses the counts since the last write. Nothing is written unless something was counted.
 *
 * Threads: any. Only ph_statistics_count never blocks on the store.
 */
#ifndef PH_DELIVERY_STATISTICS_H
#define PH_DELIVERY_STATISTICS_H

#include "base/log.h"
#include "db/db.h"

/* The order is stored. */
enum ph_statistic {
    PH_STAT_RECEIVED,
    PH_STAT_SENT,
    PH_STAT_REFUSED,
    PH_STAT_SPAM,
    PH_STAT_BOUNCED,
    PH_STAT_COUNT
};
enum { PH_STATISTICS_HOURS = 24, PH_STATISTICS_DAYS = 30 };

struct ph_deliveries;
struct ph_statistics;

/* SERVER is copied. It must be the same after a restart, and differ between the servers of a store. */
struct ph_statistics *ph_statistics_new(struct ph_db *db, const struct ph_clock *clock,
                                        const struct ph_log *log, const char *server);
/* Writes the remaining counts first. */
void ph_statistics_free(struct ph_statistics **statistics);
struct ph_statistics *ph_deliveries_statistics(const struct ph_deliveries *deliveries);

/* Starts the thread that writes every ten minutes. */
int ph_statistics_start(struct ph_statistics *statistics, struct ph_error *err) PH_MUST_USE;
/* After a failure, the next call writes the same counts again. */
int ph_statistics_write(struct ph_statistics *statistics, struct ph_error *err) PH_MUST_USE;

/* Adds COUNT for the site, and for DOMAIN unless it is empty. DOMAIN is canonical and local: a client must not be able to invent it.
 * The key of a tenure (account/domain_tenure.h) counts both for itself and for its domain. */
void ph_statistics_count(struct ph_statistics *statistics, struct ph_bytes domain,
                         enum ph_statistic statistic, unsigned count);

struct ph_statistics_period {
    int64_t start_ms; /* Unix time */
    uint64_t counts[PH_STAT_COUNT];
};

/* The last period of each list is the current one. */
struct ph_statistics_report {
    struct ph_statistics_period hours[PH_STATISTICS_HOURS];
    struct ph_statistics_period days[PH_STATISTICS_DAYS];
};

/* Adds up the canonical DOMAINS, which are separated by spaces; without any, it reads the site's counts. */
int ph_statistics_read(struct ph_statistics *statistics, struct ph_bytes domains,
                       struct ph_statistics_report *out_report, struct ph_error *err) PH_MUST_USE;

#endif
