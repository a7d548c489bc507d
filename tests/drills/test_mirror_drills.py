# SPDX-License-Identifier: Apache-2.0
"""The procedures of docs/tasks/mirror.md and docs/reference/mirrors.md."""

import re

from drill import await_line, catch_up
from machines import finish
from manual import Procedure
from user_ledger import IS_LONG

from support.checkers import verdict

ROUNDS = 5 if IS_LONG else 1


def mirrored_site(site):
    primary, mirror = site.configured_machine(1), site.configured_machine(2)
    site.serve(primary)
    alice = site.user(primary)
    with alice.load():
        site.set_up_mirror(primary, mirror)
    return primary, mirror, alice


def disturb(site, primary, mirror, alice):
    with alice.load():
        site.cut()
        primary.shell("systemctl restart posthouse")
        site.heal()
    catch_up(mirror)
    for machine, unit in ((mirror, "posthouse-mirror"), (primary, "posthouse")):
        with alice.load():
            machine.shell(f"systemctl restart {unit}")
            machine.kill(unit)
            machine.shell(f"systemctl start {unit}")
    alice.check()


def promote(site, mirror, queued):
    with Procedure("tasks/mirror.md", "If the primary is lost") as steps:
        steps.run(2, mirror)
        steps.run(3, mirror)
        site.direct_clients_to(mirror)
        listed = steps.run(5, mirror)
        assert all(re.search(rf"{one}.*held", listed) for one in queued), listed
        steps.run(6, mirror)


def recover(site, old, new, deleted):
    (site.machines / "old.example.org").symlink_to(old.name)
    with Procedure("reference/mirrors.md", "Recovery procedure") as steps:
        steps.run(1, old)
        site.heal()
        steps.run(2, new)
        report = steps.run(3, new)
        assert any(deleted in line and "sent, bounced or deleted" in line for line in report.splitlines()), report
        assert deleted not in steps.run(5, new)


def switch(site, old, new, alice):
    with Procedure("tasks/mirror.md", "A planned switch") as steps:
        with alice.load():
            await_line(steps, 1, new, "health healthy")
            steps.run(2, old)
        handover = old.begin(steps.script(3))
        while b"event=ready" not in (line := handover.stderr.readline()):
            assert line, "the handover did not start"
        steps.run(4, new)
        finish(handover)
        steps.run(5, new)
        site.direct_clients_to(new)
        alice.check()
        with alice.load():
            steps.run(7, old)
    catch_up(old)


def test_the_primary_is_lost_and_its_disk_returns(site):
    old, new, alice = mirrored_site(site)
    for _ in range(ROUNDS):
        disturb(site, old, new, alice)
    kept, deleted = site.queue(old, "before the cut"), site.queue(old, "deleted")
    catch_up(new)
    assert "answers" in new.shell("! posthouse mirror promote 2>&1")
    catch_up(new)
    copied = alice.checkpoint()

    site.cut()
    old.shell(f"posthouse queue delete {deleted} --yes")
    site.queue(old, "after the cut")
    alice.work()
    alice.check()  # the clients now know UIDs that the mirror has never seen
    with alice.load():
        old.kill("posthouse")
    if not IS_LONG:
        site.heal()  # the promotion gets a refusal from the dead primary's kernel, and need not wait for its timeout
    promote(site, new, [kept, deleted])
    only_on_the_old_disk = alice.roll_back(copied)
    alice.check()
    alice.work()
    alice.check()

    alice.expect(only_on_the_old_disk)
    with alice.load():
        recover(site, old, new, deleted)
    alice.check()
    with verdict():
        assert site.send_queue(new) == ["after the cut", "before the cut"]

    with Procedure("reference/mirrors.md", "Starting again") as steps, alice.load():
        old.shell("touch /var/backups/posthouse-mirror/earlier")
        steps.run(1, old)
        old.shell('test "$(stat -c %U /var/backups/posthouse)" = root')
        old.shell("test -e /var/backups/posthouse-mirror.old/earlier")
        steps.run(2, old)
    catch_up(old)
    switch(site, new, old, alice)
    alice.check()


def test_a_planned_switch_and_the_way_back(site):
    first, second, alice = mirrored_site(site)
    sent = []
    for number in range(ROUNDS):
        sent += [f"{number}: sent after the switch"]
        site.queue(first, sent[-1])
        switch(site, first, second, alice)
        with verdict():
            assert site.send_queue(second) == sorted(sent)
        sent += [f"{number}: sent after the way back"]
        site.queue(second, sent[-1])
        switch(site, second, first, alice)
        with verdict():
            assert site.send_queue(first) == sorted(sent)
    alice.check()
