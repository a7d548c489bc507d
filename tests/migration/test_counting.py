# SPDX-License-Identifier: Apache-2.0
"""An import adds the source's count of each content minus the account's."""

import contextlib
import fcntl
import json
import os
import shutil
import sqlite3
import struct
import subprocess

import pytest
from conftest import PASSWORD, USER, Store
from maildirs import add_file, make_maildir, make_mbox
from shadow import Session, message, ok
from support.damage import flip, place_of
from support.mirror import pair
from test_provider_mail import Provider
from test_way_back import move


@pytest.fixture
def site():
    with contextlib.closing(Store(settings={"vault": {"days": 30}})) as store:
        store.add()
        store.start()
        yield store


@contextlib.contextmanager
def session(store):
    with store.imap() as client:
        yield Session(client)


def mail_of(store):
    with session(store) as here:
        return {name: sorted(one[3] for one in messages) for name, (_, messages) in here.state().items() if messages}


def run(store, *words):
    """Returns the numbers of imported and of removed messages, which a dry run must have predicted."""
    dry, real = (store.imports(*mode, USER, *words)["total"] for mode in (["--dry-run"], []))
    assert real["found"] == real["imported"] + real["present"]
    assert (dry["imported"], dry["removed"]) == (real["imported"], real["removed"])
    return real["imported"], real["removed"]


def files_of(folder):
    return sorted((folder / "cur").iterdir())


def rename_files(folder):
    for path in files_of(folder):
        path.rename(path.with_name(f"9{path.name}"))


def vault_of(store):
    return json.loads(store.cli("--json", "deleted", "list", USER).stdout)


@pytest.mark.parametrize("words", [[], ["--delete"]], ids=["plain", "delete"])
def test_renamed_files_of_messages_that_stayed_moved_or_went(site, tmp_path, words):
    twin = message()
    maildir = make_maildir(tmp_path / "m", [message(), message(), message(), twin, twin])
    assert run(site, maildir) == (5, 0)
    with session(site) as here:
        here.add("Kept", 0)
        move(here, "INBOX", "1", "Kept")
        here.move("INBOX", "1", "Kept")
        here.expunge("INBOX", "1")
    before = mail_of(site)
    for _ in range(2):
        rename_files(maildir)
        assert run(site, maildir, *words) == (0, 0)
    assert run(site, maildir, "--delete") == (0, 0)
    assert mail_of(site) == before
    add_file(maildir / "cur/0:2,", twin)
    assert run(site, maildir, *words) == (1, 0)


def test_records_without_arrivals(site, tmp_path):
    maildir = make_maildir(tmp_path / "m", [message(), message()])
    run(site, maildir)
    site.stop()
    with contextlib.closing(sqlite3.connect(site.data_dir / "posthouse.db")) as database:
        with database:
            assert database.execute("DELETE FROM arrivals").rowcount == 2
        assert run(site, maildir) == (0, 0)
        assert database.execute("SELECT count(*) FROM arrivals").fetchone() == (0,), "known keys need no inventory"
        rename_files(maildir)
        assert run(site, maildir) == (0, 0)
        assert database.execute("SELECT count(*) FROM arrivals").fetchone() == (2,)


def test_the_same_mail_in_other_formats_and_folders(site, tmp_path):
    mail = [b"Subject: a\r\n\r\nFrom here\r\n>From there\r\n", b"Status: RO\r\n" + message(), message()]
    assert run(site, make_maildir(tmp_path / "m", mail)) == (3, 0)
    before = mail_of(site)
    (tmp_path / "tree/Other").mkdir(parents=True)
    for number, text in enumerate(mail):
        (tmp_path / f"tree/Other/{number}.eml").write_bytes(text)
    assert run(site, make_mbox(tmp_path / "mbox", mail[::-1]), "--verify") == run(site, tmp_path / "tree") == (0, 0)
    assert mail_of(site) == before
    assert [run(site, tmp_path / "mbox", "--mailbox", "Copy") for _ in range(2)] == [(3, 0), (0, 0)]


