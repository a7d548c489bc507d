/* SPDX-License-Identifier: Apache-2.0 */
/*
 * RFC 2177, RFC 9051 section 6.3.13. While a session idles, of its command only the tag is kept, and no buffer. Who wakes it, and
 * what it is told: notify.c.
 */
#include "imap/cmd/idle.h"

#include <stdlib.h>

#include "imap/cmd/notify.h"
#include "imap/parse/parse.h"

enum ph_step ph_imap_idle(struct ph_conn *conn, struct ph_imap_session *session,
                          const struct ph_imap_command *command)
{
    ph_buf_str(ph_conn_out(conn), "+ Idling\r\n");
    session->mode = PH_IMAP_MODE_IDLE;
    session->idle_tag = ph_bytes_dup(command->tag);
    session->command = NULL;
    size_t chunk_bytes = session->arena.chunk_bytes;
    ph_arena_fini(&session->arena);
    ph_arena_init(&session->arena, chunk_bytes);
    ph_imap_listen(conn, session);
    return PH_STEP_AGAIN;
}

void ph_imap_forget_idle(struct ph_imap_session *session)
{
    free(session->idle_tag);
    session->idle_tag = NULL;
}

enum ph_step ph_imap_idle_line(struct ph_conn *conn, struct ph_imap_session *session, struct ph_bytes line)
{
    struct ph_imap_command *command = ph_arena_zalloc(&session->arena, sizeof *command);
    command->tag = ph_arena_bytes(&session->arena, ph_bytes_str(session->idle_tag));
    command->row = ph_imap_row_find(PH_BYTES("IDLE"), false);
    session->command = command;
    session->mode = PH_IMAP_MODE_COMMAND;
    ph_imap_forget_idle(session);
    ph_imap_listen(conn, session);
    return ph_bytes_ieq(line, PH_BYTES("DONE")) ? ph_imap_ok(conn, session, "Done")
                                                : ph_imap_bad(conn, session, "Expected DONE to end IDLE");
}
