# SPDX-License-Identifier: Apache-2.0
"""`restore --force` keeps all that the replaced store knows. Only `--rollback` drops it, after it has listed that."""

import contextlib
import json
import os
import pty
import shutil
import subprocess

import pytest

from support import logins
from support.backups import tree
from support.damage import flip, rows
from support.holds import place, vault
from support.imap import Client
from support.mirror import pair
from support.site import DOMAIN, PASSWORD, SLOW, Site, letter

AL, BO, CY, TEAM = (f"{name}@{DOMAIN}" for name in ("al", "bo", "cy", "team"))
ROLLBACK = "--rollback", "--yes"
UNDO = "--no-keep-revocations"


@pytest.fixture
def site():
    with contextlib.ExitStack() as stack:
        one = Site(stack, {"vault": {"days": 30}, "store": {"compress_bodies": False, "compress_headers": False}})
        one.add(AL, BO)
        yield one


def backup(site):
    return site.json("backup", site.backups / "all", "--keep", "9")["generation"]


def attempt(site, *options):
    if site.server.process is not None:
        site.server.stop()
    return site.server.cli("restore", site.backups / "all", "--force", *options, check=False, confirms=False)


def restore(site, *options, code=0):
    result = attempt(site, "--json", *options)
    assert result.returncode == code, (result.stdout, result.stderr)
    if "--dry-run" not in options:
        site.server.start()
    return json.loads(result.stdout)


def imap(site, *commands, user=AL):
    """Returns the untagged responses to the last command."""
    with Client(site.server.address("imap", "none"), user, PASSWORD) as client:
        for command in commands:
            client.command(command)
        return [line.octets.replace(b"\\Recent", b"") for line in client.lines]


def users(site):
    return sorted(item["user"] for item in site.json("user", "list"))


def test_newer_mail_and_users_stay_and_deleted_mail_returns(site):
    assert {site.receive(AL, subject) for subject in ("moved", "deleted", "flagged")} == {250}
    backup(site)
    site.add(CY)
    site.run("user", "remove", BO, "--yes")
    assert site.receive(AL, "newer") == site.receive(CY, "for cy") == 250
    imap(site, b"CREATE Work", b"SELECT INBOX", b"MOVE 1 Work", b"STORE 1 +FLAGS (\\Deleted)", b"EXPUNGE", b"STORE 1 +FLAGS (\\Flagged)")

    def known():
        return [imap(site, b"EXAMINE " + name, b"FETCH %s (UID FLAGS)" % part) for name, part in ((b"INBOX", b"1:2"), (b"Work", b"1"))]

    before = known()
    site.server.stop()
    files = tree(site.server.data_dir)
    lines = attempt(site, "--dry-run").stdout.decode()
    assert f"to keep       mail {CY} INBOX: 1 newer message\n" in lines
    assert f"to restore    mail {AL} INBOX: 1 deleted message\n" in lines
    assert f"leaves out    user {BO}: removed after the backup; `restore --user`" in lines
    planned = restore(site, "--dry-run")
    assert tree(site.server.data_dir) == files
    for report in planned, restore(site):
        assert (report["newer_mail"]["messages"], report["newer_mail"]["users"]) == (2, [CY])
        assert (report["returned_messages"], report["removed_users"]) == (1, [BO])
    for _ in range(2):
        assert (site.inbox(AL), site.inbox(AL, "Work"), site.inbox(CY)) == (["deleted", "flagged", "newer"], ["moved"], ["for cy"])
        assert (known(), vault(site, AL), users(site)) == (before, [], [AL, CY])
        site.run("check", "--full")
        assert restore(site)["access_is_complete"]
    assert site.receive(CY) == 250
    assert int(imap(site, b"EXAMINE INBOX", b"UID SEARCH ALL", user=CY)[0].split()[-1]) > 1_000_000


