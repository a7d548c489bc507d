# SPDX-License-Identifier: Apache-2.0
"""A primary and a standby machine, and the probes that compare what their users see with the model."""

import collections
import contextlib
import copy
import re
import shutil
import smtplib
import socket

from merge_model import ACTIVE, ALIASES, FORWARDS, LEFT, LINKS, LOCKED, OFF, Store
from recovery_machine import FaultyMachine

from support.mirror import relaying
from support.posthouse import BINARY, TURNED_OFF
from support.site import DOMAIN, STRANGER, Relay, letter, subject_of

AUTH = {"plaintext_networks": ["127.0.0.0/8"], "failures_before_delay": 10000, "failures": 10000, "failure_delay_ms": 0}
AUTH |= {"argon2_memory_kib": 64, "argon2_passes": 1, "pbkdf2_iterations": 1000}
DEFERRED = "451 4.3.0 later"
RIGHTS = {"share": "p", "deputy": "w"}  # a right that only this kind of grant gives


class Stuck(Exception):
    """The run cannot continue."""


class Session:
    """A logged-in IMAP client that is cheaper than the usual ones. `is_open` is false if the login was refused."""

    def __init__(self, address, user, password):
        self.socket = socket.create_connection(address, timeout=120)
        self.stream = self.socket.makefile("rb")
        self.stream.readline()
        self.is_open = self.ask(f'LOGIN "{user}" "{password}"') is not None

    def close(self):
        self.stream.close()
        self.socket.close()

    def ask(self, text, literal=None):
        """Returns the untagged responses as (line, literal), or None after a refusal."""
        self.socket.sendall(f"t {text}".encode() + (b" {%d+}\r\n%s" % (len(literal), literal) if literal else b"") + b"\r\n")
        responses = []
        while not (line := self.stream.readline().decode()).startswith("t "):
            if not line:
                raise Stuck(f"the server has closed the connection during {text}")
            size = re.search(r"\{(\d+)\}\r\n$", line)
            data = self.stream.read(int(size[1])) if size else None
            responses.append((line + (self.stream.readline().decode() if size else ""), data))
        self.reply = line.strip()
        return responses if line.startswith("t OK") else None

    def run(self, text, literal=None):
        if (responses := self.ask(text, literal)) is None:
            raise Stuck(f"{text}: {self.reply}")
        return responses

    def folders(self):
        lines = [line for line, _ in self.run('LIST "" *') if line.startswith("* LIST") and "\\Noselect" not in line]
        return sorted(name for line in lines if not (name := line.split('"." ')[1].strip().strip('"')).startswith("Other Users"))

    def messages(self, folder):
        """Selects the folder, and returns its (UID, content) pairs."""
        is_empty = any(line.startswith("* 0 EXISTS") for line, _ in self.run(f'SELECT "{folder}"'))
        fetched = [] if is_empty else self.run("UID FETCH 1:* BODY.PEEK[]")
        return [(int(re.search(r"UID (\d+)", line)[1]), data) for line, data in fetched if data]


def forward_target(person, name):
    return f"{name}{person}@example.net"


def alias_address(person, name):
    return f"{name}{person}@{DOMAIN}"


def queue_recipient(key):
    return f"far-{key[1]}-{key[2]}@example.net"


