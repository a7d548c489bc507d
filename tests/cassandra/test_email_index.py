# SPDX-License-Identifier: Apache-2.0
"""The tables behind Email/query by date and Thread/get: their answers, their cost, and how they are built and cleaned."""

import contextlib
import imaplib
import itertools
import re
import time
import uuid

import pytest
from one_node import DOMAIN, make_old
from test_budgets import Costs

from support.account import Account
from support.jmap import Jmap
from support.jmap_index import (
    check_filtered_changes,
    check_random_account,
    check_threads,
    filtered_queries,
    first_pages,
    import_old_mail,
    inbox_of,
    message,
    scanned,
)
from support.posthouse import Server

PROFILES = ["deferred", *(pytest.param(name, marks=pytest.mark.long) for name in ("lwt-free", "lwt"))]
numbers = itertools.count()


def server_of(settings):
    has_imap = settings["cassandra"]["profile"] != "lwt-free"
    protocols = [("lmtp", "none"), ("jmap", "none"), ("pop3", "starttls"), *([("imap", "starttls")] if has_imap else [])]
    return Server(settings, listeners=[{"protocol": name, "address": "127.0.0.1:0", "tls": tls} for name, tls in protocols])


@pytest.fixture(scope="module", params=PROFILES)
def server(request, kept_keyspaces):
    with kept_keyspaces.maker() as make, server_of(make(profile=request.param)) as running:
        running.domain_add(DOMAIN)
        yield running


@contextlib.contextmanager
def new_user(server):
    account = Account(server, f"index{next(numbers)}@{DOMAIN}", "correct-horse-battery")
    server.user_add(account.user, account.password)
    with Jmap(server.address("jmap", "none"), account.user, account.password) as jmap:
        yield account, jmap


def rows_of(session, server, table, mailbox):
    keyspace = server.config["cassandra"]["keyspace"]
    return list(session.execute(f"SELECT * FROM {keyspace}.{table} WHERE mailboxId = %s", [uuid.UUID(mailbox)]))


def test_the_index_agrees_with_a_scan(server):
    with new_user(server) as (account, jmap), contextlib.ExitStack() as stack:
        import_old_mail(account, 20)
        imap = None
        if server.config["cassandra"]["profile"] != "lwt-free":
            imap = stack.enter_context(imaplib.IMAP4(*server.address("imap")))
            imap.login(account.user, account.password)
        check_random_account(jmap, account, imap, seed=3, rounds=3)


def test_changes_of_filtered_queries(server):
    with new_user(server) as (account, jmap):
        check_filtered_changes(jmap, account, seed=5, rounds=2)


def test_a_filtered_page_lists_no_mailbox(server):
    """Where most messages match, only the index, the primary rows and the bodies of the first results are read."""
    with new_user(server) as (account, jmap):
        import_old_mail(account, 300)
        for query in filtered_queries(jmap)[1]:
            with Costs(server).of() as cost:
                state = jmap.call("Email/query", **query, limit=30)["queryState"]
            listings = [name for name in cost.names if re.match(r"(MESSAGE_ID|MESSAGE_LIST|ALLOTMENT|POP3_METADATA)", name)]
            assert not listings and cost.count < (3 if "text" in query["filter"] else 1) * 80, cost.names
            with Costs(server).of() as cost:
                assert jmap.call("Email/queryChanges", **query, sinceQueryState=state)["newQueryState"] == state
            assert cost.count < 10, cost.names


def test_a_first_page_does_not_cost_more_in_a_larger_account(server):
    """Each read of the index has a limit that depends only on the page, so equal statements are equal rows."""
    found = []
    for size in (50, 500):
        with new_user(server) as (account, jmap):
            import_old_mail(account, size)
            inbox = inbox_of(jmap)
            first_pages(jmap, inbox)
            with Costs(server).of() as cost:
                first_pages(jmap, inbox)
        assert not [name for name in cost.names if name.startswith(("MESSAGE_ID_", "ALLOTMENT_LIST"))], cost.names
        found.append({name: count for name, count in cost.names.items() if name.startswith(("EMAIL_INDEX_", "IMAP_UID_"))})
    assert found[0] == found[1] and "EMAIL_INDEX_BEFORE" in found[0]


