# SPDX-License-Identifier: Apache-2.0
"""The load of support/ledger.py, with each protocol routed to James or to Posthouse."""

import contextlib
import random
import smtplib
import threading
import time

from support.account import Account
from support.imap import Client
from support.imap_ledger import ImapClient
from support.james import James
from support.ledger import Ledger
from support.octets import split_fields, without_trace

DEADLINE_SECONDS = 240
PAUSE_SECONDS = 0.05


def wait_until(condition, what):
    deadline = time.monotonic() + DEADLINE_SECONDS
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(PAUSE_SECONDS)


def poll_until(client, condition):
    """Sends NOOP until the condition holds."""
    wait_until(lambda: client.command(b"NOOP") and condition(), "an untagged response")


class Router:
    """A load balancer: it has the `address` of a server, and sends new connections where `servers` says."""

    def __init__(self, server):
        self.servers = dict.fromkeys(("imap", "pop3", "lmtp"), server)

    def address(self, protocol, *tls):
        return self.servers[protocol].address(protocol, *tls)


class JamesImapClient(ImapClient):
    names = ("Archive", "Drafts", "Work", "Travel")  # James creates missing parents, which the model does not expect

    def _copy(self, client, source, target, uids, is_move):
        """Never into a mailbox that has the message. When James expunges one of two such copies, it destroys the other."""
        present = {held.token for held in self.known.folders[target].messages.values()}
        if new := [uid for uid in uids if self.known.folders[source].messages[uid].token not in present]:
            super()._copy(client, source, target, new, is_move)

    def _take_from_inbox(self, client, chance, target):
        """Only on Posthouse. During its own deliveries, James sends FETCH for messages that it has not announced with EXISTS."""
        if not isinstance(self.account.server.servers["imap"], James):
            super()._take_from_inbox(client, chance, target)


class JamesLedger(Ledger):
    imap_client = JamesImapClient

    @staticmethod
    def without_trace(data):
        """James's LMTP adds only Received."""
        return split_fields(data, 1)[1] if data.startswith(b"Received:") else without_trace(data)

    def _deliver_until(self, stop, chance):
        """One connection for each message, because James's LMTP does not reset the transaction after DATA."""
        while not stop.wait(PAUSE_SECONDS):
            address = self.accounts[0].server.address("lmtp", "none")
            with contextlib.closing(smtplib.LMTP(*address, local_hostname="client.example.net", timeout=120)) as client:
                self._deliver_one(client, chance)


class Traffic:
    """Clients of all three protocols. Those of one protocol reconnect when it is routed, while the others continue."""

    def __init__(self, server, users, password, seed):
        """The last user only has an idle IMAP session, which must be notified of every delivery."""
        self.router = Router(server)
        *accounts, self.watched = [Account(self.router, user, password) for user in users]
        self.ledger = JamesLedger(accounts, seed, imap_accounts=2)
        self.chance = random.Random(seed)
        self.running = {}  # protocol -> (stop event, threads)
        self.watcher = None

    def route(self, protocol, server):
        self.close(protocol)
        self.router.servers[protocol] = server
        ledger = self.ledger
        targets = {
            "lmtp": [ledger._deliver_until] * 2, "pop3": [ledger._read_until],
            "imap": [client.work_until for client in ledger.imap_clients],
        }[protocol]  # fmt: skip
        stop = threading.Event()
        threads = [
            threading.Thread(target=ledger._work, args=(target, stop, random.Random(self.chance.random())), daemon=True)
            for target in targets
        ]
        self.running[protocol] = stop, threads
        for thread in threads:
            thread.start()
        if protocol == "imap":
            self.watcher = Client(self.router.address("imap"), self.watched.user, self.watched.password)
            self.watcher.select(b"INBOX")

    def close(self, protocol):
        """Ends the connections of one protocol after their current commands."""
        if protocol in self.running:
            stop, threads = self.running.pop(protocol)
            stop.set()
            for thread in threads:
                thread.join()
        if protocol == "imap" and self.watcher is not None:
            self.watcher.close()
            self.watcher = None

    def stop(self):
        for protocol in list(self.running):
            self.close(protocol)

    def progress(self):
        with self.ledger.lock:
            copies = list(self.ledger.copies.values())
        return {
            "lmtp": sum(copy.acknowledged_at is not None for copy in copies),
            "pop3": sum(copy.deleted_at is not None for copy in copies),
            "imap": min(len(client.steps) for client in self.ledger.imap_clients),
        }

    def await_progress(self, operations):
        """Waits until every routed protocol has done that many more operations, and the idle session has seen a delivery."""
        before = self.progress()

        def has_advanced():
            assert not self.ledger.failures, self.ledger.failures[0]
            now = self.progress()
            return all(now[protocol] >= before[protocol] + operations for protocol in self.running)

        wait_until(has_advanced, f"{operations} operations of {list(self.running)} after {before}")
        if self.watcher is not None:
            known = len(self.watcher.mailbox.messages)
            self.watched.deliver(b"Subject: watched\r\n\r\ntext\r\n")
            poll_until(self.watcher, lambda: len(self.watcher.mailbox.messages) > known)
