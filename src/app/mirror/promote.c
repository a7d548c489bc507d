/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `posthouse mirror promote`. It checks the primary, stops the mirror's process, and does the rest with the store open here.
 *
 * A planned switch has these steps. If it is interrupted, the next run skips the first two if the primary has retired.
 *
 *     1. passes compare everything, until one finds no difference; then all content is verified
 *     2. the primary retires, if the same handover process is still running: from now on neither store can serve
 *     3. this store completes
 *     4. the handover process ends
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sysexits.h>
#include <unistd.h>

#include "admin/audit/audit.h"
#include "admin/health/mirrors.h"
#include "admin/recovery/copy_release.h"
#include "app/command/call.h"
#include "app/command/check_config.h"
#include "app/command/terminal.h"
#include "app/mirror/install.h"
#include "app/mirror/pass.h"
#include "app/mirror/promote.h"
#include "app/mirror/site.h"
#include "app/mirror/verify.h"
#include "app/storage/layers.h"
#include "base/local.h"
#include "base/plural.h"
#include "base/thread.h"
#include "queue/queue.h"

enum {
    PATIENCE_MS = 60000,
    PAUSE_MS = 20,
    PASSES_MIN = 2,
    PASSES_MAX = 6,
    ANSWER_BYTES_MAX = 8192,
    PAGE = 1000
};

struct promotion {
    const struct ph_cli_call *call;
    struct ph_config *config;
    bool is_planned;
    struct ph_mirror_link *link;
    struct ph_channel *channel;
    const struct ph_admin *admin; /* once the store is open here */
    int lock;
    struct ph_standby standby;
    uint8_t identity[PH_STANDBY_IDENTITY_BYTES];
    struct ph_buf answer;
    struct ph_flat_row handover; /* views of the answer */
    struct ph_uuid verified;     /* the last blob that was read before the handover */
    json_t *result;
};

/* ---- Before the mirror is stopped ---- */

static int ask_handover(struct promotion *p, struct ph_error *err)
{
    int result = ph_mirror_link_ask(p->link, PH_MIRROR_HANDOVER, 0, PH_BYTES(""), &p->answer, err);
    if (result == PH_OK) {
        result = ph_flat_row_decode(ph_buf_view(&p->answer), PH_MIRROR_HANDOVER_TYPES, &p->handover, err);
    }
    return result == PH_OK ? PH_OK : ph_fail(err, result, "no handover: %.230s", err->text);
}

static int check_ready(struct promotion *p, const json_t *status, struct ph_error *err)
{
    if (p->is_planned) {
        return ask_handover(p, err);
    }
    PH_TRY(ph_mirror_link_check_absent(p->link, err));
    if (!json_is_true(json_object_get(status, "has_copy")) && !ph_cli_has(p->call, PH_CLI_FORCE)) {
        return ph_fail(
            err, PH_EDENIED,
            "this mirror has never completed a pass, so any mail or account may be missing: restore a "
            "backup instead, or add --force");
    }
    return PH_OK;
}

static int check_and_stop(struct promotion *p, struct ph_error *err)
{
    json_t *status = NULL;
    json_t *stopped = NULL;
    int result = ph_channel_open(p->config, &p->channel, err);
    if (result == PH_OK) {
        result = ph_channel_ask(p->channel, "mirror status", json_object(), NULL, NULL, &status, err);
    }
    const bool is_copy = json_object_get(status, "has_copy") != NULL;
    const bool is_running = json_is_true(json_object_get(status, "running"));
    if (result == PH_OK && is_running && !is_copy) {
        result = ph_fail(err, PH_EINVALID, "this is a primary: run this command on the mirror");
    }
    if (result == PH_OK) {
        result = ph_mirror_link_new(&p->config->root->mirror, p->is_planned, &p->link, err);
    }
    if (result == PH_OK && is_copy) {
        result = ph_mirror_verify_early(p->call, p->config, p->channel, p->link, &p->verified, err);
    }
    result = result == PH_OK && is_copy ? check_ready(p, status, err) : result;
    if (result == PH_OK && is_running) {
        result = ph_channel_ask(p->channel, "mirror stop", json_object(), NULL, NULL, &stopped, err);
        /* The process may end before it has answered. */
        result = result == PH_EUNAVAILABLE || result == PH_EUNKNOWN_OUTCOME ? PH_OK : result;
    }
    ph_channel_close(&p->channel);
    json_decref(stopped);
    json_decref(status);
    return result;
}

