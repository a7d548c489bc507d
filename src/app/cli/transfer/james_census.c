/* SPDX-License-Identifier: Apache-2.0 */
/* James keeps the scripts of a removed user, and can keep messages of a deleted mailbox. Those are warnings, and are not counted. */
#include "app/cli/transfer/james_census.h"

#include <string.h>

#include "app/storage/cassandra_reader.h"
#include "base/json.h"
#include "base/local.h"
#include "base/plural.h"
#include "db/james_tables.h"
#include "mailbox/user/scripts.h"
#include "store/account/mapping.h"
#include "store/account/quota_limit.h"
#include "store/account/user.h"
#include "store/cluster/walk.h"
#include "store/mailbox/counter.h"
#include "store/mailbox/path.h"
#include "store/message/view.h"

/* The tables that only James creates, and whose data is copied or is derived from what is copied. */
#define COPIED_TABLES                                                                                         \
    "sieve sieve_active sieve_space maxquota domainmaxquota defaultmaxquota2 currentquota quotacurrentvalue " \
    "vacation attachmentv2 attachmentmessageid threadtable threadlookuptable thread_2 thread_lookup_2 thread_lookup_3"

struct tally {
    json_int_t source;
    json_int_t target;
};

struct census {
    struct ph_cli_pass *pass;
    struct ph_app_reader *reader;
    struct ph_db *source;
    bool has_counters; /* the source's UIDs are not random */
    struct ph_migration_store target;
    struct ph_arena arena; /* of one row */
    struct tally scripts, quotas, rules, messages;
    json_t *limits;     /* of the target, by key_of_limit; true: a row of the source has named it */
    json_t *by_mailbox; /* the number of messages, by id */
    json_t *not_copied;
    json_int_t ownerless; /* rows of the table at hand */
    int result;
    struct ph_error *err;
};

static void count(struct census *c, struct tally *tally, bool is_copied, const char *what)
{
    tally->source++;
    tally->target += is_copied ? 1 : 0;
    if (!is_copied && c->result == PH_OK) {
        ph_cli_pass_report(c->pass, what, "James's tables have it, but the target does not");
    }
}

static void note_not_copied(struct census *c, const char *table, const char *which)
{
    json_array_append_new(c->not_copied, json_string(table));
    ph_cli_pass_warn(NULL, ph_arena_printf(&c->arena, "not copied: %s in James's table %s", which, table));
}

static int scan(struct census *c, const char *table, const char *columns, ph_app_reader_each *each)
{
    const struct ph_app_select select = {table, columns, .wants_quorum = true};
    c->ownerless = 0;
    PH_TRY(ph_app_reader_has(c->reader, table, NULL)
               ? ph_app_reader_select(c->reader, &select, each, c, c->err)
               : PH_OK);
    return c->result;
}

/* ---- Users, scripts and rules ---- */

/* James has such users without virtual hosting. A name with "#" is a hidden account. */
static void check_domain(struct census *c, const char *user)
{
    if (user[0] != '\0' && strpbrk(user, "@#") == NULL) {
        ph_cli_pass_report(
            c->pass, ph_arena_printf(&c->arena, "the user %s", user),
            "a name without a domain works only in a keyspace shared with James. Export the user's mail from the source, "
            "finish with --accept-incomplete, and import it into a new account before the target accepts mail");
    }
}

static bool take_user(json_t *row, void *ctx)
{
    struct census *c = ctx;
    ph_arena_reset(&c->arena);
    check_domain(c, ph_json_text_or_empty(row, "name"));
    c->ownerless += json_array_size(json_object_get(row, "authorized_users")) > 0 ? 1 : 0;
    return true;
}

static int stop_at_first(const struct ph_mailbox_row *row, void *ctx)
{
    (void)row;
    (void)ctx;
    return 1;
}

/* A user from LDAP can have mailboxes without a row. James's names are ids. */
static bool has_user(struct census *c, struct ph_id user)
{
    int result = ph_store_user_check(c->target.db, user, c->err);
    if (result == PH_ENOTFOUND) {
        result = ph_store_mailbox_list(c->target.db, user, stop_at_first, NULL, c->err);
        c->result = result < 0 ? result : PH_OK;
        return result == 1;
    }
    c->result = result;
    return result == PH_OK;
}

