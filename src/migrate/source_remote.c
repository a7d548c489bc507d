/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An account at a live IMAP server. Mailboxes are opened read-only and messages peeked at: nothing changes there.
 *
 * A connection that breaks while messages come is made again, and the rest asked for one by one. So it shows at which message the
 * server stumbles, because it cannot read it or hangs there: that is named and passed over, and the others are not to suffer. A
 * server that gives nothing at all, TRIES times, is given up.
 */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/mem.h"
#include "migrate/format/uidl_format.h"
#include "migrate/imap/remote_listing.h"
#include "migrate/imap/remote_name.h"
#include "migrate/source-private.h"

enum { FOLDERS_MAX = 100000, TRIES = 3, COMMAND_BYTES = 60000, WHERE_BYTES = 600 };

struct folder {
    char *wire; /* its name there */
    char *name;
    uint64_t messages;
    bool has_dot; /* a dot in its name was replaced */
};

/* One of those that were asked for. */
struct wanted {
    size_t index;  /* of the listing */
    bool is_done;  /* it came, or is gone, or was given up */
    bool is_asked; /* by the last command */
    bool is_there;
};

struct account {
    struct ph_source source;
    const struct ph_remote_options *options;
    struct ph_remote *remote;
    struct folder *folders;
    size_t folder_count;
    size_t next_folder; /* the one that stands is before it */
    char **subscriptions;
    size_t subscription_count;
    size_t next_subscription;
    struct ph_remote_listing listing;
    size_t next_listed;
    size_t *shown; /* indexes of those listed since the last message */
    size_t shown_count;
    size_t shown_capacity;
    struct wanted *wanted;
    size_t wanted_count;
    size_t wanted_capacity;
    bool has_inbox; /* LIST returned it */
    bool is_fetching;
    bool is_careful;   /* one by one, after something went wrong */
    unsigned failures; /* since a message came */
    int own_trouble;   /* ours, not the server's */
    bool is_too_large;
    struct ph_buf uidl;
    char where[WHERE_BYTES];
};

static void say(struct account *account, const char *where, const char *text)
{
    ph_source_leave_out(&account->source, where, text);
}

static const char *where_is(struct account *account, uint64_t uid)
{
    snprintf(account->where, sizeof account->where, "%.500s: UID %llu",
             account->folders[account->next_folder - 1].name, (unsigned long long)uid);
    return account->where;
}

/* ---- Content ---- */

static int begin_body(void *ctx, uint64_t octets, struct ph_error *err)
{
    struct account *account = ctx;
    ph_message_sink_begin(&account->source.sink);
    account->is_too_large = false;
    return octets <= account->source.options.message_max_bytes
               ? PH_OK
               : ph_fail(err, PH_EINVALID, "the server sent %llu bytes of content, more than it announced",
                         (unsigned long long)octets);
}

static int write_body(void *ctx, struct ph_bytes octets, struct ph_error *err)
{
    struct account *account = ctx;
    if (account->is_too_large) {
        return PH_OK;
    }
    int result = ph_message_sink_write(&account->source.sink, octets, err);
    account->is_too_large = result == PH_ELIMIT;
    account->own_trouble = account->is_too_large ? PH_OK : result;
    return account->own_trouble;
}

static int connect_account(struct account *account, struct ph_error *err)
{
    int result = ph_remote_open(account->options, &account->remote, err);
    if (result == PH_OK) {
        account->remote->body = (struct ph_remote_body){account, begin_body, write_body};
    }
    return result;
}

/* ---- Folders ---- */

static bool is_of_others(const struct ph_remote *remote, struct ph_bytes name)
{
    struct ph_bytes rest = ph_buf_view(&remote->other_prefix);
    while (rest.len > 0) {
        size_t end = ph_bytes_find(rest, 0);
        struct ph_bytes prefix = ph_bytes_first(rest, end);
        rest = ph_bytes_from(rest, end + 1);
        /* Also "Shared" of "Shared/". */
        if (ph_bytes_starts(name, prefix) || (name.len + 1 == prefix.len && ph_bytes_starts(prefix, name))) {
            return true;
        }
    }
    return false;
}

