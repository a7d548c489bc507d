/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/problems/watch.h"

#include <stdlib.h>

#include "account/directory/directory.h"
#include "account/domain_tenure.h"
#include "admin/core/rights.h"
#include "admin/problems/mail.h"
#include "admin/problems/rows.h"
#include "admin/problems/survey.h"
#include "auth/grant.h"
#include "base/json.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/periodic.h"
#include "directory/ldap_client.h"

enum { SOON_SECONDS = 30 }; /* so that the problems of one cause are handled together */

struct ph_problem_watch {
    struct ph_problem_watch_options options;
    struct ph_admin *admin;
    struct ph_arena arena;
    const char *key;
    struct ph_periodic *job;
    atomic_bool is_cut_off;   /* the last run could not read or write the rows */
    atomic_bool has_accepted; /* the accepted problems were read */

    struct ph_problem_mail *mail; /* these three belong to the job; NULL if nothing is mailed */
    uint64_t site_due_us;
    json_t *stored; /* the problems in the row; NULL before the first write */

    pthread_mutex_t lock; /* for the rest */
    bool has_read;
    json_t *earlier; /* the row of the previous process, until this one has checked the site */
};

static bool is_in_cluster(const struct ph_problem_watch *watch)
{
    return !ph_db_traits(watch->admin->db)->is_local;
}

/* A standby server must not write to its store. */
static bool is_standby(const struct ph_problem_watch *watch)
{
    return watch->admin->is_mirror || watch->admin->is_handing_over;
}

/* ---- Items ---- */

static json_t *text_of(const char *text)
{
    return ph_op_string(ph_bytes_str(text));
}

json_t *ph_problem_item(struct ph_problem problem)
{
    const struct ph_problem_kind *kind = &ph_problem_kinds[problem.id];
    PH_LOCAL_ARENA(arena);
    const char *id = ph_problem_public_id(&problem, &arena);
    json_t *item = json_pack(
        "{s:o, s:s, s:s, s:o, s:s, s:o, s:o, s:o, s:o, s:o, s:I, s:I, s:b, s:s*, s:s*}", "id", text_of(id),
        "kind", kind->name, "severity", ph_severity_name(problem.severity), "text", text_of(problem.text),
        "remedy", kind->remedy, "command", text_of(problem.command), "page", text_of(problem.page), "domain",
        problem.domain[0] == '\0' ? json_null() : text_of(problem.domain), "since",
        ph_op_date((int64_t)(problem.since_us / 1000)), "subject", text_of(problem.subject), "since_s",
        (json_int_t)(problem.since_us / 1000000), "last_s",
        (json_int_t)(kind->survives_restart ? problem.last_us / 1000000 : 0), "of_site",
        kind->source == PH_SOURCE_SITE_CHECK, "customer_remedy", kind->customer_remedy, "needs", kind->needs);
    if (kind->survives_restart) {
        json_object_set_new(item, "code", json_string(kind->code));
        json_object_set_new(item, "settings", json_integer(problem.settings));
        json_object_set_new(item, "last_us", json_integer((json_int_t)problem.last_us));
    }
    if (problem.is_accepted) {
        json_object_set_new(item, "accepted", json_true());
    }
    if (problem.bytes > 0) {
        json_object_set_new(item, "bytes", json_integer((json_int_t)problem.bytes));
    }
    return item;
}

enum ph_severity ph_problem_item_severity(const json_t *item)
{
    enum ph_severity severity = PH_SEVERITY_CRITICAL;
    while (severity > PH_SEVERITY_NOTICE &&
           strcmp(ph_severity_name(severity), ph_json_text_or_empty(item, "severity")) != 0) {
        severity--;
    }
    return severity;
}

