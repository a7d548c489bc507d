# SPDX-License-Identifier: Apache-2.0

sources = files('upgrade.c')
needs = [jansson, sqlite, yaml]

# The configuration.
sources += files('config.c', 'config/changes.c', 'config/file.c', 'config/yaml_text.c')
unit_tests += files('config_test.c')
fuzzers += files('config/fuzz_old_config.c')

# SQLite.
sources += files('sqlite.c', 'sqlite_summaries.c')

# Cassandra.
sources += files('indexes.c')
sources += with_cassandra ? files('cassandra.c') : []

# Ids.
sources += files(
  'ids/accounts.c',
  'ids/destinations.c',
  'ids/groups.c',
  'ids/links.c',
  'ids/logs.c',
  'ids/mailboxes.c',
  'ids/mappings.c',
  'ids/passes.c',
  'ids/rights.c',
  'ids/scripts.c',
  'ids/table.c',
)
contract_tests += files('ids/ids_contract_test.c')

# Accounts and the queue.
sources += files('accounts.c', 'queue.c', 'values.c', 'values_sqlite.c')
sources += with_cassandra ? files('values_cassandra.c') : files('values_absent.c')
contract_tests += files('values_contract_test.c')

# Mailboxes and messages.
sources += files(
  'catalogs.c',
  'james_limits.c',
  'james_scripts.c',
  'james_vacations.c',
  'previews.c',
  'private_metadata.c',
  'special_uses.c',
  'walk.c',
)
contract_tests += files('mail_contract_test.c')

# Customers.
sources += files('customers.c', 'domain_renames.c')
