# SPDX-License-Identifier: Apache-2.0
"""The same mail arrives from a second source: a Dovecot's Maildir after its IMAP, a copy of a file, or another conversion by readpst."""

import contextlib
import os
import random
import shutil
import sqlite3

import pytest

from conftest import USER
from shadow import message, ok
from test_shadow import both_kinds, change, refusal, shadow_fixture  # noqa: F401


def switch(shadow):
    with shadow.there() as there:
        there.state()  # Dovecot writes dovecot-uidlist when a folder is opened
    is_maildir = shadow.source[0] == USER
    shadow.source = shadow.through(shadow.server.ports["imap"]) if is_maildir else [USER, shadow.server.maildir(USER)]


@both_kinds
def test_a_switch_pairs_every_message(shadow):
    twin = message()
    with shadow.there() as there:
        there.add("Work", 2)
        for flags in ("(\\Seen)", "(\\Flagged)"):
            ok(there.client.append("Work", flags, '"05-Jan-2026 10:00:00 +0000"', twin))
    shadow.run()
    for _ in range(2):
        with shadow.there() as there:
            there.add("Work")
        switch(shadow)
        total = shadow.store.imports(*shadow.source)["total"]
        assert (total["imported"], total["new_uid_validity"]) == (1, 0)
        shadow.assert_equal()
        with shadow.there() as there:
            there.add("INBOX")
            there.move("INBOX", "1", "Work")
        shadow.run()
        shadow.assert_equal()


@both_kinds
def test_a_switch_pairs_a_message_with_a_nul_byte(shadow):
    (shadow.server.maildir(USER) / "cur/1.host:2,").write_bytes(b"Subject: other\r\n\r\na\0b\r\n")
    shadow.run()
    switch(shadow)
    assert shadow.store.imports(*shadow.source)["total"]["imported"] == 0


def test_a_switch_in_a_mailbox_with_its_own_uids(shadow):
    with shadow.here() as here:
        here.add("INBOX")
    shadow.run()
    switch(shadow)
    assert [shadow.store.imports(*words, *shadow.source)["total"]["imported"] for words in (["--dry-run"], [])] == [0, 0]


def test_a_copy_of_the_maildir_has_other_file_times(shadow, tmp_path):
    with shadow.there() as there:
        there.add("Work", 2)
    shadow.run()
    shutil.copytree(shadow.server.maildir(USER), tmp_path / "copy", copy_function=shutil.copy)
    assert shadow.store.imports("--dry-run", USER, tmp_path / "copy")["total"]["imported"] == 0
    assert shadow.store.imports(USER, tmp_path / "copy")["total"]["imported"] == 0
    shadow.assert_equal()


@both_kinds
def test_a_switch_does_not_bring_back_mail_that_was_moved_here(shadow):
    shadow.run()
    with shadow.here() as here:
        here.add("Kept", 0)
        here.move("INBOX", "1", "Kept")
        here.expunge("INBOX", "1")
    before = shadow.state()
    for _ in range(2):
        switch(shadow)
        for words in ([], ["--delete"]):
            assert shadow.store.imports(*words, *shadow.source)["total"]["imported"] == 0
            assert shadow.state() == before


def test_a_switch_is_refused_if_deleted_mail_has_no_arrival(shadow):
    shadow.run()
    with shadow.here() as here:
        here.expunge("INBOX", "1")
    shadow.store.stop()
    with contextlib.closing(sqlite3.connect(shadow.store.data_dir / "posthouse.db")) as database, database:
        assert database.execute("DELETE FROM arrivals").rowcount == 3
    switch(shadow)
    for words in (["--dry-run"], [], ["--delete"]):
        code, report = shadow.store.code("import", *words, *shadow.source)
        assert code == 65 and "moved or deleted here since (1) may come back" in report and "--delete --force" in report
    assert shadow.run("--force")["total"]["found"] == 3


@both_kinds
def test_a_switch_with_delete_follows_what_happened_before_it(shadow):
    with shadow.there() as there:
        there.add("Work")
    shadow.run()
    for _ in range(2):
        with shadow.there() as there:
            there.move("INBOX", "1", "Work")
            there.expunge("Work", "1")
        switch(shadow)
        total = shadow.run()["total"]
        assert (total["imported"], total["removed"]) == (1, 2)
        shadow.assert_equal()


def test_a_switch_to_an_older_copy_deletes_nothing(shadow):
    shadow.run()
    shadow.copy_files("", "backup")
    with shadow.there() as there:
        there.add("INBOX")
    shadow.run()
    assert "older backup" in refusal(shadow.run(source=[USER, shadow.server.maildir(USER).with_name("backup")], code=65))
    shadow.assert_equal()