/* A problem from before a domain was removed is not its next customer's. */
json_t *ph_problem_item_for(const struct ph_admin *admin, const struct ph_grant *grant, const json_t *item)
{
    static const char *const hidden[] = {"subject", "since_s", "last_s",   "of_site", "customer_remedy",
                                         "needs",   "code",    "settings", "last_us"};
    const struct ph_bytes domain = ph_json_bytes(item, "domain");
    const char *needs = ph_json_text(item, "needs");
    const bool is_limited = ph_grant_is_limited(grant);
    if (needs != NULL && ph_admin_check_scopes(grant, needs, &(struct ph_error){0}) != PH_OK) {
        return NULL;
    }
    if (is_limited && domain.len > 0 && !ph_json_flag(item, "of_site") &&
        (uint64_t)ph_json_number(item, "since_s") <
            ph_domain_tenure_start_us(admin->accounts, domain) / 1000000) {
        return NULL;
    }
    json_t *shown = json_deep_copy(item);
    if (is_limited) {
        const char *remedy = ph_json_text(item, "customer_remedy");
        json_object_set_new(shown, "remedy",
                            json_string(remedy != NULL ? remedy : "Ask the site's administrator."));
        json_object_del(shown, "servers");
    }
    for (size_t i = 0; i < sizeof hidden / sizeof hidden[0]; i++) {
        json_object_del(shown, hidden[i]);
    }
    return shown;
}

static json_t *own_items(const struct ph_log *log)
{
    PH_LOCAL_ARENA(arena);
    size_t count = 0;
    json_t *items = json_array();
    const struct ph_problem *problems = ph_problems_list(log, &arena, &count);
    for (size_t i = 0; i < count; i++) {
        json_array_append_new(items, ph_problem_item(problems[i]));
    }
    return items;
}

/* ---- Learning from the rows ---- */

/* Gives the record the earlier beginnings in ROW. RESTORES also raises what a restart has dropped. */
static void learn(const struct ph_log *log, const json_t *row, bool is_own, bool restores)
{
    const json_t *items = json_object_get(row, "problems");
    for (size_t i = 0; i < json_array_size(items); i++) {
        const json_t *item = json_array_get(items, i);
        struct ph_problem problem = {.text = ph_json_text_or_empty(item, "text"),
                                     .subject = ph_json_text(item, "subject"),
                                     .domain = ph_json_text(item, "domain"),
                                     .command = ph_json_text(item, "command"),
                                     .page = ph_json_text(item, "page"),
                                     .settings = (uint32_t)ph_json_number(item, "settings"),
                                     .bytes = (uint64_t)ph_json_number(item, "bytes"),
                                     .since_us = (uint64_t)ph_json_number(item, "since_s") * 1000000,
                                     .last_us = (uint64_t)ph_json_number(item, "last_us")};
        const char *code = ph_json_text(item, "code"); /* without one, the name of the kind decides */
        for (problem.id = 0; problem.id < PH_PROBLEM_COUNT && (is_own || ph_json_flag(item, "of_site"));
             problem.id++) {
            const struct ph_problem_kind *kind = &ph_problem_kinds[problem.id];
            if (strcmp(kind->name, ph_json_text_or_empty(item, "kind")) != 0 ||
                (code != NULL && strcmp(kind->code, code) != 0)) {
                continue;
            }
            if (restores && kind->survives_restart && problem.last_us > 0) {
                problem.count = kind->repeats;
                ph_problem_raise(log, &problem);
            }
            ph_problem_backdate(log, &problem);
        }
    }
}

void ph_problem_survivors_raise(const struct ph_log *log, const json_t *row)
{
    learn(log, row, true, true);
}

json_t *ph_problem_survivors(const struct ph_log *log)
{
    json_t *items = own_items(log);
    for (size_t i = json_array_size(items); i-- > 0;) {
        if (ph_json_number(json_array_get(items, i), "last_s") == 0) {
            json_array_remove(items, i);
        }
    }
    json_t *row = json_array_size(items) == 0 ? NULL : json_pack("{s:O}", "problems", items);
    json_decref(items);
    return row;
}

