/* SPDX-License-Identifier: Apache-2.0 */
/* The record of a restore is a row of taskprogress, whose state is a list of times. */
#include "app/cli/restore/lineage.h"

#include <dirent.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "account/accounts.h"
#include "account/ids.h"
#include "admin/health/backup_state.h"
#include "admin/recovery/recovery.h"
#include "app/cli/restore/people.h"
#include "app/command/terminal.h"
#include "base/json.h"
#include "base/local.h"
#include "db/evidence.h"
#include "db/restored.h"
#include "mailbox/tree/adopt_skip.h"
#include "migrate/store/baseline.h"
#include "migrate/store/settle.h"
#include "migrate/store/standby.h"
#include "store/account/user.h"
#include "store/task_progress.h"
#include "task/backup/backup.h"

#define RECORD_NAME "restored access"

/* Returns when the backup was made, or 0 if its date is in the future and so cannot order it. */
static uint64_t backup_time_us(const struct ph_lineage *l)
{
    const uint64_t backup_us = ph_backup_time_us(l->end->generation);
    return backup_us > ph_real_us(&ph_clock_system) ? 0 : backup_us;
}

static struct ph_db *db_of(const struct ph_side_store *store)
{
    return ph_channel_admin(store->channel)->db;
}

/* ---- The record of a restore ---- */

/* Only the first two times are required. */
static int read_record(struct ph_db *db, struct ph_restore_record *out, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_task_progress row = {0};
    const int result = ph_store_task_progress_get(db, PH_BYTES(RECORD_NAME), &arena, &row, err);
    *out = (struct ph_restore_record){0};
    if (result == PH_OK && (!ph_bytes_to_u64(ph_bytes_next_word(&row.state), &out->restored_us) ||
                            !ph_bytes_to_u64(ph_bytes_next_word(&row.state), &out->backup_us))) {
        return ph_fail(err, PH_ECORRUPT, "the record of the last restore is damaged");
    }
    if (!ph_bytes_to_u64(ph_bytes_next_word(&row.state), &out->since_us) ||
        !ph_bytes_to_u64(ph_bytes_next_word(&row.state), &out->backup_since_us)) {
        out->since_us = out->restored_us;
    }
    out->is_final = ph_bytes_eq(ph_bytes_next_word(&row.state), PH_BYTES("final"));
    out->is_rollback = ph_bytes_eq(ph_bytes_next_word(&row.state), PH_BYTES("rollback"));
    return result == PH_ENOTFOUND ? PH_OK : result;
}

/* The newest store has the notes of the earlier ones. */
int ph_lineage_note_unissued(const struct ph_lineage *lineage, const struct ph_side_store *restored,
                             struct ph_error *err)
{
    const struct ph_replaced_store *last = lineage->stores.count == 0 ? NULL : lineage->stores.items[0];
    if (last == NULL || lineage->end->is_dry || !lineage->is_complete || lineage->unreadable.count > 0 ||
        !last->is_whole || last->has_gone_back) {
        return PH_OK;
    }
    PH_LOCAL(ph_unissued_fini) struct ph_unissued unissued = {0};
    /* A store that is damaged here does not stop the restore. */
    if (ph_unissued_find(ph_channel_admin(last->store.side.channel)->db, &unissued, &(struct ph_error){0}) !=
        PH_OK) {
        return PH_OK;
    }
    ph_channel_enter(restored->channel);
    const int result = ph_unissued_note(ph_channel_admin(restored->channel)->db, &unissued, err);
    ph_channel_leave(restored->channel);
    return result;
}

/* A restore that has kept all since a rollback continues the backups since then. Returns that time, or NOW_US. */
static uint64_t kept_since_us(const struct ph_lineage *l, uint64_t now_us)
{
    const struct ph_cli_call *call = l->end->call;
    const bool keeps_all = !ph_cli_has(call, PH_CLI_NO_KEEP_REVOCATIONS) &&
                           !ph_cli_has(call, PH_CLI_ROLLBACK) && l->unreadable.count == 0;
    for (size_t i = 0; keeps_all && i + 1 < l->stores.count && l->stores.items[i]->is_whole; i++) {
        if (l->stores.items[i]->record.is_rollback) {
            return l->stores.items[i]->record.since_us;
        }
    }
    return now_us;
}

