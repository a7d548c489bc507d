# SPDX-License-Identifier: Apache-2.0
"""posthouse metrics: exactly what clients did, in the form that Prometheus reads."""

import http.client
import imaplib
import poplib
import re
import smtplib
import socket
import ssl
import time

import pytest

from support.jmap import Jmap
from support.metrics import Metrics, metrics_of
from support.posthouse import ROOT
from support.process import run

from conftest import PASSWORD, SETTINGS, USER, Store

MESSAGE = b"From: <a@example.net>\r\nSubject: Hello\r\n\r\nLine\r\n"


@pytest.fixture
def server(online):
    return online.add_alice()


def deliver(server, *recipients):
    with smtplib.LMTP(*server.address("lmtp", "none")) as client:
        client.sendmail("a@example.net", recipients, MESSAGE)


def test_without_a_server_there_are_none(offline):
    assert offline.error("metrics") == (69, "unavailable")


@pytest.mark.peer
def test_the_linter_of_prometheus_finds_nothing(server):
    deliver(server, USER)
    lint = run("promtool", "check", "metrics", stdin=server.cli("metrics").stdout)
    assert (lint.stdout, lint.stderr) == (b"", b"")


def test_the_server_itself(server):
    found = metrics_of(server)
    assert found.get("posthouse_info", version=server.json("status")["version"], engine="sqlite") == 1
    assert found.types["process_cpu_seconds_total"] == "counter"
    assert found.get("posthouse_connections") == 1


def test_a_delivery(server):
    deliver(server, USER)
    found = metrics_of(server)
    assert found.by("posthouse_deliveries_total", "result") == {"stored": 1}
    assert found.by("posthouse_delivered_bytes_total", "protocol") == {"lmtp": len(MESSAGE)}
    assert found.by("posthouse_delivered_recipients_total", "protocol") == {"lmtp": 1}
    assert found.get("posthouse_delivery_duration_seconds_count", protocol="lmtp") == 1
    assert found.get("posthouse_delivery_duration_seconds_bucket", protocol="lmtp", le="+Inf") == 1
    assert found.get("posthouse_delivery_duration_seconds_sum", protocol="lmtp") > 0
    commands = found.by("posthouse_commands_total", "command", protocol="lmtp", result="ok")
    assert commands == {"LHLO": 1, "MAIL": 1, "RCPT": 1, "DATA": 1, "QUIT": 1}


def test_deliveries_that_do_not_arrive(server):
    with smtplib.SMTP(*server.address("smtp")) as client:
        with pytest.raises(smtplib.SMTPRecipientsRefused):
            client.sendmail("a@example.net", "nobody@example.org", MESSAGE)
        with pytest.raises(smtplib.SMTPDataError):
            client.sendmail("a@example.net", USER, b"Received: x\r\n" * 200 + MESSAGE)
    found = metrics_of(server)
    assert found.by("posthouse_deliveries_total", "result") == {"refused": 1}
    assert found.by("posthouse_commands_total", "result", command="RCPT") == {"ok": 1, "error": 1}
    assert found.by("posthouse_delivered_bytes_total", "protocol") == {}


def test_a_pop3_session(server):
    deliver(server, USER)
    client = poplib.POP3(*server.address("pop3"))
    with pytest.raises(poplib.error_proto):
        client._shortcmd("FROB")
    with pytest.raises(poplib.error_proto):
        client.stat()
    client.user(USER)
    client.pass_(PASSWORD)
    assert client.stat()[0] == 1
    client.retr(1)
    client.retr(1)
    client.quit()
    found = metrics_of(server)
    assert found.by("posthouse_commands_total", "command", protocol="pop3", result="ok") == {
        "USER": 1, "PASS": 1, "STAT": 1, "RETR": 2, "QUIT": 1}
    assert found.by("posthouse_commands_total", "command", protocol="pop3", result="error") == {"other": 1, "STAT": 1}
    assert found.by("posthouse_command_duration_seconds_count", "command", protocol="pop3") == {
        "USER": 1, "PASS": 1, "STAT": 2, "RETR": 2, "QUIT": 1, "other": 1}
    assert found.by("posthouse_sessions_total", "protocol") == {"admin": 4, "lmtp": 1, "pop3": 1}
    assert found.by("posthouse_sessions_open", "protocol") == {"admin": 1}
    assert found.by("posthouse_session_ends_total", "reason", protocol="pop3") == {"service": 1}
    [session] = [one for one in server.events("session") if one["protocol"] == "pop3"]
    assert found.get("posthouse_received_bytes_total", protocol="pop3") == int(session["bytes_in"])
    assert found.get("posthouse_sent_bytes_total", protocol="pop3") == int(session["bytes_out"])


