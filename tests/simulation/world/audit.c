/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The end of a run. Once the site has settled, the audit reads every account in every protocol on every server, and the history is
 * judged. Then each account is used, renamed and removed, and its name goes to a new person. A week later all is read again.
 * The audit runs no repair, unless the site has `lost_row`. The servers' own weekly one has not run since the last `wait` step.
 */
#include "base/json.h"
#include "simulation/world/plan.h"
#include "simulation/world/tokens.h"

#define LONGEST_RETRY (67 * SIM_MINUTE) /* outbound.retry_max_seconds, with its jitter */
#define SETTLING (30 * SIM_MINUTE)      /* less than the hour after which servers look for due scrubs */
#define WEEK (170 * SIM_HOUR)

struct account {
    const char *name;
    const struct sim_event *credential; /* NULL: it cannot be used */
    bool is_new;                        /* the audit has added its holder */
};

typedef PH_ARRAY(struct account) accounts;

/* Reports whether EVENT has succeeded. If not, nothing more is expected of its people. */
static bool works(const struct sim_event *event)
{
    if (event->outcome != SIM_DONE) {
        sim_history_resolve();
        sim_violation("account-unusable", event->people, "`%s` on %c: %s", event->text, 'a' + event->server,
                      event->reply);
        sim_history.excused |= event->people;
    }
    return event->outcome == SIM_DONE;
}

/* ---- Names ---- */

static const char *list_users(unsigned server)
{
    sim_words names = {0};
    const struct sim_answer answer = sim_admin(server, "user list", NULL);
    if (answer.outcome != SIM_DONE) {
        sim_violation("site-unusable", 0, "`user list` on %c: %s", 'a' + server, answer.error);
    }
    for (size_t i = 0; i < json_array_size(answer.items); i++) {
        ph_array_push(&names, sim_name_in(json_array_get(answer.items, i), "user"));
    }
    return sim_join_words(&names);
}

static void judge_holders(const char *users)
{
    const struct sim_event now = {.start = sim_now(), .end = sim_now()};
    for (size_t i = 0; i < sim_history.effects.count; i++) {
        const char *name = sim_history.effects.items[i].key;
        if (sim_history.effects.items[i].variable != SIM_HOLDER) {
            continue;
        }
        const sim_set holders = sim_values(SIM_HOLDER, name, 0, &now);
        const bool exists = ph_bytes_has_word(ph_bytes_str(users), ph_bytes_str(name));
        if (exists ? holders == SIM_NOBODY : (holders & SIM_NOBODY) == 0) {
            const sim_set people = (holders & ~SIM_NOBODY) | sim_history.effects.items[i].event->people;
            sim_violation(exists ? "unexpected-user" : "user-missing", people, "`user list` %s %s",
                          exists ? "has" : "lacks", name);
            sim_history.excused |= people;
        }
    }
}

static void judge_second_names(const accounts *all)
{
    const struct sim_event now = {.start = sim_now(), .end = sim_now()};
    for (size_t i = 0; i < all->count; i++) {
        const sim_set person = sim_values(SIM_HOLDER, all->items[i].name, 0, &now);
        for (size_t k = 0; k < i && sim_is_one(person); k++) {
            if (sim_values(SIM_HOLDER, all->items[k].name, 0, &now) == person) {
                sim_violation("user-has-two-names", person, "%s and %s are one person", all->items[k].name,
                              all->items[i].name);
                sim_history.excused |= person;
            }
        }
    }
}

static void try_secrets(const char *name)
{
    const struct sim_event *previous = NULL;
    const struct sim_event *credential;
    for (unsigned age = 0; (credential = sim_credential(name, age)) != previous && age < 4; age++) {
        for (unsigned server = 0; server < sim_settings.servers; server++) {
            struct sim_client client;
            (void)sim_client_open(&client, sim_has_imap() ? &sim_imap : &sim_jmap, server, name, credential);
            sim_client_close(&client);
        }
        previous = credential;
    }
}

