/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lines that are kept for some days: DIRECTORY/2026-01-31.jsonl, a file a day (UTC), and no older ones than asked for.
 *
 * Writing costs a copy in memory; a thread puts it on the disk within a second. What a crash takes with it is that second: this is for
 * what is good to know, not for what was promised. Where the disk is full or slow, lines are left out and the log says so.
 * Threads: any.
 */
#ifndef PH_BASE_DAY_FILES_H
#define PH_BASE_DAY_FILES_H

#include "base/log.h"

struct ph_day_files;

struct ph_day_files_options {
    const char *directory; /* made where it is not there */
    unsigned days;         /* the files that are kept, with today's */
    const struct ph_clock *clock;
    const struct ph_clock *expiry_clock; /* by which files are removed; NULL: `clock` */
    const struct ph_log *log;
};

int ph_day_files_new(const struct ph_day_files_options *options, struct ph_day_files **out_files,
                     struct ph_error *err) PH_MUST_USE;
/* Changes the retention period, and removes the files that are older. */
void ph_day_files_set_days(struct ph_day_files *files, unsigned days);
/* TEXT is whole lines. */
void ph_day_files_write(struct ph_day_files *files, struct ph_bytes text);
/* What was written before is in the files when this returns. */
void ph_day_files_flush(struct ph_day_files *files);
void ph_day_files_free(struct ph_day_files **files);

enum { PH_DAY_FILE_NAME_MAX = 32 };
/* The name of the file of the day DAYS_AGO. */
void ph_day_file_name(const struct ph_clock *clock, unsigned days_ago, char out_name[PH_DAY_FILE_NAME_MAX]);

#endif
