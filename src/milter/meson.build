# SPDX-License-Identifier: Apache-2.0

sources = files(
  'address.c',
  'changes.c',
  'client.c',
  'dialog.c',
  'packet.c',
  'peer_name.c',
  'training.c',
)
fuzzers = files('fuzz_milter.c')
