# SPDX-License-Identifier: Apache-2.0
"""The random steps. Each does what a user or an operator would, and tells the model."""

import collections
import contextlib
import dataclasses
import itertools
import pathlib
import poplib
import random
import shutil
import smtplib

from merge_model import ACTIVE, ALIASES, APP_PASSWORDS, FORWARDS, GRANTS, LEFT, LOCKED, Store
from merge_site import DEFERRED, Stuck, alias_address, forward_target, queue_recipient
from merge_sources import EPOCH, Source, content

from support.site import DOMAIN, letter, subject_of

FOLDERS = ("INBOX", "Work", "Old")
PEOPLE_MAX = 4
DATA_ERROR, NOT_FOUND = 65, 67
# The weight of each step, by theme. A seed prefers two themes, so that the steps that depend on each other meet in one run.
THEMES = {
    "mail": {"deliver": 3, "append": 4, "copy": 2, "move": 4, "delete": 6, "pop": 1, "rename_folder": 1, "delete_folder": 1, "crash": 0.2},
    "vault": {"delete": 2, "deleted_restore": 3, "purge": 0.3, "restore_user": 2},
    "queue": {"submit": 3, "send": 1.5, "cancel": 1.5},
    "access": {"grant": 6, "revoke": 4, "passwd": 1},
    "staff": {"user_add": 1, "user_rename": 1, "lockdown": 1, "leave": 0.7, "resume": 2, "user_remove": 0.7},
    "files": {"dump": 1, "apply": 1.5, "user_import": 1, "alias_import": 1},
    "imports": {"import_new": 1.5, "import_again": 3, "import_converted": 1, "export": 1, "import_export": 1.5},
    "backups": {"backup": 2, "restore_user": 1, "restore_domain": 1, "restore_site": 1.5, "rollback": 0.25},
    "mirrors": {"mirror_pass": 1.5, "promote": 3, "recover": 4},
}
ONLY_ON_SQLITE = ("restore_site", "rollback", "mirror_pass", "promote", "recover")
# The steps that are likely after another one.
SEQUELS = {
    "delete": {"restore_user": 2, "deleted_restore": 1, "import_again": 1, "import_export": 1, "restore_site": 0.5, "append": 1},
    "restore_user": {"move": 2, "deleted_restore": 2, "delete": 1},
    "move": {"restore_site": 1, "restore_user": 0.5, "import_again": 1, "delete": 1, "deleted_restore": 0.5},
    "lockdown": {"user_remove": 1, "resume": 2},
    "user_remove": {"restore_user": 2, "restore_domain": 1, "apply": 1, "user_import": 1},
    "revoke": {"restore_domain": 1, "apply": 1, "alias_import": 1, "grant": 1, "revoke": 2},
    "submit": {"backup": 1, "submit": 1, "mirror_pass": 0.5},
    "import_new": {"import_again": 1, "delete": 1, "move": 1},
}


class NoChoice(Exception):
    """The step is not possible now."""


@dataclasses.dataclass
class Copy:
    """A backup, an export, a dump or a former primary, with the model of its time."""

    model: Store
    path: pathlib.Path
    name: str = ""  # of the generation
    person: int | None = None  # of an export


