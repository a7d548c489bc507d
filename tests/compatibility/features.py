# SPDX-License-Identifier: Apache-2.0
"""The data of the features that 65c5c32 lacks: what record.py stores, and how the tests check it.

It belongs to accounts of its own, so that it can be added to the recorded stores of that release."""

import base64
import contextlib
import json
import random
import smtplib
import socket
import tempfile

from scenario import PASSWORD, message
from stores import Site
from support.account import Account
from support.certificates import Authority
from support.process import until
from support.queue_admin import queued, wait_deferred
from support.slapd import BASE, Slapd
from support.zones import signatures

DAVE, ERIN, SUSPENDED = "dave@example.org", "erin@example.org", "suspended@example.org"
OUTSIDER = "outsider@example.net"
SCRIPT = b'require "fileinto";\r\nif header :is "Subject" "filtered" { fileinto "Filtered"; }\r\n'
# A finalized store keeps this body decoded.
ATTACHED = message(
    "attached", base64.encodebytes(random.Random(2).randbytes(30_000)).replace(b"\n", b"\r\n"),
    b"MIME-Version: 1.0\r\nContent-Type: application/octet-stream\r\nContent-Transfer-Encoding: base64\r\n")  # fmt: skip
HELD_MAIL = "queue list --state held"
# Command: the JSON members that are compared.
LISTINGS = {
    f"sieve list {DAVE}": "name active",
    f"app-password list {DAVE}": "name protocols created",
    "dkim list": "domain selector algorithm state",
    f"user show {DAVE}": "user display_name suspended",
    f"user show {SUSPENDED}": "user suspended",
    HELD_MAIL: "id sender",
}


def settings(relay_address):
    return {
        "outbound": {"mode": "relay", "relay_host": relay_address, "relay_tls": "none", "takeover_seconds": 3},
        "audit": {"days": 3650},
    }


@contextlib.contextmanager
def refusing_relay():
    """Yields an address that refuses connections."""
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        yield "{}:{}".format(*unused.getsockname())


@contextlib.contextmanager
def accepting_relay():
    """Yields the account that receives the queued mail, on a server of its own."""
    with Site({}) as relay:
        relay.domain_add("example.net")
        relay.user_add(OUTSIDER, PASSWORD)
        yield Account(relay, OUTSIDER, PASSWORD)


@contextlib.contextmanager
def directory_with(server, address):
    """Restarts SERVER with a directory in which Erin's entry has that address."""
    with tempfile.TemporaryDirectory(prefix="posthouse-slapd-") as directory:
        slapd = Slapd(f"{directory}/slapd", *Authority(f"{directory}/authority").issue())
        slapd.start()
        try:
            slapd.add(BASE, "organization", o="Example", dc="example")
            slapd.add(f"uid=erin,{BASE}", "inetOrgPerson", cn="Erin", sn="Erin", mail=address, employeeNumber="7", userPassword=PASSWORD)
            server.config["ldap"] = {
                "urls": [slapd.url], "starttls": False, "base_dn": BASE, "id_attribute": "employeeNumber", "timeout_seconds": 60}
            server.write_config()
            server.restart()
            yield
            del server.config["ldap"]
            server.write_config()
            server.restart()
        finally:
            slapd.stop()


def outgoing(subject):
    return f"From: {DAVE}\r\nTo: {OUTSIDER}\r\nSubject: {subject}\r\n\r\nText of {subject}.\r\n".encode()


def submit(server, subject):
    with smtplib.SMTP(*server.address("submission"), local_hostname="client.example.org", timeout=60) as client:
        client.login(DAVE, PASSWORD)
        client.sendmail(DAVE, [OUTSIDER], outgoing(subject))


def ask(server, *words):
    return json.loads(server.cli("--json", *words).stdout)


def read_listings(server):
    found = {command: ask(server, *command.split()) for command in LISTINGS}
    # The account records add others.
    found["dkim list"] = [row for row in found["dkim list"] if row["domain"] == "example.org"]
    found[HELD_MAIL] = [row for row in found[HELD_MAIL] if row["sender"] == DAVE]
    return {
        command: sorted(([row[member] for member in LISTINGS[command].split()] for row in (rows if isinstance(rows, list) else [rows])),
                        key=str)
        for command, rows in found.items()
    }  # fmt: skip


