# SPDX-License-Identifier: Apache-2.0
"""`posthouse erase` on the embedded store: purged mail and removed users leave every file, and all other mail stays."""

import contextlib
import json
import re
import sqlite3
import subprocess

import pytest

from support import damage, encryption, markers, mirror, preload
from support.backups import generations, tree
from support.cassandra import free_ports
from support.erasure import PASSWORD, SETTINGS, Site, erase, places
from support.jmap import Jmap
from support.posthouse import ROOT, WITH_JMAP, Server
from support.problems import repairing
from support.process import until
from support.site import Site as SendingSite

DAY_SECONDS = 86400


@contextlib.contextmanager
def serving(rounds=30, **settings):
    server = Server({**SETTINGS, **settings})
    server.config["listeners"] += WITH_JMAP
    (server.directory / "backups").mkdir()
    server.config["sandbox"] = {"directories": [str(server.directory / "backups")]}
    server.write_config()
    with server:
        yield Site(server, rounds)


def answer(server, *words):
    return json.loads(server.cli("--json", *words).stdout)


def index_entries(site):
    """Indexes Bob's INBOX, and returns its blocks without their checksums."""
    site.server.cli("index", "rebuild", site.bob.user)
    with contextlib.closing(sqlite3.connect(site.server.data_dir / "text-index.db")) as index:
        return [row[0] for row in index.execute("SELECT substr(data, 9) FROM block ORDER BY number")]


@pytest.mark.asan
@pytest.mark.parametrize("is_running", [True, False])
@pytest.mark.unencrypted
def test_purged_mail_leaves_every_file_and_enters_no_new_backup(is_running):
    with serving() as site:
        server, old, new = site.server, site.server.directory / "backups/old", site.server.directory / "backups/new"
        entries = index_entries(site)
        assert markers.parts(markers.search([("index", b"".join(entries))], [site.doomed])) == {"header", "text"}
        assert markers.in_directory(server.data_dir, *entries)
        if not is_running:
            server.stop()
        site.purge()
        server.cli("backup", old)
        for directory in (server.data_dir, old):
            hits = markers.in_directory(directory, *site.erased)
            site.assert_found(hits)
            assert any(".db" in place for place in markers.places(hits)) and site.setting in markers.parts(hits)
        linked = tree(old)
        assert places(erase(server, "--dry-run"), "pending") == {"segments"}
        site.assert_found(markers.in_directory(server.data_dir, site.doomed))

        assert places(erase(server), "erased") == {"database", "segments", "text-index"}
        site.assert_erased(server.data_dir)
        assert markers.in_directory(server.data_dir, *entries) == []
        server.cli("backup", new)
        site.assert_erased(new)
        assert tree(old) == linked
        [again] = [item["detail"] for item in erase(server) if item["place"] == "segments"]
        assert again.startswith("0 dead bytes in 0 segments")

        (server.restart if is_running else server.start)()
        site.cy.assert_holds(*site.kept_mail)
        server.cli("check", "--full")


@pytest.mark.unencrypted
def test_the_vault_and_shared_content_stay():
    with serving(rounds=1) as site:
        shared = markers.Marked()
        site.server.deliver(shared.message(attachment_bytes=100_000), site.ann.user, site.cy.user)
        site.server.user_remove(site.ann.user)
        site.server.cli("mailbox", "clear", site.bob.user, "INBOX", "--yes")
        assert "vault" in places(erase(site.server), "kept")
        assert len(answer(site.server, "deleted", "list", site.bob.user)) == 1
        site.assert_found(markers.in_directory(site.server.data_dir, site.doomed))
        assert markers.parts(markers.search([("mail", site.cy.fetch()[-1])], [shared])) == markers.PARTS


@pytest.mark.unencrypted
def test_deleted_queued_mail_is_erased():
    with serving(rounds=1, outbound={"mode": "relay", "relay_host": f"127.0.0.1:{free_ports(1)[0]}", "relay_tls": "none"}) as site:
        mail = markers.Marked()
        server = site.server
        server.stop()  # so that nothing is sent
        server.alias_add(site.cy.user, "far@example.net", "forward")
        server.deliver(mail.message(), site.cy.user)
        erase(server)
        site.assert_found(markers.in_directory(server.data_dir, mail))
        server.cli("queue", "delete", "--all", "--yes")
        erase(server)
        assert markers.in_directory(server.data_dir, mail) == []


