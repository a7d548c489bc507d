# SPDX-License-Identifier: Apache-2.0
"""Adds faults to a drawn plan, so that most of its steps meet one or two."""

import itertools
import random

from simulating.runs import Plan, Step

# A fault that is repeated is drawn more often. Those that let requests start, and then fail them, find the most.
FAULTS = ["timeouts"] * 4 + ["lag"] * 3 + ["kill"] * 2 + ["cut", "kill-node", "pause", "restart", "clock"]
FAULT_SHARE = 0.2


def draw_fault(draw: random.Random, servers: str, previous: Step) -> Step:
    fault = draw.choice(FAULTS)
    words = [draw.choice([-5, -1, 1, 5] if fault == "clock" else [3, 10, 20, 40] if fault in ("timeouts", "lag", "cut") else [1, 3, 10])]
    words += [draw.randrange(4)] if fault == "kill-node" else []
    if draw.random() < 0.5:
        return Step(0, " ".join([previous.text[0], fault, *map(str, words)]), draw.randint(1, draw.choice([2, 8, 32])))
    delay_ms = draw.randrange(draw.choice([10, 100, 500]))  # the previous step may still be running
    return Step(delay_ms, " ".join([draw.choice(servers), fault, *map(str, words)]))


def harden(plan: Plan, seed: int) -> Plan:
    draw = random.Random(seed)
    servers = "abcd"[: int(plan.site["servers"])]
    steps = []
    for step, following in itertools.zip_longest(plan.steps, plan.steps[1:]):
        steps.append(step)
        if draw.random() < FAULT_SHARE and not (following and following.after_write):  # that one counts the writes of STEP
            steps.append(draw_fault(draw, servers, step))
    return Plan(plan.site, tuple(steps))
