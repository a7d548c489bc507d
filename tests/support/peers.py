# SPDX-License-Identifier: Apache-2.0
"""Keeps `make test` independent of the real servers and clients that CI installs.

A test that starts one must be marked `peer`. This module enforces that, also on a machine that has them all."""

import functools
import os
import pathlib
import re

from support import packages

SECTION = "peers"  # of tools/packages.txt
# The suites of which `make test` runs all but the marked tests. Of others it runs those marked `founding`.
STRICT_SUITES = ["cli", "compatibility", "faults", "wire"]
LIST = pathlib.Path(__file__).resolve().parents[2] / "tools" / "packages.txt"

_state = {"is_allowed": True}


@functools.cache
def programs():
    """Returns the names of the programs in the installed packages of SECTION."""
    section = LIST.read_text(encoding="utf-8").split(f"\n[{SECTION}]")[1].split("\n\n")[0]
    names = set()
    for package in re.findall(r"^[a-z0-9][\w.+-]*", section, re.M):
        for files in pathlib.Path("/var/lib/dpkg/info").glob(f"{package}.list"):
            names.update(re.findall(r"/s?bin/([^/\n]+)$", files.read_text(encoding="utf-8"), re.M))
    return names


def begin_test(item):
    is_strict = item.path.parent.name in STRICT_SUITES or item.get_closest_marker("founding")
    _state["is_allowed"] = not is_strict or any(item.get_closest_marker(name) for name in ("peer", "long", "thorough"))


def check_event(event, arguments):
    """An audit hook for sys.addaudithook."""
    if event != "subprocess.Popen" or _state["is_allowed"]:
        return
    words = [os.fsdecode(word) for word in arguments[1]]
    # A command that runs through setpriv or env has its program further on.
    for word in words if os.path.basename(words[0]) in ("setpriv", "env") else words[:1]:
        name = os.path.basename(word) if word.startswith("/usr/") else word
        if word.startswith(str(packages.CACHE)) or name in programs():
            raise AssertionError(f"this test starts {word}, which `make test` does not install: mark it with pytest.mark.peer")
