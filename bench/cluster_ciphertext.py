# SPDX-License-Identifier: Apache-2.0
"""The part of bench/cluster that gives Apache James and Posthouse the same encrypted mail, in turn, on one Cassandra node."""

import argparse
import pathlib
import random
import re

import measure
from cluster_james import Comparison, Figures, Target, started, until_steady
from cluster_run import await_quiet

from support.cassandra import Node

MIX = {10: 50, 100: 35, 1024: 12, 5120: 2, 15360: 1}  # messages in a hundred, by KiB of content
SINGLE_SIZES = (1024, 15360)
CONNECTIONS = 8


def mix_sizes() -> list[int]:
    sizes = [size for size, count in MIX.items() for _ in range(count)]
    random.Random(1).shuffle(sizes)  # noqa: S311
    return sizes


def peak_mib(pid: int) -> float:
    """Returns the sum of the peak resident sizes of a process tree since the last call."""
    total = 0
    for one in measure.tree(pid):
        total += sum(map(int, re.findall(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{one}/status").read_text(encoding="ascii"))))
        pathlib.Path(f"/proc/{one}/clear_refs").write_text("5", encoding="ascii")
    return total / 1024


def stored_bytes(node: Node, keyspace: str) -> int:
    node.nodetool("flush")
    await_quiet(node)
    return sum(path.stat().st_size for path in node.directory.glob(f"**/{keyspace}/*/*.db"))


def deliver(comparison: Comparison, target: Target, sizes: list[int], count: int) -> Figures:
    peak_mib(target.pid)
    result = comparison.deliver(target, ciphertext=",".join(map(str, sizes)), count=count)
    return result | {"peak_mib": peak_mib(target.pid)}


def compare(comparison: Comparison, targets: list[Target], options: argparse.Namespace) -> Figures:
    sizes, count = mix_sizes(), options.ciphertext * 100
    until_steady(lambda: comparison.rate(targets[0], ciphertext=10, seconds=max(1, options.warm_up // 6)))
    for target in targets:
        deliver(comparison, target, [10], 10 * count)
        deliver(comparison, target, sizes, count)
    before = {target.title: stored_bytes(comparison.node, target.keyspace) for target in targets}
    rounds: dict[str, list[Figures]] = {target.title: [] for target in targets}
    for number in range(options.rounds):
        for target in targets[::-1] if number % 2 else targets:
            await_quiet(comparison.node)
            rounds[target.title].append(deliver(comparison, target, sizes, count))
    mean_bytes = sum(sizes) * 1024 / len(sizes)
    stored = {
        target.title: (stored_bytes(comparison.node, target.keyspace) - before[target.title])
        / (mean_bytes * max(1, sum(one["done"] for one in rounds[target.title])))
        for target in targets
    }
    single = {target.title: [deliver(comparison, target, [size], 2 * CONNECTIONS) for size in SINGLE_SIZES] for target in targets}
    counts = {"accepted": comparison.accepted.total(), "listed": comparison.count_stored(targets)}
    return {"rounds": rounds, "stored": stored, "single": single, "mix": MIX, "sizes": SINGLE_SIZES, "connections": CONNECTIONS, **counts}


def run(options: argparse.Namespace, directory: pathlib.Path, binaries: pathlib.Path) -> Figures:
    with started(options, directory, binaries, CONNECTIONS) as (comparison, targets):
        return compare(comparison, targets, options)
