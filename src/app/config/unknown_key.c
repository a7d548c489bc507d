/* SPDX-License-Identifier: Apache-2.0 */
#include "app/config/unknown_key.h"

#include <stdio.h>

#include "app/config/suggestion.h"
#include "base/local.h"
#include "upgrade/config.h"

/* Offers the keys of SECTION, each after PREFIX. With IS_DEEP, also those of its sections, apart from lists. */
static void offer_keys(struct ph_suggestion *suggestion, const struct ph_config_section *section,
                       const char *prefix, bool is_deep)
{
    for (size_t i = 0; i < section->key_count; i++) {
        const struct ph_config_key *key = &section->keys[i];
        char path[PH_SUGGESTION_BYTES];
        (void)snprintf(path, sizeof path, "%.60s%s%.60s", prefix, prefix[0] == '\0' ? "" : ".", key->name);
        ph_suggestion_offer(suggestion, ph_bytes_str(path));
        if (is_deep && key->type == PH_CONFIG_TYPE_INSIDE) {
            offer_keys(suggestion, key->inner, path, true);
        }
    }
}

void ph_config_unknown_key(struct ph_config_document *document, const struct ph_config_section *section,
                           int node, const char *path, struct ph_bytes name)
{
    PH_LOCAL_BUF(removed, 512);
    if (ph_upgrade_config_explain_key(path, ph_config_node_line(document, node) != 0, &removed)) {
        ph_config_document_problem(document, node, path, "%s", ph_buf_cstr(&removed));
        return;
    }
    /* A mistyped path, a mistyped key in an item of a list, or a key in the wrong section. */
    struct ph_suggestion tries[] = {{.typed = ph_bytes_str(path)}, {.typed = name}, {.typed = name}};
    offer_keys(&tries[0], ph_config_table, "", true);
    offer_keys(&tries[1], section, "", false);
    offer_keys(&tries[2], ph_config_table, "", true);
    for (size_t i = 0; i < sizeof tries / sizeof tries[0]; i++) {
        if (strcmp(tries[i].best, path) == 0) {
            ph_config_document_problem(document, node, path,
                                       "no such key; put the part after the dot on its own line, indented");
            return;
        }
        if (tries[i].best[0] != '\0') {
            ph_config_document_problem(document, node, path, "no such key; did you mean `%s`?",
                                       tries[i].best);
            return;
        }
    }
    struct ph_buf known = PH_BUF(1024);
    for (size_t i = 0; i < section->key_count; i++) {
        ph_buf_printf(&known, "%s%s", i == 0 ? "" : ", ", section->keys[i].name);
    }
    ph_config_document_problem(document, node, path, "no such key; expected one of %s", ph_buf_cstr(&known));
    ph_buf_fini(&known);
}
