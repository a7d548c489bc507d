/* SPDX-License-Identifier: Apache-2.0 */
#include "base/metrics.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/metric_ids.h"

enum { PROTOCOLS_MAX = 16, CACHE_LINE = 64 };

const uint64_t ph_metrics_bounds_us[PH_METRICS_BUCKETS] = {
    100, 500, 1000, 5000, 10000, 50000, 100000, 500000, 1000000, 5000000, 10000000, 60000000, UINT64_MAX,
};

#define INFO(name, source, type, unit, ...)                                                        \
    {                                                                                              \
        name, PH_METRIC_SOURCE_##source, PH_METRIC_TYPE_##type, PH_METRIC_UNIT_##unit, __VA_ARGS__ \
    }

const struct ph_metric_info ph_metric_infos[PH_METRIC_COUNT] = {
#define PH_METRIC_COUNTED(id, name, type, unit, labels, values, slots, help) \
    [PH_METRIC_##id] = INFO(name, COUNTED, type, unit, labels, values, help, PH_COUNT_##id, slots),
#define PH_METRIC_COMMAND(id, name, type, unit, labels, values, help) \
    [PH_METRIC_##id] = INFO(name, COMMAND, type, unit, labels, values, help),
#define PH_METRIC_ASKED(id, name, type, unit, labels, values, help) \
    [PH_METRIC_##id] = INFO(name, ASKED, type, unit, labels, values, help),
#include "base/metrics.def"
};

struct shard {
    struct shard *next;
    _Alignas(CACHE_LINE) ph_metrics_slot slots[];
};

struct ph_metrics {
    struct ph_metrics_protocol protocols[PROTOCOLS_MAX];
    unsigned protocol_count;
    size_t slot_count;
    pthread_mutex_t lock; /* of the list, and of what the common shard holds */
    struct shard *shards;
    struct shard *common; /* one of them; NULL until it is needed */
};

struct ph_metrics *ph_metrics_new(void)
{
    struct ph_metrics *metrics = ph_zalloc(sizeof *metrics);
    pthread_mutex_init(&metrics->lock, NULL);
    return metrics;
}

void ph_metrics_free(struct ph_metrics **metrics_ptr)
{
    struct ph_metrics *metrics = *metrics_ptr;
    *metrics_ptr = NULL;
    if (metrics == NULL) {
        return;
    }
    for (struct shard *shard = metrics->shards; shard != NULL;) {
        struct shard *next = shard->next;
        free(shard);
        shard = next;
    }
    pthread_mutex_destroy(&metrics->lock);
    free(metrics);
}

size_t ph_metrics_add_protocol(struct ph_metrics *metrics, const char *name,
                               ph_metrics_command_name *command_name)
{
    for (unsigned i = 0; i < metrics->protocol_count; i++) {
        if (strcmp(metrics->protocols[i].name, name) == 0) {
            return metrics->protocols[i].at;
        }
    }
    assert(metrics->protocol_count < PROTOCOLS_MAX && metrics->shards == NULL);
    struct ph_metrics_protocol *protocol = &metrics->protocols[metrics->protocol_count++];
    *protocol =
        (struct ph_metrics_protocol){.name = name, .command_name = command_name, .at = metrics->slot_count};
    if (command_name != NULL) {
        protocol->command_count = 1;
        while (command_name(protocol->command_count) != NULL) {
            protocol->command_count++;
        }
    }
    metrics->slot_count += PH_COUNT_COMMANDS + (size_t)protocol->command_count * PH_COUNT_COMMAND_SLOTS;
    return protocol->at;
}

const struct ph_metrics_protocol *ph_metrics_protocol_at(const struct ph_metrics *metrics, unsigned index)
{
    return index < metrics->protocol_count ? &metrics->protocols[index] : NULL;
}

static struct shard *add_shard_locked(struct ph_metrics *metrics)
{
    /* Blocks are whole cache lines, so the size is a multiple of one, as aligned_alloc wants it. */
    size_t size = sizeof(struct shard) + metrics->slot_count * sizeof(ph_metrics_slot);
    struct shard *shard = aligned_alloc(CACHE_LINE, size);
    if (shard == NULL) {
        ph_out_of_memory();
    }
    memset((void *)shard, 0, size);
    shard->next = metrics->shards;
    metrics->shards = shard;
    return shard;
}

ph_metrics_slot *ph_metrics_shard_new(struct ph_metrics *metrics)
{
    pthread_mutex_lock(&metrics->lock);
    struct shard *shard = add_shard_locked(metrics);
    pthread_mutex_unlock(&metrics->lock);
    return shard->slots;
}

/* The protocol's block in the common shard. */
static ph_metrics_slot *common_slots_locked(struct ph_metrics *metrics, const char *protocol)
{
    unsigned i = 0;
    while (i < metrics->protocol_count && strcmp(metrics->protocols[i].name, protocol) != 0) {
        i++;
    }
    assert(i < metrics->protocol_count);
    if (metrics->common == NULL) {
        metrics->common = add_shard_locked(metrics);
    }
    return metrics->common->slots + metrics->protocols[i].at;
}

void ph_metrics_count(struct ph_metrics *metrics, const char *protocol, unsigned what, uint64_t more)
{
    if (metrics != NULL) {
        pthread_mutex_lock(&metrics->lock);
        ph_metrics_add(common_slots_locked(metrics, protocol) + what, more);
        pthread_mutex_unlock(&metrics->lock);
    }
}

void ph_metrics_count_command(struct ph_metrics *metrics, const char *protocol, unsigned number,
                              bool has_failed, uint64_t us)
{
    if (metrics != NULL) {
        pthread_mutex_lock(&metrics->lock);
        ph_metrics_add_command(common_slots_locked(metrics, protocol), number, has_failed, us);
        pthread_mutex_unlock(&metrics->lock);
    }
}

uint64_t *ph_metrics_sums(struct ph_metrics *metrics)
{
    uint64_t *sums = ph_zalloc((metrics->slot_count + 1) * sizeof *sums);
    pthread_mutex_lock(&metrics->lock);
    for (struct shard *shard = metrics->shards; shard != NULL; shard = shard->next) {
        for (size_t i = 0; i < metrics->slot_count; i++) {
            sums[i] += atomic_load_explicit(&shard->slots[i], memory_order_relaxed);
        }
    }
    pthread_mutex_unlock(&metrics->lock);
    return sums;
}
