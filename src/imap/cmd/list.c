/* SPDX-License-Identifier: Apache-2.0 */
/*
 * LIST and LSUB: RFC 9051 section 6.3.9, RFC 3501 section 6.3.9, with RFC 5258 (selection and return options), 5819 (STATUS), 6154
 * (SPECIAL-USE), 8440 (MYRIGHTS). XLIST is the precursor of SPECIAL-USE that Outlook 2013 and 2016 use.
 *
 * All names of the user are gathered first, with what others let him look up, those that exist, those that are subscribed, and the levels above them; sorted
 * by levels, so that what lies below a name stands right behind it. Then each is looked at: does it match, is it wanted.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "base/text/spelling.h"
#include "imap/parse/pattern.h"
#include "imap/place.h"
#include "mailbox/acl/other_users.h"
#include "mailbox/acl/rights.h"
#include "mailbox/acl/shares.h"
#include "mailbox/name.h"
#include "mailbox/owner.h"
#include "mailbox/tree/james_names.h"
#include "mailbox/tree/subscriptions.h"
#include "mailbox/tree/uses.h"

enum { NAMES_MAX = 100000, COMPARISONS_A_STEP = 1 << 22 };

struct entry {
    struct ph_bytes name;
    struct ph_mailbox mailbox; /* if it exists */
    bool exists;
    bool is_subscribed;
    bool is_unreadable; /* where STATUS is asked for: RFC 5819 section 2 */
    bool has_children;
    bool has_subscribed_children;
    bool has_unlisted_children; /* a subscribed descendant is not in the response */
    struct entry *parent;
};

struct listing {
    const struct ph_imap_list *args;
    struct ph_imap_session *session;
    bool is_lsub;
    bool is_xlist;
    struct ph_arena *arena;
    struct ph_bytes *patterns;
    struct ph_uses uses;
    struct entry *entries;
    size_t count;
    size_t shared_count; /* of them; others are not to use up what one's own may take */
    size_t capacity;
    size_t checked; /* entries that find_unlisted has visited */
    size_t next;
};

/* ---- Gathering ---- */

static struct entry *add_entry(struct listing *listing, struct ph_bytes name)
{
    if (listing->count == listing->capacity) {
        listing->capacity = listing->capacity == 0 ? 64 : listing->capacity * 2;
        listing->entries = ph_realloc(listing->entries, listing->capacity * sizeof listing->entries[0]);
    }
    struct entry *entry = &listing->entries[listing->count++];
    *entry = (struct entry){.name = ph_arena_bytes(listing->arena, name)};
    return entry;
}

/* The levels above NAME: they may have no mailbox of their own. Names come in order, so most are those of the one before. */
static void add_levels(struct listing *listing, struct ph_bytes name)
{
    const struct ph_bytes last =
        listing->count == 0 ? PH_BYTES("") : listing->entries[listing->count - 1].name;
    for (size_t len = 1; len < name.len; len++) {
        if (name.ptr[len] == PH_MAILBOX_DELIMITER && !ph_bytes_starts(last, ph_bytes_first(name, len + 1))) {
            (void)add_entry(listing, ph_bytes_first(name, len));
        }
    }
}

static int add_mailbox(const struct ph_mailbox *mailbox, void *ctx)
{
    struct listing *listing = ctx;
    if (listing->count - listing->shared_count >= NAMES_MAX) {
        return PH_ELIMIT;
    }
    add_levels(listing, mailbox->name);
    struct entry *entry = add_entry(listing, mailbox->name);
    entry->mailbox = *mailbox;
    entry->mailbox.name = entry->name;
    entry->exists = true;
    ph_uses_see(&listing->uses, &entry->mailbox);
    return 0;
}

static int add_shared(const struct ph_mailbox *mailbox, void *ctx)
{
    struct listing *listing = ctx;
    const size_t before = listing->count;
    if (listing->shared_count >= NAMES_MAX) {
        return 0;
    }
    struct ph_mailbox named = *mailbox;
    named.name = ph_imap_name_of(listing->session, mailbox);
    int result = add_mailbox(&named, listing);
    if (result == 0) {
        struct entry *entry = &listing->entries[listing->count - 1];
        entry->mailbox.user = ph_id_copy(listing->arena, mailbox->user);
        entry->mailbox.name = ph_arena_bytes(listing->arena, mailbox->name);
    }
    listing->shared_count += listing->count - before;
    return result;
}

