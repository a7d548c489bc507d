# SPDX-License-Identifier: Apache-2.0
"""What an operation may cost on Cassandra: statements, rounds one behind the other, and no conditional one in profiles
lwt-free and deferred. Counted by Posthouse (`posthouse status`), and Paxos by Cassandra itself."""

import contextlib
import json
import poplib
import smtplib
import time
import types

import pytest

from support.account import Account
from support.generator import Generator
from support.posthouse import Server

SMALL = b"From: a@example.org\r\nTo: b@example.org\r\nSubject: counted\r\n\r\n" + b"A line of the body.\r\n" * 90
LARGE = SMALL + b"Another line of the body, a longer one.\r\n" * 8000  # above 300 KiB: several chunks
# A delivery to one recipient, statements and rounds, by whether James shares the keyspace.
DELIVERY = {False: (6, 2), True: (10, 3)}
# Before those, where they are not remembered: who the recipient is, and where his INBOX.
LOOK_UPS = {"DOMAIN_GET": 1, "MAPPING_GET": 1, "USER_CHECK": 1, "MAILBOX_PATH_GET": 1}
# The same of profile lwt, and how many of the statements need consensus.
# With James, one more read checks that no row is above its UID counter.
DELIVERY_LWT = {False: (10, 7, 5), True: (15, 8, 5)}
LOGIN_TO_STAT_ROUNDS = 3
RETR = (3, 2)  # with James
# Profile lwt reads and sets a MODSEQ first, and writes down for IMAP what goes.
QUIT_ROUNDS = {"lwt-free": 8, "deferred": 10, "lwt": 11}


TIMED = ("TEXT_INDEX_LIST_IDS", "TASK_LIST", "ACCOUNT_CHANGES", "CLUSTER_NODE_LIST", "CLUSTER_NODE_PUT",
         "TASK_PROGRESS_GET", "TASK_PROGRESS_PUT")  # fmt: skip


# The search for problems runs 30 seconds after a start or a change of a problem, and on a timer. Requests use these statements too.
SURVEY = ("ANNOTATION_PUT_EXPIRING", "ANNOTATION_LIST", "ACCOUNT_INDEX_GET", "DOMAIN_GET", "DOMAIN_PAGE", "LANE_LIST", "ADMIN_TOKEN_LIST")


def figures(server):
    status = json.loads(server.cli("--json", "status").stdout)
    # Tasks, account states and the list of servers are polled on a timer, and statistics are saved. That is no cost of a request.
    polls = sum(status["statements"].pop(name, {"rounds": 0})["rounds"] for name in TIMED)
    # The change log is counted separately. How often its newest entries are read depends on timing, so that is no round here.
    polls += sum(status["statements"].get(name, {"rounds": 0})["rounds"] for name in ("CHANGE_LOG_NEWEST", "CHANGE_LOG_CLOCK"))
    log = {name.removeprefix("CHANGE_LOG_"): status["statements"].pop(name)["count"]
           for name in list(status["statements"]) if name.startswith("CHANGE_LOG_")}  # fmt: skip
    statements = status["statements"].values()
    return types.SimpleNamespace(
        log=log,
        lock_rounds=status["statements"].get("MAILDROP_NODE_PUT", {"rounds": 0})["rounds"],
        names={name: one["count"] for name, one in status["statements"].items()},
        survey_rounds=sum(status["statements"].get(name, {"rounds": 0})["rounds"] for name in SURVEY),
        count=sum(one["count"] for one in statements),
        conditional=sum(one["conditional"] for one in statements), rounds=status["rounds"] - polls)  # fmt: skip


def leave_out_survey(before, after):
    """If the search for problems ran between two figures, moves the first past its statements. Reports whether it ran."""
    added = {name: after.names.get(name, 0) - before.names.get(name, 0) for name in SURVEY}
    if not (added["ANNOTATION_PUT_EXPIRING"] and added["LANE_LIST"]):
        return False
    before.count += sum(added.values())
    before.rounds += after.survey_rounds - before.survey_rounds
    before.names |= {name: after.names.get(name, 0) for name in SURVEY}
    return True


def paxos_rows(session, keyspace):
    """What Cassandra has state of Paxos rounds for, (table, key); others use the node meanwhile."""
    tables = {row.id: row.table_name for row in session.execute(
        "SELECT id, table_name FROM system_schema.tables WHERE keyspace_name = %s", (keyspace,))}  # fmt: skip
    rows = session.execute("SELECT cf_id, row_key FROM system.paxos", timeout=60)
    return {(tables[row.cf_id], row.row_key) for row in rows if row.cf_id in tables}


