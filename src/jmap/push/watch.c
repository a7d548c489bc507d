/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/push/watch.h"

#include <stdlib.h>
#include <xxhash.h>

#include "base/hash.h"
#include "base/mem.h"
#include "jmap/core/accounts.h"
#include "jmap/mailbox/folders.h"
#include "jmap/mailbox/state.h"
#include "jmap/state/logged.h"
#include "jmap/state/state.h"
#include "mailbox/feed.h"
#include "mailbox/notify/notifier.h"

static const char *const names[PH_JMAP_WATCHED_COUNT] = {
#define PH_JMAP_WATCHED_NAME(name, text) text,
    PH_JMAP_WATCHED(PH_JMAP_WATCHED_NAME)
#undef PH_JMAP_WATCHED_NAME
};

enum {
    ACCOUNTS_MAX =
        32 /* one's own, and of those whom others share the first: each costs as much at every look */
};

/* What the client knows of an account. */
struct known {
    struct known *next;
    char *account;
    char *states[PH_JMAP_WATCHED_COUNT];
    bool is_seen; /* in the look at hand */
};

struct ph_jmap_watch {
    const struct ph_jmap *jmap;
    struct ph_arena arena; /* as long as the watch */
    struct ph_id user;
    unsigned types;
    bool sees_all_changes;
    struct ph_feed *feed;
    struct known *known;
    uint64_t id;
    uint64_t looked_us;
    uint64_t epoch; /* of the notifier, when the last read began; 0 if it failed or the feed is incomplete */
    bool has_shared_accounts;
};

unsigned ph_jmap_find_watched(struct ph_bytes name)
{
    if (ph_bytes_eq(name, PH_BYTES("*"))) {
        return PH_JMAP_WATCHED_ALL;
    }
    for (unsigned i = 0; i < PH_JMAP_WATCHED_COUNT; i++) {
        if (ph_bytes_eq(name, ph_bytes_str(names[i]))) {
            return 1U << i;
        }
    }
    return 0;
}

/* ---- What the states are ---- */

/* An account as it is now. */
struct account {
    struct ph_jmap_request request;
    struct ph_jmap_call call;
    const char *states[PH_JMAP_WATCHED_COUNT]; /* the call's arena's */
};

struct looking {
    struct ph_jmap_watch *watch;
    struct ph_error *err;
    struct account *list;
    size_t count;
};

static void add_account(void *ctx, struct ph_id owner, bool is_read_only)
{
    struct looking *looking = ctx;
    struct ph_jmap_watch *watch = looking->watch;
    (void)is_read_only;
    if (looking->count == ACCOUNTS_MAX) {
        return;
    }
    struct account *account = &looking->list[looking->count++];
    struct ph_arena *arena = &account->call.arena;
    ph_arena_init(arena, 0);
    account->request = (struct ph_jmap_request){
        .jmap = watch->jmap, .access.user = watch->user, .owner = ph_id_copy(arena, owner)};
    account->request.account = ph_jmap_account_id(watch->jmap, owner, arena);
    account->call.request = &account->request;
    account->call.err = looking->err;
}

/* Whatever happens in the mailboxes that there are now. */
static int follow(const struct looking *looking)
{
    struct ph_jmap_watch *watch = looking->watch;
    struct ph_feed_mailbox *wanted = ph_alloc(PH_FEED_MAILBOXES_MAX * sizeof *wanted);
    size_t count = 0;
    for (size_t i = 0; i < looking->count; i++) {
        const struct ph_jmap_folders *folders = looking->list[i].request.folders;
        for (size_t at = 0; at < folders->count && count < PH_FEED_MAILBOXES_MAX; at++) {
            wanted[count++] = (struct ph_feed_mailbox){folders->mailboxes[at].id,
                                                       PH_FEED_NEW | PH_FEED_EXPUNGED | PH_FEED_FLAGS};
        }
    }
    watch->epoch = count == PH_FEED_MAILBOXES_MAX ? 0 : watch->epoch;
    int result = ph_feed_watch(watch->feed, wanted, count, looking->err);
    free(wanted);
    return result;
}

/* Something that another message changes, and little else. */
static const char *delivery_state(const struct ph_jmap_marks *marks, struct ph_arena *arena)
{
    uint64_t hash = 0;
    for (size_t i = 0; i < marks->count; i++) {
        uint64_t mark = marks->has_numbers ? marks->list[i].uid_next : marks->list[i].modseq;
        hash ^= (marks->list[i].folder ^ mark) * UINT64_C(0x9E3779B97F4A7C15);
    }
    return ph_arena_printf(arena, "d%016llx", (unsigned long long)hash);
}