/* The name here of what the answer lists; NULL: none, which was said. */
static char *name_of(struct account *account, bool *out_has_dot)
{
    const struct ph_remote_answer *answer = &account->remote->answer;
    const struct ph_remote_names names = {answer->delimiter, ph_buf_view(&account->remote->prefix)};
    struct ph_buf name = PH_BUF(8192);
    struct ph_error trouble = {0};
    char *text = NULL;
    char *wire = ph_bytes_dup(answer->name);
    if (ph_remote_name_from(&names, answer->name, &name, out_has_dot, &trouble) == PH_OK) {
        text = ph_bytes_dup(ph_buf_view(&name));
        if (*out_has_dot && answer->kind == PH_REMOTE_LIST) {
            ph_source_report_dot(&account->source, wire);
        }
    } else {
        say(account, wire, trouble.text);
    }
    free(wire);
    ph_buf_fini(&name);
    return text;
}

/* Takes ownership of FOLDER's strings. */
static void add_folder(struct account *account, struct folder folder)
{
    if ((account->folder_count & (account->folder_count - 1)) == 0) {
        size_t capacity = account->folder_count == 0 ? 1 : account->folder_count * 2;
        account->folders = ph_realloc(account->folders, capacity * sizeof account->folders[0]);
    }
    account->folders[account->folder_count++] = folder;
}

static int note_folder(void *ctx, struct ph_error *err)
{
    struct account *account = ctx;
    const struct ph_remote_answer *answer = &account->remote->answer;
    account->has_inbox |= answer->kind == PH_REMOTE_LIST && ph_bytes_ieq(answer->name, PH_BYTES("INBOX"));
    if (answer->kind != PH_REMOTE_LIST || (answer->attributes & PH_REMOTE_NO_MAILBOX) != 0 ||
        is_of_others(account->remote, answer->name)) {
        return PH_OK;
    }
    if (account->folder_count == FOLDERS_MAX) {
        return ph_fail(err, PH_ELIMIT, "more than %d mailboxes", FOLDERS_MAX);
    }
    bool has_dot = false;
    char *name = name_of(account, &has_dot);
    if (name != NULL) {
        add_folder(account, (struct folder){ph_bytes_dup(answer->name), name, 0, has_dot});
    }
    return PH_OK;
}

static int note_subscription(void *ctx, struct ph_error *err)
{
    struct account *account = ctx;
    const struct ph_remote_answer *answer = &account->remote->answer;
    if (answer->kind != PH_REMOTE_LSUB || (answer->attributes & PH_REMOTE_NO_MAILBOX) != 0 ||
        is_of_others(account->remote, answer->name)) {
        return PH_OK;
    }
    if (account->subscription_count == FOLDERS_MAX) {
        return ph_fail(err, PH_ELIMIT, "more than %d subscriptions", FOLDERS_MAX);
    }
    bool has_dot = false;
    char *name = name_of(account, &has_dot);
    if (name != NULL) {
        size_t count = account->subscription_count;
        if ((count & (count - 1)) == 0) {
            account->subscriptions = ph_realloc(account->subscriptions, (count == 0 ? 1 : count * 2) *
                                                                            sizeof account->subscriptions[0]);
        }
        account->subscriptions[account->subscription_count++] = name;
    }
    return PH_OK;
}

static int note_count(void *ctx, struct ph_error *err)
{
    (void)err;
    struct account *account = ctx;
    if (account->remote->answer.kind == PH_REMOTE_MESSAGES) {
        account->folders[account->next_folder].messages = account->remote->answer.number;
    }
    return PH_OK;
}

