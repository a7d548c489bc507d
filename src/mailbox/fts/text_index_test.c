/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The index against the text that it stands for: it never denies a word that a message has, and is the mailbox's messages'
 * whatever happens to them or to its file.
 */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <sqlite3.h>
#include <cmocka.h>

#include "base/local.h"
#include "mailbox/fts/index_search.h"
#include "mailbox/fts/message_text.h"
#include "mailbox/fts/text_index-private.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/test_mail.h"
#include "mailbox/view/view.h"
#include "mime/fold.h"
#include "store/message/view.h"

static uint64_t seed;

/* The same numbers in each run. */
static unsigned chance(unsigned below)
{
    seed = seed * 6364136223846793005U + 1442695040888963407U;
    return (unsigned)(seed >> 33) % below;
}

struct indexed_mail {
    struct ph_test_mail mail;
    char path[128];
};

static void open_mailboxes(struct indexed_mail *one)
{
    struct ph_error err = {0};
    const struct ph_mailboxes_options options = {
        .db = one->mail.store.db,
        .blobs = one->mail.blobs,
        .ids = &one->mail.store.ids,
        .clock = &ph_clock_system,
        .log = &one->mail.store.log,
        .uids = PH_UIDS_OWNER,
        .text_index_path = one->path,
    };
    ph_mailboxes_free(&one->mail.mailboxes);
    assert_int_equal(ph_mailboxes_new(&options, &one->mail.mailboxes, &err), PH_OK);
}

static int set_up(void **state)
{
    struct indexed_mail *one = calloc(1, sizeof *one);
    ph_test_mail_init(&one->mail, &ph_test_engines[0]);
    snprintf(one->path, sizeof one->path, "%s/text-index.db", one->mail.store.directory);
    open_mailboxes(one);
    *state = one;
    return 0;
}

static int tear_down(void **state)
{
    struct indexed_mail *one = *state;
    ph_test_mail_fini(&one->mail);
    free(one);
    return 0;
}

static struct ph_uuid inbox_of(struct indexed_mail *one, const char *user)
{
    struct ph_mailbox mailbox;
    ph_test_mail_open(&one->mail, user, "INBOX", &mailbox);
    return mailbox.id;
}

static void want(struct indexed_mail *one, const char *user)
{
    struct ph_uuid inbox = inbox_of(one, user);
    ph_text_index_want(one->mail.mailboxes, &inbox, PH_KINDS_ALL);
    ph_text_index_settle(one->mail.mailboxes);
}

/* ---- Asking ---- */

enum { TEXT = 1U << PH_ZONE_BODY | 1U << PH_ZONE_HEADER, UIDS_MAX = 1200 };

struct asking {
    struct ph_index_search *search;
    struct ph_uuid mailbox;
    unsigned question;
    unsigned known; /* messages in the index, also those that are gone */
    unsigned may_have;
    unsigned have;
    uint8_t answers[UIDS_MAX]; /* by UID */
};

static int take(const struct ph_message_viewed *message, void *ctx, struct ph_error *err)
{
    (void)err;
    struct asking *asking = ctx;
    const bool is_indexed = ph_index_search_select(asking->search, &asking->mailbox, &message->message_id);
    const enum ph_index_answer answer = ph_index_search_answer(asking->search, asking->question);
    asking->answers[message->uid] = (uint8_t)answer;
    asking->may_have += is_indexed && answer != PH_INDEX_NO ? 1 : 0;
    asking->have += answer == PH_INDEX_YES ? 1 : 0;
    return PH_OK;
}

static struct asking ask_folded(struct indexed_mail *one, const char *user, unsigned zones,
                                struct ph_bytes needle)
{
    struct ph_mailboxes *mailboxes = one->mail.mailboxes;
    struct asking asking = {.search = ph_index_search_new(mailboxes), .mailbox = inbox_of(one, user)};
    struct ph_error err = {0};
    struct ph_text_index_stats stats;
    asking.question = ph_index_search_ask(asking.search, zones, needle);
    assert_int_equal(ph_store_message_view(one->mail.store.db, &asking.mailbox, 0, take, &asking, &err),
                     PH_OK);
    ph_index_search_end(&asking.search, false);
    assert_int_equal(ph_text_index_stats(mailboxes, &stats, &err), PH_OK);
    asking.known = (unsigned)stats.messages;
    return asking;
}

