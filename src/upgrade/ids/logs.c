/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Adds ids to queued mail, audit records and history lines. Each keeps its addresses and its time, so a repeated run finds the same ids.
 * A history line on another machine stays without one, and so counts as the first holder's. The events of JMAP submissions and
 * the sending counts move to their user's id.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "account/address.h"
#include "admin/audit/audit.h"
#include "base/array.h"
#include "base/json.h"
#include "base/local.h"
#include "delivery/expand/holders.h"
#include "delivery/resume.h"
#include "queue/replace.h"
#include "store/account/sent_count.h"
#include "store/account/submission.h"
#include "store/audit_record.h"
#include "upgrade/ids/destinations.h"

enum { PAGE_MESSAGES = 1000, RECORDS_PER_PLAN = 20, DAY_SECONDS = 86400, STOP = 1 };
static const uint64_t SECOND_US = 1000000;

/* Returns the account that had NAME at AT_US. It is not set if it can be omitted. */
static struct ph_id account_at(const struct ph_upgrade_ids *ids, struct ph_bytes name, uint64_t at_us,
                               struct ph_arena *arena)
{
    struct ph_bytes address;
    if (ph_address_canonical(name, arena, &address, NULL) != PH_OK) {
        return PH_NO_ID;
    }
    const struct ph_id id = ph_upgrade_holder_at(ids, address, at_us, arena);
    return ph_bytes_eq(id.text, address) ? PH_NO_ID : id;
}

/* ---- The queue ---- */

struct queue_walk {
    const struct ph_upgrade_ids *ids;
    struct ph_uuid last;
    unsigned listed;
};

static void fill(struct ph_id *id, struct ph_id found, bool *has_changed)
{
    if (!ph_id_is_set(*id) && ph_id_is_set(found)) {
        *id = found;
        *has_changed = true;
    }
}

static int convert_message(const struct ph_queue_message *stored, const char *owner, void *ctx,
                           struct ph_error *err)
{
    (void)owner;
    struct queue_walk *walk = ctx;
    const struct ph_upgrade_ids *ids = walk->ids;
    struct ph_queue_message message = *stored;
    const uint64_t at_us = message.queued_us;
    PH_LOCAL_ARENA(arena);
    struct ph_id holder = PH_NO_ID;
    bool has_changed = false;
    walk->last = message.id;
    walk->listed++;
    /* A damaged record is listed with an empty recipient. */
    if (message.recipients[0].address[0] == '\0') {
        return PH_OK;
    }
    fill(&message.user_id, account_at(ids, ph_bytes_str(message.user), at_us, &arena), &has_changed);
    fill(&message.origin.owner_id, account_at(ids, ph_bytes_str(message.origin.owner), at_us, &arena),
         &has_changed);
    PH_TRY(ph_upgrade_destination_at(ids, ph_bytes_str(message.sender), at_us, &arena, &holder, err));
    fill(&message.sender_holder, holder, &has_changed);
    message.recipients =
        ph_arena_copy(&arena, stored->recipients, stored->recipient_count * sizeof *stored->recipients);
    const bool may_be_local = ph_delivery_needs_resuming(&message) || message.not_before_us != 0;
    for (unsigned i = 0; may_be_local && i < message.recipient_count; i++) {
        PH_TRY(ph_upgrade_destination_at(ids, ph_bytes_str(message.recipients[i].address), at_us, &arena,
                                         &holder, err));
        fill(&message.recipients[i].holder, holder, &has_changed);
    }
    return has_changed ? ph_queue_replace(ids->upgrade->admin->queue, &message, err) : PH_OK;
}

static int convert_queue(const struct ph_upgrade_ids *ids, struct ph_error *err)
{
    struct ph_queue *queue = ids->upgrade->admin->queue;
    struct queue_walk walk = {.ids = ids};
    for (bool is_first = true; queue != NULL && (is_first || walk.listed > 0); is_first = false) {
        const struct ph_uuid after = walk.last;
        walk.listed = 0;
        PH_TRY(ph_queue_list(queue, is_first ? NULL : &after, PAGE_MESSAGES, convert_message, &walk, err));
    }
    return PH_OK;
}

/* ---- JMAP submissions ---- */

struct events {
    struct ph_arena *arena;
    struct ph_submission_event list[RECORDS_PER_PLAN];
    unsigned count;
};

