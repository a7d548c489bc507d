#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Runs imports, restores and recoveries among mail and staff changes, in random order and with kills, and compares the site with a model.

    tests/recovery/merge_checker.py [--release 0.4.0] [--cassandra] [--verbose] SEED... | FIRST-LAST
    tests/recovery/merge_checker.py --seconds 3600 FIRST

A violation is named KIND after STEP. The kinds:
    doubled, lost   an account has a content more often than it ever existed, or less often than it must
    returned        deleted mail is back although it must not be
    vault-doubled, vault-lost
                    the vault has a content more or less often than it may
    moved, altered  a merge has moved a message that the account had, or changed its bytes
    pop3            POP3 shows other mail than IMAP, or one UIDL twice
    sent-again      mail that was sent or deleted is in the queue again; queue-doubled: a message is there twice
    user, login, forward, alias, share, deputy
                    that was removed or revoked, and works again
    state, address  a user who left or was locked down is active or the reverse, or a rename is undone
    KIND-lost       valid access is refused, or queued mail is gone
    stuck           a command or a request has failed, which ends the seed
"""

import argparse
import collections
import contextlib
import itertools
import os
import pathlib
import resource
import sys
import tempfile
import unittest.mock

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import recovery_machine
from merge_site import ProbedSite, Stuck
from merge_steps import Steps

from support.keyspaces import cassandra, keyspace
from support.posthouse import BINARY
from support.releases import release_binary

STEPS = 80
PROFILES = ("lwt", "deferred")  # on Cassandra, for even and odd seeds


class Run:
    """One seed. `violations` has a (kind, step's name, text) for each, and `log` has them among the steps."""

    def __init__(self, seed, kills, binary=BINARY, store=None, steps=STEPS):
        """KILLS comes from `killer`. STORE has the settings of an empty keyspace."""
        self.violations, self.log = [], []
        memory = "/dev/shm" if os.access("/dev/shm", os.W_OK) else tempfile.gettempdir()
        with contextlib.ExitStack() as stack:
            with unittest.mock.patch.object(tempfile, "tempdir", memory):
                site = ProbedSite(stack, binary, kills, store, self.report, self.log)
            self.actor = Steps(site, seed, is_cassandra=bool(store))
            try:
                self.actor.furnish()
                for _ in range(steps):
                    self.actor.step()
                self.actor.step({"recover": 1} if self.actor.needs_recovery else {"crash": 1})
            except Stuck as error:
                if error.args:
                    self.report("stuck", str(error))
            except Exception as error:
                error.add_note("\n".join([f"The steps of seed {seed}:", *self.log]))
                raise

    def report(self, kind, text):
        self.violations.append((kind, self.actor.current, f"step {self.actor.model.time}: {text}"))
        self.log.append(f"VIOLATION {kind} after {self.actor.current}: {text}")


def check(seed, kills, store=None, steps=STEPS):
    run = Run(seed, kills, store=store, steps=steps)
    options = f"--steps {steps}" + " --cassandra" * bool(store)
    assert not run.violations, "\n".join([*run.log, f"replay it with tests/recovery/merge_checker.py {options} --verbose {seed}"])


@contextlib.contextmanager
def killer():
    """Yields what kills a process at a chosen step. It builds libraries, so runs share it."""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:  # /dev/shm may forbid libraries
        yield recovery_machine.Steps(pathlib.Path(directory))


def cpu_seconds():
    return sum(usage.ru_utime + usage.ru_stime for usage in map(resource.getrusage, (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN)))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--release", help="run an earlier release")
    parser.add_argument("--cassandra", action="store_true", help="use a Cassandra node, without mirrors and restores of the whole site")
    parser.add_argument("--seconds", type=float, help="run consecutive seeds from the first one on, for this much CPU time")
    parser.add_argument("--steps", type=int, default=STEPS, help=f"the steps of each seed; default {STEPS}")
    parser.add_argument("--verbose", action="store_true", help="print every step")
    parser.add_argument("seeds", nargs="+", metavar="SEED")
    options = parser.parse_args()
    binary = release_binary(options.release) if options.release else BINARY
    seeds = [seed for word in options.seeds for seed in range(int(word.split("-")[0]), int(word.split("-")[-1]) + 1)]
    if options.seconds:
        seeds = itertools.takewhile(lambda _: cpu_seconds() < options.seconds, itertools.count(seeds[0]))
    failed, counts = [], collections.Counter()
    with killer() as kills, cassandra() if options.cassandra else contextlib.nullcontext() as node:
        for seed in seeds:
            start = cpu_seconds()
            with keyspace(node, binary, PROFILES[seed % 2]) if node else contextlib.nullcontext() as store:
                run = Run(seed, kills, binary, store, options.steps)
            lines = run.log if options.verbose else [f"{kind} after {step}: {text}" for kind, step, text in run.violations]
            print(*lines, f"seed {seed}: {len(run.violations)} violations, {cpu_seconds() - start:.1f} CPU seconds", sep="\n", flush=True)
            failed += [seed] * bool(run.violations)
            counts += run.actor.counts
    print(", ".join(f"{count} {name}" for name, count in counts.most_common()))
    print(f"{counts.total() - counts['kills']} steps in {cpu_seconds():.0f} CPU seconds; failed seeds: {failed or 'none'}")
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
