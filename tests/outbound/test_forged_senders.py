# SPDX-License-Identifier: Apache-2.0
"""A local envelope sender leaves unchanged only if its owner or a trusted origin sent the message."""

import contextlib
import re

import pytest
from incoming import connection, receive
from scripted_milter import Milter, packet
from sending import USER, letter

from support import undeliverable

INFO = "info@example.org"
REWRITTEN = re.compile(r"SRS0=\w{8}=\w\w=example\.org=alice@example\.org")


@pytest.fixture
def sink(make_sink):
    return make_sink()


@pytest.fixture
def make_forwarder(make_sender, sink):
    def make(**settings):
        server = make_sender(relay=sink.address, **settings)
        server.alias_add(INFO, "doctor@example.net")
        return server

    return make


def test_forwards_aliases_groups_and_redirects_rewrite_a_forged_sender(make_sender, sink):
    undeliverable.check_a_forged_local_sender(make_sender(relay=sink.address), sink)


def test_only_trusted_origins_keep_a_local_sender(make_forwarder, sink, sendmail):
    server = make_forwarder(outbound={"relay_networks": ["127.0.0.2"]})
    receive(server, [INFO], letter("network"), sender=USER, source="127.0.0.2")
    sendmail(server, "-f", USER, INFO, stdin=letter("sendmail"))
    server.deliver(letter("deliver"), INFO, sender=USER)
    with connection(server, "lmtp") as client:
        client.sendmail(USER, [INFO], letter("lmtp"))
    senders = {one.parsed["Subject"]: one.sender for one in sink.wait(4)}
    assert senders["network"] == senders["sendmail"] == USER
    assert REWRITTEN.fullmatch(senders["deliver"]) and REWRITTEN.fullmatch(senders["lmtp"])


def test_a_forged_sender_that_srs_cannot_hold_is_left_out(make_forwarder, sink):
    receive(make_forwarder(), [INFO], sender=f"{'x' * 480}@example.org")
    assert sink.wait()[0].sender == ""


@pytest.mark.parametrize("is_quarantined", [False, True])
def test_a_recipient_that_a_milter_adds_gets_no_forged_sender(make_forwarder, sink, is_quarantined):
    actions = packet("+", "<archive@example.net>") + (packet("q", "a virus") if is_quarantined else b"") + packet("a")
    with contextlib.closing(Milter({"E": actions})) as milter:
        server = make_forwarder(milters=[{"address": milter.address}])
        receive(server, [INFO], sender=USER)
    if is_quarantined:
        server.cli("queue", "release", "--state", "quarantined")
    sent = sink.wait(2)
    assert sorted(one.recipients for one in sent) == [["archive@example.net"], ["doctor@example.net"]]
    assert all(REWRITTEN.fullmatch(one.sender) for one in sent)
