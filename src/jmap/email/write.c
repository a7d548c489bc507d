/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/email/write.h"

#include <stdlib.h>

#include "base/local.h"
#include "base/rfc3339.h"
#include "jmap/core/budget.h"
#include "jmap/email/append.h"
#include "jmap/email/email.h"
#include "jmap/email/mail.h"
#include "mailbox/acl/rights.h"
#include "mailbox/message/copy.h"
#include "mailbox/message/flag_words.h"
#include "mailbox/message/unfinished.h"

static int refuse_keywords(struct ph_jmap_refusal *refusal, int result)
{
    return result == PH_ELIMIT ? ph_jmap_refusal_add(refusal, "tooManyKeywords", "keywords",
                                                     "too many keywords for one message")
                               : ph_jmap_refuse_property(refusal, "keywords", "invalid keyword");
}

static bool is_among(const struct ph_mailbox *mailbox, const struct ph_mailbox *const *list, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (ph_uuid_eq(&list[i]->id, &mailbox->id)) {
            return true;
        }
    }
    return false;
}

/* NULL: there is none. */
static const struct ph_mailbox *find_mailbox(struct ph_jmap_call *call, const struct ph_jmap_folders *folders,
                                             const char *id)
{
    const char *real = ph_jmap_real_id(call, id);
    const struct ph_jmap_folder *folder = real == NULL ? NULL : ph_jmap_find_folder(folders, real);
    return folder == NULL ? NULL : folder->mailbox;
}

static bool has_rights(const struct ph_jmap_folders *folders, const struct ph_mailbox *mailbox,
                       unsigned rights)
{
    return (ph_jmap_folder_of(folders, mailbox)->rights & rights) == rights;
}

/* ---- New messages ---- */

static int take_names(struct ph_jmap_call *call, json_t *ids, struct ph_jmap_placing *out_placing,
                      struct ph_jmap_refusal *out_refusal)
{
    const struct ph_jmap_folders *folders;
    const char *id;
    json_t *is_set;
    int result = ph_jmap_read_folders(call, &folders);
    if (result != PH_OK) {
        return result;
    }
    if (json_object_size(ids) == 0) {
        return ph_jmap_refuse_property(out_refusal, "mailboxIds",
                                       "a message must be in at least one mailbox");
    }
    out_placing->names = ph_arena_alloc(&call->arena, json_object_size(ids) * sizeof *out_placing->names);
    json_object_foreach(ids, id, is_set)
    {
        const struct ph_mailbox *mailbox = find_mailbox(call, folders, id);
        if (mailbox == NULL || !json_is_true(is_set)) {
            return ph_jmap_refuse_property(out_refusal, "mailboxIds", "no such mailbox");
        }
        if (!has_rights(folders, mailbox, PH_RIGHT_INSERT)) {
            return ph_jmap_refusal_add(out_refusal, "forbidden", "mailboxIds",
                                       "no right to add messages to one of the mailboxes");
        }
        /* "#id" and the id that it stands for may both be there. */
        size_t i = 0;
        while (i < out_placing->name_count && !ph_bytes_eq(out_placing->names[i], mailbox->name)) {
            i++;
        }
        if (i == out_placing->name_count) {
            out_placing->names[out_placing->name_count++] = ph_arena_bytes(&call->arena, mailbox->name);
        }
    }
    return PH_OK;
}

int ph_jmap_take_placing(struct ph_jmap_call *call, const json_t *record, struct ph_jmap_placing *out_placing,
                         struct ph_jmap_refusal *out_refusal)
{
    const json_t *received = json_object_get(record, "receivedAt");
    *out_placing = (struct ph_jmap_placing){0};
    int result = take_names(call, json_object_get(record, "mailboxIds"), out_placing, out_refusal);
    if (ph_jmap_refusal_defer(out_refusal, result) != PH_OK) {
        return result;
    }
    result = ph_jmap_take_keywords(json_object_get(record, "keywords"), &call->arena, &out_placing->flags,
                                   &out_placing->keywords);
    if (result != PH_OK) {
        (void)refuse_keywords(out_refusal, result);
    }
    out_placing->has_received = received != NULL && !json_is_null(received);
    if (out_placing->has_received &&
        (!json_is_string(received) ||
         !ph_rfc3339_parse(json_string_value(received), &out_placing->received_ms, NULL))) {
        return ph_jmap_refuse_property(out_refusal, "receivedAt", "invalid date");
    }
    return ph_jmap_refusal_check(out_refusal, PH_OK);
}

