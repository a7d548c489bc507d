/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that each message reaches exactly the people it is for, and stays until one of them deletes it. */
#include "simulation/world/history.h"

#define QUEUE_LIFETIME (120 * SIM_HOUR) /* outbound.lifetime_seconds */

/* ---- Recipients ---- */

/* The forward of a user who has left is the administrator's. A removal ends the suspension before the forwards. */
static bool may_send(sim_set person, const struct sim_event *during)
{
    return sim_values(SIM_SUSPENDED, "", person, during) != SIM_ON ||
           sim_values(SIM_CLOSED, "", person, during) != SIM_OFF ||
           sim_values(SIM_EXISTS, "", person, during) != SIM_ON;
}

/* A lockdown gives the user the mail that still waits for their forward or redirect. */
static bool may_get_back(sim_set person, const struct sim_event *origin)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        if (sim_starts(event->text, "user lockdown") && event->outcome != SIM_REFUSED &&
            (event->people & person) != 0 && event->in_force > origin->start) {
            return true;
        }
    }
    return false;
}

/* A suspended user keeps the mail that they would forward. */
static void add_person(struct sim_recipients *to, sim_set person, const struct sim_event *origin)
{
    const sim_set exists = sim_values(SIM_EXISTS, "", person, origin);
    const sim_set forwards = sim_values(SIM_FORWARDS, "", person, origin);
    const sim_set redirects = sim_values(SIM_REDIRECTS, "", person, origin);
    const sim_set suspended = sim_values(SIM_SUSPENDED, "", person, origin);
    const bool sends_on = ((forwards | redirects) & SIM_ON) != 0;
    if (exists == SIM_OFF) {
        return;
    }
    to->is_certain &= exists == SIM_ON && sim_is_one(forwards) && sim_is_one(redirects) &&
                      (to->possible & person) == 0 && sim_values(SIM_CLOSED, "", person, origin) == SIM_OFF &&
                      (!origin->is_spam || sim_values(SIM_BLOCKS, "", person, origin) == SIM_OFF);
    to->is_certain &= !sends_on || sim_is_one(suspended);
    to->possible |= (forwards & SIM_OFF) != 0 || (suspended & SIM_ON) != 0 ? person : 0;
    to->possible |= sends_on && may_send(person, origin) ? SIM_OUTSIDE : 0;
    if (sends_on && may_get_back(person, origin)) {
        to->is_certain = false;
        to->possible |= person;
    }
    to->addressed |= person;
    to->forwarders |= sends_on ? person : 0;
}

/* Reports whether an `alias remove` has certainly undone ADDED before ORIGIN. */
static bool is_undone(const struct sim_effect *added, const struct sim_event *origin)
{
    for (size_t i = 0; i < sim_history.effects.count; i++) {
        const struct sim_effect *effect = &sim_history.effects.items[i];
        const struct sim_event *event = effect->event;
        if (effect->variable == SIM_TARGET_OF && effect->value == SIM_OFF && event->outcome == SIM_DONE &&
            strcmp(effect->key, added->key) == 0 && strcmp(event->name, added->event->name) == 0 &&
            sim_is_before(added->event, event) && event->in_force <= origin->start) {
            return true;
        }
    }
    return false;
}

/* The target of an alias may be the alias that a rename has left. Returns the people whom that stood for when ADDED was made. */
static sim_set people_behind(const struct sim_effect *added, const struct sim_event *origin)
{
    const struct sim_event *event = added->event;
    sim_set people = 0;
    if (added->value != SIM_ON || !event->may_name_nobody || strcmp(event->name, added->key) == 0 ||
        event->start > (origin->outcome == SIM_UNKNOWN ? origin->in_force : origin->end) ||
        is_undone(added, origin)) {
        return 0;
    }
    for (sim_set left = ~(SIM_NOBODY | SIM_OUTSIDE); left != 0;) {
        const sim_set person = sim_take(&left);
        people |= (sim_values(SIM_TARGET_OF, event->name, person, event) & SIM_ON) != 0 ? person : 0;
    }
    return people;
}

