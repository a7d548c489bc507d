/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/acl/rights.h"

#include "mailbox/acl/shares.h"
#include "mailbox/changes/log.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/name.h"
#include "mailbox/owner.h"
#include "mailbox/separator.h"

/* ---- Letters ---- */

/* In the order in which they are told. */
static const struct {
    char letter;
    unsigned rights;
} letters[] = {
    {'l', PH_RIGHT_LOOKUP},
    {'r', PH_RIGHT_READ},
    {'s', PH_RIGHT_SEEN},
    {'w', PH_RIGHT_WRITE},
    {'i', PH_RIGHT_INSERT},
    {'p', PH_RIGHT_POST},
    {'k', PH_RIGHT_CREATE},
    {'x', PH_RIGHT_DELETE_MAILBOX},
    {'t', PH_RIGHT_DELETE_MESSAGES},
    {'e', PH_RIGHT_EXPUNGE},
    {'a', PH_RIGHT_ADMINISTER},
    {'c', PH_RIGHT_CREATE | PH_RIGHT_DELETE_MAILBOX}, /* obsolete, from here on */
    {'d', PH_RIGHT_DELETE_MESSAGES | PH_RIGHT_EXPUNGE},
};
enum { LETTERS = sizeof letters / sizeof letters[0], LETTERS_NOW = LETTERS - 2 };
_Static_assert((int)LETTERS < (int)PH_RIGHTS_TEXT_MAX, "all letters and a NUL");

static unsigned right_of(uint8_t letter)
{
    for (unsigned i = 0; i < LETTERS; i++) {
        if (letters[i].letter == (char)letter) {
            return letters[i].rights;
        }
    }
    return 0;
}

bool ph_rights_parse(struct ph_bytes text, unsigned *out_rights)
{
    *out_rights = 0;
    for (size_t i = 0; i < text.len; i++) {
        unsigned rights = right_of(text.ptr[i]);
        if (rights == 0) {
            return false;
        }
        *out_rights |= rights;
    }
    return true;
}

unsigned ph_rights_of_row(struct ph_bytes text)
{
    unsigned rights = 0;
    for (size_t i = 0; i < text.len; i++) {
        rights |= right_of(text.ptr[i]);
    }
    return rights;
}

void ph_rights_format(unsigned rights, bool with_obsolete, char out_text[PH_RIGHTS_TEXT_MAX])
{
    size_t len = 0;
    for (unsigned i = 0; i < (with_obsolete ? LETTERS : LETTERS_NOW); i++) {
        if ((rights & letters[i].rights) != 0) {
            out_text[len++] = letters[i].letter;
        }
    }
    out_text[len] = '\0';
}

/* ---- Lists ---- */

/* "anyone" is called "anybody" by James, and "authenticated", which all are who ask; no user has such a name. */
static bool is_meant(struct ph_bytes identifier, struct ph_id user)
{
    return ph_bytes_eq(identifier, user.text) || ph_bytes_eq(identifier, PH_BYTES("anyone")) ||
           ph_bytes_eq(identifier, PH_BYTES("anybody")) || ph_bytes_eq(identifier, PH_BYTES("authenticated"));
}

unsigned ph_rights_by_acl(const struct ph_acl_entry *entries, size_t count, struct ph_id user)
{
    unsigned given = 0;
    unsigned taken = 0;
    for (size_t i = 0; i < count; i++) {
        struct ph_bytes identifier = entries[i].stored;
        if (is_meant(identifier, user)) {
            given |= entries[i].rights;
        } else if (ph_bytes_starts(identifier, PH_BYTES("-")) &&
                   is_meant(ph_bytes_from(identifier, 1), user)) {
            taken |= entries[i].rights;
        }
    }
    return given & ~taken;
}

