# SPDX-License-Identifier: Apache-2.0
"""A site for the console's tests. It has something on every page, and hostile text wherever users or senders choose the text."""

import html
import imaplib
import json
import pathlib
import smtplib
import socket
import time
from typing import Any

from support import received_reports as reports
from support.damage import change
from support.posthouse import IS_ENCRYPTED
from support.queue_admin import wait_deferred

ALICE, MALLORY, PASSWORD = "alice@example.org", "mallory@example.org", "correct-horse-battery"
MARKUP = "<img src=x onerror=alert(1)>"
HOSTILE = f"{MARKUP} \u202e{'W' * 90}"
SENDER = f'"{MARKUP}"@{"w" * 60}.example.net'
FAILURES = 3
RECORDS = {("example.org", "MX"): ["elsewhere.example.net"], ("example.org", "TXT"): [f"v=spf1 {MARKUP} {'W' * 150} -all"]}


def add_accounts(server: Any, users: int, domains: int) -> None:
    """The first 100 users are in example.org, and the others are spread over the other domains."""
    numbers = "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < {})"
    domain = f"iif(i < 100, 'example.org', printf('shop%03d.example', i % {domains}))"
    with server.admin() as admin:
        for name in ["example.org", *(f"shop{number:03}.example" for number in range(domains))]:
            assert "error" not in admin.ask("domain add", {"domain": name})
        rows = f"{numbers.format(users - 1)} SELECT printf('u%05d@%s', i, {domain}), {domain} FROM n"
        change(server, f"INSERT INTO user (name, domain) {rows}")
        for user in (ALICE, MALLORY, reports.POSTMASTER):
            server.user_add(user, PASSWORD)
        for name in [MARKUP, *(f"Folder {number:03}" for number in range(domains * 2))]:
            assert "error" not in admin.ask("mailbox create", {"user": ALICE, "name": name})
    server.cli("user", "set", ALICE, "--display-name", "Alice Liddell")
    server.cli("user", "suspend", "u00004@example.org")
    server.cli("quota", "set", ALICE, "--bytes", "20K")
    server.cli("domain", "set", "example.org", "--user-limit", "500", "--total-bytes", "50G")
    server.cli("domain", "suspend", "shop002.example")
    for selector in ("key0", "key1"):
        server.cli("dkim", "generate", "example.org", "--selector", selector, "--algorithm", "ed25519")


def add_hostile_user(server: Any) -> None:
    server.cli("user", "set", MALLORY, "--display-name", MARKUP + "W" * 90)
    server.cli("mailbox", "create", MALLORY, HOSTILE)
    server.cli("mailbox", "grant", MALLORY, HOSTILE, ALICE, "lr")
    script = f'# </pre>{MARKUP}\nif false {{ redirect "thief@example.net"; }}\n'.encode()
    server.cli("sieve", "put", MALLORY, MARKUP, "--activate", stdin=script)
    server.cli("sieve", "put", MALLORY, "..", stdin=b"keep;")
    server.cli("alias", "add", MALLORY, "thief@example.net", "--type", "forward")
    server.cli("alias", "add", MALLORY, MALLORY, "--type", "forward")
    server.cli("alias", "add", "all@example.org", MALLORY, "--type", "group")
    server.cli("send-as", "grant", "all@example.org", MALLORY)
    server.cli("poster", "add", "all@example.org", ALICE)
    server.cli("app-password", "create", MALLORY, MARKUP)
    server.cli("sender", "block", "spam.example", "--user", MALLORY)
    with imaplib.IMAP4(*server.address("imap", "none")) as client:
        client.login(MALLORY, PASSWORD)
    for _ in range(FAILURES):
        with socket.create_connection(server.address("imap", "none"), 60, ("127.0.0.9", 0)) as guesser, guesser.makefile("rb") as replies:
            guesser.sendall(f'a LOGIN "{MARKUP}" wrong\r\n'.encode())
            assert next(line for line in replies if line.startswith(b"a ")).startswith(b"a NO")


def add_mail(server: Any, directory: pathlib.Path) -> None:
    header = f"Subject: {HOSTILE}\r\nMessage-ID: <{MARKUP[1:-1].replace(' ', '/')}{'W' * 200}@example.net>\r\n\r\n".encode()
    for subject in ("older", MARKUP):
        server.deliver(f"Subject: {subject}\r\n\r\n".encode(), ALICE, sender="sam@example.net")
        [message] = server.json("message", "list", ALICE)
        server.cli("message", "delete", ALICE, message["id"])
    server.deliver(header, MALLORY, sender=SENDER)
    with smtplib.SMTP(*server.address("submission"), local_hostname="client.example.org", timeout=60) as client:
        client.login(ALICE, PASSWORD)
        client.sendmail(ALICE, ["bob@example.net", "u00001@example.org"], b"Subject: tea\r\nMessage-ID: <tea@example.org>\r\n\r\n")
    wait_deferred(server, 2)
    with smtplib.SMTP(*server.address("smtp"), local_hostname="client.example.net", timeout=60) as client:
        client.sendmail(SENDER, [MALLORY], header)  # the missing milter quarantines it
    forged = reports.record("203.0.113.9", 38, "fail", "fail", signers=(html.escape(MARKUP),), sender="w" * 200)
    documents = [reports.dmarc(records=[reports.record(count=412), forged], reporter=html.escape(MARKUP)),
                 reports.tls(policies=[reports.policy(failures=[("certificate-expired", MARKUP, 3)])])]  # fmt: skip
    reports.store_all(server, directory / "reports", [reports.report_mail(one) for one in documents])
    (directory / "old").mkdir()
    (directory / "old" / "1.eml").write_bytes(reports.mail(b"\r\n", "old", days_ago=400))
    server.cli("import", "u00005@example.org", directory / "old", "--format", "eml")


def populate(server: Any, directory: pathlib.Path, users: int, domains: int) -> None:
    add_accounts(server, users, domains)
    add_hostile_user(server)
    add_mail(server, directory)
    server.cli("policy", "set", "example.org", "spam", "tag")
    server.cli("retention", "set", "all", "30", "--mailbox", "\\Trash")
    server.cli("hold", "add", "shop001.example", "--reason", HOSTILE)
    certificate = json.dumps({"expires": int(time.time() + 86400 * 20) * 1000, "failures": 1, "error": MARKUP})
    if not IS_ENCRYPTED:  # only the server can encrypt this column
        change(server, f"INSERT INTO acmeState (kind, name, data) VALUES ('certificate', 'mail.example.org', '{certificate}')")
    server.cli("backup", server.data_dir / "copies")
