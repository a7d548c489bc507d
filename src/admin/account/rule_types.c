/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/rule_types.h"

#include "account/address.h"
#include "account/deputies.h"
#include "account/directory/directory.h"
#include "account/domain_settings.h"
#include "account/mapping/holders.h"
#include "account/user_name.h"
#include "admin/core/operations-private.h"
#include "base/array.h"
#include "base/local.h"
#include "base/quantity.h"
#include "base/text/spelling.h"
#include "delivery/expand/recipient.h"
#include "delivery/language/choice.h"
#include "delivery/policy/retention.h"
#include "mailbox/name.h"
#include "mailbox/separator.h"
#include "mailbox/tree/uses.h"
#include "outbound/route/hop.h"

static const char *text_of(const struct ph_rule_job *job, struct ph_bytes text)
{
    return ph_arena_strdup(job->arena, text);
}

static bool has_byte(struct ph_bytes text, uint8_t byte)
{
    return ph_bytes_find(text, byte) < text.len;
}

/* Errors must stay UTF-8, so a long text is left out instead of cut. */
static const char *quoted(const struct ph_rule_job *job, struct ph_bytes text)
{
    enum { QUOTED_MAX = 80 };
    return text.len > QUOTED_MAX ? "a long text" : ph_arena_printf(job->arena, "\"%s\"", text_of(job, text));
}

/* ---- From text to name ---- */

static struct ph_bytes unwrap(struct ph_bytes text, uint8_t first, uint8_t last)
{
    return text.len > 2 && text.ptr[0] == first && text.ptr[text.len - 1] == last
               ? ph_bytes_of(text.ptr + 1, text.len - 2)
               : text;
}

static const struct ph_setting_info *find_setting(struct ph_bytes name)
{
    for (size_t i = 0; i < PH_SETTING_COUNT; i++) {
        if (ph_bytes_ieq(name, ph_bytes_str(ph_settings[i].name))) {
            return &ph_settings[i];
        }
    }
    return NULL;
}

static int spell_setting(const struct ph_rule_job *job, struct ph_bytes text, struct ph_rule_name *out_name)
{
    const struct ph_setting_info *setting = find_setting(text);
    if (setting != NULL) {
        *out_name = (struct ph_rule_name){PH_FORM_SETTING, .term = ph_bytes_str(setting->name)};
        return PH_OK;
    }
    const char *names = ph_settings[0].name;
    for (size_t i = 1; i < PH_SETTING_COUNT; i++) {
        names = ph_arena_printf(job->arena, "%s, %s", names, ph_settings[i].name);
    }
    return ph_fail(job->err, PH_EINVALID, "the settings are %s", names);
}

static int spell_mailboxes(const struct ph_rule_job *job, struct ph_bytes text, struct ph_rule_name *out_name)
{
    if (ph_bytes_starts(text, PH_BYTES("\\"))) {
        const unsigned use = ph_use_find(ph_bytes_from(text, 1));
        if (use == 0 || !ph_uses_are_possible(use)) {
            return ph_fail(
                job->err, PH_EINVALID,
                "the special uses are \\Archive, \\Drafts, \\Important, \\Junk, \\Sent and \\Trash");
        }
        text = ph_bytes_str(ph_arena_printf(job->arena, "\\%s", ph_use_name(use)));
    } else if (text.len > 1 && has_byte(text, '*')) {
        return ph_fail(job->err, PH_EINVALID, "there are no wildcards; a rule covers the mailbox's children");
    } else {
        text = ph_mailbox_name_stored(text, ph_mailboxes_separator(job->admin->mailboxes), job->arena);
        PH_TRY(ph_mailbox_name_canonical(text, job->arena, &text, job->err));
    }
    const char *term = ph_arena_printf(job->arena, PH_RETENTION_PREFIX "%s", text_of(job, text));
    *out_name = (struct ph_rule_name){PH_FORM_MAILBOXES, .term = ph_bytes_str(term)};
    return PH_OK;
}

