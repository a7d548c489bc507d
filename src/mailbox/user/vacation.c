/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Three kinds of records (account/records.def):
 *
 *     of the user        /enabled /from /to /subject /text /html
 *     of the user        who was answered -> when, in an id of its own, which goes whenever the user says something else
 *                        In the same id, marks for Sieve replies: "#reader", and "#reader handle".
 *     of all together    the user -> "from to": who is away, in one read
 *
 * A keyspace with Apache James's vacation tables has the settings there instead.
 */
#include "mailbox/user/vacation.h"

#include <pthread.h>
#include <stdlib.h>

#include "account/account_state.h"
#include "account/epoch.h"
#include "account/records.h"
#include "base/future.h"
#include "base/local.h"
#include "base/mem.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/user/james_vacation.h"

enum { AWAY_MAX = 1000000 };
/* James's table is scanned again after this long, or after so many times the duration of the last scan. */
enum { JAMES_LOOK_SECONDS = 5, JAMES_LOOK_FACTOR = 100 };
static const int64_t DAY_MS = INT64_C(24) * 3600 * 1000;

struct away {
    struct ph_id user;
    int64_t from_ms;
    int64_t to_ms;
};

struct ph_vacations {
    pthread_mutex_t lock;
    uint64_t looked_us; /* 0: what is known does not count any more */
    uint64_t look_took_us;
    unsigned generation;   /* of what is known: a reading that began before a change is none */
    struct ph_arena arena; /* of the list */
    struct away *list;     /* by user */
    size_t count;
    size_t capacity;
};

struct ph_vacations *ph_vacations_new(void)
{
    struct ph_vacations *vacations = ph_zalloc(sizeof *vacations);
    pthread_mutex_init(&vacations->lock, NULL);
    ph_arena_init(&vacations->arena, 0);
    return vacations;
}

void ph_vacations_free(struct ph_vacations **vacations_ptr)
{
    struct ph_vacations *vacations = *vacations_ptr;
    *vacations_ptr = NULL;
    if (vacations != NULL) {
        free(vacations->list);
        ph_arena_fini(&vacations->arena);
        pthread_mutex_destroy(&vacations->lock);
        free(vacations);
    }
}

static bool uses_james(const struct ph_mailboxes *mailboxes)
{
    return ph_db_has_james_tables(mailboxes->db, PH_JAMES_VACATION);
}

static int64_t take_ms(struct ph_bytes text)
{
    uint64_t value;
    return ph_bytes_to_u64(text, &value) && value <= INT64_MAX ? (int64_t)value : 0;
}

/* ---- What somebody says ---- */

struct reading {
    struct ph_arena *arena;
    struct ph_vacation *vacation;
};

static int take_entry(const struct ph_record_entry *entry, void *ctx)
{
    const struct reading *reading = ctx;
    struct ph_vacation *vacation = reading->vacation;
    const struct {
        const char *key;
        struct ph_bytes *text;
    } texts[] = {{"/subject", &vacation->subject}, {"/text", &vacation->text}, {"/html", &vacation->html}};
    if (ph_bytes_eq(entry->key, PH_BYTES("/enabled"))) {
        vacation->is_enabled = true;
    } else if (ph_bytes_eq(entry->key, PH_BYTES("/from"))) {
        vacation->from_ms = take_ms(entry->value);
    } else if (ph_bytes_eq(entry->key, PH_BYTES("/to"))) {
        vacation->to_ms = take_ms(entry->value);
    }
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        if (ph_bytes_eq(entry->key, ph_bytes_str(texts[i].key))) {
            *texts[i].text = ph_arena_bytes(reading->arena, entry->value);
        }
    }
    return 0;
}

int ph_vacation_read_records(struct ph_db *db, struct ph_id user, struct ph_arena *arena,
                             struct ph_vacation *out_vacation, struct ph_error *err)
{
    struct reading reading = {arena, out_vacation};
    *out_vacation = (struct ph_vacation){0};
    return ph_records_list(db, PH_RECORD_VACATION, user, PH_BYTES("/"), take_entry, &reading, err);
}

static int read_settings(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_arena *arena,
                         struct ph_vacation *out_vacation, struct ph_error *err)
{
    int64_t written_us;
    return uses_james(mailboxes)
               ? ph_james_vacation_get(mailboxes->db, user, arena, out_vacation, &written_us, err)
               : ph_vacation_read_records(mailboxes->db, user, arena, out_vacation, err);
}

