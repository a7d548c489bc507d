/* SPDX-License-Identifier: Apache-2.0 */
#include "account/login_list.h"

#include <stdio.h>

#include "base/buf.h"
#include "base/local.h"
#include "base/split.h"

enum { IPV6_CLIENT_BYTES = 8 };

static void free_entry(const struct ph_login_entry *entry)
{
    free((void *)entry->protocol.ptr);
    free((void *)entry->credential.ptr);
}

void ph_login_list_fini(struct ph_login_list *list)
{
    for (size_t i = 0; i < list->entries.count; i++) {
        free_entry(&list->entries.items[i]);
    }
    ph_array_fini(&list->entries);
}

/* ---- Adding ---- */

static bool has_prefix_of(const struct ph_address *one, const struct ph_address *other, size_t bytes)
{
    return one->family == other->family && memcmp(one->ip, other->ip, bytes) == 0;
}

static bool is_same_client(const struct ph_address *one, const struct ph_address *other)
{
    const bool is_ipv4 = ph_address_is_ipv4(one) || ph_address_is_ipv4(other);
    return has_prefix_of(one, other, is_ipv4 ? sizeof one->ip : IPV6_CLIENT_BYTES);
}

static bool is_same_entry(const struct ph_login_entry *one, const struct ph_login_entry *other)
{
    return has_prefix_of(&one->peer, &other->peer, sizeof one->peer.ip) &&
           ph_bytes_eq(one->protocol, other->protocol) && ph_bytes_eq(one->credential, other->credential);
}

static void drop_one(struct ph_login_list *list)
{
    const struct ph_login_entry *entries = list->entries.items;
    size_t chosen = 0;
    size_t most = 0;
    for (size_t i = 0; i < list->entries.count; i++) {
        size_t count = 1;
        for (size_t later = 0; later < i; later++) {
            count += is_same_client(&entries[i].peer, &entries[later].peer);
        }
        if (count >= most) {
            most = count;
            chosen = i;
        }
    }
    free_entry(&entries[chosen]);
    ph_array_remove(&list->entries, chosen, chosen + 1);
}

bool ph_login_list_add(struct ph_login_list *list, const struct ph_login_entry *entry)
{
    struct ph_login_entry merged = *entry;
    size_t at = 0;
    while (at < list->entries.count && !is_same_entry(&list->entries.items[at], entry)) {
        at++;
    }
    const bool is_new = at == list->entries.count;
    if (is_new) {
        merged.protocol = ph_bytes_of(ph_bytes_dup(entry->protocol), entry->protocol.len);
        merged.credential = ph_bytes_of(ph_bytes_dup(entry->credential), entry->credential.len);
        ph_array_push(&list->entries, merged);
    } else {
        merged = list->entries.items[at];
        merged.first_ms = entry->first_ms < merged.first_ms ? entry->first_ms : merged.first_ms;
        merged.last_ms = entry->last_ms > merged.last_ms ? entry->last_ms : merged.last_ms;
    }
    for (; at > 0 && list->entries.items[at - 1].last_ms < merged.last_ms; at--) {
        list->entries.items[at] = list->entries.items[at - 1];
    }
    list->entries.items[at] = merged;
    if (list->entries.count > PH_LOGIN_LIST_MAX) {
        drop_one(list);
    }
    return is_new;
}

/* ---- The stored form ---- */

struct ph_bytes ph_login_list_format(const struct ph_login_list *list, struct ph_arena *arena)
{
    PH_LOCAL_BUF(text, SIZE_MAX / 2);
    for (size_t i = 0; i < list->entries.count; i++) {
        const struct ph_login_entry *entry = &list->entries.items[i];
        char address[PH_ADDRESS_TEXT_MAX];
        ph_address_format_ip(&entry->peer, address);
        ph_buf_printf(&text, "%llu %llu %s ", (unsigned long long)entry->first_ms,
                      (unsigned long long)entry->last_ms, address);
        ph_buf_bytes(&text, entry->protocol);
        ph_buf_byte(&text, ' ');
        ph_buf_bytes(&text, entry->credential);
        ph_buf_byte(&text, '\n');
    }
    return ph_arena_bytes(arena, ph_buf_view(&text));
}

static struct ph_address parse_peer(struct ph_bytes word)
{
    struct ph_address peer = {.family = PH_ADDRESS_UNIX};
    struct ph_network network;
    char text[PH_ADDRESS_TEXT_MAX];
    (void)snprintf(text, sizeof text, "%.*s", (int)ph_bytes_first(word, sizeof text).len,
                   (const char *)word.ptr);
    if (ph_network_parse(text, &network, NULL) == PH_OK) {
        peer.family = PH_ADDRESS_IP;
        memcpy(peer.ip, network.ip, sizeof peer.ip);
    }
    return peer;
}

void ph_login_list_parse(struct ph_login_list *list, struct ph_bytes text, uint64_t since_ms)
{
    for (size_t i = 0; i < PH_LOGIN_LIST_MAX && text.len > 0; i++) {
        struct ph_bytes line = ph_bytes_split(&text, '\n');
        struct ph_login_entry entry = {0};
        const bool has_times = ph_bytes_to_u64(ph_bytes_split(&line, ' '), &entry.first_ms) &&
                               ph_bytes_to_u64(ph_bytes_split(&line, ' '), &entry.last_ms);
        const struct ph_bytes address = ph_bytes_split(&line, ' ');
        entry.protocol = ph_bytes_split(&line, ' ');
        entry.credential = line;
        if (has_times && entry.last_ms >= since_ms && entry.credential.len > 0) {
            entry.peer = parse_peer(address);
            (void)ph_login_list_add(list, &entry);
        }
    }
}
