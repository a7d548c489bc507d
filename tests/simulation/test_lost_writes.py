# SPDX-License-Identifier: Apache-2.0
"""Lost writes and lowered limits have their effect, and what Cassandra documents is no violation."""

import json

import pytest
from simulating.runs import Plan

pytestmark = pytest.mark.extended


def trace_of(simulator, text: str, topics: str = "steps") -> list[str]:
    run = simulator.run(Plan.parse(text), topics)
    assert run.violations == []
    return run.trace


@pytest.mark.parametrize(("cut", "returns"), [("lasting-cut", False), ("cut-beyond-grace", True)])
def test_deleted_mail_returns_only_beyond_the_grace(simulator, cut, returns):
    trace = trace_of(simulator, f"site profile=lwt-free\n+1 a deliver ann\n+6 a {cut}\n+15 a delete ann jmap 0\n+1 a wait 260\n")
    repair = next(number for number, line in enumerate(trace) if "the replicas are repaired" in line)
    assert any("INBOX of ann" in line and "m1" in line.split() for line in trace[repair:]) == returns


def test_mail_from_a_long_cut_arrives_with_the_repair(simulator):
    trace = trace_of(simulator, "+1 a long-cut 20\n+15 a deliver ann\n+60 b read ann pop3\n+1 a repair\n+1 b read ann pop3\n")
    assert ["m1" in line.split() for line in trace if "b: pop3 INBOX of ann" in line][:2] == [False, True]


@pytest.mark.parametrize("profile", ["deferred", "lwt-free"])
def test_a_command_deletes_mail_that_only_the_other_datacenter_has(simulator, profile):
    plan = "+1 a long-cut 90\n+15 a deliver ann\n+150 b admin-clear ann INBOX\n+10 a read ann pop3\n"
    trace = trace_of(simulator, f"site profile={profile}\n+1 a deliver ann\n+10 a read ann pop3\n{plan}")
    assert [("m1" in line.split(), "m2" in line.split()) for line in trace if "a: pop3 INBOX of ann" in line][:2] == [
        (True, False), (False, False)]  # fmt: skip


def problems_of(simulator, text: str, kind: str) -> list[list[dict]]:
    """Returns the problems of KIND that each step `attention` has found."""
    answers = []
    for line in trace_of(simulator, text):
        words = line.split(maxsplit=2)[1:]
        if words[1:] == ["attention"]:
            answers.append([])
        elif words[0] == "problem" and (item := json.loads(words[1]))["kind"] == kind:
            answers[-1].append(item)
    return answers


@pytest.mark.problem("LOST_WRITES")
def test_lost_writes_are_a_problem_until_the_repair(simulator):
    plan = "+1 a long-cut 90\n+15 a deliver ann\n+300 b attention\n+200 b attention\n+1 a repair\n+150 b attention\n"
    [first], [second], after = problems_of(simulator, plan, "lost-writes")
    assert first["command"] == second["command"] == "nodetool repair -full"
    assert after == []


@pytest.mark.problem("REPLICATION")
def test_new_replicas_are_a_problem_until_they_are_confirmed(simulator):
    plan = "site nodes=3 one_replica=1\n+1 a raise-replication\n+10 b attention\n+1 a repair\n+60 b attention\n"
    [before], after = problems_of(simulator, plan, "replication")
    assert before["severity"] == "critical"
    assert after == []


def test_mail_in_a_silent_datacenter_is_a_problem(simulator):
    plan = "+1 b submit ann busy\n+30 a attention\n+1 b restart 300\n+250 a attention\n+150 a attention\n"
    before, [during], after = problems_of(simulator, plan, "queue-lane")
    assert during["command"] == "posthouse queue takeover dc2"
    assert before == after == []


def test_a_datacenter_that_is_rebuilt_first_serves_all_mail(simulator):
    trace = trace_of(simulator, "site one_datacenter=1 s3=1 encrypted=1\n+1 a deliver ann\n")
    assert any("b: pop3 INBOX of ann" in line and "m1" in line.split() for line in trace)


def test_a_read_over_the_tombstone_limit_is_repeated_in_slices(simulator):
    steps = "+1 a deliver-bulk ann\n+5 a admin-clear ann INBOX\n+5 a read ann pop3\n"
    trace = trace_of(simulator, f"site delay_ms=1 tombstones=20 page_rows=5\n{steps}", "cql")
    assert any("READ_TOO_MANY_TOMBSTONES" in line for line in trace)
