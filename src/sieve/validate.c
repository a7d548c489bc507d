/* SPDX-License-Identifier: Apache-2.0 */
/* The rules that the syntax tables cannot express. Strings with variables are checked again when they are expanded. */
#include "base/local.h"
#include "base/utf8.h"
#include "sieve/address.h"
#include "sieve/compiler-private.h"

enum { LOOPS_MAX = 4 };

/* Checks the constant strings of ARGUMENT, which may be NULL. WHAT completes "is not ...". */
static bool check_constants(struct ph_sieve_compiler *c, const struct ph_sieve_argument *argument,
                            bool (*is_valid)(struct ph_bytes), const char *what)
{
    for (size_t i = 0; argument != NULL && i < argument->count; i++) {
        const struct ph_sieve_string *string = &argument->strings[i];
        if (string->pieces == NULL && !is_valid(string->text)) {
            return ph_sieve_invalid(c, string->at, "'%.*s' is not %s", PH_SIEVE_QUOTE(string->text), what);
        }
    }
    return true;
}

static bool forbid_variables(struct ph_sieve_compiler *c, const struct ph_sieve_argument *argument,
                             const char *what)
{
    for (size_t i = 0; argument != NULL && i < argument->count; i++) {
        if (argument->strings[i].pieces != NULL) {
            return ph_sieve_invalid(c, argument->strings[i].at, "%s cannot contain variables", what);
        }
    }
    return true;
}

static bool is_address(struct ph_bytes text)
{
    PH_LOCAL_ARENA(arena);
    return ph_sieve_address_parse(text, &arena, &text);
}

/* RFC 5228 section 5.1 restricts the address test to fields that contain addresses. */
static bool is_address_field(struct ph_bytes name)
{
    static const char *const suffixes[] = {"from", "to", "cc", "bcc", "sender", "recipient", "by", "address"};
    const uint8_t *dash = name.len == 0 ? NULL : memrchr(name.ptr, '-', name.len);
    struct ph_bytes last = dash == NULL ? name : ph_bytes_from(name, (size_t)(dash - name.ptr) + 1);
    for (size_t i = 0; i < sizeof suffixes / sizeof suffixes[0]; i++) {
        if (ph_bytes_ieq(last, ph_bytes_str(suffixes[i]))) {
            return true;
        }
    }
    return ph_bytes_has_word(
        PH_BYTES("return-path author x-admin x-beenthere x-loop for-approval for-comment "
                 "for-handling return-receipt-requested"),
        name);
}

static bool is_envelope_part(struct ph_bytes name)
{
    return ph_bytes_has_word(PH_BYTES("from to auth"), name);
}

static bool is_importance(struct ph_bytes text)
{
    return text.len == 1 && ph_sieve_is_in(text.ptr[0], "123");
}

static bool is_script_name(struct ph_bytes name)
{
    return ph_sieve_is_name(name) && ph_sieve_length(name) <= PH_SIEVE_NAME_CHARACTERS_MAX &&
           ph_bytes_find(name, '/') == name.len;
}

static bool is_field_value(struct ph_bytes value)
{
    return ph_utf8_is_valid(value) && ph_bytes_find(value, 0) == value.len;
}

static bool is_zone(struct ph_bytes text)
{
    int minutes = 0;
    return ph_sieve_zone_parse(text, &minutes);
}

static bool is_date_part(struct ph_bytes name)
{
    return ph_bytes_has_word(
        PH_BYTES("year month day date julian hour minute second time iso8601 std11 zone weekday"), name);
}

static bool validate_relation(struct ph_sieve_compiler *c, struct ph_sieve_node *node,
                              const struct ph_sieve_string *name)
{
    /* The position of a name is its set of orderings. */
    static const char *const relations[] = {NULL, "lt", "eq", "le", "gt", "ne", "ge"};
    for (node->relation = 1; node->relation < sizeof relations / sizeof relations[0]; node->relation++) {
        if (ph_bytes_ieq(name->text, ph_bytes_str(relations[node->relation]))) {
            return true;
        }
    }
    return ph_sieve_invalid(c, name->at, "'%.*s' is not one of gt, ge, lt, le, eq and ne",
                            PH_SIEVE_QUOTE(name->text));
}

static bool compile_patterns(struct ph_sieve_compiler *c, const struct ph_sieve_node *node)
{
    struct ph_sieve_argument *keys = node->arguments[strlen(ph_sieve_op_syntax(node->op)->positionals) - 1];
    for (size_t i = 0; keys != NULL && i < keys->count; i++) {
        struct ph_sieve_string *key = &keys->strings[i];
        if (key->pieces != NULL) {
            continue;
        }
        const char *cause = NULL;
        key->regex = ph_sieve_regex_compile(key->text, node->comparator == PH_SIEVE_CASEMAP,
                                            &c->script->arena, &c->work, &cause);
        if (key->regex == NULL) {
            return ph_sieve_invalid(c, key->at, "invalid regular expression '%.*s': %s",
                                    PH_SIEVE_QUOTE(key->text), cause);
        }
        c->script->bytes += ph_sieve_regex_bytes(key->regex);
        if (!ph_sieve_check_budget(c, key->at)) {
            return false;
        }
    }
    return true;
}

