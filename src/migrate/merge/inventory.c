/* SPDX-License-Identifier: Apache-2.0 */
/* pop3metadata has the messages and their UIDLs, and messageIdTable their UIDs. On SQLite, either replaces a damaged part of the other. */
#include "migrate/merge/inventory.h"

#include <stdlib.h>

#include "base/local.h"
#include "mailbox/acl/acl.h"
#include "mailbox/deleter/deleter.h"
#include "mailbox/hidden.h"
#include "mailbox/maildrop/listing.h"
#include "migrate/import_wire.h"
#include "migrate/merge/digest.h"
#include "store/message/listing.h"

enum { PLAN_ROWS_MAX = 128 };

static const struct ph_access administrator = {.is_administrator = true};

struct reading {
    struct ph_mailboxes *mailboxes;
    struct ph_inventory *inventory;
    PH_ARRAY(struct ph_copy) arrivals; /* by id; is_paired: a mailbox or the vault has the message */
    PH_ARRAY(struct ph_copy) found;    /* in the mailbox at hand; is_paired: pop3metadata has it */
    struct ph_error *err;
};

void ph_inventory_init(struct ph_inventory *inventory)
{
    *inventory = (struct ph_inventory){0};
    ph_arena_init(&inventory->arena, 0);
}

void ph_inventory_fini(struct ph_inventory *inventory)
{
    ph_array_fini(&inventory->mailboxes);
    ph_array_fini(&inventory->copies);
    ph_array_fini(&inventory->deleted);
    ph_array_fini(&inventory->gone);
    ph_arena_fini(&inventory->arena);
}

uint32_t ph_inventory_find(const struct ph_inventory *inventory, const char *name, bool is_vault)
{
    for (uint32_t i = 0; i < inventory->mailboxes.count; i++) {
        const struct ph_inventory_mailbox *mailbox = &inventory->mailboxes.items[i];
        if (mailbox->is_vault == is_vault && strcmp(mailbox->name, name) == 0) {
            return i;
        }
    }
    return PH_NO_MAILBOX;
}

struct ph_mailbox ph_inventory_open(const struct ph_inventory *inventory, uint32_t index, struct ph_id user,
                                    struct ph_arena *arena)
{
    const struct ph_inventory_mailbox *mailbox = &inventory->mailboxes.items[index];
    return (struct ph_mailbox){mailbox->id,
                               mailbox->is_vault ? ph_hidden_user(user, PH_HIDDEN_VAULT, arena) : user,
                               ph_bytes_str(mailbox->name), mailbox->uid_validity};
}

/* ---- Reading ---- */

static int compare_ids(const void *one, const void *other)
{
    return ph_uuid_compare(&((const struct ph_copy *)one)->id, &((const struct ph_copy *)other)->id);
}

static int compare_uids(const void *one, const void *other)
{
    const uint64_t a = ((const struct ph_copy *)one)->uid;
    const uint64_t b = ((const struct ph_copy *)other)->uid;
    return a != b ? (a > b) - (a < b) : compare_ids(one, other);
}

static void sort(struct ph_copy *copies, size_t count, int (*compare)(const void *, const void *))
{
    if (count > 1) {
        qsort(copies, count, sizeof *copies, compare);
    }
}

static struct ph_copy *find_id(struct ph_copy *copies, size_t count, const struct ph_uuid *id)
{
    return count == 0 ? NULL
                      : bsearch(&(struct ph_copy){.id = *id}, copies, count, sizeof *copies, compare_ids);
}

static bool is_skipped(const struct reading *r, int result)
{
    return result == PH_ECORRUPT && (r->inventory->options & PH_INVENTORY_SALVAGE) != 0;
}

/* Returns RESULT, unless it is damage that a salvage notes and skips. */
static int skip_damage(struct reading *r, int result)
{
    if (!is_skipped(r, result)) {
        return result;
    }
    r->inventory->damage = ph_arena_printf(&r->inventory->arena, "%s", r->err->text);
    return PH_OK;
}

static int add_arrival(const struct ph_arrival *arrival, void *ctx)
{
    struct reading *r = ctx;
    ph_array_push(&r->arrivals,
                  (struct ph_copy){arrival->message_id, arrival->origin, arrival->digest, PH_NO_MAILBOX});
    return PH_OK;
}

static int add_row(const struct ph_message_row *row, void *ctx, struct ph_error *err)
{
    (void)err;
    struct reading *r = ctx;
    ph_array_push(&r->found, (struct ph_copy){.id = row->message_id,
                                              .uid = row->uid,
                                              .saved_ms = row->has_save_date ? row->save_date_ms : 0});
    return PH_OK;
}

static int list_messages(struct reading *r, const struct ph_uuid *mailbox, bool is_vault)
{
    const unsigned options = r->inventory->options;
    const bool needs_rows =
        (options & PH_INVENTORY_NO_UIDS) == 0 || (is_vault && (options & PH_INVENTORY_DELETION_TIMES) != 0);
    PH_LOCAL_HEAP struct ph_pop3_entry *entries = NULL;
    PH_LOCAL(ph_pop3_uidls_free) struct ph_pop3_uidls uidls = {0};
    size_t count = 0;
    r->found.count = 0;
    const int listed =
        ph_listing_read(r->mailboxes, mailbox, SIZE_MAX, &entries, &count, &uidls, NULL, r->err);
    PH_TRY(is_skipped(r, listed) ? PH_OK : listed);
    count = listed == PH_OK ? count : 0;
    if ((options & PH_INVENTORY_SALVAGE) != 0 || (count > 0 && needs_rows)) {
        const int result =
            ph_store_message_listing(ph_mailboxes_db(r->mailboxes), mailbox,
                                     &(struct ph_listing_run){1, INT64_MAX}, 1, 0, add_row, r, r->err);
        PH_TRY(listed == PH_OK && is_skipped(r, result) ? PH_OK : skip_damage(r, result));
    }
    const size_t rows = r->found.count;
    sort(r->found.items, rows, compare_ids);
    for (size_t i = 0; i < count; i++) {
        struct ph_copy *copy = find_id(r->found.items, rows, &entries[i].message_id);
        if (copy == NULL) {
            ph_array_push(&r->found, (struct ph_copy){.id = entries[i].message_id});
            copy = &r->found.items[r->found.count - 1];
        }
        const char *uidl = ph_pop3_uidls_find(&uidls, i);
        copy->origin = ph_import_first_id((struct ph_uuid){0}, ph_bytes_str(uidl != NULL ? uidl : ""));
        copy->is_paired = true;
    }
    sort(r->found.items, r->found.count, compare_uids);
    return PH_OK;
}

