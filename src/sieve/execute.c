/* SPDX-License-Identifier: Apache-2.0 */
/* Walks the tree: conditions, loops (RFC 5703) and includes (RFC 6609). */
#include "base/mem.h"
#include "sieve/run-private.h"

enum { INCLUDE_LEVELS_MAX = 10, INCLUDES_MAX = 255, TRACE_BYTES = 200, TRACE_WORK = 2000 };

enum flow { FLOW_NEXT, FLOW_BREAK, FLOW_RETURN, FLOW_STOP };

static void trace(struct ph_sieve_run *run, const struct ph_sieve_node *node, const char *suffix)
{
    if (run->env->callbacks.trace == NULL || !ph_sieve_spend(run, TRACE_WORK)) {
        return;
    }
    ph_buf_clear(&run->text);
    ph_sieve_put_clean(&run->text, ph_sieve_truncate(node->source, TRACE_BYTES), true);
    ph_buf_printf(&run->text, "%s%s", node->source.len > TRACE_BYTES ? "..." : "", suffix);
    run->env->callbacks.trace(run->env->context, run->frame->name, node->at.line, run->depth,
                              ph_buf_cstr(&run->text));
}

/* Makes NODE the current one. Returns whether it can run. */
static bool enter(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    run->node = node;
    if (run->scratch_bytes > 0) {
        ph_arena_reset(&run->scratch);
        run->scratch_bytes = 0;
    }
    if (node->error != NULL) {
        return ph_sieve_fail(run, PH_EINVALID, "%s", node->error);
    }
    uint64_t missing = node->needs & ~run->frame->enabled;
    if (missing != 0) {
        return ph_sieve_fail(run, PH_EINVALID, "the extension \"%s\" was not enabled by require or ihave",
                             ph_sieve_extension_name(missing));
    }
    return ph_sieve_spend(run, PH_SIEVE_ITEM_WORK);
}

static bool evaluate(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    if (!enter(run, node)) {
        return false;
    }
    if (node->op == PH_SIEVE_OP_NOT) {
        return !evaluate(run, node->tests);
    }
    if (node->op == PH_SIEVE_OP_ALLOF || node->op == PH_SIEVE_OP_ANYOF) {
        const bool decisive = node->op == PH_SIEVE_OP_ANYOF;
        for (const struct ph_sieve_node *test = node->tests; test != NULL && run->code == PH_OK;
             test = test->next) {
            if (evaluate(run, test) == decisive) {
                return decisive;
            }
        }
        return !decisive;
    }
    bool holds = ph_sieve_test(run, node);
    trace(run, node, holds ? ": true" : ": false");
    return holds;
}

static enum flow run_commands(struct ph_sieve_run *run, const struct ph_sieve_node *node);

static enum flow run_block(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    run->depth++;
    enum flow flow = run_commands(run, node->block);
    run->depth--;
    return flow;
}

static enum flow run_loop(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    if (!ph_sieve_load_parts(run)) {
        return FLOW_STOP;
    }
    const size_t outer = run->part;
    const bool is_nested = run->is_in_loop;
    const size_t end = run->message.parts.items[outer].end;
    enum flow flow = FLOW_NEXT;
    run->is_in_loop = true;
    for (size_t part = is_nested ? outer + 1 : 0; part < end && flow == FLOW_NEXT; part++) {
        run->part = part;
        flow = ph_sieve_spend(run, PH_SIEVE_ITEM_WORK) ? run_block(run, node) : FLOW_STOP;
    }
    run->part = outer;
    run->is_in_loop = is_nested;
    return flow == FLOW_BREAK && run->broken_loop == node ? FLOW_NEXT : flow;
}

static enum flow run_frame(struct ph_sieve_run *run, const struct ph_sieve_script *script, const char *name,
                           bool is_global)
{
    struct ph_sieve_frame frame = {
        .caller = run->frame,
        .script = script,
        .name = name,
        .is_global = is_global,
        .level = run->frame == NULL ? 1 : run->frame->level + 1,
        .enabled = script->required,
        .match_text = PH_BUF((size_t)PH_SIEVE_MATCHES_MAX * PH_SIEVE_VALUE_BYTES_MAX),
    };
    const size_t count = script->variables.count;
    frame.variables = count == 0 ? NULL : ph_alloc(count * sizeof *frame.variables);
    for (size_t i = 0; i < count; i++) {
        ph_buf_init(&frame.variables[i], PH_SIEVE_VALUE_BYTES_MAX);
    }
    run->frame = &frame;
    enum flow flow = run_commands(run, script->commands);
    run->frame = frame.caller;
    for (size_t i = 0; i < count; i++) {
        ph_buf_fini(&frame.variables[i]);
    }
    free(frame.variables);
    ph_buf_fini(&frame.match_text);
    return flow == FLOW_STOP ? FLOW_STOP : FLOW_NEXT;
}

static bool is_running(const struct ph_sieve_run *run, struct ph_bytes name, bool is_global)
{
    for (const struct ph_sieve_frame *frame = run->frame; frame != NULL; frame = frame->caller) {
        if (frame->is_global == is_global && ph_bytes_eq(ph_bytes_str(frame->name), name)) {
            return true;
        }
    }
    return false;
}

