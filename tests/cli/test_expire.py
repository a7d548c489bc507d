# SPDX-License-Identifier: Apache-2.0
"""`posthouse expire`: messages that are older than so many days go, and only they."""

import datetime
import email.utils

import pytest

from conftest import USER

BOB = "bob@example.org"


@pytest.fixture
def aged(store, tmp_path):
    """Alice has a message of today and one of forty days ago, and another such in Archive; Bob has an old one."""
    store.add_alice()
    store.user_add(BOB, "correct-horse-battery")
    store.cli("mailbox", "create", USER, "Archive")
    date = datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(days=40)
    (tmp_path / "old.eml").write_bytes(f"Date: {email.utils.format_datetime(date)}\r\nSubject: old\r\n\r\nbody\r\n".encode())
    for user, mailbox in ((USER, "INBOX"), (USER, "Archive"), (BOB, "INBOX")):
        store.cli("import", user, tmp_path, "--format", "eml", "--mailbox", mailbox)
    store.deliver(b"Subject: young\r\n\r\nbody\r\n", USER)
    return store


def counts(store, user=USER):
    return {one["name"]: one["messages"] for one in store.json("mailbox", "list", user)}


def listed(items):
    return [(one["user"], one["mailbox"], one["messages"]) for one in items]


def test_old_mail_goes(aged):
    everything = [(USER, "INBOX", 1), (USER, "Archive", 1), (BOB, "INBOX", 1)]
    assert listed(aged.json("expire", "all", "--age", "30", "--dry-run")) == everything
    assert aged.json("expire", "all", "--age", "50") == aged.json("expire", "all", "--age", "8w") == []
    assert listed(aged.json("expire", "all", "--age", "720h", "--dry-run")) == everything
    assert listed(aged.json("expire", USER, "--age", "30", "--mailbox", "inbox")) == everything[:1]
    assert counts(aged) == {"INBOX": 1, "Archive": 1}
    assert listed(aged.json("expire", "example.org", "--age", "30")) == everything[1:]
    assert counts(aged) == {"INBOX": 1, "Archive": 0} and counts(aged, BOB) == {"INBOX": 0}


def test_a_mailbox_is_cleared(aged):
    [cleared] = aged.json("mailbox", "clear", USER, "inbox", "--yes")
    assert (cleared["mailbox"], cleared["messages"]) == ("INBOX", 2)
    assert counts(aged) == {"INBOX": 0, "Archive": 1} and counts(aged, BOB) == {"INBOX": 1}
    assert aged.error("mailbox", "clear", USER, "None", "--yes") == (67, "not found")


def test_what_is_no_age_deletes_nothing(aged):
    assert aged.code("expire", USER) == 64
    for age in ("0", "0d", "36h", "6m", "5G"):
        assert aged.error("expire", USER, "--age", age) == (65, "invalid")
    assert aged.error("expire", "nobody@example.org", "--age", "30") == (67, "not found")
    assert counts(aged) == {"INBOX": 2, "Archive": 1}


def test_an_empty_value_widens_nothing(aged, tmp_path):
    for words in (["expire", USER, "--age", "30", "--mailbox", ""], ["expire", "", "--age", "30"], ["retention", "apply", ""],
                  ["deleted", "purge", ""], ["deleted", "purge", "--days", ""], ["erase", "--age", ""],
                  ["remove-orphaned-content", "--age", ""], ["check", "--repair", "--wait", ""], ["user", "leave", USER, "--forward", ""],
                  ["sieve", "apply", USER, "--mailbox", ""], ["sender", "remove", "a.example", "--user", ""]):
        result = aged.cli(*words, check=False)
        assert result.returncode == 65 and b"found an empty text" in result.stderr, words
    for words in (["import", USER, tmp_path, "--delete", "--mailbox", ""], ["restore", tmp_path, "--force", "--to", ""],
                  ["backup", tmp_path, "--prune", "--keep", ""]):
        result = aged.cli(*words, check=False)
        assert result.returncode == 64 and b"found an empty text" in result.stderr, words
    assert counts(aged) == {"INBOX": 2, "Archive": 1}


def test_a_missing_mailbox_is_reported(aged):
    assert aged.error("expire", BOB, "--age", "30", "--mailbox", "Archive") == (67, "not found")
    assert b"none of these users has a mailbox Nope" in aged.cli("expire", "all", "--age", "30", "--mailbox", "Nope").stderr
    for name in ("all", "example.org", USER):  # only Alice has it, and the first run empties it
        assert aged.cli("expire", name, "--age", "30", "--mailbox", "Archive").stderr == b""
    assert counts(aged) == {"INBOX": 2, "Archive": 0}


def test_as_a_task(online, tmp_path):
    online.add_alice()
    (tmp_path / "old.eml").write_bytes(b"Date: Thu, 1 Jan 2015 00:00:00 +0000\r\nSubject: old\r\n\r\nbody\r\n")
    online.cli("import", USER, tmp_path, "--format", "eml")
    task = online.json("task", "submit", "expire", "all", "--age", "30")["taskId"]
    done = online.json("task", "await", task)
    assert done["additionalInformation"]["arguments"] == {"name": "all", "age": "30"}
    result = done["additionalInformation"]["result"]
    assert (result["users"], result["messages"], result["expired"]) == (1, 1, 1)
    # Whoever misses a message learns what deleted it.
    assert [(one["event"], one["protocol"]) for one in online.json("history", USER)] == [("stored", "admin"), ("deleted", "expire")]


def test_more_old_messages_than_one_batch_all_go(offline, tmp_path):
    offline.add_alice()
    letters = (f"From a@example.net Mon Jan  1 00:00:00 2024\nSubject: {number}\n\nbody\n\n" for number in range(450))
    (tmp_path / "old.mbox").write_text("".join(letters))
    offline.cli("import", USER, tmp_path / "old.mbox", "--format", "mbox", "--mailbox", "INBOX")
    offline.deliver(b"Subject: young\r\n\r\nbody\r\n", USER)
    assert listed(offline.json("expire", USER, "--age", "30")) == [(USER, "INBOX", 450)]
    assert counts(offline) == {"INBOX": 1}
