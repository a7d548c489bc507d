/* SPDX-License-Identifier: Apache-2.0 */
/* `search --delete`. It deletes by the ids that were listed, and never searches again, so mail that has arrived since stays. */
#include <inttypes.h>

#include "admin/operations/mail/search.h"
#include "app/cli/search/search.h"
#include "app/command/input.h"
#include "base/local.h"

struct outcomes {
    json_t *held;
    json_t *missing;
};

void ph_search_select(struct ph_search_run *run, const json_t *items)
{
    json_auto_t *selected = json_array();
    for (size_t i = 0; i < json_array_size(items); i++) {
        json_t *item = json_array_get(items, i);
        if (json_is_true(json_object_get(item, "journal")) && json_object_get(item, "error") == NULL &&
            json_object_get(run->named, ph_search_text(item, "user")) == NULL) {
            json_array_append_new(run->spared, ph_search_name(item, ph_search_text(item, "id")));
        } else {
            json_array_append(selected, item);
        }
    }
    json_auto_t *batches = ph_search_batches(selected, PH_SEARCH_BATCH_MAX);
    json_array_extend(run->batches, batches);
}

static uint64_t count_selected(const struct ph_search_run *run)
{
    return run->matches - json_array_size(run->spared);
}

static void report_spared(struct ph_search_run *run)
{
    json_object_set(run->summary, "journal", run->spared);
    if (ph_cli_has(run->call, PH_CLI_JSON) || json_array_size(run->spared) == 0) {
        return;
    }
    for (size_t i = 0; i < json_array_size(run->spared); i++) {
        ph_search_print_remark(json_array_get(run->spared, i), "this journal copy stays");
    }
    fprintf(stderr, "Journal copies that stay: %zu. To delete them, name their account with --user.\n",
            json_array_size(run->spared));
}

static void report_dry_run(struct ph_search_run *run)
{
    json_object_set_new(run->summary, "to_delete", json_integer((json_int_t)count_selected(run)));
    if (!ph_cli_has(run->call, PH_CLI_JSON)) {
        fprintf(stderr, "Dry run; nothing was changed. Messages to delete: %" PRIu64 "\n",
                count_selected(run));
    }
}

static int confirm(const struct ph_search_run *run, struct ph_error *err)
{
    if (count_selected(run) == 0 || ph_cli_has(run->call, PH_CLI_YES)) {
        return PH_OK;
    }
    fprintf(stderr, "This permanently deletes the listed messages, also from the vaults. Messages: %" PRIu64,
            count_selected(run));
    return ph_input_continue(err);
}

static int delete_batch(struct ph_search_run *run, const json_t *batch, struct outcomes *outcomes,
                        struct ph_error *err)
{
    json_auto_t *items = json_array();
    const int result = ph_search_ask(run, "search delete", batch, items, NULL, err);
    for (size_t i = 0; i < json_array_size(items); i++) {
        const json_t *item = json_array_get(items, i);
        const char *outcome = ph_search_text(item, "outcome");
        if (strcmp(outcome, "deleted") == 0) {
            run->deleted++;
        } else {
            json_array_append_new(strcmp(outcome, "held") == 0 ? outcomes->held : outcomes->missing,
                                  ph_search_name(batch, ph_search_text(item, "id")));
        }
    }
    return result;
}

static void print_outcomes(const struct ph_search_run *run, const struct outcomes *outcomes)
{
    for (size_t i = 0; i < json_array_size(outcomes->held); i++) {
        ph_search_print_remark(json_array_get(outcomes->held, i),
                               "a legal hold keeps it in the vault, from which the user can restore it");
    }
    for (size_t i = 0; i < json_array_size(outcomes->missing); i++) {
        ph_search_print_remark(json_array_get(outcomes->missing, i),
                               "it was moved or deleted after the search; search again to be sure");
    }
    fprintf(stderr, "Deleted permanently: %lld, kept in a vault by a hold: %zu, no longer there: %zu\n",
            (long long)run->deleted, json_array_size(outcomes->held), json_array_size(outcomes->missing));
}

int ph_search_delete(struct ph_search_run *run, struct ph_error *err)
{
    if (run->not_exported > 0) {
        return ph_fail(err, PH_EINVALID,
                       "nothing was deleted, because %" PRIu64 " matching messages could not be exported",
                       run->not_exported);
    }
    report_spared(run);
    if (ph_cli_has(run->call, PH_CLI_DRY_RUN)) {
        report_dry_run(run);
        return PH_OK;
    }
    PH_TRY(confirm(run, err));
    struct outcomes outcomes = {.held = json_array(), .missing = json_array()};
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < json_array_size(run->batches); i++) {
        result = delete_batch(run, json_array_get(run->batches, i), &outcomes, err);
        ph_search_print_progress(run);
    }
    ph_search_clear_progress(run);
    if (!ph_cli_has(run->call, PH_CLI_JSON)) {
        print_outcomes(run, &outcomes);
    }
    json_object_update_new(run->summary, json_pack("{s:I, s:o, s:o}", "deleted", (json_int_t)run->deleted,
                                                   "held", outcomes.held, "missing", outcomes.missing));
    if (result == PH_OK) {
        ph_search_print_not_searched(run, true);
    }
    return result;
}
