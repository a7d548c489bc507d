/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/account/submission_track.h"

#include <stdlib.h>

#include "base/local.h"
#include "delivery/expand/queued_names.h"
#include "jmap/jmap-private.h"
#include "store/account/submission.h"

int ph_submission_append(const struct ph_submission_store *store, struct ph_id user, const struct ph_uuid *id,
                         json_t *event, struct ph_uuid *out_event_id, struct ph_error *err)
{
    char *text = json_dumps(event, JSON_COMPACT);
    json_decref(event);
    if (text == NULL) {
        return ph_fail(err, PH_EBUG, "cannot encode a submission event as JSON");
    }
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    const struct ph_submission_event row = {ph_uuid_gen_next(store->ids), *id, ph_bytes_str(text)};
    ph_store_submission_add(store->db, &plan, user, &row);
    int result = ph_db_apply(store->db, &plan, err);
    if (result == PH_OK && out_event_id != NULL) {
        *out_event_id = row.id;
    }
    ph_arena_fini(&arena);
    free(text);
    return result;
}

bool ph_submission_of(const struct ph_queue_message *message, struct ph_uuid *out_id)
{
    const struct ph_bytes prefix = PH_BYTES(PH_SUBMISSION_ENVID_PREFIX);
    const struct ph_bytes envelope_id = ph_bytes_str(message->envelope_id);
    return message->user[0] != '\0' && ph_bytes_starts(envelope_id, prefix) &&
           ph_uuid_parse(ph_bytes_from(envelope_id, prefix.len), out_id) == PH_OK && ph_uuid_is_time(out_id);
}

bool ph_submission_is_tracked(const struct ph_queue_message *message)
{
    struct ph_uuid id;
    return ph_submission_of(message, &id);
}

/* Returns the remote reply, or a local reason in the form that RFC 8621 section 7 prescribes. */
static json_t *reply_of(const struct ph_queue_result *result)
{
    static const char *const codes[] = {[PH_QUEUE_PENDING] = "451",
                                        [PH_QUEUE_SENT] = "250",
                                        [PH_QUEUE_FAILED] = "554",
                                        [PH_QUEUE_CANCELED] = "554"};
    PH_LOCAL_BUF(text, SIZE_MAX);
    if (!result->is_remote_reply) {
        const char *code = codes[result->state];
        bool has_status = result->status[0] != '\0';
        ph_buf_printf(&text, "%s %c%s ", code, code[0], has_status ? result->status + 1 : ".0.0");
    }
    ph_buf_str(&text, result->reply);
    return ph_jmap_text(ph_buf_view(&text));
}

static const char *delivered_of(const struct ph_queue_result *result)
{
    if (result->state == PH_QUEUE_SENT) {
        return result->remote_host[0] == '\0' && !result->is_remote_reply ? "yes" : "unknown";
    }
    return result->state == PH_QUEUE_PENDING ? "queued" : "no";
}

static json_t *status_of(const struct ph_queue_result *result)
{
    return json_pack("{s:o, s:s}", "smtpReply", reply_of(result), "delivered", delivered_of(result));
}

int ph_submission_track(void *ctx, const struct ph_queue_message *message,
                        const struct ph_queue_outcome *outcomes, unsigned count, struct ph_error *err)
{
    struct ph_uuid id;
    if (!ph_submission_of(message, &id)) {
        return PH_OK;
    }
    json_auto_t *statuses = json_object();
    for (unsigned i = 0; i < count; i++) {
        const struct ph_queue_result *result = &outcomes[i].result;
        if (result->state == PH_QUEUE_PENDING && result->status[0] == '5') {
            continue; /* a refusal, which is reported again as final once its bounce is stored */
        }
        json_object_set_new(statuses, message->recipients[outcomes[i].recipient].address, status_of(result));
    }
    const struct ph_submission_store *store = ctx;
    struct ph_id user;
    return json_object_size(statuses) > 0 && ph_queued_user(store->accounts, message, &user)
               ? ph_submission_append(store, user, &id, json_pack("{s:O}", "status", statuses), NULL, err)
               : PH_OK;
}

int ph_submission_track_deletion(const struct ph_submission_store *store, struct ph_id user,
                                 const struct ph_uuid *id, const char *const *addresses, unsigned count,
                                 struct ph_error *err)
{
    const struct ph_queue_result result = ph_queue_result_deleted();
    json_auto_t *statuses = json_object();
    for (unsigned i = 0; i < count; i++) {
        json_object_set_new(statuses, addresses[i], status_of(&result));
    }
    return ph_submission_append(
        store, user, id,
        count == 0 ? json_pack("{s:b}", "deleted", 1) : json_pack("{s:O}", "status", statuses), NULL, err);
}
