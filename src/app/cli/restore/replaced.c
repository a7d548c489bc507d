/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/restore/replaced.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "admin/audit/audit.h"
#include "admin/health/backup_state.h"
#include "admin/recovery/person.h"
#include "admin/recovery/recovery.h"
#include "admin/recovery/revocations.h"
#include "app/cli/transfer/mirror_recover.h"
#include "app/cli/transfer/old_store.h"
#include "app/cli/transfer/remote.h"
#include "app/command/terminal.h"
#include "base/array.h"
#include "base/json.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/plural.h"
#include "db/evidence.h"
#include "db/restored.h"
#include "migrate/store/baseline.h"
#include "migrate/store/standby.h"
#include "task/backup/backup.h"
#include "task/backup/unpack.h"

enum { AUDIT_DAYS_MAX = 3650 };

#define WENT_BACK "the replaced store had gone back to a state from before the backup"

struct source {
    const char *directory;
    struct ph_old_store store;
    bool is_older; /* it went back to a state from before the backup */
};

struct ending {
    const struct ph_restore_end *end;
    bool is_dry;
    bool is_json;
    bool keeps_revocations;
    bool keeps_mail;
    struct ph_config_root root;
    struct ph_config config;       /* for the restored store, with the generation's key */
    struct ph_side_store restored; /* closed in a dry run */
    struct ph_side_store
        backup; /* the generation in `temporary`, unless the restored store still equals it */
    char *temporary;
    PH_ARRAY(const char *) directories; /* of replaced stores, the newest first */
    PH_ARRAY(struct source *) sources;  /* those of them that continue the backup */
    bool is_compared;                   /* the access that one of them gives could be read */
    bool has_unreadable;
    bool has_problems;
    struct ph_revocations *revocations;
    json_t *found;
    struct ph_arena arena;
    struct ph_error *err;
};

/* ---- Opening the stores ---- */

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
    root.store.compact_interval_seconds = INT32_MAX / 1000; /* compaction would copy borrowed segments */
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

static const char *path_in(struct ending *e, const char *directory, const char *name)
{
    return ph_arena_printf(&e->arena, "%s/%s", directory, name);
}

static int is_aside(const struct dirent *entry)
{
    return ph_bytes_starts(ph_bytes_str(entry->d_name), PH_BYTES(PH_RESTORED_ASIDE_PREFIX));
}

/* Returns when the backup was made, or 0 if its date is in the future and so cannot order it. */
static uint64_t backup_time_us(const struct ending *e)
{
    const uint64_t backup_us = ph_backup_time_us(e->end->generation);
    return backup_us > ph_real_us(&ph_clock_system) ? 0 : backup_us;
}

/* Skips a store that was replaced before the backup was made, or whose own restore never ended: it has nothing newer. */
static void find_directories(struct ending *e)
{
    const struct ph_restore_end *end = e->end;
    const time_t backup_s = (time_t)(backup_time_us(e) / 1000000);
    struct dirent **entries = NULL;
    const int count = scandir(end->target, &entries, is_aside, alphasort);
    const bool is_unfinished =
        end->previous != NULL && access(path_in(e, end->previous, PH_RESTORED_UNFINISHED), F_OK) == 0;
    if (end->previous != NULL && !is_unfinished) {
        ph_array_push(&e->directories, end->previous);
    }
    for (int i = count - 1; i >= 0; i--) {
        const char *directory = path_in(e, end->target, entries[i]->d_name);
        struct tm parts = {0};
        if (strptime(entries[i]->d_name, PH_RESTORED_ASIDE_PREFIX "%Y%m%dT%H%M%SZ", &parts) != NULL &&
            timegm(&parts) >= backup_s && (end->previous == NULL || strcmp(directory, end->previous) != 0) &&
            access(path_in(e, directory, PH_RESTORED_UNFINISHED), F_OK) != 0) {
            ph_array_push(&e->directories, directory);
        }
        free(entries[i]);
    }
    free((void *)entries);
}

static uint64_t written_us(struct ending *e, const char *directory)
{
    static const char *const names[] = {"posthouse.db", "posthouse.db-wal"};
    uint64_t newest_us = 0;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct stat info;
        if (stat(path_in(e, directory, names[i]), &info) == 0 && info.st_size > 0) {
            const uint64_t us =
                (uint64_t)info.st_mtim.tv_sec * 1000000 + (uint64_t)info.st_mtim.tv_nsec / 1000;
            newest_us = us > newest_us ? us : newest_us;
        }
    }
    return newest_us;
}

