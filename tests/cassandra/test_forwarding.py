# SPDX-License-Identifier: Apache-2.0
"""Two servers on one keyspace share the SRS key and the counts of the sending limits."""

import contextlib
import smtplib

from one_node import DOMAIN

from support.posthouse import Server
from support.smtp_sink import Sink

USER, PASSWORD = f"alice@{DOMAIN}", "correct-horse-battery"
MESSAGE = f"From: {USER}\r\nSubject: hello\r\n\r\nHello.\r\n".encode()


def send(server, protocol, sender, recipients):
    with smtplib.SMTP(*server.address(protocol), local_hostname="client.example.org", timeout=60) as client:
        if protocol == "submission":
            client.login(USER, PASSWORD)
        assert client.sendmail(sender, recipients, MESSAGE) == {}


def test_srs_and_sending_limits_hold_across_servers(make_keyspace):
    with contextlib.closing(Sink()) as sink:
        outbound = {"mode": "relay", "relay_host": sink.address, "relay_tls": "none", "user_limit_per_day": 2}
        settings = make_keyspace() | {"outbound": outbound}
        with Server(settings) as one, Server(settings) as other:
            one.domain_add(DOMAIN)
            one.user_add(USER, PASSWORD)
            one.alias_add(f"info@{DOMAIN}", "info@example.net")

            send(one, "smtp", "carol@example.com", [f"info@{DOMAIN}"])
            [forwarded] = sink.wait()
            assert forwarded.sender.startswith("SRS0=")
            send(other, "smtp", "", [forwarded.sender])
            assert sink.wait(2)[1].recipients == ["carol@example.com"]

            send(one, "submission", USER, ["a@example.net", "b@example.net", USER])
            send(other, "submission", USER, ["c@example.net"])
            assert sink.wait(3)[2].recipients == ["a@example.net", "b@example.net"]
            assert (len(one.events("sending-limit")), len(other.events("sending-limit"))) == (0, 1)
