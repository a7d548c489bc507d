# SPDX-License-Identifier: Apache-2.0
"""Deleted messages that come back: whichever way they were deleted."""

import imaplib
import poplib
import time

import pytest

from conftest import PASSWORD, SETTINGS, USER, Store
from support.damage import change, rows
from support.jmap import Jmap
from test_api import Api, quote, token

pytestmark = pytest.mark.asan

SUBJECTS = ["tea", "=?utf-8?q?caf=C3=A9?=", "milk"]


@pytest.fixture
def server():
    with Store(settings={**SETTINGS, "vault": {"days": 30}, "quota": {"messages": 3, "warnings": []}}) as one:
        one.add_alice()
        for subject in SUBJECTS:
            one.deliver(f"From: Bob <bob@example.net>\r\nSubject: {subject}\r\n\r\nText.\r\n".encode(), USER)
        yield one


def deleted(store, *words):
    return sorted((item["mailbox"], item["subject"]) for item in store.json("deleted", "list", USER, *words))


def login(store):
    client = imaplib.IMAP4(*store.address("imap"))
    client.login(USER, PASSWORD)
    return client


def test_pop3_and_imap(server):
    assert deleted(server) == []
    before = server.json("message", "list", USER)
    client = poplib.POP3(*server.address("pop3"))
    client.user(USER)
    client.pass_(PASSWORD)
    client.dele(1)
    client.quit()
    with login(server) as client:
        client.select("INBOX")
        client.store("1", "+FLAGS", "(\\Deleted \\Flagged)")
        client.expunge()
        assert [name for name in client.list()[1] if b"deleted" in name.lower()] == []
    assert deleted(server) == [("INBOX", "café"), ("INBOX", "tea")]
    assert deleted(server, "CAF") == [("INBOX", "café")]
    assert len(deleted(server, "bob@example.net")) == 2
    # The quota of three has room for the two that come back: the vault counts for nothing.
    found = server.json("deleted", "list", USER)
    assert {item["id"] for item in found} == {item["id"] for item in before[:2]}
    assert server.json("deleted", "restore", USER, *[item["id"] for item in found]) == {"restored": 2}
    assert server.json("message", "list", USER) == before
    with login(server) as client:
        client.select("INBOX")
        assert client.search(None, "DELETED")[1] == [b""]
        assert len(client.search(None, "FLAGGED")[1][0].split()) == 1
        assert client.search(None, "TEXT", "Text.")[1] != [b""]


def test_a_mailbox_and_its_messages(server):
    server.cli("quota", "set", USER, "--messages", "none")
    with login(server) as client:
        client.create("Work")
        client.select("INBOX")
        client.copy("1:2", "Work")
        client.delete("Work")
    assert deleted(server) == [("Work", "café"), ("Work", "tea")]
    [first, second] = server.json("deleted", "list", USER)
    server.cli("deleted", "restore", USER, first["id"])
    assert [item["id"] for item in server.json("message", "list", USER, "--mailbox", "Work")] == [first["id"]]
    server.cli("deleted", "restore", USER, second["id"], "--mailbox", "Found")
    assert len(server.json("message", "list", USER, "--mailbox", "Found")) == 1
    assert deleted(server) == []


def test_a_mailbox_that_comes_back_is_shared_with_nobody(server):
    server.cli("quota", "set", USER, "--messages", "none")
    with login(server) as client:
        client.create("Team")
        client.create("Team.Private")
        server.cli("mailbox", "grant", USER, "Team", "anyone", "lr")
        client.select("INBOX")
        client.copy("1", "Team.Private")
        client.delete("Team.Private")
    server.cli("deleted", "restore", USER, server.json("deleted", "list", USER)[0]["id"])
    assert b"anyone" not in server.cli("mailbox", "rights", USER, "Team.Private").stdout


def test_mail_goes_from_a_mailbox_whose_name_nobody_could_give_now(server, tmp_path):
    (tmp_path / "one.eml").write_bytes(b"Subject: odd\r\n\r\n")
    server.cli("import", "--mailbox", "a\u2028b", USER, tmp_path)
    server.cli("mailbox", "delete", USER, "a\u2028b")
    assert deleted(server) == [("a\u2028b", "odd")]


def test_what_is_deleted_again_is_kept_from_then_on(server):
    [message, *_] = server.json("message", "list", USER)
    dates = []
    for _ in range(2):
        server.cli("message", "delete", USER, message["id"])
        [item] = server.json("deleted", "list", USER)
        dates.append(item["deleted"])
        server.cli("deleted", "restore", USER, message["id"])
        assert deleted(server) == []
        time.sleep(1.1)
    assert dates[0] < dates[1]


