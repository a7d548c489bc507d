/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An old default is written into the file if it was a choice of policy, or if the new one could delete mail or stop its delivery.
 * If it was only unsafe, the new one applies.
 */
#include "upgrade/config/changes.h"

#include "upgrade/config.h"

enum { NEVER = PH_UPGRADE_NEWEST_LEVEL + 1 };

const struct ph_removed_key ph_removed_keys[] = {
    {.key = "compatibility_level", .behaviour = "there is one set of defaults"},
    {.section = "quota", .key = "octets", .new_key = "bytes"},
    {.section = "imap", .key = "news_seconds", .new_key = "poll_seconds"},
    {"tls", "client_cbc_suites", .value = "false", .since = 3,
     .behaviour =
         "only smtp and lmtp listeners accept CBC cipher suites, unless tls.cipher_suites lists them"},
    {"auth", "cache_until_changed", .value = "true", .since = 3,
     .behaviour = "a verified password stays cached while its stored hash is unchanged"},
    {"smtp", "known_may_idle", .value = "true", .since = 4, .unless = "useless_commands",
     .behaviour = "known senders may keep an SMTP session open without sending mail"},
    {"smtp", "known_newline_repair", .value = "true", .since = 4, .unless = "bare_newline",
     .behaviour = "each bare LF in a known sender's message becomes CRLF"},
    {"jmap", "upload_status", .value = "200", .since = 1,
     .behaviour = "a successful JMAP upload gets the status 200"},
    {"store", "check_identity", .value = "true", .since = 4,
     .behaviour = "an SQLite store that is missing, replaced or older is refused"},
    {"cluster", "add_users_unclaimed", .value = "false", .since = 3,
     .behaviour = "while a datacenter does not respond, `user add` needs --force"},
    {"milters", "quarantine_holds", .is_in_list = true, .value = "true", .since = 2,
     .behaviour = "a milter's `default_action: quarantine` holds the whole message until `queue release`"},
    {"sandbox", "front_process", .value = "true", .since = 3,
     .behaviour = "a separate front process ends TLS and parses commands before login"},
};
const size_t ph_removed_key_count = sizeof ph_removed_keys / sizeof ph_removed_keys[0];

static bool says(const struct ph_old_file *file, const char *section, const char *key, const char *words)
{
    return ph_bytes_has_word(ph_bytes_str(words),
                             ph_bytes_str(ph_yaml_scalar(file->yaml, ph_old_file_get(file, section, key))));
}

static bool has_text(const struct ph_old_file *file, const char *section, const char *key)
{
    return ph_yaml_scalar(file->yaml, ph_old_file_get(file, section, key))[0] != '\0';
}

static bool has_items(const struct ph_old_file *file, const char *section, const char *key)
{
    return ph_yaml_next_item(file->yaml, ph_old_file_get(file, section, key), 0) != 0;
}

static bool is_surely_old(const struct ph_old_file *file)
{
    return !file->may_be_new;
}

static bool may_be_new(const struct ph_old_file *file)
{
    return file->may_be_new;
}

/* These levels applied the default of limits.connections_per_address to JMAP's key too, against the manual. */
static bool is_above_level_0(const struct ph_old_file *file)
{
    return file->level > 0;
}

static bool is_cassandra(const struct ph_old_file *file)
{
    return says(file, "store", "engine", "cassandra");
}

static bool has_resolvers(const struct ph_old_file *file)
{
    return has_items(file, "dns", "resolvers");
}

/* Stored routes, and the URLs that peers supply, may have ports that the file does not show. */
static bool may_need_any_port(const struct ph_old_file *file)
{
    const size_t listeners = ph_yaml_get(file->yaml, PH_YAML_ROOT, "listeners");
    for (size_t item = 0; (item = ph_yaml_next_item(file->yaml, listeners, item)) != 0;) {
        if (ph_yaml_get(file->yaml, item, "client_ocsp") != 0) {
            return true;
        }
    }
    return says(file, "outbound", "mode", "direct relay") || says(file, "jmap", "push", "public any") ||
           has_text(file, "acme", "directory") || has_text(file, "oidc", "issuer") || is_cassandra(file);
}

static bool needs_known_ports(const struct ph_old_file *file)
{
    return !may_need_any_port(file);
}

/* DMARC turns on the other two checks. */
static bool turns_a_check_off(const struct ph_old_file *file)
{
    return says(file, "sender_auth", "spf", "false") || says(file, "sender_auth", "dkim", "false");
}

static bool turns_no_check_off(const struct ph_old_file *file)
{
    return !turns_a_check_off(file);
}

static bool lacks_dmarc(const struct ph_old_file *file)
{
    return !says(file, "sender_auth", "dmarc", "true");
}

static bool checks_senders(const struct ph_old_file *file)
{
    return says(file, "sender_auth", "spf", "true") || says(file, "sender_auth", "dkim", "true") ||
           says(file, "sender_auth", "dmarc", "true") || has_items(file, "sender_auth", "blocklists");
}

static bool checks_no_senders(const struct ph_old_file *file)
{
    return !checks_senders(file);
}

