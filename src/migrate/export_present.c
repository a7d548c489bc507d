/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/export_present.h"

#include <stdlib.h>

#include "base/date_split.h"
#include "base/local.h"
#include "base/mem.h"

enum { FETCH_MESSAGES = 256 };

uint64_t ph_export_digest(uint64_t digest, struct ph_bytes bytes)
{
    for (size_t i = 0; i < bytes.len; i++) {
        if (bytes.ptr[i] != '\r') {
            digest = (digest ^ (bytes.ptr[i] == 0 ? 0x80U : bytes.ptr[i])) * UINT64_C(1099511628211);
        }
    }
    return digest;
}

/* ---- Sorted keys ---- */

static int by_key(const void *a, const void *b)
{
    const struct ph_export_key *left = a;
    const struct ph_export_key *right = b;
    if (left->name != right->name) {
        return left->name < right->name ? -1 : 1;
    }
    if (left->digest != right->digest) {
        return left->digest < right->digest ? -1 : 1;
    }
    if (left->date_s != right->date_s) {
        return left->date_s < right->date_s ? -1 : 1;
    }
    return left->index < right->index ? -1 : left->index > right->index;
}

/* Returns the position of the first key that does not sort before the name and digest of KEY, with DATE_S. */
static size_t lower_bound(const struct ph_export_key *keys, size_t count, struct ph_export_key key,
                          int64_t date_s)
{
    const struct ph_export_key wanted = {key.name, key.digest, date_s};
    size_t from = 0;
    while (from < count) {
        const size_t middle = from + (count - from) / 2;
        if (by_key(&keys[middle], &wanted) < 0) {
            from = middle + 1;
        } else {
            count = middle;
        }
    }
    return from;
}

static size_t count_equal(const struct ph_export_key *keys, size_t count, struct ph_export_key key)
{
    return lower_bound(keys, count, key, key.date_s + 1) - lower_bound(keys, count, key, key.date_s);
}

/* Pairs HEAD with a free message of its name and digest, whose date is in [FROM_S, TO_S). */
static bool take(struct ph_export_present *present, struct ph_export_head *head, int64_t from_s, int64_t to_s)
{
    struct ph_export_key *theirs = present->theirs.items;
    const size_t end = lower_bound(theirs, present->theirs.count, head->key, to_s);
    for (size_t i = lower_bound(theirs, present->theirs.count, head->key, from_s); i < end; i++) {
        if (!theirs[i].is_taken) {
            theirs[i].is_taken = true;
            head->there = &present->listing->list[theirs[i].index];
            return true;
        }
    }
    return false;
}

/* ---- Downloading ---- */

struct download {
    struct ph_remote *remote;
    const struct ph_remote_listing *listing;
    uint64_t *digests; /* by index of the listing */
    uint64_t digest;
};

static int begin_content(void *ctx, uint64_t octets, struct ph_error *err)
{
    ((struct download *)ctx)->digest = PH_EXPORT_DIGEST_EMPTY;
    return octets <= UINT32_MAX ? PH_OK : ph_fail(err, PH_ELIMIT, "the server sends a message of over 4 GiB");
}

static int add_content(void *ctx, struct ph_bytes bytes, struct ph_error *err)
{
    (void)err;
    struct download *download = ctx;
    download->digest = ph_export_digest(download->digest, bytes);
    return PH_OK;
}

static int end_content(void *ctx, struct ph_error *err)
{
    const struct download *download = ctx;
    const size_t index = ph_remote_listing_find(download->listing, download->remote->answer.fetched.uid);
    if (!download->remote->has_content) {
        return PH_OK;
    }
    if (index == download->listing->count || download->digests[index] != 0) {
        return ph_fail(err, PH_EINVALID, "the server sent message content that was not requested");
    }
    download->digests[index] = download->digest;
    return PH_OK;
}

static int fetch(struct download *download, const size_t *indexes, size_t count, struct ph_error *err)
{
    PH_LOCAL_BUF(command, SIZE_MAX);
    ph_buf_str(&command, "UID FETCH ");
    ph_remote_put_set(&command, download->listing, indexes, count);
    ph_buf_str(&command, " (UID BODY.PEEK[])");
    download->remote->body = (struct ph_remote_body){download, begin_content, add_content};
    const int result = ph_remote_run(download->remote, ph_buf_cstr(&command), end_content, download, err);
    download->remote->body = (struct ph_remote_body){0};
    return result;
}

