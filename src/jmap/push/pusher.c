/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/push/pusher.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "account/epoch.h"
#include "base/array.h"
#include "base/fair_queue.h"
#include "base/jobs.h"
#include "base/local.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/periodic.h"
#include "db/trusted_date.h"
#include "jmap/push/subscription.h"
#include "jmap/push/vapid.h"
#include "jmap/push/watch.h"
#include "mailbox/duty.h"
#include "mailbox/user/devices.h"

enum {
    SENDERS = 4,
    QUEUE_MAX = 10000,
    LOOK_SECONDS = 60,         /* for what other nodes were told, and for what they did */
    RELOAD_SECONDS = 6 * 3600, /* of all subscriptions, in case a record of a change was missed */
    GAP_SECONDS = 1,           /* between two to one device */
    OTHERS_GAP_SECONDS = 30,   /* more, behind what others did in shared accounts */
    STATE_MAX = 500,           /* octets of one in a message */
    PAUSE_MIN_SECONDS = 10,
    PAUSE_MAX_SECONDS = 3600,
    BUCKETS = 1024,
    GONE = 404,
    GONE_FOR_GOOD = 410,
};

/* One subscription. The pusher's thread makes and frees it; while it is busy its sender has it. */
struct device {
    struct ph_map_node node;
    struct ph_job job;
    struct ph_jmap_pusher *pusher;
    char *user; /* the text of the id */
    char *id;
    char *text; /* as it is kept */
    json_t *subscription;
    bool wants_code;             /* to be sent to it, and nothing else before */
    struct ph_jmap_watch *watch; /* NULL: it did not show the code yet */
    atomic_bool has_news;
    atomic_uint_fast64_t
        remote_us; /* monotonic: the first unhandled notification of another server; 0: none */
    atomic_bool is_busy;
    atomic_bool is_gone; /* something else is kept by now */
    bool is_seen;        /* in the reading at hand */
    bool is_wanted;      /* it is to get its code, once nobody is busy with it */
    bool is_over;        /* it goes, and from the store too */
    uint64_t read_us;    /* Unix time when it was read */
    uint64_t epoch;      /* of the account, before the subscription was read */
    unsigned failures;
    uint64_t next_us; /* not before */
};

struct wish {
    struct wish *next;
    char *new_id; /* or NULL */
    char user[];  /* the text of the id */
};

struct ph_jmap_pusher {
    const struct ph_jmap *jmap;
    struct ph_web_push_rules rules;
    struct ph_jobs *senders;
    struct ph_periodic *job;
    pthread_mutex_t lock; /* of the wishes */
    struct wish *wishes;
    struct ph_map devices; /* the thread's own, by user */
    bool has_run;
    int outcome; /* of the current run */
    struct ph_error failure;
    uint64_t looked_us;
    uint64_t loaded_us;  /* when all subscriptions were read; 0: that is due */
    struct ph_duty duty; /* to look at what others did */
};

static struct ph_id user_of(const struct device *device)
{
    return ph_id_stored(ph_bytes_str(device->user));
}

/* ---- Sending, on a sender's thread ---- */

static void log_trouble(const struct device *device, const struct ph_error *err, bool is_over)
{
    struct ph_log_line line;
    ph_log_begin(&line, device->pusher->jmap->log, PH_LOG_INFO, "push-failed");
    ph_log_bytes(&line, "user", ph_user_name(device->pusher->jmap->accounts, user_of(device)));
    ph_log_str(&line, "subscription", device->id);
    ph_log_str(&line, "ends", is_over ? "yes" : "no");
    ph_log_error(&line, err);
    ph_log_end(&line);
}

static void shorten(json_t *accounts, size_t longest)
{
    const char *account;
    json_t *states;
    json_object_foreach(accounts, account, states)
    {
        const char *type;
        json_t *state;
        void *next;
        json_object_foreach_safe(states, next, type, state)
        {
            if (json_string_length(state) > longest) {
                json_object_set_new(states, type, json_string("changed"));
            }
        }
    }
}

