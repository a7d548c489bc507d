/* SPDX-License-Identifier: Apache-2.0 */
/* What a delivery adds to the statistics (delivery/statistics.h). Every count is of recipients. A dry run counts nothing. */
#ifndef PH_DELIVERY_COUNTING_H
#define PH_DELIVERY_COUNTING_H

#include "delivery/delivery.h"
#include "delivery/statistics.h"
#include "queue/message.h"

struct ph_statistics *ph_counting_open(const struct ph_deliveries_options *options);

/* Counts a message that was stored. Call it before its outcomes are written. */
void ph_counting_stored(const struct ph_delivery *delivery);
/* Counts a refusal, unless the server wrote the message. LOCAL is the recipient as an address in a local domain, or empty. */
void ph_counting_refused(struct ph_delivery *delivery, struct ph_bytes local);
/* Counts a recipient of the queued MESSAGE that has failed or expired. */
void ph_counting_bounced(const struct ph_deliveries *deliveries, const struct ph_queue_message *message);

#endif
