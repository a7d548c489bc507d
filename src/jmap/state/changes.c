/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A mailbox's messages with a higher MODSEQ than it had then came or changed; those that left it are in its log. What is in a
 * mailbox now and was there then already, or left one, existed. Of more changes than the client takes the oldest of some mailboxes are told, and
 * the new state says how far those have come.
 *
 * Between two such pieces others go on, so what the client was told of them is not known for sure. What he had in the last whole state is. So in
 * pieces a message that he has may be told as new again, and one that he never saw as gone; never the other way round.
 */
#include "jmap/state/changes.h"

#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "jmap/core/accounts.h"
#include "jmap/state/comparison.h"
#include "jmap/state/logged.h"
#include "mailbox/changes/places.h"
#include "mailbox/email/threads.h"
#include "mailbox/message/expunge_log.h"
#include "mailbox/tree/deleted_logs.h"
#include "store/mailbox/expunged.h"

static void add(struct ph_jmap_changes *changes, const struct ph_jmap_change *change)
{
    if (changes->count == changes->room) {
        changes->room = changes->room == 0 ? 64 : changes->room * 2;
        changes->list = ph_realloc(changes->list, changes->room * sizeof *changes->list);
    }
    changes->list[changes->count++] = *change;
}

static int by_modseq(const void *a, const void *b)
{
    const struct ph_jmap_change *left = a;
    const struct ph_jmap_change *right = b;
    return left->modseq != right->modseq ? (left->modseq < right->modseq ? -1 : 1)
           : left->rank < right->rank    ? -1
                                         : left->rank > right->rank;
}

/* Not told to the client who is at THEN. */
static bool is_behind(const struct ph_jmap_mark *then, uint64_t modseq, uint32_t rank)
{
    return modseq > then->modseq || (modseq == then->modseq && then->rank > 0 && rank > then->rank);
}

static int by_id(const void *a, const void *b)
{
    return memcmp(((const struct ph_jmap_change *)a)->id.b, ((const struct ph_jmap_change *)b)->id.b,
                  PH_UUID_BYTES);
}

/* The log tells again what may have been too late for the client's last look. Told once more each time, it would leave no room for the rest: only
 * the latest of it are kept, as many as fit. True: then all fit. */
static bool drop_repeated(struct ph_jmap_changes *changes, size_t from, const struct ph_jmap_mark *then)
{
    struct ph_jmap_change *list = changes->list;
    size_t fresh = from;
    qsort(list + from, changes->count - from, sizeof *list, by_modseq);
    while (fresh < changes->count && !is_behind(then, list[fresh].modseq, list[fresh].rank) &&
           (list[fresh].uid == 0 || list[fresh].uid < then->uid_next)) {
        fresh++;
    }
    size_t fresh_count = changes->count - fresh;
    size_t room = changes->max - from;
    size_t spare = room > fresh_count ? room - fresh_count : 0;
    size_t first = spare < fresh - from ? fresh - spare : from;
    memmove(list + from, list + first, (changes->count - first) * sizeof *list);
    changes->count -= first - from;
    return changes->count <= changes->max;
}

/* Of the mailbox's changes, which begin at FROM, as many as fit. NOW gets what it has come to. */
static void cut(struct ph_jmap_changes *changes, size_t from, const struct ph_jmap_mark *then,
                struct ph_jmap_mark *now)
{
    const struct ph_jmap_change *list = changes->list;
    size_t end = changes->max;
    while (end > from && by_modseq(&list[end - 1], &list[end]) == 0) {
        end--;
    }
    *now = *then;
    if (end > from) {
        now->modseq = list[end - 1].modseq;
        now->rank = list[end].modseq == now->modseq ? list[end - 1].rank : 0;
        for (size_t i = from; i < end; i++) {
            now->uid_next = list[i].uid >= now->uid_next ? list[i].uid + 1 : now->uid_next;
        }
    }
    changes->count = end;
    changes->has_more = true;
}

