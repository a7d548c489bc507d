# SPDX-License-Identifier: Apache-2.0
"""A mirror in the middle of a pass, with a full disk, and with a primary that is damaged, went back, or was replaced."""

import contextlib
import itertools
import poplib
import random
import shutil
import socket
import sqlite3

import pytest

from support.account import Account
from support.mirror import Machine, Relay, pair, queue_one, relaying
from support.posthouse import BINARY
from support.problems import assert_cleared, assert_reported
from support.process import until
from support.releases import THIRD, release_binary
from support.small_disk import SmallDisk
from support.store_migration import ALICE, BOB, DOMAIN, PASSWORD, imap, letter

ALICIA = f"alicia@{DOMAIN}"
SECOND_PASSWORD = "password-of-the-second-alice"
TABLE, SNAPSHOT, CONTENT = 1, 3, 7


@pytest.fixture
def stack():
    with contextlib.ExitStack() as one:
        yield one


def database(machine):
    return contextlib.closing(sqlite3.connect(machine.data_dir / "posthouse.db"))


def machines(stack, binary=BINARY):
    """Returns a primary with two users, its mirror, the relay between them, and alice's app password."""
    primary, mirror = (stack.enter_context(contextlib.closing(Machine(binary=binary))) for _ in range(2))
    primary.write_config()
    relay = stack.enter_context(contextlib.closing(Relay(primary, mirror)))
    mirror.token_path.write_bytes(primary.start().cli("token", "create", "standby", "--scope", "mirror").stdout)
    primary.domain_add(DOMAIN)
    for user in (ALICE, BOB):
        primary.user_add(user, PASSWORD)
    with imap(primary, BOB) as client:  # each takes a UIDVALIDITY, so that of alice's INBOX is ahead of the clock
        for number in range(10):
            client.command(b"CREATE Spare%d" % number)
            client.command(b"DELETE Spare%d" % number)
    Account(primary, ALICE, PASSWORD).deliver(letter("first1"), letter("first2"))
    with imap(primary) as client:
        client.command(b"CREATE Work")
        client.append(b"Work", letter("first3"))
    with imap(primary, BOB) as client:
        client.command(b"CREATE Team")
        client.append(b"Team", letter("team"))
    primary.cli("mailbox", "grant", BOB, "Team", ALICE, "lrs")
    app_password = primary.cli("app-password", "create", ALICE, "phone").stdout.decode().strip()
    mirror.run("mirror")
    mirror.catch_up()
    mirror.stop()
    return primary, mirror, relay, app_password


def add_second_alice(primary):
    primary.user_add(ALICE, SECOND_PASSWORD)
    Account(primary, ALICE, SECOND_PASSWORD).deliver(letter("second"))


def rename(primary):
    primary.cli("user", "rename", ALICE, ALICIA)


def rename_and_add(primary):
    primary.cli("user", "rename", ALICE, ALICIA, "--no-alias")
    add_second_alice(primary)


def remove_and_add(primary):
    primary.user_remove(ALICE)
    add_second_alice(primary)


def move_and_recreate(primary):
    with imap(primary) as client:
        client.select(b"Work")
        client.command(b"MOVE 1 INBOX")
        client.command(b"CLOSE")
        client.command(b"DELETE Work")
        client.command(b"CREATE Work")
        client.select(b"INBOX")
        client.command(b"MOVE 1 Work")


def states_of_a_pass(mirror, relay, directory, at_request=lambda kind: None):
    """Returns a copy of the mirror's data directory for each state in which a request finds it. A cut link would leave it so."""
    states = {}

    def keep_state(kind):
        with database(mirror) as db:
            tables = ("user", "mailboxPathV3", "appPassword", "annotation", "aclv2", "rrt", "messageIdTable")
            key = repr([db.execute(f"SELECT * FROM {table}").fetchall() for table in tables])
            if key not in states:
                states[key] = directory / str(len(states))
                shutil.copytree(mirror.data_dir, states[key], ignore=shutil.ignore_patterns("*.sock", "posthouse.db*", "reserve"))
                with contextlib.closing(sqlite3.connect(states[key] / "posthouse.db")) as copy:
                    db.backup(copy)
        at_request(kind)

    relay.before = keep_state
    mirror.run("mirror")
    until(lambda: mirror.events("mirror-pass"))
    mirror.catch_up()
    mirror.stop()
    relay.before = lambda kind: False
    return list(states.values())


def promoted(stack, state, is_old=False):
    """Returns a server of this version on STATE, and the warnings of its promotion."""
    server = stack.enter_context(contextlib.closing(Machine()))
    shutil.copytree(state, server.data_dir, dirs_exist_ok=True)
    if is_old:
        server.cli("schema", "upgrade")
    closed = stack.enter_context(socket.socket())
    closed.bind(("127.0.0.1", 0))
    server.point_at(closed.getsockname()[1])
    warnings = server.json("mirror", "promote")["warnings"]
    return server.start(), warnings


