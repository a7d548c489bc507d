# SPDX-License-Identifier: Apache-2.0
"""Checks of the email index for every engine: its answers must be those of reading every message."""

import collections
import datetime
import imaplib
import json
import random
import time

from support.jmap import ref

START = datetime.datetime(2015, 1, 1, tzinfo=datetime.UTC)
PAGE = 10


def message(number, thread):
    return (f"From: sender{number * 7 % 11}@example.net\r\nMessage-ID: <{number}@example.net>\r\n"
            f"References: <thread{thread}@example.net>\r\nSubject: tea\r\n\r\nCup {number}\r\n").encode()


def import_old_mail(account, count, mailbox="INBOX"):
    """Imports threads of two messages, one message an hour, with dates in another order than the messages."""
    hours = list(range(count))
    random.Random(count).shuffle(hours)
    mbox = account.server.directory / "old.mbox"
    mbox.write_bytes(b"".join(f"From a@example.net {(START + datetime.timedelta(hours=hour)).ctime()}\n".encode()
                              + message(hour, hour // 2).replace(b"\r", b"") + b"\n" for hour in hours))
    account.server.cli("import", account.user, mbox, "--mailbox", mailbox, timeout=600)


def await_index(server):
    """Waits until this run of the server has completed an index."""
    deadline = time.monotonic() + 120
    while not json.loads(server.cli("--json", "status").stdout)["statements"].get("EMAIL_INDEX_STATE_SET", {}).get("count"):
        assert time.monotonic() < deadline, server.log_tail()
        time.sleep(0.05)


def inbox_of(jmap):
    return jmap.call("Mailbox/query", filter={"role": "inbox"})["ids"][0]


def by_date(is_ascending):
    return [{"property": "receivedAt", "isAscending": is_ascending}]


def first_pages(jmap, inbox):
    """Sends the request with which clients open a mailbox, in each of its variants."""
    for query in ({"filter": where, "sort": by_date(is_ascending), "collapseThreads": collapses}
                  for where in (None, {"inMailbox": inbox}) for is_ascending in (False, True) for collapses in (False, True)):
        answers = jmap.many(
            ("Email/query", {**query, "limit": PAGE, "calculateTotal": True}),
            ("Email/get", {"#ids": ref(0, "Email/query", "/ids"), "properties": ["threadId"]}),
            ("Thread/get", {"#ids": ref(1, "Email/get", "/list/*/threadId")}),
            ("Email/get", {"#ids": ref(2, "Thread/get", "/list/*/emailIds"), "properties": ["subject"]}))
        assert len(answers[0][1]["ids"]) == PAGE and len(answers[3][1]["list"]) >= PAGE, answers


def scanned(jmap, query):
    """The index has only one order, so a second comparator makes the server read every message."""
    return jmap.call("Email/query", **{**query, "sort": 2 * query.get("sort", by_date(False))})


def check_threads(jmap):
    ids = scanned(jmap, {"sort": by_date(True)})["ids"]
    emails = jmap.call("Email/get", ids=ids, properties=["threadId", "receivedAt"])["list"]
    expected = collections.defaultdict(set)
    for email in emails:
        expected[email["threadId"]].add(email["id"])
    dates = {email["id"]: email["receivedAt"] for email in emails}
    assert [dates[one] for one in ids] == sorted(dates.values())
    threads = jmap.call("Thread/get", ids=list(expected))["list"]
    assert {one["id"]: sorted(one["emailIds"]) for one in threads} == {key: sorted(ids) for key, ids in expected.items()}
    for thread in threads:
        assert [dates[one] for one in thread["emailIds"]] == sorted(dates[one] for one in thread["emailIds"])


def check_pages(jmap, rng, mailboxes, times=8):
    for _ in range(times):
        where = rng.choice([{}, {"inMailbox": rng.choice(mailboxes)}])
        if rng.random() < 0.3:
            where[rng.choice(["before", "after"])] = f"2015-01-0{rng.randint(1, 9)}T00:00:00Z"
        if rng.random() < 0.5:
            where |= rng.choice([{"notKeyword": "$seen"}, {"hasKeyword": "$flagged"}, {"inMailboxOtherThan": [rng.choice(mailboxes)]},
                                 {"text": "cup"}, {"from": "sender3"}])
        query = {"filter": where or None, "sort": by_date(rng.random() < 0.5), "collapseThreads": rng.random() < 0.5}
        everything = scanned(jmap, query)["ids"]
        query |= {"limit": rng.choice([0, 1, 3, 20]), "calculateTotal": rng.random() < 0.5}
        if everything and rng.random() < 0.3:
            query |= {"anchor": rng.choice(everything), "anchorOffset": rng.randint(-3, 3)}
        else:
            query["position"] = rng.choice([0, 0, 0, 2, 11, -4])
        found, expected = jmap.call("Email/query", **query), scanned(jmap, query)
        for name in ("ids", "position", "total", "canCalculateChanges"):
            assert found.get(name) == expected.get(name), (name, query)


def filtered_queries(jmap):
    """Returns queries that most messages of import_old_mail match."""
    other = jmap.call("Mailbox/set", create={"new": {"name": "Other"}})["created"]["new"]["id"]
    filters = [{"inMailbox": inbox_of(jmap), "notKeyword": "$seen"}, {"inMailboxOtherThan": [other]}, {"text": "cup"}]
    return other, [{"filter": where, "sort": by_date(is_ascending)} for where in filters for is_ascending in (False, True)]


def check_filtered_changes(jmap, account, seed, rounds):
    """Follows queries whose states digest only their first results, with changes before and after that boundary."""
    rng = random.Random(seed)
    import_old_mail(account, 150)
    other, queries = filtered_queries(jmap)
    everything = scanned(jmap, {})["ids"]
    lists = [scanned(jmap, query)["ids"] for query in queries]
    states = [jmap.call("Email/query", **query, limit=PAGE)["queryState"] for query in queries]
    for number in range(rounds):
        flagged, read, moved, destroyed = rng.sample(everything, 4)
        everything.remove(destroyed)
        jmap.call("Email/set", destroy=[destroyed], update={
            flagged: {"keywords/$flagged": True}, read: {"keywords/$seen": True}, moved: {"mailboxIds": {other: True}}})
        account.deliver(message(1000 + number, 1000 + number))
        for at, query in enumerate(queries):
            changes = jmap.call("Email/queryChanges", **query, sinceQueryState=states[at], calculateTotal=number % 2 == 1)
            is_keyword_filter = "notKeyword" in query["filter"]
            if flagged in (lists[at][:64] if is_keyword_filter else lists[at]):
                assert flagged not in changes["removed"], query
            lists[at] = [one for one in lists[at] if one not in changes["removed"]]
            for added in changes["added"]:
                lists[at].insert(added["index"], added["id"])
            assert lists[at] == scanned(jmap, query)["ids"], query
            page = jmap.call("Email/query", **query, position=70, limit=PAGE)
            assert page["ids"] == lists[at][70:70 + PAGE]
            states[at] = changes["newQueryState"]
            assert page["queryState"] == states[at] == jmap.call("Email/query", **query, calculateTotal=True)["queryState"]


class RandomAccount:
    """Changes an account by delivery, import, JMAP and, if there is `imap`, by IMAP."""

    def __init__(self, jmap, account, imap, seed):
        self.jmap, self.account, self.imap, self.rng = jmap, account, imap, random.Random(seed)
        made = jmap.call("Mailbox/set", create={name: {"name": name} for name in ("One", "Two")})["created"]
        self.mailboxes = [inbox_of(jmap), *(one["id"] for one in made.values())]

    def new_message(self):
        return message(self.rng.randrange(10**9), self.rng.randrange(8))

    def old_date(self):
        """Few dates, so that many messages share one."""
        return START + datetime.timedelta(days=self.rng.randrange(9))

    def some_mailboxes(self):
        return dict.fromkeys(self.rng.sample(self.mailboxes, self.rng.randint(1, 2)), True)

    def change(self):
        jmap, rng = self.jmap, self.rng
        ids = scanned(jmap, {})["ids"]
        kind = rng.choice(["deliver", "import", "import", "move", "flag", "destroy", "append", "mark"])
        if kind == "deliver":
            self.account.deliver(self.new_message())
        elif kind == "append" and self.imap:
            assert self.imap.append("One", None, imaplib.Time2Internaldate(self.old_date()), self.new_message())[0] == "OK"
        elif kind == "mark" and self.imap:
            count = int(self.imap.select(rng.choice(["INBOX", "One"]))[1][0])
            if count > 0:
                self.imap.store("1:*" if rng.random() < 0.3 else "1", "-FLAGS", r"\Deleted")
                self.imap.store(str(rng.randint(1, count)), "+FLAGS", r"\Deleted")
        elif kind == "move" and ids:
            assert jmap.call("Email/set", update={rng.choice(ids): {"mailboxIds": self.some_mailboxes()}})["updated"]
        elif kind == "flag" and ids:
            assert jmap.call("Email/set", update={rng.choice(ids): {"keywords/$seen": True}})["updated"]
        elif kind == "destroy" and ids:
            assert jmap.call("Email/set", destroy=[rng.choice(ids)])["destroyed"]
        else:
            email = {"blobId": jmap.upload(self.new_message()), "mailboxIds": self.some_mailboxes(),
                     "receivedAt": self.old_date().strftime("%Y-%m-%dT%H:%M:%SZ")}
            assert jmap.call("Email/import", emails={"m": email})["created"]


def check_random_account(jmap, account, imap, seed, rounds):
    """Compares pages and threads after each round of changes, and follows two queries by Email/queryChanges."""
    changing = RandomAccount(jmap, account, imap, seed)
    followed = [{"sort": by_date(True)}, {"filter": {"inMailbox": changing.mailboxes[0]}}]
    for _ in range(rounds):
        before = [jmap.call("Email/query", **query, limit=1000) for query in followed]
        for _ in range(12):
            changing.change()
        check_pages(jmap, changing.rng, changing.mailboxes)
        check_threads(jmap)
        for query, old in zip(followed, before, strict=True):
            changes = jmap.call("Email/queryChanges", **query, sinceQueryState=old["queryState"], calculateTotal=True)
            ids = [one for one in old["ids"] if one not in changes["removed"]]
            for one in changes["added"]:
                ids.insert(one["index"], one["id"])
            assert (ids, changes["total"]) == (scanned(jmap, query)["ids"], len(ids))
