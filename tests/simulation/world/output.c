/* SPDX-License-Identifier: Apache-2.0 */
/* What a run prints. */
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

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
