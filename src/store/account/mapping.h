/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rrt(user, domain / mapping): where mail for an address goes. The source is the text of an id (base/id.h), split at its last "@".
 * "*" as local part stands for every address of the domain that has nothing else. A mapping is a reference
 * (account/ids.h) behind its type: "alias:bob@example.org". Types of James that are not ours (regex:, domain:, error:, or none) are read
 * as text; whoever reads them passes them over.
 */
#ifndef PH_STORE_MAPPING_H
#define PH_STORE_MAPPING_H

#include "store/page.h"

struct ph_mapping_row {
    struct ph_bytes user;
    struct ph_bytes domain;
    struct ph_bytes mapping;
};

struct ph_mapping_rows {
    struct ph_mapping_row list[PH_STORE_PAGE_ROWS]; /* the arena's */
    size_t count;                                   /* fewer than PH_STORE_PAGE_ROWS: the last page */
};

/* Every mapping of one source: EACH's first result that is not 0 ends it and is returned. MAPPING lives during
 * the call. */
int ph_store_mapping_get(struct ph_db *db, struct ph_bytes user, struct ph_bytes domain,
                         int (*each)(struct ph_bytes mapping, void *ctx), void *ctx,
                         struct ph_error *err) PH_MUST_USE;
/* Splits ph_store_mapping_get into the read and its result, for ph_db_query_each. */
struct ph_db_read ph_store_mapping_read(struct ph_bytes user, struct ph_bytes domain,
                                        struct ph_value params[2]);
int ph_store_mapping_take(struct ph_rows *rows, int (*each)(struct ph_bytes mapping, void *ctx), void *ctx,
                          struct ph_error *err) PH_MUST_USE;
/* The page behind AFTER (empty parts: the first), in order. */
int ph_store_mapping_page(struct ph_db *db, const struct ph_mapping_row *after, struct ph_arena *arena,
                          struct ph_mapping_rows *out_rows, struct ph_error *err) PH_MUST_USE;

/* May read and change the store. ROW and ARENA last for the call. A result other than PH_OK ends the list and is returned. */
typedef int ph_mapping_row_each(const struct ph_mapping_row *row, struct ph_arena *arena, void *ctx);
/* Calls EACH for every mapping that follows AFTER. */
int ph_store_mapping_scan(struct ph_db *db, struct ph_mapping_row after, ph_mapping_row_each *each, void *ctx,
                          struct ph_error *err) PH_MUST_USE;

/* Calls EACH for every mapping of SOURCE, which is the text of an id or "@domain". */
int ph_store_mapping_each(struct ph_db *db, struct ph_bytes source, ph_mapping_row_each *each, void *ctx,
                          struct ph_error *err) PH_MUST_USE;

/* Set one of the first two. Here an id counts by its first address, and TO is its text. account/listing.h uses present addresses. */
struct ph_mapping_search {
    struct ph_bytes from_domain; /* of the source */
    struct ph_bytes to;          /* the target: an address, or "@domain" for every target in that domain */
    char subaddress_separator;   /* also finds the subaddresses of TO; NUL: none */
    struct ph_bytes from_prefix; /* with FROM_DOMAIN: the start of the source */
};
/* Calls EACH for the mappings that match. It may be called for others too, so EACH must check the row. */
int ph_store_mapping_search(struct ph_db *db, const struct ph_mapping_search *search,
                            ph_mapping_row_each *each, void *ctx, struct ph_error *err) PH_MUST_USE;

/* The plan fails with PH_ECONFLICT where it exists. */
void ph_store_mapping_add(struct ph_plan *plan, const struct ph_mapping_row *row);
/* The plan fails with PH_ENOTFOUND where it does not exist. */
void ph_store_mapping_remove(struct ph_plan *plan, const struct ph_mapping_row *row);
void ph_store_mapping_remove_source(struct ph_plan *plan, struct ph_bytes user, struct ph_bytes domain);

#endif
