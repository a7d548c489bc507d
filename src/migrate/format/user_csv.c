/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Users in CSV. The header is the first row that names a user column and another known one; it also determines the delimiter.
 * A cell that could mean two things is an error, never a guess.
 */
#include "account/address.h"
#include "base/local.h"
#include "migrate/format/account_text.h"
#include "migrate/format/csv.h"
#include "migrate/format/user_list.h"

enum { TITLE_ROWS_MAX = 100, TITLE_MAX = 64, QUOTA_BYTES_PLAUSIBLE = 100000, ABSENT = PH_CSV_CELLS_MAX };

enum column {
    ADDRESS,
    LOGIN,
    PRINCIPAL,
    LOCAL_PART,
    DOMAIN,
    PASSWORD,
    HASH,
    HASH_FUNCTION,
    SCRAM,
    DISPLAY_NAME,
    NAME,
    FIRST_NAME,
    LAST_NAME,
    SUSPENDED,
    ACTIVE,
    STATUS,
    ACCOUNT_CONTROL,
    PROXY_ADDRESSES,
    NETWORKS,
    ALLOW_NETS,
    PROTOCOLS,
    SECOND_FACTOR,
    QUOTA,
    QUOTA_BYTES,
    QUOTA_KIB,
    QUOTA_MIB,
    QUOTA_GIB,
    QUOTA_MESSAGES,
    COLUMN_COUNT
};

/* Titles in lower case, with only their letters and digits. */
static const char *const titles[COLUMN_COUNT] = {
    [ADDRESS] = "email emailaddress mail mailaddress primaryemail primarysmtpaddress emailaddressrequired "
                "emailadresse mailadresse",
    [LOGIN] = "user username login loginname account accountname userid mailbox benutzer benutzername",
    [PRINCIPAL] = "userprincipalname upn usernameuserprincipalnamerequired",
    [LOCAL_PART] = "localpart samaccountname",
    [DOMAIN] = "domain domainname",
    [PASSWORD] =
        "password passwd pass pw pwd userpassword initialpassword newpassword passwordrequired passwort "
        "kennwort initialpasswordpasswordprofilerequired",
    [HASH] = "hash passwordhash hashedpassword encryptedpassword crypt",
    [HASH_FUNCTION] = "passwordhashfunction passwordhashfunctionuploadonly",
    [SCRAM] = "scram",
    [DISPLAY_NAME] = "displayname fullname realname gecos cn anzeigename namedisplaynamerequired",
    [NAME] = "name",
    [FIRST_NAME] = "firstname givenname firstnamerequired vorname firstnamegivenname",
    [LAST_NAME] = "lastname surname familyname lastnamerequired nachname sn lastnamesurname",
    [SUSPENDED] =
        "suspended disabled locked blocked blockcredential blocksignin signinblocked blocksigninyesnoaccountenabledrequired",
    [ACTIVE] = "active enabled accountenabled",
    [STATUS] = "status statusreadonly",
    [ACCOUNT_CONTROL] = "useraccountcontrol",
    [PROXY_ADDRESSES] = "proxyaddresses",
    [NETWORKS] = "networks",
    [ALLOW_NETS] = "allownets allowrealnets",
    [PROTOCOLS] = "protocols",
    [SECOND_FACTOR] = "secondfactor",
    [QUOTA] = "quota mailboxquota",
    [QUOTA_BYTES] = "quotabytes",
    [QUOTA_KIB] = "quotakb quotakib",
    [QUOTA_MIB] = "quotamb quotamib quotainmb",
    [QUOTA_GIB] = "quotagb quotagib quotaingb",
    [QUOTA_MESSAGES] = "quotamessages",
};

struct table {
    struct ph_csv csv;
    struct ph_csv_row row;
    unsigned at[COLUMN_COUNT]; /* positions of the columns, or ABSENT */
    unsigned width;
    bool has_header;
    struct ph_arena arena;
};

