# SPDX-License-Identifier: Apache-2.0
"""`restore` of a whole site. All files of the site are in the test's own directory, so that is where they return."""

import json
import os
import pathlib
import pwd
import re
import shutil
import subprocess

import pytest

from conftest import PASSWORD, USER, Store
from support.account import Account
from support.backups import generations, replace_site, tree
from support.damage import flip
from support.posthouse import ROOT

MESSAGE = b"Subject: one\r\n\r\ntext\r\n"


@pytest.fixture
def backup(offline: Store, tmp_path: pathlib.Path) -> pathlib.Path:
    """Return the backup of a site with a message, an administrator script and an empty directory of scripts."""
    private = offline.directory / "private"
    private.mkdir(mode=0o750)
    (private / "global").mkdir()
    (private / "before.sieve").write_text("keep;\n")
    (private / "before.sieve").chmod(0o640)
    if os.geteuid() == 0:
        os.chown(private / "before.sieve", 0, pwd.getpwnam("daemon").pw_gid)
    offline.config["sieve"] = {"before": [str(private / "before.sieve")], "global_directory": str(private / "global")}
    offline.write_config()
    offline.add_alice().deliver(MESSAGE, USER)
    offline.cli("backup", tmp_path / "backups", "--keep", 5)
    return tmp_path / "backups"


def wipe(store: Store) -> None:
    shutil.rmtree(store.directory)
    store.directory.mkdir(mode=0o700)


def assert_serves(store: Store) -> None:
    store.start()
    Account(store, USER, PASSWORD).assert_holds(MESSAGE)
    store.cli("check", "--full")
    assert not store.events("content-lost")


def attributes(store: Store) -> dict[pathlib.Path, tuple[int, int, int]]:
    paths = [
        store.config_path,
        store.data_dir,
        store.directory / "private",
        *(store.directory / "private").iterdir(),
        *map(pathlib.Path, store.config["tls"]["certificates"][0].values()),
    ]
    return {path: (path.stat().st_mode, path.stat().st_uid, path.stat().st_gid) for path in paths}


@pytest.mark.unencrypted
def test_a_bare_machine(offline: Store, backup: pathlib.Path) -> None:
    before, history = attributes(offline), tree(offline.data_dir / "history")
    wipe(offline)
    planned = offline.json("restore", backup, "--dry-run")["site_files"]
    assert tree(offline.directory) == {}
    assert offline.json("restore", backup)["site_files"] == planned
    assert [one["outcome"] for one in planned] == ["written"] * 4
    assert attributes(offline) == before
    assert history
    assert tree(offline.data_dir / "history") == history
    assert_serves(offline)


@pytest.mark.unencrypted
def test_force_replaces_a_new_installation_and_deletes_nothing(offline: Store, backup: pathlib.Path) -> None:
    wipe(offline)
    listener = "{protocol: lmtp, address: '127.0.0.1:0', tls: none}"
    default = f"hostname: new.example.org\ndata_dir: {offline.data_dir}\nlisteners: [{listener}]\n"
    offline.config_path.write_text(default)
    offline.start()
    assert offline.code("restore", backup, "--force") == 75
    offline.stop()
    before, store = tree(offline.directory), tree(offline.data_dir)
    refusal = offline.cli("restore", backup, check=False)
    assert (refusal.returncode, b"--force" in refusal.stderr) == (73, True)
    plan = offline.cli("restore", backup, "--force", "--dry-run").stdout.decode()
    assert re.findall(r"^(to move|to replace|moved|replaced|written) ", plan, re.MULTILINE) == ["to move", "to replace"]
    assert tree(offline.directory) == before
    assert tree(pathlib.Path(offline.json("restore", backup, "--force")["previous_store"])) == store
    assert (offline.directory / "posthouse.yaml.before-restore").read_text() == default
    assert_serves(offline)


def test_force_moves_only_a_store(offline: Store, backup: pathlib.Path) -> None:
    inner = shutil.copytree(backup, offline.data_dir / "copies")
    before = tree(offline.directory)
    assert offline.code("restore", inner, "--force") == 73
    assert offline.code("restore", backup, "--force", "--to", offline.directory / "private") == 73
    assert tree(offline.directory) == before


