/* SPDX-License-Identifier: Apache-2.0 */
/* The terms in which a declaration (admin/core/declaration.h) describes its command. app/cli implements them. */
#ifndef PH_ADMIN_CORE_COMMAND_H
#define PH_ADMIN_CORE_COMMAND_H

#include <stdbool.h>

/* X(NAME, "--long", 'short', "VALUE" or NULL, "what it does"). The text names no command; a row can replace it. */
#define PH_CLI_OPTIONS(X)                                                                                     \
    X(CONFIG, "--config", 'c', "FILE", "configuration file; default /etc/posthouse/posthouse.yaml")           \
    X(SET, "--set", 's', "KEY=VALUE", "override a key of the configuration file")                             \
    X(JSON, "--json", 'j', NULL, "print JSON on standard output")                                             \
    X(HELP, "--help", 'h', NULL, "show this help")                                                            \
    X(VERSION, "--version", 'V', NULL, "print the version")                                                   \
    X(PASSWORD_STDIN, "--password-stdin", 0, NULL,                                                            \
      "read the password from the first line of standard input")                                              \
    X(TYPE, "--type", 't', "TYPE", "type to select")                                                          \
    X(MAILBOX, "--mailbox", 'm', "NAME", "mailbox name")                                                      \
    X(SENDER, "--sender", 'f', "SENDER", "envelope sender, or <> for none")                                   \
    X(MESSAGES, "--messages", 0, "NUMBER",                                                                    \
      "message limit; none for unlimited, default to inherit the limit")                                      \
    X(OCTETS, "--bytes", 0, "SIZE",                                                                           \
      "size limit, such as 500M or 10G; none for unlimited, default to inherit")                              \
    X(YES, "--yes", 'y', NULL, "do not ask for confirmation")                                                 \
    X(FORMAT, "--format", 0, "FORMAT", "file format")                                                         \
    X(AFTER_EXPORT, "--after-export", 0, NULL,                                                                \
      "the source was just replaced by an export; keep UIDVALIDITY")                                          \
    X(UIDL_FORMAT, "--uidl-format", 0, "TEXT",                                                                \
      "UIDL format of the source, as in Dovecot's pop3_uidl_format; or none")                                 \
    X(MAP, "--map", 0, "FILE", "process many accounts; each line of FILE has a user and a path")              \
    X(EXCLUDE, "--exclude", 0, "PATTERN", "skip the folders with this name; * matches any text; repeatable")  \
    X(SCHEME, "--scheme", 0, "NAME", "scheme of passwords without a prefix, such as PLAIN or SSHA")           \
    X(UPDATE, "--update", 0, NULL, "also replace the passwords and settings of existing users")               \
    X(VERIFY, "--verify", 0, NULL, "read the stored data and compare it with its digests")                    \
    X(DRY_RUN, "--dry-run", 'n', NULL, "report what would be done, but change nothing")                       \
    X(COMPARE, "--compare", 0, NULL, "list every difference from the source, and change nothing")             \
    X(RATE, "--rate", 0, "ROWS", "maximum rows per second; default 500, 0 for no limit")                      \
    X(WAIT, "--wait", 0, "SECONDS", "seconds to wait before rechecking an inconsistency; default 10")         \
    X(AGE, "--age", 0, "TIME", "minimum age, such as 12h or 30d")                                             \
    X(ANEW, "--restart", 0, NULL, "start from the beginning instead of resuming")                             \
    X(FULL, "--full", 0, NULL, "leave nothing out")                                                           \
    X(REPAIR, "--repair", 0, NULL, "repair what can be derived from intact data")                             \
    X(INCREMENTAL, "--incremental", 0, NULL, "add a generation to an existing backup")                        \
    X(GENERATION, "--generation", 0, "NAME", "backup generation")                                             \
    X(TO, "--to", 0, "TARGET", "recipient")                                                                   \
    X(KEEP, "--keep", 0, "VALUE", "add a generation, then keep only this many of the newest")                 \
    X(LIST, "--list", 0, NULL, "list the generations")                                                        \
    X(PRUNE, "--prune", 0, NULL, "with --keep: only remove generations")                                      \
    X(AT, "--at", 0, "TIME", "use the last generation before this time, such as 2026-12-24T12:00:00Z or 2d")  \
    X(PLANNED, "--planned", 0, NULL, "take over from a primary that runs `posthouse mirror handover`")        \
    X(ACCEPT_INCOMPLETE, "--accept-incomplete", 0, NULL, "finish although some data could not be copied")     \
    X(HOSTNAME, "--hostname", 0, "NAME", "DNS name of this host")                                             \
    X(DOMAIN, "--domain", 0, "DOMAIN", "only this domain")                                                    \
    X(UNDO, "--undo", 0, NULL, "reverse an earlier run of the command")                                       \
    X(USER, "--user", 0, "USER", "only this user")                                                            \
    X(PORTS, "--ports", 0, "PORTS",                                                                           \
      "NAME=PORT,... for smtp, submission, submissions, pop3, pop3s, imap, imaps, managesieve, https, http; " \
      "PORT may be none")                                                                                     \
    X(ADDRESS, "--address", 0, "IPS", "IP addresses to listen on; default all")                               \
    X(CERTIFICATE, "--certificate", 0, "FILE", "existing certificate (PEM)")                                  \
    X(KEY, "--key", 0, "FILE", "private key of the certificate (PEM)")                                        \
    X(ENCRYPTION_KEY, "--encryption-key", 0, "FILE", "file with the master key")                              \
    X(ACME, "--acme", 0, "CA", "get certificates from letsencrypt or a directory URL, accepting its terms")   \
    X(ACME_CA, "--acme-ca-file", 0, "FILE", "CA certificates for the ACME directory's HTTPS server (PEM)")    \
    X(DATA_DIR, "--data-dir", 0, "DIRECTORY", "data directory; default /var/lib/posthouse")                   \
    X(REPLICATION, "--replication", 0, "DCS", "replication factor of each datacenter, such as dc1=3,dc2=3")   \
    X(PROFILE, "--profile", 0, "PROFILE", "lwt, lwt-free or deferred; overrides the configuration")           \
    X(DELETE, "--delete", 0, NULL, "delete the selected messages")                                            \
    X(PASSWORD_FILE, "--password-file", 0, "FILE", "read the password from the first line of FILE")           \
    X(TOKEN_FILE, "--token-file", 0, "FILE", "log in with the OAuth access token in FILE (text or JSON)")     \
    X(OAUTH, "--oauth", 0, "FILE", "get OAuth tokens with the client credentials or Google key in FILE")      \
    X(MASTER, "--master", 0, "NAME", "master user that logs in as the user on the remote server")             \
    X(CA, "--ca", 0, "FILE", "trusted CA certificates (PEM); default: the system's")                          \
    X(NO_TLS, "--no-tls", 0, NULL, "connect without TLS and send the password or token unencrypted")          \
    X(TIMEOUT, "--timeout", 0, "SECONDS", "seconds to wait")                                                  \
    X(DELAY, "--delay", 0, "SECONDS", "seconds to keep accepting new sessions; default 0")                    \
    X(PROTOCOLS, "--protocols", 0, "LIST", "imap, pop3, submission, managesieve, jmap; default all")          \
    X(SCOPE, "--scope", 0, "SCOPES",                                                                          \
      "metrics, read, accounts, mail, server, helpdesk, compliance, all or mirror; default read")             \
    X(DAYS, "--days", 0, "DAYS", "number of days")                                                            \
    X(SUBJECT, "--subject", 0, "TEXT", "subject of the message")                                              \
    X(REASON, "--reason", 0, "TEXT", "why the hold is placed, such as a case number")                         \
    X(FROM, "--from", 0, "VALUE", "sender")                                                                   \
    X(UNTIL, "--until", 0, "DATE", "end date")                                                                \
    X(ALL, "--all", 0, NULL, "select all")                                                                    \
    X(RECIPIENT, "--recipient", 0, "ADDRESS", "envelope recipient")                                           \
    X(FAILED, "--failed", 0, NULL, "only mail that has bounced: it failed or expired in the queue")           \
    X(REFUSED, "--refused", 0, NULL, "only mail that this site has refused")                                  \
    X(STATE, "--state", 0, "STATE",                                                                           \
      "select messages that are new, deferred, scheduled, held, quarantined, undeliverable or recovery")      \
    X(LIMIT, "--limit", 0, "NUMBER", "list at most this many items")                                          \
    X(AFTER, "--after", 0, "ID", "start after the item with this id")                                         \
    X(ACTOR, "--actor", 0, "NAME", "token name, Unix user or task id that acted")                             \
    X(OPERATION, "--operation", 0, "NAME", "operation, such as user remove, or its first word")               \
    X(SINCE, "--since", 0, "DATE",                                                                            \
      "oldest time to list: 2026-12-24, 2026-12-24T12:00:00Z, or an age such as 2h")                          \
    X(MESSAGE_ID, "--message-id", 0, "TEXT", "Message-ID header field, with or without angle brackets")       \
    X(TEXT, "--text", 0, "TEXT", "phrase in the header or the text of a message")                             \
    X(LARGER, "--larger", 0, "SIZE", "only messages larger than this, such as 20M")                           \
    X(SMALLER, "--smaller", 0, "SIZE", "only messages smaller than this")                                     \
    X(LARGEST, "--largest", 0, "NUMBER", "list only the NUMBER largest, in descending order")                 \
    X(EXPORT, "--export", 0, "DIRECTORY", "write the matches as .eml files, with a manifest")                 \
    X(SELECTOR, "--selector", 0, "NAME", "DKIM selector; default: the algorithm and the date")                \
    X(ALGORITHM, "--algorithm", 0, "NAME", "rsa (2048 bits, the default) or ed25519")                         \
    X(ACTIVATE, "--activate", 0, NULL, "also make it the active script")                                      \
    X(SCRIPT, "--script", 0, "FILE", "run the Sieve script in FILE instead of a stored one")                  \
    X(DISCARD, "--discard", 0, NULL, "delete the messages that the script discards")                          \
    X(SIEVE_PORT, "--sieve-port", 0, "PORT",                                                                  \
      "also copy Sieve scripts from this ManageSieve port, usually 4190")                                     \
    X(DISPLAY_NAME, "--display-name", 0, "NAME", "the user's full name; empty to remove it")                  \
    X(ROLE, "--role", 0, "ROLE", "administrator, helpdesk, auditor or compliance")                            \
    X(NO_KEY, "--no-key", 0, NULL, "generate no DKIM key, as for a domain whose key you import")              \
    X(NO_ALIAS, "--no-alias", 0, NULL, "do not keep the old address as an alias")                             \
    X(OPEN, "--open", 0, NULL, "open the group to all if no poster remains")                                  \
    X(REVOKE_TOKENS, "--revoke-tokens", 0, NULL, "revoke tokens and app passwords, as any reset does")        \
    X(INVITE, "--invite", 0, NULL,                                                                            \
      "print a link with which the user sets the password, as user invite does")                              \
    X(READ_ONLY, "--read-only", 0, NULL, "let the deputy only read")                                          \
    X(SEND_AS, "--send-as", 0, NULL, "also let the deputy send from the user's address")                      \
    X(TERMS, "--access", 0, "TEXT", "all options in one, as deputy list shows them")                          \
    X(NETWORKS, "--networks", 0, "LIST",                                                                      \
      "networks from which the user may log in, such as 192.0.2.0/24; or all")                                \
    X(FOR, "--for", 0, "DURATION", "how long the grant lasts, such as 30m; default 1h, at most 24h")          \
    X(OIDC_SUBJECT, "--oidc-subject", 0, "SUB",                                                               \
      "the user's OIDC subject; empty to let the next token bind the account")                                \
    X(FORWARD, "--forward", 0, "ADDRESS", "send new mail to this address instead of refusing it")             \
    X(ORIGIN, "--origin", 0, "NAME", "smtp, lmtp, deliver, network, submission, jmap or sendmail")            \
    X(CLIENT, "--client", 0, "IP", "IP address of the client")                                                \
    X(SPAM, "--spam", 0, NULL, "assume that a filter has called the message spam")                            \
    X(ISOLATION, "--isolation", 0, "WORD", "on, off, or default to follow the setting for all domains")       \
    X(USER_LIMIT, "--user-limit", 0, "NUMBER", "maximum number of users and shared mailboxes, or none")       \
    X(TOTAL_BYTES, "--total-bytes", 0, "SIZE", "size limit for all users together, such as 50G; or none")     \
    X(TOTAL_MESSAGES, "--total-messages", 0, "NUMBER", "message limit for all users together, or none")       \
    X(TOTALS, "--totals", 0, NULL, "also show each domain's state, users, usage and limits")                  \
    X(LONG, "--long", 0, NULL, "also show each user's state, usage and last login")                           \
    X(WITH_USERS, "--with-users", 0, NULL, "also delete the domain's users and their mail")                   \
    X(INTO, "--into", 0, "NAME", "restore into this account")                                                 \
    X(KEEP_REVOCATIONS, "--keep-revocations", 0, NULL, "keep the newer settings, as by default")              \
    X(NO_KEEP_REVOCATIONS, "--no-keep-revocations", 0, NULL, "go back to the settings of the backup")         \
    X(KEEP_NEWER_MAIL, "--keep-newer-mail", 0, NULL,                                                          \
      "keep the newer mail, as by default; fail if it is unknown")                                            \
    X(ROLLBACK, "--rollback", 0, NULL, "go back in time: list and drop what is newer than the backup")        \
    X(NO_PASSWORDS, "--no-passwords", 0, NULL,                                                                \
      "add users who have no password; they receive mail but cannot log in yet")                              \
    X(WITH_PASSWORDS, "--with-passwords", 0, NULL, "also write the password hashes")                          \
    X(BY_EXPIRES, "--by-expires", 0, NULL, "delete the messages whose Expires field has passed")              \
    X(SAME_OWNER, "--same-owner", 0, NULL, "the same people keep the domain, so lock no account")             \
    X(FORCE, "--force", 0, NULL, "skip the safety checks")                                                    \
    X(CUSTOMER, "--customer", 0, "NAME", "the customer that owns the domain together with others, or none")   \
    X(CHECK, "--check", 0, NULL, "act as a Nagios plugin: start with a summary, and exit with 0, 1, 2 or 3")

