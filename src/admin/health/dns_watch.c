/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Each check has a new resolver, because an older one may have cached that a record does not exist. It does not validate:
 * `doctor` reports DNSSEC failures. A job, which starts on first use, works through the pending names.
 */
#include "admin/health/dns_watch.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/json.h"
#include "base/mem.h"
#include "base/periodic.h"
#include "dns/dns.h"
#include "dns/resolver.h"

enum { GOOD_MS = 3600 * 1000, BAD_MS = 600 * 1000 }; /* how long a state without and with problems is used */

struct ph_dns_watch {
    struct ph_admin *admin;
    struct ph_periodic *job;
    atomic_bool is_ending;
    atomic_uint forgotten; /* counts calls, so that a check that began earlier is not kept */
    pthread_mutex_t lock;  /* for the rest */
    json_t *states;        /* by name */
    json_t *pending;       /* names as keys, in the order of their checks */
};

static int64_t now_ms(const struct ph_admin *admin)
{
    return (int64_t)(ph_real_us(admin->clock) / 1000U);
}

/* ---- One check ---- */

static void open_dns(const struct ph_admin *admin, struct ph_dns_query *query)
{
    const struct ph_resolver_options options = {
        .servers = admin->dns_servers,
        .server_count = admin->dns_server_count,
        .dnssec = PH_DNSSEC_OFF,
        .log = admin->log,
        .is_temporary = true,
    };
    struct ph_resolver *resolver = NULL;
    int result =
        admin->has_no_network
            ? ph_fail(
                  &query->failure, PH_EDENIED,
                  "the server's sandbox allows no DNS queries: set dns.resolvers, or run posthouse doctor")
            : ph_resolver_new(&options, &resolver, &query->failure);
    result = result == PH_OK ? ph_dns_open(resolver, &query->dns, &query->failure) : result;
    if (result == PH_OK && admin->dns_watch != NULL) {
        ph_dns_set_cancel(query->dns, &admin->dns_watch->is_ending);
    }
}

/* Returns why RESULT is incomplete, or "". */
static json_t *failure_of(const json_t *result)
{
    const json_t *records = json_object_get(result, "records");
    for (size_t i = 0; i < json_array_size(records); i++) {
        const json_t *record = json_array_get(records, i);
        if (json_is_true(json_object_get(record, "required")) &&
            strcmp(json_string_value(json_object_get(record, "status")), "unknown") == 0) {
            return json_deep_copy(json_object_get(record, "problem"));
        }
    }
    return json_string("");
}

/* Takes the reference to FAILURE. */
static void keep(struct ph_dns_watch *watch, const char *name, const json_t *findings, json_t *failure,
                 unsigned forgotten)
{
    json_t *problems = json_object(); /* by the purpose of their record */
    for (size_t i = 0; i < json_array_size(findings); i++) {
        const json_t *finding = json_array_get(findings, i);
        if (json_is_true(json_object_get(finding, "required"))) {
            const char *purpose =
                ph_json_text(finding, "purpose") != NULL ? ph_json_text(finding, "purpose") : "other";
            const char *before = ph_json_text_or_empty(problems, purpose);
            json_object_set_new(problems, purpose,
                                json_sprintf("%s%s%s", before, before[0] == '\0' ? "" : "; ",
                                             ph_json_text_or_empty(finding, "problem")));
        }
    }
    json_t *state = json_pack("{s:I, s:o, s:o}", "time_ms", (json_int_t)now_ms(watch->admin), "problems",
                              problems, "failure", failure);
    pthread_mutex_lock(&watch->lock);
    if (forgotten == watch->forgotten) {
        json_object_set(watch->states, name, state);
    }
    pthread_mutex_unlock(&watch->lock);
    json_decref(state);
}

void ph_dns_watch_forget(struct ph_dns_watch *watch, const char *domain)
{
    if (watch != NULL) {
        pthread_mutex_lock(&watch->lock);
        watch->forgotten++;
        json_object_del(watch->states, domain);
        pthread_mutex_unlock(&watch->lock);
    }
}