static void close_source(struct source *source)
{
    struct ph_error cause = {0};
    if (ph_old_store_close(&source->store, &cause) != PH_OK) {
        ph_terminal_printf(stderr, "posthouse: warning: %s\n", cause.text);
    }
}

/* Returns the store that has the backup's state. */
static const struct ph_side_store *backup_of(const struct ending *e)
{
    return e->backup.channel != NULL ? &e->backup : &e->restored;
}

/* The master key may have been changed since the backup. */
static int open_source(struct ending *e, struct source *source, struct ph_error *err)
{
    const struct ph_config *present = e->end->present;
    const char *reference = backup_of(e)->root.data_dir;
    int result = ph_old_store_open(&source->store, &e->config, source->directory, reference, err);
    if (result == PH_EINVALID && present != NULL && present->master_key != NULL) {
        close_source(source);
        result = ph_old_store_open(&source->store,
                                   &(struct ph_config){.root = &e->root, .master_key = present->master_key},
                                   source->directory, reference, err);
    }
    return result;
}

/* Damage is the usual reason for a restore, and must not stop it. A lack of space or rights can be remedied. */
static int skip_source(struct ending *e, const char *directory, int result, const struct ph_error *cause)
{
    if ((e->keeps_revocations || e->keeps_mail) && !e->is_dry &&
        (result == PH_EFULL || result == PH_EBUSY || result == PH_EDENIED || result == PH_EUNAVAILABLE)) {
        return ph_fail(e->err, result, "cannot read the replaced store: %.170s", cause->text);
    }
    ph_terminal_printf(stderr, "posthouse: warning: cannot read all of the replaced store %s: %s\n",
                       directory, cause->text);
    e->has_unreadable = true;
    return PH_OK;
}

/* A store commits the serial of a backup before that begins. If it has a lower one, it has lost commits since. */
static bool has_gone_back(const struct ending *e, struct ph_db *db)
{
    uint8_t identity[PH_STANDBY_IDENTITY_BYTES];
    uint8_t backup_identity[PH_STANDBY_IDENTITY_BYTES];
    json_auto_t *manifest = NULL;
    int64_t serial = 0;
    return ph_backup_read_manifest(e->end->call->words[0], e->end->generation, &manifest, NULL) == PH_OK &&
           ph_backup_state_serial(db, &serial, NULL) == PH_OK &&
           serial < ph_json_number(manifest, "serial") && ph_standby_identity(db, identity, NULL) == PH_OK &&
           ph_standby_identity(ph_channel_admin(backup_of(e)->channel)->db, backup_identity, NULL) == PH_OK &&
           memcmp(identity, backup_identity, sizeof identity) == 0;
}

/* Adds SOURCE to the comparison, unless it lacks things that were never revoked. Fails like ph_revocations_add. */
static int add_source(struct ending *e, struct source *source, enum ph_kinship *out_kinship,
                      struct ph_error *err)
{
    const struct ph_admin *admin = ph_channel_admin(source->store.side.channel);
    const bool lacks_settings = source->store.lacks_settings;
    uint64_t restored_us = 0;
    /* An earlier restore of an older generation also lowers the serial, but has recorded what it dropped. */
    source->is_older = !lacks_settings &&
                       ph_revocations_recorded_us(admin->db, &restored_us, NULL) == PH_OK &&
                       restored_us <= backup_time_us(e) && has_gone_back(e, admin->db);
    PH_TRY(ph_revocations_add(e->revocations, admin, written_us(e, source->directory),
                              !lacks_settings && !source->is_older, out_kinship, err));
    e->has_unreadable |= *out_kinship >= PH_KIN_RESTORED && source->store.has_lost_commits;
    struct ph_error damage = {0};
    if (*out_kinship >= PH_KIN_RESTORED &&
        ph_evidence_check_kind(ph_db_evidence(admin->db), PH_PROBLEM_DAMAGE, &damage) != PH_OK) {
        e->has_unreadable = true; /* the damage may have cost the last commits */
        return lacks_settings ? ph_fail(err, PH_ECORRUPT, "%s", damage.text) : PH_OK;
    }
    return PH_OK;
}

