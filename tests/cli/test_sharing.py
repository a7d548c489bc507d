# SPDX-License-Identifier: Apache-2.0
"""Group rights and shared mailboxes on SQLite."""

import datetime

import pytest

from support import lifecycle, preload, sharing
from support.lifecycle import ask
from support.metrics import metrics_of
from support.posthouse import Server
from support.sharing import Session, addresses, listed, users
from test_api import Api

pytestmark = pytest.mark.asan


@pytest.fixture(scope="module")
def shared():
    with Server({**sharing.SETTINGS, "mailboxes": {"separator": "/"}}, lifecycle.LISTENERS) as server:
        server.domain_add("example.org")
        yield server


@pytest.mark.parametrize("check", sharing.CHECKS, ids=lambda check: check.__name__)
def test_sharing(shared, check):
    check(shared, shared)


def test_the_api_creates_a_shared_mailbox_and_is_audited(shared):
    [ann], [info] = users(shared, "ann"), addresses("info")
    api = Api(shared, ask(shared, "token", "create", "sharing", "--scope", "accounts")["token"])
    pairs = [(info, ann), (info, ann), (ann, info), (info, "missing@example.org")]
    assert [api.status("PUT", f"/shared-mailboxes/{address}/groups/{group}") for address, group in pairs] == [204, 204, 409, 404]
    assert {"address": info, "group": ann} in [one["arguments"] for one in ask(shared, "audit", "--operation", "shared-mailbox")]


def test_default_mailboxes_are_shared_and_a_restart_keeps_the_rights(make_server):
    server = make_server(settings={**sharing.SETTINGS, "mailboxes": {"separator": "/", "defaults": ["Gesendet \\Sent"]}},
                         listeners=lifecycle.LISTENERS)
    [ann], (team, info) = users(server, "ann"), addresses("team", "info")
    server.alias_add(team, ann, "group")
    server.cli("shared-mailbox", "create", info, team)
    server.cli("sieve", "put", info, "main", "--activate", stdin=b'require "fileinto"; fileinto "Later";')
    server.config["mailboxes"]["defaults"].append("Later")
    server.write_config()
    server.restart()
    assert lifecycle.deliver(server, info) == 250
    with Session(server, ann) as imap:
        assert listed(imap, info, b"LSUB") == {"INBOX", "Gesendet", "Later"}


def test_a_site_without_group_rights_reads_no_groups(make_server):
    server = make_server(settings=sharing.SETTINGS, listeners=lifecycle.LISTENERS)
    (owner, ann), [team] = users(server, "owner", "ann"), addresses("team")
    server.alias_add(team, ann, "group")

    def cost_of_lsub():
        server.restart()
        with Session(server, ann) as imap:
            before = metrics_of(server).by("posthouse_statements_total", "statement", result="ok")
            listed(imap, owner, b"LSUB")
            after = metrics_of(server).by("posthouse_statements_total", "statement", result="ok")
        return sum(count - before.get(name, 0) for name, count in after.items() if name.lower().startswith(("acl", "mapping", "rrt")))

    assert cost_of_lsub() == 2  # what is shared with the user, and with anyone
    server.cli("mailbox", "grant", owner, "INBOX", f"group={team}", "lr")
    assert cost_of_lsub() > 2
    server.cli("mailbox", "revoke", owner, "INBOX", f"group={team}")
    assert cost_of_lsub() == 2


def test_a_deputy_needs_both_scopes_to_send_and_ends_with_the_last_day(make_server, tmp_path):
    server = make_server(settings=sharing.SETTINGS, listeners=lifecycle.LISTENERS)
    owner, ann = users(server, "owner", "ann")
    assert lifecycle.deliver(server, owner) == 250
    tomorrow = datetime.datetime.now(datetime.UTC).date() + datetime.timedelta(days=1)
    for name, scopes, status in (("one", "mail", 403), ("two", "accounts", 403), ("both", "mail,accounts", 200)):
        api = Api(server, ask(server, "token", "create", name, "--scope", scopes)["token"])
        assert api.status("PUT", f"/policy/deputies/{owner}/{ann}?sendAs=true&until={tomorrow}") == status
    for days, has_access in ((0, True), (2, False)):
        server.stop()
        server.prefix = preload.prefix(preload.CLOCK_OFFSET, tmp_path, CLOCK_OFFSET_SECONDS=days * 86400)
        server.start()
        with sharing.Session(server, ann) as imap:
            assert (bool(sharing.listed(imap, owner)), sharing.may_send_as(server, ann, owner)) == (has_access, has_access)


