/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The texts that users read, in their language. A catalog is a flat JSON object in the format of i18next. Its keys are the English
 * texts, and {{name}} is a placeholder. A text that a catalog lacks comes from the base language (de for de-at), and then from English.
 *
 * Threads: any. Only ph_catalogs_new blocks. The built-in catalogs are parsed when the first one is needed.
 */
#ifndef PH_DELIVERY_LANGUAGE_CATALOG_H
#define PH_DELIVERY_LANGUAGE_CATALOG_H

#include <jansson.h>

#include "base/arena.h"
#include "base/buf.h"

/* Marks a text that is translated later. tests/cli/test_catalogs.py compares the marked texts with the catalogs. */
#define PH_TEXT(english) english

enum { PH_LANGUAGE_TAG_MAX = 24 };

struct ph_catalogs;

/* All texts are borrowed, and may be NULL or empty. */
struct ph_catalogs_options {
    char *const
        *paths; /* the operator's catalogs, each named TAG.json; a later one overrides an earlier one */
    unsigned path_count;
    const char *site_name;
    const char *help_desk;
};

/* One language. A zeroed one is the built-in English. It is valid as long as its catalogs. */
struct ph_wording {
    const char *tag; /* NULL for the built-in English */
    json_t *texts;
    const char *site_name; /* these two are NULL unless they are set */
    const char *help_desk;
};

/* PH_EINVALID names the file and the cause. */
int ph_catalogs_new(const struct ph_catalogs_options *options, struct ph_catalogs **out_catalogs,
                    struct ph_error *err) PH_MUST_USE;
void ph_catalogs_free(struct ph_catalogs **catalogs);
/* Adds one of the operator's catalogs. Call it before any other use. ph_catalogs_new does that for each path. */
int ph_catalogs_add(struct ph_catalogs *catalogs, const char *path, struct ph_bytes content,
                    struct ph_error *err) PH_MUST_USE;
/* Returns a warning about the first entry of the operator that no text uses, or NULL. */
const char *ph_catalogs_warning(const struct ph_catalogs *catalogs);

/* Writes TEXT, such as "de_AT", as a language tag in lower case. Returns false if it is none. */
bool ph_language_tag(struct ph_bytes text, char out_tag[PH_LANGUAGE_TAG_MAX]);
/* Finds the catalog for TAG or for its base language. Returns false, and English, if there is none. */
bool ph_catalogs_find(struct ph_catalogs *catalogs, struct ph_bytes tag, struct ph_wording *out_wording);
/* Returns a new object with the name of each language, in that language, by its tag. */
json_t *ph_catalogs_names(struct ph_catalogs *catalogs);

/* Returns the translation of ENGLISH, in ARENA. Pairs of a placeholder's name and its value follow, and then NULL. */
const char *ph_say(const struct ph_wording *wording, struct ph_arena *arena, const char *english, ...)
    __attribute__((sentinel));
/* Returns the sentence that names the help desk, or NULL if the site has none. */
const char *ph_say_help_desk(const struct ph_wording *wording, struct ph_arena *arena);

#endif