def mail_of(server, user, password):
    """Returns the sorted subjects in all mailboxes that the login can read, or None if it fails."""
    try:
        Account(server, user, password).count()
    except poplib.error_proto:
        return None
    subjects = []
    with imap(server, user, password) as client:
        client.command(b'LIST "" "*"')
        for name in [line.words[4] for line in client.lines if line.words[1] == b"LIST" and b"\\Noselect" not in line.words[2]]:
            assert b"Moved-" not in name
            client.select(b'"%s"' % name, b"EXAMINE")
            client.command(b"UID FETCH 1:* (BODY.PEEK[])")
            subjects += [items[b"BODY[]"].split(b"Subject: ")[1].split()[0].decode() for _, items in client.fetched]
    return sorted(subjects)


FIRST_MAIL = ["first1", "first2", "first3", "team"]


def is_user(server, address):
    return any(item["user"] == address for item in server.json("user", "list"))


def assert_one_account_each(server, app_password, may_be_removed=False):
    found = [mail_of(server, user, password) for user in (ALICE, ALICIA) for password in (PASSWORD, app_password)]
    allowed = [[FIRST_MAIL, FIRST_MAIL, None, None], [None, None, FIRST_MAIL, FIRST_MAIL]]
    if not is_user(server, ALICE):
        allowed.append([FIRST_MAIL] * 4)  # the old address logs in as an alias
    assert found in allowed or (may_be_removed and found == [None] * 4)
    assert mail_of(server, ALICE, SECOND_PASSWORD) in (None, [], ["second"])
    server.cli("check")


@pytest.mark.parametrize("change", [rename, rename_and_add, remove_and_add, move_and_recreate])
def test_a_promotion_at_any_request_gives_each_person_one_account(stack, tmp_path, change):
    primary, mirror, relay, app_password = machines(stack)
    change(primary)
    states = states_of_a_pass(mirror, relay, tmp_path)
    assert len(states) >= 2
    for state in states:
        server, warnings = promoted(stack, state)
        assert warnings == []
        assert_one_account_each(server, app_password, change is remove_and_add)
        server.stop()


@pytest.mark.parametrize(
    ("change", "kind", "number"), [(rename_and_add, TABLE, 2), (remove_and_add, TABLE, 1), (remove_and_add, SNAPSHOT, 1)]
)
def test_the_primary_gives_a_name_to_another_person_during_a_pass(stack, tmp_path, change, kind, number):
    primary, mirror, relay, app_password = machines(stack)
    primary.cli("app-password", "create", BOB, "tablet")
    primary.cli("mailbox", "grant", ALICE, "INBOX", BOB, "l")
    requests = itertools.count(1)

    def change_once(requested):
        if requested == kind and next(requests) == number:
            change(primary)

    for state in states_of_a_pass(mirror, relay, tmp_path, change_once):
        server, _ = promoted(stack, state)
        assert_one_account_each(server, app_password, change is remove_and_add)
        last = mail_of(server, ALICE, SECOND_PASSWORD)
        server.stop()
    assert last == ["second"]


def test_a_deleted_mailbox_follows_its_renamed_owner_until_its_mail_is_copied(stack, tmp_path):
    primary, mirror, relay, _ = machines(stack)
    with imap(primary) as client:
        client.select(b"Work")
        client.command(b"MOVE 1 INBOX")
        client.command(b"CLOSE")
        client.command(b"DELETE Work")
    rename(primary)
    Account(primary, ALICIA, PASSWORD).deliver(letter("later"))
    for state in states_of_a_pass(mirror, relay, tmp_path):
        server, _ = promoted(stack, state)
        owners = {item["user"] for item in server.json("user", "list")} - {BOB}
        assert sum(len(server.json("message", "list", user, "--mailbox", box["name"]))
                   for user in owners for box in server.json("mailbox", "list", user)) >= 3
        server.stop()


def test_a_share_with_the_next_holder_of_a_name_does_not_arrive_with_the_mail(stack, tmp_path):
    primary, mirror, relay, _ = machines(stack)
    with imap(primary, BOB) as client:
        client.command(b"CREATE Private")
        client.append(b"Private", letter("private"))
    primary.cli("mailbox", "grant", BOB, "Private", "anyone", "p")  # so that the mirror asks for the whole mailbox
    requests = itertools.count(1)

    def change_once(kind):
        if kind == SNAPSHOT and next(requests) == 1:
            remove_and_add(primary)
            primary.cli("mailbox", "grant", BOB, "Private", ALICE, "lr")

    for state in [*states_of_a_pass(mirror, relay, tmp_path, change_once), mirror.data_dir]:
        server, _ = promoted(stack, state)
        assert mail_of(server, ALICE, PASSWORD) in (None, FIRST_MAIL)
        last = mail_of(server, ALICE, SECOND_PASSWORD)
        server.stop()
    assert last == ["private", "second"]


