# SPDX-License-Identifier: Apache-2.0
"""The manual's procedures on two machines, and what each one allows the store to hold afterwards.

A `try_` method makes one attempt, which may be killed or refused, and returns whether it finished. It can be repeated.
"""

import dataclasses
import json
import pathlib
import time

from recovery_checker import Checker, is_named, revived_access
from recovery_model import ABSENT, Checkpoint, Model, require
from recovery_workload import Workload

from support.site import DOMAIN

DATA_ERROR, DAMAGED = 65, 74


@dataclasses.dataclass
class Generation:
    name: str
    facts: dict
    damaged: set  # the tokens that may be unreadable in it
    offset_seconds: int
    is_reported: bool = False  # the command reported success


@dataclasses.dataclass
class ReplacedStore:
    machine: str
    directory: pathlib.Path
    facts: dict


@dataclasses.dataclass
class State:
    """All that the operator knows. It is copied with the prepared site."""

    model: Model
    primary: str = "A"
    standby: str | None = "B"
    mirrored: Checkpoint | None = None  # the start of the last complete pass; None after a switch
    generations: dict = dataclasses.field(default_factory=lambda: {"A": [], "B": []})  # in the order in which they were made
    damaged: dict = dataclasses.field(default_factory=lambda: {"A": set(), "B": set()})  # tokens, for each store
    lost: ReplacedStore | None = None  # until its mail is recovered
    restoring: Checkpoint | None = None  # the store before an unfinished restore
    notices: list = dataclasses.field(default_factory=list)  # the changes that commands have listed as undone
    is_blind: bool = False  # the replaced store is gone, so no command can list them


