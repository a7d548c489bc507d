/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lines with colons. A passwd-file has user:password:uid:gid:gecos:home:shell:extra_fields, of which the last may contain colons.
 * /etc/shadow has nine fields, of which the last seven are numbers or empty.
 */
#include "auth/password/foreign_hash.h"
#include "base/local.h"
#include "migrate/format/account_text.h"
#include "migrate/format/user_list.h"

static bool parse_unit(struct ph_bytes text, uint64_t *unit)
{
    static const char *const names[] = {"b byte bytes", "k kb kib", "m mb mib", "g gb gib", "t tb tib"};
    for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (ph_bytes_has_word(ph_bytes_str(names[i]), text)) {
            *unit = UINT64_C(1) << (10 * i);
            return true;
        }
    }
    return text.len == 0;
}

static struct ph_bytes take_digits(struct ph_bytes *rest)
{
    size_t len = 0;
    while (len < rest->len && rest->ptr[len] >= '0' && rest->ptr[len] <= '9') {
        len++;
    }
    const struct ph_bytes digits = ph_bytes_first(*rest, len);
    *rest = ph_bytes_from(*rest, len);
    return digits;
}

bool ph_user_list_parse_limit(struct ph_bytes text, uint64_t unit, uint64_t *out_max)
{
    if (ph_bytes_has_word(PH_BYTES("none unlimited -1 zero"), text)) {
        *out_max = ph_bytes_ieq(text, PH_BYTES("zero")) ? 0 : PH_QUOTA_UNLIMITED;
        return true;
    }
    uint64_t whole = 0;
    uint64_t hundredths = 0;
    if (!ph_bytes_to_u64(take_digits(&text), &whole)) {
        return false;
    }
    if (text.len > 0 && (text.ptr[0] == '.' || text.ptr[0] == ',')) {
        text = ph_bytes_from(text, 1);
        const struct ph_bytes fraction = take_digits(&text);
        if (fraction.len > 2 || !ph_bytes_to_u64(fraction, &hundredths)) {
            return false; /* three digits may be thousands or decimals */
        }
        hundredths *= fraction.len == 1 ? 10 : 1;
    }
    if (!parse_unit(ph_account_text_trim(text), &unit) || whole >= INT64_MAX / unit ||
        (unit == 1 && hundredths > 0)) {
        return false;
    }
    const uint64_t max = whole * unit + hundredths * unit / 100;
    *out_max = max == 0 ? PH_QUOTA_UNLIMITED : max;
    return true;
}

struct ph_bytes ph_user_list_skip_lock(struct ph_bytes hash)
{
    while (hash.len > 0 && (hash.ptr[0] == '!' || hash.ptr[0] == '*')) {
        const bool is_word =
            ph_bytes_starts(hash, PH_BYTES("*LK*")) || ph_bytes_starts(hash, PH_BYTES("*NP*"));
        hash = ph_bytes_from(hash, is_word ? 4 : 1);
    }
    return hash;
}

static bool has_only(struct ph_bytes text, const char *characters)
{
    for (size_t i = 0; i < text.len; i++) {
        if (strchr(characters, text.ptr[i]) == NULL) {
            return false;
        }
    }
    return true;
}

void ph_user_list_skip_if_no_user(struct ph_user_entry *entry)
{
    static const char labels[] = "total totals subtotal sum summe gesamt count rows users accounts";
    const struct ph_bytes name =
        ph_account_text_trim(ph_bytes_first(entry->user, ph_bytes_find(entry->user, '@')));
    const bool is_rule = name.len > 1 && has_only(name, "-=_+|*~. ");
    const bool is_sum = name.len == entry->user.len && ph_bytes_has_word(ph_bytes_str(labels), name) &&
                        has_only(entry->password, "0123456789 ") && entry->password.len <= strlen("99999");
    if (is_rule || is_sum) {
        *entry = (struct ph_user_entry){
            .line = entry->line, .user = entry->user, .skipped = "a separator or a total, not a user"};
    }
}

void ph_user_list_unlock(struct ph_user_entry *entry)
{
    struct ph_bytes hash = entry->password;
    const size_t brace = ph_bytes_find(hash, '}');
    const bool has_prefix = ph_bytes_starts(hash, PH_BYTES("{")) && brace >= 6 && brace < hash.len &&
                            ph_bytes_ieq(ph_bytes_of(hash.ptr + brace - 5, 5), PH_BYTES("CRYPT"));
    const bool is_plain = entry->scheme != NULL &&
                          ph_bytes_has_word(PH_BYTES("PLAIN CLEAR CLEARTEXT"), ph_bytes_str(entry->scheme));
    hash = has_prefix ? ph_bytes_from(hash, brace + 1) : hash;
    if (hash.len == 0 || (hash.ptr[0] != '!' && hash.ptr[0] != '*') || (is_plain && !has_prefix)) {
        return;
    }
    hash = ph_user_list_skip_lock(hash);
    entry->password = hash.len == 0 ? PH_BYTES(PH_FOREIGN_HASH_NONE) : hash;
    if (hash.len > 0) {
        entry->has_suspended = true;
        entry->is_suspended = true;
    }
}

