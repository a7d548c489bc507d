# SPDX-License-Identifier: Apache-2.0
"""SIGKILL in the middle of mixed load, again and again on one store: clients and store must agree after each.

KILLS sets how often."""

import os
import random
import threading
import time

import pytest

from support.encryption import Key
from support.ledger import Ledger

KILLS = int(os.environ.get("KILLS", "12"))
ROUNDS_PER_LEDGER = 12  # each check reads all mail of a ledger's accounts, so one ledger for all rounds takes quadratic time


@pytest.mark.parametrize(("is_encrypted", "kills"), [(False, KILLS), (True, max(3, KILLS // 4))], ids=["plain", "encrypted"])
def test_nothing_acknowledged_is_lost_by_a_kill(make_server, make_account, tmp_path, is_encrypted, kills):
    key_file = {"encryption_key_file": str(Key(tmp_path / "store.key").path)} if is_encrypted else {}
    # Small segments, so that rolling and compaction are hit too.
    # Without a vault, deletions lead to compaction.
    server = make_server(settings={"store": {"segment_bytes": 1 << 20} | key_file, "vault": {"days": 0}})
    chance = random.Random(1)
    ledgers = []
    judged = 0
    for round_number in range(kills):
        if round_number % ROUNDS_PER_LEDGER == 0:
            ledgers.append(Ledger([make_account(on=server) for _ in range(4)], f"kill{len(ledgers)}", imap_accounts=2))
        ledger = ledgers[-1]
        stop = threading.Event()
        threads = ledger.run(stop)
        time.sleep(chance.uniform(0.05, 1.2))
        server.kill9()
        stop.set()
        for thread in threads:
            thread.join(60)
            assert not thread.is_alive()
        judged += ledger.acknowledged()
        server.start()
        ledger.check()
        result = server.cli("--json", "status")
        assert result.returncode == 0, f"round {round_number}"
    for ledger in ledgers[:-1]:
        ledger.check()
    assert judged > 20 * kills, f"only {judged} acknowledged copies were judged: the load did not run"
