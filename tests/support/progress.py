# SPDX-License-Identifier: Apache-2.0
"""Limits a command's time without progress, so that a slow machine does not fail a build or a suite.

Progress is output. A silent command has stalled in either of two cases:

- It has been idle for the limit. Time in which it computes or waits for a processor does not count.
- It has used CPU_FACTOR times the limit in CPU time. This ends an endless loop, and other work on the machine does not affect it.
"""

import contextlib
import dataclasses
import os
import pathlib
import select
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Sequence
from typing import Any

CPU_FACTOR = 4
BUSY_SHARE = 0.2  # of one processor; an idle Cassandra node uses less
SAMPLE_SECONDS = 5.0
PROC = pathlib.Path("/proc")


@dataclasses.dataclass
class Silence:
    """What a command has spent since its last output."""

    limit_s: float
    idle_s: float = 0.0
    cpu_s: float = 0.0

    def add(self, elapsed_s: float, cpu_s: float, is_runnable: bool) -> None:
        self.cpu_s += cpu_s
        if not is_runnable and cpu_s < BUSY_SHARE * elapsed_s:
            self.idle_s += elapsed_s

    def stall(self) -> str | None:
        """Describes the stall, if a limit is reached."""
        if self.idle_s >= self.limit_s:
            return f"no output in {self.idle_s:.0f} s of idle time"
        if self.cpu_s >= CPU_FACTOR * self.limit_s:
            return f"no output in {self.cpu_s:.0f} s of CPU time"
        return None


@dataclasses.dataclass
class Outcome:
    status: int
    cpu_seconds: float
    stall: str | None  # why the command was killed


def read_stat(directory: pathlib.Path) -> list[bytes]:
    """Returns the fields of proc(5)'s stat file from the state on, or none if the process has ended."""
    try:
        return (directory / "stat").read_bytes().rpartition(b")")[2].split()
    except OSError:
        return []


def process_tree(root: int) -> dict[int, float]:
    """Returns the CPU seconds of ROOT and of each descendant, including those of the children each has reaped."""
    stats = {int(path.name): fields for path in PROC.iterdir() if path.name.isdigit() and (fields := read_stat(path))}
    tree = {}
    generation = {root} & stats.keys()
    while generation:
        for pid in generation:
            tree[pid] = sum(map(int, stats[pid][11:15])) / os.sysconf("SC_CLK_TCK")
        generation = {pid for pid, fields in stats.items() if int(fields[1]) in generation}
    return tree


def has_runnable_thread(pid: int) -> bool:
    try:
        return any(read_stat(thread)[:1] == [b"R"] for thread in (PROC / str(pid) / "task").iterdir())
    except OSError:
        return False


def kill_tree(root: int) -> None:
    """Kills ROOT and its descendants, also those in sessions of their own."""
    for pid in process_tree(root):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


def watch(process: subprocess.Popen[bytes], output_size: Callable[[], int], limit_s: float) -> Outcome:
    """Waits for PROCESS to end, and kills it if it stalls."""
    interval_s = min(SAMPLE_SECONDS, limit_s / 5)
    silence = Silence(limit_s)
    size, cpu_s, sampled_at = 0, 0.0, time.monotonic()
    stall = None
    with open(os.pidfd_open(process.pid), "rb") as ended:
        while stall is None and not select.select([ended], [], [], interval_s)[0]:
            tree = process_tree(process.pid)
            previous_size, previous_cpu_s, previous_at = size, cpu_s, sampled_at
            size, cpu_s, sampled_at = output_size(), sum(tree.values()), time.monotonic()
            if size != previous_size:
                silence = Silence(limit_s)
                continue
            # The sum falls when a descendant is orphaned.
            silence.add(sampled_at - previous_at, max(0.0, cpu_s - previous_cpu_s), any(map(has_runnable_thread, tree)))
            stall = silence.stall()
    if stall is not None:
        kill_tree(process.pid)
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    return Outcome(process.returncode, usage.ru_utime + usage.ru_stime, stall)


def run(command: Sequence[str | os.PathLike[str]], limit_s: float, **options: Any) -> subprocess.CompletedProcess[bytes]:
    """Runs COMMAND without input and captures its output. A stall is reported at the end of stderr. OPTIONS go to Popen."""
    with tempfile.TemporaryFile() as stdout, tempfile.TemporaryFile() as stderr:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=stdout, stderr=stderr, **options)
        try:
            outcome = watch(process, lambda: sum(os.fstat(file.fileno()).st_size for file in (stdout, stderr)), limit_s)
        except BaseException:
            kill_tree(process.pid)
            process.wait()
            raise
        stdout.seek(0)
        stderr.seek(0)
        note = f"\nkilled: {outcome.stall}\n".encode() if outcome.stall else b""
        return subprocess.CompletedProcess(command, outcome.status, stdout.read(), stderr.read() + note)
