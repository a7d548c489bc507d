# SPDX-License-Identifier: Apache-2.0
"""Bulk work on SQLite is cut into steps, so that a delivery does not wait long for the writer or the disk."""

import base64
import contextlib
import imaplib
import json
import random
import re
import sqlite3

from support.account import Account
from support.jmap_index import import_old_mail
from support.posthouse import Server
from support.process import program

MIB = 1 << 20


def test_only_a_copy_of_more_than_1000_messages_takes_several_transactions():
    with Server() as server:
        account = Account(server, "alice@example.org", "correct-horse-battery")
        server.domain_add("example.org")
        server.user_add(account.user, account.password)
        import_old_mail(account, 1001)

        def transactions():
            """Each one confirms that the target mailbox exists."""
            return json.loads(server.cli("--json", "status").stdout)["statements"].get("MAILBOX_PATH_KEEP", {}).get("count", 0)

        with imaplib.IMAP4(*server.address("imap")) as imap:
            imap.login(account.user, account.password)
            imap.select("INBOX")
            for count, expected in ((1000, 1), (1001, 5)):
                imap.create(f"Target{count}")
                before = transactions()
                assert imap.copy(f"1:{count}", f"Target{count}")[0] == "OK"
                assert transactions() - before == expected
                assert f"MESSAGES {count}".encode() in imap.status(f"Target{count}", "(MESSAGES)")[1][0]


def test_a_backup_syncs_its_files_as_they_grow():
    with contextlib.closing(Server()) as server:
        account = Account(server, "alice@example.org", "correct-horse-battery")
        server.domain_add("example.org")
        server.user_add(account.user, account.password)
        mbox = server.directory / "large.mbox"
        mbox.write_bytes(b"From a@example.net Thu Jan  1 00:00:00 2015\n\n" + base64.encodebytes(random.Random(1).randbytes(9 * MIB)))
        server.cli("import", account.user, mbox)
        with contextlib.closing(sqlite3.connect(server.data_dir / "posthouse.db")) as database:
            database.executescript(f"CREATE TABLE filler AS SELECT randomblob({9 * MIB}); DROP TABLE filler")
        trace = server.directory / "trace"
        server.prefix = [program("strace"), "-f", "-y", "-e", "trace=fsync,fdatasync", "-o", trace]
        server.cli("backup", server.directory / "backup")
        for name in (r"posthouse\.db", r"\d+\.seg"):
            assert len(re.findall(rf"sync\(\d+<\S*/generations/new/{name}>", trace.read_text())) >= 4, name
