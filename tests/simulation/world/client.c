/* SPDX-License-Identifier: Apache-2.0 */
/* What a mail program does in any protocol, and the events and effects of it. */
#include "simulation/world/clients.h"

bool sim_client_open(struct sim_client *client, const struct sim_protocol *protocol, unsigned server,
                     const char *name, const struct sim_event *credential)
{
    const char *text = sim_printf("%s login of %s", protocol->name, name);
    *client = (struct sim_client){
        protocol, sim_begin((struct sim_event){SIM_LOGIN, text, .server = server, .name = name,
                                               .source = credential, .key = protocol->name})};
    const enum sim_outcome outcome = protocol->log_in(client);
    return sim_end(client->login, outcome, client->reply) && protocol->list_folders(client) == SIM_DONE;
}

void sim_client_close(struct sim_client *client)
{
    client->protocol->close(client);
    ph_array_fini(&client->folders);
}

const struct sim_folder *sim_client_folder(const struct sim_client *client, const char *name)
{
    for (size_t i = 0; i < client->folders.count; i++) {
        if (strcmp(client->folders.items[i].name, name) == 0) {
            return &client->folders.items[i];
        }
    }
    return NULL;
}

static struct sim_event *begin(const struct sim_client *client, enum sim_event_kind kind, const char *folder,
                               const char *what)
{
    const char *text = sim_printf("%s %s of %s", client->protocol->name, what, client->login->name);
    return sim_begin((struct sim_event){kind, text, .server = client->login->server, .source = client->login,
                                        .key = client->protocol->name, .folder = folder, .folder_id = ""});
}

const struct sim_event *sim_client_list(struct sim_client *client, const char *folder)
{
    struct sim_event *listing = begin(client, SIM_LISTING, folder, folder);
    const enum sim_outcome outcome = client->protocol->list(client, listing);
    (void)sim_end(listing, outcome, client->reply);
    return listing;
}

/* If two servers rename or delete one folder at once, both may succeed, and at most one of the new names stays. So may two JMAP
 * clients of one server, which name the folder by the id that they have listed. */
static void add_rival_effects(const struct sim_event *event, const struct sim_change *change)
{
    for (size_t i = 1, count = sim_history.effects.count; i < count; i++) {
        const struct sim_effect loss = sim_history.effects.items[i];
        const struct sim_effect gain = sim_history.effects.items[i - 1];
        const struct sim_event *rival = loss.event;
        if (loss.variable == SIM_FOLDER && loss.value == SIM_OFF && !loss.is_possible_only &&
            (rival->server != event->server || strcmp(event->key, sim_jmap.name) == 0) &&
            strcmp(loss.key, change->folder) == 0 &&
            (rival->end > event->source->start - SIM_GRACE || !sim_is_calm_since(rival->end))) {
            if (gain.event == rival) {
                sim_possible_effect(event, SIM_FOLDER, gain.key, SIM_OFF);
            }
            if (change->kind == SIM_RENAME) {
                sim_possible_effect(event, SIM_FOLDER, change->target, SIM_OFF);
            }
        }
    }
}

static void add_effects(struct sim_event *event, const struct sim_change *change)
{
    switch (change->kind) {
    case SIM_CREATE: sim_effect(event, SIM_FOLDER, change->folder, SIM_ON); break;
    case SIM_RENAME:
        add_rival_effects(event, change);
        sim_effect(event, SIM_FOLDER, change->target, SIM_ON);
        sim_effect(event, SIM_FOLDER, change->folder, SIM_OFF);
        break;
    case SIM_DESTROY:
        add_rival_effects(event, change);
        sim_effect(event, SIM_FOLDER, change->folder, SIM_OFF);
        break;
    /* Mail that is added to a folder while it is deleted may bring it back. */
    case SIM_ADD: sim_possible_effect(event, SIM_FOLDER, change->folder, SIM_ON); break;
    case SIM_MOVE:
    case SIM_DUPLICATE: sim_possible_effect(event, SIM_FOLDER, change->target, SIM_ON); break;
    case SIM_FLAG:
    case SIM_UNFLAG:
        event->flag = 1U << change->flag;
        event->sets_flag = change->kind == SIM_FLAG;
        break;
    case SIM_EXPUNGE: break;
    }
}