/* A message that loses \Deleted has the same rank in the log as in the roll, so that one page has both entries. */
static uint32_t rank_of(const struct ph_expunged_id *gone)
{
    return gone->hidden_modseq > 0 ? gone->first_uid : gone->place;
}

static struct ph_jmap_change change_of_gone(const struct ph_jmap_changes *changes,
                                            const struct ph_expunged_id *gone,
                                            const struct ph_jmap_mark *then)
{
    struct ph_jmap_change change = {.id = gone->id,
                                    .modseq = gone->modseq,
                                    .rank = rank_of(gone),
                                    .folder = then->folder,
                                    .existed = gone->first_uid < then->whole_uid_next,
                                    .has_moved = true};
    /* If the log repeats a row, the client may know already that the message is gone. */
    if (is_behind(then, gone->modseq, change.rank)) {
        change.surely_existed = gone->last_uid < then->whole_uid_next;
        change.first_uid = gone->first_uid;
        change.last_uid = gone->last_uid;
        change.came_back = gone->hidden_modseq > 0;
        change.hidden_in =
            change.came_back && gone->hidden_modseq <= then->whole_modseq && !changes->since.is_between
                ? then->folder
                : 0;
    }
    return change;
}

/* Adds the rows of the log of MAILBOX between THEN and NOW. PH_ELIMIT: the log does not reach back to THEN. */
static int add_gone(struct ph_jmap_changes *changes, const struct ph_uuid *mailbox,
                    const struct ph_jmap_mark *then, const struct ph_jmap_mark *now)
{
    struct ph_jmap_call *call = changes->call;
    struct ph_mailboxes *mailboxes = call->request->jmap->mailboxes;
    struct ph_expunged_id *gone;
    size_t count;
    /* The log is read after the roll, and may be ahead of it. The counters of a mailbox that was just deleted start again. */
    const bool ends_now = ph_mailboxes_caps(mailboxes)->sees_all_changes && now->modseq >= then->modseq;
    /* Of what went at once the client may have been told a part. */
    const int result = ph_expunge_log_ids(mailboxes, mailbox, then->modseq - (then->rank > 0 ? 1 : 0),
                                          &call->arena, &gone, &count, call->err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        const bool is_reported = gone[i].modseq == then->modseq && rank_of(&gone[i]) <= then->rank;
        if (!is_reported && !(ends_now && gone[i].modseq > now->modseq)) {
            const struct ph_jmap_change change = change_of_gone(changes, &gone[i], then);
            add(changes, &change);
        }
    }
    return result;
}

/* Combines those two entries, among the changes that begin at FROM. */
static void combine_undeleted(struct ph_jmap_changes *changes, size_t from)
{
    struct ph_jmap_change *list = changes->list;
    size_t kept = from;
    qsort(list + from, changes->count - from, sizeof *list, by_modseq);
    for (size_t i = from; i < changes->count; i++) {
        struct ph_jmap_change *last = kept > from ? &list[kept - 1] : NULL;
        if (last != NULL && by_modseq(last, &list[i]) == 0 && by_id(last, &list[i]) == 0) {
            const uint32_t uid = last->uid > 0 ? last->uid : list[i].uid;
            *last = last->uid > 0 ? list[i] : *last;
            last->uid = uid;
        } else {
            list[kept++] = list[i];
        }
    }
    changes->count = kept;
}

/* Cuts the changes of a mailbox, which begin at FROM, to the page. */
static void fit(struct ph_jmap_changes *changes, size_t from, const struct ph_jmap_mark *then,
                struct ph_jmap_mark *now)
{
    if (changes->count > changes->max) {
        combine_undeleted(changes, from);
    }
    if (changes->count > changes->max && !drop_repeated(changes, from, then)) {
        cut(changes, from, then, now);
    }
}

static bool is_wanted(const struct ph_jmap_changes *changes, size_t folder)
{
    return changes->only_mailbox == NULL ||
           ph_uuid_eq(changes->only_mailbox, &changes->folders->list[folder].mailbox->id);
}

