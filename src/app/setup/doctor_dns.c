/* SPDX-License-Identifier: Apache-2.0 */
/* Whether the world finds this server, and its domains' mail this server. What to set, `posthouse init` would print too. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "app/cli/ask.h"
#include "app/setup/doctor.h"
#include "app/setup/init.h"
#include "app/storage/layers.h"
#include "dns/dns.h"

enum { DOMAINS_MAX = 100 };

struct look {
    struct ph_doctor *doctor;
    struct ph_dns dns;
    const char *hostname;
    unsigned domains;
    bool is_over; /* no resolver answers */
};

/* False: nothing more can be looked at, and that was said. */
static bool find(struct look *look, const char *name, enum ph_dns_type type, struct ph_dns_records *out)
{
    struct ph_error err = {0};
    if (!look->is_over && ph_dns_find(&look->dns, name, type, out, &err) != PH_OK) {
        ph_doctor_note(look->doctor, "%s", err.text);
        look->is_over = true;
    }
    return !look->is_over;
}

static bool is_same_name(const char *one, const char *other)
{
    size_t len = strlen(one);
    len -= len > 0 && one[len - 1] == '.';
    return strlen(other) == len && strncasecmp(one, other, len) == 0;
}

/* The record of KIND (" IN MX ") that ought to be set, among all that init would print. */
static void record_of(const struct look *look, const char *domain, const char *kind,
                      char out[PH_DNS_TEXT_MAX])
{
    char *hostname = strdup(look->hostname);
    char *owned = strdup(domain);
    struct ph_init_plan plan = {.hostname = hostname, .domain = owned};
    struct ph_buf lines = PH_BUF(PH_INIT_TEXT_MAX);
    for (unsigned i = 0; i < PH_INIT_SERVICE_COUNT; i++) {
        plan.ports[i] = PH_INIT_NO_PORT;
    }
    ph_init_records(&plan, "", &lines);
    struct ph_bytes rest = ph_buf_view(&lines);
    snprintf(out, PH_DNS_TEXT_MAX, "create that record");
    while (rest.len > 0) {
        size_t end = ph_bytes_find(rest, '\n');
        char line[PH_DNS_TEXT_MAX];
        snprintf(line, sizeof line, "%.*s", (int)end, (const char *)rest.ptr);
        if (strstr(line, kind) != NULL) {
            snprintf(out, PH_DNS_TEXT_MAX, "set %.500s", line + (line[0] == ';' ? 2 : 0)); /* a remark */
            break;
        }
        rest = ph_bytes_from(rest, end + 1);
    }
    ph_buf_fini(&lines);
    free(hostname);
    free(owned);
}

/* ---- The host ---- */

static void check_names(struct look *look, const char *address)
{
    struct ph_dns_records names;
    struct ph_error err = {0};
    bool is_ours = false;
    if (look->is_over || ph_dns_find_names(&look->dns, address, &names, &err) != PH_OK) {
        return;
    }
    for (int i = 0; i < names.count; i++) {
        is_ours = is_ours || is_same_name(names.list[i], look->hostname);
    }
    if (!is_ours) {
        ph_doctor_wrong(look->doctor, "Servers that receive mail from that address may reject it.",
                        "ask your provider to set the PTR record of the address to the hostname",
                        "%s has %s%s, not %s", address,
                        names.count == 0 ? "no PTR record" : "the PTR record ",
                        names.count == 0 ? "" : names.list[0], look->hostname);
    }
}

static void check_host(struct look *look)
{
    static const enum ph_dns_type types[] = {PH_DNS_A, PH_DNS_AAAA};
    int count = 0;
    for (size_t i = 0; i < 2; i++) {
        struct ph_dns_records addresses;
        if (!find(look, look->hostname, types[i], &addresses)) {
            return;
        }
        for (int k = 0; k < addresses.count; k++) {
            check_names(look, addresses.list[k]);
        }
        count += addresses.count;
    }
    if (count == 0) {
        char remedy[PH_DNS_TEXT_MAX];
        record_of(look, "", " IN A", remedy);
        ph_doctor_wrong(look->doctor, "Other servers and mail clients cannot find this host.", remedy,
                        "%s has no A or AAAA record", look->hostname);
    }
}

