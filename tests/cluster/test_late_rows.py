# SPDX-License-Identifier: Apache-2.0
"""A datacenter that has of a message only the rows of some tables, as behind a cut link until hints are delivered or Cassandra is
repaired. What is done there must neither hide the message nor bring it back."""

import contextlib
import itertools
import json
import os
import poplib
import re
import ssl
import time
import uuid

import pytest
from cassandra import ConsistencyLevel
from cluster_server import ClusterServer
from conftest import NODES, REQUEST_TIMEOUT_MS
from scenario import DOMAIN

from support.account import Account
from support.jmap import Jmap
from support.process import until

KEYSPACE = "late"
LISTS = ("pop3metadata", "messageidtable")
MAIL = b"Subject: tea\r\n\r\nAssam\r\n"


@pytest.fixture(scope="module")
def places(running_cluster):
    made = [ClusterServer(running_cluster, name, 6, KEYSPACE, request_timeout_ms=REQUEST_TIMEOUT_MS) for name in ("dc1", "dc2")]
    made[0].cli("schema", "create", "--replication", f"dc1={NODES},dc2={NODES}", timeout=600)
    with made[0], made[1]:
        made[0].domain_add(DOMAIN)
        yield made


@pytest.fixture
def session(cluster):
    """What it reads is on all replicas from then on."""
    with cluster.session(level=ConsistencyLevel.ALL, timeout=120) as made:
        yield made


@pytest.fixture
def accounts(places, session):
    """One user with one message, in dc1 and in dc2."""
    made = [Account(place, f"{name}@{DOMAIN}", "correct-horse") for name in [uuid.uuid4().hex] for place in places]
    places[0].user_add(made[0].user, made[0].password)
    made[0].deliver(MAIL)
    spread(session, "domains", "user", "mailbox", "mailboxpathv3", "content", "imapuidtable", *LISTS)
    return made


def spread(session, *tables):
    return [row for table in tables for row in session.execute(f"SELECT * FROM {KEYSPACE}.{table}")]


@contextlib.contextmanager
def only_arrive(cluster, session, *tables):
    """Of what is done in dc1 meanwhile."""
    cluster.alter(session, KEYSPACE, f"{{'class': 'NetworkTopologyStrategy', 'dc1': {NODES}}}")
    try:
        yield
    finally:
        cluster.replicate(session, KEYSPACE)
    spread(session, *tables)


def delete_all(account):
    with account.pop3() as client:
        ids = [uuid.UUID(line.split()[1].decode()) for line in client.uidl()[1]]
        for number in range(len(ids)):
            client.dele(number + 1)
    return ids


def backlog(place):
    return json.loads(place.cli("--json", "status").stdout)["cassandra"]["deletion_backlog"]


def repair(place, command):
    return json.loads(place.cli("--json", command, "--rate", "0", "--wait", "1", timeout=300).stdout)


def test_a_lock_whose_release_has_not_arrived_refuses_nobody(cluster, session, accounts):
    here, there = accounts
    with contextlib.ExitStack() as first:
        others = {row.session for row in spread(session, "maildroplock")}
        first.enter_context(here.pop3())
        (lock,) = {row.session for row in spread(session, "maildroplock")} - others
        with pytest.raises(poplib.error_proto, match="IN-USE"), there.pop3():
            pass
        with only_arrive(cluster, session):
            first.close()
            until(lambda: lock not in {row.session for row in spread(session, "maildroplock")})
    with there.pop3() as client:
        assert client.stat()[0] == 1


@pytest.mark.parametrize("command", ["fix-pop3-inconsistencies", "solve-message-inconsistencies"])
def test_a_repair_neither_hides_what_is_coming_nor_lists_what_is_going(cluster, session, accounts, command):
    here, there = accounts
    with only_arrive(cluster, session, *LISTS):
        delete_all(here)
        here.deliver(MAIL)
    before = spread(session, *LISTS)
    assert repair(there.server, command) == []
    assert spread(session, *LISTS) == before
    here.assert_holds(MAIL)


