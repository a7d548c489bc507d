/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Who may do what with whose mailboxes: the one place that decides (RFC 4314).
 *
 * An administrator may do everything, an owner everything with his own, and no entry of an access control list changes that.
 * Anybody else may do what the mailbox's list says (mailbox/acl/acl.h): what the entries for the user, their groups and "anyone"
 * give, without what the same identifiers behind "-" take away.
 *
 * Whether a mailbox is there is told to nobody who may not look it up: he gets PH_ENOTFOUND, by the same steps as for a name
 * that no mailbox has, for he is answered from what is shared with him (mailbox/acl/shares.h) and nothing of the mailbox is read.
 *
 * Threads: any. Blocking: the store, of others' mailboxes, where what is shared with the user was not read lately. One's own
 * cost no statement.
 */
#ifndef PH_MAILBOX_RIGHTS_H
#define PH_MAILBOX_RIGHTS_H

#include "mailbox/mailbox.h"
#include "store/mailbox/path.h"
#include "store/message/row.h"

enum ph_right {                                 /* by | */
                PH_RIGHT_LOOKUP = 1,            /* l: see that it is there */
                PH_RIGHT_READ = 2,              /* r */
                PH_RIGHT_SEEN = 4,              /* s: set and clear \Seen */
                PH_RIGHT_WRITE = 8,             /* w: other flags, but for \Deleted */
                PH_RIGHT_INSERT = 16,           /* i */
                PH_RIGHT_POST = 32,             /* p: file into it with Sieve */
                PH_RIGHT_CREATE = 64,           /* k: make mailboxes below it */
                PH_RIGHT_DELETE_MAILBOX = 128,  /* x */
                PH_RIGHT_DELETE_MESSAGES = 256, /* t: set and clear \Deleted */
                PH_RIGHT_EXPUNGE = 512,         /* e */
                PH_RIGHT_ADMINISTER = 1024,     /* a: see and change the list */
};
enum {
    PH_RIGHTS_ALL = 2047,
    PH_RIGHTS_OF_FLAGS = PH_RIGHT_SEEN | PH_RIGHT_WRITE | PH_RIGHT_DELETE_MESSAGES,
    /* Who has none of these does not know of the mailbox (RFC 4314 section 4, MYRIGHTS), and the others are of no use to him. */
    PH_RIGHTS_TO_KNOW = PH_RIGHT_LOOKUP | PH_RIGHT_READ | PH_RIGHT_INSERT | PH_RIGHT_CREATE |
                        PH_RIGHT_DELETE_MAILBOX | PH_RIGHT_ADMINISTER,
};

/* ---- Deciding ---- */

/* What ACCESS may do with MAILBOX; 0: nothing, or there is none. */
int ph_rights_of(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                 const struct ph_mailbox *mailbox, unsigned *out_rights, struct ph_error *err) PH_MUST_USE;
/* Whether it may do all of RIGHTS; 0: whether it may know of the mailbox. PH_EDENIED, or PH_ENOTFOUND of one that it may not
 * look up. */
int ph_rights_check(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                    const struct ph_mailbox *mailbox, unsigned rights, struct ph_error *err) PH_MUST_USE;
/* Finds USER's mailbox NAME (canonical, and the caller's to keep), as ph_mailbox_find does, and checks as above. */
int ph_rights_find(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                   struct ph_bytes name, unsigned rights, struct ph_mailbox_row *out_row, bool *out_exists,
                   struct ph_error *err) PH_MUST_USE;
/* The same as ph_mailbox_find_now does. */
int ph_rights_find_now(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                       struct ph_bytes name, unsigned rights, struct ph_mailbox_row *out_row,
                       bool *out_exists, struct ph_error *err) PH_MUST_USE;
/* What is nobody's business but USER's own and an administrator's. PH_EDENIED. */
int ph_rights_check_owner(const struct ph_access *access, struct ph_id user,
                          struct ph_error *err) PH_MUST_USE;
static inline bool ph_rights_are_owners(const struct ph_access *access, struct ph_id user)
{
    return access->is_administrator || (ph_id_is_set(access->user) && ph_id_eq(access->user, user));
}

/* Those flags of FLAGS (enum ph_flag) that RIGHTS let somebody change; PH_FLAG_RECENT is the server's and stays. Keywords need
 * PH_RIGHT_WRITE. */
unsigned ph_rights_flags(unsigned rights, unsigned flags);
/* KEPT without the flags that RIGHTS do not let somebody set: of a message that he copies or appends. */
struct ph_message_kept ph_rights_kept(unsigned rights, const struct ph_message_kept *kept);
/* Whether ACCESS may do a change of FLAGS and KEYWORDS, be it in part (RFC 4314 section 4, STORE); and what it may do. */
int ph_rights_check_store(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                          const struct ph_mailbox *mailbox, unsigned flags, struct ph_bytes keywords,
                          unsigned *out_rights, struct ph_error *err) PH_MUST_USE;

/* ---- Lists, and how rights are written ---- */

struct ph_acl_entry {
    struct ph_bytes identifier; /* for showing: it has the present address */
    unsigned rights;
    struct ph_bytes stored; /* the same with the id (store/mailbox/acl.h) */
    struct ph_id id;        /* of the user or group; not set for "anyone" */
};

/* What a list gives USER, who is not the owner. It reads only `stored` and `rights`. */
unsigned ph_rights_by_acl(const struct ph_acl_entry *entries, size_t count, struct ph_id user);

/* Letters as in "lrswipkxtea". The obsolete c and d stand for kx and te (RFC 4314 section 2.1.1). False: another letter. */
bool ph_rights_parse(struct ph_bytes letters, unsigned *out_rights);
/* Of a row: what is not known is passed over, as blanks are. */
unsigned ph_rights_of_row(struct ph_bytes letters);
enum { PH_RIGHTS_TEXT_MAX = 16 };
/* With c and d for old clients where one of their members is there. */
void ph_rights_format(unsigned rights, bool with_obsolete, char out_text[PH_RIGHTS_TEXT_MAX]);

#endif
