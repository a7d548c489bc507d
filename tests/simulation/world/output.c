/* SPDX-License-Identifier: Apache-2.0 */
/* What a run prints. */
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <utime.h>

#include "base/mem.h"
#include "simulation/kernel/kernel-private.h"
#include "simulation/world/world.h"

static FILE *output;
static unsigned shown;
static int64_t start;

/* The commands that run in this process print their results, which nobody reads. */
void sim_output_open(unsigned topics)
{
    output = fdopen(dup(STDOUT_FILENO), "w");
    if (output == NULL || freopen("/dev/null", "w", stdout) == NULL) {
        sim_abort("cannot redirect standard output");
    }
    (void)setvbuf(output, NULL, _IOLBF, 0);
    shown = topics;
    start = sim_now();
}

bool sim_is_shown(enum sim_topic topic)
{
    return (shown & topic) != 0;
}

void sim_show(enum sim_topic topic, const char *format, ...)
{
    if (sim_is_shown(topic)) {
        va_list arguments;
        va_start(arguments, format);
        fprintf(output, "%12.4f ", (double)(sim_now() - start) / SIM_SECOND);
        vfprintf(output, format, arguments);
        fputc('\n', output);
        va_end(arguments);
    }
}

void sim_report(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vfprintf(output, format, arguments);
    fputc('\n', output);
    va_end(arguments);
}

void sim_reach(const char *path)
{
    sim_report("reached\t%s", path);
}

struct ph_arena *sim_arena(void)
{
    static struct ph_arena arena;
    static bool is_ready;
    if (!is_ready) {
        is_ready = true;
        ph_arena_init(&arena, 1 << 16);
    }
    return &arena;
}

static int compare_texts(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

const char *sim_join_words(sim_words *words)
{
    struct ph_buf text = PH_BUF(SIZE_MAX);
    if (words->count > 0) {
        qsort(words->items, words->count, sizeof *words->items, compare_texts);
    }
    for (size_t i = 0; i < words->count; i++) {
        if (i == 0 || strcmp(words->items[i - 1], words->items[i]) != 0) {
            ph_buf_printf(&text, "%s%s", i > 0 ? " " : "", words->items[i]);
        }
    }
    const char *joined = ph_arena_strdup(sim_arena(), ph_buf_view(&text));
    ph_buf_fini(&text);
    ph_array_fini(words);
    return joined;
}

const char *sim_write_file(const char *name, const char *text)
{
    const time_t date = (SIM_EPOCH - SIM_HOUR) / SIM_SECOND;
    FILE *file = fopen(name, "w");
    if (file == NULL || fputs(text, file) < 0 || fclose(file) != 0 ||
        utime(name, &(struct utimbuf){date, date}) != 0) {
        sim_abort("cannot write %s", name);
    }
    return sim_printf("/proc/self/cwd/%s", name);
}

/* An import stores a hash of its source's path, and each run has another directory. */
WRAP(char *, realpath, const char *path, char *out_path)
{
    char directory[PATH_MAX];
    char real[PATH_MAX];
    if (REAL(realpath)(path, real) == NULL) {
        return NULL;
    }
    const bool is_inside = getcwd(directory, sizeof directory) != NULL && sim_starts(real, directory);
    const char *text = is_inside ? sim_printf("/proc/self/cwd%s", real + strlen(directory)) : real;
    return out_path != NULL ? memcpy(out_path, text, strlen(text) + 1) : ph_strdup(text);
}

WRAP(char *, __realpath_chk, const char *path, char *out_path, size_t size)
{
    (void)size;
    return __wrap_realpath(path, out_path);
}
