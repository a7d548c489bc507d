/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The newest messages of the mailbox for spam, and moving one to INBOX. The list comes from the index by date, so its cost does not
 * follow the size of the mailbox. The move is made with the user's own access, as a mail program's is, so it trains the spam filter.
 */
#include "api/account/call-private.h"
#include "base/local.h"
#include "base/rfc3339.h"
#include "delivery/filing/folders.h"
#include "delivery/intake/from.h"
#include "mailbox/email/email_index.h"
#include "mailbox/email/rows.h"
#include "mailbox/email/scan.h"
#include "mailbox/message/copy.h"
#include "mailbox/tree/uses.h"
#include "mime/encoded_word.h"
#include "mime/header.h"

enum { LISTED_MAX = 50, FIELD_BYTES_MAX = 4096, SHOWN_BYTES_MAX = 300 };

struct junk {
    struct ph_account_call *call;
    struct ph_mailboxes *mailboxes;
    struct ph_by by;
    struct ph_access access;
    struct ph_mailbox mailbox;
};

static int open_mailbox(const struct junk *junk, struct ph_bytes name, struct ph_mailbox *out_mailbox)
{
    return ph_mailbox_open(junk->mailboxes, &junk->access, junk->access.user, name, &junk->call->arena,
                           out_mailbox, junk->call->err);
}

/* Returns PH_ENOTFOUND if the user has no such mailbox. */
static int open_junk(struct ph_account_call *call, struct junk *junk)
{
    struct ph_folders folders = {call->admin->deliveries, call->session.user, .arena = &call->arena};
    struct ph_bytes name = {0};
    *junk = (struct junk){.call = call,
                          .mailboxes = call->admin->mailboxes,
                          .by = {.protocol = PH_WEB_PROTOCOL, .peer = &call->request->peer},
                          .access = {.user = call->session.user, .by = &junk->by}};
    PH_TRY(ph_folders_find_use(&folders, PH_USE_JUNK, &name, call->err));
    return open_mailbox(junk, name, &junk->mailbox);
}

/* ---- Listing ---- */

static struct ph_bytes field_of(struct ph_bytes fields, const char *name)
{
    struct ph_bytes value = PH_BYTES("");
    (void)ph_header_find(fields, ph_bytes_str(name), &value);
    return ph_bytes_first(ph_bytes_trim(value), FIELD_BYTES_MAX);
}

/* Returns the start of TEXT, without encoded words. */
static json_t *shown(struct ph_bytes text)
{
    PH_LOCAL_BUF(buffer, (size_t)4 * FIELD_BYTES_MAX);
    ph_encoded_words_decode(text, &buffer);
    size_t len = buffer.len < SHOWN_BYTES_MAX ? buffer.len : SHOWN_BYTES_MAX;
    while (len > 0 && len < buffer.len && (buffer.ptr[len] & 0xC0) == 0x80) {
        len--; /* inside a character */
    }
    return ph_account_string(ph_bytes_first(ph_buf_view(&buffer), len));
}

static json_t *describe(const struct ph_message_row *row, struct ph_bytes fields, struct ph_arena *arena)
{
    struct ph_mime_address_reader reader = ph_mime_addresses(field_of(fields, "From"));
    struct ph_mime_address author = {0};
    struct ph_bytes address = {0};
    char id[PH_UUID_TEXT_LEN + 1];
    char date[PH_RFC3339_BYTES];
    const bool has_address =
        ph_mime_address_next(&reader, arena, &author) && author.kind == PH_MIME_ADDRESS_MAILBOX &&
        author.host.len > 0 &&
        ph_address_canonical(ph_mime_address_text(&author, arena), arena, &address, NULL) == PH_OK;
    ph_uuid_format(&row->message_id, id);
    ph_rfc3339_format(row->internal_date_ms, 0, date);
    return json_pack("{s:s, s:s, s:o, s:o, s:o}", "id", id, "date", date, "subject",
                     shown(field_of(fields, "Subject")), "name",
                     shown(has_address ? author.name : field_of(fields, "From")), "address",
                     ph_account_string(has_address ? address : PH_BYTES("")));
}