@pytest.mark.parametrize("options", [(), (UNDO,), ROLLBACK], ids=["default", "settings", "rollback"])
def test_mail_that_was_sent_or_canceled_does_not_leave_again(site, options):
    ids = []
    for subject in "sent", "canceled", "waiting":
        assert site.submit(AL, SLOW, subject) == 250
        site.settle("deferred")
        ids += {item["id"] for item in site.queue()} - set(ids)
    backup(site)
    site.run("queue", "delete", ids[1], "--yes")
    site.run("queue", "hold", ids[2])
    site.relay.slow_reply = "250 ok"
    site.run("queue", "retry", ids[0])
    site.settle("held")
    site.relay.slow_reply = "451 4.3.0 later"
    restore(site, *options)
    states = {item["id"]: item["state"] for item in site.queue()}
    assert ids[2] in states and {states.get(one) for one in ids[:2]} <= {None, "held", "recovery"}
    assert options or states == {ids[2]: "held"}
    assert site.relay.received == [(SLOW, "sent")]


def test_newer_rules_and_tasks_stay(site):
    site.run("retention", "set", "all", "1", "--yes")
    site.run("alias", "add", TEAM, AL, "--type", "group")
    backup(site)
    site.run("retention", "remove", "all")
    site.run("poster", "add", TEAM, BO)
    site.run("check")
    tasks = site.json("task", "list")
    before = site.run("dump")
    kept = restore(site)
    assert (site.json("retention", "list"), site.run("dump"), site.json("task", "list")) == ([], before, tasks)
    assert site.receive(TEAM) == 550
    assert TEAM in json.dumps(kept["access"] + kept["settings"])


@pytest.mark.parametrize("loses_store", [False, True])
def test_the_configuration_and_the_files_of_the_site_stay(site, loses_store):
    server = site.server
    changed, lost = (server.directory / name for name in ("changed.sieve", "lost.sieve"))
    for path in changed, lost:
        path.write_text("keep;\n")
    server.config["sieve"] = {"before": [str(changed), str(lost)]}
    server.config["outbound"]["relay_networks"] = ["127.0.0.0/8"]
    server.write_config()
    server.restart()
    assert site.receive("zed@example.net") == 250
    backup(site)
    server.stop()
    del server.config["outbound"]["relay_networks"]
    server.write_config()
    changed.write_text("stop;\n")
    lost.unlink()
    if loses_store:
        shutil.rmtree(server.data_dir)
    outcomes = {one["path"]: one["outcome"] for one in restore(site)["site_files"]}
    assert [outcomes[str(path)] for path in (server.config_path, changed, lost)] == ["kept", "kept", "written"]
    assert site.receive("zed@example.net") >= 500
    restore(site, *ROLLBACK)
    assert (changed.read_text(), site.receive("zed@example.net")) == ("keep;\n", 250)


@pytest.mark.parametrize("options", [(), (UNDO,)], ids=["default", "settings"])
def test_held_mail_that_was_deleted_stays_in_the_vault(site, options):
    place(site, AL)
    backup(site)
    assert site.receive(AL, "evidence") == 250
    imap(site, b"SELECT INBOX", b"STORE 1 +FLAGS (\\Deleted)", b"EXPUNGE")
    restore(site, *options)
    assert (site.inbox(AL), vault(site, AL)) == ([], ["evidence"])


@pytest.mark.parametrize("options", [(), (UNDO,)], ids=["default", "settings"])
def test_a_message_that_was_restored_and_moved_is_there_once(site, options):
    assert site.receive(AL, "once") == 250
    backup(site)
    imap(site, b"SELECT INBOX", b"STORE 1 +FLAGS (\\Deleted)", b"EXPUNGE")
    site.run("restore", site.backups / "all", "--user", AL)
    imap(site, b"CREATE Work", b"SELECT INBOX", b"MOVE 1 Work")
    restore(site, *options)
    assert site.inbox(AL) + site.inbox(AL, "Work") == ["once"]


@pytest.mark.parametrize("options", [(), ROLLBACK], ids=["default", "rollback"])
def test_the_audit_log_and_the_history_are_carried_over(site, options):
    assert site.receive(AL, "secret") == 250
    backup(site)
    site.run("message", "show", AL, site.json("message", "list", AL)[0]["id"])
    imap(site, b"SELECT INBOX", b"FETCH 1 BODY[]")
    site.server.stop()
    history = tree(site.server.data_dir / "history")
    assert b'"read"' in b"".join(history.values())
    for _ in range(2):
        restore(site, *options)
        assert [record["operation"] for record in site.json("audit")].count("message show") == 1
        assert tree(site.server.data_dir / "history") == history


