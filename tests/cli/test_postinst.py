# SPDX-License-Identifier: Apache-2.0
"""The order of the package's steps in an upgrade. The script runs in a temporary tree, and every program that it calls is a stand-in."""

import re
import subprocess

import pytest
from support.posthouse import ROOT

STAND_IN = """#!/bin/sh
case "${0##*/} $*" in
adduser* | "install -d"*) ;;
install*) : >"$4" ;;
"systemctl --quiet is-active"*) [ "$3" = "$ACTIVE" ] ;;
posthouse*) echo "$3 $4" && exit "$STATUS" ;;
*) echo "${0##*/} $*" ;;
esac
"""
STOP = "deb-systemd-invoke stop posthouse.service posthouse-mirror.service posthouse-backup.service"
CONFIG, STORE, SYSTEMD = "etc/posthouse/posthouse.yaml", "var/lib/posthouse/posthouse.db", "run/systemd/system/unit"


def configure(root, files, *version, active="", status=0):
    for directory in ("bin", "etc/posthouse"):
        (root / directory).mkdir(parents=True)
    for name in files:
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).touch()
    for name in ("adduser", "install", "systemctl", "deb-systemd-invoke", "invoke-rc.d", "posthouse"):
        (root / "bin" / name).write_text(STAND_IN)
        (root / "bin" / name).chmod(0o755)
    script = re.sub(r"(?<=[ =])/(?=(etc|run|usr|var)/)", f"{root}/", (ROOT / "debian/posthouse.postinst").read_text())
    command = ["sh", "-c", script.replace("#DEBHELPER#", "echo debhelper"), "postinst", "configure", *version]
    environment = {"PATH": f"{root}/bin:/usr/bin:/bin", "ACTIVE": active, "STATUS": str(status)}
    result = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=True)
    return result.stdout.splitlines(), result.stderr


@pytest.mark.parametrize("unit", ["posthouse.service", "posthouse-mirror.service"])
@pytest.mark.parametrize("status", [0, 75])
def test_the_running_unit_is_stopped_for_the_upgrade(tmp_path, unit, status):
    calls, errors = configure(tmp_path, [CONFIG, SYSTEMD], "0.4.0-1", active=unit, status=status)
    assert calls == [STOP, "schema upgrade", "debhelper", f"systemctl start {unit}"]
    assert "run `posthouse schema upgrade`" in errors if status != 0 else errors == ""


def test_without_systemd(tmp_path):
    assert configure(tmp_path, [CONFIG], "0.4.0-1") == (["invoke-rc.d posthouse stop", "schema upgrade", "debhelper"], "")


def test_a_store_that_a_purge_has_left_is_upgraded(tmp_path):
    assert configure(tmp_path, [STORE, SYSTEMD]) == ([STOP, "schema upgrade", "debhelper"], "")


@pytest.mark.parametrize("version", [(), ("0.4.0-1",)], ids=["first installation", "deleted configuration"])
def test_nothing_to_upgrade(tmp_path, version):
    assert configure(tmp_path, [SYSTEMD], *version) == (["debhelper"], "")
    assert (tmp_path / CONFIG).exists() == (version == ())