static struct ph_bytes simplify(struct ph_bytes cell, char out[TITLE_MAX])
{
    size_t len = 0;
    for (size_t i = 0; i < cell.len && len < TITLE_MAX; i++) {
        const char c = ph_ascii_lower((char)cell.ptr[i]);
        if ((c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '@') {
            out[len++] = c;
        }
    }
    return ph_bytes_of(out, len);
}

static enum column column_of(struct ph_bytes cell)
{
    char space[TITLE_MAX];
    const struct ph_bytes title = simplify(cell, space);
    unsigned column = 0;
    while (column < COLUMN_COUNT && !ph_bytes_has_word(ph_bytes_str(titles[column]), title)) {
        column++;
    }
    return column;
}

static void forget_columns(struct table *table)
{
    for (unsigned i = 0; i < COLUMN_COUNT; i++) {
        table->at[i] = ABSENT;
    }
}

/* Maps the columns of the current row, and reports whether it is a header. */
static bool take_header(struct table *table)
{
    unsigned known = 0;
    unsigned address = ABSENT; /* "address" is postal if there is also an e-mail column */
    forget_columns(table);
    for (unsigned i = 0; i < table->row.count; i++) {
        const enum column column = column_of(table->row.cells[i]);
        if (column < COLUMN_COUNT && table->at[column] == ABSENT) {
            table->at[column] = i;
            known++;
        } else if (ph_bytes_ieq(ph_account_text_trim(table->row.cells[i]), PH_BYTES("address"))) {
            address = i;
            known++;
        }
    }
    table->at[ADDRESS] = table->at[ADDRESS] == ABSENT ? address : table->at[ADDRESS];
    table->width = table->row.count;
    return known >= 2 && (table->at[ADDRESS] != ABSENT || table->at[LOGIN] != ABSENT ||
                          table->at[PRINCIPAL] != ABSENT || table->at[LOCAL_PART] != ABSENT);
}

/* Recognises a list without a header by a first row of an address and a password. docker-mailserver adds Dovecot's extra fields. */
static bool take_first_row(struct table *table)
{
    const struct ph_bytes first = table->row.cells[0];
    const unsigned width = table->csv.delimiter == '|' ? 3 : 2;
    if (table->row.count < 2 || table->row.count > width || ph_bytes_find(first, '@') == first.len ||
        ph_bytes_find(first, ':') < first.len) {
        return false;
    }
    forget_columns(table);
    table->at[ADDRESS] = 0;
    table->at[PASSWORD] = 1;
    table->width = width;
    return true;
}

static bool is_comment(const struct ph_csv_row *row)
{
    return row->count == 0 ||
           (!row->is_quoted[0] && ph_bytes_starts(ph_account_text_trim(row->cells[0]), PH_BYTES("#")));
}

/* Leaves TABLE before its first row of data. */
static bool find_start(struct table *table, struct ph_bytes text)
{
    static const char delimiters[] = ",;\t|";
    table->has_header = true;
    for (const char *delimiter = delimiters; *delimiter != '\0'; delimiter++) {
        table->csv = (struct ph_csv){.rest = text, .delimiter = (uint8_t)*delimiter};
        for (unsigned i = 0; i < TITLE_ROWS_MAX && ph_csv_next(&table->csv, &table->arena, &table->row);
             i++) {
            if (take_header(table)) {
                return true;
            }
            if (table->row.count > 1 && take_first_row(table)) {
                break; /* data: a later row such as "admin,password" is no header */
            }
        }
    }
    table->has_header = false;
    for (const char *delimiter = delimiters; *delimiter != '\0'; delimiter++) {
        const struct ph_csv start = {.rest = text, .delimiter = (uint8_t)*delimiter};
        table->csv = start;
        bool has_row = true;
        do {
            has_row = ph_csv_next(&table->csv, &table->arena, &table->row);
        } while (has_row && is_comment(&table->row));
        if (has_row && take_first_row(table)) {
            table->csv = start;
            return true;
        }
    }
    return false;
}

/* Database clients write a missing value as NULL or \N. That is no password even in quotes. */
static struct ph_bytes raw_cell(const struct table *table, enum column column)
{
    const unsigned at = table->at[column];
    const struct ph_bytes text = at < table->row.count ? table->row.cells[at] : (struct ph_bytes){0};
    const struct ph_bytes word = ph_account_text_trim(text);
    const bool is_secret = column == PASSWORD || column == HASH;
    const bool is_null = ph_bytes_eq(word, PH_BYTES("NULL")) || ph_bytes_eq(word, PH_BYTES("\\N")) ||
                         (is_secret && ph_bytes_has_word(PH_BYTES("null (null) <null> [null]"), word));
    return is_null && (is_secret || !table->row.is_quoted[at]) ? (struct ph_bytes){0} : text;
}

static struct ph_bytes cell(const struct table *table, enum column column)
{
    return ph_csv_text(ph_account_text_trim(raw_cell(table, column)));
}

static struct ph_bytes either(struct ph_bytes first, struct ph_bytes second)
{
    return first.len > 0 ? first : second;
}

/* A principal name often has an internal domain, so it is the last choice among the full addresses. */
static void read_user(struct table *table, struct ph_user_entry *entry)
{
    const struct ph_bytes login = cell(table, LOGIN);
    const struct ph_bytes local = cell(table, LOCAL_PART);
    const struct ph_bytes domain = cell(table, DOMAIN);
    const struct ph_bytes name = either(login, local);
    const bool is_complete = ph_bytes_find(name, '@') < name.len || (name.len > 0 && domain.len > 0);
    entry->user = is_complete ? name : either(cell(table, ADDRESS), either(cell(table, PRINCIPAL), name));
    if (entry->user.len == 0) {
        entry->error = "the user cell is empty";
    } else if (domain.len > 0 && ph_bytes_find(entry->user, '@') == entry->user.len) {
        entry->user = ph_address_join(entry->user, domain, &table->arena);
    }
    if (login.len > 0 && local.len > 0 && domain.len > 0 &&
        !ph_bytes_ieq(entry->user, ph_address_join(local, domain, &table->arena))) {
        entry->error = "the user name differs from the local part and the domain";
    }
}

/* With a first name, "name" is the last name, unless there is a column for that. */
static void read_display_name(struct table *table, struct ph_user_entry *entry)
{
    const struct ph_bytes first = cell(table, FIRST_NAME);
    const struct ph_bytes last = cell(table, table->at[LAST_NAME] == ABSENT ? NAME : LAST_NAME);
    const bool has_both = table->at[LAST_NAME] == ABSENT && last.len > first.len &&
                          ph_bytes_starts(last, first) && last.ptr[first.len] == ' ';
    const struct ph_bytes joined = ph_account_text_trim(ph_bytes_str(
        ph_arena_printf(&table->arena, "%s %s", has_both ? "" : ph_arena_strdup(&table->arena, first),
                        ph_arena_strdup(&table->arena, last))));
    entry->display_name = either(cell(table, DISPLAY_NAME), either(joined, cell(table, NAME)));
}

/* Microsoft 365 joins the values with "+", and csvde and PowerShell with ";", "," or a space. Other types, such as SIP, are left out. */
static void read_proxy_addresses(struct table *table, struct ph_user_entry *entry)
{
    const struct ph_bytes text = cell(table, PROXY_ADDRESSES);
    PH_LOCAL_BUF(aliases, SIZE_MAX);
    for (size_t at = 0; at < text.len; at++) {
        const struct ph_bytes rest = ph_bytes_from(text, at);
        if (!ph_bytes_istarts(rest, PH_BYTES("smtp:")) ||
            (at > 0 && strchr("+;,| {\"", text.ptr[at - 1]) == NULL)) {
            continue;
        }
        size_t end = ph_bytes_find(rest, '@');
        while (end < rest.len && strchr("+;,| }\"", rest.ptr[end]) == NULL) {
            end++;
        }
        ph_buf_bytes(&aliases, ph_bytes_from(ph_bytes_first(rest, end), strlen("smtp:")));
        ph_buf_byte(&aliases, ' ');
        at += end;
    }
    entry->aliases = ph_arena_bytes(&table->arena, ph_buf_view(&aliases));
}

/* Recognises what a person would hardly choose as a password: a long "$id$...", and a lock marker such as "!" or "*" that is
 * alone or precedes a hash. */
static bool is_hash_or_lock(struct ph_bytes cell_text)
{
    enum { HASH_MIN = 22, ID_MAX = 16, SCHEME_MAX = 32 };
    const struct ph_bytes text = ph_user_list_skip_lock(cell_text);
    const struct ph_bytes rest = ph_bytes_from(text, 1);
    if (text.len < HASH_MIN) {
        return text.len == 0 && cell_text.len > 0;
    }
    const bool is_locked_scheme = text.len < cell_text.len && text.ptr[0] == '{' &&
                                  ph_bytes_find(rest, '}') < ph_bytes_first(rest, SCHEME_MAX).len;
    return is_locked_scheme || (text.ptr[0] == '$' && ph_bytes_find(rest, '$') <= ID_MAX);
}

static bool is_hex_digest(struct ph_bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (strchr("0123456789abcdefABCDEF", text.ptr[i]) == NULL) {
            return false;
        }
    }
    return text.len == 32 || text.len == 40 || text.len == 56 || text.len == 64 || text.len == 96 ||
           text.len == 128;
}

