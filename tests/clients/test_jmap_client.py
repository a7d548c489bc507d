# SPDX-License-Identifier: Apache-2.0
"""JMAP by the crate jmap-client: jmap-client/src/main.rs is what it does, and judges it."""

import os
import pathlib
import subprocess

import pytest

from support import progress

pytestmark = [pytest.mark.thorough, pytest.mark.timeout(300, func_only=True)]

SOURCE = pathlib.Path(__file__).resolve().parent / "jmap-client"
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "posthouse" / "jmap-client"
PASSWORD = "correct-horse-battery"
USER = "alice@example.org"


@pytest.fixture
def program():
    """The program; what was built of it before is taken."""
    command = ["/usr/bin/cargo", "build", "--quiet", "--locked", "--manifest-path", SOURCE / "Cargo.toml", "--target-dir", CACHE]
    result = progress.run(command, 900)
    assert result.returncode == 0, result.stderr.decode()[-4000:]
    return CACHE / "debug" / "jmap-client-test"


def test_jmap_client(program, make_server):
    server = make_server(listeners=[{"protocol": "jmap", "address": "127.0.0.1:0", "tls": "none"}])
    server.user_add(USER, PASSWORD)
    url = "http://{}:{}".format(*server.address("jmap", "none"))
    result = subprocess.run([program, url, USER, PASSWORD], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120, check=False)
    assert (result.returncode, result.stdout) == (0, "done\n"), result.stderr[-6000:]
