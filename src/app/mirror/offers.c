/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A request is too small for a large message, so content arrives in pieces. A first piece discards whatever was being received, and
 * its sender tries again later. Nothing is stored for a message that is not known to be damaged, or beyond that message's size.
 */
#include "app/mirror/offers.h"

#include <pthread.h>

#include "admin/health/mirrors.h"
#include "admin/operations/run.h"
#include "base/local.h"
#include "base/mem.h"

enum { MEMORY_BYTES = 1 << 20 };

struct ph_mirror_offers {
    pthread_mutex_t lock;
    char *spool_directory; /* NULL until the first offer */
    struct ph_damaged_message message;
    struct ph_spool content;
};

struct ph_mirror_offers *ph_mirror_offers_new(void)
{
    struct ph_mirror_offers *offers = ph_zalloc(sizeof *offers);
    pthread_mutex_init(&offers->lock, NULL);
    ph_spool_init(&offers->content, "", 0, 0);
    return offers;
}

void ph_mirror_offers_free(struct ph_mirror_offers **offers)
{
    if (*offers != NULL) {
        ph_spool_fini(&(*offers)->content);
        pthread_mutex_destroy(&(*offers)->lock);
        free((*offers)->spool_directory);
        free(*offers);
        *offers = NULL;
    }
}

/* ---- Records ---- */

int ph_mirror_damage_get(const struct ph_admin *admin, struct ph_segment_damage *out_damage,
                         struct ph_error *err)
{
    *out_damage = (struct ph_segment_damage){0};
    return ph_db_traits(admin->db)->is_local ? ph_segment_damage_get(admin->blobs, out_damage, err) : PH_OK;
}

void ph_mirror_damage_encode(const struct ph_segment_damage *damage, struct ph_buf *out)
{
    ph_flat_row_put(out, ph_i64((int64_t)damage->records), ph_i64((int64_t)damage->segments),
                    ph_i64(damage->unlisted > 0), ph_i64((int64_t)damage->noted));
}

int ph_mirror_damage_decode(struct ph_bytes bytes, struct ph_segment_damage *out_damage, struct ph_error *err)
{
    struct ph_flat_row row;
    PH_TRY(ph_flat_row_decode(bytes, PH_MIRROR_DAMAGE_TYPES, &row, err));
    *out_damage = (struct ph_segment_damage){(uint32_t)row.at[0].i64, (uint32_t)row.at[1].i64,
                                             row.at[2].i64 != 0, (uint64_t)row.at[3].i64};
    return PH_OK;
}

void ph_mirror_scan_encode(const struct ph_damaged_scan *scan, struct ph_buf *out)
{
    ph_flat_row_put(out, ph_uuid_value(&scan->after), ph_i64(scan->part));
    for (size_t i = 0; i < scan->count; i++) {
        ph_flat_row_put(out, ph_uuid_value(&scan->found[i].id), ph_i64(scan->found[i].is_queued));
    }
}

int ph_mirror_scan_decode(struct ph_bytes bytes, struct ph_damaged_scan *out_scan, struct ph_error *err)
{
    struct ph_flat_row row;
    PH_TRY(ph_flat_row_decode(ph_flat_row_take(&bytes), PH_MIRROR_WANTED_TYPES, &row, err));
    const uint64_t part = (uint64_t)row.at[1].i64;
    *out_scan = (struct ph_damaged_scan){
        .after = row.at[0].uuid, .part = part < PH_DAMAGED_END ? (enum ph_damaged_part)part : PH_DAMAGED_END};
    while (bytes.len > 0 && out_scan->count < PH_DAMAGED_PAGE_MAX) {
        PH_TRY(ph_flat_row_decode(ph_flat_row_take(&bytes), PH_MIRROR_WANTED_TYPES, &row, err));
        out_scan->found[out_scan->count++] = (struct ph_damaged_message){row.at[0].uuid, row.at[1].i64 != 0};
    }
    return PH_OK;
}

/* ---- Answers ---- */

static int answer_damage(const struct ph_admin *admin, const struct ph_admin_request *caller,
                         struct ph_bytes bytes, struct ph_buf *out, struct ph_error *err)
{
    struct ph_segment_damage damage;
    PH_TRY(ph_mirror_damage_decode(bytes, &damage, err));
    ph_mirrors_report_damage(admin, caller, &damage);
    const int result = ph_mirror_damage_get(admin, &damage, err);
    ph_mirror_damage_encode(&damage, out);
    return result;
}

