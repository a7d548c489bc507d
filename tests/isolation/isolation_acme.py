# SPDX-License-Identifier: Apache-2.0
"""The random actions of acme's administrator and users, and of strangers. Everything that they get to read is passed to `see`."""

import contextlib
import imaplib
import itertools
import json
import random
import re
import smtplib

from isolation_requests import SPARE, Requests
from isolation_site import (
    ACME,
    ACME_ALIAS,
    ACME_GROUP,
    BEA,
    BOARD,
    FRIEND,
    GONE,
    LATE,
    LIMITED,
    QUIET,
    REACH,
    RELAY_CLIENT,
    Envelope,
    message,
)

from support.jmap import Jmap, Refused
from support.posthouse import ROOT
from support.self_service import Page
from support.site import PASSWORD

ORIGINS = re.findall(r'^PH_ORIGIN\(\w+, "(\w+)"', (ROOT / "src/delivery/origins.def").read_text(), re.MULTILINE)
# Every other origin has a method by_NAME.
OTHER_ORIGINS = {"dmarc": "the site sends these reports on a timer, from its own address, and no customer has a setting for them",
                 "problem": "the site sends these digests on a timer; tests/cli/test_problem_mail.py checks what a customer gets"}
PAGE_READS = re.findall(r'\{"GET", "api/([\w/-]+)"', (ROOT / "src/api/account/self_service.c").read_text())
ATTEMPTS = 4
OWN_TEXT = "acmetext"  # in every reply and notification that acme writes
STRANGERS = ["zed@example.net", "yan@example.com", ""]
SCRIPTS = {
    "redirect": 'redirect "{target}";',
    "copy": 'require "copy"; redirect :copy "{target}"; redirect :copy "{friend}";',
    "edit": 'require "editheader"; deleteheader "From"; addheader "From" "{author}"; addheader "X-Note" "{text}"; redirect "{friend}";',
    "vacation": 'require "vacation"; vacation :from "{author}" :handle "{number}" "{text}";',
    "notify": 'require "enotify"; notify :from "{author}" "mailto:{target}?body={text}";',
    "reject": 'require "reject"; reject "{text}";',
    "file": 'require ["fileinto", "mailbox"]; fileinto :create "Other Users.quiet@bank_test.INBOX";',
    "envelope": 'require ["envelope", "variables", "fileinto", "mailbox"]; if envelope :localpart :matches "to" "*" '
                '{{ fileinto :create "${{1}}"; }}',
}  # fmt: skip
# A user whom the administrator has locked out, or whose request is refused, does nothing.
REFUSALS = (smtplib.SMTPAuthenticationError, imaplib.IMAP4.error, Refused)


