/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The course of a pass: rounds that copy the accounts and then add and update mail, then the removals, then the audit log and a
 * copy's queue, and last the new position.
 *
 * A round asks the source what has changed, and compares everything if it cannot tell. Comparing mailboxes one after the other can
 * miss a message that moves in the meantime, so another round follows. A round from a journal cannot, and ends the pass. A source
 * without a journal gets two rounds.
 */
#include <openssl/sha.h>

#include "base/local.h"
#include "db/change_journal.h"
#include "db/format.h"
#include "db/statement_ids.h"
#include "migrate/store/pass.h"
#include "migrate/store/selection.h"

enum { ROUNDS_MAX = 4, PAGES_MAX = 64, COMPARISON_INTERVAL_MS = 20 * 3600 * 1000 };

struct rounds {
    struct ph_migration *m;
    unsigned done;       /* rounds, not counting those that had more to come */
    bool is_first;       /* request */
    bool must_compare;   /* in the next round */
    bool was_unfinished; /* the last pass */
    int64_t compared_ms; /* for the position, like the next */
    struct ph_buf source;
    uint64_t asked_us;      /* monotonic, of the first request */
    bool has_queue_changed; /* or may have */
    bool is_complete;
    uint8_t identity[PH_STANDBY_IDENTITY_BYTES]; /* of the target, if it is a whole copy */
};

static int64_t now_ms(const struct ph_migration *m)
{
    return (int64_t)(ph_real_us(m->target->clock) / 1000);
}

static bool is_whole_copy(const struct ph_migration *m)
{
    return m->options->is_copy && !ph_selection_is_partial(&m->options->selection);
}

static void set_bytes(struct ph_buf *buf, struct ph_bytes bytes)
{
    ph_buf_clear(buf);
    ph_buf_bytes(buf, bytes);
}

/* ---- Asking ---- */

static int ask(struct rounds *r, struct ph_buf *answer, struct ph_source_changes *out_changes)
{
    struct ph_migration *m = r->m;
    PH_LOCAL_BUF(request, SIZE_MAX);
    const unsigned flags = (m->is_final ? 0U : PH_WANTS_POSITION) |
                           (r->must_compare && !m->pass->stop.went_back ? 0U : PH_WANTS_CHANGES) |
                           (ph_selection_is_partial(&m->options->selection) ? PH_WANTS_PART : 0U);
    ph_flat_row_put(&request, ph_blob(ph_buf_view(&r->source)),
                    r->is_first ? ph_blob(ph_buf_view(&m->pass->position.retries)) : ph_null(), ph_i64(flags),
                    is_whole_copy(m) ? ph_blob(ph_bytes_of(r->identity, sizeof r->identity)) : ph_null(),
                    ph_i64(m->pass->position.serial));
    PH_TRY(ph_migration_ask(m, PH_REQUEST_CHANGES, PH_DB_FORMAT, ph_buf_view(&request),
                            ph_migration_write_buf, answer));
    return ph_source_changes_decode(ph_buf_view(answer), out_changes, m->err);
}

/* Digests what decides which data a pass copies. With the format in it, the first pass after an upgrade compares everything. */
static void take_fingerprint(const struct ph_migration *m, uint8_t out[PH_DIGEST_BYTES])
{
    const struct ph_migration_selection *selection = &m->options->selection;
    PH_LOCAL_BUF(all, SIZE_MAX);
    ph_flat_row_put(&all, ph_i64(PH_DB_FORMAT), ph_i64(m->options->audit_days),
                    ph_i64((int64_t)selection->domain_count), ph_i64(m->source_has_uids),
                    ph_i64(m->target_has_uids), ph_i64(m->options->is_copy));
    for (size_t i = 0; i < selection->domain_count + selection->user_count; i++) {
        const bool is_domain = i < selection->domain_count;
        ph_flat_row_put(&all, ph_text_str(is_domain ? selection->domains[i]
                                                    : selection->users[i - selection->domain_count]));
    }
    for (size_t i = 0; i < ph_store_table_count; i++) {
        ph_flat_row_put(&all, ph_text_str(ph_store_tables[i].name), ph_text_str(ph_store_tables[i].types));
    }
    SHA256(all.ptr, all.len, out);
}

