/* SPDX-License-Identifier: Apache-2.0 */
/* What senders and users do, and what administrators do to mail. */
#include <signal.h>

#include "base/json.h"
#include "simulation/world/plan.h"

#define POLL_INTERVAL (4 * SIM_SECOND)
#define STRANDED (70 * SIM_SECOND) /* more than outbound.takeover_seconds */
#define STRAND_DELAY (3 * SIM_MS)
enum { BURST_MESSAGES = 6, BULK_MESSAGES = 70, SEVERAL_MAX = 7 };

/* ---- Sending ---- */

static void deliver(const struct sim_step *step)
{
    (void)sim_deliver(step->server, step->words[0], step->action->variant != 0);
}

static void deliver_many(const struct sim_step *step)
{
    for (int i = 0; i < step->action->variant; i++) {
        (void)sim_deliver(step->server, step->words[0], false);
    }
}

static void submit(const struct sim_step *step)
{
    const struct sim_event *credential = sim_credential(step->words[0], 0);
    if (credential != NULL) {
        sim_submit(step->server, step->words[0], credential, step->words[1]);
    }
}

static void deliver_to_two(const struct sim_step *step)
{
    const bool is_same = strcmp(step->words[0], step->words[1]) == 0;
    sim_deliver_with(step->server, step->words[0], is_same ? NULL : step->words[1], SIM_STAYS);
}

static void abandon_delivery(const struct sim_step *step)
{
    sim_deliver_with(step->server, step->words[0], NULL,
                     sim_number(step->words[1]) % 2 == 0 ? SIM_HANGS_UP_IN_DATA : SIM_HANGS_UP_AFTER_DOT);
}

/* ---- The queue ---- */

/* A message has its number in Message-ID, and a notice has it in In-Reply-To. Returns whether all could be read. */
static bool list_queue(struct sim_event *event)
{
    struct sim_answer answer = sim_admin(event->server, "queue list", NULL);
    const json_t *found = answer.items;
    for (size_t i = 0; answer.outcome == SIM_DONE && i < json_array_size(found); i++) {
        answer = sim_admin(event->server,
                           sim_printf("queue show %s", ph_json_text_or_empty(json_array_get(found, i), "id")),
                           NULL);
        const char *text =
            sim_printf("%s%s", answer.content, answer.result != NULL ? json_dumps(answer.result, 0) : "");
        for (const char *id = text; (id = strstr(id, ": <m")) != NULL; id++) {
            ph_array_push(&event->items, (struct sim_item){sim_number(id + strlen(": <m"))});
        }
    }
    return answer.outcome == SIM_DONE;
}

void sim_list_queue(unsigned server)
{
    struct sim_event *event =
        sim_begin((struct sim_event){SIM_QUEUE_LISTING, "queue list", .server = server});
    event->has_all_items = list_queue(event);
    (void)sim_end(event, event->has_all_items ? SIM_DONE : SIM_UNKNOWN, "");
}

static void look_at_queue(const struct sim_step *step)
{
    sim_list_queue(step->server);
}

static void change_queue(const struct sim_step *step)
{
    const enum sim_event_kind kind = (enum sim_event_kind)step->action->variant;
    struct sim_event *event =
        sim_begin((struct sim_event){kind, step->action->command, .server = step->server});
    event->has_all_items = kind == SIM_QUEUE_DELETION && list_queue(event);
    (void)sim_admin_event(event, NULL);
}

/* The server gets mail that stays in its queue, and is then killed or frozen until another server can take the mail over. */
static void strand_mail(const struct sim_step *step)
{
    submit(step);
    sim_sleep(sim_number(step->words[2]) * STRAND_DELAY);
    sim_disturb(step->action->variant != 0 ? sim_now() : sim_now() + STRANDED);
    (void)sim_end(sim_begin((struct sim_event){SIM_COMMAND, step->action->name, .server = step->server}),
                  SIM_DONE, "");
    if (step->action->variant != 0) {
        sim_server_stop(step->server, step->action->variant, STRANDED);
    } else if (sim_server(step->server)->paused_until < sim_now() + STRANDED) {
        sim_server(step->server)->paused_until = sim_now() + STRANDED;
    }
}

/* ---- Mail programs. The first words are the user and the protocol. ---- */

