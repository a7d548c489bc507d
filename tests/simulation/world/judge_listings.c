/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that no two listings contradict each other in their ids, UIDNEXT and MODSEQs. */
#include <stdlib.h>

#include "simulation/world/history.h"

enum { COMPARED_MAX = 12 }; /* earlier listings of the same folder */

/* It is most likely at the position NEAR. */
static const struct sim_item *find_id(const struct sim_event *listing, const char *id, size_t near)
{
    for (size_t i = 0; i < listing->items.count; i++) {
        const struct sim_item *item = &listing->items.items[(near + i) % listing->items.count];
        if (strcmp(item->id, id) == 0) {
            return item;
        }
    }
    return NULL;
}

static bool is_known(const struct sim_item *item)
{
    return item->message != 0 && !item->is_notice;
}

/* Reports whether somebody may have taken ITEM out of the folder before LISTING was made. */
static bool may_have_left(const struct sim_item *item, const struct sim_event *listing)
{
    for (size_t i = 0; i < sim_history.events.count; i++) {
        const struct sim_event *event = sim_history.events.items[i];
        const bool removes =
            event->kind == SIM_DELETION || event->kind == SIM_COPY || event->kind == SIM_FOLDER_DELETION;
        if (removes && event->start < listing->end && (event->people & listing->people) != 0 &&
            (event->message == item->message || event->message == 0 || item->message == 0)) {
            return true;
        }
    }
    return false;
}

/* A change is visible a moment before it gets its MODSEQ. */
static bool may_be_changing(const struct sim_item *item, const struct sim_event *listing)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        if (event->kind == SIM_FLAG_CHANGE && event->message == item->message &&
            event->start < listing->end && sim_may_lack_modseq(event, listing->start)) {
            return true;
        }
    }
    return false;
}

/* The rules for UIDNEXT and MODSEQ have documented exceptions in profile lwt, the first also for imported UIDs, and the second while the link is down. */
static void compare(const struct sim_event *earlier, const struct sim_event *later)
{
    const bool has_order = strcmp(later->key, "imap") == 0 && strcmp(sim_settings.profile, "deferred") == 0 &&
                           earlier->end < later->start && strcmp(earlier->folder_id, later->folder_id) == 0;
    for (size_t i = 0; i < later->items.count; i++) {
        const struct sim_item *now = &later->items.items[i];
        const struct sim_item *then = find_id(earlier, now->id, i);
        if (then != NULL && is_known(then) && is_known(now) && then->message != now->message) {
            sim_violation("id-reused", later->people, "%s: id %s is m%u on %c, and was m%u on %c",
                          later->text, now->id, now->message, 'a' + later->server, then->message,
                          'a' + earlier->server);
        }
        if (has_order && then == NULL && strtoull(now->id, NULL, 10) < earlier->uid_next &&
            !may_have_left(now, earlier) && !(is_known(now) && sim_origin_of(now->message)->is_import)) {
            sim_violation("uid-below-uidnext", later->people,
                          "%s on %c has UID %s, which %c left out with UIDNEXT %llu", later->text,
                          'a' + later->server, now->id, 'a' + earlier->server,
                          (unsigned long long)earlier->uid_next);
        }
        if (has_order && then != NULL && later->is_calm && later->highest_modseq != 0 &&
            now->flags != then->flags && now->modseq <= earlier->highest_modseq &&
            !may_be_changing(now, later)) {
            sim_violation(
                "change-without-modseq", later->people,
                "%s on %c: the flags of UID %s changed after HIGHESTMODSEQ %llu on %c, but its MODSEQ is %llu",
                later->text, 'a' + later->server, now->id, (unsigned long long)earlier->highest_modseq,
                'a' + earlier->server, (unsigned long long)now->modseq);
        }
    }
}

/* A folder that is deleted or renamed leaves its name to another one. An import gives an empty folder the source's UIDVALIDITY. */
static bool may_be_another_folder(const struct sim_event *listing)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        const bool frees_name = (event->kind == SIM_FOLDER_DELETION || event->kind == SIM_FOLDER_RENAME) &&
                                strcmp(listing->folder, "INBOX") != 0;
        if ((frees_name || (event->is_import && strcmp(event->folder, listing->folder) == 0)) &&
            event->start < listing->end && (event->people & listing->people) != 0) {
            return true;
        }
    }
    return false;
}

bool sim_may_have_old_validity(const struct sim_event *listing)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL && event->start < listing->end; i++) {
        if (event->is_import && event->server != listing->server && event->in_force > listing->start &&
            (event->people & listing->people) != 0) {
            return true;
        }
    }
    return false;
}

static void judge_validity(const struct sim_event *earlier, const struct sim_event *later)
{
    if (earlier->uid_validity != later->uid_validity && !may_be_another_folder(later) &&
        !may_be_another_folder(earlier) && earlier->is_complete && later->is_complete &&
        sim_values(SIM_EXISTS, "", later->people, later) == SIM_ON) {
        sim_violation("id-changed", later->people, "%s has UIDVALIDITY %llu on %c, and had %llu on %c",
                      later->text, (unsigned long long)later->uid_validity, 'a' + later->server,
                      (unsigned long long)earlier->uid_validity, 'a' + earlier->server);
    }
}

void sim_judge_listings(void)
{
    PH_ARRAY(const struct sim_event *) listings = {0};
    for (size_t i = 0; i < sim_history.events.count; i++) {
        const struct sim_event *later = sim_history.events.items[i];
        if (later->kind != SIM_LISTING || later->outcome != SIM_DONE || !sim_is_one(later->people) ||
            (sim_uses(later, "imap") && sim_may_have_old_validity(later))) {
            continue;
        }
        for (size_t k = listings.count, compared = 0; k > 0 && compared < COMPARED_MAX; k--) {
            const struct sim_event *earlier = listings.items[k - 1];
            const bool is_imap = strcmp(later->key, "imap") == 0;
            if (earlier->people != later->people || !sim_uses(earlier, later->key) ||
                (is_imap && strcmp(earlier->folder, later->folder) != 0)) {
                continue;
            }
            judge_validity(earlier, later);
            if (earlier->uid_validity == later->uid_validity) {
                compare(earlier, later);
                compared++;
            }
        }
        ph_array_push(&listings, later);
    }
    ph_array_fini(&listings);
}