class Costs:
    """The cost of what was done inside a `with`, times how often."""

    def __init__(self, server):
        self.server = server

    @contextlib.contextmanager
    def of(self, times=1):
        # A look at the status costs nothing in the store; what others of the server do does, so it is given time to end.
        before = self.settled()
        cost = types.SimpleNamespace()
        yield cost
        after = self.settled()
        cost.met_survey = leave_out_survey(before, after)
        cost.count = (after.count - before.count) / times
        cost.rounds = (after.rounds - before.rounds) / times
        cost.lock_rounds = (after.lock_rounds - before.lock_rounds) / times
        cost.conditional = (after.conditional - before.conditional) / times
        cost.log = {name: (count - before.log.get(name, 0)) / times for name, count in after.log.items() if count > before.log.get(name, 0)}
        cost.names = {name: (count - before.names.get(name, 0)) / times for name, count in after.names.items()
                      if count > before.names.get(name, 0)}  # fmt: skip
        # After a write that took over 350 ms, a background check reads the log's newest entries, and then the mailbox's owner.
        cost.slow_checks = min(cost.log.get("NEWEST", 0), cost.names.get("MAILBOX_GET", 0))

    def settled(self):
        last = figures(self.server)
        while True:
            time.sleep(0.2)
            now = figures(self.server)
            if (now.count, now.log, now.rounds) == (last.count, last.log, last.rounds):
                return now
            last = now


@pytest.fixture
def costs(variant):
    return Costs(variant.server)


def deliver(account, message, times):
    """On one connection, so that the recipient is asked for in a `with` only where it always is."""
    host, port = account.server.address("lmtp", "none")
    with smtplib.LMTP(host, port, local_hostname="client.example.org", timeout=60) as client:
        for _ in range(times):
            assert client.sendmail("sender@example.net", [account.user], message) == {}


def log_in(account):
    client = poplib.POP3(*account.server.address("pop3"), timeout=60)
    client.user(account.user)
    client.pass_(account.password)
    return client


@pytest.mark.parametrize(("profile", "is_shared"), [("deferred", False), ("lwt-free", True)])
def test_the_search_for_problems_is_no_cost_of_a_request(make_keyspace, profile, is_shared):
    with Server({**make_keyspace(profile=profile, shared_with_james=is_shared), "problems": {"check_seconds": 2}}) as server:
        server.domain_add("example.org")
        server.user_add("ann@example.org", "correct-horse-battery")
        with Costs(server).of() as cost:
            runs = figures(server).names.get("LANE_LIST", 0)
            while figures(server).names.get("LANE_LIST", 0) == runs:
                time.sleep(0.2)
        assert cost.met_survey
        assert (cost.names, cost.count, cost.rounds) == ({}, 0, 0)


def test_a_delivery_to_one_recipient(variant, owner, costs):
    deliver(owner, SMALL, 2)  # the maildrop is there, the recipient is known
    with costs.of(times=20) as cost:
        deliver(owner, SMALL, 20)
    if variant.profile != "lwt":
        statements, rounds = DELIVERY[variant.is_shared]
        assert cost.count <= statements, cost.names
        assert cost.rounds <= rounds, cost.names
        assert cost.conditional == 0
    else:
        statements, rounds, conditional = DELIVERY_LWT[variant.is_shared]
        assert cost.count <= statements, cost.names
        assert cost.rounds <= rounds, cost.names
        assert 1 <= cost.conditional <= conditional, "profile lwt shows nothing if it has no conditional statement"


def test_no_maildrop_lists_a_message_before_its_own_row_is_acknowledged(variant, owner, costs):
    """Where that row cannot go with the content, as with two recipients, it has a round of its own."""
    other = "second." + owner.user
    variant.server.user_add(other, owner.password)
    with smtplib.SMTP(*variant.server.address("smtp"), local_hostname="client.example.org", timeout=60) as smtp:
        for times in (2, 5):  # the first make the maildrops
            with costs.of(times=times) as cost:
                for _ in range(times):
                    assert smtp.sendmail("sender@example.net", [other, owner.user], SMALL) == {}
    assert int(cost.rounds) == 3 or (variant.profile == "lwt" and cost.rounds > 3), cost.names


def test_a_recipient_that_the_server_does_not_remember_is_looked_up_once(variant, owner):
    deliver(owner, SMALL, 1)
    with Server({section: variant.server.config[section] for section in ("store", "cassandra")}) as other:
        with Costs(other).of() as cost:
            deliver(Account(other, owner.user, owner.password), SMALL, 3)
    # In James, the mappings of *@domain also apply to users, so a shared keyspace reads that row too.
    wanted = LOOK_UPS | {"MAPPING_GET": 2} if variant.is_shared else LOOK_UPS
    assert {name: cost.names.get(name) for name in wanted} == wanted, cost.names