int ph_jmap_place(struct ph_jmap_call *call, const struct ph_jmap_placing *placing, struct ph_spool *content,
                  struct ph_uuid *out_id)
{
    const struct ph_jmap_append append = {
        .content = content,
        .user = call->request->owner,
        .names = placing->names,
        .name_count = placing->name_count,
        .flags = placing->flags,
        .keywords = placing->keywords,
        .has_received = placing->has_received,
        .received_ms = placing->received_ms,
    };
    int result = ph_jmap_append(call, &append, out_id);
    ph_jmap_forget_mail(call->request);
    return result;
}

/* ---- Patches ---- */

/* Of "keywords/$seen": true, or null; some programs say false. */
static bool is_given(const json_t *value)
{
    return json_is_boolean(value) || json_is_null(value);
}

struct keyword_patch {
    struct ph_buf added; /* separated by blanks */
    struct ph_buf removed;
};

static int take_keyword(const char *keyword, const json_t *value, struct ph_jmap_change *change,
                        struct keyword_patch *patch, struct ph_jmap_refusal *refusal)
{
    unsigned flag = ph_jmap_keyword_flag(keyword);
    bool is_added = json_is_true(value);
    struct ph_buf *words = is_added ? &patch->added : &patch->removed;
    if (!ph_jmap_is_keyword(keyword) || !is_given(value)) {
        return refuse_keywords(refusal, PH_EINVALID);
    }
    if (flag != 0) {
        change->added_flags |= is_added ? flag : 0;
        change->removed_flags |= is_added ? 0 : flag;
    } else {
        ph_buf_str(words, words->len == 0 ? "" : " ");
        ph_buf_str(words, keyword);
    }
    return words->has_overflowed ? refuse_keywords(refusal, PH_ELIMIT) : PH_OK;
}

static int take_mailbox(struct ph_jmap_call *call, const struct ph_jmap_folders *folders, const char *id,
                        const json_t *value, struct ph_jmap_change *change, struct ph_jmap_refusal *refusal)
{
    const struct ph_mailbox *mailbox = find_mailbox(call, folders, id);
    if (mailbox == NULL || !is_given(value)) {
        return ph_jmap_refuse_property(refusal, "mailboxIds", "no such mailbox");
    }
    if (json_is_true(value)) {
        /* "#id" and the id that it stands for may both be there. */
        change->added[change->added_count] = mailbox;
        change->added_count += is_among(mailbox, change->added, change->added_count) ? 0 : 1;
    } else {
        change->removed[change->removed_count++] = mailbox;
    }
    return PH_OK;
}

/* What cannot be changed may stand there as it is. */
static int check_same(struct ph_jmap_call *call, const char *name, const json_t *value,
                      struct ph_email *emails, size_t count, struct ph_jmap_refusal *refusal)
{
    bool is_same = true;
    for (size_t i = 0; is_same && i < count; i++) {
        is_same = ph_jmap_email_has_value(call, &emails[i], name, value);
    }
    return is_same ? PH_OK : ph_jmap_refuse_property(refusal, name, "this property is immutable");
}

static int take_set(struct ph_jmap_call *call, const struct ph_jmap_folders *folders, const json_t *ids,
                    struct ph_jmap_change *change, struct ph_jmap_refusal *refusal)
{
    const char *id;
    json_t *is_set;
    int result =
        json_is_object(ids) ? PH_OK : ph_jmap_refuse_property(refusal, "mailboxIds", "expected an object");
    change->replaces_mailboxes = true;
    json_object_foreach((json_t *)(uintptr_t)ids, id, is_set)
    {
        if (result == PH_OK) {
            result = json_is_true(is_set) ? take_mailbox(call, folders, id, is_set, change, refusal)
                                          : ph_jmap_refuse_property(refusal, "mailboxIds", "expected true");
        }
    }
    return result;
}

