# SPDX-License-Identifier: Apache-2.0
"""A message that has come back in one way does not come back in another, and real twins stay two."""

import contextlib
import sqlite3

import pytest

from support.identity import SUBJECTS, VAULT, append, ask, check_ways_back, expunge, run, start, vault
from support.release import recover, release, subjects
from support.store_migration import ALICE, BOB, DOMAIN, PASSWORD, letter, migrate, store


@pytest.fixture
def stack():
    with contextlib.ExitStack() as one:
        yield one


@pytest.fixture
def server(stack):
    return start(store(stack, VAULT))


@pytest.fixture
def restore(server, tmp_path):
    """Call it without arguments to make the backup."""
    return lambda *words: ask(server, *(("restore", tmp_path / "backup", "--user", *words) if words else ("backup", tmp_path / "backup")))


def arrivals(server):
    with contextlib.closing(sqlite3.connect(server.data_dir / "posthouse.db")) as db:
        return db.execute("SELECT user, messageId, origin, digest FROM arrivals ORDER BY user, messageId").fetchall()


def undelete(server):
    answer = ask(server, "deleted", "restore", ALICE, "--since", "1h")
    return answer["restored"], answer.get("present", 0)


@pytest.mark.parametrize("is_held", [False, True], ids=["free", "held"])
@pytest.mark.parametrize("ways", ["backup since ids maildir mbox", "since mbox backup maildir", "maildir ids backup",
                                  "mbox ids since backup"])
def test_deleted_mail_comes_back_once(server, tmp_path, ways, is_held):
    check_ways_back(server, tmp_path, ways.split(), is_held)


@pytest.mark.asan
def test_held_mail_that_was_deleted_twice_comes_back_once(server, restore):
    restore()
    server.cli("hold", "add", ALICE, "--reason", "case 1")
    expunge(server, b"1")
    restore(ALICE)
    expunge(server, b"4")
    ids = [one["id"] for one in ask(server, "deleted", "list", ALICE)]
    answer = ask(server, "deleted", "restore", ALICE, *ids)
    assert (answer["restored"], answer["present"], subjects(server, b"INBOX")) == (1, 1, SUBJECTS)
    expunge(server, b"4")
    restore(ALICE)
    run(server, b"CREATE Work", b"SELECT INBOX", b"MOVE 4 Work")
    for one in ids:
        assert ask(server, "deleted", "restore", ALICE, one)["present"] == 1
    assert (subjects(server, b"INBOX"), subjects(server, b"Work")) == (SUBJECTS[1:], ["a"])


def test_twins_and_copies_do_not_keep_a_message_in_the_vault(server, restore):
    append(server, b"INBOX", "a")
    run(server, b"CREATE Work", b"SELECT INBOX", b"COPY 2 Work")
    restore()
    for is_restored in False, True:
        expunge(server, b"1:2")
        assert undelete(server) == (2, 0)
        assert (subjects(server, b"INBOX"), subjects(server, b"Work")) == (["a", *SUBJECTS], ["b"])
        if not is_restored:
            server.user_remove(ALICE)
            assert restore(ALICE)["total"]["restored"] == 6


def test_a_restored_copy_stands_for_one_deletion(server, restore):
    restore()
    append(server, b"INBOX", "a")
    run(server, b"CREATE Work", b"SELECT INBOX", b"COPY 2 Work")
    expunge(server, b"1:2,5")
    expunge(server, b"1", b"Work")
    assert restore(ALICE)["total"]["restored"] == 2
    assert undelete(server) == (2, 0)
    assert (subjects(server, b"INBOX"), subjects(server, b"Work"), vault(server)) == (["a", *SUBJECTS], ["b"], [])


def test_a_restore_follows_a_renamed_mailbox(server, restore):
    run(server, b"CREATE Work", b"CREATE Empty", b"SELECT INBOX", b"MOVE 1:2 Work")
    restore()
    run(server, b"RENAME Work Job", b"RENAME Empty Void", b"CREATE Work")
    expunge(server, b"1", b"Job")
    assert restore(ALICE)["total"] == {"found": 4, "restored": 1, "present": 2, "moved": 1, "failed": 0}
    assert (subjects(server, b"Job"), subjects(server, b"Work"), vault(server)) == (["a", "b"], [], [])
    assert "Empty" not in server.cli("mailbox", "list", ALICE).stdout.decode()


def test_private_mail_is_not_restored_into_a_shared_mailbox_of_the_same_name(server, restore):
    server.user_add(BOB, PASSWORD)
    run(server, b"CREATE Work", b"SELECT INBOX", b"MOVE 1 Work")
    restore()
    run(server, b"DELETE Work", b"CREATE Work")
    server.cli("mailbox", "grant", ALICE, "Work", BOB, "lr")
    [name] = [one["mailbox"] for one in restore(ALICE)["mailboxes"] if one["restored"]]
    assert (name[:10], subjects(server, name.encode()), subjects(server, b"Work")) == ("Recovered-", ["a"], [])
    assert restore(ALICE)["total"]["restored"] == 0


