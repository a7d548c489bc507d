# SPDX-License-Identifier: Apache-2.0

# The client side of tools/run-bench. It knows nothing of the server but its protocols, so that it can load others too.
executable('posthouse-load', files('corpus.c', 'html.c', 'imap.c', 'load.c', 'mail.c', 'message.c', 'peer.c'),
  dependencies: [threads, openssl], build_by_default: true)
# The clients of the working day, and the sink for the mail that they send.
executable('posthouse-day',
  files('corpus.c', 'day.c', 'day_imap.c', 'day_mail.c', 'day_pop3.c', 'day_smtp.c', 'html.c', 'mail.c', 'message.c', 'peer.c'),
  dependencies: [threads, openssl, meson.get_compiler('c').find_library('m')], build_by_default: true)
# The floor of the working day: a server that does only the unavoidable work.
executable('posthouse-floor',
  files('corpus.c', 'day_mail.c', 'floor.c', 'floor_read.c', 'floor_smtp.c', 'html.c', 'mail.c', 'message.c', 'peer.c'),
  dependencies: [threads, openssl], build_by_default: true)
# What the kernel takes for a load, whatever server is at the other end.
executable('posthouse-nothing', files('nothing.c'), dependencies: [threads], build_by_default: true)
# The limit for the headline benchmark: it only copies and syncs messages.
executable('posthouse-copy', files('copy.c'), dependencies: [openssl], build_by_default: true)
executable('posthouse-steady', files('ciphertext.c', 'message.c', 'peer.c', 'steady.c'), dependencies: [threads, openssl],
  build_by_default: true)

# The store alone: how many deliveries a second a disk takes, and what each writes.
executable('store-bench', files('store_bench.c'), dependencies: below, link_depends: link_needs, build_by_default: true)

# Preloaded by serial_time.py: how long each mutex is held.
shared_module('posthouse-locks', files('locks.c'), name_prefix: '', dependencies: [threads], build_by_default: true)
