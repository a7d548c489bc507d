/* SPDX-License-Identifier: Apache-2.0 */
/*
 * STORE and UID STORE (RFC 9051 section 6.4.6), with UNCHANGEDSINCE (RFC 7162 section 3.1.3).
 *
 * What was changed is told by the news that end the command, as every change is. Messages that had the flags already, which are
 * no news, are answered here. .SILENT keeps both back, but for MODSEQs behind UNCHANGEDSINCE.
 */
#include "imap/change.h"
#include "imap/fetch/fetch.h"
#include "imap/format.h"
#include "mailbox/acl/rights.h"

static size_t count_words(struct ph_bytes words)
{
    size_t count = 0;
    while (ph_bytes_next_word(&words).len > 0) {
        count++;
    }
    return count;
}

/* Whether the snapshot's message is as STORE wants it, as far as the user may change it. */
static bool is_so_already(const struct ph_imap_session *session, const struct ph_imap_store *store,
                          const struct ph_view_message *message)
{
    struct ph_bytes keywords = ph_view_keywords(session->view, message);
    size_t has = 0;
    for (size_t i = 0; i < store->flags.keyword_count; i++) {
        has += ph_bytes_has_word(keywords, store->flags.keywords[i]) ? 1 : 0;
    }
    unsigned rights = ph_view_rights(session->view);
    unsigned flags = ph_rights_flags(rights, message->flags);
    unsigned wanted = ph_rights_flags(rights, store->flags.system);
    bool has_all = has == store->flags.keyword_count || (rights & PH_RIGHT_WRITE) == 0;
    bool has_none = has == 0 || (rights & PH_RIGHT_WRITE) == 0;
    bool has_others = has != count_words(keywords) && (rights & PH_RIGHT_WRITE) != 0;
    switch (store->action) {
    case PH_IMAP_STORE_ADD: return (flags & wanted) == wanted && has_all;
    case PH_IMAP_STORE_REMOVE: return (flags & wanted) == 0 && has_none;
    case PH_IMAP_STORE_REPLACE: break;
    }
    return flags == wanted && has_all && !has_others;
}

static void put_if_unchanged(struct ph_conn *conn, struct ph_imap_session *session,
                             const struct ph_imap_set *modified, uint32_t number)
{
    const struct ph_view_message *message = ph_view_at(session->view, number);
    const bool is_silent = session->command->store.is_silent;
    struct ph_buf *out = ph_conn_out(conn);
    if (!is_so_already(session, &session->command->store, message) ||
        ph_imap_set_has(modified, message->uid)) {
        return;
    }
    ph_imap_put_fetch(conn, session, number, message->uid);
    if (ph_imap_is_enabled(session, PH_IMAP_ENABLED_CONDSTORE)) {
        ph_buf_printf(out, "MODSEQ (%llu)%s", (unsigned long long)message->modseq, is_silent ? "" : " ");
    }
    if (!is_silent) {
        ph_imap_fetch_put_flags(out, session, number, 0);
    }
    ph_buf_str(out, ")\r\n");
}

/* "[MODIFIED 7,9] ...": sequence numbers, or UIDs. */
static const char *modified_text(struct ph_imap_session *session, const struct ph_imap_change *change)
{
    const struct ph_imap_targets modified = {change->modified.ranges, change->modified.count};
    struct ph_buf set = PH_BUF(ph_view_count(session->view) * sizeof "4294967295" + 1);
    struct ph_imap_run run = {0};
    struct ph_imap_walk walk = {0};
    uint32_t number;
    while ((number = ph_imap_walk_next(session->view, &modified, &walk)) != 0) {
        ph_imap_put_run(&set, &run,
                        session->command->is_uid ? ph_view_at(session->view, number)->uid : number);
    }
    ph_imap_put_run_end(&set, &run);
    const char *text = ph_arena_printf(
        &session->arena, "[MODIFIED %s] Some messages were modified by another session", ph_buf_cstr(&set));
    ph_buf_fini(&set);
    return text;
}

