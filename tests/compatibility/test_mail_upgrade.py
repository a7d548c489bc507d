# SPDX-License-Identifier: Apache-2.0
"""`schema upgrade` keeps the mail of folders that had no special use, and the owners of private metadata.

src/upgrade/mail_contract_test.c has the details of these steps."""

import contextlib
import json
import types

import pytest
import stores
from scenario import ALICE, BOB, PASSWORD
from support.damage import database
from support.imap import Plain
from support.posthouse import BINARY
from support.releases import release_binary
from support.retention import backdate

FOLDERS = {"Deleted Items": "\\Trash", "Deleted Items.2019": "\\Trash", "Junk E-mail": "\\Junk", "Sent Items": "\\Sent"}


def imap_of(server, user):
    return Plain(server.address("imap"), user, PASSWORD)


def folders_with_mail(server):
    return {one["name"] for one in json.loads(server.cli("--json", "mailbox", "list", ALICE).stdout) if one["messages"] > 0}


def expire(server):
    backdate(types.SimpleNamespace(server=server), 100)
    server.cli("retention", "apply", "--restart", "--yes")
    return folders_with_mail(server)


@pytest.mark.long
@pytest.mark.parametrize("level", [3, 4])
def test_a_rule_for_a_special_use_deletes_only_what_it_did_before(level, tmp_path):
    settings = {"compatibility_level": level, "mailboxes": {"separator": "."}}
    with contextlib.closing(stores.Site(settings, release_binary("0.4.0"))) as server:
        server.start().domain_add("example.org")
        server.user_add(ALICE, PASSWORD)
        with imap_of(server, ALICE) as imap:
            for name in FOLDERS:
                imap.command(b'CREATE "%s"' % name.encode())
                imap.command(b'APPEND "%s" "01-Jan-2020 00:00:00 +0000" {18+}\r\nSubject: x\r\n\r\nxx\r\n' % name.encode())
        for use in set(FOLDERS.values()):
            server.cli("retention", "set", "all", "30", "--mailbox", use, "--yes")
        server.stop()

        server.binary = BINARY
        said = server.cli("schema", "upgrade").stdout.decode()
        assert (f'{ALICE}: "Deleted Items" stays an ordinary folder' in said) == (level == 3)
        server.start()
        assert folders_with_mail(server) == set(FOLDERS)
        kept = set(FOLDERS) if level == 3 else set()
        assert expire(server) == kept

        server.cli("backup", tmp_path / "backup")
        server.user_remove(ALICE)
        server.cli("restore", tmp_path / "backup", "--user", ALICE)
        assert expire(server) == kept


def test_private_metadata_follows_a_rename_although_another_value_is_damaged(tmp_path):
    renamed = "robert@example.org"
    inbox = b'"Other Users.alice@example_org.INBOX"'
    settings = {"store": {"encryption_key_file": str(tmp_path / "key")}, "mailboxes": {"separator": "."}}
    with contextlib.closing(stores.Site(settings)) as server:
        server.cli("key", "generate", tmp_path / "key")
        server.start().domain_add("example.org")
        for user in (ALICE, BOB):
            server.user_add(user, PASSWORD)
        server.deliver(b"Subject: x\r\n\r\nx\r\n", ALICE)
        server.cli("mailbox", "grant", ALICE, "INBOX", BOB, "lr")
        with imap_of(server, BOB) as imap:
            imap.command(b'SETMETADATA %s (/private/comment "my note")' % inbox)
        server.stop()
        with database(server) as connection:
            assert connection.execute("DELETE FROM annotation WHERE key LIKE '/in/%'").rowcount == 1
            connection.execute("INSERT INTO annotation (mailboxId, key, value) VALUES (zeroblob(16), '/shared/comment', 'damaged')")
            connection.execute("INSERT INTO settings (name, value) VALUES ('upgrade', '3 bound')")

        server.cli("schema", "upgrade")
        server.start()
        server.cli("user", "rename", BOB, renamed, "--no-alias")
        with imap_of(server, renamed) as imap:
            assert b"my note" in imap.command(b"GETMETADATA %s /private/comment" % inbox)
