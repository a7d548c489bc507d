# SPDX-License-Identifier: Apache-2.0
"""A differential test of JMAP's changes. IMAP, POP3, LMTP and JMAP clients change an account at random. A client that applies only the
reported changes must end with what a full read gives. `cannotCalculateChanges` is a failure."""

import collections
import concurrent.futures
import contextlib
import difflib
import functools
import poplib
import random

from support import imap
from support.jmap import Jmap
from support.jmap_copy import Copy

NAMES = ["Work", "Old", "Other"]
FLAGS = [b"\\Seen", b"\\Flagged", b"\\Deleted", b"\\Deleted"]
NEWEST = [{"property": "receivedAt", "isAscending": False}]
OLDEST = [{"property": "receivedAt"}]
ALL = 1000  # as a limit, which makes a query by date use the email index


class Session(Jmap):
    """Reads the account's id only once."""

    @functools.cached_property
    def account(self):
        return super().account


def jmap_of(account):
    return Session(account.server.address("jmap", "none"), account.user, account.password)


def imap_of(account):
    return imap.Client(account.server.address("imap"), account.user, account.password)


def mailbox_ids(jmap):
    return {one["name"]: one["id"] for one in jmap.call("Mailbox/get", ids=None, properties=["name"])["list"]}


def message(thread):
    return b"References: <%d@example.net>\r\nSubject: Re: %d\r\n\r\ntext\r\n" % (thread, thread)


class Listing:
    """The results of a query, as kept by Email/queryChanges."""

    def __init__(self, jmap, **query):
        self.jmap, self.query = jmap, query
        found = jmap.call("Email/query", limit=ALL, **query)
        assert found["canCalculateChanges"]
        self.ids, self.state = found["ids"], found["queryState"]

    def request(self):
        return "Email/queryChanges", {"sinceQueryState": self.state, **self.query}

    def apply(self, changes):
        assert changes.get("oldQueryState") == self.state, (self.query, changes)
        self.ids = [one for one in self.ids if one not in changes["removed"]]
        for added in changes["added"]:
            assert added["index"] <= len(self.ids) and added["id"] not in self.ids, (added, len(self.ids), self.query, changes)
            self.ids.insert(added["index"], added["id"])
        self.state = changes["newQueryState"]

    def follow(self):
        """Returns the ids that were removed and added."""
        changes = self.jmap.many(self.request())[0][1]
        self.apply(changes)
        return changes["removed"], [one["id"] for one in changes["added"]]

    def compare(self):
        """Without a limit, the server reads every message instead of the index."""
        ids = self.jmap.call("Email/query", **self.query)["ids"]
        assert self.ids == ids, (self.query, [line for line in difflib.ndiff(self.ids, ids) if line[0] in "+-"])


class Client(Copy):
    def __init__(self, jmap):
        super().__init__(jmap)
        self.begin_anew()
        self.mailboxes = {one["id"]: one for one in jmap.call("Mailbox/get", ids=None)["list"]}
        self.is_racing = False
        self.listings = []
        self.query_again()

    def query_again(self):
        boxes = mailbox_ids(self.jmap)
        inbox = {"inMailbox": boxes.pop("INBOX")}
        other = {"inMailbox": boxes[min(boxes)]} if boxes else inbox
        queries = [{"filter": inbox, "sort": NEWEST},
                   {"filter": other, "sort": OLDEST},
                   {"sort": NEWEST},
                   {"filter": {"before": "2015-01-06T00:00:00Z"}, "sort": OLDEST},
                   {"filter": {**inbox, "notKeyword": "$seen"}, "sort": NEWEST},
                   {"filter": {"operator": "NOT", "conditions": [other]}, "sort": OLDEST},
                   {"filter": {**inbox, "subject": "Re"}, "sort": [{"property": "size"}]},
                   {"filter": inbox, "sort": [{"property": "hasKeyword", "keyword": "$flagged"}, {"property": "subject"}]}]
        self.listings = [Listing(self.jmap, **query, collapseThreads=collapses) for query in queries for collapses in (False, True)]

    def check_kinds(self, changes, known, most):
        """A message that lost \\Deleted may be reported as created. So may any in pages, or during other changes."""
        assert self.is_racing or most < ALL or set(changes["updated"]) <= set(known), changes

    def synchronize(self, most):
        super().synchronize(most)
        responses = self.jmap.many(*(listing.request() for listing in self.listings))
        for listing, (_, changes, _) in zip(self.listings, responses, strict=True):
            listing.apply(changes)

    def compare(self):
        super().compare()
        for listing in self.listings:
            listing.compare()


