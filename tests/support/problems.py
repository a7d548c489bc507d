# SPDX-License-Identifier: Apache-2.0
"""Assertions that a server reports an injected fault as a problem, and ends the problem after the repair."""

import contextlib
import time
from collections.abc import Iterator
from typing import Any

from support.admin_socket import Admin

SECONDS = 60


def problems(server: Any, kind: str) -> list[dict[str, Any]]:
    """Returns the items of that kind in `attention`. Unlike the command, it starts no DNS check."""
    # The server may have its own mounts.
    with Admin(f"/proc/{server.process.pid}/root{server.data_dir}/admin.sock") as admin:
        answer = admin.ask("attention", {"without_dns": True})
    assert "result" in answer, answer
    return [item for item in answer["result"]["items"] if item["kind"] == kind]


def await_problems(server: Any, kind: str, text: str, are_wanted: bool) -> list[dict[str, Any]]:
    """The health checks cache their results for a second."""
    deadline = time.monotonic() + SECONDS
    while True:
        items = problems(server, kind)
        matching = [item for item in items if text in item["text"]]
        if bool(matching) == are_wanted:
            return matching
        assert time.monotonic() < deadline, f"the problem {kind} ({text}) does not {'appear' if are_wanted else 'end'}: {items}"
        time.sleep(0.1)


def assert_reported(server: Any, kind: str, text: str = "") -> dict[str, Any]:
    """Waits for a problem whose text contains `text`, and returns it."""
    item = await_problems(server, kind, text, True)[0]
    assert all(item[member] for member in ("text", "remedy", "command", "since")), item
    return item


def assert_cleared(server: Any, kind: str, text: str = "") -> None:
    await_problems(server, kind, text, False)


@contextlib.contextmanager
def repairing(server: Any, kind: str, text: str = "") -> Iterator[dict[str, Any]]:
    """Asserts that the problem is reported before the block, which repairs the fault, and that it ends afterwards."""
    yield assert_reported(server, kind, text)
    assert_cleared(server, kind, text)
