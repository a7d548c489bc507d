/* SPDX-License-Identifier: Apache-2.0 */
/* Whether the store is what it says it is. Under a server content is read at a rate that leaves room for the others. */
#include "task/check/check.h"
#include "admin/operations/functions.h"
#include "base/problems.h"
#include "mailbox/fts/text_index.h"
#include "mailbox/owner.h"
#include "task/check/scrub.h"
#include "task/denormalize.h"

struct checking {
    struct ph_operation *op;
    bool has_new_rows; /* in a list by UID */
    bool has_damaged_database;
};

static json_t *id_or_empty(const struct ph_uuid *id)
{
    char text[PH_UUID_TEXT_LEN + 1] = "";
    if (id != NULL) {
        ph_uuid_format(id, text);
    }
    return json_string(text);
}

static json_t *text_or_empty(struct ph_bytes text)
{
    return text.len == 0 ? json_string("") : ph_op_string(text);
}

static int found(const struct ph_check_finding *finding, void *ctx, struct ph_error *err)
{
    struct checking *checking = ctx;
    struct ph_operation *op = checking->op;
    (void)err;
    checking->has_damaged_database |= finding->kind == PH_CHECK_DATABASE;
    checking->has_new_rows |= finding->is_repaired && (finding->kind == PH_CHECK_LISTING_MISSING ||
                                                       finding->kind == PH_CHECK_LISTING_DIFFERS);
    const struct ph_bytes user = ph_owner_address(op->admin->mailboxes, finding->user);
    json_t *item =
        json_pack("{s:s, s:s, s:o, s:o, s:o, s:o, s:o, s:o}", "kind", ph_check_kind_name(finding->kind),
                  "state", finding->is_repaired ? "repaired" : "found", "user", text_or_empty(user), "name",
                  text_or_empty(finding->name), "mailbox", id_or_empty(finding->mailbox), "message",
                  id_or_empty(finding->message), "content", id_or_empty(finding->content), "text",
                  text_or_empty(ph_bytes_str(finding->text)));
    if (finding->segment != 0) {
        json_object_set_new(item, "segment", json_integer(finding->segment));
    }
    if (!finding->is_repaired) {
        json_object_set_new(item, "repair", json_string(ph_check_kind_repair(finding->kind)));
    }
    struct ph_log_line line;
    ph_log_begin(&line, op->admin->log, PH_LOG_WARNING, "check-found");
    ph_log_str(&line, "kind", ph_check_kind_name(finding->kind));
    ph_log_str(&line, "state", finding->is_repaired ? "repaired" : "found");
    ph_log_bytes(&line, "user", user);
    static const char *const ids[] = {"mailbox", "message", "content"};
    for (size_t i = 0; i < sizeof ids / sizeof ids[0]; i++) {
        ph_log_str(&line, ids[i], json_string_value(json_object_get(item, ids[i])));
    }
    ph_log_str(&line, "reason", finding->text);
    ph_log_end(&line);
    return ph_op_item(op, item);
}

static json_t *figures(const struct ph_check_counts *counts)
{
    return json_pack("{s:I, s:I, s:I, s:I, s:I, s:I}", "mailboxes", (json_int_t)counts->mailboxes, "messages",
                     (json_int_t)counts->messages, "contents", (json_int_t)counts->contents, "bytes",
                     (json_int_t)counts->octets, "found", (json_int_t)counts->found, "repaired",
                     (json_int_t)counts->repaired);
}

/* Mail comes and goes meanwhile, so what there is may be a little more than there was. */
static struct ph_op_progress progress_of(const struct ph_check_counts *counts)
{
    uint64_t done = counts->messages + counts->contents;
    return (struct ph_op_progress){
        .done = done,
        .of = done > counts->rows_all ? done : counts->rows_all,
        .figures = figures(counts),
    };
}

static int went_on(const struct ph_check_counts *counts, void *ctx, struct ph_error *err)
{
    struct ph_operation *op = ((struct checking *)ctx)->op;
    (void)err;
    if (!ph_op_is_time_to_tell(op)) {
        return PH_OK;
    }
    const struct ph_op_progress progress = progress_of(counts);
    return ph_op_went_on(op, &progress);
}

/* A row that was written anew lacks what only lists have; without it each listing would open the message. */
static int fill_new_rows(struct ph_operation *op)
{
    const struct ph_denormalize_options options = {
        .mailboxes = op->admin->mailboxes, .clock = op->admin->clock, .starts_anew = true};
    struct ph_denormalize_counts counts = {0};
    return ph_denormalize_run(&options, &counts, op->err);
}

