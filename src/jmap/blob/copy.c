/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Blob/copy (RFC 8620 section 6.3): from an account that the user sees into another. What he uploads is his own, whichever account he has in mind
 * (jmap/blob/blobs.h), so a copy is an upload of what he may read there.
 */
#include "jmap/blob/blobs.h"
#include "jmap/core/accounts.h"
#include "jmap/core/budget.h"
#include "jmap/email/compose.h"
#include "jmap/methods.h"

static int copy(struct ph_jmap_call *call, const char *id, char out_id[PH_JMAP_BLOB_ID_BYTES])
{
    const char *real = ph_jmap_real_id(call, id);
    struct ph_spool content;
    if (real == NULL) {
        return PH_ENOTFOUND;
    }
    ph_jmap_spool_init_message(call->request->jmap, &content);
    int result = ph_jmap_read_blob(call, real, &content);
    result = result == PH_OK ? ph_jmap_keep_blob(call, &content, out_id) : result;
    ph_spool_fini(&content);
    return result;
}

static void copy_or_say_why(struct ph_jmap_call *call, const char *id)
{
    char made[PH_JMAP_BLOB_ID_BYTES];
    struct ph_jmap_refusal refusal = {0};
    int result = ph_jmap_is_late(call->request) ? ph_jmap_refuse_late(&refusal) : copy(call, id, made);
    if (result == PH_OK) {
        ph_jmap_set_done(call, "copied", id, json_string(made));
        return;
    }
    if (refusal.type == NULL) {
        refusal.type = result == PH_ELIMIT ? "tooLarge" : ph_jmap_set_error_type(call, result);
        refusal.text = result == PH_ENOTFOUND ? "no such blob" : "cannot store the object";
    }
    ph_jmap_set_error(call, "notCopied", id, refusal.type, NULL, refusal.text);
    *call->err = (struct ph_error){0};
}

static int take_arguments(struct ph_jmap_call *call, const char **out_from, json_t **out_ids)
{
    size_t index;
    json_t *id;
    int result = ph_jmap_string(call, "fromAccountId", out_from);
    result = result == PH_OK ? ph_jmap_array(call, "blobIds", out_ids) : result;
    if (result != PH_OK) {
        return result;
    }
    if (*out_from == NULL || strcmp(*out_from, call->request->account) == 0) {
        return ph_jmap_refuse(call, "invalidArguments",
                              "fromAccountId must be given and differ from accountId");
    }
    if (*out_ids == NULL) {
        return ph_jmap_refuse(call, "invalidArguments", "blobIds is missing");
    }
    if (json_array_size(*out_ids) > PH_JMAP_SET_MAX) {
        return ph_jmap_refuse(call, "requestTooLarge", "more than %d blobs", PH_JMAP_SET_MAX);
    }
    json_array_foreach(*out_ids, index, id)
    {
        if (!json_is_string(id)) {
            return ph_jmap_refuse(call, "invalidArguments", "blobIds must contain only strings");
        }
    }
    return PH_OK;
}

int ph_jmap_blob_copy(struct ph_jmap_call *call)
{
    const char *from;
    json_t *ids;
    size_t index;
    json_t *id;
    int result = take_arguments(call, &from, &ids);
    if (result == PH_OK) {
        result = ph_jmap_choose_account(call->request, from, call->err);
        result =
            result == PH_ENOTFOUND ? ph_jmap_refuse(call, "fromAccountNotFound", "no such account") : result;
    }
    if (result != PH_OK) {
        return result;
    }
    json_object_set_new(call->answer, "fromAccountId", json_string(from));
    json_object_set_new(call->answer, "copied", json_null());
    json_object_set_new(call->answer, "notCopied", json_null());
    json_array_foreach(ids, index, id)
    {
        copy_or_say_why(call, json_string_value(id));
    }
    return PH_OK;
}
