# SPDX-License-Identifier: Apache-2.0
"""Measures how many changes of the cluster's code the simulator's search finds. See docs/internals/simulation.md.

Each result is a file in build/cluster-mutation, so an interrupted measurement continues where it stopped."""

import argparse
import concurrent.futures
import contextlib
import functools
import json
import os
import pathlib
import re
import resource
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any

from simulating import known
from simulating.runs import Plan, Simulator, Step

from measuring import cluster, mutants
from measuring.cluster import WORK

CANDIDATES_PER_CHANGE = 10
CALM_STEPS, CALM_DELAY_MS = 30, 6000
CALM_PLANS_PER_CHANGE = 4
SCHEDULES = 5
SEEDS_PER_CHANGE = 10**5
MEMORY_BYTES = 6 << 30  # a changed loop may never end
EVENT = re.compile(r" *[\d.]+ +(\w: .*?) \([\d.]+ s\)(.*)")


@functools.cache
def sample() -> dict[str, Any]:
    return dict(json.loads(cluster.SAMPLE.read_text()))


def load(name: str) -> Any:
    path = WORK / f"{name}.json"
    return json.loads(path.read_text()) if path.exists() else None


def save(name: str, result: Any) -> None:
    (WORK / f"{name}.new").write_text(json.dumps(result))
    (WORK / f"{name}.new").replace(WORK / f"{name}.json")


def once(name: str, compute: Callable[[], Any]) -> Any:
    if load(name) is None:
        save(name, compute())
    return load(name)


def changed(number: int) -> dict[str, str]:
    return {"POSTHOUSE_MUTANT": str(number)}


@contextlib.contextmanager
def probe(reached: list[int]) -> Iterator[dict[str, str]]:
    """Yields the environment in which programs mark the changes that they reach, and then adds those to REACHED."""
    with tempfile.NamedTemporaryFile() as marks:
        marks.truncate(mutants.MUTANTS_MAX)
        yield {"POSTHOUSE_REACHED": marks.name}
        reached.extend(number for number, mark in enumerate(pathlib.Path(marks.name).read_bytes()) if mark)


# ---- Whether a change alters a result ----


def passes(name: str, env: dict[str, str], seconds: float) -> bool:
    program = sample()["programs"][name]
    try:
        return subprocess.run(program["cmd"], env=os.environ | program["env"] | env, capture_output=True, timeout=seconds,
                              check=False).returncode == 0
    except subprocess.TimeoutExpired:
        return False


def calm_plan(seed: int) -> Plan:
    """Has no faults, and its steps rarely overlap, so that its results do not depend on timing."""
    simulator = Simulator(cluster.SIMULATOR)
    plan, faults = simulator.draw(seed), simulator.names_of("faults")
    return Plan(plan.site, tuple(Step(CALM_DELAY_MS, step.text) for step in plan.steps if step.action not in faults)[:CALM_STEPS])


def replies(plan: Plan, env: dict[str, str]) -> set[str]:
    """Returns each request of the history with its outcome and the messages that it listed, without times."""
    trace = Simulator(cluster.SIMULATOR, env).run(plan, "steps").trace
    return {f"{event[1]} {' '.join(sorted(event[2].split()))}" for line in trace if (event := EVENT.fullmatch(line))}


def record(witness: str | int) -> Any:
    """Runs a contract suite or the calm plan of a seed with no change turned on."""
    def compute() -> dict[str, Any]:
        started, result = time.monotonic(), dict[str, Any](witness=witness, reached=[])
        with probe(result["reached"]) as env:
            if isinstance(witness, str):
                result["is_usable"] = passes(witness, env, 900)
            else:
                plan = calm_plan(witness)
                result["replies"] = sorted(replies(plan, env))
                result["is_usable"] = bool(result["replies"])
        return result | {"seconds": time.monotonic() - started}

    return once(f"witness-{str(witness).replace('/', '-')}", compute)


