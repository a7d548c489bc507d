/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compares a domain's DNS records with those that `posthouse dns` prints. What only sending needs is a note, not a
 * problem, when outbound.mode is off.
 */
#include "app/setup/doctor_domain.h"

#include "app/setup/zone.h"
#include "dns/endpoint.h"
#include "mailauth/record.h"

enum { TEXT_MAX = 2048 };

struct check {
    struct ph_doctor_lookups *look;
    const char *name; /* in A-labels */
    const json_t *zone;
    bool sends;
    bool is_direct;
    bool is_mx; /* the domain's MX records name this host */
    char remedy[TEXT_MAX];
};

static void report(const struct check *check, bool is_problem, const char *why, const char *remedy,
                   const char *fmt, ...) PH_PRINTF(5, 6);

static void report(const struct check *check, bool is_problem, const char *why, const char *remedy,
                   const char *fmt, ...)
{
    char what[TEXT_MAX];
    va_list args;
    va_start(args, fmt);
    vsnprintf(what, sizeof what, fmt, args);
    va_end(args);
    if (is_problem) {
        ph_doctor_wrong(check->look->doctor, why, remedy, "%s", what);
    } else {
        ph_doctor_advise(check->look->doctor, why, remedy, what);
    }
}

/* Returns the remedy that publishes RECORD, valid until the next call. */
static const char *publish(struct check *check, const json_t *record)
{
    snprintf(check->remedy, sizeof check->remedy, "set %s", ph_zone_text(record, "record"));
    return check->remedy;
}

/* Counts the TXT records of NAME that start with the tag VERSION, and copies the last one. Returns -1 on failure. */
static int find_versioned(const struct check *check, const char *name, const char *version,
                          char out_text[PH_DNS_TEXT_MAX])
{
    struct ph_dns_records texts;
    if (!ph_doctor_find(check->look, name, PH_DNS_TXT, &texts)) {
        return -1;
    }
    const size_t len = strlen(version);
    int count = 0;
    for (int i = 0; i < texts.count; i++) {
        if (strncasecmp(texts.list[i], version, len) == 0 && strchr(" ;\t", texts.list[i][len]) != NULL) {
            memcpy(out_text, texts.list[i], PH_DNS_TEXT_MAX);
            count++;
        }
    }
    return count;
}

static void check_postmaster(struct check *check, const char *refusal)
{
    if (refusal[0] != '\0') {
        snprintf(check->remedy, sizeof check->remedy,
                 "run posthouse alias add postmaster@%s USER, or set smtp.postmaster", check->name);
        report(check, check->sends, "RFC 5321 requires this address. Other operators report problems to it.",
               check->remedy, "mail to postmaster@%s is refused: %s", check->name, refusal);
    }
}

static void check_mx(struct check *check, bool has_smtp)
{
    const char *hostname = check->look->hostname;
    struct ph_dns_records servers;
    if (!ph_doctor_find(check->look, check->name, PH_DNS_MX, &servers)) {
        return;
    }
    check->is_mx = ph_doctor_has_name(&servers, hostname);
    const char *remedy = publish(check, ph_zone_find(check->zone, "mx"));
    if (servers.count == 0) {
        report(check, true, "Other servers do not know where to deliver mail for the domain.", remedy,
               "%s has no MX record", check->name);
    } else if (has_smtp && !check->is_mx) {
        report(check, true, "This server receives the domain's mail only if that host relays it.", remedy,
               "mail for %s goes to %s, not to %s", check->name, servers.list[0], hostname);
    }
}

/* ---- SPF ---- */

