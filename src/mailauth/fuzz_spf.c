/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The input is lines: the sender, the HELO name, and then one DNS answer for each lookup, repeated in a cycle.
 * Every check ends once, within the lookup limits, and its texts are safe in a header field.
 */
#include "mailauth/spf.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The first record, ten terms with ten hosts each, the client's ten names, and the explanation. */
enum { LOOKUPS_MAX = 1 + 10 * 11 + 11 + 1 };

struct script {
    struct ph_resolver resolver;
    struct ph_bytes answers;
    struct ph_bytes rest;
    unsigned lookups;
    unsigned completions;
};

static void check(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void check_printable(const char *text)
{
    for (; *text != '\0'; text++) {
        check(*text >= ' ' && *text <= '~');
    }
}

static struct ph_bytes take_line(struct ph_bytes *rest)
{
    const struct ph_bytes line = ph_bytes_first(*rest, ph_bytes_find(*rest, '\n'));
    *rest = ph_bytes_from(*rest, line.len + 1);
    return line;
}

static void ask(struct ph_resolver *resolver, const struct ph_dns_question *question, ph_dns_done *done,
                void *ctx)
{
    struct script *script = (struct script *)resolver;
    check(++script->lookups <= LOOKUPS_MAX);
    check_printable(question->name);
    script->rest = script->rest.len > 0 ? script->rest : script->answers;
    struct ph_bytes record = ph_bytes_first(take_line(&script->rest), UINT8_MAX);
    struct ph_dns_answer answer = {.status = PH_DNS_NO_DOMAIN, .reason = "", .records = &record};
    uint8_t text[UINT8_MAX + 1] = {(uint8_t)record.len};
    if (record.len == 1) {
        answer.status = PH_DNS_FAILED;
    } else if (record.len > 1) {
        answer.status = PH_DNS_FOUND;
        answer.record_count = 1;
        memcpy(text + 1, record.ptr, record.len);
        record = question->type == PH_RR_TXT ? ph_bytes_of(text, record.len + 1) : record;
    }
    done(ctx, &answer);
}

static void on_done(void *ctx, const struct ph_spf_outcome *outcome)
{
    struct script *script = ctx;
    script->completions++;
    check_printable(outcome->domain);
    check_printable(outcome->reason);
    check_printable(outcome->explanation);
    check(strlen(outcome->explanation) <= (outcome->result == PH_SPF_FAIL ? PH_SPF_EXPLANATION_MAX : 0));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct ph_address clients[] = {
        {.ip = {[10] = 0xFF, 0xFF, 192, 0, 2, 1}},
        {.ip = {0x20, 0x01, 0x0D, 0xB8, [15] = 1}},
    };
    struct ph_bytes input = ph_bytes_of(data, size);
    char *sender = ph_bytes_dup(take_line(&input));
    char *helo = ph_bytes_dup(take_line(&input));
    for (size_t i = 0; i < sizeof clients / sizeof clients[0]; i++) {
        struct script script = {.resolver = {.ask = ask}, .answers = input};
        const struct ph_spf_request request = {.client = clients[i], .helo = helo, .sender = sender};
        ph_spf_check(&script.resolver, &request, on_done, &script);
        check(script.completions == 1);
    }
    free(sender);
    free(helo);
    return 0;
}
