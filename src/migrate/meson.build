# SPDX-License-Identifier: Apache-2.0

sources = files(
  'digest_count.c',
  'export.c',
  'export_remote.c',
  'files.c',
  'folder_names.c',
  'import.c',
  'import_flags.c',
  'import_store.c',
  'import_sweep.c',
  'import_wire.c',
  'message_file.c',
  'message_sink.c',
  'source.c',
  'source_eml.c',
  'source_maildir.c',
  'source_mbox.c',
  'source_remote.c',
  'source_tree.c',
  'uid_doubles.c',
  'format/courier_keywords.c',
  'format/courier_sizelist.c',
  'format/dovecot_keywords.c',
  'format/maildir_name.c',
  'format/maildir_scan.c',
  'format/mbox.c',
  'format/mbox_separator.c',
  'format/packing.c',
  'format/subscriptions_file.c',
  'format/uidl_format.c',
  'format/uidlist.c',
  'imap/remote.c',
  'imap/remote_answer.c',
  'imap/remote_listing.c',
  'imap/remote_name.c',
)
needs = [jansson, openssl, zlib, zstd]
unit_tests = files(
  'import_wire_test.c',
  'format/maildir_test.c',
  'format/mbox_test.c',
  'imap/remote_answer_test.c',
)
contract_tests = files(
  'import_store_contract_test.c',
)
fuzzers = files(
  'fuzz_import_wire.c',
  'format/fuzz_maildir.c',
  'format/fuzz_mbox.c',
  'format/fuzz_packing.c',
  'imap/fuzz_remote_answer.c',
)