static int read_delivery_state(struct ph_jmap_call *call, const char **out_state)
{
    const struct ph_jmap_request *request = call->request;
    struct ph_jmap_marks marks;
    uint64_t added = 0;
    if (!ph_jmap_uses_change_log(request->jmap)) {
        const int result = ph_jmap_read_marks(call, &marks);
        *out_state = result == PH_OK ? delivery_state(&marks, &call->arena) : NULL;
        return result;
    }
    const int result = ph_change_log_last_added(request->jmap->mailboxes, request->owner, &added, call->err);
    *out_state = ph_arena_printf(&call->arena, "d%016llx", (unsigned long long)added);
    return result;
}

static int read_states(struct account *account)
{
    struct ph_jmap_call *call = &account->call;
    const char **states = account->states;
    /* With the change log, the delivery state is read first: reading the Email state then waits for the delivery to end. */
    const bool is_logged = ph_jmap_uses_change_log(call->request->jmap);
    int result = is_logged ? read_delivery_state(call, &states[PH_JMAP_WATCHED_DELIVERY]) : PH_OK;
    result = result == PH_OK ? ph_jmap_look_at_email_state(call, &states[PH_JMAP_WATCHED_EMAIL]) : result;
    if (result == PH_OK && !is_logged) {
        result = read_delivery_state(call, &states[PH_JMAP_WATCHED_DELIVERY]);
    }
    result = result == PH_OK ? ph_jmap_mailbox_state(call, &states[PH_JMAP_WATCHED_MAILBOX]) : result;
    states[PH_JMAP_WATCHED_THREAD] = states[PH_JMAP_WATCHED_EMAIL];
    return result;
}

/* The client's own account, then those that others share with him. */
static int look_at_all(struct looking *looking)
{
    const struct ph_jmap_folders *folders;
    struct ph_jmap_watch *watch = looking->watch;
    add_account(looking, watch->user, false);
    /* Before any read, so that a change during the reads wakes the watch again. */
    struct ph_feed_news ignored;
    ph_feed_take(watch->feed, &looking->list[0].call.arena, &ignored);
    int result = ph_jmap_list_accounts(watch->jmap, watch->user, add_account, looking, looking->err);
    for (size_t i = 0; result == PH_OK && i < looking->count; i++) {
        result = ph_jmap_read_folders(&looking->list[i].call, &folders);
    }
    /* First, so that what changes while the states are read is heard of. */
    result = result == PH_OK ? follow(looking) : result;
    for (size_t i = 0; result == PH_OK && i < looking->count; i++) {
        result = read_states(&looking->list[i]);
    }
    return result;
}

/* ---- What the client knows ---- */

static void free_known(struct known *known)
{
    for (unsigned i = 0; i < PH_JMAP_WATCHED_COUNT; i++) {
        free(known->states[i]);
    }
    free(known->account);
    free(known);
}

void ph_jmap_watch_forget(struct ph_jmap_watch *watch)
{
    while (watch->known != NULL) {
        struct known *next = watch->known->next;
        free_known(watch->known);
        watch->known = next;
    }
    watch->id = 0;
}

static struct known *know(struct ph_jmap_watch *watch, const char *account)
{
    for (struct known *known = watch->known; known != NULL; known = known->next) {
        if (strcmp(known->account, account) == 0) {
            return known;
        }
    }
    struct known *known = ph_zalloc(sizeof *known);
    known->account = ph_strdup(account);
    known->next = watch->known;
    watch->known = known;
    return known;
}

/* Accounts that he does not see any more. */
static void forget_unseen(struct ph_jmap_watch *watch)
{
    for (struct known **at = &watch->known; *at != NULL;) {
        struct known *known = *at;
        if (known->is_seen) {
            known->is_seen = false;
            at = &known->next;
        } else {
            *at = known->next;
            free_known(known);
        }
    }
}

uint64_t ph_jmap_watch_id(const struct ph_jmap_watch *watch)
{
    return watch->id;
}

bool ph_jmap_watch_is_due(const struct ph_jmap_watch *watch, unsigned seconds)
{
    /* The creation and renaming of mailboxes is announced only to their owner's feeds. */
    enum { SHARED_SECONDS = 60 };
    const uint64_t age_us = ph_mono_us(watch->jmap->clock) - watch->looked_us;
    if (watch->sees_all_changes || age_us <= seconds * UINT64_C(1000000)) {
        return false;
    }
    return (watch->has_shared_accounts && age_us > SHARED_SECONDS * UINT64_C(1000000)) ||
           !ph_notifier_covers(watch->jmap->mailboxes, watch->epoch, age_us, ph_hash_bytes(watch->user.text));
}

