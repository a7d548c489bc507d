/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the received messages of APPEND and REPLACE in one plan, and answers the command. */
#include "base/local.h"
#include "imap/cmd/append-private.h"
#include "mailbox/message/properties.h"

const char *ph_imap_append_refusal_of(struct ph_conn *conn, const struct ph_error *err)
{
    return err->code == PH_ENOTFOUND ? "[TRYCREATE] No such mailbox"
                                     : ph_imap_refusal_of(ph_conn_session(conn), err);
}

enum ph_step ph_imap_append_refuse(struct ph_conn *conn, struct ph_imap_session *session, const char *refusal)
{
    bool is_bad = session->append->is_bad;
    ph_imap_forget_append(session);
    return is_bad ? ph_imap_bad(conn, session, refusal) : ph_imap_no(conn, session, refusal);
}

struct ph_usage ph_imap_append_growth(const struct ph_imap_session *session, uint64_t octets)
{
    const struct ph_imap_append *append = session->append;
    bool gives_back = append->replaced_uid != 0 && ph_id_eq(append->mailbox.user, session->mailbox.user);
    uint64_t back = gives_back ? append->replaced_bytes : 0;
    return (struct ph_usage){gives_back ? 0 : 1, octets > back ? octets - back : 0};
}

static struct ph_bytes join_keywords(struct ph_imap_append *append)
{
    const struct ph_imap_flags *flags = &append->flags;
    size_t len = 0;
    for (size_t i = 0; i < flags->keyword_count; i++) {
        len += flags->keywords[i].len + 1;
    }
    if (len == 0) {
        return (struct ph_bytes){NULL, 0};
    }
    uint8_t *text = ph_arena_alloc(&append->arena, len);
    size_t at = 0;
    for (size_t i = 0; i < flags->keyword_count; i++) {
        memcpy(text + at, flags->keywords[i].ptr, flags->keywords[i].len);
        at += flags->keywords[i].len;
        text[at++] = ' ';
    }
    return ph_bytes_of(text, len - 1);
}

int ph_imap_append_add_message(struct ph_conn *conn, struct ph_imap_session *session,
                               struct ph_imap_append *append, struct ph_error *err)
{
    const struct ph_imap_context *context = ph_imap_context_of(conn);
    struct ph_access access = ph_imap_access(session);
    struct ph_append_origin *origin = ph_arena_zalloc(&append->arena, sizeof *origin);
    origin->kept.flags = append->flags.system | PH_FLAG_RECENT;
    origin->kept.keywords = join_keywords(append);
    struct ph_imap_appended *appended = ph_arena_zalloc(&append->arena, sizeof *appended);
    int64_t now_ms = (int64_t)(ph_real_us(ph_conn_clock(conn)) / 1000);
    struct ph_append message = {
        .message_id = ph_uuid_gen_next(ph_mailboxes_ids(context->mailboxes)),
        .header_bytes = append->header_end.offset,
        .total_bytes = append->spool.size,
        .internal_date_ms = append->has_date ? append->date_ms : now_ms,
        .has_summary = true,
        .origin = origin,
        .out_numbers = &appended->numbers,
    };
    appended->id = message.message_id;
    ph_summary_finish(&append->summary, (struct ph_bytes){NULL, 0}, &message.envelope,
                      &message.bodystructure);
    ph_append_add_preview(&message, ph_summary_tree(&append->summary), &append->spool, message.header_bytes,
                          &append->arena);
    struct ph_blob_item items[2] = {
        {.kind = PH_BLOB_HEADER,
         .content = {.spool = &append->spool, .offset = 0, .length = message.header_bytes},
         .references = 1,
         .message = &message.message_id},
        {.kind = PH_BLOB_BODY,
         .content = {.spool = &append->spool,
                     .offset = message.header_bytes,
                     .length = message.total_bytes - message.header_bytes},
         .references = 1},
    };
    const struct ph_blob_content whole = {.spool = &append->spool, .length = message.total_bytes};
    PH_TRY(ph_message_properties(context->mailboxes, &whole, &append->arena, &message.properties, err));
    PH_TRY(ph_blob_put_all(context->blobs, &append->plan, items, 2, err));
    if (append->replaced_uid != 0) {
        const struct ph_usage more = ph_imap_append_growth(session, message.total_bytes);
        message.quota = PH_QUOTA_TAKEN;
        if (more.messages > 0 || more.octets > 0) {
            PH_TRY(ph_quota_take(context->mailboxes, append->mailbox.user, &more, PH_QUOTA_KEEP,
                                 &append->plan, err));
        }
    }
    message.header_blob = items[0].id;
    message.body_blob = items[1].id;
    *append->last = appended;
    append->last = &appended->next;
    append->count++;
    return ph_mailbox_append(context->mailboxes, &access, append->mailbox.user, append->mailbox.name,
                             &message, &append->plan, err);
}

static void stored(struct ph_plan *plan, int result, void *conn)
{
    struct ph_imap_session *session = ph_conn_session(conn);
    (void)plan;
    session->append->result = result;
    ph_conn_resume(conn);
}

