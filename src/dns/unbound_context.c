/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <pthread.h>
#include <resolv.h>
#include <stdio.h>

#include "base/path_error.h"
#include "dns/dns.h"
#include "dns/unbound-private.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static const char *const settings[][2] = {
    /* Each unanswered query holds a socket, and further queries wait for a free one. The default is 16. */
    {"outgoing-range:", "4096"},
    {"outgoing-num-tcp:", "32"},
    /* libunbound blames the forwarder for every timeout: it doubles the timeout, and finally stops asking. Dead domains
     * would then block all others. Equal limits prevent the doubling: each of a query's three tries gets five seconds. */
    {"infra-cache-min-rtt:", "5000"},
    {"infra-cache-max-rtt:", "5000"},
    {"outbound-msg-retry:", "3"},
    {"infra-host-ttl:", "0"},
    {"infra-keep-probing:", "yes"},
    {"do-not-query-localhost:", "no"},
    {"unblock-lan-zones:", "yes"},
    {"trust-anchor-signaling:", "no"},
    /* Split-horizon resolvers serve names that cached NSEC records deny. */
    {"aggressive-nsec:", "no"},
    {"harden-below-nxdomain:", "no"},
    {"cache-max-negative-ttl:", "300"},
};

/* libunbound answers these itself unless they are removed. */
static const char *const built_in_zones[] = {"test.", "invalid.", "home.arpa."};

/* The public root proves that these do not exist, so an intranet's answers for them would be bogus. */
static const char *const private_zones[] = {"test.",     "example.",  "invalid.",     "home.arpa.",
                                            "internal.", "intranet.", "local.",       "lan.",
                                            "corp.",     "home.",     "localdomain.", "private."};

int ph_trust_anchor_read(const char *path, struct ph_trust_anchor *out_anchor, struct ph_error *err)
{
    *out_anchor = (struct ph_trust_anchor){0};
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return ph_fail_path(err, ph_error_class_of_errno(errno), errno, PH_PATH_READ, path,
                            "dns.trust_anchor_file: %.160s", path);
    }
    char line[4096];
    while (fgets(line, sizeof line, file) != NULL) {
        const size_t len = strcspn(line, " \t\r\n;");
        if (out_anchor->zone[0] == '\0' && line[0] != '$' && len < sizeof out_anchor->zone) {
            memcpy(out_anchor->zone, line, len);
        }
        /* The key tags of the root's KSK-2017 and KSK-2024, in a DS record or in the comment of a DNSKEY record. */
        out_anchor->is_public_root |=
            line[0] == '.' && (strstr(line, " 20326") != NULL || strstr(line, " 38696") != NULL);
    }
    (void)fclose(file);
    return out_anchor->zone[0] != '\0'
               ? PH_OK
               : ph_fail(err, PH_EINVALID, "dns.trust_anchor_file: %.160s has no DS or DNSKEY record", path);
}

static int add_server(struct ub_ctx *context, const struct ph_name_server *server)
{
    char ip[PH_ADDRESS_TEXT_MAX];
    char scope[16] = "";
    char text[sizeof ip + sizeof scope + 8];
    ph_address_format_ip(&server->address, ip);
    if (server->scope_id != 0) {
        snprintf(scope, sizeof scope, "%%%u", server->scope_id);
    }
    snprintf(text, sizeof text, "%s%s@%d", ip, scope, server->address.port);
    return ub_ctx_set_fwd(context, text);
}

static int add_insecure_domains(struct ub_ctx *context, const char *const *domains, size_t count)
{
    int status = UB_NOERROR;
    for (size_t i = 0; i < count && status == UB_NOERROR; i++) {
        status = ub_ctx_set_option(context, "domain-insecure:", domains[i]);
    }
    return status;
}

static int add_validation(struct ub_ctx *context, const struct ph_resolver_options *options,
                          const struct ph_trust_anchor *anchor)
{
    int status = ub_ctx_add_ta_file(context, options->trust_anchor_file);
    if (status == UB_NOERROR && anchor->is_public_root) {
        status = add_insecure_domains(context, private_zones, COUNT(private_zones));
    }
    if (status == UB_NOERROR && anchor->is_public_root) {
        status = ub_ctx_set_option(context, "insecure-lan-zones:", "yes");
    }
    return status != UB_NOERROR
               ? status
               : add_insecure_domains(context, options->insecure_domains, options->insecure_domain_count);
}