static struct asking ask_in(struct indexed_mail *one, const char *user, unsigned zones, const char *needle)
{
    PH_LOCAL_BUF(folded, 4096);
    ph_search_form(ph_bytes_str(needle), &folded);
    return ask_folded(one, user, zones, ph_buf_view(&folded));
}

static struct asking ask(struct indexed_mail *one, const char *user, const char *needle)
{
    return ask_in(one, user, TEXT, needle);
}

static const char header[] = "From: alice@example.org\r\nSubject: =?utf-8?q?Gr=C3=BC=C3=9Fe?=\r\n\r\n";

static void deliver(struct indexed_mail *one, const char *user, const char *body, struct ph_uuid *out_id)
{
    assert_int_equal(ph_test_mail_deliver(&one->mail, user, "INBOX", header, body, out_id), PH_OK);
}

static void expunge(struct indexed_mail *one, const char *user, const struct ph_uuid *id)
{
    struct ph_mailbox mailbox;
    struct ph_arena arena;
    struct ph_plan plan;
    struct ph_error err = {0};
    size_t found = 0;
    ph_test_mail_open(&one->mail, user, "INBOX", &mailbox);
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    assert_int_equal(ph_message_expunge(one->mail.mailboxes, &ph_test_mail_administrator, &mailbox, id, 1,
                                        &plan, &found, &err),
                     PH_OK);
    assert_int_equal(ph_db_apply(one->mail.store.db, &plan, &err), PH_OK);
    ph_arena_fini(&arena);
}

/* ---- Tests ---- */

static void test_only_who_searches_has_an_index(void **state)
{
    struct indexed_mail *one = *state;
    deliver(one, "alice@example.org", "the quick brown fox\r\n", NULL);
    ph_text_index_settle(one->mail.mailboxes);
    assert_int_equal(ask(one, "alice@example.org", "fox").known, 0);
    want(one, "alice@example.org");
    assert_int_equal(ask(one, "alice@example.org", "fox").may_have, 1);
    assert_int_equal(ask(one, "alice@example.org", "QUICK").may_have, 1);
    assert_int_equal(ask(one, "alice@example.org", "gr\xC3\xBC\xC3\x9F").may_have, 1);
    assert_int_equal(ask(one, "alice@example.org", "alice@example").may_have, 1);
    assert_int_equal(ask(one, "alice@example.org", "elephant").may_have, 0);
}

static void test_what_comes_and_what_goes(void **state)
{
    struct indexed_mail *one = *state;
    struct ph_uuid id;
    deliver(one, "alice@example.org", "elephant\r\n", &id);
    deliver(one, "alice@example.org", "giraffe\r\n", NULL);
    want(one, "alice@example.org");
    deliver(one, "alice@example.org", "rhinoceros\r\n", NULL);
    ph_text_index_settle(one->mail.mailboxes);
    assert_int_equal(ask(one, "alice@example.org", "rhinoceros").may_have, 1);
    assert_int_equal(ask(one, "alice@example.org", "elephant").may_have, 1);
    expunge(one, "alice@example.org", &id);
    ph_text_index_settle(one->mail.mailboxes);
    struct asking left = ask(one, "alice@example.org", "elephant");
    assert_int_equal(left.known, 2);
    assert_int_equal(left.may_have, 0);
}

/* However long it took to make the entries. */
static void test_what_goes_is_gone_soon(void **state)
{
    enum { BODY_BYTES = 4 << 20, MESSAGES = 6, TRIES = 50 };
    struct indexed_mail *one = *state;
    struct ph_uuid id;
    char *body = malloc(BODY_BYTES + 1);
    for (size_t i = 0; i < BODY_BYTES; i++) {
        body[i] = (char)(i % 64 == 63 ? '\n' : 'a' + (int)chance(26));
    }
    body[BODY_BYTES] = '\0';
    for (unsigned i = 0; i < MESSAGES; i++) {
        deliver(one, "alice@example.org", body, &id);
    }
    free(body);
    want(one, "alice@example.org");
    assert_int_equal(ask(one, "alice@example.org", "").known, MESSAGES);
    expunge(one, "alice@example.org", &id);
    for (unsigned i = 0; i < TRIES && ask(one, "alice@example.org", "").known == MESSAGES; i++) {
        usleep(100000);
    }
    assert_int_equal(ask(one, "alice@example.org", "").known, MESSAGES - 1);
}

