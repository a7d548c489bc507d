/* SPDX-License-Identifier: Apache-2.0 */
/* Connections of the simulated clients and of the relay. */
#include <netinet/in.h>
#include <sodium.h>
#include <sys/socket.h>
#include <unistd.h>

#include "simulation/world/world.h"

/* In profile lwt, moving a message to the vault takes eight round trips between datacenters, so deleting a mailbox can take minutes. */
enum { PATIENCE_S = 600, READ_BYTES = 16384 };

bool sim_link_open(struct sim_link *link, unsigned server, enum sim_port port)
{
    const struct sockaddr_in address = {AF_INET, htons((uint16_t)port), {htonl(sim_server(server)->address)}};
    const struct timeval patience = {.tv_sec = PATIENCE_S};
    *link = (struct sim_link){socket(AF_INET, SOCK_STREAM, 0), sim_printf("%c:%u", 'a' + server, port),
                              PH_BUF(SIZE_MAX)};
    return setsockopt(link->fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience) == 0 &&
           connect(link->fd, (const struct sockaddr *)&address, sizeof address) == 0;
}

void sim_link_close(struct sim_link *link)
{
    close(link->fd);
    ph_buf_fini(&link->input);
}

void sim_link_send(struct sim_link *link, const char *line)
{
    sim_show(SIM_SHOW_WIRE, "%s #%d > %.*s", link->name, link->fd, (int)strcspn(line, "\r"), line);
    const char *whole = sim_printf("%s\r\n", line);
    if (!link->has_hung_up) {
        (void)send(link->fd, whole, strlen(whole), 0);
    }
    if (link->hangs_up_after > 0 && --link->hangs_up_after == 0) {
        (void)shutdown(link->fd, SHUT_RDWR);
        link->has_hung_up = true;
        sim_reach("client-vanishes");
    }
}

static bool receive(struct sim_link *link)
{
    const ssize_t len = recv(link->fd, ph_buf_reserve(&link->input, READ_BYTES), READ_BYTES, 0);
    link->input.len += len > 0 ? (size_t)len : 0;
    return len > 0;
}

static const char *take(struct sim_link *link, size_t len, size_t skipped)
{
    const char *text = ph_arena_strdup(sim_arena(), ph_bytes_first(ph_buf_view(&link->input), len));
    ph_buf_consume(&link->input, len + skipped);
    return text;
}

const char *sim_link_line(struct sim_link *link)
{
    size_t len;
    while ((len = ph_bytes_find_crlf(ph_buf_view(&link->input))) == link->input.len) {
        if (!receive(link)) {
            sim_show(SIM_SHOW_WIRE, "%s #%d ended", link->name, link->fd);
            return NULL;
        }
    }
    const char *line = take(link, len, 2);
    sim_show(SIM_SHOW_WIRE, "%s #%d < %s", link->name, link->fd, line);
    sim_digest_add(ph_bytes_str(line));
    return line;
}

const char *sim_link_bytes(struct sim_link *link, size_t len)
{
    while (link->input.len < len) {
        if (!receive(link)) {
            return NULL;
        }
    }
    return take(link, len, 0);
}

/* No line of the simulated mail starts with a dot. */
const char *sim_link_dotted(struct sim_link *link)
{
    for (;;) {
        const char *text = ph_buf_cstr(&link->input);
        const char *end = sim_starts(text, ".\r\n") ? text : strstr(text, "\r\n.\r\n");
        if (end != NULL) {
            return take(link, end == text && text[0] == '.' ? 0 : (size_t)(end - text) + 2, 3);
        }
        if (!receive(link)) {
            return NULL;
        }
    }
}

const char *sim_base64(struct ph_bytes bytes)
{
    const size_t size = sodium_base64_ENCODED_LEN(bytes.len, sodium_base64_VARIANT_ORIGINAL);
    return sodium_bin2base64(ph_arena_alloc(sim_arena(), size), size, bytes.ptr, bytes.len,
                             sodium_base64_VARIANT_ORIGINAL);
}
