/* SPDX-License-Identifier: Apache-2.0 */
/* The self-service page's requests for api/sso.h. */
#include "api/sso.h"
#include "api/account/call-private.h"

int ph_account_sso(struct ph_account_call *call)
{
    const struct ph_page_call page = ph_account_page_call(call);
    return ph_page_sso(&page);
}

int ph_account_sso_start(struct ph_account_call *call)
{
    const struct ph_page_call page = ph_account_page_call(call);
    return ph_page_sso_start(&page);
}

int ph_account_sso_finish(struct ph_account_call *call)
{
    const struct ph_page_call page = ph_account_page_call(call);
    return ph_page_sso_finish(&page);
}
