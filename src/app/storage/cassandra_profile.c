/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `schema upgrade --profile`: another profile for a keyspace, and then, with servers running, what that wants of its rows.
 */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "app/storage/cassandra.h"
#include "app/storage/encryption.h"
#include "app/storage/layers.h"
#include "base/plural.h"
#include "db/cassandra/profile.h"
#include "store/cluster/allotment.h"
#include "task/rekey.h"

enum { TEXT_BYTES = 512 };
static const uint64_t SAY_MS = 5000;
static const uint64_t CLOCKS_APART_MS = 60000;

struct saying {
    void (*each)(const char *text, const char *statement, void *ctx);
    void *ctx;
    uint64_t said_ms;
};

/* ---- What it would mean ---- */

static void say_findings(const struct saying *saying, const struct ph_schema_findings *findings)
{
    for (size_t i = 0; i < findings->count; i++) {
        saying->each(findings->list[i].text, findings->list[i].statement, saying->ctx);
    }
}

static void say_rows(const struct saying *saying, enum ph_cassandra_profile to,
                     const struct ph_profile_outlook *outlook)
{
    char text[TEXT_BYTES];
    const char *about = outlook->is_estimated ? "about " : "";
    snprintf(text, sizeof text, "%s%s %s %s%s", about, PH_PLURAL(outlook->mailboxes, "mailbox"),
             outlook->mailboxes == 1 ? "has" : "have", about, PH_PLURAL(outlook->messages, "message"));
    saying->each(text, NULL, saying->ctx);
    if (to == PH_CASSANDRA_LWT && (outlook->is_change || outlook->has_old_keys)) {
        snprintf(text, sizeof text, "%s%" PRIu64 " of them will be rekeyed by UID while the servers run",
                 about, outlook->keys);
        saying->each(text, NULL, saying->ctx);
    } else if (outlook->is_change) {
        saying->each("no rows need to change", NULL, saying->ctx);
    }
}

static int look(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                const struct saying *saying, struct ph_error *err)
{
    struct ph_profile_outlook outlook;
    char text[TEXT_BYTES];
    int result = ph_cassandra_profile_look(session, keyspace, &outlook, err);
    if (result == PH_OK) {
        const char *to = ph_cassandra_profile_name(keyspace->profile);
        snprintf(text, sizeof text, outlook.is_change ? "profile %s changes to %s" : "profile %s stays %s",
                 ph_cassandra_profile_name(outlook.from), to);
        saying->each(text, NULL, saying->ctx);
        say_findings(saying, &outlook.missing);
        say_rows(saying, keyspace->profile, &outlook);
    }
    if (result == PH_OK && outlook.is_change && outlook.process_count > 0) {
        snprintf(text, sizeof text, "reload with the new profile, or stop, these servers first (%zu): %s",
                 outlook.process_count, outlook.processes);
        saying->each(text, NULL, saying->ctx);
    }
    ph_schema_findings_free(&outlook.missing);
    return result;
}

/* ---- Rows ---- */

static int say_progress(const struct ph_rekey_counts *counts, void *ctx, struct ph_error *err)
{
    struct saying *saying = ctx;
    uint64_t now_ms = ph_mono_ms(&ph_clock_system);
    (void)err;
    if (saying->said_ms == 0 || now_ms - saying->said_ms >= SAY_MS) {
        saying->said_ms = now_ms;
        fprintf(stderr, "%s: %.1f %%, %" PRIu64 " mailboxes, %" PRIu64 " messages changed\n",
                counts->is_second ? "second pass" : "mailboxes", counts->part * 100, counts->mailboxes,
                counts->messages);
        if (counts->postponed > 0) {
            char mailbox[PH_UUID_TEXT_LEN + 1];
            ph_uuid_format(&counts->failed_mailbox, mailbox);
            fprintf(stderr, "%" PRIu64 " postponed, to be retried; last error, in mailbox %s: %s\n",
                    counts->postponed, mailbox, counts->failure.text);
        }
    }
    return PH_OK;
}

