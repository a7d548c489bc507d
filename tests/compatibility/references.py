# SPDX-License-Identifier: Apache-2.0
"""Records that name an address or a domain whose holder has changed, and imported mail (record_kind.py)."""

import json
import os
import pathlib
import smtplib
import tempfile

from features import OUTSIDER
from interface import request
from record_kind import DOMAIN, STRANGER, Kind, addresses
from scenario import PASSWORD, connect_jmap, message
from stores import is_shared_with_james
from support.logins import OK
from support.process import until
from support.sign_in import Console


def accounts_of(server, user):
    with connect_jmap(server, user) as jmap:
        return sorted(account["name"] for account in jmap.session()["accounts"].values())


def queue_held(kind, user):
    """Submits a message while the relay is down, and holds it. Returns its id."""
    with smtplib.SMTP(*kind.server.address("submission"), local_hostname="client.example.net", timeout=60) as client:
        client.login(user, PASSWORD)
        client.sendmail(user, [OUTSIDER], f"From: {user}\r\nSubject: held\r\n\r\nText\r\n")
    [waiting] = until(lambda: kind.run(f"queue list --state deferred --sender {user}"))
    kind.run(f"queue hold {waiting['id']}")
    return waiting["id"]


def redirect(kind, user, target):
    kind.run(f"sieve put {user} copy --activate", stdin=f'require "copy"; redirect :copy "{target}";'.encode())


class FormerHolders(Kind):
    """Three people whom all kinds of record name. One was renamed and one removed, and others have their addresses now.
    The third was renamed, and keeps the first address as an alias. The checks compare with what the release did for each."""

    is_possible_with_james = False
    FATES = ("renamed", "removed", "aliased")

    @staticmethod
    def names(fate):
        return addresses(" ".join(f"{fate}-{part}" for part in "person now colleague boss alias tagged group".split()))

    def add_person(self, fate):
        person, _, colleague, boss, alias, tagged, group = self.names(fate)
        self.add(person, colleague, boss)
        self.account(person).deliver(message("deleted"), message("for-the-first-holder"))
        self.delete_first(person)
        self.run(f"mailbox create {colleague} Team", f"mailbox grant {colleague} Team {person} lrs",
                 f"mailbox grant {person} INBOX {colleague} lr", f"deputy add {boss} {person} --read-only",
                 f"send-as grant {colleague} {person}", f"send-as grant {person} {colleague}",
                 f"alias add {alias} {person}", f"alias add {tagged} {person.replace('@', '+tag@')}",
                 f"alias add {group} {person} --type group", f"alias add {group} {boss} --type group", f"poster add {group} {person}",
                 f"alias add {boss} {person} --type forward", f"policy set {colleague} journal {person}",
                 f"sender block pest@example.net --user {person}", f"quota set {person} --messages 77",
                 f"retention set {person} never --yes", f"admin add {person} --role auditor")  # fmt: skip
        redirect(self, colleague, person)
        return {"app_password": self.run(f"app-password create {person} phone")["password"],
                "token": self.run(f"token create {fate} --user {person} --days 0")["token"],
                "queued": queue_held(self, person)}  # fmt: skip

    def record(self):
        recorded = {fate: self.add_person(fate) for fate in self.FATES}
        (renamed, new_name, *_), (removed, *_), (aliased, longer_name, *_) = map(self.names, self.FATES)
        self.run(f"user rename {renamed} {new_name} --no-alias", f"user remove {removed} --yes --force",
                 f"user rename {aliased} {longer_name}")  # fmt: skip
        for address in (renamed, removed):
            self.add(address)
            self.account(address).deliver(message("for-the-second-holder"))
        for fate, values in recorded.items():
            values |= {"lasting": self.read_lasting(fate, values), "expiring": self.read_expiring(fate)}
        return recorded

    def holders(self, fate):
        person, now, *_ = self.names(fate)
        return {"renamed": [person, now], "removed": [person], "aliased": [now]}[fate]

    def read_lasting(self, fate, secrets):
        person, _, colleague, boss, alias, tagged, group = self.names(fate)
        found = {f"mail for {address}": self.outcomes(STRANGER, address) for address in (person, colleague, boss, alias, tagged, group)}
        found["accounts of the colleague"] = accounts_of(self.server, colleague)
        status, session = request(self.server, "jmap", "GET", "/jmap/session", secrets["token"])
        found["user of the token"] = json.loads(session)["username"] if status == 200 else None
        for user in self.holders(fate):
            found[user] = {
                "id": self.run(f"user show {user}")["id"],
                "mail": [self.subjects(user), self.account(user).uidl()],
                "accounts": accounts_of(self.server, user),
                "app password": self.login(user, secrets["app_password"]) == OK,
                "console": Console(self.server).attempt(user)[0],
                "sends as the colleague": self.reply_to(colleague, colleague, user=user) == 250,
                "the colleague sends as them": self.reply_to(user, user, user=colleague) == 250,
                "posts": self.reply_to(user, group, user=user) == 250,
                "blocks": self.reply_to("pest@example.net", user) == 550,
                "quota": self.run(f"quota show {user}")[0]["messages_max"],
            }
        return found

    def read_expiring(self, fate):
        return {user: {"queue": [row["id"] for row in self.run(f"queue list --user {user}")], "vault": self.vault(user),
                       "audit": sorted(row["id"] for row in self.run(f"audit --user {user} --type change"))}
                for user in self.holders(fate)}  # fmt: skip

    def check_soon(self, recorded):
        held = [row["id"] for row in self.run("queue list --state held")]
        for fate, values in recorded.items():
            assert values["queued"] in held
            assert self.read_expiring(fate) == values["expiring"]

    def check_later(self, recorded):
        for fate, values in recorded.items():
            assert self.read_lasting(fate, values) == values["lasting"]
        for fate in ("renamed", "aliased"):
            _, now, *_, group = self.names(fate)
            assert f"stored {now} INBOX" in self.outcomes(now, group, f"--user {now}")


