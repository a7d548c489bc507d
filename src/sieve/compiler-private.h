/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The compiler makes one pass: the parser reads a command's arguments, and the validator binds them to the command's syntax.
 * Functions that return bool return false after they have recorded the error.
 */
#ifndef PH_SIEVE_COMPILER_PRIVATE_H
#define PH_SIEVE_COMPILER_PRIVATE_H

#include "sieve/text.h"
#include "sieve/tree-private.h"

/* The kind of a punctuation token is its character. */
enum {
    PH_SIEVE_TOKEN_END = 256,
    PH_SIEVE_TOKEN_IDENTIFIER,
    PH_SIEVE_TOKEN_TAG,
    PH_SIEVE_TOKEN_NUMBER,
    PH_SIEVE_TOKEN_STRING,
};

struct ph_sieve_token {
    int kind;
    struct ph_sieve_position at;
    size_t offset;
    struct ph_bytes text; /* of a string: valid until the next token */
    uint64_t number;
};

struct ph_sieve_compiler {
    struct ph_sieve_script *script;
    struct ph_bytes source;
    size_t offset;
    struct ph_sieve_position at; /* of offset */
    struct ph_sieve_token token;
    size_t previous_end; /* of the token before */
    struct ph_buf string;
    struct ph_arena scratch;
    int64_t work;
    bool has_commands;     /* other than require */
    bool has_failed_ihave; /* from here on, unknown extensions are runtime errors */
    int code;
    struct ph_sieve_diagnostic *diagnostic;
};

bool ph_sieve_invalid(struct ph_sieve_compiler *c, struct ph_sieve_position at, const char *fmt, ...)
    PH_PRINTF(3, 4);
bool ph_sieve_exceeds(struct ph_sieve_compiler *c, struct ph_sieve_position at, const char *fmt, ...)
    PH_PRINTF(3, 4);
/* Returns zeroed memory of the script. The parser checks the budget after each token. */
void *ph_sieve_allocate(struct ph_sieve_compiler *c, size_t len);
bool ph_sieve_check_budget(struct ph_sieve_compiler *c, struct ph_sieve_position at);

/* Reads the next token. */
bool ph_sieve_lex(struct ph_sieve_compiler *c);
bool ph_sieve_parse(struct ph_sieve_compiler *c);

/* Makes a string of the current token: decodes its encoded characters and finds its variable references. */
bool ph_sieve_string_compile(struct ph_sieve_compiler *c, struct ph_sieve_string *out_string);
/* Resolves a string that names a variable. */
bool ph_sieve_variable_bind(struct ph_sieve_compiler *c, struct ph_sieve_string *name);
bool ph_sieve_variable_declare_global(struct ph_sieve_compiler *c, const struct ph_sieve_string *name);

/* Records that NODE needs EXTENSIONS. WHAT names the feature for the error. */
bool ph_sieve_need(struct ph_sieve_compiler *c, struct ph_sieve_node *node, uint64_t extensions,
                   struct ph_sieve_position at, const char *what);
/* Finds the command or test NAME, and distributes ARGUMENTS over NODE. */
bool ph_sieve_bind(struct ph_sieve_compiler *c, struct ph_sieve_node *node, struct ph_bytes name,
                   bool is_test, struct ph_sieve_argument *arguments);
/* Checks the rules that are specific to NODE's command or test. */
bool ph_sieve_validate(struct ph_sieve_compiler *c, struct ph_sieve_node *node);

#endif
