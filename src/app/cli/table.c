/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/cli.h"

const struct ph_cli_option_info ph_cli_option_infos[PH_CLI_OPTION_COUNT] = {
#define OPTION_INFO(name, text, letter, value, doc) [PH_CLI_##name] = {text, letter, value, doc},
    PH_CLI_OPTIONS(OPTION_INFO)
#undef OPTION_INFO
};

const char *const ph_cli_option_old_names[PH_CLI_OPTION_COUNT] = {
    [PH_CLI_OCTETS] = "--octets",
    [PH_CLI_ANEW] = "--anew",
};

#define OPTION(name) (UINT64_C(1) << PH_CLI_##name)

#define REMOTE_OPTIONS                                                                               \
    (OPTION(PASSWORD_FILE) | OPTION(PASSWORD_STDIN) | OPTION(MASTER) | OPTION(CA) | OPTION(NO_TLS) | \
     OPTION(TIMEOUT) | OPTION(TOKEN_FILE))

#define QUEUE_FILTERS \
    (OPTION(ALL) | OPTION(USER) | OPTION(SENDER) | OPTION(RECIPIENT) | OPTION(DOMAIN) | OPTION(STATE))

/* Those of the commands that may be tasks. */
#define TASK_OPTIONS                                                                                \
    (OPTION(DRY_RUN) | OPTION(RATE) | OPTION(WAIT) | OPTION(AGE) | OPTION(ANEW) | OPTION(MAILBOX) | \
     OPTION(FULL) | OPTION(REPAIR) | OPTION(DAYS) | OPTION(DISCARD) | OPTION(YES))