def test_logins(server):
    for password in (PASSWORD, "wrong", "wrong too"):
        client = poplib.POP3(*server.address("pop3"))
        client.user(USER)
        try:
            client.pass_(password)
        except poplib.error_proto:
            assert password != PASSWORD
        client.quit()
    client = imaplib.IMAP4(*server.address("imap"))
    with pytest.raises(imaplib.IMAP4.error):
        client.login(USER, "wrong")
    client.logout()
    found = metrics_of(server)
    assert found.by("posthouse_logins_total", "result", protocol="pop3") == {"ok": 1, "denied": 2}
    assert found.by("posthouse_logins_total", "result", protocol="imap") == {"denied": 1}


def test_a_maildrop_in_use_is_no_wrong_password(server):
    first, second = (poplib.POP3(*server.address("pop3")) for _ in range(2))
    for client in (first, second):
        client.user(USER)
    first.pass_(PASSWORD)
    with pytest.raises(poplib.error_proto, match="IN-USE"):
        second.pass_(PASSWORD)
    assert metrics_of(server).by("posthouse_logins_total", "result", protocol="pop3") == {"ok": 1, "busy": 1}
    first.quit()
    second.quit()


def test_an_imap_session(server):
    deliver(server, USER)
    with imaplib.IMAP4(*server.address("imap")) as client:
        client.login(USER, PASSWORD)
        client.select()
        client.uid("FETCH", "1:*", "(FLAGS)")
        client.fetch("1", "(BODY[])")
        with pytest.raises(imaplib.IMAP4.error):
            client.select("a\x01b")
    found = metrics_of(server)
    commands = found.by("posthouse_commands_total", "command", protocol="imap", result="ok")
    assert commands == {"CAPABILITY": 1, "LOGIN": 1, "SELECT": 1, "FETCH": 2, "LOGOUT": 1}


def test_tls_by_version(server):
    trust = ssl.create_default_context(cafile=server.authority.certificate)
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3, ssl.TLSVersion.TLSv1_3):
        trust.maximum_version = version
        poplib.POP3_SSL(*server.address("pop3", "implicit"), context=trust).quit()
    client = poplib.POP3(*server.address("pop3"))
    client.stls(trust)
    client.quit()
    found = metrics_of(server)
    assert found.by("posthouse_tls_handshakes_total", "version") == {"TLSv1.2": 1, "TLSv1.3": 3}


def test_labels_hold_nothing_that_a_peer_says(server):
    with smtplib.SMTP(*server.address("smtp")) as client:
        for word in ("EVIL", "Q" * 300, 'A"B'):
            client.docmd(word)
    text = server.cli("metrics").stdout
    assert b"EVIL" not in text and b"QQQ" not in text.upper()
    assert metrics_of(server).get("posthouse_commands_total", protocol="smtp", command="other", result="error") == 3


def test_the_store(server):
    deliver(server, USER)
    deliver(server, USER)
    found = metrics_of(server)
    statements = found.by("posthouse_statements_total", "statement", result="ok")
    assert statements["MESSAGE_ID_INSERT"] == 2
    durations = found.by("posthouse_statement_duration_seconds_count", "statement")
    assert durations["MESSAGE_ID_INSERT"] == 2
    listed = server.json("status")["statements"]
    assert listed["MESSAGE_ID_INSERT"]["count"] == 2
    assert found.by("posthouse_statements_total", "statement", result="error") == {}
    assert found.by("posthouse_segments", "state") == {"sound": 1}
    assert found.get("posthouse_content_bytes", state="live") > 0
    assert 0 < found.get("posthouse_disk_free_bytes") <= found.get("posthouse_disk_size_bytes")
    assert found.get("posthouse_data_bytes") > 0
    assert found.get("posthouse_store_broken") == 0


