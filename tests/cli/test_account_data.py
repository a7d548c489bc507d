# SPDX-License-Identifier: Apache-2.0
"""An account is a person: what outlives a rename or a removal, and what ends access. cassandra/test_account_data.py has the cluster."""

import contextlib
import json
import pathlib
import re
import sqlite3
import time

import pytest

from support import logins, staff
from support.organisation import Organisation
from support.process import until
from support.site import PASSWORD, Site
from support.staff import ANN, BOARD, BOB, CY

SOURCES = pathlib.Path(__file__).resolve().parents[2] / "src"


@pytest.fixture
def make_site():
    with contextlib.ExitStack() as stack:
        yield lambda **settings: Site(stack, settings)


@pytest.fixture
def site(make_site):
    return make_site()


def change_store(site, statement):
    site.server.stop()
    with contextlib.closing(sqlite3.connect(site.server.data_dir / "posthouse.db")) as db, db:
        db.execute(statement)
    site.server.start()


@pytest.mark.asan
@pytest.mark.parametrize("check", staff.CHECKS)
def test_staff_changes(site, check):
    check(site)


@pytest.mark.parametrize(("seed", "steps"), [(1, 100), *(pytest.param(seed, 300, marks=pytest.mark.long) for seed in range(2, 12))])
def test_the_organisation_model(site, seed, steps):
    Organisation(site, seed, has_alias_domain=True).run(steps)


def test_every_table_belongs_to_a_kind_of_account_data_or_to_the_site(site):
    with contextlib.closing(sqlite3.connect(site.server.data_dir / "posthouse.db")) as db:
        tables = [name for (name,) in db.execute("SELECT name FROM sqlite_schema WHERE type = 'table'")]
    tables += re.findall(r"^TABLE\((\w+),", (SOURCES / "db/cassandra/schema_tables.def").read_text(), re.MULTILINE)
    lists = re.findall(r'\.tables = ((?:"[\w ]+"\s*)+)', (SOURCES / "account/records.def").read_text())
    assert len(tables) > 60 and {name.lower() for name in tables} == set(re.findall(r"\w+", " ".join(lists)))


def test_a_subject_is_bound_once_and_can_be_bound_again(site):
    def outcome(user, **claims):
        return logins.with_token(site.server, "imap", site.provider.token(user, **claims))

    site.add(ANN)
    assert [outcome(ANN, sub=subject) for subject in ("one", "two", None, "one")] == ["ok", "denied", "denied", "ok"]
    site.run("user", "set", ANN, "--oidc-subject", "two")
    assert [outcome(ANN, sub=subject) for subject in ("one", "two")] == ["denied", "ok"]
    site.run("user", "rename", ANN, CY, "--no-alias")
    site.add(ANN)
    assert outcome(ANN, sub="two") == outcome(ANN, sub="never used", iat=int(time.time()) - 600) == outcome(CY, sub="one") == "denied"
    assert outcome(CY, sub="two") == outcome(ANN, sub="three") == "ok"


def test_addresses_can_be_trusted(make_site):
    site = make_site(oidc={"trust_email": True})
    site.add(ANN)
    assert logins.with_token(site.server, "imap", site.provider.token(ANN, email_verified=False)) == logins.OK


def test_restore_follows_the_account(site):
    backup = site.backups / "backup"
    site.add(ANN, BOB)
    assert site.receive(ANN, "for Ann") == site.receive(BOB, "for Bob") == 250
    site.put_script(BOB, 'redirect "home@example.net";')
    site.run("quota", "set", BOB, "--bytes", "1M")
    site.run("user", "set", BOB, "--protocols", "imap")
    site.server.alias_add(BOARD, BOB, "group")
    before = site.json("user", "show", BOB)
    site.run("backup", backup)
    site.run("user", "rename", ANN, CY)
    for name in (ANN, CY):
        site.run("mailbox", "clear", CY, "INBOX", "--yes")
        site.run("restore", backup, "--user", name)
        assert site.inbox(CY) == ["for Ann"]
    site.run("user", "remove", BOB)
    site.add(BOB)
    assert "--into" in site.refusal("restore", backup, "--user", BOB) and site.inbox(BOB) == []
    site.run("restore", backup, "--user", BOB, "--into", CY)
    assert site.inbox(CY) == ["for Ann", "for Bob"] and site.json("sieve", "list", CY) == []
    assert f"not restored: groups {BOARD}" in site.run("restore", backup, "--user", BOB, "--into", "old.bob@example.org")
    assert site.json("user", "show", "old.bob@example.org") == before | {"user": "old.bob@example.org", "groups": []}


