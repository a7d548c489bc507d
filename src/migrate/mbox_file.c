/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The file is read twice: once to find its messages, their labels and its UIDVALIDITY, then message by message. A compressed file
 * is first decompressed into a nameless file in the spool directory, because the parser reads ahead and labels need seeks.
 *
 * It is locked as mail programs lock it, by fcntl and flock, shared, and not read while there is a lock file of another
 * program. Those who do not lock are noticed: a file that is not as it was at the start is reported.
 */
#include "migrate/mbox_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/arena.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/thread.h"
#include "migrate/digest_count.h"
#include "migrate/file_layout.h"
#include "migrate/format/gmail_labels.h"
#include "migrate/format/mbox.h"
#include "migrate/format/packing.h"
#include "migrate/format/uidl_format.h"
#include "migrate/merge/digest.h"
#include "migrate/uid_doubles.h"

enum { PIECE_BYTES = 1 << 17, LOCK_TRIES = 50, LOCK_PAUSE_US = 100000, LOCK_FILE_SECONDS = 300 };

/* Gmail allows 10,000 labels. Decompressed mail is rarely ten times as large as its file. */
enum { GROUPS_MAX = 10100, UNPACKED_RATIO_MAX = 100, UNPACKED_EXTRA_BYTES = 1 << 30 };

/* A message in a group. */
struct member {
    const char *text; /* its X-Gmail-Labels, or NULL, during the scan; then the mailbox of the group */
    uint64_t offset;
    uint64_t number;
};

struct ph_mbox_file {
    struct ph_source *source;
    const char *path;     /* as the user can find it */
    const char *relative; /* to the source */
    bool ignores_labels;
    int fd;
    struct stat info; /* as it was at the start */
    bool is_packed;
    struct ph_spool unpacked;
    struct ph_mbox parser;
    uint8_t *piece; /* the read buffer; REST is the part of it that is not yet parsed */
    struct ph_bytes rest;
    bool is_at_end;
    struct ph_error peek_error; /* of a read ahead, which cannot return one */
    uint32_t uid_validity;
    uint64_t uid_next;
    struct ph_uid_doubles doubles;
    struct ph_gmail_language language;
    struct ph_gmail_labels labels;
    struct ph_arena arena;
    PH_ARRAY(struct member) members; /* by group, then by offset */
    PH_ARRAY(struct ph_mbox_group) groups;
    const struct ph_mbox_group *group; /* the current one */
    size_t next;                       /* of its members */
    struct ph_digest_count digests;    /* of its messages */
    struct ph_buf uidl;
    char where[1024];
};

/* ---- Locks ---- */

/* A lock file that is old was forgotten. */
static bool has_lock_file(const char *path)
{
    char name[4096];
    struct stat info;
    int len = snprintf(name, sizeof name, "%s.lock", path);
    return len > 0 && (size_t)len < sizeof name && stat(name, &info) == 0 &&
           ph_real_seconds(&ph_clock_system) - info.st_mtime < LOCK_FILE_SECONDS;
}

static bool try_lock(const char *path, int fd)
{
    struct flock lock = {.l_type = F_RDLCK, .l_whence = SEEK_SET};
    return !has_lock_file(path) && fcntl(fd, F_SETLK, &lock) == 0 && flock(fd, LOCK_SH | LOCK_NB) == 0;
}

static int lock_file(const char *path, int fd, struct ph_error *err)
{
    for (int tries = 0; !try_lock(path, fd); tries++) {
        if (tries == LOCK_TRIES) {
            return ph_fail(err, PH_EBUSY, "%.180s: locked by another program", path);
        }
        ph_sleep_us(LOCK_PAUSE_US);
    }
    return PH_OK;
}

/* ---- Reading ---- */

static int read_at(struct ph_mbox_file *mbox, uint64_t offset, uint8_t *out, size_t size, size_t *out_len,
                   struct ph_error *err)
{
    if (!mbox->is_packed) {
        return ph_files_read_at(mbox->fd, offset, out, size, out_len, err);
    }
    const uint64_t left = offset < mbox->unpacked.size ? mbox->unpacked.size - offset : 0;
    *out_len = left < size ? (size_t)left : size;
    return *out_len == 0 ? PH_OK : ph_spool_read(&mbox->unpacked, offset, out, *out_len, err);
}

static size_t peek(void *ctx, uint64_t offset, uint8_t *out, size_t size)
{
    struct ph_mbox_file *mbox = ctx;
    size_t len = 0;
    return read_at(mbox, offset, out, size, &len, &mbox->peek_error) == PH_OK ? len : 0;
}

