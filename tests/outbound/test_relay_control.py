# SPDX-License-Identifier: Apache-2.0
"""Who may send to outside addresses, and what the queued copy looks like."""

import email
import smtplib

import pytest
from incoming import STRANGER, by_subject, connection, rcpt_code, receive
from sending import PASSWORD, USER, inbox, letter, submission, submit, wait_for_inbox

from support.process import run

# None of these is in a local domain.
OUTSIDE = [
    "victim@example.net", "VICTIM@EXAMPLE.NET", "victim@example.net.", "alice@example.org..", "victim@example.org.example.net",
    "victim@sub.example.org", "@example.org:victim@example.net", "@example.org,@example.org:victim@example.net",
    "victim@example.net@example.org", "alice@example.org@example.net", '"alice@example.org"@example.net', '"victim@example.net"',
    "victim%example.net", "example.net!victim", "victim@[127.0.0.1]", "victim@[IPv6:::1]", "victim@[198.51.100.9]", "victim@localhost",
    "victim@exämple.org", "victim@xn--exmple-cua.org", "victim@\u0435xample.org", "alice+victim@example.net", "postmaster@example.net",
    "SRS0=AAAAAAAA=AA=example.org=alice@example.net", "victim@example.net,alice@example.org", "alice@example.org victim@example.net",
]  # fmt: skip
# These are in a local domain, with a route in the local part.
ROUTED = [
    "victim%example.net@example.org", "example.net!victim@example.org", '"victim@example.net"@example.org',
    '"victim%example.net"@EXAMPLE.ORG', "@example.net:victim%example.net@example.org", "postmaster%example.net@example.org",
    "victim%example.net@\uff45xample.org", "victim%example.net@example.org.",
]  # fmt: skip
FORGED = [
    "SRS0=AAAAAAAA=AA=example.net=victim@example.org", "srs0==aa=example.net=victim@example.org",
    "SRS1=AAAAAAAAAA=example.net==x=y=example.com=victim@example.org", '"SRS0=AAAAAAAA=AA=example.net=vic tim"@example.org',
]  # fmt: skip


@pytest.mark.asan
def test_it_is_no_open_relay(make_sender, make_sink):
    sink = make_sink()
    server = make_sender(relay=sink.address, outbound={"relay_networks": ["198.51.100.0/24"]}, limits={"errors": 1000},
                         smtp={"useless_commands": 10000, "postmaster": USER})  # fmt: skip
    for protocol in ("smtp", "lmtp"):
        with connection(server, protocol) as client:
            for sender in (STRANGER, USER, "", "postmaster@example.org"):
                assert [one for one in OUTSIDE + ROUTED + FORGED if rcpt_code(client, one, sender) not in (501, 550)] == []
    with connection(server, "submission") as client:
        assert client.mail(USER)[0] == 530

    server.alias_add("@example.org", USER)
    local = [*ROUTED, "alice+victim%example.net@example.org", "@example.net:alice@example.org", "srs1-alerts@example.org", "postmaster",
             "alice@example.org."]
    with connection(server) as client:
        assert [one for one in OUTSIDE + FORGED if rcpt_code(client, one, "") not in (501, 550)] == []
        for one in local:
            assert rcpt_code(client, one) == 250
            assert client.data(letter())[1].startswith(b"2.0.0 Stored as"), one
    assert len(inbox(server)) == len(local)

    submit(server, ["bob@example.net"])
    assert [message.recipients for message in sink.wait()] == [["bob@example.net"]]


def test_only_smtp_relays_for_the_configured_networks(make_sender, make_sink):
    sink = make_sink()
    server = make_sender(relay=sink.address, outbound={"relay_networks": ["127.0.0.7/32"]})
    with connection(server, "lmtp", source="127.0.0.7") as client:
        assert rcpt_code(client, "bob@example.net") == 550
    with connection(server, source="127.0.0.8") as client:
        assert rcpt_code(client, "bob@example.net") == 550
    receive(server, ["bob@example.net"], source="127.0.0.7")
    [message] = sink.wait()
    assert (message.sender, message.recipients) == (STRANGER, ["bob@example.net"])
    assert "[127.0.0.7]" in message.parsed["Received"]


