# SPDX-License-Identifier: Apache-2.0
"""The life of the front process: its start, what it holds, crashes, reloads and stops."""

import imaplib
import json
import os
import pathlib
import pwd
import signal
import smtplib
import socket
import ssl
import time

import pytest

from support import problems
from support.posthouse import HOSTNAME, Server
from support.remedies import accept_event

USER = "ann@example.org"
PASSWORD = "correct-horse-battery"


def with_sanitizers(test):
    return pytest.mark.asan(pytest.mark.tsan(test))


def wait_until(condition):
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def front_pid(server):
    return int(server.events("front-started")[-1]["pid"])


def status(pid):
    lines = pathlib.Path(f"/proc/{pid}/status").read_text().splitlines()
    return {name: value.split() for name, _, value in (line.partition(":") for line in lines)}


def has_ended(pid):
    try:
        return status(pid)["State"][0] == "Z"
    except (FileNotFoundError, ProcessLookupError):
        return True


def context(server):
    made = ssl.create_default_context(cafile=server.authority.certificate)
    made.check_hostname = False
    return made


def logged_in(server, is_tls=True):
    if is_tls:
        client = imaplib.IMAP4_SSL(*server.address("imap", "implicit"), ssl_context=context(server), timeout=30)
    else:
        client = imaplib.IMAP4(*server.address("imap"), timeout=30)
    client.login(USER, PASSWORD)
    return client


@pytest.fixture
def server():
    with Server() as made:
        made.domain_add("example.org")
        made.user_add(USER, PASSWORD)
        yield made


@pytest.mark.unsanitized
def test_it_has_no_privileges_and_no_secrets(monkeypatch):
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "not for the front")
    with Server({"sandbox": {"front_user": "daemon"}}) as server:
        pid = front_pid(server)
        uid = pwd.getpwnam("daemon").pw_uid if os.geteuid() == 0 else os.geteuid()
        state = status(pid)
        assert (state["Uid"], state["Seccomp"], state["NoNewPrivs"]) == ([str(uid)] * 4, ["2"], ["1"])
        assert int(state["CapPrm"][0], 16) == 0
        if os.geteuid() != 0:
            with pytest.raises(PermissionError):
                os.listdir(f"/proc/{pid}/fd")
            return
        assert b"AWS" not in pathlib.Path(f"/proc/{pid}/environ").read_bytes()
        held = [os.readlink(path).partition(":")[0] for path in pathlib.Path(f"/proc/{pid}/fd").iterdir()]
        assert set(held) == {"/dev/null", "socket", "anon_inode"}
        assert held.count("socket") == 1


@with_sanitizers
@pytest.mark.problem("FRONT")
def test_a_crash_loses_no_acknowledged_mail_and_is_reported(server):
    secured, in_clear = logged_in(server), logged_in(server, is_tls=False)
    with smtplib.SMTP(*server.address("smtp"), timeout=30) as sender:
        sender.sendmail("bob@example.net", [USER], b"Subject: acknowledged\r\n\r\ntext\r\n")
        sender.mail("bob@example.net")
        sender.rcpt(USER)
        assert sender.docmd("DATA")[0] == 354
        sender.send(b"Subject: cut off\r\n\r\nthe first half\r\n")
        os.kill(front_pid(server), signal.SIGKILL)
        with pytest.raises(smtplib.SMTPServerDisconnected):
            sender.getreply()
    with pytest.raises((imaplib.IMAP4.abort, OSError)):
        secured.noop()
    assert in_clear.select()[1] == [b"1"], "the core has this socket itself"
    in_clear.logout()
    problems.assert_reported(server, "front", "signal 9")
    with logged_in(server) as client:
        assert client.select()[1] == [b"1"]
    assert len(server.events("front-started")) == 2
    accept_event(server, "front")


@pytest.mark.extended
@pytest.mark.problem("FRONT_DOWN")
def test_a_front_that_hangs_is_a_problem_until_it_is_replaced(server):
    os.kill(front_pid(server), signal.SIGSTOP)
    with problems.repairing(server, "front-down"):
        wait_until(lambda: len(server.events("front-started")) == 2)
    logged_in(server).logout()


@pytest.mark.problem("FRONT_STARTER")
def test_a_missing_starter_is_a_problem_until_a_restart(server):
    os.kill(int(status(front_pid(server))["PPid"][0]), signal.SIGKILL)
    with problems.repairing(server, "front-starter"):
        server.restart()


@with_sanitizers
def test_a_new_front_gets_the_reloaded_certificate(server):
    def serial():
        with context(server).wrap_socket(socket.create_connection(server.address("pop3", "implicit"), timeout=30)) as client:
            return client.getpeercert()["serialNumber"]

    old = serial()
    certificate, key = server.authority.issue("renewed", [f"DNS:{HOSTNAME}"])
    server.config["tls"]["certificates"] = [{"certificate": str(certificate), "key": str(key)}]
    server.write_config()
    server.cli("reload")
    renewed = serial()
    os.kill(front_pid(server), signal.SIGKILL)
    wait_until(lambda: server.events("front-failed"))
    assert old != renewed == serial()