def find_evidence(number: int, records: list[dict[str, Any]]) -> dict[str, Any]:
    """A reply counts if all SCHEDULES have it without the change, and none has it with the change."""
    reaching = sorted((one for one in records if one["is_usable"] and number in one["reached"]), key=lambda one: one["seconds"])
    for one in (one for one in reaching if "replies" not in one):
        if not passes(one["witness"], changed(number), 30 + 5 * one["seconds"]):
            return {"evidence": f"{one['witness']} fails"}
    for one in [one for one in reaching if "replies" in one][:CALM_PLANS_PER_CHANGE]:
        plan = calm_plan(one["witness"])
        lost = set(one["replies"])
        for schedule in range(SCHEDULES):
            lost = lost and lost - replies(plan.rescheduled(schedule), changed(number))
            lost = lost and lost & replies(plan.rescheduled(schedule), {})
        if lost:
            return {"evidence": f"the calm plan of seed {one['witness']} lacks `{min(lost)}`"}
    return {"evidence": None, "is_reached": bool(reaching)}


def screen(number: int, records: list[dict[str, Any]]) -> Any:
    return once(f"screened-{number}", lambda: find_evidence(number, records))


# ---- The search ----


def children_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def search(number: int, seconds: float) -> Any:
    """A violation counts only if the same plan has none without the change, under all SCHEDULES. Each search has a process to itself."""
    state = load(f"searched-{number}") or {"runs": 0, "seconds": 0, "found": None}
    plain, faults = Simulator(cluster.SIMULATOR), known.faults()
    while not state["found"] and state["seconds"] < seconds:
        seed = ((sample()["seed"] + 1) * mutants.MUTANTS_MAX + number) * SEEDS_PER_CHANGE + state["runs"]
        plan, before = plain.draw(seed), children_seconds()
        found = known.unexplained(Simulator(cluster.SIMULATOR, changed(number)).run(plan), faults)
        state |= {"runs": state["runs"] + 1, "seconds": state["seconds"] + children_seconds() - before}
        if found and any(known.unexplained(plain.run(plan.rescheduled(one)), faults) for one in range(SCHEDULES)):
            print(f"Seed {seed} fails without a change.", flush=True)
        elif found:
            state["found"] = f"seed {seed}: {found[0].kind}"
        save(f"searched-{number}", state)
    return state


def limit_resources() -> None:
    resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_BYTES, MEMORY_BYTES))
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))


def choose(pool: concurrent.futures.Executor, candidates: list[mutants.Mutant]) -> list[mutants.Mutant]:
    """Returns the first candidates that alter a result, and prints those that it passes over."""
    records = list(pool.map(record, [*sample()["programs"], *range(1, sample()["plans"] + 1)]))
    for one in records:
        if not one["is_usable"]:
            print(f"Not used, because it fails without a change: {one['witness']}")
    kept: list[mutants.Mutant] = []
    while candidates and (missing := sample()["count"] - len(kept)):
        some, candidates = candidates[:missing], candidates[missing:]
        for mutant, result in zip(some, pool.map(functools.partial(screen, records=records), [one.number for one in some]), strict=True):
            kept += [mutant] if result["evidence"] else []
            reason = result["evidence"] or ("no result differs" if result["is_reached"] else "no suite or calm plan reaches it")
            print(f"{mutant}\n    {'kept' if result['evidence'] else 'dropped'}: {reason}", flush=True)
    return kept


def measure(options: argparse.Namespace) -> None:
    if options.seed is not None or not cluster.SAMPLE.exists():
        settings = {"seed": 1 if options.seed is None else options.seed, "count": options.count, "plans": options.plans}
        cluster.create(settings, min(options.count * CANDIDATES_PER_CHANGE, mutants.MUTANTS_MAX), options.tests or [""], options.jobs)
    candidates = [mutants.Mutant.read(one) for one in sample()["mutants"]]
    with concurrent.futures.ProcessPoolExecutor(options.jobs, initializer=limit_resources) as pool:
        kept = [one for one in candidates if one.number in options.only] if options.only else choose(pool, candidates)
        print(f"\nSearching for up to {options.seconds:g} CPU seconds with each change:", flush=True)
        found = 0
        for mutant, state in zip(kept, pool.map(functools.partial(search, seconds=options.seconds), [one.number for one in kept]),
                                 strict=True):
            found += bool(state["found"])
            print(f"{mutant}\n    {state['found'] or 'not found'}, after {state['runs']} runs and {state['seconds']:.0f} s", flush=True)
    print(f"\nfound {found}/{len(kept)}")
