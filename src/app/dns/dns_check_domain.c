/* SPDX-License-Identifier: Apache-2.0 */
/* The check of a domain's records. What only sending needs is not required when outbound.mode is off. */
#include "app/dns/dns_check.h"
#include "app/dns/zone.h"
#include "dns/endpoint.h"
#include "mailauth/record.h"

enum { TEXT_MAX = 2048 };

struct check {
    struct ph_dns_check *dns;
    const char *name; /* in A-labels */
    const char *hostname;
    const json_t *zone;
    bool sends;
    bool is_direct;
    bool is_mx; /* the domain's MX records name this host */
    struct ph_arena arena;
};

static json_t *add(const struct check *check, const char *purpose, bool is_required)
{
    return ph_dns_check_add(check->dns, ph_zone_find(check->zone, purpose), is_required);
}

static const char *first_found(const json_t *record)
{
    return json_string_value(json_array_get(json_object_get(record, "found"), 0));
}

/* Finds the TXT records of NAME that start with the tag VERSION. Returns their number, or -1 on failure. */
static int find_versioned(const struct check *check, json_t *record, const char *name, const char *version)
{
    struct ph_dns_records texts;
    if (!ph_dns_check_find(check->dns, record, name, PH_DNS_TXT, &texts)) {
        return -1;
    }
    const size_t len = strlen(version);
    int count = 0;
    for (int i = 0; i < texts.count; i++) {
        if (strncasecmp(texts.list[i], version, len) == 0 && strchr(" ;\t", texts.list[i][len]) != NULL) {
            ph_dns_check_found(record, texts.list[i]);
            count++;
        }
    }
    return count;
}

/* Looks up the host's addresses, unless that was done. */
static void find_host(const struct check *check, json_t *record)
{
    if (check->dns->addresses == NULL) {
        check->dns->addresses = ph_dns_check_find_addresses(check->dns, record, check->hostname);
    }
}

static void check_postmaster(struct check *check, const char *refusal)
{
    if (refusal[0] != '\0') {
        ph_dns_check_note(
            check->dns, check->sends,
            "RFC 5321 requires this address. Other operators report problems to it.",
            ph_arena_printf(&check->arena,
                            "run posthouse alias add postmaster@%s USER, or set smtp.postmaster",
                            check->name),
            "mail to postmaster@%s is refused: %s", check->name, refusal);
    }
}

static void check_mx(struct check *check, bool has_smtp)
{
    json_t *record = add(check, "mx", true);
    struct ph_dns_records servers;
    if (!ph_dns_check_find(check->dns, record, check->name, PH_DNS_MX, &servers)) {
        return;
    }
    ph_dns_check_found_all(record, &servers);
    check->is_mx = ph_dns_check_has(json_object_get(record, "found"), check->hostname);
    if (servers.count == 0) {
        ph_dns_check_mark(record, "Other servers do not know where to deliver mail for the domain.", NULL,
                          "%s has no MX record", check->name);
    } else if (has_smtp && !check->is_mx) {
        ph_dns_check_mark(record, "This server receives the domain's mail only if that host relays it.", NULL,
                          "mail for %s goes to %s, not to %s", check->name, servers.list[0], check->hostname);
    }
    ph_dns_check_report(check->dns, record);
}

/* ---- SPF ---- */

/* Reports whether the network of an ip4 or ip6 mechanism has an address of this host. */
static bool has_our_address(const struct check *check, struct ph_bytes text)
{
    char *copy = ph_bytes_dup(text);
    struct ph_network network;
    const bool is_parsed = ph_network_parse(copy, &network, NULL) == PH_OK;
    free(copy);
    const json_t *addresses = check->dns->addresses;
    bool is_ours = !is_parsed || json_array_size(addresses) == 0; /* unknown */
    for (size_t i = 0; !is_ours && i < json_array_size(addresses); i++) {
        struct ph_address address;
        is_ours = ph_ip_parse(ph_bytes_str(json_string_value(json_array_get(addresses, i))), &address) &&
                  ph_network_has(&network, &address);
    }
    return is_ours;
}