static int read_sources(struct ending *e)
{
    enum ph_kinship kinship = PH_KIN_NONE;
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && kinship != PH_KIN_ORIGIN && i < e->directories.count; i++) {
        struct source *source = ph_arena_zalloc(&e->arena, sizeof *source);
        struct ph_error cause = {0};
        source->directory = e->directories.items[i];
        kinship = PH_KIN_NONE;
        result = open_source(e, source, &cause);
        result = result == PH_OK ? add_source(e, source, &kinship, &cause) : result;
        if ((result == PH_OK || result == PH_ECORRUPT) && kinship >= PH_KIN_RESTORED) {
            ph_array_push(&e->sources, source); /* its mail may be intact */
            e->is_compared |= result == PH_OK && !source->is_older;
            if (source->is_older) {
                ph_terminal_printf(stderr, "posthouse: warning: %s: " WENT_BACK "\n", source->directory);
            }
            result = result == PH_OK ? PH_OK : skip_source(e, source->directory, result, &cause);
            continue;
        }
        close_source(source);
        if (result != PH_OK) {
            kinship = PH_KIN_NONE;
            result = skip_source(e, source->directory, result, &cause);
        } else {
            ph_terminal_printf(stderr, "posthouse: note: the store in %s %s, and is not compared\n",
                               source->directory,
                               kinship == PH_KIN_OLDER ? "is older than the backup" : "is of another site");
        }
    }
    return result;
}

static int compare(struct ending *e)
{
    const struct ph_restore_end *end = e->end;
    if (e->is_dry || end->is_resumed) {
        PH_TRY(ph_side_store_make_temporary(&e->temporary, e->err));
        PH_TRY(ph_restore_open_generation(end->call, &e->config, end->generation,
                                          path_in(e, e->temporary, "store"), &e->backup, e->err));
    }
    PH_TRY(ph_revocations_new(ph_channel_admin(backup_of(e)->channel), ph_backup_time_us(end->generation),
                              &e->revocations, e->err));
    PH_TRY(read_sources(e));
    ph_revocations_list(e->revocations, e->found);
    return PH_OK;
}

/* ---- Changing the restored store ---- */

static const struct ph_admin *admin_of(const struct ending *e, size_t source)
{
    return ph_channel_admin(e->sources.items[source]->store.side.channel);
}

/* A dry run changes its temporary copy of the backup. */
static int rename_domains(struct ending *e, struct ph_channel *store)
{
    if (!e->keeps_revocations || !e->is_compared) {
        return PH_OK;
    }
    ph_channel_enter(store);
    const int result =
        ph_revocations_rename_domains(e->revocations, ph_channel_admin(store), e->found, e->err);
    ph_channel_leave(store);
    return result;
}

static int keep_revocations(struct ending *e)
{
    if (e->is_dry || !e->is_compared) {
        return PH_OK;
    }
    ph_channel_enter(e->restored.channel);
    const struct ph_admin *restored = ph_channel_admin(e->restored.channel);
    const int result = e->keeps_revocations
                           ? ph_revocations_keep(e->revocations, restored, e->found, e->err)
                           : ph_revocations_keep_lockdowns(e->revocations, restored, e->found, e->err);
    ph_channel_leave(e->restored.channel);
    return result;
}

/* A dry run writes the baseline into its temporary copy of the backup. */
static int record_baseline(struct ending *e, struct ph_channel *store)
{
    const struct ph_admin *admin = ph_channel_admin(store);
    ph_channel_enter(store);
    const int result = ph_recovery_prepare(admin, e->sources.count > 0 ? admin_of(e, 0) : admin, e->err);
    ph_channel_leave(store);
    return result;
}

