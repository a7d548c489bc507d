/* SPDX-License-Identifier: Apache-2.0 */
/* An IMAP client. It keeps a folder selected between listings, and downloads each message once. */
#include <stdlib.h>

#include "simulation/world/clients.h"

static enum sim_outcome outcome_of(const char *status)
{
    static const char *const refusals[] = {"AUTHENTICATIONFAILED",
                                           "AUTHORIZATIONFAILED",
                                           "CONTACTADMIN",
                                           "ALREADYEXISTS",
                                           "NONEXISTENT",
                                           "TRYCREATE",
                                           "CANNOT",
                                           "NOPERM",
                                           "HASCHILDREN",
                                           "INUSE",
                                           "OVERQUOTA",
                                           "LIMIT"};
    for (size_t i = 0; i < sizeof refusals / sizeof refusals[0]; i++) {
        if (sim_starts(status, "NO [") && sim_starts(status + strlen("NO ["), refusals[i])) {
            return SIM_REFUSED;
        }
    }
    if (sim_starts(status, "BAD")) {
        sim_violation("request-misunderstood", 0, "IMAP: %s", status);
    }
    return sim_starts(status, "OK") ? SIM_DONE : SIM_UNKNOWN;
}

enum sim_outcome sim_imap_ask(struct sim_client *client, const char *command, sim_responses *out)
{
    const char *tag = sim_printf("t%u ", ++client->tag);
    sim_link_send(&client->link, sim_printf("%s%s", tag, command));
    const char *line;
    while ((line = sim_link_line(&client->link)) != NULL && !sim_starts(line, tag)) {
        struct sim_response response = {line};
        if (line[0] != '\0' && line[strlen(line) - 1] == '}') {
            response.literal = sim_link_bytes(&client->link, strtoul(strrchr(line, '{') + 1, NULL, 10));
        }
        if (out != NULL) {
            ph_array_push(out, response);
        }
    }
    client->reply = line != NULL ? line + strlen(tag) : NULL;
    return outcome_of(client->reply);
}

/* Sets *OUT_NUMBER if LINE has PREFIX. */
static void find_number(const char *line, const char *prefix, uint64_t *out_number)
{
    const char *found = strstr(line, prefix);
    *out_number = found != NULL ? strtoull(found + strlen(prefix), NULL, 10) : *out_number;
}

static unsigned flags_in(const char *line)
{
    unsigned flags = 0;
    for (unsigned i = 0; i < SIM_FLAG_COUNT; i++) {
        flags |= strcasestr(line, sim_flags[i].imap) != NULL ? 1U << i : 0;
    }
    return flags;
}

static enum sim_outcome log_in(struct sim_client *client)
{
    const struct sim_event *login = client->login;
    if (!sim_link_open(&client->link, login->server, SIM_IMAP) ||
        !sim_starts(sim_link_line(&client->link), "* OK")) {
        return SIM_UNKNOWN;
    }
    return sim_imap_ask(client, sim_printf("LOGIN %s %s", sim_address(login->name), login->source->secret),
                        NULL);
}

static enum sim_outcome list_folders(struct sim_client *client)
{
    sim_responses found = {0};
    const enum sim_outcome outcome = sim_imap_ask(client, "LIST \"\" %", &found);
    for (size_t i = 0; i < found.count; i++) {
        const char *line = found.items[i].line;
        const char *name = sim_starts(line, "* LIST ") && strcasestr(line, "\\Noselect") == NULL
                               ? strstr(line, "\" ")
                               : NULL;
        if (name != NULL) {
            name += name[2] == '"' ? 3 : 2;
            ph_array_push(&client->folders,
                          (struct sim_folder){sim_printf("%.*s", (int)strcspn(name, "\""), name)});
        }
    }
    ph_array_fini(&found);
    return outcome;
}

/* Only the listing that selects has UIDNEXT and HIGHESTMODSEQ. */
static enum sim_outcome select_folder(struct sim_client *client, struct sim_event *listing)
{
    if (client->selected != NULL && strcmp(client->selected->folder, listing->folder) == 0) {
        listing->uid_validity = client->selected->uid_validity;
        listing->folder_id = client->selected->folder_id;
        listing->follows_noop = true;
        return sim_imap_ask(client, "NOOP", NULL);
    }
    sim_responses found = {0};
    client->selected = NULL;
    const enum sim_outcome outcome =
        sim_imap_ask(client, sim_printf("SELECT \"%s\" (CONDSTORE)", listing->folder), &found);
    for (size_t i = 0; i < found.count; i++) {
        const char *line = found.items[i].line;
        find_number(line, "[UIDVALIDITY ", &listing->uid_validity);
        find_number(line, "[UIDNEXT ", &listing->uid_next);
        find_number(line, "[HIGHESTMODSEQ ", &listing->highest_modseq);
        listing->folder_id = strstr(line, "[MAILBOXID ") != NULL ? line : listing->folder_id;
    }
    ph_array_fini(&found);
    return outcome;
}