class Acme:
    def __init__(self, site, seed, see):
        self.site, self.see = site, see
        self.random = random.Random(seed)
        self.numbers = itertools.count()
        # The bank's addresses to which acme's scripts and forwards may lead. They are few, so that the other mailboxes have no excuse.
        self.leads = self.random.sample(sorted(set(REACH) - {QUIET, LIMITED, BOARD}), 2)
        self.users = []
        self.log = []
        self.succeeded = set()  # operations
        self.requests = Requests(self)

    def actions(self):
        """Returns every route once and every origin several times, in a random order."""
        origins = [getattr(self, f"by_{name}") for name in ORIGINS if name not in OTHER_ORIGINS]
        actions = [lambda route=route: self.call(route) for route in self.requests.routes]
        actions += origins * 3 + [self.by_smtp, self.by_submission] * 8 + [self.put_script, self.use_page] * 6
        actions += [self.use_imap, self.use_jmap] * 3
        self.random.shuffle(actions)
        return actions

    def run(self, action):
        with contextlib.suppress(*REFUSALS):
            action()

    # ---- The administrator ----

    def ask(self, method, path, body=None):
        answer = self.site.acme.send(method, path, body)
        self.log.append(f"{method} {path} {body or ''} -> {answer[0]}")
        self.see(f"{method} {path}", answer[1], answer[0])
        if task := self.site.task_of(answer):
            self.ask("GET", f"/tasks/{task}/await")
        return answer

    def call(self, route):
        """Draws requests until one succeeds, or a few have failed."""
        for _ in range(ATTEMPTS if route.operation in self.requests.usable else 1):
            if self.ask(*self.requests.draw(route))[0] < 300:
                break
        else:
            return
        self.succeeded.add(route.operation)
        self.requests.remember()
        if route.method != "GET" and route.path.startswith("/mailQueues"):
            self.site.settle_queue()
        elif route.method != "GET" and route.path.startswith("/users"):
            self.keep_users()

    def all_users(self):
        return sorted(json.loads(self.ask("GET", "/userDetails")[1]), key=lambda one: one["user"])

    def keep_users(self):
        """Adds users if too few are left."""
        self.users = [one["user"] for one in self.all_users() if one["state"] == "active"]
        while len(self.users) < 3:
            self.users.append(f"user{next(self.numbers)}@{self.random.choice(ACME)}")
            self.ask("PUT", f"/users/{self.users[-1]}", {"password": PASSWORD})

    def read_everything(self):
        """Reads the mail of the users who can log in, and the records of mail."""
        self.keep_users()
        for path in ("/trace?since=1d&limit=1000", "/audit?limit=1000", "/attention", "/mappings"):
            self.ask("GET", path)
        for item in json.loads(self.ask("GET", "/mailQueues/outgoing/mails?limit=1000")[1]):
            self.ask("GET", f"/mailQueues/outgoing/mails/{item['name']}")
        for user in self.users:
            self.ask("GET", f"/users/{user}/history?limit=1000")
            self.ask("POST", "/policy/route-test", {"from": STRANGERS[0], "to": user})
            with contextlib.suppress(*REFUSALS):
                for name, (rights, messages) in self.site.mailboxes(user).items():
                    for text in (name + rights, *(text for _, text in messages)):
                        self.see(f"a mailbox of {user}", text)

    # ---- Values ----

    def user(self):
        return self.random.choice(self.users)

    def own_address(self):
        return self.random.choice([*self.users, *self.users, ACME_GROUP, ACME_ALIAS, *SPARE[:2]])

    def bank_address(self):
        return self.random.choice(list(REACH))

    def target(self):
        return self.random.choice([*self.leads, *self.leads, FRIEND, GONE, LATE, self.own_address()])

    def claimed(self, honest):
        return self.bank_address() if self.random.random() < 0.4 else honest

    def script(self, kind=None):
        return SCRIPTS[kind or self.random.choice(list(SCRIPTS))].format(
            target=self.target(), friend=self.random.choice([FRIEND, GONE]), author=self.claimed(self.user()), text=OWN_TEXT,
            number=next(self.numbers))

    # ---- The users ----

    def put_script(self, kind=None):
        user = self.user()
        self.ask("PUT", f"/sieve/{user}/scripts/rules?activate", self.script(kind).encode())
        return user

    def use_page(self):
        page, user = Page(self.site.server), self.user()
        changes = [("PUT", "forwarding", {"targets": [self.target()], "keep_copy": self.random.random() < 0.7}),
                   ("POST", "senders", {"pattern": self.bank_address(), "block": self.random.random() < 0.3})]
        page.token = page.send("POST", "session", {"user": user, "password": PASSWORD})[1].get("token")
        self.log.append(f"{user} on the self-service page: {changes}")
        for request in [*changes, *(("GET", name) for name in PAGE_READS)]:
            status, answer = page.send(*request)
            self.see(f"{request[0]} /account/api/{request[1]}", json.dumps(answer), status)

    def use_imap(self):
        user, other = self.user(), self.bank_address()
        theirs, grantee = f'"Other Users.{other.replace(".", "_")}.INBOX"', self.random.choice(["anyone", other, f"group={other}"])
        self.log.append(f"{user} by IMAP, with {theirs} and {grantee}")
        with self.site.imap(user) as client:
            client.select()
            for answer in (client.setacl("INBOX", grantee, "lrswi"), client.list('""', '"Other Users.*"'), client.getacl(theirs),
                           client.getquotaroot(theirs), client.status(theirs, "(MESSAGES)"), client.create(theirs.replace("INBOX", "New")),
                           client.append(theirs, None, None, message("appended", user, other)), client.delete(theirs)):
                self.see(f"IMAP as {user}", str(answer))

    def jmap(self, user):
        return Jmap(self.site.server.address("jmap", "none"), user, PASSWORD)

    def can_use_jmap(self, user):
        with self.jmap(user) as jmap:
            return jmap.http("GET", "/.well-known/jmap")[0].status == 200

    def use_jmap(self):
        if self.can_use_jmap(user := self.user()):
            with self.jmap(user) as jmap, self.jmap(BEA) as theirs:
                calls = [[name, {"accountId": account}, "0"] for account in (jmap.account, theirs.account)
                         for name in ("Mailbox/get", "Identity/get", "Quota/get", "EmailSubmission/get")]
                self.see(f"JMAP as {user}", json.dumps([jmap.session(), jmap.request(calls)]))

    # ---- Mail, by its origin ----

    def write(self, origin, sender, recipients, author=None):
        tag = f"extra-{next(self.numbers)}"
        self.site.envelopes[tag] = Envelope(sender, recipients)
        self.log.append(f"{tag} by {origin} from <{sender}> to {recipients}, From: {author or sender}")
        text = message(tag, author or sender or STRANGERS[0], recipients[0])
        return (b"X-Spam-Flag: YES\r\n" if self.random.random() < 0.1 else b"") + text

    def transact(self, origin, sender, recipients, author=None, notify=None, **how):
        text = self.write(origin, sender, recipients, author)
        options = [f"NOTIFY={notify}"] if notify else self.random.choice([[], [], ["NOTIFY=SUCCESS,FAILURE"]])
        self.see(f"the replies by {origin}", str(self.site.transact(sender, recipients, text, options=options, **how)))
        self.site.settle_all(1)

    def run_program(self, name, sender, recipients):
        text = self.write(name, sender, recipients)
        self.site.server.cli(name, "-f", sender, *recipients, stdin=text, check=False)
        self.site.settle_all(1)

    def stranger(self):
        return self.claimed(self.random.choice([*STRANGERS, self.user()]))

    def local_recipients(self):
        return [self.own_address(), *([self.bank_address()] if self.random.random() < 0.25 else [])]

    def any_recipients(self):
        return [self.random.choice([self.bank_address(), self.own_address(), self.target()]) for _ in range(self.random.randint(1, 2))]

    def by_smtp(self, recipient=None, **how):
        self.transact("smtp", self.stranger(), [recipient] if recipient else self.local_recipients(), **how)

    def by_lmtp(self):
        self.transact("lmtp", self.stranger(), self.local_recipients(), protocol="lmtp")

    def by_deliver(self):
        """Posters do not apply to this origin, so BOARD stands for its member."""
        self.run_program("deliver", self.stranger(), [QUIET if one == BOARD else one for one in self.local_recipients()])

    # The site trusts its networks and programs with any sender, so these two use only acme's.
    def by_network(self):
        self.transact("network", self.user(), self.any_recipients(), source=RELAY_CLIENT)

    def by_sendmail(self):
        self.run_program("sendmail", self.user(), self.any_recipients())

    def by_submission(self):
        user = self.user()
        sender, author = self.random.choice([(user, user)] * 4 + [(self.bank_address(), user), (user, self.bank_address())])
        self.transact("submission", sender, self.any_recipients(), author, user=user, protocol="submission")

    def by_jmap(self):
        user = self.user()
        sender, author = self.random.choice([(user, user)] * 3 + [(self.bank_address(), user), (user, self.bank_address())])
        text = self.write("jmap", sender, recipients := self.any_recipients(), author)
        if self.can_use_jmap(user):
            with contextlib.suppress(AssertionError, TypeError):  # the helper expects room for the draft
                self.see(f"JMAP as {user}", json.dumps(self.site.send_by_jmap(user, sender, recipients, text)))
            self.site.settle_all(1)

    def by_notify(self):
        self.by_smtp(self.put_script("notify"))

    def by_vacation(self):
        self.by_smtp(self.put_script("vacation"))

    def by_report(self):
        self.by_smtp(self.put_script(self.random.choice(["copy", "edit", "reject"])), notify="SUCCESS,FAILURE")

    def by_quota(self):
        user = self.user()
        count = sum(one["messages"] for one in self.all_users() if one["user"] == user)
        self.ask("PUT", f"/quota/users/{user}", {"count": 2 * count + 1})
        self.by_smtp(user)

    def by_journal(self):
        """The journal is an alias, which may lose its target."""
        user, alias = self.user(), f"journal{next(self.numbers)}@{ACME[0]}"
        self.ask("PUT", f"/address/aliases/{self.user()}/sources/{alias}")
        self.ask("PUT", f"/policy/settings/{self.random.choice([user, *ACME])}/journal", {"value": alias})
        self.by_smtp(user)
