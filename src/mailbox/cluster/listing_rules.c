/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/cluster/listing_rules.h"

static unsigned bit_if(bool condition, unsigned bits)
{
    return condition ? bits : 0;
}

static bool has_taken(const struct ph_listing_facts *f, unsigned step)
{
    return (f->taken & step) != 0;
}

static struct ph_listing_verdict without_primary_row(const struct ph_listing_facts *f)
{
    const bool is_in_maildrop = (f->is_in_maildrop || f->is_late) && !f->has_twin;
    const unsigned steps =
        bit_if(f->is_listed, PH_FIX_UNLIST) | bit_if(is_in_maildrop, PH_FIX_UNLIST_MAILDROP);
    return (struct ph_listing_verdict){bit_if(f->is_listed, PH_FAULT_STALE_LISTING) |
                                           bit_if(is_in_maildrop, PH_FAULT_STALE_MAILDROP),
                                       steps == 0 || f->is_sure ? steps : PH_FIX_ASK_ALL};
}

/* An interrupted delivery leaves this, and so does an interrupted expunge. Only the expunge leaves tombstones, which Cassandra does not
 * show. They hide a row that is written with the primary row's timestamp, for gc_grace_seconds. */
static unsigned without_both(const struct ph_listing_facts *f, struct ph_listing_mode mode)
{
    const unsigned force =
        bit_if(f->has_key && !f->is_key_taken, PH_FIX_FORCE_LISTING) | PH_FIX_FORCE_MAILDROP;
    if (f->is_mailbox_deleted && mode.overrides && mode.is_everywhere) {
        return PH_FIX_REMOVE_MESSAGE;
    }
    if (!f->has_content ||
        (f->is_mailbox_deleted && !f->is_expunging)) { /* the scrub would not find it once it is listed */
        return 0;
    }
    if (!f->has_timestamp || f->is_key_taken) {
        return bit_if(mode.overrides, force);
    }
    /* The maildrop row alone may have the tombstone of an earlier stay in the mailbox. So it decides only during an expunge. */
    if (!has_taken(f, PH_FIX_PROBE | PH_FIX_RESTORE)) {
        return f->is_expunging ? PH_FIX_PROBE : PH_FIX_RESTORE;
    }
    if (f->was_unlisted) {
        return force;
    }
    return f->has_twin && !f->is_expunging ? PH_FIX_REMOVE_TWIN : PH_FIX_REMOVE_MESSAGE;
}

/* An expunge removes both rows atomically, so there was none, unless twins share the maildrop row. */
static unsigned without_listing(const struct ph_listing_facts *f, struct ph_listing_mode mode)
{
    if (f->is_key_taken || !f->has_content) {
        return 0;
    }
    if (f->has_timestamp && !has_taken(f, PH_FIX_RESTORE) && (f->has_twin || !mode.overrides)) {
        return PH_FIX_RESTORE;
    }
    if (f->has_twin && has_taken(f, PH_FIX_RESTORE) && !f->was_unlisted) {
        return PH_FIX_REMOVE_TWIN;
    }
    return bit_if(mode.overrides || f->was_unlisted, PH_FIX_FORCE_LISTING);
}

/* The tombstone is that of a twin or of an earlier stay, if every datacenter still has the listing. */
static unsigned without_maildrop_row(const struct ph_listing_facts *f, struct ph_listing_mode mode)
{
    if (!f->has_content) {
        return 0;
    }
    if (f->has_timestamp && !has_taken(f, PH_FIX_RESTORE) && !mode.overrides) {
        return PH_FIX_RESTORE;
    }
    return bit_if(mode.overrides || mode.is_everywhere || mode.has_consensus, PH_FIX_FORCE_MAILDROP);
}

/* Flags change in the primary row first. Without consensus no MODSEQ tells which row is newer, and a listing may arrive before its
 * primary row. One that is read from every datacenter afterwards has every change that the listing has. */
static unsigned with_other_flags(const struct ph_listing_facts *f, struct ph_listing_mode mode)
{
    if (mode.has_consensus && !mode.overrides) {
        return bit_if(f->is_newer, PH_FIX_FLAGS);
    }
    return f->is_sure ? PH_FIX_FLAGS : PH_FIX_ASK_ALL;
}

static struct ph_listing_verdict with_primary_row(const struct ph_listing_facts *f,
                                                  struct ph_listing_mode mode)
{
    const bool lacks_listing = f->has_key && !f->is_listed;
    const bool is_hidden = f->is_below_watermark && !f->is_late;
    struct ph_listing_verdict verdict = {
        bit_if(lacks_listing, PH_FAULT_MISSING_LISTING) |
        bit_if(!f->is_in_maildrop, PH_FAULT_MISSING_MAILDROP) |
        bit_if(f->is_listed && f->flags_differ, PH_FAULT_FLAGS) |
        bit_if(f->is_in_maildrop && f->size_differs, PH_FAULT_SIZE) |
        bit_if(f->is_listed && f->is_listing_hidden, PH_FAULT_HIDDEN_LISTING) |
        bit_if(is_hidden, PH_FAULT_HIDDEN_MAILDROP)};
    if (f->is_spare) {
        verdict.steps = PH_FIX_REMOVE_TWIN;
    } else if (!f->is_in_maildrop) {
        verdict.steps = f->is_listed ? without_maildrop_row(f, mode) : without_both(f, mode);
    } else {
        verdict.steps =
            (lacks_listing ? without_listing(f, mode) : 0) |
            bit_if(mode.overrides && f->has_content && (f->size_differs || f->lacks_uidl || is_hidden),
                   PH_FIX_FORCE_MAILDROP);
    }
    if (f->is_listed && !f->is_spare) {
        verdict.steps |=
            (f->flags_differ ? with_other_flags(f, mode) : 0) | bit_if(f->is_listing_hidden, PH_FIX_ANNOUNCE);
    }
    verdict.faults |= bit_if((verdict.steps & PH_FIX_REMOVE_MESSAGE) != 0, PH_FAULT_UNFINISHED_DELETION);
    return verdict;
}

struct ph_listing_verdict ph_listing_decide(const struct ph_listing_facts *facts, struct ph_listing_mode mode)
{
    struct ph_listing_verdict verdict =
        facts->exists ? with_primary_row(facts, mode) : without_primary_row(facts);
    verdict.steps &= ~facts->taken | bit_if(mode.overrides, PH_FIX_FLAGS);
    return verdict;
}
