/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Entries of the table annotation under ids that are no mailbox's:
 *
 *     of the user        /enabled /from /to /subject /text /html
 *     of the user        who was answered -> when, in an id of its own, which goes whenever the user says something else
 *     of all together    the user -> "from to": who is away, in one read
 */
#include "mailbox/user/vacation.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/mem.h"
#include "mailbox/mailbox-private.h"
#include "store/mailbox/annotation.h"

enum { AWAY_MAX = 1000000 };
static const int64_t DAY_MS = INT64_C(24) * 3600 * 1000;

struct away {
    struct ph_bytes user;
    int64_t from_ms;
    int64_t to_ms;
};

struct ph_vacations {
    pthread_mutex_t lock;
    uint64_t looked_us;    /* 0: what is known does not count any more */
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

static struct ph_uuid id_of_user(struct ph_bytes user)
{
    return ph_uuid_from_name(PH_BYTES("#vacation"), user, PH_BYTES(""));
}

static struct ph_uuid id_of_answered(struct ph_bytes user)
{
    return ph_uuid_from_name(PH_BYTES("#vacation"), user, PH_BYTES("answered"));
}

static struct ph_uuid id_of_all(void)
{
    return ph_uuid_from_name(PH_BYTES("#vacation"), PH_BYTES(""), PH_BYTES(""));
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

static int take_entry(const struct ph_annotation *entry, void *ctx)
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

int ph_vacation_get(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_bytes user,
                    struct ph_arena *arena, struct ph_vacation *out_vacation, struct ph_error *err)
{
    struct reading reading = {arena, out_vacation};
    struct ph_uuid id = id_of_user(user);
    *out_vacation = (struct ph_vacation){0};
    int result = ph_rights_check_owner(access, user, err);
    return result == PH_OK
               ? ph_store_annotation_list(mailboxes->db, &id, PH_BYTES("/"), take_entry, &reading, err)
               : result;
}

static void put(struct ph_plan *plan, const struct ph_uuid *id, const char *key, struct ph_bytes value,
                bool is_there)
{
    const struct ph_annotation entry = {ph_bytes_str(key), value};
    if (is_there) {
        ph_store_annotation_put(plan, id, &entry);
    } else {
        ph_store_annotation_remove(plan, id, entry.key);
    }
}

static void put_ms(struct ph_plan *plan, const struct ph_uuid *id, const char *key, int64_t ms)
{
    put(plan, id, key, ph_bytes_str(ph_arena_printf(plan->arena, "%lld", (long long)ms)), ms != 0);
}

struct search {
    struct ph_bytes key;
    bool is_there;
};

static int find_key(const struct ph_annotation *entry, void *ctx)
{
    struct search *search = ctx;
    search->is_there |= ph_bytes_eq(entry->key, search->key);
    return 0;
}

static struct ph_bytes key_of_user(struct ph_bytes user, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "/%.*s", (int)user.len, (const char *)user.ptr));
}

/* Takes USER off the list of who is away, if he is on it: a row that is removed is read for days, and there may be very many users. */
static int remove_from_list(struct ph_mailboxes *mailboxes, struct ph_bytes user, struct ph_plan *plan,
                            struct ph_error *err)
{
    struct ph_uuid all = id_of_all();
    struct search search = {key_of_user(user, plan->arena), false};
    int result = ph_store_annotation_list(mailboxes->db, &all, search.key, find_key, &search, err);
    if (result == PH_OK && search.is_there) {
        ph_store_annotation_remove(plan, &all, search.key);
    }
    return result;
}

static void forget_list(struct ph_vacations *vacations)
{
    pthread_mutex_lock(&vacations->lock);
    vacations->looked_us = 0;
    vacations->generation++;
    pthread_mutex_unlock(&vacations->lock);
}

int ph_vacation_set(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_bytes user,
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
    struct ph_arena arena;
    struct ph_plan plan;
    struct ph_uuid own = id_of_user(user);
    struct ph_uuid answered = id_of_answered(user);
    struct ph_uuid all = id_of_all();
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    put(&plan, &own, "/enabled", PH_BYTES("1"), vacation->is_enabled);
    put_ms(&plan, &own, "/from", vacation->from_ms);
    put_ms(&plan, &own, "/to", vacation->to_ms);
    put(&plan, &own, "/subject", vacation->subject, vacation->subject.ptr != NULL);
    put(&plan, &own, "/text", vacation->text, vacation->text.ptr != NULL);
    put(&plan, &own, "/html", vacation->html, vacation->html.ptr != NULL);
    ph_store_annotation_remove_all(&plan, &answered);
    struct ph_annotation away = {
        .key = key_of_user(user, &arena),
        .value = ph_bytes_str(
            ph_arena_printf(&arena, "%lld %lld", (long long)vacation->from_ms, (long long)vacation->to_ms)),
    };
    if (vacation->is_enabled) {
        ph_store_annotation_put(&plan, &all, &away);
    } else {
        result = remove_from_list(mailboxes, user, &plan, err);
    }
    result = result == PH_OK ? ph_db_apply(mailboxes->db, &plan, err) : result;
    ph_arena_fini(&arena);
    forget_list(mailboxes->vacations);
    return result;
}

