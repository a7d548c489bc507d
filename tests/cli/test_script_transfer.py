# SPDX-License-Identifier: Apache-2.0
"""Sieve scripts follow their user through export, import, backup and restore."""

import json

import pytest

from support.account import Account
from support.managesieve import logged_in, serve_managesieve
from support.posthouse import Server

PASSWORD = "correct-horse-battery"
SCRIPTS = {b".hidden": b"stop;", b"main": b"keep;\r\n", b"work/home": "# Grüße\nkeep;".encode(), b"x" * 300: b"discard;"}
LISTED = [b'".hidden"', b'"main"', b'"work/home" ACTIVE', b'"%s"' % (b"x" * 300)]


def new_account(server, name):
    server.user_add(f"{name}@example.org", PASSWORD)
    return Account(server, f"{name}@example.org", PASSWORD)


@pytest.fixture
def alice():
    with serve_managesieve(Server()) as server:
        server.domain_add("example.org")
        account = new_account(server, "alice")
        account.deliver(b"Subject: one\r\n\r\nbody\r\n")
        with logged_in(account) as client:
            for name, text in SCRIPTS.items():
                client.put(name, text, activate=name == b"work/home")
        yield account


def assert_has_all(account):
    with logged_in(account) as client:
        assert client.list() == LISTED
        assert {name: client.get(name) for name in SCRIPTS} == SCRIPTS


@pytest.mark.asan
def test_export_and_import(alice, tmp_path):
    server = alice.server
    bob, carol = new_account(server, "bob"), new_account(server, "carol")
    server.cli("export", alice.user, tmp_path / "out")
    assert (tmp_path / "out/sieve/main.sieve").read_bytes() == SCRIPTS[b"main"]
    server.cli("import", bob.user, tmp_path / "out")
    assert_has_all(bob)

    server.cli("account", "export", alice.user)
    [folder] = (server.data_dir / "transfer").iterdir()
    server.cli("account", "import", carol.user, folder.name)
    assert_has_all(carol)


def test_restore_adds_only_missing_scripts(alice, tmp_path):
    server = alice.server

    def restore(*words):
        return json.loads(server.cli("--json", "restore", tmp_path / "backup", "--user", alice.user, *words).stdout)["scripts"]

    server.stop()
    server.cli("backup", tmp_path / "backup")
    server.start()
    server.user_remove(alice.user)
    assert restore("--dry-run") == restore() == [name.decode() for name in SCRIPTS]
    assert_has_all(alice)

    with logged_in(alice) as client:
        client.put(b"main", b"stop;", activate=True)
        client.ok(b'DELETESCRIPT "work/home"')
        assert restore("--mailbox", "INBOX") == []
        assert restore("--dry-run") == restore() == ["work/home"]
        assert client.list()[1:3] == [b'"main" ACTIVE', b'"work/home"']
        assert client.get(b"main") == b"stop;"
