/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Submits the message on standard input. The whole input is read before connecting, because cron writes a job's output for as long
 * as the job runs.
 */
#include "app/cli/sendmail/sendmail.h"

#include <pwd.h>
#include <sysexits.h>
#include <unistd.h>

#include "app/command/terminal.h"
#include "app/config/sendmail_paths.h"
#include "base/spool_encryption.h"
#include "smtp/pickup/directory.h"

enum { MEMORY_BYTES = 8 << 20 };

/* The server's limit is not known yet when the input is read. */
static const uint64_t INPUT_BYTES_MAX = UINT64_C(1) << 32;

struct command {
    struct ph_sendmail_options options;
    char *socket_path;
    char *spool_path; /* NULL: the configuration allows no user */
    struct ph_local_submission submission;
    struct ph_sendmail_link link;
};

/* ---- The envelope ---- */

/* Returns the caller's login name, and in *OUT_FULL_NAME their name from the password database. */
static const char *find_caller(struct ph_arena *arena, const char **out_full_name)
{
    struct passwd entry;
    struct passwd *found = NULL;
    char space[4096];
    *out_full_name = "";
    if (getpwuid_r(getuid(), &entry, space, sizeof space, &found) != 0 || found == NULL) {
        return ph_arena_printf(arena, "uid%u", (unsigned)getuid());
    }
    if (entry.pw_gecos != NULL) {
        *out_full_name = ph_arena_strdup(arena, ph_bytes_of(entry.pw_gecos, strcspn(entry.pw_gecos, ",")));
    }
    return ph_arena_strdup(arena, ph_bytes_str(entry.pw_name));
}

/* Sets is_account, if the local part of RECIPIENT names a system account. */
static void find_account(struct ph_local_address *recipient, struct ph_arena *arena)
{
    struct passwd entry;
    struct passwd *found = NULL;
    char space[4096];
    const char *name = ph_arena_strdup(arena, ph_bytes_of(recipient->text, strcspn(recipient->text, "@")));
    recipient->is_account = getpwnam_r(name, &entry, space, sizeof space, &found) == 0 && found != NULL;
}

/* Returns the address in TEXT; "" if it has none, and NULL if it has several. */
static const char *only_address(const char *text, struct ph_arena *arena)
{
    struct ph_local_addresses found = {0};
    ph_local_addresses_add(&found, ph_bytes_str(text), arena);
    const char *address = found.list.count == 0 ? "" : NULL;
    if (found.list.count == 1) {
        address = found.list.items[0].text;
    }
    ph_array_fini(&found.list);
    return address;
}

/* Appends TEXT as xtext (RFC 3461 section 4). */
static void put_xtext(struct ph_buf *out, const char *text)
{
    for (const unsigned char *at = (const unsigned char *)text; *at != '\0'; at++) {
        if (*at > ' ' && *at < 0x7F && *at != '+' && *at != '=') {
            ph_buf_byte(out, *at);
        } else {
            ph_buf_printf(out, "+%02X", *at);
        }
    }
}

static void set_parameters(struct ph_local_envelope *envelope, const struct ph_sendmail_options *options,
                           struct ph_arena *arena)
{
    struct ph_buf text = PH_BUF(SIZE_MAX);
    if (options->ret != NULL) {
        ph_buf_printf(&text, " RET=%s", options->ret);
    }
    if (options->envelope_id != NULL && options->envelope_id[0] != '\0') {
        ph_buf_str(&text, " ENVID=");
        put_xtext(&text, options->envelope_id);
    }
    envelope->mail_parameters = ph_arena_strdup(arena, ph_buf_view(&text));
    envelope->rcpt_parameters =
        options->notify == NULL ? "" : ph_arena_printf(arena, " NOTIFY=%s", options->notify);
    ph_buf_fini(&text);
}

static int build_envelope(struct command *command)
{
    const struct ph_sendmail_options *options = &command->options;
    struct ph_local_envelope *envelope = &command->submission.envelope;
    struct ph_arena *arena = &command->submission.arena;
    const struct ph_bytes lost =
        ph_local_header_lost_field(&command->submission.found, options->reads_recipients);
    if (lost.len > 0) {
        return ph_sendmail_fail(
            &command->link, EX_DATAERR,
            ph_arena_printf(arena,
                            "nothing was sent, because a line that is no header field comes before %s; "
                            "indent a line that continues a field, and put an empty line before the body",
                            ph_arena_strdup(arena, lost)));
    }
    const char *login = find_caller(arena, &envelope->full_name);
    envelope->sender = only_address(options->sender == NULL ? login : options->sender, arena);
    if (envelope->sender == NULL) {
        return ph_sendmail_fail(&command->link, EX_USAGE, "-f: expected one address");
    }
    if (options->full_name != NULL || options->sender != NULL) {
        envelope->full_name = options->full_name == NULL ? "" : options->full_name;
    }
    for (size_t i = 0; i < options->recipient_count; i++) {
        ph_local_recipients_add(&envelope->recipients, ph_bytes_str(options->recipients[i]), arena);
    }
    if (options->reads_recipients) {
        ph_local_header_recipients(command->submission.found.fields, arena, &envelope->recipients);
    }
    set_parameters(envelope, options, arena);
    return envelope->recipients.list.count == 0
               ? ph_sendmail_fail(&command->link, EX_DATAERR, "the message has no recipients")
               : EX_OK;
}

