/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the arguments of APPEND and REPLACE, up to each message literal. */
#include <limits.h>

#include "imap/cmd/append-private.h"
#include "imap/parse/parse.h"

/* The arguments up to the mailbox, with the space before them. */
static bool take_target(struct ph_imap_reader *reader, struct ph_imap_append_beginning *beginning)
{
    if (beginning->is_replace &&
        !(ph_imap_take(reader, ' ') &&
          (ph_imap_take(reader, '*') ||
           (ph_imap_number(reader, &beginning->replaced) && beginning->replaced != 0)))) {
        return false;
    }
    const bool is_taken = ph_imap_take(reader, ' ') && ph_imap_mailbox(reader, &beginning->name);
    beginning->name_refusal = reader->name_refusal;
    return is_taken;
}

/* Tag, APPEND and the mailbox; or tag, [UID] REPLACE, a message and the mailbox. HEAD is without its last CRLF. */
static bool take_beginning(struct ph_imap_reader *reader, struct ph_imap_append_beginning *out_beginning)
{
    size_t tag_len = ph_bytes_find(reader->rest, ' ');
    *out_beginning = (struct ph_imap_append_beginning){.tag = ph_bytes_first(reader->rest, tag_len)};
    reader->rest = ph_bytes_from(reader->rest, tag_len);
    if (tag_len == 0 || tag_len > PH_IMAP_TAG_MAX || !ph_imap_take(reader, ' ')) {
        return false;
    }
    if (!ph_imap_word(reader, "APPEND")) {
        out_beginning->is_replace = true;
        out_beginning->is_uid = ph_imap_word(reader, "UID");
        if ((out_beginning->is_uid && !ph_imap_take(reader, ' ')) || !ph_imap_word(reader, "REPLACE")) {
            return false;
        }
    }
    return take_target(reader, out_beginning);
}

bool ph_imap_append_take_steps(struct ph_imap_reader *reader, struct ph_imap_append_state *state,
                               bool has_literal, unsigned messages_max,
                               const struct ph_imap_append_step **out_steps)
{
    struct ph_imap_append_step *first;
    if (!ph_imap_append_steps(reader, state, &first)) {
        return false;
    }
    *out_steps = first;
    const struct ph_imap_append_step *step = first;
    unsigned messages = 0;
    for (; step->next != NULL; step = step->next) {
        messages += step->kind == PH_IMAP_APPEND_BEGIN ? 1 : 0;
    }
    return messages <= messages_max && (step->kind == PH_IMAP_APPEND_LITERAL) == has_literal;
}

static bool take_first_steps(struct ph_imap_reader *reader, bool has_literal,
                             struct ph_imap_append_head *head)
{
    return ph_imap_append_take_steps(reader, &head->state, has_literal,
                                     head->beginning.is_replace ? 1 : UINT_MAX, &head->steps);
}

bool ph_imap_append_take_head(struct ph_bytes text, bool is_utf8, char separator, struct ph_arena *arena,
                              struct ph_imap_append_head *out_head)
{
    struct ph_imap_reader reader;
    *out_head = (struct ph_imap_append_head){0};
    ph_imap_reader_init(&reader, ph_imap_frame_text(text, 0), arena, is_utf8);
    reader.separator = separator;
    return take_beginning(&reader, &out_head->beginning) && take_first_steps(&reader, true, out_head);
}

bool ph_imap_append_is_at_message(struct ph_bytes head, bool is_utf8, struct ph_arena *arena)
{
    struct ph_imap_append_head parsed;
    return ph_imap_append_take_head(head, is_utf8, '.', arena, &parsed);
}

const char *ph_imap_parse_append(struct ph_imap_reader *reader, struct ph_imap_command *out_command)
{
    struct ph_imap_append_head *head = ph_arena_zalloc(reader->arena, sizeof *head);
    head->beginning.is_uid = out_command->is_uid;
    head->beginning.is_replace = strcmp(out_command->row->name, "REPLACE") == 0;
    out_command->append = head;
    return take_target(reader, &head->beginning) && take_first_steps(reader, false, head)
               ? NULL
               : "Usage: APPEND mailbox [(flags)] [date] data, or REPLACE message mailbox [(flags)] [date] data; "
                 "data is a literal or CATENATE (parts)";
}