static int describe_all(const struct junk *junk, const struct ph_uuid *ids, size_t count, json_t *messages)
{
    struct ph_error *err = junk->call->err;
    struct ph_mail_scan *scan = ph_mail_scan_new(junk->mailboxes, PH_MAIL_SCAN_FIELDS);
    int result = count == 0 ? PH_OK : ph_mail_scan_load_ids(scan, &junk->mailbox.id, ids, count, err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        const struct ph_message_row *row = NULL;
        struct ph_bytes fields = {0};
        result = ph_mail_scan_select(scan, i, &row, err);
        result = result == PH_OK ? ph_mail_scan_fields(scan, &fields, err) : result;
        if (result == PH_OK) {
            json_array_append_new(messages, describe(row, fields, &junk->call->arena));
        }
        result = result == PH_ENOTFOUND ? PH_OK : result; /* it has just left the mailbox */
    }
    ph_mail_scan_free(&scan);
    return result;
}

static int list_newest(const struct junk *junk, json_t *messages, bool *out_has_more)
{
    static const struct ph_date_order order = {
        .is_descending = true, .after_ms = INT64_MIN, .before_ms = INT64_MAX};
    struct ph_error *err = junk->call->err;
    enum ph_index_access index = PH_INDEX_UNUSABLE;
    const struct ph_uuid *ids = NULL;
    size_t count = 0;
    struct ph_email_rows *rows = ph_email_rows_new();
    struct ph_date_scan *scan = ph_date_scan_new(junk->mailboxes, &junk->mailbox, 1, &order, rows);
    int result = ph_email_index_try_open(junk->mailboxes, &junk->access, &junk->mailbox, 1, &index, err);
    if (result == PH_OK && index != PH_INDEX_USABLE) {
        result = ph_date_scan_read_rolls(scan, &junk->access, err);
    }
    result = result == PH_OK ? ph_date_scan_read(scan, LISTED_MAX + 1, &ids, &count, err) : result;
    *out_has_more = count > LISTED_MAX;
    result = result == PH_OK ? describe_all(junk, ids, *out_has_more ? LISTED_MAX : count, messages) : result;
    ph_date_scan_free(&scan);
    ph_email_rows_free(&rows);
    return result;
}

int ph_account_junk(struct ph_account_call *call)
{
    struct junk junk;
    json_t *messages = json_array();
    bool has_more = false;
    int result = open_junk(call, &junk);
    result = result == PH_OK ? list_newest(&junk, messages, &has_more) : result;
    json_object_set_new(call->answer, "messages", messages);
    json_object_set_new(call->answer, "has_more", json_boolean(has_more));
    return result == PH_ENOTFOUND ? PH_OK : result;
}

/* ---- Moving ---- */

int ph_account_junk_move(struct ph_account_call *call)
{
    struct junk junk;
    struct ph_mailbox inbox;
    struct ph_bytes text = {0};
    struct ph_uuid id;
    size_t moved = 0;
    if (ph_account_text(call, "id", &text) != PH_OK || ph_uuid_parse(text, &id) != PH_OK) {
        return ph_fail(call->err, PH_EINVALID, "id: expected the id of a message");
    }
    int result = open_junk(call, &junk);
    result = result == PH_OK ? open_mailbox(&junk, PH_BYTES("INBOX"), &inbox) : result;
    if (result == PH_OK) {
        result =
            ph_message_move(junk.mailboxes, &junk.access, &junk.mailbox, &id, 1, &inbox, &moved, call->err);
    }
    return result == PH_ENOTFOUND || (result == PH_OK && moved == 0)
               ? ph_fail(call->err, PH_ENOTFOUND, "this message is no longer in Junk")
               : result;
}
