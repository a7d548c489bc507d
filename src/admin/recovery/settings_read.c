/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the rows in which two stores differ, their kind of account/records.def, the ids that they name, and which store changed them. */
#include <stdio.h>
#include <stdlib.h>

#include "account/domain_settings.h"
#include "account/record_rows.h"
#include "admin/recovery/access_items.h"
#include "admin/recovery/settings-private.h"
#include "auth/credential/tokens.h"
#include "auth/password/user_password.h"
#include "base/json.h"
#include "base/local.h"
#include "delivery/policy/rules.h"
#include "mailbox/acl/group_rights.h"
#include "store/account/directory_link.h"
#include "store/account/quota_limit.h"
#include "store/account/user.h"

enum { OLD, LIVE };

/* The annotations with one id. */
struct partition {
    struct ph_uuid id; /* first, for ph_compare_ids */
    const struct ph_record_kind *kind;
    struct ph_id owner;
};

struct reading {
    struct ph_comparison *s;
    PH_ARRAY(struct partition) partitions;
    const struct ph_record_kind *kind; /* whose partitions are being added */
    int64_t last_ms;                   /* of the newest audit record in the old store */
    bool has_all_removals;             /* an earlier run has applied them */
};

unsigned ph_comparison_facts(const struct ph_comparison *s, struct ph_id id)
{
    return ph_id_is_set(id) ? (unsigned)json_integer_value(
                                  json_object_getn(s->facts, (const char *)id.text.ptr, id.text.len))
                            : 0;
}

void ph_comparison_add_facts(struct ph_comparison *s, struct ph_id id, unsigned facts)
{
    json_object_setn_new_nocheck(s->facts, (const char *)id.text.ptr, id.text.len,
                                 json_integer(ph_comparison_facts(s, id) | facts));
}

static struct ph_id joined(const struct ph_comparison *s, struct ph_bytes local, struct ph_bytes domain)
{
    struct ph_arena *arena = s->run->arena;
    return ph_id_stored(ph_bytes_str(
        ph_arena_printf(arena, "%s@%s", ph_arena_strdup(arena, local), ph_arena_strdup(arena, domain))));
}

struct ph_id ph_comparison_domain(const struct ph_comparison *s, struct ph_bytes address)
{
    return joined(s, PH_BYTES(""), ph_domain_of(address));
}

uint64_t ph_comparison_number(struct ph_bytes text)
{
    uint64_t number = 0;
    for (size_t i = 0; i < text.len && text.ptr[i] >= '0' && text.ptr[i] <= '9'; i++) {
        number = number * 10 + (uint64_t)(text.ptr[i] - '0');
    }
    return number;
}

bool ph_comparison_is_skipped(const struct ph_comparison *s, struct ph_id id)
{
    return ph_id_is_set(id) && ph_baseline_has(&s->run->common, PH_BASELINE_SKIPPED, id.text);
}

static bool is_of(const struct ph_difference *item, const char *table)
{
    return strcmp(item->table, table) == 0;
}

static bool is_state(const struct ph_difference *item)
{
    const struct ph_uuid states = ph_record_rows_id(PH_RECORD_STATES, PH_NO_ID);
    return is_of(item, "annotation") && ph_uuid_eq(&item->row.at[0].uuid, &states);
}

/* OLD and LIVE are of PH_BASELINE_ROW_TYPES, and one may be NULL. */
static int decode(const struct ph_comparison *s, const struct ph_flat_row *old,
                  const struct ph_flat_row *live, char table[static 32], struct ph_difference *item)
{
    assert(old != NULL || live != NULL);
    const struct ph_value *at = (old != NULL ? old : live)->at;
    const char *types = ph_baseline_row_types(at[PH_ROW_TABLE].bytes);
    (void)snprintf(table, 32, "%.*s", (int)at[PH_ROW_TABLE].bytes.len,
                   (const char *)at[PH_ROW_TABLE].bytes.ptr);
    *item = (struct ph_difference){table,
                                   at[PH_ROW_KEY].bytes,
                                   at[old != NULL ? PH_ROW_NAME : PH_ROW_KEY].bytes,
                                   at[PH_ROW_FIELDS].bytes,
                                   .is_put = old != NULL,
                                   .is_in_live = live != NULL};
    PH_TRY(ph_flat_row_decode(item->fields, types, &item->row, s->run->err));
    return live == NULL ? PH_OK
                        : ph_flat_row_decode(live->at[PH_ROW_FIELDS].bytes, types, &item->live, s->run->err);
}

