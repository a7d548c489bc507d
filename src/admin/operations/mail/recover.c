/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/mail/recover.h"

#include <stdlib.h>

#include "admin/operations/functions.h"
#include "admin/operations/store/store_read.h"
#include "admin/recovery/person.h"
#include "admin/recovery/recovery.h"
#include "admin/recovery/settings_write.h"
#include "base/local.h"
#include "delivery/expand/queued_names.h"
#include "jmap/account/submission_track.h"
#include "migrate/store/baseline.h"
#include "migrate/store/queued.h"
#include "migrate/store/standby.h"
#include "store/account/user.h"
#include "store/task_progress.h"

enum { PIECE_BYTES = 65536, CONTENT_BYTES_MAX = 1 << 30 };

static int read_content(struct ph_operation *op, struct ph_bytes *out_content)
{
    struct ph_spool *content = op->request->content;
    if (content == NULL || content->size > CONTENT_BYTES_MAX) {
        return ph_fail(op->err, PH_EINVALID, "mirror recover: expected content of at most %d bytes",
                       CONTENT_BYTES_MAX);
    }
    uint8_t *bytes = ph_arena_alloc(&op->arena, (size_t)content->size + 1);
    *out_content = ph_bytes_of(bytes, (size_t)content->size);
    return ph_spool_read(content, 0, bytes, out_content->len, op->err);
}

static int write_content(struct ph_operation *op, struct ph_bytes content)
{
    for (size_t at = 0; at < content.len; at += PIECE_BYTES) {
        PH_TRY(op->sink->octets(op->sink->ctx, ph_bytes_first(ph_bytes_from(content, at), PIECE_BYTES),
                                op->err));
    }
    return PH_OK;
}

static int begin(struct ph_operation *op, const struct ph_migration_store *store)
{
    struct ph_bytes source = {0};
    PH_TRY(ph_op_text(op, "source", &source));
    PH_TRY(ph_baseline_read(store->db, source, op->sink->octets, op->sink->ctx, op->err));
    if (ph_baseline_is_of_restore(store->db, source)) {
        PH_LOCAL_BUF(marker, SIZE_MAX);
        PH_TRY(ph_standby_marker(store->db, &marker, op->err));
        json_object_set_new(op->result, "restore",
                            json_sprintf("%lld", (long long)ph_standby_marker_digest(ph_buf_view(&marker))));
    }
    /* A further pass would delete the recovered mail. */
    return ph_op_flag(op, "dry-run") ? PH_OK : ph_migration_admit_server(store->db, op->err);
}

/* ---- Accounts ---- */

/* Sets the result's "user" and "key" if PERSON has an account here. */
static int offer(struct ph_operation *op, const struct ph_person *person, struct ph_person_match *out_match)
{
    PH_TRY(ph_person_find(op->admin, person, &op->arena, out_match, op->err));
    if (ph_id_is_set(out_match->user)) {
        json_object_set_new(op->result, "user", ph_op_address_json(op, out_match->user));
        json_object_set_new(op->result, "key", ph_op_string(out_match->user.text));
    }
    return PH_OK;
}

/* The operator's choice for the old account KEY is a row of taskprogress that has the live key. */
static int offer_chosen(struct ph_operation *op, struct ph_bytes key)
{
    const char *restore = json_string_value(json_object_get(op->request->arguments, "source"));
    const struct ph_bytes name = ph_bytes_str(
        ph_arena_printf(&op->arena, "recovered account %s%s%s", ph_arena_strdup(&op->arena, key),
                        restore == NULL ? "" : " after restore ", restore == NULL ? "" : restore));
    struct ph_task_progress row = {PH_BYTES(""), PH_BYTES("")};
    struct ph_id user = {0};
    const bool is_given = json_object_get(op->request->arguments, "user") != NULL;
    const int result = is_given ? ph_op_user(op, &user)
                                : ph_store_task_progress_get(op->admin->db, name, &op->arena, &row, op->err);
    if (result != PH_OK) {
        return result == PH_ENOTFOUND && !is_given ? PH_OK : result;
    }
    if (is_given) {
        struct ph_plan plan;
        row.position = user.text;
        ph_plan_init(&plan, &op->arena);
        ph_store_task_progress_put(&plan, name, &row, (int64_t)(ph_real_us(op->admin->clock) / 1000));
        PH_TRY(ph_op_flag(op, "dry-run") ? PH_OK : ph_db_apply(op->admin->db, &plan, op->err));
    }
    struct ph_person_match ignored;
    return offer(op, &(struct ph_person){.id = ph_id_stored(row.position)}, &ignored);
}

/* The old store added the account after the last copy, and this one added USER. They may be two people, so the operator
 * decides, unless the password or the directory entry shows that they are one. */
static int refuse_namesake(struct ph_operation *op, struct ph_person_match *match)
{
    const json_t *added = json_object_get(op->request->arguments, "added");
    struct ph_user_row row = {0};
    if (added == NULL || !ph_id_is_set(match->user)) {
        return PH_OK;
    }
    PH_TRY(ph_store_user_get(op->admin->db, match->user, &op->arena, &row, op->err));
    if (ph_person_password_mark(&row) != json_integer_value(added)) {
        json_object_del(op->result, "user");
        json_object_del(op->result, "key");
        match->user = PH_NO_ID;
    }
    return PH_OK;
}

