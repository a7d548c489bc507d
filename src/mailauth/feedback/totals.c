/* SPDX-License-Identifier: Apache-2.0 */
/* Until the end, each list is a JSON object that maps the identifying members of a row, serialized, to the row. */
#include "mailauth/feedback/totals.h"

#include "base/json.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/rfc3339.h"
#include "mailauth/names.h"

enum { REPORTS_MAX = 100000 };

struct ph_feedback_totals {
    const char *domain;
    json_t *result;
    json_t *kinds[PH_FEEDBACK_KINDS]; /* members of the result */
    json_t *seen;                     /* a set of reports */
    uint64_t policy_end;              /* of the newest report that gave the DMARC policy */
};

struct ph_feedback_totals *ph_feedback_totals_new(const char *domain)
{
    struct ph_feedback_totals *totals = ph_zalloc(sizeof *totals);
    totals->domain = domain;
    totals->seen = json_object();
    totals->kinds[PH_FEEDBACK_DMARC] = json_pack(
        "{s:i, s:n, s:n, s:n, s:i, s:i, s:i, s:i, s:{}, s:{}}", "reports", 0, "begin", "end", "policy",
        "passed", 0, "failed", 0, "quarantined", 0, "rejected", 0, "sources", "reporters");
    totals->kinds[PH_FEEDBACK_TLS] =
        json_pack("{s:i, s:n, s:n, s:i, s:i, s:{}, s:{}, s:{}}", "reports", 0, "begin", "end", "passed", 0,
                  "failed", 0, "policies", "failures", "reporters");
    totals->result = json_pack("{s:o, s:o, s:[], s:i, s:i, s:b}", "dmarc", totals->kinds[PH_FEEDBACK_DMARC],
                               "tls", totals->kinds[PH_FEEDBACK_TLS], "unreadable", "duplicates", 0,
                               "other_domains", 0, "truncated", 0);
    return totals;
}

void ph_feedback_totals_free(struct ph_feedback_totals **totals)
{
    if (*totals != NULL) {
        json_decref((*totals)->result);
        json_decref((*totals)->seen);
        free(*totals);
        *totals = NULL;
    }
}

/* ---- Rows ---- */

/* ROW may be NULL. */
static void add(json_t *row, const char *key, uint32_t count)
{
    const json_int_t sum = ph_json_number(row, key);
    if (row != NULL) {
        json_object_set_new(row, key, json_integer(sum > INT64_MAX - count ? INT64_MAX : sum + count));
    }
}

static bool has_space(struct ph_feedback_totals *totals, size_t count, size_t max)
{
    if (count >= max) {
        json_object_set_new(totals->result, "truncated", json_true());
    }
    return count < max;
}

/* Finds or adds the row that has the members of IDENTITY, whose reference it takes. Returns NULL if the list is full. */
static json_t *find_row(struct ph_feedback_totals *totals, json_t *kind, const char *list_name,
                        json_t *identity)
{
    json_t *list = json_object_get(kind, list_name);
    char *key = json_dumps(identity, JSON_COMPACT);
    json_t *row = json_object_get(list, key);
    if (row == NULL && has_space(totals, json_object_size(list), PH_FEEDBACK_LIST_MAX)) {
        json_object_set(list, key, identity);
        row = json_object_get(list, key);
    }
    free(key);
    json_decref(identity);
    return row;
}

/* Moves the time KEY of ROW to SECONDS if that is earlier (DIRECTION -1) or later (1). */
static void extend(json_t *row, const char *key, uint64_t seconds, int direction)
{
    char text[PH_RFC3339_BYTES];
    ph_rfc3339_format((int64_t)seconds * 1000, 0, text);
    const char *known = json_string_value(json_object_get(row, key));
    if (known == NULL || (direction < 0 ? strcmp(text, known) < 0 : strcmp(text, known) > 0)) {
        json_object_set_new(row, key, json_string(text));
    }
}

static void count_report(json_t *row, const struct ph_feedback *report)
{
    if (row != NULL) {
        add(row, "reports", 1);
        extend(row, "begin", report->begin, -1);
        extend(row, "end", report->end, 1);
    }
}

static void count_results(json_t *row, uint32_t passed, uint32_t failed)
{
    add(row, "passed", passed);
    add(row, "failed", failed);
}

/* ---- Reports ---- */

static void count_record(json_t *row, const struct ph_feedback_record *record)
{
    const bool has_passed = record->is_spf_aligned || record->is_dkim_aligned;
    count_results(row, has_passed ? record->messages : 0, has_passed ? 0 : record->messages);
    add(row, "quarantined", record->is_quarantined ? record->messages : 0);
    add(row, "rejected", record->is_rejected ? record->messages : 0);
}

static void add_dmarc(struct ph_feedback_totals *totals, const struct ph_feedback *report, json_t *reporter)
{
    json_t *dmarc = totals->kinds[PH_FEEDBACK_DMARC];
    if (strcmp(report->domain, totals->domain) == 0 && report->dmarc_policy[0] != '\0' &&
        report->end > totals->policy_end) {
        totals->policy_end = report->end;
        json_object_set_new(dmarc, "policy", json_string(report->dmarc_policy));
    }
    count_record(reporter, &(struct ph_feedback_record){0});
    for (size_t i = 0; i < report->records.count; i++) {
        const struct ph_feedback_record *record = &report->records.items[i];
        json_t *signers = json_array();
        for (unsigned at = 0; at < record->dkim_domain_count; at++) {
            json_array_append_new(signers, json_string(record->dkim_domains[at]));
        }
        json_t *source =
            find_row(totals, dmarc, "sources",
                     json_pack("{s:s, s:s, s:s, s:o}", "address", record->address, "from", record->from,
                               "spf_domain", record->spf_domain, "dkim_domains", signers));
        count_record(dmarc, record);
        count_record(reporter, record);
        count_record(source, record);
        add(source, "by_spf", record->is_spf_aligned ? record->messages : 0);
        add(source, "by_dkim", record->is_dkim_aligned ? record->messages : 0);
    }
}