def test_deleting_what_is_gone_takes_nothing_away(server):
    [message, *_] = server.json("message", "list", USER)
    server.cli("message", "delete", USER, message["id"])
    change(server, *(f"UPDATE {table} SET save_date = save_date - 3 * 86400000" for table in ("imapUidTable", "messageIdTable")))
    server.cli("message", "delete", USER, message["id"], check=False)
    assert len(deleted(server)) == 1


def test_what_came_back_by_a_copy_and_is_deleted_again_has_the_new_date(server):
    server.cli("quota", "set", USER, "--messages", "none")
    [message, *_] = server.json("message", "list", USER)
    with login(server) as client:
        client.create("Work")
        client.select("INBOX")
        client.copy("1", "Work")
    server.cli("message", "delete", USER, message["id"])
    [kept] = server.json("deleted", "list", USER)
    change(server, *(f"UPDATE {table} SET save_date = save_date - 3 * 86400000" for table in ("imapUidTable", "messageIdTable")))
    [old] = server.json("deleted", "list", USER)
    assert old["deleted"] < kept["deleted"]
    with login(server) as client:
        client.select("Work")
        client.copy("1", "INBOX")
    server.cli("message", "delete", USER, message["id"])
    [again] = server.json("deleted", "list", USER)
    assert again["deleted"] >= kept["deleted"] and again["id"] == kept["id"]


def test_what_is_purged_is_gone(server):
    for item in server.json("message", "list", USER):
        server.cli("message", "delete", USER, item["id"])
    found = server.json("deleted", "list", USER)
    assert server.json("deleted", "purge", "--yes", "--dry-run") == {"expired": 0}
    assert server.json("deleted", "purge", "--yes", "--days", "0", "--dry-run") == {"expired": 3}
    assert len(deleted(server)) == 3
    assert server.error("deleted", "purge", USER, found[2]["id"], "--days", "3", "--yes") == (65, "invalid")
    assert server.json("deleted", "purge", USER, found[2]["id"], "--yes") == {"deleted": 1}
    assert {one["id"] for one in server.json("deleted", "list", USER)} == {one["id"] for one in found[:2]}
    assert server.json("deleted", "purge", USER, "--yes", "--days", "0") == {"deleted": 2}
    assert deleted(server) == []
    assert server.error("deleted", "restore", USER, found[0]["id"]) == (67, "not found")
    assert server.cli("check", "--full").returncode == 0


def test_a_task_purges(server):
    for item in server.json("message", "list", USER):
        server.cli("message", "delete", USER, item["id"])
    task = server.json("task", "submit", "--yes", "deleted", "purge", "--days", "0")["taskId"]
    information = server.json("task", "await", task)["additionalInformation"]
    assert information["result"] == {"deleted": 3}
    assert (information["progress"]["done"], information["progress"]["of"]) == (1, 1)
    assert deleted(server) == []


def test_a_removed_user_leaves_nothing(server):
    [first, *_] = server.json("message", "list", USER)
    server.cli("message", "delete", USER, first["id"])
    server.user_remove(USER)
    server.user_add(USER, PASSWORD)
    assert deleted(server) == []
    assert server.cli("check", "--full").returncode == 0


def test_a_removal_that_fails_at_the_vault_leaves_the_user(server):
    """So it can be repeated. Were he gone first, the next of his name would get what he deleted."""
    [first, *_] = server.json("message", "list", USER)
    server.cli("message", "delete", USER, first["id"])
    refusal = ("CREATE TRIGGER refusal BEFORE DELETE ON mailboxPathV3 WHEN old.user LIKE '%#deleted' "
               "BEGIN SELECT RAISE(ABORT, 'not now'); END")
    rows(server, refusal)
    assert server.code("user", "remove", USER, "--yes") != 0
    rows(server, "DROP TRIGGER refusal")
    assert USER in "".join(server.lines("user", "list"))
    server.user_remove(USER)
    assert rows(server, "SELECT * FROM mailboxPathV3") == rows(server, "SELECT * FROM imapUidTable") == []


def test_nothing_is_kept_with_zero_days():
    with Store(settings={**SETTINGS, "vault": {"days": 0}}) as store:
        store.add_alice()
        store.deliver(b"Subject: tea\r\n\r\n", USER)
        [message] = store.json("message", "list", USER)
        store.cli("message", "delete", USER, message["id"])
        assert deleted(store) == []


