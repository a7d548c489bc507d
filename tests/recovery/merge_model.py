# SPDX-License-Identifier: Apache-2.0
"""What a store may hold after each step. The rules come from the manual and docs/adr/0037-one-identity.md, not from the sources.

A step widens the model to a range, and a probe then narrows it to what the site shows. A backup, a mirror, an export and a dump are
copies of the model. People are numbers, and mail is counted by person and subject; one subject stands for one content.
"""

import collections
import dataclasses

ACTIVE, LOCKED, LEFT = "active", "suspended", "closed"
OFF = frozenset([None])
APP_PASSWORDS, FORWARDS, ALIASES = ("phone", "laptop"), ("home", "work"), ("info", "sales")
GRANTS = ("app", "forward", "alias", "share", "deputy")  # what an additive merge can offer to an existing user
LINKS = ("share", "deputy")  # the third part of their key is another person


@dataclasses.dataclass(frozen=True)
class Item:
    """A setting, a credential or a queued message. Its key is (kind, person, ...), and the value None means that it is absent."""

    values: frozenset = OFF
    time: int = 0  # the step that set it
    is_firm: bool = False  # a command has set this very item, so nothing older may change it


@dataclasses.dataclass(frozen=True)
class Event:
    time: int
    kind: str  # new, copy, import, return or delete
    count: int  # negative for a deletion


@dataclasses.dataclass(frozen=True)
class Mail:
    """The messages of one person that have one content. `shown` and `vault` are ranges until a probe has seen them."""

    shown: tuple = (0, 0)
    vault: tuple = (0, 0)
    ceiling: int = 0  # how many have ever existed; more are doubles
    made: frozenset = frozenset()  # the steps in which a delivery or a client has made one
    events: frozenset = frozenset()

    @property
    def count(self):
        return self.shown[0]

    @property
    def deleted(self):
        return self.vault[0]

    def joined(self, other):
        """Takes in the ceiling of another history of these messages."""
        ceiling = max(self.ceiling + len(other.made - self.made), other.ceiling + len(self.made - other.made))
        return dataclasses.replace(self, ceiling=ceiling, made=self.made | other.made)


def total(events, *kinds):
    return sum(event.count for event in events if not kinds or event.kind in kinds)


def people_of(key):
    return {key[1], key[2]} if key[0] in LINKS else {key[1]}