static int rekey(const struct ph_config *config, struct ph_cql_session *session,
                 const struct ph_cassandra_keyspace *keyspace, struct saying *saying, struct ph_error *err)
{
    struct ph_log log;
    struct ph_db *db = NULL;
    struct ph_cipher *cipher = NULL;
    struct ph_rekey_counts counts;
    char text[TEXT_BYTES];
    ph_layers_log(config, &log);
    int result = ph_app_cassandra_open_as(config, keyspace, &log, &db, err);
    result = result == PH_OK ? ph_app_encryption_open(config, db, NULL, &cipher, err) : result;
    if (result == PH_OK) {
        const struct ph_rekey_options options = {
            .db = db, .clock = &ph_clock_system, .went_on = say_progress, .ctx = saying};
        result = ph_rekey_run(&options, &counts, err);
    }
    ph_db_close(&db);
    ph_cipher_free(&cipher);
    if (result == PH_OK) {
        result = ph_cassandra_profile_settled(session, keyspace->name, err);
    }
    if (result == PH_OK) {
        snprintf(text, sizeof text, "all rows are keyed by UID: %s in %s%s",
                 PH_PLURAL(counts.messages, "message"), PH_PLURAL(counts.mailboxes, "mailbox"),
                 counts.was_resumed ? ", plus those of earlier runs" : "");
        saying->each(text, NULL, saying->ctx);
    }
    return result;
}

/* Other profiles leave no marks of what they delete (mailbox/deferred/allot.h). Before the change, so that none is without it. */
static int note_beginning(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                          struct ph_error *err)
{
    struct ph_cassandra_remembered before;
    char number[24];
    int result = ph_cassandra_remembered_read(session, keyspace->name, &before, err);
    if (result != PH_OK || !before.is_there || before.is_shared || before.profile == PH_CASSANDRA_DEFERRED) {
        return result;
    }
    snprintf(number, sizeof number, "%" PRIu64, ph_real_us(&ph_clock_system) / 1000 + CLOCKS_APART_MS);
    return ph_cassandra_setting_put(session, keyspace->name, PH_ALLOTMENT_BEGUN, number, err);
}

/* All servers wait for its end: a terminal that goes away is not to leave them so. */
static int change_undisturbed(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                              struct ph_schema_findings *out_done, struct ph_error *err)
{
    static const int signals[] = {SIGHUP, SIGINT, SIGTERM, SIGTSTP};
    enum { COUNT = sizeof signals / sizeof signals[0] };
    const struct sigaction ignore = {.sa_handler = SIG_IGN};
    struct sigaction before[COUNT];
    for (unsigned i = 0; i < COUNT; i++) {
        sigaction(signals[i], &ignore, &before[i]);
    }
    int result = ph_cassandra_profile_change(session, keyspace, out_done, err);
    for (unsigned i = 0; i < COUNT; i++) {
        sigaction(signals[i], &before[i], NULL);
    }
    return result;
}

int ph_app_cassandra_profile(const struct ph_config *config, struct ph_cql_session *session,
                             const struct ph_app_schema_request *request,
                             void (*each)(const char *text, const char *statement, void *ctx), void *ctx,
                             struct ph_error *err)
{
    struct saying saying = {.each = each, .ctx = ctx};
    struct ph_schema_findings done;
    struct ph_cassandra_remembered now;
    char text[TEXT_BYTES];
    if (request->is_dry_run) {
        return look(session, &request->keyspace, &saying, err);
    }
    int result = request->keyspace.profile == PH_CASSANDRA_DEFERRED
                     ? note_beginning(session, &request->keyspace, err)
                     : PH_OK;
    if (result != PH_OK) {
        return result;
    }
    result = change_undisturbed(session, &request->keyspace, &done, err);
    say_findings(&saying, &done);
    ph_schema_findings_free(&done);
    if (result == PH_OK) {
        result = ph_cassandra_remembered_read(session, request->keyspace.name, &now, err);
    }
    if (result != PH_OK) {
        return result;
    }
    snprintf(text, sizeof text, "profile %s: servers configured with this profile can now start",
             ph_cassandra_profile_name(now.profile));
    each(text, NULL, ctx);
    return now.has_old_keys ? rekey(config, session, &request->keyspace, &saying, err) : PH_OK;
}
