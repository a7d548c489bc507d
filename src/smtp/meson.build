# SPDX-License-Identifier: Apache-2.0

sources = files(
  'commands.c',
  'content.c',
  'data.c',
  'envelope.c',
  'filter.c',
  'greeting.c',
  'line.c',
  'local.c',
  'local_commas.c',
  'local_message.c',
  'local_submission.c',
  'login.c',
  'message.c',
  'parameters.c',
  'path.c',
  'pickup/deliver.c',
  'pickup/directory.c',
  'pickup/envelope.c',
  'pickup/pickup.c',
  'pickup/return.c',
  'refusal.c',
  'reply.c',
  'request.c',
  'respond.c',
  'sender_auth/filter.c',
  'sender_auth/results_field.c',
  'sender_auth/verdict.c',
  'session.c',
)
needs = [idn2]
unit_tests = files(
  'data_test.c',
  'line_test.c',
  'local_commas_test.c',
  'parameters_test.c',
  'path_test.c',
  'reply_test.c',
)
fuzzers = files('fuzz_local_message.c', 'fuzz_smtp_command.c', 'fuzz_smtp_data.c', 'pickup/fuzz_pickup_envelope.c')
