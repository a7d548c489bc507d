# SPDX-License-Identifier: Apache-2.0
"""Recovery survives a second event at any step. recovery_loop.py explains the seeds, and replays them."""

import pytest
from recovery_loop import COMMANDS, EVENTS, Loop, Seed

from support.checkers import verdict

HISTORIES = 4  # they differ in their staff changes, and cover each combination of the options of `restore`
# Three events for each command, and three commands for each event.
SAMPLE = [101005, 2018, 4014, 10020, 13032, 115018, 120150, 22052, 123110]
SAMPLE += [131014, 34009, 135026, 40006, 143060, 145024, 151041, 52012, 154047]
SAMPLE += [255005, 53017]  # each has found a fault


@pytest.fixture(scope="module")
def loop():
    with Loop() as opened:
        yield opened


@pytest.mark.parametrize("seed", map(Seed.of, SAMPLE), ids=str)
def test_sample(loop, seed):
    loop.run(seed)


@pytest.mark.long
@pytest.mark.parametrize("event", EVENTS)
@pytest.mark.parametrize("command", COMMANDS)
def test_every_step(loop, command, event):
    history = (COMMANDS.index(command) + EVENTS.index(event)) % HISTORIES
    seeds = loop.every_seed(history, command, event)
    assert len(seeds) > 10, "steps.c no longer sees the command's calls"
    failures = []
    for seed in seeds:
        try:
            loop.run(seed)
        except Exception as error:
            failures.append((seed, error))
    with verdict():
        assert not failures, "\n".join([*failures[0][1].__notes__, *(f"{seed}: {error}" for seed, error in failures)])
