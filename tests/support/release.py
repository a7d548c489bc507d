# SPDX-License-Identifier: Apache-2.0
"""Checks of a copy that is released without its source, and of `mirror recover`, for both engines."""

import contextlib
import json
import smtplib

import pytest

from support.account import Account
from support.jmap import Jmap, Refused
from support.process import until
from support.store_migration import ALICE, BOB, DOMAIN, PASSWORD, imap, letter, migrate, store

CAROL = f"carol@{DOMAIN}"


def release(target):
    """Releases TARGET as an operator does whose old machine was replaced by an empty one."""
    with contextlib.ExitStack() as stack:
        assert migrate(store(stack), target, "--accept-incomplete")["complete"]


def recover(target, directory, *options):
    return json.loads(target.cli("--json", "mirror", "recover", directory, *options, timeout=600).stdout)


def jmap(server, user=ALICE):
    return Jmap(server.address("jmap", "none"), user, PASSWORD)


def account(server, user=ALICE):
    return Account(server, user, PASSWORD)


def queued(server, *filters):
    return json.loads(server.cli("--json", "queue", "list", *filters).stdout)


def send(server, *subjects):
    with smtplib.SMTP(*server.address("smtp"), local_hostname="client.example.org", timeout=60) as client:
        for subject in subjects:
            client.sendmail(ALICE, ["far@example.net"], letter(subject))


def status(client, name=b"INBOX"):
    """Returns UIDVALIDITY, UIDNEXT and HIGHESTMODSEQ."""
    client.command(b"STATUS %s (UIDVALIDITY UIDNEXT HIGHESTMODSEQ)" % name)
    words = next(line.words[3] for line in client.lines if line.words[1] == b"STATUS")
    values = dict(zip(words[::2], map(int, words[1::2]), strict=True))
    return values[b"UIDVALIDITY"], values[b"UIDNEXT"], values[b"HIGHESTMODSEQ"]


def subjects(server, name, user=ALICE):
    with imap(server, user) as client:
        client.select(name, b"EXAMINE")
        client.command(b"UID FETCH 1:* (ENVELOPE)")
        return sorted(items[b"ENVELOPE"][1].decode() for _, items in client.fetched)


def delete(client, name, subject):
    client.select(name)
    (uid,) = client.search(b"UID SEARCH SUBJECT " + subject)
    client.command(b"UID STORE %d +FLAGS (\\Deleted)" % uid)
    client.command(b"EXPUNGE")


def start_site(source):
    source.start()
    source.domain_add(DOMAIN)
    source.user_add(ALICE, PASSWORD)
    source.user_add(BOB, PASSWORD)
    account(source).deliver(letter("one"), letter("two"), letter("three"))


def check_clients_after_release(source, target):
    """Releases TARGET after SOURCE has made changes that it lacks. SOURCE has the users of `start_site`. Leaves TARGET running."""
    with imap(source) as client:
        client.select(b"INBOX")
        copied = list(client.search(b"UID SEARCH ALL"))
    uidls = account(source).uidl()
    migrate(source, target)
    account(source).deliver(*(letter(f"lost{number}") for number in range(70)))
    with imap(source) as client:
        client.select(b"INBOX")
        lost = set(client.search(b"UID SEARCH ALL")) - set(copied)
        client.command(b"UID STORE %d +FLAGS (\\Flagged)" % copied[0])
        client.command(b"NOOP")
        validity, uid_next, modseq = status(client)
        names = [b"Box%d-%d" % (uid_next, number) for number in range(10)]
        for name in names:
            client.command(b"CREATE " + name)
        last_validity = status(client, names[-1])[0]
    with jmap(source) as client:
        state = client.call("Email/get", ids=[])["state"]
    source.stop()

    release(target)
    target.start()
    assert account(target).uidl() == uidls
    with imap(target) as client:
        client.command(b"ENABLE QRESYNC")
        client.select(b"INBOX", parameters=b" (QRESYNC (%d %d 1:%d))" % (validity, modseq, max(lost)))
        ranges = [line.words[3] for line in client.lines if line.words[1] == b"VANISHED"]
        spans = [[int(uid) for uid in one.split(b":")] for text in ranges for one in text.split(b",")]  # one has millions of UIDs
        assert all(any(span[0] <= uid <= span[-1] for span in spans) for uid in lost)
        assert [int(items[b"UID"]) for _, items in client.fetched] == copied
        assert b"\\Flagged" not in client.fetched[0][1][b"FLAGS"]
        client.command(b"UID FETCH 1:* (FLAGS) (CHANGEDSINCE %d)" % modseq)
        assert len(client.fetched) == len(copied)
        now = status(client)
        assert now[0] == validity
        assert now[2] > modseq
        client.command(b"UID FETCH 1:* (FLAGS) (CHANGEDSINCE %d)" % now[2])
        assert client.fetched == []
        assert client.append(b"INBOX", letter("after")) >= uid_next
        client.command(b"CREATE " + names[-1])
        assert status(client, names[-1])[0] > last_validity
    with jmap(target) as client:
        with pytest.raises(Refused, match="cannotCalculateChanges"):
            client.call("Email/changes", sinceState=state)
        state = client.call("Email/get", ids=[])["state"]
        account(target).deliver(letter("later"))
        assert len(client.call("Email/changes", sinceState=state)["created"]) == 1


