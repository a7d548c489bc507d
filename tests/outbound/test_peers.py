# SPDX-License-Identifier: Apache-2.0
"""The peers of this suite do what the other tests rely on."""

import smtplib

import pytest
from network import new_address

from support.process import run

MESSAGE = b"Subject: test\r\n\r\n.dot\r\n\r\n"


@pytest.mark.parametrize("ipv6", [False, True])
def test_postfix_passes_the_message_to_its_sink_unchanged(make_postfix, authority, ipv6):
    postfix = make_postfix(new_address(ipv6), tls=authority.issue())
    with smtplib.SMTP(postfix.host, 25, local_hostname="client.example.org", timeout=60) as client:
        client.starttls()
        client.sendmail("a@example.org", ["b@example.net", "c@example.net"], MESSAGE)
    (got,) = postfix.wait()
    assert (got.sender, got.recipients) == ("a@example.org", ["b@example.net", "c@example.net"])
    assert got.data.startswith(b"Received: from client.example.org") and got.data.endswith(b"\r\n" + MESSAGE)
    assert "TLSv1.3" in got.parsed["Received"]


def test_only_the_root_zone_is_signed(dns):
    dns.publish("example.net. MX 10 old.example.net.")
    dns.publish("example.net. MX 10 mx.example.net.\nexample.com. MX 10 mx.example.com.", unsigned=["example.com"])
    for domain, is_signed in (("example.net", True), ("example.com", False)):
        answer = run("drill", "-D", f"@{dns.address}", domain, "MX").stdout.decode()
        assert f"10 mx.{domain}." in answer
        assert ("RRSIG" in answer) == is_signed