int ph_jmap_take_change(struct ph_jmap_call *call, const json_t *patch, struct ph_email *emails, size_t count,
                        struct ph_jmap_change *out_change, struct ph_jmap_refusal *out_refusal)
{
    const struct ph_jmap_folders *folders;
    const char *name;
    json_t *value;
    struct ph_jmap_change *change = out_change;
    enum { WORDS_BYTES = PH_JMAP_KEYWORDS_MAX * (PH_JMAP_KEYWORD_BYTES_MAX + 1) };
    struct keyword_patch keywords = {PH_BUF(WORDS_BYTES), PH_BUF(WORDS_BYTES)};
    *change = (struct ph_jmap_change){0};
    int result = ph_jmap_read_folders(call, &folders);
    size_t room = json_object_size(patch) + json_object_size(json_object_get(patch, "mailboxIds")) + 1;
    change->added = ph_arena_alloc(&call->arena, room * sizeof *change->added);
    change->removed = ph_arena_alloc(&call->arena, room * sizeof *change->removed);
    json_object_foreach((json_t *)(uintptr_t)patch, name, value)
    {
        if (result != PH_OK) {
            break;
        }
        const char *slash = strchr(name, '/');
        char *key = ph_jmap_unescape(ph_bytes_str(slash == NULL ? "" : slash + 1));
        if (ph_jmap_is_late(call->request)) {
            (void)ph_jmap_refuse_late(out_refusal);
            free(key);
            break;
        }
        if (slash != NULL && strchr(slash + 1, '/') != NULL) {
            result =
                ph_jmap_refusal_add(out_refusal, "invalidPatch", name, "the patch path is nested too deeply");
        } else if (strcmp(name, "keywords") == 0) {
            change->replaces_keywords = true;
            result = ph_jmap_take_keywords(json_is_null(value) ? NULL : value, &call->arena,
                                           &change->added_flags, &change->added_keywords);
            result = result == PH_OK ? PH_OK : refuse_keywords(out_refusal, result);
        } else if (strcmp(name, "mailboxIds") == 0) {
            result = take_set(call, folders, value, change, out_refusal);
        } else if (strncmp(name, "keywords/", 9) == 0) {
            result = take_keyword(key, value, change, &keywords, out_refusal);
        } else if (strncmp(name, "mailboxIds/", 11) == 0) {
            result = take_mailbox(call, folders, key, value, change, out_refusal);
        } else {
            result = check_same(call, name, value, emails, count, out_refusal);
        }
        result = ph_jmap_refusal_defer(out_refusal, result);
        free(key);
    }
    result = ph_jmap_refusal_check(out_refusal, result);
    if (!change->replaces_keywords) {
        change->added_keywords = ph_arena_bytes(&call->arena, ph_buf_view(&keywords.added));
        change->removed_keywords = ph_arena_bytes(&call->arena, ph_buf_view(&keywords.removed));
    }
    ph_buf_fini(&keywords.added);
    ph_buf_fini(&keywords.removed);
    return result;
}

/* ---- Doing it ---- */

static bool is_in(const struct ph_email *email, const struct ph_mailbox *mailbox)
{
    return is_among(mailbox, email->mailboxes, email->mailbox_count);
}

/* Whether the message is to be in MAILBOX afterwards. */
static bool stays_in(const struct ph_jmap_change *change, const struct ph_mailbox *mailbox)
{
    return change->replaces_mailboxes ? is_among(mailbox, change->added, change->added_count)
                                      : !is_among(mailbox, change->removed, change->removed_count);
}

static unsigned rights_for_keywords(const struct ph_jmap_change *change)
{
    unsigned flags = change->added_flags | change->removed_flags;
    bool has_others = (flags & ~(unsigned)PH_FLAG_SEEN) != 0 || change->added_keywords.len > 0 ||
                      change->removed_keywords.len > 0;
    return change->replaces_keywords
               ? PH_RIGHT_SEEN | PH_RIGHT_WRITE
               : ((flags & PH_FLAG_SEEN) != 0 ? PH_RIGHT_SEEN : 0U) | (has_others ? PH_RIGHT_WRITE : 0U);
}

