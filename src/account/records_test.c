/* SPDX-License-Identifier: Apache-2.0 */
#include "account/records.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "account/account_state.h"
#include "account/record_rows.h"

static void released_records_stay_where_they_are(void **state)
{
    static const struct {
        enum ph_record_id kind;
        const char *space;
        const char *owner;
        const char *part;
    } rows[] = {
        {PH_RECORD_DISPLAY_NAME, "#account", "a@b", "attributes"},
        {PH_RECORD_OIDC_SUBJECT, "#account", "a@b", "id"},
        {PH_RECORD_FACTOR_SECRETS, "#account", "a@b", "id"},
        {PH_RECORD_LAST_LOGIN, "#account", "a@b", "id"},
        {PH_RECORD_RECENT_LOGINS, "#account", "a@b", "id"},
        {PH_RECORD_STATES, "#account", "", "states"},
        {PH_RECORD_CHANGES, "#account", "", "changes"},
        {PH_RECORD_OIDC_INDEX, "#oidc-subject", "a@b", "accounts"},
        {PH_RECORD_WEB_SESSIONS, "#web-sessions", "a@b", ""},
        {PH_RECORD_PUSH, "#devices", "a@b", ""},
        {PH_RECORD_USES, "#uses", "a@b", ""},
        {PH_RECORD_RETIRED_IDS, "#retired", "a@b", ""},
        {PH_RECORD_DELETED_LOGS, "#deleted-logs", "a@b", ""},
        {PH_RECORD_METADATA, "#metadata", "a@b", "server"},
        {PH_RECORD_VACATION, "#vacation", "a@b", ""},
        {PH_RECORD_VACATION_REPLIES, "#vacation", "a@b", "answered"},
        {PH_RECORD_VACATION_INDEX, "#vacation", "", ""},
        {PH_RECORD_SCRIPTS, "#sieve", "a@b", "scripts"},
        {PH_RECORD_SCRIPT_IDS, "#sieve", "a@b", "james-ids"},
        {PH_RECORD_SCRIPTS_IN_USE, "#sieve", "", "in-use"},
        {PH_RECORD_DUPLICATES, "#duplicates", "a@b", ""},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct ph_uuid id = ph_record_rows_id(rows[i].kind, ph_id_stored(PH_BYTES("a@b")));
        const struct ph_uuid expected = ph_uuid_from_name(
            ph_bytes_str(rows[i].space), ph_bytes_str(rows[i].owner), ph_bytes_str(rows[i].part));
        assert_memory_equal(&id, &expected, sizeof id);
    }
}

static bool share_partition(const struct ph_record_kind *a, const struct ph_record_kind *b)
{
    if (a == b || a->partition.space == NULL || b->partition.space == NULL) {
        return false;
    }
    const struct ph_uuid one = ph_record_rows_id((enum ph_record_id)a->id, ph_id_stored(PH_BYTES("a@b")));
    const struct ph_uuid other = ph_record_rows_id((enum ph_record_id)b->id, ph_id_stored(PH_BYTES("a@b")));
    return ph_uuid_eq(&one, &other);
}

static void every_kind_has_one_place_and_a_name_of_its_own(void **state)
{
    const struct ph_record_kind *end = ph_record_kinds + ph_record_kind_count;
    (void)state;
    for (const struct ph_record_kind *kind = ph_record_kinds; kind < end; kind++) {
        assert_ptr_equal(ph_record_kind(kind->id), kind);
        assert_int_equal(ph_record_is_state(kind) + (kind->tables != NULL) + (kind->partition.space != NULL),
                         1);
        for (const struct ph_record_kind *other = ph_record_kinds; other < end; other++) {
            assert_true(other == kind || strcmp(other->name, kind->name) != 0);
            /* A partial backup selects whole partitions. */
            if (share_partition(kind, other)) {
                assert_int_equal(kind->copy, other->copy);
                assert_non_null(kind->partition.prefix);
                assert_non_null(other->partition.prefix);
                assert_false(ph_bytes_starts(ph_bytes_str(kind->partition.prefix),
                                             ph_bytes_str(other->partition.prefix)));
            }
        }
    }
    assert_null(ph_record_kind('?'));
}

