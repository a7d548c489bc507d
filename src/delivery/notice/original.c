/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/notice/original.h"

#include "base/text/idna.h"
#include "base/text/spelling.h"
#include "mime/address.h"
#include "mime/encoded_word.h"
#include "mime/header.h"
#include "mime/message_ids.h"
#include "mime/raw_text.h"

enum {
    LISTED_BYTES_MAX = 64 * 1024, /* of To and Cc: whoever stands behind them is one of very many */
    LISTED_MAX = 1000,
    REFERENCES_BYTES_MAX = 4096, /* the end of them */
    REFERENCES_MAX = 20,
    ID_MAX = 250,
};

/* ---- Who is a person ---- */

static bool has_word(struct ph_bytes value, const char *const *words)
{
    for (; *words != NULL; words++) {
        if (ph_bytes_ieq(ph_bytes_trim(value), ph_bytes_str(*words))) {
            return true;
        }
    }
    return false;
}

/* Tests the list in X-Auto-Response-Suppress. Its other values concern receipts and other kinds of replies. */
static bool suppresses_vacation(struct ph_bytes list)
{
    static const char *const values[] = {"OOF", "All", NULL};
    while (list.len > 0) {
        size_t len = 0;
        while (len < list.len && list.ptr[len] != ',' && list.ptr[len] > ' ') {
            len++;
        }
        if (has_word(ph_bytes_first(list, len), values)) {
            return true;
        }
        list = ph_bytes_from(list, len + 1);
    }
    return false;
}

bool ph_original_is_automatic(struct ph_bytes header)
{
    static const char *const no[] = {"no", NULL};
    static const char *const many[] = {"bulk", "list", "junk", NULL};
    struct ph_header_field field;
    while (ph_header_next(&header, &field)) {
        bool is_of_program = ph_header_is(&field, PH_BYTES("Auto-Submitted")) && !has_word(field.value, no);
        bool is_of_many = ph_header_is(&field, PH_BYTES("Precedence")) && has_word(field.value, many);
        bool is_of_list = ph_bytes_ieq(ph_bytes_first(field.name, 5), PH_BYTES("List-"));
        if (is_of_program || is_of_many || is_of_list ||
            (ph_header_is(&field, PH_BYTES("X-Auto-Response-Suppress")) &&
             suppresses_vacation(field.value))) {
            return true;
        }
    }
    return false;
}

static bool ends_with(struct ph_bytes text, struct ph_bytes end)
{
    return text.len >= end.len && ph_bytes_ieq(ph_bytes_from(text, text.len - end.len), end);
}

bool ph_original_is_role(struct ph_bytes sender)
{
    static const char *const roles[] = {"mailer-daemon", "postmaster", "listserv", "majordomo",
                                        "noreply",       "no-reply",   NULL};
    struct ph_bytes local = ph_bytes_first(sender, ph_bytes_find(sender, '@'));
    return has_word(local, roles) || ends_with(local, PH_BYTES("-request")) ||
           ph_bytes_ieq(ph_bytes_first(local, 6), PH_BYTES("owner-"));
}

/* ---- Whom he wrote to ---- */

struct ph_listed {
    struct ph_mime_address list[LISTED_MAX];
    size_t count;
};

const struct ph_listed *ph_original_listed(struct ph_bytes header, struct ph_arena *arena)
{
    static const char *const names[] = {"To", "Cc", "Bcc", "Resent-To", "Resent-Cc", "Resent-Bcc", NULL};
    struct ph_listed *listed = ph_arena_alloc(arena, sizeof *listed);
    struct ph_header_field field;
    size_t left = LISTED_BYTES_MAX;
    listed->count = 0;
    while (left > 0 && ph_header_next(&header, &field)) {
        if (has_word(field.name, names)) {
            struct ph_bytes some = ph_bytes_first(field.value, left);
            struct ph_mime_address_reader reader = ph_mime_addresses(some);
            while (listed->count < LISTED_MAX &&
                   ph_mime_address_next(&reader, arena, &listed->list[listed->count])) {
                listed->count += listed->list[listed->count].kind == PH_MIME_ADDRESS_MAILBOX ? 1 : 0;
            }
            left -= some.len;
        }
    }
    return listed;
}

bool ph_original_is_listed(const struct ph_listed *listed, struct ph_bytes address)
{
    struct ph_bytes local = ph_bytes_first(address, ph_bytes_find(address, '@'));
    struct ph_bytes domain = ph_bytes_from(address, local.len + 1);
    for (size_t i = 0; i < listed->count; i++) {
        if (ph_address_eq(listed->list[i].mailbox, local) && ph_idna_eq(listed->list[i].host, domain)) {
            return true;
        }
    }
    return false;
}

/* ---- What an answer repeats ---- */

/* Those with a usual length, of the last ones; with the one that is answered. */
static void take_ids(struct ph_bytes header, struct ph_arena *arena, struct ph_original *original)
{
    struct ph_bytes value;
    struct ph_bytes ids[REFERENCES_BYTES_MAX / 4];
    size_t count = 0;
    if (ph_header_find(header, PH_BYTES("References"), &value)) {
        value = ph_bytes_from(value, value.len > REFERENCES_BYTES_MAX ? value.len - REFERENCES_BYTES_MAX : 0);
        count = ph_message_ids(value, arena, ids, sizeof ids / sizeof ids[0] - 1);
    }
    if (ph_header_find(header, PH_BYTES("Message-ID"), &value) &&
        ph_message_ids(ph_bytes_first(value, REFERENCES_BYTES_MAX), arena, &ids[count], 1) == 1 &&
        ids[count].len <= ID_MAX) {
        original->message_id = ids[count++];
    }
    struct ph_buf joined = PH_BUF((size_t)REFERENCES_MAX * (ID_MAX + 3));
    for (size_t i = count > REFERENCES_MAX ? count - REFERENCES_MAX : 0; i < count; i++) {
        if (ids[i].len <= ID_MAX) {
            ph_buf_str(&joined, joined.len == 0 ? "" : "\r\n ");
            ph_buf_bytes(&joined, ids[i]);
        }
    }
    original->references = ph_arena_bytes(arena, ph_buf_view(&joined));
    ph_buf_fini(&joined);
}

void ph_original_read(struct ph_bytes header, struct ph_arena *arena, struct ph_original *out_original)
{
    struct ph_bytes value;
    *out_original = (struct ph_original){0};
    header = ph_raw_text_fields(header, NULL, arena);
    if (ph_header_find(header, PH_BYTES("Subject"), &value)) {
        struct ph_buf text = PH_BUF((size_t)4 * PH_ORIGINAL_SUBJECT_MAX);
        ph_encoded_words_decode(ph_bytes_first(value, PH_ORIGINAL_SUBJECT_MAX), &text);
        out_original->subject = ph_arena_bytes(arena, ph_bytes_trim(ph_buf_view(&text)));
        ph_buf_fini(&text);
    }
    take_ids(header, arena, out_original);
}
