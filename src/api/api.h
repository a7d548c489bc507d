/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The admin API: the operations of admin/core/operations.h by HTTP, in JSON. Where Apache James's webadmin has a route for the same
 * thing, path, verb and JSON are the same, so that scripts go on working.
 *
 * Nothing is open but the server's bare health: every other request needs a token with the right scope (admin/tokens.h), as
 * `Authorization: Bearer TOKEN`, or `Password: TOKEN` as James has it.
 *
 * PUT and DELETE may be repeated. An error is a problem (RFC 9457) that has the members of James's errors too. Lists take `limit`
 * and `offset`.
 *
 * Threads: any. Blocking: for as long as the operation.
 */
#ifndef PH_API_API_H
#define PH_API_API_H

#include "admin/core/operations.h"
#include "http/http.h"

/* The route of mirrors. A failure has the name of its error class in the header field PH_API_MIRROR_ERROR. */
#define PH_API_MIRROR_PATH "/mirror"
#define PH_API_MIRROR_TYPE "application/octet-stream"
#define PH_API_MIRROR_ERROR "Posthouse-Error"

struct ph_api {
    struct ph_admin *admin; /* borrowed */
    const char *spool_directory;
    unsigned session_seconds; /* of the console */
    bool requires_second_factor;
    /* What only the whole server can do. */
    /* Calls EACH for what the tables of the store lack, with the statement that adds it, or NULL. */
    int (*check_schema)(void *server, void (*each)(const char *text, const char *statement, void *ctx),
                        void *ctx, struct ph_error *err);
    /* Writes the answer to a mirror's REQUEST (app/mirror/protocol.h) into OUT. CALLER is for the audit log. */
    int (*answer_mirror)(void *server, const struct ph_admin_request *caller, struct ph_bytes request,
                         struct ph_spool *out, struct ph_error *err);
    void *server;
};

/* The two steps of an HTTP server (http/http.h), with a struct ph_api as CTX. */
bool ph_api_admit(void *ctx, const struct ph_http_request *request, uint64_t *out_content_max,
                  struct ph_http_response *response);
void ph_api_answer(void *ctx, const struct ph_http_request *request, struct ph_http_response *response);

/* What there is, as an OpenAPI 3.1 document. The caller releases it. */
json_t *ph_api_document(const char *version);

#endif
