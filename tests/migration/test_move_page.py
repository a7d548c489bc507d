# SPDX-License-Identifier: Apache-2.0
"""Types the commands of "Move in stages" in docs/start/from-postfix-dovecot.md, unchanged, with Debian's Postfix and Dovecot.

mbsync and fetchmail keep their caches and one server name throughout. A message arrives after each step."""

import contextlib
import imaplib
import poplib
import re
import smtplib
import ssl

import pytest
import yaml

from dovecot import PASSWORD, state_of
from old_server import ANN, BO, CLIENT, CY, MAIL, OLD, machines
from support.documents import indented_blocks, section
from support.managesieve import ManageSieve
from support.posthouse import ROOT
from support.process import until
from support.queue_admin import queued

PAGE = ROOT / "docs/start/from-postfix-dovecot.md"
MBSYNC = f"""IMAPStore far
Host mail.example.org
User {ANN}
Pass {PASSWORD}
SSLType IMAPS
CertificateFile /etc/ssl/certs/ca-certificates.crt

MaildirStore near
Path /root/mbsync/
Inbox /root/mbsync/INBOX
SubFolders Verbatim

Channel all
Far :far:
Near :near:
Patterns *
Create Near
Expunge Both
SyncState *
"""
FETCHMAIL = f"""poll mail.example.org protocol pop3 uidl user "{ANN}" password "{PASSWORD}" is root here
  ssl sslcertfile /etc/ssl/certs/ca-certificates.crt keep mda "cat >> /root/fetched"
"""


def names_in(text):
    return sorted(re.findall(r"(?m)^Subject: (\w+)", text))


def steps(heading):
    """Returns the block of each numbered step that has one."""
    texts = re.findall(r"(?ms)^\d\. .*?(?=^\S|\Z)", section(PAGE, heading))
    blocks = [block for text in texts for block in indented_blocks(text) if f"\n{' ' * 7}{block.splitlines()[0]}" in text]
    assert blocks, heading
    return blocks


