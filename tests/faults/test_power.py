# SPDX-License-Identifier: Apache-2.0
"""The power goes: whatever of the unsynced writes is on the disk, in whatever order, nothing acknowledged is lost,
nothing is doubled or half, and no deleted mail is back. See support/disk.py for the model.

POWER_CUTS sets how many disks are looked at."""

import contextlib
import dataclasses
import os
import poplib
import random
import shutil
import threading
import time

import pytest

from support import disk, posthouse
from support.account import Account
from support.encryption import Key, use_key, with_key
from support.imap import Refused
from support.ledger import Ledger

POWER_CUTS = int(os.environ.get("POWER_CUTS", "20"))
LOAD_SECONDS = 4


class WatchedServer(posthouse.Server):
    """A server whose changes to its data directory are written down."""

    def start(self):
        self.journal = self.directory / "journal"
        library = disk.build_library(self.directory)
        names = {"LD_PRELOAD": str(library), "DISK_ROOT": str(self.data_dir), "DISK_JOURNAL": str(self.journal)}
        os.environ.update(names)
        try:
            return super().start()
        finally:
            for name in names:
                del os.environ[name]

    def lose_power(self, written, end, chance):
        """Replaces the data directory with one that a power cut at `end` of the journal may have left."""
        shutil.rmtree(self.data_dir)
        self.data_dir.mkdir(mode=0o700)
        written.state(end, chance, self.data_dir)
        # The journal does not cover this file, so it describes a later state of the store.
        self.config_path.with_suffix(".yaml.store-id").unlink(missing_ok=True)


@dataclasses.dataclass
class Run:
    """A server that ran under load and was killed, and what it did."""

    server: WatchedServer
    ledger: Ledger
    prepared: int  # size of the journal when the load began

    def look_at_disks(self, written, cuts):
        """Starts the server on `cuts` disks that the power may have left."""
        ends = [record.end for record in written.records if record.end > self.prepared]
        assert len(ends) > 500, f"only {len(ends)} changes were made: the load did not run"
        judged = 0
        for number in range(cuts):
            end = random.Random(number).choice(ends)
            self.look_at_disk(written, number, end)
            judged += sum(copy.acknowledged_at is not None and copy.acknowledged_at <= end
                          for copy in self.ledger.copies.values())
        assert judged > cuts, "nothing had been acknowledged before the cuts"

    def look_at_disk(self, written, number, end):
        self.server.lose_power(written, end, random.Random(number))
        try:
            posthouse.Server.start(self.server)
            self.ledger.check(until=end, settle=False)
        except BaseException:
            print(f"cut {number}, at octet {end} of the journal")
            raise
        finally:
            if self.server.process is not None:
                self.server.kill9()


@contextlib.contextmanager
def loaded(**store):
    # Without a vault, deletions lead to compaction.
    server = WatchedServer(settings={"store": {"segment_bytes": 1 << 20} | store, "vault": {"days": 0}})
    stop = threading.Event()
    try:
        server.start()
        server.domain_add("example.org")
        accounts = [Account(server, f"user{number}@example.org", "correct-horse-battery") for number in range(3)]
        for account in accounts:
            server.user_add(account.user, account.password)
        prepared = disk.size(server.journal)
        ledger = Ledger(accounts, "power", mark=lambda: disk.size(server.journal), imap_accounts=2)
        threads = ledger.run(stop)
        time.sleep(LOAD_SECONDS)
        stop.set()
        for thread in threads:
            thread.join(60)
        server.kill9()
        yield Run(server, ledger, prepared)
    finally:
        stop.set()
        server.close()


@pytest.fixture(scope="module")
def run():
    with loaded() as one:
        yield one


def test_nothing_acknowledged_is_lost_with_the_power(run):
    run.look_at_disks(disk.Disk(run.server.journal), POWER_CUTS)


@pytest.mark.extended
def test_an_encrypted_store_loses_nothing_with_the_power(tmp_path):
    with loaded(encryption_key_file=str(Key(tmp_path / "store.key").path)) as run:
        run.look_at_disks(disk.Disk(run.server.journal), max(5, POWER_CUTS // 4))


@pytest.mark.extended
def test_the_old_key_works_throughout_a_rotation_and_the_new_one_after_it(tmp_path):
    old, new = Key(tmp_path / "old.key"), Key(tmp_path / "new.key")
    with WatchedServer(settings=with_key(old)) as server:
        server.domain_add("example.org")
        begun = disk.size(server.journal)
        server.cli("key", "rotate", new.path)
        done = disk.size(server.journal)
        server.kill9()
        written = disk.Disk(server.journal)
        cuts = [(record.end, old) for record in written.records if begun < record.end <= done]
        assert cuts
        for number, (end, key) in enumerate([*cuts, *[(done, new)] * 5]):
            server.lose_power(written, end, random.Random(number))
            use_key(server, key)
            assert server.cli("domain", "list").stdout == b"example.org\n"


@pytest.mark.parametrize("path_end", [".seg", "-wal"])
def test_a_sync_that_is_left_out_would_be_seen(run, path_end):
    written = disk.Disk(run.server.journal, forgotten=path_end)
    with pytest.raises((AssertionError, poplib.error_proto, Refused, OSError)):
        run.look_at_disks(written, 40)
