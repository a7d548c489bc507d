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

#include <cmocka.h>

#include "mailbox/fts/message_text.h"
#include "mailbox/fts/text_index.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/test_mail.h"
#include "mailbox/view/view.h"
#include "mime/fold.h"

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
    ph_text_index_want(one->mail.mailboxes, &inbox);
    ph_text_index_settle(one->mail.mailboxes);
}

/* ---- Asking ---- */

struct asking {
    struct ph_grams_asked needle;
    unsigned known;
    unsigned may_have;
    uint32_t uids[64]; /* of those that may have it */
};

static void take(const struct ph_text_known *known, void *ctx)
{
    struct asking *asking = ctx;
    asking->known++;
    if (ph_grams_may_have(&known->header, &asking->needle) ||
        ph_grams_may_have(&known->body, &asking->needle)) {
        asking->uids[asking->may_have++ % 64] = known->uid;
    }
}

static struct asking ask(struct indexed_mail *one, const char *user, const char *needle)
{
    struct asking asking = {.known = 0};
    struct ph_uuid inbox = inbox_of(one, user);
    struct ph_buf folded = PH_BUF(4096);
    ph_search_form(ph_bytes_str(needle), &folded);
    ph_grams_ask(ph_buf_view(&folded), &asking.needle);
    ph_text_index_ask(one->mail.mailboxes, &inbox, 1, UINT32_MAX, take, &asking);
    ph_buf_fini(&folded);
    return asking;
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
                                           PH_BYTES("alice@example.org"), &err),
                     PH_OK);
    ph_text_index_settle(one->mail.mailboxes);
    assert_int_equal(ph_text_index_stats(one->mail.mailboxes, &stats, &err), PH_OK);
    assert_int_equal(stats.mailboxes, 1);
    assert_int_equal(stats.messages, 1);
}

static bool file_has(const char *path, const struct ph_uuid *id)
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
    bool has = memmem(octets.ptr, octets.len, id->b, sizeof id->b) != NULL;
    ph_buf_fini(&octets);
    return has;
}

static bool index_has(const struct indexed_mail *one, const struct ph_uuid *id)
{
    char log[sizeof one->path + 8];
    snprintf(log, sizeof log, "%s-wal", one->path);
    return file_has(one->path, id) || file_has(log, id);
}

struct reading {
    struct indexed_mail *one;
    struct ph_uuid id;
    bool is_expunged;
};

static void expunge_while_reading(const struct ph_text_known *known, void *ctx)
{
    (void)known;
    struct reading *reading = ctx;
    struct ph_text_index_stats stats;
    struct ph_error err = {0};
    if (reading->is_expunged) {
        return;
    }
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
    deliver(one, "alice@example.org", "elephant\r\n", &reading.id);
    deliver(one, "alice@example.org", "giraffe\r\n", NULL);
    want(one, "alice@example.org");
    assert_true(index_has(one, &reading.id));
    struct ph_uuid inbox = inbox_of(one, "alice@example.org");
    ph_text_index_ask(one->mail.mailboxes, &inbox, 1, UINT32_MAX, expunge_while_reading, &reading);
    assert_true(reading.is_expunged);
    ph_text_index_settle(one->mail.mailboxes);
    assert_false(index_has(one, &reading.id));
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

struct counting {
    uint32_t next; /* the UID that is expected */
    uint32_t gone;
};

static void count_up(const struct ph_text_known *known, void *ctx)
{
    struct counting *counting = ctx;
    counting->next += counting->next == counting->gone ? 1 : 0;
    assert_int_equal(known->uid, counting->next++);
}

/* Each UID from FIRST to LAST once and in order, but GONE: from the file, while that is kept, and from memory. */
static void assert_knows(struct indexed_mail *one, uint32_t first, uint32_t last, uint32_t gone)
{
    struct ph_uuid inbox = inbox_of(one, "alice@example.org");
    for (unsigned i = 0; i < 3; i++) {
        struct counting counting = {first, gone};
        ph_text_index_ask(one->mail.mailboxes, &inbox, first, last, count_up, &counting);
        assert_int_equal(counting.next, last + 1);
    }
}

static void test_who_searches_again_is_answered_from_memory(void **state)
{
    enum { MESSAGES = 60, BODY_BYTES = 16 * 1024 };
    struct indexed_mail *one = *state;
    struct ph_uuid ids[MESSAGES];
    char body[BODY_BYTES + 1] = {0};
    for (unsigned i = 0; i < MESSAGES; i++) {
        for (size_t at = 0; at < BODY_BYTES; at++) {
            body[at] = (char)(at % 64 == 63 ? '\n' : 'a' + (int)chance(26));
        }
        memcpy(body, i == 1 ? "rhinoceros 4711" : "", i == 1 ? 15 : 0);
        deliver(one, "alice@example.org", body, &ids[i]);
    }
    want(one, "alice@example.org");
    assert_knows(one, 20, 45, 0);
    assert_knows(one, 1, MESSAGES, 0);
    assert_knows(one, 7, 33, 0);
    deliver(one, "alice@example.org", "giraffe\r\n", NULL);
    ph_text_index_settle(one->mail.mailboxes);
    assert_knows(one, 1, MESSAGES + 1, 0);
    expunge(one, "alice@example.org", &ids[4]);
    ph_text_index_settle(one->mail.mailboxes);
    assert_knows(one, 1, MESSAGES + 1, 5);

    damage(one, 0, 1 << 20);
    struct asking asking = ask(one, "alice@example.org", "rhinoceros 4711");
    assert_true(asking.known > MESSAGES / 2);
    assert_int_equal(asking.may_have, 1);
    assert_int_equal(asking.uids[0], 2);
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
    ph_fold(ph_bytes_of(text.ptr + from, to - from), out);
    ph_buf_fini(&text);
}

static void compare(struct indexed_mail *one, struct ph_view_session *session, struct ph_bytes needle,
                    unsigned *denied)
{
    static const struct ph_uid_range all = {1, UINT32_MAX};
    struct asking asking = {.known = 0};
    struct ph_error err = {0};
    struct ph_view_rows *rows;
    struct ph_view_row row;
    ph_grams_ask(needle, &asking.needle);
    ph_text_index_ask(one->mail.mailboxes, &ph_view_mailbox(session)->id, 1, UINT32_MAX, take, &asking);
    assert_int_equal(asking.known, ph_view_count(session));
    *denied += asking.known - asking.may_have;
    assert_int_equal(ph_view_rows_begin(session, &all, 1, PH_VIEW_WANT_STRUCTURE, &rows, &err), PH_OK);
    while (ph_view_rows_next(rows, &row, &err) == 1) {
        bool may_have = false;
        for (unsigned i = 0; i < asking.may_have; i++) {
            may_have |= asking.uids[i] == row.message.uid;
        }
        if (scan(one, session, &row, needle) && !may_have) {
            fail_msg("message %u has \"%.*s\" and the index denies it", (unsigned)row.message.uid,
                     (int)needle.len, (const char *)needle.ptr);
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
    unsigned denied = 0;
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
        compare(one, session, ph_buf_view(&needle), &denied);
    }
    assert_true(denied > 200); /* it is of use, too */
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
        cmocka_unit_test_setup_teardown(test_who_searches_again_is_answered_from_memory, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_random_mail, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
