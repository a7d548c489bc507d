# SPDX-License-Identifier: Apache-2.0

sources = files(
  'route/domain.c',
  'smtp/client.c',
  'smtp/clients.c',
  'smtp/envelope.c',
  'smtp/hello.c',
  'smtp/login.c',
  'smtp/prepare.c',
  'smtp/reply.c',
  'smtp/result.c',
  'smtp/stuffing.c',
  'smtp/transaction.c',
)
needs = [idn2, openssl]
unit_tests = files(
  'smtp/wire_test.c',
)
fuzzers = files(
  'smtp/fuzz_remote_reply.c',
)
