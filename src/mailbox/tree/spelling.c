/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/tree/spelling.h"

#include "base/local.h"
#include "base/text/spelling.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/name.h"
#include "mailbox/tree/catalog.h"

struct search {
    struct ph_bytes name;
    struct ph_arena *arena;
    struct ph_bytes found; /* the first levels of a mailbox's name */
    size_t covered;        /* the length of the same levels in `name` */
};

static struct ph_bytes level_at(struct ph_bytes name, size_t at)
{
    name = ph_bytes_from(name, at);
    return ph_bytes_first(name, ph_bytes_find(name, PH_MAILBOX_DELIMITER));
}

static int compare_levels(const struct ph_mailbox_row *row, void *ctx)
{
    struct search *search = ctx;
    size_t covered = 0;
    size_t len = 0;
    for (size_t at = 0, row_at = 0; at < search->name.len && row_at < row->name.len;
         at = covered + 1, row_at = len + 1) {
        const struct ph_bytes level = level_at(search->name, at);
        const struct ph_bytes row_level = level_at(row->name, row_at);
        if (!ph_bytes_eq(ph_unicode_nfc(level, search->arena), ph_unicode_nfc(row_level, search->arena))) {
            break;
        }
        covered = at + level.len;
        len = row_at + row_level.len;
    }
    const struct ph_bytes levels = ph_bytes_first(row->name, len);
    if (covered > search->covered || (covered > 0 && covered == search->covered &&
                                      ph_bytes_eq(levels, ph_bytes_first(search->name, covered)))) {
        search->found = ph_arena_bytes(search->arena, levels);
        search->covered = covered;
    }
    return PH_OK;
}

int ph_mailbox_name_resolve(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes name,
                            struct ph_arena *arena, struct ph_bytes *out_name, struct ph_error *err)
{
    PH_TRY(ph_mailbox_name_canonical(name, arena, out_name, err));
    if (!ph_unicode_has_other_form(*out_name)) {
        return PH_OK;
    }
    struct ph_mailbox_row row = {.user = user, .name = *out_name};
    if (ph_store_mailbox_get(mailboxes->db, &row, NULL) == PH_OK) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(scratch);
    struct search search = {.name = *out_name, .arena = &scratch, .found = PH_BYTES("")};
    PH_TRY(ph_catalog_list(mailboxes, user, compare_levels, &search, err));
    const struct ph_bytes rest = ph_unicode_nfc(ph_bytes_from(search.name, search.covered), &scratch);
    const char *whole = ph_arena_printf(&scratch, "%s%s", ph_arena_strdup(&scratch, search.found),
                                        ph_arena_strdup(&scratch, rest));
    return ph_mailbox_name_canonical(ph_bytes_str(whole), arena, out_name, err);
}
