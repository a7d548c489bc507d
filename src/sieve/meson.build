# SPDX-License-Identifier: Apache-2.0

sources = files(
  'actions.c',
  'address.c',
  'bind.c',
  'body.c',
  'conditions.c',
  'date.c',
  'describe.c',
  'editheader.c',
  'execute.c',
  'field.c',
  'flags.c',
  'header_tests.c',
  'lexer.c',
  'match.c',
  'message.c',
  'notify.c',
  'parser.c',
  'regex_compile.c',
  'regex_search.c',
  'run.c',
  'script.c',
  'strings.c',
  'syntax.c',
  'text.c',
  'validate.c',
  'variables.c',
)
needs = [sodium]
unit_tests = files('run_test.c')
fuzzers = files('fuzz_sieve.c')