@pytest.mark.unencrypted
def test_damaged_content_comes_from_the_backup(site):
    assert site.receive(AL, "stays here") == site.receive(AL, "was moved") == 250
    backup(site)
    assert site.receive(AL, "only newer") == site.receive(AL, "intact") == 250
    imap(site, b"CREATE Work", b"SELECT INBOX", b"MOVE 2 Work")
    site.server.stop()
    [segment] = site.server.data_dir.glob("segments/*.seg")
    for subject in b"stays here", b"was moved", b"only newer":
        flip(segment, segment.read_bytes().index(b"Subject: " + subject))
    for options in ["--dry-run"], []:
        [problem] = restore(site, *options, code=65)["newer_mail"]["problems"]
        assert problem["where"].startswith(f"{AL} INBOX ")
    assert (site.inbox(AL), site.inbox(AL, "Work")) == (["intact", "stays here"], ["was moved"])
    site.run("check", "--full")


@pytest.mark.unencrypted
def test_content_that_is_damaged_in_the_backup_comes_from_the_replaced_store(site):
    assert site.receive(AL, "saved badly") == 250
    backup(site)
    [segment] = site.backups.glob("all/generations/*/*.seg")
    flip(segment, segment.read_bytes().index(b"Subject: saved badly"))
    restore(site, "--accept-incomplete", code=65)
    assert site.inbox(AL) == ["saved badly"]


def test_a_store_that_lacks_a_user_without_a_removal_has_gone_back(site):
    server = site.server
    server.stop()
    snapshot = shutil.copytree(server.data_dir, site.backups / "snapshot", ignore=shutil.ignore_patterns("*.sock"))
    site.add(CY)
    generation = backup(site)
    shutil.rmtree(server.data_dir)
    shutil.copytree(snapshot, server.data_dir)
    site.run("schema", "restored")
    site.run("backup", site.backups / "elsewhere")
    restore(site, "--generation", generation, code=65)
    assert users(site) == [AL, BO, CY]


def answer_rollback(site, text):
    primary, secondary = pty.openpty()
    try:
        os.write(primary, text)
        words = [site.server.binary, "--config", site.server.config_path, "restore", site.backups / "all", "--force", "--rollback"]
        return subprocess.run(words, stdin=secondary, capture_output=True, timeout=60, check=False)
    finally:
        os.close(primary)
        os.close(secondary)


def test_a_rollback_lists_what_it_drops_before_it_asks(site):
    site.run("token", "create", "ci", "--scope", "read")
    backup(site)
    site.add(CY)
    site.run("token", "revoke", "ci")
    site.run("user", "lockdown", BO)
    assert site.receive(AL, "newer") == 250
    site.server.stop()
    before = tree(site.server.directory)
    for result in attempt(site, "--rollback"), answer_rollback(site, b"n\n"):
        assert (result.returncode, tree(site.server.directory)) == (77, before)
        for line in f"drops         mail {AL} INBOX: 1 newer message", f"user {CY}: added", "undoes        token ci: revoked":
            assert line in result.stdout.decode()
    assert restore(site, "--rollback", "--dry-run")["dropped"]["messages"] == 1
    assert answer_rollback(site, b"y\n").returncode == 0
    site.server.start()
    assert (users(site), site.inbox(AL), len(site.json("token", "list"))) == ([AL, BO], [], 1)
    assert site.login(BO) != logins.OK


def test_a_rollback_lists_moves_and_each_holder_of_an_address(site):
    assert site.receive(AL, "private") == 250
    backup(site)
    imap(site, b"CREATE Private", b"SELECT INBOX", b"MOVE 1 Private")
    site.run("user", "rename", AL, CY, "--no-alias")
    site.add(AL)
    assert site.receive(AL) == site.receive(CY) == 250
    lines = attempt(site, *ROLLBACK).stdout.decode()
    assert lines.count(f"undoes        folders of {CY}: 1 moved message, ") == lines.count("undoes        flags: ") == 1
    assert [lines.count(f"drops         mail {user} INBOX: 1 newer message") for user in (AL, CY)] == [1, 1]


