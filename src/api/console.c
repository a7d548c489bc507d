/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The web console: pages that know nothing, and ask the API with a token that the user has given them. So they need
 * none themselves.
 */
#include "api/console.h"

#include "api/api-private.h"

/* Nothing but what comes from here runs, is shown or is asked, and nobody else's page frames it. */
static const char POLICY[] = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; "
                             "base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

static int answer_file(struct ph_api_call *call, struct ph_bytes name)
{
    for (size_t i = 0; i < ph_console_file_count; i++) {
        const struct ph_embedded_file *file = &ph_console_files[i];
        if (ph_bytes_eq(name, ph_bytes_str(file->name))) {
            call->response->status = PH_HTTP_OK;
            call->response->type = file->type;
            ph_http_response_add(call->response, "Content-Security-Policy", POLICY);
            ph_http_response_add(call->response, "Referrer-Policy", "no-referrer");
            ph_http_response_add(call->response, "Cache-Control", "no-cache");
            return ph_spool_write(&call->response->content, ph_bytes_of(file->octets, file->len), call->err);
        }
    }
    return ph_fail(call->err, PH_ENOTFOUND, "no such console file");
}

int ph_api_console(struct ph_api_call *call)
{
    return answer_file(call, PH_BYTES("index.html"));
}

int ph_api_console_file(struct ph_api_call *call)
{
    return answer_file(call, ph_api_path_value(call, "file"));
}
