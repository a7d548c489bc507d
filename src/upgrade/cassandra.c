/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Releases up to 0.4.0 recorded no format. They refuse a profile with a suffix that they do not know, so the format locks them out.
 *
 * Each part that writes has a presence row and then lists the others, so of two upgrades at least one sees the other and gives up. The
 * list is read again after the lock-out, because a command of an old release writes its row only after some seconds.
 */
#include "upgrade/cassandra.h"

#include <stdio.h>

#include "base/clock.h"
#include "base/local.h"
#include "base/thread.h"
#include "db/cassandra/agreement.h"
#include "db/cassandra/presence.h"
#include "db/cassandra/profile_text.h"
#include "db/cassandra/schema.h"
#include "db/format.h"

enum { VALUE_BYTES = 96, STATEMENT_BYTES = 160 };

/* The time of `schema finalize`, which is now PH_CASSANDRA_DERIVED_SINCE. The first row also says that the derived tables are complete,
 * and takes precedence. Both count only if the profile has a suffix. */
static const char FINALIZED[] = "finalized";
static const char FINALIZED_ON_DEMAND[] = "finalized_on_demand";
/* Allowed deletion records. */
static const char DELETIONS[] = "deletions";

static const char OLD_SUFFIXES[] =
    "/finalized /finalized/holds /finalized/holds/deletions /encrypted /encrypted/deletions";

struct conversion {
    struct ph_cql_session *session;
    struct ph_cassandra_keyspace keyspace;
    struct ph_upgrade_origin wanted; /* what `begin` is to record */
    const struct ph_upgrade_report *report;
    struct ph_error *err;
    struct ph_cassandra_presence presence;
    /* What read_state has found. */
    enum ph_upgrade_state state;
    struct ph_upgrade_origin origin;
    struct ph_cassandra_remembered recorded;
    bool was_finalized;
};

/* ---- Settings ---- */

/* OUT is empty if the row is missing. At EACH_QUORUM, the read also carries a removal to the datacenters that have missed it. */
static int get(const struct conversion *c, const char *name, enum ph_cql_consistency level,
               char out[VALUE_BYTES])
{
    const struct ph_cql_settings settings = {
        .consistency = level, .is_idempotent = true, .repairs_deletions = true};
    struct ph_cql_statement *statement = NULL;
    struct ph_cql_result *found = NULL;
    char text[STATEMENT_BYTES];
    char error[PH_CQL_ERROR_MAX];
    const uint8_t *ptr = NULL;
    size_t len = 0;
    out[0] = '\0';
    (void)snprintf(text, sizeof text, "SELECT value FROM %s.settings WHERE name = '%s'", c->keyspace.name,
                   name);
    const enum ph_cql_status status = ph_cql_prepare(c->session, text, &settings, &statement, error);
    if (status != PH_CQL_OK) {
        return ph_cassandra_fail(c->err, status, false, text, error);
    }
    const int result = ph_cassandra_await(c->session, statement, NULL, 0, NULL, "settings", &found, c->err);
    if (result == PH_OK && ph_cql_result_row_count(found) > 0 &&
        ph_cql_result_cell(found, 0, 0, &ptr, &len)) {
        (void)snprintf(out, VALUE_BYTES, "%.*s", (int)len, (const char *)ptr);
    }
    ph_cql_result_free(found);
    ph_cql_statement_free(statement);
    return result;
}

/* VALUE NULL removes the row. */
static int put(const struct conversion *c, const char *name, const char *value)
{
    return ph_cassandra_setting_put(c->session, c->keyspace.name, name, value, c->err);
}

/* ---- The state ---- */

static int read_old_suffix(struct conversion *c)
{
    char value[VALUE_BYTES];
    /* A wider read would copy the row to a new datacenter, which would then seem to have its data. */
    PH_TRY(get(c, PH_CASSANDRA_PROFILE, PH_CQL_LOCAL_QUORUM, value));
    const struct ph_cassandra_profile_text text = ph_cassandra_profile_parse(ph_bytes_str(value));
    const struct ph_bytes suffix = ph_bytes_from(ph_bytes_str(value), text.name.len);
    if (text.format == PH_DB_FORMAT) { /* another upgrade has just replaced it */
        c->state = PH_UPGRADE_BEGUN;
        return PH_OK;
    }
    c->was_finalized = suffix.len > 0;
    return suffix.len == 0 || ph_bytes_has_word(ph_bytes_str(OLD_SUFFIXES), suffix)
               ? PH_OK
               : ph_fail(c->err, PH_ECORRUPT,
                         "keyspace %s has the profile \"%.60s\", which no release has written",
                         c->keyspace.name, value);
}

static int read_origin(struct conversion *c)
{
    char value[VALUE_BYTES];
    PH_TRY(get(c, PH_DB_UPGRADE_SETTING, PH_CQL_EACH_QUORUM, value));
    if (value[0] == '\0') {
        c->state = PH_UPGRADE_DONE;
        return PH_OK;
    }
    return ph_upgrade_origin_parse(value, &c->origin, c->err);
}

