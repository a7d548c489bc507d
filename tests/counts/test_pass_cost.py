# SPDX-License-Identifier: Apache-2.0
"""The work of a pass of `store migrate` depends on what changed, and not on the size of the store (docs/internals/costs.md)."""

import contextlib
import pathlib
import struct

import pytest

from support import preload
from support.account import Account
from support.store_migration import ALICE, DOMAIN, PASSWORD, imap, letter, migrate, store

STORE_WORK = pathlib.Path(__file__).with_name("store_work.c")
NAMES = ("statements", "rows", "steps", "commits", "bytes")


class Meter:
    """Counts the work of the processes that are started with its prefix."""

    def __init__(self, directory):
        self.path = directory / "work"
        self.path.write_bytes(bytes(8 * len(NAMES)))
        self.prefix = preload.prefix(STORE_WORK, directory, STORE_WORK=self.path)

    def read(self):
        return struct.unpack(f"{len(NAMES)}Q", self.path.read_bytes())


def measure(source, target, meters):
    """Runs a pass. Returns its result, and the work of each side."""

    def requests():
        return sum(event["operation"] == "store read" for event in source.events("admin"))

    earlier, before = requests(), [meter.read() for meter in meters]
    result = migrate(source, target)
    work = {"requests": requests() - earlier}
    for side, meter, start in zip(("source", "target"), meters, before, strict=True):
        work |= {f"{side} {name}": now - then for name, now, then in zip(NAMES, meter.read(), start, strict=True)}
    return result, work


@pytest.mark.parametrize("count", [10_000, pytest.param(100_000, marks=pytest.mark.long)])
def test_a_pass_costs_what_changed(count):
    with contextlib.ExitStack() as stack:
        source, target = store(stack, {"vault": {"days": 0}}), store(stack)
        source.domain_add(DOMAIN)
        source.user_add(ALICE, PASSWORD)
        mbox = source.directory / "mail.mbox"
        mbox.write_text("".join(f"From a@example.net Thu Jan  1 00:00:00 2015\nSubject: {n}\n\ntext\n\n" for n in range(count)))
        source.cli("import", ALICE, mbox, timeout=1200)
        meters = [Meter(source.directory), Meter(target.directory)]
        source.prefix = meters[0].prefix
        source.start()
        source.prefix = meters[1].prefix  # for the command, which opens the target

        result, first = measure(source, target, meters)
        assert result["copied"] == count
        _, idle = measure(source, target, meters)
        Account(source, ALICE, PASSWORD).deliver(letter("new"))
        with imap(source) as client:
            client.select(b"INBOX")
            client.command(b"STORE 5 +FLAGS (\\Seen)")
            client.command(b"STORE 9 +FLAGS (\\Deleted)")
            client.command(b"EXPUNGE")
        result, busy = measure(source, target, meters)
        print(f"\n{count} messages\nfirst {first}\nidle {idle}\nbusy {busy}")

        assert (result["copied"], result["updated"], result["removed"]) == (1, 1, 1)
        assert (idle["requests"], busy["requests"]) == (2, 4)  # one is for the command's own audit record
        assert first["source bytes"] > first["source rows"] > count
        assert busy["target commits"] <= idle["target commits"] + 4
        for side in ("source", "target"):
            assert busy[f"{side} rows"] < count / 10
            assert busy[f"{side} steps"] < 3 * count  # a listing takes more than ten for each message
        assert busy["source bytes"] < 4000
