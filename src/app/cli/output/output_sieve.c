/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/output/output_sieve.h"

#include <stdbool.h>

#include "app/command/terminal.h"
#include "base/json.h"
#include "base/plural.h"

static void print_text(FILE *out, const json_t *object, const char *key)
{
    ph_terminal_put(out, ph_bytes_str(json_string_value(json_object_get(object, key))));
}

void ph_output_sieve_trace(FILE *out, const json_t *result)
{
    const json_t *trace = json_object_get(result, "trace");
    const json_t *actions = json_object_get(result, "actions");
    fputs("Trace:\n", out);
    for (size_t i = 0; i < json_array_size(trace); i++) {
        const json_t *step = json_array_get(trace, i);
        fputs("  ", out);
        print_text(out, step, "script");
        fprintf(out, ":%-4lld %*s", ph_json_number(step, "line"), 2 * (int)ph_json_number(step, "depth"), "");
        print_text(out, step, "text");
        fputc('\n', out);
    }
    if (ph_json_number(result, "omitted_steps") > 0) {
        fprintf(out, "  ... and %lld more steps\n", ph_json_number(result, "omitted_steps"));
    }
    if (json_is_string(json_object_get(result, "error"))) {
        fputs("Runtime error:\n  ", out);
        print_text(out, result, "error");
        fputc('\n', out);
    }
    fputs("Actions:\n", out);
    for (size_t i = 0; i < json_array_size(actions); i++) {
        fputs("  ", out);
        print_text(out, json_array_get(actions, i), "text");
        if (json_object_get(json_array_get(actions, i), "warning") != NULL) {
            fputs("  # ", out);
            print_text(out, json_array_get(actions, i), "warning");
        }
        fputc('\n', out);
    }
}

void ph_output_sieve_totals(FILE *out, const json_t *result)
{
    fprintf(out, "%s: %lld moved, %lld copied, %lld flagged, %lld discarded, %lld failed%s\n",
            PH_PLURAL(ph_json_number(result, "messages"), "message"), ph_json_number(result, "moved"),
            ph_json_number(result, "copied"), ph_json_number(result, "flagged"),
            ph_json_number(result, "discarded"), ph_json_number(result, "failed"),
            json_is_true(json_object_get(result, "dry_run")) ? " (dry run: nothing was changed)" : "");
}