def test_tasks(server):
    assert b'posthouse_tasks{state="waiting"} 0\nposthouse_tasks{state="running"} 0\n' in server.cli("metrics").stdout
    # Where nothing was looked at yet, an alert counts from the start.
    since = metrics_of(server).get("posthouse_looked_at_since_timestamp_seconds", task="check")
    assert time.time() - 60 < since <= time.time()
    began = time.time()
    server.cli("task", "await", server.cli("task", "submit", "check").stdout.decode().strip())
    found = metrics_of(server)
    assert began - 1 <= found.get("posthouse_looked_at_since_timestamp_seconds", task="check") <= time.time()
    assert found.get("posthouse_task_findings", task="check") == 0
    assert began - 1 <= found.by("posthouse_task_completed_timestamp_seconds", "task")["check"] <= time.time()
    assert found.by("posthouse_task_done", "task") == {}


def test_when_the_certificate_expires(server):
    """The test's authority gives thirty days."""
    left = metrics_of(server).get("posthouse_certificate_expires_timestamp_seconds") - time.time()
    assert 29 < left / 86400 <= 30


def test_all_are_in_the_documentation(server):
    deliver(server, USER)
    documented = set(re.findall(r"^\| `(\w+)`", (ROOT / "docs/reference/metrics.md").read_text(), re.M))
    written = set(re.findall(r"^# TYPE (\w+)", server.cli("metrics").stdout.decode(), re.M))
    assert written <= documented
    elsewhere = {name for name in documented if name.startswith(("posthouse_cassandra_", "posthouse_outbound_", "posthouse_task_"))}
    elsewhere |= {name for name in documented if name.startswith("posthouse_ldap_")}  # test_ldap.py
    elsewhere |= {name for name in documented if name.startswith("posthouse_cluster_")}  # cassandra/test_notifications.py
    elsewhere |= {name for name in documented if name.startswith("posthouse_deletion_")}  # cassandra/test_background_deletion.py
    not_yet = {"posthouse_tls_handshakes_total", "posthouse_logins_total"}
    elsewhere |= {f"posthouse_{check}_results_total" for check in ("spf", "dkim", "dmarc", "blocklist")}  # outbound/test_sender_auth.py
    elsewhere |= {name for name in documented if name.startswith(("posthouse_backup_", "posthouse_mirror_"))}  # their own test files
    elsewhere.add("posthouse_problems")  # test_problems.py
    elsewhere.add("posthouse_acme_names")  # test_acme.py
    assert documented - written - elsewhere <= not_yet


def test_by_http():
    """What is asked there is counted too."""
    listeners = [{"protocol": "admin", "address": "127.0.0.1:0", "tls": "none"}]
    with Store(settings=SETTINGS, listeners=listeners) as server:
        token = server.json("token", "create", "prometheus", "--scope", "metrics")["token"]
        for _ in range(2):
            connection = http.client.HTTPConnection(*server.address("admin", "none"), timeout=60)
            connection.request("GET", "/metrics", headers={"Authorization": f"Bearer {token}"})
            response = connection.getresponse()
            text = response.read()
            connection.close()
        assert response.status == 200
        assert response.headers["Content-Type"] == "text/plain; version=0.0.4; charset=utf-8"
        commands = Metrics(text).by("posthouse_commands_total", "command", protocol="admin")
        assert commands == {"token create": 1, "metrics": 1}


