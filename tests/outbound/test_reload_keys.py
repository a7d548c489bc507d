# SPDX-License-Identifier: Apache-2.0
"""The values of app/server/live.h after a reload. Blocklists, trusted networks and ACME names are tested with their features."""

import datetime
import imaplib
import json
import smtplib

import pytest
from incoming import STRANGER, connection, rcpt_code, receive
from network import new_address
from sending import PASSWORD, USER, letter, submit, wait_for_inbox

from support.jmap import CORE, Jmap
from support.process import until

pytestmark = [pytest.mark.asan, pytest.mark.tsan]


def reload(server, left=(), **sections):
    """Changes keys of SECTIONS. Returns the error, or None if every key was applied, except those that are LEFT for a restart."""
    for name, keys in sections.items():
        server.config[name] = server.config.get(name, {}) | keys
    server.write_config()
    done = server.cli("--json", "reload", check=False)
    if done.returncode != 0:
        return json.loads(done.stderr)["error"]["text"]
    assert json.loads(done.stdout) == {"reloaded": True, "needs_restart": list(left)}
    return None


def listed(server, *words):
    return json.loads(server.cli("--json", *words).stdout)


def with_user(server):
    server.user_add(USER, PASSWORD)
    return server


def test_relay_networks_apply_to_an_open_session(make_sender, make_peer):
    server = make_sender(relay=make_peer().address)
    with connection(server) as client:
        for networks, code in (([], 550), (["127.0.0.1"], 250), (["192.0.2.0/24"], 550)):
            assert reload(server, outbound={"relay_networks": networks}) is None
            assert rcpt_code(client, "bob@example.net") == code


def test_the_mode_and_the_source_address(make_sender, make_peer, dns):
    mx, relay, source = make_peer(port=25), make_peer(), new_address()
    dns.publish(f"example.net. MX 10 mx.example.net.\nmx.example.net. A {mx.address.split(':')[0]}")
    server = make_sender(dns=dns, outbound={"idle_seconds": 0})
    assert reload(server, outbound={"mode": "relay", "relay_host": relay.address, "relay_tls": "none", "source_ipv4": source}) is None
    submit(server, ["bob@example.net"])
    until(lambda: relay.messages)
    assert (relay.clients, mx.clients) == ([source], [])
    assert reload(server, outbound={"mode": "direct", "source_ipv4": ""}) is None
    submit(server, ["bob@example.net"])
    until(lambda: mx.messages)
    assert len(relay.messages) == 1 and source not in mx.clients


def test_the_size_limit_changes_in_every_protocol(make_server):
    listeners = [{"protocol": name, "address": "127.0.0.1:0", "tls": "starttls"} for name in ("smtp", "imap")]
    listeners.append({"protocol": "jmap", "address": "127.0.0.1:0", "tls": "none"})
    server = with_user(make_server(settings={"limits": {"message_bytes": 2000}}, listeners=listeners))
    receive(server, [USER])  # leaves a delivery for reuse
    large = letter(body=("x" * 998 + "\r\n") * 3000)

    def accepted(limit):
        assert reload(server, limits={"message_bytes": limit}) is None
        with connection(server) as smtp, imaplib.IMAP4(*server.address("imap"), timeout=60) as imap:
            imap.login(USER, PASSWORD)
            assert smtp.esmtp_features["size"] == str(limit) and f"APPENDLIMIT={limit} ".encode() in imap.capability()[1][0] + b" "
            assert (smtp.mail(STRANGER)[0], smtp.rcpt(USER)[0]) == (250, 250)
            found = [smtp.data(large)[0] == 250, imap.append("INBOX", None, None, large)[0] == "OK"]
        with Jmap(server.address("jmap", "none"), USER, PASSWORD) as jmap:
            assert jmap.session()["capabilities"][CORE]["maxSizeUpload"] == limit
        return [*found, server.cli("deliver", USER, stdin=large, check=False).returncode == 0]

    assert accepted(4_000_000) == [True] * 3
    assert accepted(3000) == [False] * 3


def test_a_message_in_flight_keeps_its_limit(make_server):
    server = with_user(make_server())
    with connection(server) as client:
        assert (client.mail(STRANGER)[0], client.rcpt(USER)[0], client.docmd("DATA")[0]) == (250, 250, 354)
        client.send(letter(body="line\r\n" * 1000))
        assert reload(server, limits={"message_bytes": 1024}) is None
        client.send(b"line\r\n" * 1000 + b".\r\n")
        assert client.getreply()[0] == 250
        with pytest.raises(smtplib.SMTPSenderRefused):
            client.sendmail(STRANGER, [USER], letter(body="line\r\n" * 1000))


def test_the_history_is_turned_on_shortened_and_turned_off(make_server):
    server = with_user(make_server(settings={"history": {"days": 0}, "sandbox": {"seccomp": "kill"}}))
    receive(server, [USER])
    assert reload(server, history={"days": 10}) is None
    receive(server, [USER])
    assert [line["event"] for line in listed(server, "history", USER)] == ["stored"]
    old = server.data_dir / "history" / f"{datetime.datetime.now(datetime.UTC).date() - datetime.timedelta(5)}.jsonl"
    old.touch()
    assert reload(server, history={"days": 0}) is None and old.exists()
    receive(server, [USER])
    assert b"history.days" in server.cli("history", USER, check=False).stderr
    assert reload(server, history={"days": 3}) is None and not old.exists()
    assert len(listed(server, "history", USER)) == 1


def test_the_vault_is_turned_on_and_off(make_server):
    server = with_user(make_server())
    for days, kept in ((0, 0), (7, 1), (0, 1)):
        assert reload(server, vault={"days": days}) is None
        receive(server, [USER])
        server.cli("message", "delete", USER, listed(server, "message", "list", USER)[0]["id"])
        assert len(listed(server, "deleted", "list", USER)) == kept
        assert listed(server, "deleted", "purge", "--dry-run") == {"expired": 0 if days else kept}


def test_the_quota_warning_has_the_new_subject(make_server):
    server = with_user(make_server(settings={"quota": {"messages": 10, "warnings": [10]}}))
    assert reload(server, quota={"warning_subject": "Zu {percent}% voll"}) is None
    receive(server, [USER])
    assert b"\r\nSubject: Zu 10% voll\r\n" in wait_for_inbox(server, 2)[1]


@pytest.mark.parametrize(("section", "key", "value"), [("outbound", "mode", "direct"), ("sender_auth", "blocklists", ["bl.example"])])
def test_a_change_that_needs_a_restart_does_not_stop_the_others(make_server, section, key, value):
    server = with_user(make_server())
    assert reload(server, [f"{section}.{key}"], vault={"days": 7}, **{section: {key: value}}) is None
    receive(server, [USER])
    server.cli("message", "delete", USER, listed(server, "message", "list", USER)[0]["id"])
    assert len(listed(server, "deleted", "list", USER)) == 1