static void test_a_user_who_is_deleted_leaves_nothing(void **state)
{
    struct indexed_mail *one = *state;
    struct ph_error err = {0};
    struct ph_text_index_stats stats;
    deliver(one, "alice@example.org", "elephant\r\n", NULL);
    deliver(one, "bob@example.org", "giraffe\r\n", NULL);
    want(one, "alice@example.org");
    want(one, "bob@example.org");
    assert_int_equal(ph_text_index_stats(one->mail.mailboxes, &stats, &err), PH_OK);
    assert_int_equal(stats.mailboxes, 2);
    assert_int_equal(stats.messages, 2);
    assert_int_equal(ph_mailbox_delete_all(one->mail.mailboxes, &ph_test_mail_administrator,
                                           ph_id_stored(PH_BYTES("alice@example.org")), &err),
                     PH_OK);
    ph_text_index_settle(one->mail.mailboxes);
    assert_int_equal(ph_text_index_stats(one->mail.mailboxes, &stats, &err), PH_OK);
    assert_int_equal(stats.mailboxes, 1);
    assert_int_equal(stats.messages, 1);
}

static bool file_has(const char *path, struct ph_bytes bytes)
{
    struct ph_buf octets = PH_BUF(64 << 20);
    ssize_t got = 1;
    int fd = open(path, O_RDONLY);
    assert_true(fd >= 0);
    while (got > 0) {
        ph_buf_reserve(&octets, 65536);
        got = read(fd, octets.ptr + octets.len, 65536);
        assert_true(got >= 0);
        octets.len += (size_t)got;
    }
    close(fd);
    bool has = memmem(octets.ptr, octets.len, bytes.ptr, bytes.len) != NULL;
    ph_buf_fini(&octets);
    return has;
}

static bool index_has(const struct indexed_mail *one, struct ph_bytes bytes)
{
    char log[sizeof one->path + 8];
    snprintf(log, sizeof log, "%s-wal", one->path);
    return file_has(one->path, bytes) || file_has(log, bytes);
}

struct reading {
    struct indexed_mail *one;
    struct ph_uuid id;
    bool is_expunged;
};

static void expunge_while_reading(const struct ph_uuid *mailbox, unsigned kinds, void *ctx)
{
    (void)mailbox;
    (void)kinds;
    struct reading *reading = ctx;
    struct ph_text_index_stats stats;
    struct ph_error err = {0};
    reading->is_expunged = true;
    expunge(reading->one, "alice@example.org", &reading->id);
    while (ask(reading->one, "alice@example.org", "").known == 2) {
        usleep(1000);
    }
    assert_int_equal(ph_text_index_stats(reading->one->mail.mailboxes, &stats, &err), PH_OK);
    assert_int_equal(stats.waiting, 1);
}

/* Whoever reads at the moment has the file keep what was removed, but not for longer than he reads. */
static void test_nothing_stays_behind_a_reader(void **state)
{
    struct indexed_mail *one = *state;
    struct reading reading = {.one = one};
    struct ph_error err = {0};
    const struct ph_bytes id = ph_bytes_of(&reading.id, sizeof reading.id);
    deliver(one, "alice@example.org", "elephant\r\n", &reading.id);
    deliver(one, "alice@example.org", "giraffe\r\n", NULL);
    want(one, "alice@example.org");
    assert_true(index_has(one, id) && index_has(one, PH_BYTES("elephant")));
    struct ph_text_file *file = ph_text_index_store(one->mail.mailboxes->texts)->file;
    assert_int_equal(ph_text_file_mailboxes(file, expunge_while_reading, &reading, &err), PH_OK);
    assert_true(reading.is_expunged);
    ph_text_index_settle(one->mail.mailboxes);
    assert_false(index_has(one, id) || index_has(one, PH_BYTES("elephant")));
    assert_true(index_has(one, PH_BYTES("giraffe")));
}

