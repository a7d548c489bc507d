/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/client.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "admin/audit/audit.h"
#include "base/mem.h"
#include "db/format.h"

enum { PIECE_BYTES = 65536 };

struct ph_admin_client {
    int fd;
    bool was_heard;
    char server_version[32];
    FILE *in;
    char *line; /* getline's */
    size_t line_cap;
    uint8_t piece[PIECE_BYTES];
};

int ph_admin_connect(const char *path, struct ph_admin_client **out_client, struct ph_error *err)
{
    struct sockaddr_un addr = {.sun_family = AF_UNIX};
    size_t len = strlen(path);
    if (len >= sizeof addr.sun_path) {
        return ph_fail(err, PH_EINVALID, "%.160s: the socket path is too long; choose a shorter data_dir",
                       path);
    }
    memcpy(addr.sun_path, path, len);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return ph_fail_errno(err, PH_EUNAVAILABLE, errno, "socket");
    }
    if (connect(fd, (const struct sockaddr *)(const void *)&addr, sizeof addr) != 0) {
        int errnum = errno;
        close(fd);
        int class =
            errnum == ENOENT || errnum == ECONNREFUSED ? PH_ENOTFOUND : ph_error_class_of_errno(errnum);
        return ph_fail_errno(err, class, errnum, "%.160s", path);
    }
    struct ph_admin_client *client = ph_zalloc(sizeof *client);
    client->fd = fd;
    client->in = fdopen(fd, "r");
    if (client->in == NULL) {
        ph_out_of_memory();
    }
    /* A server that stops still has a queue of connections that it will not serve. */
    if (getline(&client->line, &client->line_cap, client->in) <= 0) {
        ph_admin_disconnect(&client);
        return ph_fail(err, PH_ENOTFOUND, "%.160s: the server is stopping, or denies access to this user",
                       path);
    }
    json_t *greeting = json_loads(client->line, 0, NULL);
    const char *version = json_string_value(json_object_get(greeting, "posthouse"));
    snprintf(client->server_version, sizeof client->server_version, "%s", version == NULL ? "0" : version);
    json_decref(greeting);
    *out_client = client;
    return PH_OK;
}

bool ph_admin_was_heard(const struct ph_admin_client *client)
{
    return client->was_heard;
}

void ph_admin_disconnect(struct ph_admin_client **client_ptr)
{
    struct ph_admin_client *client = *client_ptr;
    *client_ptr = NULL;
    if (client != NULL) {
        fclose(client->in);
        free(client->line);
        ph_wipe(client->piece, sizeof client->piece);
        free(client);
    }
}

static int send_all(struct ph_admin_client *client, struct ph_bytes bytes, struct ph_error *err)
{
    while (bytes.len > 0) {
        ssize_t sent = send(client->fd, bytes.ptr, bytes.len, MSG_NOSIGNAL);
        if (sent < 0 && errno != EINTR) {
            return ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot write to the server's admin socket");
        }
        bytes = ph_bytes_from(bytes, sent < 0 ? 0 : (size_t)sent);
    }
    return PH_OK;
}

static int send_content(struct ph_admin_client *client, struct ph_spool *content, struct ph_error *err)
{
    int result = PH_OK;
    for (uint64_t at = 0; result == PH_OK && at < content->size;) {
        uint64_t left = content->size - at;
        size_t len = left < PIECE_BYTES ? (size_t)left : PIECE_BYTES;
        result = ph_spool_read(content, at, client->piece, len, err);
        if (result == PH_OK) {
            result = send_all(client, ph_bytes_of(client->piece, len), err);
        }
        at += len;
    }
    return result;
}

static int send_request(struct ph_admin_client *client, const struct ph_admin_request *request,
                        struct ph_error *err)
{
    json_int_t octets = request->content == NULL ? 0 : (json_int_t)request->content->size;
    json_t *line = json_pack("{s:s, s:O, s:I}", "operation", request->operation, "arguments",
                             request->arguments, "octets", octets);
    char actor[PH_AUDIT_ACTOR_BYTES];
    ph_audit_unix_actor(actor);
    json_object_set_new(line, "actor", json_string(actor));
    json_object_set_new(line, "sudo_user", json_string(getenv("SUDO_USER")));
    char *text = json_dumps(line, JSON_COMPACT);
    json_decref(line);
    if (text == NULL) {
        return ph_fail(err, PH_EBUG, "cannot encode the request as JSON");
    }
    int result = send_all(client, ph_bytes_str(text), err);
    free(text);
    if (result == PH_OK) {
        result = send_all(client, PH_BYTES("\n"), err);
    }
    return result == PH_OK && octets > 0 ? send_content(client, request->content, err) : result;
}

