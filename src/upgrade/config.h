/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Converts the configuration file of an earlier release. Comments and layout stay.
 *
 * A file is old if it has a removed key. A file of level 0 may have none, so the caller also says whether the site's store is old.
 * The converted text has a comment line that records the level, so converting it again changes nothing.
 *
 * Threads: any. The calls that take a path block.
 */
#ifndef PH_UPGRADE_CONFIG_H
#define PH_UPGRADE_CONFIG_H

#include "base/buf.h"
#include "upgrade/upgrade.h"

enum { PH_UPGRADE_CONFIG_MAX_BYTES = 4 << 20, PH_UPGRADE_NEWEST_LEVEL = 4 };

/* Zero-initialize it, and call ph_upgrade_config_fini also after a failure. */
struct ph_upgrade_config {
    char *path;
    unsigned level;     /* of the old file, also if it has been converted already; otherwise the newest */
    bool lacks_level;   /* the old file has no compatibility_level, so `level` is 0 */
    bool differs;       /* `text` is not `old_text` */
    struct ph_buf text; /* for ph_config_source.text; its `ptr` is not NULL */
    struct ph_buf old_text;
    struct ph_buf changes; /* the lines of the report */
};

/*
 * Both change no file. PATH of the second only names the text in messages.
 * PH_EINVALID: the text cannot be converted, and ERR has the key and the cause. A text that is no valid YAML is returned unchanged,
 * so that loading it reports the mistake.
 */
int ph_upgrade_config_read(const char *path, bool is_old_site, struct ph_upgrade_config *out_config,
                           struct ph_error *err) PH_MUST_USE;
int ph_upgrade_config_convert(const char *path, struct ph_bytes text, bool is_old_site,
                              struct ph_upgrade_config *out_config, struct ph_error *err) PH_MUST_USE;
void ph_upgrade_config_fini(struct ph_upgrade_config *config);

/* If the dotted PATH names a removed key, appends what has replaced it and what to do, and returns true. */
bool ph_upgrade_config_explain_key(const char *path, bool is_in_file, struct ph_buf *out);

/* Reports a level that is only assumed, and how to correct it. */
void ph_upgrade_config_report_level(const struct ph_upgrade_config *config,
                                    const struct ph_upgrade_report *report);
/* Reports each edit and each behaviour that changes. A dry run ends with a line whose STATEMENT is the converted text, if it differs. */
void ph_upgrade_config_report(const struct ph_upgrade_config *config, const struct ph_upgrade_report *report);

/*
 * Both do nothing unless the text differs. They need the rights of the file's owner, which is usually root, not the server's user.
 *
 * The first changes nothing, and its error says how to install the text by hand. The second keeps the old text as FILE.before-upgrade
 * (or .before-upgrade.2 and so on, if that has another text), and replaces the file atomically. It follows a symbolic link, and keeps
 * the owner, the mode and the ACL. PH_ECONFLICT: the file has changed since it was read.
 */
int ph_upgrade_config_check_writable(const struct ph_upgrade_config *config,
                                     struct ph_error *err) PH_MUST_USE;
int ph_upgrade_config_write(const struct ph_upgrade_config *config, const struct ph_upgrade_report *report,
                            struct ph_error *err) PH_MUST_USE;

#endif
