/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `reports`: summarizes the DMARC and TLS reports that arrived in a period. The postmaster often has ordinary mail too, so the
 * email index finds the messages of the period, and their stored structure decides which ones are opened.
 */
#include "account/domain_tenure.h"
#include "admin/core/time_range.h"
#include "admin/operations/functions.h"
#include "admin/operations/permission.h"
#include "base/json.h"
#include "base/local.h"
#include "delivery/expand/recipient.h"
#include "mailauth/feedback/message.h"
#include "mailauth/feedback/totals.h"
#include "mailauth/record.h"
#include "mailbox/email/email_index.h"
#include "mailbox/email/emails.h"
#include "mailbox/email/rows.h"
#include "mime/summary.h"

enum { DEFAULT_DAYS = 30, BATCH = 64, PIECE_BYTES = 65536 };

static const int64_t DAY_MS = INT64_C(86400) * 1000;

struct search {
    struct ph_operation *op;
    struct ph_access access;
    struct ph_date_order period;
    struct ph_feedback_totals *totals;
    PH_ARRAY(struct ph_mailbox) mailboxes; /* of the current user */
    const struct ph_email *email;          /* the current one */
    uint64_t messages;
};

/* ---- Messages ---- */

static void take_report(void *ctx, const struct ph_feedback *report)
{
    const struct search *search = ctx;
    ph_feedback_totals_add(search->totals, report);
}

static void take_unreadable(void *ctx, const char *domain, const char *file_name, const char *reason)
{
    const struct search *search = ctx;
    const struct ph_email *email = search->email;
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&email->id, id);
    ph_feedback_totals_add_unreadable(
        search->totals, domain,
        json_pack("{s:o, s:o, s:s, s:o, s:o, s:o}", "user",
                  ph_op_address_json(search->op, email->mailboxes[0]->user), "mailbox",
                  ph_op_mailbox_string(search->op, email->mailboxes[0]->name), "id", id, "received",
                  ph_op_date(email->row.internal_date_ms), "file", ph_json_cstring(file_name), "reason",
                  ph_op_string(ph_bytes_str(reason))));
}

/* An old row has no structure, so its message must be opened. */
static bool may_have_report(const struct ph_message_row *row, struct ph_arena *arena)
{
    struct ph_bytes fields;
    struct ph_part *root = NULL;
    struct ph_error ignored = {0};
    return row->bodystructure.len == 0 || !ph_summary_fields(row->envelope, &fields) ||
           ph_structure_load(row->bodystructure, arena, &root, &ignored) != PH_OK ||
           ph_feedback_may_be_in(fields, root);
}

static int read_message(struct search *search, struct ph_emails_ahead *ahead, struct ph_email *email)
{
    struct ph_operation *op = search->op;
    struct ph_buf content = PH_BUF(SIZE_MAX);
    struct ph_message_reader reader;
    int result = ph_emails_ahead_open(ahead, email, &reader, op->err);
    for (bool has_more = true; result == PH_OK && has_more;) {
        const size_t before = content.len;
        result = ph_message_read(op->admin->mailboxes, &reader, PIECE_BYTES, &content, op->err);
        has_more = content.len > before && content.len <= PH_FEEDBACK_MESSAGE_BYTES_MAX;
    }
    ph_message_close(&reader);
    search->email = email;
    if (result == PH_OK) {
        ph_feedback_read_message(ph_buf_view(&content),
                                 &(struct ph_feedback_visitor){take_report, take_unreadable, search});
    } else if (result == PH_ECORRUPT) {
        take_unreadable(search, "", "", op->err->text);
    }
    ph_buf_fini(&content);
    return result == PH_ECORRUPT || result == PH_ENOTFOUND ? PH_OK : result;
}

static bool is_in_period(const struct search *search, int64_t date_ms)
{
    return date_ms >= search->period.after_ms && date_ms < search->period.before_ms;
}

static int report_progress(struct search *search)
{
    search->messages++;
    if (!ph_op_is_time_to_tell(search->op)) {
        return PH_OK;
    }
    const struct ph_op_progress progress = {
        .done = search->messages, .figures = json_pack("{s:I}", "messages", (json_int_t)search->messages)};
    return ph_op_went_on(search->op, &progress);
}

