/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which rows a partial copy holds. Such a copy may be handed to a customer, so a row is left out unless a rule here
 * selects it. tests/cli/test_backup_selection.py fails for a table, kind of account data or annotation id without a decision.
 */
#include <stdlib.h>

#include "account/account_state_rows.h"
#include "account/identity.h"
#include "base/mem.h"
#include "delivery/policy/rule_owner.h"
#include "mailbox/hidden.h"
#include "migrate/store/selection-private.h"
#include "store/account/quota_limit.h"

/* ---- The sets ---- */

struct member {
    struct ph_map_node node;
    struct ph_bytes value;
};

static bool has_value(const void *item, const void *key)
{
    return ph_bytes_eq(((const struct member *)item)->value, *(const struct ph_bytes *)key);
}

bool ph_selection_has(const struct ph_selection *s, enum ph_selected set, struct ph_bytes value)
{
    return value.len > 0 && ph_map_find(&s->sets[set], ph_hash_bytes(value), has_value, &value) != NULL;
}

void ph_selection_add(struct ph_selection *s, enum ph_selected set, struct ph_bytes value)
{
    if (value.len > 0 && !ph_selection_has(s, set, value)) {
        struct member *member = ph_arena_zalloc(&s->arena, sizeof *member);
        member->value = ph_arena_bytes(&s->arena, value);
        ph_map_add(&s->sets[set], &member->node, ph_hash_bytes(value));
    }
}

static bool has_id(const struct ph_selection *s, enum ph_selected set, const struct ph_uuid *id)
{
    return ph_selection_has(s, set, ph_bytes_of(id->b, sizeof id->b));
}

static void add_id(struct ph_selection *s, enum ph_selected set, struct ph_uuid id)
{
    ph_selection_add(s, set, ph_bytes_of(id.b, sizeof id.b));
}

static struct ph_uuid id_of(const char *name_space, struct ph_bytes user, const char *name)
{
    return ph_uuid_from_name(ph_bytes_str(name_space), user, ph_bytes_str(name));
}

struct ph_selection *ph_selection_new(void)
{
    struct ph_selection *s = ph_zalloc(sizeof *s);
    ph_arena_init(&s->arena, 0);
    s->states_id = ph_account_state_rows_id();
    s->scripts_flag_id = id_of("#sieve", PH_BYTES(""), "in-use");
    add_id(s, PH_SELECTED_USER_INDEX, id_of("#vacation", PH_BYTES(""), ""));
    for (char shard[] = "a"; shard[0] <= 'z'; shard[0]++) {
        add_id(s, PH_SELECTED_USER_INDEX, id_of("#devices", PH_BYTES(""), shard));
    }
    return s;
}

void ph_selection_free(struct ph_selection **selection)
{
    struct ph_selection *s = *selection;
    if (s != NULL) {
        for (size_t i = 0; i < PH_SELECTED_COUNT; i++) {
            ph_map_fini(&s->sets[i], NULL);
        }
        ph_array_fini(&s->users);
        ph_arena_fini(&s->arena);
        free(s);
        *selection = NULL;
    }
}

bool ph_selection_has_name(const struct ph_selection *s, struct ph_bytes name)
{
    return ph_selection_has(s, PH_SELECTED_USER, name) ||
           ph_selection_has(s, PH_SELECTED_DOMAIN, ph_bytes_from(ph_term_domain(name), 1));
}

void ph_selection_add_account(struct ph_selection *s, struct ph_bytes name, struct ph_bytes key)
{
    /* Web sessions are left out: they are signed with a secret of the site. */
    static const char *const ids[][2] = {
        {"#account", "attributes"}, {"#deleted-logs", ""}, {"#devices", ""},      {"#duplicates", ""},
        {"#metadata", "server"},    {"#retired", ""},      {"#sieve", "scripts"}, {"#uses", ""},
        {"#vacation", "answered"},  {"#vacation", ""},
    };
    if (ph_selection_has(s, PH_SELECTED_KEY, key)) {
        return;
    }
    ph_selection_add(s, PH_SELECTED_KEY, key);
    for (size_t i = 0; i < sizeof ids / sizeof ids[0]; i++) {
        add_id(s, PH_SELECTED_ANNOTATIONS, id_of(ids[i][0], name, ids[i][1]));
    }
    add_id(s, PH_SELECTED_ANNOTATIONS,
           id_of("#retired", ph_hidden_user(name, PH_HIDDEN_VAULT, &s->arena), ""));
    add_id(s, PH_SELECTED_ANNOTATIONS,
           id_of("#retired", ph_hidden_user(name, PH_HIDDEN_UPLOADS, &s->arena), ""));
    add_id(s, PH_SELECTED_ANNOTATIONS, ph_identity_id(key));
    add_id(s, PH_SELECTED_READER, id_of("#metadata", name, "mailbox"));
}

