/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Messages go in batches where the server takes several in one command (RFC 3502): one commit there for many. A batch that it
 * refuses is sent again one by one, so that one message that it does not like keeps no other out.
 */
#include "migrate/export_remote.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/arena.h"
#include "base/date_split.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/spool.h"
#include "migrate/export_present.h"
#include "migrate/format/dovecot_keywords.h"
#include "migrate/imap/remote_listing.h"
#include "migrate/imap/remote_name.h"

enum {
    BATCH_MESSAGES = 64,
    BATCH_BYTES = 4 << 20,
    PIECE_BYTES = 65536,
    HEAD_BYTES = 16384,
    SET_BYTES = 4000
};

struct item {
    struct ph_export_message message; /* its texts are the arena's */
    uint64_t offset;
    uint64_t octets;
    uint64_t digest;
};

struct ph_remote_export {
    struct ph_remote_export_options options;
    struct ph_remote *remote;
    struct ph_buf wire; /* the name of the mailbox there */
    struct ph_remote_listing listing;
    struct ph_export_present present;
    struct ph_arena heads_arena;
    struct ph_remote_export_counts counts;
    struct ph_spool batch;
    struct item items[BATCH_MESSAGES];
    unsigned item_count;
    struct ph_arena arena; /* of the batch */
    /* Messages that lack the same flags. */
    struct ph_buf flag_set;
    struct ph_buf flag_words;
};

/* ---- Words of the protocol ---- */

static void put_flags(struct ph_buf *out, unsigned flags, struct ph_bytes keywords)
{
    static const struct {
        unsigned flag;
        const char *name;
    } names[] = {{PH_FLAG_ANSWERED, "\\Answered"},
                 {PH_FLAG_DELETED, "\\Deleted"},
                 {PH_FLAG_DRAFT, "\\Draft"},
                 {PH_FLAG_FLAGGED, "\\Flagged"},
                 {PH_FLAG_SEEN, "\\Seen"}};
    const char *between = "";
    ph_buf_byte(out, '(');
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if ((flags & names[i].flag) != 0) {
            ph_buf_str(out, between);
            ph_buf_str(out, names[i].name);
            between = " ";
        }
    }
    while (keywords.len > 0) {
        struct ph_bytes word = ph_bytes_next_word(&keywords);
        if (ph_keyword_is_valid(word)) {
            ph_buf_str(out, between);
            ph_buf_bytes(out, word);
            between = " ";
        }
    }
    ph_buf_byte(out, ')');
}

/* " (\Seen) "17-Jul-1996 02:44:25 +0000" {310+}" */
static void put_head(const struct ph_remote_export *export, const struct item *item, struct ph_buf *out)
{
    static const char months[] = "JanFebMarAprMayJunJulAugSepOctNovDec";
    const struct ph_export_message *message = &item->message;
    struct tm parts;
    ph_buf_byte(out, ' ');
    put_flags(out, message->kept.flags, message->kept.keywords);
    if (ph_date_split(message->internal_date_ms, &parts)) {
        ph_buf_printf(out, " \"%02d-%.3s-%04d %02d:%02d:%02d +0000\"", parts.tm_mday,
                      months + (ptrdiff_t)3 * parts.tm_mon, parts.tm_year + 1900, parts.tm_hour, parts.tm_min,
                      parts.tm_sec);
    }
    bool is_plus = (export->remote->capabilities & PH_REMOTE_CAN_LITERAL_PLUS) != 0;
    ph_buf_printf(out, " {%llu%s}", (unsigned long long)item->octets, is_plus ? "+" : "");
}

/* ---- APPEND ---- */

/* 1: the server is ready for octets; 0: it is done with the command. */
static int wait_for_go(struct ph_remote_export *export, struct ph_error *err)
{
    if ((export->remote->capabilities & PH_REMOTE_CAN_LITERAL_PLUS) != 0) {
        return 1;
    }
    int more = 1;
    while ((more = ph_remote_next(export->remote, err)) == 1 &&
           export->remote->answer.kind != PH_REMOTE_CONTINUE) {
    }
    return more;
}

