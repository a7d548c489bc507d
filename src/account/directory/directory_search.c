/* SPDX-License-Identifier: Apache-2.0 */
/* Filters, and the meaning of a user's attributes. */
#include <sodium.h>
#include <strings.h>

#include "account/address.h"
#include "account/directory/directory-private.h"
#include "base/local.h"
#include "base/problems.h"
#include "base/text/idna.h"
#include "directory/ldap_value.h"
#include "store/account/directory_link.h"

enum { FILTER_MAX = 256 * 1024, ALIAS_ROWS_MAX = 1024 * 1024, ID_MAX = 128 };
enum { ACCOUNT_DISABLE = 0x2, ACCOUNT_LOCKOUT = 0x10 }; /* of Active Directory's two control attributes */

static const char ACCOUNT_CONTROL[] = "userAccountControl";
static const char COMPUTED_CONTROL[] = "msDS-User-Account-Control-Computed";
static const char ACCOUNT_EXPIRES[] = "accountExpires";
static const char ACCOUNT_LOCK[] = "nsAccountLock";       /* 389 Directory Server and FreeIPA */
static const char LOCKED_TIME[] = "pwdAccountLockedTime"; /* slapo-ppolicy(5) */
static const char START_TIME[] = "pwdStartTime";
static const char END_TIME[] = "pwdEndTime";
static const char PRINCIPAL_EXPIRATION[] = "krbPrincipalExpiration"; /* FreeIPA */
static const char PROXY_ADDRESSES[] = "proxyAddresses";
static const char AMBIGUOUS[] = "several directory entries have the";

void ph_directory_add_target(struct ph_buf *rows, struct ph_bytes target)
{
    ph_buf_str(rows, "alias:");
    ph_buf_bytes(rows, target);
    ph_buf_byte(rows, '\0');
}

bool ph_directory_next_target(struct ph_bytes *rows, struct ph_bytes *out_target)
{
    const struct ph_bytes row = ph_bytes_first(*rows, ph_bytes_find(*rows, 0));
    *rows = ph_bytes_from(*rows, row.len + 1);
    *out_target = ph_bytes_from(row, sizeof "alias:" - 1);
    return row.len > 0;
}

int ph_directory_check_domain(const struct ph_directory_lookup *lookup, struct ph_bytes address)
{
    const struct ph_ldap_names *domains = &lookup->directory->options.domains;
    struct ph_bytes local = {0};
    struct ph_bytes domain = {0};
    const bool has_domain = ph_address_split(address, &local, &domain);
    bool is_listed = domains->count == 0;
    for (unsigned i = 0; i < domains->count && !is_listed; i++) {
        struct ph_bytes listed;
        is_listed =
            ph_domain_canonical(ph_bytes_str(domains->list[i]), lookup->arena, &listed, NULL) == PH_OK &&
            ph_bytes_eq(listed, domain);
    }
    return has_domain && is_listed
               ? ph_accounts_check_domain(lookup->directory->accounts, domain, lookup->err)
               : PH_ENOTFOUND;
}

/* ---- Filters ---- */

static void add_equality(struct ph_buf *filter, const char *attribute, const char *prefix,
                         struct ph_bytes value)
{
    ph_buf_printf(filter, "(%s=%s", attribute, prefix);
    ph_ldap_escape(value, filter);
    ph_buf_byte(filter, ')');
}

/* Returns ADDRESS with A-labels, which is how directories store internationalized domains. */
static struct ph_bytes with_ascii_domain(struct ph_bytes address, struct ph_arena *arena)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    return ph_address_split(address, &local, &domain) &&
                   ph_idna_to_ascii(domain, arena, &domain, NULL) == PH_OK
               ? ph_address_join(local, domain, arena)
               : address;
}

/* Adds an alternative for each spelling of ADDRESS in each of ATTRIBUTES. */
static void add_address(struct ph_buf *filter, struct ph_ldap_names attributes, struct ph_bytes address,
                        struct ph_arena *arena)
{
    const struct ph_bytes ascii = with_ascii_domain(address, arena);
    for (unsigned i = 0; i < attributes.count; i++) {
        const char *name = attributes.list[i];
        const char *prefix = strcasecmp(name, PROXY_ADDRESSES) == 0 ? "smtp:" : "";
        add_equality(filter, name, prefix, address);
        if (!ph_bytes_eq(ascii, address)) {
            add_equality(filter, name, prefix, ascii);
        }
    }
}