class Store:
    def __init__(self):
        self.items, self.mail = {}, {}
        self.imported = {}  # (person, source) -> the count of each subject that an import has read there
        self.names = frozenset()  # every address that a user has had here
        self.backups = frozenset()  # the generations that this store continues
        self.merged = {}  # key of mail -> what it was before a merge whose result no probe has seen
        self.time = 0

    def copy(self):
        other = Store()
        other.items, other.mail, other.imported = dict(self.items), dict(self.mail), dict(self.imported)
        other.names, other.backups, other.time = self.names, self.backups, self.time
        return other

    # ---- Items ----

    def item(self, *key):
        return self.items.get(key, Item())

    def values(self, *key):
        return self.item(*key).values

    def value(self, *key):
        """Returns None if the item is absent or uncertain."""
        values = self.values(*key)
        return next(iter(values)) if len(values) == 1 else None

    def people(self, *states):
        found = sorted(key[1] for key in self.items if key[0] == "user" and self.value(*key))
        return [person for person in found if not states or self.value("state", person) in states]

    def keys(self, *kinds):
        """Returns the items that certainly exist, and whose people do."""
        people = set(self.people())
        return sorted(key for key in self.items if key[0] in kinds and self.value(*key) and people_of(key) <= people)

    def set(self, key, value):
        self.items[key] = Item(frozenset([value]), self.time, True)
        if key[0] == "address":
            self.names |= {value}

    def allow(self, key, values):
        item = self.item(*key)
        if not item.values >= values:
            self.items[key] = Item(item.values | values, item.time, False)

    def narrow(self, key, values):
        if self.values(*key) != values:
            self.items[key] = dataclasses.replace(self.item(*key), values=frozenset(values), is_firm=False)

    def end(self, person, kind, names):
        """Revokes all items of a kind. A file is barred only from those that this store has had."""
        for key in [(kind, person, name) for name in names]:
            is_firm = self.item(*key).is_firm or self.value(*key) is not None
            self.items[key] = Item(OFF, self.time, is_firm)

    def loosen(self, person, kinds=(*GRANTS, "password")):
        for key in [key for key in self.items if key[0] in kinds and person in people_of(key)]:
            self.allow(key, OFF)

    def reset_password(self, person, password):
        self.set(("password", person), password)
        self.end(person, "app", APP_PASSWORDS)

    def shut_out(self, person, state, everybody):
        self.set(("state", person), state)
        self.end(person, "app", APP_PASSWORDS)
        self.end(person, "forward", FORWARDS)
        for owner in everybody:
            self.end(owner, "deputy", [person])

    def lock_down(self, person, everybody):
        self.reset_password(person, None)
        self.set(("lockdown", person), True)
        self.shut_out(person, LOCKED, everybody)
        for kind in LINKS:
            self.end(person, kind, everybody)

    def remove(self, person):
        """Keeps the person's items: they are out of use, and bound what a restore of this user may bring back."""
        self.set(("user", person), None)
        self.drop_mail(person)

    def drop_mail(self, person):
        for key, mail in self.mail.items():
            if key[0] == person and (mail.shown, mail.vault) != ((0, 0), (0, 0)):
                events = mail.events | {Event(self.time, "delete", -mail.count)}
                self.mail[key] = dataclasses.replace(mail, shown=(0, 0), vault=(0, 0), events=events)
                self.merged.pop(key, None)
        self.imported = {key: counts for key, counts in self.imported.items() if key[0] != person}

    # ---- Mail ----

    def mail_of(self, person):
        return {subject: mail for (owner, subject), mail in self.mail.items() if owner == person}

    def add(self, person, subject, kind="new"):
        mail = self.mail.get((person, subject), Mail())
        events = mail.events | {Event(self.time, kind, 1)}
        self.mail[person, subject] = Mail((mail.count + 1,) * 2, mail.vault, mail.ceiling + 1, mail.made | {self.time}, events)

    def delete(self, person, subject, count=1):
        """A message and its copies may share one place in the vault, and need none while a mailbox has one of them."""
        mail = self.mail[person, subject]
        left, most = mail.count - count, mail.deleted + count
        least = max(mail.deleted, left == 0) if mail.ceiling > 1 and total(mail.events, "copy") or self.is_stale(mail) else most
        events = mail.events | {Event(self.time, "delete", -count)}
        self.mail[person, subject] = dataclasses.replace(mail, shown=(left, left), vault=(least, most), events=events)

    @staticmethod
    def is_stale(mail):
        """Returns whether the vault has a message that a mailbox has too, as after the recovery of a store that deleted it."""
        return mail.count + mail.deleted > mail.ceiling

    def purge(self, person):
        for subject, mail in self.mail_of(person).items():
            self.mail[person, subject] = dataclasses.replace(mail, vault=(0, 0))

    def undelete(self, person, subject, count):
        """Each of the COUNT returns, but a copy that a merge has brought back may stand for another copy of the same message."""
        mail = self.mail[person, subject]
        first = min((event.time for event in mail.events if event.kind == "delete"), default=0)
        since = [event for event in mail.events if event.time > first]
        is_merged = total(mail.events, "copy") and total(since, "import", "return")
        later = total(since, "copy", "import", "return") if is_merged else 0
        most = min(mail.count + count, max(mail.ceiling, mail.count))
        least = max(mail.count, 1) if self.is_stale(mail) else most - min(later, mail.count, count)
        self.expect(person, subject, mail, (least, most), "return", selected=count)

    def expect(self, person, subject, mail, shown, kind, vault_gains=(0, 0), selected=0):
        self.merged[person, subject] = mail, kind, vault_gains, selected
        self.mail[person, subject] = dataclasses.replace(mail, shown=shown, vault=None)

    def see(self, person, subject, count, deleted):
        """Takes the counts that a probe has found, and returns the ranges that they must be in, and the ceiling."""
        mail = self.mail.get((person, subject), Mail())
        shown, vault, events = mail.shown, mail.vault, mail.events
        if merged := self.merged.pop((person, subject), None):
            before, kind, (least, most), selected = merged
            added = max(count - before.count, 0)
            events |= {Event(self.time, kind, added)} if added else set()
            if selected:
                vault = (before.deleted - selected, before.deleted - added)
            elif vault is None:  # what a merge brings back leaves the vault, unless that has another of these messages
                rest = max(before.deleted - added, 0)
                vault = (rest + least, max(rest, min(before.deleted, mail.ceiling - count)) + most)
        if (count, count) != mail.shown or (deleted, deleted) != mail.vault:
            self.mail[person, subject] = Mail((count, count), (deleted, deleted), max(mail.ceiling, count), mail.made, events)
        return shown, vault, mail.ceiling

    # ---- Merges ----

    def import_source(self, person, name, counts):
        """Mail that was imported from this source and then deleted stays away. Other deleted mail may return."""
        earlier = self.imported.get((person, name), collections.Counter())
        for subject, count in counts.items():
            mail = self.mail.get((person, subject), Mail())
            least = max(mail.count, count - (mail.ceiling - mail.count))
            most = max(mail.count, min(count, mail.count + count - earlier[subject]))
            self.expect(person, subject, dataclasses.replace(mail, ceiling=max(mail.ceiling, count)), (min(least, most), most), "import")
        self.imported[person, name] = earlier | counts

    def import_export(self, person, name, source):
        """The first import of an export brings back deleted mail. A repeated one is also a repeated import, so it need not."""
        is_repeated = (person, name) in self.imported
        self.add_mail(person, source)
        for subject, mail in self.mail_of(person).items():
            if is_repeated and (person, subject) in self.merged and total(mail.events, "delete"):
                before = self.merged[person, subject][0]
                self.mail[person, subject] = dataclasses.replace(mail, shown=(before.count, mail.shown[1]))
        self.imported[person, name] = collections.Counter()

    def add_mail(self, person, source, is_site=False):
        """Adds the source's count minus the account's."""
        for subject, theirs in source.mail_of(person).items():
            mail = self.mail.get((person, subject)) or Mail(events=theirs.events)
            joined, count = mail.joined(theirs), max(mail.count, theirs.count)
            if is_site and theirs.events - self.mail.get((person, subject), Mail()).events:
                # The backup is from a history that a rollback has dropped. Each side may have its own duplicates, and its own vault.
                most = min(joined.ceiling, max(count, theirs.count + total(mail.events - theirs.events, "new", "copy", "import")))
                joined = dataclasses.replace(joined, events=mail.events | theirs.events)
                self.expect(person, subject, joined, (count, most), "return", (0, theirs.deleted))
            elif theirs.count:
                self.expect(person, subject, joined, (count, count), "return")

    def offer(self, key, theirs):
        """An older source adds nothing that a command has removed since."""
        mine = self.item(*key)
        if theirs.time > mine.time or not mine.is_firm:
            self.allow(key, theirs.values - OFF)

    def offer_grants(self, source, people, kinds=GRANTS):
        for key, theirs in source.items.items():
            if key[0] in kinds and people_of(key) & set(people) and people_of(key) <= set(source.people()):
                self.offer(key, theirs)

    def apply_file(self, source, kinds):
        self.offer_grants(source, source.people(), kinds)
        for person in set(source.people(LOCKED, LEFT)) & set(self.people()):
            self.allow(("state", person), frozenset([LOCKED, source.value("state", person)]))
            if source.value("state", person) == LEFT:
                self.loosen(person, ("app", "forward", "deputy"))

    def admit(self, person, source):
        """Allows a person of whom this store knows nothing."""
        for key, theirs in source.items.items():
            if key[1] == person and key[0] != "queue":
                self.items[key] = Item(theirs.values | (OFF if key[0] in (*GRANTS, "user") else frozenset()), theirs.time)
        self.names |= source.values("address", person)

    def bring_back(self, person, source):
        """`restore --user` adds the removed user whom it names, but no credential or state that had ended before the removal."""
        if ("user", person) not in self.items or not self.item("user", person).is_firm:
            self.admit(person, source)
        else:
            self.loosen(person, GRANTS)
            self.allow(("address", person), source.values("address", person))
            self.names |= source.values("address", person)
            mine, theirs = self.item("password", person), source.item("password", person)
            if mine != theirs:
                self.allow(("password", person), OFF | (theirs.values if theirs.time >= mine.time else OFF))
            if self.value("state", person) != ACTIVE or self.item("state", person) != source.item("state", person):
                is_barred = self.value("state", person) == LEFT
                self.allow(("state", person), frozenset([LOCKED, LEFT] + [ACTIVE] * (not is_barred)))
        self.set(("user", person), True)

    def restore_user(self, person, source):
        if person not in self.people():
            self.bring_back(person, source)
        self.offer_grants(source, [person])
        self.add_mail(person, source)

    def restore_domain(self, source):
        for person in source.people():
            if person not in self.people() and source.item("user", person).time >= self.item("user", person).time:
                if self.item("user", person).is_firm:
                    self.bring_back(person, source)
                else:
                    self.admit(person, source)
                self.allow(("user", person), OFF)
            if True in self.values("user", person):
                self.add_mail(person, source)
        self.offer_grants(source, source.people())

    def restore_site(self, source, dropped):
        """Keeps all that this store has. Only a backup from a dropped history has items to add.

        DROPPED has the stores that rollbacks have replaced, the oldest first. Nothing of theirs returns, but a grant or a password that
        they have ended is not given back. Such a password has still replaced this store's, so the user may be left without one.
        """
        ended = {key: self.values(*key) for key in source.items if source.has_ended_in(dropped, key)}
        newer = {key: theirs for key, theirs in source.items.items() if self.lacks(key, theirs)}
        for person in source.people():
            if ("user", person) not in self.items:
                self.admit(person, source)
        for key, theirs in newer.items():
            self.allow(key, theirs.values)
            if key[0] in ("user", "state", "lockdown", "password"):
                self.loosen(key[1])
                self.allow(("state", key[1]), frozenset([LOCKED, LEFT]))
        for key, mine in ended.items():
            self.narrow(key, self.values(*key) - (source.values(*key) - mine) or OFF)
            self.allow(key, OFF if key in newer else frozenset())
        for person in source.people():
            if True in self.values("user", person):
                self.add_mail(person, source, is_site=True)
        if not source.backups <= self.backups:
            self.backups &= source.backups
            self.imported = {key: counts & source.imported.get(key, collections.Counter()) for key, counts in self.imported.items()}

    def has_ended_in(self, dropped, key):
        """Returns whether a grant or a password of this backup is in no dropped store, back to one that continues the backup."""
        value = self.value(*key) if key[0] in (*GRANTS, "password") else None
        for store in reversed(dropped):
            if not value or value in store.values(*key):
                return False
            if self.backups <= store.backups:
                return True
        return False

    def lacks(self, key, theirs):
        mine = self.item(*key)
        return theirs.time > mine.time or (theirs.time == mine.time and not mine.is_firm and not theirs.values <= mine.values)

    def rolled_back(self, source, everybody):
        """Returns the store after a rollback to SOURCE. No restore undoes a lockdown."""
        store = source.copy()
        store.time = self.time
        for person in {key[1] for key in source.items}:
            if (lockdown := self.item("lockdown", person)).time > source.item("lockdown", person).time:
                store.time = lockdown.time
                store.lock_down(person, everybody)
                store.time = self.time
                store.allow(("password", person), self.values("password", person))
                store.allow(("state", person), frozenset([ACTIVE, LEFT]))
        return store

    def recover(self, old, last_pass):
        """Applies what the former primary did after the last pass. Where both stores have changed an item, the later change counts."""
        theirs = {key: item for key, item in old.items.items() if item.time > self.item(*key).time}
        mine = {key for key, item in self.items.items() if item.time > old.item(*key).time}
        changed = {person for key, item in old.items.items() if key[0] != "queue" and item.time > last_pass for person in people_of(key)}
        contested = {person for key in mine if key[0] != "queue" for person in people_of(key)} & changed
        had_mail = {person for (person, subject), mail in self.mail.items() if mail.events - old.mail.get((person, subject), Mail()).events}
        present = set(self.people())
        for key, item in old.items.items():
            has_returned = any(old.item("user", person).time > max(last_pass, item.time) for person in people_of(key))
            if key not in theirs and (self.lacks(key, item) or (has_returned and key not in mine)):  # its removal may have ended the item
                self.allow(key, item.values)
        for key, item in theirs.items():
            before = self.values(*key)
            self.items[key] = item
            if key[0] == "address" and key[1] in present:
                self.allow(key, before)
            elif key[0] == "user" and key[1] in present and item.values == OFF:  # the account may stay, but nobody gets in
                self.narrow(key, {True} if key[1] in had_mail else {True, None})
            elif key[0] == "queue" and (key[1] in contested or key[1] not in old.people(ACTIVE)):
                self.allow(key, OFF)
        for person in contested:
            self.loosen(person)
            self.allow(("state", person), frozenset([LOCKED, LEFT]) if old.value("state", person) != ACTIVE else frozenset())
        for person in present:
            if ("user", person) in theirs and not old.value("user", person):
                self.items["state", person] = Item(frozenset([LOCKED, LEFT]), old.item("user", person).time)
                self.loosen(person)
        self.names |= old.names
        for person in old.people():
            if True in self.values("user", person):
                self.recover_mail(person, old)

    def recover_mail(self, person, old):
        for subject, theirs in old.mail_of(person).items():
            mail = self.mail.get((person, subject), Mail())
            unseen, local = theirs.events - mail.events, mail.events - theirs.events
            if not unseen:
                continue
            joined = dataclasses.replace(mail.joined(theirs), events=mail.events | theirs.events)
            fresh = total(unseen, "new", "import", "delete") if not total(local, "new", "copy", "import", "return") else 0
            possible = min(theirs.count, max(total(unseen, "new", "copy", "import"), total(unseen)))
            least, most = mail.count + max(fresh, 0), mail.count + possible
            is_unknown = not mail.events
            if is_unknown and not total(unseen, "copy"):
                least = most = theirs.count
            elif is_unknown:
                least = min(theirs.count, max(least, 1))
            most = min(most, max(joined.ceiling, mail.count))
            kept = min(total(unseen, "import"), mail.deleted)  # that the old vault lacks a message does not remove it from this one
            gains = min(theirs.deleted, is_unknown), theirs.deleted + kept
            self.expect(person, subject, joined, (min(least, most), most), "return", gains)