/* Recognizes the notations of other programs: a digest or a crypt(3) hash next to a label or a salt, a long value after the name of an
 * algorithm, and a digest in base64. */
static bool looks_like_hash(struct ph_bytes text)
{
    enum { LONG = 24 };
    static const char algorithms[] =
        "md4 md5 sha sha1 sha224 sha256 sha384 sha512 ssha ssha256 ssha512 pbkdf2 bcrypt scrypt argon2 "
        "argon2i argon2id crypt nt ntlm";
    if (text.len < LONG) {
        return false;
    }
    size_t start = 0;
    for (size_t at = 0; at <= text.len; at++) {
        if (at < text.len && strchr("$:[]{}()*_-#|", text.ptr[at]) == NULL) {
            continue;
        }
        const struct ph_bytes word = ph_bytes_of(text.ptr + start, at - start);
        if (is_hex_digest(word) || (start <= 1 && ph_bytes_has_word(ph_bytes_str(algorithms), word)) ||
            (at < text.len && text.ptr[at] == '$' && text.len - at >= LONG &&
             is_hash_or_lock(ph_bytes_from(text, at)))) {
            return true;
        }
        start = at + 1;
    }
    return (text.len == 28 || text.len == 44 || text.len == 88) && text.ptr[text.len - 1] == '=';
}