enum ph_cli_option {
#define PH_CLI_OPTION_ENUM(name, text, letter, value, doc) PH_CLI_##name,
    PH_CLI_OPTIONS(PH_CLI_OPTION_ENUM)
#undef PH_CLI_OPTION_ENUM
        PH_CLI_OPTION_COUNT
};

struct ph_cli_option_info {
    const char *name;
    char letter;
    const char *value;
    const char *doc;
};
extern const struct ph_cli_option_info ph_cli_option_infos[PH_CLI_OPTION_COUNT];

/* Reports whether every command takes OPTION. */
static inline bool ph_cli_is_common(unsigned option)
{
    return option == PH_CLI_CONFIG || option == PH_CLI_SET || option == PH_CLI_JSON || option == PH_CLI_HELP;
}

/* What a command reads besides its arguments. */
enum ph_cli_content {
    PH_CLI_CONTENT_NONE,
    PH_CLI_CONTENT_NEW_PASSWORD, /* asked twice on a terminal */
    PH_CLI_CONTENT_PASSWORD,
    PH_CLI_CONTENT_KEY,           /* the file that the last argument names */
    PH_CLI_CONTENT_MESSAGE,       /* standard input */
    PH_CLI_CONTENT_SCRIPT,        /* the file that the third argument names, or standard input */
    PH_CLI_CONTENT_SCRIPT_OPTION, /* the file of --script, if given */
    PH_CLI_CONTENT_SCRIPT_INPUT,  /* the same, followed by a message on standard input */
};

