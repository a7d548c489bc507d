/* SPDX-License-Identifier: Apache-2.0 */
/* Restores the policy rules that belong to a domain, its addresses and its accounts. */
#include "admin/account/rule_types.h"
#include "admin/recovery/restore-private.h"
#include "base/json.h"
#include "base/local.h"

struct restoring {
    struct ph_restore *r;
    struct ph_rule_job job; /* of the backup */
    const struct ph_rule_type *type;
    const struct ph_rule *rule;
};

static const char *name_of(const struct restoring *s, struct ph_bytes term)
{
    return ph_arena_strdup(s->job.arena, ph_rule_name_of(&s->job, term));
}

static bool is_in_domain(const struct restoring *s)
{
    const struct ph_bytes owner = ph_rule_owner(s->type->kind, s->rule);
    const struct ph_bytes name = ph_term_name(s->job.admin->accounts, owner, s->job.arena);
    return ph_restore_is_in_domain(s->r, ph_arena_strdup(s->job.arena, name));
}

/* Returns the rule as its command lists it. NAMES has the name in the live store for each part that was followed. */
static const char *describe(const struct restoring *s, const char *const *names)
{
    const char *text = s->type->command;
    for (unsigned part = 0; part < PH_RULE_PARTS; part++) {
        if (s->type->fields[part].name != NULL) {
            text =
                ph_arena_printf(s->job.arena, "%s %s", text,
                                names[part] != NULL ? names[part] : name_of(s, ph_rule_term(s->rule, part)));
        }
    }
    return text;
}

/* Puts into *TERM the id that the live store has for NAME, an address of the backup which is ADDRESS there. An alias or a group that has
 * ended comes back with the id that is due. */
static int replace_id(const struct restoring *s, const char *name, const char *address, const char **term,
                      const char **out_reason)
{
    const struct ph_bytes stored = ph_bytes_str(*term);
    const struct ph_bytes reference = ph_term_id(stored).text;
    const struct ph_id id = ph_reference_id(reference, s->job.arena);
    const char *key = ph_json_text(json_object_get(s->r->accounts, name), "key");
    struct ph_restore_holder holder = {0};
    if (!ph_bytes_eq(id.text, reference)) { /* a journal with a subaddress */
        PH_TRY(ph_restore_locate(s->r, "key", ph_arena_strdup(s->job.arena, id.text), &holder));
        *out_reason =
            holder.address != NULL ? NULL : ph_arena_printf(s->job.arena, "%s was removed since", name);
    } else if (ph_id_is_set(id)) {
        PH_TRY(key == NULL ? ph_restore_locate(s->r, "user", address, &holder) : PH_OK);
        *term = ph_arena_printf(s->job.arena, "%.*s%s", (int)(stored.len - reference.len), *term,
                                key != NULL ? key : holder.due);
    }
    return PH_OK;
}

/* Sets *TERM to what means the same people in the live store, or *OUT_REASON if nothing does. */
static int follow_term(const struct restoring *s, enum ph_rule_part part, const char **term,
                       const char **out_name, const char **out_reason)
{
    const struct ph_bytes stored = ph_rule_term(s->rule, part);
    const char *name = name_of(s, stored);
    const bool is_hop = part == PH_RULE_VALUE && s->type->kind != PH_RULE_SETTING;
    struct ph_restore_party party = {0};
    if (ph_rule_is_removed(&s->job, stored)) {
        *out_reason = ph_arena_printf(s->job.arena, "%s was removed before the backup", name);
        return PH_OK;
    }
    if (is_hop || (s->type->fields[part].forms & PH_FORM_FOREIGN) != 0) {
        return PH_OK;
    }
    if (strchr(name, '@') == NULL) {
        return ph_bytes_starts(stored, PH_BYTES("@"))
                   ? ph_restore_check_link(s->r, s->r->domain, name, out_reason)
                   : PH_OK;
    }
    PH_TRY(ph_restore_follow(s->r, name, &party));
    if (party.is_unused && part == PH_RULE_SUBJECT) {
        return replace_id(s, name, name, term, out_reason);
    }
    PH_TRY(party.reason == NULL ? ph_restore_check_link(s->r, s->r->domain, party.address, &party.reason)
                                : PH_OK);
    *out_reason = party.reason;
    *out_name = party.reason == NULL ? party.address : NULL;
    return party.reason == NULL ? replace_id(s, name, party.address, term, out_reason) : PH_OK;
}

