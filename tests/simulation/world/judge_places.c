/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks every listing against the folders, flags and ids that one message of one person can have at that time. A folder must show the
 * message if something has put it there, and nothing can have taken it out since. It shows at most one copy for each event that may
 * have put one there, less those that were removed.
 */
#include "simulation/world/history.h"

struct life {
    const struct sim_event *origin;
    sim_set person;
    const char *first_folder;                   /* NULL: not known */
    PH_ARRAY(const struct sim_event *) changes; /* of the message or of the person's folders */
    PH_ARRAY(const struct sim_event *) named;   /* listings that first showed it in a protocol and folder */
};

static bool is_inbox(const char *folder)
{
    return strcmp(folder, "INBOX") == 0;
}

/* A client chooses the message and the folder from what it has read since its login. */
static int64_t chosen_at(const struct sim_event *event)
{
    return event->source != NULL ? event->source->start : event->start - SIM_GRACE;
}

static bool precedes(const struct sim_event *first, const struct sim_event *second)
{
    return first->in_force <= chosen_at(second) || sim_is_visible(first, second, chosen_at(second));
}

/* Returns NULL after the last change, and skips those that began after LISTING. */
static const struct sim_event *next_change(const struct life *life, const struct sim_event *listing,
                                           size_t *at)
{
    while (*at < life->changes.count) {
        const struct sim_event *event = life->changes.items[(*at)++];
        if (event->start <= listing->end) {
            return event;
        }
    }
    return NULL;
}

static bool has_renames(const struct life *life, const struct sim_event *listing)
{
    const struct sim_event *event;
    for (size_t at = 0; (event = next_change(life, listing, &at)) != NULL;) {
        if (event->kind == SIM_FOLDER_RENAME) {
            return true;
        }
    }
    return false;
}

/* Reports whether FOLDER (NULL: any) can be the folder of LISTING. INBOX is never renamed. A folder that returns after
 * an interrupted deletion gets a suffix if its name is taken. */
static bool may_be_listed(const struct life *life, const char *folder, const struct sim_event *listing)
{
    return folder == NULL || strcmp(folder, listing->folder) == 0 ||
           (sim_starts(listing->folder, folder) && listing->folder[strlen(folder)] == '-') ||
           (!is_inbox(folder) && !is_inbox(listing->folder) && has_renames(life, listing));
}

static bool is_certain(const struct life *life, const struct sim_event *event)
{
    return event->outcome == SIM_DONE && !event->may_do_nothing && event->people == life->person;
}

/* ---- What a listing must show ---- */

/* Reports whether a copy may have been made between the STORE and the EXPUNGE of DELETION. */
static bool overlaps_copy(const struct life *life, const struct sim_event *deletion,
                          const struct sim_event *listing)
{
    const struct sim_event *event;
    for (size_t at = 0; sim_uses(deletion, "imap") && (event = next_change(life, listing, &at)) != NULL;) {
        if (event->kind == SIM_COPY && !precedes(event, deletion) && !precedes(deletion, event)) {
            return true;
        }
    }
    return false;
}

/* Without consensus, JMAP takes a message out of one mailbox by moving it to one that already has it, which replaces its row there. */
static bool may_renumber(const struct sim_event *event)
{
    return event->is_move && sim_uses(event, "jmap") && !sim_has_profile("lwt");
}

/* A deletion that fails or overlaps a copy can leave \Deleted, which later copies inherit and which hides the message from JMAP. */
static bool may_undo(const struct life *life, const struct sim_event *event, const struct sim_event *placing,
                     const struct sim_event *listing)
{
    const bool is_earlier =
        placing != life->origin ? precedes(event, placing) : event->in_force <= placing->start;
    const bool is_concurrent = !is_earlier && placing != life->origin && !precedes(placing, event);
    const bool is_here = may_be_listed(life, event->folder, listing);
    switch (event->kind) {
    case SIM_DELETION:
        return event->outcome != SIM_DONE || is_concurrent ||
               (sim_uses(listing, "jmap") && overlaps_copy(life, event, listing)) ||
               (!is_earlier &&
                (is_here || sim_uses(event, "jmap") ||
                 (sim_uses(listing, "jmap") && !sim_is_visible(event, listing, listing->start))));
    case SIM_COPY:
        return (!is_earlier && is_here && (event->is_move || event->message == 0)) ||
               (may_renumber(event) && !sim_is_visible(event, listing, listing->start));
    case SIM_FOLDER_DELETION: return event->in_force > chosen_at(placing) && (is_here || is_concurrent);
    case SIM_FOLDER_RENAME: return event->in_force > chosen_at(placing) && !is_inbox(listing->folder);
    default: return false;
    }
}