static void add_address(struct sim_recipients *to, const char *name, const struct sim_event *origin)
{
    const sim_set holders = sim_values(SIM_HOLDER, name, 0, origin);
    sim_set targets = 0;
    sim_set indirect = 0;
    to->is_certain &= sim_is_one(holders);
    for (size_t i = 0; i < sim_history.effects.count; i++) {
        const struct sim_effect *effect = &sim_history.effects.items[i];
        const struct sim_event *event = effect->event;
        if (effect->variable != SIM_TARGET_OF || strcmp(effect->key, name) != 0 ||
            event->outcome == SIM_REFUSED) {
            continue;
        }
        targets |= event->people;
        indirect |= people_behind(effect, origin);
    }
    for (sim_set left = (holders | targets | indirect) & ~SIM_NOBODY; left != 0;) {
        const sim_set person = sim_take(&left);
        const sim_set is_target =
            (holders & person) != 0 ? SIM_ON : sim_values(SIM_TARGET_OF, name, person, origin);
        if (is_target != SIM_OFF || (indirect & person) != 0) {
            to->is_certain &= is_target == SIM_ON && (holders == person || holders == SIM_NOBODY);
            add_person(to, person, origin);
        }
    }
}

struct sim_recipients sim_recipients_of(const struct sim_event *origin)
{
    struct sim_recipients to = {.is_certain = true};
    if (origin->kind == SIM_DELIVERY) {
        add_address(&to, origin->name, origin);
        if (origin->second_name != NULL) {
            add_address(&to, origin->second_name, origin);
        }
    } else {
        to.possible = origin->kind == SIM_APPEND ? origin->people : SIM_OUTSIDE;
        to.is_certain = sim_is_one(to.possible);
    }
    return to;
}

/* ---- What people did to a message ---- */

static bool has_item(const struct sim_event *listing, unsigned message, bool is_notice)
{
    for (size_t i = 0; i < listing->items.count; i++) {
        if (listing->items.items[i].message == message && listing->items.items[i].is_notice == is_notice) {
            return true;
        }
    }
    return false;
}

static bool may_have_happened(const struct sim_event *event, enum sim_event_kind kind, sim_set people)
{
    return event->kind == kind && event->outcome != SIM_REFUSED && (event->people & people) != 0;
}

/* A copy without a message stands for all messages. */
static bool is_copy_of(const struct sim_event *event, const struct sim_event *origin, sim_set people)
{
    return may_have_happened(event, SIM_COPY, people) &&
           (event->message == origin->message || (event->message == 0 && event->in_force > origin->start));
}

static bool was_copied(const struct sim_event *origin, sim_set people, const struct sim_event *listing)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL && event->start < listing->end; i++) {
        if (is_copy_of(event, origin, people)) {
            return true;
        }
    }
    return false;
}

/* DELETION has the items that its client saw in the folder just before. It also takes whatever was on its way there.
 * During a fault, IMAP shows no mail that still lacks its UID. In profile lwt, it also holds some back after a fault. */
static bool may_take(const struct sim_event *deletion, const struct sim_event *origin, sim_set people)
{
    const int64_t until = deletion->outcome == SIM_DONE ? deletion->end : deletion->in_force;
    bool takes = has_item(deletion, origin->message, false) || has_item(deletion, origin->message, true);
    const bool may_hide = !deletion->is_calm ||
                          (sim_has_profile("lwt") && deletion->calm_since > deletion->start - SIM_HOLD_BACK);
    const struct sim_event *event;
    for (size_t i = 0; !takes && (event = sim_event_at(i)) != NULL && event->start <= until; i++) {
        takes = (event->in_force > deletion->start || may_hide) &&
                (event == origin || is_copy_of(event, origin, people) ||
                 may_have_happened(event, SIM_FOLDER_RENAME, people));
    }
    return takes;
}

