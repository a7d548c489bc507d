# SPDX-License-Identifier: Apache-2.0

sources = files(
  'auth_results.c',
  'compiled.c',
  'delivery.c',
  'edit.c',
  'enqueue.c',
  'filing.c',
  'filter.c',
  'folders.c',
  'from.c',
  'header_text.c',
  'letter.c',
  'newline.c',
  'notice.c',
  'original.c',
  'queued_copy.c',
  'queued_names.c',
  'quota_warning.c',
  'recipient.c',
  'redirect.c',
  'remote.c',
  'report.c',
  'room.c',
  'sender.c',
  'sending.c',
  'sending_limits.c',
  'spam_header.c',
  'srs.c',
  'submit.c',
  'targets.c',
  'trace.c',
  'vacation.c',
)
needs = [idn2, openssl]
unit_tests = files(
  'newline_test.c',
  'recipient_test.c',
  'sending_limits_test.c',
  'spam_header_test.c',
  'srs_test.c',
  'targets_test.c',
  'trace_test.c',
)
contract_tests = files('delivery_contract_test.c', 'refusal_contract_test.c')
test_support = files('test_delivery.c')
fuzzers = files('fuzz_filter_headers.c', 'fuzz_from.c', 'fuzz_header_text.c', 'fuzz_original.c', 'fuzz_srs.c')
