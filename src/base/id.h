/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The permanent id of an account, a group or an alias (docs/adr/0036-ids.md). account/ids.h finds the id of an address, and the reverse.
 *
 * An id is text: the address that its holder was created with, followed by "#" and a number if that address had an earlier holder.
 * So it can look like an address that another account has now. Use `text` only to store, hash or sort an id, and never show it.
 *
 * Like a struct ph_bytes, an id borrows its text. A zeroed one stands for nobody.
 */
#ifndef PH_BASE_ID_H
#define PH_BASE_ID_H

#include "base/arena.h"
#include "base/uuid.h"

struct ph_id {
    struct ph_bytes text;
};

enum { PH_ID_MAX = 64 + 1 + 255 + 1 + 20 };
#define PH_NO_ID ((struct ph_id){{NULL, 0}})

/* Returns the id whose `text` was stored as TEXT. */
static inline struct ph_id ph_id_stored(struct ph_bytes text)
{
    return (struct ph_id){text};
}

static inline bool ph_id_is_set(struct ph_id id)
{
    return id.text.len > 0;
}

static inline bool ph_id_eq(struct ph_id a, struct ph_id b)
{
    return ph_bytes_eq(a.text, b.text);
}

static inline struct ph_id ph_id_copy(struct ph_arena *arena, struct ph_id id)
{
    return (struct ph_id){ph_arena_bytes(arena, id.text)};
}

/* Returns the form that operators see. */
static inline struct ph_uuid ph_id_uuid(struct ph_id id)
{
    return ph_uuid_from_name(PH_BYTES("#account"), id.text, PH_BYTES("id"));
}

/* Returns the address that the id or the reference (account/ids.h) in TEXT was created with. Indexes by domain use it. */
static inline struct ph_bytes ph_id_first_address(struct ph_bytes text)
{
    const uint8_t *at = text.len == 0 ? NULL : memrchr(text.ptr, '@', text.len);
    size_t end = at == NULL ? text.len : (size_t)(at - text.ptr);
    while (end < text.len && text.ptr[end] != '#' && text.ptr[end] != '/') {
        end++;
    }
    return ph_bytes_first(text, end);
}

#endif
