# SPDX-License-Identifier: Apache-2.0
"""A process opens only a keyspace of its format, and `schema upgrade` converts the others: alone, and from wherever it was killed."""

import contextlib
import itertools
import json
import os
import subprocess
import tarfile
import time
import uuid

import pytest
from compatibility import keyspace_dump
from one_node import DATACENTER, DOMAIN, FORMAT, make_old, on_cassandra, settings_of

from support.account import Account
from support.cql_relay import CqlRelay
from support.posthouse import ROOT, WITH_JMAP, Server
from support.process import until

ADVICE = b"run `posthouse schema upgrade`"
CREATE = ("schema", "create", "--replication", f"{DATACENTER}=1")
USER, PASSWORD = f"ann@{DOMAIN}", "correct-horse-battery"
SETTING_WRITE = r"(INSERT INTO|DELETE FROM) \w+\.settings"


@pytest.fixture
def stack():
    with contextlib.ExitStack() as one:
        yield one


def stopped(stack, settings, listeners=None):
    return stack.enter_context(contextlib.closing(Server(settings, listeners)))


def refusal(server, *words):
    result = server.cli(*words, check=False, timeout=300)
    assert result.returncode != 0, words
    return result.stdout + result.stderr


def add_process(session, keyspace):
    """Adds the presence row that a server of any release has."""
    session.execute(f"INSERT INTO {keyspace}.tasks (kind, id, executedOn) VALUES ('presence', %s, 'mx9 (42)')", [uuid.uuid1()])


def expire_processes(session, keyspace):
    for row in list(session.execute(f"SELECT id FROM {keyspace}.tasks WHERE kind = 'presence'")):
        session.execute(f"DELETE FROM {keyspace}.tasks WHERE kind = 'presence' AND id = %s", [row.id])


@contextlib.contextmanager
def held_upgrade(server, relay, pattern, after=0):
    """Runs the upgrade up to a statement, and kills it after the block. The value is false if it has ended before."""
    relay.hold(pattern, after=after)
    with subprocess.Popen([server.binary, "--config", server.config_path, "schema", "upgrade"], stdout=subprocess.DEVNULL) as process:
        try:
            until(lambda: relay.held or process.poll() is not None, 300)
            assert relay.held or process.returncode == 0
            yield bool(relay.held)
        finally:
            process.kill()
            relay.pattern = None


@pytest.fixture
def recorded(session):
    """The name of a keyspace that 0.2.0 has written. It lacks two tables."""
    keyspace = f"upgrade_{os.getpid()}"
    with tarfile.open(ROOT / "tests/compatibility/releases/0.2.0/stores.tar.xz") as archive:
        dumped = json.load(archive.extractfile("lwt-free/keyspace.json"))
    try:
        keyspace_dump.load(session, keyspace, dumped)
        yield keyspace
    finally:
        session.execute(f"DROP KEYSPACE IF EXISTS {keyspace}", timeout=300)


