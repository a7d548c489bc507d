# SPDX-License-Identifier: Apache-2.0

sources = files(
  'canonical.c',
  'key.c',
  'keys.c',
  'public_key.c',
  'record.c',
  'signature.c',
  'signature_field.c',
  'signed_content.c',
  'signer.c',
  'tags.c',
  'verifier.c',
)
needs = [openssl, idn2]
unit_tests = files(
  'canonical_test.c',
  'verifier_test.c',
)
contract_tests = files('signer_contract_test.c')
fuzzers = files(
  'fuzz_dkim_canonical.c',
  'fuzz_dkim_signature.c',
  'fuzz_dkim_verifier.c',
)
