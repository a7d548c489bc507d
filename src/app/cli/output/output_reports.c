/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/output/output_reports.h"

#include "app/cli/output/output.h"
#include "app/command/terminal.h"
#include "base/json.h"
#include "base/local.h"

/* Returns a text, or the texts of an array separated by commas, as a new string. It is "-" if there is no text. */
static json_t *joined(const json_t *value)
{
    PH_LOCAL_BUF(text, SIZE_MAX);
    ph_buf_bytes(&text, ph_bytes_str(json_string_value(value)));
    for (size_t i = 0; i < json_array_size(value); i++) {
        ph_buf_printf(&text, "%s%s", i == 0 ? "" : ",", json_string_value(json_array_get(value, i)));
    }
    return json_string(text.len == 0 ? "-" : ph_buf_cstr(&text));
}

/* Prints PREFIX and the member KEY, unless that is null. */
static void print_member(FILE *out, const char *prefix, const json_t *object, const char *key)
{
    const json_t *value = json_object_get(object, key);
    if (!json_is_null(value)) {
        json_auto_t *text = joined(value);
        fputs(prefix, out);
        ph_terminal_put(out, ph_bytes_str(json_string_value(text)));
    }
}

static void print_list(FILE *out, const json_t *object, const char *key, const char *columns)
{
    json_auto_t *rows = json_deep_copy(json_object_get(object, key));
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);
        for (void *at = json_object_iter(row); at != NULL; at = json_object_iter_next(row, at)) {
            if (!json_is_integer(json_object_iter_value(at))) {
                json_object_iter_set_new(row, at, joined(json_object_iter_value(at)));
            }
        }
    }
    if (json_array_size(rows) > 0) {
        fputc('\n', out);
        ph_output_table(out, columns, rows);
    }
}

/* Returns false if there are no reports of this kind. */
static bool print_totals(FILE *out, const char *title, const char *unit, const json_t *kind)
{
    const long long reports = ph_json_number(kind, "reports");
    if (reports == 0) {
        fprintf(out, "\n%s: no reports\n", title);
        return false;
    }
    fprintf(out, "\n%s: %lld %s", title, reports, reports == 1 ? "report" : "reports");
    print_member(out, " from ", kind, "begin");
    print_member(out, " to ", kind, "end");
    const long long passed = ph_json_number(kind, "passed");
    const long long failed = ph_json_number(kind, "failed");
    fprintf(out, "\n%s: %lld passed, %lld failed", unit, passed, failed);
    if (failed > 0) {
        fprintf(out, " (%.1f%%)", 100 * (double)failed / ((double)passed + (double)failed));
    }
    fputc('\n', out);
    return true;
}

static void print_dmarc(FILE *out, const json_t *dmarc)
{
    if (!print_totals(out, "DMARC", "Messages", dmarc)) {
        return;
    }
    const char *policy = json_string_value(json_object_get(dmarc, "policy"));
    if (policy != NULL) {
        print_member(out, "Policy in the newest report: p=", dmarc, "policy");
        fputc('\n', out);
    }
    if (ph_json_number(dmarc, "failed") > 0) {
        fputs("An enforced policy applies to the failed messages. Fix each failing source that is yours.\n",
              out);
    } else if (ph_json_number(dmarc, "passed") > 0 && policy != NULL && strcasecmp(policy, "none") == 0) {
        fputs("With p=quarantine, none of these messages would have been affected.\n", out);
    }
    print_list(out, dmarc, "sources",
               "failed passed by_spf by_dkim quarantined rejected address from spf_domain dkim_domains");
    print_list(out, dmarc, "reporters", "failed passed reports begin end reporter");
}

void ph_output_reports(FILE *out, const json_t *result)
{
    print_member(out, "Reports about ", result, "domain");
    print_member(out, " in the mail of ", result, "users");
    print_member(out, ", received since ", result, "since");
    print_member(out, " until ", result, "until");
    fputc('\n', out);
    print_dmarc(out, json_object_get(result, "dmarc"));
    const json_t *tls = json_object_get(result, "tls");
    if (print_totals(out, "TLS", "Sessions", tls)) {
        print_list(out, tls, "policies", "failed passed policy domain");
        print_list(out, tls, "failures", "failed policy type mx_host");
        print_list(out, tls, "reporters", "failed passed reports begin end reporter");
    }
    fprintf(out, "\nNot counted: %lld duplicate, %lld about other domains, %zu unreadable\n",
            ph_json_number(result, "duplicates"), ph_json_number(result, "other_domains"),
            json_array_size(json_object_get(result, "unreadable")));
    print_list(out, result, "unreadable", "received user mailbox id file reason");
    if (json_is_true(json_object_get(result, "truncated"))) {
        fputs("\nThere are too many rows or reports, so some were left out. Choose a shorter period.\n", out);
    }
}
