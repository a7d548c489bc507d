#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the bank's workload alone, and again among acme's random actions, and compares the two runs.

    tests/isolation/isolation_checker.py [--release 0.2.0] [--verbose] SEED...

The kinds of violation:
    leak        acme or a stranger has read the bank's marker
    setting     a setting of the bank or of the site differs
    reply       the server gave another reply to a message of the bank
    missing     a message of the bank is missing or changed: in a mailbox, in the queue or at the relay
    surplus     the bank has a message that was not addressed to it
    identity    mail has left with the bank's envelope sender or signature, and is not the bank's
    error       a request has failed with a status of 500 or more
"""

import argparse
import collections
import contextlib
import dataclasses
import email
import json
import pathlib
import re
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from isolation_acme import OWN_TEXT, Acme
from isolation_site import BANK, BANK_USERS, JOURNALS, MARKER, RANDOM, REACH, TAG, TEAM, TwoCustomers, is_in

from support import delegation
from support.posthouse import BINARY, Server
from support.releases import release_binary

TURNS = 4
# Every other operation that a customer can read by GET shows settings, and is compared.
ACTIVITY = {
    "they count or list mail, which is compared itself": {
        "domain show", "domain totals", "user details", "quota show", "mailbox status", "message list", "message show", "queue list",
        "queue show", "retention preview", "reports", "attention"},
    "they record what has happened": {"history", "trace", "audit", "statistics", "user logins", "connection list"},
    "they show keys, which are random": {"domain check"},
}  # fmt: skip
SITE_SETTINGS = ["/domains", "/domains/all/details", "/quota", "/tokens", "/administrators", "/users", "/mappings", "/holds",
                 *(f"/policy/{kind}" for kind in ("senders", "settings", "retention", "forwarding", "routes", "relay-recipients",
                                                  "destinations"))]
# `user show` also lists who forwards to the user. That is a setting of the one who forwards.
FORWARDS_OF_ACME = re.compile(r'("forwarded_by":\[)(?:"\(another domain\)",?)+')


@dataclasses.dataclass(frozen=True)
class Copy:
    """A message in a mailbox, in the queue or at the relay."""

    holder: str  # the user or the recipient
    place: str
    sender: str
    signers: tuple
    author: str
    subject: str
    tags: tuple
    body: str
    text: bytes = dataclasses.field(compare=False, repr=False)

    @classmethod
    def of(cls, holder, place, sender, text):
        parsed = email.message_from_bytes(text)
        signers = sorted(re.search(r"\bd=([^;\s]+)", one)[1] for one in parsed.get_all("DKIM-Signature", []))
        tags = sorted(set(TAG.findall(text.decode(errors="replace"))))
        return cls(holder, place, RANDOM.sub("*", parsed["Return-Path"] or "" if sender is None else sender), tuple(signers),
                   str(parsed["From"]), str(parsed["Subject"]), tuple(tags), "" if parsed.is_multipart() else parsed.get_payload(), text)

    @property
    def is_for_bank(self):
        return is_in(self.holder, BANK) or MARKER in self.holder


def outgoing(site):
    copies = [Copy.of(recipient, "relay", sender, text) for sender, recipient, text in site.relay.messages]
    for item in site.queued():
        shown = site.host.get(f"/mailQueues/outgoing/mails/{item['name']}")
        # The header of a success report has no tag.
        header = f"X-Tags: {site.tags.get(shown['trace'])}\r\n{shown['header']}".encode()
        copies += [Copy.of(one, f"queue, {item['state']}", item["sender"], header) for one in item["recipients"]]
    return copies


def settings(site):
    """Returns what the bank's administrator reads of its settings, and the site's own."""
    names = {"user": BANK_USERS, "name": [*BANK, *BANK_USERS], "domain": BANK, "address": REACH, "target": BANK_USERS, "group": [TEAM]}
    skipped = set().union(*ACTIVITY.values())
    found = {}
    for route in delegation.routes():
        if route.method == "GET" and route.operation not in skipped and len(route.names) <= 1 and set(route.names) <= set(names):
            paths = [route.path.format_map({name: value}) for name in route.names for value in names[name]] or [route.path]
            found |= {path: answer[1] for path in paths if (answer := site.bank.send("GET", path))[0] < 300}
    for path in SITE_SETTINGS:
        answer = json.loads(site.host.send("GET", path)[1])
        found[f"{path} of the site"] = json.dumps([item for item in (answer.items() if isinstance(answer, dict) else answer)
                                                   if "acme" not in json.dumps(item)])
    return {path: RANDOM.sub("*", FORWARDS_OF_ACME.sub(r"\1", text)) for path, text in found.items()}


@dataclasses.dataclass
class Outcome:
    replies: list
    settings: dict
    copies: list

    @classmethod
    def of(cls, site):
        site.settle_all()
        outcome = cls(site.replies, {}, outgoing(site))
        for user in BANK_USERS:
            for name, (rights, messages) in site.mailboxes(user).items():
                outcome.settings[f"the mailbox {name} of {user}"] = rights
                outcome.copies += [Copy.of(user, f"{name} {flags}".strip(), None, text) for flags, text in messages]
        outcome.settings |= settings(site)
        return outcome


def run_alone(binary=BINARY):
    with contextlib.ExitStack() as stack:
        site = TwoCustomers(stack, binary)
        for turn in range(TURNS):
            site.work(turn)
            site.settle_all()
        return Outcome.of(site)


class Run:
    """One seed. `violations` has a (kind, text) for each."""

    def __init__(self, seed, alone, binary=BINARY):
        self.violations = []
        self.seen = set()
        with contextlib.ExitStack() as stack:
            self.site = site = TwoCustomers(stack, binary)
            self.acme = acme = Acme(site, seed, self.see)
            actions = acme.actions()
            acme.keep_users()
            for turn in range(TURNS):
                for action in actions[turn::TURNS]:
                    acme.run(action)
                acme.log.append(f"the bank's turn {turn}")
                site.work(turn)
                site.settle_all()
                acme.read_everything()
            for user in (one["user"] for one in acme.all_users()):
                for text in (text for texts in site.folders(user).values() for text in texts):
                    self.see(f"a mailbox of {user}", text)
            self.compare(alone, Outcome.of(site))

    def report(self, kind, text):
        self.violations.append((kind, text))

    def see(self, where, text, status=200):
        """Checks what acme or a stranger can read. TEXT is a message if it is bytes."""
        if text in self.seen:
            return
        self.seen.add(text)
        if isinstance(text, bytes):
            parts = [part.get_payload(decode=True) or b"" for part in email.message_from_bytes(text).walk()]
            text = b"\n".join([text, *parts]).decode(errors="replace")
        if (at := text.lower().find(MARKER)) >= 0:
            self.report("leak", f"{where}: {text[max(0, at - 200):at + 200]!r}")
        if status >= 500:
            self.report("error", f"{where}: {status} {text}")

    def addressed(self, copy):
        """Returns where the bank may have COPY. A reply or a report is addressed to the envelope sender, even if that is forged."""
        envelopes = [self.site.envelopes[tag] for tag in copy.tags]
        if any(not one.recipients for one in envelopes):  # acme never had it
            return set()
        named = {*self.acme.leads, *(address for one in envelopes for address in (one.sender, *one.recipients))} & set(REACH)
        return {place for address in named for place in (*REACH[address], JOURNALS[address.split("@")[1]])}

    def has_rightful_identity(self, copy):
        parsed = email.message_from_bytes(copy.text)
        tag = TAG.search(parsed["Message-ID"] or "")
        is_submitted = tag and self.site.envelopes[tag[0]].is_of_bank and OWN_TEXT not in parsed.get("X-Note", "")
        # The bank's vacation replies and reports
        is_answer = (parsed["Auto-Submitted"] and OWN_TEXT not in parsed.get_payload() and "@bank" in copy.author and
                     any(address in REACH for tag in copy.tags for address in (*self.site.envelopes[tag].recipients, *self.acme.leads)))
        if is_in(copy.sender, BANK) and not (copy.is_for_bank if copy.sender.startswith("SRS") else is_submitted):
            return False
        return not set(copy.signers) & set(BANK) or is_submitted or is_answer

    def compare(self, alone, outcome):
        for expected, found in zip(alone.replies, outcome.replies, strict=True):
            if expected != found:
                self.report("reply", f"{found} instead of {expected}")
        for key in sorted({*alone.settings, *outcome.settings}):
            if alone.settings.get(key) != outcome.settings.get(key):
                self.report("setting", f"{key}: {outcome.settings.get(key)} instead of {alone.settings.get(key)}")
        expected, found = (collections.Counter(copy for copy in one.copies if copy.is_for_bank) for one in (alone, outcome))
        for copy in expected - found:
            self.report("missing", str(copy))
        for copy in found - expected:
            if copy.holder not in self.addressed(copy):
                self.report("surplus", str(copy))
        for copy in outcome.copies:
            if copy.place.startswith(("relay", "queue")) and not self.has_rightful_identity(copy):
                self.report("identity", str(copy))
            if not copy.is_for_bank:
                self.see(f"mail for {copy.holder}", copy.text)
                self.see(f"the sender of mail for {copy.holder}", copy.sender)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--release", help="run an earlier release")
    parser.add_argument("--verbose", action="store_true", help="print every action")
    parser.add_argument("seeds", nargs="+", type=int, metavar="SEED")
    options = parser.parse_args()
    Server.hash_cost = {"pbkdf2_iterations": 1000}  # as in conftest.py
    binary = release_binary(options.release) if options.release else BINARY
    alone, has_failed = run_alone(binary), False
    for seed in options.seeds:
        run = Run(seed, alone, binary)
        lines = [*(run.acme.log if options.verbose else []), *(f"{kind}: {text}" for kind, text in run.violations)]
        print(*lines, f"seed {seed}: {len(run.violations)} violations", sep="\n", flush=True)
        has_failed = has_failed or bool(run.violations)
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
