# SPDX-License-Identifier: Apache-2.0
"""Sieve actions, administrator scripts and Junk filing on SQLite."""

import json

import pytest

from support import filing
from support.filing import ERROR, LISTENERS, SETTINGS, User, message, replies
from support.posthouse import Server

pytestmark = pytest.mark.asan


@pytest.fixture(scope="module")
def shared():
    with Server({**SETTINGS, "quota": {"warnings": []}}, listeners=LISTENERS) as server:
        server.domain_add("example.org")
        yield server


@pytest.mark.parametrize("check", filing.CHECKS, ids=lambda check: check.__name__)
def test_filing(shared, check):
    check(shared)


def test_the_command_line_filters_and_the_history_says_what_happened(shared):
    user = User(shared, 'if size :over 100K { fileinto :create "Large"; addheader "X-Large" "yes"; keep; } else { discard; }')
    shared.deliver(message("small", user.user), user.user)
    shared.deliver(message("large", user.user) + b"0123456789\r\n" * 200000, user.user)
    found = user.mail("size")
    assert [one["mailbox"] for one in found] == ["INBOX", "Large"] and found[0]["size"] - found[1]["size"] == len("X-Large: yes\r\n")
    assert b"discarded" in shared.cli("history", user.user).stdout


def test_every_copy_counts_towards_the_quota(shared):
    full = User(shared, 'fileinto :copy :create "Copy";')
    shared.cli("quota", "set", full.user, "--messages", 3)
    assert [replies(shared, "lmtp", [full.user], message("twice", full.user))[0][0] for _ in range(2)] == [250, 452]
    full.set_script("keep;")
    full.receive("once")
    user = User(shared, f'redirect "{full.user}";')
    user.receive("no room")
    assert len(full.filed()) == 3 and ["full" in one[ERROR] for one in user.mail()] == [True]


def test_a_script_that_is_no_longer_compiled_is_not_read_again(shared):
    def reads():
        return json.loads(shared.cli("status", "--json").stdout)["statements"]["SCRIPT_CONTENT_GET"]["count"]

    users = [User(shared, f'fileinto :create "Box{number}";') for number in range(70)]  # 64 small scripts stay compiled
    users[0].set_script(f'# {"too large to be cached as source " * 200}\nfileinto :create "Box0";')
    for user in users:
        user.receive("first")
    before = reads()
    for user in users:
        user.receive("second")
    assert reads() == before
    users[1].set_script('fileinto :create "Changed";')
    users[1].receive("third")
    assert users[1].filed() == [("Box1", "first"), ("Box1", "second"), ("Changed", "third")]
    for number in (0, 2, 69):
        assert users[number].filed() == [(f"Box{number}", "first"), (f"Box{number}", "second")]


def test_administrator_scripts(make_server, tmp_path):
    scripts = {
        "before.sieve": 'if header :is "subject" "blocked" { discard; stop; } addheader "X-Site" "seen";',
        "after.sieve": 'include :global "shared";',
        "global/shared.sieve": 'if header :is "subject" "late" { fileinto :create "Late"; }',
    }
    (tmp_path / "global").mkdir()
    for name, text in scripts.items():
        (tmp_path / name).write_text(filing.REQUIRE + text)
    sieve = {
        "before": [str(tmp_path / "before.sieve")],
        "after": [str(tmp_path / "after.sieve")],
        "global_directory": str(tmp_path / "global"),
    }
    server = make_server(settings={"sieve": sieve}, listeners=LISTENERS)
    plain, filtering = User(server), User(server, 'if exists "X-Site" { fileinto :create "Mine"; }')
    for user in (plain, filtering):
        user.receive("blocked")
        user.receive("late")
    assert (plain.filed(), filtering.filed()) == ([("Late", "late")], [("Mine", "late")])

    server.stop()
    (tmp_path / "after.sieve").write_text("keep;\nfrobnicate;")
    result = server.cli("serve", check=False)
    assert result.returncode != 0 and b"after.sieve: line 2, column 1" in result.stderr