static bool has_scheme_prefix(struct ph_bytes text)
{
    return ph_bytes_starts(text, PH_BYTES("{")) && ph_bytes_find(text, '}') < text.len;
}

void ph_user_list_detect_scheme(struct ph_user_entry *entry, bool is_hash)
{
    entry->scheme = is_hash || is_hash_or_lock(entry->password) ? "CRYPT" : "PLAIN";
    if (is_hex_digest(entry->password)) {
        entry->error = "the password looks like a digest: use --scheme with PLAIN-MD5, SHA1, SHA256 or "
                       "SHA512, or with PLAIN if it is the password itself";
    } else if (strcmp(entry->scheme, "PLAIN") == 0 && !has_scheme_prefix(entry->password) &&
               looks_like_hash(entry->password)) {
        entry->error =
            "the password looks like a hash in an unsupported notation: write it as {SCHEME}value, or use --scheme PLAIN "
            "if it is the password itself";
    }
}

/* Google Workspace names the function in a column, and writes digests in hexadecimal. */
static const char *scheme_of_function(struct ph_bytes function)
{
    if (ph_bytes_ieq(function, PH_BYTES("MD5"))) {
        return "PLAIN-MD5";
    }
    return ph_bytes_has_word(PH_BYTES("SHA-1 SHA1"), function) ? "SHA1.HEX" : "CRYPT";
}

static void read_password(const struct table *table, const char *scheme, struct ph_user_entry *entry)
{
    const enum column column = cell(table, HASH).len > 0 ? HASH : PASSWORD;
    const struct ph_bytes raw = raw_cell(table, column);
    entry->password = ph_account_text_trim(raw);
    entry->scram = cell(table, SCRAM);
    /* Google's export has asterisks in place of each password. */
    entry->password = ph_bytes_eq(entry->password, PH_BYTES("****")) ? PH_BYTES("") : entry->password;
    scheme = cell(table, HASH_FUNCTION).len > 0 ? scheme_of_function(cell(table, HASH_FUNCTION)) : scheme;
    entry->scheme = scheme;
    if (scheme == NULL) {
        ph_user_list_detect_scheme(entry, column == HASH);
    }
    if (entry->password.len > 0 && entry->password.len < raw.len && table->row.is_quoted[table->at[column]]) {
        entry->password =
            ph_bytes_ieq(ph_bytes_str(entry->scheme), PH_BYTES("PLAIN")) ? raw : entry->password;
    } else if (entry->password.len > 0 && entry->password.len < raw.len) {
        entry->warning = "spaces around the password were removed; quote the cell to keep them";
    }
    ph_user_list_unlock(entry);
}

static void read_flag(struct table *table, enum column column, struct ph_user_entry *entry)
{
    const struct ph_bytes text = cell(table, column);
    const bool is_yes = ph_bytes_has_word(PH_BYTES("yes y true t 1 x on ja wahr"), text);
    if (is_yes || ph_bytes_has_word(PH_BYTES("no n false f 0 off nein falsch"), text)) {
        entry->has_suspended = true;
        entry->is_suspended = entry->is_suspended || is_yes == (column == SUSPENDED);
    } else if (text.len > 0) {
        entry->error = ph_arena_printf(&table->arena, "%s: expected yes or no, found \"%s\"",
                                       column == SUSPENDED ? "suspended" : "active",
                                       ph_account_text_quote(text, &table->arena));
    }
}