static bool take_event(const struct ph_submission_event *event, void *ctx)
{
    struct events *events = ctx;
    events->list[events->count++] = (struct ph_submission_event){event->id, event->submission,
                                                                 ph_arena_bytes(events->arena, event->data)};
    return events->count < RECORDS_PER_PLAN;
}

/* The old rows go last, so a repeated run copies them again. */
static int move_submissions(struct ph_db *db, const struct ph_upgrade_move *move, struct ph_error *err)
{
    struct ph_uuid after = ph_uuid_first_of_us(0);
    for (bool has_any = false;; has_any = true) {
        PH_LOCAL_ARENA(arena);
        struct events events = {.arena = &arena};
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        PH_TRY(ph_store_submission_events(db, move->from, NULL, &after, take_event, &events, err));
        if (events.count == 0) {
            ph_store_submission_remove_user(&plan, move->from);
            return has_any ? ph_db_apply(db, &plan, err) : PH_OK;
        }
        for (unsigned i = 0; i < events.count; i++) {
            ph_store_submission_add(db, &plan, move->to, &events.list[i]);
        }
        PH_TRY(ph_db_apply(db, &plan, err));
        after = events.list[events.count - 1].id;
    }
}

/* ---- Sending counts ---- */

struct counts {
    PH_ARRAY(struct ph_sent_count) list;
};

static void counts_fini(struct counts *counts)
{
    ph_array_fini(&counts->list);
}

static void add_count(const struct ph_sent_count *row, void *ctx)
{
    if (row->recipients > 0) {
        ph_array_push(&((struct counts *)ctx)->list, *row);
    }
}

/* On SQLite a count only rises, and on Cassandra it is never deleted. So the old one is both set to 0 and deleted. */
static int move_counts(struct ph_db *db, const struct ph_upgrade_move *move, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    PH_LOCAL(counts_fini) struct counts counts = {0};
    const char *from = ph_arena_strdup(&arena, move->from.text);
    const char *to = ph_arena_strdup(&arena, move->to.text);
    struct ph_plan plan;
    PH_TRY(ph_store_sent_count_list(db, from, 0, add_count, &counts, err));
    for (size_t i = 0; i < counts.list.count; i++) {
        struct ph_sent_count *row = &counts.list.items[i];
        ph_plan_init(&plan, &arena);
        ph_store_sent_count_set(&plan, to, row);
        PH_TRY(ph_db_apply(db, &plan, err));
        row->recipients = 0;
        ph_plan_init(&plan, &arena);
        ph_store_sent_count_set(&plan, from, row);
        PH_TRY(ph_db_apply(db, &plan, err));
    }
    ph_plan_init(&plan, &arena);
    ph_store_sent_count_expire(&plan, from, UINT32_MAX);
    return counts.list.count > 0 ? ph_db_apply(db, &plan, err) : PH_OK;
}

/* ---- The audit log ---- */

struct audit_walk {
    const struct ph_upgrade_ids *ids;
    struct ph_plan plan;
    unsigned count;    /* of the records in it */
    struct ph_uuid id; /* of the record at hand */
    uint64_t at_us;    /* at which its addresses are resolved */
    uint64_t newer_us; /* the time of the record after it */
};

static struct ph_id holder_then(struct ph_bytes address, struct ph_arena *arena, void *ctx)
{
    const struct audit_walk *walk = ctx;
    return ph_upgrade_holder_at(walk->ids, address, walk->at_us, arena);
}

/* Returns what is left of the retention period of a record, but at least a day. */
static int64_t ttl_seconds(const struct ph_admin *admin, uint64_t made_us)
{
    const uint64_t now_us = ph_real_us(admin->clock);
    const int64_t age = now_us > made_us ? (int64_t)((now_us - made_us) / SECOND_US) : 0;
    const int64_t left = ((int64_t)ph_audit_days(admin->audit) * DAY_SECONDS) - age;
    return left > DAY_SECONDS ? left : DAY_SECONDS;
}

