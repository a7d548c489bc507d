# SPDX-License-Identifier: Apache-2.0
"""Selecting mail by size, mailbox and time of deletion, and the names of options that all commands share."""

import re

import pytest
from conftest import PASSWORD, SETTINGS, USER, Store
from test_terminal import shown

pytestmark = pytest.mark.asan
BOB = "bob@example.org"


def message(subject, size=0):
    return f"From: Sam <sam@example.net>\r\nSubject: {subject}\r\n\r\n".encode() + (b"x" * 998 + b"\r\n") * (size // 1000)


@pytest.fixture
def site():
    with Store(settings=SETTINGS | {"vault": {"days": 7}}) as one:
        one.add_alice().user_add(BOB, PASSWORD)
        one.cli("sieve", "put", USER, "main", "--activate",
                stdin=b'require ["fileinto", "mailbox"]; if header :is "subject" "work" { fileinto :create "Work"; }')  # fmt: skip
        for subject, size in (("small", 0), ("large", 30_000), ("medium", 5000), ("work", 60_000)):
            one.deliver(message(subject, size), USER, sender="sam@example.net")
        one.deliver(message("bob", 200_000), BOB)
        yield one


def subjects(items):
    return [item["subject"] for item in items]


def stored(site, mailbox="INBOX"):
    return sorted(subjects(site.json("message", "list", USER, "--mailbox", mailbox, "--long")))


def test_deleted_mail_is_listed_and_restored_by_time_and_mailbox(site):
    for mailbox in ("INBOX", "Work"):
        site.cli("mailbox", "clear", USER, mailbox, "--yes")
    assert len(site.json("deleted", "list", USER, "--since", "1h")) == 4
    assert subjects(site.json("deleted", "list", USER, "--mailbox", "Work")) == ["work"]
    for outside in (["--since", "2099-01-01"], ["--since", "2d", "--until", "1d"], ["--since", "1h", "--mailbox", "Other"]):
        assert site.json("deleted", "list", USER, *outside) == []
        assert site.code("deleted", "restore", USER, *outside) == 67
    one = site.json("deleted", "list", USER, "small")[0]["id"]
    for wrong in ([], ["--mailbox", "INBOX"], ["--since", ""], ["--since", "1h", "--mailbox", ""], ["--since", "soon"],
                  [one, "--since", "1h"], [one, "--mailbox", "A", "--into", "B"]):  # fmt: skip
        assert site.error("deleted", "restore", USER, *wrong) == (65, "invalid"), wrong
    site.cli("deleted", "restore", USER, one, "--mailbox", "Found")
    assert site.json("deleted", "restore", USER, "--since", "1h", "--mailbox", "inbox") == {"restored": 2}
    assert (stored(site), stored(site, "Work")) == (["large", "medium"], [])
    site.cli("task", "await", site.lines("task", "submit", "deleted", "restore", USER, "--since", "1h", "--into", "Found")[0])
    assert (stored(site, "Found"), site.json("deleted", "list", USER)) == (["small", "work"], [])


def test_search_by_size_and_mailbox(site):
    def found(*words):
        return sorted(subjects(site.json("search", *words)["matches"]))

    [size] = [item["bytes"] for item in site.json("search", "--subject", "large")["matches"]]
    assert found("--larger", size) == ["bob", "work"]
    assert found("--larger", size - 1, "--smaller", size + 1) == ["large"]
    assert found("--smaller", size) == ["medium", "small"]
    assert found("--larger", "20K", "--mailbox", "inbox") == ["bob", "large"]
    assert site.lines("search", "--larger", "20K", "--subject", "large")[0].endswith(f"\tlarge\t{size}")
    assert site.lines("search", "--subject", "large")[0].endswith("\tlarge")
    for wrong in (["--larger", "big"], ["--larger", ""], ["--mailbox", ""], ["--smaller", "0"], ["--larger", "2M", "--smaller", "1M"]):
        assert site.error("search", *wrong) == (65, "invalid"), wrong
    site.cli("search", "--mailbox", "Work", "--delete", "--yes")
    assert found() == ["bob", "large", "medium", "small"]


def test_the_largest_users_mailboxes_and_messages(site):
    assert [line.split("\t")[0] for line in site.lines("user", "list", "--largest", "5")] == [BOB, USER]
    assert [item["name"] for item in site.json("mailbox", "list", USER, "--largest", "1")] == ["Work"]
    assert subjects(site.json("message", "list", USER, "--largest", "2", "--long")) == ["large", "medium"]
    assert [site.code("user", "list", "--largest", wrong) for wrong in ("0", "x", "10001")] == [64] * 3


def test_a_terminal_gets_headers_and_readable_sizes_and_a_pipe_does_not(site):
    heading, row = (re.split("  +", line) for line in shown(site, "message", "list", USER, "--largest", "1").splitlines())
    assert heading == ["ID", "SIZE", "DATE", "FROM", "SUBJECT"] and (row[1], *row[3:]) == ("30 KiB", "Sam <sam@example.net>", "large")
    assert all(re.fullmatch(r"\S+\t\d+\t\S+", line) for line in site.lines("message", "list", USER))
    assert set(site.json("message", "list", USER)[0]) == {"id", "bytes", "date"}
    site.cli("quota", "set", USER, "--bytes", "50G")
    assert "  50 GiB  " in shown(site, "quota", "show", USER) and "\t53687091200\t" in site.lines("quota", "show", USER)[0]
    assert shown(site, "health").split()[:3] == ["COMPONENT", "STATUS", "CAUSE"]


def test_a_long_list_has_every_subject(site):
    path = site.directory / "many.mbox"
    path.write_text("".join(f"From sam@example.net Thu Jan  1 00:00:00 2026\nSubject: {number}\n\nx\n\n" for number in range(300)))
    site.cli("import", USER, path, "--mailbox", "Many")
    assert sorted(map(int, stored(site, "Many"))) == list(range(300))


def test_from_to_and_user_work_everywhere(site):
    site.cli("deliver", "--from", "pat@example.com", BOB, stdin=message("alias"))
    assert site.json("trace", "--user", BOB, "--from", "pat@example.com") == site.json("trace", "--to", BOB, "--from", "example.com")
    assert "pat@example.com" in site.cli("trace", "--user", BOB).stdout.decode()
    assert "pat@example.com" not in site.cli("trace", "--user", USER).stdout.decode()
    assert site.json("queue", "list", "--from", USER, "--to", BOB) == []
    assert site.lines("mailbox", "rights", "Work", "--user", USER) == site.lines("mailbox", "rights", USER, "Work")
    assert site.lines("message", "list", "--user", USER) == site.lines("message", "list", USER)
    for twice in (["queue", "list", "--from", USER, "--sender", BOB], ["trace", "--user", USER, "--to", BOB],
                  ["message", "list", USER, "--user", BOB], ["message", "list", "--user", USER, "--user", BOB]):  # fmt: skip
        assert site.code(*twice) == 64, twice
    assert "; also --from" in " ".join(site.cli("help", "queue", "list").stdout.decode().split())
