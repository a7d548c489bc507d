/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An applied default leaves a marker, "/default/NAME", among the user's special uses (mailbox/tree/uses.h). JMAP reads that
 * partition anyway, and it is removed with the user. Markers are written last, so an interrupted attempt is repeated.
 */
#include "mailbox/tree/defaults.h"

#include <stdlib.h>

#include "account/records.h"
#include "base/array.h"
#include "base/local.h"
#include "base/mem.h"
#include "mailbox/acl/acl.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/name.h"
#include "mailbox/news.h"
#include "mailbox/tree/catalog.h"
#include "mailbox/tree/subscriptions.h"
#include "mailbox/tree/uses.h"

#define MARKER "/default/"

enum { ATTEMPTS_MAX = 3 };

struct ph_defaults {
    struct ph_arena arena;
    struct ph_default_mailbox *items; /* INBOX first; no name and no use appears twice */
    size_t count;
};

/* ---- The list ---- */

int ph_default_mailbox_parse(struct ph_bytes text, char separator, struct ph_arena *arena,
                             struct ph_default_mailbox *out_mailbox, struct ph_error *err)
{
    unsigned use = 0;
    size_t backslash = ph_bytes_find(text, '\\');
    if (backslash < text.len && (backslash == 0 || text.ptr[backslash - 1] == ' ')) {
        use = ph_use_find(ph_bytes_from(text, backslash + 1));
        if (use == 0 || !ph_uses_are_possible(use)) {
            return ph_fail(err, PH_EINVALID, "this special-use attribute is not supported");
        }
        text = ph_bytes_first(text, backslash);
        while (text.len > 0 && text.ptr[text.len - 1] == ' ') {
            text.len--;
        }
    }
    /* The limit only has to exceed that of a name: a longer text is refused either way. */
    struct ph_buf stored = PH_BUF((size_t)16 * PH_MAILBOX_NAME_MAX);
    ph_mailbox_name_parse(
        ph_bytes_first(text, text.len > PH_MAILBOX_NAME_MAX * 4 ? PH_MAILBOX_NAME_MAX * 4 : text.len),
        separator, &stored);
    int result = ph_mailbox_name_canonical(ph_buf_view(&stored), arena, &out_mailbox->name, err);
    ph_buf_fini(&stored);
    result = result == PH_OK ? ph_mailbox_name_check_new(out_mailbox->name, err) : result;
    if (result != PH_OK) {
        return result;
    }
    if (use != 0 && ph_mailbox_name_is_inbox(out_mailbox->name)) {
        return ph_fail(err, PH_EINVALID, "INBOX cannot have a special-use attribute");
    }
    out_mailbox->use = use != 0 ? use : ph_use_of_name(out_mailbox->name);
    return PH_OK;
}

/* Returns the count if NAME is not in the list. */
static size_t index_of(const struct ph_defaults *defaults, struct ph_bytes name)
{
    size_t i = 0;
    while (i < defaults->count && !ph_bytes_eq(defaults->items[i].name, name)) {
        i++;
    }
    return i;
}

int ph_defaults_configure(struct ph_mailboxes *mailboxes, char *const *entries, size_t count, char separator,
                          struct ph_error *err)
{
    if (count == 0) {
        return PH_OK;
    }
    struct ph_defaults *defaults = ph_zalloc(sizeof *defaults);
    ph_arena_init(&defaults->arena, 0);
    defaults->items = ph_arena_alloc(&defaults->arena, (count + 1) * sizeof *defaults->items);
    defaults->items[defaults->count++] = (struct ph_default_mailbox){PH_BYTES("INBOX"), 0};
    unsigned taken = 0;
    for (size_t i = 0; i < count; i++) {
        struct ph_default_mailbox item = {PH_BYTES(""), 0};
        struct ph_error cause = {0};
        if (ph_default_mailbox_parse(ph_bytes_str(entries[i]), separator, &defaults->arena, &item, &cause) !=
            PH_OK) {
            ph_defaults_free(&defaults);
            return ph_fail(err, PH_EINVALID,
                           "mailboxes.defaults: \"%.60s\" with the store's separator '%c': %.120s",
                           entries[i], separator, cause.text);
        }
        if (index_of(defaults, item.name) == defaults->count) {
            item.use &= ~taken;
            taken |= item.use;
            defaults->items[defaults->count++] = item;
        }
    }
    mailboxes->defaults = defaults;
    return PH_OK;
}

void ph_defaults_free(struct ph_defaults **defaults)
{
    if (*defaults != NULL) {
        ph_arena_fini(&(*defaults)->arena);
        free(*defaults);
        *defaults = NULL;
    }
}

size_t ph_defaults_count(const struct ph_mailboxes *mailboxes)
{
    return mailboxes->defaults == NULL ? 0 : mailboxes->defaults->count;
}

static size_t index_of_marker(const struct ph_defaults *defaults, struct ph_bytes key)
{
    return ph_bytes_starts(key, PH_BYTES(MARKER)) ? index_of(defaults, ph_bytes_from(key, sizeof MARKER - 1))
                                                  : defaults->count;
}