static int find_account(struct ph_operation *op, const struct ph_migration_store *store)
{
    (void)store;
    struct ph_person person = {0};
    struct ph_person_match match = {0};
    PH_TRY(ph_op_text(op, "key", &person.id.text));
    PH_TRY(ph_op_text(op, "name", &person.name));
    PH_TRY(ph_op_text_or(op, "entry", PH_BYTES(""), &person.entry));
    PH_TRY(offer(op, &person, &match));
    PH_TRY(refuse_namesake(op, &match));
    PH_TRY(offer_chosen(op, person.id.text));
    if (json_object_get(op->result, "user") == NULL) {
        json_object_update_new(op->result,
                               json_pack("{s:b, s:b}", "ended", match.is_ended, "removed", match.is_removed));
    }
    return PH_OK;
}

static int find_holder(struct ph_operation *op, const struct ph_migration_store *store)
{
    (void)store;
    struct ph_bytes name = {0};
    struct ph_id user = {0};
    PH_TRY(ph_op_text(op, "name", &name));
    const int result = ph_user_find(op->admin->accounts, name, &op->arena, &user, op->err);
    PH_TRY(result == PH_ENOTFOUND ? PH_OK : result);
    json_object_update_new(op->result,
                           json_pack("{s:o, s:b}", "key",
                                     ph_op_string((result == PH_OK ? user : ph_op_id_of(op, name)).text),
                                     "is_user", result == PH_OK));
    return PH_OK;
}

static int list_rows(struct ph_operation *op, const struct ph_migration_store *store)
{
    PH_LOCAL(ph_buf_wipe) struct ph_buf rows = PH_BUF(SIZE_MAX);
    PH_TRY(ph_baseline_list_rows(store, true, &rows, op->err));
    return write_content(op, ph_buf_view(&rows));
}

static int write_rows(struct ph_operation *op, const struct ph_migration_store *store)
{
    (void)store;
    struct ph_bytes rows = {0};
    PH_TRY(read_content(op, &rows));
    return ph_settings_write(op->admin, rows, op->result, op->err);
}

/* ---- The queue ---- */

static int list_queued(struct ph_operation *op, const struct ph_migration_store *store)
{
    PH_LOCAL_BUF(states, SIZE_MAX);
    PH_TRY(ph_queued_list(store->queue, &states, op->err));
    return write_content(op, ph_buf_view(&states));
}

static int act(struct ph_operation *op, const struct ph_migration_store *store)
{
    const json_int_t action = json_integer_value(json_object_get(op->request->arguments, "at"));
    struct ph_bytes recipient = {0};
    struct ph_uuid id;
    PH_TRY(ph_queued_require(store, op->err));
    PH_TRY(ph_op_id(op, json_object_get(op->request->arguments, "id"), &id));
    if (action >= 0 && action < PH_QUEUE_DELETE_RECIPIENTS) {
        return ph_queue_act(store->queue, &id, (enum ph_queue_action)action, op->err);
    }
    PH_TRY(ph_op_text(op, "key", &recipient));
    return ph_queue_delete_recipients(store->queue, &id, recipient, op->err);
}

/* The events get new ids, so that clients see them as changes. A repeated event has no effect. */
static int add_events(struct ph_operation *op, const struct ph_queue_message *message)
{
    const json_t *events = json_object_get(op->request->arguments, "events");
    const struct ph_submission_store submissions = {op->admin->db, ph_mailboxes_ids(op->admin->mailboxes)};
    struct ph_uuid id;
    struct ph_id user;
    if (!ph_submission_of(message, &id) || !ph_queued_user(op->admin->accounts, message, &user)) {
        return PH_OK;
    }
    for (size_t i = 0; i < json_array_size(events); i++) {
        PH_TRY(ph_submission_append(&submissions, user, &id, json_incref(json_array_get(events, i)), NULL,
                                    op->err));
    }
    return PH_OK;
}

static int add_queued(struct ph_operation *op, const struct ph_migration_store *store)
{
    struct ph_bytes record = {0};
    struct ph_queued queued = {0};
    int result = read_content(op, &record);
    result = result == PH_OK ? ph_queued_decode(record, &queued, op->err) : result;
    queued.message.hold = queued.message.is_held ? queued.message.hold : PH_HOLD_RECOVERY;
    queued.message.is_held = true;
    result = result == PH_OK ? ph_queued_add(store, &queued, op->err) : result;
    result = result == PH_OK ? add_events(op, &queued.message) : result;
    free(queued.message.recipients);
    return result;
}

static int note_keys(struct ph_operation *op, const struct ph_migration_store *store)
{
    struct ph_bytes keys = {0};
    PH_TRY(read_content(op, &keys));
    return ph_baseline_add(store->db, keys, op->err);
}

int ph_op_mirror_recover(struct ph_operation *op)
{
    static const struct {
        const char *name;
        int (*run)(struct ph_operation *op, const struct ph_migration_store *store);
        bool writes;
    } steps[] = {
        {"begin", begin},
        {"account", find_account},
        {"holder", find_holder},
        {"rows", list_rows},
        {"write", write_rows, true},
        {"queued", list_queued},
        {"queue", add_queued, true},
        {"act", act, true},
        {"note", note_keys, true},
    };
    const struct ph_migration_store store = ph_admin_migration_store(op->admin, &op->arena);
    struct ph_bytes name = {0};
    PH_TRY(ph_op_text(op, "step", &name));
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        if (ph_bytes_eq(name, ph_bytes_str(steps[i].name)) &&
            !(steps[i].writes && ph_op_flag(op, "dry-run"))) {
            return steps[i].run(op, &store);
        }
    }
    return ph_fail(op->err, PH_EINVALID, "unknown step: the server and the command must be the same version");
}