static bool validate_tags(struct ph_sieve_compiler *c, struct ph_sieve_node *node)
{
    const struct ph_sieve_argument *index = ph_sieve_value(node, PH_SIEVE_TAG(INDEX));
    bool takes_index = (ph_sieve_op_syntax(node->op)->tags & PH_SIEVE_TAG(INDEX)) != 0;
    if (takes_index && index == NULL && ph_sieve_has(node, PH_SIEVE_TAG(LAST))) {
        return ph_sieve_invalid(c, node->at, ":last needs :index");
    }
    if (index != NULL && index->number == 0) {
        return ph_sieve_invalid(c, index->at, ":index counts from 1");
    }
    if (ph_sieve_has(node, PH_SIEVE_TAG(ANYCHILD) | PH_SIEVE_MIME_OPTIONS) &&
        !ph_sieve_has(node, PH_SIEVE_TAG(MIME))) {
        return ph_sieve_invalid(c, node->at,
                                ":anychild, :type, :subtype, :contenttype and :param need :mime");
    }
    if (node->comparator == PH_SIEVE_NUMERIC &&
        ph_sieve_has(node, PH_SIEVE_TAG(CONTAINS) | PH_SIEVE_TAG(MATCHES) | PH_SIEVE_TAG(REGEX))) {
        return ph_sieve_invalid(
            c, node->at, "the comparator i;ascii-numeric cannot be used with :contains, :matches or :regex");
    }
    const struct ph_sieve_argument *relation = ph_sieve_value(node, node->tags & PH_SIEVE_MATCH_TYPES);
    return (relation == NULL || validate_relation(c, node, relation->strings)) &&
           (!ph_sieve_has(node, PH_SIEVE_TAG(REGEX)) || compile_patterns(c, node)) &&
           check_constants(c, ph_sieve_value(node, PH_SIEVE_TAG(FROM)), is_address, "a valid address") &&
           check_constants(c, ph_sieve_value(node, PH_SIEVE_TAG(ZONE)), is_zone,
                           "a time zone such as +0100") &&
           check_constants(c, ph_sieve_value(node, PH_SIEVE_TAG(HEADER)), ph_sieve_is_field_name,
                           "a valid header field name") &&
           check_constants(c, ph_sieve_value(node, PH_SIEVE_TAG(SPECIALUSE)), ph_sieve_is_special_use,
                           "a special-use attribute") &&
           check_constants(c, ph_sieve_value(node, PH_SIEVE_TAG(IMPORTANCE)), is_importance, "1, 2 or 3") &&
           check_constants(c, ph_sieve_value(node, PH_SIEVE_TAG(OPTIONS)), ph_sieve_is_notify_option,
                           "of the form name=value") &&
           forbid_variables(c, ph_sieve_value(node, PH_SIEVE_TAG(NAME)), "a loop name");
}

static bool validate_require(struct ph_sieve_compiler *c, const struct ph_sieve_node *node)
{
    if (c->has_commands) {
        return ph_sieve_invalid(c, node->at, "require must come before all other commands");
    }
    for (size_t i = 0; i < node->arguments[0]->count; i++) {
        const struct ph_sieve_string *name = &node->arguments[0]->strings[i];
        uint64_t extensions = ph_sieve_extension_find(name->text);
        if (extensions == 0) {
            return ph_sieve_invalid(c, name->at, "the extension '%.*s' is not supported",
                                    PH_SIEVE_QUOTE(name->text));
        }
        c->script->required |= extensions;
    }
    return true;
}

static bool validate_ihave(struct ph_sieve_compiler *c, struct ph_sieve_node *node)
{
    /* These two change how strings are read, so only require can enable them (RFC 5463 section 4). */
    const uint64_t forbidden = (PH_SIEVE_EXT(VARIABLES) | PH_SIEVE_EXT(ENCODED)) & ~c->script->required;
    for (size_t i = 0; i < node->arguments[0]->count; i++) {
        uint64_t extensions = ph_sieve_extension_find(node->arguments[0]->strings[i].text);
        if (extensions == 0 || (extensions & forbidden) != 0) {
            node->enables = 0;
            c->has_failed_ihave = true;
            break;
        }
        node->enables |= extensions;
    }
    c->script->tested |= node->enables;
    return forbid_variables(c, node->arguments[0], "a capability");
}

static bool bind_variables(struct ph_sieve_compiler *c, struct ph_sieve_node *node)
{
    struct ph_sieve_argument *names = node->arguments[0];
    if (names == NULL) {
        return true;
    }
    bool is_valid = ph_sieve_need(c, node, PH_SIEVE_EXT(VARIABLES), names->at, "a variable name") &&
                    forbid_variables(c, names, "a variable name");
    for (size_t i = 0; is_valid && i < names->count; i++) {
        is_valid = node->op == PH_SIEVE_OP_GLOBAL ? ph_sieve_variable_declare_global(c, &names->strings[i])
                                                  : ph_sieve_variable_bind(c, &names->strings[i]);
        is_valid = is_valid && ph_sieve_check_budget(c, names->strings[i].at);
    }
    return is_valid;
}

