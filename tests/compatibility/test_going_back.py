# SPDX-License-Identifier: Apache-2.0
"""What docs/start/upgrade.md says about the earlier releases on SQLite, checked with their binaries."""

import base64
import contextlib
import json
import random
import smtplib
import subprocess

import features
import pytest
import stores
from scenario import ALICE, PASSWORD, message

from support.account import Account
from support.mirror import relaying
from support.posthouse import BINARY, ROOT
from support.releases import FIRST, FOURTH, RELEASES, SECOND, THIRD, release_binary

pytestmark = pytest.mark.long

ATTACHMENT = base64.encodebytes(random.Random(1).randbytes(30_000)).replace(b"\n", b"\r\n")
BEFORE, AFTER = message("before", ATTACHMENT), message("after", ATTACHMENT)
BEFORE_0_3_0 = RELEASES[:RELEASES.index(FOURTH)]
builds_of_0_1_0 = pytest.mark.parametrize("release", [FIRST, SECOND], indirect=True)


@pytest.fixture(scope="module", params=RELEASES)
def release(request):
    return request.param


@pytest.fixture(scope="module")
def old_binary(release):
    return release_binary(release)


@pytest.fixture
def server(old_binary):
    """A running server of the release, with one message."""
    with stores.make_server({}, old_binary) as one:
        one.domain_add("example.org")
        one.user_add(ALICE, PASSWORD)
        Account(one, ALICE, PASSWORD).deliver(BEFORE)
        yield one


def switch(server, binary):
    if server.process is not None:
        server.stop()
    server.binary = binary
    return server


def assert_refused(server, old_binary, schema):
    switch(server, old_binary)
    for command in (["serve"], ["check", "--repair"], ["schema", "upgrade"]):
        refused = server.cli(*command, check=False)
        assert refused.returncode != 0 and b"schema version %d" % schema in refused.stderr, command


@builds_of_0_1_0
def test_the_manual_tells_the_builds_apart(release, old_binary, tmp_path):
    page = (ROOT / "docs/start/upgrade.md").read_text(encoding="utf-8")
    (command,) = [line for line in page.splitlines() if line.startswith("    posthouse --help")]
    (tmp_path / "posthouse").symlink_to(old_binary)
    result = subprocess.run(command, shell=True, env={"PATH": f"{tmp_path}:/usr/bin:/bin"}, capture_output=True, check=True)
    assert result.stdout.decode() == {"65c5c32": "0.1.0\n", "c0b48e1": "0.1.1\n"}[release]


@builds_of_0_1_0
def test_a_server_that_was_not_restarted_gets_only_safe_commands(server):
    server.binary = BINARY
    for command in (["user", "remove", ALICE, "--dry-run"], ["token", "create", "one", "--scope", "read", "--domain", "example.org"]):
        refused = server.cli(*command, check=False)
        assert refused.returncode == 69 and b"the running server is version 0.1.0" in refused.stderr, command
    for command in ("status", "health", "metrics"):
        server.cli(command)
    server.deliver(AFTER, ALICE)
    Account(server, ALICE, PASSWORD).assert_holds(BEFORE, AFTER)
    assert b"has saved only the store" in server.cli("backup", server.data_dir / "backup").stderr
    server.cli("backup", "--verify", server.data_dir / "backup")
    server.drain()


def test_the_release_serves_the_upgraded_store_and_restores_its_backup(server, old_binary):
    account = Account(server, ALICE, PASSWORD)
    switch(server, BINARY).start()
    account.deliver(AFTER)
    server.stop()
    server.cli("backup", server.directory / "backup", "--keep", "1")

    switch(server, old_binary).start()
    account.assert_holds(BEFORE, AFTER)
    account.deliver(message("back"))
    server.cli("check", "--full")
    switch(server, BINARY).start()
    account.assert_holds(BEFORE, AFTER, message("back"))
    server.cli("check", "--full")

    with contextlib.closing(stores.make_server({}, old_binary)) as restored:
        restored.cli("restore", server.directory / "backup")
        Account(restored.start(), ALICE, PASSWORD).assert_holds(BEFORE, AFTER)


