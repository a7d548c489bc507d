# SPDX-License-Identifier: Apache-2.0
"""Steps meet at the writes of other steps, and a search reaches the rare paths."""

import concurrent.futures
import itertools
import os
import re

import pytest
from simulating import known, reach, shrink, sweep
from simulating.runs import ROOT, Plan, Step

PROFILES = ["deferred", "lwt-free", "lwt"]


def test_a_step_starts_after_a_write_or_after_the_previous_step(simulator):
    run = simulator.run(Plan.parse("+1 a remove-user ann\n@5 b deliver bob\n+9 a passwd cat\n@999 b deliver cat\n"), "steps")
    time_of = {what: next(float(line.split()[0]) for line in run.trace if what in line)
               for what in ("a remove-user ann", "b deliver bob", "user remove ann", "user passwd cat", "b deliver cat")}
    assert time_of["a remove-user ann"] < time_of["b deliver bob"] < time_of["user remove ann"]
    assert time_of["user passwd cat"] == time_of["b deliver cat"]
    assert run.reached["step-after-write"] == 1 and run.violations == []
    assert any("deliver m3 to ann: done" in line for line in run.trace), "the freed name goes to a new person"


def test_a_shortened_plan_counts_the_writes_of_the_same_step():
    plan = Plan.parse("+1 a deliver ann\n+2 a remove-user ann\n@7 a lag 1\n")
    assert Plan.parse(str(plan)) == plan == shrink.with_pauses_up_to(plan, 2000)
    assert shrink.without(plan, {0}).steps == (Step(3000, "a remove-user ann"), Step(0, "a lag 1", 7))
    assert shrink.without(plan, {1}).steps == (Step(1000, "a deliver ann"), Step(2000, "a lag 1"))


def test_rivals_are_other_commands_on_any_server(simulator):
    pairs = [pair for seed in range(1, 11) for pair in itertools.pairwise(simulator.draw(seed).steps) if pair[1].after_write]
    kinds = {(first.text[0] == second.text[0], first.action == second.action) for first, second in pairs}
    assert kinds == set(itertools.product((False, True), repeat=2))


def test_a_low_threshold_reaches_the_paths_of_large_mailboxes(simulator):
    plan = Plan.parse("+0 a deliver-burst ann\n+130 a read ann imap\n+2 a delete ann pop3 0\n+6 b read ann imap\n")
    paths = {"pop3-watermark", "background-deletion", "snapshot-stored", "snapshot-loaded"}
    run = simulator.run(plan.with_site(threshold=1))
    assert paths <= set(run.reached) and run.violations == []
    assert run.statements["DELETION_PUT"] > 0 == run.statements["ACME_STATE_PUT"]


def test_the_lists_of_names_are_current(simulator):
    statements = re.findall(r"^CQL\((\w+)", "".join(path.read_text() for path in ROOT.glob("src/db/cassandra/cql_*.def")), re.MULTILINE)
    assert [one for one in " ".join(reach.OUT_OF_REACH.values()).split() if not reach.matching(statements, one)] == []
    declared = re.search(r"long_actions\[\] =([^;]+);", (ROOT / "tests/simulation/world/plan.c").read_text())[1]
    assert re.findall(r"[\w-]+", declared) == [command.split()[0] for command in sweep.LONG_COMMANDS]


@pytest.mark.long
@pytest.mark.timeout(1800, func_only=True)
@pytest.mark.parametrize(("command", "interruption", "profile"), [
    (command, interruption, PROFILES[(row + column) % len(PROFILES)])
    for row, command in enumerate(sweep.LONG_COMMANDS) for column, interruption in enumerate(sweep.INTERRUPTIONS)
])  # fmt: skip
def test_a_long_command_is_interrupted_after_each_write(simulator, command, interruption, profile):
    runs = list(sweep.sweep(simulator, profile, command, interruption))
    assert [(str(run.plan), found) for run in runs if (found := known.unexplained(run, known.faults()))] == []
    assert len(runs) > 2


@pytest.mark.long
@pytest.mark.timeout(7200, func_only=True)
def test_a_thousand_seeds_reach_every_path_and_statement(simulator):
    """`tools/simulate --seed N` shortens a failure. For what was not reached, add an action or a theme."""
    reached, faults, failed = reach.Reach(simulator.names_of("paths")), known.faults(), {}
    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        for seed, run in enumerate(pool.map(lambda seed: simulator.run(simulator.draw(seed)), range(1, 1001)), 1):
            reached.add(run)
            failed |= {seed: found[0].kind} if (found := known.unexplained(run, faults)) else {}
    assert (failed, reached.missed_paths(), reached.missed_statements()) == ({}, [], []), reached.describe(True)