/* States of many mailboxes are long; any other text says as well that they are others. Of very many accounts the first are told. */
static void fit(json_t *change)
{
    json_t *accounts = json_object_get(change, "changed");
    shorten(accounts, STATE_MAX);
    if (json_dumpb(change, NULL, 0, JSON_COMPACT) > PH_WEB_PUSH_TEXT_MAX) {
        shorten(accounts, 0);
    }
    while (json_dumpb(change, NULL, 0, JSON_COMPACT) > PH_WEB_PUSH_TEXT_MAX &&
           json_object_size(accounts) > 1) {
        const char *last = NULL;
        for (void *at = json_object_iter(accounts); at != NULL; at = json_object_iter_next(accounts, at)) {
            last = json_object_iter_key(at);
        }
        json_object_del(accounts, last);
    }
}

/* Others may do much in mailboxes that they share, which is no reason to wake somebody up all the time. */
static bool is_of_others(const struct device *device, const json_t *change)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 256);
    const char *own = ph_jmap_account_id(device->pusher->jmap, user_of(device), &arena);
    bool is_others = json_object_get(json_object_get(change, "changed"), own) == NULL;
    ph_arena_fini(&arena);
    return is_others;
}

/* False: the device did not get it. */
static bool send_text(struct device *device, const json_t *message)
{
    struct ph_web_push_keys keys;
    struct ph_error err = {0};
    unsigned status = 0;
    struct ph_buf authorization = PH_BUF(SIZE_MAX);
    const char *url = json_string_value(json_object_get(device->subscription, "url"));
    bool has_keys = ph_jmap_subscription_keys(device->subscription, &keys);
    char *text = json_dumps(message, JSON_COMPACT);
    int result = ph_vapid_put_authorization(device->pusher->jmap, url, &authorization, &err);
    if (result == PH_OK) {
        result = ph_web_push_send(&device->pusher->rules, url, ph_buf_cstr(&authorization),
                                  has_keys ? &keys : NULL, ph_bytes_str(text), &status, &err);
    }
    ph_buf_fini(&authorization);
    free(text);
    uint64_t pause_s = GAP_SECONDS;
    if (result == PH_OK) {
        device->failures = 0;
    } else {
        device->is_over = status == GONE || status == GONE_FOR_GOOD || device->watch == NULL;
        log_trouble(device, &err, device->is_over);
        pause_s = (uint64_t)PAUSE_MIN_SECONDS << (device->failures < 10 ? device->failures : 10);
        pause_s = pause_s > PAUSE_MAX_SECONDS ? PAUSE_MAX_SECONDS : pause_s;
        device->failures++;
        if (device->watch != NULL) {
            ph_jmap_watch_forget(device->watch); /* it did not hear of them */
            atomic_store(&device->has_news, true);
        }
    }
    device->next_us = ph_mono_us(device->pusher->jmap->clock) + pause_s * 1000000;
    return result == PH_OK;
}

struct keeping {
    const struct device *device;
    bool is_kept;
};

static int compare(const struct ph_device_entry *entry, void *ctx)
{
    struct keeping *keeping = ctx;
    keeping->is_kept |= ph_bytes_eq(entry->id, ph_bytes_str(keeping->device->id)) &&
                        ph_bytes_eq(entry->text, ph_bytes_str(keeping->device->text));
    return 0;
}

/* Returns PH_ENOTFOUND if the store no longer has the subscription as DEVICE knows it. */
static int check_kept(const struct device *device)
{
    struct keeping keeping = {device, false};
    PH_TRY(ph_devices_list(device->pusher->jmap->mailboxes, user_of(device), compare, &keeping,
                           &(struct ph_error){0}));
    return keeping.is_kept ? PH_OK : PH_ENOTFOUND;
}

/* Every server that has the store would tell it, so what was told is written down. Where that fails it is told twice. */
static void send_change(struct device *device, json_t *change)
{
    struct ph_mailboxes *mailboxes = device->pusher->jmap->mailboxes;
    struct ph_id user = user_of(device);
    struct ph_bytes id = ph_bytes_str(device->id);
    struct ph_error ignored = {0};
    uint64_t now = ph_jmap_watch_id(device->watch);
    uint64_t told;
    if (ph_device_get_told(mailboxes, user, id, &told, &ignored) == PH_OK && told == now) {
        return;
    }
    if (check_kept(device) == PH_ENOTFOUND) { /* a command has ended it, or another server has renewed it */
        atomic_store(&device->is_gone, true);
        ph_jmap_pusher_tell(device->pusher, user, NULL);
        return;
    }
    fit(change);
    if (send_text(device, change)) {
        device->next_us += is_of_others(device, change) ? OTHERS_GAP_SECONDS * UINT64_C(1000000) : 0;
        (void)!ph_device_put_told(mailboxes, user, id, now, &ignored);
    }
}