int ph_lineage_record(const struct ph_lineage *lineage, struct ph_db *db,
                      const struct ph_replaced_store *continued, struct ph_error *err)
{
    const uint64_t now_us = ph_real_us(&ph_clock_system);
    struct ph_restore_record r;
    if (continued != NULL) {
        r = continued->record;
    } else {
        const uint64_t since_us = read_record(db, &r, &(struct ph_error){0}) == PH_OK ? r.since_us : now_us;
        const struct ph_cli_call *call = lineage->end->call;
        const bool has_kept = !ph_cli_has(call, PH_CLI_NO_KEEP_REVOCATIONS) &&
                              lineage->stores.count + lineage->unreadable.count > 0;
        r = (struct ph_restore_record){now_us, kept_since_us(lineage, now_us), since_us,
                                       backup_time_us(lineage),
                                       has_kept || ph_cli_has(call, PH_CLI_ROLLBACK)};
    }
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    const char *times =
        ph_arena_printf(&arena, "%" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 "%s%s", now_us, r.backup_us,
                        r.since_us, r.backup_since_us, r.is_final ? " final" : "",
                        ph_cli_has(lineage->end->call, PH_CLI_ROLLBACK) ? " rollback" : "");
    ph_store_task_progress_put(&plan, PH_BYTES(RECORD_NAME),
                               &(struct ph_task_progress){PH_BYTES(""), ph_bytes_str(times)},
                               (int64_t)(now_us / 1000));
    return ph_db_apply(db, &plan, err);
}

/* ---- The directories ---- */

static const char *path_in(struct ph_lineage *l, const char *directory, const char *name)
{
    return ph_arena_printf(&l->arena, "%s/%s", directory, name);
}

static int is_aside(const struct dirent *entry)
{
    return ph_bytes_starts(ph_bytes_str(entry->d_name), PH_BYTES(PH_RESTORED_ASIDE_PREFIX));
}

static void add_directory(struct ph_lineage *l, const char *directory)
{
    if (access(path_in(l, directory, PH_RESTORED_UNFINISHED), F_OK) != 0) {
        ph_array_push(&l->directories, directory);
    }
}

/* Skips a store that was replaced before the backup was made, or whose own restore never ended: it has nothing newer. */
void ph_lineage_find(struct ph_lineage *lineage)
{
    const struct ph_restore_end *end = lineage->end;
    const time_t backup_s = (time_t)(backup_time_us(lineage) / 1000000);
    struct dirent **entries = NULL;
    const int count = scandir(end->target, &entries, is_aside, alphasort);
    ph_arena_init(&lineage->arena, 0);
    if (end->previous != NULL) {
        add_directory(lineage, end->previous);
    }
    for (int i = count - 1; i >= 0; i--) {
        const char *directory = path_in(lineage, end->target, entries[i]->d_name);
        struct tm parts = {0};
        if (strptime(entries[i]->d_name, PH_RESTORED_ASIDE_PREFIX "%Y%m%dT%H%M%SZ", &parts) != NULL &&
            timegm(&parts) >= backup_s && (end->previous == NULL || strcmp(directory, end->previous) != 0)) {
            add_directory(lineage, directory);
        }
        free(entries[i]);
    }
    free((void *)entries);
}

static bool is_written_since(struct ph_lineage *l, const char *directory, uint64_t since_us)
{
    static const char *const names[] = {"posthouse.db", "posthouse.db-wal"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct stat info;
        if (stat(path_in(l, directory, names[i]), &info) == 0 && info.st_size > 0 &&
            (uint64_t)info.st_mtim.tv_sec * 1000000 + (uint64_t)info.st_mtim.tv_nsec / 1000 >= since_us) {
            return true;
        }
    }
    return false;
}

static void close_store(struct ph_old_store *store)
{
    struct ph_error cause = {0};
    if (ph_old_store_close(store, &cause) != PH_OK) {
        ph_terminal_printf(stderr, "posthouse: warning: %s\n", cause.text);
    }
}

/* The master key may have been changed since the backup. */
static int open_store(const struct ph_lineage *l, struct ph_old_store *store, const char *directory,
                      const char *reference, struct ph_error *err)
{
    const struct ph_config *present = l->end->present;
    int result = ph_old_store_open_of_level(store, l->config, directory, reference, l->end->level, err);
    if (result == PH_EINVALID && present != NULL && present->master_key != NULL) {
        const struct ph_config other = {.root = l->config->root, .master_key = present->master_key};
        close_store(store);
        result = ph_old_store_open_of_level(store, &other, directory, reference, l->end->level, err);
    }
    return result;
}

/* ---- Kinship ---- */

