/* SPDX-License-Identifier: Apache-2.0 */
#include "dns/test_resolver.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/buf.h"
#include "base/mem.h"
#include "dns/endpoint.h"

struct entry {
    const char *name;
    enum ph_rr_type type;
    enum ph_dns_status status;
    const char *value;
    struct ph_bytes rdata;
};

struct stalled {
    ph_dns_done *done;
    void *ctx;
};

struct table {
    struct ph_resolver resolver;
    bool is_signed;
    atomic_uint count;
    struct ph_arena arena;
    PH_ARRAY(struct entry) entries;
    const char *stalled_name;
    PH_ARRAY(struct stalled) stalled;
};

static void put_name(struct ph_buf *rdata, struct ph_bytes name)
{
    while (name.len > 0 && name.ptr[0] != '.') {
        const size_t len = ph_bytes_find(name, '.');
        ph_buf_byte(rdata, (uint8_t)len);
        ph_buf_append(rdata, name.ptr, len);
        name = ph_bytes_from(name, len + 1);
    }
    ph_buf_byte(rdata, 0);
}

static void put_rdata(struct ph_buf *rdata, enum ph_rr_type type, struct ph_bytes value)
{
    struct ph_address address = {0};
    uint64_t preference = 0;
    if ((type == PH_RR_A || type == PH_RR_AAAA) && ph_ip_parse(value, &address)) {
        ph_buf_bytes(rdata,
                     ph_bytes_from(ph_bytes_of(address.ip, sizeof address.ip), type == PH_RR_A ? 12 : 0));
    } else if (type == PH_RR_MX && ph_bytes_to_u64(ph_bytes_next_word(&value), &preference)) {
        ph_buf_byte(rdata, (uint8_t)(preference >> 8U));
        ph_buf_byte(rdata, (uint8_t)preference);
        put_name(rdata, ph_bytes_next_word(&value));
    } else if (type == PH_RR_CNAME || type == PH_RR_PTR) {
        put_name(rdata, value);
    } else if (type == PH_RR_TXT) {
        do {
            const struct ph_bytes string = ph_bytes_first(value, UINT8_MAX);
            ph_buf_byte(rdata, (uint8_t)string.len);
            ph_buf_bytes(rdata, string);
            value = ph_bytes_from(value, string.len);
        } while (value.len > 0);
    } else {
        for (size_t i = 0; i + 1 < value.len; i += 2) {
            const char digits[] = {(char)value.ptr[i], (char)value.ptr[i + 1], '\0'};
            ph_buf_byte(rdata, (uint8_t)strtoul(digits, NULL, 16));
        }
    }
}

void ph_test_resolver_add(struct ph_resolver *resolver, const char *name, enum ph_rr_type type,
                          const char *value)
{
    struct table *table = (struct table *)resolver;
    struct ph_buf rdata = PH_BUF(4096);
    put_rdata(&rdata, type, ph_bytes_str(value));
    ph_array_push(&table->entries,
                  (struct entry){ph_arena_strdup(&table->arena, ph_bytes_str(name)), type, PH_DNS_FOUND,
                                 ph_arena_strdup(&table->arena, ph_bytes_str(value)),
                                 ph_arena_bytes(&table->arena, ph_buf_view(&rdata))});
    ph_buf_fini(&rdata);
}

void ph_test_resolver_fail(struct ph_resolver *resolver, const char *name, enum ph_rr_type type,
                           enum ph_dns_status status)
{
    struct table *table = (struct table *)resolver;
    ph_array_push(&table->entries, (struct entry){.name = ph_arena_strdup(&table->arena, ph_bytes_str(name)),
                                                  .type = type,
                                                  .status = status});
}

void ph_test_resolver_stall(struct ph_resolver *resolver, const char *name)
{
    struct table *table = (struct table *)resolver;
    table->stalled_name = ph_arena_strdup(&table->arena, ph_bytes_str(name));
}

unsigned ph_test_resolver_count(struct ph_resolver *resolver)
{
    return atomic_load(&((struct table *)resolver)->count);
}

static bool has_name(const struct entry *entry, const char *name)
{
    const size_t len = strlen(entry->name);
    return strncmp(entry->name, name, len) == 0 && (name[len] == '\0' || strcmp(name + len, ".") == 0);
}

static const char *alias_target(const struct table *table, const char *name)
{
    for (size_t i = 0; i < table->entries.count; i++) {
        if (table->entries.items[i].type == PH_RR_CNAME && has_name(&table->entries.items[i], name)) {
            return table->entries.items[i].value;
        }
    }
    return NULL;
}

static void ask(struct ph_resolver *resolver, const struct ph_dns_question *question, ph_dns_done *done,
                void *ctx)
{
    struct table *table = (struct table *)resolver;
    atomic_fetch_add(&table->count, 1);
    if (table->stalled_name != NULL && strcmp(table->stalled_name, question->name) == 0) {
        ph_array_push(&table->stalled, (struct stalled){done, ctx});
        return;
    }
    struct ph_bytes records[PH_DNS_ANSWER_RECORDS_MAX];
    struct ph_dns_answer answer = {
        .status = PH_DNS_NO_DOMAIN,
        .is_secure = table->is_signed,
        .ttl_seconds = PH_TEST_RESOLVER_TTL,
        .alias_target = question->type == PH_RR_CNAME ? NULL : alias_target(table, question->name),
        .reason = "",
        .records = records};
    for (size_t i = 0; i < table->entries.count && answer.record_count < PH_DNS_ANSWER_RECORDS_MAX; i++) {
        const struct entry *entry = &table->entries.items[i];
        if (!has_name(entry, answer.alias_target != NULL ? answer.alias_target : question->name)) {
            continue;
        }
        if (entry->type == question->type && entry->status != PH_DNS_FOUND) {
            done(ctx, &(struct ph_dns_answer){.status = entry->status, .reason = "injected failure"});
            return;
        }
        if (entry->type == question->type) {
            records[answer.record_count++] = entry->rdata;
        }
        answer.status = answer.record_count > 0 ? PH_DNS_FOUND : PH_DNS_NO_DATA;
    }
    done(ctx, &answer);
}

static void stop(struct ph_resolver *resolver)
{
    struct table *table = (struct table *)resolver;
    table->stalled_name = NULL;
    for (size_t i = 0; i < table->stalled.count; i++) {
        const struct stalled *stalled = &table->stalled.items[i];
        stalled->done(stalled->ctx, &(struct ph_dns_answer){.status = PH_DNS_FAILED, .reason = "stopped"});
    }
    ph_array_fini(&table->stalled);
}

static void destroy(struct ph_resolver *resolver)
{
    struct table *table = (struct table *)resolver;
    ph_array_fini(&table->entries);
    ph_arena_fini(&table->arena);
    free(table);
}

struct ph_resolver *ph_test_resolver_new(bool is_signed)
{
    struct table *table = ph_zalloc(sizeof *table);
    table->resolver = (struct ph_resolver){.ask = ask, .stop = stop, .destroy = destroy};
    table->is_signed = is_signed;
    ph_arena_init(&table->arena, 0);
    return &table->resolver;
}
