# SPDX-License-Identifier: Apache-2.0
"""Large groups on SQLite."""

import pytest

from conftest import SETTINGS, Store
from support import groups
from support.damage import database


@pytest.fixture
def server():
    with Store(settings=SETTINGS, listeners=groups.LISTENERS) as one:
        one.domain_add(groups.DOMAIN)
        yield one


@pytest.fixture
def store_rows(server):
    def store(users, members):
        with database(server) as connection:
            connection.executemany("INSERT INTO user (name, domain, password, alg) VALUES (?, ?, '', '')",
                                   [(user, groups.DOMAIN) for user in users])
            connection.executemany("INSERT INTO rrt (user, domain, mapping) VALUES (?, ?, ?)",
                                   [(*groups.GROUP.split("@"), f"group:{member}") for member in members])

    return store


def test_a_full_group_refuses_the_member(server, store_rows):
    groups.check_member_limit(server, store_rows)


def test_every_member_of_a_full_group_gets_the_message(server, store_rows):
    def mailbox_sizes():
        with database(server) as connection:
            return [count for (count,) in connection.execute("SELECT count(*) FROM imapUidTable GROUP BY mailboxId")]

    groups.check_delivery(server, store_rows, groups.MEMBERS_MAX, mailbox_sizes)
    server.cli("check")
