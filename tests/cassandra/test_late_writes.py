# SPDX-License-Identifier: Apache-2.0
"""A write that reaches Cassandra late does not undo a newer one. A relay holds the first attempt of a request back,
the driver completes the request on another node, a newer write follows, and then the held attempt is delivered."""

import contextlib
import types
import uuid

import pytest
from one_node import DATACENTER, DOMAIN, on_cassandra

from support import cql_relay, preload
from support.imap import Client, Plain
from support.posthouse import Server

PASSWORD = "correct-horse-battery"
AUTH = {"argon2_memory_kib": 64, "argon2_passes": 1, "plaintext_networks": ["127.0.0.0/8"], "failures_before_delay": 10000}
REQUEST_TIMEOUT_MS = 4000


@pytest.fixture(scope="module", params=["deferred own", "lwt own"])
def relayed(request, node, shared_session, make_keyspace):
    """`server` reaches the node through `relay`; `skewed` is connected directly, and its clock is 20 seconds ahead."""
    profile, kind = request.param.split()
    options = {"profile": profile, "shared_with_james": kind == "shared"}
    direct = make_keyspace(**options)
    keyspace = direct["cassandra"]["keyspace"]
    with contextlib.ExitStack() as stack:
        relay = stack.enter_context(contextlib.closing(cql_relay.CqlRelay(node, shared_session, DATACENTER)))
        settings = on_cassandra(relay, keyspace, request_timeout_ms=REQUEST_TIMEOUT_MS, **options)
        server = stack.enter_context(Server({**settings, "auth": AUTH}))
        skewed = Server({**direct, "auth": AUTH})
        skewed.prefix = preload.prefix(preload.CLOCK_OFFSET, skewed.directory, CLOCK_OFFSET_SECONDS=20)
        stack.enter_context(skewed)
        server.domain_add(DOMAIN)
        yield types.SimpleNamespace(server=server, skewed=skewed, relay=relay, keyspace=keyspace, is_lwt=profile == "lwt")


@pytest.fixture
def user(relayed):
    name = f"{uuid.uuid4().hex}@{DOMAIN}"
    relayed.server.user_add(name, PASSWORD)
    relayed.server.cli("mailbox", "create", name, "Box")
    return name


def run(server, user, command):
    """Runs an IMAP command (upper case) or a CLI command."""
    command = command.format(user=user, token=user[:12])
    if command[0].isupper():
        with Plain(server.address("imap"), user, PASSWORD) as imap:
            imap.command(command.encode())
    else:
        server.cli(*command.split())


def rows_of(session, relayed, table):
    return sorted(map(repr, session.execute(f"SELECT * FROM {relayed.keyspace}.{table}")))


def accepts(server, user, password):
    return server.cli("user", "verify", user, "--password-stdin", stdin=password.encode() + b"\n", check=False).returncode == 0


# The table, commands that prepare, the command that is held, and the newer command.
CASES = {
    "acl": ("aclv2", [], "mailbox grant {user} Box x{user} lr", "mailbox revoke {user} Box x{user}"),
    "acl-removal": ("aclv2", ["mailbox grant {user} Box x{user} lr"], "mailbox revoke {user} Box x{user}",
                    "mailbox grant {user} Box x{user} lrs"),
    "token": ("admintoken", [], "token create {token} --scope all", "token revoke {token}"),
    "alias": ("rrt", [], "alias add a{user} {user}", "alias remove a{user} {user}"),
    "alias-removal": ("rrt", ["alias add a{user} {user}"], "alias remove a{user} {user}", "alias add a{user} {user}"),
    "mailbox-name": ("mailbox", [], "RENAME Box Old", "RENAME Old New"),
    "annotation": ("annotation", [], 'SETMETADATA Box (/private/comment "old")', 'SETMETADATA Box (/private/comment "new")'),
    "quota": ("quotaLimit", [], "quota set {user} --messages 5", "quota set {user} --messages 7"),
    "subscription": ("subscription", [], "SUBSCRIBE Box", "UNSUBSCRIBE Box"),
}  # fmt: skip


def write_to(table):
    return rf"^(INSERT INTO|UPDATE|DELETE FROM) \w+\.{table} "


@pytest.fixture(params=CASES)
def case(request, relayed, user):
    table, preparations, older, newer = CASES[request.param]
    if table == "aclv2":
        relayed.server.user_add("x" + user, PASSWORD)
    for command in preparations:
        run(relayed.server, user, command)
    return types.SimpleNamespace(table=table, older=older, newer=newer)


def test_a_late_attempt_changes_nothing(relayed, session, user, case):
    relayed.relay.hold(write_to(case.table), cql_relay.write_timeout())
    run(relayed.server, user, case.older)
    assert relayed.relay.attempts >= 2
    older = rows_of(session, relayed, case.table)
    run(relayed.server, user, case.newer)
    newer = rows_of(session, relayed, case.table)
    relayed.relay.release()
    assert rows_of(session, relayed, case.table) == newer != older


def test_a_newer_write_wins_over_a_server_whose_clock_is_ahead(relayed, session, user, case):
    run(relayed.skewed, user, case.older)
    older = rows_of(session, relayed, case.table)
    run(relayed.server, user, case.newer)
    assert rows_of(session, relayed, case.table) != older


@pytest.mark.parametrize("relayed", ["deferred own", "lwt own", "lwt shared", "lwt-free shared"], indirect=True)
def test_a_late_password_change_does_not_restore_the_old_password(relayed, user):
    """A plain write completes by speculative execution. A conditional one is sent once, and the command fails."""
    server = relayed.server
    relayed.relay.hold(write_to("user"))
    result = server.cli("user", "passwd", user, "--password-stdin", stdin=b"older-password\n", check=False)
    assert (result.returncode == 0, relayed.relay.attempts) == ((False, 1) if relayed.is_lwt else (True, 2)), result.stderr
    server.user_passwd(user, "newer-password")
    relayed.relay.release()
    assert not accepts(relayed.skewed, user, "older-password")
    assert accepts(relayed.skewed, user, "newer-password")