@pytest.mark.parametrize("source", ["vault", "backup"])
def test_a_restored_folder_stays_hidden_from_a_deputy(make_server, tmp_path, source):
    server = make_server(settings=sharing.SETTINGS | {"vault": {"days": 30}}, listeners=lifecycle.LISTENERS)
    owner, ann = users(server, "owner", "ann")
    server.cli("mailbox", "create", owner, "Private")
    with Session(server, owner) as imap:
        imap.command(b"APPEND Private {14+}\r\nSubject: a\r\n\r\n")
    server.cli("mailbox", "grant", "--", owner, "Private", f"-{ann}", "lrswite")
    server.cli("deputy", "add", owner, ann)
    server.cli("backup", str(tmp_path / "backup"))
    server.cli("mailbox", "delete", owner, "Private", "--yes")
    from_backup = ("restore", str(tmp_path / "backup"), "--user", owner)
    server.cli(*(("deleted", "restore", owner, "--since", "1h") if source == "vault" else from_backup))
    with Session(server, ann) as imap:
        assert "Private" not in listed(imap, owner)
    server.cli("mailbox", "revoke", "--", owner, "Private", f"-{ann}")
    with Session(server, ann) as imap:
        assert "Private" in listed(imap, owner)


@pytest.mark.parametrize("way", ["acl", "group", "deputy"])
@pytest.mark.parametrize("change", ["remove", "rename"])
@pytest.mark.parametrize("state", ["lost-access", "has-access"])
def test_private_metadata_in_a_shared_mailbox_does_not_pass_to_the_next_holder(shared, way, change, state):
    (owner, reader, other), (team, renamed) = users(shared, "owner", "reader", "other"), addresses("team", "renamed")
    inbox = sharing.shown("/", owner, "INBOX")
    assert lifecycle.deliver(shared, owner) == 250

    def grant(user):
        if way == "group":
            shared.alias_add(team, user, "group")
        if way == "deputy":
            shared.cli("deputy", "add", owner, user)
        else:
            shared.cli("mailbox", "grant", owner, "INBOX", user if way == "acl" else f"group={team}", "lr")

    def revoke(user):
        if way == "deputy":
            shared.cli("deputy", "remove", owner, user)
        else:
            shared.cli("mailbox", "revoke", owner, "INBOX", user if way == "acl" else f"group={team}")

    def has_note(user):
        with Session(shared, user) as imap:
            return b"my note" in imap.command(f'GETMETADATA "{inbox}" /private/comment'.encode())

    for user in reader, other:
        grant(user)
        with Session(shared, user) as imap:
            imap.command(f'SETMETADATA "{inbox}" (/private/comment "my note")'.encode())
    if state == "lost-access":
        revoke(reader)
    shared.cli("user", change, reader, *(["--yes"] if change == "remove" else [renamed, "--no-alias"]))
    shared.user_add(reader, sharing.PASSWORD)
    grant(reader)
    assert not has_note(reader) and has_note(other)
    if change == "rename" and state == "lost-access" and way != "group":
        grant(renamed)
    assert change == "remove" or has_note(renamed)


def test_renaming_the_inbox_does_not_copy_the_private_metadata_of_other_readers(shared):
    owner, reader = users(shared, "owner", "reader")
    shared.cli("mailbox", "grant", owner, "INBOX", reader, "lr")
    inbox, past = (sharing.shown("/", owner, name) for name in ("INBOX", "Past"))
    with Session(shared, reader) as imap, Session(shared, owner) as own:
        imap.command(f'SETMETADATA "{inbox}" (/private/comment "my note")'.encode())
        own.command(b"RENAME INBOX Past")
        own.command(f"SETACL Past {reader} lr".encode())
        assert [b"my note" in imap.command(f'GETMETADATA "{name}" /private/comment'.encode()) for name in (inbox, past)] == [True, False]
