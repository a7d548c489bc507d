# SPDX-License-Identifier: Apache-2.0
"""A deletion, move or delivery that fails halfway: usage converges to what the user can list, and unlisted mail stays deleted."""

import contextlib
import imaplib
import itertools
import json
import poplib
import re
import types

import pytest
from one_node import DATACENTER, DOMAIN

from support import cql_relay
from support.account import Account
from support.jmap import Jmap, Refused
from support.posthouse import Server
from support.problems import repairing
from support.process import until
from support.remedies import accept_event, run_command

MAIL = b"Subject: one\r\n\r\nbody\r\n"
COUNT = 3
TRUTH_REMOVAL = r"DELETE FROM \w+\.imapUidTable"
LISTING = r"INSERT INTO \w+\.pop3metadata"
VARIANTS = ["lwt-free own", "deferred own",
            *(pytest.param(name, marks=pytest.mark.long) for name in ("lwt own", "lwt-free shared", "lwt shared"))]
numbers = itertools.count()


@pytest.fixture(scope="module", params=VARIANTS)
def site(request, kept_keyspaces, node, shared_session):
    profile, kind = request.param.split()
    protocols = [("lmtp", "none"), ("jmap", "none"), ("pop3", "starttls"), *([("imap", "starttls")] if profile != "lwt-free" else [])]
    listeners = [{"protocol": name, "address": "127.0.0.1:0", "tls": tls} for name, tls in protocols]
    with kept_keyspaces.maker() as make, contextlib.closing(cql_relay.CqlRelay(node, shared_session, DATACENTER)) as relay:
        settings = make(profile=profile, shared_with_james=kind == "shared") | {"quota": {"messages": 1000}}
        settings["cassandra"]["contact_points"] = [f"{relay.address}:{relay.port}"]
        with Server(settings, listeners=listeners) as server:
            server.domain_add(DOMAIN)
            yield types.SimpleNamespace(server=server, relay=relay, has_imap=profile != "lwt-free", session=shared_session,
                                        keyspace=settings["cassandra"]["keyspace"], is_shared=kind == "shared")


def jmap_of(account):
    return Jmap(account.server.address("jmap", "none"), account.user, account.password)


def filled_account(site, count=COUNT):
    account = Account(site.server, f"deleter{next(numbers)}@{DOMAIN}", "correct-horse-battery")
    site.server.user_add(account.user, account.password)
    account.deliver(*[MAIL] * count)
    assert usage(account) == count
    return account


def usage(account):
    return json.loads(account.server.cli("--json", "quota", "show", account.user).stdout)[0]["messages"]


def listed(account):
    with jmap_of(account) as jmap:
        return sorted(jmap.call("Email/query", sort=[{"property": "size"}])["ids"])


def primary_rows(site, ids):
    text = f"SELECT messageId FROM {site.keyspace}.imapUidTable WHERE messageId IN ({', '.join(ids)})"
    return len(list(site.session.execute(text)))


def repair(server, command):
    result = server.cli("--json", command, "--rate", "0", "--wait", "1", "--restart", check=False, timeout=120)
    assert result.returncode == 0, (result.stdout, result.stderr)
    return {item["kind"] for item in json.loads(result.stdout)}


# Each operation prepares, yields, and then deletes.


def pop3_quit(account):
    with account.pop3() as client:
        for number in range(client.stat()[0]):
            client.dele(number + 1)
        yield


def jmap_destroy(account):
    ids = listed(account)
    with jmap_of(account) as jmap:
        yield
        jmap.call("Email/set", destroy=ids)


def other_mailbox(jmap):
    jmap.call("Mailbox/set", create={"new": {"name": "Other"}})
    return next(box["id"] for box in jmap.call("Mailbox/get")["list"] if box["name"] == "Other")


def jmap_move(account):
    ids = listed(account)
    with jmap_of(account) as jmap:
        target = other_mailbox(jmap)
        yield
        jmap.call("Email/set", update={one: {"mailboxIds": {target: True}} for one in ids})


def jmap_destroy_mailbox(account):
    ids = listed(account)
    with jmap_of(account) as jmap:
        target = other_mailbox(jmap)
        jmap.call("Email/set", update={one: {"mailboxIds": {target: True}} for one in ids})
        yield
        jmap.call("Mailbox/set", destroy=[target], onDestroyRemoveEmails=True)