static void warn_ignored(struct ph_user_entry *entry, struct ph_bytes what, struct ph_arena *arena)
{
    if (entry->warning == NULL) {
        entry->warning = ph_arena_printf(arena, "not imported: %s", ph_account_text_quote(what, arena));
    } else if (strlen(entry->warning) < 400) {
        entry->warning = ph_arena_printf(arena, "%s, %s", entry->warning, ph_account_text_quote(what, arena));
    }
}

static void put_limit(struct ph_user_entry *entry, enum ph_quota_type type, struct ph_bytes text,
                      uint64_t unit, struct ph_arena *arena)
{
    entry->quota.is_set[type] = true;
    if (!ph_user_list_parse_limit(text, unit, &entry->quota.max[type])) {
        entry->error = ph_arena_printf(arena, "expected a quota limit such as 500M, found \"%s\"",
                                       ph_account_text_quote(text, arena));
    }
}

/* Reads a rule such as "*:storage=1G:messages=5000". Rules for single mailboxes have no equivalent. */
static void read_quota_rule(struct ph_user_entry *entry, struct ph_bytes rule, struct ph_arena *arena)
{
    struct ph_bytes rest = rule;
    if (!ph_bytes_eq(ph_account_text_take(&rest, ':'), PH_BYTES("*"))) {
        warn_ignored(
            entry, ph_bytes_str(ph_arena_printf(arena, "quota rule %s", ph_account_text_quote(rule, arena))),
            arena);
        return;
    }
    while (rest.len > 0) {
        struct ph_bytes value = ph_account_text_take(&rest, ':');
        const struct ph_bytes name = ph_account_text_take(&value, '=');
        if (ph_bytes_has_word(PH_BYTES("storage bytes"), name)) {
            put_limit(entry, PH_QUOTA_OCTETS, value, ph_bytes_ieq(name, PH_BYTES("storage")) ? 1024 : 1,
                      arena);
        } else if (ph_bytes_ieq(name, PH_BYTES("messages"))) {
            put_limit(entry, PH_QUOTA_MESSAGES, value, 1, arena);
        } else {
            warn_ignored(entry, name, arena);
        }
    }
}

/* Dovecot's word "local" allows only lookups without a client. A list with no network therefore allows no login. */
void ph_user_list_read_allow_nets(struct ph_user_entry *entry, struct ph_bytes list, struct ph_arena *arena)
{
    PH_LOCAL_BUF(networks, list.len + 1);
    if (entry->networks.len > 0) {
        entry->error = "expected only one list of allowed networks";
    }
    while (list.len > 0) {
        const struct ph_bytes network = ph_account_text_trim(ph_account_text_take(&list, ','));
        if (ph_bytes_ieq(network, PH_BYTES("all"))) {
            entry->error = "allow_nets: expected addresses and networks, found \"all\"";
        } else if (network.len > 0 && !ph_bytes_ieq(network, PH_BYTES("local"))) {
            ph_buf_str(&networks, networks.len > 0 ? " " : "");
            ph_buf_bytes(&networks, network);
        }
    }
    entry->networks = ph_arena_bytes(arena, ph_buf_view(&networks));
    if (networks.len == 0) {
        entry->has_suspended = true;
        entry->is_suspended = true;
    }
}

void ph_user_list_read_extra_fields(struct ph_user_entry *entry, struct ph_bytes rest, struct ph_arena *arena)
{
    while (rest.len > 0) {
        struct ph_bytes value = ph_account_text_trim(ph_account_text_take(&rest, ' '));
        struct ph_bytes name = ph_account_text_take(&value, '=');
        name = ph_bytes_istarts(name, PH_BYTES("userdb_")) ? ph_bytes_from(name, strlen("userdb_")) : name;
        if (ph_bytes_istarts(name, PH_BYTES("quota_rule"))) {
            read_quota_rule(entry, value, arena);
        } else if (ph_bytes_ieq(name, PH_BYTES("quota_storage_size"))) {
            put_limit(entry, PH_QUOTA_OCTETS, value, 1, arena);
        } else if (ph_bytes_ieq(name, PH_BYTES("quota_message_count"))) {
            put_limit(entry, PH_QUOTA_MESSAGES, value, 1, arena);
        } else if (ph_bytes_has_word(PH_BYTES("allow_nets allow_real_nets"), name)) {
            ph_user_list_read_allow_nets(entry, value, arena);
        } else if (ph_bytes_has_word(PH_BYTES("nologin fail"), name)) {
            entry->has_suspended = true;
            entry->is_suspended = true;
        } else if (name.len > 0 && name.ptr[0] != ':' &&
                   !ph_bytes_has_word(PH_BYTES("mail mail_path mail_driver home uid gid"), name)) {
            warn_ignored(entry, name, arena);
        }
    }
}

