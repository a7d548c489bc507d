# SPDX-License-Identifier: Apache-2.0
"""Clients of one mailbox on Posthouse nodes in all datacenters: some deliver or append, some look through IMAP, some change flags, copy, move or
delete, by IMAP and POP3. What they are told is written down for look_checker.py."""

import contextlib
import itertools
import poplib
import random
import re
import smtplib
import threading
import time
import traceback

from look_checker import DELETE, FLAG, INBOX, MOVE, Copy, Deed, Look

from support.imap import Client, Refused, copied_pairs

MESSAGE = b"Subject: %s\r\n\r\nHello.\r\n"
ARCHIVE = "Archive"
# (command, source, target). Each node takes them in turn, so messages also go to their own mailbox and to one that already holds them.
ROUTES = [("COPY", INBOX, INBOX), ("COPY", INBOX, ARCHIVE), ("COPY", ARCHIVE, INBOX), ("MOVE", INBOX, ARCHIVE), ("MOVE", ARCHIVE, INBOX),
          ("MOVE", INBOX, INBOX), ("COPY", ARCHIVE, ARCHIVE)]  # fmt: skip
# Others have the maildrop, or took what was asked for: no trouble.
# The last: a message of another datacenter is listed as soon as its row has come, and its content may come behind it.
EXPECTED = ("[IN-USE]", "[EXPUNGEISSUED]", "Message no longer exists", "[SYS/TEMP] Cannot read the message now")
# What a failure may bring about. A broken rule of the protocol, which support.imap asserts, is none of it.
TROUBLE = (OSError, EOFError, Refused, smtplib.SMTPException, poplib.error_proto)


def tokens_of(client, numbers=b"1:*"):
    """UID -> token, of those that are still there."""
    try:
        client.command(b"FETCH %s (UID BODY.PEEK[HEADER.FIELDS (SUBJECT)])" % numbers, may_expunge=False)
    except Refused as refused:
        if b"[EXPUNGEISSUED]" not in refused.args[0]:
            raise
    tokens = {}
    for _, items in client.fetched:
        subjects = [value for key, value in items.items() if key.startswith(b"BODY[")]
        if subjects:
            tokens[int(items[b"UID"])] = subjects[0].split(b": ", 1)[1].strip().decode()
    return tokens


class Reader:
    """A session that asks once about each message, and knows the rest by what it is told."""

    def __init__(self, client, place, name=b"INBOX", session=0):
        self.client, self.place, self.session = client, place, session
        client.select(name, how=b"EXAMINE", parameters=b" (CONDSTORE)")
        codes = {key: int(value) for line in client.lines for key, value in re.findall(rb"\[(\w+) (\d+)\]", line.octets)}
        self.uid_next, self.uid_validity = codes[b"UIDNEXT"], codes[b"UIDVALIDITY"]
        self.tokens = {}
        self.asked = set()

    def look(self, started):
        messages = list(self.client.mailbox.messages)
        new = [number for number, message in enumerate(messages, 1) if message.uid not in self.asked]
        if new:
            numbers = b"%d:%d" % (new[0], new[-1])
            self.client.command(b"FETCH %s (UID FLAGS MODSEQ)" % numbers, may_expunge=False)
            assert all(message.uid for message in messages), "EXISTS counted what FETCH does not know"
            self.tokens.update(tokens_of(self.client, numbers))
            self.asked.update(message.uid for message in messages)
        if self.session and messages:
            self.uid_next = max(self.uid_next, messages[-1].uid + 1)
        return Look(self.place.name, self.place.datacenter, started, time.monotonic(), self.uid_next, self.client.mailbox.highest_modseq,
                    {one.uid: self.tokens[one.uid] for one in messages if one.uid in self.tokens},
                    {one.uid: one.modseq for one in messages}, {one.uid: one.flags for one in messages},
                    self.uid_validity, self.session)  # fmt: skip


