/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The comparison of accounts and settings in a recovery. settings_read.c finds the rows in which the two stores differ, and which store
 * changed them. settings.c decides all of them in memory, and then has them written (settings_write.h). settings_report.c names them.
 */
#ifndef PH_ADMIN_RECOVERY_SETTINGS_PRIVATE_H
#define PH_ADMIN_RECOVERY_SETTINGS_PRIVATE_H

#include "admin/recovery/recovery-private.h"

/* What is known of an id, or of "@domain". */
enum ph_fact {
    PH_IN_OLD = 1 << 0, /* it has a row of a user or a domain there */
    PH_IN_LIVE = 1 << 1,
    PH_IS_COMMON = 1 << 2,       /* the user is in the baseline, or has the same password in both stores */
    PH_HAS_COMMON_LINK = 1 << 3, /* a mapping from it is in the baseline, or in both stores */
    PH_HAS_LIVE_LINK = 1 << 4,   /* the live store has added one */
    PH_HAS_OLD_LINK = 1 << 5,
    PH_IS_ELSEWHERE = 1 << 6, /* the directory entry has another id in the live store */
    PH_IS_LOCKED = 1 << 7,    /* by the live store: locked down or closed; a domain has changed hands */
    PH_IS_RESET = 1 << 8,     /* the live store has changed the password */
    PH_IS_ADDED = 1 << 9,     /* by this run, like the next */
    PH_IS_CLOSED = 1 << 10,
    PH_IS_LOCKED_DOWN = 1 << 11, /* by the old store */
    PH_IS_ISSUED = 1 << 12,      /* the live store has given it its address since the baseline */
    PH_IS_BACK = 1 << 13,        /* the live store has this user or domain, and recovery->present does not */
};

enum { PH_DIFFERENCE_IDS = 3 };

/* A row in which the stores differ. */
struct ph_difference {
    const char *table;
    struct ph_bytes key;
    struct ph_bytes mark;   /* under which the baseline remembers the outcome */
    struct ph_bytes fields; /* those of the old store, or else of the live one */
    struct ph_flat_row row;
    struct ph_flat_row live; /* zero if that store lacks it */
    const struct ph_record_kind
        *kind;            /* NULL: it is of none that is known, such as METADATA or the audit log */
    struct ph_bytes name; /* of a state */
    struct ph_id
        ids[PH_DIFFERENCE_IDS]; /* the first is the owner, which may be "@domain"; the others are parties */
    unsigned effect;            /* of enum ph_access_effect */
    bool is_put;                /* the old store has the row */
    bool is_in_live;
    bool by_old; /* since the baseline, like the next */
    bool by_live;
    bool is_quiet; /* it is bookkeeping, and not reported */
    bool is_late;  /* a share of a mailbox that the live store gets with the mail */
    bool is_back;  /* the live store differs from recovery->present in this row */
    bool is_void;  /* the user is left without a password */
    bool is_kept;
    const char *why;
};

struct ph_comparison {
    struct ph_recovery_run *run;
    struct ph_buf lists[2]; /* of the old store and the live one */
    PH_ARRAY(struct ph_difference) items;
    json_t *facts;        /* of enum ph_fact, by id */
    json_t *mailboxes[2]; /* [name, UIDVALIDITY, owner, id], by the id and by the owner and name */
    struct ph_account_states *live;
    struct ph_account_states *merged; /* the live ones with the changes that are kept so far */
    uint64_t as_of_us;                /* the old store knows of no removal since then */
    bool has_lockdown;                /* some id is PH_IS_LOCKED_DOWN */
};

unsigned ph_comparison_facts(const struct ph_comparison *s, struct ph_id id);
void ph_comparison_add_facts(struct ph_comparison *s, struct ph_id id, unsigned facts);
/* Returns "@" and the domain of ADDRESS. */
struct ph_id ph_comparison_domain(const struct ph_comparison *s, struct ph_bytes address);
/* Returns the number with which TEXT starts, or 0. */
uint64_t ph_comparison_number(struct ph_bytes text);
/* Reports whether the live store has ended ID only because a restore left it out. */
bool ph_comparison_is_skipped(const struct ph_comparison *s, struct ph_id id);

static inline bool ph_difference_is(const struct ph_difference *item, int kind)
{
    return item->kind != NULL && item->kind->id == kind;
}

/* Reports whether the old store's change ends access. */
static inline bool ph_difference_ends_access(const struct ph_difference *item)
{
    const unsigned effect = item->effect & (PH_GRANTS | PH_RESTRICTS);
    return item->is_put ? effect == PH_RESTRICTS && !item->is_in_live : effect == PH_GRANTS;
}

int ph_comparison_read(struct ph_comparison *s) PH_MUST_USE;
/* Sets the reason of ITEM, an addition, if the live store has removed it (admin/account/removals.h). */
int ph_comparison_offer(struct ph_comparison *s, struct ph_difference *item) PH_MUST_USE;
void ph_comparison_report(struct ph_comparison *s, const struct ph_difference *item);

#endif