/* ---- What each store has ---- */

static const char *place_of(const struct ph_comparison *s, struct ph_bytes owner, struct ph_bytes name)
{
    struct ph_arena *arena = s->run->arena;
    return ph_arena_printf(arena, "%s\n%s", ph_arena_strdup(arena, owner), ph_arena_strdup(arena, name));
}

static json_t *raw(struct ph_bytes bytes)
{
    return json_stringn_nocheck((const char *)bytes.ptr, bytes.len);
}

static void note_mailbox(struct ph_comparison *s, int side, const struct ph_flat_row *row)
{
    json_t *value = json_pack("[o, I, o, o]", raw(row->at[2].bytes), (json_int_t)row->at[3].i64,
                              raw(row->at[1].bytes), raw(ph_baseline_name(&row->at[0].uuid)));
    json_object_setn_nocheck(s->mailboxes[side], (const char *)row->at[0].uuid.b, PH_UUID_BYTES, value);
    json_object_set_new_nocheck(s->mailboxes[side], place_of(s, row->at[1].bytes, row->at[2].bytes), value);
}

static void add_partition(struct ph_uuid id, void *ctx)
{
    struct reading *r = ctx;
    ph_array_push(&r->partitions, (struct partition){id, r->kind});
}

static void note_user(struct reading *r, const struct ph_difference *item, unsigned sides)
{
    const struct ph_id user = ph_id_stored(item->row.at[0].bytes);
    const bool is_common =
        ph_baseline_has(&r->s->run->baseline, PH_BASELINE_ACCOUNT, user.text) ||
        (item->is_put && item->is_in_live && ph_bytes_eq(item->row.at[1].bytes, item->live.at[1].bytes));
    ph_comparison_add_facts(r->s, user, sides | (is_common ? PH_IS_COMMON : 0));
    for (const struct ph_record_kind *kind = ph_record_kinds; kind < ph_record_kinds + ph_record_kind_count;
         kind++) {
        if (kind->partition.space != NULL && kind->owner == PH_OWNER_ID) {
            ph_array_push(
                &r->partitions,
                (struct partition){ph_record_rows_id((enum ph_record_id)kind->id, user), kind, user});
        }
    }
}

static void note_annotation(struct ph_comparison *s, const struct ph_difference *item)
{
    const struct ph_bytes key = item->row.at[1].bytes;
    const bool is_time =
        is_state(item) ? key.len > 0 && (key.ptr[0] == PH_ACCOUNT_ADDRESS || key.ptr[0] == PH_DOMAIN_TENURE)
                       : ph_bytes_eq(key, PH_BYTES("/time"));
    const uint64_t after_us = is_time && item->is_put ? ph_comparison_number(item->row.at[2].bytes) + 1 : 0;
    s->as_of_us = after_us > s->as_of_us ? after_us : s->as_of_us;
    if (is_state(item) && item->is_in_live) {
        ph_account_states_add_row(s->live, key, item->live.at[2].bytes);
        ph_account_states_add_row(s->merged, key, item->live.at[2].bytes);
    }
}

