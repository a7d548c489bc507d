# SPDX-License-Identifier: Apache-2.0
"""The instructions of a delivery to a group, as valgrind counts them, grow no faster than the group."""

import contextlib
import re

import pytest

from support import groups
from support.damage import database, rows
from support.posthouse import Server
from support.process import program


def instructions_per_member(count):
    """Returns the cost of the first message, which creates the mailboxes, and of the second."""
    members = groups.names(count)
    with contextlib.closing(Server()) as store:
        store.domain_add(groups.DOMAIN)
        with database(store) as connection:
            connection.executemany("INSERT INTO user (name, domain, password, alg) VALUES (?, ?, '', '')",
                                   [(user, groups.DOMAIN) for user in members])
            connection.executemany("INSERT INTO rrt (user, domain, mapping) VALUES (?, ?, ?)",
                                   [(*groups.GROUP.split("@"), f"group:{user}") for user in members])
        store.prefix = [program("valgrind"), "--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=/dev/null"]
        reports = [store.cli("deliver", groups.GROUP, stdin=groups.MESSAGE, timeout=300).stderr for _ in range(2)]
        assert rows(store, "SELECT count(*) FROM imapUidTable") == [(2 * count,)]
        return [int(re.search(rb"I\s+refs:\s+([\d,]+)", report)[1].replace(b",", b"")) / count for report in reports]


@pytest.mark.long
def test_a_delivery_to_a_group_is_linear():
    for small, large in zip(instructions_per_member(300), instructions_per_member(3000), strict=True):
        assert 10_000 < large < small
