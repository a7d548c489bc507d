# SPDX-License-Identifier: Apache-2.0
"""Whatever a source holds is imported correctly, or is named in the report with exit code 65."""

import bz2
import gzip
import lzma
import os

import pytest
from conftest import SETTINGS
from dovecot import Dovecot, subscriptions_of
from fake_imap import FakeImap
from support.imports import (
    FROM,
    LISTENERS,
    PASSWORD,
    SCENARIOS,
    add_user,
    contents_of,
    imap,
    internal_dates_of,
    message,
    problems_of,
    run_import,
    with_lf,
    write,
)
from support.posthouse import Server

MESSAGE_BYTES = 1_000_000
MESSAGES = [message(number) for number in (1, 2, 3)]
DONE = b"TAG OK done\r\n"


@pytest.fixture(scope="module")
def running():
    with Server({**SETTINGS, "limits": {"message_bytes": MESSAGE_BYTES}}, listeners=LISTENERS) as server:
        server.domain_add("example.org")
        yield server


@pytest.fixture
def user(running):
    return add_user(running, f"user{os.urandom(4).hex()}")


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_scenario(running, tmp_path, scenario):
    scenario(running, tmp_path)


# ---- Compression ----


@pytest.mark.parametrize(("method", "named"), [("gz", None), ("zstd", None), ("bz2", None), ("lz4", "lz4")])
def test_files_that_dovecot_compressed(running, user, method, named):
    large = b"Subject: large\r\n\r\n" + b"".join(os.urandom(30).hex().encode() + b"\r\n" for _ in range(5000))
    with Dovecot(settings=f"mail_plugins = zlib\nplugin {{\n  zlib_save = {method}\n}}\n") as dovecot:
        with dovecot.imap(user) as client:
            for one in (message(1), large):
                assert client.append("INBOX", None, None, one)[0] == "OK"
        files = [path for place in ("cur", "new") for path in (dovecot.maildir(user) / place).iterdir()]
        assert len(files) == 2 and not any(path.read_bytes().startswith(b"Subject") for path in files)
        result = run_import(running, user, dovecot.maildir(user), code=65 if named else 0)
    assert [named in text for text in problems_of(result).values()] == ([True, True] if named else [])
    assert contents_of(running, user) == ({} if named else {"INBOX": [message(1), large]})


def test_files_that_cannot_be_decompressed_are_named(running, user, tmp_path):
    text = with_lf(message(1))
    packed = gzip.compress(text)
    files = {
        "truncated": (packed[:-4], "truncated"),
        "checksum": (packed[:-8] + bytes(4) + packed[-4:], "damaged gzip"),
        "trailer": (packed + b"more text", "damaged gzip"),
        "zstd": (b"\x28\xb5\x2f\xfd\x00\x58", "truncated"),
        "window": (b"\x28\xb5\x2f\xfd\x00\xa8\x01\x00\x00", "too much memory"),
        "bomb": (gzip.compress(bytes(20 * MESSAGE_BYTES)), str(MESSAGE_BYTES)),
        "nested": (gzip.compress(bz2.compress(text)), "bzip2"),
        "xz": (lzma.compress(text)[:-1] + b"?", "damaged xz"),
        "unknown,S=70": (b"\xee\xff\xcc\x00" + os.urandom(200), "unknown format"),
    }
    for name, (content, _) in files.items():
        write(tmp_path / "cur" / name, content)
    write(tmp_path / "cur/two-streams", gzip.compress(text[:9]) + gzip.compress(text[9:]))
    problems = problems_of(run_import(running, user, tmp_path, code=65))
    assert len(problems) == len(files)
    for name, (_, reason) in files.items():
        assert reason in problems[f"cur/{name}"]
    assert contents_of(running, user) == {"INBOX": [message(1)]}


# ---- mbox and .eml ----