bool ph_jmap_may_change(const struct ph_jmap_folders *folders, const struct ph_jmap_change *change,
                        const struct ph_email *email)
{
    unsigned for_keywords = change == NULL ? 0 : rights_for_keywords(change);
    bool may = true;
    for (unsigned i = 0; i < email->mailbox_count; i++) {
        bool stays = change != NULL && stays_in(change, email->mailboxes[i]);
        may &=
            has_rights(folders, email->mailboxes[i], for_keywords | (stays ? 0 : PH_JMAP_RIGHTS_TO_REMOVE));
    }
    for (size_t i = 0; change != NULL && i < change->added_count; i++) {
        may &= is_in(email, change->added[i]) || has_rights(folders, change->added[i], PH_RIGHT_INSERT);
    }
    return may;
}

static int set_keywords(struct ph_jmap_call *call, const struct ph_jmap_change *change,
                        const struct ph_mailbox *mailbox, const struct ph_uuid *ids, size_t count)
{
    struct ph_mailboxes *mailboxes = call->request->jmap->mailboxes;
    const struct ph_access *access = &call->request->access;
    size_t found;
    int result = PH_OK;
    if (change->replaces_keywords) {
        return ph_message_set_flags(mailboxes, access, mailbox, ids, count, PH_FLAGS_REPLACE,
                                    change->added_flags, change->added_keywords, &found, call->err);
    }
    if (change->removed_flags != 0 || change->removed_keywords.len > 0) {
        result = ph_message_set_flags(mailboxes, access, mailbox, ids, count, PH_FLAGS_REMOVE,
                                      change->removed_flags, change->removed_keywords, &found, call->err);
    }
    if (result == PH_OK && (change->added_flags != 0 || change->added_keywords.len > 0)) {
        result = ph_message_set_flags(mailboxes, access, mailbox, ids, count, PH_FLAGS_ADD,
                                      change->added_flags, change->added_keywords, &found, call->err);
    }
    return result;
}

static int expunge(struct ph_jmap_call *call, const struct ph_mailbox *mailbox, const struct ph_uuid *ids,
                   size_t count)
{
    struct ph_mailboxes *mailboxes = call->request->jmap->mailboxes;
    struct ph_plan plan;
    size_t found;
    ph_plan_init(&plan, &call->arena);
    int result =
        ph_message_expunge(mailboxes, &call->request->access, mailbox, ids, count, &plan, &found, call->err);
    return result == PH_OK && plan.count > 0 ? ph_db_apply(ph_mailboxes_db(mailboxes), &plan, call->err)
                                             : result;
}

/* Those of EMAILS that are in MAILBOX and that TAKES wants. */
static size_t pick(const struct ph_email *emails, size_t count, const struct ph_mailbox *mailbox,
                   bool (*takes)(const struct ph_email *email, const void *ctx), const void *ctx,
                   struct ph_uuid *out_ids)
{
    size_t picked = 0;
    for (size_t i = 0; i < count; i++) {
        if (is_in(&emails[i], mailbox) && (takes == NULL || takes(&emails[i], ctx))) {
            out_ids[picked++] = emails[i].id;
        }
    }
    return picked;
}

/* It comes from the first of its mailboxes, and is to be in another that it is not in. */
struct way {
    const struct ph_mailbox *from;
    const struct ph_mailbox *to;
};

struct leaving {
    const struct ph_jmap_change *change;
    struct way way;
};

static bool goes(const struct ph_email *email, const void *ctx)
{
    const struct way *way = ctx;
    return email->mailboxes[0] == way->from && !is_in(email, way->to);
}

/* Where it is to be afterwards and was before. NULL: it only comes there. */
static const struct ph_mailbox *staying(const struct ph_jmap_change *change, const struct ph_email *email)
{
    for (unsigned i = 0; i < email->mailbox_count; i++) {
        if (stays_in(change, email->mailboxes[i])) {
            return email->mailboxes[i];
        }
    }
    return change->added_count > 0 ? change->added[change->added_count - 1] : NULL;
}

/* By change_mailboxes, which moves from the first. */
static bool has_left(const struct ph_jmap_change *change, const struct ph_email *email,
                     const struct ph_mailbox *from)
{
    return change->added_count > 0 && from == email->mailboxes[0] &&
           !is_in(email, change->added[change->added_count - 1]);
}

