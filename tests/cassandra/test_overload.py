# SPDX-License-Identifier: Apache-2.0
"""The founding load test in small, through a relay that passes fewer requests than are offered. Judged by counts."""

import concurrent.futures
import contextlib
import smtplib
import threading

import pytest
from one_node import DATACENTER, DOMAIN

from support import cql_relay
from support.account import Account
from support.metrics import metrics_of
from support.posthouse import Server

MAIL = b"Subject: one\r\n\r\nbody\r\n"
USERS, MESSAGES = 20, 30
TIMEOUT_MS = 4000


@pytest.mark.parametrize("profile", ["lwt-free", "deferred"])
def test_a_slow_cluster_refuses_nothing_and_repeats_nothing(kept_keyspaces, node, session, profile):
    """The deletions alone take the relay more than twice the request timeout."""
    with kept_keyspaces.maker() as make, contextlib.closing(cql_relay.CqlRelay(node, session, DATACENTER)) as relay:
        settings = make(profile=profile, serves_jmap=False) | {"auth": {"hash_queue": 1000}}
        settings["cassandra"] |= {"contact_points": [f"{relay.address}:{relay.port}"], "request_timeout_ms": TIMEOUT_MS}
        listeners = [{"protocol": name, "address": "127.0.0.1:0", "tls": tls} for name, tls in (("lmtp", "none"), ("pop3", "starttls"))]
        with Server(settings, listeners=listeners) as server, concurrent.futures.ThreadPoolExecutor(USERS + 1) as pool:
            server.domain_add(DOMAIN)
            receiver, *accounts = [Account(server, f"busy{number}@{DOMAIN}", "correct-horse-battery") for number in range(USERS + 1)]
            for account in (receiver, *accounts):
                server.user_add(account.user, account.password)
            list(pool.map(lambda account: account.deliver(*[MAIL] * MESSAGES), accounts))
            ready = threading.Barrier(USERS + 1, timeout=30)

            def empty(account):
                with account.pop3() as client:
                    client.sock.settimeout(240)
                    for number in range(MESSAGES):
                        client.dele(number + 1)
                    ready.wait()

            relay.per_second, before = 250, relay.passed
            deletions = [pool.submit(empty, account) for account in accounts]
            with contextlib.suppress(threading.BrokenBarrierError):  # the results below name the cause
                ready.wait()
            delivered = 0
            with smtplib.LMTP(*server.address("lmtp", "none"), timeout=120) as client:
                while not all(deletion.done() for deletion in deletions):
                    client.sendmail("sender@example.net", [receiver.user], MAIL)
                    delivered += 1
            for deletion in deletions:
                deletion.result()
            passed, relay.per_second = relay.passed - before, None
            assert [account.count() for account in (receiver, *accounts)] == [delivered] + [0] * USERS
            # In one queue with the deletions, a delivery would wait for thousands of requests.
            assert delivered >= 10
            assert passed <= 4.5 * USERS * MESSAGES + 3 * delivered + 15 * USERS
            assert metrics_of(server).get("posthouse_cassandra_refused_total") == 0