static int keep_mail(struct ending *e, struct ph_channel *store)
{
    struct ph_cli_recovery recovery;
    struct ph_buf known = PH_BUF(SIZE_MAX);
    size_t skipped_len = 0; /* of the keys in KNOWN that the oldest source was compared with */
    int result = PH_OK;
    ph_cli_recovery_init(&recovery, e->end->call);
    for (size_t i = 0; result == PH_OK && i < e->sources.count; i++) {
        skipped_len = known.len;
        result = ph_cli_recovery_run(&recovery, &e->sources.items[i]->store, store, &known, e->err);
        if (result == PH_EINVALID) {
            ph_cli_recovery_problem(&recovery, e->sources.items[i]->directory, e->err->text);
            result = PH_OK;
        }
        if (e->sources.items[i]->is_older) {
            ph_cli_recovery_problem(&recovery, "newer mail",
                                    WENT_BACK
                                    ": mail that arrived between the backup and that loss is missing");
        }
    }
    if (e->has_unreadable || e->sources.count == 0) {
        ph_cli_recovery_problem(
            &recovery, "newer mail",
            e->sources.count == 0
                ? "not all recovered: a replaced store is missing or unreadable"
                : "perhaps not all recovered: a replaced store is missing or unreadable, in whole or in part");
    }
    /* A later `mirror recover` of an older source must skip the same messages, unless it is needed for some that failed. */
    if (result == PH_OK && skipped_len > 0 && json_array_size(recovery.problems) == 0) {
        ph_channel_enter(store);
        result = ph_baseline_add(ph_channel_admin(store)->db,
                                 ph_bytes_first(ph_buf_view(&known), skipped_len), e->err);
        ph_channel_leave(store);
    }
    if (result == PH_OK) {
        json_object_set_new(e->end->report, "newer_mail", ph_cli_recovery_result(&recovery));
    }
    e->has_problems = e->has_problems || json_array_size(recovery.problems) > 0;
    ph_cli_recovery_fini(&recovery);
    ph_buf_fini(&known);
    return result;
}

/* The longest retention period keeps this record from pruning others. */
void ph_restore_audit(const struct ph_cli_call *call, const struct ph_config *config, const char *generation,
                      bool keeps_revocations, struct ph_channel *store)
{
    struct ph_admin admin = *ph_channel_admin(store);
    char hostname[256] = "";
    (void)gethostname(hostname, sizeof hostname - 1);
    admin.audit = ph_audit_new(&(struct ph_audit_options){
        .ids = ph_mailboxes_ids(admin.mailboxes),
        .hostname = config != NULL ? config->root->hostname : hostname,
        .days = config != NULL && config->root->audit.days == 0 ? 0 : AUDIT_DAYS_MAX});
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/generations/%s", call->words[0], generation);
    json_t *arguments =
        json_pack("{s:o, s:b, s:b}", "directory", ph_cli_text(path), "keep-revocations", keeps_revocations,
                  "keep-newer-mail", ph_cli_has(call, PH_CLI_KEEP_NEWER_MAIL));
    ph_channel_enter(store);
    ph_audit_record(&admin, &(struct ph_admin_request){"restore", arguments}, PH_AUDIT_CHANGE, PH_OK);
    ph_channel_leave(store);
    json_decref(arguments);
    ph_audit_free(&admin.audit);
}

/* Revocations precede the mail, because they free the names of new users. They follow it too, for those users. */
static int change(struct ending *e)
{
    const struct ph_restore_end *end = e->end;
    struct ph_channel *store = e->is_dry ? e->backup.channel : e->restored.channel;
    int result = store != NULL && (!e->is_dry || e->keeps_mail) ? record_baseline(e, store) : PH_OK;
    result = result == PH_OK ? rename_domains(e, store) : result;
    result = result == PH_OK ? keep_revocations(e) : result;
    if (result == PH_OK && e->is_dry && e->keeps_mail && e->keeps_revocations && e->is_compared) {
        json_t *ignored = json_object();
        result = ph_revocations_keep(e->revocations, ph_channel_admin(store), ignored, e->err);
        json_decref(ignored);
    }
    if (result == PH_OK && e->keeps_mail) {
        result = keep_mail(e, store);
        result = result == PH_OK ? keep_revocations(e) : result;
    }
    if (result != PH_OK || e->is_dry) {
        return result;
    }
    ph_channel_enter(store);
    for (size_t i = 0; result == PH_OK && i < e->sources.count; i++) {
        result = ph_person_skip_ids(ph_channel_admin(store), admin_of(e, i), e->err);
        result = result == PH_ECORRUPT ? PH_OK : result; /* no account is recovered from those pages */
    }
    if (result == PH_OK) {
        result = ph_revocations_record(ph_channel_admin(store), ph_backup_time_us(end->generation), e->err);
    }
    ph_channel_leave(store);
    if (result == PH_OK) {
        ph_restore_audit(end->call, end->config, end->generation, e->keeps_revocations && e->is_compared,
                         store);
    }
    return result;
}

