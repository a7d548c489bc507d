/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/health/mirrors.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "admin/audit/audit.h"
#include "admin/core/operations-private.h"
#include "auth/credential/tokens.h"
#include "base/array.h"
#include "base/future.h"
#include "base/json.h"
#include "base/local.h"
#include "base/mem.h"
#include "migrate/store/source_check.h"
#include "migrate/store/standby.h"

enum { AUDIT_MS = 3600 * 1000, WRITES_PER_MAX_LAG = 4 };

struct peer {
    char *token_name;
    struct ph_standby_report report;
    struct ph_segment_damage damage;
    uint64_t write_due_ms; /* monotonic, like the next */
    uint64_t audit_due_ms;
};

struct ph_mirrors {
    pthread_mutex_t lock;
    PH_ARRAY(struct peer) peers;
    json_t *details;
    int64_t current_ms;
    struct ph_source_check *source_check;
};

struct ph_mirrors *ph_mirrors_new(void)
{
    struct ph_mirrors *mirrors = ph_zalloc(sizeof *mirrors);
    pthread_mutex_init(&mirrors->lock, NULL);
    mirrors->details = json_object();
    mirrors->source_check = ph_source_check_new();
    return mirrors;
}

void ph_mirrors_free(struct ph_mirrors **mirrors)
{
    if (*mirrors == NULL) {
        return;
    }
    for (size_t i = 0; i < (*mirrors)->peers.count; i++) {
        free((*mirrors)->peers.items[i].token_name);
    }
    ph_array_fini(&(*mirrors)->peers);
    json_decref((*mirrors)->details);
    ph_source_check_free(&(*mirrors)->source_check);
    pthread_mutex_destroy(&(*mirrors)->lock);
    free(*mirrors);
    *mirrors = NULL;
}

int64_t ph_mirrors_now_ms(const struct ph_admin *admin)
{
    return (int64_t)(ph_real_us(admin->clock) / 1000);
}

struct ph_source_check *ph_mirrors_source_check(const struct ph_admin *admin)
{
    return admin->mirrors->source_check;
}

/* ---- What the process learns ---- */

/* Finds or adds the peer, and returns with the lock held. */
static struct peer *lock_peer(struct ph_mirrors *mirrors, const char *token_name)
{
    pthread_mutex_lock(&mirrors->lock);
    for (size_t i = 0; i < mirrors->peers.count; i++) {
        if (strcmp(mirrors->peers.items[i].token_name, token_name) == 0) {
            return &mirrors->peers.items[i];
        }
    }
    ph_array_push(&mirrors->peers, (struct peer){.token_name = ph_strdup(token_name)});
    return &mirrors->peers.items[mirrors->peers.count - 1];
}

static const char *token_name_of(const struct ph_admin_request *caller)
{
    return caller->actor + strlen("token:");
}

static bool take_turn(const struct ph_admin *admin, uint64_t *due_ms, uint64_t interval_ms)
{
    const uint64_t now_ms = ph_mono_ms(admin->clock);
    const bool is_due = now_ms >= *due_ms;
    *due_ms = is_due ? now_ms + interval_ms : *due_ms;
    return is_due;
}

void ph_mirrors_audit(const struct ph_admin *admin, const struct ph_admin_request *caller)
{
    struct peer *peer = lock_peer(admin->mirrors, token_name_of(caller));
    const bool is_due = take_turn(admin, &peer->audit_due_ms, AUDIT_MS);
    pthread_mutex_unlock(&admin->mirrors->lock);
    if (is_due) {
        ph_audit_record(admin, caller, PH_AUDIT_READ, PH_OK);
    }
}

