# SPDX-License-Identifier: Apache-2.0
"""Compares a running server with the model, through the protocols and the admin socket."""

import collections
import contextlib
import poplib
import re

from recovery_model import Violation, require
from recovery_workload import ADMIN_TOKEN

from support import logins
from support.imap import Client, Ended, Refused
from support.jmap import Jmap, ref
from support.ledger import token_of
from support.octets import without_trace
from support.posthouse import BINARY

STATUS = b"(MESSAGES UIDVALIDITY UIDNEXT HIGHESTMODSEQ)"
Account = collections.namedtuple("Account", "address id person secrets shown")  # `secrets` are those that open it


class Checker:
    """`damaged` has the tokens of the messages that may be unreadable, because no command has claimed to have checked them."""

    def __init__(self, model, machine, damaged):
        self.model, self.machine, self.damaged = model, machine, damaged
        self.unreadable = set()

    def check(self, protocols=True):
        """Returns the accounts."""
        model = self.model
        accounts = [self.identify(item["user"]) for item in self.machine.ask("user list")]
        addresses = {}
        for account in accounts:
            other = addresses.setdefault(account.person, account.address)
            require(other == account.address, 4, "two-accounts", f"person {account.person.number} has {other} and {account.address}")
        for person in model.people:
            address = addresses.get(person)
            # `restore --keep-revocations` renames a removed user whose address has a new holder.
            address = re.sub(r"\.former\d+@", "@", address) if address and not person.address else address
            model.observe(("address", person.number), address, 5, "wrong-address")
            if person.address and person not in addresses:
                self.check_places(person, {})
        for account in accounts:
            self.check_access(account)
            if account.secrets:
                self.check_mail(account, protocols)
        tokens = {item["name"] for item in self.machine.ask("token list")}
        model.observe(("token", 0), ADMIN_TOKEN in tokens or None, 2, "wrong-token")
        self.check_waiting_mail(next(account for account in accounts if account.person is model.people[0]))
        return accounts

    # ---- Accounts ----

    def opens(self, address, secret):
        outcome = logins.with_password(self.machine, "imap", address, secret.text)
        require(outcome in (logins.OK, logins.DENIED), 4, "login-fails", f"{address}: {outcome}")
        return outcome == logins.OK

    def identify(self, address):
        model = self.model
        shown = self.machine.ask("user show", user=address)
        valid = [secret for secret in model.secrets if address in model.addresses_of(secret.person) and self.opens(address, secret)]
        # An account that was added by hand or by a command may have a new id.
        number = model.account_ids.get(shown["id"]) or (valid[0].person if valid else model.last_holder[address].number)
        model.account_ids[shown["id"]] = number
        for secret in valid:
            require(secret.person == number, 2, "foreign-credential", f"{secret.key} opens {address}, the account of person {number}")
        return Account(address, shown["id"], model.person(number), valid, shown)

    def check_access(self, account):
        model, (address, _, person, valid, shown) = self.model, account
        number = person.number
        model.observe(("suspended", number), shown["suspended"] or None, 2, "wrong-suspension")
        model.observe(("role", number), bool(shown["administrator"]) or None, 2, "wrong-role")
        require(not (valid and shown["suspended"]), 2, "wrong-suspension", f"{address} is suspended, and can log in")
        for secret in [] if shown["suspended"] else model.secrets_of(person):
            model.observe(secret.key, secret in valid or None, *((2, "ended-credential") if secret in valid else (4, "lost-credential")))

    # ---- Mail ----

    def name(self, identifier, token):
        before = self.model.named.setdefault(identifier, token)
        require(before == token, 3, "reused-id", f"{identifier} named {before}, and now names {token}")

    def session(self, account):
        return Client(self.machine.address("imap"), account.address, f'"{account.secrets[0].text}"')

    def check_mail(self, account, protocols=False):
        with self.session(account) as client:
            client.command(b'LIST "" *')
            folders = [line.words[-1].decode() for line in client.lines]
            messages = {folder: self.list_folder(client, account, folder) for folder in folders}
        places = collections.defaultdict(list)
        for folder, found in messages.items():
            for token, _ in found:
                places[token].append(folder)
        self.check_places(account.person, places)
        [usage] = self.machine.ask("quota show", name=account.address)
        sizes = [size for found in messages.values() for _, size in found]
        used = usage["bytes" if self.machine.binary == BINARY else "octets"]  # the name in earlier releases
        require((usage["messages"], used) == (len(sizes), sum(sizes)), 3, "wrong-quota", f"{usage}, but IMAP has {messages}")
        if protocols:
            self.check_pop3(account, messages["INBOX"])
            self.check_jmap(account, set(places))

    def list_folder(self, client, account, folder):
        """Returns the token and the size of each message."""
        client.command(b'STATUS "%s" %s' % (folder.encode(), STATUS))
        words = client.lines[-1].words[-1]
        now = {name.decode(): int(value) for name, value in zip(words[::2], words[1::2], strict=True)}
        before = self.model.counters.get((account.id, folder), now)
        if now["UIDVALIDITY"] == before["UIDVALIDITY"]:
            falls = now["UIDNEXT"] < before["UIDNEXT"] or now["HIGHESTMODSEQ"] < before["HIGHESTMODSEQ"]
            require(not falls, 3, "counter-fell", f"{folder} of {account.address}: {before} became {now}")
        self.model.counters[account.id, folder] = now
        client.select(b'"%s"' % folder.encode(), b"EXAMINE")
        client.command(b"UID FETCH 1:* (RFC822.SIZE ENVELOPE)")
        found = []
        for _, items in client.fetched:
            token = items[b"ENVELOPE"][1].decode()
            require(token in self.model.contents, 1, "bounced", f"{account.address} has a message with the subject `{token}`")
            require(int(items[b"UID"]) < now["UIDNEXT"], 3, "counter-fell", f"{token} has UID {items[b'UID']} in {now}")
            self.name(("UID", account.address, folder, now["UIDVALIDITY"], items[b"UID"]), token)
            found.append((items[b"UID"], token, int(items[b"RFC822.SIZE"])))
        require(len(found) == now["MESSAGES"], 3, "wrong-count", f"{folder} of {account.address}: {now}, but FETCH has {found}")
        for uid, token, _ in found:
            if token in self.damaged:  # a failed read may end the session
                with self.session(account) as other:
                    other.select(b'"%s"' % folder.encode(), b"EXAMINE")
                    self.read(other, uid, token)
            else:
                self.read(client, uid, token)
        return [(token, size) for _, token, size in found]

    def read(self, client, uid, token):
        try:
            client.command(b"UID FETCH %s (BODY.PEEK[])" % uid)
        except (Refused, Ended, ConnectionResetError) as error:
            require(token in self.damaged, 1, "unreadable", f"{token}: {error}")
            self.unreadable.add(token)
        else:
            [(_, items)] = client.fetched
            require(without_trace(items[b"BODY[]"]) == self.model.contents[token], 1, "changed", f"{token} has other content")

    def check_places(self, person, places):
        model = self.model
        for token in places:
            require(("mail", person.number, token) in model.facts, 1, "misdelivered", f"person {person.number} has {token}")
        for key in model.mail_of(person):
            folders = places.get(key[2], [None])
            # A pass adds a moved message before it removes the original.
            is_in_transit = sorted(folders, key=str) == ["Archive", "INBOX"] and model.values(key) >= set(folders)
            require(len(folders) == 1 or is_in_transit, 1, "duplicate", f"{key} is in {folders}")
            if not is_in_transit:
                kind = "lost" if folders == [None] else "undeleted" if model.values(key) == {None} else "misplaced"
                model.observe(key, folders[0], 1, kind)

    def check_pop3(self, account, inbox):
        with contextlib.closing(poplib.POP3(*self.machine.address("pop3"), timeout=120)) as client:
            client.user(account.address)
            client.pass_(account.secrets[0].text)
            uidls = [line.split() for line in client.uidl()[1]]
            require(len(uidls) == len(inbox), 3, "protocols-differ", f"{account.address}: POP3 has {uidls}, and IMAP {inbox}")
            if not self.unreadable:
                tokens = [token_of(b"\r\n".join(client.top(int(number), 0)[1]) + b"\r\n") for number, _ in uidls]
                require(sorted(tokens) == sorted(token for token, _ in inbox), 3, "protocols-differ", f"POP3 has {tokens}, IMAP {inbox}")
                for (_, uidl), token in zip(uidls, tokens, strict=True):
                    self.name(("UIDL", uidl), token)
            client.quit()

    def check_jmap(self, account, tokens):
        with Jmap(self.machine.address("jmap"), account.address, account.secrets[0].text) as jmap:
            _, emails = jmap.many(("Email/query", {}), ("Email/get", {"#ids": ref(0, "Email/query", "/ids"), "properties": ["subject"]}))
        if emails[0] == "error" and self.unreadable:
            return
        found = {email["id"]: email["subject"] for email in emails[1].get("list", [])}
        require(set(found.values()) == tokens, 3, "protocols-differ", f"{account.address}: JMAP has {emails}, and IMAP {tokens}")
        for identifier, token in found.items():
            self.name(("JMAP", account.address, identifier), token)

    def check_waiting_mail(self, first):
        """No run lasts long enough for the vault or the queue to expire a message."""
        vault = [item["subject"] for item in self.machine.ask("deleted list", user=first.address)]
        require(self.model.in_vault in vault, 1, "purged", f"the vault has {vault}, without {self.model.in_vault}")
        queue = self.machine.ask("queue list")
        require(len(queue) == 1, 1, "duplicate" if queue else "bounced", f"the outbound queue has {queue}")

    # ---- The last check, which destroys the site ----

    def check_removal(self, accounts):
        """Renames and removes every folder and account. The remaining accounts must keep their mail."""
        try:
            for account in accounts:
                with self.session(account) as client:
                    client.command(b'LIST "" *')
                    for folder in [line.words[-1] for line in client.lines if line.words[-1] != b"INBOX"]:
                        client.command(b'RENAME "%s" Renamed' % folder)
                        client.command(b"DELETE Renamed")
                    client.command(b"STATUS INBOX (MESSAGES)")
                    count = int(client.lines[-1].words[-1][1])
                wanted = [key for key in self.model.mail_of(account.person) if "INBOX" in self.model.values(key)]
                require(count == len(wanted), 1, "lost", f"{account.address} has {count} of {wanted} after another account's removal")
                address = f"renamed-{account.address}"
                self.machine.ask("user rename", user=account.address, address=address)
                require(self.opens(address, account.secrets[0]), 4, "lost-credential", f"{address} cannot log in after the rename")
                self.machine.ask("user remove", user=address, force=True)
        except (Refused, ConnectionError) as error:
            raise Violation(4, "refused", str(error)) from error
        require(not self.machine.ask("user list"), 5, "wrong-address", "a removed account is still listed")


def is_named(notices, *patterns):
    return any(all(re.search(pattern, notice, re.IGNORECASE) for pattern in patterns) for notice in notices)


def revived_access(model, accounts):
    """Yields a description of each ended access that works, and the patterns of a notice that would name it."""
    if not model.has_token and model.values(("token", 0)) == {True}:
        yield f"the token {ADMIN_TOKEN}", [ADMIN_TOKEN]
    for account in accounts:
        person = account.person
        addresses = "|".join(map(re.escape, sorted(model.addresses_of(person.number))))
        if not account.secrets:
            continue
        if not person.address:
            yield f"the removed account {account.address}", [addresses, "remov"]
            continue
        if person.is_suspended:
            yield f"the suspended account {account.address}", [addresses, "suspen"]
        if not person.is_auditor and model.values(("role", person.number)) == {True}:
            yield f"the role of {account.address}", [addresses, "role|admin"]
        for secret in (one for one in account.secrets if one.is_ended):
            yield f"{secret.name} of {account.address}", [addresses, "(?<!app.)password"] if secret.is_password else [rf"{secret.name}\b"]