static int send_octets(struct ph_remote_export *export, const struct item *item, struct ph_error *err)
{
    uint8_t *piece = ph_alloc(PIECE_BYTES);
    int result = PH_OK;
    for (uint64_t at = 0; result == PH_OK && at < item->octets;) {
        uint64_t left = item->octets - at;
        size_t len = left < PIECE_BYTES ? (size_t)left : PIECE_BYTES;
        result = ph_spool_read(&export->batch, item->offset + at, piece, len, err);
        if (result == PH_OK) {
            result = ph_remote_link_write(export->remote->link, ph_bytes_of(piece, len), err);
        }
        at += len;
    }
    free(piece);
    return result;
}

/* COUNT messages in one command. PH_EDENIED: the server refuses it, and goes on. */
static int append(struct ph_remote_export *export, const struct item *items, unsigned count,
                  struct ph_error *err)
{
    struct ph_buf head = PH_BUF(HEAD_BYTES);
    ph_buf_str(&head, "APPEND ");
    ph_remote_put_quoted(&head, ph_buf_view(&export->wire));
    int result = PH_OK;
    int more = 1;
    for (unsigned i = 0; result == PH_OK && more == 1 && i < count; i++) {
        put_head(export, &items[i], &head);
        if (i == 0) {
            result = ph_remote_send(export->remote, ph_buf_cstr(&head), err);
        } else {
            ph_buf_str(&head, "\r\n");
            result = ph_remote_link_write(export->remote->link, ph_buf_view(&head), err);
        }
        ph_buf_clear(&head);
        if (result == PH_OK) {
            more = wait_for_go(export, err);
            result = more < 0 ? more : more == 1 ? send_octets(export, &items[i], err) : PH_OK;
        }
    }
    ph_buf_fini(&head);
    if (result == PH_OK && more == 1) {
        result = ph_remote_link_write(export->remote->link, PH_BYTES("\r\n"), err);
    }
    while (result == PH_OK && more == 1) {
        more = ph_remote_next(export->remote, err);
        result = more < 0 ? more : PH_OK;
    }
    return result == PH_OK ? ph_remote_result(export->remote, "the message", err) : result;
}

static int flush(struct ph_remote_export *export, struct ph_error *err)
{
    unsigned count = export->item_count;
    struct ph_error trouble = {0};
    bool is_together = count > 1 && (export->remote->capabilities & PH_REMOTE_CAN_MULTIAPPEND) != 0;
    int result = is_together ? append(export, export->items, count, &trouble) : PH_EDENIED;
    if (result == PH_OK) {
        export->counts.brought += count;
    }
    bool is_by_one = result == PH_EDENIED;
    for (unsigned i = 0; is_by_one && i < count && (result == PH_OK || result == PH_EDENIED); i++) {
        result = append(export, &export->items[i], 1, &trouble);
        export->counts.brought += result == PH_OK;
        if (result == PH_EDENIED) {
            char where[48];
            snprintf(where, sizeof where, "message with UID %llu",
                     (unsigned long long)export->items[i].message.uid);
            export->options.problem(export->options.ctx, where, trouble.text);
            export->counts.failed++;
        }
    }
    ph_spool_clear(&export->batch);
    ph_arena_reset(&export->arena);
    export->item_count = 0;
    if (result != PH_OK && result != PH_EDENIED) {
        *err = trouble;
        return result;
    }
    return PH_OK;
}

int ph_remote_export_message(struct ph_remote_export *export, const struct ph_export_message *message,
                             struct ph_error *err)
{
    bool is_full = export->item_count == BATCH_MESSAGES || export->batch.size + message->octets > BATCH_BYTES;
    int result = is_full ? flush(export, err) : PH_OK;
    struct item *item = &export->items[export->item_count];
    *item = (struct item){*message, export->batch.size, 0, PH_EXPORT_DIGEST_EMPTY};
    item->message.kept.keywords = ph_arena_bytes(&export->arena, message->kept.keywords);
    item->message.kept.uidl = (struct ph_bytes){NULL, 0};
    return result;
}

int ph_remote_export_octets(struct ph_remote_export *export, struct ph_bytes octets, struct ph_error *err)
{
    struct item *item = &export->items[export->item_count];
    item->octets += octets.len;
    item->digest = ph_export_digest(item->digest, octets);
    return ph_spool_write(&export->batch, octets, err);
}

/* ---- Flags of what is there ---- */

