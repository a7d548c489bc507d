/* SPDX-License-Identifier: Apache-2.0 */
/* Names a changed row in the terms of the commands that make it, for the operator and for the check of removals. */
#include "account/holds.h"
#include "admin/account/rule_types.h"
#include "admin/recovery/access_items.h"
#include "admin/recovery/settings-private.h"
#include "base/json.h"
#include "base/local.h"
#include "mailbox/acl/group_rights.h"
#include "mailbox/separator.h"
#include "store/account/directory_link.h"

static const char *text_of(const struct ph_comparison *s, struct ph_bytes bytes)
{
    return ph_arena_strdup(s->run->arena, bytes);
}

/* Returns the address that ID has in STATES, or else in the old store. */
static const char *address_in(const struct ph_comparison *s, struct ph_account_states *states,
                              struct ph_id id)
{
    if (ph_bytes_starts(id.text, PH_BYTES("@"))) {
        return text_of(s, ph_bytes_from(id.text, 1));
    }
    return text_of(s, ph_id_address(ph_id_is_current(states, id) ? states : s->run->states, id));
}

static const char *term_in(const struct ph_comparison *s, struct ph_account_states *states,
                           struct ph_bytes term)
{
    const struct ph_rule_job job = {s->run->recovery->old, s->run->arena, s->run->err};
    const struct ph_id id = ph_term_id(term);
    return ph_id_is_current(states, id) ? address_in(s, states, id) : text_of(s, ph_rule_name_of(&job, term));
}

/* Finds the names of ITEM as `dump` writes them. Unused ones are empty. */
static void find_names(const struct ph_comparison *s, struct ph_account_states *states,
                       const struct ph_difference *item, const char *out[PH_RULE_PARTS])
{
    const struct ph_bytes first = ph_bytes_first(item->name, ph_bytes_find(item->name, '\t'));
    const struct ph_bytes second = ph_bytes_from(item->name, first.len + 1);
    out[0] = ph_id_is_set(item->ids[0]) ? address_in(s, states, item->ids[0]) : "";
    out[1] = ph_id_is_set(item->ids[1]) ? address_in(s, states, item->ids[1]) : "";
    out[2] = "";
    if (item->kind->is_rule) {
        const bool has_value =
            ph_rule_type_of((enum ph_account_state)item->kind->id)->fields[PH_RULE_VALUE].name != NULL;
        out[0] = term_in(s, states, first);
        out[1] = term_in(s, states, second);
        out[2] = has_value ? term_in(s, states, item->row.at[2].bytes) : "";
    } else if (strcmp(item->table, "rrt") == 0) {
        const struct ph_bytes target = ph_reference_follow(states, item->name, s->run->arena);
        out[0] = ph_bytes_starts(item->ids[0].text, PH_BYTES("@")) ? text_of(s, item->ids[0].text) : out[0];
        out[1] = target.len > 0 ? text_of(s, target) : out[1];
    } else if (ph_difference_is(item, PH_RECORD_SHARES)) {
        out[2] =
            text_of(s, ph_mailbox_name_shown(item->row.at[2].bytes,
                                             ph_mailboxes_separator(s->run->old.mailboxes), s->run->arena));
    }
}

int ph_comparison_offer(struct ph_comparison *s, struct ph_difference *item)
{
    const struct ph_admin_peer *live = &s->run->recovery->live;
    const char *names[PH_RULE_PARTS];
    json_auto_t *answer = NULL;
    const bool is_noted = item->kind != NULL &&
                          (item->kind->is_rule || strcmp(item->table, "rrt") == 0 ||
                           strcmp(item->table, "domains") == 0 || ph_difference_is(item, PH_RECORD_USER) ||
                           (ph_difference_is(item, PH_RECORD_SHARES) && item->effect == PH_GRANTS));
    if (!is_noted) {
        return PH_OK;
    }
    find_names(s, s->live, item, names);
    /* A damaged store may have lost what shows its time. */
    const uint64_t as_of_us =
        s->run->recovery->lacks_settings && strcmp(item->table, "domains") == 0 ? 0 : s->as_of_us;
    json_t *arguments = json_pack("{s:s, s:I, s:b}", "kind", item->kind->name, "as_of", (json_int_t)as_of_us,
                                  "stored", item->is_in_live);
    static const char *const members[PH_RULE_PARTS] = {"subject", "key", "value"};
    for (size_t i = 0; i < PH_RULE_PARTS; i++) {
        if (names[i][0] != '\0') {
            json_object_set_new(arguments, members[i], ph_json_cstring(names[i]));
        }
    }
    PH_TRY(live->ask(live->ctx, "removals check", arguments, NULL, NULL, &answer, s->run->err));
    item->why = ph_recovery_text(s->run, answer, "reason");
    return PH_OK;
}

/* Returns NULL for bookkeeping. */
static const char *noun_of(const struct ph_comparison *s, const struct ph_difference *item)
{
    const struct ph_record_kind *kind = item->kind;
    if (strcmp(item->table, "outboundDkimKey") == 0) {
        return "DKIM key";
    }
    if (ph_access_of(kind)->noun != NULL) {
        return ph_access_of(kind)->noun;
    }
    switch (kind->id) {
    case PH_RECORD_DISPLAY_NAME: return "display name";
    case PH_RECORD_QUOTA: return "quota";
    case PH_RECORD_SUBSCRIPTIONS: return "subscription";
    case PH_RECORD_METADATA: return "metadata";
    default: return kind->is_rule ? ph_arena_printf(s->run->arena, "%s rule", kind->name) : kind->label;
    }
}