static bool is_running(const struct ph_problem_watch *watch, const json_t *row)
{
    return !ph_json_flag(row, "stopped") &&
           ph_problem_row_is_fresh(row, ph_real_seconds(watch->admin->clock));
}

/* After an outage of the store all rows are old, so a server that has just had one reports no other. */
static void check_server(const struct ph_problem_watch *watch, const char *key, const json_t *row)
{
    char text[400];
    if (ph_json_flag(row, "stopped") || is_running(watch, row)) {
        ph_problem_clear(watch->admin->log, PH_PROBLEM_SERVER_SILENT, key);
        return;
    }
    if (watch->is_cut_off) {
        return;
    }
    (void)snprintf(text, sizeof text,
                   "the server %.255s has stopped reporting: it is down, or cannot reach the store",
                   ph_json_text_or_empty(row, "server"));
    ph_problem_raise(watch->admin->log,
                     &(struct ph_problem){PH_PROBLEM_SERVER_SILENT, text, key,
                                          .since_us = (uint64_t)ph_json_number(row, "time") * 1000000});
}

/* Adds the rows of the other servers to ROWS. The embedded store is read only once. */
static int read_rows(struct ph_problem_watch *watch, json_t *rows, struct ph_error *err)
{
    const bool is_needed = !is_standby(watch) && (is_in_cluster(watch) || !watch->has_accepted);
    int result = is_needed ? ph_problem_rows_read(watch->admin->db, rows, err) : PH_OK;
    pthread_mutex_lock(&watch->lock);
    if (result == PH_OK && !watch->has_read) {
        watch->has_read = true;
        watch->earlier = json_deep_copy(json_object_get(rows, watch->key));
        learn(watch->admin->log, watch->earlier, true, true);
    }
    pthread_mutex_unlock(&watch->lock);
    result = is_needed && result == PH_OK ? ph_problem_accepted_load(watch->admin, err) : result;
    if (is_needed && result == PH_OK) {
        watch->has_accepted = true;
    }
    json_object_del(rows, watch->key);
    if (result != PH_OK || !is_in_cluster(watch)) {
        json_object_clear(rows);
    }
    return result;
}

static void learn_all(struct ph_problem_watch *watch, json_t *rows)
{
    pthread_mutex_lock(&watch->lock);
    learn(watch->admin->log, watch->earlier, true, false);
    pthread_mutex_unlock(&watch->lock);
    for (void *at = json_object_iter(rows); at != NULL; at = json_object_iter_next(rows, at)) {
        learn(watch->admin->log, json_object_iter_value(at), false, false);
        check_server(watch, json_object_iter_key(at), json_object_iter_value(at));
    }
}

/* ---- The problems of all servers ---- */

/* Adds the ITEMS of SERVER, which may be NULL, to the object ALL. A problem that several have is listed once, as the worst has it. */
static void merge(json_t *all, const json_t *items, const char *server, bool with_site)
{
    for (size_t i = 0; i < json_array_size(items); i++) {
        json_auto_t *item = json_deep_copy(json_array_get(items, i));
        const char *id = ph_json_text_or_empty(item, "id");
        json_t *known = json_object_get(all, id);
        const bool is_of_site = ph_json_flag(item, "of_site");
        if (server != NULL && !is_of_site) {
            json_t *servers = known == NULL ? json_array() : json_copy(json_object_get(known, "servers"));
            json_t *first =
                known != NULL && ph_json_number(known, "since_s") < ph_json_number(item, "since_s") ? known
                                                                                                    : item;
            json_array_append_new(servers, text_of(server));
            json_t *shared =
                json_pack("{s:o*, s:O*, s:O*}", "servers", servers, "since", json_object_get(first, "since"),
                          "since_s", json_object_get(first, "since_s"));
            json_object_update_new(
                known != NULL && ph_problem_item_severity(known) >= ph_problem_item_severity(item) ? known
                                                                                                   : item,
                shared);
        }
        if ((with_site || !is_of_site) &&
            (known == NULL || ph_problem_item_severity(known) < ph_problem_item_severity(item))) {
            json_object_set(all, id, item);
        }
    }
}

