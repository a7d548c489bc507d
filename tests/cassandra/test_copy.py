# SPDX-License-Identifier: Apache-2.0
"""The tests of tests/wire/test_imap_copy.py and test_imap_extensions.py on two nodes, in each kind of keyspace that serves IMAP."""

import json
import pathlib
import sys
import time

import pytest

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "wire"))

from servers import WireServer
from test_imap_copy import SETTINGS, Store, TestCopy
from test_imap_extensions import TestExtensions

__all__ = ["TestCopy", "TestExtensions"]  # collected here, with the `store` below


class Keyspace(Store):
    def __init__(self, first, second, session):
        super().__init__(first, second)
        self.session = session
        self.settings = first.config["cassandra"]

    def content_ids(self):
        table = "blobs" if self.settings["shared_with_james"] else "content"
        return {row.id for row in self.session.execute(f"SELECT DISTINCT id FROM {self.settings['keyspace']}.{table}")}

    def await_removals(self):
        deadline = time.monotonic() + 60
        while True:
            requests = json.loads(self.nodes[0].cli("--json", "status").stdout)["cassandra"]
            if not any(requests[state] for state in ("under_way", "queued", "put_off")):
                return
            assert time.monotonic() < deadline, requests
            time.sleep(0.02)

    def assert_consistent(self):
        for command in ("solve-message-inconsistencies", "fix-pop3-inconsistencies"):
            assert json.loads(self.nodes[0].cli("--json", command, "--dry-run", "--rate", "0", "--wait", "1").stdout) == []


@pytest.fixture(scope="module", params=["deferred own", "lwt own", "lwt shared"])
def store(request, make_keyspace, shared_session):
    profile, kind = request.param.split()
    settings = SETTINGS | make_keyspace(profile=profile, shared_with_james=kind == "shared")
    with WireServer("jmap", settings) as first, WireServer("jmap", settings) as second:
        yield Keyspace(first, second, shared_session)