@pytest.mark.parametrize("link", ["whole", "cut"])
def test_what_is_deleted_before_all_of_it_has_come_stays_deleted(cluster, session, accounts, link):
    here, there = accounts
    with only_arrive(cluster, session, *LISTS):
        here.deliver(MAIL)
    if link == "cut":
        cluster.cut()
    _, late = delete_all(there)
    cluster.heal()
    cluster.settle()
    assert late not in [row.messageid for row in spread(session, "imapuidtable", "pop3metadata")]
    if link == "cut":
        until(lambda: late not in [row.messageid for row in spread(session, *LISTS)], 120)
    assert late not in [row.messageid for row in spread(session, *LISTS)]


@pytest.mark.parametrize("link", ["whole", "cut"])
def test_what_is_asked_for_before_all_of_it_has_come_stays_listed(cluster, session, accounts, link):
    here, there = accounts
    with only_arrive(cluster, session, *LISTS):
        here.deliver(MAIL)
    if link == "cut":
        cluster.cut()
    with there.pop3() as client:
        if link == "cut":
            with pytest.raises(poplib.error_proto, match=r"\[SYS/TEMP\]"):
                client.retr(2)
        else:
            assert client.retr(2)[1][-3:] == MAIL.splitlines()
    cluster.heal()
    cluster.settle()
    spread(session, "content", "imapuidtable", *LISTS)
    there.assert_holds(MAIL, MAIL)


def test_the_vault_has_what_is_deleted_before_all_of_it_has_come(cluster, session, accounts):
    here, _ = accounts
    with only_arrive(cluster, session, *LISTS):
        here.deliver(MAIL)
    keeper = ClusterServer(cluster, "dc2", 5, KEYSPACE, request_timeout_ms=REQUEST_TIMEOUT_MS)
    keeper.config["vault"] = {"days": 30}
    keeper.write_config()
    with keeper:
        deleted = delete_all(Account(keeper, here.user, here.password))
        kept = json.loads(keeper.cli("--json", "deleted", "list", here.user).stdout)
    assert sorted(uuid.UUID(one["id"]) for one in kept) == sorted(deleted)


def test_a_large_deletion_during_a_cut_keeps_the_content_of_a_move_in_the_other_datacenter(cluster, session, accounts):
    here, _ = accounts
    here.deliver(*[MAIL] * 69)
    here.server.cli("mailbox", "create", here.user, "Tea")
    spread(session, "mailbox", "mailboxpathv3", "content", "imapuidtable", *LISTS)
    mover = ClusterServer(cluster, "dc2", 5, KEYSPACE, request_timeout_ms=REQUEST_TIMEOUT_MS)
    mover.config["listeners"] = [{"protocol": "jmap", "address": f"{mover.host}:443", "tls": "implicit"}]
    mover.write_config()
    tls = ssl.create_default_context()
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    with mover, Jmap((mover.host, 443), here.user, here.password, tls) as jmap:
        boxes = {one["name"]: one["id"] for one in jmap.call("Mailbox/get")["list"]}
        moved = jmap.call("Email/query", limit=1)["ids"][0]
        cluster.cut()
        deleted = set(delete_all(here))
        assert here.count() == 0 and backlog(here.server) == 70
        assert list(jmap.call("Email/set", update={moved: {"mailboxIds": {boxes["Tea"]: True}}})["updated"]) == [moved]
        cluster.heal()
        cluster.settle()
        deadline = time.monotonic() + 300
        while backlog(here.server):
            assert time.monotonic() < deadline
            time.sleep(0.5)
        [email] = jmap.call("Email/get", ids=[moved], properties=["blobId"])["list"]
        assert jmap.download(email["blobId"])[1].endswith(MAIL)
    for table, column in (("imapuidtable", "messageid"), ("content", "id")):
        assert len(deleted & {getattr(row, column) for row in spread(session, table)}) == 1


def test_a_repair_does_not_make_a_mailbox_again_that_is_going(cluster, session, accounts):
    here, there = accounts
    here.server.cli("mailbox", "create", here.user, "Tea")
    spread(session, "mailbox", "mailboxpathv3")
    with only_arrive(cluster, session, "mailbox"):
        here.server.cli("mailbox", "delete", here.user, "Tea")
    assert repair(there.server, "solve-mailbox-inconsistencies") == []


