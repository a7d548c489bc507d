/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/email/emails.h"

#include <stdlib.h>

#include "mailbox/changes/log.h"
#include "mailbox/email/email_flags.h"
#include "mailbox/email/rows.h"
#include "mailbox/history.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/message/flag_words.h"
#include "mailbox/message/summary.h"
#include "mailbox/name.h"
#include "mailbox/news.h"
#include "store/cluster/change_log.h"
#include "store/message/listing.h"
#include "store/message/state.h"

struct reading {
    const struct ph_mailbox *among;
    size_t among_count;
    struct ph_arena *arena;
    struct ph_email *emails;
    size_t *places; /* in emails, of each id that is looked for */
};

static const struct ph_mailbox *find_mailbox(const struct reading *reading, const struct ph_uuid *id)
{
    for (size_t i = 0; i < reading->among_count; i++) {
        if (ph_uuid_eq(&reading->among[i].id, id)) {
            return &reading->among[i];
        }
    }
    return NULL;
}

static const struct ph_uuid *find_inbox(const struct reading *reading)
{
    for (size_t i = 0; i < reading->among_count; i++) {
        if (ph_mailbox_name_is_inbox(reading->among[i].name)) {
            return &reading->among[i].id;
        }
    }
    return NULL;
}

static void add_mailbox(struct ph_arena *arena, struct ph_email *email, const struct ph_mailbox *mailbox)
{
    for (unsigned i = 0; i < email->mailbox_count; i++) {
        if (email->mailboxes[i] == mailbox) {
            return; /* two rows: it was put there twice at the same instant */
        }
    }
    unsigned count = email->mailbox_count;
    if ((count & (count - 1)) == 0) {
        const struct ph_mailbox **more =
            ph_arena_alloc(arena, (count == 0 ? 1 : 2 * (size_t)count) * sizeof *more);
        if (count > 0) {
            memcpy(more, email->mailboxes, count * sizeof *more);
        }
        email->mailboxes = more;
    }
    email->mailboxes[email->mailbox_count++] = mailbox;
}

static void add_flags(struct ph_arena *arena, struct ph_email *email, unsigned flags,
                      struct ph_bytes keywords)
{
    bool is_first = email->mailbox_count == 0;
    email->has_mixed_flags |= !is_first && (((email->flags ^ flags) & ~(unsigned)PH_FLAG_RECENT) != 0 ||
                                            !ph_bytes_eq(email->keywords, keywords));
    email->flags = is_first ? flags : ph_email_flags_merge(email->flags, flags);
    email->keywords = is_first ? keywords : ph_keywords_merge(arena, email->keywords, keywords);
}

static int take(size_t index, const struct ph_message_state *state, void *ctx)
{
    const struct reading *reading = ctx;
    struct ph_email *email = &reading->emails[reading->places[index]];
    const struct ph_mailbox *mailbox = find_mailbox(reading, &state->row.mailbox_id);
    if (mailbox == NULL || (state->kept.flags & PH_FLAG_DELETED) != 0) {
        return PH_OK;
    }
    add_flags(reading->arena, email, state->kept.flags, state->kept.keywords);
    /* Of several that with most columns: one may not be denormalized. */
    if (email->mailbox_count == 0 ||
        (email->row.bodystructure.ptr == NULL && state->row.bodystructure.ptr != NULL)) {
        email->row = state->row;
    }
    add_mailbox(reading->arena, email, mailbox);
    return PH_OK;
}

/* What a row lacks that is not denormalized. */
static int complete(struct ph_mailboxes *mailboxes, struct ph_email *email, struct ph_summary *summary,
                    struct ph_arena *arena, struct ph_error *err)
{
    struct ph_error trouble = {0};
    int result = ph_message_row_has_header(&email->row)
                     ? PH_OK
                     : ph_message_places_complete(mailboxes, &email->row, &trouble);
    if (result == PH_OK && email->row.envelope.ptr == NULL) {
        struct ph_bytes envelope;
        struct ph_bytes structure;
        result = ph_message_summary(mailboxes, &email->row, false, summary, &envelope, &structure, &trouble);
        if (result == PH_OK) {
            email->row.envelope = ph_arena_bytes(arena, ph_summary_column(envelope));
        }
    }
    if (result == PH_ENOTFOUND) {
        email->mailbox_count = 0; /* deleted since */
        return PH_OK;
    }
    return result == PH_OK ? PH_OK : ph_fail(err, result, "%s", trouble.text);
}

