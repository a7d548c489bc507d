/* SPDX-License-Identifier: Apache-2.0 */
/* Selects the identity to check (RFC 7208, sections 2.3, 2.4 and 4.3), and owns the state of a check. */
#include "base/mem.h"
#include "mailauth/names.h"
#include "mailauth/spf/evaluate.h"

struct check {
    struct ph_lookups lookups;
    struct ph_spf_macro_values values;
    struct ph_spf_outcome outcome;
    ph_spf_done *done;
    void *ctx;
};

const char *ph_spf_result_name(enum ph_spf_result result)
{
    static const char *const names[] = {
        [PH_SPF_NONE] = "none",           [PH_SPF_NEUTRAL] = "neutral",   [PH_SPF_PASS] = "pass",
        [PH_SPF_FAIL] = "fail",           [PH_SPF_SOFTFAIL] = "softfail", [PH_SPF_TEMPERROR] = "temperror",
        [PH_SPF_PERMERROR] = "permerror",
    };
    return names[result];
}

static void evaluate(void *ctx)
{
    struct check *check = ctx;
    ph_spf_evaluate(&check->lookups, &check->values, &check->outcome);
}

static void finish(void *ctx)
{
    struct check *check = ctx;
    check->done(check->ctx, &check->outcome);
    ph_lookups_fini(&check->lookups);
    free(check);
}

/* Returns the value of a local part, which may be a quoted string. */
static const char *unquote(struct ph_bytes local_part, struct ph_arena *arena)
{
    char *value = ph_arena_strdup(arena, local_part);
    if (local_part.len < 2 || value[0] != '"' || value[local_part.len - 1] != '"') {
        return value;
    }
    size_t len = 0;
    for (size_t i = 1; i + 1 < local_part.len; i++) {
        i += value[i] == '\\' && i + 2 < local_part.len ? 1 : 0;
        value[len++] = value[i];
    }
    value[len] = '\0';
    return value;
}

/* Returns NULL unless DOMAIN is a host name with several labels. A HELO argument may be a bare IPv4 address. */
static const char *checkable_domain(const char *domain, struct ph_arena *arena)
{
    const char *name = ph_domain_normalize(ph_bytes_str(domain), arena);
    const char *last_dot = name != NULL ? strrchr(name, '.') : NULL;
    return last_dot != NULL && last_dot[strspn(last_dot, ".0123456789")] != '\0' ? name : NULL;
}

/* Returns false if the identity has no valid domain. */
static bool set_identity(struct check *check, const char *sender)
{
    struct ph_arena *arena = &check->lookups.arena;
    struct ph_spf_macro_values *values = &check->values;
    check->outcome.is_helo = sender == NULL || sender[0] == '\0';
    const char *domain = check->outcome.is_helo ? values->helo : sender;
    const char *at = check->outcome.is_helo ? NULL : strrchr(sender, '@');
    values->local_part = "postmaster";
    if (at != NULL && at > sender) {
        values->local_part = unquote(ph_bytes_of(sender, (size_t)(at - sender)), arena);
    }
    values->sender_domain = checkable_domain(at != NULL ? at + 1 : domain, arena);
    if (values->sender_domain == NULL) {
        return false;
    }
    values->sender = ph_arena_printf(arena, "%s@%s", values->local_part, values->sender_domain);
    check->outcome.domain = values->sender_domain;
    return true;
}

void ph_spf_check(struct ph_resolver *resolver, const struct ph_spf_request *request, ph_spf_done *done,
                  void *ctx)
{
    struct check *check = ph_alloc(sizeof *check);
    *check = (struct check){
        .lookups = {.resolver = resolver, .evaluate = evaluate, .finish = finish, .ctx = check},
        .outcome = {.result = PH_SPF_NONE, .domain = "", .explanation = ""},
        .done = done,
        .ctx = ctx,
    };
    ph_lookups_init(&check->lookups, request->clock,
                    request->timeout_ms != 0 ? request->timeout_ms : PH_SPF_TIMEOUT_MS);
    struct ph_arena *arena = &check->lookups.arena;
    check->values = (struct ph_spf_macro_values){
        .client = request->client,
        .helo = ph_arena_strdup(arena, ph_bytes_str(request->helo)),
        .receiver =
            request->receiver != NULL ? ph_arena_strdup(arena, ph_bytes_str(request->receiver)) : "unknown",
        .now_seconds = ph_real_us(check->lookups.clock) / 1000000,
    };
    if (!set_identity(check, request->sender)) {
        check->outcome.reason = "not a fully qualified domain name";
        finish(check);
    } else if (request->client.family != PH_ADDRESS_IP) {
        check->outcome.reason = "the client has no IP address";
        finish(check);
    } else {
        ph_lookups_run(&check->lookups);
    }
}