def test_queued_mail_locks_out_only_the_first_release_and_only_until_it_is_gone(release, server, old_binary):
    with features.refusing_relay() as relay:
        switch(server, BINARY).config |= relaying(relay)
        server.write_config()
        with smtplib.SMTP(*server.start().address("smtp"), local_hostname="client.example.org", timeout=60) as client:
            client.sendmail(ALICE, [features.OUTSIDER], message("queued"))
        server.stop()
    del server.config["outbound"]
    server.write_config()
    if release == FIRST:
        assert_refused(server, old_binary, 6)
        switch(server, BINARY).cli("queue", "delete", "--all", "--yes")
    else:
        assert len(json.loads(switch(server, old_binary).cli("--json", "queue", "list").stdout)) == 1
    Account(switch(server, old_binary).start(), ALICE, PASSWORD).assert_holds(BEFORE)


def test_finalizing_locks_out_the_first_release_a_hold_0_1_0_and_a_lockdown_0_2_0(release, server, old_binary):
    switch(server, BINARY).cli("schema", "finalize")
    server.deliver(AFTER, ALICE)
    if release == FIRST:
        assert_refused(server, old_binary, 7)
    else:
        Account(switch(server, old_binary).start(), ALICE, PASSWORD).assert_holds(BEFORE, AFTER)
    switch(server, BINARY).cli("hold", "add", ALICE, "--reason", "test")
    if release in (FIRST, SECOND):
        assert_refused(server, old_binary, 9)
    else:
        assert [hold["name"] for hold in features.ask(switch(server, old_binary), "hold", "list")] == [ALICE]
    switch(server, BINARY).cli("user", "lockdown", ALICE)
    if release in BEFORE_0_3_0:
        assert_refused(server, old_binary, 10)
    else:
        assert features.ask(switch(server, old_binary), "user", "show", ALICE)["suspended"]


@pytest.mark.parametrize("is_encrypted", [False, True], ids=["plain", "encrypted"])
def test_a_new_store_opens_from_the_second_release_on_and_an_encrypted_one_from_0_3_0_on(release, old_binary, is_encrypted, tmp_path):
    key = tmp_path / "key"
    key.touch(0o600)
    key.write_text("5a" * 32)
    with contextlib.closing(stores.make_server({"store": {"encryption_key_file": str(key)}} if is_encrypted else {})) as server:
        server.domain_add("example.org")
        server.user_add(ALICE, PASSWORD)
        server.deliver(AFTER, ALICE)
        if release in (FIRST, SECOND):
            server.config.pop("store", None)
        server.config["auth"] = {"plaintext_networks": ["127.0.0.0/8"]}
        switch(server, old_binary).write_config()
        if release == FIRST or (is_encrypted and release in BEFORE_0_3_0):
            assert_refused(server, old_binary, 11 if is_encrypted else 7)
        else:
            Account(server.start(), ALICE, PASSWORD).assert_holds(AFTER)


def test_0_2_0_reads_its_encrypted_store_until_that_is_finalized(tmp_path):
    key = tmp_path / "key"
    key.touch(0o600)
    key.write_text("5a" * 32)
    old_binary = release_binary(THIRD)
    with stores.make_server({"store": {"encryption_key_file": str(key)}}, old_binary) as server:
        server.domain_add("example.org")
        server.user_add(ALICE, PASSWORD)
        server.deliver(BEFORE, ALICE)
        switch(server, BINARY).deliver(AFTER, ALICE)
        server.cli("sieve", "put", ALICE, "rules", "--activate", stdin=b"keep;")
        assert switch(server, old_binary).cli("sieve", "get", ALICE, "rules").stdout == b"keep;"
        Account(server.start(), ALICE, PASSWORD).assert_holds(BEFORE, AFTER)
        switch(server, BINARY).cli("schema", "finalize")
        assert_refused(server, old_binary, 11)
        Account(switch(server, BINARY).start(), ALICE, PASSWORD).assert_holds(BEFORE, AFTER)
        server.cli("check", "--full")
