/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Interrupted writes of messages, made by applying only some stages of their plans (mailbox/message/unfinished.h).
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "mailbox/cluster/reconcile.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/message/removal.h"
#include "mailbox/message/unfinished.h"
#include "mailbox/test_nodes.h"
#include "store/message/id.h"
#include "store/message/pop3_metadata.h"
#include "store/message/state.h"
#include "store/message/view.h"

#define STAGE(name) (1U << PH_STAGE_##name)

static const struct ph_test_engine *engine;

/* The INBOX exists, and has one message. */
static int setup(void **state)
{
    const int result = ph_test_nodes_setup(engine, state);
    ph_test_nodes_deliver(*state);
    return result;
}

static void apply_stages(struct ph_test_nodes *f, const struct ph_plan *whole, unsigned stages)
{
    struct ph_plan plan;
    ph_plan_init(&plan, &f->mail.arena);
    for (const struct ph_plan_entry *entry = whole->first; entry != NULL; entry = entry->next) {
        if ((stages & (1U << entry->stage)) != 0) {
            ph_plan_add_values(&plan, entry->stage, entry->stmt, entry->required, entry->params,
                               entry->param_count)
                ->behind_us = entry->behind_us;
        }
    }
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &f->err), PH_OK);
}

static struct ph_uuid add_unlisted(struct ph_test_nodes *f, const struct ph_append_origin *origin)
{
    struct ph_append message = {.origin = origin};
    struct ph_plan plan;
    ph_plan_init(&plan, &f->mail.arena);
    assert_int_equal(ph_test_mail_append(&f->mail, PH_TEST_NODES_USER, "INBOX", PH_TEST_NODES_HEADER,
                                         PH_TEST_NODES_BODY, &message, &plan, &f->err),
                     PH_OK);
    apply_stages(f, &plan, STAGE(CONTENT) | STAGE(TRUTH));
    return message.message_id;
}

static void expunge_in_part(struct ph_test_nodes *f, const struct ph_uuid *id, unsigned stages)
{
    struct ph_plan plan;
    ph_plan_init(&plan, &f->mail.arena);
    assert_int_equal(ph_expunge(f->mail.mailboxes, &f->inbox, id, 1, false, &plan, NULL, &f->err), PH_OK);
    apply_stages(f, &plan, stages);
}

static struct ph_message_state primary_row(struct ph_test_nodes *f, const struct ph_uuid *id)
{
    struct ph_message_state state;
    assert_int_equal(
        ph_store_message_state_get(f->mail.store.db, &f->inbox.id, id, 1, &f->mail.arena, &state, &f->err),
        PH_OK);
    return state;
}

/* Like a reader of the change log, it knows neither the key nor what kind of write it was. */
static void settle(struct ph_test_nodes *f, const struct ph_uuid *id)
{
    const struct ph_news_item item = {.id = *id};
    struct ph_unfinished write = {f->inbox.id, &item, 1};
    assert_int_equal(f->mail.mailboxes->backend->settle_write(f->mail.mailboxes, &write, true, &f->err),
                     PH_OK);
}

struct listing {
    size_t count;
    size_t flagged;
};

static int count_listed(const struct ph_message_viewed *message, void *ctx, struct ph_error *err)
{
    struct listing *listing = ctx;
    (void)err;
    listing->count++;
    listing->flagged +=
        (message->flags & PH_FLAG_FLAGGED) != 0 && ph_bytes_eq(message->keywords, PH_BYTES("tea"));
    return PH_OK;
}

/* Checks that IMAP and POP3 list COUNT messages, of which FLAGGED have \Flagged and the keyword. */
static void expect_listed(struct ph_test_nodes *f, size_t count, size_t flagged)
{
    struct listing listing = {0};
    assert_int_equal(
        ph_store_message_view(f->mail.store.db, &f->inbox.id, 0, count_listed, &listing, &f->err), PH_OK);
    assert_int_equal(listing.count, count);
    assert_int_equal(listing.flagged, flagged);
    struct ph_pop3_entry *entries;
    size_t in_maildrop;
    assert_int_equal(ph_listing_read(f->mail.mailboxes, &f->inbox.id, SIZE_MAX, &entries, &in_maildrop, NULL,
                                     NULL, &f->err),
                     PH_OK);
    free(entries);
    assert_int_equal(in_maildrop, count);
}

static void an_addition_is_listed_with_its_flags_and_can_be_deleted(void **state)
{
    struct ph_test_nodes *f = *state;
    const struct ph_append_origin origin = {.kept = {.flags = PH_FLAG_FLAGGED, .keywords = PH_BYTES("tea")}};
    const struct ph_uuid id = add_unlisted(f, &origin);
    expect_listed(f, 1, 0);
    settle(f, &id);
    expect_listed(f, 2, 1);
    expunge_in_part(f, &id, ~0U);
    expect_listed(f, 1, 0);
}

static void a_repair_that_finds_a_delivery_lists_it_everywhere(void **state)
{
    struct ph_test_nodes *f = *state;
    const struct ph_uuid id = add_unlisted(f, NULL);
    struct ph_suspect suspect = {id};
    struct ph_suspects suspects = {f->inbox.id, &suspect, 1, PH_RECONCILE_MAY_WAIT};
    assert_int_equal(ph_reconcile(f->mail.mailboxes, &suspects, &f->err), PH_OK);
    assert_true((suspect.found & PH_FAULT_MISSING_MAILDROP) != 0);
    assert_int_equal(suspect.left, 0);
    expect_listed(f, 2, 0);
}

