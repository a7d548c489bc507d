# SPDX-License-Identifier: Apache-2.0
"""`mirror recover` applies what the former primary has changed after the last pass, while the new primary's server runs."""

import base64
import contextlib
import hashlib

import pytest

from support import mirror
from support.process import until
from support.recovery import (
    DAVE,
    FAR,
    SECOND,
    TEAM,
    THIRD,
    app_password,
    ask,
    check_changes_are_applied_once,
    dump,
    fail_over,
    lines,
    logs_in,
    send,
    settings,
)
from support.release import CAROL, queued, recover, start_site, subjects
from support.site import SLOW, Relay
from support.store_migration import ALICE, BOB, DOMAIN, PASSWORD, imap, letter, migrate, store


@pytest.fixture
def stack():
    with contextlib.ExitStack() as one:
        yield one


@pytest.fixture
def relay(stack):
    return stack.enter_context(contextlib.closing(Relay()))


@pytest.fixture
def pair(stack, relay):
    """The old primary, which is running, and the store that is to be its copy."""
    old, new = store(stack, settings(relay)), store(stack, settings(relay))
    start_site(old)
    old.user_add(CAROL, PASSWORD)
    return old, new


def import_user(server, user, password):
    salted = base64.b64encode(hashlib.sha1(password.encode() + b"salt").digest() + b"salt").decode()
    server.cli("user", "import", "-", stdin=f"{user}:{{SSHA}}{salted}\n".encode())


def test_every_change_is_applied_once(pair):
    check_changes_are_applied_once(*pair)


def test_a_backup_from_before_the_recovery_does_not_undo_its_removals(pair, tmp_path):
    old, new = pair
    old.alias_add(TEAM, ALICE)
    migrate(old, new)
    old.cli("alias", "remove", TEAM, ALICE)
    fail_over(old, new)
    new.cli("backup", tmp_path / "backup")
    recover(new, old.data_dir)
    answer = ask(new, "restore", tmp_path / "backup", "--domain", DOMAIN)
    assert [one["where"] for one in answer["skipped"]] == [TEAM]
    assert TEAM not in new.cli("alias", "list").stdout.decode()
    assert recover(new, old.data_dir)["changes"] == []


def test_the_new_primary_wins_unless_the_old_one_has_ended_access(pair):
    old, new = pair
    old.cli("deputy", "add", ALICE, BOB)
    old.cli("quota", "set", BOB, "--messages", "100")
    old.alias_add(TEAM, ALICE, "group")
    old.cli("poster", "add", TEAM, ALICE)
    old.cli("poster", "add", TEAM, BOB)
    phone = app_password(old, ALICE, "phone")
    migrate(old, new)
    old.user_passwd(ALICE, SECOND)
    tablet = app_password(old, ALICE, "tablet")
    old.cli("deputy", "remove", ALICE, BOB)
    old.cli("quota", "set", BOB, "--messages", "200")
    old.cli("poster", "remove", TEAM, ALICE)
    old.alias_add(BOB, FAR, "forward")
    old.cli("user", "lockdown", CAROL)
    fail_over(old, new)
    new.user_passwd(ALICE, THIRD)
    new.cli("deputy", "add", ALICE, BOB, "--access", "read")
    new.cli("quota", "set", BOB, "--messages", "300")
    new.cli("poster", "remove", TEAM, BOB)
    new.alias_add(BOB, FAR, "forward")
    new.cli("alias", "remove", BOB, FAR, "--type", "forward")
    thief = app_password(new, CAROL, "thief")
    result = recover(new, old.data_dir)
    assert lines(result["not_recovered"]) == {
        f"password {ALICE}: changed; it was changed here too",
        f"app password tablet of {ALICE}: added; the password was changed here",
        f"quota {BOB}: changed; it was changed here too",
        f"forward {BOB} to {FAR}: added; it was removed",
    }
    assert [logs_in(new, ALICE, one) for one in (SECOND, phone, tablet, THIRD)] == [False, False, False, True]
    assert ask(new, "deputy", "list") == [] and FAR not in dump(new) and "300" in dump(new)
    assert send(new, TEAM) // 100 == 5, "each store has removed one poster, and the group stays closed"
    new.end_lockdown(CAROL, SECOND)
    assert [logs_in(new, CAROL, one) for one in (PASSWORD, thief, SECOND)] == [False, False, True]


