# SPDX-License-Identifier: Apache-2.0
"""The change log: JMAP states and changes across two servers on one keyspace."""

import collections
import contextlib
import itertools
import random
import time
import types
import uuid

import pytest
from one_node import DOMAIN
from test_budgets import Costs

from support.account import Account
from support.imap import Client
from support.jmap import Jmap, Refused
from support.jmap_copy import Copy
from support.posthouse import Server

pytestmark = pytest.mark.founding

PASSWORD = "correct-horse-battery"
LISTENERS = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": "starttls" if protocol in ("pop3", "imap") else "none"}
             for protocol in ("lmtp", "pop3", "imap", "jmap")]  # fmt: skip
WINDOW = 32  # PH_CHANGE_LOG_WINDOW
FLAGGED = 1  # enum ph_change_kind
numbers = itertools.count(1)


@pytest.fixture(scope="module")
def pair(make_keyspace):
    """Two servers on one keyspace. test_jmap.py covers the other profiles."""
    settings = make_keyspace(profile="deferred")
    with Server(settings, listeners=LISTENERS) as one, Server(settings, listeners=LISTENERS) as other:
        one.domain_add(DOMAIN)
        yield types.SimpleNamespace(one=one, other=other, keyspace=settings["cassandra"]["keyspace"])


@contextlib.contextmanager
def new_user(pair):
    """Yield a new account on the first server, and a JMAP client for each server."""
    account = Account(pair.one, f"log{next(numbers)}@{DOMAIN}", PASSWORD)
    pair.one.user_add(account.user, PASSWORD)
    with (Jmap(pair.one.address("jmap", "none"), account.user, PASSWORD) as here,
          Jmap(pair.other.address("jmap", "none"), account.user, PASSWORD) as there):  # fmt: skip
        yield account, here, there


def mail(count, about=None):
    return [f"References: <{about or i}@example.net>\r\nSubject: Re: {about or i}\r\n\r\n.\r\n".encode() for i in range(count)]


def state_of(jmap):
    return jmap.call("Email/get", ids=[])["state"]


def inbox_of(jmap):
    return next(one["id"] for one in jmap.call("Mailbox/get", ids=None, properties=["role"])["list"] if one["role"] == "inbox")


def follow(jmap, state, most):
    """Return the ids that all pages report, by kind, and the last state."""
    found, more = {"created": set(), "updated": set(), "destroyed": set()}, True
    while more:
        page = jmap.call("Email/changes", sinceState=state, maxChanges=most)
        assert sum(len(page[name]) for name in found) <= most
        assert page["newState"] != state or not page["hasMoreChanges"]
        found = {name: ids | set(page[name]) for name, ids in found.items()}
        state, more = page["newState"], page["hasMoreChanges"]
    return found, state


def log_rows(pair, session, inbox):
    return list(session.execute(f"SELECT lane, micros FROM {pair.keyspace}.changelog WHERE account = {inbox}"))


def write_entry(pair, session, inbox, lane, micros, message, done=True):
    """Write the entry of another server that has changed the flags of MESSAGE."""
    items = bytes([FLAGGED | 8, 0, 0, 0]) + uuid.UUID(message).bytes + uuid.UUID(inbox).bytes
    session.execute(f"INSERT INTO {pair.keyspace}.changelog (account, lane, micros, writer, done, size, items) "
                    f"VALUES ({inbox}, %s, %s, 7, %s, 1, %s)", [lane, micros, done, items])  # fmt: skip


def test_another_server_reports_many_changes_in_pages(pair):
    with new_user(pair) as (account, here, there):
        empty = state_of(here)
        assert state_of(there) == empty
        account.deliver(*mail(2 * WINDOW))
        ids = here.call("Email/query")["ids"]
        found, full = follow(there, empty, 25)
        assert found["created"] == set(ids) and not found["destroyed"]
        here.call("Email/set", update={one: {"keywords/$seen": True} for one in ids[:20]}, destroy=ids[20:30])
        found, last = follow(there, full, 7)
        assert found["updated"] | found["created"] >= set(ids[:20]) and found["destroyed"] == set(ids[20:30])
        assert not (found["updated"] | found["created"]) & set(ids[20:30])
        assert last == state_of(there) == state_of(here)
        with pytest.raises(Refused, match="stateMismatch"):
            there.call("Email/set", ifInState=full, destroy=ids[:1])
        assert there.call("Email/set", ifInState=last, destroy=ids[:1])["oldState"] == last