static int survey(void *ctx, const struct ph_flat_row *old, const struct ph_flat_row *live)
{
    struct reading *r = ctx;
    struct ph_comparison *s = r->s;
    const unsigned sides = (old != NULL ? PH_IN_OLD : 0U) | (live != NULL ? PH_IN_LIVE : 0U);
    struct ph_difference item;
    char table[32];
    PH_TRY(decode(s, old, live, table, &item));
    const struct ph_value *at = item.row.at;
    const struct ph_buf *present = s->run->recovery->present;
    const unsigned back =
        present != NULL && live != NULL && !ph_baseline_has(present, PH_BASELINE_KEY, item.key) ? PH_IS_BACK
                                                                                                : 0U;
    if (is_of(&item, "user")) {
        note_user(r, &item, sides | back);
    } else if (is_of(&item, "domains")) {
        ph_comparison_add_facts(s, joined(s, PH_BYTES(""), at[0].bytes), sides | back);
    } else if (is_of(&item, "rrt")) {
        const struct ph_bytes name = (old != NULL ? old : live)->at[PH_ROW_NAME].bytes;
        const bool is_common =
            (old != NULL && live != NULL) || ph_baseline_has(&s->run->common, PH_BASELINE_ROW, name);
        ph_comparison_add_facts(s, joined(s, at[0].bytes, at[1].bytes),
                                (old != NULL ? PH_HAS_OLD_LINK : 0U) | (is_common     ? PH_HAS_COMMON_LINK
                                                                        : old == NULL ? PH_HAS_LIVE_LINK
                                                                                      : 0U));
    } else if (is_of(&item, "directoryLink") && live != NULL &&
               !ph_bytes_eq(at[1].bytes, item.live.at[1].bytes) &&
               !ph_baseline_has(&s->run->common, PH_BASELINE_ROW, live->at[PH_ROW_NAME].bytes)) {
        ph_comparison_add_facts(s, ph_id_stored(at[1].bytes), PH_IS_ELSEWHERE);
    } else if (is_of(&item, "annotation")) {
        note_annotation(s, &item);
    } else if (is_of(&item, "auditLog") && old != NULL) {
        const int64_t time_ms = (int64_t)(ph_uuid_unix_us(&at[0].uuid) / 1000);
        r->last_ms = time_ms > r->last_ms ? time_ms : r->last_ms;
    }
    for (int side = OLD; side <= LIVE && is_of(&item, PH_BASELINE_MAILBOXES); side++) {
        if (side == OLD ? item.is_put : item.is_in_live) {
            note_mailbox(s, side, side == OLD ? &item.row : &item.live);
        }
    }
    return PH_OK;
}

/* ---- What a row is. These return false if it is not compared ---- */

static const json_t *mailbox_in(const struct ph_comparison *s, int side, const struct ph_uuid *id)
{
    return json_object_getn(s->mailboxes[side], (const char *)id->b, PH_UUID_BYTES);
}

/* The id of a mailbox can derive from its name, so each store may have made its own. */
static bool is_same_mailbox(const struct ph_comparison *s, const struct ph_uuid *id)
{
    return json_equal(json_array_get(mailbox_in(s, OLD, id), 1), json_array_get(mailbox_in(s, LIVE, id), 1));
}

static struct ph_id id_of_term(const struct ph_comparison *s, struct ph_bytes term)
{
    if (ph_term_is_holder(term)) {
        return ph_reference_id(ph_bytes_from(term, 2), s->run->arena);
    }
    return ph_bytes_starts(term, PH_BYTES("@")) ? ph_id_stored(term) : ph_term_id(term);
}

static void classify_state(const struct ph_comparison *s, struct ph_difference *item)
{
    const struct ph_record_kind *kind = item->kind;
    const struct ph_record_access *access = ph_access_of(kind);
    const struct ph_bytes first = ph_bytes_first(item->name, ph_bytes_find(item->name, '\t'));
    const struct ph_bytes second = ph_bytes_from(item->name, first.len + 1);
    const bool is_swapped = kind->owner == PH_OWNER_RULE_KEY;
    item->ids[is_swapped] = kind->owner == PH_OWNER_ID ? ph_id_stored(first) : id_of_term(s, first);
    item->ids[!is_swapped] = kind->owner == PH_OWNER_ID ? ph_id_stored(second) : id_of_term(s, second);
    item->ids[2] = kind->is_rule ? id_of_term(s, item->row.at[2].bytes) : PH_NO_ID;
    if (access->granting_key != NULL && ph_bytes_eq(second, ph_bytes_str(access->granting_key))) {
        item->effect = PH_GRANTS;
    } else if (access->only_key != NULL && !ph_bytes_eq(second, ph_bytes_str(access->only_key))) {
        item->effect = 0;
    }
}

/* Several kinds can share a partition, each with its own prefix. */
static const struct ph_record_kind *kind_in(const struct partition *partition, struct ph_bytes key)
{
    const struct ph_record_partition *found = &partition->kind->partition;
    for (const struct ph_record_kind *kind = ph_record_kinds; kind < ph_record_kinds + ph_record_kind_count;
         kind++) {
        const struct ph_record_partition *other = &kind->partition;
        if (kind->owner == partition->kind->owner && other->prefix != NULL &&
            strcmp(other->space, found->space) == 0 &&
            ph_bytes_eq(ph_bytes_str(other->part), ph_bytes_str(found->part)) &&
            ph_bytes_starts(key, ph_bytes_str(other->prefix))) {
            return kind;
        }
    }
    return partition->kind;
}

static void set_kind(struct ph_difference *item, const struct ph_record_kind *kind)
{
    item->kind = kind;
    item->effect = kind == NULL ? 0 : ph_access_of(kind)->effect;
}

