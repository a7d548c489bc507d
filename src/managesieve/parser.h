/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An incremental parser for what a ManageSieve client sends (RFC 5804 section 4): atoms, quoted strings and literals, up to the
 * end of a line. It does no I/O and looks at each byte once.
 *
 * A malformed or oversized command is still read to its end, including its literals, so that a script is never taken for commands.
 * It also accepts a bare LF, repeated spaces, long quoted strings, and a literal without "+".
 */
#ifndef PH_MANAGESIEVE_PARSER_H
#define PH_MANAGESIEVE_PARSER_H

#include "base/buf.h"

enum { PH_MANAGESIEVE_WORDS_MAX = 3 }; /* the command and two arguments */

struct ph_managesieve_budget {
    size_t kept_bytes;    /* of all words together; beyond this the command is_too_large */
    uint64_t total_bytes; /* of input for one command; beyond this the parser gives up */
};

enum ph_managesieve_parse {
    PH_MANAGESIEVE_NEEDS_MORE, /* all input was consumed */
    PH_MANAGESIEVE_COMPLETE,
    PH_MANAGESIEVE_OVER_BUDGET, /* close the connection */
};

/* Zero it to start. */
struct ph_managesieve_parser {
    /* Valid when the command is complete. The words are valid only without a problem, and unless is_too_large. */
    const char *problem; /* the first syntax error, or NULL */
    bool is_too_large;
    unsigned word_count; /* stops at PH_MANAGESIEVE_WORDS_MAX + 1 */
    struct {
        bool is_string;
        size_t start;
    } words[PH_MANAGESIEVE_WORDS_MAX + 1];
    uint64_t total_bytes; /* consumed so far */

    /* Private. */
    unsigned state;
    bool has_digits;
    uint64_t literal_bytes;
    struct ph_buf text;
};

/* Consumes INPUT up to the end of one command. After PH_MANAGESIEVE_COMPLETE, reset the parser before the next call. */
enum ph_managesieve_parse ph_managesieve_parser_feed(struct ph_managesieve_parser *parser,
                                                     const struct ph_managesieve_budget *budget,
                                                     struct ph_bytes input, size_t *out_consumed);
/* Returns the decoded word INDEX, which lives until the reset. Its ptr is NULL only if there is no such word. */
struct ph_bytes ph_managesieve_parser_word(const struct ph_managesieve_parser *parser, unsigned index);
bool ph_managesieve_parser_is_complete(const struct ph_managesieve_parser *parser);
/* Wipes and frees the words. */
void ph_managesieve_parser_reset(struct ph_managesieve_parser *parser);

#endif
