# SPDX-License-Identifier: Apache-2.0
"""Imports and exports that meet something odd: a message comes along, or it is said that it does not."""

import mailbox
import os
import shutil

import pytest

from conftest import USER
from maildirs import add_file, make_maildir, make_mbox
from support.damage import flip, place_of

BOB = "bob@example.org"


def message(number, fields=b"", lines=1):
    return b"Subject: %d\r\n%s\r\n" % (number, fields) + b"".join(os.urandom(36).hex().encode() + b"\r\n" for _ in range(lines))


@pytest.mark.parametrize("kind", ["maildir", "mbox"])
@pytest.mark.parametrize("lines", [1, 10000], ids=["when it is opened", "in the middle"])
def test_damage_costs_an_export_that_message_alone(store, tmp_path, kind, lines):
    store.add()
    store.imports(USER, make_maildir(tmp_path / "in", [message(1), message(2, lines=lines), message(3)]))
    path, offset, length = place_of(store, "bodyContent", 1)
    flip(path, offset + length - 20)
    code, said = store.code("export", "--format", kind, USER, tmp_path / "out")
    assert code == 65 and "UID 2" in said
    found = mailbox.Maildir(tmp_path / "out") if kind == "maildir" else mailbox.mbox(tmp_path / "out" / "INBOX")
    assert sorted(one["Subject"] for one in found) == ["1", "3"]


def test_no_sender_makes_his_message_the_data_of_an_mbox(store, tmp_path):
    store.add()
    path = make_mbox(tmp_path / "mbox", [message(1, b"X-IMAP: yes\r\n"), message(2, b"X-IMAP: 1 2\r\n")])
    assert store.imports(USER, path)["total"]["imported"] == 2


def test_delivered_mail_is_not_the_internal_data_of_an_mbox(store, tmp_path):
    store.add()
    path = make_mbox(tmp_path / "mbox", [message(1, b"Received: by mx.example.org\r\nX-IMAP: 1 2\r\n"), message(2)])
    assert store.imports(USER, path)["total"]["imported"] == 2


FROM = b"From bo@example.net Mon Mar  2 10:00:00 2020\n"


@pytest.mark.parametrize("name, joint",
                         [("a.mbox", b"cut"), ("a.mbox", b"\n\xef\xbb\xbf"), ("a.mbox", b"\0" * 70000), ("a.eml", b"\n")],
                         ids=["no line end", "byte order mark", "hole", "eml"])
def test_a_message_inside_another_is_reported(store, tmp_path, name, joint):
    store.add()
    (tmp_path / "in").mkdir()
    (tmp_path / "in" / name).write_bytes(FROM + b"Subject: 1\n\ntext\n" + joint + FROM + b"Subject: 2\n\ntext\n")
    quotes = b"".join(mark + FROM + b"Subject: quoted\n" for mark in (b">", b">>", b"> ", b"  "))
    quotes += b"+" + FROM + b"+Subject: patch\n"
    (tmp_path / "in/quotes.mbox").write_bytes(FROM + b"Subject: 3\n\n" + quotes)
    result = store.imports(USER, tmp_path / "in", code=65)
    [problem] = result["problems"]
    assert name in problem["where"] and "imported as one message" in problem["text"] and result["total"]["imported"] == 2


@pytest.mark.parametrize("lost", [["cur"], ["new"], [".Work/cur"], [".Work/new"], [".Work/cur", ".Work/new"]], ids=" ".join)
def test_a_half_copied_maildir_deletes_nothing(store, tmp_path, lost):
    store.add()
    maildir = make_maildir(tmp_path / "in", [message(1)])
    make_maildir(maildir / ".Work", [message(2)])
    for number, folder in enumerate((maildir, maildir / ".Work"), 3):
        add_file(folder / f"new/{number}.host", message(number))
    store.imports("--delete", USER, maildir)
    for name in lost:
        shutil.rmtree(maildir / name)
    result = store.imports("--delete", USER, maildir, code=65)
    assert result["total"]["removed"] == 0 and "finish copying it" in result["problems"][0]["text"]
    for name in lost:
        (maildir / name).mkdir()
    assert store.imports("--delete", USER, maildir)["total"]["removed"] == len(lost)


def test_no_sender_sets_flags_or_uids_by_way_of_an_mbox(store, tmp_path):
    store.add()
    store.add(BOB)
    fields = b"X-IMAP: 1 2\r\nx-status : D\r\nX-UID:\r\n 77\r\nX-UID-Of-Mine: stays\r\nStatus of it: too\r\nX-Keywords: spam\r\n"
    store.imports(USER, make_maildir(tmp_path / "in", [message(1, fields) + b"Status: in the body\r\n"]))
    store.exports("--format", "mbox", USER, tmp_path / "out")
    store.imports(BOB, tmp_path / "out" / "INBOX")
    store.start()
    with store.imap(BOB) as client:
        client.select("INBOX")
        (head, octets), _ = client.fetch("1", "(UID FLAGS BODY.PEEK[])")[1]
    assert b"UID 1 " in head and b"Deleted" not in head and b"spam" not in head
    assert octets.startswith(b"Subject: 1\r\nX-UID-Of-Mine: stays\r\nStatus of it: too\r\n\r\n")
    assert octets.endswith(b"Status: in the body\r\n")


@pytest.mark.parametrize("folder", [".Lists", "Lists"])
def test_a_folder_needs_no_cur(store, tmp_path, folder):
    store.add()
    maildir = make_maildir(tmp_path / "in")
    (maildir / folder / "new").mkdir(parents=True)
    add_file(maildir / folder / "new" / "1.host", message(1))
    assert store.imports(USER, maildir)["total"]["imported"] == 1


def test_what_was_moved_to_a_folder_that_is_left_out_is_not_deleted(store, tmp_path):
    store.add()
    maildir = make_maildir(tmp_path / "in", [message(1), message(2)])
    store.imports(USER, maildir)
    moved = next((maildir / "cur").iterdir())
    moved.rename(make_maildir(maildir / ".no&utf7") / "cur" / moved.name)
    assert store.imports("--delete", USER, maildir, code=65)["total"]["removed"] == 0


def test_two_files_of_one_name_are_one_message_or_a_problem(store, tmp_path):
    store.add()
    maildir = make_maildir(tmp_path / "in")
    for name, octets in (("1.host", message(1)), ("2.host", message(2))):
        add_file(maildir / "new" / name, octets)
        add_file(maildir / "cur" / f"{name}:2,S", octets if name == "1.host" else message(3, lines=2))
    done = store.imports(USER, maildir, code=65)
    assert done["total"]["imported"] == 2 and len(done["problems"]) == 1 and "2.host" in str(done["problems"])
