/* SPDX-License-Identifier: Apache-2.0 */
#include "sieve/script.h"

#include "base/mem.h"
#include "sieve/compiler-private.h"

enum { COMPILE_WORK_MAX = 100 * 1000 * 1000, SOURCE_BYTE_WORK = 8, SCRIPT_MEMORY_MAX = 16 << 20 };

bool ph_sieve_invalid(struct ph_sieve_compiler *c, struct ph_sieve_position at, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    ph_sieve_diagnose(c->diagnostic, at.line, at.column, fmt, args);
    va_end(args);
    c->code = PH_EINVALID;
    return false;
}

bool ph_sieve_exceeds(struct ph_sieve_compiler *c, struct ph_sieve_position at, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    ph_sieve_diagnose(c->diagnostic, at.line, at.column, fmt, args);
    va_end(args);
    c->code = PH_ELIMIT;
    return false;
}

void *ph_sieve_allocate(struct ph_sieve_compiler *c, size_t len)
{
    c->script->bytes += len + sizeof(max_align_t) / 2;
    return ph_arena_zalloc(&c->script->arena, len);
}

bool ph_sieve_check_budget(struct ph_sieve_compiler *c, struct ph_sieve_position at)
{
    return (c->script->bytes <= SCRIPT_MEMORY_MAX && c->work >= 0) ||
           ph_sieve_exceeds(c, at, "the script is too complex to compile");
}

int ph_sieve_compile(struct ph_bytes source, struct ph_sieve_script **out_script,
                     struct ph_sieve_diagnostic *out_diagnostic)
{
    return ph_sieve_compile_within(source, NULL, out_script, out_diagnostic);
}

int ph_sieve_compile_within(struct ph_bytes source, int64_t *work_left, struct ph_sieve_script **out_script,
                            struct ph_sieve_diagnostic *out_diagnostic)
{
    struct ph_sieve_compiler c = {.at = {1, 1}, .work = COMPILE_WORK_MAX, .diagnostic = out_diagnostic};
    *out_script = NULL;
    *out_diagnostic = (struct ph_sieve_diagnostic){0};
    if (source.len > PH_SIEVE_SCRIPT_BYTES_MAX) {
        ph_sieve_exceeds(&c, c.at, "the script is larger than %d bytes", PH_SIEVE_SCRIPT_BYTES_MAX);
        return c.code;
    }
    if (work_left != NULL) {
        *work_left -= SOURCE_BYTE_WORK * (int64_t)source.len;
        c.work = *work_left < c.work ? *work_left : c.work;
    }
    const int64_t work = c.work;
    c.script = ph_zalloc(sizeof *c.script);
    atomic_init(&c.script->references, 1);
    ph_arena_init(&c.script->arena, 0);
    c.script->bytes = sizeof *c.script + source.len;
    c.script->required = PH_SIEVE_EXT(OCTET) | PH_SIEVE_EXT(CASEMAP);
    c.source = ph_bytes_of(ph_arena_strdup(&c.script->arena, source), source.len);
    if (ph_bytes_starts(source, PH_BYTES("\xEF\xBB\xBF"))) {
        c.offset = 3;
    }
    ph_buf_init(&c.string, 2 * source.len + 2);
    ph_arena_init(&c.scratch, 0);
    if (ph_sieve_parse(&c)) {
        *out_script = c.script;
    } else {
        ph_sieve_script_unref(&c.script);
    }
    if (work_left != NULL) {
        *work_left -= work - c.work;
    }
    ph_arena_fini(&c.scratch);
    ph_buf_fini(&c.string);
    return c.code;
}

struct ph_sieve_script *ph_sieve_script_ref(struct ph_sieve_script *script)
{
    atomic_fetch_add_explicit(&script->references, 1, memory_order_relaxed);
    return script;
}

void ph_sieve_script_unref(struct ph_sieve_script **script)
{
    struct ph_sieve_script *dropped = *script;
    *script = NULL;
    if (dropped != NULL && atomic_fetch_sub_explicit(&dropped->references, 1, memory_order_acq_rel) == 1) {
        ph_array_fini(&dropped->variables);
        ph_arena_fini(&dropped->arena);
        free(dropped);
    }
}

size_t ph_sieve_script_bytes(const struct ph_sieve_script *script)
{
    return script->bytes;
}

bool ph_sieve_script_uses(const struct ph_sieve_script *script, const char *capability)
{
    uint64_t extensions = ph_sieve_extension_find(ph_bytes_str(capability));
    return extensions != 0 && (extensions & ~(script->required | script->tested)) == 0;
}

void ph_sieve_script_destinations(const struct ph_sieve_script *script,
                                  void (*each)(struct ph_bytes destination, void *ctx), void *ctx)
{
    for (const struct ph_sieve_node *node = script->commands; node != NULL;) {
        if ((node->op == PH_SIEVE_OP_REDIRECT || node->op == PH_SIEVE_OP_NOTIFY) && node->error == NULL &&
            node->arguments[0] != NULL) {
            each(node->arguments[0]->strings[0].text, ctx);
        }
        if (node->block != NULL) {
            node = node->block;
            continue;
        }
        while (node != NULL && node->next == NULL) {
            node = node->parent;
        }
        node = node == NULL ? NULL : node->next;
    }
}

static void visit_mailboxes(const struct ph_sieve_node *node,
                            void (*each)(const struct ph_sieve_mailbox_name *name, void *ctx), void *ctx)
{
    for (; node != NULL; node = node->next) {
        const bool is_target = node->op == PH_SIEVE_OP_FILEINTO;
        const bool has_names =
            is_target || node->op == PH_SIEVE_OP_MAILBOXEXISTS || node->op == PH_SIEVE_OP_SPECIALUSE_EXISTS;
        const struct ph_sieve_argument *names = has_names && node->error == NULL ? node->arguments[0] : NULL;
        for (size_t i = 0; names != NULL && i < names->count; i++) {
            const struct ph_sieve_string *string = &names->strings[i];
            const struct ph_sieve_mailbox_name name = {
                .text = string->text,
                .start = string->start,
                .end = string->end,
                .line = string->at.line,
                .has_variables = string->pieces != NULL,
                .is_target = is_target,
                .creates = ph_sieve_has(node, PH_SIEVE_TAG(CREATE)),
            };
            each(&name, ctx);
        }
        visit_mailboxes(node->tests, each, ctx);
        visit_mailboxes(node->block, each, ctx);
    }
}

void ph_sieve_script_mailboxes(const struct ph_sieve_script *script,
                               void (*each)(const struct ph_sieve_mailbox_name *name, void *ctx), void *ctx)
{
    visit_mailboxes(script->commands, each, ctx);
}
