/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/acl/owners.h"

#include "account/domain_settings.h"
#include "account/ids.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/owner.h"

/* Reports whether NAME is under an owner's level. If so, *OUT_LEVEL is that level without its escapes. */
static bool split(const struct ph_mailboxes *mailboxes, struct ph_id self, struct ph_bytes name,
                  struct ph_arena *arena, struct ph_bytes *out_level, struct ph_bytes *out_name)
{
    ph_other_users_parse(ph_owner_address(mailboxes, self), name, arena, out_level, out_name);
    return out_name->len != name.len;
}

bool ph_owners_parse(const struct ph_mailboxes *mailboxes, struct ph_id self, struct ph_bytes name,
                     struct ph_arena *arena, struct ph_id *out_owner, struct ph_bytes *out_name)
{
    struct ph_bytes address;
    if (!split(mailboxes, self, name, arena, &address, out_name)) {
        *out_owner = self;
        return true;
    }
    /* A client must not reach an account by the text of its id. */
    const bool is_address = ph_id_first_address(address).len == address.len;
    *out_owner = ph_id_of(ph_mailboxes_account_states(mailboxes), is_address ? address : PH_BYTES("@"));
    return is_address;
}

void ph_owners_put(const struct ph_mailboxes *mailboxes, struct ph_buf *out, struct ph_id owner,
                   struct ph_bytes name)
{
    ph_other_users_put(out, ph_owner_address(mailboxes, owner), name);
}

struct ph_bytes ph_owners_keep(const struct ph_mailboxes *mailboxes, struct ph_id self, struct ph_bytes name,
                               struct ph_arena *arena)
{
    struct ph_id owner;
    struct ph_bytes inner;
    if (!ph_owners_parse(mailboxes, self, name, arena, &owner, &inner)) {
        return PH_BYTES("");
    }
    return inner.len == name.len ? name : ph_other_users_replace(name, owner.text, arena);
}

struct ph_bytes ph_owners_show(const struct ph_mailboxes *mailboxes, struct ph_id self, struct ph_bytes kept,
                               struct ph_arena *arena)
{
    struct ph_bytes level;
    struct ph_bytes inner;
    if (!split(mailboxes, self, kept, arena, &level, &inner)) {
        return kept;
    }
    const struct ph_id owner = ph_id_stored(level);
    const struct ph_bytes address = ph_owner_address(mailboxes, owner);
    /* Any name can be subscribed, which must not reveal the renames and removals of another customer. */
    if (!ph_id_is_current(ph_mailboxes_account_states(mailboxes), owner) ||
        (mailboxes->accounts != NULL &&
         ph_domains_are_apart(mailboxes->accounts, ph_owner_address(mailboxes, self), address))) {
        return PH_BYTES("");
    }
    return ph_other_users_replace(kept, address, arena);
}