static bool leaves(const struct ph_email *email, const void *ctx)
{
    const struct leaving *leaving = ctx;
    return staying(leaving->change, email) == leaving->way.to &&
           !has_left(leaving->change, email, leaving->way.from);
}

/* By moves to where it is: whoever takes it from there at this moment must not make this the last place that it had. */
static int leave_mailboxes(struct ph_jmap_call *call, const struct ph_jmap_change *change,
                           const struct ph_email *emails, size_t count, const struct ph_jmap_folders *folders,
                           struct ph_uuid *ids)
{
    int result = PH_OK;
    for (size_t from = 0; from < folders->count; from++) {
        const struct ph_mailbox *mailbox = &folders->mailboxes[from];
        bool has_some = !stays_in(change, mailbox) && pick(emails, count, mailbox, NULL, NULL, ids) > 0;
        for (size_t to = 0; has_some && result == PH_OK && to < folders->count; to++) {
            const struct leaving leaving = {change, {mailbox, &folders->mailboxes[to]}};
            size_t going = pick(emails, count, mailbox, leaves, &leaving, ids);
            size_t moved;
            if (going > 0) {
                /* Whoever may put nothing there takes it out here. */
                result = has_rights(folders, leaving.way.to, PH_RIGHT_INSERT)
                             ? ph_message_move(call->request->jmap->mailboxes, &call->request->access,
                                               mailbox, ids, going, leaving.way.to, &moved, call->err)
                             : expunge(call, mailbox, ids, going);
            }
        }
    }
    return result;
}

static bool is_in_all_added(const struct ph_jmap_change *change, const struct ph_email *email)
{
    bool is_in_all = true;
    for (size_t i = 0; is_in_all && i < change->added_count; i++) {
        is_in_all = is_in(email, change->added[i]);
    }
    return is_in_all;
}

int ph_jmap_catch_up(struct ph_jmap_call *call, const struct ph_jmap_change *change, struct ph_email *emails,
                     size_t count)
{
    bool has_caught_up = false;
    for (size_t at = 0; at < change->removed_count + change->added_count; at++) {
        const bool is_removed = at < change->removed_count;
        const struct ph_mailbox *mailbox =
            is_removed ? change->removed[at] : change->added[at - change->removed_count];
        struct ph_news_item *items = ph_arena_alloc(&call->arena, (count + 1) * sizeof *items);
        struct ph_unfinished write = {mailbox->id, items};
        for (size_t i = 0; i < count; i++) {
            if (is_removed ? !is_in(&emails[i], mailbox) : is_in_all_added(change, &emails[i])) {
                items[write.count++] = (struct ph_news_item){emails[i].id};
            }
        }
        has_caught_up |= ph_unfinished_catch_up(call->request->jmap->mailboxes, &write);
    }
    if (!has_caught_up) {
        return PH_OK;
    }
    struct ph_uuid *ids = ph_arena_alloc(&call->arena, count * sizeof *ids);
    struct ph_email *fresh = NULL;
    for (size_t i = 0; i < count; i++) {
        ids[i] = emails[i].id;
    }
    const int result = ph_jmap_read_emails(call, ids, count, &fresh);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        emails[i] = fresh[i].mailbox_count > 0 ? fresh[i] : emails[i];
    }
    return result;
}

/* Copies or moves the EMAILS that go along WAY, and sets OUT_MISSED for those that have left its source since they were read. */
static int transfer(struct ph_jmap_call *call, const struct way *way, bool is_move,
                    const struct ph_email *emails, size_t count, struct ph_uuid *ids, bool *out_missed)
{
    const size_t going = pick(emails, count, way->from, goes, way, ids);
    if (going == 0) {
        return PH_OK;
    }
    bool *missed = ph_arena_alloc(&call->arena, going * sizeof *missed);
    PH_TRY(ph_message_copy_or_move(call->request->jmap->mailboxes, &call->request->access, way->from, ids,
                                   going, way->to, is_move, missed, call->err));
    for (size_t i = 0, next = 0; i < count && next < going; i++) {
        if (ph_uuid_eq(&emails[i].id, &ids[next])) {
            out_missed[i] |= missed[next++];
        }
    }
    return PH_OK;
}

