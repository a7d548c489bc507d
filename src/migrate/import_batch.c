/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/import_batch.h"

#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "migrate/import_wire.h"

/* A batch is one plan: enough of them that the sync is shared, few enough that deliveries do not wait long. */
enum { BATCH_MESSAGES = 128, BATCH_BYTES = 1 << 20, BATCH_MEMORY = 1 << 21, PIECE_BYTES = 65536 };
/* Of those that are only looked for: what a server far away is then asked for at once. */
enum { LOOK_MESSAGES = 512 };

void ph_import_batches_init(struct ph_import_batches *batches)
{
    const struct ph_import_options *options = batches->pairing.options;
    const uint64_t max = options->message_max_bytes + BATCH_MEMORY;
    batches->folders =
        ph_zalloc((ph_source_folder_names(batches->pairing.source)->count + 1) * sizeof *batches->folders);
    ph_spool_init(&batches->content, options->spool_directory, BATCH_MEMORY, max);
    ph_spool_init(&batches->batch, options->spool_directory, BATCH_MEMORY, max);
    ph_arena_init(&batches->arena, 0);
    ph_arena_init(&batches->waiting_arena, 0);
}

void ph_import_batches_fini(struct ph_import_batches *batches)
{
    ph_import_pairing_fini(&batches->pairing);
    free(batches->folders);
    ph_array_fini(&batches->read);
    ph_array_fini(&batches->waiting);
    ph_spool_fini(&batches->content);
    ph_spool_fini(&batches->batch);
    ph_arena_fini(&batches->arena);
    ph_arena_fini(&batches->waiting_arena);
}

static struct ph_import_progress *current(const struct ph_import_batches *b)
{
    return &b->folders[b->name - ph_source_folder_names(b->pairing.source)->list];
}

struct ph_import_progress *ph_import_batches_select(struct ph_import_batches *batches,
                                                    const struct ph_folder_name *name)
{
    struct ph_folder_name *list = ph_source_folder_names(batches->pairing.source)->list;
    batches->name = &list[name - list];
    return current(batches);
}

static void add_counts(struct ph_import_counts *sum, const struct ph_import_counts *part)
{
    sum->found += part->found;
    sum->octets += part->octets;
    sum->imported += part->imported;
    sum->present += part->present;
    sum->gone += part->gone;
    sum->failed += part->failed;
    sum->verified += part->verified;
    sum->differing += part->differing;
    sum->renumbered += part->renumbered;
    sum->uidls_lost += part->uidls_lost;
    sum->flagged += part->flagged;
    sum->renewed += part->renewed;
}

void ph_import_batches_count(struct ph_import_batches *batches, const struct ph_import_counts *counts)
{
    add_counts(&current(batches)->counts, counts);
    add_counts(batches->total, counts);
}

/* ---- Requests ---- */

static int copy_content(struct ph_spool *from, uint64_t offset, uint64_t len, struct ph_spool *to,
                        struct ph_error *err)
{
    const struct ph_bytes all = ph_spool_view(from);
    if (all.ptr != NULL) {
        return ph_spool_write(to, ph_bytes_of(all.ptr + offset, (size_t)len), err);
    }
    PH_LOCAL_HEAP uint8_t *piece = ph_alloc(PIECE_BYTES);
    for (uint64_t at = 0; at < len; at += PIECE_BYTES) {
        const size_t size = len - at < PIECE_BYTES ? (size_t)(len - at) : PIECE_BYTES;
        PH_TRY(ph_spool_read(from, offset + at, piece, size, err));
        PH_TRY(ph_spool_write(to, ph_bytes_of(piece, size), err));
    }
    return PH_OK;
}

static int put_line(struct ph_import_batches *b, const struct ph_source_message *message, uint64_t octets,
                    struct ph_error *err)
{
    PH_LOCAL_BUF(line, PH_IMPORT_LINE_MAX);
    ph_import_record_put(&line, message, octets);
    return ph_spool_write(&b->batch, ph_buf_view(&line), err);
}

struct request {
    const struct ph_import_listener *listener;
    const struct ph_import_offer *offers;
    size_t count;
};

static void report(void *ctx, unsigned index, const char *text)
{
    const struct request *request = ctx;
    request->listener->problem(request->listener->ctx,
                               index < request->count ? request->offers[index].message.where : "?", text);
}

