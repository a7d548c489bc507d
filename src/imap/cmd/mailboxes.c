/* SPDX-License-Identifier: Apache-2.0 */
/*
 * CREATE, DELETE, RENAME, SUBSCRIBE and UNSUBSCRIBE: RFC 9051 sections 6.3.4 to 6.3.8.
 * CREATE may say what the mailbox is for: RFC 6154 section 3.
 */
#include "imap/cmd/notify.h"
#include "imap/place.h"
#include "mailbox/name.h"
#include "mailbox/tree/manage.h"
#include "mailbox/tree/subscriptions.h"
#include "mailbox/tree/uses.h"
#include "task/expire_folders.h"

static struct ph_mailboxes *mailboxes_of(struct ph_conn *conn)
{
    return ph_imap_context_of(conn)->mailboxes;
}

static enum ph_step answer(struct ph_conn *conn, struct ph_imap_session *session, int result,
                           const struct ph_error *err, const char *text)
{
    return result == PH_OK ? ph_imap_ok(conn, session, text) : ph_imap_fail(conn, session, err);
}

/* Of somebody else's names the session hears nothing. */
static void note_own(struct ph_conn *conn, struct ph_imap_session *session, enum ph_feed_change change,
                     const struct ph_imap_place *place)
{
    if (ph_id_eq(place->user, ph_imap_user(session))) {
        ph_imap_own_name(conn, session, change, place->name);
    }
}

static const char needs_nfc[] =
    "[CANNOT] Write the mailbox name in Unicode normalization form C (NFC), and its parents as LIST shows them";

/* A client that gets no OLDNAME would not find its new mailbox in LIST under another spelling. */
static bool would_be_lost(struct ph_conn *conn, struct ph_imap_session *session, struct ph_bytes name)
{
    struct ph_mailbox mailbox;
    struct ph_error ignored;
    return !ph_imap_is_enabled(session, PH_IMAP_ENABLED_REV2) &&
           !ph_bytes_eq(ph_imap_resolve(conn, session, name), ph_imap_canonical(session, name)) &&
           ph_imap_open(conn, session, name, &session->arena, &mailbox, &ignored) == PH_ENOTFOUND;
}

enum ph_step ph_imap_create(struct ph_conn *conn, struct ph_imap_session *session,
                            const struct ph_imap_command *command)
{
    struct ph_access access = ph_imap_access(session);
    struct ph_imap_place place = ph_imap_place_of(session, command->mailbox.mailbox);
    struct ph_error err = {0};
    struct ph_mailbox mailbox;
    unsigned uses = command->mailbox.use;
    int result;
    if (command->mailbox.has_unknown_use || !ph_uses_are_possible(uses)) {
        return ph_imap_no(conn, session, "[USEATTR] Unsupported special-use attribute");
    }
    if (would_be_lost(conn, session, command->mailbox.mailbox)) {
        return ph_imap_no(conn, session, needs_nfc);
    }
    if (ph_id_eq(place.user, access.user) && ph_mailbox_name_is_inbox(place.name)) {
        result = ph_fail(&err, PH_ECONFLICT, "INBOX already exists");
    } else if (command->mailbox.has_use) {
        result = ph_mailbox_create_for(mailboxes_of(conn), &access, place.user, place.name, uses, &err);
    } else {
        result = ph_mailbox_create(mailboxes_of(conn), &access, place.user, place.name, &err);
    }
    if (result == PH_OK) {
        result = ph_mailbox_check_created(
            ph_imap_open(conn, session, command->mailbox.mailbox, &session->arena, &mailbox, &err), &err);
    }
    if (result != PH_OK) {
        return ph_imap_fail(conn, session, &err);
    }
    note_own(conn, session, PH_FEED_CREATED, &(struct ph_imap_place){mailbox.user, mailbox.name});
    ph_imap_put_old_name(conn, session, ph_imap_name_of(session, &mailbox), command->mailbox.mailbox, false);
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&mailbox.id, id);
    return ph_imap_ok(conn, session, ph_arena_printf(&session->arena, "[MAILBOXID (%s)] Created", id));
}

