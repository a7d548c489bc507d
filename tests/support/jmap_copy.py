# SPDX-License-Identifier: Apache-2.0
"""A client's copy of an account, kept by what Email/changes, Thread/changes and Mailbox/changes tell (RFC 8620 section 5.2), and the random work of other programs
meanwhile. Whatever they did: once the client was told everything, it has what is there."""

import random

from support.jmap import ref

PROPERTIES = ["keywords", "mailboxIds"]


def assert_same(known, there):
    """Names the objects that differ, each with the client's version and the server's."""
    there = {one["id"]: one for one in there}
    assert known == there, {key: (known.get(key), there.get(key)) for key in known | there if known.get(key) != there.get(key)}


class Copy:
    def __init__(self, jmap, knows_threads=True):
        self.jmap = jmap
        self.emails, self.threads, self.mailboxes = {}, {}, {}
        self.states = {name: jmap.call(f"{name}/get", ids=[])["state"] for name in ("Email", "Thread", "Mailbox")}
        self.knows_threads = knows_threads  # else it comes to servers that do not know those of messages that are gone

    def follow(self, name, known, most, **arguments):
        """What changed since the last time, at most so much in one answer."""
        more = True
        while more:
            (answered, changes, _), (_, created, _), (_, updated, _) = self.jmap.many(
                (f"{name}/changes", {"sinceState": self.states[name], "maxChanges": most}),
                (f"{name}/get", {"#ids": ref(0, f"{name}/changes", "/created"), **arguments}),
                (f"{name}/get", {"#ids": ref(0, f"{name}/changes", "/updated"), **arguments}))  # fmt: skip
            if answered == "error":
                assert (changes["type"], name, self.knows_threads) == ("cannotCalculateChanges", "Thread", False), changes
                self.begin_anew()
                return
            assert len(changes["created"]) + len(changes["updated"]) + len(changes["destroyed"]) <= most
            self.check_kinds(changes, known, most)
            for one in changes["destroyed"] + created["notFound"] + updated["notFound"]:
                known.pop(one, None)
            known.update({one["id"]: one for one in created["list"] + updated["list"]})
            self.states[name], more = changes["newState"], changes["hasMoreChanges"]

    def check_kinds(self, changes, known, most):
        """In pages, a known object may be reported as created. An unknown one is never reported as updated."""
        assert most < 50 or not set(changes["created"]) & set(known), changes
        assert set(changes["updated"]) <= set(known), changes

    def begin_anew(self):
        found, emails = self.jmap.many(("Email/query", {}), ("Email/get", {"#ids": ref(0, "Email/query", "/ids"), "properties": PROPERTIES}))
        assert found[0] == "Email/query"
        self.emails = {one["id"]: one for one in emails[1]["list"]}
        self.states["Email"] = self.states["Thread"] = emails[1]["state"]
        self.threads = {one["id"]: one for one in self.read_threads()}

    def read_threads(self):
        return self.jmap.many(("Email/query", {}), ("Email/get", {"#ids": ref(0, "Email/query", "/ids"), "properties": ["threadId"]}),
                              ("Thread/get", {"#ids": ref(1, "Email/get", "/list/*/threadId")}))[2][1]["list"]  # fmt: skip

    def check(self, most=50):
        self.synchronize(most)
        self.compare()

    def synchronize(self, most):
        self.follow("Email", self.emails, most, properties=PROPERTIES)
        self.follow("Thread", self.threads, most)
        self.follow("Mailbox", self.mailboxes, most)

    def compare(self):
        ids = self.jmap.call("Email/query")["ids"]
        there = self.jmap.call("Email/get", ids=ids, properties=PROPERTIES)["list"]
        assert_same(self.emails, there)
        assert_same(self.threads, self.read_threads())
        there = self.jmap.call("Mailbox/get", ids=None)["list"]
        for one in [*there, *self.mailboxes.values()]:
            one.pop("unreadThreads", None)  # a message of another mailbox may change it, which nobody is told
        assert_same(self.mailboxes, there)


def change_at_random(jmap, deliver, seed, steps, **of_copy):
    """Does STEPS things with the account that JMAP and deliveries can do, and looks now and then whether a copy has them all."""
    chance = random.Random(seed)
    (inbox,) = [one["id"] for one in jmap.call("Mailbox/get", ids=None)["list"]]
    copy = Copy(jmap, **of_copy)
    copy.mailboxes = {inbox: jmap.call("Mailbox/get", ids=[inbox])["list"][0]}
    boxes = [inbox]
    for step in range(steps):
        emails = jmap.call("Email/query")["ids"]
        email, box = chance.choice(emails) if emails else None, chance.choice(boxes)
        what = chance.choice(("deliver", "flag", "move", "copy", "destroy", "create", "rename", "remove")) if emails else "deliver"
        if what == "deliver":
            about = chance.randrange(8)
            deliver(f"References: <{about}@example.net>\r\nSubject: Re: {about}\r\n\r\n{'x' * chance.randrange(500)}\r\n".encode())
        elif what == "flag":
            some = chance.sample(emails, min(3, len(emails)))
            jmap.call("Email/set", update={one: {"keywords/" + chance.choice(["$seen", "own"]): chance.choice([True, None])} for one in some})
        elif what == "move":
            jmap.call("Email/set", update={email: {"mailboxIds": {box: True}}})
        elif what == "copy":
            jmap.call("Email/set", update={email: {f"mailboxIds/{box}": True}})
        elif what == "destroy":
            jmap.call("Email/set", destroy=[email])
        elif what == "create":
            boxes.append(jmap.call("Mailbox/set", create={"a": {"name": f"box {step}", "parentId": box}})["created"]["a"]["id"])
        elif what == "rename" and box != inbox:
            jmap.call("Mailbox/set", update={box: {"name": f"renamed {step}"}})
        elif what == "remove" and box != inbox and step % 3 == 0:
            if jmap.call("Mailbox/set", destroy=[box], onDestroyRemoveEmails=True).get("destroyed"):
                boxes.remove(box)
        if chance.random() < 0.4:
            copy.check(most=chance.choice([1, 2, 50]))
    copy.check()