static int add_mailbox(const struct ph_mailbox *mailbox, void *ctx)
{
    struct reading *r = ctx;
    struct ph_inventory *inventory = r->inventory;
    struct ph_inventory_mailbox one = {mailbox->id, ph_arena_strdup(&inventory->arena, mailbox->name),
                                       mailbox->uid_validity, ph_hidden_is(mailbox->user)};
    if ((inventory->options & PH_INVENTORY_SHARES) != 0 && !one.is_vault) {
        PH_LOCAL_ARENA(arena);
        struct ph_acl_entry *entries = NULL;
        size_t count = 0;
        const int result = ph_acl_get(r->mailboxes, &administrator, mailbox->user, mailbox->name, &arena,
                                      &entries, &count, r->err);
        PH_TRY(result == PH_ENOTFOUND ? PH_OK : skip_damage(r, result));
        one.is_shared = result == PH_OK && count > 1;
    }
    PH_TRY(list_messages(r, &mailbox->id, one.is_vault));
    for (size_t i = 0; i < r->found.count; i++) {
        struct ph_copy copy = r->found.items[i];
        if (!copy.is_paired && (inventory->options & PH_INVENTORY_SALVAGE) == 0) {
            continue;
        }
        struct ph_copy *arrival = find_id(r->arrivals.items, r->arrivals.count, &copy.id);
        if (arrival != NULL) {
            copy.origin = arrival->origin;
            copy.digest = arrival->digest;
            arrival->is_paired = true;
        } else if (!ph_uuid_is_time(&copy.origin)) {
            copy.origin = copy.id;
        }
        copy.mailbox = (uint32_t)inventory->mailboxes.count;
        copy.is_paired = false;
        if (one.is_vault) {
            ph_array_push(&inventory->deleted, copy);
        } else {
            ph_array_push(&inventory->copies, copy);
        }
    }
    ph_array_push(&inventory->mailboxes, one);
    return PH_OK;
}

/* The vault comes last, so that a message that is deleted in the meantime is in at least one list. */
static int read_all(struct reading *r, struct ph_id user)
{
    struct ph_inventory *inventory = r->inventory;
    const struct ph_id vault = ph_hidden_user(user, PH_HIDDEN_VAULT, &inventory->arena);
    PH_TRY(
        skip_damage(r, ph_store_arrivals_list(ph_mailboxes_db(r->mailboxes), user, add_arrival, r, r->err)));
    sort(r->arrivals.items, r->arrivals.count, compare_ids);
    PH_TRY(skip_damage(r, ph_mailbox_list(r->mailboxes, &administrator, user, add_mailbox, r, r->err)));
    PH_TRY(ph_deleter_fill_vault(r->mailboxes, user, false, r->err));
    PH_TRY(skip_damage(r, ph_mailbox_list(r->mailboxes, &administrator, vault, add_mailbox, r, r->err)));
    for (size_t i = 0; i < r->arrivals.count; i++) {
        if (!r->arrivals.items[i].is_paired) {
            ph_array_push(&inventory->gone, r->arrivals.items[i]);
        }
    }
    return PH_OK;
}

int ph_inventory_read(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_inventory *inventory,
                      struct ph_error *err)
{
    struct reading r = {.mailboxes = mailboxes, .inventory = inventory, .err = err};
    const int result = read_all(&r, user);
    ph_array_fini(&r.arrivals);
    ph_array_fini(&r.found);
    return result;
}

/* ---- Digests ---- */

int ph_inventory_add_digests(struct ph_mailboxes *mailboxes, struct ph_id user,
                             const struct ph_inventory *inventory, struct ph_copy *copies, size_t count,
                             bool stores, struct ph_error *err)
{
    for (size_t i = 0; i < count;) {
        PH_LOCAL_ARENA(arena);
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        for (; i < count && plan.count < PLAN_ROWS_MAX; i++) {
            struct ph_copy *copy = &copies[i];
            if (!ph_copy_needs_digest(copy) || copy->mailbox == PH_NO_MAILBOX) {
                continue;
            }
            const struct ph_mailbox mailbox = ph_inventory_open(inventory, copy->mailbox, user, &arena);
            struct ph_error cause = {0};
            const int result =
                ph_content_digest_stored(mailboxes, &mailbox, &copy->id, &copy->digest, &cause);
            if (result != PH_OK && result != PH_ENOTFOUND && result != PH_ECORRUPT) {
                return ph_fail(err, result, "%s", cause.text);
            }
            if (result == PH_OK && stores) {
                ph_store_arrival_put(&plan, user, &(struct ph_arrival){copy->id, copy->origin, copy->digest});
            }
        }
        PH_TRY(plan.count > 0 ? ph_db_apply(ph_mailboxes_db(mailboxes), &plan, err) : PH_OK);
    }
    return PH_OK;
}
