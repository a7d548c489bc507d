/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps a former primary from serving after its mirror was promoted. This is a safeguard, not a guarantee: a server must start
 * while its peer is unreachable.
 */
#include "app/server/server.h"
#include "app/server/standby.h"
#include "base/local.h"

enum { TIMEOUT_MS = 3000, ANSWER_BYTES_MAX = 1024 };

/* The identity of the store from which the peer was promoted, or nothing, and the time of the peer's last pass. */
#define ANSWER_TYPES "bi"

int ph_successor_answer(struct ph_server *server, struct ph_buf *out, struct ph_error *err)
{
    struct ph_standby own;
    const int result = ph_standby_get(server->admin.db, &own, err);
    const size_t len = own.role == PH_STANDBY_PROMOTED ? sizeof own.primary : 0;
    ph_flat_row_put(out, ph_blob(ph_bytes_of(own.primary, len)), ph_i64(own.current_ms));
    return result;
}

void ph_successor_prepare(struct ph_server *server)
{
    struct ph_server_standby *standby = &server->standby;
    standby->peer = server->root.mirror;
    standby->peer_answer = PH_BUF(ANSWER_BYTES_MAX);
    /* Without a peer or a token, the link stays NULL. */
    (void)!ph_mirror_link_new(&standby->peer, true, &standby->link, &(struct ph_error){0});
}

void ph_successor_ask(struct ph_server *server)
{
    struct ph_server_standby *standby = &server->standby;
    if (standby->link != NULL && ph_mirror_link_set_timeout(standby->link, TIMEOUT_MS) &&
        ph_mirror_link_ask(standby->link, PH_MIRROR_PREDECESSOR, 0, PH_BYTES(""), &standby->peer_answer,
                           &(struct ph_error){0}) != PH_OK) {
        ph_buf_clear(&standby->peer_answer);
    }
    ph_mirror_link_free(&standby->link);
}

int ph_successor_check(struct ph_server *server, struct ph_error *err)
{
    struct ph_flat_row peer;
    struct ph_standby own = {PH_STANDBY_NONE};
    uint8_t identity[PH_STANDBY_IDENTITY_BYTES];
    if (ph_flat_row_decode(ph_buf_view(&server->standby.peer_answer), ANSWER_TYPES, &peer, NULL) != PH_OK) {
        return PH_OK;
    }
    PH_TRY(ph_standby_identity(server->layers.db, identity, err));
    PH_TRY(ph_standby_get(server->layers.db, &own, err));
    /* After a switch and a promotion back, each store names the other. The one that was a copy last is the primary. */
    const bool is_newer = own.role == PH_STANDBY_PROMOTED && own.current_ms > peer.at[1].i64;
    if (is_newer || !ph_bytes_eq(peer.at[0].bytes, ph_bytes_of(identity, sizeof identity))) {
        return PH_OK;
    }
    return ph_fail(err, PH_EINVALID,
                   "the server at %.80s was promoted from this store, and two servers would diverge: run "
                   "`posthouse mirror recover` there. To serve anyway, stop it, or remove mirror.primary",
                   server->standby.peer.primary);
}
