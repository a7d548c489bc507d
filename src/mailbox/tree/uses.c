/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A user's uses are records of the kind PH_RECORD_USES: the use -> the mailbox's id, or nothing where
 * nobody is to have it. So no use can be two mailboxes', whoever writes at the same time, and LIST reads one partition for all of them.
 * The same records have "/ordinary/" and a name -> the id of the mailbox for which that name implies no use.
 */
#include "mailbox/tree/uses.h"

#include "account/records.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/name.h"
#include "mailbox/tree/notes.h"

static const struct {
    const char *name;
    const char *key;
    unsigned use;
    bool is_possible;
} uses_known[PH_USE_COUNT] = {
    {"All", "/all", PH_USE_ALL, false},
    {"Archive", "/archive", PH_USE_ARCHIVE, true},
    {"Drafts", "/drafts", PH_USE_DRAFTS, true},
    {"Flagged", "/flagged", PH_USE_FLAGGED, false},
    {"Important", "/important", PH_USE_IMPORTANT, true},
    {"Junk", "/junk", PH_USE_JUNK, true},
    {"Sent", "/sent", PH_USE_SENT, true},
    {"Trash", "/trash", PH_USE_TRASH, true},
    {"Outbox", "/outbox", PH_USE_OUTBOX, true},
    {"Templates", "/templates", PH_USE_TEMPLATES, true},
};

/* The names of one use are adjacent, and the first that exists counts. */
static const struct {
    const char *name;
    unsigned use;
} names_known[PH_USE_NAMES] = {
    {"Archive", PH_USE_ARCHIVE},     {"Archives", PH_USE_ARCHIVE},
    {"Drafts", PH_USE_DRAFTS},       {"Junk", PH_USE_JUNK},
    {"Spam", PH_USE_JUNK},           {"Junk Email", PH_USE_JUNK},
    {"Junk E-mail", PH_USE_JUNK},    {"Sent", PH_USE_SENT},
    {"Sent Items", PH_USE_SENT},     {"Sent Mail", PH_USE_SENT},
    {"Sent Messages", PH_USE_SENT},  {"Trash", PH_USE_TRASH},
    {"Deleted Items", PH_USE_TRASH}, {"Deleted Messages", PH_USE_TRASH},
};

static const char ORDINARY[] = "/ordinary/";

/* Returns the index of NAME among the known names, or PH_USE_NAMES. */
static unsigned find_name(struct ph_bytes name)
{
    unsigned i = 0;
    while (i < PH_USE_NAMES && !ph_bytes_eq(name, ph_bytes_str(names_known[i].name))) {
        i++;
    }
    return i;
}

unsigned ph_use_of_name(struct ph_bytes name)
{
    if (ph_bytes_starts(name, PH_BYTES("INBOX."))) {
        name = ph_bytes_from(name, sizeof "INBOX." - 1);
    }
    for (unsigned i = 0; i < PH_USE_NAMES; i++) {
        if (ph_bytes_ieq(name, ph_bytes_str(names_known[i].name))) {
            return names_known[i].use;
        }
    }
    return ph_use_find(name) & PH_USE_IMPORTANT;
}

const char *ph_use_name(unsigned use)
{
    for (unsigned i = 0; i < PH_USE_COUNT; i++) {
        if (uses_known[i].use == use) {
            return uses_known[i].name;
        }
    }
    return NULL;
}

unsigned ph_use_find(struct ph_bytes name)
{
    for (unsigned i = 0; i < PH_USE_COUNT; i++) {
        if (ph_bytes_ieq(name, ph_bytes_str(uses_known[i].name))) {
            return uses_known[i].use & ~(unsigned)PH_USES_JMAP_ONLY;
        }
    }
    return 0;
}

bool ph_uses_are_possible(unsigned uses)
{
    for (unsigned i = 0; i < PH_USE_COUNT; i++) {
        if (!uses_known[i].is_possible && (uses & uses_known[i].use) != 0) {
            return false;
        }
    }
    return true;
}

/* ---- Reading ---- */

void ph_uses_take(const struct ph_record_entry *entry, struct ph_uses *uses)
{
    if (ph_bytes_starts(entry->key, ph_bytes_str(ORDINARY))) {
        const unsigned at = find_name(ph_bytes_from(entry->key, sizeof ORDINARY - 1));
        struct ph_uuid id;
        if (at < PH_USE_NAMES && ph_uuid_parse(entry->value, &id) == PH_OK) {
            uses->named[at].ordinary = id;
        }
    }
    for (unsigned i = 0; i < PH_USE_COUNT; i++) {
        if (ph_bytes_eq(entry->key, ph_bytes_str(uses_known[i].key))) {
            struct ph_uuid id;
            bool is_somebody = ph_uuid_parse(entry->value, &id) == PH_OK;
            uses->given[i].is_given = true;
            uses->given[i].id = is_somebody ? id : (struct ph_uuid){{0}};
        }
    }
}

