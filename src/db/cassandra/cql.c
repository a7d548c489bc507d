/* SPDX-License-Identifier: Apache-2.0 */
#include "db/cassandra/cql.h"

#include <assert.h>
#include <ctype.h>
#include <stdlib.h>

#include "base/buf.h"
#include "db/account_index.h"
#include "db/statement_ids.h"

enum {
    LWT = PH_CASSANDRA_LWT_OWN | PH_CASSANDRA_LWT_JAMES,
    DEFERRED = PH_CASSANDRA_DEFERRED_OWN,
    FREE = PH_CASSANDRA_FREE_OWN | PH_CASSANDRA_FREE_JAMES | DEFERRED,
    OWN = PH_CASSANDRA_LWT_OWN | PH_CASSANDRA_FREE_OWN | DEFERRED,
    JAMES = PH_CASSANDRA_LWT_JAMES | PH_CASSANDRA_FREE_JAMES,
    ALL = LWT | FREE,
    COUNTED = ALL & ~DEFERRED, /* UIDs are the keys of rows */
    LWT_OWN = PH_CASSANDRA_LWT_OWN,
    FREE_OWN = PH_CASSANDRA_FREE_OWN | DEFERRED,
    FREE_JAMES = PH_CASSANDRA_FREE_JAMES,
    OLD_KEYS = PH_CASSANDRA_OLD_KEYS,
    TEXT_BYTES_MAX = 4096,
};

static const struct ph_cql_info infos[] = {
#define CQL(id, stmt, where, role, level, text) \
    {#id, PH_STMT_##stmt, (where), PH_CQL_ROLE_##role, PH_CQL_LEVEL_##level, text},
#include "db/cassandra/cql.def"
#undef CQL
    {"", PH_STMT_COUNT, 0, PH_CQL_ROLE_NOTHING, PH_CQL_LEVEL_REGULAR, ""},
};

const struct ph_cql_info *ph_cql_info(enum ph_cql_id id)
{
    assert((unsigned)id < PH_CQL_ID_COUNT);
    return &infos[id];
}

const char *ph_cql_role_name(enum ph_cql_role role)
{
    static const char *const names[] = {
#define NAME(name, text) #name,
        PH_CQL_ROLES(NAME)
#undef NAME
    };
    return names[role];
}

const char *ph_cql_level_name(enum ph_cql_level level, unsigned variant)
{
    bool is_lwt = (variant & LWT) != 0;
    switch (level) {
    case PH_CQL_LEVEL_ONE: return "LOCAL_ONE";
    case PH_CQL_LEVEL_EACH: return "EACH_QUORUM";
    case PH_CQL_LEVEL_SERIAL: return is_lwt ? "SERIAL" : "LOCAL_QUORUM";
    case PH_CQL_LEVEL_EVERYWHERE: return is_lwt ? "SERIAL" : "EACH_QUORUM";
    case PH_CQL_LEVEL_REGULAR: break;
    }
    return is_lwt ? "QUORUM" : "LOCAL_QUORUM";
}

/* ---- A text made ready ---- */

/* The length of "FROM ", "INTO " or "UPDATE " where a table's name is next; 0 elsewhere. */
static size_t table_follows(const char *text, size_t at)
{
    static const char *const words[] = {"FROM ", "INTO ", "UPDATE "};
    if (at > 0 && text[at - 1] != ' ') {
        return 0;
    }
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (strncmp(text + at, words[i], strlen(words[i])) == 0) {
            return strlen(words[i]);
        }
    }
    return 0;
}

/* Which column of a SELECT is the word that ends at END; -1: none. */
static int column_of(const char *text, const char *end)
{
    const char *word = end;
    while (word > text && word[-1] != ' ') {
        word--;
    }
    const size_t len = (size_t)(end - word);
    const char *from = strstr(text, " FROM ");
    int column = 0;
    for (const char *at = text; from != NULL && at < from; at++) {
        if (*at == ' ' && strncmp(at + 1, word, len) == 0 && (at[len + 1] == ',' || at + len + 1 == from)) {
            return column;
        }
        column += *at == ',' ? 1 : 0;
    }
    return -1;
}

/* Of the lower bound whose "?" is at MARK. */
static int read_range(const char *text, size_t mark, struct ph_cql_ready *ready, struct ph_error *err)
{
    const char *upper = strchr(text + mark + 1, '?');
    if (ready->range_count == PH_CQL_RANGES_MAX || mark < 3 || strncmp(text + mark - 3, " > ", 3) != 0 ||
        upper == NULL || strncmp(upper - 4, " <= ", 4) != 0 ||
        upper[1 + strspn(upper + 1, "0123456789")] != 'h') {
        return ph_fail(err, PH_EBUG, "missing range or too many ranges in statement: %s", text);
    }
    ready->ranges[ready->range_count++] =
        (struct ph_cql_range){ready->param_count - 1, column_of(text, text + mark - 3)};
    return PH_OK;
}