int ph_mirrors_report(const struct ph_admin *admin, const struct ph_admin_request *caller, int64_t lag_ms,
                      struct ph_error *err)
{
    const int64_t now_ms = ph_mirrors_now_ms(admin);
    if (lag_ms < 0) {
        return ph_fail(err, PH_EINVALID, "the reported lag is negative");
    }
    const struct ph_standby_report report = {now_ms, lag_ms < now_ms ? now_ms - lag_ms : 0};
    struct peer *peer = lock_peer(admin->mirrors, token_name_of(caller));
    peer->report = report;
    const bool is_due = take_turn(admin, &peer->write_due_ms,
                                  (uint64_t)admin->mirror_lag_seconds * 1000 / WRITES_PER_MAX_LAG);
    pthread_mutex_unlock(&admin->mirrors->lock);
    return is_due ? ph_standby_report_set(admin->db, token_name_of(caller), &report, err) : PH_OK;
}

void ph_mirrors_report_damage(const struct ph_admin *admin, const struct ph_admin_request *caller,
                              const struct ph_segment_damage *damage)
{
    lock_peer(admin->mirrors, token_name_of(caller))->damage = *damage;
    pthread_mutex_unlock(&admin->mirrors->lock);
}

void ph_mirrors_set(const struct ph_admin *admin, const char *key, const char *text)
{
    pthread_mutex_lock(&admin->mirrors->lock);
    if (text == NULL || text[0] == '\0') {
        json_object_del(admin->mirrors->details, key);
    } else {
        json_object_set_new(admin->mirrors->details, key, ph_op_string(ph_bytes_str(text)));
    }
    pthread_mutex_unlock(&admin->mirrors->lock);
}

void ph_mirrors_set_current(const struct ph_admin *admin, int64_t current_ms)
{
    pthread_mutex_lock(&admin->mirrors->lock);
    admin->mirrors->current_ms = current_ms;
    pthread_mutex_unlock(&admin->mirrors->lock);
}

/* ---- The status ---- */

static json_int_t lag_since(const struct ph_admin *admin, int64_t current_ms)
{
    const int64_t now_ms = ph_mirrors_now_ms(admin);
    if (ph_is_future(current_ms, now_ms)) {
        return current_ms - now_ms; /* the real lag is unknown, and must not look small */
    }
    return now_ms > current_ms ? now_ms - current_ms : 0;
}

static void describe_damage(const struct ph_segment_damage *damage, json_t *object)
{
    char text[PH_SEGMENT_DAMAGE_TEXT_BYTES];
    if (ph_segment_damage_exists(damage)) {
        json_object_set_new(object, "damage", json_string(ph_segment_damage_text(damage, text)));
    }
}

static void describe_own(const struct ph_admin *admin, struct ph_standby *standby, json_t *status)
{
    if (admin->mirrors != NULL) {
        pthread_mutex_lock(&admin->mirrors->lock);
        standby->has_copy = standby->has_copy || admin->mirrors->current_ms != 0;
        standby->current_ms =
            admin->mirrors->current_ms != 0 ? admin->mirrors->current_ms : standby->current_ms;
        pthread_mutex_unlock(&admin->mirrors->lock);
    }
    json_object_update_new(
        status, json_pack("{s:o, s:b, s:I}", "primary", ph_op_string(ph_bytes_str(admin->mirror_primary)),
                          "has_copy", standby->has_copy, "lag_ms", lag_since(admin, standby->current_ms)));
}

/* The reason for a stop outlasts the process, and any later error. */
static int describe_stop(const struct ph_admin *admin, json_t *status, struct ph_error *err)
{
    struct ph_standby_stop stop;
    const int result = ph_standby_stop_get(admin->db, &stop, err);
    if (stop.reason.code != PH_OK) {
        json_object_set_new(status, "stopped", json_string(PH_MIRRORS_STOPPED));
        json_object_set_new(status, "error", ph_op_string(ph_bytes_str(stop.reason.text)));
    }
    return result;
}

static int add_token(const struct ph_admin_token_row *row, void *ctx)
{
    unsigned scopes = 0;
    if (ph_token_scopes_parse(row->scopes, &scopes, NULL) == PH_OK && (scopes & PH_TOKEN_MIRROR) != 0) {
        json_array_append_new(ctx, json_pack("[o, I]", ph_op_string(row->name), (json_int_t)row->created_ms));
    }
    return 0;
}

