# SPDX-License-Identifier: Apache-2.0
"""The milter client against a scripted milter: every stage, verdict and modification, and failures."""

import concurrent.futures
import contextlib
import itertools
import pwd
import re
import smtplib
import ssl
import struct
import threading
import time

import pytest
from folders import messages_in
from incoming import STRANGER, connection, receive
from network import new_address
from scripted_milter import CLOSE, SILENT, Milter, packet, texts
from sending import PASSWORD, USER, inbox, submit

from support import delegation, logins
from support.client_certificates import root_ca, rule
from support.process import until
from support.queue_admin import queued
from support.remedies import repairing_after_restart

BOB, CAROL = "bob@example.org", "carol@example.org"
MESSAGE = b"From: carol@example.com\r\nSubject:  one\r\n\ttwo\r\nX-Tag: a\r\nX-Tag: b\r\n\r\nHello.\r\n"
LARGE = MESSAGE + b"0123456789abcdef\r\n" * 20_000
CONTINUE, ACCEPT = packet("c"), packet("a")


@pytest.fixture
def make_milter():
    with contextlib.ExitStack() as stack:
        yield lambda *script, **options: stack.enter_context(contextlib.closing(Milter(*script, **options)))


@pytest.fixture
def filtered(make_server):
    def make(*milters, settings=None, **keys):
        items = [{"address": getattr(milter, "address", milter)} | keys for milter in milters]
        server = make_server(settings={"milters": items, "dns": {"resolvers": ["127.0.0.1"]}} | (settings or {}))
        server.user_add(USER, PASSWORD)
        return server

    return make


def refusal(server, message=MESSAGE):
    """The first command that is refused, with the code and the text."""
    try:
        with connection(server) as client:
            for name, step, argument in (("MAIL", client.mail, STRANGER), ("RCPT", client.rcpt, USER), ("END", client.data, message)):
                if (reply := step(argument))[0] != 250:
                    return name, *reply
    except smtplib.SMTPConnectError as error:
        return "CONNECT", error.smtp_code, error.smtp_error
    except smtplib.SMTPDataError as error:
        return "DATA", error.smtp_code, error.smtp_error
    return None


def test_every_stage_is_reported_with_its_macros(make_milter, filtered):
    milter = make_milter()
    server = filtered(milter)
    with connection(server) as client:
        port = client.sock.getsockname()[1]
        assert client.docmd("WHAT", "now")[0] == 500
        client.sendmail(STRANGER, [USER], MESSAGE, mail_options=["BODY=8BITMIME"])
    assert milter.codes() == "OCHUMRTLLLLNBEAQ"
    assert milter.arguments("C") == [b"localhost\x004" + struct.pack("!H", port) + b"127.0.0.1\0"]
    assert [texts(milter.arguments(code)[0]) for code in "HUMR"] == [
        ["mx.example.com"], ["WHAT now"], [f"<{STRANGER}>", f"size={len(MESSAGE)}", "BODY=8BITMIME"], [f"<{USER}>"]]  # fmt: skip
    assert texts(milter.arguments("L")[1]) == ["Subject", " one\n\ttwo"]
    assert milter.arguments("B") == [b"Hello.\r\n"]
    assert milter.macros("C").keys() == {"j", "{daemon_name}", "{daemon_addr}", "v", "_"}
    assert milter.macros("M")["{mail_addr}"] == STRANGER
    assert milter.macros("R")["{rcpt_addr}"] == USER
    [stored] = inbox(server)
    assert stored.endswith(MESSAGE)
    assert milter.macros("E")["i"].encode() in stored


def test_the_macros_name_a_verified_certificate(make_milter, make_server, tmp_path):
    ca, milter = root_ca(tmp_path), make_milter()
    holder = ca.issue("Ward 7")
    listeners = [{"protocol": "smtp", "address": "127.0.0.1:0", "tls": "starttls", **rule(ca, "optional")}]
    settings = {"milters": [{"address": milter.address}], "dns": {"resolvers": ["127.0.0.1"]}}
    server = make_server(settings=settings, listeners=listeners)
    context = ssl.create_default_context(cafile=server.authority.certificate)
    for expected in ([None, None], ["Ward 7", "Clinic CA"]):
        with connection(server) as client:
            client.starttls(context=context)
            client.ehlo()
            assert [milter.macros("H").get(name) for name in ("{cert_subject}", "{cert_issuer}")] == expected
        context.load_cert_chain(holder.path, holder.key_path)


