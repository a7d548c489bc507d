/* SPDX-License-Identifier: Apache-2.0 */
#include "app/storage/route_warnings.h"

#include <stdlib.h>

#include "admin/client.h"
#include "admin/operations/run.h"
#include "app/storage/layers.h"
#include "base/local.h"
#include "outbound/route/domain.h"

struct patterns {
    struct ph_domain_pattern sender;
    struct ph_domain_pattern recipient;
};

/* Returns the result of the operation "route check", or NULL. The store is not opened, because that could change it. */
static json_t *ask_for_domains(const struct ph_config *config, struct ph_admin *admin)
{
    json_t *arguments = json_object();
    json_t *answer = NULL;
    const struct ph_admin_request request = {.operation = "route check", .arguments = arguments};
    const struct ph_admin_sink sink = {0};
    struct ph_error err = {0};
    struct ph_admin_client *client = NULL;
    char *path = ph_layers_path(config, "admin.sock");
    if (admin != NULL) {
        (void)!ph_admin_run(admin, &request, &sink, &answer, &err);
    } else if (ph_admin_connect(path, &client, &err) == PH_OK) {
        (void)!ph_admin_ask(client, &request, &sink, &answer, &err);
    }
    ph_admin_disconnect(&client);
    free(path);
    json_decref(arguments);
    return answer;
}

/* Returns the first route that matches all mail that route AT matches. That is AT itself if no earlier one does. */
static unsigned find_cover(const struct patterns *routes, unsigned at)
{
    unsigned first = 0;
    while (first < at && !(ph_domain_pattern_covers(&routes[first].sender, &routes[at].sender) &&
                           ph_domain_pattern_covers(&routes[first].recipient, &routes[at].recipient))) {
        first++;
    }
    return first;
}

void ph_config_warn_of_routes(const struct ph_config *config, struct ph_admin *admin, ph_route_warning *warn,
                              void *ctx)
{
    const struct ph_config_outbound *outbound = &config->root->outbound;
    if (outbound->routes_count == 0) {
        return;
    }
    if (outbound->mode == PH_CONFIG_OUTBOUND_OFF) {
        warn(ctx, "outbound.routes has no effect, because outbound.mode is off",
             "set outbound.mode to direct or relay, or remove the routes");
        return;
    }
    PH_LOCAL_ARENA(arena);
    json_auto_t *answer = ask_for_domains(config, admin);
    const json_t *unrouted = json_object_get(answer, "unrouted_domains");
    struct patterns *routes = ph_arena_alloc(&arena, outbound->routes_count * sizeof *routes);
    for (unsigned i = 0; i < outbound->routes_count; i++) {
        (void)ph_domain_pattern_parse(ph_bytes_str(outbound->routes[i].sender_domain), &routes[i].sender);
        (void)ph_domain_pattern_parse(ph_bytes_str(outbound->routes[i].recipient_domain),
                                      &routes[i].recipient);
        const unsigned cover = find_cover(routes, i);
        const char *domain = routes[i].recipient.domain;
        if (outbound->routes[i].relay_tls == PH_CONFIG_TLS_IMPLICIT &&
            strcmp(outbound->routes[i].relay_host, "direct") == 0) {
            warn(
                ctx,
                ph_arena_printf(
                    &arena,
                    "outbound.routes.%u.relay_tls has no effect, because `direct` uses port 25 with STARTTLS",
                    i),
                "name the port, as in relay_host: \"direct:465\"");
        }
        if (cover < i) {
            warn(
                ctx,
                ph_arena_printf(
                    &arena,
                    "outbound.routes.%u has no effect, because outbound.routes.%u matches all its mail first",
                    i, cover),
                ph_arena_printf(&arena, "move it before outbound.routes.%u, or remove it", cover));
        } else if (!routes[i].recipient.is_subdomains && json_object_get(unrouted, domain) != NULL) {
            warn(ctx,
                 ph_arena_printf(&arena, "outbound.routes.%u has no effect, because %s is a local domain", i,
                                 domain),
                 ph_arena_printf(&arena,
                                 "run `posthouse route add @%s default` to send its unknown users there",
                                 domain));
        }
    }
}
