/* SPDX-License-Identifier: Apache-2.0 */
/* Reads any bytes as a provisioning file. Whatever is valid text must also be read back as it was written. */
#include <stdlib.h>

#include "admin/operations/provision/provision.h"
#include "app/cli/provision/yaml_tree.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_round_trip(json_t *text)
{
    struct ph_buf written = PH_BUF(PH_YAML_BYTES_MAX);
    json_t *value = json_pack("{s:O}", "name", text);
    json_t *root = NULL;
    unsigned line = 0;
    struct ph_error err = {0};
    if (ph_yaml_write(value, &written, &err) == PH_OK &&
        (ph_yaml_tree_read(ph_buf_view(&written), &root, &line, &err) != PH_OK ||
         !json_equal(json_object_get(ph_node_get(root, "name"), "text"), text))) {
        abort();
    }
    json_decref(root);
    json_decref(value);
    ph_buf_fini(&written);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct ph_bytes bytes = ph_bytes_of(data, size);
    json_t *root = NULL;
    unsigned line = 0;
    struct ph_error err = {0};
    if ((ph_yaml_tree_read(bytes, &root, &line, &err) == PH_OK) != (root != NULL)) {
        abort();
    }
    json_decref(root);
    json_t *text =
        size > 0 && ph_bytes_find(bytes, '\0') == size ? json_stringn((const char *)data, size) : NULL;
    if (text != NULL) {
        check_round_trip(text);
    }
    json_decref(text);
    return 0;
}