def test_a_delivery_writes_two_entries_and_reads_nothing(server):
    with new_user(server) as (account, _), Costs(server).of(times=5) as cost:
        account.deliver(*(message(number, number) for number in range(5)))
    assert {name: count for name, count in cost.names.items() if name.startswith("EMAIL_INDEX_")} == {"EMAIL_INDEX_PUT": 2}


def test_deleted_mail_leaves_markers_that_a_query_purges(server, session):
    table = f"{server.config['cassandra']['keyspace']}.emailbydate"
    with new_user(server) as (account, jmap):
        import_old_mail(account, 4)
        inbox, kept = inbox_of(jmap), scanned(jmap, {})["ids"]
        account.deliver(*(message(number, 99) for number in range(120)))
        with account.pop3() as client:
            for number in range(5, 125):
                client.dele(number)
        assert jmap.call("Email/query", limit=4)["ids"] == kept
        assert len(rows_of(session, server, "emailbythread", inbox)) == 4
        markers = [row for row in rows_of(session, server, "emailbydate", inbox) if not row.threadid]
        assert len(markers) == 120, "recent markers stay: a message between them may still be in flight"

        # Markers of an hour ago, between the recent ones and the kept messages.
        insert = session.prepare(f"INSERT INTO {table} (mailboxId, receivedAt, messageId, threadId) VALUES (?, ?, ?, 0x) USING TIMESTAMP ?")
        for number in range(200):
            session.execute(insert, [uuid.UUID(inbox), 1_600_000_000_000 + number, uuid.uuid1(), int((time.time() - 3600) * 1e6)])
        assert jmap.call("Email/query", limit=4)["ids"] == kept
        deadline = time.monotonic() + 120
        while len(rows_of(session, server, "emailbydate", inbox)) != 124:
            assert time.monotonic() < deadline, server.log_tail()
            time.sleep(0.2)
        assert jmap.call("Email/query", limit=4)["ids"] == kept

        server.user_remove(account.user)
        assert not rows_of(session, server, "emailbythread", inbox)
        assert not [row for row in rows_of(session, server, "emailbydate", inbox) if row.threadid]


def test_mail_without_entries_is_indexed_after_the_upgrade(make_keyspace, session):
    settings = make_keyspace(profile="deferred")
    keyspace = settings["cassandra"]["keyspace"]

    def remove_entries():
        """The rows of a young message have a timestamp in the future."""
        for table, key, value in (("emailbydate", "receivedAt", "threadId"), ("emailbythread", "threadId", "receivedAt")):
            rows = session.execute(f"SELECT writetime({value}), {key}, messageId FROM {keyspace}.{table} WHERE mailboxId = {inbox}")
            for row in list(rows):
                session.execute(f"DELETE FROM {keyspace}.{table} USING TIMESTAMP %s WHERE mailboxId = {inbox} AND {key} = %s "
                                "AND messageId = %s", list(row))

    with server_of(settings) as server:
        server.domain_add(DOMAIN)
        with new_user(server) as (account, jmap):
            import_old_mail(account, 20)
            inbox, expected = inbox_of(jmap), scanned(jmap, {})["ids"]
            remove_entries()
            session.execute(f"INSERT INTO {keyspace}.emailbydate (mailboxId, receivedAt, messageId, threadId) "
                            f"VALUES ({inbox}, 5, {uuid.uuid1()}, 0x{uuid.uuid1().hex})")
        server.stop()
        make_old(session, keyspace)
        server.cli("schema", "upgrade", timeout=300)

        with Jmap(server.start().address("jmap", "none"), account.user, account.password) as jmap:
            assert jmap.call("Email/query", limit=50)["ids"] == expected
            check_threads(jmap)
            assert len([row for row in rows_of(session, server, "emailbydate", inbox) if row.threadid]) == 20

            remove_entries()
            server.cli("check", "--repair", "--wait", "1", timeout=300)
            assert jmap.call("Email/query", limit=50)["ids"] == expected
            check_threads(jmap)
