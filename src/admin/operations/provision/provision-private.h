/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of `dump` and `apply plan` share. Names are canonical, and texts are in the operation's arena. */
#ifndef PH_ADMIN_OPERATIONS_PROVISION_PRIVATE_H
#define PH_ADMIN_OPERATIONS_PROVISION_PRIVATE_H

#include "admin/account/removals.h"
#include "admin/core/declaration.h"
#include "admin/operations/policy/rules.h"
#include "admin/operations/provision/provision.h"
#include "base/array.h"

/* ---- settings.c: the keys of a user, a domain and the site ---- */

struct ph_user_row;

struct ph_provision_setting {
    const char *key;
    const char *operation; /* for a flag, the one that sets it */
    const char *argument;  /* for a flag, the operation that clears it; NULL: none does */
    enum ph_op_type type;
    const char *unset; /* the text of a setting that has no value */
    int source;        /* a kind of account/records.def for a user, else an enum ph_domain_setting; or -1 */
};

struct ph_provision_settings {
    struct ph_provision_setting *items;
    size_t count;
};

/* The scopes are a user, a domain and the site, whose name is "all". */
struct ph_provision_settings ph_provision_settings_of(struct ph_operation *op, enum ph_quota_scope scope);
/* Reads the canonical text of SETTING for NAME, who exists. */
int ph_provision_setting_read(struct ph_operation *op, enum ph_quota_scope scope, const char *name,
                              const struct ph_provision_setting *setting, const char **out_text) PH_MUST_USE;
/* Returns the customer of DOMAIN as a file has it. That leaves out an implied one, if applying it would isolate the domain. */
struct ph_bytes ph_provision_stored_customer(struct ph_operation *op, struct ph_bytes domain);
/* Reads who gave USER the SETTING, which has the canonical TEXT. */
int ph_provision_setting_author(struct ph_operation *op, const char *user,
                                const struct ph_provision_setting *setting, const char *text,
                                enum ph_rule_author *out_author) PH_MUST_USE;
/* Checks *TEXT, and makes it canonical. */
int ph_provision_setting_parse(struct ph_operation *op, const char *name,
                               const struct ph_provision_setting *setting, const char **text) PH_MUST_USE;
/* Returns 1 or 0 for one of YAML's words for true or false, and -1 for any other text. */
int ph_provision_boolean(const char *text);

/* ---- site.c: what the store has. A set is a JSON object of which only the keys count ---- */

enum { PH_PROVISION_MAPPING_TYPES = PH_MAPPING_FORWARD + 1 };
extern const struct ph_provision_mapping_type {
    const char *section;
    const char *name;
} ph_provision_mapping_types[PH_PROVISION_MAPPING_TYPES];

struct ph_provision_rule {
    const char *names[PH_RULE_PARTS];
    bool is_of_user[PH_RULE_PARTS]; /* the name is an account's */
    const char *domain;             /* the local domain that owns it; NULL: the site */
    enum ph_rule_author author;
    bool is_removed; /* a poster who is gone, and only keeps the group closed */
    bool is_held;    /* by a lockdown */
};
struct ph_provision_rules {
    struct ph_provision_rule *items;
    size_t count;
};

static inline bool ph_set_has(const json_t *set, const char *name)
{
    return json_object_get(set, name) != NULL;
}
/* Returns the keys of OBJECT in order, followed by NULL. */
const char **ph_provision_sorted_keys(struct ph_operation *op, json_t *object);
/* Returns what follows the last "@" of NAME, or NAME itself. */
const char *ph_provision_domain_of(const char *name);

int ph_provision_read_domains(struct ph_operation *op, json_t *out_set) PH_MUST_USE;
/* Lists the users of the set DOMAINS. */
int ph_provision_read_users(struct ph_operation *op, json_t *domains, json_t *out_set) PH_MUST_USE;
/* Fills an object for each type. A source has an object whose keys are its targets, with true for those that the user has set.
 * An empty SOURCE means all. */
int ph_provision_read_mappings(struct ph_operation *op, const char *source,
                               json_t *const out[PH_PROVISION_MAPPING_TYPES]) PH_MUST_USE;
/* Lists the users and groups that `shared-mailbox create` has given USER to, if that is a shared mailbox. */
int ph_provision_read_grantees(struct ph_operation *op, const char *user, json_t *out_set) PH_MUST_USE;
/* Returns the sorted rules of TYPE, without those that name a removed account, except posters. DOMAINS is the set of local domains. */
struct ph_provision_rules ph_provision_read_rules(struct ph_operation *op, const struct ph_rule_type *type,
                                                  const json_t *domains);
