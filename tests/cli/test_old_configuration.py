# SPDX-License-Identifier: Apache-2.0
"""`schema upgrade` converts the configuration files that each release wrote."""

import json
import os
import re
import subprocess
import tarfile

import pytest

from support.posthouse import BINARY, ROOT
from support.releases import FIRST, RELEASES, release_binary, release_file

TITLE = "the converted configuration file"
# The new defaults that apply because the old ones were unsafe.
SAFE = {"smtp.check_from_header", "sender_auth.spf", "sender_auth.dkim", "sender_auth.dmarc", "sender_auth.trusted_networks",
        "auth.failing_users_per_address", "problems.mail_to", "outbound.owner_bytes", "sandbox.directories",
        "sandbox.connect_ports", "jmap.connections_per_address"}  # fmt: skip


class Site:
    """A configuration file, and a store of the first release."""

    def __init__(self, directory):
        self.path = directory / "etc/posthouse.yaml"
        self.path.parent.mkdir()
        with tarfile.open(ROOT / "tests/compatibility/releases" / FIRST / "stores.tar.xz") as archive:
            archive.extractall(directory, [member for member in archive if member.name.startswith("sqlite/data")])
        self.data_dir = directory / "sqlite/data"
        for path in (self.data_dir, *self.data_dir.rglob("*")):
            os.chown(path, os.geteuid(), os.getegid())

    def run(self, *words, binary=BINARY, status=0):
        command = [binary, "--config", self.path, "--set", f"data_dir={self.data_dir}", "--set", "user=", *words]
        result = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
        assert result.returncode == status, result.stderr
        return result.stdout if status == 0 else result.stderr

    def settings(self, binary=BINARY):
        return json.loads(self.run("--json", "check-config", "--set", "tls.certificates=[]", "--set", "listeners=[]", binary=binary))

    def upgrade(self, level):
        """Checks what holds for every file, and returns the report."""
        old = self.path.read_text()
        report = self.run("schema", "upgrade")
        new = self.path.read_text()
        assert self.path.with_suffix(".yaml.before-upgrade").read_text() == old
        assert new.startswith(f"# Converted by `posthouse schema upgrade` from level {level}.")
        remaining = iter(new.splitlines())
        assert all(line in remaining for line in old.splitlines() if line and not re.search("compatibility_level|never raises it", line))
        assert ("needs --yes" in report) == (level < 3) and "always isolated" in report
        assert self.run("schema", "upgrade").count("change:") == 0 and self.path.read_text() == new
        return report


@pytest.fixture
def site(tmp_path):
    return Site(tmp_path)


@pytest.mark.parametrize("name", ["debian/posthouse.yaml", "packaging/posthouse.yaml"])
@pytest.mark.parametrize("release", RELEASES)
def test_the_packaged_files(site, release, name):
    site.path.write_bytes(release_file(release, name))
    level = RELEASES.index(release)
    site.upgrade(level)
    settings = site.settings()
    expected = {"vault.days": "0", "vault.quota_percent": "0" if level < 3 else "300", "erasure.deadline_days": "0" if level < 2 else "30",
                "smtp.check_from_header": "true", "sender_auth.dmarc": "true"}  # fmt: skip
    assert {key: settings[key] for key in expected} == expected


def assert_only_unsafe_defaults_change(site, binary, level):
    before = site.settings(binary)
    report = site.upgrade(level)
    after = site.settings()
    changed = {key for key in before.keys() & after.keys() if before[key] != after[key]} - {"cluster.notifications"}  # no effect on SQLite
    assert changed <= SAFE and {key for key in changed if f"({key})" not in report} <= {"sender_auth.spf", "sender_auth.dkim"}


