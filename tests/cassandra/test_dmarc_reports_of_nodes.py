# SPDX-License-Identifier: Apache-2.0
"""Each node reports the mail that it received."""

import contextlib
import smtplib

from one_node import DOMAIN

from support.dmarc_reports import counts
from support.dns import NameServer
from support.posthouse import Server
from support.process import until
from support.smtp_sink import Sink

RECORDS = {("_dmarc.example.com", "TXT"): ["v=DMARC1; p=none; rua=mailto:reports@example.com"]}


def test_each_node_sends_its_own_report(make_keyspace):
    user = f"alice@{DOMAIN}"
    with contextlib.closing(Sink()) as sink, NameServer(RECORDS, "127.77.99.53") as dns:
        settings = make_keyspace() | {
            "outbound": {"mode": "relay", "relay_host": sink.address, "relay_tls": "none"},
            "dns": {"resolvers": [dns.address], "dnssec": "off"},
            "sender_auth": {"dmarc": True},
            "dmarc_reports": {"sender": user, "interval_seconds": 1},
        }
        with Server(settings) as first, Server(settings) as second:
            first.domain_add(DOMAIN)
            first.user_add(user, "correct-horse-battery")
            for server in [first, second]:
                with smtplib.SMTP(*server.address("smtp"), local_hostname="mx.example.com", timeout=60) as client:
                    client.sendmail("ann@example.com", [user], "From: ann@example.com\r\n\r\nHello.\r\n")
            reports = sink.wait(2)
            assert counts(reports, "identifiers/header_from") == {("example.com",): 2}
            assert len({until(lambda server=server: server.events("dmarc-report-sent"))[0]["report_id"] for server in [first, second]}) == 2
