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