/* WITH_SILENT includes the last known problems of the servers that have stopped reporting. */
static json_t *list_all(const struct ph_problem_watch *watch, const json_t *own, json_t *rows,
                        bool with_silent)
{
    json_auto_t *all = json_object();
    json_t *list = json_array();
    merge(all, own, is_in_cluster(watch) ? watch->options.hostname : NULL, true);
    for (void *at = json_object_iter(rows); at != NULL; at = json_object_iter_next(rows, at)) {
        const json_t *row = json_object_iter_value(at);
        if (with_silent ? !ph_json_flag(row, "stopped") : is_running(watch, row)) {
            merge(all, json_object_get(row, "problems"), ph_json_text_or_empty(row, "server"), false);
        }
    }
    for (unsigned rank = PH_SEVERITY_CRITICAL; rank >= PH_SEVERITY_NOTICE; rank--) {
        for (void *at = json_object_iter(all); at != NULL; at = json_object_iter_next(all, at)) {
            if (ph_problem_item_severity(json_object_iter_value(at)) == rank) {
                json_array_append(list, json_object_iter_value(at));
            }
        }
    }
    return list;
}

json_t *ph_problem_watch_list(struct ph_problem_watch *watch)
{
    struct ph_error err = {0};
    json_auto_t *rows = json_object();
    const int result = read_rows(watch, rows, &err);
    learn_all(watch, rows);
    json_auto_t *own = own_items(watch->admin->log);
    if (result != PH_OK && is_in_cluster(watch)) {
        char text[sizeof err.text + 64];
        (void)snprintf(text, sizeof text, "cannot read the problems of the other servers: %s", err.text);
        const struct ph_problem problem = {PH_PROBLEM_UNREAD, text, "other servers"};
        json_array_append_new(
            own, ph_problem_item(ph_problem_completed(problem, ph_real_us(watch->admin->clock))));
    }
    return list_all(watch, own, rows, false);
}

/* ---- The job ---- */

/* A server first stores its row, so that servers which start together find each other. */
static bool is_reporter(const struct ph_problem_watch *watch, json_t *rows)
{
    for (void *at = json_object_iter(rows); at != NULL; at = json_object_iter_next(rows, at)) {
        if (strcmp(json_object_iter_key(at), watch->key) < 0 &&
            is_running(watch, json_object_iter_value(at))) {
            return false;
        }
    }
    return !is_standby(watch) && (watch->stored != NULL || !is_in_cluster(watch));
}

static bool is_of_site(const struct ph_problem *problem, void *ctx)
{
    (void)ctx;
    return ph_problem_kinds[problem->id].source == PH_SOURCE_SITE_CHECK;
}

/* Without mail, nothing looks up the DNS unasked, but a known problem is checked until it ends. */
static bool has_dns_problem(const struct ph_log *log, struct ph_arena *arena)
{
    size_t count = 0;
    const struct ph_problem *problems = ph_problems_list(log, arena, &count);
    while (count > 0 && problems[count - 1].id != PH_PROBLEM_DNS) {
        count--;
    }
    return count > 0;
}

static bool has_directory_problem(const json_t *items)
{
    size_t i = 0;
    while (i < json_array_size(items) && strcmp(ph_json_text_or_empty(json_array_get(items, i), "kind"),
                                                ph_problem_kinds[PH_PROBLEM_LDAP].name) != 0) {
        i++;
    }
    return i < json_array_size(items);
}

/* Reports whether the directory failed before the restart. Its health check knows only the requests of this process. */
static bool must_recheck_directory(struct ph_problem_watch *watch)
{
    pthread_mutex_lock(&watch->lock);
    const bool has_failed = has_directory_problem(json_object_get(watch->earlier, "problems"));
    pthread_mutex_unlock(&watch->lock);
    return has_failed && ph_directory_client(watch->admin->accounts) != NULL;
}