static bool take_script(json_t *row, void *ctx)
{
    struct census *c = ctx;
    const char *user = ph_json_text_or_empty(row, "user_name");
    const char *name = ph_json_text_or_empty(row, "script_name");
    const struct ph_access access = {.user = ph_id_stored(ph_bytes_str(user)), .is_administrator = true};
    struct ph_bytes content;
    ph_arena_reset(&c->arena);
    if (json_is_null(json_object_get(row, "script_content"))) {
        return true;
    }
    if (!has_user(c, access.user)) {
        c->ownerless++;
        return c->result == PH_OK;
    }
    const int result = ph_scripts_get(c->target.mailboxes, &access, access.user, ph_bytes_str(name),
                                      &c->arena, &content, c->err);
    c->result = result == PH_ENOTFOUND ? PH_OK : result;
    const bool is_same =
        result == PH_OK && ph_bytes_eq(content, ph_bytes_str(ph_json_text_or_empty(row, "script_content")));
    count(c, &c->scripts, is_same, ph_arena_printf(&c->arena, "the script %s of %s", name, user));
    return c->result == PH_OK;
}

static bool take_vacation(json_t *row, void *ctx)
{
    struct census *c = ctx;
    if (json_is_true(json_object_get(row, "is_enabled")) &&
        !has_user(c, ph_id_stored(ph_bytes_str(ph_json_text_or_empty(row, "account_id"))))) {
        c->ownerless++;
    }
    return c->result == PH_OK;
}

static int compare_mapping(struct ph_bytes mapping, void *ctx)
{
    return ph_bytes_eq(mapping, *(const struct ph_bytes *)ctx) ? 1 : 0;
}

static bool take_rule(json_t *row, void *ctx)
{
    struct census *c = ctx;
    const char *user = ph_json_text_or_empty(row, "user");
    const char *domain = ph_json_text_or_empty(row, "domain");
    const char *text = ph_json_text_or_empty(row, "mapping");
    struct ph_bytes mapping = ph_bytes_str(text);
    const int result = ph_store_mapping_get(c->target.db, ph_bytes_str(user), ph_bytes_str(domain),
                                            compare_mapping, &mapping, c->err);
    c->result = result < 0 ? result : PH_OK;
    ph_arena_reset(&c->arena);
    const char *what = ph_arena_printf(&c->arena, "the mapping %s@%s -> %s", user, domain, text);
    if (ph_migration_mapping_needs_james(mapping)) {
        c->rules.source++;
        ph_cli_pass_report(
            c->pass, what,
            "it has no effect in the target. In James, replace it with an alias or a forward, or remove it");
    } else {
        count(c, &c->rules, result == 1, what);
    }
    return c->result == PH_OK;
}

/* ---- Quotas ---- */

static const char *key_of_limit(struct census *c, const char *scope, const char *name, const char *type)
{
    const char *root = strchr(name, '&');
    name = strcmp(scope, "user") == 0 && root != NULL && name[0] == '#' ? root + 1 : name;
    return ph_arena_printf(&c->arena, "the %s quota of %s", type,
                           strcmp(scope, "global") == 0 ? "all" : name);
}

static int take_target_limit(const struct ph_quota_limit_row *row, void *ctx)
{
    struct census *c = ctx;
    ph_arena_reset(&c->arena);
    const char *key =
        key_of_limit(c, row->scope == PH_QUOTA_GLOBAL ? "global" : "", ph_arena_strdup(&c->arena, row->name),
                     row->type == PH_QUOTA_MESSAGES ? "count" : "size");
    (void)json_object_set_new_nocheck(c->limits, key, json_false());
    return 0;
}

/* A limit can be in several places. */
static void count_limit(struct census *c, const char *scope, const char *name, const char *type)
{
    ph_arena_reset(&c->arena);
    const char *key = key_of_limit(c, scope, name, type);
    const json_t *known = json_object_get(c->limits, key);
    if (!json_is_true(known)) {
        count(c, &c->quotas, known != NULL, key);
        (void)json_object_set_new_nocheck(c->limits, key, json_true());
    }
}

static bool take_limit(json_t *row, void *ctx)
{
    struct census *c = ctx;
    if (json_is_null(json_object_get(row, "quotalimit"))) {
        return true;
    }
    const char *component = ph_json_text_or_empty(row, "quotacomponent");
    if (strcmp(component, "mailbox") == 0 ||
        (strcmp(component, "MAILBOX") == 0 && ph_db_has_james_tables(c->source, PH_JAMES_READS_LIMITS_3_9))) {
        count_limit(c, ph_json_text_or_empty(row, "quotascope"), ph_json_text_or_empty(row, "identifier"),
                    ph_json_text_or_empty(row, "quotatype"));
    } else {
        c->ownerless++;
    }
    return true;
}

