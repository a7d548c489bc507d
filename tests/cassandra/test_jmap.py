# SPDX-License-Identifier: Apache-2.0
"""JMAP on each kind of keyspace: it goes by message ids, so it needs no UIDs that anybody has to agree on."""

import itertools
import poplib
import time
import uuid

import pytest
from one_node import DOMAIN
from test_budgets import Costs

from support.account import Account
from support.generator import Generator
from support.jmap import Jmap, Refused, ref
from support.jmap_copy import change_at_random
from support.jmap_queries import check_query_changes
from support.posthouse import Server

LONG_CASES = r"(?<!by_jmap)\[.* shared\]"  # see tests/conftest.py

PASSWORD = "correct-horse-battery"
LISTENERS = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": tls}
             for protocol, tls in (("lmtp", "none"), ("pop3", "starttls"), ("jmap", "none"))]  # fmt: skip


@pytest.mark.parametrize("kind", ["lwt-free own", "lwt-free shared", "deferred own", "lwt own", "lwt shared"])
def test_mail_by_jmap(make_keyspace, kind):
    profile, owner = kind.split()
    settings = make_keyspace(profile=profile, shared_with_james=owner == "shared")
    with Server(settings, listeners=LISTENERS) as server:
        server.domain_add(DOMAIN)
        account = Account(server, f"jmap@{DOMAIN}", PASSWORD)
        server.user_add(account.user, PASSWORD)
        with Jmap(server.address("jmap", "none"), account.user, account.password) as jmap:
            empty = jmap.call("Email/get", ids=[])["state"]
            account.deliver(b"Message-ID: <a@example.net>\r\nSubject: tea\r\n\r\nEarl Grey\r\n",
                            b"References: <a@example.net>\r\nSubject: Re: tea\r\n\r\nAssam\r\n")
            query, emails = jmap.many(("Email/query", {"sort": [{"property": "size"}], "collapseThreads": False}),
                                      ("Email/get", {"#ids": ref(0, "Email/query", "/ids"), "fetchTextBodyValues": True}))
            ids = query[1]["ids"]
            found = {one["subject"]: one for one in emails[1]["list"]}
            assert len(ids) == 2 and found["tea"]["threadId"] == found["Re: tea"]["threadId"]
            assert [value["value"] for value in found["tea"]["bodyValues"].values()] == ["Earl Grey\n"]
            assert emails[1]["state"] != empty
            boxes = {one["name"]: one["id"] for one in jmap.call("Mailbox/get", ids=None)["list"]}
            boxes["Tea"] = jmap.call("Mailbox/set", create={"t": {"name": "Tea"}})["created"]["t"]["id"]
            jmap.call("Email/set", update={
                ids[0]: {"keywords/$seen": True, "keywords/hot": True},
                ids[1]: {f"mailboxIds/{boxes['Tea']}": True, f"mailboxIds/{boxes['INBOX']}": None}})
            changed = {one["id"]: one for one in jmap.call("Email/get", ids=ids, properties=["keywords", "mailboxIds"])["list"]}
            assert changed[ids[0]]["keywords"] == {"$seen": True, "hot": True}
            assert changed[ids[1]]["mailboxIds"] == {boxes["Tea"]: True}
            assert jmap.call("Email/query", filter={"hasKeyword": "hot"})["ids"] == [ids[0]]
            changes = jmap.call("Email/changes", sinceState=empty)
            assert sorted(changes["created"]) == sorted(ids) and not changes["destroyed"] and not changes["updated"]
            full = changes["newState"]
            assert jmap.call("Email/set", destroy=[ids[0]])["destroyed"] == [ids[0]]
            jmap.call("Email/set", update={ids[1]: {"keywords/$flagged": True}})
            # In pieces, and in another order than they happened.
            told, state, more = {"created": [], "updated": [], "destroyed": []}, full, True
            while more:
                changes = jmap.call("Email/changes", sinceState=state, maxChanges=1)
                assert sum(len(changes[name]) for name in told) <= 1 and changes["oldState"] == state
                told = {name: told[name] + changes[name] for name in told}
                state, more = changes["newState"], changes["hasMoreChanges"]
            assert told == {"created": [], "updated": [ids[1]], "destroyed": [ids[0]]}
            assert state == jmap.call("Email/get", ids=[])["state"]
            if kind != "lwt own":  # which writes down what goes; of the others the state says what there was
                with pytest.raises(Refused, match="cannotCalculateChanges"):
                    jmap.call("Email/changes", sinceState="h0123456789abcdef")
            blob = jmap.upload(b"Subject: milk\n\nOat\n", "message/rfc822")
            made = jmap.call("Email/import", emails={"m": {"blobId": blob, "mailboxIds": {boxes["INBOX"]: True}}})["created"]["m"]
            assert jmap.download(made["blobId"])[1] == b"Subject: milk\r\n\r\nOat\r\n"
        client = poplib.POP3(*server.address("pop3"), timeout=60)
        client.user(account.user)
        client.pass_(account.password)
        assert client.uidl()[1] == [f"1 {made['id']}".encode()]
        client.quit()
        fresh = Account(server, f"queries@{DOMAIN}", PASSWORD)
        server.user_add(fresh.user, PASSWORD)
        with Jmap(server.address("jmap", "none"), fresh.user, fresh.password) as jmap:
            check_query_changes(jmap, fresh.deliver)


