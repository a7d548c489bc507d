/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Everything that clients asked and were told, and what follows from it.
 *
 * The model has people, not addresses: each `user add` makes a new person, and a name has a holder. An event has effects on
 * variables. Without consensus, several values of a variable can be possible at a time, so a query returns a set. An effect counts
 * as in force everywhere once the cluster has been free of faults for SIM_GRACE after the event. After lost writes, a change of
 * access is in force as usual, and any other one only after the repair. A check reports only what no
 * possible value explains. Queries are made after sim_history_resolve, when later events are known too.
 */
#ifndef SIM_WORLD_HISTORY_H
#define SIM_WORLD_HISTORY_H

#include "simulation/world/world.h"

#define SIM_GRACE (5 * SIM_SECOND)
#define SIM_HOLD_BACK (35 * SIM_SECOND) /* in profile lwt, of a message after a UID that is not used yet */

/* A set of people, or of the values of a variable. */
typedef uint64_t sim_set;
#define SIM_NOBODY ((sim_set)1)
#define SIM_OUTSIDE ((sim_set)1 << 63)
enum { SIM_OFF = 1, SIM_ON = 2 }; /* SIM_OFF is the first value of every variable */

static inline bool sim_is_one(sim_set set)
{
    return set != 0 && (set & (set - 1)) == 0;
}

/* Takes the first member off *SET. */
static inline sim_set sim_take(sim_set *set)
{
    const sim_set first = *set & -*set;
    *set ^= first;
    return first;
}

enum sim_outcome {
    SIM_RUNNING,
    SIM_DONE,
    SIM_REFUSED,
    SIM_UNKNOWN, /* a temporary error, or no reply */
};

enum sim_variable {
    SIM_HOLDER, /* of the name KEY; it has no person. All others belong to the event's people, or to the site. */
    SIM_EXISTS,
    SIM_PASSWORD, /* with the KEY "password", "app" or a token's name: the `bit` of the event that set it */
    SIM_SUSPENDED,
    SIM_CLOSED,
    SIM_TARGET_OF, /* the alias KEY */
    SIM_FORWARDS,
    SIM_REDIRECTS,
    SIM_FILES,
    SIM_BLOCKS,
    SIM_FOLDER,
    SIM_SETTING,
};

enum sim_event_kind {
    SIM_COMMAND, /* it only has effects */
    SIM_LOGIN,
    SIM_ADMIN_LOGIN, /* a request with the admin token SOURCE */
    SIM_DELIVERY,    /* NAME is the recipient */
    SIM_SUBMISSION_TO_OUTSIDE,
    SIM_APPEND,
    SIM_ARRIVAL, /* at the relay, for one recipient; its outcome is unknown if the sender may have missed the reply */
    SIM_RELAY_REFUSAL,
    SIM_LISTING,
    SIM_DELETION,
    SIM_COPY, /* or a move, or a restore */
    SIM_FOLDER_DELETION,
    SIM_FOLDER_RENAME,
    SIM_FLAG_CHANGE,
    SIM_QUEUE_DELETION,
    SIM_QUEUE_LISTING,
};

enum { SIM_FLAG_COUNT = 4 };
/* Three system flags and a keyword. A set of flags has one bit for each row. */
extern const struct sim_flag {
    const char *word, *imap, *jmap;
} sim_flags[SIM_FLAG_COUNT];

/* A message as a client sees it. */
struct sim_item {
    unsigned message; /* 0: not known */
    bool is_notice;   /* a bounce or an automatic reply, which may quote MESSAGE */
    bool is_damaged;
    unsigned flags;
    bool is_marked; /* IMAP shows it as \Deleted */
    const char *id; /* UID, UIDL or JMAP id */
    uint64_t modseq;
    uint64_t size; /* 0: not known */
};

#define SIM_GC_GRACE (240 * SIM_HOUR)

