/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `search` and `search account`. An account is searched in steps of about a second. A position is the sort key of a mailbox,
 * followed by the key of a row. Mailboxes are sorted by id, so that renaming one between two steps skips nothing. The vault
 * comes last, so that a message that is deleted during the search is found in one of the two places.
 */
#include "admin/operations/mail/search.h"

#include <inttypes.h>
#include <stdio.h>

#include "admin/operations/accounts/lifecycle.h"
#include "admin/operations/mail/search_match.h"
#include "base/array.h"
#include "base/local.h"
#include "mailbox/deleter/deleter.h"
#include "mailbox/fts/index_search.h"
#include "mailbox/hidden.h"
#include "mailbox/name.h"
#include "mailbox/view/view.h"
#include "store/account/user.h"

enum {
    STEP_MS = 1000,
    STEP_ITEMS = 2000,
    LISTING_SHARE = 4, /* a step searches at least so many times as long as it took to list the mailbox */
    SORT_KEY_LEN = 1 + PH_UUID_TEXT_LEN,
};

/* ---- search ---- */

static int put_user(struct ph_id user, void *ctx)
{
    return ph_op_item(ctx, json_pack("{s:o}", "user", ph_op_address_json(ctx, user)));
}

static int list_accounts(struct ph_operation *op)
{
    struct ph_bytes name = PH_BYTES("");
    if (json_object_get(op->request->arguments, "user") != NULL) {
        struct ph_id user = {0};
        PH_TRY(ph_op_user_name(op, "user", &name));
        PH_TRY(ph_op_find_same_user(op, name, &user));
        ph_op_warn_of_earlier_holders(op, user);
        return put_user(user, op);
    }
    PH_TRY(json_object_get(op->request->arguments, "domain") != NULL ? ph_op_domain(op, &name) : PH_OK);
    return ph_user_list(op->admin->accounts, name, put_user, op, op->err);
}

static int check_deletion(const struct ph_operation *op)
{
    const struct ph_admin_request request = {.operation = "search delete"};
    struct ph_operation deletion = {.admin = op->admin, .request = &request, .err = op->err};
    return ph_op_check_standby(&deletion);
}

/* Such a pattern is valid, as "localhost" is, but was probably meant as a part of an address. */
static void warn_of_pattern(struct ph_operation *op, const char *key, struct ph_bytes pattern)
{
    const char *text = ph_arena_strdup(&op->arena, pattern);
    if (pattern.len > 0 && (strpbrk(text, "@.") == NULL || text[0] == '.' || strchr(text, '*') != NULL)) {
        ph_op_warn(
            op,
            ph_arena_printf(
                &op->arena,
                "--%s matches only a whole address or domain, without wildcards; use --text for a part of one",
                key));
    }
}

int ph_op_search(struct ph_operation *op)
{
    struct ph_search_criteria criteria;
    PH_TRY(ph_search_criteria_read(op, &criteria));
    PH_TRY(ph_op_flag(op, "delete") ? check_deletion(op) : PH_OK);
    warn_of_pattern(op, "from", criteria.from);
    warn_of_pattern(op, "to", criteria.to);
    if (criteria.range.since_us > 0) {
        json_object_set_new(op->result, "since", ph_op_date((int64_t)(criteria.range.since_us / 1000)));
    }
    if (criteria.range.until_us < UINT64_MAX) {
        json_object_set_new(op->result, "until", ph_op_date((int64_t)((criteria.range.until_us - 1) / 1000)));
    }
    return list_accounts(op);
}

/* ---- search account ---- */

struct sorted_place {
    char key[SORT_KEY_LEN + 1];
    struct ph_search_place place;
};

struct step {
    struct ph_operation *op;
    struct ph_search_criteria criteria;
    struct ph_id user;
    PH_ARRAY(struct sorted_place) places;
    struct ph_mail_scan *scan;
    struct ph_index_search *index; /* NULL: no text is searched for, or there is no index */
    unsigned question;
    uint64_t until_ms;
    uint64_t searched;
    unsigned items;
    uint64_t next_key; /* of the first row of the mailbox that is not searched yet */
    bool is_over;
};

