# SPDX-License-Identifier: Apache-2.0
"""The outbound queue under kills, power cuts and restarts. support/outbound_ledger.py has the rules.

KILLS and POWER_CUTS set the number of rounds."""

import contextlib
import os
import poplib
import random
import smtplib
import socket
import statistics

import pytest
from test_power import WatchedServer

from support import disk, posthouse
from support.outbound_ledger import PASSWORD, SENDER, OutboundLedger, Relay, wait_until_sent

KILLS = int(os.environ.get("KILLS", "6"))
POWER_CUTS = int(os.environ.get("POWER_CUTS", "30" if "POSTHOUSE_TEST_LONG" in os.environ else "5"))
SMALL_SEGMENTS = {"store": {"segment_bytes": 1 << 20, "compact_interval_seconds": 1}}


@pytest.fixture
def relay():
    with contextlib.closing(Relay()) as made:
        yield made


def test_orderly_restarts_duplicate_nothing(make_server, relay):
    server = make_server(settings=relay.settings | SMALL_SEGMENTS)
    ledger = OutboundLedger(server, relay)
    for _ in range(3):
        ledger.load(50, server.stop)
        server.start()
    wait_until_sent(server)
    assert ledger.check(server, relay.deliveries, crashes=0) >= 150
    server.cli("check", "--full")


def test_no_acknowledged_recipient_is_lost_by_a_kill(make_server, relay):
    server = make_server(settings=relay.settings | SMALL_SEGMENTS)
    ledger = OutboundLedger(server, relay)
    chance = random.Random(1)
    for _ in range(KILLS):
        ledger.load(chance.randint(10, 80), server.kill9)
        relay.crashes += 1
        server.start()
    wait_until_sent(server)
    assert ledger.check(server, relay.deliveries, KILLS) >= 10 * KILLS
    server.cli("check", "--full")


def test_queueing_a_message_costs_no_further_sync():
    with socket.create_server(("127.0.0.1", 0)) as silent:  # never greets, so no outcome is written
        outbound = {"mode": "relay", "relay_host": f"127.0.0.1:{silent.getsockname()[1]}", "relay_tls": "none"}
        with contextlib.closing(WatchedServer(settings={"outbound": outbound})) as server:
            server.start().domain_add("example.org")
            server.user_add(SENDER, PASSWORD)

            def count_syncs():
                return sum(record.kind == disk.SYNC_END for record in disk.Disk(server.journal).records)

            def syncs_for(client, recipients):
                before = count_syncs()
                client.sendmail(SENDER, recipients, f"From: {SENDER}\r\n\r\nHello.\r\n")
                return count_syncs() - before

            with smtplib.SMTP(*server.address("submission"), local_hostname="client.example.org", timeout=60) as client:
                client.login(SENDER, PASSWORD)
                for recipients in ([SENDER], ["bob@example.net"], [SENDER, "bob@example.net"]):
                    # The median ignores the syncs of background work.
                    assert statistics.median(syncs_for(client, recipients) for _ in range(9)) == 2, recipients
            server.kill9()


class PowerRun:
    """A server that sent mail under load, with a journal of its disk writes."""

    def __init__(self, server, relay):
        self.server, self.relay = server, relay
        server.start()
        server.domain_add("example.org")
        self.ledger = OutboundLedger(server, relay)
        relay.mark = lambda: disk.size(server.journal)
        self.ledger.load(20)
        self.loaded = relay.mark()
        self.ledger.load(200, server.kill9)

    def check_cuts(self, written, cuts):
        ends = [record.end for record in written.records if record.end > self.loaded]
        for number in range(cuts):
            self.check_cut(written, number, random.Random(number).choice(ends))

    def check_cut(self, written, number, end):
        self.server.lose_power(written, end, random.Random(number))
        self.relay.crashes += 1
        try:
            posthouse.Server.start(self.server)
            self.server.cli("check", "--full")
            wait_until_sent(self.server)
            before = [one for one in self.relay.deliveries if one.crashes == 0 and one.mark <= end]
            after = [one for one in self.relay.deliveries if one.crashes == self.relay.crashes]
            assert self.ledger.check(self.server, before + after, crashes=1, until_mark=end) >= 20
        except BaseException:
            print(f"cut {number}, at byte {end} of the journal")
            raise
        finally:
            if self.server.process is not None:
                self.server.kill9()


@pytest.fixture(scope="module")
def power_run():
    with contextlib.closing(Relay()) as relay, contextlib.closing(WatchedServer(settings=relay.settings | SMALL_SEGMENTS)) as server:
        yield PowerRun(server, relay)


def test_no_acknowledged_recipient_is_lost_by_a_power_cut(power_run):
    power_run.check_cuts(disk.Disk(power_run.server.journal), POWER_CUTS)


@pytest.mark.parametrize("path_end", [".seg", "-wal"])
def test_the_checker_notices_a_missing_sync(power_run, path_end):
    # Without its WAL the store may have lost the users too, and then the checker's POP3 login fails.
    with pytest.raises((AssertionError, poplib.error_proto, OSError)):
        power_run.check_cuts(disk.Disk(power_run.server.journal, forgotten=path_end), 20)