static void import(const struct restoring *s, const char *what, const char *const *terms, bool if_first)
{
    json_t *arguments =
        json_pack("{s:s, s:s, s:s, s:s, s:s, s:s, s:b, s:s}", "type", "rule", "domain", s->r->domain, "name",
                  s->type->command, "subject", terms[PH_RULE_SUBJECT], "key", terms[PH_RULE_KEY], "value",
                  terms[PH_RULE_VALUE], "if_first", if_first, "author", ph_author_name(s->rule->author));
    (void)ph_restore_import(s->r, &(struct ph_restore_change){s->r->domain, what, arguments, {0}});
}

/* A group without posters is open to all, so one whose posters are all gone gets a poster that matches no sender. */
static int restore_rule(const struct restoring *s, bool closes_groups)
{
    const char *terms[PH_RULE_PARTS] = {0};
    const char *names[PH_RULE_PARTS] = {0};
    const char *reason = NULL;
    unsigned part = 0;
    for (size_t i = 0; i < PH_RULE_PARTS; i++) {
        terms[i] = ph_arena_strdup(s->job.arena, ph_rule_term(s->rule, (enum ph_rule_part)i));
    }
    PH_TRY(ph_restore_check_tenure(s->r, s->r->domain, &reason));
    if (reason != NULL && closes_groups) {
        return PH_OK;
    }
    for (; reason == NULL && part < PH_RULE_PARTS; part++) {
        PH_TRY(follow_term(s, part, &terms[part], &names[part], &reason));
    }
    /* It may have been revoked, and the entries that kept mailboxes from the deputy are not restored. */
    if (s->type->kind == PH_RULE_DEPUTY && reason == NULL) {
        reason = "a restore adds no deputy; see `posthouse deputy list`";
    }
    if (closes_groups && reason != NULL && part - 1 == PH_RULE_KEY) {
        const struct ph_bytes nobody = ph_rule_removed_term(&s->job, ph_rule_name_of(&s->job, s->rule->key));
        terms[PH_RULE_KEY] = ph_arena_strdup(s->job.arena, nobody);
        import(s, ph_arena_printf(s->job.arena, "%s (removed)", describe(s, names)), terms, true);
    } else if (!closes_groups && reason == NULL) {
        import(s, describe(s, names), terms, false);
    } else if (!closes_groups && !ph_rule_is_removed(&s->job, s->rule->key)) {
        ph_restore_report_skipped(s->r, s->r->domain, describe(s, names), reason);
    }
    return PH_OK;
}

static int restore_kind(struct ph_restore *r, const struct ph_rule_type *type, bool closes_groups)
{
    struct restoring s = {r, {r->backup, &r->arena, r->err}, type, NULL};
    for (s.rule = ph_rules_of(r->backup->accounts, type->kind, PH_BYTES(""), &r->arena); s.rule != NULL;
         s.rule = s.rule->next) {
        PH_TRY(is_in_domain(&s) ? restore_rule(&s, closes_groups) : PH_OK);
    }
    return PH_OK;
}

int ph_restore_rules(struct ph_restore *r)
{
    for (size_t i = 0; i < PH_RULE_TYPE_COUNT; i++) {
        PH_TRY(restore_kind(r, &ph_rule_types[i], false));
    }
    return restore_kind(r, ph_rule_type_of(PH_RULE_POSTER), true);
}