static bool classify_annotation(const struct reading *r, struct ph_difference *item)
{
    const struct ph_comparison *s = r->s;
    const struct ph_uuid *id = &item->row.at[0].uuid;
    const struct ph_bytes key = item->row.at[1].bytes;
    const json_t *mailbox = mailbox_in(s, mailbox_in(s, OLD, id) != NULL ? OLD : LIVE, id);
    const struct partition *partition =
        bsearch(id, r->partitions.items, r->partitions.count, sizeof *partition, ph_compare_ids);
    enum ph_account_state state;
    if (is_state(item)) {
        set_kind(item,
                 ph_account_state_row_parse(key, &state, &item->name) ? ph_record_kind((int)state) : NULL);
        if (item->kind == NULL) {
            return false;
        }
        classify_state(s, item);
    } else if (mailbox != NULL) {
        set_kind(item, ph_record_kind(PH_RECORD_METADATA));
        item->ids[0] = ph_id_stored(ph_json_bytes_of(json_array_get(mailbox, 2)));
        return is_same_mailbox(s, id);
    } else if (partition == NULL) {
        const struct ph_id named = ph_id_stored(ph_bytes_from(key, 1));
        item->ids[0] = ph_comparison_facts(s, named) != 0 ? named : PH_NO_ID;
        return true;
    } else {
        set_kind(item, kind_in(partition, key));
        const char *ignored = item->kind->access.ignored_keys;
        const struct ph_bytes own_key = ph_bytes_from(key, ph_bytes_str(item->kind->partition.prefix).len);
        const bool is_mark = ph_bytes_starts(key, PH_BYTES("#"));
        item->ids[0] = item->kind->owner == PH_OWNER_INDEX ? ph_id_stored(own_key) : partition->owner;
        item->is_quiet =
            (ignored != NULL && ph_bytes_starts(own_key, ph_bytes_str(ignored))) ||
            (is_mark && (item->is_put || item->effect == 0 ||
                         ph_comparison_number(item->row.at[2].bytes) < ph_real_us(s->run->old.clock) / 1000));
    }
    /* The others describe only their own store, or mailboxes that are not compared. */
    return (item->kind->copy != PH_COPY_NEVER || item->effect != 0 || item->kind->is_rule) &&
           item->kind->part_of != PH_RECORD_MAILBOXES;
}

static bool classify_share(const struct ph_comparison *s, struct ph_difference *item)
{
    struct ph_value *at = item->row.at;
    const bool is_negative = ph_bytes_starts(at[4].bytes, PH_BYTES("-"));
    const json_t *live = mailbox_in(s, LIVE, &at[0].uuid);
    struct ph_bytes whom = ph_bytes_from(at[4].bytes, is_negative ? 1 : 0);
    PH_LOCAL_BUF(key, SIZE_MAX);
    (void)ph_acl_is_group(whom, &whom);
    item->effect = is_negative ? PH_RESTRICTS : PH_GRANTS;
    item->ids[0] = ph_id_stored(at[1].bytes);
    item->ids[1] = ph_id_stored(whom);
    if (!item->is_put) {
        return !is_negative || is_same_mailbox(s, &at[0].uuid);
    }
    if (is_same_mailbox(s, &at[0].uuid)) {
        at[2] = ph_text(ph_json_bytes_of(json_array_get(live, 0)));
        return true;
    }
    ph_buf_str(&key, PH_BASELINE_MAILBOXES);
    ph_flat_row_put(&key, at[0]);
    item->is_late = true;
    if (json_object_get(s->mailboxes[LIVE], place_of(s, at[1].bytes, at[2].bytes)) != NULL) {
        item->why = "another mailbox has that name here";
    } else if (live == NULL && ph_baseline_has(&s->run->common, PH_BASELINE_KEY, ph_buf_view(&key))) {
        item->why = "the mailbox was deleted here";
    }
    return true;
}

/* A mailbox that the old store has renamed or deleted keeps its name here, and so its subscription. */
static bool has_same_name(const struct ph_comparison *s, const char *place)
{
    const struct ph_bytes id = ph_json_bytes_of(json_array_get(json_object_get(s->mailboxes[OLD], place), 3));
    return json_object_get(s->mailboxes[LIVE], place) != NULL
               ? id.len > 0
               : id.len == 0 || json_object_getn(s->mailboxes[LIVE], (const char *)id.ptr, id.len) == NULL;
}