/* Refuses a configuration with which the steps could not open the keyspace. An unfinished change of the profile is no obstacle. */
static int check_agreement(struct conversion *c)
{
    const struct ph_db_key_row *key_row = &c->recorded.key_row;
    if (c->recorded.is_there) {
        struct ph_cassandra_remembered converted = c->recorded;
        converted.format = PH_DB_FORMAT;
        converted.is_upgrading = c->keyspace.is_upgrading;
        converted.is_changing = false;
        PH_TRY(ph_cassandra_remembered_agree(&converted, &c->keyspace, c->err));
        c->keyspace.is_encrypted = false;
    }
    c->keyspace.is_encrypted |= key_row->is_encrypted;
    c->keyspace.has_old_keys = c->recorded.has_old_keys;
    return c->keyspace.is_encrypted && key_row->text[0] == '\0'
               ? ph_fail(c->err, PH_ECORRUPT,
                         "keyspace %s lacks the row " PH_DB_KEY_SETTING
                         " that holds its data key: restore the table settings from a snapshot",
                         c->keyspace.name)
               : PH_OK;
}

static int read_state(struct conversion *c)
{
    struct ph_error cause = {0};
    const int result = ph_cassandra_remembered_read(c->session, c->keyspace.name, &c->recorded, &cause);
    if (result != PH_OK && result != PH_EINVALID) {
        return ph_fail(c->err, result, "%s", cause.text);
    }
    if (!c->recorded.is_there) { /* if it has data, it has lost its settings, and may have any format */
        bool was_used = false;
        PH_TRY(ph_cassandra_was_used(c->session, c->keyspace.name, &was_used, c->err));
        c->state = was_used ? PH_UPGRADE_NEEDED : PH_UPGRADE_NO_STORE;
    } else if (c->recorded.format == PH_DB_FORMAT) {
        c->state = c->recorded.is_upgrading ? PH_UPGRADE_BEGUN : PH_UPGRADE_DONE;
    } else {
        c->state = PH_UPGRADE_NEEDED;
        PH_TRY(read_old_suffix(c));
    }
    /* A keyspace does not record whether 0.2.0 has ever had it open. */
    c->origin.has_unbound_values = c->recorded.key_row.is_encrypted;
    PH_TRY(c->state == PH_UPGRADE_BEGUN ? read_origin(c) : PH_OK);
    return ph_upgrade_is_due(c->state) ? check_agreement(c) : PH_OK;
}

/* ---- Other processes ---- */

/* No process can have a keyspace open that lacks the table of presence rows. */
static int check_alone(const struct conversion *c)
{
    struct ph_error cause = {0};
    const int result =
        ph_cassandra_presence_check_alone(c->session, c->keyspace.name, &c->presence.id, &cause);
    return result == PH_OK || result == PH_EINVALID ? PH_OK : ph_fail(c->err, result, "%s", cause.text);
}

/* Runs PART with a presence row, which is not renewed, and with the state as it is then. */
static int run_alone(struct conversion *c, int (*part)(struct conversion *c))
{
    int result = ph_cassandra_presence_begin(&c->presence, c->session, &c->keyspace, false, NULL, c->err);
    result = result == PH_OK ? check_alone(c) : result;
    result = result == PH_OK ? read_state(c) : result;
    result = result == PH_OK ? part(c) : result;
    ph_cassandra_presence_end(&c->presence);
    return result;
}

int ph_upgrade_cassandra_look(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                              bool allows_use, enum ph_upgrade_state *out_state,
                              struct ph_upgrade_origin *origin, struct ph_error *err)
{
    struct conversion c = {.session = session, .keyspace = *keyspace, .err = err, .origin = *origin};
    PH_TRY(read_state(&c));
    *out_state = c.state;
    *origin = c.origin;
    return ph_upgrade_is_due(c.state) && !allows_use ? check_alone(&c) : PH_OK;
}

/* ---- begin ---- */

static int fail_overtaken(const struct conversion *c)
{
    return ph_fail(c->err, PH_EBUSY,
                   "another command has changed the settings of keyspace %s: run this one again",
                   c->keyspace.name);
}

/* The old releases ignore the new tables, so they can still use a keyspace in which this fails. */
static int add_tables(struct conversion *c)
{
    PH_LOCAL(ph_schema_findings_free) struct ph_schema_findings findings = {0};
    const int result = c->report->is_dry_run
                           ? ph_cassandra_schema_check(c->session, &c->keyspace, &findings, c->err)
                           : ph_cassandra_schema_add(c->session, &c->keyspace, &findings, c->err);
    for (size_t i = 0; i < findings.count; i++) {
        c->report->each(findings.list[i].text, findings.list[i].statement, c->report->ctx);
    }
    return result == PH_OK && findings.unmendable > 0
               ? ph_fail(c->err, PH_EINVALID,
                         "keyspace %s has tables or columns that do not match the expected schema",
                         c->keyspace.name)
               : result;
}

