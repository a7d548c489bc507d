# SPDX-License-Identifier: Apache-2.0
"""Large and nested groups on SQLite."""

import imaplib

import pytest

from conftest import SETTINGS, Store
from support import groups
from support.damage import database

PASSWORD = "correct-horse-battery"
LISTENERS = [*groups.LISTENERS, {"protocol": "imap", "address": "127.0.0.1:0", "tls": "starttls"}]


@pytest.fixture
def server():
    with Store(settings=SETTINGS, listeners=LISTENERS) as one:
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


def test_groups_that_contain_each_other_give_rights_only_to_their_members(server):
    owner, member, other = (f"{name}@{groups.DOMAIN}" for name in ("owner", "member", "other"))
    top, left, right, bottom = (f"{name}@{groups.DOMAIN}" for name in ("top", "left", "right", "bottom"))
    for user in (owner, member, other):
        server.user_add(user, PASSWORD)
    for group, target in [(bottom, member), (left, bottom), (right, bottom), (top, left), (top, right), (bottom, top)]:
        server.alias_add(group, target, "group")
    server.cli("mailbox", "create", owner, "Plans")
    server.cli("mailbox", "grant", owner, "Plans", f"group={top}", "lr")
    for user, count in [(member, 1), (other, 0)]:
        with imaplib.IMAP4(*server.address("imap"), timeout=120) as client:
            client.login(user, PASSWORD)
            assert sum(b"Plans" in line for line in client.list()[1]) == count