struct ph_bytes ph_vacation_item(const struct ph_vacation *vacation, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(
        arena, "%lld %lld %zu %s\n%s%s", (long long)vacation->from_ms, (long long)vacation->to_ms,
        vacation->text.len, ph_arena_strdup(arena, vacation->subject), ph_arena_strdup(arena, vacation->text),
        ph_arena_strdup(arena, vacation->html)));
}

/* James replies without asking for an approval, so beside it a lockdown only turns the reply off. */
static bool needs_approval(struct ph_mailboxes *mailboxes, struct ph_id user)
{
    return !uses_james(mailboxes) && ph_epoch_of(ph_mailboxes_account_states(mailboxes), user) != 0;
}

int ph_vacation_get(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                    struct ph_arena *arena, struct ph_vacation *out_vacation, struct ph_error *err)
{
    *out_vacation = (struct ph_vacation){0};
    PH_TRY(ph_rights_check_owner(access, user, err));
    PH_TRY(read_settings(mailboxes, user, arena, out_vacation, err));
    if (out_vacation->is_enabled && needs_approval(mailboxes, user) &&
        !ph_epoch_allows(ph_mailboxes_account_states(mailboxes), user, PH_RECORD_VACATION,
                         ph_vacation_item(out_vacation, arena))) {
        out_vacation->is_enabled = false;
        out_vacation->is_held = true;
    }
    return PH_OK;
}

/* Approves VACATION in the place of the stored reply. */
static int approve(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_vacation *vacation,
                   struct ph_error *err)
{
    struct ph_account_states *states = ph_mailboxes_account_states(mailboxes);
    PH_LOCAL_ARENA(arena);
    struct ph_vacation old;
    PH_TRY(read_settings(mailboxes, user, &arena, &old, err));
    PH_TRY(ph_epoch_withdraw(states, user, PH_RECORD_VACATION, ph_vacation_item(&old, &arena), err));
    return vacation->is_enabled
               ? ph_epoch_approve(states, user, PH_RECORD_VACATION, ph_vacation_item(vacation, &arena), err)
               : PH_OK;
}

static void put(struct ph_plan *plan, struct ph_id user, const char *key, struct ph_bytes value,
                bool is_there)
{
    if (is_there) {
        ph_record_put(plan, PH_RECORD_VACATION, user, ph_bytes_str(key), value);
    } else {
        ph_record_remove(plan, PH_RECORD_VACATION, user, ph_bytes_str(key));
    }
}

static void put_ms(struct ph_plan *plan, struct ph_id user, const char *key, int64_t ms)
{
    put(plan, user, key, ph_bytes_str(ph_arena_printf(plan->arena, "%lld", (long long)ms)), ms != 0);
}

static struct ph_bytes key_of_reader(struct ph_bytes reader, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "/%.*s", (int)reader.len, (const char *)reader.ptr));
}

static void add_to_list(struct ph_id user, const struct ph_vacation *vacation, struct ph_plan *plan)
{
    const char *period =
        ph_arena_printf(plan->arena, "%lld %lld", (long long)vacation->from_ms, (long long)vacation->to_ms);
    ph_record_put(plan, PH_RECORD_VACATION_INDEX, user, user.text, ph_bytes_str(period));
}

static int remove_from_list(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_plan *plan,
                            struct ph_error *err)
{
    const int result = ph_record_unlist(mailboxes->db, plan, PH_RECORD_VACATION_INDEX, user, err);
    return result < 0 ? result : PH_OK;
}

static void forget_list(struct ph_vacations *vacations)
{
    pthread_mutex_lock(&vacations->lock);
    vacations->looked_us = 0;
    vacations->generation++;
    pthread_mutex_unlock(&vacations->lock);
}

static int set_in_james(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_vacation *vacation,
                        struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    ph_james_vacation_put(&plan, user, vacation);
    ph_james_vacation_clear_replies(&plan, user);
    ph_records_remove(&plan, PH_RECORD_VACATION_REPLIES, user);
    ph_account_announce_with(ph_mailboxes_account_states(mailboxes), &plan, PH_ACCOUNT_VACATION_CHANGED,
                             user.text);
    const int result = ph_db_apply(mailboxes->db, &plan, err);
    ph_arena_fini(&arena);
    forget_list(mailboxes->vacations);
    return result;
}