class ChangedHands(Kind):
    """A domain that went from one customer to another, with links to the first customer's other domain."""

    SELLER, CLERK, NEWCOMER, BUYER = "owner@seller.example", "clerk@shop.example", "newcomer@shop.example", "boss@buyer.example"

    def record(self):
        for name, customer in (("seller", "seller"), ("shop", "seller"), ("buyer", "buyer")):
            self.run(f"domain add {name}.example", f"domain set {name}.example --customer {customer}")
        self.add(self.SELLER, self.CLERK, self.BUYER)
        self.account(self.CLERK).deliver(message("before-the-sale"))
        self.run(f"admin add {self.SELLER} --role administrator --domain seller.example", f"alias add orders@shop.example {self.SELLER}",
                 f"send-as grant {self.CLERK} {self.SELLER}")  # fmt: skip
        if not is_shared_with_james(self.server):
            self.run(f"mailbox grant {self.CLERK} INBOX {self.SELLER} lr")
        redirect(self, self.CLERK, self.SELLER)
        redirect(self, self.SELLER, self.CLERK)
        recorded = {name: self.run(f"token create {name} --scope read --domain {name}.example --days 0")["token"]
                    for name in ("seller", "buyer")} | {"queued": queue_held(self, self.CLERK)}  # fmt: skip
        self.run("domain set shop.example --customer buyer --force")
        self.add(self.NEWCOMER)
        return recorded

    def check_soon(self, recorded):
        seen = {name: json.dumps(Console(self.server, recorded[name]).call("GET", "/audit")) for name in ("seller", "buyer")}
        assert self.NEWCOMER in seen["buyer"] and self.NEWCOMER not in seen["seller"] and "orders@shop.example" not in seen["buyer"]
        assert [row["id"] for row in self.run(f"queue list --user {self.CLERK}")] == [recorded["queued"]]

    def check_later(self, recorded):
        consoles = [Console(self.server, recorded["seller"]), Console(self.server).sign_in(self.SELLER),
                    Console(self.server, recorded["buyer"])]  # fmt: skip
        assert [{row["username"] for row in console.call("GET", "/users")} for console in consoles] == [
            {self.SELLER}, {self.SELLER}, {self.BUYER, self.CLERK, self.NEWCOMER}]
        self.account(self.CLERK).assert_holds(message("before-the-sale"))
        for user in (self.CLERK, self.SELLER):
            assert [one for one in self.outcomes(STRANGER, user) if one.startswith("stored")] == [f"stored {user} INBOX"]
        assert self.CLERK not in accounts_of(self.server, self.SELLER)
        assert self.reply_to(self.CLERK, self.CLERK, user=self.SELLER) >= 500


