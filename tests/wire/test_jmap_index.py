# SPDX-License-Identifier: Apache-2.0
"""Email/query by date and Thread/get on SQLite: the index gives the answers of a full scan."""

import contextlib
import imaplib
import random
import sqlite3

import pytest

from support.account import Account
from support.damage import make_old
from support.jmap import Jmap
from support.jmap_index import (
    await_index,
    check_filtered_changes,
    check_pages,
    check_random_account,
    check_threads,
    first_pages,
    import_old_mail,
    inbox_of,
    message,
    scanned,
)
from support.posthouse import Server

LISTENERS = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": tls}
             for protocol, tls in (("lmtp", "none"), ("imap", "starttls"), ("jmap", "none"))]  # fmt: skip


@pytest.fixture
def account():
    with Server(listeners=LISTENERS) as server:
        user = Account(server, "alice@example.org", "correct-horse-battery")
        server.domain_add("example.org")
        server.user_add(user.user, user.password)
        yield user


def client_of(account):
    return Jmap(account.server.address("jmap", "none"), account.user, account.password)


@pytest.mark.parametrize("seed", [pytest.param(1, marks=pytest.mark.asan), 2])
def test_the_index_agrees_with_a_scan(account, seed):
    import_old_mail(account, 30)
    with client_of(account) as jmap, imaplib.IMAP4(*account.server.address("imap")) as imap:
        imap.login(account.user, account.password)
        check_random_account(jmap, account, imap, seed, rounds=6)


@pytest.mark.asan
def test_changes_of_filtered_queries(account):
    with client_of(account) as jmap:
        check_filtered_changes(jmap, account, seed=1, rounds=8)


def test_a_store_without_the_index_gets_one(account):
    import_old_mail(account, 30)
    account.server.stop()
    make_old(account.server, "DROP TRIGGER emailIndex_added; DROP TRIGGER emailIndex_removed; "
                             "DROP TABLE emailIndex; DROP TABLE emailIndexState")
    account.server.cli("schema", "upgrade")
    account.server.start()
    with client_of(account) as jmap:
        assert jmap.call("Email/query", limit=5)["ids"] == scanned(jmap, {"limit": 5})["ids"]
        check_threads(jmap)


def alter_store(server, script):
    server.stop()
    with contextlib.closing(sqlite3.connect(server.data_dir / "posthouse.db")) as database:
        database.executescript(script)
    server.start()


@pytest.mark.asan
@pytest.mark.tsan
def test_a_large_mailbox_is_served_until_its_index_is_complete(account):
    import_old_mail(account, 1100)
    # The background build fails after some of its entries.
    alter_store(account.server, "CREATE TRIGGER refuse BEFORE INSERT ON emailIndex WHEN NEW.threadId != zeroblob(16) "
                                "AND (SELECT count(*) FROM emailIndex) > 700 BEGIN SELECT RAISE(ABORT, 'refused'); END")
    query = {"limit": 20}
    with client_of(account) as jmap:
        inbox = inbox_of(jmap)
        first_pages(jmap, inbox)
        check_pages(jmap, random.Random(1), [inbox], times=16)
        state = jmap.call("Email/query", **query)["queryState"]
        account.deliver(message(2000, 3))
        changes = jmap.call("Email/queryChanges", sinceQueryState=state)
        page = jmap.call("Email/query", **query)
        assert changes["added"] == [{"id": page["ids"][0], "index": 0}] and changes["removed"] == []
    alter_store(account.server, "DROP TRIGGER refuse")
    with client_of(account) as jmap:
        assert jmap.call("Email/query", **query)["ids"] == page["ids"]
        await_index(account.server)
        assert jmap.call("Email/query", limit=1200)["ids"] == scanned(jmap, {})["ids"]
        check_pages(jmap, random.Random(2), [inbox])


def test_header_conditions_find_the_same_with_and_without_the_pass_over_envelopes(account):
    import_old_mail(account, 30)
    account.deliver(b"From: J\xfcrgen <j@example.net>\r\nContent-Type: text/plain; charset=iso-8859-1\r\n\r\nRaw\r\n")
    account.deliver(b"From: =?utf-8?q?J=C3=BCrgen?= <j@example.net>\r\n\r\nEncoded\r\n")
    account.deliver("From: JÜRGEN <j@example.net>\r\n".encode() + b"To: someone@example.net\r\n" * 1000 + b"\r\nNo envelope\r\n")
    with client_of(account) as jmap:
        for where, count in (({"from": "jürgen"}, 3), ({"from": "sender3", "subject": "tea"}, 3), ({"to": "someone"}, 1), ({"cc": ""}, 0)):
            found = scanned(jmap, {"filter": where})["ids"]
            assert len(found) == count, where
            assert found == scanned(jmap, {"filter": {"operator": "OR", "conditions": [where]}})["ids"]


def test_threads_of_mail_that_arrived_after_the_index_was_built(account):
    with client_of(account) as jmap:
        assert jmap.call("Email/query", limit=5)["ids"] == []
        import_old_mail(account, 300)
        check_threads(jmap)  # finds and stores the threads
        check_threads(jmap)


def test_every_page_has_the_same_state(account):
    import_old_mail(account, 30)
    with client_of(account) as jmap:
        for collapses in (False, True):
            pages = [{"limit": 5}, {"position": 5, "limit": 5}, {"position": -1}]
            assert len({jmap.call("Email/query", **page, collapseThreads=collapses)["queryState"] for page in pages}) == 1


def test_a_message_that_check_restores_is_indexed(account):
    import_old_mail(account, 3)
    with client_of(account) as jmap:
        ids = jmap.call("Email/query", limit=5)["ids"]
    account.server.stop()
    with contextlib.closing(sqlite3.connect(account.server.data_dir / "posthouse.db")) as database:
        # Without the trigger that frees content, as if the row had been lost.
        triggers = database.execute("SELECT name, sql FROM sqlite_master WHERE type = 'trigger' AND tbl_name = 'imapUidTable' "
                                    "AND name != 'emailIndex_removed'").fetchall()
        database.executescript("".join(f"DROP TRIGGER {name}; " for name, _ in triggers)
                               + "DELETE FROM imapUidTable WHERE uid = 2; " + "".join(f"{sql}; " for _, sql in triggers))
    account.server.cli("check", "--repair")
    account.server.start()
    with client_of(account) as jmap:
        assert len(ids) == 3 and jmap.call("Email/query", limit=5)["ids"] == ids
