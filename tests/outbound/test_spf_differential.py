# SPDX-License-Identifier: Apache-2.0
"""The SPF result in Authentication-Results is the one that pyspf computes, on generated zones."""

import email
import re
import smtplib
import socket

import pytest
from sending import PASSWORD, USER, inbox, letter
from spf_zones import ZONE, Zones

RESULTS = {"none", "neutral", "pass", "fail", "softfail", "permerror"}


def deliver(server, case, subject):
    family, destination = ("TCP6", "2001:db8::1") if ":" in case.client else ("TCP4", "192.0.2.1")
    with smtplib.SMTP(local_hostname=case.helo, timeout=60) as client:
        client.sock = socket.create_connection(server.address("smtp"), timeout=60)
        client.send(f"PROXY {family} {case.client} {destination} 4321 25\r\n")
        assert client.getreply()[0] == 220
        assert client.sendmail(case.sender, [USER], letter(subject, sender="carol@example.com")) == {}


def spf_result(message):
    return re.search(r"\bspf=(\w+)", message["Authentication-Results"])[1]


@pytest.mark.parametrize(("seed", "count"), [pytest.param(1, 150, marks=pytest.mark.asan), pytest.param(2, 2000, marks=pytest.mark.long)])
def test_results_equal_those_of_pyspf(make_server, dns, seed, count):
    zones = Zones(seed)
    cases = [zones.add_case(number) for number in range(count)]
    expected = {number: result for number, case in enumerate(cases) if (result := zones.expected(case)) is not None}
    assert set(expected.values()) == RESULTS and len(expected) > count * 0.9
    dns.publish(zones.zone_file(), unsigned=[ZONE], ttl=300)
    server = make_server(
        settings={
            "dns": dns.settings,
            "sender_auth": {"spf": True} | {f"spf_{result}": "mark" for result in RESULTS - {"pass"}},
            "proxy_protocol": {"networks": ["127.0.0.1/32"]},
        },
        listeners=[
            {"protocol": "smtp", "address": "127.0.0.1:0", "tls": "starttls", "proxy_protocol": True},
            {"protocol": "imap", "address": "127.0.0.1:0", "tls": "starttls"},
        ],
    )
    server.user_add(USER, PASSWORD)
    for number in expected:
        deliver(server, cases[number], str(number))
    found = {int(message["Subject"]): spf_result(message) for message in map(email.message_from_bytes, inbox(server))}
    assert [(cases[number], result, found.get(number)) for number, result in expected.items() if found.get(number) != result] == []
