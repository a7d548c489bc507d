/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/import_pairing.h"

#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "mailbox/name.h"
#include "migrate/import_wire.h"
#include "migrate/merge/digest.h"

/* A copy's kind is mixed into its digest, so that one tally can be searched for each. */
enum kind {
    LIVE,
    FIXED,   /* live, and deleted by this run unless its own folder has it */
    DELETED, /* imported, and then deleted here */
    VAULTED, /* deleted, and not from an import */
};

/* What the import records say about a copy. */
struct facts {
    bool is_recorded;
    bool is_from_folder; /* a record names a source folder */
    bool is_placed;      /* it is in the mailbox of a record */
    bool is_followed;    /* both apply to one record */
    int64_t origin;      /* of its only record; otherwise 0 */
    size_t successor;    /* the live copy that has replaced it, or its own index */
};

struct ph_import_stock {
    struct ph_inventory inventory;
    struct ph_buf records; /* of struct ph_import_listed */
    struct ph_tally tally; /* the live copies, the vault's, and those that are gone */
    struct ph_tally by_id; /* the same, with the id as origin */
    struct ph_tally vault; /* the vault's copies in scope, newest first, with their index in `tally` as UID */
    struct facts *facts;
    const char *last_name; /* caches mailbox_of */
    uint32_t last_mailbox;
};

/* In the order of preference. */
static const struct step {
    unsigned rule;
    enum kind kind;
} steps[] = {
    {PH_BY_DIGEST | PH_BY_MAILBOX | PH_BY_UID, FIXED},
    {PH_BY_DIGEST | PH_BY_MAILBOX | PH_BY_UID, LIVE},
    {PH_BY_ORIGIN | PH_BY_MAILBOX, LIVE},
    {PH_BY_ORIGIN, LIVE},
    {PH_BY_DIGEST | PH_BY_MAILBOX, FIXED},
    {PH_BY_DIGEST | PH_BY_MAILBOX, LIVE},
    {PH_BY_DIGEST, LIVE},
    {PH_BY_DIGEST, DELETED},
};
enum { STEPS = sizeof steps / sizeof steps[0] };

/* ---- The account ---- */

static uint32_t mailbox_of(struct ph_import_stock *stock, const char *name)
{
    if (name != stock->last_name) {
        stock->last_name = name;
        stock->last_mailbox = PH_NO_MAILBOX;
        for (uint32_t i = 0; i < stock->inventory.mailboxes.count; i++) {
            const struct ph_inventory_mailbox *one = &stock->inventory.mailboxes.items[i];
            stock->last_mailbox = !one->is_vault && strcmp(one->name, name) == 0 ? i : stock->last_mailbox;
        }
    }
    return stock->last_mailbox;
}

/* Returns the index of the copy ID, preferably in MAILBOX, or SIZE_MAX. */
static size_t locate(struct ph_import_stock *stock, const struct ph_uuid *id, uint32_t mailbox)
{
    const struct ph_copy wanted = {.origin = *id, .mailbox = mailbox};
    const struct ph_copy *found =
        mailbox == PH_NO_MAILBOX ? NULL : ph_tally_find(&stock->by_id, &wanted, PH_BY_ORIGIN | PH_BY_MAILBOX);
    found = found != NULL ? found : ph_tally_find(&stock->by_id, &wanted, PH_BY_ORIGIN);
    return found == NULL ? SIZE_MAX : (size_t)(found - stock->by_id.copies);
}

static void claim(struct ph_import_stock *stock, const struct ph_uuid *id, uint32_t mailbox)
{
    const size_t at = locate(stock, id, mailbox);
    if (at != SIZE_MAX) {
        stock->tally.copies[stock->facts[at].successor].is_paired = true;
    }
}