int ph_vacation_forget_user(struct ph_mailboxes *mailboxes, struct ph_bytes user, struct ph_plan *plan,
                            struct ph_error *err)
{
    struct ph_uuid own = id_of_user(user);
    struct ph_uuid answered = id_of_answered(user);
    ph_store_annotation_remove_all(plan, &own);
    ph_store_annotation_remove_all(plan, &answered);
    return remove_from_list(mailboxes, user, plan, err);
}

/* ---- Who is away ---- */

static int take_away(const struct ph_annotation *entry, void *ctx)
{
    struct ph_vacations *vacations = ctx;
    if (vacations->count == AWAY_MAX) {
        return 0;
    }
    if (vacations->count == vacations->capacity) {
        vacations->capacity = vacations->capacity == 0 ? 16 : vacations->capacity * 2;
        vacations->list = ph_realloc(vacations->list, vacations->capacity * sizeof *vacations->list);
    }
    size_t blank = ph_bytes_find(entry->value, ' ');
    vacations->list[vacations->count++] = (struct away){
        ph_arena_bytes(&vacations->arena, ph_bytes_from(entry->key, 1)),
        take_ms(ph_bytes_first(entry->value, blank)),
        take_ms(ph_bytes_from(entry->value, blank + 1)),
    };
    return 0;
}

static int compare(const void *a, const void *b)
{
    struct ph_bytes one = ((const struct away *)a)->user;
    struct ph_bytes other = ((const struct away *)b)->user;
    int order = memcmp(one.ptr, other.ptr, one.len < other.len ? one.len : other.len);
    return order != 0 ? order : (one.len > other.len) - (one.len < other.len);
}

/* Nobody waits meanwhile. What cannot be read stays as it was known. */
static void look(struct ph_mailboxes *mailboxes, unsigned generation)
{
    struct ph_vacations *vacations = mailboxes->vacations;
    struct ph_error ignored = {0};
    struct ph_uuid all = id_of_all();
    struct ph_vacations fresh = {0};
    ph_arena_init(&fresh.arena, 0);
    int result = ph_store_annotation_list(mailboxes->db, &all, PH_BYTES("/"), take_away, &fresh, &ignored);
    if (result == PH_OK && fresh.count > 0) {
        qsort(fresh.list, fresh.count, sizeof *fresh.list, compare);
    }
    if (result != PH_OK) {
        ph_log_event(mailboxes->log, PH_LOG_WARNING, "vacations-unread",
                     "cannot read the vacation settings: %s", ignored.text);
    }
    pthread_mutex_lock(&vacations->lock);
    if (vacations->generation != generation || (result != PH_OK && mailboxes->caps.sees_all_changes)) {
        vacations->looked_us = 0; /* the next one looks */
    } else if (result == PH_OK) {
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

bool ph_vacation_is_on(struct ph_mailboxes *mailboxes, struct ph_bytes user)
{
    struct ph_vacations *vacations = mailboxes->vacations;
    const struct away wanted = {.user = user};
    const struct away *found = NULL;
    uint64_t now_us = ph_mono_us(mailboxes->clock);
    pthread_mutex_lock(&vacations->lock);
    bool is_old = vacations->looked_us == 0 ||
                  (!mailboxes->caps.sees_all_changes &&
                   now_us - vacations->looked_us > PH_VACATION_LOOK_SECONDS * UINT64_C(1000000));
    vacations->looked_us = is_old ? now_us + 1 : vacations->looked_us;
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
    bool is_on = found != NULL && found->from_ms <= now_ms && (found->to_ms == 0 || now_ms < found->to_ms);
    pthread_mutex_unlock(&vacations->lock);
    return is_on;
}

/* ---- Who was answered ---- */

struct answered {
    struct ph_bytes key;
    int64_t ms;
};

static int take_time(const struct ph_annotation *entry, void *ctx)
{
    struct answered *answered = ctx;
    answered->ms = ph_bytes_eq(entry->key, answered->key) ? take_ms(entry->value) : answered->ms;
    return 0;
}

int ph_vacation_is_due(struct ph_mailboxes *mailboxes, struct ph_bytes user, struct ph_bytes reader,
                       bool *out_is_due, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_uuid answered = id_of_answered(user);
    int64_t now_ms = (int64_t)(ph_real_us(mailboxes->clock) / 1000);
    struct answered last = {.ms = 0};
    ph_arena_init(&arena, 0);
    last.key = key_of_user(reader, &arena);
    int result = ph_store_annotation_list(mailboxes->db, &answered, last.key, take_time, &last, err);
    *out_is_due = result == PH_OK && now_ms - last.ms >= PH_VACATION_ANSWER_DAYS * DAY_MS;
    ph_arena_fini(&arena);
    return result;
}

int ph_vacation_note(struct ph_mailboxes *mailboxes, struct ph_bytes user, struct ph_bytes reader,
                     struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    struct ph_uuid answered = id_of_answered(user);
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    const struct ph_annotation entry = {
        key_of_user(reader, &arena),
        ph_bytes_str(
            ph_arena_printf(&arena, "%llu", (unsigned long long)(ph_real_us(mailboxes->clock) / 1000)))};
    ph_store_annotation_put(&plan, &answered, &entry);
    int result = ph_db_apply(mailboxes->db, &plan, err);
    ph_arena_fini(&arena);
    return result;
}