def test_by_http():
    listeners = [{"protocol": "admin", "address": "127.0.0.1:0", "tls": "none"}]
    with Store(settings={**SETTINGS, "vault": {"days": 30}}, listeners=listeners) as store:
        store.add_alice()
        for subject in ("tea", "milk"):
            store.deliver(f"From: Bob <bob@example.net>\r\nSubject: {subject}\r\n\r\nText.\r\n".encode(), USER)
        store.cli("message", "delete", USER, *[item["id"] for item in store.json("message", "list", USER)])
        api = Api(store, token(store))
        path = f"/deletedMessages/users/{quote(USER)}"
        assert sorted(item["subject"] for item in api.ask("GET", path)[1]) == ["milk", "tea"]
        query = {"combinator": "and", "criteria": [
            {"fieldName": "subject", "operator": "containsIgnoreCase", "value": "TEA"},
            {"fieldName": "sender", "operator": "equals", "value": "bob@example.net"}]}
        status, task = api.ask("POST", f"{path}?action=restore", query)
        assert status == 201
        assert api.ask("GET", f"/tasks/{task['taskId']}/await")[1]["status"] == "completed"
        assert len(store.json("message", "list", USER)) == 1
        query["criteria"][0]["value"] = "coffee"
        assert api.status("POST", f"{path}?action=restore", query) == 404
        for wrong in ({"criteria": [{"fieldName": "smell"}]}, {"criteria": query["criteria"][1]}, {"combinator": "or", "criteria": []}, []):
            assert api.status("POST", f"{path}?action=restore", wrong) == 400
        assert [item["subject"] for item in api.ask("GET", f"{path}?text=MIL")[1]] == ["milk"]
        assert Api(store, token(store, "looks", "read")).status("GET", path) == 403
        assert api.status("DELETE", "/deletedMessages?scope=expired") == 201


def test_only_what_matches_comes_back_of_a_message_that_was_in_several_mailboxes():
    listeners = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": tls} for protocol, tls in (("admin", "none"), ("imap", "starttls"))]
    with Store(settings={**SETTINGS, "vault": {"days": 30}}, listeners=listeners) as store:
        store.add_alice()
        store.deliver(b"Subject: tea\r\n\r\n", USER)
        with login(store) as client:
            client.select("INBOX")
            for name in ("Home", "Play", "Work"):
                client.create(name)
                client.copy("1", name)
                client.delete(name)
        api = Api(store, token(store))

        def restore(query):
            _, task = api.ask("POST", f"/deletedMessages/users/{quote(USER)}?action=restore", query)
            return api.ask("GET", f"/tasks/{task['taskId']}/await")[1]["additionalInformation"]["result"]

        assert restore({"fieldName": "originMailboxes", "operator": "equals", "value": "Work"}) == {"restored": 1}
        assert deleted(store) == [("Home", "tea"), ("Play", "tea")]
        assert restore({"criteria": [], "limit": 1}) == {"restored": 1}
        assert len(deleted(store)) == 1


def test_no_restore_is_of_some_in_silence(tmp_path):
    listeners = [{"protocol": "admin", "address": "127.0.0.1:0", "tls": "none"}]
    (tmp_path / "mbox").write_bytes(b"".join(b"From a@example.net Thu Jan  1 00:00:00 2026\nSubject: %d\n\n.\n\n" % i for i in range(4097)))
    with Store(settings={**SETTINGS, "vault": {"days": 30}}, listeners=listeners) as store:
        store.add_alice()
        store.cli("import", "--mailbox", "Many", USER, tmp_path / "mbox", timeout=300)
        store.cli("mailbox", "delete", USER, "Many", timeout=300)
        api, path = Api(store, token(store)), f"/deletedMessages/users/{quote(USER)}?action=restore"
        assert api.status("POST", path, {"criteria": []}) == 400
        assert api.status("POST", path, {"criteria": [], "limit": 1}) == 201


def test_jmap():
    """What is destroyed there is kept like all else, and the history says who did it."""
    listeners = [{"protocol": "jmap", "address": "127.0.0.1:0", "tls": "none"}]
    with Store(settings={**SETTINGS, "vault": {"days": 30}}, listeners=listeners) as server:
        server.add_alice()
        server.deliver(b"Subject: tea\r\n\r\nEarl Grey.\r\n", USER)
        [message] = server.json("message", "list", USER)
        with Jmap(server.address("jmap", "none"), USER, PASSWORD) as client:
            ids = client.call("Email/query")["ids"]
            assert client.call("Email/set", destroy=ids)["destroyed"] == ids == [message["id"]]
            assert deleted(server) == [("INBOX", "tea")]
            [gone] = [item for item in server.json("history", USER, message["id"]) if item["event"] == "deleted"]
            assert (gone["protocol"], gone["mailbox"]) == ("jmap", "INBOX") and gone["remote"].startswith("127.0.0.1")
            assert server.json("deleted", "restore", USER, *ids) == {"restored": 1}
            assert client.call("Email/query")["ids"] == ids
