# SPDX-License-Identifier: Apache-2.0
"""Submits outbound mail under faults, and checks it against what a relay received and what the sender got back.

  Every acknowledged recipient is delivered or bounced, as the relay decided, and every delivery is intact.
  A delivery is repeated only after a crash, and only if it was the last one on its connection.
  A bounce is repeated at most once for each crash.
  A local recipient of an acknowledged message has it exactly once.

The relay is not smtp-sink, because it must decide by recipient and note each delivery's connection and place in the crash model.
"""

import collections
import dataclasses
import itertools
import json
import random
import re
import smtplib
import socketserver
import threading

from support.account import Account
from support.ledger import token_of
from support.process import until

SENDER, COLLEAGUE, PASSWORD = "alice@example.org", "carol@example.org", "correct-horse-battery"
FINAL_RECIPIENT = re.compile(rb"^Final-Recipient: *rfc822; *(\S+)\r$", re.MULTILINE | re.IGNORECASE)


@dataclasses.dataclass
class Delivery:
    recipients: list[str]
    data: bytes
    connection: int
    crashes: int  # before its connection was opened
    mark: int


class RelaySession(socketserver.StreamRequestHandler):
    """Refuses recipients named no-*, defers those named later-* once, and accepts all others."""

    disable_nagle_algorithm = True

    def handle(self):
        try:
            self.converse(next(self.server.connections), self.server.crashes)
        except ConnectionError:
            pass  # the client was killed

    def converse(self, connection, crashes):
        recipients = []
        self.wfile.write(b"220 relay.example.net ESMTP\r\n")
        for line in self.rfile:
            verb, reply = line[:4].upper(), b"250 2.0.0 Ok"
            if not line.endswith(b"\n"):
                return
            if verb == b"EHLO":
                reply = b"250-relay.example.net\r\n250-PIPELINING\r\n250 8BITMIME"
            elif verb in (b"MAIL", b"RSET"):
                recipients = []
            elif verb == b"RCPT":
                reply = self.decide(re.search(r"<(.*)>", line.decode())[1], recipients)
            elif verb == b"DATA" and not recipients:
                reply = b"554 5.5.1 No valid recipients"
            elif verb == b"DATA":
                self.wfile.write(b"354 Go ahead\r\n")
                if (data := self.read_data()) is None:
                    return
                self.server.deliveries.append(Delivery(recipients, data, connection, crashes, self.server.mark()))
            elif verb == b"QUIT":
                reply = b"221 2.0.0 Bye"
            self.wfile.write(reply + b"\r\n")

    def decide(self, address, accepted):
        if address.startswith("no-"):
            return b"550 5.1.1 No such user"
        if address.startswith("later-") and address not in self.server.deferred:
            self.server.deferred.add(address)
            return b"450 4.2.1 Try again later"
        accepted.append(address)
        return b"250 2.1.5 Ok"

    def read_data(self):
        lines = []
        for line in self.rfile:
            if line == b".\r\n":
                return b"".join(lines)
            lines.append(line.removeprefix(b"."))
        return None