/* Sets the digests of the messages that IS_WANTED marks by their index in the listing, and sorts the keys again. */
static int read_digests(struct ph_export_present *present, struct ph_remote *remote, const bool *is_wanted,
                        struct ph_error *err)
{
    const size_t total = present->theirs.count;
    PH_LOCAL_HEAP uint64_t *digests = ph_zalloc(total * sizeof *digests);
    struct download download = {remote, present->listing, digests};
    for (size_t at = 0; at < total;) {
        size_t indexes[FETCH_MESSAGES];
        size_t count = 0;
        for (; at < total && count < FETCH_MESSAGES; at++) {
            indexes[count] = at;
            count += is_wanted[at] ? 1 : 0;
        }
        const int result = count == 0 ? PH_OK : fetch(&download, indexes, count, err);
        PH_TRY(result == PH_EDENIED ? PH_OK : result);
    }
    size_t unread = 0;
    for (size_t i = 0; i < total; i++) {
        struct ph_export_key *key = &present->theirs.items[i];
        key->digest = digests[key->index];
        unread += is_wanted[key->index] && key->digest == 0 && present->listing->list[key->index].octets > 0
                      ? 1
                      : 0;
    }
    qsort(present->theirs.items, total, sizeof(struct ph_export_key), by_key);
    return unread == 0
               ? PH_OK
               : ph_fail(err, PH_EDENIED,
                         "the server did not send %zu of its messages, which may now be there twice", unread);
}

/* ---- Deciding ---- */

void ph_export_present_add(struct ph_export_present *present, const struct ph_export_message *message,
                           struct ph_bytes message_id)
{
    const struct ph_export_key key = {ph_remote_message_name(message_id), 0,
                                      ph_date_seconds(message->internal_date_ms)};
    ph_array_push(&present->heads, (struct ph_export_head){message->uid, message->kept, key});
}

/* Sets the fates that need no content. */
static void decide_by_name(struct ph_export_present *present)
{
    const size_t count = present->heads.count;
    PH_LOCAL_HEAP struct ph_export_key *ours = ph_alloc(count * sizeof *ours);
    for (size_t i = 0; i < count; i++) {
        ours[i] = present->heads.items[i].key;
    }
    qsort(ours, count, sizeof *ours, by_key);
    for (size_t i = 0; i < count; i++) {
        struct ph_export_head *head = &present->heads.items[i];
        const size_t there = count_equal(present->theirs.items, present->theirs.count, head->key);
        head->is_counted = head->key.name != 0 && there >= count_equal(ours, count, head->key);
        if (head->is_counted && there == 1 && take(present, head, head->key.date_s, head->key.date_s + 1)) {
            head->fate = PH_EXPORT_PRESENT;
        }
    }
}

int ph_export_present_compare(struct ph_export_present *present, struct ph_remote *remote,
                              const struct ph_remote_listing *listing, struct ph_error *err)
{
    const size_t count = listing->count;
    present->listing = listing;
    if (count == 0 || present->heads.count == 0) {
        return PH_OK;
    }
    for (size_t i = 0; i < count; i++) {
        const struct ph_export_key key = {listing->list[i].name, 0, ph_date_seconds(listing->list[i].date_ms),
                                          i};
        ph_array_push(&present->theirs, key);
    }
    struct ph_export_key *theirs = present->theirs.items;
    qsort(theirs, count, sizeof *theirs, by_key);
    decide_by_name(present);
    PH_LOCAL_HEAP bool *is_wanted = ph_zalloc(count * sizeof *is_wanted);
    for (size_t i = 0; i < present->heads.count; i++) {
        struct ph_export_head *head = &present->heads.items[i];
        size_t at = lower_bound(theirs, count, head->key, INT64_MIN);
        const size_t end =
            head->fate == PH_EXPORT_PRESENT ? 0 : lower_bound(theirs, count, head->key, INT64_MAX);
        head->fate = at < end ? PH_EXPORT_UNDECIDED : head->fate;
        for (; at < end && !is_wanted[theirs[at].index]; at++) {
            is_wanted[theirs[at].index] = !theirs[at].is_taken;
        }
    }
    return read_digests(present, remote, is_wanted, err);
}

static int by_uid(const void *uid, const void *head)
{
    const uint64_t left = *(const uint64_t *)uid;
    const uint64_t right = ((const struct ph_export_head *)head)->uid;
    return left < right ? -1 : left > right;
}

const struct ph_export_head *ph_export_present_by_content(struct ph_export_present *present, uint64_t uid,
                                                          uint64_t digest)
{
    struct ph_export_head *head =
        present->heads.count == 0
            ? NULL
            : bsearch(&uid, present->heads.items, present->heads.count, sizeof *head, by_uid);
    if (head != NULL && head->fate == PH_EXPORT_UNDECIDED) {
        head->key.digest = digest;
        /* A server can replace a date, such as one in the future. */
        const bool is_found = take(present, head, head->key.date_s, head->key.date_s + 1) ||
                              take(present, head, INT64_MIN, INT64_MAX);
        head->fate = is_found || head->is_counted ? PH_EXPORT_PRESENT : PH_EXPORT_MISSING;
    }
    return head;
}

void ph_export_present_fini(struct ph_export_present *present)
{
    ph_array_fini(&present->heads);
    ph_array_fini(&present->theirs);
    *present = (struct ph_export_present){0};
}
