# SPDX-License-Identifier: Apache-2.0
"""What bench/listing does with a server: three mailboxes with the same messages, whose rows differ, and the same requests to each."""

import base64
import collections
import dataclasses
import http.client
import json
import smtplib
import socket
import statistics
import threading
import time

from support import old_rows
from support.generator import Generator

DOMAIN, PASSWORD = "bench.example", "bench"
KINDS = tuple(old_rows.KINDS)
SOURCE = f"source@{DOMAIN}"
WEEKEND, PAGE, OPENED = 108, 50, 5

# What programs ask for: Thunderbird of a folder, Roundcube of a page of its list.
THUNDERBIRD = (
    "(UID RFC822.SIZE FLAGS BODY.PEEK[HEADER.FIELDS (From To Cc Bcc Subject Date Message-ID Priority X-Priority References "
    "Newsgroups In-Reply-To Content-Type Reply-To)])"
)
ROUNDCUBE = (
    "(UID RFC822.SIZE FLAGS INTERNALDATE BODY.PEEK[HEADER.FIELDS (DATE FROM TO SUBJECT CONTENT-TYPE CC REPLY-TO LIST-POST "
    "DISPOSITION-NOTIFICATION-TO X-PRIORITY)])"
)


class Wire:
    """A connection that reads whole answers, and looks at their ends alone."""

    def __init__(self, address):
        self.socket = socket.create_connection(address, timeout=120)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def until(self, is_end):
        answer = bytearray()
        while not is_end(answer):
            octets = self.socket.recv(1 << 18)
            if not octets:
                raise RuntimeError(f"the server ended the connection behind {bytes(answer[-200:])!r}")
            answer += octets
        return answer

    def close(self):
        self.socket.close()


def is_tagged(answer):
    """Whether the last line is "x OK ..."."""
    if not answer.endswith(b"\r\n"):
        return False
    last = answer[answer.rfind(b"\n", 0, -2) + 1:]
    if last.startswith((b"x NO", b"x BAD")):
        raise RuntimeError(bytes(last))
    return last.startswith(b"x OK")


class Imap(Wire):
    """The session stays; a request is SELECT and FETCH."""

    def __init__(self, address, user):
        super().__init__(address)
        self.until(lambda answer: answer.endswith(b"\r\n"))
        self.command(f"LOGIN {user} {PASSWORD}")

    def command(self, text):
        self.socket.sendall(f"x {text}\r\n".encode())
        return self.until(is_tagged)

    def request(self, count, total, items):
        self.command("SELECT INBOX")
        answer = self.command(f"FETCH {total - count + 1}:{total} {items}")
        return answer.count(b" FETCH (")


class MailProgram(Imap):
    """A request is a whole session, as Thunderbird has one: it lists folders, all flags and the new headers, and opens five messages."""

    def __init__(self, address, user):
        self.place, self.user = address, user

    def request(self, count, total, items):
        super().__init__(self.place, self.user)
        for command in ("CAPABILITY", "NAMESPACE", 'LIST "" "*"', 'LSUB "" "*"', "SELECT INBOX", "UID FETCH 1:* (FLAGS)"):
            self.command(command)
        found = self.command(f"FETCH {total - count + 1}:{total} {items}").count(b" FETCH (")
        for number in range(total - OPENED + 1, total + 1):
            self.command(f"FETCH {number} (UID RFC822.SIZE BODY.PEEK[])")
        for sign in "+-":  # so that each session changes something, and leaves the mailbox as it was
            self.command(f"STORE {total} {sign}FLAGS (\\Flagged)")
        self.command("LOGOUT")
        self.socket.close()
        return found

    def close(self):
        pass


class Pop3(Wire):
    """A request is a session: login, UIDL, TOP of each message, QUIT."""

    def __init__(self, address, user):
        self.place, self.user = address, user

    def line(self, text=None):
        if text is not None:
            self.socket.sendall(text)
        answer = self.until(lambda answer: answer.endswith(b"\r\n"))
        if not answer.startswith(b"+OK"):
            raise RuntimeError(bytes(answer))

    def several(self, text):
        self.socket.sendall(text)
        answer = self.until(lambda answer: answer.endswith(b"\r\n.\r\n") or answer.startswith(b"-"))
        if not answer.startswith(b"+OK"):
            raise RuntimeError(bytes(answer))

    def request(self, count, total, _):
        super().__init__(self.place)
        self.line()
        self.line(f"USER {self.user}\r\n".encode())
        self.line(f"PASS {PASSWORD}\r\n".encode())
        self.several(b"UIDL\r\n")
        for number in range(total - count + 1, total + 1):
            self.several(b"TOP %d 0\r\n" % number)
        self.line(b"QUIT\r\n")
        self.socket.close()
        return count

    def close(self):
        pass


class Jmap:
    """The connection stays; a request is Email/query and Email/get of what a list shows, previews too."""

    SHOWN = ["threadId", "mailboxIds", "keywords", "from", "to", "subject", "receivedAt", "size", "preview", "hasAttachment"]
    AT_ONCE = 500  # maxObjectsInGet

    def __init__(self, address, user):
        self.connection = http.client.HTTPConnection(*address, timeout=120)
        credentials = base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()
        self.headers = {"Authorization": f"Basic {credentials}", "Content-Type": "application/json"}
        self.connection.request("GET", "/.well-known/jmap", headers=self.headers)
        (self.account,) = json.loads(self.connection.getresponse().read())["accounts"]

    def request(self, count, total, _):
        calls = []
        for position in range(0, count, self.AT_ONCE):
            limit = min(self.AT_ONCE, count - position)
            name = str(position)
            calls += [["Email/query", {"accountId": self.account, "position": position, "limit": limit}, name],
                      ["Email/get", {"accountId": self.account, "properties": self.SHOWN,
                                     "#ids": {"resultOf": name, "name": "Email/query", "path": "/ids"}}, "get"]]  # fmt: skip
        body = json.dumps({"using": ["urn:ietf:params:jmap:core", "urn:ietf:params:jmap:mail"], "methodCalls": calls})
        self.connection.request("POST", "/jmap/api", body, self.headers)
        return self.connection.getresponse().read().count(b'"threadId"')

    def close(self):
        self.connection.close()