class Site:
    def __init__(self, both):
        self.shell, self.new = both.shell, both.new
        self.tls = ssl.create_default_context(cafile=both.authority)
        self.sent = []  # the names of all messages for Ann
        self.expected = {}  # name: (mailbox, Maildir flags), of those that she still has
        self.files = {}  # (mailbox, name): the file that mbsync wrote
        self.shell('mkdir /root/mbsync; umask 077; echo "$M" > /root/.mbsyncrc; echo "$F" > /root/.fetchmailrc', M=MBSYNC, F=FETCHMAIL)

    # ---- The administrator ----

    def follow(self, heading, after_step=lambda number: None):
        for number, block in enumerate(steps(heading), 1):
            if block.startswith("auth:"):
                self.new.config |= yaml.safe_load(block)
                self.new.write_config()
                self.new.restart()
            else:
                assert "UIDVALIDITY" not in self.shell(block)
            after_step(number)

    def switch_over(self, heading, locked):
        """Follows HEADING while mail arrives and the timer runs. Ann must be locked out after the steps in LOCKED."""
        def after_step(number):
            self.send()
            self.run_timer()
            if number in locked:
                with pytest.raises(imaplib.IMAP4.error, match="Login disabled"), self.imap():
                    pass
            if number == locked[1]:
                with pytest.raises((imaplib.IMAP4.abort, OSError)):
                    session.noop()

        session = imaplib.IMAP4_SSL(MAIL, ssl_context=self.tls, timeout=60)
        session.login(ANN, PASSWORD)
        self.follow(heading, after_step)
        with contextlib.suppress(OSError):
            session.shutdown()
        until(self.can_log_in, 20)

    def run_timer(self):
        self.shell(self.shell("cut -d ' ' -f 7- /etc/cron.d/posthouse-shadow"))

    def settle(self):
        until(lambda: self.shell("postqueue -j") == "" and not queued(self.new) and self.shell("postqueue -j") == "")

    # ---- Senders and users ----

    def send(self, recipient=ANN):
        name = f"m{len(self.sent):02}"
        with smtplib.SMTP(MAIL, local_hostname="client.example.net", timeout=60) as client:
            client.sendmail("carol@example.net", [recipient], f"From: carol@example.net\r\nSubject: {name}\r\n\r\nText.\r\n")
        self.sent.append(name)
        self.expected[name] = ("INBOX", "")
        return name

    @contextlib.contextmanager
    def imap(self, user=ANN):
        with imaplib.IMAP4_SSL(MAIL, ssl_context=self.tls, timeout=60) as client:
            client.login(user, PASSWORD)
            yield client

    def can_log_in(self):
        with contextlib.suppress(imaplib.IMAP4.error), self.imap():
            return True
        return False

    @contextlib.contextmanager
    def sieve(self):
        with ManageSieve((MAIL, 4190)) as client:
            client.ok(b"STARTTLS")
            client.file.close()
            client.socket = self.tls.wrap_socket(client.socket, server_hostname=MAIL)
            client.file = client.socket.makefile("rb")
            assert client.response().startswith(b"OK") and client.authenticate(ANN, PASSWORD).startswith(b"OK")
            yield client

    def active_script(self):
        with self.sieve() as client:
            (name,) = [line.split(b'"')[1] for line in client.ok(b"LISTSCRIPTS") if line.endswith(b"ACTIVE")]
            return client.get(name)

    def names_on_old(self, user):
        return names_in(self.shell(f"find /var/vmail/{user}/Maildir/cur /var/vmail/{user}/Maildir/new -type f -exec cat {{}} +"))

    def work(self, folder):
        """Ann's other program deletes the oldest and the newest message of INBOX, files one, flags one, and changes all older flags."""
        inbox = sorted(name for name, (mailbox, _) in self.expected.items() if mailbox == "INBOX")
        with self.imap() as client:
            assert client.create(folder)[0] == "OK"
            client.select("INBOX")

            def change(name, *words):
                (uid,) = client.uid("SEARCH", "SUBJECT", name)[1][0].split()
                assert client.uid(words[0], uid, *words[1:])[0] == "OK"

            for name in inbox:
                flags = "F" if name == inbox[-2] else {"F": "R", "R": ""}.get(self.expected[name][1], "")
                change(name, "STORE", "FLAGS", {"F": r"(\Flagged)", "R": r"(\Answered)", "": "()"}[flags])
                self.expected[name] = ("INBOX", flags)
            change(inbox[-3], "MOVE", folder)
            self.expected[inbox[-3]] = (folder, self.expected[inbox[-3]][1])
            for name in (inbox[0], inbox[-1]):
                change(name, "STORE", "+FLAGS", r"(\Deleted)")
                del self.expected[name]
            client.expunge()

    def file_into(self, folder):
        name = self.send()
        self.check_clients()
        with self.imap() as client:
            client.select("INBOX")
            assert client.uid("MOVE", client.uid("SEARCH", "SUBJECT", name)[1][0], folder)[0] == "OK"
        self.expected[name] = (folder, "")

    def rename(self, folder, name):
        """mbsync follows no rename, so Ann removes its copy of the folder."""
        with self.imap() as client:
            assert client.rename(folder, name)[0] == client.subscribe(name)[0] == client.unsubscribe(folder)[0] == "OK"
        self.shell(f"rm -r /root/mbsync/{folder}")
        self.expected = {key: (name if mailbox == folder else mailbox, flags) for key, (mailbox, flags) in self.expected.items()}

    def check_clients(self):
        """Both programs fetch. Each has every message once, and mbsync has replaced none of its files."""
        self.settle()
        self.shell("fetchmail --nosyslog || test $? = 1")
        assert names_in(self.shell("cat /root/fetched")) == self.sent
        assert self.names_on_old(CY) == self.sent  # both servers have Ann's forward, and only one may apply it
        assert "UIDVALIDITY" not in self.shell("mbsync all 2>&1").replace("Maildir notice: no UIDVALIDITY, creating new.", "")
        found, files = [], {}
        for line in self.shell("cd /root/mbsync; grep -r '^Subject: ' .").splitlines():
            mailbox, file, flags, name = re.fullmatch(r"\./(\w+)/\w+/(.*):2,(\w*):Subject: (\w+)", line).groups()
            found.append((name, (mailbox, flags.replace("S", ""))))  # POP3 sets \Seen
            files[mailbox, name] = file
        assert sorted(found) == sorted(self.expected.items())
        assert all(files[key] == file for key, file in self.files.items() if key in files)
        self.files = files

    def use(self, folder):
        """A day on whichever server has Ann."""
        for recipient in (ANN, "info@example.org", ANN, ANN):
            self.send(recipient)
        self.check_clients()
        self.work(folder)

    def identifiers(self):
        with self.imap() as client:
            state = state_of(client)
        client = poplib.POP3_SSL(MAIL, context=self.tls, timeout=60)
        client.user(ANN)
        client.pass_(PASSWORD)
        uidls = {line.split()[1] for line in client.uidl()[1]}
        client.quit()
        return uidls | {(name, validity, *message) for name, (validity, _, messages) in state.items() for message in messages}


