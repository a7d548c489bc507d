/* SPDX-License-Identifier: Apache-2.0 */
/* A ManageSieve client (RFC 5804) that only lists and downloads scripts. */
#include <openssl/evp.h>

#include "base/array.h"
#include "base/local.h"
#include "migrate/format/managesieve_line.h"
#include "migrate/scripts.h"

enum { LINE_BYTES_MAX = 16384, SECRET_BYTES_MAX = 8192 };

struct listed {
    char *name;
    bool is_active;
};

struct client {
    struct ph_remote_link *link;
    struct ph_error *err;
    struct ph_buf line;
    struct ph_buf string; /* the first string of the last data line */
    PH_ARRAY(struct listed) scripts;
};

/* Appends a literal to OUT, and reads the rest of its line. */
static int read_literal(struct client *client, uint64_t len, struct ph_buf *out)
{
    if (len > PH_SOURCE_SCRIPT_BYTES_MAX) {
        return ph_fail(client->err, PH_EINVALID, "the server sent more than %d bytes in one literal",
                       PH_SOURCE_SCRIPT_BYTES_MAX);
    }
    while (len > 0) {
        struct ph_bytes piece;
        PH_TRY(ph_remote_link_octets(client->link, len, &piece, client->err));
        ph_buf_bytes(out, piece);
        len -= piece.len;
    }
    ph_buf_clear(&client->line);
    return ph_remote_link_line(client->link, &client->line, client->err);
}

/* Reads one line with its literal. A data line replaces client->string; the rest of a status line is its text. */
static int read_line(struct client *client, struct ph_managesieve_line *out_line, struct ph_buf *text)
{
    ph_buf_clear(&client->line);
    PH_TRY(ph_remote_link_line(client->link, &client->line, client->err));
    const struct ph_bytes line = ph_buf_view(&client->line);
    if (ph_bytes_starts(line, PH_BYTES("\"")) || ph_bytes_starts(line, PH_BYTES("{"))) {
        ph_buf_clear(&client->string);
    }
    *out_line = ph_managesieve_line_parse(line, &client->string);
    if (out_line->kind == PH_MANAGESIEVE_LINE_INVALID) {
        return ph_fail(client->err, PH_EINVALID, "the server's response is not ManageSieve");
    }
    ph_buf_clear(text);
    if (!out_line->has_literal) {
        ph_buf_bytes(text, out_line->rest);
        return PH_OK;
    }
    const bool is_data = out_line->kind == PH_MANAGESIEVE_LINE_LITERAL;
    const int result = read_literal(client, out_line->literal_bytes, is_data ? &client->string : text);
    ph_buf_bytes(text, ph_buf_view(&client->line));
    return result;
}

/* Sends COMMAND, unless it is empty, and reads the response. PH_EDENIED: the server refused it. */
static int run(struct client *client, const char *what, struct ph_bytes command, bool is_listing)
{
    PH_LOCAL_BUF(text, LINE_BYTES_MAX);
    struct ph_managesieve_line line = {0};
    ph_remote_link_begin(client->link);
    ph_buf_clear(&client->string);
    PH_TRY(command.len == 0 ? PH_OK : ph_remote_link_write(client->link, command, client->err));
    for (unsigned count = 0;; count++) {
        PH_TRY(read_line(client, &line, &text));
        if (line.kind == PH_MANAGESIEVE_LINE_OK) {
            break;
        }
        if (line.kind == PH_MANAGESIEVE_LINE_REFUSED) {
            return ph_fail(client->err, PH_EDENIED, "%s failed: %.150s", what, ph_buf_cstr(&text));
        } else if (count == PH_SOURCE_SCRIPTS_MAX || (is_listing && client->string.len > LINE_BYTES_MAX)) {
            return ph_fail(client->err, PH_EINVALID, "%s: the response is too long", what);
        } else if (is_listing) {
            const bool is_active = ph_bytes_ieq(ph_bytes_trim(ph_buf_view(&text)), PH_BYTES("ACTIVE"));
            ph_array_push(&client->scripts,
                          (struct listed){ph_bytes_dup(ph_buf_view(&client->string)), is_active});
        }
    }
    return PH_OK;
}

