# SPDX-License-Identifier: Apache-2.0
"""Backups are out of the server's reach, share no file with the store, and do not hide what fills the disk."""

import contextlib
import json
import os
import pathlib
import pwd
import shutil
import socket
import subprocess
import tempfile

import pytest

from support.account import Account
from support.backups import SEGMENTS, generations, random_message, tree
from support.posthouse import Server
from support.process import until
from support.small_disk import SmallDisk

NOBODY = pwd.getpwnam("nobody")
USER, PASSWORD = "ann@example.org", "correct-horse-battery"
MESSAGES = [random_message(number, 400_000) for number in range(5)]

pytestmark = [pytest.mark.extended, pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to run the server as another user")]


def fill(server):
    server.domain_add("example.org")
    server.user_add(USER, PASSWORD)
    for message in MESSAGES:
        server.deliver(message, USER)
    server.restart()  # seals the full segments


@contextlib.contextmanager
def unprivileged_server(prefix=(), **settings):
    listeners = [{"protocol": "pop3", "address": "127.0.0.1:0", "tls": "starttls"}]
    one = Server(settings={**SEGMENTS, "user": "nobody", **settings}, listeners=listeners, prefix=prefix)
    one.directory.chmod(0o755)
    one.data_dir.rmdir()
    with one:
        fill(one)
        yield one


@pytest.fixture
def server():
    with unprivileged_server() as one:
        yield one


@pytest.fixture
def on_empty_disk(directory):
    """A backup leaves a part of the file system free, and the machine's own may have less."""
    with contextlib.closing(SmallDisk(directory.parent, 256 << 20)) as disk:
        disk.path.chmod(0o755)
        with unprivileged_server(disk.prefix, data_dir=str(directory.with_name("data"))) as one:
            yield one, disk.path / "data", disk.path / directory.name


@pytest.fixture
def directory():
    with tempfile.TemporaryDirectory() as name:
        os.chmod(name, 0o755)
        yield pathlib.Path(name) / "backups"


def owners(directory):
    return {path.lstat().st_uid for path in [directory, *directory.rglob("*")]}


def give_away(directory):
    subprocess.run(["chown", "-hR", str(NOBODY.pw_uid), directory], check=True)


def link_segments(data_dir, directory):
    """Replace the shared segments with hard links, as earlier releases made them."""
    shared = sorted((directory / "segments").iterdir())
    assert shared
    for path in shared:
        path.unlink()
        os.link(data_dir / "segments" / f"{path.name[:8]}.seg", path)
    return shared


def findings(server):
    return [one for one in json.loads(server.cli("--json", "doctor", check=False).stdout) if one["check"] == "backup"]


@pytest.mark.parametrize("words", [[], ["--user", USER]], ids=["site", "user"])
def test_root_takes_over_the_directory_of_the_servers_user(on_empty_disk, directory, words):
    server, data, backups = on_empty_disk
    server.cli("backup", directory, "--keep", 5, *words)
    assert owners(backups) == {0}
    give_away(backups)
    shared = [] if words else link_segments(data, backups)
    assert words or "can change or delete" in str(findings(server))

    assert b"can no longer write" in server.cli("backup", directory, "--keep", 5, *words).stderr
    assert owners(backups) == {0}
    assert all(path.stat().st_nlink == 1 for path in shared)
    assert "can change or delete" not in str(findings(server))
    server.stop()
    assert server.cli("backup", directory, "--keep", 5, *words).stderr == b""
    assert owners(data) == {NOBODY.pw_uid}
    server.cli("backup", directory, "--verify")
    Account(server.start(), USER, PASSWORD).assert_holds(*MESSAGES)
    server.cli("restore", directory, "--user", USER)


def test_a_directory_that_the_server_can_replace_is_written_as_its_user(server):
    assert b"can change the backups" in server.cli("backup", server.data_dir / "copies").stderr
    assert owners(server.data_dir) == {NOBODY.pw_uid}
    assert "can change or delete" in str(findings(server))


@pytest.mark.parametrize("way", ["group", "everyone", "link", "relative link", "link in a sticky directory", "link of root"])
def test_every_way_to_replace_the_directory_is_noticed(server, directory, way):
    parent, link = directory.with_name("parent"), directory.with_name("link")
    parent.mkdir()
    os.chown(parent, 0, NOBODY.pw_gid)
    parent.chmod({"everyone": 0o757, "link in a sticky directory": 0o755, "link of root": 0o755}.get(way, 0o775))
    (parent / "backups").mkdir()
    give_away(parent / "backups")
    link.symlink_to(parent.name if way == "relative link" else parent)
    if way in ("link in a sticky directory", "link of root"):
        directory.parent.chmod(0o1777)
        os.lchown(link, 0 if way == "link of root" else NOBODY.pw_uid, 0)
    if way == "everyone":
        os.chown(parent, 0, 0)
    result = server.cli("backup", (link if "link" in way else parent) / "backups")
    assert (b"can change the backups" in result.stderr) == (way != "link of root"), result.stderr
    assert owners(parent / "backups") == {0 if way == "link of root" else NOBODY.pw_uid}


def test_links_of_the_servers_user_are_not_followed(server, directory):
    private = directory.with_name("private")
    private.mkdir(mode=0o700)
    (private / "2099-01-01.jsonl").write_text("only for root\n")
    directory.mkdir()
    (directory / "segments").symlink_to(private)
    give_away(directory)
    for _ in range(2):
        assert server.cli("backup", directory, "--keep", 1, check=False).returncode == 77
    (directory / "segments").unlink()

    history = server.data_dir / "history"
    (history / "2099-01-01.jsonl").symlink_to(private / "2099-01-01.jsonl")
    assert server.cli("backup", directory, "--keep", 1, check=False).returncode != 0
    shutil.rmtree(history)
    history.symlink_to(private)
    assert server.cli("backup", directory, "--keep", 1, check=False).returncode == 77
    assert b"only for root\n" not in tree(directory).values()
    assert list(tree(private)) == ["2099-01-01.jsonl"]


def test_the_hold_ends_with_the_connection(server, directory):
    first = server.data_dir / "segments/00000001.seg"
    server.stop()
    server.config["store"] = {**SEGMENTS["store"], "compact_interval_seconds": 1}
    server.config["vault"] = {"days": 0}
    server.write_config()
    server.start()
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(str(server.data_dir / "admin.sock"))
        with connection.makefile("rb") as stream:
            stream.readline()
            request = {"operation": "backup", "arguments": {"directory": str(directory), "snapshot": True}}
            for _ in range(2):
                connection.sendall(json.dumps(request).encode() + b"\n")
                assert "snapshot" in json.loads(stream.readline())["result"]
            server.cli("mailbox", "clear", USER, "INBOX", "--yes")
            with subprocess.Popen([server.binary, "--config", server.config_path, "erase", "--yes"], stdout=subprocess.DEVNULL) as erasure:
                try:
                    until(lambda: server.events("erasure-delayed"))
                    assert first.exists()
                finally:
                    connection.shutdown(socket.SHUT_RDWR)
                assert erasure.wait(30) == 0
    assert not first.exists() and not directory.exists()


@pytest.fixture
def on_small_disk(tmp_path):
    mount = pathlib.Path(tempfile.mkdtemp(prefix="posthouse-disk-"))
    with contextlib.closing(SmallDisk(mount, 32 << 20)) as disk:
        settings = {"store": {**SEGMENTS["store"], "compact_interval_seconds": 1}, "data_dir": str(mount / "data")}
        with Server(settings=settings, prefix=disk.prefix) as one:
            fill(one)
            yield one, disk, mount / "backups"
    mount.rmdir()


def leave_free(disk, size):
    disk.fill()
    os.truncate(disk.filler, disk.filler.stat().st_size - size)


def test_a_backup_leaves_space_for_mail(on_small_disk):
    server, disk, directory = on_small_disk
    leave_free(disk, 3 << 20)
    for words in ([], ["--user", USER]):
        refused = server.cli("backup", directory, "--keep", 1, *words, check=False)
        assert refused.returncode == 75 and b"store's file system" in refused.stderr
        assert generations(disk.path / "backups") == []
        shutil.rmtree(disk.path / "backups/copy", ignore_errors=True)
        server.deliver(b"Subject: still accepted\r\n\r\ntext\r\n", USER)


def test_no_generation_is_made_of_hard_links_while_space_is_short(on_small_disk):
    server, disk, directory = on_small_disk
    server.cli("backup", directory, "--keep", 1)
    shared = link_segments(disk.path / "data", disk.path / "backups")
    leave_free(disk, 3 << 20)
    refused = server.cli("backup", directory, "--keep", 1, check=False)
    assert refused.returncode == 75 and b"store's file system" in refused.stderr
    disk.filler.unlink()
    server.cli("backup", directory, "--keep", 1)
    assert all(path.stat().st_nlink == 1 for path in shared)


def test_a_full_disk_is_explained_and_linked_segments_are_not_compacted(on_small_disk):
    server, disk, directory = on_small_disk
    server.cli("backup", directory, "--keep", 1)
    shared = link_segments(disk.path / "data", disk.path / "backups")
    (disk.path / "data/before-restore-20260101T000000Z").mkdir()
    (disk.path / "data/before-restore-20260101T000000Z/posthouse.db").write_bytes(bytes(1 << 20))
    last = max((disk.path / "data/segments").glob("*.seg"), key=lambda path: (path.stat().st_size > 100_000, path.name))
    ids = [one["id"] for one in json.loads(server.cli("--json", "message", "list", USER).stdout)]
    disk.fill()
    for one in (ids[0], *ids[3:]):
        server.cli("message", "delete", USER, one)
    until(lambda: not last.exists() and server.events("disk-held"))
    assert shared[0].stat().st_nlink == 2
    for report in (server.events("disk-held"), server.cli("attention").stdout, findings(server)):
        for part in (f"backups in {directory} hold", "--prune", "holds 1 MiB for the store that a restore", "other hard links"):
            assert part in str(report)
