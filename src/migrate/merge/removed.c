/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/merge/removed.h"

#include "base/array.h"
#include "base/json.h"
#include "base/local.h"

enum { PLAN_ROWS_MAX = 128 };

static const struct ph_content_digest mark = {{'r', 'e', 'm', 'o', 'v', 'e', 'd'}};

struct noting {
    struct ph_arrival removed; /* the one at hand */
    json_t *earlier;           /* the set of the origins that have had other ids */
    PH_ARRAY(struct ph_arrival) due;
};

static void noting_fini(struct noting *n)
{
    json_decref(n->earlier);
    ph_array_fini(&n->due);
}

static bool is_mark(const struct ph_content_digest *digest)
{
    return memcmp(digest, &mark, sizeof mark) == 0;
}

bool ph_removed_is_note(const struct ph_copy *gone)
{
    return is_mark(&gone->digest);
}

static void clear_digest(struct noting *n, const struct ph_arrival *arrival)
{
    if (!is_mark(&arrival->digest) &&
        memcmp(&arrival->digest, &(struct ph_content_digest){0}, sizeof arrival->digest) != 0) {
        ph_array_push(&n->due, (struct ph_arrival){arrival->message_id, arrival->origin});
    }
}

static int take_removed(const struct ph_arrival *arrival, void *ctx)
{
    ((struct noting *)ctx)->removed = *arrival;
    return PH_OK;
}

static int clear_earlier(const struct ph_arrival *arrival, void *ctx)
{
    struct noting *n = ctx;
    if (json_object_getn(n->earlier, (const char *)arrival->origin.b, sizeof arrival->origin.b) != NULL) {
        clear_digest(n, arrival);
    }
    return PH_OK;
}

int ph_removed_note(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_uuid *ids,
                    size_t count, struct ph_error *err)
{
    struct ph_db *db = ph_mailboxes_db(mailboxes);
    PH_LOCAL(noting_fini) struct noting n = {.earlier = json_object()};
    for (size_t i = 0; i < count; i++) {
        n.removed = (struct ph_arrival){ids[i], ids[i]};
        PH_TRY(ph_store_arrival_get(db, user, &ids[i], take_removed, &n, err));
        const struct ph_uuid *origin = &n.removed.origin;
        ph_array_push(&n.due,
                      (struct ph_arrival){ph_uuid_gen_next(ph_mailboxes_ids(mailboxes)), *origin, mark});
        if (ph_uuid_eq(origin, &ids[i])) {
            clear_digest(&n, &n.removed);
        } else {
            json_object_setn_new_nocheck(n.earlier, (const char *)origin->b, sizeof origin->b, json_true());
        }
    }
    PH_TRY(json_object_size(n.earlier) > 0 ? ph_store_arrivals_list(db, user, clear_earlier, &n, err)
                                           : PH_OK);
    for (size_t i = 0; i < n.due.count;) {
        PH_LOCAL_ARENA(arena);
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        while (i < n.due.count && plan.count < PLAN_ROWS_MAX) {
            ph_store_arrival_put(&plan, user, &n.due.items[i++]);
        }
        const int result = ph_db_apply(db, &plan, err);
        if (result == PH_EFULL) {
            *err = (struct ph_error){0};
            return PH_OK;
        }
        PH_TRY(result);
    }
    return PH_OK;
}
