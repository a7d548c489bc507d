/* SPDX-License-Identifier: Apache-2.0 */
/* The simulated site: its settings, its servers, the relay outside, and what a run reports. Nothing here is ever freed. */
#ifndef SIM_WORLD_WORLD_H
#define SIM_WORLD_WORLD_H

#include <jansson.h>

#include "base/arena.h"
#include "base/array.h"
#include "base/buf.h"
#include "simulation/cassandra/cluster.h"

#define SIM_ADMIN_ADDRESS "127.0.0.1:8000"
#define SIM_DOMAIN "example.org"
#define SIM_OUTSIDE_DOMAIN "example.net"
#define SIM_RELAY_ADDRESS 0xCB007119 /* 203.0.113.25 */

enum { SIM_SERVERS_MAX = 4 };
enum sim_port { SIM_SMTP = 25, SIM_POP3 = 110, SIM_IMAP = 143, SIM_SUBMISSION = 587, SIM_MANAGESIEVE = 4190 };

/* The first line of a plan. */
struct sim_settings {
    const char *profile;
    const char *bug;   /* one that is injected, or "none" */
    uint64_t schedule; /* the seed of everything that the plan leaves open */
    uint64_t servers;  /* a and c are in dc1, b and d in dc2 */
    uint64_t nodes;    /* in each datacenter */
    uint64_t delay_ms;
    uint64_t notifications;
    uint64_t vault_days;
    uint64_t digests; /* problems are mailed to an outside address */
    uint64_t preemption;
    uint64_t default_folders;
    uint64_t no_sweep; /* see sweep.c */
};

extern struct sim_settings sim_settings;

static inline bool sim_has_imap(void)
{
    return strcmp(sim_settings.profile, "lwt-free") != 0;
}

/* ---- Output ---- */

enum sim_topic { SIM_SHOW_STEPS = 1, SIM_SHOW_WIRE = 2, SIM_SHOW_LOG = 4, SIM_SHOW_CQL = 8 };

/* Takes over standard output. TOPICS are what sim_show prints. */
void sim_output_open(unsigned topics);
bool sim_is_shown(enum sim_topic topic);
void sim_show(enum sim_topic topic, const char *format, ...) PH_PRINTF(2, 3);
/* Prints a line for tools/simulate. */
void sim_report(const char *format, ...) PH_PRINTF(1, 2);
/* Counts that the run has reached a rare path. An area declares its name. */
void sim_reach(const char *path);
/* Counts the paths that a line of a server's log shows. */
void sim_count_log_line(const char *line);
bool sim_was_bounce_deferred(void);
struct ph_arena *sim_arena(void);
#define sim_printf(...) ph_arena_printf(sim_arena(), __VA_ARGS__)
typedef PH_ARRAY(const char *) sim_words;
/* Returns the distinct words in order, separated by spaces, and frees the array. */
const char *sim_join_words(sim_words *words);
/* Returns the full name of a new file in the run's directory. Its date is the same in every run. */
const char *sim_write_file(const char *name, const char *text);

/* ---- Servers ---- */

/* Creates the keyspace, starts the servers, and waits until they are ready. DIRECTORY gets their files. */
void sim_servers_start(const char *directory);
/* Writes their configurations again. A server follows at its next start. */
void sim_servers_configure(void);
/* Returns the sections `store` and `s3` of a configuration. */
const char *sim_store_config(void);
/* Returns how often the row with the master keys may have been written. That is a conditional statement in every profile. */
uint64_t sim_key_row_writes(void);
/* Returns the server's latest process. */
struct sim_process *sim_server(unsigned server);
bool sim_server_is_ready(unsigned server);
/* Ends a server with SIGKILL or SIGTERM. It is started again after DOWNTIME. */
void sim_server_stop(unsigned server, int signal, int64_t downtime);
const char *sim_server_socket(unsigned server);

/* Runs a request to JMAP or the admin API on a thread of the server. Returns the HTTP status, or 0 if there is no answer. BODY may be NULL. */
unsigned sim_http(unsigned server, const char *method, const char *path, const char *authorization,
                  const char *body, json_t **out_answer);

/* Starts the relay. The recipient decides what it does; see relay.c. */
void sim_relay_start(void);
/* Returns when the relay last deferred a message that it has not seen again, or 0. */
int64_t sim_relay_last_deferral(void);
/* Reports whether TEXT is or answers a message of kinds.c, and notes that it has left the site. */
bool sim_take_probe(const char *text, const char *recipient);

/* ---- A connection of lines ---- */

struct sim_link {
    int fd;
    const char *name;
    struct ph_buf input;
    unsigned hangs_up_after; /* this many more lines; 0: never */
    bool has_hung_up;
};

bool sim_link_open(struct sim_link *link, unsigned server, enum sim_port port);
void sim_link_close(struct sim_link *link);
/* Adds CRLF. */
void sim_link_send(struct sim_link *link, const char *line);
/* Both return NULL if the connection has ended or stays silent. */
const char *sim_link_line(struct sim_link *link);
const char *sim_link_bytes(struct sim_link *link, size_t len);
/* Reads up to a line with only a dot. */
const char *sim_link_dotted(struct sim_link *link);

static inline bool sim_starts(const char *text, const char *prefix)
{
    return text != NULL && strncmp(text, prefix, strlen(prefix)) == 0;
}

const char *sim_base64(struct ph_bytes bytes);

#endif
