/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which rows a partial copy holds. Such a copy may be handed to a customer, so a row is left out unless a rule here
 * or in account/records.def selects it. tests/cli/test_backup_selection.py fails for a table without a decision.
 */
#include <stdlib.h>

#include "account/domain_settings.h"
#include "account/record_rows.h"
#include "auth/credential/tokens.h"
#include "base/local.h"
#include "base/mem.h"
#include "delivery/policy/rules.h"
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

static void add_index(struct ph_uuid id, void *ctx)
{
    add_id(ctx, PH_SELECTED_USER_INDEX, id);
}

static void add_partition(struct ph_uuid id, void *ctx)
{
    add_id(ctx, PH_SELECTED_ANNOTATIONS, id);
}

static bool is_copied(const struct ph_record_kind *kind, enum ph_record_owner owner)
{
    return kind->partition.space != NULL && kind->owner == owner && kind->copy != PH_COPY_NEVER;
}

struct ph_selection *ph_selection_new(void)
{
    struct ph_selection *s = ph_zalloc(sizeof *s);
    ph_arena_init(&s->arena, 0);
    s->states_id = ph_record_rows_id(PH_RECORD_STATES, PH_NO_ID);
    for (size_t i = 0; i < ph_record_kind_count; i++) {
        const struct ph_record_kind *kind = &ph_record_kinds[i];
        if (is_copied(kind, PH_OWNER_INDEX)) {
            ph_record_each_site_id(kind, add_index, s);
        } else if (is_copied(kind, PH_OWNER_SITE)) {
            ph_record_each_site_id(kind, add_partition, s);
        }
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
        ph_account_states_free(&s->states);
        ph_arena_fini(&s->arena);
        free(s);
        *selection = NULL;
    }
}

/* NAME is an address or "@domain". */
static bool is_in_domain(const struct ph_selection *s, struct ph_bytes name)
{
    return ph_selection_has(s, PH_SELECTED_DOMAIN, ph_bytes_from(ph_term_domain(name), 1));
}

bool ph_selection_has_id(const struct ph_selection *s, struct ph_id id)
{
    return ph_selection_has(s, PH_SELECTED_USER, id.text) ||
           (is_in_domain(s, ph_id_address(s->states, id)) && ph_id_is_current(s->states, id));
}

void ph_selection_add_account(struct ph_selection *s, struct ph_id user)
{
    if (ph_selection_has(s, PH_SELECTED_ACCOUNT, user.text)) {
        return;
    }
    ph_selection_add(s, PH_SELECTED_ACCOUNT, user.text);
    for (size_t i = 0; i < ph_record_kind_count; i++) {
        if (is_copied(&ph_record_kinds[i], PH_OWNER_ID)) {
            add_partition(ph_record_rows_id((enum ph_record_id)ph_record_kinds[i].id, user), s);
        }
    }
    add_id(s, PH_SELECTED_SCRIPTS, ph_record_rows_id(PH_RECORD_SCRIPTS, user));
    add_id(s, PH_SELECTED_READER, ph_record_reader_id(user));
}

/* Returns the rest of TEXT after PREFIX, or nothing if it starts otherwise. */
static struct ph_bytes after(struct ph_bytes text, const char *prefix)
{
    return ph_bytes_starts(text, ph_bytes_str(prefix)) ? ph_bytes_from(text, strlen(prefix)) : PH_BYTES("");
}

/* ---- Annotations ---- */

static bool has_owner(const struct ph_selection *s, const struct ph_record_kind *kind,
                      const struct ph_rule *state)
{
    if (kind->owner == PH_OWNER_NAME || kind->owner == PH_OWNER_VALUE) {
        return is_in_domain(s, kind->owner == PH_OWNER_NAME ? state->subject : state->value);
    }
    if (kind->owner == PH_OWNER_ID) {
        return ph_selection_has_id(s, ph_id_stored(state->subject));
    }
    const struct ph_bytes term = ph_rule_owner((enum ph_account_state)kind->id, state);
    const struct ph_id id = ph_term_id(term);
    return ph_id_is_set(id) ? ph_selection_has_id(s, id) : is_in_domain(s, term);
}

static bool has_state(const struct ph_selection *s, struct ph_bytes key, struct ph_bytes value)
{
    enum ph_account_state letter = PH_ACCOUNT_END_SESSIONS;
    struct ph_bytes name = {0};
    const struct ph_record_kind *kind =
        ph_account_state_row_parse(key, &letter, &name) ? ph_record_kind((int)letter) : NULL;
    const size_t tab = ph_bytes_find(name, '\t');
    const struct ph_rule state = {ph_bytes_first(name, tab), ph_bytes_from(name, tab + 1), value, NULL};
    bool is_included = false;
    switch (kind == NULL ? PH_COPY_NEVER : kind->copy) {
    case PH_COPY_NEVER: return false;
    case PH_COPY_ALWAYS: return true;
    case PH_COPY_WITH_OWNER: break;
    case PH_COPY_WITH_MEMBER:
        is_included = ph_selection_has(s, PH_SELECTED_HOME, after(state.subject, "@"));
        break;
    case PH_COPY_WITH_FORMER:
    case PH_COPY_WITH_VALUE_DOMAIN: return false; /* ph_selection_put_addresses adds them */
    }
    return is_included || has_owner(s, kind, &state);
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
        return ph_selection_has_id(s, ph_id_stored(after(row[1].bytes, "/")));
    }
    if (has_id(s, PH_SELECTED_MAILBOX, id)) {
        return has_metadata(s, row[1].bytes);
    }
    return has_id(s, PH_SELECTED_ANNOTATIONS, id);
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
    return ph_selection_has_id(s, ph_id_stored(row[0].bytes));
}