def test_a_lockdown_here_outlasts_what_the_old_primary_has_allowed(pair):
    old, new = pair
    old.cli("user", "suspend", CAROL)
    migrate(old, new)
    old.cli("user", "resume", CAROL)
    old.user_passwd(CAROL, SECOND)
    old.alias_add(CAROL, FAR, "forward")
    fail_over(old, new)
    new.cli("user", "lockdown", CAROL)
    assert lines(recover(new, old.data_dir)["not_recovered"]) == {
        f"suspension {CAROL}: removed; the account was locked down or closed here",
        f"forward {CAROL} to {FAR}: added; the account was locked down or closed here",
    }
    assert not logs_in(new, CAROL, SECOND) and FAR not in dump(new)


def test_nothing_reaches_a_namesake(pair):
    old, new = pair
    migrate(old, new)
    old.user_add(DAVE, PASSWORD)
    old.cli("deputy", "add", ALICE, DAVE)
    old.cli("mailbox", "grant", BOB, "INBOX", DAVE, "lr")
    old.alias_add(TEAM, ALICE)
    old.alias_add(f"sales@{DOMAIN}", DAVE)
    old.cli("user", "suspend", DAVE)
    old.cli("user", "rename", CAROL, f"eve@{DOMAIN}")
    fail_over(old, new)
    new.user_add(DAVE, SECOND)
    new.user_add(f"eve@{DOMAIN}", SECOND)
    new.alias_add(TEAM, BOB)
    before = dump(new)
    result = recover(new, old.data_dir)
    assert (result["changes"], dump(new)) == ([], before)
    assert {one["why"] for one in result["not_recovered"]} == {"the address belongs to another account here"}
    assert {one["kind"] for one in result["not_recovered"]} >= {"user", "deputy", "share", "alias", "suspension", "address"}
    assert logs_in(new, DAVE, SECOND) and logs_in(new, CAROL)


def test_removed_users_and_domains_lose_access_and_keep_their_newer_mail(pair):
    old, new = pair
    old.domain_add("example.com")
    old.domain_add("empty.example")
    old.user_add("adam@example.com", PASSWORD)
    migrate(old, new)
    old.user_remove(CAROL)
    old.user_add(CAROL, SECOND)
    old.deliver(letter("second carol"), CAROL)
    old.user_remove("adam@example.com")
    old.cli("domain", "remove", "example.com")
    old.cli("domain", "remove", "empty.example")
    fail_over(old, new)
    new.deliver(letter("newer"), CAROL, "adam@example.com")
    new.user_add("newcomer@example.com", PASSWORD)
    assert lines(recover(new, old.data_dir)["changes"]) >= {f"user {CAROL}: removed", "domain example.com: removed"}
    former = f"carol.former1@{DOMAIN}"
    assert not any(logs_in(new, user) for user in (CAROL, former, "adam@example.com", "newcomer@example.com"))
    with imap(new, CAROL, SECOND) as client:
        client.select(b"INBOX")
        assert len(client.search(b"SEARCH ALL")) == len(client.search(b"SEARCH SUBJECT second")) == 1
    assert [len(ask(new, "message", "list", user)) for user in (former, "adam@example.com")] == [1, 1]
    assert "empty.example" not in dump(new)
    new.cli("check")


def test_renames_are_applied(pair):
    old, new = pair
    old.alias_add(TEAM, BOB, "group")
    migrate(old, new)
    for user, name in (ALICE, DAVE), (BOB, ALICE), (DAVE, BOB):
        old.cli("user", "rename", user, name, "--no-alias")
    old.cli("domain", "rename", DOMAIN, "example.com")
    wanted = dump(old)
    fail_over(old, new)
    new.deliver(letter("newer"), ALICE)
    result = recover(new, old.data_dir)
    assert f"address {ALICE}: renamed to bob@example.com" in lines(result["changes"])
    assert (result["not_recovered"], dump(new)) == ([], wanted)
    assert subjects(new, b"INBOX", "bob@example.com") == ["newer", "one", "three", "two"]
    assert send(new, TEAM) == 250 and subjects(new, b"INBOX", "alice@example.com") == ["hello"]