static void read_state(struct table *table, struct ph_user_entry *entry)
{
    enum { ACCOUNT_DISABLE = 2 };
    const struct ph_bytes status = cell(table, STATUS);
    const struct ph_bytes control = cell(table, ACCOUNT_CONTROL);
    const bool is_active = ph_bytes_has_word(PH_BYTES("active enabled aktiv"), status);
    uint64_t flags = 0;
    if (is_active ||
        ph_bytes_has_word(PH_BYTES("suspended archived disabled blocked locked inactive gesperrt"), status)) {
        entry->has_suspended = true;
        entry->is_suspended = !is_active;
    } else if (status.len > 0) {
        entry->error = ph_arena_printf(&table->arena, "status: expected Active or Suspended, found \"%s\"",
                                       ph_account_text_quote(status, &table->arena));
    }
    if (ph_bytes_to_u64(control, &flags)) {
        entry->has_suspended = true;
        entry->is_suspended = entry->is_suspended || (flags & ACCOUNT_DISABLE) != 0;
    } else if (control.len > 0) {
        entry->error = "userAccountControl: expected a number";
    }
    read_flag(table, SUSPENDED, entry);
    read_flag(table, ACTIVE, entry);
    entry->networks = cell(table, NETWORKS);
    entry->protocols = cell(table, PROTOCOLS);
    entry->second_factor = cell(table, SECOND_FACTOR);
    if (cell(table, ALLOW_NETS).len > 0) {
        ph_user_list_read_allow_nets(entry, cell(table, ALLOW_NETS), &table->arena);
    }
}

static void read_limit(struct table *table, enum column column, struct ph_user_entry *entry)
{
    const struct ph_bytes text = cell(table, column);
    if (text.len == 0 || ph_bytes_ieq(text, PH_BYTES("default"))) {
        return;
    }
    const enum ph_quota_type type = column == QUOTA_MESSAGES ? PH_QUOTA_MESSAGES : PH_QUOTA_OCTETS;
    const bool has_unit = column >= QUOTA_KIB && column <= QUOTA_GIB;
    const uint64_t unit = has_unit ? UINT64_C(1) << (10 * (column - QUOTA_BYTES)) : 1;
    uint64_t number = 0;
    entry->quota.is_set[type] = true;
    if (!ph_user_list_parse_limit(text, unit, &entry->quota.max[type]) ||
        (column == QUOTA && ph_bytes_to_u64(text, &number) && number > 0 && number < QUOTA_BYTES_PLAUSIBLE)) {
        entry->error = ph_arena_printf(
            &table->arena, "quota: expected %s without thousands separators, or none; found \"%s\"",
            type == PH_QUOTA_MESSAGES ? "a number" : "a size with a unit, such as 500M,",
            ph_account_text_quote(text, &table->arena));
    }
}

static void read_row(struct table *table, const char *scheme, struct ph_user_entry *entry)
{
    size_t bytes = 0;
    for (unsigned i = 0; i < COLUMN_COUNT; i++) {
        bytes += raw_cell(table, i).len;
    }
    if (table->row.error != NULL || bytes > PH_USER_LIST_LINE_MAX) {
        entry->error = table->row.error != NULL ? table->row.error : "the row is longer than 16 KiB";
        return;
    }
    read_user(table, entry);
    read_display_name(table, entry);
    read_proxy_addresses(table, entry);
    read_state(table, entry);
    read_password(table, scheme, entry);
    if (!table->has_header && table->row.count == 3 && table->width == 3) {
        ph_user_list_read_extra_fields(entry, table->row.cells[2], &table->arena);
    }
    for (unsigned column = QUOTA; column <= QUOTA_MESSAGES; column++) {
        read_limit(table, column, entry);
    }
    /* Without a header, a third cell that is no extra field may be the rest of a password. */
    if (table->row.count > table->width ||
        (!table->has_header && table->row.count == 3 && table->row.cells[2].len > 0 &&
         ph_bytes_find(table->row.cells[2], '=') == table->row.cells[2].len)) {
        entry->error = ph_arena_printf(&table->arena,
                                       "expected %u cells, found %u: quote cells that contain the delimiter",
                                       table->has_header ? table->width : 2, table->row.count);
    }
}

