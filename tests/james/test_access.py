# SPDX-License-Identifier: Apache-2.0
"""Passwords and ACLs that one server stores apply on the other."""

import pytest
from shared_keyspace import PASSWORD, new_name, new_user

from support.imap import Client, Refused

MESSAGE = b"Subject: plans\r\n\r\ntext\r\n"


def login(server, name, password=PASSWORD):
    client = Client(server.address("imap"))
    try:
        client.command(b"LOGIN %s %s" % (name.encode(), password.encode()))
    except Refused:
        client.close()
        raise
    return client


def test_a_password_set_by_james_works_on_posthouse(posthouse, user):
    login(posthouse, user.name).close()
    with pytest.raises(Refused):
        login(posthouse, user.name, "another-password")


def test_a_password_set_by_posthouse_works_on_james(james, posthouse):
    name = new_name()
    posthouse.user_add(name, PASSWORD)
    login(james, name).close()
    posthouse.user_passwd(name, "another-password")
    login(james, name, "another-password").close()
    with pytest.raises(Refused):
        login(james, name)


@pytest.mark.parametrize("creator", ["james", "posthouse"])
def test_rights_granted_through_james_apply_on_both(james, posthouse, user, creator):
    reader = new_user(james, posthouse)
    with login(james if creator == "james" else posthouse, user.name) as owner:
        owner.command(b"CREATE Plans")
        owner.append(b"Plans", MESSAGE)
    with login(james, user.name) as owner:
        owner.command(b"SETACL Plans %s lr" % reader.name.encode())
    for server in james, posthouse:
        with login(server, user.name) as owner:
            owner.command(b"GETACL Plans")
            entries = owner.lines[0].words[3:]
            assert set(dict(zip(entries[::2], entries[1::2], strict=True))[reader.name.encode()]) == set(b"lr")
    with login(posthouse, reader.name) as client:  # James 3.8 shows other users' mailboxes only over JMAP
        client.command(b'LIST "" "*"')
        (name,) = [b'"%s"' % line.words[4] for line in client.lines if line.words[4].endswith(b"Plans")]
        client.select(name, b"EXAMINE")
        client.command(b"FETCH 1 (BODY.PEEK[])")
        assert client.fetched[0][1][b"BODY[]"] == MESSAGE
        with pytest.raises(Refused):
            client.append(name, MESSAGE)


def test_a_lockdown_removes_the_rights_that_james_gives(james, posthouse, user):
    reader = new_user(james, posthouse)
    with login(james, user.name) as owner:
        owner.command(b"SETACL INBOX %s lr" % reader.name.encode())
    posthouse.cli("user", "lockdown", user.name)
    posthouse.end_lockdown(user.name, "another-password")
    for server in james, posthouse:
        with login(server, user.name, "another-password") as owner:
            owner.command(b"GETACL INBOX")
            assert reader.name.encode() not in owner.lines[0].words


def test_posthouse_refuses_to_change_rights(james, posthouse, user):
    reader = new_user(james, posthouse)
    with login(posthouse, user.name) as owner, pytest.raises(Refused, match="James"):
        owner.command(b"SETACL INBOX %s lr" % reader.name.encode())
