/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/account_inventory.h"

#include <openssl/evp.h>

#include "base/local.h"
#include "base/mem.h"

/* ---- Reading ---- */

struct reading {
    struct ph_inventory *inventory;
    EVP_MD_CTX *digest;
    struct ph_inventory_message message;
    bool is_in_message;
};

static void must(int result)
{
    if (result != 1) {
        ph_out_of_memory();
    }
}

static int64_t hash_of(const json_t *item, const char *key)
{
    return ph_import_origin(key, ph_bytes_str(json_string_value(json_object_get(item, key))));
}

static void end_message(struct reading *reading)
{
    if (reading->is_in_message) {
        must(EVP_DigestFinal_ex(reading->digest, reading->message.digest, NULL));
        ph_array_push(&reading->inventory->messages, reading->message);
    }
    reading->is_in_message = false;
}

static int take_message(void *ctx, json_t *item, struct ph_error *err)
{
    (void)err;
    struct reading *reading = ctx;
    if (json_is_true(json_object_get(item, "is_taken_back"))) {
        reading->is_in_message = false;
        return PH_OK;
    }
    end_message(reading);
    if (json_object_get(item, "error") != NULL) {
        json_object_set_new(item, "mailbox", json_integer((json_int_t)reading->message.mailbox));
        json_array_append(reading->inventory->damaged, item);
        return PH_OK;
    }
    reading->message.uid = (uint64_t)json_integer_value(json_object_get(item, "uid"));
    reading->message.uidl_hash = hash_of(item, "uidl");
    reading->is_in_message = true;
    must(EVP_DigestInit_ex(reading->digest, EVP_sha256(), NULL));
    return PH_OK;
}

static int take_content(void *ctx, struct ph_bytes content, struct ph_error *err)
{
    const struct reading *reading = ctx;
    if (!reading->is_in_message) {
        return ph_fail(err, PH_EBUG, "received message content outside a message");
    }
    must(EVP_DigestUpdate(reading->digest, content.ptr, content.len));
    return PH_OK;
}

/* ONLY lists ascending UIDs; NULL: all messages. */
static int read_mailbox(const struct ph_admin_peer *store, const char *user, json_t *only,
                        struct reading *reading, struct ph_error *err)
{
    const struct ph_admin_sink sink = {reading, take_message, take_content};
    const json_t *mailbox = json_array_get(reading->inventory->mailboxes, reading->message.mailbox);
    reading->message.mailbox_hash = hash_of(mailbox, "name");
    json_int_t after = only == NULL ? 0 : json_integer_value(json_array_get(only, 0)) - 1;
    const json_int_t end =
        only == NULL ? INT64_MAX : json_integer_value(json_array_get(only, json_array_size(only) - 1));
    bool has_more = true;
    int result = PH_OK;
    while (result == PH_OK && has_more) {
        json_t *answer = NULL;
        json_t *arguments = json_pack("{s:s, s:O, s:I, s:O*}", "user", user, "mailbox",
                                      json_object_get(mailbox, "name"), "after", after, "only", only);
        if (only != NULL) { /* the caller notices a missing message */
            json_object_set_new(arguments, "salvage", json_true());
        }
        result = store->ask(store->ctx, "export messages", arguments, NULL, &sink, &answer, err);
        end_message(reading);
        const json_int_t last = json_integer_value(json_object_get(answer, "last"));
        has_more = json_is_true(json_object_get(answer, "more")) && last > after && last < end;
        after = last;
        json_decref(answer);
    }
    return result;
}

static int take_mailbox(void *ctx, json_t *item, struct ph_error *err)
{
    (void)err;
    json_array_append(ctx, item);
    return PH_OK;
}