static int answer_wanted(const struct ph_admin *admin, struct ph_bytes bytes, struct ph_buf *out,
                         struct ph_error *err)
{
    struct ph_damaged_scan scan;
    PH_TRY(ph_mirror_scan_decode(bytes, &scan, err));
    PH_TRY(ph_damaged_scan_step(admin->db, admin->blobs, &scan, err));
    ph_mirror_scan_encode(&scan, out);
    return PH_OK;
}

static int begin_message(struct ph_mirror_offers *offers, const struct ph_admin *admin,
                         const struct ph_damaged_message *message, int64_t offered, struct ph_error *err)
{
    uint64_t size = 0;
    const int result = ph_damaged_size(admin->db, admin->blobs, message, &size, err);
    if (result != PH_OK) {
        return result;
    }
    if ((uint64_t)offered != size) {
        return ph_fail(err, PH_ECONFLICT, "the mirror's copy has %lld bytes instead of %llu",
                       (long long)offered, (unsigned long long)size);
    }
    if (offers->spool_directory == NULL) {
        struct ph_buf path = PH_BUF(SIZE_MAX);
        ph_buf_printf(&path, "%s/spool", admin->data_dir);
        offers->spool_directory = ph_strdup(ph_buf_cstr(&path));
        ph_buf_fini(&path);
    }
    ph_spool_fini(&offers->content);
    ph_spool_init(&offers->content, offers->spool_directory, MEMORY_BYTES, size);
    offers->message = *message;
    return PH_OK;
}

/* As an operation, so that the audit log names the mirror's token. */
static int replace(struct ph_mirror_offers *offers, struct ph_admin *admin,
                   const struct ph_admin_request *caller, struct ph_error *err)
{
    json_t *arguments = ph_damaged_to_json(&offers->message);
    json_t *answer = NULL;
    json_object_set_new(arguments, "source", json_string("mirror"));
    const struct ph_admin_request request = {.operation = "check replace",
                                             .arguments = arguments,
                                             .content = &offers->content,
                                             .by = caller->by,
                                             .actor = caller->actor};
    const int result = ph_admin_run(admin, &request, &(struct ph_admin_sink){0}, &answer, err);
    json_decref(answer);
    json_decref(arguments);
    ph_spool_fini(&offers->content);
    ph_spool_init(&offers->content, "", 0, 0);
    return result;
}

static int take_piece(struct ph_mirror_offers *offers, struct ph_admin *admin,
                      const struct ph_admin_request *caller, const struct ph_flat_row *request,
                      struct ph_error *err)
{
    struct ph_flat_row row;
    PH_TRY(ph_flat_row_decode(request->at[2].bytes, PH_MIRROR_OFFER_TYPES, &row, err));
    const uint64_t offset = (uint64_t)request->at[1].i64;
    const struct ph_damaged_message message = {row.at[PH_OFFER_ID].uuid, row.at[PH_OFFER_IS_QUEUED].i64 != 0};
    if (offset == 0) {
        PH_TRY(begin_message(offers, admin, &message, row.at[PH_OFFER_SIZE].i64, err));
    } else if (offset != offers->content.size || !ph_uuid_eq(&message.id, &offers->message.id) ||
               message.is_queued != offers->message.is_queued) {
        return ph_fail(err, PH_EBUSY, "the transfer was interrupted by another one");
    }
    PH_TRY(ph_spool_write(&offers->content, row.at[PH_OFFER_PIECE].bytes, err));
    return offers->content.size == offers->content.size_max ? replace(offers, admin, caller, err) : PH_OK;
}

int ph_mirror_offers_answer(struct ph_mirror_offers *offers, struct ph_admin *admin,
                            const struct ph_admin_request *caller, const struct ph_flat_row *request,
                            struct ph_buf *out, struct ph_error *err)
{
    if (request->at[0].i64 == PH_MIRROR_DAMAGE) {
        return answer_damage(admin, caller, request->at[2].bytes, out, err);
    }
    if (!ph_db_traits(admin->db)->is_local) {
        return ph_fail(err, PH_EINVALID, "a primary on Cassandra takes no content from a mirror");
    }
    if (request->at[0].i64 == PH_MIRROR_WANTED) {
        return answer_wanted(admin, request->at[2].bytes, out, err);
    }
    pthread_mutex_lock(&offers->lock);
    const int result = take_piece(offers, admin, caller, request, err);
    pthread_mutex_unlock(&offers->lock);
    return result;
}
