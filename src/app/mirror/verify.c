/* SPDX-License-Identifier: Apache-2.0 */
/* Blob ids ascend, so the content that arrives after an early verification is that with higher ids. */
#include "app/mirror/verify.h"

#include "app/command/call.h"
#include "app/command/terminal.h"
#include "app/mirror/healer.h"
#include "base/json.h"
#include "base/local.h"
#include "base/plural.h"
#include "base/thread.h"
#include "task/check/scrub.h"

enum { POLL_MS = 250, WAIT_SECONDS_MAX = 7 * 86400, NAMED_MAX = 20 };

/* ---- Before the handover ---- */

static int ignore_item(void *ctx, json_t *item, struct ph_error *err)
{
    (void)ctx;
    (void)item;
    (void)err;
    return PH_OK;
}

static int read_all(struct ph_channel *channel, struct ph_uuid *out_verified, struct ph_error *err)
{
    const struct ph_admin_sink sink = {.item = ignore_item};
    json_auto_t *answer = NULL;
    PH_TRY(ph_channel_ask(channel, "check damaged", json_pack("{s:b}", "verify", true), NULL, &sink, &answer,
                          err));
    if (ph_uuid_parse(ph_bytes_str(ph_json_text_or_empty(answer, "last")), out_verified) != PH_OK) {
        *out_verified = (struct ph_uuid){0};
    }
    return PH_OK;
}

/* The caller reports a handover that has not begun. */
static int await_handover(struct ph_channel *channel, struct ph_mirror_link *link, uint64_t seconds,
                          struct ph_error *err)
{
    const uint64_t until_us = ph_after_ms(seconds * 1000);
    while (ph_now_us() < until_us) {
        json_auto_t *status = NULL;
        const int asked =
            ph_mirror_link_ask(link, PH_MIRROR_HANDOVER, 0, PH_BYTES(""), NULL, &(struct ph_error){0});
        if (asked == PH_OK || asked == PH_EDENIED) {
            break;
        }
        ph_sleep_ms(POLL_MS);
        /* This keeps the connection to the mirror from timing out. */
        PH_TRY(ph_channel_ask(channel, "mirror status", json_object(), NULL, NULL, &status, err));
    }
    return PH_OK;
}

int ph_mirror_verify_early(const struct ph_cli_call *call, const struct ph_config *config,
                           struct ph_channel *channel, struct ph_mirror_link *link,
                           struct ph_uuid *out_verified, struct ph_error *err)
{
    uint64_t seconds = 0;
    if (!ph_cli_has(call, PH_CLI_WAIT)) {
        return PH_OK;
    }
    if (!ph_cli_has(call, PH_CLI_PLANNED) ||
        !ph_bytes_to_u64(ph_bytes_str(call->values[PH_CLI_WAIT]), &seconds) || seconds > WAIT_SECONDS_MAX) {
        return ph_fail(err, PH_EINVALID, "--wait needs --planned, and a number of seconds up to %d",
                       WAIT_SECONDS_MAX);
    }
    if (config->root->store.engine == PH_CONFIG_ENGINE_SQLITE) {
        PH_TRY(read_all(channel, out_verified, err));
    }
    fputs("posthouse: ready: stop the primary's server now, and run `posthouse mirror handover` there\n",
          stderr);
    return await_handover(channel, link, seconds, err);
}

/* ---- With the store open ---- */

struct tally {
    uint64_t found;
    uint64_t failed;
};

static void name_message(const struct ph_damaged_message *message, const char *reason)
{
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&message->id, id);
    ph_terminal_printf(stderr, "posthouse: %smessage %s: %s\n", message->is_queued ? "queued " : "", id,
                       reason);
}

