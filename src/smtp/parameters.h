/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The parameters behind the paths of MAIL and RCPT, each with the syntax of the RFC that defines it. One that is
 * given twice, or has a value where none belongs, is as wrong as one with a bad value.
 *
 * The value of AUTH is checked and ignored. Texts point into the command.
 */
#ifndef PH_SMTP_PARAMETERS_H
#define PH_SMTP_PARAMETERS_H

#include "base/arena.h"
#include "queue/message.h"

enum ph_smtp_body { PH_SMTP_BODY_UNSAID, PH_SMTP_BODY_7BIT, PH_SMTP_BODY_8BITMIME };

struct ph_smtp_mail_parameters {
    uint64_t size; /* RFC 1870; 0 where it is unknown */
    enum ph_smtp_body body;
    bool is_utf8; /* SMTPUTF8 */
    enum ph_return ret;
    struct ph_bytes envelope_id; /* xtext */
};

struct ph_smtp_rcpt_parameters {
    unsigned notify;          /* of enum ph_notify */
    struct ph_bytes original; /* ORCPT, xtext */
};

/* PH_EINVALID: a syntax that no parameter has, or a bad value. PH_ENOTFOUND: a parameter that is not known, or AUTH
 * where HAS_AUTH says that it was not announced. */
int ph_smtp_parse_mail_parameters(struct ph_bytes rest, bool has_auth,
                                  struct ph_smtp_mail_parameters *out_parameters) PH_MUST_USE;
int ph_smtp_parse_rcpt_parameters(struct ph_bytes rest, bool is_utf8,
                                  struct ph_smtp_rcpt_parameters *out_parameters) PH_MUST_USE;

/* Decodes a value that the parser has accepted as xtext. */
struct ph_bytes ph_smtp_xtext_decode(struct ph_bytes text, struct ph_arena *arena);

#endif
