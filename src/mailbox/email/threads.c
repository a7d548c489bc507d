/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/email/threads.h"

#include <pthread.h>
#include <stdlib.h>
#include <xxhash.h>

#include "base/array.h"
#include "base/hash_index.h"
#include "base/mem.h"
#include "mailbox/changes/places.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/message/summary.h"
#include "mailbox/news.h"
#include "mime/base_subject.h"
#include "mime/fold.h"
#include "mime/message_ids.h"
#include "store/message/listing.h"

enum { SUBJECT_MAX = 64 * 1024, GAP_MAX = 8, RUNS_MAX = 64, NAMES_MAX = 512, FIRST_KNOWN = 512 };

enum { REFERENCES, IN_REPLY_TO, MESSAGE_ID, SUBJECT, THREAD_FIELDS };

/* Finds the first field of each name in one pass. VALUES starts zeroed. */
static void find_fields(struct ph_bytes fields, struct ph_bytes values[THREAD_FIELDS])
{
    const struct ph_bytes names[THREAD_FIELDS] = {PH_BYTES("References"), PH_BYTES("In-Reply-To"),
                                                  PH_BYTES("Message-ID"), PH_BYTES("Subject")};
    struct ph_header_field field;
    while (ph_header_next(&fields, &field)) {
        for (size_t i = 0; i < THREAD_FIELDS; i++) {
            if (field.name.len == names[i].len && values[i].ptr == NULL && ph_header_is(&field, names[i])) {
                values[i] = field.value;
            }
        }
    }
}

struct ph_uuid ph_thread_id(struct ph_bytes fields, const struct ph_uuid *message)
{
    struct ph_bytes values[THREAD_FIELDS] = {{0}};
    struct ph_arena arena;
    struct ph_bytes ancestor = {0};
    find_fields(fields, values);
    ph_arena_init(&arena, 0);
    for (size_t i = REFERENCES; ancestor.len == 0 && i <= MESSAGE_ID; i++) {
        if (values[i].ptr != NULL) {
            (void)ph_message_ids(values[i], &arena, &ancestor, 1);
        }
    }
    struct ph_buf subject = PH_BUF(SUBJECT_MAX);
    struct ph_buf folded = PH_BUF(SUBJECT_MAX);
    if (values[SUBJECT].ptr != NULL) {
        (void)ph_base_subject(values[SUBJECT], &subject);
        ph_fold(ph_buf_view(&subject), &folded);
    }
    if (ancestor.len == 0) {
        ancestor = ph_bytes_of(message->b, sizeof message->b); /* nobody can refer to it */
    }
    const struct ph_bytes topic = ph_thread_topic(ph_buf_view(&folded), ph_uuid_is_marked(message));
    struct ph_uuid thread = ph_uuid_from_name(PH_BYTES("thread"), ancestor, topic);
    ph_buf_fini(&subject);
    ph_buf_fini(&folded);
    ph_arena_fini(&arena);
    return thread;
}

bool ph_thread_of_row(const struct ph_message_row *row, struct ph_uuid *out_thread)
{
    struct ph_bytes fields;
    if (row->envelope.ptr == NULL) {
        return false;
    }
    if (!ph_summary_fields(row->envelope, &fields)) {
        fields = (struct ph_bytes){NULL, 0}; /* the header is too large for the column */
    }
    *out_thread = ph_thread_id(fields, &row->message_id);
    return true;
}

/* ---- What is known: by owner and message id. Half of the room is emptied at once, of what nobody asked for since the other began ---- */

struct known {
    struct ph_uuid message; /* as key_of */
    struct ph_uuid thread;
};

struct table {
    PH_ARRAY(struct known) known;
    struct ph_hash_index index; /* by message */
};

struct ph_threads {
    pthread_mutex_t lock;
    struct table latest;
    struct table before;
};

struct ph_threads *ph_threads_new(void)
{
    struct ph_threads *threads = ph_zalloc(sizeof *threads);
    pthread_mutex_init(&threads->lock, NULL);
    return threads;
}

static void table_fini(struct table *table)
{
    ph_array_fini(&table->known);
    ph_hash_index_fini(&table->index);
}

void ph_threads_free(struct ph_threads **threads)
{
    if (*threads != NULL) {
        pthread_mutex_destroy(&(*threads)->lock);
        table_fini(&(*threads)->latest);
        table_fini(&(*threads)->before);
        free(*threads);
        *threads = NULL;
    }
}

static struct known *find_known(const struct table *table, const struct ph_uuid *message)
{
    struct ph_hash_probe probe = ph_hash_index_probe(&table->index, ph_hash_uuid(message));
    for (const uint32_t *at; (at = ph_hash_probe_next(&probe)) != NULL;) {
        if (ph_uuid_eq(&table->known.items[*at].message, message)) {
            return &table->known.items[*at];
        }
    }
    return NULL;
}

