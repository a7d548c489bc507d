# SPDX-License-Identifier: Apache-2.0

sources = files(
  'authorization.c',
  'capability.c',
  'command.c',
  'commands.c',
  'dots.c',
  'login_delay.c',
  'replies.c',
  'request.c',
  'retrieve.c',
  'session.c',
  'transaction.c',
  'update.c',
)
needs = []
unit_tests = files(
  'command_test.c',
  'dots_test.c',
  'login_delay_test.c',
  'replies_test.c',
)
fuzzers = files('fuzz_pop3_command.c', 'fuzz_pop3_dots.c')