static const struct ph_packing *packing_of(struct ph_mbox_file *mbox)
{
    uint8_t start[PH_PACKING_LOOK_BYTES];
    return ph_packing_of(ph_bytes_of(start, peek(mbox, 0, start, sizeof start)));
}

static int refuse_format(struct ph_mbox_file *mbox, struct ph_error *err)
{
    const struct ph_packing *packing = packing_of(mbox);
    return packing != NULL
               ? ph_fail(err, PH_EINVALID, "%.140s: not an mbox: the file is %s; %s", mbox->path,
                         packing->description, packing->advice)
               : ph_fail(
                     err, PH_EINVALID,
                     "%.140s: not an mbox: it does not begin with a From line; for one message, use --format eml",
                     mbox->path);
}

static int write_unpacked(void *ctx, struct ph_bytes bytes, struct ph_error *err)
{
    return ph_spool_write(ctx, bytes, err);
}

/* Decompresses the file if it is compressed. */
static int unpack(struct ph_mbox_file *mbox, struct ph_error *err)
{
    const struct ph_packing *packing = packing_of(mbox);
    if (packing == NULL || packing->codec == PH_PACKING_UNSUPPORTED) {
        return PH_OK;
    }
    mbox->is_packed = true;
    ph_spool_init(&mbox->unpacked, mbox->source->options.spool_directory, PIECE_BYTES,
                  (uint64_t)mbox->info.st_size * UNPACKED_RATIO_MAX + UNPACKED_EXTRA_BYTES);
    struct ph_unpacker *unpacker = ph_unpacker_new(packing->codec, write_unpacked, &mbox->unpacked);
    struct ph_error trouble = {0};
    size_t len = 1;
    int result = PH_OK;
    for (uint64_t at = 0; result == PH_OK && len > 0; at += len) {
        result = ph_files_read_at(mbox->fd, at, mbox->piece, PIECE_BYTES, &len, &trouble);
        if (result == PH_OK) {
            result = len > 0 ? ph_unpacker_write(unpacker, ph_bytes_of(mbox->piece, len), &trouble)
                             : ph_unpacker_finish(unpacker, &trouble);
        }
    }
    ph_unpacker_free(&unpacker);
    if (result == PH_ECORRUPT || result == PH_ELIMIT) {
        return ph_fail(err, PH_EINVALID, "%.100s: %.90s; decompress it first to import what is readable",
                       mbox->path, trouble.text);
    }
    return result == PH_OK ? PH_OK
                           : ph_fail(err, result, "%.100s: cannot decompress it into TMPDIR: %.110s",
                                     mbox->path, trouble.text);
}

/* Continues at OFFSET, where the file or a message begins. */
static void seek(struct ph_mbox_file *mbox, uint64_t offset)
{
    ph_mbox_fini(&mbox->parser);
    ph_mbox_init(&mbox->parser, (struct ph_mbox_peek){peek, mbox});
    mbox->parser.offset = offset;
    mbox->parser.ignores_labels = mbox->ignores_labels;
    mbox->rest = (struct ph_bytes){mbox->piece, 0};
    mbox->is_at_end = false;
}

static void read_more(struct ph_mbox_file *mbox)
{
    if (mbox->rest.len > 0) {
        memmove(mbox->piece, mbox->rest.ptr, mbox->rest.len);
    }
    mbox->rest.ptr = mbox->piece;
    const size_t got = peek(mbox, mbox->parser.offset + mbox->rest.len, mbox->piece + mbox->rest.len,
                            PIECE_BYTES - mbox->rest.len);
    mbox->rest.len += got;
    mbox->is_at_end = got == 0;
}

/* The next event that is not MORE, or a negative error. */
static int next_event(struct ph_mbox_file *mbox, struct ph_bytes *out_data, struct ph_error *err)
{
    for (;;) {
        enum ph_mbox_event event = ph_mbox_next(&mbox->parser, &mbox->rest, mbox->is_at_end, out_data);
        if (mbox->peek_error.code != PH_OK) {
            return ph_fail(err, PH_EUNAVAILABLE, "%.140s: %.80s", mbox->path, mbox->peek_error.text);
        }
        if (event != PH_MBOX_MORE) {
            return (int)event;
        }
        read_more(mbox);
    }
}

/* ---- Groups ---- */

