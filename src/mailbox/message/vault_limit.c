/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The size limit of a vault: vault.quota_percent of the user's quota, or else of their domain's total.
 *
 * A vault's size is stored nowhere, and listing it for every deletion would cost too much. So a deletion checks it with a probability
 * that follows what it adds: on average CHECKS times while the limit is written once. That needs no state, on any number of servers.
 */
#include <stdlib.h>

#include "account/domain_settings.h"
#include "account/holds.h"
#include "auth/grant.h"
#include "base/array.h"
#include "base/mem.h"
#include "mailbox/hidden.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/message/vault.h"
#include "mailbox/user/quotas.h"
#include "store/message/listing.h"

enum { CHECKS = 16 };

static const struct ph_access administrator = {.is_administrator = true};

struct kept {
    struct ph_uuid id;
    struct ph_bytes mailbox;
    int64_t deleted_ms;
    uint64_t uid;
    uint64_t size;
};

struct trimming {
    struct ph_mailboxes *mailboxes;
    struct ph_id owner;    /* of the vault */
    struct ph_quota limit; /* with the vault's usage */
    struct ph_arena arena;
    struct ph_bytes mailbox; /* that is being listed */
    PH_ARRAY(struct kept) messages;
    struct ph_error error;
};

static int read_limit(struct trimming *trimming, struct ph_id user)
{
    static const enum ph_domain_setting totals[PH_QUOTA_TYPE_COUNT] = {
        [PH_QUOTA_MESSAGES] = PH_DOMAIN_MESSAGES_LIMIT, [PH_QUOTA_OCTETS] = PH_DOMAIN_BYTES_LIMIT};
    struct ph_mailboxes *mailboxes = trimming->mailboxes;
    const int result = ph_quota_get_limits(mailboxes, user, &trimming->limit, &trimming->error);
    trimming->limit.usage = (struct ph_usage){0};
    for (unsigned type = 0; type < PH_QUOTA_TYPE_COUNT; type++) {
        uint64_t max = trimming->limit.max[type];
        if (max == PH_QUOTA_UNLIMITED && mailboxes->accounts != NULL) {
            const uint64_t total = ph_domain_setting_get(
                mailboxes->accounts, ph_grant_domain_of(ph_owner_address(mailboxes, user)), totals[type]);
            max = total == PH_DOMAIN_UNSET ? max : total;
        }
        /* A quota of 0 only stops new mail, and must not empty the vault. */
        const bool has_limit = max > 0 && max < UINT64_MAX / mailboxes->vault_quota_percent;
        trimming->limit.max[type] =
            has_limit ? max * mailboxes->vault_quota_percent / 100 : PH_QUOTA_UNLIMITED;
    }
    return result;
}

static bool is_check_due(const struct ph_quota *limit, const struct ph_usage *added)
{
    if (ph_quota_is_unlimited(limit)) {
        return false;
    }
    uint64_t random;
    ph_rand_fill(&ph_rand_system, &random, sizeof random);
    return random % ((limit->max[PH_QUOTA_OCTETS] / CHECKS) + 1) < added->octets ||
           random % ((limit->max[PH_QUOTA_MESSAGES] / CHECKS) + 1) < added->messages;
}

static int list_row(const struct ph_message_row *row, void *ctx, struct ph_error *err)
{
    (void)err;
    struct trimming *trimming = ctx;
    ph_array_push(&trimming->messages, (struct kept){row->message_id, trimming->mailbox,
                                                     row->has_save_date ? row->save_date_ms : 0, row->uid,
                                                     row->full_content_octets});
    trimming->limit.usage.messages++;
    trimming->limit.usage.octets += row->full_content_octets;
    return PH_OK;
}

static int list_mailbox(const struct ph_mailbox *mailbox, void *ctx)
{
    static const struct ph_listing_run all = {1, INT64_MAX};
    struct trimming *trimming = ctx;
    trimming->mailbox = ph_arena_bytes(&trimming->arena, mailbox->name);
    return ph_store_message_listing(trimming->mailboxes->db, &mailbox->id, &all, 1, 0, list_row, trimming,
                                    &trimming->error);
}