bool ph_defaults_is_marker(const struct ph_mailboxes *mailboxes, struct ph_bytes key)
{
    const struct ph_defaults *defaults = mailboxes->defaults;
    return defaults != NULL && index_of_marker(defaults, key) < defaults->count;
}

/* ---- Reading an account ---- */

struct account {
    struct ph_mailboxes *mailboxes;
    const struct ph_defaults *defaults;
    struct ph_id user;
    struct ph_arena arena;
    struct ph_plan plan;
    bool *is_applied; /* for each default */
    size_t applied_count;
    struct ph_uses uses;
    struct ph_mailbox *existing;
    size_t existing_count;
    size_t existing_capacity;
    PH_ARRAY(struct ph_uuid) created;
};

static int take_entry(const struct ph_record_entry *entry, void *ctx)
{
    struct account *account = ctx;
    size_t index = index_of_marker(account->defaults, entry->key);
    if (index < account->defaults->count) {
        account->is_applied[index] = true;
        account->applied_count++;
    } else {
        ph_uses_take(entry, &account->uses);
    }
    return 0;
}

static int take_mailbox(const struct ph_mailbox_row *row, void *ctx)
{
    struct account *account = ctx;
    if (account->existing_count == account->existing_capacity) {
        account->existing_capacity = account->existing_capacity * 2 + 16;
        account->existing =
            ph_realloc(account->existing, account->existing_capacity * sizeof *account->existing);
    }
    struct ph_mailbox *mailbox = &account->existing[account->existing_count++];
    *mailbox = (struct ph_mailbox){row->id, account->user, ph_arena_bytes(&account->arena, row->name),
                                   row->uid_validity};
    ph_uses_see(&account->uses, mailbox);
    return 0;
}

/* Returns the existing mailbox that has USE, or NULL. */
static const struct ph_mailbox *find_holder(const struct account *account, unsigned use)
{
    for (size_t i = account->existing_count; i-- > 0;) {
        if ((ph_uses_of(&account->uses, &account->existing[i].id) & use) != 0) {
            return &account->existing[i];
        }
    }
    return NULL;
}

int ph_defaults_will_create(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes name,
                            bool *out_will_create, struct ph_error *err)
{
    const size_t count = ph_defaults_count(mailboxes);
    const size_t index = count == 0 ? 0 : index_of(mailboxes->defaults, name);
    *out_will_create = false;
    if (index == count) {
        return PH_OK;
    }
    struct account account = {
        .defaults = mailboxes->defaults, .user = user, .is_applied = ph_zalloc(count * sizeof(bool))};
    ph_arena_init(&account.arena, 0);
    int result =
        ph_records_list(mailboxes->db, PH_RECORD_USES, user, PH_BYTES("/"), take_entry, &account, err);
    result =
        result == PH_OK ? ph_store_mailbox_list(mailboxes->db, user, take_mailbox, &account, err) : result;
    *out_will_create = result == PH_OK && !account.is_applied[index] &&
                       find_holder(&account, mailboxes->defaults->items[index].use) == NULL;
    free(account.is_applied);
    free(account.existing);
    ph_arena_fini(&account.arena);
    return result;
}

int ph_defaults_find_pending(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes name,
                             unsigned use, struct ph_default_mailbox *out_mailbox, struct ph_error *err)
{
    const size_t count = ph_defaults_count(mailboxes);
    for (size_t i = 0; i < count; i++) {
        *out_mailbox = mailboxes->defaults->items[i];
        if ((name.len == 0 || ph_bytes_eq(out_mailbox->name, name)) &&
            (use == 0 || out_mailbox->use == use)) {
            struct account account = {.defaults = mailboxes->defaults,
                                      .is_applied = ph_zalloc(count * sizeof(bool))};
            const int result = ph_records_list(mailboxes->db, PH_RECORD_USES, user, PH_BYTES(MARKER),
                                               take_entry, &account, err);
            const bool is_applied = account.is_applied[i];
            free(account.is_applied);
            return result == PH_OK && is_applied ? PH_ENOTFOUND : result;
        }
    }
    return PH_ENOTFOUND;
}

/* ---- Applying ---- */

static void subscribe(struct account *account, struct ph_bytes name)
{
    ph_subscription_add(account->mailboxes, &account->plan, account->user, name);
    ph_news_named(account->mailboxes, &account->plan, account->user,
                  &(struct ph_feed_name){PH_FEED_SUBSCRIPTION, name, {0}});
}

static int create(struct account *account, struct ph_bytes name, struct ph_uuid *out_id, struct ph_error *err)
{
    struct ph_mailbox_row row = {.user = account->user, .name = name};
    const struct ph_mailbox_creation how = {.if_exists = PH_ECONFLICT, .is_unconditional = true};
    PH_TRY(ph_catalog_create(account->mailboxes, &row, how, &account->plan, err));
    ph_news_named(account->mailboxes, &account->plan, account->user,
                  &(struct ph_feed_name){PH_FEED_CREATED, name, {0}});
    ph_array_push(&account->created, row.id);
    *out_id = row.id;
    return PH_OK;
}