static int note_tables(struct ph_migration *m, const struct ph_flat_rows *tables, bool is_full,
                       bool *out_has_changes)
{
    bool is_valid = tables->list.count == ph_store_table_count;
    for (size_t i = 0; is_valid && i < tables->list.count; i++) {
        const struct ph_flat_row row = ph_flat_rows_at(tables, i);
        const struct ph_table *table = ph_store_table_find(row.at[0].bytes);
        is_valid = table != NULL && ph_bytes_eq(row.at[1].bytes, ph_bytes_str(table->types));
        if (is_valid) {
            const struct ph_value since = is_full ? ph_i64(0) : row.at[2];
            struct ph_value *noted = &m->pass->tables[table - ph_store_tables];
            const bool is_earlier = since.type != PH_VALUE_NULL && since.i64 < noted->i64;
            *noted = noted->type == PH_VALUE_NULL || is_earlier ? since : *noted;
            *out_has_changes |= since.type != PH_VALUE_NULL;
        }
    }
    return is_valid ? PH_OK : ph_fail(m->err, PH_ECORRUPT, "the source sent an invalid list of tables");
}

/* ---- One round ---- */

static int check_source(struct ph_migration *m)
{
    struct ph_flat_row verdict = {0};
    while (is_whole_copy(m) && verdict.at[0].i64 == 0) {
        PH_LOCAL_BUF(answer, SIZE_MAX);
        PH_TRY(ph_migration_ask(m, PH_REQUEST_CHECK, 0, PH_BYTES(""), ph_migration_write_buf, &answer));
        PH_TRY(ph_flat_row_decode(ph_buf_view(&answer), "i", &verdict, m->err));
    }
    return PH_OK;
}

static int compare_all(struct rounds *r)
{
    struct ph_migration *m = r->m;
    struct ph_pass *pass = m->pass;
    r->compared_ms = now_ms(m);
    pass->position.compared_ms = 0;
    r->has_queue_changed = true;
    m->counts->mailboxes = 0;
    int result = ph_position_save(m);
    /* The source checks these tables as it reads them, so a revocation need not wait for the check of the rest. */
    result = result == PH_OK ? ph_accounts_sync(m, &(struct ph_accounts_request){0}) : result;
    result = result == PH_OK ? check_source(m) : result;
    result = result == PH_OK ? ph_arrivals_sync(m, pass->names.items, pass->names.count) : result;
    for (size_t i = 0; result == PH_OK && i < pass->names.count; i++) {
        result = ph_mailbox_sync(m, &pass->names.items[i]);
        m->counts->mailboxes++;
        m->options->progress(m->options->ctx, m->counts);
    }
    return result;
}

static int apply_changes(struct rounds *r, const struct ph_source_changes *changes, bool has_table_changes,
                         bool *out_is_exact)
{
    struct ph_migration *m = r->m;
    const int64_t flags = changes->header.at[PH_CHANGES_FLAGS].i64;
    const bool has_new_names = (flags & PH_CHANGES_HAVE_NAMES) != 0;
    const bool is_partial = ph_selection_is_partial(&m->options->selection);
    const bool resumes = r->is_first && r->was_unfinished;
    bool has_ignored = false;
    r->has_queue_changed |= (flags & PH_CHANGES_HAVE_QUEUE) != 0;
    for (size_t i = 0; resumes && i < ph_store_table_count; i++) {
        if (ph_store_tables[i].scan == PH_STMT_MIGRATE_ANNOTATIONS) {
            m->pass->tables[i] = ph_i64(0);
        }
    }
    struct ph_accounts_request accounts = {
        .deltas = &changes->mailboxes,
        .reads_names =
            has_new_names || resumes ||
            (is_partial && !m->pass->has_names && (has_table_changes || changes->mailboxes.list.count > 0))};
    int result = ph_accounts_sync(m, &accounts);
    *out_is_exact = true;
    result = result == PH_OK ? ph_deltas_apply(m, &changes->mailboxes, resumes, &has_ignored, out_is_exact)
                             : result;
    /* The list of mailboxes is newer than the changes, so a message may have left a mailbox that is gone. */
    m->pass->has_gap |= has_ignored && has_new_names;
    return result;
}

