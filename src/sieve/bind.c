/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks a command's arguments against the tables of syntax.c.
 *
 * RFC 5463 lets a script guard an extension that we lack with ihave. After such a test, an unknown command, test, tag or
 * comparator compiles to a node that fails if it runs.
 */
#include <stdio.h>

#include "sieve/compiler-private.h"

/* Turns the error that was just recorded into a runtime error of NODE, if the script may use unknown extensions. */
static bool defer(struct ph_sieve_compiler *c, struct ph_sieve_node *node)
{
    if (!c->has_failed_ihave) {
        return false;
    }
    size_t len = strlen(c->diagnostic->text);
    node->error = memcpy(ph_sieve_allocate(c, len + 1), c->diagnostic->text, len);
    *c->diagnostic = (struct ph_sieve_diagnostic){0};
    c->code = PH_OK;
    return true;
}

bool ph_sieve_need(struct ph_sieve_compiler *c, struct ph_sieve_node *node, uint64_t extensions,
                   struct ph_sieve_position at, const char *what)
{
    node->needs |= extensions;
    uint64_t missing = extensions & ~(c->script->required | c->script->tested);
    if (missing == 0 || c->has_failed_ihave) {
        return true;
    }
    return ph_sieve_invalid(c, at, "%s needs require \"%s\"", what, ph_sieve_extension_name(missing));
}

static const char *type_name(char type)
{
    if (type == 'n') {
        return "a number";
    }
    return type == 's' ? "a string" : "a string list";
}

static bool has_type(const struct ph_sieve_argument *argument, char type)
{
    if (type == 'n') {
        return argument->kind == PH_SIEVE_ARG_NUMBER;
    }
    return argument->kind == PH_SIEVE_ARG_STRING || (type == 'l' && argument->kind == PH_SIEVE_ARG_LIST);
}

static bool bind_comparator(struct ph_sieve_compiler *c, struct ph_sieve_node *node,
                            const struct ph_sieve_string *name)
{
    if (ph_bytes_ieq(name->text, PH_BYTES("i;octet"))) {
        node->comparator = PH_SIEVE_OCTET;
    } else if (ph_bytes_ieq(name->text, PH_BYTES("i;ascii-numeric"))) {
        node->comparator = PH_SIEVE_NUMERIC;
        return ph_sieve_need(c, node, PH_SIEVE_EXT(NUMERIC), name->at, "the comparator i;ascii-numeric");
    } else if (!ph_bytes_ieq(name->text, PH_BYTES("i;ascii-casemap"))) {
        ph_sieve_invalid(c, name->at, "unknown comparator '%.*s'", PH_SIEVE_QUOTE(name->text));
        return defer(c, node);
    }
    return true;
}

/* Takes a tag and its value off *REST. */
static bool bind_tag(struct ph_sieve_compiler *c, struct ph_sieve_node *node, struct ph_sieve_argument **rest)
{
    const struct ph_sieve_op_syntax *op = ph_sieve_op_syntax(node->op);
    struct ph_sieve_position at = (*rest)->at;
    struct ph_bytes name = (*rest)->strings->text;
    enum ph_sieve_tag tag = ph_sieve_tag_find(name);
    if (tag == PH_SIEVE_TAGS || (op->tags & PH_SIEVE_BIT(tag)) == 0) {
        ph_sieve_invalid(c, at, "unknown tag :%.*s for %s", PH_SIEVE_QUOTE(name), op->name);
        return defer(c, node);
    }
    const struct ph_sieve_tag_syntax *syntax = ph_sieve_tag_syntax(tag);
    if (ph_sieve_has(node, PH_SIEVE_BIT(tag))) {
        return ph_sieve_invalid(c, at, "the tag :%s is given twice", syntax->name);
    }
    if (ph_sieve_has(node, syntax->excludes)) {
        enum ph_sieve_tag other = (enum ph_sieve_tag)__builtin_ctzll(node->tags & syntax->excludes);
        return ph_sieve_invalid(c, at, ":%s cannot be combined with :%s", syntax->name,
                                ph_sieve_tag_syntax(other)->name);
    }
    char what[32];
    (void)snprintf(what, sizeof what, ":%s", syntax->name);
    if ((op->own_tags & PH_SIEVE_BIT(tag)) == 0 && !ph_sieve_need(c, node, syntax->needs, at, what)) {
        return false;
    }
    node->tags |= PH_SIEVE_BIT(tag);
    struct ph_sieve_argument *value = (*rest)->next;
    *rest = value;
    if (syntax->value == 0) {
        return true;
    }
    if (value == NULL || !has_type(value, syntax->value)) {
        return ph_sieve_invalid(c, at, "%s must be followed by %s", what, type_name(syntax->value));
    }
    *rest = value->next;
    value->tag = tag;
    value->next = node->values;
    node->values = value;
    return tag != PH_SIEVE_TAG_COMPARATOR || bind_comparator(c, node, value->strings);
}

static bool bind_positionals(struct ph_sieve_compiler *c, struct ph_sieve_node *node,
                             struct ph_sieve_argument *rest)
{
    const struct ph_sieve_op_syntax *op = ph_sieve_op_syntax(node->op);
    size_t wanted = strlen(op->positionals);
    size_t count = 0;
    for (const struct ph_sieve_argument *argument = rest; argument != NULL; argument = argument->next) {
        if (argument->kind == PH_SIEVE_ARG_TAG) {
            return ph_sieve_invalid(c, argument->at,
                                    "the tag :%.*s must come before the other arguments of %s",
                                    PH_SIEVE_QUOTE(argument->strings->text), op->name);
        }
        count++;
    }
    bool has_optional = (op->shape & (PH_SIEVE_FIRST_OPTIONAL | PH_SIEVE_LAST_OPTIONAL)) != 0;
    if (count != wanted && (!has_optional || count + 1 != wanted)) {
        return ph_sieve_invalid(c, node->at, "%s takes %s%zu argument%s, but has %zu", op->name,
                                has_optional ? "1 or " : "", wanted, wanted == 1 ? "" : "s", count);
    }
    size_t first = (op->shape & PH_SIEVE_FIRST_OPTIONAL) != 0 ? wanted - count : 0;
    for (size_t i = first; rest != NULL; i++, rest = rest->next) {
        if (!has_type(rest, op->positionals[i])) {
            return ph_sieve_invalid(c, rest->at, "argument %zu of %s must be %s", i - first + 1, op->name,
                                    type_name(op->positionals[i]));
        }
        node->arguments[i] = rest;
    }
    return true;
}

bool ph_sieve_bind(struct ph_sieve_compiler *c, struct ph_sieve_node *node, struct ph_bytes name,
                   bool is_test, struct ph_sieve_argument *arguments)
{
    const char *role = is_test ? "test" : "command";
    node->op = ph_sieve_op_find(name);
    if (node->op == PH_SIEVE_OP_UNKNOWN) {
        ph_sieve_invalid(c, node->at, "unknown %s '%.*s'", role, PH_SIEVE_QUOTE(name));
        return defer(c, node);
    }
    const struct ph_sieve_op_syntax *op = ph_sieve_op_syntax(node->op);
    if (ph_sieve_op_is_test(node->op) != is_test) {
        return ph_sieve_invalid(c, node->at, "%s is not a %s", op->name, role);
    }
    if (!ph_sieve_need(c, node, op->needs, node->at, op->name)) {
        return false;
    }
    while (node->error == NULL && arguments != NULL && arguments->kind == PH_SIEVE_ARG_TAG) {
        if (!bind_tag(c, node, &arguments)) {
            return false;
        }
    }
    return node->error != NULL || bind_positionals(c, node, arguments);
}