static void send_states(struct device *device)
{
    const struct ph_jmap *jmap = device->pusher->jmap;
    const char *mark = json_string_value(json_object_get(device->subscription, "by"));
    struct ph_error err = {0};
    json_t *change = NULL;
    int result = ph_jmap_mark_check(jmap, user_of(device), mark, &err);
    device->is_over = result == PH_EDENIED;
    atomic_store(&device->has_news, false);
    result = result == PH_OK ? ph_jmap_watch_look(device->watch, &change, &err) : result;
    if (result != PH_OK) {
        atomic_store(&device->has_news, true); /* once the store can */
        device->next_us = ph_mono_us(jmap->clock) + PAUSE_MIN_SECONDS * UINT64_C(1000000);
    } else if (change != NULL) {
        send_change(device, change);
    }
    json_decref(change);
}

static void run_sender(struct ph_job *job)
{
    struct device *device = (void *)((char *)job - offsetof(struct device, job));
    struct ph_jmap_pusher *pusher = device->pusher;
    if (ph_periodic_is_stopping(pusher->job)) {
        return; /* the next server tells */
    }
    if (atomic_load(&device->is_gone)) {
        atomic_store(&device->is_busy, false);
        return;
    }
    if (device->wants_code) {
        json_t *message =
            json_pack("{s:s, s:s, s:O}", "@type", "PushVerification", "pushSubscriptionId", device->id,
                      "verificationCode", json_object_get(device->subscription, "code"));
        (void)send_text(device, message);
        device->wants_code = false;
        json_decref(message);
    } else {
        send_states(device);
    }
    atomic_store(&device->is_busy, false);
    ph_periodic_wake(pusher->job);
}

/* ---- Who there is, on the pusher's thread ---- */

static bool has_user(const void *item, const void *key)
{
    const struct device *device = item;
    return strcmp(device->user, key) == 0;
}

static struct device *first_device(const struct ph_jmap_pusher *pusher, const char *user)
{
    return ph_map_find(&pusher->devices, ph_hash_bytes(ph_bytes_str(user)), has_user, user);
}

/* Returns the next device of the same user, or NULL. */
static struct device *next_device(const struct device *device)
{
    return ph_map_find_next(&device->node, has_user, device->user);
}

static void hear(void *ctx)
{
    struct device *device = ctx;
    atomic_store(&device->has_news, true);
    ph_periodic_wake(device->pusher->job);
}

static void hear_remote(void *ctx)
{
    struct device *device = ctx;
    uint_fast64_t none = 0;
    (void)atomic_compare_exchange_strong(&device->remote_us, &none, ph_mono_us(device->pusher->jmap->clock));
}

static void free_device(void *item)
{
    struct device *device = item;
    ph_jmap_watch_free(&device->watch);
    json_decref(device->subscription);
    free(device->user);
    free(device->id);
    free(device->text);
    free(device);
}

struct reading {
    struct ph_jmap_pusher *pusher;
    const char *user;
    const char *new_id;
    uint64_t epoch;
};

