# SPDX-License-Identifier: Apache-2.0
"""`mailboxes.defaults` on SQLite."""

import pytest

from conftest import PASSWORD, Store
from support import defaults
from support.account import Account
from support.defaults import DEFAULTS, LISTENERS, NEW_ACCOUNT, folders, folders_at_login, imap_of, jmap_folders
from support.metrics import metrics_of


@pytest.fixture(scope="module")
def shared():
    with Store({"mailboxes": {"defaults": DEFAULTS}}, listeners=LISTENERS) as server:
        server.domain_add("example.org")
        yield server


@pytest.fixture(scope="module")
def filtering():
    """A server of its own, because scripts add to the cost of every first delivery."""
    with Store({"mailboxes": {"defaults": DEFAULTS}}, listeners=LISTENERS) as server:
        server.domain_add("example.org")
        yield server


def add_account(server, name):
    server.user_add(f"{name}@example.org", PASSWORD)
    return Account(server, f"{name}@example.org", PASSWORD)


def restart_with(server, names):
    server.config["mailboxes"]["defaults"] = names
    server.write_config()
    server.restart()


def test_the_first_jmap_request_sees_them_and_the_command_line_agrees(shared):
    account = add_account(shared, "jmap")
    defaults.check_first_jmap_request(account)
    assert {one["name"] for one in shared.json("mailbox", "list", account.user)} == set(NEW_ACCOUNT)
    assert folders_at_login(account) == NEW_ACCOUNT


@pytest.mark.tsan
def test_concurrent_first_logins_agree(shared):
    defaults.check_concurrent_first_logins(add_account(shared, "many"), [shared] * 4)
    assert shared.events("default-mailboxes-failed") == []


@pytest.mark.parametrize("action", [
    'fileinto "Junk";', 'if mailboxexists "Junk" { fileinto "Junk"; }', r'fileinto :specialuse "\\Junk" "No";'])
def test_a_script_gets_them_before_the_first_login(filtering, action):
    def sizes():
        return {one["name"]: len(filtering.json("message", "list", account.user, "--mailbox", one["name"]))
                for one in filtering.json("mailbox", "list", account.user)}

    account = add_account(filtering, f"script{len(action)}")
    message = b"Subject: tea\r\n\r\n"
    account.deliver(message)
    script = f'require ["fileinto", "mailbox", "special-use"]; {action}'
    filtering.cli("sieve", "put", account.user, "main", "--activate", stdin=script.encode())
    assert [(one["action"], one.get("warning")) for one in filtering.json("sieve", "test", account.user, stdin=message)["actions"]] == [
        ("fileinto", None)]
    assert b"Junk" in filtering.cli("sieve", "apply", account.user, "--dry-run").stdout
    assert b"Junk" in filtering.cli("route", "test", "--from", "zed@example.net", "--to", account.user).stdout
    assert sizes() == {"INBOX": 1}
    account.deliver(message)
    assert sizes() == {**dict.fromkeys(NEW_ACCOUNT, 0), "INBOX": 1, "Junk": 1}
    filtering.cli("mailbox", "delete", account.user, "Junk", "--yes")
    account.deliver(message)
    assert sizes()["INBOX"] == 2 and "Junk" not in sizes()


def test_changes_by_the_user_stay(shared):
    defaults.check_changes_by_the_user_stay(add_account(shared, "tidy"))


def test_a_later_account_of_the_same_name_starts_over(shared):
    defaults.check_a_later_account_of_the_same_name_starts_over(add_account(shared, "again"))


def test_delivery_creates_nothing_and_a_later_login_costs_one_read(shared):
    def lists():
        counts = metrics_of(shared).by("posthouse_statements_total", "statement", result="ok")
        return [sum(count for name, count in counts.items() if name.lower().startswith(start)) for start in ("annotation", "subscription")]

    add_account(shared, "warm-up").deliver(b"Subject: tea\r\n\r\n")  # a removal in an earlier test has emptied caches
    account = add_account(shared, "costs")
    before = lists()
    account.deliver(b"Subject: tea\r\n\r\n")
    assert lists() == before
    assert [one["name"] for one in shared.json("mailbox", "list", account.user)] == ["INBOX"]
    assert folders_at_login(account) == NEW_ACCOUNT
    annotations, subscriptions = lists()
    with imap_of(account):
        assert lists() == [annotations + 1, subscriptions]


@pytest.mark.asan
def test_existing_accounts_and_a_changed_list():
    with Store({"mailboxes": {"separator": "/"}}, listeners=LISTENERS) as server:
        server.domain_add("example.org")
        account = add_account(server, "old")
        with imap_of(account) as imap:
            assert folders(imap) == {"INBOX": set()}
            for command in (rb"CREATE Gesendet (USE (\Sent))", b"CREATE Spam", b"CREATE Archive", b"RENAME Archive Old", b"CREATE Trash"):
                imap.command(command)
            imap.command(b"APPEND Trash {14+}\r\nSubject: a\r\n\r\n")
            trash = imap.command(b"STATUS Trash (MESSAGES UIDVALIDITY MAILBOXID)")

        restart_with(server, DEFAULTS)
        roles = {"Gesendet": "Sent", "Spam": "Junk", "Trash": "Trash", "Drafts": "Drafts", "Archive": "Archive"}
        wanted = {"INBOX": {"Subscribed"}, "Old": set(), **{name: {"Subscribed", role} for name, role in roles.items()}}
        with imap_of(account) as imap:
            assert folders(imap) == wanted
            assert imap.command(b"STATUS Trash (MESSAGES UIDVALIDITY MAILBOXID)") == trash
        assert len({one["id"] for one in server.json("mailbox", "list", account.user)}) == len(wanted)

        restart_with(server, ["inbox", "Sent Items", r"Papierkorb \Trash", "Trash", "Acme Inc.", "Acme Inc.", "Acme Inc./Drafts"])
        added = {"Acme Inc.": {"Subscribed"}, "Acme Inc./Drafts": {"Subscribed"}}
        assert jmap_folders(account)["Acme Inc."] == (None, True)
        assert folders_at_login(account) == {**wanted, **added}
        assert folders_at_login(add_account(server, "new")) == {
            "INBOX": {"Subscribed"}, "Sent Items": {"Subscribed", "Sent"}, "Papierkorb": {"Subscribed", "Trash"},
            "Trash": {"Subscribed"}, **added}  # fmt: skip


@pytest.mark.parametrize("name", ["", "a\tb", "x" * 5000, r"Sent \Snet", r"Everything \All", r"INBOX \Sent", r"\Sent"], ids=range(7))
def test_a_bad_entry_is_a_configuration_error(name):
    server = Store({"mailboxes": {"defaults": [name]}})
    try:
        result = server.cli("check-config", check=False)
        assert result.returncode == 78 and b"mailboxes.defaults" in result.stderr + result.stdout
    finally:
        server.remove()