/* Reports whether the network of an ip4 or ip6 mechanism has an address of this host. */
static bool has_our_address(const struct check *check, struct ph_bytes text)
{
    char *copy = ph_bytes_dup(text);
    struct ph_network network;
    const bool is_parsed = ph_network_parse(copy, &network, NULL) == PH_OK;
    free(copy);
    const json_t *addresses = check->look->addresses;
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
    char text[PH_DNS_TEXT_MAX];
    const int count = find_versioned(check, check->name, "v=spf1", text);
    if (count == 0) {
        report(check, true, "Anyone can forge mail from the domain, and its real mail may be rejected.",
               publish(check, ph_zone_find(check->zone, "spf")), "%s has no SPF record", check->name);
    } else if (count > 1) {
        report(check, check->sends, "Receivers treat several SPF records as an error.", "merge them into one",
               "%s has %d SPF records", check->name, count);
    } else if (count == 1 && check->is_direct && !may_allow_host(check, ph_bytes_str(text))) {
        snprintf(check->remedy, sizeof check->remedy, "add a:%s to it", check->look->hostname);
        report(check, true, "Receivers may reject the mail that this server sends.", check->remedy,
               "the SPF record of %s does not allow %s", check->name, check->look->hostname);
    }
}

/* ---- DKIM and DMARC ---- */

static void check_key(struct check *check, const json_t *key)
{
    const char *name = ph_zone_text(key, "name");
    const bool is_active = strcmp(ph_zone_text(key, "state"), "active") == 0;
    struct ph_dns_records texts;
    if (strcmp(ph_zone_text(key, "state"), "retired") == 0 ||
        !ph_doctor_find(check->look, name, PH_DNS_TXT, &texts)) {
        return;
    }
    if (texts.count != 1 ||
        !ph_dkim_record_matches(ph_bytes_str(texts.list[0]), ph_bytes_str(ph_zone_text(key, "value")))) {
        report(check, is_active && check->sends,
               is_active ? "Receivers cannot verify the signatures of this key."
                         : "The key cannot be activated until it is published.",
               publish(check, key), "the DKIM record %s %s", name,
               texts.count == 0   ? "is missing"
               : texts.count == 1 ? "does not match the stored key"
                                  : "exists more than once");
    } else if (!is_active) {
        snprintf(check->remedy, sizeof check->remedy, "run posthouse dkim activate %s %s", check->name,
                 ph_zone_text(key, "selector"));
        report(check, false, "", check->remedy, "the pending DKIM key %s is published", name);
    }
}

static void check_dkim(struct check *check, const json_t *keys)
{
    bool has_rsa = false;
    for (size_t i = 0; i < json_array_size(keys); i++) {
        const json_t *key = json_array_get(keys, i);
        check_key(check, key);
        has_rsa = has_rsa || (strcmp(ph_zone_text(key, "state"), "active") == 0 &&
                              strcmp(ph_zone_text(key, "algorithm"), "rsa") == 0);
    }
    if (check->sends && !has_rsa) {
        snprintf(check->remedy, sizeof check->remedy, "run posthouse dkim generate %s", check->name);
        /* A relay may sign instead. */
        report(check, check->is_direct,
               "Large receivers reject mail without an RSA signature, or file it as spam.", check->remedy,
               "%s has no active RSA key for DKIM", check->name);
    }
}

/* The record of a parent domain applies too (RFC 9989 section 4.10). */
static void check_dmarc(struct check *check)
{
    char text[PH_DNS_TEXT_MAX];
    char name[PH_DNS_TEXT_MAX];
    int count = 0;
    for (const char *at = check->name; count == 0 && strchr(at, '.') != NULL; at = strchr(at, '.') + 1) {
        snprintf(name, sizeof name, "_dmarc.%s", at);
        count = find_versioned(check, name, "v=DMARC1", text);
    }
    if (count == 0) {
        report(check, true, "Large receivers require a DMARC policy.",
               publish(check, ph_zone_find(check->zone, "dmarc")), "%s has no DMARC record", check->name);
    } else if (count > 1) {
        report(check, true, "Receivers ignore all of them.", "remove all but one", "%s has %d DMARC records",
               name, count);
    }
}

/* ---- Optional records ---- */

