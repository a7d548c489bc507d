# SPDX-License-Identifier: Apache-2.0
"""Large and nested groups on SQLite."""

import imaplib

import pytest

from conftest import SETTINGS, Store
from support import groups
from support.damage import database
from support.metrics import metrics_of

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


def test_an_import_fills_a_group_exactly_without_reading_it_for_each_member(server, store_rows):
    *members, extra = groups.names(groups.MEMBERS_MAX + 1)
    store_rows([*members[-200:], extra], members[:-200])

    def reads():
        counts = metrics_of(server).by("posthouse_statements_total", "statement", result="ok")
        return sum(count for name, count in counts.items() if name.upper() == "MAPPING_GET")

    line = f"{groups.GROUP} {','.join([*members[-200:], extra])}\n".encode()
    for flags in ["--dry-run"], []:
        before = reads()
        refusal = server.cli("alias", "import", "-", *flags, stdin=line, check=False)
        assert (refusal.returncode, b"limit of 10000 members" in refusal.stderr) == (65, True), refusal.stderr
        assert 0 < reads() - before < 250  # one for each new member's own aliases, and a few for the group
    assert len(server.cli("alias", "list", groups.GROUP).stdout.splitlines()) == groups.MEMBERS_MAX


def test_single_additions_stop_exactly_at_the_limit(server, store_rows):
    *members, extra = groups.names(groups.MEMBERS_MAX + 1)
    store_rows([*members[-3:], extra], members[:-3])
    for member in members[-3:]:
        server.alias_add(groups.GROUP, member, "group")
    refusal = server.cli("alias", "add", groups.GROUP, extra, "--type", "group", check=False)
    assert (refusal.returncode, b"limit of 10000 members" in refusal.stderr) == (65, True), refusal.stderr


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
