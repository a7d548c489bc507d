/* SPDX-License-Identifier: Apache-2.0 */
/* The rows of account/records.def. They are constant. */
#ifndef PH_ACCOUNT_RECORD_KINDS_H
#define PH_ACCOUNT_RECORD_KINDS_H

#include <stdbool.h>
#include <stddef.h>

/* The values are the stored letters. */
enum ph_account_state {
#define RECORD(...)
#define STATE(id, letter, ...) id = (letter),
#define RULE(id, letter, ...) id = (letter),
#include "account/records.def"
};

enum ph_record_id {
    PH_RECORD_LAST_LETTER = 127,
#define RECORD(id, ...) id,
#define STATE(...)
#define RULE(...)
#include "account/records.def"
    PH_RECORD_END
};

enum ph_record_owner {
    PH_OWNER_SITE,
    PH_OWNER_NAME,     /* "@domain", or an address in the table of addresses */
    PH_OWNER_ID,       /* the id of an account or a group (base/id.h) */
    PH_OWNER_SUBJECT,  /* the term before the tab in a state's name (delivery/policy/rules.h) */
    PH_OWNER_RULE_KEY, /* the term after it */
    PH_OWNER_VALUE,    /* the name in a state's value */
    PH_OWNER_INDEX,    /* one list for the site, in which each user owns the row with their id */
    PH_OWNER_OTHER,    /* another account, or something outside */
};

/* Whether a backup of some domains or users has the record. Such a backup may be handed to a customer. */
enum ph_record_copy {
    PH_COPY_NEVER,
    PH_COPY_WITH_OWNER,
    PH_COPY_WITH_MEMBER,       /* a domain's also goes with a single user of it */
    PH_COPY_WITH_FORMER,       /* also with an account that had the address */
    PH_COPY_WITH_VALUE_DOMAIN, /* also with the domain of the name in its value */
    PH_COPY_ALWAYS,
};

/* What `restore --user` and `restore --domain` do. */
enum ph_record_restore {
    PH_RESTORE_NEVER,
    PH_RESTORE_SETTING, /* a user who is added again gets it */
    PH_RESTORE_OWN_STEP,
    PH_RESTORE_REPORTED,          /* from here on, a restore reports what it leaves out */
    PH_RESTORE_WITH_DOMAIN,       /* restored with the account's domain, and reported otherwise */
    PH_RESTORE_WITH_OTHER_DOMAIN, /* the same, but with the domain of the other party */
};

/* The occasions on which an account's records are visited. All but the first remove them. */
enum ph_account_event {
    PH_ACCOUNT_SHOW = 1 << 0,
    PH_ACCOUNT_REMOVE = 1 << 1, /* while the user exists, so that an interrupted removal can be repeated */
    PH_ACCOUNT_PURGE = 1 << 2,  /* after the user is gone: late arrivals, and what had to last */
    PH_ACCOUNT_REVOKE = 1 << 3,
    PH_ACCOUNT_LEAVE = 1 << 4,
    PH_ACCOUNT_LOCKDOWN = 1 << 5,
};

/* What every server does when it learns of a change of a state. */
enum ph_state_effect {
    PH_CLEARS_CACHES = 1 << 0,
    PH_SUSPENDS = 1 << 1,           /* verified passwords are forgotten when the state ends */
    PH_ENDS_SESSIONS = 1 << 2,      /* when the state is set */
    PH_IS_KEPT = 1 << 3,            /* replaced values stay in memory, so that readers can borrow them */
    PH_IS_ANNOUNCED = 1 << 4,       /* it has no row, and only says that other data has changed */
    PH_IS_EVERYWHERE = 1 << 5,      /* a change waits for a quorum of every datacenter */
    PH_STAYS_WITH_DOMAIN = 1 << 12, /* `domain rename` does not copy it (admin/account/domain_move.h) */
};

/* What a record does to access. A site restore compares these kinds, and also reports one whose value has changed. */
enum ph_access_effect {
    PH_GRANTS = 1 << 0,    /* a backup that still has it gives access back */
    PH_RESTRICTS = 1 << 1, /* a backup that lacks it does */
    /* It opens no account alone, or only as long as another credential does. Every other grant is listed for its account. */
    PH_IS_INDIRECT = 1 << 2,
};

struct ph_record_access {
    unsigned effect;
    const char *noun;         /* in the output of a restore; NULL: it is not reported */
    const char *only_key;     /* of a rule: only those with this second field are compared; NULL: all */
    const char *granting_key; /* of such a rule: one more second field, with which its value gets mail */
    const char *ignored_keys; /* of a partition: the prefix of the keys that change with every use */
};

/* A partition of the table annotation, whose id is a hash of SPACE, the owner and PART. */
struct ph_record_partition {
    const char *space;
    const char *part;
    const char *prefix; /* of every key; NULL: none */
    unsigned shards;    /* of an index: a letter takes the place of PART */
};

struct ph_record_kind {
    int id;           /* an enum ph_account_state or an enum ph_record_id */
    const char *name; /* its member in `user show`, or a rule's command */
    enum ph_record_owner owner;
    enum ph_record_copy copy;
    const char *what; /* for the manual; NULL: it is not listed */
    const char *fields;
    const char
        *arguments; /* those of `user set` that it stores, separated by spaces; each is a key of `dump` */
    bool is_rule;
    struct ph_record_partition partition;
    const char *tables; /* instead of a partition or a letter: those of both engines, in lower case */
    unsigned events;
    int part_of; /* the kind whose steps also remove this one, or 0 */
    enum ph_record_restore restore;
    unsigned effects;
    const char *label;              /* precedes the user's name when `mirror recover` reports a change */
    struct ph_record_access access; /* that of a rule is in its struct ph_rule_type */
    bool has_author;                /* see admin/account/account_authors.h; every rule has one */
    const char *unset; /* of such a kind: what `user show` has for a setting without a value; NULL: no text */
};

extern const struct ph_record_kind ph_record_kinds[];
extern const size_t ph_record_kind_count;

/* Returns NULL for an unknown letter. */
const struct ph_record_kind *ph_record_kind(int id);

static inline bool ph_record_is_state(const struct ph_record_kind *kind)
{
    return kind->id <= PH_RECORD_LAST_LETTER;
}

#endif
