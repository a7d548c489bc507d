/* SPDX-License-Identifier: Apache-2.0 */
/* A user's password hashes as the content of the operation "import user": a JSON object with the columns in hexadecimal. */
#ifndef PH_ADMIN_USER_RECORD_H
#define PH_ADMIN_USER_RECORD_H

#include "base/buf.h"
#include "store/account/user.h"

enum { PH_USER_RECORD_MAX = 16384 };

void ph_user_record_put(const struct ph_user_row *row, struct ph_buf *out);
/* Fills in all but the id. The views belong to ARENA. PH_EINVALID. */
int ph_user_record_parse(struct ph_bytes text, struct ph_arena *arena, struct ph_user_row *out_row,
                         struct ph_error *err) PH_MUST_USE;

#endif