static const struct ph_jmap_mark *old_mark_of(const struct ph_jmap_changes *changes, size_t folder)
{
    return ph_jmap_find_mark(&changes->since, changes->now.list[folder].folder, folder);
}

struct looking {
    struct ph_jmap_changes *changes;
    const struct ph_jmap_mark *then;
};

static void add_if_changed(const struct ph_roll_message *message, void *ctx)
{
    const struct looking *looking = ctx;
    /* The first of a mailbox may have the MODSEQ that the empty one told. */
    if (is_behind(looking->then, message->modseq, (uint32_t)message->uid) ||
        message->uid >= looking->then->uid_next) {
        add(looking->changes, &(struct ph_jmap_change){.id = message->id,
                                                       .modseq = message->modseq,
                                                       .uid = (uint32_t)message->uid,
                                                       .rank = (uint32_t)message->uid});
    }
}

static int look_into(struct ph_jmap_changes *changes, size_t index)
{
    struct ph_jmap_mark *now = &changes->now.list[index];
    const struct ph_jmap_mark *then = old_mark_of(changes, index);
    const struct ph_jmap_mark beginning = {.folder = now->folder, .uid_next = 1, .whole_uid_next = 1};
    bool is_new = then == NULL;
    then = is_new ? &beginning : then;
    now->whole_uid_next = then->whole_uid_next;
    now->whole_modseq = then->whole_modseq;
    if (changes->has_more) {
        *now = *then;
        return PH_OK;
    }
    if (then->modseq == now->modseq && then->uid_next == now->uid_next && then->rank == 0) {
        return PH_OK;
    }
    size_t from = changes->count;
    ph_roll_each_from(&changes->rolls[index], then->modseq + (then->rank == 0 ? 1 : 0), then->uid_next,
                      add_if_changed, &(struct looking){changes, then});
    int result = add_gone(changes, &changes->folders->list[index].mailbox->id, then, now);
    if (result == PH_ELIMIT && is_new) {
        /* Its log only names messages whose older copies have changed. */
        *changes->call->err = (struct ph_error){0};
        result = PH_OK;
    }
    if (result == PH_OK) {
        fit(changes, from, then, now);
    }
    return result;
}

static bool has_hash(const struct ph_uuid *mailbox, const void *ctx)
{
    return ph_jmap_folder_hash(mailbox) == *(const uint64_t *)ctx;
}

/* Adds the messages of a mailbox that no longer exists. It stays in the state until a page has reported all of them.
 * PH_ELIMIT: they are not known. */
static int look_into_deleted(struct ph_jmap_changes *changes, const struct ph_jmap_mark *then)
{
    struct ph_jmap_call *call = changes->call;
    const struct ph_jmap_request *request = call->request;
    struct ph_jmap_mark now = *then;
    struct ph_uuid mailbox;
    int result = PH_OK;
    if (!changes->has_more) {
        const size_t from = changes->count;
        now.modseq = UINT64_MAX;
        /* A state can be forged, so it does not prove that the mailbox was shared with this user. */
        result = ph_jmap_is_own_account(request)
                     ? ph_deleted_logs_find(request->jmap->mailboxes, request->owner, has_hash, &then->folder,
                                            &mailbox, call->err)
                     : PH_ENOTFOUND;
        if (result == PH_ENOTFOUND) {
            *call->err = (struct ph_error){0};
            return then->uid_next <= 1 ? PH_OK : PH_ELIMIT;
        }
        result = result == PH_OK ? add_gone(changes, &mailbox, then, &now) : result;
        fit(changes, from, then, &now);
    }
    if (changes->has_more) {
        changes->now.list[changes->now.count++] = now;
    }
    return result;
}