@dataclasses.dataclass
class Request:
    name: str
    title: str
    count: int  # of messages; 0: all
    items: str
    protocols: tuple


REQUESTS = (
    Request("weekend", f"{WEEKEND} new messages", WEEKEND, THUNDERBIRD, ("imap", "pop3")),
    Request("all", "all messages", 0, THUNDERBIRD, ("imap",)),
    Request("web", f"webmail page of {PAGE}", PAGE, ROUNDCUBE, ("imap", "jmap")),
    Request("session", "a mail program's session", WEEKEND, THUNDERBIRD, ("imap",)),
)  # fmt: skip


class Subject:
    """One store with one protocol on it. `copy(source, target, kind)` makes the rows, while the server stands still.
    `reads()` returns Cassandra's count of table reads so far."""

    def __init__(self, name, server, protocol, copy, reads=lambda: 0):
        self.name, self.server, self.protocol, self.copy, self.reads = name, server, protocol, copy, reads
        self.results = {}

    def address(self):
        return self.server.address(self.protocol, "none") if self.protocol == "jmap" else self.server.address(self.protocol)

    def fill(self, messages):
        server = self.server
        server.start()
        server.domain_add(DOMAIN)
        users = [SOURCE, *(f"{kind}@{DOMAIN}" for kind in KINDS)]
        for user in users:
            server.user_add(user, PASSWORD)
        with smtplib.LMTP(*server.address("lmtp", "none"), timeout=600) as client:
            for user in users[1:]:
                client.sendmail("a@example.net", [user], b"Subject: first\r\n\r\n")  # so that the INBOX is there
            for message in Generator(7).messages(messages):
                client.sendmail("a@example.net", [SOURCE], message, mail_options=["BODY=8BITMIME"])
        for user in users[1:]:
            session = Pop3(server.address("pop3"), user)
            Wire.__init__(session, session.place)
            session.line()
            for line in (b"USER %s\r\n" % user.encode(), b"PASS %s\r\n" % PASSWORD.encode(), b"DELE 1\r\n", b"QUIT\r\n"):
                session.line(line)
            session.socket.close()
        server.stop()
        for kind in KINDS:
            self.copy(SOURCE, f"{kind}@{DOMAIN}", kind)
        server.start()

    def statements(self):
        status = json.loads(self.server.cli("--json", "status").stdout)["statements"]
        return collections.Counter({name: one["count"] for name, one in status.items()})

    def measure(self, kind, request, total, seconds, connections):
        """Latencies in ms, one a request; and the statements of all."""
        make = MailProgram if request.name == "session" else {"imap": Imap, "pop3": Pop3, "jmap": Jmap}[self.protocol]
        # A maildrop is open once at a time, and two sessions would compete for the flag.
        connections = 1 if make in (Pop3, MailProgram) else connections
        clients = [make(self.address(), f"{kind}@{DOMAIN}") for _ in range(connections)]
        count = request.count or total
        latencies, wrong = [], []

        def work(client, end):
            while not wrong:
                begun = time.monotonic()
                try:
                    found = client.request(count, total, request.items)
                    if found != count:
                        raise RuntimeError(f"{found} messages for {count}")
                except (RuntimeError, OSError) as error:
                    wrong.append(error)
                latencies.append((time.monotonic() - begun) * 1000)
                if time.monotonic() > end:
                    break

        before, reads_before = self.statements(), self.reads()
        begun = time.monotonic()
        threads = [threading.Thread(target=work, args=(client, begun + seconds)) for client in clients]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        took = time.monotonic() - begun
        reads, counted = self.reads() - reads_before, self.statements() - before
        for client in clients:
            client.close()
        if wrong:
            raise wrong[0]
        return {"rate": len(latencies) / took, "latencies": latencies, "statements": dict(counted), "reads": reads}

    def round(self, number, total, options):
        """All kinds, one after the other, and in another order each time."""
        for request in (one for one in REQUESTS if self.protocol in one.protocols):
            for step in range(len(KINDS)):
                kind = KINDS[(step + number) % len(KINDS)]
                measured = self.measure(kind, request, total, options.seconds, options.connections)
                self.results.setdefault(request.name, {}).setdefault(kind, []).append(measured)


def percentile(values, percent):
    return sorted(values)[(len(values) - 1) * percent // 100]


def summed(rounds):
    """One kind and request of a subject: figures of all rounds together."""
    latencies = [one for measured in rounds for one in measured["latencies"]]
    statements = collections.Counter()
    for measured in rounds:
        statements.update(measured["statements"])
    return {
        "rate": statistics.median(measured["rate"] for measured in rounds), "rates": [measured["rate"] for measured in rounds],
        "p50_ms": percentile(latencies, 50), "p99_ms": percentile(latencies, 99), "requests": len(latencies),
        "reads": sum(measured["reads"] for measured in rounds) / len(latencies),
        "statements": {name: count / len(latencies) for name, count in sorted(statements.items())},
    }  # fmt: skip