/* What two stores with different identities know of each other, as in migrate/store/standby.h. */
struct kinship {
    struct ph_db *old;
    struct ph_db *backup;
    bool is_same;
    bool is_kin;
    uint8_t identity[PH_STANDBY_IDENTITY_BYTES]; /* of the backup */
    int64_t old_had, old_given;
    int64_t backup_had, backup_given;
};

/* A copy has the salted hashes of its source. */
static int compare_hash(struct ph_id user, void *ctx)
{
    struct kinship *k = ctx;
    struct ph_user_row old = {0};
    struct ph_user_row saved = {0};
    PH_LOCAL_ARENA(arena);
    k->is_kin =
        k->is_kin || (ph_store_user_get(k->old, user, &arena, &old, &(struct ph_error){0}) == PH_OK &&
                      ph_store_user_get(k->backup, user, &arena, &saved, &(struct ph_error){0}) == PH_OK &&
                      old.password.len > 0 && ph_bytes_eq(old.password, saved.password));
    return PH_OK;
}

static int find_kinship(struct kinship *k, struct ph_error *err)
{
    uint8_t old[PH_STANDBY_IDENTITY_BYTES];
    uint8_t *backup = k->identity;
    PH_TRY(ph_standby_identity(k->old, old, err));
    PH_TRY(ph_standby_identity(k->backup, backup, err));
    k->is_kin = k->is_same = memcmp(old, backup, sizeof old) == 0;
    if (k->is_same) {
        return PH_OK;
    }
    PH_TRY(ph_standby_serial_had(k->old, &k->old_had, err));
    PH_TRY(ph_standby_serial_had(k->backup, &k->backup_had, err));
    PH_TRY(ph_standby_serial_given(k->old, ph_bytes_of(backup, sizeof k->identity), &k->old_given, err));
    PH_TRY(ph_standby_serial_given(k->backup, ph_bytes_of(old, sizeof old), &k->backup_given, err));
    k->is_kin = k->old_given > 0 || k->backup_given > 0;
    return k->is_kin ? PH_OK : ph_store_user_each(k->old, PH_BYTES(""), PH_BYTES(""), compare_hash, k, err);
}

/* Returns false for a promoted mirror that may be older than the backup. Only its changes since the promotion count. */
static bool place_store(const struct ph_lineage *l, struct ph_replaced_store *one, const struct kinship *k)
{
    json_auto_t *manifest = NULL;
    int64_t serial = 0;
    (void)!ph_backup_read_manifest(l->end->call->words[0], l->end->generation, &manifest, NULL);
    const bool is_copy = ph_json_flag(manifest, "copy");
    /* A store commits the serial of a backup before that begins. A later restore may have kept all of that state without a pass. */
    if (k->is_same) {
        const uint64_t backup_us = backup_time_us(l);
        const bool is_restored_since = 0 < one->record.since_us && one->record.since_us <= backup_us &&
                                       backup_us < one->record.restored_us;
        one->has_gone_back = !one->store.lacks_settings && !is_restored_since &&
                             ph_backup_state_serial(k->old, &serial, NULL) == PH_OK &&
                             serial < ph_json_number(manifest, "serial");
        return true;
    }
    if (k->old_had > 0 && (!is_copy || k->old_given == 0)) {
        return !is_copy && k->old_had > k->backup_given;
    }
    one->has_gone_back = is_copy ? k->backup_had > k->old_given : k->old_given > 0;
    return true;
}

/* A removal ends the user's id. */
static int fail_if_forgotten(struct ph_id user, void *ctx)
{
    const struct ph_admin *old = ph_channel_admin(((const struct ph_side_store *)ctx)->channel);
    return ph_id_is_current(ph_accounts_states(old->accounts), user) &&
                   ph_store_user_check(old->db, user, &(struct ph_error){0}) == PH_ENOTFOUND
               ? PH_ENOTFOUND
               : PH_OK;
}

/* A later backup hides the evidence of the serial, but has recorded it. */
static bool has_forgotten(const struct ph_lineage *l, struct ph_replaced_store *one, struct ph_db *backup)
{
    json_auto_t *state = NULL;
    struct ph_error ignored = {0};
    return (ph_backup_state_read(ph_channel_admin(one->store.side.channel), &state, &ignored) == PH_OK &&
            strstr(ph_json_text_or_empty(state, "wentBack"), l->end->generation) != NULL) ||
           ph_store_user_each(backup, PH_BYTES(""), PH_BYTES(""), fail_if_forgotten, &one->store.side,
                              &ignored) == PH_ENOTFOUND;
}

