/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Devices that are to be told of a user's mail (RFC 8620 section 7.2): what a protocol has to know of each, as a text of its own, by an id.
 * They go with the user.
 * Threads: any. Blocking: yes.
 */
#ifndef PH_MAILBOX_DEVICES_H
#define PH_MAILBOX_DEVICES_H

#include "mailbox/mailbox.h"

struct ph_device_entry {
    struct ph_bytes id;
    struct ph_bytes text;
};

/* EACH's first result that is not 0 ends it and is returned; views live during the call. */
int ph_devices_list(struct ph_mailboxes *mailboxes, struct ph_id user,
                    int (*each)(const struct ph_device_entry *device, void *ctx), void *ctx,
                    struct ph_error *err) PH_MUST_USE;
/* In the place of the one with this id. */
int ph_device_put(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_device_entry *device,
                  struct ph_error *err) PH_MUST_USE;
/* Replaces the STORED form of a device by its text. Returns false if USER was locked down since; such a device is not listed. */
bool ph_device_unwrap(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes *stored);
int ph_device_remove(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes id,
                     struct ph_error *err) PH_MUST_USE;

/* What a device was told last, by whichever server: a number that stands for it, 0 where nobody knows. It goes with the device. */
int ph_device_get_told(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes id,
                       uint64_t *out_told, struct ph_error *err) PH_MUST_USE;
int ph_device_put_told(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes id, uint64_t told,
                       struct ph_error *err) PH_MUST_USE;

/* Every user that has, or had, some. The id may have ended. */
int ph_devices_list_users(struct ph_mailboxes *mailboxes, int (*each)(struct ph_id user, void *ctx),
                          void *ctx, struct ph_error *err) PH_MUST_USE;

/* Calls EACH for the users whose devices changed in the last three minutes, possibly more than once. PH_ENOTFOUND: the store has
 * no complete record of that, so the caller must list all users. */
int ph_devices_list_changed(struct ph_mailboxes *mailboxes, int (*each)(struct ph_id user, void *ctx),
                            void *ctx, struct ph_error *err) PH_MUST_USE;

/* For the mailbox layer. */
int ph_devices_forget_user(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_plan *plan,
                           struct ph_error *err) PH_MUST_USE;

#endif
