# SPDX-License-Identifier: Apache-2.0
"""What an IMAP client was told, and whether the store agrees after a crash: the part of support/ledger.py that speaks IMAP.

An ImapClient has one account's mailboxes to itself but for the INBOX, which it shares with deliveries and POP3. It appends,
stores flags, copies, moves, expunges, makes, renames and deletes mailboxes, one command at a time, and writes each down
before it is sent and when its answer has come. So what must be there after a crash is all that was answered, with the one
command that was under way, or without it; nothing in between. `check` holds the store against both, and that

  no UID is another message's than before, also not one that was told and whose message is gone;
  UIDNEXT, HIGHESTMODSEQ and the MODSEQ of a message are at least what was told; UIDVALIDITY is the same, and another one
  in a mailbox that is made anew under the name of a deleted one;
  every COPY and MOVE added a message with a new UID, also in the selected mailbox and in one that already held the message;
  the counts of STATUS are those of the messages.
"""

import copy
import dataclasses
import re

from support.imap import Client, Refused, copied_pairs
from support.octets import assert_same

NAMES = ["Archive", "Archive.2026", "Drafts", "Work", "Work.old", "Work.old.er"]
FLAGS = [b"\\Seen", b"\\Answered", b"\\Flagged", b"\\Draft", b"\\Deleted", b"$Work", b"later"]
MODSEQ = re.compile(rb"MODSEQ \(?(\d+)")
TOKEN = re.compile(rb"X-Token: (\S+)\r\n")
MESSAGES_MAX = 12  # in a mailbox; then some go
NOT_TOLD = None


@dataclasses.dataclass
class Held:
    """One message in one mailbox."""

    token: str  # copies of a message share it
    flags: frozenset
    modseq: int = 0  # at least


@dataclasses.dataclass
class Folder:
    """What a client knows of a mailbox."""

    uid_validity: int = NOT_TOLD
    uid_next: int = 1  # at least
    highest_modseq: int = 0  # at least
    messages: dict = dataclasses.field(default_factory=dict)  # UID -> Held
    unnumbered: list = dataclasses.field(default_factory=list)  # Held, in order, added by the command that got no reply

    def add(self, token, uid, flags):
        held = Held(token, flags, self.highest_modseq + 1)
        if uid is NOT_TOLD:
            self.unnumbered.append(held)
            return
        assert uid >= self.uid_next, f"{token} got UID {uid}, and UIDNEXT was {self.uid_next} before"
        self.messages[uid] = held
        self.uid_next = uid + 1

    def store(self, uids, flags, is_added):
        for held in (self.messages[uid] for uid in uids):
            changed = held.flags | flags if is_added else held.flags - flags
            if changed != held.flags:
                held.flags, held.modseq = changed, self.highest_modseq + 1

    def remove(self, uids):
        for uid in uids:
            del self.messages[uid]

    def heard(self, modseqs):
        self.highest_modseq = max([self.highest_modseq, *modseqs])


class Known:
    """All that a client knows. Each method is what a command does, told or not."""

    def __init__(self):
        self.folders = {"INBOX": Folder()}
        self.buried = set()  # (name, UIDVALIDITY) of deleted mailboxes

    def create(self, name):
        self.folders[name] = Folder()

    def delete(self, name):
        self.buried.add((name, self.folders.pop(name).uid_validity))

    def delete_halfway(self, name, seen):
        """Messages go before their mailbox does."""
        left = seen.folders[name].messages if name in seen.folders else {}
        messages = self.folders[name].messages
        self.folders[name].messages = {uid: held for uid, held in messages.items() if uid in left}

    def rename(self, old, new):
        for name in with_children(self.folders, old):
            self.folders[new + name[len(old):]] = self.folders.pop(name)

    def copy(self, source, target, uids, told):
        """TOLD maps UIDs of the source to those of the target; it is NOT_TOLD if no reply came."""
        for uid in sorted(uids):
            if told is NOT_TOLD or uid in told:
                held = self.folders[source].messages[uid]
                self.folders[target].add(held.token, told and told[uid], held.flags)
            else:
                assert source == "INBOX", f"UID {uid} of {source} was not copied, and no other client can have removed it"

    def select(self, name, told):
        folder = self.folders[name]
        if told is not NOT_TOLD:
            assert folder.uid_validity in (NOT_TOLD, told["UIDVALIDITY"]), f"UIDVALIDITY of {name} changed"
            assert (name, told["UIDVALIDITY"]) not in self.buried, f"{name} has the UIDVALIDITY of a deleted mailbox"
            assert told["UIDNEXT"] >= folder.uid_next, f"UIDNEXT of {name} fell"
            assert told["HIGHESTMODSEQ"] >= folder.highest_modseq, f"HIGHESTMODSEQ of {name} fell"
            folder.uid_validity, folder.uid_next = told["UIDVALIDITY"], told["UIDNEXT"]
            folder.highest_modseq = told["HIGHESTMODSEQ"]

    def look_at_inbox(self, told):
        """What was seen once is remembered: that it is gone is for others to know."""
        if told is not NOT_TOLD:
            numbers, messages = told
            self.select("INBOX", numbers)
            self.folders["INBOX"].messages.update(copy.deepcopy(messages))