static int add_subscription(struct ph_bytes name, void *ctx)
{
    struct listing *listing = ctx;
    if (listing->count - listing->shared_count >= NAMES_MAX) {
        return PH_ELIMIT;
    }
    add_levels(listing, name);
    add_entry(listing, name)->is_subscribed = true;
    return 0;
}

/* A delimiter before every other octet: what is below a name follows it. */
static int by_levels(const void *a, const void *b)
{
    struct ph_bytes left = ((const struct entry *)a)->name;
    struct ph_bytes right = ((const struct entry *)b)->name;
    size_t len = left.len < right.len ? left.len : right.len;
    for (size_t i = 0; i < len; i++) {
        int l = left.ptr[i] == PH_MAILBOX_DELIMITER ? 0 : left.ptr[i];
        int r = right.ptr[i] == PH_MAILBOX_DELIMITER ? 0 : right.ptr[i];
        if (l != r) {
            return l - r;
        }
    }
    return left.len < right.len ? -1 : left.len > right.len;
}

/* One entry for each name. */
static void join(struct listing *listing)
{
    size_t count = 0;
    qsort(listing->entries, listing->count, sizeof listing->entries[0], by_levels);
    for (size_t i = 0; i < listing->count; i++) {
        const struct entry *entry = &listing->entries[i];
        struct entry *last = count > 0 ? &listing->entries[count - 1] : NULL;
        if (last == NULL || !ph_bytes_eq(last->name, entry->name)) {
            listing->entries[count++] = *entry;
            continue;
        }
        last->is_subscribed |= entry->is_subscribed;
        if (entry->exists) {
            last->exists = true;
            last->mailbox = entry->mailbox;
        }
    }
    listing->count = count;
}

static bool is_below(struct ph_bytes name, struct ph_bytes above)
{
    return name.len > above.len && name.ptr[above.len] == PH_MAILBOX_DELIMITER &&
           ph_bytes_starts(name, above);
}

/* What is subscribed and gone is nobody's child. Names are in the order of levels, so those above one are those above the one before
 * it, as far as it lies below them too. */
static void find_children(struct listing *listing)
{
    struct entry *above[PH_MAILBOX_NAME_MAX + 1];
    size_t depth = 0;
    for (size_t i = 0; i < listing->count; i++) {
        struct entry *entry = &listing->entries[i];
        while (depth > 0 && !is_below(entry->name, above[depth - 1]->name)) {
            depth--;
        }
        entry->parent = depth > 0 ? above[depth - 1] : NULL;
        for (size_t level = 0; level < depth; level++) {
            above[level]->has_children |= entry->exists;
            above[level]->has_subscribed_children |= entry->is_subscribed;
        }
        if (depth < sizeof above / sizeof above[0]) {
            above[depth++] = entry;
        }
    }
}

/* ---- Answering ---- */

static bool matches(const struct listing *listing, struct ph_bytes name)
{
    const char separator = listing->session->separator;
    struct ph_buf shown = PH_BUF(SIZE_MAX);
    bool does_match = false;
    ph_other_users_to_client(name, separator, &shown);
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    const struct ph_bytes normal = ph_unicode_nfc(ph_buf_view(&shown), &arena);
    for (size_t i = 0; !does_match && i < listing->args->pattern_count; i++) {
        does_match = ph_imap_pattern_matches(listing->patterns[i], normal, separator);
    }
    ph_arena_fini(&arena);
    ph_buf_fini(&shown);
    return does_match;
}

/* A level above what is subscribed stands for it where "%" keeps that out; "*" has it anyway. */
static bool has_percent(const struct listing *listing)
{
    for (size_t i = 0; i < listing->args->pattern_count; i++) {
        if (ph_bytes_find(listing->patterns[i], '%') < listing->patterns[i].len) {
            return true;
        }
    }
    return false;
}

static unsigned uses_of(const struct listing *listing, const struct entry *entry)
{
    return entry->exists ? ph_uses_of(&listing->uses, &entry->mailbox.id) : 0;
}

static bool is_wanted(const struct listing *listing, const struct entry *entry, bool *out_has_childinfo)
{
    unsigned options = listing->args->options;
    *out_has_childinfo = false;
    if (!matches(listing, entry->name)) {
        return false;
    }
    if (listing->is_lsub) {
        return entry->is_subscribed || (entry->has_subscribed_children && has_percent(listing));
    }
    /* RFC 5258 section 3.1: what all of them select. */
    if ((options & PH_IMAP_LIST_SPECIAL_USE) != 0 && uses_of(listing, entry) == 0) {
        return false;
    }
    if ((options & PH_IMAP_LIST_SUBSCRIBED) != 0) {
        bool is_parent = (options & PH_IMAP_LIST_RECURSIVEMATCH) != 0 && entry->has_subscribed_children;
        *out_has_childinfo = is_parent;
        /* RFC 5258 section 3.5: omit a parent whose subscribed descendants are all in the response. */
        return entry->is_subscribed || (is_parent && entry->has_unlisted_children);
    }
    return entry->exists || entry->has_children;
}