def test_a_changed_file_is_kept(offline: Store, backup: pathlib.Path) -> None:
    shutil.rmtree(offline.data_dir)
    script = offline.directory / "private/before.sieve"
    script.write_text("stop;\n")
    assert f"kept          {script}: it differs from the backup" in offline.lines("restore", backup)
    assert script.read_text() == "stop;\n"


@pytest.mark.parametrize("has_to", [False, True])
def test_another_site_gets_the_files_in_its_data_directory(offline: Store, backup: pathlib.Path, has_to: bool) -> None:
    config = offline.config_path.read_bytes()
    wipe(offline)
    other = Store()
    try:
        own = other.config_path.read_bytes()
        result = other.cli("restore", backup, *(["--to", other.data_dir, "--force"] if has_to else []))
        assert (b"was kept" in result.stderr) != has_to
        assert tree(offline.directory) == {}
        assert other.config_path.read_bytes() == own
        assert pathlib.Path(f"{other.data_dir}/restored-site{offline.config_path}").read_bytes() == config
        assert_serves(other)
    finally:
        other.close()


def test_at_chooses_the_last_generation_before_a_time(offline: Store, backup: pathlib.Path) -> None:
    [newest] = generations(backup)
    for name in ("20200101T120000.000000Z", "20200102T120000.000000Z"):
        copy = shutil.copytree(newest, newest.with_name(name), ignore=shutil.ignore_patterns("site.json"))
        manifest = json.loads((copy / "manifest.json").read_text().replace(newest.name, name))
        (copy / "manifest.json").write_text(json.dumps({key: manifest[key] for key in ("format", "files")}))
    words = ("restore", backup, "--force", "--dry-run", "--at")
    for time, day in (
        ("2020-01-02", "20200101"),
        ("2020-01-02T12:00:00Z", "20200101"),
        ("2020-01-02T13:00:01+01:00", "20200102"),
        ("2d", "20200102"),
        ("2099-01-01", newest.name),
    ):
        assert offline.json(*words, time)["generation"].startswith(day), time
    assert offline.code(*words, "2019-01-01") == 67
    assert offline.code(*words, "yesterday") == 65
    assert offline.code(*words, "2d", "--generation", newest.name) == 64


