# SPDX-License-Identifier: Apache-2.0
"""`mirror recover` after accounts have changed on either side."""

import contextlib
import json

import pytest

from support.certificates import Authority
from support.preload import move_to
from support.process import until
from support.queue_admin import cancel, draft, envelope, send, submission_of
from support.release import CAROL, account, imap, jmap, queued, recover, release, start_site, subjects
from support.site import Relay
from support.slapd import BASE, Slapd
from support.store_migration import ALICE, BOB, DOMAIN, PASSWORD, letter, migrate, store

CAROL2, DAVE = f"carol2@{DOMAIN}", f"dave@{DOMAIN}"


@pytest.fixture
def stack():
    with contextlib.ExitStack() as one:
        yield one


@pytest.fixture
def pair(stack):
    """The old primary, which is running, and its copy."""
    relay = stack.enter_context(contextlib.closing(Relay()))
    outbound = {"mode": "relay", "relay_host": f"127.0.0.1:{relay.server_address[1]}", "relay_tls": "none", "dane": False, "mta_sts": False}
    source, target = store(stack, {"outbound": outbound}), store(stack, {"outbound": outbound})
    start_site(source)
    source.user_add(CAROL, PASSWORD)
    migrate(source, target)
    return source, target


def fail_over(source, target):
    source.stop()
    release(target)
    target.start()


def schedule(server, sender, recipient, seconds=3600):
    with jmap(server, sender) as client:
        return send(client, draft(client, letter("delayed").replace(ALICE.encode(), sender.encode())),
                    envelope=envelope(sender, [recipient], HOLDFOR=str(seconds)))["id"]


def send_delayed(server):
    server.cli("queue", "release", "--all")
    move_to(server, 1)
    until(lambda: queued(server) == [])


def reuse_carol(server):
    server.cli("user", "rename", CAROL, CAROL2, "--no-alias")
    server.user_add(CAROL, PASSWORD)


def problems(target, source, *options):
    result = target.cli("--json", "mirror", "recover", source.data_dir, *options, check=False)
    assert result.returncode == 65, result.stderr
    return [one["text"] for one in json.loads(result.stdout)["problems"]]


def changes(result, member="changes"):
    return {f"{one['kind']} {one['name']}: {one['text']}" for one in result[member]}


@pytest.mark.parametrize("is_repeated", [False, True])
def test_mail_of_a_reused_address_waits_for_its_account(pair, is_repeated):
    source, target = pair
    reuse_carol(source)
    account(source, CAROL).deliver(letter("new"))
    schedule(source, BOB, f"carol+tag@{DOMAIN}")
    schedule(source, CAROL, "far@example.net")
    fail_over(source, target)
    old, new = (CAROL2, CAROL) if is_repeated else (CAROL, DAVE)
    if is_repeated:
        reuse_carol(target)
    else:
        target.user_add(new, PASSWORD)
        target.user_add(CAROL2, PASSWORD)  # so the first carol keeps her address

    assert recover(target, source.data_dir, "--user", CAROL, "--into", new, "--dry-run")["messages"] == 3  # with two drafts
    texts = problems(target, source)
    assert texts == problems(target, source, "--dry-run")
    assert len(texts) == 3 and texts[-1].startswith("2 messages not recovered")
    assert all(f"--user {CAROL} --into NAME" in text for text in texts)
    assert queued(target) == []

    assert len(recover(target, source.data_dir, "--user", CAROL, "--into", new)["queued"]) == 2
    assert (subjects(target, b"INBOX", new), subjects(target, b"INBOX", old)) == (["new"], [])
    assert (len(queued(target, "--user", new)), queued(target, "--user", old)) == (1, [])
    assert recover(target, source.data_dir)["problems"] == []


