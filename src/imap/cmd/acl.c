/* SPDX-License-Identifier: Apache-2.0 */
/*
 * SETACL, DELETEACL, GETACL, LISTRIGHTS and MYRIGHTS (RFC 4314), and the MYRIGHTS lines of LIST (RFC 8440).
 */
#include "mailbox/acl/acl.h"

#include "imap/format.h"
#include "imap/place.h"
#include "mailbox/owner.h"

static enum ph_step refuse_identifier(struct ph_conn *conn, struct ph_imap_session *session,
                                      const struct ph_error *err)
{
    if (err->code == PH_EINVALID &&
        ph_mailboxes_caps(ph_imap_context_of(conn)->mailboxes)->acl_is_read_only) {
        return ph_imap_no(conn, session, "[CANNOT] Rights can be changed only through Apache James");
    }
    return err->code == PH_EINVALID
               ? ph_imap_no(conn, session,
                            "[CANNOT] Unknown user, or the owner, whose rights cannot be changed")
               : ph_imap_fail(conn, session, err);
}

static const char complaint[] = "Invalid identifier";

/* Whose mailbox it is, and the canonical identifier; false: nobody can have that. */
static bool find_names(struct ph_imap_session *session, const struct ph_imap_acl *acl,
                       struct ph_imap_place *out_place, struct ph_bytes *out_identifier)
{
    struct ph_error ignored;
    *out_place = ph_imap_place_of(session, acl->mailbox);
    return ph_acl_identifier(acl->identifier, ph_owner_address(session->mailboxes, out_place->user),
                             &session->arena, out_identifier, &ignored) == PH_OK;
}

/* DELETEACL too, which leaves no rights. */
enum ph_step ph_imap_setacl(struct ph_conn *conn, struct ph_imap_session *session,
                            const struct ph_imap_command *command)
{
    const struct ph_imap_acl *acl = &command->acl;
    struct ph_access access = ph_imap_access(session);
    struct ph_imap_place place;
    struct ph_bytes identifier;
    struct ph_mailbox mailbox;
    struct ph_error err = {0};
    if (!find_names(session, acl, &place, &identifier)) {
        return ph_imap_bad(conn, session, complaint);
    }
    if (ph_imap_open(conn, session, acl->mailbox, &session->arena, &mailbox, &err) != PH_OK) {
        return ph_imap_fail(conn, session, &err);
    }
    int result = ph_acl_set(ph_imap_context_of(conn)->mailboxes, &access, place.user, place.name, identifier,
                            (enum ph_acl_how)acl->how, acl->rights, &err);
    return result == PH_OK ? ph_imap_ok(conn, session, "Done") : refuse_identifier(conn, session, &err);
}

enum ph_step ph_imap_getacl(struct ph_conn *conn, struct ph_imap_session *session,
                            const struct ph_imap_command *command)
{
    struct ph_access access = ph_imap_access(session);
    struct ph_imap_place place = ph_imap_place_of(session, command->mailbox.mailbox);
    struct ph_acl_entry *entries;
    size_t count;
    struct ph_mailbox mailbox;
    struct ph_error err = {0};
    if (ph_imap_open(conn, session, command->mailbox.mailbox, &session->arena, &mailbox, &err) != PH_OK ||
        ph_acl_get(ph_imap_context_of(conn)->mailboxes, &access, place.user, place.name, &session->arena,
                   &entries, &count, &err) != PH_OK) {
        return ph_imap_fail(conn, session, &err);
    }
    struct ph_buf *out = ph_conn_out(conn);
    ph_buf_str(out, "* ACL ");
    ph_imap_put_mailbox(out, session, command->mailbox.mailbox);
    for (size_t i = 0; i < count; i++) {
        char rights[PH_RIGHTS_TEXT_MAX];
        ph_rights_format(entries[i].rights, true, rights);
        ph_buf_byte(out, ' ');
        ph_imap_put_astring(out, entries[i].identifier);
        ph_buf_printf(out, " %s", rights);
    }
    ph_buf_str(out, "\r\n");
    return ph_imap_ok(conn, session, "Completed");
}

enum ph_step ph_imap_listrights(struct ph_conn *conn, struct ph_imap_session *session,
                                const struct ph_imap_command *command)
{
    const struct ph_imap_acl *acl = &command->acl;
    struct ph_access access = ph_imap_access(session);
    struct ph_imap_place place;
    struct ph_bytes identifier;
    struct ph_mailbox mailbox;
    struct ph_error err = {0};
    if (!find_names(session, acl, &place, &identifier)) {
        return ph_imap_bad(conn, session, complaint);
    }
    if (ph_imap_open(conn, session, acl->mailbox, &session->arena, &mailbox, &err) != PH_OK ||
        ph_rights_check(ph_imap_context_of(conn)->mailboxes, &access, &mailbox, PH_RIGHT_ADMINISTER, &err) !=
            PH_OK) {
        return ph_imap_fail(conn, session, &err);
    }
    char all[PH_RIGHTS_TEXT_MAX];
    ph_rights_format(PH_RIGHTS_ALL, true, all);
    struct ph_buf *out = ph_conn_out(conn);
    ph_buf_str(out, "* LISTRIGHTS ");
    ph_imap_put_mailbox(out, session, acl->mailbox);
    ph_buf_byte(out, ' ');
    ph_imap_put_astring(out, acl->identifier); /* as the client wrote it (RFC 4314 section 3.4) */
    if (ph_bytes_eq(identifier, ph_owner_address(session->mailboxes, mailbox.user))) {
        ph_buf_printf(out, " %s\r\n", all); /* always granted */
    } else {
        ph_buf_str(out, " \"\"");
        for (const char *right = all; *right != '\0'; right++) {
            ph_buf_printf(out, " %c", *right);
        }
        ph_buf_str(out, "\r\n");
    }
    return ph_imap_ok(conn, session, "Completed");
}

int ph_imap_put_myrights(struct ph_conn *conn, struct ph_imap_session *session,
                         const struct ph_mailbox *mailbox, struct ph_bytes name, struct ph_error *err)
{
    struct ph_access access = ph_imap_access(session);
    unsigned rights;
    int result = ph_rights_of(ph_imap_context_of(conn)->mailboxes, &access, mailbox, &rights, err);
    if (result == PH_OK) {
        char text[PH_RIGHTS_TEXT_MAX];
        struct ph_buf *out = ph_conn_out(conn);
        ph_rights_format(rights, true, text);
        ph_buf_str(out, "* MYRIGHTS ");
        ph_imap_put_mailbox(out, session, name);
        ph_buf_printf(out, " %s\r\n", rights == 0 ? "\"\"" : text);
    }
    return result;
}

enum ph_step ph_imap_myrights(struct ph_conn *conn, struct ph_imap_session *session,
                              const struct ph_imap_command *command)
{
    struct ph_mailbox mailbox;
    struct ph_error err = {0};
    if (ph_imap_open(conn, session, command->mailbox.mailbox, &session->arena, &mailbox, &err) != PH_OK ||
        ph_imap_put_myrights(conn, session, &mailbox, command->mailbox.mailbox, &err) != PH_OK) {
        return ph_imap_fail(conn, session, &err);
    }
    return ph_imap_ok(conn, session, "Done");
}