static void note_message(struct ph_mbox_file *mbox, uint64_t offset)
{
    const struct ph_mbox_message *message = &mbox->parser.message;
    if (mbox->uid_validity == 0) {
        mbox->uid_validity = message->uid_validity;
        mbox->uid_next = message->uid_next;
    }
    mbox->uid_next = message->uid >= mbox->uid_next ? message->uid + 1 : mbox->uid_next;
    if (message->is_internal) {
        return;
    }
    ph_uid_doubles_add(&mbox->doubles, message->uid);
    struct member member = {.offset = offset, .number = mbox->parser.begun};
    if (message->has_labels) {
        member.text = ph_arena_strdup(&mbox->arena, ph_buf_view(&message->labels));
        ph_gmail_language_add(&mbox->language, ph_bytes_str(member.text));
    }
    ph_array_push(&mbox->members, member);
}

static int scan(struct ph_mbox_file *mbox, struct ph_error *err)
{
    int event = PH_MBOX_MORE;
    uint64_t offset = 0;
    seek(mbox, 0);
    while (event >= 0 && event != PH_MBOX_OVER) {
        struct ph_bytes data;
        event = next_event(mbox, &data, err);
        if (event == PH_MBOX_WRONG) {
            return refuse_format(mbox, err);
        }
        if (event == PH_MBOX_END) {
            note_message(mbox, offset);
            offset = mbox->parser.offset;
        }
    }
    ph_uid_doubles_settle(&mbox->doubles);
    return event < 0 ? event : PH_OK;
}

/* Replaces the labels of each member by its first mailbox, and adds a member for each other mailbox. */
static void apply_labels(struct ph_mbox_file *mbox)
{
    bool has_warned = ph_gmail_language_is_known(&mbox->language);
    for (size_t i = 0, count = mbox->members.count; i < count; i++) {
        struct member member = mbox->members.items[i];
        mbox->members.items[i].text = "";
        if (member.text == NULL) {
            continue;
        }
        if (!has_warned && member.text[0] != '\0') {
            mbox->source->options.problem(
                mbox->source->options.ctx, mbox->path,
                "no label is Inbox, Archived, Opened, Unread or Starred in a known language, so Gmail's own labels may become mailboxes: "
                "export again with the account set to English");
            has_warned = true;
        }
        ph_gmail_labels_parse(&mbox->labels, &mbox->language, ph_bytes_str(member.text));
        for (struct ph_bytes rest = ph_buf_view(&mbox->labels.mailboxes); rest.len > 0;) {
            const size_t len = ph_bytes_find(rest, '\n');
            member.text = ph_arena_strdup(&mbox->arena, ph_bytes_first(rest, len));
            if (rest.len == mbox->labels.mailboxes.len) {
                mbox->members.items[i] = member;
            } else {
                ph_array_push(&mbox->members, member);
            }
            rest = ph_bytes_from(rest, len + 1);
        }
    }
}

static int by_group(const void *a, const void *b)
{
    const struct member *left = a;
    const struct member *right = b;
    const int order = strcmp(left->text, right->text);
    return order != 0 ? order : (left->offset > right->offset) - (left->offset < right->offset);
}

static int make_groups(struct ph_mbox_file *mbox, struct ph_error *err)
{
    apply_labels(mbox);
    if (mbox->members.count == 0) {
        ph_array_push(&mbox->groups, (struct ph_mbox_group){.mailbox = ""});
    } else {
        qsort(mbox->members.items, mbox->members.count, sizeof *mbox->members.items, by_group);
    }
    for (size_t i = 0; i < mbox->members.count; i++) {
        const char *mailbox = mbox->members.items[i].text;
        if (i == 0 || strcmp(mailbox, mbox->members.items[i - 1].text) != 0) {
            ph_array_push(&mbox->groups, (struct ph_mbox_group){.mailbox = mailbox, .first = i});
        }
        mbox->groups.items[mbox->groups.count - 1].messages++;
    }
    struct ph_mbox_group *own = &mbox->groups.items[0];
    if (own->mailbox[0] == '\0' && mbox->uid_validity != 0) {
        own->uid_validity = mbox->uid_validity;
        own->uid_next = mbox->uid_next;
    }
    return mbox->groups.count <= GROUPS_MAX
               ? PH_OK
               : ph_fail(err, PH_EINVALID, "%.180s: its Gmail labels name more than %d mailboxes", mbox->path,
                         GROUPS_MAX);
}

const struct ph_mbox_group *ph_mbox_file_select(struct ph_mbox_file *file, size_t index)
{
    ph_digest_count_fini(&file->digests);
    file->digests = (struct ph_digest_count){0};
    file->next = 0;
    file->group = index < file->groups.count ? &file->groups.items[index] : NULL;
    return file->group;
}

/* ---- Messages ---- */