def with_children(names, parent):
    return [name for name in names if name == parent or name.startswith(parent + ".")]


@dataclasses.dataclass
class Step:
    """One command: what it does to a Known, given the answer."""

    change: object
    tried_at: object
    told_at: object = None
    told: object = NOT_TOLD
    halfway: object = None  # what it may have done to a Known where it broke off, given what is seen


class ImapClient:
    names = NAMES

    def __init__(self, ledger, account):
        self.ledger = ledger
        self.account = account
        self.contents = {}  # token -> (octets, whether they came by delivery)
        self.base = Known()  # before the first step
        self.known = Known()
        self.steps = []

    # ---- Load ----

    def work_until(self, stop, chance):
        """Ends with the server: what it did last is in doubt then."""
        try:
            with self._connect() as client:
                while not stop.is_set():
                    self._work(client, chance)
        except OSError:
            pass

    def _connect(self):
        return Client(self.account.server.address("imap"), self.account.user, self.account.password)

    def _do(self, change, command, halfway=None):
        """CHANGE(known, told), where COMMAND() returns what was told."""
        step = Step(change, self.ledger.mark(), halfway=halfway)
        self.steps.append(step)
        step.told = command()
        step.told_at = self.ledger.mark()
        change(self.known, step.told)
        return step

    def _work(self, client, chance):
        own = [name for name in self.known.folders if name != "INBOX"]
        free = [name for name in self.names if name not in own]
        if free and (len(own) < 2 or chance.random() < 0.1):
            name = chance.choice(free)
            self._do(lambda known, _: known.create(name), lambda: client.command(b"CREATE " + name.encode()))
        elif chance.random() < 0.05:
            name = chance.choice(own)
            self._do(lambda known, _: known.delete(name), lambda: client.command(b"DELETE " + name.encode()),
                     halfway=lambda known, seen: known.delete_halfway(name, seen))
        elif free and chance.random() < 0.05:
            self._rename(client, chance.choice(own), chance.choice(free))
        elif chance.random() < 0.3:
            self._take_from_inbox(client, chance, chance.choice(own))
        else:
            self._change_messages(client, chance, chance.choice(own), own)

    def _rename(self, client, old, new):
        moved = [new + name[len(old):] for name in with_children(self.known.folders, old)]
        if not with_children([new], old) and not any(name in self.known.folders for name in moved):
            self._do(lambda known, _: known.rename(old, new),
                     lambda: client.command(b"RENAME %s %s" % (old.encode(), new.encode())))

    def _select(self, client, name):
        def command():
            client.select(name.encode(), parameters=b" (CONDSTORE)")
            return selected(client)
        self._do(lambda known, told: known.select(name, told), command)

    def _hear(self, client, name):
        """The MODSEQs of the last command."""
        modseqs = modseqs_of(client)
        self._do(lambda known, _: known.folders[name].heard(modseqs), lambda: None)

    def _change_messages(self, client, chance, name, own):
        self._select(client, name)
        for _ in range(chance.randint(1, 5)):
            messages = self.known.folders[name].messages
            uids = chance.sample(sorted(messages), min(len(messages), chance.choice([1, 1, 2, 5])))
            if len(messages) > MESSAGES_MAX:
                self._store(client, name, uids, frozenset([b"\\Deleted"]), is_added=True)
                self._expunge(client, name)
            elif not uids or chance.random() < 0.4:
                self._append(client, name, chance)
            elif chance.random() < 0.6:
                flags = frozenset(chance.sample(FLAGS, chance.choice([1, 1, 2])))
                self._store(client, name, uids, flags, is_added=chance.random() < 0.7)
            elif chance.random() < 0.3:
                self._expunge(client, name)
            else:
                self._copy(client, name, chance.choice(own), uids, is_move=chance.random() < 0.5)
        client.command(b"UNSELECT")
        client.mailbox = None

    def _append(self, client, name, chance):
        token, content = self.ledger.message(chance, [10, 200, 2000, 20000])
        self.contents[token] = (content, False)
        flags = frozenset(chance.sample(FLAGS, chance.choice([0, 1, 2])))
        self._do(lambda known, uid: known.folders[name].add(token, uid, flags),
                 lambda: client.append(name.encode(), content, b" ".join(flags)))

    def _store(self, client, name, uids, flags, is_added):
        words = uid_set(uids)
        self._do(lambda known, _: known.folders[name].store(uids, flags, is_added),
                 lambda: client.command(b"UID STORE %s %sFLAGS (%s)" % (words, b"+" if is_added else b"-", b" ".join(flags))))
        self._hear(client, name)

    def _expunge(self, client, name):
        gone = [uid for uid, held in self.known.folders[name].messages.items() if b"\\Deleted" in held.flags]
        self._do(lambda known, _: known.folders[name].remove(gone), lambda: client.command(b"EXPUNGE"))

    def _copy(self, client, source, target, uids, is_move):
        def change(known, told):
            known.copy(source, target, uids, told)
            if is_move:
                known.folders[source].remove(uids)
        return self._do(change, lambda: copied(client, uids, target, is_move))

    def _take_from_inbox(self, client, chance, target):
        """One message that was delivered lately, if there is any."""
        def command():
            client.select(b"INBOX", parameters=b" (CONDSTORE)")
            numbers = selected(client)
            if client.mailbox.messages:
                try:
                    client.command(b"UID FETCH %d:* (UID FLAGS MODSEQ BODY.PEEK[HEADER.FIELDS (X-Token)])" % seen_below)
                except Refused as refused:  # a POP3 client deletes meanwhile; the rest was told
                    if b"[EXPUNGEISSUED]" not in refused.args[0]:
                        raise
            return numbers, messages_of(client)

        seen_below = self.known.folders["INBOX"].uid_next
        _, messages = self._do(Known.look_at_inbox, command).told
        if messages:
            uid = chance.choice(sorted(messages))
            self._take(client, messages[uid].token, uid, target, chance)
        client.command(b"UNSELECT")
        client.mailbox = None

    def _take(self, client, token, uid, target, chance):
        """Every other message is only ever copied, so that of the rest it can be said that it is here or there."""
        flags = frozenset(chance.sample(FLAGS, 1)) - {b"\\Deleted"}
        self._store(client, "INBOX", [uid], flags, is_added=True)
        is_move = int(token.rpartition(".")[2]) % 2 == 0
        delivered = self.ledger.copies[self.account.user, token]
        self.contents[token] = (delivered.content, True)
        if is_move:
            delivered.move_tried_at = self.ledger.mark()
        step = self._do(lambda known, told: known.copy("INBOX", target, [uid], told),
                        lambda: copied(client, [uid], target, is_move))
        if is_move and step.told:
            delivered.moved_at = step.told_at

    # ---- Judgement ----

    def check(self, happened, settle):
        """Returns the tokens of all that is outside of the INBOX."""
        with self._connect() as client:
            seen = self._look(client)
        found = [(known, differences(known, seen)) for known in self._must_be(happened, seen)]
        assert any(not different for _, different in found), f"{self.account.user}: " + "\nor, had the last command been done: ".join(
            "; ".join(different[:5]) for _, different in found)
        if settle:
            seen.buried = next(known for known, different in found if not different).buried
            self.base, self.known, self.steps = seen, copy.deepcopy(seen), []
        return {held.token for name, folder in seen.folders.items() if name != "INBOX" for held in folder.messages.values()}

    def _must_be(self, happened, seen):
        """What is known without the command that was under way, with it, and with a part of it where it has parts."""
        known = copy.deepcopy(self.base)
        for step in self.steps:
            if not happened(step.told_at):
                if not happened(step.tried_at):
                    break
                with_it = copy.deepcopy(known)
                step.change(with_it, NOT_TOLD)
                if step.halfway is None:
                    return [known, with_it]
                with_a_part = copy.deepcopy(known)
                step.halfway(with_a_part, seen)
                return [known, with_it, with_a_part]
            step.change(known, step.told)
        return [known]

    def _look(self, client):
        """What is there, as a Known."""
        seen = Known()
        client.command(b'LIST "" "*"')
        names = [line.words[4].decode() for line in client.lines
                 if line.words[1] == b"LIST" and b"\\Noselect" not in line.words[2]]
        for name in names:
            client.select(name.encode(), parameters=b" (CONDSTORE)")
            told = selected(client)
            part = b"HEADER.FIELDS (X-Token)" if name == "INBOX" else b""
            if client.mailbox.messages:
                client.command(b"FETCH 1:* (UID FLAGS MODSEQ BODY.PEEK[%s])" % part, may_expunge=False)
            messages = messages_of(client)
            assert len(messages) == len(client.mailbox.messages), f"{name} of {self.account.user} has a UID twice"
            seen.folders[name] = Folder(told["UIDVALIDITY"], told["UIDNEXT"], told["HIGHESTMODSEQ"], messages)
            if name != "INBOX":
                self._check_contents(client)
            self._check_status(client, name, messages)
        return seen

    def _check_contents(self, client):
        for _, items in client.fetched:
            token = token_of(items)
            assert token in self.contents, f"{self.account.user} has {token}, which he never put there"
            content, is_delivered = self.contents[token]
            octets = items[b"BODY[]"]
            assert_same(self.ledger.without_trace(octets) if is_delivered else octets, content)

    @staticmethod
    def _check_status(client, name, messages):
        client.command(b"STATUS %s (MESSAGES UNSEEN DELETED)" % name.encode())
        words = next(line.words[3] for line in client.lines if line.words[1] == b"STATUS")
        told = {item: int(count) for item, count in zip(words[::2], words[1::2])}
        flags = [held.flags for held in messages.values()]
        assert told == {b"MESSAGES": len(flags), b"UNSEEN": sum(b"\\Seen" not in one for one in flags),
                        b"DELETED": sum(b"\\Deleted" in one for one in flags)}, f"STATUS of {name}: {told}, {flags}"


