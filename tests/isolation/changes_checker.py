#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Changes roles, owners, customers and names at random, and compares the site with a model after each step.

    tests/isolation/changes_checker.py [--release 0.3.0] [--cassandra] [--verbose] SEED... | FIRST-LAST
    tests/isolation/changes_checker.py --seconds 3600 FIRST

On SQLite, a seed that is divisible by 3 runs without the sweep: the rows that a lockdown or the removal of a user has deleted are put back,
and so are the tokens, roles and support grants that the removal or handover of a domain has deleted.

The kinds of violation:
    rights          a token or an administrator covers a domain that the model does not give them
    rights-moved    the same, and they cover none of the domains that they began with
    link-REASON     a link works although it has ended or is replaced, or its user's role, its tenure or its maker forbids that
    login, share, sender, scheduled
                    a password, the access to another user's mailbox, or sending in their name works
    mail-banned     mail has left its customer despite a forwarding ban or a suspension
    mail-restored   mail has followed a link that a restore must not bring back
    mail-ended      mail has followed a link that has ended
    mail            mail has arrived by no known route
    queue-tenure    mail that was queued in an earlier tenure is delivered; within one tenure, the kind is queue
    record          an account has a record of another account, or one that has ended or awaits `user review`
    factor, support, poster, push
                    a sign-in despite a second factor, a support login, posting to a closed group, or a push subscription works
    legal-hold      an account under a legal hold is removed
    hold            a customer has released what the site held
    change          a domain has changed its customer without the --force that it needs; change-unlisted: its links are not listed
    restore         a restore has added a user to a domain that has changed hands
    revived         a revoked credential or link works after the site restore that ends a run on SQLite
    apply-KIND      `apply` has brought back a user, a domain or a link that was removed or replaced
    journal-of-WHO  a journal of the site or of a customer lacks a copy
    KIND-refused, KIND-lost
                    valid access is refused, or valid mail is missing
    error           a command or a request has failed with an internal error
"""

import argparse
import contextlib
import itertools
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from changes_model import Model
from changes_site import ProbedSite
from changes_steps import Steps

from support.keyspaces import cassandra, keyspace
from support.posthouse import BINARY
from support.releases import release_binary

STEPS = 50


class Run:
    """One seed. `violations` has a (kind, text) for the first time that each subject breaks a rule, and `log` has them among the steps."""

    def __init__(self, seed, binary=BINARY, node=None, steps=STEPS):
        self.violations, self.log, self.seen, self.turn = [], [], set(), 0
        with contextlib.ExitStack() as stack:
            site = ProbedSite(stack, Model(), self.report, binary, node and stack.enter_context(keyspace(node, binary)))
            site.model.has_sweep = seed % 3 != 0 or bool(node) or binary != BINARY
            actor = Steps(site, seed, self.log)
            try:
                for turn, step in enumerate([actor.furnish] + [actor.step] * steps):
                    self.turn = turn
                    self.log.append(f"# step {turn}")
                    step()
                    site.probe()
                if not node:
                    actor.restore_site()
            except Exception as error:
                error.add_note("\n".join([f"The steps of seed {seed}:", *self.log]))
                raise

    def report(self, kind, subject, text):
        if (kind, subject) not in self.seen:
            self.seen.add((kind, subject))
            self.violations.append((kind, f"step {self.turn}: {text}"))
            self.log.append(f"VIOLATION {kind}: {text}")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", type=pathlib.Path, default=BINARY, help="run this program")
    parser.add_argument("--release", help="run an earlier release")
    parser.add_argument("--cassandra", action="store_true", help="use a Cassandra node instead of SQLite")
    parser.add_argument("--seconds", type=float, help="run consecutive seeds from the first one on, for this long")
    parser.add_argument("--steps", type=int, default=STEPS, help=f"the steps of each seed; default {STEPS}")
    parser.add_argument("--verbose", action="store_true", help="print every step")
    parser.add_argument("seeds", nargs="+", metavar="SEED")
    options = parser.parse_args()
    binary = release_binary(options.release) if options.release else options.binary.resolve()
    seeds = [seed for word in options.seeds for seed in range(int(word.split("-")[0]), int(word.split("-")[-1]) + 1)]
    if options.seconds:
        deadline = time.monotonic() + options.seconds
        seeds = itertools.takewhile(lambda _: time.monotonic() < deadline, itertools.count(seeds[0]))
    has_failed = False
    with cassandra() if options.cassandra else contextlib.nullcontext() as node:
        for seed in seeds:
            start, run = time.monotonic(), Run(seed, binary, node, options.steps)
            lines = run.log if options.verbose else [f"{kind}: {text}" for kind, text in run.violations]
            print(*lines, f"seed {seed}: {len(run.violations)} violations in {time.monotonic() - start:.0f} s", sep="\n", flush=True)
            has_failed = has_failed or bool(run.violations)
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
