/* SPDX-License-Identifier: Apache-2.0 */
/* A table of the known cases, and the invariants of listing_rules.h for every possible combination of facts. */
#include "mailbox/cluster/listing_rules.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

/* Each fact and each part of the mode is one bit. */
enum {
    EXISTS = 1 << 0,
    SURE = 1 << 1,
    CONTENT = 1 << 2,
    KEY = 1 << 3,
    TIMESTAMP = 1 << 4,
    TWIN = 1 << 5,
    SPARE = 1 << 6,
    LISTED = 1 << 7,
    KEY_TAKEN = 1 << 8,
    FLAGS_DIFFER = 1 << 9,
    NEWER = 1 << 10,
    HIDDEN = 1 << 11,
    MAILDROP = 1 << 12,
    LATE = 1 << 13,
    SIZE_DIFFERS = 1 << 14,
    NO_UIDL = 1 << 15,
    BELOW = 1 << 16,
    EXPUNGING = 1 << 17,
    WAS_UNLISTED = 1 << 18,
    MAILBOX_DELETED = 1 << 19,
    CONSENSUS = 1 << 20,
    EVERYWHERE = 1 << 21,
    OVERRIDES = 1 << 22,
    COMBINATIONS = 1 << 23,

    ROW = EXISTS | CONTENT | KEY | TIMESTAMP,
    HEALTHY = ROW | LISTED | MAILDROP,
    SCRUB = EVERYWHERE | OVERRIDES,

    MISSING_BOTH = PH_FAULT_MISSING_LISTING | PH_FAULT_MISSING_MAILDROP,
    STALE_BOTH = PH_FAULT_STALE_LISTING | PH_FAULT_STALE_MAILDROP,
    DELETION = MISSING_BOTH | PH_FAULT_UNFINISHED_DELETION,

    BACKDATED = PH_FIX_PROBE | PH_FIX_RESTORE,
    FORCED = PH_FIX_FORCE_LISTING | PH_FIX_FORCE_MAILDROP,
    UNLISTS = PH_FIX_UNLIST | PH_FIX_UNLIST_MAILDROP,
    REMOVALS = PH_FIX_REMOVE_MESSAGE | PH_FIX_REMOVE_TWIN,
};

static bool any(unsigned bits, unsigned wanted)
{
    return (bits & wanted) != 0;
}

static bool all(unsigned bits, unsigned wanted)
{
    return (bits & wanted) == wanted;
}

static struct ph_listing_verdict decide(unsigned bits, unsigned taken)
{
    const struct ph_listing_facts facts = {
        .exists = any(bits, EXISTS),
        .is_sure = any(bits, SURE),
        .has_content = any(bits, CONTENT),
        .has_key = any(bits, KEY),
        .has_timestamp = any(bits, TIMESTAMP),
        .has_twin = any(bits, TWIN),
        .is_spare = any(bits, SPARE),
        .is_listed = any(bits, LISTED),
        .is_key_taken = any(bits, KEY_TAKEN),
        .flags_differ = any(bits, FLAGS_DIFFER),
        .is_newer = any(bits, NEWER),
        .is_listing_hidden = any(bits, HIDDEN),
        .is_in_maildrop = any(bits, MAILDROP),
        .is_late = any(bits, LATE),
        .size_differs = any(bits, SIZE_DIFFERS),
        .lacks_uidl = any(bits, NO_UIDL),
        .is_below_watermark = any(bits, BELOW),
        .is_expunging = any(bits, EXPUNGING),
        .was_unlisted = any(bits, WAS_UNLISTED),
        .is_mailbox_deleted = any(bits, MAILBOX_DELETED),
        .taken = taken,
    };
    const struct ph_listing_mode mode = {any(bits, CONSENSUS), any(bits, EVERYWHERE), any(bits, OVERRIDES)};
    return ph_listing_decide(&facts, mode);
}