void sim_with_client(const struct sim_step *step, const struct sim_protocol *protocol, unsigned age,
                     void (*use)(struct sim_client *client, const struct sim_step *step))
{
    const struct sim_event *credential = sim_credential(step->words[0], age);
    struct sim_client client;
    if (credential == NULL) {
        return;
    }
    if (sim_client_open(&client, protocol, step->server, step->words[0], credential)) {
        use(&client, step);
    }
    sim_client_close(&client);
}

static void with_client(const struct sim_step *step, unsigned age,
                        void (*use)(struct sim_client *client, const struct sim_step *step))
{
    const char letter = step->words[1][0];
    sim_with_client(step, letter == 'i' ? &sim_imap : letter == 'j' ? &sim_jmap : &sim_pop3, age, use);
}

static void list_all(struct sim_client *client, const struct sim_step *step)
{
    for (size_t i = 0; i < client->folders.count; i++) {
        (void)(step->action->variant != 0 ? sim_client_survey
                                          : sim_client_list)(client, client->folders.items[i].name);
    }
}

static void read_mail(const struct sim_step *step)
{
    with_client(step, 0, list_all);
}

static void read_with_old_secret(const struct sim_step *step)
{
    with_client(step, 1 + sim_number(step->words[2]), list_all);
}

/* It stays for the seconds of its third word, and until what happened during faults is in force. */
static void poll_inbox(struct sim_client *client, const struct sim_step *step)
{
    const int64_t end = sim_now() + (10 + sim_number(step->words[2])) * SIM_SECOND;
    for (bool goes_on = true; goes_on; sim_sleep(POLL_INTERVAL)) {
        goes_on = sim_now() < end || !sim_is_calm_since(sim_now() - 2 * SIM_GRACE);
        goes_on &= sim_client_list(client, "INBOX")->outcome == SIM_DONE || client->reply != NULL;
    }
}

static void stay(const struct sim_step *step)
{
    with_client(step, 0, poll_inbox);
}

static void idle_with(struct sim_client *client, const struct sim_step *step)
{
    sim_client_idle(client, (15 + sim_number(step->words[1])) * SIM_SECOND);
}

static void idle(const struct sim_step *step)
{
    if (sim_has_imap()) {
        sim_with_client(step, &sim_imap, 0, idle_with);
    }
}

/* It fetches all mail again every few seconds, for the seconds of its second word. Then it deletes as many of the oldest as its third. */
static void hold_maildrop(const struct sim_step *step)
{
    const struct sim_event *credential = sim_credential(step->words[0], 0);
    struct sim_client client;
    if (credential == NULL) {
        return;
    }
    if (sim_client_open(&client, &sim_pop3, step->server, step->words[0], credential)) {
        const int64_t end = sim_now() + sim_number(step->words[1]) * SIM_SECOND;
        const struct sim_event *listing = sim_client_list(&client, "INBOX");
        while (sim_now() < end && client.reply != NULL) {
            sim_sleep(end - sim_now() < 2 * POLL_INTERVAL ? end - sim_now() : 2 * POLL_INTERVAL);
            listing = sim_client_list(&client, "INBOX");
        }
        sim_client_delete_oldest(&client, listing, sim_number(step->words[2]));
    } else if (sim_starts(client.reply, "-ERR [IN-USE]")) {
        sim_reach("maildrop-in-use");
    }
    sim_client_close(&client);
}

/* It deletes the newest message that it can identify without a download, which may not have been replicated completely. */
static void discard_with(struct sim_client *client, const struct sim_step *step)
{
    const char *lines = sim_pop3_ask(client, "UIDL") == SIM_DONE ? sim_link_dotted(&client->link) : NULL;
    (void)step;
    for (size_t i = sim_history.events.count; lines != NULL && i > 0; i--) {
        const struct sim_event *event = sim_event_at(i - 1);
        const bool has_id = event->kind == SIM_DELIVERY && sim_starts(event->reply, "250 2.0.0 Stored as ");
        const char *at = has_id ? strstr(lines, strrchr(event->reply, ' ')) : NULL;
        if (at != NULL) {
            while (at > lines && at[-1] != '\n') {
                at--;
            }
            const struct sim_item item = {event->message, .modseq = sim_number(at)};
            (void)sim_client_change(client, (struct sim_change){SIM_EXPUNGE, "INBOX", NULL, &item});
            return;
        }
    }
}

/* With a vault, such a message returns rather than go without a copy. */
static void discard(const struct sim_step *step)
{
    if (sim_settings.vault_days == 0) {
        sim_with_client(step, &sim_pop3, 0, discard_with);
    }
}

