/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/mutate includes this in each file in which it has wrapped a condition. One build thus holds all changes.
 *
 *     POSTHOUSE_MUTANT=N       turns change N on
 *     POSTHOUSE_REACHED=FILE   sets byte N of FILE if change N would have altered the value of its condition
 */
#ifndef PH_MEASURING_MUTATION_H
#define PH_MEASURING_MUTATION_H

#include <fcntl.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

enum ph_mutation { PH_MUTATION_NEGATED, PH_MUTATION_TRUE, PH_MUTATION_FALSE };
enum { PH_MUTANTS_MAX = 4096 };

static long ph_mutant = -1;
static unsigned char *ph_mutants_reached;

__attribute__((constructor)) static void ph_mutation_start(void)
{
    const char *number = getenv("POSTHOUSE_MUTANT");
    const char *path = getenv("POSTHOUSE_REACHED");
    const int fd = path == NULL ? -1 : open(path, O_RDWR | O_CLOEXEC);
    ph_mutant = number == NULL ? -1 : strtol(number, NULL, 10);
    if (fd >= 0) {
        void *map = mmap(NULL, PH_MUTANTS_MAX, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
        ph_mutants_reached = map == MAP_FAILED ? NULL : map;
        (void)syscall(SYS_close, fd); /* the simulator replaces close() */
    }
}

static inline bool ph_mutate(long number, enum ph_mutation mutation, bool value)
{
    const bool changed = mutation == PH_MUTATION_NEGATED ? !value : mutation == PH_MUTATION_TRUE;
    if (ph_mutants_reached != NULL && changed != value) {
        ph_mutants_reached[number] = 1;
    }
    return number == ph_mutant ? changed : value;
}

#endif