static int apply_one(struct account *account, const struct ph_default_mailbox *wanted, struct ph_error *err)
{
    const struct ph_mailbox *named = NULL;
    const struct ph_mailbox *holder = find_holder(account, wanted->use);
    for (size_t i = 0; i < account->existing_count; i++) {
        const struct ph_mailbox *mailbox = &account->existing[i];
        named = ph_bytes_eq(mailbox->name, wanted->name) ? mailbox : named;
    }
    if (holder != NULL) {
        /* The use may only be inferred from the name. Storing it lets it survive a rename. */
        ph_uses_put(account->user, wanted->use, &holder->id, &account->plan);
        subscribe(account, holder->name);
        if (named != NULL && named != holder) {
            subscribe(account, named->name);
        }
        return PH_OK;
    }
    struct ph_uuid id = named != NULL ? named->id : (struct ph_uuid){{0}};
    int result = PH_OK;
    if (named == NULL && !ph_mailbox_name_is_inbox(wanted->name)) {
        result = create(account, wanted->name, &id, err);
    }
    bool has_other_use = named != NULL && ph_uses_of(&account->uses, &id) != 0;
    if (wanted->use != 0 && !has_other_use && !ph_uses_is_settled(&account->uses, wanted->use)) {
        ph_uses_put(account->user, wanted->use, &id, &account->plan);
    }
    subscribe(account, wanted->name);
    return result;
}

static void add_markers(struct account *account)
{
    for (size_t i = 0; i < account->defaults->count; i++) {
        if (!account->is_applied[i]) {
            struct ph_bytes name = account->defaults->items[i].name;
            char *key =
                ph_arena_printf(&account->arena, MARKER "%.*s", (int)name.len, (const char *)name.ptr);
            ph_record_put(&account->plan, PH_RECORD_USES, account->user, ph_bytes_str(key), PH_BYTES("1"));
        }
    }
}

/* Gives the new mailboxes of a shared mailbox the rights of its INBOX. */
static int share_created(struct account *account, struct ph_error *err)
{
    struct ph_mailbox_row inbox;
    bool exists;
    PH_TRY(ph_mailbox_find(account->mailboxes, account->user, PH_BYTES("INBOX"), &inbox, &exists, err));
    for (size_t i = 0; i < account->created.count; i++) {
        PH_TRY(ph_acl_inherit(account->mailboxes, account->user, &inbox.id, &account->created.items[i], err));
    }
    return PH_OK;
}

static int apply_missing(struct account *account, struct ph_error *err)
{
    struct ph_db *db = account->mailboxes->db;
    const bool is_atomic = account->mailboxes->caps.has_transactions;
    int result = ph_catalog_list(account->mailboxes, account->user, take_mailbox, account, err);
    ph_plan_init(&account->plan, &account->arena);
    for (size_t i = 0; result == PH_OK && i < account->defaults->count; i++) {
        result = account->is_applied[i] ? PH_OK : apply_one(account, &account->defaults->items[i], err);
    }
    if (result == PH_OK && !is_atomic) {
        result = ph_db_apply(db, &account->plan, err);
        ph_plan_init(&account->plan, &account->arena);
    }
    if (result == PH_OK) {
        add_markers(account);
        result = ph_db_apply(db, &account->plan, err);
    }
    return result == PH_OK && ph_acl_is_shared_account(account->mailboxes, account->user)
               ? share_created(account, err)
               : result;
}

/* PH_ECONFLICT: another session or a delivery created one of the mailboxes first. */
static int attempt(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_error *err)
{
    const size_t count = mailboxes->defaults->count;
    struct account account = {.mailboxes = mailboxes, .defaults = mailboxes->defaults, .user = user};
    ph_arena_init(&account.arena, 0);
    account.is_applied = ph_zalloc(count * sizeof *account.is_applied);
    int result =
        ph_records_list(mailboxes->db, PH_RECORD_USES, user, PH_BYTES("/"), take_entry, &account, err);
    if (result == PH_OK && account.applied_count < count) {
        result = apply_missing(&account, err);
    }
    free(account.is_applied);
    free(account.existing);
    ph_array_fini(&account.created);
    ph_arena_fini(&account.arena);
    return result;
}

void ph_defaults_apply(struct ph_mailboxes *mailboxes, struct ph_id user)
{
    if (mailboxes->defaults == NULL) {
        return;
    }
    struct ph_error err = {0};
    int result = PH_ECONFLICT;
    for (unsigned i = 0; result == PH_ECONFLICT && i < ATTEMPTS_MAX; i++) {
        result = attempt(mailboxes, user, &err);
    }
    if (result != PH_OK) {
        struct ph_log_line line;
        ph_log_begin(&line, mailboxes->log, PH_LOG_WARNING, "default-mailboxes-failed");
        ph_log_bytes(&line, "user", ph_owner_address(mailboxes, user));
        ph_log_error(&line, &err);
        ph_log_end(&line);
    }
}
