/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Commands about rights: RFC 4314 section 7.
 */
#include "mailbox/acl/acl.h"
#include "base/utf8.h"
#include "imap/parse/parse.h"

static const char bad_name[] = "Invalid mailbox name";

static const char *take_identifier(struct ph_imap_reader *reader, struct ph_imap_acl *acl)
{
    bool is_good = ph_imap_take(reader, ' ') && ph_imap_astring(reader, &acl->identifier) &&
                   acl->identifier.len > 0 && ph_utf8_is_valid(acl->identifier);
    return is_good ? NULL : "Invalid identifier";
}

const char *ph_imap_parse_deleteacl(struct ph_imap_reader *reader, struct ph_imap_command *out_command)
{
    struct ph_imap_acl *acl = &out_command->acl;
    *acl = (struct ph_imap_acl){.how = PH_ACL_REPLACE};
    return ph_imap_take(reader, ' ') && ph_imap_mailbox(reader, &acl->mailbox) ? take_identifier(reader, acl)
                                                                               : bad_name;
}

const char *ph_imap_parse_setacl(struct ph_imap_reader *reader, struct ph_imap_command *out_command)
{
    struct ph_imap_acl *acl = &out_command->acl;
    struct ph_bytes letters;
    const char *complaint = ph_imap_parse_deleteacl(reader, out_command);
    if (complaint != NULL) {
        return complaint;
    }
    if (!ph_imap_take(reader, ' ') || !ph_imap_astring(reader, &letters)) {
        return "Usage: SETACL mailbox identifier rights";
    }
    if (letters.len > 0 && (letters.ptr[0] == '+' || letters.ptr[0] == '-')) {
        acl->how = letters.ptr[0] == '+' ? PH_ACL_ADD : PH_ACL_REMOVE;
        letters = ph_bytes_from(letters, 1);
    }
    return ph_rights_parse(letters, &acl->rights) ? NULL
                                                  : "Invalid rights, expected letters from lrswipkxteacd";
}
