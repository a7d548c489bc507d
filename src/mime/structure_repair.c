/* SPDX-License-Identifier: Apache-2.0 */
/* Repairs are made when a structure is read, so they apply to every stored structure. */
#include "base/local.h"
#include "mime/raw_text.h"
#include "mime/structure.h"
#include "mime/transfer.h"

/* Gives a multipart without parts one text part that covers its content. */
static void add_text_part(struct ph_part *multipart, struct ph_arena *arena)
{
    struct ph_part *text = ph_arena_alloc(arena, sizeof *text);
    *text = (struct ph_part){
        .parent = multipart,
        .kind = PH_PART_LEAF,
        .type = PH_BYTES("text"),
        .subtype = PH_BYTES("plain"),
        .encoding = multipart->encoding,
        .header_offset = ph_part_offset(multipart),
        .octets = multipart->octets,
        .lines = multipart->lines,
    };
    struct ph_mime_param charset = {.name = PH_BYTES("charset")};
    if (ph_mime_param_get(&multipart->params, charset.name, &charset.value)) {
        text->params = (struct ph_mime_params){ph_arena_copy(arena, &charset, sizeof charset), 1};
    }
    multipart->children = text;
}

static void convert_file_names(struct ph_mime_params *params, const struct ph_part *part,
                               struct ph_arena *arena)
{
    for (unsigned i = 0; i < params->count; i++) {
        struct ph_mime_param *param = &params->list[i];
        if (ph_bytes_ieq(param->name, PH_BYTES("filename")) || ph_bytes_ieq(param->name, PH_BYTES("name"))) {
            param->value = ph_raw_text_value(param->value, part, arena);
        }
    }
}

void ph_structure_repair(struct ph_part *part, struct ph_arena *arena)
{
    part->encoding = ph_transfer_name(part->encoding, part->encoding);
    if (part->kind == PH_PART_MESSAGE && ph_part_is_encoded(part)) {
        part->kind = PH_PART_LEAF;
        part->children = NULL;
    }
    part->description = ph_raw_text_value(part->description, part, arena);
    part->fields = ph_raw_text_fields(part->fields, part, arena);
    convert_file_names(&part->params, part, arena);
    convert_file_names(&part->disposition_params, part, arena);
    for (struct ph_part *child = part->children; child != NULL; child = child->next) {
        ph_structure_repair(child, arena);
    }
    if (part->kind == PH_PART_MULTIPART && part->children == NULL && part->octets > 0) {
        add_text_part(part, arena);
    }
}

int ph_structure_load(struct ph_bytes octets, struct ph_arena *arena, struct ph_part **out_root,
                      struct ph_error *err)
{
    PH_TRY(ph_structure_decode(octets, arena, out_root, err));
    ph_structure_repair(*out_root, arena);
    return PH_OK;
}
