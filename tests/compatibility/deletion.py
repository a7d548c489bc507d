# SPDX-License-Identifier: Apache-2.0
"""A deletion record that a killed server left unfinished in a keyspace: how record.py makes it, and how the tests check it."""

import stores
from features import ask
from scenario import PASSWORD, connect_jmap, message
from support.account import Account
from support.imap import Client
from support.metrics import metrics_of
from support.process import until

USER = "deleter@example.org"
KEPT = message("kept")
COUNT = 64  # a smaller deletion gets no record
VAULT = {"vault": {"days": 30}}


def is_possible(server):
    return server.config.get("cassandra", {}).get("profile") in ("deferred", "lwt-free")


def stall(server):
    """From its next start, SERVER waits for more than a minute before it finishes the deletion."""
    server.config["cassandra"] = server.config["cassandra"] | {"deletions_per_second": 1}
    server.write_config()


def add_account(server):
    server.user_add(USER, PASSWORD)
    Account(server, USER, PASSWORD).deliver(KEPT)


def backlog(server):
    return metrics_of(server).get("posthouse_deletion_backlog_messages")


def record(server):
    """Starts SERVER, deletes mail, and kills it before it has made the vault copies. Returns the ids of the deleted messages."""
    server.config = stores.merged(server.config, VAULT)
    stall(server)
    account = Account(server.start(), USER, PASSWORD)
    account.deliver(*(b"Subject: deleted\r\n\r\n%d\r\n" % number for number in range(COUNT)))
    deleted = account.uidl()[1:]
    with account.pop3() as pop3:
        for number in range(COUNT):
            pop3.dele(number + 2)
    assert backlog(server) == COUNT
    server.kill9()
    return deleted


def count_primary_rows(server, session):
    """Counts the rows of the INBOX in imapUidTable, which a deletion removes last."""
    inbox = next(row["id"] for row in ask(server, "mailbox", "list", USER) if row["name"] == "INBOX")
    rows = session.execute(f"SELECT mailboxId FROM {server.config['cassandra']['keyspace']}.imapuidtable")
    return sum(str(row.mailboxid) == inbox for row in rows)


def assert_hidden(server, deleted):
    Account(server, USER, PASSWORD).assert_holds(KEPT)
    with connect_jmap(server, USER) as jmap:
        [kept] = jmap.call("Email/query")["ids"]
        # This reads the primary rows, which only the record hides.
        found = jmap.call("Email/get", ids=[kept, *deleted], properties=["subject"])
    assert [email["subject"] for email in found["list"]] == ["kept"]
    assert kept == Account(server, USER, PASSWORD).uidl()[0]  # so a UIDL is the id of an Email
    if stores.has_imap(server):
        with Client(server.address("imap"), USER, PASSWORD) as imap:
            imap.select(b"INBOX")
            assert len(imap.mailbox.uids()) == 1


def await_end(server):
    until(lambda: metrics_of(server).get("posthouse_deletion_finished_messages_total") == COUNT, 180)


def assert_in_vault(server, deleted):
    assert sorted(row["id"] for row in ask(server, "deleted", "list", USER)) == sorted(deleted)


def check(server, session, deleted):
    """SERVER has just started, after stall(). The record hides its messages, and the next start finishes it."""
    until(lambda: backlog(server) == COUNT)
    assert_hidden(server, deleted)
    assert count_primary_rows(server, session) == COUNT + 1
    server.kill9()  # a server that stops works on its backlog

    del server.config["cassandra"]["deletions_per_second"]
    server.config = stores.merged(server.config, VAULT)
    server.write_config()
    server.start()
    await_end(server)
    assert count_primary_rows(server, session) == 1
    assert_in_vault(server, deleted)
    assert_hidden(server, deleted)
    del server.config["vault"]  # the later checks expect the recorded settings, from the next start on
    server.write_config()
