/* SPDX-License-Identifier: Apache-2.0 */
/* The oldest replaced store goes by a pass if it can (catch_up.h). The others are recovered on top of that, the newest first. */
#include "app/cli/restore/replaced.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "admin/audit/audit.h"
#include "app/cli/restore/catch_up.h"
#include "app/cli/restore/moves.h"
#include "app/cli/transfer/remote.h"
#include "app/command/terminal.h"
#include "app/storage/encryption.h"
#include "base/local.h"
#include "migrate/store/baseline.h"
#include "task/backup/backup.h"
#include "task/backup/unpack.h"

/* Compaction would copy borrowed segments. */
enum { NEVER_SECONDS = INT32_MAX / 1000 };

struct ending {
    struct ph_restore_end *end;
    struct ph_config *defaults;
    struct ph_config_root root;
    struct ph_config config;       /* for the restored store, with the generation's key */
    struct ph_side_store restored; /* in a dry run, a temporary copy of the generation */
    struct ph_side_store backup;   /* another, while a pass needs it */
    char *temporary;
    struct ph_lineage lineage;
    struct ph_restore_outcome outcome;
    struct ph_error *err;
};

/* ---- For other commands too ---- */

int ph_restore_lock(const struct ph_cli_call *call, const char *data_dir)
{
    const int fd = ph_cli_has(call, PH_CLI_DRY_RUN) ? -1 : open(data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        ph_terminal_printf(stderr, "posthouse: waiting for another restore, recovery or erasure in %s\n",
                           data_dir);
        (void)flock(fd, LOCK_EX);
    }
    return fd;
}

void ph_restore_unlock(const int *lock)
{
    if (*lock >= 0) {
        close(*lock);
    }
}

/* A segment that became full while the backup was made is still open in its database. The store must then write to it, so it
 * cannot be borrowed. */
int ph_restore_open_generation(const struct ph_cli_call *call, const struct ph_config *config,
                               const char *generation, const char *directory, struct ph_side_store *store,
                               struct ph_error *err)
{
    struct ph_config_root root = *config->root;
    struct ph_config idle = *config;
    idle.root = &root;
    root.store.compact_interval_seconds = NEVER_SECONDS;
    int (*const unpack)(const char *, const char *, const char *, bool, struct ph_error *) =
        ph_cli_has(call, PH_CLI_ACCEPT_INCOMPLETE) ? ph_backup_unpack_damaged : ph_backup_unpack;
    PH_TRY(unpack(call->words[0], generation, directory, true, err));
    if (ph_side_store_open(store, &idle, directory, '\0', &(struct ph_error){0}) == PH_OK) {
        return PH_OK;
    }
    PH_TRY(ph_side_store_remove(directory, err));
    PH_TRY(unpack(call->words[0], generation, directory, false, err));
    return ph_side_store_open(store, &idle, directory, '\0', err);
}

/* The longest retention period keeps this record from pruning others. */
void ph_restore_audit(const struct ph_cli_call *call, const struct ph_config *config, const char *generation,
                      bool keeps_revocations, bool keeps_mail, struct ph_channel *store)
{
    struct ph_admin admin = *ph_channel_admin(store);
    char hostname[256] = "";
    (void)gethostname(hostname, sizeof hostname - 1);
    admin.audit = ph_audit_new(&(struct ph_audit_options){
        .ids = ph_mailboxes_ids(admin.mailboxes),
        .hostname = config != NULL ? config->root->hostname : hostname,
        .days = config != NULL && config->root->audit.days == 0 ? 0 : PH_RESTORE_AUDIT_DAYS});
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/generations/%s", call->words[0], generation);
    json_t *arguments = json_pack("{s:o, s:b, s:b, s:b}", "directory", ph_cli_text(path), "keep-revocations",
                                  keeps_revocations, "keep-newer-mail", keeps_mail, "rollback",
                                  ph_cli_has(call, PH_CLI_ROLLBACK));
    ph_channel_enter(store);
    ph_audit_record(&admin, &(struct ph_admin_request){"restore", arguments}, PH_AUDIT_CHANGE, PH_OK);
    ph_channel_leave(store);
    json_decref(arguments);
    ph_audit_free(&admin.audit);
}

/* ---- Changing the restored store ---- */

static int open_copy(struct ending *e, const char *name, struct ph_side_store *store)
{
    PH_TRY(e->temporary == NULL ? ph_side_store_make_temporary(&e->temporary, e->err) : PH_OK);
    return ph_restore_open_generation(e->end->call, &e->config, e->end->generation,
                                      ph_arena_printf(&e->lineage.arena, "%s/%s", e->temporary, name), store,
                                      e->err);
}

static const struct ph_admin *admin_of(const struct ending *e, size_t store)
{
    return ph_channel_admin(e->lineage.stores.items[store]->store.side.channel);
}

