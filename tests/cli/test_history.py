# SPDX-License-Identifier: Apache-2.0
"""What happened to a message, as an administrator asks it: by whom, from where, and where it is now."""

import imaplib
import poplib
import re
import smtplib

import pytest

from support.damage import change
from support.imap import Plain

from conftest import PASSWORD, SETTINGS, USER, Store

pytestmark = pytest.mark.asan

MESSAGE = b"Subject: tea\r\n\r\nEarl Grey.\r\n"


def events(store, *words):
    return [(item["event"], item["mailbox"], item.get("protocol")) for item in store.json("history", USER, *words)]


def test_from_delivery_to_deletion(online):
    online.add_alice()
    with smtplib.SMTP(*online.address("lmtp", "none")) as client:
        client.ehlo_msg = "lhlo"
        client.docmd("LHLO", "test")
        client.ehlo_resp = b""
        client.mail("bob@example.net")
        client.rcpt(USER)
        client.data(MESSAGE)
    [message] = online.json("message", "list", USER)
    [stored] = online.json("history", USER)
    assert (stored["event"], stored["message"], stored["sender"], stored["bytes"]) == (
        "stored", message["id"], "bob@example.net", message["bytes"])
    assert stored["protocol"] == "LMTP" and stored["remote"].startswith("127.0.0.1:")

    with imaplib.IMAP4(*online.address("imap")) as client:
        client.login(USER, PASSWORD)
        client.create("Work")
        client.select("INBOX")
        client.fetch("1", "(FLAGS BODY.PEEK[HEADER.FIELDS (SUBJECT)])")
        client.fetch("1", "(BODY.PEEK[])")
        client.copy("1", "Work")
        client.store("1", "+FLAGS", "\\Deleted")
        client.expunge()
    assert events(online, message["id"])[:-1] == [
        ("stored", "INBOX", "LMTP"), ("read", "INBOX", "imap"), ("copied", "INBOX", "imap"), ("deleted", "INBOX", "imap")]
    assert events(online, message["id"])[-1] == ("is there", "Work", None)

    client = poplib.POP3(*online.address("pop3"))
    client.user(USER)
    client.pass_(PASSWORD)
    client.quit()
    online.cli("message", "delete", USER, message["id"], "--mailbox", "Work")
    online.cli("deleted", "purge", "--days", "0")
    assert ("deleted", "Work", "admin") in events(online, message["id"])
    assert events(online, message["id"])[-1:] == [("is not there", "", None)]


def test_lines_of_one_pop3_session(online):
    """What they have in common is made once: each says all of it."""
    online.add_alice()
    for _ in range(3):
        online.deliver(MESSAGE, USER)
    ids = [message["id"] for message in online.json("message", "list", USER)]
    client = poplib.POP3(*online.address("pop3"))
    client.user(USER)
    client.pass_(PASSWORD)
    remote = "%s:%d" % client.sock.getsockname()[:2]
    for number in (1, 2, 3, 1):
        client.retr(number)
    client.top(3, 0)  # the header alone is not "read"
    client.dele(2)
    client.quit()
    told = [item for item in online.json("history", USER) if item.get("protocol") == "pop3"]
    assert [(item["event"], item["message"]) for item in told] == [
        ("read", ids[0]), ("read", ids[1]), ("read", ids[2]), ("read", ids[0]), ("deleted", ids[1])]
    assert {(item["user"], item["mailbox"], item["remote"]) for item in told} == {(USER, "INBOX", remote)}
    assert len({item["session"] for item in told}) == 1


def test_a_deleted_message_is_in_the_vault(offline):
    offline.config["vault"] = {"days": 30}
    offline.write_config()
    offline.add_alice()
    offline.deliver(MESSAGE, USER)
    [message] = offline.json("message", "list", USER)
    offline.cli("message", "delete", USER, message["id"])
    assert events(offline, message["id"])[-1] == ("is in the vault, deleted from", "INBOX", None)
    offline.json("deleted", "purge", "--yes", "--days", "0")
    assert events(offline, message["id"])[-1] == ("is not there", "", None)


def test_pop3_deletes(online):
    online.add_alice()
    for _ in range(3):
        online.deliver(MESSAGE, USER)
    client = poplib.POP3(*online.address("pop3"))
    client.user(USER)
    client.pass_(PASSWORD)
    client.retr(2)
    client.dele(1)
    client.dele(2)
    client.quit()
    ids = [item["message"] for item in online.json("history", USER) if item["event"] == "stored"]
    told = [(item["event"], item["message"]) for item in online.json("history", USER) if item["event"] != "stored"]
    assert told == [("read", ids[1]), ("deleted", ids[0]), ("deleted", ids[1])]
    [deleted, *_] = [item for item in online.json("history", USER, ids[0]) if item["event"] == "deleted"]
    assert deleted["protocol"] == "pop3" and deleted["session"] > 0 and deleted["remote"].startswith("127.0.0.1:")