def test_any_damage_is_refused_before_a_change(offline: Store, backup: pathlib.Path) -> None:
    before = tree(offline.directory)
    paths = [path for path in backup.rglob("*") if path.is_file() and path.name != "lock"]
    assert len(paths) >= 5
    for path in paths:
        intact = path.read_bytes()
        for damage in (flip, os.truncate, lambda one, _: one.unlink()):
            damage(path, len(intact) // 2)
            result = offline.cli("restore", backup, "--force", check=False)
            assert result.returncode in (67, 74), path
            assert path.name.encode() in result.stderr
            assert offline.code("backup", backup, "--verify") == 65
            path.write_bytes(intact)
    assert tree(offline.directory) == before


def test_a_manifest_that_lost_entries_is_refused(offline: Store, backup: pathlib.Path) -> None:
    path = generations(backup)[0] / "manifest.json"
    intact = json.loads(path.read_text())
    without = [{key: value for key, value in intact.items() if key not in lost} for lost in (["checksum"], ["checksum", "extra"])]
    for manifest in (intact | {"files": intact["files"][:1]}, intact | {"extra": []}, *without):
        path.write_text(json.dumps(manifest))
        result = offline.cli("restore", backup, "--force", check=False)
        assert (result.returncode, b"checksum" in result.stderr) == (74, True)


def test_the_store_can_be_restored_without_damaged_extras(offline: Store, backup: pathlib.Path) -> None:
    shutil.rmtree(backup / "files")
    (generations(backup)[0] / "site.json").write_text("")
    offline.cli("restore", backup, "--force", "--accept-incomplete")
    assert_serves(offline)


@pytest.mark.unencrypted
def test_paths_and_modes_are_not_trusted(offline: Store, backup: pathlib.Path) -> None:
    [generation] = generations(backup)
    site = json.loads((generation / "site.json").read_text())
    home = offline.directory
    wipe(offline)
    (home / "real").mkdir()
    (home / "link").symlink_to("real")
    before = tree(home)
    last = site["files"][-1]
    cases = [
        ({"path": f"{home}/real/../file"}, 74),
        ({"path": f"{home}/a\nb"}, 74),
        ({"path": f"{home}/"}, 74),
        ({"path": 7}, 74),
        ({"content": "?"}, 74),
        ({"path": f"{home}/link/file"}, 77),
    ]
    for change, code in cases + ([({"owner": "no-such-user"}, 77)] if os.geteuid() == 0 else []):
        replace_site(generation, site | {"files": [*site["files"][:-1], last | change]})
        assert offline.code("restore", backup, "--force") == code, change
        assert tree(home) == before
    (home / "file").symlink_to("real/file")
    replace_site(generation, site | {"files": [*site["files"][:-1], last | {"path": f"{home}/file", "mode": 0o4755}]})
    offline.cli("restore", backup, "--force")
    assert tree(home / "real") == {}
    assert (home / "file").lstat().st_mode == 0o100644


@pytest.mark.peer
@pytest.mark.unencrypted
def test_the_restic_recipe(offline: Store, backup: pathlib.Path, tmp_path: pathlib.Path) -> None:
    section = (ROOT / "docs/tasks/backup.md").read_text().split("## Off-site copies")[1].split("\n## ")[0]
    (tmp_path / "password").write_text("secret\n")
    environment = {
        "PATH": f"{offline.binary.parent}:/usr/bin:/bin",
        "RESTIC_REPOSITORY": str(tmp_path / "repository"),
        "RESTIC_PASSWORD_FILE": str(tmp_path / "password"),
        "RESTIC_CACHE_DIR": str(tmp_path / "cache"),
    }
    new_root = tmp_path / "root"
    path = backup
    for line in re.findall(r"^    (\S.*)", section, re.MULTILINE):
        if line.startswith("restic restore"):
            shutil.rmtree(backup)
            path = pathlib.Path(f"{new_root}{backup}")
        words = [str(new_root) if word == "/" else word.replace("/var/backups/posthouse", str(path)) for word in line.split()]
        subprocess.run(words, env=environment, check=True)
    assert not backup.exists()
    wipe(offline)
    offline.cli("restore", path)
    assert_serves(offline)


def change_data_dir(store: Store) -> pathlib.Path:
    path = store.directory / "other disk"
    store.config["data_dir"] = str(path)
    store.write_config()
    return path


@pytest.mark.parametrize("transfer", [shutil.copytree, shutil.move])
def test_a_store_that_moved_after_the_backup_is_not_abandoned(offline: Store, backup: pathlib.Path, transfer) -> None:
    moved = transfer(offline.data_dir, offline.directory / "other disk")
    change_data_dir(offline)
    offline.deliver(MESSAGE.replace(b"one", b"two"), USER)
    before = tree(offline.directory)
    for options in ["--dry-run"], ["--yes"]:
        result = offline.cli("restore", backup, "--force", "--rollback", *options, check=False)
        assert (result.returncode, f"add --to {moved}".encode() in result.stderr) == (73, True), result.stderr
    assert tree(offline.directory) == before
    assert offline.json("restore", backup, "--force", "--keep-newer-mail")["data_dir"] == str(moved)
    assert len(offline.json("message", "list", USER)) == 2


@pytest.mark.parametrize("has_store", [True, False], ids=["the package's store", "no store"])
def test_another_data_dir_without_the_site_stops_no_restore(offline: Store, backup: pathlib.Path, has_store: bool) -> None:
    change_data_dir(offline).mkdir()
    if has_store:
        offline.domain_add("example.net")
    assert (b"which has no store" in offline.cli("restore", backup, "--force").stderr) != has_store
    assert len(offline.json("message", "list", USER)) == 1