static int take_device(const struct ph_device_entry *entry, void *ctx)
{
    const struct reading *reading = ctx;
    struct ph_jmap_pusher *pusher = reading->pusher;
    for (struct device *known = first_device(pusher, reading->user); known != NULL;
         known = next_device(known)) {
        if (ph_bytes_eq(entry->id, ph_bytes_str(known->id)) &&
            ph_bytes_eq(entry->text, ph_bytes_str(known->text))) {
            known->is_seen = true;
            known->is_wanted |= reading->new_id != NULL && strcmp(reading->new_id, known->id) == 0;
            return 0;
        }
    }
    struct device *device = ph_zalloc(sizeof *device);
    device->job.run = run_sender;
    device->pusher = pusher;
    device->user = ph_strdup(reading->user);
    device->read_us = ph_real_us(pusher->jmap->clock);
    device->epoch = reading->epoch;
    device->id = strndup((const char *)entry->id.ptr, entry->id.len);
    device->text = strndup((const char *)entry->text.ptr, entry->text.len);
    device->subscription = json_loadb(device->text, entry->text.len, 0, NULL);
    device->is_seen = true;
    device->is_wanted = reading->new_id != NULL && strcmp(reading->new_id, device->id) == 0;
    ph_map_add(&pusher->devices, &device->node, ph_hash_bytes(user_of(device).text));
    return 0;
}

/* Begins to watch for one that showed its code. Not in the reading: that has the store. What it knows nobody can say: it is told all. */
static void begin_watch(struct device *device)
{
    struct ph_error err = {0};
    if (device->watch == NULL && json_is_true(json_object_get(device->subscription, "isVerified")) &&
        ph_jmap_watch_new(device->pusher->jmap, user_of(device),
                          ph_jmap_subscription_types(device->subscription), hear, device, &device->watch,
                          &err) == PH_OK) {
        ph_jmap_watch_divert_remote(device->watch, hear_remote);
        ph_jmap_watch_forget(device->watch);
        atomic_store(&device->has_news, true);
    }
}

/* Adds the RESULT of a read to the outcome of the run, and reports whether it succeeded. */
static bool note_read(struct ph_jmap_pusher *pusher, int result, const struct ph_error *err)
{
    if (pusher->outcome >= PH_OK) {
        pusher->outcome = result;
        pusher->failure = *err;
    }
    return result == PH_OK;
}

static void read_user(struct ph_jmap_pusher *pusher, const char *user, const char *new_id)
{
    struct reading reading = {
        pusher, user, new_id,
        ph_epoch_of(ph_accounts_states(pusher->jmap->accounts), ph_id_stored(ph_bytes_str(user)))};
    struct ph_error err = {0};
    for (struct device *device = first_device(pusher, user); device != NULL; device = next_device(device)) {
        device->is_seen = false;
    }
    const bool is_read = note_read(pusher,
                                   ph_devices_list(pusher->jmap->mailboxes, ph_id_stored(ph_bytes_str(user)),
                                                   take_device, &reading, &err),
                                   &err);
    pusher->loaded_us = is_read ? pusher->loaded_us : 0;
    for (struct device *device = first_device(pusher, user); device != NULL; device = next_device(device)) {
        if (is_read && !device->is_seen) {
            atomic_store(&device->is_gone, true); /* nothing is to be removed from the store */
        }
    }
}

struct users {
    PH_ARRAY(char *) list;
};

static int take_user(struct ph_id user, void *ctx)
{
    struct users *users = ctx;
    ph_array_push(&users->list, strndup((const char *)user.text.ptr, user.text.len));
    return 0;
}

/* Reads the subscriptions that have changed, or all of them if that is not known. */
static void read_subscriptions(struct ph_jmap_pusher *pusher)
{
    struct ph_mailboxes *mailboxes = pusher->jmap->mailboxes;
    const uint64_t now_us = ph_mono_us(pusher->jmap->clock);
    struct users users = {0};
    struct ph_error err = {0};
    int result = PH_OK;
    const bool is_loaded = pusher->loaded_us != 0 &&
                           now_us - pusher->loaded_us < RELOAD_SECONDS * UINT64_C(1000000) &&
                           now_us - pusher->looked_us < LOOK_SECONDS * UINT64_C(2000000);
    pusher->looked_us = now_us;
    if (!is_loaded || ph_devices_list_changed(mailboxes, take_user, &users, &err) != PH_OK) {
        pusher->loaded_us = now_us;
        err = (struct ph_error){0};
        result = ph_devices_list_users(mailboxes, take_user, &users, &err);
        if (result != PH_OK) {
            pusher->loaded_us = 0;
            ph_log_event(pusher->jmap->log, PH_LOG_WARNING, "push-failed", "cannot list push subscribers: %s",
                         err.text);
        }
    }
    (void)note_read(pusher, result, &err);
    for (size_t i = 0; i < users.list.count; i++) {
        read_user(pusher, users.list.items[i], NULL);
        free(users.list.items[i]);
    }
    ph_array_fini(&users.list);
}