class Relay(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128

    def __init__(self):
        super().__init__(("127.0.0.1", 0), RelaySession)
        self.connections = itertools.count()
        self.crashes = 0
        self.mark = lambda: 0  # the present place in the crash model's own order
        self.deferred = set()
        self.deliveries = []
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    @property
    def settings(self):
        host, port = self.server_address
        route = {"mode": "relay", "relay_host": f"{host}:{port}", "relay_tls": "none"}
        return {"outbound": route | {"retry_seconds": 1, "retry_max_seconds": 1}}

    def close(self):
        self.shutdown()
        self.server_close()


@dataclasses.dataclass
class Submission:
    recipients: list[str]
    body: bytes
    acknowledged_at: int | None = None


def queued(server):
    return json.loads(server.cli("--json", "queue", "list", timeout=600).stdout)


def wait_until_sent(server, seconds=120):
    until(lambda: queued(server) == [], seconds)


class OutboundLedger:
    def __init__(self, server, relay):
        self.server, self.relay = server, relay
        self.numbers = itertools.count()
        self.submissions = {}  # by token
        for user in (SENDER, COLLEAGUE):
            server.user_add(user, PASSWORD)

    def acknowledged(self):
        return sum(one.acknowledged_at is not None for one in list(self.submissions.values()))

    def load(self, count, interrupt=lambda: None):
        """Submits mail on four connections until COUNT more messages are acknowledged, and calls INTERRUPT before the load ends."""
        stop, goal = threading.Event(), self.acknowledged() + count
        address = self.server.address("submission")
        threads = [threading.Thread(target=self.submit_until, args=(stop, address), daemon=True) for _ in range(4)]
        for thread in threads:
            thread.start()
        try:
            until(lambda: self.acknowledged() >= goal, 120)
            interrupt()
        finally:
            stop.set()
        for thread in threads:
            thread.join(120)
            assert not thread.is_alive()

    def submit_until(self, stop, address):
        try:
            with smtplib.SMTP(*address, local_hostname="client.example.org", timeout=60) as client:
                client.login(SENDER, PASSWORD)
                while not stop.wait(0.002):
                    self.submit(client)
        except OSError:
            pass  # the server was stopped; load() fails if too little was acknowledged

    def submit(self, client):
        number = next(self.numbers)
        chance = random.Random(number)
        kinds = chance.choices(["ok", "later", "no"], [8, 1, 1], k=chance.choice([1, 1, 1, 3]))
        recipients = [f"{kind}-{number}-{at}@example.net" for at, kind in enumerate(kinds)] + [COLLEAGUE] * (number % 4 == 0)
        lines = chance.choice([1, 30, 30, 300, 2000])
        body = b"".join(b"." + chance.randbytes(32).hex().encode() + b"\r\n" for _ in range(lines))
        submission = self.submissions[str(number)] = Submission(recipients, body)
        header = f"From: {SENDER}\r\nSubject: {number}\r\nX-Token: {number}\r\n\r\n".encode()
        if client.sendmail(SENDER, recipients, header + body) == {}:
            submission.acknowledged_at = self.relay.mark()

    def check(self, server, deliveries, crashes, until_mark=None):
        """Checks SERVER, whose queue is empty, and returns the number of recipients. Ignores acknowledgements after UNTIL_MARK."""
        delivered = self.check_deliveries(deliveries)
        reports = Account(server, SENDER, PASSWORD).fetch()
        bounced = collections.Counter(address.decode() for report in reports for address in FINAL_RECIPIENT.findall(report))
        local = collections.Counter(map(token_of, Account(server, COLLEAGUE, PASSWORD).fetch()))
        assert all(address.startswith("no-") for address in bounced), f"mail that the relay accepts was bounced: {bounced}"
        assert max(bounced.values(), default=0) <= 1 + crashes, f"a bounce was repeated: {bounced.most_common(1)}"
        assert max(local.values(), default=0) <= 1, f"a local copy was repeated: {local.most_common(1)}"
        checked = 0
        for token, submission in self.submissions.items():
            if submission.acknowledged_at is None or (until_mark is not None and submission.acknowledged_at > until_mark):
                continue
            for address in submission.recipients:
                has_ended = token in local if address == COLLEAGUE else address in delivered or address in bounced
                assert has_ended, f"message {token} to {address} was acknowledged, but neither delivered nor bounced"
                checked += 1
        return checked

    def check_deliveries(self, deliveries):
        last_on = {delivery.connection: delivery for delivery in deliveries}
        delivered = {}
        for delivery in sorted(deliveries, key=lambda one: one.crashes):
            submission = self.submissions[token_of(delivery.data)]
            assert delivery.data.split(b"\r\n\r\n", 1)[1] == submission.body, f"the mail to {delivery.recipients} is damaged"
            for address in delivery.recipients:
                assert address in submission.recipients
                if earlier := delivered.get(address):
                    assert earlier.crashes < delivery.crashes, f"{address} got a duplicate without a failure"
                    assert earlier is last_on[earlier.connection], f"{address} got a duplicate of a delivery that should have been recorded"
                delivered[address] = delivery
        return delivered
