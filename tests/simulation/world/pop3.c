/* SPDX-License-Identifier: Apache-2.0 */
/* A POP3 client. Its only change is a deletion, which ends the session. It can mark further messages before. */
#include <stdlib.h>

#include "simulation/world/clients.h"

enum sim_outcome sim_pop3_ask(struct sim_client *client, const char *command)
{
    sim_link_send(&client->link, command);
    client->reply = sim_link_line(&client->link);
    return sim_starts(client->reply, "+OK")           ? SIM_DONE
           : sim_starts(client->reply, "-ERR [AUTH]") ? SIM_REFUSED
                                                      : SIM_UNKNOWN;
}

static enum sim_outcome log_in(struct sim_client *client)
{
    const struct sim_event *login = client->login;
    if (!sim_link_open(&client->link, login->server, SIM_POP3) ||
        !sim_starts(sim_link_line(&client->link), "+OK") ||
        sim_pop3_ask(client, sim_printf("USER %s", sim_address(login->name))) != SIM_DONE) {
        return SIM_UNKNOWN;
    }
    return sim_pop3_ask(client, sim_printf("PASS %s", login->source->secret));
}

static enum sim_outcome list_folders(struct sim_client *client)
{
    ph_array_push(&client->folders, (struct sim_folder){"INBOX"});
    return SIM_DONE;
}

/* An item's `modseq` is its number in the session. */
static enum sim_outcome list(struct sim_client *client, struct sim_event *listing)
{
    const char *rest = sim_pop3_ask(client, "UIDL") == SIM_DONE ? sim_link_dotted(&client->link) : NULL;
    listing->fetched_from = listing->start;
    listing->start = client->login->start; /* the list is that of the login */
    while (rest != NULL && rest[0] != '\0') {
        char *id;
        const uint64_t number = strtoull(rest, &id, 10);
        const char *text =
            sim_pop3_ask(client, sim_printf("RETR %llu", (unsigned long long)number)) == SIM_DONE
                ? sim_link_dotted(&client->link)
                : NULL;
        if (text == NULL) {
            return SIM_UNKNOWN;
        }
        struct sim_item item = sim_identify(text);
        item.id = sim_printf("%.*s", (int)strcspn(id + 1, "\r"), id + 1);
        item.modseq = number;
        ph_array_push(&listing->items, item);
        rest = strchr(rest, '\n') + 1;
    }
    return rest != NULL ? SIM_DONE : SIM_UNKNOWN;
}

/* The pause of another server does not endanger this session's lock. */
static enum sim_outcome quit(struct sim_client *client)
{
    struct sim_event *login = client->login;
    const int64_t since = login->start - SIM_GRACE;
    const struct sim_process *process = login->process;
    if (login->quit_at == SIM_NEVER) {
        login->quit_at = sim_now();
        login->kept_lock = process == sim_server(login->server) && sim_server_is_ready(login->server) &&
                           process->paused_until <= since && sim_cassandra_incomplete_until() <= since &&
                           (sim_cassandra_disturbed_until() <= since ||
                            (sim_is_only_cut_since(since) && !sim_has_profile("lwt")));
    }
    const enum sim_outcome outcome = sim_pop3_ask(client, "QUIT");
    login->kept_lock &= login->closed_at != SIM_NEVER || outcome == SIM_DONE;
    login->closed_at = sim_now();
    return outcome;
}

bool sim_pop3_mark(struct sim_client *client, const struct sim_item *item)
{
    return sim_pop3_ask(client, sim_printf("DELE %llu", (unsigned long long)item->modseq)) == SIM_DONE;
}

static enum sim_outcome change(struct sim_client *client, const struct sim_change *what)
{
    return sim_pop3_mark(client, what->item) ? quit(client) : SIM_REFUSED;
}

static void close_link(struct sim_client *client)
{
    (void)quit(client);
    sim_link_close(&client->link);
}

const struct sim_protocol sim_pop3 = {"pop3", log_in, list_folders, list, change, close_link};