static bool may_be_deleted(const struct sim_event *origin, sim_set people, const struct sim_event *now)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        if ((may_have_happened(event, SIM_DELETION, people) && event->message == origin->message) ||
            (may_have_happened(event, SIM_FOLDER_DELETION, people) && may_take(event, origin, people))) {
            return true;
        }
    }
    for (sim_set left = people; left != 0;) {
        if (sim_values(SIM_EXISTS, "", sim_take(&left), now) != SIM_ON) {
            return true;
        }
    }
    return false;
}

/* ---- What was seen ---- */

/* A folder can be renamed after its messages were listed for DELETION, which then meets a new folder of that name. */
static bool may_be_replaced(const struct sim_event *deletion)
{
    const struct sim_event *event;
    unsigned renames = 0;
    unsigned others = 0;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        if (event->outcome != SIM_REFUSED && event->start < deletion->end &&
            event->in_force > deletion->start) {
            renames += event->kind == SIM_FOLDER_RENAME && (event->people & deletion->people) != 0 ? 1 : 0;
            others += event->kind == SIM_DELIVERY ||
                              (event->action != NULL && strcmp(event->action, "create-folder") == 0)
                          ? 1
                          : 0;
        }
    }
    return renames > 0 && renames + others > 1;
}

static void judge_shown_again(const struct sim_event *listing, const struct sim_event *origin)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        const bool has_deleted = event->kind == SIM_DELETION
                                     ? event->message == origin->message
                                     : event->kind == SIM_FOLDER_DELETION &&
                                           has_item(event, origin->message, false) && !may_be_replaced(event);
        if (has_deleted && event->people == listing->people &&
            sim_is_visible(event, listing, listing->start) && !was_copied(origin, listing->people, listing)) {
            sim_violation(listing->is_audit ? "deleted-mail-returns" : "deleted-mail-listed", listing->people,
                          "%s on %c has m%u after `%s` on %c", listing->text, 'a' + listing->server,
                          origin->message, event->text, 'a' + event->server);
        }
    }
}

static void judge_item(const struct sim_event *listing, const struct sim_item *item)
{
    if (item->is_damaged) {
        sim_violation("mail-damaged", listing->people, "%s on %c: message %s is not what was sent",
                      listing->text, 'a' + listing->server, item->id);
    }
    if (item->message == 0) {
        return;
    }
    struct sim_event *origin = sim_origin_of(item->message);
    const struct sim_recipients to = sim_recipients_of(origin);
    const sim_set entitled = to.possible | (item->is_notice ? origin->people : 0);
    if ((entitled & listing->people) == 0 && (entitled & sim_history.excused) == 0) {
        const bool is_heir =
            sim_is_one(listing->people) && sim_values(SIM_EXISTS, "", listing->people, origin) == SIM_OFF;
        origin->has_strayed |=
            sim_violation(is_heir ? "mail-inherited" : "mail-misdelivered",
                          listing->people | (entitled & ~SIM_OUTSIDE),
                          "%s on %c has m%u, which was for someone else (`%s` on %c)", listing->text,
                          'a' + listing->server, item->message, origin->text, 'a' + origin->server) &&
            !is_heir;
    }
    if (item->is_notice) {
        return;
    }
    if (origin->outcome == SIM_REFUSED) {
        sim_violation("refusal-had-effect", listing->people, "%s has m%u, which was refused: %s",
                      listing->text, item->message, origin->reply);
    }
    if (sim_is_one(listing->people) && to.is_certain) {
        judge_shown_again(listing, origin);
    }
}