static bool is_shadow(struct ph_bytes after_password)
{
    unsigned colons = 0;
    for (size_t i = 0; i < after_password.len; i++) {
        if (strchr("0123456789-:", after_password.ptr[i]) == NULL) {
            return false;
        }
        colons += after_password.ptr[i] == ':';
    }
    return colons == 6;
}

static void read_shadow(struct ph_user_entry *entry, struct ph_bytes rest, uint64_t today)
{
    enum { CHANGED, MINIMUM, MAXIMUM, WARNING, INACTIVE, FIELDS };
    uint64_t days[FIELDS];
    for (unsigned i = 0; i < FIELDS; i++) {
        if (!ph_bytes_to_u64(ph_account_text_take(&rest, ':'), &days[i]) || days[i] > today) {
            days[i] = today + 1; /* no limit */
        }
    }
    /* PAM refuses an account whose password has been expired for the inactivity period. */
    if (days[CHANGED] > 0 && days[CHANGED] + days[MAXIMUM] + days[INACTIVE] < today) {
        entry->has_suspended = true;
        entry->is_suspended = true;
    }
    uint64_t expiry_day = 0;
    if (ph_bytes_to_u64(ph_account_text_take(&rest, ':'), &expiry_day) && expiry_day > 0) {
        if (expiry_day <= today) {
            entry->has_suspended = true;
            entry->is_suspended = true;
        } else {
            entry->error = "the account has an expiry date, which cannot be imported: empty that field";
        }
    }
    if (ph_bytes_find(entry->user, '@') < entry->user.len) {
        return; /* a full address is no system account */
    }
    if (ph_bytes_eq(entry->user, PH_BYTES("root"))) {
        entry->skipped = "system account";
    } else if (entry->password.len == 0 || ph_bytes_eq(entry->password, PH_BYTES(PH_FOREIGN_HASH_NONE))) {
        entry->skipped = "system account, or an account without a password";
    }
}

static void read_line(struct ph_user_entry *entry, struct ph_bytes rest, uint64_t today,
                      struct ph_arena *arena)
{
    if (ph_bytes_find(rest, ':') == rest.len) {
        entry->error = "expected user:password";
        return;
    }
    entry->user = ph_account_text_trim(ph_account_text_take(&rest, ':'));
    entry->password = ph_account_text_trim(ph_account_text_take(&rest, ':'));
    if (ph_bytes_eq(entry->password, PH_BYTES("NULL")) || ph_bytes_eq(entry->password, PH_BYTES("\\N"))) {
        entry->password = PH_BYTES("");
    }
    ph_user_list_unlock(entry);
    if (ph_bytes_eq(entry->password, PH_BYTES("x"))) {
        entry->error = "the password is x, so the hash is in /etc/shadow: import that file";
    }
    if (is_shadow(rest)) {
        read_shadow(entry, rest, today);
        return;
    }
    struct ph_bytes fields[5]; /* uid, gid, gecos, home, shell */
    for (unsigned i = 0; i < 5; i++) {
        fields[i] = ph_account_text_take(&rest, ':');
    }
    if (ph_bytes_find(fields[3], '=') < fields[3].len || ph_bytes_find(fields[4], '=') < fields[4].len) {
        entry->error =
            "an extra field is in the place of the home directory or shell: it must follow the seventh colon";
    }
    const size_t options = strlen(",,,"); /* adduser appends the empty office and phone fields */
    struct ph_bytes gecos = ph_account_text_trim(fields[2]);
    unsigned commas = 0;
    for (size_t i = 0; i < gecos.len; i++) {
        commas += gecos.ptr[i] == ',';
    }
    entry->display_name = commas >= options ? ph_account_text_take(&gecos, ',') : gecos;
    ph_user_list_read_extra_fields(entry, rest, arena);
}

int ph_user_list_read_passwd(struct ph_bytes text, const struct ph_user_reader *reader)
{
    PH_LOCAL_ARENA(arena);
    int result = PH_OK;
    for (unsigned number = 1; result == PH_OK && text.len > 0; number++) {
        const struct ph_bytes line = ph_account_text_trim(ph_account_text_take(&text, '\n'));
        if (line.len == 0 || line.ptr[0] == '#') {
            continue;
        }
        struct ph_user_entry entry = {.line = number,
                                      .scheme = reader->scheme != NULL ? reader->scheme : "CRYPT"};
        if (line.len > PH_USER_LIST_LINE_MAX) {
            entry.error = "the line is longer than 16 KiB";
        } else {
            read_line(&entry, line, reader->today, &arena);
            ph_user_list_skip_if_no_user(&entry);
        }
        result = reader->each(&entry, reader->ctx);
        ph_arena_reset(&arena);
    }
    return result;
}
