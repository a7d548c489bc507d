# SPDX-License-Identifier: Apache-2.0
"""Background jobs in `status` and the metrics, and their independence of the wall clock."""

import datetime
import pathlib
import re
import time

import pytest
from conftest import USER, Store

from support import logins, preload, support_login
from support.metrics import metrics_of
from support.process import until
from support.site import is_closed

ROOT = pathlib.Path(__file__).resolve().parents[2]
MESSAGE = b"Subject: jobs\r\n\r\nHello.\r\n"


def jobs(server):
    return {job["name"]: job for job in server.json("status")["jobs"]}


def problems(server, *options):
    return [line for line in server.lines("status", *options) if line.startswith("PROBLEM")]


def test_a_failing_job_is_reported_until_it_succeeds():
    start = int(time.time())
    with Store() as server:
        server.add_alice()
        until(lambda: jobs(server)["history"]["runs"])
        found = jobs(server)
        assert found.keys() >= {"account-states", "checkpoint", "compaction", "sessions", "task-schedule", "tasks"}
        assert (found["history"]["interval_ms"], found["checkpoint"]["interval_ms"]) == (1000, None)
        assert start <= datetime.datetime.fromisoformat(found["history"]["last_success"]).timestamp() <= time.time()
        assert [name for name, job in found.items() if job["failing"] or job["last_error"]] == [] and problems(server) == []

        directory = server.data_dir / "history"
        aside = directory.rename(server.data_dir / "aside")
        server.deliver(MESSAGE, USER)
        until(lambda: jobs(server)["history"]["failing"])
        runs = jobs(server)["history"]["runs"]
        until(lambda: jobs(server)["history"]["runs"] > runs)  # a run without work is no recovery
        job = jobs(server)["history"]
        error = job["last_error"]
        assert error["class"] == "not found" and re.fullmatch(r".*/history/[\d-]+\.jsonl: No such file or directory", error["message"])
        line = f"PROBLEM       background job history failed at {error['time']}: {error['message']}"
        assert problems(server) == problems(server, "--full") == [line]
        metrics = metrics_of(server)
        assert metrics.by("posthouse_job_failing", "name") == {"history": 1}
        assert metrics.by("posthouse_job_failures_total", "name") == {"history": job["failures"]}
        assert start <= metrics.by("posthouse_job_last_success_timestamp_seconds", "name")["history"] <= time.time()

        aside.rename(directory)
        server.deliver(MESSAGE, USER)
        until(lambda: not jobs(server)["history"]["failing"])
        assert jobs(server)["history"]["last_error"] == error and problems(server) == []


def test_the_manual_lists_every_job():
    sources = "".join(path.read_text() for path in (ROOT / "src").rglob("*.c") if not path.name.endswith("_test.c"))
    names = re.findall(r'(?:ph_periodic_options\)\{\s*\.name = |new_job\(journal, )"([^"]+)"', sources)
    names += ["retries", *re.findall(r'ph_retries_options\)\{[^}]*?\.name = "([^"]+)"', sources)]  # the first is the default
    section = (ROOT / "docs/tasks/monitoring.md").read_text().split("## Background jobs")[1].split("\n## ")[0]
    assert set(re.findall(r"`([\w-]+)`", "".join(re.findall(r"^\|[^|]*\|", section, re.M)))) == set(names)
    assert max(map(len, names)) <= 15


@pytest.fixture(scope="module")
def set_back():
    """A server whose wall clock is a day ahead of the kernel's. Each deadline on that clock is as far away as after a step back."""
    server = Store(settings=support_login.SETTINGS | {"jmap": {"push": "any"}}, listeners=logins.listeners("admin", "jmap"))
    server.prefix = preload.prefix(preload.CLOCK_OFFSET, server.directory, CLOCK_OFFSET_SECONDS=86400)
    with server:
        server.domain_add("example.org")
        yield server


def test_a_support_session_ends_after_the_clock_is_set_back(set_back):
    user, helper = support_login.add_pair(set_back, "clock")
    support_login.grant(set_back, user, helper)
    with support_login.session(set_back, user, helper) as session:
        support_login.grant(set_back, user, helper, "--for", "2s")
        assert is_closed(session)


@pytest.mark.parametrize("name", ["history", "http-timeouts", "jmap-push"])
def test_jobs_run_after_the_clock_is_set_back(set_back, name):
    runs = jobs(set_back)[name]["runs"]
    until(lambda: jobs(set_back)[name]["runs"] > runs)
