# SPDX-License-Identifier: Apache-2.0
"""Random commands from many sessions on shared mailboxes, and a model of what must be there.

A round lets some sessions send a command each before any answer is read, so that they run beside each other. What is
acknowledged goes to the model: APPENDUID and COPYUID say which UID is which message, EXPUNGE and VANISHED what is gone.
`settle` then brings every session to rest, and holds what each believes, what FETCH tells, and the model against each
other: no message lost or doubled, none gone that nobody expunged, UIDs above all earlier ones, one set of flags and one
MODSEQ for all, a MODSEQ that rose with every change.

The model takes the user's view. Each pair of a COPYUID is a new message with a new UID and its own flags, also in the selected
mailbox and in one that already holds the message. A UID may disappear for two reasons only: a MOVE reported it in COPYUID, or
an EXPUNGE covered it while it could have had \\Deleted.
"""

import collections
import dataclasses
import random
import re
import time

from support.imap import Client, Refused, copied_pairs

FLAGS = [b"\\Seen", b"\\Answered", b"\\Flagged", b"\\Draft", b"\\Deleted", b"$Work", b"later"]
MESSAGE = b"Message-ID: <%s@stress.example>\r\nFrom: a@example.net\r\nSubject: %s\r\n\r\n%s\r\n"


@dataclasses.dataclass
class Entry:
    """One UID. Concurrent STOREs can apply in any order, so its flags have a lower and an upper bound."""

    token: bytes
    must_have: frozenset = frozenset()
    may_have: frozenset = frozenset()
    may_go: bool = False  # a client asked to remove this UID
    must_go: bool = False  # a reply said that it is gone
    is_moved: bool = False
    at_rest: tuple = None  # (flags, MODSEQ) at the last `settle`


@dataclasses.dataclass
class Change:
    """One STORE."""

    uids: list
    added: frozenset
    removed: frozenset
    is_acknowledged: bool = False


class Box:
    """One mailbox as it must be."""

    def __init__(self, name):
        self.name = name
        self.entries = {}  # UID -> Entry
        self.highest_uid = 0  # before this round
        self.highest_modseq = 0
        self.changes = []  # of this round
        self.expunges = []  # of this round: the UIDs of a UID EXPUNGE, None for EXPUNGE

    def add(self, uid, entry):
        assert uid > self.highest_uid and uid not in self.entries, f"{self.name}: {entry.token} got UID {uid}, which is not new"
        self.entries[uid] = entry

    def known(self, uids):
        """Return the entries of UIDS. A session may briefly know the UID of a copy that was taken back, which has none."""
        return [self.entries[uid] for uid in uids if uid in self.entries]

    def begin_change(self, change):
        """Widen the bounds: any command of this round may see the flags before or after CHANGE."""
        self.changes.append(change)
        for entry in self.known(change.uids):
            entry.may_have |= change.added
            entry.must_have -= change.removed

    def end_round(self):
        """Record what the EXPUNGEs were allowed to remove, then narrow the bounds by the acknowledged STOREs."""
        for uids in self.expunges:
            for entry in self.known(self.entries if uids is None else uids):
                entry.may_go |= b"\\Deleted" in entry.may_have
        for change in (change for change in self.changes if change.is_acknowledged):
            for uid in self.entries.keys() & change.uids:
                concurrent = [other for other in self.changes if uid in other.uids]
                self.entries[uid].must_have |= change.added.difference(*(other.removed for other in concurrent))
                self.entries[uid].may_have -= change.removed.difference(*(other.added for other in concurrent))
        self.changes, self.expunges = [], []
        self.highest_uid = max([self.highest_uid, *self.entries])


