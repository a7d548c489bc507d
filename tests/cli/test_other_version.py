# SPDX-License-Identifier: Apache-2.0
"""Commands that meet a running server of another version."""

import concurrent.futures
import json
import socket

import pytest


def answer_once(listener: socket.socket, version: str) -> bytes:
    """Acts as the admin socket of a server of VERSION, and returns the request that it got."""
    connection, _ = listener.accept()
    with connection, connection.makefile("rb") as lines:
        connection.sendall(json.dumps({"posthouse": version}).encode() + b"\n")
        request = lines.readline()
        if request:
            connection.sendall(b'{"ok":true,"result":{}}\n')
        return request


@pytest.mark.parametrize(
    ("version", "command", "is_sent"),
    [
        ("0.1.0", "user remove alice@example.org --dry-run", False),
        ("0.1.0", "token create one --scope read --domain example.org", False),
        ("0.1.0", "drain", True),
        ("0.1.0", "backup /nonexistent", False),
        ("10.0.0", "user list", False),
        ("10.0.0", "drain", True),
    ],
)
def test_a_server_of_another_version_gets_no_request_that_it_could_misread(offline, version, command, is_sent):
    with socket.socket(socket.AF_UNIX) as listener, concurrent.futures.ThreadPoolExecutor() as pool:
        listener.bind(str(offline.data_dir / "admin.sock"))
        listener.listen()
        listener.settimeout(60)
        request = pool.submit(answer_once, listener, version)
        result = offline.cli(*command.split(), check=False)
        assert bool(request.result()) == is_sent
    assert result.returncode == (0 if is_sent else 69), result.stderr
    assert is_sent or f"the running server is version {version}".encode() in result.stderr