static int add_place(const struct ph_mailbox *mailbox, void *ctx)
{
    struct step *step = ctx;
    if (!ph_search_is_in_mailbox(step->criteria.mailbox, mailbox->name)) {
        return PH_OK;
    }
    const bool is_vault = ph_hidden_is(mailbox->user);
    struct sorted_place sorted = {.place = {step->user, *mailbox, is_vault}};
    sorted.place.mailbox.user = ph_id_copy(&step->op->arena, mailbox->user);
    sorted.place.mailbox.name = ph_arena_bytes(&step->op->arena, mailbox->name);
    sorted.key[0] = is_vault ? 'v' : ph_mailbox_name_is_inbox(mailbox->name) ? 'i' : 'm';
    ph_uuid_format(&mailbox->id, sorted.key + 1);
    ph_array_push(&step->places, sorted);
    return PH_OK;
}

static int compare_places(const void *left, const void *right)
{
    return strcmp(((const struct sorted_place *)left)->key, ((const struct sorted_place *)right)->key);
}

static int list_places(struct step *step)
{
    struct ph_operation *op = step->op;
    const struct ph_access access = ph_op_access(op);
    const struct ph_id vault = ph_hidden_user(step->user, PH_HIDDEN_VAULT, &op->arena);
    int result = ph_mailbox_list(op->admin->mailboxes, &access, step->user, add_place, step, op->err);
    result =
        result == PH_OK ? ph_deleter_fill_vault(op->admin->mailboxes, step->user, false, op->err) : result;
    if (result == PH_OK) {
        result = ph_mailbox_list(op->admin->mailboxes, &access, vault, add_place, step, op->err);
    }
    if (step->places.count > 0) {
        qsort(step->places.items, step->places.count, sizeof *step->places.items, compare_places);
    }
    return result;
}

static bool is_candidate(const struct step *step, const struct ph_uuid *mailbox,
                         const struct ph_roll_message *message)
{
    return (message->internal_date_ms == PH_VIEW_NO_DATE ||
            ph_search_is_in_range(&step->criteria, message->internal_date_ms)) &&
           !(ph_index_search_select(step->index, mailbox, &message->id) &&
             ph_index_search_answer(step->index, step->question) == PH_INDEX_NO);
}

static bool is_spent(const struct step *step)
{
    return step->items >= STEP_ITEMS || ph_mono_ms(step->op->admin->clock) >= step->until_ms;
}

/* Searches the next page of candidates from *AT on, or as much of it as the step allows, and advances *AT. */
static int search_page(struct step *step, const struct ph_search_place *place, const struct ph_roll *roll,
                       size_t *at)
{
    size_t positions[PH_MAIL_SCAN_PAGE];
    size_t count = 0;
    size_t end = *at;
    for (; end < roll->count && count < PH_MAIL_SCAN_PAGE; end++) {
        if (is_candidate(step, &place->mailbox.id, &roll->list[end])) {
            positions[count++] = end;
        }
    }
    int result =
        count == 0 ? PH_OK
                   : ph_mail_scan_load(step->scan, &place->mailbox.id, roll, positions, count, step->op->err);
    for (size_t i = 0; result == PH_OK && i < count && !step->is_over; i++) {
        json_t *item =
            ph_search_evaluate(step->op, &step->criteria, place, step->scan, i, &roll->list[positions[i]].id);
        if (item != NULL) {
            step->items++;
            result = ph_op_item(step->op, item);
        }
        if (is_spent(step)) {
            step->is_over = true;
            step->next_key = roll->list[positions[i]].uid + 1;
            end = positions[i] + 1;
        }
    }
    step->searched += result == PH_OK ? end - *at : 0;
    *at = end;
    return result;
}

