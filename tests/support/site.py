# SPDX-License-Identifier: Apache-2.0
"""A server with a relay and an OIDC provider around it, and what the tests of staff changes do with it on both engines."""

import collections
import contextlib
import json
import pathlib
import re
import smtplib
import socketserver
import tempfile
import threading

from support import logins
from support.identity_provider import AUDIENCE, MockProvider
from support.jmap import Jmap
from support.posthouse import BINARY, Server
from support.process import until

DOMAIN = "example.org"
PASSWORD = "correct-horse-battery"
STRANGER = "zed@example.net"
SENTINEL, FLUSH = "sentinel@sentinel.example", "flush@flush.example"
SLOW = "slow@example.net"  # the relay answers for it as `slow_reply` says


class Relay(socketserver.ThreadingTCPServer):
    """`received` has a (recipient, subject) for each copy, and `messages` a (sender, recipient, text).
    `replies` has the reply to RCPT for single addresses."""

    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), RelaySession)
        self.messages = []
        self.replies = {}
        self.slow_reply = "451 4.3.0 later"
        self.start()

    def start(self):
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    @property
    def received(self):
        return [(recipient, subject_of(text)) for _, recipient, text in self.messages]

    def close(self):
        self.shutdown()
        self.server_close()


class RelaySession(socketserver.StreamRequestHandler):
    def reply(self, text):
        self.wfile.write(text.encode() + b"\r\n")

    def handle(self):
        sender, recipients = None, []
        with contextlib.suppress(OSError):
            self.reply("220 relay.example.net")
            while line := self.rfile.readline().decode():
                reply = "250 ok"
                if line.startswith("MAIL"):
                    sender, recipients = re.search("<(.*)>", line)[1], []
                elif line.startswith("RCPT"):
                    address = re.search("<(.*)>", line)[1]
                    reply = self.server.slow_reply if address == SLOW else self.server.replies.get(address, reply)
                    recipients += [address] if reply.startswith("2") else []
                elif line.startswith("DATA"):
                    self.reply("354 go ahead")
                    text = b""
                    while (part := self.rfile.readline()) not in (b".\r\n", b""):
                        text += part
                    self.server.messages += [(sender, one, text) for one in recipients]
                self.reply(reply)


def letter(subject, sender=STRANGER, fields=""):
    return f"From: <{sender}>\r\n{fields}Subject: {subject}\r\n\r\nText\r\n".encode()


def subject_of(message):
    """A bounce is named after the message that it returns."""
    subject = re.findall(rb"^Subject: (.*?)\r?$", message, re.MULTILINE)[-1].decode()
    return f"bounce of {subject}" if b"multipart/report" in message else subject


