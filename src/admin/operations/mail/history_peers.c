/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/mail/history_peers.h"

#include "admin/health/peers.h"
#include "admin/operations/scheduler/tasks.h"

void ph_history_peers_init(struct ph_history_peers *peers, const struct ph_operation *op)
{
    const struct ph_peers *known = ph_op_flag(op, "here") ? NULL : op->admin->peers;
    *peers = (struct ph_history_peers){op->admin, json_array(), json_array()};
    for (size_t i = 0; known != NULL && i < known->count; i++) {
        json_array_append_new(peers->urls, ph_op_string(ph_bytes_str(known->urls[i])));
    }
}

void ph_history_peers_fini(struct ph_history_peers *peers)
{
    json_decref(peers->urls);
    json_decref(peers->unanswered);
}

/* Returns the answer, or NULL if the server failed or is this one. */
static json_t *ask(const struct ph_history_peers *peers, json_t *url, const char *path)
{
    char process[PH_UUID_TEXT_LEN + 1] = "";
    if (peers->admin->tasks != NULL) {
        ph_uuid_format(ph_tasks_process(peers->admin->tasks), process);
    }
    struct ph_error why = {0};
    json_t *events = NULL;
    if (ph_peer_ask(peers->admin->peers, json_string_value(url), path, process, &events, &why) != PH_OK) {
        json_array_append_new(peers->unanswered, json_pack("{s:O, s:o}", "server", url, "reason",
                                                           ph_op_string(ph_bytes_str(why.text))));
    }
    return events;
}

void ph_history_peers_ask(struct ph_history_peers *peers, const char *path, ph_history_take *take, void *ctx)
{
    for (size_t at = 0; at < json_array_size(peers->urls);) {
        json_t *url = json_array_get(peers->urls, at);
        json_t *events = ask(peers, url, path);
        if (events == NULL) {
            json_array_remove(peers->urls, at);
            continue;
        }
        int result = PH_OK;
        for (size_t i = 0; result == PH_OK && i < json_array_size(events); i++) {
            json_t *event = json_array_get(events, i);
            result = json_object_set(event, "server", url) == 0 ? take(ctx, event) : PH_OK;
        }
        json_decref(events);
        at++;
    }
}