static void make_origin(struct ph_lineage *l, struct ph_replaced_store *one, struct kinship *k)
{
    one->is_origin = place_store(l, one, k);
    one->has_lagged = !one->is_origin && ph_baseline_is_of_release(k->old, k->identity);
    one->has_gone_back |= one->is_origin && one->is_whole && has_forgotten(l, one, k->backup);
    l->is_complete = !one->has_gone_back;
}

static void note_unreadable(struct ph_lineage *l, const char *directory, const char *text)
{
    ph_terminal_printf(stderr, "posthouse: warning: cannot read all of the replaced store %s: %s\n",
                       directory, text);
    ph_array_push(&l->unreadable, directory);
}

static void check_whole(struct ph_lineage *l, struct ph_replaced_store *one)
{
    struct ph_error damage = {0};
    struct ph_db *db = db_of(&one->store.side);
    bool is_copy = true;
    if (read_record(db, &one->record, &damage) != PH_OK ||
        ph_evidence_check_kind(ph_db_evidence(db), PH_PROBLEM_DAMAGE, &damage) != PH_OK ||
        ph_settle_is_needed(&(struct ph_migration_store){.db = db}, &is_copy, &damage) != PH_OK) {
        note_unreadable(l, one->directory, damage.text);
    }
    one->is_whole = !is_copy && !one->store.lacks_settings;
}

/* Damage is the usual reason for a restore, and must not stop it. A rollback also does without a store that it may not read. */
static int skip_store(struct ph_lineage *l, const char *directory, int result, const struct ph_error *cause,
                      struct ph_error *err)
{
    if (result == PH_EFULL || result == PH_EBUSY ||
        (!ph_cli_has(l->end->call, PH_CLI_ROLLBACK) && (result == PH_EDENIED || result == PH_EUNAVAILABLE))) {
        return ph_fail(err, result, "cannot read the replaced store: %.170s", cause->text);
    }
    note_unreadable(l, directory, cause->text);
    return PH_OK;
}

static bool comes_from(const struct ph_restore_record *record, uint64_t backup_us)
{
    return backup_us != 0 && record->backup_since_us <= backup_us && backup_us <= record->backup_us;
}

/* Reports whether no older store is needed. The one that a damaged store continues is still worth reading. */
static bool ends_search(const struct ph_replaced_store *one, uint64_t backup_us)
{
    const struct ph_restore_record *record = &one->record;
    const bool continues =
        record->since_us <= backup_us || (record->is_final && comes_from(record, backup_us));
    return record->restored_us <= backup_us ||
           (continues && one->is_same && (one->is_whole || record->since_us == record->restored_us));
}

int ph_lineage_open(struct ph_lineage *lineage, const struct ph_side_store *backup, struct ph_error *err)
{
    const uint64_t backup_us = backup_time_us(lineage);
    struct ph_replaced_store *last = NULL;
    struct kinship of_last = {0};
    for (size_t i = 0; i < lineage->directories.count; i++) {
        struct ph_replaced_store *one = ph_arena_zalloc(&lineage->arena, sizeof *one);
        struct kinship k = {.backup = db_of(backup)};
        struct ph_error cause = {0};
        one->directory = lineage->directories.items[i];
        int result = open_store(lineage, &one->store, one->directory, backup->root.data_dir, &cause);
        k.old = result == PH_OK ? db_of(&one->store.side) : NULL;
        result = result == PH_OK ? find_kinship(&k, &cause) : result;
        if (result != PH_OK || !k.is_kin ||
            !(k.is_same || is_written_since(lineage, one->directory, backup_us))) {
            close_store(&one->store);
            if (result == PH_OK) {
                ph_terminal_printf(stderr, "posthouse: note: the store in %s %s, and is not compared\n",
                                   one->directory,
                                   k.is_kin ? "is older than the backup" : "is of another site");
            } else if (skip_store(lineage, one->directory, result, &cause, err) != PH_OK) {
                return result;
            }

            continue;
        }
        one->is_same = k.is_same;
        one->present = last != NULL ? last->present : NULL;
        if (last != NULL && last->present == NULL && last->record.is_rollback) {
            one->present = &lineage->present;
            lineage->present = PH_BUF(SIZE_MAX);
            ph_recovery_list(ph_channel_admin(lineage->stores.items[0]->store.side.channel),
                             &lineage->present);
        }
        check_whole(lineage, one);
        ph_array_push(&lineage->stores, one);
        last = one;
        of_last = k;
        if (ends_search(one, backup_us)) {
            make_origin(lineage, one, &k);
            return PH_OK;
        }
    }
    if (last != NULL && (last->record.since_us <= backup_us || comes_from(&last->record, backup_us))) {
        make_origin(lineage, last, &of_last);
    }
    return PH_OK;
}

