# SPDX-License-Identifier: Apache-2.0
"""Upgrading a SQLite site is installing the package, from each release."""

import pathlib
import shutil

import pytest
from conftest import TEMPLATE, control, repack
from test_deb import CONFIG, MESSAGE, add_alice_with_mail, alices_mail, compatibility_level

from support.releases import FIRST, RELEASES, release_binary, release_file, release_version

pytestmark = [pytest.mark.timeout(1800, func_only=True), pytest.mark.long]  # it builds each release


@pytest.fixture(scope="module", params=RELEASES)
def release(request, package, packages):
    """Adds RELEASE.deb to the packages. It has the release's binary and configuration, and today's other files."""
    name = request.param

    def change(tree: pathlib.Path) -> None:
        shutil.copy(release_binary(name), tree / "usr/bin/posthouse")
        (tree / TEMPLATE).write_bytes(release_file(name, "debian/posthouse.yaml"))
        if name == FIRST:
            (tree / TEMPLATE).rename(tree / CONFIG.lstrip("/"))
            with (tree / "DEBIAN/conffiles").open("a") as conffiles:
                conffiles.write(f"{CONFIG}\n")

    repack(package, packages / f"{name}.deb", f"{release_version(name)}-1", change)
    return name


def running_version(machine):
    return machine.text("posthouse", "status").split("version", 1)[1].split()[0].rstrip(",")


@pytest.mark.parametrize("system", ["machine", "booted"])
def test_installing_the_package_is_the_whole_upgrade_and_can_be_undone(request, system, release, package):
    machine = request.getfixturevalue(system)
    machine.dpkg("-i", f"/packages/{release}.deb")
    assert running_version(machine) == release_version(release)
    add_alice_with_mail(machine)
    before, config = alices_mail(machine), machine.text("cat", CONFIG)

    machine.dpkg("-i", "/packages/new.deb")

    assert running_version(machine) == control(package, "Version").split("-")[0]
    assert machine.text("cat", CONFIG) == config
    assert compatibility_level(machine) == RELEASES.index(release)
    assert alices_mail(machine) == before
    assert (b"not finalized" in machine.run("posthouse", "schema", "check").stderr) == (release == FIRST)
    machine.run("posthouse", "deliver", "alice@example.org", stdin=MESSAGE)
    machine.run("posthouse", "backup", "/var/backups/posthouse", "--keep", "1")
    after = alices_mail(machine)
    assert len(after) == 2

    machine.dpkg("-i", f"/packages/{release}.deb")

    assert running_version(machine) == release_version(release)
    assert alices_mail(machine) == after
    machine.run("posthouse", "check", "--full")
