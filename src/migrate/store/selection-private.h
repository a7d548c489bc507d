/* SPDX-License-Identifier: Apache-2.0 */
/* What selection.c, which finds the selected accounts, shares with selection_rows.c, which decides about each row. */
#ifndef PH_MIGRATE_STORE_SELECTION_PRIVATE_H
#define PH_MIGRATE_STORE_SELECTION_PRIVATE_H

#include "base/map.h"
#include "migrate/store/selection.h"

enum ph_selected {
    PH_SELECTED_DOMAIN,      /* with all that it has */
    PH_SELECTED_HOME,        /* a selected domain, or that of a selected user */
    PH_SELECTED_USER,        /* the id of a chosen user, like the next two */
    PH_SELECTED_ACCOUNT,     /* a chosen user, or one of a selected domain */
    PH_SELECTED_NAMED,       /* what a selected row refers to */
    PH_SELECTED_MAILBOX,     /* a UUID, like the next four */
    PH_SELECTED_READER,      /* marks an account's private metadata on another's mailbox */
    PH_SELECTED_ANNOTATIONS, /* all annotations with this id are selected */
    PH_SELECTED_SCRIPTS,     /* those of them that are Sieve scripts */
    PH_SELECTED_USER_INDEX,  /* the annotations with this id have the keys "/ID" */
    PH_SELECTED_COUNT,
};

struct ph_selection {
    struct ph_arena arena;
    struct ph_map sets[PH_SELECTED_COUNT];
    struct ph_account_states *states; /* the source's, as ph_selection_resolve read them */
    struct ph_uuid states_id;
};

/* ---- selection_rows.c ---- */

struct ph_selection *ph_selection_new(void);
void ph_selection_free(struct ph_selection **selection);
void ph_selection_add(struct ph_selection *s, enum ph_selected set, struct ph_bytes value);
bool ph_selection_has(const struct ph_selection *s, enum ph_selected set, struct ph_bytes value);
/* Reports whether ID is a chosen user, or has an address in a selected domain now. */
bool ph_selection_has_id(const struct ph_selection *s, struct ph_id id);
/* Selects the annotations of USER. */
void ph_selection_add_account(struct ph_selection *s, struct ph_id user);

typedef bool ph_selection_rule(const struct ph_selection *s, const struct ph_value *row);
ph_selection_rule ph_selection_has_mailbox;
/* Returns the rule for a table of ph_store_tables, or NULL if none of its rows can be selected. */
ph_selection_rule *ph_selection_rule_of(const struct ph_selection *s, const char *table);
/* Appends to KEYS the keys of all rows that can be selected. Appends nothing if they are not known. */
void ph_selection_put_keys(const struct ph_selection *s, enum ph_table_key kind, struct ph_buf *keys);
/* Appends the keys of the annotations that hold the account states. */
void ph_selection_put_state_keys(const struct ph_selection *s, struct ph_buf *keys);

/* ---- selection_ids.c ---- */

/* Notes the ids that a selected ROW of TABLE refers to. */
void ph_selection_note_row(struct ph_selection *s, const struct ph_table *table, const struct ph_value *row);
/* Appends to a LIST of annotations the copy's table of addresses. */
void ph_selection_put_addresses(const struct ph_selection *s, struct ph_buf *list);

#endif
