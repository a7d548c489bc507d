# SPDX-License-Identifier: Apache-2.0

sources = files('certificates.c', 'client.c', 'dawdlers.c', 'exchange.c', 'field.c', 'peers.c', 'response.c', 'server.c', 'uri.c', 'websocket.c')
needs = [microhttpd, gnutls, wslay, curl]
unit_tests = files('dawdlers_test.c', 'peers_test.c', 'uri_test.c')
fuzzers = files('fuzz_http_field.c', 'fuzz_uri.c')
