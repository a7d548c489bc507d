# SPDX-License-Identifier: Apache-2.0

sources = files(
  'admin_token.c',
  'allotment.c',
  'annotation.c',
  'acl.c',
  'catch_up.c',
  'counter.c',
  'domain.c',
  'expunged.c',
  'imap_uid.c',
  'import_state.c',
  'index_entries.c',
  'james_list.c',
  'list_floor.c',
  'mailbox_index.c',
  'mailbox_path.c',
  'mailbox_status.c',
  'maildrop_node.c',
  'mapping.c',
  'message.c',
  'message_ahead.c',
  'message_counts.c',
  'message_state.c',
  'message_id.c',
  'message_listing.c',
  'metadata_walk.c',
  'message_view.c',
  'old_keys.c',
  'page.c',
  'pop3_floor.c',
  'pop3_listing.c',
  'pop3_metadata.c',
  'quota_limit.c',
  'secret.c',
  'subscription.c',
  'task_progress.c',
  'task_row.c',
  'usage.c',
  'user.c',
  'walk.c',
)
needs = [zstd]
unit_tests = files('pop3_listing_test.c')
contract_tests = files('account_test.c')
test_support = files('store_fixture.c')
fuzzers = files('fuzz_index_entries.c')