@pytest.mark.parametrize("profile", ["lwt-free", "deferred", "lwt"])
def test_a_copy_that_is_kept_by_changes(make_keyspace, profile):
    with Server(make_keyspace(profile=profile), listeners=LISTENERS) as server:
        server.domain_add(DOMAIN)
        account = Account(server, f"copy@{DOMAIN}", PASSWORD)
        server.user_add(account.user, PASSWORD)
        with Jmap(server.address("jmap", "none"), account.user, account.password) as jmap, Costs(server).of() as cost:
            change_at_random(jmap, account.deliver, profile, 50)
        assert profile == "lwt" or cost.conditional == 0, cost.names


class Wanderer(Jmap):
    """Comes to another server with each request."""

    def __init__(self, servers, account):
        super().__init__(None, account.user, account.password)
        self.addresses = itertools.cycle(server.address("jmap", "none") for server in servers)

    def http(self, *arguments, **options):
        self.close()
        self.address = next(self.addresses)
        return super().http(*arguments, **options)


@pytest.mark.parametrize("kind", ["lwt-free own", "lwt-free shared", "deferred own", "lwt own"])
def test_any_server_tells_what_changed(make_keyspace, kind):
    settings = make_keyspace(profile=kind.split()[0], shared_with_james=kind.endswith("shared"))
    with Server(settings, listeners=LISTENERS) as one, Server(settings, listeners=LISTENERS) as other:
        one.domain_add(DOMAIN)
        account = Account(one, f"wanderer@{DOMAIN}", PASSWORD)
        one.user_add(account.user, PASSWORD)
        with Wanderer([one, other, other], account) as jmap:
            change_at_random(jmap, account.deliver, kind, 40, knows_threads=kind.endswith("own"))
            # What a server forgets when it ends does not matter; too much at once does.
            state = jmap.call("Email/get", ids=[])["state"]
            account.deliver(*[f"Subject: {i}\r\n\r\n.\r\n".encode() for i in range(10)])
            one.restart(), other.restart()
            jmap.addresses = itertools.cycle([one.address("jmap", "none"), other.address("jmap", "none")])
            assert len(jmap.call("Email/changes", sinceState=state)["created"]) == 10
            account.deliver(*[f"Subject: {i}\r\n\r\n.\r\n".encode() for i in range(90)])
            if kind.endswith("own"):  # it has a change log
                assert len(jmap.call("Email/changes", sinceState=state)["created"]) == 100
                state = f"e{int(time.time()) // 86400 - 31}-" if kind == "lwt own" else "s"
            with pytest.raises(Refused, match="cannotCalculateChanges"):
                jmap.call("Email/changes", sinceState=state)