static enum sim_outcome identify(struct sim_client *client, struct sim_item *item)
{
    struct sim_item content = {0};
    enum sim_outcome outcome = SIM_DONE;
    for (size_t i = 0; client->selected != NULL && i < client->selected->items.count; i++) {
        content = strcmp(client->selected->items.items[i].id, item->id) == 0
                      ? client->selected->items.items[i]
                      : content;
    }
    if (content.id == NULL) {
        sim_responses found = {0};
        outcome = sim_imap_ask(client, sim_printf("UID FETCH %s BODY.PEEK[]", item->id), &found);
        for (size_t i = 0; outcome == SIM_DONE && i < found.count; i++) {
            /* A message that was just expunged may come back empty. */
            content = found.items[i].literal != NULL && found.items[i].literal[0] != '\0'
                          ? sim_identify(found.items[i].literal)
                          : content;
        }
        ph_array_fini(&found);
    }
    item->message = content.message;
    item->is_notice = content.is_notice;
    item->is_damaged = content.is_damaged || (content.size != 0 && content.size != item->size);
    return outcome;
}

static enum sim_outcome list(struct sim_client *client, struct sim_event *listing)
{
    sim_responses found = {0};
    enum sim_outcome outcome = select_folder(client, listing);
    outcome = outcome == SIM_DONE
                  ? sim_imap_ask(client, "UID FETCH 1:* (UID FLAGS MODSEQ RFC822.SIZE)", &found)
                  : outcome;
    for (size_t i = 0; outcome == SIM_DONE && i < found.count; i++) {
        const char *line = found.items[i].line;
        uint64_t uid = 0;
        struct sim_item item = {.flags = flags_in(line), .is_marked = strstr(line, "\\Deleted") != NULL};
        find_number(line, "UID ", &uid);
        find_number(line, "MODSEQ (", &item.modseq);
        find_number(line, "RFC822.SIZE ", &item.size);
        item.id = sim_printf("%llu", (unsigned long long)uid);
        if (strstr(line, "RFC822.SIZE") != NULL) { /* the others are updates */
            outcome = identify(client, &item);
            ph_array_push(&listing->items, item);
        }
    }
    ph_array_fini(&found);
    client->selected = outcome == SIM_DONE ? listing : NULL;
    return outcome;
}

static const char *uid_set(const struct sim_change *what)
{
    const char *set = what->item->id;
    for (size_t i = 1; i <= what->more; i++) {
        set = sim_printf("%s,%s", set, what->item[i].id);
    }
    return set;
}

/* Returns how many source UIDs the COPYUID in LINE has. */
static uint64_t count_copied(const char *line)
{
    const char *code = line != NULL ? strstr(line, "OK [COPYUID ") : NULL;
    char *at = code != NULL ? strchr(code + strlen("OK [COPYUID "), ' ') : NULL;
    uint64_t count = 0;
    for (bool has_more = at != NULL; has_more; has_more = *at == ',') {
        const uint64_t first = strtoull(at + 1, &at, 10);
        count += (*at == ':' ? strtoull(at + 1, &at, 10) - first : 0) + 1;
    }
    return count;
}

/* A UID command succeeds without doing anything if the message has left the folder. */
static enum sim_outcome store(struct sim_client *client, const struct sim_change *what, const char *flags)
{
    sim_responses found = {0};
    const enum sim_outcome outcome =
        sim_imap_ask(client, sim_printf("UID STORE %s %s", uid_set(what), flags), &found);
    bool has_effect = true;
    for (size_t i = 0; i <= what->more; i++) {
        bool is_named = false;
        for (size_t k = 0; k < found.count; k++) {
            uint64_t uid = 0;
            find_number(found.items[k].line, "UID ", &uid);
            is_named |= uid == strtoull(what->item[i].id, NULL, 10);
        }
        has_effect &= is_named;
    }
    ph_array_fini(&found);
    return outcome == SIM_DONE && !has_effect ? SIM_UNKNOWN : outcome;
}

static enum sim_outcome copy(struct sim_client *client, const char *verb, const struct sim_change *what)
{
    sim_responses found = {0};
    const enum sim_outcome outcome =
        sim_imap_ask(client, sim_printf("UID %s %s \"%s\"", verb, uid_set(what), what->target), &found);
    uint64_t copied = count_copied(client->reply);
    for (size_t i = 0; i < found.count; i++) {
        copied += count_copied(found.items[i].line);
    }
    client->may_have_done_nothing = copied <= what->more;
    ph_array_fini(&found);
    return outcome;
}

