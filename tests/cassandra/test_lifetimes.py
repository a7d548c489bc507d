# SPDX-License-Identifier: Apache-2.0
"""Expired records go on Cassandra too, by a TTL or by the purge."""

import pytest
from one_node import DOMAIN

from support import lifetimes, support_login
from support.posthouse import WITH_JMAP, Server
from support.preload import move_to
from support.process import until

USER, PASSWORD = f"alice@{DOMAIN}", "correct-horse-battery"
DAY = 86400


def rows(session, server, columns, table):
    return list(session.execute(f"SELECT {columns} FROM {server.config['cassandra']['keyspace']}.{table}"))


def grants(session, server):
    return sum(row.key.startswith("G/") for row in rows(session, server, "key", "annotation"))


@pytest.mark.parametrize("kind", ["lwt-free own", pytest.param("deferred own", marks=pytest.mark.long), "lwt shared"])
def test_each_kind_keeps_to_its_lifetime(make_keyspace, session, kind):
    profile, owner = kind.split()
    settings = make_keyspace(profile=profile, shared_with_james=owner == "shared") | support_login.SETTINGS
    with lifetimes.unreachable_relay() as relay, Server(settings | relay, WITH_JMAP) as server:
        def counts_after_purge():
            server.cli("deleted", "purge", "--yes")
            hidden = {row.mailboxid for row in rows(session, server, "user, mailboxId", "mailboxPathV3") if row.user.endswith("#uploads")}
            return grants(session, server), sum(row.mailboxid in hidden for row in rows(session, server, "mailboxId", "imapUidTable"))

        server.domain_add(DOMAIN)
        server.user_add(USER, PASSWORD)
        lifetimes.add_records(server, USER, PASSWORD)
        assert counts_after_purge() == (1, 1)
        lives = [row[0] for row in rows(session, server, "TTL(submission)", "outboundSubmissions")]
        assert lives and all(29 * DAY < life <= 30 * DAY for life in lives)
        move_to(server, 2).cli("clock", "confirm")
        assert counts_after_purge() == (0, 0)


@pytest.mark.long
@pytest.mark.timeout(900)
def test_a_server_purges_by_itself_and_claims_the_day(make_keyspace, session):
    """The first purge runs five minutes after the start."""
    with Server(make_keyspace() | support_login.SETTINGS, WITH_JMAP) as server:
        server.domain_add(DOMAIN)
        support_login.grant(server, *support_login.add_pair(server, "purge"), "--for", "1s")
        assert grants(session, server) == 1
        until(lambda: grants(session, server) == 0, 600)
        assert sum(DAY / 2 < row[0] < DAY for row in rows(session, server, "TTL(session)", "maildroplock")) == 1
