/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/uid_doubles.h"

#include <stdlib.h>

#include "base/mem.h"

void ph_uid_doubles_add(struct ph_uid_doubles *doubles, uint64_t uid)
{
    if (uid == 0) {
        return;
    }
    if (doubles->count == doubles->capacity) {
        doubles->capacity = doubles->capacity == 0 ? 64 : doubles->capacity * 2;
        doubles->uids = ph_realloc(doubles->uids, doubles->capacity * sizeof doubles->uids[0]);
    }
    doubles->uids[doubles->count++] = uid;
}

static int by_number(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a;
    uint64_t right = *(const uint64_t *)b;
    return left < right ? -1 : left > right;
}

void ph_uid_doubles_settle(struct ph_uid_doubles *doubles)
{
    if (doubles->count == 0) {
        return;
    }
    qsort(doubles->uids, doubles->count, sizeof doubles->uids[0], by_number);
    size_t kept = 0;
    for (size_t i = 1; i < doubles->count; i++) {
        uint64_t uid = doubles->uids[i];
        if (uid == doubles->uids[i - 1] && (kept == 0 || doubles->uids[kept - 1] != uid)) {
            doubles->uids[kept++] = uid;
        }
    }
    doubles->count = kept;
}

bool ph_uid_doubles_has(const struct ph_uid_doubles *doubles, uint64_t uid)
{
    return doubles->count > 0 &&
           bsearch(&uid, doubles->uids, doubles->count, sizeof doubles->uids[0], by_number) != NULL;
}

void ph_uid_doubles_fini(struct ph_uid_doubles *doubles)
{
    free(doubles->uids);
    *doubles = (struct ph_uid_doubles){0};
}