class Writer:
    """Changes the account. Another writer may have removed what an operation needs, so refusals are only counted."""

    def __init__(self, account, seed, threads):
        self.account, self.rng, self.threads = account, random.Random(seed), threads
        self.jmap, self.imap = jmap_of(account), imap_of(account)
        self.outcomes = collections.Counter()

    def close(self):
        self.jmap.close()
        self.imap.close()

    def run(self, steps):
        weights = {self.deliver: 3, self.append: 3, self.store: 5, self.undelete: 2, self.copy: 4, self.expunge: 1, self.delete_by_pop3: 1,
                   self.set_email: 4, self.change_mailbox: 2}
        for operation in self.rng.choices(list(weights), list(weights.values()), k=steps):
            try:
                operation()
                self.outcomes["done"] += 1
            except (imap.Refused, poplib.error_proto):
                self.outcomes["refused"] += 1
            except ConnectionError:  # the selected mailbox was deleted
                self.outcomes["refused"] += 1
                self.imap.close()
                self.imap = imap_of(self.account)

    def some(self, items):
        return self.rng.sample(items, min(len(items), self.rng.randint(1, 3)))

    def mailbox(self):
        return self.rng.choice(["INBOX", *sorted(mailbox_ids(self.jmap))]).encode()

    def deliver(self):
        self.account.deliver(message(self.rng.randrange(self.threads)))

    def append(self, mailbox=None):
        text = message(self.rng.randrange(self.threads))
        flag = self.rng.choice([*FLAGS[:3], *[b""] * 12])
        self.imap.command(b'APPEND %s (%s) "0%d-Jan-2015 00:00:00 +0000" {%d+}\r\n%s'
                          % (mailbox or self.mailbox(), flag, self.rng.randint(1, 9), len(text), text))

    def on_some(self, command, rest):
        self.imap.command(b"SELECT " + self.mailbox())
        uids = self.some(self.imap.search(b"UID SEARCH ALL"))
        if uids:
            self.imap.command(b"UID %s %s %s" % (command, b",".join(b"%d" % uid for uid in uids), rest))
        self.imap.command(b"UNSELECT")

    def store(self):
        self.on_some(b"STORE", b"%sFLAGS (%s)" % (self.rng.choice([b"+", b"+", b"-"]), self.rng.choice(FLAGS)))

    def undelete(self):
        self.imap.command(b"SELECT " + self.mailbox())
        for uid in self.some(self.imap.search(b"UID SEARCH DELETED")):
            self.imap.command(b"UID STORE %d -FLAGS (\\Deleted)" % uid)
        self.imap.command(b"UNSELECT")

    def copy(self):
        self.on_some(self.rng.choice([b"COPY", b"MOVE"]), self.mailbox())

    def expunge(self):
        self.imap.command(b"SELECT " + self.mailbox())
        self.imap.command(b"CLOSE")

    def delete_by_pop3(self):
        with self.account.pop3() as pop3:
            for number in self.some(range(1, pop3.stat()[0] + 1)):
                pop3.dele(number)

    def set_email(self):
        box = mailbox_ids(self.jmap).get(self.mailbox().decode(), "missing")
        ids = self.some(self.jmap.call("Email/query")["ids"])
        patch = self.rng.choice([None, {"mailboxIds": {box: True}}, {f"mailboxIds/{box}": True}, {f"mailboxIds/{box}": None},
                                 {"keywords/$seen": self.rng.choice([True, None])}, {"keywords/$flagged": True}])
        self.jmap.many(("Email/set", {"update": dict.fromkeys(ids, patch)} if patch else {"destroy": ids}))

    def change_mailbox(self):
        boxes = mailbox_ids(self.jmap)
        name = self.rng.choice(NAMES)
        unused = [one for one in NAMES if one not in boxes]
        if name not in boxes:
            self.imap.command(b"CREATE " + name.encode())
        elif unused and self.rng.random() < 0.4:
            self.imap.command(f"RENAME {name} {unused[0]}".encode())
        elif self.rng.random() < 0.5:
            self.imap.command(b"DELETE " + name.encode())
        else:
            self.jmap.many(("Mailbox/set", {"destroy": [boxes[name]], "onDestroyRemoveEmails": True}))


def check_model(account, seed, rounds, is_large=False):
    """Odd rounds run two writers concurrently with the client. With IS_LARGE, queries have more results than their states digest."""
    rng = random.Random(seed)
    with contextlib.ExitStack() as stack:
        writers = [stack.enter_context(contextlib.closing(Writer(account, f"{seed} {i}", 300 if is_large else 7))) for i in range(2)]
        pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(len(writers)))
        writers[0].imap.command(b"CREATE Work")
        for _ in range(130 if is_large else 10):
            writers[0].append(b"INBOX")
        client = Client(stack.enter_context(jmap_of(account)))
        for number in range(rounds):
            client.is_racing = number % 2 == 1
            if client.is_racing:
                running = [pool.submit(writer.run, 8) for writer in writers]
                if rng.random() < 0.3:
                    client.query_again()
                while not all(one.done() for one in running):
                    client.synchronize(rng.choice([2, ALL, ALL]))
                for one in running:
                    one.result()
            else:
                writers[0].run(rng.choice([1, 4, 15]))
            client.check(rng.choice([1, 3, ALL, ALL]))
        outcomes = writers[0].outcomes + writers[1].outcomes
        assert outcomes["done"] > 3 * outcomes["refused"], outcomes
