/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Names of mailboxes and patterns of LIST, a NUL between them: a name that was taken is taken the same way again, also one of another user's; and a
 * name matches itself and "*".
 */
#include <stdlib.h>

#include "base/utf8.h"
#include "imap/parse/pattern.h"
#include "mailbox/acl/other_users.h"
#include "mailbox/name.h"
#include "mailbox/tree/james_names.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void check_other_users(struct ph_bytes name, struct ph_arena *arena)
{
    const struct ph_bytes self = PH_BYTES("self@example.org");
    struct ph_bytes user;
    struct ph_bytes inner;
    ph_other_users_parse(self, name, arena, &user, &inner);
    if (user.ptr == self.ptr) {
        check(ph_bytes_eq(inner, name));
        return;
    }
    struct ph_buf again = PH_BUF(name.len + 8);
    ph_other_users_put(&again, user, inner);
    /* The level of the user itself has nothing behind it. */
    check(ph_bytes_eq(ph_bytes_first(ph_buf_view(&again), again.len - (inner.len == 0 ? 1U : 0U)),
                      ph_bytes_first(name, again.len - (inner.len == 0 ? 1U : 0U))));
    ph_buf_fini(&again);
}

static void check_james_names(struct ph_bytes name, struct ph_arena *arena)
{
    const struct ph_bytes self = PH_BYTES("self@example.org");
    struct ph_bytes user;
    struct ph_bytes inner;
    check(ph_james_name_parse(self, name, arena).len > 0 || name.len == 0);
    check(ph_james_subscription_parse(self, name, arena).len > 0 || name.len == 0);
    check(ph_bytes_starts(ph_james_name_format(self, name, arena), PH_BYTES("#")));
    ph_other_users_parse(self, name, arena, &user, &inner);
    if (user.ptr == self.ptr && name.len > 0) {
        const struct ph_bytes row = ph_james_subscription_format(self, name, arena);
        check(ph_bytes_eq(ph_james_subscription_parse(self, row, arena), name));
    }
}

static void check_separator(struct ph_bytes name, struct ph_arena *arena)
{
    struct ph_buf again = PH_BUF(SIZE_MAX);
    ph_other_users_to_client(ph_other_users_stored(name, '/', arena), '/', &again);
    /* Under Other Users, a level can also be spelled as it is stored. */
    check(ph_bytes_eq(ph_buf_view(&again), name) || ph_bytes_starts(name, PH_BYTES(PH_OTHER_USERS)));
    ph_buf_fini(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ph_bytes input = ph_bytes_of(data, size);
    struct ph_bytes name = ph_bytes_first(input, ph_bytes_find(input, '\0'));
    struct ph_bytes pattern = ph_bytes_from(input, name.len + 1);
    struct ph_bytes canonical;
    struct ph_bytes again;
    struct ph_arena arena;
    struct ph_error err = {0};
    ph_arena_init(&arena, 0);
    (void)ph_imap_pattern_matches(pattern, name, '.');
    check_other_users(name, &arena);
    check_james_names(name, &arena);
    check_separator(name, &arena);
    if (ph_mailbox_name_canonical(name, &arena, &canonical, &err) == PH_OK) {
        check(canonical.len > 0 && canonical.len <= PH_MAILBOX_NAME_MAX && ph_utf8_is_valid(canonical));
        check(ph_mailbox_name_canonical(canonical, &arena, &again, &err) == PH_OK &&
              ph_bytes_eq(canonical, again));
        check(ph_imap_pattern_matches(canonical, canonical, '.'));
        check(ph_imap_pattern_matches(PH_BYTES("*"), canonical, '.'));
        check(ph_imap_pattern_matches(PH_BYTES("%"), canonical, '.') ==
              (ph_bytes_find(canonical, PH_MAILBOX_DELIMITER) == canonical.len));
    }
    ph_arena_fini(&arena);
    return 0;
}