def test_a_delivery_writes_no_column_that_says_nothing(variant, owner, session):
    """But with James, which reads what it writes itself; and lwt has conditions on the truth as a whole."""
    owner.deliver(SMALL)
    keyspace = variant.keyspace
    inbox = session.execute(
        f"SELECT mailboxId FROM {keyspace}.mailboxPathV3 WHERE namespace = '#private' AND user = %s AND mailboxName = 'INBOX'",
        [owner.user]).one().mailboxid  # fmt: skip
    listed = session.execute(f"SELECT * FROM {keyspace}.messageIdTable WHERE mailboxId = %s", [inbox]).one()
    truth = session.execute(f"SELECT * FROM {keyspace}.imapUidTable WHERE messageId = %s", [listed.messageid]).one()
    for row, is_slim in (listed, not variant.is_shared), (truth, not variant.is_shared and variant.profile != "lwt"):
        unset = None if is_slim else False
        assert (row.flaganswered, row.flagdeleted, row.flagflagged, row.flagseen) == (unset,) * 4
        assert row.threadid == (None if is_slim else row.messageid)
        assert (row.flagdraft, row.flagrecent) == (False, True)


def test_login_to_stat(variant, owner, costs):
    deliver(owner, SMALL, 20)
    log_in(owner).quit()  # its password was verified lately
    with costs.of() as cost:
        client = log_in(owner)
        assert client.stat()[0] == 20
    client.quit()
    assert cost.rounds <= LOGIN_TO_STAT_ROUNDS, cost.names
    if variant.profile != "lwt":
        assert cost.conditional == 0


def test_retr_of_a_small_message(variant, owner, costs):
    deliver(owner, SMALL, 10)
    client = log_in(owner)
    with costs.of(times=10) as cost:
        for number in range(1, 11):
            assert client.retr(number)[2] > len(SMALL)
    client.quit()
    if variant.profile != "lwt":
        statements, rounds = RETR
        assert cost.count <= statements, cost.names
        assert cost.rounds <= rounds, cost.names
        assert not [name for name in cost.names if name.startswith("MESSAGE_GET")], "messageV3 is not needed"
        assert cost.conditional == 0


def test_retr_of_one_message_alone(variant, owner, costs):
    """Its header is fetched beside its row, and with it the body, unless that is another recipient's too."""
    other = "other." + owner.user
    variant.server.user_add(other, owner.password)
    deliver(owner, SMALL, 1)
    with smtplib.SMTP(*variant.server.address("smtp"), local_hostname="client.example.org", timeout=60) as smtp:
        assert smtp.sendmail("sender@example.net", [other, owner.user], SMALL) == {}
    client = log_in(owner)
    for number, wanted in ((2, RETR), (1, RETR if variant.is_shared else (2, 1))):
        with costs.of(times=10) as cost:
            for _ in range(10):
                assert b"\r\n".join([*client.retr(number)[1], b""]).endswith(SMALL)
        assert (int(cost.count), int(cost.rounds)) == wanted, cost.names
    client.quit()


@pytest.mark.parametrize("is_many", [False, True])
def test_rounds_of_quit_do_not_grow_with_what_was_deleted(variant, owner, costs, is_many):
    count = 1 if not is_many else 1100 if variant.profile == "lwt-free" else 40
    deliver(owner, SMALL, count)
    client = log_in(owner)
    for number in range(1, count + 1):
        client.dele(number)
    with costs.of() as cost:
        client.quit()
    # A long entry of the change log is written before the listings, which go in atomic batches of their own.
    # QUIT takes no lock, but a timer can renew the session's lock at any moment.
    rounds = cost.rounds - cost.lock_rounds - cost.slow_checks
    assert rounds <= QUIT_ROUNDS[variant.profile] + (count > 1000 and bool(cost.log)), cost.names
    if variant.profile != "lwt":
        assert cost.conditional == 0
    assert owner.count() == 0


def test_a_life_of_a_maildrop_without_consensus(variant, owner, session):
    """But of lwt Cassandra itself sees no Paxos round: not for the mailbox, its mail, or its end."""
    before = paxos_rows(session, variant.keyspace)
    messages = [SMALL, LARGE, *Generator(5).messages(5)]
    owner.deliver(*messages)
    owner.assert_holds(*messages)
    with owner.pop3() as client:
        client.top(1, 0)
        client.uidl()
        for number in range(1, len(messages) + 1):
            client.dele(number)
    assert owner.count() == 0
    variant.server.user_passwd(owner.user, "another-battery")
    variant.server.user_remove(owner.user)
    touched = {table for table, _ in paxos_rows(session, variant.keyspace) - before}
    if variant.profile != "lwt":
        assert touched == set()
    else:
        assert "imapuidtable" in touched