static int complete_all(struct ph_mailboxes *mailboxes, struct ph_email *emails, size_t count,
                        struct ph_arena *arena, struct ph_error *err)
{
    struct ph_summary summary;
    int result = PH_OK;
    struct ph_message_row **rows = ph_arena_alloc(arena, (count + 1) * sizeof(void *));
    size_t found = 0;
    for (size_t i = 0; i < count; i++) {
        rows[found] = &emails[i].row;
        found += emails[i].mailbox_count > 0 ? 1 : 0;
    }
    ph_summary_init(&summary);
    ph_messages_complete(mailboxes, rows, found, &summary, arena);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        if (emails[i].mailbox_count > 0) {
            result = complete(mailboxes, &emails[i], &summary, arena, err);
        }
    }
    ph_summary_fini(&summary);
    return result;
}

static const struct ph_emails_options plain = {0};

static int read_truths(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                       const struct ph_mailbox *among, size_t among_count, const struct ph_uuid *ids,
                       size_t count, const struct ph_emails_options *options, struct ph_arena *arena,
                       struct ph_email *out_emails, struct ph_error *err)
{
    struct reading reading = {among, among_count, arena, out_emails, NULL};
    struct ph_uuid *wanted = ph_arena_alloc(arena, (count + 1) * sizeof *wanted);
    size_t wanted_count = 0;
    int result = PH_OK;
    reading.places = ph_arena_alloc(arena, (count + 1) * sizeof *reading.places);
    for (size_t i = 0; result == PH_OK && i < among_count; i++) {
        result = ph_rights_check(mailboxes, access, &among[i], PH_RIGHT_READ, err);
    }
    for (size_t i = 0; i < count; i++) {
        out_emails[i] = (struct ph_email){.id = ids[i]};
        const struct ph_message_state *known = NULL;
        const size_t known_count =
            options->rows == NULL ? 0 : ph_email_rows_find(options->rows, &ids[i], &known);
        reading.places[wanted_count] = i;
        for (size_t at = 0; result == PH_OK && at < known_count; at++) {
            result = take(wanted_count, &known[at], &reading);
        }
        /* Clients say anything, and Cassandra refuses to look for what no message can have. */
        if (known_count == 0 && ph_uuid_is_time(&ids[i])) {
            wanted[wanted_count++] = ids[i];
        }
    }
    if (result == PH_OK && wanted_count > 0 && options->is_for_write) {
        result = ph_store_message_state_everywhere(mailboxes->db, wanted, wanted_count, arena, take, &reading,
                                                   err);
    } else if (result == PH_OK && wanted_count > 0) {
        const struct ph_uuid *inbox = find_inbox(&reading);
        result = ph_store_message_state_view_in(mailboxes->db, inbox, inbox == NULL ? 0 : 1, wanted,
                                                wanted_count, arena, take, &reading, err);
    }
    return result == PH_OK ? complete_all(mailboxes, out_emails, count, arena, err) : result;
}

/* ---- Of mailboxes that are known already ---- */

enum {
    GAP_MAX = 16 /* rows that nobody asked for, between two that somebody did, cost less than another read */
};

struct sought {
    struct ph_uuid id;
    size_t index;
    const struct ph_mailbox *mailbox; /* whose row is read; NULL: the message is in none */
    uint64_t uid;
};

struct listing {
    struct sought *sought; /* by id */
    size_t count;
    struct ph_listing_run *runs; /* as many as messages at most */
    const struct ph_uuid **run_mailboxes;
    size_t run_count;
    struct ph_arena *arena;
    struct ph_email *emails;
};

static int by_id(const void *a, const void *b)
{
    return memcmp(((const struct sought *)a)->id.b, ((const struct sought *)b)->id.b, PH_UUID_BYTES);
}

static struct sought *find_sought(const struct listing *listing, const struct ph_uuid *id)
{
    const struct sought key = {.id = *id};
    return bsearch(&key, listing->sought, listing->count, sizeof key, by_id);
}

static void keep(struct ph_arena *arena, struct ph_bytes *octets)
{
    if (octets->ptr != NULL) {
        *octets = octets->len == 0 ? PH_BYTES("") : ph_arena_bytes(arena, *octets);
    }
}

static int take_listed(const struct ph_message_row *row, void *ctx, struct ph_error *err)
{
    const struct listing *listing = ctx;
    const struct sought *sought = find_sought(listing, &row->message_id);
    (void)err;
    if (sought != NULL && sought->uid == row->uid) {
        struct ph_message_row *kept = &listing->emails[sought->index].row;
        *kept = *row;
        keep(listing->arena, &kept->envelope);
        keep(listing->arena, &kept->bodystructure);
        keep(listing->arena, &kept->preview);
    }
    return PH_OK;
}