static void synchronize_with(struct sim_client *client, const struct sim_step *step)
{
    (void)step;
    sim_client_synchronize(client);
}

static void synchronize(const struct sim_step *step)
{
    with_client(step, 0, synchronize_with);
}

static void change_folder_with(struct sim_client *client, const struct sim_step *step)
{
    if (step->words[3] == NULL || strcmp(step->words[2], step->words[3]) != 0) {
        (void)sim_client_change(client, (struct sim_change){(enum sim_change_kind)step->action->variant,
                                                            step->words[2], step->words[3]});
    }
}

static void change_folder(const struct sim_step *step)
{
    with_client(step, 0, change_folder_with);
}

/* Returns how many of the items after ITEM can join its change. */
static size_t count_more(const struct sim_event *listing, const struct sim_item *item)
{
    size_t more = 0;
    for (; more < SEVERAL_MAX && item + more + 1 < listing->items.items + listing->items.count; more++) {
        const struct sim_item *next = &item[more + 1];
        for (size_t i = 0; i <= more; i++) {
            if (next->message == 0 || next->is_notice || next->message == item[i].message) {
                return more;
            }
        }
    }
    return more;
}

/* The third word chooses among the messages of all folders, the newest first. A fourth is the target or the flag. */
static void change_message_with(struct sim_client *client, const struct sim_step *step)
{
    const bool names_flag = step->action->words[3] == 'B';
    const char *target = names_flag ? NULL : step->words[3];
    unsigned flag = 0;
    while (names_flag && strcmp(sim_flags[flag].word, step->words[3]) != 0) {
        flag++;
    }
    const unsigned choice = sim_number(step->words[2]);
    for (size_t i = 0; i < client->folders.count; i++) {
        const char *folder = client->folders.items[(i + choice) % client->folders.count].name;
        const struct sim_event *listing = sim_client_list(client, folder);
        const size_t count = listing->outcome == SIM_DONE ? listing->items.count : 0;
        const bool is_several = strstr(step->action->name, "-several") != NULL;
        const struct sim_item *item =
            count == 0
                ? NULL
                : &listing->items
                       .items[is_several ? choice / 2 * count / 3 % count : count - 1 - choice / 2 % count];
        if (item != NULL && item->message != 0 && !item->is_notice &&
            (target == NULL || strcmp(target, folder) != 0)) {
            enum sim_change_kind kind = (enum sim_change_kind)step->action->variant;
            kind = kind == SIM_FLAG && (item->flags & 1U << flag) != 0 ? SIM_UNFLAG : kind;
            if (sim_starts(step->action->name, "abandon-")) { /* a deletion takes two commands */
                client->link.hangs_up_after = kind == SIM_EXPUNGE ? 1 + choice % 2 : 1;
            }
            (void)sim_client_change(client, (struct sim_change){kind, folder, target, item, flag,
                                                                is_several ? count_more(listing, item) : 0});
            return;
        }
    }
}

static void change_message(const struct sim_step *step)
{
    with_client(step, 0, change_message_with);
}

/* ---- Administrators ---- */

static struct sim_event *begin_command(const struct sim_step *step, enum sim_event_kind kind,
                                       const char *argument)
{
    const char *text = sim_printf("%s %s%s%s", step->action->command, sim_address(step->words[0]),
                                  argument[0] != '\0' ? " " : "", argument);
    return sim_begin((struct sim_event){kind, text, .server = step->server, .name = step->words[0]});
}

static void create_as_admin(const struct sim_step *step)
{
    struct sim_event *event = begin_command(step, SIM_COMMAND, step->words[1]);
    sim_effect(event, SIM_FOLDER, step->words[1], SIM_ON);
    (void)sim_admin_event(event, NULL);
}

/* Returns whether all of the listing of FOLDER could be read. */
static bool list_as_admin(const struct sim_step *step, const char *folder, struct sim_event *out_listing)
{
    const char *where = sim_printf("%s --mailbox %s", sim_address(step->words[0]), folder);
    struct sim_answer answer = sim_admin(step->server, sim_printf("message list %s", where), NULL);
    const json_t *found = answer.items;
    for (size_t i = 0; answer.outcome == SIM_DONE && i < json_array_size(found); i++) {
        const char *id = ph_json_text_or_empty(json_array_get(found, i), "id");
        answer = sim_admin(step->server, sim_printf("message show %s %s", where, id), NULL);
        struct sim_item item = sim_identify(answer.content);
        item.id = id;
        ph_array_push(&out_listing->items, item);
    }
    return answer.outcome == SIM_DONE;
}

