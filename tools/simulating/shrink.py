# SPDX-License-Identifier: Apache-2.0
"""Shortens a plan while its run keeps a violation of the same kind."""

import concurrent.futures
import time
from collections.abc import Callable, Iterator

from simulating.runs import Plan, Run, Simulator, Step, Violation

SIMPLEST_SITE = {"preemption": "0", "nodes": "1", "notifications": "0", "vault_days": "0", "digests": "0", "delay_ms": "20",
                 "threshold": "0"}


def without(plan: Plan, unwanted: set[int]) -> Plan:
    """The other steps keep their times. One that waits for the writes of an unwanted step takes its place."""
    steps, carried = [], 0
    for index, step in enumerate(plan.steps):
        carried += step.delay_ms
        if index not in unwanted:
            steps.append(step if step.after_write and index - 1 not in unwanted else Step(carried, step.text))
            carried = 0
    return Plan(plan.site, tuple(steps))


def with_pauses_up_to(plan: Plan, limit_ms: int) -> Plan:
    return Plan(plan.site, tuple(Step(min(step.delay_ms, limit_ms), step.text, step.after_write) for step in plan.steps))


def simpler_sites(plan: Plan) -> Iterator[Plan]:
    servers = max([2, *(ord(step.text[0]) - ord("a") + 1 for step in plan.steps)])
    for key, value in (SIMPLEST_SITE | {"servers": str(servers)}).items():
        if plan.site.get(key, value) != value:
            yield plan.with_site(**{key: value})


class Shrinker:
    def __init__(self, simulator: Simulator, run: Run, is_wanted: Callable[[Violation], bool], jobs: int, seconds: float) -> None:
        self.simulator, self.best, self.is_wanted, self.jobs = simulator, run, is_wanted, jobs
        self.deadline = time.monotonic() + seconds

    def take_first_of(self, plans: list[Plan]) -> int | None:
        """Makes the first of PLANS that still fails the best one, and returns its position."""
        with concurrent.futures.ThreadPoolExecutor(self.jobs) as pool:
            for start in range(0, len(plans), self.jobs):
                if time.monotonic() > self.deadline:
                    break
                for index, run in enumerate(pool.map(self.simulator.run, plans[start:start + self.jobs]), start):
                    if any(map(self.is_wanted, run.violations)):
                        self.best = run
                        return index
        return None

    def remove_runs_of(self, length: int) -> None:
        """Works from the end, where steps are least likely to matter."""
        end = len(self.best.plan.steps)
        while end > 0:
            starts = [max(0, stop - length) for stop in range(end, 0, -length)]
            found = self.take_first_of([without(self.best.plan, set(range(start, min(start + length, end)))) for start in starts])
            end = 0 if found is None else starts[found]

    def shrink(self) -> Run:
        length = len(self.best.plan.steps)
        while length > 1:
            length = (length + 1) // 2
            self.remove_runs_of(length)
        while self.take_first_of(list(simpler_sites(self.best.plan))) is not None:
            pass
        self.remove_runs_of(1)
        self.take_first_of([with_pauses_up_to(self.best.plan, limit_ms) for limit_ms in (6000, 30000)])
        return self.best
