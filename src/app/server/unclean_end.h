/* SPDX-License-Identifier: Apache-2.0 */
/* Detects that the previous server of a data directory did not stop cleanly. Call both while no other server can use the directory. */
#ifndef PH_APP_SERVER_UNCLEAN_END_H
#define PH_APP_SERVER_UNCLEAN_END_H

#include "app/server/server.h"

/* Logs and raises `unclean-end` if the previous server did not call ph_server_note_stop. */
void ph_server_note_start(const struct ph_server *server);
void ph_server_note_stop(const struct ph_server *server);

#endif