/* Marks the ancestors of each subscribed name that the response omits. Returns false if it needs another step. */
static bool find_unlisted(struct listing *listing, size_t pattern_bytes)
{
    size_t comparisons = 0;
    while (listing->checked < listing->count && comparisons < COMPARISONS_A_STEP) {
        const struct entry *entry = &listing->entries[listing->checked++];
        bool has_childinfo;
        comparisons += entry->name.len * pattern_bytes;
        if (!entry->is_subscribed || is_wanted(listing, entry, &has_childinfo)) {
            continue;
        }
        for (struct entry *above = entry->parent; above != NULL && !above->has_unlisted_children;
             above = above->parent) {
            above->has_unlisted_children = true;
        }
    }
    return listing->checked == listing->count;
}

static void put_attribute(struct ph_buf *out, const char **separator, const char *attribute)
{
    ph_buf_str(out, *separator);
    ph_buf_str(out, attribute);
    *separator = " ";
}

static void put_entry(struct ph_conn *conn, const struct ph_imap_session *session,
                      const struct listing *listing, const struct entry *entry, bool has_childinfo,
                      struct ph_bytes old_name)
{
    struct ph_buf *out = ph_conn_out(conn);
    const char *separator = "";
    unsigned options = listing->args->options;
    bool tells_subscribed = (options & (PH_IMAP_LIST_SUBSCRIBED | PH_IMAP_LIST_RETURN_SUBSCRIBED)) != 0;
    ph_buf_str(out, listing->is_lsub ? "* LSUB (" : listing->is_xlist ? "* XLIST (" : "* LIST (");
    if (listing->is_lsub && !entry->is_subscribed) {
        put_attribute(out, &separator, "\\Noselect");
    } else if (!listing->is_lsub) {
        if (!entry->exists || entry->is_unreadable) {
            put_attribute(out, &separator,
                          !entry->exists && listing->args->is_extended ? "\\NonExistent" : "\\Noselect");
        }
        if (tells_subscribed && entry->is_subscribed) {
            put_attribute(out, &separator, "\\Subscribed");
        }
        put_attribute(out, &separator, entry->has_children ? "\\HasChildren" : "\\HasNoChildren");
    }
    const unsigned uses = listing->is_lsub && !entry->is_subscribed ? 0 : uses_of(listing, entry);
    for (unsigned use = 1; use <= uses; use <<= 1) {
        if ((uses & use) != 0) {
            put_attribute(out, &separator, "\\");
            ph_buf_str(out, ph_use_name(use));
        }
    }
    if (listing->is_xlist && ((uses & PH_USE_JUNK) != 0 || ph_mailbox_name_is_inbox(entry->name))) {
        put_attribute(out, &separator, uses != 0 ? "\\Spam" : "\\Inbox");
    }
    ph_buf_printf(out, ") \"%c\" ", session->separator);
    ph_imap_put_mailbox(out, session, entry->name);
    ph_buf_str(out, has_childinfo ? " (\"CHILDINFO\" (\"SUBSCRIBED\"))" : "");
    if (old_name.len > 0) {
        ph_buf_str(out, " (\"OLDNAME\" (");
        ph_imap_put_mailbox(out, session, old_name);
        ph_buf_str(out, "))");
    }
    ph_buf_str(out, "\r\n");
}

