# SPDX-License-Identifier: Apache-2.0
"""The instructions of a delivery to a group, as valgrind counts them, grow no faster than the group."""

import contextlib
import re

import pytest

from support import groups
from support.damage import database, rows
from support.posthouse import Server
from support.process import program


def own_instructions(profile):
    """Leaves out the libraries, whose share varies between runs."""
    files = (text.partition("\n") for text in profile.read_text().split("\nfl=")[1:])
    return sum(int(count) for name, _, lines in files if "../src/" in name for count in re.findall(r"^\d+ (\d+)", lines, re.MULTILINE))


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
        profile = store.directory / "profile"
        store.prefix = [program("valgrind"), "--tool=cachegrind", "--cache-sim=no", f"--cachegrind-out-file={profile}"]
        costs = []
        for _ in range(2):
            store.cli("deliver", groups.GROUP, stdin=groups.MESSAGE, timeout=300)
            costs.append(own_instructions(profile) / count)
        assert rows(store, "SELECT count(*) FROM imapUidTable") == [(2 * count,)]
        return costs


@pytest.mark.long
def test_a_delivery_to_a_group_is_linear():
    for small, large in zip(instructions_per_member(300), instructions_per_member(3000), strict=True):
        assert 10_000 < large < 1.05 * small
