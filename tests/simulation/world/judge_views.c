/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks that counts, searches, sorted pages and structures agree with the listing of the same session. They come from other rows and
 * caches. A difference counts only if nothing can have changed the folder in between.
 */
#include <stdlib.h>

#include "base/json.h"
#include "simulation/world/clients.h"

enum { FLAGGED = 1, SEEN = 2, PAGE = 3, SEARCHED_BYTES = 24 };

struct survey {
    struct sim_client *client;
    const struct sim_event *listing;
    int64_t start, end;
    const char *difference; /* the first; NULL: none */
};

static PH_ARRAY(struct survey) suspects;

/* ANSWER is NULL if the request failed. */
static void expect(struct survey *s, const char *question, const char *answer, const char *expected)
{
    if (s->difference == NULL && (answer == NULL || strcmp(answer, expected) != 0) &&
        (s->client->reply == NULL || strstr(s->client->reply, "maxConcurrentRequests") == NULL)) {
        s->difference = sim_printf("%s gives \"%.200s\", not \"%.200s\"", question,
                                   answer != NULL ? answer : s->client->reply, expected);
    }
}

static const char *number(uint64_t value)
{
    return sim_printf("%llu", (unsigned long long)value);
}

/* Returns the ids of the items whose flags in MASK are FLAGS. */
static const char *ids_with(const struct sim_event *listing, unsigned mask, unsigned flags)
{
    sim_words ids = {0};
    for (size_t i = 0; i < listing->items.count; i++) {
        if ((listing->items.items[i].flags & mask) == flags) {
            ph_array_push(&ids, listing->items.items[i].id);
        }
    }
    return sim_join_words(&ids);
}

static uint64_t count_unseen(const struct sim_event *listing)
{
    uint64_t count = 0;
    for (size_t i = 0; i < listing->items.count; i++) {
        count += (listing->items.items[i].flags & SEEN) == 0 ? 1 : 0;
    }
    return count;
}

static uint64_t total_size(const struct sim_event *listing)
{
    uint64_t size = 0;
    for (size_t i = 0; i < listing->items.count; i++) {
        size += listing->items.items[i].size;
    }
    return size;
}

/* Returns an item whose text only its copies have, or NULL. A notice may quote any. */
static const struct sim_item *choose_item(const struct sim_event *listing)
{
    for (size_t i = 0; i < listing->items.count; i++) {
        if (listing->items.items[i].message == 0 || listing->items.items[i].is_notice) {
            return NULL;
        }
    }
    return listing->items.count == 0 ? NULL
                                     : &listing->items.items[(size_t)listing->start % listing->items.count];
}

static const char *text_in(const struct sim_item *item)
{
    return sim_printf("%.*s", SEARCHED_BYTES, strstr(sim_message_text(item->message), "\r\n\r\n> ") + 6);
}

static const char *copies_of(const struct sim_event *listing, const struct sim_item *item)
{
    sim_words ids = {0};
    for (size_t i = 0; i < listing->items.count; i++) {
        if (listing->items.items[i].message == item->message) {
            ph_array_push(&ids, listing->items.items[i].id);
        }
    }
    return sim_join_words(&ids);
}

/* ---- IMAP ---- */

/* Returns the untagged responses that contain WANTED, or NULL. */
static const char *ask_imap(struct sim_client *client, const char *command, const char *wanted)
{
    sim_responses found = {0};
    const char *text = sim_imap_ask(client, command, &found) == SIM_DONE ? "" : NULL;
    for (size_t i = 0; text != NULL && i < found.count; i++) {
        text = strstr(found.items[i].line, wanted) != NULL ? sim_printf("%s%s\n", text, found.items[i].line)
                                                           : text;
    }
    ph_array_fini(&found);
    return text;
}

static const char *word_after(const char *text, const char *prefix)
{
    const char *found = text != NULL ? strstr(text, prefix) : NULL;
    return found == NULL ? text : number(strtoull(found + strlen(prefix), NULL, 10));
}

static void expect_search(struct survey *s, const char *key, const char *expected)
{
    const char *command = sim_printf("UID SEARCH %s", key);
    const char *line = ask_imap(s->client, command, "* SEARCH");
    sim_words ids = {0};
    for (char *at = line != NULL ? strpbrk(line, "123456789(") : NULL; at != NULL && *at != '(';
         at = strpbrk(at, "123456789(")) {
        ph_array_push(&ids, number(strtoull(at, &at, 10)));
    }
    expect(s, command, line != NULL ? sim_join_words(&ids) : NULL, expected);
}