@pytest.mark.parametrize("options", [(UNDO,), ROLLBACK], ids=["settings", "rollback"])
def test_what_a_lockdown_has_ended_is_not_listed_as_undone(site, options):
    site.run("alias", "add", AL, "thief@example.net", "--type", "forward")
    backup(site)
    site.run("user", "lockdown", AL)
    result = attempt(site, *options)
    lines = result.stdout.decode()
    assert f"keeps         suspension {AL}: added" in lines and f"keeps         forward {AL} to thief@example.net: revoked" in lines
    assert (result.returncode, "to keep  " in lines, b"undoes" in result.stderr) == (0, False, False)
    assert "thief" not in str(site.run("alias", "list"))


@pytest.mark.parametrize("options", [(UNDO,), ROLLBACK], ids=["settings", "rollback"])
def test_no_file_brings_back_what_a_kept_lockdown_has_ended(site, options, tmp_path):
    site.run("alias", "add", AL, "thief@example.net", "--type", "forward")
    backup(site)
    (tmp_path / "site.yaml").write_bytes(site.server.cli("dump").stdout)
    site.run("user", "lockdown", AL)
    restore(site, *options)
    site.run("apply", "--yes", tmp_path / "site.yaml")
    assert "thief" not in str(site.run("alias", "list"))


def test_the_subscriptions_of_new_mailboxes_are_not_listed(site):
    backup(site)
    imap(site, b"CREATE Work", b"SUBSCRIBE Work")
    before = imap(site, b'LSUB "" *')
    assert (restore(site)["settings"], imap(site, b'LSUB "" *')) == ([], before)


def test_no_access_returns_through_a_rollback_and_a_newer_backup(site):
    first = backup(site)
    phone = site.app_password(AL)
    second = backup(site)
    site.run("app-password", "revoke", AL, "phone")
    restore(site, "--generation", first, *ROLLBACK)
    assert site.receive(AL, "after the rollback") == 250
    for generation in second, second, first:
        restore(site, "--generation", generation)
        assert site.login(AL, phone) != logins.OK
        assert site.inbox(AL) == ["after the rollback"]


def test_what_a_rollback_has_dropped_stays_away(site):
    backup(site)
    stolen = site.app_password(AL)
    assert site.receive(AL, "dropped") == 250
    restore(site, *ROLLBACK)
    for _ in range(2):
        assert restore(site)["access_is_complete"]
        assert (site.login(AL, stolen) == logins.OK, site.inbox(AL)) == (False, [])


def test_a_newer_backup_brings_back_nothing_else_that_a_rollback_has_dropped(site):
    first = backup(site)
    site.run("alias", "add", TEAM, AL)
    site.run("alias", "add", f"again@{DOMAIN}", AL)
    assert site.receive(AL, "backed up") == 250
    second = backup(site)
    assert site.receive(AL, "dropped") == 250
    site.add(CY)
    site.run("alias", "remove", f"again@{DOMAIN}", AL)
    site.run("user", "leave", BO)
    site.server.user_passwd(AL, "a dropped password")
    restore(site, "--generation", first, *ROLLBACK)
    site.run("alias", "add", f"again@{DOMAIN}", AL)
    third = backup(site)
    for generation in second, third, second:
        assert restore(site, "--generation", generation)["access"] == []
        assert (users(site), site.login(AL), site.login(BO), site.inbox(AL)) == ([AL, BO], logins.OK, logins.OK, ["backed up"])
        assert TEAM in str(site.run("alias", "list")) and "again@" in str(site.run("alias", "list"))


def test_a_password_that_only_the_backup_has_ends_with_a_dropped_change(site):
    first = backup(site)
    site.add(CY)
    for user in AL, BO:
        site.server.user_passwd(user, "a password in the backup")
    phone = site.app_password(CY)
    second = backup(site)
    for user in AL, BO:
        site.server.user_passwd(user, "a dropped password")
    site.run("app-password", "revoke", CY, "phone")
    dropped = site.app_password(CY)
    restore(site, "--generation", first, *ROLLBACK)
    site.server.user_passwd(BO, "the present password")
    report = restore(site, "--generation", second)
    assert [one["name"] for one in report["access"] if "user passwd" in one["text"]] == [AL]
    secrets = PASSWORD, "a password in the backup", "a dropped password", "the present password", phone, dropped
    working = [[secret for secret in secrets if site.login(user, secret) == logins.OK] for user in (AL, BO, CY)]
    assert working == [[], ["the present password"], [PASSWORD]]


