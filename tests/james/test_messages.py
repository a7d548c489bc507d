# SPDX-License-Identifier: Apache-2.0
"""Message bytes, UIDs, flags and folders are the same through James and through Posthouse."""

import imaplib

import pytest
from support.james import connect_imap

BODIES = [b"short\r\n", b"".join(b"line %07d of a body in several blob parts\r\n" % number for number in range(6000))]
MESSAGES = [b"From: ann@example.net\r\nSubject: number %d\r\n\r\n" % number + body for number, body in enumerate(BODIES)]


@pytest.fixture(params=["james writes", "posthouse writes"])
def sides(request, user):
    """The accounts of the writer and of the reader."""
    accounts = user.on_james, user.on_posthouse
    return accounts if request.param == "james writes" else accounts[::-1]


def login(account):
    client = connect_imap(account.server)
    client.login(account.user, account.password)
    return client


def contents(account, folder):
    with login(account) as client:
        assert client.select(folder, readonly=True)[0] == "OK"
        found = {"validity": client.response("UIDVALIDITY")[1]}
        for uid in client.uid("SEARCH", "ALL")[1][0].split():
            flags = set(imaplib.ParseFlags(client.uid("FETCH", uid, "(FLAGS)")[1][0])) - {b"\\Recent"}
            found[int(uid)] = flags, client.uid("FETCH", uid, "(BODY.PEEK[])")[1][0][1]
        return found


def test_delivered_mail_is_the_same_on_both(sides):
    writer, reader = sides
    writer.deliver(*MESSAGES)
    found = contents(reader, "INBOX")
    assert found == contents(writer, "INBOX")
    assert [found[uid][1].endswith(message) for uid, message in enumerate(MESSAGES, 1)] == [True, True]


def test_a_folder_with_flags_is_the_same_on_both(sides):
    writer, reader = sides
    with login(writer) as client:
        assert client.create("Work.2026")[0] == "OK"
        assert client.append("Work.2026", r"(\Seen $Label1)", None, MESSAGES[0])[0] == "OK"
        assert client.append("Work.2026", r"(\Flagged)", None, MESSAGES[1])[0] == "OK"
    found = contents(reader, "Work.2026")
    assert found == contents(writer, "Work.2026")
    assert (found[1], found[2]) == (({b"\\Seen", b"$Label1"}, MESSAGES[0]), ({b"\\Flagged"}, MESSAGES[1]))