@pytest.mark.parametrize("folder", [".Archive", ".Zoo"], ids=["earlier", "later"])
@pytest.mark.parametrize("words", [[], ["--delete"], ["--exclude", "Work"]], ids=["plain", "delete", "excluded"])
def test_a_copy_in_a_second_folder_is_added(site, tmp_path, folder, words):
    maildir, text = make_maildir(tmp_path / "m"), message()
    make_maildir(maildir / ".Work", [text])
    run(site, maildir)
    with session(site) as here:
        move(here, "Work", "1", "INBOX")
    make_maildir(maildir / folder, [text])
    assert [run(site, maildir, *words) for _ in range(2)] == [(1, 0), (0, 0)]
    assert mail_of(site) == {"INBOX": [text], folder[1:]: [text]}


def test_a_message_that_moves_at_a_server(site, tmp_path):
    (tmp_path / "password").write_text(PASSWORD)
    (tmp_path / "password").chmod(0o600)
    texts = {number: message() for number in (1, 2, 3)}
    with Provider({"INBOX": [1], "Archive": [], "Work": [2, 3]}, texts, is_gmail=False) as provider:

        def pull(*words):
            provider.downloads.clear()
            total = site.imports(*words, "--no-tls", "--password-file", tmp_path / "password", USER, f"imap://127.0.0.1:{provider.port}/")
            return total["total"]["imported"], total["total"]["removed"], sorted(set(provider.downloads))

        pull()
        provider.folders |= {"Archive": [2, 3], "Work": [2]}
        assert [pull(), pull()] == [(1, 0, [2, 3]), (0, 0, [])]
        assert pull("--delete") == (1, 1, [3])
    assert mail_of(site) == {"INBOX": [texts[1]], "Archive": sorted([texts[2], texts[3]]), "Work": [texts[2]]}


def test_mail_arrives_once_a_trial_import_is_deleted(site, tmp_path):
    mbox = make_mbox(tmp_path / "mbox", [message(), message()])
    assert [run(site, mbox, "--mailbox", "Trial"), run(site, mbox)] == [(2, 0), (0, 0)]
    site.cli("mailbox", "delete", USER, "Trial")
    assert site.imports(USER, mbox)["total"]["imported"] == 2


@pytest.mark.parametrize("kind", ["maildir", "mbox"])
def test_an_own_export_adds_what_is_missing(site, tmp_path, kind):
    run(site, make_maildir(tmp_path / "m", [message(), message()]))
    with session(site) as here:
        here.add("INBOX", 3)
        here.add("Kept", 0)
    site.exports("--format", kind, USER, tmp_path / "out")
    site.cli("backup", tmp_path / "backup")
    with session(site) as here:
        here.expunge("INBOX", "5")
        site.cli("restore", tmp_path / "backup", "--user", USER)
        move(here, "INBOX", "4", "Kept")
    before = mail_of(site)
    assert run(site, tmp_path / "out") == (0, 0)
    with session(site) as here:
        here.expunge("INBOX", "2:3")
    assert len(vault_of(site)) == 2
    assert [run(site, tmp_path / "out") for _ in range(2)] == [(2, 0), (0, 0)]
    assert (mail_of(site), vault_of(site)) == (before, [])


@pytest.mark.parametrize("twin", ["appended", "copied"])
def test_a_twin_does_not_keep_what_an_export_adds_in_the_vault(site, tmp_path, twin):
    text = message()
    with session(site) as here:
        here.add("Kept", 0)
        ok(here.client.append("INBOX", None, None, text))
        ok(here.client.select("INBOX"))
        ok(here.client.copy("1", "Kept") if twin == "copied" else here.client.append("Kept", None, None, text))
        site.exports(USER, tmp_path / "out")
        site.cli("backup", tmp_path / "backup")
        here.expunge("INBOX", "1")
        if twin == "copied":
            here.expunge("Kept", "1")
        site.cli("restore", tmp_path / "backup", "--user", USER)
        here.expunge("INBOX", "1")
        assert (len(vault_of(site)), run(site, tmp_path / "out")) == (1, (1, 0))
        assert (mail_of(site), vault_of(site)) == ({"INBOX": [text], "Kept": [text]}, [])
        here.expunge("INBOX", "1")
    assert run(site, tmp_path / "out") == (0, 0), "the key of the deleted message must not claim the twin"