static int search_mailbox(struct step *step, const struct ph_search_place *place, uint64_t first_key)
{
    struct ph_operation *op = step->op;
    const struct ph_access access = ph_op_access(op);
    const uint64_t began_ms = ph_mono_ms(op->admin->clock);
    struct ph_roll roll = {0};
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    int result = ph_rolls_read(op->admin->mailboxes, &access, &place->mailbox, 1, &arena, &roll, op->err);
    const uint64_t now_ms = ph_mono_ms(op->admin->clock);
    const uint64_t until_ms = now_ms + LISTING_SHARE * (now_ms - began_ms);
    if (step->searched == 0 && until_ms > step->until_ms) {
        step->until_ms = until_ms;
    }
    size_t at = 0;
    while (at < roll.count && roll.list[at].uid < first_key) {
        at++;
    }
    while (result == PH_OK && at < roll.count && !step->is_over) {
        result = search_page(step, place, &roll, &at);
    }
    ph_arena_fini(&arena);
    if (result == PH_ECORRUPT) {
        json_t *item = ph_search_item(op, place, NULL, op->err);
        *op->err = (struct ph_error){0};
        result = ph_op_item(op, item);
    }
    return result;
}

static int read_position(struct ph_operation *op, const char **out_mailbox, uint64_t *out_key)
{
    struct ph_bytes after = {0};
    const int result = ph_op_text_or(op, "after", PH_BYTES(""), &after);
    *out_mailbox = ph_arena_strdup(&op->arena, ph_bytes_first(after, SORT_KEY_LEN));
    *out_key = 0;
    return result == PH_OK && after.len > 0 && !ph_bytes_to_u64(ph_bytes_from(after, SORT_KEY_LEN), out_key)
               ? ph_fail(op->err, PH_EINVALID, "after: expected the value of \"next\" in the previous result")
               : result;
}

static int search_places(struct step *step)
{
    struct ph_operation *op = step->op;
    const char *first_mailbox = NULL;
    uint64_t first_key = 0;
    int result = read_position(op, &first_mailbox, &first_key);
    result = result == PH_OK ? list_places(step) : result;
    for (size_t i = 0; result == PH_OK && i < step->places.count && !step->is_over; i++) {
        const struct sorted_place *sorted = &step->places.items[i];
        const int order = strcmp(sorted->key, first_mailbox);
        /* After a race, one mailbox can have two names. */
        if (order >= 0 && (i == 0 || compare_places(sorted - 1, sorted) != 0)) {
            result = search_mailbox(step, &sorted->place, order == 0 ? first_key : 0);
        }
        if (step->is_over) {
            json_object_set_new(op->result, "next", json_sprintf("%s%" PRIu64, sorted->key, step->next_key));
        }
    }
    json_object_set_new(op->result, "searched", json_integer((json_int_t)step->searched));
    return result;
}

int ph_op_search_account(struct ph_operation *op)
{
    struct step step = {.op = op, .until_ms = ph_mono_ms(op->admin->clock) + STEP_MS};
    struct ph_bytes address = {0};
    int result = ph_op_user_name(op, "user", &address);
    step.user = result == PH_OK ? ph_op_id_of(op, address) : PH_NO_ID;
    /* A lookup in the directory could rename the listed account, which would then be missed. */
    if (result == PH_OK && ph_store_user_check(op->admin->db, step.user, NULL) != PH_OK) {
        result = ph_op_find_user(op, address, &step.user);
    }
    result = result == PH_OK ? ph_search_criteria_read(op, &step.criteria) : result;
    if (result != PH_OK) {
        return result;
    }
    step.index = step.criteria.text.len > 0 ? ph_index_search_new(op->admin->mailboxes) : NULL;
    step.question =
        ph_index_search_ask(step.index, 1U << PH_ZONE_BODY | 1U << PH_ZONE_HEADER, step.criteria.text);
    step.scan = ph_mail_scan_new(op->admin->mailboxes, ph_search_depth(&step.criteria));
    const bool was_bulk = ph_db_set_bulk(true);
    result = search_places(&step);
    (void)ph_db_set_bulk(was_bulk);
    ph_mail_scan_free(&step.scan);
    ph_index_search_end(&step.index, false); /* a search would otherwise index the whole site */
    ph_array_fini(&step.places);
    return result;
}