static const struct ph_sieve_included *find_included(const struct ph_sieve_run *run, struct ph_bytes name,
                                                     bool is_global)
{
    for (size_t i = 0; i < run->included.count; i++) {
        const struct ph_sieve_included *included = &run->included.items[i];
        if (included->is_global == is_global && ph_bytes_eq(included->name, name)) {
            return included;
        }
    }
    return NULL;
}

static const struct ph_sieve_included *load(struct ph_sieve_run *run, struct ph_bytes name, bool is_global)
{
    const struct ph_sieve_env *env = run->env;
    struct ph_sieve_included included = {ph_sieve_keep_text(run, name), is_global, NULL};
    struct ph_sieve_diagnostic why = {0};
    int code = env->callbacks.load_script == NULL
                   ? PH_ENOTFOUND
                   : env->callbacks.load_script(env->context, name, is_global, &included.script, &why);
    if (code == PH_EINVALID || code == PH_ELIMIT) {
        ph_sieve_fail(run, code, "the included script '%.*s' cannot run: line %u, column %u: %s",
                      PH_SIEVE_QUOTE(name), why.line, why.column, why.text);
    }
    if (!ph_sieve_found(run, code, "an included script") || included.script == NULL) {
        return NULL;
    }
    ph_array_push(&run->included, included);
    return ph_sieve_hold(run, included.script->bytes) ? &run->included.items[run->included.count - 1] : NULL;
}

/* Returns the script that NODE includes; NULL if it is to be skipped, or on failure. */
static const struct ph_sieve_included *resolve_include(struct ph_sieve_run *run,
                                                       const struct ph_sieve_node *node)
{
    const struct ph_bytes name = node->arguments[0]->strings->text;
    const bool is_global = ph_sieve_has(node, PH_SIEVE_TAG(GLOBAL));
    const struct ph_sieve_included *included = find_included(run, name, is_global);
    const bool is_recursive = is_running(run, name, is_global);
    if (!ph_sieve_spend(run, run->included.count) ||
        (ph_sieve_has(node, PH_SIEVE_TAG(ONCE)) && (included != NULL || is_recursive))) {
        return NULL;
    }
    if (is_recursive) {
        ph_sieve_fail(run, PH_EINVALID, "the script '%.*s' includes itself", PH_SIEVE_QUOTE(name));
    } else if (run->frame->level >= INCLUDE_LEVELS_MAX) {
        ph_sieve_fail(run, PH_ELIMIT, "includes are nested more than %d levels deep", INCLUDE_LEVELS_MAX);
    } else if (++run->includes > INCLUDES_MAX) {
        ph_sieve_fail(run, PH_ELIMIT, "the script runs more than %d includes", INCLUDES_MAX);
    } else if (included == NULL) {
        included = load(run, name, is_global);
    }
    if (included == NULL && !ph_sieve_has(node, PH_SIEVE_TAG(OPTIONAL))) {
        ph_sieve_fail(run, PH_EINVALID, "the included script '%.*s' does not exist", PH_SIEVE_QUOTE(name));
    }
    return run->code == PH_OK ? included : NULL;
}

static enum flow run_include(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    const struct ph_sieve_included *included = resolve_include(run, node);
    if (included == NULL) {
        return FLOW_NEXT;
    }
    const char *name = (const char *)included->name.ptr;
    run->depth++;
    enum flow flow = run_frame(run, included->script, name, included->is_global);
    run->depth--;
    if (run->code != PH_OK) {
        /* Report the error at the include command, so that the position refers to the script that the caller ran. */
        const struct ph_sieve_diagnostic inner = *run->diagnostic;
        const int code = run->code;
        run->code = PH_OK;
        run->node = node;
        ph_sieve_fail(run, code, "%s (line %u of '%s')", inner.text, inner.line, name);
    }
    return flow;
}

static enum flow run_command(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    if (node->op == PH_SIEVE_OP_REQUIRE || node->op == PH_SIEVE_OP_GLOBAL) {
        return FLOW_NEXT;
    }
    trace(run, node, "");
    switch (node->op) {
    case PH_SIEVE_OP_STOP: return FLOW_STOP;
    case PH_SIEVE_OP_RETURN: return FLOW_RETURN;
    case PH_SIEVE_OP_BREAK: run->broken_loop = node->loop; return FLOW_BREAK;
    case PH_SIEVE_OP_FOREVERYPART: return run_loop(run, node);
    case PH_SIEVE_OP_INCLUDE: return run_include(run, node);
    default: ph_sieve_act(run, node); return FLOW_NEXT;
    }
}

static enum flow run_commands(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    enum flow flow = FLOW_NEXT;
    bool is_taken = false; /* a branch of the current if */
    for (; node != NULL && flow == FLOW_NEXT && enter(run, node); node = node->next) {
        if (node->op != PH_SIEVE_OP_IF && node->op != PH_SIEVE_OP_ELSIF && node->op != PH_SIEVE_OP_ELSE) {
            flow = run_command(run, node);
        } else if (node->op == PH_SIEVE_OP_IF || !is_taken) {
            is_taken = node->op == PH_SIEVE_OP_ELSE || evaluate(run, node->tests);
            flow = is_taken ? run_block(run, node) : FLOW_NEXT;
        }
    }
    return run->code == PH_OK ? flow : FLOW_STOP;
}

void ph_sieve_execute(struct ph_sieve_run *run, const struct ph_sieve_script *script, const char *name)
{
    (void)run_frame(run, script, name, false);
}