class ProbedSite:
    """`report` takes the kind of a violation and a text."""

    def __init__(self, stack, binary, steps, store, report, log):
        self.relay = stack.enter_context(contextlib.closing(Relay()))
        settings = TURNED_OFF | relaying("{}:{}".format(*self.relay.server_address)) | {"auth": AUTH} | (store or {})
        settings["outbound"]["relay_networks"] = []
        self.is_released = binary != BINARY
        if self.is_released:
            settings["compatibility_level"] = 4
        self.machines = [FaultyMachine(name, binary, steps, copy.deepcopy(settings)) for name in "AB"]
        for machine, peer in (self.machines, self.machines[::-1]):
            stack.callback(machine.remove)
            stack.callback(machine.kill)
            machine.log = log
            machine.config["listeners"].append({"protocol": "submission", "address": "127.0.0.1:0", "tls": "none"})
            machine.point_at(peer.admin_port)
        self.files = self.machines[0].directory / "files"
        self.files.mkdir()
        self.steps, self.report, self.log = steps, report, log
        self.model = Store()
        self.owners = {}  # address -> person; no address is used twice
        self.secrets = collections.defaultdict(dict)  # key of a password or an app password -> all its values so far
        self.forwarders, self.queued = set(), []  # the people who have ever had a forward; the keys of all queued mail
        self.contents = {}  # by subject
        self.places = {}  # person -> the count of each (folder, subject) at the last probe
        self.probes = 0

    @property
    def primary(self):
        return self.machines[0]

    @property
    def standby(self):
        return self.machines[1]

    def serve(self):
        if not self.primary.launch("serve"):
            raise Stuck(f"the server does not start: {self.primary.log_tail(600)}")

    def ask(self, operation, **arguments):
        try:
            return self.primary.ask(operation, **arguments)
        except ConnectionError as error:
            raise Stuck(str(error)) from error

    def listing(self, operation, **arguments):
        answer = self.ask(operation, **arguments)
        return answer if isinstance(answer, list) else []

    def address(self, person):
        return self.model.value("address", person)

    def can_log_in(self, person):
        return self.model.value("state", person) == ACTIVE and self.model.value("password", person)

    def session(self, person, password=None):
        password = password or self.model.value("password", person)
        return contextlib.closing(Session(self.primary.address("imap"), self.address(person), password))

    def smtp(self, protocol="smtp"):
        return smtplib.SMTP(*self.primary.address(protocol), local_hostname="client.example.net", timeout=120)

    def compare(self, key, is_there):
        values = self.model.values(*key)
        if is_there and True not in values:
            self.report(key[0], f"{key} is back")
        elif not is_there and None not in values:
            self.report(f"{key[0]}-lost", f"{key} is gone")
        self.model.narrow(key, {is_there or None})

    def probe(self, keeps_places=True):
        """With KEEPS_PLACES, no message may have left its folder."""
        self.serve()
        returned = self.probe_users()
        for person in self.model.people():
            self.probe_logins(person, has_returned=person in returned)
        for person in self.model.people():
            self.probe_mail(person, keeps_places)
            self.probe_links(person)
        self.probe_queue()
        self.probe_addresses()

    # ---- Access ----

    def probe_users(self):
        """Returns the removed people who are back."""
        model, found = self.model, {}
        for address in [one["user"] if isinstance(one, dict) else one for one in self.listing("user list")]:
            if address not in self.owners or found.setdefault(self.owners[address], address) != address:
                self.report("user", f"{address} is a second account of somebody")
                raise Stuck
        returned = {person for person in found if True not in model.values("user", person)}
        for person in sorted(set(self.owners.values())):
            if ("user", person) in model.items or person in found:
                self.compare(("user", person), person in found)
            if person not in found:
                model.drop_mail(person)
                self.places.pop(person, None)
                continue
            shown = self.ask("user show", user=found[person])
            state = LEFT if shown.get("closed") else LOCKED if shown.get("suspended") else ACTIVE
            for kind, value in (("address", found[person]), ("state", state)):
                if value not in model.values(kind, person):
                    self.report(kind, f"person {person} is {value} instead of {set(model.values(kind, person))}")
                model.narrow((kind, person), {value})
            model.names |= {found[person]}
        return returned

    def probe_logins(self, person, has_returned):
        is_active = self.model.value("state", person) == ACTIVE
        for key, secrets in [(key, secrets) for key, secrets in self.secrets.items() if key[1] == person]:
            allowed, working = self.model.values(*key) if is_active and not has_returned else OFF, set()
            for secret in secrets:
                with self.session(person, secret) as session:
                    working |= {secret} if session.is_open else set()
            if working - allowed:
                self.report("login", f"{key} works with {sorted(working - allowed)}")
            elif not working and None not in allowed:
                self.report("login-lost", f"{key} does not work with {sorted(allowed)}")
            if is_active:
                self.model.narrow(key, {max(working, default=None)})

    def probe_links(self, person):
        model = self.model
        owners = sorted({key[1] for key in model.items if key[0] in LINKS and key[2] == person} & set(model.people()) - {person})
        if not owners or not self.can_log_in(person):
            return
        with self.session(person) as session:
            for owner in owners:
                answer = session.ask(f'MYRIGHTS "Other Users.{self.address(owner).replace(".", "_")}.INBOX"')
                rights = next((line.split()[-1] for line, _ in answer or [] if line.startswith("* MYRIGHTS")), "")
                for kind in LINKS:
                    if RIGHTS[kind] in rights or model.value("state", owner) == ACTIVE:
                        self.compare((kind, owner, person), RIGHTS[kind] in rights)

    def probe_addresses(self):
        model = self.model
        with self.smtp() as smtp:
            smtp.ehlo()
            smtp.mail(STRANGER)
            for person in sorted(set(self.owners.values())):
                for key in [("alias", person, name) for name in ALIASES]:
                    is_accepted = key in model.items and smtp.rcpt(alias_address(*key[1:]))[0] == 250
                    if person in model.people(ACTIVE, LOCKED):
                        self.compare(key, is_accepted)
                    elif is_accepted:
                        self.report("alias", f"{key} takes mail for a user who is gone")
        for person in model.people(ACTIVE):
            if person in self.forwarders:
                self.deliver(person)

    def deliver(self, person):
        """Sends a new message, which shows the person's forwards."""
        self.probes += 1
        subject = f"delivered-{self.probes}"
        with self.smtp() as smtp:
            try:
                smtp.sendmail(STRANGER, [self.address(person)], letter(subject))
            except smtplib.SMTPException as error:
                raise Stuck(f"mail for {self.address(person)} is refused: {error}") from error
        self.steps.until(lambda: all(self.is_probed(one) for one in self.listing("queue list")))
        reached = {recipient for _, recipient, text in self.relay.messages if subject_of(text) == subject}
        for name in FORWARDS:
            self.compare(("forward", person, name), forward_target(person, name) in reached)
        if not reached:
            self.model.add(person, subject)
            self.places.setdefault(person, collections.Counter())["INBOX", subject] += 1
        self.log.append(f"{subject} for person {person} goes to {sorted(reached) or 'INBOX'}")

    # ---- Mail ----

    def read_mail(self, person):
        """Returns (folder, content) pairs. Only an export shows the mail of a user who cannot log in."""
        if self.can_log_in(person):
            with self.session(person) as session:
                if session.is_open:
                    return [(folder, data) for folder in session.folders() for _, data in session.messages(folder)]
        path = self.files / "probe"
        shutil.rmtree(path, ignore_errors=True)
        if (result := self.primary.command("export", self.address(person), path)).code != 0:
            raise Stuck(f"export: {result}")
        self.log.pop()
        files = [file for file in path.rglob("*") if file.parent.name in ("cur", "new")]
        return [("INBOX" if file.parents[1] == path else file.parents[1].name[1:], file.read_bytes()) for file in files]

    def vault(self, person):
        return sorted(self.listing("deleted list", user=self.address(person)), key=lambda one: one["subject"])

    def probe_mail(self, person, keeps_places=False):
        places, shown = collections.Counter(), collections.Counter()
        for folder, data in self.read_mail(person):
            subject = subject_of(data)
            places[folder, subject] += 1
            shown[subject] += 1
            if self.contents.setdefault(subject, data) != data:
                self.report("altered", f"{subject} of person {person} is {data} instead of {self.contents[subject]}")
        deleted, has_lost = collections.Counter(one["subject"] for one in self.vault(person)), False
        for subject in sorted({*shown, *deleted, *self.model.mail_of(person)}):
            *ranges, ceiling = self.model.see(person, subject, shown[subject], deleted[subject])
            for prefix, count, (least, most) in zip(("", "vault-"), (shown[subject], deleted[subject]), ranges, strict=True):
                if not least <= count <= most:
                    has_lost = has_lost or count < least
                    kind = prefix + ("lost" if count < least else "doubled" if count > ceiling or prefix else "returned")
                    self.report(kind, f"person {person} has {subject} {count} times instead of {least} to {most}")
        if keeps_places and not has_lost and (moved := self.places.get(person, collections.Counter()) - places):
            self.report("moved", f"the mail of person {person} has left {sorted(moved)} for {sorted(places - self.places[person])}")
        self.places[person] = places

    # ---- The queue ----

    @staticmethod
    def is_probed(entry):
        """Returns whether a queued message has come to rest. The relay defers the users' mail, and takes forwarded mail."""
        return entry["state"] != "new" and entry["recipients"][0]["address"].startswith("far-")

    def queue(self):
        self.steps.until(lambda: all(map(self.is_probed, self.listing("queue list"))))
        found = collections.defaultdict(list)
        for entry in self.listing("queue list"):
            found[entry["recipients"][0]["address"]].append(entry)
        return found

    def send(self, key):
        """Lets the relay take a queued message. Returns the number of copies that it got."""
        recipient, before = queue_recipient(key), len(self.relay.messages)
        entries = self.queue()[recipient]
        del self.relay.replies[recipient]
        for entry in entries:
            with contextlib.suppress(ConnectionError):  # another attempt may just have sent it
                self.primary.ask("queue release" if entry["state"] == "held" else "queue retry", id=[entry["id"]])

        def is_done():
            waiting = [one for one in self.listing("queue list") if one["recipients"][0]["address"] == recipient and one["state"] != "held"]
            for entry in [one for one in waiting if one["state"] == "deferred" and one["attempts"] > attempts.get(one["id"], 0)]:
                attempts[entry["id"]] = entry["attempts"]
                with contextlib.suppress(ConnectionError):
                    self.primary.ask("queue retry", id=[entry["id"]])
            return not waiting

        attempts = {}
        self.steps.until(is_done)
        self.relay.replies[recipient] = DEFERRED
        return sum(one == recipient for _, one, _ in self.relay.messages[before:])

    def probe_queue(self):
        queue = self.queue()
        for key in self.queued:
            entries = queue[queue_recipient(key)]
            if len(entries) > 1:
                self.report("queue-doubled", f"{key} is queued {len(entries)} times")
            if entries and True not in self.model.values(*key):
                self.report("sent-again", f"{key} was sent or deleted; it is {entries[0]['state']}, and the relay gets {self.send(key)}")
            else:
                self.compare(key, bool(entries))