/* Starts a filter for the entries of KIND_FILTER that have ADDRESS in the mail attribute, or match what is added. */
static struct ph_buf begin_filter(const struct ph_directory_lookup *lookup, const char *kind_filter,
                                  struct ph_bytes address)
{
    struct ph_buf filter = PH_BUF(FILTER_MAX);
    ph_buf_printf(&filter, "(&%s(|", kind_filter);
    add_address(&filter, (struct ph_ldap_names){&lookup->directory->options.mail_attribute, 1}, address,
                lookup->arena);
    return filter;
}

/* Completes FILTER, searches with it and frees it. */
static int search(const struct ph_directory_lookup *lookup, struct ph_buf *filter,
                  struct ph_ldap_names attributes, struct ph_ldap_entry **out_entries)
{
    ph_buf_str(filter, "))");
    const struct ph_ldap_search request = {
        .filter = ph_buf_cstr(filter), .attributes = attributes, .is_expected = lookup->is_expected};
    const int result =
        filter->has_overflowed
            ? ph_fail(lookup->err, PH_EUNAVAILABLE, "the LDAP filter is too long")
            : ph_ldap_search(lookup->directory->client, &request, lookup->arena, out_entries, lookup->err);
    ph_buf_fini(filter);
    return result;
}

int ph_directory_search_address(const struct ph_directory_lookup *lookup, const char *kind_filter,
                                struct ph_bytes address, struct ph_ldap_names attributes,
                                struct ph_ldap_entry **out_entries)
{
    struct ph_buf filter = begin_filter(lookup, kind_filter, address);
    add_address(&filter, lookup->directory->options.alias_attributes, address, lookup->arena);
    return search(lookup, &filter, attributes, out_entries);
}

/* ---- Entries ---- */

struct ph_ldap_names ph_directory_user_attributes(const struct ph_directory_lookup *lookup,
                                                  struct ph_ldap_names more)
{
    const struct ph_ldap_options *options = &lookup->directory->options;
    const char *const wanted[] = {options->id_attribute,
                                  options->mail_attribute,
                                  options->name_attribute,
                                  options->quota_attribute,
                                  ACCOUNT_CONTROL,
                                  COMPUTED_CONTROL,
                                  ACCOUNT_EXPIRES,
                                  ACCOUNT_LOCK,
                                  LOCKED_TIME,
                                  START_TIME,
                                  END_TIME,
                                  PRINCIPAL_EXPIRATION,
                                  ph_ldap_uses_proxy_addresses(options) ? PROXY_ADDRESSES : ""};
    const char **list =
        (const char **)ph_arena_alloc(lookup->arena, sizeof wanted + (more.count * sizeof(char *)));
    unsigned count = 0;
    for (size_t i = 0; i < sizeof wanted / sizeof wanted[0]; i++) {
        if (wanted[i][0] != '\0') {
            list[count++] = wanted[i];
        }
    }
    for (unsigned i = 0; i < more.count; i++) {
        list[count++] = more.list[i];
    }
    return (struct ph_ldap_names){list, count};
}

static struct ph_ldap_names user_attributes(const struct ph_directory_lookup *lookup)
{
    return ph_directory_user_attributes(lookup, (struct ph_ldap_names){0});
}

struct ph_bytes ph_directory_first_value(const struct ph_ldap_entry *entry, const char *attribute)
{
    for (const struct ph_ldap_value *at = entry->values; at != NULL; at = at->next) {
        if (ph_bytes_ieq(at->attribute, ph_bytes_str(attribute))) {
            return at->value;
        }
    }
    return (struct ph_bytes){0};
}

