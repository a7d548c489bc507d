/* SPDX-License-Identifier: Apache-2.0 */
/* The language in which the server writes to someone, by the policy setting `language`. Threads: any. Nothing blocks. */
#ifndef PH_DELIVERY_LANGUAGE_CHOICE_H
#define PH_DELIVERY_LANGUAGE_CHOICE_H

#include "delivery/delivery.h"
#include "delivery/language/catalog.h"

struct ph_catalogs *ph_deliveries_catalogs(struct ph_deliveries *deliveries);

/* Returns the language that is set for USER personally, or nothing. */
struct ph_bytes ph_language_of_user(struct ph_deliveries *deliveries, struct ph_id user,
                                    struct ph_arena *arena);

/* Returns the language of READER, an address, or of its domain. A stranger gets that of WRITER, which is the address or "@domain"
 * that the text is about. The site's comes last. Either may be empty. */
struct ph_wording ph_wording_for(struct ph_deliveries *deliveries, struct ph_bytes reader,
                                 struct ph_bytes writer);

#endif
