# SPDX-License-Identifier: Apache-2.0
"""JMAP submissions and the queue commands, from a server other than the one that accepted the message."""

import contextlib

from one_node import DOMAIN

from support.jmap import Jmap
from support.posthouse import Server
from support.process import until
from support.queue_admin import cancel, draft, envelope, queued, send, submission_of, wait_deferred, wait_status
from support.smtp_sink import Sink

USER, PASSWORD, BOB = f"alice@{DOMAIN}", "correct-horse-battery", "bob@example.net"
LISTENERS = [{"protocol": "jmap", "address": "127.0.0.1:0", "tls": "none"}]


def test_another_server_reports_cancels_and_retries(make_keyspace):
    with contextlib.ExitStack() as stack:
        sink = stack.enter_context(contextlib.closing(Sink("-r", "RCPT")))
        settings = make_keyspace() | {"outbound": {"mode": "relay", "relay_host": sink.address, "relay_tls": "none"}}
        owner, other = (stack.enter_context(Server(settings, listeners=LISTENERS)) for _ in range(2))
        owner.domain_add(DOMAIN)
        owner.user_add(USER, PASSWORD)
        here, there = (stack.enter_context(Jmap(server.address("jmap", "none"), USER, PASSWORD)) for server in (owner, other))
        email = draft(here, f"From: {USER}\r\nTo: {BOB}\r\nSubject: tea\r\n\r\nEarl Grey.\r\n".encode())

        deferred = send(here, email)["id"]
        assert wait_status(there, deferred, BOB, "450")["delivered"] == "queued"
        [item] = wait_deferred(other)
        assert item["recipients"][0]["reply"].startswith("450")
        assert b"Subject: tea" in other.cli("queue", "show", item["id"]).stdout
        state = there.call("EmailSubmission/get", ids=[])["state"]
        delayed = send(here, email, envelope=envelope(USER, [BOB, USER], HOLDFOR="3600"))["id"]
        assert cancel(there, delayed) is None
        assert submission_of(here, delayed)["undoStatus"] == "canceled"

        sink.start()
        other.cli("queue", "retry", "--user", USER)
        assert wait_status(there, deferred, BOB, "250")["delivered"] == "unknown"
        until(lambda: not queued(other))
        assert len(sink.messages()) == 1
        changes = here.call("EmailSubmission/changes", sinceState=state)
        assert (changes["created"], changes["updated"]) == ([delayed], [deferred])
        assert there.call("EmailSubmission/query")["ids"] == [deferred, delayed]
