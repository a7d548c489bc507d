/* SPDX-License-Identifier: Apache-2.0 */
/* The stored form of mappings, which the files of this folder share. */
#ifndef PH_ACCOUNT_MAPPING_MAPPINGS_PRIVATE_H
#define PH_ACCOUNT_MAPPING_MAPPINGS_PRIVATE_H

#include "account/accounts-private.h"
#include "store/account/mapping.h"

/* Returns the id of the source of ROW. That of a catch-all or a domain alias is "@domain". */
struct ph_id ph_mapping_row_source(const struct ph_mapping_row *row, struct ph_arena *arena);
/* Fills in the source of MAPPING. Returns false if SOURCE is not current. */
bool ph_mapping_set_source(struct ph_accounts *accounts, struct ph_id source, struct ph_mapping *mapping);
/* Fills in the rest from the stored TEXT. The target is empty if its id is not current. Returns false for a type that only James has. */
bool ph_mapping_parse(struct ph_accounts *accounts, struct ph_bytes text, struct ph_arena *arena,
                      struct ph_mapping *mapping);
/* Returns the text to store for a mapping of TYPE to REFERENCE. */
struct ph_bytes ph_mapping_text(enum ph_mapping_type type, struct ph_bytes reference, struct ph_arena *arena);

bool ph_mapping_discards(const struct ph_mapping *mapping);
/* Reports whether NAME is "@domain". */
bool ph_mapping_is_domain(struct ph_bytes name);
/* Returns "@domain". */
struct ph_bytes ph_mapping_domain_part(struct ph_bytes address);
struct ph_mapping_row ph_mapping_row_of(struct ph_id source, struct ph_bytes text);
/* Finds the text to store for the canonical MAPPING, and fills in the id of its target. */
int ph_mapping_format(struct ph_accounts *accounts, struct ph_mapping *mapping, struct ph_arena *arena,
                      struct ph_bytes *out_text, struct ph_error *err) PH_MUST_USE;
bool ph_mapping_is_forward_text(struct ph_bytes text);
/* Reports whether TEXT is a forward of SOURCE that a lockdown holds. */
bool ph_mapping_awaits_review(struct ph_accounts *accounts, struct ph_bytes source, struct ph_bytes text);
/* Takes the next mapping that applies off *REST, a text of ph_accounts_read_mappings. */
bool ph_mapping_next(struct ph_accounts *accounts, struct ph_bytes *rest, struct ph_arena *arena,
                     struct ph_mapping *out_mapping);
/* SOURCE is an address or "@domain". */
int ph_mapping_canonical_name(struct ph_bytes source, struct ph_arena *arena, struct ph_bytes *out_source,
                              struct ph_error *err) PH_MUST_USE;

/* mapping_changes.c. Adds or removes one row, unless that is done already. */
int ph_mapping_set_row(struct ph_accounts *accounts, struct ph_id source, struct ph_bytes text,
                       bool is_present, struct ph_error *err) PH_MUST_USE;
/* Copies the rows of SOURCE to every datacenter that lacks them. */
int ph_mapping_replicate(struct ph_accounts *accounts, struct ph_id source, struct ph_error *err) PH_MUST_USE;
/* Reads from the store whether the alias or group SOURCE has lost all its targets, and nothing else holds its address. */
int ph_mapping_is_vacant(struct ph_accounts *accounts, struct ph_id source, bool *out_is_vacant,
                         struct ph_error *err) PH_MUST_USE;

/* holders.c. Attaches the addresses of the canonical MAPPING to the users whose addresses they are. */
int ph_mapping_attach(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                      struct ph_error *err) PH_MUST_USE;

#endif