/* For the progress, so it is no matter where a server refuses. */
static int count_messages(struct account *account, struct ph_error *err)
{
    int result = PH_OK;
    for (; result == PH_OK && account->next_folder < account->folder_count; account->next_folder++) {
        struct ph_buf command = PH_BUF(COMMAND_BYTES);
        ph_buf_str(&command, "STATUS ");
        ph_remote_put_quoted(&command, ph_bytes_str(account->folders[account->next_folder].wire));
        ph_buf_str(&command, " (MESSAGES)");
        result = ph_remote_run(account->remote, ph_buf_cstr(&command), note_count, account, err);
        result = result == PH_EDENIED ? PH_OK : result;
        ph_buf_fini(&command);
        account->source.count += account->folders[account->next_folder].messages;
    }
    account->next_folder = 0;
    return result;
}

/* Returns the name that identifies the folder at the server, where INBOX is case-insensitive. */
static const char *path_of(const struct folder *folder)
{
    return ph_bytes_ieq(ph_bytes_str(folder->wire), PH_BYTES("INBOX")) ? "INBOX" : folder->wire;
}

/* INBOX first, as everywhere. */
static int by_name(const void *a, const void *b)
{
    const char *left = ((const struct folder *)a)->name;
    const char *right = ((const struct folder *)b)->name;
    int is_left = strcmp(left, "INBOX") == 0;
    int is_right = strcmp(right, "INBOX") == 0;
    int order = is_left != is_right ? is_right - is_left : strcmp(left, right);
    return order != 0 ? order : strcmp(path_of(a), path_of(b));
}

static void end_folder(struct account *account)
{
    ph_remote_listing_fini(&account->listing);
    account->next_listed = 0;
    account->shown_count = 0;
    account->wanted_count = 0;
    account->is_careful = false;
}

/* The server as it was named: who names it otherwise later has nothing deleted, which is the safe side. */
static int64_t origin_of(const struct account *account, const char *wire)
{
    struct ph_buf name = PH_BUF(16384);
    ph_buf_printf(&name, "%s%c%s%c", account->options->link.host, '\0', wire, '\0');
    ph_buf_bytes(&name, account->options->user);
    uint64_t origin = (uint64_t)ph_import_origin("imap folder", ph_buf_view(&name));
    bool is_whole = !name.has_overflowed;
    ph_buf_fini(&name);
    return is_whole ? (int64_t)((origin & ~(uint64_t)UINT32_MAX) | account->listing.uid_validity) : 0;
}

/* Sorts the folders, drops those that the server listed twice, and registers their names. */
static void register_folders(struct account *account)
{
    size_t kept = 0;
    qsort(account->folders, account->folder_count, sizeof account->folders[0], by_name);
    for (size_t i = 0; i < account->folder_count; i++) {
        const struct folder folder = account->folders[i];
        if (kept > 0 && by_name(&account->folders[kept - 1], &folder) == 0) {
            free(folder.wire);
            free(folder.name);
            continue;
        }
        account->folders[kept++] = folder;
        ph_folder_names_add(&account->source.names, path_of(&folder), ph_bytes_str(folder.name),
                            folder.has_dot, origin_of(account, folder.wire));
    }
    account->folder_count = kept;
}

/* Reports the messages that the server counts but did not list, by the gaps in the sequence numbers. */
static void report_unlisted(struct account *account, const struct folder *folder)
{
    enum { GAPS_MAX = 20 };
    const struct ph_remote_listing *listing = &account->listing;
    struct ph_buf text = PH_BUF(2048);
    ph_buf_printf(&text, "not imported: the server did not list %llu of its %llu messages; sequence numbers",
                  (unsigned long long)listing->unlisted, (unsigned long long)listing->selected);
    uint64_t expected = 1;
    unsigned gaps = 0;
    for (size_t i = 0; i <= listing->count && gaps <= GAPS_MAX; i++) {
        uint64_t number = i < listing->count ? listing->list[i].number : listing->selected + 1;
        if (number > expected && ++gaps > GAPS_MAX) {
            ph_buf_str(&text, " and more");
        } else if (number == expected + 1) {
            ph_buf_printf(&text, " %llu", (unsigned long long)expected);
        } else if (number > expected) {
            ph_buf_printf(&text, " %llu:%llu", (unsigned long long)expected,
                          (unsigned long long)(number - 1));
        }
        expected = number >= expected ? number + 1 : expected;
    }
    say(account, folder->name, ph_buf_cstr(&text));
    ph_buf_fini(&text);
}

