# SPDX-License-Identifier: Apache-2.0
"""The base class of the kinds of record in records.py and references.py.

Each kind has accounts of its own. `record` returns what its checks need. `check_soon` is for records that expire, and runs on a server
whose clock is set to the end of the recording. `check_later` runs on a server whose clock is years ahead.
A recording names the kinds that it has, so adding one needs no new recording of earlier releases.
"""

import json
import shlex
import smtplib

import stores
from scenario import PASSWORD
from support.account import Account
from support.logins import with_password
from support.sign_in import totp
from support.site import subject_of

DOMAIN = "staff.example"
STRANGER = "zed@example.net"


def assert_includes(rows, recorded):
    """Checks that a listing has the recorded rows. Other kinds add rows, and a later release may add members."""
    assert recorded
    for wanted in recorded:
        assert any(wanted.items() <= row.items() for row in rows), (wanted, rows)


def addresses(names):
    return [f"{name}@{DOMAIN}" for name in names.split()]


class Kind:
    is_possible_with_james = True

    def __init__(self, server, provider=None, is_from_keyspace=False):
        """IS_FROM_KEYSPACE: the store is a keyspace's backup, restored into SQLite."""
        self.server, self.provider, self.is_from_keyspace = server, provider, is_from_keyspace

    def can_be_recorded(self):
        return self.is_possible_with_james or not stores.is_shared_with_james(self.server)

    def check_soon(self, recorded):
        """Checks the records that expire, if the kind has any."""

    def check_later(self, recorded):
        """Checks the records that last, if the kind has any."""

    def run(self, *lines, stdin=b""):
        """Runs command lines, and returns the JSON answer of the last."""
        for line in lines:
            answer = self.server.cli("--json", *shlex.split(line), stdin=stdin, timeout=300).stdout
        return json.loads(answer or "null")

    def refusal(self, line, stdin=b""):
        result = self.server.cli(*shlex.split(line), stdin=stdin, check=False)
        assert result.returncode != 0, line
        return result.stderr.decode()

    def add(self, *users):
        for user in users:
            self.server.user_add(user, PASSWORD)

    def account(self, user):
        return Account(self.server, user, PASSWORD)

    def login(self, user, password=PASSWORD):
        """Logs in by POP3, which every profile has."""
        return with_password(self.server, "pop3", user, password)

    def subjects(self, user, mailbox="INBOX"):
        ids = [row["id"] for row in self.run(f"message list {user} --mailbox {mailbox}")]
        return sorted(subject_of(self.server.cli("message", "show", user, one, "--mailbox", mailbox).stdout) for one in ids)

    def vault(self, user):
        return sorted(row["subject"] for row in self.run(f"deleted list {user}"))

    def delete_first(self, user):
        with self.account(user).pop3() as pop3:
            pop3.dele(1)

    def outcomes(self, sender, recipient, options=""):
        """Returns what the delivery pipeline would do with a message."""
        rows = self.run(f"route test --from {sender} --to {recipient} {options}")
        return sorted(" ".join(filter(None, [row["event"], row["user"] or row["recipient"], row["mailbox"]])) for row in rows)

    def reply_to(self, sender, recipient, user=None):
        """Returns the code of the first refusal of an envelope, or 250. USER submits it. No message is sent."""
        address = self.server.address("submission" if user else "smtp")
        with smtplib.SMTP(*address, local_hostname="client.example.net", timeout=60) as client:
            client.ehlo()
            if user:
                client.login(user, PASSWORD)
            code = client.mail(sender)[0]
            return client.rcpt(recipient)[0] if code == 250 else code

    def code(self, secret, steps_ahead=0):
        return totp(secret, self.server.clock_offset // stores.TOTP_STEP_SECONDS + steps_ahead)
