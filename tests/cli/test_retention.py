# SPDX-License-Identifier: Apache-2.0
"""Retention rules, and the questions before old mail is deleted. cassandra/test_retention.py has the cluster."""

import contextlib
import re

import pytest
from test_usage import on_terminal

from support import retention
from support.customers import ANN, BOB, imap
from support.lists import Lists
from support.posthouse import ROOT
from support.retention import backdate, import_old, rules
from support.site import DOMAIN, Site


@pytest.fixture
def site():
    with contextlib.ExitStack() as stack:
        yield Site(stack, {**retention.SETTINGS, "vault": {"days": 7}, "mailboxes": {"separator": "."}})


def left(site, user=ANN):
    return {name: len(messages) for name, messages in site.folders(user).items()}


@pytest.mark.parametrize("check", retention.CHECKS)
def test_rules(site, check):
    check(site)


def test_a_rule_deletes_old_mail_and_is_named_in_the_history(site):
    site.add(ANN, BOB)
    import_old(site, ANN, "INBOX", "Trash", "Work", "Project")
    import_old(site, BOB, "INBOX")
    backdate(site, 40)
    imap(site, ANN, "SELECT Work", "MOVE 1 Trash", "RENAME Project Trash.Project")
    assert site.receive(ANN) == 250
    site.run("retention", "set", BOB, "never")
    shown = site.run("retention", "set", "all", "30")
    assert "deletes 2 messages" in shown and "2 old messages" in shown
    assert site.json("retention", "preview") == site.json("retention", "apply") != []
    assert left(site) == {"INBOX": 1, "Trash": 1, "Trash.Project": 1} and left(site, BOB) == {"INBOX": 1}
    deleted = [event for event in site.json("history", ANN) if event["event"] == "deleted"]
    assert [(event["protocol"], event["reason"]) for event in deleted] == [("retention", "retention rule: all, *, 30 days")] * 2
    assert "retention rule: all, *, 30 days" in site.run("trace", deleted[0]["message"])

    site.run("deleted", "restore", ANN, deleted[0]["message"])
    site.run("retention", "apply", "--restart")
    assert left(site)["INBOX"] == 2


@pytest.mark.parametrize("before, change", [
    (["CREATE Junk"], "DELETE Junk"), (["CREATE Junk"], "RENAME Junk Other"), (["CREATE Bulk (USE (\\Junk))"], "DELETE Bulk"),
    ([], "CREATE Junk"), (["CREATE Other"], "RENAME Other Junk"),
])
def test_a_mailbox_waits_after_another_changes_its_special_use(site, before, change):
    site.add(ANN)
    imap(site, ANN, *before)
    import_old(site, ANN, "Spam", "Work")
    backdate(site, 40)
    imap(site, ANN, change)
    site.run("retention", "set", "all", "30")
    site.run("retention", "apply")
    assert left(site) == {"Spam": 1}


def test_import_warns_of_mail_that_a_rule_will_delete(site):
    site.add(ANN)
    site.run("retention", "set", DOMAIN, "365")
    assert "retention rules will delete 2 recently stored messages" in import_old(site, ANN, "INBOX", "Work")


def test_expire_counts_trash_from_the_arrival(site):
    site.add(ANN)
    import_old(site, ANN, "INBOX", "Trash")
    backdate(site, 40)
    imap(site, ANN, "SELECT INBOX", "MOVE 1 Trash")
    assert [item["messages"] for item in site.json("expire", "all", "-m", "Trash", "--age", "30")] == [1]
    assert site.inbox(ANN, "Trash") == ["INBOX"]


def test_the_question_follows_the_mailboxes_and_the_count(site):
    def answer(words, shown, reply):
        return on_terminal(["--config", site.server.config_path, *words], [(shown, b""), (b"[y/N] ", reply)])[0]

    site.add(ANN)
    import_old(site, ANN, "INBOX", "Sent")
    assert "default: ALL mailboxes" in " ".join(site.run("expire", "--help").split())
    assert "INBOX" not in site.run("expire", "--help")
    assert answer(["expire", ANN, "--age", "30"], b"Sent", b"n\n") == 77
    assert answer(["task", "submit", "expire", ANN, "--age", "30"], b"in 2 mailboxes would be deleted", b"\n") == 77
    assert answer(["retention", "set", ANN, "30"], b"2 old messages", b"n\n") == 77
    assert rules(site.server) == [] and left(site) == {"INBOX": 1, "Sent": 1}
    site.server.stop()
    assert answer(["expire", ANN, "--age", "30", "-m", "Sent"], b"1 message (", b"y\n") == 0
    assert left(site) == {"INBOX": 1}
    assert site.server.cli("expire", ANN, "--age", "30", confirms=False, check=False).returncode == 77
    assert left(site) == {"INBOX": 1}
    site.run("expire", ANN, "--age", "30", "--yes")
    assert left(site) == {}


