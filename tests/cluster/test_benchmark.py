# SPDX-License-Identifier: Apache-2.0
"""`make bench-cluster` at its smallest size. It checks that the benchmark works, not how fast the server is."""

import json
import subprocess

import pytest

from support.posthouse import BINARY, ROOT

pytestmark = pytest.mark.long

SMALLEST = (
    "--nodes 1 --posthouse 1 --delays 1 --profiles lwt-free --heap 512 --warm-up 2 --seconds 2 --rate 10 --saturation 1 --rounds 1 "
    "--alone 0 --james 0 --throttled 0 --section small"
)


def test_the_load_test_runs_in_two_datacenters():
    command = [ROOT / "bench" / "cluster", *SMALLEST.split(), "--build", BINARY.parent]
    result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout[-4000:] + result.stderr[-4000:]
    assert "lwt-free" in json.loads((ROOT / "build" / "bench-small.json").read_text(encoding="utf-8"))["delays"]["1"]


def test_the_experiment_of_james_3623_runs_with_both_servers():
    options = "--section small --founding deferred,james-weak --nodes 1 --heap 768 --warm-up 3 --seconds 2 --rate 10"
    command = [ROOT / "bench" / "cluster", *options.split(), "--build", BINARY.parent]
    result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout[-4000:] + result.stderr[-4000:]
    rows = json.loads((ROOT / "build" / "bench-small.json").read_text(encoding="utf-8"))["founding"]
    assert rows["james-weak"]["paxos_writes"] > rows["deferred"]["paxos_writes"] == 0