int ph_vacation_set(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                    const struct ph_vacation *vacation, struct ph_error *err)
{
    int result = ph_rights_check_owner(access, user, err);
    if (result != PH_OK) {
        return result;
    }
    if (vacation->subject.len > PH_VACATION_SUBJECT_MAX ||
        ph_bytes_find(vacation->subject, '\r') < vacation->subject.len ||
        ph_bytes_find(vacation->subject, '\n') < vacation->subject.len) {
        return ph_fail(err, PH_EINVALID, "the subject must be a single line of at most %d bytes",
                       PH_VACATION_SUBJECT_MAX);
    }
    if (ph_bytes_find(vacation->subject, '\0') < vacation->subject.len ||
        ph_bytes_find(vacation->text, '\0') < vacation->text.len ||
        ph_bytes_find(vacation->html, '\0') < vacation->html.len) {
        return ph_fail(err, PH_EINVALID, "the text must not contain NUL");
    }
    if (vacation->to_ms != 0 && vacation->to_ms <= vacation->from_ms) {
        return ph_fail(err, PH_EINVALID, "the end date must be after the start date");
    }
    if (vacation->text.len > PH_VACATION_TEXT_MAX || vacation->html.len > PH_VACATION_TEXT_MAX) {
        return ph_fail(err, PH_EINVALID, "the text is longer than %d bytes", PH_VACATION_TEXT_MAX);
    }
    if (uses_james(mailboxes)) {
        return set_in_james(mailboxes, user, vacation, err);
    }
    PH_TRY(needs_approval(mailboxes, user) && !access->is_copy ? approve(mailboxes, user, vacation, err)
                                                               : PH_OK);
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    put(&plan, user, "/enabled", PH_BYTES("1"), vacation->is_enabled);
    put_ms(&plan, user, "/from", vacation->from_ms);
    put_ms(&plan, user, "/to", vacation->to_ms);
    put(&plan, user, "/subject", vacation->subject, vacation->subject.ptr != NULL);
    put(&plan, user, "/text", vacation->text, vacation->text.ptr != NULL);
    put(&plan, user, "/html", vacation->html, vacation->html.ptr != NULL);
    ph_records_remove(&plan, PH_RECORD_VACATION_REPLIES, user);
    if (vacation->is_enabled) {
        add_to_list(user, vacation, &plan);
    } else {
        result = remove_from_list(mailboxes, user, &plan, err);
    }
    ph_account_announce_with(ph_mailboxes_account_states(mailboxes), &plan, PH_ACCOUNT_VACATION_CHANGED,
                             user.text);
    result = result == PH_OK ? ph_db_apply(mailboxes->db, &plan, err) : result;
    forget_list(mailboxes->vacations);
    return result;
}

int ph_vacation_forget_user(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_plan *plan,
                            struct ph_error *err)
{
    if (uses_james(mailboxes)) {
        ph_james_vacation_remove(plan, user);
        ph_james_vacation_clear_replies(plan, user);
    }
    ph_records_remove(plan, PH_RECORD_VACATION, user);
    ph_records_remove(plan, PH_RECORD_VACATION_REPLIES, user);
    return remove_from_list(mailboxes, user, plan, err);
}

/* ---- Who is away ---- */

static void add_away(struct ph_id user, const struct ph_vacation *vacation, void *ctx)
{
    struct ph_vacations *vacations = ctx;
    if (vacations->count == AWAY_MAX) {
        return;
    }
    if (vacations->count == vacations->capacity) {
        vacations->capacity = vacations->capacity == 0 ? 16 : vacations->capacity * 2;
        vacations->list = ph_realloc(vacations->list, vacations->capacity * sizeof *vacations->list);
    }
    vacations->list[vacations->count++] =
        (struct away){ph_id_copy(&vacations->arena, user), vacation->from_ms, vacation->to_ms};
}

static int take_away(const struct ph_record_entry *entry, void *ctx)
{
    size_t blank = ph_bytes_find(entry->value, ' ');
    const struct ph_vacation vacation = {.from_ms = take_ms(ph_bytes_first(entry->value, blank)),
                                         .to_ms = take_ms(ph_bytes_from(entry->value, blank + 1))};
    add_away(ph_id_stored(entry->key), &vacation, ctx);
    return 0;
}

static int compare(const void *a, const void *b)
{
    return ph_bytes_compare(((const struct away *)a)->user.text, ((const struct away *)b)->user.text);
}