/* Returns false only if the record cannot allow this host. Mechanisms that need more lookups are assumed to match. */
static bool may_allow_host(const struct check *check, struct ph_bytes terms)
{
    ph_bytes_next_word(&terms);
    for (struct ph_bytes term = ph_bytes_next_word(&terms); term.len > 0; term = ph_bytes_next_word(&terms)) {
        if (term.ptr[0] == '-' || term.ptr[0] == '~' || term.ptr[0] == '?') {
            continue;
        }
        term = ph_bytes_from(term, term.ptr[0] == '+' ? 1 : 0);
        const bool is_network =
            ph_bytes_istarts(term, PH_BYTES("ip4:")) || ph_bytes_istarts(term, PH_BYTES("ip6:"));
        if (is_network ? has_our_address(check, ph_bytes_from(term, 4))
                       : check->is_mx || !ph_bytes_ieq(term, PH_BYTES("mx"))) {
            return true;
        }
    }
    return false;
}

static void check_spf(struct check *check)
{
    json_t *record = add(check, "spf", true);
    const int count = find_versioned(check, record, check->name, "v=spf1");
    if (count == 0) {
        ph_dns_check_mark(record, "Anyone can forge mail from the domain, and its real mail may be rejected.",
                          NULL, "%s has no SPF record", check->name);
    } else if (count > 1) {
        json_object_set_new(record, "required", json_boolean(check->sends));
        ph_dns_check_mark(record, "Receivers treat several SPF records as an error.", "merge them into one",
                          "%s has %d SPF records", check->name, count);
    } else if (count == 1 && check->is_direct) {
        find_host(check, record);
        if (!may_allow_host(check, ph_bytes_str(first_found(record)))) {
            ph_dns_check_mark(record, "Receivers may reject the mail that this server sends.",
                              ph_arena_printf(&check->arena, "add a:%s to it", check->hostname),
                              "the SPF record of %s does not allow %s", check->name, check->hostname);
        }
    }
    ph_dns_check_report(check->dns, record);
}

/* ---- DKIM and DMARC ---- */

static json_t *add_key(const struct check *check, const json_t *key, bool is_required)
{
    json_t *record = ph_dns_check_add(check->dns, key, is_required);
    json_object_update_new(record, json_pack("{s:s, s:s}", "type", "TXT", "purpose", "dkim"));
    return record;
}

static void check_key(struct check *check, const json_t *key)
{
    const char *name = ph_zone_text(key, "name");
    const bool is_active = strcmp(ph_zone_text(key, "state"), "active") == 0;
    json_t *record = add_key(check, key, is_active && check->sends);
    struct ph_dns_records texts;
    if (!ph_dns_check_find(check->dns, record, name, PH_DNS_TXT, &texts)) {
        return;
    }
    ph_dns_check_found_all(record, &texts);
    if (texts.count != 1 ||
        !ph_dkim_record_matches(ph_bytes_str(texts.list[0]), ph_bytes_str(ph_zone_text(key, "value")))) {
        const char *fault = texts.count == 0 ? "is missing" : "does not match the stored key";
        ph_dns_check_mark(record,
                          is_active ? "Receivers cannot verify the signatures of this key."
                                    : "The key cannot be activated until it is published.",
                          NULL, "the DKIM record %s %s", name,
                          texts.count > 1 ? "exists more than once" : fault);
        ph_dns_check_report(check->dns, record);
    } else if (!is_active) {
        ph_dns_check_note(check->dns, false, "",
                          ph_arena_printf(&check->arena, "run posthouse dkim activate %s %s", check->name,
                                          ph_zone_text(key, "selector")),
                          "the pending DKIM key %s is published", name);
    }
}

static void check_dkim(struct check *check, const json_t *keys)
{
    bool has_rsa = false;
    for (size_t i = 0; i < json_array_size(keys); i++) {
        const json_t *key = json_array_get(keys, i);
        if (strcmp(ph_zone_text(key, "state"), "retired") != 0) {
            check_key(check, key);
        }
        has_rsa = has_rsa || (strcmp(ph_zone_text(key, "state"), "active") == 0 &&
                              strcmp(ph_zone_text(key, "algorithm"), "rsa") == 0);
    }
    if (check->sends && !has_rsa) {
        json_t *record = add_key(check, NULL, check->is_direct); /* a relay may sign instead */
        json_object_set_new(record, "name", json_sprintf("_domainkey.%s", check->name));
        ph_dns_check_mark(record, "Large receivers reject mail without an RSA signature, or file it as spam.",
                          ph_arena_printf(&check->arena, "run posthouse dkim generate %s", check->name),
                          "%s has no active RSA key for DKIM", check->name);
        ph_dns_check_report(check->dns, record);
    }
}