/* Calls EACH for the records in the mailboxes that are WANTED. */
static void each_record(struct ph_import_stock *stock, const bool *wanted,
                        void (*each)(struct ph_import_stock *stock, const struct ph_import_listed *record,
                                     uint32_t mailbox))
{
    const struct ph_inventory_mailbox *mailboxes = stock->inventory.mailboxes.items;
    const size_t count = stock->inventory.mailboxes.count;
    uint32_t mailbox = 0;
    struct ph_import_listed record;
    for (size_t at = 0; count > 0 && at + sizeof record <= stock->records.len; at += sizeof record) {
        memcpy(&record, stock->records.ptr + at, sizeof record);
        for (size_t i = 0; i < count && !ph_uuid_eq(&mailboxes[mailbox].id, &record.mailbox_id); i++) {
            mailbox = (uint32_t)((mailbox + 1) % count);
        }
        if (wanted[mailbox] && ph_uuid_eq(&mailboxes[mailbox].id, &record.mailbox_id)) {
            each(stock, &record, mailbox);
        }
    }
}

static void note_record(struct ph_import_stock *stock, const struct ph_import_listed *record,
                        uint32_t mailbox)
{
    const size_t at = record->origin < 0 ? SIZE_MAX : locate(stock, &record->message_id, mailbox);
    if (at != SIZE_MAX) {
        struct facts *facts = &stock->facts[at];
        const bool is_placed = stock->tally.copies[at].mailbox == mailbox;
        facts->origin = facts->is_recorded ? 0 : record->origin;
        facts->is_recorded = true;
        facts->is_from_folder |= record->origin != 0;
        facts->is_placed |= is_placed;
        facts->is_followed |= is_placed && record->origin != 0;
        stock->tally.copies[at].is_paired = false;
    }
}

static void claim_record(struct ph_import_stock *stock, const struct ph_import_listed *record,
                         uint32_t mailbox)
{
    if (record->origin != 0) {
        claim(stock, &record->message_id, mailbox);
    }
}

static int oldest_first(const void *one, const void *other)
{
    return ph_uuid_compare(&((const struct ph_copy *)one)->id, &((const struct ph_copy *)other)->id);
}

static int newest_first(const void *one, const void *other)
{
    return -oldest_first(one, other);
}

/* Returns the copies from FROM up to TO in ORDER, with their index as UID. The caller frees them. */
static struct ph_copy *sorted(const struct ph_import_stock *stock, size_t from, size_t to,
                              int (*order)(const void *, const void *))
{
    struct ph_copy *copies = ph_alloc((to - from + 1) * sizeof *copies);
    for (size_t i = from; i < to; i++) {
        copies[i - from] = stock->tally.copies[i];
        copies[i - from].uid = i;
    }
    qsort(copies, to - from, sizeof *copies, order);
    return copies;
}

/* A restore, and a client that moves by COPY, replace an imported message by one with a later id. The two count as one. */
static void find_successors(struct ph_import_stock *stock, unsigned rule)
{
    const size_t live = stock->inventory.copies.count;
    struct facts *facts = stock->facts;
    PH_LOCAL_HEAP struct ph_copy *spare = sorted(stock, 0, live, oldest_first);
    PH_LOCAL_HEAP struct ph_copy *formers = sorted(stock, live, stock->tally.count, oldest_first);
    PH_LOCAL(ph_tally_fini) struct ph_tally tally = {spare, live};
    for (size_t i = 0; i < live; i++) {
        spare[i].is_paired |= rule == PH_BY_DIGEST && facts[spare[i].uid].is_recorded;
    }
    for (size_t i = 0, older = 0; i < stock->tally.count - live; i++) {
        const struct ph_copy *former = &formers[i];
        while (older < live && oldest_first(&spare[older], former) < 0) {
            spare[older++].is_paired = true;
        }
        struct ph_copy *found =
            facts[former->uid].is_recorded && !former->is_paired ? ph_tally_find(&tally, former, rule) : NULL;
        if (found != NULL) {
            found->is_paired = stock->tally.copies[former->uid].is_paired = true;
            facts[former->uid].successor = found->uid;
            facts[found->uid].is_recorded = true;
            facts[found->uid].is_from_folder |= facts[former->uid].is_from_folder;
        }
    }
}