/* A key that is not the published one is worse than none published: who checks it delivers nothing (RFC 7672). */
static void check_key(struct look *look)
{
    const struct ph_config_tls *tls = &look->doctor->config->root->tls;
    struct ph_dns_records records;
    char name[300];
    char digest[PH_INIT_DIGEST_TEXT];
    bool is_ours = false;
    unsigned of_keys = 0;
    snprintf(name, sizeof name, "_25._tcp.%s", look->hostname);
    if (tls->certificates_count == 0 || !find(look, name, PH_DNS_TLSA, &records) ||
        ph_init_key_digest(tls->certificates[0].certificate, digest, NULL) != PH_OK) {
        return;
    }
    for (int i = 0; i < records.count; i++) {
        bool is_of_key = strncmp(records.list[i], "030101", 6) == 0; /* 3 1 1, as init prints it */
        of_keys += is_of_key;
        is_ours = is_ours || (is_of_key && strcmp(records.list[i] + 6, digest) == 0);
    }
    if (of_keys > 0 && !is_ours) {
        char remedy[PH_DNS_TEXT_MAX];
        snprintf(remedy, sizeof remedy,
                 "set %s. IN TLSA 3 1 1 %s; and configure your ACME client to reuse the key", name, digest);
        ph_doctor_wrong(look->doctor, "Servers that verify DANE will not deliver mail here.", remedy,
                        "the TLSA record of %s does not match the certificate's key", name);
    }
}

/* ---- Domains ---- */

static void check_mx(struct look *look, const char *domain)
{
    struct ph_dns_records servers;
    char remedy[PH_DNS_TEXT_MAX];
    if (!find(look, domain, PH_DNS_MX, &servers)) {
        return;
    }
    for (int i = 0; i < servers.count; i++) {
        if (is_same_name(servers.list[i], look->hostname)) {
            return;
        }
    }
    record_of(look, domain, " IN MX ", remedy);
    if (servers.count == 0) {
        ph_doctor_wrong(look->doctor, "Other servers do not know where to deliver mail for the domain.",
                        remedy, "%s has no MX record", domain);
    } else {
        ph_doctor_wrong(look->doctor, "This server receives the domain's mail only if that host relays it.",
                        remedy, "mail for %s goes to %s, not to %s", domain, servers.list[0], look->hostname);
    }
}

static void check_spf(struct look *look, const char *domain)
{
    struct ph_dns_records texts;
    char remedy[PH_DNS_TEXT_MAX];
    if (!find(look, domain, PH_DNS_TXT, &texts)) {
        return;
    }
    for (int i = 0; i < texts.count; i++) {
        if (strncasecmp(texts.list[i], "v=spf1", 6) == 0) {
            return;
        }
    }
    record_of(look, domain, " IN TXT ", remedy);
    ph_doctor_wrong(look->doctor, "Anyone can forge mail from the domain, and its real mail may be rejected.",
                    remedy, "%s has no SPF record", domain);
}

static int take_domain(void *ctx, json_t *item, struct ph_error *err)
{
    struct look *look = ctx;
    const char *domain = json_string_value(json_object_get(item, "domain"));
    (void)err;
    /* One without a dot is of an inner network. */
    if (domain != NULL && strchr(domain, '.') != NULL && look->domains++ < DOMAINS_MAX) {
        check_mx(look, domain);
        check_spf(look, domain);
    }
    return PH_OK;
}

static void check_domains(struct look *look)
{
    const struct ph_config *config = look->doctor->config;
    char *database = ph_layers_path(config, "posthouse.db");
    bool has_store = look->doctor->is_served || access(database, F_OK) == 0;
    free(database);
    if (!has_store) {
        return; /* or asking would make one */
    }
    json_t *arguments = json_object();
    json_t *result = NULL;
    struct ph_error err = {0};
    const struct ph_admin_request request = {.operation = "domain list", .arguments = arguments};
    const struct ph_admin_sink sink = {.ctx = look, .item = take_domain};
    if (ph_ask(config, &request, &sink, false, &result, &err) != PH_OK) {
        ph_doctor_note(look->doctor, "cannot list the domains: %s", err.text);
    }
    if (look->domains > DOMAINS_MAX) {
        ph_doctor_note(look->doctor, "only %d of %u domains were checked", (int)DOMAINS_MAX, look->domains);
    }
    json_decref(result);
    json_decref(arguments);
}

void ph_doctor_dns(struct ph_doctor *doctor)
{
    const struct ph_config_root *root = doctor->config->root;
    struct look look = {.doctor = doctor, .hostname = root->hostname};
    struct ph_error err = {0};
    bool is_public = false;
    for (unsigned i = 0; i < root->listeners_count; i++) {
        is_public = is_public || root->listeners[i].protocol == PH_CONFIG_PROTOCOL_SMTP;
    }
    if (ph_dns_open(&look.dns, &err) != PH_OK) {
        ph_doctor_note(doctor, "%s", err.text);
        return;
    }
    check_host(&look);
    if (is_public && !look.is_over) { /* else another server takes the domains' mail, and hands it over */
        check_key(&look);
        check_domains(&look);
    }
    ph_dns_close(&look.dns);
}