static int change_mailboxes(struct ph_jmap_call *call, const struct ph_jmap_change *change,
                            const struct ph_email *emails, size_t count,
                            const struct ph_jmap_folders *folders, struct ph_uuid *ids, bool *out_missed)
{
    int result = PH_OK;
    for (size_t from = 0; from < folders->count; from++) {
        bool has_some = pick(emails, count, &folders->mailboxes[from], NULL, NULL, ids) > 0;
        for (size_t to = 0; has_some && result == PH_OK && to < change->added_count; to++) {
            const struct way way = {&folders->mailboxes[from], change->added[to]};
            /* A move of the last keeps the message in one place at every moment that others see. */
            bool is_move = to + 1 == change->added_count && !stays_in(change, way.from);
            result = transfer(call, &way, is_move, emails, count, ids, out_missed);
        }
    }
    return result == PH_OK ? leave_mailboxes(call, change, emails, count, folders, ids) : result;
}

static bool leaves_a_mailbox(const struct ph_jmap_change *change, const struct ph_email *email)
{
    bool leaves_one = false;
    for (unsigned i = 0; i < email->mailbox_count; i++) {
        leaves_one |= !stays_in(change, email->mailboxes[i]);
    }
    return leaves_one;
}

/* Returns the keywords of EMAIL, without those that CHANGE removes. */
static struct ph_bytes remaining_keywords(struct ph_jmap_call *call, const struct ph_jmap_change *change,
                                          const struct ph_email *email)
{
    struct ph_flag_change without;
    ph_flag_change_find(&call->arena, PH_FLAGS_REMOVE, 0, change->removed_keywords, PH_RIGHTS_ALL, 0,
                        email->keywords, &without);
    return without.keywords;
}

/*
 * An Email's keywords are merged from its copies (mailbox/email/email_flags.h), so they would change when a copy goes. This first
 * writes them to the copies that stay, and to the one that new copies are made from. No step of it changes the merged keywords.
 */
static int preserve_keywords(struct ph_jmap_call *call, const struct ph_jmap_change *change,
                             const struct ph_email *email, const struct ph_jmap_folders *folders)
{
    if (change->replaces_keywords || !email->has_mixed_flags || !leaves_a_mailbox(change, email)) {
        return PH_OK;
    }
    bool gets_a_copy = false;
    for (size_t i = 0; i < change->added_count; i++) {
        gets_a_copy |= !is_in(email, change->added[i]);
    }
    int result = PH_OK;
    for (unsigned i = 0; result == PH_OK && i < email->mailbox_count; i++) {
        const struct ph_mailbox *mailbox = email->mailboxes[i];
        struct ph_jmap_change merged = {0};
        if (has_rights(folders, mailbox, PH_RIGHT_SEEN)) {
            merged.removed_flags = ~email->flags & PH_FLAG_SEEN;
        }
        if (has_rights(folders, mailbox, PH_RIGHT_WRITE)) {
            merged.added_flags = email->flags & (PH_FLAG_ANSWERED | PH_FLAG_DRAFT | PH_FLAG_FLAGGED);
            merged.added_keywords = remaining_keywords(call, change, email);
        }
        if (stays_in(change, mailbox) || (i == 0 && gets_a_copy)) {
            result = set_keywords(call, &merged, mailbox, &email->id, 1);
        }
    }
    return result;
}

int ph_jmap_preserve_keywords(struct ph_jmap_call *call, const struct ph_jmap_folders *folders,
                              const struct ph_mailbox *leaving)
{
    const struct ph_jmap_request *request = call->request;
    const struct ph_jmap_change change = {.removed = &leaving, .removed_count = 1};
    PH_LOCAL_ARENA(arena);
    struct ph_roll roll;
    PH_TRY(ph_rolls_read(request->jmap->mailboxes, &request->access, leaving, 1, &arena, &roll, call->err));
    for (size_t at = 0; at < roll.count;) {
        PH_LOCAL_ARENA(batch);
        struct ph_uuid *ids = ph_arena_alloc(&batch, PH_JMAP_SET_MAX * sizeof *ids);
        struct ph_email *emails = ph_arena_alloc(&batch, PH_JMAP_SET_MAX * sizeof *emails);
        size_t count = 0;
        while (count < PH_JMAP_SET_MAX && at < roll.count) {
            ids[count++] = roll.list[at++].id;
        }
        PH_TRY(ph_emails_read(request->jmap->mailboxes, &request->access, folders->mailboxes, folders->count,
                              ids, count, NULL, &batch, emails, call->err));
        for (size_t i = 0; i < count; i++) {
            PH_TRY(preserve_keywords(call, &change, &emails[i], folders));
        }
    }
    return PH_OK;
}