/* A server can be wrong for minutes after a fault, and right again when the site has settled. */
static void try_all_secrets(void)
{
    const char *tried = "";
    for (size_t i = 0; i < sim_history.effects.count; i++) {
        const struct sim_effect effect = sim_history.effects.items[i];
        if (effect.variable == SIM_HOLDER &&
            !ph_bytes_has_word(ph_bytes_str(tried), ph_bytes_str(effect.key))) {
            tried = sim_printf("%s %s", tried, effect.key);
            try_secrets(effect.key);
        }
    }
    sim_try_tokens();
}

/* A server completes an interrupted command once its claim has lapsed. That takes longer than the moments between two leaps. */
static void await_completion(void)
{
    for (size_t i = 0; i < sim_history.effects.count; i++) {
        const struct sim_effect *effect = &sim_history.effects.items[i];
        if (effect->variable == SIM_HOLDER && effect->event->outcome == SIM_UNKNOWN) {
            sim_sleep(SIM_MINUTE);
            return;
        }
    }
}

static accounts find_accounts(void)
{
    accounts found = {0};
    const char *users = list_users(0);
    for (unsigned server = 1; server < sim_settings.servers; server++) {
        const char *others = list_users(server);
        if (strcmp(users, others) != 0) {
            sim_violation("servers-disagree", 0, "the users are \"%s\" on a and \"%s\" on %c", users, others,
                          'a' + server);
        }
    }
    sim_history_resolve();
    sim_judge_accounts();
    judge_holders(users);
    for (struct ph_bytes rest = ph_bytes_str(users); rest.len > 0;) {
        ph_array_push(&found, (struct account){ph_arena_strdup(sim_arena(), ph_bytes_next_word(&rest))});
    }
    judge_second_names(&found);
    return found;
}

/* ---- Mail ---- */

struct view {
    const char *folders, *messages, *inbox;
    const char *unmarked; /* the messages without \Deleted */
    const char *flags;
    size_t count; /* of all messages */
};

static void judge_folder(const struct sim_client *client, const struct sim_folder *folder,
                         const struct sim_event *listing)
{
    for (const struct sim_folder *other = folder + 1;
         other < client->folders.items + client->folders.count && folder->id != NULL; other++) {
        if (strcmp(other->id, folder->id) == 0) {
            sim_violation("folder-has-two-names", client->login->people, "%s and %s of %s are one mailbox",
                          other->name, folder->name, client->login->name);
            sim_history.tangled |= client->login->people;
        }
    }
    if (folder->id != NULL && listing->outcome == SIM_DONE && (size_t)folder->total != listing->items.count) {
        sim_violation("count-wrong", client->login->people,
                      "%s on %c has %zu messages, but totalEmails is %lld", listing->text,
                      'a' + listing->server, listing->items.count, folder->total);
    }
}

/* A filing script creates Lists whenever mail comes. */
static void judge_folder_names(const struct sim_client *client)
{
    const sim_set person = client->login->people;
    bool has_filed = false;
    for (size_t i = 0; i < sim_history.effects.count; i++) {
        const struct sim_effect *effect = &sim_history.effects.items[i];
        has_filed |= effect->variable == SIM_FILES && (effect->event->people & person) != 0;
    }
    for (size_t i = 0; sim_is_one(person) && i < sim_history.effects.count; i++) {
        const char *name = sim_history.effects.items[i].key;
        if (sim_history.effects.items[i].variable != SIM_FOLDER || strcmp(name, "INBOX") == 0) {
            continue;
        }
        const bool exists = sim_client_folder(client, name) != NULL;
        if ((sim_values(SIM_FOLDER, name, person, client->login) & (exists ? SIM_ON : SIM_OFF)) == 0 &&
            !(exists && has_filed && strcmp(name, "Lists") == 0)) {
            const bool is_heir = exists && client->login->source->adds_person; /* the audit has added them */
            sim_violation(is_heir  ? "folder-inherited"
                          : exists ? "unexpected-folder"
                                   : "folder-missing",
                          is_heir ? 0 : person, "%s %s %s", client->login->name, exists ? "has" : "lacks",
                          name);
        }
    }
}