static int take_given(const struct ph_record_entry *entry, void *ctx)
{
    ph_uses_take(entry, ctx);
    return 0;
}

static int read_given(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_uses *out_uses,
                      struct ph_error *err)
{
    *out_uses = (struct ph_uses){0};
    return ph_records_list(mailboxes->db, PH_RECORD_USES, user, PH_BYTES("/"), take_given, out_uses, err);
}

int ph_uses_read(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_uses *out_uses,
                 struct ph_error *err)
{
    return read_given(mailboxes, access->user, out_uses, err);
}

bool ph_uses_is_ordinary(const struct ph_uses *uses, const struct ph_mailbox *mailbox)
{
    const unsigned at = find_name(mailbox->name);
    return at < PH_USE_NAMES && ph_uuid_eq(&uses->named[at].ordinary, &mailbox->id);
}

void ph_uses_see(struct ph_uses *uses, const struct ph_mailbox *mailbox)
{
    for (unsigned i = 0; i < PH_USE_COUNT; i++) {
        uses->given[i].exists |= uses->given[i].is_given && ph_uuid_eq(&uses->given[i].id, &mailbox->id);
    }
    const unsigned at = find_name(mailbox->name);
    if (at < PH_USE_NAMES && !ph_uuid_eq(&uses->named[at].ordinary, &mailbox->id)) {
        uses->named[at].exists = true;
        uses->named[at].id = mailbox->id;
    }
}

static unsigned given_to(const struct ph_uses *uses, const struct ph_uuid *mailbox)
{
    unsigned found = 0;
    for (unsigned i = 0; i < PH_USE_COUNT; i++) {
        bool has = uses->given[i].exists && ph_uuid_eq(&uses->given[i].id, mailbox);
        found |= has ? uses_known[i].use : 0;
    }
    return found;
}

/* A mailbox that is gone has no use any more. */
bool ph_uses_is_settled(const struct ph_uses *uses, unsigned use)
{
    static const struct ph_uuid nobody = {{0}};
    for (unsigned i = 0; i < PH_USE_COUNT; i++) {
        if (uses_known[i].use == use) {
            return uses->given[i].exists ||
                   (uses->given[i].is_given && ph_uuid_eq(&uses->given[i].id, &nobody));
        }
    }
    return false;
}

unsigned ph_uses_with_roles(const struct ph_uses *uses, const struct ph_uuid *mailbox)
{
    unsigned found = given_to(uses, mailbox);
    unsigned guessed = 0; /* for the names before */
    for (unsigned i = 0; found == 0 && i < PH_USE_NAMES; i++) {
        unsigned use = names_known[i].use;
        if (!uses->named[i].exists || (guessed & use) != 0 || ph_uses_is_settled(uses, use) ||
            given_to(uses, &uses->named[i].id) != 0) {
            continue;
        }
        guessed |= use;
        found = ph_uuid_eq(&uses->named[i].id, mailbox) ? use : 0;
    }
    return found;
}

unsigned ph_uses_of(const struct ph_uses *uses, const struct ph_uuid *mailbox)
{
    return ph_uses_with_roles(uses, mailbox) & ~(unsigned)PH_USES_JMAP_ONLY;
}

static int see(const struct ph_mailbox *mailbox, void *ctx)
{
    ph_uses_see(ctx, mailbox);
    return 0;
}

static int read_all(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                    struct ph_uses *out_uses, struct ph_error *err)
{
    int result = read_given(mailboxes, user, out_uses, err);
    return result == PH_OK ? ph_mailbox_list(mailboxes, access, user, see, out_uses, err) : result;
}

int ph_uses_get(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                const struct ph_mailbox *mailbox, unsigned *out_uses, struct ph_error *err)
{
    struct ph_uses uses;
    *out_uses = 0;
    if (!ph_id_eq(access->user, mailbox->user)) {
        return PH_OK;
    }
    int result = read_all(mailboxes, access, access->user, &uses, err);
    if (result == PH_OK) {
        *out_uses = ph_uses_of(&uses, &mailbox->id);
    }
    return result;
}

/* ---- Giving ---- */

