/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/output/output_status.h"

#include "app/command/terminal.h"
#include "base/json.h"
#include "base/plural.h"

static void print_queue(FILE *out, const json_t *status)
{
    const json_t *queue = json_object_get(status, "queue");
    const char *where = json_object_get(status, "cassandra") == NULL ? "" : " on this server";
    if (queue == NULL) {
        fputs("queue         not in use: this server sends no mail\n", out);
    } else if (ph_json_number(queue, "messages") == 0) {
        fprintf(out, "queue         empty%s\n", where);
    } else {
        fprintf(out, "queue         %s%s: %lld deferred, %lld held\n",
                PH_PLURAL(ph_json_number(queue, "messages"), "message"), where,
                (long long)ph_json_number(queue, "deferred"), (long long)ph_json_number(queue, "held"));
    }
}

static void print_failing_jobs(FILE *out, const json_t *status)
{
    const json_t *jobs = json_object_get(status, "jobs");
    for (size_t i = 0; i < json_array_size(jobs); i++) {
        const json_t *job = json_array_get(jobs, i);
        const json_t *error = json_object_get(job, "last_error");
        if (json_is_true(json_object_get(job, "failing"))) {
            ph_terminal_printf(out, "PROBLEM       background job %s failed at %s: %s\n",
                               ph_json_text(job, "name"), ph_json_text(error, "time"),
                               ph_json_text(error, "message"));
        }
    }
}

/* ---- The summary ---- */

static void print_uptime(FILE *out, json_int_t seconds)
{
    static const struct {
        const char *name;
        json_int_t seconds;
    } units[] = {{"day", 86400}, {"hour", 3600}, {"minute", 60}, {"second", 1}};
    size_t i = 0;
    while (units[i].seconds > 1 && seconds < 2 * units[i].seconds) {
        i++;
    }
    fputs(PH_PLURAL(seconds / units[i].seconds, units[i].name), out);
}

static void print_local_store(FILE *out, const json_t *status)
{
    const json_t *content = json_object_get(status, "content");
    const double mib = (double)ph_json_number(status, "store_bytes") / (1 << 20);
    fprintf(out, "store         %.1f %s in %s\n", mib < 1024 ? mib : mib / 1024, mib < 1024 ? "MiB" : "GiB",
            ph_json_text(status, "data_dir"));
    if (json_is_true(json_object_get(content, "is_broken"))) {
        fputs("PROBLEM       writes are refused because a sync failed\n", out);
    }
    if (ph_json_number(content, "away_segments") > 0) {
        fprintf(out, "PROBLEM       %s missing: that mail cannot be read until the files are restored\n",
                PH_PLURAL(ph_json_number(content, "away_segments"), "segment"));
    }
}

static void print_cluster_store(FILE *out, const json_t *cassandra)
{
    const json_t *nodes = json_object_get(cassandra, "nodes");
    fprintf(out, "store         Cassandra keyspace %s, profile %s\n", ph_json_text(cassandra, "keyspace"),
            ph_json_text(cassandra, "profile"));
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        if (json_is_false(json_object_get(json_array_get(nodes, i), "up"))) {
            fprintf(out, "PROBLEM       node %s is DOWN\n",
                    ph_json_text(json_array_get(nodes, i), "address"));
        }
    }
}

void ph_output_status_summary(FILE *out, const json_t *status)
{
    const json_t *server = json_object_get(status, "server");
    const json_t *cassandra = json_object_get(status, "cassandra");
    if (server == NULL) {
        ph_output_status_details(out, status, false);
        return;
    }
    fputs("server        running for ", out);
    print_uptime(out, ph_json_number(server, "uptime_seconds"));
    fprintf(out, ", version %s, process %lld\n", ph_json_text(status, "version"),
            (long long)ph_json_number(server, "pid"));
    fprintf(out, "connections   %lld now, %lld accepted, %lld refused\n",
            (long long)ph_json_number(server, "connections"), (long long)ph_json_number(server, "accepted"),
            (long long)ph_json_number(server, "refused"));
    print_queue(out, status);
    if (cassandra == NULL) {
        print_local_store(out, status);
    } else {
        print_cluster_store(out, cassandra);
    }
    if (ph_json_text(status, "encryption_key") != NULL) {
        fputs("encryption    on\n", out);
    }
    print_failing_jobs(out, status);
    fputs("\nFor more, run `posthouse status --full` or `posthouse health`.\n", out);
}

/* ---- The details ---- */