static void empty_as_admin(const struct sim_step *step)
{
    struct sim_event listing = {.start = sim_now()};
    if (list_as_admin(step, step->words[1], &listing)) {
        struct sim_event *event = begin_command(step, SIM_FOLDER_DELETION, step->words[1]);
        event->start = listing.start;
        event->items = listing.items;
        event->folder = step->words[1];
        if (step->action->variant != 0) {
            sim_effect(event, SIM_FOLDER, step->words[1], SIM_OFF);
        }
        (void)sim_admin_event(event, NULL);
    }
}

static void change_as_admin(const struct sim_step *step, enum sim_event_kind kind, struct sim_item item)
{
    if (item.message != 0 && !item.is_notice) {
        struct sim_event *event = begin_command(step, kind, sim_printf("%s --mailbox INBOX", item.id));
        event->message = item.message;
        event->folder = kind == SIM_DELETION ? "INBOX" : NULL;
        (void)sim_admin_event(event, NULL);
    }
}

static void delete_as_admin(const struct sim_step *step)
{
    struct sim_event listing = {0};
    if (list_as_admin(step, "INBOX", &listing) && listing.items.count > 0) {
        change_as_admin(step, SIM_DELETION, listing.items.items[0]);
    }
    ph_array_fini(&listing.items);
}

static void restore_as_admin(const struct sim_step *step)
{
    const json_t *first = json_array_get(
        sim_admin(step->server, sim_printf("deleted list %s", sim_address(step->words[0])), NULL).items, 0);
    struct sim_item item = sim_identify_subject(ph_json_text(first, "subject"));
    item.id = ph_json_text_or_empty(first, "id");
    change_as_admin(step, SIM_COPY, item);
}

/* It may move any message. */
static void apply_script(const struct sim_step *step)
{
    struct sim_event *event = begin_command(step, SIM_COPY, "");
    sim_possible_effect(event, SIM_FOLDER, "Lists", SIM_ON);
    (void)sim_admin_event(event, NULL);
}

