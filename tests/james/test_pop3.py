# SPDX-License-Identifier: Apache-2.0
"""With `pop3.james_uidls`, POP3 lists the same messages and UIDLs as James's ordinary POP3 server."""

import uuid

import pytest
from james_doctor import james_findings
from shared_keyspace import DOMAIN, beside, new_user

from support.account import Account
from support.james import connect_imap
from support.posthouse import Server

MESSAGES = [b"From: ann@example.net\r\nSubject: number %d\r\n\r\n" % number + b"text\r\n" * number for number in range(1, 5)]


@pytest.fixture(scope="module")
def by_uid(james):
    with beside(james, pop3={"james_uidls": True}) as server:
        yield server


@pytest.fixture
def user(james, by_uid):
    return new_user(james, by_uid)


def agreed_uidls(user):
    """Asserts that both servers give the same UIDLs, sizes and messages, and returns the UIDLs."""
    ours, theirs = ((account.uidl(), account.sizes(), account.fetch()) for account in (user.on_posthouse, user.on_james))
    assert ours == theirs
    return ours[0]


def delete(account, *numbers):
    with account.pop3() as client:
        for number in numbers:
            client.dele(number)


def inbox_id(james, user):
    mailboxes = james.admin("GET", f"/users/{user.name}/mailboxes")
    return next(uuid.UUID(one["mailboxId"]) for one in mailboxes if one["mailboxName"] == "INBOX")


def test_each_server_sees_the_deliveries_and_deletions_of_the_other(user):
    user.on_james.deliver(*MESSAGES[:2])
    assert agreed_uidls(user) == ["1", "2"]
    user.on_posthouse.deliver(*MESSAGES[2:])
    assert agreed_uidls(user) == ["1", "2", "3", "4"]
    delete(user.on_james, 1, 3)
    assert agreed_uidls(user) == ["2", "4"]
    delete(user.on_posthouse, 1)
    assert agreed_uidls(user) == ["4"]


def test_a_copy_within_the_inbox_is_listed_and_deleted_separately(james, user):
    user.on_james.deliver(*MESSAGES[:2])
    with connect_imap(james) as client:
        client.login(user.name, user.password)
        client.select("INBOX")
        assert client.copy("1", "INBOX")[0] == "OK"
    assert agreed_uidls(user) == ["1", "2", "3"]
    delete(user.on_posthouse, 3)
    assert agreed_uidls(user) == ["1", "2"]


def test_rows_without_a_size_get_it_from_the_message(james, session, user):
    user.on_james.deliver(*MESSAGES[:2])
    sizes = user.on_james.sizes()
    session.execute(f"DELETE fullContentOctets FROM {james.keyspace}.messageIdTable WHERE mailboxId = %s AND uid = 2",
                    [inbox_id(james, user)])  # fmt: skip
    assert user.on_posthouse.sizes() == sizes


def test_dele_removes_a_listing_row_whose_message_is_gone(james, session, user):
    user.on_james.deliver(*MESSAGES[:2])
    inbox = inbox_id(james, user)
    row = session.execute(f"SELECT messageId FROM {james.keyspace}.messageIdTable WHERE mailboxId = %s AND uid = 1", [inbox]).one()
    session.execute(f"DELETE FROM {james.keyspace}.imapUidTable WHERE messageId = %s", [row.messageid])
    delete(user.on_posthouse, 1)
    assert agreed_uidls(user) == ["2"]


def test_the_uidls_survive_the_move_to_another_store(by_uid, user, tmp_path):
    user.on_james.deliver(*MESSAGES[:2])
    user.on_posthouse.deliver(MESSAGES[2])
    delete(user.on_james, 1)
    by_uid.cli("export", user.name, tmp_path / "out", timeout=120)
    with Server() as elsewhere:
        elsewhere.domain_add(DOMAIN)
        elsewhere.user_add(user.name, user.password)
        elsewhere.cli("import", user.name, tmp_path / "out", timeout=120)
        moved = Account(elsewhere, user.name, user.password)
        assert dict(zip(moved.uidl(), moved.fetch(), strict=True)) == dict(zip(["2", "3"], user.on_james.fetch(), strict=True))


def test_doctor_asks_for_the_setting_until_it_is_set(posthouse, by_uid):
    def remedies(server):
        return [finding["do"] for finding in james_findings(server) if "pop3.james_uidls" in (finding.get("what") or "")]

    [remedy] = remedies(posthouse)
    assert remedy.startswith("set pop3.james_uidls: true")
    assert remedies(by_uid) == []