static int look_into_all(struct ph_jmap_changes *changes)
{
    struct ph_jmap_marks *now = &changes->now;
    const struct ph_jmap_marks existing = *now;
    int result = PH_OK;
    now->list =
        ph_arena_alloc(&changes->call->arena, (now->count + changes->since.count + 1) * sizeof *now->list);
    memcpy(now->list, existing.list, existing.count * sizeof *now->list);
    for (size_t i = 0; result == PH_OK && i < existing.count; i++) {
        result = is_wanted(changes, i) ? look_into(changes, i) : PH_OK;
    }
    for (size_t i = 0; result == PH_OK && changes->only_mailbox == NULL && i < changes->since.count; i++) {
        if (ph_jmap_find_mark(&existing, changes->since.list[i].folder, i) == NULL) {
            result = look_into_deleted(changes, &changes->since.list[i]);
        }
    }
    return result == PH_ELIMIT
               ? ph_jmap_refuse(changes->call, "cannotCalculateChanges", "the state is too old")
               : result;
}

/* Merges COUNT changes of one message. */
static struct ph_jmap_change merge(const struct ph_jmap_change *list, size_t count)
{
    struct ph_jmap_change merged = {.id = list->id};
    for (size_t i = 0; i < count; i++) {
        merged.hidden_in = list[i].hidden_in != 0 ? list[i].hidden_in : merged.hidden_in;
    }
    for (size_t i = 0; i < count; i++) {
        const struct ph_jmap_change *one = &list[i];
        merged.existed |= one->existed && one->folder != merged.hidden_in;
        merged.surely_existed |= one->surely_existed && one->folder != merged.hidden_in;
        merged.has_moved |= one->has_moved;
        merged.came_back |= one->came_back;
        if (one->last_uid > 0) {
            /* A log row without a trailer shows the loss of \Deleted like an expunge, so one UID can leave twice. */
            merged.came_back |= merged.folder == one->folder && merged.first_uid <= one->last_uid &&
                                one->first_uid <= merged.last_uid;
            merged.folder = one->folder;
            merged.first_uid = one->first_uid;
            merged.last_uid = one->last_uid;
        }
    }
    return merged;
}

/* Each message once. */
static void join(struct ph_jmap_changes *changes)
{
    size_t kept = 0;
    if (changes->count == 0) {
        return;
    }
    qsort(changes->list, changes->count, sizeof *changes->list, by_id);
    for (size_t first = 0, end = 0; first < changes->count; first = end) {
        while (end < changes->count && by_id(&changes->list[first], &changes->list[end]) == 0) {
            end++;
        }
        changes->list[kept++] = merge(changes->list + first, end - first);
    }
    changes->count = kept;
}

struct copies {
    ph_jmap_copy_each *each;
    void *ctx;
    size_t folder;
};

static void report_copy(const struct ph_roll_message *copy, void *ctx)
{
    const struct copies *copies = ctx;
    copies->each(copy, copies->folder, copies->ctx);
}

void ph_jmap_changes_each_copy(const struct ph_jmap_changes *changes, struct ph_uuid *ids, size_t count,
                               ph_jmap_copy_each *each, void *ctx)
{
    struct copies copies = {each, ctx, 0};
    qsort(ids, count, sizeof *ids, ph_compare_ids);
    for (; count > 0 && copies.folder < changes->folders->count; copies.folder++) {
        if (is_wanted(changes, copies.folder)) {
            ph_roll_each_of(&changes->rolls[copies.folder], ids, count, report_copy, &copies);
        }
    }
}

/* Refines the change of a message by a COPY that it has now. */
static void judge_copy(const struct ph_roll_message *copy, size_t index, void *ctx)
{
    const struct ph_jmap_changes *changes = ctx;
    struct ph_jmap_change *change = ph_jmap_changes_of(changes, &copy->id);
    const struct ph_jmap_mark *then = old_mark_of(changes, index);
    const uint64_t folder = changes->now.list[index].folder;
    const bool is_visible = ph_jmap_is_visible(copy);
    const bool is_old = then != NULL && copy->uid < then->whole_uid_next;
    const bool is_unchanged = is_old && copy->modseq <= then->whole_modseq;
    const bool existed = is_unchanged ? is_visible : is_old && change->hidden_in != folder;
    change->came_back |=
        change->folder == folder && copy->uid >= change->first_uid && copy->uid <= change->last_uid;
    change->exists |= is_visible;
    change->has_new_copy |= !is_old;
    change->has_moved |= !is_old || (!is_visible && !is_unchanged);
    change->has_stayed |= is_unchanged && is_visible;
    change->existed |= existed;
    change->surely_existed |= existed;
}

