# SPDX-License-Identifier: Apache-2.0

sources = files(
  'dns.c',
  'endpoint.c',
)
needs = [resolv]
fuzzers = files(
  'fuzz_dns.c',
)
