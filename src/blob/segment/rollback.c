/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The witness is written on open, on close and after each commit with new content, which costs that commit one system call. It is
 * never synced: it only repeats what is already durable, and a torn one fails its checksum and counts as missing.
 */
#include "blob/segment/rollback.h"

#include <endian.h>
#include <fcntl.h>
#include <limits.h>

#include "base/local.h"
#include "blob/format/record.h"
#include "blob/segment/store-private.h"
#include "blob/segment/unnamed.h"
#include "db/restored.h"
#include "db/statement_ids.h"

/* An import assigns a message its id up to this long after it wrote the record. */
enum { ID_DELAY_US = 1000000 };

/* ---- The witness ---- */

struct mark {
    uint64_t number; /* 0: none */
    uint64_t verified;
    uint64_t
        size; /* also covers the last commit, whose content only the next one marks as verified; 0: unknown */
};

/* The file, little-endian. Each checksum covers all words before it. The last two may be missing. */
enum { WORD_NUMBER, WORD_VERIFIED, WORD_CHECK, WORD_SIZE, WORD_SIZE_CHECK, WORDS };

static int open_witness(const char *data_directory, int flags)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/segment-mark", data_directory);
    return open(path, flags | O_NOFOLLOW | O_CLOEXEC, 0600);
}

static uint64_t check_of(const uint64_t words[WORDS], size_t count)
{
    return htole64(ph_check(ph_bytes_of(words, count * sizeof *words)));
}

static struct mark read_witness(const char *data_directory)
{
    uint64_t words[WORDS] = {0};
    int fd = open_witness(data_directory, O_RDONLY);
    if (fd < 0) {
        return (struct mark){0};
    }
    bool is_valid = pread(fd, words, sizeof words, 0) > 0 && words[WORD_CHECK] == check_of(words, WORD_CHECK);
    const uint64_t size =
        words[WORD_SIZE_CHECK] == check_of(words, WORD_SIZE_CHECK) ? le64toh(words[WORD_SIZE]) : 0;
    close(fd);
    return is_valid ? (struct mark){le64toh(words[WORD_NUMBER]), le64toh(words[WORD_VERIFIED]), size}
                    : (struct mark){0};
}

static void write_witness(const struct ph_segment_store *store, struct mark mark)
{
    uint64_t words[WORDS] = {htole64(mark.number), htole64(mark.verified)};
    words[WORD_CHECK] = check_of(words, WORD_CHECK);
    words[WORD_SIZE] = htole64(mark.size);
    words[WORD_SIZE_CHECK] = check_of(words, WORD_SIZE_CHECK);
    if (store->witness >= 0) {
        (void)!pwrite(store->witness, words, sizeof words, 0);
    }
}

void ph_segment_rollback_committed(void *ctx, const struct ph_segment_row *row)
{
    write_witness(ctx, (struct mark){row->number, row->verified, row->size});
}

void ph_segment_rollback_note(struct ph_segment_store *store)
{
    PH_LOCAL_ARENA(arena);
    struct ph_segment_list list;
    struct ph_error ignored = {0};
    if (store->options.data_directory == NULL) {
        return;
    }
    if (store->witness >= 0) {
        close(store->witness); /* the file may have been removed */
    }
    store->witness = open_witness(store->options.data_directory, O_WRONLY | O_CREAT);
    if (ph_segment_list(store->db, &arena, &list, &ignored) == PH_OK) {
        struct mark newest = {0};
        for (size_t i = 0; i < list.count; i++) {
            const struct ph_segment_row *row = &list.rows[i];
            /* Not the compactor's output, whose number may be higher than that of the active segment. */
            if (row->state == PH_SEGMENT_ACTIVE &&
                (newest.number == 0 || row->size > PH_SEGMENT_HEADER_BYTES)) {
                newest = (struct mark){row->number, row->verified, row->size};
            }
        }
        struct mark noted = read_witness(store->options.data_directory);
        if (noted.number != newest.number || noted.verified != newest.verified || noted.size != newest.size) {
            write_witness(store, newest);
        }
    }
}

/* ---- The evidence ---- */

struct inquiry {
    struct ph_segment_store *store;
    const struct ph_segment_end *ends;
    size_t end_count;
    const uint32_t *unknown; /* segment files newer than every row */
    size_t unknown_count;
};

bool ph_segment_rollback_is_witnessed(const char *data_directory, const struct ph_segment_list *list)
{
    const struct mark witness = read_witness(data_directory);
    for (size_t i = 0; i < list->count; i++) {
        if (list->rows[i].number == witness.number) {
            return list->rows[i].verified < witness.verified || list->rows[i].size < witness.size;
        }
    }
    /* Compaction removes the file before the row. */
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/segments/%08u.seg", data_directory, (unsigned)witness.number);
    return witness.number > (list->count == 0 ? 0 : list->rows[list->count - 1].number) &&
           access(path, F_OK) == 0;
}

/* Finds when the records that no commit has covered were written. Both times stay 0 if there are none. */
static int find_uncovered(const struct inquiry *q, uint64_t *out_oldest_us, uint64_t *out_newest_us,
                          struct ph_error *err)
{
    int result = PH_OK;
    for (size_t i = 0; i < q->end_count + q->unknown_count && result == PH_OK; i++) {
        struct ph_segment_unnamed unnamed;
        uint32_t number = i < q->end_count ? q->ends[i].number : q->unknown[i - q->end_count];
        uint64_t from = PH_SEGMENT_HEADER_BYTES;
        if (i < q->end_count) {
            from = q->ends[i].size > *q->ends[i].end ? q->ends[i].size : *q->ends[i].end;
        } else if (*out_oldest_us != 0 && i + 2 < q->end_count + q->unknown_count) {
            continue; /* the first and the last files bound the times; the very last may be empty */
        }
        result = ph_segment_unnamed_scan(&q->store->base, number, from, false, &unnamed, err);
        *out_oldest_us = *out_oldest_us == 0 ? unnamed.first_us : *out_oldest_us;
        *out_newest_us = unnamed.newest_us > *out_newest_us ? unnamed.newest_us : *out_newest_us;
    }
    return result;
}