class Session:
    def __init__(self, stress, number, guest=None):
        self.stress = stress
        self.number = number
        address, owner, password = stress.logins[number % len(stress.logins)]
        self.client = Client(address, *(guest or (owner, password)))
        self.prefix = b"Other Users.%s." % owner.replace(".", "_").encode() if guest else b""
        self.box = None  # its name
        self.is_qresync = number % 3 == 2
        if self.is_qresync:
            self.client.command(b"ENABLE QRESYNC")
        elif number % 3 == 1:
            self.client.command(b"ENABLE CONDSTORE")

    @property
    def mailbox(self):
        return self.client.mailbox

    @property
    def model(self):
        return self.stress.boxes[self.box]

    def path(self, name):
        """What this session calls the owner's mailbox NAME."""
        return b'"%s%s"' % (self.prefix, name) if self.prefix else name

    def select(self, name):
        self.client.select(self.path(name))
        self.box = name
        self.fetch_all()

    def fetch_all(self):
        if self.mailbox.messages:
            self.client.command(b"FETCH 1:* (UID FLAGS MODSEQ)", may_expunge=False)

    # ---- One random command: (text, what to do with its answer, whether EXPUNGE may come) ----

    def some(self):
        """A set of messages, as UIDs if they are known: (the words, the UIDs)."""
        known = [message.uid for message in self.mailbox.messages if message.uid is not None]
        if not known:
            return None, []
        chosen = sorted(self.stress.random.sample(known, min(len(known), self.stress.random.choice([1, 1, 2, 5]))))
        return b",".join(b"%d" % uid for uid in chosen), chosen

    def random_command(self):
        choices = [self.store, self.store, self.uid_store, self.fetch, self.body, self.append, self.copy, self.move,
                   self.expunge, self.uid_expunge, self.search, self.noop, self.delete]
        return self.stress.random.choice(choices)()

    def noop(self):
        return b"NOOP", None, True

    def fetch(self):
        if not self.mailbox.messages:
            return self.noop()
        return b"FETCH 1:* (UID FLAGS MODSEQ)", None, False

    def body(self):
        words, uids = self.some()
        if not uids:
            return self.noop()

        def check():
            for _, items in self.client.fetched:
                if b"BODY[]" in items:
                    uid, octets = int(items[b"UID"]), items[b"BODY[]"]
                    for entry in self.model.known([uid]):
                        assert b"Subject: %s\r\n" % entry.token in octets, f"UID {uid} is not {entry.token}"
        return b"UID FETCH %s (FLAGS BODY.PEEK[])" % words, check, True

    def some_numbers(self):
        """Choose a range of sequence numbers: (the words, the UIDs)."""
        count = len(self.mailbox.messages)
        if count == 0 or None in self.mailbox.uids():
            return None, []
        first = self.stress.random.randint(1, count)
        last = min(count, first + self.stress.random.choice([0, 0, 1, 3]))
        return b"%d:%d" % (first, last), self.mailbox.uids()[first - 1:last]

    def flags(self):
        chosen = self.stress.random.sample(FLAGS, self.stress.random.choice([0, 1, 1, 2]))
        action = self.stress.random.choice([b"+FLAGS", b"-FLAGS", b"FLAGS"])
        return action + self.stress.random.choice([b"", b".SILENT"]), chosen

    def store_of(self, prefix, words, uids, action, chosen):
        flags, nothing = frozenset(chosen), frozenset()
        added, removed = {b"+": (flags, nothing), b"-": (nothing, flags), b"F": (flags, frozenset(FLAGS) - flags)}[action[:1]]
        change = Change(uids, added, removed)
        self.model.begin_change(change)

        def learn(answer):
            change.is_acknowledged = answer is not None
            if action.endswith(b".SILENT"):  # the client no longer knows the flags for sure
                for message in filter(None, map(self.mailbox.by_uid, uids)):
                    message.flags = None
        return b"%sSTORE %s %s (%s)" % (prefix, words, action, b" ".join(chosen)), learn, prefix == b"UID "

    def uid_store(self):
        words, uids = self.some()
        return self.store_of(b"UID ", words, uids, *self.flags()) if uids else self.noop()

    def store(self):
        words, uids = self.some_numbers()
        return self.store_of(b"", words, uids, *self.flags()) if uids else self.noop()

    def delete(self):
        words, uids = self.some()
        return self.store_of(b"UID ", words, uids, b"+FLAGS.SILENT", [b"\\Deleted"]) if uids else self.noop()

    def append(self):
        name = self.stress.random.choice(list(self.stress.boxes))
        token = self.stress.token()
        message = MESSAGE % (token, token, token * self.stress.random.choice([1, 50]))

        def learn(text):
            uid = int(re.match(rb"\[APPENDUID \d+ (\d+)\]", text).group(1))
            self.stress.boxes[name].add(uid, Entry(token))
        return b"APPEND %s {%d+}\r\n%s" % (self.path(name), len(message), message), learn, True

    def learn_pair(self, before, after, target, is_move):
        assert before in self.model.entries, f"{self.box}: UID {before} was copied, and no client put it there"
        source = self.model.entries[before]
        if target is self.model:
            self.stress.cases["into the selected mailbox"] += 1
        elif any(entry.token == source.token and not entry.may_go for entry in target.entries.values()):
            self.stress.cases["into another mailbox that holds the message"] += 1
        target.add(after, Entry(source.token, source.must_have, source.may_have))
        if is_move:
            assert not (source.is_moved and self.stress.has_transactions), f"{self.box}: UID {before} was moved twice"
            source.may_go = source.must_go = source.is_moved = True

    def transfer(self, verb):
        """COPY or MOVE to any mailbox, by UID or by sequence number."""
        prefix = self.stress.random.choice([b"UID ", b"UID ", b""])
        words, uids = self.some() if prefix else self.some_numbers()
        if not uids:
            return self.noop()
        target = self.stress.random.choice(list(self.stress.boxes.values()))

        def learn(answer):
            assert answer is not None or not prefix, f"UID {verb} must ignore messages that are gone"
            pairs = copied_pairs(self.client, answer or b"")
            assert len(dict(pairs)) == len(pairs) and dict(pairs).keys() <= set(uids), f"COPYUID has {pairs} for {uids}"
            for before, after in pairs:
                self.learn_pair(before, after, target, is_move=verb == b"MOVE")
            if answer is not None:  # OK may leave out only what another session removed
                for entry in self.model.known(set(uids) - dict(pairs).keys()):
                    entry.must_go = True
        return b"%s%s %s %s" % (prefix, verb, words, self.path(target.name)), learn, True

    def copy(self):
        return self.transfer(b"COPY")

    def move(self):
        return self.transfer(b"MOVE")

    def expunge(self):
        self.model.expunges.append(None)
        return b"EXPUNGE", None, True

    def uid_expunge(self):
        words, uids = self.some()
        if not uids:
            return self.noop()
        self.model.expunges.append(uids)
        return b"UID EXPUNGE %s" % words, None, True

    def search(self):
        before = self.mailbox.uids()

        def check():
            found = next(line.words[2:] for line in self.client.lines if line.words[1] == b"SEARCH")
            assert len(found) == len(before), f"UID SEARCH ALL found {len(found)} of {len(before)}"
            for uid, expected in zip(found, before):
                assert expected in (None, int(uid)), f"UID SEARCH ALL: {uid} for {expected}"
        return b"UID SEARCH ALL", check, True