const struct ph_changed_default ph_changed_defaults[] = {
    /* Old values that stay. */
    {NEVER, "vault", "days", "0", .text = "the vault stays off", .applies = is_surely_old},
    {3, "vault", "quota_percent", "0", .text = "no deleted mail is purged early to limit a vault's size"},
    {2, "erasure", "deadline_days", "0", .text = "no erasure runs automatically"},
    {NEVER, "mailboxes", "separator", "\".\"", .text = "a new store gets this hierarchy separator"},
    {NEVER, "mailboxes", "defaults", "[]", .text = "accounts get no mailboxes but INBOX"},
    {1, "limits", "connections_per_address", "100", .text = "the limit includes clients that have logged in"},
    {1, "limits", "unauthenticated_per_address", "0", .unless = "connections_per_address",
     .text = "clients that have not logged in have no limit of their own"},
    {1, "limits", "connections_per_user", "0", .unless = "connections_per_address",
     .text = "a user's connections have no limit of their own"},
    {4, "limits", "known_recipients", "0", .unless = "recipients",
     .text = "limits.recipients applies to known senders too"},
    {1, "self_service", "serve_page", "false", .text = "the self-service page stays off"},
    {1, "cluster", "notifications", "false", .text = "servers poll for changes", .applies = is_cassandra},
    {3, "problems", "mail_customers", "false", .text = "customers get no mail about problems"},
    {3, "sandbox", "connect_ports", "[any]", .applies = may_need_any_port,
     .text = "stored routes and URLs from peers may use any port"},
    {NEVER, "sender_auth", "dmarc", "false", .applies = turns_a_check_off,
     .text = "DMARC would turn on a check that the file turns off"},
    {NEVER, "sender_auth", "trusted_networks", "[]", .applies = checks_senders,
     .text = "mail from this machine is checked too"},

    /* New defaults that apply. */
    {NEVER, "vault", "days", .text = "deleted mail is kept for 30 days", .applies = may_be_new},
    {NEVER, "smtp", "check_from_header",
     .text = "users may put only their own addresses in the From and Sender headers"},
    {NEVER, "sender_auth", "spf", .text = "incoming mail is checked with SPF", .applies = lacks_dmarc},
    {NEVER, "sender_auth", "dkim", .text = "DKIM signatures are verified", .applies = lacks_dmarc},
    {NEVER, "sender_auth", "dmarc", .applies = turns_no_check_off,
     .text =
         "mail that fails DMARC can go to Junk; list gateways and backup MX hosts in sender_auth.trusted_networks"},
    {NEVER, "sender_auth", "trusted_networks", .applies = checks_no_senders,
     .text = "mail from this machine is not checked"},
    {1, "auth", "failing_users_per_address",
     .text = "the failed logins of up to five users do not lock out others at their address"},
    {NEVER, "jmap", "connections_per_address", .applies = is_above_level_0,
     .text = "one address may have at most 512 connections to a JMAP listener"},
    {3, "problems", "mail_to", .text = "the postmaster gets mail about problems"},
    {3, "outbound", "owner_bytes", .text = "one account may have at most 2 GiB in the queue"},
    {3, "sandbox", "directories",
     .text =
         "the server cannot read or write /var/backups/posthouse, unless that is mirror.backup_directory"},
    {3, "sandbox", "connect_ports", .applies = needs_known_ports,
     .text = "the server can connect only to the ports that the file implies"},

    /* Behaviours without a key. */
    {2, .text = "`domain add` generates a DKIM key, prints the DNS records, and can be repeated"},
    {2, .text = "the server queries dns.resolvers to check its DNS records", .applies = has_resolvers},
    {3, .text = "without a terminal, a destructive command such as `user remove` needs --yes"},
    {3, .text = "`restore` keeps the revocations that were made after the backup"},
    {3, .text = "`mirror recover` asks about a name that both sides added"},
    {4, .text = "the database in a backup is compressed"},
    {4, .text = "a change of a domain's customer ends all links to the former customer"},
    {4, .text = "a new name for the customer of a single domain is a change of customer"},
    {4, .text = "`domain remove` revokes the roles and tokens that were made for the domain"},
    {4, .text = "a subdomain does not sign with the DKIM key of another customer"},
    {4, .text = "customers can add only a limited number of sender rules"},
    {4, .text = "an invitation or reset link that 0.3.0 made no longer works; `user invite` makes a new one"},
    {4, .text = "a new reset link ends the earlier ones"},
    {4, .text = "a renamed user can log in with the old address"},
    {4, .text = "`apply` skips users and domains that a command has removed"},
    {4, .text = "`apply --prune` ends access that shared_with does not list"},
    {4, .text = "`apply` refuses a password that looks like a hash but has no scheme"},
    {4, .text = "more folder names, such as Deleted Items, imply a special use"},
    {4, .text = "mailboxes that an administrator creates or shares start subscribed"},
    {4, .text = "IMAP4rev1 refuses a new mailbox name that is not in Unicode form C"},
    {NEVER, .text = "domains of different customers are always isolated from each other"},
};
const size_t ph_changed_default_count = sizeof ph_changed_defaults / sizeof ph_changed_defaults[0];
