# SPDX-License-Identifier: Apache-2.0
"""The known faults still occur, and the checks find the injected bugs."""

import os
import pathlib
import re

import pytest
from simulating import known
from simulating.runs import ROOT, Plan, Simulator

BUGS = [known.Fault.read(path) for path in sorted((ROOT / "tests/simulation/bugs").glob("*.plan"))]


def test_every_expected_failure_fails(simulator):
    """Move a plan that no longer fails to the folder `fixed`."""
    assert [fault.name for fault in known.faults() if not fault.reproduce(simulator)] == []


@pytest.mark.parametrize("path", sorted((ROOT / "tests/simulation/fixed").glob("*.plan")), ids=lambda path: path.stem)
@pytest.mark.extended
def test_a_fixed_fault_does_not_return(simulator, path):
    plan = Plan.parse(path.read_text())
    for number in range(known.SCHEDULES if "POSTHOUSE_TEST_LONG" in os.environ else 1):
        assert simulator.run(plan.rescheduled(number)).violations == []


def test_one_release_of_the_queue_sends_failed_mail_once(simulator):
    """The message fails once, and at most once more for each of the releases that end the run."""
    plan = Plan.parse((ROOT / "tests/simulation/fixed/bounce-for-a-leaver.plan").read_text())
    trace = simulator.run(plan, "log").trace
    drops = [at for at, line in enumerate(trace) if "event=dsn-dropped" in line]
    releases = [at for at, line in enumerate(trace) if "event=admin" in line and 'operation="queue release"' in line]
    assert drops
    for count, at in enumerate(drops):  # one release may still be running
        assert count <= sum(drops[0] < one < at for one in releases) + 1
    assert len(drops) <= 1 + sum(one > drops[0] for one in releases)


@pytest.mark.extended
def test_an_alias_is_removed_while_polls_of_the_feed_take_seconds(simulator):
    changes = "".join(f"+0 b set {name} {what}\n" for what in ("vacation", "display-name", "language") for name in ("ann", "bob", "cat"))
    plan = Plan.parse(f"+0 b point-alias sales ann\n+10 b set ann quota\n{changes}+8 b remove-alias sales\n")
    run = simulator.run(plan.with_site(profile="lwt", delay_ms=80, page_rows=1), "steps")
    assert any("alias remove sales@example.org ann@example.org: done" in line for line in run.trace)
    assert run.violations == []


def test_the_manual_lists_the_known_faults():
    rows = re.findall(r"^\| `([\w-]+)` \| ([A-Z].*) \|$", (ROOT / "docs/internals/simulation.md").read_text(), re.MULTILINE)
    assert rows == [(fault.name, fault.summary) for fault in known.faults()]


def test_a_violation_for_one_person_does_not_hide_another(simulator):
    steps = "".join(f"+0 a deliver {name}\n+1 b watch {name} imap 20\n+1 a delete {name} pop3 0\n" for name in ("ann", "bob"))
    found = simulator.run(Plan.parse(steps).with_site(bug="no-change-records")).violations
    assert [one.kind for one in found].count("deleted-mail-listed") == 2


def test_a_run_that_ends_early_fails():
    assert [one.kind for one in Simulator(pathlib.Path("/bin/true")).run(Plan.parse("")).violations] == ["crash"]


@pytest.mark.parametrize("bug", BUGS, ids=lambda bug: bug.name)
def test_an_injected_bug_is_found(simulator, bug):
    run = bug.reproduce(simulator)
    assert run and run.plan.site["bug"] == bug.name
    assert simulator.run(run.plan.with_site(bug="none")).violations == []


def test_problems_are_mailed_to_an_outside_address(simulator):
    """Each side of a broken link reports it. One server reports its end."""
    run = simulator.run(Plan.parse("site digests=1\n+1 a cut 200\n+300 a wait 1\n"), "steps,log")
    digests = [line.split() for line in run.trace if "event=problems-mailed to=watch@example.net" in line]
    assert sorted(words[1] for words in digests if float(words[0]) < 200) == ["a", "b"]
    assert sum("resolved" in words[-1] for words in digests) == 1
    assert sum("for <watch@example.net>" in line and "the relay gets" in line for line in run.trace) == len(digests)
    assert run.violations == []