def test_a_primary_that_keeps_removing_users_is_copied(stack):
    primary, mirror, relay, _ = machines(stack)
    leavers = (f"leaver{number}@{DOMAIN}" for number in itertools.count())
    requests = itertools.count()

    def remove_one(kind):
        if kind == TABLE and next(requests) % 8 == 0 and not mirror.events("mirror-pass"):
            primary.user_add(user := next(leavers), PASSWORD)
            primary.user_remove(user)

    rename(primary)
    relay.before = remove_one
    mirror.run("mirror")
    until(lambda: mirror.events("mirror-pass") or "error" in mirror.status())
    assert mirror.events("mirror-pass"), mirror.status()
    mirror.stop()


@pytest.mark.long
@pytest.mark.parametrize("change", [rename, rename_and_add, remove_and_add, move_and_recreate])
def test_a_copy_that_a_release_left_half_written_is_settled(stack, tmp_path, change):
    primary, mirror, relay, app_password = machines(stack, release_binary(THIRD))
    change(primary)
    for state in states_of_a_pass(mirror, relay, tmp_path):
        server, warnings = promoted(stack, state, is_old=True)
        found = [mail_of(server, user, password) for user in (ALICE, ALICIA) for password in (PASSWORD, app_password)]
        assert not any("second" in mail for mail in found if mail is not None), warnings
        assert mail_of(server, ALICE, SECOND_PASSWORD) in (None, [], ["second"])
        if change is rename:
            assert (found[0] is not None and is_user(server, ALICE)) != (found[2] is not None), warnings
        if change is rename_and_add:
            with database(server) as db:
                assert db.execute("SELECT count(*) FROM messageIdTable").fetchone()[0] in (len(FIRST_MAIL), len(FIRST_MAIL) + 1)
        if change is move_and_recreate:
            assert set(found[0]) == set(FIRST_MAIL)
        server.cli("check")
        server.stop()


def test_a_revocation_arrives_while_no_mail_can_be_copied(stack):
    primary, mirror, relay, app_password = machines(stack)
    Account(primary, ALICE, PASSWORD).deliver(letter("never"))
    primary.cli("app-password", "revoke", ALICE, "phone")
    primary.cli("mailbox", "revoke", BOB, "Team", ALICE)
    relay.before = lambda kind: kind == CONTENT
    mirror.run("mirror")
    until(lambda: mirror.events("mirror-failed"))
    mirror.stop()
    server, _ = promoted(stack, mirror.data_dir)
    assert mail_of(server, ALICE, app_password) is None
    assert mail_of(server, ALICE, PASSWORD) == ["first1", "first2", "first3"]


def messages(server):
    return server.json("message", "list", ALICE)


def expire_journal(primary):
    """Does what a stopped primary's first commit does a week after the last request of a mirror."""
    with database(primary) as db, db:
        for kind, name in db.execute("SELECT type, name FROM sqlite_master WHERE name GLOB 'changeJournal*'").fetchall():
            db.execute(f'DROP {kind} IF EXISTS "{name}"')


def swap_data(primary, other):
    primary.stop()
    primary.data_dir.rename(other.with_name("swap"))
    other.rename(primary.data_dir)
    other.with_name("swap").rename(other)
    (primary.directory / "posthouse.yaml.store-id").unlink()  # with it, the server would refuse a store that it did not use last


@pytest.mark.parametrize("has_noticed", [True, False])
def test_a_primary_that_went_back_is_not_followed_after_its_journal_has_expired(stack, has_noticed):
    primary, mirror, _, _ = machines(stack)
    other = primary.directory / "snapshot"
    primary.stop()
    shutil.copytree(primary.data_dir, other, ignore=shutil.ignore_patterns("reserve"))
    Account(primary.start(), ALICE, PASSWORD).deliver(letter("newer"))
    mirror.run("mirror")
    mirror.catch_up()
    mirror.stop()
    wanted = messages(mirror)
    swap_data(primary, other)
    if has_noticed:
        primary.start()
        mirror.run("mirror")
        until(lambda: mirror.events("mirror-stopped"))
        mirror.stop()
        primary.stop()
    expire_journal(primary)
    Account(primary.start(), ALICE, PASSWORD).deliver(letter("other"), letter("another"))
    mirror.run("mirror")
    until(lambda: mirror.events("mirror-stopped") or mirror.events("mirror-pass"))
    mirror.stop()
    assert messages(mirror) == wanted
    status = mirror.status()
    assert "went back" in status["error"] and "promote this copy" in status["stopped"] and status["health"] == "unhealthy"
    swap_data(primary, other)
    primary.start()
    mirror.run("mirror")
    until(lambda: mirror.events("mirror-pass"))
    assert "stopped" not in mirror.status()


