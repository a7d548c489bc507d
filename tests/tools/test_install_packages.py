# SPDX-License-Identifier: Apache-2.0
"""tools/install-packages on other systems. Its PATH has stand-ins for apt, dpkg and sudo, so nothing is installed."""

import pathlib
import re
import shutil
import subprocess

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[2]
LIST = """\
[build]             # to build
maker               # builds (program maker)
libone-dev          # a library (pkg-config one)
libtwo-dev          # another (header two.h)
anchors             # data

[test]              # to test
old-1 | new-2       # a runtime (program runtime)
python3-json        # a module (python json)
"""
SYSTEMS = {
    "debian": 'ID=debian\nPRETTY_NAME="Debian 13"\n',
    "ubuntu": 'ID=ubuntu\nID_LIKE=debian\nPRETTY_NAME="Ubuntu 24.04"\n',
    "mint": 'ID=linuxmint\nID_LIKE="ubuntu"\nPRETTY_NAME="Linux Mint"\n',
    "fedora": 'ID=fedora\nPRETTY_NAME="Fedora Linux 42"\n',
    "arch": 'ID=arch\nPRETTY_NAME="Arch Linux"\n',
    "alpine": 'ID=alpine\nPRETTY_NAME="Alpine Linux"\n',
}
STAND_INS = {
    "id": "echo 1000",
    "sudo": 'shift 2; echo "$*" >>"$CALLS"',
    "apt-get": "exit 100",
    "apt-cache": """shift; for name; do
        case " $OFFERED " in *" $name "*) version=1.0 ;; *) version="(none)" ;; esac
        printf '%s:\\n  Installed: (none)\\n  Candidate: %s\\n' "$name" "$version"
    done""",
    "dpkg-query": 'case " $INSTALLED " in *" $4 "*) printf installed ;; *) exit 1 ;; esac',
    "pkg-config": 'case " $PRESENT " in *" $2 "*) ;; *) exit 1 ;; esac',
    "cc": 'case " $PRESENT " in *" $3 "*) ;; *) exit 1 ;; esac',
}
BUILD_PACKAGES = "maker libone-dev libtwo-dev anchors"
BUILD_NEEDS = "maker one two.h"


@pytest.fixture
def install(tmp_path):
    """Returns a function that runs the script, and returns its status, its output and the calls that it made as root."""
    programs, calls = tmp_path / "bin", tmp_path / "calls"
    programs.mkdir()
    shutil.copy(ROOT / "tools/install-packages", tmp_path)
    (tmp_path / "packages.txt").write_text(LIST)
    for name in ("bash", "awk", "sed", "tr", "dirname", "xargs"):
        (programs / name).symlink_to(shutil.which(name))

    def run(system, arguments, installed="", offered="", present=""):
        for name, text in (STAND_INS | dict.fromkeys(present.split(), "")).items():
            (programs / name).write_text(f"#!/bin/sh\n{text}\n")
            (programs / name).chmod(0o755)
        if system in SYSTEMS:
            (tmp_path / "os-release").write_text(SYSTEMS[system])
        calls.write_text("")
        env = {"PATH": programs, "POSTHOUSE_OS_RELEASE": tmp_path / "os-release", "CALLS": calls}
        env |= {"INSTALLED": installed, "OFFERED": offered, "PRESENT": present}
        result = subprocess.run([tmp_path / "install-packages", *arguments.split()], env=env, capture_output=True, text=True)
        return result.returncode, result.stdout + result.stderr, calls.read_text().splitlines()

    return run


def listed(output):
    return re.findall(r"^  (\S+)", output, re.M)


@pytest.mark.parametrize(("offered", "chosen"), [("old-1 new-2", "old-1"), ("new-2", "new-2")])
def test_the_first_alternative_that_apt_offers_is_installed(install, offered, chosen):
    status, _, calls = install("debian", "test", installed="python3-json", offered=offered)
    assert (status, calls) == (0, ["--update", chosen])


def test_any_installed_alternative_is_enough(install):
    assert install("debian", "test", installed="new-2 python3-json", offered="old-1") == (0, "", [])


def test_only_debian_insists_on_its_own_package(install):
    arguments = {"installed": "libone-dev libtwo-dev anchors", "offered": "maker", "present": "maker"}
    assert install("debian", "build", **arguments)[2] == ["--update", "maker"]
    assert install("ubuntu", "build", **arguments) == (0, "", [])


@pytest.mark.parametrize("system", ["debian", "ubuntu", "mint"])
def test_a_name_that_apt_lacks_is_listed_and_the_others_are_installed(install, system):
    status, output, calls = install(system, "build", offered="maker libtwo-dev anchors")
    assert (status, listed(output), calls) == (69, ["libone-dev"], ["--update", "maker libtwo-dev anchors"])


@pytest.mark.parametrize("system", ["fedora", "arch", "alpine", "without os-release"])
def test_another_distribution_gets_a_list_even_if_it_has_apt(install, system):
    status, output, calls = install(system, "build test", offered=BUILD_PACKAGES)
    assert (status, listed(output), calls) == (69, ["maker", "libone-dev", "libtwo-dev", "old-1"], [])
    assert "a library (pkg-config one)" in output and re.search(r"Not checked.*: anchors\n", output)


def test_it_continues_if_the_build_has_what_it_needs(install):
    status, output, _ = install("fedora", "build", present=BUILD_NEEDS)
    assert (status, listed(output)) == (0, [])
    status, output, _ = install("fedora", "build test", present=BUILD_NEEDS)
    assert (status, listed(output)) == (0, ["old-1"])
    assert "Fedora Linux 42" in output


@pytest.mark.parametrize("system", ["debian", "fedora"])
def test_a_check_installs_nothing(install, system):
    status, output, calls = install(system, "--check test", offered="new-2")
    assert (status, calls) == (1, []) and "old-1" in output


def test_names_are_checked_against_apt(install):
    assert install("debian", "--names test", offered="new-2 python3-json") == (0, "new-2\npython3-json\n", [])
    status, output, _ = install("debian", "--names test", offered="python3-json")
    assert status == 1 and "old-1 | new-2" in output


def test_the_real_list_finds_what_this_system_has(tmp_path):
    (tmp_path / "os-release").write_text(SYSTEMS["fedora"])
    command = [ROOT / "tools/install-packages", "--check", "build", "cassandra", "test"]
    env = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "POSTHOUSE_OS_RELEASE": tmp_path / "os-release"}
    result = subprocess.run(command, env=env, capture_output=True, text=True)
    assert result.returncode == 0, result.stderr
    assert result.stderr.rpartition(": ")[2].split() == ["dns-root-data", "ca-certificates"]


def test_the_real_list_has_every_library_of_the_build():
    builds = "".join(path.read_text() for path in [ROOT / "meson.build", *ROOT.glob("src/*/meson.build")])
    probes = re.findall(r"\((?:pkg-config|header) (\S+)\)$", (ROOT / "tools/packages.txt").read_text(), re.M)
    assert set(re.findall(r"\bdependency\('([^']+)'", builds)) - set(probes) == {"threads"}
    for headers in re.findall(r"has_headers: ([^)]+)\)", builds):
        assert set(re.findall(r"'([^']+)'", headers)) & set(probes), headers
