# SPDX-License-Identifier: Apache-2.0
"""Records which changes each test reaches. It is also a pytest plugin."""

import json
import os
import pathlib
import time
from collections.abc import Iterator
from typing import Any

from measuring.mutants import MUTANTS_MAX, WORK

RECORDS = WORK / "reach"


class Probe:
    """A file in which the programs of one test at a time mark the changes that they reach. See mutation.h."""

    def __init__(self, name: str) -> None:
        self.path = RECORDS / f"{name}.marks"
        self.path.write_bytes(bytes(MUTANTS_MAX))
        self.path.chmod(0o666)
        self.started = time.monotonic()

    def record(self, test: str, has_passed: bool) -> None:
        with open(self.path, "r+b") as marks:  # in place, because running servers have it mapped
            reached = [number for number, mark in enumerate(marks.read()) if mark]
            marks.seek(0)
            marks.write(bytes(MUTANTS_MAX))
        now = time.monotonic()
        with open(self.path.with_suffix(".jsonl"), "a", encoding="utf-8") as records:
            records.write(json.dumps({"test": test, "seconds": now - self.started, "reached": reached, "passed": has_passed}) + "\n")
        self.started = now


def records() -> Iterator[dict[str, Any]]:
    """Yields the newest record of each test."""
    paths = sorted(RECORDS.glob("*.jsonl"), key=lambda path: path.stat().st_mtime)
    yield from {one["test"]: one for path in paths for one in map(json.loads, path.read_text().splitlines())}.values()


class Plugin:
    def __init__(self) -> None:
        self.probe = Probe(f"pytest-{os.getpid()}-{time.time_ns()}")
        self.has_passed = True
        os.environ["POSTHOUSE_REACHED"] = str(self.probe.path)

    def pytest_runtest_logstart(self) -> None:
        self.probe.started, self.has_passed = time.monotonic(), True

    def pytest_runtest_logreport(self, report: Any) -> None:
        self.has_passed &= not report.failed
        if report.when == "teardown":
            self.probe.record(str(pathlib.PurePath("tests") / report.nodeid), self.has_passed)


def pytest_configure(config: Any) -> None:
    if hasattr(config, "workerinput") or not config.getoption("numprocesses"):
        config.pluginmanager.register(Plugin())