static bool has_link(const struct ph_selection *s, const struct ph_value *row)
{
    return ph_selection_has_id(s, ph_id_stored(row[1].bytes));
}

static bool has_token(const struct ph_selection *s, const struct ph_value *row)
{
    return ph_selection_has_id(s, ph_token_user(row[1].bytes));
}

static bool has_limit(const struct ph_selection *s, const struct ph_value *row)
{
    return row[0].i64 == PH_QUOTA_USER
               ? ph_selection_has_id(s, ph_id_stored(row[1].bytes))
               : row[0].i64 == PH_QUOTA_DOMAIN && ph_selection_has(s, PH_SELECTED_DOMAIN, row[1].bytes);
}

/* A chosen user has their forwards, and the aliases and group memberships in their domain that lead to them. */
static bool has_mapping(const struct ph_selection *s, const struct ph_value *row)
{
    PH_LOCAL_BUF(source, SIZE_MAX);
    ph_buf_bytes(&source, row[0].bytes);
    ph_buf_byte(&source, '@');
    ph_buf_bytes(&source, row[1].bytes);
    const struct ph_id id = ph_id_stored(ph_buf_view(&source));
    const bool is_at_home =
        ph_selection_has(s, PH_SELECTED_HOME, ph_domain_of(ph_id_address(s->states, id))) &&
        ph_id_is_current(s->states, id);
    return ph_selection_has_id(s, id) ||
           (is_at_home && (ph_selection_has(s, PH_SELECTED_USER, after(row[2].bytes, "alias:")) ||
                           ph_selection_has(s, PH_SELECTED_USER, after(row[2].bytes, "group:"))));
}

ph_selection_rule *ph_selection_rule_of(const struct ph_selection *s, const char *table)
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
            ph_selection_rule *rule = rules[i].rule;
            return rule == has_nothing || (rule == has_domain && s->sets[PH_SELECTED_DOMAIN].count == 0)
                       ? NULL
                       : rule;
        }
    }
    return NULL;
}

/* ---- The keys of those rows ---- */

static struct ph_value id_value(const struct member *member)
{
    struct ph_uuid id;
    memcpy(id.b, member->value.ptr, sizeof id.b);
    return ph_uuid_value(&id);
}

static void put_partition(struct ph_value id, struct ph_buf *keys)
{
    ph_flat_row_put(keys, id, ph_text_str(""), ph_text_str("\xf4\x8f\xbf\xbf")); /* U+10FFFF sorts last */
}

void ph_selection_put_state_keys(const struct ph_selection *s, struct ph_buf *keys)
{
    put_partition(ph_uuid_value(&s->states_id), keys);
}

/* Appends a key for each name in SET, after PREFIX. With INDEX, it is the key of an entry in the name's shard of that index. */
static void put_names(const struct ph_selection *s, enum ph_selected set, const char *prefix,
                      const struct ph_record_kind *index, struct ph_buf *keys)
{
    PH_LOCAL_BUF(key, SIZE_MAX);
    for (const struct member *at = ph_map_first(&s->sets[set]); at != NULL;
         at = ph_map_next(&s->sets[set], &at->node)) {
        ph_buf_clear(&key);
        ph_buf_str(&key, prefix);
        ph_buf_bytes(&key, at->value);
        if (index == NULL) {
            ph_flat_row_put(keys, ph_text(ph_buf_view(&key)));
        } else {
            const struct ph_uuid id =
                ph_record_rows_id((enum ph_record_id)index->id, ph_id_stored(at->value));
            ph_flat_row_put(keys, ph_uuid_value(&id), ph_text(ph_buf_view(&key)), ph_text(ph_buf_view(&key)));
        }
    }
}

static void put_set(const struct ph_selection *s, enum ph_selected set, struct ph_buf *keys)
{
    for (const struct member *at = ph_map_first(&s->sets[set]); at != NULL;
         at = ph_map_next(&s->sets[set], &at->node)) {
        put_partition(id_value(at), keys);
    }
}

/* The source finds the rows of a domain by the first address of their id. */
static void put_newcomers(const struct ph_selection *s, struct ph_buf *keys)
{
    PH_LOCAL_ARENA(arena);
    size_t count = 0;
    const struct ph_renamed *renamed = ph_ids_renamed(s->states, PH_BYTES(""), &arena, &count);
    for (size_t i = 0; i < count; i++) {
        if (is_in_domain(s, renamed[i].address) &&
            !is_in_domain(s, ph_id_first_address(renamed[i].id.text))) {
            ph_flat_row_put(keys, ph_text(renamed[i].id.text));
        }
    }
}

void ph_selection_put_keys(const struct ph_selection *s, enum ph_table_key kind, struct ph_buf *keys)
{
    switch (kind) {
    case PH_KEY_NONE: break;
    case PH_KEY_DOMAIN: put_names(s, PH_SELECTED_HOME, "", NULL, keys); break;
    case PH_KEY_USER:
        put_names(s, PH_SELECTED_USER, "", NULL, keys);
        put_names(s, PH_SELECTED_DOMAIN, "@", NULL, keys);
        put_newcomers(s, keys);
        break;
    case PH_KEY_ANNOTATIONS:
        ph_selection_put_state_keys(s, keys);
        for (size_t i = 0; i < ph_record_kind_count; i++) {
            if (is_copied(&ph_record_kinds[i], PH_OWNER_INDEX)) {
                put_names(s, PH_SELECTED_ACCOUNT, "/", &ph_record_kinds[i], keys);
            }
        }
        put_set(s, PH_SELECTED_MAILBOX, keys);
        put_set(s, PH_SELECTED_ANNOTATIONS, keys);
        break;
    }
}