/* What a command prints. */
enum ph_cli_output {
    PH_CLI_OUTPUT_NONE, /* only errors and warnings */
    PH_CLI_OUTPUT_LIST,
    PH_CLI_OUTPUT_OCTETS,
    PH_CLI_OUTPUT_STATUS,
    PH_CLI_OUTPUT_RESULT,   /* what was done, a line for each figure */
    PH_CLI_OUTPUT_ACCOUNT,  /* the same for lists and objects, after a notice */
    PH_CLI_OUTPUT_REMOVED,  /* the same, with a heading that says they were removed from the account */
    PH_CLI_OUTPUT_VALUE,    /* the one figure alone, to be put into a file */
    PH_CLI_OUTPUT_DKIM_KEY, /* its DNS record, and its state as a comment */
    PH_CLI_OUTPUT_HEALTH,   /* a list; exit code 69 where something is unhealthy */
    PH_CLI_OUTPUT_QUEUE,    /* a list of queued messages */
    PH_CLI_OUTPUT_QUEUED,   /* one of them */
    PH_CLI_OUTPUT_EVENTS,   /* messages, each with its events */
    PH_CLI_OUTPUT_REPORTS,  /* the summary of DMARC and TLS reports */
    PH_CLI_OUTPUT_REMEDIES, /* what needs attention, each item with its remedy */
    PH_CLI_OUTPUT_PERIODS,  /* counts by day and by hour */
    PH_CLI_OUTPUT_SCRIPT,   /* the text of a script; with --json, an object that contains it */
    PH_CLI_OUTPUT_TRACE,    /* a script's trace and actions; exit code 65 after a runtime error */
    PH_CLI_OUTPUT_FILTERED, /* a list of changes and its totals; exit code 65 if any failed */
    PH_CLI_OUTPUT_FINDINGS, /* a list of what is wrong: exit code 65 where something of it stays */
};

