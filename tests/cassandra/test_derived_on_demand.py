# SPDX-License-Identifier: Apache-2.0
"""The change log and the email index are written only once something reads them."""

import contextlib
import json

import pytest
from one_node import DOMAIN
from test_budgets import Costs

from support.account import Account
from support.jmap import Jmap
from support.jmap_copy import Copy
from support.jmap_index import by_date, check_threads, import_old_mail, message, scanned
from support.posthouse import WITH_JMAP, Server
from support.process import until

POP3_SITE = [{"protocol": name, "address": "127.0.0.1:0", "tls": tls} for name, tls in (("lmtp", "none"), ("pop3", "starttls"))]
DERIVED = ("changelog", "emailbydate", "emailbythread")


@pytest.fixture
def settings(kept_keyspaces):
    with kept_keyspaces.maker() as make:
        yield make(serves_jmap=False)


@contextlib.contextmanager
def pop3_site(settings):
    with Server(settings, listeners=POP3_SITE) as server:
        server.domain_add(DOMAIN)
        account = Account(server, f"ann@{DOMAIN}", "correct-horse-battery")
        server.user_add(account.user, account.password)
        yield account


def derived_rows(session, settings):
    keyspace = settings["cassandra"]["keyspace"]
    return sum(session.execute(f"SELECT count(*) FROM {keyspace}.{table}").one().count for table in DERIVED)


def delete_first(account, count):
    with account.pop3() as client:
        for number in range(count):
            client.dele(number + 1)


def writes_of_a_delivery(account):
    account.deliver(*[message(0, 0)] * 2)  # creates the inbox, and caches it
    with Costs(account.server).of(times=5) as cost:
        account.deliver(*[message(0, 0)] * 5)
    return cost.count + cost.log.get("PUT", 0)


@pytest.mark.founding
@pytest.mark.parametrize("quota", [{}, {"quota": {"messages": 100}}], ids=["plain", "quota"])
def test_a_pop3_site_writes_four_rows_for_a_delivery(settings, session, quota):
    with pop3_site(settings | quota) as account:
        assert writes_of_a_delivery(account) == 4
        delete_first(account, 3)
        assert derived_rows(session, settings) == 0


@pytest.mark.parametrize("times", [1, pytest.param(2, marks=pytest.mark.long)])
def test_jmap_is_turned_on_at_one_server_and_off_again(settings, session, times):
    with pop3_site(settings) as account:
        for _ in range(times):
            account.deliver(*(message(number, number // 2) for number in range(6)))
            delete_first(account, 2)
            with Server(settings, listeners=WITH_JMAP) as other, \
                    Jmap(other.address("jmap", "none"), account.user, account.password) as jmap:
                copy = Copy(jmap, knows_threads=False)
                copy.mailboxes = {one["id"]: one for one in jmap.call("Mailbox/get", ids=None)["list"]}
                copy.begin_anew()

                def change(other=other, copy=copy):
                    account.deliver(message(7, 7), message(8, 7))
                    delete_first(account, 1)
                    copy.check()
                    return other.events("derived-tables-started")

                until(change)
                change()
                query = {"sort": by_date(True), "limit": 1000, "calculateTotal": True}
                found = jmap.call("Email/query", **query)
                assert found["queryState"].endswith("~d"), "the index is not used"
                assert found["ids"] == scanned(jmap, query)["ids"] and sorted(found["ids"]) == sorted(account.uidl())
                assert found["total"] == account.count()
                check_threads(jmap)
                assert b"stop all servers" in other.cli("schema", "stop-derived", check=False).stderr
            account.server.stop()
            account.server.cli("schema", "stop-derived", timeout=120)
            account.server.start()
            assert writes_of_a_delivery(account) == 4
            assert derived_rows(session, settings) == 0


@pytest.mark.long
def test_the_quota_of_a_large_account_turns_the_tables_on(settings):
    with pop3_site(settings) as account:
        import_old_mail(account, 5100)
        account.server.cli("quota", "set", account.user, "--messages", "6000")
        account.deliver(message(0, 0))
        until(lambda: account.server.events("derived-tables-started"))
        assert json.loads(account.server.cli("--json", "quota", "show", account.user).stdout)[0]["messages"] == 5101


def test_the_quota_check_after_a_large_deletion_reads_no_deleted_message(kept_keyspaces):
    with kept_keyspaces.maker() as make, pop3_site(make() | {"quota": {"messages": 1000}}) as account:
        import_old_mail(account, 300)
        account.deliver(message(0, 0))
        delete_first(account, 290)
        account.server.restart()
        with Costs(account.server).of() as cost:
            account.deliver(message(0, 0))
        # How many pages the messages are spread over depends on their ids.
        pages = sum(count for name, count in cost.names.items() if name.startswith("COUNT_PAGE_"))
        assert cost.count - pages < 25 and pages < 50, cost.names
        assert json.loads(account.server.cli("--json", "quota", "show", account.user).stdout)[0]["messages"] == 12