static struct sim_event *begin_change(const struct sim_client *client, const struct sim_change *change,
                                      unsigned message)
{
    static const struct {
        const char *verb;
        enum sim_event_kind kind;
    } kinds[] = {
        [SIM_CREATE] = {"create", SIM_COMMAND},
        [SIM_RENAME] = {"rename", SIM_FOLDER_RENAME},
        [SIM_DESTROY] = {"delete", SIM_FOLDER_DELETION},
        [SIM_ADD] = {"append", SIM_APPEND},
        [SIM_EXPUNGE] = {"delete", SIM_DELETION},
        [SIM_MOVE] = {"move", SIM_COPY},
        [SIM_DUPLICATE] = {"copy", SIM_COPY},
        [SIM_FLAG] = {"flag", SIM_FLAG_CHANGE},
        [SIM_UNFLAG] = {"unflag", SIM_FLAG_CHANGE},
    };
    const char *what = sim_printf(
        "%s %s%s%s%s", kinds[change->kind].verb, message != 0 ? sim_printf("m%u in ", message) : "",
        change->folder, change->target != NULL ? " to " : "", change->target != NULL ? change->target : "");
    struct sim_event *event = begin(client, kinds[change->kind].kind, change->folder, what);
    event->message = message;
    event->target = change->target;
    event->is_move = change->kind == SIM_MOVE;
    return event;
}

const struct sim_event *sim_client_change(struct sim_client *client, struct sim_change change)
{
    const struct sim_event *listing =
        change.kind == SIM_DESTROY ? sim_client_list(client, change.folder) : NULL;
    if (listing != NULL && listing->outcome != SIM_DONE) {
        return listing;
    }
    const struct sim_item added = {.message = change.kind == SIM_ADD ? sim_new_message() : 0};
    change.item = change.item != NULL ? change.item : &added;
    struct sim_event **events = ph_arena_alloc(sim_arena(), (change.more + 1) * sizeof(struct sim_event *));
    for (size_t i = 0; i <= change.more; i++) {
        events[i] = begin_change(client, &change, change.item[i].message);
        add_effects(events[i], &change);
    }
    for (size_t i = 0; listing != NULL && i < listing->items.count; i++) {
        ph_array_push(&events[0]->items, listing->items.items[i]);
    }
    events[0]->start = listing != NULL ? listing->start : events[0]->start;
    client->may_have_done_nothing = false;
    enum sim_outcome outcome = client->protocol->change(client, &change);
    if (outcome == SIM_REFUSED && (change.kind == SIM_MOVE || change.kind == SIM_DUPLICATE) &&
        strstr(client->reply, "[INUSE]") != NULL) {
        /* If the target is deleted during a COPY or MOVE, the source stays. The copy may bring the target back. */
        outcome = SIM_DONE;
        client->may_have_done_nothing = true;
    }
    for (size_t i = 0; i <= change.more; i++) {
        events[i]->is_abandoned = client->link.has_hung_up;
        events[i]->may_do_nothing = client->may_have_done_nothing;
        (void)sim_end(events[i], outcome, client->reply);
    }
    if (outcome == SIM_DONE && !client->may_have_done_nothing && events[0]->kind == SIM_COPY) {
        sim_reach(change.more > 0 ? "copy-of-several" : events[0]->is_move ? "move" : "copy");
    }
    return events[0];
}

void sim_client_delete_oldest(struct sim_client *client, const struct sim_event *listing, size_t count)
{
    PH_ARRAY(struct sim_event *) marked = {0};
    const struct sim_item *last = NULL;
    for (size_t i = 0; listing->outcome == SIM_DONE && i < listing->items.count && i < count; i++) {
        const struct sim_item *item = &listing->items.items[i];
        if (item->message == 0 || item->is_notice) {
            continue;
        }
        if (last != NULL && sim_pop3_mark(client, last)) {
            ph_array_push(&marked,
                          begin(client, SIM_DELETION, "INBOX", sim_printf("delete m%u", last->message)));
            marked.items[marked.count - 1]->message = last->message;
        }
        last = item;
    }
    if (last != NULL) {
        const struct sim_event *quit =
            sim_client_change(client, (struct sim_change){SIM_EXPUNGE, "INBOX", NULL, last});
        for (size_t i = 0; i < marked.count; i++) {
            marked.items[i]->is_abandoned = quit->is_abandoned;
            (void)sim_end(marked.items[i], quit->outcome == SIM_DONE ? SIM_DONE : SIM_UNKNOWN, quit->reply);
        }
        if (quit->outcome == SIM_DONE) {
            sim_reach(marked.count > 0 ? "pop3-deletion-of-several" : "pop3-deletion");
        }
    }
    ph_array_fini(&marked);
}