static struct ph_bytes id_of(const struct ph_directory_lookup *lookup, const struct ph_ldap_entry *entry)
{
    const struct ph_bytes id = ph_directory_first_value(entry, lookup->directory->options.id_attribute);
    return id.len == 0 || id.len > ID_MAX ? PH_BYTES("") : ph_ldap_id_text(id, lookup->arena);
}

/* Reads VALUE if it is an address of the entry itself. Exchange marks the primary one of its proxy addresses with capitals. */
static bool read_own_address(const struct ph_directory_lookup *lookup, const struct ph_ldap_value *value,
                             bool has_mail, struct ph_bytes *out_address)
{
    const struct ph_bytes prefix = has_mail ? PH_BYTES("") : PH_BYTES("SMTP:");
    return ph_bytes_ieq(value->attribute, ph_bytes_str(has_mail ? lookup->directory->options.mail_attribute
                                                                : PROXY_ADDRESSES)) &&
           ph_bytes_starts(value->value, prefix) &&
           ph_address_canonical(ph_bytes_trim(ph_bytes_from(value->value, prefix.len)), lookup->arena,
                                out_address, NULL) == PH_OK;
}

/* For an entry that shows no address. The right to search an attribute does not include the right to read it. */
static int check_has_no_mail(const struct ph_directory_lookup *lookup, const struct ph_ldap_entry *entry)
{
    const struct ph_ldap_options *options = &lookup->directory->options;
    for (const struct ph_ldap_value *at = entry->values; at != NULL; at = at->next) {
        const struct ph_bytes name = ph_bytes_first(at->attribute, ph_bytes_find(at->attribute, ';'));
        if (ph_bytes_ieq(name, ph_bytes_str(options->mail_attribute))) {
            return PH_OK; /* readable, but empty or with an option */
        }
    }
    const struct ph_ldap_search request = {
        .dn = entry->dn,
        .filter = ph_arena_printf(lookup->arena, "(%s=*)", options->mail_attribute),
        .attributes = {&options->id_attribute, 1},
        .is_expected = true};
    struct ph_ldap_entry *match = NULL;
    PH_TRY(ph_ldap_search(lookup->directory->client, &request, lookup->arena, &match, lookup->err));
    return match == NULL
               ? PH_OK
               : ph_fail(
                     lookup->err, PH_EUNAVAILABLE,
                     "%.100s has no readable %.40s: check ldap.mail_attribute and the rights of ldap.bind_dn",
                     entry->dn, options->mail_attribute);
}

/* Returns an entry's canonical address: the name of its account, else the first in a served domain, else the first. Empty if it has
 * none. Values have no reliable order (RFC 4511 section 4.1.7), so among several the account keeps its name. */
