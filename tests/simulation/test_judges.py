# SPDX-License-Identifier: Apache-2.0
"""The clients and the relay do what the checks of mail rely on."""

from simulating.runs import Plan


def test_the_relay_gets_a_message_twice_only_if_it_withholds_its_reply(simulator):
    steps = ["send ann mute", "send ann drop", "send ann friend+full", "send ann slow"]
    run = simulator.run(Plan.parse("".join(f"+6 a {step}\n" for step in steps)), "steps")
    expected = {"m1 for <mute@": 2, "m2 for <drop@": 1, "m3 for <friend@": 1, "m3 for <full@": 1, "m4 for <slow@": 1}
    assert {text: sum(f"the relay gets {text}" in line for line in run.trace) for text in expected} == expected
    assert run.violations == []


def test_a_synchronizing_client_notices_a_missing_change_record(simulator):
    plan = Plan.parse("+0 a deliver ann\n+1 b sync ann imap\n+1 a mark ann jmap 0 keyword\n")
    assert simulator.run(plan.with_site(bug="no-change-records")).find("change-missed")
    assert simulator.run(plan).violations == []