static int apply(struct rounds *r, const struct ph_source_changes *changes)
{
    struct ph_migration *m = r->m;
    struct ph_pass *pass = m->pass;
    const int64_t flags = changes->header.at[PH_CHANGES_FLAGS].i64;
    const size_t changed = pass->changed.list.count;
    uint8_t fingerprint[PH_DIGEST_BYTES];
    take_fingerprint(m, fingerprint);
    const bool is_full = r->must_compare || (flags & PH_CHANGES_ARE_KNOWN) == 0 ||
                         memcmp(fingerprint, pass->position.fingerprint, sizeof fingerprint) != 0;
    bool has_table_changes = false;
    PH_TRY(note_tables(m, &changes->tables, is_full, &has_table_changes));
    const bool has_more = (flags & PH_CHANGES_HAVE_MORE) != 0;
    bool is_exact = false;
    memcpy(pass->position.fingerprint, fingerprint, sizeof fingerprint);
    pass->has_gap = false;
    const int result = is_full ? compare_all(r) : apply_changes(r, changes, has_table_changes, &is_exact);
    set_bytes(&r->source, changes->header.at[PH_CHANGES_POSITION].bytes);
    const bool has_journal = r->source.len == PH_CHANGE_JOURNAL_POSITION_BYTES;
    const bool is_enough =
        is_full && has_journal ? false : r->done > 0 || pass->changed.list.count == changed;
    r->is_complete = m->is_final || (!has_more && !pass->has_gap && (is_exact || is_enough));
    r->done += has_more && !is_full ? 0 : 1;
    return result;
}

static int run_round(struct rounds *r)
{
    struct ph_migration *m = r->m;
    struct ph_buf answer = PH_BUF(SIZE_MAX);
    struct ph_source_changes changes = {0};
    bool was_copying = false;
    int result = ask(r, &answer, &changes);
    result = result == PH_OK ? ph_migration_begin(m, &changes, &was_copying) : result;
    r->must_compare |= !was_copying;
    struct ph_position *position = &m->pass->position;
    const int64_t serial = changes.header.at[PH_CHANGES_SERIAL].i64;
    set_bytes(&position->restored, changes.header.at[PH_CHANGES_RESTORED].bytes);
    position->serial = serial > position->serial ? serial : position->serial;
    if (result == PH_OK && r->is_first && m->source_has_uids && !m->target_has_uids) {
        m->options->warning(m->options->ctx, "the target has profile lwt-free, which does not serve IMAP");
    }
    result = result == PH_OK ? apply(r, &changes) : result;
    r->is_first = r->must_compare = m->pass->verifies_all = false;
    ph_source_changes_fini(&changes);
    ph_buf_fini(&answer);
    return result;
}

/* ---- After the rounds ---- */

/* Compares the mailboxes again from which the final pass has removed messages. */
static int verify_removals(struct ph_migration *m)
{
    struct ph_places removed = m->pass->removals;
    int result = PH_OK;
    m->pass->removals = (struct ph_places){0};
    ph_places_sort(&removed, true);
    for (size_t i = 0; result == PH_OK && i < removed.list.count; i++) {
        const struct ph_place *place = &removed.list.items[i];
        struct ph_mailbox_row row;
        if ((i > 0 && ph_uuid_eq(&place->mailbox, &place[-1].mailbox)) ||
            ph_names_find(m, &place->mailbox, &row) != PH_OK) {
            continue;
        }
        result = ph_mailbox_sync(m, &row);
        if (result == PH_OK && m->pass->removals.list.count > 0) {
            ph_migration_report(m, &row, &m->pass->removals.list.items[0].message,
                                "cannot be removed from the target");
        }
        m->pass->removals.list.count = 0;
    }
    ph_array_fini(&removed.list);
    return result;
}

