/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The messages of a block of a mailbox's index (store/mailbox/index.h), as octets. One behind the other, by UID, little-endian:
 *
 *     16 message id   4 UID   8 MODSEQ   8 size   8 internal date   1 flags   4 length of the keywords   keywords
 *
 * They are stored as one frame of zstd, with its checksum. Pure functions.
 */
#ifndef PH_STORE_INDEX_ENTRIES_H
#define PH_STORE_INDEX_ENTRIES_H

#include "base/buf.h"
#include "store/message/view.h"

enum { PH_INDEX_ENTRIES_BYTES_MAX = 16 << 20 }; /* room for all keywords that messages may have */

void ph_index_entry_put(struct ph_buf *entries, const struct ph_message_viewed *message);
/* Takes the first off *ENTRIES, into which its keywords point. False: there is no whole one. */
bool ph_index_entry_next(struct ph_bytes *entries, struct ph_message_viewed *out_message);

/* Both give what is ARENA's; nothing where there is no memory, or STORED is damaged. */
struct ph_bytes ph_index_entries_compress(struct ph_bytes entries, struct ph_arena *arena);
struct ph_bytes ph_index_entries_decompress(struct ph_bytes stored, struct ph_arena *arena);

#endif