def test_a_milter_selects_events_replies_and_macros(make_milter, filtered, tmp_path_factory):
    lists = struct.pack("!I", 5) + b"{auth_type}, {auth_authen} {client_addr} {missing}\0"
    silent = make_milter(options=sum(SILENT.values()) | 0x100000, macro_lists=lists, path=tmp_path_factory.mktemp("m") / "s")
    nothing, old = make_milter(options=0x37F), make_milter(version=2)
    server = filtered(silent, nothing, old.address.replace("127.0.0.1", "inet:localhost"))
    message = LARGE.replace(b"carol@example.com", USER.encode())
    submit(server, [USER], message)
    assert silent.codes() == "OCHMRTLLLLNBBBBBBEAQ"
    assert b"".join(silent.arguments("B")) == message.split(b"\r\n\r\n")[1]
    assert texts(silent.arguments("L")[1]) == ["Subject", "  one\n\ttwo"]
    assert silent.macros("E") == {"{auth_type}": "PLAIN", "{auth_authen}": USER, "{client_addr}": "127.0.0.1"}
    assert nothing.codes() == "OEAQ"
    assert "T" not in old.codes()


def test_the_client_name_is_verified_in_the_dns(make_milter, filtered, dns):
    good, forged = new_address(), new_address()
    names = "".join(f"{'.'.join(reversed(ip.split('.')))}.in-addr.arpa. PTR mx.example.com.\n" for ip in (good, forged))
    dns.publish(f"{names}mx.example.com. A {good}")
    milter = make_milter()
    server = filtered(milter, settings={"dns": dns.settings})
    for source in (good, forged):
        receive(server, [USER], source=source)
    assert [arguments.split(b"\0")[0].decode() for arguments in milter.arguments("C")] == ["mx.example.com", f"[{forged}]"]


@pytest.mark.asan
@pytest.mark.tsan
def test_every_modification_is_applied_and_the_next_milter_sees_it(make_milter, filtered):
    changes = [
        packet("p"),
        packet("h", "X-Last", "one\n two\n\nInjected: no"),
        packet("i", 1, "X-Second", "2"),
        packet("i", 0, "X-First", "1"),
        packet("m", 1, "subject", "changed"),
        packet("m", 2, "X-Tag", ""),
        packet("m", 1, "X-Missing", "added"),
        packet("e", "<new@example.com>", "SIZE=1"),
        packet("+", f"<{BOB}>"),
        packet("2", CAROL, "NOTIFY=NEVER"),
        packet("-", f"<{USER}>"),
        packet("b", b"new\r"),
        packet("b", b"\n" + b"line\n" * 50_000 + b"end"),
    ]
    first, second = make_milter({"E": b"".join(changes) + ACCEPT}), make_milter()
    server = filtered(first, second)
    for user in (BOB, CAROL):
        server.user_add(user, PASSWORD)
    receive(server, [USER], MESSAGE)
    body = b"new\r\n" + b"line\r\n" * 50_000 + b"end\r\n"
    header = (b"X-First: 1\r\nX-Second: 2\r\nFrom: carol@example.com\r\nsubject: changed\r\nX-Tag: a\r\n"
              b"X-Last: one\r\n two\r\n\tInjected: no\r\nX-Missing: added\r\n\r\n")  # fmt: skip
    assert inbox(server) == []
    for user in (BOB, CAROL):
        [stored] = inbox(server, user)
        assert stored.startswith(b"Return-Path: <new@example.com>\r\n")
        assert stored.endswith(header + body)
    assert texts(second.arguments("L")[0]) == ["X-First", "1"]
    assert b"".join(second.arguments("B")) == body


@pytest.mark.asan
def test_a_milter_gets_the_lines_of_a_header_that_are_not_fields(make_milter, filtered):
    milter = make_milter({"E": packet("h", "X-Seen", "yes") + CONTINUE})
    server = filtered(milter)
    cases = {
        b"one\r\ntwo\r\n": (b"", b"one\r\ntwo\r\n"),
        b" one\r\n\r\ntwo\r\n": (b"", b" one\r\n\r\ntwo\r\n"),
        b"Subject: a\r\none\r\n": (b"Subject: a\r\n", b"one\r\n"),
        b"Subject: a\r\none\r\n\r\ntwo\r\n": (b"Subject: a\r\n", b"one\r\n\r\ntwo\r\n"),
        b"From a b\r\nTo: c\r\nd\r\n e\r\nCc: f\r\n\r\none\r\n": (
            b"X-Invalid-Line: From a b\r\nTo: c\r\nX-Invalid-Line: d\r\n e\r\nCc: f\r\n", b"one\r\n"),
    }
    for message, (fields, body) in cases.items():
        milter.received.clear()
        assert refusal(server, message) is None
        shown = "".join("{}: {}\n".format(*texts(field)) for field in milter.arguments("L"))
        assert (shown.replace("\n", "\r\n").encode(), b"".join(milter.arguments("B"))) == (fields, body)
        assert inbox(server)[-1].endswith(b" +0000\r\n" + fields + b"X-Seen: yes\r\n\r\n" + body)


