/* SPDX-License-Identifier: Apache-2.0 */
#include "account/mapping/alias_target.h"

#define LMTP_ROUTE "an LMTP route to a program (posthouse route add ADDRESS lmtp:unix:PATH)"

const char *ph_alias_target_unsupported(struct ph_bytes target)
{
    target = ph_bytes_starts(target, PH_BYTES("\"")) ? ph_bytes_from(target, 1) : target;
    if (ph_bytes_starts(target, PH_BYTES("|"))) {
        return "delivery to a command is not supported, use " LMTP_ROUTE;
    }
    if (ph_bytes_eq(target, PH_BYTES("/dev/null")) || ph_bytes_eq(target, PH_BYTES("/dev/null\""))) {
        return NULL;
    }
    if (ph_bytes_starts(target, PH_BYTES("/")) || ph_bytes_starts(target, PH_BYTES("~/"))) {
        return "delivery to a file is not supported, use a user's mailbox or " LMTP_ROUTE;
    }
    return ph_bytes_istarts(target, PH_BYTES(":include:"))
               ? ":include: is not supported, list its addresses instead"
               : NULL;
}