/* From the store, unless it was renewed there. */
static int remove_kept(const struct device *device)
{
    const int result = check_kept(device);
    if (result != PH_OK) {
        return result == PH_ENOTFOUND ? PH_OK : result;
    }
    return ph_device_remove(device->pusher->jmap->mailboxes, user_of(device), ph_bytes_str(device->id),
                            &(struct ph_error){0});
}

/* By itself, or because something else is kept by now. */
static bool remove_if_over(struct device *device)
{
    const int64_t now_ms = ph_trusted_ms(device->pusher->jmap->db, device->pusher->jmap->clock);
    bool is_over =
        device->is_over || json_integer_value(json_object_get(device->subscription, "expires")) <= now_ms;
    bool is_gone = atomic_load(&device->is_gone);
    if (!is_gone && (!is_over || remove_kept(device) != PH_OK)) {
        return false;
    }
    ph_map_remove(&device->pusher->devices, &device->node);
    free_device(device);
    return true;
}

/* What this server did it hears of. What others did one server looks for. */
static void look_if_due(struct device *device)
{
    struct ph_jmap_pusher *pusher = device->pusher;
    if (device->watch == NULL || !ph_duty_is_ours(pusher->jmap->mailboxes, &pusher->duty)) {
        return;
    }
    /* The delay lets the server that made the change push it and record that. */
    const uint64_t remote_us = atomic_load(&device->remote_us);
    if ((remote_us != 0 && ph_mono_us(pusher->jmap->clock) - remote_us >= GAP_SECONDS * UINT64_C(1000000)) ||
        ph_jmap_watch_is_due(device->watch, LOOK_SECONDS)) {
        atomic_store(&device->remote_us, 0);
        atomic_store(&device->has_news, true);
    }
}

/* One at a time of each user, so that nobody has all the senders. */
static bool has_busy_one(struct ph_jmap_pusher *pusher, const char *user)
{
    for (const struct device *device = first_device(pusher, user); device != NULL;
         device = next_device(device)) {
        if (atomic_load(&device->is_busy)) {
            return true;
        }
    }
    return false;
}

static void send_if_due(struct device *device)
{
    struct ph_jmap_pusher *pusher = device->pusher;
    device->wants_code |= device->is_wanted;
    device->is_wanted = false;
    bool has_something = device->wants_code || (device->watch != NULL && atomic_load(&device->has_news));
    if (has_something && device->next_us <= ph_mono_us(pusher->jmap->clock) &&
        !has_busy_one(pusher, device->user)) {
        atomic_store(&device->is_busy, true);
        const struct ph_owners owners =
            ph_owners_of_user(ph_user_name(pusher->jmap->accounts, user_of(device)));
        if (ph_jobs_submit_for(pusher->senders, &device->job, &owners) != PH_OK) {
            atomic_store(&device->is_busy, false);
        }
    }
}

/* Reads a subscription again after a lockdown, which may have ended it. That of a removed user is dropped. */
static void follow_account(struct device *device)
{
    struct ph_account_states *states = ph_accounts_states(device->pusher->jmap->accounts);
    struct ph_id user = user_of(device);
    if (device->epoch == ph_epoch_of(states, user) && ph_id_survives(states, user, device->read_us)) {
        return;
    }
    if (ph_id_is_current(states, user)) {
        ph_jmap_pusher_tell(device->pusher, user, NULL);
    }
    atomic_store(&device->is_gone, true);
}

static void look_after_all(struct ph_jmap_pusher *pusher)
{
    struct device *next;
    for (struct device *device = ph_map_first(&pusher->devices); device != NULL; device = next) {
        next = ph_map_next(&pusher->devices, &device->node);
        if (atomic_load(&device->is_busy)) {
            continue;
        }
        follow_account(device);
        if (!remove_if_over(device)) {
            begin_watch(device);
            look_if_due(device);
            send_if_due(device);
        }
    }
}

/* ---- The job ---- */