/* Returns the rest of TEXT after PREFIX, or nothing if it starts otherwise. */
static struct ph_bytes after(struct ph_bytes text, const char *prefix)
{
    return ph_bytes_starts(text, ph_bytes_str(prefix)) ? ph_bytes_from(text, strlen(prefix)) : PH_BYTES("");
}

/* ---- Annotations ---- */

static bool has_rule(const struct ph_selection *s, enum ph_account_state kind, struct ph_bytes name)
{
    const size_t tab = ph_bytes_find(name, '\t');
    const struct ph_rule rule = {.subject = ph_bytes_first(name, tab), .key = ph_bytes_from(name, tab + 1)};
    const struct ph_bytes owner = ph_rule_owner(kind, &rule);
    const struct ph_bytes key = after(owner, "u:");
    return key.len > 0 ? ph_selection_has(s, PH_SELECTED_KEY, key) : ph_selection_has_name(s, owner);
}

/* The switch has no default, so the compiler asks for a decision about a new state. */
static bool has_state(const struct ph_selection *s, struct ph_bytes key, struct ph_bytes value)
{
    enum ph_account_state state = PH_ACCOUNT_END_SESSIONS;
    struct ph_bytes name = {0};
    if (!ph_account_state_row_parse(key, &state, &name)) {
        return false;
    }
    switch (state) {
    case PH_ACCOUNT_SUSPENDED:
    case PH_ACCOUNT_MOVING_TO:
    case PH_ACCOUNT_MOVING_FROM:
    case PH_ACCOUNT_LIMITS:
    case PH_ACCOUNT_CLOSED:
    case PH_ACCOUNT_SHARED:
    case PH_DOMAIN_SUSPENDED:
    case PH_ACCOUNT_GRANTED_GROUP: return ph_selection_has_name(s, name);
    /* The start of a domain's tenure also goes with a single user of it. */
    case PH_ACCOUNT_REMOVED:
        return ph_selection_has_name(s, name) || ph_selection_has(s, PH_SELECTED_HOME, after(name, "@"));
    /* Without these, a new user of a former name would get the account's key and mailbox ids. */
    case PH_ACCOUNT_HOLDERS:
    case PH_ACCOUNT_ID_SALT:
        return ph_selection_has_name(s, name) || ph_selection_has(s, PH_SELECTED_FORMER_NAME, name);
    case PH_ACCOUNT_RENAMED: return ph_selection_has_name(s, value);
    case PH_ACCOUNT_SECOND_FACTOR: return ph_selection_has(s, PH_SELECTED_KEY, name);
    case PH_ACCOUNT_NAME:
        return ph_selection_has(s, PH_SELECTED_KEY, name) ||
               ph_selection_has(s, PH_SELECTED_DOMAIN, ph_bytes_from(ph_term_domain(value), 1));
    /* The hold of a domain also goes with a single user of it. */
    case PH_RULE_HOLD:
    case PH_ACCOUNT_HOLD_ENDED:
        return has_rule(s, state, name) ||
               ph_selection_has(s, PH_SELECTED_HOME,
                                after(ph_bytes_first(name, ph_bytes_find(name, '\t')), "@"));
    case PH_RULE_SEND_AS:
    case PH_RULE_RETENTION:
    case PH_RULE_FORWARD_TO:
    case PH_RULE_POSTER:
    case PH_RULE_RELAY:
    case PH_RULE_SENDER:
    case PH_RULE_ROUTE:
    case PH_RULE_SETTING: return has_rule(s, state, name);
    /* Rights over the site stay with it. */
    case PH_RULE_ADMINISTRATOR:
    case PH_RULE_SUPPORT:
    case PH_ACCOUNT_MAPPINGS_CHANGED:
    case PH_ACCOUNT_END_SESSIONS: break;
    }
    return false;
}

