/* SPDX-License-Identifier: Apache-2.0 */
/* The grammar of RFC 5228 section 8.2. */
#include "sieve/compiler-private.h"

enum { NESTING_MAX = 32 };

static bool advance(struct ph_sieve_compiler *c)
{
    return ph_sieve_check_budget(c, c->token.at) && ph_sieve_lex(c);
}

static bool unexpected(struct ph_sieve_compiler *c, const char *expected)
{
    struct ph_bytes found = ph_sieve_slice(c->source, c->token.offset, c->offset);
    if (c->token.kind == PH_SIEVE_TOKEN_END) {
        return ph_sieve_invalid(c, c->token.at, "expected %s, but the script ends", expected);
    }
    return ph_sieve_invalid(c, c->token.at, "expected %s, but found '%.*s'", expected, PH_SIEVE_QUOTE(found));
}

static bool expect(struct ph_sieve_compiler *c, int kind, const char *expected)
{
    return c->token.kind == kind ? advance(c) : unexpected(c, expected);
}

static bool parse_list(struct ph_sieve_compiler *c, struct ph_sieve_argument *list)
{
    PH_ARRAY(struct ph_sieve_string) strings = {0};
    bool is_valid = true;
    do {
        struct ph_sieve_string string = {0};
        is_valid = advance(c) && (c->token.kind == PH_SIEVE_TOKEN_STRING || unexpected(c, "a string")) &&
                   ph_sieve_string_compile(c, &string) && advance(c);
        ph_array_push(&strings, string);
        c->script->bytes += sizeof string;
    } while (is_valid && c->token.kind == ',');
    list->kind = PH_SIEVE_ARG_LIST;
    list->count = strings.count;
    list->strings = ph_arena_copy(&c->script->arena, strings.items, strings.count * sizeof *strings.items);
    ph_array_fini(&strings);
    return is_valid && expect(c, ']', "',' or ']'");
}

static bool parse_argument(struct ph_sieve_compiler *c, struct ph_sieve_argument *argument)
{
    argument->at = c->token.at;
    if (c->token.kind == '[') {
        return parse_list(c, argument);
    }
    if (c->token.kind == PH_SIEVE_TOKEN_NUMBER) {
        argument->kind = PH_SIEVE_ARG_NUMBER;
        argument->number = c->token.number;
        return advance(c);
    }
    argument->count = 1;
    argument->strings = ph_sieve_allocate(c, sizeof *argument->strings);
    if (c->token.kind == PH_SIEVE_TOKEN_TAG) {
        argument->kind = PH_SIEVE_ARG_TAG;
        argument->strings->text = c->token.text;
        return advance(c);
    }
    argument->kind = PH_SIEVE_ARG_STRING;
    return ph_sieve_string_compile(c, argument->strings) && advance(c);
}

static bool begins_argument(int kind)
{
    return kind == '[' || kind == PH_SIEVE_TOKEN_TAG || kind == PH_SIEVE_TOKEN_NUMBER ||
           kind == PH_SIEVE_TOKEN_STRING;
}

/* Parses a name and its arguments. Returns NULL on failure. */
static struct ph_sieve_node *parse_call(struct ph_sieve_compiler *c, struct ph_sieve_node *parent,
                                        bool is_test)
{
    struct ph_sieve_token name = c->token;
    if (!expect(c, PH_SIEVE_TOKEN_IDENTIFIER, is_test ? "a test" : "a command")) {
        return NULL;
    }
    struct ph_sieve_argument *arguments = NULL;
    for (struct ph_sieve_argument **link = &arguments; begins_argument(c->token.kind);
         link = &(*link)->next) {
        *link = ph_sieve_allocate(c, sizeof **link);
        if (!parse_argument(c, *link)) {
            return NULL;
        }
    }
    struct ph_sieve_node *node = ph_sieve_allocate(c, sizeof *node);
    node->parent = parent;
    node->at = name.at;
    node->source = ph_sieve_slice(c->source, name.offset, c->previous_end);
    bool is_valid = ph_sieve_bind(c, node, name.text, is_test, arguments) &&
                    (node->error != NULL || ph_sieve_validate(c, node));
    return is_valid ? node : NULL;
}

/* Tests whether NODE is followed by the part SHAPE. An unknown command has whatever IS_NEXT. */
static bool has_shape(const struct ph_sieve_node *node, unsigned shape, bool is_next)
{
    return node->op == PH_SIEVE_OP_UNKNOWN ? is_next : (ph_sieve_op_syntax(node->op)->shape & shape) != 0;
}

static bool parse_tests(struct ph_sieve_compiler *c, struct ph_sieve_node *node, unsigned depth)
{
    bool is_list = has_shape(node, PH_SIEVE_TEST_LIST, c->token.kind == '(');
    if (!is_list && !has_shape(node, PH_SIEVE_ONE_TEST, c->token.kind == PH_SIEVE_TOKEN_IDENTIFIER)) {
        return true;
    }
    if (depth >= NESTING_MAX) {
        return ph_sieve_exceeds(c, c->token.at, "tests are nested more than %d levels deep", NESTING_MAX);
    }
    if (is_list && !expect(c, '(', "'(' and a list of tests")) {
        return false;
    }
    for (struct ph_sieve_node **link = &node->tests;; link = &(*link)->next) {
        *link = parse_call(c, node, true);
        if (*link == NULL || !parse_tests(c, *link, depth + 1)) {
            return false;
        }
        if (!is_list || c->token.kind != ',') {
            return !is_list || expect(c, ')', "',' or ')'");
        }
        if (!advance(c)) {
            return false;
        }
    }
}

static bool parse_commands(struct ph_sieve_compiler *c, struct ph_sieve_node *parent, unsigned depth);

static bool parse_ending(struct ph_sieve_compiler *c, struct ph_sieve_node *node, unsigned depth)
{
    if (!has_shape(node, PH_SIEVE_BLOCK, c->token.kind == '{')) {
        return expect(c, ';', "';'");
    }
    if (depth >= NESTING_MAX) {
        return ph_sieve_exceeds(c, c->token.at, "blocks are nested more than %d levels deep", NESTING_MAX);
    }
    return expect(c, '{', "'{'") && parse_commands(c, node, depth + 1) && expect(c, '}', "'}'");
}

static bool parse_commands(struct ph_sieve_compiler *c, struct ph_sieve_node *parent, unsigned depth)
{
    struct ph_sieve_node **link = parent == NULL ? &c->script->commands : &parent->block;
    bool follows_if = false;
    while (c->token.kind != PH_SIEVE_TOKEN_END && (parent == NULL || c->token.kind != '}')) {
        struct ph_sieve_node *node = parse_call(c, parent, false);
        if (node == NULL) {
            return false;
        }
        if ((node->op == PH_SIEVE_OP_ELSIF || node->op == PH_SIEVE_OP_ELSE) && !follows_if) {
            return ph_sieve_invalid(c, node->at, "%s must follow an if or elsif block",
                                    ph_sieve_op_syntax(node->op)->name);
        }
        follows_if = node->op == PH_SIEVE_OP_IF || node->op == PH_SIEVE_OP_ELSIF;
        c->has_commands = c->has_commands || node->op != PH_SIEVE_OP_REQUIRE;
        if (!parse_tests(c, node, 0) || !parse_ending(c, node, depth)) {
            return false;
        }
        *link = node;
        link = &node->next;
    }
    return true;
}

bool ph_sieve_parse(struct ph_sieve_compiler *c)
{
    return advance(c) && parse_commands(c, NULL, 0);
}
