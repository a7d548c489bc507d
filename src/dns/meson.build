# SPDX-License-Identifier: Apache-2.0

sources = files(
  'addresses.c',
  'answer_cache.c',
  'dns.c',
  'endpoint.c',
  'liveness.c',
  'name_server_check.c',
  'name_servers.c',
  'rdata.c',
  'resolver.c',
  'system_names.c',
  'unbound.c',
  'unbound_context.c',
  'upstream.c',
)
needs = [resolv, unbound]
fuzzers = files(
  'fuzz_dns.c',
  'fuzz_rdata.c',
)
unit_tests = files('answer_cache_test.c')
test_support = files(
  'test_resolver.c',
)
