# SPDX-License-Identifier: Apache-2.0
"""Two servers of one keyspace: changes reach the other, rival commands exclude each other, and interrupted ones are completed."""

import concurrent.futures
import contextlib
import itertools
import json
import poplib
import smtplib
import threading
import time
import types
import uuid

import pytest
from cassandra.query import BatchStatement, BatchType
from one_node import DATACENTER, DOMAIN, make_old, on_cassandra

from support.account import Account
from support.cql_relay import CqlRelay, unknown_error
from support.imap import Client
from support.posthouse import Server
from support.process import until

PASSWORD = "correct-horse-battery"
MAIL = b"Subject: tea\r\n\r\nAssam\r\n"
FILING = b'require ["fileinto", "mailbox"]; fileinto :create "Lists";'
# Less than the 30 seconds for which a name is cached, so that only the feed can explain a change.
SOON = 20
SHARES_CACHE_SECONDS = 10
numbers = itertools.count(1)


@pytest.fixture(scope="module", params=["deferred", "lwt"])
def pair(request, make_keyspace):
    settings = make_keyspace(profile=request.param)
    with Server(settings) as one, Server(settings) as other:
        one.domain_add(DOMAIN)
        one.keyspace = settings["cassandra"]["keyspace"]
        yield one, other


def new_name():
    return f"user{next(numbers)}@{DOMAIN}"


def new_user(server):
    name = new_name()
    server.user_add(name, PASSWORD)
    return name


def offer(server, address):
    """Returns the code of the reply to a delivery."""
    try:
        Account(server, address, "").deliver(MAIL)
    except smtplib.SMTPRecipientsRefused as refusal:
        return refusal.recipients[address][0]
    except smtplib.SMTPResponseException as refusal:
        return refusal.smtp_code
    return 250


def folders(server, user):
    listed = json.loads(server.cli("--json", "mailbox", "list", user).stdout)
    return {item["name"]: item["messages"] for item in listed if item["messages"]}


def at_once(*calls):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        return [future.result() for future in [pool.submit(call) for call in calls]]


def test_a_new_user_and_a_changed_alias_reach_the_other_server(pair):
    one, other = pair
    first, second, alias = new_name(), new_user(one), new_name()
    assert offer(other, first) == offer(other, alias) == 550
    one.user_add(first, PASSWORD)
    one.alias_add(alias, first)
    until(lambda: offer(other, alias) == 250, SOON)
    one.alias_add(alias, second)
    one.cli("alias", "remove", alias, first)
    until(lambda: offer(other, alias) and folders(one, second), SOON)


def test_a_revoked_right_ends_on_the_other_server_before_its_cache_expires(pair):
    one, other = pair

    def sees_share(client):
        client.command(b'LIST "" *')
        return any(line.words[-1].endswith(b"Plans") for line in client.lines)

    def is_ended_by_the_feed():
        owner, reader = new_user(one), new_user(one)
        one.cli("mailbox", "create", owner, "Plans")
        one.cli("mailbox", "grant", owner, "Plans", reader, "lr")
        cached_at = time.monotonic()
        with Client(other.address("imap"), reader, PASSWORD) as client:
            assert sees_share(client)
            one.cli("mailbox", "revoke", owner, "Plans", reader)
            until(lambda: not sees_share(client))
        return time.monotonic() - cached_at < SHARES_CACHE_SECONDS

    assert any(is_ended_by_the_feed() for _ in range(5))


def test_a_first_script_reaches_the_other_server(pair):
    one, other = pair
    user = new_user(one)
    assert offer(other, user) == 250
    one.cli("sieve", "put", user, "main", "--activate", stdin=FILING)
    until(lambda: offer(other, user) and "Lists" in folders(one, user), SOON)


def test_one_of_two_additions_of_a_name_is_refused(pair):
    for _ in range(5):
        name = new_name()
        results = at_once(*(lambda server=server, name=name: server.cli("user", "add", name, "--password-stdin", check=False,
                                                                        stdin=PASSWORD.encode()) for server in pair))
        assert sorted(result.returncode == 0 for result in results) == [False, True], results
        assert any(b"already exists" in result.stderr for result in results)


