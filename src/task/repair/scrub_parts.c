/* SPDX-License-Identifier: Apache-2.0 */
#include "task/repair/scrub_parts.h"

#include "base/future.h"
#include "base/local.h"
#include "store/cluster/node_list.h"
#include "task/repair/repair.h"

/* Returns 0 unless the member KEY is a number in a string, up to MAX. */
static uint64_t number_of(const json_t *arguments, const char *key, uint64_t max)
{
    const char *text = json_string_value(json_object_get(arguments, key));
    uint64_t number = 0;
    return text != NULL && ph_bytes_to_u64(ph_bytes_str(text), &number) && number <= max ? number : 0;
}

bool ph_scrub_part_parse(struct ph_bytes arguments, struct ph_scrub_part *out_part)
{
    json_auto_t *object =
        arguments.len == 0 ? NULL : json_loadb((const char *)arguments.ptr, arguments.len, 0, NULL);
    const unsigned parts = (unsigned)number_of(object, "parts", PH_SCRUB_PARTS_MAX);
    *out_part = (struct ph_scrub_part){.part = (unsigned)number_of(object, "part", parts),
                                       .parts = parts,
                                       .round_ms = (int64_t)number_of(object, "round", INT64_MAX)};
    return out_part->part != 0 && out_part->round_ms != 0 && json_object_size(object) == 4 &&
           json_is_true(json_object_get(object, "scrub"));
}

json_t *ph_scrub_part_arguments(const struct ph_scrub_part *part)
{
    return json_pack("{s:b, s:o, s:o, s:o}", "scrub", 1, "part", json_sprintf("%u", part->part), "parts",
                     json_sprintf("%u", part->parts), "round",
                     json_sprintf("%lld", (long long)part->round_ms));
}

unsigned ph_scrub_part_count(struct ph_db *db, const char *operation)
{
    const struct ph_repair *repair = ph_repair_find(operation);
    if (repair == NULL || !repair->resumes_by_token) {
        return 1;
    }
    PH_LOCAL_HEAP ph_node_rows nodes = {0};
    struct ph_error ignored = {0};
    unsigned count = 0;
    if (ph_store_node_list(db, &nodes, &ignored) == PH_OK) {
        for (size_t i = 0; i < nodes.count && count < PH_SCRUB_PARTS_MAX; i++) {
            count += nodes.items[i].is_server ? 1 : 0;
        }
    }
    return count == 0 ? 1 : count;
}

static bool is_completed_part(const struct ph_task_row *row, struct ph_bytes operation,
                              struct ph_scrub_part *out_part)
{
    return row->state == PH_TASK_COMPLETED && ph_bytes_eq(row->operation, operation) &&
           ph_scrub_part_parse(row->arguments, out_part);
}

static bool has_all_parts(const struct ph_task_row *rows, struct ph_bytes operation,
                          const struct ph_scrub_part *round)
{
    uint64_t completed = 0;
    for (const struct ph_task_row *row = rows; row != NULL; row = row->next) {
        struct ph_scrub_part part;
        if (is_completed_part(row, operation, &part) && part.round_ms == round->round_ms &&
            part.parts == round->parts) {
            completed |= UINT64_C(1) << (part.part - 1);
        }
    }
    return completed == (UINT64_C(1) << round->parts) - 1;
}

int64_t ph_scrub_completed_round(const struct ph_task_row *rows, struct ph_bytes operation, int64_t now_ms)
{
    int64_t latest_ms = 0;
    for (const struct ph_task_row *row = rows; row != NULL; row = row->next) {
        struct ph_scrub_part part;
        if (is_completed_part(row, operation, &part) && part.part == 1 && part.round_ms > latest_ms &&
            !ph_is_future(part.round_ms, now_ms) && has_all_parts(rows, operation, &part)) {
            latest_ms = part.round_ms;
        }
    }
    return latest_ms;
}
