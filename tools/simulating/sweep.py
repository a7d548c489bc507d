# SPDX-License-Identifier: Apache-2.0
"""Interrupts a long command after each of its writes."""

import itertools
from collections.abc import Iterator

from simulating.runs import Plan, Run, Simulator

# `long_actions` of world/plan.c, with their words.
LONG_COMMANDS = [
    "remove-user ann", "rename-user ann eve", "rename-user-without-alias ann eve", "lockdown ann", "leave ann",
    "rename-folder ann jmap Lists Old", "delete-folder ann jmap Lists", "admin-delete-folder ann Lists", "admin-clear ann INBOX",
    "move ann jmap 0 Lists",
]  # fmt: skip
PAST = "+0 a create-folder ann jmap Lists\n+2 a append ann jmap Lists\n+0 a deliver ann\n+0 a create-app-password ann\n+6 b read ann jmap\n"
RIVALS = "+0 b deliver ann\n+0 b forward ann\n+0 b append ann jmap Lists\n+0 b set ann policy\n"
# What follows the write: the server dies, or is frozen while rivals run on the other one, or its writes reach them late.
INTERRUPTIONS = {"kill": "a kill 3\n", "pause": f"a pause 3\n{RIVALS}", "lag": f"a lag 1\n{RIVALS}"}


def plan_of(profile: str, command: str, interruption: str, write: int) -> Plan:
    site = f"site profile={profile} delay_ms=1 schedule={write}\n"
    return Plan.parse(f"{site}{PAST}+1 a {command}\n@{write} {INTERRUPTIONS[interruption]}")


def sweep(simulator: Simulator, profile: str, command: str, interruption: str, stride: int = 1) -> Iterator[Run]:
    """The last run is the first in which the command ends before the write."""
    for write in itertools.count(1, stride):
        run = simulator.run(plan_of(profile, command, interruption, write))
        yield run
        if not run.reached["step-after-write"]:
            return