static int next_folder(struct ph_source *source, struct ph_source_folder *out_folder, struct ph_error *err)
{
    struct account *account = (struct account *)source;
    end_folder(account);
    while (account->next_folder < account->folder_count) {
        const struct folder *folder = &account->folders[account->next_folder++];
        struct ph_error trouble = {0};
        int result = ph_remote_listing_read(account->remote, ph_bytes_str(folder->wire), false,
                                            &account->listing, &trouble);
        if (result == PH_OK && account->listing.uid_validity == 0) {
            result =
                ph_fail(&trouble, PH_EDENIED,
                        "the server reports no UIDVALIDITY for it, so its messages cannot be identified");
        }
        if (result == PH_OK) {
            if (account->listing.unlisted > 0) {
                report_unlisted(account, folder);
            }
            *out_folder = (struct ph_source_folder){
                .path = path_of(folder),
                .name = ph_bytes_str(folder->name),
                .uid_validity = account->listing.uid_validity,
                .uid_next = account->listing.uid_next,
                .messages = account->listing.exists,
                .origin = origin_of(account, folder->wire),
            };
            return 1;
        }
        if (result != PH_EDENIED) {
            *err = trouble;
            return result;
        }
        say(account, folder->name, trouble.text);
        end_folder(account);
    }
    return 0;
}

static int next_subscription(struct ph_source *source, struct ph_bytes *out_name, struct ph_error *err)
{
    (void)err;
    struct account *account = (struct account *)source;
    if (account->next_subscription == account->subscription_count) {
        return 0;
    }
    *out_name = ph_bytes_str(account->subscriptions[account->next_subscription++]);
    return 1;
}

/* ---- Messages ---- */

static void find_uidl(struct account *account, const struct ph_remote_listed *listed)
{
    const char *format = account->source.options.uidl_format;
    bool is_inbox = strcmp(account->folders[account->next_folder - 1].name, "INBOX") == 0;
    format = format == NULL && account->remote->is_dovecot ? PH_UIDL_FORMAT_DOVECOT : format;
    ph_buf_clear(&account->uidl);
    if (is_inbox && format != NULL && strcmp(format, "none") != 0) {
        const struct ph_uidl_parts parts = {.uid = listed->uid,
                                            .uid_validity = account->listing.uid_validity};
        (void)ph_uidl_format_put(format, &parts, &account->uidl);
    }
}

/* What is known without its content. */
static void describe(struct account *account, const struct ph_remote_listed *listed,
                     struct ph_source_message *out)
{
    static const uint8_t no_digest[PH_DIGEST_BYTES];
    char name[1200];
    int len =
        snprintf(name, sizeof name, "%.1000s/%lu/%lu/%lld", account->folders[account->next_folder - 1].wire,
                 (unsigned long)account->listing.uid_validity, (unsigned long)listed->uid,
                 (long long)(listed->date_ms / 1000));
    *out = (struct ph_source_message){.where = where_is(account, listed->uid)};
    ph_import_key("imap", ph_bytes_of(name, (size_t)len), no_digest, out->key);
    find_uidl(account, listed);
    out->kept = (struct ph_message_kept){
        .flags = listed->flags,
        .keywords = ph_keywords_get(&account->listing.keywords, listed->keywords),
        .uidl = ph_buf_view(&account->uidl),
    };
    out->uid = listed->uid;
    out->internal_date_ms = listed->date_ms;
    out->save_date_ms = listed->save_date_ms;
    out->octets = listed->octets;
}