class Steps:
    def __init__(self, site, seed, is_cassandra):
        self.site, self.log, self.is_cassandra = site, site.log, is_cassandra
        self.random, self.faults = random.Random(seed), random.Random(-seed)
        self.numbers, self.recent, self.latest = itertools.count(1), None, None
        self.backups, self.exports, self.dumps, self.sources = [], [], [], []
        self.backup_directory = site.primary.backups / "0"
        self.dropped = []  # the models that rollbacks have replaced
        self.mirrored = self.former = None  # the model at the last pass; the former primary
        self.last_pass, self.needs_recovery = 0, False  # the step of the pass before the promotion
        self.current = "furnish"  # names the step in a violation
        self.counts = collections.Counter()  # of each step, and of kills
        preferred = self.random.sample(list(THEMES), 2)
        self.weights = collections.Counter()
        for theme, weights in THEMES.items():
            self.weights.update({name: weight * (3 if theme in preferred else 1) for name, weight in weights.items()})

    @property
    def model(self):
        return self.site.model

    def furnish(self):
        site = self.site
        site.serve()
        self.run("domain", "add", DOMAIN, *["--no-key"] * (not site.is_released))
        token = self.run("token", "create", "standby", "--scope", "mirror", "--days", "0").json["token"]
        for machine in site.machines:
            machine.token_path.write_text(token + "\n")
        for _ in range(3):
            self.step({"user_add": 1})
        for _ in range(14):
            self.step({"deliver": 2, "append": 3, "grant": 4, "submit": 1})
        self.step({"backup": 1})
        self.step({"dump": 1})

    def step(self, weights=None):
        self.model.time += 1
        while True:
            drawn = weights or (SEQUELS[self.latest] if self.latest in SEQUELS and self.chance(0.45) else self.weights)
            [self.current] = self.random.choices(list(drawn), list(drawn.values()))
            if self.is_cassandra and self.current in ONLY_ON_SQLITE:
                continue
            self.log.append(f"# step {self.model.time}: {self.current}")
            try:
                getattr(self, self.current)()
            except NoChoice:
                self.log.pop()
            else:
                self.latest = self.current
                self.counts[self.current] += 1
                return

    # ---- Choices and commands ----

    def chance(self, probability):
        return self.random.random() < probability

    def pick(self, choices):
        if not (choices := list(choices)):
            raise NoChoice
        return self.random.choice(choices)

    def person(self, people):
        """Prefers the person of the latest step."""
        people = list(people)
        self.recent = self.recent if self.recent in people and self.chance(0.7) else self.pick(people)
        return self.recent

    def client(self):
        return self.person(filter(self.site.can_log_in, self.model.people()))

    def everybody(self):
        return sorted(set(self.site.owners.values()))

    def ask(self, operation, **arguments):
        self.log.append(f"{operation} {arguments}")
        return self.site.ask(operation, **arguments)

    def run(self, *words, stdin="", codes=(0,), is_json=True):
        result = self.site.primary.command(*words, stdin=stdin, is_json=is_json)
        if result.code not in codes:
            raise Stuck(f"`{' '.join(map(str, words))}` ended with {result}")
        return result

    def interrupt(self, attempt, steps):
        """Sometimes makes an attempt whose process, or the server, is killed at one of its first STEPS. Returns what ATTEMPT does, and
        whether it was killed."""
        site, kills = self.site, []

        def kill(pid, call):
            kills.append(call)
            self.counts["kills"] += 1
            self.log.append(f"kill at step {at}, before {call}")
            for machine in site.machines:
                machine.kill(pid if pid in [process.pid for process in machine.commands] else None)

        at = self.faults.randint(1, steps) if self.faults.random() < 0.35 else 0
        site.steps.arm(at, kill)
        try:
            return attempt(), bool(kills)
        finally:
            site.steps.disarm()
            site.steps.release()

    def run_with_kills(self, *words, steps=6, codes=(0,), codes_if_repeated=(), tidy=lambda: None):
        """Runs a command, sometimes without a server. If it is killed, it is repeated."""
        site = self.site
        if self.is_cassandra and words[0] in ("user", "restore", "apply"):  # a killed one would keep its claim on a name for 40 seconds
            return self.run(*words, codes=codes)
        if self.faults.random() < 0.08:
            site.primary.halt()
        was_serving = site.primary.is_running()
        result, was_killed = self.interrupt(lambda: site.primary.command(*words), steps)
        if was_killed:
            if was_serving:
                site.serve()
            tidy()
            return self.run(*words, codes=(*codes, *codes_if_repeated))
        if result.code not in codes:
            raise Stuck(f"`{' '.join(map(str, words))}` ended with {result}")
        return result

    def crash(self):
        self.site.primary.kill()
        self.site.probe()

    # ---- Mail ----

    def deliver(self):
        self.site.deliver(self.person(self.model.people(ACTIVE)))

    def outside_subject(self):
        subject = f"letter-{self.random.randrange(8)}"
        self.site.contents[subject] = content(subject)
        return subject

    def append(self):
        """Most are duplicates of mail that the account has, or had, or may import."""
        person, folder = self.client(), self.random.choice(FOLDERS)
        known = sorted(set(self.model.mail_of(person)) & set(self.site.contents))
        subject = self.pick(known) if known and self.chance(0.4) else self.outside_subject()
        with self.site.session(person) as session:
            session.ask(f"CREATE {folder}")
            session.run(f"APPEND {folder}", self.site.contents[subject])
        self.log.append(f"person {person} appends {subject} to {folder}")
        self.model.add(person, subject)
        self.site.probe_mail(person)

    @contextlib.contextmanager
    def message(self, verb):
        """Yields a session, the person, and the folder, subject and UID of a selected message. It prefers those that a merge has added."""
        person = self.client()
        places = sorted(self.site.places.get(person, ()))
        merged = [one for one in places if {"return", "import"} & {event.kind for event in self.model.mail[person, one[1]].events}]
        folder, subject = self.pick(merged if merged and self.chance(0.5) else places)
        with self.site.session(person) as session:
            uids = [uid for uid, data in session.messages(folder) if subject_of(data) == subject]
            if not uids:
                raise Stuck(f"{folder} of person {person} lacks {subject}")
            self.log.append(f"person {person} {verb} {subject} in {folder}, number {(index := self.random.randrange(len(uids))) + 1}")
            yield session, person, folder, subject, uids[index]
        self.site.probe_mail(person)

    def transfer(self, session, command, uid, folder):
        self.log[-1] += f", to {folder}"
        session.ask(f"CREATE {folder}")
        session.run(f"UID {command} {uid} {folder}")

    def copy(self):
        with self.message("copies") as (session, person, _, subject, uid):
            self.transfer(session, "COPY", uid, self.random.choice(FOLDERS))
            self.model.add(person, subject, "copy")

    def move(self):
        with self.message("moves") as (session, _, folder, _, uid):
            self.transfer(session, "MOVE", uid, self.pick(one for one in FOLDERS if one != folder))

    def delete(self):
        with self.message("deletes") as (session, person, _, subject, uid):
            session.run(f"UID STORE {uid} +FLAGS.SILENT (\\Deleted)")
            session.run(f"UID EXPUNGE {uid}")
            self.model.delete(person, subject)

    def pop(self):
        """Downloads the INBOX, and deletes one message."""
        site, person = self.site, self.client()
        wanted = sorted(subject for folder, subject in site.places.get(person, collections.Counter()).elements() if folder == "INBOX")
        subject = self.pick(wanted)
        with contextlib.closing(poplib.POP3(*site.primary.address("pop3"), timeout=120)) as client:
            client.user(site.address(person))
            client.pass_(self.model.value("password", person))
            uidls = dict(line.split() for line in client.uidl()[1])
            subjects = {int(number): subject_of(b"\r\n".join(client.retr(int(number))[1])) for number in uidls}
            if sorted(subjects.values()) != wanted or len(set(uidls.values())) != len(uidls):
                site.report("pop3", f"person {person} has {subjects} with {uidls} instead of {wanted}")
                return
            client.dele(min(number for number in subjects if subjects[number] == subject))
            client.quit()
        self.log.append(f"person {person} deletes {subject} by POP3")
        self.model.delete(person, subject)
        site.probe_mail(person)

    def rename_folder(self):
        with self.site.session(person := self.client()) as session:
            folders = session.folders()
            old = self.pick(one for one in folders if one != "INBOX")
            new = self.pick([f"Folder{next(self.numbers)}", *(one for one in FOLDERS if one not in folders)])
            session.run(f"RENAME {old} {new}")
        self.log.append(f"person {person} renames {old} to {new}")
        self.site.probe_mail(person)

    def delete_folder(self):
        with self.site.session(person := self.client()) as session:
            folder = self.pick(one for one in session.folders() if one != "INBOX")
            session.run(f"DELETE {folder}")
        self.log.append(f"person {person} deletes {folder}")
        for (place, subject), count in self.site.places.get(person, {}).items():
            if place == folder:
                self.model.delete(person, subject, count)
        for source in self.sources:  # the manual says that a mailbox takes the records of its imports with it
            if (key := (person, source.name)) in self.model.imported:
                in_folders = collections.Counter(one.subject for one in source.letters if one.folder != "INBOX")
                self.model.imported[key] = self.model.imported[key] - in_folders
        self.site.probe_mail(person)

    def deleted_restore(self):
        person = self.person(one for one in self.model.people() if any(mail.deleted for mail in self.model.mail_of(one).values()))
        entries = self.site.vault(person)
        named = None if self.chance(0.4) else self.pick(entries)["id"]
        chosen = [one for one in entries if named in (None, one["id"])]  # the copies of a message have its id
        which = [named] if named else ["--since", "1d"]
        self.run_with_kills("deleted", "restore", self.site.address(person), *which, steps=3, codes_if_repeated=[NOT_FOUND])
        for subject, count in collections.Counter(one["subject"] for one in chosen).items():
            self.model.undelete(person, subject, count)
        self.site.serve()
        self.site.probe_mail(person, keeps_places=True)

    def purge(self):
        person = self.person(self.model.people())
        self.run("deleted", "purge", self.site.address(person), "--days", "0", "--yes")
        self.model.purge(person)
        self.site.probe_mail(person)

    # ---- The queue ----

    def submit(self):
        site, person = self.site, self.client()
        key = ("queue", person, next(self.numbers))
        site.relay.replies[queue_recipient(key)] = DEFERRED
        with site.smtp("submission") as smtp:
            try:
                smtp.login(site.address(person), self.model.value("password", person))
                smtp.sendmail(site.address(person), [queue_recipient(key)], letter(f"queued-{key[2]}", site.address(person)))
            except smtplib.SMTPException as error:
                raise Stuck(f"person {person} cannot submit: {error}") from error
        self.log.append(f"{key} is submitted")
        site.queued.append(key)
        self.model.set(key, True)
        site.probe_queue()

    def send(self):
        key = self.pick(key for key in self.model.keys("queue") if key[1] in self.model.people(ACTIVE))
        copies = self.site.send(key)
        self.log.append(f"{key} is sent {copies} times")
        if copies:  # otherwise it is on hold again, for example because its sender has another address now
            self.model.set(key, None)
        self.site.probe_queue()

    def cancel(self):
        key = self.pick(self.model.keys("queue"))
        ids = [entry["id"] for entry in self.site.queue()[queue_recipient(key)]]
        self.log.append(f"{key} is deleted")

        def is_deleted():  # the command refuses while the server makes an attempt
            with contextlib.suppress(ConnectionError):
                self.site.primary.ask("queue delete", id=ids)
            return not self.site.queue()[queue_recipient(key)]

        self.site.steps.until(is_deleted)
        self.model.set(key, None)

    # ---- Access ----

    def change_grant(self, key, is_granted):
        """Runs the item's own command, and returns the item's value."""
        kind, person, name = key
        user, verb = self.site.address(person), "add" if is_granted else "remove"
        if kind == "app":
            answer = self.ask(f"app-password {'create' if is_granted else 'revoke'}", user=user, name=name)
            if is_granted:
                self.site.secrets[key][answer["password"]] = None
                return answer["password"]
        elif kind == "forward":
            self.site.forwarders.add(person)
            self.ask(f"alias {verb}", address=user, target=forward_target(person, name), type="forward")
        elif kind == "alias":
            self.ask(f"alias {verb}", address=alias_address(person, name), target=user)
        elif kind == "deputy":
            self.ask(f"deputy {verb}", user=user, deputy=self.site.address(name))
        else:
            self.ask(
                f"mailbox {'grant' if is_granted else 'revoke'}", user=user, name="INBOX", identifier=self.site.address(name), rights="lrp"
            )
        return is_granted or None

    def grant(self):
        active = self.model.people(ACTIVE)
        person, kind = self.person(active), self.random.choice(GRANTS)
        names = {"app": APP_PASSWORDS, "forward": FORWARDS, "alias": ALIASES}.get(kind) or [one for one in active if one != person]
        key = kind, person, self.pick(name for name in names if self.model.values(kind, person, name) == {None})
        self.model.set(key, self.change_grant(key, True))

    def revoke(self):
        key = self.pick(key for key in self.model.keys(*GRANTS) if key[1] in self.model.people(ACTIVE))
        self.recent = key[1]
        self.model.set(key, self.change_grant(key, False))

    def give_password(self, verb, person, address):
        password = f"long-password-{next(self.numbers)}"
        self.run("user", verb, address, "--password-stdin", stdin=password + "\n")
        self.site.secrets["password", person][password] = None
        self.model.reset_password(person, password)

    def passwd(self, person=None):
        person = person or self.person(self.model.people(ACTIVE))
        self.give_password("passwd", person, self.site.address(person))

    # ---- Staff ----

    def new_address(self, person):
        self.site.owners[address := f"p{person}-{next(self.numbers)}@{DOMAIN}"] = person
        return address

    def user_add(self):
        if len(self.model.people()) >= PEOPLE_MAX:
            raise NoChoice
        person = self.recent = len(self.everybody()) + 1
        self.give_password("add", person, address := self.new_address(person))
        for kind, value in {"user": True, "address": address, "state": ACTIVE}.items():
            self.model.set((kind, person), value)
        self.site.probe_mail(person)

    def user_rename(self):
        person = self.person(self.model.people(ACTIVE))
        old, new = self.site.address(person), self.new_address(person)
        self.ask("user rename", user=old, address=new, **{"no-alias": True} if self.chance(0.5) else {})
        self.model.set(("address", person), new)

    def colleague(self, *states):
        """Returns a person without whom somebody can still log in."""
        return self.person(one for one in self.model.people(*states) if any(map(self.site.can_log_in, set(self.model.people()) - {one})))

    def lockdown(self):
        self.run_with_kills("user", "lockdown", self.site.address(person := self.colleague(ACTIVE)), steps=4)
        self.model.lock_down(person, self.everybody())
        self.site.serve()

    def leave(self):
        self.run_with_kills("user", "leave", self.site.address(person := self.colleague(ACTIVE)), steps=4)
        self.model.shut_out(person, LEFT, self.everybody())
        self.site.serve()

    def resume(self):
        person = self.person(one for one in self.model.people() if not self.site.can_log_in(one))
        if not self.model.value("password", person):
            self.passwd(person)
        if self.model.value("state", person) in (LOCKED, LEFT):
            self.ask("user resume", user=self.site.address(person))
            self.model.set(("state", person), ACTIVE)
        self.site.probe()

    def user_remove(self):
        person = self.colleague()
        self.run_with_kills("user", "remove", self.site.address(person), "--yes", codes_if_repeated=[NOT_FOUND])
        self.model.remove(person)
        self.site.places.pop(person, None)
        self.site.serve()

    # ---- Files of users and addresses ----

    def dump(self):
        model, path = self.model, self.site.files / f"dump{next(self.numbers)}"
        path.mkdir()
        (path / "site.yaml").write_text(self.run("dump", "--with-passwords", is_json=False).output)
        self.run("user", "export", path / "users.csv", is_json=False)
        targets = collections.defaultdict(list)
        for kind, person, name in model.keys("forward", "alias"):
            user = self.site.address(person)
            source, target = (user, forward_target(person, name)) if kind == "forward" else (alias_address(person, name), user)
            targets[source].append(target)
        (path / "virtual").write_text("".join(f"{source} {', '.join(targets[source])}\n" for source in targets))
        self.dumps.append(Copy(model.copy(), path))

    def read_file(self, words, name, kinds):
        """A file that names a user whom this store never had would add another account, so it is left out."""
        dump = self.pick(one for one in self.dumps if one.model.names <= self.model.names)
        is_outdated = any(dump.model.value("address", one) != self.site.address(one) for one in dump.model.people())
        is_outdated |= name == "virtual" and not set(dump.model.people()) <= set(self.model.people(ACTIVE, LOCKED))
        self.run_with_kills(*words, dump.path / name, steps=2, codes=[0, *[DATA_ERROR] * is_outdated])  # it may refuse a former address
        self.model.apply_file(dump.model, kinds)
        self.site.probe()

    def apply(self):
        self.read_file(["apply", "--yes"], "site.yaml", ("forward", "alias", "deputy"))

    def user_import(self):
        self.read_file(["user", "import"], "users.csv", ())

    def alias_import(self):
        self.read_file(["alias", "import"], "virtual", ("forward", "alias"))

    # ---- Imports and exports ----

    def import_path(self, person, path):
        # Exit code 65 also reports a UIDL that the maildrop already has. The probe notices if a message was skipped.
        self.run_with_kills("import", self.site.address(person), path, codes=(0, DATA_ERROR))
        self.site.serve()

    def import_source(self, source):
        self.log.append(str(source))
        self.import_path(source.person, source.write(self.site.files))
        self.model.import_source(source.person, source.name, source.counts())
        self.site.probe_mail(source.person, keeps_places=True)

    def new_source(self, person, formats):
        number = next(self.numbers)
        self.sources.append(Source(f"source{number}", person, self.random.choice(formats), EPOCH + number * 86400))
        return self.sources[-1]

    def old_source(self):
        person = self.person(sorted({one.person for one in self.sources} & set(self.model.people())))
        return self.pick(one for one in self.sources if one.person == person)

    def import_new(self):
        source = self.new_source(self.person(self.model.people()), ["maildir", "maildir with UIDs", "maildir with UIDs", "mbox"])
        for _ in range(self.random.randint(2, 5)):
            subject = self.outside_subject() if self.chance(0.5) else f"{source.name}-{self.random.randrange(3)}"
            self.site.contents[subject] = content(subject)
            source.add(self.random.choice(FOLDERS[:2]), subject, next(self.numbers))
        self.import_source(source)

    def import_again(self):
        source = self.old_source()
        one = self.pick(source.letters)
        if self.chance(0.3):
            source.add(self.random.choice(FOLDERS[:2]), one.subject if self.chance(0.5) else self.outside_subject(), next(self.numbers))
        if self.chance(0.3):
            one.flags = "S"
        if source.format != "mbox" and self.chance(0.5):
            source.rename(one, next(self.numbers), keeps_uid=self.chance(0.3))
        self.import_source(source)

    def import_converted(self):
        """Imports the mail of an earlier source in the other format, with other dates."""
        old = self.old_source()
        source = self.new_source(old.person, ["maildir", "maildir with UIDs"] if old.format == "mbox" else ["mbox"])
        for one in old.letters:
            source.add(one.folder, one.subject, next(self.numbers))
        self.import_source(source)

    def export(self):
        person, path = self.person(self.model.people()), self.site.files / f"export{next(self.numbers)}"
        if not any(mail.count for mail in self.model.mail_of(person).values()):
            raise NoChoice
        words = "export", self.site.address(person), path, "--format", self.random.choice(["maildir", "maildir", "mbox"])
        self.run_with_kills(*words, steps=3, tidy=lambda: shutil.rmtree(path, ignore_errors=True))
        self.exports.append(Copy(self.model.copy(), path, person=person))
        self.site.serve()

    def import_export(self):
        person = self.person(sorted({one.person for one in self.exports} & set(self.model.people())))
        export = self.pick(one for one in self.exports if one.person == person)
        self.import_path(person, export.path)
        self.model.import_export(person, export.path.name, export.model)
        self.site.probe_mail(person, keeps_places=True)

    # ---- Backups ----

    def backup(self):
        self.site.queue()
        name = self.run_with_kills("backup", self.backup_directory, "--keep", "1000", steps=12).json["generation"]
        self.model.backups |= {name}
        self.backups.append(Copy(self.model.copy(), self.backup_directory, name))
        self.site.serve()

    def restore_user(self):
        backup = self.pick(self.backups)
        person = self.person(backup.model.people())
        words = "restore", backup.path, "--generation", backup.name, "--user", backup.model.value("address", person)
        self.run_with_kills(*words, steps=8)
        self.model.restore_user(person, backup.model)
        self.site.probe()

    def restore_domain(self):
        backup = self.pick(self.backups)
        self.run_with_kills("restore", backup.path, "--generation", backup.name, "--domain", DOMAIN, steps=10)
        self.model.restore_domain(backup.model)
        self.site.probe()

    def replace_store(self, *options):
        """Returns the model of the backup. The mirror of a restored store must start again."""
        backup = self.pick(one for one in self.backups if one.path == self.backup_directory)
        self.site.primary.halt()
        codes = [0, *[DATA_ERROR] * self.site.is_released]  # the probe shows what an earlier release complains of
        self.run_with_kills("restore", backup.path, "--generation", backup.name, "--force", *options, steps=70, codes=codes)
        self.start_mirror_again()
        return backup.model

    def restore_site(self):
        backup = self.replace_store(*["--keep-revocations", "--keep-newer-mail"] * self.site.is_released)
        is_continued = backup.backups <= self.model.backups
        self.model.restore_site(backup, self.dropped)
        self.site.probe(keeps_places=is_continued)

    def rollback(self):
        if self.site.is_released:
            raise NoChoice
        self.dropped.append(self.model)
        self.site.model = self.model.rolled_back(self.replace_store("--rollback", "--yes"), self.everybody())
        self.site.probe(keeps_places=False)

    # ---- The mirror ----

    def start_mirror_again(self):
        shutil.rmtree(self.site.standby.data_dir, ignore_errors=True)
        self.site.standby.data_dir.mkdir(0o700)
        self.mirrored = None

    def mirror_pass(self):
        """The primary is idle, so the first complete pass of a new process has everything."""
        mirror = self.site.standby

        def attempt():
            mirror.launch("mirror")
            self.site.steps.until(lambda: not mirror.is_running() or "event=mirror-" in mirror.log_text())
            return mirror.is_running() and self.site.steps.until(lambda: not mirror.is_running() or has_finished()) and mirror.is_running()

        def has_finished():
            with contextlib.suppress(OSError, ValueError):
                if {"error", "stopped", "problem"} & set(status := mirror.ask("mirror status")):
                    raise Stuck(f"the mirror's status is {status}")
                return status["has_copy"] and mirror.events("mirror-pass")

        self.site.queue()
        is_done, was_killed = self.interrupt(attempt, 40)
        if was_killed:
            mirror.kill()
            self.site.serve()
            is_done = attempt()
        if not is_done:
            raise Stuck(f"the mirror has ended: {mirror.log_tail(600)}")
        mirror.halt()
        self.mirrored = self.model.copy()

    def promote(self):
        site = self.site
        if not self.mirrored or self.needs_recovery or self.model.time < self.mirrored.time + 5:
            raise NoChoice
        site.primary.kill()
        self.former = Copy(self.model, site.primary.data_dir.rename(site.files / f"former{next(self.numbers)}"))
        site.machines.reverse()
        site.model, site.places = self.mirrored, {}
        self.last_pass, self.model.time = self.model.time, self.former.model.time
        self.run_with_kills("mirror", "promote", steps=12)
        self.start_mirror_again()
        self.backup_directory, self.needs_recovery = site.primary.backups / str(self.model.time), True
        site.probe()

    def recover(self):
        if not self.former or not (self.needs_recovery or self.chance(0.2)):
            raise NoChoice
        self.run_with_kills("mirror", "recover", self.former.path, steps=12)
        self.model.recover(self.former.model, self.last_pass)
        self.needs_recovery = False
        self.site.probe()
