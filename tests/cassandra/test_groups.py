# SPDX-License-Identifier: Apache-2.0
"""Large groups on Cassandra. With POSTHOUSE_TEST_LONG the deliveries go to full groups."""

import collections
import json
import os

import pytest
from cassandra.query import BatchStatement, BatchType

from support import groups
from support.posthouse import Server

IS_LONG = bool(os.environ.get("POSTHOUSE_TEST_LONG"))
BATCH_ROWS = 100


@pytest.fixture
def server(request, kept_keyspaces):
    profile, kind = request.param.split()
    with (kept_keyspaces.maker() as make,
          Server(make(profile=profile, shared_with_james=kind == "shared"), listeners=groups.LISTENERS) as one):  # fmt: skip
        one.domain_add(groups.DOMAIN)
        yield one


@pytest.fixture
def store_rows(server, session):
    keyspace = server.config["cassandra"]["keyspace"]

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


@pytest.mark.parametrize("server", ["deferred own"], indirect=True)
def test_a_full_group_refuses_the_member(server, store_rows):
    groups.check_member_limit(server, store_rows)


# The short runs are large enough to take more than one plan.
@pytest.mark.parametrize(("server", "count"), [("deferred own", 501), ("lwt shared", 101)], indirect=["server"])
def test_every_member_gets_the_message(server, store_rows, session, count):
    def mailbox_sizes():
        rows = session.execute(f"SELECT mailboxId FROM {server.config['cassandra']['keyspace']}.pop3metadata")
        return list(collections.Counter(row.mailboxid for row in rows).values())

    count = groups.MEMBERS_MAX if IS_LONG else count
    groups.check_delivery(server, store_rows, count, mailbox_sizes)
    if server.config["cassandra"]["profile"] == "deferred":
        # With empty caches, members are looked up in parallel, not in a round trip each.
        server.restart()
        groups.send(server)
        assert json.loads(server.cli("--json", "status").stdout)["rounds"] < count / 5
        assert mailbox_sizes() == [2] * (count + 2)