static int set_flags(struct ph_remote_export *export, struct ph_error *err)
{
    struct ph_buf command = PH_BUF(HEAD_BYTES);
    int result = PH_OK;
    if (export->flag_set.len > 0 && !export->options.is_dry) {
        ph_buf_str(&command, "UID STORE ");
        ph_buf_bytes(&command, ph_buf_view(&export->flag_set));
        ph_buf_str(&command, " +FLAGS.SILENT ");
        ph_buf_bytes(&command, ph_buf_view(&export->flag_words));
        result = ph_remote_run(export->remote, ph_buf_cstr(&command), NULL, NULL, err);
    }
    ph_buf_fini(&command);
    ph_buf_clear(&export->flag_set);
    ph_buf_clear(&export->flag_words);
    if (result == PH_EDENIED) {
        export->options.problem(export->options.ctx, "flags", err->text);
        *err = (struct ph_error){0};
        return PH_OK;
    }
    return result;
}

static bool has_all(struct ph_bytes words, struct ph_bytes wanted)
{
    while (wanted.len > 0) {
        struct ph_bytes word = ph_bytes_next_word(&wanted);
        if (word.len > 0 && !ph_bytes_has_word(words, word)) {
            return false;
        }
    }
    return true;
}

/* Flags are added, and none is taken away: who has read a message there has read it. */
static int want_flags(struct ph_remote_export *export, const struct ph_remote_listed *there,
                      const struct ph_message_kept *kept, struct ph_error *err)
{
    unsigned lacking = kept->flags & ~(unsigned)there->flags & ~(unsigned)PH_FLAG_RECENT;
    if (lacking == 0 &&
        has_all(ph_keywords_get(&export->listing.keywords, there->keywords), kept->keywords)) {
        return PH_OK;
    }
    struct ph_buf words = PH_BUF(HEAD_BYTES / 2);
    put_flags(&words, kept->flags, kept->keywords);
    int result = PH_OK;
    if (!ph_bytes_eq(ph_buf_view(&words), ph_buf_view(&export->flag_words)) ||
        export->flag_set.len > SET_BYTES) {
        result = set_flags(export, err);
        ph_buf_bytes(&export->flag_words, ph_buf_view(&words));
    }
    ph_buf_str(&export->flag_set, export->flag_set.len > 0 ? "," : "");
    ph_buf_u64(&export->flag_set, there->uid);
    export->counts.flagged++;
    ph_buf_fini(&words);
    return result;
}

/* ---- What is there ---- */

void ph_remote_export_head(struct ph_remote_export *export, const struct ph_export_message *message,
                           struct ph_bytes message_id)
{
    struct ph_export_message copy = *message;
    copy.kept =
        (struct ph_message_kept){.flags = message->kept.flags,
                                 .keywords = ph_arena_bytes(&export->heads_arena, message->kept.keywords)};
    ph_export_present_add(&export->present, &copy, message_id);
}

static int count_present(struct ph_remote_export *export, const struct ph_export_head *head,
                         struct ph_error *err)
{
    export->counts.present++;
    return head->there == NULL ? PH_OK : want_flags(export, head->there, &head->kept, err);
}

int ph_remote_export_compare(struct ph_remote_export *export, void (*needs)(void *ctx, uint64_t uid),
                             struct ph_error *err)
{
    struct ph_error trouble = {0};
    const int result =
        ph_export_present_compare(&export->present, export->remote, &export->listing, &trouble);
    if (result == PH_EDENIED) {
        export->options.problem(export->options.ctx, "the mailbox", trouble.text);
    } else if (result != PH_OK) {
        *err = trouble;
        return result;
    }
    for (size_t i = 0; i < export->present.heads.count; i++) {
        const struct ph_export_head *head = &export->present.heads.items[i];
        if (head->fate == PH_EXPORT_PRESENT) {
            PH_TRY(count_present(export, head, err));
        } else if (head->fate == PH_EXPORT_MISSING && export->options.is_dry) {
            export->counts.brought++;
        } else {
            needs(export->options.ctx, head->uid);
        }
    }
    return PH_OK;
}