/* On Cassandra only server.lock keeps a mirror away. */
static int try_open(struct promotion *p, struct ph_error *err)
{
    if (p->lock >= 0 && flock(p->lock, LOCK_EX | LOCK_NB) != 0) {
        return ph_fail_errno(err, PH_EBUSY, errno, "the mirror has not stopped");
    }
    return ph_channel_open_store(p->config, &p->channel, err);
}

static int open_store(struct promotion *p, struct ph_error *err)
{
    char *path = ph_layers_path(p->config, "server.lock");
    p->lock = open(path, O_RDONLY | O_CLOEXEC);
    free(path);
    int result = try_open(p, err);
    for (unsigned waited_ms = 0; result == PH_EBUSY && waited_ms < PATIENCE_MS; waited_ms += PAUSE_MS) {
        ph_sleep_ms(PAUSE_MS);
        result = try_open(p, err);
    }
    p->admin = result == PH_OK ? ph_channel_admin(p->channel) : NULL;
    return result;
}

/* ---- A planned switch ---- */

static void print_report(void *ctx, const char *where, const char *text)
{
    (void)ctx;
    ph_terminal_printf(stderr, "posthouse: %s: %s\n", where == NULL ? "warning" : where, text);
}

/* A pass may leave removals to the next one, so the first is never the last. */
static int catch_up(struct promotion *p, struct ph_error *err)
{
    struct ph_mirror_pass pass = {
        .admin = p->admin, .link = p->link, .is_last = true, .report = print_report};
    const struct ph_migration_counts *counts = &pass.counts;
    for (unsigned done = 1; done <= PASSES_MAX; done++) {
        PH_TRY(ph_mirror_pass_run(&pass, &p->standby, err));
        if (counts->problems > 0) {
            return ph_fail(
                err, PH_EINVALID,
                "some data could not be copied, so nothing was switched: start the primary's server, "
                "repair or delete what is named above, and begin again");
        }
        if (done >= PASSES_MIN && counts->current_us != 0 &&
            counts->copied + counts->updated + counts->removed + counts->rows == 0) {
            return ph_standby_set(p->admin->db, &p->standby, err);
        }
    }
    return ph_fail(err, PH_EBUSY, "the primary's store is still changing: stop everything that writes to it");
}

static int retire_primary(struct promotion *p, struct ph_error *err)
{
    PH_LOCAL_BUF(successor, SIZE_MAX);
    ph_buf_append(&successor, p->identity, sizeof p->identity);
    PH_TRY(ph_standby_marker(p->admin->db, &successor, err));
    return ph_mirror_link_ask(p->link, PH_MIRROR_RETIRE, p->handover.at[PH_HANDOVER_SESSION].i64,
                              ph_buf_view(&successor), NULL, err);
}

static int switch_over(struct promotion *p, struct ph_error *err)
{
    const struct ph_bytes identity = ph_bytes_of(p->identity, sizeof p->identity);
    const struct ph_bytes successor = p->handover.at[PH_HANDOVER_SUCCESSOR].bytes;
    if (successor.len == 0) {
        json_auto_t *site = NULL;
        const bool accepts_damage = ph_cli_has(p->call, PH_CLI_FORCE);
        PH_TRY(catch_up(p, err));
        PH_TRY(ph_mirror_verify(p->admin, p->link, p->verified, accepts_damage, p->result, err));
        PH_TRY(ph_mirror_site_copy(p->admin, p->link, &site, err));
        PH_TRY(retire_primary(p, err));
    } else if (!ph_bytes_eq(successor, identity)) {
        return ph_fail(err, PH_ECONFLICT, "the primary has already handed over to another mirror");
    } else {
        /* The primary has retired, so a refusal would leave no store that can serve. */
        PH_TRY(ph_mirror_verify(p->admin, p->link, p->verified, true, p->result, err));
    }
    return ph_standby_complete(p->admin->db, err);
}