@pytest.mark.extended
def test_no_line_reaches_the_reader_unless_the_milter_got_it(make_milter, filtered):
    milter = make_milter()
    server = filtered(milter)
    shown = []
    with connection(server) as client:
        for kinds in itertools.product((b"Name: %s", b"%s", b" %s", b"a b: %s", b"%.0s"), repeat=3):
            milter.received.clear()
            client.sendmail(STRANGER, [USER], b"".join(kind % (b"line%d" % number) + b"\r\n" for number, kind in enumerate(kinds)))
            shown.append(re.findall(rb"line\d", b"".join(milter.arguments("L") + milter.arguments("B"))))
    assert [re.findall(rb"line\d", message) for message in inbox(server)] == shown


def test_a_long_field_is_shortened_only_for_the_milter(make_milter, filtered):
    folded = ",\r\n ".join(f"member{number}@example.com" for number in range(4000))
    fields = {"To": folded, "Cc": folded, "Bcc": folded, "Subject": "x" * 70_000, "X-Fits": "y" * 59_993}

    def message():
        return "".join(f"{name}: {value}\r\n" for name, value in fields.items()).encode() + b"\r\nHello.\r\n"

    def shown():
        return dict(texts(arguments) for arguments in milter.arguments("L"))

    def change(*_):
        changes = [("To", "overwritten"), ("To", f"first@example.com, {shown()['To']}"), ("Subject", f"[tag] {shown()['Subject']}")]
        return b"".join(packet("m", 1, *one) for one in [*changes, ("Bcc", ""), ("X-Fits", "short")]) + ACCEPT

    milter = make_milter({"E": change})
    server = filtered(milter)
    receive(server, [USER], message())
    assert all(55_000 < len(arguments) <= 60_002 for arguments in milter.arguments("L"))
    assert shown()["To"].endswith("@example.com,") and shown()["X-Fits"] == fields["X-Fits"]
    del fields["Bcc"]
    fields |= {"To": f"first@example.com, {folded}", "Subject": f"[tag] {fields['Subject']}", "X-Fits": "short"}
    assert inbox(server)[0].endswith(message())


def test_verdicts_at_every_stage(make_milter, filtered):
    milter = make_milter()
    server = filtered(milter)
    usual = milter.script
    for code, command in zip("CHMRTLNBE", ["MAIL", "MAIL", "MAIL", "RCPT", "DATA", "END", "END", "END", "END"], strict=True):
        milter.script = usual | {code: packet("t")}
        assert refusal(server)[:2] == (command, 451), code
        milter.script = usual | {code: packet("r")}
        assert refusal(server)[:2] == (("CONNECT", 554) if code == "C" else (command, 550)), code
        milter.script = usual | {code: packet("y", "452-4.7.0 100%% sure\r\n452 4.7.0 later")}
        assert refusal(server) == (command, 452, b"4.7.0 100% sure\n4.7.0 later"), code
        if code not in "CH":
            milter.script = usual | {code: packet("d")}
            assert refusal(server) is None, code
    assert inbox(server) == []
    for code in "CHMRTLNB":
        milter.script = usual | {"E": packet("r"), code: ACCEPT}
        assert refusal(server) is None, code
    assert len(inbox(server)) == 8


def test_a_verdict_covers_one_recipient_or_one_message(make_milter, filtered):
    milter = make_milter({"M": lambda arguments, _: ACCEPT if b"friend" in arguments else CONTINUE,
                          "R": lambda arguments, _: packet("r") if USER.encode() in arguments else CONTINUE,
                          "B": packet("s")})  # fmt: skip
    server = filtered(milter)
    server.user_add(BOB, PASSWORD)
    with connection(server) as client:
        assert client.sendmail("friend@example.com", [USER], MESSAGE) == {}
        assert list(client.sendmail(STRANGER, [USER, BOB], LARGE)) == [USER]
    assert milter.codes() == "OCHMAMRRTLLLLNBEAQ"
    assert (len(inbox(server)), len(inbox(server, BOB))) == (1, 1)


