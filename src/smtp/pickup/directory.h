/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The spool directory, in which `sendmail` leaves mail that the server cannot take now. No program has privileges for this.
 *
 * The directory belongs to the server's user and group, and has mode 3733. Any user can add a file, but cannot list the directory, or
 * remove or rename another user's file. A file gets the directory's group and mode 0640, so only its author and the server can read it.
 * Its owner is its submitter. It also contains its own random name, so another user's file is useless as a link or under a new name.
 * The server cannot change a file. To record that some recipients are done, it replaces the file with its own, which names the submitter.
 */
#ifndef PH_SMTP_PICKUP_DIRECTORY_H
#define PH_SMTP_PICKUP_DIRECTORY_H

#include <sys/stat.h>

#include "smtp/local_submission.h"

/* A message is named by lowercase hexadecimal digits: the time, so that names sort by age, and then 128 random bits. */
enum { PH_PICKUP_NAME_LEN = 48 };
#define PH_PICKUP_SET_ASIDE_SUFFIX ".failed"

enum ph_pickup_kind {
    PH_PICKUP_MESSAGE,
    PH_PICKUP_TEMPORARY, /* it is being written, or its writer has died */
    PH_PICKUP_SET_ASIDE, /* it could be neither delivered nor returned */
    PH_PICKUP_FOREIGN,
};

enum ph_pickup_kind ph_pickup_kind_of(const char *name);

/* ---- For the command ---- */

/* Stores the envelope and the input of SUBMISSION durably in the directory PATH. PH_ELIMIT: the envelope is too large. */
int ph_pickup_file_write(const char *path, struct ph_local_submission *submission,
                         struct ph_error *err) PH_MUST_USE;

/* ---- For the server, which runs as UID and GID ---- */

/* Creates the directory, unless it exists. */
int ph_pickup_directory_create(const char *path, uid_t uid, gid_t gid, struct ph_error *err) PH_MUST_USE;
/* PH_ENOTFOUND: it does not exist. PH_EINVALID: it has the wrong owner, group or mode, or is read-only. */
int ph_pickup_directory_open(const char *path, uid_t uid, gid_t gid, int *out_fd,
                             struct ph_error *err) PH_MUST_USE;

/* Opens the message NAME and reads its envelope into SUBMISSION. *OUT_FD is then at the start of the message, and *OUT_INFO has its
 * owner. PH_ENOTFOUND: it is gone. PH_EINVALID: the file must not be trusted. Any other error is temporary. */
int ph_pickup_file_open(int directory_fd, const char *name, struct ph_local_submission *submission,
                        int *out_fd, struct stat *out_info, struct ph_error *err) PH_MUST_USE;
/* Replaces the message NAME with the envelope and the input of SUBMISSION, durably. A failure leaves one of the two files. */
int ph_pickup_file_replace(int directory_fd, const char *name, struct ph_local_submission *submission,
                           struct ph_error *err) PH_MUST_USE;

#endif
