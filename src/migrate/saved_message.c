/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/saved_message.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "base/local.h"
#include "migrate/format/emlx.h"
#include "migrate/format/mbox.h"
#include "migrate/format/mbox_separator.h"
#include "migrate/message_file.h"

enum { METADATA_BYTES = 1 << 20 }; /* the most that a file holds besides its message */

/* ---- Apple Mail ---- */

/* The files for the parts of Messages/ID.partial.emlx are Attachments/ID/SECTION/NAME, or Messages/ID.SECTION.emlxpart. */
struct attachments {
    int messages;
    struct ph_bytes id;
    int directory;
    struct ph_buf *out;
    unsigned files;
    bool is_read;
};

static int read_attachment(void *ctx, const char *name)
{
    struct attachments *attachments = ctx;
    if (strcmp(name, ".DS_Store") != 0 && strncmp(name, "._", 2) != 0 && attachments->files++ == 0) {
        attachments->is_read = ph_files_read(attachments->directory, name, attachments->out, NULL) == PH_OK;
    }
    return PH_OK;
}

static enum ph_emlx_content read_part(void *ctx, const char *section, struct ph_buf *out)
{
    struct attachments *attachments = ctx;
    const struct ph_bytes id = attachments->id;
    char name[PATH_MAX];
    snprintf(name, sizeof name, "%.*s.%s.emlxpart", (int)id.len, (const char *)id.ptr, section);
    if (ph_files_read(attachments->messages, name, out, NULL) == PH_OK) {
        return PH_EMLX_ENCODED;
    }
    ph_buf_clear(out);
    *attachments = (struct attachments){.messages = attachments->messages, .id = id, .out = out};
    snprintf(name, sizeof name, "Attachments/%.*s/%s", (int)id.len, (const char *)id.ptr, section);
    const struct ph_tree parent = {.root =
                                       openat(attachments->messages, "..", O_PATH | O_DIRECTORY | O_CLOEXEC)};
    if (parent.root < 0) {
        return PH_EMLX_MISSING;
    }
    int result = ph_tree_open(&parent, name, &attachments->directory, NULL);
    close(parent.root);
    if (result == PH_OK) {
        result = ph_files_list(attachments->directory, read_attachment, attachments, NULL);
        close(attachments->directory);
    }
    return result == PH_OK && attachments->files == 1 && attachments->is_read ? PH_EMLX_DECODED
                                                                              : PH_EMLX_MISSING;
}

static struct ph_bytes id_of(const char *name)
{
    return ph_bytes_of(name, strcspn(name, "."));
}

static int write_partial(struct ph_source *source, const struct ph_saved_message *saved,
                         struct ph_bytes message, struct ph_error *err)
{
    struct attachments attachments = {.messages = saved->directory, .id = id_of(saved->name)};
    PH_LOCAL_BUF(lines, 2 * message.len + 2);
    PH_LOCAL_BUF(whole, (size_t)source->options.message_max_bytes);
    ph_newline_convert(&(struct ph_newline){0}, message, &lines);
    const unsigned missing =
        ph_emlx_complete(ph_buf_view(&lines), &(struct ph_emlx_parts){read_part, &attachments}, &whole);
    if (whole.has_overflowed) {
        return ph_fail(err, PH_ELIMIT, "with its attachments, the message exceeds the limit of %zu bytes",
                       whole.max);
    }
    PH_TRY(ph_message_sink_write(&source->sink, ph_buf_view(&whole), err));
    if (missing > 0) {
        char text[200];
        snprintf(
            text, sizeof text,
            "imported without %u of its parts, which are missing or unreadable in Attachments; download them in "
            "Apple Mail, or import over IMAP",
            missing);
        ph_source_leave_out(source, saved->where, text);
    }
    return PH_OK;
}

static int read_emlx(struct ph_source *source, const struct ph_saved_message *saved, struct ph_bytes file,
                     struct ph_buf *keywords, struct ph_source_message *out, struct ph_error *err)
{
    struct ph_emlx emlx;
    PH_TRY(ph_emlx_parse(file, &emlx, err));
    out->kept.flags = emlx.flags;
    out->internal_date_ms = emlx.received_ms;
    ph_buf_str(keywords, emlx.keywords);
    return ph_name_has_suffix(ph_bytes_str(saved->name), ".partial.emlx")
               ? write_partial(source, saved, emlx.message, err)
               : ph_message_sink_write(&source->sink, emlx.message, err);
}

