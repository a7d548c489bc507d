/* SPDX-License-Identifier: Apache-2.0 */
/* Who is connected, and ending that. */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "admin/operations/functions.h"
#include "admin/operations/permission.h"
#include "auth/support.h"
#include "base/local.h"
#include "base/mem.h"
#include "delivery/expand/recipient.h"
#include "net/credentials.h"

enum { PAGE = 200 };

static int needs_server(struct ph_operation *op)
{
    return op->admin->pool == NULL ? ph_fail(op->err, PH_EUNAVAILABLE, "the server is not running") : PH_OK;
}

static json_t *number_or_null(int64_t number)
{
    return number < 0 ? json_null() : json_integer((json_int_t)number);
}

static void add_administrator(uint64_t id, const char *name, void *ctx)
{
    json_object_setn_new_nocheck(ctx, (const char *)&id, sizeof id, ph_op_string(ph_bytes_str(name)));
}

/* SUPPORT has the administrator of each support session, by the bytes of its id. */
static json_t *item_of(const struct ph_connection *connection, struct ph_bytes user, const json_t *support,
                       uint64_t now_s)
{
    char address[PH_ADDRESS_TEXT_MAX];
    char since[32];
    time_t began = (time_t)(now_s - connection->age_s);
    struct tm parts;
    ph_address_format(&connection->peer, address);
    strftime(since, sizeof since, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&began, &parts));
    return json_pack("{s:I, s:s, s:s, s:o, s:b, s:s, s:o, s:o, s:o, s:O*}", "id", (json_int_t)connection->id,
                     "protocol", connection->protocol, "address", address, "user", ph_op_string(user), "tls",
                     (int)connection->has_tls, "since", since, "idle_seconds",
                     number_or_null(connection->idle_ms < 0 ? -1 : connection->idle_ms / 1000), "bytes_in",
                     number_or_null(connection->octets_in), "bytes_out",
                     number_or_null(connection->octets_out), "support",
                     json_object_getn(support, (const char *)&connection->id, sizeof connection->id));
}

/* The canonical address, or "" where KEY is not given. Of a user that was removed there may still be sessions. */
static int find_user(struct ph_operation *op, struct ph_bytes text, struct ph_bytes *out_user)
{
    *out_user = text;
    return text.len == 0 ? PH_OK : ph_address_canonical(text, &op->arena, out_user, op->err);
}

int ph_op_connection_list(struct ph_operation *op)
{
    struct ph_bytes text;
    struct ph_bytes user;
    int result = needs_server(op);
    if (result == PH_OK) {
        result = ph_op_text_or(op, "user", PH_BYTES(""), &text);
    }
    if (result == PH_OK) {
        result = find_user(op, text, &user);
    }
    if (result != PH_OK) {
        return result;
    }
    struct ph_connection *page = ph_alloc(PAGE * sizeof *page);
    uint64_t now_s = ph_real_us(op->admin->clock) / 1000000U;
    uint64_t before = UINT64_MAX;
    unsigned count;
    json_t *support = json_object();
    ph_pool_credentials(op->admin->pool, PH_CREDENTIAL_SUPPORT, add_administrator, support);
    do {
        count = ph_pool_connections(op->admin->pool, before, page, PAGE);
        for (unsigned i = 0; result == PH_OK && i < count; i++) {
            before = page[i].id;
            const struct ph_bytes name = ph_op_address(op, ph_id_stored(ph_bytes_str(page[i].user_id)));
            if ((user.len == 0 || ph_bytes_eq(user, name)) && ph_op_covers(op->request, name)) {
                result = ph_op_item(op, item_of(&page[i], name, support, now_s));
            }
        }
    } while (result == PH_OK && count == PAGE);
    json_decref(support);
    free(page);
    return result;
}

static int close_one(struct ph_operation *op, const json_t *word, unsigned *closed)
{
    struct ph_bytes text = ph_bytes_of(json_string_value(word), json_string_length(word));
    struct ph_bytes user;
    uint64_t id = 0;
    if (ph_bytes_to_u64(text, &id) && id != 0) {
        *closed += ph_pool_close_connections(op->admin->pool, id, PH_NO_ID);
        return PH_OK;
    }
    PH_TRY(find_user(op, text, &user));
    if (user.len == 0) {
        return PH_OK;
    }
    struct ph_accounts *accounts = op->admin->accounts;
    const struct ph_address_row row = ph_address_row(ph_accounts_states(accounts), user);
    unsigned count = ph_pool_close_connections(op->admin->pool, 0, row.id);
    if (ph_id_is_set(row.previous) && !ph_user_is_current(accounts, row.previous)) {
        count += ph_pool_close_connections(op->admin->pool, 0, row.previous);
    }
    if (count == 0) {
        const struct ph_id owner =
            ph_recipient_owner(accounts, op->admin->subaddress_separator, user, &op->arena);
        if (ph_id_is_set(owner)) {
            count = ph_pool_close_connections(op->admin->pool, 0, owner);
        } else {
            ph_op_warn(op, ph_arena_printf(&op->arena, "found no user with the address %s",
                                           ph_arena_strdup(&op->arena, user)));
        }
    }
    *closed += count;
    return PH_OK;
}

int ph_op_connection_close(struct ph_operation *op)
{
    int result = needs_server(op);
    const json_t *words = json_object_get(op->request->arguments, "id");
    if (result == PH_OK && !json_is_array(words)) {
        result = ph_fail(op->err, PH_EINVALID, "connection close: expected a list \"id\"");
    }
    unsigned closed = 0;
    size_t index = 0;
    const json_t *word = NULL;
    json_array_foreach(words, index, word)
    {
        if (result == PH_OK) {
            result = json_is_string(word) ? close_one(op, word, &closed)
                                          : ph_fail(op->err, PH_EINVALID, "a connection id must be a string");
        }
    }
    json_object_set_new(op->result, "closed", json_integer(closed));
    return result;
}
