# SPDX-License-Identifier: Apache-2.0
"""`posthouse sieve apply`: filtering stored mail."""

import imaplib
import json

import pytest

from conftest import PASSWORD, SETTINGS, USER, Store

SCRIPT = b"""require ["fileinto", "copy", "imap4flags", "mailbox", "reject", "vacation", "include", "body"];
if header :is "subject" "move" { fileinto :flags ["\\\\Seen", "$Tea"] "Tea"; }
if header :is "subject" "copy" { fileinto :copy "Tea"; }
if header :is "subject" "both" { fileinto "Tea"; fileinto :create "New"; }
if header :is "subject" "same" { fileinto "inbox"; }
if header :is "subject" "flag" { addflag ["\\\\Flagged", "\\\\Deleted"]; }
if body :contains "discard" { discard; }
if header :is "subject" "redirect" { redirect "bob@example.org"; }
if header :is "subject" "reject" { reject "no"; }
if header :is "subject" "vacation" { vacation "away"; }
if header :is "subject" "error" { fileinto "Tea"; include "missing"; }
if header :is "subject" "badname" { fileinto :create "a..b"; }
"""
SUBJECTS = ["move", "copy", "both", "same", "flag", "discard", "redirect", "reject", "vacation", "plain"]


@pytest.fixture
def server():
    with Store(settings=SETTINGS, listeners=[{"protocol": "imap", "address": "127.0.0.1:0", "tls": "none"}]) as one:
        one.add_alice().user_add("bob@example.org", PASSWORD)
        one.cli("mailbox", "create", USER, "Tea")
        one.cli("sieve", "put", USER, "rules", stdin=SCRIPT)
        yield one


def fill(store, tmp_path, subjects):
    mbox = tmp_path / "mail.mbox"
    mbox.write_text("".join(
        f"From bob@example.org Mon Jan  5 10:00:00 2026\nFrom: bob@example.org\nTo: {USER}\nMessage-ID: <{number}@example.org>\n"
        f"Subject: {subject}\n\n{subject}\n\n" for number, subject in enumerate(subjects)))  # fmt: skip
    store.cli("import", USER, mbox, "--mailbox", "INBOX")


def contents(server, mailbox):
    """{subject: flags}"""
    with imaplib.IMAP4(*server.address("imap", "none"), timeout=60) as imap:
        imap.login(USER, PASSWORD)
        assert imap.select(mailbox, readonly=True)[0] == "OK"
        fetched = [item for item in imap.uid("FETCH", "1:*", "(FLAGS BODY.PEEK[TEXT])")[1] if isinstance(item, tuple)]
        return {text.decode().strip(): set(imaplib.ParseFlags(head)) - {b"\\Recent"} for head, text in fetched}


@pytest.mark.asan
def test_apply_moves_copies_and_flags_but_sends_and_deletes_nothing(server, tmp_path):
    fill(server, tmp_path, SUBJECTS)
    before = server.lines("mailbox", "list", USER)
    planned = server.json("sieve", "apply", USER, "rules", "--dry-run", "--discard")
    assert sorted(change["action"] for change in planned) == ["copy", "copy", "discard", "flag", "move", "move", "skip", "skip"]
    assert server.lines("mailbox", "list", USER) == before

    done = server.cli("sieve", "apply", USER, "rules")
    assert done.stderr == b"10 messages: 2 moved, 2 copied, 1 flagged, 0 discarded, 0 failed\n"
    inbox = contents(server, "INBOX")
    assert set(inbox) == set(SUBJECTS) - {"move", "both"} and inbox["flag"] == {b"\\Flagged"}
    assert contents(server, "Tea") == {"move": {b"\\Seen", b"$Tea"}, "copy": set(), "both": set()}
    assert contents(server, "New") == {"both": set()}
    assert server.lines("message", "list", "bob@example.org") == []

    server.cli("sieve", "apply", USER, "rules", "--discard")
    assert set(contents(server, "INBOX")) == set(inbox) - {"discard"}
    assert len(server.lines("message", "list", USER, "--mailbox", "Tea")) == 3


def test_a_message_stays_if_its_script_or_a_copy_fails(server, tmp_path):
    fill(server, tmp_path, ["error", "badname", "both", "move"])
    server.cli("quota", "set", USER, "--messages", "4")
    done = server.cli("--json", "sieve", "apply", USER, "rules", "--discard", check=False)
    assert done.returncode == 65
    assert sum(change["action"] == "error" for change in json.loads(done.stdout)) == 3
    assert set(contents(server, "INBOX")) == {"error", "badname", "both"}
    assert set(contents(server, "Tea")) == {"move"}


def test_keep_leaves_a_message_in_the_filtered_mailbox(store, tmp_path):
    store.add_alice()
    fill(store, tmp_path, ["plain", "move"])
    script = tmp_path / "rules.sieve"
    script.write_text('require ["fileinto", "mailbox"]; fileinto :create "Old";')
    store.cli("sieve", "apply", USER, "--script", script)
    script.write_text('require "fileinto"; if header :is "subject" "move" { fileinto "INBOX"; }')
    assert [change["mailbox"] for change in store.json("sieve", "apply", USER, "--script", script, "--mailbox", "Old")] == ["INBOX"]
    assert [len(store.lines("message", "list", USER, "--mailbox", name)) for name in ("INBOX", "Old")] == [1, 1]
    assert store.error("sieve", "apply", USER) == (67, "not found")


def test_statements_grow_linearly_with_the_mailbox(server, tmp_path):
    def cost(count):
        fill(server, tmp_path, [f"move\nX-Round: {count}"] * count)
        before = server.json("status")["statements"]
        assert len(server.lines("sieve", "apply", USER, "rules")) == count
        return sum(one["count"] - before.get(name, {"count": 0})["count"] for name, one in server.json("status")["statements"].items())

    assert cost(1000) <= 11 * cost(100)
    assert server.lines("message", "list", USER) == []