static int describe_peer(const struct ph_admin *admin, const json_t *token, json_t *list,
                         struct ph_error *err)
{
    const char *name = json_string_value(json_array_get(token, 0));
    const int64_t created_ms = json_integer_value(json_array_get(token, 1));
    const int64_t now_ms = ph_mirrors_now_ms(admin);
    struct ph_standby_report report;
    struct ph_segment_damage damage = {0};
    const int result = ph_standby_report_get(admin->db, name, &report, err);
    if (admin->mirrors != NULL) {
        const struct peer *peer = lock_peer(admin->mirrors, name);
        const bool is_newer = peer->report.received_ms >= report.received_ms ||
                              (peer->report.received_ms != 0 && ph_is_future(report.received_ms, now_ms));
        report = is_newer ? peer->report : report;
        damage = peer->damage;
        pthread_mutex_unlock(&admin->mirrors->lock);
    }
    /* An older report is from a revoked token of the same name. */
    if (report.received_ms >= (ph_is_future(created_ms, now_ms) ? 1 : created_ms)) {
        json_array_append_new(list, json_pack("{s:s, s:I, s:o}", "name", name, "lag_ms",
                                              lag_since(admin, report.current_ms), "last_report",
                                              ph_op_date(report.received_ms)));
        describe_damage(&damage, json_array_get(list, json_array_size(list) - 1));
    }
    return result;
}

static int describe_peers(const struct ph_admin *admin, json_t *status, struct ph_error *err)
{
    json_auto_t *tokens = json_array();
    json_t *list = json_array();
    json_object_set_new(status, "mirrors", list);
    PH_TRY(ph_store_admin_token_find(admin->db, PH_TOKEN_BY_OWNER, PH_BYTES(""), add_token, tokens, err));
    for (size_t i = 0; i < json_array_size(tokens); i++) {
        PH_TRY(describe_peer(admin, json_array_get(tokens, i), list, err));
    }
    return PH_OK;
}

static bool is_late(const struct ph_admin *admin, const json_t *mirror, long long *out_seconds)
{
    const json_int_t lag_ms = json_integer_value(json_object_get(mirror, "lag_ms"));
    *out_seconds = lag_ms / 1000;
    return lag_ms > (json_int_t)admin->mirror_lag_seconds * 1000;
}

static enum ph_health_status evaluate_damage(const json_t *status, char *cause, size_t size)
{
    const json_t *peers = json_object_get(status, "mirrors");
    if (json_object_get(status, "damage") != NULL) {
        (void)snprintf(cause, size, "this copy has %s: see `content-not-replaced` in the log if that lasts",
                       ph_json_text_or_empty(status, "damage"));
        return PH_DEGRADED;
    }
    for (size_t i = 0; i < json_array_size(peers); i++) {
        const json_t *peer = json_array_get(peers, i);
        if (json_object_get(peer, "damage") != NULL) {
            (void)snprintf(cause, size, "the mirror %s has %s: run `posthouse check` there",
                           ph_json_text_or_empty(peer, "name"), ph_json_text_or_empty(peer, "damage"));
            return PH_DEGRADED;
        }
    }
    return PH_HEALTHY;
}

