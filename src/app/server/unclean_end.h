/* SPDX-License-Identifier: Apache-2.0 */
/* Tells a server how the previous one of its data directory ended. Call these while no other server can use the directory. */
#ifndef PH_APP_SERVER_UNCLEAN_END_H
#define PH_APP_SERVER_UNCLEAN_END_H

#include "app/server/server.h"

/* Logs and raises `unclean-end` if the previous server did not call ph_server_note_stop. Also raises the problems that it has kept. */
void ph_server_note_start(const struct ph_server *server);
void ph_server_note_stop(const struct ph_server *server);
/* Saves the problems that survive a restart. Call it after Cassandra is closed: closing drops queued work, often because Cassandra is down. */
void ph_server_keep_problems(const struct ph_server *server);

#endif