def test_one_of_two_renames_to_a_name_is_refused_and_changes_nothing(pair):
    users, name = [new_user(server) for server in pair], new_name()
    assert [offer(pair[0], user) for user in users] == [250, 250]
    results = at_once(*(lambda server=server, user=user: server.cli("user", "rename", user, name, check=False)
                        for server, user in zip(pair, users, strict=True)))
    assert sorted(result.returncode == 0 for result in results) == [False, True], results
    loser = next(index for index, result in enumerate(results) if result.returncode != 0)
    assert b"already exists" in results[loser].stderr
    assert Account(pair[loser], users[loser], PASSWORD).count() == 1
    assert folders(pair[loser], name) == {"INBOX": 1}


def test_two_restores_of_a_user_add_each_message_once(pair, tmp_path):
    user = new_user(pair[0])
    Account(pair[0], user, PASSWORD).deliver(*(b"Subject: %d\r\n\r\nText\r\n" % number for number in range(64)))
    pair[0].cli("backup", tmp_path, "--user", user)
    pair[0].cli("mailbox", "clear", user, "INBOX", "--yes")
    results = at_once(*(lambda server=server: server.cli("restore", tmp_path, "--user", user, check=False) for server in pair))
    assert any(result.returncode == 0 for result in results), results
    assert all(result.returncode == 0 or b"another command" in result.stderr for result in results), results
    assert folders(pair[0], user) == {"INBOX": 64}


@contextlib.contextmanager
def flooded(server, user):
    stopped = threading.Event()

    def flood():
        while not stopped.is_set():
            offer(server, user)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        senders = [pool.submit(flood) for _ in range(2)]
        try:
            yield
        finally:
            stopped.set()
    for sender in senders:
        sender.result()


def test_a_folder_and_a_user_can_be_removed_while_mail_keeps_arriving(pair):
    one, other = pair
    user = new_user(one)
    one.cli("sieve", "put", user, "main", "--activate", stdin=FILING)
    with flooded(other, user):
        until(lambda: folders(one, user).get("Lists", 0) > 10)
        with Client(one.address("imap"), user, PASSWORD) as client:
            client.command(b"DELETE Lists")
        one.user_remove(user)
    one.user_add(user, PASSWORD)
    assert folders(one, user) == folders(other, user) == {}


@pytest.fixture(scope="module")
def relayed(make_keyspace, node, shared_session):
    """A server, and `late`, whose commands reach its keyspace through a relay."""
    settings = make_keyspace(profile="deferred")
    keyspace = settings["cassandra"]["keyspace"]
    with Server(settings) as server, contextlib.closing(CqlRelay(node, shared_session, DATACENTER)) as relay, \
            contextlib.closing(Server(on_cassandra(relay, keyspace, profile="deferred"))) as late:  # fmt: skip
        server.domain_add(DOMAIN)
        yield types.SimpleNamespace(server=server, late=late, relay=relay, keyspace=keyspace)


def overtaken(relayed, statement, rival, *words):
    """Runs a command that waits at STATEMENT until RIVAL has returned."""
    relayed.relay.interruptions.append((statement, rival))
    result = relayed.late.cli(*words, check=False, timeout=120)
    assert not relayed.relay.interruptions, result
    return result


def users_of(server):
    return server.cli("user", "list").stdout.decode().split()


def repaired(server):
    found = json.loads(server.cli("--json", "check", "--repair", "--wait", "1", timeout=240).stdout)
    return {(item["kind"], item["user"]) for item in found if item["state"] == "repaired"}


def test_another_server_completes_an_interrupted_removal(relayed, session):
    server, user = relayed.server, new_user(relayed.server)
    assert offer(server, user) == 250
    with relayed.relay.failing(r"DELETE FROM \w+\.user ", unknown_error()):
        assert b"the removal is incomplete" in relayed.late.cli("user", "remove", user, check=False).stderr
    until(lambda: f"the removal of {user}".encode() in server.cli("attention", check=False).stdout)
    until(lambda: server.events("command-completed"), 120)
    assert offer(server, user) == 550
    assert user not in [row.user for row in session.execute(f"SELECT user FROM {relayed.keyspace}.mailboxPathV3")]
    assert b"the removal of" not in server.cli("attention", check=False).stdout


