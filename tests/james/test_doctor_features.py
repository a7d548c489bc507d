# SPDX-License-Identifier: Apache-2.0
"""`doctor` reports the features in use in a James keyspace, and only reads."""

import base64
import contextlib
import re
import socket
import uuid

import pytest
from james_doctor import james_findings, statements_of_doctor
from shared_keyspace import DATACENTER, new_user, settings_for

from support.imap import Client
from support.posthouse import Server


@contextlib.contextmanager
def configured(james, **cassandra):
    """A configuration for the keyspace. No server runs, and the schema is not upgraded."""
    server = Server(settings_for(james, cassandra))
    try:
        yield server
    finally:
        server.remove()


def counts(findings):
    """{subject: number} of the findings that read "SUBJECT: NUMBER (EXAMPLES)"."""
    found = (re.match(r"(.*?): (\d+)", finding["what"]) for finding in findings)
    return {match[1]: int(match[2]) for match in found if match}


def activate_sieve_script(james, user):
    credentials = base64.b64encode(f"\0{user.name}\0{user.password}".encode())
    with socket.create_connection(james.address("managesieve"), timeout=120) as connection, connection.makefile("rb") as replies:
        for command in b"", b'AUTHENTICATE "PLAIN" "%s"\r\n' % credentials, b'PUTSCRIPT "a" {5+}\r\nkeep;\r\n', b'SETACTIVE "a"\r\n':
            connection.sendall(command)
            status = next(line for line in replies if line.startswith((b"OK", b"NO", b"BYE")))
            assert status.startswith(b"OK"), (command, status)


def test_features_that_users_enable_on_james_are_reported(james, posthouse, user):
    other = new_user(james, posthouse)
    activate_sieve_script(james, user)
    james.admin("PUT", f"/users/{user.name}/authorizedUsers/{other.name}")
    with Client(james.address("imap"), user.name, user.password) as client:
        client.command(b"SETACL INBOX %s lr" % other.name.encode())
        client.command(b'SETMETADATA INBOX (/private/comment "mine")')
    findings = james_findings(posthouse)
    assert set(counts(findings)) >= {
        "users with an active Sieve script", "users who have delegated their account",
        "users with rights on another user's mailbox", "private annotations on shared mailboxes",
    }  # fmt: skip
    assert all(finding["why"] and finding["do"] for finding in findings if counts([finding]))
    assert not any("cannot read" in finding["what"] or "schema version" in finding["what"] for finding in findings), findings


def test_doctor_only_reads(james, posthouse, node, session):
    with configured(james) as server:
        statements = statements_of_doctor(server, node, session)
    assert any("sieve_active" in text for text in statements)
    assert [text for text in statements if not text.upper().startswith("SELECT ")] == []


# Tables of modules that the James of these tests lacks, with the key columns that James's source gives them.
OTHER_TABLES = [
    "schemaversion (key timeuuid, value int, PRIMARY KEY (key, value))",
    "eventstore (aggregateid text, eventid int, PRIMARY KEY (aggregateid, eventid))",
    "filters_projection (aggregate_id text PRIMARY KEY, rules text)",
    "droplist (owner_scope text, owner text, denied_entity text, PRIMARY KEY ((owner_scope, owner, denied_entity)))",
    "custom_identity (user text, id uuid, PRIMARY KEY (user, id))",
    "push_subscription (user text, device_client_id text, PRIMARY KEY (user, device_client_id))",
    "email_change (account_id text, state timeuuid, PRIMARY KEY (account_id, state))",
    "mailrepositorykeys (name text, mailkey text, PRIMARY KEY (name, mailkey))",
    "userperbucket (bucketname text, user text, PRIMARY KEY (bucketname, user))",
    "event_dead_letters (group text, insertionid uuid, PRIMARY KEY (group, insertionid))",
    "mailboxpathv3 (namespace text, user text, mailboxname text, PRIMARY KEY ((namespace, user), mailboxname))",
    "messagecounter (mailboxid timeuuid PRIMARY KEY)",
]
OTHER_ROWS = [
    "schemaversion (key, value) VALUES (now(), 9)",
    "eventstore (aggregateid, eventid) VALUES ('FilteringRule/ann@example.org', 0)",
    "eventstore (aggregateid, eventid) VALUES ('FilteringRule/ann@example.org', 1)",
    "eventstore (aggregateid, eventid) VALUES ('FilteringRule/bob@example.org', 0)",
    "filters_projection (aggregate_id, rules) VALUES ('FilteringRule/bob@example.org', '[]')",
    "eventstore (aggregateid, eventid) VALUES ('DLPRule/example.org', 0)",
    "droplist (owner_scope, owner, denied_entity) VALUES ('GLOBAL', '', 'example.net')",
    "push_subscription (user, device_client_id) VALUES ('ann@example.org', 'phone')",
    "email_change (account_id, state) VALUES ('ann@example.org', now())",
    "mailrepositorykeys (name, mailkey) VALUES ('cassandra://var/mail/error', 'one')",
    "userperbucket (bucketname, user) VALUES ('deleted-messages-2026-01-01', 'ann@example.org')",
    "event_dead_letters (group, insertionid) VALUES ('listener', uuid())",
    "mailboxpathv3 (namespace, user, mailboxname) VALUES ('#private', 'ann@example.org', 'INBOX')",
    "messagecounter (mailboxid) VALUES (now())",
]
IDENTITIES = 600  # more than one page


@pytest.mark.long
def test_tables_of_other_james_modules_are_reported(james, session):
    keyspace = f"modules_{uuid.uuid4().hex[:8]}"
    replication = f"{{'class': 'NetworkTopologyStrategy', '{DATACENTER}': 1}}"
    session.execute(f"CREATE KEYSPACE {keyspace} WITH replication = {replication}", timeout=120)
    for table in OTHER_TABLES:
        session.execute(f"CREATE TABLE {keyspace}.{table}", timeout=120)
    with configured(james, keyspace=keyspace, profile="lwt-free") as server:
        assert counts(james_findings(server)) == {}
        identities = [f"custom_identity (user, id) VALUES ('u{number}@example.org', uuid())" for number in range(IDENTITIES)]
        for row in OTHER_ROWS + identities:
            session.execute(f"INSERT INTO {keyspace}.{row}", timeout=120)
        findings = james_findings(server)
        assert counts(findings) == {
            "users who have set JMAP filter rules": 1, "domains for which DLP rules have been set": 1, "drop list entries": 1,
            "users with their own JMAP identities": IDENTITIES, "users with JMAP push subscriptions": 1,
            "mail repositories that hold mail": 1, "buckets in James's deleted messages vault": 1, "events in James's dead letters": 1,
        }  # fmt: skip
        states = {finding["what"]: finding["state"] for finding in findings}
        assert states.items() >= {
            "users who have set JMAP filter rules: 1 (ann@example.org)": "note",
            "James keeps a change log for JMAP clients": "note",
            "James's schema version is 9; Posthouse needs 12 or later": "wrong",
            "the keyspace has mailboxes, but the table `user` is empty": "wrong",
            "James assigns IMAP UIDs in this keyspace, but cassandra.profile is not lwt": "wrong",
        }.items()

        session.execute(f"INSERT INTO {keyspace}.schemaversion (key, value) VALUES (now(), 15)", timeout=120)
        states = {finding["what"]: finding["state"] for finding in james_findings(server, "--set", "cassandra.shared_with_james=false")}
        assert states["James's schema version is 15"] == "note"
        assert states[f"keyspace {keyspace} belongs to Apache James, but cassandra.shared_with_james is false"] == "wrong"
