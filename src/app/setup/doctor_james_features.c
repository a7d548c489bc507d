/* SPDX-License-Identifier: Apache-2.0 */
/* Features of James that Posthouse lacks or stores elsewhere. Each is in use if one of James's tables has a matching row. */
#include <stdio.h>
#include <string.h>

#include "app/setup/doctor_james.h"

struct feature {
    struct ph_app_select select;
    const char *name_column; /* has the examples; NULL: none are shown */
    const char *prefix;      /* of that column in the rows that count; NULL: any */
    bool (*counts)(struct ph_doctor_james *james, const json_t *row); /* NULL: every row */
    bool is_problem;
    const char *what;
    const char *why;
    const char *remedy;
};

static bool take_rules(json_t *row, void *ctx)
{
    *(bool *)ctx = strcmp(ph_doctor_james_text(row, "rules"), "[]") != 0;
    return false;
}

/* The projection is optional in James. Without it, a user who removed all rules counts too. */
static bool has_filter_rules(struct ph_doctor_james *james, const json_t *row)
{
    const struct ph_app_select select = {
        .table = "filters_projection",
        .columns = "rules",
        .where = "aggregate_id = ?",
        .values = {ph_doctor_james_text(row, "aggregateid")},
    };
    bool has_rules = true;
    return ph_doctor_james_read(james, &select, take_rules, &has_rules) && has_rules;
}

static bool has_delegates(struct ph_doctor_james *james, const json_t *row)
{
    (void)james;
    return json_array_size(json_object_get(row, "authorized_users")) > 0;
}

static bool is_private_in_shared_mailbox(struct ph_doctor_james *james, const json_t *row)
{
    if (strncmp(ph_doctor_james_text(row, "key"), "/private/", strlen("/private/")) != 0) {
        return false;
    }
    char where[64]; /* the column is a timeuuid, so its text is a CQL literal */
    snprintf(where, sizeof where, "id = %.36s", ph_doctor_james_text(row, "mailboxid"));
    const struct ph_app_select select = {.table = "aclv2", .columns = "key", .where = where};
    return ph_doctor_james_probe(james, select) == 1;
}