def test_a_late_password_does_not_bring_a_removed_user_back(relayed, session):
    """`user passwd` makes this write if the removal comes between its last read and its write."""
    server, user, table = relayed.server, new_user(relayed.server), f"{relayed.keyspace}.user"
    row = f"SELECT passwd, algorithm FROM {table} WHERE name = '{user}'"
    password = session.execute(row).one()
    server.user_remove(user)
    session.execute(f"UPDATE {table} SET passwd = %s, algorithm = %s WHERE name = %s", [*password, user])
    server.restart()
    assert offer(server, user) == 550 and user not in users_of(server)
    with pytest.raises(poplib.error_proto):
        Account(server, user, PASSWORD).count()
    assert ("removed-user", user) in repaired(server)
    assert not session.execute(row).one()
    server.user_add(user, PASSWORD)
    assert Account(server, user, PASSWORD).count() == 0


def test_a_repair_removes_a_mailbox_that_was_created_after_its_user_was_removed(relayed, session):
    server, user = relayed.server, new_user(relayed.server)

    def rows():
        return [(table, text) for table in ("mailbox", "mailboxPathV3")
                for (text,) in session.execute(f"SELECT JSON * FROM {relayed.keyspace}.{table}") if user in text]

    server.cli("mailbox", "create", user, "Late")
    late = rows()
    server.user_remove(user)
    for table, text in late:  # as a server that was frozen writes them
        session.execute(f"INSERT INTO {relayed.keyspace}.{table} JSON %s", [text])
    assert rows()
    assert user in [name for _, name in repaired(server)]
    assert rows() == []


@pytest.mark.parametrize("statement", [r"SELECT name FROM \w+\.user WHERE", r"INSERT INTO \w+\.annotation "], ids=["read", "write"])
def test_a_late_removal_of_an_alias_leaves_its_address_to_a_new_user(relayed, statement):
    server, target, name = relayed.server, new_user(relayed.server), new_name()
    server.alias_add(name, target)

    def reuse():
        server.cli("alias", "remove", name, target)
        server.user_add(name, PASSWORD)

    overtaken(relayed, statement, reuse, "alias", "remove", name, target)
    server.restart()
    assert offer(server, name) == 250 and Account(server, name, PASSWORD).count() == 1


def test_a_repair_keeps_an_account_whose_address_was_overwritten(relayed, session):
    """After a link failure, the later of two rows for the address wins."""
    server, user, other = relayed.server, new_user(relayed.server), new_user(relayed.server)
    assert offer(server, user) == 250
    server.user_remove(other)
    table, now = f"{relayed.keyspace}.annotation", int(time.time() * 1e6)
    states = next(row.mailboxid for row in session.execute(f"SELECT mailboxId, key FROM {table}") if row.key == f"1/{other}")
    session.execute(f"INSERT INTO {table} (mailboxId, key, value) VALUES (%s, %s, %s)",
                    [states, f"1/{user}", f"{now}\n{user}#{now}\n{user}"])
    server.restart()
    repaired(server)
    [aside] = [name for name in users_of(server) if name.startswith(user.replace(f"@{DOMAIN}", "-"))]
    assert folders(server, aside) == {"INBOX": 1}
    assert b"was given to two people" in server.cli("attention", check=False).stdout


def test_a_hold_on_the_domain_ends_a_running_removal(relayed):
    server, user = relayed.server, f"ann@held.{DOMAIN}"
    server.domain_add(f"held.{DOMAIN}")
    server.user_add(user, PASSWORD)
    assert offer(server, user) == 250
    removal = overtaken(relayed, r"DELETE FROM \w+\.mailboxPathV3",
                        lambda: server.cli("hold", "add", f"held.{DOMAIN}", "--reason", "audit"), "user", "remove", user)
    assert b"legal hold" in removal.stderr, removal
    until(lambda: b"the removal of" not in server.cli("attention", check=False).stdout, SOON)
    until(lambda: offer(server, user) == 250, SOON)
    until(lambda: sum(folders(server, user).values()) == 2, SOON)


def hide(server, session, user, name):
    """Leaves the mailbox with its own row, but neither in the index nor in a catalog."""
    where = "namespace = '#private' AND user = %s AND mailboxName = %s"
    hidden = session.execute(f"SELECT mailboxId FROM {server.keyspace}.mailboxPathV3 WHERE {where}", [user, name]).one()[0]
    for row in list(session.execute(f"SELECT mailboxId, key FROM {server.keyspace}.annotation")):
        if row.key == f"&{hidden}":
            session.execute(f"DELETE FROM {server.keyspace}.annotation WHERE mailboxId = %s AND key = %s", list(row))
    session.execute(f"DELETE FROM {server.keyspace}.mailboxPathV3 WHERE {where}", [user, name])
    return hidden


