/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Both directions work alike. The damaged side scans its messages in steps, and each message found is copied to it. A scan reads every
 * message's row, so it starts only when that side's damage has changed, or after RETRY_MS if some remains.
 */
#include "app/mirror/healer.h"

#include "admin/health/mirrors.h"
#include "admin/operations/store/store_read.h"
#include "admin/recovery/recovery.h"
#include "app/mirror/offers.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/periodic.h"
#include "migrate/store/fetch.h"
#include "task/check/scrub.h"

enum {
    PASSES_PER_REPORT = 10,
    TURN_MS = 1000, /* after this, no further step delays the next pass */
    RETRY_MS = 600000,
    SCRUB_POLL_MS = 3600000,
    MEMORY_BYTES = 1 << 20,
    PIECE_BYTES = 1 << 18,
    ANSWER_BYTES_MAX = 65536,
    LOGGED_MAX = 20, /* failures of one scan */
};

struct side {
    const char *name;
    int (*step)(struct ph_healer *h, struct ph_damaged_scan *scan, struct ph_error *err);
    int (*heal)(const struct ph_admin *admin, struct ph_mirror_link *link,
                const struct ph_damaged_message *message, struct ph_error *err);
    struct ph_segment_damage damage;
    struct ph_segment_damage scanned; /* the damage when the last scan began */
    struct ph_damaged_scan scan;
    uint64_t retry_us;
    unsigned failures;
};

struct ph_healer {
    const struct ph_admin *admin;
    struct ph_mirror_link *link;
    struct ph_periodic *scrubs;
    struct side mirror;
    struct side primary;
    unsigned passes;
};

/* ---- From the primary ---- */

static int ask_primary(void *ctx, struct ph_bytes request, ph_migration_write *write, void *write_ctx,
                       struct ph_error *err)
{
    return ph_mirror_link_send(ctx, request, write, write_ctx, err);
}

static bool is_healed(const struct ph_admin *admin, const struct ph_damaged_message *message)
{
    uint64_t size = 0;
    return ph_damaged_size(admin->db, admin->blobs, message, &size, &(struct ph_error){0}) == PH_ENOTFOUND;
}

int ph_healer_fetch(const struct ph_admin *admin, struct ph_mirror_link *link,
                    const struct ph_damaged_message *message, struct ph_error *err)
{
    if (is_healed(admin, message)) {
        return PH_OK;
    }
    struct ph_arena arena;
    struct ph_spool content;
    ph_arena_init(&arena, 256);
    ph_spool_init(&content, ph_admin_migration_store(admin, &arena).spool_directory, MEMORY_BYTES, INT64_MAX);
    int result = ph_fetch_message(ask_primary, link, &message->id, message->is_queued, &content, err);
    result = result == PH_OK ? ph_admin_replace_content(admin, message, &content, "primary", err) : result;
    ph_spool_fini(&content);
    ph_arena_fini(&arena);
    return result;
}

static int step_here(struct ph_healer *h, struct ph_damaged_scan *scan, struct ph_error *err)
{
    return ph_damaged_scan_step(h->admin->db, h->admin->blobs, scan, err);
}

/* ---- To the primary ---- */

static int ask_here(void *ctx, struct ph_bytes request, ph_migration_write *write, void *write_ctx,
                    struct ph_error *err)
{
    return ph_migration_answer(ctx, request, write, write_ctx, err);
}

static int send_content(struct ph_mirror_link *link, const struct ph_damaged_message *message,
                        struct ph_spool *content, struct ph_error *err)
{
    PH_LOCAL_BUF(record, SIZE_MAX);
    PH_LOCAL_HEAP uint8_t *piece = ph_alloc(PIECE_BYTES);
    int result = PH_OK;
    for (uint64_t at = 0; result == PH_OK && (at == 0 || at < content->size); at += PIECE_BYTES) {
        const size_t len = content->size - at < PIECE_BYTES ? (size_t)(content->size - at) : PIECE_BYTES;
        result = ph_spool_read(content, at, piece, len, err);
        if (result == PH_OK) {
            ph_buf_clear(&record);
            ph_flat_row_put(&record, ph_uuid_value(&message->id), ph_i64(message->is_queued),
                            ph_i64((int64_t)content->size), ph_blob(ph_bytes_of(piece, len)));
            result = ph_mirror_link_ask(link, PH_MIRROR_OFFER, (int64_t)at, ph_buf_view(&record), NULL, err);
        }
    }
    return result == PH_ENOTFOUND ? PH_OK : result; /* the primary no longer needs it */
}