def test_a_recorded_keyspace_is_upgraded_alone_and_after_a_kill_at_each_write(stack, node, session, recorded):
    relay = stack.enter_context(contextlib.closing(CqlRelay(node, session, DATACENTER)))
    server = stopped(stack, on_cassandra(relay, recorded, profile="lwt-free"))
    other = stopped(stack, on_cassandra(node, recorded, profile="lwt-free"))
    before = settings_of(session, recorded)
    users = {row.name for row in session.execute(f"SELECT name FROM {recorded}.user")}

    add_process(session, recorded)
    assert b"no table accountindex" in server.cli("schema", "upgrade", "--dry-run").stdout
    assert b"in use by mx9 (42)" in refusal(server, "schema", "upgrade")
    assert b"no table accountindex" in refusal(server, "schema", "check") and settings_of(session, recorded) == before
    expire_processes(session, recorded)

    def kill_at(pattern, after=0):
        with held_upgrade(server, relay, pattern, after) as is_held:
            assert is_held and b"is in use by" in refusal(other, "schema", "upgrade")
        expire_processes(session, recorded)
        assert ADVICE in refusal(other, "user", "list")

    for after in itertools.count():
        kill_at(SETTING_WRITE, after)
        if settings_of(session, recorded)["profile"] != before["profile"]:
            break
    for after in itertools.count(1):
        kill_at(SETTING_WRITE, after)
        if "finalized" not in settings_of(session, recorded):
            break
    kill_at(r"INSERT INTO \w+\.accountindex", 3)
    relay.interruptions.append((r"INSERT INTO \w+\.accountindex", lambda: relay.hold(SETTING_WRITE)))
    kill_at("nothing before the steps have begun")
    assert "upgrade" in settings_of(session, recorded)

    server.cli("schema", "upgrade", timeout=300)
    assert settings_of(session, recorded) == {
        "profile": f"lwt-free/{FORMAT}", "shared_with_james": "false", "identity": before["identity"], "holds_used": "true",
        "derived_since": before["finalized"], "derived_complete": "true"}  # fmt: skip
    ids = {row.name for row in session.execute(f"SELECT name FROM {recorded}.user")}
    assert {row.name for row in session.execute(f"SELECT kind, name FROM {recorded}.accountindex") if row.kind == "user"} == ids
    assert {line.split()[0] for line in server.cli("user", "list").stdout.decode().splitlines()} == users
    check = server.cli("schema", "check")
    assert check.stdout + check.stderr == b""


def test_a_process_that_starts_during_the_lock_out_keeps_the_steps_from_running(stack, make_keyspace, node, session):
    keyspace = make_keyspace()["cassandra"]["keyspace"]
    relay = stack.enter_context(contextlib.closing(CqlRelay(node, session, DATACENTER)))
    server = stopped(stack, on_cassandra(relay, keyspace, profile="lwt-free"))
    make_old(session, keyspace)
    relay.interruptions += [(SETTING_WRITE, lambda: None)] * 6 + [(SETTING_WRITE, lambda: add_process(session, keyspace))]
    assert b"in use by mx9 (42)" in refusal(server, "schema", "upgrade")
    now = settings_of(session, keyspace)
    assert now["profile"] == f"lwt-free/{FORMAT}" and "upgrade" in now and "derived_since" not in now


@pytest.mark.parametrize("is_shared", [False, True])
def test_only_the_upgrade_opens_an_old_keyspace(stack, make_keyspace, session, is_shared):
    server = stopped(stack, make_keyspace(profile="lwt-free", shared_with_james=is_shared))
    keyspace = server.config["cassandra"]["keyspace"]
    server.start().domain_add(DOMAIN)
    server.user_add(USER, PASSWORD)
    Account(server, USER, PASSWORD).deliver(b"Subject: kept\r\n\r\nText.\r\n")
    make_old(session, keyspace)
    before = settings_of(session, keyspace)
    assert f"({server.process.pid})".encode() in refusal(server, "schema", "upgrade")
    server.stop()

    for words in (("serve",), ("user", "list"), CREATE, ("schema", "check"), ("schema", "restored", "--force"),
                  ("schema", "stop-derived"), ("schema", "upgrade", "--profile", "lwt-free")):  # fmt: skip
        assert ADVICE in refusal(server, *words), words
    assert b"set cassandra.profile" in refusal(server, "--set", "cassandra.profile=lwt", "schema", "upgrade")
    assert settings_of(session, keyspace) == before

    server.cli("schema", "upgrade", timeout=300)
    assert settings_of(session, keyspace)["profile"] == f"lwt-free/{FORMAT}"
    Account(server.start(), USER, PASSWORD).assert_holds(b"Subject: kept\r\n\r\nText.\r\n")
    server.cli("schema", "upgrade", timeout=300)  # a server of this format is no obstacle