static void end_handover(struct promotion *p)
{
    const struct ph_value *at = p->handover.at;
    /* The process may end before it has answered. If it stays, it can do no harm. */
    (void)!ph_mirror_link_ask(p->link, PH_MIRROR_DONE, 0, ph_bytes_of(p->identity, sizeof p->identity), NULL,
                              &(struct ph_error){0});
    if (at[PH_HANDOVER_SPOOLED].i64 > 0) {
        PH_LOCAL_BUF(text, SIZE_MAX);
        ph_buf_printf(
            &text, "the old primary's sendmail spool holds undelivered messages (%lld): move the files in ",
            (long long)at[PH_HANDOVER_SPOOLED].i64);
        ph_buf_bytes(&text, at[PH_HANDOVER_SPOOL].bytes);
        ph_buf_str(&text, " to this machine's spool, with their names, owners and modes");
        json_array_append_new(json_object_get(p->result, "warnings"), ph_cli_text(ph_buf_cstr(&text)));
    }
}

/* ---- The promotion ---- */

static void add_warning(void *ctx, const char *text)
{
    json_array_append_new(json_object_get(ctx, "warnings"), ph_cli_text(text));
}

static int release(struct promotion *p, struct ph_error *err)
{
    return ph_copy_release(p->admin, &(struct ph_copy_release){.warn = add_warning, .ctx = p->result}, err);
}

struct queue_count {
    struct ph_uuid last;
    json_int_t messages;
    json_int_t held;
};

static int count_message(const struct ph_queue_message *message, const char *owner, void *ctx,
                         struct ph_error *err)
{
    (void)owner;
    (void)err;
    struct queue_count *count = ctx;
    count->last = message->id;
    count->messages++;
    count->held += message->is_held ? 1 : 0;
    return PH_OK;
}

static int count_queue(struct promotion *p, struct ph_error *err)
{
    struct queue_count count = {0};
    int result = PH_OK;
    for (json_int_t seen = -1; result == PH_OK && p->admin->queue != NULL && count.messages > seen;) {
        const struct ph_uuid after = count.last;
        seen = count.messages;
        result = ph_queue_list(p->admin->queue, seen == 0 ? NULL : &after, PAGE, count_message, &count, err);
    }
    json_object_update_new(p->result, json_pack("{s:I, s:I}", "queued", count.messages, "held", count.held));
    return result;
}

static int promote_copy(struct promotion *p, struct ph_error *err)
{
    const int64_t lag_ms = ph_mirrors_now_ms(p->admin) - p->standby.current_ms;
    json_t *arguments = json_pack("{s:b}", "planned", p->is_planned);
    const int result = p->is_planned ? switch_over(p, err) : release(p, err);
    ph_audit_record(p->admin,
                    &(struct ph_admin_request){.operation = "mirror promote", .arguments = arguments},
                    PH_AUDIT_CHANGE, result);
    json_decref(arguments);
    if (!p->is_planned && result == PH_OK) {
        ph_mirror_report_damage(p->admin, p->result);
    }
    if (!p->is_planned && p->standby.has_copy) {
        json_object_set_new(p->result, "lag_ms", json_integer(lag_ms > 0 ? lag_ms : 0));
    }
    return result;
}

static int promote(struct promotion *p, struct ph_error *err)
{
    int result = ph_standby_get(p->admin->db, &p->standby, err);
    result = result == PH_OK ? ph_standby_identity(p->admin->db, p->identity, err) : result;
    if (result == PH_OK && p->standby.role == PH_STANDBY_NONE) {
        return ph_fail(err, PH_EINVALID, "%.160s holds no copy of a primary", p->config->root->data_dir);
    }
    json_object_set_new(p->result, "already_promoted", json_boolean(p->standby.role == PH_STANDBY_PROMOTED));
    result = result == PH_OK && ph_standby_is_copy(&p->standby) ? promote_copy(p, err) : result;
    if (result == PH_OK && p->is_planned) {
        end_handover(p);
    }
    return result == PH_OK ? count_queue(p, err) : result;
}