bool ph_jmap_may_alter_keywords(const struct ph_jmap_folders *folders, const struct ph_jmap_change *change,
                                const struct ph_email *email)
{
    bool has_all = true;
    for (unsigned i = 0; i < email->mailbox_count; i++) {
        has_all &= has_rights(folders, email->mailboxes[i], PH_RIGHT_SEEN | PH_RIGHT_WRITE);
    }
    for (size_t i = 0; i < change->added_count; i++) {
        has_all &= has_rights(folders, change->added[i], PH_RIGHT_SEEN | PH_RIGHT_WRITE);
    }
    return !has_all && change->added_count + change->removed_count > 0;
}

static bool has_a_place(const struct ph_jmap_change *change, const struct ph_email *email)
{
    bool stays = change->added_count > 0;
    for (unsigned i = 0; i < email->mailbox_count; i++) {
        stays |= stays_in(change, email->mailboxes[i]);
    }
    return stays;
}

/* Before anything is done. */
static bool has_room_for(struct ph_jmap_call *call, const struct ph_jmap_change *change,
                         const struct ph_email *email)
{
    struct ph_flag_change with;
    ph_flag_change_find(&call->arena, PH_FLAGS_ADD, 0, change->added_keywords, PH_RIGHTS_ALL, 0,
                        remaining_keywords(call, change, email), &with);
    return !ph_keywords_are_too_many(&with);
}

int ph_jmap_change(struct ph_jmap_call *call, const struct ph_jmap_change *change,
                   const struct ph_email *emails, size_t count, bool *out_missed,
                   struct ph_jmap_refusal *out_refusal)
{
    const struct ph_jmap_folders *folders;
    struct ph_uuid *ids = ph_arena_alloc(&call->arena, (count + 1) * sizeof *ids);
    int result = ph_jmap_read_folders(call, &folders);
    for (size_t i = 0; i < count; i++) {
        if (!has_a_place(change, &emails[i])) {
            return ph_jmap_refuse_property(out_refusal, "mailboxIds",
                                           "a message must be in at least one mailbox");
        }
        if (!change->replaces_keywords && change->added_keywords.len > 0 &&
            !has_room_for(call, change, &emails[i])) {
            return refuse_keywords(out_refusal, PH_ELIMIT);
        }
    }
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        result = preserve_keywords(call, change, &emails[i], folders);
    }
    for (size_t i = 0; result == PH_OK && i < folders->count; i++) {
        size_t there = pick(emails, count, &folders->mailboxes[i], NULL, NULL, ids);
        if (there > 0) {
            result = set_keywords(call, change, &folders->mailboxes[i], ids, there);
        }
    }
    if (result == PH_EINVALID) {
        *call->err = (struct ph_error){0};
        return refuse_keywords(out_refusal, PH_ELIMIT);
    }
    return result == PH_OK ? change_mailboxes(call, change, emails, count, folders, ids, out_missed) : result;
}

int ph_jmap_destroy(struct ph_jmap_call *call, const struct ph_email *emails, size_t count)
{
    const struct ph_jmap_folders *folders;
    struct ph_uuid *ids = ph_arena_alloc(&call->arena, (count + 1) * sizeof *ids);
    int result = ph_jmap_read_folders(call, &folders);
    for (size_t i = 0; result == PH_OK && i < folders->count; i++) {
        size_t there = pick(emails, count, &folders->mailboxes[i], NULL, NULL, ids);
        if (there > 0) {
            result = expunge(call, &folders->mailboxes[i], ids, there);
        }
    }
    return result;
}