static void check_unchanged(struct ph_mbox_file *mbox)
{
    struct stat now;
    bool is_same = fstat(mbox->fd, &now) == 0 && now.st_size == mbox->info.st_size &&
                   now.st_mtim.tv_sec == mbox->info.st_mtim.tv_sec &&
                   now.st_mtim.tv_nsec == mbox->info.st_mtim.tv_nsec;
    if (!is_same) {
        mbox->source->options.problem(
            mbox->source->options.ctx, mbox->path,
            "the file changed while it was read: import it again to get the remaining messages");
    }
}

/* UID: that the message keeps; 0: none. */
static void find_uidl(struct ph_mbox_file *mbox, uint64_t uid)
{
    const char *format = mbox->source->options.uidl_format;
    const struct ph_mbox_message *message = &mbox->parser.message;
    ph_buf_clear(&mbox->uidl);
    if (format == NULL && message->uidl.len == 0 && uid != 0) {
        format = PH_UIDL_FORMAT_DOVECOT; /* which writes UIDs into an mbox, and makes UIDLs of them */
    }
    if (format == NULL) {
        ph_buf_bytes(&mbox->uidl, ph_buf_view(&message->uidl));
    } else if (strcmp(format, "none") != 0) {
        const struct ph_uidl_parts parts = {.uid = message->uid, .uid_validity = mbox->uid_validity};
        (void)ph_uidl_format_put(format, &parts, &mbox->uidl);
    }
}

/* Takeout repeats a message in the file of each of its labels, so the name of the file is not part of its key. */
static void make_key(struct ph_mbox_file *mbox, const uint8_t digest[PH_DIGEST_BYTES],
                     uint8_t out_key[PH_IMPORT_KEY_BYTES])
{
    const char *slash = strrchr(mbox->path, '/');
    const struct ph_bytes file = ph_bytes_str(slash == NULL ? mbox->path : slash + 1);
    PH_LOCAL_BUF(name, SIZE_MAX);
    if (mbox->group->mailbox[0] == '\0') {
        ph_buf_bytes(&name, mbox->is_packed ? ph_name_without_compression(file) : file);
    }
    ph_buf_byte(&name, 0);
    ph_buf_u64(&name, ph_digest_count_add(&mbox->digests, digest));
    ph_import_key("mbox", ph_buf_view(&name), digest, out_key);
}

/* Sets the key. That of a message from readpst leaves out the random numbers, so that every conversion has the same. */
static int set_key(struct ph_mbox_file *mbox, struct ph_source_message *out, struct ph_error *err)
{
    struct ph_spool *content = &mbox->source->sink.spool;
    out->has_former_key = ph_content_is_from_readpst(content);
    make_key(mbox, out->digest, out->has_former_key ? out->former_key : out->key);
    if (out->has_former_key) {
        struct ph_content_hash stable;
        PH_TRY(ph_content_hash_spool(content, 0, content->size, &stable, err));
        make_key(mbox, stable.sha256, out->key);
    }
    return PH_OK;
}

static void describe(struct ph_mbox_file *mbox, struct ph_source_message *out)
{
    struct ph_mbox_message *message = &mbox->parser.message;
    if (message->has_labels) {
        ph_gmail_labels_parse(&mbox->labels, &mbox->language, ph_buf_view(&message->labels));
        /* Fields such as Status and X-Keywords came with the message, and Gmail ignores them. */
        message->flags = mbox->labels.flags;
        message->has_lost_keywords = false;
        ph_buf_clear(&message->keywords);
        ph_mbox_add_keywords(message, ph_buf_view(&mbox->labels.keywords));
    }
    bool has_uid = mbox->group->uid_validity != 0 && !ph_uid_doubles_has(&mbox->doubles, message->uid);
    out->uid = has_uid ? message->uid : 0;
    find_uidl(mbox, out->uid);
    out->where = mbox->where;
    out->is_exported = message->uid != 0 && message->uidl.len > 0;
    out->is_from_gmail = message->has_labels;
    out->content = &mbox->source->sink.spool;
    out->kept = (struct ph_message_kept){
        .flags = message->flags,
        .keywords = ph_buf_view(&message->keywords),
        .uidl = ph_buf_view(&mbox->uidl),
    };
    out->internal_date_ms =
        message->has_date ? message->date_ms
                          : ph_source_header_date(out->content, (int64_t)mbox->info.st_mtim.tv_sec * 1000);
    ph_source_report_mbox_message(mbox->source, mbox->where, message);
}