/* Counts the damaged messages and, with LINK, copies them again. */
static int visit(const struct ph_admin *admin, struct ph_mirror_link *link, bool includes_rowless,
                 struct tally *out_tally, struct ph_error *err)
{
    struct ph_damaged_scan scan = {.includes_rowless = includes_rowless};
    *out_tally = (struct tally){0};
    while (scan.part != PH_DAMAGED_END) {
        PH_TRY(ph_damaged_scan_step(admin->db, admin->blobs, &scan, err));
        for (size_t i = 0; i < scan.count; i++) {
            struct ph_error cause = {0};
            out_tally->found++;
            if (link == NULL && out_tally->found <= NAMED_MAX) {
                name_message(&scan.found[i], "its content is damaged or missing on the mirror");
            } else if (link != NULL && ph_healer_fetch(admin, link, &scan.found[i], &cause) != PH_OK &&
                       out_tally->failed++ < NAMED_MAX) {
                name_message(&scan.found[i], cause.text);
            }
        }
    }
    return PH_OK;
}

static int keep_reading(const struct ph_check_counts *counts, void *ctx, struct ph_error *err)
{
    (void)counts;
    (void)ctx;
    (void)err;
    return PH_OK;
}

/* If the record of damage was full, healing makes room in it, and reading everything again finds the rest. */
static int read_and_heal(const struct ph_admin *admin, struct ph_mirror_link *link, struct ph_uuid verified,
                         struct ph_segment_damage *out_damage, struct ph_error *err)
{
    const struct ph_check_options options = {.db = admin->db, .blobs = admin->blobs, .went_on = keep_reading};
    struct ph_check_counts counts = {0};
    for (;; verified = (struct ph_uuid){0}) {
        const bool reads_all = ph_uuid_eq(&verified, &(struct ph_uuid){0});
        struct tally tally = {0};
        PH_TRY(ph_scrub_read(&options, &verified, &counts, err));
        PH_TRY(visit(admin, link, false, &tally, err));
        PH_TRY(ph_segment_damage_get(admin->blobs, out_damage, err));
        if (out_damage->unlisted == 0 || (reads_all && tally.found == tally.failed)) {
            return PH_OK;
        }
    }
}

static void add_warning(json_t *result, uint64_t messages, bool has_more)
{
    json_object_set_new(result, "damaged", json_integer((json_int_t)messages));
    if (messages > 0 || has_more) {
        json_array_append_new(
            json_object_get(result, "warnings"),
            json_sprintf("the content of %s%s is damaged or missing: run `posthouse check --repair --from "
                         "BACKUP_DIRECTORY`",
                         has_more ? "more than " : "", PH_PLURAL(messages, "message")));
    }
}

int ph_mirror_verify(const struct ph_admin *admin, struct ph_mirror_link *link, struct ph_uuid verified,
                     bool accepts_damage, json_t *result, struct ph_error *err)
{
    struct ph_segment_damage damage = {0};
    struct tally left = {0};
    if (!ph_db_traits(admin->db)->is_local) {
        return PH_OK;
    }
    PH_TRY(read_and_heal(admin, link, verified, &damage, err));
    PH_TRY(visit(admin, NULL, true, &left, err));
    const uint64_t messages = left.found == 0 && damage.unlisted > 0 ? 1 : left.found;
    if (messages > 0 && !accepts_damage) {
        return ph_fail(
            err, PH_ECORRUPT,
            "the mirror cannot read %s, so nothing was switched: run `posthouse check --repair --from "
            "BACKUP_DIRECTORY` on either machine and begin again, or add --force",
            PH_PLURAL(messages, "message"));
    }
    add_warning(result, messages, damage.unlisted > 0);
    return PH_OK;
}

void ph_mirror_report_damage(const struct ph_admin *admin, json_t *result)
{
    struct ph_segment_damage damage;
    struct tally known;
    struct ph_error err = {0};
    if (!ph_db_traits(admin->db)->is_local) {
        return;
    }
    if (ph_segment_damage_get(admin->blobs, &damage, &err) == PH_OK &&
        visit(admin, NULL, false, &known, &err) == PH_OK) {
        add_warning(result, known.found, damage.unlisted > 0);
    } else {
        json_array_append_new(json_object_get(result, "warnings"),
                              json_string("cannot list damaged messages: run `posthouse check --full`"));
    }
}
