/* SPDX-License-Identifier: Apache-2.0 */
#include "app/command/input.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <termios.h>
#include <unistd.h>

#include "app/command/terminal.h"
#include "app/config/config.h"
#include "base/mem.h"
#include "base/text/small_file.h"
#include "mailauth/key.h"

enum { PASSWORD_MAX = 4096, PIECE_BYTES = 65536 };

/* ---- Passwords ---- */

/* One line off standard input, octet by octet so that nothing behind it is taken; without its end. */
static int read_line(struct ph_buf *line, struct ph_error *err)
{
    uint8_t octet = 0;
    for (;;) {
        ssize_t got = read(STDIN_FILENO, &octet, 1);
        if (got < 0 && errno == EINTR) {
            continue;
        }
        if (got < 0) {
            return ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot read standard input");
        }
        if (got == 0 || octet == '\n') {
            break;
        }
        ph_buf_byte(line, octet);
    }
    if (line->len > 0 && line->ptr[line->len - 1] == '\r') {
        line->len--;
    }
    if (line->has_overflowed) {
        return ph_fail(err, PH_EINVALID, "the input line is too long");
    }
    return PH_OK;
}

static int prompt(const char *question, struct ph_buf *answer, struct ph_error *err)
{
    struct termios was;
    if (tcgetattr(STDIN_FILENO, &was) != 0) {
        return ph_fail(err, PH_EINVALID, "no terminal to prompt for a password: use --password-stdin");
    }
    struct termios silent = was;
    silent.c_lflag &= (tcflag_t)~ECHO;
    /* Before the question: what is typed at once is not lost, and not shown. */
    tcsetattr(STDIN_FILENO, TCSAFLUSH, &silent);
    fputs(question, stderr);
    fflush(stderr);
    int result = read_line(answer, err);
    tcsetattr(STDIN_FILENO, TCSADRAIN, &was);
    fputc('\n', stderr);
    return result;
}

int ph_input_password(const struct ph_cli_call *call, struct ph_buf *password, struct ph_error *err)
{
    if (ph_cli_has(call, PH_CLI_PASSWORD_STDIN)) {
        const int result = read_line(password, err);
        ph_text_normalize(password, PH_TEXT_KEEP_CRLF);
        password->len -= password->len > 0 && password->ptr[password->len - 1] == '\n' ? 1 : 0;
        return result;
    }
    int result = prompt("Password: ", password, err);
    if (result != PH_OK || call->command->content != PH_CLI_CONTENT_NEW_PASSWORD) {
        return result;
    }
    struct ph_buf again = PH_BUF(PASSWORD_MAX);
    result = prompt("Repeat password: ", &again, err);
    if (result == PH_OK && !ph_bytes_eq(ph_buf_view(password), ph_buf_view(&again))) {
        result = ph_fail(err, PH_EINVALID, "the passwords do not match");
    }
    ph_buf_wipe(&again);
    return result;
}

static int read_password(const struct ph_cli_call *call, struct ph_spool *content, struct ph_error *err)
{
    struct ph_buf password = PH_BUF(PASSWORD_MAX);
    int result = ph_input_password(call, &password, err);
    if (result == PH_OK && password.len == 0) {
        result = ph_fail(err, PH_EINVALID, "expected a password, found none");
    }
    if (result == PH_OK) {
        result = ph_spool_write(content, ph_buf_view(&password), err);
    }
    ph_buf_wipe(&password);
    return result;
}

/* ---- Messages ---- */

/* Appends all that FD has to CONTENT. A read error has the class CLASS. */
static int read_all(int fd, const char *name, int class, struct ph_spool *content, struct ph_error *err)
{
    uint8_t *piece = ph_alloc(PIECE_BYTES);
    int result = PH_OK;
    while (result == PH_OK) {
        ssize_t got = read(fd, piece, PIECE_BYTES);
        if (got == 0) {
            break;
        }
        if (got > 0) {
            result = ph_spool_write(content, ph_bytes_of(piece, (size_t)got), err);
        } else if (errno != EINTR) {
            result = ph_fail_errno(err, class, errno, "cannot read %.160s", name);
        }
    }
    free(piece);
    return result;
}

static int read_message(struct ph_spool *content, struct ph_error *err)
{
    const uint64_t before = content->size;
    int result = read_all(STDIN_FILENO, "standard input", PH_EUNAVAILABLE, content, err);
    if (result == PH_OK && content->size == before) {
        result = ph_fail(err, PH_EINVALID, "expected a message on standard input, found nothing");
    }
    return result;
}

/* Reads a private key from PATH, or from standard input for "-". It is too small to be spooled to a file. */
static int read_key(const char *path, struct ph_spool *content, struct ph_error *err)
{
    const struct ph_small_file file = {path, .max_bytes = (size_t)4 * PH_DKIM_PEM_BYTES_MAX,
                                       .allows_stdin = true};
    struct ph_buf pem;
    int result = ph_small_file_read(&file, &pem, err);
    /* The operation refuses what is too long. */
    result = result == PH_OK
                 ? ph_spool_write(content, ph_bytes_first(ph_buf_view(&pem), PH_DKIM_PEM_BYTES_MAX + 1), err)
                 : result;
    ph_buf_wipe(&pem);
    return result;
}