class RenamedDomain(Kind):
    """A renamed domain with a user, an alias and a group. A script and a forward in another domain name the first address."""

    is_possible_with_james = False
    OLD, NEW, FRIEND, FORWARDER = "ida@before.example", "ida@after.example", f"friend-of-ida@{DOMAIN}", f"forwards-to-ida@{DOMAIN}"

    def record(self):
        self.run("domain add before.example")
        self.add(self.OLD, self.FRIEND, self.FORWARDER)
        self.account(self.OLD).deliver(message("before-the-rename"))
        self.run(f"alias add info@before.example {self.OLD}", f"alias add all@before.example {self.OLD} --type group",
                 f"alias add {self.FORWARDER} {self.OLD} --type forward",
                 "sender block pest@example.net --domain before.example")  # fmt: skip
        redirect(self, self.FRIEND, self.OLD)
        uidls = self.account(self.OLD).uidl()
        self.run("domain rename before.example after.example --yes")
        return uidls

    def check_later(self, uidls):
        assert self.account(self.NEW).uidl() == uidls
        for address in (self.OLD, self.FRIEND, self.FORWARDER, "info@before.example", "info@after.example", "all@after.example"):
            assert f"stored {self.NEW} INBOX" in self.outcomes(STRANGER, address), address
        assert self.reply_to("pest@example.net", self.NEW) == 550


class Imports(Kind):
    """A Maildir with UIDs and an mbox that has one message twice. Each user has deleted an imported message, and moved another."""

    USERS = dict(zip(("Maildir", "mail.mbox"), addresses("from-maildir from-mbox"), strict=True))
    FILES = {"cur/1600000001.a.host:2,S": "deleted", "cur/1600000002.b.host:2,Fa": "moved", "new/1600000003.c.host": "kept",
             ".Work/cur/1600000004.d.host:2,": "filed"}  # fmt: skip

    def write_sources(self, directory):
        files = {f"Maildir/{name}": message(subject) for name, subject in self.FILES.items()} | {
            "Maildir/dovecot-uidlist": b"3 V1600000000 N12\n3 :1600000001.a.host\n5 Pold-uidl :1600000002.b.host\n9 :1600000003.c.host\n",
            "Maildir/dovecot-keywords": b"0 Project\n",
            "mail.mbox": b"".join(b"From sender@example.net Mon Mar  2 10:00:00 2020\n" + message(subject) + b"\n"
                                  for subject in ("deleted", "moved", "twice", "twice")),
        }
        for name, content in files.items():
            path = directory / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content.replace(b"\r\n", b"\n"))
            os.utime(path, (1600000000, 1600000000))

    def import_all(self):
        with tempfile.TemporaryDirectory(prefix="posthouse-import-") as directory:
            self.write_sources(pathlib.Path(directory))
            for source, user in self.USERS.items():
                self.run(f"import {user} {directory}/{source}")

    def read(self, user):
        with connect_jmap(self.server, user) as jmap:
            ids = jmap.call("Email/query")["ids"]
            emails = jmap.call("Email/get", ids=ids, properties=["subject", "mailboxIds", "keywords", "receivedAt"])["list"]
        return {"emails": {one["id"]: one for one in emails}, "uidls": self.account(user).uidl()}

    def record(self):
        self.add(*self.USERS.values())
        self.import_all()
        for user in self.USERS.values():
            ids = {one["subject"]: one["id"] for one in self.read(user)["emails"].values()}
            with connect_jmap(self.server, user) as jmap:
                box = jmap.call("Mailbox/set", create={"one": {"name": "Sorted"}})["created"]["one"]["id"]
                result = jmap.call("Email/set", destroy=[ids["deleted"]], update={ids["moved"]: {"mailboxIds": {box: True}}})
                assert result["destroyed"] and result["updated"], result
        return {user: self.read(user) for user in self.USERS.values()}

    def check_later(self, recorded):
        assert [len(one["emails"]) for one in recorded.values()] == [3, 3]
        self.import_all()
        assert {user: self.read(user) for user in recorded} == recorded


KINDS = (FormerHolders, ChangedHands, RenamedDomain, Imports)
