/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/core/accounts.h"

#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "jmap/mailbox/folders.h"
#include "mailbox/acl/shares.h"

enum {

    CHANGES =
        PH_RIGHTS_OF_FLAGS | PH_RIGHT_INSERT | PH_RIGHT_EXPUNGE | PH_RIGHT_CREATE | PH_RIGHT_DELETE_MAILBOX
};

void ph_jmap_begin_account(struct ph_jmap_request *request, struct ph_id user)
{
    request->access.user = user;
    request->owner = user;
    request->account = ph_jmap_account_id(request->jmap, user, &request->arena);
}

bool ph_jmap_is_own_account(const struct ph_jmap_request *request)
{
    return ph_id_eq(request->owner, request->access.user);
}

/* ---- Who shares something ---- */

struct owner {
    struct ph_id id;
    bool is_read_only;
};

struct listing {
    const struct ph_jmap *jmap;
    struct ph_access access;
    struct ph_arena arena;
    struct owner *owners;
    size_t count;
    struct ph_error *err;
};

static int see(const struct ph_mailbox *mailbox, void *ctx)
{
    struct listing *listing = ctx;
    unsigned rights;
    int result = ph_rights_of(listing->jmap->mailboxes, &listing->access, mailbox, &rights, listing->err);
    if (result != PH_OK || (rights & PH_RIGHT_READ) == 0) {
        return result;
    }
    /* They come by owner. */
    if (listing->count == 0 || !ph_id_eq(listing->owners[listing->count - 1].id, mailbox->user)) {
        listing->owners = ph_realloc(listing->owners, (listing->count + 1) * sizeof *listing->owners);
        listing->owners[listing->count++] = (struct owner){ph_id_copy(&listing->arena, mailbox->user), true};
    }
    listing->owners[listing->count - 1].is_read_only &= (rights & CHANGES) == 0;
    return PH_OK;
}

int ph_jmap_list_accounts(const struct ph_jmap *jmap, struct ph_id user,
                          void (*each)(void *ctx, struct ph_id owner, bool is_read_only), void *ctx,
                          struct ph_error *err)
{
    if (!ph_id_is_set(user)) {
        return PH_OK; /* nobody */
    }
    struct listing listing = {.jmap = jmap, .access.user = user, .err = err};
    ph_arena_init(&listing.arena, 0);
    int result = ph_mailbox_list_shared(jmap->mailboxes, &listing.access, see, &listing, err);
    for (size_t i = 0; result == PH_OK && i < listing.count; i++) {
        each(ctx, listing.owners[i].id, listing.owners[i].is_read_only);
    }
    free(listing.owners);
    ph_arena_fini(&listing.arena);
    return result;
}

/* ---- Choosing one ---- */

struct choice {
    struct ph_jmap_request *request;
    const char *wanted;
    struct ph_id owner;
};

static void compare(void *ctx, struct ph_id owner, bool is_read_only)
{
    struct choice *choice = ctx;
    PH_LOCAL_ARENA(arena);
    (void)is_read_only;
    if (strcmp(ph_jmap_account_id(choice->request->jmap, owner, &arena), choice->wanted) == 0) {
        choice->owner = ph_id_copy(&choice->request->arena, owner);
    }
}

int ph_jmap_choose_account(struct ph_jmap_request *request, const char *id, struct ph_error *err)
{
    struct choice choice = {request, id};
    int result = PH_OK;
    if (strcmp(id, request->account) == 0) {
        return PH_OK;
    }
    if (ph_id_is_set(request->access.user)) {
        compare(&choice, request->access.user, false);
    }
    if (!ph_id_is_set(choice.owner) && id[0] == 'u') {
        result = ph_jmap_list_accounts(request->jmap, request->access.user, compare, &choice, err);
    }
    if (result == PH_OK && !ph_id_is_set(choice.owner)) {
        result = ph_fail(err, PH_ENOTFOUND, "no such account");
    }
    if (result == PH_OK) {
        ph_jmap_forget_folders(request);
        request->owner = choice.owner;
        request->account = ph_jmap_account_id(request->jmap, choice.owner, &request->arena);
    }
    return result;
}
