/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a mirror asks of its primary, besides the requests of a migration.
 *
 * A request is the body of a POST to PH_API_MIRROR_PATH: a record (migrate/store/records.h) of a kind, a number and bytes.
 * All other kinds belong to migrate/store. A pass refuses a primary of another format, but the kinds below are also sent before one, so
 * none ever changes its meaning.
 */
#ifndef PH_APP_MIRROR_PROTOCOL_H
#define PH_APP_MIRROR_PROTOCOL_H

#include "migrate/store/records.h"
#include "migrate/store/standby.h"

#define PH_MIRROR_REQUEST_TYPES "iib"
enum ph_mirror_request {
    PH_MIRROR_REPORT = 100, /* the number is the lag in milliseconds */
    PH_MIRROR_SITE,         /* the answer is the JSON of app/storage/site_files.h */
    PH_MIRROR_HISTORY_LIST, /* the answer is a list of PH_MIRROR_HISTORY_TYPES */
    PH_MIRROR_HISTORY, /* the bytes name a file, and the number is an offset; the answer is a piece of it */
    /* Only `mirror handover` answers these. */
    PH_MIRROR_HANDOVER, /* the answer is a record of PH_MIRROR_HANDOVER_TYPES */
    PH_MIRROR_RETIRE, /* the number is the session, and the bytes are the identity of the mirror's store, then its marker */
    PH_MIRROR_DONE, /* the bytes are that identity; the process ends */
    PH_MIRROR_DAMAGE =
        110,          /* the bytes are the mirror's PH_MIRROR_DAMAGE_TYPES, and the answer is the primary's */
    PH_MIRROR_WANTED, /* the bytes are a position; the answer is the next one, and the damaged messages before it */
    PH_MIRROR_OFFER, /* the bytes are PH_MIRROR_OFFER_TYPES, and the number is the offset of their piece */
    PH_MIRROR_PREDECESSOR = 150, /* a starting server asks; the answer is in successor.c */
    PH_MIRROR_LAST = 199,
};

/* The name and size of a file. */
#define PH_MIRROR_HISTORY_TYPES "ti"

/* The members of struct ph_segment_damage. */
#define PH_MIRROR_DAMAGE_TYPES "iiii"

/* A position is an id and an enum ph_damaged_part. A message is an id and whether it is queued. */
#define PH_MIRROR_WANTED_TYPES "ui"

/* A piece of the content of a message that the primary wants. The size is that of the whole message. */
#define PH_MIRROR_OFFER_TYPES "uiib"
enum { PH_OFFER_ID, PH_OFFER_IS_QUEUED, PH_OFFER_SIZE, PH_OFFER_PIECE };

/* The session is random for each process: while it is the same, no server has used the store. The successor is empty until
 * the store has retired. The last two are the number of messages in the sendmail spool, and its path. */
#define PH_MIRROR_HANDOVER_TYPES "ibit"
enum { PH_HANDOVER_SESSION, PH_HANDOVER_SUCCESSOR, PH_HANDOVER_SPOOLED, PH_HANDOVER_SPOOL };

#endif