static int is_behind_history(const struct inquiry *q, bool *out_is_behind, struct ph_error *err)
{
    const struct ph_segment_options *options = &q->store->options;
    uint64_t oldest_us = 0;
    uint64_t newest_us = 0;
    struct ph_uuid message;
    PH_TRY(options->find_last_stored == NULL ? PH_OK : find_uncovered(q, &oldest_us, &newest_us, err));
    if (oldest_us == 0 || !options->find_last_stored(options->data_directory, &message)) {
        return PH_OK;
    }
    uint64_t stored_us = ph_uuid_unix_us(&message);
    if (stored_us <= oldest_us || stored_us > newest_us + ID_DELAY_US) {
        return PH_OK;
    }
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    int result =
        ph_db_query(q->store->db, &rows, err, PH_STMT_CHECK_MESSAGE_MAILBOXES, ph_uuid_value(&message));
    result = result == PH_OK ? ph_rows_next(rows, err) : result;
    *out_is_behind = result == 0;
    return result < 0 ? result : PH_OK;
}

/* ---- After a rollback ---- */

static void log_loss(const struct ph_segment_store *store, uint32_t number, const char *consequence)
{
    struct ph_log_line line;
    ph_log_begin(&line, store->options.log, PH_LOG_ERROR, "commits-lost");
    ph_log_u64(&line, "segment", number);
    ph_log_str(&line, "reason", "the database is older than the segments; acknowledged mail may be missing");
    ph_log_str(&line, "consequence", consequence);
    ph_log_end(&line);
}

static int save_all(const struct inquiry *q, struct ph_error *err)
{
    struct ph_blob_store *base = &q->store->base;
    int result = PH_OK;
    for (size_t i = 0; i < q->end_count && result == PH_OK; i++) {
        struct ph_segment_unnamed unnamed;
        result = ph_segment_unnamed_scan(base, q->ends[i].number, q->ends[i].verified, true, &unnamed, err);
        if (result == PH_OK && unnamed.records > 0) {
            *q->ends[i].end = unnamed.end > *q->ends[i].end ? unnamed.end : *q->ends[i].end;
            log_loss(q->store, q->ends[i].number,
                     "its newest records are saved under lost/; run `posthouse check`");
        }
    }
    /* These may be the whole store, and nothing ever removes a file without a row. So they are saved only on request. */
    for (size_t i = 0; i < q->unknown_count && result == PH_OK; i++) {
        struct ph_segment_file *file = NULL;
        uint64_t size = 0;
        result = ph_segment_hold(q->store->files, q->unknown[i], &file, err);
        if (result == PH_OK) {
            result = ph_segment_size(file, &size, err);
        }
        ph_segment_release(q->store->files, &file);
        if (result == PH_OK && size > PH_SEGMENT_HEADER_BYTES) {
            log_loss(q->store, q->unknown[i], "this segment is not in the database; run `posthouse check`");
            result = ph_segment_unnamed_flag(base, q->unknown[i], err);
        }
    }
    return result;
}

/* ---- Without evidence ---- */

/* A failure does not stop the open, because the disk may be full, and a crash is the usual cause of these records. */
static void keep_unconfirmed(struct ph_segment_store *store, const struct ph_segment_end *end)
{
    struct ph_segment_unnamed unnamed;
    struct ph_error err = {0};
    const int result = ph_segment_unnamed_keep(&store->base, end->number, end->verified, &unnamed, &err);
    if (unnamed.records > 0) {
        struct ph_log_line line;
        ph_log_begin(&line, store->options.log, PH_LOG_INFO, "content-unconfirmed");
        ph_log_u64(&line, "segment", end->number);
        ph_log_u64(&line, "records", unnamed.records);
        ph_log_str(&line, "consequence", result == PH_OK ? "they are saved under unconfirmed/" : err.text);
        ph_log_end(&line);
    }
}

int ph_segment_rollback_recover(struct ph_segment_store *store, const struct ph_segment_list *list,
                                const struct ph_segment_end *ends, size_t count, struct ph_error *err)
{
    if (store->options.data_directory == NULL) {
        return PH_OK;
    }
    PH_LOCAL_HEAP uint32_t *numbers = NULL;
    size_t file_count = 0;
    int result = ph_segment_files_list(store->files, &numbers, &file_count, err);
    struct inquiry q = {.store = store, .ends = ends, .end_count = count};
    uint32_t newest_row = list->count == 0 ? 0 : list->rows[list->count - 1].number;
    for (size_t i = file_count; i > 0 && numbers[i - 1] > newest_row; i--) {
        q.unknown = &numbers[i - 1];
        q.unknown_count++;
    }
    bool is_rolled_back =
        result == PH_OK &&
        (store->options.is_older || ph_segment_rollback_is_witnessed(store->options.data_directory, list));
    if (result == PH_OK && !is_rolled_back) {
        result = is_behind_history(&q, &is_rolled_back, err);
    }
    if (result == PH_OK && is_rolled_back) {
        /* First, because saving the records ends the evidence. */
        result = ph_db_skip_numbers(store->db, 0, err);
        result = result == PH_OK ? save_all(&q, err) : result;
    }
    for (size_t i = 0; result == PH_OK && !is_rolled_back && !store->options.is_final && i < count; i++) {
        keep_unconfirmed(store, &ends[i]);
    }
    ph_segment_unnamed_doubt(&store->base);
    return result;
}