def test_a_reused_address_passes_to_its_new_holder(pair):
    source, target = pair
    reuse_carol(source)
    account(source, CAROL).deliver(letter("new"))
    schedule(source, BOB, f"carol+tag@{DOMAIN}")
    fail_over(source, target)
    account(target, CAROL).deliver(letter("first"))
    dry = recover(target, source.data_dir, "--dry-run")
    assert dry == {**recover(target, source.data_dir), "dry_run": True}
    send_delayed(target)
    assert (subjects(target, b"INBOX", CAROL), subjects(target, b"INBOX", CAROL2)) == (["delayed", "new"], ["first"])


def test_a_released_message_reaches_the_same_person(pair):
    source, target = pair
    reuse_carol(source)
    schedule(source, BOB, CAROL, 1)
    source.cli("queue", "hold", "--all")
    is_queued = len(queued(source)) == 1  # otherwise it is in the mailbox, and must reach the same person
    fail_over(source, target)
    reuse_carol(target)
    assert len(recover(target, source.data_dir, "--user", CAROL, "--into", CAROL)["queued"]) == is_queued
    target.cli("queue", "release", "--all")
    until(lambda: queued(target) == [])
    assert (subjects(target, b"INBOX", CAROL), subjects(target, b"INBOX", CAROL2)) == (["delayed"], [])


def test_mail_for_an_alias_does_not_go_to_the_former_user(pair):
    source, target = pair
    source.user_remove(CAROL)
    source.alias_add(CAROL, ALICE)
    schedule(source, BOB, CAROL)
    fail_over(source, target)
    assert len(recover(target, source.data_dir)["queued"]) == 1
    send_delayed(target)
    assert "delayed" in subjects(target, b"INBOX")
    assert json.loads(target.cli("--json", "message", "list", f"carol.former1@{DOMAIN}").stdout) == []


def test_mail_for_an_alias_does_not_go_to_a_new_user(pair):
    source, target = pair
    source.alias_add(DAVE, ALICE)
    schedule(source, BOB, DAVE)
    fail_over(source, target)
    target.user_add(DAVE, PASSWORD)
    assert f"{DAVE} is a user here" in problems(target, source)[0]
    assert queued(target) == []


def test_a_recovered_delayed_send_can_be_canceled(pair):
    source, target = pair
    source.cli("user", "rename", CAROL, CAROL2)
    submission = schedule(source, CAROL2, ALICE)
    fail_over(source, target)
    recover(target, source.data_dir)
    target.cli("queue", "release", "--all")
    with jmap(target, CAROL2) as client:
        assert submission_of(client, submission)["undoStatus"] == "pending"
        assert cancel(client, submission) is None
    until(lambda: queued(target) == [])
    assert subjects(target, b"INBOX") == ["one", "three", "two"]


def test_changes_are_named_as_commands_make_them(pair):
    source, target = pair
    reuse_carol(source)
    source.cli("user", "lockdown", ALICE)
    source.cli("user", "leave", BOB, "--forward", CAROL2)
    source.cli("sender", "block", "evil.test")
    fail_over(source, target)
    result = recover(target, source.data_dir)
    assert (result["users"], result["not_recovered"]) == ([CAROL], [])
    assert changes(result) == {
        f"address {CAROL}: renamed to {CAROL2}",
        f"suspension {ALICE}: added",
        f"lockdown {ALICE}: added",
        f"suspension {BOB}: added",
        f"closed mailbox {BOB}: added",
        f"forward {BOB} to {CAROL2}: added",
        "sender rule evil.test for all: added",
    }
    for code, words in [(64, ["--user", CAROL]), (64, ["--into", CAROL]), (67, ["--user", DAVE, "--into", BOB]),
                        (67, ["--user", CAROL, "--into", DAVE])]:
        assert target.cli("mirror", "recover", source.data_dir, *words, check=False).returncode == code, words


