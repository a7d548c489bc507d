# SPDX-License-Identifier: Apache-2.0
"""A site of isolated customers, and the probes that compare it with its model."""

import contextlib
import functools
import imaplib
import itertools
import json
import pathlib
import re
import tempfile

from changes_model import ALL, MAPPINGS, NOBODY, domain_of
from changes_records import RecordProbes

from support.certificates import Authority
from support.delegation import Client, client
from support.dns import NameServer
from support.logins import OK
from support.posthouse import BINARY
from support.process import until
from support.self_service import Page
from support.site import SLOW, STRANGER, Site, letter

TAG = re.compile(r"\bmark-\d+\b")
HELD_COPY = "held"  # stands for the queue, as the holder of a copy for a journal that was removed


class ProbedSite(RecordProbes, Site):
    """Mail that arrives by LMTP is quarantined, because its milter is missing. `report` takes a kind, a subject and a text."""

    def __init__(self, stack, model, report, binary, store=None):
        resolver = stack.enter_context(NameServer({}, "127.0.0.1", 0)).endpoint
        auth = {"plaintext_networks": ["127.0.0.0/8"], "failures_before_delay": 10000, "failures": 10000, "failure_delay_ms": 0,
                "trusted_networks": ["127.0.0.0/8"], "argon2_memory_kib": 64, "argon2_passes": 1, "pbkdf2_iterations": 1000}
        milter = {"address": "unix:/nonexistent/milter", "protocols": ["lmtp"], "default_action": "quarantine"}
        settings = {"auth": auth, "milters": [milter],
                    "dns": {"resolvers": [resolver], "dnssec": "off"}, "limits": {"errors": 1000}}
        if binary != BINARY:
            settings["compatibility_level"] = 3  # an earlier release needs it for the quarantine and for its newest rules
        else:
            self.authority = Authority(pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory())))
            settings["jmap"] = {"push": "any", "push_ca_file": str(self.authority.certificate)}
        super().__init__(stack, settings | (store or {}), protocols=("smtp", "lmtp", "admin"), binary=binary)
        self.server.address = functools.cache(self.server.address)  # it reads the whole log
        self.model, self.report = model, report
        self.host = client(self.server, "host")
        self.tags = (f"mark-{number}" for number in itertools.count())
        self.read = set()  # (account id, message id)
        self.holders, self.has_inbox = {}, {}  # by tag; by account

    def api(self, secret, method, path, body=None):
        status, text = Client(self.server, secret).send(method, path, body)
        if status >= 500:
            self.report("error", path, f"{method} {path}: {status} {text}")
        return status, json.loads(text or "null")

    def compare(self, kind, subject, is_granted, must, may):
        if is_granted and not may:
            self.report(kind, subject, f"{subject} works")
        elif must and not is_granted:
            self.report(f"{kind.split('-')[0]}-refused", subject, f"{subject} is refused")

    def probe(self):
        self.probe_mail()
        for name, rights in self.model.tokens.items():
            self.probe_rights(f"the token {name}", rights, rights.secret, is_required=True)
        for account in self.model.accounts:
            self.probe_logins(account)
            self.probe_console(account)
        for account in self.model.users():
            self.probe_marks(account)
            self.probe_support(account)
            self.probe_factor(account)
        self.probe_push()
        for number, link in enumerate(self.model.links):
            reason = self.model.objection(link)
            self.compare(f"link-{reason}", f"link {number} for account {link.account.id}", self.works(link), link.is_sure, not reason)

    # ---- Credentials ----

    def probe_rights(self, subject, rights, secret, is_required):
        status, session = self.api(secret, "GET", "/session") if secret else (401, None)
        found, allowed = set(session["domains"] or [ALL]) if status == 200 else set(), self.model.covered(rights)
        if found and ALL not in found:
            found |= {domain_of(one["username"]) for one in self.api(secret, "GET", "/users")[1]}
        if rights:
            rights.first = rights.first or allowed
        if found - allowed and ALL not in allowed:
            self.report("rights-moved" if rights and not found & rights.first else "rights", subject,
                        f"{subject} covers {sorted(found)} instead of {sorted(allowed)}")
        elif is_required and rights and found != allowed:
            if rights.is_sure:
                self.report("rights-refused", subject, f"{subject} covers {sorted(found)} instead of {sorted(allowed)}")
            rights.named &= found
        if is_required and rights:
            rights.is_sure = True

    def works(self, link):
        return Page(self.server).send("POST", "invitation", {"invitation": link.secret})[0] == 200

    def sign_in(self, account):
        status, answer = self.api("", "POST", "/session", {"user": account.name, "password": account.password})
        return answer["token"] if status == 200 else None

    def probe_console(self, account):
        rights, subject = self.model.rights_of(account), f"the role of account {account.id}"
        for secret, may_be_valid in account.sessions.items():
            self.probe_rights(subject, rights if may_be_valid else None, secret, is_required=False)
        if account.factor:
            self.compare("factor", f"the password of account {account.id} in the console", self.sign_in(account), False,
                         self.model.user(account.name) not in (account, None))
        elif account.state != "removed" and (account.rights or account.sessions):
            self.probe_rights(subject, rights, secret := self.sign_in(account), is_required=True)
            if secret and not any(account.sessions.values()):
                account.sessions[secret] = True

    def probe_logins(self, account):
        model, logins = self.model, [(name, account.password) for name in dict.fromkeys([account.name, *account.names])]
        for name, secret in logins + [(account.name, secret) for secret in account.secrets]:
            holders = [one for one in model.users() if model.is_active(one) and model.resolves_to(name, one) and one.accepts(secret)
                       and not (one.factor and secret == one.password)]
            aliases = [(one.target, one.is_sure) for one in model.find(*MAPPINGS, source=name)]
            is_name = name == account.name or (account.names[name] and aliases == [(account.name, True)]
                                               and model.is_inside(name, account.name) and not model.is_suspended(name))
            with imaplib.IMAP4(*self.server.address("imap", "none"), timeout=120) as imap:
                with contextlib.suppress(imaplib.IMAP4.error):
                    imap.login(name, secret)
                must = account in holders and is_name and account.secrets.get(secret, True)
                self.compare("login", f"the login of {name} with {secret}", imap.state == "AUTH", must, holders)
                if imap.state == "AUTH" and account in holders and (name, secret) == logins[0]:
                    self.probe_access(account, str(imap.list('""', '"Other Users.*"')[1]))

    def probe_access(self, account, listed):
        for owner in self.model.users():
            is_listed = f"Other Users.{owner.name.replace('.', '_')}.INBOX" in listed
            must, may = self.model.access(("share", "deputy"), owner.name, account)
            self.compare("share", f"the access of {account.name} to {owner.name}", is_listed, must and self.has_inbox[owner], may)
        names = (account.name, *account.names, *(one.source for one in self.model.find("group", target=account.name)))
        senders = {one.source for one in self.model.edges if one.kind in ("send-as", "deputy") and one.target in names}
        senders, groups = sorted(senders - {account.name}), sorted({one.source for one in self.model.find("poster", target=NOBODY)})
        groups = [one for one in groups if self.model.is_inside(one, account.name)]
        if senders or groups:
            with self.smtp("submission") as smtp:
                smtp.login(account.name, account.password)
                for sender in senders:
                    is_accepted = smtp.mail(sender)[0] == 250 and smtp.rcpt(STRANGER)[0] == 250
                    self.compare("sender", f"sending by {account.name} as {sender}", is_accepted,
                                 *self.model.access(("send-as", "deputy"), sender, account))
                    smtp.rset()
                for group in groups:
                    is_accepted = smtp.mail(account.name)[0] == 250 and smtp.rcpt(group)[0] == 250
                    self.compare("poster", f"posting by {account.name} to {group}", is_accepted, *self.model.posting(group, account))
                    smtp.rset()

    def probe_revoked(self):
        """Tries only what has been revoked. That is all that `restore --keep-revocations` promises of the present state."""
        for name, rights in self.model.tokens.items():
            self.compare("revived", f"the token {name}", self.api(rights.secret, "GET", "/session")[0] == 200, False, rights.named)
        for number, link in enumerate(self.model.links):
            self.compare("revived", f"link {number}", self.works(link), False, not self.model.objection(link))
        for account in self.model.accounts:
            if not self.model.covered(account.rights) and self.model.user(account.name) in (account, None):
                self.compare("revived", f"the role of {account.name}", self.sign_in(account), False, False)
            for name, secret in itertools.product([account.name, *account.names], [account.password, *account.secrets]):
                may = any(self.model.is_active(one) and one.accepts(secret) for one in self.model.users())
                self.compare("revived", f"the login of {name} with {secret}", self.login(name, secret) == OK, False, may)

    # ---- Mail ----

    def queued(self, state):
        return {one["name"]: one for one in self.host.get(f"/mailQueues/outgoing/mails?limit=1000&state={state}")}

    def collect(self):
        """Waits for the queue, and notes who has got each new message."""
        until(lambda: not self.queued("new"))
        copies = []
        for account in self.model.users():
            path = f"/users/{account.name}/mailboxes/INBOX/messages"
            status, listed = self.api(self.host.token, "GET", f"{path}?limit=1000")
            self.has_inbox[account] = status == 200 and bool(listed)
            for key in {(account.id, one["messageId"]) for one in (listed if status == 200 else [])} - self.read:
                self.read.add(key)
                copies.append((account.name, self.host.send("GET", f"{path}/{key[1]}")[1]))
        while self.relay.messages:
            _, recipient, text = self.relay.messages.pop()
            copies.append((recipient, text.decode()))
        for key, one in self.queued("held").items() if not self.model.has_sweep else []:
            if one["hold"] == "journal" and "was removed" in one["holdReason"] and key not in self.read:
                self.read.add(key)
                copies.append((HELD_COPY, str(self.host.get(f"/mailQueues/outgoing/mails/{key}"))))
        for holder, text in copies:
            for tag in TAG.findall(text) if holder not in (STRANGER, SLOW) else []:
                self.holders.setdefault(tag, set()).add(holder)

    def probe_mail(self):
        model, sent = self.model, {}
        names = {name for one in model.accounts for name in (one.name, *one.names)}
        names |= {one.source for one in model.edges if "@" in one.source}
        with self.smtp() as smtp:
            smtp.ehlo()
            for address in sorted(filter(model.peers, names)):
                tag = next(self.tags)
                smtp.mail(STRANGER)
                sent[address] = tag, smtp.rcpt(address)[0] == 250 and smtp.data(letter(tag))[0] == 250
                smtp.rset()
        self.collect()
        for address, (tag, _) in sent.items():
            self.judge(address, self.holders.pop(tag, set()))

    def judge(self, address, holders):
        """Compares the HOLDERS of a message for ADDRESS with the model. The kind is the smallest change of the model that explains one."""
        model, required = self.model, self.model.required(address)
        is_copy_held, holders = HELD_COPY in holders, holders - {HELD_COPY}
        excuses = {"mail-banned": {"ignores_bans": True}, "mail-restored": {"extra": lambda edge: edge.is_in_restore},
                   "mail-ended": {"extra": lambda edge: True, "ignores_bans": True}}
        for holder in sorted(holders - model.possible(address)):
            kind = next((kind for kind, excuse in excuses.items() if holder in model.possible(address, **excuse)), "mail")
            self.report(kind, holder, f"{holder} gets the mail for {address}")
        for holder in sorted(required - holders):
            self.report("mail-lost", holder, f"{holder} does not get the mail for {address}")
        for holder, author in model.journals(address).items() if required & holders else []:
            if holder not in holders and not (is_copy_held and model.has_orphaned_journal(address)):
                self.report(f"journal-of-{author}", holder, f"{holder} gets no copy of the mail for {address}")