def test_an_entry_that_becomes_visible_late_is_reported(pair, session):
    with new_user(pair) as (account, here, there):
        account.deliver(*mail(3))
        inbox, ids, state = inbox_of(here), here.call("Email/query")["ids"], state_of(here)
        first = log_rows(pair, session, inbox)[0]
        write_entry(pair, session, inbox, first.lane, first.micros - 1, ids[0])
        assert state_of(there) != state
        found, state = follow(there, state, 1)
        assert found == {"created": set(), "updated": {ids[0]}, "destroyed": set()}
        assert state == state_of(here)


def test_the_entry_of_a_server_that_died_is_reported_again_later(pair, session):
    """Its change may still be applied after a client has read the entry."""
    abandoned_seconds, margin_seconds = 90, 8
    with new_user(pair) as (account, here, there):
        account.deliver(*mail(1))
        inbox, (message,), state = inbox_of(here), here.call("Email/query")["ids"], state_of(here)
        lane = log_rows(pair, session, inbox)[0].lane
        due = time.time() + margin_seconds
        write_entry(pair, session, inbox, lane, int((due - abandoned_seconds) * 1e6), message, done=None)
        found, state = follow(there, state, 10)
        assert message in found["created"] | found["updated"]
        if time.time() < due:  # otherwise the machine was so slow that this was the final report
            while state_of(there) == state:
                assert time.time() < due + 120
                time.sleep(0.5)
            found, state = follow(there, state, 10)
            assert message in found["created"] | found["updated"]
        assert state == state_of(here)


def test_states_that_the_log_cannot_serve_are_refused(pair, session):
    with new_user(pair) as (account, here, there), new_user(pair) as (_, stranger, _):
        account.deliver(*mail(1))
        state = state_of(here)
        for wrong in ("l", "l!", state[:12], state_of(stranger)):
            with pytest.raises(Refused, match="cannotCalculateChanges"):
                there.call("Email/changes", sinceState=wrong)
        inbox = inbox_of(here)
        session.execute(f"DELETE FROM {pair.keyspace}.changelog WHERE account = {inbox}")  # as after a restore
        with pytest.raises(Refused, match="cannotCalculateChanges"):
            there.call("Email/changes", sinceState=state)
        account.deliver(*mail(1))
        pair.one.user_remove(account.user)
        assert not log_rows(pair, session, inbox)


def test_a_state_from_before_the_log_leads_into_it(pair):
    with new_user(pair) as (account, here, there):
        account.deliver(*mail(2))
        # Without the log, the state of an empty account is a sketch of 1,536 zero bytes.
        old = "s" + "A" * 2048
        found, state = follow(there, old, 10)
        assert found["created"] == set(here.call("Email/query")["ids"]) and state == state_of(here)


def change_by_imap(server, account, chance):
    with Client(server.address("imap"), account.user, PASSWORD) as client:
        client.select(b"INBOX")
        if client.mailbox.messages:
            number = chance.randrange(len(client.mailbox.messages)) + 1
            client.command(chance.choice([b"STORE %d +FLAGS (\\Seen tea)", b"STORE %d +FLAGS (\\Deleted)", b"STORE 1:%d -FLAGS (\\Deleted)",
                                          b"MOVE %d Other", b"COPY %d Other"]) % number)  # fmt: skip
        if chance.random() < 0.3:
            client.command(b"EXPUNGE")