/* ROWS may be NULL. */
static int read_batch(struct search *search, const struct ph_uuid *ids, size_t count,
                      const struct ph_email_rows *rows)
{
    struct ph_mailboxes *mailboxes = search->op->admin->mailboxes;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct ph_email *emails = ph_arena_alloc(&arena, count * sizeof *emails);
    struct ph_emails_ahead *ahead = ph_emails_ahead_new(mailboxes, emails, count);
    int result =
        ph_emails_read(mailboxes, &search->access, search->mailboxes.items, search->mailboxes.count, ids,
                       count, &(struct ph_emails_options){.rows = rows}, &arena, emails, search->op->err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        if (emails[i].mailbox_count > 0 && is_in_period(search, emails[i].row.internal_date_ms) &&
            may_have_report(&emails[i].row, &arena)) {
            result = read_message(search, ahead, &emails[i]);
        }
        result = result == PH_OK ? report_progress(search) : result;
    }
    ph_emails_ahead_free(&ahead);
    ph_arena_fini(&arena);
    return result;
}

/* ---- Mailboxes ---- */

static int read_by_index(struct search *search)
{
    struct ph_email_rows *rows = ph_email_rows_new();
    struct ph_date_scan *scan = ph_date_scan_new(search->op->admin->mailboxes, search->mailboxes.items,
                                                 search->mailboxes.count, &search->period, rows);
    int result = PH_OK;
    for (size_t done = 0; result == PH_OK;) {
        const struct ph_uuid *ids = NULL;
        size_t count = 0;
        result = ph_date_scan_read(scan, done + BATCH, &ids, &count, search->op->err);
        if (result != PH_OK || count == done) {
            break;
        }
        result = read_batch(search, ids + done, count - done, rows);
        done = count;
    }
    ph_date_scan_free(&scan);
    ph_email_rows_free(&rows);
    return result;
}

static int read_by_listing(struct search *search, const struct ph_mailbox *mailbox)
{
    PH_LOCAL_ARENA(arena);
    struct ph_roll roll = {0};
    struct ph_uuid ids[BATCH];
    size_t count = 0;
    PH_TRY(ph_rolls_read(search->op->admin->mailboxes, &search->access, mailbox, 1, &arena, &roll,
                         search->op->err));
    for (size_t i = roll.count; i > 0; i--) {
        const struct ph_roll_message *message = &roll.list[i - 1];
        if (is_in_period(search, message->internal_date_ms)) {
            ids[count++] = message->id;
        }
        if (count == BATCH || (count > 0 && i == 1)) {
            PH_TRY(read_batch(search, ids, count, NULL));
            count = 0;
        }
    }
    return PH_OK;
}

static int add_mailbox(const struct ph_mailbox *mailbox, void *ctx)
{
    struct search *search = ctx;
    struct ph_mailbox copy = *mailbox;
    copy.user = ph_id_copy(&search->op->arena, mailbox->user);
    copy.name = ph_arena_bytes(&search->op->arena, mailbox->name);
    ph_array_push(&search->mailboxes, copy);
    return PH_OK;
}

/* Without the argument "mailbox" it takes all, because a Sieve script or the spam filter may file reports anywhere. */
static int find_mailboxes(struct search *search, struct ph_id user)
{
    struct ph_operation *op = search->op;
    struct ph_bytes name = {0};
    struct ph_mailbox mailbox;
    search->mailboxes.count = 0;
    PH_TRY(ph_op_mailbox_name(op, "mailbox", "", &name));
    if (name.len == 0) {
        return ph_mailbox_list(op->admin->mailboxes, &search->access, user, add_mailbox, search, op->err);
    }
    PH_TRY(ph_mailbox_open(op->admin->mailboxes, &search->access, user, name, &op->arena, &mailbox, op->err));
    return add_mailbox(&mailbox, search);
}

static int read_user(struct search *search, struct ph_id user)
{
    bool has_index = false;
    PH_TRY(find_mailboxes(search, user));
    PH_TRY(ph_email_index_open(search->op->admin->mailboxes, &search->access, search->mailboxes.items,
                               search->mailboxes.count, &has_index, search->op->err));
    if (has_index) {
        return read_by_index(search);
    }
    for (size_t i = 0; i < search->mailboxes.count; i++) {
        PH_TRY(read_by_listing(search, &search->mailboxes.items[i]));
    }
    return PH_OK;
}

/* ---- Arguments ---- */

