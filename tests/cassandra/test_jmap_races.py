# SPDX-License-Identifier: Apache-2.0
"""JMAP's changes when a write falls between two statements of a request, or a server crashes between two. A relay fixes the order."""

import concurrent.futures
import contextlib
import itertools
import types

import pytest
from one_node import DATACENTER, DOMAIN
from test_change_log import LISTENERS, PASSWORD

from support import cql_relay
from support.account import Account
from support.jmap_model import OLDEST, Client, Listing, imap_of, jmap_of, message
from support.posthouse import Server
from support.process import until

SET_FLAGS = r"^UPDATE \w+\.imapUidTable .* IF "
COPY = r"^BEGIN BATCH UPDATE \w+\.imapUidTable"
REMOVE_SOURCE = r"^BEGIN BATCH DELETE FROM \w+\.imapUidTable"
LOG_ENTRY = r"INSERT INTO \w+\.changelog"
numbers = itertools.count(1)
in_lwt = pytest.mark.parametrize("site", ["lwt"], indirect=True)


@pytest.fixture(scope="module")
def site(request, make_keyspace, node, shared_session):
    """Two servers on one keyspace. One reaches it through the relay."""
    settings = make_keyspace(profile=request.param)
    with contextlib.closing(cql_relay.CqlRelay(node, shared_session, DATACENTER)) as relay:
        through = settings | {"cassandra": settings["cassandra"] | {"contact_points": [f"{relay.address}:{relay.port}"]}}
        with Server(settings, listeners=LISTENERS) as direct, Server(through, listeners=LISTENERS) as relayed:
            direct.domain_add(DOMAIN)
            yield types.SimpleNamespace(direct=direct, relayed=relayed, relay=relay)


@pytest.fixture
def user(site):
    """An account with one message and the mailbox Other, on each server. `jmap` is a client of the direct one."""
    name = f"racer{next(numbers)}@{DOMAIN}"
    direct, relayed = Account(site.direct, name, PASSWORD), Account(site.relayed, name, PASSWORD)
    site.direct.user_add(direct.user, PASSWORD)
    direct.deliver(message(1))
    with jmap_of(direct) as jmap:
        other = jmap.call("Mailbox/set", create={"new": {"name": "Other"}})["created"]["new"]["id"]
        [first] = jmap.call("Email/query")["ids"]
        yield types.SimpleNamespace(direct=direct, relayed=relayed, jmap=jmap, other=other, first=first)


def update(jmap, email, patch):
    assert email in jmap.call("Email/set", update={email: patch})["updated"]


@pytest.mark.parametrize("site", [pytest.param("deferred", marks=pytest.mark.long), "lwt"], indirect=True)
def test_a_move_during_query_changes_is_not_taken_for_a_new_message(site, user):
    """The copy is logged after the query's state was read. The source goes after that entry was read, and before the message's rows are."""
    with jmap_of(user.relayed) as reader:
        listing = Listing(reader, sort=OLDEST)
        user.direct.deliver(message(2))
        site.relay.interruptions = [
            (r"FROM \w+\.emailbydate", lambda: update(user.jmap, user.first, {f"mailboxIds/{user.other}": True})),
            (r"items FROM \w+\.changelog", lambda: None),
            (r"FROM \w+\.imapUidTable", lambda: update(user.jmap, user.first, {"mailboxIds": {user.other: True}})),
        ]
        listing.follow()
        assert site.relay.interruptions == []
        listing.follow()
        listing.compare()


@in_lwt
def test_a_store_that_conflicts_on_one_message_reports_the_others(site, user):
    user.direct.deliver(message(2))
    client = Client(user.jmap)
    site.relay.interruptions = [(SET_FLAGS, lambda: update(user.jmap, user.first, {"keywords/$seen": True}))]
    with imap_of(user.relayed) as imap:
        imap.select(b"INBOX")
        imap.command(rb"STORE 1:2 +FLAGS (\Flagged)")
    assert site.relay.interruptions == []
    client.check()
    assert [email["keywords"].get("$flagged") for email in client.emails.values()] == [True, True]


@in_lwt
def test_a_query_does_not_wait_for_the_uid_of_a_failed_copy(site, user):
    with jmap_of(user.relayed) as jmap:
        move = {user.first: {"mailboxIds": {user.other: True}}}
        with site.relay.failing(COPY, cql_relay.unknown_error()):
            assert not jmap.many(("Email/set", {"update": move}))[0][1].get("updated")
        update(jmap, user.first, move[user.first])
        assert jmap.call("Email/query", filter={"inMailbox": user.other}, sort=[{"property": "size"}])["ids"] == [user.first]


@in_lwt
def test_the_source_of_a_failed_move_is_not_listed(site, user):
    with jmap_of(user.relayed) as jmap, site.relay.failing(r"DELETE FROM \w+\.messageIdTable", cql_relay.unknown_error()):
        assert not jmap.many(("Email/set", {"update": {user.first: {"mailboxIds": {user.other: True}}}}))[0][1].get("updated")
    with imap_of(user.direct) as imap:
        imap.select(b"INBOX")
        until(lambda: imap.command(b"NOOP") and not imap.search(b"UID SEARCH ALL"))
    assert user.direct.count() == 0


@in_lwt
@pytest.mark.parametrize("statement", [SET_FLAGS, COPY, REMOVE_SOURCE], ids=["flags", "copy", "source"])
def test_a_crash_after_a_conditional_statement_is_reported(site, user, statement):
    patch = {"keywords/$seen": True} if statement == SET_FLAGS else {"mailboxIds": {user.other: True}}
    if statement == REMOVE_SOURCE:  # only the second half of the move is left
        update(user.jmap, user.first, {f"mailboxIds/{user.other}": True})
    state = user.jmap.call("Email/get", ids=[])["state"]
    site.relay.held, site.relay.interruptions = None, [(statement, lambda: site.relay.hold(LOG_ENTRY))]
    with jmap_of(user.relayed) as jmap, concurrent.futures.ThreadPoolExecutor(1) as pool:
        request = pool.submit(update, jmap, user.first, patch)
        until(lambda: site.relay.held)
        site.relayed.kill9()
        assert request.exception()
    site.relay.pattern = None
    site.relayed.start()
    changes = user.jmap.call("Email/changes", sinceState=state)
    assert changes["created"] + changes["updated"] == [user.first]  # in doubt, a message is reported as created
