# SPDX-License-Identifier: Apache-2.0
"""Gives failed tests a second try, one task at a time, after everything else has ended."""

import dataclasses
from collections.abc import Callable

from testrun.task import Result, Task

MAX_FAILURES = 20  # load does not explain more than this


def second_try(task: Task) -> Task:
    """Returns a copy of TASK that runs only the failed tests, serially."""
    assert isinstance(task.command, list)
    second = dataclasses.replace(task, result=Result(), is_second=True)
    suite = f"tests/{task.name.split(':')[0]}"
    dropped = ("--numprocesses", "--dist", "--junitxml")
    command = [word for word in task.command if word != suite and not word.startswith(dropped)]
    if suite in task.command:
        command.append(f"--junitxml={second.log.with_suffix('.xml')}")
    second.command = command + task.result.again
    return second


def settle(first: Result, second: Result) -> bool:
    """Updates FIRST with the outcome of its second try. Returns False if that failed in another way, which decides nothing."""
    if not set(second.failures) <= set(first.failures):
        if not second.final:
            return False
        first.failures += [name for name in second.final if name not in first.failures]
    else:
        first.late = [name for name in first.failures if name not in second.failures + first.final]
        first.passed += len(first.late)
        first.failures = [name for name in first.failures if name not in first.late]
    if second.final:
        first.tail += "\n---- second try\n" + second.tail
    return True


def run_again(tasks: list[Task], execute: Callable[[Task], None]) -> None:
    failed = [task for task in tasks if task.result.again]
    if sum(len(task.result.failures) for task in failed) > MAX_FAILURES:
        return
    for task in failed:
        for _ in range(2):  # a second try that decides nothing is repeated once
            second = second_try(task)
            execute(second)
            if settle(task.result, second.result):
                break
            print("     in another way: " + ", ".join(second.result.failures), flush=True)
