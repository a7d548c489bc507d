/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/imap/remote_listing.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/date_split.h"
#include "base/mem.h"
#include "migrate/message_sink.h"
#include "mime/header.h"

enum { MESSAGES_MAX = 5000000, COMMAND_BYTES = 16384 };

struct reading {
    struct ph_remote *remote;
    struct ph_remote_listing *listing;
    uint64_t exists;
    enum ph_listing_mode mode;
    bool has_exists;
    uint64_t expunged;
};

/* ---- Selecting ---- */

static int note_selected(void *ctx, struct ph_error *err)
{
    (void)err;
    struct reading *reading = ctx;
    const struct ph_remote_answer *answer = &reading->remote->answer;
    uint64_t number = 0;
    if (answer->kind == PH_REMOTE_EXISTS) {
        reading->exists = answer->number;
        reading->has_exists = true;
    } else if (ph_remote_code_number(answer->code, PH_BYTES("UIDVALIDITY"), &number) &&
               number <= UINT32_MAX) {
        reading->listing->uid_validity = (uint32_t)number;
    } else if (ph_remote_code_number(answer->code, PH_BYTES("UIDNEXT"), &number) && number <= UINT32_MAX) {
        reading->listing->uid_next = number;
    }
    return PH_OK;
}

static int select_mailbox(struct reading *reading, struct ph_bytes name, const char *verb,
                          struct ph_error *err)
{
    struct ph_buf command = PH_BUF(COMMAND_BYTES);
    ph_buf_str(&command, verb);
    ph_remote_put_quoted(&command, name);
    int result = command.has_overflowed
                     ? ph_fail(err, PH_EDENIED, "the mailbox name is too long")
                     : ph_remote_run(reading->remote, ph_buf_cstr(&command), note_selected, reading, err);
    ph_buf_fini(&command);
    return result;
}

int ph_remote_select(struct ph_remote *remote, struct ph_bytes name, bool is_read_only,
                     struct ph_remote_listing *listing, struct ph_error *err)
{
    struct reading reading = {remote, listing, 0, PH_LISTING_PLAIN};
    return select_mailbox(&reading, name, is_read_only ? "EXAMINE " : "SELECT ", err);
}

/* ---- Listing ---- */

uint64_t ph_remote_message_name(struct ph_bytes message_id)
{
    /* A field may have been folded anew on its way. */
    uint64_t hash = UINT64_C(14695981039346656037);
    bool is_empty = true;
    for (size_t i = 0; i < message_id.len; i++) {
        uint8_t c = message_id.ptr[i];
        if (c > ' ' && c < 0x7F && c != '?') { /* which octets that are no UTF-8 become on their way */
            hash = (hash ^ c) * UINT64_C(1099511628211);
            is_empty = false;
        }
    }
    return is_empty ? 0 : hash;
}

static uint64_t name_of(const struct ph_remote_fetched *fetched)
{
    struct ph_bytes fields = fetched->fields;
    struct ph_header_field first = {0};
    (void)ph_header_next(&fields, &first);
    return ph_remote_message_name(first.value);
}

/* Returns Gmail's message id, or else a hash of the size and the main header fields. */
static uint64_t identity_of(const struct ph_remote_fetched *fetched)
{
    if (fetched->gmail_id != 0 || fetched->fields.len == 0) {
        return fetched->gmail_id;
    }
    struct ph_bytes rest = fetched->fields;
    struct ph_header_field field;
    bool has_id = false;
    while (ph_header_next(&rest, &field)) {
        has_id |= ph_header_is(&field, PH_BYTES("Message-ID"));
    }
    char details[48];
    snprintf(details, sizeof details, "%llu %lld", (unsigned long long)fetched->size,
             has_id ? 0 : (long long)fetched->date_ms);
    return (uint64_t)ph_import_origin(details, fetched->fields);
}

static int note_message(void *ctx, struct ph_error *err)
{
    struct reading *reading = ctx;
    struct ph_remote_listing *listing = reading->listing;
    const struct ph_remote_fetched *fetched = &reading->remote->answer.fetched;
    if (reading->remote->answer.kind == PH_REMOTE_EXISTS &&
        reading->remote->answer.number > reading->exists) {
        reading->exists = reading->remote->answer.number;
    }
    reading->expunged += reading->remote->answer.kind == PH_REMOTE_EXPUNGE ? 1 : 0;
    if (reading->remote->answer.kind != PH_REMOTE_FETCH || fetched->uid == 0) {
        return PH_OK;
    }
    const uint64_t number = reading->remote->answer.number;
    if (reading->has_exists && number > listing->selected && !fetched->has_date && !fetched->has_size) {
        return PH_OK; /* a flag update for a message that just arrived: the next run lists it */
    }
    if (listing->count == MESSAGES_MAX) {
        return ph_fail(err, PH_ELIMIT, "more than %d messages in a mailbox", MESSAGES_MAX);
    }
    if (listing->count == listing->capacity) {
        listing->capacity = listing->capacity == 0 ? 64 : listing->capacity * 2;
        listing->list = ph_realloc(listing->list, listing->capacity * sizeof listing->list[0]);
    }
    struct ph_remote_listed *one = &listing->list[listing->count++];
    *one = (struct ph_remote_listed){
        .uid = (uint32_t)fetched->uid,
        .flags = (uint16_t)fetched->flags,
        .number = number < UINT32_MAX ? (uint32_t)number : UINT32_MAX,
        .has_flags = fetched->has_flags,
        .has_lost_keywords = fetched->has_lost_keywords,
        .has_date = fetched->has_date,
        .octets = fetched->size,
        .date_ms = fetched->date_ms,
        .save_date_ms = fetched->save_date_ms,
        .name = reading->mode == PH_LISTING_NAMES        ? name_of(fetched)
                : reading->mode == PH_LISTING_IDENTITIES ? identity_of(fetched)
                                                         : 0,
    };
    return ph_keywords_put(&listing->keywords, fetched->keywords, &one->keywords)
               ? PH_OK
               : ph_fail(err, PH_ELIMIT,
                         "the mailbox has more distinct keyword sets than Posthouse supports");
}