static const struct sim_action actions[] = {
    {"deliver", "a", SIM_MAIL, 40, deliver},
    {"deliver-burst", "a", SIM_MAIL, 2, deliver_many, .variant = BURST_MESSAGES},
    {"deliver-to-two", "aa", SIM_MAIL, 4, deliver_to_two},
    {"abandon-delivery", "an", SIM_MAIL, 2, abandon_delivery},
    {"read", "uq", SIM_MAIL, 10, read_mail},
    {"survey", "uq", SIM_MAIL, 6, read_mail, .variant = true},
    {"idle", "us", SIM_MAIL, 3, idle},
    {"deliver-spam", "u", SIM_ROUTING, 10, deliver, .variant = true},

    {"stay", "ups", SIM_ACCESS, 12, stay},
    {"read-with-old-secret", "uqn", SIM_ACCESS, 10, read_with_old_secret},

    {"watch", "ups", SIM_MESSAGES, 6, stay},
    {"delete", "uqn", SIM_MESSAGES, 14, change_message, .variant = SIM_EXPUNGE},
    {"move", "upni", SIM_MESSAGES, 10, change_message, .variant = SIM_MOVE},
    {"copy", "upni", SIM_MESSAGES, 5, change_message, .variant = SIM_DUPLICATE},
    {"flag", "upn", SIM_MESSAGES, 14, change_message, .variant = SIM_FLAG},
    {"mark", "upnB", SIM_MESSAGES, 10, change_message, .variant = SIM_FLAG},
    {"delete-several", "upn", SIM_MESSAGES, 4, change_message, .variant = SIM_EXPUNGE},
    {"move-several", "upni", SIM_MESSAGES, 5, change_message, .variant = SIM_MOVE},
    {"copy-several", "upni", SIM_MESSAGES, 4, change_message, .variant = SIM_DUPLICATE},
    {"mark-several", "upnB", SIM_MESSAGES, 4, change_message, .variant = SIM_FLAG},
    {"discard", "u", SIM_MESSAGES, 3, discard},
    {"fetch", "uCD", SIM_MESSAGES, 6, hold_maildrop},
    {"sync", "up", SIM_MESSAGES, 12, synchronize},
    {"abandon-delete", "uqn", SIM_MESSAGES, 2, change_message, .variant = SIM_EXPUNGE},
    {"abandon-move", "upni", SIM_MESSAGES, 2, change_message, .variant = SIM_MOVE},
    {"append", "upi", SIM_MESSAGES, 6, change_folder, .variant = SIM_ADD},
    {"add-folder", "upf", SIM_MESSAGES, 4, change_folder, .variant = SIM_CREATE},
    {"admin-delete", "u", SIM_MESSAGES, 2, delete_as_admin, "message delete"},
    {"admin-restore", "u", SIM_MESSAGES, 3, restore_as_admin, "deleted restore"},
    {"admin-clear", "ui", SIM_MESSAGES, 1, empty_as_admin, "mailbox clear"},
    {"deliver-bulk", "u", SIM_UPKEEP, 1, deliver_many, .variant = BULK_MESSAGES},

    {"create-folder", "upf", SIM_FOLDERS, 10, change_folder, .variant = SIM_CREATE},
    {"rename-folder", "upfg", SIM_FOLDERS, 16, change_folder, .variant = SIM_RENAME},
    {"delete-folder", "upf", SIM_FOLDERS, 5, change_folder, .variant = SIM_DESTROY},
    {"admin-create-folder", "uf", SIM_FOLDERS, 1, create_as_admin, "mailbox create"},
    {"admin-delete-folder", "uf", SIM_FOLDERS, 1, empty_as_admin, "mailbox delete", true},
    {"apply-script", "u", SIM_FOLDERS, 1, apply_script, "sieve apply"},

    {"submit", "ur", SIM_SENDING, 20, submit},
    {"send", "uA", SIM_SENDING, 12, submit},
    {"send-and-kill", "uAn", SIM_SENDING, 0, strand_mail, .variant = SIGKILL},
    {"send-and-pause", "uAn", SIM_SENDING, 0, strand_mail},
    {"queue-list", "", SIM_SENDING, 3, look_at_queue},
    {"queue-hold", "", SIM_SENDING, 2, change_queue, "queue hold --all", SIM_COMMAND},
    {"queue-release", "", SIM_SENDING, 2, change_queue, "queue release --all", SIM_COMMAND},
    {"queue-retry", "", SIM_SENDING, 2, change_queue, "queue retry --all", SIM_COMMAND},
    {"queue-delete", "", SIM_SENDING, 1, change_queue, "queue delete --all", SIM_QUEUE_DELETION},
    {0},
};

static const struct sim_pool pools[] = {
    {'A',
     "friend busy slow mute drop friend+pal friend+gone friend+full friend+full busy+gone slow+full"}, /* see relay.c */
    {'B', "flagged seen seen answered keyword keyword"},
    {'C', "0 0 1 3 10 30"}, /* seconds in a POP3 session */
    {'D', "0 1 2 5 100"},   /* messages to delete */
    {0},
};

static const struct sim_theme themes[] = {
    {"pop3",
     "deliver deliver deliver deliver-burst deliver-burst fetch fetch fetch fetch fetch delete abandon-delete move sync cut"},
    {"moves",
     "deliver deliver add-folder add-folder move move move move-several move-several copy copy copy-several delete delete-several mark survey sync sync abandon-move"},
    {"flags", "deliver mark mark mark mark mark-several flag survey survey watch sync sync sync delete"},
    {"replication",
     "long-lag long-lag lag cut cut deliver deliver deliver deliver-burst discard discard discard read move copy mark",
     "vault_days=0"},
    {"updates", "idle idle deliver deliver deliver append delete delete survey", "notifications=1"},
    {"queue",
     "send send send send send send send submit forward deliver queue-hold queue-release queue-retry queue-retry queue-retry "
     "queue-list queue-list queue-delete jmap-submit send-and-kill send-and-pause restart",
     "servers=3"},
    {0},
};

const struct sim_area sim_mail_area = {
    .actions = actions,
    .pools = pools,
    .themes = themes,
    .paths =
        "move copy copy-of-several idle-notified idle-polled pop3-deletion pop3-deletion-of-several maildrop-in-use qresync jmap-changes "
        "second-recipient client-vanishes relay-defers-recipient relay-drops relay-stalls relay-withholds-reply sent-by-another-server"};