/* ---- The transaction ---- */

static int send_sender(struct command *command)
{
    struct ph_local_submission *submission = &command->submission;
    const char *line =
        ph_arena_printf(&submission->arena, "MAIL FROM:<%s> SIZE=%llu BODY=8BITMIME%s%s", submission->sender,
                        (unsigned long long)submission->size, submission->needs_utf8 ? " SMTPUTF8" : "",
                        submission->envelope.mail_parameters);
    if (ph_sendmail_ask(&command->link, line)) {
        return EX_OK;
    }
    return ph_sendmail_report(&command->link,
                              ph_arena_printf(&submission->arena, "message from <%s>", submission->sender),
                              EX_DATAERR);
}

static int send_recipient(struct command *command, size_t index)
{
    struct ph_local_submission *submission = &command->submission;
    struct ph_sendmail_link *link = &command->link;
    struct ph_arena *arena = &submission->arena;
    struct ph_local_address recipient = ph_local_submission_recipient(submission, index);
    if (recipient.is_bare) {
        find_account(&recipient, arena);
    }
    const char *candidates[PH_LOCAL_CANDIDATES_MAX];
    const size_t count = ph_local_candidates(&recipient, &submission->names, arena, candidates);
    for (size_t i = 0; i < count && (i == 0 || link->code == 550); i++) {
        if (ph_sendmail_ask(link, ph_arena_printf(arena, "RCPT TO:<%s>%s", candidates[i],
                                                  submission->envelope.rcpt_parameters))) {
            return EX_OK;
        }
    }
    if (strstr(link->reply, " 4.5.3 ") != NULL) { /* a retry would not help */
        return ph_sendmail_fail(
            link, EX_DATAERR,
            "too many recipients, so nothing was sent; split the list, or raise limits.known_recipients");
    }
    return ph_sendmail_report(link, recipient.text, EX_NOUSER);
}

/* PH_EUNKNOWN_OUTCOME: the server has closed the connection, and may have sent the reason. */
static int send_piece(void *ctx, struct ph_bytes piece, struct ph_error *err)
{
    return ph_sendmail_write(ctx, piece) ? PH_OK : ph_fail(err, PH_EUNKNOWN_OUTCOME, "the connection ended");
}

static int send_content(struct command *command)
{
    struct ph_local_submission *submission = &command->submission;
    struct ph_sendmail_link *link = &command->link;
    struct ph_error err = {0};
    const char *line =
        ph_arena_printf(&submission->arena, "BDAT %llu LAST\r\n", (unsigned long long)submission->size);
    int result = send_piece(link, ph_bytes_str(line), &err);
    result = result == PH_OK ? ph_local_submission_copy(submission, send_piece, link, &err) : result;
    if (result != PH_OK && result != PH_EUNKNOWN_OUTCOME) {
        ph_sendmail_close(link); /* QUIT would become part of the message */
        return ph_sendmail_fail(link, EX_TEMPFAIL, err.text);
    }
    return ph_sendmail_read(link) ? EX_OK
                                  : ph_sendmail_report(link, "the message was not accepted", EX_DATAERR);
}

/* An unknown recipient does not stop the others. After any other failure nothing is sent, so the message can be spooled. */
static int send_message(struct command *command)
{
    const size_t count = command->submission.envelope.recipients.list.count;
    int code = send_sender(command);
    size_t refused = 0;
    for (size_t i = 0; code == EX_OK && i < count; i++) {
        code = send_recipient(command, i);
        refused += code == EX_NOUSER;
        code = code == EX_NOUSER ? EX_OK : code;
    }
    if (code == EX_OK && refused < count) {
        code = send_content(command);
    }
    return code == EX_OK && refused > 0 ? EX_NOUSER : code;
}

static int send_to_server(struct command *command)
{
    struct ph_sendmail_link *link = &command->link;
    struct ph_arena *arena = &command->submission.arena;
    struct ph_error err = {0};
    int code = ph_sendmail_connect(link, command->socket_path);
    if (code != EX_OK) {
        return code;
    }
    if (!ph_sendmail_read(link) || !ph_sendmail_ask(link, "EHLO localhost")) {
        return ph_sendmail_report(link, command->socket_path, EX_NOPERM);
    }
    struct ph_bytes words = ph_bytes_str(link->xdomain);
    struct ph_local_names names;
    names.domain = ph_arena_strdup(arena, ph_bytes_next_word(&words));
    names.hostname = ph_arena_strdup(arena, ph_bytes_next_word(&words));
    code = ph_local_submission_complete(&command->submission, &names, &err) == PH_OK
               ? send_message(command)
               : ph_sendmail_fail(link, EX_DATAERR, err.text);
    (void)ph_sendmail_write(link, PH_BYTES("QUIT\r\n"));
    ph_sendmail_close(link);
    return code;
}