def imap_session(account):
    client = imaplib.IMAP4(*account.server.address("imap"), timeout=60)
    client.login(account.user, account.password)
    client.select()
    return client


def imap_expunge(account):
    with imap_session(account) as client:
        client.store("1:*", "+FLAGS", r"(\Deleted)")
        yield
        client.expunge()


def imap_move(account):
    with imap_session(account) as client:
        client.create("Other")
        yield
        client.uid("MOVE", "1:*", "Other")


def run(operation, account, failing):
    steps = operation(account)
    next(steps)
    with failing, contextlib.suppress(poplib.error_proto, imaplib.IMAP4.error, Refused):
        next(steps, None)


def statements_of(site, operation):
    """Returns the statements on messages that OPERATION runs."""
    @contextlib.contextmanager
    def recording():
        site.relay.executed.clear()
        yield

    run(operation, filled_account(site), recording())
    unrelated = r"\.(tasks|settings|clusternode|auditlog|auditbuckets)\b|system"
    return sorted(text for text in site.relay.executed if not re.search(unrelated, text))


def places(site, ids):
    """Returns the pairs of mailbox and message in the primary rows, the POP3 listing and the IMAP listing."""
    tables = (site.session.execute(f"SELECT mailboxId, messageId FROM {site.keyspace}.{table}")
              for table in ("imapUidTable", "pop3metadata", "messageIdTable"))
    return [{(row.mailboxid, row.messageid) for row in rows if str(row.messageid) in ids} for rows in tables]


def wait_for_agreement(site, account, ids, text):
    """Waits until the tables and the usage agree."""
    def agree():
        primary, pop3, imap = places(site, ids)
        return primary == pop3 == imap and len(primary) == usage(account)

    try:
        until(agree, 20)
    except AssertionError:
        pytest.fail(f"{[len(pairs) for pairs in places(site, ids)]} rows and usage {usage(account)} after {text}")


def check_each_statement(site, operation):
    texts = statements_of(site, operation)
    assert any(re.search(TRUTH_REMOVAL, text) for text in texts), texts
    outcomes = []
    for text in texts:
        account = filled_account(site)
        ids = account.uidl()
        [inbox] = {mailbox for mailbox, _ in places(site, ids)[0]}
        run(operation, account, site.relay.failing(re.escape(text), cql_relay.unknown_error()))
        wait_for_agreement(site, account, ids, text)
        if operation in (jmap_move, imap_move):
            assert listed(account) == sorted(ids), text
        if operation is jmap_move:  # a repeated IMAP MOVE may add a message with a new id
            run(operation, account, contextlib.nullcontext())
            # The failed copy left a gap in the UIDs of the target. JMAP waits for it only without a change log.
            assert until(lambda account=account: listed(account), 60 if site.is_shared else 0) == sorted(ids), text
            assert inbox not in {mailbox for mailbox, _ in places(site, ids)[0]}, text
            wait_for_agreement(site, account, ids, text)
        outcomes.append((text, ids, inbox, places(site, ids)[1]))
    for command in ("fix-pop3-inconsistencies", "solve-message-inconsistencies"):
        repair(site.server, command)
    for text, ids, inbox, before in outcomes:
        primary, pop3, imap = places(site, ids)
        assert primary == pop3 == imap >= before, text
        assert all(operation is imap_move and mailbox != inbox for mailbox, _ in pop3 - before), text


def test_each_statement_of_a_quit_fails(site):
    check_each_statement(site, pop3_quit)


@pytest.mark.long
def test_each_statement_of_the_other_deletions_fails(site):
    for operation in (jmap_destroy, jmap_move, jmap_destroy_mailbox, *((imap_expunge, imap_move) if site.has_imap else ())):
        check_each_statement(site, operation)


