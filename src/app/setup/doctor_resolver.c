/* SPDX-License-Identifier: Apache-2.0 */
/* Checks of the DNS services that the server depends on: each name server, and each blocklist. */
#include <stdio.h>
#include <stdlib.h>

#include "app/config/router.h"
#include "app/setup/doctor_resolver.h"
#include "base/wait.h"
#include "dns/dns.h"
#include "dns/endpoint.h"
#include "dns/name_servers.h"
#include "mailauth/dnsbl.h"

/* ---- Name servers ---- */

static void report_no_dnssec(struct ph_doctor *doctor, const char *remedy, const char *what)
{
    if (doctor->config->root->dns.dnssec == PH_CONFIG_DNSSEC_REQUIRE) {
        ph_doctor_wrong(doctor, "Outgoing mail is deferred, because dns.dnssec is require.", remedy, "%s",
                        what);
    } else {
        ph_doctor_advise(doctor, "Mail is sent without DANE.", remedy, what);
    }
}

static void report_server(struct ph_doctor *doctor, const struct ph_name_server *server,
                          const struct ph_name_server_report *report)
{
    static const char why[] = "Lookups depend on the other name servers, and fail if there is none.";
    const char *source = doctor->config->root->dns.resolvers_count > 0 ? "dns.resolvers" : "/etc/resolv.conf";
    char what[PH_DNS_TEXT_MAX];
    char remedy[PH_DNS_TEXT_MAX];
    switch (report->fault) {
    case PH_NAME_SERVER_OK: break;
    case PH_NAME_SERVER_SILENT:
        snprintf(what, sizeof what, "the name server %s does not reply", server->name);
        snprintf(remedy, sizeof remedy, "check that server and the firewall, or remove it from %s", source);
        ph_doctor_advise(doctor, why, remedy, what);
        break;
    case PH_NAME_SERVER_FAILING:
        snprintf(what, sizeof what, "the name server %s refuses or fails lookups", server->name);
        snprintf(remedy, sizeof remedy, "allow recursive queries from this host there, or remove it from %s",
                 source);
        ph_doctor_advise(doctor, why, remedy, what);
        break;
    case PH_NAME_SERVER_NO_DNSSEC:
        snprintf(what, sizeof what, "DNSSEC does not work through the name server %s: %s", server->name,
                 report->reason);
        report_no_dnssec(doctor,
                         strcmp(server->name, "127.0.0.53:53") == 0
                             ? "bypass systemd-resolved: set dns.resolvers to a local unbound, or to the "
                               "servers in /run/systemd/resolve/resolv.conf"
                             : "set dns.resolvers to resolvers that support DNSSEC, such as a local unbound",
                         what);
        break;
    }
}

static void check_server(struct ph_doctor *doctor, const struct ph_name_server *server,
                         struct ph_resolver_options *options)
{
    struct ph_name_server_report report;
    struct ph_error err = {0};
    int result = ph_name_server_check(server, options, doctor->config->root->hostname, &report, &err);
    if (result == PH_ENOTFOUND) {
        char what[PH_DNS_TEXT_MAX];
        snprintf(what, sizeof what, "DNSSEC does not work: %s", err.text);
        report_no_dnssec(doctor, "install the package dns-root-data", what);
        options->dnssec = PH_DNSSEC_OFF;
        result = ph_name_server_check(server, options, doctor->config->root->hostname, &report, &err);
    }
    if (result == PH_OK) {
        report_server(doctor, server, &report);
    } else {
        ph_doctor_note(doctor, "cannot test the name server %s: %s", server->name, err.text);
    }
}

void ph_doctor_name_servers(struct ph_doctor *doctor, const struct ph_log *log)
{
    const struct ph_config_root *root = doctor->config->root;
    struct ph_resolver_options options = ph_app_resolver_options(&root->dns, log);
    options.dnssec = root->outbound.mode == PH_CONFIG_OUTBOUND_DIRECT ? options.dnssec : PH_DNSSEC_OFF;
    struct ph_name_servers servers;
    struct ph_error err = {0};
    if (ph_name_servers_read(&options, &servers, &err) != PH_OK) {
        ph_doctor_note(doctor, "%s", err.text);
    }
    for (unsigned i = 0; i < servers.count; i++) {
        check_server(doctor, &servers.list[i], &options);
    }
    free(servers.list);
}

/* ---- Blocklists ---- */

struct blocklist_check {
    struct ph_doctor *doctor;
    struct ph_wait wait;
};

/* Runs on the resolver's thread, while the doctor's waits. */
static void report_blocklists(void *ctx, const struct ph_dnsbl_answer *answers, size_t count)
{
    struct blocklist_check *check = ctx;
    for (size_t i = 0; i < count; i++) {
        if (answers[i].has_failed_test) {
            ph_doctor_wrong(check->doctor,
                            "The list may be misspelled or shut down, or refuse this resolver.",
                            "correct sender_auth.blocklists, or set dns.resolvers to a resolver of your own",
                            "the blocklist %s %s", answers[i].zone, answers[i].reason);
        } else if (answers[i].result == PH_DNSBL_FAILED) {
            ph_doctor_note(check->doctor, "cannot test the blocklist %s: %s", answers[i].zone,
                           answers[i].reason);
        }
    }
    ph_wait_done(&check->wait, PH_OK);
}

void ph_doctor_blocklists(struct ph_doctor *doctor, struct ph_resolver *resolver)
{
    const struct ph_config_sender_auth *config = &doctor->config->root->sender_auth;
    struct ph_address client;
    if (!ph_ip_parse(PH_BYTES("127.0.0.2"), &client)) {
        return;
    }
    struct blocklist_check check = {.doctor = doctor};
    ph_wait_init(&check.wait);
    ph_dnsbl_check(resolver, &client, (const char *const *)config->blocklists, config->blocklists_count,
                   report_blocklists, &check);
    (void)ph_wait_end(&check.wait);
}