@pytest.mark.long  # it builds each release
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("release", RELEASES)
def test_the_file_of_init(site, release, tmp_path):
    binary = release_binary(release)
    subprocess.run([binary, "--config", site.path, "init", "--hostname", "mx.example.org", "--data-dir", tmp_path / "unused"],
                   stdin=subprocess.DEVNULL, capture_output=True, check=True)  # fmt: skip
    assert_only_unsafe_defaults_change(site, binary, RELEASES.index(release))


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("limits", ["", "limits:\n  connections_per_address: 9\n  recipients: 9\n"], ids=["defaults", "limits"])
@pytest.mark.parametrize("level", range(5))
def test_a_short_file_of_each_level(site, level, limits):
    site.path.write_text(f"compatibility_level: {level}\n{limits}")
    assert_only_unsafe_defaults_change(site, release_binary("0.4.0"), level)


def test_the_text_of_a_dry_run_can_be_installed_by_hand(site):
    site.path.write_text("compatibility_level: 2\nquota: {octets: 5M}\n")
    [text] = [item["statement"] for item in json.loads(site.run("--json", "schema", "upgrade", "--dry-run")) if item["text"] == TITLE]
    assert "octets" in site.path.read_text() and text in site.run("schema", "upgrade", "--dry-run")
    site.path.write_text(text)
    assert "needs --yes" in site.run("schema", "upgrade")
    assert site.path.read_text() == text and list(site.path.parent.iterdir()) == [site.path]
    assert site.settings()["quota.bytes"] == str(5 << 20)


def test_a_level_that_was_removed_by_hand_is_reported_and_can_be_put_back(site):
    text, level = "hostname: mx.example.org\n", "compatibility_level: 4\n"
    site.path.write_text(level + text)
    assert "do not remove it by hand" in site.run("check-config", status=78)
    assert "counts as level 0" not in site.run("schema", "upgrade", "--dry-run")
    site.path.write_text(text)
    for options, advice in ((["--dry-run"], "put it back before"), ([], "put the old file back with the key")):
        first = site.run("schema", "upgrade", *options).splitlines()[0]
        assert "counts as level 0" in first and advice in first
    assert site.settings()["limits.connections_per_address"] == "100"
    site.path.write_text(level + text)
    site.run("schema", "upgrade")
    assert "from level 4" in site.path.read_text() and "connections_per_address" not in site.path.read_text()


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a file to another user")
def test_the_owner_and_the_mode_stay(site):
    site.path.write_text("hostname: mx.example.org\n")
    os.chown(site.path, 60001, 60002)
    site.path.chmod(0o440)
    site.upgrade(0)
    found = [path.stat() for path in site.path.parent.iterdir()]
    assert [(one.st_uid, one.st_gid, one.st_mode & 0o777) for one in found] == [(60001, 60002, 0o440)] * 2


def test_a_file_that_cannot_be_converted_leaves_the_store_alone(site):
    before = (site.data_dir / "posthouse.db").read_bytes()
    site.path.write_text("sandbox: {front_process: &on true, landlock: *on}\n")
    assert "cannot remove sandbox.front_process, because an alias refers to its anchor" in site.run("schema", "upgrade", status=65)
    site.path.write_text("compatibility_level: 1\nlimits: {recipients: many}\n")
    assert site.run("schema", "upgrade", status=78).startswith(f"{site.path}:2: limits.recipients: expected a number")
    assert (site.data_dir / "posthouse.db").read_bytes() == before


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can mount")
def test_a_mounted_file_is_refused_before_any_change(site):
    before = (site.data_dir / "posthouse.db").read_bytes()
    site.path.write_text(f"compatibility_level: 4\ndata_dir: {site.data_dir}\n")
    script = 'mount --bind "$1" "$1" && exec "$0" --config "$1" schema upgrade'
    result = subprocess.run(["unshare", "--mount", "sh", "-c", script, BINARY, site.path], capture_output=True, text=True, check=False)
    assert result.returncode == 77 and "a mount point: install the text that `posthouse schema upgrade --dry-run` prints" in result.stderr
    assert (site.data_dir / "posthouse.db").read_bytes() == before
