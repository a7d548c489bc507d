# SPDX-License-Identifier: Apache-2.0
"""A store that went back issues no UID, MODSEQ or JMAP state again, whatever the order and age of the copies."""

import re
import shutil

import pytest

from conftest import PASSWORD, USER, Store
from support.account import Account
from support.backups import generations
from support.damage import change
from support.imap import Client
from support.jmap import Jmap


class Watcher:
    """A client that remembers all that it was told, and delivers numbered messages."""

    def __init__(self, store):
        self.store, self.subjects, self.sent, self.modseq, self.uid_next, self.states = store, {}, 0, 0, 0, []

    def use(self, count):
        self.store.start()
        with Jmap(self.store.address("jmap", "none"), USER, PASSWORD) as jmap:
            for state in self.states:
                assert jmap.many(("Email/changes", {"sinceState": state}))[0][1]["type"] == "cannotCalculateChanges"
        self.deliver(count)

    def deliver(self, count):
        for _ in range(count):
            self.sent += 1
            Account(self.store, USER, PASSWORD).deliver(b"Subject: number %d\r\n\r\ntext\r\n" % self.sent)
        with Client(self.store.address("imap", "none"), USER, PASSWORD) as client:
            client.command(b"SELECT INBOX (CONDSTORE)")
            text = b"".join(line.octets for line in client.lines)
            uid_next, modseq = (int(re.search(name + rb" (\d+)", text)[1]) for name in (b"UIDNEXT", b"HIGHESTMODSEQ"))
            assert uid_next > self.uid_next
            assert modseq > self.modseq
            self.uid_next, self.modseq = uid_next, modseq
            client.command(b"UID FETCH 1:* (ENVELOPE)")
            found = re.findall(rb"UID (\d+).*number (\d+)", b"".join(line.octets for line in client.lines))
        assert len(found) >= count
        for uid, subject in found:
            assert self.subjects.setdefault(uid, subject) == subject

    def take_state(self):
        with Jmap(self.store.address("jmap", "none"), USER, PASSWORD) as jmap:
            self.states.append(jmap.call("Email/get", ids=[])["state"])


@pytest.fixture
def watcher():
    store = Store(listeners=[{"protocol": name, "address": "127.0.0.1:0", "tls": "none"} for name in ("lmtp", "imap", "jmap")])
    try:
        store.add_alice()
        watcher = Watcher(store)
        watcher.use(1)
        yield watcher
    finally:
        if store.process is not None:
            store.stop()
        store.remove()


def keep_all(_store):
    pass


def remove_replaced_stores(store):
    for path in store.data_dir.glob("before-restore-*"):
        shutil.rmtree(path)
    (store.data_dir / "posthouse.db").write_bytes(b"damaged" * 1000)


def take_a_new_machine(store):
    shutil.rmtree(store.data_dir)


@pytest.mark.parametrize("lose", [keep_all, remove_replaced_stores, take_a_new_machine])
def test_restores_in_any_order(watcher, tmp_path, lose):
    store, backups = watcher.store, tmp_path / "backups"
    for _ in range(2):
        store.cli("backup", backups, "--keep", 9)
        watcher.deliver(2)
    for index in 0, 1, 2, 0, 1:
        watcher.take_state()
        store.stop()
        lose(store)
        code = store.code("restore", backups, "--force", "--generation", generations(backups)[index].name)
        assert code == (65 if lose is remove_replaced_stores else 0)
        watcher.use(30)
        store.cli("backup", backups, "--keep", 9)
        watcher.deliver(1)


def test_a_mailbox_with_far_higher_numbers_is_passed_too(watcher, tmp_path):
    store = watcher.store
    store.cli("backup", tmp_path / "backups")
    store.stop()
    change(store, "UPDATE messageCounter SET nextUid = 3000000000")
    watcher.use(3)
    store.stop()
    store.cli("restore", tmp_path / "backups", "--force")
    watcher.use(3)
    assert watcher.uid_next > 3_000_000_000


def test_lost_commits_and_the_return_of_the_right_database(watcher, tmp_path):
    store, database = watcher.store, watcher.store.data_dir / "posthouse.db"
    store.stop()
    shutil.copy(database, tmp_path / "old.db")
    watcher.use(20)
    watcher.take_state()
    store.stop()
    shutil.copy(database, tmp_path / "right.db")
    for name in "old.db", "old.db", "right.db":
        shutil.copy(tmp_path / name, database)
        (store.directory / "posthouse.yaml.store-id").unlink()  # with it, the server would refuse an older database
        watcher.use(20)
        watcher.take_state()
        store.stop()


@pytest.mark.parametrize("lose", [keep_all, take_a_new_machine])
def test_new_mailboxes_get_a_uid_validity_above_those_of_a_burst(watcher, tmp_path, lose):
    def create(count):
        with Client(store.address("imap", "none"), USER, PASSWORD) as client:
            for number in range(count):
                client.command(b"CREATE f%d" % number)
            client.command(b"STATUS f%d (UIDVALIDITY)" % (count - 1))
            return int(re.search(rb"UIDVALIDITY (\d+)", client.lines[0].octets)[1])

    store = watcher.store
    store.cli("backup", tmp_path / "backups")
    highest = create(100)
    store.stop()
    lose(store)
    store.cli("restore", tmp_path / "backups", "--force", "--rollback", "--yes")
    store.start()
    assert create(1) > highest


def test_schema_restored_after_a_snapshot_of_the_data_directory(watcher):
    store = watcher.store
    assert store.code("schema", "restored") != 0
    store.stop()
    snapshot = shutil.copytree(store.data_dir, store.directory / "snapshot", ignore=shutil.ignore_patterns("*.sock", "reserve"))
    watcher.use(3)
    watcher.take_state()
    store.stop()
    newer = store.data_dir.rename(store.directory / "newer")
    snapshot.rename(store.data_dir)
    store.cli("schema", "restored")
    watcher.use(4)
    store.cli("mirror", "recover", newer)
    watcher.deliver(1)
    assert len(set(watcher.subjects.values())) == 9 and len(watcher.subjects) == 12