static enum sim_outcome change(struct sim_client *client, const struct sim_change *what)
{
    switch (what->kind) {
    case SIM_CREATE: return sim_imap_ask(client, sim_printf("CREATE \"%s\"", what->folder), NULL);
    case SIM_RENAME:
        return sim_imap_ask(client, sim_printf("RENAME \"%s\" \"%s\"", what->folder, what->target), NULL);
    case SIM_DESTROY:
        client->selected = NULL;
        (void)sim_imap_ask(client, "UNSELECT", NULL);
        return sim_imap_ask(client, sim_printf("DELETE \"%s\"", what->folder), NULL);
    case SIM_ADD: {
        const char *text = sim_message_text(what->item->message);
        return sim_imap_ask(client,
                            sim_printf("APPEND \"%s\" {%zu+}\r\n%s", what->folder, strlen(text), text), NULL);
    }
    case SIM_EXPUNGE: {
        const enum sim_outcome outcome = store(client, what, "+FLAGS (\\Deleted)");
        return outcome == SIM_DONE ? sim_imap_ask(client, sim_printf("UID EXPUNGE %s", uid_set(what)), NULL)
                                   : outcome;
    }
    case SIM_MOVE: return copy(client, "MOVE", what);
    case SIM_DUPLICATE: return copy(client, "COPY", what);
    case SIM_FLAG: return store(client, what, sim_printf("+FLAGS (%s)", sim_flags[what->flag].imap));
    case SIM_UNFLAG: return store(client, what, sim_printf("-FLAGS (%s)", sim_flags[what->flag].imap));
    }
    return SIM_UNKNOWN;
}

/* RANGES is a set such as 1:4,7. */
static void remove_vanished(struct sim_cache *cache, const char *ranges)
{
    for (bool has_more = true; has_more;) {
        char *end;
        const uint64_t first = strtoull(ranges, &end, 10);
        const uint64_t last = *end == ':' ? strtoull(end + 1, &end, 10) : first;
        has_more = *end == ',';
        ranges = end + 1;
        const char *id;
        json_t *value;
        void *next;
        json_object_foreach_safe(cache->messages, next, id, value)
        {
            if (strtoull(id, NULL, 10) >= first && strtoull(id, NULL, 10) <= last) {
                json_object_del(cache->messages, id);
            }
        }
    }
}

/* In profile lwt, a message that was held back has a MODSEQ from before the last visit. A client finds it by its UID. */
static enum sim_outcome fetch_new(struct sim_client *client, const struct sim_cache *cache,
                                  sim_responses *out)
{
    unsigned long long last = 0;
    for (void *at = json_object_iter(cache->messages); at != NULL;
         at = json_object_iter_next(cache->messages, at)) {
        const unsigned long long uid = strtoull(json_object_iter_key(at), NULL, 10);
        last = uid > last ? uid : last;
    }
    return sim_imap_ask(client, sim_printf("UID FETCH %llu:4294967295 (UID FLAGS)", last + 1), out);
}

/* The state is the UIDVALIDITY and the HIGHESTMODSEQ. */
static enum sim_outcome synchronize(struct sim_client *client, struct sim_cache *cache)
{
    sim_responses found = {0};
    uint64_t validity = 0;
    uint64_t modseq = 0;
    const char *known = cache->state != NULL ? sim_printf(" (QRESYNC (%s))", cache->state) : "";
    enum sim_outcome outcome = sim_imap_ask(client, "ENABLE QRESYNC", NULL);
    outcome =
        outcome == SIM_DONE ? sim_imap_ask(client, sim_printf("SELECT INBOX%s", known), &found) : outcome;
    for (size_t i = 0; i < found.count; i++) {
        find_number(found.items[i].line, "[UIDVALIDITY ", &validity);
        find_number(found.items[i].line, "[HIGHESTMODSEQ ", &modseq);
    }
    if (outcome == SIM_DONE && (cache->state == NULL || strtoull(cache->state, NULL, 10) != validity)) {
        json_object_clear(cache->messages);
        outcome = sim_imap_ask(client, "UID FETCH 1:* (UID FLAGS)", &found);
    } else if (outcome == SIM_DONE) {
        sim_reach("qresync");
        outcome = sim_has_profile("lwt") ? fetch_new(client, cache, &found) : outcome;
    }
    for (size_t i = 0; i < found.count; i++) {
        const char *line = found.items[i].line;
        uint64_t uid = 0;
        find_number(line, "UID ", &uid);
        if (sim_starts(line, "* VANISHED ")) {
            remove_vanished(cache, strrchr(line, ' ') + 1);
        } else if (strstr(line, " FETCH (") != NULL && strstr(line, "FLAGS (") != NULL && uid != 0) {
            json_object_set_new(cache->messages, sim_printf("%llu", (unsigned long long)uid),
                                json_string(sim_printf("flags %x", flags_in(line))));
        }
    }
    ph_array_fini(&found);
    cache->state = modseq != 0
                       ? sim_printf("%llu %llu", (unsigned long long)validity, (unsigned long long)modseq)
                       : NULL;
    return outcome;
}

static void close_link(struct sim_client *client)
{
    sim_link_close(&client->link);
}

const struct sim_protocol sim_imap = {"imap", log_in, list_folders, list, change, close_link, synchronize};