static const struct {
    const char *name;
    unsigned bits;
    unsigned taken;
    unsigned faults;
    unsigned steps;
} cases[] = {
    {"healthy", HEALTHY | SCRUB, 0, 0, 0},
    {"deleted completely", SCRUB, 0, 0, 0},
    {"a row of James needs no listing", (ROW & ~KEY) | MAILDROP | SCRUB, 0, 0, 0},

    {"no primary row here", LISTED | MAILDROP | SCRUB, 0, STALE_BOTH, PH_FIX_ASK_ALL},
    {"no primary row anywhere", LISTED | MAILDROP | SURE, 0, STALE_BOTH, UNLISTS},
    {"only a late row", LATE | SURE, 0, PH_FAULT_STALE_MAILDROP, PH_FIX_UNLIST_MAILDROP},
    {"a twin keeps the maildrop row", LISTED | MAILDROP | TWIN | SURE, 0, PH_FAULT_STALE_LISTING,
     PH_FIX_UNLIST},

    {"interrupted delivery", ROW, 0, MISSING_BOTH, PH_FIX_RESTORE},
    {"the scrub backdates first too", ROW | SCRUB, 0, MISSING_BOTH, PH_FIX_RESTORE},
    {"interrupted expunge", ROW | EXPUNGING, 0, MISSING_BOTH, PH_FIX_PROBE},
    {"a tombstone hides the probe", ROW | EXPUNGING, PH_FIX_PROBE, DELETION, PH_FIX_REMOVE_MESSAGE},
    {"tombstones hide both rows", ROW, PH_FIX_RESTORE, DELETION, PH_FIX_REMOVE_MESSAGE},
    {"the tombstones of a repair", ROW | WAS_UNLISTED, PH_FIX_RESTORE, MISSING_BOTH, FORCED},
    {"the tombstones of a twin", ROW | TWIN, PH_FIX_RESTORE, MISSING_BOTH, PH_FIX_REMOVE_TWIN},
    {"a deleted mailbox", ROW | MAILBOX_DELETED | SCRUB, 0, DELETION, PH_FIX_REMOVE_MESSAGE},
    {"a deleted mailbox, outside the scrub", ROW | MAILBOX_DELETED, 0, MISSING_BOTH, 0},
    {"no content yet", (ROW & ~CONTENT) | SCRUB, PH_FIX_RESTORE, MISSING_BOTH, 0},
    {"no timestamp", ROW & ~TIMESTAMP, 0, MISSING_BOTH, 0},
    {"no timestamp, in the scrub", (ROW & ~TIMESTAMP) | SCRUB, 0, MISSING_BOTH, FORCED},
    {"another message has the key", ROW | KEY_TAKEN | SCRUB, 0, MISSING_BOTH, PH_FIX_FORCE_MAILDROP},

    {"no listing", ROW | MAILDROP, 0, PH_FAULT_MISSING_LISTING, PH_FIX_RESTORE},
    {"no listing, still", ROW | MAILDROP, PH_FIX_RESTORE, PH_FAULT_MISSING_LISTING, 0},
    {"no listing, in the scrub", ROW | MAILDROP | SCRUB, 0, PH_FAULT_MISSING_LISTING, PH_FIX_FORCE_LISTING},
    {"an expunged twin", ROW | MAILDROP | TWIN | SCRUB, PH_FIX_RESTORE, PH_FAULT_MISSING_LISTING,
     PH_FIX_REMOVE_TWIN},
    {"an unlisted twin", ROW | MAILDROP | TWIN | WAS_UNLISTED, PH_FIX_RESTORE, PH_FAULT_MISSING_LISTING,
     PH_FIX_FORCE_LISTING},
    {"a spare copy", HEALTHY | TWIN | SPARE | CONSENSUS, 0, 0, PH_FIX_REMOVE_TWIN},

    {"no maildrop row", ROW | LISTED, 0, PH_FAULT_MISSING_MAILDROP, PH_FIX_RESTORE},
    {"no maildrop row, still", ROW | LISTED, PH_FIX_RESTORE, PH_FAULT_MISSING_MAILDROP, 0},
    {"no maildrop row anywhere", ROW | LISTED | EVERYWHERE, PH_FIX_RESTORE, PH_FAULT_MISSING_MAILDROP,
     PH_FIX_FORCE_MAILDROP},
    {"a wrong size", HEALTHY | SIZE_DIFFERS, 0, PH_FAULT_SIZE, 0},
    {"a wrong size, in the scrub", HEALTHY | SIZE_DIFFERS | SCRUB, 0, PH_FAULT_SIZE, PH_FIX_FORCE_MAILDROP},
    {"an import knows the UIDL", HEALTHY | NO_UIDL | OVERRIDES, 0, 0, PH_FIX_FORCE_MAILDROP},
    {"below the watermark", HEALTHY | BELOW | SCRUB, 0, PH_FAULT_HIDDEN_MAILDROP, PH_FIX_FORCE_MAILDROP},
    {"below the watermark, with a late row", HEALTHY | BELOW | LATE | SCRUB, 0, 0, 0},
    {"a hidden listing", HEALTHY | HIDDEN, 0, PH_FAULT_HIDDEN_LISTING, PH_FIX_ANNOUNCE},

    {"other flags here", HEALTHY | FLAGS_DIFFER, 0, PH_FAULT_FLAGS, PH_FIX_ASK_ALL},
    {"other flags everywhere", HEALTHY | FLAGS_DIFFER | SURE, 0, PH_FAULT_FLAGS, PH_FIX_FLAGS},
    {"a newer primary row", HEALTHY | FLAGS_DIFFER | NEWER | CONSENSUS, 0, PH_FAULT_FLAGS, PH_FIX_FLAGS},
    {"a newer listing", HEALTHY | FLAGS_DIFFER | CONSENSUS, 0, PH_FAULT_FLAGS, 0},
    {"a writer sets flags once", HEALTHY | FLAGS_DIFFER | SURE, PH_FIX_FLAGS, PH_FAULT_FLAGS, 0},
    {"the scrub sets them again", HEALTHY | FLAGS_DIFFER | SURE | SCRUB, PH_FIX_FLAGS, PH_FAULT_FLAGS,
     PH_FIX_FLAGS},
};