static int next_listed(struct ph_source *source, struct ph_source_message *out_message, struct ph_error *err)
{
    (void)err;
    struct account *account = (struct account *)source;
    while (account->next_listed < account->listing.count) {
        size_t index = account->next_listed++;
        const struct ph_remote_listed *listed = &account->listing.list[index];
        if (listed->octets > source->options.message_max_bytes) {
            say(account, where_is(account, listed->uid), "larger than limits.message_bytes");
            continue;
        }
        if (account->shown_count == account->shown_capacity) {
            account->shown_capacity = account->shown_capacity == 0 ? 64 : account->shown_capacity * 2;
            account->shown = ph_realloc(account->shown, account->shown_capacity * sizeof account->shown[0]);
        }
        account->shown[account->shown_count++] = index;
        describe(account, listed, out_message);
        return 1;
    }
    return 0;
}

static void want(struct ph_source *source, size_t index)
{
    struct account *account = (struct account *)source;
    if (account->wanted_count == account->wanted_capacity) {
        account->wanted_capacity = account->wanted_capacity == 0 ? 64 : account->wanted_capacity * 2;
        account->wanted = ph_realloc(account->wanted, account->wanted_capacity * sizeof account->wanted[0]);
    }
    account->wanted[account->wanted_count++] = (struct wanted){.index = account->shown[index]};
}

/* ---- Fetching ---- */

static struct wanted *find_wanted(struct account *account, uint64_t uid)
{
    size_t index = ph_remote_listing_find(&account->listing, uid);
    for (size_t i = 0; uid != 0 && i < account->wanted_count; i++) {
        if (account->wanted[i].index == index) {
            return &account->wanted[i];
        }
    }
    return NULL;
}

/* "UID FETCH SET ITEMS" of what has not come yet; empty where all has. Of one alone, where care is needed. */
static void put_command(struct account *account, const char *items, struct ph_buf *out)
{
    size_t *indexes = ph_alloc((account->wanted_count + 1) * sizeof *indexes);
    size_t count = 0;
    for (size_t i = 0; i < account->wanted_count; i++) {
        struct wanted *one = &account->wanted[i];
        one->is_asked = !one->is_done && (count == 0 || !account->is_careful);
        if (one->is_asked) {
            indexes[count++] = one->index;
        }
    }
    if (count > 0) {
        ph_buf_str(out, "UID FETCH ");
        ph_remote_put_set(out, &account->listing, indexes, count);
        ph_buf_str(out, items);
    }
    free(indexes);
}

static int note_there(void *ctx, struct ph_error *err)
{
    (void)err;
    struct account *account = ctx;
    struct wanted *one = find_wanted(account, account->remote->answer.fetched.uid);
    if (one != NULL) {
        one->is_there = true;
    }
    return PH_OK;
}

/* Something that was asked for did not come. One of many: they are asked for one by one, from now on. One alone is what the
 * server stumbled over. */
static void stumble(struct account *account, const char *text)
{
    for (size_t i = 0; account->is_careful && i < account->wanted_count; i++) {
        struct wanted *one = &account->wanted[i];
        if (one->is_asked && !one->is_done) {
            say(account, where_is(account, account->listing.list[one->index].uid), text);
            one->is_done = true;
        }
    }
    account->is_careful = true;
}

