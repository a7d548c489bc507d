# SPDX-License-Identifier: Apache-2.0
"""Mailbox names in all their spellings, special uses by name, and what starts subscribed."""

import base64
import random
import re
import unicodedata

import pytest

from support.imap import Client, Refused

PASSWORD = "correct-horse-battery"
ANN, BO, CY = "ann@example.org", "bo@example.org", "cy@example.org"


@pytest.fixture
def site(make_server):
    def make():
        server = make_server(settings={"mailboxes": {"separator": "/"}})
        for user in (ANN, BO, CY):
            server.user_add(user, PASSWORD)
        return server

    return make


class Session(Client):
    def __init__(self, server, user=ANN, enabled=b""):
        super().__init__(server.address("imap"), user, PASSWORD)
        self.enabled = enabled
        if enabled:
            self.command(b"ENABLE " + enabled)

    def coded(self, name):
        def shift(run):
            return "&" + base64.b64encode(run[0].encode("utf-16-be")).decode().rstrip("=").replace("/", ",") + "-"

        return (name if self.enabled else re.sub(r"[^ -~]+", shift, name.replace("&", "&-"))).encode()

    def ask(self, text, *names):
        """Returns the words of each untagged response, without the star."""
        self.command(text % tuple(b'"%s"' % self.coded(name) for name in names))
        return [line.words[1:] for line in self.lines]

    def attributes(self, command=b"LIST"):
        ignored = {b"\\HasChildren", b"\\HasNoChildren"}
        return {words[3].decode(): set(words[1]) - ignored for words in self.ask(command + b' "" *') if words[0] == command}


def generated_name(rng, number):
    """Returns a new name as the server stores it, and a function that spells it at random."""
    levels = [f"{number}{'é' if at == 0 else ''}" + "".join(rng.choices("aZ &éüÅệ한йガ", k=4)) + "x" for at in range(rng.randint(1, 2))]
    has_inbox = rng.random() < 0.5

    def spell(form=None):
        parts = ["".join(unicodedata.normalize(form or rng.choice(["NFC", "NFD"]), c) for c in level) for level in levels]
        return "/".join([rng.choice(["INBOX", "inbox", "InBox"])] * has_inbox + parts)

    return "/".join(["INBOX"] * has_inbox + levels), spell


@pytest.mark.parametrize("enabled", [b"", b"UTF8=ACCEPT", b"IMAP4rev2"])
def test_every_command_takes_every_spelling_and_answers_in_it(site, enabled):
    server = site()
    rng = random.Random(enabled)
    with Session(server, enabled=enabled) as client, Session(server, enabled=enabled) as watcher, Session(server, BO, enabled) as guest:

        def assert_old_name(lines, stored, given):
            if enabled == b"IMAP4rev2" and given != stored:
                assert [words[3:] for words in lines if words[0] == b"LIST"] == [[stored.encode(), [b"OLDNAME", [given.encode()]]]]
            else:
                assert "OLDNAME" not in str(lines)

        def new_spelling(stored, spell):
            """A client that gets no OLDNAME must write a new name as it is stored."""
            return spell() if enabled == b"IMAP4rev2" else stored

        for number in range(0, 24, 2):
            stored, spell = generated_name(rng, number)
            scope = rng.choice([b"mailboxes", b"subtree"])
            watcher.ask(b"NOTIFY SET (" + scope + b" %s (MessageNew MessageExpunge))", spell())
            for command in (b"CREATE %s", b"APPEND %s {3+}\r\na\r\n", b"EXAMINE %s", b"SELECT %s"):
                given = new_spelling(stored, spell) if command == b"CREATE %s" else spell()
                assert_old_name(client.ask(command, given), stored, given)
            while watcher.read_response().words[1:3] != [b"STATUS", watcher.coded(stored)]:
                pass
            watcher.ask(b"NOTIFY NONE")
            with pytest.raises(Refused, match="ALREADYEXISTS"):
                client.ask(b"CREATE %s", spell())
            for command in (b"COPY 1 %s", b"MOVE 1 %s", b"SUBSCRIBE %s", b"SETACL %s bo lra", b'SETMETADATA %s (/shared/comment "c")'):
                client.ask(command, spell())
            client.ask(b"UNSELECT")
            for session, prefix in ((client, ""), (guest, f"Other Users/{ANN}/")):
                for command, reply in (
                    (b"STATUS %s (MESSAGES)", [b"STATUS", [b"MESSAGES", b"2"]]),
                    (b"GETMETADATA %s /shared/comment", [b"METADATA", [b"/shared/comment", b"c"]]),
                    (b"GETACL %s", [b"ACL", ANN.encode()]),
                    (b"LISTRIGHTS %s bo", [b"LISTRIGHTS", b"bo"]),
                    (b"MYRIGHTS %s", [b"MYRIGHTS"]),
                    (b"GETQUOTAROOT %s", [b"QUOTAROOT"]),
                ):
                    given = prefix + spell()
                    assert session.ask(command, given)[0][: len(reply) + 1] == [reply[0], session.coded(given), *reply[1:]]
            for command in (b"LIST", b"LSUB", b"XLIST"):
                assert [words[3] for words in client.ask(command + b' "" %s', spell())] == [client.coded(stored)]
            client.ask(b"DELETEACL %s bo", spell())
            client.ask(b"UNSUBSCRIBE %s", spell())
            renamed, respell = generated_name(rng, number + 1)
            given = new_spelling(renamed, respell)
            assert_old_name(client.ask(b"RENAME %s %s", spell(), given), renamed, given)
            client.ask(b"DELETE %s", respell())
            assert (list(client.attributes()), client.attributes(b"LSUB")) == (["INBOX"], {})


