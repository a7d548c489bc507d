# SPDX-License-Identifier: Apache-2.0

sources = files(
  'commands.c',
  'login.c',
  'parser.c',
  'replies.c',
  'request.c',
  'scripts.c',
  'session.c',
)
needs = []
fuzzers = files('fuzz_managesieve_command.c')
