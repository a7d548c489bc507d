# SPDX-License-Identifier: Apache-2.0
"""Kills, power loss and a full disk during an erasure: no mail is lost, and the next erasure finishes the work."""

import contextlib
import fcntl
import os
import random
import subprocess
import threading

import pytest
from test_power import WatchedServer

from support import disk, markers
from support.account import Account
from support.erasure import DOMAIN, PASSWORD, SETTINGS, Site, erase, places
from support.ledger import Ledger
from support.posthouse import Server
from support.process import until
from support.small_disk import SmallDisk

pytestmark = pytest.mark.extended

IS_LONG = "POSTHOUSE_TEST_LONG" in os.environ
KILLS = 30 if IS_LONG else 3  # not from the environment: each round reads all mail so far
POWER_CUTS = int(os.environ.get("POWER_CUTS", "150" if IS_LONG else "8"))
SMALL_SEGMENTS = {**SETTINGS, "store": {**SETTINGS["store"], "segment_bytes": 1 << 20}}


def add_ledger(server, seed, **options):
    accounts = [Account(server, f"user{number}@{DOMAIN}", PASSWORD) for number in range(3)]
    for account in accounts:
        server.user_add(account.user, account.password)
    return Ledger(accounts, seed, imap_accounts=1, **options)


@contextlib.contextmanager
def load(ledger):
    stop = threading.Event()
    threads = ledger.run(stop, deliverers=2, readers=1)
    try:
        yield
    finally:
        stop.set()
        for thread in threads:
            thread.join(60)


def is_erasing(server):
    """An erasure holds a lock on the data directory."""
    descriptor = os.open(server.data_dir, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    finally:
        os.close(descriptor)
    return False


def finish(site):
    site.server.cli("check", "--full")
    site.cy.assert_holds(*site.kept_mail)
    site.server.stop()
    erase(site.server)
    site.assert_erased(site.server.data_dir)


@pytest.mark.unencrypted
def test_a_kill_during_an_erasure_loses_nothing():
    # Without the vault, the load's deletions give every erasure work.
    with Server({**SMALL_SEGMENTS, "vault": {"days": 0}}) as server:
        site = Site(server)
        ledger = add_ledger(server, "erase-kill")
        site.purge()
        site.assert_found(markers.in_directory(server.data_dir, site.doomed))
        chance = random.Random(1)
        interrupted = 0
        for _ in range(KILLS):
            with load(ledger):
                until(lambda wanted=ledger.number + 20: ledger.number > wanted)
                command = [server.binary, "--config", server.config_path, "erase"]
                with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as erasure:
                    until(lambda: is_erasing(server) or erasure.poll() is not None)
                    kill_at = ledger.number + chance.randrange(40)
                    until(lambda wanted=kill_at: ledger.number >= wanted)
                    server.kill9()
                    interrupted += erasure.wait(60) != 0
            server.start()
            ledger.check()
        assert interrupted > 0 and ledger.acknowledged() > 0
        finish(site)


@pytest.mark.unencrypted
def test_a_power_loss_during_an_erasure_loses_nothing():
    with WatchedServer(SMALL_SEGMENTS) as server:
        site = Site(server)
        ledger = add_ledger(server, "erase-power", mark=lambda: disk.size(server.journal))
        site.purge()
        begun = disk.size(server.journal)
        with load(ledger):
            until(lambda: ledger.number > 10)
            stop_load_at = ledger.number + 30
            erasure = threading.Thread(target=erase, args=(server,))
            erasure.start()
            until(lambda: ledger.number > stop_load_at)
        erasure.join()
        assert server.events("erased")
        ended = disk.size(server.journal)
        server.kill9()
        written = disk.Disk(server.journal)
        paths = {record.file: record.data.decode() for record in written.records if record.kind == disk.OPEN}
        during = [record for record in written.records if begun < record.end <= ended]
        zeros = [record.end for record in during
                 if record.kind == disk.WRITE and paths[record.file].endswith("posthouse.db") and not any(record.data)]  # fmt: skip
        removals = [record.end for record in during if record.kind in (disk.UNLINK, disk.TRUNCATE)]
        assert zeros and removals
        moments = [[ended], zeros, removals, [record.end for record in during]]
        for number in range(POWER_CUTS):
            chance = random.Random(number)
            end = chance.choice(moments[0 if number == 0 else 1 + number % 3])
            server.lose_power(written, end, chance)
            if end == ended:
                site.assert_erased(server.data_dir)
            Server.start(server)
            ledger.check(until=end, settle=False)
            finish(site)


@pytest.mark.parametrize("reserve_bytes", [4 << 20, 1 << 20])
@pytest.mark.unencrypted
def test_a_full_disk_is_erased_with_the_reserve_or_says_why_not(reserve_bytes):
    store = {**markers.UNCOMPRESSED, "reserve_bytes": reserve_bytes, "compact_percent": 1}
    with contextlib.ExitStack() as stack:
        server = Server({**SETTINGS, "store": store})
        stack.callback(server.remove)
        small = stack.enter_context(contextlib.closing(SmallDisk(server.data_dir, 64 << 20)))
        server.prefix = small.prefix
        stack.enter_context(server)
        site = Site(server, rounds=5)
        site.cy.deliver(site.kept.message(attachment_bytes=1_500_000))
        site.purge()
        server.stop()
        small.fill()
        site.assert_found(markers.in_directory(small.path, site.doomed))
        if reserve_bytes == 1 << 20:
            report = erase(server, code=65)
            assert places(report, "left") == {"segments"} and "no space to copy" in str(report)
            small.filler.unlink()
        erase(server)
        site.assert_erased(small.path)
        server.cli("check", "--full")