/* Returns for each mailbox whether it counts. The caller frees the result. */
static bool *find_scope(const struct ph_inventory *inventory, const char *parent)
{
    bool *counts = ph_alloc(inventory->mailboxes.count + 1);
    PH_LOCAL_HEAP char *root = ph_folder_key(parent, PH_BYTES("INBOX"));
    const size_t len = strlen(root);
    for (size_t i = 0; i < inventory->mailboxes.count; i++) {
        const char *name = inventory->mailboxes.items[i].name;
        counts[i] = parent == NULL || (strncmp(name, root, len) == 0 &&
                                       (name[len] == '\0' || name[len] == PH_MAILBOX_DELIMITER));
    }
    return counts;
}

static int read_stock(const struct ph_import_pairing *pairing, struct ph_import_stock *stock,
                      struct ph_error *err)
{
    const struct ph_import_target *target = pairing->target;
    const struct ph_inventory *inventory = &stock->inventory;
    PH_TRY(target->read_inventory(target->ctx, &stock->inventory, &stock->records, err));
    const size_t live = inventory->copies.count;
    const size_t stored = live + inventory->deleted.count;
    const size_t count = stored + inventory->gone.count;
    PH_LOCAL_HEAP bool *scope = find_scope(inventory, pairing->options->mailbox);
    struct ph_copy *copies = ph_alloc((count + 1) * sizeof *copies);
    stock->tally = (struct ph_tally){copies, count};
    stock->by_id = (struct ph_tally){ph_alloc((count + 1) * sizeof *copies), count};
    stock->facts = ph_alloc((count + 1) * sizeof *stock->facts);
    for (size_t i = 0; i < count; i++) {
        copies[i] = i < live     ? inventory->copies.items[i]
                    : i < stored ? inventory->deleted.items[i - live]
                                 : inventory->gone.items[i - stored];
        copies[i].is_paired = i >= stored || !scope[copies[i].mailbox];
        stock->by_id.copies[i] = (struct ph_copy){.origin = copies[i].id, .mailbox = copies[i].mailbox};
        stock->facts[i] = (struct facts){.successor = i};
    }
    each_record(stock, scope, note_record);
    PH_TRY(target->add_digests(target->ctx, inventory, copies, stored, err));
    /* A hold also keeps the older copies of a message, which have been brought back already. */
    stock->vault = (struct ph_tally){sorted(stock, live, stored, newest_first), stored - live};
    find_successors(stock, PH_BY_ORIGIN);
    find_successors(stock, PH_BY_DIGEST);
    for (size_t i = 0; i < count; i++) {
        const struct facts *facts = &stock->facts[i];
        copies[i].digest.b[0] ^= i >= live ? (facts->is_recorded ? DELETED : VAULTED)
                                 : pairing->deletes && facts->is_followed ? FIXED
                                                                          : LIVE;
    }
    return PH_OK;
}

void ph_import_pairing_claim(struct ph_import_pairing *pairing, const char *mailbox, const struct ph_uuid *id)
{
    ph_array_push(&pairing->claims, (struct ph_import_claim){*id, mailbox});
}

static void apply_claims(struct ph_import_pairing *pairing)
{
    for (size_t i = 0; i < pairing->claims.count; i++) {
        const struct ph_import_claim *one = &pairing->claims.items[i];
        claim(pairing->stock, &one->id, mailbox_of(pairing->stock, one->mailbox));
    }
    pairing->claims.count = 0;
}