/* Reads a Sieve script from PATH, or from standard input for "-". */
static int read_script(const char *path, struct ph_spool *content, struct ph_error *err)
{
    if (strcmp(path, "-") == 0) {
        int result = read_all(STDIN_FILENO, "standard input", PH_EUNAVAILABLE, content, err);
        /* An empty script is valid, but a forgotten redirection must not erase a user's rules. */
        return result == PH_OK && content->size == 0
                   ? ph_fail(err, PH_EINVALID, "expected a Sieve script on standard input, found nothing")
                   : result;
    }
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return ph_fail_errno(err, errno == EACCES ? PH_EDENIED : PH_EINVALID, errno, "%.160s", path);
    }
    int result = read_all(fd, path, PH_EINVALID, content, err);
    close(fd);
    return result;
}

int ph_input_script_option(const struct ph_cli_call *call, struct ph_spool *content, struct ph_error *err)
{
    const char *path = call->values[PH_CLI_SCRIPT];
    return path == NULL ? PH_OK : read_script(path, content, err);
}

int ph_input_content(const struct ph_cli_call *call, struct ph_spool *content, struct ph_error *err)
{
    if (ph_cli_has(call, PH_CLI_INVITE)) {
        return ph_cli_has(call, PH_CLI_PASSWORD_STDIN)
                   ? ph_fail(err, PH_EINVALID, "give either --invite or --password-stdin")
                   : PH_OK;
    }
    switch (call->command->content) {
    case PH_CLI_CONTENT_NEW_PASSWORD:
    case PH_CLI_CONTENT_PASSWORD: return read_password(call, content, err);
    case PH_CLI_CONTENT_SCRIPT_INPUT:
    case PH_CLI_CONTENT_MESSAGE: return read_message(content, err);
    case PH_CLI_CONTENT_KEY: return read_key(call->words[call->word_count - 1], content, err);
    case PH_CLI_CONTENT_SCRIPT: return read_script(call->word_count > 2 ? call->words[2] : "-", content, err);
    case PH_CLI_CONTENT_SCRIPT_OPTION:
    case PH_CLI_CONTENT_NONE: break;
    }
    return PH_OK;
}

/* ---- Questions ---- */

int ph_input_ask(const char *question, const char *fallback, struct ph_buf *line, struct ph_error *err)
{
    fprintf(stderr, fallback[0] == '\0' ? "%s: " : "%s [%s]: ", question, fallback);
    fflush(stderr);
    return read_line(line, err);
}

static bool is_destructive(const struct ph_cli_call *call)
{
    return call->command->warning != NULL && (ph_cli_option_row(call->command, PH_CLI_WITH_USERS) == NULL ||
                                              ph_cli_has(call, PH_CLI_WITH_USERS));
}

enum ph_consent ph_input_consent(const struct ph_cli_call *call)
{
    if (ph_cli_has(call, PH_CLI_YES) || ph_cli_has(call, PH_CLI_DRY_RUN)) {
        return PH_CONSENT_GIVEN;
    }
    return isatty(STDIN_FILENO) != 0 ? PH_CONSENT_ASK : PH_CONSENT_MISSING;
}

int ph_input_require_yes(const struct ph_cli_call *call, const char *what, struct ph_error *err)
{
    return ph_input_consent(call) == PH_CONSENT_MISSING
               ? ph_fail(err, PH_EDENIED,
                         "%s needs a terminal to ask for confirmation, or --yes; nothing was changed", what)
               : PH_OK;
}

bool ph_input_will_ask(const struct ph_cli_call *call)
{
    return is_destructive(call) && ph_input_consent(call) == PH_CONSENT_ASK;
}

int ph_input_confirm(const struct ph_cli_call *call, struct ph_error *err)
{
    if (!ph_input_will_ask(call)) {
        return is_destructive(call) && !call->command->needs_no_terminal
                   ? ph_input_require_yes(call, call->command->name, err)
                   : PH_OK;
    }
    fprintf(stderr, "%s", call->command->warning);
    for (size_t i = 0; i < call->word_count; i++) {
        ph_terminal_printf(stderr, " %s", call->words[i]);
    }
    return ph_input_continue(err);
}

int ph_input_continue(struct ph_error *err)
{
    fprintf(stderr, "\nContinue? [y/N] ");
    fflush(stderr);
    struct ph_buf answer = PH_BUF(16);
    int result = read_line(&answer, err);
    bool is_yes = ph_bytes_ieq(ph_buf_view(&answer), PH_BYTES("y")) ||
                  ph_bytes_ieq(ph_buf_view(&answer), PH_BYTES("yes"));
    ph_buf_fini(&answer);
    if (result == PH_OK && !is_yes) {
        result = ph_fail(err, PH_EDENIED, "canceled; nothing was changed");
    }
    return result;
}
