# SPDX-License-Identifier: Apache-2.0
"""Prints the progress of a run, one line for each finished task, and the summary."""

import collections
import contextlib
import re
from collections.abc import Sequence

from testrun.journal import Version
from testrun.task import ROOT, Task

SLOWEST_TESTS = 10
# How ninja and tools/lint, pytest, and meson show their progress.
PROGRESS = re.compile(rb"^\[(\d+/\d+)\]|\[ *(\d+%)\]$|^ *(\d+/\d+) ", re.M)


def progress_of(task: Task) -> str:
    with contextlib.suppress(OSError):
        if found := PROGRESS.findall(task.log.read_bytes()):
            return f"{task.name} {b''.join(found[-1]).decode()}"
    return task.name


def report_progress(seconds: float, active: list[Task], waiting: int) -> None:
    clock = f"{seconds // 60:.0f}:{seconds % 60 // 1:02.0f}"
    print(f"     [{clock}] {', '.join(map(progress_of, active))}; {waiting} more to start", flush=True)


def report(task: Task) -> None:
    result = task.result
    verdict = "FAIL" if result.failures else "ok"
    counts = "" if task.is_build else f"{result.passed:4} passed"
    if result.failures and not task.is_build:
        counts += f", {len(result.failures)} failed"
    if result.skips:
        counts += f", {len(result.skips)} skipped"
    name = f"{task.name} again" if task.is_second else task.name
    print(f"{verdict:4} {name:24} {task.seconds:6.1f} s ({task.cpu_seconds:5.0f} s of CPU) {counts}", flush=True)


def report_costs(tasks: list[Task], budgets: dict[str, int], has_budgets: bool) -> None:
    """Prints the CPU time of each step with its budget, and the slowest tests. An overrun does not fail the run."""
    used: dict[str, float] = collections.defaultdict(float)
    for task in tasks:
        used[task.step or task.name] += task.cpu_seconds
    print(f"\n{'CPU seconds':26} {'used':>6} {'budget' if has_budgets else '':>6}")
    for name, seconds in used.items():
        if (budget := budgets.get(name)) is not None and seconds > 0:
            warning = "  warning: over budget (tools/testrun/suites.py)" if seconds > budget else ""
            print(f"  {name:24} {seconds:6.0f}" + (f" {budget:6}{warning}" if has_budgets else ""))
    print(f"  {'total':24} {sum(used.values()):6.0f}" + (f" {sum(budgets.get(name, 0) for name in used):6}" if has_budgets else ""))
    durations = collections.Counter({name: seconds for task in tasks for name, seconds in task.result.durations.items()})
    if durations:
        print("\nSlowest tests:", *(f"{seconds:8.1f} s  {name}" for name, seconds in durations.most_common(SLOWEST_TESTS)), sep="\n")


def summarize_release(tasks: list[Task], before: Version, after: Version) -> int:
    """Summarizes the release tier, which also fails after a skip or a pass at the second try, or if the sources changed during the run."""
    errors = [f"{name}: passed only at the second try" for task in tasks for name in task.result.late]
    errors += [f"{name}: skipped" for task in tasks for name in task.result.skips]
    if after.tree != before.tree:
        errors.append(f"the sources changed during the run, from {before} to {after}")
    return summarize(tasks, errors, f"The release tier passed on {before}.")


def summarize(tasks: list[Task], errors: Sequence[str] = (), success: str = "") -> int:
    """Prints the failures with ERRORS, or else SUCCESS, and the totals. Returns the exit status of the run."""
    passed = sum(task.result.passed for task in tasks)
    failures = [name for task in tasks for name in task.result.failures] + list(errors)
    skips = [name for task in tasks for name in task.result.skips]
    for task in tasks:
        if task.result.tail and (task.result.failures or task.result.late):
            print(f"\n==== {task.name}: {task.log.relative_to(ROOT)}\n{task.result.tail}")
    if skips:
        print("\nSkipped:\n  " + "\n  ".join(skips))
    late = [name for task in tasks for name in task.result.late]
    if late:
        print(f"\n{len(late)} passed only at the second try:\n  " + "\n  ".join(late))
    if failures:
        print("\nFailed:\n  " + "\n  ".join(failures))
    if passed + len(failures) == 0:
        failures.append("nothing ran")
    if success and not failures:
        print(f"\n{success}")
    print(f"\n{passed} passed, {len(failures)} failed, {len(skips)} skipped", flush=True)
    return 1 if failures else 0
