# SPDX-License-Identifier: Apache-2.0
"""Forwards, aliases and groups with outside targets, SRS, and vacation replies to outsiders."""

import contextlib
import re
import smtplib
import sqlite3

import pytest
from incoming import STRANGER, by_subject, connection, rcpt_code, receive
from sending import PASSWORD, USER, inbox, letter, submit, wait_for_inbox

from support.process import until


@pytest.fixture
def sink(make_sink):
    return make_sink()


@pytest.fixture
def forwarder(make_sender, sink):
    """A server on which USER forwards to an outside address and keeps a copy."""
    server = make_sender(relay=sink.address)
    server.alias_add(USER, "alice@example.net", "forward")
    server.alias_add(USER, USER, "forward")
    return server


@pytest.mark.asan
def test_bounces_of_forwarded_mail_return_through_srs(forwarder, sink):
    long_sender = f"{'x' * 64}@{'long-label.' * 12}example.com"
    senders = {  # -> where a bounce goes
        STRANGER: STRANGER,
        long_sender: long_sender,
        f"{'b' * 200}@example.com": f"{'b' * 200}@example.com",
        "a..b.@my_host.example.com": '"a..b."@my_host.example.com',
        '"a b"@example.com': '"a b"@example.com',
        f"SRS0=abcd=EF=example.com={'y' * 60}@first.example": f"SRS0=abcd=EF=example.com={'y' * 60}@first.example",
        "SRS1=wxyz=first.example==abcd=EF=example.com=z@second.example": "SRS0=abcd=EF=example.com=z@first.example",
    }
    for number, sender in enumerate(senders):
        receive(forwarder, [USER], letter(f"mail {number}"), sender=sender)
    forwarded = by_subject(sink.wait(len(senders)))
    assert len(inbox(forwarder)) == len(senders)
    first = forwarded["mail 0"]
    assert re.fullmatch(r"SRS0=\w{8}=\w\w=example\.com=Carol@example\.org", first.sender)
    assert first.recipients == ["alice@example.net"]

    forwarder.restart()
    with connection(forwarder) as client:
        assert rcpt_code(client, first.sender.replace("Carol", "victim"), "") == 550
        assert rcpt_code(client, first.sender, "spammer@example.com") == 550
        for bouncer in ("MAILER-DAEMON", "postmaster", "double-bounce"):
            assert rcpt_code(client, first.sender, f"{bouncer}@example.com") == 250
        assert rcpt_code(client, first.sender.lower(), "") == 250
        for number in range(len(senders)):
            assert rcpt_code(client, forwarded[f"mail {number}"].sender, "") == 250
            assert client.data(letter(f"bounce {number}"))[0] == 250
    arrived = by_subject(sink.wait(2 * len(senders)))
    for number, expected in enumerate(senders.values()):
        assert (arrived[f"bounce {number}"].sender, arrived[f"bounce {number}"].recipients) == ("", [expected])


def test_local_and_empty_senders_are_not_rewritten(forwarder, sink):
    forwarder.alias_add("info@example.org", USER)
    submit(forwarder, [USER], letter("local"), sender="info@example.org")
    receive(forwarder, [USER], letter("empty"), sender="")
    assert {subject: message.sender for subject, message in by_subject(sink.wait(2)).items()} == {"local": "info@example.org", "empty": ""}


def test_a_failed_forward_bounces_to_the_original_sender(make_sender, make_sink):
    refusing, sink = make_sink("-f", "RCPT"), make_sink()
    route = {"recipient_domain": "example.net", "relay_host": refusing.address, "relay_tls": "none"}
    server = make_sender(relay=sink.address, outbound={"routes": [route]})
    server.alias_add("info@example.org", "gone@example.net")
    receive(server, ["info@example.org"])
    [bounce] = sink.wait()
    assert (bounce.sender, bounce.recipients) == ("", [STRANGER])
    assert b"info@example.org" in bounce.data


