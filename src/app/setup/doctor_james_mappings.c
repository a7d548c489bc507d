/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The mappings in James's table `rrt` that Posthouse cannot apply, or applies differently.
 */
#include "app/setup/doctor_james.h"

#include <stdio.h>

#include "account/address.h"
#include "account/mapping/james_mappings.h"
#include "account/mapping/james_regex.h"

struct survey {
    struct ph_doctor_james *james;
    struct ph_arena arena; /* for the current row */
    json_t *domains;       /* the local domains, as keys */
    json_t *catch_alls;    /* by domain: whether "*@domain" has only aliases */
    json_t *aliased;       /* the domains that are an alias of another, as keys */
    bool has_catch_all;
    struct ph_doctor_james_tally outside;
    struct ph_doctor_james_tally unsupported;
    struct ph_doctor_james_tally foreign;
    struct ph_doctor_james_tally unlisted;
    struct ph_doctor_james_tally caught;
    struct ph_doctor_james_tally redirected;
};

static bool take_domain(json_t *row, void *ctx)
{
    struct survey *survey = ctx;
    json_object_set_new(survey->domains, ph_doctor_james_text(row, "domain"), json_true());
    return true;
}

static bool is_local(struct survey *survey, struct ph_bytes domain)
{
    return ph_domain_canonical(domain, &survey->arena, &domain, NULL) == PH_OK &&
           json_object_get(survey->domains, ph_arena_strdup(&survey->arena, domain)) != NULL;
}

/* Reports whether a mapping names an outside domain. A domain that a regex takes from the address counts as local. */
static bool leads_outside(struct survey *survey, enum ph_james_mapping_kind kind, struct ph_bytes value)
{
    struct ph_bytes local;
    struct ph_bytes domain = value;
    if (kind == PH_JAMES_MAPPING_REGEX) {
        value = ph_bytes_from(value, ph_bytes_find(value, ':'));
    }
    if (kind == PH_JAMES_MAPPING_ERROR ||
        (kind != PH_JAMES_MAPPING_DOMAIN && !ph_address_split(value, &local, &domain))) {
        return false;
    }
    return ph_bytes_find(domain, '$') == domain.len && !is_local(survey, domain);
}

static void check_mapping(struct survey *survey, const char *source, const char *stored)
{
    struct ph_bytes value;
    struct ph_bytes rewritten;
    const enum ph_james_mapping_kind kind = ph_james_mapping_parse(ph_bytes_str(stored), &value);
    if (kind == PH_JAMES_MAPPING_REGEX) {
        const int result =
            ph_james_regex_apply(value, ph_bytes_str(source), &survey->arena, &rewritten, NULL);
        if (result == PH_EINVALID || ph_bytes_starts(value, PH_BYTES("^$:"))) {
            return; /* it has no target in either server */
        }
        if (result == PH_EUNAVAILABLE) {
            ph_doctor_james_count(&survey->unsupported, source);
        }
    }
    if (leads_outside(survey, kind, value)) {
        ph_doctor_james_count(&survey->outside, source);
    }
    if (kind == PH_JAMES_MAPPING_ADDRESS || kind == PH_JAMES_MAPPING_REGEX ||
        kind == PH_JAMES_MAPPING_ERROR || ph_bytes_starts(ph_bytes_str(stored), PH_BYTES("domain:"))) {
        ph_doctor_james_count(&survey->unlisted, source);
    }
}

static bool take_mapping(json_t *row, void *ctx)
{
    struct survey *survey = ctx;
    const char *user = ph_doctor_james_text(row, "user");
    const char *domain = ph_doctor_james_text(row, "domain");
    const char *stored = ph_doctor_james_text(row, "mapping");
    ph_arena_reset(&survey->arena);
    const char *source = ph_arena_printf(&survey->arena, "%s@%s", user, domain);
    if (!is_local(survey, ph_bytes_str(domain))) {
        ph_doctor_james_count(&survey->foreign, source);
        return true;
    }
    if (strcmp(user, "*") == 0 && !json_is_false(json_object_get(survey->catch_alls, domain))) {
        const bool is_alias = ph_bytes_starts(ph_bytes_str(stored), PH_BYTES("alias:"));
        json_object_set_new(survey->catch_alls, domain, json_boolean(is_alias));
        survey->has_catch_all = survey->has_catch_all || is_alias;
    }
    if (strcmp(user, "*") == 0 && ph_bytes_starts(ph_bytes_str(stored), PH_BYTES("domainAlias:"))) {
        json_object_set_new(survey->aliased, domain, json_true());
    }
    check_mapping(survey, source, stored);
    return true;
}