/* Sets for each of OFFERS whether the store has it by its key or its partner, and claims those copies. */
static int look(struct ph_import_batches *b, const struct ph_import_offer *offers, size_t count,
                bool *out_is_present, struct ph_import_counts *counts, struct ph_error *err)
{
    const struct ph_import_target *target = b->pairing.target;
    struct ph_uuid ids[LOOK_MESSAGES] = {0};
    ph_spool_clear(&b->batch);
    for (size_t i = 0; i < count; i++) {
        PH_TRY(put_line(b, &offers[i].message, 0, err));
    }
    PH_TRY(target->look(target->ctx, &current(b)->folder, &b->batch, (unsigned)count, counts, ids, report,
                        &(struct request){b->listener, offers, count}, err));
    for (size_t i = 0; i < count; i++) {
        out_is_present[i] = !ph_uuid_eq(&ids[i], &(struct ph_uuid){0});
        if (out_is_present[i]) {
            ph_import_pairing_claim(&b->pairing, b->name->mailbox, &ids[i]);
        }
    }
    counts->imported = 0;
    return PH_OK;
}

static void show_progress(struct ph_import_batches *b, const struct ph_import_counts *counts)
{
    ph_import_batches_count(b, counts);
    b->listener->progress(b->listener->ctx, b->total);
}

/* ---- A folder ---- */

static struct ph_import_offer offer_of(const struct ph_import_batches *b,
                                       const struct ph_source_message *message, struct ph_arena *arena)
{
    struct ph_import_offer offer = {*message, b->name, current(b)->folder.origin, current(b)->keeps_uids};
    offer.message.where = ph_arena_strdup(arena, ph_bytes_str(message->where));
    offer.message.kept.keywords = ph_arena_bytes(arena, message->kept.keywords);
    offer.message.kept.uidl = ph_arena_bytes(arena, message->kept.uidl);
    return offer;
}

/* Offers the messages that were read and are not present, and writes those that need not wait into the batch. */
static int choose(struct ph_import_batches *b, const bool *is_present, bool sends_present,
                  struct ph_error *err)
{
    const size_t count = b->read.count;
    uint64_t offset = 0;
    ph_spool_clear(&b->batch);
    b->read.count = 0;
    for (size_t i = 0; i < count; i++) {
        struct ph_import_offer offer = b->read.items[i];
        const uint64_t octets = b->pairing.options->is_dry ? 0 : offer.message.octets;
        bool waits = false;
        PH_TRY(is_present[i] || b->is_second_reading
                   ? PH_OK
                   : ph_import_pairing_offer(&b->pairing, &offer, &b->content, offset, &waits, err));
        if (waits) {
            ph_array_push(&b->waiting, offer_of(b, &offer.message, &b->waiting_arena));
            b->waiting.items[b->waiting.count - 1].wanted = offer.wanted;
            current(b)->is_waiting = true;
        } else if (!is_present[i] || sends_present) {
            PH_TRY(put_line(b, &offer.message, octets, err));
            PH_TRY(copy_content(&b->content, offset, octets, &b->batch, err));
            b->read.items[b->read.count++] = offer;
        }
        offset += offer.message.octets;
    }
    return PH_OK;
}

static int send_read(struct ph_import_batches *b, struct ph_error *err)
{
    const struct ph_import_target *target = b->pairing.target;
    const bool verifies = b->pairing.options->verifies && !b->pairing.options->is_dry;
    struct ph_import_counts counts = {0};
    struct ph_import_counts put = {0};
    bool is_present[BATCH_MESSAGES] = {0};
    if (!b->is_second_reading) {
        PH_TRY(ph_source_is_listed(b->pairing.source)
                   ? PH_OK
                   : look(b, b->read.items, b->read.count, is_present, &counts, err));
        counts = verifies ? (struct ph_import_counts){.flagged = counts.flagged} : counts;
        counts.found = b->read.count;
        counts.octets = b->content.size;
    }
    PH_TRY(choose(b, is_present, verifies, err));
    PH_TRY(b->read.count == 0
               ? PH_OK
               : target->put(target->ctx, &current(b)->folder, &b->batch, (unsigned)b->read.count, &put,
                             report, &(struct request){b->listener, b->read.items, b->read.count}, err));
    add_counts(&counts, &put);
    show_progress(b, &counts);
    return PH_OK;
}

