/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The MTA's side of the milter protocol, without I/O: requests become packets, and the milter's packets become answers.
 *
 * The caller acts on `state`. After an error the dialog is unusable. Threads: one at a time.
 */
#ifndef PH_MILTER_DIALOG_H
#define PH_MILTER_DIALOG_H

#include "milter/request.h"

enum ph_milter_state {
    PH_MILTER_IDLE,    /* the last request is answered */
    PH_MILTER_SENDING, /* call ph_milter_dialog_send */
    PH_MILTER_WAITING, /* call ph_milter_dialog_receive with more input */
};

enum { PH_MILTER_MACRO_LISTS = 7 };

struct ph_milter_dialog {
    enum ph_milter_state state;
    struct ph_milter_request *request;
    unsigned event; /* what is sent next, or was sent last while waiting */
    bool is_negotiated;
    bool is_in_message; /* MAIL was reported, and no abort since */
    bool skips_recipients;
    uint32_t options;
    char *macro_lists[PH_MILTER_MACRO_LISTS]; /* those that the milter has chosen */
    struct ph_bytes fields_left;
    uint64_t body_offset;
    struct ph_buf packet;    /* the incomplete packet that is being received */
    uint32_t new_body_left;  /* of a packet with a replacement body, which is not buffered */
    uint8_t new_body_ending; /* the last byte of the replacement so far */
};

/* Appends the offer of protocol options to OUT, and waits for the reply. */
void ph_milter_dialog_init(struct ph_milter_dialog *dialog, struct ph_buf *out);
void ph_milter_dialog_fini(struct ph_milter_dialog *dialog);

/* Starts REQUEST, which is borrowed until the dialog is idle again. The dialog must be idle. */
void ph_milter_dialog_begin(struct ph_milter_dialog *dialog, struct ph_milter_request *request);
/* Appends the packets of at most one event. PH_EBUSY: the body cannot be read. */
int ph_milter_dialog_send(struct ph_milter_dialog *dialog, struct ph_buf *out,
                          struct ph_error *err) PH_MUST_USE;
/* Consumes *INPUT up to the end of one packet. PH_EINVALID or PH_ELIMIT: the milter broke the protocol. PH_EBUSY: the new
 * body cannot be stored. */
int ph_milter_dialog_receive(struct ph_milter_dialog *dialog, struct ph_bytes *input,
                             struct ph_error *err) PH_MUST_USE;
/* Ends the current message, if there is one. The dialog must be idle. */
void ph_milter_dialog_abort(struct ph_milter_dialog *dialog, struct ph_buf *out);

#endif
