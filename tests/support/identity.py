# SPDX-License-Identifier: Apache-2.0
"""An account whose mail is deleted, and comes back in several ways, for both engines."""

import json

from support.release import subjects
from support.store_migration import ALICE, DOMAIN, PASSWORD, imap, letter

VAULT = {"vault": {"days": 30}}
SUBJECTS = ["a", "b", "c", "d"]


def ask(server, *words):
    return json.loads(server.cli("--json", *words, timeout=300).stdout)


def append(server, folder, *names, user=ALICE):
    with imap(server, user) as client:
        for name in names:
            client.append(folder, letter(name))


def run(server, *commands):
    with imap(server) as client:
        for command in commands:
            client.command(command)


def expunge(server, numbers, folder=b"INBOX"):
    run(server, b"SELECT " + folder, b"STORE %s +FLAGS (\\Deleted)" % numbers, b"EXPUNGE")


def vault(server):
    return sorted(one["subject"] for one in ask(server, "deleted", "list", ALICE))


def start(server):
    server.start()
    server.domain_add(DOMAIN)
    server.user_add(ALICE, PASSWORD)
    append(server, b"INBOX", *SUBJECTS)
    return server


def check_ways_back(server, directory, ways, is_held=False):
    """Deletes three messages, and brings them back in each of WAYS, one after the other."""
    server.cli("backup", directory / "backup", timeout=300)
    for kind in {"maildir", "mbox"} & set(ways):
        server.cli("export", ALICE, directory / kind, "--format", kind)
    if is_held:
        server.cli("hold", "add", ALICE, "--reason", "case 1")
    expunge(server, b"1:3")
    ids = [one["id"] for one in ask(server, "deleted", "list", ALICE)]
    commands = {
        "backup": ("restore", directory / "backup", "--user", ALICE),
        "since": ("deleted", "restore", ALICE, "--since", "1h"),
        "ids": ("deleted", "restore", ALICE, *ids),
        "maildir": ("import", ALICE, directory / "maildir"),
        "mbox": ("import", ALICE, directory / "mbox/INBOX"),
    }
    for number, way in enumerate(ways):
        answer = ask(server, *commands[way])
        assert subjects(server, b"INBOX") == SUBJECTS, way
        if number > 0 and way in ("since", "ids"):
            assert answer["restored"] == 0 and "brought back" in answer["warning"]
    assert vault(server) == (SUBJECTS[:3] if is_held else [])
