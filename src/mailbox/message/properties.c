/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/message/properties.h"

#include "store/message/properties.h"

enum { PIECE_BYTES = 16 << 10 };

int ph_message_properties(struct ph_mailboxes *mailboxes, const struct ph_blob_content *message,
                          struct ph_arena *arena, const struct ph_james_properties **out_properties,
                          struct ph_error *err)
{
    *out_properties = NULL;
    if (!ph_store_has_properties(ph_mailboxes_db(mailboxes))) {
        return PH_OK;
    }
    struct ph_james_parser parser;
    ph_james_parser_init(&parser, arena);
    bool wants_more = ph_james_parser_feed(&parser, message->prefix);
    int result = PH_OK;
    for (uint64_t at = 0; wants_more && at < message->length; at += PIECE_BYTES) {
        uint8_t piece[PIECE_BYTES];
        const size_t len = message->length - at < PIECE_BYTES ? (size_t)(message->length - at) : PIECE_BYTES;
        result = ph_spool_read(message->spool, message->offset + at, piece, len, err);
        wants_more = result == PH_OK && ph_james_parser_feed(&parser, ph_bytes_of(piece, len));
    }
    *out_properties = ph_james_parser_finish(&parser);
    return result;
}
