#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Stops a recovery command at one step, adds a second event, finishes as the manual says, and checks the invariants.

The digits of a seed are HCESSS: the history, the command, the event and the step. Step 0 is a run without faults.
The seed decides every choice of the test. It does not control the server's threads, so the call at a step can vary.
"""

import argparse
import contextlib
import copy
import dataclasses
import os
import pathlib
import random
import resource
import shutil
import subprocess
import sys
import tempfile
import threading
import traceback
import unittest.mock

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from recovery_machine import FaultyMachine, Steps
from recovery_model import Model, Violation, require
from recovery_operator import Operator, State
from recovery_workload import SEGMENT_BYTES, Refused, Workload, body_line

from support import damage
from support.mirror import relaying
from support.posthouse import BINARY
from support.releases import release_binary
from support.site import Relay

COMMANDS = ["backup", "pass", "switch", "promotion", "restore", "recover"]
EVENTS = ["kill", "full_disk", "flipped_bit", "staff_change", "clock_jump", "other_command"]
FEATURES = {"restore": ["--keep-revocations", "--no-keep-revocations", "--keep-newer-mail", "--rollback"], "check": ["--from"]}
JUMP_SECONDS = 366 * 86400
HOLD_SECONDS = 1  # at most; the held thread may own a lock that the event needs
SETTINGS = {
    "auth": {
        "plaintext_networks": ["127.0.0.0/8"],
        "failures_before_delay": 10000,
        "failures": 10000,
        "failure_delay_ms": 0,
        "argon2_memory_kib": 64,
        "argon2_passes": 1,
    },
    "vault": {"days": 30},
    # Without compression, the test can find a body in the segments.
    "store": {"segment_bytes": SEGMENT_BYTES, "compress_bodies": False, "reserve_bytes": 0},
}


@dataclasses.dataclass(frozen=True)
class Seed:
    history: int
    command: str
    event: str
    step: int

    @classmethod
    def of(cls, number):
        return cls(number // 100000, COMMANDS[number // 10000 % 10], EVENTS[number // 1000 % 10], number % 1000)

    def __int__(self):
        return self.history * 100000 + COMMANDS.index(self.command) * 10000 + EVENTS.index(self.event) * 1000 + self.step

    def __str__(self):
        return f"{int(self):06}-{self.command}-{self.event}"


class Run:
    """One scenario. The methods `event_`, `instead_of_` and `finish_` are found by the names in COMMANDS and EVENTS."""

    def __init__(self, seed, operator, steps):
        self.seed, self.operator, self.steps = seed, operator, steps
        self.random = operator.model.random = random.Random(int(seed))
        self.log = operator.primary.log
        self.is_done = False  # the command has reported success
        self.while_held = None  # the event, unless it follows a kill

    def play(self):
        """Returns the number of steps that the first attempt took."""
        self.set_up()
        is_clean = self.seed.step == 0
        event = getattr(self, f"event_{self.seed.event}")()
        if not is_clean:
            next(event)  # each event yields once, where the command runs
        self.steps.arm(self.seed.step, self.on_hold)
        self.attempt()
        count = self.steps.disarm()
        if not is_clean:
            next(event, None)
        getattr(self, f"finish_{self.seed.command}")()
        self.operator.finish_day()
        return count

    def set_up(self):
        operator, command = self.operator, self.seed.command
        if command in ("promotion", "recover"):
            operator.lose_primary(disk_returns=command == "recover" or self.random.random() < 0.7)
        if command == "recover":
            operator.finish(operator.try_promotion)
            operator.check()
            operator.work.use_mail()
        if command in ("backup", "pass"):
            operator.serve()
        if command in ("switch", "promotion") and self.seed.history % 2:
            self.machine.launch("mirror", is_counted=False)

    @property
    def machine(self):
        """Returns the machine on which the command runs."""
        is_on_mirror = self.seed.command == "pass" or (self.seed.command == "switch" and not self.is_done)
        return self.operator.standby if is_on_mirror else self.operator.primary

    def attempt(self):
        self.is_done = getattr(self.operator, f"try_{self.seed.command}")()

    def repeat(self):
        """Restarts what was killed, and makes another attempt if one is needed."""
        if self.seed.command in ("backup", "pass", "recover"):
            self.operator.primary.launch("serve")
        if not self.is_done or self.seed.command in ("backup", "pass"):
            self.attempt()

    def on_hold(self, pid, call):
        self.log.append(f"the command is stopped at {call}")
        if self.while_held:
            timer = threading.Timer(HOLD_SECONDS, self.steps.release)
            timer.start()
            try:
                self.while_held()
            finally:
                timer.cancel()
        elif self.seed.command in ("pass", "switch") and self.random.random() < 0.3:
            self.operator.primary.kill()
        else:
            group = os.getpgid(pid)
            for machine in self.operator.machines.values():
                machine.kill(group)
        self.steps.release()

    # ---- Events ----

    def during_or_after(self, action, odds=0.5):
        """Calls ACTION while the command is held at its step, or after it was killed there."""
        pending = [action]
        if self.random.random() < odds:
            self.while_held = lambda: pending.pop()()
        yield
        if pending:
            action()

    def event_kill(self):
        yield
        if self.seed.command in ("backup", "pass", "recover"):
            self.operator.serve()
        self.steps.arm(self.random.randint(1, self.seed.step + 2), self.on_hold)
        self.repeat()
        self.steps.disarm()
        for machine in self.operator.machines.values():
            machine.kill()

    def event_full_disk(self):
        machine = self.operator.primary if self.seed.command == "switch" and self.random.random() < 0.3 else self.machine

        def fill():
            self.log.append(f"{machine.name}: the disk is full")
            machine.set_disk_full(True)

        yield from self.during_or_after(fill, odds=0.8)
        if not self.while_held:
            self.repeat()
        machine.set_disk_full(False)
        self.log.append(f"{machine.name}: the disk has space")

    def event_flipped_bit(self):
        self.operator.keep = 1 if self.seed.command == "backup" else 2
        if self.random.random() < 0.5:
            self.flip()
            yield
        else:
            yield from self.during_or_after(self.flip)

    def flip(self):
        operator, state = self.operator, self.operator.state
        if self.seed.command == "restore" and self.random.random() < 0.6:
            directory = operator.primary.backups / "generations" / operator.primary.generations()[-1]
            path = self.random.choice(sorted(one for one in directory.iterdir() if one.is_file() and one.stat().st_size))
            damage.flip(path, self.random.randrange(path.stat().st_size))
            operator.has_damaged_backup = True
            self.log.append(f"a bit flips in {path.name} of the newest generation")
            return
        machine = self.machine if self.seed.command in ("backup", "restore") else operator.machines[self.random.choice("ABB")]
        tokens = operator.model.stable
        if state.lost and machine.name == state.lost.machine:
            tokens = sorted({key[2] for key, folders in state.lost.facts.items() if key[0] == "mail" and None not in folders})[-4:]
        token = self.random.choice(tokens)
        machine.separate_backups()
        for path in sorted(machine.data_dir.glob("segments/*.seg")):
            if (offset := path.read_bytes().find(body_line(token))) >= 0:
                damage.flip(path, offset)
                state.damaged[machine.name].add(token)
                self.log.append(f"{machine.name}: a bit flips in {token}")

    def event_staff_change(self):
        def change():
            if self.seed.command in ("backup", "pass", "recover") and not self.while_held:
                self.operator.serve()
            # The store may refuse it now, and the checks then assert that it had no effect.
            with contextlib.suppress(Refused):
                self.operator.work.change_staff()

        yield from self.during_or_after(change)

    def event_clock_jump(self):
        yield
        operator = self.operator
        machine = self.random.choice([self.machine, operator.primary])
        machine.kill()
        machine.offset_seconds = self.random.choice([JUMP_SECONDS, JUMP_SECONDS, -JUMP_SECONDS])
        self.log.append(f"{machine.name}: the date is wrong by {machine.offset_seconds // 86400} days")
        self.repeat()
        if machine is operator.primary and self.is_done:
            operator.serve()
            operator.work.receive()
            operator.try_backup()
        machine.halt()
        machine.offset_seconds = 0
        self.log.append(f"{machine.name}: the date is correct")

    def event_other_command(self):
        if self.random.random() < 0.4:
            yield from self.during_or_after(self.run_alongside, odds=1)
        else:
            yield
            getattr(self, f"instead_of_{self.seed.command}")()

    def run_alongside(self):
        """The nightly backup starts, or a second operator repeats a command that is made to be repeated."""
        if self.seed.command in ("promotion", "recover") and self.random.random() < 0.5:
            getattr(self.operator, f"try_{self.seed.command}")()
        else:
            self.operator.try_backup()

    # ---- Other commands, after the first one was killed ----

    def do(self, *names):
        getattr(self, f"do_{self.random.choice(names)}")()

    def do_backup(self):
        self.operator.serve()
        self.operator.finish(self.operator.try_backup)

    def do_pass(self):
        self.operator.serve()
        self.operator.finish(self.operator.try_pass)

    def do_switch(self):
        operator = self.operator
        if not operator.try_switch():
            require(operator.damaged and operator.cancel_switch(), 4, "stuck", f"the switch fails without a fault: {operator.last}")
            operator.repair()
            if operator.damaged:
                return
            operator.finish(operator.try_switch)
        operator.check(protocols=True)

    def do_promotion(self, disk_returns=True):
        operator = self.operator
        if not operator.state.mirrored:
            self.do_pass()
        operator.lose_primary(disk_returns)
        operator.finish(operator.try_promotion)
        if operator.last.json["already_promoted"]:  # by the switch, which has lost nothing
            operator.model.replace(operator.state.lost.facts)
            operator.state.lost = None
        operator.check()

    def do_restore(self):
        self.operator.finish_restore()
        self.operator.check_kept_revocations()

    def do_mirror_restore(self):
        """Makes a generation of the mirror as the pass has left it, and restores that."""
        operator = self.operator
        if operator.try_backup(operator.standby):
            operator.lose_primary(disk_returns=False)
            self.do_restore()

    def instead_of_backup(self):
        self.do("pass", "switch", "promotion", "restore")
        self.operator.catch_up()

    def instead_of_pass(self):
        self.do("backup", "switch", "promotion", "restore", "mirror_restore", "mirror_restore")

    def instead_of_switch(self):
        if self.is_done:
            self.do("backup", "switch")
        elif self.random.random() < 0.5:
            self.do_promotion()
            self.is_done = True
        elif self.operator.cancel_switch():
            self.operator.work.use_mail()
            self.do("backup", "pass")

    def instead_of_promotion(self):
        operator = self.operator
        choice = self.random.choice(["mirror", "serve", "backup", "recover" if operator.state.lost else "serve"])
        if choice in ("backup", "recover"):
            getattr(operator, f"try_{choice}")()
        elif operator.primary.launch(choice) and choice == "serve":
            operator.check()
            operator.work.use_mail()
            operator.primary.halt()

    def instead_of_restore(self):
        operator = self.operator
        choice = self.random.choice(["serve", "backup", "older", "promotion"])
        if choice == "serve" and operator.primary.launch("serve"):
            operator.check_kept_revocations()
        elif choice == "backup":
            operator.try_backup()
        elif choice == "older":
            require(operator.try_restore("--generation", operator.primary.generations()[0]), 4, "stuck", f"restore: {operator.last}")
            operator.check_kept_revocations()
            operator.work.use_mail()
            operator.check()
            self.is_done = False
        elif choice == "promotion" and operator.standby:
            self.do_promotion(disk_returns=False)
            self.is_done = True

    def instead_of_recover(self):
        self.do_backup()
        self.operator.finish(self.operator.try_recover)
        self.operator.check()
        self.do_restore()

    # ---- The rest of each procedure, and a use of its result ----

    def finish_backup(self):
        operator = self.operator
        if not self.is_done or self.seed.event in ("flipped_bit", "clock_jump") or not operator.primary.generations():
            self.do_backup()
        operator.serve()
        operator.work.use_mail()
        operator.work.change_staff()
        operator.check()
        self.do_restore()

    def finish_pass(self):
        if not self.operator.standby:
            return
        if self.random.random() < 0.3:
            self.do_pass()
        self.do("promotion", "promotion", "promotion", "switch")

    def finish_switch(self):
        operator = self.operator
        if not self.is_done:
            self.do_switch()
        if operator.standby:
            operator.check()
            operator.work.use_mail()
            self.do_pass()
            operator.standby.halt()

    def finish_promotion(self):
        if not self.is_done:
            self.operator.finish(self.operator.try_promotion)
        self.operator.check()
        self.operator.work.use_mail()

    def finish_restore(self):
        if not self.is_done:
            self.operator.finish_restore()
        self.operator.check_kept_revocations()

    def finish_recover(self):
        """`finish_day` does it."""


class Loop:
    """Two machines, and a copy of their disks for each history. Use it as a context manager."""

    def __init__(self, release=None):
        self.release = release
        self.binary = release_binary(release) if release else BINARY
        self.prepared = {}  # history -> State
        self.counts = {}  # (history, command) -> steps

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            memory = "/dev/shm" if os.access("/dev/shm", os.W_OK) else None
            self.directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="posthouse-", dir=memory)))
            self.steps = Steps(pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory())))  # /dev/shm may forbid libraries
            relay = stack.enter_context(contextlib.closing(Relay()))
            settings = SETTINGS | relaying("{}:{}".format(*relay.server_address))
            self.site = self.directory / "site"
            self.site.mkdir()
            with unittest.mock.patch.object(tempfile, "tempdir", str(self.site)):
                self.machines = {name: FaultyMachine(name, self.binary, self.steps, copy.deepcopy(settings)) for name in "AB"}
            stack.callback(self.kill)
            first, second = self.machines.values()
            first.point_at(second.admin_port)
            second.point_at(first.admin_port)
            self.save("empty")
            helps = {command: first.command(command, "--help").output for command in FEATURES}
            self.features = {option for command, options in FEATURES.items() for option in options if option in helps[command]}
            self.stack = stack.pop_all()
        return self

    def __exit__(self, *_):
        self.stack.close()

    def kill(self):
        self.steps.disarm()
        for machine in self.machines.values():
            machine.kill()
            machine.commands.clear()

    def save(self, name):
        subprocess.run(["cp", "-a", self.site, self.directory / str(name)], check=True)

    def load(self, name):
        self.kill()
        shutil.rmtree(self.site)
        subprocess.run(["cp", "-a", self.directory / str(name), self.site], check=True)
        log = []
        for machine in self.machines.values():
            machine.reset()
            machine.log = log
        return log

    def prepare(self, history):
        """Makes a site with a mirror and two generations, which all lack its last mail and staff changes."""
        log = self.load("empty")
        operator = Operator(self.machines, State(Model(history)), self.features)
        operator.serve()
        work = Workload(operator.model, operator.primary)
        token = work.run("token", "create", "standby", "--scope", "mirror", "--days", "0")["token"]
        for machine in self.machines.values():
            machine.token_path.write_text(token + "\n")
        work.found()
        operator.finish(operator.try_backup)
        work.use_mail()
        work.change_staff()
        operator.finish(operator.try_pass)
        operator.standby.halt()
        operator.finish(operator.try_backup)
        operator.check(protocols=True)
        work.use_mail()
        changes = [work.remove, work.change_password, work.revoke_app_password, work.change_staff]
        for change in [*operator.model.random.sample(changes, len(changes)), work.reuse_after_rename]:
            change()
        work.use_mail()
        work.receive_for_group()
        operator.check(protocols=True)
        if history % 2:
            operator.primary.kill()
        operator.primary.halt()
        self.save(history)
        self.prepared[history] = operator.state, log

    def run(self, seed):
        """Plays one scenario, and returns the number of steps. An error gets a note with the story and the command that replays it."""
        try:
            if seed.history not in self.prepared:
                self.prepare(seed.history)
            state, story = self.prepared[seed.history]
            self.load(seed.history).extend([*story, f"---- {seed} ----"])
            operator = Operator(self.machines, copy.deepcopy(state), self.features)
            keeps_revocations, keeps_mail = seed.history % 2, seed.history % 4 in (1, 2)
            options = ["--keep-revocations" if keeps_revocations else "--no-keep-revocations", *["--keep-newer-mail"] * keeps_mail]
            operator.restore_options = [option for option in options if option in self.features]
            if "--rollback" in self.features and not keeps_mail:  # only a rollback drops mail
                operator.restore_options = [*options, "--keep-newer-mail"] if keeps_revocations else ["--rollback", "--yes"]
            return Run(seed, operator, self.steps).play()
        except Exception as error:
            release = f" --release {self.release}" if self.release else ""
            error.add_note("\n".join([*self.machines["A"].log, f"replay: tests/recovery/recovery_loop.py{release} {int(seed):06}"]))
            raise
        finally:
            self.kill()

    def count_steps(self, history, command):
        if (history, command) not in self.counts:
            self.counts[history, command] = self.run(Seed(history, command, EVENTS[0], 0))
        return self.counts[history, command]

    def every_seed(self, history, command, event):
        return [Seed(history, command, event, step) for step in range(1, self.count_steps(history, command) + 1)]


def cpu_seconds():
    return sum(usage.ru_utime + usage.ru_stime for usage in map(resource.getrusage, (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN)))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("seeds", nargs="+", type=int, metavar="SEED")
    parser.add_argument("--release", help="test this earlier release, such as 0.2.0")
    parser.add_argument("--quiet", action="store_true", help="print a failure without its story")
    arguments = parser.parse_args()
    failures = 0
    with Loop(arguments.release) as loop:
        for seed in map(Seed.of, arguments.seeds):
            begun = cpu_seconds()
            try:
                outcome = f"passed, {loop.run(seed)} steps"
            except Exception as error:
                failures += 1
                outcome = f"FAILED, {error if isinstance(error, Violation) else repr(error)}"
                if not arguments.quiet:
                    traceback.print_exception(error, file=sys.stdout)
            print(f"{seed}: {outcome} ({cpu_seconds() - begun:.1f} CPU seconds)", flush=True)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