class Stress:
    def __init__(self, addresses, user, password, seed, sessions=5, boxes=(b"INBOX", b"one", b"two"), has_transactions=True,
                 guest=None):
        """ADDRESSES: of one server, or of several that have the same store; sessions are spread over them. Without
        HAS_TRANSACTIONS two concurrent MOVEs of one message may both succeed, and each copy stays.
        GUEST: (user, password) of somebody with whom the mailboxes
        are shared; the later half of the sessions are his. Flags are the same for both, \\Seen too, so one model judges all."""
        self.has_transactions = has_transactions
        self.logins = [(address, user, password) for address in addresses]
        self.seed = seed
        self.random = random.Random(seed)
        self.tokens = 0
        self.boxes = {name: Box(name) for name in boxes}
        self.cases = collections.Counter()  # the two kinds of copy that every run must include
        self.commands = collections.Counter()
        with Client(*self.logins[0]) as client:
            for name in boxes:
                if name != b"INBOX":
                    client.command(b"CREATE " + name)
                if guest:
                    client.command(b"SETACL %s %s lrswite" % (name, guest[0].encode()))
        self.sessions = [Session(self, number, guest if number >= sessions // 2 else None) for number in range(sessions)]
        for session in self.sessions:
            session.select(self.random.choice(list(self.boxes)))

    def close(self):
        for session in self.sessions:
            session.client.close()

    def run(self, seconds, rounds):
        """ROUNDS between two rests."""
        print(f"seed {self.seed}")
        try:
            end = time.monotonic() + seconds
            while True:
                for _ in range(rounds):
                    self.round()
                self.settle()
                self.wander()
                if time.monotonic() > end and len(self.cases) == 2:
                    break
        finally:
            print(f"seed {self.seed}, {sum(self.commands.values())} commands: {dict(self.commands)}, copies: {dict(self.cases)}")
            self.close()
        assert self.tokens > 0

    def token(self):
        self.tokens += 1
        return b"token-%d." % self.tokens

    def round(self):
        """Some sessions, a command each, all sent before an answer is read."""
        chosen = self.random.sample(self.sessions, self.random.randint(1, len(self.sessions)))
        sent = []
        for session in chosen:
            text, learn, may_expunge = session.random_command()
            self.commands[text.split(b" ")[1] if text.startswith(b"UID ") else text.split(b" ")[0]] += 1
            sent.append((session, session.client.send(text), text, learn, may_expunge))
        for session, tag, text, learn, may_expunge in sent:
            try:
                answer = session.client.finish(tag, may_expunge)
            except Refused as refused:
                gone = re.search(rb"\[EXPUNGEISSUED\]", refused.args[0])
                assert gone, f"{text[:100]!r}: {refused}"
                answer = None
            except AssertionError as error:
                raise AssertionError(f"session {session.number}, {text[:100]!r}: {error}") from error
            if learn is not None:
                learn(*([answer] if learn.__code__.co_argcount > 0 else []))
        for box in self.boxes.values():
            box.end_round()

    def settle(self):
        """All sessions at rest; every assertion of this file."""
        for session in self.sessions:
            session.client.command(b"NOOP")
        for session in self.sessions:
            believed = [(message.uid, message.flags) for message in session.mailbox.messages]
            session.fetch_all()
            told = [(message.uid, message.flags) for message in session.mailbox.messages]
            for (uid, flags), (now_uid, now_flags) in zip(believed, told, strict=True):
                assert uid in (None, now_uid), f"session {session.number}: UID {uid} is {now_uid}"
                assert flags in (None, now_flags), f"session {session.number}, UID {now_uid}: {flags}, is {now_flags}"
        for name, box in self.boxes.items():
            with Client(*self.random.choice(self.logins)) as client:
                client.select(name, how=b"EXAMINE")
                highest = client.mailbox.highest_modseq
                if client.mailbox.messages:
                    client.command(b"FETCH 1:* (UID FLAGS MODSEQ EMAILID BODY.PEEK[HEADER.FIELDS (SUBJECT)])", may_expunge=False)
                self.judge(name, box, client, highest)

    def judge(self, name, box, client, highest):
        subjects = {}
        for _, items in client.fetched:
            text = next(value for key, value in items.items() if key.startswith(b"BODY["))
            subjects[int(items[b"UID"])] = text.split(b": ", 1)[1].strip()
        there = {message.uid: message for message in client.mailbox.messages}
        ids = [items[b"EMAILID"][0] for _, items in client.fetched]
        assert len(set(ids)) == len(there), f"{name}: two messages have one EMAILID: {ids}"
        for uid, token in subjects.items():
            assert uid in box.entries, f"{name}: UID {uid} is there, and nobody put it"
            assert box.entries[uid].token == token, f"{name}: UID {uid} is {token}, was {box.entries[uid].token}"
            assert not box.entries[uid].must_go, f"{name}: UID {uid} is still there after it was moved, or skipped by COPY or MOVE"
        for uid in box.entries.keys() - there.keys():
            assert box.entries.pop(uid).may_go, f"{name}: UID {uid} is lost"
        for session in self.sessions:
            if session.box == name:
                seen = [(one.uid, one.flags, one.modseq) for one in session.mailbox.messages]
                true = [(one.uid, one.flags, one.modseq) for one in client.mailbox.messages]
                assert seen == true, f"session {session.number} in {name}: {seen} for {true}"
        for uid, message in there.items():
            entry = box.entries[uid]
            assert entry.must_have <= message.flags <= entry.may_have, f"{name}: UID {uid} has {message.flags}, expected {entry}"
            if entry.at_rest is not None and entry.at_rest[0] != message.flags:
                assert message.modseq > entry.at_rest[1], f"{name}: the MODSEQ of UID {uid} did not rise with its flags"
            assert message.modseq <= highest, f"{name}: UID {uid} has MODSEQ {message.modseq} above {highest}"
        assert highest >= box.highest_modseq, f"{name}: HIGHESTMODSEQ fell from {box.highest_modseq} to {highest}"
        box.highest_modseq = highest
        box.entries = {uid: Entry(subjects[uid], message.flags, message.flags, at_rest=(message.flags, message.modseq))
                       for uid, message in there.items()}

    def wander(self):
        """One session selects another mailbox, or the same."""
        self.random.choice(self.sessions).select(self.random.choice(list(self.boxes)))