static unsigned count_loops(const struct ph_sieve_node *node)
{
    unsigned count = 0;
    for (; node != NULL; node = node->parent) {
        count += node->op == PH_SIEVE_OP_FOREVERYPART;
    }
    return count;
}

static bool validate_break(struct ph_sieve_compiler *c, struct ph_sieve_node *node)
{
    const struct ph_sieve_argument *wanted = ph_sieve_value(node, PH_SIEVE_TAG(NAME));
    for (node->loop = node->parent; node->loop != NULL; node->loop = node->loop->parent) {
        const struct ph_sieve_argument *name = ph_sieve_value(node->loop, PH_SIEVE_TAG(NAME));
        if (node->loop->op == PH_SIEVE_OP_FOREVERYPART &&
            (wanted == NULL || (name != NULL && ph_bytes_eq(name->strings->text, wanted->strings->text)))) {
            return true;
        }
    }
    return ph_sieve_invalid(c, node->at, "break is not inside a foreverypart loop%s",
                            wanted == NULL ? "" : " of that name");
}

static bool validate_notify(struct ph_sieve_compiler *c, const struct ph_sieve_string *uri)
{
    struct ph_sieve_mailto mailto;
    const char *cause = uri->pieces != NULL ? NULL : ph_sieve_mailto_parse(uri->text, &c->scratch, &mailto);
    ph_arena_reset(&c->scratch);
    return cause == NULL || ph_sieve_invalid(c, uri->at, "invalid notification method '%.*s': %s",
                                             PH_SIEVE_QUOTE(uri->text), cause);
}

bool ph_sieve_validate(struct ph_sieve_compiler *c, struct ph_sieve_node *node)
{
    if (!validate_tags(c, node)) {
        return false;
    }
    const struct ph_sieve_argument *first = node->arguments[0];
    switch (node->op) {
    case PH_SIEVE_OP_REQUIRE: return validate_require(c, node);
    case PH_SIEVE_OP_IHAVE: return validate_ihave(c, node);
    case PH_SIEVE_OP_SIZE:
        return node->tags != 0 || ph_sieve_invalid(c, node->at, "size needs :over or :under");
    case PH_SIEVE_OP_REDIRECT: return check_constants(c, first, is_address, "a valid address");
    case PH_SIEVE_OP_FILEINTO:
    case PH_SIEVE_OP_MAILBOXEXISTS:
        return check_constants(c, first, ph_utf8_is_valid, "a valid mailbox name");
    case PH_SIEVE_OP_SPECIALUSE_EXISTS:
        return check_constants(c, first, ph_utf8_is_valid, "a valid mailbox name") &&
               check_constants(c, node->arguments[1], ph_sieve_is_special_use, "a special-use attribute");
    case PH_SIEVE_OP_ADDRESS:
        return ph_sieve_has(node, PH_SIEVE_TAG(MIME)) ||
               check_constants(c, first, is_address_field,
                               "a header field with addresses; use the header test");
    case PH_SIEVE_OP_ENVELOPE:
        return check_constants(c, first, is_envelope_part, "an envelope part (from, to or auth)");
    case PH_SIEVE_OP_DATE:
    case PH_SIEVE_OP_CURRENTDATE:
        return check_constants(c, node->arguments[node->op == PH_SIEVE_OP_DATE ? 1 : 0], is_date_part,
                               "a date part");
    case PH_SIEVE_OP_NOTIFY: return validate_notify(c, first->strings);
    case PH_SIEVE_OP_ADDHEADER:
        return check_constants(c, first, ph_sieve_is_field_name, "a valid header field name") &&
               check_constants(c, node->arguments[1], is_field_value, "a valid header field value");
    case PH_SIEVE_OP_DELETEHEADER:
        return check_constants(c, first, ph_sieve_is_field_name, "a valid header field name");
    case PH_SIEVE_OP_INCLUDE:
        return forbid_variables(c, first, "a script name") &&
               check_constants(c, first, is_script_name, "a valid script name");
    case PH_SIEVE_OP_FOREVERYPART:
        return count_loops(node) <= LOOPS_MAX ||
               ph_sieve_exceeds(c, node->at, "loops are nested more than %d levels deep", LOOPS_MAX);
    case PH_SIEVE_OP_BREAK: return validate_break(c, node);
    case PH_SIEVE_OP_EXTRACTTEXT:
        return count_loops(node) > 0
                   ? bind_variables(c, node)
                   : ph_sieve_invalid(c, node->at, "extracttext is not inside a foreverypart loop");
    case PH_SIEVE_OP_SET:
    case PH_SIEVE_OP_GLOBAL:
    case PH_SIEVE_OP_SETFLAG:
    case PH_SIEVE_OP_ADDFLAG:
    case PH_SIEVE_OP_REMOVEFLAG:
    case PH_SIEVE_OP_HASFLAG: return bind_variables(c, node);
    default: return true;
    }
}