/* ---- The report ---- */

static void warn_of_gap(void)
{
    fputs(
        "posthouse: warning: cannot tell whether the restore drops legal holds or gives back access that was revoked "
        "after the backup: repeat those changes before you start the server (docs/tasks/disaster-recovery.md)\n",
        stderr);
}

void ph_restore_warn_of_unknown_access(json_t *report)
{
    warn_of_gap();
    json_object_update_new(
        report, json_pack("{s:n, s:b, s:n}", "access", "access_is_complete", false, "dropped_holds"));
}

/* A lockdown is kept even with --no-keep-revocations. */
static bool is_to_keep(const struct ending *e, const json_t *entry)
{
    return e->is_dry &&
           (e->keeps_revocations || ph_bytes_starts(ph_json_bytes(entry, "kind"), PH_BYTES("lockdown")));
}

static void print_entry(const struct ending *e, const json_t *entry, bool is_dropped_hold)
{
    const char *error = ph_json_text(entry, "error");
    const char *verb = is_to_keep(e, entry) ? "to keep" : "undoes";
    if (is_dropped_hold) {
        ph_terminal_printf(stdout, "%-13s %s on %s: %s\n", "drops hold", ph_json_text(entry, "id"),
                           ph_json_text(entry, "name"), ph_json_text(entry, "reason"));
    } else {
        ph_terminal_printf(
            stdout, "%-13s %s %s: %s\n", json_is_true(json_object_get(entry, "kept")) ? "keeps" : verb,
            ph_json_text(entry, "kind"), ph_json_text(entry, "name"), ph_json_text(entry, "text"));
    }
    if (error != NULL) {
        ph_terminal_printf(stdout, "%-13s %s\n", "", error);
    }
}

static void print_warnings(struct ending *e, size_t undone, size_t holds)
{
    const char *remedy =
        e->keeps_revocations ? "repeat them" : "restore without --no-keep-revocations, or repeat them";
    if (holds > 0) {
        fprintf(stderr,
                "posthouse: warning: the backup lacks %zu of the present legal holds: place them again with "
                "`posthouse hold add` before you start the server\n",
                holds);
    }
    if (undone > holds) {
        fprintf(stderr,
                "posthouse: warning: the restore undoes %s of access: %s before you start the server\n",
                PH_PLURAL(undone - holds, "change"), remedy);
    }
    e->has_problems = e->has_problems || (undone > 0 && e->keeps_revocations);
}

/* The rights of one share, or the codes of one second factor, are one entry. */
static void report(struct ending *e)
{
    const bool is_complete = !e->has_unreadable && ph_revocations_are_complete(e->revocations);
    json_t *access = json_array();
    json_t *holds = json_array();
    json_auto_t *seen = json_object();
    size_t undone = 0;
    for (void *at = json_object_iter(e->found); at != NULL; at = json_object_iter_next(e->found, at)) {
        json_t *entry = json_object_iter_value(at);
        PH_LOCAL_HEAP char *line = json_dumps(entry, JSON_COMPACT);
        const bool is_undone = !json_is_true(json_object_get(entry, "kept")) && !is_to_keep(e, entry);
        const bool is_dropped_hold = is_undone && json_object_get(entry, "reason") != NULL;
        if (json_object_get(seen, line) == NULL) {
            json_object_set_new(seen, line, json_true());
            json_array_append(access, entry);
            undone += is_undone ? 1 : 0;
            if (is_dropped_hold) {
                json_array_append_new(holds, json_pack("{s:s, s:s, s:s}", "id", ph_json_text(entry, "id"),
                                                       "name", ph_json_text(entry, "name"), "reason",
                                                       ph_json_text(entry, "reason")));
            }
            if (!e->is_json) {
                print_entry(e, entry, is_dropped_hold);
            }
        }
    }
    print_warnings(e, undone, json_array_size(holds));
    if (!is_complete) {
        warn_of_gap();
    }
    json_object_update_new(e->end->report,
                           json_pack("{s:o, s:b, s:o}", "access", access, "access_is_complete", is_complete,
                                     "dropped_holds", holds));
}

/* ---- The whole ---- */

static bool keeps_revocations(const struct ph_restore_end *end)
{
    return !ph_cli_has(end->call, PH_CLI_NO_KEEP_REVOCATIONS);
}