/* The server cannot look up accounts, and its host name is not known here, so every local part is looked up now. */
static int keep_in_spool(struct command *command)
{
    struct ph_local_submission *submission = &command->submission;
    struct ph_error err = {0};
    for (size_t i = 0; i < submission->envelope.recipients.list.count; i++) {
        find_account(&submission->envelope.recipients.list.items[i], &submission->arena);
    }
    int result = ph_pickup_file_write(command->spool_path, submission, &err);
    if (result != PH_OK) {
        return ph_sendmail_fail(&command->link, result == PH_ELIMIT ? EX_DATAERR : EX_TEMPFAIL, err.text);
    }
    ph_buf_clear(&command->link.errors);
    return EX_OK;
}

static int submit(struct command *command)
{
    struct ph_error err = {0};
    if (ph_local_submission_read(&command->submission, STDIN_FILENO, !command->options.ignores_dots, &err) !=
        PH_OK) {
        return ph_sendmail_fail(&command->link, err.code == PH_ELIMIT ? EX_DATAERR : EX_TEMPFAIL, err.text);
    }
    int code = build_envelope(command);
    code = code == EX_OK ? send_to_server(command) : code;
    return code == EX_TEMPFAIL && command->spool_path != NULL ? keep_in_spool(command) : code;
}

/* ---- The command ---- */

/* Returns the value that `--set` gives to KEY, which ends with "=", or else CONFIGURED. */
static const char *setting(const struct ph_cli_call *call, const char *key, const char *configured)
{
    for (size_t i = 0; i < call->override_count; i++) {
        if (strncmp(call->overrides[i], key, strlen(key)) == 0) {
            configured = call->overrides[i] + strlen(key);
        }
    }
    return configured;
}

/* An unreadable configuration means the default paths. One that was named must exist. */
static int find_paths(struct command *command, const struct ph_cli_call *call)
{
    const char *named = command->options.config_path;
    const struct ph_config_source source = {.path = named == NULL ? ph_cli_config_path(call) : named};
    struct ph_buf problems = PH_BUF(PH_CONFIG_PROBLEMS_MAX);
    struct ph_config *config = NULL;
    struct ph_error err = {0};
    int result = ph_config_load(&source, &config, &problems, &err);
    const struct ph_config_sendmail *keys = result == PH_OK ? &config->root->sendmail : NULL;
    command->socket_path = ph_sendmail_socket_path(
        setting(call, "sendmail.socket=", keys == NULL ? "" : keys->socket), source.path);
    if (keys == NULL || keys->users_count > 0) {
        command->spool_path = ph_sendmail_spool_path(
            setting(call, "sendmail.spool=", keys == NULL ? "" : keys->spool), source.path);
    }
    ph_config_free(&config);
    ph_buf_fini(&problems);
    return result == PH_ENOTFOUND && named != NULL ? ph_sendmail_fail(&command->link, EX_CONFIG, err.text)
                                                   : EX_OK;
}

static int run(struct command *command, const struct ph_cli_call *call)
{
    struct ph_error err = {0};
    if (ph_sendmail_parse(call, &command->options, &err) != PH_OK) {
        return ph_sendmail_fail(&command->link, EX_USAGE, err.text);
    }
    int code = find_paths(command, call);
    if (code != EX_OK || command->options.mode == PH_SENDMAIL_NOTHING) {
        return code;
    }
    if (command->options.mode == PH_SENDMAIL_SUBMIT) {
        return submit(command);
    }
    code = ph_sendmail_connect(&command->link, command->socket_path);
    return code == EX_OK ? ph_sendmail_relay(&command->link) : code;
}

int ph_cli_sendmail(const struct ph_cli_call *call)
{
    const char *temporary = getenv("TMPDIR");
    struct command command = {.link = {.fd = -1, .errors = PH_BUF(SIZE_MAX)}};
    ph_spool_encrypt_files(); /* the caller may be unable to read whether the store is encrypted */
    ph_local_submission_init(&command.submission, temporary == NULL ? "/tmp" : temporary, MEMORY_BYTES,
                             INPUT_BYTES_MAX);
    const int code = run(&command, call);
    ph_terminal_put_lines(stderr, ph_buf_view(&command.link.errors));
    ph_sendmail_close(&command.link);
    ph_buf_fini(&command.link.errors);
    ph_local_submission_fini(&command.submission);
    free(command.spool_path);
    free(command.socket_path);
    return code;
}
