# SPDX-License-Identifier: Apache-2.0
"""A DKIM key is in the keyspace, so every node signs with it."""

import contextlib
import json
import smtplib

from one_node import DOMAIN

from support.posthouse import Server
from support.smtp_sink import Sink
from support.zones import signatures


def test_a_second_node_signs(make_keyspace):
    user, password = f"alice@{DOMAIN}", "correct-horse-battery"
    with contextlib.closing(Sink()) as sink:
        settings = make_keyspace() | {"outbound": {"mode": "relay", "relay_host": sink.address, "relay_tls": "none"}}
        with Server(settings) as first, Server(settings) as second:
            first.domain_add(DOMAIN)
            key = json.loads(first.cli("--json", "dkim", "generate", DOMAIN).stdout)
            first.user_add(user, password)
            with smtplib.SMTP(*second.address("submission"), local_hostname="client.example.org", timeout=60) as client:
                client.login(user, password)
                client.sendmail(user, ["bob@example.net"], f"From: {user}\r\nSubject: tea\r\n\r\nEarl Grey.\r\n")
            assert [tags["s"] for tags in signatures(sink.wait()[0].data, {key["name"]: key["value"]}.get)] == [key["selector"]]
            second.user_remove(user)
            second.cli("domain", "remove", DOMAIN)
            first.domain_add(DOMAIN)
            assert first.cli("dkim", "list").stdout == b""