static bool holds(const struct life *life, const struct sim_event *placing, const char *folder,
                  const struct sim_event *listing)
{
    const struct sim_event *event;
    bool is_there = folder != NULL && strcmp(folder, listing->folder) == 0 &&
                    sim_is_visible(placing, listing, listing->start);
    for (size_t at = 0; is_there && (event = next_change(life, listing, &at)) != NULL;) {
        is_there = event == placing || !may_undo(life, event, placing, listing);
    }
    return is_there;
}

/* Returns the event because of which LISTING must show the message, or NULL. */
static const struct sim_event *find_placing(const struct life *life, const struct sim_event *listing)
{
    const struct sim_event *event;
    for (size_t at = 0; (event = next_change(life, listing, &at)) != NULL;) {
        if (event->kind == SIM_COPY && is_certain(life, event) &&
            holds(life, event, event->target, listing)) {
            return event;
        }
    }
    return holds(life, life->origin, life->first_folder, listing) ? life->origin : NULL;
}

bool sim_may_hold_back(const struct sim_event *placing, const struct sim_event *listing)
{
    if (!sim_uses(listing, "imap") || !sim_has_profile("lwt")) {
        return false;
    }
    bool is_held_back = listing->calm_since > listing->start - SIM_HOLD_BACK;
    const struct sim_event *event;
    for (size_t i = 0; !is_held_back && (event = sim_event_at(i)) != NULL; i++) {
        const bool takes_uid = event->kind == SIM_DELIVERY || event->kind == SIM_APPEND ||
                               event->kind == SIM_COPY || event->kind == SIM_SUBMISSION_TO_OUTSIDE;
        const struct sim_event *held = placing != NULL ? placing : listing;
        const bool may_leave_gap = event->outcome != SIM_DONE || event->may_do_nothing || event->is_import;
        const int64_t gap_seen = placing != NULL && placing->end > event->end ? placing->end : event->end;
        is_held_back = takes_uid && event != placing && event->start <= held->end &&
                       (may_leave_gap ? gap_seen + SIM_HOLD_BACK : event->end) >= listing->start;
    }
    return is_held_back;
}

/* In profile deferred, new mail gets its UID only while every datacenter responds. */
static bool may_lack_uid(const struct sim_event *placing, const struct sim_event *listing)
{
    return sim_has_profile("lwt") ? sim_may_hold_back(placing, listing)
                                  : sim_uses(listing, "imap") && !listing->is_calm;
}

static void judge_absent(const struct life *life, const struct sim_event *listing)
{
    const struct sim_event *placing = listing->is_complete ? find_placing(life, listing) : NULL;
    if (placing != NULL && !may_lack_uid(placing, listing) &&
        sim_values(SIM_EXISTS, "", life->person, listing) == SIM_ON) {
        sim_violation(listing->is_audit ? "mail-hidden" : "mail-not-listed", life->person,
                      "%s on %c lacks m%u, %.3f s after `%s` on %c", listing->text, 'a' + listing->server,
                      life->origin->message, (double)(listing->start - placing->end) / SIM_SECOND,
                      placing->text, 'a' + placing->server);
    }
}

/* ---- What it may show ---- */

/* Concurrent IMAP moves of a message can each put it into their target. */
static bool may_add_copy(const struct life *life, const struct sim_event *copy,
                         const struct sim_event *listing)
{
    const struct sim_event *event;
    for (size_t at = 0;
         copy->is_move && sim_uses(copy, "imap") && (event = next_change(life, listing, &at)) != NULL;) {
        if (event != copy && event->is_move && event->start <= copy->start &&
            !sim_is_visible(event, copy, copy->start)) {
            return true;
        }
    }
    return !copy->is_move;
}

static unsigned count_placings(const struct life *life, const struct sim_event *listing)
{
    unsigned count = may_be_listed(life, life->first_folder, listing) ? 1 : 0;
    unsigned copies = 1;
    unsigned bulk_moves = 0; /* each can move every copy of the message */
    const struct sim_event *event;
    for (size_t at = 0; (event = next_change(life, listing, &at)) != NULL;) {
        if (event->kind == SIM_COPY && event->message == 0) {
            bulk_moves++;
        } else if (event->kind == SIM_COPY) {
            copies += may_add_copy(life, event, listing) ? 1 : 0;
            count += may_be_listed(life, event->target, listing) ? 1 : 0;
        }
    }
    return count + bulk_moves * copies;
}

