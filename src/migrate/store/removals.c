/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Removes messages and mailboxes from the target without losing a message that has only moved.
 *
 * A move keeps the message's id. The target therefore gives up its last copy only when the source, asked afterwards, has the id in no
 * mailbox. That is one read of one partition, and a move adds before it removes. Otherwise the copy stays for the next pass.
 */
#include <stdlib.h>

#include "base/local.h"
#include "mailbox/user/quota.h"
#include "migrate/store/pass.h"
#include "migrate/store/selection.h"
#include "store/message/state.h"

enum { BATCH_MAX = PH_CONTENT_BATCH_MAX };

static const struct ph_access administrator = {.is_administrator = true};

/* ---- The target's copies ---- */

struct copies {
    const struct ph_place *places;
    unsigned elsewhere[BATCH_MAX]; /* the number of other mailboxes that have the message */
    struct ph_message_state here[BATCH_MAX];
};

static int note_copy(size_t index, const struct ph_message_state *state, void *ctx)
{
    struct copies *c = ctx;
    if (ph_uuid_eq(&state->row.mailbox_id, &c->places[index].mailbox)) {
        c->here[index] = *state;
    } else if (ph_message_row_is_complete(&state->row)) {
        c->elsewhere[index]++;
    }
    return PH_OK;
}

/* The result is ARENA's. */
static int find_copies(struct ph_migration *m, const struct ph_place *places, size_t count,
                       struct ph_arena *arena, struct copies **out_copies)
{
    struct ph_uuid ids[BATCH_MAX];
    for (size_t i = 0; i < count; i++) {
        ids[i] = places[i].message;
    }
    *out_copies = ph_arena_zalloc(arena, sizeof **out_copies);
    (*out_copies)->places = places;
    return ph_store_message_state_view(m->target->db, ids, count, arena, note_copy, *out_copies, m->err);
}

int ph_target_places(struct ph_migration *m, const struct ph_mailbox_row *mailbox, struct ph_places *out)
{
    PH_LOCAL_BUF(answer, SIZE_MAX);
    struct ph_flat_row snapshot = {0};
    PH_LOCAL(ph_flat_rows_fini) struct ph_flat_rows messages = {0};
    PH_TRY(ph_target_list(m, mailbox, &answer, &snapshot, &messages));
    for (size_t i = 0; i < messages.list.count; i++) {
        ph_array_push(&out->list,
                      (struct ph_place){mailbox->id, ph_flat_rows_at(&messages, i).at[PH_LISTED_ID].uuid});
    }
    return PH_OK;
}

static int delete_mailbox(struct ph_migration *m, const struct ph_mailbox_row *row)
{
    const struct ph_table *annotations = ph_store_table_find(PH_BYTES("annotation"));
    m->pass->tables[annotations - ph_store_tables] = ph_i64(0); /* the deletion changes them */
    int result =
        ph_checkpoint_set(m->target->db, &row->id, &(struct ph_checkpoint){PH_MIGRATION_NONE}, m->err);
    result = result == PH_OK ? ph_replica_delete_mailbox(m->replica, row, m->err) : result;
    ph_replica_forget_names(m->replica);
    return result;
}

/* ---- Evicting ---- */

struct shelter {
    struct ph_mailbox_row row;
    uint64_t uid; /* the last one used; 0: the mailbox does not exist yet */
    struct ph_plan plan;
};

/* The source lacks this mailbox, so the end of the pass removes it. */
static int create_shelter(struct ph_migration *m, const struct ph_mailbox_row *from, size_t count,
                          struct shelter *s)
{
    struct ph_pass *pass = m->pass;
    const uint64_t now_us = ph_real_us(m->target->clock);
    const uint64_t unique[] = {now_us, pass->surplus.count};
    s->row.id = ph_uuid_from_name(PH_BYTES("#moved"), from->user.text, ph_bytes_of(unique, sizeof unique));
    s->row.user = ph_id_copy(&pass->arena, from->user);
    s->row.name = ph_names_temporary(&s->row.id, &from->id, &pass->arena);
    s->row.uid_validity = (uint32_t)(now_us / 1000000);
    ph_array_push(&pass->surplus, s->row);
    pass->position.is_unfinished = true;
    int result = ph_position_save(m);
    ph_store_mailbox_add(&s->plan, &s->row, PH_ECONFLICT);
    result = result == PH_OK ? ph_migration_flush(m, &s->plan) : result;
    return result == PH_OK ? ph_counters_raise(m, &s->row.id, count + 1, 2) : result;
}

