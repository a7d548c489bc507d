# SPDX-License-Identifier: Apache-2.0
"""A restored message keeps its identity in a keyspace, and in a backup of it."""

import contextlib

from support.identity import SUBJECTS, VAULT, ask, check_ways_back, expunge, start
from support.release import subjects
from support.store_migration import ALICE, store


def test_deleted_mail_comes_back_once(make_keyspace, tmp_path):
    with contextlib.ExitStack() as stack:
        server = start(store(stack, make_keyspace(profile="deferred") | VAULT))
        check_ways_back(server, tmp_path, ["backup", "since", "ids", "mbox"])
        server.cli("backup", tmp_path / "later", timeout=300)
        expunge(server, b"4")
        assert ask(server, "restore", tmp_path / "later", "--user", ALICE)["total"]["restored"] == 1
        assert ask(server, "restore", tmp_path / "backup", "--user", ALICE)["total"]["restored"] == 0
        assert subjects(server, b"INBOX") == SUBJECTS
