# SPDX-License-Identifier: Apache-2.0

sources = files(
  'act.c',
  'content.c',
  'heap.c',
  'item.c',
  'list.c',
  'queue.c',
  'record.c',
  'schedule.c',
  'sqlite_journal.c',
  'writer.c',
)
