# SPDX-License-Identifier: Apache-2.0
"""The work of `posthouse check`, in steps of SQLite's virtual machine, grows no faster than the store."""

import pathlib
import re

from support import preload
from support.damage import change
from support.posthouse import Server

USER = "alice@example.org"
VM_STEPS = pathlib.Path(__file__).with_name("vm_steps.c")


def steps_per_message(count):
    """Returns the cost of checking a healthy store, and of repairing one that lost 2% of its content rows."""
    store = Server()
    try:
        store.domain_add("example.org")
        store.user_add(USER, "correct-horse-battery")
        mbox = store.directory / "mail.mbox"
        mbox.write_text("".join(f"From a@example.net Thu Jan  1 00:00:00 2015\nSubject: {n}\n\ntext\n\n" for n in range(count)))
        store.cli("import", USER, mbox, timeout=300)
        store.prefix = preload.prefix(VM_STEPS, store.directory)
        healthy = store.cli("check", timeout=300).stderr
        assert b" %d messages" % count in healthy
        change(store, "DELETE FROM blobs WHERE id IN (SELECT id FROM blobs LIMIT (SELECT count(*) / 50 FROM blobs))",
               "UPDATE blobs SET refs = 2 WHERE id = (SELECT max(id) FROM blobs)")
        repaired = store.cli("check", "--repair", timeout=300).stderr
        return [int(re.search(rb"vm-steps (\d+)", output)[1]) / count for output in (healthy, repaired)]
    finally:
        store.close()


def test_check_and_repair_are_linear():
    for small, large in zip(steps_per_message(500), steps_per_message(5000), strict=True):
        assert 100 < large < 1.05 * small
