# SPDX-License-Identifier: Apache-2.0
"""Prints one line for each finished task, and the summary of the run."""

from testrun.task import ROOT, Task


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


def summarize(tasks: list[Task]) -> int:
    """Prints the failures and the totals. Returns the exit status of the run."""
    passed = sum(task.result.passed for task in tasks)
    failures = [name for task in tasks for name in task.result.failures]
    skips = [name for task in tasks for name in task.result.skips]
    for task in tasks:
        if task.result.tail and (task.result.failures or task.result.late):
            print(f"\n==== {task.name}: {task.log.relative_to(ROOT)}\n{task.result.tail}")
    if skips:
        print("\nSkipped:\n  " + "\n  ".join(skips))
    late = [name for task in tasks for name in task.result.late]
    if late:
        print("\nPassed only at the second try:\n  " + "\n  ".join(late))
    if failures:
        print("\nFailed:\n  " + "\n  ".join(failures))
    if passed + len(failures) == 0:
        failures.append("nothing ran")
    print(f"\n{passed} passed, {len(failures)} failed, {len(skips)} skipped", flush=True)
    return 1 if failures else 0