def test_sending_counts_follow_the_account(make_site):
    site = make_site(outbound={"user_limit_per_hour": 1})
    site.add(ANN)
    assert site.submit(ANN, "friend@example.net", "first") == 250
    site.run("user", "rename", ANN, CY, "--no-alias")
    site.add(ANN)
    assert site.submit(CY, "friend@example.net", "second") == site.submit(ANN, "friend@example.net", "newcomer") == 250
    site.settle("held")
    assert sorted(subject for _, subject in site.relay.received) == ["first", "newcomer"]


@pytest.mark.parametrize("command", ["suspend", "remove"])
def test_scheduled_mail_is_held(site, command):
    site.add(ANN)
    site.schedule(ANN, "friend@example.net", "later", 3600)
    assert site.json("user", command, ANN)["held_messages"] == 1
    assert [item["state"] for item in site.queue()] == ["held"]


def test_a_hold_keeps_its_reason(site):
    site.add(ANN, BOB)
    for user in (ANN, BOB):
        site.schedule(user, "friend@example.net", "later", 3600)
    site.run("queue", "hold", "--user", BOB)
    for user in (ANN, BOB):
        site.run("user", "suspend", user)
        site.run("user", "resume", user)
    site.server.restart()
    assert {item["user"]: item["hold"] for item in site.queue()} == {ANN: "account", BOB: "administrator"}
    site.run("queue", "release", "--user", ANN)
    site.run("queue", "hold", "--user", ANN)
    assert [item["hold"] for item in site.queue()] == ["administrator"] * 2


@pytest.mark.parametrize("command", ["leave", "lockdown"])
def test_the_output_says_what_was_done(site, command):
    site.add(ANN)
    site.app_password(ANN)
    site.put_script(ANN, 'redirect "thief@example.net";')
    assert "\n" not in json.loads(site.run("--json", "user", command, ANN, "--dry-run"))["notice"]
    stopped = ["Sieve scripts are kept but deactivated, because of:", "redirects     to: thief@example.net, script: rules"]
    assert site.run("user", command, ANN).splitlines()[1:] == ["Removed from the account:", "app_passwords phone", *stopped]
    assert site.run("user", command, ANN).splitlines()[1:] == stopped
    assert "script: rules, active: no" in site.run("user", "show", ANN)


def test_a_forward_that_keeps_a_copy(site):
    site.add(ANN, BOB)
    assert "add the other target first" in site.refusal("alias", "add", "--type", "forward", ANN, ANN)
    site.run("alias", "import", "-", stdin=f"{ANN} {BOB}, {ANN}\n".encode())
    assert site.receive(ANN) == 250 and site.inbox(ANN) == site.inbox(BOB) == ["hello"]


def test_scheduled_mail_is_not_listed_as_removed(site):
    site.add(ANN, BOB)
    site.app_password(BOB)
    for user in (ANN, BOB):
        site.schedule(user, "friend@example.net", "later", 3600)
        *removed, heading, count = site.server.cli("user", "remove", user, "--yes").stdout.decode().splitlines()
        assert heading.startswith("Kept in the outbound queue") and count.split() == ["held_messages", "1"]
        assert [line.split()[0] for line in removed] == (["Removed", "app_passwords"] if user == BOB else [])


def test_the_postmaster_is_protected(make_site):
    site = make_site(smtp={"postmaster": BOARD})
    site.add(ANN)
    site.server.alias_add(BOARD, ANN)
    assert all("smtp.postmaster" in site.refusal("user", command, ANN) for command in ("remove", "leave"))
    site.run("user", "remove", ANN, "--force")


@pytest.mark.parametrize(("postmaster", "options", "is_refused"), [
    (ANN, ["--no-alias"], True),
    (ANN, [], False),
    (BOARD, ["--no-alias"], False),  # the alias follows the user
])
def test_a_rename_does_not_lose_the_postmaster(make_site, postmaster, options, is_refused):
    site = make_site(smtp={"postmaster": postmaster})
    site.add(ANN)
    site.server.alias_add(BOARD, ANN)
    result = site.server.cli("user", "rename", ANN, CY, *options, check=False)
    assert (result.returncode, b"smtp.postmaster" in result.stderr) == ((77, True) if is_refused else (0, False))
    assert site.receive("postmaster@example.org") == 250 and site.inbox(ANN if is_refused else CY) == ["hello"]


