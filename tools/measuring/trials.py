# SPDX-License-Identifier: Apache-2.0
"""Runs tests in the tree of the mutants. A test is a pytest id that starts with tests/, or the name of a program in meson."""

import collections
import concurrent.futures
import dataclasses
import functools
import itertools
import json
import os
import subprocess
import tempfile
from typing import Any

from support import progress

from measuring import reach
from measuring.counts import ROOT
from measuring.mutants import TREE, Mutant

BUILD = TREE / "build/release"
# They need no Cassandra node and no other mail program. `programs` are the unit tests, and the contract suites on SQLite and on the
# simulated Cassandra.
SUITES = ["programs", "tests/cli", "tests/wire", "tests/recovery", "tests/isolation", "tests/faults", "tests/simulation"]
LIMITS = ["prlimit", f"--data={6 << 30}", "--core=0"]  # a changed loop may never end
PYTEST = ["/usr/bin/python3", "-m", "pytest", "-q", "-rfE", "--tb=short"]


@dataclasses.dataclass
class Verdict:
    caught_by: str | None
    tests: int  # that reach the change
    tried: int

    def __str__(self) -> str:
        if self.caught_by:
            return f"caught by {self.caught_by}"
        return f"survived {self.tried} of the {self.tests} tests that reach it" if self.tests else "no test reaches it"


@functools.cache
def programs() -> dict[str, dict[str, Any]]:
    tests = json.loads((BUILD / "meson-info/intro-tests.json").read_text())
    return {test["name"]: test for test in tests if "posthouse:cassandra" not in test["suite"]}


def run(command: list[str], env: dict[str, str], seconds: float | None) -> tuple[int | None, str]:
    """Returns the exit status and the output. The status is None if COMMAND was killed after SECONDS."""
    env = os.environ | {"PYTHONPATH": str(ROOT / "tools"), "PYTHONDONTWRITEBYTECODE": "1"} | env
    with tempfile.TemporaryFile("w+", errors="replace") as output:
        process = subprocess.Popen([*LIMITS, *command], cwd=TREE, env=env, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        try:
            status = process.wait(seconds)
        except subprocess.TimeoutExpired:
            progress.kill_tree(process.pid)
            process.wait()
            status = None
        output.seek(0)
        return status, output.read()


def run_program(name: str, env: dict[str, str], seconds: float | None) -> bool:
    return run(programs()[name]["cmd"], programs()[name]["env"] | env, seconds)[0] == 0


def record_program(name: str) -> bool:
    probe = reach.Probe(name.replace("/", "-"))
    probe.record(name, has_passed := run_program(name, {"POSTHOUSE_REACHED": str(probe.path)}, 900))
    return has_passed


def record_reach(subject: str, jobs: int) -> None:
    """Runs the tests of SUBJECT with no change turned on, and prints those that fail. Raises ValueError if none could run."""
    reach.RECORDS.mkdir(exist_ok=True)
    if subject.startswith("tests/"):
        options = ["-m", "not peer and not thorough", f"--numprocesses={jobs}"] if subject in SUITES else []
        status, output = run([*PYTEST, "-p", "measuring.reach", "--timeout=300", *options, subject], {}, None)
        print(output[-2000:].strip(), flush=True)
        if status not in (0, 1):  # 1: some tests failed
            raise ValueError(f"pytest could not run {subject}")
        return
    if not (names := [name for name in programs() if subject in ("programs", name)]):
        raise ValueError(f"{subject} does not start with tests/, and is no program of `meson test --list` that runs without Cassandra")
    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        for name, has_passed in zip(names, pool.map(record_program, names), strict=True):
            if not has_passed:
                print(f"FAILED {name}", flush=True)


def first_failure(tests: list[dict[str, Any]], env: dict[str, str]) -> str | None:
    """TESTS are one program, or pytest ids of one suite. A test that hangs has failed."""
    seconds = 30 + 3 * sum(test["seconds"] for test in tests)
    names: list[str] = [test["test"] for test in tests]
    if not names[0].startswith("tests/"):
        return None if run_program(names[0], env, seconds) else names[0]
    status, output = run([*PYTEST, "-x", "-vv", *names], env, seconds)
    if status == 0:
        return None
    # pytest prints each id before the test runs, and stops at the first failure.
    if started := [name for name in names if f"\n{name} " in output]:
        return max(started, key=lambda name: output.index(f"\n{name} "))
    raise RuntimeError(f"pytest ended with status {status}:\n{output[-2000:]}")


def choose(tests: list[dict[str, Any]], seconds: float) -> list[dict[str, Any]]:
    """Returns those of TESTS that fit into SECONDS: the fastest of each file, then the second fastest, and so on."""
    files = collections.defaultdict(list)
    for test in sorted(tests, key=lambda one: float(one["seconds"])):
        files[test["test"].partition("::")[0]].append(test)
    ordered = [test for rank in itertools.zip_longest(*files.values()) for test in rank if test is not None]
    spent = itertools.accumulate((test["seconds"] for test in ordered), initial=0)
    return [test for test, before in zip(ordered, spent, strict=False) if before < seconds]


def judge(mutant: Mutant, records: list[dict[str, Any]], seconds: float) -> Verdict:
    """A failure counts only if the same test passes without the change."""
    tests = [test for test in records if test["passed"] and mutant.number in test["reached"]]
    chosen = choose(tests, seconds)
    groups = collections.defaultdict(list)
    for test in chosen:
        groups["/".join(test["test"].split("/")[:2]) if test["test"].startswith("tests/") else test["test"]].append(test)
    for group in sorted(groups.values(), key=lambda group: sum(test["seconds"] for test in group)):
        while group and (name := first_failure(group, {"POSTHOUSE_MUTANT": str(mutant.number)})):
            if first_failure([test for test in group if test["test"] == name], {}) is None:
                return Verdict(name, len(tests), len(chosen))
            group[:] = [test for test in group if test["test"] != name]
    return Verdict(None, len(tests), len(chosen))
