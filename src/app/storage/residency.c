/* SPDX-License-Identifier: Apache-2.0 */
#include "app/storage/residency.h"

#include <stdio.h>
#include <string.h>

#include "base/local.h"

bool ph_residency_allows(const struct ph_config_cassandra *section, const char *datacenter)
{
    for (unsigned i = 0; i < section->allowed_datacenters_count; i++) {
        if (strcmp(section->allowed_datacenters[i], datacenter) == 0) {
            return true;
        }
    }
    return section->allowed_datacenters_count == 0;
}

int ph_residency_check_name(const struct ph_config_cassandra *section, const char *source,
                            const char *datacenter, struct ph_error *err)
{
    return ph_residency_allows(section, datacenter)
               ? PH_OK
               : ph_fail(err, PH_EINVALID, "%.100s: datacenter %.64s is not in cassandra.allowed_datacenters",
                         source, datacenter);
}

int ph_residency_check_replication(const struct ph_config_cassandra *section,
                                   const struct ph_app_topology *topology, struct ph_error *err)
{
    if (section->allowed_datacenters_count == 0) {
        return PH_OK;
    }
    if (topology->is_simple || topology->count == 0) {
        return ph_fail(err, PH_EINVALID,
                       "keyspace %.48s may have replicas in any datacenter: cassandra.allowed_datacenters "
                       "needs NetworkTopologyStrategy",
                       section->keyspace);
    }
    if (topology->has_more) {
        return ph_fail(
            err, PH_EINVALID,
            "keyspace %.48s has more than %d datacenters, too many for cassandra.allowed_datacenters",
            section->keyspace, PH_APP_DATACENTERS_MAX);
    }
    char source[96];
    (void)snprintf(source, sizeof source, "the replication of keyspace %.48s", section->keyspace);
    for (size_t i = 0; i < topology->count; i++) {
        if (topology->list[i].copies > 0) {
            PH_TRY(ph_residency_check_name(section, source, topology->list[i].name, err));
        }
    }
    return PH_OK;
}

/* ADDRESS has a port, which a contact point may leave out. */
static bool is_contact_point(const struct ph_config_cassandra *section, const char *address)
{
    for (unsigned i = 0; i < section->contact_points_count; i++) {
        const size_t len = strlen(section->contact_points[i]);
        if (strncmp(address, section->contact_points[i], len) == 0 &&
            (address[len] == '\0' || address[len] == ':')) {
            return true;
        }
    }
    return false;
}

int ph_residency_check_nodes(const struct ph_config_cassandra *section, const struct ph_cql_node *nodes,
                             size_t count, struct ph_error *err)
{
    for (size_t i = 0; i < count; i++) {
        if (nodes[i].is_asked || is_contact_point(section, nodes[i].address)) {
            char source[96];
            (void)snprintf(source, sizeof source, "the contacted node %.64s", nodes[i].address);
            PH_TRY(ph_residency_check_name(section, source, nodes[i].datacenter, err));
        }
    }
    return PH_OK;
}
