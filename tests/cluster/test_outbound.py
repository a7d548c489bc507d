# SPDX-License-Identifier: Apache-2.0
"""The outbound queue in two datacenters, while a server is killed and the link is cut. outbound_checker.py judges the result.

Each message has a recipient whom smtp-sink accepts and one whom it refuses. The sender is remote, so bounces reach the sink too."""

import collections
import contextlib
import json
import smtplib
import time
from concurrent.futures import ThreadPoolExecutor

import outbound_checker
from cluster_server import ClusterServer
from conftest import PATIENCE, REQUEST_TIMEOUT_MS
from outbound_checker import Submission

from support.checkers import verdict
from support.cluster import OBSERVER
from support.process import until
from support.smtp_sink import Sink

SENDER, ACCEPTED, REFUSED, DEFERRED = "origin@example.com", "bob@example.net", "gone@refusing.example", "carol@deferring.example"
TAKEOVER_SECONDS = 5 * PATIENCE
WAIT_SECONDS = 180


def command(server, *words):
    return json.loads(server.cli("--json", "queue", *words).stdout)


def ids_at(server):
    return {message["id"] for message in command(server, "list")}


def wait(condition):
    return until(lambda: condition() or time.sleep(0.2), WAIT_SECONDS)


class Run:
    def __init__(self, cluster, keyspace, stack):
        self.cluster, self.keyspace, self.stack = cluster, keyspace, stack
        self.submissions = []
        self.accepting, self.refusing, self.deferring = (
            stack.enter_context(contextlib.closing(Sink(*options, host="0.0.0.0")))  # in the test's own network namespace
            for options in [(), ("-f", "RCPT"), ("-r", "RCPT")])  # fmt: skip

    def server(self, datacenter, index):
        server = ClusterServer(self.cluster, datacenter, index, self.keyspace, request_timeout_ms=REQUEST_TIMEOUT_MS)

        def relay(sink):
            return {"relay_host": f"{server.place.network}.{OBSERVER}:{sink.port}", "relay_tls": "none"}

        routes = [{"recipient_domain": address.split("@")[1], **relay(sink)}
                  for address, sink in [(REFUSED, self.refusing), (DEFERRED, self.deferring)]]  # fmt: skip
        server.config["hostname"] = f"{server.name}.example.org"
        server.config["outbound"] = {"mode": "relay", **relay(self.accepting), "routes": routes, "relay_networks": ["10.77.0.0/16"],
                                     "takeover_seconds": TAKEOVER_SECONDS, "retry_seconds": 1, "retry_max_seconds": 2}  # fmt: skip
        server.write_config()
        return self.stack.enter_context(server)

    def submit(self, server, token, recipients):
        submission = Submission(token, recipients)
        self.submissions.append(submission)
        try:
            with smtplib.SMTP(*server.address("smtp"), local_hostname="client.example.org", timeout=60) as client:
                client.sendmail(SENDER, recipients, f"From: {SENDER}\r\nSubject: {token}\r\n\r\nHello.\r\n")
                submission.is_acknowledged = True
        except OSError:  # includes SMTP errors
            submission.had_failure = not submission.is_acknowledged
        return submission

    def send(self, server, name, count, recipients=(ACCEPTED, REFUSED)):
        """Submits until COUNT messages are acknowledged. A slow machine may cause temporary errors."""
        sent = []
        numbers = iter(range(1_000_000))
        while len(sent) < count:
            sent.append(until(lambda: (one := self.submit(server, f"{name}-{next(numbers)}", list(recipients))).is_acknowledged and one))
        return sent

    def outcomes(self):
        return outbound_checker.count_outcomes(self.accepting.messages() + self.deferring.messages())

    def is_complete(self, submissions):
        outcomes = self.outcomes()
        return all(outcomes[one.token, recipient] for one in submissions if one.is_acknowledged for recipient in one.recipients)