def test_a_rename_warns_if_a_domain_loses_its_postmaster(site):
    site.add("postmaster@example.org")
    assert b"smtp.postmaster" in site.server.cli("user", "rename", "postmaster@example.org", CY, "--no-alias").stderr
    assert site.receive("postmaster@example.org") == 550


def test_what_an_earlier_release_left_is_found(site):
    staff.furnish(site)
    site.server.alias_add("@example.org", BOB)
    assert site.receive(ANN) == 250
    change_store(site, f"DELETE FROM user WHERE name = '{ANN}'")
    found = json.loads(site.server.cli("--json", "check", "--repair", check=False).stdout)
    assert sorted((item["kind"], item["name"], item["state"]) for item in found) == [
        *(("dangling-mapping", name, "found") for name in (BOARD, CY, staff.PAYROLL)), ("ownerless-mailboxes", "", "found")]
    assert f"alias remove --type group {BOARD} {ANN}" in site.server.cli("doctor", check=False).stdout.decode()
    warning = site.server.cli("user", "add", ANN, "--password-stdin", stdin=PASSWORD.encode()).stderr.decode()
    assert BOARD in warning and CY in warning and "mailboxes of an earlier user" in warning


def test_the_last_login_survives_a_restart_and_the_history_names_the_credential(site):
    site.add(ANN)
    assert site.json("user", "show", ANN)["last_login"] is None and site.receive(ANN) == 250
    session = site.session(ANN, site.app_password(ANN), "pop3")
    session.send("DELE 1\r\nQUIT")
    until(lambda: any(item.get("credential") == "app-password:phone" for item in site.json("history", ANN)))
    site.server.restart()
    assert site.json("user", "show", ANN)["last_login"]["protocol"] == "pop3"


def test_an_alias_can_discard_its_mail(site):
    site.add(ANN)
    site.server.alias_add("noreply@example.org", "/dev/null")
    assert site.receive("noreply@example.org") == 250 and site.server.events("recipient-discarded")[0]["to"] == "noreply@example.org"
    site.schedule(ANN, "noreply@example.org", "delayed", 1)
    site.settle()
    assert site.submit(ANN, ANN, "forged", sender="noreply@example.org") >= 500 and site.inbox(ANN) == [] and site.json("check") == []
    site.run("alias", "remove", "noreply@example.org", "/dev/null")
    assert site.receive("noreply@example.org") == 550


@pytest.mark.parametrize("name", [ANN, BOB])
def test_a_newcomer_inherits_nothing_from_an_interrupted_restore(site, name):
    site.add(ANN)
    if name != ANN:
        site.run("user", "rename", ANN, name)
    site.run("user", "set", name, "--oidc-subject", "leaver", "--protocols", "imap")
    before = site.json("user", "show", name)
    site.run("backup", site.backups / "backup")
    site.run("user", "remove", name)
    change_store(site, "CREATE TRIGGER interrupt BEFORE INSERT ON user BEGIN SELECT abs(-9223372036854775807 - 1); END")
    site.refusal("restore", site.backups / "backup", "--user", name)
    change_store(site, "DROP TRIGGER interrupt")
    site.add(name)
    shown = site.json("user", "show", name)
    assert shown["earlier_ids"] == [before["id"]] != [shown["id"]] and shown["oidc_subject"] is None
    assert site.login(name, protocol="pop3") == logins.OK


@pytest.mark.parametrize(("options", "subject"), [([], "delayed"), (["--no-alias"], "bounce of delayed")])
def test_delayed_mail_for_an_alias_with_a_tag_stays_with_the_alias(site, options, subject):
    site.add(ANN, BOB)
    site.server.alias_add("ann+hr@example.org", BOB)
    site.schedule(BOB, "ann+hr@example.org", "delayed", 3)
    site.run("user", "rename", ANN, CY, *options)
    site.settle()
    assert (site.inbox(BOB), site.inbox(CY)) == ([subject], [])
