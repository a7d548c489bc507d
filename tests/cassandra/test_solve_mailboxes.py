# SPDX-License-Identifier: Apache-2.0
"""`posthouse solve-mailbox-inconsistencies`: names and mailboxes are set at variance from outside, while the server runs."""

import json
import uuid

import pytest
from one_node import DOMAIN

from support.posthouse import Server

MAIL = b"Subject: one\r\n\r\nbody\r\n"


@pytest.fixture(scope="module", params=["lwt-free", "lwt"])
def server(request, make_keyspace):
    settings = make_keyspace(profile=request.param)
    with Server(settings) as one:
        one.keyspace = settings["cassandra"]["keyspace"]
        one.domain_add(DOMAIN)
        yield one


def solve(server, *options, status=0):
    result = server.cli("--json", "solve-mailbox-inconsistencies", "--rate", "0", "--wait", "1", *options, check=False, timeout=120)
    assert result.returncode == status, result.stderr
    return {(item["kind"], item["state"], item["name"]) for item in json.loads(result.stdout)}


def names_of(server, user):
    return {item["name"]: item["messages"] for item in json.loads(server.cli("--json", "mailbox", "list", user).stdout)}


def test_what_is_wrong_is_found_and_mended(server, session, tmp_path):
    user = f"{uuid.uuid4().hex[:8]}@{DOMAIN}"
    server.user_add(user, "correct-horse-battery")
    for name in ("Unknown", "Misnamed", "Now", "Lost", "Taken", "Gone"):
        server.cli("mailbox", "create", user, name)
    (tmp_path / "one.eml").write_bytes(MAIL)
    for name in ("Lost", "Taken"):
        server.cli("import", user, tmp_path, "--format", "eml", "--mailbox", name)
    ids = {item["name"]: uuid.UUID(item["id"]) for item in json.loads(server.cli("--json", "mailbox", "list", user).stdout)}

    paths = f"{server.keyspace}.mailboxPathV3"
    path = "namespace = '#private' AND user = %s AND mailboxName = %s"
    insert = f"INSERT INTO {paths} (namespace, user, mailboxName, mailboxId, uidvalidity) VALUES ('#private', %s, %s, %s, 1)"
    session.execute(f"DELETE FROM {server.keyspace}.mailbox WHERE id = %s", [ids["Unknown"]])
    session.execute(f"UPDATE {server.keyspace}.mailbox SET name = 'Else' WHERE id = %s", [ids["Misnamed"]])
    session.execute(insert, [user, "Before", ids["Now"]])
    for name in ("Lost", "Gone", "Taken"):
        session.execute(f"DELETE FROM {paths} WHERE {path}", [user, name])
    # The catalog is lost too.
    for row in list(session.execute(f"SELECT mailboxId, key FROM {server.keyspace}.annotation")):
        if row.key.startswith("&"):
            session.execute(f"DELETE FROM {server.keyspace}.annotation WHERE mailboxId = %s AND key = %s", list(row))
    other = uuid.uuid1()
    session.execute(insert, [user, "Taken", other])
    session.execute(
        f"INSERT INTO {server.keyspace}.mailbox (id, mailboxbase, name, uidvalidity) "
        "VALUES (%s, {namespace: '#private', user: %s}, 'Taken', 1)", [other, user])

    wrong = {("mailbox-unknown", "Unknown"), ("mailbox-misnamed", "Misnamed"), ("mailbox-two-names", "Before"),
             ("mailbox-nameless", "Lost"), ("mailbox-nameless", "Taken"), ("mailbox-ghost", "Gone")}  # fmt: skip
    assert solve(server, "--dry-run", status=65) == {(kind, "found", name) for kind, name in wrong}
    assert solve(server) == {(kind, "repaired", name) for kind, name in wrong}
    assert solve(server) == set()
    again = f"Taken-{str(ids['Taken'])[:8]}"
    assert names_of(server, user) == {"INBOX": 0, "Unknown": 0, "Else": 0, "Now": 0, "Lost": 1, "Taken": 0, again: 1}


def test_the_embedded_store_says_that_it_does_not_need_it():
    with Server() as one:
        result = one.cli("solve-mailbox-inconsistencies", check=False)
    assert result.returncode == 65
    assert b"posthouse check --repair" in result.stderr