/* Everything that needs the old suffix comes before the profile is replaced. */
static int lock_out(struct conversion *c)
{
    char origin[PH_UPGRADE_ORIGIN_TEXT_MAX];
    if (!c->was_finalized) {
        PH_TRY(put(c, FINALIZED, NULL));
        PH_TRY(put(c, FINALIZED_ON_DEMAND, NULL));
    }
    /* These exist if an old snapshot was loaded into a new keyspace. */
    PH_TRY(put(c, PH_CASSANDRA_DERIVED_SINCE, NULL));
    PH_TRY(put(c, PH_CASSANDRA_DERIVED_COMPLETE, NULL));
    PH_TRY(ph_cassandra_identify(c->session, &c->keyspace, &c->recorded, c->err));
    ph_upgrade_origin_format(&c->wanted, origin);
    PH_TRY(put(c, PH_DB_UPGRADE_SETTING, origin));
    /* A server that has read the settings without that row is listed by now. */
    PH_TRY(check_alone(c));
    return ph_cassandra_profile_put(c->session, &c->keyspace, c->err);
}

/* A finalized keyspace keeps its time, which is part of every JMAP state. In any other, the derived tables count as unbuilt. */
static int convert_derived_state(const struct conversion *c)
{
    char since[VALUE_BYTES];
    PH_TRY(get(c, FINALIZED, PH_CQL_EACH_QUORUM, since));
    bool is_complete = since[0] != '\0';
    PH_TRY(is_complete ? PH_OK : get(c, FINALIZED_ON_DEMAND, PH_CQL_EACH_QUORUM, since));
    if (since[0] == '\0' && c->recorded.derived.since_us == 0) {
        (void)snprintf(since, sizeof since, "%llu", (unsigned long long)ph_real_us(&ph_clock_system));
        is_complete = !c->keyspace.derived.is_on_demand;
    }
    PH_TRY(is_complete ? put(c, PH_CASSANDRA_DERIVED_COMPLETE, "true") : PH_OK);
    PH_TRY(since[0] != '\0' ? put(c, PH_CASSANDRA_DERIVED_SINCE, since) : PH_OK);
    PH_TRY(put(c, FINALIZED_ON_DEMAND, NULL));
    PH_TRY(put(c, FINALIZED, NULL));
    return put(c, DELETIONS, NULL);
}

static int convert_settings(struct conversion *c)
{
    if (!ph_upgrade_is_due(c->state) ||
        (c->state == PH_UPGRADE_BEGUN && c->origin.level != c->wanted.level)) {
        return fail_overtaken(c);
    }
    /* An interrupted lock-out may have missed a datacenter. */
    PH_TRY(c->state == PH_UPGRADE_NEEDED ? lock_out(c)
                                         : ph_cassandra_profile_put(c->session, &c->keyspace, c->err));
    ph_sleep_ms((PH_CASSANDRA_BRIEF_SECONDS + 1) * 1000); /* until running commands have a row */
    PH_TRY(check_alone(c));
    PH_TRY(read_state(c));
    if (c->state !=
        PH_UPGRADE_BEGUN) { /* `schema upgrade` of an old release has no row, and writes the profile */
        return fail_overtaken(c);
    }
    /* Until a change of the profile has recorded the new one, it has done nothing that matters to the old one. */
    PH_TRY(c->recorded.is_changing ? put(c, PH_CASSANDRA_CHANGE, NULL) : PH_OK);
    return c->keyspace.is_shared ? PH_OK : convert_derived_state(c);
}

int ph_upgrade_cassandra_begin(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                               const struct ph_upgrade_origin *origin, const struct ph_upgrade_report *report,
                               struct ph_error *err)
{
    struct conversion c = {
        .session = session, .keyspace = *keyspace, .wanted = *origin, .report = report, .err = err};
    if (report->is_dry_run) {
        PH_TRY(read_state(&c));
        PH_TRY(add_tables(&c));
    } else {
        PH_TRY(run_alone(&c, add_tables));
        ph_cassandra_await_agreement(session);
    }
    if (c.recorded.is_changing) {
        ph_upgrade_say(report, "end the unfinished change of the profile: the keyspace has profile %s",
                       ph_cassandra_profile_name(keyspace->profile));
    }
    ph_upgrade_say(report, "record format %d in keyspace %s, which 0.4.0 and earlier releases then refuse",
                   PH_DB_FORMAT, keyspace->name);
    return report->is_dry_run ? PH_OK : run_alone(&c, convert_settings);
}

/* ---- finish ---- */

static int remove_record(struct conversion *c)
{
    PH_TRY(c->state == PH_UPGRADE_BEGUN ? put(c, PH_DB_UPGRADE_SETTING, NULL) : PH_OK);
    PH_TRY(read_state(c));
    return c->state == PH_UPGRADE_DONE ? PH_OK : fail_overtaken(c);
}

int ph_upgrade_cassandra_finish(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                                struct ph_error *err)
{
    return run_alone(&(struct conversion){.session = session, .keyspace = *keyspace, .err = err},
                     remove_record);
}