struct sim_event {
    enum sim_event_kind kind;
    const char *text; /* for reports */
    const char *action;
    unsigned server;
    int64_t start, end, in_force;
    enum sim_outcome outcome;
    const char *reply;
    bool is_calm;        /* no fault had an effect from SIM_GRACE before its start to its end */
    bool is_complete;    /* in that time, no replica lacked a write for good */
    bool changes_access; /* it has an effect on a variable before SIM_FILES */
    bool is_audit;
    int64_t calm_since;                /* when the last fault before its end ceased to have an effect */
    bool was_cut;                      /* the link, between its start and its end */
    bool is_only_cut;                  /* it is calm, apart from cuts of the link */
    const struct sim_process *process; /* NULL unless its server was ready from its start to its end */
    bool is_abandoned; /* its client has closed the connection without waiting for the reply */

    /* Its people are BIT if it adds one, those of the event SOURCE, or the holders of NAME. */
    const char *name;
    const struct sim_event *source; /* the login of a session, or the credential of a login */
    bool adds_person;
    bool ends_sessions;
    bool may_end_sessions;
    sim_set bit;
    sim_set people;
    bool may_name_nobody;

    const char *secret;
    const char *key; /* of a credential or an alias; the protocol of a listing */
    unsigned message;
    bool is_notice;
    bool is_spam;
    bool has_strayed; /* its message is reported to have reached the wrong person */
    const char *folder;
    const char *target; /* the folder that a copy or move is for, or the new name; NULL: not known */
    bool is_move;
    bool may_be_undone; /* it deleted mail, and its tombstones were purged during an outage */
    bool is_import;
    bool may_do_nothing; /* although it has succeeded */
    unsigned flag;       /* the bit that it changes */
    bool sets_flag;
    const char *folder_id;
    uint64_t uid_validity, uid_next, highest_modseq;
    PH_ARRAY(struct sim_item) items;
    const char *sender;  /* of the envelope */
    unsigned replies_to; /* the message that an automatic reply answers */
    unsigned confirms;   /* the message that a success report is about */
    bool wants_report;
    const char *second_name; /* another recipient of a delivery, or NULL */
    const char *recipients;  /* the local parts of those outside, separated by spaces */
    bool follows_noop;  /* of an IMAP listing; NOOP succeeds even if the server cannot read the changes */
    bool has_all_items; /* the queue could be listed; for a deletion, just before */

    /* Of a POP3 login: */
    int64_t quit_at, closed_at;
    bool kept_lock; /* nothing has happened until QUIT that lets a lock lapse */
    /* Of a POP3 listing, whose `start` is that of the login: */
    int64_t fetched_from;
};

struct sim_effect {
    const struct sim_event *event;
    enum sim_variable variable;
    const char *key;
    sim_set value; /* 0: the event's people */
    bool is_possible_only;
};

struct sim_history {
    PH_ARRAY(struct sim_event *) events; /* by start */
    PH_ARRAY(struct sim_effect) effects;
    sim_set excused;         /* people with a reported fault, whose further troubles would follow from it */
    sim_set tangled;         /* likewise, but only for their folders, listings and counts */
    int64_t erasure_left_at; /* when an erasure last reported that it left something; 0: never */
    bool is_auditing;
    bool has_abandoned_write; /* a server has asked the operator for a repair, which nobody runs */
};

extern struct sim_history sim_history;
/* The step that the calling thread carries out. */
extern _Thread_local const char *sim_current_action;

/* ---- Recording ---- */

struct sim_event *sim_begin(struct sim_event event);
/* Returns whether OUTCOME is SIM_DONE. */
bool sim_end(struct sim_event *event, enum sim_outcome outcome, const char *reply);
void sim_effect(const struct sim_event *event, enum sim_variable variable, const char *key, sim_set value);
/* An effect that the event may have, but need not. */
void sim_possible_effect(const struct sim_event *event, enum sim_variable variable, const char *key,
                         sim_set value);
/* Call it before a fault begins. UNTIL is the end of one that Cassandra does not know, such as a paused server. */
void sim_disturb(int64_t until);
/* Reports whether no fault has had an effect since TIME. */
bool sim_is_calm_since(int64_t time);
/* The same, apart from cuts of the link. */
bool sim_is_only_cut_since(int64_t time);