/* The private entries of other readers have keys that start with "/of/" and an id (mailbox/tree/metadata.c). */
static bool has_metadata(const struct ph_selection *s, struct ph_bytes key)
{
    const struct ph_bytes rest = after(key, "/of/");
    struct ph_uuid reader;
    return rest.len == 0 || (ph_uuid_parse(ph_bytes_first(rest, PH_UUID_TEXT_LEN), &reader) == PH_OK &&
                             has_id(s, PH_SELECTED_READER, &reader));
}

static bool has_annotation(const struct ph_selection *s, const struct ph_value *row)
{
    const struct ph_uuid *id = &row[0].uuid;
    if (ph_uuid_eq(id, &s->states_id)) {
        return has_state(s, row[1].bytes, row[2].bytes);
    }
    if (has_id(s, PH_SELECTED_USER_INDEX, id)) {
        return ph_selection_has_name(s, after(row[1].bytes, "/"));
    }
    if (has_id(s, PH_SELECTED_MAILBOX, id)) {
        return has_metadata(s, row[1].bytes);
    }
    return has_id(s, PH_SELECTED_ANNOTATIONS, id) || ph_uuid_eq(id, &s->scripts_flag_id);
}

/* ---- The other tables ---- */

bool ph_selection_has_mailbox(const struct ph_selection *s, const struct ph_value *row)
{
    return has_id(s, PH_SELECTED_MAILBOX, &row[0].uuid);
}

static bool has_nothing(const struct ph_selection *s, const struct ph_value *row)
{
    (void)s;
    (void)row;
    return false;
}

static bool has_home(const struct ph_selection *s, const struct ph_value *row)
{
    return ph_selection_has(s, PH_SELECTED_HOME, row[0].bytes);
}

static bool has_domain(const struct ph_selection *s, const struct ph_value *row)
{
    return ph_selection_has(s, PH_SELECTED_DOMAIN, row[0].bytes);
}

static bool has_user(const struct ph_selection *s, const struct ph_value *row)
{
    return ph_selection_has_name(s, row[0].bytes);
}

static bool has_link(const struct ph_selection *s, const struct ph_value *row)
{
    return ph_selection_has_name(s, row[1].bytes);
}

static bool has_token(const struct ph_selection *s, const struct ph_value *row)
{
    return ph_selection_has_name(s, after(row[1].bytes, "user:"));
}

static bool has_limit(const struct ph_selection *s, const struct ph_value *row)
{
    return row[0].i64 == PH_QUOTA_USER
               ? ph_selection_has_name(s, row[1].bytes)
               : row[0].i64 == PH_QUOTA_DOMAIN && ph_selection_has(s, PH_SELECTED_DOMAIN, row[1].bytes);
}

/* A chosen user has their forwards, and the aliases and group memberships in their domain that lead to them. */
static bool has_mapping(const struct ph_selection *s, const struct ph_value *row)
{
    struct ph_buf source = PH_BUF(SIZE_MAX);
    ph_buf_bytes(&source, row[0].bytes);
    ph_buf_byte(&source, '@');
    ph_buf_bytes(&source, row[1].bytes);
    const bool is_own = ph_selection_has_name(s, ph_buf_view(&source));
    ph_buf_fini(&source);
    return is_own || (ph_selection_has(s, PH_SELECTED_HOME, row[1].bytes) &&
                      (ph_selection_has(s, PH_SELECTED_USER, after(row[2].bytes, "alias:")) ||
                       ph_selection_has(s, PH_SELECTED_USER, after(row[2].bytes, "group:"))));
}

ph_selection_rule *ph_selection_rule_of(const char *table)
{
    static const struct {
        const char *table;
        ph_selection_rule *rule;
    } rules[] = {
        {"domains", has_home},
        {"user", has_user},
        {"rrt", has_mapping},
        {"quotaLimit", has_limit},
        {"secret", has_nothing},
        {"admintoken", has_token},
        {"subscription", has_user},
        {"annotation", has_annotation},
        {"appPassword", has_user},
        {"directoryLink", has_link},
        {"acmeState", has_nothing},
        {"outboundDkimKey", has_domain},
        {"outboundSubmissions", has_user},
        {"auditLog", has_nothing},
    };
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++) {
        if (strcmp(rules[i].table, table) == 0) {
            return rules[i].rule;
        }
    }
    return has_nothing;
}
