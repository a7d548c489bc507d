# SPDX-License-Identifier: Apache-2.0
"""The change log, stored counts and email index follow changes that bypass the usual path of a message."""

import contextlib
import json
import time

import pytest
from one_node import DOMAIN
from test_email_index import new_user, server_of

from support.imap import Client
from support.jmap import Jmap, Refused
from support.jmap_index import import_old_mail, inbox_of
from support.release import status

pytestmark = pytest.mark.founding


@pytest.fixture(scope="module")
def server(kept_keyspaces):
    """Without the vault, which keeps a message that it cannot copy from being deleted."""
    with kept_keyspaces.maker() as make, server_of(make(profile="deferred")) as running:
        running.domain_add(DOMAIN)
        yield running


def delete_rows(session, server, table, column, keys, where):
    """Deletes the rows that match WHERE, at the timestamp of their COLUMN, which may be in the future."""
    table = f"{server.config['cassandra']['keyspace']}.{table}"
    rows = list(session.execute(f"SELECT writetime({column}), {', '.join(keys)} FROM {table} WHERE {where} ALLOW FILTERING"))
    assert rows
    for row in rows:
        session.execute(f"DELETE FROM {table} USING TIMESTAMP %s WHERE {' AND '.join(f'{key} = %s' for key in keys)}", list(row))


def delete_primary_row(session, server, message):
    delete_rows(session, server, "imapuidtable", "internalDate", ["messageId", "mailboxId", "uid"], f"messageId = {message}")


def delete_index_entry(session, server, mailbox, message):
    delete_rows(session, server, "emailbydate", "threadId", ["mailboxId", "receivedAt", "messageId"],
                f"mailboxId = {mailbox} AND messageId = {message}")


def total_of(jmap, mailbox):
    return jmap.call("Mailbox/get", ids=[mailbox])["list"][0]["totalEmails"]


def first_page(jmap):
    return jmap.call("Email/query", limit=10)["ids"]


@contextlib.contextmanager
def three_messages(server):
    with new_user(server) as (account, jmap):
        import_old_mail(account, 3)
        inbox, ids = inbox_of(jmap), first_page(jmap)
        assert len(ids) == total_of(jmap, inbox) == 3
        yield account, jmap, inbox, ids


def test_deleting_a_message_whose_primary_row_has_not_arrived_is_logged(server, session):
    with three_messages(server) as (account, jmap, inbox, ids):
        state = jmap.call("Email/get", ids=[])["state"]
        with account.pop3() as client:
            delete_primary_row(session, server, ids[0])
            for number in (1, 2, 3):
                client.dele(number)
        assert total_of(jmap, inbox) == 0
        assert sorted(jmap.call("Email/changes", sinceState=state)["destroyed"]) == sorted(ids)


def test_the_repair_of_a_maildrop_row_also_repairs_the_email_index(server, session):
    """Two concurrent moves in opposite directions can remove both, while the message stays."""
    with three_messages(server) as (_, jmap, inbox, ids):
        delete_index_entry(session, server, inbox, ids[0])
        delete_rows(session, server, "pop3metadata", "size", ["mailboxId", "messageId"], f"mailboxId = {inbox} AND messageId = {ids[0]}")
        assert first_page(jmap) == ids[1:]
        server.cli("fix-pop3-inconsistencies", "--wait", "1", timeout=300)
        assert first_page(jmap) == ids


def test_check_repair_corrects_stored_counts_and_quota_usage(server, session):
    def usage():
        return json.loads(server.cli("--json", "quota", "show", account.user).stdout)[0]["messages"]

    with three_messages(server) as (account, jmap, inbox, ids):
        # A deletion that the change log has missed.
        where = f"mailboxId = {inbox} AND messageId = {ids[0]}"
        delete_primary_row(session, server, ids[0])
        delete_rows(session, server, "messageidtable", "messageId", ["mailboxId", "uid"], where)
        delete_rows(session, server, "pop3metadata", "size", ["mailboxId", "messageId"], where)
        assert (total_of(jmap, inbox), usage()) == (3, 3)
        server.cli("check", "--repair", "--wait", "1", timeout=300)
        assert (total_of(jmap, inbox), usage()) == (2, 2)


def test_a_mailbox_that_a_restore_has_lost_gets_a_higher_uid_validity(server, session):
    def create():
        with Client(server.address("imap"), account.user, account.password) as client:
            client.command(b"CREATE Lost")
            return status(client, b"Lost")[0]

    with three_messages(server) as (account, *_):
        values = [create()]
    keyspace = server.config["cassandra"]["keyspace"]
    where = f"WHERE namespace = '#private' AND user = '{account.user}' AND mailboxName = 'Lost'"
    for _ in range(2):
        server.stop()
        lost = session.execute(f"SELECT mailboxId FROM {keyspace}.mailboxPathV3 {where}").one()[0]
        session.execute(f"DELETE FROM {keyspace}.mailboxPathV3 {where}")
        session.execute(f"DELETE FROM {keyspace}.mailbox WHERE id = {lost}")
        server.cli("schema", "restored", timeout=300)
        server.start()
        values.append(create())
        time.sleep(1)
    assert values[0] < values[1] < values[2]


def test_schema_restored_invalidates_states_counts_and_the_email_index(server, session):
    keyspace = server.config["cassandra"]["keyspace"]
    with three_messages(server) as (account, jmap, inbox, ids):
        state = jmap.call("Email/get", ids=[])["state"]
    server.stop()
    # Snapshots of different moments: one message is gone without a log entry, and another has no index entry.
    delete_primary_row(session, server, ids[0])
    delete_rows(session, server, "messageidtable", "messageId", ["mailboxId", "uid"], f"mailboxId = {inbox} AND messageId = {ids[0]}")
    delete_rows(session, server, "pop3metadata", "size", ["mailboxId", "messageId"], f"mailboxId = {inbox} AND messageId = {ids[0]}")
    delete_index_entry(session, server, inbox, ids[1])
    session.execute(f"INSERT INTO {keyspace}.emailindexstate (mailboxId, complete) VALUES ({inbox}, true)")
    server.cli("schema", "restored", timeout=300)
    server.start()
    with Jmap(server.address("jmap", "none"), account.user, account.password) as jmap:
        assert total_of(jmap, inbox) == 2
        assert first_page(jmap) == ids[1:]
        with pytest.raises(Refused, match="cannotCalculateChanges"):
            jmap.call("Email/changes", sinceState=state)