/* Whether they exist, and did, by all that is there now. */
static void judge(struct ph_jmap_changes *changes)
{
    struct ph_uuid *ids = ph_arena_alloc(&changes->call->arena, (changes->count + 1) * sizeof *ids);
    for (size_t i = 0; i < changes->count; i++) {
        ids[i] = changes->list[i].id;
    }
    ph_jmap_changes_each_copy(changes, ids, changes->count, judge_copy, changes);
}

/* Widens the changes by what the logs leave open. An old copy may have been marked \Deleted at the old state. The message is then
 * new to the client if it has lost that flag, or if it has entered the one mailbox again. */
static void allow_for_doubts(struct ph_jmap_changes *changes)
{
    for (size_t i = 0; i < changes->count; i++) {
        struct ph_jmap_change *change = &changes->list[i];
        const bool is_back = change->came_back || (changes->only_mailbox != NULL && change->has_new_copy);
        change->surely_existed &= change->has_stayed || !is_back || !change->exists;
        change->is_assumed = changes->since.is_between && !change->existed;
        change->existed |= change->is_assumed;
    }
}

/* Changes in pieces may tell of a message's new mailbox before that which it left, or after: then it looks new, and only the log of the other knows
 * better. */
static int recognise_moved(struct ph_jmap_changes *changes)
{
    struct ph_jmap_call *call = changes->call;
    const struct ph_jmap_folders *folders = changes->folders;
    bool has_new = false;
    int result = PH_OK;
    for (size_t i = 0; i < changes->count; i++) {
        has_new |= changes->list[i].exists && !changes->list[i].surely_existed;
    }
    for (size_t i = 0; has_new && result == PH_OK && i < folders->count; i++) {
        const struct ph_uuid *mailbox = &folders->list[i].mailbox->id;
        const struct ph_jmap_mark *then = old_mark_of(changes, i);
        struct ph_error ignored = {0}; /* what the log has is enough */
        struct ph_expunged_id *gone = NULL;
        size_t count = 0;
        if (then != NULL) {
            result = ph_expunge_log_ids(call->request->jmap->mailboxes, mailbox, then->whole_modseq,
                                        &call->arena, &gone, &count, &ignored);
            result = result == PH_ELIMIT ? PH_OK : result;
        }
        for (size_t at = 0; at < count; at++) {
            struct ph_jmap_change *change = ph_jmap_changes_of(changes, &gone[at].id);
            if (change != NULL && gone[at].last_uid < then->whole_uid_next) {
                change->existed = true;
                change->surely_existed = true;
            }
        }
        if (result != PH_OK) {
            *call->err = ignored;
        }
    }
    return result;
}

static int check_since(struct ph_jmap_changes *changes, const char *since)
{
    struct ph_jmap_call *call = changes->call;
    if (!ph_jmap_parse_marks(since, &call->arena, &changes->since)) {
        return ph_jmap_refuse(call, "cannotCalculateChanges",
                              "sinceState is not a valid state for this account");
    }
    if (changes->since.epoch != changes->now.epoch ||
        changes->since.day + PH_EXPUNGED_DAYS - 1 < changes->now.day) {
        return ph_jmap_refuse(call, "cannotCalculateChanges", "the state is too old");
    }
    return PH_OK;
}

static void add_different(void *ctx, const struct ph_uuid *id, enum ph_jmap_difference difference)
{
    bool is_new = difference == PH_JMAP_IS_NEW || difference == PH_JMAP_IS_LATER;
    add(ctx, &(struct ph_jmap_change){.id = *id,
                                      .existed = !is_new,
                                      .surely_existed = !is_new,
                                      .exists = difference != PH_JMAP_IS_GONE,
                                      .has_moved = true,
                                      .is_later = difference == PH_JMAP_IS_LATER});
}