/* Which function of app/cli runs a command. */
enum ph_cli_kind {
    PH_CLI_KIND_OPERATION, /* the operation of the same name */
    PH_CLI_KIND_IMPORT,
    PH_CLI_KIND_EXPORT,
    PH_CLI_KIND_SEARCH,
    PH_CLI_KIND_USER_IMPORT,
    PH_CLI_KIND_USER_EXPORT,
    PH_CLI_KIND_ALIAS_IMPORT,
    PH_CLI_KIND_APPLY,
    PH_CLI_KIND_DUMP,
    PH_CLI_KIND_SERVE,
    PH_CLI_KIND_MIRROR,
    PH_CLI_KIND_MIRROR_HANDOVER,
    PH_CLI_KIND_MIRROR_PROMOTE,
    PH_CLI_KIND_CHECK_CONFIG,
    PH_CLI_KIND_INIT,
    PH_CLI_KIND_KEY_GENERATE,
    PH_CLI_KIND_VERSION,
    PH_CLI_KIND_HELP, /* the parser turns it into --help */
    PH_CLI_KIND_MIRROR_RECOVER,
    PH_CLI_KIND_BACKUP,
    PH_CLI_KIND_RESTORE,
    PH_CLI_KIND_STORE_MIGRATE,
    PH_CLI_KIND_SCHEMA,
    PH_CLI_KIND_TASK,
    PH_CLI_KIND_DOCTOR,
    PH_CLI_KIND_DNS,
    PH_CLI_KIND_DOMAIN_ADD,
    PH_CLI_KIND_DETAILED_LIST,
    PH_CLI_KIND_SENDMAIL,
    PH_CLI_KIND_CHECK,
    PH_CLI_KIND_COUNT
};

#endif