def test_each_machine_converts_its_own_file_while_other_servers_run(stack, make_keyspace):
    settings = make_keyspace()
    running, late = stopped(stack, settings).start(), stopped(stack, settings)
    text = running.config_path.read_text()
    assert running.cli("schema", "upgrade", timeout=300).stdout == b"" and running.config_path.read_text() == text

    (late.data_dir / "spool").mkdir()  # as every release leaves it
    for words in (("serve",), ("user", "list"), ("schema", "check")):
        assert ADVICE in refusal(late, *words), words
    late.cli("schema", "upgrade", "--dry-run", timeout=300)
    assert ADVICE in refusal(late, "serve")
    late.cli("schema", "upgrade", timeout=300)
    assert "the former default" in late.config_path.read_text()
    late.start()


@pytest.mark.parametrize("suffix, rows, keeps_time, is_complete", [
    ("/finalized/holds/deletions", {"finalized_on_demand": "77", "deletions": "true"}, True, False),
    ("/finalized", {"finalized_on_demand": "66", "finalized": "77", "change": "lwt"}, True, True),
    ("", {"finalized_on_demand": "77"}, False, True),
])  # fmt: skip
def test_the_state_of_the_derived_tables_is_carried_over(stack, make_keyspace, session, suffix, rows, keeps_time, is_complete):
    server = stopped(stack, make_keyspace(), WITH_JMAP)
    keyspace = server.config["cassandra"]["keyspace"]
    make_old(session, keyspace, suffix, **rows)
    started_us = time.time() * 1e6
    server.cli("schema", "upgrade", timeout=300)
    now = settings_of(session, keyspace)
    assert now["derived_since"] == "77" if keeps_time else int(now["derived_since"]) > started_us
    assert ("derived_complete" in now) == is_complete and not now.keys() & rows.keys()


def test_an_old_snapshot_keeps_its_format_in_a_new_keyspace(stack, make_keyspace, session):
    server = stopped(stack, make_keyspace())
    keyspace = server.config["cassandra"]["keyspace"]
    server.cli("schema", "upgrade", timeout=300)
    year_ago_us = int((time.time() - 365 * 86400) * 1e6)
    session.execute(f"INSERT INTO {keyspace}.settings (name, value) VALUES ('profile', 'lwt-free') USING TIMESTAMP {year_ago_us}")
    assert ADVICE in refusal(server, "schema", "restored")
    server.cli("schema", "upgrade", timeout=300)
    now = settings_of(session, keyspace)
    assert int(now["derived_since"]) > year_ago_us and "derived_complete" not in now


def test_data_without_settings_is_not_taken_for_a_new_keyspace(stack, make_keyspace, session):
    server = stopped(stack, make_keyspace())
    server.domain_add(DOMAIN)
    session.execute(f"TRUNCATE {server.config['cassandra']['keyspace']}.settings", timeout=60)
    assert ADVICE in refusal(server, *CREATE)
    assert b"fill the account index" in server.cli("schema", "upgrade", timeout=300).stdout
    assert DOMAIN.encode() in server.cli("domain", "list").stdout


@pytest.mark.parametrize("profile, text", [
    ("other/format-99", b"format 99, which is newer"),
    ("lwt-free/other", b"which no release has written"),
    ("lwt-free/encrypted/deletions", b"lacks the row data_key"),
])  # fmt: skip
def test_a_keyspace_that_cannot_be_converted_is_left_alone(stack, make_keyspace, session, profile, text):
    server = stopped(stack, make_keyspace())
    keyspace = server.config["cassandra"]["keyspace"]
    session.execute(f"UPDATE {keyspace}.settings SET value = %s WHERE name = 'profile'", [profile])
    before = settings_of(session, keyspace)
    assert text in refusal(server, "schema", "upgrade")
    for words in (CREATE, ("user", "list")):
        refusal(server, *words)
    assert settings_of(session, keyspace) == before
