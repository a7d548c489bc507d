# SPDX-License-Identifier: Apache-2.0
"""The account index leads to every user, mapping and token, however they were written, and is not used before it does."""

import contextlib
import json
import sqlite3

import pytest
from one_node import DATACENTER, on_cassandra

from support import customers, hosting, preload
from support.cql_relay import CqlRelay, unknown_error
from support.customers import ANN, BOB, OTHER
from support.posthouse import Server
from support.site import DOMAIN, PASSWORD, Site
from support.store_migration import migrate, store

CY = f"cy@{DOMAIN}"


@pytest.fixture
def stack():
    with contextlib.ExitStack() as one:
        yield one


@pytest.fixture
def make_keyspace(stack, kept_keyspaces):
    return stack.enter_context(kept_keyspaces.maker())


def keyspace_of(server):
    return server.config["cassandra"]["keyspace"]


def users_of(server, domain=DOMAIN):
    return sorted(one["user"] for one in json.loads(server.cli("--json", "user", "list", domain).stdout))


def entries(session, server):
    return set(session.execute(f"SELECT * FROM {keyspace_of(server)}.accountindex"))


def truncate(session, server):
    session.execute(f"TRUNCATE {keyspace_of(server)}.accountindex", timeout=60)


def assert_is_exact(session, server):
    """Compares the index with one that is filled from the tables."""
    written = entries(session, server)
    assert {entry.kind for entry in written} == {"complete", "user", "source", "target", "token name", "token owner"}
    truncate(session, server)
    server.cli("schema", "upgrade", timeout=300)
    assert written == entries(session, server)


def test_commands_keep_the_index_exact(stack, make_keyspace, session, tmp_path):
    site = Site(stack, make_keyspace(profile="deferred"))
    customers.furnish(site, DOMAIN)
    site.server.domain_add(OTHER)
    (tmp_path / "users").write_text(f"eve@{OTHER}:{{PLAIN}}{PASSWORD}\n")
    site.run("user", "import", tmp_path / "users")
    site.server.alias_add(f"@{OTHER}", f"@{DOMAIN}")
    for name, domains in (("one", OTHER), ("both", f"{DOMAIN},{OTHER}")):
        site.run("token", "create", name, "--scope", "accounts", "--domain", domains)
    assert_is_exact(session, site.server)

    site.run("user", "rename", ANN, CY, "--no-alias")
    assert (f"pay@{DOMAIN}", f"cy+pay@{DOMAIN}") in [(one["address"], one["target"]) for one in site.json("alias", "list")]
    site.run("user", "remove", BOB)
    site.run("domain", "remove", OTHER, "--with-users", "--yes")
    assert sorted(one["name"] for one in site.json("token", "list")) == ["both", f"{customers.marker(ANN)}-token"]
    assert not [entry for entry in entries(session, site.server) if any(name in str(entry) for name in (BOB, OTHER))]
    assert_is_exact(session, site.server)
    site.run("user", "remove", CY)
    assert not [entry for entry in entries(session, site.server) if ANN in str(entry) or CY in str(entry)]


def test_a_domains_removal_names_the_mappings_of_other_domains(stack, make_keyspace):
    hosting.check_a_removal_names_the_mappings_of_other_domains(Site(stack, make_keyspace(profile="deferred")))


def test_a_migration_writes_the_index(stack, make_keyspace, session):
    source, target = store(stack), store(stack, make_keyspace(profile="deferred"))
    source.start().domain_add(DOMAIN)
    for user in (ANN, BOB):
        source.user_add(user, PASSWORD)
        source.alias_add(f"to-{user}", user)
        source.cli("token", "create", user, "--user", user)
    migrate(source, target)
    source.user_remove(BOB)
    source.stop()
    migrate(source, target)
    assert users_of(target) == [ANN]
    assert_is_exact(session, target)


@pytest.mark.parametrize("profile", ["lwt-free", pytest.param("lwt", marks=pytest.mark.founding)])
def test_an_interrupted_write_hides_no_user(stack, make_keyspace, node, session, profile):
    keyspace = make_keyspace(profile=profile)["cassandra"]["keyspace"]
    relay = stack.enter_context(contextlib.closing(CqlRelay(node, session, DATACENTER)))
    server = stack.enter_context(contextlib.closing(Server(on_cassandra(relay, keyspace, profile=profile))))
    server.domain_add(DOMAIN)

    def run_failing(statement, *words, after=0):
        with relay.failing(statement, unknown_error(), after):
            server.cli(*words, stdin=PASSWORD.encode() + b"\n", check=False)
            assert relay.attempts > after
        return users_of(server), sorted(row.name for row in session.execute(f"SELECT name FROM {keyspace}.user"))

    add, remove = ("user", "add", ANN, "--password-stdin"), ("user", "remove", ANN)
    assert run_failing(r"INSERT INTO \w+\.accountindex", *add) == ([], [])
    assert run_failing(r"INSERT INTO \w+\.user ", *add) == ([], [])
    truncate(session, server)
    server.cli("schema", "upgrade", timeout=300)
    assert run_failing(r"INSERT INTO \w+\.accountindex", *add, after=1) == ([ANN], [ANN])
    assert b"still has users" in server.cli("domain", "remove", DOMAIN, check=False).stderr
    assert run_failing(r"DELETE FROM \w+\.user ", *remove) == ([], [ANN])  # the id has ended
    assert run_failing(r"DELETE FROM \w+\.accountindex", *remove) == ([], [])
    server.cli("domain", "remove", DOMAIN)