def populate(server):
    """Adds the data to a running server whose relay is down. Returns what check() needs."""
    with directory_with(server, ERIN):
        Account(server, ERIN, PASSWORD).deliver(message("for-erin"))
    for user in (DAVE, SUSPENDED):
        server.user_add(user, PASSWORD)
    server.cli("user", "suspend", SUSPENDED)
    server.cli("user", "set", DAVE, "--display-name", "Däve")
    server.cli("mailbox", "create", DAVE, "Filtered")
    server.cli("sieve", "put", DAVE, "unused", stdin=b"discard;\r\n")
    server.cli("sieve", "put", DAVE, "rules", "--activate", stdin=SCRIPT)
    Account(server, DAVE, PASSWORD).deliver(ATTACHED)
    passwords = {name: server.cli("app-password", "create", DAVE, name).stdout.decode().strip() for name in ("phone", "revoked")}
    server.cli("app-password", "revoke", DAVE, "revoked")
    for key in ask(server, "dkim", "list", "example.org"):
        server.cli("dkim", "remove", "example.org", key["selector"], "--yes")
    keys = [ask(server, "dkim", "generate", "example.org", "--algorithm", algorithm) for algorithm in ("rsa", "ed25519")]
    submit(server, "held")
    wait_deferred(server)
    server.cli("queue", "hold", "--all")
    submit(server, "deferred")
    wait_deferred(server)
    return {
        "app_passwords": passwords,
        "dkim_records": {key["name"]: key["value"] for key in keys},
        "listings": read_listings(server),
        "audit": ask(server, "audit", "--user", DAVE),
    }


def check_queue(server, recorded, outsider):
    """The queued messages are sent once each with their signatures, and the recorded keys sign a new one."""
    server.cli("queue", "release", "--sender", DAVE)
    submit(server, "new")

    def is_sent():
        server.cli("queue", "retry", "--sender", DAVE, check=False)  # the last one may have left
        return not queued(server, "--sender", DAVE)

    until(is_sent)
    received = outsider.fetch()
    bodies = sorted(one.rpartition(b"\r\n\r\n")[2] for one in received)
    assert bodies == [b"Text of %s.\r\n" % name for name in (b"deferred", b"held", b"new")]
    for one in received:
        signed = one[one.index(b"DKIM-Signature:"):]
        assert len(signatures(signed, recorded["dkim_records"].get)) == 2, one


def check(server, recorded, outsider, can_log_in, is_queue_on_hold=False):
    """IS_QUEUE_ON_HOLD: the deferred message is held too, as after a promotion or the restore of a keyspace's backup."""
    listings = read_listings(server)
    if is_queue_on_hold:
        [deferred] = [row for row in listings[HELD_MAIL] if row not in recorded["listings"][HELD_MAIL]]
        listings[HELD_MAIL].remove(deferred)
    assert listings == recorded["listings"]
    audit = {record["id"]: record for record in ask(server, "audit", "--user", DAVE)}
    assert recorded["audit"]
    for record in recorded["audit"]:
        assert record.items() <= audit[record["id"]].items()

    assert can_log_in(server, DAVE, recorded["app_passwords"]["phone"])
    assert not can_log_in(server, DAVE, recorded["app_passwords"]["revoked"])
    assert not can_log_in(server, SUSPENDED, PASSWORD)

    assert server.cli("sieve", "get", DAVE).stdout == SCRIPT
    dave = Account(server, DAVE, PASSWORD)
    dave.deliver(message("filtered"))
    dave.assert_holds(ATTACHED)
    assert {row["name"]: row["messages"] for row in ask(server, "mailbox", "list", DAVE)}["Filtered"] == 1
    check_queue(server, recorded, outsider)


def check_directory_link(server):
    """The recorded account follows its directory entry to a new address."""
    renamed = "erin.married@example.org"
    with directory_with(server, renamed):
        Account(server, renamed, PASSWORD).assert_holds(message("for-erin"))
    assert ERIN not in [row["user"] for row in ask(server, "user", "list")]
