# SPDX-License-Identifier: Apache-2.0
"""Large groups on Cassandra. With POSTHOUSE_TEST_LONG the deliveries go to full groups."""

import collections
import concurrent.futures
import contextlib
import os
import time

import pytest
from cassandra.query import BatchStatement, BatchType
from one_node import DATACENTER
from test_budgets import figures

from support import cql_relay, groups
from support.posthouse import Server

IS_LONG = bool(os.environ.get("POSTHOUSE_TEST_LONG"))
BATCH_ROWS = 100


@pytest.fixture
def relay(node, session):
    with contextlib.closing(cql_relay.CqlRelay(node, session, DATACENTER)) as one:
        yield one


@pytest.fixture
def site(request, kept_keyspaces):
    """Connects through `relay` if the test uses one. Under the name `server` it would have that fixture's scope, and outlive the relay."""
    profile, kind = request.param.split()
    with kept_keyspaces.maker() as make:
        settings = make(profile=profile, shared_with_james=kind == "shared")
        if "relay" in request.fixturenames:
            relay = request.getfixturevalue("relay")
            settings["cassandra"]["contact_points"] = [f"{relay.address}:{relay.port}"]
        with Server(settings, listeners=groups.LISTENERS) as one:
            one.domain_add(groups.DOMAIN)
            yield one


@pytest.fixture
def mailbox_sizes(site, session):
    def sizes():
        rows = session.execute(f"SELECT mailboxId FROM {site.config['cassandra']['keyspace']}.pop3metadata")
        return list(collections.Counter(row.mailboxid for row in rows).values())

    return sizes


@pytest.fixture
def store_rows(site, session):
    keyspace = site.config["cassandra"]["keyspace"]

    def insert(text, values):
        statement = session.prepare(text)
        for start in range(0, len(values), BATCH_ROWS):
            batch = BatchStatement(BatchType.UNLOGGED)
            for value in values[start:start + BATCH_ROWS]:
                batch.add(statement, [value])
            session.execute(batch)

    def store(users, members):
        local, domain = groups.GROUP.split("@")
        insert(f"INSERT INTO {keyspace}.user (name) VALUES (?)", users)
        insert(f"INSERT INTO {keyspace}.rrt (user, domain, mapping) VALUES ('{local}', '{domain}', ?)",
               [f"group:{member}" for member in members])

    return store


@pytest.mark.parametrize("site", ["deferred own"], indirect=True)
def test_a_full_group_refuses_the_member(site, store_rows):
    groups.check_member_limit(site, store_rows)


# The short runs are large enough to take more than one plan.
@pytest.mark.parametrize(("site", "count"), [("deferred own", 501), pytest.param("lwt own", 101, marks=pytest.mark.long)],
                         indirect=["site"])
def test_every_member_gets_the_message(site, store_rows, mailbox_sizes, count):
    count = groups.MEMBERS_MAX if IS_LONG else count
    groups.check_delivery(site, store_rows, count, mailbox_sizes)
    if site.config["cassandra"]["profile"] == "deferred":
        # With empty caches, members are looked up in parallel, not in a round trip each.
        site.restart()
        at_start = figures(site).rounds
        groups.send(site)
        assert figures(site).rounds - at_start < count / 5
        assert mailbox_sizes() == [2] * (count + 2)


@pytest.mark.parametrize("site", ["lwt shared"], indirect=True)
def test_a_batch_that_times_out_is_repeated(relay, site, store_rows, mailbox_sizes):
    """The second of three batches fails once. The first one is not stored again."""
    members = groups.names(201)
    store_rows(members, members)
    relay.hold(r"INSERT INTO \w+\.imapUidTable ", cql_relay.write_timeout(), after=150)
    site.deliver(groups.MESSAGE, groups.GROUP)
    assert relay.held
    sizes = mailbox_sizes()
    assert len(sizes) == len(members)
    assert sizes.count(1) > 100


@pytest.mark.parametrize("site", ["lwt shared"], indirect=True)
def test_a_batch_outlasts_a_short_outage(relay, site, store_rows, mailbox_sizes):
    """The attempts are spread over more time than the outage takes, although each fails at once."""
    members = groups.names(201)
    store_rows(members, members)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        with relay.failing(r"INSERT INTO \w+\.imapUidTable ", cql_relay.unavailable(cql_relay.SERIAL), after=150):
            delivery = pool.submit(site.deliver, groups.MESSAGE, groups.GROUP)
            while not relay.held and not delivery.done():
                time.sleep(0.05)
            time.sleep(5)
        delivery.result()
    assert relay.held
    sizes = mailbox_sizes()
    assert len(sizes) == len(members)
    assert sizes.count(1) > 100