def test_a_user_goes_with_the_mail_that_another_datacenter_took(cluster, session, accounts):
    here, there = accounts
    with only_arrive(cluster, session):
        here.deliver(MAIL)
    with here.pop3() as client:
        late = uuid.UUID(client.uidl(2).split()[2].decode())
    there.server.user_remove(there.user)
    assert late not in [row.messageid for row in spread(session, "imapuidtable", *LISTS)]


@pytest.mark.long
def test_a_removal_sees_the_hold_that_only_another_datacenter_has(cluster, session, accounts):
    here, there = accounts
    with only_arrive(cluster, session):
        here.server.cli("hold", "add", here.user, "--reason", "case 1")
    assert b"legal hold" in there.server.cli("user", "remove", there.user, check=False).stderr


def test_an_alias_keeps_the_target_that_only_another_datacenter_has(cluster, session, accounts):
    here, there = accounts
    alias, successor = f"to-{here.user}", f"next-{here.user}"
    here.server.user_add(successor, here.password)
    here.server.alias_add(alias, here.user)
    spread(session, "user", "rrt")
    with only_arrive(cluster, session):
        here.server.alias_add(alias, successor)
    there.server.cli("alias", "remove", alias, here.user)
    assert [one["target"] for one in json.loads(there.server.cli("--json", "alias", "list", alias).stdout)] == [successor]


def test_a_right_is_withdrawn_before_it_has_arrived(cluster, session, accounts):
    here, there = accounts
    with only_arrive(cluster, session):
        here.server.cli("mailbox", "grant", here.user, "INBOX", "anyone", "lr")
    there.server.cli("mailbox", "revoke", here.user, "INBOX", "anyone")
    assert spread(session, "aclv2") == []


@pytest.mark.long
def test_a_deletion_that_is_killed_is_repeated(cluster, session, accounts):
    """After each of its statements in turn. A folder that still has its message is listed again within five minutes."""
    here, _ = accounts
    victim = ClusterServer(cluster, "dc1", 5, KEYSPACE, request_timeout_ms=REQUEST_TIMEOUT_MS)
    left, mbox = victim.directory / "requests-left", here.server.directory / "mbox"
    listed = spread(session, *LISTS)

    def folders(server):
        return set(re.findall(r"\bTea\d+", server.cli("mailbox", "list", here.user).stdout.decode()))

    with victim:
        victim.restart_with("requests.c", REQUESTS_LEFT=left)
        for statements in itertools.count():
            mbox.write_bytes(b"From a@example.net Thu Jan  1 00:00:00 2026\nSubject: %d\n\nAssam\n" % statements)
            here.server.cli("import", "--mailbox", f"Tea{statements}", "--format", "mbox", here.user, mbox)
            left.write_text(str(statements))
            is_whole = victim.cli("mailbox", "delete", here.user, f"Tea{statements}", check=False).returncode == os.EX_OK
            victim.kill9()
            left.unlink()
            victim.start()
            if is_whole:
                break
        assert statements > 10
        at_once = folders(here.server)
        victim.restart_with_clock(400)
        later = set().union(*(folders(victim) for _ in range(statements)))  # one listing ends only a few deletions
        assert at_once and at_once < later and f"Tea{statements}" not in later
        for name in later:
            victim.cli("mailbox", "delete", here.user, name)
        assert folders(victim) == set()
    assert spread(session, *LISTS) == listed


def test_no_mailbox_is_deleted_while_the_link_is_down(cluster, session, accounts):
    here, _ = accounts
    with only_arrive(cluster, session):  # the server's driver does not know that the keyspace has reached the second datacenter
        here.server.restart()
    here.server.cli("mailbox", "create", here.user, "Tea")
    cluster.cut()
    assert here.server.cli("mailbox", "delete", here.user, "Tea", check=False).returncode == os.EX_UNAVAILABLE
    assert b"Tea" in here.server.cli("mailbox", "list", here.user).stdout