static const struct feature features[] = {
    {
        .select = {.table = "sieve_active", .columns = "user_name"},
        .name_column = "user_name",
        .what = "users with an active Sieve script",
        .why = "Posthouse runs these scripts too. If one does not compile, the user's mail goes to INBOX.",
        .remedy = "check each script with `posthouse sieve test USER < MESSAGE`",
    },
    {
        .select = {.table = "eventstore", .columns = "DISTINCT aggregateid"},
        .name_column = "aggregateid",
        .prefix = "FilteringRule/",
        .counts = has_filter_rules,
        .what = "users who have set JMAP filter rules",
        .why = "Posthouse does not apply these rules: their mail goes to INBOX.",
        .remedy = "keep delivering these users' mail through James, or have them filter in the client",
    },
    {
        .select = {.table = "eventstore", .columns = "DISTINCT aggregateid"},
        .name_column = "aggregateid",
        .prefix = "DLPRule/",
        .what = "domains for which DLP rules have been set",
        .why = "Posthouse does not apply data leak prevention rules.",
        .remedy = "keep submission on James, or relay outgoing mail through a server that filters it",
    },
    {
        .select = {.table = "droplist", .columns = "*", .rows_max = PH_DOCTOR_JAMES_SAMPLE},
        .what = "drop list entries",
        .why = "Posthouse accepts mail from the senders that James's drop lists block.",
        .remedy = "block these senders with posthouse sender block; see docs/tasks/policy.md",
    },
    {
        .select = {.table = "user", .columns = "name, authorized_users"},
        .name_column = "name",
        .counts = has_delegates,
        .is_problem = true,
        .what = "users who have delegated their account",
        .why = "Posthouse ignores authorizedUsers: the delegates cannot open these accounts.",
        .remedy = "share the mailboxes with SETACL through James instead",
    },
    {
        .select = {.table = "usermailboxacl", .columns = "DISTINCT username"},
        .name_column = "username",
        .what = "users with rights on another user's mailbox",
        .why =
            "Posthouse shows these mailboxes to IMAP clients and applies James's ACLs, but cannot change the ACLs.",
        .remedy =
            "keep one James running for SETACL and DELETEACL, or leave the shared keyspace; see docs/cluster/james.md",
    },
    {
        .select = {.table = "annotation", .columns = "mailboxid, key"},
        .name_column = "key",
        .counts = is_private_in_shared_mailbox,
        .what = "private annotations on shared mailboxes",
        .why =
            "James does not record who set them, and Posthouse shows them only to the owner of the mailbox.",
        .remedy = "store the entries that other users need under /shared",
    },
    {
        .select = {.table = "custom_identity", .columns = "DISTINCT user"},
        .name_column = "user",
        .what = "users with their own JMAP identities",
        .why = "Posthouse does not read James's identities, which hold display names and signatures.",
        .remedy = "have these users enter them again; GET /users/{user}/identities on James lists them",
    },
    {
        .select = {.table = "push_subscription", .columns = "DISTINCT user"},
        .name_column = "user",
        .what = "users with JMAP push subscriptions",
        .why = "Posthouse does not notify the subscriptions that were made on James.",
        .remedy = "have these users sign in again in their apps",
    },
    {
        .select = {.table = "mailrepositorykeys", .columns = "DISTINCT name"},
        .name_column = "name",
        .what = "mail repositories that hold mail",
        .why = "Posthouse neither shows nor delivers this mail.",
        .remedy =
            "reprocess or delete it on James before the move: PATCH /mailRepositories/{path}/mails?action=reprocess",
    },
    {
        .select = {.table = "userperbucket", .columns = "DISTINCT bucketname"},
        .name_column = "bucketname",
        .what = "buckets in James's deleted messages vault",
        .why = "Posthouse cannot restore or purge these messages, and does not add to James's vault.",
        .remedy = "set vault.days for new deletions, and keep one James running until its vault has expired",
    },
    {
        .select = {.table = "event_dead_letters", .columns = "*", .rows_max = PH_DOCTOR_JAMES_SAMPLE},
        .what = "events in James's dead letters",
        .why = "James has not applied them to its quota usage or its POP3 listing, and Posthouse will not.",
        .remedy = "redeliver them on James before the move: POST /events/deadLetter?action=reDeliver",
    },
};

struct search {
    struct ph_doctor_james *james;
    const struct feature *feature;
    struct ph_doctor_james_tally tally;
};

static bool take_row(json_t *row, void *ctx)
{
    struct search *search = ctx;
    const struct feature *feature = search->feature;
    const char *name = feature->name_column == NULL ? "" : ph_doctor_james_text(row, feature->name_column);
    const char *prefix = feature->prefix == NULL ? "" : feature->prefix;
    const unsigned wrong = search->james->doctor->wrong;
    if (strncmp(name, prefix, strlen(prefix)) == 0 &&
        (feature->counts == NULL || feature->counts(search->james, row))) {
        ph_doctor_james_count(&search->tally, name + strlen(prefix));
    }
    return search->james->doctor->wrong == wrong; /* report a failed read once, not for every row */
}

static void check_feature(struct ph_doctor_james *james, const struct feature *feature)
{
    struct search search = {.james = james, .feature = feature};
    if (!ph_doctor_james_read(james, &feature->select, take_row, &search) || search.tally.count == 0) {
        return;
    }
    char what[512];
    if (feature->name_column == NULL) {
        snprintf(what, sizeof what, "%s: %zu%s", feature->what, search.tally.count,
                 search.tally.count == feature->select.rows_max ? " or more" : "");
    } else {
        snprintf(what, sizeof what, "%s: %zu (%s)", feature->what, search.tally.count, search.tally.examples);
    }
    if (feature->is_problem) {
        ph_doctor_wrong(james->doctor, feature->why, feature->remedy, "%s", what);
    } else {
        ph_doctor_advise(james->doctor, feature->why, feature->remedy, what);
    }
}

void ph_doctor_james_features(struct ph_doctor_james *james)
{
    for (size_t i = 0; i < sizeof features / sizeof features[0]; i++) {
        check_feature(james, &features[i]);
    }
}
