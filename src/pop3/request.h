/* SPDX-License-Identifier: Apache-2.0 */
/* The reader of POP3 (net/reader.h). Its mode is 1 while the client owes a SASL response. */
#ifndef PH_POP3_REQUEST_H
#define PH_POP3_REQUEST_H

#include "net/reader.h"
#include "pop3/command.h"

struct ph_pop3_request {
    enum ph_pop3_line line;
    unsigned row;                   /* ph_pop3_row_number; 0: an unknown command */
    struct ph_pop3_command command; /* without the keyword; a SASL response is its text */
};

ph_read ph_pop3_read;

#endif