@pytest.mark.parametrize("profile", ["lwt-free", "deferred", "lwt"])
def test_the_rounds_of_a_list(make_keyspace, profile):
    """Four round trips: mailbox names, index states, index pages, message rows. The Email state is read before and after the query."""
    with Server(make_keyspace(profile=profile), listeners=LISTENERS) as server:
        server.domain_add(DOMAIN)
        account = Account(server, f"list@{DOMAIN}", PASSWORD)
        server.user_add(account.user, PASSWORD)
        account.deliver(*Generator(5).messages(60))
        with Jmap(server.address("jmap", "none"), account.user, account.password) as jmap:
            boxes = [jmap.call("Mailbox/set", create={"b": {"name": f"box {i}"}})["created"]["b"]["id"] for i in range(6)]
            ids = jmap.call("Email/query")["ids"]
            jmap.call("Email/set", update={one: {"mailboxIds": {boxes[i % 3]: True}} for i, one in enumerate(ids[:30])})
            own = jmap.account
            calls = [["Email/query", {"accountId": own, "limit": 50}, "0"],
                     ["Email/get", {"accountId": own, "#ids": ref(0, "Email/query", "/ids"), "properties": [
                         "threadId", "mailboxIds", "keywords", "from", "subject", "receivedAt", "preview", "hasAttachment"]}, "1"]]  # fmt: skip
            time.sleep(10.5)  # what others share is not known any more
            with Costs(server).of() as cost:
                answers = jmap.request(calls)["methodResponses"]
            assert len(answers[1][1]["list"]) == 50
            assert cost.rounds <= 4 and cost.log["NEWEST"] == 2, (cost.names, cost.log)
            assert (cost.names["EMAIL_INDEX_BEFORE"], cost.names["IMAP_UID_STATE_VIEW"]) == (7, 50)
            assert cost.conditional == 0
            assert cost.names["ACL_MAILBOXES"] == 2, "the rounds are those of a request that reads all"

            calls[0][1].update(limit=15, collapseThreads=True)
            account.deliver(*[b"References: <%d@example.net>\r\nSubject: Re: tea\r\n\r\n.\r\n" % (i // 2) for i in range(30)])
            with Costs(server).of() as cost:
                answers = jmap.request(calls)["methodResponses"]
            assert len({one["threadId"] for one in answers[1][1]["list"]}) == 15
            assert cost.rounds <= 5, "the INBOX needs a second index page, but the rows are read in one round trip"
            assert cost.names["IMAP_UID_STATE_VIEW"] == 29


def test_second_index_pages_are_read_together(make_keyspace):
    """With 40 mailboxes the first read takes 8 entries from each. The page needs 10 from each of four, and passes 40 removal
    markers in the INBOX."""
    with Server(make_keyspace(profile="deferred"), listeners=LISTENERS) as server:
        server.domain_add(DOMAIN)
        account = Account(server, f"boxes@{DOMAIN}", PASSWORD)
        server.user_add(account.user, PASSWORD)
        account.deliver(*[b"Subject: %d\r\n\r\n.\r\n" % i for i in range(48)])
        with Jmap(server.address("jmap", "none"), account.user, account.password) as jmap:
            made = jmap.call("Mailbox/set", create={str(i): {"name": f"box {i}"} for i in range(39)})["created"]
            ids = jmap.call("Email/query")["ids"]
            jmap.call("Email/set", update={one: {"mailboxIds": {made[str(i % 4)]["id"]: True}} for i, one in enumerate(ids)})
            with Costs(server).of() as cost:
                assert jmap.call("Email/query", limit=40)["ids"] == ids[:40]
            assert cost.rounds <= 5 and cost.names["EMAIL_INDEX_BEFORE"] == 40 + 5, cost.names


def test_reading_needs_no_consensus_in_profile_lwt(make_keyspace):
    """`conditional` also counts SERIAL reads. The restart empties the server's caches."""
    with Server(make_keyspace(profile="lwt"), listeners=LISTENERS) as server:
        server.domain_add(DOMAIN)
        account = Account(server, f"reader@{DOMAIN}", PASSWORD)
        server.user_add(account.user, PASSWORD)
        with Jmap(server.address("jmap", "none"), account.user, account.password) as jmap:
            jmap.call("Mailbox/get", ids=None)
            state = jmap.call("Email/get", ids=[])["state"]
        account.deliver(*Generator(5).messages(5))
        server.restart()
        with Jmap(server.address("jmap", "none"), account.user, account.password) as jmap:
            jmap.session()  # a login looks up the INBOX with a SERIAL read
            with Costs(server).of() as cost:
                query, emails, threads = jmap.many(
                    ("Email/query", {"limit": 50}),
                    ("Email/get", {"#ids": ref(0, "Email/query", "/ids"), "properties": ["threadId", "subject"]}),
                    ("Thread/get", {"#ids": ref(1, "Email/get", "/list/*/threadId")}))
                ids = query[1]["ids"]
                assert len(ids) == len(emails[1]["list"]) == 5 and threads[1]["list"]
                assert len(jmap.call("Email/get", ids=ids, properties=["keywords"])["list"]) == 5
                assert sorted(jmap.call("Email/changes", sinceState=state)["created"]) == sorted(ids)
            assert cost.conditional == 0, cost.names
            with Costs(server).of() as cost:
                assert jmap.call("Email/set", update={ids[0]: {"keywords/$seen": True}})["updated"]
            assert {"IMAP_UID_STATE_LIST", "MAILBOX_PATH_LIST"} <= set(cost.names), "a write keeps its SERIAL reads"


# What a method costs in profile lwt-free: statements, and rounds one behind the other. Two rounds are what the mailboxes are called and what is in
# them; of a message that goes, the content and POP3's floor are seen to behind the answer.
BUDGETS = {
    "Mailbox/get": (6, 4),  # with the stored counts, and the log since they were saved
    "Mailbox/changes": (4, 2),
    "Thread/get": (7 + 20, 5),  # with the index and the row of each message
    "Email/get": (5 + 20, 3),
    "Email/changes": (4, 2),
    "SearchSnippet/get": (7, 3),
    "Email/set": (10, 8),  # one round trip reads the deletion records of the mailboxes that hold the message
    "Email/set destroy": (19, 12),
}
# In profile deferred a mark is written before a change, and behind it.
WITH_MARKS = {"Email/set": (12, 9), "Email/set destroy": (21, 14)}


@pytest.mark.parametrize("profile", ["lwt-free", "deferred"])
def test_what_a_method_costs(make_keyspace, profile):
    with Server(make_keyspace(profile=profile), listeners=LISTENERS) as server:
        server.domain_add(DOMAIN)
        account = Account(server, f"costs@{DOMAIN}", PASSWORD)
        server.user_add(account.user, PASSWORD)
        account.deliver(*Generator(7).messages(20))
        with Jmap(server.address("jmap", "none"), account.user, account.password) as jmap:
            own, ids = jmap.account, jmap.call("Email/query")["ids"]
            threads = [one["threadId"] for one in jmap.call("Email/get", ids=ids, properties=["threadId"])["list"]]
            jmap.call("Mailbox/get", ids=None)  # the first call counts all messages
            states = {name: jmap.call(f"{name}/get", ids=[])["state"] for name in ("Mailbox", "Email")}
            arguments = {
                "Mailbox/get": {"ids": None},
                "Mailbox/changes": {"sinceState": states["Mailbox"]},
                "Thread/get": {"ids": threads},
                "Email/get": {"ids": ids, "properties": ["mailboxIds", "keywords", "from", "subject", "preview"]},
                "Email/changes": {"sinceState": states["Email"]},
                "SearchSnippet/get": {"filter": {"subject": "a"}, "emailIds": ids[:1]},
                "Email/set": {"update": {ids[0]: {"keywords/$flagged": True}}},
                "Email/set destroy": {"destroy": ids[1:2]},
            }
            found = {}
            for name, given in arguments.items():
                jmap.session()  # what others share is known for some seconds
                with Costs(server).of() as cost:
                    [[answered, _, _]] = jmap.request([[name.split()[0], {"accountId": own, **given}, "0"]])["methodResponses"]
                assert answered == name.split()[0] and cost.conditional == 0
                found[name] = (cost.count, cost.rounds, cost.names)
    budgets = {**BUDGETS, **(WITH_MARKS if profile == "deferred" else {})}
    over = {name: cost for name, cost in found.items() if cost[0] > budgets[name][0] or cost[1] > budgets[name][1]}
    assert not over, str(over)


@pytest.mark.parametrize("lacks", ["nothing else", "columns", "content"])
def test_what_is_listed_before_its_truth_has_come_is_not_gone(make_keyspace, session, lacks):
    """As in another datacenter. A truth without flagRecent is no message here, and is found by who asks everywhere."""
    with Server(make_keyspace(profile="deferred"), listeners=LISTENERS) as server:
        server.domain_add(DOMAIN)
        account = Account(server, f"half@{DOMAIN}", PASSWORD)
        server.user_add(account.user, PASSWORD)
        account.deliver(b"Subject: tea\r\n\r\nAssam\r\n")
        keyspace = server.config["cassandra"]["keyspace"]
        row = session.execute(f"SELECT mailboxId, uid, messageId FROM {keyspace}.imapUidTable").one()
        half, where = str(row.messageid), f"WHERE mailboxId = {row.mailboxid} AND uid = {row.uid}"
        session.execute(f"DELETE flagRecent FROM {keyspace}.imapUidTable {where} AND messageId = {half}")
        if lacks == "columns":
            session.execute(f"DELETE headerContent, bodyContent, envelope FROM {keyspace}.messageIdTable {where}")
        elif lacks == "content":
            session.execute(f"TRUNCATE {keyspace}.content")
        unknown = str(uuid.uuid1())
        with Jmap(server.address("jmap", "none"), account.user, account.password) as jmap:
            assert jmap.call("Email/query")["ids"] == [half]
            for ids in [[half]] if lacks == "nothing else" else [[half, unknown], [half]]:  # several are read from the list
                with pytest.raises(Refused, match="serverUnavailable"):
                    jmap.call("Email/get", ids=ids, fetchTextBodyValues=True)
            answer = jmap.call("Email/set", update={half: {"keywords/$seen": True}}, destroy=[half])
            assert answer["notUpdated"][half]["type"] == answer["notDestroyed"][half]["type"] == "serverFail"
            assert jmap.download(f"m{half}")[0].status == 503
            assert jmap.call("Email/get", ids=[unknown])["notFound"] == [unknown]
            session.execute(f"DELETE FROM {keyspace}.imapUidTable WHERE messageId = {half}")
            assert jmap.call("Email/get", ids=[half])["notFound"] == [half]
