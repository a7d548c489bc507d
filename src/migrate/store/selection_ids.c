/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table of addresses (account/ids.h) of a partial copy. Its own ids, and those that its rows refer to, resolve as in the source.
 *
 * A row of the source can also name the next or the previous holder of an address, who may belong to another customer. So the rows are
 * rewritten without those.
 */
#include "account/domain_settings.h"
#include "account/record_rows.h"
#include "base/local.h"
#include "base/split.h"
#include "db/statement_ids.h"
#include "delivery/policy/rules.h"
#include "mailbox/acl/group_rights.h"
#include "migrate/store/selection-private.h"

/* ---- What the rows refer to ---- */

static void note_reference(struct ph_selection *s, struct ph_bytes reference)
{
    PH_LOCAL_ARENA(arena);
    ph_selection_add(s, PH_SELECTED_NAMED, ph_reference_id(reference, &arena).text);
}

/* A row has the two parts of the source's id, and the target after its type and a colon. */
static void note_mapping(struct ph_selection *s, const struct ph_value *row)
{
    PH_LOCAL_BUF(source, SIZE_MAX);
    ph_buf_bytes(&source, row[0].bytes);
    ph_buf_byte(&source, '@');
    ph_buf_bytes(&source, row[1].bytes);
    note_reference(s, ph_buf_view(&source));
    note_reference(s, ph_bytes_from(row[2].bytes, ph_bytes_find(row[2].bytes, ':') + 1));
}

static void note_state(struct ph_selection *s, struct ph_bytes key, struct ph_bytes value)
{
    enum ph_account_state state;
    struct ph_bytes name;
    if (!ph_account_state_row_parse(key, &state, &name)) {
        return;
    }
    if (state == PH_ACCOUNT_ATTACHED) {
        note_reference(s, ph_bytes_first(value, ph_bytes_find(value, '\n')));
    } else if (ph_record_kind((int)state)->is_rule) {
        const size_t tab = ph_bytes_find(name, '\t');
        note_reference(s, ph_term_id(ph_bytes_first(name, tab)).text);
        note_reference(s, ph_term_id(ph_bytes_from(name, tab + 1)).text);
        note_reference(s, ph_term_id(value).text);
    }
}

/* The references of a script are between two NULs (mailbox/user/scripts_annotations.c). After a time, they have a line for an address
 * and one for its holder (delivery/filing/script_ids.h). */
static void note_script(struct ph_selection *s, struct ph_bytes value)
{
    const bool has_references = value.len > 0 && value.ptr[0] == '\0';
    value = ph_bytes_from(value, 1);
    struct ph_bytes rest = has_references ? ph_bytes_split(&value, '\0') : PH_BYTES("");
    (void)ph_bytes_split(&rest, '\n');
    while (rest.len > 0) {
        (void)ph_bytes_split(&rest, '\n');
        note_reference(s, ph_bytes_split(&rest, '\n'));
    }
}

void ph_selection_note_row(struct ph_selection *s, const struct ph_table *table, const struct ph_value *row)
{
    if (table->scan == PH_STMT_MIGRATE_MAPPINGS) {
        note_mapping(s, row);
    } else if (table->scan == PH_STMT_MIGRATE_ANNOTATIONS && ph_uuid_eq(&row[0].uuid, &s->states_id)) {
        note_state(s, row[1].bytes, row[2].bytes);
    } else if (table->scan == PH_STMT_MIGRATE_ANNOTATIONS &&
               ph_selection_has(s, PH_SELECTED_SCRIPTS, ph_bytes_of(row[0].uuid.b, sizeof row[0].uuid.b))) {
        note_script(s, row[2].type != PH_VALUE_NULL ? row[2].bytes : row[3].bytes);
    }
}