/* Every STRIDEth message must have its subject in ENVELOPE, and a structure. */
static void expect_structures(struct survey *s, size_t stride)
{
    const char *set = "";
    for (size_t i = 0; i < s->listing->items.count; i += stride) {
        set = sim_printf("%s,%s", set, s->listing->items.items[i].id);
    }
    const char *command = sim_printf("UID FETCH %s (ENVELOPE BODYSTRUCTURE)", set + 1);
    const char *lines = ask_imap(s->client, command, "ENVELOPE (");
    for (size_t i = 0; i < s->listing->items.count; i += stride) {
        const char *subject = sim_printf("\"mail %u\"", s->listing->items.items[i].message);
        const char *line = lines != NULL ? sim_printf("%.*s", (int)strcspn(lines, "\n"), lines) : NULL;
        const bool is_right =
            line != NULL && strstr(line, subject) != NULL && strcasestr(line, "(\"text\" \"plain\"") != NULL;
        expect(s, command, is_right ? subject : line, subject);
        lines = is_right ? lines + strlen(line) + 1 : NULL;
    }
}

static void expect_changed_since(struct survey *s, uint64_t modseq)
{
    sim_words ids = {0};
    for (size_t i = 0; i < s->listing->items.count; i++) {
        if (s->listing->items.items[i].modseq > modseq) {
            ph_array_push(&ids, s->listing->items.items[i].id);
        }
    }
    expect_search(s, sim_printf("MODSEQ %s", number(modseq + 1)), sim_join_words(&ids));
}

static void survey_imap(struct survey *s, const char *status)
{
    const struct sim_event *listing = s->listing;
    const struct sim_item *item = choose_item(listing);
    expect(s, "STATUS MESSAGES", word_after(status, "MESSAGES "), number(listing->items.count));
    expect(s, "STATUS UNSEEN", word_after(status, "UNSEEN "), number(count_unseen(listing)));
    expect(s, "STATUS SIZE", word_after(status, "SIZE "), number(total_size(listing)));
    expect(s, "STATUS UIDVALIDITY", word_after(status, "UIDVALIDITY "), number(listing->uid_validity));
    if (listing->uid_next != 0) {
        expect(s, "STATUS UIDNEXT", word_after(status, "UIDNEXT "), number(listing->uid_next));
    }
    expect_search(s, "FLAGGED", ids_with(listing, FLAGGED, FLAGGED));
    if (item != NULL) {
        expect_search(s, sim_printf("BODY \"%s\"", text_in(item)), copies_of(listing, item));
        expect_changed_since(s, item->modseq);
        const char *preview = ask_imap(s->client, sim_printf("UID FETCH %s PREVIEW", item->id), "PREVIEW");
        expect(s, "FETCH PREVIEW",
               preview != NULL && strstr(preview, "PREVIEW \"") != NULL ? "a text" : preview, "a text");
        expect_structures(s, 1 + ((size_t)listing->end % 3));
    }
}

/* ---- JMAP ---- */

static bool add_ids(sim_words *ids, const json_t *found)
{
    for (size_t i = 0; i < json_array_size(found); i++) {
        ph_array_push(ids, json_string_value(json_array_get(found, i)));
    }
    return found != NULL;
}

/* FILTER and OPTIONS are further members, each after a comma. */
static const json_t *query(const struct survey *s, const char *filter, const char *options)
{
    const char *arguments = sim_printf("'filter':{'inMailbox':'%s'%s}%s",
                                       sim_client_folder(s->client, s->listing->folder)->id, filter, options);
    return sim_jmap_call(s->client, "Email/query", arguments);
}

static void expect_query(struct survey *s, const char *filter, const char *options, const char *expected)
{
    sim_words ids = {0};
    const bool is_done = add_ids(&ids, json_object_get(query(s, filter, options), "ids"));
    expect(s, sim_printf("Email/query%s%s", filter, options), is_done ? sim_join_words(&ids) : NULL,
           expected);
}

static void expect_pages(struct survey *s, const char *order)
{
    const size_t count = s->listing->items.count;
    const size_t page = PAGE + (count / 4);
    sim_words ids = {0};
    bool is_done = true;
    for (size_t at = 0; is_done && at <= count; at += page) {
        const char *options = sim_printf("%s,'position':%zu,'limit':%zu,'calculateTotal':%s", order, at, page,
                                         at == page ? "true" : "false");
        const json_t *answer = query(s, "", options);
        is_done = add_ids(&ids, json_object_get(answer, "ids"));
        if (is_done && at == page) {
            expect(s, "the total of Email/query", number((uint64_t)ph_json_number(answer, "total")),
                   number(count));
        }
    }
    expect(s, "the pages of Email/query", is_done ? number(ids.count) : NULL, number(count));
    expect(s, "the pages of Email/query", sim_join_words(&ids), ids_with(s->listing, 0, 0));
}

static const json_t *get_one(struct sim_client *client, const char *method, const char *id,
                             const char *properties)
{
    const char *arguments = sim_printf("'ids':['%s'],'properties':[%s]", id, properties);
    return json_array_get(json_object_get(sim_jmap_call(client, method, arguments), "list"), 0);
}