/* Notes the change for the other mailboxes that lose one of USES. */
static void note_losers(struct ph_mailboxes *mailboxes, const struct ph_uses *before,
                        const struct ph_mailbox *mailbox, unsigned uses, struct ph_plan *plan)
{
    for (unsigned i = 0; i < PH_USE_COUNT; i++) {
        const unsigned use = uses & uses_known[i].use;
        const struct ph_uuid *holder = before->given[i].exists ? &before->given[i].id : NULL;
        for (unsigned at = 0; holder == NULL && at < PH_USE_NAMES; at++) {
            const struct ph_uuid *id = &before->named[at].id;
            holder = before->named[at].exists && (ph_uses_of(before, id) & use) != 0 ? id : NULL;
        }
        if (use != 0 && holder != NULL && !ph_uuid_eq(holder, &mailbox->id)) {
            ph_note_moved(mailboxes, mailbox->user, holder, plan);
        }
    }
}

int ph_uses_set(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                const struct ph_mailbox *mailbox, unsigned uses, struct ph_plan *plan, struct ph_error *err)
{
    struct ph_uses before;
    if (!access->is_administrator && !ph_id_eq(access->user, mailbox->user)) {
        return ph_fail(err, PH_EDENIED, "only the owner can set special-use attributes");
    }
    if (!ph_uses_are_possible(uses) || (uses != 0 && ph_mailbox_name_is_inbox(mailbox->name))) {
        return ph_fail(err, PH_EINVALID, "this mailbox cannot have this special-use attribute");
    }
    int result = read_all(mailboxes, access, mailbox->user, &before, err);
    if (result != PH_OK) {
        return result;
    }
    ph_uses_see(&before, mailbox);
    unsigned had = ph_uses_with_roles(&before, &mailbox->id);
    char text[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&mailbox->id, text);
    if (uses != had) {
        ph_note_moved(mailboxes, mailbox->user, &mailbox->id, plan);
    }
    note_losers(mailboxes, &before, mailbox, uses, plan);
    for (unsigned i = 0; i < PH_USE_COUNT; i++) {
        bool is_to_have = (uses & uses_known[i].use) != 0;
        if (is_to_have || (had & uses_known[i].use) != 0) {
            const struct ph_record_entry given = {
                .key = ph_bytes_str(uses_known[i].key),
                .value = is_to_have ? ph_bytes_str(text) : PH_BYTES(""),
            };
            ph_record_put(plan, PH_RECORD_USES, mailbox->user, given.key, given.value);
        }
    }
    return PH_OK;
}

void ph_uses_put(struct ph_id user, unsigned use, const struct ph_uuid *mailbox, struct ph_plan *plan)
{
    char text[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(mailbox, text);
    for (unsigned i = 0; i < PH_USE_COUNT; i++) {
        if (uses_known[i].use == use) {
            const struct ph_record_entry given = {ph_bytes_str(uses_known[i].key), ph_bytes_str(text)};
            ph_record_put(plan, PH_RECORD_USES, user, given.key, given.value);
        }
    }
}

static struct ph_bytes key_of_ordinary(unsigned at, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "%s%s", ORDINARY, names_known[at].name));
}

int ph_uses_make_ordinary(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                          struct ph_plan *plan, struct ph_error *err)
{
    struct ph_uses uses;
    const int result = read_given(mailboxes, mailbox->user, &uses, err);
    const unsigned at = find_name(mailbox->name);
    ph_uses_see(&uses, mailbox);
    if (result == PH_OK && at < PH_USE_NAMES && uses.named[at].exists && given_to(&uses, &mailbox->id) == 0) {
        char text[PH_UUID_TEXT_LEN + 1];
        ph_uuid_format(&mailbox->id, text);
        ph_record_put(plan, PH_RECORD_USES, mailbox->user, key_of_ordinary(at, plan->arena),
                      ph_bytes_str(text));
    }
    return result;
}

/* ---- Uses that change with another mailbox's name ---- */

/* Returns whether a mailbox with this name takes a use from one with another name. */
static bool has_precedence(struct ph_bytes name)
{
    const unsigned next = find_name(name) + 1;
    return next < PH_USE_NAMES && names_known[next].use == names_known[next - 1].use;
}

struct change {
    const struct ph_uuid *mailbox;
    struct ph_uses before;
    struct ph_uses after;
};

static int see_other(const struct ph_mailbox_row *row, void *ctx)
{
    struct change *change = ctx;
    const struct ph_mailbox mailbox = {.id = row->id, .name = row->name};
    if (!ph_uuid_eq(&row->id, change->mailbox)) {
        ph_uses_see(&change->before, &mailbox);
        ph_uses_see(&change->after, &mailbox);
    }
    return 0;
}