int ph_dns_watch_check(struct ph_admin *admin, const char *domain, enum ph_dns_detail detail,
                       const char *failure, json_t **out_result, struct ph_error *err)
{
    struct ph_dns_query query = {.domain = domain[0] == '\0' ? NULL : domain, .detail = detail};
    const unsigned forgotten = admin->dns_watch != NULL ? admin->dns_watch->forgotten : 0;
    *out_result = NULL;
    if (failure[0] == '\0') {
        open_dns(admin, &query);
    } else {
        (void)ph_fail(&query.failure, PH_EUNAVAILABLE, "%s", failure);
    }
    const int result = admin->check_dns(admin, &query, out_result, err);
    ph_dns_close(&query.dns);
    if (admin->dns_watch != NULL) {
        keep(admin->dns_watch, domain, json_object_get(*out_result, "findings"),
             result == PH_OK ? failure_of(*out_result)
                             : json_string("the domain could not be read from the store"),
             forgotten);
    }
    return result;
}

/* ---- In the background ---- */

/* Removes DONE, unless it is NULL, from the pending names. Returns a copy of the next one, or NULL if the run must end. */
static char *next_name(struct ph_dns_watch *watch, const char *done)
{
    pthread_mutex_lock(&watch->lock);
    if (done != NULL) {
        json_object_del(watch->pending, done);
    }
    const char *name = watch->is_ending ? NULL : json_object_iter_key(json_object_iter(watch->pending));
    char *copy = name == NULL ? NULL : ph_strdup(name);
    pthread_mutex_unlock(&watch->lock);
    return copy;
}

/* If no name server answers for the host, the other names are not tried: each would wait for its timeout. */
static int run(void *ctx, struct ph_error *err)
{
    struct ph_dns_watch *watch = ctx;
    char *failure = ph_strdup("");
    int outcome = PH_PERIODIC_IDLE;
    for (char *name = next_name(watch, NULL); name != NULL;) {
        json_t *result = NULL;
        struct ph_error cause = {0};
        const int checked = ph_dns_watch_check(watch->admin, name, PH_DNS_REQUIRED, failure, &result, &cause);
        if (ph_error_is_trouble(checked)) {
            outcome = ph_fail(err, checked, "%s", cause.text);
        } else if (outcome == PH_PERIODIC_IDLE) {
            outcome = PH_OK;
        }
        if (checked == PH_OK && name[0] == '\0') {
            free(failure);
            failure = ph_strdup(json_string_value(json_object_get(result, "failure")));
        }
        json_decref(result);
        char *done = name;
        name = next_name(watch, done);
        free(done);
    }
    free(failure);
    return outcome;
}

static bool is_current(const struct ph_dns_watch *watch, const json_t *state)
{
    const bool is_good = json_object_size(json_object_get(state, "problems")) == 0 &&
                         json_string_length(json_object_get(state, "failure")) == 0;
    const int64_t age_ms = now_ms(watch->admin) - json_integer_value(json_object_get(state, "time_ms"));
    return state != NULL && age_ms >= 0 && age_ms < (is_good ? GOOD_MS : BAD_MS);
}

json_t *ph_dns_watch_get(struct ph_dns_watch *watch, const char *domain, bool *out_is_pending)
{
    pthread_mutex_lock(&watch->lock);
    json_t *state = json_deep_copy(json_object_get(watch->states, domain));
    if (!is_current(watch, state)) {
        *out_is_pending = true;
        json_object_set_new(watch->pending, domain, json_true());
        ph_periodic_wake(watch->job);
        (void)!ph_periodic_start(watch->job, NULL); /* the next call tries again */
    }
    pthread_mutex_unlock(&watch->lock);
    return state;
}

struct ph_dns_watch *ph_dns_watch_new(struct ph_admin *admin)
{
    struct ph_dns_watch *watch = ph_zalloc(sizeof *watch);
    watch->admin = admin;
    watch->states = json_object();
    watch->pending = json_object();
    pthread_mutex_init(&watch->lock, NULL);
    watch->job = ph_periodic_new(
        &(struct ph_periodic_options){.name = "dns-check", .run = run, .ctx = watch, .log = admin->log});
    return watch;
}

void ph_dns_watch_free(struct ph_dns_watch **watch_ptr)
{
    struct ph_dns_watch *watch = *watch_ptr;
    if (watch == NULL) {
        return;
    }
    watch->is_ending = true;
    ph_periodic_free(&watch->job);
    *watch_ptr = NULL;
    json_decref(watch->states);
    json_decref(watch->pending);
    pthread_mutex_destroy(&watch->lock);
    free(watch);
}