static enum ph_step put_some(struct ph_conn *conn, struct ph_imap_session *session)
{
    struct listing *listing = session->work;
    bool wants_status = (listing->args->options & PH_IMAP_LIST_RETURN_STATUS) != 0;
    bool wants_rights = (listing->args->options & PH_IMAP_LIST_RETURN_MYRIGHTS) != 0;
    const struct ph_access access = ph_imap_access(session);
    unsigned statuses = 0;
    size_t pattern_bytes = 0;
    size_t comparisons = 0;
    for (size_t i = 0; i < listing->args->pattern_count; i++) {
        pattern_bytes += listing->patterns[i].len;
    }
    if ((listing->args->options & PH_IMAP_LIST_RECURSIVEMATCH) != 0 &&
        !find_unlisted(listing, pattern_bytes)) {
        session->produce = put_some;
        return PH_STEP_MORE;
    }
    while (listing->next < listing->count && statuses < PH_IMAP_STATUSES_A_STEP &&
           comparisons < COMPARISONS_A_STEP && !ph_conn_out_is_full(conn)) {
        struct entry *entry = &listing->entries[listing->next++];
        bool has_childinfo;
        comparisons += entry->name.len * pattern_bytes;
        if (!is_wanted(listing, entry, &has_childinfo)) {
            continue;
        }
        struct ph_error err = {0};
        entry->is_unreadable = wants_status && entry->exists &&
                               ph_rights_check(ph_imap_context_of(conn)->mailboxes, &access, &entry->mailbox,
                                               PH_RIGHT_READ, &err) == PH_EDENIED;
        put_entry(conn, session, listing, entry, has_childinfo, (struct ph_bytes){NULL, 0});
        statuses += wants_status && entry->exists ? 1 : 0;
        if (wants_rights && entry->exists &&
            ph_imap_put_myrights(conn, session, &entry->mailbox, entry->name, &err) != PH_OK) {
            ph_imap_log_trouble(conn, &err); /* RFC 8440 section 3: the line is left out */
        }
        if (wants_status && entry->exists && !entry->is_unreadable &&
            ph_imap_put_status(conn, session, &entry->mailbox, entry->name, listing->args->status_items,
                               &err) != PH_OK) {
            ph_imap_log_trouble(conn, &err); /* RFC 5819 section 2: the line is left out */
        }
    }
    if (listing->next < listing->count) {
        session->produce = put_some;
        return PH_STEP_MORE;
    }
    return ph_imap_ok(conn, session, "Completed");
}

/* Whether a name below Other Users, or that level, may match: what stands before the first wildcard says so. */
static bool may_match_others(struct ph_bytes pattern)
{
    struct ph_bytes others = PH_BYTES(PH_OTHER_USERS);
    size_t len = 0;
    while (len < pattern.len && len < others.len && pattern.ptr[len] != '*' && pattern.ptr[len] != '%') {
        len++;
    }
    return ph_bytes_starts(others, ph_bytes_first(pattern, len));
}

/* Reports whether a pattern starts with that namespace of James. */
static bool asks_for_james(const struct listing *listing, struct ph_bytes namespace)
{
    for (size_t i = 0; listing->session->has_james_names && i < listing->args->pattern_count; i++) {
        if (ph_bytes_starts(listing->patterns[i], namespace)) {
            return true;
        }
    }
    return false;
}

/* Adds each entry again under its name in #private or #user, if a pattern asks for that namespace. */
static void add_james_names(struct listing *listing)
{
    const bool wants_own = asks_for_james(listing, PH_BYTES(PH_JAMES_PRIVATE));
    const bool wants_others = asks_for_james(listing, PH_BYTES(PH_JAMES_USERS));
    const size_t count = wants_own || wants_others ? listing->count : 0;
    for (size_t i = 0; i < count; i++) {
        struct entry alias = listing->entries[i];
        alias.name = ph_james_name_format(
            ph_owner_address(listing->session->mailboxes, ph_imap_user(listing->session)), alias.name,
            listing->arena);
        const bool is_own = ph_bytes_starts(alias.name, PH_BYTES(PH_JAMES_PRIVATE));
        if ((alias.exists || alias.is_subscribed) && (is_own ? wants_own : wants_others)) {
            add_levels(listing, alias.name);
            *add_entry(listing, alias.name) = alias;
        }
    }
}

static bool asks_for_others(const struct listing *listing)
{
    for (size_t i = 0; i < listing->args->pattern_count; i++) {
        if (may_match_others(listing->patterns[i])) {
            return true;
        }
    }
    return asks_for_james(listing, PH_BYTES(PH_JAMES_USERS));
}

/* ---- For NOTIFY ---- */

static const struct entry *find_entry(const struct listing *listing, struct ph_bytes name)
{
    const struct entry wanted = {.name = name};
    return listing->count == 0 ? NULL
                               : bsearch(&wanted, listing->entries, listing->count, sizeof wanted, by_levels);
}