/* A restore that keeps nothing also ends without TMPDIR. */
int ph_restore_check_needs(const struct ph_restore_end *end, struct ph_error *err)
{
    struct ph_restore_needs needs = {.is_store_only = end->is_store_only,
                                     .keeps_mail = ph_cli_has(end->call, PH_CLI_KEEP_NEWER_MAIL)};
    PH_LOCAL_HEAP char *probe = NULL;
    if (end->previous != NULL && (needs.keeps_mail || keeps_revocations(end))) {
        PH_TRY(ph_side_store_make_temporary(&probe, err));
        PH_TRY(ph_side_store_remove(probe, err));
        needs.temporary = dirname(probe);
    }
    return ph_backup_check_restore(end->call->words[0], end->generation, end->target, &needs, err);
}

/* A store that cannot be opened is still restored, unless something must be written to it. */
static int run(struct ending *e)
{
    find_directories(e);
    int result =
        e->is_dry ? PH_OK : ph_side_store_open(&e->restored, &e->config, e->end->target, '\0', e->err);
    result = result == PH_OK && e->directories.count > 0 ? compare(e) : result;
    result = result == PH_OK ? change(e) : result;
    if (result != PH_OK && !e->keeps_mail && !(e->keeps_revocations && e->directories.count > 0)) {
        ph_terminal_printf(stderr, "posthouse: warning: the restore is neither compared nor audited: %s\n",
                           e->err->text);
        ph_restore_warn_of_unknown_access(e->end->report);
        return PH_OK;
    }
    if (result != PH_OK) {
        const struct ph_error cause = *e->err;
        return e->is_dry
                   ? result
                   : ph_fail(
                         e->err, result,
                         "%.150s; the restore is unfinished: run it again, if need be with --no-keep-revocations",
                         cause.text);
    }
    if (e->is_compared) {
        report(e);
    } else {
        ph_restore_warn_of_unknown_access(e->end->report);
    }
    return PH_OK;
}

/* The site's files may not be in place yet, so only settings that name none are taken from CONFIG, which may be NULL. */
static void choose_settings(struct ending *e, const struct ph_config *defaults,
                            const struct ph_config *config)
{
    const struct ph_config_root *site = (config != NULL ? config : defaults)->root;
    e->root = *defaults->root;
    e->root.limits = site->limits;
    e->root.mailboxes = site->mailboxes;
    e->root.quota = site->quota;
    e->root.smtp = site->smtp;
    e->root.store = site->store;
    e->config = (struct ph_config){.root = &e->root, .master_key = e->end->key};
}

int ph_restore_end(const struct ph_restore_end *end, bool *out_has_problems, struct ph_error *err)
{
    struct ending e = {.end = end,
                       .is_dry = ph_cli_has(end->call, PH_CLI_DRY_RUN),
                       .is_json = ph_cli_has(end->call, PH_CLI_JSON),
                       .keeps_revocations = keeps_revocations(end),
                       .keeps_mail = ph_cli_has(end->call, PH_CLI_KEEP_NEWER_MAIL),
                       .found = json_object(),
                       .err = err};
    struct ph_config *defaults = NULL;
    struct ph_buf problems = PH_BUF(PH_CONFIG_PROBLEMS_MAX);
    struct ph_error cause = {0};
    ph_arena_init(&e.arena, 0);
    int result = ph_config_load(&(struct ph_config_source){.path = "/dev/null"}, &defaults, &problems, err);
    if (result == PH_OK) {
        choose_settings(&e, defaults, end->config != NULL ? end->config : end->present);
        result = run(&e);
    }
    for (size_t i = 0; i < e.sources.count; i++) {
        close_source(e.sources.items[i]);
    }
    ph_revocations_free(&e.revocations);
    ph_side_store_close(&e.restored);
    ph_side_store_close(&e.backup);
    if (e.temporary != NULL && ph_side_store_remove(e.temporary, &cause) != PH_OK) {
        ph_terminal_printf(stderr, "posthouse: warning: %s\n", cause.text);
    }
    *out_has_problems = e.has_problems;
    free(e.temporary);
    json_decref(e.found);
    ph_array_fini(&e.sources);
    ph_array_fini(&e.directories);
    ph_arena_fini(&e.arena);
    ph_config_free(&defaults);
    ph_buf_fini(&problems);
    return result;
}
