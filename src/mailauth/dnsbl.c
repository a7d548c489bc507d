/* SPDX-License-Identifier: Apache-2.0 */
#include "mailauth/dnsbl.h"

#include <stdatomic.h>

#include "base/local.h"
#include "base/mem.h"
#include "dns/rdata.h"
#include "mailauth/names.h"

enum { REASON_MAX = 200, ZONE_MAX = PH_DOMAIN_LEN_MAX - 64 /* leaves space for an IPv6 address */ };

/* The accepted values of each byte of an answer. */
struct filter {
    bool is_set;
    bool accepts[4][UINT8_MAX + 1];
};

/* The lookups in one list. They have their own arena, because several threads may complete queries. */
struct query {
    struct check *check;
    struct ph_dnsbl_answer *answer;
    struct ph_arena arena;
    struct filter filter;
    const char *name;
    size_t test;           /* the index in `test_entries` of the running lookup */
    bool lacks_test_entry; /* as many private lists do, so its listings still count */
};

struct check {
    struct ph_resolver *resolver;
    ph_dnsbl_done *done;
    void *ctx;
    atomic_size_t references;
    size_t count;
    struct ph_dnsbl_answer *answers;
    struct query queries[];
};

/* ---- The syntax of a list ---- */

static bool take(struct ph_bytes *rest, const char *prefix)
{
    if (!ph_bytes_starts(*rest, ph_bytes_str(prefix))) {
        return false;
    }
    *rest = ph_bytes_from(*rest, strlen(prefix));
    return true;
}

static bool take_byte_value(struct ph_bytes *rest, uint64_t *out_value)
{
    size_t len = 0;
    while (len < rest->len && rest->ptr[len] >= '0' && rest->ptr[len] <= '9') {
        len++;
    }
    const struct ph_bytes digits = ph_bytes_first(*rest, len);
    *rest = ph_bytes_from(*rest, len);
    return ph_bytes_to_u64(digits, out_value) && *out_value <= UINT8_MAX;
}

/* Takes "2" or "[2..4;10]" off *REST. */
static bool take_pattern(struct ph_bytes *rest, bool *accepts)
{
    const bool is_set = take(rest, "[");
    do {
        uint64_t first = 0;
        if (!take_byte_value(rest, &first)) {
            return false;
        }
        uint64_t last = first;
        if (is_set && take(rest, "..") && (!take_byte_value(rest, &last) || last < first)) {
            return false;
        }
        for (uint64_t value = first; value <= last; value++) {
            accepts[value] = true;
        }
    } while (is_set && take(rest, ";"));
    return !is_set || take(rest, "]");
}

/* Returns the zone, or NULL for a syntax error. FILTER is zeroed. */
static const char *parse_list(struct ph_bytes list, struct ph_arena *arena, struct filter *filter)
{
    const size_t equals = ph_bytes_find(list, '=');
    struct ph_bytes rest = ph_bytes_from(list, equals + 1);
    filter->is_set = equals < list.len;
    for (size_t i = 0; filter->is_set && i < 4; i++) {
        if ((i > 0 && !take(&rest, ".")) || !take_pattern(&rest, filter->accepts[i])) {
            return NULL;
        }
    }
    const char *zone = ph_domain_normalize(ph_bytes_first(list, equals), arena);
    return rest.len == 0 && zone != NULL && strlen(zone) <= ZONE_MAX ? zone : NULL;
}

int ph_dnsbl_validate(const char *list, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct filter filter = {0};
    const bool is_valid = parse_list(ph_bytes_str(list), &arena, &filter) != NULL;
    return is_valid ? PH_OK
                    : ph_fail(err, PH_EINVALID,
                              "\"%.80s\" is not a DNS blocklist; expected a zone with an optional filter, "
                              "such as bl.example.org or bl.example.org=127.0.0.[2..11]",
                              list);
}

/* ---- Lookups ---- */

static void release(struct check *check)
{
    if (atomic_fetch_sub(&check->references, 1) > 1) {
        return;
    }
    check->done(check->ctx, check->answers, check->count);
    for (size_t i = 0; i < check->count; i++) {
        ph_arena_fini(&check->queries[i].arena);
    }
    free(check->answers);
    free(check);
}

static void on_text(void *ctx, const struct ph_dns_answer *answer)
{
    struct query *query = ctx;
    struct ph_buf text = PH_BUF(PH_TXT_LEN_MAX);
    if (answer->record_count > 0 && ph_rdata_txt(answer->records[0], &text)) {
        query->answer->reason = ph_printable_copy(ph_buf_view(&text), REASON_MAX, &query->arena);
    }
    ph_buf_fini(&text);
    release(query->check);
}

/* An expired list may answer every query with a web server's address, and some lists refuse queries with 127.255.255.x. */
static bool is_listing(const uint8_t ip[4])
{
    return ip[0] == 127 && !(ip[1] == 255 && ip[2] == 255);
}

static const char *format_code(const uint8_t ip[4], struct ph_arena *arena)
{
    return ph_arena_printf(arena, "%d.%d.%d.%d", ip[0], ip[1], ip[2], ip[3]);
}

static enum ph_dnsbl_result classify(const struct filter *filter, const uint8_t ip[4])
{
    if (!is_listing(ip)) {
        return PH_DNSBL_FAILED;
    }
    for (size_t i = 0; filter->is_set && i < 4; i++) {
        if (!filter->accepts[i][ip[i]]) {
            return PH_DNSBL_NOT_LISTED;
        }
    }
    return PH_DNSBL_LISTED;
}

