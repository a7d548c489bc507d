# SPDX-License-Identifier: Apache-2.0
"""Runs tasks in parallel lanes, in the order of their list and of their needs. While a test can run, only one lane builds."""

import contextlib
import os
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Callable

from support import progress

from testrun.report import report, report_progress
from testrun.task import ROOT, Result, Task

PROGRESS_SECONDS = 30.0


class Scheduler:
    def __init__(self, tasks: list[Task], lanes: int, on_end: Callable[[Task], None] = lambda _: None) -> None:
        self.lanes = lanes
        self.on_end = on_end
        self.changed = threading.Condition()  # guards the members below
        self.waiting = list(tasks)
        self.succeeded: dict[str, bool] = {}  # of each finished task
        self.active: list[Task] = []
        self.running: dict[str, subprocess.Popen[bytes]] = {}
        self.stopped = False

    def run(self) -> None:
        lanes = [threading.Thread(target=self.lane, daemon=True) for _ in range(self.lanes)]
        for lane in lanes:
            lane.start()
        started = time.monotonic()
        for lane in lanes:
            lane.join(PROGRESS_SECONDS)
            while lane.is_alive():
                with self.changed:
                    report_progress(time.monotonic() - started, self.active, len(self.waiting))
                lane.join(PROGRESS_SECONDS)

    def stop(self) -> None:
        """Kills the running commands and starts no more."""
        with self.changed:
            self.stopped = True
            self.waiting.clear()
            for process in self.running.values():
                kill(process)
            # A download is a function, and its commands are not in `running`.
            for pid in progress.process_tree(os.getpid()).keys() - {os.getpid()}:
                progress.kill_tree(pid)
            self.changed.notify_all()

    def lane(self) -> None:
        while True:
            with self.changed:
                task = self.take()
                while task is None and self.waiting:
                    self.changed.wait()
                    task = self.take()
                if task is None:
                    return
            self.execute(task)
            with self.changed:
                self.succeeded[task.name] = not task.result.failures
                self.active.remove(task)
                self.changed.notify_all()

    def take(self) -> Task | None:
        """Returns the first task whose needs are met. Fails the tasks that need a failed one."""
        for task in list(self.waiting):
            if failed := [need for need in task.needs if self.succeeded.get(need) is False]:
                self.waiting.remove(task)
                task.result = Result(failures=[f"{task.name}: not run, {failed[0]} failed"])
                self.succeeded[task.name] = False
                report(task)
        ready = [task for task in self.waiting if all(self.succeeded.get(need) for need in task.needs)]
        is_building = any(task.is_build for task in self.active)
        chosen = min(ready, key=lambda task: task.is_build and is_building, default=None)
        if chosen is not None and self.active and any(task.is_alone for task in [chosen, *self.active]):
            return None
        if chosen is not None:
            self.waiting.remove(chosen)
            self.active.append(chosen)
        elif not self.waiting:
            self.changed.notify_all()
        return chosen

    def execute(self, task: Task) -> None:
        started = time.monotonic()
        try:
            if task.service is not None:
                shutil.rmtree(task.service.directory / "data", ignore_errors=True)  # of a first try
                task.service.start()
            status, output = call(task, task.command) if callable(task.command) else self.spawn(task, task.command)
            task.result = task.read(task, status, output)
        except Exception as error:  # without a result, the task would count as passed
            task.result = Result(failures=[task.name], tail=f"the test runner failed: {error!r}")
        if task.service is not None:
            task.cpu_seconds += task.service.cpu_seconds()
            task.service.kill()
        task.seconds = time.monotonic() - started
        if not self.stopped:
            self.on_end(task)
            report(task)

    def spawn(self, task: Task, command: list[str]) -> tuple[int, str]:
        env = {**os.environ, "PATH": "/usr/bin:/bin:" + os.environ["PATH"], "PYTHONDONTWRITEBYTECODE": "1", **task.env}
        with open(task.log, "wb") as log:
            process = subprocess.Popen(
                command, cwd=ROOT, env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT, start_new_session=True
            )
            with self.changed:
                self.running[task.name] = process
                if self.stopped:
                    kill(process)
            outcome = progress.watch(process, lambda: os.fstat(log.fileno()).st_size, task.stall_s)
            if outcome.stall is not None:
                kill(process)
                log.write(f"\nkilled: {outcome.stall}\n".encode())
            with self.changed:
                del self.running[task.name]
        task.cpu_seconds = outcome.cpu_seconds
        return outcome.status, task.log.read_text(encoding="utf-8", errors="replace")


def call(task: Task, function: Callable[[], object]) -> tuple[int, str]:
    try:
        function()
    except Exception as error:
        task.log.write_text(f"{error}\n", encoding="utf-8")
        return 1, str(error)
    return 0, ""


def kill(process: subprocess.Popen[bytes]) -> None:
    """Kills the descendants of PROCESS, and the orphans in its process group."""
    if process.returncode is None:
        progress.kill_tree(process.pid)
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