unsigned ph_rights_flags(unsigned rights, unsigned flags)
{
    unsigned allowed = PH_FLAG_RECENT;
    allowed |= (rights & PH_RIGHT_SEEN) != 0 ? (unsigned)PH_FLAG_SEEN : 0U;
    allowed |= (rights & PH_RIGHT_DELETE_MESSAGES) != 0 ? (unsigned)PH_FLAG_DELETED : 0U;
    allowed |= (rights & PH_RIGHT_WRITE) != 0 ? ~(unsigned)(PH_FLAG_SEEN | PH_FLAG_DELETED) : 0U;
    return flags & allowed;
}

struct ph_message_kept ph_rights_kept(unsigned rights, const struct ph_message_kept *kept)
{
    struct ph_message_kept allowed = *kept;
    allowed.flags = ph_rights_flags(rights, kept->flags);
    if ((rights & PH_RIGHT_WRITE) == 0) {
        allowed.keywords = (struct ph_bytes){NULL, 0};
    }
    return allowed;
}

/* ---- Deciding ---- */

int ph_rights_check_owner(const struct ph_access *access, struct ph_id user, struct ph_error *err)
{
    return ph_rights_are_owners(access, user)
               ? PH_OK
               : ph_fail(err, PH_EDENIED, "only the owner has permission to do this in these mailboxes");
}

/* Fails because the rights HAS lack some of NEEDED. NAME is for the error text. */
static int refuse(const struct ph_mailboxes *mailboxes, unsigned has, unsigned needed,
                  const struct ph_access *access, struct ph_id user, struct ph_bytes name,
                  struct ph_error *err)
{
    const struct ph_bytes owner = ph_owner_address(mailboxes, user);
    const struct ph_bytes asker = ph_owner_address(mailboxes, access->user);
    if ((has & PH_RIGHT_LOOKUP) == 0) {
        return ph_fail(err, PH_ENOTFOUND, "mailbox %.*s of %.*s does not exist", (int)name.len,
                       (const char *)name.ptr, (int)owner.len, (const char *)owner.ptr);
    }
    char text[PH_RIGHTS_TEXT_MAX];
    ph_rights_format(needed & ~has, false, text);
    return ph_fail(err, PH_EDENIED, "%.*s lacks the right %s on mailbox %.*s of %.*s", (int)asker.len,
                   (const char *)asker.ptr, text, (int)name.len, (const char *)name.ptr, (int)owner.len,
                   (const char *)owner.ptr);
}

static int judge(struct ph_mailboxes *mailboxes, unsigned has, unsigned needed,
                 const struct ph_access *access, struct ph_id user, struct ph_bytes name,
                 struct ph_error *err)
{
    if (needed == 0 ? (has & PH_RIGHTS_TO_KNOW) != 0 : (has & needed) == needed) {
        return PH_OK;
    }
    struct ph_buf shown = PH_BUF(SIZE_MAX);
    ph_mailbox_name_format(name, ph_mailboxes_separator(mailboxes), &shown);
    int result = refuse(mailboxes, has, needed, access, user, ph_bytes_str(ph_buf_cstr(&shown)), err);
    ph_buf_fini(&shown);
    return result;
}

int ph_rights_of(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                 const struct ph_mailbox *mailbox, unsigned *out_rights, struct ph_error *err)
{
    ph_change_log_note_owner(mailboxes, &mailbox->id, mailbox->user);
    if (ph_rights_are_owners(access, mailbox->user)) {
        *out_rights = PH_RIGHTS_ALL;
        return PH_OK;
    }
    struct ph_shares *shares = NULL;
    *out_rights = 0;
    if (ph_owner_has_ended(mailboxes, mailbox->user)) {
        return PH_OK;
    }
    int result = ph_mailbox_check_owner(mailboxes, mailbox->user, err);
    result = result == PH_OK ? ph_shares_get(mailboxes, access->user, &shares, err) : result;
    if (result == PH_OK) {
        const struct ph_share *share = ph_shares_find_id(shares, &mailbox->id);
        *out_rights = share == NULL ? 0 : share->rights;
        result = share == NULL ? ph_shares_check_complete(shares, err) : PH_OK;
        ph_shares_unref(&shares);
    }
    return result;
}