/* With the lock. */
static void put(struct ph_threads *threads, const struct known *known)
{
    if (threads->latest.known.count == PH_THREADS_MAX / 2) {
        table_fini(&threads->before);
        threads->before = threads->latest;
        threads->latest = (struct table){0};
    }
    struct table *table = &threads->latest;
    struct known *stored = find_known(table, &known->message);
    if (stored != NULL) {
        *stored = *known;
        return;
    }
    ph_array_reserve(&table->known, FIRST_KNOWN);
    ph_hash_index_reserve(&table->index, FIRST_KNOWN);
    ph_hash_index_add(&table->index, ph_hash_uuid(&known->message), (uint32_t)table->known.count);
    ph_array_push(&table->known, *known);
}

static bool look_up(struct ph_threads *threads, const struct ph_uuid *message, struct ph_uuid *out_thread)
{
    const struct table *tables[] = {&threads->latest, &threads->before};
    for (unsigned i = 0; i < 2; i++) {
        const struct known *place = find_known(tables[i], message);
        if (place != NULL) {
            const struct known found = *place;
            *out_thread = found.thread;
            if (i > 0) {
                put(threads, &found);
            }
            return true;
        }
    }
    return false;
}

/* The time in front stays, the rest is the same for all ids of a process. */
static struct ph_uuid key_of(uint64_t owner_hash, const struct ph_uuid *message)
{
    struct ph_uuid key = *message;
    uint64_t rest;
    memcpy(&rest, key.b + sizeof rest, sizeof rest);
    rest ^= owner_hash;
    memcpy(key.b + sizeof rest, &rest, sizeof rest);
    return key;
}

static uint64_t hash_of(struct ph_id owner)
{
    return XXH3_64bits(owner.text.ptr, owner.text.len);
}

void ph_thread_learn(struct ph_mailboxes *mailboxes, struct ph_id owner, const struct ph_uuid *message,
                     const struct ph_uuid *thread)
{
    pthread_mutex_lock(&mailboxes->threads->lock);
    put(mailboxes->threads, &(struct known){key_of(hash_of(owner), message), *thread});
    pthread_mutex_unlock(&mailboxes->threads->lock);
}

bool ph_thread_recall(struct ph_mailboxes *mailboxes, struct ph_id owner, const struct ph_uuid *message,
                      struct ph_uuid *out_thread)
{
    const struct ph_uuid key = key_of(hash_of(owner), message);
    pthread_mutex_lock(&mailboxes->threads->lock);
    bool is_known = look_up(mailboxes->threads, &key, out_thread);
    pthread_mutex_unlock(&mailboxes->threads->lock);
    return is_known;
}

/* ---- Watched mailboxes. Each has an entry under its own id, with the hash of its owner in place of a thread ---- */

bool ph_threads_watch(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox)
{
    const uint64_t owner_hash = hash_of(mailbox->user);
    struct known entry = {.message = mailbox->id};
    pthread_mutex_lock(&mailboxes->threads->lock);
    const bool was_watched = look_up(mailboxes->threads, &mailbox->id, &entry.thread);
    memcpy(entry.thread.b, &owner_hash, sizeof owner_hash);
    put(mailboxes->threads, &entry);
    pthread_mutex_unlock(&mailboxes->threads->lock);
    return was_watched;
}

struct remembering {
    struct ph_threads *threads;
    uint64_t owner_hash;
};

static void remember_row(size_t index, const struct ph_message_row *row, bool is_visible, void *ctx)
{
    const struct remembering *remembering = ctx;
    struct known known = {.message = key_of(remembering->owner_hash, &row->message_id)};
    (void)index;
    (void)is_visible;
    if (ph_thread_of_row(row, &known.thread)) {
        pthread_mutex_lock(&remembering->threads->lock);
        put(remembering->threads, &known);
        pthread_mutex_unlock(&remembering->threads->lock);
    }
}

void ph_threads_remember(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                         const struct ph_news_item *items, size_t count)
{
    struct remembering remembering = {.threads = mailboxes->threads};
    PH_ARRAY(struct ph_uuid) unknown = {0};
    struct ph_uuid found = {0};
    struct ph_error ignored = {0};
    pthread_mutex_lock(&remembering.threads->lock);
    const bool is_watched = look_up(remembering.threads, mailbox, &found);
    memcpy(&remembering.owner_hash, found.b, sizeof remembering.owner_hash);
    for (size_t i = 0; is_watched && i < count; i++) {
        const struct ph_uuid key = key_of(remembering.owner_hash, &items[i].id);
        if (!look_up(remembering.threads, &key, &found)) {
            ph_array_push(&unknown, items[i].id);
        }
    }
    pthread_mutex_unlock(&remembering.threads->lock);
    if (unknown.count > 0) {
        (void)!ph_message_places_read(mailboxes, unknown.items, unknown.count, false, remember_row,
                                      &remembering, &ignored);
    }
    ph_array_fini(&unknown);
}