static void known_cases_get_their_steps(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct ph_listing_verdict verdict = decide(cases[i].bits, cases[i].taken);
        if (verdict.faults != cases[i].faults || verdict.steps != cases[i].steps) {
            fail_msg("%s: faults %#x, steps %#x", cases[i].name, verdict.faults, verdict.steps);
        }
    }
}

/* ---- Every combination ---- */

/* A row that is absent has no properties. */
static bool is_possible(unsigned bits)
{
    return !any(bits, any(bits, LISTED) ? KEY_TAKEN : FLAGS_DIFFER | NEWER | HIDDEN) &&
           (any(bits, MAILDROP) || !any(bits, SIZE_DIFFERS | NO_UIDL)) &&
           (any(bits, EXISTS) || !any(bits, CONTENT | KEY | TIMESTAMP | SPARE));
}

/* The next three return the invariant that STEPS break, or NULL. */

static const char *check_removals(unsigned bits, unsigned taken, unsigned steps)
{
    const bool has_tombstone = any(taken, BACKDATED) && !any(bits, LISTED | KEY_TAKEN | WAS_UNLISTED);
    const bool is_expunged = has_tombstone && any(bits, TIMESTAMP);
    if (any(steps, PH_FIX_REMOVE_MESSAGE) &&
        (any(bits, LISTED | MAILDROP) || !(is_expunged || any(bits, MAILBOX_DELETED)))) {
        return "a message is removed without a record of its deletion";
    }
    if (any(steps, PH_FIX_REMOVE_TWIN) && !any(bits, SPARE) && !(has_tombstone && any(bits, TWIN))) {
        return "a primary row is removed without a tombstone, or although it is the last";
    }
    if (any(steps, REMOVALS) && any(steps, BACKDATED | PH_FIX_FORCE_LISTING | PH_FIX_FLAGS)) {
        return "a removed row is listed";
    }
    if (any(steps, UNLISTS) && (any(bits, EXISTS) || !any(bits, SURE))) {
        return "a row is unlisted although a datacenter may have its primary row";
    }
    return any(steps, PH_FIX_UNLIST_MAILDROP) && any(bits, TWIN) ? "a twin loses its maildrop row" : NULL;
}

static const char *check_writes(unsigned bits, unsigned taken, unsigned steps)
{
    if (!any(bits, EXISTS) && any(steps, ~(unsigned)(UNLISTS | PH_FIX_ASK_ALL))) {
        return "a row is written without a primary row";
    }
    if (any(steps, BACKDATED | FORCED) && !any(bits, CONTENT)) {
        return "a message is listed without its content";
    }
    if (any(steps, BACKDATED) && !any(bits, TIMESTAMP)) {
        return "a row is backdated without a timestamp";
    }
    if (any(steps, FORCED) && any(bits, TIMESTAMP) && !any(bits, OVERRIDES) && !any(taken, BACKDATED)) {
        return "a row is forced while an expunge may be in flight";
    }
    if (any(steps, PH_FIX_RESTORE | PH_FIX_FORCE_LISTING) && any(bits, KEY_TAKEN)) {
        return "the listing of another message is overwritten";
    }
    return any(steps, PH_FIX_FLAGS) && !any(bits, SURE) && !all(bits, CONSENSUS | NEWER)
               ? "flags are set from a primary row that may be older than the listing"
               : NULL;
}

static const char *check_progress(unsigned bits, unsigned taken, struct ph_listing_verdict verdict)
{
    if (any(verdict.steps, PH_FIX_ASK_ALL) && any(bits, SURE)) {
        return "all datacenters are asked again";
    }
    if (verdict.faults == 0 && verdict.steps != 0 && !any(bits, SPARE | NO_UIDL)) {
        return "a step is taken without a fault";
    }
    return verdict.steps != 0 &&
                   any(decide(bits, taken | verdict.steps).steps, verdict.steps & ~(unsigned)PH_FIX_FLAGS)
               ? "a step is repeated"
               : NULL;
}

static void check(unsigned bits, unsigned taken)
{
    const struct ph_listing_verdict verdict = decide(bits, taken);
    const char *broken = check_removals(bits, taken, verdict.steps);
    broken = broken != NULL ? broken : check_writes(bits, taken, verdict.steps);
    broken = broken != NULL ? broken : check_progress(bits, taken, verdict);
    if (broken != NULL) {
        fail_msg("%s: facts %#x, taken %#x, steps %#x", broken, bits, taken, verdict.steps);
    }
}

static void every_combination_keeps_the_invariants(void **state)
{
    (void)state;
    for (unsigned bits = 0; bits < COMBINATIONS; bits++) {
        if (is_possible(bits)) {
            check(bits, 0);
            check(bits, PH_FIX_PROBE);
            check(bits, PH_FIX_RESTORE);
            check(bits, BACKDATED);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(known_cases_get_their_steps),
        cmocka_unit_test(every_combination_keeps_the_invariants),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