int ph_rights_check(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                    const struct ph_mailbox *mailbox, unsigned rights, struct ph_error *err)
{
    unsigned has;
    int result = ph_rights_of(mailboxes, access, mailbox, &has, err);
    return result == PH_OK ? judge(mailboxes, has, rights, access, mailbox->user, mailbox->name, err)
                           : result;
}

int ph_rights_check_store(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                          const struct ph_mailbox *mailbox, unsigned flags, struct ph_bytes keywords,
                          unsigned *out_rights, struct ph_error *err)
{
    int result = ph_rights_of(mailboxes, access, mailbox, out_rights, err);
    unsigned changed = flags & ~(unsigned)PH_FLAG_RECENT;
    bool changes_all = changed == 0 && keywords.len == 0; /* takes all away */
    unsigned needed = (changed & PH_FLAG_SEEN) != 0 || changes_all ? (unsigned)PH_RIGHT_SEEN : 0U;
    needed |= (changed & PH_FLAG_DELETED) != 0 || changes_all ? (unsigned)PH_RIGHT_DELETE_MESSAGES : 0U;
    bool has_others = (changed & ~(unsigned)(PH_FLAG_SEEN | PH_FLAG_DELETED)) != 0 || keywords.len > 0;
    needed |= has_others || changes_all ? (unsigned)PH_RIGHT_WRITE : 0U;
    if (result != PH_OK || (*out_rights & needed) != 0) {
        return result;
    }
    return judge(mailboxes, *out_rights, needed, access, mailbox->user, mailbox->name, err);
}

/* Somebody else's, by what is shared with him who asks. */
static int find_shared(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                       struct ph_bytes name, unsigned rights, struct ph_mailbox_row *out_row,
                       bool *out_exists, struct ph_error *err)
{
    struct ph_shares *shares;
    *out_exists = true;
    *out_row = (struct ph_mailbox_row){.user = user, .name = name};
    int result = ph_shares_get(mailboxes, access->user, &shares, err);
    if (result != PH_OK) {
        return result;
    }
    const struct ph_share *share = ph_shares_find_name(shares, user, name);
    if (share != NULL) {
        out_row->id = share->mailbox.id;
        out_row->uid_validity = share->mailbox.uid_validity;
    } else {
        result = ph_shares_check_complete(shares, err);
    }
    result = result == PH_OK
                 ? judge(mailboxes, share == NULL ? 0 : share->rights, rights, access, user, name, err)
                 : result;
    ph_shares_unref(&shares);
    return result;
}

int ph_rights_find(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                   struct ph_bytes name, unsigned rights, struct ph_mailbox_row *out_row, bool *out_exists,
                   struct ph_error *err)
{
    return ph_rights_are_owners(access, user)
               ? ph_mailbox_find(mailboxes, user, name, out_row, out_exists, err)
               : find_shared(mailboxes, access, user, name, rights, out_row, out_exists, err);
}

int ph_rights_find_now(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                       struct ph_bytes name, unsigned rights, struct ph_mailbox_row *out_row,
                       bool *out_exists, struct ph_error *err)
{
    if (ph_rights_are_owners(access, user)) {
        return ph_mailbox_find_now(mailboxes, user, name, out_row, out_exists, err);
    }
    int result = find_shared(mailboxes, access, user, name, rights, out_row, out_exists, err);
    if (result != PH_OK || mailboxes->caps.sees_all_changes) {
        return result;
    }
    /* Through another node the name may have become another mailbox's, or nobody's, since the shares were read. */
    const struct ph_uuid shared = out_row->id;
    const struct ph_bytes owner = ph_owner_address(mailboxes, user);
    result = ph_mailbox_find_now(mailboxes, user, name, out_row, out_exists, err);
    return result != PH_OK || ph_uuid_eq(&out_row->id, &shared)
               ? result
               : ph_fail(err, PH_ENOTFOUND, "mailbox %.*s of %.*s is no longer shared", (int)name.len,
                         (const char *)name.ptr, (int)owner.len, (const char *)owner.ptr);
}
