# SPDX-License-Identifier: Apache-2.0

sources = files(
  'cassandra/admission.c',
  'cassandra/cell.c',
  'cassandra/cluster.c',
  'cassandra/cql.c',
  'cassandra/derived.c',
  'cassandra/disk.c',
  'cassandra/finalize.c',
  'cassandra/grace.c',
  'cassandra/holds.c',
  'cassandra/james_tables.c',
  'cassandra/key_row.c',
  'cassandra/keyspace.c',
  'cassandra/open.c',
  'cassandra/prepared.c',
  'cassandra/presence.c',
  'cassandra/profile.c',
  'cassandra/removals.c',
  'cassandra/request.c',
  'cassandra/restored.c',
  'cassandra/restored_tables.c',
  'cassandra/rows.c',
  'cassandra/slices.c',
  'cassandra/run.c',
  'cassandra/schema.c',
  'cassandra/steps.c',
  'cassandra/together.c',
  'cassandra/upgrade_watch.c',
  'cassandra/whole.c',
  'ahead.c',
  'db.c',
  'encrypted_columns.c',
  'encrypted_values.c',
  'lists.c',
  'plan.c',
  'plan_notes.c',
  'reserve.c',
  'sqlite/change_journal.c',
  'sqlite/checkpoint.c',
  'sqlite/connection.c',
  'restored.c',
  'sqlite/copy.c',
  'sqlite/went_back.c',
  'sqlite/erase.c',
  'sqlite/guard_vfs.c',
  'sqlite/key_row.c',
  'sqlite/last_activity.c',
  'sqlite/log_file.c',
  'sqlite/open.c',
  'sqlite/open_files.c',
  'sqlite/page_cache.c',
  'sqlite/page_layout.c',
  'sqlite/reader.c',
  'sqlite/reset_guard.c',
  'sqlite/schema.c',
  'sqlite/text_index.c',
  'sqlite/wipe.c',
  'sqlite/writer.c',
  'statement.c',
  'trusted_date.c',
  'value.c',
)
needs = [sqlite]
if with_cassandra
  subdir('cassandra-driver')
  needs += [cassandra_driver, xxhash]
endif
unit_tests = files(
  'cassandra/admission_test.c',
  'cassandra/cell_test.c',
  'cassandra/cql_test.c',
  'cassandra/slices_test.c',
  'encrypted_columns_test.c',
  'lists_test.c',
  'plan_notes_test.c',
  'sqlite/engine_test.c',
  'sqlite/fault_test.c',
  'sqlite/opening_test.c',
  'sqlite/page_cache_test.c',
  'sqlite/query_plan_test.c',
  'sqlite/reset_guard_test.c',
  'sqlite/wipe_test.c',
  'trusted_date_test.c',
)
fuzzers = files('cassandra/fuzz_cell.c', 'sqlite/fuzz_page_layout.c')
contract_tests = files('db_contract_test.c', 'encrypted_values_contract_test.c')
test_support = files('sqlite/fault_vfs.c', 'test_store.c')
if with_cassandra
  test_support += files('cassandra/test_keyspace.c')
  contract_tests += files('cassandra/schema_test.c', 'cassandra/traps_test.c')
endif
