# SPDX-License-Identifier: Apache-2.0
"""Commands between an upgrade and the restart. tests/compatibility/test_going_back.py repeats this with real releases."""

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
        ("10.0.0", "user list", True),
    ],
)
def test_an_older_server_gets_no_request_that_it_could_misread(offline, version, command, is_sent):
    with socket.socket(socket.AF_UNIX) as listener, concurrent.futures.ThreadPoolExecutor() as pool:
        listener.bind(str(offline.data_dir / "admin.sock"))
        listener.listen()
        listener.settimeout(60)
        request = pool.submit(answer_once, listener, version)
        result = offline.cli(*command.split(), check=False)
        assert bool(request.result()) == is_sent
    assert result.returncode == (0 if is_sent else 69), result.stderr
    assert is_sent or b"the running server is version 0.1.0" in result.stderr
