# SPDX-License-Identifier: Apache-2.0
"""A change that a release announced in the change feed: how record.py stores it, and how the tests give it to a running server.

A server reads the feed only from its start on, and by Cassandra's clock. So the rows of this change are not in the keyspace's dump.
The test writes them later, with the present time in the keys of the feed's rows, as a server of the release would in a rolling upgrade.
"""

import hashlib
import json
import re
import uuid

import keyspace_dump
from record_kind import Kind
from scenario import PASSWORD
from support.process import until

USER, SENDER = "follower@example.org", "announced@example.net"
FEED_KEY = re.compile(r"#(\d{17})( [+-].*)", re.DOTALL)
DAY_US = 86400 * 1_000_000
PARTITIONS = 26


def partition_at(time_us):
    """Returns the id of the feed's partition for that day. check() compares it with the release's."""
    parts = (b"posthouse mailbox id 1", b"#feed", b"", bytes([ord("a") + time_us // DAY_US % PARTITIONS]))
    digest = bytearray(hashlib.sha256(b"".join(len(part).to_bytes(8, "little") + part for part in parts)).digest()[:16])
    digest[10] |= 1
    return str(uuid.UUID(bytes=bytes(digest), version=1))


def add_account(server):
    server.user_add(USER, PASSWORD)


def record(server, session, dumped):
    """Blocks a sender with a command of the stopped SERVER. Returns the rows of the table annotation that the dump DUMPED lacks."""
    server.cli("sender", "block", SENDER, "--user", USER, timeout=300)
    table = keyspace_dump.dump_table(session, server.config["cassandra"]["keyspace"], "annotation")
    known = [row["key"] for row in dumped["tables"]["annotation"]["rows"]]
    return table | {"rows": [row for row in table["rows"] if row["key"] not in known]}


def check(server, session, table):
    """The running SERVER has its rules in memory, so it applies the recorded one only when it reads the feed's row."""

    def write(row):
        for statement, parameters in keyspace_dump.row_statements(f"{server.config['cassandra']['keyspace']}.annotation", table, row, 0):
            session.execute(statement, parameters)

    # Until a keyspace is finalized, a second copy of each row goes to the partition that 0.2.0 reads.
    timed = [(row, FEED_KEY.fullmatch(row["key"]["key"])) for row in table["rows"]]
    feed = [(row, key) for row, key in timed if key and row["key"]["mailboxid"] == partition_at(int(key[1]))]
    assert feed, json.dumps(table["rows"])
    for row, key in timed:
        if not key:
            write(row)
    assert Kind(server).reply_to(SENDER, USER) == 250

    for row, key in feed:
        now_us = session.execute("SELECT toUnixTimestamp(now()) FROM system.local").one()[0] * 1000
        write(row | {"key": {"mailboxid": partition_at(now_us), "key": f"#{now_us:017}{key[2]}"}})
    until(lambda: Kind(server).reply_to(SENDER, USER) == 550)
