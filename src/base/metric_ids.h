/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The ids and slots of the metrics in metrics.def.
 *
 * A new metric recompiles every file that includes this header, so only files that name a metric include it (tools/check-includes).
 */
#ifndef PH_BASE_METRIC_IDS_H
#define PH_BASE_METRIC_IDS_H

#include "base/metrics.h"

/* ---- The table ---- */

enum ph_metric {
#define PH_METRIC_COUNTED(id, name, type, unit, labels, values, slots, help) PH_METRIC_##id,
#define PH_METRIC_COMMAND(id, name, type, unit, labels, values, help) PH_METRIC_##id,
#define PH_METRIC_ASKED(id, name, type, unit, labels, values, help) PH_METRIC_##id,
#include "base/metrics.def"
    PH_METRIC_COUNT
};

enum ph_metric_type { PH_METRIC_TYPE_COUNTER, PH_METRIC_TYPE_GAUGE, PH_METRIC_TYPE_HISTOGRAM };
enum ph_metric_unit { PH_METRIC_UNIT_ONE, PH_METRIC_UNIT_BYTES, PH_METRIC_UNIT_SECONDS };

enum ph_metric_source { PH_METRIC_SOURCE_COUNTED, PH_METRIC_SOURCE_COMMAND, PH_METRIC_SOURCE_ASKED };

struct ph_metric_info {
    const char *name;
    enum ph_metric_source source;
    enum ph_metric_type type;
    enum ph_metric_unit unit;
    const char *labels; /* names, separated by blanks */
    const char *values; /* of the last label, separated by blanks; "" where another table has them */
    const char *help;
    unsigned count; /* of what is COUNTED: enum ph_count */
    unsigned slots; /* from there */
};
extern const struct ph_metric_info ph_metric_infos[PH_METRIC_COUNT];

/* ---- Slots ---- */

/* Places in a protocol's block. Those of further values follow their metric's first. */
enum ph_count {
#define PH_METRIC_COUNTED(id, name, type, unit, labels, values, slots, help) \
    PH_COUNT_##id, PH_COUNT_##id##_LAST = PH_COUNT_##id + (slots)-1,
#include "base/metrics.def"
    PH_COUNT_END
};

/* The slots of a command, in a block. */
enum {
    PH_COUNT_COMMANDS = (PH_COUNT_END + 7) / 8 * 8, /* where those of the first begin: a cache line */
    PH_COUNT_COMMAND_OK = 0,
    PH_COUNT_COMMAND_ERROR = 1,
    PH_COUNT_COMMAND_DURATION = 2,
    PH_COUNT_COMMAND_SLOTS = PH_COUNT_COMMAND_DURATION + PH_METRICS_HISTOGRAM_SLOTS,
};
_Static_assert(PH_COUNT_COMMAND_SLOTS == 16, "a command has two cache lines");

/* SLOTS are a protocol's; NUMBER as its command_name has it. */
static inline void ph_metrics_add_command(ph_metrics_slot *slots, unsigned number, bool has_failed,
                                          uint64_t us)
{
    slots += PH_COUNT_COMMANDS + (size_t)number * PH_COUNT_COMMAND_SLOTS;
    ph_metrics_add(&slots[has_failed ? PH_COUNT_COMMAND_ERROR : PH_COUNT_COMMAND_OK], 1);
    ph_metrics_observe(&slots[PH_COUNT_COMMAND_DURATION], us);
}

#endif