static void classify_mapping(const struct ph_comparison *s, struct ph_difference *item)
{
    const struct ph_bytes mapping = item->row.at[2].bytes;
    set_kind(item, ph_record_kind(ph_bytes_starts(mapping, PH_BYTES("forward:")) ? PH_RECORD_FORWARDS
                                  : ph_bytes_starts(mapping, PH_BYTES("group:")) ? PH_RECORD_GROUPS
                                                                                 : PH_RECORD_ALIASES));
    item->name = ph_bytes_from(mapping, ph_bytes_find(mapping, ':') + 1);
    item->ids[0] = joined(s, item->row.at[0].bytes, item->row.at[1].bytes);
    item->ids[1] = ph_reference_id(item->name, s->run->arena);
}

/* The first kind that names the table is that of its rows. */
static bool classify(const struct reading *r, struct ph_difference *item)
{
    const struct ph_comparison *s = r->s;
    const struct ph_value *at = item->row.at;
    if (is_of(item, "annotation")) {
        return classify_annotation(r, item);
    }
    for (size_t i = 0; item->kind == NULL && i < ph_record_kind_count; i++) {
        for (struct ph_bytes rest = ph_bytes_str(ph_record_kinds[i].tables); rest.len > 0;) {
            if (ph_bytes_ieq(ph_bytes_next_word(&rest), ph_bytes_str(item->table))) {
                set_kind(item, &ph_record_kinds[i]);
            }
        }
    }
    if (item->kind == NULL || item->kind->owner == PH_OWNER_SITE) {
        item->kind = NULL;
        return item->is_put && !item->is_in_live; /* secrets and the audit log only grow */
    }
    item->ids[0] = ph_id_stored(at[0].bytes);
    switch (item->kind->id) {
    case PH_RECORD_MAILBOXES: return false;
    case PH_RECORD_SHARES: return classify_share(s, item);
    case PH_RECORD_FORWARDS: classify_mapping(s, item); break;
    case PH_RECORD_TOKENS: item->ids[0] = ph_token_user(at[1].bytes); break;
    case PH_RECORD_QUOTA:
        item->ids[0] =
            at[0].i64 == PH_QUOTA_DOMAIN ? joined(s, PH_BYTES(""), at[1].bytes) : ph_id_stored(at[1].bytes);
        break;
    case PH_RECORD_SUBSCRIPTIONS: {
        /* A new mailbox comes with its subscription, and a first login makes several. */
        const char *place = place_of(s, at[0].bytes, at[1].bytes);
        item->is_quiet = json_object_get(s->mailboxes[OLD], place) != NULL &&
                         json_object_get(s->mailboxes[LIVE], place) == NULL;
        return has_same_name(s, place);
    }
    case PH_RECORD_DOMAINS:
        item->ids[0] = joined(s, PH_BYTES(""), at[0].bytes);
        item->effect = is_of(item, "domains") ? item->effect : 0;
        break;
    case PH_RECORD_USER:
        if (!is_of(item, "user")) {
            item->kind = NULL;
            item->effect = 0;
            item->ids[0] = ph_id_stored(at[1].bytes);
        }
        break;
    default: break;
    }
    return true;
}

/* ---- Which store has changed it ---- */

static bool is_renewed(const struct ph_flat_row *user)
{
    return ph_password_is_renewed(user->at[1].bytes, user->at[3].bytes);
}

/* A login may have hashed the password again. That is no change, but its hash is as good as the one in the baseline. */
static void judge_user(struct ph_comparison *s, struct ph_difference *item)
{
    struct ph_recovery_run *run = s->run;
    const bool is_common = (ph_comparison_facts(s, item->ids[0]) & PH_IS_COMMON) != 0;
    if (!item->is_put) {
        item->by_old = item->by_old && ph_id_has_ended(run->states, item->ids[0]);
    } else if (!is_common) {
        item->by_old = ph_id_is_current(run->states, item->ids[0]);
    } else if (item->is_in_live) {
        const bool is_lost = run->recovery->lacks_settings && item->row.at[1].bytes.len == 0;
        item->is_quiet = is_renewed(&item->row);
        item->by_old = item->by_old && !is_lost && !(item->is_quiet && item->by_live);
        item->by_live = item->by_live && !is_renewed(&item->live);
        ph_comparison_add_facts(s, item->ids[0], item->by_live ? PH_IS_RESET : 0);
    }
}