/* What happened while nobody kept the index is found out at the next start. */
static void test_left_overs(void **state)
{
    struct indexed_mail *one = *state;
    struct ph_uuid id;
    deliver(one, "alice@example.org", "elephant\r\n", &id);
    deliver(one, "alice@example.org", "giraffe\r\n", NULL);
    want(one, "alice@example.org");
    char path[sizeof one->path];
    memcpy(path, one->path, sizeof path);
    snprintf(one->path, sizeof one->path, "%s/other.db", one->mail.store.directory);
    open_mailboxes(one);
    expunge(one, "alice@example.org", &id);
    deliver(one, "alice@example.org", "rhinoceros\r\n", NULL);
    memcpy(one->path, path, sizeof path);
    open_mailboxes(one);
    ph_text_index_settle(one->mail.mailboxes);
    assert_int_equal(ask(one, "alice@example.org", "elephant").may_have, 0);
    assert_int_equal(ask(one, "alice@example.org", "rhinoceros").may_have, 1);
    assert_int_equal(ask(one, "alice@example.org", "rhinoceros").known, 2);
}

static void damage(const struct indexed_mail *one, off_t offset, size_t len)
{
    int fd = open(one->path, O_WRONLY);
    char octets[4096];
    memset(octets, 0x5A, sizeof octets);
    assert_true(fd >= 0);
    for (size_t done = 0; done < len; done += sizeof octets) {
        assert_int_equal(pwrite(fd, octets, sizeof octets, offset + (off_t)done), (ssize_t)sizeof octets);
    }
    close(fd);
}

static void test_a_damaged_file_is_made_anew(void **state)
{
    struct indexed_mail *one = *state;
    for (off_t offset = 0; offset <= 16384; offset += 16384) {
        deliver(one, "alice@example.org", "elephant\r\n", NULL);
        want(one, "alice@example.org");
        ph_mailboxes_free(&one->mail.mailboxes);
        damage(one, offset, 65536);
        open_mailboxes(one);
        (void)ask(one, "alice@example.org", "elephant"); /* finds it out at the latest */
        want(one, "alice@example.org");
        struct asking asking = ask(one, "alice@example.org", "elephant");
        assert_int_equal(asking.known, offset / 16384 + 1);
        assert_int_equal(asking.may_have, asking.known);
        assert_int_equal(ask(one, "alice@example.org", "giraffe").may_have, 0);
    }
}

static void test_rebuild(void **state)
{
    struct indexed_mail *one = *state;
    struct ph_error err = {0};
    deliver(one, "alice@example.org", "elephant\r\n", NULL);
    want(one, "alice@example.org");
    assert_int_equal(ph_text_index_rebuild(one->mail.mailboxes, &err), PH_OK);
    ph_text_index_settle(one->mail.mailboxes);
    assert_int_equal(ask(one, "alice@example.org", "elephant").may_have, 1);
}

static void change_file(const struct indexed_mail *one, const char *sql)
{
    sqlite3 *db = NULL;
    assert_int_equal(sqlite3_open(one->path, &db), SQLITE_OK);
    assert_int_equal(sqlite3_exec(db, sql, NULL, NULL, NULL), SQLITE_OK);
    assert_int_equal(sqlite3_close(db), SQLITE_OK);
}

static void test_the_index_of_an_earlier_release_is_rebuilt(void **state)
{
    struct indexed_mail *one = *state;
    deliver(one, "alice@example.org", "elephant\r\n", NULL);
    want(one, "alice@example.org");
    ph_mailboxes_free(&one->mail.mailboxes);
    change_file(one, "DROP TABLE block; ALTER TABLE mailbox DROP COLUMN kinds; PRAGMA user_version = 4");
    open_mailboxes(one);
    ph_text_index_settle(one->mail.mailboxes);
    assert_int_equal(ask(one, "alice@example.org", "elephant").have, 1);
}

static void test_a_search_has_a_damaged_block_replaced(void **state)
{
    struct indexed_mail *one = *state;
    struct ph_error err = {0};
    uint64_t damaged = 0;
    deliver(one, "alice@example.org", "elephant\r\n", NULL);
    want(one, "alice@example.org");
    change_file(one, "UPDATE block SET data = zeroblob(length(data))");
    assert_int_equal(ph_text_index_check(one->mail.mailboxes, &damaged, &err), PH_OK);
    assert_int_equal(damaged, PH_BLOCK_KINDS);
    assert_int_equal(ask(one, "alice@example.org", "elephant").answers[1], PH_INDEX_UNKNOWN);
    ph_text_index_settle(one->mail.mailboxes);
    assert_int_equal(ask(one, "alice@example.org", "elephant").answers[1], PH_INDEX_YES);
    assert_int_equal(ph_text_index_check(one->mail.mailboxes, &damaged, &err), PH_OK);
    assert_int_equal(damaged, 0);
}