static int gather(struct ph_conn *conn, const struct ph_imap_session *session, struct listing *listing,
                  bool has_subscriptions, bool has_others, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = ph_imap_context_of(conn)->mailboxes;
    struct ph_access access = ph_imap_access(session);
    int result = ph_uses_read(mailboxes, &access, &listing->uses, err);
    if (result == PH_OK) {
        result = ph_mailbox_list(mailboxes, &access, access.user, add_mailbox, listing, err);
    }
    if (result == PH_OK && has_others) {
        result = ph_mailbox_list_shared(mailboxes, &access, add_shared, listing, err);
    }
    if (result == PH_OK && has_subscriptions) {
        result = ph_subscription_list(mailboxes, &access, access.user, add_subscription, listing, err);
    }
    if (listing->count - listing->shared_count >= NAMES_MAX && result == PH_ELIMIT) {
        return ph_fail(err, PH_ELIMIT, "a list can have at most %d names", NAMES_MAX);
    }
    if (result != PH_OK) {
        err->code = result;
        return result;
    }
    add_james_names(listing);
    join(listing);
    find_children(listing);
    return PH_OK;
}

int ph_imap_put_listed(struct ph_conn *conn, struct ph_imap_session *session,
                       const struct ph_imap_listed *names, size_t count, struct ph_error *err)
{
    static const struct ph_imap_list args = {.is_extended = true, .options = PH_IMAP_LIST_RETURN_SUBSCRIBED};
    struct listing listing = {.args = &args, .session = session, .arena = &session->arena};
    bool has_others = false; /* whom the user has subscribed to */
    for (size_t i = 0; i < count; i++) {
        has_others = has_others || ph_bytes_starts(names[i].name, PH_BYTES(PH_OTHER_USERS));
    }
    int result = gather(conn, session, &listing, true, has_others, err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        const struct entry absent = {.name = names[i].name};
        const struct entry *entry = find_entry(&listing, names[i].name);
        put_entry(conn, session, &listing, entry == NULL ? &absent : entry, false, names[i].old_name);
    }
    free(listing.entries);
    return result;
}

/* ---- The commands ---- */

static bool is_xlist(const struct ph_imap_command *command)
{
    return strcmp(command->row->name, "XLIST") == 0;
}

static void free_listing(void *work)
{
    free(((struct listing *)work)->entries);
}

/* Puts the reference before each pattern. Patterns are matched against names as the client writes them. */
static void join_patterns(struct listing *listing)
{
    const struct ph_imap_list *args = listing->args;
    struct ph_buf joined = PH_BUF(SIZE_MAX);
    ph_other_users_to_client(args->reference, listing->session->separator, &joined);
    const size_t reference_len = joined.len;
    listing->patterns = ph_arena_alloc(listing->arena, args->pattern_count * sizeof listing->patterns[0]);
    for (size_t i = 0; i < args->pattern_count; i++) {
        joined.len = reference_len;
        ph_buf_bytes(&joined, args->patterns[i]);
        listing->patterns[i] =
            ph_unicode_nfc(ph_arena_bytes(listing->arena, ph_buf_view(&joined)), listing->arena);
    }
    ph_buf_fini(&joined);
}

static enum ph_step list(struct ph_conn *conn, struct ph_imap_session *session,
                         const struct ph_imap_list *args, bool is_lsub)
{
    struct listing *listing = ph_arena_zalloc(&session->arena, sizeof *listing);
    unsigned about_subscriptions = PH_IMAP_LIST_SUBSCRIBED | PH_IMAP_LIST_RETURN_SUBSCRIBED;
    *listing =
        (struct listing){.args = args, .session = session, .is_lsub = is_lsub, .arena = &session->arena};
    listing->is_xlist = is_xlist(session->command);
    session->work = listing;
    session->work_free = free_listing;
    struct ph_error err = {0};
    join_patterns(listing);
    bool has_subscriptions = is_lsub || (args->options & about_subscriptions) != 0;
    if (gather(conn, session, listing, has_subscriptions, asks_for_others(listing), &err) != PH_OK) {
        return ph_imap_fail(conn, session, &err);
    }
    return put_some(conn, session);
}

enum ph_step ph_imap_list(struct ph_conn *conn, struct ph_imap_session *session,
                          const struct ph_imap_command *command)
{
    const struct ph_imap_list *args = &command->list;
    bool asks_for_delimiter = !args->is_extended && args->patterns[0].len == 0;
    if (asks_for_delimiter) {
        ph_buf_printf(ph_conn_out(conn), "* %s (\\Noselect) \"%c\" \"\"\r\n", command->row->name,
                      session->separator);
        return ph_imap_ok(conn, session, "Completed");
    }
    return list(conn, session, args, false);
}

enum ph_step ph_imap_lsub(struct ph_conn *conn, struct ph_imap_session *session,
                          const struct ph_imap_command *command)
{
    return list(conn, session, &command->list, true);
}
