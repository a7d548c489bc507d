# SPDX-License-Identifier: Apache-2.0
"""A site with two customers: acme, which interferes, and the bank, which has the same settings and workload in every run.

Whatever the bank keeps private has MARKER in it. Every message has a tag in its subject and its Message-ID, which its replies, reports
and journal copies repeat."""

import contextlib
import dataclasses
import functools
import imaplib
import json
import re
import smtplib

from support import delegation
from support.dns import NameServer
from support.posthouse import BINARY
from support.process import until
from support.site import DOMAIN, PASSWORD, SENTINEL, Site, letter

MARKER = "zebra"
ACME, BANK = ("acme.test", "acme-shop.test"), ("bank.test", "bank-fund.test")
RELAY_CLIENT = "127.0.0.2"
STAFF = f"staff@{DOMAIN}"

AL, AMY, ART, ADA = "al@acme.test", "amy@acme.test", "art@acme.test", "ada@acme-shop.test"
ACME_GROUP, ACME_ALIAS = "all@acme.test", "sales@acme-shop.test"
FRIEND, GONE, LATE = (f"{name}@friends.example" for name in ("friend", "gone", "late"))

BEA, BEN, BO, BRUNO, INFO, TEAM, BOARD, FULL = (f"{name}@bank.test" for name in "bea ben bo bruno info team board full".split())
QUIET, LIMITED = "quiet@bank.test", "limited@bank-fund.test"
CLERK, HOARDER, ARCHIVE, HIDDEN_ALIAS, HIDDEN_GROUP = (
    f"{MARKER}-{name}@bank.test" for name in ("clerk", "hoarder", "archive", "alias", "group"))
HOME, OLD_HOME, SLOW_HOME, ADVISER, CLIENT, VAULT = (
    f"{MARKER}-{name}@private.example" for name in ("home", "old-home", "slow-home", "adviser", "client", "vault"))
BANK_USERS = [BEA, BEN, BO, BRUNO, QUIET, LIMITED, CLERK, HOARDER, ARCHIVE]
# Where the mail for each address that acme knows can end, apart from the journals.
REACH = {BEA: {BEA, HOME}, BEN: {BEN, OLD_HOME}, BO: {BO}, BRUNO: {BRUNO, SLOW_HOME}, INFO: {CLERK, OLD_HOME},
         TEAM: {CLERK, OLD_HOME, BEA, HOME, ADVISER}, BOARD: set(), FULL: {HOARDER}, QUIET: {QUIET}, LIMITED: {LIMITED}}
JOURNALS = {"bank.test": ARCHIVE, "bank-fund.test": VAULT}
UUID = r"[0-9a-f]{8}-[0-9a-f-]{27}"
# What differs between two runs: ids, times, keys and SRS hashes.
RANDOM = re.compile(UUID + r"|\b[0-9a-f]{12}\b|\d{4}-\d\d-\d\dT[\d:.]+Z?|p=[\w+/=]+|(?<=SRS0=)\w+=\w\w")
TAG = re.compile(r"\b(?:bank|extra)-\d+\b")


@dataclasses.dataclass
class Envelope:
    sender: str
    recipients: list
    is_of_bank: bool = False  # a user of the bank has submitted it


def message(tag, author, to, words=""):
    return letter(f"{tag} {words}".strip(), author, f"To: <{to}>\r\nMessage-ID: <{tag}@mail.example>\r\n")


def is_in(address, domains):
    return address.rpartition("@")[2].lower() in domains


