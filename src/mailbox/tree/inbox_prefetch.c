/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/tree/inbox_prefetch.h"

#include "base/local.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/tree/path_cache.h"

/* An INBOX that does not exist yet is not cached and so is read twice. For a few users that outweighs the gain. */
enum { USERS_MIN = 32 };

struct lookup {
    struct ph_mailbox_row row;
    uint64_t ticket;
    struct ph_value params[2];
};

struct prefetch {
    struct ph_mailboxes *mailboxes;
    struct lookup *lookups;
};

static int cache_path(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    const struct prefetch *prefetch = ctx;
    struct lookup *lookup = &prefetch->lookups[index];
    int result = ph_store_mailbox_take(rows, &lookup->row, err);
    if (result == PH_OK) {
        ph_path_cache_put(prefetch->mailboxes->paths, &lookup->row, lookup->ticket);
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

void ph_inboxes_prefetch(struct ph_mailboxes *mailboxes, const struct ph_id *users, unsigned count)
{
    if (count < USERS_MIN || !mailboxes->caps.has_remote_reads) {
        return;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_error ignored = {0};
    struct prefetch prefetch = {mailboxes, ph_arena_alloc(&arena, count * sizeof *prefetch.lookups)};
    struct ph_db_read *reads = ph_arena_alloc(&arena, count * sizeof *reads);
    size_t missing = 0;
    for (unsigned i = 0; i < count; i++) {
        struct lookup *lookup = &prefetch.lookups[missing];
        lookup->row = (struct ph_mailbox_row){.user = users[i], .name = PH_BYTES("INBOX")};
        if (!ph_path_cache_get(mailboxes->paths, &lookup->row, &lookup->ticket)) {
            reads[missing++] = ph_store_mailbox_read(&lookup->row, lookup->params);
        }
    }
    if (missing > 0) {
        (void)!ph_db_query_each(mailboxes->db, reads, missing, NULL, cache_path, &prefetch, &ignored);
    }
}
