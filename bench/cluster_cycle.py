# SPDX-License-Identifier: Apache-2.0
"""The part of bench/cluster that delivers, fetches and deletes the same mail on Apache James and Posthouse, on one Cassandra node."""

import argparse
import pathlib
import sys
import time

import measure
from cluster_james import Comparison, Figures, Target, started, until_steady
from cluster_run import MESSAGE_BYTES, USERS

# The quiet seconds that end each step. Posthouse's last work on a deletion starts five seconds after it.
QUIET_SECONDS = {"deliver": 1, "fetch": 1, "delete": 7}
QUIET_CPU = 0.25  # of a processor, for the server and Cassandra together
IDLE_SECONDS = 5
BACKGROUND_SECONDS_MAX = 300


def await_background(comparison: Comparison, target: Target, seconds: int) -> None:
    def cpu_seconds() -> float:
        return float(comparison.node.cpu_seconds() + measure.cpu_s(target.pid))

    quiet = 0
    for _ in range(BACKGROUND_SECONDS_MAX):
        before = cpu_seconds()
        time.sleep(1)
        quiet = quiet + 1 if cpu_seconds() - before < QUIET_CPU else 0
        if quiet == seconds:
            return
    raise RuntimeError(f"{target.title}: the background work did not end")


def load(comparison: Comparison, target: Target, work: str, count: int) -> Figures:
    if work == "deliver":
        options = {"size": MESSAGE_BYTES, "count": count, "reset": 1, "first": comparison.first}
        comparison.first += count
        result = comparison.load(work, target.ports["lmtp"], connections=comparison.connections, **options)
    else:
        result = comparison.load(work, target.ports["pop3"], connections=comparison.connections)
    if result["messages"] != count:
        raise RuntimeError(f"{target.title}: {work} handled {result['messages']} of {count} messages: {result['refusals']}")
    print(f"{target.title}: {work} in {result['seconds']:.1f} s", file=sys.stderr, flush=True)
    return result


def step(comparison: Comparison, target: Target, work: str, count: int) -> Figures:
    """Returns the totals of the step and of the background work that it causes, and their duration."""
    before = comparison.totals(target) | {"seconds": time.monotonic()}
    load(comparison, target, work, count)
    await_background(comparison, target, QUIET_SECONDS[work])
    return {key: value - before[key] for key, value in (comparison.totals(target) | {"seconds": time.monotonic()}).items()}


def cycle(comparison: Comparison, target: Target, count: int) -> Figures:
    """Returns the totals of each step per message, without what the idle site uses in the same time."""
    steps = {work: step(comparison, target, work, count) for work in QUIET_SECONDS}
    before = comparison.totals(target)
    time.sleep(IDLE_SECONDS)
    idle = {key: (value - before[key]) / IDLE_SECONDS for key, value in comparison.totals(target).items()}
    table = "messagev3" if target.keyspace == "james" else "content"
    if comparison.session.execute(f"SELECT * FROM {target.keyspace}.{table} LIMIT 1").one():  # noqa: S608
        raise RuntimeError(f"{target.title}: a deleted message is still stored")
    return {work: {key: (one[key] - rate * one["seconds"]) / count for key, rate in idle.items()} for work, one in steps.items()}


def run(options: argparse.Namespace, directory: pathlib.Path, binaries: pathlib.Path) -> Figures:
    count = options.cycle * USERS
    with started(options, directory, binaries, options.james_connections) as (comparison, (james, *_, ours)):
        targets = [james, ours]
        until_steady(lambda: 1 / sum(load(comparison, james, work, 2 * count)["seconds"] for work in QUIET_SECONDS))
        await_background(comparison, james, QUIET_SECONDS["delete"])
        cycle(comparison, ours, 2 * count)
        rounds: dict[str, list[Figures]] = {target.title: [] for target in targets}
        for number in range(options.rounds):
            for target in targets[::-1] if number % 2 else targets:
                rounds[target.title].append(cycle(comparison, target, count))
        return {"rounds": rounds, "count": count}
