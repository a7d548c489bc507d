/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/source-private.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unicase.h>
#include <unistd.h>

#include "base/local.h"
#include "base/mem.h"
#include "mailbox/name.h"
#include "migrate/file_layout.h"
#include "migrate/format/mbox.h"
#include "migrate/format/mbox_separator.h"
#include "migrate/format/uidl_format.h"
#include "mime/header.h"
#include "mime/mail_date.h"

enum { MEMORY_BYTES = 1 << 20, HEADER_LOOK_BYTES = 65536 };

void ph_source_init(struct ph_source *source, const struct ph_source_kind *kind,
                    const struct ph_source_options *options)
{
    source->kind = kind;
    source->options = *options;
    source->muted = options->problem;
    ph_message_sink_init(&source->sink, options->spool_directory, MEMORY_BYTES, options->message_max_bytes);
}

/* Returns TEXT in folded case, with a backslash before each of the characters in ESCAPED. The caller frees it. */
static char *folded(struct ph_bytes text, const char *escaped)
{
    PH_LOCAL_BUF(out, SIZE_MAX);
    size_t len = 0;
    PH_LOCAL_HEAP uint8_t *lower = u8_casefold(text.ptr, text.len, NULL, UNINORM_NFC, NULL, &len);
    for (size_t i = 0; lower != NULL && i < len; i++) {
        ph_buf_str(&out, strchr(escaped, lower[i]) != NULL ? "\\" : "");
        ph_buf_byte(&out, lower[i]);
    }
    return ph_bytes_dup(ph_buf_view(&out));
}

bool ph_source_excludes(const struct ph_source *source, struct ph_bytes name)
{
    bool is_excluded = false;
    for (size_t i = 0; i < source->options.exclusion_count; i++) {
        struct ph_source_exclusion *exclusion = &source->options.exclusions[i];
        PH_LOCAL_HEAP char *pattern = folded(ph_bytes_str(exclusion->pattern), "[?\\");
        for (const char *separator = "/."; *separator != '\0'; separator++) {
            PH_LOCAL_BUF(shown, SIZE_MAX);
            ph_mailbox_name_format(name, *separator, &shown);
            PH_LOCAL_HEAP char *text = folded(ph_buf_view(&shown), "");
            if (fnmatch(pattern, text, 0) == 0) {
                is_excluded = exclusion->has_matched = true;
            }
        }
    }
    return is_excluded;
}

void ph_source_problem(const struct ph_source *source, const char *where, const struct ph_error *err)
{
    source->options.problem(source->options.ctx, where, err->text);
}

void ph_source_leave_out(struct ph_source *source, const char *where, const char *text)
{
    source->has_left_out = true;
    source->options.problem(source->options.ctx, where, text);
}

void ph_source_report_keywords(const struct ph_source *source, const char *where)
{
    source->options.problem(source->options.ctx, where,
                            "some of its keywords are not imported: they are invalid, or there are too many");
}

void ph_source_report_mbox_message(const struct ph_source *source, const char *where,
                                   const struct ph_mbox_message *message)
{
    if (message->has_lost_keywords) {
        ph_source_report_keywords(source, where);
    }
    if (message->labels.has_overflowed) {
        source->options.problem(source->options.ctx, where,
                                "some of its Gmail labels are not imported: there are too many");
    }
    if (message->is_partial && (message->flags & PH_FLAG_DELETED) == 0) {
        source->options.problem(source->options.ctx, where,
                                "imported incomplete: Thunderbird downloaded only its beginning");
    }
}

int ph_source_report_joined(const struct ph_source *source, const char *where, struct ph_spool *content,
                            bool anywhere, struct ph_error *err)
{
    enum { STEP_BYTES = 32768, LINE_BYTES = 256 };
    uint8_t piece[STEP_BYTES + LINE_BYTES + PH_MBOX_HEADER_LOOK_BYTES];
    for (uint64_t at = 0; at < content->size; at += STEP_BYTES) {
        const size_t len = content->size - at < sizeof piece ? (size_t)(content->size - at) : sizeof piece;
        PH_TRY(ph_spool_read(content, at, piece, len, err));
        const uint8_t *from = piece;
        while ((from = memmem(from + 1, len - (size_t)(from + 1 - piece), "From ", 5)) != NULL &&
               from <= piece + STEP_BYTES) {
            const struct ph_bytes text = ph_bytes_of(from, len - (size_t)(from - piece));
            struct ph_bytes after;
            const size_t line = ph_mbox_first_line(ph_bytes_first(text, LINE_BYTES), &after);
            const bool is_quoted =
                from[-1] == '>' || from[-1] == ' ' || from[-1] == '\t' || (from[-1] == '\n' && !anywhere);
            if (!is_quoted && after.len > 0 &&
                ph_mbox_from_parse(ph_bytes_first(text, line)).kind == PH_MBOX_FROM_STANDARD &&
                ph_mbox_looks_like_header(ph_bytes_from(text, (size_t)(after.ptr - from)))) {
                source->options.problem(
                    source->options.ctx, where,
                    anywhere
                        ? "imported as one message, but it seems to be an mbox: import it with --format mbox"
                        : "imported as one message, but it seems to contain another whose From line does not begin a line");
                return PH_OK;
            }
        }
    }
    return PH_OK;
}

int64_t ph_source_header_date(struct ph_spool *content, int64_t fallback_ms)
{
    int64_t date_ms = 0;
    return ph_message_date(content, PH_DATE_RECEIVED_OR_SENT, &date_ms) ? date_ms : fallback_ms;
}

struct ph_folder_names *ph_source_folder_names(struct ph_source *source)
{
    return &source->names;
}