static const char *replace_refusal_of(const struct ph_error *err)
{
    return err->code == PH_ENOTFOUND ? "[EXPUNGEISSUED] The message to replace has been expunged"
                                     : ph_imap_text_of(err->code);
}

/* RFC 8508 section 4.3: the new UID is reported before the EXPUNGE of the old message. */
static enum ph_step end_replace(struct ph_conn *conn, struct ph_imap_session *session, const char *appended,
                                uint64_t modseq)
{
    session->expunged++;
    ph_buf_printf(ph_conn_out(conn), "* OK %s\r\n", appended);
    if (ph_imap_is_enabled(session, PH_IMAP_ENABLED_QRESYNC) && modseq != 0) {
        return ph_imap_ok(conn, session,
                          ph_arena_printf(&session->arena, "[HIGHESTMODSEQ %llu] REPLACE completed",
                                          (unsigned long long)modseq));
    }
    return ph_imap_ok(conn, session, "REPLACE completed");
}

/* For a store that assigns UIDs after the commit: asks for them now. */
static void find_numbers(struct ph_conn *conn, struct ph_imap_session *session, struct ph_imap_append *append)
{
    struct ph_uuid *ids = ph_arena_alloc(&session->arena, append->count * sizeof *ids);
    struct ph_numbers *numbers = ph_arena_zalloc(&session->arena, append->count * sizeof *numbers);
    struct ph_error err = {0};
    size_t at = 0;
    for (const struct ph_imap_appended *one = append->first; one != NULL; one = one->next) {
        ids[at++] = one->id;
    }
    if (ph_view_numbers_find(ph_imap_context_of(conn)->mailboxes, &append->mailbox.id, ids, at, numbers,
                             &err) != PH_OK) {
        ph_imap_log_trouble(conn, &err);
    }
    at = 0;
    for (struct ph_imap_appended *one = append->first; one != NULL; one = one->next) {
        one->numbers = numbers[at++];
    }
}

/* "[APPENDUID ...] Appended", or without it where a message has no UID yet (RFC 4315 section 3). */
static const char *text_of(struct ph_imap_session *session, const struct ph_imap_append *append,
                           const struct ph_imap_set *set, size_t numbered)
{
    if (numbered < append->count) {
        return "Appended";
    }
    PH_LOCAL_BUF(text, (size_t)32 * PH_IMAP_APPEND_MESSAGES_MAX);
    ph_buf_printf(&text, "[APPENDUID %u ", append->mailbox.uid_validity);
    ph_imap_set_put(set, &text);
    ph_buf_str(&text, "] Appended");
    return ph_arena_strdup(&session->arena, ph_buf_view(&text));
}

static enum ph_step stored_resumed(struct ph_conn *conn, struct ph_imap_session *session)
{
    struct ph_imap_append *append = session->append;
    if (append->result != PH_OK) {
        struct ph_error err = append->plan.error;
        err.code = append->result;
        ph_imap_log_trouble(conn, &err);
        return ph_imap_append_refuse(conn, session,
                                     append->replaced_uid != 0 ? replace_refusal_of(&err)
                                                               : ph_imap_append_refusal_of(conn, &err));
    }
    session->appended += append->count;
    struct ph_uid_range *uids = ph_arena_alloc(&session->arena, append->count * sizeof *uids);
    struct ph_imap_set set = {.ranges = uids};
    size_t numbered = 0;
    if (append->first->numbers.uid > UINT32_MAX) {
        find_numbers(conn, session, append);
    }
    for (const struct ph_imap_appended *one = append->first; one != NULL; one = one->next) {
        if (one->numbers.uid != 0) {
            set.count = ph_imap_ranges_add(uids, set.count, (uint32_t)one->numbers.uid);
            numbered++;
        }
    }
    if (session->view != NULL && ph_uuid_eq(&append->mailbox.id, &session->mailbox.id)) {
        session->made = uids;
        session->made_count = set.count;
    }
    const char *kept = text_of(session, append, &set, numbered);
    const struct ph_value *modseq = append->replaced_modseq;
    bool is_replace = append->replaced_uid != 0;
    uint64_t replaced_modseq = modseq != NULL && modseq->type == PH_VALUE_I64 ? (uint64_t)modseq->i64
                               : is_replace ? ph_view_count_changes(session->view)
                                            : 0;
    ph_imap_forget_append(session);
    return is_replace ? end_replace(conn, session, kept, replaced_modseq) : ph_imap_ok(conn, session, kept);
}

enum ph_step ph_imap_append_store(struct ph_conn *conn, struct ph_imap_session *session)
{
    struct ph_imap_append *append = session->append;
    struct ph_error err = {0};
    if (append->refusal == NULL && append->replaced_uid != 0 &&
        ph_view_replace(session->view, append->replaced_uid, &append->plan, &append->replaced_modseq, &err) !=
            PH_OK) {
        ph_imap_log_trouble(conn, &err);
        append->refusal = replace_refusal_of(&err);
    }
    if (append->refusal != NULL) {
        return ph_imap_append_refuse(conn, session, append->refusal);
    }
    session->resume = stored_resumed;
    ph_db_submit(ph_mailboxes_db(ph_imap_context_of(conn)->mailboxes), &append->plan, stored, conn);
    return PH_STEP_PARK;
}
