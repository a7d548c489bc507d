# SPDX-License-Identifier: Apache-2.0
"""The simulated Cassandra answers as a real node does. One program (tests/simulation/fidelity) runs on both and prints each result."""

import os
import re
import subprocess

import pytest

from support.cassandra import PATIENCE, Node
from support.posthouse import BINARY

PROGRAMS = BINARY.parent / "tests" / "simulation"
# Seven tables, each with three ways to date its writes.
ALL_KINDS = 21


def run(store, address, keyspace, arguments):
    """Returns the output, split into requests with their results."""
    command = [PROGRAMS / f"statements-{store}", address, keyspace, *map(str, arguments)]
    result = subprocess.run(command, capture_output=True, text=True, timeout=1500)
    assert result.returncode == 0, result.stderr[-2000:]
    return re.split(r"\n(?=\S)", result.stdout)


def compare(node, keyspace, *arguments):
    """Returns the output, once it is the same on both."""
    real = run("real", f"{node.address}:{node.port}", keyspace, arguments)
    simulated = run("simulated", "192.0.2.100:9042", keyspace, arguments)
    seed = ""
    for expected, found in zip(real, simulated, strict=True):
        seed = expected if expected.startswith("seed ") else seed
        assert found == expected, f"{seed}\nCassandra: {expected}\nsimulated: {found}"
    return "\n".join(real)


@pytest.fixture
def keyspace(shared_session):
    """Dropping it also frees its thousands of prepared statements, which would crowd out those of other tests."""
    name = f"simulated_store_{os.getpid()}"
    yield name
    shared_session.execute(f"DROP KEYSPACE IF EXISTS {name}", timeout=120)


@pytest.mark.parametrize("turn", [0, *(pytest.param(turn, marks=pytest.mark.long) for turn in range(1, 10))])
def test_random_statements(node, keyspace, turn):
    output = compare(node, keyspace, "random", turn * ALL_KINDS, ALL_KINDS)
    assert output.count("\n  ok") > 5 * output.count("\n  invalid") > 0


def test_invalid_requests_and_the_limits_of_keys_and_batches(node, keyspace):
    output = compare(node, keyspace, "cases")
    assert "takes 102400 bytes" in output and re.search(r"takes 51\d\d\d bytes", output)


@pytest.mark.long
def test_default_limits(tmp_path):
    """The shared node has smaller commit log segments."""
    node = Node(tmp_path, heap_mib=1024, patience=PATIENCE, settings="commitlog_segment_size: 32MiB\n").start()
    try:
        output = compare(node, "limits", "limits")
    finally:
        node.kill()
    assert "before 2038-01-19\n  ok" in output and "after 2038-01-19\n  invalid" in output and "\n  tombstones" in output