enum ph_step ph_imap_delete(struct ph_conn *conn, struct ph_imap_session *session,
                            const struct ph_imap_command *command)
{
    struct ph_access access = ph_imap_access(session);
    struct ph_imap_place place = ph_imap_place_of(session, command->mailbox.mailbox);
    struct ph_error err = {0};
    struct ph_mailbox mailbox;
    int result = ph_imap_open(conn, session, command->mailbox.mailbox, &session->arena, &mailbox, &err);
    bool is_selected =
        result == PH_OK && session->view != NULL && ph_uuid_eq(&mailbox.id, &session->mailbox.id);
    if (result == PH_OK) {
        result = ph_mailbox_delete(mailboxes_of(conn), &access, place.user, place.name, &err);
    }
    if (result == PH_OK) {
        note_own(conn, session, PH_FEED_DELETED, &(struct ph_imap_place){mailbox.user, mailbox.name});
    }
    if (result == PH_OK && is_selected) {
        ph_imap_unselect(session);
        ph_buf_str(ph_conn_out(conn), "* OK [CLOSED] The selected mailbox was deleted\r\n");
    }
    return answer(conn, session, result, &err, "Deleted");
}

enum ph_step ph_imap_rename(struct ph_conn *conn, struct ph_imap_session *session,
                            const struct ph_imap_command *command)
{
    struct ph_access access = ph_imap_access(session);
    struct ph_imap_place from = ph_imap_place_of(session, command->mailbox.mailbox);
    struct ph_imap_place to = ph_imap_place_of(session, command->mailbox.to);
    struct ph_error err = {0};
    if (!ph_id_eq(from.user, to.user)) {
        return ph_imap_no(conn, session, "[CANNOT] Cannot move a mailbox to another user");
    }
    if (would_be_lost(conn, session, command->mailbox.to)) {
        return ph_imap_no(conn, session, needs_nfc);
    }
    int result = ph_expire_folders_rename(ph_imap_context_of(conn)->accounts, mailboxes_of(conn), &access,
                                          from.user, from.name, to.name, &err);
    if (result == PH_OK) {
        const struct ph_bytes name = ph_imap_resolve(conn, session, command->mailbox.to);
        note_own(conn, session, PH_FEED_RENAMED, &(struct ph_imap_place){to.user, name});
        ph_imap_put_old_name(conn, session, name, command->mailbox.to, false);
    }
    return answer(conn, session, result, &err, "Renamed");
}

static enum ph_step set_subscription(struct ph_conn *conn, struct ph_imap_session *session,
                                     struct ph_bytes name, bool is_subscribed)
{
    struct ph_access access = ph_imap_access(session);
    struct ph_error err = {0};
    const struct ph_bytes given = name;
    name = ph_imap_canonical(session, name);
    int result = ph_subscription_set(mailboxes_of(conn), &access, access.user, name, is_subscribed, &err);
    /* A subscription can outlive a mailbox whose own name looked like one in James's namespaces. */
    if (result == PH_OK && !is_subscribed && ph_bytes_starts(given, PH_BYTES("#")) &&
        !ph_bytes_eq(given, name)) {
        result = ph_subscription_set(mailboxes_of(conn), &access, access.user, given, false, &err);
    }
    if (result == PH_OK) {
        ph_imap_own_name(conn, session, PH_FEED_SUBSCRIPTION, ph_imap_resolve(conn, session, name));
    }
    return answer(conn, session, result, &err, is_subscribed ? "Subscribed" : "Unsubscribed");
}

enum ph_step ph_imap_subscribe(struct ph_conn *conn, struct ph_imap_session *session,
                               const struct ph_imap_command *command)
{
    return set_subscription(conn, session, command->mailbox.mailbox, true);
}

enum ph_step ph_imap_unsubscribe(struct ph_conn *conn, struct ph_imap_session *session,
                                 const struct ph_imap_command *command)
{
    return set_subscription(conn, session, command->mailbox.mailbox, false);
}
