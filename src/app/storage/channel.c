/* SPDX-License-Identifier: Apache-2.0 */
#include "app/storage/channel.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/client.h"
#include "admin/operations/run.h"
#include "app/command/call.h"
#include "app/storage/layers.h"
#include "app/storage/store_owner.h"
#include "base/mem.h"
#include "base/thread.h"

enum { PATIENCE_MS = 10000, PAUSE_MS = 50 };

struct ph_channel {
    const struct ph_config *config;
    struct ph_admin_client *client; /* NULL: the store is open here */
    struct ph_log log;
    struct ph_layers layers;
    struct ph_admin admin;
    struct ph_store_owner owner;
    bool has_warned;
};

/* ---- There or here ---- */

static int open_here(struct ph_channel *channel, struct ph_error *err)
{
    int result = ph_store_owner_find(channel->config->root->data_dir, &channel->owner, err);
    if (result != PH_OK) {
        return result;
    }
    ph_layers_log(channel->config, &channel->log);
    if (channel->log.level < PH_LOG_WARNING) {
        channel->log.level = PH_LOG_WARNING;
    }
    ph_store_owner_enter(&channel->owner);
    result = ph_layers_open(&channel->layers, channel->config, &channel->log, true, err);
    ph_store_owner_leave(&channel->owner);
    if (result == PH_OK) {
        channel->admin = ph_layers_admin(&channel->layers);
    }
    return result;
}

static int open_channel(const struct ph_config *config, bool creates_store, struct ph_channel **out_channel,
                        struct ph_error *err)
{
    struct ph_channel *channel = ph_zalloc(sizeof *channel);
    channel->config = config;
    char *socket_path = ph_layers_path(config, "admin.sock");
    int result = PH_EBUSY;
    struct ph_error trouble = {0};
    for (unsigned waited_ms = 0;; waited_ms += PAUSE_MS) {
        result = ph_admin_connect(socket_path, &channel->client, &trouble);
        if (result == PH_ENOTFOUND) {
            result = creates_store ? PH_OK : ph_layers_require_store(config, &trouble);
            result = result == PH_OK ? open_here(channel, &trouble) : result;
        }
        if (result != PH_EBUSY || waited_ms >= PATIENCE_MS) {
            break;
        }
        ph_sleep_ms(PAUSE_MS);
    }
    free(socket_path);
    if (result != PH_OK) {
        *err = trouble;
        free(channel);
        return result;
    }
    *out_channel = channel;
    return PH_OK;
}

int ph_channel_open(const struct ph_config *config, struct ph_channel **out_channel, struct ph_error *err)
{
    return open_channel(config, false, out_channel, err);
}

int ph_channel_open_for(const struct ph_cli_call *call, const struct ph_config *config,
                        struct ph_channel **out_channel, struct ph_error *err)
{
    return open_channel(config, ph_cli_creates_store(call), out_channel, err);
}

int ph_channel_open_store(const struct ph_config *config, struct ph_channel **out_channel,
                          struct ph_error *err)
{
    struct ph_channel *channel = ph_zalloc(sizeof *channel);
    channel->config = config;
    const int result = open_here(channel, err);
    if (result != PH_OK) {
        free(channel);
        return result;
    }
    *out_channel = channel;
    return PH_OK;
}

const struct ph_admin *ph_channel_admin(const struct ph_channel *channel)
{
    return channel->client == NULL ? &channel->admin : NULL;
}

void ph_channel_enter(const struct ph_channel *channel)
{
    ph_store_owner_enter(&channel->owner);
}

void ph_channel_leave(const struct ph_channel *channel)
{
    ph_store_owner_leave(&channel->owner);
}

void ph_channel_close(struct ph_channel **channel_ptr)
{
    struct ph_channel *channel = *channel_ptr;
    *channel_ptr = NULL;
    if (channel == NULL) {
        return;
    }
    if (channel->client != NULL) {
        ph_admin_disconnect(&channel->client);
    } else {
        ph_store_owner_enter(&channel->owner);
        ph_layers_close(&channel->layers);
        ph_store_owner_leave(&channel->owner);
    }
    free(channel);
}

/* What a command does with an answer it does as itself, also in the midst of an operation. */
struct own_sink {
    const struct ph_channel *channel;
    const struct ph_admin_sink *sink;
};

static int own_item(void *ctx, json_t *item, struct ph_error *err)
{
    const struct own_sink *own = ctx;
    ph_store_owner_leave(&own->channel->owner);
    int result = own->sink->item(own->sink->ctx, item, err);
    ph_store_owner_enter(&own->channel->owner);
    return result;
}

static int own_octets(void *ctx, struct ph_bytes octets, struct ph_error *err)
{
    const struct own_sink *own = ctx;
    ph_store_owner_leave(&own->channel->owner);
    int result = own->sink->octets(own->sink->ctx, octets, err);
    ph_store_owner_enter(&own->channel->owner);
    return result;
}

static int own_progress(void *ctx, json_t *report, struct ph_error *err)
{
    const struct own_sink *own = ctx;
    ph_store_owner_leave(&own->channel->owner);
    int result = own->sink->progress(own->sink->ctx, report, err);
    ph_store_owner_enter(&own->channel->owner);
    return result;
}

static int no_item(void *ctx, json_t *item, struct ph_error *err)
{
    (void)ctx;
    (void)item;
    return ph_fail(err, PH_EBUG, "the response has unexpected items");
}

static int no_octets(void *ctx, struct ph_bytes octets, struct ph_error *err)
{
    (void)octets;
    return no_item(ctx, NULL, err);
}

/* An import or an export consists of many operations, whose results are not printed. */
static void warn_of_unseen_mail(struct ph_channel *channel, const char *operation, const json_t *answer)
{
    const char *warning = json_string_value(json_object_get(answer, "warning"));
    if (!channel->has_warned && warning != NULL && strstr(warning, PH_ADMIN_UNSEEN_MAIL) != NULL &&
        (strcmp(operation, "import begin") == 0 || strcmp(operation, "export mailboxes") == 0)) {
        channel->has_warned = true;
        fputs("posthouse: warning: " PH_ADMIN_UNSEEN_MAIL "\n", stderr);
    }
}

int ph_channel_ask(struct ph_channel *channel, const char *operation, json_t *arguments,
                   struct ph_spool *content, const struct ph_admin_sink *sink, json_t **out_result,
                   struct ph_error *err)
{
    static const struct ph_admin_sink none = {NULL, no_item, no_octets};
    const struct ph_admin_request request = {operation, arguments, content};
    int result;
    sink = sink == NULL ? &none : sink;
    if (channel->client != NULL) {
        result = ph_admin_ask(channel->client, &request, sink, out_result, err);
    } else {
        struct own_sink own = {channel, sink};
        const struct ph_admin_sink outer = {&own, own_item, own_octets,
                                            sink->progress == NULL ? NULL : own_progress};
        ph_store_owner_enter(&channel->owner);
        result = ph_admin_run(&channel->admin, &request, &outer, out_result, err);
        ph_store_owner_leave(&channel->owner);
    }
    json_decref(arguments);
    warn_of_unseen_mail(channel, operation, result == PH_OK ? *out_result : NULL);
    return result;
}