static void check(struct ph_problem_watch *watch, bool with_site)
{
    struct ph_error err = {0};
    if (must_recheck_directory(watch)) {
        (void)!ph_ldap_check_users(ph_directory_client(watch->admin->accounts), &(struct ph_error){0});
    }
    const struct ph_admin_request request = {.operation = "attention"};
    struct ph_operation op = {.admin = watch->admin, .request = &request, .err = &err};
    ph_arena_init(&op.arena, 0);
    struct ph_survey survey = {.op = &op,
                               .with_server = true,
                               .with_site = with_site,
                               .with_dns =
                                   watch->mail != NULL || has_dns_problem(watch->admin->log, &op.arena)};
    ph_survey_run(&survey);
    ph_survey_fini(&survey);
    ph_arena_fini(&op.arena);
}

/* In a cluster, each write also shows that the server is running. */
static int store(struct ph_problem_watch *watch, json_t *own, bool is_stopped, struct ph_error *err)
{
    if (is_standby(watch) || (!is_in_cluster(watch) && !is_stopped && json_equal(own, watch->stored))) {
        return PH_OK;
    }
    json_t *row = json_pack("{s:s, s:I, s:I, s:b, s:O}", "server", watch->options.hostname, "time",
                            (json_int_t)ph_real_seconds(watch->admin->clock), "interval",
                            (json_int_t)watch->options.check_seconds, "stopped", is_stopped, "problems", own);
    const int result = ph_problem_row_write(watch->admin->db, watch->key, row, err);
    json_decref(row);
    if (result == PH_OK) {
        json_decref(watch->stored);
        watch->stored = json_incref(own);
    }
    return result;
}

static void wake_soon(void *ctx)
{
    const struct ph_problem_watch *watch = ctx;
    const unsigned seconds =
        watch->options.check_seconds < SOON_SECONDS ? watch->options.check_seconds : SOON_SECONDS;
    ph_periodic_wake_at(watch->job, ph_after_ms(seconds * UINT64_C(1000)));
}

/* The problems of a silent server are not resolved. After an outage of the store, every server takes itself for the reporter until
 * the others have written their rows again, so the first run sends nothing. */
static void send_mail(struct ph_problem_watch *watch, const json_t *own, json_t *rows, bool has_rows)
{
    json_auto_t *items = list_all(watch, own, rows, true);
    const struct ph_problem_mail_run mail_run = {.items = items,
                                                 .is_partial = !has_rows,
                                                 .may_send =
                                                     !has_rows || !watch->is_cut_off || !is_in_cluster(watch),
                                                 .job = watch->job};
    ph_problem_mail_run(watch->mail, &mail_run);
}

static int run(void *ctx, struct ph_error *err)
{
    struct ph_problem_watch *watch = ctx;
    const struct ph_log *log = watch->admin->log;
    json_t *rows = json_object();
    const int read = read_rows(watch, rows, err);
    const bool is_reporting = is_reporter(watch, rows);
    const bool is_wanted = ph_problems_take_wanted_check(log);
    const bool with_site = read == PH_OK && is_reporting && (is_wanted || ph_now_us() >= watch->site_due_us);
    if (with_site) {
        watch->site_due_us = ph_after_ms(watch->options.check_seconds * UINT64_C(1000));
    } else if (!is_reporting) {
        watch->site_due_us = 0;
        ph_problems_sweep(log, UINT64_MAX, is_of_site, NULL);
    } else if (read == PH_OK) {
        ph_periodic_wake_at(watch->job, watch->site_due_us); /* an early run must not postpone that check */
    }
    check(watch, with_site);
    learn_all(watch, rows);
    if (watch->stored == NULL && is_in_cluster(watch)) {
        wake_soon(watch);
    } else if (read == PH_OK) {
        pthread_mutex_lock(&watch->lock);
        json_decref(watch->earlier);
        watch->earlier = NULL;
        pthread_mutex_unlock(&watch->lock);
    }
    json_t *own = own_items(watch->admin->log);
    const int result = read == PH_OK ? store(watch, own, false, err) : read;
    if (watch->mail != NULL && is_reporting) {
        send_mail(watch, own, rows, read == PH_OK);
    } else if (watch->mail != NULL) {
        ph_problem_mail_forget(watch->mail);
    }
    const bool was_cut_off = atomic_exchange(&watch->is_cut_off, result != PH_OK);
    if (is_in_cluster(watch) && (was_cut_off || result != PH_OK)) {
        wake_soon(watch);
    }
    json_decref(own);
    json_decref(rows);
    return result;
}

