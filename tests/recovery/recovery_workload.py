# SPDX-License-Identifier: Apache-2.0
"""Mail and staff changes. Each method changes the model only after the server has acknowledged the change."""

import smtplib

from recovery_model import Secret, Violation

from support.imap import Client
from support.organisation import GROUPS, Person
from support.site import DOMAIN, SLOW, STRANGER

BOARD = GROUPS[0]
ADMIN_TOKEN = "automation"
STAFF_CHANGES = ["rename", "remove", "reuse_after_rename", "reuse_after_removal", "change_password", "revoke_app_password", "suspend"]
STAFF_CHANGES += ["revoke_role", "revoke_token"]
SEGMENT_BYTES = 1 << 20


class Refused(Violation):
    def __init__(self, words, result):
        super().__init__(4, "refused", f"`{' '.join(map(str, words))}` ended with {result}")


def body_line(token):
    return f"This is the body of message {token}.\r\n".encode()


class Workload:
    """The first person is never removed or suspended. Their first two messages, which never change, are the ones to damage."""

    def __init__(self, model, machine):
        self.model, self.machine = model, machine

    def run(self, *words, stdin=""):
        result = self.machine.command(*words, stdin=stdin)
        if result.code != 0:
            raise Refused(words, result)
        return result.json

    def pick(self, condition=lambda person: True):
        return self.model.pick(lambda one: self.model.is_current(one) and condition(one))

    def pick_other(self, condition=lambda person: True):
        return self.pick(lambda one: one is not self.model.people[0] and condition(one))

    def session(self, person):
        return Client(self.machine.address("imap"), person.address, f'"{self.model.password_of(person).text}"')

    # ---- Mail ----

    def deliver(self, address, people, size=None):
        model = self.model
        token = f"m{next(model.numbers)}"
        lines = (size or model.random.choice([50, 2000, 20000])) // len(body_line(token))
        model.contents[token] = f"Subject: {token}\r\nX-Token: {token}\r\n\r\n".encode() + body_line(token) * lines
        with smtplib.LMTP(*self.machine.address("lmtp"), local_hostname="client.example.net", timeout=120) as client:
            client.sendmail(STRANGER, [address], model.contents[token])
        for person in people:
            model.set(("mail", person.number, token), "INBOX")
        self.machine.log.append(f"{self.machine.name}: {token} is delivered to {address}, for {sorted(one.number for one in people)}")
        return token

    def receive(self, person=None):
        if person := person or self.pick():
            self.deliver(person.address, [person])

    def receive_for_group(self):
        if members := self.model.mailboxes(self.model.groups[BOARD]):
            self.deliver(BOARD, members)

    def take_from_inbox(self, folder, person=None):
        """Moves a message to FOLDER, or with None, deletes it."""
        model = self.model

        def candidates(one):
            return [key for key in model.mail_of(one) if model.values(key) == {"INBOX"} and key[2] not in model.stable]

        def can_log_in(one):
            return model.values(model.password_of(one).key) == {True} and model.values(("suspended", one.number)) == {None}

        if not (person := person or self.pick(lambda one: candidates(one) and can_log_in(one))):
            return
        key = model.random.choice(candidates(person))
        with self.session(person) as client:
            client.command(b'LIST "" Archive')
            if folder and not client.lines:
                client.command(b"CREATE Archive")
            client.select(b"INBOX")
            client.command(b"UID FETCH 1:* ENVELOPE")
            [uid] = [items[b"UID"] for _, items in client.fetched if items[b"ENVELOPE"][1] == key[2].encode()]
            if folder:
                client.command(b"UID MOVE %s %s" % (uid, folder.encode()))
            else:
                client.command(rb"UID STORE %s +FLAGS (\Deleted)" % uid)
                client.command(b"UID EXPUNGE %s" % uid)
                model.deleted.add(key)
        model.set(key, folder)
        self.machine.log.append(f"{self.machine.name}: person {person.number} {f'moves to {folder}' if folder else 'deletes'} {key[2]}")

    def use_mail(self):
        self.receive()
        self.receive()
        self.take_from_inbox("Archive")
        self.take_from_inbox(None)

    # ---- Staff changes. Each returns whether it applied to anyone. ----

    def add_account(self, person, address, password):
        self.run("user", "add", address, "--password-stdin", stdin=password + "\n")
        self.model.set(("address", person.number), address)

    def hire(self, address):
        model = self.model
        person = Person(next(model.numbers), None)
        self.add_account(person, address, person.password)
        model.people.append(person)
        model.give_address(person, address)
        self.add_secret(Secret(person.number, "password", person.password))
        self.machine.log.append(f"{address} is person {person.number}")
        if self.machine.is_running("serve"):
            model.account_ids[self.machine.ask("user show", user=address)["id"]] = person.number
            self.receive(person)
        return person

    def add_secret(self, secret):
        self.model.secrets.append(secret)
        self.model.set(secret.key, True)

    def rename(self):
        """Returns the old address."""
        if not (person := self.pick()) or not (address := self.model.free_address()):
            return None
        old = person.address
        self.run("user", "rename", old, address, "--no-alias")
        self.model.give_address(person, address)
        self.model.set(("address", person.number), address)
        return old

    def remove(self):
        """Returns the old address."""
        if not (person := self.pick_other()):
            return None
        self.run("user", "remove", person.address, "--yes")
        old, person.address = person.address, None
        self.model.detach(person)
        self.model.set(("address", person.number), None)
        self.model.set(("role", person.number), None)
        return old

    def reuse_after_rename(self):
        return (address := self.rename()) and self.hire(address)

    def reuse_after_removal(self):
        return (address := self.remove()) and self.hire(address)

    def set_password(self, person, secret):
        """It also ends the app passwords."""
        self.run("user", "passwd", person.address, "--password-stdin", stdin=secret.text + "\n")
        for other in self.model.secrets_of(person):
            other.is_ended = other is not secret
            self.model.set(other.key, True if other is secret else None)

    def change_password(self):
        if person := self.pick():
            number = next(self.model.numbers)
            secret = Secret(person.number, f"password {number}", f"another password, number {number}")
            self.set_password(person, secret)
            self.add_secret(secret)
        return person

    def end_app_password(self, person, secret):
        self.run("app-password", "revoke", person.address, secret.name)
        secret.is_ended = True
        self.model.set(secret.key, None)

    def revoke_app_password(self):
        def valid(one):
            return [secret for secret in self.model.secrets_of(one) if not secret.is_password and not secret.is_ended]

        if person := self.pick(valid):
            self.end_app_password(person, valid(person)[0])
        return person

    def set_suspended(self, person, is_suspended):
        self.run("user", "suspend" if is_suspended else "resume", person.address)
        person.is_suspended = is_suspended
        self.model.set(("suspended", person.number), is_suspended or None)

    def suspend(self):
        if person := self.pick_other(lambda one: not one.is_suspended):
            self.set_suspended(person, True)
        return person

    def end_role(self, person):
        self.run("admin", "remove", person.address)
        person.is_auditor = False
        self.model.set(("role", person.number), None)

    def revoke_role(self):
        if person := self.pick(lambda one: one.is_auditor):
            self.end_role(person)
        return person

    def end_token(self):
        self.run("token", "revoke", ADMIN_TOKEN)
        self.model.has_token = False
        self.model.set(("token", 0), None)

    def revoke_token(self):
        if had_token := self.model.has_token:
            self.end_token()
        return had_token

    def change_staff(self):
        """Makes one random change that applies."""
        any(getattr(self, name)() for name in self.model.random.sample(STAFF_CHANGES, len(STAFF_CHANGES)))

    # ---- The first day ----

    def found(self):
        """Adds four people with mail, a full segment, a message in the vault and one in the outbound queue."""
        model = self.model
        self.run("domain", "add", DOMAIN)
        self.run("token", "create", ADMIN_TOKEN, "--scope", "all", "--days", "0")
        model.has_token = True
        model.set(("token", 0), True)
        for _ in range(4):
            person = self.hire(model.free_address())
            name = f"phone{person.number}"
            self.add_secret(Secret(person.number, name, self.run("app-password", "create", person.address, name)["password"]))
            with self.session(person) as client:
                client.command(b"CREATE Archive")
        first, *others = model.people
        for person in others[:2]:
            self.run("alias", "add", BOARD, person.address, "--type", "group")
            model.groups[BOARD].add(person)
            self.run("admin", "add", person.address, "--role", "auditor")
            person.is_auditor = True
            model.set(("role", person.number), True)
        model.stable = [self.deliver(first.address, [first], size) for size in (SEGMENT_BYTES + 4096, 2000)]
        self.take_from_inbox(None, first)
        [model.in_vault] = [key[2] for key in model.deleted]
        with smtplib.SMTP(*self.machine.address("smtp"), local_hostname="client.example.net", timeout=120) as client:
            client.sendmail(first.address, [SLOW], b"Subject: queued\r\n\r\nThe relay defers this message.\r\n")
        self.receive_for_group()