def user_with_hidden_mail(server, session):
    user = new_user(server)
    server.cli("sieve", "put", user, "main", "--activate", stdin=FILING)
    assert offer(server, user) == 250
    hidden = hide(server, session, user, "Lists")
    assert folders(server, user) == {}
    return user, hidden


def test_a_repair_keeps_an_inbox_that_has_lost_its_row_and_whose_name_was_removed_before(pair, session):
    server = pair[0]
    user, name = new_user(server), new_name()
    server.user_remove(user)
    server.user_add(user, PASSWORD)
    assert offer(server, user) == 250
    server.cli("user", "rename", user, name, "--no-alias")
    [inbox] = [row.mailboxid for row in session.execute(f"SELECT * FROM {server.keyspace}.mailboxPathV3")
               if row.user.startswith(f"{user}#") and row.mailboxname == "INBOX"]
    session.execute(f"DELETE FROM {server.keyspace}.mailbox WHERE id = %s", [inbox])
    server.cli("fix-pop3-inconsistencies", "--rate", "0", "--wait", "1", timeout=120)
    assert session.execute(f"SELECT * FROM {server.keyspace}.pop3metadata WHERE mailboxId = %s", [inbox]).one()


def test_hidden_mail_of_an_earlier_release_never_goes_to_the_next_holder(pair, session):
    server = pair[0]
    (removed, orphan), (renamed, _), name = user_with_hidden_mail(server, session), user_with_hidden_mail(server, session), new_name()
    server.user_remove(removed)
    server.cli("user", "rename", renamed, name, "--no-alias")
    for user in (removed, renamed):
        server.user_add(user, PASSWORD)
    found = json.loads(server.cli("--json", "solve-mailbox-inconsistencies", "--rate", "0", "--wait", "1").stdout)
    assert {(item["kind"], item["state"], item["user"]) for item in found} >= {
        ("mailbox-orphan", "repaired", removed), ("mailbox-nameless", "repaired", name)}
    assert (folders(server, removed), folders(server, renamed), folders(server, name)) == ({}, {}, {"Lists": 1})
    assert not session.execute(f"SELECT * FROM {server.keyspace}.pop3metadata WHERE mailboxId = %s", [orphan]).one()


def test_hidden_mail_is_shown_after_the_upgrade(make_keyspace, session):
    with Server(make_keyspace(profile="deferred")) as server:
        server.domain_add(DOMAIN)
        server.keyspace = server.config["cassandra"]["keyspace"]
        user, _ = user_with_hidden_mail(server, session)
        server.stop()
        make_old(session, server.keyspace)
        assert b"can see again: 1" in server.cli("schema", "upgrade", timeout=300).stdout
        assert folders(server.start(), user) == {"Lists": 1}


def test_hidden_mail_is_shown_after_a_backup(pair, session, tmp_path):
    user, _ = user_with_hidden_mail(pair[0], session)
    pair[0].cli("backup", tmp_path, timeout=300)
    assert folders(pair[0], user) == {"Lists": 1}


def test_a_server_starts_after_a_hundred_thousand_rules_were_removed(make_keyspace, session):
    settings = make_keyspace()
    table = f"{settings['cassandra']['keyspace']}.annotation"
    with Server(settings) as server:
        server.domain_add(DOMAIN)
        user = new_user(server)
        server.cli("user", "suspend", user)
        for name in ("a.example", "spam50000.example", "z.example"):
            server.cli("sender", "block", name)
        rules = server.cli("--json", "sender", "list").stdout
        rows = session.execute(f"SELECT mailboxId, key FROM {table}")
        states, key = next(row for row in rows if row.key.startswith("S/") and "spam" in row.key)
        assert isinstance(states, uuid.UUID)
        remove = session.prepare(f"DELETE FROM {table} WHERE mailboxId = ? AND key = ?")
        for start in range(100_000, 200_200, 1002):
            batch = BatchStatement(BatchType.UNLOGGED)
            for number in range(start, start + 1002):
                batch.add(remove, [states, key.replace("50000", str(number))])
            session.execute(batch, timeout=120)
        server.restart()
        assert server.cli("--json", "sender", "list").stdout == rules
        assert json.loads(server.cli("--json", "user", "show", user).stdout)["suspended"]