def test_jmap():
    """It comes by HTTP: methods are its commands, and every request is a login."""
    listeners = [{"protocol": "jmap", "address": "127.0.0.1:0", "tls": "none"}]
    with Store(settings=SETTINGS, listeners=listeners) as server:
        server.add_alice()
        with Jmap(server.address("jmap", "none"), USER, PASSWORD) as client:
            client.request([["Core/echo", {}, "0"], ["Nonsense/get", {}, "1"], ["Mailbox/get", {"accountId": "wrong"}, "2"]])
            inbox = client.call("Mailbox/get")["list"][0]["id"]
            client.many(
                ("Email/set", {"create": {"k": {"mailboxIds": {inbox: True}, "from": [{"email": USER}], "to": [{"email": USER}]}}}),
                ("EmailSubmission/set", {"create": {"s": {"emailId": "#k", "identityId": "self"}}}))
        with Jmap(server.address("jmap", "none"), USER, "wrong") as stranger:
            assert stranger.http("GET", "/.well-known/jmap")[0].status == 401
        with Jmap(server.address("jmap", "none"), USER, PASSWORD) as nobody:
            nobody.headers = {}
            assert nobody.http("GET", "/.well-known/jmap")[0].status == 401
        found = metrics_of(server)
    assert found.by("posthouse_commands_total", "command", protocol="jmap", result="ok") == {
        "Core/echo": 1, "Mailbox/get": 1, "Email/set": 1, "EmailSubmission/set": 1}
    assert found.by("posthouse_commands_total", "command", protocol="jmap", result="error") == {"other": 1, "Mailbox/get": 1}
    assert found.by("posthouse_logins_total", "result", protocol="jmap") == {"ok": 5, "denied": 1}
    assert found.by("posthouse_deliveries_total", "result", protocol="jmap") == {"stored": 1}
    assert found.get("posthouse_sessions_total", protocol="jmap") == 3
    assert found.get("posthouse_delivered_recipients_total", protocol="jmap") == 1


def test_connections_by_http_are_sessions():
    """With their octets, also while they are open."""
    listeners = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": tls} for protocol, tls in
                 (("jmap", "none"), ("jmap", "implicit"), ("admin", "none"))]  # fmt: skip
    with Store(settings=SETTINGS, listeners=listeners) as server:
        server.add_alice()
        before = metrics_of(server)
        assert before.by("posthouse_sessions_total", "protocol").keys() == {"admin"}
        with Jmap(server.address("jmap", "none"), USER, PASSWORD) as client:
            blob = client.upload(bytes(200_000))
            found = metrics_of(server)
            assert found.get("posthouse_sessions_open", protocol="jmap") == 1
            assert 200_000 < found.get("posthouse_received_bytes_total", protocol="jmap") < 210_000
            assert found.get("posthouse_sent_bytes_total", protocol="jmap") < 10_000
            client.download(blob)
            found = metrics_of(server)
            assert 200_000 < found.get("posthouse_sent_bytes_total", protocol="jmap") < 220_000
        trust = ssl.create_default_context(cafile=server.authority.certificate)
        for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
            trust.maximum_version = version
            with Jmap(server.address("jmap", "implicit"), USER, PASSWORD, tls=trust) as client:
                assert client.session()["username"] == USER
        with socket.create_connection(server.address("jmap", "implicit")) as scanner:
            scanner.sendall(b"GET / HTTP/1.1\r\n\r\n")
            while scanner.recv(100):
                pass
        with Jmap(server.address("jmap", "none"), USER, PASSWORD) as client:
            client.session()
            assert server.json("connection", "close", USER) == {"closed": 1}
            assert client.connection.sock.recv(1) == b""
        connection = http.client.HTTPConnection(*server.address("admin", "none"), timeout=60)
        connection.request("GET", "/openapi.json")
        connection.getresponse().read()
        # It, and the one that asks; the server has to notice the others' ends.
        while (found := metrics_of(server)).by("posthouse_sessions_open", "protocol") != {"admin": 2}:
            pass
        connection.close()
    assert found.get("posthouse_sessions_total", protocol="jmap") == 4
    assert found.by("posthouse_session_ends_total", "reason", protocol="jmap") == {"peer": 3, "operator": 1}
    assert found.by("posthouse_tls_handshakes_total", "version", protocol="jmap") == {"TLSv1.2": 1, "TLSv1.3": 1, "failed": 1}