static void judge_delivery(const struct sim_event *origin, struct sim_recipients to)
{
    const sim_set holder = sim_values(SIM_HOLDER, origin->name, 0, origin);
    if (origin->outcome == SIM_REFUSED && !origin->is_abandoned && to.is_certain && to.possible != 0) {
        sim_violation("mail-refused", to.possible & ~SIM_OUTSIDE, "`%s` on %c: %s", origin->text,
                      'a' + origin->server, origin->reply);
    }
    if (origin->outcome == SIM_DONE && to.possible == 0) {
        sim_violation("accepted-for-nobody", 0,
                      "`%s` on %c is accepted, although the address leads to nobody", origin->text,
                      'a' + origin->server);
    }
    if (origin->outcome == SIM_DONE && origin->is_spam && sim_is_one(holder) && holder == to.possible &&
        sim_values(SIM_BLOCKS, "", holder, origin) == SIM_ON) {
        sim_violation("blocked-sender-accepted", holder, "`%s` on %c is accepted", origin->text,
                      'a' + origin->server);
    }
}

/* ---- What the audit found ---- */

struct sighting {
    bool is_unsure;                /* one of the accounts may be another person's */
    const struct sim_event *audit; /* any of its listings; NULL: the person has none */
    unsigned copies;
    bool is_in_inbox;
    bool has_notice;
};

/* The audit compares servers and protocols, so one of each is enough here. */
static struct sighting look_for(unsigned message, sim_set person, int64_t audit_start)
{
    struct sighting found = {0};
    const struct sim_event *listing;
    for (size_t i = 0; (listing = sim_event_at(i)) != NULL; i++) {
        if (listing->kind != SIM_LISTING || listing->start < audit_start || listing->server != 0 ||
            (listing->people & person) == 0 || strcmp(listing->key, sim_has_imap() ? "imap" : "jmap") != 0) {
            continue;
        }
        if (found.audit != NULL && found.audit->source == listing->source &&
            strcmp(found.audit->folder, listing->folder) == 0) {
            continue; /* a survey lists a folder again if a view differs */
        }
        found.audit = listing;
        found.is_unsure |= listing->people != person;
        found.has_notice |= has_item(listing, message, true);
        for (size_t k = 0; k < listing->items.count; k++) {
            if (listing->items.items[k].message == message && !listing->items.items[k].is_notice) {
                found.copies++;
                found.is_in_inbox |= strcmp(listing->folder, "INBOX") == 0;
            }
        }
    }
    return found;
}

static void judge_only_copy(const struct sim_event *origin, sim_set person, struct sighting found)
{
    if (found.copies > 1) {
        sim_violation("mail-duplicated", person, "%s has m%u %u times", found.audit->source->name,
                      origin->message, found.copies);
    }
    if (origin->kind == SIM_DELIVERY && found.is_in_inbox && origin->is_calm &&
        sim_values(SIM_FILES, "", person, origin) == SIM_ON) {
        sim_violation("script-ignored", person, "`%s` on %c went to INBOX", origin->text,
                      'a' + origin->server);
    }
}

/* A closed mailbox gets no bounce, so the failed mail is held for the operator. */
static bool may_have_closed(const struct sim_event *origin)
{
    const struct sim_event since = {.start = origin->start, .end = INT64_MAX / 2, .server = origin->server};
    return sim_values(SIM_CLOSED, "", origin->people, &since) != SIM_OFF;
}

/* RECIPIENT is empty for any. */
static bool has_arrived(const struct sim_event *origin, struct ph_bytes recipient)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        if (event->kind == SIM_ARRIVAL && event->message == origin->message && !event->is_notice &&
            (recipient.len == 0 || ph_bytes_has_word(ph_bytes_str(event->recipients), recipient))) {
            return true;
        }
    }
    return false;
}

/* The relay refuses only gone. Mail for others bounces when it expires. */
static bool may_bounce(const struct sim_event *origin, struct ph_bytes recipient, int64_t now)
{
    return ph_bytes_has_word(PH_BYTES("gone"), recipient) || now > origin->start + QUEUE_LIFETIME;
}

/* A folder deletion takes a bounce that it has not listed, if the relay causes one just then. */
static bool may_take_new_bounce(const struct sim_event *deletion)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL && event->start <= deletion->in_force; i++) {
        if (event->kind == SIM_RELAY_REFUSAL && event->in_force > deletion->start) {
            return true;
        }
    }
    return !deletion->is_calm;
}