void ph_jmap_watch_divert_remote(struct ph_jmap_watch *watch, void (*remote)(void *ctx))
{
    ph_feed_divert_remote(watch->feed, remote);
}

/* Returns the part of STATE that a push depends on. An Email state of marks names the day, and a new day is no change. The same
 * holds at the end of a Mailbox state, whose records already cover the marks. */
static struct ph_bytes what_it_says(const char *state)
{
    const char *dash = state[0] == 'e' ? strchr(state, '-') : NULL;
    const char *marks = state[0] == 'm' ? strstr(state, ".e") : NULL;
    return marks != NULL ? ph_bytes_of(state, (size_t)(marks - state))
                         : ph_bytes_str(dash == NULL ? state : dash);
}

/* Notes the states, and returns those that are others. */
static json_t *compare(struct ph_jmap_watch *watch, const struct account *account)
{
    json_t *changed = json_object();
    struct known *known = know(watch, account->request.account);
    known->is_seen = true;
    for (unsigned i = 0; i < PH_JMAP_WATCHED_COUNT; i++) {
        const char *state = account->states[i];
        if ((watch->types & 1U << i) == 0) {
            continue;
        }
        const struct ph_bytes now = what_it_says(state);
        if (known->states[i] == NULL || !ph_bytes_eq(what_it_says(known->states[i]), now)) {
            json_object_set_new(changed, names[i], json_string(state));
            free(known->states[i]);
            known->states[i] = ph_strdup(state);
        }
        watch->id = watch->id * 31 + XXH3_64bits(now.ptr, now.len);
    }
    return changed;
}

int ph_jmap_watch_look(struct ph_jmap_watch *watch, json_t **out_change, struct ph_error *err)
{
    struct looking looking = {watch, err, ph_zalloc(ACCOUNTS_MAX * sizeof *looking.list), 0};
    *out_change = NULL;
    watch->looked_us = ph_mono_us(watch->jmap->clock);
    watch->epoch = ph_notifier_epoch(watch->jmap->mailboxes);
    int result = look_at_all(&looking);
    watch->epoch = result == PH_OK ? watch->epoch : 0;
    watch->has_shared_accounts = looking.count > 1;
    json_t *accounts = json_object();
    watch->id = result == PH_OK ? 0 : watch->id;
    for (size_t i = 0; i < looking.count; i++) {
        struct account *account = &looking.list[i];
        json_t *changed = result == PH_OK ? compare(watch, account) : NULL;
        if (json_object_size(changed) > 0) {
            json_object_set(accounts, account->request.account, changed);
        }
        json_decref(changed);
        ph_jmap_forget_folders(&account->request);
        ph_arena_fini(&account->call.arena);
    }
    if (result == PH_OK) {
        forget_unseen(watch);
    }
    if (json_object_size(accounts) > 0) {
        *out_change = json_pack("{s:s, s:O}", "@type", "StateChange", "changed", accounts);
    }
    json_decref(accounts);
    free(looking.list);
    return result;
}

/* ---- Life ---- */

int ph_jmap_watch_new(const struct ph_jmap *jmap, struct ph_id user, unsigned types, void (*wake)(void *ctx),
                      void *ctx, struct ph_jmap_watch **out_watch, struct ph_error *err)
{
    struct ph_jmap_watch *watch = ph_zalloc(sizeof *watch);
    json_t *known = NULL;
    watch->jmap = jmap;
    watch->types = types;
    ph_arena_init(&watch->arena, 0);
    watch->user = ph_id_copy(&watch->arena, user);
    watch->sees_all_changes = ph_mailboxes_caps(jmap->mailboxes)->sees_all_changes;
    const struct ph_access access = {.user = watch->user};
    int result = ph_feed_open(jmap->mailboxes, &access, watch->user, wake, ctx, &watch->feed, err);
    result = result == PH_OK ? ph_jmap_watch_look(watch, &known, err) : result;
    json_decref(known);
    *out_watch = watch;
    if (result != PH_OK) {
        ph_jmap_watch_free(out_watch);
    }
    return result;
}

void ph_jmap_watch_free(struct ph_jmap_watch **watch_ptr)
{
    struct ph_jmap_watch *watch = *watch_ptr;
    *watch_ptr = NULL;
    if (watch != NULL) {
        ph_feed_close(&watch->feed);
        ph_jmap_watch_forget(watch);
        ph_arena_fini(&watch->arena);
        free(watch);
    }
}
