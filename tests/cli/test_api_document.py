# SPDX-License-Identifier: Apache-2.0
"""The API against its own description: schemathesis makes requests of it, right and wrong, and compares every answer."""

import os
import subprocess

import pytest

from conftest import PASSWORD, SETTINGS, USER, Store
from support.packages import environment

pytestmark = pytest.mark.peer

SCHEMATHESIS = "schemathesis==4.32.5"
# No test of what it should refuse: a name may be any text here.
CHECKS = "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance"
# Schemathesis must be told that these request bodies are text.
HOOKS = 'import schemathesis\nschemathesis.serializer.alias(["application/sieve", "message/rfc822"], "text/plain")\n'


@pytest.mark.long
@pytest.mark.timeout(1200)
def test_nothing_answers_otherwise_than_described(tmp_path):
    program = environment(SCHEMATHESIS) / "schemathesis"
    hooks = tmp_path / "hooks.py"
    hooks.write_text(HOOKS)
    listeners = [{"protocol": "admin", "address": "127.0.0.1:0", "tls": "none"}]
    with Store(settings=SETTINGS, listeners=listeners) as server:
        server.add_alice()
        server.deliver(b"Subject: tea\r\n\r\nEarl Grey.\r\n", USER)
        given = server.json("token", "create", "test", "--scope", "all")["token"]
        server.user_passwd(USER, PASSWORD)
        address = "http://{}:{}".format(*server.address("admin", "none"))
        result = subprocess.run(
            [program, "run", f"{address}/openapi.json", "--header", f"Authorization: Bearer {given}", "--checks", CHECKS,
             "--phases", "examples,coverage,fuzzing", "--max-examples", "20", "--seed", "1", "--no-color", "--request-timeout", "30"],
            stdin=subprocess.DEVNULL, capture_output=True, text=True, cwd=server.directory,
                env=os.environ | {"SCHEMATHESIS_HOOKS": str(hooks)})  # fmt: skip
        assert result.returncode == 0, result.stdout[-8000:] + result.stderr[-2000:]
        assert not [event for event in server.events("http") if event["status"] == "500"]
