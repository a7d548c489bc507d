# SPDX-License-Identifier: Apache-2.0
"""An office behind one address, lockouts, the log lines of logins and deliveries, and the fail2ban filter."""

import base64
import contextlib
import http.client
import json
import re
import smtplib
import socket
import subprocess

import pytest
from test_api import Api, token

from conftest import PASSWORD, USER, Store
from support.posthouse import ROOT
from support.process import until

BOB = "bob@example.org"
PROTOCOLS = ["imap", "pop3", "submission", "managesieve", "jmap"]
AUTH = {"argon2_memory_kib": 64, "argon2_passes": 1, "failure_delay_ms": 0}
# The command, and the start of its last reply line.
LOGINS = {"imap": ("a AUTHENTICATE PLAIN {}", "a "), "pop3": ("AUTH PLAIN {}", "[+-]"),
          "submission": ("AUTH PLAIN {}", "235|[45]"), "managesieve": ('AUTHENTICATE "PLAIN" "{}"', "OK|NO")}


@contextlib.contextmanager
def office(auth=None, **settings):
    listeners = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": "none"} for protocol in [*PROTOCOLS, "smtp", "admin"]]
    server = Store({"auth": AUTH | (auth or {}), **settings}, listeners)
    with server, contextlib.ExitStack() as server.open:
        server.add_alice().user_add(BOB, PASSWORD)
        server.addresses = {protocol: server.address(protocol, "none") for protocol in PROTOCOLS}
        yield server


def connect(server, protocol):
    """Returns a stream that stays open until the test ends, and the last line of the greeting."""
    with socket.create_connection(server.addresses[protocol], 60) as connection:
        stream = server.open.enter_context(connection.makefile("rwb"))
    greeting = stream.readline()
    while greeting.startswith(b'"'):
        greeting = stream.readline()
    return stream, greeting.decode()


def log_in(server, user, password=PASSWORD, protocol="imap"):
    """Returns the open connection and the reply."""
    if protocol == "jmap":
        client = server.open.enter_context(contextlib.closing(http.client.HTTPConnection(*server.addresses["jmap"], timeout=60)))
        client.request("GET", "/jmap/session", headers={"Authorization": b"Basic " + base64.b64encode(f"{user}:{password}".encode())})
        response = client.getresponse()
        return client, f"{response.status} {response.read().decode()}"
    stream, _ = connect(server, protocol)
    command, last = LOGINS[protocol]
    if protocol == "submission":
        stream.write(b"EHLO client.example.org\r\n")
        stream.flush()
        while stream.readline().startswith(b"250-"):
            pass
    stream.write(command.format(base64.b64encode(f"\0{user}\0{password}".encode()).decode()).encode() + b"\r\n")
    stream.flush()
    while not re.match(last, reply := stream.readline().decode()):
        assert reply
    return stream, reply


def is_let_in(server, user, password=PASSWORD):
    stream, reply = log_in(server, user, password)
    stream.close()
    return reply.startswith("a OK")


def test_a_new_installation_accepts_an_office():
    with office() as server:
        assert all(log_in(server, (USER, BOB)[number % 2])[1].startswith("a OK") for number in range(110))
        assert all(connect(server, "imap")[1].startswith("* OK") for _ in range(110))


@pytest.mark.asan
@pytest.mark.tsan
def test_logged_in_connections_count_for_the_user():
    with office(limits={"connections_per_user": 5}) as server:
        held = [log_in(server, USER, protocol=protocol) for protocol in PROTOCOLS]
        assert [reply for _, reply in held if not re.match(r"a OK|\+OK|235|OK|200", reply)] == []
        for protocol in PROTOCOLS:
            assert "oo many connections of this user" in log_in(server, USER, protocol=protocol)[1]
        assert is_let_in(server, BOB)
        for connection, _ in held:
            connection.close()
            until(lambda: log_in(server, USER)[1].startswith("a OK"))
        assert not is_let_in(server, USER)


@pytest.mark.parametrize("is_trusted", [False, True])
def test_only_unauthenticated_connections_count_for_the_address(is_trusted):
    with office({"trusted_networks": ["127.0.0.0/8"] * is_trusted}, limits={"unauthenticated_per_address": 2}) as server:
        assert all(log_in(server, USER)[1].startswith("a OK") for _ in range(4))
        assert [connect(server, "imap")[1].startswith("* OK") for _ in range(3)] == [True, True, is_trusted]


def test_one_wrong_password_locks_out_only_its_user():
    with office() as server:
        for _ in range(101):
            assert not is_let_in(server, USER, "outdated")
        assert is_let_in(server, BOB)
        assert not is_let_in(server, USER)
        assert [(one["type"], one["user"], one["failures"]) for one in server.json("lockout", "list")] == [("user", USER, 100)]
        assert server.error("lockout", "clear") == (65, "invalid")
        assert server.json("lockout", "clear", USER.upper()) == {"cleared": 1}
        assert server.json("lockout", "list") == []
        assert is_let_in(server, USER)


