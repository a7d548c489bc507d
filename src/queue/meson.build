# SPDX-License-Identifier: Apache-2.0

sources = files(
  'act.c',
  'cassandra/act.c',
  'cassandra/checkpoint.c',
  'cassandra/content.c',
  'cassandra/journal.c',
  'cassandra/lane_row.c',
  'cassandra/lanes.c',
  'cassandra/lease.c',
  'cassandra/listing.c',
  'cassandra/log.c',
  'cassandra/members.c',
  'cassandra/message_row.c',
  'cassandra/requests.c',
  'cassandra/takeover.c',
  'cassandra/writes.c',
  'content.c',
  'heap.c',
  'item.c',
  'list.c',
  'queue.c',
  'record.c',
  'replace.c',
  'schedule.c',
  'share.c',
  'sqlite_journal.c',
  'writer.c',
)
unit_tests = files('record_test.c', 'schedule_test.c')
contract_tests = files('queue_contract_test.c')
test_support = files('test_queue.c')
fuzzers = files('fuzz_queue_record.c')