def test_protocols_select_the_mail_and_pipelined_chunks_are_filtered(make_milter, filtered):
    milter = make_milter({"E": packet("h", "X-Seen", "yes") + CONTINUE})
    server = filtered(milter.address.replace("127.0.0.1", "0x7f000001"), protocols=["lmtp"])  # a name for getaddrinfo, without DNS
    receive(server, [USER], MESSAGE)
    with connection(server, "lmtp") as client:
        client.send(f"MAIL FROM:<>\r\nRCPT TO:<{USER}>\r\nBDAT {len(MESSAGE)} LAST\r\n".encode() + MESSAGE)
        assert [client.getreply()[0] for _ in range(3)] == [250] * 3
    assert milter.codes() == "OCHMRTLLLLNBEAQ"
    assert [b"X-Seen: yes" in message for message in inbox(server)] == [False, True]


@pytest.mark.tsan
def test_sessions_wait_for_a_milter_without_a_thread(make_milter, filtered):
    count = 20
    barrier = threading.Barrier(count, timeout=60)

    def wait_for_all(*_):
        barrier.wait()
        return CONTINUE

    server = filtered(make_milter({"E": wait_for_all}), settings={"workers": {"threads": 2, "threads_max": 2}})
    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        assert list(pool.map(refusal, [server] * count)) == [None] * count
    assert len(inbox(server)) == count


def test_only_a_verdict_that_the_milter_wrote_files_into_junk(make_milter, filtered):
    milter = make_milter()
    server = filtered(milter)
    server.cli("mailbox", "create", USER, "Junk")
    receive(server, [USER], b"X-Spam: Yes\r\n" + MESSAGE)
    for field, value in (("X-Spam-Status", "No, score=1.0"), ("X-Spam", "Yes"), ("X-Spam-Flag", "YES"), ("X-Spam-Status", "Yes, score=9")):
        milter.script["E"] = packet("h", field, value) + CONTINUE
        receive(server, [USER], MESSAGE)
    assert (len(inbox(server)), len(messages_in(server, "Junk"))) == (2, 3)


def test_a_trusted_sender_gets_the_bounce_of_mail_that_was_taken_for_spam(make_milter, make_sender, make_peer, sendmail):
    milter = make_milter({"E": packet("h", "X-Spam", "Yes") + CONTINUE})
    server = make_sender(relay=make_peer(RCPT="550 5.1.1 unknown").address, outbound={"relay_networks": ["127.0.0.2/32"]},
                         milters=[{"address": milter.address, "protocols": ["smtp", "submission", "sendmail"]}])
    server.alias_add(CAROL, "forward@example.net")
    receive(server, [CAROL], sender=USER)  # anyone can claim that sender
    until(lambda: server.events("outbound") and not queued(server))
    assert inbox(server) == []
    submit(server, ["user@example.net"])
    receive(server, ["network@example.net"], sender=USER, source="127.0.0.2")
    sendmail(server, "-f", USER, "program@example.net", user=pwd.getpwnam("root"))
    until(lambda: len(server.events("outbound")) == 4 and not queued(server))
    bounced = re.findall(rb"Final-Recipient: rfc822; ?(\w+)@", b"".join(inbox(server)))
    assert sorted(bounced) == [b"network", b"program", b"user"]


def test_quarantine_holds_the_whole_message_until_it_is_released(make_milter, make_sender, make_sink):
    milter, sink = make_milter({"E": packet("q", "a virus") + ACCEPT}), make_sink()
    server = make_sender(relay=sink.address, milters=[{"address": milter.address}])
    server.cli("sieve", "put", USER, "main", "--activate", stdin=b'require "fileinto"; fileinto "INBOX";')
    submit(server, [USER, "dave@example.net"])
    assert (inbox(server), messages_in(server, "Junk")) == ([], [])
    [item] = queued(server, "--state", "quarantined")
    assert [event["reason"] for event in server.events("quarantined")] == ["a virus"]
    server.cli("queue", "release", item["id"])
    assert (len(sink.wait()), len(inbox(server)), len(milter.arguments("E"))) == (1, 1, 1)


def test_a_failed_milter_holds_local_copies(make_milter, filtered):
    server = filtered(make_milter({"C": CLOSE}), default_action="quarantine")
    assert refusal(server) is None
    assert (len(queued(server, "--state", "quarantined")), len(messages_in(server, "Junk"))) == (1, 0)