static void judge_address(struct ph_comparison *s, struct ph_difference *item)
{
    const struct ph_address_row live = ph_address_row(s->live, item->name);
    const struct ph_id previous = ph_address_row(s->run->states, item->name).previous;
    if (ph_comparison_is_skipped(s, live.previous)) {
        item->by_old = item->is_put || (ph_comparison_facts(s, live.previous) & PH_IN_OLD) != 0;
        item->by_live = false;
        s->as_of_us = live.since_us >= s->as_of_us ? live.since_us + 1 : s->as_of_us;
    } else {
        item->by_old = item->by_old && item->is_put &&
                       !ph_baseline_has(&s->run->own, PH_BASELINE_SKIPPED, previous.text);
    }
}

/* A baseline without keys is from before `schema upgrade`, which rewrites some rows. A credential still shows by its age that the old
 * store has had it. */
static bool is_older_credential(const struct reading *r, const struct ph_difference *item)
{
    const bool is_token = ph_difference_is(item, PH_RECORD_TOKENS);
    return (is_token || ph_difference_is(item, PH_RECORD_APP_PASSWORDS)) &&
           item->row.at[is_token ? 2 : 4].i64 <= r->last_ms && r->s->run->base == &r->s->run->common &&
           !ph_baseline_has(r->s->run->base, PH_BASELINE_KEY, PH_BYTES(""));
}

static void judge(const struct reading *r, struct ph_difference *item, struct ph_bytes live_name)
{
    struct ph_comparison *s = r->s;
    const struct ph_recovery_run *run = s->run;
    const unsigned facts = ph_comparison_facts(s, item->ids[0]);
    /* The rows of a user whom the live store has never had are all new to it. */
    const struct ph_buf *base =
        (facts & (PH_IN_OLD | PH_IN_LIVE | PH_IS_COMMON)) == PH_IN_OLD ? &run->common : run->base;
    item->by_live = item->is_in_live ? !ph_baseline_has(&run->common, PH_BASELINE_ROW, live_name)
                                     : ph_baseline_has(&run->common, PH_BASELINE_KEY, item->key);
    item->by_live |= ph_baseline_has(&run->common, PH_BASELINE_DECLINED, item->mark);
    const struct ph_buf *present = run->recovery->present;
    item->is_back = present != NULL &&
                    (item->is_in_live
                         ? !ph_baseline_has(present, PH_BASELINE_ROW, live_name)
                         : ph_baseline_has(present, PH_BASELINE_KEY, item->key) || (facts & PH_IS_BACK) != 0);
    if (item->is_put) {
        /* A newer store of a series has had the row, and answers for it. */
        const bool is_known =
            item->effect != PH_RESTRICTS && ph_baseline_has(&run->baseline, PH_BASELINE_ROW, item->mark);
        item->by_old = !ph_baseline_has(base, PH_BASELINE_ROW, item->mark) && !is_known;
    } else {
        item->by_old = run->has_absences && !r->has_all_removals &&
                       (ph_baseline_has(base, PH_BASELINE_ROW, live_name) || is_older_credential(r, item) ||
                        (ph_baseline_has(base, PH_BASELINE_KEY, item->key) &&
                         !ph_difference_is(item, PH_RECORD_APP_PASSWORDS)));
    }
    item->by_old = item->by_old && !ph_baseline_has(&run->baseline, PH_BASELINE_APPLIED, item->mark);
    if (ph_difference_is(item, PH_RECORD_USER)) {
        judge_user(s, item);
    } else if (ph_difference_is(item, PH_ACCOUNT_ADDRESS)) {
        judge_address(s, item);
    }
}

static int compare(void *ctx, const struct ph_flat_row *old, const struct ph_flat_row *live)
{
    struct reading *r = ctx;
    struct ph_recovery_run *run = r->s->run;
    const struct ph_bytes live_name = live != NULL ? live->at[PH_ROW_NAME].bytes : PH_BYTES("");
    struct ph_difference item;
    char table[32];
    PH_TRY(decode(r->s, old, live, table, &item));
    if (old != NULL && ph_bytes_eq(item.mark, live_name)) {
        /* Both stores have made this change, or an interrupted run has applied it. */
        if (!is_of(&item, "auditLog") && !ph_baseline_has(&run->common, PH_BASELINE_ROW, item.mark) &&
            !ph_baseline_has(&run->common, PH_BASELINE_APPLIED, item.mark)) {
            ph_baseline_put(&run->recovered, PH_BASELINE_APPLIED, item.mark);
            if (is_of(&item, "user")) {
                ph_baseline_put(&run->recovered, PH_BASELINE_ACCOUNT, item.row.at[0].bytes);
            }
        }
    } else if (classify(r, &item)) {
        judge(r, &item, live_name);
        item.table = ph_arena_strdup(run->arena, ph_bytes_str(table));
        if (item.by_old || (item.by_live && item.kind != NULL)) {
            ph_array_push(&r->s->items, item);
        }
    }
    return PH_OK;
}