static int add_to_shelter(struct ph_migration *m, const struct ph_message_state *state, struct shelter *s)
{
    const struct ph_message_row *row = &state->row;
    const struct ph_append_origin origin = {.kept = state->kept, .uid = ++s->uid};
    const struct ph_append message = {.message_id = row->message_id,
                                      .header_blob = row->header_content,
                                      .body_blob = row->body_content,
                                      .header_bytes = row->body_start_octet,
                                      .total_bytes = row->full_content_octets,
                                      .internal_date_ms = row->internal_date_ms,
                                      .quota = PH_QUOTA_PASS,
                                      .origin = &origin};
    ph_replica_use_modseq(m->replica, 2);
    PH_TRY(ph_mailbox_append(m->target->mailboxes, &administrator, s->row.user, s->row.name, &message,
                             &s->plan, m->err));
    const bool is_full = s->uid % ph_mailboxes_caps(m->target->mailboxes)->append_batch_max == 0;
    return is_full ? ph_migration_flush(m, &s->plan) : PH_OK;
}

int ph_messages_evict(struct ph_migration *m, const struct ph_mailbox_row *mailbox, const struct ph_uuid *ids,
                      size_t count)
{
    struct shelter shelter = {0};
    struct ph_arena arena;
    struct ph_arena plan_arena;
    int result = PH_OK;
    ph_arena_init(&arena, 0);
    ph_arena_init(&plan_arena, 0);
    ph_plan_init(&shelter.plan, &plan_arena);
    for (size_t at = 0; result == PH_OK && at < count; at += BATCH_MAX) {
        const size_t size = count - at < BATCH_MAX ? count - at : BATCH_MAX;
        struct ph_place places[BATCH_MAX];
        struct copies *copies = NULL;
        for (size_t i = 0; i < size; i++) {
            places[i] = (struct ph_place){mailbox->id, ids[at + i]};
        }
        ph_arena_reset(&arena);
        result = find_copies(m, places, size, &arena, &copies);
        for (size_t i = 0; result == PH_OK && i < size; i++) {
            if (copies->elsewhere[i] == 0 && copies->here[i].exists &&
                ph_message_row_is_complete(&copies->here[i].row)) {
                result = shelter.uid == 0 ? create_shelter(m, mailbox, count, &shelter) : PH_OK;
                result = result == PH_OK ? add_to_shelter(m, &copies->here[i], &shelter) : result;
            }
        }
        result = result == PH_OK ? ph_migration_flush(m, &shelter.plan) : result;
    }
    ph_quota_give_back(&shelter.plan);
    ph_arena_fini(&arena);
    ph_arena_fini(&plan_arena);
    return result == PH_OK ? ph_messages_remove(m, mailbox, ids, count) : result;
}

int ph_mailbox_evict(struct ph_migration *m, const struct ph_mailbox_row *mailbox)
{
    struct ph_places places = {0};
    PH_ARRAY(struct ph_uuid) ids = {0};
    int result = ph_target_places(m, mailbox, &places);
    for (size_t i = 0; i < places.list.count; i++) {
        ph_array_push(&ids, places.list.items[i].message);
    }
    result = result == PH_OK ? ph_messages_evict(m, mailbox, ids.items, ids.count) : result;
    ph_array_fini(&places.list);
    ph_array_fini(&ids);
    return result == PH_OK ? delete_mailbox(m, mailbox) : result;
}

/* ---- Confirmed removals ---- */

struct removing {
    struct ph_migration *m;
    struct ph_arena arena;
    struct ph_plan plan;
    struct ph_places kept;
    /* For each place of the batch: the source has the message there, or in any mailbox that the target wants. */
    bool is_there[BATCH_MAX];
    bool is_held[BATCH_MAX];
};

/* *OUT_HOLDERS borrows ANSWER. */
static int ask_holders(struct ph_migration *m, const struct ph_uuid *ids, size_t count, struct ph_buf *answer,
                       struct ph_flat_rows *out_holders)
{
    const int64_t marker = ph_standby_marker_digest(ph_buf_view(&m->pass->position.restored));
    PH_TRY(ph_migration_ask(m, PH_REQUEST_HOLDERS, marker, ph_bytes_of(ids, count * sizeof *ids),
                            ph_migration_write_buf, answer));
    return ph_flat_rows_index(out_holders, ph_buf_view(answer), PH_HOLDER_TYPES, 2, m->err);
}