static void claim_unread(const struct ph_import_pairing *pairing)
{
    const struct ph_folder_names *names = ph_source_folder_names(pairing->source);
    PH_LOCAL_HEAP bool *is_unread = ph_zalloc(pairing->stock->inventory.mailboxes.count + 1);
    for (size_t i = 0; i < names->count; i++) {
        const uint32_t mailbox = mailbox_of(pairing->stock, names->list[i].mailbox);
        if (mailbox != PH_NO_MAILBOX) {
            is_unread[mailbox] = !names->list[i].is_read;
        }
    }
    each_record(pairing->stock, is_unread, claim_record);
}

/* ---- Deciding ---- */

/* An export that is imported as a lasting source is treated like any other. */
static bool is_export(const struct ph_import_pairing *pairing, const struct ph_source_message *message)
{
    return message->is_exported && !pairing->deletes && !pairing->options->is_after_export;
}

/* A mail program can leave a deleted copy in its file. That must neither take the partner of the message, nor mark it as deleted. */
static bool is_leftover(const struct ph_source_message *message)
{
    return message->uid == 0 && (message->kept.flags & PH_FLAG_DELETED) != 0;
}

static bool keeps_uid(const struct ph_import_offer *offer)
{
    return offer->keeps_uids && offer->message.uid != 0;
}

static struct ph_copy *find(const struct ph_import_pairing *pairing, const struct ph_import_offer *offer,
                            struct step step)
{
    struct ph_copy wanted = offer->wanted;
    wanted.digest.b[0] ^= (uint8_t)step.kind;
    struct ph_copy *found = ph_tally_find(&pairing->stock->tally, &wanted, step.rule);
    return found != NULL && memcmp(&found->digest, &wanted.digest, sizeof wanted.digest) == 0 ? found : NULL;
}

static struct ph_copy *find_partner(const struct ph_import_pairing *pairing,
                                    const struct ph_import_offer *offer, struct step step)
{
    const bool is_barred = step.kind == FIXED ? keeps_uid(offer) && (step.rule & PH_BY_UID) == 0
                                              : step.kind == DELETED && is_export(pairing, &offer->message);
    return is_barred ? NULL : find(pairing, offer, step);
}

static void pair(const struct ph_import_pairing *pairing, struct ph_import_offer *offer, struct ph_copy *copy)
{
    const size_t at = (size_t)(copy - pairing->stock->tally.copies);
    const struct facts *facts = &pairing->stock->facts[at];
    const bool is_here = copy->mailbox == offer->wanted.mailbox;
    const bool was_moved_at_source =
        is_here ? facts->is_followed && keeps_uid(offer) && copy->uid != offer->message.uid
                : facts->is_placed;
    const bool is_provisional = (was_moved_at_source && !pairing->deletes) ||
                                (is_leftover(&offer->message) && at < pairing->stock->inventory.copies.count);
    copy->is_paired = true;
    offer->message.partner = copy->id;
    offer->message.bond = is_export(pairing, &offer->message) ? PH_BOND_UNRECORDED
                          : is_provisional                    ? PH_BOND_PROVISIONAL
                                                              : PH_BOND_RECORDED;
    offer->name->new_keys += is_here && facts->is_followed && facts->origin == offer->origin ? 1 : 0;
}

/* A copy that stands for another source message stays. One with a successor does not stand for any, and its successor may be a twin. */
static void take_from_vault(const struct ph_import_pairing *pairing, struct ph_import_offer *offer)
{
    struct ph_import_stock *stock = pairing->stock;
    for (unsigned rule = PH_BY_ORIGIN; rule <= PH_BY_DIGEST; rule++) {
        for (struct ph_copy *copy; (copy = ph_tally_find(&stock->vault, &offer->wanted, rule)) != NULL;) {
            struct ph_copy *counted = &stock->tally.copies[copy->uid];
            if (memcmp(&copy->digest, &offer->wanted.digest, sizeof copy->digest) != 0) {
                break;
            }
            copy->is_paired = true;
            if (!counted->is_paired || stock->facts[copy->uid].successor != copy->uid) {
                counted->is_paired = true;
                offer->message.vault_mailbox_id = stock->inventory.mailboxes.items[copy->mailbox].id;
                offer->message.vault_message_id = copy->id;
                return;
            }
        }
    }
}