/* ---- Thunderbird ---- */

static size_t peek_nothing(void *ctx, uint64_t offset, uint8_t *out,
                           size_t size) /* NOLINT(readability-non-const-parameter) */
{
    (void)ctx;
    (void)offset;
    (void)out;
    (void)size;
    return 0;
}

static int read_mozilla(struct ph_source *source, const struct ph_saved_message *saved, struct ph_bytes file,
                        struct ph_buf *keywords, struct ph_source_message *out, struct ph_error *err)
{
    struct ph_mbox parser;
    ph_mbox_init(&parser, (struct ph_mbox_peek){peek_nothing, NULL});
    ph_mbox_begin_single(&parser, &file);
    int result = ph_mbox_looks_like_header(file)
                     ? PH_OK
                     : ph_fail(err, PH_EINVALID, "not imported: the file does not begin with a mail header");
    struct ph_bytes data;
    while (result == PH_OK && ph_mbox_next(&parser, &file, true, &data) == PH_MBOX_DATA) {
        result = ph_message_sink_write(&source->sink, data, err);
    }
    if (result == PH_OK) {
        out->kept.flags = parser.message.flags;
        out->internal_date_ms = parser.message.has_date ? parser.message.date_ms : 0;
        ph_buf_bytes(keywords, ph_buf_view(&parser.message.keywords));
        ph_source_report_mbox_message(source, saved->where, &parser.message);
    }
    ph_mbox_fini(&parser);
    return result;
}

/* ---- Any ---- */

static int read_in_memory(struct ph_source *source, const struct ph_saved_message *saved,
                          struct ph_buf *keywords, struct ph_source_message *out, struct ph_error *err)
{
    struct ph_buf file = PH_BUF((size_t)source->options.message_max_bytes + METADATA_BYTES);
    int result = ph_files_read(saved->directory, saved->name, &file, err);
    ph_message_sink_begin(&source->sink);
    if (result == PH_OK) {
        result = saved->kind == PH_LAYOUT_EMLX
                     ? read_emlx(source, saved, ph_buf_view(&file), keywords, out, err)
                     : read_mozilla(source, saved, ph_buf_view(&file), keywords, out, err);
    }
    ph_message_sink_end(&source->sink, out->digest);
    ph_buf_fini(&file);
    return result;
}

int ph_saved_message_read(struct ph_source *source, const struct ph_saved_message *saved,
                          struct ph_buf *keywords, struct ph_source_message *out_message,
                          struct ph_error *err)
{
    struct ph_message_file file = {.fd = -1, .is_saved_text = true};
    struct stat info = {0};
    int result = ph_files_open(saved->directory, saved->name, &file.fd, &info, err);
    if (result != PH_OK) {
        return result;
    }
    *out_message = (struct ph_source_message){.where = saved->where, .content = &source->sink.spool};
    ph_buf_clear(keywords);
    result = saved->kind == PH_LAYOUT_EML
                 ? ph_message_file_read(&file, &source->sink, out_message->digest, err)
                 : read_in_memory(source, saved, keywords, out_message, err);
    char start[5];
    if (result == PH_OK && saved->kind == PH_LAYOUT_EML && pread(file.fd, start, 5, 0) == 5 &&
        memcmp(start, "From ", 5) == 0) {
        result = ph_source_report_joined(source, saved->where, out_message->content, true, err);
    }
    close(file.fd);
    if (result != PH_OK) {
        return result;
    }
    ph_import_key("eml", ph_bytes_str(saved->name), out_message->digest, out_message->key);
    out_message->kept.keywords = ph_buf_view(keywords);
    if (out_message->internal_date_ms == 0) {
        /* The time of the file is only that of the export. */
        out_message->internal_date_ms =
            ph_source_header_date(out_message->content, (int64_t)info.st_mtim.tv_sec * 1000);
    }
    return PH_OK;
}
