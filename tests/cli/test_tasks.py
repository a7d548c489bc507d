# SPDX-License-Identifier: Apache-2.0
"""Tasks: commands that the server does by itself, seen from the command line. The one that serves is denormalize-metadata, at
a rate that leaves time to look."""

import pathlib
import threading
import time

import pytest

from support.account import Account

from conftest import PASSWORD, USER

pytestmark = [pytest.mark.asan, pytest.mark.tsan]

MESSAGES = 12  # two rows each
PATIENCE_SECONDS = 60
STATUSES_OF_THE_END = ("completed", "canceled", "failed")


@pytest.fixture
def busy(online):
    """A server with some mail."""
    online.add_alice()
    for number in range(MESSAGES):
        online.deliver(f"Subject: {number}\r\n\r\nbody\r\n".encode(), USER)
    return online


def submit(server, *words):
    task = server.json("task", "submit", *words)
    assert task["status"] in ("waiting", "inProgress", "completed")
    assert task["submittedFrom"] == "mx.example.org"
    return task["taskId"]


def wait_for(server, task, wanted):
    """The task, once WANTED says so of it."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        seen = server.json("task", "show", task)
        if wanted(seen):
            return seen
        assert time.monotonic() < deadline, seen
        time.sleep(0.1)


def progress_of(task):
    return task["additionalInformation"].get("progress", {"done": 0})


def test_a_task_is_done_while_nobody_waits(busy):
    task = submit(busy, "denormalize-metadata", "--rate", "0")
    done = busy.json("task", "await", task)
    assert done["type"] == "denormalize-metadata" and done["status"] == "completed"
    assert done["submitDate"] <= done["startedDate"] <= done["completedDate"]
    assert done["executedOn"] == "mx.example.org"
    information = done["additionalInformation"]
    assert information["arguments"] == {"rate": "0"}
    assert information["result"]["rows"] == 2 * MESSAGES
    assert information["progress"]["done"] == 2 * MESSAGES and information["progress"]["secondsLeft"] == 0
    assert information["findingCount"] == 0 and information["findings"] == []
    assert [one["status"] for one in busy.json("task", "list")] == ["completed"]
    assert busy.json("task", "list", "failed") == []
    assert busy.lines("task", "list")[0].split("\t")[:3] == [task, "denormalize-metadata", "completed"]


def test_the_store_is_checked_by_a_task(busy):
    done = busy.json("task", "await", submit(busy, "check", "--full"))
    assert done["status"] == "completed" and done["additionalInformation"]["arguments"] == {"full": True}
    assert done["additionalInformation"]["result"]["messages"] == MESSAGES
    progress = progress_of(done)
    assert progress["done"] == progress["of"] == 2 * MESSAGES  # each with its content


def test_progress_is_seen_and_a_task_can_be_canceled(busy):
    task = submit(busy, "denormalize-metadata", "--rate", "1")
    seen = wait_for(busy, task, lambda one: progress_of(one)["done"] > 1)
    assert seen["status"] == "inProgress"
    assert set(progress_of(seen)) >= {"done", "of", "rate", "secondsLeft", "rows"}
    assert busy.json("task", "cancel", task)["status"] in ("cancelRequested", "canceled")
    ended = wait_for(busy, task, lambda one: one["status"] in STATUSES_OF_THE_END)
    assert ended["status"] == "canceled" and ended["cancelledFrom"] == "mx.example.org" and "canceledDate" in ended
    assert busy.code("task", "await", task) == 75
    assert busy.json("task", "cancel", task) == ended


def test_the_second_waits_for_the_first(busy):
    first = submit(busy, "denormalize-metadata", "--rate", "4", "--dry-run")
    second = submit(busy, "denormalize-metadata", "--rate", "0")
    third = submit(busy, "denormalize-metadata", "--rate", "0")
    assert busy.json("task", "cancel", third)["status"] in ("cancelRequested", "canceled")
    assert wait_for(busy, third, lambda one: one["status"] == "canceled").get("startedDate") is None
    busy.cli("task", "await", second)
    ends = {one["taskId"]: one for one in busy.json("task", "list", "completed")}
    assert ends[first]["completedDate"] <= ends[second]["startedDate"]


@pytest.mark.parametrize("end", ["stop", "kill9"])
def test_a_task_goes_on_after_a_restart(busy, end):
    task = submit(busy, "denormalize-metadata", "--rate", "4")
    waiting = submit(busy, "denormalize-metadata", "--rate", "0")
    begun = wait_for(busy, task, lambda one: progress_of(one)["done"] > 1)
    getattr(busy, end)()
    assert busy.json("task", "show", task)["status"] == "inProgress"
    busy.start()
    busy.cli("task", "await", task)
    busy.cli("task", "await", waiting)
    done = busy.json("task", "show", task)
    assert done["status"] == "completed" and done["startedDate"] == begun["startedDate"]
    assert done["additionalInformation"]["result"]["resumed"] == (end == "stop")  # it says how far it is when it is told to end
    assert [line["status"] for line in busy.events("task") if line["id"] == task] == ["resumed", "completed"]


def test_a_task_that_fails_says_why(busy):
    busy.user_add("bob@example.org", PASSWORD)
    first = submit(busy, "expire", USER, "--age", "30", "--rate", "1", "--yes")  # two of the same operation never run at once
    task = submit(busy, "expire", "bob@example.org", "--age", "30", "--yes")
    busy.cli("user", "remove", "bob@example.org", "--yes")
    busy.cli("task", "cancel", first)
    assert busy.code("task", "await", task) == 67
    failed = busy.json("task", "show", task)
    assert failed["status"] == "failed" and "failedDate" in failed
    error = failed["additionalInformation"]["error"]
    assert error["class"] == "not found" and "bob@example.org" in error["text"]


@pytest.mark.parametrize("words,why", [
    (["expire", USER, "--age", "old", "--yes"], "--age"),
    (["expire", "nobody@example.org", "--age", "3", "--yes"], "nobody@example.org"),
    (["denormalize-metadata", "--rate", "fast"], "--rate"),
    (["fix-pop3-inconsistencies"], "check --repair"),
    (["solve-message-inconsistencies"], "check --repair"),
    (["solve-mailbox-inconsistencies"], "check --repair"),
    (["recompute-counters"], "James"),
    (["remove-orphaned-content"], "embedded store"),
    (["recompute-quotas", "nobody@example.org"], "nobody@example.org"),
    (["deleted", "restore", USER, "one"], "a message id"),
    (["deleted", "purge", "nobody@example.org", "--yes"], "nobody@example.org"),
    (["index", "rebuild", "nobody@example.org"], "nobody@example.org"),
    (["account", "export", "nobody@example.org"], "nobody@example.org"),
    (["account", "import", USER, "none"], "transfer/none"),
])  # fmt: skip
def test_what_could_not_even_begin_is_refused(busy, words, why):
    result = busy.cli("task", "submit", *words, check=False)
    assert result.returncode in (65, 67) and why in result.stderr.decode(), result.stderr
    assert busy.json("task", "list") == []


def test_what_is_no_task(store):
    store.domain_add("example.org")
    assert store.error("task", "show", "00000000-0000-1000-8000-000000000000") == (67, "not found")
    assert store.error("task", "cancel", "one") == (67, "not found")
    assert store.json("task", "list") == []
    is_online = store.process is not None
    assert store.error("task", "submit", "status") == ((65, "invalid") if is_online else (69, "unavailable"))
    assert store.code("task", "submit", "nothing") == 64
    assert store.code("task", "submit", "denormalize-metadata", "--age", "3") == 64


def test_exports_of_one_user_do_not_meet(busy):
    leftover = busy.data_dir / "transfer" / ".interrupted" / "cur"
    leftover.mkdir(parents=True)
    tasks = [threading.Thread(target=busy.cli, args=["account", "export", USER]) for _ in range(4)]
    for one in tasks:
        one.start()
    for one in tasks:
        one.join()
    folders = list((busy.data_dir / "transfer").iterdir())
    assert len(folders) == 4 and not leftover.exists()
    assert [len(list((folder / "cur").iterdir())) for folder in folders] == [MESSAGES] * 4


def test_an_account_goes_out_and_comes_in(busy):
    """As tasks, into a folder of the server and from it."""
    before = busy.json("message", "list", USER)
    exported = busy.json("task", "await", submit(busy, "account", "export", USER))
    assert exported["status"] == "completed", exported
    found = exported["additionalInformation"]["result"]
    assert found["messages"] == len(before) > 0
    assert pathlib.Path(found["path"]) == busy.data_dir / "transfer" / found["name"]
    assert (pathlib.Path(found["path"]) / "dovecot-uidlist").is_file()
    assert [path.name for path in (busy.data_dir / "transfer").iterdir()] == [found["name"]]

    busy.user_add("bob@example.org", PASSWORD)
    for expected in (len(before), 0):  # again, there is nothing new
        imported = busy.json("task", "await", submit(busy, "account", "import", "bob@example.org", found["name"]))
        assert imported["additionalInformation"]["result"]["imported"] == expected
    kept = [Account(busy, user, PASSWORD).uidl() for user in (USER, "bob@example.org")]
    assert kept[0] == kept[1] and len(kept[0]) == len(before)
    bad = pathlib.Path(found["path"])
    for folder in (".Aaa", ".C..D", ".Work"):  # the second has no name that a mailbox may have
        for part in ("cur", "new", "tmp"):
            (bad / folder / part).mkdir(parents=True)
        (bad / folder / "cur" / "1.a.b:2,").write_bytes(b"Subject: x\n\n")
    result = busy.json("account", "import", "bob@example.org", found["name"])
    assert result["imported"] == 2 and len(result["problems"]) > 0, result
    for name in ("../transfer", "/etc", ".hidden", ""):
        assert busy.error("account", "import", USER, name) == (65, "invalid")
    assert busy.error("account", "import", USER, "none")[1] == "not found"