class TwoCustomers(Site):
    def __init__(self, stack, binary=BINARY):
        resolver = stack.enter_context(NameServer({}, "127.0.0.1", 0)).endpoint
        settings = {"vault": {"days": 7}, "dns": {"resolvers": [resolver], "dnssec": "off"}, "quota": {"warnings": [50]},
                    "spam": {"header": "X-Spam-Flag: YES"}, "outbound": {"relay_networks": [f"{RELAY_CLIENT}/32"]}}
        if binary != BINARY:
            settings["compatibility_level"] = 1  # an earlier release needs it for the self-service page
        super().__init__(stack, settings, protocols=("smtp", "lmtp", "admin"), binary=binary)
        self.server.address = functools.cache(self.server.address)  # it reads the whole log
        self.relay.replies = {one: f"550 5.1.1 <{one}>: no such user" for one in (GONE, OLD_HOME)}
        self.relay.replies |= {one: f"451 4.3.0 <{one}>: later" for one in (LATE, SLOW_HOME)}
        self.envelopes = {}  # by tag
        self.tags = {}  # by trace id
        self.replies = []  # to the bank's messages
        self.host = delegation.client(self.server, "host")
        self.openapi = self.host.get("/openapi.json")
        self.add_domains()
        self.acme, self.bank = (delegation.client(self.server, domains[0], domains=domains) for domains in (ACME, BANK))
        self.furnish_acme()
        self.furnish_bank()

    def must(self, client, request, body=None):
        status, text = client.send(*request.split(), body)
        assert status < 300, (request, text)
        return text

    def add_users(self, *users):
        for user in users:
            self.must(self.host, f"PUT /users/{user}", {"password": PASSWORD})

    def add_domains(self):
        self.must(self.host, f"PUT /domains/{SENTINEL.split('@')[1]}")
        self.must(self.host, "PUT /domains/all/settings", {"isolation": "on"})
        has_customers = "customer" in self.openapi["components"]["schemas"]["DomainSettings"]["properties"]  # not in 0.2.0
        for domains in (ACME, BANK):
            for domain in domains:
                self.server.domain_add(domain)
                self.must(self.host, f"POST /domains/{domain}/dkim", {"selector": "first", "algorithm": "ed25519"})
                if has_customers:
                    self.must(self.host, f"PUT /domains/{domain}/settings", {"customer": domains[0].split(".")[0]})
        self.add_users(SENTINEL, STAFF)
        self.must(self.host, f"PUT /address/aliases/{STAFF}/sources/postmaster@{DOMAIN}")

    def furnish_acme(self):
        self.add_users(AL, AMY, ART, ADA)
        for target in (AL, AMY, FRIEND):
            self.must(self.acme, f"PUT /address/groups/{ACME_GROUP}/{target}")
        self.must(self.acme, f"PUT /address/aliases/{ADA}/sources/{ACME_ALIAS}")
        if "customer" in self.openapi["components"]["schemas"]["DomainSettings"]["properties"]:  # so that 0.2.0 shows its own leaks
            self.must(self.host, "PUT /policy/settings/acme.test/journal", {"value": VAULT})
            self.must(self.host, "DELETE /policy/settings/acme.test/journal")
            hold = json.loads(self.must(self.host, f"POST /holds/{AL}", {"reason": MARKER}))
            self.must(self.host, f"DELETE /holds/{AL}/{hold['id']}")
        self.must(self.acme, "PUT /policy/settings/acme.test/journal", {"value": ART})

    def furnish_bank(self):
        self.add_users(*BANK_USERS)
        for request, body in [
            *((f"PUT /address/forwards/{user}/targets/{target}", None) for user, target in [(BEA, HOME), (BEA, BEA), (BEN, OLD_HOME)]),
            *((f"PUT /address/groups/{group}/{member}", None)
              for group, member in [(TEAM, CLERK), (TEAM, BEA), (TEAM, ADVISER), (HIDDEN_GROUP, QUIET), (BOARD, HIDDEN_GROUP)]),
            *((f"PUT /address/aliases/{user}/sources/{alias}", None)
              for alias, user in [(INFO, CLERK), (FULL, HOARDER), (HIDDEN_ALIAS, BEA)]),
            *((f"PUT /users/{user}/mailboxes/Junk", None) for user in BANK_USERS),
            (f"PUT /policy/posters/{HIDDEN_GROUP}/{QUIET}", None), (f"PUT /policy/send-as/{INFO}/{QUIET}", None),
            (f"PUT /policy/senders/{MARKER}.example?user={BEA}", {"action": "block"}), ("PUT /policy/retention/bank.test", {"days": "900"}),
            (f"PUT /sieve/{BRUNO}/scripts/{MARKER}?activate", f'require "copy"; redirect :copy "{SLOW_HOME}";'.encode()),
            (f"PUT /sieve/{CLERK}/scripts/{MARKER}?activate", f'require "fileinto"; fileinto "{MARKER}"; redirect "{OLD_HOME}";'.encode()),
            (f"PUT /users/{CLERK}/mailboxes/{MARKER}", None),
            (f"PUT /sieve/{BEA}/scripts/rules", f"keep; # {MARKER}".encode()), (f"PUT /users/{BEA}/mailboxes/{MARKER}", None),
            (f"POST /vacation/{BO}", {"enabled": True, "textBody": "Back soon."}), (f"POST /holds/{QUIET}", {"reason": MARKER}),
            (f"POST /users/{BEA}/app-passwords", {"name": MARKER}), (f"PUT /quota/users/{HOARDER}", {"count": 1}),
            ("PUT /policy/settings/bank.test/journal", {"value": ARCHIVE}), (f"POST /policy/retention/{CLERK}/apply?dryRun", None),
        ]:  # fmt: skip
            self.must(self.bank, request, body)
        self.must(self.host, "PUT /policy/settings/bank-fund.test/journal", {"value": VAULT})
        self.must(self.host, "PUT /policy/settings/bank-fund.test/total-per-day", {"value": "3"})
        self.run("mailbox", "grant", BEA, MARKER, "anyone", "lri")
        self.post(CLIENT, [FULL])
        self.post(CLIENT, [BEA])
        [first] = self.host.get(f"/users/{BEA}/mailboxes/INBOX/messages")
        self.must(self.bank, f"DELETE /users/{BEA}/mailboxes/INBOX/messages/{first['messageId']}")
        self.settle_all()

    # ---- Mail ----

    def transact(self, sender, recipients, text, user=None, protocol="smtp", source="127.0.0.1", options=()):
        """Returns the replies by recipient, and under "MAIL" and "DATA". Unlike `send`, it continues after a refused recipient."""
        kind = smtplib.LMTP if protocol == "lmtp" else smtplib.SMTP
        with kind(*self.server.address(protocol, "none"), "client.example.net", source_address=(source, 0), timeout=120) as client:
            client.ehlo()
            if user:
                client.login(user, PASSWORD)
            replies = {"MAIL": client.mail(sender)}
            if replies["MAIL"][0] == 250:
                replies |= {one: client.rcpt(one, options) for one in dict.fromkeys(recipients)}
            if accepted := [one for one in set(recipients) if replies.get(one, [0])[0] == 250]:
                replies["DATA"] = client.data(text)
                self.tags |= dict.fromkeys(re.findall(UUID, replies["DATA"][1].decode()), TAG.findall(text.decode()))
                replies |= {f"DATA {one}": client.getreply() for one in accepted[1:] if protocol == "lmtp"}
        return replies

    def post(self, sender, recipients, user=None):
        """Sends a message of the bank's workload. Its subject is private unless acme gets it too. Acme may refuse its own copies."""
        tag = f"bank-{len(self.replies)}"
        is_shared = any(is_in(one, ACME) for one in recipients)
        self.envelopes[tag] = Envelope(sender, recipients if is_shared else [], user is not None)
        text = message(tag, sender, recipients[0], "" if is_shared else MARKER)
        replies = self.transact(sender, recipients, text, user, "submission" if user else "smtp")
        self.replies.append((tag, {step: code for step, (code, _) in replies.items() if not is_in(step, ACME)}))

    def work(self, turn):
        """Runs one turn of the bank's workload. From the fourth on, LIMITED exceeds the total of its domain."""
        partner = f"partner{turn}@example.net"
        self.post(f"{MARKER}-client{turn}@private.example", [[BEA, BEN, BO], [INFO, BRUNO, QUIET], [TEAM, HIDDEN_ALIAS, BOARD]][turn % 3])
        self.post(partner, [[AL, ACME_GROUP, ADA][turn % 3], HIDDEN_ALIAS, [BRUNO, CLERK][turn % 2]])
        self.post(LIMITED, [CLIENT], LIMITED)
        self.post(INFO, [BOARD, [OLD_HOME, SLOW_HOME, CLIENT][turn % 3]], QUIET)
        self.post(BEA, [[AMY, ACME_ALIAS, ACME_GROUP][turn % 3], CLERK, [CLIENT, SLOW_HOME][turn % 2]], BEA)

    def queued(self):
        return self.host.get("/mailQueues/outgoing/mails?limit=1000")

    def settle_queue(self):
        until(lambda: all(item["state"] != "new" for item in self.queued()))

    def settle_all(self, rounds=3):
        """Waits for all mail that earlier mail has caused. Replies and reports are made in order, and can cause others."""
        for _ in range(rounds):
            self.settle_queue()
            self.flush_notices()
        self.settle_queue()

    @contextlib.contextmanager
    def imap(self, user):
        with imaplib.IMAP4(*self.server.address("imap", "none"), timeout=120) as client:
            client.login(user, PASSWORD)
            yield client

    def mailboxes(self, user):
        """Returns (rights, [(flags, text)]) by the name of each mailbox that the user sees, and changes nothing."""
        found = {}
        with self.imap(user) as client:
            for line in client.list()[1]:
                name = line.decode().split('"." ', 1)[1]
                status, [count] = client.select(name, readonly=True)
                parts = client.fetch("1:*", "(FLAGS BODY.PEEK[])")[1] if status == "OK" and int(count) else []
                found[name] = str(client.getacl(name)), [
                    (re.search(r"FLAGS \((.*?)\)", part[0].decode())[1].replace("\\Recent", "").strip(), part[1])
                    for part in parts if isinstance(part, tuple)]
        return found

    def task_of(self, answer):
        return json.loads(answer[1]).get("taskId") if answer[0] == 201 and answer[1].startswith("{") else None
