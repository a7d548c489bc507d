# SPDX-License-Identifier: Apache-2.0
"""The accounts and mail that record.py stores with a released binary. The tests rely on these names and passwords."""

import random

from stores import has_imap, is_encrypted, is_shared_with_james
from support.account import Account
from support.imap import Client
from support.jmap import Jmap

ALICE, BOB, CAROL = "alice@example.org", "bob@example.org", "carol@example.org"
PASSWORD = "correct-horse-battery"
REPLACED_PASSWORD = "replaced-before-the-upgrade"
SEARCH_WORD = "marmalade"


def message(name, body=b"Plain text.\r\n", fields=b""):
    return (b"From: Sender <sender@example.net>\r\nTo: alice@example.org\r\nDate: Mon, 2 Mar 2020 10:00:00 +0100\r\n"
            b"Message-ID: <%s@example.net>\r\nSubject: %s\r\n%s\r\n%s" % (name.encode(), name.encode(), fields, body))  # fmt: skip


def large_message(line_count):
    """Returns lines of 512 bytes that the store cannot compress in its 64 KiB frames, but xz can compress across them."""
    choose = random.Random(1).choices
    lines = [bytes(choose(range(14, 256), k=500)) for _ in range(128)]
    body = b"".join(b"%09d %s\r\n" % (number, lines[number % 128]) for number in range(line_count))
    return message("large", body, b"MIME-Version: 1.0\r\nContent-Type: application/octet-stream\r\nContent-Transfer-Encoding: 8bit\r\n")


MULTIPART = message(
    "multipart",
    "--b\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: 8bit\r\n\r\nGrüße, marmalade\r\n.\r\n..\r\n"
    "--b\r\nContent-Type: application/pdf; name=a.pdf\r\nContent-Transfer-Encoding: base64\r\n\r\nJVBERi0xLjQK\r\n--b--\r\n".encode(),
    b"MIME-Version: 1.0\r\nContent-Type: multipart/mixed; boundary=b\r\n")
# Delivered to Carol last and never read. In profile deferred these messages have no UIDs yet.
UNREAD = [message("unread-1"), message("unread-2")]


def connect_jmap(server, user):
    return Jmap(server.address("jmap", "none"), user, PASSWORD)


def add_accounts(server):
    """Creates users, mappings, a quota and tokens. Returns the tokens."""
    server.domain_add("example.org")
    server.domain_add("example.com")
    server.user_add(ALICE, REPLACED_PASSWORD)
    server.user_passwd(ALICE, PASSWORD)
    for user in (BOB, CAROL, "removed@example.org"):
        server.user_add(user, PASSWORD)
    server.user_remove("removed@example.org")
    server.alias_add("postmaster@example.com", ALICE)
    server.alias_add("team@example.org", ALICE, "group")
    server.alias_add("team@example.org", BOB, "group")
    server.cli("quota", "set", ALICE, "--messages", 1000, "--bytes", "100M")
    server.cli("vacation", "set", BOB, "--subject", "On leave", stdin=b"Back on Monday.\n")
    options = {"admin": ["--scope", "read"], "revoked": ["--scope", "read"], "alice": ["--user", ALICE]}
    tokens = {name: server.cli("token", "create", name, "--days", 0, *words).stdout.decode().strip() for name, words in options.items()}
    server.cli("token", "revoke", "revoked")
    return tokens


def deliver_mail(server):
    alice = Account(server, ALICE, PASSWORD)
    names = ["pop3-deleted", "jmap-copied", "jmap-moved", "jmap-destroyed", "imap-copied", "imap-moved", "imap-expunged", "keywords"]
    alice.deliver(*map(message, names))
    large = large_message(140 if is_encrypted(server) else 2560)  # two frames or 1.3 MB; xz cannot compress what is encrypted
    alice.deliver(large, MULTIPART, message("reply", b"More marmalade.\r\n", b"References: <multipart@example.net>\r\n"))
    # One body that two users share.
    Account(server, "team@example.org", PASSWORD).deliver(message("team", b"".join(b"Line %d\r\n" % n for n in range(2000))))
    Account(server, BOB, PASSWORD).deliver(message("for-bob"))