def test_a_forwarding_loop_is_refused_at_its_first_return(forwarder, sink):
    forwarder.user_add("dave@example.org", PASSWORD)
    forwarder.alias_add("hidden@example.org", "hidden@example.net")
    receive(forwarder, [USER, "hidden@example.org"])
    message, other = sorted(sink.wait(2), key=lambda one: one.recipients)
    assert (message.recipients, other.recipients) == (["alice@example.net"], ["hidden@example.net"])
    assert b"hidden" not in message.data
    with pytest.raises(smtplib.SMTPDataError, match=r"554.*5\.4\.6"):
        receive(forwarder, [USER, "hidden@example.org"], message.data, sender=message.sender)
    receive(forwarder, [USER, "dave@example.org"], message.data, sender=message.sender)
    assert (len(inbox(forwarder)), len(inbox(forwarder, "dave@example.org"))) == (1, 1)


def test_lmtp_forwards_only_for_the_recipients_that_it_accepts(forwarder, sink):
    forwarder.alias_add("info@example.org", "info@example.net")
    forwarder.cli("quota", "set", USER, "--bytes", "1K")
    with connection(forwarder, "lmtp") as client:
        assert rcpt_code(client, USER) == 250
        assert client.rcpt("info@example.org")[0] == 250
        assert [client.data(letter(body="Too large.\r\n" * 500))[0], client.getreply()[0]] == [452, 250]
    assert [message.recipients for message in sink.wait()] == [["info@example.net"]]


def test_only_our_own_mail_is_signed(make_sender, sink):
    server = make_sender(relay=sink.address, outbound={"relay_networks": ["127.0.0.7/32"]})
    server.cli("dkim", "generate", "example.org")
    server.alias_add("info@example.org", "info@example.net")
    submit(server, ["info@example.org"], letter("submitted"))
    receive(server, ["bob@example.net"], letter("trusted"), source="127.0.0.7")
    receive(server, ["info@example.org"], letter("forged"), sender=USER)
    signed = {subject: "DKIM-Signature" in message.parsed for subject, message in by_subject(sink.wait(3)).items()}
    assert signed == {"submitted": True, "trusted": True, "forged": False}


def test_a_domain_alias_carries_no_route_to_another_server(make_sender, sink):
    server = make_sender(relay=sink.address)
    server.domain_add("old.example")
    assert server.cli("alias", "add", "@old.example", "@example.net", check=False).returncode == 77
    server.domain_add("example.net")
    server.alias_add("@old.example", "@example.net")
    # An upgraded store may have an alias of a domain that was removed.
    server.stop()
    with contextlib.closing(sqlite3.connect(server.data_dir / "posthouse.db")) as db, db:
        db.execute("UPDATE rrt SET mapping = replace(mapping, 'example.net', 'gone.example')")
    server.start()
    with connection(server) as client:
        local_parts = ["bob", "victim%example.com", "example.com!victim", '"victim@example.com"']
        assert [rcpt_code(client, f"{local}@old.example") for local in local_parts] == [250, 550, 550, 550]


def test_with_sending_off_a_stored_forward_defers_mail(forwarder):
    forwarder.config["outbound"] = {"mode": "off"}
    forwarder.write_config()
    forwarder.restart()
    refused = forwarder.cli("alias", "add", "info@example.org", "info@example.net", check=False)
    assert refused.returncode == 77 and b"outbound.mode" in refused.stderr
    with connection(forwarder) as client:
        assert rcpt_code(client, USER) == 451
        assert b"sending is off" in client.rcpt(USER)[1]
    assert "outbound.mode is off" in forwarder.log_text()
    forwarder.cli("alias", "remove", USER, "alice@example.net", "--type", "forward")
    receive(forwarder, [USER])


def test_an_outsider_gets_one_vacation_reply(make_sender, sink):
    server = make_sender(relay=sink.address, outbound={"user_limit_per_hour": 2})
    server.cli("vacation", "set", USER, "--subject", "Away", stdin=b"Back on Monday.\n")
    receive(server, [USER], b"List-Id: <list.example.com>\r\n" + letter(to=USER), sender="list@example.com")
    for sender in (STRANGER, STRANGER.upper(), "erin@example.com"):
        receive(server, [USER], b"Message-ID: <1@example.com>\r\n" + letter(to=USER), sender=sender)
    wait_for_inbox(server, 4)
    until(lambda: len(server.events("vacation-answer")) == 3)
    replies = sink.wait(2)
    assert sorted((reply.sender, reply.recipients) for reply in replies) == [("", [STRANGER]), ("", ["erin@example.com"])]
    assert replies[0].parsed["Auto-Submitted"].startswith("auto-replied")
    assert replies[0].parsed["In-Reply-To"] == "<1@example.com>"