class Site:
    """With a `twin`, that is a second server of the same store; otherwise it is the same server."""

    def __init__(self, stack, settings=None, has_twin=False, protocols=("smtp",), binary=BINARY):
        self.stack = stack
        self.has_sentinel = False
        self.backups = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.relay = stack.enter_context(contextlib.closing(Relay()))
        self.provider = stack.enter_context(contextlib.closing(MockProvider()))
        settings = dict(settings or {})
        outbound = {"mode": "relay", "relay_host": "{}:{}".format(*self.relay.server_address), "relay_tls": "none",
                    "retry_seconds": 3600, "dane": False, "mta_sts": False, **settings.pop("outbound", {})}
        auth = {"plaintext_networks": ["127.0.0.0/8"], "failures_before_delay": 10000, "failures": 10000, "failure_delay_ms": 0,
                "argon2_memory_kib": 64, "argon2_passes": 1}
        oidc = {"issuer": self.provider.issuer, "audiences": [AUDIENCE], **settings.pop("oidc", {})}
        settings = {"outbound": outbound, "auth": auth, "oidc": oidc,
                    "sandbox": {"directories": [str(self.backups)]}, **settings}
        self.server = stack.enter_context(Server(settings, logins.listeners(*protocols), binary))
        self.server.domain_add(DOMAIN)
        self.twin = stack.enter_context(Server(settings, logins.listeners("smtp"), binary)) if has_twin else self.server

    def run(self, *words, stdin=b""):
        return self.server.cli(*words, stdin=stdin, timeout=120).stdout.decode()

    def json(self, *words):
        return json.loads(self.run("--json", *words))

    def refusal(self, *words):
        result = self.server.cli(*words, check=False)
        assert result.returncode != 0, result.stdout
        return result.stderr.decode()

    def add(self, *users):
        for user in users:
            self.server.user_add(user, PASSWORD)

    def put_script(self, user, text):
        self.run("sieve", "put", user, "rules", "--activate", stdin=text.encode())

    def app_password(self, user, name="phone"):
        return self.run("app-password", "create", user, name).strip()

    def login(self, user, password=PASSWORD, protocol="imap"):
        return logins.with_password(self.server, protocol, user, password)

    def session(self, user, password=PASSWORD, protocol="imap"):
        """Logs in on the twin, and stays."""
        one = self.stack.enter_context(logins.session(self.twin, protocol))
        one.begin("PLAIN", f"\0{user}\0{password}")
        assert one.outcome() == logins.OK
        return one

    def smtp(self, protocol="smtp"):
        return smtplib.SMTP(*self.server.address(protocol, "none"), local_hostname="client.example.net", timeout=120)

    def receive(self, recipient, subject="hello"):
        """Sends a stranger's message, and returns the reply code for the recipient."""
        with self.smtp() as client:
            return transact(client, STRANGER, recipient, subject)

    def submit(self, user, recipient, subject, password=PASSWORD, sender=None):
        with self.smtp("submission") as client:
            client.login(user, password)
            return transact(client, sender or user, recipient, subject)

    def send(self, sender, recipients, text, user=None, protocol="smtp", options=(), source="127.0.0.1"):
        """Sends by submission if there is a `user`. Returns the first refusal, or the last reply. `options` are those of RCPT."""
        kind, protocol = smtplib.LMTP if protocol == "lmtp" else smtplib.SMTP, "submission" if user else protocol
        with kind(*self.server.address(protocol, "none"), "client.example.net", source_address=(source, 0), timeout=120) as client:
            client.ehlo()
            if user:
                client.login(user, PASSWORD)
            reply = client.mail(sender)
            for recipient in recipients:
                reply = client.rcpt(recipient, options) if reply[0] == 250 else reply
            reply = client.data(text) if reply[0] == 250 else reply
            return f"{reply[0]} {reply[1].decode()}"

    def send_by_jmap(self, user, sender, recipients, text, password=PASSWORD, identity=None, **parameters):
        """Returns the submission, or its SetError."""
        with Jmap(self.server.address("jmap", "none"), user, password) as jmap:
            boxes, identities = jmap.many(("Mailbox/get", {}), ("Identity/get", {}))
            [drafts] = [box["id"] for box in boxes[1]["list"] if box["name"] == "Drafts"] or [
                jmap.call("Mailbox/set", create={"box": {"name": "Drafts"}})["created"]["box"]["id"]]
            draft = {"blobId": jmap.upload(text), "mailboxIds": {drafts: True}}
            email = jmap.call("Email/import", emails={"draft": draft})["created"]["draft"]["id"]
            envelope = {"mailFrom": {"email": sender, "parameters": parameters or None}, "rcptTo": [{"email": one} for one in recipients]}
            identity_id = next(one["id"] for one in identities[1]["list"] if identity in (None, one["email"]))
            answer = jmap.call("EmailSubmission/set", create={"one": {"emailId": email, "identityId": identity_id, "envelope": envelope}})
            return (answer["created"] or answer["notCreated"])["one"]

    def schedule(self, user, recipient, subject, seconds, password=PASSWORD):
        answer = self.send_by_jmap(user, user, [recipient], letter(subject, user), password, HOLDFOR=str(seconds))
        assert "id" in answer, answer

    def folders(self, user):
        """Returns the messages of each folder that has any."""
        found = collections.defaultdict(list)
        with tempfile.TemporaryDirectory() as directory:
            self.run("export", user, f"{directory}/mail")
            for path in sorted(pathlib.Path(directory).glob("mail/**/[cn][ue][rw]/*")):
                folder = path.parent.parent.name
                found[folder[1:] if folder.startswith(".") else "INBOX"].append(path.read_bytes())
        return found

    def inbox(self, user, folder="INBOX"):
        """Returns the sorted subjects."""
        return sorted(map(subject_of, self.folders(user)[folder]))

    def flush(self):
        """Waits for the replies and reports that earlier mail has caused."""
        if not self.has_sentinel:
            self.server.domain_add(SENTINEL.split("@")[1])
            self.add(SENTINEL)
        self.settle("held", "deferred", "quarantined")
        self.flush_notices()
        self.settle("held", "deferred", "quarantined")

    def flush_notices(self):
        """Vacation replies and notifications are made in order, so this waits for one more."""

        def count():
            return sum(event["to"] == SENTINEL for event in self.server.events("sieve-notice"))

        if not self.has_sentinel:
            self.put_script(SENTINEL, f'require "enotify"; notify :message "flush" "mailto:{SENTINEL}";')
            self.has_sentinel = True
        before = count()
        assert self.send(FLUSH, [SENTINEL], letter("flush", FLUSH)).startswith("250")
        until(lambda: count() > before)

    def queue(self, *filters):
        return self.json("queue", "list", *filters)

    def settle(self, *states):
        """Waits until the queue has only messages in `states`."""
        until(lambda: all(item["state"] in states for item in self.queue()))

    def refuse_deferred(self):
        self.relay.slow_reply = "550 5.1.1 no such user"
        self.run("queue", "retry", "--state", "deferred")
        self.settle("held")
        self.relay.slow_reply = "451 4.3.0 later"


def transact(client, sender, recipient, subject):
    client.ehlo_or_helo_if_needed()
    if (code := client.mail(sender)[0]) == 250 and (code := client.rcpt(recipient)[0]) == 250:
        reply = client.data(letter(subject, sender))
        assert reply[0] == 250, reply
    return code


def is_closed(session):
    """Waits until the server ends the session."""
    with contextlib.suppress(ConnectionResetError):
        session.stream.read()
    return True


def is_open(session):
    session.send("a NOOP")
    return session.read().startswith("a OK")