class Operator:
    def __init__(self, machines, state, features):
        """FEATURES are the options of later releases that the binary has."""
        self.machines, self.state, self.model, self.features = machines, state, state.model, features
        self.keep = 2
        self.restore_options = []
        self.has_damaged_backup = False
        self.damaged_before_switch = None  # a switch must have healed that; a repeated one need not read the mail again
        self.damaged_before_restore = set()  # later damage may be in the restored files
        self.last = None  # the result of the last command

    @property
    def primary(self):
        return self.machines[self.state.primary]

    @property
    def standby(self):
        return self.machines.get(self.state.standby)

    @property
    def work(self):
        return Workload(self.model, self.primary)

    @property
    def damaged(self):
        return self.state.damaged[self.state.primary]

    def run(self, machine, *words):
        self.last = machine.command(*words)
        return self.last

    def finish(self, attempt):
        require(attempt(), 4, "stuck", f"{attempt.__name__} fails without a fault: {self.last}")

    def serve(self):
        require(self.primary.launch("serve"), 4, "stuck", f"the server does not start: {self.primary.log_tail(600)}")

    def check(self, protocols=False):
        self.serve()
        return Checker(self.model, self.primary, self.damaged).check(protocols)

    # ---- Backup ----

    def try_backup(self, machine=None):
        machine = machine or self.primary
        damaged = self.state.damaged[machine.name]
        start, damaged_before = self.model.checkpoint(), set(damaged)
        result = self.run(machine, "backup", machine.backups, "--keep", self.keep)
        generations = self.state.generations[machine.name]
        for name in sorted(set(machine.generations()) - {one.name for one in generations}):
            is_reported = result.code == 0 and name == result.json["generation"]
            facts = self.model.since(start if machine is self.primary else self.state.mirrored)
            unchecked = damaged - damaged_before if is_reported else set(damaged)
            generations.append(Generation(name, facts, unchecked, machine.offset_seconds))
        if result.code == 0:
            made = [one for one in generations if one.name == result.json["generation"]]
            require(made, 5, "no-generation", f"the backup directory lacks the generation of {result}")
            made[0].is_reported = True
        return result.code == 0 or (result.code in (DATA_ERROR, DAMAGED) and bool(damaged))

    # ---- Mirror ----

    def try_pass(self):
        """Leaves the mirror running if it has caught up."""
        mirror, start, begun = self.standby, self.model.checkpoint(), time.monotonic()

        def outcome():
            if not mirror.is_running():
                return {"error": "the mirror has ended"}
            if "event=mirror-" not in mirror.log_text():
                return None
            elapsed_ms = (time.monotonic() - begun) * 1000
            try:
                status = mirror.ask("mirror status")
            except (OSError, ValueError):
                return None
            is_current = status["has_copy"] and 0 <= status["lag_ms"] + 2 < elapsed_ms and mirror.events("mirror-pass")
            return status if is_current or {"error", "stopped", "problem"} & set(status) else None

        mirror.halt()
        mirror.launch("mirror")
        self.last = mirror.steps.until(outcome)
        mirror.log.append(f"{mirror.name}: the mirror's status is {self.last}")
        if {"error", "stopped", "problem"} & set(self.last):
            mirror.kill()
            return "problem" in self.last and bool(self.damaged)
        self.state.mirrored = start
        return True

    def try_switch(self):
        old, new, state = self.primary, self.standby, self.state
        if self.damaged_before_switch is None:
            self.damaged_before_switch = set(state.damaged[new.name])
        if not old.launch("mirror", "handover"):
            return False
        if self.run(new, "mirror", "promote", "--planned").code != 0:
            return False
        old.halt()
        state.primary, state.standby, state.mirrored = new.name, old.name, None
        state.damaged[new.name] -= self.damaged_before_switch
        self.damaged_before_switch = None
        return True

    def cancel_switch(self):
        """Returns whether the old primary serves again. If it refuses, the switch must be finished."""
        if not self.primary.launch("serve"):
            return False
        require(not self.standby.launch("serve"), 1, "two-primaries", "both machines serve after a canceled switch")
        return True

    def lose_primary(self, disk_returns=True):
        state = self.state
        self.primary.kill()
        state.lost = ReplacedStore(state.primary, self.primary.data_dir, dict(self.model.facts)) if disk_returns else None
        state.is_blind = not disk_returns
        self.model.replace(self.model.since(state.mirrored))
        state.primary, state.standby, state.restoring = state.standby, None, None

    def try_promotion(self):
        return self.run(self.primary, "mirror", "promote").code == 0

    # ---- Recovery of a replaced store's mail ----

    def allow_newer(self, old):
        """Allows the mail and the settings of the store with the facts OLD. An account that it has removed may be closed instead."""
        model = self.model
        model.widen(old, lambda key: key[0] != "mail" or key not in model.deleted and None in model.values(key))
        for person in model.people:
            if not person.address and None in old.get(("address", person.number), ABSENT):
                closed = {("suspended", person.number): frozenset([True])}
                model.widen(closed, lambda key, number=person.number: key[0] in ("suspended", "role", "secret") and key[1] == number)

    def require_newer(self, old, damaged):
        model = self.model
        for key, folders in old.items():
            is_removed = None in old.get(("address", key[1]), ABSENT)  # with their mail
            if key[0] == "mail" and None not in folders and key not in model.deleted and key[2] not in damaged and not is_removed:
                model.allow_only(key, (model.values(key) - ABSENT) or folders)

    def try_recover(self, *options):
        old = self.state.lost.facts
        self.allow_newer(old)
        result = self.run(self.primary, "mirror", "recover", self.state.lost.directory, *options)
        if result.code not in (0, DATA_ERROR) or "not_recovered" not in result.json:
            return False
        self.state.notices += map(json.dumps, result.json["not_recovered"])
        if result.code == 0:
            self.require_newer(old, set())
        return True

    def finish_recover(self):
        """Follows the recovery procedure of docs/reference/mirrors.md from step 3."""
        old, damaged = self.state.lost.facts, self.state.damaged[self.state.lost.machine]
        self.serve()
        self.finish(self.try_recover)
        is_complete = self.last.code == 0
        for person in self.repeat_changes():
            for address in old.get(("address", person.number), ABSENT) - ABSENT:
                self.try_recover("--user", address, "--into", person.address)
                is_complete = self.last.code == 0
        if not is_complete:
            require(self.try_recover() and (self.last.code == 0 or damaged), 4, "stuck", f"recover: {self.last}")
            self.require_newer(old, damaged)
        self.state.lost = None

    # ---- Restore ----

    def try_restore(self, *choice):
        machine, model, state = self.primary, self.model, self.state
        machine.halt()
        generations = [one for one in state.generations[machine.name] if one.name in machine.generations()]
        if not state.restoring:
            state.restoring, self.damaged_before_restore = model.checkpoint(), set(self.damaged)
        before = state.restoring
        for generation in generations:
            model.widen(generation.facts)
        self.allow_locks()
        start = model.checkpoint()
        result = self.run(machine, "restore", machine.backups, "--force", *self.restore_options, *choice)
        if result.code not in (0, DATA_ERROR) or "generation" not in result.json:
            return False
        state.notices += map(json.dumps, result.json.get("access", []))
        [chosen] = [one for one in state.generations[machine.name] if one.name == result.json["generation"]]
        if not choice and machine.offset_seconds == 0:
            newer = [one.name for one in generations if one.is_reported and one.offset_seconds == 0 and one.name > chosen.name]
            require(chosen.offset_seconds <= 0 and not newer, 5, "wrong-generation", f"{chosen.name} of {machine.generations()}")
        widened = dict(model.facts)
        model.replace(model.since(start, chosen.facts))
        if {"--keep-revocations", "--keep-newer-mail"} & set(self.restore_options):
            model.widen(widened, lambda key: key[0] != "mail")
        if "--keep-newer-mail" in self.restore_options:
            model.widen(before.facts, lambda key: key[0] == "mail")
            if result.code == 0:
                self.require_newer(before.facts, self.damaged)
            elif not state.lost and len(replaced := list(machine.data_dir.glob("before-restore-*"))) == 1:
                state.lost = ReplacedStore(machine.name, replaced[0], before.facts)  # `mirror recover` gets the rest
        else:
            self.damaged.difference_update(self.damaged_before_restore)
        self.damaged.update(chosen.damaged)
        state.restoring = state.standby = None
        return True

    def allow_locks(self):
        """To keep a removal, a restore may suspend a removed account."""
        if "--keep-revocations" in self.restore_options:
            for person in self.model.people:
                if not person.address:
                    self.model.allow_only(("suspended", person.number), [None, True])

    def finish_restore(self):
        """Takes an older generation if the newest is damaged."""
        names = [one.name for one in self.state.generations[self.state.primary] if one.name in self.primary.generations()]
        is_done = self.try_restore()
        for name in reversed(names):
            if not is_done and (self.last.code == DAMAGED and self.has_damaged_backup or self.has_only_future_backups()):
                is_done = self.try_restore("--generation", name)
        require(is_done, 4, "stuck", f"the restore fails without a fault: {self.last}")

    def has_only_future_backups(self):
        names = self.primary.generations()
        return all(one.offset_seconds > 0 for one in self.state.generations[self.state.primary] if one.name in names)

    def check_kept_revocations(self):
        accounts = self.check()
        if "--keep-revocations" in self.restore_options and self.state.primary == "A":  # B may lack revocations of A
            for text, _ in revived_access(self.model, accounts):
                require(False, 2, "revocation-not-kept", f"{text} works after `restore --keep-revocations`")

    # ---- Afterwards ----

    def repeat_changes(self):
        """Repeats the staff changes that the store has lost. Returns the people whose accounts had to be added again."""
        model, work, state = self.model, self.work, self.state
        accounts = self.check()
        for text, patterns in revived_access(model, accounts):
            is_known = state.is_blind or is_named(state.notices, *patterns)
            require(is_known, 2, "unnamed-access", f"{text} works again, and the commands listed only {state.notices}")
        state.notices, state.is_blind = [], False
        addresses = {account.person: account.address for account in accounts}
        for person in [one for one in addresses if not one.address]:
            work.run("user", "remove", addresses.pop(person), "--yes")
            model.set(("address", person.number), None)
        while wrong := [one for one, address in addresses.items() if address != one.address]:
            person = next((one for one in wrong if one.address not in addresses.values()), None)
            person, address = (person, person.address) if person else (wrong[0], f"waiting{next(model.numbers)}@{DOMAIN}")
            work.run("user", "rename", addresses[person], address, "--no-alias")
            addresses[person] = address
            model.set(("address", person.number), address)
        added = model.staff(lambda one: one not in addresses)
        for person in added:
            work.add_account(person, person.address, model.password_of(person).text)
            model.account_ids[self.primary.ask("user show", user=person.address)["id"]] = person.number
            for secret in model.secrets_of(person):
                model.set(secret.key, not secret.is_ended or None)
            model.set(("suspended", person.number), None)
        for person in model.staff():
            self.repeat_revocations(person)
        if not model.has_token and model.values(("token", 0)) == {True}:
            work.end_token()
        return added

    def repeat_revocations(self, person):
        model, work = self.model, self.work
        if model.values(model.password_of(person).key) != {True}:
            work.set_password(person, model.password_of(person))
        for secret in model.secrets_of(person):
            if secret.is_ended and not secret.is_password and True in model.values(secret.key):
                if secret.name in self.primary.ask("user show", user=person.address)["app_passwords"]:
                    work.end_app_password(person, secret)
        if model.values(("suspended", person.number)) != {person.is_suspended or None}:
            work.set_suspended(person, person.is_suspended)
        if not person.is_auditor and model.values(("role", person.number)) == {True}:
            work.end_role(person)

    def repair(self):
        """Follows docs/tasks/repair.md. Damage must be reported, and a backup that had the message intact must heal it."""
        machine = self.primary
        self.serve()
        result = self.run(machine, "check", "--full")
        if result.code == 0:
            self.damaged.clear()
            return
        require(self.damaged, 3, "check-fails", f"`check --full` ended with {result}")
        if "--from" in self.features and machine.generations():
            self.run(machine, "check", "--repair", "--from", machine.backups)
            if machine.name == "A":  # its first generation had every message that is ever damaged there
                self.damaged.clear()

    def catch_up(self):
        if self.state.lost:
            self.finish_recover()
        else:
            self.repeat_changes()

    def finish_day(self):
        """Brings the site up to date, and checks everything."""
        self.catch_up()
        self.repair()
        work = self.work
        for person in self.model.staff(lambda one: one.is_suspended):
            work.set_suspended(person, False)
        for person in self.model.staff():
            work.receive(person)
        work.receive_for_group()
        checker = Checker(self.model, self.primary, self.damaged)
        accounts = checker.check()
        for text, _ in revived_access(self.model, accounts):
            require(False, 2, "ended-credential", f"{text} works after the operator has ended it again")
        checker.check_removal(accounts)