static int copy_audit_log(struct ph_migration *m)
{
    const struct ph_table *table = ph_store_table_find(PH_BYTES("auditLog"));
    const struct ph_value *since = &m->pass->tables[table - ph_store_tables];
    return since->type != PH_VALUE_NULL ? ph_audit_log_copy(m, table, since->i64) : PH_OK;
}

static int finish(struct rounds *r)
{
    struct ph_migration *m = r->m;
    struct ph_pass *pass = m->pass;
    struct ph_position *position = &pass->position;
    PH_TRY(ph_removals_apply(m));
    PH_TRY(m->is_final ? verify_removals(m) : PH_OK);
    /* Deleting a mailbox has changed the target's annotations. */
    struct ph_accounts_request accounts = {.deltas = &(struct ph_flat_rows){0}};
    PH_TRY(ph_accounts_sync(m, &accounts));
    if (pass->no_space.code != PH_OK) {
        return ph_fail(m->err, PH_EFULL, "%s", pass->no_space.text);
    }
    PH_TRY(copy_audit_log(m));
    PH_TRY(is_whole_copy(m) && r->has_queue_changed ? ph_queue_copy(m) : PH_OK);
    ph_places_sort(&pass->retries, true);
    ph_places_sort(&pass->changed, true);
    set_bytes(&position->source, ph_buf_view(&r->source));
    set_bytes(&position->retries,
              ph_bytes_of(pass->retries.list.items, pass->retries.list.count * sizeof(struct ph_place)));
    position->compared_ms = r->compared_ms;
    position->is_unfinished = pass->surplus.count > 0;
    const uint64_t count = pass->has_names ? pass->names.count : position->mailbox_count;
    position->mailbox_count = m->counts->mailboxes = m->counts->mailboxes_total = count;
    m->counts->mailboxes_unchanged = count > pass->changed.list.count ? count - pass->changed.list.count : 0;
    const int result = ph_position_save(m);
    m->counts->current_us = result == PH_OK && r->is_complete ? r->asked_us : 0;
    return result;
}

int ph_rounds_run(struct ph_migration *m)
{
    const struct ph_migration_options *options = m->options;
    struct ph_pass pass = {.names_list = PH_BUF(SIZE_MAX), .verifies_all = options->verifies_all};
    struct rounds r = {
        .m = m, .is_first = true, .source = PH_BUF(SIZE_MAX), .asked_us = ph_mono_us(m->target->clock)};
    ph_arena_init(&pass.arena, 0);
    m->pass = &pass;
    int result = ph_position_load(m);
    if (result == PH_OK && options->is_copy) {
        result = ph_standby_stop_get(m->target->db, &pass.stop, m->err);
        result = result == PH_OK ? ph_standby_identity(m->target->db, r.identity, m->err) : result;
    }
    const uint64_t age_ms = (uint64_t)now_ms(m) - (uint64_t)pass.position.compared_ms;
    r.must_compare =
        m->is_final || options->verifies_all || options->compares_all || age_ms > COMPARISON_INTERVAL_MS;
    r.compared_ms = pass.position.compared_ms;
    r.was_unfinished = pass.position.is_unfinished;
    ph_buf_bytes(&r.source, ph_buf_view(&pass.position.source));
    for (unsigned i = 0; result == PH_OK && !r.is_complete && r.done < ROUNDS_MAX && i < PAGES_MAX; i++) {
        result = run_round(&r);
    }
    result = result == PH_OK ? finish(&r) : result;
    m->pass = NULL;
    ph_buf_fini(&r.source);
    ph_position_fini(&pass.position);
    ph_buf_fini(&pass.names_list);
    ph_array_fini(&pass.names);
    ph_array_fini(&pass.surplus);
    ph_array_fini(&pass.removals.list);
    ph_array_fini(&pass.retries.list);
    ph_array_fini(&pass.changed.list);
    ph_arena_fini(&pass.arena);
    return result;
}