/* With the link down, a JMAP move finds nothing to do if an earlier copy or move has arrived only in part. */
static bool may_find_nothing(const struct life *life, const struct sim_event *move,
                             const struct sim_event *listing)
{
    const struct sim_event *event;
    for (size_t at = 0; move->is_move && move->was_cut && sim_uses(move, "jmap") &&
                        (event = next_change(life, listing, &at)) != NULL;) {
        if (event != move && event->kind == SIM_COPY && event->start <= move->end &&
            !sim_is_visible(event, move, move->start)) {
            return true;
        }
    }
    return false;
}

/* Two removals have taken different copies if the second has seen the first. */
static void judge_copies(const struct life *life, const struct sim_event *listing, unsigned shown)
{
    unsigned allowed = count_placings(life, listing);
    const struct sim_event *removal = NULL;
    const struct sim_event *event;
    for (size_t at = 0; allowed > 0 && (event = next_change(life, listing, &at)) != NULL;) {
        if ((event->kind == SIM_DELETION || event->is_move) && is_certain(life, event) &&
            strcmp(event->folder, listing->folder) == 0 && sim_is_visible(event, listing, listing->start) &&
            !may_find_nothing(life, event, listing) && (removal == NULL || precedes(removal, event))) {
            removal = event;
            allowed--;
        }
    }
    if (shown > allowed && removal != NULL) {
        sim_violation(listing->is_audit ? "deleted-mail-returns" : "deleted-mail-listed", life->person,
                      "%s on %c has m%u after `%s` on %c", listing->text, 'a' + listing->server,
                      life->origin->message, removal->text, 'a' + removal->server);
    } else if (shown > allowed) {
        sim_violation(allowed == 0 ? "mail-misplaced" : "mail-duplicated", life->person,
                      "%s on %c has %u of m%u, but at most %u were put there", listing->text,
                      'a' + listing->server, shown, life->origin->message, allowed);
    }
}

/* ---- Flags ---- */

/* A JMAP change writes nothing if an interrupted one has made it. IMAP then shows it when that one gets its MODSEQ. */
static bool may_repeat_interrupted(const struct life *life, const struct sim_event *change,
                                   const struct sim_event *listing)
{
    const struct sim_event *event;
    for (size_t at = 0; sim_has_profile("deferred") && sim_uses(change, "jmap") &&
                        sim_uses(listing, "imap") && (event = next_change(life, listing, &at)) != NULL;) {
        if (event->outcome == SIM_UNKNOWN && event->flag == change->flag &&
            event->sets_flag == change->sets_flag && event->start <= change->end &&
            sim_may_lack_modseq(event, listing->start)) {
            return true;
        }
    }
    return false;
}

/* Reports whether a change of FLAG that LISTING must show came after CHANGE, or with NULL after the delivery. */
static bool is_replaced(const struct life *life, const struct sim_event *change, unsigned flag,
                        const struct sim_event *listing)
{
    const struct sim_event *event;
    for (size_t at = 0; (event = next_change(life, listing, &at)) != NULL;) {
        if (event->flag == flag && is_certain(life, event) && !may_repeat_interrupted(life, event, listing) &&
            sim_is_visible(event, listing, listing->start) && (change == NULL || precedes(change, event))) {
            return true;
        }
    }
    return false;
}

/* A copy takes the flags of its source. Later, IMAP changes them for each copy, and JMAP for all. */
static bool may_differ_in_copies(const struct life *life, const struct sim_event *change,
                                 const struct sim_event *listing)
{
    const struct sim_event *event;
    for (size_t at = 0; (event = next_change(life, listing, &at)) != NULL;) {
        if (event->kind == SIM_COPY && (event->target == NULL || !precedes(change, event))) {
            return true;
        }
    }
    return false;
}

static void judge_flag(const struct life *life, const struct sim_event *listing, const struct sim_item *item,
                       unsigned row)
{
    const unsigned flag = 1U << row;
    const bool is_set = (item->flags & flag) != 0;
    bool is_possible = !is_set && !is_replaced(life, NULL, flag, listing);
    const struct sim_event *event;
    for (size_t at = 0; !is_possible && (event = next_change(life, listing, &at)) != NULL;) {
        is_possible =
            event->flag == flag && (may_differ_in_copies(life, event, listing) ||
                                    (event->sets_flag == is_set && !is_replaced(life, event, flag, listing)));
    }
    if (!is_possible) {
        sim_violation("flag-lost", life->person, "%s on %c has m%u %s %s", listing->text,
                      'a' + listing->server, item->message, is_set ? "with" : "without", sim_flags[row].imap);
    }
}