@with_sanitizers
def test_the_list_of_connections_shows_the_clients_socket(server):
    with logged_in(server) as client:
        (listed,) = json.loads(server.cli("connection", "list", "--json").stdout)
        assert listed["user"] == USER
        assert listed["tls"] is True
        assert listed["address"].endswith(f":{client.sock.getsockname()[1]}")
        assert listed["bytes_in"] > 200


@with_sanitizers
@pytest.mark.parametrize("how", ["signal to the group", "drain"])
def test_clients_get_their_goodbye_and_no_process_stays(server, how):
    client = logged_in(server)
    front = front_pid(server)
    starter = int(status(front)["PPid"][0])
    if how == "drain":
        server.drain()
    else:
        os.killpg(server.process.pid, signal.SIGTERM)  # as systemd does
        server.stop()
    assert client.readline().startswith(b"* BYE [UNAVAILABLE]")
    assert has_ended(front)
    assert has_ended(starter)
    assert server.events("front-failed") == []


def test_it_ends_with_a_killed_server(server):
    front = front_pid(server)
    starter = int(status(front)["PPid"][0])
    server.kill9()
    wait_until(lambda: has_ended(front) and has_ended(starter))


@pytest.mark.extended
def test_a_server_that_cannot_start_a_front_exits_with_an_error(server):
    front = front_pid(server)
    os.kill(int(status(front)["PPid"][0]), signal.SIGKILL)
    problems.assert_reported(server, "front-starter")
    logged_in(server).logout()
    os.kill(front, signal.SIGKILL)
    problems.assert_reported(server, "front-down")
    assert server.cli("health", check=False).returncode != 0
    assert server.process.wait(60) == 69
    server.process = None
    assert "posthouse-start has ended" in server.events("failed")[0]["reason"]


@with_sanitizers
@pytest.mark.parametrize("is_tls", [False, True])
def test_commands_sent_with_the_login_are_not_lost(server, is_tls):
    message = b"Subject: large\r\n\r\n" + b"".join(b"%d\r\n" % number for number in range(200000))
    client = socket.create_connection(server.address("imap", "implicit" if is_tls else "starttls"), timeout=30)
    with context(server).wrap_socket(client) if is_tls else client as client:
        client.sendall(b"a LOGIN %s %s\r\nb APPEND INBOX {%d+}\r\n%s\r\nc SELECT INBOX\r\nd FETCH 1 BODY[]\r\ne LOGOUT\r\n"
                       % (USER.encode(), PASSWORD.encode(), len(message), message))
        replies = client.makefile("rb").read()
    assert message in replies
    assert b"\r\ne OK" in replies


def slow_reader(server, size):
    """Returns a TLS session that has asked for a message of SIZE bytes, which fits the buffers between the core and the client."""
    server.deliver(b"Subject: large\r\n\r\n" + b"12345678\r\n" * (size // 10), USER)
    client = socket.socket()
    client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16384)
    client.settimeout(30)
    client.connect(server.address("imap", "implicit"))
    client = context(server).wrap_socket(client)
    client.sendall(b"a LOGIN %s %s\r\nb SELECT INBOX\r\nc FETCH 1 BODY.PEEK[]\r\n" % (USER.encode(), PASSWORD.encode()))
    replies = client.makefile("rb")
    while not replies.readline().startswith(b"* 1 FETCH"):
        pass
    return client, replies


@with_sanitizers
def test_a_stop_waits_for_the_answer_that_the_front_holds(server):
    client, replies = slow_reader(server, 260000)
    with client, replies:
        server.process.send_signal(signal.SIGTERM)
        time.sleep(3)  # longer than a client gets for a last line
        rest = replies.read()
    assert b"\r\nc OK" in rest
    assert rest.splitlines()[-1].startswith(b"* BYE")
    server.stop()


@with_sanitizers
@pytest.mark.parametrize("last", [b"", b"d LOGOUT\r\n"])
def test_a_client_that_half_closes_gets_every_reply(server, last):
    client, replies = slow_reader(server, 260000)
    with client, replies:
        client.sendall(last)
        socket.socket.shutdown(client, socket.SHUT_WR)  # SSLSocket.shutdown would drop the TLS state
        time.sleep(0.5)
        rest = replies.read()
    assert b"\r\nc OK" in rest
    assert (b"\r\nd OK" in rest) == bool(last)


@with_sanitizers
def test_close_notify_is_answered(server):
    with context(server).wrap_socket(socket.create_connection(server.address("pop3", "implicit"), timeout=30)) as client:
        assert client.recv(1000).startswith(b"+OK")
        assert client.unwrap().recv(1) == b""


def test_everything_works_when_a_forbidden_call_would_kill_it():
    with Server({"sandbox": {"seccomp": "kill"}}) as server:
        server.domain_add("example.org")
        server.user_add(USER, PASSWORD)
        server.cli("reload")
        with logged_in(server) as client:
            client.append("INBOX", None, None, b"Subject: large\r\n\r\n" + b"line\r\n" * 500000)
            client.select()
            assert len(client.fetch("1", "BODY[]")[1][0][1]) > 3000000
        assert server.events("front-failed") == []
