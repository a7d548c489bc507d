# SPDX-License-Identifier: Apache-2.0
"""What JMAP reports after changes through every protocol, from the change log. wire/test_jmap_changes.py has the same checks."""

import contextlib
import functools
import itertools

import pytest
from one_node import DATACENTER, DOMAIN
from test_change_log import LISTENERS, PASSWORD

from support import cql_relay
from support.account import Account
from support.jmap_changes import CHECKS, clients_of
from support.jmap_model import OLDEST, Listing, check_model, jmap_of, message
from support.posthouse import Server

numbers = itertools.count(1)


@pytest.fixture(scope="module", params=[pytest.param("deferred", marks=pytest.mark.founding), pytest.param("lwt", marks=pytest.mark.long)])
def running(request, make_keyspace):
    with Server(make_keyspace(profile=request.param), listeners=LISTENERS) as server:
        server.domain_add(DOMAIN)
        server.address = functools.cache(server.address)  # it reads the log
        yield server


@pytest.fixture
def account(running):
    made = Account(running, f"changes{next(numbers)}@{DOMAIN}", PASSWORD)
    running.user_add(made.user, PASSWORD)
    return made


@pytest.mark.parametrize("check", CHECKS)
def test_reported_changes(account, check):
    with clients_of(account) as user:
        check(user)


def test_model(account):
    check_model(account, 0, 6)


def test_a_move_during_query_changes_is_not_taken_for_a_new_message(make_keyspace, node, shared_session):
    """The copy is logged after the query's state was read. The source goes after that entry was read, and before the message's rows are."""
    settings = make_keyspace(profile="deferred")
    with contextlib.closing(cql_relay.CqlRelay(node, shared_session, DATACENTER)) as relay:
        relayed = settings | {"cassandra": settings["cassandra"] | {"contact_points": [f"{relay.address}:{relay.port}"]}}
        with Server(settings, listeners=LISTENERS) as direct, Server(relayed, listeners=LISTENERS) as interrupted:
            direct.domain_add(DOMAIN)
            account = Account(direct, f"mover@{DOMAIN}", PASSWORD)
            direct.user_add(account.user, PASSWORD)
            account.deliver(message(1))
            with jmap_of(account) as writer, jmap_of(Account(interrupted, account.user, PASSWORD)) as reader:
                other = writer.call("Mailbox/set", create={"new": {"name": "Other"}})["created"]["new"]["id"]
                listing = Listing(reader, sort=OLDEST)
                [moved] = listing.ids
                account.deliver(message(2))
                relay.interruptions = [
                    (r"FROM \w+\.emailbydate", lambda: writer.call("Email/set", update={moved: {f"mailboxIds/{other}": True}})),
                    (r"items FROM \w+\.changelog", lambda: None),
                    (r"FROM \w+\.imapUidTable", lambda: writer.call("Email/set", update={moved: {"mailboxIds": {other: True}}})),
                ]
                listing.follow()
                assert relay.interruptions == []
                listing.follow()
                listing.compare()


@pytest.mark.long
@pytest.mark.parametrize("seed", range(1, 7))
def test_model_at_length(account, seed):
    check_model(account, seed, 20, is_large=seed % 2 == 1)