int ph_remote_export_message_end(struct ph_remote_export *export, bool is_whole, struct ph_error *err)
{
    const struct item *item = &export->items[export->item_count];
    if (!is_whole) {
        return PH_OK;
    }
    const struct ph_export_head *head =
        ph_export_present_by_content(&export->present, item->message.uid, item->digest);
    if (head != NULL && head->fate == PH_EXPORT_PRESENT) {
        return count_present(export, head, err);
    }
    export->counts.brought += export->options.is_dry ? 1 : 0;
    export->item_count += export->options.is_dry ? 0 : 1;
    return PH_OK;
}

/* ---- Mailboxes ---- */

static int run_on_name(struct ph_remote_export *export, const char *verb, struct ph_error *err)
{
    struct ph_buf command = PH_BUF(HEAD_BYTES);
    ph_buf_str(&command, verb);
    ph_remote_put_quoted(&command, ph_buf_view(&export->wire));
    int result = ph_remote_run(export->remote, ph_buf_cstr(&command), NULL, NULL, err);
    ph_buf_fini(&command);
    return result;
}

static void forget_mailbox(struct ph_remote_export *export)
{
    ph_remote_listing_fini(&export->listing);
    ph_export_present_fini(&export->present);
    ph_arena_reset(&export->heads_arena);
    export->counts = (struct ph_remote_export_counts){0};
}

int ph_remote_export_mailbox(struct ph_remote_export *export, struct ph_bytes name, bool is_subscribed,
                             struct ph_error *err)
{
    const struct ph_remote_names names = {export->remote->delimiter, ph_buf_view(&export->remote->prefix)};
    forget_mailbox(export);
    ph_buf_clear(&export->wire);
    ph_remote_name_to(&names, name, &export->wire);
    int result = ph_remote_listing_read(export->remote, ph_buf_view(&export->wire), PH_LISTING_NAMES,
                                        &export->listing, err);
    if (result == PH_EDENIED && export->options.is_dry) {
        result = PH_OK; /* not there */
    } else if (result == PH_EDENIED) {
        result = run_on_name(export, "CREATE ", err);
        if (result == PH_OK) {
            result = ph_remote_listing_read(export->remote, ph_buf_view(&export->wire), PH_LISTING_NAMES,
                                            &export->listing, err);
        }
    }
    if (result == PH_OK && is_subscribed && !export->options.is_dry) {
        result = run_on_name(export, "SUBSCRIBE ", err);
    }
    if (result != PH_OK) {
        return result == PH_EDENIED ? PH_EINVALID : result;
    }
    *err = (struct ph_error){0};
    return PH_OK;
}

int ph_remote_export_mailbox_end(struct ph_remote_export *export, struct ph_remote_export_counts *out_counts,
                                 struct ph_error *err)
{
    int result = flush(export, err);
    if (result == PH_OK) {
        result = set_flags(export, err);
    }
    *out_counts = export->counts;
    return result;
}

/* ---- Life ---- */

int ph_remote_export_begin(const struct ph_remote_export_options *options,
                           struct ph_remote_export **out_export, struct ph_error *err)
{
    struct ph_remote_export *export = ph_zalloc(sizeof *export);
    export->options = *options;
    export->wire = PH_BUF(HEAD_BYTES / 4);
    export->flag_set = PH_BUF(HEAD_BYTES / 2);
    export->flag_words = PH_BUF(HEAD_BYTES / 2);
    ph_arena_init(&export->arena, 0);
    ph_arena_init(&export->heads_arena, 0);
    ph_spool_init(&export->batch, options->spool_directory, 2 * BATCH_BYTES,
                  options->message_max_bytes + 2 * BATCH_BYTES);
    int result = ph_remote_open(options->remote, &export->remote, err);
    *out_export = export;
    if (result != PH_OK) {
        ph_remote_export_end(out_export);
    }
    return result;
}

void ph_remote_export_end(struct ph_remote_export **export_ptr)
{
    struct ph_remote_export *export = *export_ptr;
    *export_ptr = NULL;
    if (export == NULL) {
        return;
    }
    forget_mailbox(export);
    ph_remote_close(&export->remote);
    ph_spool_fini(&export->batch);
    ph_arena_fini(&export->arena);
    ph_arena_fini(&export->heads_arena);
    ph_buf_fini(&export->wire);
    ph_buf_fini(&export->flag_set);
    ph_buf_fini(&export->flag_words);
    free(export);
}