/* Returns the text of message NUMBER. */
const char *sim_message_text(unsigned number);
/* Identifies a message by its whole text, or by its subject. */
struct sim_item sim_identify(const char *text);
struct sim_item sim_identify_subject(const char *subject);
const char *sim_message_key(unsigned number);

/* ---- Queries ---- */

void sim_history_resolve(void);
/* Returns the values that a variable of PERSON (0: of none) can have had at some time during EVENT, apart from its own effects. */
sim_set sim_values(enum sim_variable variable, const char *key, sim_set person,
                   const struct sim_event *event);
/* Reports whether SECOND must have seen FIRST. */
bool sim_is_before(const struct sim_event *first, const struct sim_event *second);

/* Reports whether FIRST has succeeded, and was in force on the server of SECOND at TIME. In its own datacenter, that is from its reply. */
bool sim_is_visible(const struct sim_event *first, const struct sim_event *second, int64_t time);
/* Reports whether EVENT may add, change or remove mail of PEOPLE, or change who they are. */
bool sim_may_change_mail(const struct sim_event *event, sim_set people);
/* Reports whether IMAP in profile lwt may hold back the message of PLACING, or with NULL any, from LISTING. */
bool sim_may_hold_back(const struct sim_event *placing, const struct sim_event *listing);
/* Reports whether a listing row may have been deleted by hand before LISTING. In profile deferred, only that row has the UID. */
bool sim_may_have_lost_uid(const struct sim_event *listing);
/* Returns NULL after the last event. */
const struct sim_event *sim_event_at(size_t index);

static inline bool sim_has_profile(const char *profile)
{
    return strcmp(sim_settings.profile, profile) == 0;
}

/* Reports whether EVENT is an interrupted deletion whose tombstones may have been purged by TIME, before any scrub saw them. */
bool sim_may_have_lapsed(const struct sim_event *event, int64_t time);
/* Reports whether IMAP may not announce CHANGE yet at TIME. Readers wait a minute for a writer that has not finished. */
bool sim_may_lack_modseq(const struct sim_event *change, int64_t time);

static inline bool sim_uses(const struct sim_event *event, const char *protocol)
{
    return event->key != NULL && strcmp(event->key, protocol) == 0;
}

/* Prints a violation once for each KIND and PEOPLE (0: anybody), with the actions that may have changed something for them.
 * Returns false if they are excused. */
bool sim_violation(const char *kind, sim_set people, const char *format, ...) PH_PRINTF(3, 4);

/* ---- Checks of the history so far ---- */

/* Like a change of an account, the new UIDVALIDITY of an import takes a moment to reach the other servers. */
bool sim_may_have_old_validity(const struct sim_event *listing);

void sim_judge_accounts(void);
void sim_judge_listings(void);
void sim_judge_service(void);
void sim_judge_queue(void);
/* Reports whether an administrator may have deleted ORIGIN's message, or a notice about it, from the queue. */
bool sim_may_be_dequeued(const struct sim_event *origin);
/* Checks the folders, flags and ids of a message that is certainly for PERSON. */
void sim_judge_places(const struct sim_event *origin, sim_set person);
/* AUDIT_START is when the audit began whose listings show all mail. */
void sim_judge_mail(int64_t audit_start);

/* Who an accepted message is for. */
struct sim_recipients {
    sim_set possible;
    bool is_certain;    /* all of them, once each */
    sim_set addressed;  /* the people whose address it had, whatever they do with it */
    sim_set forwarders; /* those of them who may forward or redirect it */
};
struct sim_recipients sim_recipients_of(const struct sim_event *origin);
/* Returns the event that brought message NUMBER in. */
struct sim_event *sim_origin_of(unsigned number);
/* The same, but for a stored message that was submitted later, that submission. */
struct sim_event *sim_sending_of(unsigned number);

#endif
