/* SPDX-License-Identifier: Apache-2.0 */
/*
 * GETQUOTA, GETQUOTAROOT and SETQUOTA: RFC 9208. An account is one quota root, which is called as its user. What is not limited is not
 * listed, and an account without a limit has no root.
 */
#include "mailbox/user/quota.h"
#include "mailbox/owner.h"

#include "account/domain_settings.h"
#include "imap/format.h"
#include "imap/parse/parse.h"
#include "imap/place.h"
#include "mailbox/user/quota_total.h"

enum { STORAGE_UNIT = 1024, ROOTS = 2 /* the user and their domain */ };

const char *ph_imap_parse_getquota(struct ph_imap_reader *reader, struct ph_imap_command *out_command)
{
    out_command->mailbox = (struct ph_imap_mailbox_args){0};
    bool is_good = ph_imap_take(reader, ' ') && ph_imap_astring(reader, &out_command->mailbox.mailbox);
    return is_good ? NULL : "Usage: GETQUOTA root";
}

const char *ph_imap_parse_setquota(struct ph_imap_reader *reader, struct ph_imap_command *out_command)
{
    static const char usage[] = "Usage: SETQUOTA root (resource limit ...)";
    const char *complaint = ph_imap_parse_getquota(reader, out_command);
    if (complaint != NULL || !ph_imap_take(reader, ' ') || !ph_imap_take(reader, '(')) {
        return usage;
    }
    if (ph_imap_take(reader, ')')) {
        return NULL;
    }
    do {
        struct ph_bytes resource;
        uint64_t limit;
        if (!ph_imap_spend(reader) || !ph_imap_atom(reader, &resource) || !ph_imap_take(reader, ' ') ||
            !ph_imap_number64(reader, &limit)) {
            return usage;
        }
    } while (ph_imap_take(reader, ' '));
    return ph_imap_take(reader, ')') ? NULL : usage;
}

static bool is_limited(const struct ph_quota *quota, enum ph_quota_type type)
{
    return quota->max[type] != PH_QUOTA_UNLIMITED;
}

static bool has_limit(const struct ph_quota *quota)
{
    return is_limited(quota, PH_QUOTA_MESSAGES) || is_limited(quota, PH_QUOTA_OCTETS);
}

static void put_quota(struct ph_buf *out, struct ph_bytes root, const struct ph_quota *quota)
{
    bool has_storage = is_limited(quota, PH_QUOTA_OCTETS);
    ph_buf_str(out, "* QUOTA ");
    ph_imap_put_astring(out, root);
    ph_buf_str(out, " (");
    if (has_storage) {
        ph_buf_printf(out, "STORAGE %llu %llu",
                      (unsigned long long)((quota->usage.octets + STORAGE_UNIT - 1) / STORAGE_UNIT),
                      (unsigned long long)(quota->max[PH_QUOTA_OCTETS] / STORAGE_UNIT));
    }
    if (is_limited(quota, PH_QUOTA_MESSAGES)) {
        ph_buf_printf(out, "%sMESSAGE %llu %llu", has_storage ? " " : "",
                      (unsigned long long)quota->usage.messages,
                      (unsigned long long)quota->max[PH_QUOTA_MESSAGES]);
    }
    ph_buf_str(out, ")\r\n");
}

enum ph_step ph_imap_getquota(struct ph_conn *conn, struct ph_imap_session *session,
                              const struct ph_imap_command *command)
{
    struct ph_access access = ph_imap_access(session);
    struct ph_quota quota;
    struct ph_error err = {0};
    struct ph_mailboxes *mailboxes = ph_imap_context_of(conn)->mailboxes;
    const struct ph_bytes address = ph_owner_address(mailboxes, access.user);
    const bool is_domain = ph_bytes_eq(command->mailbox.mailbox, ph_domain_of(address));
    int result = PH_EDENIED;
    if (is_domain) {
        result = ph_quota_get_total(mailboxes, access.user, &quota, &err);
    } else if (ph_bytes_eq(command->mailbox.mailbox, address)) {
        result = ph_quota_get(mailboxes, &access, access.user, &quota, &err);
    }
    if (result == PH_EDENIED || (result == PH_OK && is_domain && !has_limit(&quota))) {
        /* Who has an account here is nobody's business. */
        return ph_imap_no(conn, session, "[NONEXISTENT] No such quota root");
    }
    if (result != PH_OK) {
        return ph_imap_fail(conn, session, &err);
    }
    put_quota(ph_conn_out(conn), command->mailbox.mailbox, &quota);
    return ph_imap_ok(conn, session, "Done");
}

/* The mailbox need not be there (section 4.1.2). */
enum ph_step ph_imap_getquotaroot(struct ph_conn *conn, struct ph_imap_session *session,
                                  const struct ph_imap_command *command)
{
    struct ph_access access = ph_imap_access(session);
    struct ph_quota quotas[ROOTS];
    struct ph_error err = {0};
    if (!ph_id_eq(ph_imap_place_of(session, command->mailbox.mailbox).user, access.user)) {
        /* How full somebody else's account is does not follow from what he shares. */
        ph_buf_str(ph_conn_out(conn), "* QUOTAROOT ");
        ph_imap_put_mailbox(ph_conn_out(conn), session, command->mailbox.mailbox);
        ph_buf_str(ph_conn_out(conn), "\r\n");
        return ph_imap_ok(conn, session, "Done");
    }
    struct ph_mailboxes *mailboxes = ph_imap_context_of(conn)->mailboxes;
    const struct ph_bytes address = ph_owner_address(mailboxes, access.user);
    const struct ph_bytes roots[ROOTS] = {address, ph_domain_of(address)};
    if (ph_quota_get(mailboxes, &access, access.user, &quotas[0], &err) != PH_OK ||
        ph_quota_get_total(mailboxes, access.user, &quotas[1], &err) != PH_OK) {
        return ph_imap_fail(conn, session, &err);
    }
    struct ph_buf *out = ph_conn_out(conn);
    ph_buf_str(out, "* QUOTAROOT ");
    ph_imap_put_mailbox(out, session, command->mailbox.mailbox);
    for (size_t i = 0; i < ROOTS; i++) {
        if (has_limit(&quotas[i])) {
            ph_buf_str(out, " ");
            ph_imap_put_astring(out, roots[i]);
        }
    }
    ph_buf_str(out, "\r\n");
    for (size_t i = 0; i < ROOTS; i++) {
        if (has_limit(&quotas[i])) {
            put_quota(out, roots[i], &quotas[i]);
        }
    }
    return ph_imap_ok(conn, session, "Done");
}

enum ph_step ph_imap_setquota(struct ph_conn *conn, struct ph_imap_session *session,
                              const struct ph_imap_command *command)
{
    (void)command;
    return ph_imap_no(conn, session, "[NOPERM] Only the administrator can set quota limits");
}
