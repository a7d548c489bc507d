/* SPDX-License-Identifier: Apache-2.0 */
/* Incoming mail has its own resolver, so that a flood of lookups cannot delay outgoing mail or evict its cache. */
#include "app/server/inbound.h"

#include <stdlib.h>

#include "app/config/router.h"
#include "app/config/sender_auth.h"
#include "base/local.h"
#include "base/mem.h"
#include "dns/answer_cache.h"

static enum ph_sender_action action_of(enum ph_config_sender_action action)
{
    static const enum ph_sender_action actions[] = {
        [PH_CONFIG_SENDER_MARK] = PH_SENDER_MARK,
        [PH_CONFIG_SENDER_JUNK] = PH_SENDER_JUNK,
        [PH_CONFIG_SENDER_DEFER] = PH_SENDER_DEFER,
        [PH_CONFIG_SENDER_REJECT] = PH_SENDER_REJECT,
    };
    return actions[action];
}

static struct ph_sender_actions actions_of(const struct ph_config_sender_auth *config)
{
    return (struct ph_sender_actions){
        .listed = action_of(config->blocklist_action),
        .spf = {[PH_SPF_NONE] = action_of(config->spf_none),
                [PH_SPF_NEUTRAL] = action_of(config->spf_neutral),
                [PH_SPF_FAIL] = action_of(config->spf_fail),
                [PH_SPF_SOFTFAIL] = action_of(config->spf_softfail),
                [PH_SPF_TEMPERROR] = action_of(config->spf_temperror),
                [PH_SPF_PERMERROR] = action_of(config->spf_permerror)},
        .dkim = {[PH_DKIM_NONE] = action_of(config->dkim_none),
                 [PH_DKIM_FAIL] = action_of(config->dkim_fail),
                 [PH_DKIM_NEUTRAL] = action_of(config->dkim_fail),
                 [PH_DKIM_TEMPERROR] = action_of(config->dkim_temperror),
                 [PH_DKIM_PERMERROR] = action_of(config->dkim_fail)},
        .dmarc = {[PH_DMARC_NONE] = action_of(config->dmarc_none),
                  [PH_DMARC_TEMPERROR] = action_of(config->dmarc_temperror),
                  [PH_DMARC_PERMERROR] = action_of(config->dmarc_permerror)},
        .dmarc_fail = {[PH_DMARC_POLICY_NONE] = action_of(config->dmarc_fail),
                       [PH_DMARC_POLICY_QUARANTINE] = action_of(config->dmarc_quarantine),
                       [PH_DMARC_POLICY_REJECT] = action_of(config->dmarc_reject)},
    };
}

int ph_server_inbound_open(struct ph_server_inbound *inbound, const struct ph_config *config,
                           const struct ph_log *log, struct ph_error *err)
{
    const struct ph_config_root *root = config->root;
    const struct ph_config_sender_auth *settings = &root->sender_auth;
    struct ph_sender_auth *auth = &inbound->auth;
    if (!ph_config_checks_senders(root)) {
        return PH_OK;
    }
    const int result = ph_app_resolver_new(config, log, &auth->resolver, err);
    if (result == PH_OK) {
        auth->resolver = ph_answer_cache_new(auth->resolver, &ph_clock_system);
    }
    inbound->trusted_networks =
        ph_zalloc((settings->trusted_networks_count + 1U) * sizeof(struct ph_network));
    PH_TRY(result);
    for (unsigned i = 0; i < settings->trusted_networks_count; i++) {
        PH_TRY(ph_network_parse(settings->trusted_networks[i], &inbound->trusted_networks[i], err));
    }
    if (settings->dkim || settings->dmarc) {
        auth->verifier = ph_dkim_verifier_new(auth->resolver, &ph_clock_system);
    }
    auth->checks_spf = settings->spf || settings->dmarc;
    auth->checks_dmarc = settings->dmarc;
    auth->hostname = root->hostname;
    auth->authserv_id = ph_config_authserv_id(root);
    auth->trusted_networks = inbound->trusted_networks;
    auth->trusted_network_count = settings->trusted_networks_count;
    auth->header_max_bytes = (size_t)root->limits.header_bytes;
    auth->actions = actions_of(settings);
    atomic_store(&auth->is_stopping, false);
    inbound->filter = ph_sender_auth_filter(auth);
    return PH_OK;
}

void ph_server_inbound_stop(struct ph_server_inbound *inbound)
{
    if (inbound->auth.resolver != NULL) {
        atomic_store(&inbound->auth.is_stopping, true);
        ph_resolver_stop(inbound->auth.resolver);
    }
}

void ph_server_inbound_close(struct ph_server_inbound *inbound)
{
    ph_server_inbound_stop(inbound);
    if (inbound->auth.verifier != NULL) {
        ph_dkim_verifier_free(&inbound->auth.verifier);
    }
    if (inbound->auth.resolver != NULL) {
        ph_resolver_free(&inbound->auth.resolver);
    }
    free(inbound->trusted_networks);
    inbound->trusted_networks = NULL;
    inbound->filter = NULL;
}