static int read_period(struct ph_operation *op, struct ph_date_order *out_period)
{
    struct ph_time_range range;
    const int result = ph_op_time_range(op, &range);
    const bool has_since = json_string_length(json_object_get(op->request->arguments, "since")) > 0;
    const bool has_until = range.until_us != UINT64_MAX;
    const int64_t end_ms = (int64_t)((has_until ? range.until_us : ph_real_us(op->admin->clock)) / 1000);
    *out_period = (struct ph_date_order){
        .is_descending = true,
        .after_ms = has_since ? (int64_t)(range.since_us / 1000) : end_ms - DEFAULT_DAYS * DAY_MS,
        .before_ms = has_until ? end_ms : INT64_MAX,
    };
    return result != PH_OK || out_period->after_ms < out_period->before_ms
               ? result
               : ph_fail(op->err, PH_EINVALID, "since: expected a time before until");
}

/* Finds the argument "user", or else the users who get the mail for the address that `posthouse dns` publishes. */
static int find_users(struct ph_operation *op, const char *domain, struct ph_targets *out_users)
{
    const struct ph_admin *admin = op->admin;
    if (json_object_get(op->request->arguments, "user") != NULL) {
        *out_users =
            (struct ph_targets){.list = ph_arena_zalloc(&op->arena, sizeof(struct ph_target)), .count = 1};
        return ph_op_user(op, &out_users->list[0].user);
    }
    const char *address = ph_arena_printf(&op->arena, "postmaster@%s", domain);
    int result = ph_recipient_expand(admin->accounts, admin->subaddress_separator, ph_bytes_str(address),
                                     &op->arena, out_users, op->err);
    if (result == PH_ENOTFOUND && admin->postmaster != NULL && admin->postmaster[0] != '\0') {
        result = ph_recipient_expand(admin->accounts, admin->subaddress_separator,
                                     ph_bytes_str(admin->postmaster), &op->arena, out_users, op->err);
    }
    if (result == PH_ENOTFOUND || result == PH_EDENIED || (result == PH_OK && out_users->count == 0)) {
        return ph_fail(
            op->err, PH_ENOTFOUND,
            "no local user gets the mail for %.120s: add an alias, set smtp.postmaster, or use --user",
            address);
    }
    return result;
}

/* The site's postmaster also has the reports for earlier customers of DOMAIN. */
static void confine_period(struct search *search, struct ph_bytes domain, const struct ph_targets *users)
{
    const int64_t start_ms = (int64_t)(ph_domain_tenure_start_us(search->op->admin->accounts, domain) / 1000);
    for (unsigned i = 0; start_ms > 0 && i < users->count; i++) {
        if (!ph_op_covers(search->op->request, ph_op_address(search->op, users->list[i].user)) &&
            search->period.after_ms < start_ms) {
            search->period.after_ms = start_ms;
        }
    }
}

int ph_op_reports(struct ph_operation *op)
{
    struct search search = {.op = op, .access = ph_op_access(op)};
    struct ph_bytes domain = {0};
    const char *ascii = NULL;
    struct ph_targets users = {0};
    int result = ph_op_domain(op, &domain);
    result = result == PH_OK ? ph_dkim_ascii_domain(domain, &op->arena, &ascii, op->err) : result;
    result = result == PH_OK ? read_period(op, &search.period) : result;
    result = result == PH_OK ? find_users(op, ascii, &users) : result;
    if (result != PH_OK) {
        return result;
    }
    confine_period(&search, domain, &users);
    json_t *names = json_array();
    search.totals = ph_feedback_totals_new(ascii);
    for (unsigned i = 0; result == PH_OK && i < users.count; i++) {
        json_array_append_new(names, ph_op_address_json(op, users.list[i].user));
        result = read_user(&search, users.list[i].user);
    }
    const int64_t before_ms = search.period.before_ms;
    json_object_update_new(op->result,
                           json_pack("{s:o, s:o, s:o, s:o}", "domain", ph_op_string(domain), "users", names,
                                     "since", ph_op_date(search.period.after_ms), "until",
                                     before_ms == INT64_MAX ? json_null() : ph_op_date(before_ms - 1)));
    json_object_update_new(op->result, ph_feedback_totals_finish(search.totals));
    ph_feedback_totals_free(&search.totals);
    ph_array_fini(&search.mailboxes);
    return result;
}
