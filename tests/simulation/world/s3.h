/* SPDX-License-Identifier: Apache-2.0 */
/* The simulated S3 service: one strongly consistent bucket, which both datacenters reach even while their link is cut. */
#ifndef SIM_WORLD_S3_H
#define SIM_WORLD_S3_H

#include "simulation/world/world.h"

#define SIM_S3_ENDPOINT "http://s3.invalid"
#define SIM_S3_BUCKET "mail"
/* A write without a response is applied within this time, or never. */
#define SIM_S3_LATEST_WRITE (20 * SIM_SECOND)

struct sim_object {
    const char *key;
    struct ph_bytes content;
    int64_t written;
};

struct sim_s3 {
    uint64_t is_used;                    /* the site's option */
    unsigned timeout_faults;             /* while there is one, half of the requests get no response */
    unsigned outages[SIM_DATACENTERS];   /* while there is one, that datacenter's requests fail */
    PH_ARRAY(struct sim_object) objects; /* by key */
};

extern struct sim_s3 sim_s3;

#endif
