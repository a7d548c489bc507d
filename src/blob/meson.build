# SPDX-License-Identifier: Apache-2.0

sources = files(
  'blob.c',
  'blob_id.c',
  'leftovers.c',
  'sharing.c',
  'cassandra/get.c',
  'cassandra/layout.c',
  'cassandra/put.c',
  'cassandra/store.c',
  'format/chunk.c',
  'format/codec.c',
  'format/dictionary.c',
  'format/header_dictionary.c',
  'format/pack.c',
  'format/record.c',
  'james/objects.c',
  'james/tables.c',
  's3/answer.c',
  's3/client.c',
  's3/get.c',
  's3/list.c',
  's3/listing.c',
  's3/owner.c',
  's3/request.c',
  's3/store.c',
  's3/sweep.c',
  'segment/appender.c',
  'segment/away.c',
  'segment/compactor.c',
  'segment/files.c',
  'segment/get.c',
  'segment/put.c',
  'segment/recent_places.c',
  'segment/recovery.c',
  'segment/rollback.c',
  'segment/rows.c',
  'segment/salvage.c',
  'segment/scan.c',
  'segment/store.c',
  'segment/suspects.c',
  'segment/unnamed.c',
)
needs = [zstd, xxhash, openssl]
unit_tests = files(
  'blob_id_test.c',
  'leftovers_test.c',
  'format/chunk_test.c',
  'format/codec_test.c',
  'format/record_test.c',
  's3/answer_test.c',
  'segment/appender_test.c',
  'segment/away_test.c',
  'segment/compactor_test.c',
  'segment/crash_test.c',
  'segment/recent_places_test.c',
  'segment/store_test.c',
)
contract_tests = files(
  'blob_contract_test.c',
)
fuzzers = files(
  'format/fuzz_content.c',
  'segment/fuzz_segment.c',
)
test_support = files(
  'segment/fixture.c',
)