@both_kinds
def test_files_that_got_other_names_and_times(shadow):
    """A repair of the sizes in the file names keeps the UIDs. The identity of each message changes."""
    shadow.run()
    maildir = shadow.server.maildir(USER)
    shadow.server.stop()
    for path in list(maildir.glob("*/*,S=*")):
        os.utime(path, (1_000_000_000, 1_000_000_000))
        path.rename(path.with_name(f"0{path.name}"))
    for path in maildir.glob("dovecot*index*"):
        path.unlink()
    (maildir / "dovecot-uidlist").write_text((maildir / "dovecot-uidlist").read_text().replace(" :", " :0"))
    shadow.server.start()
    before = shadow.state()
    assert shadow.store.imports(*shadow.source)["total"]["imported"] == 0
    assert shadow.run()["total"]["removed"] == 0
    assert shadow.state() == before


@both_kinds
def test_a_mailbox_that_was_renamed_here_is_not_imported_again(shadow):
    with shadow.there() as there:
        wanted = {"Job": there.add("Work", 2)}
    shadow.run()
    for new_name, words in (("Job", []), ("Older", ["--delete", "--verify"])):
        with shadow.here() as here:
            here.rename("Work", new_name)
        wanted.setdefault(new_name, wanted.get("Work"))
        with shadow.there() as there:
            wanted["Work"] = there.add("Work")
            there.state()
        assert [shadow.store.imports(*dry, *words, *shadow.source)["total"]["imported"] for dry in (["--dry-run"], [], [])] == [1, 1, 0]
        assert {name: mail for name, mail in shadow.contents().items() if name != "INBOX"} == wanted
    assert shadow.store.imports("--mailbox", "Old", *shadow.source)["total"]["imported"] == 7


def change_name(shadow):
    """Makes the source known by its other host name or path."""
    if shadow.source[0] != USER:
        shadow.source = shadow.through(shadow.server.ports["imap"], "localhost" if "127.0.0.1" in shadow.source[-1] else "127.0.0.1")
        return
    maildir = shadow.server.maildir(USER)
    moved = maildir.resolve().rename(maildir.with_name(f"moved{len(list(maildir.parent.iterdir()))}"))
    maildir.unlink(missing_ok=True)
    maildir.symlink_to(moved)


@both_kinds
def test_delete_under_another_name_of_the_source(shadow):
    with shadow.there() as there:
        there.add("Work", 2)
    shadow.run()
    for _ in range(2):
        with shadow.there() as there:
            there.add("INBOX")
            there.move("INBOX", "1", "Work")
        change_name(shadow)
        for words in (["--dry-run"], ["--dry-run"], []):
            assert "another host name, login name or path" in refusal(shadow.run(*words, code=65))
            assert shadow.run("--force", "--dry-run")["total"]["removed"] == 1
        assert shadow.run("--force")["total"]["removed"] == 1
        shadow.assert_equal()
    with shadow.there() as there:
        there.move("Work", "1", "Work")
    shadow.run()
    shadow.assert_equal()
    with shadow.there() as there:
        there.expunge("INBOX")
        there.delete("Work")
    assert shadow.run()["total"]["removed"] == 7
    shadow.assert_equal()


def test_an_export_restores_deleted_mail_and_does_not_replace_the_source(shadow, tmp_path):
    shadow.run()
    shadow.store.exports(USER, tmp_path / "export")
    with shadow.here() as here:
        here.expunge("INBOX", "1")
    assert shadow.store.imports(USER, tmp_path / "export")["total"]["imported"] == 1
    with shadow.there() as there:
        there.expunge("INBOX", "2")
    total = shadow.run()["total"]
    assert (total["imported"], total["removed"]) == (0, 1)


@pytest.mark.parametrize("seed, rounds", [(1, 4), *(pytest.param(seed, 20, marks=pytest.mark.long) for seed in (2, 3))])
def test_random_changes_and_switches(shadow, seed, rounds):
    rng = random.Random(seed)
    for _ in range(rounds):
        with shadow.there() as there:
            for _ in range(rng.randint(2, 8)):
                change(there, rng)
        shadow.run()
        shadow.assert_equal()
        rng.choice((switch, switch, switch if shadow.source[0] == USER else change_name))(shadow)
        total = shadow.run("--force")["total"]
        assert (total["imported"], total["removed"]) == (0, 0)
    shadow.assert_equal()


# ---- Files ----


def write_mbox(path, messages):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(b"".join(b'From "bob" Mon Mar  2 10:00:00 2020\n%s\n' % one.replace(b"\r", b"") for one in messages))
    return path


def converted(number, salt):
    """Returns an invitation in the form of readpst 0.6.76."""
    boundary = f"--boundary-LibPST-iamunique-{salt}_-_-"
    return (f'Subject: {number}\nDate: Mon, 2 Mar 2020 10:00:00 +0000\nContent-Type: multipart/mixed;\n\tboundary="{boundary}"\n\n'
            f'--{boundary}\nContent-Type: text/calendar; name="i{salt}7.ics"\n\nDTSTAMP:{salt}\n--{boundary}--\n').encode()


