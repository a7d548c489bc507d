/* SPDX-License-Identifier: Apache-2.0 */
#include "db/cassandra/agreement.h"

#include <arpa/inet.h>
#include <stdio.h>

#include "base/thread.h"

enum {
    PAUSE_MS = 200,
    POLLS_PER_REPORT = 10 * 1000 / PAUSE_MS,
    BRIEF_POLLS = 30 * 1000 / PAUSE_MS,
    PATIENT_POLLS = 300 * 1000 / PAUSE_MS,
    POLLS_FACTOR = 6, /* the limit while versions keep changing */
    VERSION_BYTES = 16,
    NAMES_BYTES = 120,
};

static _Thread_local struct {
    void (*report)(const char *text, void *ctx);
    void *ctx;
} listener;

void ph_cassandra_report_waits(void (*report)(const char *text, void *ctx), void *ctx)
{
    listener.report = report;
    listener.ctx = ctx;
}

struct versions {
    uint8_t first[VERSION_BYTES];
    bool has_first;
    uint64_t sum;                /* changes when any node's version does */
    char differing[NAMES_BYTES]; /* the nodes that differ from the coordinator; empty: all agree */
};

static void add_name(struct versions *versions, const char *name)
{
    const size_t at = strlen(versions->differing);
    (void)snprintf(versions->differing + at, NAMES_BYTES - at, "%s%s", at > 0 ? ", " : "", name);
}

/* Adds the rows of TEXT: a version, and the address of a peer. */
static void read_versions(struct ph_cql_session *session, const char *text, struct versions *versions)
{
    struct ph_cql_result *found = NULL;
    char error[PH_CQL_ERROR_MAX];
    if (ph_cql_run(session, text, &found, error) != PH_CQL_OK) {
        add_name(versions, "a coordinator that does not respond");
        return;
    }
    for (size_t row = 0; row < ph_cql_result_row_count(found); row++) {
        const uint8_t *ptr;
        size_t len;
        uint64_t start;
        char address[INET6_ADDRSTRLEN] = "an unknown node";
        if (!ph_cql_result_cell(found, row, 0, &ptr, &len) || len != VERSION_BYTES) {
            continue;
        }
        if (!versions->has_first) {
            memcpy(versions->first, ptr, len);
            versions->has_first = true;
        }
        memcpy(&start, ptr, sizeof start);
        versions->sum += start;
        if (memcmp(versions->first, ptr, len) == 0) {
            continue;
        }
        if (ph_cql_result_cell(found, row, 1, &ptr, &len) &&
            (len == sizeof(struct in_addr) || len == sizeof(struct in6_addr))) {
            (void)inet_ntop(len == sizeof(struct in_addr) ? AF_INET : AF_INET6, ptr, address, sizeof address);
        }
        add_name(versions, address);
    }
    ph_cql_result_free(found);
}

/* A remote datacenter can be dozens of schema changes late, so the wait continues while versions change. A node that is down never agrees. */
static struct versions await_versions(struct ph_cql_session *session, unsigned patience)
{
    struct versions versions = {0};
    for (unsigned i = 1, unchanged = 0; i <= POLLS_FACTOR * patience && unchanged < patience; i++) {
        const uint64_t before = versions.sum;
        versions = (struct versions){0};
        read_versions(session, "SELECT schema_version FROM system.local", &versions);
        read_versions(session, "SELECT schema_version, peer FROM system.peers", &versions);
        if (versions.differing[0] == '\0') {
            break;
        }
        if (i % POLLS_PER_REPORT == 0 && listener.report != NULL) {
            char text[2 * NAMES_BYTES];
            (void)snprintf(text, sizeof text, "waiting for schema agreement for %u s; other versions on: %s",
                           i * PAUSE_MS / 1000, versions.differing);
            listener.report(text, listener.ctx);
        }
        unchanged = versions.sum == before ? unchanged + 1 : 0;
        ph_sleep_ms(PAUSE_MS);
    }
    return versions;
}

void ph_cassandra_await_agreement(struct ph_cql_session *session)
{
    (void)await_versions(session, BRIEF_POLLS);
}

static int run(struct ph_cql_session *session, const char *text, struct ph_error *err)
{
    char error[PH_CQL_ERROR_MAX];
    struct ph_cql_result *result = NULL;
    const enum ph_cql_status status = ph_cql_run(session, text, &result, error);
    ph_cql_result_free(result);
    return status == PH_CQL_OK ? PH_OK : ph_cassandra_fail(err, status, true, text, error);
}

int ph_cassandra_define(struct ph_cql_session *session, const char *text, struct ph_error *err)
{
    const int result = run(session, text, err);
    if (result != PH_EUNKNOWN_OUTCOME) {
        return result;
    }
    const struct versions versions = await_versions(session, PATIENT_POLLS);
    if (versions.differing[0] != '\0') {
        return ph_fail(
            err, PH_EBUSY,
            "no schema agreement with %s: check `nodetool describecluster`, and repeat the command",
            versions.differing);
    }
    return strstr(text, " ADD ") != NULL ? result : run(session, text, err);
}