int ph_problem_watch_new(const struct ph_problem_watch_options *options, struct ph_problem_watch **out_watch,
                         struct ph_error *err)
{
    struct ph_problem_watch *watch = ph_zalloc(sizeof *watch);
    watch->options = *options;
    watch->admin = options->admin;
    ph_arena_init(&watch->arena, 0);
    watch->key = ph_problem_row_key(watch->admin, options->hostname, &watch->arena);
    char **mail_to = ph_arena_alloc(&watch->arena, (options->mail_to_count + 1) * sizeof *mail_to);
    for (unsigned i = 0; i < options->mail_to_count; i++) {
        mail_to[i] = ph_arena_strdup(&watch->arena, ph_bytes_str(options->mail_to[i]));
    }
    watch->options.mail_to = mail_to;
    watch->mail = is_standby(watch) ? NULL : ph_problem_mail_new(&watch->options);
    pthread_mutex_init(&watch->lock, NULL);
    /* The job is not listed: its failures are those of the store, which has a problem of its own. */
    watch->job =
        ph_periodic_new(&(struct ph_periodic_options){.name = "problems",
                                                      .interval_ms = options->check_seconds * UINT64_C(1000),
                                                      .run = run,
                                                      .ctx = watch});
    ph_problems_set_wake(watch->admin->log, wake_soon, watch);
    if (watch->mail != NULL && is_in_cluster(watch)) {
        wake_soon(watch); /* after a crash, its old row must not be mailed as a silent server */
    }
    json_auto_t *rows = json_object();
    (void)!read_rows(watch, rows,
                     &(struct ph_error){0}); /* before the first success, which must end a restored problem */
    if (must_recheck_directory(watch)) {
        ph_periodic_wake_at(watch->job, ph_after_ms(0));
    }
    *out_watch = watch;
    return ph_periodic_start(watch->job, err);
}

const struct ph_problem_watch_options *ph_problem_watch_options(const struct ph_problem_watch *watch)
{
    return &watch->options;
}

void ph_problem_watch_free(struct ph_problem_watch **watch_ptr)
{
    struct ph_problem_watch *watch = *watch_ptr;
    if (watch == NULL) {
        return;
    }
    ph_problems_set_wake(watch->admin->log, NULL, NULL);
    ph_periodic_free(&watch->job);
    *watch_ptr = NULL;
    json_auto_t *survivors = ph_problem_survivors(watch->admin->log);
    if (!watch->has_read && survivors != NULL) { /* those of the previous process must survive too */
        json_auto_t *rows = json_object();
        (void)!read_rows(watch, rows, &(struct ph_error){0});
    }
    json_auto_t *own = own_items(watch->admin->log);
    if (watch->stored != NULL || survivors != NULL || watch->earlier != NULL || has_directory_problem(own)) {
        (void)!store(watch, own, true, &(struct ph_error){0});
    }
    json_decref(watch->stored);
    json_decref(watch->earlier);
    ph_problem_mail_free(&watch->mail);
    pthread_mutex_destroy(&watch->lock);
    ph_arena_fini(&watch->arena);
    free(watch);
}
