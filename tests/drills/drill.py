# SPDX-License-Identifier: Apache-2.0
"""The example site of the manual, and the procedures that several drills share."""

import contextlib
import shutil
import smtplib
import time

import yaml
from machines import NETWORK, PATIENCE_SECONDS, ROUTER, SERVICE, Site
from manual import Procedure
from readers import PASSWORD
from user_ledger import UserLedger

from support.certificates import Authority
from support.posthouse import Server
from support.smtp_sink import Sink

ALICE = "alice@example.org"
CONFIG = "/etc/posthouse/posthouse.yaml"
SCRIPT = 'require "fileinto";\nif header :is "Subject" "for the archive" { fileinto "Archive"; }\n'


def eventually(condition):
    """Polls less and less often, because each poll starts a program."""
    deadline, pause = time.monotonic() + PATIENCE_SECONDS, 0.05
    while not (found := condition()):
        assert time.monotonic() < deadline, "the condition never held"
        time.sleep(pause)
        pause = min(pause * 1.5, 2)
    return found


def catch_up(mirror):
    """Waits for a pass that began after this call."""
    begun = time.monotonic()

    def is_current():
        elapsed_ms = (time.monotonic() - begun) * 1000
        status = mirror.json("mirror status")
        assert "stopped" not in status and "omitted" not in status, status
        return status["has_copy"] and status["lag_ms"] + 2 < elapsed_ms

    eventually(is_current)


def await_line(procedure, number, machine, line):
    """Repeats a step until its output has the LINE that the step's text promises."""
    assert f"`{line}`" in procedure.steps[number]
    eventually(lambda: line.split() in [found.split() for found in procedure.run(number, machine).splitlines()])


def edit_config(machine, **sections):
    """Adds to the lists and mappings of the configuration, and sets its other keys."""
    config = yaml.safe_load(machine.path(CONFIG).read_text())
    for key, value in sections.items():
        if isinstance(value, list):
            config[key] = config.get(key, []) + value
        else:
            config[key] = config.get(key, {}) | value if isinstance(value, dict) else value
    machine.path(CONFIG).write_text(yaml.safe_dump(config))


class Drill(Site):
    def open(self):
        super().open()
        self.authority = Authority(self.directory / "authority")
        self.relay = self.enter_context(contextlib.closing(Sink("-r", "RCPT", host=ROUTER, port=2525)))

    def configured_machine(self, number, **sections):
        """Returns a machine with a certificate and an administrator script. Its server has not read them yet."""
        machine = self.machine(number)
        issued = self.authority.issue(machine.name, (f"DNS:{machine.name}", "DNS:mail.example.org"))
        for source, name in zip((*issued, self.authority.certificate), ("tls.pem", "tls.key", "ca.pem"), strict=True):
            shutil.copy(source, machine.path(f"/etc/posthouse/{name}"))
        machine.path("/etc/posthouse/before.sieve").write_text(SCRIPT)
        ports = {"smtp": 25, "submission": 587, "pop3": 110, "imap": 143}
        edit_config(
            machine,
            hostname=machine.name,
            listeners=[{"protocol": name, "address": f"0.0.0.0:{port}", "tls": "starttls"} for name, port in ports.items()],
            tls={"certificates": [{"certificate": "/etc/posthouse/tls.pem", "key": "/etc/posthouse/tls.key"}]},
            sieve={"before": ["/etc/posthouse/before.sieve"]},
            auth={**Server.hash_cost, "plaintext_networks": [f"{NETWORK}.0/24"]},
            sender_auth={"spf": False, "dkim": False, "dmarc": False},
            outbound={"mode": "relay", "relay_host": self.relay.address, "relay_tls": "none", "retry_seconds": 3600},
            **sections,
        )
        machine.shell("chgrp posthouse /etc/posthouse/*; chmod 0644 /etc/posthouse/*; chmod 0640 /etc/posthouse/tls.key")
        return machine

    def serve(self, machine):
        machine.shell("systemctl restart posthouse; posthouse domain add example.org")
        self.direct_clients_to(machine)

    def user(self, machine, address=ALICE):
        """Adds a user with some mail that its clients have downloaded, and returns the ledger."""
        machine.shell(f"echo {PASSWORD} | posthouse user add {address} --password-stdin")
        ledger = UserLedger(address, self.directory, self.authority)
        ledger.work()
        ledger.check()
        return ledger

    def set_up_mirror(self, primary, mirror):
        with Procedure("tasks/mirror.md", "Set-up") as steps:
            for machine, other in ((primary, mirror), (mirror, primary)):
                section = steps.settings(2)["mirror"]
                section["primary"] = section["primary"].replace("mx1.example.org", other.name)
                edit_config(machine, **steps.settings(1), mirror=section | {"tls_ca_file": "/etc/posthouse/ca.pem", "interval_ms": 200})
            steps.run(3, primary)
            steps.run(4, primary)
            steps.run(5, mirror)
            await_line(steps, 6, mirror, "has_copy yes")

    def queue(self, machine, subject):
        """Submits a message that the relay defers, and returns its id."""
        before = {entry["id"] for entry in machine.json("queue list")}
        with smtplib.SMTP(SERVICE, 587, "client.example.org", PATIENCE_SECONDS) as client:
            client.login(ALICE, PASSWORD)
            client.sendmail(ALICE, ["far@example.net"], f"From: {ALICE}\r\nSubject: {subject}\r\n\r\nHello.\r\n")
        (queued,) = eventually(lambda: {entry["id"] for entry in machine.json("queue list --state deferred")} - before)
        return queued

    def send_queue(self, machine):
        """Lets the relay accept mail until the queue is empty. Returns the subjects of all that it has ever accepted."""
        self.relay.start()

        def is_empty():
            machine.shell("posthouse queue retry --all")
            return not machine.json("queue list")

        eventually(is_empty)
        subjects = sorted(message.parsed["Subject"] for message in self.relay.messages())
        self.relay.start("-r", "RCPT")
        return subjects
