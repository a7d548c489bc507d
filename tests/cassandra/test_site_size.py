# SPDX-License-Identifier: Apache-2.0
"""What a server or a command on one user or domain asks of Cassandra does not depend on the size of the site.

A relay counts the requests, and the rows that each table returns. The change feed's rows are left out, because they are
those of the last minute's commands. docs/cluster/capacity.md has the counts; `-s` prints them."""

import collections
import contextlib
import hashlib
import time
import uuid

import pytest
from cassandra.concurrent import execute_concurrent_with_args
from one_node import DATACENTER, DOMAIN, on_cassandra
from table_meter import TableMeter

from support import subjects
from support.account import Account
from support.identity_provider import MockProvider
from support.posthouse import Server

PASSWORD = "correct-horse-battery"
MESSAGE = b"Subject: test\r\n\r\nText\r\n"
ANN, BOB, CY, DEE = (f"{name}@{DOMAIN}" for name in ("ann", "bob", "cy", "dee"))
EMPTY = "empty.example"
USERS_PER_DOMAIN = 10
IDLE_SECONDS = 5
# Periodic jobs run during the measurements. The smallest table grows by three times this.
NOISE = 10

COMMANDS = {
    "user list DOMAIN": ("user", "list", DOMAIN),
    "domain show": ("domain", "show", DOMAIN),
    "user add, with a user limit": ("user", "add", CY, "--password-stdin"),
    "user show": ("user", "show", ANN),
    "user passwd": ("user", "passwd", BOB, "--password-stdin"),
    "alias add": ("alias", "add", f"pay@{DOMAIN}", f"ann+pay@{DOMAIN}"),
    "token create": ("token", "create", "phone", "--user", ANN),
    "token revoke": ("token", "revoke", f"of-user3@{DOMAIN}"),
    "backup --user": ("backup", "{backup}", "--keep", "1", "--user", ANN),
    "backup --domain": ("backup", "{backup}-domain", "--keep", "1", "--domain", DOMAIN),
    "user rename": ("user", "rename", ANN, DEE),
    "user lockdown": ("user", "lockdown", BOB),
    "user remove": ("user", "remove", DEE),
    "domain suspend": ("domain", "suspend", DOMAIN),
    "domain remove": ("domain", "remove", EMPTY),
    "domain remove --with-users": ("domain", "remove", DOMAIN, "--with-users", "--yes", "--force"),
}


