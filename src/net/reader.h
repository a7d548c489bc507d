/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The half of a protocol that turns a client's bytes into requests: structs of numbers and short texts. It needs no session and no store,
 * so the front process (net/front/front.h) can run it. Without a front process, the session calls the same function itself.
 *
 * A session must cope with every request that the form admits, in every state, because a compromised front can send any of them.
 */
#ifndef PH_NET_READER_H
#define PH_NET_READER_H

#include "base/arena.h"
#include "net/form.h"

/* A reader must decide once it has this much input, and no text of a request is longer. */
enum { PH_READER_INPUT_MAX = 65024 };

enum ph_reading {
    PH_READING_WAITS, /* for more input; the request only says that some has arrived, or carries a part of it */
    PH_READING_CONTINUES, /* the request cannot change the mode, so the next one can be read at once */
    PH_READING_PAUSES,    /* until the session has run the request */
};

/* INPUT is not empty, and starts with what the last call did not consume. STATE and OUT_REQUEST start zeroed. MODE is the session's
 * (`read_mode` of its service). The request may point into INPUT, ARENA and STATE, and is valid until the next call. */
typedef enum ph_reading ph_read(void *state, unsigned mode, struct ph_bytes input, struct ph_arena *arena,
                                void *out_request, size_t *out_consumed);

struct ph_reader {
    ph_read *read;
    size_t state_bytes;
    void (*release)(void *state); /* may be NULL */
    struct ph_form request;
};

#endif
