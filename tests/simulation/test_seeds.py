# SPDX-License-Identifier: Apache-2.0
"""Fixed seeds have no violation that the known faults do not explain. Runs can be repeated, and failures are shortened."""

import re
import shlex
import subprocess

import pytest
from simulating import harsh, known
from simulating.runs import ROOT, Plan, PlanError

from support import checkers
from support.posthouse import BINARY

SEEDS = range(1, 51)  # test_search.py has the long run
PROFILES = ["deferred", "lwt-free", "lwt"]


def simulate(*words):
    command = [ROOT / "tools/simulate", "--no-build", "--build", BINARY.parent.name, *map(str, words)]
    return subprocess.run(command, capture_output=True, text=True, cwd=ROOT, check=False)


@pytest.mark.parametrize("seed", [*SEEDS[:30], *(pytest.param(seed, marks=pytest.mark.extended) for seed in SEEDS[30:])])
def test_seed(simulator, seed):
    run = simulator.run(simulator.draw(seed))
    with checkers.verdict():
        assert known.unexplained(run, known.faults()) == [], f"tools/simulate --seed {seed} shortens it"
    assert run.violations or run.seconds > 7 * 86400


def test_the_seeds_cover_every_kind_of_site(simulator):
    sites = [simulator.draw(seed).site for seed in SEEDS]
    assert {(site["profile"], site["nodes"]) for site in sites} == {(profile, nodes) for profile in PROFILES for nodes in "13"}
    assert {site["servers"] for site in sites} == set("234")


def test_a_harsh_plan_has_the_same_steps_and_more_faults(simulator):
    plan = simulator.draw(1)
    harder = harsh.harden(plan, 1)
    added = [step for step in harder.steps if step not in plan.steps]
    assert [step for step in harder.steps if step in plan.steps] == list(plan.steps) and harder == harsh.harden(plan, 1)
    assert len(added) > len(plan.steps) / 10 and {step.action for step in added} <= set(harsh.FAULTS)
    assert known.unexplained(simulator.run(harder), known.faults()) == []


@pytest.mark.parametrize("profile", PROFILES)
def test_a_seed_gives_the_same_trace_again(simulator, profile):
    plan = simulator.draw(4 + PROFILES.index(profile), profile).with_site(preemption=4, notifications=1)
    first, second = (simulator.run(plan, "steps,wire,log,cql") for _ in range(2))
    assert len(first.trace) > 5000
    assert next((pair for pair in zip(first.trace, second.trace, strict=True) if pair[0] != pair[1]), None) is None
    assert first.digest == second.digest == simulator.run(plan).digest != simulator.run(plan.rescheduled(1)).digest


@pytest.mark.extended
def test_a_failure_is_shortened_and_can_be_replayed(tmp_path):
    """The bug hides the expunge from the session on the other server."""
    noise = "+0.1 a deliver bob\n+0.1 b submit cat friend\n+0.1 a set bob quota\n+0.1 b read cat pop3\n"
    (tmp_path / "long.plan").write_text(noise + (ROOT / "tests/simulation/bugs/no-change-records.plan").read_text() + noise)
    done = simulate("--plan", tmp_path / "long.plan", "--kind", "deleted-mail-listed", "--jobs", 1)
    assert done.returncode == 1, done.stderr
    steps = re.findall(r"^[+@]\S+ \w (.*)", done.stdout, re.MULTILINE)
    assert steps and all(" ann" in step for step in steps), done.stdout
    replay = shlex.split(re.search(r"^Replay it with: tools/simulate (.*)", done.stdout, re.MULTILINE)[1])
    again = simulate(*replay)
    assert again.returncode == 1 and "deleted-mail-listed" in again.stdout and "imap INBOX of ann: done" in again.stdout


@pytest.mark.extended
def test_a_failed_seed_is_named():
    done = simulate("--seed", 1, "--runs", 20, "--bug", "no-change-records", "--profile", "deferred", "--shorten-seconds", 0, "--jobs", 1)
    assert done.returncode == 1 and re.match(r"seed \d+: [a-z-]+: ", done.stdout), done.stdout + done.stderr


@pytest.mark.parametrize(("text", "cause"), [
    ("+1 a explode", "unknown action: explode"), ("+1 a deliver", "invalid step"), ("+1 c deliver ann", "invalid step"),
    ("site servers=9", "2 to 4 servers"), ("site colour=red", "invalid setting"), ("+1 a set ann hat", "invalid step"),
    ("site profile=paxos", "unknown profile"), ("+1 a cut abc", "expected a server"), ("+1 a wait 0", "invalid step"),
    ("site profile=lwt-free\n+1 a read ann imap", "invalid step"),
])  # fmt: skip
def test_a_wrong_plan_is_refused(simulator, text, cause):
    with pytest.raises(PlanError, match=cause):
        simulator.run(Plan.parse(text))