/* What the roll of MAILBOX says of the messages, and where the rows are of those that nobody had yet. */
static void list_one(const struct ph_mailbox *mailbox, const struct ph_roll *roll, size_t gap_max,
                     struct listing *listing)
{
    size_t first_run = listing->run_count;
    size_t last = 0;
    for (size_t at = 0; at < roll->count; at++) {
        const struct ph_roll_message *message = &roll->list[at];
        struct sought *sought =
            (message->flags & PH_FLAG_DELETED) != 0 ? NULL : find_sought(listing, &message->id);
        if (sought == NULL) {
            continue;
        }
        struct ph_email *email = &listing->emails[sought->index];
        add_flags(listing->arena, email, message->flags, message->keywords);
        add_mailbox(listing->arena, email, mailbox);
        if (sought->mailbox != NULL) {
            continue;
        }
        sought->mailbox = mailbox;
        sought->uid = message->uid;
        if (listing->run_count > first_run && at - last <= gap_max) {
            listing->runs[listing->run_count - 1].last = message->uid;
        } else {
            listing->run_mailboxes[listing->run_count] = &mailbox->id;
            listing->runs[listing->run_count++] = (struct ph_listing_run){message->uid, message->uid};
        }
        last = at;
    }
}

/* Of EMAILS those that were not found, and that ROLLS have all the same, may be on their way from another datacenter: a client that
 * is told that they are gone never asks again. */
static int look_again(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                      const struct ph_mailbox *among, const struct ph_roll *rolls, size_t among_count,
                      struct ph_email *emails, size_t count, struct ph_arena *arena, struct ph_error *err)
{
    struct listing missing = {.sought = ph_arena_alloc(arena, count * sizeof *missing.sought)};
    int result = PH_OK;
    for (size_t i = 0; i < count; i++) {
        if (emails[i].mailbox_count == 0) {
            missing.sought[missing.count++] = (struct sought){.id = emails[i].id, .index = i};
        }
    }
    qsort(missing.sought, missing.count, sizeof *missing.sought, by_id);
    for (size_t i = 0; i < among_count; i++) {
        for (size_t at = 0; result == PH_OK && at < rolls[i].count; at++) {
            const struct ph_roll_message *message = &rolls[i].list[at];
            const struct sought *sought = find_sought(&missing, &message->id);
            if (sought == NULL || (message->flags & PH_FLAG_DELETED) != 0) {
                continue;
            }
            const struct ph_news_item item = {.id = message->id, .uid = message->uid};
            result = ph_check_arrived(mailboxes, &among[i].id, &item, 1, err);
            if (result == PH_OK) { /* it is gone, or has come just now */
                result = read_truths(mailboxes, access, among, among_count, &item.id, 1, &plain, arena,
                                     &emails[sought->index], err);
            }
        }
    }
    return result;
}

static bool may_be_on_the_way(const struct ph_mailboxes *mailboxes, const struct ph_email *emails,
                              size_t count)
{
    for (size_t i = 0; mailboxes->caps.lists_before_arrival && i < count; i++) {
        if (emails[i].mailbox_count == 0 && ph_uuid_is_time(&emails[i].id)) {
            return true;
        }
    }
    return false;
}

/* Fetches those of EMAILS that were not found from every datacenter, and reads them again. Sets *OUT_IS_SURE unless a datacenter
 * did not respond, or a row is incomplete. */
static int catch_up(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                    const struct ph_mailbox *among, size_t among_count, struct ph_email *emails, size_t count,
                    struct ph_arena *arena, bool *out_is_sure, struct ph_error *err)
{
    bool has_incomplete = false;
    struct ph_uuid *ids = ph_arena_alloc(arena, count * sizeof *ids);
    struct ph_error ignored = {0};
    size_t missing = 0;
    for (size_t i = 0; i < count; i++) {
        if (emails[i].mailbox_count == 0 && ph_uuid_is_time(&emails[i].id)) {
            ids[missing++] = emails[i].id;
        }
    }
    *out_is_sure =
        ph_store_change_log_catch_up(mailboxes->db, ids, missing, &has_incomplete, &ignored) == PH_OK &&
        !has_incomplete;
    struct ph_email *found = ph_arena_alloc(arena, count * sizeof *found);
    const int result = *out_is_sure ? read_truths(mailboxes, access, among, among_count, ids, missing, &plain,
                                                  arena, found, err)
                                    : PH_OK;
    for (size_t i = 0, at = 0; *out_is_sure && result == PH_OK && at < missing; i++) {
        if (emails[i].mailbox_count == 0 && ph_uuid_is_time(&emails[i].id)) {
            emails[i] = found[at++];
        }
    }
    return result;
}