def test_a_hash_that_a_login_has_upgraded_is_no_change(pair):
    old, new = pair
    users = [f"{name}@{DOMAIN}" for name in ("old", "both", "changed-here", "changed-there")]
    for user in users:
        import_user(old, user, PASSWORD)
    migrate(old, new)
    assert all(logs_in(old, user) for user in users[:3])
    until(lambda: dump(old).count("SSHA") == 1)
    old.user_passwd(users[3], SECOND)
    fail_over(old, new)
    assert logs_in(new, users[1]) and logs_in(new, users[3])
    until(lambda: dump(new).count("SSHA") == 2)
    new.user_passwd(users[2], SECOND)
    result = recover(new, old.data_dir)
    assert (lines(result["changes"]), result["not_recovered"]) == ({f"password {users[3]}: changed"}, [])
    assert [(logs_in(new, user), logs_in(new, user, SECOND)) for user in users] == [(True, False)] * 2 + [(False, True)] * 2


def test_the_audit_log_and_the_history_are_carried_over(pair):
    old, new = pair
    migrate(old, new)
    old.cli("message", "show", ALICE, ask(old, "message", "list", ALICE)[0]["id"])
    old.deliver(letter("old"), BOB)
    audit, history = ask(old, "audit"), ask(old, "history", BOB)
    fail_over(old, new)
    new.deliver(letter("new"), BOB)
    history += ask(new, "history", BOB)
    for _ in range(2):
        recover(new, old.data_dir)
        assert [ask(new, "audit").count(record) for record in audit] == [1] * len(audit)
    found = ask(new, "history", BOB)
    assert len(history) == 2 and [found.count(event) for event in history] == [1, 1]
    new.deliver(letter("later"), BOB)
    assert len(ask(new, "history", BOB)) == len(found) + 1


def test_queued_mail_is_not_sent_twice(stack, relay):
    old, new = mirror.pair(stack, settings(relay), settings(relay))
    old.domain_add(DOMAIN)
    relay.replies[FAR] = "451 4.3.0 later"
    ids = {}
    for subject, recipients in {"sent": [FAR], "deleted": [FAR], "held": [FAR], "partly": [FAR, SLOW], "waiting": [SLOW]}.items():
        send(old, *recipients, source="127.0.0.2", subject=subject)
        [ids[subject]] = {one["id"] for one in queued(old)} - set(ids.values())
    until(lambda: len(queued(old, "--state", "deferred")) == len(ids))
    new.run("mirror")
    new.catch_up()
    new.stop()
    old.cli("queue", "delete", ids["deleted"])
    old.cli("queue", "hold", ids["held"])
    relay.replies.clear()
    old.cli("queue", "retry", ids["sent"], ids["partly"])
    until(lambda: len(relay.received) == 2 and len(queued(old, "--state", "deferred")) == 2 and len(queued(old)) == 3)
    old.stop()
    new.cli("mirror", "promote")
    new.start()
    assert lines(recover(new, old.data_dir)["changes"]) == {
        f"queued message {ids['sent']}: sent, bounced or deleted",
        f"queued message {ids['deleted']}: sent, bounced or deleted",
        f"queued message {ids['partly']}: sent, bounced or deleted for {FAR}",
        f"queued message {ids['held']}: held",
    }
    relay.slow_reply = "250 ok"
    new.cli("queue", "release", "--state", "recovery")
    until(lambda: [one["id"] for one in queued(new)] == [ids["held"]])
    assert sorted(relay.received) == sorted([(FAR, "sent"), (FAR, "partly"), (SLOW, "partly"), (SLOW, "waiting")])
