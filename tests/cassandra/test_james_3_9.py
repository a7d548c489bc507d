# SPDX-License-Identifier: Apache-2.0
"""Posthouse on the tables and rows of James 3.9: scripts, quotas, the settings that change what is stored, and `store migrate`."""

import contextlib
import imaplib
import json
import os
import smtplib

import pytest
from james_3_9 import OLD_LIMIT_TABLES, PASSWORD, TABLES, James
from one_node import DOMAIN, on_cassandra

from support.account import Account
from support.posthouse import Server
from support.process import until
from support.store_migration import migrate, refusal, store

pytestmark = pytest.mark.extended
FILING = 'require "fileinto";\r\nfileinto "Work";\r\n'
DISCARDING = "discard;\r\n"
NO_WARNINGS = {"quota": {"warnings": []}}
KEPT_TABLES = {"settings", "schemaversion", "domains", "secret"}


def letter(number):
    return f"From: b@example.net\r\nSubject: {number}\r\n\r\nText.\r\n".encode()


@pytest.fixture(scope="module")
def keyspace(node, shared_session):
    james = James(shared_session, f"james_3_9_{os.getpid()}")
    try:
        james.install()
        with contextlib.closing(Server(on_cassandra(node, james.keyspace, profile="lwt", shared_with_james=True))) as server:
            server.cli("schema", "upgrade", timeout=600)
        yield james
    finally:
        shared_session.execute(f"DROP KEYSPACE IF EXISTS {james.keyspace}", timeout=300)


@pytest.fixture
def james(keyspace):
    keyspace.increment = 0
    return keyspace


@pytest.fixture
def stack():
    with contextlib.ExitStack() as opened:
        yield opened


@pytest.fixture
def beside(node, james, stack):
    """Makes a server that is not started."""

    def make(**keys):
        settings = on_cassandra(node, james.keyspace, profile="lwt", shared_with_james=True, **keys)
        return stack.enter_context(contextlib.closing(Server(settings | NO_WARNINGS | {"pop3": {"james_uidls": True}})))

    return make


def accepted(account, count):
    """Delivers until a message is refused, at most COUNT times. Returns how many were accepted."""
    for number in range(count):
        try:
            account.deliver(letter(number))
        except (smtplib.SMTPRecipientsRefused, smtplib.SMTPDataError):
            return number
    return count


def messages_in(server, user, folder):
    shown = json.loads(server.cli("--json", "mailbox", "list", user).stdout)
    return next(mailbox["messages"] for mailbox in shown if mailbox["name"] == folder)


def login(server, user):
    client = imaplib.IMAP4(*server.address("imap"))
    client.login(user, PASSWORD)
    assert client.select("INBOX")[0] == "OK"
    return client


def findings(server):
    """What `doctor` says about James."""
    return [one["what"] for one in json.loads(server.cli("--json", "doctor", check=False, timeout=600).stdout) if one["check"] == "james"]


def test_scripts_run_and_count_against_the_sieve_quota(james, beside):
    user = james.new_user()
    james.add_mailbox(user, "Work")
    james.put_script(user, "main", FILING)
    james.set_limit(user, len(FILING) + len(DISCARDING), component="SIEVE", kind="size")
    server = beside().start()
    Account(server, user, PASSWORD).deliver(letter(1))
    assert (messages_in(server, user, "Work"), messages_in(server, user, "INBOX")) == (1, 0)

    server.cli("sieve", "put", user, "second", stdin=DISCARDING.encode())
    assert [row.script_name for row in james.run("SELECT script_name FROM .sieve WHERE user_name = %s", user)] == ["main", "second"]
    until(lambda: james.usage(user) == {("SIEVE", "size"): len(FILING) + len(DISCARDING)})
    refused = server.cli("sieve", "put", user, "third", stdin=b"keep;", check=False)
    assert refused.returncode != 0 and b"Sieve quota" in refused.stderr


@contextlib.contextmanager
def without_table(james, name):
    """Posthouse then stores what belongs there as records, as earlier releases always did."""
    james.run(f"DROP TABLE .{name}")
    try:
        yield
    finally:
        james.run("CREATE TABLE ." + next(table.split(" ", 1)[1] for table in TABLES if table.split()[1] == name))


