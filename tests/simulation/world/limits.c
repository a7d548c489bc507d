/* SPDX-License-Identifier: Apache-2.0 */
/* Lowers the product's thresholds. Times stay, because the proofs depend on them. */
#include "simulation/world/limits.h"

#include <openssl/evp.h>

#include "mailbox/mailbox-private.h"
#include "simulation/kernel/kernel-private.h"
#include "simulation/world/plan.h"

enum { BACKLOG_DELETIONS = 8 };

static uint64_t threshold;

unsigned sim_threshold(unsigned usual)
{
    return threshold != 0 && threshold < usual ? (unsigned)threshold : usual;
}

WRAP(int, ph_mailboxes_new, const struct ph_mailboxes_options *options, struct ph_mailboxes **out_mailboxes,
     struct ph_error *err)
{
    struct ph_mailboxes_options lowered = *options;
    lowered.floor_deletions = threshold != 0 ? (unsigned)threshold : options->floor_deletions;
    const int result = REAL(ph_mailboxes_new)(&lowered, out_mailboxes, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_mailbox_caps *caps = &(*out_mailboxes)->caps;
    caps->append_batch_max = sim_threshold(caps->append_batch_max);
    caps->flag_batch_max = sim_threshold(caps->flag_batch_max);
    caps->maildrop_delete_batch_max = sim_threshold(caps->maildrop_delete_batch_max);
    return PH_OK;
}

WRAP(int, ph_deleter_start, struct ph_mailboxes *mailboxes, unsigned messages_per_second, size_t backlog_max,
     struct ph_error *err)
{
    return REAL(ph_deleter_start)(mailboxes, sim_threshold(messages_per_second),
                                  threshold != 0 ? threshold * BACKLOG_DELETIONS : backlog_max, err);
}

/* The least number of iterations that a configuration allows would take half of a run's time. */
WRAP(int, PKCS5_PBKDF2_HMAC, const char *password, int password_len, const unsigned char *salt, int salt_len,
     int iterations, const EVP_MD *digest, int key_len, unsigned char *out_key)
{
    (void)iterations;
    return REAL(PKCS5_PBKDF2_HMAC)(password, password_len, salt, salt_len, 1, digest, key_len, out_key);
}

static const struct sim_option options[] = {
    {"threshold", &threshold, "0 0 1 1 2 3 5"},
    {0},
};

static const struct sim_theme themes[] = {
    {"thresholds",
     "deliver deliver deliver-burst read survey survey watch delete delete delete-several flag mark-several move-several copy-several append admin-clear restart",
     "threshold=1"},
    {0},
};

const struct sim_area sim_limit_area = {.options = options, .themes = themes};