/* Returns the id that the address NAME stands for. */
struct ph_id ph_provision_id(struct ph_operation *op, const char *name);
bool ph_provision_has_state(struct ph_operation *op, enum ph_account_state state, const char *name);
bool ph_provision_is_in_directory(const struct ph_user_row *row);

/* ---- plan*.c ---- */

/* A step needs only those of earlier phases. Additions precede removals, so that a group whose members change is never empty. */
enum ph_provision_phase {
    PH_PHASE_DOMAINS,
    PH_PHASE_USERS,
    PH_PHASE_LEAVERS,
    PH_PHASE_DOMAIN_ALIASES,
    PH_PHASE_ROUTES,
    PH_PHASE_MAPPINGS, /* also shared mailboxes; each comes after its target */
    PH_PHASE_SETTINGS,
    PH_PHASE_FORWARDS,
    PH_PHASE_KEPT_COPIES,
    PH_PHASE_RULES,
    PH_PHASE_PRUNED_RULES,
    PH_PHASE_PRUNED_ADDRESSES,
    PH_PHASE_PRUNED_COPIES, /* a user keeps getting mail until their last forward is gone */
    PH_PHASE_RESTRICTIONS,  /* isolation, and the limits of new domains, which would refuse earlier steps */
    PH_PHASE_EXCEPTIONS,    /* one for forwards to another customer needs isolation */
    PH_PHASE_COUNT
};

/* A step that gives an address a target, or takes one away. Its place depends on the other steps. */
struct ph_provision_link {
    struct ph_mapping mapping;
    enum ph_provision_phase phase;
    const char *operation;
    json_int_t line;
};
struct ph_provision_links {
    PH_ARRAY(struct ph_provision_link) list;
};

struct ph_provision_plan {
    struct ph_operation *op;
    bool prunes;
    bool updates;   /* it may resume; in an import, it may replace any setting */
    bool is_import; /* the tree is a batch, whose lines are reported one by one */
    int result;     /* the first failure of the store */
    struct ph_error failure;
    json_t *notes; /* errors and warnings */
    json_t *steps[PH_PHASE_COUNT];

    /* What the store has: */
    json_t *stored_domains;
    json_t *stored_mappings[PH_PROVISION_MAPPING_TYPES];

    /* What the file has, each name with its line: */
    bool has_site;
    bool isolates; /* a step turns isolation on, or sets a customer */
    json_t *domains;
    json_t *users;
    json_t *addresses; /* aliases and groups with a target */

    json_t *customers;    /* by domain, those that steps set; "" for none */
    json_t *leavers;      /* the set of users with "closed" */
    json_t *new_shared;   /* the shared mailboxes that steps create; true for those with members */
    json_t *implied;      /* the set of "MAILBOX\tGRANTEE": the send-as grants of shared mailboxes */
    json_t *empty_groups; /* the set of those that are listed without a target */
    json_t *skipped;      /* the set of users, domains, aliases and groups whose lines do not apply */
    json_t *unreplaced;   /* the set of aliases and groups whose targets in the file are all skipped */
    json_t *emptied;      /* the set of aliases and groups that pruning removes */
    json_t *routes;       /* the set of addresses and "@domain" that steps give a route */

    struct ph_provision_links additions;
    struct ph_provision_links removals;
};

/* Appends the items of provision.h to the array OUT. In an import, "kept" names a setting that differs from the line. */
int ph_provision_make_plan(struct ph_operation *op, const json_t *root, bool is_import, bool prunes,
                           json_t *out) PH_MUST_USE;

/* NODE gives the line, and may be NULL. */
void ph_provision_error(struct ph_provision_plan *plan, const json_t *node, const char *format, ...)
    PH_PRINTF(3, 4);
void ph_provision_warn(struct ph_provision_plan *plan, const json_t *node, const char *format, ...)
    PH_PRINTF(3, 4);
/* Reports whether RESULT is PH_OK. Otherwise the operation's error becomes one of NODE about WHAT, or a failure of the store. */
bool ph_provision_check(struct ph_provision_plan *plan, const json_t *node, const char *what, int result);
/* Returns PH_EDENIED if their customers keep two addresses apart, once the steps for domains have run. */
int ph_provision_check_together(struct ph_provision_plan *plan, const char *name,
                                const char *other) PH_MUST_USE;