def test_mistakes_store_no_rule(offline):
    offline.add_alice()
    for words, code, cause in [
        (["set", "all", "0"], 65, "or never"), (["set", "all", "36h"], 65, "number of days"), (["set", "all", "36501"], 65, "36500"),
        (["set", "all", "30", "-m", ""], 65, "mailbox"), (["set", "all", "30", "-m", "\\Bin"], 65, "\\Trash"),
        (["set", "all", "30", "-m", "Lists*"], 65, "wildcards"), (["set", "all", "30", "-m", "a", "-m", "b"], 64, "--mailbox"),
        (["set", "nobody@example.org", "30"], 67, "nobody"), (["set", "example.net", "30"], 67, "not a local domain"),
        (["remove", "all"], 67, "no such rule"), (["preview", "example.net"], 67, "example.net"),
    ]:
        result = offline.cli("retention", *words, check=False)
        assert result.returncode == code and cause in result.stderr.decode(), (words, result.stderr)
    assert b"applies to no mailbox" in offline.cli("retention", "set", "all", "never", "-m", "Legl", "--dry-run").stderr
    assert b"the vault is off" in offline.cli("--set", "vault.days=0", "retention", "set", "all", "30", "--dry-run").stderr
    assert rules(offline) == []


def warnings(site, *words):
    return site.server.cli(*words, timeout=120).stderr.decode()


def test_the_api_and_tasks_refuse_an_empty_mailbox(site):
    site.add(ANN)
    api = Lists(site.server)
    assert [api.status("DELETE", "messages", olderThan="30d", **{name: ""}) for name in ("mailbox", "user")] == [400, 400]
    assert "found an empty text" in site.refusal("task", "submit", "expire", "all", "--age", "30", "--mailbox", "")


def test_a_rename_needs_force_for_a_shorter_rule(site):
    moved = "ann@short.example"
    journal = f"journal@{DOMAIN}"
    site.add(ANN, BOB, journal)
    site.server.domain_add("short.example")
    site.run("policy", "set", DOMAIN, "journal", journal)
    for user in (ANN, BOB, journal):
        import_old(site, user, "INBOX", "Lists")
    backdate(site, 20)
    for words in ([DOMAIN, "3650"], ["short.example", "30"], [BOB, "never"]):
        site.run("retention", "set", *words)
    for options in ([], ["--dry-run"]):
        assert "shorter retention rule (short.example, *, 30 days)" in site.refusal("user", "rename", ANN, moved, *options)
    site.run("retention", "apply")
    assert left(site) == {"INBOX": 1, "Lists": 1}
    site.run("user", "rename", ANN, moved, "--no-alias", "--force")
    for old, new in ((moved, "anna@short.example"), ("anna@short.example", ANN), (BOB, "bob@short.example"),
                     (journal, "journal@short.example")):
        assert warnings(site, "user", "rename", old, new) == ""
    api = Lists(site.server)
    assert [api.status("POST", "users", ANN, "rename", moved, **options) for options in ({}, {"force": "true"})] == [403, None]


def test_a_restore_warns_of_rules_that_delete(site):
    backup = site.backups / "backup"
    site.add(ANN)
    import_old(site, ANN, "INBOX")
    site.run("retention", "set", DOMAIN, "30")
    site.run("backup", backup)
    site.run("domain", "remove", DOMAIN, "--with-users", "--yes")
    site.server.domain_add(DOMAIN)
    site.run("restore", backup, "--user", ANN)
    for words in (["--dry-run"], []):
        text = warnings(site, "restore", backup, "--domain", DOMAIN, *words)
        assert f"warning: retention {DOMAIN} * 30: " in text and "Later runs delete 1 old message" in text
    assert warnings(site, "restore", backup, "--domain", DOMAIN) == ""
    site.run("user", "remove", ANN)
    assert f"{ANN}: retention rules will delete 1 recently stored message" in warnings(site, "restore", backup, "--user", ANN)


def test_the_manual_explains_the_columns_of_the_preview(site):
    site.add(ANN)
    import_old(site, ANN, "INBOX")
    site.run("retention", "set", "all", "30")
    table = (ROOT / "docs/tasks/retention.md").read_text().split("| column |")[1].split("\n\n")[0]
    [item] = site.json("retention", "preview")
    assert site.run("retention", "preview") == "\t".join(str(item[name]) for name in re.findall(r"`(\w+)`", table)) + "\n"


def test_restoring_deleted_mail_over_quota_names_only_real_limits(site):
    site.add(ANN)
    site.receive(ANN)
    site.receive(ANN)
    deleted = site.json("message", "list", ANN)[0]["id"]
    site.run("message", "delete", ANN, deleted)
    site.run("quota", "set", ANN, "--messages", "1")
    assert re.search(r"over quota: 1 of 1 messages, \d+ bytes \(no limit\)", site.refusal("deleted", "restore", ANN, deleted))


def test_user_leave_accepts_yes(site):
    site.add(ANN)
    site.run("user", "leave", ANN, "--yes")
    assert site.json("user", "show", ANN)["suspended"]


def test_the_preview_of_a_rule_leaves_out_what_a_narrower_rule_decides(site):
    site.add(ANN)
    site.run("retention", "set", ANN, "60", "--mailbox", "Sent", "--yes")
    site.server.stop()
    import_old(site, ANN, "INBOX", "Sent")
    assert "1 old message " in site.run("retention", "set", ANN, "30", "--dry-run")
