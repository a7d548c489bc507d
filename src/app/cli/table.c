/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/cli.h"

const struct ph_cli_option_info ph_cli_option_infos[PH_CLI_OPTION_COUNT] = {
#define OPTION_INFO(name, text, letter, value, doc) [PH_CLI_##name] = {text, letter, value, doc},
    PH_CLI_OPTIONS(OPTION_INFO)
#undef OPTION_INFO
};

#define OPTION(name) (UINT64_C(1) << PH_CLI_##name)

#define REMOTE_OPTIONS                                                                               \
    (OPTION(PASSWORD_FILE) | OPTION(PASSWORD_STDIN) | OPTION(MASTER) | OPTION(CA) | OPTION(NO_TLS) | \
     OPTION(TIMEOUT))

/* Those of the commands that may be tasks. */
#define TASK_OPTIONS                                                                                \
    (OPTION(DRY_RUN) | OPTION(RATE) | OPTION(WAIT) | OPTION(AGE) | OPTION(ANEW) | OPTION(MAILBOX) | \
     OPTION(FULL) | OPTION(REPAIR) | OPTION(DAYS) | OPTION(YES))

const struct ph_cli_command ph_cli_commands[] = {
    {
        .name = "serve",
        .arguments = "",
        .kind = PH_CLI_KIND_SERVE,
        .summary = "Run the server, in the foreground, until SIGTERM or SIGINT.",
        .text =
            "It logs to standard error, one line an event. SIGHUP reads the configuration and the certificates "
            "again. Under systemd it says when it is ready, and answers the watchdog as long as its store answers.",
    },
    {
        .name = "check-config",
        .arguments = "",
        .kind = PH_CLI_KIND_CHECK_CONFIG,
        .summary = "Check the configuration and print what is wrong in it, with file and line.",
        .text = "Certificates and keys are read too. With --json it prints every key with its value.",
    },
    {
        .name = "init",
        .arguments = "",
        .options = OPTION(HOSTNAME) | OPTION(DOMAIN) | OPTION(USER) | OPTION(PASSWORD_STDIN) | OPTION(PORTS) |
                   OPTION(ADDRESS) | OPTION(CERTIFICATE) | OPTION(KEY) | OPTION(DATA_DIR) | OPTION(FORCE) |
                   OPTION(YES),
        .kind = PH_CLI_KIND_INIT,
        .summary = "Write a configuration that works, and say what to set in the DNS.",
        .text =
            "On a terminal it asks for what no option says. Without a certificate of an authority it makes a key and "
            "a self-signed certificate in tls/ beside the configuration. The domain and the user are made at once. "
            "Nothing that exists is overwritten: a configuration only with --force, a key never.",
    },
    {
        .name = "domain add",
        .arguments = "DOMAIN",
        .summary = "Accept mail for a domain.",
    },
    {
        .name = "domain remove",
        .arguments = "DOMAIN",
        .summary = "Accept mail for a domain no more. It must have no users.",
    },
    {
        .name = "domain list",
        .arguments = "",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "domain",
        .summary = "List the domains.",
    },
    {
        .name = "user add",
        .arguments = "USER",
        .options = OPTION(PASSWORD_STDIN),
        .content = PH_CLI_CONTENT_NEW_PASSWORD,
        .summary = "Add a user of a domain that exists.",
        .text =
            "A user's name is a whole address: alice@example.org. The password is asked for, or read from standard "
            "input; it is never an argument, which others on the machine could see.",
    },
    {
        .name = "user remove",
        .arguments = "USER",
        .options = OPTION(YES),
        .warning = "This deletes the user with all mailboxes and mail.",
        .summary = "Remove a user with all mailboxes and mail.",
    },
    {
        .name = "user list",
        .arguments = "[DOMAIN]",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "user",
        .summary = "List the users, of one domain or of all.",
    },
    {
        .name = "user passwd",
        .arguments = "USER",
        .options = OPTION(PASSWORD_STDIN),
        .content = PH_CLI_CONTENT_NEW_PASSWORD,
        .summary = "Set a user's password.",
        .text =
            "The old one is refused from then on, also where a server remembers it. The user's sessions at the server of this machine are ended.",
    },
    {
        .name = "user verify",
        .arguments = "USER",
        .options = OPTION(PASSWORD_STDIN),
        .content = PH_CLI_CONTENT_PASSWORD,
        .summary = "Check a user's password: exit code 0 if it is right, 77 if not.",
    },
    {
        .name = "alias add",
        .arguments = "ADDRESS TARGET",
        .options = OPTION(TYPE),
        .summary = "Send mail for an address to a local address.",
        .text =
            "An alias goes to its target instead. A group goes to all its targets; add each. A forward is what a "
            "user's own mail goes to; to keep a copy, the user is a target too. @example.org as the address takes "
            "what nothing else in that domain takes; with @example.net as its target, the same name there gets it.",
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
        .summary = "List the targets, of one address or of all.",
    },
    {
        .name = "quota set",
        .arguments = "NAME",
        .options = OPTION(MESSAGES) | OPTION(OCTETS),
        .summary = "Limit the mail of a user, of each user of a domain, or of each of all.",
        .text =
            "NAME is a user's address, a domain, or all. What is set for a user counts before what is set for his "
            "domain, that before what is set for all, and that before the configuration; messages and octets each for "
            "itself. none lifts a limit, default takes back what was set here. It holds at once; on Cassandra the "
            "other servers know it within a minute, the first limit that is ever set within five.",
    },
    {
        .name = "quota list",
        .arguments = "",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "name messages octets",
        .summary = "List the limits that are set.",
    },
    {
        .name = "quota show",
        .arguments = "[NAME]",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "user messages messages_max octets octets_max percent",
        .summary = "Say how much mail a user, or each user of a domain or of all, has and may have.",
        .text =
            "It counts what is there now. percent is that of the limit that is nearer, 0 where there is none.",
    },
    {
        .name = "vacation show",
        .arguments = "USER",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "user away from until subject text",
        .summary = "Say whether a user is away, and what he tells those who write to him.",
    },
    {
        .name = "vacation set",
        .arguments = "USER",
        .options = OPTION(SUBJECT) | OPTION(FROM) | OPTION(UNTIL),
        .content = PH_CLI_CONTENT_MESSAGE,
        .summary = "Answer for a user who is away, with the text on standard input.",
        .text =
            "It takes the place of what he said before, by JMAP perhaps. Each who writes to him by name is answered once a "
            "week; programs and lists are not, nor anybody whose mail is not here.",
    },
    {
        .name = "vacation end",
        .arguments = "USER",
        .summary = "Answer for a user no more.",
    },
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
        .warning = "This deletes the mailbox with all its messages.",
        .summary = "Delete a mailbox with all its messages.",
    },
    {
        .name = "mailbox clear",
        .arguments = "USER NAME",
        .options = OPTION(DRY_RUN) | OPTION(RATE) | OPTION(YES),
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "user mailbox messages octets",
        .warning = "This deletes all messages of a mailbox of",
        .summary = "Delete all messages of a mailbox, and leave it.",
    },
    {
        .name = "mailbox rights",
        .arguments = "USER NAME",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "identifier rights",
        .summary = "List who may do what with a mailbox.",
        .text =
            "Rights are letters: l see it, r read, s mark as read, w set other flags, i add messages, p post, k create "
            "mailboxes below it, x delete it, t mark messages as deleted, e expunge them, a change rights.",
    },
    {
        .name = "mailbox grant",
        .arguments = "USER NAME IDENTIFIER RIGHTS",
        .summary = "Give somebody rights to a user's mailbox.",
        .text =
            "IDENTIFIER is another user, or anyone: every user of the server. What is given to -USER (behind --) is "
            "taken away from that user, whatever else gives it. lr is to read, lrswite to work with messages, "
            "lrswipkxtea all. Others find the mailbox under Other Users.",
    },
    {
        .name = "mailbox revoke",
        .arguments = "USER NAME IDENTIFIER [RIGHTS]",
        .summary = "Take rights to a user's mailbox back, those named or all.",
        .text =
            "It takes effect at once, also for who has the mailbox open; on other nodes of a cluster within ten seconds.",
    },
    {
        .name = "message list",
        .arguments = "USER",
        .options = OPTION(MAILBOX),
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "id octets date",
        .summary = "List the messages of a mailbox, in the order of their arrival.",
    },
    {
        .name = "message show",
        .arguments = "USER ID",
        .options = OPTION(MAILBOX),
        .output = PH_CLI_OUTPUT_OCTETS,
        .summary = "Write a message, as it is stored, to standard output.",
    },
    {
        .name = "history",
        .arguments = "USER [ID]",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "time event mailbox message protocol remote session server sender reason",
        .summary =
            "Say what happened to a user's messages, or to one: who stored, read, moved or deleted it.",
        .text =
            "Mail that was refused because the account was full is there too, without an id. "
            "As long ago as `history.days` in the configuration says. Where several servers have the store each knows a part: "
            "those that `history.servers` names are asked too. With an ID the last line says where the message is now. --json says more: "
            "where something was moved to.",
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
        .summary = "List what a user has deleted lately and can have back.",
        .text =
            "Where `vault.days` in the configuration keeps deleted messages. With TEXT those whose sender or subject has it.",
    },
    {
        .name = "deleted restore",
        .arguments = "USER ID...",
        .options = OPTION(MAILBOX),
        .output = PH_CLI_OUTPUT_RESULT,
        .summary = "Bring deleted messages back, into the mailbox that they were in or another.",
    },
    {
        .name = "deleted purge",
        .arguments = "[USER] [ID...]",
        .options = OPTION(DAYS) | OPTION(DRY_RUN) | OPTION(YES),
        .output = PH_CLI_OUTPUT_RESULT,
        .warning = "This deletes messages for good.",
        .summary =
            "Delete for good what was deleted more than --days ago, of a user or of all; or single messages.",
        .text = "The server does it by itself every day, for `vault.days`. --days 0 empties the vault.",
    },
    {
        .name = "expire",
        .arguments = "NAME",
        .options = OPTION(AGE) | OPTION(MAILBOX) | OPTION(DRY_RUN) | OPTION(RATE) | OPTION(YES),
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "user mailbox messages octets",
        .warning = "This deletes old mail of",
        .summary = "Delete the messages of a user, a domain or all that are older than --age days.",
        .text =
            "NAME is a user's address, a domain, or all. A message is as old as its date of receipt, which imported mail "
            "brought along. Without --mailbox those of all mailboxes go. It lists how many were deleted where; with "
            "--dry-run, how many would be.",
    },
    {
        .name = "import",
        .arguments = "[USER] [PATH]",
        .options = OPTION(FORMAT) | OPTION(MAILBOX) | OPTION(UIDL_FORMAT) | OPTION(MAP) | OPTION(VERIFY) |
                   OPTION(DRY_RUN) | OPTION(DELETE) | REMOTE_OPTIONS,
        .kind = PH_CLI_KIND_IMPORT,
        .summary =
            "Import a user's mail from another IMAP server, a Maildir, an mbox file or a directory of .eml files.",
        .text =
            "Flags, keywords, dates, UIDs and UIDLs are kept, so that POP3 clients fetch nothing again: those of "
            "Dovecot and Courier are read from their files in the Maildir. Run again, it imports what is new or was "
            "missing, takes changed flags along, and brings back nothing that was deleted since. A PATH like "
            "imaps://USER@HOST/ is an account at another server (imap:// begins with STARTTLS). Exit code 65: some messages were left out, "
            "which it names; the others are in.",
    },
    {
        .name = "export",
        .arguments = "[USER] [PATH]",
        .options = OPTION(FORMAT) | OPTION(MAILBOX) | OPTION(MAP) | OPTION(DRY_RUN) | REMOTE_OPTIONS,
        .kind = PH_CLI_KIND_EXPORT,
        .summary =
            "Export a user's mail to a new Maildir (default), to mbox files in a new directory, or to another "
            "IMAP server.",
        .text =
            "The Maildir has dovecot-uidlist, with UIDs and UIDLs, and dovecot-keywords, so that Dovecot serves it "
            "as it was. With --mailbox only that mailbox is exported. A PATH like imaps://USER@HOST/ is an "
            "account at another server (imap:// begins with STARTTLS): it gets what it has not, and with --map many do. "
            "--map and --dry-run are for such accounts alone.",
    },
    {
        .name = "account export",
        .arguments = "USER",
        .output = PH_CLI_OUTPUT_RESULT,
        .summary = "Export a user's mail into a new folder on the server.",
        .text =
            "For whoever administrates from elsewhere: `posthouse export` writes where you are, with your rights. The server writes a "
            "Maildir, as export does, into `transfer/` in its data directory, and says its name. Nobody removes it but you.",
    },
    {
        .name = "account import",
        .arguments = "USER NAME",
        .options = OPTION(DRY_RUN),
        .output = PH_CLI_OUTPUT_RESULT,
        .summary = "Import a user's mail from a folder on the server.",
        .text =
            "NAME is a Maildir, an mbox file or a directory of .eml files in `transfer/` in the server's data directory, which the "
            "server can read. All is kept as import says, and run again it imports what is new.",
    },
    {
        .name = "deliver",
        .arguments = "RCPT...",
        .options = OPTION(SENDER),
        .content = PH_CLI_CONTENT_MESSAGE,
        .summary = "Deliver the message on standard input to local recipients.",
        .text =
            "Lines may end with LF or CRLF. All recipients get it, or none: exit code 67 names those that do not "
            "exist, and 75 asks to try again later. 0 means on disk, in every mailbox.",
    },
    {
        .name = "check",
        .arguments = "",
        .options = OPTION(FULL) | OPTION(REPAIR),
        .output = PH_CLI_OUTPUT_FINDINGS,
        .columns = "kind state user name message content text",
        .summary = "Check the store, while it serves: exit code 65 if something is wrong.",
        .text =
            "It compares the database with itself and with the content, and says of each thing that is wrong what "
            "and whose it is. With --full it reads all content; without, only where each piece begins. With "
            "--repair it repairs what follows from something that is still right, and exits with 65 only if "
            "something else is left. It deletes no message that somebody has: one whose content is damaged stays "
            "listed. What is in no mailbox and no list any more it removes, which the server's own look does not.",
    },
    {
        .name = "fix-pop3-inconsistencies",
        .arguments = "",
        .options = OPTION(DRY_RUN) | OPTION(RATE) | OPTION(WAIT) | OPTION(ANEW),
        .output = PH_CLI_OUTPUT_FINDINGS,
        .columns = "kind state mailbox message",
        .summary = "On Cassandra: make maildrops list what is there, while they are served.",
        .text =
            "It reads all maildrops and all messages, --rate of them a second, looks again at what seems wrong, and "
            "mends what is wrong then. Interrupted, it goes on where it was; --anew begins at the start. With "
            "--dry-run it only says what it found. Exit code 65 if something is left. The embedded store does not need "
            "it: see check.",
    },
    {
        .name = "solve-mailbox-inconsistencies",
        .arguments = "",
        .options = OPTION(DRY_RUN) | OPTION(RATE) | OPTION(WAIT),
        .output = PH_CLI_OUTPUT_FINDINGS,
        .columns = "kind state user name mailbox",
        .summary = "On Cassandra: make names and mailboxes agree, while mail is served.",
        .text =
            "A creation, a renaming or a deletion that was cut in two leaves a name that leads nowhere, two names for one "
            "mailbox, or a mailbox without a name. It reads all of both, --rate rows a second, looks again at what seems wrong, "
            "and mends what is wrong then. No mail is deleted. With --dry-run it only says what it found. Exit code 65 if "
            "something is left.",
    },
    {
        .name = "solve-message-inconsistencies",
        .arguments = "",
        .options = OPTION(DRY_RUN) | OPTION(RATE) | OPTION(WAIT) | OPTION(ANEW),
        .output = PH_CLI_OUTPUT_FINDINGS,
        .columns = "kind state mailbox uid message",
        .summary = "On Cassandra: make mailboxes list the messages they have, while mail is served.",
        .text =
            "A delivery, a deletion or a change of flags that was cut in two leaves a message listed that is not there, one that "
            "is there and not listed, or flags that are behind. It reads all lists and all messages, --rate rows a second, looks "
            "again at what seems wrong, and mends what is wrong then. Interrupted, it goes on where it was; --anew begins at the "
            "start. With --dry-run it only says what it found. Exit code 65 if something is left.",
    },
    {
        .name = "recompute-counters",
        .arguments = "",
        .options = OPTION(DRY_RUN) | OPTION(RATE),
        .output = PH_CLI_OUTPUT_FINDINGS,
        .columns = "kind state mailbox messages counted_messages unseen counted_unseen misplaced",
        .summary =
            "In a keyspace shared with Apache James: make its counters and lists of messages true, while mail is served.",
        .text =
            "James tells its users from counters how many messages a mailbox has and how many are unseen, and from lists which are unseen or "
            "marked deleted; Posthouse looks at the messages. With --dry-run it only says what it found. Exit code 65 if something is left.",
    },
    {
        .name = "recompute-quotas",
        .arguments = "[NAME]",
        .options = OPTION(RATE),
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "user messages messages_max octets octets_max percent",
        .summary = "Read anew what a user, a domain or all have, and list who has more than he may.",
        .text =
            "Usage is counted from the messages there are, so this repairs nothing: it finds accounts that are too full.",
    },
    {
        .name = "denormalize-metadata",
        .arguments = "",
        .options = OPTION(DRY_RUN) | OPTION(RATE) | OPTION(ANEW),
        .output = PH_CLI_OUTPUT_FINDINGS,
        .columns = "kind state mailbox message",
        .summary = "Fill what old rows of messages lack, while mail is served.",
        .text =
            "After an upgrade from a version whose tables had fewer columns: rows are served as they are, but listing "
            "them over IMAP reads their content. It reads all rows, --rate of them a second, and writes only what is "
            "absent. Interrupted, it goes on where it was; --anew begins at the start. With --dry-run it only counts. "
            "Exit code 65 if something is left.",
    },
    {
        .name = "remove-orphaned-content",
        .arguments = "",
        .options = OPTION(DRY_RUN) | OPTION(RATE) | OPTION(AGE) | OPTION(ANEW),
        .output = PH_CLI_OUTPUT_FINDINGS,
        .columns = "kind state blob",
        .summary = "On Cassandra: remove content that no message refers to, while mail is served.",
        .text =
            "It reads what all messages refer to, in every datacenter, then all content, --rate rows of them a second. "
            "What no message refers to and is older than --age is looked for once more among all messages, two minutes later at "
            "the earliest, and then removed. Interrupted, it goes on where it was; --anew begins at the start. With "
            "--dry-run it only says what it found, and exits with 65 if that is anything. In a keyspace that is shared "
            "with James it refuses: only James knows.",
    },
    {
        .name = "index status",
        .arguments = "",
        .output = PH_CLI_OUTPUT_RESULT,
        .summary = "Say how much of the mail the index of texts has, by which SEARCH finds words.",
        .text =
            "A mailbox is in it once its text was searched over IMAP. What is not in it is read by each search, so none "
            "misses a message. `made` and `cpu_ms` count from the server's start.",
    },
    {
        .name = "index rebuild",
        .arguments = "[USER]",
        .output = PH_CLI_OUTPUT_RESULT,
        .summary =
            "Make the index of texts anew, while mail is served; or put all mailboxes of a user into it.",
        .text =
            "It says how many mailboxes wait and how many messages are in it, until all are. Interrupted, the server "
            "goes on with it. A damaged index needs no command: the server makes it anew, and the log says so.",
    },
    {
        .name = "task submit",
        .arguments = "COMMAND [ARGUMENT...]",
        .options = TASK_OPTIONS,
        .kind = PH_CLI_KIND_TASK,
        .summary = "Have the server do a long command by itself, and say which task it is.",
        .text =
            "COMMAND is check, deleted purge, denormalize-metadata, expire, fix-pop3-inconsistencies, index rebuild, mailbox clear, "
            "recompute-counters, recompute-quotas, remove-orphaned-content, solve-mailbox-inconsistencies or "
            "solve-message-inconsistencies, with "
            "its own arguments and options. It goes on when you leave, and after a restart; on Cassandra "
            "another server takes it over where this one is gone for two minutes. One runs at a time, the others wait.",
    },
    {
        .name = "task list",
        .arguments = "[STATUS]",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "taskId type status submitDate executedOn",
        .summary = "List the tasks there are, and those that ended within a month.",
        .text = "STATUS is waiting, inProgress, cancelRequested, canceled, completed or failed.",
    },
    {
        .name = "task show",
        .arguments = "TASK",
        .kind = PH_CLI_KIND_TASK,
        .summary = "Say how far a task is, what it found, and how it ended.",
    },
    {
        .name = "task await",
        .arguments = "TASK",
        .kind = PH_CLI_KIND_TASK,
        .summary = "Wait for the end of a task, and say how far it is meanwhile.",
        .text =
            "Exit code 0 if it is done, 65 if something that it found is left, 75 if it was canceled, else that of its "
            "failure. Interrupted, the task goes on.",
    },
    {
        .name = "task cancel",
        .arguments = "TASK",
        .kind = PH_CLI_KIND_TASK,
        .summary = "End a task before its work is done.",
        .text = "It ends within seconds; what it did stays. Submitted again, most go on where they were.",
    },
    {
        .name = "backup",
        .arguments = "DIRECTORY",
        .options = OPTION(INCREMENTAL) | OPTION(VERIFY) | OPTION(GENERATION),
        .output = PH_CLI_OUTPUT_RESULT,
        .kind = PH_CLI_KIND_BACKUP,
        .summary = "Copy the store into a directory, while it serves; or verify such copies.",
        .text =
            "All that was acknowledged before is in it. --incremental adds a generation to those that the directory "
            "has: the database, and the segments that are new. The server writes it, so its user must be allowed to. "
            "With --verify every file is read and compared with its digest; exit code 65 if one differs.",
    },
    {
        .name = "restore",
        .arguments = "DIRECTORY",
        .options = OPTION(TO) | OPTION(GENERATION),
        .kind = PH_CLI_KIND_RESTORE,
        .summary = "Put a backup into an empty data directory.",
        .text = "Every file is compared with its digest on the way. What was interrupted can be begun again.",
    },
    {
        .name = "schema create",
        .arguments = "",
        .options = OPTION(REPLICATION) | OPTION(PROFILE),
        .kind = PH_CLI_KIND_SCHEMA,
        .summary = "Make the keyspace in Cassandra, with all its tables.",
        .text =
            "--replication says how many copies each datacenter keeps; it counts only where the keyspace is not there "
            "yet. The keyspace remembers its profile and whether James shares it. What is there already stays.",
    },
    {
        .name = "schema check",
        .arguments = "",
        .options = OPTION(PROFILE),
        .kind = PH_CLI_KIND_SCHEMA,
        .summary = "Compare the store's tables with what is needed: exit code 65 if something is missing.",
        .text = "It prints what is missing, and the statements that would add it.",
    },
    {
        .name = "schema upgrade",
        .arguments = "",
        .options = OPTION(PROFILE) | OPTION(DRY_RUN),
        .kind = PH_CLI_KIND_SCHEMA,
        .summary = "Add to the store's tables what is missing.",
        .text =
            "In Cassandra while servers run, old and new; in SQLite while none does. With --profile the keyspace takes that profile; servers that have reloaded it "
            "from their configuration pause for some seconds and follow, others have to be stopped. --dry-run says what it would mean. What profile lwt wants of the rows is done behind it, with servers running; "
            "interrupted, the same command goes on with that.",
    },
    {
        .name = "schema restored",
        .arguments = "",
        .options = 0,
        .kind = PH_CLI_KIND_SCHEMA,
        .summary =
            "Take up a keyspace in Cassandra that was brought back from snapshots, or has lost a datacenter.",
        .text =
            "Before the first server starts on it: mailboxes count on above every UID and MODSEQ "
            "that they may have given since the snapshots, or over there, so that no mail program takes one message for another.",
    },
    {
        .name = "schema statements",
        .arguments = "",
        .options = OPTION(PROFILE),
        .kind = PH_CLI_KIND_SCHEMA,
        .summary = "Print every statement that is run on Cassandra, with kind, consistency level and use.",
    },
    {
        .name = "token create",
        .arguments = "NAME",
        .options = OPTION(SCOPE) | OPTION(USER) | OPTION(DAYS),
        .output = PH_CLI_OUTPUT_VALUE,
        .summary = "Let a program use the admin API, or the mail of one user: print a new token.",
        .text =
            "With --user it stands for his name and password in JMAP, and is good for nothing else. It is shown this once; the store has only its hash. Scopes, separated by commas: metrics for figures and "
            "health; read to look at everything but messages; accounts for domains, users, addresses and quotas; mail for "
            "mailboxes and messages; server for tasks, connections and certificates; all.",
    },
    {
        .name = "token list",
        .arguments = "",
        .output = PH_CLI_OUTPUT_LIST,
        .columns = "name scopes created expires",
        .summary = "List the tokens of the admin API and of users.",
    },
    {
        .name = "token revoke",
        .arguments = "NAME",
        .summary = "Take a token back, at once.",
    },
    {
        .name = "status",
        .arguments = "",
        .output = PH_CLI_OUTPUT_STATUS,
        .is_of_server = true,
        .summary = "Say whether the server runs, and what it has done: exit code 69 if it does not run.",
    },
    {
        .name = "health",
        .arguments = "[CHECK]",
        .output = PH_CLI_OUTPUT_HEALTH,
        .is_of_server = true,
        .columns = "componentName status cause",
        .summary = "Ask the server whether it can do its work: exit code 69 if not.",
        .text =
            "Each part is looked at, or CHECK alone: a row is written to the store and read again. unhealthy: mail would "
            "be refused, and another server may do better. degraded: it serves, and somebody should look; exit code 0. "
            "Results are kept for a second, so probes may come often.",
    },
    {
        .name = "metrics",
        .arguments = "",
        .output = PH_CLI_OUTPUT_OCTETS,
        .is_of_server = true,
        .summary = "Print what the server has counted, as Prometheus reads it.",
        .text = "docs/metrics.md says what each means. Exit code 69 if no server runs.",
    },
    {
        .name = "doctor",
        .arguments = "",
        .kind = PH_CLI_KIND_DOCTOR,
        .summary =
            "Look for everything around the server that makes mail fail: exit code 65 if there is something to do.",
        .text =
            "It looks at the configuration, certificates, disk, clock, the server and its ports, the store's tables, the copies "
            "in Cassandra and the DNS, and says what is wrong, why it matters and what to do. It changes nothing, and works "
            "with a server and without one. Run it as root, or as the server's user.",
    },
    {
        .name = "connection list",
        .arguments = "[USER]",
        .output = PH_CLI_OUTPUT_LIST,
        .is_of_server = true,
        .columns = "id protocol address user tls since idle_seconds octets_in octets_out",
        .summary = "List who is connected to the server now, all or one user's, newest first.",
        .text = "id is what the log calls session. Octets are those on the wire.",
    },
    {
        .name = "connection close",
        .arguments = "ID...",
        .output = PH_CLI_OUTPUT_RESULT,
        .is_of_server = true,
        .summary = "Close connections, by their ids or all of a user.",
        .text =
            "ID may be a user's address. Each finishes the command it is at and is told why. The mail program may connect "
            "again at once: to keep somebody out, set another password first.",
    },
    {
        .name = "drain",
        .arguments = "",
        .options = OPTION(TIMEOUT) | OPTION(DELAY),
        .output = PH_CLI_OUTPUT_RESULT,
        .is_of_server = true,
        .summary = "Stop the server once its sessions have ended, so that no client loses anything.",
        .text =
            "health says unhealthy at once; after --delay the server takes no new sessions. Those at rest are told to go "
            "elsewhere; a message that is on its way in, or a POP3 session, may end first, within --timeout (default 60). The "
            "command returns when the process has ended; left says how many sessions had to be cut short. Interrupting the "
            "command does not stop the drain; running it again sets the times anew.",
    },
    {
        .name = "version",
        .arguments = "",
        .kind = PH_CLI_KIND_VERSION,
        .summary = "Print the version.",
    },
};

const size_t ph_cli_command_count = sizeof ph_cli_commands / sizeof ph_cli_commands[0];
