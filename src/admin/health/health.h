/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whether a running server can do its work, component by component: for a load balancer, a supervisor, a person.
 *
 * unhealthy: mail would be refused now, and another server may do better. degraded: it serves, and somebody should look.
 * What all servers of a cluster have in common, such as a certificate that has expired, is never unhealthy: to take all of
 * them out of service helps nobody.
 *
 * A result is kept for a second and whoever asks meanwhile gets it, so that many probes cost what one costs. What may
 * block runs on threads of its own; where it has not answered after five seconds, that is the answer, at once for whoever
 * asks later.
 *
 * Threads: any. Blocking: up to five seconds.
 */
#ifndef PH_ADMIN_HEALTH_H
#define PH_ADMIN_HEALTH_H

#include <stdbool.h>
#include <stdint.h>

#include "base/error.h"

struct ph_admin;
struct ph_client_ca;
struct ph_health;

enum ph_health_status { PH_HEALTHY, PH_DEGRADED, PH_UNHEALTHY };
const char *ph_health_status_name(enum ph_health_status status);

struct ph_health_finding {
    const char *component;
    enum ph_health_status status;
    char cause[320]; /* empty where there is nothing to say */
    bool is_absent;  /* the component is not in use now, and is not reported */
};

struct ph_health_options {
    const struct ph_admin *admin; /* of a server: it has a pool */
    const char *hostname;         /* whose row in the store is written */
    const char *local_datacenter; /* of Cassandra; "" without */
    unsigned connections_max;
    unsigned hash_queue_max;
    struct ph_client_ca *const *client_cas; /* of the listeners; an item may be NULL */
    unsigned client_ca_count;
    /* NULL, or compares the cluster with the allowed datacenters: PH_EINVALID if they differ. It may block. */
    int (*check_residency)(void *ctx, struct ph_error *err);
    void *ctx;
};

/* OPTIONS are copied, what they point to is borrowed. */
int ph_health_new(const struct ph_health_options *options, struct ph_health **out_health,
                  struct ph_error *err) PH_MUST_USE;
/* Waits for what runs. Before the layers are closed. */
void ph_health_free(struct ph_health **health);

/* The check of the disk alone, for whoever has no server: whether DIRECTORY has room for messages of that size. FINDING says healthy before. */
void ph_health_disk(const char *directory, uint64_t message_max_bytes, struct ph_health_finding *finding);

enum { PH_HEALTH_MAX = 16 };
/* Looks at COMPONENT, or at all (NULL). Returns how many findings there are: 0 where there is no such component. */
unsigned ph_health_look(struct ph_health *health, const char *component,
                        struct ph_health_finding out_findings[PH_HEALTH_MAX]);

#endif
