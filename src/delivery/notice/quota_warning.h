/* SPDX-License-Identifier: Apache-2.0 */
/* The part of quota warnings that the configuration sets. */
#ifndef PH_DELIVERY_QUOTA_WARNING_H
#define PH_DELIVERY_QUOTA_WARNING_H

#include "delivery/notice/quota_text.h"

struct ph_deliveries;

/* The texts of TEMPLATE must live as long as DELIVERIES, even if they are replaced. Any thread. */
void ph_quota_warnings_set_template(struct ph_deliveries *deliveries,
                                    const struct ph_quota_template *template);

#endif