/* CHANGE has the stored uses, before and after. */
static int note_others(struct ph_mailboxes *mailboxes, struct ph_id user, struct change *change,
                       struct ph_bytes from, struct ph_bytes to, struct ph_plan *plan, struct ph_error *err)
{
    if (from.len > 0) {
        ph_uses_see(&change->before, &(struct ph_mailbox){.id = *change->mailbox, .name = from});
    }
    if (to.len > 0) {
        ph_uses_see(&change->after, &(struct ph_mailbox){.id = *change->mailbox, .name = to});
    }
    const int result = ph_store_mailbox_list(mailboxes->db, user, see_other, change, err);
    for (unsigned i = 0; result == PH_OK && i < PH_USE_NAMES; i++) {
        const struct ph_uuid *id = &change->after.named[i].id;
        if (change->after.named[i].exists && !ph_uuid_eq(id, change->mailbox) &&
            ph_uses_of(&change->before, id) != ph_uses_of(&change->after, id)) {
            ph_note_moved(mailboxes, user, id, plan);
        }
    }
    return result;
}

int ph_note_name_change(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_uuid *mailbox,
                        struct ph_bytes from, struct ph_bytes to, struct ph_plan *plan, struct ph_error *err)
{
    if (!has_precedence(from) && !has_precedence(to)) {
        return PH_OK;
    }
    struct change change = {.mailbox = mailbox};
    const int result = read_given(mailboxes, user, &change.before, err);
    change.after = change.before;
    return result == PH_OK ? note_others(mailboxes, user, &change, from, to, plan, err) : result;
}

/* ---- Order: "/order/" and the mailbox's id -> a number ---- */

static const char ORDER[] = "/order/";

static struct ph_bytes key_of_order(const struct ph_uuid *mailbox, struct ph_arena *arena)
{
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(mailbox, id);
    return ph_bytes_str(ph_arena_printf(arena, "%s%s", ORDER, id));
}

bool ph_uses_take_order(const struct ph_record_entry *entry, struct ph_uuid *out_mailbox, uint32_t *out_order)
{
    uint64_t order;
    if (!ph_bytes_starts(entry->key, ph_bytes_str(ORDER)) ||
        ph_uuid_parse(ph_bytes_from(entry->key, sizeof ORDER - 1), out_mailbox) != PH_OK ||
        !ph_bytes_to_u64(entry->value, &order) || order > UINT32_MAX) {
        return false;
    }
    *out_order = (uint32_t)order;
    return true;
}

int ph_uses_set_order(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                      const struct ph_mailbox *mailbox, uint32_t order, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    int result = ph_rights_check_owner(access, mailbox->user, err);
    if (result != PH_OK) {
        return result;
    }
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    const struct ph_record_entry entry = {key_of_order(&mailbox->id, &arena),
                                          ph_bytes_str(ph_arena_printf(&arena, "%u", order))};
    ph_record_put(&plan, PH_RECORD_USES, mailbox->user, entry.key, entry.value);
    result = ph_db_apply(mailboxes->db, &plan, err);
    ph_arena_fini(&arena);
    return result;
}

/* ---- Forgetting ---- */

int ph_uses_forget_mailbox(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                           struct ph_plan *plan, struct ph_error *err)
{
    static const struct ph_uuid nobody = {{0}};
    struct ph_uses uses;
    int result = read_given(mailboxes, row->user, &uses, err);
    struct change change = {&row->id, uses, uses};
    bool frees_a_use = has_precedence(row->name);
    /* A use that was cleared on a mailbox with this name is inferred again, should the name come back. */
    const unsigned at = find_name(row->name);
    const unsigned by_name = at < PH_USE_NAMES ? names_known[at].use : 0;
    for (unsigned i = 0; result == PH_OK && i < PH_USE_COUNT; i++) {
        bool was_its = ph_uuid_eq(&uses.given[i].id, &row->id);
        bool was_nobodys = ph_uuid_eq(&uses.given[i].id, &nobody) && by_name == uses_known[i].use;
        if (uses.given[i].is_given && (was_its || was_nobodys)) {
            ph_record_remove(plan, PH_RECORD_USES, row->user, ph_bytes_str(uses_known[i].key));
            change.after.given[i].is_given = false;
            frees_a_use = true;
        }
    }
    for (unsigned i = 0; result == PH_OK && i < PH_USE_NAMES; i++) {
        if (ph_uuid_eq(&uses.named[i].ordinary, &row->id)) {
            ph_record_remove(plan, PH_RECORD_USES, row->user, key_of_ordinary(i, plan->arena));
        }
    }
    if (result == PH_OK && frees_a_use) {
        result = note_others(mailboxes, row->user, &change, row->name, PH_BYTES(""), plan, err);
    }
    ph_record_remove(plan, PH_RECORD_USES, row->user, key_of_order(&row->id, plan->arena));
    ph_notes_remove(row->user, &row->id, plan);
    return result;
}
