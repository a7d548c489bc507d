# SPDX-License-Identifier: Apache-2.0
"""A write that races the removal or the rename of its user on another server does not reach the name's next holder."""

import itertools
import subprocess

import pytest
from simulating.runs import Plan

NEW_NAMES = {"ann": "dan", "bob": "eve", "cat": "fay"}
ENDINGS = {"remove": "remove-user {user}", "rename": "rename-user-without-alias {user} {new}"}
# Server a frees the name, and server b writes. Each race has its steps, and its offsets in seconds.
RACES = {
    "before": ("+1 a lag 1\n+0 {writes}+{offset} a {ending}\n", (0, 0.9)),
    "during": ("+1 a {ending}\n+{offset} {writes}", (0.01, 0.1, 0.3, 5.2)),
    "lagging": ("+1 a {ending}\n+{offset} a lag 1\n+0.22 {writes}", (0, 0.2, 5)),
    "frozen": ("+1 {writes}+{offset} b pause 10\n+0 a {ending}\n", (0.003, 0.005, 0.008)),
}
COMMON = ("forward", "redirecting-script", "block", "create-app-password", "set policy", "set quota", "set role", "set vacation")
# Each of these has a round of its own, because it can make other actions fail.
EXCLUSIVE = ("remove-user", "rename-user", "passwd", "suspend", "lockdown", "leave", "hold")


def writes(simulator):
    """Lists the actions on a user: `set` with each setting, and any other with the last choice of each further word."""
    found = []
    for line in subprocess.check_output([simulator.program, "actions"], text=True).splitlines():
        (action,), *pools = (part.strip(" }").split() for part in line.split("{"))
        if pools and pools[0] == [*NEW_NAMES, "dan"]:
            choices = pools[1] if action == "set" else [" ".join(pool[-1] for pool in pools[1:])]
            found += [f"{action} {choice}".strip() for choice in choices]
    return [*found, "point-alias sales"]


def step(write, user):
    action, _, words = write.partition(" ")
    return f"b {write} {user}\n" if action == "point-alias" else f"b {action} {user} {words}\n"


def plan_of(profile, race, ending, rounds):
    """Each round is an offset and its writes. It frees one name, and gives it to a new person."""
    text = f"site profile={profile} servers=2 nodes=1 delay_ms=1 schedule=2\n"
    for (user, new), (offset, batch) in zip(NEW_NAMES.items(), rounds, strict=False):
        text += f"+6 a deliver {user}\n"
        text += RACES[race][0].format(offset=offset, ending=ENDINGS[ending].format(user=user, new=new),
                                      writes="+0 ".join(step(write, user) for write in batch))
        text += f"+25 a add-user {user}\n+8 b deliver {user}\n+0 b deliver-spam {user}\n+1 b read-with-old-secret {user} pop3 1\n"
    return Plan.parse(text)


def check(simulator, profile, race, ending, rounds):
    for first in range(0, len(rounds), len(NEW_NAMES)):
        plan = plan_of(profile, race, ending, rounds[first:])
        assert simulator.run(plan).violations == [], str(plan)


@pytest.mark.extended
@pytest.mark.parametrize("ending", ENDINGS)
def test_common_writes_stay_with_their_account(simulator, ending):
    check(simulator, "deferred", "frozen", ending, [(offset, COMMON) for offset in RACES["frozen"][1]])


@pytest.mark.extended
def test_a_frozen_command_does_not_change_the_next_holder(simulator):
    """The model would accept that, because the command overlaps the addition."""
    plan = Plan.parse("site profile=deferred servers=2 nodes=1 delay_ms=1 schedule=2\n+6 b forward ann\n+0.003 b pause 20\n"
                      "+0 a remove-user ann\n+3 a add-user ann\n+30 b deliver ann\n")
    run = simulator.run(plan, "steps")
    ended = [line.split()[2] for line in run.trace if ": user add ann" in line or ": alias add ann" in line]
    assert ended[:3] == ["user", "user", "alias"]
    assert [line for line in run.trace if "for <thief@" in line] == []
    assert run.violations == []


@pytest.mark.extended
@pytest.mark.parametrize("request_", ["create-folder {} imap Lists", "create-folder {} jmap Lists", "upload-redirecting-script {}",
                                      "jmap-vacation {}", "read {} jmap"])  # fmt: skip
def test_a_frozen_session_does_not_reach_the_next_holder(simulator, request_):
    """The server thaws after the name was reused, with the request half done or still in its socket."""
    text = "site profile=deferred servers=2 nodes=1 delay_ms=1 schedule=2\n"
    for user, offset in zip(NEW_NAMES, (0.001, 0.002, 0), strict=True):
        text += (f"+6 b read {user} imap\n+1 b {request_.format(user)}\n+{offset} b pause 15\n+0 a remove-user {user}\n"
                 f"+6 a add-user {user}\n+4 a deliver {user}\n+12 b deliver {user}\n")
    assert simulator.run(Plan.parse(text)).violations == []