/* Tests whether, in every row, the cell at SECOND is empty or equal to that at FIRST. */
static bool columns_agree(const struct table *table, unsigned first, unsigned second)
{
    struct ph_csv csv = table->csv;
    struct ph_csv_row row;
    PH_LOCAL_ARENA(arena);
    bool agree = true;
    while (agree && ph_csv_next(&csv, &arena, &row)) {
        const struct ph_bytes other =
            second < row.count ? ph_account_text_trim(row.cells[second]) : PH_BYTES("");
        agree =
            other.len == 0 || is_comment(&row) || ph_bytes_eq(ph_account_text_trim(row.cells[first]), other);
        ph_arena_reset(&arena);
    }
    return agree;
}

/* Refuses a repeated column with other values, and reports those that are ignored. */
static int check_header(struct table *table, const struct ph_user_reader *reader, struct ph_error *err)
{
    struct ph_user_entry entry = {.line = table->row.line};
    for (unsigned i = 0; i < table->row.count; i++) {
        const struct ph_bytes title = ph_account_text_trim(table->row.cells[i]);
        const char *name = ph_account_text_quote(title, &table->arena);
        const enum column column = column_of(title);
        if (column < COLUMN_COUNT && table->at[column] != i && !columns_agree(table, table->at[column], i)) {
            return ph_fail(err, PH_EINVALID,
                           "line %u: columns %u and %u (%s) mean the same: remove or rename one", entry.line,
                           table->at[column] + 1, i + 1, name);
        }
        if (column == COLUMN_COUNT && title.len > 0 && table->at[ADDRESS] != i) {
            entry.warning = entry.warning == NULL
                                ? ph_arena_printf(&table->arena, "columns not imported: %s", name)
                                : ph_arena_printf(&table->arena, "%s, %s", entry.warning, name);
        }
    }
    return entry.warning == NULL ? PH_OK : reader->each(&entry, reader->ctx);
}

static bool is_repeated_header(const struct table *table)
{
    for (unsigned i = 0; i < COLUMN_COUNT; i++) {
        if (i != ADDRESS && table->at[i] != ABSENT && column_of(raw_cell(table, i)) != i) {
            return false;
        }
    }
    const struct ph_bytes address = raw_cell(table, ADDRESS);
    return table->has_header && ph_bytes_find(address, '@') == address.len;
}

bool ph_user_list_is_csv(struct ph_bytes text)
{
    struct table table = {0};
    ph_arena_init(&table.arena, 0);
    bool is_csv = find_start(&table, text);
    ph_arena_fini(&table.arena);
    bool has_line = false;
    bool has_colon = false;
    for (unsigned i = 0; i < TITLE_ROWS_MAX && text.len > 0; i++) {
        struct ph_bytes line = ph_account_text_trim(ph_account_text_take(&text, '\n'));
        if (line.len > 0 && line.ptr[0] != '#') {
            const struct ph_bytes user = ph_bytes_first(line, ph_bytes_find(line, ':'));
            has_line = true;
            has_colon = has_colon || (user.len < line.len && ph_bytes_find(user, ',') == user.len &&
                                      ph_bytes_find(user, ';') == user.len);
        } else if (is_csv && line.len > 0 && table.row.line == i + 1 && table.has_header) {
            is_csv =
                ph_bytes_find(line, ':') == line.len; /* a comment that lists the fields of a passwd-file */
        }
    }
    return is_csv || (has_line && !has_colon);
}

int ph_user_list_read_csv(struct ph_bytes text, const struct ph_user_reader *reader, struct ph_error *err)
{
    struct table table = {0};
    ph_arena_init(&table.arena, 0);
    int result = PH_OK;
    if (!find_start(&table, text)) {
        result = ph_fail(err, PH_EINVALID,
                         "found no CSV header with a user column (user, email) and a password column "
                         "(password, hash), and no user:password lines");
    } else if (table.has_header) {
        result = check_header(&table, reader, err);
    }
    while (result == PH_OK && ph_csv_next(&table.csv, &table.arena, &table.row)) {
        if ((!is_comment(&table.row) ||
             (table.row.count > 1 && table.at[ADDRESS] != 0 && table.at[LOGIN] != 0 &&
              table.at[PRINCIPAL] != 0 && table.at[LOCAL_PART] != 0)) &&
            !is_repeated_header(&table)) {
            struct ph_user_entry entry = {.line = table.row.line};
            read_row(&table, reader->scheme, &entry);
            ph_user_list_skip_if_no_user(&entry);
            result = reader->each(&entry, reader->ctx);
        }
        ph_arena_reset(&table.arena);
    }
    ph_arena_fini(&table.arena);
    return result;
}