/* The command is done. What did not come was deleted meanwhile, or the server cannot give it. */
static int look_for_rest(struct account *account, struct ph_error *err)
{
    char text[200];
    const struct ph_remote_answer *answer = &account->remote->answer;
    snprintf(text, sizeof text, "the server did not return the message: %.*s",
             (int)(answer->text.len < 150 ? answer->text.len : 150), (const char *)answer->text.ptr);
    size_t missing = 0;
    for (size_t i = 0; i < account->wanted_count; i++) {
        account->wanted[i].is_there = false;
        missing += account->wanted[i].is_asked && !account->wanted[i].is_done ? 1 : 0;
    }
    if (missing == 0) {
        return PH_OK;
    }
    struct ph_buf command = PH_BUF(COMMAND_BYTES);
    put_command(account, " (UID)", &command);
    int result = ph_remote_run(account->remote, ph_buf_cstr(&command), note_there, account, err);
    missing = 0;
    for (size_t i = 0; i < account->wanted_count; i++) {
        struct wanted *one = &account->wanted[i];
        if (result == PH_OK && one->is_asked && !one->is_done && !one->is_there) {
            say(account, where_is(account, account->listing.list[one->index].uid),
                "not imported: it was deleted or moved on the server during the import; import again");
            one->is_done = true;
        }
        missing += one->is_asked && !one->is_done ? 1 : 0;
    }
    if (missing > 0) {
        stumble(account, text);
    }
    ph_buf_fini(&command);
    return result == PH_EDENIED ? PH_OK : result;
}

/* The session is lost: another. */
static int recover(struct account *account, struct ph_error *err)
{
    struct ph_error trouble = *err;
    int result = trouble.code;
    if (account->own_trouble != PH_OK || ++account->failures > TRIES) {
        return result;
    }
    stumble(account, trouble.text);
    account->remote->has_ended = true;
    ph_remote_close(&account->remote);
    result = connect_account(account, err);
    if (result == PH_OK) {
        struct ph_remote_listing now = {0};
        result = ph_remote_select(
            account->remote, ph_bytes_str(account->folders[account->next_folder - 1].wire), true, &now, err);
        if (result == PH_OK && now.uid_validity != account->listing.uid_validity) {
            result = ph_fail(err, PH_EUNAVAILABLE, "UIDVALIDITY changed while messages were fetched");
        }
    }
    if (result == PH_OK) {
        *err = (struct ph_error){0};
    }
    return result;
}

/* 1: a message stands. */
static int take_message(struct account *account, struct ph_source_message *out, struct ph_error *err)
{
    const struct ph_remote_fetched *fetched = &account->remote->answer.fetched;
    struct wanted *one =
        account->remote->answer.kind == PH_REMOTE_FETCH ? find_wanted(account, fetched->uid) : NULL;
    if (one == NULL || one->is_done || !fetched->has_body) {
        return 0;
    }
    int result = PH_OK;
    if (!account->remote->has_content) {
        result = begin_body(account, fetched->body.len, err);
        if (result == PH_OK) {
            result = write_body(account, fetched->body, err);
        }
        if (result != PH_OK) {
            return result;
        }
    }
    const struct ph_remote_listed *listed = &account->listing.list[one->index];
    if (account->source.sink.spool.size == 0 && !account->is_too_large && listed->octets > 0) {
        return 0; /* servers return NIL or "" for a message they cannot read; look_for_rest reports it */
    }
    one->is_done = true;
    account->failures = 0;
    if (account->is_too_large) {
        say(account, where_is(account, listed->uid),
            "larger than limits.message_bytes or the free disk space");
        return 0;
    }
    describe(account, listed, out);
    ph_message_sink_end(&account->source.sink, out->digest);
    out->content = &account->source.sink.spool;
    if (!listed->has_date) {
        out->internal_date_ms = ph_source_sent_date(out->content, (int64_t)time(NULL) * 1000);
    }
    if (listed->has_lost_keywords) {
        ph_source_report_keywords(&account->source, out->where);
    }
    return 1;
}

static int ask(struct account *account, struct ph_error *err)
{
    struct ph_buf command = PH_BUF(COMMAND_BYTES);
    put_command(account, " (UID BODY.PEEK[])", &command);
    int result = PH_OK;
    account->is_fetching = command.len > 0;
    if (command.len > 0) {
        result = ph_remote_send(account->remote, ph_buf_cstr(&command), err);
    }
    ph_buf_fini(&command);
    return result;
}