@pytest.mark.extended
def test_a_password_that_is_written_after_the_removal_revives_nobody(simulator):
    """The server freezes at each moment of `user passwd`. Once, that is between its last read and its write."""
    late_writes = 0
    for offset, schedule in itertools.product(range(4, 10), (1, 2, 3)):
        run = simulator.run(Plan.parse(f"site profile=deferred servers=2 nodes=1 delay_ms=1 schedule={schedule}\n+6 b passwd ann\n"
                                       f"+{offset / 1000} b pause 1\n+0 a remove-user ann\n+20 a deliver ann\n"), "steps,cql")  # fmt: skip
        assert run.violations == []
        assert any("deliver m1 to ann: refused" in line for line in run.trace)
        assert not any("user passwd ann@example.org: done (1." in line for line in run.trace)
        late_writes += any(12 < float(line.split()[0]) < 20 for line in run.trace if "UPDATE posthouse.user SET passwd" in line)
    assert late_writes > 0


def deliveries(simulator, steps):
    """Returns how the deliveries among STEPS have ended."""
    run = simulator.run(Plan.parse(f"site profile=deferred servers=3 nodes=1 delay_ms=1 schedule=2\n{steps}"), "steps")
    assert run.violations == [], steps
    return [line.split(": ")[2].split()[0] for line in run.trace if " deliver m" in line][:steps.count(" deliver ")]


@pytest.mark.extended
@pytest.mark.parametrize("before", ["", "+6 a rename-user ann dan\n+60 a rename-user dan ann\n+60 a rename-user ann dan\n"],
                         ids=["new name", "former name"])  # fmt: skip
def test_an_address_that_stays_is_never_refused_during_a_rename(simulator, before):
    """Each delivery comes from a cold cache. Server c lags by a poll, and the writes reach server b out of order."""
    rename = "dan ann" if before else "ann dan"
    for server in "bc":
        for delay in (0.05, 0.5, 1.5, 2.5, 3.5, 4.5, 6):
            steps = f"{before}+60 a lag {8 if server == 'b' else 1}\n+{0 if server == 'b' else 5} a rename-user {rename}\n"
            assert deliveries(simulator, f"{steps}+{delay} {server} deliver ann\n") == ["done"], (server, delay)


CREATIONS = ("deliver ann", "jmap-submit ann friend", "append ann imap INBOX", "create-folder ann imap Lists", "import ann Lists")
FIRST_USES = ("deliver ann", "read ann pop3", "rename-user ann eve")


def check_late_creation(simulator, profile, ending, creation, write_count):
    """The creation is frozen after that many writes, until the name has a new holder."""
    for first_use in FIRST_USES:
        text = (f"site profile={profile} servers=2 nodes=1 delay_ms=1 default_folders=0 schedule=2\n"
                f"+6 b {creation}\n@{write_count} b pause 40\n+0 a {ENDINGS[ending].format(user='ann', new='dan')}\n"
                f"+20 a add-user ann\n+30 a {first_use}\n+12 a read ann pop3\n+1 b deliver ann\n")
        assert simulator.run(Plan.parse(text)).violations == [], text


@pytest.mark.extended
@pytest.mark.parametrize("ending", ENDINGS)
def test_a_mailbox_that_is_created_late_is_not_the_next_holders(simulator, ending):
    check_late_creation(simulator, "deferred", ending, "jmap-submit ann friend", 2)


@pytest.mark.long
@pytest.mark.parametrize("ending", ENDINGS)
@pytest.mark.parametrize("creation", CREATIONS)
@pytest.mark.parametrize("profile", ["deferred", "lwt"])
def test_no_late_creation_reaches_the_next_holder(simulator, profile, creation, ending):
    for write_count in (1, 2, 3):
        check_late_creation(simulator, profile, ending, creation, write_count)


@pytest.mark.long
@pytest.mark.parametrize("ending", ENDINGS)
@pytest.mark.parametrize(("race", "offset"), [(race, offset) for race, (_, offsets) in RACES.items() for offset in offsets])
def test_every_write_stays_with_its_account(simulator, ending, race, offset):
    found = writes(simulator)
    assert set(COMMON) <= set(found)
    exclusive = [write for write in found if write.startswith(EXCLUSIVE)]
    others = [write for write in found if write not in exclusive and write not in COMMON]
    batches = [COMMON, *(others[first::4] for first in range(4)), *([write] for write in exclusive)]
    check(simulator, "deferred", race, ending, [(offset, batch) for batch in batches])
    check(simulator, "lwt", race, ending, [(offset, batch) for batch in batches[:3]])
