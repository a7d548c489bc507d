/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A plan is the settings of a site and a list of steps. It is drawn from a seed before the run, and does not depend on what happens
 * in it, so any step can be left out. As text, a step is its delay after the start of the previous one, a server, an action and words:
 *
 *     +0.250 b rename-folder ann imap Lists Old
 *
 * With @N for the delay, it starts when the previous step's server has sent N writes to Cassandra, or when that step has ended.
 */
#ifndef SIM_WORLD_PLAN_H
#define SIM_WORLD_PLAN_H

#include <stdio.h>
#include <stdlib.h>
#include <sysexits.h>

#include "simulation/world/clients.h"

enum { SIM_WORDS_MAX = 4 };

struct sim_step {
    int64_t delay;
    unsigned server;
    const struct sim_action *action;
    const char *words[SIM_WORDS_MAX];
    unsigned after_write; /* N of @N, or 0 */
};

/* A plan draws from some of these groups, so that their actions meet more often. */
enum sim_group {
    SIM_MAIL,
    SIM_MESSAGES,
    SIM_FOLDERS,
    SIM_NAMES,
    SIM_ACCESS,
    SIM_ROUTING,
    SIM_SENDING,
    SIM_UPKEEP,
    SIM_FAULTS,
    SIM_GROUPS
};

struct sim_action {
    const char *name;
    const char *words; /* the letter of a pool for each */
    enum sim_group group;
    unsigned weight;
    void (*run)(const struct sim_step *step); /* on a thread of its own */
    const char *command;                      /* for RUN; it has %s for an address */
    int variant;                              /* for RUN */
};

/* The words for one letter of an action. A repeated word is drawn more often. Where a pool has numbers, a plan may use others. */
struct sim_pool {
    char letter;
    const char *words;
};

/* A number in the first line of a plan. It is 0 in a plan that does not name it. */
struct sim_option {
    const char *name;
    uint64_t *value;
    const char *drawn; /* a pool */
};

/* A plan with a theme takes most of its steps from a few actions. An action of weight 0 is drawn only in this way. */
struct sim_theme {
    const char *name;
    const char *actions; /* a pool */
    const char *site;    /* the settings that it needs, such as "nodes=3"; may be NULL */
};

/* One part of the workload. Each list ends with an empty row, and every member may be NULL. */
struct sim_area {
    const struct sim_action *actions;
    const struct sim_pool *pools;
    const struct sim_option *options;
    const struct sim_theme *themes;
    const char *paths;          /* the names that it gives to sim_reach, separated by spaces */
    void (*before_audit)(void); /* called before the audit waits for faults to end */
    void (*set_up)(void);       /* called once the site has its first users */
    void (*after_audit)(void);
};

extern const struct sim_area sim_mail_area, sim_account_area, sim_setting_area, sim_fault_area;
extern const struct sim_area sim_token_area, sim_storage_area, sim_domain_area, sim_kind_area;
extern const struct sim_area sim_limit_area, sim_replica_area, sim_session_area, sim_upkeep_area;
/* Ends with NULL. */
extern const struct sim_area *const sim_areas[];
/* It waits for all steps and faults to end, and lets its word's number of hours pass. */
extern const struct sim_action sim_wait_action;

typedef PH_ARRAY(struct sim_step) sim_plan;

/* These also fill or use sim_settings. PROFILE and THEME may be NULL. */
void sim_plan_draw(uint64_t seed, const char *profile, const char *theme, sim_plan *plan);
void sim_plan_read(FILE *file, sim_plan *plan);
void sim_plan_print(const sim_plan *plan);
void sim_actions_print(void);
void sim_faults_print(void);
const char *sim_step_text(const struct sim_step *step);
/* Returns the names of the settings for the letter k, and of the maintenance commands for m, separated by spaces. */
const char *sim_setting_pool(char letter);
unsigned sim_number(const char *word);
#define sim_refuse_plan(...) (fprintf(stderr, __VA_ARGS__), _Exit(EX_DATAERR))

/* ---- Counts ---- */

void sim_paths_print(void);
/* Prints how often each prepared statement ran, and the paths that this shows. */
void sim_counts_print(void);
/* Returns how many writes SERVER has sent to Cassandra. */
uint64_t sim_writes(unsigned server);
/* Wakes WAITERS when that number becomes COUNT. */
void sim_wake_at_write(unsigned server, uint64_t count, struct sim_waiters *waiters);

/* ---- Shared by the actions and the audit ---- */

/* Returns the latest credential that someone who has had NAME knows, or an earlier one if AGE is not 0. NULL if there is none. */
const struct sim_event *sim_credential(const char *name, unsigned age);
/* Logs in as the step's user with the credential of that AGE, and calls USE. */
void sim_with_client(const struct sim_step *step, const struct sim_protocol *protocol, unsigned age,
                     void (*use)(struct sim_client *client, const struct sim_step *step));
enum sim_script { SIM_NO_SCRIPT, SIM_FILING, SIM_REDIRECTING };
/* Declares that EVENT activates SCRIPT, and returns its text. */
const char *sim_script_effects(const struct sim_event *event, enum sim_script script);
const struct sim_event *sim_user_add(unsigned server, const char *name);
const struct sim_event *sim_user_passwd(unsigned server, const char *name);
const struct sim_event *sim_user_resume(unsigned server, const char *name);
const struct sim_event *sim_user_rename(unsigned server, const char *name, const char *new_name,
                                        bool keeps_alias);
/* Declares that EVENT moves the holder of its name to NEW_NAME. */
void sim_rename_effects(const struct sim_event *event, const char *new_name, bool keeps_alias);
const struct sim_event *sim_user_remove(unsigned server, const char *name);
void sim_release_holds(unsigned server, const char *name);
/* Checks the settings of the user NAME, or with NULL those of the site. */
void sim_audit_settings(unsigned server, const char *name);
void sim_list_queue(unsigned server);
/* With the site's `lost_row`, deletes a row of a listing by hand, and runs the repair for it. */
void sim_lose_row_and_repair(void);
/* Ends the pauses and soft bounces, so that queued mail reaches its outcome. */
void sim_resume_destinations(void);

/* Checks that the step's server reports a problem of KIND, if the fault that begins now lasts long enough. It does not wait. */
void sim_expect_problem(const struct sim_step *step, const char *kind, int64_t duration);
/* Checks that held mail and unfinished commands are reported. */
void sim_judge_reported(void);
/* Checks that no warning has outlasted its cause. It may let a day pass. */
void sim_judge_cleared(void);

/* Waits until no step is running and no fault has an effect. */
void sim_await_calm(void);
/* Lets DURATION pass. Most of it is a leap, after which background work gets time to run. */
void sim_pass(int64_t duration);
void sim_run_plan(const sim_plan *plan);
/* Gives each name that was freed to a new person, who gets a message. */
void sim_give_freed_names(void);
/* The end of every run. */
void sim_audit(void);

#endif