static int address_of(const struct ph_directory_lookup *lookup, const struct ph_ldap_entry *entry,
                      struct ph_bytes *out_address)
{
    const bool has_mail = ph_directory_first_value(entry, lookup->directory->options.mail_attribute).len > 0;
    struct ph_id linked = {0};
    unsigned served = 0;
    int result = PH_OK;
    *out_address = (struct ph_bytes){0};
    for (const struct ph_ldap_value *at = entry->values;
         at != NULL && (result == PH_OK || result == PH_ENOTFOUND); at = at->next) {
        struct ph_bytes address;
        if (!read_own_address(lookup, at, has_mail, &address)) {
            continue;
        }
        result = ph_directory_check_domain(lookup, address);
        served += result == PH_OK ? 1 : 0;
        if (result == PH_OK && served == 2 && id_of(lookup, entry).len > 0) {
            result = ph_store_directory_link_get(lookup->directory->accounts->db, id_of(lookup, entry),
                                                 lookup->arena, &linked, lookup->err);
        }
        if (out_address->len == 0 ||
            (result == PH_OK &&
             (served == 1 || ph_id_eq(ph_user_id(lookup->directory->accounts, address), linked)))) {
            *out_address = address;
        }
    }
    if (!has_mail && out_address->len == 0) {
        return check_has_no_mail(lookup, entry);
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

static uint64_t number_of(const struct ph_ldap_entry *entry, const char *attribute)
{
    uint64_t number = 0;
    return ph_bytes_to_u64(ph_directory_first_value(entry, attribute), &number) ? number : 0;
}

/* Returns the time in ATTRIBUTE in Unix seconds, or MISSING. */
static int64_t time_of(const struct ph_ldap_entry *entry, const char *attribute, int64_t missing)
{
    int64_t seconds = 0;
    return ph_ldap_time_parse(ph_directory_first_value(entry, attribute), &seconds) ? seconds : missing;
}

/* Of ppolicy's locks only the permanent one counts: the entry does not tell when the others end. */
static bool is_disabled(const struct ph_directory_lookup *lookup, const struct ph_ldap_entry *entry)
{
    static const uint64_t SECONDS_FROM_1601_TO_1970 = UINT64_C(11644473600);
    const uint64_t expires_us = number_of(entry, ACCOUNT_EXPIRES) / 10;
    const int64_t now = ph_real_seconds(lookup->directory->options.clock);
    const int64_t principal_end = time_of(entry, PRINCIPAL_EXPIRATION, 0); /* the epoch means never */
    return now < time_of(entry, START_TIME, INT64_MIN) || now >= time_of(entry, END_TIME, INT64_MAX) ||
           (principal_end > 0 && now > principal_end) ||
           (number_of(entry, ACCOUNT_CONTROL) & ACCOUNT_DISABLE) != 0 ||
           (number_of(entry, COMPUTED_CONTROL) & ACCOUNT_LOCKOUT) != 0 ||
           (expires_us != 0 && expires_us <= ph_real_us(lookup->directory->options.clock) +
                                                 (SECONDS_FROM_1601_TO_1970 * 1000000)) ||
           ph_bytes_ieq(ph_directory_first_value(entry, ACCOUNT_LOCK), PH_BYTES("true")) ||
           ph_bytes_starts(ph_directory_first_value(entry, LOCKED_TIME), PH_BYTES("000001010000"));
}

static int read_user(const struct ph_directory_lookup *lookup, const struct ph_ldap_entry *entry,
                     struct ph_bytes address, struct ph_directory_user *out_user)
{
    const struct ph_ldap_options *options = &lookup->directory->options;
    const struct ph_bytes id = id_of(lookup, entry);
    if (id.len == 0) {
        return ph_fail(lookup->err, PH_EUNAVAILABLE,
                       "%.100s has no usable %.40s: check ldap.id_attribute and the rights of ldap.bind_dn",
                       entry->dn, options->id_attribute);
    }
    *out_user = (struct ph_directory_user){
        .id = id,
        .dn = ph_bytes_str(entry->dn),
        .address = address,
        .display_name = ph_directory_first_value(entry, options->name_attribute),
        .quota = ph_directory_first_value(entry, options->quota_attribute),
        .is_disabled = is_disabled(lookup, entry),
        .has_unknown_state =
            options->is_active_directory && ph_directory_first_value(entry, ACCOUNT_CONTROL).len == 0,
    };
    return PH_OK;
}

int ph_directory_check_dn(const struct ph_directory_lookup *lookup, const struct ph_directory_user *user)
{
    const struct ph_ldap_options *options = &lookup->directory->options;
    const struct ph_ldap_search request = {.dn = ph_arena_strdup(lookup->arena, user->dn),
                                           .filter = options->user_filter,
                                           .attributes = {&options->id_attribute, 1},
                                           .is_expected = true};
    struct ph_ldap_entry *entry = NULL;
    PH_TRY(ph_ldap_search(lookup->directory->client, &request, lookup->arena, &entry, lookup->err));
    return entry != NULL && ph_bytes_eq(id_of(lookup, entry), user->id) ? PH_OK : PH_ENOTFOUND;
}

/* A name can be ambiguous in one way and not in another. */
enum ambiguity { OF_ADDRESS, OF_LOGIN, OF_ID };

static const char *problem_subject(const struct ph_directory_lookup *lookup, struct ph_bytes name,
                                   enum ambiguity kind)
{
    static const char *const words[] = {[OF_ADDRESS] = "address", [OF_LOGIN] = "login", [OF_ID] = "id"};
    return ph_arena_printf(lookup->arena, "%s %s", words[kind], ph_arena_strdup(lookup->arena, name));
}

static int fail_ambiguous(const struct ph_directory_lookup *lookup, struct ph_bytes name, enum ambiguity kind)
{
    const char *what =
        kind == OF_ID ? ph_arena_printf(lookup->arena, "%.40s of", lookup->directory->options.id_attribute)
                      : "address or login name";
    const char *text = ph_arena_printf(lookup->arena, "%s %s %.120s: change all but one", AMBIGUOUS, what,
                                       ph_arena_strdup(lookup->arena, name));
    ph_log_event(lookup->directory->options.log, PH_LOG_WARNING, "ldap-ambiguous", "%s", text);
    ph_problem_raise(
        lookup->directory->options.log,
        &(struct ph_problem){PH_PROBLEM_LDAP_AMBIGUOUS, text, problem_subject(lookup, name, kind)});
    return ph_fail(lookup->err, PH_EUNAVAILABLE, "%s", text);
}

/* Ends the problem of NAME if RESULT, which it returns, is a success. */
static int note_lookup(const struct ph_directory_lookup *lookup, struct ph_bytes name, enum ambiguity kind,
                       int result)
{
    if (result == PH_OK) {
        ph_problem_clear(lookup->directory->options.log, PH_PROBLEM_LDAP_AMBIGUOUS,
                         problem_subject(lookup, name, kind));
    }
    return result;
}

bool ph_directory_is_ambiguity(const struct ph_error *err)
{
    return err != NULL && err->code == PH_EUNAVAILABLE &&
           ph_bytes_starts(ph_bytes_str(err->text), ph_bytes_str(AMBIGUOUS));
}

/* Reports whether the address of USER now reaches another entry. USER's entry may be outside the base DN or the filter. */
static int has_successor(const struct ph_directory_lookup *lookup, const struct ph_directory_user *user,
                         bool *out_has)
{
    struct ph_stored_account account = {0};
    struct ph_ldap_entry *entries = NULL;
    bool is_listed = false;
    bool has_rival = false;
    PH_TRY(ph_directory_stored(lookup, user->address, &account));
    PH_TRY(ph_directory_search_address(lookup, lookup->directory->options.user_filter, user->address,
                                       user_attributes(lookup), &entries));
    for (const struct ph_ldap_entry *entry = entries; entry != NULL; entry = entry->next) {
        const bool is_own = ph_bytes_eq(id_of(lookup, entry), user->id);
        struct ph_bytes address;
        PH_TRY(address_of(lookup, entry, &address));
        is_listed = is_listed || is_own;
        has_rival = has_rival || (!is_own && ph_bytes_eq(address, user->address));
    }
    *out_has = is_listed ? has_rival && !ph_bytes_eq(account.id, user->id) : entries != NULL;
    return PH_OK;
}

int ph_directory_add_user(const struct ph_directory_lookup *lookup, const struct ph_directory_user *user,
                          struct ph_buf *rows)
{
    bool is_replaced = false;
    struct ph_id linked = {0};
    /* An enabled entry without an account, such as a contact or an administrator's second entry, stands for its address. */
    if (user->address.len > 0 && user->id.len > 0) {
        PH_TRY(ph_store_directory_link_get(lookup->directory->accounts->db, user->id, lookup->arena, &linked,
                                           lookup->err));
    }
    struct ph_accounts *accounts = lookup->directory->accounts;
    if (ph_id_is_set(linked) &&
        (accounts->is_shared_with_james || !ph_id_eq(linked, ph_user_id(accounts, user->address)))) {
        PH_TRY(ph_directory_is_local(lookup, user->address, &is_replaced));
    }
    if (!is_replaced && (user->is_disabled || ph_id_is_set(linked)) && user->address.len > 0) {
        const int result = ph_directory_check_domain(lookup, user->address);
        PH_TRY(result == PH_OK          ? has_successor(lookup, user, &is_replaced)
               : result == PH_ENOTFOUND ? PH_OK
                                        : result);
    }
    if (is_replaced) {
        ph_log_event(
            lookup->directory->options.log, PH_LOG_WARNING, "ldap-ambiguous",
            "%.120s is %s and another entry or a local name has its address %.120s, so its groups and aliases skip it",
            ph_arena_strdup(lookup->arena, user->dn), user->is_disabled ? "disabled" : "a former user",
            ph_arena_strdup(lookup->arena, user->address));
    } else if (user->address.len > 0) {
        ph_directory_add_target(rows, user->address);
    }
    return PH_OK;
}

int ph_directory_add_entry(const struct ph_directory_lookup *lookup, const struct ph_ldap_entry *entry,
                           struct ph_buf *rows)
{
    struct ph_directory_user user = {
        .id = id_of(lookup, entry), .dn = ph_bytes_str(entry->dn), .is_disabled = is_disabled(lookup, entry)};
    PH_TRY(address_of(lookup, entry, &user.address));
    return ph_directory_add_user(lookup, &user, rows);
}

/* The entries whose own address is one and the same. */
struct claims {
    struct ph_directory_user holder; /* the one that has the account, if any */
    struct ph_directory_user best;   /* an enabled one if there is any */
    unsigned count;
    unsigned enabled;
};

/* An account is never taken from an entry that still has the address. Nor does a disabled one get an enabled one's mail.
 * A login does get the disabled one, so that its sessions end. */
static int settle(const struct ph_directory_lookup *lookup, const struct claims *claims, bool is_login,
                  struct ph_directory_user *out_user)
{
    const bool has_holder = claims->holder.id.len > 0;
    if (has_holder ? claims->holder.is_disabled && claims->enabled > 0 && !is_login
                   : claims->count > 1 && claims->enabled != 1) {
        return fail_ambiguous(lookup, claims->best.address, is_login ? OF_LOGIN : OF_ADDRESS);
    }
    *out_user = has_holder ? claims->holder : claims->best;
    return PH_OK;
}

/* Reads the one of ENTRIES that owns ADDRESS. Unless OTHERS is NULL, it gets the addresses of those that have another own address. */
static int pick_owner(const struct ph_directory_lookup *lookup, const struct ph_ldap_entry *entries,
                      struct ph_bytes address, struct ph_directory_user *out_user, struct ph_buf *others)
{
    struct ph_stored_account account = {0};
    struct claims claims = {0};
    int result =
        entries != NULL && entries->next != NULL ? ph_directory_stored(lookup, address, &account) : PH_OK;
    *out_user = (struct ph_directory_user){0};
    for (const struct ph_ldap_entry *entry = entries; entry != NULL && result == PH_OK; entry = entry->next) {
        struct ph_directory_user user = {0};
        struct ph_bytes own;
        result = address_of(lookup, entry, &own);
        if (result == PH_OK && ph_bytes_eq(own, address)) {
            result = read_user(lookup, entry, own, &user);
            claims.holder = ph_bytes_eq(user.id, account.id) ? user : claims.holder;
            claims.best = claims.enabled == 0 ? user : claims.best;
            claims.count++;
            claims.enabled += user.is_disabled ? 0 : 1;
        } else if (result == PH_OK && own.len > 0 && others != NULL) {
            result = ph_directory_add_entry(lookup, entry, others);
        }
    }
    return result == PH_OK ? settle(lookup, &claims, others == NULL, out_user) : result;
}

static int search_id(const struct ph_directory_lookup *lookup, struct ph_bytes id,
                     struct ph_ldap_entry **out_entries)
{
    const struct ph_ldap_options *options = &lookup->directory->options;
    struct ph_buf filter = PH_BUF(FILTER_MAX);
    uint8_t binary[ID_MAX];
    size_t len = 0;
    ph_buf_printf(&filter, "(&%s(|", options->user_filter);
    add_equality(&filter, options->id_attribute, "", id);
    if (sodium_hex2bin(binary, sizeof binary, (const char *)id.ptr, id.len, NULL, &len, NULL) == 0) {
        ph_buf_printf(&filter, "(%s=", options->id_attribute);
        for (size_t i = 0; i < len; i++) {
            ph_buf_printf(&filter, "\\%02x", binary[i]);
        }
        ph_buf_byte(&filter, ')');
    }
    return search(lookup, &filter, user_attributes(lookup), out_entries);
}

int ph_directory_check_id(const struct ph_directory_lookup *lookup, const struct ph_directory_user *user,
                          bool has_account)
{
    struct ph_ldap_entry *entries = NULL;
    unsigned count = 0;
    PH_TRY(has_account ? search_id(lookup, user->id, &entries) : PH_OK);
    for (const struct ph_ldap_entry *entry = entries; entry != NULL; entry = entry->next) {
        count += ph_bytes_eq(id_of(lookup, entry), user->id) ? 1 : 0;
    }
    return count > 1 ? fail_ambiguous(lookup, user->address, OF_ID)
                     : note_lookup(lookup, user->address, OF_ID, PH_OK);
}

int ph_directory_find_id(const struct ph_directory_lookup *lookup, struct ph_bytes id,
                         struct ph_directory_user *out_user)
{
    struct ph_ldap_entry *entry = NULL;
    struct ph_bytes address = {0};
    *out_user = (struct ph_directory_user){0};
    PH_TRY(search_id(lookup, id, &entry));
    if (entry != NULL && ph_bytes_eq(id_of(lookup, entry), id)) {
        PH_TRY(address_of(lookup, entry, &address));
    }
    return address.len > 0 ? read_user(lookup, entry, address, out_user) : PH_OK;
}

int ph_directory_find_address(const struct ph_directory_lookup *lookup, struct ph_bytes address,
                              struct ph_directory_user *out_user, struct ph_bytes *out_targets)
{
    struct ph_ldap_entry *entries = NULL;
    PH_LOCAL_BUF(others, ALIAS_ROWS_MAX); /* holds as many addresses as a search returns */
    *out_user = (struct ph_directory_user){0};
    int result = ph_directory_search_address(lookup, lookup->directory->options.user_filter, address,
                                             user_attributes(lookup), &entries);
    if (result == PH_OK) {
        result = pick_owner(lookup, entries, address, out_user, &others);
    }
    *out_targets = ph_arena_bytes(lookup->arena, out_user->id.len > 0 ? PH_BYTES("") : ph_buf_view(&others));
    return note_lookup(lookup, address, OF_ADDRESS, result);
}

int ph_directory_find_login(const struct ph_directory_lookup *lookup, struct ph_bytes name,
                            struct ph_directory_user *out_user)
{
    const struct ph_ldap_options *options = &lookup->directory->options;
    struct ph_ldap_entry *entries = NULL;
    struct ph_bytes local = {0};
    struct ph_bytes domain = {0};
    struct ph_bytes address = {0};
    /* A login name without a domain has been given the default domain by now. */
    const bool has_default_domain =
        ph_address_split(name, &local, &domain) &&
        ph_bytes_eq(domain, ph_bytes_str(lookup->directory->accounts->default_domain));
    struct ph_buf filter = begin_filter(lookup, options->user_filter, name);
    add_address(&filter, options->login_attributes, name, lookup->arena);
    if (ph_ldap_uses_proxy_addresses(options)) {
        ph_buf_printf(&filter, "(&(!(%s=*))", options->mail_attribute);
        add_equality(&filter, PROXY_ADDRESSES, "smtp:", name);
        ph_buf_byte(&filter, ')');
    }
    if (has_default_domain) {
        add_address(&filter, options->login_attributes, local, lookup->arena);
    }
    *out_user = (struct ph_directory_user){0};
    int result = search(lookup, &filter, user_attributes(lookup), &entries);
    if (result == PH_OK) {
        result = pick_owner(lookup, entries, name, out_user, NULL);
    }
    if (result != PH_OK || out_user->id.len > 0 || entries == NULL) {
        return note_lookup(lookup, name, OF_LOGIN, result);
    }
    result = entries->next != NULL
                 ? fail_ambiguous(lookup, name, OF_LOGIN)
                 : note_lookup(lookup, name, OF_LOGIN, address_of(lookup, entries, &address));
    return result == PH_OK && address.len > 0 ? read_user(lookup, entries, address, out_user) : result;
}