static void add_tls_policy(struct ph_feedback_totals *totals, const struct ph_feedback_policy *policy,
                           json_t *reporter)
{
    json_t *tls = totals->kinds[PH_FEEDBACK_TLS];
    json_t *row = find_row(totals, tls, "policies",
                           json_pack("{s:s, s:s}", "domain", policy->domain, "policy", policy->type));
    count_results(tls, policy->successful, policy->failed);
    count_results(reporter, policy->successful, policy->failed);
    count_results(row, policy->successful, policy->failed);
    for (size_t i = 0; i < policy->failure_count; i++) {
        const struct ph_feedback_failure *failure = &policy->failures[i];
        row = find_row(totals, tls, "failures",
                       json_pack("{s:s, s:s, s:s}", "type", failure->type, "mx_host", failure->mx_host,
                                 "policy", policy->type));
        add(row, "failed", failure->sessions);
    }
}

/* Returns the first domain of REPORT that is ours, or NULL. */
static const char *our_domain(const struct ph_feedback_totals *totals, const struct ph_feedback *report)
{
    for (size_t i = 0; i < report->policies.count; i++) {
        if (ph_domain_is_within(report->policies.items[i].domain, totals->domain)) {
            return report->policies.items[i].domain;
        }
    }
    return report->policies.count == 0 && ph_domain_is_within(report->domain, totals->domain) ? report->domain
                                                                                              : NULL;
}

/* Some reporters reuse an id for other domains or periods. */
static bool admit(struct ph_feedback_totals *totals, const struct ph_feedback *report, const char *domain)
{
    json_auto_t *identity = json_pack("[i, s, s, s, I]", (int)report->kind, report->reporter, report->id,
                                      domain, (json_int_t)report->begin);
    PH_LOCAL_HEAP char *key = json_dumps(identity, JSON_COMPACT);
    const bool is_duplicate = json_object_get(totals->seen, key) != NULL;
    const bool is_admitted = !is_duplicate && has_space(totals, json_object_size(totals->seen), REPORTS_MAX);
    add(totals->result, "duplicates", is_duplicate ? 1 : 0);
    if (is_admitted) {
        json_object_set_new(totals->seen, key, json_true());
    }
    return is_admitted;
}

void ph_feedback_totals_add(struct ph_feedback_totals *totals, const struct ph_feedback *report)
{
    const char *domain = our_domain(totals, report);
    if (domain == NULL) {
        add(totals->result, "other_domains", 1);
        return;
    }
    if (!admit(totals, report, domain)) {
        return;
    }
    json_t *kind = totals->kinds[report->kind];
    json_t *reporter = find_row(totals, kind, "reporters", json_pack("{s:s}", "reporter", report->reporter));
    count_report(kind, report);
    count_report(reporter, report);
    count_results(reporter, 0, 0);
    if (report->kind == PH_FEEDBACK_DMARC) {
        add_dmarc(totals, report, reporter);
    }
    for (size_t i = 0; i < report->policies.count; i++) {
        if (ph_domain_is_within(report->policies.items[i].domain, totals->domain)) {
            add_tls_policy(totals, &report->policies.items[i], reporter);
        }
    }
}

void ph_feedback_totals_add_unreadable(struct ph_feedback_totals *totals, const char *domain, json_t *item)
{
    json_t *list = json_object_get(totals->result, "unreadable");
    if (domain[0] != '\0' && !ph_domain_is_within(domain, totals->domain)) {
        add(totals->result, "other_domains", 1);
    } else if (has_space(totals, json_array_size(list), PH_FEEDBACK_LIST_MAX)) {
        json_array_append(list, item);
    }
    json_decref(item);
}

/* ---- The result ---- */

struct ranked {
    json_int_t failed;
    json_int_t passed;
    const char *key;
    json_t *row;
};

static int by_failures(const void *a, const void *b)
{
    const struct ranked *left = a;
    const struct ranked *right = b;
    if (left->failed != right->failed) {
        return left->failed > right->failed ? -1 : 1;
    }
    if (left->passed != right->passed) {
        return left->passed > right->passed ? -1 : 1;
    }
    return strcmp(left->key, right->key);
}

static json_t *sorted(json_t *list)
{
    PH_LOCAL_HEAP struct ranked *rows = ph_alloc((json_object_size(list) + 1) * sizeof *rows);
    size_t count = 0;
    const char *key;
    json_t *row;
    json_object_foreach(list, key, row)
    {
        rows[count++] =
            (struct ranked){ph_json_number(row, "failed"), ph_json_number(row, "passed"), key, row};
    }
    qsort(rows, count, sizeof *rows, by_failures);
    json_t *array = json_array();
    for (size_t i = 0; i < count; i++) {
        json_array_append(array, rows[i].row);
    }
    return array;
}

json_t *ph_feedback_totals_finish(struct ph_feedback_totals *totals)
{
    for (unsigned i = 0; i < PH_FEEDBACK_KINDS; i++) {
        json_t *kind = totals->kinds[i];
        for (void *at = json_object_iter(kind); at != NULL; at = json_object_iter_next(kind, at)) {
            if (json_is_object(json_object_iter_value(at))) {
                json_object_iter_set_new(kind, at, sorted(json_object_iter_value(at)));
            }
        }
    }
    return json_incref(totals->result);
}
