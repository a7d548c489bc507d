# SPDX-License-Identifier: Apache-2.0
"""Repairs win over the tombstones of a plain CQL DELETE, and count only what they read back."""

import json
import time

import pytest
from one_node import DOMAIN

from support.account import Account
from support.old_rows import FOUR
from support.posthouse import Server

MAIL = b"Content-Type: text/html\r\n\r\nbody\r\n"
COLUMNS = ", ".join(FOUR)
TABLES = ("imapUidTable", "messageIdTable")


class Inbox:
    """A new keyspace with one message."""

    def __init__(self, server, session):
        self.server, self.session = server, session
        owner = Account(server, f"alice@{DOMAIN}", "correct-horse-battery")
        server.domain_add(DOMAIN)
        server.user_add(owner.user, owner.password)
        owner.deliver(MAIL)
        [row] = self.cql("SELECT messageId, mailboxId, uid FROM @imapUidTable")
        message, mailbox, uid = f"messageId = {row.messageid}", f"mailboxId = {row.mailboxid}", f"uid = {row.uid}"
        self.where = {
            "imapUidTable": f"WHERE {message} AND {mailbox} AND {uid}",
            "messageIdTable": f"WHERE {mailbox} AND {uid}",
            "pop3metadata": f"WHERE {mailbox} AND {message}",
            "messageV3": f"WHERE {message}",
        }

    def cql(self, statement):
        return list(self.session.execute(statement.replace("@", self.server.config["cassandra"]["keyspace"] + ".")))

    def delete(self, columns, table, *, in_the_future=False):
        using = f"USING TIMESTAMP {int((time.time() + 86400) * 1e6)}" if in_the_future else ""
        self.cql(f"DELETE {columns} FROM @{table} {using} {self.where[table]}")

    def values(self):
        return [self.cql(f"SELECT {COLUMNS} FROM @{table} {self.where[table]}") for table in TABLES]

    def denormalize(self):
        task = self.server.cli("task", "submit", "denormalize-metadata", "--rate", "0").stdout.decode().strip()
        result = self.server.cli("--json", "task", "await", task, check=False, timeout=120)
        counts = json.loads(result.stdout)["additionalInformation"]["result"]
        return counts["found"], counts["repaired"], counts["unreadable"]

    def check(self, *options):
        result = self.server.cli("--json", "check", "--rate", "0", "--wait", "1", *options, check=False, timeout=280)
        found = [(one["kind"], one["state"]) for one in json.loads(result.stdout)]
        assert result.returncode == (65 if any(state == "found" for _, state in found) else 0), result.stderr
        return found


@pytest.fixture
def make_inbox(kept_keyspaces, session):
    servers = []
    with kept_keyspaces.maker() as make_keyspace:

        def make(**variant):
            servers.append(Server(make_keyspace(profile="lwt", **variant)))
            servers[-1].start()
            return Inbox(servers[-1], session)

        yield make
        for server in servers:
            server.close()


def test_denormalize_restores_deleted_columns_from_message_rows(make_inbox):
    inbox = make_inbox(shared_with_james=True)
    before = inbox.values()
    for table in TABLES:
        inbox.delete(COLUMNS, table)
    assert inbox.denormalize() == (2, 2, 0)
    assert inbox.values() == before
    inbox.delete(COLUMNS, "messageIdTable", in_the_future=True)
    assert inbox.denormalize() == (1, 0, 0)


def test_denormalize_restores_each_table_from_the_other(make_inbox):
    inbox = make_inbox()
    before = inbox.values()
    for table in TABLES:
        inbox.delete(COLUMNS, table)
        assert inbox.denormalize() == (1, 1, 0)
        assert inbox.values() == before
    for table in TABLES:
        inbox.delete(COLUMNS, table)
    assert inbox.denormalize() == (1, 0, 1)


def test_check_counts_only_repairs_that_are_visible(make_inbox):
    inbox = make_inbox(shared_with_james=True)
    inbox.delete("mediaType, subType", "messageV3")
    assert inbox.check() == [("mime-properties", "found")]
    assert inbox.check("--repair") == [("mime-properties", "repaired")]
    assert [tuple(row) for row in inbox.cql("SELECT mediaType, subType, textualLineCount FROM @messageV3")] == [("text", "html", 1)]

    inbox.delete("mediaType", "messageV3", in_the_future=True)
    inbox.delete("", "pop3metadata", in_the_future=True)
    assert {("maildrop-missing", "found"), ("mime-properties", "found")} <= set(inbox.check("--repair"))

    inbox = make_inbox(shared_with_james=True)  # tombstones in both listings would be an interrupted deletion
    inbox.delete("", "messageIdTable", in_the_future=True)
    assert ("listing-missing", "found") in inbox.check("--repair")