def kill_under_load(run, victim, heir):
    backlog = run.send(victim, "backlog", 5, [DEFERRED])
    begun = len(run.submissions)

    def load(client):
        for number in range(1_000_000):
            if not run.submit(victim, f"load-{client}-{number}", [ACCEPTED, REFUSED]).is_acknowledged and victim.process is None:
                return

    with ThreadPoolExecutor() as pool:
        clients = [pool.submit(load, client) for client in range(3)]
        try:
            until(lambda: sum(one.is_acknowledged for one in run.submissions[begun:]) >= 30, WAIT_SECONDS)
        finally:
            victim.kill9()
        for client in clients:
            client.result()
    for submission in run.submissions[begun:]:
        submission.had_failure = True
    wait(lambda: any(event["server"].startswith(victim.name) for event in heir.events("queue-takeover")))
    run.deferring.start()
    wait(lambda: run.is_complete(backlog) and not command(heir, "list"))


def lose_a_datacenter(run, lost, heir):
    wait(lambda: not ids_at(lost))
    run.deferring.start("-r", "RCPT")
    replicated = run.send(lost, "replicated", 5, [DEFERRED])
    replicated_ids = ids_at(lost)
    assert len(replicated_ids) >= len(replicated)
    wait(lambda: ids_at(heir) >= replicated_ids)
    run.cluster.cut()
    run.send(lost, "unreplicated", 1, [DEFERRED])
    sent = run.send(heir, "cut-dc1", 5) + run.send(lost, "cut-dc2", 5)
    wait(lambda: run.is_complete(sent))
    wait(lambda: {one["address"] for message in command(lost, "list") for one in message["recipients"]} == {DEFERRED})
    lost.kill9()
    wait(lambda: {lane["state"] for lane in command(heir, "lanes") if lane["datacenter"] == "dc2"} == {"silent"})
    run.deferring.start()
    time.sleep(TAKEOVER_SECONDS / 2)  # a takeover would have begun by now
    assert [event for event in heir.events("queue-takeover") if event["datacenter"] == "dc2"] == []
    assert not any(run.outcomes()[one.token, DEFERRED] for one in replicated)
    heir.cli("queue", "takeover", "--yes", "dc2")
    wait(lambda: run.is_complete(replicated))

    # The datacenter returns. Its server sends what the other one never received, and nothing else.
    run.cluster.heal()
    run.cluster.settle()
    wait(lambda: not run.cluster.rows("SELECT host_id FROM system_views.pending_hints") and not ids_at(lost) & replicated_ids)
    lost.start()


def test_every_acknowledged_recipient_is_delivered_or_bounced(cluster, keyspace):
    paxos_writes = cluster.paxos_writes()
    with contextlib.ExitStack() as stack:
        run = Run(cluster, keyspace, stack)
        victim, heir, remote = servers = run.server("dc1", 0), run.server("dc1", 1), run.server("dc2", 0)
        sent = [one for server in servers for one in run.send(server, f"calm-{server.name}", 5)]
        wait(lambda: run.is_complete(sent) and not command(heir, "list"))
        kill_under_load(run, victim, heir)
        assert not any(event["datacenter"] == "dc1" for event in remote.events("queue-takeover"))
        lose_a_datacenter(run, remote, heir)
        wait(lambda: not command(remote, "list") and not command(heir, "list"))
        if any("event=queue-fenced" in server.log_path.read_text() for server in servers):  # the machine stalled
            for submission in run.submissions:
                submission.had_failure = True
        with verdict():
            assert outbound_checker.check(run.submissions, run.outcomes()) == []
    assert cluster.paxos_writes() == paxos_writes


def test_the_checker_finds_losses_duplicates_and_inventions():
    submissions = [Submission("lost", ["a"], True), Submission("twice", ["a"], True), Submission("killed", ["a"], True, True),
                   Submission("refused", ["a"])]  # fmt: skip
    outcomes = collections.Counter({("twice", "a"): 2, ("killed", "a"): 2, ("invented", "a"): 1})
    assert [violation.split()[0] for violation in outbound_checker.check(submissions, outcomes)] == ["lost", "twice", "invented"]
