# SPDX-License-Identifier: Apache-2.0
"""James and Posthouse edit and run the same Sieve scripts."""

import smtplib

import pytest
from shared_keyspace import beside, new_user

from support.imap import Client
from support.james import connect_imap
from support.jmap import CORE, Jmap
from support.managesieve import ManageSieve, check_life_cycle, literal, logged_in, serve_managesieve
from support.process import until

MESSAGE = b"From: ann@example.net\r\nSubject: filtered\r\n\r\nbody\r\n"
SCRIPT = b'require "fileinto";\r\nfileinto "Filed";'


@pytest.fixture(scope="module")
def posthouse(james):
    server = beside(james)
    server.config["listeners"].append({"protocol": "jmap", "address": "127.0.0.1:0", "tls": "none"})
    with serve_managesieve(server):
        yield server


def on_james(james, user):
    client = ManageSieve(james.address("managesieve"))
    assert client.authenticate(user.name, user.password).startswith(b"OK")
    return client


def filed(james, user):
    with connect_imap(james) as client:
        client.login(user.name, user.password)
        return client.select("Filed", readonly=True) == ("OK", [b"1"])


def create_folder(james, user):
    with Client(james.address("imap"), user.name, user.password) as client:
        client.command(b"CREATE Filed")


def rows(james, session, table, user):
    return list(session.execute(f"SELECT * FROM {james.keyspace}.{table} WHERE user_name = %s", [user.name]))


def test_james_lists_and_runs_what_posthouse_stores(james, posthouse, user, session):
    create_folder(james, user)
    with logged_in(user.on_posthouse) as client:
        check_life_cycle(client)
        client.put(b"first", SCRIPT, activate=True)
        client.ok(b'RENAMESCRIPT "first" "main"')
    with on_james(james, user) as client:
        assert client.list() == [b'"main" ACTIVE', b'"work"']
        assert b'fileinto "Filed";' in b"".join(client.ok(b'GETSCRIPT "main"'))  # James accepts only quoted names
    size = sum(row.size for row in rows(james, session, "sieve", user))
    until(lambda: [row.space_used for row in rows(james, session, "sieve_space", user)] == [size])
    with smtplib.SMTP(*james.address("smtp"), local_hostname="client.example.net", timeout=120) as smtp:  # James's LMTP runs no mailets
        smtp.sendmail("ann@example.net", [user.name], MESSAGE)
    until(lambda: filed(james, user))

    posthouse.user_remove(user.name)
    assert rows(james, session, "sieve", user) == rows(james, session, "sieve_active", user) == []


def test_posthouse_lists_and_runs_what_james_stores(james, user):
    create_folder(james, user)
    with on_james(james, user) as client:
        client.ok(b'PUTSCRIPT "main"', literal(SCRIPT))
        client.ok(b'PUTSCRIPT "spare"', literal(b"keep;"))
        client.ok(b'SETACTIVE "main"')
    with logged_in(user.on_posthouse) as client:
        assert client.list() == [b'"main" ACTIVE', b'"spare"']
        assert client.get(b"main").strip() == SCRIPT
        client.ok(b'DELETESCRIPT "spare"')
    user.on_posthouse.deliver(MESSAGE)
    assert filed(james, user)


def test_the_sieve_quota_of_james_applies(james, posthouse, session):
    user = new_user(james, posthouse)
    session.execute(f"INSERT INTO {james.keyspace}.sieve_quota (user_name, quota) VALUES (%s, 8)", [user.name])
    with logged_in(user.on_posthouse) as client:
        client.put(b"a", b"keep;")
        client.put(b"a", b"discard;")
        assert client.ask(b'PUTSCRIPT "b" "keep;"').startswith(b"NO (QUOTA) ")


def test_ids_survive_renaming_and_stay_unique(james, posthouse, user):
    def ids():
        with Jmap(posthouse.address("jmap", "none"), user.name, user.password) as jmap:
            calls = [["SieveScript/get", {"accountId": jmap.account}, "0"]]
            [[_, answer, _]] = jmap.request(calls, using=[CORE, "urn:ietf:params:jmap:sieve"])["methodResponses"]
        return {script["name"]: script["id"] for script in answer["list"]}

    with on_james(james, user) as theirs, logged_in(user.on_posthouse) as ours:
        theirs.ok(b'PUTSCRIPT "a"', literal(b"keep;"))
        first = ids()["a"]
        ours.ok(b'RENAMESCRIPT "a" "b"')
        ours.put(b"b", b"stop;")
        theirs.ok(b'PUTSCRIPT "a"', literal(b"keep;"))
    assert ids()["b"] == first != ids()["a"]
