/* SPDX-License-Identifier: Apache-2.0 */
/* How James is deployed: its schema version, where it keeps users, and which protocols it serves. */
#include <stdio.h>

#include "app/setup/doctor_james.h"

enum {
    VERSION_UNRECORDED = 8, /* what James assumes for an empty `schemaversion` */
    VERSION_TESTED = 12,    /* James 3.8 */
    VERSION_KNOWN_MAX = 15, /* James 3.9 */
};

static int probe(struct ph_doctor_james *james, const char *table, const char *column)
{
    return ph_doctor_james_probe(james, (struct ph_app_select){.table = table, .columns = column});
}

static bool take_version(json_t *row, void *ctx)
{
    json_int_t *highest = ctx;
    const json_int_t version = json_integer_value(json_object_get(row, "value"));
    *highest = version > *highest ? version : *highest;
    return true;
}

static void check_version(struct ph_doctor_james *james)
{
    const struct ph_app_select select = {.table = "schemaversion", .columns = "value"};
    json_int_t version = 0;
    if (!ph_doctor_james_read(james, &select, take_version, &version)) {
        return;
    }
    version = version == 0 ? VERSION_UNRECORDED : version;
    if (version < VERSION_TESTED) {
        ph_doctor_wrong(james->doctor,
                        "Messages, mailboxes or ACLs may be in older tables, which Posthouse does not read.",
                        "upgrade James to 3.8, then run POST /cassandra/version/upgrade/latest on it",
                        "James's schema version is %lld; Posthouse needs %d or later", (long long)version,
                        VERSION_TESTED);
    } else if (version > VERSION_TESTED) {
        char what[64];
        snprintf(what, sizeof what, "James's schema version is %lld", (long long)version);
        ph_doctor_advise(
            james->doctor,
            version > VERSION_KNOWN_MAX
                ? "This version is newer than any that Posthouse knows."
                : "Posthouse is tested with the tables and rows of James 3.9, but only with a running James 3.8.",
            "try the move and the return on a copy of the keyspace first", what);
    }
}

static void check_users(struct ph_doctor_james *james)
{
    if (james->doctor->config->root->ldap.urls_count == 0 && probe(james, "user", "name") == 0 &&
        probe(james, "mailboxpathv3", "user") == 1) {
        ph_doctor_wrong(
            james->doctor,
            "James probably reads its users from LDAP, but ldap.urls is not set, so no user can log in or "
            "receive mail.",
            "after schema upgrade, configure the ldap section, or create each user with posthouse user add",
            "the keyspace has mailboxes, but the table `user` is empty");
    }
}

/* James's POP3 application has random UIDs and no IMAP, and leaves `messageCounter` empty. */
static void check_imap(struct ph_doctor_james *james)
{
    const bool is_upgraded = ph_app_reader_has(james->reader, "settings", NULL);
    if (probe(james, "messagecounter", "mailboxid") != 1) {
        return;
    }
    if (!is_upgraded && james->doctor->config->root->cassandra.profile != PH_CONFIG_PROFILE_LWT) {
        ph_doctor_wrong(james->doctor,
                        "Posthouse would assign random UIDs, which breaks IMAP on both servers permanently.",
                        "set cassandra.profile: lwt before you run posthouse schema upgrade",
                        "James assigns IMAP UIDs in this keyspace, but cassandra.profile is not lwt");
    }
    ph_doctor_advise(
        james->doctor, "A client of James can miss messages that Posthouse delivers.",
        "move IMAP and JMAP clients to Posthouse before any other traffic; see docs/cluster/james.md",
        "open IMAP sessions on James are not notified of changes made through Posthouse");
}

static void check_jmap(struct ph_doctor_james *james)
{
    if (probe(james, "email_change", "account_id") == 1) {
        ph_doctor_advise(
            james->doctor,
            "JMAP states of one server are not valid on the other, and James's Email/changes omits "
            "changes made through Posthouse.",
            "have JMAP users sign in again after the move and after a return",
            "James keeps a change log for JMAP clients");
    }
}

void ph_doctor_james_deployment(struct ph_doctor_james *james)
{
    if (!ph_app_reader_has(james->reader, "eventstore", NULL)) {
        return; /* Posthouse created the keyspace, and James has never started on it */
    }
    check_version(james);
    check_users(james);
    check_imap(james);
    check_jmap(james);
    ph_doctor_advise(
        james->doctor, "Posthouse does not run mailets, SMTP hooks or mailbox listeners.",
        "review mailetcontainer.xml, smtpserver.xml and listeners.xml; see docs/cluster/james.md",
        "James's configuration files are not in the keyspace and were not checked");
}