/* ---- Reading ---- */

/* The directory's additions and renames apply to the live store too, when it looks a user up. That gives it its own ids for them. */
static int look_up(struct ph_id user, void *ctx)
{
    struct ph_recovery_run *run = ctx;
    struct ph_recovery_account ignored;
    struct ph_user_row row = {0};
    if (ph_baseline_has(&run->baseline, PH_BASELINE_ACCOUNT, user.text) &&
        !ph_id_is_renamed(run->states, user)) {
        return PH_OK;
    }
    PH_TRY(ph_store_user_get(run->old.db, user, run->arena, &row, run->err));
    return ph_bytes_eq(row.alg, PH_DIRECTORY_ALG) ? ph_recovery_locate(run, user, &ignored) : PH_OK;
}

/* A salvage rebuilds a lost domain from the rows of its users, but those of renamed users name their first domain. */
static int list_domain(struct ph_id user, void *ctx)
{
    struct ph_comparison *s = ctx;
    const struct ph_bytes domain = ph_domain_of(ph_id_address(s->run->states, user));
    PH_LOCAL_BUF(key, SIZE_MAX);
    ph_buf_str(&key, "domains");
    ph_flat_row_put(&key, ph_text(domain));
    const struct ph_value name = ph_blob(ph_buf_view(&key));
    if (domain.len > 0) {
        ph_flat_row_put(&s->lists[OLD], name, name, ph_text_str("domains"),
                        ph_blob(ph_bytes_from(name.bytes, strlen("domains"))));
    }
    return PH_OK;
}

static void reading_fini(struct reading *r)
{
    ph_array_fini(&r->partitions);
}

int ph_comparison_read(struct ph_comparison *s)
{
    struct ph_recovery_run *run = s->run;
    PH_LOCAL(ph_flat_rows_fini) struct ph_flat_rows old = {0};
    PH_LOCAL(ph_flat_rows_fini) struct ph_flat_rows live = {0};
    if (run->recovery->scope != PH_RECOVER_NOTHING) {
        PH_TRY(ph_user_list(run->recovery->old->accounts, PH_BYTES(""), look_up, run, run->err));
    }
    PH_TRY(ph_baseline_list_rows(&run->old, true, &s->lists[OLD], run->err));
    if (run->recovery->lacks_settings) {
        PH_TRY(ph_user_list(run->recovery->old->accounts, PH_BYTES(""), list_domain, s, run->err));
    }
    PH_TRY(ph_recovery_ask(run, json_pack("{s:s}", "step", "rows"), NULL, &s->lists[LIVE], NULL));
    PH_TRY(ph_flat_rows_index(&old, ph_buf_view(&s->lists[OLD]), PH_BASELINE_ROW_TYPES, 1, run->err));
    PH_TRY(ph_flat_rows_index(&live, ph_buf_view(&s->lists[LIVE]), PH_BASELINE_ROW_TYPES, 1, run->err));
    PH_LOCAL(reading_fini)
    struct reading r = {s, .has_all_removals = ph_baseline_has(&run->common, PH_BASELINE_APPLIED,
                                                               ph_buf_view(&s->lists[OLD]))};
    for (r.kind = ph_record_kinds; r.kind < ph_record_kinds + ph_record_kind_count; r.kind++) {
        if (r.kind->partition.space != NULL &&
            (r.kind->owner == PH_OWNER_SITE || r.kind->owner == PH_OWNER_INDEX)) {
            ph_record_each_site_id(r.kind, add_partition, &r);
        }
    }
    PH_TRY(ph_flat_rows_compare(&old, &live, true, survey, &r));
    qsort(r.partitions.items, r.partitions.count, sizeof r.partitions.items[0], ph_compare_ids);
    return ph_flat_rows_compare(&old, &live, true, compare, &r);
}