const char *ph_source_partial_folder(const struct ph_source *source)
{
    return source->partial_folder;
}

bool ph_source_has_left_out(const struct ph_source *source)
{
    return source->has_left_out;
}

static int check_options(const struct ph_source_options *options, struct ph_error *err)
{
    bool has_format = options->uidl_format != NULL && strcmp(options->uidl_format, "none") != 0;
    return has_format ? ph_uidl_format_check(options->uidl_format, err) : PH_OK;
}

int ph_source_open(const struct ph_source_options *options, struct ph_source **out_source,
                   struct ph_error *err)
{
    *out_source = NULL;
    int result = check_options(options, err);
    if (result != PH_OK) {
        return result;
    }
    if (options->remote != NULL) {
        return ph_source_remote_new(options, out_source, err);
    }
    int fd = open(options->path, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    struct stat info;
    if (fd < 0 || fstat(fd, &info) != 0) {
        int errnum = errno;
        if (fd >= 0) {
            close(fd);
        }
        return ph_fail_errno(err, ph_error_class_of_errno(errnum), errnum, "%.180s", options->path);
    }
    bool is_directory = S_ISDIR(info.st_mode);
    const bool is_maildir = options->format == PH_SOURCE_AUTO
                                ? is_directory && ph_layout_has_maildir(fd, options->path)
                                : options->format == PH_SOURCE_MAILDIR;
    if (!is_directory && (is_maildir || !S_ISREG(info.st_mode))) {
        close(fd);
        return ph_fail(err, PH_EINVALID, "%.180s: expected a %s", options->path,
                       is_maildir ? "directory" : "file or a directory");
    }
    return is_maildir ? ph_source_maildir_new(options, fd, out_source, err)
                      : ph_source_files_new(options, fd, is_directory, out_source, err);
}

void ph_source_close(struct ph_source **source)
{
    if (*source != NULL) {
        ph_message_sink_fini(&(*source)->sink);
        ph_folder_names_fini(&(*source)->names);
        (*source)->kind->free(*source);
        *source = NULL;
    }
}

const char *ph_source_format_name(const struct ph_source *source)
{
    return source->kind->name;
}

uint64_t ph_source_count(const struct ph_source *source)
{
    return source->count;
}

int ph_source_next_folder(struct ph_source *source, struct ph_source_folder *out_folder, struct ph_error *err)
{
    int more;
    do {
        more = source->kind->next_folder(source, out_folder, err);
    } while (more == 1 && ph_source_excludes(source, out_folder->name));
    return more;
}

int ph_source_next_message(struct ph_source *source, struct ph_source_message *out_message,
                           struct ph_error *err)
{
    return source->kind->next_message(source, out_message, err);
}

bool ph_source_is_listed(const struct ph_source *source)
{
    return source->kind->next_listed != NULL;
}

int ph_source_next_listed(struct ph_source *source, struct ph_source_message *out_message,
                          struct ph_error *err)
{
    return source->kind->next_listed(source, out_message, err);
}

void ph_source_want(struct ph_source *source, size_t index)
{
    source->kind->want(source, index);
}

void ph_source_set_reuse(struct ph_source *source, struct ph_source_reuse reuse)
{
    source->reuse = reuse;
}

bool ph_source_has_subscriptions(const struct ph_source *source)
{
    return source->kind->next_subscription != NULL && !source->lacks_subscriptions;
}

int ph_source_next_subscription(struct ph_source *source, struct ph_bytes *out_name, struct ph_error *err)
{
    int more;
    do {
        more = source->kind->next_subscription == NULL
                   ? 0
                   : source->kind->next_subscription(source, out_name, err);
    } while (more == 1 && ph_source_excludes(source, *out_name));
    return more;
}

/* ---- For deletions ---- */

int64_t ph_source_identity(const struct ph_source *source)
{
    return source->identity;
}

bool ph_source_lists_folders(const struct ph_source *source)
{
    return !source->lists_no_folder && source->names.count > 0;
}

void ph_source_rewind(struct ph_source *source)
{
    source->kind->rewind(source);
}

int64_t ph_source_origin_of(struct ph_source *source, struct ph_bytes name)
{
    return source->kind->origin_of == NULL ? 0 : source->kind->origin_of(source, name);
}

int ph_source_confirm_gone(struct ph_source *source, struct ph_bytes name, struct ph_error *err)
{
    return source->kind->confirm_gone == NULL ? PH_OK : source->kind->confirm_gone(source, name, err);
}

int ph_source_read_stamps(struct ph_source *source, struct ph_error *err)
{
    return source->kind->read_stamps == NULL ? PH_OK : source->kind->read_stamps(source, err);
}

static void ignore_problem(void *ctx, const char *where, const char *text)
{
    (void)ctx;
    (void)where;
    (void)text;
}

void ph_source_mute(struct ph_source *source, bool is_mute)
{
    source->options.problem = is_mute ? ignore_problem : source->muted;
}

static uint64_t sum_arrivals(const struct ph_folder_names *names)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < names->count; i++) {
        const struct ph_folder_name *name = &names->list[i];
        sum += (uint64_t)ph_import_origin(name->path, ph_bytes_of(&name->arrivals, sizeof name->arrivals));
    }
    return sum;
}

int ph_source_has_changed(struct ph_source *source, bool *out_has_changed, struct ph_error *err)
{
    struct ph_source_options options = source->options;
    options.problem = ignore_problem;
    struct ph_source *again = NULL;
    const int result = ph_source_open(&options, &again, err);
    *out_has_changed =
        again == NULL || again->has_left_out || sum_arrivals(&again->names) != sum_arrivals(&source->names);
    ph_source_close(&again);
    return result;
}