def upgrade(james, server):
    """Runs the steps of `schema upgrade`, as after an interruption, and returns what they report."""
    james.run("INSERT INTO .settings (name, value) VALUES ('upgrade', '4 bound')")
    return server.cli("schema", "upgrade", timeout=600).stdout.decode()


def test_the_upgrade_moves_scripts_and_overwrites_none(james, beside):
    alone, newer, older = james.new_user(), james.new_user(), james.new_user()
    server = beside()
    james.put_script(newer, "main", "keep;")
    with without_table(james, "sieve_active"):
        for user in (alone, newer, older):
            server.cli("sieve", "put", user, "main", "--activate", stdin=DISCARDING.encode())
        server.cli("sieve", "put", alone, "spare", stdin=b"keep;")
    james.run("INSERT INTO .sieve_active (user_name, script_name) VALUES (%s, 'main')", newer)
    james.put_script(older, "main", "keep;")

    assert f"""{older}: the Sieve script "main" is now "main-posthouse" in James's table; James's newer""" in upgrade(james, server)
    assert "Sieve script " not in upgrade(james, server)
    server.start()
    for user, scripts, active in (
        (alone, {"main": DISCARDING, "spare": "keep;"}, "main"),
        (newer, {"main": "keep;", "main-posthouse": DISCARDING}, "main-posthouse"),
        (older, {"main": "keep;", "main-posthouse": DISCARDING}, "main"),
    ):
        rows = james.run("SELECT * FROM .sieve WHERE user_name = %s", user)
        assert {row.script_name: row.script_content for row in rows} == scripts
        assert [row.script_name for row in rows if row.is_active] == [active]
        assert james.usage(user) == {("SIEVE", "size"): len("keep;") + len(DISCARDING)}
        Account(server, user, PASSWORD).deliver(letter(1))
        assert messages_in(server, user, "INBOX") == (0 if scripts[active] == DISCARDING else 1)


def test_the_upgrade_moves_vacation_replies_unless_james_has_a_newer_one(james, beside):
    moved, replaced, answered = james.new_user(), james.new_user(), james.new_user()
    server = beside()
    with without_table(james, "vacation"):
        for user in (moved, replaced):
            server.cli("vacation", "set", user, "--subject", "Ours", stdin=b"Away")
        with beside().start() as earlier:
            with smtplib.SMTP(*earlier.address("smtp")) as smtp:
                smtp.sendmail(answered, moved, f"From: {answered}\r\nTo: {moved}\r\nSubject: Hello\r\n\r\nText.\r\n")
            until(lambda: messages_in(earlier, answered, "INBOX") == 1)
    james.run("INSERT INTO .vacation (account_id, is_enabled, subject) VALUES (%s, true, 'Theirs')", replaced)

    assert f"{moved}: moved the vacation reply" in upgrade(james, server)
    assert moved not in upgrade(james, server)
    for user, subject in (moved, "Ours"), (replaced, "Theirs"):
        assert james.run("SELECT subject FROM .vacation WHERE account_id = %s", user)[0].subject == subject
        [shown] = json.loads(server.cli("--json", "vacation", "show", user).stdout)
        assert (shown["away"], shown["subject"]) == (True, subject)
    assert [row.recipientid for row in james.run("SELECT * FROM .vacation_notification_registry WHERE accountId = %s", moved)] == [answered]


def test_limits_apply_and_usage_is_counted_in_the_spelling_of_james(james, beside):
    user = james.new_user()
    james.set_limit(f"#private&{user}", 1)
    server = beside().start()
    account = Account(server, user, PASSWORD)
    assert accepted(account, 3) == 1
    until(lambda: james.usage(f"#private&{user}") == {("MAILBOX", "count"): 1, ("MAILBOX", "size"): len(account.fetch()[0])})
    server.cli("quota", "set", user, "--messages", "2")
    assert james.limits(user) == {("MAILBOX", "count"): 2}
    assert accepted(account, 3) == 1