class Crowd:
    """`places`: the nodes. `with crowd:` while it runs."""

    def __init__(self, places, user, password):
        self.places = places
        self.user, self.password = user, password
        self.numbers = itertools.count(1)
        self.lock = threading.Lock()
        self.looks, self.acknowledged, self.deeds, self.troubles = [], set(), [], []
        self.appended = {}  # UID -> token
        self.copies = []
        self.routes = {place: itertools.cycle(random.sample(ROUTES, len(ROUTES))) for place in places}
        self.errors = []  # that no failure excuses
        self.readers = {}  # place -> the session that lasts there
        self.is_over = threading.Event()
        works = (self.deliver, 0.1), (self.look, 0.1), (self.watch, 0.3), (self.change, 0.3), (self.fetch, 1), (self.append, 0.6), (self.transfer, 0.4)
        self.threads = [threading.Thread(target=self.go_on, args=(place, *work), daemon=True) for place in places for work in works]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.is_over.set()
        for thread in self.threads:
            thread.join(120)
        assert not self.errors, "\n".join(self.errors[:3])

    def close(self):
        while self.readers:
            self.readers.popitem()[1].client.close()

    def go_on(self, place, work, pause):
        while not self.is_over.wait(random.uniform(0, 2 * pause)):
            try:
                work(place)
            except TROUBLE as trouble:
                if any(words in repr(trouble) for words in EXPECTED):
                    continue
                with self.lock:
                    self.troubles.append((time.monotonic(), place.name, work.__name__, repr(trouble)[:200]))
            except Exception:
                self.errors.append(f"at {place.name}: {traceback.format_exc()}")

    @contextlib.contextmanager
    def attempt(self, what, token, place, uid=None, mailbox=INBOX):
        deed = Deed(what, token, place.datacenter, uid=uid, mailbox=mailbox)
        self.deeds.append(deed)
        yield
        deed.acknowledged = time.monotonic()

    def deliver(self, place):
        token = f"token-{next(self.numbers)}"
        with smtplib.LMTP(*place.address("lmtp", "none"), local_hostname="client.example.net", timeout=30) as client:
            if client.sendmail("a@example.net", [self.user], MESSAGE % token.encode()) == {}:
                with self.lock:
                    self.acknowledged.add(token)
        return token

    def connect(self, place):
        return Client(place.address("imap", "none"), self.user, self.password)

    def append(self, place):
        token = f"token-{next(self.numbers)}"
        message = MESSAGE % token.encode()
        with self.connect(place) as client:
            said = re.match(rb"\[APPENDUID \d+ (\d+)\]", client.command(b"APPEND INBOX {%d+}\r\n%s" % (len(message), message)))
        with self.lock:
            self.acknowledged.add(token)
            assert not said or self.appended.setdefault(int(said[1]), token) == token, f"{said[0]} was said twice"

    def transfer(self, place, route=None):
        """COPY or MOVE one message. Half the time it is one of the two oldest, so that nodes compete for it."""
        verb, source, target = route or next(self.routes[place])
        with self.connect(place) as client:
            client.select(source.encode())
            tokens = tokens_of(client) if client.mailbox.messages else {}
            if not tokens:
                return
            uid = random.choice(sorted(tokens)[:random.choice([2, None])])
            copy = Copy(tokens[uid], (source, uid), target, time.monotonic(), place.datacenter)
            self.copies.append(copy)
            with self.attempt(MOVE, copy.token, place, uid, source) if verb == "MOVE" else contextlib.nullcontext():
                reply = client.command(f"UID {verb} {uid} {target}".encode())
            pairs = copied_pairs(client, reply)
            assert [before for before, _ in pairs] in ([], [uid]), f"COPYUID has {pairs} for UID {uid}"
            copy.uid = dict(pairs).get(uid)

    def look(self, place):
        started = time.monotonic()
        with self.connect(place) as client:
            look = Reader(client, place).look(started)
        self.looks.append(look)
        return look

    def watch(self, place):
        """By a session that lasts as long as its connection."""
        started = time.monotonic()
        if place not in self.readers:
            self.readers[place] = Reader(self.connect(place), place, session=next(self.numbers))
        try:
            self.readers[place].client.command(b"NOOP")
            look = self.readers[place].look(started)
        except OSError:
            self.readers.pop(place).client.close()
            raise
        self.looks.append(look)
        return look

    def change(self, place):
        """Flags of some messages; now and then one is deleted."""
        with self.connect(place) as client:
            client.select(b"INBOX")
            tokens = tokens_of(client) if client.mailbox.messages else {}
            if not tokens:
                return
            chosen = random.sample(sorted(tokens), min(len(tokens), 3))
            client.command(b"UID STORE %s %sFLAGS.SILENT (\\Seen)" % (b",".join(b"%d" % uid for uid in chosen), random.choice([b"+", b"-"])))
            chance = random.random()
            if chance < 0.3:
                self.expunge(client, place, chosen[0], tokens[chosen[0]])
            elif chance < 0.7:
                self.flag(client, place, chosen[0], tokens[chosen[0]])

    def flag(self, client, place, uid, token):
        with self.attempt(FLAG, token, place, uid):
            client.command(b"UID STORE %d +FLAGS.SILENT (%s)" % (uid, FLAG))

    def expunge(self, client, place, uid, token):
        client.command(b"UID STORE %d +FLAGS.SILENT (\\Deleted)" % uid)
        with self.attempt(DELETE, token, place, uid):
            client.command(b"UID EXPUNGE %d" % uid)

    def fetch(self, place):
        """By POP3, and deletes the oldest."""
        client = poplib.POP3(*place.address("pop3", "starttls"), timeout=30)
        try:
            client.user(self.user)
            client.pass_(self.password)
            if client.stat()[0] > 5:
                header = b"\n".join(client.top(1, 0)[1])
                client.dele(1)
                with self.attempt(DELETE, re.search(rb"Subject: (\S+)", header).group(1).decode(), place):
                    client.quit()
            else:
                client.quit()
        finally:
            client.close()