@pytest.mark.parametrize("enabled", [b"", b"UTF8=ACCEPT"])
def test_a_new_name_that_the_client_would_not_find_again_is_refused(site, enabled):
    server = site()
    with Session(server, enabled=enabled) as client, Session(server, enabled=b"IMAP4rev2") as modern:
        client.ask(b"CREATE inbox/Tea")
        for command in (b"CREATE %s", b"RENAME INBOX/Tea %s"):
            with pytest.raises(Refused, match=r"NO \[CANNOT\] .* form C"):
                client.ask(command, "Cafe\u0301")
        modern.ask(b"CREATE %s", "Cafe\u0301")
        with pytest.raises(Refused, match="ALREADYEXISTS"):
            client.ask(b"CREATE %s", "Cafe\u0301")
        client.ask(b"CREATE %s", "Café/Thé")


def test_a_pattern_that_cannot_be_decoded_matches_nothing(account):
    with Client(account.server.address("imap"), account.user, account.password) as client:
        for arguments in (b'"" "R&*"', b'"R&" "*"', b'"R&" ""', b'"INBOX" "&"', b'"" "\xc3\xa9*"'):
            for command in (b"LIST ", b"LSUB ", b"XLIST "):
                client.command(command + arguments)
                assert client.lines == []
        client.command(b'LIST "" ("R&*" "IN*")')
        assert [line.words[4] for line in client.lines] == [b"INBOX"]


@pytest.mark.parametrize(
    "command", [b'LIST "" * RETURN (STATUS (UIDVALIDITY))', b"NOTIFY SET STATUS (personal (MessageNew MessageExpunge))"]
)
def test_an_unused_inbox_keeps_the_uidvalidity_that_was_listed(site, command):
    with Session(site()) as client:
        (listed,) = [words[2][-1] for words in client.ask(command) if words[0] == b"STATUS"]
        client.ask(b"NOTIFY NONE")
        client.ask(b"CREATE Other")
        assert client.ask(b"STATUS INBOX (UIDVALIDITY)")[0][2][-1] == listed


def test_xlist_and_lsub_show_special_uses(site):
    with Session(site()) as client:
        for command in (b"CREATE Sent", b"CREATE Werbung (USE (\\Junk))", b"SUBSCRIBE Sent", b"SUBSCRIBE Werbung"):
            client.ask(command)
        assert b"XLIST" in client.ask(b"CAPABILITY")[0]
        assert client.attributes(b"LSUB") == {"Sent": {b"\\Sent"}, "Werbung": {b"\\Junk"}}
        assert client.attributes(b"XLIST") == {"INBOX": {b"\\Inbox"}, "Sent": {b"\\Sent"}, "Werbung": {b"\\Junk", b"\\Spam"}}


NAMES = {
    b"\\Archive": ["Archive", "Archives"],
    b"\\Junk": ["Junk", "Spam", "Junk Email", "Junk E-mail"],
    b"\\Sent": ["Sent", "Sent Items", "Sent Mail", "Sent Messages"],
    b"\\Trash": ["Trash", "Deleted Items", "Deleted Messages"],
}


def test_the_first_known_name_has_the_use(site):
    rng = random.Random(4)
    existing = set()
    with Session(site()) as client:
        for _ in range(60):
            name = rng.choice([name for names in NAMES.values() for name in names])
            client.ask(b"DELETE %s" if name in existing else b"CREATE %s", name)
            existing ^= {name}
            expected = {min(existing & set(names), key=names.index): {use} for use, names in NAMES.items() if existing & set(names)}
            assert {name: uses for name, uses in client.attributes().items() if uses} == expected


def test_retention_preview_names_a_second_trash_folder(site):
    server = site()

    def warnings():
        return [line for line in server.cli("retention", "preview").stderr.decode().splitlines() if "does not cover" in line]

    with Session(server) as ann, Session(server, BO) as bo:
        ann.ask(b"CREATE Trash")
        ann.ask(b'CREATE "Deleted Items"')
        bo.ask(b'CREATE "Deleted Items"')
    assert warnings() == []
    server.cli("retention", "set", "all", "30", "--mailbox", "\\Trash", "--yes")
    (warning,) = warnings()
    assert ANN in warning and "Deleted Items" in warning
    server.cli("retention", "set", "all", "60", "--mailbox", "Deleted Items", "--yes")
    assert warnings() == []


def test_what_an_administrator_gives_starts_subscribed(site):
    server = site()
    server.alias_add("team@example.org", CY, "group")
    server.cli("mailbox", "create", ANN, "Plans")
    server.cli("mailbox", "grant", ANN, "Plans", BO, "lr")
    server.cli("mailbox", "grant", ANN, "Plans", "group=team@example.org", "lr")
    shared = f"Other Users/{ANN}/"
    with Session(server) as ann, Session(server, BO) as bo, Session(server, CY) as cy:
        ann.ask(b"CREATE Unasked")
        ann.ask(b"SETACL Unasked bo lr")
        expected = [["Plans"], [shared + "Plans"], [shared + "Plans"]]
        assert [list(one.attributes(b"LSUB")) for one in (ann, bo, cy)] == expected
        bo.ask(b"UNSUBSCRIBE %s", shared + "Plans")
        ann.ask(b"RENAME Plans Ideas")
        assert [list(one.attributes(b"LSUB")) for one in (bo, cy)] == [[], [shared + "Ideas"]]
        bo.ask(b"SUBSCRIBE %s", shared + "Ideas")
        server.cli("mailbox", "revoke", ANN, "Ideas", "group=team@example.org")
        assert [list(one.attributes(b"LSUB")) for one in (bo, cy)] == [[shared + "Ideas"], []]
