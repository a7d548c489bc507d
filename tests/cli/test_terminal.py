# SPDX-License-Identifier: Apache-2.0
"""What commands show on a terminal, and what stays the same in a pipe."""

import base64
import json
import re
import shlex
import socket

import pytest
from conftest import SETTINGS, USER, Store
from test_usage import on_terminal

from support.command_help import listed_commands
from support.history_lines import new_id, record

pytestmark = pytest.mark.asan

# Names may have no C0 controls, but texts may.
NAME = "evil\u202e\u2066\u200f"
TEXT = f"{NAME}\x1b[2J\x9b\x7f\x07\tcolumn"
UNSAFE = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]")
MESSAGE = (
    f"From: {NAME}@example.net\r\nSubject: =?utf-8?b?{base64.b64encode(TEXT.encode()).decode()}?=\r\n\r\n{TEXT}\r\n".encode()
    + b"\x9b\xff\rend\r\n"
)


def settings(relay):
    return SETTINGS | {"vault": {"days": 7}, "outbound": {"mode": "relay", "relay_host": f"127.0.0.1:{relay.getsockname()[1]}"}}


@pytest.fixture(scope="module")
def site():
    """A store with hostile text wherever a stranger or a user can put it."""
    # Nothing is sent, but the server has a queue.
    with socket.create_server(("127.0.0.1", 0)) as relay, Store(settings=settings(relay)) as one:
        one.add_alice()
        one.cli("mailbox", "create", USER, NAME)
        one.deliver(MESSAGE, USER)
        one.deliver(MESSAGE, USER)
        one.cli("message", "delete", USER, one.json("message", "list", USER)[0]["id"])
        one.cli("sieve", "put", USER, "main", "--activate", stdin=f'require "fileinto"; fileinto "{NAME}"; # \x9b\n'.encode())
        one.cli("vacation", "set", USER, "--subject", NAME, stdin=f"{TEXT}\nsecond line\n".encode())
        one.cli("user", "set", USER, "--display-name", NAME)
        one.cli("hold", "add", USER, "--reason", NAME)
        one.cli("retention", "set", USER, "never", "--mailbox", NAME)
        record(one, 0, "refused", user=USER, trace=new_id(), sender=TEXT, reason=TEXT + "\nforged row")
        yield one


def shown(site, *words, dialogue=()):
    """Returns what a terminal gets, which must be UTF-8 without controls."""
    text = on_terminal(["--config", site.config_path, *words], dialogue)[1].decode().replace("\r\n", "\n")
    text = text.replace("\r\x1b[K", "").replace("\r\n", "\n")  # the end of a progress line; the CRLF of a message
    assert not UNSAFE.search(text) and "\u200f" not in text, (words, text)
    return text


def listings(site):
    """Returns the example of each command that lists or shows something, and the other readers of strangers' text."""
    found = [["history", USER], ["trace", "--since", "1h"], ["search", "--subject", "evil"], ["audit"], ["deleted", "list", USER],
             ["hold", "list"], ["sieve", "apply", USER, "--dry-run"]]  # fmt: skip
    for name in listed_commands(site.cli("--help").stdout.decode()):
        if name.split()[-1] in ("list", "show") and name != "message show":
            example = site.cli("help", *name.split()).stdout.decode().split("Example:\n")[1]
            found.append(shlex.split(example.replace("\\\n", ""))[1:])
    return found


def test_no_listing_passes_on_control_characters(site):
    with_hostile_text = set()
    for words in listings(site):
        if "evil???" in shown(site, *words):
            with_hostile_text.add(words[0])
        shown(site, "--json", *words)
        result = site.cli(*words, check=False)
        assert not UNSAFE.search((result.stdout + result.stderr).decode()), words
    assert with_hostile_text >= {"history", "trace", "search", "deleted", "hold", "sieve", "mailbox", "vacation", "user", "retention"}


def test_text_cannot_forge_rows_or_columns_in_a_pipe(site):
    [line] = site.lines("deleted", "list", USER)
    assert line.count("\t") == 5 and line.endswith("column")
    assert {line.count("\t") for line in site.lines("history", USER)} == {12}