def test_the_administrator_of_a_domain_sees_its_part_of_quarantined_mail(make_milter, make_server):
    milters = [{"address": make_milter({"E": packet("q", "a virus") + ACCEPT}).address}]
    server = make_server(settings={"milters": milters}, listeners=logins.listeners("smtp", "admin"))
    other = f"ann@{delegation.OTHER}"
    server.domain_add(delegation.OTHER)
    for user in (USER, other):
        server.user_add(user, PASSWORD)
    for sender, recipients in ((STRANGER, [USER, other]), (STRANGER, [USER]), (USER, [other])):
        with smtplib.SMTP(*server.address("smtp", "none"), "mx.example.com", timeout=60) as client:
            client.sendmail(sender, recipients, MESSAGE)
    api, path = delegation.client(server, "customer", domains=[delegation.OWN]), "/mailQueues/outgoing/mails"
    both, own = api.get(path)
    assert both["recipients"] == own["recipients"] == [USER] and api.get(f"{path}?recipient={other}") == []
    assert delegation.MARKER not in str(api.get("/trace?since=1h"))
    assert [api.status("POST", f"{path}/{one['name']}?action=release") for one in (both, own)] == [403, 204]
    assert until(lambda: server.cli("--json", "message", "list", USER).stdout.strip() != b"[]")


@pytest.mark.asan
@pytest.mark.problem("MILTER")
def test_a_broken_milter_defers_mail(make_milter, filtered):
    milter = make_milter()
    server = filtered(milter)
    usual = milter.script
    faults = [
        ("O", b"HTTP/1.1 400 Bad Request\r\n", "is this a milter"),
        ("O", packet("O", 1, 0, 0), "version 1"),
        ("M", CLOSE, "closed the connection"),
        ("R", packet("h", "X-Early", "1"), "unexpected reply"),
        ("B", CLOSE, "closed the connection"),
        ("E", packet("h", "Bad Name", "1"), "malformed change"),
        ("E", packet("y", "250 fine"), "no 4xx or 5xx"),
        ("E", packet("+", "<nobody@example.org>") + ACCEPT, "nobody@example.org"),
    ]
    for code, reply, reason in faults:
        milter.script = usual | {code: reply}
        assert refusal(server, LARGE)[1] == 451, reason
        assert reason in server.events("milter-failed")[-1]["reason"]
    assert inbox(server) == []
    with repairing_after_restart(server, "milter", "nobody@example.org"):
        milter.script = usual
        assert refusal(server) is None


@pytest.mark.parametrize(("action", "code", "stored"), [("tempfail", 451, (0, 0)), ("reject", 550, (0, 0)),
                                                        ("accept", None, (1, 0)), ("quarantine", None, (0, 0))])  # fmt: skip
def test_the_default_action_applies_to_an_unreachable_milter(make_milter, filtered, action, code, stored):
    milter = make_milter()
    milter.close()
    server = filtered(milter, default_action=action)
    found = refusal(server)
    assert (found and found[1]) == code
    assert (len(inbox(server)), len(messages_in(server, "Junk"))) == stored
    assert len(queued(server, "--state", "quarantined")) == (action == "quarantine")
    assert "cannot connect" in server.events("milter-failed")[0]["reason"]


def test_a_silent_milter_times_out(make_milter, filtered):
    server = filtered(make_milter({"E": b""}), content_seconds=1)
    assert refusal(server)[:2] == ("END", 451)
    assert "timeout" in server.events("milter-failed")[0]["reason"]


@pytest.mark.long
def test_progress_restarts_the_timeout(make_milter, filtered):
    def work(_, peer):
        for _ in range(24):
            time.sleep(0.25)
            peer.sendall(packet("p"))
        return CONTINUE

    assert refusal(filtered(make_milter({"E": work}), content_seconds=4)) is None


@pytest.mark.tsan
def test_a_stalled_milter_does_not_prevent_a_stop(make_milter, filtered):
    milter = make_milter({"M": b""})
    server = filtered(milter, command_seconds=3600, settings={"workers": {"stop_seconds": 0}})
    with contextlib.closing(smtplib.SMTP(*server.address("smtp"), local_hostname="mx.example.com", timeout=60)) as client:
        client.send(f"MAIL FROM:<{STRANGER}>\r\n")
        until(lambda: milter.arguments("M"))
        server.stop()
    assert server.events("stopped")