def test_the_upgrade_moves_limits_unless_james_has_a_newer_one(james, beside):
    users = alone, newer, older = james.new_user(), james.new_user(), james.new_user()
    james.set_limit(f"#private&{newer}", 2)
    for user in users:
        james.set_limit(f"#private&{user}", 1, component="mailbox")
    james.set_limit(f"#private&{older}", 2)
    server = beside()
    assert f"{alone}: moved the message limit" in upgrade(james, server)
    assert [james.limits(user) for user in users] == [{("MAILBOX", "count"): limit} for limit in (1, 1, 2)]
    server.start()
    assert [accepted(Account(server, user, PASSWORD), 3) for user in users] == [1, 1, 2]


def test_old_limits_apply_only_in_compatibility_mode(james, beside):
    old, new = james.new_user(), james.new_user()
    try:
        for table, columns in OLD_LIMIT_TABLES.items():
            james.run(f"CREATE TABLE .{table} ({columns})")
        james.run("UPDATE .maxQuota SET maxMessageCount = 1 WHERE quotaRoot = %s", f"#private&{old}")
        james.set_limit(f"#private&{new}", 2)
        with beside(james_quota_compatibility=True).start() as server:
            assert [accepted(Account(server, user, PASSWORD), 3) for user in (old, new)] == [1, 3]
            listed = server.cli("quota", "list").stdout.decode()
            assert old in listed and new not in listed
        with beside().start() as server:
            assert [accepted(Account(server, user, PASSWORD), 1) for user in (old, new)] == [1, 0]
            server.cli("quota", "set", old, "--messages", "7")
        assert james.run("SELECT maxMessageCount FROM .maxQuota WHERE quotaRoot = %s", f"#private&{old}")[0][0] == 7
    finally:
        for table in OLD_LIMIT_TABLES:
            james.run(f"DROP TABLE IF EXISTS .{table}")


def test_no_message_of_james_is_replaced_with_an_increment(james, beside):
    user = james.new_user()
    james.increment = 5
    theirs = [letter(number) for number in range(3)]
    for message in theirs:
        james.append(message)
    with beside().start() as server:
        assert accepted(Account(server, user, PASSWORD), 1) == 0
        assert "uid.modseq.increment" in server.log_text()
        with login(server, user) as client:
            assert client.store("1", "+FLAGS", "\\Seen")[0] == "NO"
        assert any("up to 5 above their counters" in what for what in findings(server))
    assert james.messages() == list(zip((6, 7, 8), theirs, strict=True))

    server = beside(james_uid_increment=5).start()
    assert not any("above their counters" in what for what in findings(server))
    assert accepted(Account(server, user, PASSWORD), 2) == 2
    james.append(letter(9))
    assert [uid for uid, _ in james.messages()] == [6, 7, 8, 9, 10, 11]
    assert Account(server, user, PASSWORD).count() == 6

    first_mail = james.new_user()
    Account(server, first_mail, PASSWORD).deliver(letter(1))
    james.append(letter(2))
    assert [uid for uid, _ in james.messages()] == [6, 7]

    try:
        refused = beside().cli("serve", check=False, timeout=60)
        assert refused.returncode != 0 and b"up to 5 above their counters: set cassandra.james_uid_increment" in refused.stderr
    finally:
        empty(james)


def test_doctor_names_another_folder_delimiter(james, beside):
    user = james.new_user()
    assert not any("delimiter" in what for what in findings(beside()))
    for name in ("Work", "Work/2026", "amazon.com"):
        james.add_mailbox(user, name)
    assert any('separate folders with "/" (james.mailbox.folder.delimiter)' in what for what in findings(beside()))


def empty(james):
    for row in james.run("SELECT table_name, count FROM system_views.local_write_latency WHERE keyspace_name = %s", james.keyspace):
        if row.count > 0 and row.table_name not in KEPT_TABLES:
            james.run(f"TRUNCATE .{row.table_name}")