static int broken(struct ph_error *err)
{
    return ph_fail(err, PH_EUNKNOWN_OUTCOME,
                   "the server closed the connection before it responded: see its log");
}

static int pass_octets(struct ph_admin_client *client, uint64_t left, const struct ph_admin_sink *sink,
                       struct ph_error *err)
{
    int result = PH_OK;
    while (result == PH_OK && left > 0) {
        size_t len = left < PIECE_BYTES ? (size_t)left : PIECE_BYTES;
        if (fread(client->piece, 1, len, client->in) != len) {
            return broken(err);
        }
        result = sink->octets(sink->ctx, ph_bytes_of(client->piece, len), err);
        left -= len;
    }
    return result;
}

/* One line of the answer. 1: there is more; else the result. */
static int take_line(struct ph_admin_client *client, const json_t *line, const struct ph_admin_sink *sink,
                     json_t **out_result, struct ph_error *err)
{
    json_t *item = json_object_get(line, "item");
    if (json_object_get(item, "progress") != NULL) {
        int result = sink->progress == NULL ? PH_OK : sink->progress(sink->ctx, item, err);
        return result == PH_OK ? 1 : result;
    }
    if (item != NULL) {
        int result = sink->item(sink->ctx, item, err);
        return result == PH_OK ? 1 : result;
    }
    const json_t *octets = json_object_get(line, "octets");
    if (octets != NULL) {
        int result = pass_octets(client, (uint64_t)json_integer_value(octets), sink, err);
        return result == PH_OK ? 1 : result;
    }
    if (json_is_true(json_object_get(line, "ok"))) {
        *out_result = json_incref(json_object_get(line, "result"));
        return PH_OK;
    }
    const char *text = json_string_value(json_object_get(line, "text"));
    return ph_fail(err, ph_error_class_of_name(json_string_value(json_object_get(line, "class"))), "%s",
                   text == NULL ? "the server gave no reason" : text);
}

/* A server of another version may ignore an argument, such as "dry-run" or a token's "domain". So it gets only the operations that
 * watch and stop it while its package is replaced. */
static int check_server_version(const struct ph_admin_client *client, const char *operation,
                                struct ph_error *err)
{
    static const char *const for_any_version[] = {"drain", "health", "metrics", "status"};
    bool is_safe = strcmp(client->server_version, PH_VERSION) == 0;
    for (size_t i = 0; !is_safe && i < sizeof for_any_version / sizeof for_any_version[0]; i++) {
        is_safe = strcmp(operation, for_any_version[i]) == 0;
    }
    return is_safe ? PH_OK
                   : ph_fail(err, PH_EUNAVAILABLE,
                             "the running server is version %s, but this command is version %s: stop the "
                             "server, " PH_DB_UPGRADE_ADVICE ", and start it",
                             client->server_version, PH_VERSION);
}

int ph_admin_ask(struct ph_admin_client *client, const struct ph_admin_request *request,
                 const struct ph_admin_sink *sink, json_t **out_result, struct ph_error *err)
{
    *out_result = NULL;
    const int checked = check_server_version(client, request->operation, err);
    if (checked != PH_OK) {
        client->was_heard = true; /* a retry would get the same server */
        return checked;
    }
    /* A server that refuses a request may close before it has read all of it: its answer says more. */
    int sent = send_request(client, request, err);
    client->was_heard = sent == PH_OK;
    int result = 1;
    while (result == 1) {
        ssize_t len = getline(&client->line, &client->line_cap, client->in);
        if (len <= 0) {
            return sent == PH_OK ? broken(err) : sent;
        }
        client->was_heard = true;
        json_t *line = json_loadb(client->line, (size_t)len, JSON_ALLOW_NUL, NULL);
        if (line == NULL) {
            return ph_fail(err, PH_EBUG, "the server's response is not valid JSON");
        }
        result = take_line(client, line, sink, out_result, err);
        json_decref(line);
    }
    return result;
}