/* The record of an addition is older than its user, who has the address by the time of the next record, or after a minute. */
static int convert_record(struct ph_bytes text, void *ctx)
{
    struct audit_walk *walk = ctx;
    const uint64_t made_us = ph_uuid_unix_us(&walk->id);
    const uint64_t later_us = made_us + (60 * SECOND_US);
    json_auto_t *record = json_loadb((const char *)text.ptr, text.len, JSON_ALLOW_NUL, NULL);
    walk->at_us = !ph_audit_is_addition(record) ? made_us
                  : walk->newer_us < later_us   ? walk->newer_us
                                                : later_us;
    walk->newer_us = made_us;
    if (!json_is_object(record) || json_object_get(record, "ids") != NULL ||
        !ph_audit_set_ids(record, holder_then, walk)) {
        return PH_OK;
    }
    PH_LOCAL_HEAP char *converted = json_dumps(record, JSON_COMPACT);
    if (converted != NULL) {
        ph_store_audit_add(&walk->plan, &walk->id, ph_arena_bytes(walk->plan.arena, ph_bytes_str(converted)),
                           ttl_seconds(walk->ids->upgrade->admin, made_us));
        walk->count++;
    }
    return walk->count < RECORDS_PER_PLAN ? PH_OK : STOP;
}

static int convert_audit_log(const struct ph_upgrade_ids *ids, struct ph_error *err)
{
    const struct ph_admin *admin = ids->upgrade->admin;
    const uint64_t newest_us =
        ph_real_us(admin->clock) + (DAY_SECONDS * SECOND_US); /* another clock may be ahead */
    struct audit_walk walk = {.ids = ids, .id = ph_uuid_first_of_us(newest_us), .newer_us = newest_us};
    if (admin->audit == NULL) {
        return PH_OK;
    }
    do {
        PH_LOCAL_ARENA(arena);
        ph_plan_init(&walk.plan, &arena);
        walk.count = 0;
        PH_TRY(ph_store_audit_walk(
            admin->db, &(struct ph_audit_walk){walk.id, 0, convert_record, &walk, &walk.id}, err));
        PH_TRY(walk.count == 0 ? PH_OK : ph_db_apply(admin->db, &walk.plan, err));
    } while (walk.count == RECORDS_PER_PLAN);
    return PH_OK;
}

/* ---- The history ---- */

/* Returns the end of the millisecond that TEXT, "2026-01-31T12:00:00.000Z", names, or 0. */
static uint64_t parse_time(const char *text)
{
    struct tm fields = {0};
    const char *rest = strptime(text, "%Y-%m-%dT%H:%M:%S.", &fields);
    uint64_t ms = 0;
    return rest != NULL && ph_bytes_to_u64(ph_bytes_first(ph_bytes_str(rest), 3), &ms)
               ? ((uint64_t)timegm(&fields) * SECOND_US) + (ms * 1000) + 999
               : 0;
}

/* Appends the members that LINE lacks, each with a comma before it. */
static void put_missing_ids(const struct ph_upgrade_ids *ids, struct ph_bytes line, struct ph_buf *out)
{
    static const char *const keys[][2] = {
        {"user", "user_id"}, {"to_user", "to_user_id"}, {"by", "by_id"}, {"owner", "owner_id"}};
    json_auto_t *event = json_loadb((const char *)line.ptr, line.len, JSON_ALLOW_NUL, NULL);
    const uint64_t at_us = parse_time(ph_json_text_or_empty(event, "time"));
    PH_LOCAL_ARENA(arena);
    for (size_t i = 0; at_us != 0 && i < sizeof keys / sizeof keys[0]; i++) {
        const struct ph_id id =
            account_at(ids, ph_bytes_str(ph_json_text_or_empty(event, keys[i][0])), at_us, &arena);
        if (ph_id_is_set(id) && json_object_get(event, keys[i][1]) == NULL) {
            json_auto_t *value = json_stringn((const char *)id.text.ptr, id.text.len);
            PH_LOCAL_HEAP char *text = json_dumps(value, JSON_ENCODE_ANY);
            ph_buf_printf(out, ",\"%s\":%s", keys[i][1], text == NULL ? "null" : text);
        }
    }
}

