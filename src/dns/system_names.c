/* SPDX-License-Identifier: Apache-2.0 */
#include "dns/system_names.h"

#include <fcntl.h>
#include <resolv.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/mem.h"

enum { HOSTS_BYTES_MAX = 16 * 1024 * 1024, HOSTS_TTL_SECONDS = 10 };

struct ph_system_names {
    struct ph_resolver *resolver;
    const char *hosts_path;
    struct ph_buf saved_hosts;
    char search[MAXDNSRCH][PH_HOST_NAME_MAX];
    unsigned search_count;
};

struct search {
    struct ph_system_names *names;
    const char *name;
    enum ph_ip_versions versions;
    unsigned step; /* the name is tried once as it is, and once with each search domain */
    ph_addresses_done *done;
    void *ctx;
};

/* Reads the file, with spaces in place of tabs and carriage returns. */
static bool read_hosts(const char *path, struct ph_buf *out)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    char piece[4096];
    for (ssize_t len; !out->has_overflowed && (len = read(fd, piece, sizeof piece)) > 0;) {
        ph_buf_append(out, piece, (size_t)len);
    }
    close(fd);
    for (size_t i = 0; i < out->len; i++) {
        out->ptr[i] = out->ptr[i] == '\t' || out->ptr[i] == '\r' ? ' ' : out->ptr[i];
    }
    return true;
}

static void find_in_hosts(struct ph_bytes hosts, const char *name, enum ph_ip_versions versions,
                          struct ph_host_addresses *found)
{
    while (hosts.len > 0 && found->count < PH_HOST_ADDRESSES_MAX) {
        struct ph_bytes line = ph_bytes_first(hosts, ph_bytes_find(hosts, '\n'));
        hosts = ph_bytes_from(hosts, line.len + 1);
        line = ph_bytes_first(line, ph_bytes_find(line, '#'));
        const struct ph_bytes ip = ph_bytes_next_word(&line);
        struct ph_address *address = &found->list[found->count];
        if (ph_bytes_has_word(line, ph_bytes_of(name, strlen(name))) && ph_ip_parse(ip, address) &&
            ph_ip_versions_have(versions, address)) {
            found->count++;
        }
    }
}

static void on_addresses(void *ctx, const struct ph_host_addresses *addresses);

static void ask_next(struct search *search)
{
    const struct ph_system_names *names = search->names;
    /* Like libc with ndots:1, try a name with a dot as it is first, and a single label as it is last. */
    const unsigned index =
        strchr(search->name, '.') != NULL ? search->step + names->search_count : search->step;
    const unsigned domain = index % (names->search_count + 1);
    const bool is_bare = domain == names->search_count;
    char name[2 * PH_HOST_NAME_MAX];
    snprintf(name, sizeof name, "%s.%s", search->name, is_bare ? "" : names->search[domain]);
    search->step++;
    ph_addresses_find(names->resolver, &(struct ph_address_question){name, search->versions, true},
                      on_addresses, search);
}

static void on_addresses(void *ctx, const struct ph_host_addresses *addresses)
{
    struct search *search = ctx;
    const bool is_absent = addresses->status == PH_DNS_NO_DOMAIN || addresses->status == PH_DNS_NO_DATA;
    /* Resolvers in containers often fail a search domain that they do not serve. */
    const bool is_single_label = strchr(search->name, '.') == NULL;
    if (addresses->count == 0 && (is_absent || is_single_label) &&
        search->step <= search->names->search_count) {
        ask_next(search);
        return;
    }
    search->done(search->ctx, addresses);
    free(search);
}

void ph_system_names_find(struct ph_system_names *names, const char *name, enum ph_ip_versions versions,
                          ph_addresses_done *done, void *ctx)
{
    struct ph_host_addresses found = {.status = PH_DNS_FOUND, .ttl_seconds = HOSTS_TTL_SECONDS};
    struct ph_buf hosts = PH_BUF(HOSTS_BYTES_MAX);
    find_in_hosts(ph_buf_view(read_hosts(names->hosts_path, &hosts) ? &hosts : &names->saved_hosts), name,
                  versions, &found);
    ph_buf_fini(&hosts);
    if (found.count == 0) {
        find_in_hosts(PH_BYTES("127.0.0.1 localhost\n::1 localhost"), name, versions, &found);
    }
    if (found.count > 0) {
        done(ctx, &found);
        return;
    }
    struct search *search = ph_alloc(sizeof *search);
    *search = (struct search){.names = names, .name = name, .versions = versions, .done = done, .ctx = ctx};
    ask_next(search);
}

struct ph_system_names *ph_system_names_new(struct ph_resolver *resolver, const char *hosts_path)
{
    struct ph_system_names *names = ph_zalloc(sizeof *names);
    names->resolver = resolver;
    names->hosts_path = hosts_path;
    names->saved_hosts = PH_BUF(HOSTS_BYTES_MAX);
    (void)read_hosts(hosts_path, &names->saved_hosts);
    struct __res_state state = {0};
    if (res_ninit(&state) == 0) {
        for (unsigned i = 0; i < MAXDNSRCH && state.dnsrch[i] != NULL; i++) {
            struct ph_endpoint domain;
            if (ph_endpoint_parse(ph_bytes_str(state.dnsrch[i]), &domain)) {
                memcpy(names->search[names->search_count++], domain.host, sizeof domain.host);
            }
        }
        res_nclose(&state);
    }
    return names;
}

void ph_system_names_free(struct ph_system_names **names)
{
    if (*names != NULL) {
        ph_buf_fini(&(*names)->saved_hosts);
        free(*names);
        *names = NULL;
    }
}