def check_recovery(source, target):
    """Kills SOURCE, a SQLite store from `start_site`, and recovers its mail into TARGET. Leaves TARGET running."""
    with imap(source) as client:
        client.command(b"CREATE Work")
        client.command(b"CREATE Plans")
    migrate(source, target)
    source.user_add(CAROL, PASSWORD)
    source.deliver(letter("shared"), ALICE, BOB, CAROL)
    source.cli("user", "rename", BOB, f"robert@{DOMAIN}")
    with imap(source) as client:
        client.command(b"RENAME Work Job")
        client.command(b"CREATE Fresh")
        client.append(b"Job", letter("job"))
        client.append(b"Plans", letter("plan"))
        client.append(b"Fresh", letter("fresh"))
        client.command(b'APPEND INBOX (\\Seen apple) "01-Feb-2020 10:00:00 +0000" {%d+}\r\n%s' % (len(letter("old")), letter("old")))
        client.select(b"INBOX")
        client.command(b"UID MOVE 1:2 Fresh")
    uidls = account(source).uidl()
    source.kill9()

    release(target)
    target.start()
    with imap(target) as client:
        delete(client, b"INBOX", b"one")
        client.command(b"UID MOVE 3 Work")
        client.command(b"RENAME Plans Ideas")
    target.cli("user", "rename", BOB, f"bobby@{DOMAIN}")
    dry = recover(target, source.data_dir, "--dry-run")
    assert subjects(target, b"INBOX") == ["two"]
    result = recover(target, source.data_dir)
    assert (result["messages"], result["users"], result["problems"]) == (7, [CAROL], [])
    assert (dry["mailboxes"], dry["users"]) == (result["mailboxes"], result["users"])
    assert {name: subjects(target, name) for name in (b"INBOX", b"Work", b"Ideas", b"Fresh")} == {
        b"INBOX": ["old", "shared", "two"],
        b"Work": ["job", "three"],
        b"Ideas": ["plan"],
        b"Fresh": ["fresh"],
    }
    assert subjects(target, b"INBOX", CAROL) == subjects(target, b"INBOX", f"bobby@{DOMAIN}") == ["shared"]
    assert set(uidls[1:]) < set(account(target).uidl())
    with imap(target) as client:
        client.select(b"INBOX")
        (uid,) = client.search(b"UID SEARCH SUBJECT old SEEN KEYWORD apple ON 1-Feb-2020")
        assert uid > 1_000_000
        delete(client, b"INBOX", b"shared")
        client.command(b"DELETE Fresh")
    assert recover(target, source.data_dir, "--dry-run")["messages"] == 0
    assert recover(target, source.data_dir)["messages"] == 0
    assert subjects(target, b"INBOX") == ["old", "two"]


def check_queue_recovery(source, target, sink):
    """Mail that was queued only in SOURCE, a SQLite store, is recovered on hold and sent once."""
    sink.start("-r", "RCPT")
    start_site(source)
    migrate(source, target)
    send(source, "waiting")
    until(lambda: len(queued(source, "--state", "deferred")) == 1)
    wanted = [one["id"] for one in queued(source)]
    source.kill9()
    sink.start()
    release(target)
    target.start()
    assert recover(target, source.data_dir)["queued"] == wanted
    assert [one["id"] for one in queued(target, "--state", "held")] == wanted
    target.cli("queue", "release", "--all")
    until(lambda: queued(target) == [])
    assert recover(target, source.data_dir)["queued"] == []
    assert [message.parsed["Subject"] for message in sink.messages()] == ["waiting"]
