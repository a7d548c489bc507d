# SPDX-License-Identifier: Apache-2.0

sources = files('acceptor.c', 'certificates.c', 'challenge.c', 'channels.c', 'client.c', 'client_certificate.c', 'dawdlers.c', 'exchange.c', 'field.c', 'loop.c', 'peers.c', 'poller.c', 'priorities.c', 'response.c', 'server.c', 'uri.c', 'websocket.c', 'workers.c')
needs = [microhttpd, gnutls, openssl, wslay, curl]
unit_tests = files('challenge_test.c', 'dawdlers_test.c', 'peers_test.c', 'uri_test.c')
fuzzers = files('fuzz_http_field.c', 'fuzz_uri.c')