/* The record of a parent domain applies too (RFC 9989 section 4.10). */
static void check_dmarc(struct check *check)
{
    json_t *record = add(check, "dmarc", check->sends);
    const char *name = NULL;
    int count = 0;
    for (const char *at = check->name; count == 0 && strchr(at, '.') != NULL; at = strchr(at, '.') + 1) {
        name = ph_arena_printf(&check->arena, "_dmarc.%s", at);
        count = find_versioned(check, record, name, "v=DMARC1");
    }
    if (count == 0) {
        ph_dns_check_mark(record, "Large receivers require a DMARC policy.", NULL, "%s has no DMARC record",
                          check->name);
    } else if (count > 1) {
        ph_dns_check_mark(record, "Receivers ignore all of them.", "remove all but one",
                          "%s has %d DMARC records", name, count);
    }
    ph_dns_check_report(check->dns, record);
}

/* ---- Optional records ---- */

/* Checks that the purpose has exactly one TXT record with the tag VERSION. Its other tags are the operator's choice. */
static json_t *check_tagged(struct check *check, const char *purpose, const char *version, const char *title,
                            const char *impact)
{
    json_t *record = add(check, purpose, false);
    const int count = find_versioned(check, record, ph_zone_text(record, "name"), version);
    if (count == 0 || count > 1) {
        ph_dns_check_mark(record, impact, NULL, "%s has %s %s record",
                          strcmp(purpose, "host_spf") == 0 ? check->hostname : check->name,
                          count == 0 ? "no" : "more than one", title);
    }
    return record;
}

/* Finds the alias of a record's name, or else its addresses. Returns the addresses, or NULL after a failure. */
static json_t *find_alias(const struct check *check, json_t *record)
{
    const char *name = ph_zone_text(record, "name");
    struct ph_dns_records targets;
    if (!ph_dns_check_find(check->dns, record, name, PH_DNS_CNAME, &targets)) {
        return NULL;
    }
    ph_dns_check_found_all(record, &targets);
    json_t *addresses = ph_dns_check_find_addresses(check->dns, record, name);
    if (targets.count == 0) {
        json_array_extend(json_object_get(record, "found"), addresses);
    }
    return addresses;
}

/* Any web server may serve the policy. */
static void check_mta_sts(struct check *check)
{
    const char *remedy =
        ph_arena_printf(&check->arena, "see the MTA-STS records and policy in posthouse dns %s", check->name);
    json_t *record = check_tagged(check, "mta_sts", "v=STSv1", "MTA-STS",
                                  "Senders that do not use DANE may deliver without verified TLS.");
    const bool has_policy = strcmp(ph_zone_text(record, "status"), "ok") == 0;
    if (ph_zone_text(record, "impact")[0] != '\0') {
        json_object_set_new(record, "remedy", json_string(remedy));
        ph_dns_check_report(check->dns, record);
    }
    if (ph_zone_find(check->zone, "mta_sts_host") == NULL ||
        (!has_policy && check->dns->detail != PH_DNS_ALL)) {
        return;
    }
    record = add(check, "mta_sts_host", false);
    json_auto_t *addresses = find_alias(check, record);
    if (addresses != NULL && json_array_size(addresses) == 0) {
        ph_dns_check_mark(record, "Senders cannot fetch the MTA-STS policy.", remedy,
                          "%s has no A or AAAA record", ph_zone_text(record, "name"));
    }
    ph_dns_check_report(check->dns, record);
}

/* Reports whether a record that was found has the expected value, apart from its first SKIPPED words and its final dot. */
static bool is_published(struct check *check, const json_t *record, unsigned skipped)
{
    struct ph_bytes wanted = ph_bytes_str(ph_zone_text(record, "expected"));
    for (unsigned i = 0; i < skipped; i++) {
        ph_bytes_next_word(&wanted);
    }
    return ph_dns_check_has(json_object_get(record, "found"),
                            ph_arena_strdup(&check->arena, ph_bytes_first(wanted, wanted.len - 1)));
}

static const char CLIENT_IMPACT[] = "Some mail clients use them to find their settings.";

/* Compares only ports and targets, which follow the priority and the weight. */
static json_t *check_service(struct check *check, const json_t *expected)
{
    json_t *record = ph_dns_check_add(check->dns, expected, false);
    const char *name = ph_zone_text(record, "name");
    struct ph_dns_records found;
    if (ph_dns_check_find(check->dns, record, name, PH_DNS_SRV, &found)) {
        ph_dns_check_found_all(record, &found);
        if (!is_published(check, record, 2)) {
            ph_dns_check_mark(record, CLIENT_IMPACT, NULL, "%s has no SRV record that names this server",
                              name);
        }
    }
    return record;
}