/* ---- Output ---- */

static void print_each(FILE *out, const char *label, const json_t *list)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        fputs(label, out);
        ph_terminal_put(out, ph_bytes_str(json_string_value(json_array_get(list, i))));
        fputc('\n', out);
    }
}

static void print_text(const struct promotion *p)
{
    const json_t *lag_ms = json_object_get(p->result, "lag_ms");
    const char *directory = json_string_value(json_object_get(p->result, "files_directory"));
    const long long held = json_integer_value(json_object_get(p->result, "held"));
    if (json_is_true(json_object_get(p->result, "already_promoted"))) {
        puts("This store was already promoted.");
    } else if (p->is_planned && json_integer_value(json_object_get(p->result, "damaged")) > 0) {
        puts("This store is now the primary. Some of its messages cannot be read.");
    } else if (p->is_planned) {
        puts("This store is now the primary. Nothing was lost.");
    } else if (json_is_integer(lag_ms)) {
        printf(
            "This store is now the primary. Its last pass was %.1f seconds ago; later changes are missing.\n",
            (double)json_integer_value(lag_ms) / 1000);
    } else {
        puts(
            "This store is now the primary. It never completed a pass, so any mail or account may be missing.");
    }
    printf("Outbound queue: %s, of which %lld on hold.\n",
           PH_PLURAL(json_integer_value(json_object_get(p->result, "queued")), "message"), held);
    if (directory != NULL) {
        printf("The old primary's configuration and files are below %s.\n", directory);
    }
    print_each(stdout, "Installed: ", json_object_get(p->result, "installed"));
    print_each(stdout, "Kept, although the old primary's differs: ", json_object_get(p->result, "different"));
    puts("Next steps (docs/tasks/mirror.md):\n"
         "  - systemctl disable posthouse-mirror && systemctl enable --now posthouse\n"
         "  - Direct clients and MX records to this machine.");
    if (!p->is_planned && held > 0) {
        puts(
            "  - The old primary may have sent the held mail. Check it with `posthouse queue list`, and send it with "
            "`posthouse queue release --state recovery`.");
    }
    puts(p->is_planned
             ? "  - Start posthouse-mirror on the old primary."
             : "  - Never start the old primary's server again. If its disk returns, run `posthouse mirror "
               "recover`.");
    (void)fflush(stdout);
    print_each(stderr, "posthouse: warning: ", json_object_get(p->result, "warnings"));
}

int ph_cli_mirror_promote(const struct ph_cli_call *call)
{
    struct promotion p = {.call = call,
                          .is_planned = ph_cli_has(call, PH_CLI_PLANNED),
                          .lock = -1,
                          .answer = PH_BUF(ANSWER_BYTES_MAX)};
    struct ph_error err = {0};
    const int code = ph_cli_load_config(call, &p.config);
    if (code != EX_OK) {
        return code;
    }
    p.result = json_pack("{s:b, s:n, s:[]}", "planned", p.is_planned, "lag_ms", "warnings");
    int result = check_and_stop(&p, &err);
    result = result == PH_OK ? open_store(&p, &err) : result;
    if (result == PH_OK) {
        ph_channel_enter(p.channel);
        result = promote(&p, &err);
        ph_channel_leave(p.channel);
    }
    if (result == PH_OK) {
        ph_mirror_install(p.config, p.channel, p.result);
    }
    ph_channel_close(&p.channel);
    if (result == PH_OK && ph_cli_has(call, PH_CLI_JSON)) {
        json_dumpf(p.result, stdout, JSON_INDENT(2));
        fputc('\n', stdout);
    } else if (result == PH_OK) {
        print_text(&p);
    }
    if (p.lock >= 0) {
        close(p.lock);
    }
    json_decref(p.result);
    ph_buf_fini(&p.answer);
    ph_mirror_link_free(&p.link);
    ph_config_free(&p.config);
    return result == PH_OK ? EX_OK : ph_cli_report(call, &err);
}