static int ask_source(struct removing *r, const struct ph_place *places, size_t count)
{
    struct ph_migration *m = r->m;
    struct ph_uuid ids[BATCH_MAX];
    PH_LOCAL_BUF(answer, SIZE_MAX);
    PH_LOCAL(ph_flat_rows_fini) struct ph_flat_rows holders = {0};
    for (size_t i = 0; i < count; i++) {
        ids[i] = places[i].message;
    }
    PH_TRY(ask_holders(m, ids, count, &answer, &holders));
    for (size_t k = 0; k < holders.list.count; k++) {
        const struct ph_flat_row holder = ph_flat_rows_at(&holders, k);
        const bool is_wanted =
            holder.at[2].type == PH_VALUE_NULL || ph_selection_has_owner(m, ph_id_stored(holder.at[2].bytes));
        for (size_t i = 0; is_wanted && i < count; i++) {
            if (ph_uuid_eq(&ids[i], &holder.at[0].uuid)) {
                r->is_held[i] = true;
                r->is_there[i] |= ph_uuid_eq(&places[i].mailbox, &holder.at[1].uuid);
            }
        }
    }
    return PH_OK;
}

static const struct ph_mailbox_row *find_surplus(const struct ph_pass *pass, const struct ph_uuid *id)
{
    return pass->surplus.count == 0 ? NULL
                                    : bsearch(id, pass->surplus.items, pass->surplus.count,
                                              sizeof *pass->surplus.items, ph_compare_ids);
}

/* PLACES are of one mailbox. */
static int expunge(struct removing *r, const struct ph_place *places, size_t count)
{
    struct ph_migration *m = r->m;
    const struct ph_mailbox_row *surplus = find_surplus(m->pass, &places->mailbox);
    struct ph_mailbox_row row = surplus == NULL ? (struct ph_mailbox_row){0} : *surplus;
    struct ph_uuid ids[BATCH_MAX];
    size_t found = 0;
    int result = surplus == NULL ? ph_names_find(m, &places->mailbox, &row) : PH_OK;
    if (result != PH_OK) {
        return result == PH_ENOTFOUND ? PH_OK : result;
    }
    for (size_t i = 0; i < count; i++) {
        ids[i] = places[i].message;
    }
    const struct ph_mailbox from = {row.id, row.user, row.name, row.uid_validity};
    result =
        ph_message_expunge(m->target->mailboxes, &administrator, &from, ids, count, &r->plan, &found, m->err);
    m->counts->removed += surplus == NULL ? found : 0;
    /* A later round may have found the message again, and noted the digest. */
    ph_checkpoint_put(&r->plan, &row.id, &(struct ph_checkpoint){PH_MIGRATION_NONE});
    return result == PH_OK && !ph_db_traits(m->target->db)->is_local ? ph_migration_flush(m, &r->plan)
                                                                     : result;
}

/* PLACES are sorted by message. */
static int remove_batch(struct removing *r, const struct ph_place *places, size_t count)
{
    struct ph_migration *m = r->m;
    struct ph_places confirmed = {0};
    struct copies *copies = NULL;
    unsigned removed = 0; /* copies of the message at hand */
    memset(r->is_there, 0, sizeof r->is_there);
    memset(r->is_held, 0, sizeof r->is_held);
    ph_arena_reset(&r->arena);
    int result = find_copies(m, places, count, &r->arena, &copies);
    result = result == PH_OK && !m->is_final ? ask_source(r, places, count) : result;
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        removed = i > 0 && ph_uuid_eq(&places[i].message, &places[i - 1].message) ? removed : 0;
        const bool exists = copies->here[i].exists;
        if (exists && (r->is_there[i] || (r->is_held[i] && copies->elsewhere[i] <= removed))) {
            ph_array_push(&r->kept.list, places[i]);
            (void)ph_pass_retry(m, &places[i]);
        } else {
            ph_array_push(&confirmed.list, places[i]);
            removed += exists ? 1 : 0;
        }
    }
    ph_places_sort(&confirmed, true);
    const struct ph_place *list = confirmed.list.items;
    for (size_t first = 0, end = 0; result == PH_OK && first < confirmed.list.count; first = end) {
        while (end < confirmed.list.count && ph_uuid_eq(&list[end].mailbox, &list[first].mailbox)) {
            end++;
        }
        result = expunge(r, list + first, end - first);
    }
    ph_array_fini(&confirmed.list);
    return result == PH_OK ? ph_migration_flush(m, &r->plan) : result;
}

static int delete_emptied(struct removing *r)
{
    struct ph_pass *pass = r->m->pass;
    size_t left = 0;
    int result = ph_arrivals_sync(r->m, pass->surplus.items, pass->surplus.count);
    ph_places_sort(&r->kept, true);
    for (size_t i = 0; result == PH_OK && i < pass->surplus.count; i++) {
        const struct ph_mailbox_row row = pass->surplus.items[i];
        if (r->kept.list.count > 0 && bsearch(&row.id, r->kept.list.items, r->kept.list.count,
                                              sizeof(struct ph_place), ph_compare_ids) != NULL) {
            pass->surplus.items[left++] = row;
        } else {
            result = delete_mailbox(r->m, &row);
        }
    }
    pass->surplus.count = left;
    return result;
}

