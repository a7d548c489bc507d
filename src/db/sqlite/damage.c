/* SPDX-License-Identifier: Apache-2.0 */
/* The file is written as far as the disk allows. Its existence is the record, and its text is the first finding. */
#include "db/sqlite/damage.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "db/evidence.h"
#include "db/sqlite/engine.h"

#define DAMAGED "the database is damaged"

static int read_file(const char *path, struct ph_error *err)
{
    char text[200] = "";
    if (access(path, F_OK) != 0) {
        return PH_OK;
    }
    const int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd >= 0) {
        (void)!read(fd, text, sizeof text - 1);
        close(fd);
    }
    text[strcspn(text, "\n")] = '\0';
    return ph_fail(err, PH_EUNAVAILABLE, DAMAGED "%s%s", text[0] == '\0' ? "" : ": ", text);
}

static void write_file(const char *path, const char *text)
{
    const int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd >= 0) {
        (void)dprintf(fd, "%s\n", text);
        (void)fsync(fd);
        close(fd);
    }
}

void ph_sqlite_damage_load(struct ph_sqlite *engine)
{
    struct ph_error found = {0};
    if (read_file(engine->damage.path, &found) != PH_OK) {
        ph_evidence_doubt(engine->db.evidence, PH_PROBLEM_DAMAGE, "%s", found.text);
    }
}

void ph_sqlite_damage_note(struct ph_db *db, const char *text)
{
    struct ph_sqlite *engine = (struct ph_sqlite *)db;
    pthread_mutex_lock(&engine->damage.lock);
    engine->damage.count++;
    if (ph_evidence_check_kind(db->evidence, PH_PROBLEM_DAMAGE, NULL) == PH_OK) {
        char line[200];
        (void)snprintf(line, sizeof line, "%.199s", text);
        for (char *end = strchr(line, '\n'); end != NULL; end = strchr(end, '\n')) {
            *end = ' ';
        }
        ph_evidence_doubt(db->evidence, PH_PROBLEM_DAMAGE, DAMAGED ": %s", line);
        ph_log_event(engine->writer.log, PH_LOG_WARNING, "store-damaged", "%s", line);
        write_file(engine->damage.path, line);
    }
    pthread_mutex_unlock(&engine->damage.lock);
}

unsigned ph_sqlite_damage_mark(struct ph_db *db)
{
    return ((struct ph_sqlite *)db)->damage.count;
}

void ph_sqlite_damage_clear(struct ph_db *db, unsigned mark)
{
    struct ph_sqlite *engine = (struct ph_sqlite *)db;
    pthread_mutex_lock(&engine->damage.lock);
    if (engine->damage.count == mark &&
        ph_evidence_check_kind(db->evidence, PH_PROBLEM_DAMAGE, NULL) != PH_OK) {
        (void)unlink(engine->damage.path);
        ph_evidence_confirm(db->evidence, PH_PROBLEM_DAMAGE);
    }
    pthread_mutex_unlock(&engine->damage.lock);
}