static bool read_account(const struct account *account, const struct sim_protocol *protocol, unsigned server,
                         struct view *out_view)
{
    sim_words words[5] = {0};
    struct sim_client client;
    bool is_usable = sim_client_open(&client, protocol, server, account->name, account->credential);
    if (!is_usable) {
        struct sim_event failure = *client.login;
        failure.outcome = SIM_UNKNOWN;
        failure.reply = client.reply != NULL ? client.reply : "no reply";
        failure.people = account->credential->people;
        (void)works(&failure);
    }
    client.login->people = account->credential->people;
    *out_view = (struct view){0};
    for (size_t i = 0; is_usable && i < client.folders.count; i++) {
        const struct sim_folder *folder = &client.folders.items[i];
        const bool is_surveyed =
            !account->is_new && (server + i + sim_settings.schedule) % sim_settings.servers == 0;
        const struct sim_event *listing =
            (is_surveyed ? sim_client_survey : sim_client_list)(&client, folder->name);
        is_usable = works(listing);
        judge_folder(&client, folder, listing);
        ph_array_push(&words[0], folder->name);
        out_view->count += listing->items.count;
        for (size_t k = 0; k < listing->items.count; k++) {
            const struct sim_item *item = &listing->items.items[k];
            const char *key = item->is_notice ? "notice" : sim_message_key(item->message);
            ph_array_push(&words[1], sim_printf("%s/%s", folder->name, key));
            if (strcmp(folder->name, "INBOX") == 0) {
                ph_array_push(&words[2], key);
            }
            if (item->flags != 0) {
                ph_array_push(&words[4], sim_printf("%s/%s!%x", folder->name, key, item->flags));
            }
            if (!item->is_marked) {
                ph_array_push(&words[3], sim_printf("%s/%s", folder->name, key));
            }
        }
    }
    if (is_usable && protocol == &sim_jmap) {
        judge_folder_names(&client);
    }
    const char **texts[] = {&out_view->folders, &out_view->messages, &out_view->inbox, &out_view->unmarked,
                            &out_view->flags};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        *texts[i] = sim_join_words(&words[i]);
    }
    sim_client_close(&client);
    return is_usable;
}

/* Returns the words of ONE that OTHER lacks. */
static const char *without(const char *one, const char *other)
{
    const char *text = "";
    for (struct ph_bytes rest = ph_bytes_str(one); rest.len > 0;) {
        const struct ph_bytes word = ph_bytes_next_word(&rest);
        text = ph_bytes_has_word(ph_bytes_str(other), word)
                   ? text
                   : sim_printf("%s %.*s", text, (int)word.len, (const char *)word.ptr);
    }
    return text[0] != '\0' ? text : " nothing";
}

static void compare(const struct account *account, const char *first, const char *other,
                    const struct sim_protocol *protocol, unsigned server)
{
    if (strcmp(first, other) != 0) {
        sim_violation(server == 0 ? "protocols-disagree" : "servers-disagree", account->credential->people,
                      "for %s, %s on %c adds%s to %s on a, and lacks%s", account->name, protocol->name,
                      'a' + server, without(other, first), sim_has_imap() ? "imap" : "jmap",
                      without(first, other));
        sim_history.tangled |= account->credential->people;
    }
}

/* An IMAP deletion starts with a STORE of \Deleted. */
static bool changes_flags(const struct sim_event *event)
{
    return event->kind == SIM_FLAG_CHANGE ||
           (event->kind == SIM_DELETION && event->key != NULL && strcmp(event->key, sim_imap.name) == 0);
}

/* The first reader of an account's counts finds an interrupted flag change, and completes it in the background. */
static void await_interrupted_flags(const struct account *account)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        if (changes_flags(event) && event->outcome == SIM_UNKNOWN &&
            (event->people & account->credential->people) != 0) {
            (void)sim_admin(0, sim_printf("quota show %s", sim_address(account->name)), NULL);
            sim_sleep(2 * SIM_SECOND);
            return;
        }
    }
}