def test_data_is_exact_in_a_pipe_and_in_json(site):
    [message] = site.json("message", "list", USER)
    assert site.cli("message", "show", USER, message["id"]).stdout.endswith(MESSAGE)
    assert "evil????[2J???\tcolumn\n???end\n" in shown(site, "message", "show", USER, message["id"])
    assert "# ?\n" in shown(site, "sieve", "get", USER)
    assert json.loads(shown(site, "--json", "vacation", "show", USER)) == site.json("vacation", "show", USER)
    assert "\nsecond line" in site.cli("vacation", "show", USER).stdout.decode()


def test_errors_warnings_and_questions_are_escaped(site):
    for words in ([TEXT], ["status", f"--{TEXT}"], ["check-config", "--set", f"{TEXT}=1"], ["sieve", "put", USER, "x", TEXT],
                  ["expire", "all", "--age", "1d", "--mailbox", NAME + "x", "--yes"]):  # fmt: skip
        assert "evil???" in shown(site, *words)
        assert not UNSAFE.search(site.cli(*words, check=False).stderr.decode()), words
    code, question = on_terminal(["--config", site.config_path, "mailbox", "delete", USER, TEXT], [(b"evil????[2J????column", b"n\n")])
    assert code == 77, question


def test_a_terminal_gets_plain_words(site):
    [message] = site.json("message", "list", USER)
    assert re.split("  +", shown(site, "quota", "show"))[:5] == ["USER", "MESSAGES", "MESSAGE LIMIT", "SIZE", "SIZE LIMIT"]
    assert " present " in shown(site, "history", USER, message["id"])
    assert "\tis there\t" in site.lines("history", USER, message["id"])[-1]
    assert {"bytes", "indexed"} <= set(shown(site, "index", "status").split())
    assert {"bytes", "made"} <= set(site.cli("index", "status").stdout.decode().split())


def test_a_wide_table_fits_the_terminal_and_loses_nothing(site):
    lines = on_terminal(["--config", site.config_path, "history", USER], [], 100)[1].decode().splitlines()
    assert lines[0].split()[:2] == ["TIME", "EVENT"] and max(map(len, lines)) <= 100
    assert set(" ".join(site.lines("history", USER)).replace("\u200f", "?").split()) <= set(" ".join(lines).split())
    assert any(line.startswith("    ") and "reason: evil" in line for line in lines)


def test_search_has_a_heading_only_on_a_terminal(site):
    heading, first = [line for line in shown(site, "search", "--subject", "evil").splitlines() if "USER" in line or USER in line][:2]
    assert heading.split()[-7:] == ["USER", "MAILBOX", "PLACE", "ID", "DATE", "FROM", "SUBJECT"] and "\t" not in first[:100]
    assert [line.split("\t")[0] for line in site.lines("search", "--subject", "evil")] == [USER, USER]


def test_statistics_leave_out_leading_zeros_on_a_terminal(online):
    assert len(re.findall(r"(?m)^20", shown(online, "statistics"))) == 2
    assert len(re.findall(r"(?m)^20", online.cli("statistics").stdout.decode())) > 30


def test_status_is_short_on_a_terminal(site):
    short = shown(site, "status")
    assert len(short.splitlines()) < 10 and "\nqueue         empty\n" in short
    assert re.search(r"(?s)\nqueue +empty\n.*\nSTATEMENT ", shown(site, "status", "--full"))
    piped = site.cli("status").stdout.decode()
    assert "\nSTATEMENT " in piped and "\nqueue  " not in piped
    assert site.json("status")["queue"] == {"messages": 0, "deferred": 0, "held": 0, "bytes": 0}


def test_mistaken_arguments_are_explained(site):
    assert site.error("history", "alcie@example.org") == (67, "not found")
    assert b"`posthouse trace`" in site.cli("history", "all", check=False).stderr
    site.alias_add("team@example.org", USER, "group")
    result = site.cli("alias", "remove", "team@example.org", USER, check=False)
    assert result.returncode == 67 and b"use --type group" in result.stderr