static void test_fields_are_matched_whole(void **state)
{
    struct indexed_mail *one = *state;
    const char *user = "alice@example.org";
    assert_int_equal(ph_test_mail_deliver(&one->mail, user, "INBOX",
                                          "From: Ann Lee <ann@a.example>\r\nTo: bob (x) @b.example\r\n"
                                          "Subject: one\r\nSubject: two\r\n\r\n",
                                          "text\r\n", NULL),
                     PH_OK);
    want(one, user);
    assert_int_equal(ask_in(one, user, 1U << PH_ZONE_FROM, "LEE <ann@a.").answers[1], PH_INDEX_YES);
    assert_int_equal(ask_in(one, user, 1U << PH_ZONE_TO, "ann").answers[1], PH_INDEX_NO);
    assert_int_equal(ask_in(one, user, 1U << PH_ZONE_TO, "bob@b.example").answers[1], PH_INDEX_UNKNOWN);
    assert_int_equal(ask_in(one, user, 1U << PH_ZONE_SUBJECT, "two").answers[1], PH_INDEX_UNKNOWN);
    assert_int_equal(ask_in(one, user, 1U << PH_ZONE_SUBJECT, "text").answers[1], PH_INDEX_NO);
}

/* Mail comes in small groups and goes at random, so blocks are filled, merged and rewritten. */
static void test_blocks_follow_the_mailbox(void **state)
{
    enum { MESSAGES = 1100, GROUP = 70, REMAINDERS = 7 };
    struct indexed_mail *one = *state;
    const char *user = "alice@example.org";
    static struct ph_uuid ids[MESSAGES + 1];
    bool is_gone[MESSAGES + 1] = {false};
    unsigned left = 0;
    for (unsigned uid = 1; uid <= MESSAGES; uid++, left++) {
        char body[64];
        snprintf(body, sizeof body, "all rest%ux only%ux\r\n", uid % REMAINDERS, uid);
        deliver(one, user, body, &ids[uid]);
        if (uid % GROUP == 0) {
            const unsigned gone = chance(uid) + 1;
            if (!is_gone[gone]) {
                expunge(one, user, &ids[gone]);
                is_gone[gone] = true;
                left--;
            }
            want(one, user);
        }
    }
    ph_text_index_settle(one->mail.mailboxes);
    const struct asking frequent = ask(one, user, "est3x");
    assert_int_equal(frequent.known, left);
    assert_int_equal(ask(one, user, "all").have, left);
    for (unsigned uid = 1; uid <= MESSAGES; uid++) {
        char word[32];
        snprintf(word, sizeof word, "only%ux", uid);
        assert_int_equal(frequent.answers[uid],
                         !is_gone[uid] && uid % REMAINDERS == 3 ? PH_INDEX_YES : PH_INDEX_NO);
        if (is_gone[uid]) {
            assert_false(index_has(one, ph_bytes_str(word)));
        } else if (uid % 37 == 0) {
            const struct asking rare = ask(one, user, word);
            assert_true(rare.may_have == 1 && rare.answers[uid] == PH_INDEX_YES);
        }
    }
    PH_LOCAL_ARENA(arena);
    struct ph_text_block_row *rows;
    struct ph_error err = {0};
    size_t count;
    assert_int_equal(ph_block_store_list(ph_text_index_store(one->mail.mailboxes->texts), &frequent.mailbox,
                                         0, &arena, &rows, &count, &err),
                     PH_OK);
    assert_in_range(count, 3 * PH_BLOCK_KINDS, 6 * PH_BLOCK_KINDS);
}

/* ---- Random mail, random words ---- */