def test_a_restored_store_continues_the_replaced_one(site):
    first = backup(site)
    site.add(CY)
    second = backup(site)
    site.run("user", "suspend", CY)
    for generation in first, second, first:
        report = restore(site, "--generation", generation)
        assert report["access_is_complete"]
        shutil.rmtree(report["previous_store"])
        assert (users(site), site.login(CY) == logins.OK) == ([AL, BO, CY], False)


def test_a_store_that_was_moved_back_is_not_taken_for_the_unfinished_one(site):
    backup(site)
    assert site.receive(AL, "newer") == 250
    restore(site)
    report = restore(site)
    site.server.stop()
    data_dir, aside = site.server.data_dir, os.path.basename(report["previous_store"])
    (data_dir / "restore-unfinished").write_text(f"{report['generation']} {aside}")
    shutil.rmtree(data_dir / aside)
    database = (data_dir / "posthouse.db").read_bytes()
    assert database == (data_dir / os.path.basename(restore(site)["previous_store"]) / "posthouse.db").read_bytes()


def test_a_promoted_mirror_keeps_its_state_and_gets_what_never_reached_it(tmp_path):
    def ask(*commands):
        with Client(mirror.address("imap", "none"), AL, PASSWORD) as client:
            for command in commands:
                client.command(command)
            return [line.octets.replace(b" \\Recent", b"") for line in client.lines]

    def state():
        return ask(b"STATUS Work (UIDVALIDITY)"), ask(b"EXAMINE Work", b"FETCH 1:* (UID FLAGS)")

    with contextlib.ExitStack() as stack:
        primary, mirror = pair(stack, {"sandbox": {"directories": [str(tmp_path)]}})
        mirror.config["listeners"].append({"protocol": "imap", "address": "127.0.0.1:0", "tls": "none"})
        mirror.write_config()
        primary.domain_add(DOMAIN)
        primary.user_add(AL, PASSWORD)
        primary.deliver(letter("moved"), AL)
        primary.cli("token", "create", "revoked", "--scope", "read")
        mirror.run("mirror")
        mirror.catch_up()
        mirror.stop()
        primary.user_add(CY, PASSWORD)
        for user in AL, CY:
            primary.deliver(letter("late"), user)
        primary.cli("backup", tmp_path / "all")
        primary.stop()
        mirror.cli("mirror", "promote")
        mirror.cli("token", "revoke", "revoked")
        mirror.start()
        ask(b"CREATE Work", b"SELECT INBOX", b"STORE 1 +FLAGS (\\Flagged)", b"MOVE 1 Work")
        before = state()
        for is_first in True, False:
            mirror.stop()
            words = "restore", tmp_path / "all", "--force", "--to", mirror.data_dir
            for options in ["--dry-run"], []:
                assert (f"user {CY}: added; the mirror lacked that".encode() in mirror.cli(*words, *options).stdout) == is_first
            mirror.start()
            assert (state(), [len(mirror.json("message", "list", user)) for user in (AL, CY)]) == (before, [1, 1])
            assert [token["name"] for token in mirror.json("token", "list")] == ["standby"]


def test_a_mirror_copies_a_restored_message_whose_original_it_still_has(tmp_path):
    """Both have one UIDL."""
    with contextlib.ExitStack() as stack:
        primary, mirror = pair(stack, {"sandbox": {"directories": [str(tmp_path)]}})
        primary.domain_add(DOMAIN)
        primary.user_add(AL, PASSWORD)
        primary.deliver(letter("once"), AL)
        primary.cli("backup", tmp_path / "all")
        mirror.run("mirror")
        mirror.catch_up()
        mirror.stop()
        primary.cli("mailbox", "clear", AL, "INBOX")
        primary.cli("restore", tmp_path / "all", "--user", AL)
        mirror.run("mirror")
        mirror.catch_up()
        mirror.stop()
        primary.stop()
        query = "SELECT messageId, uidl FROM pop3metadata WHERE uidl IS NOT NULL"
        assert rows(mirror, query) == rows(primary, query) != []
