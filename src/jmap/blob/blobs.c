/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/blob/blobs.h"

#include "db/trusted_date.h"
#include "jmap/account/sieve.h"
#include "jmap/email/append.h"
#include "jmap/email/message.h"
#include "jmap/mailbox/folders.h"
#include "mailbox/hidden.h"
#include "mailbox/user/uploads.h"
#include "mime/opening.h"

enum {
    PIECE_BYTES = 64 * 1024,
    HOPS_MAX = 16,
    UPLOADS_FACTOR = 4,
};
static const struct ph_access server = {.is_administrator = true};

void ph_jmap_message_blob_id(const struct ph_uuid *message, char out_id[PH_JMAP_BLOB_ID_BYTES])
{
    out_id[0] = 'm';
    ph_jmap_uuid(message, out_id + 1);
}

void ph_jmap_spool_init(const struct ph_jmap *jmap, struct ph_spool *spool)
{
    ph_spool_init(spool, jmap->spool_directory, (size_t)4 * PIECE_BYTES, UINT64_C(1) << 32);
}

void ph_jmap_spool_init_message(const struct ph_jmap *jmap, struct ph_spool *spool)
{
    ph_spool_init(spool, jmap->spool_directory, (size_t)4 * PIECE_BYTES, jmap->message_max_bytes);
}

/* ---- From an id to octets ---- */

bool ph_jmap_blob_id_parse(const char *id, struct ph_jmap_blob_id *out_id)
{
    struct ph_bytes text = ph_bytes_str(id);
    out_id->is_upload = text.len > 0 && text.ptr[0] == 'u';
    out_id->ways = ph_bytes_from(text, PH_UUID_TEXT_LEN + 1);
    return text.len > PH_UUID_TEXT_LEN && (text.ptr[0] == 'm' || out_id->is_upload) &&
           ph_uuid_parse(ph_bytes_of(text.ptr + 1, PH_UUID_TEXT_LEN), &out_id->message) == PH_OK;
}

bool ph_jmap_way_next(struct ph_bytes *ways, struct ph_jmap_way *out_way)
{
    if (!ph_bytes_starts(*ways, PH_BYTES("_"))) {
        return false;
    }
    struct ph_bytes text = ph_bytes_from(*ways, 1);
    text = ph_bytes_first(text, ph_bytes_find(text, '_'));
    *ways = ph_bytes_from(*ways, text.len + 1);
    out_way->count = 0;
    while (text.len > 0 && out_way->count < PH_JMAP_WAY_MAX) {
        struct ph_bytes digits = ph_bytes_first(text, ph_bytes_find(text, '-'));
        uint64_t number;
        if (!ph_bytes_to_u64(digits, &number) || number == 0 || number > UINT32_MAX) {
            return false;
        }
        out_way->numbers[out_way->count++] = (uint32_t)number;
        text = ph_bytes_from(text, digits.len + 1);
    }
    return out_way->count > 0 && text.len == 0;
}

/* Of what READER reads only the part that WAY leads to. EMAIL is that message, or NULL where there is no row that says where its parts are. */
static int choose_part(struct ph_jmap_call *call, struct ph_email *email, const struct ph_jmap_way *way,
                       struct ph_jmap_blob_reader *reader)
{
    struct ph_jmap_message message;
    const struct ph_part *root = NULL;
    ph_jmap_message_init(&message, call, email, &reader->content);
    int result = ph_jmap_message_tree(&message, &root);
    const struct ph_part *part = result == PH_OK ? ph_part_find(root, way->numbers, way->count) : NULL;
    if (result == PH_OK && (part == NULL || part->kind == PH_PART_MULTIPART)) {
        result = ph_fail(call->err, PH_ENOTFOUND, "the message has no such part");
    }
    if (result == PH_OK) {
        result = ph_jmap_blob_reader_choose(reader, message.header_bytes + ph_part_offset(part), part->octets,
                                            ph_part_encoding(part), call->err);
    }
    ph_jmap_message_fini(&message);
    return result;
}