static void fail_test(struct query *query, const char *reason)
{
    query->answer->result = PH_DNSBL_FAILED;
    query->answer->has_failed_test = true;
    query->answer->reason = reason;
    release(query->check);
}

static void on_addresses(void *ctx, const struct ph_dns_answer *answer)
{
    struct query *query = ctx;
    struct ph_dnsbl_answer *out = query->answer;
    if (ph_dns_is_failure(answer)) {
        out->result = PH_DNSBL_FAILED;
        out->reason = ph_printable_copy(ph_bytes_str(answer->reason), REASON_MAX, &query->arena);
    }
    for (unsigned i = 0; i < answer->record_count; i++) {
        const uint8_t *ip = answer->records[i].ptr;
        const enum ph_dnsbl_result result =
            answer->records[i].len == 4 ? classify(&query->filter, ip) : PH_DNSBL_NOT_LISTED;
        if (result == PH_DNSBL_NOT_LISTED) {
            continue;
        }
        const char *code = format_code(ip, &query->arena);
        out->result = result;
        if (result == PH_DNSBL_LISTED) {
            out->code = code;
            out->reason = "";
            ph_resolver_find(query->check->resolver, query->name, PH_RR_TXT, on_text, query);
            return;
        }
        out->reason = ph_arena_printf(&query->arena, "the list answered %s, which is not a listing", code);
    }
    if (query->lacks_test_entry && out->result == PH_DNSBL_NOT_LISTED) {
        fail_test(query, "does not list the test address 127.0.0.2");
    } else {
        release(query->check);
    }
}

/* ---- Test entries ---- */

enum { TEST_ABSENT, TEST_PRESENT, TEST_PRESENT_IPV6 };

static const char *const test_entries[] = {
    [TEST_ABSENT] = "1.0.0.127",
    [TEST_PRESENT] = "2.0.0.127",
    [TEST_PRESENT_IPV6] = "2.0.0.0.0.0.f.7.f.f.f.f.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0",
};

static void on_test_entry(void *ctx, const struct ph_dns_answer *answer);

static void find_test_entry(struct query *query)
{
    const char *name =
        ph_arena_printf(&query->arena, "%s.%s", test_entries[query->test], query->answer->zone);
    ph_resolver_find(query->check->resolver, name, PH_RR_A, on_test_entry, query);
}

/* The filter does not apply, because a list need not give its test entry every code. */
static void on_test_entry(void *ctx, const struct ph_dns_answer *answer)
{
    struct query *query = ctx;
    if (ph_dns_is_failure(answer)) {
        on_addresses(query, answer);
        return;
    }
    bool is_listed = false;
    const uint8_t *other = NULL;
    for (unsigned i = 0; i < answer->record_count; i++) {
        if (answer->records[i].len == 4) {
            other = answer->records[i].ptr;
            is_listed = is_listed || is_listing(other);
        }
    }
    if (is_listed && query->test == TEST_ABSENT) {
        fail_test(query, "lists the test address 127.0.0.1, which no list may contain");
    } else if (is_listed) {
        ph_resolver_find(query->check->resolver, query->name, PH_RR_A, on_addresses, query);
    } else if (other != NULL && query->test != TEST_ABSENT) {
        fail_test(query,
                  ph_arena_printf(&query->arena, "answers %s for the test address, which is not a listing",
                                  format_code(other, &query->arena)));
    } else if (query->test == TEST_PRESENT_IPV6) {
        query->lacks_test_entry = true;
        ph_resolver_find(query->check->resolver, query->name, PH_RR_A, on_addresses, query);
    } else {
        query->test++;
        find_test_entry(query);
    }
}

/* ---- A check ---- */

static void start_query(struct query *query, const struct ph_address *client, const char *list)
{
    ph_arena_init(&query->arena, 512);
    const char *zone = parse_list(ph_bytes_str(list), &query->arena, &query->filter);
    *query->answer = (struct ph_dnsbl_answer){.zone = zone != NULL ? zone : "", .code = "", .reason = ""};
    if (zone == NULL) {
        query->answer->result = PH_DNSBL_FAILED;
        query->answer->reason = "invalid list";
        return;
    }
    if (client->family != PH_ADDRESS_IP) {
        return;
    }
    PH_LOCAL_BUF(name, PH_DOMAIN_LEN_MAX + 1);
    ph_domain_put_reversed_ip(client, &name);
    ph_buf_str(&name, zone);
    query->name = ph_arena_strdup(&query->arena, ph_buf_view(&name));
    atomic_fetch_add(&query->check->references, 1);
    find_test_entry(query);
}

void ph_dnsbl_check(struct ph_resolver *resolver, const struct ph_address *client, const char *const *lists,
                    size_t count, ph_dnsbl_done *done, void *ctx)
{
    struct check *check = ph_zalloc(sizeof *check + count * sizeof check->queries[0]);
    check->resolver = resolver;
    check->done = done;
    check->ctx = ctx;
    check->count = count;
    check->answers = ph_zalloc((count + 1) * sizeof *check->answers);
    atomic_init(&check->references, 1);
    for (size_t i = 0; i < count; i++) {
        check->queries[i].check = check;
        check->queries[i].answer = &check->answers[i];
        start_query(&check->queries[i], client, lists[i]);
    }
    release(check);
}
