/* SPDX-License-Identifier: Apache-2.0 */
/* SPDX-License-Identifier: Apache-2.0 */
#include "account/deputies.h"

#include <stdio.h>

#include "account/account_state.h"
#include "account/domain_settings.h"
#include "account/epoch.h"
#include "account/ids.h"
#include "base/rfc3339.h"

enum { TEXT_MAX = 100, DAY_MS = 24 * 3600 * 1000, TERM_PREFIX_BYTES = sizeof "u:" - 1 };

static bool parse_day(struct ph_bytes day, struct ph_deputy_access *access)
{
    char midnight[PH_RFC3339_BYTES];
    int64_t unix_ms = 0;
    if (day.len != sizeof access->last_day - 1) {
        return false;
    }
    memcpy(access->last_day, day.ptr, day.len);
    (void)snprintf(midnight, sizeof midnight, "%sT00:00:00Z", access->last_day);
    const bool is_valid = ph_rfc3339_parse(midnight, &unix_ms, NULL) && unix_ms >= 0;
    access->end_us = is_valid ? ((uint64_t)unix_ms + DAY_MS) * 1000 : 0;
    return is_valid;
}

bool ph_deputy_access_parse(struct ph_bytes text, struct ph_deputy_access *out_access)
{
    uint8_t words[TEXT_MAX];
    unsigned levels = 0;
    *out_access = (struct ph_deputy_access){.end_us = UINT64_MAX};
    if (text.len > sizeof words) {
        return false;
    }
    for (size_t i = 0; i < text.len; i++) {
        words[i] = text.ptr[i] == ',' ? (uint8_t)' ' : text.ptr[i];
    }
    for (struct ph_bytes rest = ph_bytes_trim(ph_bytes_of(words, text.len)); rest.len > 0;
         rest = ph_bytes_trim(rest)) {
        const struct ph_bytes word = ph_bytes_next_word(&rest);
        rest = ph_bytes_trim(rest);
        if (ph_bytes_ieq(word, PH_BYTES("read")) || ph_bytes_ieq(word, PH_BYTES("write"))) {
            out_access->may_write = ph_bytes_ieq(word, PH_BYTES("write"));
            levels++;
        } else if (ph_bytes_ieq(word, PH_BYTES("send-as"))) {
            out_access->may_send = true;
        } else if (!ph_bytes_ieq(word, PH_BYTES("until")) || out_access->last_day[0] != '\0' ||
                   !parse_day(ph_bytes_next_word(&rest), out_access)) {
            return false;
        }
    }
    return levels == 1;
}

const char *ph_deputy_access_format(const struct ph_deputy_access *access, struct ph_arena *arena)
{
    return ph_arena_printf(arena, "%s%s%s%s", access->may_write ? "write" : "read",
                           access->may_send ? " send-as" : "", access->last_day[0] != '\0' ? " until " : "",
                           access->last_day);
}

struct search {
    struct ph_arena *arena;
    uint64_t now_us;
    bool wants_deputies;
    struct ph_deputation *first;
};

static void take_rule(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct search *search = ctx;
    struct ph_deputation item = {.next = search->first};
    if (ph_deputy_access_parse(value, &item.access) && search->now_us < item.access.end_us) {
        const size_t tab = ph_bytes_find(name, '\t');
        const struct ph_bytes term =
            search->wants_deputies ? ph_bytes_from(name, tab + 1) : ph_bytes_first(name, tab);
        item.user = ph_id_stored(ph_arena_bytes(search->arena, ph_bytes_from(term, TERM_PREFIX_BYTES)));
        item.item =
            ph_bytes_str(ph_arena_printf(search->arena, "%s\t%s", ph_arena_strdup(search->arena, name),
                                         ph_arena_strdup(search->arena, value)));
        search->first = ph_arena_copy(search->arena, &item, sizeof item);
    }
}

static struct ph_deputation *find_others(struct ph_accounts *accounts, struct ph_id user, bool wants_deputies,
                                         struct ph_arena *arena)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    if (!ph_account_state_is_used(states, PH_RULE_DEPUTY)) {
        return NULL;
    }
    struct search search = {arena, ph_account_states_now_us(states), wants_deputies};
    const char *term = ph_arena_printf(arena, "u:%s", ph_arena_strdup(arena, user.text));
    (wants_deputies ? ph_account_state_each : ph_account_state_each_with_key)(
        states, PH_RULE_DEPUTY, ph_bytes_str(term), take_rule, &search);
    for (struct ph_deputation **link = &search.first; *link != NULL;) {
        struct ph_deputation *item = *link;
        if (ph_id_is_current(states, item->user) &&
            ph_epoch_allows(states, user, PH_RULE_DEPUTY, item->item) &&
            ph_epoch_allows(states, item->user, PH_RULE_DEPUTY, item->item) &&
            !ph_domains_are_apart(accounts, ph_id_address(states, item->user), ph_id_address(states, user))) {
            link = &item->next;
        } else {
            *link = item->next;
        }
    }
    return search.first;
}

struct ph_deputation *ph_deputations_of(struct ph_accounts *accounts, struct ph_id deputy,
                                        struct ph_arena *arena)
{
    return find_others(accounts, deputy, false, arena);
}

struct ph_deputation *ph_deputies_of(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena)
{
    return find_others(accounts, user, true, arena);
}

const struct ph_deputation *ph_deputation_find(const struct ph_deputation *list, struct ph_id user)
{
    while (list != NULL && !ph_id_eq(list->user, user)) {
        list = list->next;
    }
    return list;
}
