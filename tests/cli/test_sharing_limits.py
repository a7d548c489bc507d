# SPDX-License-Identifier: Apache-2.0
"""Sharing at and beyond its limits: a mailbox counts once, and none is hidden without a problem."""

import json

import pytest

from support import lifecycle, sharing
from support.problems import problems, repairing
from support.sharing import Session, addresses, listed, shown, users

SHARES_MAX, ANYONE_MAX = 10_000, 1000


@pytest.fixture
def server(make_server):
    return make_server(settings={**sharing.SETTINGS, "mailboxes": {"separator": "/"}}, listeners=lifecycle.LISTENERS)


def share_tree(server, owner, identifiers, count):
    """Shares `count` mailboxes, which inherit the rights of the first, and returns their names."""
    names = ["Tree"] + [f"Tree/{number}" for number in range(1, count)]
    with Session(server, owner) as imap:
        imap.command(b"CREATE Tree")
        for identifier in identifiers:
            imap.command(f"SETACL Tree {identifier} lr".encode())
        for name in names[1:]:
            imap.command(f"CREATE {name}".encode())
    return set(names)


def test_a_mailbox_counts_once_however_many_groups_have_rights(server):
    owner, boss, reader = users(server, "owner", "boss", "reader")
    groups = addresses(*[f"team{number}-" for number in range(100)])
    server.cli("alias", "import", "-", stdin="".join(f"{group} {reader},{owner}\n" for group in groups).encode())
    names = share_tree(server, owner, [f"group={group}" for group in groups], SHARES_MAX // len(groups) + 1)
    assert lifecycle.deliver(server, boss) == 250
    server.cli("deputy", "add", boss, reader)
    with Session(server, reader) as imap:
        assert listed(imap, owner) == names
        imap.on("SELECT", boss)
    assert problems(server, "shares-hidden") == []


@pytest.mark.problem("SHARES_HIDDEN")
def test_too_many_mailboxes_for_anyone_are_a_problem_until_rights_are_revoked(server):
    owner, reader = users(server, "owner", "reader")
    server.cli("mailbox", "grant", owner, "INBOX", "anyone", "lr")
    server.cli("mailbox", "grant", owner, "INBOX", reader, "lr")
    server.config["imap"] = {**server.config.get("imap", {}), "share_with_anyone": True}
    server.write_config()
    names = share_tree(server.restart(), owner, ["anyone"], ANYONE_MAX + 1)
    with Session(server, reader) as imap:
        assert len(listed(imap, owner) - {"INBOX"}) == ANYONE_MAX
        with repairing(server, "shares-hidden", f"more than {ANYONE_MAX} mailboxes are shared with anyone"):
            server.cli("mailbox", "revoke", owner, "Tree/1", "anyone")
            assert listed(imap, owner) == names - {"Tree/1"} | {"INBOX"}


@pytest.mark.long
def test_jmap_has_an_account_for_each_of_more_than_a_thousand_owners(server):
    [deputy] = users(server, "deputy")
    owners = [f"owner-{number}@example.org" for number in range(1001)]
    site = {"users": {owner: {} for owner in owners}, "groups": {"owners@example.org": owners},
            "rules": {"deputy": [{"user": owner, "deputy": deputy, "access": "write"} for owner in owners]}}
    server.cli("apply", "-", stdin=json.dumps(site).encode(), timeout=600)
    assert lifecycle.deliver(server, "owners@example.org") == 250
    with sharing.jmap_of(server, deputy) as jmap:
        accounts = {account["name"]: key for key, account in jmap.session()["accounts"].items()}
        assert set(accounts) == {deputy, *owners}
        assert len(jmap.call("Email/query", accountId=accounts[max(owners)])["ids"]) == 1


@pytest.mark.long
def test_too_many_mailboxes_for_a_user_are_a_problem_and_a_rename_covers_all(server):
    owner, boss, reader, writer = users(server, "owner", "boss", "reader", "writer")
    crowd, team, renamed = addresses("a-crowd", "team", "renamed")
    server.alias_add(crowd, reader, "group")
    server.alias_add(team, writer, "group")
    names = share_tree(server, owner, [f"group={crowd}"], SHARES_MAX + 1)
    with Session(server, reader) as imap:
        assert len(listed(imap, owner)) == SHARES_MAX
        with repairing(server, "shares-hidden", f"more than {SHARES_MAX} mailboxes are shared with {reader}"):
            server.cli("mailbox", "revoke", owner, "Tree/1", f"group={crowd}")
            assert listed(imap, owner) == names - {"Tree/1"}
    server.cli("mailbox", "grant", boss, "INBOX", f"group={team}", "lr")
    inbox = shown("/", boss, "INBOX")
    with Session(server, writer) as imap:
        imap.command(f'SETMETADATA "{inbox}" (/private/comment "mine")'.encode())
    server.cli("user", "rename", writer, renamed, "--no-alias")
    server.user_add(writer, sharing.PASSWORD)
    server.alias_add(team, writer, "group")
    for user, has_note in (renamed, True), (writer, False):
        with Session(server, user) as imap:
            assert (b"mine" in imap.command(f'GETMETADATA "{inbox}" /private/comment'.encode())) == has_note