static int flush(struct ph_import_batches *b, struct ph_error *err)
{
    const int result = b->read.count == 0 ? PH_OK : send_read(b, err);
    b->read.count = 0;
    ph_spool_clear(&b->content);
    ph_arena_reset(&b->arena);
    return result;
}

static int keep_key(const struct ph_import_batches *b, const struct ph_source_message *message,
                    struct ph_error *err)
{
    return current(b)->folder.takes_deletions && !b->is_second_reading
               ? ph_spool_write(b->keys, ph_bytes_of(message->key, sizeof message->key), err)
               : PH_OK;
}

static int by_key(const void *a, const void *b)
{
    const struct ph_import_offer *left = a;
    const struct ph_import_offer *right = b;
    return left->name != right->name
               ? (left->name < right->name ? -1 : 1)
               : memcmp(left->message.key, right->message.key, sizeof left->message.key);
}

/* Returns the waiting message that is MESSAGE, unless it has been read again. */
static struct ph_import_offer *find_waiting(const struct ph_import_batches *b,
                                            const struct ph_source_message *message)
{
    const struct ph_import_offer wanted = {*message, b->name};
    struct ph_import_offer *found =
        bsearch(&wanted, b->waiting.items, b->waiting.count, sizeof wanted, by_key);
    return found == NULL || found->wanted.is_paired ? NULL : found;
}

static int add_message(struct ph_import_batches *b, struct ph_source_message *message, struct ph_error *err)
{
    if (b->is_second_reading) {
        struct ph_import_offer *waiting = find_waiting(b, message);
        if (waiting == NULL) {
            return PH_OK;
        }
        waiting->wanted.is_paired = true;
        message->vault_mailbox_id = waiting->message.vault_mailbox_id;
        message->vault_message_id = waiting->message.vault_message_id;
    }
    message->octets = message->content->size;
    PH_TRY(b->read.count == BATCH_MESSAGES || b->content.size + message->octets > BATCH_BYTES ? flush(b, err)
                                                                                              : PH_OK);
    PH_TRY(ph_source_is_listed(b->pairing.source) ? PH_OK : keep_key(b, message, err));
    PH_TRY(copy_content(message->content, 0, message->octets, &b->content, err));
    ph_array_push(&b->read, offer_of(b, message, &b->arena));
    return PH_OK;
}

/* Takes all of a folder, or what is wanted of a listed one. */
static int take_messages(struct ph_import_batches *b, struct ph_error *err)
{
    struct ph_source_message message;
    int more = 0;
    while ((more = ph_source_next_message(b->pairing.source, &message, err)) == 1) {
        PH_TRY(add_message(b, &message, err));
    }
    struct ph_error trouble = {0};
    const int result = flush(b, &trouble);
    if (result != PH_OK) {
        *err = trouble;
    }
    return result == PH_OK ? more : result;
}

/* Lists the next messages, and asks the source for the new ones. They are counted when they have come. Returns how many it listed. */
static int want_listed(struct ph_import_batches *b, struct ph_error *err)
{
    const bool is_dry = b->pairing.options->is_dry;
    struct ph_source_message message;
    struct ph_import_counts counts = {0};
    bool is_present[LOOK_MESSAGES] = {0};
    int more = 0;
    while (b->read.count < LOOK_MESSAGES &&
           (more = ph_source_next_listed(b->pairing.source, &message, err)) == 1) {
        PH_TRY(keep_key(b, &message, err));
        is_present[b->read.count] = b->is_second_reading && find_waiting(b, &message) == NULL;
        ph_array_push(&b->read, offer_of(b, &message, &b->arena));
    }
    const size_t count = b->read.count;
    b->read.count = 0;
    PH_TRY(more < 0 ? more : PH_OK);
    PH_TRY(count == 0 || b->is_second_reading ? PH_OK
                                              : look(b, b->read.items, count, is_present, &counts, err));
    for (size_t i = 0; i < count; i++) {
        if (!is_present[i] && is_dry) {
            counts.imported++;
            counts.octets += b->read.items[i].message.octets;
        } else if (!is_present[i]) {
            ph_source_want(b->pairing.source, i);
        }
    }
    counts.found = counts.present + counts.imported;
    show_progress(b, &counts);
    ph_arena_reset(&b->arena);
    return (int)count;
}