def test_the_address_of_the_proxy_protocol_decides(make_sender, make_sink):
    server = make_sender(
        relay=make_sink().address, outbound={"relay_networks": ["127.0.0.0/8", "192.0.2.7/32"]},
        proxy_protocol={"networks": ["127.0.0.1/32"]},
        listeners=[{"protocol": "smtp", "address": "127.0.0.1:0", "tls": "starttls", "proxy_protocol": True}])  # fmt: skip
    host, port = server.address("smtp")
    for source, reply in (("192.0.2.7", b"250 2.1.5"), ("192.0.2.8", b"550 5.7.1")):
        result = run("swaks", "--server", host, "--port", port, "--helo", "client.example.net", "--from", STRANGER,
                     "--to", "bob@example.net", "--quit-after", "RCPT",
                     "--proxy", f"TCP4 {source} 192.0.2.9 4321 25", check=False)  # fmt: skip
        assert reply in result.stdout


def test_swaks_submits_to_local_and_outside_recipients(make_sender, make_sink, tmp_path):
    sink = make_sink()
    server = make_sender(relay=sink.address)
    path = tmp_path / "data"
    path.write_bytes(b"Return-Path: <x@example.com>\r\nBcc: secret@example.net,\r\n more@example.net\r\n" + letter(body="..dot\r\n."))
    host, port = server.address("submission")
    run("swaks", "--server", host, "--port", port, "--tls", "--helo", "laptop.example.org", "--auth-user", USER,
        "--auth-password", PASSWORD, "--from", USER, "--to", f"Bob@example.net,bob@EXAMPLE.net,secret@example.net,{USER}",
        "--no-data-fixup", "--data", f"@{path}")  # fmt: skip
    [message] = sink.wait()
    assert (message.sender, message.recipients) == (USER, ["Bob@example.net", "secret@example.net"])
    assert message.parsed.keys() == ["Received", "Message-ID", "Date", "From", "To", "Subject"]
    assert message.data.endswith(b"\r\n\r\n.dot\r\n")
    assert b"laptop" not in message.data and b"127.0.0.1" not in message.data
    [local] = map(email.message_from_bytes, inbox(server))
    assert local["Message-ID"] == message.parsed["Message-ID"]


@pytest.mark.asan
def test_the_queued_copy_is_well_formed(make_sender, make_sink):
    sink = make_sink()
    server = make_sender(relay=sink.address, smtp={"bare_newline": "accept"})
    large = b"0123456789" * 7 + b"\n"
    cases = {
        "bare": (b"Subject: bare\nBcc: secret@example.net\n\none\rtwo\nthree", b"Subject: bare\r\n\r\none two\r\nthree\r\n"),
        "no body": (b"Subject: no body\r\n", b"Subject: no body\r\n\r\n"),
        "no gap": (b"Subject: no gap\r\njust text\r\n", b"Subject: no gap\r\n\r\njust text\r\n"),
        "large": (b"Subject: large\r\n\r\n" + large * 30000, b"Subject: large\r\n\r\n" + large.replace(b"\n", b"\r\n") * 30000),
    }
    with submission(server) as client:
        for sent, _ in cases.values():
            assert rcpt_code(client, "bob@example.net", USER) == 250
            client.send(b"BDAT %d LAST\r\n" % len(sent) + sent)
            assert client.getreply()[1].startswith(b"2.0.0 Queued as")
    arrived = by_subject(sink.wait(len(cases)))
    for subject, (_, expected) in cases.items():
        assert arrived[subject].data.endswith(f"From: <{USER}>\r\n".encode() + expected), subject