static void check_mta_sts(struct check *check)
{
    const json_t *record = ph_zone_find(check->zone, "mta_sts");
    char text[PH_DNS_TEXT_MAX];
    const int count = find_versioned(check, ph_zone_text(record, "name"), "v=STSv1", text);
    snprintf(check->remedy, sizeof check->remedy, "see the MTA-STS records and policy in posthouse dns %s",
             check->name);
    if (count == 0 || count > 1) {
        report(check, false, "Senders that do not use DANE may deliver without verified TLS.", check->remedy,
               "%s has %s MTA-STS record", check->name, count == 0 ? "no" : "more than one");
    }
    struct ph_dns_records ipv4;
    struct ph_dns_records ipv6;
    snprintf(text, sizeof text, "mta-sts.%s", check->name);
    if (count == 1 && ph_doctor_find(check->look, text, PH_DNS_A, &ipv4) && ipv4.count == 0 &&
        ph_doctor_find(check->look, text, PH_DNS_AAAA, &ipv6) && ipv6.count == 0) {
        report(check, false, "Senders cannot fetch the MTA-STS policy.", check->remedy,
               "%s has no A or AAAA record", text);
    }
}

/* Compares only ports and targets, which follow the priority and the weight. */
static bool is_service_published(const struct ph_dns_records *found, const json_t *record)
{
    struct ph_bytes wanted = ph_bytes_str(ph_zone_text(record, "value"));
    ph_bytes_next_word(&wanted);
    ph_bytes_next_word(&wanted);
    char *text = ph_bytes_dup(ph_bytes_first(wanted, wanted.len - 1));
    const bool is_published = ph_doctor_has_name(found, text);
    free(text);
    return is_published;
}

static void check_services(struct check *check)
{
    const json_t *records = json_object_get(check->zone, "records");
    struct ph_buf missing = PH_BUF(TEXT_MAX);
    for (size_t i = 0; i < json_array_size(records); i++) {
        const json_t *record = json_array_get(records, i);
        const char *name = ph_zone_text(record, "name");
        struct ph_dns_records found;
        if (strcmp(ph_zone_text(record, "purpose"), "srv") == 0 &&
            strcmp(ph_zone_text(record, "value"), "0 0 0 .") != 0 &&
            ph_doctor_find(check->look, name, PH_DNS_SRV, &found) && !is_service_published(&found, record)) {
            ph_buf_printf(&missing, "%s%.*s", missing.len == 0 ? "" : ", ", (int)strcspn(name, "."), name);
        }
    }
    if (missing.len > 0) {
        snprintf(check->remedy, sizeof check->remedy, "set the SRV records in posthouse dns %s", check->name);
        report(check, false, "Some mail clients use them to find their settings.", check->remedy,
               "%s has no SRV record that names this server for %s", check->name, ph_buf_cstr(&missing));
    }
    ph_buf_fini(&missing);
}

void ph_doctor_domain(struct ph_doctor_lookups *look, const json_t *domain)
{
    const struct ph_config *config = look->doctor->config;
    json_t *zone = ph_zone_new(config, domain, "");
    struct check check = {
        .look = look,
        .name = ph_zone_text(domain, "ascii"),
        .zone = zone,
        .sends = config->root->outbound.mode != PH_CONFIG_OUTBOUND_OFF,
        .is_direct = config->root->outbound.mode == PH_CONFIG_OUTBOUND_DIRECT,
    };
    const bool has_smtp = ph_zone_has_smtp_listener(config);
    check_postmaster(&check, ph_zone_text(domain, "postmaster_error"));
    /* A name without a dot is internal. If this server neither receives nor sends, the records are another's. */
    if (strchr(check.name, '.') != NULL && (has_smtp || check.sends)) {
        check_mx(&check, has_smtp);
        check_spf(&check);
        check_dkim(&check, json_object_get(domain, "keys"));
        if (check.sends) {
            check_dmarc(&check);
        }
        check_mta_sts(&check);
        check_services(&check);
    }
    json_decref(zone);
}