/* Reports whether the sender has the bounce, or may have had it. */
static bool is_returned(const struct sim_event *origin, const struct sim_event *now, int64_t audit_start)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        if (may_have_happened(event, SIM_FOLDER_DELETION, origin->people) &&
            event->in_force > origin->start && may_take_new_bounce(event)) {
            return true;
        }
        if (event->kind == SIM_ARRIVAL && event->is_notice && event->message == origin->message &&
            sim_values(SIM_FORWARDS, "", origin->people, event) != SIM_OFF) {
            return true;
        }
    }
    const struct sighting found = look_for(origin->message, origin->people, audit_start);
    return found.audit == NULL || found.has_notice || may_be_deleted(origin, origin->people, now) ||
           !sim_is_one(origin->people) || sim_values(SIM_FORWARDS, "", origin->people, origin) != SIM_OFF ||
           may_have_closed(origin);
}

/* Reports whether the relay got the message for each recipient, its sender was told, or an administrator may have deleted it. */
static bool is_settled_outside(const struct sim_event *origin, const struct sim_event *now,
                               int64_t audit_start)
{
    /* A forward expires while its destination is paused, and so may the bounce to the stranger. */
    const struct sim_event expiry = {.start = origin->start + QUEUE_LIFETIME,
                                     .end = origin->start + QUEUE_LIFETIME};
    bool is_settled = origin->kind == SIM_SUBMISSION_TO_OUTSIDE || has_arrived(origin, PH_BYTES("")) ||
                      (audit_start > expiry.start && sim_values(SIM_SETTING, "pause", 0, &expiry) != SIM_OFF);
    for (struct ph_bytes rest = ph_bytes_str(origin->recipients != NULL ? origin->recipients : "");
         rest.len > 0;) {
        const struct ph_bytes recipient = ph_bytes_next_word(&rest);
        is_settled &= has_arrived(origin, recipient) ||
                      (may_bounce(origin, recipient, audit_start) && is_returned(origin, now, audit_start));
    }
    return is_settled || sim_may_be_dequeued(origin);
}

static void judge_fate(const struct sim_event *origin, struct sim_recipients to, int64_t audit_start)
{
    const struct sim_event now = {.start = audit_start, .end = audit_start};
    sim_set missing = 0;
    for (sim_set left = to.possible & ~SIM_OUTSIDE; left != 0;) {
        const sim_set person = sim_take(&left);
        const struct sighting found = look_for(origin->message, person, audit_start);
        if (to.is_certain && origin->outcome != SIM_REFUSED && !origin->has_strayed) {
            sim_judge_places(origin, person);
        }
        missing |=
            found.audit != NULL && found.copies == 0 && !may_be_deleted(origin, person, &now) ? person : 0;
        if (found.copies > 0 && to.is_certain && !found.is_unsure &&
            !was_copied(origin, person, found.audit)) {
            judge_only_copy(origin, person, found);
        }
    }
    missing |=
        (to.possible & SIM_OUTSIDE) != 0 && !is_settled_outside(origin, &now, audit_start) ? SIM_OUTSIDE : 0;
    if (origin->outcome != SIM_DONE || origin->has_strayed || missing == 0 ||
        !(to.is_certain || missing == to.possible)) {
        return;
    }
    if (missing == SIM_OUTSIDE) {
        sim_violation("mail-not-sent", origin->people,
                      "`%s` on %c was accepted, and neither sent nor returned", origin->text,
                      'a' + origin->server);
    } else if (!is_settled_outside(origin, &now, audit_start) || to.is_certain) {
        sim_violation("mail-hidden", missing & ~SIM_OUTSIDE, "`%s` on %c was accepted, and is in no folder",
                      origin->text, 'a' + origin->server);
    }
}

/* A message that is passed on gets its report from the relay's side, and a suspended user sends none.
 * A report expires like any notice while its destination is paused. */