static const char *name_of(const struct ph_comparison *s, const struct ph_difference *item)
{
    struct ph_arena *arena = s->run->arena;
    const struct ph_value *at = item->row.at;
    const char *names[PH_RULE_PARTS];
    struct ph_bytes group;
    find_names(s, (ph_comparison_facts(s, item->ids[0]) & PH_IS_CLOSED) != 0 ? s->live : s->merged, item,
               names);
    switch (item->kind->id) {
    case PH_ACCOUNT_NAME: return address_in(s, s->live, item->ids[0]);
    case PH_ACCOUNT_BARRED: return text_of(s, item->name);
    case PH_DOMAIN_CUSTOMER:
        return ph_arena_printf(arena, "%s for %s", names[0],
                               text_of(s, ph_bytes_from(item->name, item->ids[0].text.len + 2)));
    case PH_ACCOUNT_LINK: return names[0];
    case PH_RECORD_TOKENS: return text_of(s, at[0].bytes);
    case PH_RECORD_QUOTA: return names[0][0] != '\0' ? names[0] : "all";
    case PH_RECORD_APP_PASSWORDS:
    case PH_RECORD_SUBSCRIPTIONS:
    case PH_RECORD_DOMAINS:
        return at[1].bytes.len == 0 ? names[0]
                                    : ph_arena_printf(arena, "%s of %s", text_of(s, at[1].bytes), names[0]);
    case PH_RECORD_SHARES:
        return ph_arena_printf(
            arena, "%s of %s with %s%s%s", names[2], names[0], item->effect == PH_RESTRICTS ? "-" : "",
            ph_acl_is_group(ph_bytes_from(at[4].bytes, item->effect == PH_RESTRICTS), &group) ? "group=" : "",
            names[1]);
    default:
        return names[1][0] == '\0'
                   ? names[0]
                   : ph_arena_printf(arena, "%s %s %s", names[0],
                                     strcmp(item->table, "rrt") == 0 ? "to" : "for", names[1]);
    }
}

void ph_comparison_report(struct ph_comparison *s, const struct ph_difference *item)
{
    const struct ph_recovery *recovery = s->run->recovery;
    const bool is_user = ph_difference_is(item, PH_RECORD_USER);
    const char *noun = item->by_old && !item->is_quiet && item->kind != NULL ? noun_of(s, item) : NULL;
    const unsigned facts = ph_comparison_facts(s, item->ids[0]);
    const bool is_in_directory = is_user && ph_bytes_eq(item->row.at[2].bytes, PH_DIRECTORY_ALG);
    /* The mail of a directory user finds their account by the entry. */
    if (noun == NULL || (is_in_directory && (facts & PH_IS_ELSEWHERE) != 0) ||
        (ph_difference_is(item, PH_DOMAIN_TENURE) &&
         (facts & (PH_IN_OLD | PH_IN_LIVE)) != (PH_IN_OLD | PH_IN_LIVE))) {
        return;
    }
    struct ph_recovery_change change = {noun,
                                        name_of(s, item),
                                        item->is_in_live ? "changed" : "added",
                                        item->is_kept,
                                        item->why,
                                        ph_difference_ends_access(item) ||
                                            (item->effect != 0 && item->is_put && item->is_in_live)};
    if (is_user && item->is_kept && !item->is_in_live) {
        recovery->user_added(recovery->ctx, change.name, is_in_directory);
        return;
    }
    if (ph_difference_is(item, PH_ACCOUNT_NAME)) {
        change.text = ph_arena_printf(s->run->arena, "renamed to %s", text_of(s, item->row.at[2].bytes));
        change.is_access = true;
    } else if (ph_difference_is(item, PH_DOMAIN_TENURE)) {
        change.text = "changed hands";
        change.is_access = true;
    } else if (ph_difference_is(item, PH_RECORD_SCRIPTS) || ph_difference_is(item, PH_RECORD_VACATION) ||
               ph_difference_is(item, PH_RECORD_METADATA)) {
        change.text = "changed"; /* each has several rows */
    } else if (!item->is_put) {
        change.text =
            (item->effect & PH_GRANTS) != 0 && !is_user && !ph_difference_is(item, PH_RECORD_DOMAINS)
                ? "revoked"
                : "removed";
        change.is_access |= (item->effect & PH_GRANTS) != 0;
    } else if (is_user && (facts & PH_IS_COMMON) != 0) {
        change.kind = "password";
        change.text = item->is_void ? "revoked; `posthouse user passwd` sets one" : "changed";
    } else if (is_user) {
        change.text = "added";
        change.is_access = false;
    } else if (ph_difference_is(item, PH_RULE_HOLD)) {
        const char *value = text_of(s, item->row.at[2].bytes);
        change.hold_id = text_of(s, ph_bytes_from(item->name, ph_bytes_find(item->name, '\t') + 1));
        change.hold_reason = strrchr(value, '\t') != NULL ? strrchr(value, '\t') + 1 : "";
    }
    ph_recovery_report(s->run, &change);
}