/* Nobody waits meanwhile. What cannot be read stays as it was known. */
static void look(struct ph_mailboxes *mailboxes, unsigned generation)
{
    struct ph_vacations *vacations = mailboxes->vacations;
    struct ph_error ignored = {0};
    struct ph_vacations fresh = {0};
    const uint64_t started_us = ph_mono_us(mailboxes->clock);
    ph_arena_init(&fresh.arena, 0);
    const int result = uses_james(mailboxes)
                           ? ph_james_vacation_list(mailboxes->db, add_away, &fresh, &ignored)
                           : ph_records_list(mailboxes->db, PH_RECORD_VACATION_INDEX, PH_NO_ID, PH_BYTES(""),
                                             take_away, &fresh, &ignored);
    if (result == PH_OK && fresh.count > 0) {
        qsort(fresh.list, fresh.count, sizeof *fresh.list, compare);
    }
    if (result != PH_OK) {
        ph_log_event(mailboxes->log, PH_LOG_WARNING, "vacations-unread",
                     "cannot read the vacation settings: %s", ignored.text);
    }
    pthread_mutex_lock(&vacations->lock);
    vacations->look_took_us = ph_mono_us(mailboxes->clock) - started_us;
    if (vacations->generation != generation || (result != PH_OK && mailboxes->caps.sees_all_changes)) {
        vacations->looked_us = 0; /* the next one looks */
    } else {
        vacations->looked_us = started_us + 1;
    }
    if (vacations->generation == generation && result == PH_OK) {
        struct ph_vacations old = *vacations;
        vacations->arena = fresh.arena;
        vacations->list = fresh.list;
        vacations->count = fresh.count;
        fresh.arena = old.arena;
        fresh.list = old.list;
    }
    pthread_mutex_unlock(&vacations->lock);
    free(fresh.list);
    ph_arena_fini(&fresh.arena);
}

/* Returns for how long the list is cached. The caller holds the lock. */
static uint64_t look_interval_us(const struct ph_mailboxes *mailboxes)
{
    const uint64_t min_us = JAMES_LOOK_SECONDS * UINT64_C(1000000);
    const uint64_t max_us = PH_VACATION_LOOK_SECONDS * UINT64_C(1000000);
    const uint64_t us =
        uses_james(mailboxes) ? mailboxes->vacations->look_took_us * JAMES_LOOK_FACTOR : max_us;
    return us < min_us ? min_us : us > max_us ? max_us : us;
}

static bool is_within(int64_t from_ms, int64_t to_ms, int64_t now_ms)
{
    return from_ms <= now_ms && (to_ms == 0 || now_ms < to_ms);
}

bool ph_vacation_is_active(const struct ph_mailboxes *mailboxes, const struct ph_vacation *vacation)
{
    const int64_t now_ms = (int64_t)(ph_real_us(mailboxes->clock) / 1000);
    return vacation->is_enabled && is_within(vacation->from_ms, vacation->to_ms, now_ms);
}

bool ph_vacation_is_on(struct ph_mailboxes *mailboxes, struct ph_id user)
{
    struct ph_vacations *vacations = mailboxes->vacations;
    const struct away wanted = {.user = user};
    const struct away *found = NULL;
    uint64_t now_us = ph_mono_us(mailboxes->clock);
    pthread_mutex_lock(&vacations->lock);
    bool is_old = vacations->looked_us == 0 || (!mailboxes->caps.sees_all_changes &&
                                                now_us > vacations->looked_us + look_interval_us(mailboxes));
    /* Others use a list that is merely old meanwhile. Without a valid one, each reads for itself. */
    vacations->looked_us = is_old && vacations->looked_us != 0 ? now_us + 1 : vacations->looked_us;
    unsigned generation = vacations->generation;
    pthread_mutex_unlock(&vacations->lock);
    if (is_old) {
        look(mailboxes, generation);
    }
    int64_t now_ms = (int64_t)(ph_real_us(mailboxes->clock) / 1000);
    pthread_mutex_lock(&vacations->lock);
    if (vacations->count > 0) {
        found = bsearch(&wanted, vacations->list, vacations->count, sizeof *vacations->list, compare);
    }
    bool is_on = found != NULL && is_within(found->from_ms, found->to_ms, now_ms);
    pthread_mutex_unlock(&vacations->lock);
    return is_on;
}

/* ---- Who was answered ---- */