/* The next holder of an address would get anything else. */
static void an_address_owns_only_its_id(void **state)
{
    (void)state;
    for (const struct ph_record_kind *kind = ph_record_kinds; kind < ph_record_kinds + ph_record_kind_count;
         kind++) {
        if (kind->owner == PH_OWNER_NAME) {
            assert_true(kind->id == PH_ACCOUNT_ADDRESS || kind->id == PH_DOMAIN_TENURE ||
                        ph_bytes_starts(ph_bytes_str(kind->name), PH_BYTES("domain")));
        }
    }
}

static void count_visit(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    (void)name;
    (void)value;
    ++*(size_t *)ctx;
}

static void assert_counts(struct ph_account_states *states, size_t all, size_t of_subject, size_t of_key)
{
    size_t counts[3] = {0};
    ph_account_state_each(states, PH_RULE_SENDER, PH_BYTES(""), count_visit, &counts[0]);
    ph_account_state_each(states, PH_RULE_SENDER, PH_BYTES("@spam"), count_visit, &counts[1]);
    ph_account_state_each_with_key(states, PH_RULE_SENDER, PH_BYTES("u:ann"), count_visit, &counts[2]);
    assert_int_equal(counts[0], all);
    assert_int_equal(counts[1], of_subject);
    assert_int_equal(counts[2], of_key);
    assert_int_equal(ph_account_state_is_used(states, PH_RULE_SENDER), all > 0);
    assert_int_equal(ph_account_state_has_subject(states, PH_RULE_SENDER, PH_BYTES("@spam"), PH_BYTES("")),
                     of_subject > 0);
}

static void states_are_listed_by_kind_subject_and_key(void **state)
{
    struct ph_account_states *states = ph_account_states_new(NULL, &ph_clock_system);
    (void)state;
    ph_account_states_add_row(states, PH_BYTES("P/@spam\tu:ann"), PH_BYTES("1"));
    assert_counts(states, 0, 0, 0);
    ph_account_states_add_row(states, PH_BYTES("S/@spam\tu:ann"), PH_BYTES("block"));
    ph_account_states_add_row(states, PH_BYTES("S/@spam\tu:bob"), PH_BYTES("allow"));
    ph_account_states_add_row(states, PH_BYTES("S/@ham\tu:ann"), PH_BYTES("allow"));
    ph_account_states_add_row(states, PH_BYTES("S/u:ann\t@spam"), PH_BYTES("allow"));
    assert_counts(states, 4, 2, 2);
    assert_true(ph_account_state_has_subject(states, PH_RULE_SENDER, PH_BYTES("@spam"), PH_BYTES("block")));
    ph_account_states_add_row(states, PH_BYTES("S/@spam\tu:ann"), PH_BYTES("allow"));
    assert_counts(states, 4, 2, 2);
    assert_false(ph_account_state_has_subject(states, PH_RULE_SENDER, PH_BYTES("@spam"), PH_BYTES("block")));
    ph_account_states_add_row(states, PH_BYTES("S/@spam\tu:ann"), PH_BYTES(""));
    assert_counts(states, 3, 1, 1);
    ph_account_states_add_row(states, PH_BYTES("S/@spam\tu:bob"), PH_BYTES(""));
    ph_account_states_add_row(states, PH_BYTES("S/@ham\tu:ann"), PH_BYTES(""));
    ph_account_states_add_row(states, PH_BYTES("S/u:ann\t@spam"), PH_BYTES(""));
    assert_counts(states, 0, 0, 0);
    ph_account_states_free(&states);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(released_records_stay_where_they_are),
        cmocka_unit_test(every_kind_has_one_place_and_a_name_of_its_own),
        cmocka_unit_test(an_address_owns_only_its_id),
        cmocka_unit_test(states_are_listed_by_kind_subject_and_key),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
