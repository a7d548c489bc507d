/* SPDX-License-Identifier: Apache-2.0 */
#include "blob/james/probe.h"

#include "db/statement_ids.h"

/* James encrypts with Tink's streaming AES-GCM. The stream starts with a header, whose first byte is the header's length,
 * and each segment ends with a tag. */
enum { AES_HEADER_BYTES = 40, AES_TAG_BYTES = 16 };

static bool is_binary(struct ph_bytes start)
{
    for (size_t i = 0; i < start.len; i++) {
        const uint8_t c = start.ptr[i];
        if (c < ' ' && c != '\t' && c != '\r' && c != '\n') {
            return true;
        }
    }
    return false;
}

enum ph_james_format ph_james_format_of(struct ph_bytes start, uint64_t stored, uint64_t expected)
{
    if (stored == expected || !is_binary(start)) {
        return PH_JAMES_PLAIN;
    }
    if (ph_bytes_starts(start, PH_BYTES("\x28\xb5\x2f\xfd"))) {
        return PH_JAMES_COMPRESSED;
    }
    return start.ptr[0] == AES_HEADER_BYTES && stored >= expected + AES_HEADER_BYTES + AES_TAG_BYTES
               ? PH_JAMES_ENCRYPTED
               : PH_JAMES_UNREADABLE;
}

void ph_james_findings_add(struct ph_james_findings *findings, enum ph_james_format format,
                           const struct ph_blob_id *id)
{
    findings->counts[format]++;
    findings->examples[format] = *id;
}

static int refuse(const struct ph_james_findings *findings, enum ph_james_format format, const char *text,
                  struct ph_error *err)
{
    char id[PH_BLOB_ID_TEXT_MAX + 1];
    ph_blob_id_format(&findings->examples[format], id);
    return ph_fail(err, PH_EINVALID, "%s (blob %.60s)", text, id);
}

int ph_james_findings_check(const struct ph_james_findings *findings, struct ph_error *err)
{
    const unsigned *counts = findings->counts;
    if (counts[PH_JAMES_ENCRYPTED] > 0) {
        return refuse(findings, PH_JAMES_ENCRYPTED,
                      "James's content is encrypted (encryption.aes.enable in blob.properties), so the "
                      "keyspace cannot be shared: import the mail over IMAP instead",
                      err);
    }
    if (counts[PH_JAMES_COMPRESSED] > 0) {
        return refuse(findings, PH_JAMES_COMPRESSED,
                      "James's content is compressed with zstd, so the keyspace cannot be shared: import the "
                      "mail over IMAP instead",
                      err);
    }
    /* A few damaged or lost blobs must not stop the server. */
    if (counts[PH_JAMES_UNREADABLE] > 0 && counts[PH_JAMES_UNREADABLE] >= counts[PH_JAMES_PLAIN]) {
        return refuse(findings, PH_JAMES_UNREADABLE,
                      "James's content is encrypted or in an unknown format, so the keyspace cannot be "
                      "shared: import the mail over IMAP instead",
                      err);
    }
    if (counts[PH_JAMES_MISSING] > 0 && counts[PH_JAMES_PLAIN] == 0) {
        return refuse(findings, PH_JAMES_MISSING,
                      "James's content is not in the configured content store: set store.content, s3.bucket "
                      "and s3.prefix to match James's blob.properties, and copy the objects of "
                      "objectstorage.namespace.read.fallback there",
                      err);
    }
    return PH_OK;
}

/* Counts a missing blob only if a mailbox still holds its message. */
static int note_missing(struct ph_db *db, const struct ph_uuid *message, const struct ph_blob_id *id,
                        struct ph_james_findings *findings, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_CONTENT_HOLDER_GET, ph_uuid_value(message));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    ph_rows_end(&rows);
    if (result == 1) {
        ph_james_findings_add(findings, PH_JAMES_MISSING, id);
    }
    return result < 0 ? result : PH_OK;
}

int ph_james_probe(struct ph_blob_store *store, struct ph_db *db, const struct ph_uuid *message,
                   const struct ph_blob_id *id, uint64_t expected, struct ph_james_findings *findings,
                   struct ph_error *err)
{
    if (expected == 0) {
        return PH_OK;
    }
    struct ph_blob_reader reader;
    struct ph_buf start = PH_BUF(PH_JAMES_PROBE_BYTES);
    int result = ph_blob_open(store, id, &reader, err);
    if (result == PH_OK) {
        result = ph_blob_read(store, &reader, PH_JAMES_PROBE_BYTES, &start, err);
    }
    if (result == PH_OK) {
        ph_james_findings_add(findings, ph_james_format_of(ph_buf_view(&start), reader.size, expected), id);
    }
    ph_blob_close(&reader);
    ph_buf_fini(&start);
    if (result == PH_ENOTFOUND) {
        return note_missing(db, message, id, findings, err);
    }
    return result == PH_ECORRUPT ? PH_OK : result;
}
