/* SPDX-License-Identifier: Apache-2.0 */
/* `posthouse user export`: writes the users as CSV or JSON. Nothing is written until the list is complete. */
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

#include "app/cli/cli.h"
#include "app/command/check_config.h"
#include "app/command/terminal.h"
#include "app/storage/channel.h"
#include "base/local.h"
#include "base/plural.h"
#include "base/utf8.h"
#include "migrate/format/csv.h"

static const char *const columns[] = {"user",        "password",       "display_name", "suspended",
                                      "quota_bytes", "quota_messages", "scram",        "networks",
                                      "protocols",   "second_factor"};
enum { COLUMN_COUNT = sizeof columns / sizeof columns[0] };

struct export
{
    struct ph_buf text;
    bool is_json;
    size_t count;
};

static void put_cell(const json_t *value, struct ph_buf *out)
{
    if (json_is_string(value)) {
        ph_csv_put_text(ph_bytes_str(json_string_value(value)), out);
    } else if (json_is_boolean(value)) {
        ph_buf_str(out, json_is_true(value) ? "yes" : "no");
    } else if (json_is_integer(value) && json_integer_value(value) == 0) {
        ph_buf_str(out, "zero"); /* 0 means unlimited in the files of other servers */
    } else if (json_is_integer(value)) {
        ph_buf_u64(out, (uint64_t)json_integer_value(value));
    }
}

/* Writes a size with a unit, so that a spreadsheet does not round it to 1.07E+11. */
static void put_size(uint64_t bytes, struct ph_buf *out)
{
    static const char units[] = "BKMGT";
    unsigned unit = 0;
    for (; bytes % 1024 == 0 && units[unit + 1] != '\0'; unit++) {
        bytes /= 1024;
    }
    ph_buf_printf(out, "%ju%c", (uintmax_t)bytes, units[unit]);
}

static int take_user(void *ctx, json_t *item, struct ph_error *err)
{
    struct export *export = ctx;
    if (export->is_json) {
        PH_LOCAL_HEAP char *line = json_dumps(item, JSON_COMPACT);
        ph_buf_printf(&export->text, "%s\n%s", export->count > 0 ? "," : "", line == NULL ? "null" : line);
    }
    for (unsigned i = 0; !export->is_json && i < COLUMN_COUNT; i++) {
        const json_t *value = json_object_get(item, columns[i]);
        if (strcmp(columns[i], "quota_bytes") == 0 && json_integer_value(value) > 0) {
            put_size((uint64_t)json_integer_value(value), &export->text);
        } else {
            put_cell(value, &export->text);
        }
        ph_buf_byte(&export->text, i + 1 < COLUMN_COUNT ? ',' : '\n');
    }
    export->count++;
    return export->text.has_overflowed
               ? ph_fail(err, PH_ELIMIT,
                         "the list is larger than 2 GiB: export one domain at a time with --domain")
               : PH_OK;
}

static int no_octets(void *ctx, struct ph_bytes octets, struct ph_error *err)
{
    (void)ctx;
    (void)octets;
    return ph_fail(err, PH_EBUG, "the response has unexpected content");
}

static int collect(const struct ph_cli_call *call, const struct ph_config *config, struct export *export,
                   struct ph_error *err)
{
    const struct ph_admin_sink sink = {export, take_user, no_octets};
    struct ph_channel *channel = NULL;
    json_t *answer = NULL;
    for (unsigned i = 0; !export->is_json && i < COLUMN_COUNT; i++) {
        ph_buf_printf(&export->text, "%s%c", columns[i], i + 1 < COLUMN_COUNT ? ',' : '\n');
    }
    ph_buf_str(&export->text, export->is_json ? "[" : "");
    json_t *arguments = json_object();
    int result = ph_cli_put_arguments(call, config, arguments, err);
    if (result == PH_OK) {
        result = ph_channel_open(config, &channel, err);
    }
    if (result == PH_OK) {
        result =
            ph_channel_ask(channel, call->command->name, json_incref(arguments), NULL, &sink, &answer, err);
    }
    ph_buf_str(&export->text, export->is_json ? "\n]\n" : "");
    const json_int_t skipped = json_integer_value(json_object_get(answer, "directory_users"));
    if (skipped > 0) {
        ph_terminal_printf(stderr, "posthouse: warning: %s of the LDAP directory %s not exported\n",
                           PH_PLURAL(skipped, "user"), skipped == 1 ? "was" : "were");
    }
    json_decref(answer);
    json_decref(arguments);
    ph_channel_close(&channel);
    return result;
}

/* Excel reads a file as UTF-8 only if it has a byte order mark. */
static bool write_text(const struct export *export, FILE *out)
{
    const bool needs_mark = !export->is_json && !ph_utf8_is_ascii(ph_buf_view(&export->text));
    return fputs(needs_mark ? "\xEF\xBB\xBF" : "", out) != EOF &&
           fwrite(export->text.ptr, 1, export->text.len, out) == export->text.len && fflush(out) == 0;
}

static int write_file(const struct export *export, const char *path, struct ph_error *err)
{
    struct stat info;
    const int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    const bool is_ready = fd >= 0 && fstat(fd, &info) == 0 &&
                          (!S_ISREG(info.st_mode) || (fchmod(fd, 0600) == 0 && ftruncate(fd, 0) == 0));
    FILE *out = is_ready ? fdopen(fd, "w") : NULL;
    const int result = out != NULL && write_text(export, out) && (fsync(fd) == 0 || errno == EINVAL)
                           ? PH_OK
                           : ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot write %.180s", path);
    if (out != NULL) {
        (void)fclose(out);
    } else if (fd >= 0) {
        close(fd);
    }
    return result;
}

int ph_cli_user_export(const struct ph_cli_call *call)
{
    struct ph_config *config = NULL;
    const int code = ph_cli_load_config(call, &config);
    if (code != EX_OK) {
        return code;
    }
    struct export export = {.text = PH_BUF(INT32_MAX), .is_json = ph_cli_has(call, PH_CLI_JSON)};
    struct ph_error err = {0};
    int result = collect(call, config, &export, &err);
    if (result == PH_OK && call->word_count > 0 && strcmp(call->words[0], "-") != 0) {
        result = write_file(&export, call->words[0], &err);
    } else if (result == PH_OK && !write_text(&export, stdout)) {
        result = ph_fail_errno(&err, PH_EUNAVAILABLE, errno, "cannot write to standard output");
    }
    ph_buf_wipe(&export.text);
    ph_config_free(&config);
    return result == PH_OK ? EX_OK : ph_cli_report(call, &err);
}
