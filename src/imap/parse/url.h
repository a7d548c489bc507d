/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Relative IMAP URLs of a message or a part of one (RFC 5092), as CATENATE uses them:
 *
 *     /Drafts;UIDVALIDITY=7/;UID=20/;SECTION=1.2/;PARTIAL=0.1024
 *
 * Only the UID is required. A URL with a scheme, a host or URLAUTH is refused. Pure. Budget: PH_IMAP_URL_MAX bytes.
 */
#ifndef PH_IMAP_PARSE_URL_H
#define PH_IMAP_PARSE_URL_H

#include "imap/command.h"

enum { PH_IMAP_URL_MAX = 4096 };

struct ph_imap_url {
    struct ph_bytes mailbox; /* UTF-8, as the client writes it; empty: the selected mailbox */
    uint32_t uid_validity;   /* 0: any */
    uint32_t uid;
    struct ph_imap_section section;
    uint64_t offset;
    uint64_t length; /* UINT64_MAX: to the end */
};

/* Return whether TEXT is such a URL. The result points into ARENA. */
bool ph_imap_url_parse(struct ph_bytes text, struct ph_arena *arena, struct ph_imap_url *out_url);

#endif
