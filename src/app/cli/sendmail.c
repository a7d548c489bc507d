/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Submits the message on standard input. The whole input is read before connecting, because cron writes a job's output for as long
 * as the job runs.
 */
#include "app/cli/sendmail.h"

#include <errno.h>
#include <pwd.h>
#include <sysexits.h>
#include <unistd.h>

#include "app/config/sendmail_socket.h"
#include "base/spool.h"
#include "base/utf8.h"
#include "smtp/local_message.h"

enum { PIECE_BYTES = 32768, HEADER_BYTES_MAX = 1 << 20, MEMORY_BYTES = 8 << 20 };

/* The server's limit is not known yet when the input is read. */
static const uint64_t INPUT_BYTES_MAX = UINT64_C(1) << 32;

struct submission {
    const struct ph_sendmail_options *options;
    struct ph_arena arena;
    struct ph_spool input; /* with CRLF line endings */
    struct ph_local_header found;
    struct ph_buf header; /* as it is sent */
    struct ph_local_names names;
    const char *sender;
    struct ph_local_addresses recipients;
    struct ph_sendmail_link link;
};

static int fail(int code, const char *text)
{
    fprintf(stderr, "sendmail: %s\n", text);
    return code;
}

/* ---- The message ---- */

static int read_input(struct submission *submission, struct ph_error *err)
{
    struct ph_local_lines lines = {.stops_at_dot = !submission->options->ignores_dots};
    struct ph_buf text = PH_BUF((size_t)2 * PIECE_BYTES + 2);
    uint8_t *piece = ph_arena_alloc(&submission->arena, PIECE_BYTES);
    int result = PH_OK;
    for (ssize_t len = 1; result == PH_OK && len != 0 && !lines.has_ended;) {
        len = read(STDIN_FILENO, piece, PIECE_BYTES);
        ph_buf_clear(&text);
        if (len > 0) {
            ph_local_lines_feed(&lines, ph_bytes_of(piece, (size_t)len), &text);
        } else if (len == 0) {
            ph_local_lines_finish(&lines, &text);
        } else if (errno != EINTR) {
            result = ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot read standard input");
        }
        result = result == PH_OK ? ph_spool_write(&submission->input, ph_buf_view(&text), err) : result;
    }
    ph_buf_fini(&text);
    return result;
}

static int find_header(struct submission *submission, struct ph_error *err)
{
    size_t len =
        submission->input.size < HEADER_BYTES_MAX ? (size_t)submission->input.size : HEADER_BYTES_MAX;
    uint8_t *start = ph_arena_alloc(&submission->arena, len + 1);
    int result = len == 0 ? PH_OK : ph_spool_read(&submission->input, 0, start, len, err);
    if (result != PH_OK) {
        return result;
    }
    submission->found = ph_local_header_find(ph_bytes_of(start, len));
    /* The margin covers a field whose name is cut off. */
    if (submission->found.body_at > HEADER_BYTES_MAX - PH_SENDMAIL_LINE_BYTES) {
        return ph_fail(err, PH_ELIMIT, "the message header is too large");
    }
    return PH_OK;
}

/* ---- Addresses ---- */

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

/* Returns the qualified address in TEXT; "" if it has none, and NULL if it has several. */
static const char *only_address(struct submission *submission, const char *text)
{
    struct ph_local_addresses found = {0};
    ph_local_addresses_add(&found, ph_bytes_str(text), &submission->names, &submission->arena);
    const char *address = found.list.count == 0 ? "" : NULL;
    if (found.list.count == 1) {
        address = found.list.items[0].text;
    }
    ph_array_fini(&found.list);
    return address;
}

