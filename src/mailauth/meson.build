# SPDX-License-Identifier: Apache-2.0

sources = files(
  'canonical.c',
  'dmarc/tags.c',
  'dmarc/verdict.c',
  'dmarc/walk.c',
  'dmarc_reports.c',
  'dnsbl.c',
  'key.c',
  'keys.c',
  'lookups.c',
  'names.c',
  'public_key.c',
  'record.c',
  'report_counts.c',
  'report_destination.c',
  'report_text.c',
  'signature.c',
  'signature_field.c',
  'signed_content.c',
  'signer.c',
  'spf/check.c',
  'spf/evaluate.c',
  'spf/macro.c',
  'spf/terms.c',
  'tags.c',
  'verifier.c',
)
needs = [openssl, idn2, jansson, zlib]
unit_tests = files(
  'canonical_test.c',
  'dmarc/verdict_test.c',
  'dmarc_reports_test.c',
  'dnsbl_test.c',
  'spf/check_test.c',
  'verifier_test.c',
)
contract_tests = files('signer_contract_test.c')
fuzzers = files(
  'fuzz_dkim_canonical.c',
  'fuzz_dkim_signature.c',
  'fuzz_dkim_verifier.c',
  'fuzz_dmarc.c',
  'fuzz_dnsbl.c',
  'fuzz_report_address.c',
  'fuzz_spf.c',
)