/* Where nothing is written down of what goes. */
static int find_by_comparison(struct ph_jmap_changes *changes, const char *since)
{
    int result = ph_jmap_compare(changes->call, changes->mail, since, changes->max, add_different, changes,
                                 &changes->state);
    changes->has_more = result == PH_OK && changes->state != ph_jmap_contents_state(changes->mail);
    return result;
}

static int find_by_log(struct ph_jmap_changes *changes, const char *since)
{
    int result = check_since(changes, since);
    result = result == PH_OK ? look_into_all(changes) : result;
    if (result == PH_OK && changes->has_more && changes->count == 0) {
        result = ph_jmap_refuse(changes->call, "cannotCalculateChanges",
                                "a single state change exceeds maxChanges");
    }
    if (result == PH_OK) {
        join(changes);
        if (!changes->wants_only_ids) {
            judge(changes);
        }
        changes->now.is_between = changes->has_more;
        /* Of mailboxes that no piece has come to yet the log has to reach back as far as before. */
        changes->now.day = changes->has_more ? changes->since.day : changes->now.day;
        changes->state = ph_jmap_format_marks(&changes->now, &changes->call->arena);
    }
    if (result == PH_OK && (changes->has_more || changes->since.is_between)) {
        result = recognise_moved(changes);
    }
    if (result == PH_OK) {
        allow_for_doubts(changes);
    }
    return result;
}

/* Uses the request's copy of the rolls if it has one, so that the changes agree with what the call has read. */
static int read_rolls(struct ph_jmap_changes *changes)
{
    struct ph_jmap_call *call = changes->call;
    struct ph_jmap_request *request = call->request;
    if (request->mail != NULL || !ph_mailboxes_caps(request->jmap->mailboxes)->sees_all_changes) {
        PH_TRY(ph_jmap_read_mail(call, &changes->mail));
        changes->folders = changes->mail->folders;
        changes->rolls = changes->mail->rolls;
        return PH_OK;
    }
    PH_TRY(ph_jmap_read_folders(call, &changes->folders));
    changes->held_count = changes->folders->count;
    changes->rolls = ph_arena_zalloc(&call->arena, (changes->held_count + 1) * sizeof *changes->rolls);
    return ph_rolls_hold(request->jmap->mailboxes, &request->access, changes->folders->mailboxes,
                         changes->held_count, changes->rolls, call->err);
}

static int find_in_mail(struct ph_jmap_changes *changes, const char *since)
{
    struct ph_jmap_call *call = changes->call;
    PH_TRY(read_rolls(changes));
    PH_TRY(ph_jmap_read_marks_of(call, changes->rolls, &changes->now));
    return ph_jmap_has_log(call->request->jmap) ? find_by_log(changes, since)
                                                : find_by_comparison(changes, since);
}

int ph_jmap_changes_find(struct ph_jmap_changes *changes, const char *since)
{
    if (ph_jmap_is_logged_state(since)) {
        return ph_jmap_find_logged_changes(changes, since);
    }
    const int result = find_in_mail(changes, since);
    /* A client with a state from before the change log continues in the log. */
    return result == PH_OK && !changes->has_more && changes->call->request->position != NULL
               ? ph_jmap_logged_state(changes->call, &changes->state)
               : result;
}

struct ph_jmap_change *ph_jmap_changes_of(const struct ph_jmap_changes *changes, const struct ph_uuid *id)
{
    const struct ph_jmap_change key = {.id = *id};
    return changes->count == 0 ? NULL
                               : bsearch(&key, changes->list, changes->count, sizeof *changes->list, by_id);
}

void ph_jmap_changes_add_doubtful(struct ph_jmap_changes *changes, const struct ph_uuid *ids, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        add(changes,
            &(struct ph_jmap_change){.id = ids[i], .existed = true, .exists = true, .has_moved = true});
    }
    if (count > 0) {
        qsort(changes->list, changes->count, sizeof *changes->list, by_id);
    }
}