def test_store_migrate_copies_and_compares(james, beside, stack):
    empty(james)
    user = james.new_user()
    james.add_mailbox(user, "Work")
    for number in range(3):
        james.append(letter(number))
    james.put_script(user, "main", FILING)
    james.put_script(f"removed@{DOMAIN}", "main", FILING)
    james.put_script(f"from-ldap@{DOMAIN}", "main", FILING)
    james.add_mailbox(f"from-ldap@{DOMAIN}", "INBOX")
    james.set_limit(f"#private&{user}", 4)
    james.set_limit(DOMAIN, 10**6, kind="size", scope="domain")
    james.set_limit("GLOBAL", 1000, component="SIEVE", kind="size", scope="global")
    james.run("INSERT INTO .rrt (user, domain, mapping) VALUES ('info', %s, %s)", DOMAIN, f"alias:{user}")
    james.run("INSERT INTO .droplist (owner_scope, owner, denied_entity, denied_entity_type) VALUES ('GLOBAL', '', 'a.example', 'DOMAIN')")
    [listing] = james.run("SELECT JSON * FROM .messageIdTable WHERE mailboxId = %s AND uid = 2", james.mailbox)
    james.run("DELETE FROM .messageIdTable WHERE mailboxId = %s AND uid = 2", james.mailbox)
    source, target = beside(), store(stack, NO_WARNINGS | {"mailboxes": {"separator": "."}})

    incomplete = source.cli("store", "migrate", "--to", target.config_path, check=False, timeout=600)
    assert incomplete.returncode == 65 and b"The migration is not complete" in incomplete.stdout
    assert f"the mailbox INBOX of {user}: imapUidTable has 3 messages, but the target has 2".encode() in incomplete.stderr
    assert b"not copied: the rows in James's table droplist" in incomplete.stderr

    james.run("INSERT INTO .messageIdTable JSON %s DEFAULT UNSET", listing[0])
    result = migrate(source, target)
    assert result["complete"] and sorted(result["tables_not_copied"]) == ["droplist", "quotalimit", "sieve"]
    counts = {"scripts": 2, "quotas": 2, "rules": 1, "messages": 3}
    assert result["compared"] == {kind: {"source": count, "target": count} for kind, count in counts.items()}
    assert accepted(Account(target.start(), user, PASSWORD), 3) == 1
    assert (messages_in(target, user, "INBOX"), messages_in(target, user, "Work")) == (3, 1)


def test_store_migrate_does_not_complete_with_what_works_only_in_james(james, beside, stack, tmp_path):
    empty(james)
    james.increment = 1000
    emptied = james.new_user()
    james.append(letter(1))
    for table in ("messageIdTable", "imapUidTable", "messageV3"):
        james.run(f"TRUNCATE .{table}")
    james.new_user("carl")
    james.append(letter(2))
    james.run("INSERT INTO .rrt (user, domain, mapping) VALUES ('sales', %s, %s)", DOMAIN, emptied)
    james.run("UPDATE .user SET authorized_users = {'carl'} WHERE name = %s", emptied)
    source, target = beside(), store(stack, NO_WARNINGS | {"mailboxes": {"separator": "."}})
    problems = ["the user carl: a name without a domain", f"the mapping sales@{DOMAIN} -> {emptied}: it has no effect",
                "the mailbox INBOX of carl: its UIDs are above its counter"]  # fmt: skip
    for _ in range(2):
        said = refusal(source, target)
        assert all(problem in said for problem in problems) and "not copied: the delegations" in said, said

    james.run("TRUNCATE .rrt")
    source = beside(james_uid_increment=1000)
    source.cli("export", "carl", tmp_path / "carl")
    result = migrate(source, target, "--accept-incomplete")
    assert result["complete"] and [problem["where"] for problem in result["problems"]] == ["the user carl"]
    target.user_add(f"carl@{DOMAIN}", PASSWORD)
    target.cli("import", f"carl@{DOMAIN}", tmp_path / "carl")
    with login(target.start(), f"carl@{DOMAIN}") as client:
        assert client.uid("SEARCH", "ALL")[1] == [b"1001"]
    with login(target, emptied) as client:
        assert int(client.response("UIDNEXT")[1][0]) > 1001