static int read_param(const char *text, size_t *at, struct ph_cql_ready *ready, struct ph_error *err)
{
    unsigned number = 0;
    size_t from = ++*at;
    while (isdigit((unsigned char)text[*at]) && number <= PH_CQL_PARAMS_MAX) {
        number = number * 10 + (unsigned)(text[(*at)++] - '0');
    }
    if (*at == from || number > PH_CQL_PARAMS_MAX || ready->param_count == PH_CQL_PARAMS_MAX) {
        return ph_fail(err, PH_EBUG, "unnumbered parameter or too many parameters in statement: %s", text);
    }
    char form = 0;
    if (isalpha((unsigned char)text[*at])) {
        form = text[(*at)++];
        if (strchr(number == 0 ? "teolh" : "pranudlfhmcws", form) == NULL) {
            return ph_fail(err, PH_EBUG, "unknown parameter form %c in statement: %s", form, text);
        }
    }
    ready->params[ready->param_count++] = (struct ph_cql_param){(uint8_t)number, form};
    if (from >= strlen(" TTL ?") && memcmp(text + from - strlen(" TTL ?"), " TTL ?", strlen(" TTL ?")) == 0) {
        ready->ttl_param = ready->param_count;
    }
    return form == 'l' || form == 'f' ? read_range(text, from - 1, ready, err) : PH_OK;
}

/* The length of "?3+ " in front of a text. */
static size_t read_when(const char *text, struct ph_cql_param *out_when)
{
    char *end;
    unsigned long number = text[0] == '?' ? strtoul(text + 1, &end, 10) : 0;
    if (number == 0 || number > PH_CQL_PARAMS_MAX || (*end != '+' && *end != '-') || end[1] != ' ') {
        return 0;
    }
    *out_when = (struct ph_cql_param){(uint8_t)number, *end};
    return (size_t)(end + 2 - text);
}

/* The length of a column in a list: to the comma that is in no parentheses. */
static size_t column_length(struct ph_bytes list)
{
    size_t len = 0;
    for (int depth = 0; len < list.len && (depth > 0 || list.ptr[len] != ','); len++) {
        depth += (list.ptr[len] == '(') - (list.ptr[len] == ')');
    }
    return len;
}

/* Writes "SELECT a, b" for a TEXT that begins with "SELECT a, NULL, b, a FROM", and returns how much of it that was. */
static size_t read_columns(const char *text, struct ph_cql_ready *ready, struct ph_buf *out)
{
    static const char select[] = "SELECT ";
    const char *from = strstr(text, " FROM ");
    if (strncmp(text, select, strlen(select)) != 0 || from == NULL) {
        return 0;
    }
    struct ph_bytes asked[PH_CQL_COLUMNS_MAX];
    uint8_t asked_count = 0;
    const char *at = text + strlen(select);
    while (at < from && ready->column_count < PH_CQL_COLUMNS_MAX) {
        const struct ph_bytes name = ph_bytes_of(at, column_length(ph_bytes_of(at, (size_t)(from - at))));
        uint8_t place = ph_bytes_eq(name, PH_BYTES("NULL")) ? PH_CQL_NO_COLUMN : 0;
        while (place < asked_count && !ph_bytes_eq(asked[place], name)) {
            place++;
        }
        if (place == asked_count) {
            ph_buf_str(out, asked_count == 0 ? select : ", ");
            ph_buf_bytes(out, name);
            asked[asked_count++] = name;
        }
        ready->columns[ready->column_count++] = place;
        at += name.len + strlen(", ");
    }
    out->has_overflowed = out->has_overflowed || at < from;
    return (size_t)(from - text);
}

int ph_cql_make_ready(const char *text, const char *keyspace, struct ph_cql_ready *out_ready,
                      struct ph_error *err)
{
    struct ph_buf out = PH_BUF(TEXT_BYTES_MAX);
    int result = PH_OK;
    *out_ready = (struct ph_cql_ready){0};
    size_t at = read_when(text, &out_ready->when);
    at += read_columns(text + at, out_ready, &out);
    while (text[at] != '\0' && result == PH_OK) {
        size_t word = table_follows(text, at);
        if (word > 0) {
            ph_buf_append(&out, text + at, word);
            ph_buf_str(&out, keyspace);
            ph_buf_byte(&out, '.');
            at += word;
        } else if (text[at] == '?') {
            ph_buf_byte(&out, '?');
            result = read_param(text, &at, out_ready, err);
        } else {
            ph_buf_byte(&out, (uint8_t)text[at++]);
        }
    }
    if (result == PH_OK && out.has_overflowed) {
        result = ph_fail(err, PH_EBUG, "statement is too long: %.60s", text);
    }
    if (result == PH_OK) {
        out_ready->text = ph_bytes_dup(ph_buf_view(&out));
    }
    ph_buf_fini(&out);
    return result;
}