@pytest.mark.asan
@pytest.mark.parametrize(("names", "rounds"), [(10, 1), (6, 5)])
def test_spraying_locks_out_the_address(names, rounds):
    with office({"failures": 10}) as server:
        for number in range(names * rounds):
            assert not is_let_in(server, f"user{number % names}@example.org", "guess")
        assert not is_let_in(server, BOB)
        api = Api(server, token(server))
        assert [(one["type"], one["address"]) for one in api.ask("GET", "/servers/lockouts")[1]] == [("address", "127.0.0.1")]
        assert api.status("DELETE", "/servers/lockouts" + "/127.0.0.1" * (rounds == 1)) == 204
        assert is_let_in(server, BOB)


def test_a_trusted_address_is_not_locked_out_but_its_users_are():
    with office({"failures": 3, "trusted_networks": ["127.0.0.1"]}) as server:
        assert is_let_in(server, USER)
        for user in [f"user{number}@example.org" for number in range(5)] + [USER] * 3:
            assert not is_let_in(server, user, "guess")
        assert is_let_in(server, BOB)
        assert not is_let_in(server, USER)
        assert [(one["type"], one["user"], one["address"]) for one in server.json("lockout", "list")] == [("pair", USER, "127.0.0.1")]
        server.cli("lockout", "clear", USER)
        assert is_let_in(server, USER)


def test_a_reload_changes_the_trusted_networks():
    with office({"failures": 3}, limits={"unauthenticated_per_address": 1}) as server:

        def trust(*networks):
            server.config["auth"]["trusted_networks"] = list(networks)
            server.write_config()
            assert server.json("reload")["needs_restart"] == []

        assert [connect(server, "imap")[1].startswith("* OK") for _ in range(2)] == [True, False]
        trust("127.0.0.1")
        assert not any(is_let_in(server, f"user{number}@example.org", "guess") for number in range(5))
        assert is_let_in(server, BOB) and server.json("lockout", "list") == []
        trust()
        assert not connect(server, "imap")[1].startswith("* OK")


def test_a_failed_login_names_its_reason():
    with office() as server:
        for protocol in PROTOCOLS:
            log_in(server, USER, "wrong", protocol)
            log_in(server, "nobody@example.org", "wrong", protocol)
        assert [(one["result"], one["reason"]) for one in server.events("login")] == [
            ("denied", "wrong password"), ("denied", "user nobody@example.org does not exist")] * len(PROTOCOLS)


def test_a_delivery_names_all_recipients_and_the_message_id():
    with office(smtp={"subaddress_separator": "+"}) as server:
        many = [f"alice+{number:020}@example.org" for number in range(30)]
        with smtplib.SMTP(*server.address("smtp", "none"), local_hostname="client.example.org") as client:
            client.sendmail("carol@example.net", [USER, BOB], b"Message-Id:\r\n <1@example.net>\r\n\r\nText.\r\n")
            client.sendmail("carol@example.net", many, b"Subject: no id\r\n\r\nText.\r\n")
        server.deliver(b"Message-ID: <3@example.net>\r\n\r\nText.\r\n", BOB)
        first, second, third = server.events("message")
        assert (first["to"], first["message_id"], first["recipients"]) == (f"{USER},{BOB}", "<1@example.net>", "2")
        assert "message_id" not in second
        assert second["to"].split(",") + [one["to"] for one in server.events("message-recipient") if one["id"] == second["id"]] == many
        assert (third["to"], third["message_id"]) == (BOB, "<3@example.net>")


def banned(path, text):
    path.write_text(text)
    return subprocess.run(["fail2ban-regex", "--out", "ip", path, ROOT / "packaging/fail2ban/posthouse.conf"],
                          capture_output=True, text=True, check=True).stdout.split()


@pytest.mark.parametrize("form", ["kv", "json"])
@pytest.mark.peer
def test_fail2ban_finds_the_real_address(form, tmp_path):
    forged = ['x" remote=192.0.2.66:1 user=x result=denied', 'x","remote":"192.0.2.66:1","user":"x","result":"denied"',
              "x\nlevel=info event=login protocol=imap remote=192.0.2.66:1 user=x result=denied", "192.0.2.66", "\\" + "\x01" * 600]
    with office({"failures": 8, "trusted_networks": ["127.0.0.1"]}) as server:
        # The test's server reads its ports from a kv log, so the JSON server reuses the ports.
        server.restart_on_fixed_ports()
        server.addresses = {protocol: server.address(protocol, "none") for protocol in PROTOCOLS}
        server.stop()
        server.config["log"] = {"format": form}
        server.write_config()
        if form == "json":
            server.events = lambda name: [one for one in map(json.loads, server.log_text().split("\n")[:-1]) if one["event"] == name]
        server.start()
        assert is_let_in(server, BOB)
        for protocol in PROTOCOLS:
            log_in(server, USER, "wrong", protocol)
        for name in forged + [USER] * 4:  # the last attempt is refused by the lockout
            assert not is_let_in(server, name, "wrong")
        server.cli("mailbox", "create", USER, forged[0].replace(".", "-"))
        text = server.log_text()
    count = len(PROTOCOLS) + len(forged) + 4
    in_syslog = re.sub(r'(?m)^(?:time=(\S+) |(\{)"time":"([^"]+)",)', r"\1\3 mx posthouse[7]: \2", text)
    assert banned(tmp_path / "log", text + in_syslog + text.replace("127.0.0.1:", "[2001:db8::7]:")) == (
        ["127.0.0.1"] * 2 * count + ["2001:db8::7"] * count)
