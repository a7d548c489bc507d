/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/separator.h"

#include "db/separator.h"
#include "mailbox/mailbox.h"
#include "mailbox/name.h"

char ph_mailboxes_separator(struct ph_mailboxes *mailboxes)
{
    return ph_db_separator(ph_mailboxes_db(mailboxes));
}

/* Moves the content of TEXT to ARENA. */
static struct ph_bytes keep(struct ph_buf *text, struct ph_arena *arena)
{
    struct ph_bytes kept = ph_bytes_of(ph_arena_strdup(arena, ph_buf_view(text)), text->len);
    ph_buf_fini(text);
    return kept;
}

struct ph_bytes ph_mailbox_name_stored(struct ph_bytes shown, char separator, struct ph_arena *arena)
{
    struct ph_buf text = PH_BUF(SIZE_MAX);
    ph_mailbox_name_parse(shown, separator, &text);
    return keep(&text, arena);
}

struct ph_bytes ph_mailbox_name_shown(struct ph_bytes stored, char separator, struct ph_arena *arena)
{
    struct ph_buf text = PH_BUF(SIZE_MAX);
    ph_mailbox_name_format(stored, separator, &text);
    return keep(&text, arena);
}
