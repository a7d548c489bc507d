/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How James stores content: deduplication, generations, and formats that Posthouse cannot read. Content in S3 is examined only
 * when the store opens, because opening it writes the ownership marker.
 */
#include <stdio.h>

#include "app/setup/doctor_james.h"
#include "blob/james/name.h"
#include "blob/james/probe.h"

enum { PROBED_MAX = 16 };

struct survey {
    struct ph_doctor_james *james;
    struct ph_james_scheme scheme;
    struct ph_james_findings findings;
    size_t from_james;
    size_t deduplicated;
    uint32_t other_family; /* one of James's that differs from the scheme's; 0: none */
    bool has_failed;
};

struct blob {
    bool exists;
    uint64_t chunks;
    uint64_t first_chunk_bytes;
    size_t start_len;
    uint8_t start[PH_JAMES_PROBE_BYTES];
};

static bool take_count(json_t *row, void *ctx)
{
    struct blob *blob = ctx;
    blob->exists = true;
    blob->chunks = (uint64_t)json_integer_value(json_object_get(row, "position"));
    return false;
}

static unsigned hex_value(char digit)
{
    return digit <= '9' ? (unsigned)(digit - '0') : (unsigned)(ph_ascii_lower(digit) - 'a') + 10;
}

static bool take_chunk(json_t *row, void *ctx)
{
    struct blob *blob = ctx;
    const struct ph_bytes hex = ph_bytes_from(ph_bytes_str(ph_doctor_james_text(row, "data")), strlen("0x"));
    blob->first_chunk_bytes = hex.len / 2;
    while (blob->start_len < sizeof blob->start && blob->start_len < blob->first_chunk_bytes) {
        const char *digits = (const char *)hex.ptr + 2 * blob->start_len;
        blob->start[blob->start_len++] = (uint8_t)(hex_value(digits[0]) << 4 | hex_value(digits[1]));
    }
    return false;
}

/* Only a blob of one chunk is classified, because its size is then known. */
static void probe(struct survey *survey, const char *name, json_int_t expected)
{
    struct ph_blob_id id;
    struct blob blob = {0};
    const struct ph_app_select count = {
        .table = "blobs", .columns = "position", .where = "id = ?", .values = {name}};
    const struct ph_app_select chunk = {
        .table = "blobparts", .columns = "data", .where = "id = ? AND chunknumber = 0", .values = {name}};
    if (survey->has_failed || expected <= 0 || ph_blob_id_parse(ph_bytes_str(name), &id) != PH_OK) {
        return;
    }
    if (!ph_doctor_james_read(survey->james, &count, take_count, &blob) ||
        (blob.chunks == 1 && !ph_doctor_james_read(survey->james, &chunk, take_chunk, &blob))) {
        survey->has_failed = true;
    } else if (!blob.exists) {
        ph_james_findings_add(&survey->findings, PH_JAMES_MISSING, &id);
    } else if (blob.chunks == 1) {
        const struct ph_bytes start = ph_bytes_of(blob.start, blob.start_len);
        ph_james_findings_add(&survey->findings,
                              ph_james_format_of(start, blob.first_chunk_bytes, (uint64_t)expected), &id);
    }
}

static bool take_message(json_t *row, void *ctx)
{
    struct survey *survey = ctx;
    struct ph_uuid message;
    struct ph_blob_id body;
    if (ph_uuid_parse(ph_bytes_str(ph_doctor_james_text(row, "messageid")), &message) != PH_OK ||
        ph_blob_id_parse(ph_bytes_str(ph_doctor_james_text(row, "bodycontent")), &body) != PH_OK) {
        return true;
    }
    const struct ph_james_blob_name name = ph_james_blob_name_parse(&body);
    const struct ph_james_scheme before = survey->scheme;
    ph_james_scheme_learn(&survey->scheme, &name, ph_uuid_unix_us(&message) / 1000000);
    if (name.origin == PH_JAMES_OURS) {
        return true;
    }
    if (before.is_from_james && name.family != 0 && name.family != before.family) {
        survey->other_family = name.family == survey->scheme.family ? before.family : name.family;
    }
    survey->deduplicated += name.origin == PH_JAMES_HASHED ? 1 : 0;
    if (survey->from_james++ < PROBED_MAX &&
        survey->james->doctor->config->root->store.content != PH_CONFIG_CONTENT_S3) {
        const json_int_t header_bytes = json_integer_value(json_object_get(row, "bodystartoctet"));
        const json_int_t bytes = json_integer_value(json_object_get(row, "fullcontentoctets"));
        probe(survey, ph_doctor_james_text(row, "headercontent"), header_bytes);
        probe(survey, ph_doctor_james_text(row, "bodycontent"),
              header_bytes < 0 || bytes < 0 ? 0 : bytes - header_bytes);
    }
    return true;
}

static void report_generations(struct ph_doctor *doctor, const struct survey *survey)
{
    const unsigned configured = doctor->config->root->cassandra.james_generation_family;
    const char *remedy = "set cassandra.james_generation_family to deduplication.gc.generation.family in "
                         "James's blob.properties";
    const char *why = "With the wrong family, James's garbage collector deletes mail that Posthouse stores "
                      "during a collection.";
    char what[160];
    if (configured != 0 && survey->scheme.is_from_james && configured != survey->scheme.family) {
        ph_doctor_wrong(
            doctor, why, remedy,
            "cassandra.james_generation_family is %u, but James's newest sampled blob has family %u",
            configured, survey->scheme.family);
    } else if (configured == 0 && survey->other_family != 0) {
        snprintf(what, sizeof what,
                 "James has used several blob generation families: %u, and most recently %u",
                 survey->other_family, survey->scheme.family);
        ph_doctor_advise(doctor, why, remedy, what);
    }
}

static void report_deduplication(struct ph_doctor *doctor, const struct survey *survey)
{
    char what[160];
    snprintf(what, sizeof what, "James deduplicates content: %zu of its %zu sampled messages",
             survey->deduplicated, survey->from_james);
    ph_doctor_advise(doctor, "Posthouse reads deduplicated content, but only James can free it.",
                     "keep running DELETE /blobs?scope=unreferenced on James", what);
}

void ph_doctor_james_blobs(struct ph_doctor_james *james)
{
    struct survey survey = {.james = james};
    struct ph_error err = {0};
    const struct ph_app_select messages = {
        .table = "messagev3",
        .columns = "messageid, headercontent, bodycontent, bodystartoctet, fullcontentoctets",
        .rows_max = PH_DOCTOR_JAMES_SAMPLE};
    if (!ph_doctor_james_read(james, &messages, take_message, &survey)) {
        return;
    }
    if (ph_james_findings_check(&survey.findings, &err) != PH_OK) {
        ph_doctor_wrong(james->doctor, "Posthouse could not read James's mail, and refuses to start.",
                        "see \"Content and garbage collection\" in docs/cluster/james-keyspace.md", "%s",
                        err.text);
    }
    if (survey.from_james > 0 && james->doctor->config->root->store.content == PH_CONFIG_CONTENT_S3) {
        ph_doctor_note(james->doctor,
                       "James's content in S3 is checked for encryption when Posthouse starts");
    }
    report_generations(james->doctor, &survey);
    if (survey.deduplicated > 0) {
        report_deduplication(james->doctor, &survey);
    }
}