static void check_services(struct check *check)
{
    const json_t *records = json_object_get(check->zone, "records");
    const char *missing = "";
    for (size_t i = 0; i < json_array_size(records); i++) {
        const json_t *expected = json_array_get(records, i);
        const char *name = ph_zone_text(expected, "name");
        if (strcmp(ph_zone_text(expected, "purpose"), "srv") == 0 &&
            strcmp(ph_zone_text(expected, "value"), "0 0 0 .") != 0 &&
            ph_zone_text(check_service(check, expected), "impact")[0] != '\0') {
            missing = ph_arena_printf(&check->arena, "%s%s%.*s", missing, missing[0] == '\0' ? "" : ", ",
                                      (int)strcspn(name, "."), name);
        }
    }
    if (missing[0] != '\0') {
        ph_dns_check_note(
            check->dns, false, CLIENT_IMPACT,
            ph_arena_printf(&check->arena, "set the SRV records in posthouse dns %s", check->name),
            "%s has no SRV record that names this server for %s", check->name, missing);
    }
}

/* An address of this host is as good as the alias. */
static json_t *check_alias(struct check *check, const json_t *expected)
{
    json_t *record = ph_dns_check_add(check->dns, expected, false);
    json_auto_t *addresses = find_alias(check, record);
    bool is_ours = addresses == NULL || is_published(check, record, 0);
    for (size_t i = 0; !is_ours && i < json_array_size(addresses); i++) {
        find_host(check, record);
        is_ours = ph_dns_check_has(check->dns->addresses, json_string_value(json_array_get(addresses, i)));
    }
    if (!is_ours) {
        ph_dns_check_mark(record, CLIENT_IMPACT, NULL, "%s does not lead to this server",
                          ph_zone_text(record, "name"));
    }
    return record;
}

static void check_extras(struct check *check)
{
    ph_dns_check_report(check->dns, check_tagged(check, "tls_reports", "v=TLSRPTv1", "TLS-RPT",
                                                 "Senders do not report failed TLS sessions."));
    if (ph_zone_find(check->zone, "host_spf") != NULL) {
        ph_dns_check_report(check->dns, check_tagged(check, "host_spf", "v=spf1", "SPF",
                                                     "Receivers cannot verify the sender of bounces."));
    }
    const json_t *records = json_object_get(check->zone, "records");
    for (size_t i = 0; i < json_array_size(records); i++) {
        const json_t *expected = json_array_get(records, i);
        const char *purpose = ph_zone_text(expected, "purpose");
        if (strcmp(purpose, "autoconfig") == 0 || strcmp(purpose, "autodiscover") == 0) {
            ph_dns_check_report(check->dns, strcmp(ph_zone_text(expected, "type"), "SRV") == 0
                                                ? check_service(check, expected)
                                                : check_alias(check, expected));
        }
    }
}

void ph_dns_check_domain(struct ph_dns_check *dns, const json_t *domain)
{
    const struct ph_config *config = dns->config;
    json_t *zone = ph_zone_new_of_domain(config, domain);
    struct check check = {
        .dns = dns,
        .name = ph_zone_text(domain, "ascii"),
        .hostname = config->root->hostname,
        .zone = zone,
        .sends = config->root->outbound.mode != PH_CONFIG_OUTBOUND_OFF,
        .is_direct = config->root->outbound.mode == PH_CONFIG_OUTBOUND_DIRECT,
    };
    const bool has_smtp = ph_zone_has_smtp_listener(config);
    ph_arena_init(&check.arena, 0);
    check_postmaster(&check, ph_zone_text(domain, "postmaster_error"));
    /* A name without a dot is internal. If this server neither receives nor sends, the records are another's. */
    if (strchr(check.name, '.') != NULL && (has_smtp || check.sends)) {
        check_mx(&check, has_smtp);
        check_spf(&check);
        check_dkim(&check, json_object_get(domain, "keys"));
        if (check.sends || dns->detail == PH_DNS_ALL) {
            check_dmarc(&check);
        }
        if (dns->detail != PH_DNS_REQUIRED) {
            check_mta_sts(&check);
            check_services(&check);
        }
        if (dns->detail == PH_DNS_ALL) {
            check_extras(&check);
        }
    }
    ph_arena_fini(&check.arena);
    json_decref(zone);
}
