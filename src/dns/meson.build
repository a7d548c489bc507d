# SPDX-License-Identifier: Apache-2.0

sources = files(
  'addresses.c',
  'dns.c',
  'endpoint.c',
  'rdata.c',
  'resolver.c',
  'system_names.c',
  'unbound.c',
  'unbound_context.c',
)
needs = [resolv, unbound]
fuzzers = files(
  'fuzz_dns.c',
  'fuzz_rdata.c',
)
test_support = files(
  'test_resolver.c',
)
