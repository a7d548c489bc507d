/* SPDX-License-Identifier: Apache-2.0 */
/* `message decrypt`. An encrypted store saves the mail of lost commits without decrypting it, so that no plaintext reaches its disk. */
#include "admin/operations/functions.h"
#include "blob/format/saved_record.h"
#include "db/encryption.h"

int ph_op_message_decrypt(struct ph_operation *op)
{
    const struct ph_codec_options options = {.cipher = ph_db_cipher(op->admin->db)};
    struct ph_codec *codec = NULL;
    if (options.cipher == NULL) {
        return ph_fail(op->err, PH_EINVALID, "this store is not encrypted");
    }
    if (op->request->content == NULL) {
        return ph_fail(op->err, PH_EINVALID, "expected an encrypted record, found nothing");
    }
    int result = ph_codec_new(&options, &codec, op->err);
    if (result == PH_OK) {
        result = ph_saved_record_read(codec, op->request->content, op->sink->octets, op->sink->ctx, op->err);
    }
    ph_codec_free(&codec);
    return result;
}