int ph_import_batches_take(struct ph_import_batches *batches, struct ph_error *err)
{
    if (!ph_source_is_listed(batches->pairing.source)) {
        return take_messages(batches, err);
    }
    int count = 0;
    do {
        count = want_listed(batches, err);
        PH_TRY(count < 0 ? count : batches->pairing.options->is_dry ? PH_OK : take_messages(batches, err));
    } while (count > 0);
    return PH_OK;
}

/* ---- The waiting messages ---- */

/* Removes those that the store has, and repeated keys. */
static int drop_present(struct ph_import_batches *b, struct ph_error *err)
{
    struct ph_import_offer *offers = b->waiting.items;
    size_t kept = 0;
    for (size_t at = 0, count = 0; at < b->waiting.count; at += count) {
        struct ph_import_counts counts = {0};
        bool is_present[LOOK_MESSAGES] = {0};
        for (count = 1; count < LOOK_MESSAGES && at + count < b->waiting.count &&
                        offers[at + count].name == offers[at].name;) {
            count++;
        }
        b->name = offers[at].name;
        PH_TRY(look(b, offers + at, count, is_present, &counts, err));
        for (size_t i = 0; i < count; i++) {
            const bool is_repeated = kept > 0 && by_key(&offers[kept - 1], &offers[at + i]) == 0;
            counts.present += !is_present[i] && is_repeated ? 1 : 0;
            if (!is_present[i] && !is_repeated) {
                offers[kept++] = offers[at + i];
            }
        }
        show_progress(b, &counts);
    }
    b->waiting.count = kept;
    return PH_OK;
}

/* Reads the folders of the waiting messages again. Their problems were reported the first time. */
static int read_again(struct ph_import_batches *b, struct ph_error *err)
{
    struct ph_source *source = b->pairing.source;
    struct ph_folder_names *names = ph_source_folder_names(source);
    PH_LOCAL_HEAP bool *was_done = ph_alloc(names->count + 1);
    for (size_t i = 0; i < names->count; i++) {
        was_done[i] = names->list[i].is_done;
        names->list[i].is_done = true;
    }
    for (size_t i = 0; i < b->waiting.count; i++) {
        b->waiting.items[i].name->is_done = false;
    }
    struct ph_source_folder folder;
    int result = PH_OK;
    b->is_second_reading = true;
    ph_source_mute(source, true);
    ph_source_rewind(source);
    while (result == PH_OK && (result = ph_source_next_folder(source, &folder, err)) == 1) {
        (void)ph_import_batches_select(b, ph_folder_names_get(names, folder.path));
        result = b->name->is_done ? PH_OK : ph_import_batches_take(b, err);
    }
    ph_source_mute(source, false);
    b->is_second_reading = false;
    for (size_t i = 0; i < names->count; i++) {
        names->list[i].is_done = was_done[i];
    }
    return result;
}

static int settle(struct ph_import_batches *batches, struct ph_error *err)
{
    const bool is_dry = batches->pairing.options->is_dry;
    if (batches->waiting.count > 0) {
        qsort(batches->waiting.items, batches->waiting.count, sizeof *batches->waiting.items, by_key);
        PH_TRY(drop_present(batches, err)); /* an import on another node may have added some */
        ph_import_pairing_settle(&batches->pairing, batches->waiting.items, batches->waiting.count);
        PH_TRY(drop_present(batches, err));
    }
    PH_TRY(batches->waiting.count == 0 || is_dry ? PH_OK : read_again(batches, err));
    for (size_t i = 0; i < batches->waiting.count; i++) {
        const struct ph_import_offer *offer = &batches->waiting.items[i];
        const bool has_failed = !is_dry && !offer->wanted.is_paired;
        batches->name = offer->name;
        ph_import_batches_count(batches,
                                &(struct ph_import_counts){.imported = is_dry, .failed = has_failed});
        if (has_failed) {
            batches->listener->problem(
                batches->listener->ctx, offer->message.where,
                "not imported: it was moved or deleted during the import; import again");
        }
    }
    return PH_OK;
}

int ph_import_batches_settle(struct ph_import_batches *batches, struct ph_error *err)
{
    const int result = settle(batches, err);
    batches->waiting.count = 0;
    ph_arena_reset(&batches->waiting_arena);
    ph_import_pairing_fini(&batches->pairing);
    return result;
}