def change_by_pop3_and_jmap(server):
    with Account(server, ALICE, PASSWORD).pop3() as pop3:
        pop3.dele(1)
    separator = server.config.get("mailboxes", {}).get("separator", ".")
    for name in ("Archive", "Projects", f"Projects{separator}Übung", "Shared", "Empty", "Deleted mailbox"):
        server.cli("mailbox", "create", ALICE, name)
    server.cli("mailbox", "delete", ALICE, "Deleted mailbox", "--yes")
    with connect_jmap(server, ALICE) as jmap:
        boxes = {one["name"]: one["id"] for one in jmap.call("Mailbox/get", ids=None)["list"]}
        emails = jmap.call("Email/get", ids=jmap.call("Email/query")["ids"], properties=["subject"])["list"]
        ids = {one["subject"]: one["id"] for one in emails}
        update = {
            ids["jmap-copied"]: {f"mailboxIds/{boxes['Archive']}": True, f"mailboxIds/{boxes['Shared']}": True},
            ids["jmap-moved"]: {"mailboxIds": {boxes["Übung"]: True}},
            ids["keywords"]: {"keywords": {"$seen": True, "$flagged": True, "$forwarded": True, "work": True}},
        }
        result = jmap.call("Email/set", update=update, destroy=[ids["jmap-destroyed"]])
        assert set(result["updated"]) == set(update) and result["destroyed"] == [ids["jmap-destroyed"]], result


def change_by_imap(server):
    with Client(server.address("imap"), ALICE, PASSWORD) as imap:
        imap.command(b"CREATE Outgoing (USE (\\Sent))")
        imap.command(b"CREATE Before")
        imap.command(b"SUBSCRIBE Archive")
        imap.command(b'SETMETADATA Archive (/private/comment "old mail" /shared/comment "for all")')
        appended = message("appended")
        imap.command(b'APPEND Outgoing (\\Seen \\Draft $Label1) "05-Jun-1999 12:30:00 +0200" {%d+}\r\n%s' % (len(appended), appended))
        imap.select(b"INBOX")
        uid = {name: imap.search(b"UID SEARCH SUBJECT " + name.encode())[0]
               for name in ("imap-copied", "imap-moved", "imap-expunged", "keywords", "reply")}  # fmt: skip
        imap.command(b"UID COPY %d Archive" % uid["imap-copied"])
        imap.command(b"UID COPY %d Before" % uid["imap-copied"])
        # The copies of one message now have different flags.
        imap.command(b"UID STORE %d +FLAGS (\\Answered OnlyInInbox)" % uid["imap-copied"])
        imap.command(b"UID MOVE %d Shared" % uid["imap-moved"])
        imap.command(b"UID STORE %d +FLAGS (\\Deleted)" % uid["imap-expunged"])
        imap.command(b"EXPUNGE")
        imap.command(b"UID STORE %d +FLAGS (Later)" % uid["keywords"])
        imap.command(b"UID STORE %d -FLAGS (work)" % uid["keywords"])
        imap.command(b"UID STORE %d +FLAGS (\\Deleted)" % uid["reply"])
        imap.command(b"RENAME Before After")
        # The highest UID of this mailbox is expunged and must not be assigned again.
        last = imap.append(b"INBOX", message("last"), b"\\Deleted")
        imap.command(b"UID EXPUNGE %d" % last)


def share_mailboxes(server):
    server.cli("mailbox", "grant", ALICE, "Shared", BOB, "lrswite")
    server.cli("mailbox", "grant", ALICE, "Archive", "anyone", "lr")
    server.cli("mailbox", "grant", ALICE, "Projects", BOB, "lr")
    server.cli("mailbox", "revoke", ALICE, "Projects", BOB)
    if has_imap(server):
        with Client(server.address("imap"), BOB, PASSWORD) as imap:
            imap.command(b'LIST "" "*Shared"')
            imap.append(b'"%s"' % imap.lines[0].words[4], message("from-bob"), b"\\Flagged")


def populate(server):
    """Fills the store of a running server. Returns the tokens."""
    tokens = add_accounts(server)
    deliver_mail(server)
    # On SQLite the restart checkpoints the WAL, so that the later changes are in the WAL only.
    server.restart()
    change_by_pop3_and_jmap(server)
    if has_imap(server):
        change_by_imap(server)
    if not is_shared_with_james(server):
        share_mailboxes(server)
    return tokens