static int offer(const struct ph_admin *admin, struct ph_mirror_link *link,
                 const struct ph_damaged_message *message, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_spool content;
    ph_arena_init(&arena, 256);
    struct ph_migration_store store = ph_admin_migration_store(admin, &arena);
    ph_spool_init(&content, store.spool_directory, MEMORY_BYTES, INT64_MAX);
    int result = ph_fetch_message(ask_here, &store, &message->id, message->is_queued, &content, err);
    result = result == PH_OK ? send_content(link, message, &content, err) : result;
    ph_spool_fini(&content);
    ph_arena_fini(&arena);
    return result;
}

static int step_there(struct ph_healer *h, struct ph_damaged_scan *scan, struct ph_error *err)
{
    PH_LOCAL_BUF(request, SIZE_MAX);
    PH_LOCAL_BUF(answer, ANSWER_BYTES_MAX);
    scan->count = 0;
    ph_mirror_scan_encode(scan, &request);
    PH_TRY(ph_mirror_link_ask(h->link, PH_MIRROR_WANTED, 0, ph_buf_view(&request), &answer, err));
    return ph_mirror_scan_decode(ph_buf_view(&answer), scan, err);
}

/* ---- Turns ---- */

/* Exchanges the damage of both sides. Returns false if the primary does not answer. */
static bool report(struct ph_healer *h)
{
    PH_LOCAL_BUF(request, SIZE_MAX);
    PH_LOCAL_BUF(answer, ANSWER_BYTES_MAX);
    struct ph_error err = {0};
    int result = ph_mirror_damage_get(h->admin, &h->mirror.damage, &err);
    if (result == PH_OK) {
        ph_mirror_damage_encode(&h->mirror.damage, &request);
        result = ph_mirror_link_ask(h->link, PH_MIRROR_DAMAGE, 0, ph_buf_view(&request), &answer, &err);
        result = result == PH_OK ? ph_mirror_damage_decode(ph_buf_view(&answer), &h->primary.damage, &err)
                                 : result;
    }
    return result == PH_OK;
}

static void begin_scan_if_due(struct side *side)
{
    const bool has_changed = memcmp(&side->damage, &side->scanned, sizeof side->damage) != 0;
    if (side->scan.part == PH_DAMAGED_END && (has_changed || ph_now_us() >= side->retry_us)) {
        side->scanned = side->damage;
        side->scan.part = ph_segment_damage_exists(&side->damage) ? PH_DAMAGED_IN_MAILBOXES : PH_DAMAGED_END;
        side->scan.after = (struct ph_uuid){0};
        side->retry_us = ph_after_ms(RETRY_MS);
        side->failures = 0;
    }
}

static void log_failure(struct ph_healer *h, struct side *side, const struct ph_uuid *message,
                        const struct ph_error *reason)
{
    char id[PH_UUID_TEXT_LEN + 1] = "";
    struct ph_log_line line;
    if (side->failures++ >= LOGGED_MAX) {
        return;
    }
    if (message != NULL) {
        ph_uuid_format(message, id);
    }
    ph_log_begin(&line, h->admin->log, PH_LOG_WARNING, "content-not-replaced");
    ph_log_str(&line, "message", id);
    ph_log_str(&line, "side", side->name);
    ph_log_str(&line, "reason", reason->text);
    ph_log_end(&line);
}

