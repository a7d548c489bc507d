/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/import_candidates.h"

#include <stdlib.h>

#include "base/date_split.h"

static int compare_keys(const struct ph_import_candidate *a, const struct ph_import_candidate *b)
{
    if (a->date_s != b->date_s) {
        return a->date_s < b->date_s ? -1 : 1;
    }
    return a->octets < b->octets ? -1 : a->octets > b->octets;
}

static int compare(const void *a, const void *b)
{
    const struct ph_import_candidate *left = a;
    const struct ph_import_candidate *right = b;
    const int order = compare_keys(left, right);
    return order != 0 ? order : ph_uuid_compare(&left->id, &right->id);
}

void ph_import_candidates_sort(struct ph_import_candidates *candidates)
{
    if (candidates->all.count > 0) {
        qsort(candidates->all.items, candidates->all.count, sizeof candidates->all.items[0], compare);
    }
}

void ph_import_candidates_offer(struct ph_import_candidates *candidates, int64_t date_ms, uint64_t octets)
{
    const struct ph_import_candidate wanted = {.date_s = ph_date_seconds(date_ms), .octets = octets};
    struct ph_import_candidate *all = candidates->all.items;
    size_t from = 0;
    size_t to = candidates->all.count;
    while (from < to) {
        const size_t middle = from + (to - from) / 2;
        if (compare_keys(&all[middle], &wanted) < 0) {
            from = middle + 1;
        } else {
            to = middle;
        }
    }
    for (; from < candidates->all.count && compare_keys(&all[from], &wanted) == 0 &&
           candidates->offered.count < PH_IMPORT_CANDIDATES_MAX;
         from++) {
        if (!all[from].is_offered && !all[from].is_matched) {
            all[from].is_offered = true;
            ph_array_push(&candidates->offered, from);
        }
    }
}

void ph_import_candidates_end_batch(struct ph_import_candidates *candidates)
{
    for (size_t i = 0; i < candidates->offered.count; i++) {
        candidates->all.items[candidates->offered.items[i]].is_offered = false;
    }
    candidates->offered.count = 0;
}

void ph_import_candidates_fini(struct ph_import_candidates *candidates)
{
    ph_array_fini(&candidates->all);
    ph_array_fini(&candidates->offered);
}