@pytest.mark.parametrize("table", ["user", "messageIdTable"])
def test_a_damaged_database_is_not_followed(stack, table):
    primary, mirror, _, _ = machines(stack)
    wanted = (mirror.json("user", "list", DOMAIN), messages(mirror))
    primary.stop()
    expire_journal(primary)
    with database(primary) as db:
        [(page,)] = db.execute("SELECT rootpage FROM sqlite_master WHERE name = ?", (table,))
        [(size,)] = db.execute("PRAGMA page_size")
    with open(primary.data_dir / "posthouse.db", "r+b") as file:
        file.seek((page - 1) * size + 3)  # the number of cells
        file.write(bytes(2))
    primary.start()
    mirror.run("mirror")
    until(lambda: mirror.events("mirror-failed") or mirror.events("mirror-pass"))
    assert (mirror.json("user", "list", DOMAIN), messages(mirror)) == wanted
    assert "database is damaged" in mirror.status()["error"]
    assert "database is damaged" in primary.status()["cause"] and primary.health()["status"] == "degraded"


@pytest.mark.problem("MIRROR")
def test_a_full_mirror_applies_removals_and_uses_their_space(stack):
    primary, mirror = pair(stack, mirror_settings={"store": {"segment_bytes": 1 << 20}})
    mirror.prefix = stack.enter_context(contextlib.closing(SmallDisk(mirror.data_dir, 16 << 20))).prefix
    primary.domain_add(DOMAIN)
    primary.user_add(ALICE, PASSWORD)
    noise = random.Random(1)
    for _ in range(20):
        body = noise.randbytes(700_000).replace(b"\r", b"r").replace(b"\n", b"n").replace(b"\0", b"0")
        lines = b"".join(body[at : at + 900] + b"\r\n" for at in range(0, len(body), 900))
        Account(primary, ALICE, PASSWORD).deliver(letter("large") + lines)
    mirror.run("mirror")
    until(lambda: mirror.events("mirror-failed"))
    assert_reported(mirror, "mirror")
    copied = messages(mirror)
    assert 0 < len(copied) < 20
    kept = [one for one in messages(primary) if one not in copied][:5]
    for message in messages(primary):
        if message not in kept:
            primary.cli("message", "delete", ALICE, message["id"])
    primary.cli("deleted", "purge", ALICE, "--yes", "--days", "0")
    mirror.catch_up()
    assert messages(mirror) == kept
    assert_cleared(mirror, "mirror")
    mirror.stop()


def test_the_old_primary_does_not_start_while_its_successor_answers(stack):
    refusing = stack.enter_context(socket.socket())
    refusing.bind(("127.0.0.1", 0))
    settings = relaying(f"127.0.0.1:{refusing.getsockname()[1]}")
    primary, mirror = pair(stack, settings, settings)
    primary.domain_add(DOMAIN)
    primary.user_add(ALICE, PASSWORD)
    queue_one(primary)
    primary.cli("queue", "hold", "--all")
    queue_one(primary)
    mirror.run("mirror")
    mirror.catch_up()
    primary.stop()
    mirror.cli("mirror", "promote")
    mirror.await_exit()
    mirror.start()
    assert "was promoted from this store" in primary.refusal("serve")
    assert [one["hold"] for one in mirror.json("queue", "list")] == ["administrator", "recovery"]
    mirror.cli("queue", "release", "--state", "recovery")
    assert [one["hold"] for one in mirror.json("queue", "list", "--state", "held")] == ["administrator"]
    mirror.stop()
    primary.start()
    mirror.start()


def test_a_silent_peer_does_not_prevent_a_start(stack):
    server = stack.enter_context(contextlib.closing(Machine()))
    silent = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
    server.token_path.write_text("token\n")
    server.point_at(silent.getsockname()[1])
    server.start()
    silent.settimeout(0)
    silent.accept()[0].close()


@pytest.mark.long
@pytest.mark.unencrypted
@pytest.mark.parametrize("released", ["source", "copy"])
def test_a_peer_of_another_format_is_named_and_nothing_is_copied(stack, released):
    primary, mirror = (stack.enter_context(contextlib.closing(Machine())) for _ in range(2))
    (primary if released == "source" else mirror).binary = release_binary("0.4.0")
    primary.write_config()
    stack.enter_context(contextlib.closing(Relay(primary, mirror)))
    mirror.token_path.write_bytes(primary.start().cli("token", "create", "standby", "--scope", "mirror").stdout)
    primary.domain_add(DOMAIN)
    mirror.run("mirror")
    until(lambda: mirror.events("mirror-failed"))
    assert f"on the machine of the {released}, and run `posthouse schema upgrade`" in mirror.status()["error"]
    assert mirror.cli("domain", "list").stdout == b""