void ph_lineage_fini(struct ph_lineage *lineage)
{
    for (size_t i = 0; i < lineage->stores.count; i++) {
        close_store(&lineage->stores.items[i]->store);
    }
    ph_buf_fini(&lineage->present);
    ph_array_fini(&lineage->stores);
    ph_array_fini(&lineage->directories);
    ph_array_fini(&lineage->unreadable);
    ph_arena_fini(&lineage->arena);
}

/* ---- The site ---- */

/* A temporary copy of the generation, and its kinship with a store. */
struct probe {
    char *temporary;
    struct ph_side_store backup;
    struct kinship k;
};

static int open_probe(struct ph_lineage *l, struct ph_db *db, struct probe *p)
{
    struct ph_error ignored = {0};
    PH_TRY(ph_side_store_make_temporary(&p->temporary, &ignored));
    PH_TRY(ph_restore_open_generation(l->end->call, l->config, l->end->generation,
                                      path_in(l, p->temporary, "store"), &p->backup, &ignored));
    p->k = (struct kinship){db, db_of(&p->backup)};
    return find_kinship(&p->k, &ignored);
}

static void close_probe(struct probe *p)
{
    ph_side_store_close(&p->backup);
    if (p->temporary != NULL) {
        (void)!ph_side_store_remove(p->temporary, &(struct ph_error){0});
    }
    free(p->temporary);
}

/* Reports whether DB has users, and another identity than the backup. */
static bool may_be_foreign(struct ph_lineage *l, struct ph_db *db, bool *out_is_empty)
{
    char identity[PH_BACKUP_IDENTITY_BYTES];
    json_auto_t *manifest = NULL;
    struct ph_store_names users = {0};
    struct ph_error ignored = {0};
    const bool differs =
        ph_backup_identify(db, identity, &ignored) == PH_OK &&
        ph_backup_read_manifest(l->end->call->words[0], l->end->generation, &manifest, &ignored) == PH_OK &&
        strcmp(identity, ph_json_text_or_empty(manifest, "store")) != 0 &&
        ph_store_user_page(db, PH_BYTES(""), PH_BYTES(""), &l->arena, &users, &ignored) == PH_OK;
    *out_is_empty = differs && users.count == 0;
    return differs && users.count > 0;
}

static bool is_of_site(struct ph_lineage *l, struct ph_db *db)
{
    PH_LOCAL(close_probe) struct probe p = {0};
    bool is_empty = false;
    return may_be_foreign(l, db, &is_empty) ? open_probe(l, db, &p) != PH_OK || p.k.is_kin : !is_empty;
}

bool ph_lineage_has_site(struct ph_lineage *lineage)
{
    bool has_site = false;
    for (size_t i = 0; !has_site && i < lineage->directories.count; i++) {
        struct ph_old_store store;
        const int result =
            open_store(lineage, &store, lineage->directories.items[i], NULL, &(struct ph_error){0});
        has_site = result == PH_OK ? is_of_site(lineage, db_of(&store.side)) : result != PH_ENOTFOUND;
        close_store(&store);
    }
    return has_site;
}

int ph_lineage_check_present(struct ph_lineage *lineage, bool keeps_settings, struct ph_error *err)
{
    const uint64_t backup_us = backup_time_us(lineage);
    struct ph_error ignored = {0};
    struct ph_restore_record record;
    bool is_empty = false;
    PH_LOCAL(close_store) struct ph_old_store store;
    PH_LOCAL(close_probe) struct probe p = {0};
    if (open_store(lineage, &store, lineage->end->previous, NULL, &ignored) != PH_OK ||
        store.lacks_settings || read_record(db_of(&store.side), &record, &ignored) != PH_OK) {
        return PH_OK;
    }
    const struct ph_admin *present = ph_channel_admin(store.side.channel);
    const bool continues = record.since_us <= backup_us || comes_from(&record, backup_us);
    if ((!may_be_foreign(lineage, present->db, &is_empty) && (is_empty || continues)) ||
        open_probe(lineage, present->db, &p) != PH_OK) {
        return PH_OK;
    }
    if (!p.k.is_kin) {
        return ph_restore_refuse_mail(present, err);
    }
    const bool is_origin = continues && place_store(lineage, &(struct ph_replaced_store){0}, &p.k);
    return keeps_settings && !is_origin
               ? ph_restore_refuse_namesakes(present, ph_channel_admin(p.backup.channel), err)
               : PH_OK;
}