static const char *const words[] = {
    "Stra\xC3\x9F"
    "e",
    "invoice",
    "INVOICE",
    "\xE6\x9D\xB1\xE4\xBA\xAC\xE9\x83\xBD",
    "\xD0\x9F\xD1\x80\xD0\xB8\xD0\xB2\xD0\xB5\xD1\x82",
    "caf\xC3\xA9",
    "cafe\xCC\x81",
    "a",
    "\xF0\x9F\x98\x80\xF0\x9F\x98\x81",
    "re:",
    "<b>",
    "&amp;",
    "=3D",
    "10.5%",
    "\xEF\xAC\x81ne",
};
enum { WORDS = sizeof words / sizeof words[0] };

static void put_words(struct ph_buf *out, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        ph_buf_str(out, words[chance(WORDS)]);
        ph_buf_str(out, chance(9) == 0 ? "\r\n" : chance(4) == 0 ? "" : " ");
    }
}

static void put_hex(struct ph_buf *out, struct ph_bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        ph_buf_printf(out, i % 24 == 23 ? "=%02X=\r\n" : "=%02X", text.ptr[i]);
    }
}

static void put_part(struct ph_buf *out, unsigned words_max)
{
    static const char *const types[] = {"text/plain; charset=utf-8", "text/html; charset=utf-8", "text/plain",
                                        "image/png; name=\"caf\xC3\xA9.png\"",
                                        "text/plain; charset=iso-8859-1"};
    struct ph_buf text = PH_BUF(1 << 20);
    bool is_quoted = chance(2) == 0;
    ph_buf_printf(out, "Content-Type: %s\r\nContent-Transfer-Encoding: %s\r\n\r\n", types[chance(5)],
                  is_quoted ? "quoted-printable" : "8bit");
    put_words(&text, chance(words_max) + 1);
    if (is_quoted) {
        put_hex(out, ph_buf_view(&text));
    } else {
        ph_buf_bytes(out, ph_buf_view(&text));
    }
    ph_buf_str(out, "\r\n");
    ph_buf_fini(&text);
}

static void deliver_random(struct indexed_mail *one)
{
    struct ph_buf head = PH_BUF(1 << 16);
    struct ph_buf body = PH_BUF(1 << 20);
    ph_buf_str(&head, "Subject: ");
    ph_buf_str(&head, words[chance(WORDS)]);
    ph_buf_str(&head, "\r\nMIME-Version: 1.0\r\n");
    if (chance(2) == 0) {
        ph_buf_str(&head, "Content-Type: multipart/mixed; boundary=xyz\r\n\r\n");
        for (unsigned i = 0; i < 3; i++) {
            ph_buf_str(&body, "--xyz\r\n");
            put_part(&body, i == 1 ? 3000 : 20);
        }
        ph_buf_str(&body, "--xyz--\r\n");
    } else {
        struct ph_buf part = PH_BUF(1 << 20);
        put_part(&part, 60);
        const uint8_t *end = memmem(part.ptr, part.len, "\r\n\r\n", 4);
        size_t len = (size_t)(end - part.ptr) + 4;
        ph_buf_append(&head, part.ptr, len);
        ph_buf_append(&body, part.ptr + len, part.len - len);
        ph_buf_fini(&part);
    }
    assert_int_equal(ph_test_mail_deliver(&one->mail, "alice@example.org", "INBOX", ph_buf_cstr(&head),
                                          ph_buf_cstr(&body), NULL),
                     PH_OK);
    ph_buf_fini(&head);
    ph_buf_fini(&body);
}