def test_mail_that_a_client_uploaded_again_is_recognized_by_its_content(server, restore):
    restore()
    expunge(server, b"1:2")
    append(server, b"INBOX", "a", "new")
    assert restore(ALICE, "--dry-run")["total"]["restored"] == 1 and arrivals(server) == []
    assert restore(ALICE)["total"]["restored"] == 1
    assert subjects(server, b"INBOX") == [*SUBJECTS, "new"]
    assert len(arrivals(server)) == 3, "the restored message, and the two that were read"


@pytest.mark.asan
def test_a_recovery_keeps_the_vault_with_its_deletion_times(stack, server):
    target = store(stack, VAULT)
    server.cli("hold", "add", ALICE, "--reason", "case 1")
    migrate(server, target)
    append(server, b"INBOX", "held", "kept")
    expunge(server, b"1,5")
    server.stop()
    with contextlib.closing(sqlite3.connect(server.data_dir / "posthouse.db")) as db, db:
        for table in "imapUidTable", "messageIdTable":
            db.execute(f"UPDATE {table} SET save_date = save_date - 3 * 86400000")
    [before] = ask(server, "deleted", "list", ALICE, "held")
    release(target)
    target.start()
    assert recover(target, server.data_dir)["messages"] == 2
    [after] = ask(target, "deleted", "list", ALICE)
    assert {**after, "id": before["id"]} == before
    assert recover(target, server.data_dir)["messages"] == 0
    assert ask(target, "deleted", "restore", ALICE, after["id"])["restored"] == 1
    assert subjects(target, b"INBOX") == [*SUBJECTS, "held", "kept"]


def test_a_message_that_the_former_primary_has_restored_is_recovered_once(stack, server, restore):
    target = store(stack, VAULT)
    restore()
    expunge(server, b"1")
    migrate(server, target)
    expunge(server, b"1")
    assert restore(ALICE)["total"]["restored"] == 2
    run(server, b"CREATE Work", b"SELECT INBOX", b"MOVE 3:4 Work")
    server.stop()
    release(target)
    target.start()
    assert recover(target, server.data_dir)["messages"] == 1
    assert (subjects(target, b"INBOX"), subjects(target, b"Work"), vault(target)) == (SUBJECTS[1:], ["a"], [])


def test_a_message_that_the_former_primary_has_imported_again_leaves_the_vault(stack, server, tmp_path):
    target = store(stack, VAULT)
    (tmp_path / "mail").mkdir()
    (tmp_path / "mail/b.eml").write_bytes(letter("b"))
    expunge(server, b"1:2")
    migrate(server, target)
    server.cli("import", ALICE, tmp_path / "mail")
    assert vault(server) == ["a"]
    server.stop()
    release(target)
    target.start()
    assert (recover(target, server.data_dir)["messages"], vault(target)) == (1, ["a"])


def test_recovering_one_recipient_leaves_the_copy_of_the_other(stack, server):
    target = store(stack, VAULT)
    migrate(server, target)
    server.user_add(BOB, PASSWORD)
    server.deliver(letter("both"), ALICE, BOB)
    server.stop()
    release(target)
    target.start()
    target.user_add(BOB, "another-person-entirely")
    assert target.cli("mirror", "recover", server.data_dir, check=False).returncode == 65
    carol = f"carol@{DOMAIN}"
    target.user_add(carol, PASSWORD)
    target.cli("mirror", "recover", server.data_dir, "--user", BOB, "--into", carol)
    assert (subjects(target, b"INBOX"), subjects(target, b"INBOX", carol)) == (["a", "b", "both", "c", "d"], ["both"])


def test_arrivals_are_copied_by_each_pass_and_end_with_the_account(stack, server, restore, tmp_path):
    target = store(stack, VAULT)
    server.user_add(BOB, PASSWORD)
    restore()
    restore(ALICE, "--into", BOB)
    migrate(server, target)
    assert len(arrivals(server)) == 4 and arrivals(target) == arrivals(server)
    expunge(server, b"1")
    append(server, b"INBOX", "a")
    migrate(server, target)
    assert restore(ALICE)["total"]["restored"] == 0
    migrate(server, target)
    assert len(arrivals(server)) == 5 and arrivals(target) == arrivals(server)
    server.cli("backup", tmp_path / "bob", "--user", BOB)
    alone = store(stack)
    alone.cli("restore", tmp_path / "bob")
    server.user_remove(BOB)
    migrate(server, target)
    assert len(arrivals(server)) == 1 and arrivals(target) == arrivals(server)
    assert len(arrivals(alone)) == 4 and arrivals(server)[0] not in arrivals(alone)


def test_a_site_restore_recognizes_a_message_that_was_restored_and_moved(server, restore, tmp_path):
    restore()
    expunge(server, b"1")
    restore(ALICE)
    run(server, b"CREATE Work", b"SELECT INBOX", b"MOVE 4 Work")
    server.stop()
    server.cli("restore", tmp_path / "backup", "--force")
    server.start()
    assert (subjects(server, b"INBOX"), subjects(server, b"Work"), vault(server)) == (SUBJECTS[1:], ["a"], [])


def restore_site(server, directory):
    server.stop()
    lines = server.cli("restore", directory, "--force").stdout.decode()
    server.start()
    return lines