static enum ph_health_status evaluate(const struct ph_admin *admin, const json_t *status, char *cause,
                                      size_t size)
{
    static const char *const warnings[] = {"error", "problem", "backup_error", "omitted"};
    const json_t *peers = json_object_get(status, "mirrors");
    const char *error = ph_json_text_or_empty(status, "error");
    const char *colon = error[0] == '\0' ? "" : ": ";
    long long seconds = 0;
    if (json_object_get(status, "stopped") != NULL) {
        (void)snprintf(cause, size, "%s", ph_json_text_or_empty(status, "stopped"));
        return PH_UNHEALTHY;
    }
    if (json_object_get(status, "damage") != NULL) {
        (void)snprintf(cause, size, "%s", ph_json_text_or_empty(status, "damage"));
        return PH_DEGRADED;
    }
    if (json_is_false(json_object_get(status, "has_copy"))) {
        (void)snprintf(cause, size, "the first pass is not complete%s%s", colon, error);
        return PH_UNHEALTHY;
    }
    if (is_late(admin, status, &seconds)) {
        (void)snprintf(cause, size, "the copy is %lld s behind the primary%s%s", seconds, colon, error);
        return PH_UNHEALTHY;
    }
    for (size_t i = 0; i < json_array_size(peers); i++) {
        if (is_late(admin, json_array_get(peers, i), &seconds)) {
            (void)snprintf(cause, size,
                           "the mirror %s is %lld s behind: run `posthouse mirror status` there, or revoke "
                           "its token if it no longer exists",
                           ph_json_text_or_empty(json_array_get(peers, i), "name"), seconds);
            return PH_DEGRADED;
        }
    }
    for (size_t i = 0; i < sizeof warnings / sizeof warnings[0]; i++) {
        if (json_object_get(status, warnings[i]) != NULL) {
            (void)snprintf(cause, size, "%s", ph_json_text_or_empty(status, warnings[i]));
            return PH_DEGRADED;
        }
    }
    return evaluate_damage(status, cause, size);
}

static bool has_no_mirror(const json_t *status)
{
    return json_object_get(status, "lag_ms") == NULL &&
           json_array_size(json_object_get(status, "mirrors")) == 0;
}

static int describe(const struct ph_admin *admin, json_t *status, struct ph_error *err)
{
    struct ph_standby standby = {PH_STANDBY_NONE};
    int result = admin->is_mirror ? ph_standby_get(admin->db, &standby, err) : PH_OK;
    const char *copy = standby.role == PH_STANDBY_RETIRED ? "retired" : "mirror";
    const char *source = admin->is_handing_over ? "handover" : "primary";
    json_object_update_new(status, json_pack("{s:s, s:b}", "role", admin->is_mirror ? copy : source,
                                             "running", admin->pool != NULL));
    if (admin->is_mirror) {
        struct ph_segment_damage damage = {0};
        if (result == PH_OK && ph_db_traits(admin->db)->is_local) {
            result = ph_segment_damage_get(admin->blobs, &damage, err);
        }
        describe_own(admin, &standby, status);
        describe_damage(&damage, status);
    } else {
        result = describe_peers(admin, status, err);
    }
    if (admin->mirrors != NULL && !has_no_mirror(status)) {
        pthread_mutex_lock(&admin->mirrors->lock);
        json_object_update_new(status, json_deep_copy(admin->mirrors->details));
        pthread_mutex_unlock(&admin->mirrors->lock);
        const struct ph_error damage = ph_source_check_damage(admin->mirrors->source_check);
        if (damage.code != PH_OK) {
            json_object_set_new(status, "damage", ph_op_string(ph_bytes_str(damage.text)));
        }
    }
    return result == PH_OK && admin->is_mirror ? describe_stop(admin, status, err) : result;
}

int ph_mirrors_status(const struct ph_admin *admin, json_t *status, struct ph_error *err)
{
    struct ph_health_finding finding = {0};
    const int result = describe(admin, status, err);
    finding.status = evaluate(admin, status, finding.cause, sizeof finding.cause);
    json_object_set_new(status, "health", json_string(ph_health_status_name(finding.status)));
    if (finding.status != PH_HEALTHY) {
        json_object_set_new(status, "cause", ph_op_string(ph_bytes_str(finding.cause)));
    }
    return result;
}

/* The check "store" reports a store that cannot be read. */
void ph_mirrors_check(const struct ph_admin *admin, struct ph_health_finding *finding)
{
    json_auto_t *status = json_object();
    finding->is_absent = describe(admin, status, &(struct ph_error){0}) != PH_OK || has_no_mirror(status);
    if (!finding->is_absent) {
        finding->status = evaluate(admin, status, finding->cause, sizeof finding->cause);
    }
}