/* The first read of an account creates its default folder, which may still be on its way to SERVER. */
static bool read_jmap(const struct account *account, unsigned server, const struct view *first,
                      struct view *out_view)
{
    if (!read_account(account, &sim_jmap, server, out_view)) {
        return false;
    }
    if (sim_settings.default_folders == 0 || server % SIM_DATACENTERS == 0 ||
        strcmp(without(first->folders, out_view->folders), " Trash") != 0) {
        return true;
    }
    sim_sleep(SIM_GRACE);
    return read_account(account, &sim_jmap, server, out_view);
}

/* A message that is marked \Deleted but not expunged is in IMAP, POP3 and the quota. JMAP must hide it (RFC 8621 section 4.1.1). */
static void audit_account(const struct account *account)
{
    struct view first = {"", "", "", "", ""};
    const char *jmap_flags = ""; /* they differ from those of IMAP if a message has copies */
    for (unsigned server = 0; server < sim_settings.servers; server++) {
        struct view jmap;
        struct view pop3;
        struct view imap = {"", "", "", "", ""};
        if (!read_jmap(account, server, &first, &jmap) || !read_account(account, &sim_pop3, server, &pop3) ||
            (sim_has_imap() && !read_account(account, &sim_imap, server, &imap))) {
            return;
        }
        const struct view *whole = sim_has_imap() ? &imap : &jmap;
        const size_t count = whole->count;
        first = server == 0 ? *whole : first;
        compare(account, first.folders, jmap.folders, &sim_jmap, server);
        compare(account, first.unmarked, jmap.messages, &sim_jmap, server);
        jmap_flags = server == 0 ? jmap.flags : jmap_flags;
        compare(account, jmap_flags, jmap.flags, &sim_jmap, server);
        compare(account, first.inbox, pop3.inbox, &sim_pop3, server);
        if (sim_has_imap()) {
            compare(account, first.folders, imap.folders, &sim_imap, server);
            compare(account, first.messages, imap.messages, &sim_imap, server);
            compare(account, first.unmarked, imap.unmarked, &sim_imap, server);
            compare(account, first.flags, imap.flags, &sim_imap, server);
        }
        const struct sim_answer quota =
            sim_admin(server, sim_printf("quota show %s", sim_address(account->name)), NULL);
        const json_int_t used = ph_json_number(
            json_array_size(quota.items) > 0 ? json_array_get(quota.items, 0) : quota.result, "messages");
        if (quota.outcome != SIM_DONE || (size_t)used != count) {
            sim_violation("quota-wrong", account->credential->people,
                          "%s has %zu messages, but the quota on %c counts %lld %s", account->name, count,
                          'a' + server, used, quota.error);
        }
        sim_audit_settings(server, account->name);
    }
}

static void audit_mail(const accounts *all)
{
    const int64_t start = sim_now();
    sim_history_resolve();
    for (size_t i = 0; i < all->count; i++) {
        if (all->items[i].credential != NULL) {
            await_interrupted_flags(&all->items[i]);
            sim_judge_caches(all->items[i].name, all->items[i].credential);
            audit_account(&all->items[i]);
        }
    }
    sim_history_resolve();
    sim_judge_accounts();
    sim_judge_listings();
    sim_judge_mail(start);
    sim_judge_views();
    sim_judge_queue();
}

/* ---- Every account can be used, renamed and removed ---- */

static void use_folders(const struct account *account, unsigned server)
{
    struct sim_client client;
    const struct sim_protocol *protocol = sim_has_imap() ? &sim_imap : &sim_jmap;
    bool is_usable = sim_client_open(&client, protocol, server, account->name, account->credential);
    for (size_t i = 0; is_usable && i < client.folders.count; i++) {
        struct sim_folder *folder = &client.folders.items[i];
        if (ph_bytes_has_word(PH_BYTES("Lists Old Work"), ph_bytes_str(folder->name))) {
            const char *renamed = sim_printf("%s2", folder->name);
            is_usable =
                works(sim_client_change(&client, (struct sim_change){SIM_RENAME, folder->name, renamed}));
            folder->name = renamed;
            is_usable =
                is_usable && works(sim_client_change(&client, (struct sim_change){SIM_DESTROY, renamed}));
        }
    }
    if (is_usable) {
        (void)works(sim_client_change(&client, (struct sim_change){SIM_ADD, "INBOX"}));
    }
    sim_client_close(&client);
}

