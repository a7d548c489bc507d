/* SPDX-License-Identifier: Apache-2.0 */
/* Any bytes as RDATA and as an endpoint: whatever is accepted as a host is a valid host name. */
#include <stdlib.h>

#include "dns/rdata.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_host(const char *host)
{
    if (host[0] != '\0' && !ph_host_name_is_valid(ph_bytes_str(host))) {
        abort();
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct ph_bytes input = ph_bytes_of(data, size);
    struct ph_rdata_mx mx;
    if (ph_rdata_mx(input, &mx)) {
        check_host(mx.host);
    }
    (void)ph_rdata_name(input, mx.host);
    check_host(mx.host);
    struct ph_buf text = PH_BUF(1024);
    if (ph_rdata_txt(input, &text) && text.len > size) {
        abort();
    }
    ph_buf_fini(&text);
    struct ph_rdata_tlsa tlsa;
    if (ph_rdata_tlsa(input, &tlsa) && tlsa.data.len != size - 3) {
        abort();
    }
    struct ph_endpoint endpoint;
    if (ph_endpoint_parse(input, &endpoint) && !endpoint.is_ip) {
        check_host(endpoint.host);
    }
    return 0;
}
