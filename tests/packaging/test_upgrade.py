# SPDX-License-Identifier: Apache-2.0
"""Upgrading a SQLite site is installing the package, from each release."""

import pathlib
import shutil

import pytest
from conftest import TEMPLATE, control, repack
from test_deb import CONFIG, MESSAGE, add_alice_with_mail, alices_mail

from support.releases import FIRST, RELEASES, release_binary, release_file, release_version

pytestmark = [pytest.mark.timeout(1800, func_only=True), pytest.mark.long]  # it builds each release


@pytest.fixture(scope="module", params=RELEASES)
def release(request, package, packages):
    """Adds RELEASE.deb to the packages. It has the release's binary and configuration, and today's other files."""
    name = request.param

    def change(tree: pathlib.Path) -> None:
        shutil.copy(release_binary(name), tree / "usr/bin/posthouse")
        (tree / TEMPLATE).write_bytes(release_file(name, "debian/posthouse.yaml"))
        postinst = tree / "DEBIAN/postinst"
        postinst.write_text(postinst.read_text().replace("schema upgrade ||", "--version ||"))
        if name == FIRST:
            (tree / TEMPLATE).rename(tree / CONFIG.lstrip("/"))
            with (tree / "DEBIAN/conffiles").open("a") as conffiles:
                conffiles.write(f"{CONFIG}\n")

    repack(package, packages / f"{name}.deb", f"{release_version(name)}-1", change)
    return name


def running_version(machine):
    return machine.text("posthouse", "status").split("version", 1)[1].split()[0].rstrip(",")


@pytest.mark.parametrize("system", ["machine", "booted"])
def test_installing_the_package_is_the_whole_upgrade(request, system, release, package):
    machine = request.getfixturevalue(system)
    machine.dpkg("-i", f"/packages/{release}.deb")
    assert running_version(machine) == release_version(release)
    add_alice_with_mail(machine)
    before, config = alices_mail(machine), machine.text("cat", CONFIG)

    said = machine.dpkg("-i", "/packages/new.deb")

    assert running_version(machine) == control(package, "Version").split("-")[0]
    assert "always isolated" in said and "NOT COMPLETE" not in said
    assert machine.text("cat", f"{CONFIG}.before-upgrade") == config
    assert f"from level {RELEASES.index(release)}." in machine.text("cat", CONFIG)
    assert machine.text("stat", "-c", "%U:%G %a", CONFIG) == "root:root 644\n"
    assert alices_mail(machine) == before
    machine.run("posthouse", "deliver", "alice@example.org", stdin=MESSAGE)
    machine.run("posthouse", "backup", "/var/backups/posthouse", "--keep", "1")
    assert len(alices_mail(machine)) == 2
    machine.run("posthouse", "check", "--full")
    machine.dpkg("-P", "posthouse")
    assert not machine.exists("/etc/posthouse")