/* Every second account keeps its name until it is removed. */
static void replace_person(struct account *account, size_t index)
{
    const unsigned server = (unsigned)(index % sim_settings.servers);
    const char *name = account->name;
    sim_release_holds(server, name);
    if (account->credential != NULL) {
        const struct sim_event *delivery = sim_deliver(server, name, false);
        (void)(delivery->outcome == SIM_REFUSED ||
               works(delivery)); /* the history shows whether a refusal is right */
        use_folders(account, server);
        const char *spare = sim_printf("former-%s", name);
        if ((index + sim_settings.schedule) % 2 == 0 && works(sim_user_rename(server, name, spare, false))) {
            name = spare;
            sim_sleep(SIM_GRACE);
        }
    }
    account->credential = NULL;
    account->is_new = true;
    if (works(sim_user_remove(server, name))) {
        const struct sim_event *added = sim_user_add(server, account->name);
        account->credential = works(added) ? added : NULL;
    }
}

/* Mail from before a lockdown needs its id. */
static void release_all(unsigned server)
{
    (void)sim_admin_event(sim_begin((struct sim_event){SIM_COMMAND, "queue release --all", .server = server}),
                          NULL);
    const json_t *held = sim_admin(server, "queue list --state held", NULL).items;
    for (size_t i = 0; i < json_array_size(held); i++) {
        (void)sim_admin(server,
                        sim_printf("queue release %s", ph_json_text_or_empty(json_array_get(held, i), "id")),
                        NULL);
    }
}

void sim_audit(void)
{
    sim_await_calm();
    sim_history.is_auditing = true;
    try_all_secrets();
    sim_judge_reported();
    sim_list_queue((unsigned)(sim_settings.schedule % sim_settings.servers));
    sim_resume_destinations();
    for (unsigned server = 0; server < 2; server++) {
        release_all(server);
    }
    await_completion();
    sim_sleep(SIM_GRACE); /* a leap would interrupt the deliveries that have just been released */
    sim_pass(SETTLING);
    /* The retry interval grows with a message's age, so mail that was paused for hours has the longest one. */
    if (sim_relay_last_deferral() != 0 || sim_was_bounce_deferred()) {
        sim_pass(LONGEST_RETRY);
    }
    try_all_secrets();
    sim_give_freed_names();
    accounts all = find_accounts();
    sim_judge_listings(); /* before the audit excuses anybody */
    sim_judge_mail(sim_now());
    sim_judge_service();
    sim_judge_views();
    sim_judge_idle();
    sim_judge_queue();
    for (size_t i = 0; i < all.count; i++) {
        struct account *account = &all.items[i];
        const struct sim_event *credential = sim_user_passwd(0, account->name);
        account->credential =
            works(credential) && works(sim_user_resume(0, account->name)) ? credential : NULL;
    }
    sim_audit_settings(0, NULL);
    sim_lose_row_and_repair();
    sim_sleep(SIM_GRACE);
    audit_mail(&all);
    for (size_t i = 0; i < all.count; i++) {
        replace_person(&all.items[i], i);
    }
    sim_sleep(SIM_GRACE);
    try_all_secrets();
    sim_pass(WEEK);
    for (size_t i = 0; i < all.count; i++) {
        if (all.items[i].credential != NULL) {
            (void)works(sim_deliver((unsigned)(i % sim_settings.servers), all.items[i].name, false));
        }
    }
    sim_sleep(SIM_GRACE);
    accounts again = find_accounts();
    audit_mail(&all);
    ph_array_fini(&again);
    ph_array_fini(&all);
    sim_judge_cleared();
    if (strcmp(sim_settings.profile, "lwt-free") == 0 &&
        sim_cassandra.conditional_requests > sim_key_row_writes()) {
        sim_violation("conditional-statement", 0, "lwt-free ran %llu conditional statements",
                      (unsigned long long)sim_cassandra.conditional_requests);
    }
    if (sim_cassandra.last_invalid != NULL) {
        sim_violation("invalid-statement", 0, "%s", sim_cassandra.last_invalid);
    }
}