/* "192.0.2" is a mistaken network, not a domain. */
static bool looks_like_network(const struct ph_rule_job *job, struct ph_bytes text)
{
    return !has_byte(text, '@') &&
           (has_byte(text, ':') || has_byte(text, '/') ||
            (text.len > 0 && strspn(text_of(job, text), "[0123456789.]") == text.len));
}

static int spell_network(const struct ph_rule_job *job, struct ph_bytes text, struct ph_rule_name *out_name)
{
    struct ph_network network = {0};
    const int result = ph_network_parse(text_of(job, unwrap(text, '[', ']')), &network, job->err);
    *out_name = (struct ph_rule_name){PH_FORM_NETWORK, .term = ph_term_network(&network, job->arena)};
    return result;
}

static int spell_address_or_domain(const struct ph_rule_job *job, struct ph_bytes text,
                                   struct ph_rule_name *out_name)
{
    struct ph_bytes local = {0};
    struct ph_bytes domain = text;
    struct ph_bytes address = {0};
    (void)ph_address_split(text, &local, &domain);
    const bool is_domain = local.len == 0 || ph_bytes_eq(local, PH_BYTES("*"));
    domain.len -= domain.len > 0 && domain.ptr[domain.len - 1] == '.' ? 1 : 0;
    if (ph_bytes_starts(domain, PH_BYTES("*.")) || ph_bytes_starts(domain, PH_BYTES("."))) {
        return ph_fail(job->err, PH_EINVALID,
                       "a domain has no wildcard; a sender rule for %s covers its subdomains too",
                       text_of(job, ph_bytes_from(domain, ph_bytes_find(domain, '.') + 1)));
    }
    int result = ph_address_canonical_in_envelope(
        ph_address_join(is_domain ? PH_BYTES("x") : local, domain, job->arena), job->arena, &address,
        job->err);
    result =
        result == PH_OK ? ph_address_respell(job->admin->accounts, &address, job->arena, job->err) : result;
    *out_name = is_domain ? (struct ph_rule_name){PH_FORM_DOMAIN, .term = ph_bytes_from(address, 1)}
                          : (struct ph_rule_name){PH_FORM_ADDRESS, .term = address};
    return result;
}

/* In a keyspace shared with James, a user's name may have no domain. */
static bool is_user_without_domain(const struct ph_rule_job *job, unsigned forms, struct ph_bytes text,
                                   struct ph_bytes *out_name)
{
    struct ph_id user;
    return (forms & (PH_FORM_USER | PH_FORM_ADDRESS)) == PH_FORM_USER && !has_byte(text, '@') &&
           ph_user_canonical(job->admin->accounts, text, job->arena, out_name, NULL) == PH_OK &&
           ph_user_find(job->admin->accounts, *out_name, job->arena, &user, NULL) == PH_OK;
}

bool ph_rule_names_eq(const struct ph_rule_field *field, struct ph_bytes a, struct ph_bytes b)
{
    if ((field->forms & PH_FORM_MAILBOXES) != 0) {
        return ph_unicode_eq(a, b);
    }
    /* The stored names of two accounts may differ only in case. */
    return (field->forms & PH_FORM_USER) == 0 && has_byte(a, '@') ? ph_address_eq(a, b) : ph_bytes_eq(a, b);
}