/* Creates the key at start-up, so that it is replicated before the first client asks for it. */
static void create_vapid_key(const struct ph_jmap *jmap)
{
    struct ph_buf key = PH_BUF(SIZE_MAX);
    struct ph_error err = {0};
    if (ph_vapid_put_public_key(jmap, &key, &err) != PH_OK) {
        ph_log_event(jmap->log, PH_LOG_WARNING, "push-failed", "cannot create the VAPID key: %s", err.text);
    }
    ph_buf_fini(&key);
}

static int run(void *ctx, struct ph_error *err)
{
    struct ph_jmap_pusher *pusher = ctx;
    pusher->outcome = PH_PERIODIC_IDLE;
    if (!pusher->has_run) {
        pusher->has_run = true;
        create_vapid_key(pusher->jmap);
        read_subscriptions(pusher);
    }
    pthread_mutex_lock(&pusher->lock);
    struct wish *wish = pusher->wishes;
    pusher->wishes = NULL;
    pthread_mutex_unlock(&pusher->lock);
    while (wish != NULL) {
        struct wish *next = wish->next;
        read_user(pusher, wish->user, wish->new_id);
        free(wish->new_id);
        free(wish);
        wish = next;
    }
    if (!ph_mailboxes_caps(pusher->jmap->mailboxes)->sees_all_changes &&
        ph_mono_us(pusher->jmap->clock) - pusher->looked_us > LOOK_SECONDS * UINT64_C(1000000)) {
        read_subscriptions(pusher);
    }
    look_after_all(pusher);
    *err = pusher->failure;
    return pusher->outcome;
}

void ph_jmap_pusher_tell(struct ph_jmap_pusher *pusher, struct ph_id user, const char *new_id)
{
    struct wish *wish = ph_zalloc(sizeof *wish + user.text.len + 1);
    memcpy(wish->user, user.text.ptr, user.text.len);
    wish->new_id = new_id == NULL ? NULL : ph_strdup(new_id);
    pthread_mutex_lock(&pusher->lock);
    struct wish **last = &pusher->wishes;
    while (*last != NULL) {
        last = &(*last)->next;
    }
    *last = wish;
    ph_periodic_wake(pusher->job);
    pthread_mutex_unlock(&pusher->lock);
}

int ph_jmap_pusher_new(const struct ph_jmap *jmap, const struct ph_web_push_rules *rules,
                       struct ph_jmap_pusher **out_pusher, struct ph_error *err)
{
    struct ph_jmap_pusher *pusher = ph_zalloc(sizeof *pusher);
    pusher->jmap = jmap;
    pusher->rules = *rules;
    pusher->duty.name = "push";
    ph_map_init(&pusher->devices, BUCKETS);
    pthread_mutex_init(&pusher->lock, NULL);
    pusher->job = ph_periodic_new(&(struct ph_periodic_options){.name = "jmap-push",
                                                                .interval_ms = 1000,
                                                                .runs_at_start = true,
                                                                .run = run,
                                                                .ctx = pusher,
                                                                .log = jmap->log});
    int result = ph_jobs_new(SENDERS, QUEUE_MAX, "ph-push", &pusher->senders, err);
    result = result == PH_OK ? ph_periodic_start(pusher->job, err) : result;
    if (result != PH_OK) {
        ph_jmap_pusher_free(&pusher);
    }
    *out_pusher = pusher;
    return result;
}

void ph_jmap_pusher_free(struct ph_jmap_pusher **pusher_ptr)
{
    struct ph_jmap_pusher *pusher = *pusher_ptr;
    *pusher_ptr = NULL;
    if (pusher == NULL) {
        return;
    }
    ph_periodic_join(pusher->job);
    ph_duty_end(&pusher->duty);
    ph_jobs_free(&pusher->senders);
    ph_map_fini(&pusher->devices, free_device);
    for (struct wish *wish = pusher->wishes; wish != NULL;) {
        struct wish *next = wish->next;
        free(wish->new_id);
        free(wish);
        wish = next;
    }
    ph_periodic_free(&pusher->job); /* senders and watches wake it */
    pthread_mutex_destroy(&pusher->lock);
    free(pusher);
}
