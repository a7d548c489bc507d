/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The envelope recipients that lead to each mailbox. Its copy has an X-Original-To field for each of them, unless the user's own
 * address is the only one. Delivered-To names that.
 */
#include "account/address.h"
#include "account/user_name.h"
#include "base/local.h"
#include "base/text/spelling.h"
#include "delivery/filing/filing.h"
#include "delivery/trace.h"

/* The same address leads to the same targets, so one TARGET tells. */
static bool is_repeated(const struct ph_delivery *delivery, const struct ph_delivery_target *target,
                        struct ph_bytes address)
{
    bool is_found = ph_address_eq(ph_filing_named_as(delivery, target), address);
    for (unsigned i = 0; !is_found && i < target->also_named_count; i++) {
        is_found = ph_address_eq(target->also_named[i], address);
    }
    return is_found;
}

void ph_filing_name_targets(struct ph_delivery *delivery)
{
    struct ph_delivery_target *targets = delivery->targets.list;
    const unsigned count = delivery->recipient_count;
    const unsigned room = (count < PH_ORIGINAL_TO_MAX ? count : PH_ORIGINAL_TO_MAX) - 1;
    for (unsigned i = 0; i < delivery->targets.count; i++) {
        targets[i].named_by = 0;
        targets[i].also_named_count = 0;
    }
    for (unsigned i = 0; i < count; i++) {
        const struct ph_delivery_recipient *recipient = &delivery->recipients[i];
        if (recipient->target_count == 0 ||
            is_repeated(delivery, &targets[recipient->targets[0]], recipient->address)) {
            continue;
        }
        for (unsigned k = 0; k < recipient->target_count; k++) {
            struct ph_delivery_target *target = &targets[recipient->targets[k]];
            if (target->named_by == 0) {
                target->named_by = i + 1;
            } else if (target->also_named_count < room) {
                if (target->also_named == NULL) {
                    target->also_named = ph_arena_alloc(&delivery->arena, room * sizeof *target->also_named);
                }
                target->also_named[target->also_named_count++] = recipient->address;
            }
        }
    }
}

struct ph_bytes ph_filing_named_as(const struct ph_delivery *delivery,
                                   const struct ph_delivery_target *target)
{
    return target->named_by == 0 ? PH_BYTES("") : delivery->recipients[target->named_by - 1].address;
}

static bool is_own_address(const struct ph_delivery *delivery, struct ph_id user, struct ph_bytes address)
{
    if (ph_address_eq(address, ph_delivery_name(delivery, user))) {
        return true;
    }
    PH_LOCAL_ARENA(arena);
    return ph_address_canonical(address, &arena, &address, NULL) == PH_OK &&
           ph_bytes_eq(address, ph_user_address(delivery->shared->options.accounts, user, &arena));
}

size_t ph_filing_put_trace(struct ph_buf *out, const struct ph_delivery *delivery,
                           const struct ph_delivery_target *target)
{
    const struct ph_bytes first = ph_filing_named_as(delivery, target);
    ph_trace_put_return_path(out, delivery->sender);
    ph_trace_put_delivered_to(out, ph_delivery_name(delivery, target->target.user));
    const size_t start = out->len;
    if (first.len > 0 &&
        (target->also_named_count > 0 || !is_own_address(delivery, target->target.user, first))) {
        ph_trace_put_original_to(out, first);
    }
    for (unsigned i = 0; i < target->also_named_count; i++) {
        ph_trace_put_original_to(out, target->also_named[i]);
    }
    return start;
}
