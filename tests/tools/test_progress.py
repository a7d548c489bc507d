# SPDX-License-Identifier: Apache-2.0
"""The limit on time without progress."""

import signal
import sys

from support import progress
from support.process import until


def test_idle_time_counts():
    silence = progress.Silence(100)
    silence.add(99, 3, is_runnable=False)
    assert silence.stall() is None
    silence.add(1, 0, is_runnable=False)
    assert silence.stall() == "no output in 100 s of idle time"


def test_waiting_for_a_processor_does_not_count():
    silence = progress.Silence(100)
    silence.add(100_000, 10, is_runnable=True)
    assert silence.stall() is None


def test_computing_counts_only_toward_the_cpu_limit():
    silence = progress.Silence(100)
    silence.add(1000, 399, is_runnable=False)
    assert silence.stall() is None
    silence.add(1, 1, is_runnable=False)
    assert silence.stall() == "no output in 400 s of CPU time"


def test_status_and_output_are_returned():
    result = progress.run(["sh", "-c", "echo out; echo error >&2; exit 3"], 60)
    assert (result.returncode, result.stdout, result.stderr) == (3, b"out\n", b"error\n")


def test_a_command_that_prints_may_outlast_the_limit():
    result = progress.run(["sh", "-c", "for i in $(seq 40); do echo $i; sleep 0.05; done"], 1)
    assert (result.returncode, result.stderr) == (0, b"")


def test_an_idle_command_is_killed_with_its_descendants():
    result = progress.run(["sh", "-c", "setsid sleep 600 & echo $!; wait"], 0.5)
    assert result.returncode == -signal.SIGKILL and b"of idle time" in result.stderr
    until(lambda: progress.read_stat(progress.PROC / result.stdout.decode().strip())[:1] in ([], [b"Z"]))


def test_an_endless_loop_is_killed():
    result = progress.run([sys.executable, "-c", "while True: pass"], 0.1)
    assert result.returncode == -signal.SIGKILL and b"killed: no output" in result.stderr