int ph_rule_spell(const struct ph_rule_job *job, const struct ph_rule_field *field, struct ph_bytes text,
                  struct ph_rule_name *out_name)
{
    const unsigned forms =
        field->forms | ((field->forms & (PH_FORM_USER | PH_FORM_GROUP)) != 0 ? PH_FORM_ADDRESS : 0);
    const struct ph_bytes bare = unwrap(ph_bytes_trim(text), '<', '>');
    int result = PH_OK;
    *out_name = (struct ph_rule_name){0};
    if ((forms & PH_FORM_SETTING) != 0) {
        result = spell_setting(job, bare, out_name);
    } else if ((forms & PH_FORM_MAILBOXES) != 0) {
        result = spell_mailboxes(job, text, out_name);
    } else if ((forms & PH_FORM_SITE) != 0 && ph_bytes_ieq(bare, PH_BYTES("all"))) {
        *out_name = (struct ph_rule_name){PH_FORM_SITE, .term = PH_BYTES(PH_RULE_SITE)};
    } else if (is_user_without_domain(job, field->forms, bare, &out_name->term)) {
        out_name->form = PH_FORM_ADDRESS;
    } else if (looks_like_network(job, bare)) {
        result = spell_network(job, bare, out_name);
    } else {
        result = spell_address_or_domain(job, bare, out_name);
    }
    out_name->text = ph_rule_name_of(job, out_name->term);
    const bool is_accepted = (forms & out_name->form) != 0 || out_name->form == 0;
    if (result == PH_OK && is_accepted) {
        return PH_OK;
    }
    const char *cause = is_accepted ? ph_arena_printf(job->arena, ": %s", job->err->text) : "";
    return ph_fail(job->err, PH_EINVALID, "expected %s, found %s%s", field->expected, quoted(job, text),
                   cause);
}

/* ---- From name to term ---- */

static int note_target(const struct ph_mapping *mapping, void *ctx)
{
    *(bool *)ctx |= mapping->type != PH_MAPPING_FORWARD;
    return PH_OK;
}

int ph_rule_check_group(const struct ph_rule_job *job, struct ph_bytes address)
{
    bool has_target = false;
    struct ph_bytes rows = {0};
    PH_TRY(ph_mapping_list(job->admin->accounts, address, note_target, &has_target, job->err));
    if (!has_target) {
        PH_TRY(ph_directory_targets(job->admin->accounts, address, job->arena, &rows, job->err));
    }
    return has_target || rows.len > 0
               ? PH_OK
               : ph_fail(job->err, PH_ENOTFOUND, "no such group: %s", text_of(job, address));
}

/* Returns PH_OK if the address or DOMAIN in TERM is in a local domain, PH_ENOTFOUND if not, or an error of the store. */
static int check_local(const struct ph_rule_job *job, struct ph_bytes term)
{
    const struct ph_bytes domain = ph_bytes_from(ph_term_domain(term), 1);
    const int result = ph_domain_check(job->admin->accounts, domain, job->err);
    return result == PH_ENOTFOUND || result == PH_EINVALID
               ? ph_fail(job->err, PH_ENOTFOUND, "%s is not a local domain", text_of(job, domain))
               : result;
}

