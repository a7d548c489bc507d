/* SPDX-License-Identifier: Apache-2.0 */
/* The operations for backups, besides "backup" itself. */
#ifndef PH_ADMIN_OPERATIONS_BACKUP_H
#define PH_ADMIN_OPERATIONS_BACKUP_H

#include "admin/operations/metrics-private.h"
#include "task/backup/backup.h"

ph_operation_run ph_op_backup_record, ph_op_backup_state;
ph_scrape_put ph_scrape_backup;

/* As in struct ph_backup_options. */
struct ph_admin_backup {
    const char *directory;
    unsigned keep;
    bool is_incremental;
    const json_t *site;
};

/* Makes a generation of ADMIN's SQLite store, and logs and records the outcome. */
int ph_admin_back_up(const struct ph_admin *admin, const struct ph_admin_backup *backup,
                     struct ph_backup_counts *out_counts, struct ph_error *err) PH_MUST_USE;

#endif