static int is_due_by_annotations(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes reader,
                                 bool *out_is_due, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_bytes last;
    int64_t now_ms = (int64_t)(ph_real_us(mailboxes->clock) / 1000);
    ph_arena_init(&arena, 0);
    int result = ph_record_get(mailboxes->db, PH_RECORD_VACATION_REPLIES, user, key_of_reader(reader, &arena),
                               &arena, &last, err);
    *out_is_due = result == PH_OK && !ph_is_recent(take_ms(last), now_ms, PH_VACATION_ANSWER_DAYS * DAY_MS);
    ph_arena_fini(&arena);
    return result;
}

static int is_due_by_settings(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes reader,
                              struct ph_bytes address, bool *out_is_due, struct ph_error *err)
{
    if (!uses_james(mailboxes)) {
        return is_due_by_annotations(mailboxes, user, reader, out_is_due, err);
    }
    bool has_replied = false;
    int result = ph_james_vacation_has_replied(mailboxes->db, user, address, &has_replied, err);
    if (result == PH_OK && !has_replied && !ph_bytes_eq(address, reader)) {
        result = ph_james_vacation_has_replied(mailboxes->db, user, reader, &has_replied, err);
    }
    *out_is_due = result == PH_OK && !has_replied;
    return result;
}

static int note_by_settings(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes reader,
                            struct ph_bytes address, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    const struct ph_record_entry entry = {
        key_of_reader(reader, &arena),
        ph_bytes_str(
            ph_arena_printf(&arena, "%llu", (unsigned long long)(ph_real_us(mailboxes->clock) / 1000)))};
    if (uses_james(mailboxes)) {
        const int64_t seconds = PH_VACATION_ANSWER_DAYS * DAY_MS / 1000;
        ph_james_vacation_record_reply(&plan, user, address, seconds);
        if (!ph_bytes_eq(address, reader)) {
            ph_james_vacation_record_reply(&plan, user, reader, seconds);
        }
    } else {
        ph_record_put(&plan, PH_RECORD_VACATION_REPLIES, user, entry.key, entry.value);
    }
    int result = ph_db_apply(mailboxes->db, &plan, err);
    ph_arena_fini(&arena);
    return result;
}

static struct ph_record_mark mark_of(const struct ph_vacation_reply *reply, struct ph_bytes handle,
                                     struct ph_arena *arena)
{
    const char *name = ph_arena_printf(arena, "%s%s%s", ph_arena_strdup(arena, reply->reader),
                                       handle.len > 0 ? " " : "", ph_arena_strdup(arena, handle));
    return (struct ph_record_mark){PH_RECORD_VACATION_REPLIES, reply->user, ph_bytes_str(name)};
}

int ph_vacation_is_due(struct ph_mailboxes *mailboxes, const struct ph_vacation_reply *reply,
                       bool *out_is_due, struct ph_error *err)
{
    const bool is_sieve = reply->handle.len > 0;
    struct ph_arena arena;
    *out_is_due = true;
    if (is_sieve && reply->seconds == 0) {
        return PH_OK;
    }
    ph_arena_init(&arena, 0);
    int result =
        ph_record_is_marked(mailboxes->db, mailboxes->clock, mark_of(reply, reply->handle, &arena), err);
    ph_arena_fini(&arena);
    *out_is_due = result == 0;
    result = result < 0 ? result : PH_OK;
    if (*out_is_due && (!is_sieve || ph_vacation_is_on(mailboxes, reply->user))) {
        result = is_due_by_settings(mailboxes, reply->user, reply->reader, reply->address, out_is_due, err);
    }
    return result;
}

int ph_vacation_note(struct ph_mailboxes *mailboxes, const struct ph_vacation_reply *reply,
                     struct ph_error *err)
{
    if (reply->handle.len == 0) {
        return note_by_settings(mailboxes, reply->user, reply->reader, reply->address, err);
    }
    if (reply->seconds == 0) {
        return PH_OK;
    }
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    ph_record_mark(mailboxes->db, mailboxes->clock, &plan, mark_of(reply, reply->handle, &arena),
                   reply->seconds);
    ph_record_mark(mailboxes->db, mailboxes->clock, &plan, mark_of(reply, PH_BYTES(""), &arena),
                   reply->seconds);
    const int result = ph_db_apply(mailboxes->db, &plan, err);
    ph_arena_fini(&arena);
    return result;
}

void ph_vacation_forget_cached(struct ph_mailboxes *mailboxes)
{
    forget_list(mailboxes->vacations);
}