static void take_thread(size_t index, const struct ph_message_row *row, bool is_visible, void *ctx)
{
    struct ph_jmap_change *change = ph_jmap_changes_of(ctx, &row->message_id);
    (void)index;
    (void)is_visible;
    change->has_thread |= ph_thread_of_row(row, &change->thread);
}

/* Takes threads from the cache. Returns the messages that are still without one, in OUT_IDS. */
static size_t recall_threads(struct ph_jmap_changes *changes, struct ph_uuid *out_ids)
{
    const struct ph_jmap_request *request = changes->call->request;
    size_t count = 0;
    for (size_t i = 0; i < changes->count; i++) {
        struct ph_jmap_change *change = &changes->list[i];
        if (change->has_thread) {
            /* A second expunge of the same message is logged without its thread. */
            ph_thread_learn(request->jmap->mailboxes, request->owner, &change->id, &change->thread);
        } else if (ph_thread_recall(request->jmap->mailboxes, request->owner, &change->id, &change->thread)) {
            change->has_thread = true;
        } else {
            out_ids[count++] = change->id;
        }
    }
    return count;
}

int ph_jmap_changes_read_threads(struct ph_jmap_changes *changes)
{
    struct ph_jmap_call *call = changes->call;
    struct ph_uuid *ids = ph_arena_alloc(&call->arena, (changes->count + 1) * sizeof *ids);
    const size_t count = recall_threads(changes, ids);
    if (count == 0 || (changes->is_logged && changes->wants_threads)) {
        return PH_OK;
    }
    const int result = ph_message_places_read(call->request->jmap->mailboxes, ids, count, false, take_thread,
                                              changes, call->err);
    (void)recall_threads(changes, ids); /* of messages that were expunged in the meantime */
    return result;
}

bool ph_jmap_changes_knew(const struct ph_jmap_changes *changes, size_t folder,
                          const struct ph_roll_message *copy)
{
    const struct ph_jmap_change *change = ph_jmap_changes_of(changes, &copy->id);
    if (change != NULL || !ph_jmap_has_log(changes->call->request->jmap)) {
        return change == NULL || change->surely_existed;
    }
    const struct ph_jmap_mark *then = old_mark_of(changes, folder);
    return then != NULL && copy->uid < then->whole_uid_next;
}

/* ---- Asking and answering ---- */

int ph_jmap_changes_begin(struct ph_jmap_call *call, struct ph_jmap_changes *out_changes,
                          const char **out_since)
{
    json_int_t max = PH_JMAP_CHANGES_MAX;
    *out_changes = (struct ph_jmap_changes){.call = call, .is_whole_method = true};
    int result = ph_jmap_string(call, "sinceState", out_since);
    if (result == PH_OK) {
        result = ph_jmap_int(call, "maxChanges", 1, PH_JMAP_CHANGES_MAX, &max);
    }
    if (result == PH_OK && *out_since == NULL) {
        result = ph_jmap_refuse(call, "invalidArguments", "sinceState is missing");
    }
    out_changes->max = max < PH_JMAP_CHANGES_MAX ? (size_t)max : PH_JMAP_CHANGES_MAX;
    return result;
}

void ph_jmap_changes_answer(const struct ph_jmap_changes *changes, const char *since, json_t *created,
                            json_t *updated, json_t *destroyed)
{
    json_t *answer = changes->call->answer;
    json_object_set_new(answer, "oldState", json_string_nocheck(since)); /* the parser has checked it */
    json_object_set_new(answer, "newState", json_string_nocheck(changes->state));
    json_object_set_new(answer, "hasMoreChanges", json_boolean(changes->has_more));
    json_object_set_new(answer, "created", created);
    json_object_set_new(answer, "updated", updated);
    json_object_set_new(answer, "destroyed", destroyed);
}

void ph_jmap_changes_fini(struct ph_jmap_changes *changes)
{
    ph_rolls_release(changes->rolls, changes->held_count);
    changes->held_count = 0;
    free(changes->list);
    changes->list = NULL;
    changes->count = 0;
}
