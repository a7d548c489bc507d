/* SPDX-License-Identifier: Apache-2.0 */
#include "task/check/history_last.h"

#include <dirent.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <jansson.h>
#include <limits.h>
#include <sys/stat.h>

#include "base/future.h"
#include "base/mem.h"
#include "base/rfc3339.h"

enum { TAIL_BYTES = 4 << 20, FILES_MAX = 2 };

static bool parse_stored(const char *line, size_t len, struct ph_uuid *out_message)
{
    json_auto_t *event = json_loadb(line, len, 0, NULL);
    const char *name = NULL;
    const char *id = NULL;
    return event != NULL && json_unpack(event, "{s:s, s:[s]}", "event", &name, "messages", &id) == 0 &&
           strcmp(name, "stored") == 0 && ph_uuid_parse(ph_bytes_str(id), out_message) == PH_OK;
}

static bool find_in_file(const char *path, struct ph_uuid *out_message)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    struct stat info;
    char *tail = ph_alloc(TAIL_BYTES);
    ssize_t got = fstat(fd, &info) != 0 ? 0
                                        : pread(fd, tail, TAIL_BYTES,
                                                info.st_size > TAIL_BYTES ? info.st_size - TAIL_BYTES : 0);
    bool is_found = false;
    for (size_t end = got > 0 ? (size_t)got : 0; end > 0 && !is_found;) {
        const char *newline = memrchr(tail, '\n', end - 1);
        size_t start = newline == NULL ? 0 : (size_t)(newline - tail) + 1;
        is_found = parse_stored(tail + start, end - start, out_message);
        end = start;
    }
    free(tail);
    close(fd);
    return is_found;
}

static int is_day_file(const struct dirent *entry)
{
    return fnmatch("[0-9]*.jsonl", entry->d_name, 0) == 0;
}

static bool is_future(const char *name)
{
    char date[PH_RFC3339_BYTES];
    int64_t start_ms = 0;
    (void)snprintf(date, sizeof date, "%.10sT00:00:00Z", name);
    return ph_rfc3339_parse(date, &start_ms, NULL) && ph_is_future(start_ms, ph_real_ms(&ph_clock_system));
}

bool ph_history_last_stored(const char *directory, struct ph_uuid *out_message)
{
    struct dirent **entries = NULL;
    int count = scandir(directory, &entries, is_day_file, alphasort);
    bool is_found = false;
    unsigned tried = 0;
    for (int i = count - 1; i >= 0; i--) {
        if (!is_found && tried < FILES_MAX && (i == 0 || !is_future(entries[i]->d_name))) {
            tried++;
            char path[PATH_MAX];
            snprintf(path, sizeof path, "%s/%s", directory, entries[i]->d_name);
            is_found = find_in_file(path, out_message);
        }
        free(entries[i]);
    }
    free((void *)entries);
    return is_found;
}