int ph_emails_read(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                   const struct ph_mailbox *among, size_t among_count, const struct ph_uuid *ids,
                   size_t count, const struct ph_emails_options *options, struct ph_arena *arena,
                   struct ph_email *out_emails, struct ph_error *err)
{
    int result = read_truths(mailboxes, access, among, among_count, ids, count,
                             options == NULL ? &plain : options, arena, out_emails, err);
    if (result != PH_OK || !may_be_on_the_way(mailboxes, out_emails, count)) {
        return result;
    }
    bool is_sure = false;
    if (ph_change_log_is_trusted(mailboxes)) {
        result = catch_up(mailboxes, access, among, among_count, out_emails, count, arena, &is_sure, err);
    }
    if (result != PH_OK || is_sure) {
        return result;
    }
    struct ph_arena of_rolls;
    ph_arena_init(&of_rolls, 0);
    struct ph_roll *rolls = ph_arena_zalloc(&of_rolls, (among_count + 1) * sizeof *rolls);
    result = ph_rolls_read(mailboxes, access, among, among_count, &of_rolls, rolls, err);
    if (result == PH_OK) {
        result = look_again(mailboxes, access, among, rolls, among_count, out_emails, count, arena, err);
    }
    ph_arena_fini(&of_rolls);
    return result;
}

int ph_emails_read_listed(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                          const struct ph_mailbox *among, const struct ph_roll *rolls, size_t among_count,
                          const struct ph_uuid *ids, size_t count, bool wants_previews,
                          struct ph_arena *arena, struct ph_email *out_emails, struct ph_error *err)
{
    struct listing listing = {.arena = arena, .emails = out_emails};
    int result = PH_OK;
    const unsigned wants =
        PH_LISTING_ENVELOPE | PH_LISTING_STRUCTURE | (wants_previews ? PH_LISTING_PREVIEW : 0);
    listing.sought = ph_arena_zalloc(arena, (count + 1) * sizeof *listing.sought);
    listing.runs = ph_arena_alloc(arena, (count + 1) * sizeof *listing.runs);
    listing.run_mailboxes = ph_arena_alloc(arena, (count + 1) * sizeof *listing.run_mailboxes);
    for (size_t i = 0; i < count; i++) {
        out_emails[i] = (struct ph_email){.id = ids[i]};
        listing.sought[listing.count++] = (struct sought){.id = ids[i], .index = i};
    }
    if (count > 0) {
        qsort(listing.sought, count, sizeof *listing.sought, by_id);
    }
    for (size_t i = 0; result == PH_OK && i < among_count; i++) {
        result = ph_rights_check(mailboxes, access, &among[i], PH_RIGHT_READ, err);
        if (result == PH_OK) {
            list_one(&among[i], &rolls[i], mailboxes->caps.reads_by_key ? 0 : GAP_MAX, &listing);
        }
    }
    if (result == PH_OK && listing.run_count > 0) {
        result = ph_store_message_listings(mailboxes->db, listing.run_mailboxes, listing.runs,
                                           listing.run_count, wants, take_listed, &listing, err);
    }
    /* What has moved since. */
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        if (out_emails[i].mailbox_count > 0 && !out_emails[i].row.has_uid) {
            result = read_truths(mailboxes, access, among, among_count, &ids[i], 1, &plain, arena,
                                 &out_emails[i], err);
        }
    }
    result = result == PH_OK ? complete_all(mailboxes, out_emails, count, arena, err) : result;
    return result == PH_OK && may_be_on_the_way(mailboxes, out_emails, count)
               ? look_again(mailboxes, access, among, rolls, among_count, out_emails, count, arena, err)
               : result;
}

int ph_email_open(struct ph_mailboxes *mailboxes, struct ph_email *email, enum ph_message_part part,
                  struct ph_message_reader *out_reader, struct ph_error *err)
{
    *out_reader = (struct ph_message_reader){.size = 0};
    int result = part == PH_MESSAGE_WHOLE ? ph_message_places_complete(mailboxes, &email->row, err) : PH_OK;
    return result == PH_OK ? ph_message_row_open(mailboxes, &email->row, part, out_reader, err) : result;
}

void ph_email_tell_read(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                        const struct ph_email *email)
{
    const struct ph_history_event read = {
        .name = "read",
        .user = email->mailboxes[0]->user,
        .mailbox = email->mailboxes[0]->name,
        .ids = {&email->id, 0, 1},
    };
    ph_history_tell(mailboxes, access, &read, NULL);
}
