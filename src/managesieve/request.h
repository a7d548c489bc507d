/* SPDX-License-Identifier: Apache-2.0 */
/* The reader of ManageSieve (net/reader.h). Its state is a struct ph_managesieve_parser, and its mode is 1 after a login. */
#ifndef PH_MANAGESIEVE_REQUEST_H
#define PH_MANAGESIEVE_REQUEST_H

#include "managesieve/parser.h"
#include "net/reader.h"

struct ph_managesieve_request {
    enum ph_managesieve_parse parse;
    /* The rest is set for a complete line. */
    unsigned command; /* ph_managesieve_command_number; 0: unknown */
    bool has_right_arguments;
    bool is_too_large;
    struct ph_bytes problem; /* the first syntax error, or empty */
    unsigned word_count;
    struct ph_bytes words[PH_MANAGESIEVE_WORDS_MAX];
};

ph_read ph_managesieve_read;

#endif
