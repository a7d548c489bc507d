# SPDX-License-Identifier: Apache-2.0
"""Names of mailboxes and users, and changes of accounts, across one link failure that outlasts a minute. No repair runs."""

import contextlib
import json
import poplib
import subprocess
import time
import types

import pytest
from cluster_server import ClusterServer
from conftest import REQUEST_TIMEOUT_MS
from scenario import DOMAIN

from support.account import Account
from support.imap import Client, Ended
from support.process import until

PASSWORD = "correct-horse-battery"
NEXT_PASSWORD = "next-horse-battery"
MAIL = b"Subject: tea\r\n\r\nAssam\r\n"
FILING = b'require ["fileinto", "mailbox"]; fileinto :create "Lists";'
CUT_SECONDS = 70
UNAVAILABLE = 69
FILERS = ("twice", "reused", "trashed")
OTHERS = ("robbed", "suspended", "renamed", "locked", "thief", "removed")

pytestmark = pytest.mark.long


class Place(ClusterServer):
    def __init__(self, cluster, datacenter, keyspace):
        super().__init__(cluster, datacenter, 5, keyspace, profile="deferred", request_timeout_ms=REQUEST_TIMEOUT_MS)

    def standard_listeners(self):
        return [*super().standard_listeners(), {"protocol": "imap", "address": f"{self.host}:143", "tls": "none"}]

    def imap(self, name):
        return Client((self.host, 143), address(name), PASSWORD)

    def receive(self, name):
        Account(self, address(name), "").deliver(MAIL)

    def folders(self, user):
        listed = json.loads(self.cli("--json", "mailbox", "list", user).stdout)
        return {item["name"]: item["messages"] for item in listed if item["messages"]}

    def add(self, name, password, *options):
        return self.cli("user", "add", address(name), "--password-stdin", *options, stdin=password.encode(), check=False)

    def admits(self, name, password=PASSWORD):
        with contextlib.suppress(poplib.error_proto), Account(self, address(name), password).pop3():
            return True
        return False


def address(name):
    return f"{name}@{DOMAIN}"


def prepare(one, other):
    for name in FILERS + OTHERS:
        one.user_add(address(name), PASSWORD)
    for name in FILERS:
        one.cli("sieve", "put", address(name), "main", "--activate", stdin=FILING)
        one.receive(name)
    one.alias_add(address("locked"), address("thief"), "forward")
    one.cli("app-password", "create", address("locked"), "phone")
    one.receive("renamed")
    one.receive("removed")
    one.user_remove(address("removed"))
    with one.imap("twice") as client:
        client.command(b"RENAME Lists Old")
    until(lambda: other.folders(address("twice")) == {"Old": 1} and other.admits("thief"))


def change_folders(one, other):
    with one.imap("reused") as client:
        client.command(b"RENAME Lists Old")
        client.command(b"CREATE Lists")
    with one.imap("trashed") as client:
        client.command(b"RENAME Lists Trash.Lists")
    for place in (one, other):
        for name in FILERS:
            place.receive(name)


