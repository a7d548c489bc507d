# SPDX-License-Identifier: Apache-2.0

sources = files(
  'canonical.c',
  'key.c',
  'keys.c',
  'record.c',
  'signature.c',
  'signer.c',
)
needs = [openssl, idn2]
unit_tests = files('canonical_test.c')
contract_tests = files('signer_contract_test.c')
fuzzers = files('fuzz_dkim_canonical.c', 'fuzz_dkim_signature.c')