int ph_selection_note_acl(struct ph_migration *m, struct ph_bytes entries)
{
    while (m->selection != NULL && entries.len > 0) {
        struct ph_flat_row entry;
        PH_TRY(ph_flat_row_decode(ph_flat_row_take(&entries), ph_mailbox_tables[PH_MAILBOX_TABLE_ACL].types,
                                  &entry, m->err));
        const struct ph_bytes identifier = entry.at[0].bytes;
        struct ph_bytes group = {0};
        note_reference(m->selection,
                       ph_acl_is_group(identifier, &group)
                           ? group
                           : ph_bytes_from(identifier, ph_bytes_starts(identifier, PH_BYTES("-")) ? 1 : 0));
    }
    return PH_OK;
}

/* ---- The table ---- */

struct writing {
    const struct ph_selection *s;
    struct ph_buf *list;
    PH_ARRAY(struct ph_bytes) names; /* of one kind of state */
    struct ph_arena *arena;
};

static void note_name(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    (void)value;
    ph_array_push(&((struct writing *)ctx)->names, name);
}

static void list_names(struct writing *w, enum ph_account_state state)
{
    w->names.count = 0;
    ph_account_state_each(w->s->states, state, PH_BYTES(""), note_name, w);
}

static bool is_known(const struct writing *w, struct ph_id id)
{
    return ph_selection_has_id(w->s, id) || ph_selection_has(w->s, PH_SELECTED_NAMED, id.text);
}

static void put_state(const struct writing *w, enum ph_account_state state, struct ph_bytes name,
                      struct ph_bytes value)
{
    const char *key = ph_arena_printf(w->arena, "%c/%s", (char)state, ph_arena_strdup(w->arena, name));
    ph_flat_row_put(w->list, ph_uuid_value(&w->s->states_id), ph_text_str(key), ph_text(value), ph_null());
}

/* An id that was created with ADDRESS says nothing about its holder. */
static bool may_show(const struct writing *w, struct ph_id id, struct ph_bytes address)
{
    return is_known(w, id) || ph_bytes_eq(ph_id_first_address(id.text), address);
}

/* A list may have a row twice. */
static void put_address(const struct writing *w, struct ph_bytes address)
{
    struct ph_address_row row = ph_address_row(w->s->states, address);
    if (row.since_us == 0) {
        return;
    }
    if (!may_show(w, row.id, address)) {
        row.id.text = ph_bytes_str(ph_arena_printf(w->arena, "%s#%llu", ph_arena_strdup(w->arena, address),
                                                   (unsigned long long)row.since_us));
    }
    row.previous = may_show(w, row.previous, address) ? row.previous : PH_NO_ID;
    put_state(w, PH_ACCOUNT_ADDRESS, address, ph_address_row_format(row, w->arena));
}

/* Without the row of an address, the id with the same text would be current. */
static void put_address_if_needed(const struct writing *w, struct ph_bytes address)
{
    const struct ph_address_row row = ph_address_row(w->s->states, address);
    if (is_known(w, row.id) || is_known(w, row.previous) || is_known(w, ph_id_stored(address))) {
        put_address(w, address);
    }
}

void ph_selection_put_addresses(const struct ph_selection *s, struct ph_buf *list)
{
    PH_LOCAL_ARENA(arena);
    struct writing w = {.s = s, .list = list, .arena = &arena};
    list_names(&w, PH_ACCOUNT_NAME);
    for (size_t i = 0; i < w.names.count; i++) {
        const struct ph_id id = ph_id_stored(w.names.items[i]);
        if (is_known(&w, id) && ph_id_is_current(s->states, id)) {
            put_state(&w, PH_ACCOUNT_NAME, id.text, ph_id_address(s->states, id));
        }
    }
    list_names(&w, PH_ACCOUNT_ADDRESS);
    for (size_t i = 0; i < w.names.count; i++) {
        put_address_if_needed(&w, w.names.items[i]);
    }
    /* An id that has ended with its owner may have no row. */
    list_names(&w, PH_ACCOUNT_ATTACHED);
    for (size_t i = 0; i < w.names.count; i++) {
        put_address_if_needed(&w, ph_id_address(s->states, ph_id_stored(w.names.items[i])));
    }
    ph_array_fini(&w.names);
}