@pytest.mark.long
@pytest.mark.parametrize("is_slow", [False, True])
@pytest.mark.problem("CLEANUP", "CHANGE_LOG")
def test_a_backlog_of_repairs_does_not_hold_up_the_shutdown(site, is_slow):
    """A slow store would need minutes for it, and systemd kills the server after one. What is left is logged, and can be repaired."""
    sessions = 60
    account = filled_account(site, sessions)
    ids = account.uidl()
    with site.relay.failing(TRUTH_REMOVAL, cql_relay.unknown_error()):
        for _ in range(sessions):
            with contextlib.suppress(poplib.error_proto), account.pop3() as client:
                client.dele(1)
        site.relay.per_second = 15 if is_slow else None
    try:
        if is_slow:
            site.server.process.terminate()
            until(lambda: any("the time for the shutdown is up" in line["reason"] for line in site.server.events("cleanup-abandoned")))
        if is_slow and not site.is_shared:
            site.relay.per_second = 2  # the change log comes next, and needs fewer requests
            until(lambda: site.server.events("change-log-incomplete"))
    finally:
        site.relay.per_second = None
        site.server.stop()
        abandoned = site.server.events("cleanup-abandoned") + site.server.events("change-log-incomplete")
        site.server.start()
    assert bool(abandoned) == is_slow, abandoned
    if is_slow:
        with repairing(site.server, "cleanup") as item:
            run_command(site.server, item, "--rate", "0", "--wait", "1")
    if is_slow and not site.is_shared:
        accept_event(site.server, "change-log")
    wait_for_agreement(site, account, ids, "the shutdown")
    assert account.count() == 0


def test_a_delivery_whose_listing_rows_fail_is_completed(site):
    account = filled_account(site)
    site.relay.hold(LISTING, cql_relay.unknown_error())
    assert site.server.cli("deliver", account.user, stdin=MAIL, check=False).returncode != 0
    until(lambda: account.count() == COUNT + 1)
    wait_for_agreement(site, account, account.uidl(), "a delivery")


def crash_before_the_primary_rows(site, account, receiver=None):
    """With RECEIVER, also before the listing rows of a delivery."""
    with site.relay.failing(f"{TRUTH_REMOVAL}|{LISTING}", cql_relay.unknown_error()):
        if receiver:
            assert site.server.cli("deliver", receiver.user, stdin=MAIL, check=False).returncode != 0
        run(pop3_quit, account, contextlib.nullcontext())
        site.server.kill9()
    # A restarted server has a new node id, so the lock of the killed one would stay until it expires.
    site.session.execute(f"TRUNCATE {site.keyspace}.maildroplock")
    site.server.start()


@pytest.mark.parametrize(("command", "kind"), [("fix-pop3-inconsistencies", "maildrop-deletion-unfinished"),
                                               ("solve-message-inconsistencies", "listing-deletion-unfinished")])
def test_a_repair_tells_a_crashed_deletion_from_a_crashed_delivery(site, command, kind):
    deleter, receiver = filled_account(site), filled_account(site)
    ids = deleter.uidl()
    crash_before_the_primary_rows(site, deleter, receiver)
    assert (primary_rows(site, ids), receiver.count()) == (COUNT, COUNT)
    assert kind in repair(site.server, command)
    assert (primary_rows(site, ids), deleter.count(), usage(deleter)) == (0, 0, 0)
    assert receiver.count() > COUNT
    repair(site.server, "fix-pop3-inconsistencies")
    repair(site.server, "solve-message-inconsistencies")


@pytest.mark.parametrize("site", ["lwt-free own"], indirect=True)
def test_a_reader_of_the_change_log_completes_a_crashed_deletion(site):
    account = filled_account(site, 40)
    ids = account.uidl()
    crash_before_the_primary_rows(site, account)
    until(lambda: usage(account) == 0 and primary_rows(site, ids) == 0)


@pytest.mark.parametrize("site", ["lwt-free own"], indirect=True)
def test_content_removal_never_fails_a_quit(site):
    account = filled_account(site)
    with site.relay.failing(r"SELECT mailboxId FROM \w+\.imapUidTable WHERE messageId = \? LIMIT 1", cql_relay.unknown_error()):
        site.relay.executed.clear()
        steps = pop3_quit(account)
        assert [*steps] == [None]
    assert account.count() == 0
    until(lambda: any(re.match(r"DELETE FROM \w+\.(content|blob)", text) for text in list(site.relay.executed)))


@pytest.mark.parametrize("site", ["lwt-free own"], indirect=True)
def test_a_lock_release_is_repeated(site):
    def locks():
        return list(site.session.execute(f"SELECT * FROM {site.keyspace}.maildroplock"))

    account = filled_account(site)
    with site.relay.failing(r"DELETE FROM \w+\.maildroplock", cql_relay.unknown_error()):
        run(pop3_quit, account, contextlib.nullcontext())
        until(lambda: site.relay.attempts > 6)
        assert locks()
    until(lambda: not locks(), 10)