@pytest.mark.parametrize("line_end", [b"\n", b"\r\n", b"\r"])
def test_an_mbox_of_many_read_buffers(running, user, tmp_path, line_end):
    bodies = [(b"x" * (number * 37) + b"\n\n" + FROM + b"To: inner\n") * 5 for number in range(100)]
    messages, content = [], b""
    for body in bodies:
        text = b"Content-Length: %d\n\n" % len(body.replace(b"\n", line_end)) + body
        messages.append(text.replace(b"\n", b"\r\n"))
        content += (FROM + text + b"\n").replace(b"\n", line_end)
    run_import(running, user, write(tmp_path / "mbox", content))
    assert contents_of(running, user) == {"INBOX": messages}


def test_eml_files_as_desktop_programs_save_them(running, user, tmp_path):
    write(tmp_path / "Inbox/1.eml", b"\xef\xbb\xbf" + message(1))
    write(tmp_path / "Inbox/2.eml", message(2).replace(b"\r\n", b"\r"))
    write(tmp_path / "Inbox/3.eml", message(3).decode().encode("utf-16"))
    (tmp_path / "link").symlink_to(tmp_path / "Inbox")
    problems = problems_of(run_import(running, user, tmp_path, code=65))
    assert set(problems) == {"Inbox/3.eml", "link"} and "UTF-16" in problems["Inbox/3.eml"]
    assert contents_of(running, user) == {"INBOX": MESSAGES[:2]}


# ---- Maildir ----


def test_mail_in_unexpected_places_of_a_maildir_is_named(running, user, tmp_path):
    stray = ["cur/.hidden", "cur/:2,S", "saved.eml", ".Old/1.host"]
    for path in [*stray, ".Work/.Nested/cur/1.host", "tmp/unfinished", "cur/1.host:2,", "Lists/tmp/cur/1.host"]:
        write(tmp_path / path, message(1))
    write(tmp_path / "Archive", FROM + message(1))
    write(tmp_path / "cur/1.host:2,S", message(2))  # the same base name and size
    for path in ("dovecot.index.log", "maildirsize", "cur/.keep", ".Work/maildirfolder"):
        write(tmp_path / path, b"\x01\x03")
    (tmp_path / ".dovecot.sieve").symlink_to("sieve/main.sieve")
    problems = problems_of(run_import(running, user, tmp_path, code=65))
    assert set(problems) == {*stray, "Archive", "1.host:2,S"}
    assert contents_of(running, user) == {"INBOX": [message(1)], "Lists.tmp": [message(1)], "Work.Nested": [message(1)]}


def test_a_folder_keeps_the_name_that_an_earlier_release_gave_it(running, user, tmp_path):
    write(tmp_path / "v1.0/cur/1.host:2,", message(1))
    write(tmp_path / "subscriptions", b"V\t2\n\nv1.0\n")
    run_import(running, user, tmp_path)
    with imap(running, user) as client:
        assert "v1&ICQ-0" in subscriptions_of(client)
        assert client.rename("v1&ICQ-0", "v1_0")[0] == "OK"
    assert run_import(running, user, tmp_path)["total"]["imported"] == 0
    assert contents_of(running, user) == {"v1_0": [message(1)]}


def test_every_way_to_spell_one_name_gives_a_mailbox_of_its_own(running, user, tmp_path):
    folders = ["", ".Inbox", ".Work", "Work", ".B&APw-ro", ".Büro", "a.b", "a_b"]
    for number, folder in enumerate(folders, 1):
        write(tmp_path / folder / "cur/1.host:2,", message(number))
    write(tmp_path / "subscriptions", b"Work\n")
    for imported in (len(folders), 0):
        assert run_import(running, user, tmp_path, code=65)["total"]["imported"] == imported
    contents = contents_of(running, user)
    assert sorted(contents.values()) == [[message(number)] for number in range(1, 9)]
    assert (contents["INBOX"], contents["a_b"]) == ([message(1)], [message(8)])
    with imap(running, user) as client:
        assert {name for name in contents if name.startswith("Work")} <= subscriptions_of(client)


# ---- IMAP ----


