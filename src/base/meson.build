# SPDX-License-Identifier: Apache-2.0

sources = files(
  'arena.c',
  'buf.c',
  'bytes.c',
  'clock.c',
  'crew.c',
  'day_files.c',
  'error.c',
  'jobs.c',
  'log.c',
  'mem.c',
  'metrics.c',
  'metrics_text.c',
  'mutf7.c',
  'rfc3339.c',
  'span.c',
  'spool.c',
  'utf8.c',
  'uuid.c',
  'wait.c',
  'window.c',
)
needs = [threads, sodium]
# The JSON of log lines is read back by a parser that is not ours.
test_below += jansson
unit_tests = files(
  'arena_test.c',
  'buf_test.c',
  'bytes_test.c',
  'calendar_test.c',
  'clock_test.c',
  'crew_test.c',
  'day_files_test.c',
  'error_test.c',
  'jobs_test.c',
  'log_test.c',
  'metrics_test.c',
  'mutf7_test.c',
  'rfc3339_test.c',
  'span_test.c',
  'spool_test.c',
  'utf8_test.c',
  'uuid_test.c',
  'window_test.c',
)