def test_dsn_parameters_are_passed_on_or_answered(make_sender, make_sink):
    sink = make_sink()
    server = make_sender(relay=sink.address)
    server.user_add("dave@example.org", PASSWORD)
    for member in ("dave@example.org", "erin@example.net"):
        server.alias_add("team@example.org", member, "group")
    with submission(server) as client:
        client.mail(USER, ["RET=HDRS", "ENVID=a+2Bb"])
        client.rcpt("bob@example.net", ["NOTIFY=SUCCESS,DELAY", "ORCPT=rfc822;bob+2Bx@example.net"])
        client.rcpt("dave@example.org", ["NOTIFY=SUCCESS", "ORCPT=rfc822;dave+2Bx@example.org"])
        client.rcpt("team@example.org", ["NOTIFY=SUCCESS,FAILURE"])
        assert client.data(letter())[0] == 250
    [message] = sink.wait()
    assert {"RET=HDRS", "ENVID=a+2Bb"} <= set(message.mail_args.split())
    assert [set(args.split()) for args in message.rcpt_args] == [
        {"<bob@example.net>", "NOTIFY=SUCCESS,DELAY", "ORCPT=rfc822;bob+2Bx@example.net"},
        {"<erin@example.net>", "NOTIFY=FAILURE", "ORCPT=rfc822;team@example.org"},
    ]
    [report] = map(email.message_from_bytes, wait_for_inbox(server))
    assert (report["Return-Path"], report.get_content_type()) == ("<>", "multipart/report")
    general, dave, team = report.get_payload(1).get_payload()
    assert general["Original-Envelope-Id"] == "a+b"
    assert (dave["Original-Recipient"], dave["Action"]) == ("rfc822;dave+x@example.org", "delivered")
    assert (team["Final-Recipient"], team["Action"]) == ("rfc822; team@example.org", "expanded")


OWN_FROM = [
    "From: Alice <ALICE+x@example.org>", "From: info@example.org\r\nSender: alice@example.org",
    'From: "alice@example.org" <alice@example.org>',
    "From: =?utf-8?q?Al=C3=AFce?=\r\n <alice@example.org>", 'From: "carol@example.com via Alice" <alice@example.org>',
    "From: Us: alice@example.org, info@example.org;", "X-No-From: at all",
]  # fmt: skip
FOREIGN_FROM = [
    "From: dave@example.org", "From: carol@example.com", "fROM : dave@example.org", "From: alice@example.org, dave@example.org",
    "From: alice@example.org\r\nFrom: dave@example.org", "From: alice@example.org\r\nSender: dave@example.org",
    "From: dave@example.org\r\nSender: alice@example.org", "From: Boss: dave@example.org;", "From: Boss:;", "From:", "From: dave",
    "From: =?utf-8?q?dave=40example.org?=", "From: =?utf-8?b?ZGF2ZUBleGFtcGxlLm9yZw==?= <alice@example.org>",
    'From: "dave@example.org" <alice@example.org>', "From: <alice@example.org> <dave@example.org>",
    "From: alice@example.org <dave@example.org>",
    "From: alice@example.org\r\nX: y\nFrom: dave@example.org", "From: alice@example.org\r\nno field\r\nFrom: dave@example.org",
]  # fmt: skip


@pytest.mark.parametrize("mode", ["relay", "off"])
def test_the_from_header_must_be_the_users_own(make_sender, make_server, make_sink, mode):
    settings = {"smtp": {"check_from_header": True, "bare_newline": "accept"}, "limits": {"errors": 1000}}
    if mode == "off":
        server, recipient = make_server(settings=settings), "dave@example.org"
        server.user_add(USER, PASSWORD)
    else:
        server, recipient = make_sender(relay=make_sink().address, **settings), "bob@example.net"
    server.user_add("dave@example.org", PASSWORD)
    server.alias_add("info@example.org", USER)
    with submission(server) as client:
        for header in OWN_FROM:
            client.sendmail(USER, [recipient], f"{header}\r\n\r\nHello.\r\n".encode())
        for header in FOREIGN_FROM:
            with pytest.raises(smtplib.SMTPDataError, match=r"550.*5\.7\.1 The From"):
                client.sendmail(USER, [recipient], f"{header}\r\n\r\nHello.\r\n".encode())
    receive(server, [USER], letter(sender="dave@example.org"))