static int check_conditions(const struct ph_rule_job *job, unsigned forms, const struct ph_rule_name *name)
{
    if ((forms & (PH_FORM_LOCAL | PH_FORM_OUTSIDE)) == 0 || !has_byte(name->term, '@')) {
        return PH_OK;
    }
    const int result = check_local(job, name->term);
    if ((forms & PH_FORM_OUTSIDE) == 0) {
        return result == PH_OK && (forms & PH_FORM_HAS_MEMBERS) != 0 ? ph_rule_check_group(job, name->term)
                                                                     : result;
    }
    if (result == PH_OK && ((forms & PH_FORM_APART) == 0 ||
                            !ph_domain_setting_is_used(job->admin->accounts, PH_DOMAIN_ISOLATION))) {
        return ph_fail(job->err, PH_EINVALID, "%s is local: expected an outside %sdomain",
                       text_of(job, name->text), (forms & PH_FORM_ADDRESS) != 0 ? "address or " : "");
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

/* No top-level domain starts with a digit, so this is a range or a part of an IP address. */
static bool ends_in_number(struct ph_bytes domain)
{
    const uint8_t *dot = memrchr(domain.ptr, '.', domain.len);
    return dot != NULL && dot + 1 < domain.ptr + domain.len && ph_ascii_is_digit(dot[1]);
}

int ph_rule_parse(const struct ph_rule_job *job, const struct ph_rule_field *field, struct ph_bytes text,
                  struct ph_bytes *out_term)
{
    struct ph_accounts *accounts = job->admin->accounts;
    struct ph_rule_name name;
    struct ph_id user = PH_NO_ID;
    int result = ph_rule_spell(job, field, text, &name);
    if (result == PH_OK && name.form == PH_FORM_DOMAIN && (field->forms & PH_FORM_NETWORK) != 0 &&
        ends_in_number(name.term)) {
        return ph_fail(
            job->err, PH_EINVALID,
            "%s: expected an IP address or a network, such as 198.51.100.0/28; ranges are not supported",
            quoted(job, text));
    }
    if (result == PH_OK && name.form == PH_FORM_ADDRESS && (field->forms & PH_FORM_DOMAIN) != 0 &&
        has_byte(name.term, '*') && ph_user_find(accounts, name.text, job->arena, &user, NULL) != PH_OK) {
        result = ph_fail(job->err, PH_EINVALID,
                         "%s: wildcards are not supported; give one address, or the domain %s for all of it",
                         quoted(job, text), text_of(job, ph_bytes_from(ph_term_domain(name.term), 1)));
    }
    result = result == PH_OK ? check_conditions(job, field->forms, &name) : result;
    *out_term = name.term;
    if (result != PH_OK || name.form != PH_FORM_ADDRESS || (field->forms & PH_FORM_FOREIGN) != 0) {
        return result;
    }
    result = (field->forms & PH_FORM_USER) != 0
                 ? ph_user_find(accounts, name.text, job->arena, &user, job->err)
                 : PH_ENOTFOUND;
    if (result == PH_OK) {
        *out_term = ph_term_account(user, job->arena);
    } else if (result == PH_ENOTFOUND && (field->forms & PH_FORM_GROUP) != 0) {
        *out_term = ph_term_group(ph_user_id(accounts, name.text), job->arena);
        result = ph_rule_check_group(job, name.text);
        result = result == PH_ENOTFOUND
                     ? ph_fail(job->err, result, "no such user or group: %s", text_of(job, name.text))
                     : result;
    } else if (result == PH_ENOTFOUND && (field->forms & PH_FORM_ADDRESS) != 0) {
        *out_term = ph_term_holder(ph_user_id(accounts, name.text), job->arena);
        result = PH_OK;
    }
    return result;
}

/* ---- Values ---- */

static int parse_word(const struct ph_rule_job *job, const char *name, const char *words,
                      struct ph_bytes text, struct ph_rule *rule)
{
    struct ph_bytes rest = ph_bytes_str(words);
    const char *choices = "";
    while ((rule->value = ph_bytes_next_word(&rest)).len > 0) {
        if (ph_bytes_ieq(rule->value, text)) {
            return PH_OK;
        }
        const char *separator = rest.len == 0 ? " or " : ", ";
        choices = ph_arena_printf(job->arena, "%s%s%s", choices, choices[0] == '\0' ? "" : separator,
                                  text_of(job, rule->value));
    }
    return ph_fail(job->err, PH_EINVALID, "%s: expected %s, found %s", name, choices, quoted(job, text));
}

static int parse_action(const struct ph_rule_job *job, struct ph_bytes text, struct ph_rule *rule)
{
    return parse_word(job, "action", "block allow " PH_SENDER_NOT_SPAM, text, rule);
}

static int parse_destination_action(const struct ph_rule_job *job, struct ph_bytes text, struct ph_rule *rule)
{
    return parse_word(job, "action", PH_DESTINATION_PAUSE " " PH_DESTINATION_SOFT_BOUNCE, text, rule);
}

static int parse_journal(const struct ph_rule_job *job, struct ph_bytes text, struct ph_rule *rule)
{
    static const struct ph_rule_field field = {NULL, PH_FORM_USER | PH_FORM_ADDRESS, "an address or none"};
    const struct ph_admin *admin = job->admin;
    rule->value = PH_BYTES("none");
    if (ph_bytes_ieq(text, rule->value)) {
        return PH_OK;
    }
    PH_TRY(ph_rule_parse(job, &field, text, &rule->value));
    const struct ph_bytes address = ph_rule_name_of(job, rule->value);
    if (ph_term_is_holder(rule->value)) {
        struct ph_bytes reference = {0};
        PH_TRY(ph_reference_find(admin->accounts, address, job->arena, &reference, job->err));
        rule->value = ph_term_reference(reference, job->arena);
    }
    const int result = check_local(job, address);
    if (result == PH_ENOTFOUND) {
        return ph_accounts_can_send(admin->accounts)
                   ? PH_OK
                   : ph_fail(job->err, PH_EDENIED, "a journal at an outside address needs outbound.mode");
    }
    return result == PH_OK && ph_recipient_is_missing(admin->accounts, admin->subaddress_separator, address)
               ? ph_fail(job->err, PH_ENOTFOUND, "%s does not exist", text_of(job, address))
               : result;
}

static int parse_language(const struct ph_rule_job *job, struct ph_bytes text, struct ph_rule *rule)
{
    struct ph_catalogs *catalogs = ph_deliveries_catalogs(job->admin->deliveries);
    struct ph_wording wording;
    char tag[PH_LANGUAGE_TAG_MAX];
    if (ph_language_tag(text, tag) && ph_catalogs_find(catalogs, text, &wording)) {
        rule->value = ph_arena_bytes(job->arena, ph_bytes_str(tag));
        return PH_OK;
    }
    json_auto_t *names = ph_catalogs_names(catalogs);
    const char *known = "";
    for (void *at = json_object_iter(names); at != NULL; at = json_object_iter_next(names, at)) {
        known = ph_arena_printf(job->arena, "%s%s%s", known, known[0] == '\0' ? "" : ", ",
                                json_object_iter_key(at));
    }
    return ph_fail(job->err, PH_EINVALID,
                   "language: expected one of %.120s, found %s; texts.catalogs adds others", known,
                   quoted(job, text));
}

static int parse_setting(const struct ph_rule_job *job, struct ph_bytes text, struct ph_rule *rule)
{
    const struct ph_setting_info *setting = find_setting(rule->key);
    uint64_t number = 0;
    if (setting->is_of_domain && !ph_bytes_starts(rule->subject, PH_BYTES("@"))) {
        return ph_fail(job->err, PH_EINVALID, "%s can be set only for a domain", setting->name);
    }
    if (strcmp(setting->values, PH_SETTING_ADDRESS) == 0) {
        return parse_journal(job, text, rule);
    }
    if (strcmp(setting->values, PH_SETTING_TAG) == 0) {
        return parse_language(job, text, rule);
    }
    if (strcmp(setting->values, PH_SETTING_NUMBER) != 0) {
        return parse_word(job, setting->name, setting->values, text, rule);
    }
    if (!ph_bytes_to_u64(text, &number) || number > INT32_MAX) {
        return ph_fail(job->err, PH_EINVALID, "%s: expected a number up to %d, or 0 for no limit, found %s",
                       setting->name, INT32_MAX, quoted(job, text));
    }
    rule->value = ph_bytes_str(ph_arena_printf(job->arena, "%u", (unsigned)number));
    return PH_OK;
}

static int parse_deputy_access(const struct ph_rule_job *job, struct ph_bytes text, struct ph_rule *rule)
{
    struct ph_deputy_access access;
    if (!ph_deputy_access_parse(text, &access)) {
        return ph_fail(
            job->err, PH_EINVALID,
            "expected read or write, and optionally send-as and a last day, as in \"write send-as until "
            "2026-12-24\", found %s",
            quoted(job, text));
    }
    rule->value = ph_bytes_str(ph_deputy_access_format(&access, job->arena));
    return PH_OK;
}

/* "expires" may stand alone, or follow the period after a space or a comma. */
static int parse_days(const struct ph_rule_job *job, struct ph_bytes text, struct ph_rule *rule)
{
    const struct ph_bytes word = PH_BYTES(PH_RETENTION_EXPIRES);
    const bool has_expires =
        text.len >= word.len && ph_bytes_ieq(ph_bytes_from(text, text.len - word.len), word);
    struct ph_bytes period = has_expires ? ph_bytes_trim(ph_bytes_first(text, text.len - word.len)) : text;
    uint64_t number = 0;
    period.len -= has_expires && period.len > 1 && period.ptr[period.len - 1] == ',' ? 1 : 0;
    const bool is_valid =
        ph_quantity_parse(period, "days", &number) == PH_QUANTITY_OK && number <= PH_RETENTION_DAYS_MAX;
    const unsigned days = is_valid ? (unsigned)number : 0;
    if (days == 0 && (has_expires ? period.len > 0 : !ph_bytes_ieq(text, PH_BYTES(PH_RETENTION_NEVER)))) {
        return ph_fail(
            job->err, PH_EINVALID,
            "expected a number of days from 1 to %d, a period such as 2w or 1y, or never, found %s; "
            "the Expires field is followed with expires, or with both as in 90,expires",
            PH_RETENTION_DAYS_MAX, quoted(job, text));
    }
    rule->value = ph_bytes_str(
        days > 0      ? ph_arena_printf(job->arena, "%u%s", days, has_expires ? " " PH_RETENTION_EXPIRES : "")
        : has_expires ? PH_RETENTION_EXPIRES
                      : PH_RETENTION_NEVER);
    return PH_OK;
}

static int parse_hop(const struct ph_rule_job *job, struct ph_bytes text, struct ph_rule *rule)
{
    struct ph_hop hop;
    PH_TRY(ph_hop_parse(text, &hop, job->err));
    PH_TRY(ph_hop_check_port(&hop, job->err));
    rule->value = ph_bytes_str(ph_hop_format(&hop, ph_arena_alloc(job->arena, PH_HOP_TEXT_MAX)));
    return PH_OK;
}

/* ---- The table ---- */

static bool is_block(const struct ph_rule *rule)
{
    return ph_bytes_eq(rule->value, PH_BYTES("block"));
}

/* The limits of a domain as a whole do not follow a user. */
static bool is_strict_setting(const struct ph_rule *rule)
{
    const struct ph_setting_info *setting = find_setting(rule->key);
    return setting != NULL && !setting->is_of_domain && !ph_policy_is_weakest(rule);
}

/* The route of a domain covers only its unknown users. */
static bool has_hop(const struct ph_rule *rule)
{
    return !ph_bytes_starts(rule->subject, PH_BYTES("@"));
}

enum {
    SCOPE = PH_FORM_USER | PH_FORM_DOMAIN | PH_FORM_SITE | PH_FORM_LOCAL,
    MEMBERS = PH_FORM_USER | PH_FORM_GROUP | PH_FORM_LOCAL,
    PATTERN = PH_FORM_ADDRESS | PH_FORM_DOMAIN,
    OUTSIDE = PATTERN | PH_FORM_OUTSIDE | PH_FORM_FOREIGN,
};
static const char A_SCOPE[] = "a user, a domain or all";
static const char A_PATTERN[] = "an address or a domain";

const struct ph_rule_type ph_rule_types[PH_RULE_TYPE_COUNT] = {
#define RECORD(...)
#define STATE(...)
#define RULE(id, letter, command, owner, what, ...) {command, id, __VA_ARGS__},
#include "account/records.def"
};

const struct ph_rule_type *ph_rule_type_of(enum ph_account_state kind)
{
    const struct ph_rule_type *type = ph_rule_types;
    while (type->kind != kind) {
        type++;
    }
    return type;
}

/* ---- From term to name ---- */

struct ph_bytes ph_rule_term(const struct ph_rule *rule, enum ph_rule_part part)
{
    const struct ph_bytes terms[PH_RULE_PARTS] = {rule->subject, rule->key, rule->value};
    return terms[part];
}

struct ph_bytes ph_rule_name_of(const struct ph_rule_job *job, struct ph_bytes term)
{
    if (ph_bytes_starts(term, PH_BYTES(PH_RETENTION_PREFIX))) {
        return ph_mailbox_name_shown(ph_bytes_from(term, strlen(PH_RETENTION_PREFIX)),
                                     ph_mailboxes_separator(job->admin->mailboxes), job->arena);
    }
    const struct ph_bytes name = ph_term_last_name(job->admin->accounts, term, job->arena);
    if (ph_bytes_eq(term, PH_BYTES(PH_RULE_SITE))) {
        return PH_BYTES("all");
    }
    return ph_bytes_starts(term, PH_BYTES("@")) ? ph_bytes_from(term, 1) : name;
}

/* No address changed hands at the time 0, so nothing has this id. */
struct ph_bytes ph_rule_removed_term(const struct ph_rule_job *job, struct ph_bytes name)
{
    return ph_bytes_str(ph_arena_printf(job->arena, "u:%s#0", text_of(job, name)));
}

bool ph_rule_is_removed(const struct ph_rule_job *job, struct ph_bytes term)
{
    return term.len > 0 && ph_term_name(job->admin->accounts, term, job->arena).len == 0;
}

bool ph_rule_has_ended(const struct ph_rule_job *job, const struct ph_rule *rule)
{
    return ph_term_is_holder(rule->subject) && ph_rule_is_removed(job, rule->subject);
}

struct row {
    const char *names[PH_RULE_PARTS];
    bool is_removed;
    bool is_held;
    enum ph_rule_author author;
};

static int compare_rows(const void *a, const void *b)
{
    int order = 0;
    for (unsigned part = 0; order == 0 && part < PH_RULE_PARTS; part++) {
        order = strcmp(((const struct row *)a)->names[part], ((const struct row *)b)->names[part]);
    }
    return order;
}

json_t *ph_rule_items(const struct ph_rule_job *job, const struct ph_rule_type *type,
                      const struct ph_rule *rules)
{
    PH_LOCAL_HEAP PH_ARRAY(struct row) rows = {0};
    json_t *items = json_array();
    for (; rules != NULL; rules = rules->next) {
        struct row row = {.author = rules->author,
                          .is_held = ph_rule_is_held(job->admin->accounts, type->kind, rules)};
        for (unsigned part = 0; part < PH_RULE_PARTS; part++) {
            row.names[part] = text_of(job, ph_rule_name_of(job, ph_rule_term(rules, part)));
            row.is_removed |= ph_rule_is_removed(job, ph_rule_term(rules, part));
        }
        if (!ph_rule_has_ended(job, rules) && !ph_rule_is_removed(job, ph_rule_owner(type->kind, rules))) {
            ph_array_push(&rows, row);
        }
    }
    if (rows.count > 0) {
        qsort(rows.items, rows.count, sizeof *rows.items, compare_rows);
    }
    for (size_t i = 0; i < rows.count; i++) {
        json_t *item = json_object();
        for (unsigned part = 0; part < PH_RULE_PARTS; part++) {
            if (type->fields[part].name != NULL) {
                json_object_set_new(item, type->fields[part].name,
                                    ph_op_string(ph_bytes_str(rows.items[i].names[part])));
            }
        }
        if (rows.items[i].is_removed || type->kind == PH_RULE_POSTER) {
            json_object_set_new(item, "state", json_string(rows.items[i].is_removed ? "removed" : "active"));
        } else if (rows.items[i].is_held) {
            json_object_set_new(item, "state", json_string("held"));
        }
        json_object_set_new(item, "author", json_string(ph_author_name(rows.items[i].author)));
        json_array_append_new(items, item);
    }
    return items;
}
