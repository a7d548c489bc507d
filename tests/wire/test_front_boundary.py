# SPDX-License-Identifier: Apache-2.0
"""What a compromised front process cannot do. hostile_front.c takes over the real one, inside its sandbox."""

import errno
import os
import pathlib
import socket

import front_frames as frames
import pytest
from front_frames import Front

from support import client_certificates, preload, problems
from support.posthouse import Server

SOURCE = pathlib.Path(__file__).with_name("hostile_front.c")
USER = b"ann@example.org"
PASSWORD = b"correct-horse-battery"
SECRET = b"Subject: the secret\r\n\r\nnobody may read this\r\n"
ANY = "127.0.0.1:0"


def hostile_server(settings, listeners):
    server = Server(settings, listeners)
    server.directory.chmod(0o755)
    server.prefix = preload.prefix(SOURCE, server.directory)
    return server


def attempts(seccomp):
    """Returns the errno of each action. The front has the user of the core, and there is no Landlock."""
    listeners = [{"protocol": "pop3", "address": ANY, "tls": "none"}]
    sandbox = {"landlock": False, "seccomp": seccomp, "front_user": "nobody"}
    server = hostile_server({"user": "nobody", "sandbox": sandbox}, listeners)
    if os.geteuid() == 0:
        server.data_dir.rmdir()
    with server, socket.create_connection(server.address("pop3", "none"), timeout=30) as client:
        store = min(server.data_dir.glob("*.db"))
        client.sendall(f"T{server.process.pid} {store} {server.data_dir}/admin.sock\n".encode())
        results = {name: int(number) for name, number in map(str.split, client.makefile())}
        return results, server.log_text()


@pytest.mark.unsanitized
def test_the_sandbox_refuses_each_forbidden_action():
    results, log = attempts("enforce")
    assert len(results) == 21
    assert results == dict.fromkeys(results, errno.EPERM)
    assert "forged" not in log


def test_only_the_sandbox_refuses_them():
    results, _ = attempts("off")
    assert len(results) == 21
    assert [name for name, number in results.items() if number == errno.EPERM] == []
    assert results["read-file"] == results["connect"] == results["signal"] == 0


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return client_certificates.root_ca(tmp_path_factory.mktemp("authority"), "Clinic")


@pytest.fixture(scope="module")
def server(authority):
    listeners = [{"protocol": protocol, "address": ANY, "tls": "starttls"}
                 for protocol in ("smtp", "submission", "lmtp", "pop3", "imap", "managesieve")]
    listeners += [
        {"protocol": "pop3", "address": ANY, "tls": "none", "proxy_protocol": True},
        {"protocol": "imap", "address": ANY, "tls": "implicit", "client_certificate": "required",
         "client_ca_file": str(authority.path), "sasl_external": True},
    ]
    settings = {"proxy_protocol": {"networks": ["127.0.0.1/32"]}, "limits": {"errors": 1000, "message_bytes": 2000}}
    with hostile_server(settings, listeners) as made:
        made.domain_add("example.org")
        made.user_add(USER.decode(), PASSWORD.decode())
        made.deliver(SECRET, USER.decode())
        yield made


def test_the_frames_of_this_test_are_those_of_the_server(server):
    with Front(server.address("pop3")) as front:
        assert front.ask(frames.pop3("USER", USER)).startswith(b"+OK")
        front.ask(frames.pop3("PASS", PASSWORD))
        assert front.instruction == frames.GIVE_BACK
        front.socket.sendall(frames.frame(frames.UNREAD, b"RETR 1\r\nQUIT\r\n"))
        assert b"nobody may read this" in front.stream.read()


def with_reading(request, reading):
    return frames.frame(frames.REQUEST, request[frames.HEADER.size:], reading)


def test_a_login_with_nothing_after_it_ends_the_stream_without_a_question(server):
    with Front(server.address("imap")) as front:
        front.socket.sendall(with_reading(frames.imap("LOGIN", USER, PASSWORD), frames.PAUSES_EMPTY))
        assert front.stream.readline().startswith(b"a OK")  # on the client's socket, and not in a frame


def test_the_reply_to_a_login_waits_for_output_that_the_front_may_hold(server):
    with Front(server.address("imap")) as front:
        front.socket.sendall(with_reading(frames.imap("NOOP"), frames.CONTINUES))
        kind, _, length = frames.HEADER.unpack(front.stream.read(frames.HEADER.size))
        assert kind == frames.OUTPUT and front.stream.read(length).startswith(b"a OK")
        assert front.ask(with_reading(frames.imap("LOGIN", USER, PASSWORD), frames.PAUSES_EMPTY)) == b""
        assert front.instruction == frames.GIVE_BACK


@pytest.mark.parametrize("protocol, make, refusal, first", [
    ("pop3", lambda row: frames.pop3(row, b"1"), b"-ERR", frames.POP3_ROWS.index("STAT")),
    ("imap", lambda row: frames.imap(row, b"INBOX", b"1"), b"a BAD", len(frames.IMAP_ROWS)),
    ("managesieve", lambda row: frames.sieve(row, b"name", b"keep;"), b"NO", len(frames.SIEVE_ROWS)),
], ids=["pop3", "imap", "managesieve"])
def test_no_command_that_needs_a_login_runs_without_one(server, protocol, make, refusal, first):
    with Front(server.address(protocol)) as front:
        for row in [0, *range(first, 256)]:
            if protocol != "pop3" or row != frames.POP3_ROWS.index("QUIT"):
                assert front.ask(make(row)).startswith(refusal), row


