/* SPDX-License-Identifier: Apache-2.0 */
/* `message decrypt`. An encrypted store saves the mail of lost commits without decrypting it, so that no plaintext reaches its disk. */
#include "admin/operations/functions.h"
#include "base/local.h"
#include "blob/format/saved_record.h"
#include "db/encryption.h"

int ph_op_message_decrypt(struct ph_operation *op)
{
    const struct ph_codec_options options = {.cipher = ph_db_cipher(op->admin->db)};
    PH_LOCAL(ph_codec_free) struct ph_codec *codec = NULL;
    if (options.cipher == NULL) {
        return ph_fail(op->err, PH_EINVALID, "this store is not encrypted");
    }
    if (op->request->content == NULL) {
        return ph_fail(op->err, PH_EINVALID, "expected an encrypted record, found nothing");
    }
    PH_TRY(ph_codec_new(&options, &codec, op->err));
    return ph_saved_record_read(codec, op->request->content, op->sink->octets, op->sink->ctx, op->err);
}