/* Its members are named after the scope, and after the types. */
static bool take_old_limits(json_t *row, void *ctx)
{
    static const char *const types[] = {"count", "size"};
    struct census *c = ctx;
    const char *scope = json_object_iter_key(json_object_iter(row));
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (!json_is_integer(json_object_get(row, types[i]))) {
            continue;
        }
        if (ph_db_has_james_tables(c->source, PH_JAMES_READS_LIMITS_3_8)) {
            count_limit(c, scope, ph_json_text_or_empty(row, scope), types[i]);
        } else {
            c->ownerless++;
        }
    }
    return true;
}

static int compare_quotas(struct census *c)
{
    static const char *const old[][2] = {
        {"maxquota", "quotaroot AS user, maxmessagecount AS count, maxstorage AS size"},
        {"domainmaxquota", "domain, maxmessagecount AS count, maxstorage AS size"},
        {"defaultmaxquota2", "key AS global, message AS count, storage AS size"}};
    PH_TRY(ph_store_quota_limits_list(c->target.db, take_target_limit, c, c->err));
    for (size_t i = 0; i < sizeof old / sizeof old[0]; i++) {
        PH_TRY(scan(c, old[i][0], old[i][1], take_old_limits));
        if (c->ownerless > 0) {
            note_not_copied(c, old[i][0],
                            "the limits, which James 3.9 reads only with quota.compatibility.mode,");
        }
    }
    PH_TRY(scan(c, "quotalimit", "*", take_limit));
    if (c->ownerless > 0) {
        note_not_copied(c, "quotalimit", "the limits for scripts and uploads, or those that do not apply,");
    }
    return PH_OK;
}

/* ---- Messages ---- */

static int take_message(const struct ph_walk_row *row, void *ctx, struct ph_error *err)
{
    struct census *c = ctx;
    char mailbox[PH_UUID_TEXT_LEN + 1];
    (void)err;
    ph_uuid_format(&row->mailbox_id, mailbox);
    if (row->has_size) {
        const json_int_t before = json_integer_value(json_object_get(c->by_mailbox, mailbox));
        (void)json_object_set_new_nocheck(c->by_mailbox, mailbox, json_integer(before + 1));
    }
    return PH_OK;
}

static int count_listed(const struct ph_message_viewed *message, void *ctx, struct ph_error *err)
{
    (void)message;
    (void)err;
    ++*(json_int_t *)ctx;
    return PH_OK;
}

/* With too low a counter, the target would assign the UIDs of expunged messages again, also in the emptied mailboxes. */
static int check_counter(struct census *c, const struct ph_uuid *mailbox, const char *what)
{
    uint64_t counter = 0;
    uint64_t excess = 0;
    bool exists;
    PH_TRY(ph_store_counter_get(c->source, PH_COUNTER_UID, mailbox, &counter, &exists, c->err));
    PH_TRY(ph_store_uid_excess(c->source, mailbox, counter, &excess, c->err));
    if (excess > 0) {
        ph_cli_pass_report(
            c->pass, what,
            "its UIDs are above its counter: set the source's cassandra.james_uid_increment to James's "
            "uid.modseq.increment");
    }
    return PH_OK;
}

static int compare_mailbox(struct census *c, const char *id, json_int_t wanted)
{
    struct ph_mailbox_row row = {0};
    json_int_t listed = 0;
    ph_arena_reset(&c->arena);
    PH_TRY(ph_uuid_parse(ph_bytes_str(id), &row.id));
    int result = ph_store_mailbox_get_by_id(c->source, &c->arena, &row, c->err);
    if (result == PH_ENOTFOUND) {
        c->ownerless += wanted;
        return PH_OK;
    }
    PH_TRY(result);
    PH_TRY(ph_store_message_view(c->target.db, &row.id, 0, count_listed, &listed, c->err));
    c->messages.source += wanted;
    c->messages.target += listed < wanted ? listed : wanted;
    const char *user = ph_arena_strdup(&c->arena, row.user.text); /* James's name */
    const char *what =
        ph_arena_printf(&c->arena, "the mailbox %s of %s", ph_arena_strdup(&c->arena, row.name), user);
    check_domain(c, user); /* a user from LDAP has no row */
    if (listed < wanted) {
        ph_cli_pass_report(
            c->pass, what,
            ph_arena_printf(&c->arena,
                            "imapUidTable has %s, but the target has %lld; run `posthouse check "
                            "--repair` on the source. --accept-incomplete omits those messages",
                            PH_PLURAL((uint64_t)wanted, "message"), (long long)listed));
    }
    return c->has_counters ? check_counter(c, &row.id, what) : PH_OK;
}