static void judge_report(const struct sim_event *origin, struct sim_recipients to)
{
    bool is_owed = origin->outcome == SIM_DONE && to.is_certain && sim_is_one(to.possible) &&
                   to.forwarders == 0 && sim_values(SIM_SUSPENDED, "", to.possible, origin) == SIM_OFF;
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        if (event->confirms == origin->message && origin->outcome == SIM_REFUSED) {
            sim_violation("refusal-had-effect", 0, "`%s` was refused, but is reported as delivered",
                          origin->text);
        }
        is_owed &= event->confirms != origin->message && !sim_starts(event->text, "destination pause");
    }
    if (is_owed && !sim_may_be_dequeued(origin)) {
        sim_violation("report-not-sent", to.possible,
                      "`%s` on %c was accepted, and its success report never came", origin->text,
                      'a' + origin->server);
    }
}

/* Only a submission keeps its sender. A forward gets an SRS address, and a notice none. */
static void judge_sender(const struct sim_event *arrival)
{
    const struct sim_event *origin = arrival->is_notice ? NULL : sim_sending_of(arrival->message);
    const bool is_right = origin == NULL ? arrival->sender[0] == '\0'
                          : origin->kind == SIM_SUBMISSION_TO_OUTSIDE
                              ? strcmp(arrival->sender, origin->sender) == 0
                              : sim_starts(arrival->sender, "SRS0=");
    if (!is_right) {
        sim_violation("sender-not-owned", 0, "%s, from <%s>", arrival->text, arrival->sender);
    }
}

static void judge_reply(const struct sim_event *arrival)
{
    const struct sim_event *origin = sim_origin_of(arrival->replies_to);
    const struct sim_event since = {.start = origin->start, .end = arrival->end, .server = origin->server};
    const sim_set addressed = sim_recipients_of(origin).addressed;
    for (sim_set left = addressed; left != 0;) {
        if (may_send(sim_take(&left), &since)) {
            return;
        }
    }
    sim_violation("owner-may-not-send", addressed, "%s, an automatic reply to `%s` on %c", arrival->text,
                  origin->text, 'a' + origin->server);
}

static void judge_arrival(const struct sim_event *arrival)
{
    struct sim_event *origin = sim_sending_of(arrival->message);
    const struct sim_recipients to = sim_recipients_of(origin);
    if ((to.possible & SIM_OUTSIDE) == 0 || origin->outcome == SIM_REFUSED) {
        const bool is_withheld = to.forwarders != 0 && origin->outcome != SIM_REFUSED;
        origin->has_strayed |=
            sim_violation(is_withheld ? "owner-may-not-send" : "mail-leaves-site", to.possible & ~SIM_OUTSIDE,
                          "%s, although `%s` on %c was %s", arrival->text, origin->text, 'a' + origin->server,
                          is_withheld ? "for a suspended user" : "not for outside");
    }
}

void sim_judge_mail(int64_t audit_start)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        for (size_t k = 0; event->kind == SIM_LISTING && k < event->items.count; k++) {
            judge_item(event, &event->items.items[k]);
        }
        if (event->kind == SIM_ARRIVAL && event->message != 0 && !event->is_notice) {
            judge_arrival(event);
        }
        if (event->kind == SIM_ARRIVAL && (event->message != 0 || event->is_notice)) {
            judge_sender(event);
        }
        if (event->kind == SIM_ARRIVAL && event->replies_to != 0) {
            judge_reply(event);
        }
    }
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        if (event->kind == SIM_DELIVERY) {
            judge_delivery(event, sim_recipients_of(event));
        }
        if (event->wants_report) {
            judge_report(event, sim_recipients_of(event));
        }
        if (event->kind == SIM_DELIVERY || event->kind == SIM_APPEND ||
            event->kind == SIM_SUBMISSION_TO_OUTSIDE) {
            judge_fate(event, sim_recipients_of(event), audit_start);
        }
    }
}