def test_a_client_follows_random_changes_by_all_protocols(pair):
    chance = random.Random(33)
    with new_user(pair) as (account, here, there):
        boxes = [inbox_of(here), here.call("Mailbox/set", create={"a": {"name": "Other"}})["created"]["a"]["id"]]
        copy = Copy(there)
        copy.mailboxes = {one["id"]: one for one in there.call("Mailbox/get", ids=None)["list"]}
        for _ in range(40):
            server, jmap = chance.choice([(pair.one, here), (pair.other, there)])
            user, ids = Account(server, account.user, PASSWORD), jmap.call("Email/query")["ids"]
            what = chance.choice(["deliver", "deliver", "pop3", "imap", "imap", "flag", "move", "destroy"]) if ids else "deliver"
            if what == "deliver":
                user.deliver(*mail(2, about=chance.randrange(1, 6)))
            elif what == "pop3":
                with user.pop3() as client:
                    if client.stat()[0]:
                        client.dele(1)
            elif what == "imap":
                change_by_imap(server, user, chance)
            elif what == "move":
                jmap.call("Email/set", update={chance.choice(ids): {"mailboxIds": {chance.choice(boxes): True}}})
            elif what == "destroy":
                jmap.call("Email/set", destroy=[chance.choice(ids)])
            else:
                jmap.call("Email/set", update={one: {"keywords/$flagged": chance.choice([True, None])} for one in ids[:3]})
            if chance.random() < 0.3:
                copy.jmap = chance.choice([here, there])
                copy.check(most=chance.choice([1, 3, 49]))
        copy.check(most=49)


def test_changes_of_a_shared_account_name_only_shared_messages(pair):
    with new_user(pair) as (owner, here, _), new_user(pair) as (guest, there, _):
        owner.deliver(*mail(2))
        shown, private = here.call("Email/query")["ids"]
        box = here.call("Mailbox/set", create={"a": {"name": "Team"}})["created"]["a"]["id"]
        with Client(pair.one.address("imap"), owner.user, PASSWORD) as client:
            client.command(f'SETACL Team "{guest.user}" lr'.encode())
        deadline = time.monotonic() + 120
        while here.account not in there.session()["accounts"]:
            assert time.monotonic() < deadline
            time.sleep(0.5)

        def as_guest(name, **arguments):
            return there.request([[name, {"accountId": here.account, **arguments}, "0"]])["methodResponses"][0][1]

        state = as_guest("Email/get", ids=[])["state"]
        here.call("Email/set", update={shown: {"mailboxIds": {box: True}}, private: {"keywords/$seen": True}})
        changes = as_guest("Email/changes", sinceState=state)
        assert (changes["created"], changes["updated"], changes["destroyed"]) == ([shown], [], [])
        assert changes["newState"] == as_guest("Email/get", ids=[])["state"]


def test_get_set_and_changes_cost_the_same_at_ten_times_the_size(pair):
    """They list no mailbox, and run the same statements by key."""
    listings = {"ALLOTMENT_LIST", "MESSAGE_ID_VIEW", "MESSAGE_ID_PAGE", "MESSAGE_ID_LIST", "POP3_METADATA_LIST"}
    by_key = ("IMAP_UID_", "MESSAGE_ID_SET_FLAGS", "MAILBOX_PATH_", "ANNOTATION_", "SUBSCRIPTION_", "ALLOTMENT_MARK_", "MODSEQ_")
    costs = []
    with new_user(pair) as (account, here, _):
        for added in (WINDOW + 1, 9 * (WINDOW + 1)):
            account.deliver(*mail(added))
            message = here.call("Email/query", limit=1)["ids"][0]
            samples = []
            for is_seen in (True, None):
                states = {name: here.call(f"{name}/get", ids=[])["state"] for name in ("Email", "Mailbox")}
                with Costs(pair.one).of() as cost:
                    assert len(here.call("Email/get", ids=[message, str(uuid.uuid1())], properties=["subject"])["list"]) == 1
                    here.call("Email/set", ifInState=states["Email"], update={message: {"keywords/$seen": is_seen}})
                    assert here.call("Email/changes", sinceState=states["Email"])["updated"] == [message]
                    assert len(here.call("Mailbox/changes", sinceState=states["Mailbox"])["updated"]) == 1
                assert not listings & set(cost.names), cost.names
                samples.append(collections.Counter({name: count for name, count in cost.names.items() if name.startswith(by_key)}))
                assert (cost.log["PUT"], cost.log["RANGE"]) == (1, 3), cost.log
            costs.append(samples[0] & samples[1])  # without the periodic work that one of them may include
    assert costs[0] == costs[1]


def test_a_delivery_to_the_inbox_writes_one_entry(pair):
    with new_user(pair) as (account, _, _):
        account.deliver(*mail(2))
        with Costs(pair.one).of() as cost:
            account.deliver(*mail(1))
        assert cost.log["PUT"] == 1 and "DONE" not in cost.log, cost.log