static int compare_messages(struct census *c)
{
    c->ownerless = 0;
    PH_TRY(ph_store_imap_uid_walk(c->source, PH_WALK_START, take_message, c, c->err));
    for (void *at = json_object_iter(c->by_mailbox); at != NULL;
         at = json_object_iter_next(c->by_mailbox, at)) {
        PH_TRY(compare_mailbox(c, json_object_iter_key(at), json_integer_value(json_object_iter_value(at))));
    }
    if (c->ownerless > 0) {
        note_not_copied(c, "imapuidtable",
                        ph_arena_printf(&c->arena, "%s of deleted mailboxes",
                                        PH_PLURAL((uint64_t)c->ownerless, "message")));
    }
    return PH_OK;
}

/* ---- The other tables ---- */

static bool take_any(json_t *row, void *ctx)
{
    (void)row;
    *(bool *)ctx = true;
    return false;
}

/* A table that cannot be read, such as a queue full of tombstones, is named too. */
static void name_other_tables(struct census *c)
{
    json_t *tables = ph_app_reader_foreign_tables(c->reader);
    for (size_t i = 0; i < json_array_size(tables); i++) {
        const struct ph_app_select select = {json_string_value(json_array_get(tables, i)), "*",
                                             .rows_max = 1};
        bool has_rows = false;
        if (!ph_bytes_has_word(PH_BYTES(COPIED_TABLES), ph_bytes_str(select.table)) &&
            (ph_app_reader_select(c->reader, &select, take_any, &has_rows, &(struct ph_error){0}) != PH_OK ||
             has_rows)) {
            note_not_copied(c, select.table, has_rows ? "the rows" : "any rows, which cannot be read,");
        }
    }
    json_decref(tables);
}

static int compare(struct census *c)
{
    PH_TRY(scan(c, "user",
                ph_app_reader_has(c->reader, "user", "authorized_users") ? "name, authorized_users" : "name",
                take_user));
    if (c->ownerless > 0) {
        note_not_copied(c, "user", "the delegations");
    }
    PH_TRY(scan(c, "sieve", "user_name, script_name, script_content", take_script));
    if (c->ownerless > 0) {
        note_not_copied(
            c, "sieve",
            ph_arena_printf(&c->arena, "%s of removed users", PH_PLURAL((uint64_t)c->ownerless, "script")));
    }
    PH_TRY(scan(c, "vacation", "account_id, is_enabled", take_vacation));
    if (c->ownerless > 0) {
        note_not_copied(c, "vacation", "the vacation replies of removed users");
    }
    PH_TRY(compare_quotas(c));
    PH_TRY(scan(c, "rrt", "*", take_rule));
    PH_TRY(compare_messages(c));
    name_other_tables(c);
    return PH_OK;
}

static json_t *json_of(struct tally tally)
{
    return json_pack("{s:I, s:I}", "source", tally.source, "target", tally.target);
}

int ph_cli_james_census(struct ph_cli_pass *pass, const struct ph_config *source, json_t **out_result,
                        struct ph_error *err)
{
    struct census c = {.pass = pass,
                       .source = ph_channel_admin(pass->source)->db,
                       .has_counters = source->root->cassandra.profile == PH_CONFIG_PROFILE_LWT,
                       .target = ph_cli_pass_target(pass),
                       .err = err};
    int result = ph_app_reader_open(source, &c.reader, err);
    if (result != PH_OK) {
        return result;
    }
    c.limits = json_object();
    c.by_mailbox = json_object();
    c.not_copied = json_array();
    ph_arena_init(&c.arena, 0);
    result = compare(&c);
    *out_result = json_pack("{s:{s:o, s:o, s:o, s:o}, s:o}", "compared", "scripts", json_of(c.scripts),
                            "quotas", json_of(c.quotas), "rules", json_of(c.rules), "messages",
                            json_of(c.messages), "tables_not_copied", c.not_copied);
    ph_arena_fini(&c.arena);
    json_decref(c.limits);
    json_decref(c.by_mailbox);
    ph_app_reader_close(&c.reader);
    return result;
}
