/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The size of the deleted mail that legal holds keep. No limit applies to it, so the operator must learn when it fills the disk.
 * Only a local store is measured: a server does not know the free space of Cassandra or S3.
 *
 * Threads: any. Blocking: one statement for each held user, and none without a hold.
 */
#ifndef PH_ADMIN_HEALTH_HELD_MAIL_H
#define PH_ADMIN_HEALTH_HELD_MAIL_H

#include <pthread.h>

#include "account/address.h"

struct ph_admin;
struct ph_health;

struct ph_held_mail {
    uint64_t bytes;                   /* message sizes, before compression */
    char largest[PH_ADDRESS_MAX + 1]; /* the user who has the most */
    uint64_t largest_bytes;
    bool fills_disk; /* it is more than the free space */
};

/* The last result. It is reused for a hundred times as long as it took to measure. */
struct ph_held_mail_cache {
    pthread_mutex_t lock;
    struct ph_held_mail held;
    uint64_t until_us;
};
struct ph_held_mail_cache *ph_health_held_mail(struct ph_health *health);

/* Returns zeros without a server, and the last result if the store fails. */
struct ph_held_mail ph_held_mail_get(const struct ph_admin *admin);

#endif
