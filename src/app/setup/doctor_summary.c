/* SPDX-License-Identifier: Apache-2.0 */
/* The output of `doctor` on a terminal. Findings of several domains are alike if they have the same state and impact. */
#include "app/command/terminal.h"
#include "app/dns/zone.h"
#include "app/setup/doctor.h"

enum { NAMED_DOMAINS_MAX = 3 };

static void print_line(FILE *out, const char *prefix, const char *text)
{
    if (text[0] != '\0') {
        (void)fputs(prefix, out);
        ph_terminal_put(out, ph_bytes_str(text));
        (void)fputc('\n', out);
    }
}

static bool has_same(const json_t *one, const json_t *other, const char *key)
{
    return strcmp(ph_zone_text(one, key), ph_zone_text(other, key)) == 0;
}

/* Reports whether FIRST can stand for OTHER. */
static bool is_alike(const json_t *first, const json_t *other)
{
    return json_object_get(first, "domain") != NULL && json_object_get(other, "domain") != NULL &&
           ph_zone_text(first, "why")[0] != '\0' && !has_same(first, other, "domain") &&
           has_same(first, other, "state") && has_same(first, other, "why");
}

/* Removes the findings that FIRST stands for from REST, and names their domains. */
static void print_alike(FILE *out, const json_t *first, json_t *rest)
{
    json_auto_t *domains = json_object();
    for (size_t i = 0; i < json_array_size(rest);) {
        if (is_alike(first, json_array_get(rest, i))) {
            json_object_set_new(domains, ph_zone_text(json_array_get(rest, i), "domain"), json_true());
            json_array_remove(rest, i);
        } else {
            i++;
        }
    }
    size_t named = 0;
    for (void *at = json_object_iter(domains); at != NULL && named < NAMED_DOMAINS_MAX;
         at = json_object_iter_next(domains, at)) {
        (void)fputs(named++ == 0 ? "         Likewise " : ", ", out);
        ph_terminal_put(out, ph_bytes_str(json_object_iter_key(at)));
    }
    if (json_object_size(domains) > named) {
        (void)fprintf(out, " and %zu more", json_object_size(domains) - named);
    }
    if (named > 0) {
        (void)fputs(": see posthouse doctor DOMAIN\n", out);
    }
}

static void print_findings(FILE *out, const json_t *findings, const char *state, const char *mark)
{
    json_auto_t *rest = json_array();
    for (size_t i = 0; i < json_array_size(findings); i++) {
        if (strcmp(ph_zone_text(json_array_get(findings, i), "state"), state) == 0) {
            json_array_append(rest, json_array_get(findings, i));
        }
    }
    while (json_array_size(rest) > 0) {
        const json_t *finding = json_array_get(rest, 0); /* FINDINGS keeps it alive */
        json_array_remove(rest, 0);
        (void)fprintf(out, "%-8s %s", mark, ph_zone_text(finding, "check"));
        print_line(out, ": ", ph_zone_text(finding, "what"));
        print_line(out, "         ", ph_zone_text(finding, "why"));
        print_line(out, "         -> ", ph_zone_text(finding, "do"));
        print_alike(out, finding, rest);
    }
}

void ph_doctor_print_summary(const struct ph_doctor *doctor, FILE *out)
{
    print_findings(out, doctor->list, "wrong", "PROBLEM");
    print_findings(out, doctor->list, "note", "note");
    const size_t count = json_array_size(doctor->passed);
    for (size_t i = 0; i < count; i++) {
        (void)fprintf(out, "%s%s%s", i == 0 ? "ok       " : ", ",
                      json_string_value(json_array_get(doctor->passed, i)), i + 1 == count ? "\n" : "");
    }
}