static int by_age(const void *a, const void *b)
{
    const struct kept *one = a;
    const struct kept *other = b;
    if (one->deleted_ms != other->deleted_ms) {
        return one->deleted_ms < other->deleted_ms ? -1 : 1;
    }
    return (one->uid > other->uid) - (one->uid < other->uid);
}

static int by_mailbox(const void *a, const void *b)
{
    return ph_bytes_compare(((const struct kept *)a)->mailbox, ((const struct kept *)b)->mailbox);
}

/* Moves the messages that must make room for ADDED to the front, and returns their number. */
static size_t pick_oldest(struct trimming *trimming, const struct ph_usage *added)
{
    struct kept *list = trimming->messages.items;
    size_t count = 0;
    if (trimming->messages.count == 0) {
        return 0;
    }
    qsort(list, trimming->messages.count, sizeof *list, by_age);
    while (count < trimming->messages.count && !ph_quota_fits(&trimming->limit, added, PH_QUOTA_KEEP)) {
        ph_usage_subtract(&trimming->limit.usage, &(struct ph_usage){1, list[count++].size});
    }
    qsort(list, count, sizeof *list, by_mailbox);
    return count;
}

/* Purges the first COUNT messages, and counts them in *PURGED. */
static int purge(struct trimming *trimming, size_t count, size_t *purged)
{
    const struct kept *list = trimming->messages.items;
    struct ph_uuid *ids = ph_alloc(count * sizeof *ids);
    int result = PH_OK;
    for (size_t at = 0, next; result == PH_OK && at < count; at = next) {
        struct ph_mailbox vault;
        for (next = at; next < count && ph_bytes_eq(list[next].mailbox, list[at].mailbox); next++) {
            ids[next - at] = list[next].id;
        }
        result = ph_mailbox_open(trimming->mailboxes, &administrator, trimming->owner, list[at].mailbox,
                                 &trimming->arena, &vault, &trimming->error);
        if (result == PH_OK) {
            result = ph_vault_expunge(&vault, ids, next - at, trimming->mailboxes, &trimming->error);
        }
        *purged = result == PH_OK ? next : at;
    }
    free(ids);
    return result;
}

void ph_vault_make_room(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_usage *added)
{
    if (mailboxes->vault_quota_percent == 0 || added->messages == 0 || !ph_quota_is_in_use(mailboxes)) {
        return;
    }
    struct trimming trimming = {.mailboxes = mailboxes};
    ph_arena_init(&trimming.arena, 0);
    trimming.owner = ph_hidden_user(user, PH_HIDDEN_VAULT, &trimming.arena);
    int result = read_limit(&trimming, user);
    if (result == PH_OK && is_check_due(&trimming.limit, added)) {
        result = ph_mailbox_list(mailboxes, &administrator, trimming.owner, list_mailbox, &trimming,
                                 &trimming.error);
    }
    const size_t count = result == PH_OK ? pick_oldest(&trimming, added) : 0;
    size_t purged = 0;
    if (count > 0) {
        result = mailboxes->accounts == NULL
                     ? PH_OK
                     : ph_holds_check_free(mailboxes->accounts, user, &trimming.error);
        result = result == PH_OK ? purge(&trimming, count, &purged) : result;
    }
    if (count > 0 || result != PH_OK) {
        struct ph_log_line line;
        ph_log_begin(&line, mailboxes->log, PH_LOG_WARNING, "vault-trimmed");
        ph_log_bytes(&line, "user", ph_owner_address(mailboxes, user));
        ph_log_u64(&line, "messages", purged);
        if (result != PH_OK) {
            ph_log_error(&line, &trimming.error);
        }
        ph_log_end(&line);
    }
    ph_array_fini(&trimming.messages);
    ph_arena_fini(&trimming.arena);
}