int ph_inventory_read(const struct ph_admin_peer *store, const char *user, struct ph_inventory *inventory,
                      struct ph_error *err)
{
    inventory->mailboxes = json_array();
    inventory->damaged = json_array();
    const struct ph_admin_sink sink = {inventory->mailboxes, take_mailbox, NULL};
    struct reading reading = {.inventory = inventory, .digest = EVP_MD_CTX_new()};
    json_t *answer = NULL;
    must(reading.digest != NULL);
    int result = store->ask(store->ctx, "export mailboxes", json_pack("{s:s}", "user", user), NULL, &sink,
                            &answer, err);
    json_decref(answer);
    for (size_t i = 0; result == PH_OK && i < json_array_size(inventory->mailboxes); i++) {
        reading.message.mailbox = i;
        result = read_mailbox(store, user, NULL, &reading, err);
    }
    EVP_MD_CTX_free(reading.digest);
    return result;
}

int ph_inventory_read_some(const struct ph_admin_peer *store, const char *user, json_t *mailbox, json_t *uids,
                           struct ph_inventory *inventory, struct ph_error *err)
{
    inventory->mailboxes = json_pack("[O]", mailbox);
    inventory->damaged = json_array();
    struct reading reading = {.inventory = inventory, .digest = EVP_MD_CTX_new()};
    must(reading.digest != NULL);
    const int result = read_mailbox(store, user, uids, &reading, err);
    EVP_MD_CTX_free(reading.digest);
    return result;
}

void ph_inventory_fini(struct ph_inventory *inventory)
{
    json_decref(inventory->mailboxes);
    json_decref(inventory->damaged);
    ph_array_fini(&inventory->messages);
    *inventory = (struct ph_inventory){0};
}

/* ---- Matching ---- */

enum { BY_MAILBOX = 1, BY_UIDL = 2 };

struct candidate {
    struct ph_inventory_message *message;
    int64_t mailbox_hash; /* 0 where this pass ignores it, as the next */
    int64_t uidl_hash;
};

static int compare_candidates(const void *a, const void *b)
{
    const struct candidate *left = a;
    const struct candidate *right = b;
    if (left->mailbox_hash != right->mailbox_hash) {
        return left->mailbox_hash < right->mailbox_hash ? -1 : 1;
    }
    if (left->uidl_hash != right->uidl_hash) {
        return left->uidl_hash < right->uidl_hash ? -1 : 1;
    }
    return memcmp(left->message->digest, right->message->digest, PH_DIGEST_BYTES);
}

static struct candidate *sort_unmatched(struct ph_inventory *inventory, unsigned criteria, size_t *out_count)
{
    struct candidate *list = ph_alloc((inventory->messages.count + 1) * sizeof *list);
    size_t count = 0;
    for (size_t i = 0; i < inventory->messages.count; i++) {
        struct ph_inventory_message *message = &inventory->messages.items[i];
        if (message->match == PH_INVENTORY_UNMATCHED) {
            list[count++] =
                (struct candidate){message, (criteria & BY_MAILBOX) != 0 ? message->mailbox_hash : 0,
                                   (criteria & BY_UIDL) != 0 ? message->uidl_hash : 0};
        }
    }
    qsort(list, count, sizeof *list, compare_candidates);
    *out_count = count;
    return list;
}

static void match_by(struct ph_inventory *one, struct ph_inventory *other, unsigned criteria)
{
    const enum ph_inventory_match match =
        (criteria & BY_MAILBOX) != 0 ? PH_INVENTORY_SAME_MAILBOX : PH_INVENTORY_OTHER_MAILBOX;
    size_t left_count = 0;
    size_t right_count = 0;
    PH_LOCAL_HEAP struct candidate *left = sort_unmatched(one, criteria, &left_count);
    PH_LOCAL_HEAP struct candidate *right = sort_unmatched(other, criteria, &right_count);
    for (size_t i = 0, j = 0; i < left_count && j < right_count;) {
        const int order = compare_candidates(&left[i], &right[j]);
        if (order == 0) {
            left[i].message->match = match;
            right[j].message->match = match;
        }
        i += order <= 0 ? 1 : 0;
        j += order >= 0 ? 1 : 0;
    }
}

void ph_inventory_match(struct ph_inventory *one, struct ph_inventory *other)
{
    match_by(one, other, BY_MAILBOX | BY_UIDL);
    match_by(one, other, BY_MAILBOX);
    match_by(one, other, BY_UIDL);
    match_by(one, other, 0);
}
