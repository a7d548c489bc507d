# SPDX-License-Identifier: Apache-2.0
"""A backup keeps the last good copy of a message, and is not misled by a wrong date."""

import datetime
import hashlib
import json

import pytest

from support.account import Account
from support.backups import FAILURE, SEGMENTS, backup_metrics, generations, random_message, rewrite_manifest
from support.damage import flip, place_of
from support.posthouse import Server
from support.problems import repairing

pytestmark = pytest.mark.extended

MESSAGES = [random_message(number, 400_000) for number in range(5)]


@pytest.fixture
def site(make_server, make_account, tmp_path):
    server = make_server(settings=SEGMENTS)
    return server, make_account(on=server), tmp_path / "back?ups"


def back_up(server, directory, *options, code=0):
    result = server.cli("--json", "backup", directory, *options, check=False)
    assert result.returncode == code, result.stderr
    return json.loads(result.stdout)


def damage(server, number, path=None):
    segment, offset, length = place_of(server, "bodyContent", number)
    flip(path or segment, offset + length // 2)


def assert_restores(directory, account, messages, *options):
    server = Server(settings=SEGMENTS)
    server.cli("restore", directory, *options)
    with server:
        Account(server, account.user, account.password).assert_holds(*messages)


@pytest.mark.parametrize("later", [0, 4], ids=["open segment", "full segment"])
def test_damage_is_named_and_stops_pruning_until_the_message_is_gone(site, later):
    server, account, directory = site
    account.deliver(MESSAGES[0])
    good = back_up(server, directory, "--keep", 2)["generation"]
    account.deliver(*MESSAGES[1:1 + later])
    damage(server, 0)
    made = [back_up(server, directory, "--keep", 2, code=65) for _ in range(2)]
    [named] = made[1]["damaged_messages"]
    assert (named["user"], named["mailbox"], named["uid"]) == (account.user, "INBOX", 1)
    assert [one.name for one in generations(directory)] == [good] + [one["generation"] for one in made]
    assert FAILURE in backup_metrics(server)
    assert b"1 damaged record" in server.cli("health", check=False).stdout
    assert server.cli("backup", directory, "--prune", "--keep", 1, check=False).returncode == 74
    wrong = back_up(server, directory, "--verify", code=65)["wrong"]
    assert [one["generation"] for one in wrong if named["message"] in one["text"]] == [one["generation"] for one in made]
    assert [one["damaged"] for one in back_up(server, directory, "--list")] == [0, 1, 1]
    assert_restores(directory, account, MESSAGES[:1], "--generation", good)

    server.cli("message", "delete", account.user, named["message"])
    server.cli("deleted", "purge", account.user, "--days", "0")
    assert back_up(server, directory, "--keep", 1)["removed"] == 3
    assert FAILURE not in backup_metrics(server)
    assert back_up(server, directory, "--verify")["records"] >= later


def test_damage_in_the_store_does_not_reach_a_shared_segment(site):
    server, account, directory = site
    account.deliver(*MESSAGES)
    server.restart()  # seals the full segments
    back_up(server, directory, "--keep", 1)
    damage(server, 0)
    back_up(server, directory, "--keep", 1)
    assert_restores(directory, account, MESSAGES)


def test_a_shared_segment_that_an_earlier_release_copied_with_damage_is_taken_again(site):
    server, account, directory = site
    account.deliver(*MESSAGES)
    server.restart()
    back_up(server, directory, "--keep", 1)
    shared = min((directory / "segments").iterdir())
    damage(server, 0, shared)

    def as_of_earlier_release(manifest):
        [entry] = [one for one in manifest["files"] if one["path"].endswith(shared.name)]
        entry["sha256"] = hashlib.sha256(shared.read_bytes()).hexdigest()
        del entry["checked"]

    rewrite_manifest(generations(directory)[0], as_of_earlier_release)
    assert "was damaged when it was copied" in back_up(server, directory, "--verify", code=65)["wrong"][0]["text"]
    assert back_up(server, directory, "--keep", 1)["removed"] == 1
    assert_restores(directory, account, MESSAGES)


def test_a_rotten_file_of_a_kept_generation_stops_pruning(site):
    server, account, directory = site
    account.deliver(MESSAGES[0])
    good = back_up(server, directory, "--keep", 2)["generation"]
    account.deliver(*MESSAGES[1:])
    server.restart()
    back_up(server, directory, "--keep", 2)
    shared = min((directory / "segments").iterdir())
    damage(server, 0, shared)
    assert shared.name in back_up(server, directory, "--keep", 2, code=65)["not_pruned"]
    assert_restores(directory, account, MESSAGES[:1], "--generation", good)
    shared.unlink()
    assert back_up(server, directory, "--keep", 2)["removed"] == 2
    back_up(server, directory, "--verify")


def move_in_time(generation, days):
    """Rename a generation, as if the clock had been wrong by that much when it was made."""
    form = "%Y%m%dT%H%M%S.%fZ"
    name = (datetime.datetime.strptime(generation.name, form) + datetime.timedelta(days=days)).strftime(form)

    def rename(manifest):
        manifest.update(json.loads(json.dumps(manifest).replace(generation.name, name)))

    rewrite_manifest(generation, rename)
    generation.rename(generation.with_name(name))
    return name


def test_a_generation_from_the_future_is_never_the_newest(site, tmp_path):
    server, account, directory = site
    back_up(server, directory, "--keep", 1)
    future = move_in_time(generations(directory)[0], 366)
    refused = server.cli("restore", directory, "--to", tmp_path / "target", check=False)
    assert refused.returncode == 67 and b"--generation" in refused.stderr
    assert server.cli("backup", directory, check=False).returncode == 73

    account.deliver(MESSAGES[0])
    made = [back_up(server, directory, "--keep", 1) for _ in range(2)]
    assert [one["removed"] for one in made] == [0, 1]
    listed = back_up(server, directory, "--list")
    assert [(one["generation"], one["future"]) for one in listed] == [(future, True), (made[1]["generation"], False)]
    assert f"{future} is dated in the future".encode() in server.cli("restore", directory, "--to", tmp_path / "target").stderr
    assert_restores(directory, account, MESSAGES[:1])
    assert_restores(directory, account, [], "--generation", future)


@pytest.mark.problem("BACKUP_KEPT")
def test_backups_after_a_jump_of_the_date_remove_nothing_for_a_week(site):
    server, _, directory = site
    back_up(server, directory, "--keep", 1)
    move_in_time(generations(directory)[0], -366)
    for _ in range(2):
        assert "366 days" in back_up(server, directory, "--keep", 1)["not_pruned"]
    with repairing(server, "backup-not-pruned", "366 days"):
        for generation in generations(directory):
            move_in_time(generation, -8)
        assert back_up(server, directory, "--keep", 1)["removed"] == 3