def purge(server, subject):
    [one] = [one for one in ask(server, "deleted", "list", ALICE) if one["subject"] == subject]
    server.cli("deleted", "purge", ALICE, one["id"], "--yes")


@pytest.mark.asan
@pytest.mark.parametrize("way", ["site", "domain"])
def test_mail_that_an_administrator_removed_returns_only_with_its_user(server, restore, tmp_path, way):
    def restore_all():
        if way == "site":
            return restore_site(server, tmp_path / "backup")
        return server.cli("restore", tmp_path / "backup", "--domain", DOMAIN).stdout.decode()

    run(server, b"CREATE Work", b"SELECT INBOX", b"COPY 1 Work")
    restore()
    for number in b"1", b"4":  # so that it has had three ids
        expunge(server, number)
        restore(ALICE)
    assert [any(row[3]) for row in arrivals(server)] == [True, True]
    server.cli("search", "--subject", "a", "--delete", "--yes")
    assert {row[3].rstrip(b"\0") for row in arrivals(server)} == {b"", b"removed"}
    expunge(server, b"1:2")
    purge(server, "b")
    server.cli("deleted", "purge", ALICE, "--days", "0", "--yes")
    for _ in range(2):
        lines = restore_all()
        assert "2 messages: removed by an administrator" in lines and "1 message: removed by an administrator" in lines
        assert (subjects(server, b"INBOX"), subjects(server, b"Work")) == (["c", "d"], [])
    assert restore(ALICE)["total"]["restored"] == 3
    server.cli("backup", tmp_path / "backup", "--keep", "2")
    expunge(server, b"1:*")
    restore_all()
    assert (subjects(server, b"INBOX"), subjects(server, b"Work")) == (SUBJECTS, ["a"])


def test_a_purge_that_removes_nothing_keeps_no_mail_away(server, restore, tmp_path):
    restore()
    expunge(server, b"1:2")
    ids = [one["id"] for one in ask(server, "deleted", "list", ALICE)]
    server.cli("deleted", "restore", ALICE, ids[0])
    server.cli("deleted", "purge", ALICE, ids[0], "--yes", check=False)
    server.cli("hold", "add", ALICE, "--reason", "case 1")
    assert server.cli("deleted", "purge", ALICE, ids[1], "--yes", check=False).returncode != 0
    expunge(server, b"1:*")
    server.cli("restore", tmp_path / "backup", "--domain", DOMAIN)
    assert subjects(server, b"INBOX") == SUBJECTS


def test_a_site_restore_leaves_out_what_the_source_of_an_import_has_deleted(server, restore, tmp_path):
    source = tmp_path / "source"
    for name in "cur", "new", "tmp":
        (source / name).mkdir(parents=True)
    for name in "xy":
        (source / f"cur/1700000000.{name}.host:2,").write_bytes(letter(name))
    server.cli("import", ALICE, source, "--delete")
    restore()
    (source / "cur/1700000000.x.host:2,").unlink()
    server.cli("import", ALICE, source, "--delete")
    restore_site(server, tmp_path / "backup")
    assert (subjects(server, b"INBOX"), vault(server)) == ([*SUBJECTS, "y"], ["x"])
    assert undelete(server) == (1, 0)


@pytest.mark.asan
def test_a_site_restore_recognizes_a_move_to_another_account(server, restore, tmp_path):
    carol = f"carol@{DOMAIN}"
    shared, third = (b'"Other Users.%s.INBOX"' % user.replace(".", "_").encode() for user in (BOB, carol))
    for user in BOB, carol:
        server.user_add(user, PASSWORD)
        server.cli("mailbox", "grant", user, "INBOX", ALICE, "lrswite")
    append(server, b"INBOX", "moved", "both", "copied", "purged", "unclear", user=BOB)
    run(server, b"SELECT " + shared, b"COPY 2,4 INBOX", b"COPY 5 " + third)  # copies keep their id
    restore()
    run(server, b"CREATE Mine", b"SELECT " + shared, b"COPY 3 Mine", b"MOVE 1:2,5 Mine")
    expunge(server, b"2", shared)
    expunge(server, b"1", third)
    server.cli("deleted", "purge", "--days", "0", "--yes")
    expunge(server, b"1", shared)
    run(server, b"SELECT INBOX", b"MOVE 6 Mine")
    for _ in range(2):
        restore_site(server, tmp_path / "backup")
        assert subjects(server, b"INBOX", BOB) == ["copied", "purged", "unclear"]
        assert subjects(server, b"INBOX", carol) == ["unclear"]
        assert subjects(server, b"Mine") == ["both", "copied", "moved", "purged", "unclear"]


def test_a_deletion_after_the_former_primary_has_restored_the_message_wins(stack, server, restore):
    target = store(stack, VAULT)
    restore()
    migrate(server, target)
    expunge(server, b"1")
    restore(ALICE)
    server.stop()
    release(target)
    target.start()
    expunge(target, b"1")
    assert recover(target, server.data_dir)["messages"] == 0
    assert (subjects(target, b"INBOX"), vault(target)) == (SUBJECTS[1:], ["a"])