/* Up to the end of the message that began. */
static int read_message(struct ph_mbox_file *mbox, struct ph_source_message *out, int *out_trouble,
                        struct ph_error *trouble, struct ph_error *err)
{
    *out = (struct ph_source_message){0};
    ph_message_sink_begin(&mbox->source->sink);
    for (;;) {
        struct ph_bytes data = {0};
        int event = next_event(mbox, &data, err);
        if (event < 0 || event == PH_MBOX_END) {
            ph_message_sink_end(&mbox->source->sink, out->digest);
            return event < 0 ? event : PH_OK;
        }
        if (event == PH_MBOX_DATA && *out_trouble == PH_OK) {
            *out_trouble = ph_message_sink_write(&mbox->source->sink, data, trouble);
        }
    }
}

int ph_mbox_file_next_message(struct ph_mbox_file *mbox, struct ph_source_message *out_message,
                              struct ph_error *err)
{
    while (mbox->next < mbox->group->messages) {
        const struct member *member = &mbox->members.items[mbox->group->first + mbox->next++];
        if (member->offset != mbox->parser.offset) {
            seek(mbox, member->offset);
        }
        snprintf(mbox->where, sizeof mbox->where, "%s%smessage %llu", mbox->relative,
                 mbox->relative[0] == '\0' ? "" : ": ", (unsigned long long)member->number);
        struct ph_bytes data;
        int event = next_event(mbox, &data, err);
        if (event < 0) {
            return event;
        }
        if (event != PH_MBOX_BEGIN) {
            ph_source_leave_out(mbox->source, mbox->where,
                                "not imported: the file changed while it was read; import it again");
            break;
        }
        struct ph_error trouble = {0};
        int trouble_class = PH_OK;
        PH_TRY(read_message(mbox, out_message, &trouble_class, &trouble, err));
        if (trouble_class == PH_EUNAVAILABLE) {
            *err = trouble;
            return trouble_class;
        }
        if (trouble_class == PH_OK) {
            PH_TRY(set_key(mbox, out_message, err));
            describe(mbox, out_message);
            PH_TRY(ph_source_report_joined(mbox->source, mbox->where, out_message->content, false, err));
            return 1;
        }
        ph_source_problem(mbox->source, mbox->where, &trouble);
    }
    check_unchanged(mbox);
    return 0;
}

/* ---- Life ---- */

void ph_mbox_file_close(struct ph_mbox_file **file)
{
    struct ph_mbox_file *mbox = *file;
    if (mbox == NULL) {
        return;
    }
    close(mbox->fd); /* and with it the locks */
    if (mbox->is_packed) {
        ph_spool_fini(&mbox->unpacked);
    }
    ph_mbox_fini(&mbox->parser);
    ph_digest_count_fini(&mbox->digests);
    ph_uid_doubles_fini(&mbox->doubles);
    ph_gmail_labels_fini(&mbox->labels);
    ph_array_fini(&mbox->members);
    ph_array_fini(&mbox->groups);
    ph_arena_fini(&mbox->arena);
    ph_buf_fini(&mbox->uidl);
    free(mbox->piece);
    free(mbox);
    *file = NULL;
}

int ph_mbox_file_open(struct ph_source *source, int fd, const char *path, bool ignores_labels,
                      struct ph_mbox_file **out_file, struct ph_error *err)
{
    struct ph_mbox_file *mbox = ph_zalloc(sizeof *mbox);
    ph_arena_init(&mbox->arena, 0);
    ph_gmail_labels_init(&mbox->labels);
    mbox->source = source;
    mbox->path =
        ph_arena_printf(&mbox->arena, "%s%s%s", source->options.path, path[0] == '\0' ? "" : "/", path);
    mbox->relative = ph_arena_strdup(&mbox->arena, ph_bytes_str(path));
    mbox->ignores_labels = ignores_labels;
    mbox->fd = fd;
    mbox->piece = ph_alloc(PIECE_BYTES);
    mbox->uidl = PH_BUF(PH_UIDL_MAX);
    int result = lock_file(mbox->path, fd, err);
    if (result == PH_OK && fstat(fd, &mbox->info) != 0) {
        result = ph_fail_errno(err, PH_EUNAVAILABLE, errno, "%.180s", mbox->path);
    }
    if (result == PH_OK) {
        result = unpack(mbox, err);
    }
    if (result == PH_OK) {
        result = scan(mbox, err);
    }
    if (result == PH_OK) {
        result = make_groups(mbox, err);
    }
    *out_file = mbox;
    if (result != PH_OK) {
        ph_mbox_file_close(out_file);
    }
    return result;
}
