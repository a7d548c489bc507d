/* SPDX-License-Identifier: Apache-2.0 */
/* The programs that people and administrators use. They record what they ask and are told in the history. */
#ifndef SIM_WORLD_CLIENTS_H
#define SIM_WORLD_CLIENTS_H

#include "simulation/world/history.h"

/* The name of a user in another domain is the whole address. */
static inline const char *sim_address(const char *name)
{
    return strchr(name, '@') != NULL ? name : sim_printf("%s@" SIM_DOMAIN, name);
}

/* ---- The command line ---- */

struct sim_answer {
    enum sim_outcome outcome;
    const char *error;
    json_t *items;
    json_t *result;
    const char *content;
};

/* Runs a command, whose words are separated by spaces, on SERVER. CONTENT is its standard input, or NULL. */
struct sim_answer sim_admin(unsigned server, const char *command, const char *content);
/* The same for an operation that only the admin API calls. */
struct sim_answer sim_admin_request(unsigned server, const char *operation, json_t *arguments);
/* The same for the command in EVENT's text. It ends the event. */
struct sim_answer sim_admin_event(struct sim_event *event, const char *content);
/* Returns the name for the address in the member KEY of ITEM. */
const char *sim_name_in(const json_t *item, const char *key);

/* ---- SMTP ---- */

unsigned sim_new_message(void);
/* Returns the initial response of SASL PLAIN. */
const char *sim_sasl_plain(const char *name, const char *secret);
/* Sends a new message from outside to NAME. */
const struct sim_event *sim_deliver(unsigned server, const char *name, bool is_spam);
enum sim_hangup { SIM_STAYS, SIM_HANGS_UP_IN_DATA, SIM_HANGS_UP_AFTER_DOT };
/* The same with a second recipient, who may be NULL, or from a sender that closes the connection. */
void sim_deliver_with(unsigned server, const char *name, const char *second_name, enum sim_hangup hangup);
/* Sends one from the user NAME to RECIPIENTS, who are outside and joined by +. */
void sim_submit(unsigned server, const char *name, const struct sim_event *credential,
                const char *recipients);

/* ---- IMAP, JMAP and POP3 ---- */

struct sim_folder {
    const char *name;
    const char *id;   /* of JMAP */
    json_int_t total; /* of JMAP */
};

enum sim_change_kind {
    SIM_CREATE,
    SIM_RENAME,
    SIM_DESTROY,
    SIM_ADD,
    SIM_EXPUNGE,
    SIM_MOVE,
    SIM_DUPLICATE,
    SIM_FLAG,
    SIM_UNFLAG
};

/* A change of a message applies to an item of the latest listing. */
struct sim_change {
    enum sim_change_kind kind;
    const char *folder;
    const char *target; /* a folder */
    const struct sim_item *item;
    unsigned flag; /* a row of sim_flags */
    size_t more;   /* items after ITEM, of other messages, that the same command changes */
};

/* What a synchronizing client knows: of INBOX with IMAP, and of the account with JMAP. */
struct sim_cache {
    const char *state; /* NULL: it must fetch everything */
    json_t *messages;  /* for each id, its flags and folders as a text */
};

struct sim_client {
    const struct sim_protocol *protocol;
    struct sim_event *login;
    const char *reply;          /* the latest */
    bool may_have_done_nothing; /* in the latest change */
    PH_ARRAY(struct sim_folder) folders;

    struct sim_link link;
    unsigned tag;
    const struct sim_event *selected; /* the latest listing of IMAP's selected folder */
    const char *authorization;
    const char *account;
    const char *created; /* the id from JMAP's latest /set */
};

struct sim_protocol {
    const char *name;
    enum sim_outcome (*log_in)(struct sim_client *client);
    enum sim_outcome (*list_folders)(struct sim_client *client);
    enum sim_outcome (*list)(struct sim_client *client, struct sim_event *listing);
    enum sim_outcome (*change)(struct sim_client *client, const struct sim_change *change);
    void (*close)(struct sim_client *client);
    /* Asks for the changes since the state of CACHE, and applies them. */
    enum sim_outcome (*synchronize)(struct sim_client *client, struct sim_cache *cache);
};

extern const struct sim_protocol sim_imap, sim_jmap, sim_pop3;

struct sim_response {
    const char *line;
    const char *literal; /* the first, or NULL */
};

typedef PH_ARRAY(struct sim_response) sim_responses;

/* These record no event. OUT gets the untagged responses, unless it is NULL. */
enum sim_outcome sim_imap_ask(struct sim_client *client, const char *command, sim_responses *out);
enum sim_outcome sim_pop3_ask(struct sim_client *client, const char *command);
/* Calls METHOD, and returns the arguments of its response, or NULL. ARGUMENTS are JSON members, with ' for ". */
json_t *sim_jmap_call(struct sim_client *client, const char *method, const char *arguments);
enum sim_outcome sim_jmap_set(struct sim_client *client, const char *method, const char *arguments);

/* Returns whether the login and the list of folders succeeded. Close the client in any case. */
bool sim_client_open(struct sim_client *client, const struct sim_protocol *protocol, unsigned server,
                     const char *name, const struct sim_event *credential);
void sim_client_close(struct sim_client *client);
/* Returns NULL if there is no such folder. */
const struct sim_folder *sim_client_folder(const struct sim_client *client, const char *name);
const struct sim_event *sim_client_list(struct sim_client *client, const char *folder);
/* The same, and asks for the folder's counts, searches and structures, which sim_judge_views compares with the listing. */
const struct sim_event *sim_client_survey(struct sim_client *client, const char *folder);
void sim_judge_views(void);
/* Stays in IMAP's IDLE on INBOX. sim_judge_idle checks the updates. */
void sim_client_idle(struct sim_client *client, int64_t duration);
void sim_judge_idle(void);
/* Deleting a folder lists it first. */
const struct sim_event *sim_client_change(struct sim_client *client, struct sim_change change);
/* Deletes up to COUNT of the first messages of LISTING with one QUIT of POP3. */
void sim_client_delete_oldest(struct sim_client *client, const struct sim_event *listing, size_t count);
/* Sends DELE. It records no event, because nothing is deleted before QUIT. */
bool sim_pop3_mark(struct sim_client *client, const struct sim_item *item);

/* Updates the cache that the client's protocol has for its user name. */
void sim_client_synchronize(struct sim_client *client);
/* Updates each cache of the person whom the audit has given CREDENTIAL, and compares it with the server. */
void sim_judge_caches(const char *name, const struct sim_event *credential);

#endif