def test_the_core_checks_the_password(server):
    with Front(server.address("imap")) as front:
        for password in (None, b"", b"wrong", PASSWORD + b"\0"):
            assert front.ask(frames.imap("LOGIN", USER, password)).startswith(b"a NO"), password
            assert front.instruction == frames.READ


def test_the_core_checks_who_names_a_client(server):
    with Front(server.address("imap")) as front:
        assert b"a OK" in front.ask(frames.imap("ID", client_ip=b"192.0.2.77"))
        assert front.ask(frames.imap("LOGIN", b"named@example.org", b"wrong")).startswith(b"a NO")
    (login,) = [event for event in server.events("login") if event.get("user") == "named@example.org"]
    assert login["remote"].startswith("127.0.0.1:")


@pytest.mark.parametrize("protocol", ["smtp", "submission", "lmtp"])
def test_every_smtp_request_in_every_state(server, protocol):
    hello = frames.smtp("LHLO" if protocol == "lmtp" else "EHLO", b"front")
    steps = [hello, frames.smtp("MAIL", address=b"a@example.net"), frames.smtp("RCPT", address=USER), frames.smtp("DATA")]
    for done in range(len(steps) + 1):
        for row in range(23):
            with Front(server.address(protocol)) as front:
                for step in steps[:done]:
                    front.ask(step)
                reply = front.ask(frames.smtp(row, address=b"victim@example.net"))
                assert row != frames.SMTP_ROWS.index("RCPT") or not reply.startswith(b"2"), reply
    assert [line for line in server.events("message") if line["protocol"] == protocol] == []


def test_the_core_applies_its_own_limits(server):
    with Front(server.address("smtp")) as front:
        front.ask(frames.smtp("MAIL", address=b"a@example.net"))
        for address in (b"", b"@", b"a b@@example.org", b"victim@example.net", b"ann@example.org>@example.net"):
            assert front.ask(frames.smtp("RCPT", address=address)).startswith(b"5"), address
        assert front.ask(frames.smtp("RCPT", address=USER)).startswith(b"250")
        assert front.ask(frames.smtp("DATA")).startswith(b"354")
        assert front.ask(frames.smtp(content=b"Subject: large\r\n\r\n" + b"line\r\n" * 1000 + b".\r\n")).startswith(b"552")


def assert_rejected(server, address, data):
    before = len(server.events("front-violation"))
    with Front(address) as front:
        assert front.ask(data) == b""
        assert front.instruction is None
    assert len(server.events("front-violation")) == before + 1


@pytest.mark.parametrize("protocol, tls, awaited", [
    ("pop3", "starttls", frames.REQUEST), ("pop3", "none", frames.PROXY), ("imap", "implicit", frames.TLS)])
@pytest.mark.problem("FRONT_VIOLATION")
def test_every_frame_out_of_turn_ends_the_connection(server, protocol, tls, awaited):
    valid = {frames.REQUEST: frames.pop3("CAPA"), frames.PROXY: frames.proxy(), frames.TLS: frames.tls()}
    for kind in range(20):
        if kind != awaited:
            assert_rejected(server, server.address(protocol, tls), valid.get(kind, frames.frame(kind)))
    with problems.repairing(server, "front-violation"):
        server.restart()


@pytest.mark.parametrize("data", [
    frames.HEADER.pack(frames.REQUEST, 0, 2**31),
    frames.frame(frames.REQUEST),
    frames.frame(frames.REQUEST, frames.smtp("NOOP")[frames.HEADER.size:] + b"x"),
    frames.smtp(256),
    frames.smtp("MAIL", address=b"a@example.net\r\nX-Injected: 1"),
    frames.smtp("MAIL", address=b"\xff@example.net"),
    frames.smtp("MAIL", address=b"a" * 901),
    frames.smtp("MAIL", address=b"a@example.net", dsn_text=b"\r\n"),
    frames.smtp("EHLO", b"a\0b"),
], ids=["too long", "empty", "surplus", "number", "line break", "not UTF-8", "long address", "ENVID", "NUL"])
def test_a_request_beyond_its_limits_ends_the_connection(server, data):
    assert_rejected(server, server.address("smtp"), data)


def test_the_core_verifies_the_certificate_itself(server, authority, tmp_path):
    stranger = client_certificates.root_ca(tmp_path, "Clinic").issue("ann", USER.decode())
    for chain in (b"", b"nonsense", stranger.certificate.public_bytes(client_certificates.DER)):
        with Front(server.address("imap", "implicit")) as front:
            assert front.ask(frames.tls(chain)) == b""
            assert front.instruction is None
    genuine = authority.issue("ann", USER.decode()).certificate.public_bytes(client_certificates.DER)
    with Front(server.address("imap", "implicit")) as front:
        assert b"AUTH=EXTERNAL" in front.ask(frames.tls(genuine))


@pytest.mark.parametrize("order, text", [
    (b"C", "sent an invalid message"), pytest.param(b"H", "stopped responding", marks=pytest.mark.extended)])
def test_a_front_that_misbehaves_is_replaced(order, text):
    with hostile_server({}, [{"protocol": "pop3", "address": ANY, "tls": "none"}]) as server:
        with socket.create_connection(server.address("pop3", "none"), timeout=60) as client:
            client.sendall(order)
            assert client.recv(1) == b""
        problems.assert_reported(server, "front", text)
        with Front(server.address("pop3", "none")) as front:
            assert front.greeting.startswith(b"+OK")