@pytest.mark.parametrize("relayed", ["deferred own"], indirect=True)
def test_late_inserts_do_not_restore_a_removed_user_or_mailbox(relayed, session, user):
    relayed.relay.hold(write_to("mailboxPathV3"), cql_relay.write_timeout())
    run(relayed.server, user, "CREATE Gone")
    run(relayed.server, user, "DELETE Gone")
    relayed.relay.release()
    assert b"Gone" not in relayed.server.cli("mailbox", "list", user).stdout
    relayed.relay.hold(write_to("user"), cql_relay.write_timeout())
    relayed.server.user_add("x" + user, PASSWORD)
    relayed.server.user_remove("x" + user)
    relayed.relay.release()
    assert not accepts(relayed.skewed, "x" + user, PASSWORD)


@pytest.mark.parametrize("relayed", ["lwt own"], indirect=True)
def test_a_plain_deletion_does_not_hide_a_later_conditional_write(relayed, user):
    """EXPUNGE deletes the rows of a message by a plain write; moving a copy back writes them through Paxos."""
    relayed.server.deliver(b"Subject: tea\r\n\r\nAssam\r\n", user)
    with Plain(relayed.skewed.address("imap"), user, PASSWORD) as imap:
        for command in (b"SELECT INBOX", b"COPY 1 Box", rb"STORE 1 +FLAGS (\Deleted)", b"EXPUNGE"):
            imap.command(command)
    with Client(relayed.server.address("imap"), user, PASSWORD) as imap:
        imap.select(b"Box")
        imap.command(b"MOVE 1 INBOX")
        imap.select(b"INBOX")
        assert len(imap.search(b"SEARCH BODY Assam")) == 1


@pytest.mark.parametrize("relayed", ["lwt own"], indirect=True)
@pytest.mark.parametrize(("consistency", "exit_code"), [(cql_relay.SERIAL, 69), (cql_relay.LOCAL_QUORUM, 75)])
def test_a_conditional_write_is_not_retried_on_unavailable(relayed, consistency, exit_code):
    """Too few replicas for Paxos: nothing was changed. Too few for the commit: the outcome is unknown."""
    relayed.relay.hold(write_to("domains"), cql_relay.unavailable(consistency))
    result = relayed.server.cli("domain", "add", f"d{consistency}.example.org", check=False)
    assert (result.returncode, relayed.relay.attempts) == (exit_code, 1)


@pytest.mark.parametrize("relayed", ["lwt own"], indirect=True)
def test_a_plain_write_is_retried_on_unavailable(relayed, user):
    relayed.relay.hold(write_to("subscription"), cql_relay.unavailable(cql_relay.LOCAL_QUORUM))
    run(relayed.server, user, "SUBSCRIBE Box")
    assert relayed.relay.attempts == 2


@pytest.mark.parametrize("relayed", ["deferred own"], indirect=True)
def test_an_error_does_not_wait_for_the_speculative_attempt(relayed, user):
    """That attempt is due after half the request timeout, which here is longer than the client waits."""
    settings = on_cassandra(relayed.relay, relayed.keyspace, request_timeout_ms=600000, profile="deferred")
    with Server({**settings, "auth": AUTH}) as patient, Plain(patient.address("imap"), user, PASSWORD) as imap:
        with relayed.relay.failing(write_to("subscription"), cql_relay.unavailable(cql_relay.LOCAL_QUORUM)):
            imap.command(b"SUBSCRIBE Box", status=b"NO")
        assert relayed.relay.attempts == 2


@pytest.mark.parametrize("relayed", ["deferred own"], indirect=True)
def test_a_uid_assignment_that_times_out_is_repeated_once(relayed, user):
    """Paxos times out when two servers compete for a mailbox while a replica is stalled."""
    relayed.server.deliver(b"Subject: tea\r\n\r\nAssam\r\n", user)
    relayed.relay.hold(r"save_date = \? .* IF modSeq", cql_relay.write_timeout())
    with Client(relayed.server.address("imap"), user, PASSWORD) as imap:
        imap.select(b"INBOX")
        assert imap.search(b"UID SEARCH ALL") == [1]
        assert relayed.relay.attempts == 2 and not relayed.server.events("numbers-wait")
        relayed.relay.release()
        relayed.server.deliver(b"Subject: tea\r\n\r\nDarjeeling\r\n", user)
        imap.command(b"NOOP")
        assert imap.search(b"UID SEARCH ALL") == [1, 2]


@pytest.mark.parametrize("relayed", ["deferred own"], indirect=True)
def test_a_uid_assignment_is_repeated_as_long_as_another_server_wins(relayed, user):
    """The third timeout has no winner, and the fourth is the second in a row without one."""
    def compete():
        if relayed.relay.attempts <= 2:
            with Client(relayed.skewed.address("imap"), user, PASSWORD) as other:
                other.select(b"INBOX")
            relayed.skewed.deliver(b"Subject: tea\r\n\r\nDarjeeling\r\n", user)
        return cql_relay.write_timeout()

    relayed.server.deliver(b"Subject: tea\r\n\r\nAssam\r\n", user)
    with (relayed.relay.failing(r"save_date = \? .* IF modSeq", compete),
          Client(relayed.server.address("imap"), user, PASSWORD) as imap):
        imap.select(b"INBOX")
        assert imap.search(b"UID SEARCH ALL") == [1, 2]
        assert relayed.relay.attempts == 4