def imported(store, *words):
    return store.imports(USER, *words)["total"]["imported"]


@pytest.mark.parametrize("second", ["archive (1).mbox", "tree/Inbox"])
def test_a_copy_of_an_mbox_adds_only_its_new_messages(store, tmp_path, second):
    store.add()
    one, twin, new = message(), message(), message()
    assert imported(store, write_mbox(tmp_path / "archive.mbox", [one, twin, twin])) == 3
    write_mbox(tmp_path / second, [one, twin, twin, twin, new])
    assert [imported(store, tmp_path / second.split("/")[0]) for _ in range(2)] == [2, 0]


def test_an_mbox_that_mutt_has_rewritten(store, tmp_path):
    store.add()
    one, other = message(), message()
    assert imported(store, write_mbox(tmp_path / "mail/Work", [other, one, one]).parent) == 3
    read = one.replace(b"\r\n\r\n", b"\r\nStatus: RO\r\nLines: 1\r\n\r\n")
    assert imported(store, write_mbox(tmp_path / "mail/Work", [other, read, one, read]).parent) == 1


def test_a_deleted_copy_does_not_mark_the_stored_message(store, tmp_path):
    store.add()
    one = message()
    imported(store, write_mbox(tmp_path / "live", [one]))
    imported(store, write_mbox(tmp_path / "old", [b"X-Mozilla-Status: 0009\r\n" + one]))
    store.start()
    with store.imap() as client:
        ok(client.select("INBOX"))
        assert ok(client.search(None, "UNDELETED")) == [b"1"]


def test_a_second_conversion_does_not_bring_back_deleted_mail(store, tmp_path):
    store.add()
    write_mbox(tmp_path / "pst/Inbox/mbox", [converted(number, 1000 + at) for at, number in enumerate([1, 2, 2])])
    assert imported(store, tmp_path / "pst") == 3
    store.start()
    with store.pop3() as client:
        client.dele(1)
    write_mbox(tmp_path / "pst/Inbox/mbox", [converted(number, 200000 + at) for at, number in enumerate([2, 3, 1, 2, 2])])
    assert [imported(store, "--verify", tmp_path / "pst") for _ in range(2)] == [2, 0]


def test_a_second_conversion_to_eml_files(store, tmp_path):
    store.add()
    for salt, numbers, wanted in [(1, [1, 2], 2), (2000, [3, 2, 1], 1)]:
        for at, number in enumerate(numbers):
            (tmp_path / f"{at}.eml").write_bytes(converted(number, salt + at))
            os.utime(tmp_path / f"{at}.eml", (salt, salt))
        assert imported(store, tmp_path) == wanted


@pytest.mark.parametrize("path, words", [("tree/Old", []), ("archive.mbox", ["--mailbox", "Old"])])
def test_files_after_their_mailbox_was_renamed(store, tmp_path, path, words):
    store.add()
    store.start()
    messages = [message(), message()]
    source = tmp_path / path.split("/")[0]
    write_mbox(tmp_path / path, messages)
    assert imported(store, *words, source) == 2
    with store.imap() as client:
        ok(client.rename("Old", "Kept"))
    write_mbox(tmp_path / path, [*messages, messages[0], message()])
    assert [imported(store, *words, source) for _ in range(2)] == [2, 0]


def write_maildir(path, messages):
    shutil.rmtree(path, ignore_errors=True)
    (path / "cur").mkdir(parents=True)
    for name, text in messages.items():
        (path / "cur" / name).write_bytes(text)
        os.utime(path / "cur" / name, (1_500_000_000, 1_500_000_000))
    return path


@pytest.mark.parametrize("words", [[], ["--delete"]])
def test_renamed_files_of_a_maildir_without_uids(store, tmp_path, words):
    store.add()
    one, twin = message(), message()
    assert imported(store, *words, write_maildir(tmp_path / "m", {"1": one, "2": twin, "3": twin})) == 3
    write_maildir(tmp_path / "m", {"0": twin, "2": twin, "4": one, "5": twin})
    totals = [store.imports(USER, *words, tmp_path / "m")["total"] for _ in range(2)]
    assert [(total["imported"], total["removed"]) for total in totals] == [(1, 0), (0, 0)]


def test_a_former_path_of_the_source_that_is_used_for_other_mail(store, tmp_path):
    store.add()
    messages = {"1": message()}
    imported(store, write_maildir(tmp_path / "incoming", messages))
    imported(store, "--delete", "--force", write_maildir(tmp_path / "home", messages))
    assert imported(store, write_maildir(tmp_path / "incoming", {"2": message()})) == 1
    assert "another host name" in refusal(store.imports(USER, "--delete", tmp_path / "home", code=65))