@pytest.mark.parametrize("is_running", [True, False])
def test_queued_mail_of_a_removed_user_is_reported(is_running):
    with contextlib.ExitStack() as stack:
        site = SendingSite(stack)
        server, ann = site.server, "ann@example.org"
        site.add(ann)
        site.schedule(ann, "friend@example.net", "of the leaver", 3600)
        assert "queue" not in str(erase(server, "--dry-run"))
        server.user_remove(ann)
        site.add(ann)
        site.schedule(ann, "friend@example.net", "of the next holder", 3600)
        if not is_running:
            server.stop()
        [left] = [item for item in erase(server, code=65) if item["place"] == "queue"]
        assert left["state"] == "left" and f"1 message of the removed user {ann}, 1 on hold" in left["detail"]
        [command] = re.findall("`posthouse (.*)`", left["detail"])
        server.cli(*command.split(), "--yes")
        assert "queue" not in str(erase(server))
        assert [item["state"] for item in site.queue()] == ["scheduled"]


def test_an_encrypted_store_loses_the_ciphertext(tmp_path):
    def stored(server, column, number):
        path, offset, length = damage.place_of(server, column, number)
        return path.read_bytes()[offset + length // 2 :][:32]

    with serving(rounds=2, **encryption.with_key(encryption.Key(tmp_path / "key"))) as site:
        server = site.server
        server.stop()
        doomed, kept = [], []
        for column in ("headerContent", "bodyContent"):
            doomed += [stored(server, column, number) for number in (0, 1)]
            kept.append(stored(server, column, 2))
        doomed += [row[0][-32:] for row in damage.rows(server, "SELECT envelope FROM messageSummary ORDER BY id LIMIT 2")]
        assert markers.parts(markers.in_directory(server.data_dir, *doomed)) == set(map(repr, doomed))
        server.start()
        site.purge()
        hits = markers.in_directory(server.data_dir, *doomed)
        assert any(place.startswith("segments/") for place in markers.places(hits)), hits
        assert places(erase(server), "erased") == {"database", "segments", "text-index"}
        assert markers.in_directory(server.data_dir, *doomed, site.setting, site.kept) == []
        assert markers.parts(markers.in_directory(server.data_dir, *kept)) == set(map(repr, kept))
        server.restart()
        site.cy.assert_holds(*site.kept_mail)
        server.cli("check", "--full")


def test_the_manual_lists_the_free_text_that_encryption_and_erasure_leave(tmp_path):
    with serving(rounds=1, **encryption.with_key(encryption.Key(tmp_path / "key"))) as site:
        server, name, reason = site.server, markers.new_marker(), markers.new_marker()
        server.cli("user", "set", site.ann.user, "--display-name", name)
        server.cli("hold", "add", site.cy.user, "--reason", reason)
        assert markers.in_directory(server.data_dir, name, reason) == []
        assert name in server.log_text() and reason in server.log_text()
    for page, row in [("encryption", "the log"), ("erasure", "logs")]:
        [line] = re.findall(rf"^\| {row} \|.*", (ROOT / f"docs/tasks/{page}.md").read_text(), re.MULTILINE)
        assert "display names" in line and "reasons" in line


@pytest.mark.unencrypted
@pytest.mark.problem("ERASURE_LEFT")
def test_files_that_may_be_the_only_copy_need_force():
    with serving(rounds=1) as site:
        server = site.server
        server.cli("account", "export", site.ann.user)
        (server.data_dir / "lost/00000001").mkdir(parents=True)
        (server.data_dir / "lost/00000001/mail.eml").write_bytes(site.doomed.message())
        with Jmap(server.address("jmap", "none"), site.bob.user, PASSWORD) as client:
            client.upload(site.doomed.message())
        site.purge()
        report = erase(server, code=65)
        assert places(report, "left") == {"lost", "transfer"} and "uploads" in places(report, "kept")
        assert len(server.events("erasure-left")) == 2
        assert b"2 left; last complete erasure: never" in server.cli("erase", check=False).stderr
        assert places(erase(server, "--force", "--dry-run"), "pending") >= {"lost", "transfer"}
        hits = markers.in_directory(server.data_dir, site.doomed)
        assert {place.split("/")[0] for place in markers.places(hits)} >= {"lost", "transfer", "segments"}
        with repairing(server, "erasure-left"):
            assert places(erase(server, "--force"), "erased") >= {"lost", "transfer", "uploads"}
        site.assert_erased(server.data_dir)


@pytest.mark.unencrypted
def test_held_mail_stays_even_with_force():
    with serving(rounds=1) as site:
        server = site.server
        server.stop()
        server.cli("hold", "add", site.cy.user, "--reason", "audit")
        server.cli("account", "export", site.cy.user)
        server.cli("mailbox", "clear", site.cy.user, "INBOX", "--yes")
        assert "--force" not in str(erase(server, code=65))
        report = erase(server, "--force", code=65)
        assert places(report, "left") == {"transfer"} and "holds" in places(report, "kept")
        for name in ("segments", "transfer"):
            site.assert_found(markers.in_directory(server.data_dir / name, site.kept))


@pytest.mark.unencrypted
def test_an_expired_upload_is_erased(tmp_path):
    with serving(rounds=1) as site:
        upload = markers.Marked()
        with Jmap(site.server.address("jmap", "none"), site.cy.user, PASSWORD) as client:
            client.upload(upload.message())
        site.server.stop()
        erase(site.server)
        site.assert_found(markers.in_directory(site.server.data_dir, upload))
        site.server.prefix = preload.prefix(preload.CLOCK_OFFSET, tmp_path, CLOCK_OFFSET_SECONDS=DAY_SECONDS + 60)
        assert "uploads" in places(erase(site.server), "erased")
        assert markers.in_directory(site.server.data_dir, upload) == []


def test_an_index_that_is_turned_off_is_removed():
    with serving(rounds=1) as site:
        assert index_entries(site)
        site.server.stop()
        erase(site.server, "--set", "store.text_index=false")
        assert not list(site.server.data_dir.glob("text-index.db*"))


def test_a_segment_that_the_database_lacks_is_reported_and_kept():
    with serving(rounds=2) as site:
        server = site.server
        server.stop()
        stray = server.data_dir / "segments" / "00000900.seg"
        stray.write_bytes(max(stray.parent.iterdir(), key=lambda path: path.stat().st_size).read_bytes())
        [left] = [item for item in erase(server, code=65) if item["state"] == "left"]
        assert stray.name in left["detail"] and "the database does not know it" in left["detail"]
        stray.unlink()
        erase(server)


@pytest.mark.unencrypted
def test_a_damaged_segment_is_reported_until_its_message_is_deleted():
    with serving(rounds=2) as site:
        server = site.server
        site.purge()
        server.stop()
        path, offset, length = damage.place_of(server, "bodyContent", 0)
        damage.flip(path, offset + length // 2)
        [left] = [item for item in erase(server, code=65) if item["state"] == "left"]
        assert path.name in left["detail"] and "check --full" in left["detail"]
        assert b"last complete erasure: never" in server.cli("erase", "--dry-run").stderr
        server.cli("message", "delete", site.cy.user, answer(server, "message", "list", site.cy.user)[0]["id"])
        server.cli("deleted", "purge", "--days", "0", "--yes")
        erase(server)
        site.assert_erased(server.data_dir)


def test_a_damaged_database_is_not_touched():
    with serving(rounds=5) as site:
        site.purge()
        site.server.stop()
        path = site.server.data_dir / "posthouse.db"
        content = bytearray(path.read_bytes())
        page_bytes, trunk = int.from_bytes(content[16:18]), int.from_bytes(content[32:36])
        assert trunk > 0
        first_leaf = (trunk - 1) * page_bytes + 8
        content[first_leaf : first_leaf + 4] = (2).to_bytes(4)  # the freelist now claims a page that is in use
        path.write_bytes(content)
        result = site.server.cli("--set", "audit.days=0", "erase", check=False)
        assert result.returncode == 74 and b"posthouse check" in result.stderr
        assert path.read_bytes()[page_bytes : 2 * page_bytes] == content[page_bytes : 2 * page_bytes]


@pytest.mark.unencrypted
def test_a_damaged_index_is_replaced_and_not_wiped():
    with serving(rounds=2) as site:
        entries = index_entries(site)
        site.server.stop()
        path = site.server.data_dir / "text-index.db"
        with contextlib.closing(sqlite3.connect(path)) as index:
            index.executescript("CREATE TABLE spare AS SELECT zeroblob(100000); DROP TABLE spare")
            [(root,)] = index.execute("SELECT rootpage FROM sqlite_schema WHERE name = 'block'")
        content = bytearray(path.read_bytes())
        first_leaf = (int.from_bytes(content[32:36]) - 1) * int.from_bytes(content[16:18]) + 8
        content[first_leaf : first_leaf + 4] = root.to_bytes(4)  # the freelist now claims a page that is in use
        path.write_bytes(content)
        assert "text-index" in places(erase(site.server), "erased")
        with contextlib.closing(sqlite3.connect(path)) as index:
            assert index.execute("PRAGMA quick_check").fetchall() == [("ok",)]
        site.server.start()
        assert index_entries(site) == entries


def test_a_database_that_cannot_be_wiped_does_not_stop_the_rest():
    with serving(rounds=2) as site:
        server = site.server
        site.purge()
        server.stop()
        with contextlib.closing(sqlite3.connect(server.data_dir / "posthouse.db")) as database:
            database.executescript("PRAGMA auto_vacuum = FULL; VACUUM")
        report = erase(server, code=65)
        assert places(report, "left") == {"database"} and places(report, "erased") == {"segments", "text-index"}
        assert markers.in_directory(server.data_dir / "segments", site.doomed) == []
        assert b"last complete erasure: never" in server.cli("erase", "--dry-run").stderr


@pytest.mark.unencrypted
def test_a_reader_delays_the_erasure_visibly_but_not_deliveries_or_a_stop():
    with serving(rounds=2) as site, contextlib.closing(sqlite3.connect(site.server.data_dir / "posthouse.db")) as reader:
        server = site.server
        reader.execute("BEGIN")
        reader.execute("SELECT count(*) FROM mailbox").fetchall()
        site.purge()
        task = answer(server, "task", "submit", "erase")["taskId"]
        command = [server.binary, "--config", server.config_path, "erase"]
        until(lambda: answer(server, "task", "show", task)["status"] == "inProgress")
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as second:
            until(lambda: len(server.events("erasure-delayed")) == 2)
            assert "waiting for a backup or another reader" in server.log_text() and "another erasure" in server.log_text()
            until(lambda: "waiting for" in json.dumps(answer(server, "task", "show", task)))
            site.bob.deliver(site.kept.message())
            server.stop()
            assert second.wait(60) != 0
        reader.close()
        server.start()
        assert answer(server, "task", "await", task)["status"] == "completed"
        site.assert_erased(server.data_dir)


@pytest.mark.unencrypted
def test_a_backup_through_a_copy_repeats_the_erasure():
    with serving(rounds=5) as site:
        server, directory = site.server, site.server.directory / "backup"
        command = ["backup", directory, "--keep", "1", "--domain", "example.org"]
        server.cli(*command)
        site.purge()
        server.cli(*command)
        site.assert_found(markers.in_directory(directory / "copy", site.doomed))
        erase(server)
        server.cli(*command)
        assert len(generations(directory)) == 1
        site.assert_erased(directory)
        server.cli("backup", directory, "--verify")


@pytest.mark.unencrypted
def test_a_mirror_erases_on_request_and_by_its_own_deadline():
    with contextlib.ExitStack() as stack:
        primary, standby = mirror.pair(stack, SETTINGS, SETTINGS)
        site = Site(primary, rounds=5)
        standby.run("--set", "erasure.deadline_days=0", "mirror")
        standby.catch_up()
        site.purge()
        erase(primary)
        standby.catch_up()
        standby.catch_up()
        site.assert_found(markers.in_directory(standby.data_dir, site.doomed))
        standby.stop()
        standby.run("mirror")
        until(lambda: standby.events("erased"))
        site.assert_erased(standby.data_dir)

        primary.user_remove(site.cy.user)
        standby.catch_up()
        standby.catch_up()
        site.assert_found(markers.in_directory(standby.data_dir, site.kept))
        erase(standby)
        assert markers.in_directory(standby.data_dir, site.kept) == []
        standby.catch_up()


@pytest.mark.unencrypted
def test_a_restart_does_not_postpone_the_first_deadline():
    with Server({"erasure": {"deadline_days": 4}}) as server:
        export = server.data_dir / "transfer/export"
        export.parent.mkdir(exist_ok=True)
        export.touch()
        erase(server, code=65)
        server.stop()
        [(state,)] = damage.rows(server, "SELECT state FROM taskprogress WHERE name = 'erasure'")
        started, _, complete, wanted = map(int, state.split())
        assert complete == 0 < wanted
        damage.change(server, f"UPDATE taskprogress SET state = '{started} 0 0 {wanted - 5 * DAY_SECONDS * 1000}' WHERE name = 'erasure'")
        server.start()
        with repairing(server, "erasure", "within 4 days"):
            export.unlink()
            erase(server)


@pytest.mark.unencrypted
@pytest.mark.problem("ERASURE")
def test_health_reports_a_missed_deadline():
    def status(server):
        findings = json.loads(server.cli("--json", "health", check=False).stdout)
        return next(one["status"] for one in findings if one["componentName"] == "erasure")

    with Server({"erasure": {"deadline_days": 4}}) as server:
        erase(server)
        assert status(server) == "healthy"
        server.stop()
        [(state,)] = damage.rows(server, "SELECT state FROM taskprogress WHERE name = 'erasure'")
        earlier = int(state.split()[0]) - 5 * DAY_SECONDS * 1000
        damage.change(server, f"UPDATE taskprogress SET state = '{earlier} 0 {earlier}' WHERE name = 'erasure'")
        export = server.data_dir / "transfer/export"
        export.parent.mkdir(exist_ok=True)
        export.touch()
        server.start()
        assert status(server) == "degraded"
        erase(server, code=65)
        server.restart()
        assert status(server) == "degraded"
        with repairing(server, "erasure", "within 4 days"):
            export.unlink()
            erase(server)
        server.restart()
        assert status(server) == "healthy"