@pytest.fixture
def site(tmp_path):
    """The shadow runs, and the old server is prepared for the pilot."""
    with machines(tmp_path) as both:
        one = Site(both)
        one.use("Before")
        with one.sieve() as client:
            client.put(b"main", b"keep;\r\n", activate=True)
        one.follow("Shadow")
        one.follow("Proof")
        one.follow("Prepare once")
        until(one.can_log_in)
        yield one


def move(site):
    before = site.identifiers()
    site.switch_over("Move a user", locked=(2, 3, 4))
    assert before <= site.identifiers()
    site.check_clients()


def go_back(site):
    before = site.identifiers()
    site.switch_over("Going back", locked=(1, 2, 3, 4, 5))
    assert before <= site.identifiers()
    site.check_clients()


def test_a_pilot_user(site):
    move(site)
    assert site.active_script() == b"keep;\r\n"
    logins = [event for event in site.new.events("login") if event["result"] == "ok"]
    assert {event["protocol"] for event in logins} == {"imap", "pop3", "managesieve"}
    assert {event["remote"].split(":")[0] for event in logins} == {CLIENT}

    # A master login reads the old server's own mail, and the colleague stays there.
    with imaplib.IMAP4_SSL(OLD, ssl_context=site.tls, timeout=60) as client:
        client.authenticate("PLAIN", lambda _: f"{ANN}\0admin\0master-secret")
        assert len(state_of(client)["INBOX"][2]) == len(site.names_on_old(ANN)) < len(site.sent) - 3
    with site.imap(BO):
        assert all(event["user"] == ANN for event in site.new.events("login"))

    # Mail that Posthouse sends to the colleague reaches the old server.
    with site.sieve() as client:
        client.put(b"main", b'redirect "bo@example.org"; keep;\r\n')
    name = site.send()
    site.check_clients()
    assert site.names_on_old(BO) == [name]

    # Postfix still has Dovecot check the pilot user's password.
    with smtplib.SMTP(MAIL, local_hostname="client.example.net", timeout=60) as client:
        client.login(ANN, PASSWORD)
    with smtplib.SMTP(MAIL, local_hostname="client.example.net", timeout=60) as client, pytest.raises(smtplib.SMTPAuthenticationError):
        client.login(ANN, "wrong")


@pytest.mark.long
def test_moving_going_back_and_moving_again(site):
    site.use("Shadow")
    move(site)
    site.use("Pilot")
    with site.sieve() as client:
        client.put(b"main", b"keep; stop;\r\n")
    site.check_clients()
    site.rename("Before", "Renamed")
    go_back(site)
    assert site.active_script() == b"keep; stop;\r\n"

    # Before the next pass, Ann deletes mail that Posthouse delivered, and adds to the folders that were made there.
    site.work("Returned")
    site.use("Back")
    site.file_into("Pilot")
    site.file_into("Renamed")
    assert site.sent[-4] in site.names_on_old(ANN)
    site.run_timer()
    move(site)
    site.use("Again")
    site.check_clients()
    assert site.active_script() == b"keep; stop;\r\n"
    assert site.sent[-2] not in site.names_on_old(ANN)
    go_back(site)
