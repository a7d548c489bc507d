/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Pairs the messages of a source folder with those of a mailbox, and reports how they differ. It uses no import records.
 * Memory: about 240 bytes per message and side, plus its keywords, UIDL and file name. Threads: one.
 */
#ifndef PH_MIGRATE_COMPARE_H
#define PH_MIGRATE_COMPARE_H

#include "base/array.h"
#include "migrate/merge/digest.h"
#include "migrate/source.h"

enum ph_compare_field {
    PH_COMPARE_UID = 1,
    PH_COMPARE_FLAGS = 2,
    PH_COMPARE_KEYWORDS = 4,
    PH_COMPARE_DATE = 8,
    PH_COMPARE_SIZE = 16,
    PH_COMPARE_CONTENT = 32,
    PH_COMPARE_UIDL = 64,
};

struct ph_compare_message {
    const char *where; /* in the source */
    const char *error; /* why a stored message could not be read; only its UID is known then */
    uint64_t uid;      /* 0: unknown, or of another UIDVALIDITY */
    uint64_t octets;
    int64_t date_s;
    struct ph_message_kept kept;
    uint8_t key[PH_IMPORT_KEY_BYTES];   /* of a message in the source */
    uint8_t digest[PH_DIGEST_BYTES];    /* zero on both sides: only sizes are compared */
    struct ph_content_hash takeout;     /* only in a folder with mail from Gmail */
    bool lacks_content;                 /* it is at Gmail, and was not downloaded */
    bool has_own_uidl;                  /* it is stored, and its UIDL is Posthouse's identifier */
    struct ph_compare_message *partner; /* set by ph_compare_pair; NULL: the other side lacks it */
};

struct ph_compare_side {
    PH_ARRAY(struct ph_compare_message) messages;
};

/* Sets the partners. The closest matches are paired first, so that identical copies of a message cause no false difference.
 * Messages of SOURCE with the same key count as one. Without HAS_SAME_UIDS, their UIDs are cleared. */
void ph_compare_pair(struct ph_compare_side *source, struct ph_compare_side *stored, bool has_same_uids);
/* Tests whether one is from a Takeout and the other is its original. Without the source's content, it relies on date and similar size. */
bool ph_compare_is_copy(const struct ph_compare_message *source, const struct ph_compare_message *stored);
/* Returns the fields in which the messages differ. A UID or UIDL that the source lacks is not compared, nor is \Recent. */
unsigned ph_compare_fields(const struct ph_compare_message *source, const struct ph_compare_message *stored);

#endif
