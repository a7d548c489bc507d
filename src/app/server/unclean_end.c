/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The file `running` has a length of one byte while a server runs, and is empty after a clean stop. That byte is a hole, so it needs no
 * free space. The file stays, so that a second pass of rsync corrects a copy. A failure to write it does not stop a server.
 */
#include "app/server/unclean_end.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/local.h"

/* Returns whether a server was recorded as running. */
static bool exchange(const struct ph_server *server, bool is_running)
{
    PH_LOCAL_HEAP char *path = ph_layers_path(server->config, "running");
    const int fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
    if (fd < 0) {
        return false;
    }
    struct stat info;
    const bool was_running = fstat(fd, &info) == 0 && info.st_size > 0;
    if (was_running != is_running && ftruncate(fd, is_running ? 1 : 0) == 0) {
        (void)fsync(fd);
    }
    close(fd);
    return was_running;
}

void ph_server_note_start(const struct ph_server *server)
{
    if (exchange(server, true)) {
        ph_log_event(&server->log, PH_LOG_WARNING, "unclean-end",
                     "it crashed or was killed, or the machine lost power");
    }
}

void ph_server_note_stop(const struct ph_server *server)
{
    (void)exchange(server, false);
}
