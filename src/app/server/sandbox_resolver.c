/* SPDX-License-Identifier: Apache-2.0 */
/*
 * glibc rereads a changed resolv.conf in every new thread, even with the option no-reload, and asks 127.0.0.1 if it
 * cannot. libcurl and the Cassandra driver resolve names on threads of their own, so the only common place to step in
 * is getaddrinfo itself. This one calls libc's unchanged while both files are readable.
 */
#include "app/server/sandbox_resolver.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <resolv.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/local.h"

enum { HOSTS_BYTES_MAX = 16 * 1024 * 1024 };

typedef int lookup_fn(const char *name, const char *service, const struct addrinfo *hints,
                      struct addrinfo **out_list);

/* Global because getaddrinfo has no context argument. Written once, before any thread starts. */
static struct {
    bool has_settings;
    struct __res_state settings;
    int hosts_fd;
} snapshot = {.hosts_fd = -1};

void ph_resolver_snapshot(void)
{
    snapshot.has_settings = res_ninit(&snapshot.settings) == 0;
    snapshot.hosts_fd = open(_PATH_HOSTS, O_RDONLY | O_CLOEXEC);
}

static bool is_denied(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd >= 0) {
        close(fd);
    }
    return fd < 0 && errno == EACCES;
}

/* Returns the address on a LINE of hosts(5) that lists NAME, or empty bytes. */
static struct ph_bytes address_of(struct ph_bytes line, struct ph_bytes name)
{
    line = ph_bytes_first(line, ph_bytes_find(line, '#'));
    struct ph_bytes address = ph_bytes_next_word(&line);
    for (struct ph_bytes word = ph_bytes_next_word(&line); word.len > 0; word = ph_bytes_next_word(&line)) {
        if (ph_bytes_ieq(word, name)) {
            return address;
        }
    }
    return ph_bytes_of(NULL, 0);
}

/* Looks NAME up in the saved hosts file. Returns NULL if it is not listed. */
static struct addrinfo *find_in_hosts(lookup_fn *lookup, const char *name, const char *service,
                                      const struct addrinfo *hints)
{
    PH_LOCAL_BUF(text, HOSTS_BYTES_MAX);
    char piece[4096];
    ssize_t len = 0;
    while (!text.has_overflowed &&
           (len = pread(snapshot.hosts_fd, piece, sizeof piece, (off_t)text.len)) > 0) {
        ph_buf_append(&text, piece, (size_t)len);
    }
    struct addrinfo numeric = hints == NULL ? (struct addrinfo){0} : *hints;
    numeric.ai_flags |= AI_NUMERICHOST;
    struct addrinfo *list = NULL;
    struct addrinfo **tail = &list;
    for (struct ph_bytes rest = ph_buf_view(&text); rest.len > 0;) {
        size_t end = ph_bytes_find(rest, '\n');
        struct ph_bytes address = address_of(ph_bytes_first(rest, end), ph_bytes_str(name));
        rest = ph_bytes_from(rest, end + 1);
        if (address.len == 0) {
            continue;
        }
        PH_LOCAL_HEAP char *literal = ph_bytes_dup(address);
        struct addrinfo *found = NULL;
        if (lookup(literal, service, &numeric, &found) == 0) {
            /* glibc's freeaddrinfo frees node by node, so lists can be joined. */
            for (*tail = found; *tail != NULL;) {
                tail = &(*tail)->ai_next;
            }
        }
    }
    return list;
}

/* Calls LOOKUP with the saved settings as this thread's resolver state. */
static int lookup_with_snapshot(lookup_fn *lookup, const char *name, const char *service,
                                const struct addrinfo *hints, struct addrinfo **out_list)
{
    const struct __res_state own = _res;
    _res = snapshot.settings;
    _res.options |= RES_NORELOAD;
    int result = lookup(name, service, hints, out_list);
    /* A query allocates a copy of each IPv4 server address. The IPv6 ones belong to the snapshot. */
    for (size_t i = 0; i < MAXNS; i++) {
        if (_res._u._ext.nsaddrs[i] != snapshot.settings._u._ext.nsaddrs[i]) {
            free(_res._u._ext.nsaddrs[i]);
        }
    }
    _res = own;
    return result;
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's names are reserved */
int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                struct addrinfo **out_list)
{
    lookup_fn *lookup = (lookup_fn *)dlsym(RTLD_NEXT, "getaddrinfo");
    if (name == NULL || (hints != NULL && (hints->ai_flags & AI_NUMERICHOST) != 0)) {
        return lookup(name, service, hints, out_list);
    }
    if (snapshot.hosts_fd >= 0 && is_denied(_PATH_HOSTS)) {
        *out_list = find_in_hosts(lookup, name, service, hints);
        if (*out_list != NULL) {
            return 0;
        }
    }
    if (snapshot.has_settings && is_denied(_PATH_RESCONF)) {
        return lookup_with_snapshot(lookup, name, service, hints, out_list);
    }
    return lookup(name, service, hints, out_list);
}