/* Returns false, and keeps the position, if the primary stops answering. A missing segment gives the same class of error. */
static bool take_step(struct ph_healer *h, struct side *side)
{
    struct ph_damaged_scan scan = side->scan;
    struct ph_error err = {0};
    int result = side->step(h, &scan, &err);
    if (result != PH_OK) {
        if (!report(h)) {
            return false;
        }
        log_failure(h, side, NULL, &err);
        scan = (struct ph_damaged_scan){.part = PH_DAMAGED_END};
    }
    for (size_t i = 0; i < scan.count; i++) {
        result = side->heal(h->admin, h->link, &scan.found[i], &err);
        if (result == PH_EUNAVAILABLE && !report(h)) {
            return false;
        }
        if (result != PH_OK) {
            log_failure(h, side, &scan.found[i].id, &err);
        }
    }
    side->scan = scan;
    side->retry_us = ph_after_ms(RETRY_MS);
    return true;
}

void ph_healer_run(struct ph_healer *h)
{
    const bool is_scanning = h->mirror.scan.part != PH_DAMAGED_END || h->primary.scan.part != PH_DAMAGED_END;
    if ((h->passes++ % PASSES_PER_REPORT != 0 && !is_scanning) || !report(h)) {
        return;
    }
    struct side *const sides[] = {&h->primary, &h->mirror};
    bool is_connected = true;
    for (size_t i = 0; is_connected && i < sizeof sides / sizeof sides[0]; i++) {
        const uint64_t until_us = ph_after_ms(TURN_MS);
        begin_scan_if_due(sides[i]);
        while (is_connected && sides[i]->scan.part != PH_DAMAGED_END && ph_now_us() < until_us) {
            is_connected = take_step(h, sides[i]);
        }
    }
}

/* ---- The scrub ---- */

static int check_running(const struct ph_check_counts *counts, void *ctx, struct ph_error *err)
{
    (void)counts;
    return ph_periodic_is_stopping(ctx) ? ph_fail(err, PH_ECONFLICT, "the mirror is stopping") : PH_OK;
}

/* A mirror runs no tasks, so this job applies scrub.days. */
static int scrub(void *ctx, struct ph_error *err)
{
    struct ph_healer *h = ctx;
    const struct ph_admin *admin = h->admin;
    const int64_t now_ms = ph_mirrors_now_ms(admin);
    const struct ph_check_options options = {.db = admin->db,
                                             .blobs = admin->blobs,
                                             .bytes_per_second = PH_SCRUB_BYTES_PER_SECOND,
                                             .rest = PH_SCRUB_REST,
                                             .went_on = check_running,
                                             .ctx = h->scrubs};
    struct ph_check_counts counts = {0};
    struct ph_segment_damage damage;
    PH_TRY(ph_segment_damage_get(admin->blobs, &damage, err));
    const bool has_more_to_find = damage.unlisted > 0 && damage.records == 0;
    if (!has_more_to_find && !ph_scrub_is_due(admin->db, now_ms, admin->scrub_days)) {
        return PH_PERIODIC_IDLE;
    }
    PH_TRY(ph_scrub_continue(&options, now_ms, &counts, err));
    ph_scrub_finish(&options);
    ph_log_event(admin->log, PH_LOG_INFO, "mirror-scrub", "%llu bytes of content were read",
                 (unsigned long long)counts.octets);
    return PH_OK;
}

/* ---- Life ---- */

int ph_healer_new(const struct ph_admin *admin, struct ph_mirror_link *link, struct ph_healer **out_healer,
                  struct ph_error *err)
{
    struct ph_healer *h = ph_alloc(sizeof *h);
    *h = (struct ph_healer){
        .admin = admin,
        .link = link,
        .mirror = {"mirror", step_here, ph_healer_fetch, .scan.part = PH_DAMAGED_END},
        .primary = {"primary", step_there, offer, .scan.part = PH_DAMAGED_END},
    };
    h->scrubs = ph_periodic_new(&(struct ph_periodic_options){.name = "mirror-scrub",
                                                              .interval_ms = SCRUB_POLL_MS,
                                                              .runs_at_start = true,
                                                              .run = scrub,
                                                              .ctx = h,
                                                              .log = admin->log});
    *out_healer = h;
    return ph_db_traits(admin->db)->is_local && admin->scrub_days > 0 ? ph_periodic_start(h->scrubs, err)
                                                                      : PH_OK;
}

void ph_healer_free(struct ph_healer **healer)
{
    if (*healer != NULL) {
        ph_periodic_free(&(*healer)->scrubs);
        free(*healer);
        *healer = NULL;
    }
}
