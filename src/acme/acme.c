/* SPDX-License-Identifier: Apache-2.0 */
/* The thread that checks the certificates periodically. */
#include "acme/acme-private.h"
#include "base/mem.h"

/* Between a half and the whole interval, so that servers that collided over the lease do not collide again. */
static uint64_t interval_ms(const struct ph_acme *acme)
{
    const uint64_t half_ms = (uint64_t)acme->options.check_seconds * 500U;
    uint32_t jitter = 0;
    ph_rand_fill(&ph_rand_system, &jitter, sizeof jitter);
    return half_ms + jitter % (half_ms + 1);
}

static int run(void *ctx, struct ph_error *err)
{
    struct ph_acme *acme = ctx;
    const int result = ph_acme_check(acme, !acme->options.is_read_only, err);
    if (result != PH_OK) {
        ph_log_event(acme->options.log, PH_LOG_WARNING, "acme-failed", "%s", err->text);
    }
    ph_periodic_set_next(acme->job, ph_after_ms(interval_ms(acme)));
    return result;
}

int ph_acme_new(const struct ph_acme_options *options, struct ph_acme **out_acme, struct ph_error *err)
{
    json_t *account = NULL;
    const int probe = ph_acme_state_get(options->db, PH_ACME_ACCOUNT, options->directory, &account, err);
    json_decref(account);
    if (probe == PH_EINVALID) {
        return ph_fail(err, probe, "acme.directory: %s", err->text);
    }
    /* The CA validates DNSSEC itself. */
    const struct ph_resolver_options dns = {.servers = options->resolvers,
                                            .server_count = options->resolver_count,
                                            .dnssec = PH_DNSSEC_OFF,
                                            .log = options->log};
    struct ph_resolver *resolver = NULL;
    int result = options->domain_count == 0 ? PH_OK : ph_resolver_new(&dns, &resolver, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_acme *acme = ph_zalloc(sizeof *acme);
    acme->resolver = resolver;
    acme->options = *options;
    acme->installed = json_array();
    pthread_mutex_init(&acme->lock, NULL);
    acme->job =
        ph_periodic_new(&(struct ph_periodic_options){.name = "acme",
                                                      .interval_ms = options->check_seconds * UINT64_C(1000),
                                                      .runs_at_start = true,
                                                      .run = run,
                                                      .ctx = acme,
                                                      .log = options->log});
    /* The first client should get a stored certificate. After a failure the thread tries again, and logs the cause. */
    struct ph_error cause = {0};
    if (ph_acme_check(acme, false, &cause) != PH_OK) {
        snprintf(acme->status.problem, sizeof acme->status.problem,
                 "cannot load the ACME certificates: %.200s", cause.text);
    }
    result = ph_periodic_start(acme->job, err);
    if (result != PH_OK) {
        ph_acme_free(&acme);
    }
    *out_acme = acme;
    return result;
}

void ph_acme_set_names(struct ph_acme *acme, const char *const *names)
{
    if (acme != NULL && atomic_exchange(&acme->options.names, names) != names) {
        ph_acme_wake(acme);
    }
}

void ph_acme_wake(struct ph_acme *acme)
{
    if (acme != NULL) {
        ph_periodic_wake(acme->job);
    }
}

void ph_acme_free(struct ph_acme **acme)
{
    if (*acme != NULL) {
        ph_periodic_stop((*acme)->job);
        if ((*acme)->resolver != NULL) {
            ph_resolver_stop((*acme)->resolver);
        }
        ph_periodic_free(&(*acme)->job);
        ph_resolver_free(&(*acme)->resolver);
        json_decref((*acme)->installed);
        pthread_mutex_destroy(&(*acme)->lock);
        free(*acme);
        *acme = NULL;
    }
}

void ph_acme_get_status(struct ph_acme *acme, struct ph_acme_status *out_status)
{
    pthread_mutex_lock(&acme->lock);
    *out_status = acme->status;
    pthread_mutex_unlock(&acme->lock);
}
