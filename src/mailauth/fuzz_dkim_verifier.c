/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The input is a key record, a newline and a message. The results do not depend on how the message is split, and their
 * texts are safe in a header field.
 */
#include <stdlib.h>

#include "base/wait.h"
#include "mailauth/record.h"
#include "mailauth/verifier.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct one_record {
    struct ph_resolver resolver;
    struct ph_buf rdata;
};

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void ask(struct ph_resolver *resolver, const struct ph_dns_question *question, ph_dns_done *done,
                void *ctx)
{
    const struct ph_bytes rdata = ph_buf_view(&((struct one_record *)(void *)resolver)->rdata);
    require(strlen(question->name) <= PH_DKIM_NAME_MAX);
    done(ctx,
         &(struct ph_dns_answer){.status = PH_DNS_FOUND, .reason = "", .records = &rdata, .record_count = 1});
}

static void on_done(void *ctx)
{
    ph_wait_done(ctx, PH_OK);
}

static struct ph_dkim_check *verify(struct ph_dkim_verifier *verifier, struct ph_bytes message, size_t step)
{
    struct ph_dkim_check *check = ph_dkim_check_new(verifier, message.len);
    for (; message.len > 0; message = ph_bytes_from(message, step)) {
        ph_dkim_check_feed(check, ph_bytes_first(message, step));
    }
    struct ph_wait wait;
    ph_wait_init(&wait);
    ph_dkim_check_finish(check, on_done, &wait);
    ph_wait_end(&wait);
    return check;
}

static void require_safe(const struct ph_dkim_result *result)
{
    const char *const texts[] = {result->reason,   result->domain,    result->selector,
                                 result->identity, result->algorithm, result->signature};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        for (const char *at = texts[i]; *at != '\0'; at++) {
            require(*at >= ' ' && *at <= '~' && strchr("\"\\()", *at) == NULL);
        }
    }
    require(result->status != PH_DKIM_NONE && result->status != PH_DKIM_TEMPERROR);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct ph_bytes input = {data, size};
    const size_t record_len = ph_bytes_find(input, '\n');
    struct one_record dns = {.resolver.ask = ask, .rdata = PH_BUF(2 * size + 1)};
    for (struct ph_bytes rest = ph_bytes_first(input, record_len); rest.len > 0;) {
        const struct ph_bytes string = ph_bytes_first(rest, 255);
        ph_buf_byte(&dns.rdata, (uint8_t)string.len);
        ph_buf_bytes(&dns.rdata, string);
        rest = ph_bytes_from(rest, string.len);
    }
    struct ph_clock_manual time = {.real_us = UINT64_C(1800000000000000)};
    const struct ph_clock clock = ph_clock_from_manual(&time);
    struct ph_dkim_verifier *verifier = ph_dkim_verifier_new(&dns.resolver, &clock);
    const struct ph_bytes message = ph_bytes_from(input, record_len + 1);
    struct ph_dkim_check *whole = verify(verifier, message, message.len);
    struct ph_dkim_check *split = verify(verifier, message, size % 7 + 1);
    const struct ph_dkim_results one = ph_dkim_check_results(whole);
    const struct ph_dkim_results other = ph_dkim_check_results(split);
    require(one.count == other.count);
    for (unsigned i = 0; i < one.count; i++) {
        require(one.items[i].status == other.items[i].status &&
                strcmp(one.items[i].reason, other.items[i].reason) == 0);
        require_safe(&one.items[i]);
    }
    ph_dkim_check_free(&split);
    ph_dkim_check_free(&whole);
    ph_dkim_verifier_free(&verifier);
    ph_buf_fini(&dns.rdata);
    return 0;
}
