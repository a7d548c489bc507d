/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The processes around net/front/front.h. The server's sandbox forbids new processes, so it first forks a starter, which does nothing but
 * start and end front processes. Each front is a new execution of this binary: it has none of the server's memory, and its own address layout.
 */
#ifndef PH_APP_SERVER_FRONT_H
#define PH_APP_SERVER_FRONT_H

#include "app/server/sandbox.h"
#include "net/front/front.h"

/* argv[0] of a front process. */
#define PH_FRONT_PROGRAM "posthouse-front"
enum { PH_FRONT_CONTROL_FD = 3 };

struct ph_server_front {
    struct ph_front *front; /* NULL: the server has none */
    const struct ph_log *log;
    pid_t starter; /* 0: none */
    int starter_fd;
};

/* Does nothing if CONFIG has only HTTP listeners. Call it before the first thread, and before the privileges are lowered. Close FRONT also
 * after a failure. */
int ph_server_front_open(struct ph_server_front *front, const struct ph_config *config,
                         const struct ph_privileges *privileges, const struct ph_log *log,
                         struct ph_error *err) PH_MUST_USE;
void ph_server_front_close(struct ph_server_front *front);
/* Reports whether a server with ROOT has a front process. */
bool ph_server_has_front(const struct ph_config_root *root);

/* ---- front_main.c ---- */

extern const struct ph_reader *const ph_front_readers[];
/* The arguments are the number of threads and the enum ph_config_seccomp. */
void ph_front_main(int argc, char **argv) __attribute__((noreturn));

#endif