static int configure(struct ub_ctx *context, const struct ph_resolver_options *options,
                     const struct ph_name_server *server, const struct ph_trust_anchor *anchor)
{
    (void)ub_ctx_debugout(context, NULL);
    int status = ub_ctx_async(context, 1); /* a thread; the default is to fork */
    for (size_t i = 0; i < COUNT(settings) && status == UB_NOERROR; i++) {
        status = ub_ctx_set_option(context, settings[i][0], settings[i][1]);
    }
    if (status == UB_NOERROR) {
        status = add_server(context, server);
    }
    if (status != UB_NOERROR) {
        return status;
    }
    return anchor == NULL ? ub_ctx_set_option(context, "module-config:", "iterator")
                          : add_validation(context, options, anchor);
}

/* Applies the configuration, which reads the trust anchors. The first query starts the thread, which takes about 4 MB. */
static int start(struct ub_ctx *context)
{
    int status = UB_NOERROR;
    for (size_t i = 0; i < COUNT(built_in_zones) && status == UB_NOERROR; i++) {
        status = ub_ctx_zone_remove(context, built_in_zones[i]);
    }
    return status;
}

static int open_context(const struct ph_resolver_options *options, const struct ph_name_server *server,
                        const struct ph_trust_anchor *anchor, struct ub_ctx **out_context,
                        struct ph_error *err)
{
    struct ub_ctx *context = ub_ctx_create();
    if (context == NULL) {
        return ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot start the DNS resolver");
    }
    int status = configure(context, options, server, anchor);
    status = status == UB_NOERROR ? start(context) : status;
    if (status == UB_NOERROR) {
        *out_context = context;
        return PH_OK;
    }
    ub_ctx_delete(context);
    if (status == UB_INITFAIL && anchor != NULL) {
        return ph_fail(err, PH_EINVALID,
                       "dns.trust_anchor_file: %.160s: expected DS or DNSKEY records in zone file format",
                       options->trust_anchor_file);
    }
    return ph_fail(err, PH_EUNAVAILABLE, "cannot start the DNS resolver: %s", ub_strerror(status));
}

/* libunbound initializes and destroys its global locks with each context, without synchronization. */
static pthread_mutex_t contexts_lock = PTHREAD_MUTEX_INITIALIZER;

int ph_unbound_open(const struct ph_resolver_options *options, const struct ph_name_server *server,
                    const struct ph_trust_anchor *anchor, struct ub_ctx **out_context, struct ph_error *err)
{
    pthread_mutex_lock(&contexts_lock);
    const int result = open_context(options, server, anchor, out_context, err);
    pthread_mutex_unlock(&contexts_lock);
    return result;
}

void ph_unbound_close(struct ub_ctx **context)
{
    pthread_mutex_lock(&contexts_lock);
    ub_ctx_delete(*context);
    pthread_mutex_unlock(&contexts_lock);
    *context = NULL;
}

struct ph_dns_answer ph_unbound_answer(int status, const struct ub_result *result,
                                       struct ph_bytes records[PH_DNS_ANSWER_RECORDS_MAX])
{
    if (status != UB_NOERROR) {
        return (struct ph_dns_answer){.status = PH_DNS_FAILED, .reason = ub_strerror(status)};
    }
    if (result->bogus) {
        return (struct ph_dns_answer){.status = PH_DNS_BOGUS,
                                      .reason = result->why_bogus != NULL ? result->why_bogus
                                                                          : "validation failure"};
    }
    if (result->rcode != ns_r_noerror && result->rcode != ns_r_nxdomain) {
        return (struct ph_dns_answer){.status = PH_DNS_FAILED, .reason = "timeout or server failure"};
    }
    /* libunbound takes a forwarder's referral (RFC 2308 section 2.2) for an answer, and empties one to the root. */
    const struct ph_bytes packet = ph_bytes_of(result->answer_packet, (size_t)result->answer_len);
    const bool is_unproven =
        !result->havedata && !result->nxdomain && !result->secure && !ph_dns_has_authority(packet, ns_t_soa);
    if (is_unproven && ph_dns_has_authority(packet, ns_t_ns)) {
        return (struct ph_dns_answer){.status = PH_DNS_FAILED,
                                      .reason = "the name server sent a referral; it must allow recursion"};
    }
    struct ph_dns_answer answer = {
        .status = result->nxdomain ? PH_DNS_NO_DOMAIN : PH_DNS_NO_DATA,
        .is_secure = result->secure != 0,
        .is_unproven = is_unproven,
        .ttl_seconds = result->ttl > 0 ? (uint32_t)result->ttl : 0,
        .alias_target = result->canonname,
        .reason = "",
        .records = records,
    };
    for (unsigned i = 0; result->havedata && result->data[i] != NULL && i < PH_DNS_ANSWER_RECORDS_MAX; i++) {
        records[answer.record_count++] = ph_bytes_of(result->data[i], (size_t)result->len[i]);
        answer.status = PH_DNS_FOUND;
    }
    return answer;
}
