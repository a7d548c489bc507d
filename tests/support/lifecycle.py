# SPDX-License-Identifier: Apache-2.0
"""Checks of suspending and renaming users that both engines must pass. Commands go to the server `one`, and clients connect to
`other`, which is the same server on SQLite."""

import contextlib
import json
import poplib
import smtplib
import time

import pytest
import websocket

from support.account import Account
from support.imap import Plain
from support.jmap import Jmap
from support.managesieve import ManageSieve

PASSWORD = "correct-horse-battery"
MESSAGE = b"Subject: tea\r\n\r\nEarl Grey\r\n"
SETTINGS = {
    "auth": {"argon2_memory_kib": 64, "argon2_passes": 1, "failures_before_delay": 10000, "failures": 10000},
    "vault": {"days": 7},
}
LISTENERS = [
    {"protocol": protocol, "address": "127.0.0.1:0", "tls": "starttls" if protocol == "pop3" else "none"}
    for protocol in ("lmtp", "imap", "pop3", "submission", "managesieve", "jmap", "admin")
]


def wait_until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.1)


def ask(server, *words, stdin=b""):
    return json.loads(server.cli("--json", *words, stdin=stdin).stdout)


def imap_of(server, user):
    return Plain(server.address("imap", "none"), user, PASSWORD)


def jmap_of(server, user, token=None):
    jmap = Jmap(server.address("jmap", "none"), user, PASSWORD)
    if token:
        jmap.headers = {"Authorization": f"Bearer {token}"}
    return jmap


def jmap_status(server, user, token=None):
    with jmap_of(server, user, token) as jmap:
        return jmap.http("GET", "/.well-known/jmap")[0].status


def deliver(server, address):
    """Returns the reply code."""
    try:
        Account(server, address, PASSWORD).deliver(MESSAGE)
    except smtplib.SMTPRecipientsRefused as refusal:
        return refusal.recipients[address][0]
    except smtplib.SMTPDataError as refusal:
        return refusal.smtp_code
    return 250


def open_sessions(stack, server, user, token):
    """Returns the sockets of one idle session of each kind."""
    imap = stack.enter_context(imap_of(server, user))
    imap.command(b"SELECT INBOX")
    imap.wire.sendall(b"t IDLE\r\n")
    assert imap.stream.readline().startswith(b"+")
    pop3 = stack.enter_context(contextlib.closing(poplib.POP3(*server.address("pop3"), timeout=60)))
    pop3.user(user)
    pop3.pass_(PASSWORD)
    smtp = smtplib.SMTP(*server.address("submission", "none"), local_hostname="client.example", timeout=60)
    stack.callback(smtp.close)
    smtp.login(user, PASSWORD)
    sieve = stack.enter_context(ManageSieve(server.address("managesieve", "none")))
    assert sieve.authenticate(user, PASSWORD).startswith(b"OK")
    jmap = stack.enter_context(jmap_of(server, user, token))
    session = jmap.session()
    url = session["capabilities"]["urn:ietf:params:jmap:websocket"]["url"]
    upgraded = websocket.create_connection(url, timeout=60, subprotocols=["jmap"], header=jmap.headers)
    stack.callback(upgraded.shutdown)
    path = "/" + session["eventSourceUrl"].split("/", 3)[3].format(types="*", closeafter="no", ping=0)
    jmap.connection.request("GET", path, headers=jmap.headers)
    events = stack.enter_context(jmap.connection.sock.dup())
    assert jmap.connection.getresponse().status == 200
    return [imap.wire, pop3.sock, smtp.sock, sieve.socket, upgraded.sock, events]


def assert_logins_are_refused(server, user, token):
    assert jmap_status(server, user) == jmap_status(server, user, token) == 401
    with pytest.raises(poplib.error_proto, match="AUTH"):
        Account(server, user, PASSWORD).count()
    with ManageSieve(server.address("managesieve", "none")) as sieve:
        assert sieve.authenticate(user, PASSWORD).startswith(b"NO")
    with smtplib.SMTP(*server.address("submission", "none"), local_hostname="client.example", timeout=60) as smtp:
        with pytest.raises(smtplib.SMTPAuthenticationError):
            smtp.login(user, PASSWORD)
    with pytest.raises(AssertionError, match="AUTHENTICATIONFAILED"):
        imap_of(server, user)


def check_suspension(one, other):
    user, colleague = "leaver@example.org", "colleague@example.org"
    one.user_add(user, PASSWORD)
    one.user_add(colleague, PASSWORD)
    token = ask(one, "token", "create", "leaver", "--user", user)["token"]
    with contextlib.ExitStack() as stack:
        unaffected = stack.enter_context(imap_of(other, colleague))
        sockets = open_sessions(stack, other, user, token)
        one.cli("user", "suspend", "Leaver@example.org")
        for wire in sockets:
            wire.settimeout(120)
            with contextlib.suppress(ConnectionResetError):
                while wire.recv(4096):
                    pass
        unaffected.command(b"NOOP")
    assert_logins_are_refused(other, user, token)
    assert ask(other, "user", "show", user)["suspended"] is True
    assert deliver(other, user) == 250
    one.cli("user", "resume", user)
    wait_until(lambda: jmap_status(other, user, token) == 200)
    with imap_of(other, user) as imap:
        assert b"MESSAGES 1" in imap.command(b"STATUS INBOX (MESSAGES)")