@pytest.mark.peer
def test_a_directory_entry_is_the_same_person(stack, tmp_path):
    def person(uid, mail):
        return slapd.add(f"uid={uid},{BASE}", "inetOrgPerson", cn=uid, sn=uid, mail=mail, userPassword=PASSWORD)

    slapd = Slapd(tmp_path / "slapd", *Authority(tmp_path / "authority").issue())
    slapd.start()
    stack.callback(slapd.stop)
    slapd.add(BASE, "organization", o="Example", dc="example")
    ldap = {"urls": [slapd.url], "starttls": False, "base_dn": BASE, "cache_seconds": 0, "negative_cache_seconds": 0, "timeout_seconds": 60}
    source, target = store(stack, {"ldap": ldap}), store(stack, {"ldap": ldap})
    start_site(source)
    entry = person("first", CAROL)
    source.deliver(letter("early"), CAROL)
    migrate(source, target)
    slapd.replace(entry, mail=CAROL2)
    person("second", CAROL)
    person("dave", DAVE)
    for user in (CAROL2, CAROL, DAVE):
        source.deliver(letter(user.partition("@")[0]), user)
    fail_over(source, target)
    dry = recover(target, source.data_dir, "--dry-run")
    result = recover(target, source.data_dir)
    assert dry == {**result, "dry_run": True}
    assert not [one for one in changes(result, "not_recovered") if one.startswith(("user", "password", "address", "mail of"))]
    assert [subjects(target, b"INBOX", user) for user in (CAROL2, CAROL, DAVE)] == [["carol2", "early"], ["carol"], ["dave"]]


def test_a_name_that_both_sides_added_needs_a_decision(pair):
    source, target = pair
    source.user_add(DAVE, PASSWORD)
    account(source, DAVE).deliver(letter("new"))
    fail_over(source, target)
    target.user_add(DAVE, PASSWORD)
    assert f"--user {DAVE} --into NAME" in problems(target, source)[0]
    assert account(target, DAVE).count() == 0
    recover(target, source.data_dir, "--user", DAVE, "--into", DAVE)
    assert account(target, DAVE).count() == 1


def test_a_recovered_user_stays_the_same_person_with_a_new_password(pair):
    source, target = pair
    source.user_add(DAVE, PASSWORD)
    account(source, DAVE).deliver(letter("new"))
    fail_over(source, target)
    assert recover(target, source.data_dir)["messages"] == 1
    target.cli("user", "passwd", DAVE, "--password-stdin", stdin=b"another-long-password\n")
    assert recover(target, source.data_dir)["problems"] == []


def test_a_recovered_user_keeps_a_negative_right(pair):
    source, target = pair
    source.cli("mailbox", "create", CAROL, "Board")
    source.cli("mailbox", "grant", CAROL, "Board", "anyone", "lr")
    migrate(source, target)
    source.user_add(DAVE, PASSWORD)
    source.cli("mailbox", "grant", "--", CAROL, "Board", f"-{DAVE}", "lr")
    account(source, DAVE).deliver(letter("new"))
    fail_over(source, target)
    assert recover(target, source.data_dir)["messages"] == 1
    for user, expected in (BOB, True), (DAVE, False):
        with imap(target, user) as client:
            client.command(b'LIST "" *')
            assert any(line.words[-1].endswith(b"Board") for line in client.lines) == expected


def test_revocations_are_applied_after_a_rename_on_the_new_primary(pair):
    source, target = pair
    source.cli("app-password", "create", CAROL, "phone")
    source.cli("mailbox", "create", BOB, "Board")
    for user in CAROL, ALICE:
        source.cli("mailbox", "grant", BOB, "Board", user, "lr")
    migrate(source, target)
    source.cli("app-password", "revoke", CAROL, "phone")
    source.cli("mailbox", "revoke", BOB, "Board", CAROL)
    fail_over(source, target)
    target.cli("user", "rename", CAROL, CAROL2, "--no-alias")
    target.cli("app-password", "create", CAROL2, "tablet")
    target.cli("mailbox", "grant", BOB, "INBOX", ALICE, "lr")
    assert sorted(changes(recover(target, source.data_dir))) == [f"app password phone of {CAROL2}: revoked",
                                                                 f"share Board of {BOB} with {CAROL2}: revoked"]
    assert json.loads(target.cli("--json", "user", "show", CAROL2).stdout)["app_passwords"] == ["tablet"]


