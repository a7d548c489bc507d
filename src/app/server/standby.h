/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The server's parts for mirrors. `posthouse mirror` and `mirror handover` start, drop privileges and stop like the server, but
 * have only its admin socket and admin listeners, and do nothing in the background that would change the store.
 */
#ifndef PH_APP_SERVER_STANDBY_H
#define PH_APP_SERVER_STANDBY_H

#include "app/mirror/follower.h"

struct ph_mirror_offers;
struct ph_server;

enum ph_server_mode { PH_MODE_SERVE, PH_MODE_MIRROR, PH_MODE_HANDOVER };

struct ph_server_standby {
    enum ph_server_mode mode;
    struct ph_mirrors *mirrors;
    struct ph_mirror_offers *offers;
    json_t *remembered_files;             /* of ph_mirror_site_remember */
    struct ph_config_listener *listeners; /* the admin listeners, unless it serves */
    struct ph_mirror_link *link;          /* of a mirror, like the next */
    struct ph_follower *follower;
    struct ph_config_mirror peer; /* of a server until it has asked that peer, like `link` */
    struct ph_buf peer_answer;
    int64_t session; /* of a handover */
    pthread_mutex_t retire_lock;
};

/* Sets the mode, and removes from the running configuration what the mode does not use. Call it first, with full privileges. */
int ph_server_standby_prepare(struct ph_server *server, struct ph_error *err) PH_MUST_USE;
/* Without `user`, a handover or mirror that root starts by hand runs as the owner of data_dir, as the systemd unit does. */
void ph_server_standby_choose_user(struct ph_server *server);
/* Checks that the store suits a mirror or a handover, and starts following. */
int ph_server_standby_start(struct ph_server *server, struct ph_error *err) PH_MUST_USE;
/* Call it after ph_follower_free. */
void ph_server_standby_fini(struct ph_server_standby *standby);

/* answer.c: `answer_mirror` of struct ph_api. CTX is the server. */
int ph_mirror_answer(void *ctx, const struct ph_admin_request *caller, struct ph_bytes request,
                     struct ph_spool *out, struct ph_error *err) PH_MUST_USE;

/* successor.c: a server does not start on a store that the peer at mirror.primary has replaced. Prepare with full privileges, ask before
 * the sandbox is entered, and check when the store is open. Any failure to get an answer lets the server start. */
void ph_successor_prepare(struct ph_server *server);
void ph_successor_ask(struct ph_server *server);
int ph_successor_check(struct ph_server *server, struct ph_error *err) PH_MUST_USE;
int ph_successor_answer(struct ph_server *server, struct ph_buf *out, struct ph_error *err) PH_MUST_USE;

/* handover.c */
int ph_handover_start(struct ph_server *server, struct ph_error *err) PH_MUST_USE;
int ph_handover_answer(struct ph_server *server, const struct ph_admin_request *caller,
                       const struct ph_flat_row *request, struct ph_buf *out,
                       struct ph_error *err) PH_MUST_USE;

#endif
