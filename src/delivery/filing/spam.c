/* SPDX-License-Identifier: Apache-2.0 */
/*
 * POP3 shows only INBOX, so by default spam is tagged for a user who would not see Junk. Only spam costs the reads that decide this.
 *
 * The logins of the last 30 days decide. Without one, a user is taken to read Junk if they have it: the first IMAP or JMAP login
 * creates the default mailboxes, and a POP3 login does not.
 */
#include "account/last_login.h"
#include "auth/access.h"
#include "base/local.h"
#include "delivery/filing/filing.h"
#include "delivery/filing/folders.h"
#include "delivery/policy/policy.h"
#include "mailbox/tree/uses.h"

/* What the user reads mail with. */
enum reader { UNKNOWN, POP3, FOLDERS };

static enum reader reader_of(struct ph_bytes protocols)
{
    return ph_bytes_has_word(protocols, PH_BYTES("imap")) || ph_bytes_has_word(protocols, PH_BYTES("jmap"))
               ? FOLDERS
           : ph_bytes_has_word(protocols, PH_BYTES("pop3")) ? POP3
                                                            : UNKNOWN;
}

static int read_logins(struct ph_delivery *delivery, struct ph_id user, enum reader *out_reader)
{
    struct ph_accounts *accounts = delivery->shared->options.accounts;
    PH_LOCAL(ph_login_list_fini) struct ph_login_list recent = {0};
    struct ph_last_login last = {0};
    PH_TRY(ph_last_login_list(accounts, user, &recent, &delivery->error));
    *out_reader = UNKNOWN;
    for (size_t i = 0; i < recent.entries.count; i++) {
        const struct ph_login_entry *login = &recent.entries.items[i];
        const enum reader reader = reader_of(login->protocol);
        if (reader > *out_reader && !ph_bytes_starts(login->credential, PH_BYTES(PH_CREDENTIAL_SUPPORT))) {
            *out_reader = reader;
        }
    }
    if (*out_reader == UNKNOWN) {
        PH_TRY(ph_last_login_get(accounts, user, &delivery->lookup, &last, &delivery->error));
        *out_reader = reader_of(last.protocol);
    }
    return PH_OK;
}

static int lacks_junk(struct ph_delivery *delivery, struct ph_id user, bool *out_lacks)
{
    struct ph_folders folders = {.deliveries = delivery->shared, .user = user, .arena = &delivery->lookup};
    struct ph_bytes name;
    int result = ph_folders_find_use(&folders, PH_USE_JUNK, &name, &delivery->error);
    if (result == PH_ENOTFOUND) {
        result = ph_folders_find(&folders, PH_BYTES("Junk"), 0, &name, &delivery->error);
    }
    *out_lacks = result == PH_ENOTFOUND;
    return *out_lacks ? PH_OK : result;
}

int ph_spam_is_tagged(struct ph_delivery *delivery, struct ph_id user, bool *out_is_tagged)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    const struct ph_bytes mode = ph_policy_get(options->accounts, PH_SETTING_SPAM, user,
                                               ph_delivery_name(delivery, user), &delivery->lookup);
    const struct ph_bytes allowed = ph_access_limits(options->accounts, user, &delivery->lookup).protocols;
    enum reader reader = POP3;
    if (mode.len > 0) {
        *out_is_tagged = ph_bytes_eq(mode, PH_BYTES("tag"));
        return PH_OK;
    }
    if (reader_of(allowed) != POP3 && (options->offers_folders || !options->offers_pop3)) {
        PH_TRY(read_logins(delivery, user, &reader));
    }
    *out_is_tagged = reader == POP3;
    return reader == UNKNOWN && options->offers_pop3 ? lacks_junk(delivery, user, out_is_tagged) : PH_OK;
}