static void expect_uidl(struct ph_test_nodes *f, const struct ph_uuid *id, struct ph_bytes wanted)
{
    struct ph_bytes uidl;
    assert_int_equal(
        ph_store_pop3_metadata_uidl(f->mail.store.db, &f->inbox.id, id, &f->mail.arena, &uidl, &f->err),
        PH_OK);
    assert_true(ph_bytes_eq(uidl, wanted));
}

/* The first repair backdates the row. The second must write it over a tombstone. */
static void a_restored_maildrop_row_keeps_its_imported_uidl(void **state)
{
    struct ph_test_nodes *f = *state;
    const struct ph_append_origin origin = {.kept = {.uidl = PH_BYTES("imported")}};
    const struct ph_uuid id = add_unlisted(f, &origin);
    settle(f, &id);
    expect_uidl(f, &id, origin.kept.uidl);

    struct ph_plan plan;
    ph_plan_init(&plan, &f->mail.arena);
    assert_int_equal(ph_store_pop3_remove_as_seen(f->mail.store.db, false, &f->inbox.id, &id, &plan, &f->err),
                     PH_OK);
    apply_stages(f, &plan, ~0U);
    struct ph_suspect suspect = {id};
    struct ph_suspects suspects = {f->inbox.id, &suspect, 1, PH_RECONCILE_MAY_WAIT | PH_RECONCILE_OVERRIDE};
    assert_int_equal(ph_reconcile(f->mail.mailboxes, &suspects, &f->err), PH_OK);
    assert_int_equal(suspect.found, PH_FAULT_MISSING_MAILDROP);
    expect_uidl(f, &id, origin.kept.uidl);
}

static void an_expunge_is_not_taken_for_an_addition(void **state)
{
    struct ph_test_nodes *f = *state;
    const struct ph_uuid id = ph_test_nodes_deliver(f);
    expunge_in_part(f, &id, STAGE(REMOVE_PROJECTION));
    settle(f, &id);
    expect_listed(f, 1, 0);
    assert_false(primary_row(f, &id).exists);
}

static void listings_without_a_primary_row_are_removed(void **state)
{
    struct ph_test_nodes *f = *state;
    const struct ph_uuid id = ph_test_nodes_deliver(f);
    expunge_in_part(f, &id, STAGE(REMOVE_TRUTH));
    expect_listed(f, 2, 0);
    settle(f, &id);
    expect_listed(f, 1, 0);
}

/* A move into a mailbox that has the message adds a second row before it removes the first. */
static void a_message_stays_in_the_maildrop_while_it_has_a_row(void **state)
{
    struct ph_test_nodes *f = *state;
    const struct ph_uuid id = ph_test_nodes_deliver(f);
    const struct ph_message_state first = primary_row(f, &id);
    const struct ph_news_item item = {.id = id, .uid = first.row.uid};
    const struct ph_selected selected = {&item, 1};
    const struct ph_value *modseq;
    struct ph_plan plan;
    size_t found;
    ph_plan_init(&plan, &f->mail.arena);
    assert_int_equal(ph_append_copy(f->mail.mailboxes, &first.row, &first.row, &first.kept, &f->inbox.id,
                                    NULL, &plan, &f->err),
                     PH_OK);
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &f->err), PH_OK);
    ph_plan_init(&plan, &f->mail.arena);
    assert_int_equal(
        ph_expunge_selected(f->mail.mailboxes, &f->inbox, &selected, &plan, &found, &modseq, &f->err), PH_OK);
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &f->err), PH_OK);
    expect_listed(f, 2, 0);
}

static void flags_that_only_the_primary_row_has_are_listed(void **state)
{
    struct ph_test_nodes *f = *state;
    const struct ph_uuid id = ph_test_nodes_deliver(f);
    const struct ph_message_state seen = primary_row(f, &id);
    const struct ph_flag_change change = {.set = PH_FLAG_FLAGGED, .added_keywords = PH_BYTES("tea")};
    struct ph_number_slots slots[2];
    struct ph_plan plan;
    ph_plan_init(&plan, &f->mail.arena);
    ph_store_message_state_set_flags(&plan, &seen, &change, seen.row.written_us + 1, slots);
    *slots[0].modseq = ph_i64((int64_t)seen.row.modseq + 1);
    apply_stages(f, &plan, STAGE(TRUTH));
    expect_listed(f, 2, 0);
    settle(f, &id);
    expect_listed(f, 2, 1);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, ph_test_nodes_teardown)
    const struct CMUnitTest of_all[] = {
        TEST(an_addition_is_listed_with_its_flags_and_can_be_deleted),
        TEST(a_repair_that_finds_a_delivery_lists_it_everywhere),
        TEST(a_restored_maildrop_row_keeps_its_imported_uidl),
        TEST(an_expunge_is_not_taken_for_an_addition),
        TEST(listings_without_a_primary_row_are_removed),
        TEST(a_message_stays_in_the_maildrop_while_it_has_a_row),
    };
    const struct CMUnitTest of_imap[] = {TEST(flags_that_only_the_primary_row_has_are_listed)};
#undef TEST
    int failed = 0;
    for (unsigned i = 0; i < ph_test_engine_count; i++) {
        engine = &ph_test_engines[i];
        const struct ph_db_traits traits = ph_test_traits(engine);
        if (!traits.is_local) {
            failed += cmocka_run_group_tests_name(engine->name, of_all, NULL, NULL);
        }
        if (!traits.is_local && (traits.has_conditions || traits.is_deferred)) {
            failed += cmocka_run_group_tests_name(engine->name, of_imap, NULL, NULL);
        }
    }
    return failed;
}
