/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Messages on their way from an importing command to whoever has the store: one line, then the octets.
 *
 *     [~ FORMER_KEY] [< FIRST_ID] [! VAULT_MAILBOX_ID] [# VAULT_MESSAGE_ID] [= PARTNER BOND]
 *         KEY DIGEST OCTETS UID DATE SAVED FLAGS UIDL [KEYWORD]...
 *
 * The keys, the ids and DIGEST are hexadecimal, DATE and SAVED milliseconds of Unix time (SAVED 0: not known), FLAGS the bits of enum ph_flag,
 * UIDL "=" and the UIDL, "-" for none. A pure parser.
 */
#ifndef PH_TASK_IMPORT_WIRE_H
#define PH_TASK_IMPORT_WIRE_H

#include "migrate/source.h"

enum { PH_IMPORT_LINE_MAX = 4096 };

struct ph_import_record {
    uint8_t key[PH_IMPORT_KEY_BYTES];
    uint8_t digest[PH_DIGEST_BYTES];
    uint64_t octets;
    uint64_t uid;
    int64_t internal_date_ms;
    int64_t save_date_ms;
    bool has_former_key;
    uint8_t former_key[PH_IMPORT_KEY_BYTES];
    struct ph_uuid first_id; /* these five are those of struct ph_source_message */
    struct ph_uuid vault_mailbox_id;
    struct ph_uuid vault_message_id;
    struct ph_uuid partner;
    enum ph_import_bond bond;
    struct ph_message_kept kept; /* views of the line */
};

/* Returns the origin of a message that has FIRST_ID and UIDL; all zeros: it is from outside. An export has the origin as UIDL. */
struct ph_uuid ph_import_first_id(struct ph_uuid first_id, struct ph_bytes uidl);

/* The line of MESSAGE with its LF; OCTETS is what will follow. */
void ph_import_record_put(struct ph_buf *out, const struct ph_source_message *message, uint64_t octets);
/* LINE without its LF. PH_EINVALID. */
int ph_import_record_parse(struct ph_bytes line, struct ph_import_record *out_record,
                           struct ph_error *err) PH_MUST_USE;

#endif