def test_it_outlives_the_server_and_the_user(online):
    online.add_alice()
    online.deliver(MESSAGE, USER)
    online.stop()
    assert [event for event, *_ in events(online)] == ["stored"]
    online.start()
    online.user_remove(USER)
    assert [event for event, *_ in events(online)][0] == "stored"
    assert online.error("history", USER, "no-id") == (65, "invalid")


def test_none_is_kept_where_nobody_wants_it(offline):
    offline.config["history"] = {"days": 0}
    offline.write_config()
    offline.add_alice()
    offline.deliver(MESSAGE, USER)
    assert offline.json("history", USER) == []
    assert not (offline.data_dir / "history").exists()


def test_a_message_that_a_protocol_does_not_show(store):
    store.add_alice()
    store.deliver(MESSAGE, USER)
    [message] = store.json("message", "list", USER)
    change(store, "DELETE FROM messageIdTable")
    assert events(store, message["id"])[-1][0] == "is there, but IMAP does not show it"
    change(store, "DELETE FROM pop3metadata")
    assert events(store, message["id"])[-1][0] == "is there, but POP3 does not show it"
    store.cli("check", "--repair")
    assert events(store, message["id"])[-1][0] == "is there"


def test_a_move_of_very_many(online):
    online.add_alice()
    with Plain(online.address("imap"), USER, PASSWORD) as client:
        for _ in range(30):
            client.command(b"APPEND INBOX" + b" {2+}\r\n\r\n" * 1000)
        client.command(b"CREATE Work")
        client.command(b"SELECT INBOX")
        last = re.search(rb"EMAILID \((\S+?)\)", client.command(b"FETCH * EMAILID")).group(1).decode()
        client.command(b"MOVE 1:* Work")
    assert [event[0] for event in events(online, last)] == ["stored", "moved", "is there"]


def test_a_removed_user_has_a_history(online):
    online.add_alice()
    online.deliver(MESSAGE, USER)
    online.user_remove(USER)
    assert [event[0] for event in events(online)] == ["stored", "deleted"]


def test_other_servers_are_for_cassandra(offline):
    offline.config["history"] = {"servers": ["https://mx2.example.org:8000"]}
    offline.write_config()
    result = offline.cli("check-config", check=False)
    assert result.returncode == 78
    assert b"history.token_file: expected a value because of history.servers" in result.stderr
    assert b"no other server shares this store" in result.stderr


def test_mail_that_was_refused_because_the_account_is_full(online):
    """Its owner asks where it is; one that has no account has no history, but the log knows."""
    online.add_alice()
    online.cli("alias", "add", "tea@example.org", USER)
    online.cli("quota", "set", USER, "--bytes", "100")
    with smtplib.SMTP(*online.address("smtp")) as client:
        for recipient, code in (("tea@example.org", 452), ("nobody@example.org", 550)):
            with pytest.raises(smtplib.SMTPRecipientsRefused) as refusal:
                client.sendmail("bob@example.net", recipient, MESSAGE * 10)
            assert refusal.value.recipients[recipient][0] == code
    [refused] = online.json("history", USER)
    assert (refused["event"], refused["mailbox"], refused["message"]) == ("refused", "INBOX", "")
    assert (refused["sender"], refused["reason"], refused["protocol"]) == ("bob@example.net", "the account is over quota", "ESMTP")
    logged = [(line["sender"], line["recipient"], line["reply"], line["result"]) for line in online.events("recipient")]
    assert logged == [("bob@example.net", "tea@example.org", "452", "over quota"), ("bob@example.net", "nobody@example.org", "550", "not found")]


def test_nobody_fills_the_log_with_mail_for_who_is_full():
    settings = {**SETTINGS, "limits": {"errors": 3}, "smtp": {"useless_commands": 4}}
    with Store(settings=settings) as server:
        server.add_alice()
        server.cli("quota", "set", USER, "--messages", "0")
        with smtplib.SMTP(*server.address("smtp")) as client:
            client.ehlo()
            client.mail("bob@example.net")
            refused = 0
            while (code := client.rcpt(USER)[0]) == 452:
                refused += 1
        assert code == 421 and 4 <= refused <= 8
        assert refused <= len(server.events("recipient")) == len(server.json("history", USER)) <= refused + 1