static int next_message(struct ph_source *source, struct ph_source_message *out_message, struct ph_error *err)
{
    struct account *account = (struct account *)source;
    for (;;) {
        int result = account->is_fetching ? PH_OK : ask(account, err);
        if (result == PH_OK && !account->is_fetching) {
            account->wanted_count = 0;
            account->shown_count = 0;
            account->is_careful = false;
            return 0;
        }
        int more = result == PH_OK ? ph_remote_next(account->remote, err) : result;
        if (more == 1) {
            more = take_message(account, out_message, err);
            if (more == 1) {
                return 1;
            }
        } else if (more == 0) {
            account->is_fetching = false;
            more = look_for_rest(account, err);
        }
        if (more < 0) {
            account->is_fetching = false;
            result = recover(account, err);
            if (result != PH_OK) {
                return result;
            }
        }
    }
}

/* ---- Life ---- */

static void free_account(struct ph_source *source)
{
    struct account *account = (struct account *)source;
    end_folder(account);
    ph_remote_close(&account->remote);
    for (size_t i = 0; i < account->folder_count; i++) {
        free(account->folders[i].wire);
        free(account->folders[i].name);
    }
    for (size_t i = 0; i < account->subscription_count; i++) {
        free(account->subscriptions[i]);
    }
    free(account->folders);
    free(account->subscriptions);
    free(account->shown);
    free(account->wanted);
    ph_buf_fini(&account->uidl);
    free(account);
}

static const struct ph_source_kind kind = {
    .name = "imap",
    .next_folder = next_folder,
    .next_message = next_message,
    .free = free_account,
    .next_subscription = next_subscription,
    .next_listed = next_listed,
    .want = want,
};

/* IMAP tells no names of files. */
static int check_format(const char *format, struct ph_error *err)
{
    struct ph_buf uidl = PH_BUF(PH_UIDL_MAX);
    const struct ph_uidl_parts parts = {.uid = 1, .uid_validity = 1};
    bool can_be = format == NULL || strcmp(format, "none") == 0 || ph_uidl_format_put(format, &parts, &uidl);
    ph_buf_fini(&uidl);
    return can_be ? PH_OK
                  : ph_fail(err, PH_EINVALID,
                            "--uidl-format: only %%u and %%v are available over IMAP; for other variables, "
                            "import from the server's files");
}

int ph_source_remote_new(const struct ph_source_options *options, struct ph_source **out_source,
                         struct ph_error *err)
{
    struct account *account = ph_zalloc(sizeof *account);
    ph_source_init(&account->source, &kind, options);
    account->options = options->remote;
    account->uidl = PH_BUF(PH_UIDL_MAX);
    int result = check_format(options->uidl_format, err);
    if (result == PH_OK) {
        result = connect_account(account, err);
    }
    if (result == PH_OK) {
        bool has_uses = (account->remote->capabilities & PH_REMOTE_CAN_SPECIAL_USE) != 0;
        result = ph_remote_run(account->remote,
                               has_uses ? "LIST \"\" \"*\" RETURN (SPECIAL-USE)" : "LIST \"\" \"*\"",
                               note_folder, account, err);
    }
    if (result == PH_OK) {
        result = ph_remote_run(account->remote, "LSUB \"\" \"*\"", note_subscription, account, err);
    }
    if (result == PH_OK && !account->has_inbox) {
        /* Every account has an INBOX, even if LIST omits it. */
        add_folder(account, (struct folder){ph_strdup("INBOX"), ph_strdup("INBOX"), 0, false});
    }
    if (result == PH_OK && account->folder_count > 0) {
        register_folders(account);
        result = count_messages(account, err);
    }
    *out_source = &account->source;
    if (result != PH_OK) {
        ph_source_close(out_source);
    }
    return result;
}
