# SPDX-License-Identifier: Apache-2.0
"""Checks of the settings that `mirror recover` applies, for both engines."""

import json
import smtplib

from support.release import CAROL, recover, release, subjects
from support.store_migration import ALICE, BOB, DOMAIN, PASSWORD, imap, letter, migrate

DAVE, TEAM, FAR = f"dave@{DOMAIN}", f"team@{DOMAIN}", "far@example.net"
SECOND, THIRD = "a-second-long-password", "a-third-long-password"


def settings(relay):
    outbound = {"mode": "relay", "relay_host": f"127.0.0.1:{relay.server_address[1]}", "relay_tls": "none", "dane": False, "mta_sts": False,
                "relay_networks": ["127.0.0.2/32"], "retry_seconds": 3600}  # fmt: skip
    auth = {"argon2_memory_kib": 64, "argon2_passes": 1, "failures_before_delay": 1000, "failures": 1000, "failure_delay_ms": 0}
    return {"outbound": outbound, "auth": auth}


def fail_over(old, new):
    old.stop()
    release(new)
    new.start()


def ask(server, *words):
    return json.loads(server.cli("--json", *words).stdout)


def lines(entries):
    return {f"{one['kind']} {one['name']}: {one['text']}" + (f"; {one['why']}" if "why" in one else "") for one in entries}


def logs_in(server, user, password=PASSWORD):
    with imap(server, None) as client:
        client.socket.sendall(f"a LOGIN {user} {password}\r\n".encode())
        return next(line for line in client.stream if line.startswith(b"a ")).startswith(b"a OK")


def send(server, *recipients, source="127.0.0.1", subject="hello"):
    """Returns the reply code for the first recipient."""
    with smtplib.SMTP(*server.address("smtp"), "client.example.net", source_address=(source, 0), timeout=60) as client:
        try:
            client.sendmail("zed@example.net", recipients, letter(subject))
        except smtplib.SMTPRecipientsRefused as refused:
            return refused.recipients[recipients[0]][0]
    return 250


def app_password(server, user, name):
    return server.cli("app-password", "create", user, name).stdout.decode().strip()


def dump(server):
    return server.cli("dump", "--with-passwords").stdout.decode()


def check_changes_are_applied_once(old, new):
    """OLD is running, with the users of `start_site` and Carol. NEW is empty."""
    phone = app_password(old, CAROL, "phone")
    old.cli("token", "create", "monitor")
    old.alias_add(CAROL, FAR, "forward")
    old.alias_add(TEAM, CAROL, "group")
    old.cli("retention", "set", DOMAIN, "1")
    old.cli("mailbox", "grant", CAROL, "INBOX", ALICE, "lr")
    migrate(old, new)
    old.cli("user", "leave", BOB)
    old.user_passwd(ALICE, SECOND)
    old.cli("app-password", "revoke", CAROL, "phone")
    old.cli("token", "revoke", "monitor")
    old.cli("alias", "remove", CAROL, FAR, "--type", "forward")
    old.cli("retention", "remove", DOMAIN)
    old.cli("poster", "add", TEAM, ALICE)
    old.cli("mailbox", "revoke", CAROL, "INBOX", ALICE)
    old.cli("mailbox", "create", CAROL, "Board")
    old.cli("mailbox", "grant", CAROL, "Board", ALICE, "lr")
    old.cli("hold", "add", CAROL, "--reason", "a lawsuit")
    old.cli("quota", "set", ALICE, "--messages", "3")
    old.cli("sieve", "put", CAROL, "main", "--activate", stdin=b'if header :is "subject" "unwanted" { discard; }\r\n')
    old.domain_add("example.com")
    old.user_add("adam@example.com", PASSWORD)
    wanted = dump(old)
    fail_over(old, new)
    assert all([logs_in(new, BOB), logs_in(new, ALICE), logs_in(new, CAROL, phone)])  # these fill the caches
    assert [send(new, one) for one in (TEAM, BOB, "adam@example.com")] == [250, 250, 550]
    before = dump(new)

    dry = recover(new, old.data_dir, "--dry-run")
    assert dump(new) == before
    with imap(new, CAROL, phone) as session:
        result = recover(new, old.data_dir)
        assert b"OK" not in session.stream.read()
    assert dry == {**result, "dry_run": True}
    assert (result["not_recovered"], result["users"], dump(new)) == ([], ["adam@example.com"], wanted)
    assert lines(result["changes"]) >= {
        f"suspension {BOB}: added",
        f"password {ALICE}: changed",
        f"app password phone of {CAROL}: revoked",
        "token monitor: revoked",
        f"forward {CAROL} to {FAR}: revoked",
        f"retention rule {DOMAIN} for *: removed",
        f"poster {TEAM} for {ALICE}: added",
        f"share INBOX of {CAROL} with {ALICE}: revoked",
        f"share Board of {CAROL} with {ALICE}: added",
        f"legal hold {CAROL}: added",
        f"quota {ALICE}: added",
        f"Sieve scripts {CAROL}: changed",
    }
    assert not any([logs_in(new, BOB), logs_in(new, ALICE), logs_in(new, CAROL, phone)]) and logs_in(new, ALICE, SECOND)
    assert [send(new, one) // 100 for one in (TEAM, BOB, "adam@example.com")] == [5, 5, 2] and send(new, ALICE) != 250
    assert send(new, CAROL, subject="unwanted") == 250 and subjects(new, b"INBOX", CAROL) == []
    assert (ask(new, "token", "list"), len(ask(new, "hold", "list"))) == ([], 1)
    with imap(new, ALICE, SECOND) as client:
        client.command(b'LIST "" *')
        shared = [line.words[-1] for line in client.lines if b"carol" in line.words[-1] and b"\\Noselect" not in line.words[2]]
        assert [name.endswith(b"Board") for name in shared] == [True]

    new.cli("user", "resume", BOB)
    new.user_passwd(ALICE, THIRD)
    new.alias_add(CAROL, FAR, "forward")
    new.cli("retention", "set", DOMAIN, "1")
    new.cli("mailbox", "grant", CAROL, "INBOX", ALICE, "lr")
    later = dump(new)
    again = recover(new, old.data_dir)
    assert (again["changes"], again["not_recovered"], dump(new)) == ([], [], later), again
