/* SPDX-License-Identifier: Apache-2.0 */
/* What selection.c, which finds the selected accounts, shares with selection_rows.c, which decides about each row. */
#ifndef PH_MIGRATE_STORE_SELECTION_PRIVATE_H
#define PH_MIGRATE_STORE_SELECTION_PRIVATE_H

#include "base/map.h"
#include "migrate/store/selection.h"

enum ph_selected {
    PH_SELECTED_DOMAIN,      /* with all that it has */
    PH_SELECTED_HOME,        /* a selected domain, or that of a selected user */
    PH_SELECTED_USER,        /* the present name of a chosen user */
    PH_SELECTED_NAME,        /* of a selected account */
    PH_SELECTED_KEY,         /* of an account (account/identity.h) */
    PH_SELECTED_FORMER_NAME, /* of an account */
    PH_SELECTED_MAILBOX,     /* an id, like the next three */
    PH_SELECTED_READER,      /* marks an account's private metadata on another's mailbox */
    PH_SELECTED_ANNOTATIONS, /* all annotations with this id are selected */
    PH_SELECTED_USER_INDEX,  /* the annotations with this id have the keys "/USER" */
    PH_SELECTED_COUNT,
};

struct ph_selection {
    struct ph_arena arena;
    struct ph_map sets[PH_SELECTED_COUNT];
    PH_ARRAY(struct ph_bytes) users; /* the present names, in the order of the options */
    struct ph_uuid states_id;
};

/* ---- selection_rows.c ---- */

struct ph_selection *ph_selection_new(void);
void ph_selection_free(struct ph_selection **selection);
void ph_selection_add(struct ph_selection *s, enum ph_selected set, struct ph_bytes value);
bool ph_selection_has(const struct ph_selection *s, enum ph_selected set, struct ph_bytes value);
/* Reports whether NAME is a chosen user, or is in a selected domain. */
bool ph_selection_has_name(const struct ph_selection *s, struct ph_bytes name);
/* Selects the annotations of the account with NAME and KEY. */
void ph_selection_add_account(struct ph_selection *s, struct ph_bytes name, struct ph_bytes key);

typedef bool ph_selection_rule(const struct ph_selection *s, const struct ph_value *row);
ph_selection_rule ph_selection_has_mailbox;
/* Returns the rule for a table of ph_store_tables, or NULL if none of its rows can be selected. */
ph_selection_rule *ph_selection_rule_of(const struct ph_selection *s, const char *table);
/* Appends to KEYS the keys of all rows that can be selected. Appends nothing if they are not known. */
void ph_selection_put_keys(const struct ph_selection *s, enum ph_table_key kind, struct ph_buf *keys);
/* Appends the keys of the annotations that hold the account states. */
void ph_selection_put_state_keys(const struct ph_selection *s, struct ph_buf *keys);

#endif