static void expect_thread(struct survey *s, const struct sim_item *item)
{
    const char *thread = ph_json_text(get_one(s->client, "Email/get", item->id, "'threadId'"), "threadId");
    const json_t *found = thread != NULL ? get_one(s->client, "Thread/get", thread, "'emailIds'") : NULL;
    const char *ids = found != NULL ? json_dumps(found, 0) : NULL;
    expect(s, "Thread/get", ids != NULL && strstr(ids, item->id) != NULL ? item->id : ids, item->id);
}

static void survey_jmap(struct survey *s)
{
    const struct sim_event *listing = s->listing;
    const struct sim_item *item = choose_item(listing);
    const json_t *counts =
        get_one(s->client, "Mailbox/get", sim_client_folder(s->client, listing->folder)->id,
                "'totalEmails','unreadEmails'");
    expect(s, "totalEmails", counts != NULL ? number((uint64_t)ph_json_number(counts, "totalEmails")) : NULL,
           number(listing->items.count));
    expect_pages(s, sim_printf(",'sort':[{'property':'receivedAt','isAscending':%s}]",
                               listing->end % 3 == 0 ? "true" : "false"));
    expect_query(s, ",'hasKeyword':'$flagged'", "", ids_with(listing, FLAGGED, FLAGGED));
    if (item != NULL) {
        expect_query(s, sim_printf(",'body':'%s'", text_in(item)), "", copies_of(listing, item));
        expect_thread(s, item);
    }
}

/* ---- POP3 ---- */

static void survey_pop3(struct survey *s)
{
    const char *reply = sim_pop3_ask(s->client, "STAT") == SIM_DONE ? s->client->reply : NULL;
    expect(s, "STAT", reply,
           sim_printf("+OK %zu %s", s->listing->items.count, number(total_size(s->listing))));
}

/* ---- All protocols ---- */

static bool has_same_items(const struct sim_event *one, const struct sim_event *other)
{
    return strcmp(ids_with(one, 0, 0), ids_with(other, 0, 0)) == 0;
}

/* Deleted mail that an outage beyond gc_grace_seconds has brought back may be missing from derived tables. */
static bool may_have_returned_mail(const struct sim_event *listing)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        if (event->may_be_undone && (event->people & listing->people) != 0) {
            return true;
        }
    }
    return false;
}

const struct sim_event *sim_client_survey(struct sim_client *client, const char *folder)
{
    struct survey s = {client, .start = sim_now()};
    const char *status =
        client->protocol == &sim_imap
            ? ask_imap(client, sim_printf("STATUS \"%s\" (MESSAGES UNSEEN SIZE UIDVALIDITY UIDNEXT)", folder),
                       "* STATUS")
            : NULL;
    s.listing = sim_client_list(client, folder);
    if (s.listing->outcome != SIM_DONE) {
        return s.listing;
    }
    if (client->protocol == &sim_imap) {
        survey_imap(&s, status);
    } else {
        (client->protocol == &sim_jmap ? survey_jmap : survey_pop3)(&s);
    }
    /* No event stands for the arrival of a notice. */
    bool is_stable = s.difference != NULL;
    for (size_t i = 0; !s.listing->is_audit && i < s.listing->items.count; i++) {
        is_stable &= !s.listing->items.items[i].is_notice;
    }
    is_stable = is_stable && !may_have_returned_mail(s.listing);
    const struct sim_event *again = is_stable ? sim_client_list(client, folder) : NULL;
    if (again != NULL && again->outcome == SIM_DONE && again->is_complete && s.listing->is_complete &&
        sim_is_calm_since(client->login->start - SIM_GRACE) && has_same_items(s.listing, again)) {
        s.end = sim_now();
        ph_array_push(&suspects, s);
    }
    return s.listing;
}

static bool may_have_changed(const struct survey *s)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL && event->start <= s->end; i++) {
        /* The client has chosen the folder from those that it read after its login. */
        const bool takes_folder = event->kind == SIM_FOLDER_DELETION || event->kind == SIM_FOLDER_RENAME;
        const int64_t since =
            takes_folder && s->listing->source != NULL ? s->listing->source->start : s->start;
        /* One server may have listed a failed delivery while another took it back. */
        const bool may_be_left =
            sim_history.has_abandoned_write && event->kind == SIM_DELIVERY && event->outcome == SIM_UNKNOWN;
        /* A reader gives the writer of an unfinished change ten seconds. */
        const bool is_awaited = event->outcome == SIM_UNKNOWN && event->end + (11 * SIM_SECOND) > since;
        if (sim_may_change_mail(event, s->listing->people) &&
            (may_be_left || is_awaited ||
             (event->in_force > since && !sim_is_visible(event, s->listing, since)))) {
            return true;
        }
    }
    return sim_may_hold_back(NULL, s->listing);
}

void sim_judge_views(void)
{
    for (size_t i = 0; i < suspects.count; i++) {
        const struct survey *s = &suspects.items[i];
        if (sim_is_one(s->listing->people) && !may_have_changed(s)) {
            sim_violation("views-disagree", s->listing->people, "%s on %c: %s", s->listing->text,
                          'a' + s->listing->server, s->difference);
        }
    }
    suspects.count = 0;
}
