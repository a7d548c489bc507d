# SPDX-License-Identifier: Apache-2.0
"""Email/query by date and Thread/get on SQLite: the index gives the answers of a full scan."""

import contextlib
import imaplib
import sqlite3

import pytest

from support.account import Account
from support.jmap import Jmap
from support.jmap_index import check_filtered_changes, check_random_account, check_threads, import_old_mail, scanned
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
    with contextlib.closing(sqlite3.connect(account.server.data_dir / "posthouse.db")) as database:
        database.executescript("DROP TRIGGER emailIndex_added; DROP TRIGGER emailIndex_removed; "
                               "DROP TABLE emailIndex; DROP TABLE emailIndexState")
    account.server.start()
    with client_of(account) as jmap:
        assert jmap.call("Email/query", limit=5)["ids"] == scanned(jmap, {"limit": 5})["ids"]
        check_threads(jmap)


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