static int by_uid(const void *a, const void *b)
{
    uint32_t left = ((const struct ph_remote_listed *)a)->uid;
    uint32_t right = ((const struct ph_remote_listed *)b)->uid;
    return left < right ? -1 : left > right;
}

/* Merges two responses about one message. A server can split the items, or add an unsolicited flag update. */
static void merge(struct ph_remote_listed *into, struct ph_remote_listed other)
{
    if (other.has_date && !into->has_date) {
        const struct ph_remote_listed first = *into;
        *into = other;
        other = first;
    }
    if (!into->has_flags) {
        into->has_flags = other.has_flags;
        into->flags = other.flags;
        into->keywords = other.keywords;
        into->has_lost_keywords = other.has_lost_keywords;
    }
    into->octets = into->octets != 0 ? into->octets : other.octets;
    into->save_date_ms = into->save_date_ms != 0 ? into->save_date_ms : other.save_date_ms;
}

static void count_unlisted(struct ph_remote_listing *listing, uint64_t expunged)
{
    uint64_t known = expunged;
    for (size_t i = 0; i < listing->count; i++) {
        known += listing->list[i].number <= listing->selected ? 1 : 0;
    }
    listing->unlisted = listing->selected > known ? listing->selected - known : 0;
}

static void sort(struct ph_remote_listing *listing)
{
    if (listing->count == 0) {
        return;
    }
    qsort(listing->list, listing->count, sizeof listing->list[0], by_uid);
    size_t kept = 1;
    for (size_t i = 1; i < listing->count; i++) {
        if (listing->list[i].uid != listing->list[kept - 1].uid) {
            listing->list[kept++] = listing->list[i];
        } else {
            merge(&listing->list[kept - 1], listing->list[i]);
        }
    }
    listing->count = kept;
    uint64_t last = listing->list[kept - 1].uid;
    listing->uid_next = listing->uid_next > last ? listing->uid_next : last + 1;
}

static const char *name_items(const struct ph_remote *remote, enum ph_listing_mode mode)
{
    if (mode == PH_LISTING_IDENTITIES) {
        return (remote->capabilities & PH_REMOTE_CAN_GMAIL) != 0
                   ? " X-GM-MSGID"
                   : " BODY.PEEK[HEADER.FIELDS (MESSAGE-ID DATE FROM SUBJECT)]";
    }
    return mode == PH_LISTING_NAMES ? " BODY.PEEK[HEADER.FIELDS (MESSAGE-ID)]" : "";
}

int ph_remote_listing_read(struct ph_remote *remote, struct ph_bytes name, enum ph_listing_mode mode,
                           struct ph_remote_listing *listing, struct ph_error *err)
{
    struct reading reading = {remote, listing, 0, mode};
    int result = select_mailbox(&reading, name, mode == PH_LISTING_NAMES ? "SELECT " : "EXAMINE ", err);
    listing->selected = reading.exists;
    if (result == PH_OK && (reading.exists > 0 || !reading.has_exists)) {
        bool has_save_date = (remote->capabilities & PH_REMOTE_CAN_SAVEDATE) != 0;
        char command[160];
        snprintf(command, sizeof command, "UID FETCH %s (UID FLAGS INTERNALDATE RFC822.SIZE%s%s)",
                 mode == PH_LISTING_NEWEST ? "*" : "1:*", has_save_date ? " SAVEDATE" : "",
                 name_items(remote, mode));
        remote->is_listing = true;
        result = ph_remote_run(remote, command, note_message, &reading, err);
        remote->is_listing = false;
    }
    sort(listing);
    count_unlisted(listing, reading.expunged);
    listing->exists = reading.exists > listing->count ? reading.exists : listing->count;
    return result;
}

void ph_remote_listing_fini(struct ph_remote_listing *listing)
{
    free(listing->list);
    ph_keywords_fini(&listing->keywords);
    *listing = (struct ph_remote_listing){0};
}

/* ---- Sets ---- */

void ph_remote_put_set(struct ph_buf *out, const struct ph_remote_listing *listing, const size_t *indexes,
                       size_t count)
{
    for (size_t i = 0; i < count;) {
        size_t last = i;
        while (last + 1 < count && indexes[last + 1] == indexes[last] + 1) {
            last++;
        }
        ph_buf_str(out, i > 0 ? "," : "");
        ph_buf_u64(out, listing->list[indexes[i]].uid);
        if (last > i) {
            ph_buf_byte(out, ':');
            ph_buf_u64(out, listing->list[indexes[last]].uid);
        }
        i = last + 1;
    }
}

size_t ph_remote_listing_find(const struct ph_remote_listing *listing, uint64_t uid)
{
    size_t from = 0;
    size_t to = listing->count;
    while (from < to) {
        size_t middle = from + (to - from) / 2;
        if (listing->list[middle].uid < uid) {
            from = middle + 1;
        } else {
            to = middle;
        }
    }
    return from < listing->count && listing->list[from].uid == uid ? from : listing->count;
}
