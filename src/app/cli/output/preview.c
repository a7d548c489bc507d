/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/output/preview.h"

#include "app/cli/output/output.h"
#include "app/cli/transfer/remote.h"
#include "app/command/input.h"
#include "app/command/terminal.h"
#include "app/storage/channel.h"
#include "base/local.h"
#include "base/plural.h"

enum { ROWS_SHOWN = 20 };

struct preview {
    json_t *rows;
    size_t mailboxes;
};

static int take_item(void *ctx, json_t *item, struct ph_error *err)
{
    struct preview *preview = ctx;
    (void)err;
    if (json_integer_value(json_object_get(item, "messages")) > 0 && ++preview->mailboxes <= ROWS_SHOWN) {
        json_array_append(preview->rows, item);
    }
    return PH_OK;
}

static void print_totals(const struct preview *preview, const json_t *result)
{
    const long long count = json_integer_value(json_object_get(result, "expired"));
    if (preview->mailboxes > ROWS_SHOWN) {
        fputs("... (--dry-run lists all)\n", stderr);
    }
    fprintf(stderr, "%s (%lld bytes) in %s would be deleted.\n", PH_PLURAL(count, "message"),
            (long long)json_integer_value(json_object_get(result, "bytes")),
            PH_PLURAL(preview->mailboxes, "mailbox"));
}

static void print_preview(const struct ph_cli_call *call, const struct preview *preview, const json_t *result)
{
    const char *notice = json_string_value(json_object_get(result, "notice"));
    const char *warning = json_string_value(json_object_get(result, "warning"));
    if (preview->mailboxes > 0) {
        ph_output_readable_table(stderr, call->command->columns, preview->rows);
    }
    if (notice == NULL) {
        print_totals(preview, result);
    } else {
        ph_terminal_put_lines(stderr, ph_bytes_str(notice));
        fputc('\n', stderr);
    }
    if (warning != NULL) {
        ph_terminal_printf(stderr, "posthouse: warning: %s\n", warning);
    }
}

/* A channel leaves the process its identity, which the audit log needs for the real run. */
static int show(const struct ph_cli_call *call, const struct ph_config *config, struct ph_error *err)
{
    struct preview preview = {.rows = json_array()};
    const struct ph_admin_sink sink = {.ctx = &preview, .item = take_item};
    struct ph_channel *channel = NULL;
    json_t *answer = NULL;
    json_t *arguments = json_pack("{s:b, s:s*}", "dry-run", true, "rate",
                                  ph_op_argument(call->command, "rate") == NULL ? NULL : "0");
    int result = ph_cli_put_arguments(call, config, arguments, err);
    result = result == PH_OK ? ph_channel_open(config, &channel, err) : result;
    if (result == PH_OK) {
        fputs("Counting messages...\n", stderr);
        result =
            ph_channel_ask(channel, call->command->name, json_incref(arguments), NULL, &sink, &answer, err);
        ph_channel_close(&channel);
    }
    if (result == PH_OK) {
        print_preview(call, &preview, answer);
    }
    json_decref(answer);
    json_decref(arguments);
    json_decref(preview.rows);
    return result;
}

int ph_preview_confirm(const struct ph_cli_call *call, const struct ph_config *config, struct ph_error *err)
{
    PH_TRY(call->command->shows_preview && ph_input_will_ask(call) ? show(call, config, err) : PH_OK);
    return ph_input_confirm(call, err);
}

static int ignore_item(void *ctx, json_t *item, struct ph_error *err)
{
    (void)ctx;
    (void)item;
    (void)err;
    return PH_OK;
}

void ph_preview_warn_of_retention(struct ph_channel *channel, const char *name)
{
    const struct ph_admin_sink sink = {.item = ignore_item};
    struct ph_error ignored = {0};
    json_auto_t *answer = NULL;
    const int result =
        ph_channel_ask(channel, "retention preview", json_pack("{s:o}", "name", ph_cli_text(name)), NULL,
                       &sink, &answer, &ignored);
    const json_int_t count = result == PH_OK ? json_integer_value(json_object_get(answer, "waiting")) : 0;
    if (count > 0) {
        ph_terminal_printf(stderr,
                           "posthouse: warning: %s: retention rules will delete %s after "
                           "a grace period; see `posthouse retention preview`\n",
                           name, PH_PLURAL(count, "recently stored message"));
    }
}
