/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/store/damaged.h"

#include "admin/operations/functions.h"
#include "base/json.h"
#include "base/local.h"
#include "task/check/scrub.h"

static json_t *id_to_json(const struct ph_uuid *id)
{
    char text[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(id, text);
    return json_string(text);
}

json_t *ph_damaged_to_json(const struct ph_damaged_message *message)
{
    return json_pack("{s:o, s:b}", "message", id_to_json(&message->id), "queued", message->is_queued);
}

bool ph_damaged_from_json(const json_t *object, struct ph_damaged_message *out_message)
{
    out_message->is_queued = json_is_true(json_object_get(object, "queued"));
    return ph_uuid_parse(ph_bytes_str(ph_json_text_or_empty(object, "message")), &out_message->id) == PH_OK;
}

static int require_segments(struct ph_operation *op)
{
    return ph_db_traits(op->admin->db)->is_local
               ? PH_OK
               : ph_fail(op->err, PH_EINVALID,
                         "only content in segments can be replaced; on Cassandra, run nodetool repair");
}

/* ---- check damaged ---- */

static int report_progress(const struct ph_check_counts *counts, void *ctx, struct ph_error *err)
{
    struct ph_operation *op = ctx;
    (void)err;
    if (!ph_op_is_time_to_tell(op)) {
        return PH_OK;
    }
    const struct ph_op_progress progress = {.figures =
                                                json_pack("{s:I}", "bytes", (json_int_t)counts->octets)};
    return ph_op_went_on(op, &progress);
}

static int verify_all(struct ph_operation *op, struct ph_check_counts *counts)
{
    const struct ph_check_options options = {
        .db = op->admin->db,
        .blobs = op->admin->blobs,
        .bytes_per_second = op->admin->pool == NULL ? 0 : PH_SCRUB_BYTES_PER_SECOND,
        .went_on = report_progress,
        .ctx = op,
    };
    struct ph_uuid last = {0};
    const int result = ph_scrub_read(&options, &last, counts, op->err);
    json_object_set_new(op->result, "last", id_to_json(&last));
    return result;
}

/* Lists the messages with known damage. With "verify" it first reads all content, and returns the last blob as "last". */
int ph_op_check_damaged(struct ph_operation *op)
{
    struct ph_damaged_scan scan = {0};
    struct ph_check_counts counts = {0};
    PH_TRY(require_segments(op));
    PH_TRY(ph_op_flag(op, "verify") ? verify_all(op, &counts) : PH_OK);
    while (scan.part != PH_DAMAGED_END) {
        PH_TRY(ph_damaged_scan_step(op->admin->db, op->admin->blobs, &scan, op->err));
        for (size_t i = 0; i < scan.count; i++) {
            PH_TRY(ph_op_item(op, ph_damaged_to_json(&scan.found[i])));
        }
        PH_TRY(report_progress(&counts, op, op->err));
    }
    return PH_OK;
}

/* ---- check replace ---- */

int ph_admin_replace_content(const struct ph_admin *admin, const struct ph_damaged_message *message,
                             struct ph_spool *content, const char *source, struct ph_error *err)
{
    const bool is_trusted = strcmp(source, "mirror") != 0;
    const int result = ph_damaged_replace(admin->db, admin->blobs, message, content, is_trusted, err);
    if (result == PH_OK) {
        char id[PH_UUID_TEXT_LEN + 1];
        struct ph_log_line line;
        ph_uuid_format(&message->id, id);
        ph_log_begin(&line, admin->log, PH_LOG_INFO, "content-replaced");
        ph_log_str(&line, "message", id);
        ph_log_str(&line, "source", source);
        ph_log_end(&line);
    }
    return result;
}

int ph_op_check_replace(struct ph_operation *op)
{
    const json_t *arguments = op->request->arguments;
    struct ph_damaged_message message;
    if (!ph_damaged_from_json(arguments, &message)) {
        return ph_fail(op->err, PH_EINVALID, "expected a message id");
    }
    PH_TRY(require_segments(op));
    return ph_admin_replace_content(op->admin, &message, op->request->content,
                                    ph_json_text_or_empty(arguments, "source"), op->err);
}