static int log_in(struct client *client, const struct ph_remote_options *options)
{
    PH_LOCAL(ph_buf_wipe) struct ph_buf plain = PH_BUF(SECRET_BYTES_MAX);
    PH_LOCAL(ph_buf_wipe) struct ph_buf command = PH_BUF((size_t)2 * SECRET_BYTES_MAX);
    /* Allocated once, so that no copy of the password escapes the wipe. */
    (void)ph_buf_reserve(&plain, SECRET_BYTES_MAX);
    (void)ph_buf_reserve(&command, (size_t)2 * SECRET_BYTES_MAX);
    if (options->master.len > 0) {
        ph_buf_bytes(&plain, options->user);
    }
    ph_buf_byte(&plain, 0);
    ph_buf_bytes(&plain, options->master.len > 0 ? options->master : options->user);
    ph_buf_byte(&plain, 0);
    ph_buf_bytes(&plain, options->password);
    ph_buf_str(&command, "AUTHENTICATE \"PLAIN\" \"");
    command.len += (size_t)EVP_EncodeBlock(command.ptr + command.len, plain.ptr, (int)plain.len);
    ph_buf_str(&command, "\"\r\n");
    if (plain.has_overflowed) {
        return ph_fail(client->err, PH_EINVALID, "the password is too long");
    }
    return run(client, "the login", ph_buf_view(&command), false);
}

static int connect_to(struct client *client, const struct ph_remote_options *options, unsigned port)
{
    if (options->token_file != NULL) {
        return ph_fail(client->err, PH_EINVALID, "the login needs a password, not --token-file or --oauth");
    }
    struct ph_remote_link_options link = options->link;
    link.port = port;
    PH_TRY(ph_remote_link_open(&link, &client->link, client->err));
    PH_TRY(run(client, "the greeting", PH_BYTES(""), false));
    if (options->tls != PH_REMOTE_TLS_NONE) {
        PH_TRY(run(client, "STARTTLS", PH_BYTES("STARTTLS\r\n"), false));
        PH_TRY(ph_remote_link_start_tls(client->link, client->err));
        PH_TRY(run(client, "STARTTLS", PH_BYTES(""), false));
    }
    return log_in(client, options);
}

static int download(struct client *client, const struct listed *script,
                    const struct ph_script_receiver *receiver)
{
    PH_LOCAL_BUF(command, (size_t)2 * LINE_BYTES_MAX);
    ph_buf_printf(&command, "GETSCRIPT {%zu+}\r\n%s\r\n", strlen(script->name), script->name);
    const int result = run(client, "GETSCRIPT", ph_buf_view(&command), false);
    if (result == PH_EDENIED) {
        receiver->problem(receiver->ctx, script->name, client->err->text);
        *client->err = (struct ph_error){0};
        return PH_OK;
    }
    return result == PH_OK ? receiver->script(receiver->ctx, script->name, ph_buf_view(&client->string),
                                              script->is_active, client->err)
                           : result;
}

int ph_source_scripts_fetch(const struct ph_remote_options *options, unsigned port,
                            const struct ph_script_receiver *receiver, bool *out_is_off, struct ph_error *err)
{
    struct client client = {
        .err = err, .line = PH_BUF(LINE_BYTES_MAX), .string = PH_BUF(PH_SOURCE_SCRIPT_BYTES_MAX)};
    int result = connect_to(&client, options, port);
    result = result == PH_OK ? run(&client, "LISTSCRIPTS", PH_BYTES("LISTSCRIPTS\r\n"), true) : result;
    *out_is_off = result == PH_OK;
    for (size_t i = 0; i < client.scripts.count; i++) {
        *out_is_off &= !client.scripts.items[i].is_active;
        result = result == PH_OK ? download(&client, &client.scripts.items[i], receiver) : result;
        free(client.scripts.items[i].name);
    }
    if (result == PH_OK) {
        struct ph_error ignored = {0};
        client.err = &ignored;
        (void)run(&client, "LOGOUT", PH_BYTES("LOGOUT\r\n"), false);
    } else {
        (void)ph_fail(err, result, "Sieve scripts from ManageSieve port %u: %s", port, err->text);
    }
    ph_remote_link_close(&client.link);
    ph_array_fini(&client.scripts);
    ph_buf_fini(&client.line);
    ph_buf_fini(&client.string);
    return result;
}
