/* SPDX-License-Identifier: Apache-2.0 */
/* The download of a Sieve script. */
#include "api/api-private.h"
#include "base/local.h"

int ph_api_sieve_get(struct ph_api_call *call)
{
    PH_TRY(ph_api_run(call, "sieve get", NULL, NULL, NULL));
    call->response->status = PH_HTTP_OK;
    call->response->type = "application/sieve";
    ph_http_response_add(call->response, "Content-Disposition", "attachment; filename=\"script.sieve\"");
    return PH_OK;
}