/* Takes the reference to ARGUMENTS, and returns the step. */
json_t *ph_provision_step(struct ph_provision_plan *plan, enum ph_provision_phase phase, const json_t *node,
                          const char *operation, json_t *arguments);

/* These report a node of another form as an error about WHAT, and then return NULL, which is an empty JSON array too. */
const char *ph_provision_text(struct ph_provision_plan *plan, const json_t *node, const char *what);
const json_t *ph_provision_entries(struct ph_provision_plan *plan, const json_t *node, const char *what);
/* Returns a new array of the text nodes in NODE, which is a list, a text with commas, or null. */
json_t *ph_provision_list(struct ph_provision_plan *plan, const json_t *node, const char *what);
/* Reports the keys of NODE that are repeated, or that are not among the COUNT of KEYS. */
void ph_provision_check_keys(struct ph_provision_plan *plan, const json_t *node, const char *what,
                             const char *const *keys, size_t count);
/* Adds NAME with the line of NODE to SEEN. Reports an error and returns false if it is there already. */
bool ph_provision_is_first(struct ph_provision_plan *plan, json_t *seen, const char *name,
                           const json_t *node);
/* Reports whether NAME is a user, now or after the steps. */
bool ph_provision_has_user(struct ph_provision_plan *plan, const char *name);
bool ph_provision_has_domain(const struct ph_provision_plan *plan, const char *domain);

/* In this order. ROOT is the whole file. */
void ph_provision_plan_domains(struct ph_provision_plan *plan, const json_t *root);
void ph_provision_plan_users(struct ph_provision_plan *plan, const json_t *root);
void ph_provision_plan_mappings(struct ph_provision_plan *plan, const json_t *root);
void ph_provision_plan_shared_mailboxes(struct ph_provision_plan *plan, const json_t *root);
void ph_provision_plan_rules(struct ph_provision_plan *plan, const json_t *root);
/* Turns the links into steps, so that each target exists when it is named. */
void ph_provision_order_links(struct ph_provision_plan *plan, const json_t *root);

/* Reads the entry "author" of a rule, or a member of a user's "authors". NODE may be NULL. */
enum ph_rule_author ph_provision_author(struct ph_provision_plan *plan, const json_t *node);

/* ---- revocations.c: a file that is applied regularly must not give back what a command has taken ---- */

/* Each of these warns of a line that would undo a command, and returns true if that line is skipped. */

/* For a DOMAIN of the file. CUSTOMER is the one that the file gives it, or NULL. */
bool ph_provision_skips_domain(struct ph_provision_plan *plan, const json_t *node, const char *domain,
                               const char *customer);
bool ph_provision_skips_user(struct ph_provision_plan *plan, const json_t *node, const char *user,
                             bool is_new);

/* A mapping, a rule or a share that the file has, and the store has not or has with another value. */
struct ph_provision_grant {
    const json_t *node;
    const char *what;
    struct ph_offer offer;
    unsigned events
        [PH_RULE_PARTS]; /* PH_ACCOUNT_LEAVE and PH_ACCOUNT_LOCKDOWN, if that command for the name removes it */
};
bool ph_provision_skips_grant(struct ph_provision_plan *plan, const struct ph_provision_grant *grant);

/* Reports whether NAME is in plan->skipped, itself or with its domain. Does not warn. */
bool ph_provision_is_skipped(const struct ph_provision_plan *plan, const char *name);
/* Returns the warning for WHAT. */
const char *ph_provision_describe(struct ph_operation *op, const char *what, struct ph_objection objection);

/* ---- import.c ---- */

struct ph_import_line {
    const char *errors; /* each text is NULL if there is none */
    const char *warnings;
    const char *kept; /* the settings that differ from the line and stay */
    bool is_changed;
    bool is_skipped;
};
/* Plans the tree ROOT, and runs the steps unless the operation has "dry-run". The line of a node is an index of LINES. */
int ph_import_apply(struct ph_operation *op, const json_t *root, struct ph_import_line *lines) PH_MUST_USE;
/* Adds TEXT, which may be NULL, unless *TEXTS has it or is long. */
void ph_import_append(struct ph_arena *arena, const char **texts, const char *separator, const char *text);
int ph_import_check_domain(struct ph_operation *op, struct ph_bytes address,
                           struct ph_error *err) PH_MUST_USE;

#endif