def furnish(server, user, friend):
    """Adds USER with data of every kind, and FRIEND, who shares in both directions. Returns USER's token."""
    name = user.split("@")[0]
    for one in user, friend:
        server.user_add(one, PASSWORD)
    Account(server, user, PASSWORD).deliver(MESSAGE, MESSAGE, MESSAGE)
    with imap_of(server, friend) as imap:
        imap.command(b"CREATE Team")
        imap.command(b"SETACL Team %s lrs" % user.encode())
        imap.command(b"SUBSCRIBE " + shared(user, "Work"))
    with imap_of(server, user) as imap:
        for command in (
            b"CREATE Work (USE (\\Archive))",
            b"SUBSCRIBE Work",
            b"SETACL Work %s lr" % friend.encode(),
            b'SETMETADATA "" (/private/comment "mine")',
            b'SETMETADATA %s (/private/comment "theirs")' % shared(friend, "Team"),
            b"SELECT INBOX",
            b"COPY 2 Work",
            b"STORE 1 +FLAGS (\\Deleted)",
            b"EXPUNGE",
        ):
            imap.command(command)
    server.alias_add(f"{name}-alias@example.org", user)
    server.alias_add(f"{name}-group@example.org", user, "group")
    server.alias_add(user, friend, "forward")
    server.alias_add(user, user, "forward")
    server.cli("quota", "set", user, "--messages", "500")
    server.cli("vacation", "set", user, "--from", "2099-01-01", stdin=b"Away\n")
    server.cli("sieve", "put", user, "main", "--activate", stdin=b"keep;\n")
    server.cli("user", "set", user, "--display-name", "Zoë Miller")
    return ask(server, "token", "create", name, "--user", user)["token"]


def shared(owner, name):
    return f'"Other Users.{owner.replace(".", "_")}.{name}"'.encode()


def snapshot(server, user, friend, token):
    """Returns all that a rename must keep, with the user's name replaced."""
    seen = [Account(server, user, PASSWORD).uidl()]
    with imap_of(server, user) as imap:
        for command in (
            b'LIST "" * RETURN (SUBSCRIBED SPECIAL-USE STATUS (MESSAGES UIDNEXT UIDVALIDITY MAILBOXID))',
            b"GETACL Work",
            b"MYRIGHTS " + shared(friend, "Team"),
            b'GETMETADATA "" /private/comment',
            b"GETMETADATA %s /private/comment" % shared(friend, "Team"),
        ):
            seen.append(imap.command(command).decode())
        imap.command(b"EXAMINE INBOX")
        seen.append(imap.command(b"FETCH 1:* (UID EMAILID RFC822.SIZE)").decode())
    with imap_of(server, friend) as imap:
        seen.append(imap.command(b'LSUB "" *').decode())
        seen.append(imap.command(b"STATUS %s (MESSAGES)" % shared(user, "Work")).decode())
    with jmap_of(server, user, token) as jmap:
        seen += [jmap.session()["username"], jmap.call("Email/query")["ids"], jmap.call("Identity/get")["list"]]
    for words in ("quota show", "vacation show", "sieve list", "deleted list", "user show"):
        seen.append(ask(server, *words.split(), user))
        assert seen[-1], words
    del seen[-1]["last_login"]
    mappings = [one for one in ask(server, "alias", "list") if user in (one["address"], one["target"])]
    seen.append(sorted(json.dumps(one).replace(user, "USER") for one in mappings))
    text = json.dumps(seen, indent=1).replace(user, "USER").replace(user.replace(".", "_"), "USER")
    return text.replace("\\r\\n", "\n").splitlines()


def check_rename(one, other):
    old, new, friend = "miller@example.org", "smith@example.org", "friend@example.org"
    token = furnish(one, old, friend)
    before = snapshot(other, old, friend, token)
    assert deliver(other, new) == 550
    with imap_of(other, old) as imap:
        one.cli("user", "rename", old, new, "--no-alias", timeout=300)
        assert imap.stream.read().startswith(b"* BYE")
    wait_until(lambda: jmap_status(other, new) == 200 and jmap_status(other, old) == 401)
    assert snapshot(other, new, friend, token) == before
    assert deliver(other, old) == 550

    # A new user of the old name has none of it, and takes none of it along when removed.
    other.user_add(old, PASSWORD)
    assert deliver(other, old) == 250
    with imap_of(other, old) as imap:
        imap.command(b"CREATE Work")
        assert b"MESSAGES 0" in imap.command(b"STATUS Work (MESSAGES)")
        assert b"MESSAGES 1" in imap.command(b"STATUS INBOX (MESSAGES)")
        assert b"Team" not in imap.command(b'LIST "" *')
    assert ask(other, "sieve", "list", old) == ask(other, "deleted", "list", old) == []
    other.user_remove(old)
    assert snapshot(other, new, friend, token) == before
    assert deliver(other, "miller-alias@example.org") == 250
    assert Account(other, new, PASSWORD).count() == 3
