/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The functions of scripts.h that do not use the store.
 */
#include "base/utf8.h"
#include "mailbox/user/scripts.h"

enum { LINE_SEPARATOR = 0x2028, PARAGRAPH_SEPARATOR = 0x2029 };

int ph_script_name_check(struct ph_bytes name, struct ph_error *err)
{
    if (name.len == 0) {
        return ph_fail(err, PH_EINVALID, "the script name is empty");
    }
    if (name.len > PH_SCRIPT_NAME_MAX) {
        return ph_fail(err, PH_EINVALID, "the script name is longer than %d bytes", PH_SCRIPT_NAME_MAX);
    }
    while (name.len > 0) {
        uint32_t code;
        if (!ph_utf8_next(&name, &code)) {
            return ph_fail(err, PH_EINVALID, "the script name is not UTF-8");
        }
        if (code < 0x20 || (code >= 0x7F && code <= 0x9F) || code == LINE_SEPARATOR ||
            code == PARAGRAPH_SEPARATOR) {
            return ph_fail(err, PH_EINVALID, "the script name contains the forbidden character U+%04X",
                           (unsigned)code);
        }
    }
    return PH_OK;
}

const struct ph_script_info *ph_script_list_find(const struct ph_script_list *list, struct ph_bytes name)
{
    for (size_t i = 0; i < list->count; i++) {
        if (ph_bytes_eq(list->items[i].name, name)) {
            return &list->items[i];
        }
    }
    return NULL;
}

const struct ph_script_info *ph_script_list_find_id(const struct ph_script_list *list,
                                                    const struct ph_uuid *id)
{
    for (size_t i = 0; i < list->count; i++) {
        if (ph_uuid_eq(&list->items[i].id, id)) {
            return &list->items[i];
        }
    }
    return NULL;
}

const struct ph_script_info *ph_script_list_active(const struct ph_script_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        if (list->items[i].is_active) {
            return &list->items[i];
        }
    }
    return NULL;
}