/* Whether the message has the needle, read as SEARCH reads it. */
static bool scan(struct indexed_mail *one, struct ph_view_session *session, struct ph_view_row *row,
                 struct ph_bytes needle)
{
    struct ph_message_reader reader;
    struct ph_message_text text;
    struct ph_fold_search search;
    struct ph_arena arena;
    struct ph_part *root;
    struct ph_error err = {0};
    struct ph_message_piece piece;
    struct ph_buf octets = PH_BUF(1 << 20);
    struct ph_buf scratch = PH_BUF(1 << 20);
    struct ph_buf folded = PH_BUF(1 << 20);
    ph_arena_init(&arena, 0);
    ph_fold_search_init(&search, needle);
    ph_message_text_init(&text, one->mail.mailboxes);
    assert_int_equal(ph_structure_decode(row->structure, &arena, &root, &err), PH_OK);
    assert_int_equal(ph_view_content_open(session, row, PH_MESSAGE_WHOLE, &reader, &err), PH_OK);
    assert_int_equal(ph_message_read(one->mail.mailboxes, &reader, 65536, &octets, &err), PH_OK);
    struct ph_bytes rest = ph_bytes_first(ph_buf_view(&octets), (size_t)row->message.header_bytes);
    while (ph_message_text_field(&rest, &scratch, &folded)) {
        ph_fold_search_feed(&search, ph_buf_view(&folded));
        ph_fold_search_break(&search);
    }
    ph_message_text_begin(&text, &reader, root);
    while (ph_message_text_next(&text, &piece, &err) == 1) {
        ph_fold_search_feed(&search, piece.text);
        if (piece.is_last) {
            ph_fold_search_break(&search);
        }
    }
    bool has = search.is_found;
    ph_message_close(&reader);
    ph_message_text_fini(&text);
    ph_fold_search_fini(&search);
    ph_buf_fini(&octets);
    ph_buf_fini(&scratch);
    ph_buf_fini(&folded);
    ph_arena_fini(&arena);
    return has;
}

/* A piece of some words, cut anywhere between characters. */
static void put_needle(struct ph_buf *out)
{
    struct ph_buf text = PH_BUF(4096);
    put_words(&text, chance(3) + 1);
    size_t from = chance((unsigned)text.len);
    size_t to = from + chance((unsigned)(text.len - from)) + 1;
    while (from > 0 && (text.ptr[from] & 0xC0) == 0x80) {
        from--;
    }
    while (to < text.len && (text.ptr[to] & 0xC0) == 0x80) {
        to++;
    }
    ph_search_needle(ph_bytes_of(text.ptr + from, to - from), out);
    ph_buf_fini(&text);
}

static void compare(struct indexed_mail *one, struct ph_view_session *session, struct ph_bytes needle,
                    unsigned *decided)
{
    static const struct ph_uid_range all = {1, UINT32_MAX};
    const struct asking asking = ask_folded(one, "alice@example.org", TEXT, needle);
    struct ph_error err = {0};
    struct ph_view_rows *rows;
    struct ph_view_row row;
    assert_int_equal(asking.known, ph_view_count(session));
    *decided += asking.known - asking.may_have + asking.have;
    assert_int_equal(ph_view_rows_begin(session, &all, 1, PH_VIEW_WANT_STRUCTURE, &rows, &err), PH_OK);
    while (ph_view_rows_next(rows, &row, &err) == 1) {
        const bool has = scan(one, session, &row, needle);
        if (asking.answers[row.message.uid] == (has ? PH_INDEX_NO : PH_INDEX_YES)) {
            fail_msg("the index is wrong about \"%.*s\" in message %u", (int)needle.len,
                     (const char *)needle.ptr, (unsigned)row.message.uid);
        }
    }
    ph_view_rows_end(&rows);
}

static void test_random_mail(void **state)
{
    struct indexed_mail *one = *state;
    struct ph_mailbox mailbox;
    struct ph_view_session *session;
    struct ph_error err = {0};
    struct ph_buf needle = PH_BUF(1 << 16);
    unsigned decided = 0;
    seed = 42;
    for (unsigned i = 0; i < 24; i++) {
        deliver_random(one);
    }
    want(one, "alice@example.org");
    ph_test_mail_open(&one->mail, "alice@example.org", "INBOX", &mailbox);
    assert_int_equal(
        ph_view_open(one->mail.mailboxes, &ph_test_mail_administrator, &mailbox, true, &session, &err),
        PH_OK);
    for (unsigned i = 0; i < 60; i++) {
        ph_buf_clear(&needle);
        put_needle(&needle);
        compare(one, session, ph_buf_view(&needle), &decided);
    }
    assert_true(decided > 600); /* it is of use, too */
    ph_view_close(&session);
    ph_buf_fini(&needle);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_only_who_searches_has_an_index, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_what_comes_and_what_goes, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_what_goes_is_gone_soon, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_user_who_is_deleted_leaves_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_nothing_stays_behind_a_reader, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_left_overs, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_damaged_file_is_made_anew, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_rebuild, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_the_index_of_an_earlier_release_is_rebuilt, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_search_has_a_damaged_block_replaced, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_fields_are_matched_whole, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_blocks_follow_the_mailbox, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_random_mail, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