/* Nothing is lost with it, so a repair is to begin anew. */
static int check_text_index(struct checking *checking, bool is_repairing, struct ph_check_counts *counts)
{
    struct ph_operation *op = checking->op;
    uint64_t damaged;
    int result = ph_text_index_check(op->admin->mailboxes, &damaged, op->err);
    if (result != PH_OK || damaged == 0) {
        return result;
    }
    if (is_repairing) {
        result = ph_text_index_rebuild(op->admin->mailboxes, op->err);
    }
    char text[64];
    snprintf(text, sizeof text, "%llu damaged blocks", (unsigned long long)damaged);
    const struct ph_check_finding finding = {
        .kind = PH_CHECK_TEXT_INDEX, .is_repaired = is_repairing, .text = text};
    counts->found++;
    counts->repaired += is_repairing ? 1 : 0;
    return result == PH_OK ? found(&finding, checking, op->err) : result;
}

/* The content is read first, so that the check names the messages with damage. The scrub stays unfinished until the check has ended,
 * so a restart in between does not read the content again. */
static int scrub(struct ph_operation *op, const struct ph_check_options *options,
                 struct ph_check_counts *out_counts)
{
    *out_counts = (struct ph_check_counts){0};
    int result =
        ph_scrub_continue(options, (int64_t)(ph_real_us(op->admin->clock) / 1000), out_counts, op->err);
    const uint64_t octets = out_counts->octets;
    if (result == PH_OK || result == PH_ECORRUPT) { /* the check reports a damaged database */
        result = ph_check_run(options, out_counts, op->err);
        out_counts->octets += octets;
    }
    if (result == PH_OK) {
        ph_scrub_finish(options);
    }
    return result;
}

int ph_op_check(struct ph_operation *op)
{
    if (!ph_db_traits(op->admin->db)->is_local) {
        return ph_op_check_keyspace(op);
    }
    static const char *const cassandra_only[] = {"rate", "wait"};
    for (size_t i = 0; i < sizeof cassandra_only / sizeof cassandra_only[0]; i++) {
        if (json_object_get(op->request->arguments, cassandra_only[i]) != NULL) {
            return ph_fail(op->err, PH_EINVALID, "check takes --%s only on Cassandra", cassandra_only[i]);
        }
    }
    if (op->is_rehearsal) {
        return PH_OK;
    }
    bool is_scrub = json_is_true(json_object_get(op->request->arguments, "scrub"));
    struct checking checking = {.op = op};
    const struct ph_check_options options = {
        .db = op->admin->db,
        .blobs = op->admin->blobs,
        .is_full = json_is_true(json_object_get(op->request->arguments, "full")),
        .is_repairing = json_is_true(json_object_get(op->request->arguments, "repair")) &&
                        !json_is_true(json_object_get(op->request->arguments, "dry-run")),
        .bytes_per_second = op->admin->pool == NULL ? 0 : PH_SCRUB_BYTES_PER_SECOND,
        .rest = is_scrub ? PH_SCRUB_REST : 0,
        .is_removing = !is_scrub,
        .found = found,
        .went_on = went_on,
        .ctx = &checking,
    };
    struct ph_check_counts counts;
    const uint64_t begun_us = ph_real_us(op->admin->clock);
    int result = is_scrub && !options.is_full ? scrub(op, &options, &counts)
                                              : ph_check_run(&options, &counts, op->err);
    if (result == PH_OK && checking.has_new_rows) {
        result = fill_new_rows(op);
    }
    if (result == PH_OK) {
        result = check_text_index(&checking, options.is_repairing, &counts);
    }
    if (result == PH_OK) {
        const struct ph_op_progress progress = progress_of(&counts);
        ph_op_arrived(op, &progress);
    }
    if (result == PH_OK && options.is_repairing && counts.found == counts.repaired) {
        ph_problem_clear_before(op->admin->log, PH_PROBLEM_CLEANUP, begun_us);
        ph_problem_clear_before(op->admin->log, PH_PROBLEM_SEGMENT_KEPT, begun_us);
    }
    json_object_update_new(op->result, figures(&counts));
    if (result == PH_OK && is_scrub && checking.has_damaged_database) {
        return ph_fail(op->err, PH_ECORRUPT, "the database is damaged: `posthouse check` lists the findings");
    }
    return result == PH_OK && !is_scrub && !checking.has_damaged_database ? ph_op_check_accounts(op) : result;
}