def test_an_export_takes_the_latest_held_copy(site, tmp_path):
    site.cli("hold", "add", USER, "--reason", "case 1")
    with session(site) as here:
        here.add("INBOX", 1)
        here.add("Kept", 0)
        before = mail_of(site)
        site.exports(USER, tmp_path / "out")
        site.cli("backup", tmp_path / "backup")
        here.expunge("INBOX", "1")
        site.cli("restore", tmp_path / "backup", "--user", USER)
        move(here, "INBOX", "1", "Kept")
        here.expunge("Kept", "1")
    assert run(site, tmp_path / "out") == (1, 0)
    site.cli("deleted", "restore", USER, "--since", "1d")
    assert mail_of(site) == before


def test_an_export_replaces_a_damaged_message(store, tmp_path):
    store.add()
    run(store, make_maildir(tmp_path / "m", [b"Subject: a\r\n\r\n" + os.urandom(3000).hex().encode() + b"\r\n"]))
    store.exports(USER, tmp_path / "out")
    path, offset, length = place_of(store, "bodyContent", 0)
    flip(path, offset + length - 20)
    assert store.imports(USER, tmp_path / "out", code=65)["total"]["imported"] == 1  # the damaged one has its UIDL


def test_imports_of_one_account_wait_for_each_other(site, tmp_path):
    mail = [message() for _ in range(300)]
    sources = make_maildir(tmp_path / "m", mail), make_mbox(tmp_path / "mbox", mail)
    with contextlib.ExitStack() as running:
        lock = os.open(site.data_dir, os.O_RDONLY)
        try:
            fcntl.fcntl(lock, fcntl.F_OFD_SETLK, struct.pack("hhqqi", fcntl.F_RDLCK, 0, 0, 0, 0))
            commands = [[site.binary, "--config", site.config_path, "import", USER, source] for source in sources]
            processes = [
                running.enter_context(subprocess.Popen(one, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)) for one in commands
            ]
            assert all(b"waiting: another import" in process.stderr.readline() for process in processes)
        finally:
            os.close(lock)
        assert [(process.communicate(timeout=120), process.returncode)[1] for process in processes] == [0, 0]
    assert mail_of(site) == {"INBOX": sorted(mail)}


# ---- UIDs after the store went back ----


def import_up_to(store, directory, mail):
    """Returns how many mailboxes got a new UIDVALIDITY, and how many messages a new UID."""
    shutil.rmtree(directory / "m", ignore_errors=True)
    [account] = json.loads(store.cli("--json", "import", USER, make_maildir(directory / "m", mail)).stdout)["accounts"]
    return account["total"]["new_uid_validity"], account["total"]["renumbered"]


def test_uids_stay_after_restores_and_a_promotion(tmp_path):
    mail = [message() for _ in range(4)]
    with contextlib.ExitStack() as stack:
        primary, mirror = pair(stack)
        primary.domain_add("example.org")
        primary.user_add(USER, PASSWORD)
        import_up_to(primary, tmp_path, mail[:1])
        primary.cli("backup", tmp_path / "backup")
        primary.stop()
        for words in ([], ["--rollback", "--yes"]):
            primary.cli("restore", tmp_path / "backup", "--force", *words)
        primary.start()
        assert import_up_to(primary, tmp_path, mail[:2]) == (0, 0)
        mirror.token_path.write_bytes(primary.cli("token", "create", "again", "--scope", "mirror").stdout)
        mirror.run("mirror")
        mirror.catch_up()
        primary.stop()
        mirror.json("mirror", "promote")
        mirror.await_exit()
        mirror.start()
        assert import_up_to(mirror, tmp_path, mail[:3]) == (0, 0)
        mirror.cli("import", "--compare", USER, tmp_path / "m")
        mirror.deliver(message(), USER)
        assert import_up_to(mirror, tmp_path, mail) == (1, 1)


@pytest.mark.parametrize("how", ["restore", "rollback", "bare machine"])
def test_a_restore_does_not_forget_a_uid_that_was_issued(site, tmp_path, how):
    mail = [message(), message()]
    import_up_to(site, tmp_path, mail[:1])
    site.cli("backup", tmp_path / "backup")
    with session(site) as here:
        ok(here.client.append("INBOX", None, None, message()))
        here.expunge("INBOX", "2")
    site.stop()
    if how == "bare machine":
        shutil.rmtree(site.data_dir)
    site.cli("restore", tmp_path / "backup", "--force", *(["--rollback", "--yes"] if how == "rollback" else []))
    assert import_up_to(site, tmp_path, mail) == (1, 1)