static void print_content(FILE *out, const json_t *content)
{
    json_int_t away = ph_json_number(content, "away_segments");
    fprintf(out, "content       %lld segments, %lld bytes, %lld of them live%s\n",
            (long long)ph_json_number(content, "segments"), (long long)ph_json_number(content, "bytes"),
            (long long)ph_json_number(content, "live_bytes"),
            json_is_true(json_object_get(content, "is_broken")) ? "; WRITES ARE REFUSED because a sync failed"
                                                                : "");
    if (away > 0) {
        fprintf(out,
                "missing       %lld segments: their content cannot be read until the files are restored\n",
                (long long)away);
    }
}

static void print_cassandra(FILE *out, const json_t *cassandra)
{
    fprintf(out, "keyspace      %s, profile %s%s\n",
            json_string_value(json_object_get(cassandra, "keyspace")),
            json_string_value(json_object_get(cassandra, "profile")),
            json_is_true(json_object_get(cassandra, "shared_with_james")) ? ", shared with James" : "");
    fprintf(out,
            "requests      %lld, %lld in flight, %lld waiting, %lld refused, %lld timeouts, "
            "%lld LWT timeouts\n",
            (long long)ph_json_number(cassandra, "requests"),
            (long long)ph_json_number(cassandra, "under_way"), (long long)ph_json_number(cassandra, "queued"),
            (long long)ph_json_number(cassandra, "refused"), (long long)ph_json_number(cassandra, "timeouts"),
            (long long)ph_json_number(cassandra, "serial_timeouts"));
    size_t index = 0;
    json_t *node = NULL;
    json_array_foreach(json_object_get(cassandra, "nodes"), index, node)
    {
        const json_t *is_up = json_object_get(node, "up");
        if (json_is_null(is_up)) {
            continue; /* of another datacenter, which this server does not use */
        }
        fprintf(out, "node          %s in %s, %s: %lld requests, %lld errors, mean %lld us",
                json_string_value(json_object_get(node, "address")),
                json_string_value(json_object_get(node, "datacenter")), json_is_true(is_up) ? "up" : "DOWN",
                (long long)ph_json_number(node, "requests"), (long long)ph_json_number(node, "errors"),
                (long long)ph_json_number(node, "mean_us"));
        if (json_object_get(node, "disk_bytes") != NULL) {
            fprintf(out, ", %lld MiB on disk", (long long)(ph_json_number(node, "disk_bytes") >> 20));
        }
        fputc('\n', out);
    }
}

void ph_output_status_details(FILE *out, const json_t *status, bool with_queue)
{
    const json_t *server = json_object_get(status, "server");
    fprintf(out, "version       %s\n", json_string_value(json_object_get(status, "version")));
    fprintf(out, "engine        %s\n", json_string_value(json_object_get(status, "engine")));
    fprintf(out, "data_dir      %s\n", json_string_value(json_object_get(status, "data_dir")));
    if (json_object_get(status, "cassandra") == NULL) {
        fprintf(out, "store         %lld bytes\n", (long long)ph_json_number(status, "store_bytes"));
    }
    const char *key = json_string_value(json_object_get(status, "encryption_key"));
    if (key != NULL) {
        fprintf(out, "encryption    on, with the key %s\n", key);
    }
    if (server == NULL) {
        fprintf(out, "server        not running\n");
        return;
    }
    fprintf(out, "server        running, process %lld, for %lld s\n",
            (long long)ph_json_number(server, "pid"), (long long)ph_json_number(server, "uptime_seconds"));
    fprintf(out, "connections   %lld now, %lld accepted, %lld refused\n",
            (long long)ph_json_number(server, "connections"), (long long)ph_json_number(server, "accepted"),
            (long long)ph_json_number(server, "refused"));
    fprintf(out, "threads       %lld\n", (long long)ph_json_number(server, "threads"));
    const json_t *waiting = json_object_get(status, "waiting");
    fprintf(out, "waiting       %lld writes, %lld password checks\n",
            (long long)ph_json_number(waiting, "plans"), (long long)ph_json_number(waiting, "hashes"));
    if (with_queue) {
        print_queue(out, status);
    }
    const json_t *cassandra = json_object_get(status, "cassandra");
    if (cassandra != NULL) {
        print_cassandra(out, cassandra);
    } else {
        print_content(out, json_object_get(status, "content"));
    }
    print_failing_jobs(out, status);
    fprintf(out, "\n%-40s %12s %10s %12s\n", "STATEMENT", "COUNT", "FAILURES", "MEAN US");
    const char *name = NULL;
    json_t *stats = NULL;
    json_object_foreach(json_object_get(status, "statements"), name, stats)
    {
        json_int_t count = ph_json_number(stats, "count");
        fprintf(out, "%-40s %12lld %10lld %12lld\n", name, (long long)count,
                (long long)ph_json_number(stats, "failures"),
                (long long)(count == 0 ? 0 : ph_json_number(stats, "total_us") / count));
    }
}