def test_released_restrictions_and_a_suspended_domain_are_applied(pair):
    source, target = pair
    for domain in ("one.example", "two.example", "three.example"):
        source.domain_add(domain)
    source.cli("domain", "suspend", "one.example")
    source.cli("domain", "set", "three.example", "--customer", "acme")
    source.cli("user", "suspend", BOB)
    hold = json.loads(source.cli("--json", "hold", "add", ALICE, "--reason", "a lawsuit").stdout)["id"]
    migrate(source, target)
    source.cli("domain", "resume", "one.example")
    source.cli("domain", "suspend", "two.example")
    source.cli("domain", "set", "three.example", "--customer", "none", "--force")
    source.cli("user", "resume", BOB)
    source.cli("hold", "remove", ALICE, hold)
    source.cli("user", "set", CAROL, "--protocols", "imap")
    source.user_add(DAVE, PASSWORD)
    source.cli("user", "suspend", DAVE)
    fail_over(source, target)
    assert changes(recover(target, source.data_dir)) >= {
        "domain suspension one.example: removed",
        "domain suspension two.example: added",
        "customer of three.example for acme: revoked",
        f"suspension {BOB}: removed",
        f"legal hold {ALICE}: removed",
        f"login limits {CAROL}: added",
        f"suspension {DAVE}: added",
    }
    assert target.cli("dump").stdout == source.cli("dump").stdout


def test_a_user_who_was_removed_here_gets_nothing_back(pair):
    source, target = pair
    source.cli("user", "passwd", CAROL, "--password-stdin", stdin=b"another-long-password\n")
    schedule(source, BOB, CAROL)
    source.cli("user", "suspend", CAROL)
    fail_over(source, target)
    target.user_remove(CAROL)
    target.user_add(CAROL, PASSWORD)
    result = recover(target, source.data_dir)
    assert len(result["queued"]) == 1 and not [one for one in changes(result) if CAROL in one]
    assert {one["why"] for one in result["not_recovered"]} == {"the account or address was removed here"}
    assert recover(target, source.data_dir)["queued"] == []
    send_delayed(target)
    assert (account(target, CAROL).count(), account(target, BOB).count()) == (0, 1), "only a bounce"


@pytest.mark.parametrize("is_removed_again", [False, True])
def test_a_user_whom_the_old_primary_has_restored_is_recovered(pair, tmp_path, is_removed_again):
    source, target = pair
    account(source, CAROL).deliver(letter("backed up"))
    source.stop()
    source.cli("backup", tmp_path / "backups")
    source.start()
    source.cli("user", "remove", CAROL, "--yes")
    migrate(source, target)
    source.cli("restore", tmp_path / "backups", "--user", CAROL)
    account(source, CAROL).deliver(letter("new"))
    fail_over(source, target)
    if is_removed_again:
        target.user_add(CAROL, PASSWORD)
        target.cli("user", "remove", CAROL, "--yes")
        assert [f"--user {CAROL} --into NAME" in text for text in problems(target, source)] == [True]
        assert CAROL.encode() not in target.cli("user", "list").stdout
        return
    dry = recover(target, source.data_dir, "--dry-run")
    assert dry == {**recover(target, source.data_dir), "dry_run": True} and dry["not_recovered"] == []
    assert recover(target, source.data_dir)["messages"] == 0
    assert subjects(target, b"INBOX", CAROL) == ["backed up", "new"]


def test_queued_mail_follows_a_user_who_was_renamed_twice(pair):
    source, target = pair
    source.cli("user", "rename", CAROL, CAROL2)
    schedule(source, BOB, f"carol+tag@{DOMAIN}")
    schedule(source, BOB, CAROL2)
    source.cli("user", "rename", CAROL2, DAVE, "--no-alias")
    fail_over(source, target)
    target.user_add(CAROL2, PASSWORD)
    assert len(recover(target, source.data_dir)["queued"]) == 2
    send_delayed(target)
    assert [subjects(target, b"INBOX", user) for user in (DAVE, CAROL2)] == [["delayed"] * 2, []]