/* Tests whether no key that is still to come can claim COPY. A long download that is interrupted keeps such pairs. */
static bool is_certain(const struct ph_import_pairing *pairing, const struct ph_import_offer *offer,
                       const struct ph_copy *copy)
{
    const struct facts *facts = &pairing->stock->facts[copy - pairing->stock->tally.copies];
    return copy->mailbox == offer->wanted.mailbox && copy->mailbox != PH_NO_MAILBOX &&
           (keeps_uid(offer) ? copy->uid == offer->message.uid
                             : ph_source_is_listed(pairing->source) && !facts->is_from_folder);
}

int ph_import_pairing_offer(struct ph_import_pairing *pairing, struct ph_import_offer *offer,
                            struct ph_spool *content, uint64_t offset, bool *out_waits, struct ph_error *err)
{
    *out_waits = false;
    if (pairing->stock == NULL) {
        pairing->stock = ph_zalloc(sizeof *pairing->stock);
        pairing->stock->records = PH_BUF(SIZE_MAX);
        ph_inventory_init(&pairing->stock->inventory);
        PH_TRY(read_stock(pairing, pairing->stock, err));
    }
    apply_claims(pairing);
    if (pairing->stock->tally.count == 0) {
        return PH_OK;
    }
    const struct ph_source_message *message = &offer->message;
    struct ph_content_hash hash;
    PH_TRY(ph_content_hash_spool(content, offset, message->octets, &hash, err));
    offer->wanted = (struct ph_copy){.origin = ph_import_first_id(message->first_id, message->kept.uidl),
                                     .digest = hash.digest,
                                     .mailbox = mailbox_of(pairing->stock, offer->name->mailbox),
                                     .uid = message->uid};
    struct ph_copy *copy = NULL;
    for (size_t i = 0; copy == NULL && i < STEPS; i++) {
        copy = find_partner(pairing, offer, steps[i]);
    }
    if (copy == NULL) {
        take_from_vault(pairing, offer);
    } else if (is_certain(pairing, offer, copy)) {
        pair(pairing, offer, copy);
    } else {
        *out_waits = true;
    }
    return PH_OK;
}

void ph_import_pairing_settle(struct ph_import_pairing *pairing, struct ph_import_offer *offers, size_t count)
{
    apply_claims(pairing);
    for (size_t k = 0; k < (size_t)2 * STEPS; k++) {
        const struct step step = steps[k % STEPS];
        if (k < STEPS && step.rule == PH_BY_DIGEST && step.kind == LIVE) {
            claim_unread(pairing);
        }
        for (size_t i = 0; i < count; i++) {
            const bool is_due =
                offers[i].message.bond == PH_BOND_NONE && is_leftover(&offers[i].message) == (k >= STEPS);
            struct ph_copy *copy = is_due ? find_partner(pairing, &offers[i], step) : NULL;
            if (copy != NULL) {
                pair(pairing, &offers[i], copy);
            }
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (offers[i].message.bond == PH_BOND_NONE) {
            take_from_vault(pairing, &offers[i]);
        }
    }
}

void ph_import_pairing_fini(struct ph_import_pairing *pairing)
{
    struct ph_import_stock *stock = pairing->stock;
    if (stock != NULL) {
        ph_tally_fini(&stock->tally);
        ph_tally_fini(&stock->by_id);
        ph_tally_fini(&stock->vault);
        free(stock->vault.copies);
        free(stock->tally.copies);
        free(stock->by_id.copies);
        free(stock->facts);
        ph_buf_fini(&stock->records);
        ph_inventory_fini(&stock->inventory);
        free(stock);
    }
    pairing->stock = NULL;
    ph_array_fini(&pairing->claims);
}