@pytest.fixture(scope="module")
def story(running_cluster, keyspaces):
    """Does everything during one cut, heals it, and returns the servers with what happened meanwhile."""
    with contextlib.ExitStack() as stack:
        one, other = (stack.enter_context(Place(running_cluster, name, keyspaces("deferred"))) for name in ("dc1", "dc2"))
        seen = types.SimpleNamespace(one=one, other=other, places=(one, other))
        prepare(one, other)
        seen.session = stack.enter_context(other.imap("robbed"))
        rename = [*one.prefix, one.binary, "--config", one.config_path, "user", "rename", address("renamed"), address("moved")]
        with subprocess.Popen(rename) as renaming:
            until(lambda: not other.admits("renamed"))
            running_cluster.cut()
        stack.callback(running_cluster.heal)
        seen.rename_status = renaming.returncode
        for place in seen.places:
            place.receive("renamed")
            place.receive("moved")
        one.cli("user", "passwd", address("robbed"), "--password-stdin", stdin=b"another-horse-battery")
        one.cli("user", "suspend", address("suspended"), check=False)
        changed = time.monotonic()
        change_folders(one, other)
        one.cli("mailbox", "create", address("robbed"), "New")
        seen.sharing = one.cli("mailbox", "grant", address("robbed"), "New", address("thief"), "lr", check=False, timeout=120)
        seen.reused = one.add("removed", NEXT_PASSWORD, "--force")
        seen.lockdown = one.cli("user", "lockdown", address("locked"), check=False, timeout=120)
        seen.locked = json.loads(one.cli("--json", "user", "show", address("locked")).stdout)
        seen.retention = one.cli("retention", "apply", "--yes", check=False)
        seen.refused = one.add("refused", PASSWORD)
        seen.forced = [one.add("alone", PASSWORD, "--force"),
                       *(place.add("both", f"{PASSWORD}-{place.name}", "--force") for place in seen.places)]
        for place, name in ((one, "alone"), (one, "both"), (other, "both"), (other, "both")):
            place.receive(name)
        seen.admitted = [place.admits("both", f"{PASSWORD}-{place.name}") for place in seen.places]
        seen.attention = one.cli("attention", check=False).stdout.decode()
        time.sleep(max(0, changed + CUT_SECONDS - time.monotonic()))
        running_cluster.heal()
        running_cluster.settle()
        yield seen


@pytest.mark.parametrize(("name", "expected"), [
    ("twice", {"Lists": 2, "Old": 1}), ("reused", {"Lists": 1, "Old": 2}), ("trashed", {"Lists": 1, "Trash.Lists": 2})])
def test_all_mail_is_visible_in_separate_folders(story, name, expected):
    for place in story.places:
        until(lambda place=place: place.folders(address(name)) == expected, 120)


def test_a_password_change_and_a_suspension_cross_the_link(story):
    def has_ended():
        try:
            story.session.command(b"NOOP")
        except (Ended, ConnectionError):
            return True
        return False

    until(has_ended)
    until(lambda: not story.other.admits("suspended"))


def test_rules_are_not_applied_without_every_datacenter(story):
    assert story.retention.returncode == UNAVAILABLE and b"every datacenter" in story.retention.stderr, story.retention.stderr


def test_a_rename_just_before_the_cut_holds_on_both_sides(story):
    assert story.rename_status == 0
    for place in story.places:
        assert place.admits("moved") and not place.admits("renamed")
        until(lambda place=place: place.folders(address("moved")) == {"INBOX": 5}, 120)


def test_a_lockdown_does_what_it_can(story):
    assert story.locked["suspended"] and story.locked["forwards"] == story.locked["app_passwords"] == []
    assert b"datacenter" in story.lockdown.stderr and f"posthouse user lockdown {address('locked')}" in story.attention
    story.one.cli("user", "lockdown", address("locked"))
    assert b"user lockdown" not in story.one.cli("attention", check=False).stdout


def test_a_new_mailbox_is_shared_only_with_every_datacenter(story):
    assert story.sharing.returncode == UNAVAILABLE and b"cannot be shared" in story.sharing.stderr, story.sharing
    story.one.cli("mailbox", "grant", address("robbed"), "New", address("thief"), "lr")


def test_the_name_of_a_removed_user_can_be_given_by_force(story):
    assert story.reused.returncode == 0, story.reused
    until(lambda: story.other.admits("removed", NEXT_PASSWORD), 120)
    assert not story.other.admits("removed") and story.other.folders(address("removed")) == {}


def test_a_user_is_added_only_by_force(story):
    assert story.refused.returncode == UNAVAILABLE and b"--force" in story.refused.stderr
    assert all(result.returncode == 0 and b"did not respond" in result.stderr for result in story.forced), story.forced
    until(lambda: story.other.admits("alone"), 120)
    until(lambda: story.other.folders(address("alone")) == {"INBOX": 1})


def test_two_people_with_one_name_keep_their_own_mail(story):
    def users():
        return [line for line in story.one.cli("user", "list").stdout.decode().split() if line.startswith("both")]

    assert story.admitted == [True, True]
    until(lambda: len(users()) == 2 and address("both") not in users(), 120)
    until(lambda: sorted(story.one.folders(user).get("INBOX", 0) for user in users()) == [1, 2])
    assert story.one.cli("attention", check=False).stdout.count(b"was given to two people") == 2