def import_from(running, user, tmp_path, port, code=0):
    secret = write(tmp_path / "secret", PASSWORD.encode())
    secret.chmod(0o600)
    return run_import(running, "--no-tls", "--password-file", secret, user, f"imap://{user}@127.0.0.1:{port}/", code=code)


def test_dovecot_folders_of_one_name_stay_apart(running, user, tmp_path):
    """The names differ only in a dot, which is escaped, so neither needs a suffix."""
    settings = "mail_location = maildir:~/Maildir:LAYOUT=fs\nnamespace inbox {\n  separator = /\n}\n"
    with Dovecot(settings=settings) as dovecot:
        with dovecot.imap(user) as client:
            for name, one in zip(("2024.01", "2024_01"), MESSAGES[:2], strict=True):
                client.create(name)
                assert client.append(name, None, None, one)[0] == "OK"
        for imported in (2, 0):
            total = import_from(running, user, tmp_path, dovecot.ports["imap"])["total"]
            assert (total["imported"], total["renumbered"]) == (imported, 0)
    assert contents_of(running, user) == {"2024&ICQ-01": [message(1)], "2024_01": [message(2)]}


def test_messages_without_a_usable_internaldate(running, user, tmp_path):
    """The Date field replaces it. The third message has its items in two responses."""
    listing = (b"* 1 FETCH (UID 1 FLAGS ())\r\n* 2 FETCH (UID 2 FLAGS () INTERNALDATE NIL RFC822.SIZE 9)\r\n"
               b'* 3 FETCH (UID 3 FLAGS (\\Seen))\r\n* 3 FETCH (UID 3 INTERNALDATE "09-Sep-2019 00:00:00 +0000")\r\n')
    with FakeImap(MESSAGES, (r"UID FETCH 1:\*", listing + DONE)) as fake:
        for imported in (3, 0):
            assert import_from(running, user, tmp_path, fake.port)["total"]["imported"] == imported
    assert internal_dates_of(running, user) == [" 1-Mar-2020 10:00:00 +0000", " 2-Mar-2020 10:00:00 +0000", " 9-Sep-2019 00:00:00 +0000"]
    with imap(running, user) as client:
        client.select("INBOX")
        assert client.search(None, "SEEN")[1] == [b"3"]


SECOND_FAILS = r"UID FETCH (1:3|2) .*BODY"


@pytest.mark.parametrize(("answers", "where", "reason"), [
    ([(r"UID FETCH 1:\*", b"* 1 FETCH (UID 1)\r\n* 3 FETCH (UID 3)\r\n" + DONE), (r"UID FETCH 1:3 .*BODY", DONE)],
     "INBOX", "sequence numbers 2"),
    ([(SECOND_FAILS, b"* 2 FETCH (UID 2 BODY[] NIL)\r\n" + DONE)], "INBOX: UID 2", "did not return the message"),
    ([(SECOND_FAILS, DONE), (r"UID FETCH 1:3 \(UID\)", b"* 1 FETCH (UID 1)\r\n* 3 FETCH (UID 3)\r\n" + DONE)],
     "INBOX: UID 2", "deleted or moved"),
], ids=["unlisted", "nil", "vanished"])  # fmt: skip
def test_a_message_that_the_server_withholds_is_named(running, user, tmp_path, answers, where, reason):
    with FakeImap(MESSAGES, *answers) as fake:
        problems = problems_of(import_from(running, user, tmp_path, fake.port, code=65))
    assert list(problems) == [where] and reason in problems[where]
    assert contents_of(running, user) == {"INBOX": [message(1), message(3)]}


@pytest.mark.parametrize("listed", [b"", b'* LIST () "/" INBOX\r\n* LIST () "/" inbox\r\n'], ids=["omitted", "twice"])
def test_inbox_is_imported_once_however_it_is_listed(running, user, tmp_path, listed):
    with FakeImap(MESSAGES, (r'LIST "" "\*"', listed + DONE)) as fake:
        import_from(running, user, tmp_path, fake.port)
    assert contents_of(running, user) == {"INBOX": MESSAGES}