/* Sets *OUT_CONTINUED to the store that the restored one has become equal to, if there is one. */
static int catch_up(struct ending *e, const struct ph_replaced_store **out_continued)
{
    const size_t count = e->lineage.stores.count;
    const struct ph_replaced_store *oldest = count == 0 ? NULL : e->lineage.stores.items[count - 1];
    bool is_equal = false;
    if (e->outcome.scope != PH_RECOVER_ALL || oldest == NULL || !(oldest->is_origin || oldest->has_lagged) ||
        !oldest->is_whole || oldest->has_gone_back || oldest->present != NULL) {
        return ph_lineage_note_unissued(&e->lineage, &e->restored, e->err);
    }
    PH_TRY(open_copy(e, "backup", &e->backup));
    PH_TRY(ph_catch_up_run(
        &(struct ph_catch_up){&e->outcome, &e->config, oldest, &e->backup, &e->restored, &e->lineage},
        &is_equal, e->err));
    *out_continued = is_equal ? oldest : NULL;
    return PH_OK;
}

/* Recovers the first COUNT stores. */
static int recover(struct ending *e, size_t count)
{
    struct ph_channel *store = e->restored.channel;
    const struct ph_admin *admin = ph_channel_admin(store);
    PH_LOCAL_BUF(known, SIZE_MAX);
    size_t skipped_len = 0; /* of the keys in KNOWN that the oldest store was compared with */
    ph_channel_enter(store);
    int result = ph_recovery_prepare(admin, e->lineage.stores.count > 0 ? admin_of(e, 0) : admin, e->err);
    ph_channel_leave(store);
    if (result == PH_OK && count > 0 && !e->lineage.stores.items[0]->has_gone_back) {
        ph_restore_list_moves(&e->outcome, e->lineage.stores.items[0], store);
    }
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        skipped_len = known.len;
        result = ph_restore_outcome_recover(&e->outcome, e->lineage.stores.items[i], store, &known, e->err);
    }
    /* A later `mirror recover` of an older store must skip the same messages, unless it is needed for some that failed. */
    if (result == PH_OK && skipped_len > 0 && e->outcome.scope != PH_RECOVER_NOTHING &&
        json_array_size(json_object_get(e->outcome.lists, "problems")) == 0) {
        ph_channel_enter(store);
        result = ph_baseline_add(admin->db, ph_bytes_first(ph_buf_view(&known), skipped_len), e->err);
        ph_channel_leave(store);
    }
    return result;
}

static int add_history(struct ending *e, const char *directory)
{
    struct ph_error cause = {0};
    const int result = ph_backup_add_history(directory, e->end->target, &cause);
    if (result != PH_OK && result != PH_EFULL) {
        ph_restore_outcome_problem(&e->outcome, "history", cause.text);
    }
    return result == PH_EFULL ? ph_fail(e->err, result, "%s", cause.text) : PH_OK;
}

/* A master key that was retired after the backup stays retired, if the configuration has its successor. */
static int keep_master_keys(struct ending *e, struct ph_db *db)
{
    const struct ph_config *config = e->end->config != NULL ? e->end->config : e->end->present;
    struct ph_db_key_row before;
    struct ph_db_key_row after;
    struct ph_key_row row;
    struct ph_error ignored = {0};
    if (config == NULL || e->end->key == NULL || e->lineage.stores.count == 0 ||
        !e->lineage.stores.items[0]->is_same ||
        ph_key_row_read(admin_of(e, 0)->db, &row, &ignored) != PH_OK ||
        ph_app_encryption_check_row(config, &row, &ignored) != PH_OK) {
        return PH_OK;
    }
    ph_key_row_format(&row, &after);
    PH_TRY(ph_db_key_row_get(db, &before, e->err));
    e->end->has_present_key = true;
    return ph_db_key_row_replace(db, before.text, after.text, e->err);
}

static int write_records(struct ending *e, const struct ph_replaced_store *continued)
{
    const struct ph_lineage *lineage = &e->lineage;
    struct ph_db *db = ph_channel_admin(e->restored.channel)->db;
    for (size_t i = 0; i < lineage->stores.count; i++) {
        PH_TRY(add_history(e, lineage->stores.items[i]->directory));
    }
    for (size_t i = 0; i < lineage->unreadable.count; i++) {
        PH_TRY(add_history(e, lineage->unreadable.items[i]));
    }
    const bool continues = continued != NULL && continued->is_origin && lineage->unreadable.count == 0;
    PH_TRY(ph_lineage_record(lineage, db, continues ? continued : NULL, e->err));
    return keep_master_keys(e, db);
}

static int finish(struct ending *e, const struct ph_replaced_store *continued)
{
    const struct ph_restore_end *end = e->end;
    const bool has_stores = e->lineage.stores.count > 0;
    ph_channel_enter(e->restored.channel);
    const int result = write_records(e, continued);
    ph_channel_leave(e->restored.channel);
    if (result == PH_OK) {
        ph_restore_audit(end->call, end->config, end->generation,
                         has_stores && e->outcome.scope == PH_RECOVER_ALL,
                         has_stores && e->outcome.scope != PH_RECOVER_NOTHING, e->restored.channel);
    }
    return result;
}