static bool note_row(json_t *row, void *ctx)
{
    (void)row;
    *(bool *)ctx = true;
    return false;
}

/* Reports whether one SELECT of `rrt` finds a row, or fails. MAPPING may be NULL. */
static bool has_mapping(struct survey *survey, const char *user, const char *domain, const char *mapping)
{
    bool is_found = false;
    const struct ph_app_select select = {
        .table = "rrt",
        .columns = "mapping",
        .where = mapping == NULL ? "user = ? AND domain = ?" : "user = ? AND domain = ? AND mapping = ?",
        .values = {user, domain, mapping},
    };
    return !ph_doctor_james_read(survey->james, &select, note_row, &is_found) || is_found;
}

static bool take_user(json_t *row, void *ctx)
{
    struct survey *survey = ctx;
    const char *name = ph_doctor_james_text(row, "name");
    const char *at = strrchr(name, '@');
    const bool is_aliased = at != NULL && json_object_get(survey->aliased, at + 1) != NULL;
    if (at == NULL || !(is_aliased || json_is_true(json_object_get(survey->catch_alls, at + 1)))) {
        return true;
    }
    ph_arena_reset(&survey->arena);
    const char *local = ph_arena_printf(&survey->arena, "%.*s", (int)(at - name), name);
    if (!has_mapping(survey, local, at + 1, NULL) &&
        !has_mapping(survey, "*", at + 1, ph_arena_printf(&survey->arena, "alias:%s", name))) {
        ph_doctor_james_count(is_aliased ? &survey->redirected : &survey->caught, name);
    }
    return true;
}

static void advise(const struct survey *survey, const struct ph_doctor_james_tally *tally, const char *what,
                   const char *why, const char *remedy)
{
    char text[400];
    if (tally->count > 0) {
        snprintf(text, sizeof text, "%s: %zu (%s)", what, tally->count, tally->examples);
        ph_doctor_advise(survey->james->doctor, why, remedy, text);
    }
}

static void report(const struct survey *survey)
{
    struct ph_doctor *doctor = survey->james->doctor;
    if (survey->outside.count > 0 && doctor->config->root->outbound.mode == PH_CONFIG_OUTBOUND_OFF) {
        ph_doctor_wrong(doctor,
                        "Mail for these addresses is deferred with 451 4.3.5 until its sender gives up.",
                        "set outbound.mode to direct or relay; see docs/tasks/sending.md",
                        "mappings to outside addresses, while outbound.mode is off: %zu (%s)",
                        survey->outside.count, survey->outside.examples);
    }
    if (survey->unsupported.count > 0) {
        ph_doctor_wrong(doctor, "Mail for these addresses is deferred.",
                        "in James, rewrite the pattern without nested classes, && and \\p{java...}",
                        "regex mappings that Posthouse cannot evaluate: %zu (%s)", survey->unsupported.count,
                        survey->unsupported.examples);
    }
    advise(survey, &survey->caught, "users whose mail James gives to a catch-all alias",
           "Posthouse delivers their mail to their own mailboxes.",
           "to exempt them in James too, run posthouse alias remove and alias add for the catch-all");
    advise(
        survey, &survey->redirected, "users whose mail a domain alias sends to another domain",
        "James and Posthouse both redirect it, so these users do not get it.",
        "to keep a user's mail, replace the domain alias with aliases, or forward the user to their own address in James");
    advise(survey, &survey->foreign, "mappings whose source is not in a local domain",
           "Posthouse does not apply them.", "add the domain, or remove the mappings in James");
    advise(survey, &survey->unlisted, "address, domain, regex and error mappings",
           "Posthouse applies them to mail, but its commands and API neither list nor change them.",
           "change them through James's webadmin; replace them with aliases before you retire James");
}

void ph_doctor_james_mappings(struct ph_doctor_james *james)
{
    static const struct ph_app_select domains = {.table = "domains", .columns = "domain"};
    static const struct ph_app_select mappings = {.table = "rrt", .columns = "user, domain, mapping"};
    static const struct ph_app_select users = {.table = "user", .columns = "name"};
    struct survey survey = {
        .james = james, .domains = json_object(), .catch_alls = json_object(), .aliased = json_object()};
    ph_arena_init(&survey.arena, 0);
    if (ph_doctor_james_read(james, &domains, take_domain, &survey) &&
        ph_doctor_james_read(james, &mappings, take_mapping, &survey) &&
        ((!survey.has_catch_all && json_object_size(survey.aliased) == 0) ||
         ph_doctor_james_read(james, &users, take_user, &survey))) {
        report(&survey);
    }
    json_decref(survey.aliased);
    json_decref(survey.catch_alls);
    json_decref(survey.domains);
    ph_arena_fini(&survey.arena);
}
