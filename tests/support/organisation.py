# SPDX-License-Identifier: Apache-2.0
"""A seeded model of an organisation whose staff changes. It knows people, not addresses.

Each acknowledged message must reach exactly the people it was for, or be bounced or held, and no credential may open another person's mail.
Whatever a person has while a hold applies must stay in their INBOX or their vault.
To add a feature, write a `step_` method that changes both the server and the model. It returns False if it does not apply."""

import dataclasses
import itertools
import random

from support import logins
from support.site import DOMAIN, SLOW
from support.slapd import BASE

ADDRESSES = [f"{name}@{DOMAIN}" for name in ("ann", "bob", "cy", "dee", "eve", "fay", "gus")]  # few, so that they are reused
GROUPS = [f"board@{DOMAIN}", f"sales@{DOMAIN}"]
ALIAS_DOMAIN = "second-name.example"
PEST = "pest@example.com"
LOCKED = "000001010000Z"
LOCKS = [("pwdAccountLockedTime", LOCKED), ("pwdEndTime", "20200101000000Z"), ("krbPrincipalExpiration", "20200101000000Z")]


@dataclasses.dataclass(eq=False)
class Person:
    number: int
    address: str | None  # None: removed, or replaced in the directory
    dn: str | None = None
    inbox: list = dataclasses.field(default_factory=list)
    forward: "Person | None" = None
    keeps_copy: bool = False
    redirects: bool = False  # a script sends a copy home
    is_banned: bool = False  # from forwarding to the outside
    blocks_pest: bool = False
    retention_days: int = 0
    is_auditor: bool = False
    delegates: frozenset = frozenset()  # who may send as this person
    holds: frozenset = frozenset()  # their ids
    held_mail: frozenset = frozenset()
    is_suspended: bool = False
    has_left: bool = False
    is_retired: bool = False  # the directory entry is gone, and the account remains

    @property
    def password(self):
        return f"password of person {self.number}"

    @property
    def home(self):
        return f"home{self.number}@example.net"