static enum ph_step answer(struct ph_conn *conn, struct ph_imap_session *session)
{
    struct ph_imap_change *change = session->work;
    const struct ph_imap_store *store = &session->command->store;
    uint32_t number;
    while ((!store->is_silent || store->has_unchanged_since) &&
           (number = ph_imap_walk_next(session->view, &change->targets, &change->answered)) != 0) {
        put_if_unchanged(conn, session, &change->modified, number);
        if (ph_conn_out_is_full(conn)) {
            session->produce = answer;
            return PH_STEP_MORE;
        }
    }
    return ph_imap_ok(conn, session,
                      change->modified.count > 0 ? modified_text(session, change) : "STORE completed");
}

static enum ph_step store_resumed(struct ph_conn *conn, struct ph_imap_session *session)
{
    struct ph_imap_change *change = session->work;
    const struct ph_imap_store *store = &session->command->store;
    if (change->result != PH_OK) {
        return ph_imap_change_failed(conn, session, change);
    }
    change->modified.count = change->write.modified_count;
    change->modified.ranges = ph_arena_copy(&session->arena, change->write.modified,
                                            change->modified.count * sizeof(struct ph_uid_range));
    ph_imap_set_settle(&change->modified, UINT32_MAX);
    if (store->is_silent && change->write.modseq != 0) {
        struct ph_imap_told *told = ph_arena_alloc(&session->arena, sizeof *told);
        *told = (struct ph_imap_told){
            .change = &change->flags,
            .ranges = change->targets.ranges,
            .count = change->targets.count,
            .modified = change->modified,
            .first_modseq = change->write.first_modseq,
            .modseq = change->write.modseq,
            .wants_modseq = ph_imap_is_enabled(session, PH_IMAP_ENABLED_CONDSTORE),
        };
        session->told = told;
    }
    return answer(conn, session);
}

static struct ph_bytes join_keywords(struct ph_arena *arena, const struct ph_imap_flags *flags)
{
    struct ph_bytes joined = PH_BYTES("");
    for (size_t i = 0; i < flags->keyword_count; i++) {
        joined = ph_bytes_str(ph_arena_printf(
            arena, "%.*s%s%.*s", (int)joined.len, joined.len > 0 ? (const char *)joined.ptr : "",
            i == 0 ? "" : " ", (int)flags->keywords[i].len, (const char *)flags->keywords[i].ptr));
    }
    return joined;
}

enum ph_step ph_imap_store(struct ph_conn *conn, struct ph_imap_session *session,
                           const struct ph_imap_command *command)
{
    static const enum ph_flags_how hows[] = {
        [PH_IMAP_STORE_REPLACE] = PH_FLAGS_REPLACE,
        [PH_IMAP_STORE_ADD] = PH_FLAGS_ADD,
        [PH_IMAP_STORE_REMOVE] = PH_FLAGS_REMOVE,
    };
    const struct ph_imap_store *store = &command->store;
    struct ph_imap_targets targets;
    const char *complaint = ph_imap_targets_find(session, &store->set, command->is_uid, &targets);
    if (complaint != NULL) {
        return ph_imap_bad(conn, session, complaint);
    }
    if (store->has_unchanged_since) {
        ph_imap_enable_condstore(session);
    }
    if (targets.count == 0) {
        return ph_imap_ok(conn, session, "STORE completed");
    }
    struct ph_imap_change *change = ph_imap_change_new(conn, session, store_resumed);
    change->targets = targets;
    change->flags = (struct ph_view_flag_change){
        .how = hows[store->action],
        .flags = store->flags.system,
        .keywords = join_keywords(&session->arena, &store->flags),
        .has_unchanged_since = store->has_unchanged_since,
        .unchanged_since = store->unchanged_since,
    };
    ph_view_store(session->view, targets.ranges, targets.count, &change->flags, &change->write);
    return PH_STEP_PARK;
}