static int read_all(struct ph_jmap_call *call, struct ph_jmap_blob_reader *reader, struct ph_spool *content)
{
    uint8_t piece[8192];
    size_t len = 1;
    int result = PH_OK;
    while (result == PH_OK && len > 0) {
        result = ph_jmap_blob_reader_read(reader, piece, sizeof piece, &len, call->err);
        result = result == PH_OK ? ph_spool_write(content, ph_bytes_of(piece, len), call->err) : result;
    }
    return result;
}

/* What READER reads is a message, whose parts have to be looked for: it reads it from a spool afterwards. */
static int gather(struct ph_jmap_call *call, struct ph_jmap_blob_reader *reader)
{
    struct ph_spool content;
    ph_jmap_spool_init(call->request->jmap, &content);
    int result = read_all(call, reader, &content);
    result = result == PH_OK ? ph_message_open_in_place(&content, call->err) : result;
    ph_jmap_blob_reader_fini(reader);
    ph_jmap_blob_reader_init(reader, call->request->jmap->mailboxes);
    ph_jmap_blob_reader_take(reader, &content);
    return result;
}

static int find_upload(struct ph_jmap_call *call, const struct ph_uuid *id, struct ph_email *out_email)
{
    struct ph_mailboxes *mailboxes = call->request->jmap->mailboxes;
    struct ph_mailbox *uploads = ph_arena_zalloc(&call->arena, sizeof *uploads);
    struct ph_id user = ph_hidden_user(call->request->access.user, PH_HIDDEN_UPLOADS, &call->arena);
    int result =
        ph_mailbox_open(mailboxes, &server, user, PH_BYTES("INBOX"), &call->arena, uploads, call->err);
    return result == PH_OK ? ph_emails_read(mailboxes, &server, uploads, 1, id, 1, NULL, &call->arena,
                                            out_email, call->err)
                           : result;
}

int ph_jmap_open_blob(struct ph_jmap_call *call, const char *id, struct ph_jmap_blob_reader *reader)
{
    const struct ph_jmap *jmap = call->request->jmap;
    struct ph_jmap_blob_id blob;
    struct ph_email email = {0};
    const struct ph_jmap_folders *folders;
    id = ph_jmap_real_id(call, id);
    if (id != NULL && id[0] == 's') {
        return ph_jmap_sieve_open_blob(call, id, reader);
    }
    if (id == NULL || !ph_jmap_blob_id_parse(id, &blob)) {
        return ph_fail(call->err, PH_ENOTFOUND, "no blob has this id");
    }
    const bool is_upload = blob.is_upload;
    int result = is_upload ? find_upload(call, &blob.message, &email) : ph_jmap_read_folders(call, &folders);
    if (result == PH_OK && !is_upload) {
        result = ph_emails_read(jmap->mailboxes, &call->request->access, folders->mailboxes, folders->count,
                                &blob.message, 1, NULL, &call->arena, &email, call->err);
    }
    if (result == PH_OK && email.mailbox_count == 0) {
        result = ph_fail(call->err, PH_ENOTFOUND, "the message no longer exists");
    }
    if (result == PH_OK && !is_upload) {
        ph_email_tell_read(jmap->mailboxes, &call->request->access, &email);
    }
    result = result == PH_OK ? ph_jmap_blob_reader_open(reader, &email, call->err) : result;
    if (result == PH_OK && is_upload) { /* what is behind the header that we gave it */
        uint64_t header = email.row.body_start_octet;
        result = ph_jmap_blob_reader_choose(reader, header, email.row.full_content_octets - header,
                                            PH_BYTES(""), call->err);
    }
    for (unsigned hops = 0; result == PH_OK && blob.ways.len > 0; hops++) {
        struct ph_jmap_way way;
        if (hops == HOPS_MAX || !ph_jmap_way_next(&blob.ways, &way)) {
            return ph_fail(call->err, PH_ENOTFOUND, "no blob has this id");
        }
        bool is_row = hops == 0 && !is_upload;
        result = is_row ? PH_OK : gather(call, reader);
        result = result == PH_OK ? choose_part(call, is_row ? &email : NULL, &way, reader) : result;
    }
    return result;
}

