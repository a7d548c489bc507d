/* SPDX-License-Identifier: Apache-2.0 */
#include "base/metrics_text.h"

#include <assert.h>

#include "base/metric_ids.h"

enum { LABELS_MAX = 4, VALUE_MAX = 32 };

/* ---- Lines ---- */

/* In HELP a quote stays as it is. */
static void put_escaped(struct ph_buf *out, const char *text, bool is_label)
{
    for (; *text != '\0'; text++) {
        if (*text == '\n') {
            ph_buf_str(out, "\\n");
        } else if (*text == '\\' || (is_label && *text == '"')) {
            ph_buf_byte(out, '\\');
            ph_buf_byte(out, (uint8_t)*text);
        } else {
            ph_buf_byte(out, (uint8_t)*text);
        }
    }
}

static void put_head(struct ph_metrics_text *text, enum ph_metric metric)
{
    static const char *const types[] = {
        [PH_METRIC_TYPE_COUNTER] = "counter",
        [PH_METRIC_TYPE_GAUGE] = "gauge",
        [PH_METRIC_TYPE_HISTOGRAM] = "histogram",
    };
    const struct ph_metric_info *info = &ph_metric_infos[metric];
    if (text->has_begun && text->metric == metric) {
        return;
    }
    assert(!text->has_begun || text->metric < metric);
    text->has_begun = true;
    text->metric = metric;
    ph_buf_printf(text->out, "# HELP %s ", info->name);
    put_escaped(text->out, info->help, false);
    ph_buf_printf(text->out, "\n# TYPE %s %s\n", info->name, types[info->type]);
}

/* BOUND: of a bucket; NULL without. */
static void put_labels(struct ph_buf *out, const struct ph_metric_info *info, const char *const *values,
                       const char *bound)
{
    struct ph_bytes rest = ph_bytes_str(info->labels);
    char before = '{';
    for (unsigned i = 0; rest.len > 0; i++) {
        ph_buf_byte(out, (uint8_t)before);
        ph_buf_bytes(out, ph_bytes_next_word(&rest));
        ph_buf_str(out, "=\"");
        put_escaped(out, values[i], true);
        ph_buf_byte(out, '"');
        before = ',';
    }
    if (bound != NULL) {
        ph_buf_printf(out, "%cle=\"%s\"", before, bound);
        before = ',';
    }
    if (before == ',') {
        ph_buf_byte(out, '}');
    }
}

static void put_number(struct ph_buf *out, enum ph_metric_unit unit, uint64_t number)
{
    ph_buf_byte(out, ' ');
    if (unit == PH_METRIC_UNIT_SECONDS) {
        ph_buf_printf(out, "%llu.%06llu", (unsigned long long)(number / 1000000),
                      (unsigned long long)(number % 1000000));
    } else {
        ph_buf_u64(out, number);
    }
    ph_buf_byte(out, '\n');
}

void ph_metrics_put(struct ph_metrics_text *text, enum ph_metric metric, const char *const *values,
                    uint64_t number)
{
    const struct ph_metric_info *info = &ph_metric_infos[metric];
    put_head(text, metric);
    ph_buf_str(text->out, info->name);
    put_labels(text->out, info, values, NULL);
    put_number(text->out, info->unit, number);
}

void ph_metrics_put_histogram(struct ph_metrics_text *text, enum ph_metric metric, const char *const *values,
                              const uint64_t *slots)
{
    /* As ph_metrics_bounds_us, in seconds. */
    static const char *const bounds[PH_METRICS_BUCKETS] = {
        "0.0001", "0.0005", "0.001", "0.005", "0.01", "0.05", "0.1", "0.5", "1", "5", "10", "60", "+Inf",
    };
    const struct ph_metric_info *info = &ph_metric_infos[metric];
    uint64_t count = 0;
    put_head(text, metric);
    for (unsigned i = 0; i < PH_METRICS_BUCKETS; i++) {
        count += slots[1 + i];
        ph_buf_printf(text->out, "%s_bucket", info->name);
        put_labels(text->out, info, values, bounds[i]);
        put_number(text->out, PH_METRIC_UNIT_ONE, count);
    }
    ph_buf_printf(text->out, "%s_sum", info->name);
    put_labels(text->out, info, values, NULL);
    put_number(text->out, info->unit, slots[0]);
    ph_buf_printf(text->out, "%s_count", info->name);
    put_labels(text->out, info, values, NULL);
    put_number(text->out, PH_METRIC_UNIT_ONE, count);
}

/* ---- What is counted in shards ---- */

static bool has_any(const uint64_t *slots, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (slots[i] > 0) {
            return true;
        }
    }
    return false;
}

/* A line for each of the last label's values, or one where it has none. */
static void put_values(struct ph_metrics_text *text, enum ph_metric metric, const char **values,
                       unsigned value_at, const uint64_t *slots)
{
    struct ph_bytes rest = ph_bytes_str(ph_metric_infos[metric].values);
    if (rest.len == 0) {
        ph_metrics_put(text, metric, values, slots[0]);
    }
    for (unsigned i = 0; rest.len > 0; i++) {
        char value[VALUE_MAX];
        struct ph_bytes word = ph_bytes_next_word(&rest);
        assert(word.len < sizeof value);
        memcpy(value, word.ptr, word.len);
        value[word.len] = '\0';
        values[value_at] = value;
        ph_metrics_put(text, metric, values, slots[i]);
    }
}

static void put_commands(struct ph_metrics_text *text, enum ph_metric metric,
                         const struct ph_metrics_protocol *protocol, const uint64_t *sums)
{
    const char *values[LABELS_MAX] = {protocol->name};
    for (unsigned number = 0; number < protocol->command_count; number++) {
        const uint64_t *slots =
            sums + protocol->at + PH_COUNT_COMMANDS + (size_t)number * PH_COUNT_COMMAND_SLOTS;
        if (!has_any(slots, PH_COUNT_COMMAND_DURATION)) {
            continue;
        }
        values[1] = number == 0 ? "other" : protocol->command_name(number);
        if (metric == PH_METRIC_COMMAND_DURATION) {
            ph_metrics_put_histogram(text, metric, values, slots + PH_COUNT_COMMAND_DURATION);
        } else {
            put_values(text, metric, values, 2, slots);
        }
    }
}

void ph_metrics_put_counted(struct ph_metrics_text *text, enum ph_metric metric,
                            const struct ph_metrics *metrics, const uint64_t *sums)
{
    const struct ph_metric_info *info = &ph_metric_infos[metric];
    const struct ph_metrics_protocol *protocol;
    for (unsigned i = 0; (protocol = ph_metrics_protocol_at(metrics, i)) != NULL; i++) {
        if (info->source == PH_METRIC_SOURCE_COMMAND) {
            put_commands(text, metric, protocol, sums);
            continue;
        }
        const char *values[LABELS_MAX] = {protocol->name};
        const uint64_t *slots = sums + protocol->at + info->count;
        if (!has_any(slots, info->slots)) {
            continue;
        }
        if (info->type == PH_METRIC_TYPE_HISTOGRAM) {
            ph_metrics_put_histogram(text, metric, values, slots);
        } else {
            put_values(text, metric, values, 1, slots);
        }
    }
}