const struct ph_cli_command ph_cli_commands[] = {
    {
        .name = "serve",
        .arguments = "",
        .kind = PH_CLI_KIND_SERVE,
        .summary = "Run the server in the foreground until SIGTERM or SIGINT.",
        .text = "The server logs to standard error, one line per event. SIGHUP reloads the configuration "
                "and the certificates. Under systemd, the server reports readiness and notifies the "
                "watchdog as long as the store responds.",
    },
    {
        .name = "check-config",
        .arguments = "",
        .kind = PH_CLI_KIND_CHECK_CONFIG,
        .summary = "Validate the configuration and print each error with its file and line.",
        .text = "Certificates and keys are loaded too. With --json, prints every key and its value.",
    },
    {
        .name = "init",
        .arguments = "",
        .options = OPTION(HOSTNAME) | OPTION(DOMAIN) | OPTION(USER) | OPTION(PASSWORD_STDIN) | OPTION(PORTS) |
                   OPTION(ADDRESS) | OPTION(CERTIFICATE) | OPTION(KEY) | OPTION(DATA_DIR) | OPTION(FORCE) |
                   OPTION(YES),
        .kind = PH_CLI_KIND_INIT,
        .summary = "Write a working configuration and print the DNS records to create.",
        .text = "On a terminal, prompts for any value not given as an option. Without --certificate, "
                "creates a key and a self-signed certificate in tls/ next to the configuration file. Also "
                "creates the domain, its DKIM key and the first user, who receives the postmaster's mail. "
                "Sets outbound.mode to direct. An existing configuration is replaced only with "
                "--force, and is kept as FILE.old. An existing key is never replaced.",
    },
    {
        .name = "domain add",
        .arguments = "DOMAIN",
        .summary = "Accept mail for a domain.",
    },
    {
        .name = "domain remove",
        .arguments = "DOMAIN",
        .summary = "Remove a domain and its DKIM keys. It must have no users.",
    },
    {
        .name = "domain list",
        .arguments = "",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "domain",
        .summary = "List the domains.",
    },
    {
        .name = "dns",
        .arguments = "DOMAIN",
        .kind = PH_CLI_KIND_DNS,
        .summary = "Print the DNS records to publish for a domain.",
        .text =
            "Prints the MX, SPF, DKIM, DMARC, MTA-STS, SRV and TLSA records that fit the configuration, "
            "in zone file format, and the MTA-STS policy as a comment. doctor checks the published records.",
    },
    {
        .name = "dkim generate",
        .arguments = "DOMAIN",
        .options = OPTION(SELECTOR) | OPTION(ALGORITHM),
        .output = PH_CLI_OUTPUT_DKIM_KEY,
        .summary = "Generate a DKIM key and print its DNS record.",
        .text =
            "If the domain has no active key of that algorithm, the new key signs immediately. Otherwise it "
            "is pending until dkim activate. With an RSA and an Ed25519 key, mail gets two signatures.",
    },
    {
        .name = "dkim import",
        .arguments = "DOMAIN SELECTOR FILE",
        .content = PH_CLI_CONTENT_KEY,
        .output = PH_CLI_OUTPUT_DKIM_KEY,
        .summary = "Import an existing DKIM key and print its DNS record.",
        .text =
            "FILE is an unencrypted private key in PEM format, or - for standard input: RSA of 1024 to 4096 "
            "bits, or Ed25519. The key is active or pending, as with dkim generate.",
    },
    {
        .name = "dkim activate",
        .arguments = "DOMAIN [SELECTOR]",
        .options = OPTION(FORCE),
        .output = PH_CLI_OUTPUT_DKIM_KEY,
        .summary = "Sign with a pending DKIM key, and retire the previous one.",
        .text = "Fails with exit code 73 if the DNS does not have the key's record, unless --force is given. "
                "SELECTOR can be omitted if only one key is pending. A retired key can be activated again.",
    },
    {
        .name = "dkim list",
        .arguments = "[DOMAIN]",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "domain selector algorithm state created",
        .summary = "List the DKIM keys of all domains, or of one.",
    },
    {
        .name = "dkim remove",
        .arguments = "DOMAIN SELECTOR",
        .options = OPTION(YES),
        .warning = "This deletes the private DKIM key:",
        .summary = "Remove a DKIM key.",
        .text = "If the key is active, no other key takes its place.",
    },
    {
        .name = "user add",
        .arguments = "USER",
        .options = OPTION(PASSWORD_STDIN),
        .content = PH_CLI_CONTENT_NEW_PASSWORD,
        .summary = "Add a user to an existing domain.",
        .text = "The user name is a full address, such as alice@example.org. The password is prompted for "
                "or read from standard input. It is never an argument, because other users of the "
                "machine could see it.",
    },
    {
        .name = "user remove",
        .arguments = "USER",
        .options = OPTION(YES),
        .warning = "This deletes the user and all their mailboxes and mail:",
        .summary = "Remove a user and all their mailboxes and mail.",
    },
    {
        .name = "user list",
        .arguments = "[DOMAIN]",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "user",
        .summary = "List all users, or the users of one domain.",
    },
    {
        .name = "user passwd",
        .arguments = "USER",
        .options = OPTION(PASSWORD_STDIN),
        .content = PH_CLI_CONTENT_NEW_PASSWORD,
        .summary = "Set a user's password.",
        .text = "The old password stops working immediately, even if a server has cached it. The user's "
                "sessions on the local server are closed.",
    },
    {
        .name = "user verify",
        .arguments = "USER",
        .options = OPTION(PASSWORD_STDIN),
        .content = PH_CLI_CONTENT_PASSWORD,
        .summary = "Verify a user's password: exit code 0 if it is correct, 77 if not.",
    },
    {
        .name = "alias add",
        .arguments = "ADDRESS TARGET",
        .options = OPTION(TYPE),
        .summary = "Add an alias, group member or forward. Outside targets need outbound.mode.",
        .text = "An alias delivers to its target. A group delivers to all its targets; add them one at a "
                "time. A forward redirects a user's own mail; to keep a copy, add the user as a target "
                "too. The address @example.org is a catch-all for that domain. If its target is "
                "@example.net, mail goes to the same local part in that domain.",
    },
    {
        .name = "alias remove",
        .arguments = "ADDRESS TARGET",
        .options = OPTION(TYPE),
        .summary = "Remove one target of an address.",
    },
    {
        .name = "alias list",
        .arguments = "[ADDRESS]",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "address target type",
        .summary = "List all aliases, groups and forwards, or those of one address.",
    },
    {
        .name = "quota set",
        .arguments = "NAME",
        .options = OPTION(MESSAGES) | OPTION(OCTETS),
        .summary = "Set the quota of a user, of each user in a domain, or of all users.",
        .text = "NAME is a user's address, a domain, or all. A user's limit overrides the domain's, which "
                "overrides the limit for all, which overrides the configuration file. The message and "
                "size limits are inherited separately. The value none means unlimited, and default "
                "removes the limit set for NAME. Changes apply immediately. On Cassandra, other servers "
                "apply them within a minute, or within five minutes for the first limit ever set.",
    },
    {
        .name = "quota list",
        .arguments = "",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "name messages octets",
        .summary = "List the quota limits that are set.",
    },
    {
        .name = "quota show",
        .arguments = "[NAME]",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "user messages messages_max octets octets_max percent",
        .summary = "Show usage and limits for a user, the users of a domain, or all users.",
        .text = "Usage is counted from the messages now stored. percent refers to whichever limit is "
                "closer to being reached, and is 0 if there is no limit.",
    },
    {
        .name = "vacation show",
        .arguments = "USER",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "user away from until subject text",
        .summary = "Show a user's vacation (out-of-office) auto-reply.",
    },
    {
        .name = "vacation set",
        .arguments = "USER",
        .options = OPTION(SUBJECT) | OPTION(FROM) | OPTION(UNTIL),
        .content = PH_CLI_CONTENT_MESSAGE,
        .summary = "Set a user's vacation (out-of-office) auto-reply from standard input.",
        .text = "Replaces any earlier auto-reply, including one set through JMAP. Each sender who "
                "addresses the user directly gets at most one reply a week. Automated mail and mailing lists "
                "get no reply. Outside senders get one unless outbound.mode is off.",
    },
    {
        .name = "vacation end",
        .arguments = "USER",
        .summary = "Turn off a user's vacation auto-reply.",
    },
#include "app/cli/table_sieve.def"
    {
        .name = "mailbox list",
        .arguments = "USER",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "name messages octets id",
        .summary = "List a user's mailboxes.",
    },
    {
        .name = "mailbox create",
        .arguments = "USER NAME",
        .summary = "Create a mailbox.",
    },
    {
        .name = "mailbox delete",
        .arguments = "USER NAME",
        .options = OPTION(YES),
        .warning = "This deletes the mailbox and all its messages:",
        .summary = "Delete a mailbox with all its messages.",
    },
    {
        .name = "mailbox clear",
        .arguments = "USER NAME",
        .options = OPTION(DRY_RUN) | OPTION(RATE) | OPTION(YES),
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "user mailbox messages octets",
        .warning = "This deletes all messages in the mailbox:",
        .summary = "Delete all messages in a mailbox, but keep the mailbox.",
    },
    {
        .name = "mailbox rights",
        .arguments = "USER NAME",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "identifier rights",
        .summary = "List the access control list (ACL) of a mailbox.",
        .text = "Each right is a letter: l list the mailbox, r read, s mark as read, w set other flags, i "
                "add messages, p post, k create child mailboxes, x delete the mailbox, t mark messages "
                "as deleted, e expunge, a change rights.",
    },
    {
        .name = "mailbox grant",
        .arguments = "USER NAME IDENTIFIER RIGHTS",
        .summary = "Grant rights on a user's mailbox.",
        .text = "IDENTIFIER is another user, or anyone for every user of the server. Rights granted to "
                "-USER (write it after --) are denied to that user, whatever other entries grant. Use lr "
                "for read-only access, lrswite for working with messages, and lrswipkxtea for all rights. "
                "The mailbox appears to other users under Other Users.",
    },
    {
        .name = "mailbox revoke",
        .arguments = "USER NAME IDENTIFIER [RIGHTS]",
        .summary = "Revoke the given rights, or all rights, on a user's mailbox.",
        .text = "Takes effect immediately, even in sessions that have the mailbox open. Other nodes of a "
                "cluster apply it within ten seconds.",
    },
    {
        .name = "message list",
        .arguments = "USER",
        .options = OPTION(MAILBOX),
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "id octets date",
        .summary = "List the messages of a mailbox in order of arrival.",
    },
    {
        .name = "message show",
        .arguments = "USER ID",
        .options = OPTION(MAILBOX),
        .output = PH_CLI_OUTPUT_OCTETS,
        .summary = "Write a message to standard output as it is stored.",
    },
    {
        .name = "history",
        .arguments = "USER [ID]",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "time event mailbox message protocol remote session server sender recipient reason",
        .summary = "Show who stored, read, moved or deleted a user's messages, or one message.",
        .text =
            "Mail refused because the account was over quota is listed too, without an id. Outbound mail is "
            "listed with the remote reply for each recipient. "
            "`history.days` sets the retention period. In a cluster, each server records its own "
            "events, and the servers in `history.servers` are queried too. With an ID, the last line "
            "shows where the message is now. --json adds details, such as the destination of a move.",
    },
    {
        .name = "message delete",
        .arguments = "USER ID...",
        .options = OPTION(MAILBOX),
        .summary = "Delete messages.",
    },
    {
        .name = "deleted list",
        .arguments = "USER [TEXT]",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "id deleted mailbox octets from subject",
        .summary = "List a user's deleted messages that can be restored.",
        .text = "Deleted messages are kept only if `vault.days` is set. With TEXT, lists only messages "
                "whose sender or subject contains it.",
    },
    {
        .name = "deleted restore",
        .arguments = "USER ID...",
        .options = OPTION(MAILBOX),
        .output = PH_CLI_OUTPUT_RESULT,
        .summary = "Restore deleted messages to their original mailbox, or to --mailbox.",
    },
    {
        .name = "deleted purge",
        .arguments = "[USER] [ID...]",
        .options = OPTION(DAYS) | OPTION(DRY_RUN) | OPTION(YES),
        .output = PH_CLI_OUTPUT_RESULT,
        .warning = "This permanently deletes messages from the vault.",
        .summary = "Permanently remove messages from the vault, by id or if deleted more than --days ago.",
        .text = "Without USER, applies to all users. The server purges the vault daily according to "
                "`vault.days`. --days 0 empties the vault.",
    },
    {
        .name = "expire",
        .arguments = "NAME",
        .options = OPTION(AGE) | OPTION(MAILBOX) | OPTION(DRY_RUN) | OPTION(RATE) | OPTION(YES),
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "user mailbox messages octets",
        .warning = "This deletes old mail for:",
        .summary = "Delete messages older than --age days for a user, a domain or all users.",
        .text = "NAME is a user's address, a domain, or all. Age is counted from the date of receipt, "
                "which an import preserves. Without --mailbox, all mailboxes are affected. Lists the "
                "number of messages deleted from each mailbox, or with --dry-run the number that would be "
                "deleted.",
    },
    {
        .name = "import",
        .arguments = "[USER] [PATH]",
        .options = OPTION(FORMAT) | OPTION(MAILBOX) | OPTION(UIDL_FORMAT) | OPTION(MAP) | OPTION(VERIFY) |
                   OPTION(DRY_RUN) | OPTION(DELETE) | OPTION(SIEVE_PORT) | REMOTE_OPTIONS,
        .kind = PH_CLI_KIND_IMPORT,
        .summary = "Import a user's mail from another IMAP server, a Maildir, or mbox, .eml or .emlx files.",
        .text =
            "PATH can be one file or a directory, such as a Thunderbird profile, an Apple Mail export or a "
            "Google Takeout. An mbox can be compressed. "
            "Flags, keywords, dates, UIDs and UIDLs are preserved, so POP3 clients do not download "
            "mail again. Dovecot and Courier UIDLs are read from their files in the Maildir. A "
            "repeated import adds new or missing messages and copies flag changes, but does not bring "
            "back messages deleted since. A PATH such as imaps://USER@HOST/ is an account on another "
            "server; imap:// uses STARTTLS. Sieve scripts are copied from a Dovecot home directory, or "
            "from a server with --sieve-port. Exit code 65 means that the listed messages were skipped "
            "and all others were imported.",
    },
    {
        .name = "export",
        .arguments = "[USER] [PATH]",
        .options = OPTION(FORMAT) | OPTION(MAILBOX) | OPTION(MAP) | OPTION(DRY_RUN) | REMOTE_OPTIONS,
        .kind = PH_CLI_KIND_EXPORT,
        .summary =
            "Export a user's mail to a new Maildir (default), to mbox files in a new directory, or to another "
            "IMAP server.",
        .text = "The Maildir includes dovecot-uidlist (UIDs and UIDLs) and dovecot-keywords, so Dovecot "
                "can serve it unchanged. With --mailbox, only that mailbox is exported. A PATH such as "
                "imaps://USER@HOST/ is an account on another server; imap:// uses STARTTLS. Only messages "
                "missing from that account are uploaded. --map and --dry-run apply only to IMAP exports.",
    },
    {
        .name = "account export",
        .arguments = "USER",
        .output = PH_CLI_OUTPUT_RESULT,
        .summary = "Export a user's mail into a new folder on the server.",
        .text = "Intended for remote administration; `posthouse export` writes on the caller's machine "
                "with the caller's permissions. The server writes a Maildir into `transfer/` in its data "
                "directory and prints its name. The folder is never removed automatically.",
    },
    {
        .name = "account import",
        .arguments = "USER NAME",
        .options = OPTION(DRY_RUN),
        .output = PH_CLI_OUTPUT_RESULT,
        .summary = "Import a user's mail from a folder on the server.",
        .text = "NAME is a file or a directory, in any format that import reads, in `transfer/` in the "
                "server's data directory. The server must be able to read it. The same data is preserved "
                "as with import, and a repeated run imports only new messages.",
    },
    {
        .name = "deliver",
        .arguments = "RCPT...",
        .options = OPTION(SENDER),
        .content = PH_CLI_CONTENT_MESSAGE,
        .summary = "Deliver the message on standard input to local recipients.",
        .text = "Lines may end with LF or CRLF. The message is delivered to all recipients or to none. "
                "Exit code 0 means it is on disk in every mailbox, 67 that the listed recipients do not "
                "exist, and 75 a temporary failure.",
    },
    {
        .name = "sendmail",
        .arguments = "[ARGUMENT...]",
        .kind = PH_CLI_KIND_SENDMAIL,
        .summary = "Submit the message on standard input, as any local user.",
        .text = "The arguments are recipients and the options of sendmail: -t reads recipients from the "
                "header, -i ignores lines with only a dot, -f sets the sender, -F sets their name, and -bs "
                "speaks SMTP on standard input and output. A link named sendmail runs this command too. "
                "Exit code 0 means the message is on disk, 67 that some recipients were refused, and 75 "
                "that the server is not running or has a temporary failure.",
    },
    {
        .name = "queue list",
        .arguments = "",
        .options = QUEUE_FILTERS | OPTION(LIMIT) | OPTION(AFTER),
        .output = PH_CLI_OUTPUT_QUEUE,
        .summary = "List the outbound queue, with the last reply for each pending recipient.",
        .text = "Lists the messages of all servers, oldest first. In a pipe, each message is one line: id, "
                "state, size, time and sender, then one field for each pending recipient. A message must "
                "match every filter that is given.",
    },
    {
        .name = "queue show",
        .arguments = "ID",
        .output = PH_CLI_OUTPUT_QUEUED,
        .summary = "Show a queued message: its envelope, all its recipients and its header.",
    },
    {
        .name = "queue retry",
        .arguments = "[ID...]",
        .options = QUEUE_FILTERS,
        .output = PH_CLI_OUTPUT_RESULT,
        .summary = "Retry queued messages now.",
        .text = "Give ids, filters or --all. Held and scheduled messages are not retried.",
    },
    {
        .name = "queue hold",
        .arguments = "[ID...]",
        .options = QUEUE_FILTERS,
        .output = PH_CLI_OUTPUT_RESULT,
        .summary = "Put queued messages on hold.",
        .text = "Give ids, filters or --all. A held message is not sent until it is released.",
    },
    {
        .name = "queue release",
        .arguments = "[ID...]",
        .options = QUEUE_FILTERS,
        .output = PH_CLI_OUTPUT_RESULT,
        .summary = "Release held messages.",
        .text = "Give ids, filters or --all. This includes mail that a sending limit has held.",
    },
    {
        .name = "queue delete",
        .arguments = "[ID...]",
        .options = QUEUE_FILTERS | OPTION(YES),
        .output = PH_CLI_OUTPUT_RESULT,
        .warning = "This deletes the selected messages from the queue. Their senders are not notified.",
        .summary = "Delete queued messages without a bounce.",
        .text = "Give ids, filters or --all. If a message cannot be deleted, the others still are. The "
                "exit code is then 67 if it is not in the queue, and 75 if it is being sent right now.",
    },
    {
        .name = "queue lanes",
        .arguments = "",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "lane server datacenter state messages heartbeat",
        .summary = "List which server owns which part of the outbound queue on Cassandra.",
        .text =
            "A lane is the share of the queue that one run of a server owns. Its state is active, silent (no heartbeat), released (its server has stopped), assigned or moved (by `queue takeover`). The number of messages is that of the last heartbeat.",
    },
    {
        .name = "queue takeover",
        .arguments = "DATACENTER",
        .options = OPTION(YES),
        .output = PH_CLI_OUTPUT_RESULT,
        .warning = "If the servers of that datacenter are only cut off, both sides send its queued mail.",
        .summary = "Send the queued mail of a lost datacenter from this one.",
        .text =
            "The servers of this datacenter take the mail over in the background; `queue lanes` shows their progress. The command is refused while a server of DATACENTER sends heartbeats. It can be repeated.",
    },
    {
        .name = "check",
        .arguments = "",
        .options = OPTION(FULL) | OPTION(REPAIR) | OPTION(RATE) | OPTION(WAIT),
        .output = PH_CLI_OUTPUT_FINDINGS,
        .columns = "kind state user name message content text",
        .summary = "Check the store for inconsistencies while it is in use: exit code 65 if any are found.",
        .text = "Checks the database tables against each other and against the message content, and "
                "reports each problem with the affected user. --full reads all content instead of only "
                "the start of each blob. --repair fixes whatever can be derived from intact data, and "
                "exits with 65 only if problems remain. No message in a mailbox is deleted, even if its "
                "content is damaged. --repair also removes data that no mailbox or list refers to, which "
                "the periodic scrub does not. On Cassandra, check runs solve-mailbox-inconsistencies, "
                "solve-message-inconsistencies, fix-pop3-inconsistencies and remove-orphaned-content, "
                "always from the start, and as a dry run unless --repair is given. In a keyspace shared "
                "with James, recompute-counters replaces remove-orphaned-content, and check also adds "
                "the MIME properties that James needs to messages that lack them. --rate and --wait apply "
                "only to Cassandra, and --full only to the embedded store.",
    },
    {
        .name = "fix-pop3-inconsistencies",
        .arguments = "",
        .options = OPTION(DRY_RUN) | OPTION(RATE) | OPTION(WAIT) | OPTION(ANEW),
        .output = PH_CLI_OUTPUT_FINDINGS,
        .columns = "kind state mailbox message",
        .summary = "On Cassandra: repair POP3 maildrop listings while the server runs.",
        .text = "Scans all maildrops and messages at --rate rows per second, rechecks each suspected "
                "inconsistency, and repairs it if it persists. An interrupted run resumes where it "
                "stopped, unless --restart is given. --dry-run only reports. Exit code 65 if "
                "inconsistencies remain. For the embedded store, use check.",
    },
    {
        .name = "solve-mailbox-inconsistencies",
        .arguments = "",
        .options = OPTION(DRY_RUN) | OPTION(RATE) | OPTION(WAIT),
        .output = PH_CLI_OUTPUT_FINDINGS,
        .columns = "kind state user name mailbox",
        .summary = "On Cassandra: repair mismatches between mailbox names and mailboxes while the server "
                   "runs.",
        .text = "An interrupted create, rename or delete can leave a name without a mailbox, two names "
                "for one mailbox, or a mailbox without a name. This command scans both tables at --rate "
                "rows per second, rechecks each suspected inconsistency, and repairs it if it persists. "
                "No mail is deleted. --dry-run only reports. Exit code 65 if inconsistencies remain.",
    },
    {
        .name = "solve-message-inconsistencies",
        .arguments = "",
        .options = OPTION(DRY_RUN) | OPTION(RATE) | OPTION(WAIT) | OPTION(ANEW),
        .output = PH_CLI_OUTPUT_FINDINGS,
        .columns = "kind state mailbox uid message",
        .summary = "On Cassandra: repair the message lists of mailboxes while the server runs.",
        .text = "An interrupted delivery, deletion or flag change can leave a listed message that does "
                "not exist, an unlisted message, or stale flags. This command scans all lists and "
                "messages at --rate rows per second, rechecks each suspected inconsistency, and repairs "
                "it if it persists. An interrupted run resumes where it stopped, unless --restart is "
                "given. --dry-run only reports. Exit code 65 if inconsistencies remain.",
    },
    {
        .name = "recompute-counters",
        .arguments = "",
        .options = OPTION(DRY_RUN) | OPTION(RATE),
        .output = PH_CLI_OUTPUT_FINDINGS,
        .columns = "kind state mailbox messages counted_messages unseen counted_unseen misplaced",
        .summary = "In a keyspace shared with Apache James: recompute James's counters and message lists.",
        .text = "James reads the total and unseen counts of a mailbox from counters, and its unseen and "
                "deleted messages from lists. Posthouse reads the messages themselves. The servers can "
                "keep running. --dry-run only reports. Exit code 65 if inconsistencies remain.",
    },
    {
        .name = "recompute-quotas",
        .arguments = "[NAME]",
        .options = OPTION(RATE),
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "user messages messages_max octets octets_max percent",
        .summary = "Recalculate usage for a user, a domain or all users, and list accounts over quota.",
        .text = "Usage is always counted from the stored messages. In a keyspace shared with James, the "
                "command also corrects James's usage counters.",
    },
    {
        .name = "denormalize-metadata",
        .arguments = "",
        .options = OPTION(DRY_RUN) | OPTION(RATE) | OPTION(ANEW),
        .output = PH_CLI_OUTPUT_FINDINGS,
        .columns = "kind state mailbox message",
        .summary = "Fill in missing columns of old message rows while the server runs.",
        .text = "Run this after upgrading from a version whose tables had fewer columns. Old rows work as "
                "they are, but listing them over IMAP has to read the message content. The command scans "
                "all rows at --rate rows per second and writes only missing values. An interrupted run "
                "resumes where it stopped, unless --restart is given. --dry-run only counts. Exit code 65 "
                "if incomplete rows remain.",
    },
    {
        .name = "remove-orphaned-content",
        .arguments = "",
        .options = OPTION(DRY_RUN) | OPTION(RATE) | OPTION(AGE) | OPTION(ANEW),
        .output = PH_CLI_OUTPUT_FINDINGS,
        .columns = "kind state blob",
        .summary = "On Cassandra: remove content that no message refers to while the server runs.",
        .text = "Scans the references of all messages in every datacenter, then all content, at --rate "
                "rows per second. Unreferenced content older than --age is checked against all messages "
                "again at least two minutes later, and then removed. An interrupted run resumes where it "
                "stopped, unless --restart is given. --dry-run only reports, and exits with 65 if it "
                "finds anything. The command refuses to run in a keyspace shared with James, because only "
                "James knows all references.",
    },
    {
        .name = "index status",
        .arguments = "",
        .output = PH_CLI_OUTPUT_RESULT,
        .summary = "Show the state and size of the full-text index used by SEARCH.",
        .text = "A mailbox is indexed after its first text search over IMAP. Searches read messages that "
                "are not yet indexed, so results are always complete. `made` and `cpu_ms` are counted "
                "since the server started.",
    },
    {
        .name = "index rebuild",
        .arguments = "[USER]",
        .output = PH_CLI_OUTPUT_RESULT,
        .summary = "Rebuild the full-text index while the server runs, or index all mailboxes of one user.",
        .text = "Reports the number of queued mailboxes and indexed messages until it is done. If the "
                "command is interrupted, the server continues indexing. The server rebuilds a damaged "
                "index automatically and logs that it did so.",
    },
    {
        .name = "task submit",
        .arguments = "COMMAND [ARGUMENT...]",
        .options = TASK_OPTIONS | QUEUE_FILTERS,
        .kind = PH_CLI_KIND_TASK,
        .summary = "Run a long command as a background task on the server, and print the task id.",
        .text = "COMMAND is check, deleted purge, denormalize-metadata, expire, fix-pop3-inconsistencies, "
                "index rebuild, mailbox clear, queue delete, queue hold, queue release, queue retry, "
                "recompute-counters, recompute-quotas, "
                "remove-orphaned-content, solve-mailbox-inconsistencies or solve-message-inconsistencies, "
                "with its usual arguments and options. The task continues after you log out and after a "
                "server restart. On Cassandra, another server takes it over if this one is down for two "
                "minutes. Tasks run one at a time; the others are queued.",
    },
    {
        .name = "task list",
        .arguments = "[STATUS]",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "taskId type status submitDate executedOn",
        .summary = "List current tasks and those that finished in the last month.",
        .text = "STATUS is waiting, inProgress, cancelRequested, canceled, completed or failed.",
    },
    {
        .name = "task show",
        .arguments = "TASK",
        .kind = PH_CLI_KIND_TASK,
        .summary = "Show the progress, findings and result of a task.",
    },
    {
        .name = "task await",
        .arguments = "TASK",
        .kind = PH_CLI_KIND_TASK,
        .summary = "Wait for a task to finish, showing its progress.",
        .text = "Exit code 0 if the task completed, 65 if findings remain unrepaired, 75 if it was "
                "canceled, or otherwise the code of its error. Interrupting this command does not stop "
                "the task.",
    },
    {
        .name = "task cancel",
        .arguments = "TASK",
        .kind = PH_CLI_KIND_TASK,
        .summary = "Cancel a task.",
        .text = "The task stops within seconds, and its changes are kept. Most tasks resume where they "
                "stopped when submitted again.",
    },
    {
        .name = "backup",
        .arguments = "DIRECTORY",
        .options = OPTION(INCREMENTAL) | OPTION(VERIFY) | OPTION(GENERATION),
        .output = PH_CLI_OUTPUT_RESULT,
        .kind = PH_CLI_KIND_BACKUP,
        .summary = "Back up the store to a directory while it is in use, or verify a backup.",
        .text = "The backup contains everything acknowledged before it started. --incremental adds a "
                "generation to the directory, with the database and the new segments. The server writes "
                "the backup, so its user needs write access. --verify reads every file and compares it "
                "with its digest; exit code 65 if one differs.",
    },
    {
        .name = "restore",
        .arguments = "DIRECTORY",
        .options = OPTION(TO) | OPTION(GENERATION) | OPTION(USER) | OPTION(MAILBOX) | OPTION(DRY_RUN),
        .kind = PH_CLI_KIND_RESTORE,
        .summary =
            "Restore a backup into an empty data directory, or one user's missing mail into the live store.",
        .text =
            "Every file is verified against its digest. An interrupted restore can be run again. "
            "With --user, it adds the messages, mailboxes and login that the user no longer has, also while the server "
            "runs; --mailbox limits that to one mailbox. This needs free space for a copy of the backup in TMPDIR (default /var/tmp).",
    },
    {
        .name = "schema create",
        .arguments = "",
        .options = OPTION(REPLICATION) | OPTION(PROFILE),
        .kind = PH_CLI_KIND_SCHEMA,
        .summary = "Create the Cassandra keyspace and its tables.",
        .text = "--replication sets the replication factor of each datacenter, and applies only if the "
                "keyspace does not exist yet. The keyspace records its profile and whether it is shared "
                "with James. Existing tables are not changed.",
    },
    {
        .name = "schema check",
        .arguments = "",
        .options = OPTION(PROFILE),
        .kind = PH_CLI_KIND_SCHEMA,
        .summary = "Compare the store's schema with the required one: exit code 65 if anything is missing.",
        .text = "Prints what is missing, and the statements that would add it.",
    },
    {
        .name = "schema upgrade",
        .arguments = "",
        .options = OPTION(PROFILE) | OPTION(DRY_RUN),
        .kind = PH_CLI_KIND_SCHEMA,
        .summary = "Add missing tables and columns to the store.",
        .text = "On Cassandra, servers of the old and new version can keep running. On SQLite, stop the "
                "server first. --profile changes the profile of the keyspace: servers that have reloaded "
                "a configuration with the new profile pause for a few seconds and switch, and all others "
                "must be stopped. --dry-run shows the effect of that change. After a change to lwt, the "
                "command migrates the existing rows while the servers run. If it is interrupted, run it "
                "again to resume.",
    },
    {
        .name = "schema restored",
        .arguments = "",
        .options = 0,
        .kind = PH_CLI_KIND_SCHEMA,
        .summary = "Prepare a Cassandra keyspace that was restored from snapshots or has lost a datacenter.",
        .text = "Run this before starting any server on the keyspace. It raises the UID and MODSEQ "
                "counters of each mailbox above any value that may have been assigned after the snapshots "
                "or in the lost datacenter, so that mail clients do not confuse messages.",
    },
    {
        .name = "schema statements",
        .arguments = "",
        .options = OPTION(PROFILE),
        .kind = PH_CLI_KIND_SCHEMA,
        .summary = "Print every Cassandra statement with its kind, consistency level and purpose.",
    },
    {
        .name = "token create",
        .arguments = "NAME",
        .options = OPTION(SCOPE) | OPTION(USER) | OPTION(DAYS),
        .output = PH_CLI_OUTPUT_VALUE,
        .summary = "Create and print a token for the admin API, or for one user's mail.",
        .text = "With --user, the token replaces that user's name and password in JMAP, and works nowhere "
                "else. The token is shown only once; the store keeps only its hash. Scopes are separated "
                "by commas: metrics (metrics and health), read (read everything except messages), "
                "accounts (domains, users, addresses and quotas), mail (mailboxes and messages), server "
                "(tasks, connections and certificates), or all.",
    },
    {
        .name = "token list",
        .arguments = "",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "name scopes created expires",
        .summary = "List admin API tokens and user tokens.",
    },
    {
        .name = "token revoke",
        .arguments = "NAME",
        .summary = "Revoke a token immediately.",
    },
    {
        .name = "status",
        .arguments = "",
        .output = PH_CLI_OUTPUT_STATUS,
        .is_of_server = true,
        .summary = "Show the server's state and statistics: exit code 69 if it is not running.",
    },
    {
        .name = "health",
        .arguments = "[CHECK]",
        .output = PH_CLI_OUTPUT_HEALTH,
        .is_of_server = true,
        .columns = "componentName status cause",
        .summary = "Run the server's health checks: exit code 69 if it is unhealthy.",
        .text = "Runs all checks, or only CHECK. The store is checked by writing a row and reading it "
                "back. unhealthy means that mail would be refused and traffic should go to another "
                "server. degraded means that the server works but needs attention; the exit code is 0. "
                "Results are cached for one second, so frequent probes are cheap.",
    },
    {
        .name = "metrics",
        .arguments = "",
        .output = PH_CLI_OUTPUT_OCTETS,
        .is_of_server = true,
        .summary = "Print the server's metrics in Prometheus text format.",
        .text = "docs/reference/metrics.md describes each metric. Exit code 69 if the server is not "
                "running.",
    },
    {
        .name = "doctor",
        .arguments = "",
        .kind = PH_CLI_KIND_DOCTOR,
        .summary = "Diagnose common setup problems: exit code 65 if any need attention.",
        .text = "Checks the configuration, certificates, disk, clock, the server and its ports, the "
                "schema, Cassandra replication and DNS. For each problem it prints the cause, the impact "
                "and the fix. It changes nothing, and works whether or not the server is running. Run it "
                "as root or as the server's user.",
    },
    {
        .name = "connection list",
        .arguments = "[USER]",
        .output = PH_CLI_OUTPUT_LIST,
        .is_of_server = true,
        .columns = "id protocol address user tls since idle_seconds octets_in octets_out",
        .summary = "List the open connections of all users or of one user, newest first.",
        .text = "id matches the session field in the log. octets_in and octets_out count bytes on the "
                "wire.",
    },
    {
        .name = "connection close",
        .arguments = "ID...",
        .output = PH_CLI_OUTPUT_RESULT,
        .is_of_server = true,
        .summary = "Close connections by id, or all connections of a user.",
        .text = "ID may be a user's address. Each connection finishes its current command and receives "
                "the reason for the disconnect. The client can reconnect immediately; to lock a user out, "
                "change the password first.",
    },
    {
        .name = "drain",
        .arguments = "",
        .options = OPTION(TIMEOUT) | OPTION(DELAY),
        .output = PH_CLI_OUTPUT_RESULT,
        .is_of_server = true,
        .summary = "Stop the server gracefully, after its sessions have ended.",
        .text = "health reports unhealthy immediately. After --delay, the server accepts no new sessions "
                "and asks idle clients to disconnect. Deliveries in progress and POP3 sessions have until "
                "--timeout (default 60) to finish. The command returns when the process has exited; left "
                "is the number of sessions that were cut off. Interrupting the command does not stop the "
                "drain. Running it again resets the timers.",
    },
    {
        .name = "version",
        .arguments = "",
        .kind = PH_CLI_KIND_VERSION,
        .summary = "Print the version.",
    },
};

const size_t ph_cli_command_count = sizeof ph_cli_commands / sizeof ph_cli_commands[0];