/* ---- Ids ---- */

static const struct sim_item *find_message(const struct sim_event *listing, unsigned message,
                                           unsigned *out_count)
{
    const struct sim_item *found = NULL;
    *out_count = 0;
    for (size_t i = 0; i < listing->items.count; i++) {
        if (listing->items.items[i].message == message && !listing->items.items[i].is_notice) {
            found = &listing->items.items[i];
            ++*out_count;
        }
    }
    return found;
}

bool sim_may_have_lost_uid(const struct sim_event *listing)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL && event->start < listing->end; i++) {
        if (sim_starts(event->action, "lose-row")) {
            return sim_uses(listing, "imap") && sim_has_profile("deferred");
        }
    }
    return false;
}

static bool may_be_renumbered(const struct life *life, const struct sim_event *listing)
{
    unsigned copies = 0;
    bool has_move = false;
    bool has_returned = false; /* its UID was expunged, and must not be used again */
    const struct sim_event *event;
    for (size_t at = 0; (event = next_change(life, listing, &at)) != NULL;) {
        copies += event->kind == SIM_COPY ? 1 : 0;
        has_move |= may_renumber(event);
        has_returned |= event->may_be_undone || sim_may_have_lapsed(event, listing->start);
    }
    return (has_returned || (has_move && copies > 1)) && sim_uses(listing, "imap");
}

static void judge_id(struct life *life, const struct sim_event *listing, const struct sim_item *item)
{
    for (size_t i = 0; i < life->named.count; i++) {
        const struct sim_event *first = life->named.items[i];
        if (sim_uses(first, listing->key) && strcmp(first->folder, listing->folder) == 0 &&
            first->uid_validity == listing->uid_validity) {
            unsigned count;
            const char *id = find_message(first, item->message, &count)->id;
            if (strcmp(id, item->id) != 0 && count_placings(life, listing) == 1 &&
                count_placings(life, first) == 1 && !sim_may_have_lost_uid(listing) &&
                !may_be_renumbered(life, listing)) {
                sim_violation(sim_uses(listing, "imap") ? "uid-changed" : "id-changed", life->person,
                              "%s: m%u has the id %s on %c, and had %s on %c", listing->text, item->message,
                              item->id, 'a' + listing->server, id, 'a' + first->server);
            }
            return;
        }
    }
    ph_array_push(&life->named, listing);
}

/* ---- All listings ---- */

static bool concerns(const struct life *life, const struct sim_event *event)
{
    switch (event->kind) {
    case SIM_DELETION: /* a refused one may leave \Deleted */
        return event->message == life->origin->message &&
               (event->outcome != SIM_REFUSED || sim_uses(event, "imap"));
    case SIM_FLAG_CHANGE:
    case SIM_COPY:
        return event->outcome != SIM_REFUSED &&
               (event->message == life->origin->message ||
                (event->message == 0 && event->in_force > life->origin->start));
    case SIM_FOLDER_DELETION:
    case SIM_FOLDER_RENAME: return event->outcome != SIM_REFUSED;
    default: return false;
    }
}

void sim_judge_places(const struct sim_event *origin, sim_set person)
{
    struct life life = {origin, person, origin->folder};
    if (origin->kind == SIM_DELIVERY && sim_values(SIM_FILES, "", person, origin) == SIM_OFF) {
        life.first_folder = "INBOX";
    }
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        if ((event->people & person) != 0 && concerns(&life, event)) {
            ph_array_push(&life.changes, event);
        }
    }
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        if (event->kind != SIM_LISTING || event->outcome != SIM_DONE || event->people != person ||
            event->end < origin->start) {
            continue;
        }
        unsigned count;
        const struct sim_item *item = find_message(event, origin->message, &count);
        if (item == NULL) {
            judge_absent(&life, event);
            continue;
        }
        judge_copies(&life, event, count);
        judge_id(&life, event, item);
        for (unsigned row = 0; row < SIM_FLAG_COUNT && event->is_complete && !sim_uses(event, "pop3");
             row++) {
            judge_flag(&life, event, item, row);
        }
    }
    ph_array_fini(&life.changes);
    ph_array_fini(&life.named);
}