/* Builds the envelope and the header, once the server has named its domain. */
static int address_message(struct submission *submission)
{
    const struct ph_sendmail_options *options = submission->options;
    struct ph_arena *arena = &submission->arena;
    struct ph_bytes words = ph_bytes_str(submission->link.xdomain);
    submission->names.domain = ph_arena_strdup(arena, ph_bytes_next_word(&words));
    submission->names.hostname = ph_arena_strdup(arena, ph_bytes_next_word(&words));

    const char *full_name = NULL;
    const char *login = find_caller(arena, &full_name);
    submission->sender = only_address(submission, options->sender == NULL ? login : options->sender);
    if (submission->sender == NULL) {
        return fail(EX_USAGE, "-f: expected one address");
    }
    if (options->full_name != NULL || options->sender != NULL) {
        full_name = options->full_name == NULL ? "" : options->full_name;
    }
    for (size_t i = 0; i < options->recipient_count; i++) {
        ph_local_addresses_add(&submission->recipients, ph_bytes_str(options->recipients[i]),
                               &submission->names, arena);
    }
    if (options->reads_recipients) {
        ph_local_header_recipients(submission->found.fields, &submission->names, arena,
                                   &submission->recipients);
    }
    if (submission->recipients.list.count == 0) {
        return fail(EX_DATAERR, "the message has no recipients");
    }
    const char *author = submission->sender[0] != '\0'
                             ? submission->sender
                             : ph_arena_printf(arena, "MAILER-DAEMON@%s", submission->names.domain);
    ph_local_header_write(submission->found.fields, &submission->names, full_name, author, arena,
                          &submission->header);
    return EX_OK;
}

/* ---- The transaction ---- */

static uint64_t size_of(const struct submission *submission)
{
    return submission->header.len + submission->input.size - submission->found.body_at;
}

