# SPDX-License-Identifier: Apache-2.0
"""An error for a path says whether the sandbox or the file mode is the cause, and what to change."""

import os
import pathlib
import tempfile

import pytest
from conftest import USER



@pytest.fixture
def outside():
    """A directory that everyone may write to, outside the server's sandbox."""
    with tempfile.TemporaryDirectory() as name:
        os.chmod(name, 0o777)
        yield pathlib.Path(name)


def require_landlock(server):
    [event] = server.events("sandbox")
    if event["landlock"] in ("off", "absent"):
        pytest.skip(f"Landlock is {event['landlock']}: {event.get('reason')}")


def test_import_through_a_link_that_leaves_the_sandbox(online, outside):
    require_landlock(online)
    online.add_alice()
    (online.data_dir / "transfer").mkdir(exist_ok=True)
    (online.data_dir / "transfer" / "old").symlink_to(outside)
    with online.admin() as admin:
        answer = admin.ask("account import", {"user": USER, "name": "old"})
    assert "sandbox.directories" in str(answer)