static int change(struct ending *e)
{
    const struct ph_restore_end *end = e->end;
    const struct ph_replaced_store *continued = NULL;
    PH_TRY(end->is_dry ? open_copy(e, "store", &e->restored)
                       : ph_side_store_open(&e->restored, &e->config, end->target, '\0', e->err));
    PH_TRY(ph_lineage_open(&e->lineage, &e->restored, e->err));
    const size_t count = e->lineage.stores.count;
    PH_TRY(catch_up(e, &continued));
    PH_TRY(recover(e, continued != NULL ? count - 1 : count));
    return end->is_dry ? PH_OK : finish(e, continued);
}

/* ---- The whole ---- */

int ph_restore_check_needs(const struct ph_restore_end *end, bool is_own_site, struct ph_error *err)
{
    const bool is_rollback = ph_cli_has(end->call, PH_CLI_ROLLBACK);
    struct ph_restore_needs needs = {.is_store_only = end->is_store_only,
                                     .keeps_mail = !is_rollback,
                                     .reads_generation = is_own_site || is_rollback};
    PH_LOCAL_HEAP char *probe = NULL;
    if (end->previous != NULL) {
        PH_TRY(ph_side_store_make_temporary(&probe, err));
        PH_TRY(ph_side_store_remove(probe, err));
        needs.temporary = dirname(probe);
    }
    return ph_backup_check_restore(end->call->words[0], end->generation, end->target, &needs, err);
}

/* The site's files may not be in place yet, so only settings that name none are taken from its configuration. */
static int begin(struct ending *e)
{
    const struct ph_restore_end *end = e->end;
    PH_LOCAL_BUF(problems, PH_CONFIG_PROBLEMS_MAX);
    e->lineage = (struct ph_lineage){end, &e->config};
    ph_lineage_find(&e->lineage);
    ph_restore_outcome_init(&e->outcome, end);
    PH_TRY(ph_config_load(&(struct ph_config_source){.path = "/dev/null"}, &e->defaults, &problems, e->err));
    const struct ph_config_root *site = (end->config != NULL    ? end->config
                                         : end->present != NULL ? end->present
                                                                : e->defaults)
                                            ->root;
    e->root = *e->defaults->root;
    e->root.limits = site->limits;
    e->root.mailboxes = site->mailboxes;
    e->root.quota = site->quota;
    e->root.smtp = site->smtp;
    e->root.store = site->store;
    e->root.store.compact_interval_seconds = NEVER_SECONDS;
    e->config = (struct ph_config){.root = &e->root, .master_key = end->key};
    return PH_OK;
}

static void end_ending(struct ending *e)
{
    struct ph_error cause = {0};
    ph_lineage_fini(&e->lineage);
    ph_restore_outcome_fini(&e->outcome);
    ph_side_store_close(&e->restored);
    ph_side_store_close(&e->backup);
    if (e->temporary != NULL && ph_side_store_remove(e->temporary, &cause) != PH_OK) {
        ph_terminal_printf(stderr, "posthouse: warning: %s\n", cause.text);
    }
    free(e->temporary);
    ph_config_free(&e->defaults);
}

bool ph_restore_finds_site(struct ph_restore_end *end)
{
    PH_LOCAL(end_ending) struct ending e = {.end = end, .err = &(struct ph_error){0}};
    return begin(&e) != PH_OK || ph_lineage_has_site(&e.lineage);
}

int ph_restore_check_people(struct ph_restore_end *end, struct ph_error *err)
{
    PH_LOCAL(end_ending) struct ending e = {.end = end, .err = err};
    PH_TRY(begin(&e));
    return end->previous == NULL || e.outcome.scope == PH_RECOVER_NOTHING
               ? PH_OK
               : ph_lineage_check_present(&e.lineage, e.outcome.scope == PH_RECOVER_ALL, err);
}

/* A store that cannot be opened is still restored, unless it replaces one. */
int ph_restore_end(struct ph_restore_end *end, struct ph_error *err)
{
    PH_LOCAL(end_ending) struct ending e = {.end = end, .err = err};
    PH_TRY(begin(&e));
    const bool replaces = e.lineage.directories.count > 0;
    const int result = replaces || !end->is_dry ? change(&e) : PH_OK;
    if (result != PH_OK && replaces) {
        const struct ph_error cause = *err;
        return end->is_dry
                   ? result
                   : ph_fail(err, result, "%.190s; the restore is unfinished: run it again", cause.text);
    }
    if (result != PH_OK) {
        ph_terminal_printf(stderr, "posthouse: warning: the restore is not audited: %s\n", err->text);
    }
    end->has_problems = ph_restore_outcome_report(&e.outcome, &e.lineage);
    return PH_OK;
}