def differences(known, seen):
    """In words."""
    found = []
    if known.folders.keys() != seen.folders.keys():
        found.append(f"mailboxes are {sorted(seen.folders)}, not {sorted(known.folders)}")
    for name in known.folders.keys() & seen.folders.keys():
        found += [f"{name}: {text}" for text in differences_of_folder(known.folders[name], seen.folders[name], name == "INBOX")]
        if (name, seen.folders[name].uid_validity) in known.buried:
            found.append(f"{name}: the UIDVALIDITY of a deleted mailbox")
    return found


def differences_of_folder(known, seen, is_shared):
    """IS_SHARED: others add messages and take them away, and what was seen once is remembered."""
    if known.uid_validity not in (NOT_TOLD, seen.uid_validity):
        yield f"UIDVALIDITY {seen.uid_validity}, not {known.uid_validity}"
    if seen.uid_next < known.uid_next:
        yield f"UIDNEXT {seen.uid_next} below {known.uid_next}"
    if seen.highest_modseq < known.highest_modseq:
        yield f"HIGHESTMODSEQ {seen.highest_modseq} below {known.highest_modseq}"
    if not is_shared and known.messages.keys() - seen.messages.keys():
        yield f"lost {[(uid, held.token) for uid, held in known.messages.items() if uid not in seen.messages]}"
    new = sorted(seen.messages.keys() - known.messages.keys())
    if len(new) < len(known.unnumbered):
        yield f"{len(new)} new messages, not {len(known.unnumbered)}"
    expected = known.messages | dict(zip(new, known.unnumbered))
    tokens = {held.token for held in known.messages.values()}
    for uid, held in seen.messages.items():
        wanted, token = expected.get(uid), held.token
        if uid in new and uid < known.uid_next:
            yield f"UID {uid} is {token}, which was not there when UIDNEXT was {known.uid_next}"
        elif wanted is None:
            if not is_shared or token in tokens:
                yield f"UID {uid} is {token}, which no client put there"
        elif wanted.token != token:
            yield f"UID {uid} is {token}, not {wanted.token}"
        elif wanted.flags != held.flags:
            yield f"{token} has flags {set(held.flags)}, not {set(wanted.flags)}"
        elif held.modseq < wanted.modseq:
            yield f"{token} has MODSEQ {held.modseq}, below {wanted.modseq}"


# ---- Answers ----


def selected(client):
    """The numbers that SELECT tells."""
    codes = (re.match(rb"\* OK \[(UIDVALIDITY|UIDNEXT|HIGHESTMODSEQ) (\d+)\]", line.octets) for line in client.lines)
    return {code.group(1).decode(): int(code.group(2)) for code in codes if code}


def modseqs_of(client):
    return [int(number) for line in client.lines for number in MODSEQ.findall(line.octets)]


def token_of(items):
    text = next(value for name, value in items.items() if name.startswith(b"BODY["))
    return TOKEN.search(text).group(1).decode()


def messages_of(client):
    return {int(items[b"UID"]): Held(token_of(items), frozenset(items[b"FLAGS"]) - {b"\\Recent"}, int(items[b"MODSEQ"][0]))
            for _, items in client.fetched}


def copied(client, uids, target, is_move):
    """{UID in the source: UID in the target}, as COPYUID says."""
    text = client.command(b"UID %s %s %s" % (b"MOVE" if is_move else b"COPY", uid_set(uids), target.encode()))
    return dict(copied_pairs(client, text))


def uid_set(uids):
    return b",".join(b"%d" % uid for uid in sorted(uids))
