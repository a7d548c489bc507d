# SPDX-License-Identifier: Apache-2.0



sources = files(
  'account_state.c',
  'accounts.c',
  'address.c',
  'attributes.c',
  'authors.c',
  'change_feed.c',
  'customers.c',
  'deputies.c',
  'directory/directory.c',
  'directory/directory_account.c',
  'directory/directory_group.c',
  'directory/directory_search.c',
  'domain_settings.c',
  'domain_tenure.c',
  'guards.c',
  'holds.c',
  'identity.c',
  'last_login.c',
  'login_list.c',
  'mapping/alias_target.c',
  'mapping/groups.c',
  'mapping/james_catch_all.c',
  'mapping/james_mappings.c',
  'mapping/james_regex.c',
  'mapping/mappings.c',
  'mapping/references.c',
  'name_cache.c',
  'name_guard.c',
  'record_kinds.c',
  'records.c',
  'set_up.c',
  'state_cache.c',
  'state_rows.c',
  'subject.c',
  'subject_rows.c',
  'unclaimed.c',
  'unicode.c',
  'user_move.c',
  'user_name.c',
  'users.c',
)
needs = [sodium, idn, idn2, unistring, pcre2]
unit_tests = files(
  'address_test.c',
  'mapping/james_regex_test.c',
  'name_cache_test.c',
  'records_test.c',
)
fuzzers = files(
  'fuzz_address.c',
  'fuzz_login_list.c',
  'mapping/fuzz_james_regex.c',
)
