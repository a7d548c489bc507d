# SPDX-License-Identifier: Apache-2.0
"""Releasing a copy without its source, and `mirror recover`, on SQLite. tests/cassandra/test_release.py has the other engine."""

import contextlib
import hashlib
import json
import os
import sqlite3

import pytest

from support.jmap import Refused
from support.release import (
    CAROL,
    account,
    check_clients_after_release,
    check_queue_recovery,
    check_recovery,
    jmap,
    recover,
    release,
    start_site,
    status,
    subjects,
)
from support.smtp_sink import Sink
from support.store_migration import ALICE, BOB, DOMAIN, PASSWORD, SCRIPT, imap, letter, migrate, refusal, store


@pytest.fixture
def stack():
    with contextlib.ExitStack() as one:
        yield one


@pytest.fixture
def source(stack):
    server = store(stack)
    start_site(server)
    return server


def query(server, statement):
    with contextlib.closing(sqlite3.connect(server.data_dir / "posthouse.db")) as db, db:
        return db.execute(statement).fetchall()


def error(server, *words):
    result = server.cli(*words, check=False)
    assert result.returncode != 0
    return result.stderr.decode()


def damage_last_message(server):
    ((number, offset, length),) = query(server, "SELECT segment, offset, length FROM blobs ORDER BY segment DESC, offset DESC LIMIT 1")
    with (server.data_dir / "segments" / f"{number:08}.seg").open("r+b") as segment:
        segment.seek(offset + length // 2)
        segment.write(b"damaged!")


# ---- Release ----


@pytest.mark.asan
def test_clients_resynchronize_after_each_of_two_releases(stack, source):
    second = store(stack)
    check_clients_after_release(source, second)
    check_clients_after_release(second, store(stack))


def test_a_jmap_state_of_a_mailbox_that_both_sides_created_is_refused(stack, source):
    """Both INBOXes have the same id and the same counters."""
    target = store(stack)
    migrate(source, target)
    release(target)
    target.start()
    for server in (source, target):
        server.user_add(CAROL, PASSWORD)
        account(server, CAROL).deliver(letter("mail"))
    with jmap(source, CAROL) as client:
        state = client.call("Email/get", ids=[])["state"]
    with jmap(target, CAROL) as client:
        assert client.call("Email/get", ids=[])["state"] != state
        with pytest.raises(Refused, match="cannotCalculateChanges"):
            client.call("Email/changes", sinceState=state)


@pytest.mark.unencrypted
def test_a_release_that_was_interrupted_before_its_last_step_is_repeated(stack, source):
    target = store(stack)
    migrate(source, target)
    account(source).deliver(letter("late"))
    source.stop()
    release(target)
    query(target, "UPDATE taskprogress SET state = 'copying' WHERE name = 'migrate store'")
    assert "still a copy" in error(target, "mirror", "recover", source.data_dir)
    release(target)
    assert recover(target, source.data_dir)["messages"] == 1
    assert "another pass would delete new mail" in refusal(source, target)
    target.start()
    assert subjects(target, b"INBOX") == ["late", "one", "three", "two"]


def test_a_final_pass_can_follow_a_release(stack, source):
    target = store(stack)
    migrate(source, target)
    release(target)
    account(source).deliver(letter("late"))
    uidls = account(source).uidl()
    source.stop()
    assert migrate(source, target)["complete"]
    assert "no former primary" in error(target, "mirror", "recover", source.data_dir)
    target.start()
    assert account(target).uidl() == uidls


def test_a_final_pass_with_problems_tells_clients_of_the_lost_message(stack, source):
    target = store(stack)
    source.restart()
    with imap(source) as client:
        modseq = status(client)[2]
    with jmap(source) as client:
        state = client.call("Email/get", ids=[])["state"]
    source.stop()
    damage_last_message(source)
    assert migrate(source, target, "--accept-incomplete")["complete"]
    target.start()
    with imap(target) as client:
        assert status(client)[2] > modseq
    with jmap(target) as client, pytest.raises(Refused, match="cannotCalculateChanges"):
        client.call("Email/changes", sinceState=state)


# ---- Recovery ----


@pytest.mark.asan
def test_only_missing_mail_is_recovered(stack, source):
    target = store(stack)
    check_recovery(source, target)
    target.cli("check", "--full")


@pytest.mark.peer
def test_queued_mail_is_recovered_on_hold(stack):
    sink = stack.enter_context(contextlib.closing(Sink()))
    check_queue_recovery(store(stack, sink=sink), store(stack, sink=sink), sink)


def test_the_old_directory_is_only_read(stack):
    def files():
        paths = sorted(path for path in source.data_dir.rglob("*") if path.is_file())
        return {path: (path.stat().st_mtime_ns, hashlib.sha256(path.read_bytes()).digest()) for path in paths}

    source, target = store(stack, {"store": {"segment_bytes": 1 << 20}}), store(stack)
    start_site(source)
    migrate(source, target)
    large = [letter(f"large{number}") + b"".join(os.urandom(38).hex().encode() + b"\r\n" for _ in range(20_000)) for number in range(4)]
    account(source, BOB).deliver(*large)
    source.kill9()
    assert (source.data_dir / "posthouse.db-wal").stat().st_size > 0
    assert len(list((source.data_dir / "segments").iterdir())) > 2
    before = files()
    release(target)
    assert recover(target, source.data_dir)["messages"] == len(large)
    assert files() == before
    target.start()
    account(target, BOB).assert_holds(*large)


def test_other_changes_are_named(stack, source):
    target = store(stack)
    source.cli("token", "create", "monitor")
    source.user_add(f"gone@{DOMAIN}", PASSWORD)
    migrate(source, target)
    source.user_passwd(ALICE, "another-long-password")
    source.user_add(CAROL, PASSWORD)
    source.cli("sieve", "put", BOB, "main", stdin=SCRIPT)
    source.cli("token", "revoke", "monitor")
    account(source, f"gone@{DOMAIN}").deliver(letter("unwanted"))
    source.stop()
    release(target)
    target.user_remove(f"gone@{DOMAIN}")
    target.user_passwd(BOB, "changed-on-this-side")
    assert f"to recover: password {ALICE}: changed\n" in target.cli("mirror", "recover", source.data_dir, "--dry-run").stdout.decode()
    result = recover(target, source.data_dir)
    assert {(one["kind"], one["name"], one["text"]) for one in result["changes"]} == {
        ("password", ALICE, "changed"),
        ("Sieve scripts", BOB, "changed"),
        ("token", "monitor", "revoked"),
    }
    assert (result["messages"], result["users"]) == (0, [CAROL])
    assert f"not recovered: mail of gone@{DOMAIN}: 1 message" in target.cli("mirror", "recover", source.data_dir).stdout.decode()


def test_problems_do_not_stop_the_recovery(stack, source):
    target = store(stack)
    migrate(source, target)
    source.domain_add("example.com")
    source.user_add("adam@example.com", PASSWORD)
    account(source, "adam@example.com").deliver(letter("elsewhere"))
    account(source).deliver(letter("whole"), letter("damaged"))
    source.stop()
    damage_last_message(source)
    release(target)
    for recovered, problems in ((2, 1), (0, 1)):
        result = target.cli("--json", "mirror", "recover", source.data_dir, check=False)
        answer = json.loads(result.stdout)
        assert (result.returncode, answer["messages"], len(answer["problems"])) == (65, recovered, problems)


def test_other_directories_are_refused(stack, source, tmp_path):
    target, other = store(stack), store(stack)
    other.domain_add(DOMAIN)
    migrate(source, target)
    release(target)
    assert "stop it first" in error(target, "mirror", "recover", source.data_dir)
    assert "not that of this store's former primary" in error(target, "mirror", "recover", other.data_dir)
    assert "not the data directory of a SQLite store" in error(target, "mirror", "recover", tmp_path)
    assert list(tmp_path.iterdir()) == []
    assert "no former primary" in error(source, "mirror", "recover", other.data_dir)
