# SPDX-License-Identifier: Apache-2.0
"""Measures the cost of a work in a running server: its CPU time, or the instructions that it runs outside the kernel."""

import contextlib
import dataclasses
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator

import measure


@dataclasses.dataclass
class Reading:
    """Has its value when the context that yielded it has ended."""

    value: float = 0


class Meter:
    """The CPU time of a process tree."""

    key = "cpu_ms"  # of the value in the results
    unit = "CPU ms"
    digits = 3

    def prefix(self, _directory: pathlib.Path) -> list[str]:
        """Returns the words before the command of a server. A server that has any must run without its sandbox."""
        return []

    @contextlib.contextmanager
    def reading(self, pid: int, _label: str) -> Iterator[Reading]:
        reading = Reading()
        before = measure.cpu_s(pid)
        yield reading
        reading.value = (measure.cpu_s(pid) - before) * 1000


class Instructions(Meter):
    key = "instructions"
    unit = "instructions"
    digits = 0


class HardwareCounter(Instructions):
    event = "instructions:u"

    def is_available(self) -> bool:
        if shutil.which("perf") is None:
            return False
        probe = subprocess.run(["perf", "stat", "-x,", "-e", self.event, "true"], capture_output=True, text=True, check=False)
        return self.count(probe.stderr) > 0

    @staticmethod
    def count(output: str) -> float:
        """A processor with two types of cores has a line for each."""
        return sum(float(number) for number in re.findall(r"^([\d.]+),", output, re.M))

    @contextlib.contextmanager
    def reading(self, pid: int, _label: str) -> Iterator[Reading]:
        reading = Reading()
        command = ["perf", "stat", "-x,", "-e", self.event, "-p", str(pid), "--delay=-1", "--control=fd:0,1"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as perf:
            assert perf.stdin is not None and perf.stdout is not None and perf.stderr is not None
            try:
                print("enable", file=perf.stdin, flush=True)
                perf.stdout.readline()
                yield reading
            finally:
                perf.send_signal(signal.SIGINT)
            output = perf.stderr.read()
        reading.value = self.count(output)
        if reading.value == 0:
            raise RuntimeError(f"perf counted nothing:\n{output}")


class Callgrind(Instructions):
    """Keeps the last profile of each label in a directory, for callgrind_annotate."""

    def __init__(self, profiles: pathlib.Path) -> None:
        self.profiles = profiles
        profiles.mkdir(parents=True, exist_ok=True)
        self.dumps = tempfile.TemporaryDirectory(prefix="posthouse-callgrind-")

    def prefix(self, directory: pathlib.Path) -> list[str]:
        # The stores fill faster without instrumentation. The first reading switches it on.
        return ["valgrind", "--tool=callgrind", "--instr-atstart=no", "--fair-sched=yes", f"--log-file={directory}/valgrind.log",
                f"--callgrind-out-file={self.dumps.name}/%p"]  # fmt: skip

    @staticmethod
    def tell(pid: int, *words: str) -> None:
        subprocess.run(["vgdb", f"--pid={pid}", *words], capture_output=True, check=True)

    @contextlib.contextmanager
    def reading(self, pid: int, label: str) -> Iterator[Reading]:
        reading = Reading()
        self.tell(pid, "instrumentation", "on", "-c", "zero")
        yield reading
        self.tell(pid, "dump")
        [dump] = pathlib.Path(self.dumps.name).glob(f"{pid}.*")
        profile = pathlib.Path(shutil.move(dump, self.profiles / label)).read_text(errors="replace")
        reading.value = int(re.findall(r"^totals: (\d+)", profile, re.M)[0])


def choose(counts_instructions: bool, profiles: pathlib.Path) -> Meter:
    if not counts_instructions:
        return Meter()
    if HardwareCounter().is_available():
        return HardwareCounter()
    if shutil.which("valgrind") is None:
        sys.exit("--instructions needs perf with hardware counters, or valgrind")
    return Callgrind(profiles)