/* ---- What is not ---- */

struct finding {
    struct ph_mailboxes *mailboxes;
    const struct ph_mailbox *mailbox;
    const struct ph_roll *roll;
    struct ph_uuid *threads;
    bool *is_known;
    size_t at; /* the first message of the roll that the next row may be of */
};

static int take_row(const struct ph_message_row *row, void *ctx, struct ph_error *err)
{
    struct finding *finding = ctx;
    const struct ph_roll *roll = finding->roll;
    (void)err;
    while (finding->at < roll->count && roll->list[finding->at].uid < row->uid) {
        finding->at++;
    }
    size_t at = finding->at;
    struct ph_bytes fields;
    if (at < roll->count && !finding->is_known[at] && ph_uuid_eq(&roll->list[at].id, &row->message_id) &&
        ph_summary_fields(row->envelope, &fields)) {
        finding->threads[at] = ph_thread_id(fields, &row->message_id);
        finding->is_known[at] = true;
        ph_thread_learn(finding->mailboxes, finding->mailbox->user, &row->message_id, &finding->threads[at]);
    }
    return PH_OK;
}

/* Rows that lie together are read together, gaps and all, or by name (store/message/listing.h). */
static int read_rows(struct finding *finding, struct ph_error *err)
{
    const struct ph_roll *roll = finding->roll;
    const bool has_names = finding->mailboxes->caps.reads_by_key;
    const size_t gap_max = has_names ? 0 : GAP_MAX;
    const size_t runs_max = has_names ? NAMES_MAX : RUNS_MAX;
    int result = PH_OK;
    for (size_t at = 0; result == PH_OK && at < roll->count;) {
        struct ph_listing_run runs[NAMES_MAX];
        size_t count = 0;
        size_t last = 0;
        for (; at < roll->count; at++) {
            if (finding->is_known[at]) {
                continue;
            }
            if (count > 0 && at - last <= gap_max) {
                runs[count - 1].last = roll->list[at].uid;
            } else if (count == runs_max) {
                break;
            } else {
                runs[count++] = (struct ph_listing_run){roll->list[at].uid, roll->list[at].uid};
            }
            last = at;
        }
        if (count > 0) {
            result = ph_store_message_listing(finding->mailboxes->db, &finding->mailbox->id, runs, count,
                                              PH_LISTING_ENVELOPE, take_row, finding, err);
        }
    }
    return result;
}

/* A row without the column, or a header that is too large for it. */
static void read_header(struct finding *finding, size_t at, struct ph_summary *summary)
{
    const struct ph_uuid *id = &finding->roll->list[at].id;
    struct ph_message_row row;
    struct ph_error ignored = {0};
    struct ph_bytes envelope = {NULL, 0};
    struct ph_bytes structure;
    struct ph_bytes fields = {NULL, 0};
    int result = ph_store_imap_uid_get(finding->mailboxes->db, id, &finding->mailbox->id, &row, &ignored);
    if (result == PH_OK && !ph_message_row_has_header(&row)) {
        result = ph_message_row_complete(finding->mailboxes, &row, &ignored);
    }
    if (result == PH_OK) {
        result =
            ph_message_summary(finding->mailboxes, &row, false, summary, &envelope, &structure, &ignored);
    }
    if (!ph_summary_fields(envelope, &fields)) {
        fields = (struct ph_bytes){NULL, 0}; /* an enormous header: a thread of its own */
    }
    finding->threads[at] = ph_thread_id(fields, id);
    if (result == PH_OK) {
        ph_thread_learn(finding->mailboxes, finding->mailbox->user, id, &finding->threads[at]);
    }
}

int ph_threads_find(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                    const struct ph_roll *roll, struct ph_uuid *out_threads, struct ph_error *err)
{
    struct ph_threads *threads = mailboxes->threads;
    struct finding finding = {mailboxes, mailbox, roll, out_threads, ph_zalloc(roll->count + 1), 0};
    size_t known = 0;
    uint64_t owner_hash = hash_of(mailbox->user);
    pthread_mutex_lock(&threads->lock);
    for (size_t i = 0; i < roll->count; i++) {
        const struct ph_uuid key = key_of(owner_hash, &roll->list[i].id);
        finding.is_known[i] = look_up(threads, &key, &out_threads[i]);
        known += finding.is_known[i] ? 1 : 0;
    }
    pthread_mutex_unlock(&threads->lock);
    int result = known == roll->count ? PH_OK : read_rows(&finding, err);
    struct ph_summary summary;
    ph_summary_init(&summary);
    for (size_t i = 0; result == PH_OK && i < roll->count; i++) {
        if (!finding.is_known[i]) {
            read_header(&finding, i, &summary);
        }
    }
    ph_summary_fini(&summary);
    free(finding.is_known);
    return result;
}