class Organisation:
    def __init__(self, site, seed, slapd=None, has_backups=True, has_alias_domain=False):
        self.site, self.slapd, self.has_backups = site, slapd, has_backups
        self.random = random.Random(seed)
        self.spellings = random.Random(seed)
        self.domains = [DOMAIN] + [ALIAS_DOMAIN] * has_alias_domain
        if has_alias_domain:
            site.server.domain_add(ALIAS_DOMAIN)
            site.server.alias_add(f"@{ALIAS_DOMAIN}", f"@{DOMAIN}")
        self.numbers = itertools.count(1)
        self.people = []
        self.last_holder = {}
        self.aliases = {}  # address -> person
        self.groups = {address: set() for address in GROUPS}
        self.credentials = []  # (person, address, password or None, token or None)
        self.support = []  # (person, helper, their addresses at the time of the grant)
        self.delayed = []  # (queue id, subject, sender, recipient)
        self.unreturned = 0  # failed messages of this step whose bounce reaches nobody
        self.deferred = []  # (subject, sender)
        self.outside = []  # (address, subject)
        self.backup = None  # (directory, {person: a copy of that time})
        self.replaced, self.reset = set(), set()  # since the backup: (person, the attribute of a rule), and who has a new password hash
        self.log = [f"seed {seed}"]

    # ---- The model ----

    def staff(self, condition=lambda person: True):
        return [person for person in self.people if person.address and condition(person)]

    def pick(self, condition=lambda person: True):
        return self.random.choice(self.staff(condition) or [None])

    def holder(self, address):
        return next(iter(self.staff(lambda person: person.address == address)), None)

    def free_address(self):
        free = [address for address in ADDRESSES if not self.holder(address) and address not in self.aliases]
        address = self.random.choice(free or [None])
        if address and self.slapd:
            self.site.server.cli("user", "show", address, check=False)  # an account follows its entry when it is looked up
        return address

    def mailboxes(self, people, is_group=False):
        """Returns the people who get a copy of what is meant for `people`."""
        found = set()
        for person in people:
            chain, is_own = [], not is_group
            while person and person not in chain and (person.address or person.is_retired):
                chain.append(person)
                is_own &= person.has_left
                person = person.forward if is_own or not person.has_left else None
            able = [one for one in chain if one.address and not one.has_left]
            keepers = [one for one in able if one.keeps_copy or not one.forward]
            stranded = able[able.index(keepers[-1]) + 1:] if keepers else able  # their forwards lead nowhere
            found |= {*keepers, *stranded[:1]}
        return found

    def deliver(self, people, subject, is_group=False):
        found = self.mailboxes(people, is_group)
        for person in found:
            person.inbox.append(subject)
            self.outside += [(person.home, subject)] if person.redirects and not (person.is_banned or person.is_suspended) else []
        return bool(found)

    def detach(self, person):
        for members in self.groups.values():
            members.discard(person)
        for other in self.people:
            other.forward = None if person in (other, other.forward) else other.forward

    def spelling(self, person):
        """Returns one of the addresses that lead only to the person."""
        if person.dn:
            return person.address
        names = [person.address, *(alias for alias, owner in self.aliases.items() if owner is person)]
        local = self.spellings.choice(names).split("@")[0]
        return f"{local}{self.spellings.choice(['', '+tag'])}@{self.spellings.choice(self.domains)}"

    def give_address(self, person, address):
        person.address = address
        self.last_holder[address] = person
        self.credentials.append((person, address, person.password, None))

    # ---- Staff changes ----

    def hire(self, address, is_in_directory):
        person = Person(next(self.numbers), None)
        self.people.append(person)
        self.give_address(person, address)
        if is_in_directory:
            name = f"person{person.number}"
            person.dn = self.slapd.add(f"uid={name},{BASE}", "inetOrgPerson", cn=name, sn=name, mail=address, userPassword=person.password)
        else:
            self.site.server.user_add(address, person.password)
        return f"{person.number} as {address}"

    def step_hire(self):
        address = self.free_address()
        return address and self.hire(address, self.slapd and self.random.random() < 0.6)

    def step_remove(self):
        if not (person := self.pick()) or len(self.staff()) < 3:
            return False
        self.check_inbox(person)
        if person.holds:
            assert "legal hold" in self.site.refusal("user", "remove", person.address)
            return f"{person.number} refused"
        tagged = person.address.replace("@", "+grant@")
        for other in [] if person.dn else self.staff(lambda one: one is not person and not one.dn and not one.has_left)[:1]:
            self.site.run("send-as", "grant", tagged, other.address)
        self.site.run("user", "remove", person.address)
        assert tagged not in self.site.run("send-as", "list"), f"a grant outlives {person.number}"
        if person.dn:
            self.slapd.delete(person.dn)
        address, person.address = person.address, None
        self.detach(person)
        for other in self.people:
            other.delegates -= {person}
        self.aliases = {alias: owner for alias, owner in self.aliases.items() if owner is not person}
        return f"{person.number}" + (f", hire {self.hire(address, False)}" if self.random.random() < 0.6 else "")

    def step_replace_entry(self):
        if not (person := self.pick(lambda one: one.dn)):
            return False
        self.check_inbox(person)
        self.slapd.delete(person.dn)
        address, person.address, person.is_retired = person.address, None, True
        return f"{person.number} by {self.hire(address, True)}"

    def step_rename(self):
        if not (person := self.pick()) or not (address := self.free_address()):
            return False
        keeps_alias = not person.dn and self.random.random() < 0.3 and len(set(self.aliases) & set(ADDRESSES)) < 2
        if person.dn:
            self.slapd.replace(person.dn, mail=address)
        else:
            self.site.run("user", "rename", person.address, address, *([] if keeps_alias else ["--no-alias"]))
        self.aliases |= {person.address: person} if keeps_alias else {}
        self.give_address(person, address)
        return f"{person.number} to {address}"

    def step_suspend_or_resume(self):
        if not (person := self.pick(lambda one: not one.has_left)):
            return False
        person.is_suspended = not person.is_suspended
        if person.dn:
            attribute, value = LOCKS[person.number % len(LOCKS)]
            self.slapd.replace(person.dn, **{attribute: [value] if person.is_suspended else []})
        else:
            self.site.run("user", "suspend" if person.is_suspended else "resume", person.address)
        return f"{person.number}"

    def step_leave(self):
        if not (person := self.pick(lambda one: not one.has_left)) or len(self.staff(lambda one: not one.has_left)) < 4:
            return False
        self.check_inbox(person)
        heir = self.pick(lambda one: one is not person and not one.has_left and not one.forward and self.random.random() < 0.5)
        self.site.run("user", "leave", person.address, *(["--forward", heir.address] if heir else []))
        person.is_auditor = False
        person.forward, person.keeps_copy, person.redirects, person.has_left, person.is_suspended = heir, False, False, True, True
        return f"{person.number} to {heir and heir.number}"

    # ---- Settings ----

    def step_join_group(self):
        group = self.random.choice(GROUPS)
        if not (person := self.pick(lambda one: one not in self.groups[group])):
            return False
        self.site.server.alias_add(group, self.spelling(person), "group")
        self.groups[group].add(person)
        return f"{person.number} {group}"

    def step_alias(self):
        alias = f"role{self.random.randrange(3)}@{DOMAIN}"
        if alias in self.aliases or not (person := self.pick()):
            return False
        self.site.server.alias_add(alias, person.address)
        self.aliases[alias] = person
        return f"{person.number} {alias}"

    def step_forward(self):
        person = self.pick(lambda one: not one.forward and not one.has_left)
        if not person or not (target := self.pick(lambda one: one is not person and not one.forward)):
            return False
        person.forward, person.keeps_copy = target, self.random.random() < 0.6
        for address in [self.spelling(target)] + [person.address] * person.keeps_copy:
            self.site.server.alias_add(person.address, address, "forward")
        return f"{person.number} to {target.number}"

    def step_script(self):
        if not (person := self.pick(lambda one: not one.redirects and not one.has_left)):
            return False
        self.site.put_script(person.address, f'require "copy"; if header :matches "subject" "note *" {{ redirect :copy "{person.home}"; }}')
        person.redirects = True
        return f"{person.number}"

    def step_credentials(self):
        if not (person := self.pick(lambda one: not one.is_suspended)):
            return False
        token = self.site.provider.token(person.address, sub=f"subject {person.number}")
        if person.is_auditor and self.site.json("user", "show", person.address)["oidc_subject"] is None:
            assert logins.with_token(self.site.server, "imap", token) == logins.DENIED
            self.site.run("user", "set", person.address, "--oidc-subject", f"subject {person.number}")
        password = self.site.app_password(person.address, f"device {next(self.numbers)}")
        assert logins.with_token(self.site.server, "imap", token) == self.site.login(person.address, password) == logins.OK
        self.credentials += [(person, person.address, None, token), (person, person.address, password, None)]
        return f"{person.number}"

    def step_ban_forwarding(self):
        if not (person := self.pick(lambda one: one.redirects)):
            return False
        person.is_banned = not person.is_banned
        self.replaced.add((person, "is_banned"))
        self.site.run("policy", "set", person.address, "outside-forwarding", "deny" if person.is_banned else "allow")
        return f"{person.number}"

    def step_block_sender(self):
        if not (person := self.pick(lambda one: not one.blocks_pest)):
            return False
        self.site.run("sender", "block", PEST, "--user", person.address)
        person.blocks_pest = True
        return f"{person.number}"

    def step_set_retention(self):
        if not (person := self.pick()):
            return False
        person.retention_days = 100 + next(self.numbers)
        self.replaced.add((person, "retention_days"))
        self.site.run("retention", "set", person.address, str(person.retention_days))
        return f"{person.number}"

    def step_grant_role(self):
        if not (person := self.pick()):
            return False
        self.site.run("admin", "add", person.address, "--role", "auditor")
        person.is_auditor = True
        return f"{person.number}"

    def step_grant_send_as(self):
        owner = self.pick()
        if not owner or not (person := self.pick(lambda one: one is not owner and not one.has_left)):
            return False
        self.site.run("send-as", "grant", owner.address, person.address)
        owner.delegates |= {person}
        return f"{person.number} as {owner.number}"

    def step_hold(self):
        if len(self.staff(lambda one: one.holds)) > 1 or not (person := self.pick()):
            return False
        person.holds |= {self.site.json("hold", "add", person.address, "--reason", "a lawsuit")["id"]}
        return f"{person.number}"

    def step_end_hold(self):
        if not (person := self.pick(lambda one: one.holds)) or self.random.random() < 0.5:
            return False
        self.check_holds()
        hold = min(person.holds)
        self.site.run("hold", "remove", person.address, hold, "--yes")
        person.holds -= {hold}
        person.held_mail = person.held_mail if person.holds else frozenset()
        return f"{person.number}"

    # ---- Mail ----

    def step_delete_and_purge(self):
        if not (person := self.pick(lambda one: one.holds and one.inbox) or self.pick(lambda one: one.inbox)):
            return False
        self.check_inbox(person)
        self.site.run("mailbox", "clear", person.address, "INBOX", "--yes")
        self.site.run("deleted", "purge", "--days", "0", "--yes")
        person.inbox = []
        return f"{person.number}"

    def step_receive(self):
        address = self.random.choice([*ADDRESSES, *GROUPS, *GROUPS, *self.aliases])
        subject = f"note {next(self.numbers)}"
        meant = self.groups.get(address, [one for one in (self.holder(address), self.aliases.get(address)) if one])
        self.log.append(f"  {subject} for {address}")
        assert self.site.receive(address, subject) == (250 if self.deliver(meant, subject, address in self.groups) else 550)
        return subject

    def step_send_delayed(self):
        sender, recipient = self.pick(lambda one: not one.is_suspended), self.pick(lambda one: self.mailboxes([one]))
        if not sender or not recipient:
            return False
        subject = f"note {next(self.numbers)}"
        self.site.schedule(sender.address, self.spelling(recipient), subject, 2, sender.password)
        self.site.run("queue", "hold", "--state", "scheduled")  # until step_release
        held = {item["id"] for item in self.site.queue("--state", "held")} - {item[0] for item in self.delayed}
        self.delayed += [(one, subject, sender, recipient) for one in held]
        if not held:  # it was due already
            self.deliver([recipient], subject)
        return f"{subject} from {sender.number} to {recipient.number}"

    def step_release(self):
        if not self.delayed:
            return False
        queue_id, subject, sender, recipient = self.delayed.pop(0)
        self.site.run("queue", "release", queue_id)
        if not self.deliver([recipient], subject):
            self.bounce(subject, sender)
        return subject

    def bounce(self, subject, sender):
        for person in self.mailboxes([sender]):
            person.inbox.append(f"bounce of {subject}")
        self.unreturned += not self.mailboxes([sender])

    def settle(self):
        self.site.settle("held", "deferred")
        if self.unreturned:
            assert len(self.site.queue("--state", "undeliverable")) == self.unreturned
            self.site.run("queue", "delete", "--state", "undeliverable")
            self.unreturned = 0

    def step_send_outside(self):
        if not (sender := self.pick(lambda one: not one.is_suspended)):
            return False
        subject = f"note {next(self.numbers)}"
        assert self.site.submit(sender.address, SLOW, subject, sender.password) == 250
        self.deferred.append((subject, sender))
        return f"{subject} from {sender.number}"

    def step_relay_refuses(self):
        if not self.deferred:
            return False
        self.site.refuse_deferred()
        while self.deferred:
            self.bounce(*self.deferred.pop())
        return "all"

    # ---- Operation ----

    def step_restart(self):
        self.site.server.restart()
        return "the server"

    def step_backup(self):
        if not self.has_backups:
            return False
        directory = self.site.backups / f"backup{next(self.numbers)}"
        for person in self.staff(lambda one: one.dn):
            self.check_inbox(person)
        self.site.run("backup", directory)
        self.backup = directory, {one: dataclasses.replace(one, inbox=list(one.inbox)) for one in self.staff()}
        self.replaced, self.reset = set(), set()
        return directory.name

    def step_restore(self):
        """A name means its last holder if the backup has that person, and otherwise the person who had it in the backup."""
        directory, saved = self.backup or (None, {})
        named = [one for one, then in saved.items() if not one.dn and then.address not in self.aliases and
                 (self.last_holder[then.address] is one or self.last_holder[then.address] not in saved)]
        if not named:
            return False
        person = self.random.choice([one for one in named if not one.address] or named)
        then = saved[person]
        result = self.site.server.cli("restore", directory, "--user", then.address, check=False)
        is_taken = not person.address and self.holder(then.address)
        assert result.returncode == (73 if is_taken else 0), result.stderr
        if person.address:
            person.inbox += [subject for subject in then.inbox if subject not in person.inbox]
        elif not is_taken:
            has_left, redirects = person.has_left, person.redirects
            is_restricted = person.is_suspended > then.is_suspended or has_left > then.has_left
            vars(person).update(vars(then), inbox=list(then.inbox), forward=None, delegates=frozenset(), is_auditor=False)
            vars(person).update({name: 0 for one, name in self.replaced if one is person}, redirects=redirects and then.redirects)
            if is_restricted:
                person.is_suspended, person.has_left = True, has_left
                self.reset.add(person)
            if person in self.reset:
                self.site.server.user_passwd(then.address, person.password)
            person.holds = person.held_mail = frozenset()
            self.give_address(person, then.address)
        return f"{person.number} as {then.address}"

    # ---- Checks ----

    def step_support(self):
        person = self.pick(lambda one: not one.is_suspended)
        helper = self.pick(lambda one: one is not person and not one.is_suspended)
        if not helper:
            return False
        self.site.run("admin", "add", helper.address, "--role", "auditor")
        helper.is_auditor = True
        self.site.run("support", "grant", person.address, "--to", helper.address, "--reason", "a ticket")
        self.support.append((person, helper, (person.address, helper.address)))
        assert self.site.login(f"{person.address}*{helper.address}", helper.password) == logins.OK
        return f"{helper.number} as {person.number}"

    def check_support(self):
        """A support grant never passes to the next holder of either address."""
        granted = {(person, helper) for person, helper, _ in self.support}
        for *_, addresses in self.support:
            person, helper = map(self.holder, addresses)
            if helper and (person, helper) not in granted:
                assert self.site.login("*".join(addresses), helper.password) == logins.DENIED, f"the support grant {addresses}"

    def check_other_entries(self):
        """An entry that has a person's address or id gives them none of its mail, and gets none of theirs."""
        alias, group, other = (f"{name}@{DOMAIN}" for name in ("former", "formers", "copy"))
        for person in self.staff(lambda one: one.dn and not one.is_suspended)[:1]:
            former = self.slapd.add(f"uid=former,{BASE}", "inetOrgPerson", cn="f", sn="f", mail=person.address,
                                    mailAlternateAddress=alias, pwdAccountLockedTime=LOCKED)
            entries = [former, self.slapd.add(f"cn=formers,{BASE}", "groupOfNames", mail=group, member=former),
                       self.slapd.add(f"uid=copy,{BASE}", "inetOrgPerson", cn="c", sn="c", mail=other,
                                      entryUUID=self.slapd.id_of(person.dn))]
            assert [self.site.receive(one) for one in (alias, group, other)] == [550, 550, 451], f"entries like that of {person.number}"
            for entry in entries:
                self.slapd.delete(entry)

    def check_inbox(self, person):
        assert self.site.inbox(person.address) == sorted(person.inbox), f"the INBOX of person {person.number}"

    def note_held_mail(self):
        for person in self.staff(lambda one: one.holds):
            person.held_mail |= {subject for subject in person.inbox if subject.startswith("note ")}

    def check_holds(self):
        """A hold follows its person, also when the directory gives their address to another."""
        for person in self.staff(lambda one: one.dn):
            self.site.run("user", "show", person.address)  # an account follows its entry when it is looked up
        names = {item["id"]: item["name"] for item in self.site.json("hold", "list")}
        assert set(names) == {hold for person in self.people for hold in person.holds}
        for person in (one for one in self.people if one.holds):
            [name] = {names[hold] for hold in person.holds}
            assert name == person.address or person.is_retired
            found = {*self.site.inbox(name), *(item["subject"] for item in self.site.json("deleted", "list", name))}
            assert person.held_mail <= found, f"the held mail of person {person.number}"

    def check_policy(self):
        """A rule belongs to a person, and never passes to the next holder of an address."""
        rules = {rule["name"]: int(rule["days"]) for rule in self.site.json("retention", "list") if "state" not in rule}
        auditors = {one["user"] for one in self.site.json("admin", "list")}
        for person in self.staff():
            assert rules.get(person.address, 0) == person.retention_days, f"the retention rule of {person.number}"
            assert (person.address in auditors) == person.is_auditor, f"the role of {person.number}"
        for person in self.staff(lambda one: not one.has_left):
            with self.site.smtp() as client:
                assert client.ehlo()[0] == client.mail(PEST)[0] == 250
                assert (client.rcpt(person.address)[0] == 550) == person.blocks_pest, f"the block list of {person.number}"
        for person in self.staff(lambda one: not one.is_suspended):
            with self.site.smtp("submission") as client:
                client.login(person.address, person.password)
                allowed = {owner for owner in self.staff() if client.rset() and client.mail(owner.address)[0] == 250}
            assert allowed == {one for one in self.staff() if one is person or person in one.delegates}, f"send-as of {person.number}"

    def check(self):
        for person in self.staff():
            self.check_inbox(person)
            assert (self.site.login(person.address, person.password) == logins.OK) != person.is_suspended
        received = self.site.relay.received
        assert sorted(received) == sorted(self.outside), f"only sent or only expected: {set(received) ^ set(self.outside)}"
        self.check_policy()
        self.check_holds()
        self.check_support()
        self.check_other_entries()
        for person, address, password, token in self.credentials:
            outcome = logins.with_token(self.site.server, "imap", token) if token else self.site.login(address, password)
            is_allowed = (person.address == address or self.aliases.get(address) is person) and not person.is_suspended
            assert outcome == logins.DENIED or (outcome == logins.OK and is_allowed), f"a credential of {person.number} for {address}"

    def run(self, steps, without=()):
        weights = {"receive": 8, "join_group": 3, "hire": 2, "remove": 2, "rename": 2, "send_outside": 2, "credentials": 2, "restore": 2}
        names = [name[5:] for name in sorted(dir(self)) if name.startswith("step_") and name[5:] not in without]
        try:
            for _ in range(4):
                self.log.append(f"hire {self.step_hire()}")
            for number in range(1, steps + 1):
                name = self.random.choices(names, [weights.get(one, 1) for one in names])[0]
                self.note_held_mail()
                if done := getattr(self, f"step_{name}")():
                    self.log.append(f"{name} {done}")
                    self.settle()
                if number % 25 == 0:
                    self.check()
            while self.step_release() or self.step_relay_refuses():
                self.settle()
            assert self.site.queue("--state", "undeliverable") == []
            self.check()
        except Exception as error:
            error.add_note("\n".join(self.log))
            raise
