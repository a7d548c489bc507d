# SPDX-License-Identifier: Apache-2.0
"""`connection list`, `connection close`: who is there, and ending that."""

import imaplib
import poplib
import smtplib
import ssl

import pytest

from conftest import PASSWORD, SETTINGS, USER, Store
from support.jmap import Jmap

pytestmark = [pytest.mark.asan, pytest.mark.tsan]


def until_listed(server, condition):
    """A session's end is the server's to notice."""
    while True:
        listed = server.json("connection", "list")
        if condition(listed):
            return listed


def imap_of(server):
    client = imaplib.IMAP4(*server.address("imap"), timeout=60)
    client.starttls(ssl._create_unverified_context())
    client.login(USER, PASSWORD)
    return client


def test_list(online):
    online.add_alice()
    imap = imap_of(online)
    pop3 = poplib.POP3(*online.address("pop3"), timeout=60)
    lmtp = smtplib.LMTP(str(online.lmtp_path))
    lmtp.connect(str(online.lmtp_path))
    listed = {one["protocol"]: one for one in online.json("connection", "list")}
    assert set(listed) == {"imap", "pop3", "lmtp"}, "not the one that asks"
    assert (listed["imap"]["user"], listed["imap"]["tls"]) == (USER, True)
    assert (listed["pop3"]["user"], listed["pop3"]["tls"]) == ("", False)
    assert listed["imap"]["address"] == "{}:{}".format(*imap.sock.getsockname())
    assert listed["imap"]["bytes_in"] > 100 and listed["imap"]["bytes_out"] > 100
    assert listed["imap"]["idle_seconds"] >= 0
    assert (listed["lmtp"]["address"], listed["lmtp"]["bytes_in"]) == ("unix", None)
    [line] = online.lines("connection", "list", "Alice@Example.org")
    assert line.split("\t")[1:5] == ["imap", listed["imap"]["address"], USER, "yes"]
    imap.logout()
    lmtp.close()
    pop3.quit()
    until_listed(online, lambda listed: listed == [])


def test_jmap_is_listed_and_closed_too():
    listeners = [{"protocol": "jmap", "address": "127.0.0.1:0", "tls": "none"}]
    with Store(settings=SETTINGS, listeners=listeners) as server:
        server.add_alice()
        with Jmap(server.address("jmap", "none"), USER, PASSWORD) as client:
            assert client.session()["username"] == USER
            [one] = [one for one in server.json("connection", "list") if one["protocol"] == "jmap"]
            assert (one["user"], one["tls"]) == (USER, False)
            assert one["address"] == "{}:{}".format(*client.connection.sock.getsockname())
            assert one["bytes_in"] > 100 and one["bytes_out"] > 100
            assert server.json("connection", "close", USER) == {"closed": 1}
            assert client.connection.sock.recv(1) == b""
            until_listed(server, lambda listed: listed == [])
            client.connection = None
            assert client.session()["username"] == USER


def test_close_by_id(online):
    first = poplib.POP3(*online.address("pop3"), timeout=60)
    second = poplib.POP3(*online.address("pop3"), timeout=60)
    ids = {one["address"]: one["id"] for one in online.json("connection", "list")}
    wanted = ids["{}:{}".format(*first.sock.getsockname())]
    assert online.json("connection", "close", wanted) == {"closed": 1}
    assert first.file.readline() == b"-ERR [SYS/TEMP] Closed by the administrator\r\n"
    assert first.file.readline() == b""
    assert second.capa()
    until_listed(online, lambda listed: [one["id"] for one in listed] == [id for id in ids.values() if id != wanted])
    assert online.json("connection", "close", wanted) == {"closed": 0}
    assert online.events("session")[-1]["reason"] == "operator"


def test_close_all_of_a_user(online):
    online.add_alice()
    sessions = [imap_of(online) for _ in range(3)]
    other = imaplib.IMAP4(*online.address("imap"), timeout=60)
    assert online.json("connection", "close", USER) == {"closed": 3}
    for session in sessions:
        assert session.readline() == b"* BYE Closed by the administrator\r\n"
    assert other.noop()[0] == "OK"


def test_close_by_an_alias_and_warn_of_an_unknown_address(online):
    online.add_alice()
    online.cli("alias", "add", "ali@example.org", USER)
    online.cli("alias", "add", "@example.org", USER)
    session = imap_of(online)
    assert online.json("connection", "close", "typo@example.org") == {
        "closed": 0, "warning": "found no user with the address typo@example.org"}
    assert online.json("connection", "close", "ali@example.org") == {"closed": 1}
    assert session.readline() == b"* BYE Closed by the administrator\r\n"


def test_half_a_message_is_not_stored(online):
    """Its sender is told that it has to come again."""
    online.add_alice()
    client = smtplib.SMTP(*online.address("smtp"), timeout=60)
    client.ehlo()
    client.mail("bob@example.net")
    client.rcpt(USER)
    client.docmd("DATA")
    client.send(b"Subject: x\r\n\r\ny\r\n")
    assert online.json("connection", "close", online.json("connection", "list")[0]["id"]) == {"closed": 1}
    assert client.getreply()[0] == 421
    assert online.lines("message", "list", USER) == []


@pytest.mark.parametrize("words", [("connection", "list"), ("connection", "close", "1"), ("drain",)])
def test_without_a_server(offline, words):
    assert offline.error(*words) == (69, "unavailable")


def test_many_are_listed_once_each(offline):
    offline.config["limits"] = {"unauthenticated_per_address": 0, "connections_per_user": 0}
    offline.write_config()
    online = offline.start()
    sessions = [poplib.POP3(*online.address("pop3"), timeout=60) for _ in range(900)]
    listed = online.json("connection", "list")
    addresses = {"{}:{}".format(*one.sock.getsockname()) for one in sessions}
    assert len(listed) == 900 and {one["address"] for one in listed} == addresses
    assert [one["id"] for one in listed] == sorted((one["id"] for one in listed), reverse=True)
    for one in sessions:
        one.close()