def seed(session, keyspace, accounts):
    """Gives every user an alias, a token, a quota, a subscription and an INBOX. DOMAIN lacks the two users that commands add."""

    def insert(table, columns, rows):
        marks = ", ".join("?" for _ in columns.split(","))
        statement = session.prepare(f"INSERT INTO {keyspace}.{table} ({columns}) VALUES ({marks})")
        execute_concurrent_with_args(session, statement, rows)

    domains = [DOMAIN, *(f"customer{number}.example" for number in range(1, accounts // USERS_PER_DOMAIN))]
    users = [(f"user{number}@{domain}", domain) for domain in domains for number in range(USERS_PER_DOMAIN)][2:]
    inboxes = [(uuid.uuid1(), user) for user, _ in users]
    insert("domains", "domain", [[one] for one in (*domains, EMPTY)])
    insert("user", "name, domain, passwd, algorithm", [(user, domain, "!", "none") for user, domain in users])
    insert("rrt", "user, domain, mapping", [(f"to-{user.split('@')[0]}", domain, f"alias:{user}") for user, domain in users])
    insert("mappings_sources", "mapping_type, mapping_value, source", [("alias:", user, f"to-{user}") for user, _ in users])
    insert("admintoken", "hash, name, scopes, created",
           [(hashlib.sha256(user.encode()).digest(), f"of-{user}", f"user:{user}", 1) for user, _ in users]
           + [(hashlib.sha256(one.encode()).digest(), f"of-{one}", f"accounts domains: {one}", 1) for one in domains])
    insert("quotaLimit", "quotaScope, identifier, quotaComponent, quotaType, quotaLimit",
           [("user", f"#private&{user}", "mailbox", "count", 1000) for user, _ in users])
    insert("subscription", "user, mailbox", [(user, "INBOX") for user, _ in users])
    insert("annotation", "mailboxId, key, value", [(inbox, "/shared/comment", "text") for inbox, _ in inboxes])
    insert("mailbox", "id, mailboxbase, name, uidvalidity", [(inbox, ("#private", user), "INBOX", 1) for inbox, user in inboxes])
    insert("mailboxPathV3", "namespace, user, mailboxName, mailboxId, uidvalidity",
           [("#private", user, "INBOX", inbox, 1) for inbox, user in inboxes])


def measure_site(kept_keyspaces, meter, session, backup, accounts):
    """Returns a Counter for each activity: the rows of each table, and `requests`."""
    costs = {}

    @contextlib.contextmanager
    def measure(name):
        before = meter.passed
        with meter.measure(*tables) as cost:
            yield
        costs[name] = cost.rows + collections.Counter(requests=meter.passed - before)

    with kept_keyspaces.maker() as make, contextlib.closing(MockProvider()) as provider:
        settings = make(profile="deferred")
        keyspace = settings["cassandra"]["keyspace"]
        listed = session.execute("SELECT table_name FROM system_schema.tables WHERE keyspace_name = %s", [keyspace])
        tables = [row.table_name for row in listed]
        seed(session, keyspace, accounts)
        with contextlib.closing(Server(settings | subjects.settings(provider))) as direct:
            session.execute(f"TRUNCATE {keyspace}.accountindex", timeout=60)
            direct.cli("schema", "upgrade", timeout=1200)  # fills the account index
            for user in (ANN, BOB):
                direct.user_add(user, PASSWORD)
            direct.cli("domain", "set", DOMAIN, "--user-limit", "100", "--total-messages", "1000")
            assert len(direct.cli("user", "list", "customer1.example").stdout.splitlines()) == USERS_PER_DOMAIN

        with contextlib.closing(Server(on_cassandra(meter, keyspace, profile="deferred") | subjects.settings(provider))) as server:
            with measure("start-up"):
                server.start()
                time.sleep(IDLE_SECONDS)  # for the first run of the periodic jobs
            with measure("idle server"):
                time.sleep(IDLE_SECONDS)
            with measure("delivery, with a total quota"):
                Account(server, ANN, PASSWORD).deliver(MESSAGE)
                time.sleep(IDLE_SECONDS / 2)  # the total is counted in the background
            with measure("health"):
                server.cli("health", check=False)
            server.stop()
            for name, words in COMMANDS.items():
                with measure(name):
                    server.cli(*(word.format(backup=backup) for word in words), stdin=PASSWORD.encode() + b"\n", timeout=300)
    return costs


@pytest.mark.timeout(3600)
@pytest.mark.parametrize("sizes", [(60, 400), pytest.param((1000, 10_000), marks=pytest.mark.long)], ids=["small", "large"])
def test_costs_do_not_grow_with_the_site(kept_keyspaces, node, session, tmp_path, sizes):
    with contextlib.closing(TableMeter(node, session, DATACENTER)) as meter:
        small, large = (measure_site(kept_keyspaces, meter, session, tmp_path / str(size), size) for size in sizes)
    for name in small:
        requests = [costs[name]["requests"] for costs in (small, large)]
        rows = [costs[name].total() - costs[name]["requests"] for costs in (small, large)]
        print(f"| {name} | {requests[0]} / {requests[1]} | {rows[0]} / {rows[1]} |")
    assert small["user list DOMAIN"]["user"] == USERS_PER_DOMAIN <= small["delivery, with a total quota"]["user"]
    growth = {(name, what): (small[name][what], count) for name in large for what, count in large[name].items()
              if count > small[name][what] + NOISE}
    assert not growth