def test_a_removal_hides_no_user_who_is_added_after_it(stack, make_keyspace):
    """The remover's clock is ahead."""
    settings = make_keyspace()
    adder, remover = (stack.enter_context(contextlib.closing(Server(settings))) for _ in range(2))
    remover.prefix = preload.prefix(preload.CLOCK_OFFSET, remover.directory, CLOCK_OFFSET_SECONDS=20)
    adder.domain_add(DOMAIN)
    adder.user_add(ANN, PASSWORD)
    remover.user_remove(ANN)
    adder.user_add(ANN, PASSWORD)
    assert users_of(adder) == [ANN]


def test_entries_without_a_user_do_not_end_a_list(stack, make_keyspace, session):
    server = stack.enter_context(contextlib.closing(Server(make_keyspace())))
    server.domain_add(DOMAIN)
    users = [f"user{number:03}@{DOMAIN}" for number in range(600)]
    for user in users:
        session.execute(f"INSERT INTO {keyspace_of(server)}.user (name) VALUES (%s)", [user])
    server.cli("schema", "restored", "--force", timeout=300)
    for user in users[:300]:
        session.execute(f"DELETE FROM {keyspace_of(server)}.user WHERE name = %s", [user])
    assert users_of(server) == users[300:]


def test_the_index_is_used_only_when_it_is_filled(stack, make_keyspace, session):
    settings = make_keyspace()
    keyspace = settings["cassandra"]["keyspace"]
    session.execute(f"TRUNCATE {keyspace}.accountindex", timeout=60)
    server = stack.enter_context(Server(settings))
    server.domain_add(DOMAIN)
    for user in (ANN, f"gone@{DOMAIN}"):
        server.user_add(user, PASSWORD)
        server.alias_add(f"to-{user}", user)
        server.cli("token", "create", user, "--user", user)
    server.user_remove(f"gone@{DOMAIN}")
    server.domain_add(OTHER)
    server.alias_add(f"info@{OTHER}", ANN)
    server.cli("domain", "remove", OTHER)
    assert [one["address"] for one in json.loads(server.cli("--json", "alias", "list").stdout)] == [f"to-{ANN}"]
    truncate(session, server)
    server.user_add(BOB, PASSWORD)
    session.execute(f"INSERT INTO {keyspace}.user (name, domain) VALUES (%s, %s)", [CY, DOMAIN])
    assert [entry.name for entry in entries(session, server)] == [BOB]
    assert users_of(server) == [ANN, BOB, CY]

    server.cli("schema", "upgrade", timeout=300)
    assert users_of(server) == [ANN, BOB, CY]
    assert_is_exact(session, server)

    truncate(session, server)
    assert users_of(server) == [ANN, BOB, CY]
    assert b"account index is incomplete" in server.cli("schema", "check").stderr


def rows_of(backup):
    tables = ("domains user rrt quotaLimit admintoken subscription annotation appPassword directoryLink outboundDkimKey "
              "outboundSubmissions aclv2 mailboxPathV3 pop3metadata")
    with contextlib.closing(sqlite3.connect(f"file:{backup}/copy/posthouse.db?mode=ro", uri=True)) as db:
        return {table: set(db.execute(f"SELECT * FROM {table}")) for table in tables.split()}


def test_a_users_backup_has_the_same_rows_as_from_a_scan(stack, make_keyspace, session):
    site = Site(stack, {**make_keyspace(profile="deferred"), "vault": {"days": 7}})
    keyspace = keyspace_of(site.server)
    customers.furnish(site, DOMAIN)
    site.run("vacation", "set", ANN, "--subject", "away", stdin=b"away")
    customers.imap(site, ANN, "SELECT INBOX", "STORE 1 +FLAGS (\\Deleted)", "EXPUNGE")
    site.run("backup", site.backups / "index", "--keep", "1", "--user", ANN)
    site.run("user", "rename", ANN, CY)
    site.schedule(CY, "friend@example.net", "later", 3600)
    site.server.stop()
    session.execute(f"UPDATE {keyspace}.user SET algorithm = 'ldap', passwd = 'entry' WHERE name = %s", [ANN])  # the id
    session.execute(f"INSERT INTO {keyspace}.directorylink (id, name) VALUES ('entry', %s)", [ANN])

    site.run("backup", site.backups / "index", "--keep", "1", "--user", ANN)
    truncate(session, site.server)
    site.run("backup", site.backups / "scan", "--keep", "1", "--user", CY)
    rows = rows_of(site.backups / "index")
    assert rows == rows_of(site.backups / "scan")
    assert [table for table in rows if not rows[table]] == ["outboundDkimKey"]
    assert {row[1] for row in rows["mailboxPathV3"]} >= {ANN, f"{ANN}#deleted"}