/* Returns whether any line has changed. The list of messages stays the last member. */
static bool copy_lines(const struct ph_upgrade_ids *ids, FILE *from, FILE *to)
{
    static const char last[] = ",\"messages\":[";
    PH_LOCAL_BUF(added, SIZE_MAX);
    PH_LOCAL_HEAP char *line = NULL;
    size_t capacity = 0;
    bool has_changed = false;
    for (ssize_t len; (len = getline(&line, &capacity, from)) > 0;) {
        const char *at = memmem(line, (size_t)len, last, sizeof last - 1);
        const size_t head = at == NULL ? 0 : (size_t)(at - line);
        ph_buf_clear(&added);
        if (at != NULL) {
            put_missing_ids(ids, ph_bytes_of(line, (size_t)len), &added);
        }
        has_changed = has_changed || added.len > 0;
        (void)fwrite(line, 1, head, to);
        (void)fputs(ph_buf_cstr(&added), to);
        (void)fwrite(line + head, 1, (size_t)len - head, to);
    }
    return has_changed;
}

static void close_file(FILE **file)
{
    if (*file != NULL) {
        (void)fclose(*file);
    }
}

/* Writes the converted PATH to DRAFT. Returns 0 or an errno. */
static int write_draft(const struct ph_upgrade_ids *ids, const char *path, const char *draft,
                       bool *out_has_changed)
{
    struct stat status;
    PH_LOCAL(close_file) FILE *from = fopen(path, "re");
    if (from == NULL || fstat(fileno(from), &status) != 0) {
        return errno;
    }
    PH_LOCAL(close_file) FILE *to = fopen(draft, "we");
    if (to == NULL || fchmod(fileno(to), status.st_mode & ACCESSPERMS) != 0 ||
        (geteuid() == 0 && fchown(fileno(to), status.st_uid, status.st_gid) != 0)) {
        return errno;
    }
    *out_has_changed = copy_lines(ids, from, to);
    if (fflush(to) != 0 || (*out_has_changed && fsync(fileno(to)) != 0)) {
        return errno;
    }
    return ferror(from) != 0 || ferror(to) != 0 ? EIO : 0;
}

static int convert_day(const struct ph_upgrade_ids *ids, const char *directory, const char *name,
                       struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const char *path = ph_arena_printf(&arena, "%s/%s", directory, name);
    const char *draft = ph_arena_printf(&arena, "%s/.upgrade", directory);
    bool has_changed = false;
    int cause = write_draft(ids, path, draft, &has_changed);
    if (cause == 0 && has_changed && rename(draft, path) != 0) {
        cause = errno;
    }
    (void)unlink(draft);
    return cause == 0 || cause == ENOENT ? PH_OK
                                         : ph_fail_errno(err, cause == ENOSPC ? PH_EFULL : PH_EUNAVAILABLE,
                                                         cause, "cannot convert %s", path);
}

static int is_day_file(const struct dirent *entry)
{
    return strcmp(strchrnul(entry->d_name, '.'), ".jsonl") == 0;
}

static int convert_history(const struct ph_upgrade_ids *ids, struct ph_error *err)
{
    const char *data_directory = ids->upgrade->admin->data_dir;
    PH_LOCAL_ARENA(arena);
    struct dirent **entries;
    if (data_directory == NULL) {
        return PH_OK;
    }
    const char *directory = ph_arena_printf(&arena, "%s/history", data_directory);
    const int count = scandir(directory, &entries, is_day_file, alphasort);
    if (count < 0) {
        return errno == ENOENT ? PH_OK
                               : ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot read %s", directory);
    }
    int result = PH_OK;
    for (int i = 0; i < count; i++) {
        result = result == PH_OK ? convert_day(ids, directory, entries[i]->d_name, err) : result;
        free(entries[i]);
    }
    free((void *)entries);
    const int fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0) {
        (void)fsync(fd);
        (void)close(fd);
    }
    return result;
}

int ph_upgrade_ids_of_logs(const struct ph_upgrade_ids *ids, struct ph_error *err)
{
    const struct ph_admin *admin = ids->upgrade->admin;
    for (size_t i = 0; i < ids->move_count; i++) {
        PH_TRY(move_submissions(admin->db, &ids->moves[i], err));
        PH_TRY(move_counts(admin->db, &ids->moves[i], err));
    }
    if (!ids->is_first_pass || !ph_holders_have_changed(admin->accounts) ||
        ph_db_traits(admin->db)->is_shared) {
        return PH_OK;
    }
    PH_TRY(convert_queue(ids, err));
    PH_TRY(convert_audit_log(ids, err));
    return convert_history(ids, err);
}
