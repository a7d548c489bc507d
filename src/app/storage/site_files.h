/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The files outside data_dir that a bare machine needs: the configuration file, and every file that it names.
 *
 * They travel as one JSON object, which a backup generation and a mirror's data_dir hold as site.json:
 *
 *     files         a list of key, path, mode, owner, group and content (base64); the configuration file has the key ""
 *     directories   mode, owner and group of the directories above them, by path; also key, if the configuration names it
 *     omitted       a list of key, path and reason: all else that the site depends on and a copy of its store lacks
 *
 * It contains private keys and passwords, but never a master key. Threads: any. Blocking: yes.
 */
#ifndef PH_APP_STORAGE_SITE_FILES_H
#define PH_APP_STORAGE_SITE_FILES_H

#include <jansson.h>

#include "app/config/config.h"

/* Returns a new object. A file that this process cannot read is listed as omitted. */
json_t *ph_site_files_collect(const struct ph_config *config);

/* Appends the configuration file of SITE to OUT. Returns false if SITE, which may be NULL, has none. */
bool ph_site_files_config(const json_t *site, struct ph_buf *out);
/* Replaces the content of that file. */
void ph_site_files_set_config(json_t *site, struct ph_bytes content);

enum ph_site_file_outcome {
    PH_SITE_FILE_WRITTEN,  /* it did not exist */
    PH_SITE_FILE_SAME,     /* it exists with this content */
    PH_SITE_FILE_REPLACED, /* the previous file is now PATH.before-restore */
    PH_SITE_FILE_KEPT,     /* it exists with other content, and was left alone */
};

struct ph_site_restore_options {
    const char *root;        /* an existing directory below which all paths are placed; NULL: "/" */
    const char *config_path; /* where the configuration file goes; NULL: to its recorded path */
    bool skips_config;
    bool replaces; /* files with other content, except working links */
    bool is_dry_run;
    void (*report)(void *ctx, const char *path, enum ph_site_file_outcome outcome);
    void *ctx;
};

/* Writes the files of SITE, which is untrusted, with their modes and, for root, their owners. It follows no symbolic link,
 * and checks every entry before it writes one. PH_ECORRUPT: an entry is malformed. PH_EDENIED: a path cannot be used. */
int ph_site_files_restore(const json_t *site, const struct ph_site_restore_options *options,
                          struct ph_error *err) PH_MUST_USE;

#endif