int ph_jmap_read_blob(struct ph_jmap_call *call, const char *id, struct ph_spool *content)
{
    struct ph_jmap_blob_reader reader;
    ph_jmap_blob_reader_init(&reader, call->request->jmap->mailboxes);
    int result = ph_jmap_open_blob(call, id, &reader);
    result = result == PH_OK ? read_all(call, &reader, content) : result;
    ph_jmap_blob_reader_fini(&reader);
    return result;
}

/* ---- Uploads ---- */

/* The octets behind a header of their own, so that they are a message like any. */
static int keep_upload(struct ph_jmap_call *call, struct ph_spool *content, struct ph_uuid *out_id)
{
    const struct ph_jmap *jmap = call->request->jmap;
    struct ph_id user = ph_hidden_user(call->request->access.user, PH_HIDDEN_UPLOADS, &call->arena);
    const struct ph_bytes inbox = PH_BYTES("INBOX");
    struct ph_spool whole;
    struct ph_uploads uploads = {0};
    const int64_t before_ms = ph_trusted_ms(jmap->db, jmap->clock) - PH_UPLOAD_LIFE_MS;
    int result =
        ph_uploads_expire(jmap->mailboxes, call->request->access.user, before_ms, &uploads, call->err);
    if (result == PH_OK && uploads.kept_bytes + content->size > jmap->message_max_bytes * UPLOADS_FACTOR) {
        return ph_fail(call->err, PH_EOVERQUOTA, "the daily upload limit is exceeded");
    }
    ph_jmap_spool_init(jmap, &whole);
    result = result == PH_OK
                 ? ph_spool_write(&whole, PH_BYTES("Content-Transfer-Encoding: binary\r\n\r\n"), call->err)
                 : result;
    uint8_t piece[8192];
    for (uint64_t at = 0; result == PH_OK && at < content->size;) {
        size_t len = content->size - at < sizeof piece ? (size_t)(content->size - at) : sizeof piece;
        result = ph_spool_read(content, at, piece, len, call->err);
        result = result == PH_OK ? ph_spool_write(&whole, ph_bytes_of(piece, len), call->err) : result;
        at += len;
    }
    const struct ph_jmap_append append = {
        .content = &whole, .user = user, .names = &inbox, .name_count = 1, .is_hidden = true};
    if (result == PH_OK) {
        result = ph_jmap_append(call, &append, out_id);
    }
    ph_spool_fini(&whole);
    return result;
}

int ph_jmap_keep_blob(struct ph_jmap_call *call, struct ph_spool *content, char out_id[PH_JMAP_BLOB_ID_BYTES])
{
    struct ph_uuid id;
    int result = keep_upload(call, content, &id);
    if (result == PH_OK) {
        ph_jmap_message_blob_id(&id, out_id);
        out_id[0] = 'u';
    }
    return result;
}

static void begin_call(struct ph_jmap_call *call, struct ph_jmap_request *request, struct ph_error *err)
{
    *call = (struct ph_jmap_call){.request = request, .err = err};
    ph_arena_init(&call->arena, 0);
}

void ph_jmap_upload(struct ph_jmap_request *request, const struct ph_http_request *http,
                    struct ph_http_response *response)
{
    struct ph_error err = {0};
    struct ph_jmap_call call;
    char blob[PH_JMAP_BLOB_ID_BYTES];
    const char *type = ph_http_header(http, "Content-Type");
    begin_call(&call, request, &err);
    int result = ph_jmap_keep_blob(&call, http->content, blob);
    if (result == PH_OK) {
        ph_jmap_put_json(
            response, 200 /* some clients, such as aerc, refuse 201 */,
            json_pack("{s:s, s:s, s:o, s:I}", "accountId", request->account, "blobId", blob, "type",
                      ph_jmap_text(ph_bytes_str(type == NULL ? "application/octet-stream" : type)), "size",
                      (json_int_t)http->content->size));
    } else if (result == PH_EOVERQUOTA || result == PH_ELIMIT) {
        ph_jmap_problem(response, 413, "limit", "maxSizeUpload",
                        "the upload exceeds the size limit or the quota");
    } else {
        ph_jmap_log_trouble(&call, "upload");
        ph_jmap_problem(response, 503, NULL, NULL, "cannot store the upload now, try again later");
    }
    ph_arena_fini(&call.arena);
    ph_jmap_forget_folders(request);
}
