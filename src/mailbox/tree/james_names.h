/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The ways in which Apache James and its clients write the name of a mailbox. For the user bob@example.org:
 *
 *     #private.Work                    own mailbox Work
 *     #private.bob@example.org.Work    the same, as James 3.8 lists it for the reference #private
 *     #user.ann__lee.Work              Work of ann.lee@example.org. In the user's level "__" is "." and "_-" is "_".
 *     #private:bob@example.org:Work    a row of the table `subscription`. In the user "/;" is ":" and "//" is "/".
 *
 * These functions convert them to and from the names of mailbox/acl/other_users.h. SELF is the user who sees the name.
 * Results are in ARENA or are part of the input. Pure functions.
 */
#ifndef PH_MAILBOX_JAMES_NAMES_H
#define PH_MAILBOX_JAMES_NAMES_H

#include "base/arena.h"

#define PH_JAMES_PRIVATE "#private"
#define PH_JAMES_USERS "#user"

/* Returns NAME unchanged if it is in neither namespace. */
struct ph_bytes ph_james_name_parse(struct ph_bytes self, struct ph_bytes name, struct ph_arena *arena);
/* Returns NAME in #private if it is SELF's, or else in #user. */
struct ph_bytes ph_james_name_format(struct ph_bytes self, struct ph_bytes name, struct ph_arena *arena);

/* Returns ROW unchanged if it is a plain name, which James accepts too. */
struct ph_bytes ph_james_subscription_parse(struct ph_bytes self, struct ph_bytes row,
                                            struct ph_arena *arena);
struct ph_bytes ph_james_subscription_format(struct ph_bytes self, struct ph_bytes name,
                                             struct ph_arena *arena);

#endif