int ph_removals_apply(struct ph_migration *m)
{
    struct ph_pass *pass = m->pass;
    struct removing r = {.m = m};
    struct ph_arena plan_arena;
    int result = PH_OK;
    ph_arena_init(&r.arena, 0);
    ph_arena_init(&plan_arena, 0);
    ph_plan_init(&r.plan, &plan_arena);
    if (pass->surplus.count > 1) {
        qsort(pass->surplus.items, pass->surplus.count, sizeof *pass->surplus.items, ph_compare_ids);
    }
    for (size_t i = 0; result == PH_OK && i < pass->surplus.count; i++) {
        result = ph_target_places(m, &pass->surplus.items[i], &pass->removals);
    }
    ph_places_sort(&pass->removals, false);
    for (size_t at = 0; result == PH_OK && at < pass->removals.list.count; at += BATCH_MAX) {
        const size_t left = pass->removals.list.count - at;
        result = remove_batch(&r, pass->removals.list.items + at, left < BATCH_MAX ? left : BATCH_MAX);
    }
    result = result == PH_OK ? delete_emptied(&r) : result;
    ph_array_fini(&r.kept.list);
    ph_arena_fini(&r.arena);
    ph_arena_fini(&plan_arena);
    return result;
}

/* ---- Moves ---- */

static int compare_places(const void *one, const void *other)
{
    return memcmp(one, other, sizeof(struct ph_place));
}

/* PLACES are sorted by mailbox. */
static bool has_place(const struct ph_places *places, const struct ph_place *place)
{
    return places->list.count > 0 &&
           bsearch(place, places->list.items, places->list.count, sizeof *place, compare_places) != NULL;
}

int ph_removals_find_moves(struct ph_migration *m, const struct ph_place *added, size_t count,
                           struct ph_places *copies, bool *out_is_outdated)
{
    struct ph_uuid ids[BATCH_MAX];
    struct ph_buf answer = PH_BUF(SIZE_MAX);
    struct ph_flat_rows holders = {0};
    struct ph_places held = {0};
    size_t left = 0;
    for (size_t i = 0; i < count; i++) {
        ids[i] = added[i].message;
    }
    const int result = ask_holders(m, ids, count, &answer, &holders);
    for (size_t i = 0; result == PH_OK && i < holders.list.count; i++) {
        const struct ph_flat_row holder = ph_flat_rows_at(&holders, i);
        ph_array_push(&held.list, (struct ph_place){holder.at[1].uuid, holder.at[0].uuid});
    }
    ph_places_sort(&held, true);
    ph_places_sort(copies, true);
    for (size_t k = 0; k < copies->list.count; k++) {
        const struct ph_place copy = copies->list.items[k];
        if (!has_place(&held, &copy)) {
            copies->list.items[left++] = copy;
            continue;
        }
        for (size_t i = 0; i < count; i++) {
            out_is_outdated[i] |= ph_uuid_eq(&ids[i], &copy.message) && !has_place(&held, &added[i]);
        }
    }
    copies->list.count = left;
    ph_array_fini(&held.list);
    ph_flat_rows_fini(&holders);
    ph_buf_fini(&answer);
    return result;
}

int ph_removals_plan_moves(struct ph_migration *m, const struct ph_places *copies, struct ph_plan *plan)
{
    int result = PH_OK;
    const struct ph_place *list = copies->list.items;
    for (size_t first = 0, end = 0; result == PH_OK && first < copies->list.count; first = end) {
        struct ph_mailbox_row row = {.id = list[first].mailbox};
        struct ph_uuid ids[BATCH_MAX];
        size_t found = 0;
        for (; end < copies->list.count && ph_uuid_eq(&list[end].mailbox, &row.id); end++) {
            ids[end - first] = list[end].message;
        }
        result = ph_store_mailbox_get_by_id(m->target->db, plan->arena, &row, m->err);
        if (result == PH_OK) {
            const struct ph_mailbox from = {row.id, row.user, row.name, row.uid_validity};
            result = ph_message_expunge(m->target->mailboxes, &administrator, &from, ids, end - first, plan,
                                        &found, m->err);
        }
        m->counts->removed += ph_names_find(m, &list[first].mailbox, &row) == PH_OK ? found : 0;
        ph_checkpoint_put(plan, &row.id, &(struct ph_checkpoint){PH_MIGRATION_NONE});
    }
    return result;
}