static bool needs_utf8(const struct submission *submission)
{
    bool is_ascii = ph_utf8_is_ascii(ph_bytes_str(submission->sender));
    for (size_t i = 0; is_ascii && i < submission->recipients.list.count; i++) {
        is_ascii = ph_utf8_is_ascii(ph_bytes_str(submission->recipients.list.items[i].text));
    }
    return !is_ascii;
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

static int send_sender(struct submission *submission)
{
    const struct ph_sendmail_options *options = submission->options;
    struct ph_buf command = PH_BUF(SIZE_MAX);
    ph_buf_printf(&command, "MAIL FROM:<%s> SIZE=%llu BODY=8BITMIME%s", submission->sender,
                  (unsigned long long)size_of(submission), needs_utf8(submission) ? " SMTPUTF8" : "");
    if (options->ret != NULL) {
        ph_buf_printf(&command, " RET=%s", options->ret);
    }
    if (options->envelope_id != NULL && options->envelope_id[0] != '\0') {
        ph_buf_str(&command, " ENVID=");
        put_xtext(&command, options->envelope_id);
    }
    bool is_accepted = ph_sendmail_ask(&submission->link, ph_buf_cstr(&command));
    ph_buf_fini(&command);
    return is_accepted ? EX_OK
                       : ph_sendmail_report(
                             &submission->link,
                             ph_arena_printf(&submission->arena, "message from <%s>", submission->sender),
                             EX_DATAERR);
}

static bool offer_recipient(struct submission *submission, const char *address)
{
    const char *notify = submission->options->notify;
    return ph_sendmail_ask(&submission->link,
                           ph_arena_printf(&submission->arena, "RCPT TO:<%s>%s%s", address,
                                           notify == NULL ? "" : " NOTIFY=", notify == NULL ? "" : notify));
}

/* Mail for root goes to the postmaster unless root has a mailbox or an alias. */
static int send_recipient(struct submission *submission, const struct ph_local_address *recipient)
{
    struct ph_sendmail_link *link = &submission->link;
    if (offer_recipient(submission, recipient->text) ||
        (recipient->is_root && link->code == 550 && offer_recipient(submission, "postmaster"))) {
        return EX_OK;
    }
    int code = ph_sendmail_report(link, recipient->text, EX_NOUSER);
    return strstr(link->reply, " 4.5.3 ") != NULL ? EX_DATAERR : code; /* too many: a retry would not help */
}

static int send_content(struct submission *submission)
{
    struct ph_sendmail_link *link = &submission->link;
    struct ph_error err = {0};
    uint8_t *piece = ph_arena_alloc(&submission->arena, PIECE_BYTES);
    const char *command =
        ph_arena_printf(&submission->arena, "BDAT %llu LAST\r\n", (unsigned long long)size_of(submission));
    bool is_open = ph_sendmail_write(link, ph_bytes_str(command)) &&
                   ph_sendmail_write(link, ph_buf_view(&submission->header));
    for (uint64_t at = submission->found.body_at; is_open && at < submission->input.size; at += PIECE_BYTES) {
        uint64_t left = submission->input.size - at;
        size_t len = left < PIECE_BYTES ? (size_t)left : PIECE_BYTES;
        if (ph_spool_read(&submission->input, at, piece, len, &err) != PH_OK) {
            return fail(EX_TEMPFAIL, err.text);
        }
        is_open = ph_sendmail_write(link, ph_bytes_of(piece, len));
    }
    return ph_sendmail_read(link) ? EX_OK
                                  : ph_sendmail_report(link, "the message was not accepted", EX_DATAERR);
}

/* An unknown recipient does not stop the others. After any other failure nothing is sent, so the caller can retry. */
static int send_message(struct submission *submission)
{
    int code = send_sender(submission);
    size_t refused = 0;
    for (size_t i = 0; code == EX_OK && i < submission->recipients.list.count; i++) {
        code = send_recipient(submission, &submission->recipients.list.items[i]);
        refused += code == EX_NOUSER;
        code = code == EX_NOUSER ? EX_OK : code;
    }
    if (code == EX_OK && refused < submission->recipients.list.count) {
        code = send_content(submission);
    }
    return code == EX_OK && refused > 0 ? EX_NOUSER : code;
}

static int submit(struct submission *submission, const char *socket_path)
{
    struct ph_sendmail_link *link = &submission->link;
    struct ph_error err = {0};
    if (read_input(submission, &err) != PH_OK || find_header(submission, &err) != PH_OK) {
        return fail(err.code == PH_ELIMIT ? EX_DATAERR : EX_TEMPFAIL, err.text);
    }
    int code = ph_sendmail_connect(link, socket_path);
    if (code != EX_OK) {
        return code;
    }
    if (!ph_sendmail_read(link) || !ph_sendmail_ask(link, "EHLO localhost")) {
        return ph_sendmail_report(link, socket_path, EX_NOPERM);
    }
    code = address_message(submission);
    code = code == EX_OK ? send_message(submission) : code;
    (void)ph_sendmail_write(link, PH_BYTES("QUIT\r\n"));
    return code;
}

/* ---- The command ---- */

/* Returns the socket's path, to be freed; NULL if a named configuration does not exist. An unreadable one means the default. */
static char *find_socket(const struct ph_cli_call *call, const struct ph_sendmail_options *options)
{
    static const char KEY[] = "sendmail.socket=";
    const char *path = options->config_path == NULL ? ph_cli_config_path(call) : options->config_path;
    const struct ph_config_source source = {.path = path};
    struct ph_buf problems = PH_BUF(PH_CONFIG_PROBLEMS_MAX);
    struct ph_config *config = NULL;
    struct ph_error err = {0};
    int result = ph_config_load(&source, &config, &problems, &err);
    const char *configured = result == PH_OK ? config->root->sendmail.socket : "";
    for (size_t i = 0; i < call->override_count; i++) {
        if (strncmp(call->overrides[i], KEY, sizeof KEY - 1) == 0) {
            configured = call->overrides[i] + sizeof KEY - 1;
        }
    }
    char *socket_path = NULL;
    if (result == PH_ENOTFOUND && options->config_path != NULL) {
        (void)fail(EX_CONFIG, err.text);
    } else {
        socket_path = ph_sendmail_socket_path(configured, path);
    }
    ph_config_free(&config);
    ph_buf_fini(&problems);
    return socket_path;
}

static int run(const struct ph_sendmail_options *options, const char *socket_path)
{
    const char *temporary = getenv("TMPDIR");
    struct submission submission = {.options = options, .header = PH_BUF(SIZE_MAX)};
    ph_arena_init(&submission.arena, 0);
    ph_spool_init(&submission.input, temporary == NULL ? "/tmp" : temporary, MEMORY_BYTES, INPUT_BYTES_MAX);
    int code = EX_OK;
    if (options->mode == PH_SENDMAIL_SMTP) {
        code = ph_sendmail_connect(&submission.link, socket_path);
        code = code == EX_OK ? ph_sendmail_relay(&submission.link) : code;
    } else if (options->mode == PH_SENDMAIL_SUBMIT) {
        code = submit(&submission, socket_path);
    }
    ph_sendmail_close(&submission.link);
    ph_array_fini(&submission.recipients.list);
    ph_buf_fini(&submission.header);
    ph_spool_fini(&submission.input);
    ph_arena_fini(&submission.arena);
    return code;
}

int ph_cli_sendmail(const struct ph_cli_call *call)
{
    struct ph_sendmail_options options;
    struct ph_error err = {0};
    if (ph_sendmail_parse(call, &options, &err) != PH_OK) {
        return fail(EX_USAGE, err.text);
    }
    char *socket_path = find_socket(call, &options);
    int code = socket_path == NULL ? EX_CONFIG : run(&options, socket_path);
    free(socket_path);
    return code;
}
