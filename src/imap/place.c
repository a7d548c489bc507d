/* SPDX-License-Identifier: Apache-2.0 */
#include "imap/place.h"

#include "account/address.h"
#include "mailbox/acl/owners.h"
#include "mailbox/name.h"
#include "mailbox/owner.h"
#include "mailbox/tree/james_names.h"
#include "mailbox/tree/manage.h"
#include "mailbox/tree/spelling.h"

/* "Other Users", a user's name, of which each octet may take three, and a name. */
enum { NAME_MAX_BYTES = 16 + 3 * PH_ADDRESS_MAX + PH_MAILBOX_NAME_MAX };

/* Converts a name in #private or #user, unless the user has a mailbox of exactly that name. */
static struct ph_bytes without_james_namespace(struct ph_imap_session *session, struct ph_bytes name)
{
    const struct ph_access access = ph_imap_access(session);
    const struct ph_bytes converted =
        ph_james_name_parse(ph_owner_address(session->mailboxes, access.user), name, &session->arena);
    struct ph_mailbox mailbox;
    struct ph_error err = {0};
    if (ph_bytes_eq(converted, name)) {
        return name;
    }
    const int result =
        ph_mailbox_open(session->mailboxes, &access, access.user, name, &session->arena, &mailbox, &err);
    return result == PH_ENOTFOUND ? converted : name;
}

/* Returns false if NAME has no valid address. */
static bool find_place(struct ph_imap_session *session, struct ph_bytes name, struct ph_imap_place *out_place)
{
    if (session->has_james_names) {
        name = without_james_namespace(session, name);
    }
    return ph_owners_parse(session->mailboxes, ph_imap_user(session), name, &session->arena, &out_place->user,
                           &out_place->name);
}

struct ph_imap_place ph_imap_place_of(struct ph_imap_session *session, struct ph_bytes name)
{
    struct ph_imap_place place;
    (void)find_place(session, name, &place);
    return place;
}

static int no_mailbox(struct ph_error *err)
{
    return ph_fail(err, PH_ENOTFOUND, "the name refers to a user, not to a mailbox");
}

int ph_imap_open(struct ph_conn *conn, struct ph_imap_session *session, struct ph_bytes name,
                 struct ph_arena *arena, struct ph_mailbox *out_mailbox, struct ph_error *err)
{
    struct ph_access access = ph_imap_access(session);
    struct ph_imap_place place = ph_imap_place_of(session, name);
    return place.name.len == 0 ? no_mailbox(err)
                               : ph_mailbox_open(ph_imap_context_of(conn)->mailboxes, &access, place.user,
                                                 place.name, arena, out_mailbox, err);
}

int ph_imap_open_made(struct ph_conn *conn, struct ph_imap_session *session, struct ph_bytes name,
                      struct ph_arena *arena, struct ph_mailbox *out_mailbox, struct ph_error *err)
{
    struct ph_access access = ph_imap_access(session);
    struct ph_imap_place place = ph_imap_place_of(session, name);
    return place.name.len == 0 ? no_mailbox(err)
                               : ph_mailbox_open_made(ph_imap_context_of(conn)->mailboxes, &access,
                                                      place.user, place.name, arena, out_mailbox, err);
}

struct ph_bytes ph_imap_name_of(struct ph_imap_session *session, const struct ph_mailbox *mailbox)
{
    if (ph_id_eq(mailbox->user, ph_imap_user(session))) {
        return mailbox->name;
    }
    struct ph_buf name = PH_BUF(NAME_MAX_BYTES);
    ph_owners_put(session->mailboxes, &name, mailbox->user, mailbox->name);
    struct ph_bytes kept = ph_arena_bytes(&session->arena, ph_buf_view(&name));
    ph_buf_fini(&name);
    return kept;
}

struct ph_bytes ph_imap_canonical(struct ph_imap_session *session, struct ph_bytes name)
{
    struct ph_imap_place place;
    if (!find_place(session, name, &place)) {
        return name;
    }
    struct ph_mailbox mailbox = {.user = place.user};
    return ph_mailbox_name_canonical(place.name, &session->arena, &mailbox.name, NULL) == PH_OK
               ? ph_imap_name_of(session, &mailbox)
               : name;
}

/* Only the user's own mailboxes are read, so the result reveals nothing about those of others. */
struct ph_bytes ph_imap_resolve(struct ph_conn *conn, struct ph_imap_session *session, struct ph_bytes name)
{
    struct ph_bytes resolved;
    name = ph_imap_canonical(session, name);
    return ph_mailbox_name_resolve(ph_imap_context_of(conn)->mailboxes, ph_imap_user(session), name,
                                   &session->arena, &resolved, NULL) == PH_OK
               ? resolved
               : name;
}

void ph_imap_put_old_name(struct ph_conn *conn, const struct ph_imap_session *session, struct ph_bytes name,
                          struct ph_bytes given, bool is_required)
{
    struct ph_buf *out = ph_conn_out(conn);
    const bool differs = !ph_bytes_eq(name, given);
    if (!ph_imap_is_enabled(session, PH_IMAP_ENABLED_REV2) || !(differs || is_required)) {
        return;
    }
    ph_buf_printf(out, "* LIST () \"%c\" ", session->separator);
    ph_imap_put_mailbox(out, session, name);
    if (differs) {
        ph_buf_str(out, " (\"OLDNAME\" (");
        ph_imap_put_mailbox(out, session, given);
        ph_buf_str(out, "))");
    }
    ph_buf_str(out, "\r\n");
}
