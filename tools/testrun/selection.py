# SPDX-License-Identifier: Apache-2.0
"""Chooses what CI and `make check` run for a change. tests/README.md describes the rule."""

import dataclasses
import math
import os
import pathlib
import re
import time

from linting.sources import git

from testrun import suites, users
from testrun.suites import Step

SUBMISSION_SECONDS = 3 * 3600  # commits that precede HEAD by less than this count as one change
TURNS = 8
WHOLE = "all"  # the only part of a step that cannot be divided
UNIT_TEST = re.compile(r"^src/.*(/test_[^/]*|/fuzz_[^/]*|_test\.c)$")


@dataclasses.dataclass(frozen=True)
class Change:
    turn: int  # where the rotation starts
    base: str | None  # the commit before the change; None without history
    paths: frozenset[str] = frozenset()  # what differs from the base


@dataclasses.dataclass
class Share:
    """What a run takes of one step."""

    step: Step
    parts: list[str]  # its test files, or its meson suites
    affected: set[str]
    is_required: bool
    taken: set[str] = dataclasses.field(default_factory=set)

    @property
    def part_s(self) -> float:
        return self.step.budget_s / len(self.parts)

    @property
    def budget_s(self) -> int:
        return math.ceil(self.step.budget_s * len(self.taken) / len(self.parts))

    @property
    def left_out(self) -> list[str]:
        return [name for name in self.parts if name not in self.taken]


def find(root: pathlib.Path, is_latest: bool = False) -> Change:
    """Reads the turn and the change from git. IS_LATEST: only the uncommitted files, or the last commit if there are none.

    POSTHOUSE_CI_TURN and POSTHOUSE_CI_BASE override both. Raises ValueError if they are wrong."""
    head = (git(root, "log", "-1", "--no-show-signature", "--format=%H %ct") or "").split()
    turn = os.environ.get("POSTHOUSE_CI_TURN") or str((int(head[0], 16) if head else int(time.time() // 86400)) % TURNS)
    if turn not in map(str, range(TURNS)):
        raise ValueError(f"POSTHOUSE_CI_TURN is {turn}; it must be a number from 0 to {TURNS - 1}")
    base = None
    if named := os.environ.get("POSTHOUSE_CI_BASE"):
        if not (base := git(root, "rev-parse", "--verify", "--end-of-options", f"{named}^{{commit}}")):
            raise ValueError(f"POSTHOUSE_CI_BASE is {named}, which is not a commit of this repository")
    elif head and is_latest:
        base = git(root, "rev-parse", "--verify", "HEAD" if git(root, "status", "--porcelain") else "HEAD^")
    elif head:
        base = git(root, "rev-list", "-1", "--first-parent", f"--min-age={int(head[1]) - SUBMISSION_SECONDS}", "HEAD")
    if not base:
        return Change(int(turn), None)
    changed = git(root, "diff", "-z", "--name-only", "--no-renames", base.strip(), "--") or ""
    untracked = git(root, "ls-files", "-z", "--others", "--exclude-standard") or ""
    return Change(int(turn), base.strip(), frozenset((changed + untracked).split("\0")) - {""})


def parts_of(root: pathlib.Path, step: Step) -> list[str]:
    if step.suite == "contract":
        return [f"quarter{number}" for number in range(4)]
    files = sorted(path.name for path in (root / "tests" / step.suite).glob("test_*.py"))
    # The suites of the release tier spend most of their time on one set-up.
    return files if files and step.tier in suites.CI_TIERS else [WHOLE]


def affected_parts(root: pathlib.Path, step: Step, parts: list[str], paths: frozenset[str], used: set[str]) -> set[str]:
    """Returns all parts if the step covers one of the changed PATHS, and otherwise the test files that are in USED."""
    folder = f"tests/{step.suite}/"
    sources = [path for path in paths if step.suite in ("unit", "contract", "simulated") or not UNIT_TEST.match(path)]
    data = [path for path in paths if path.startswith(folder) and not path.endswith((".py", ".md"))]
    fixtures = {f"{folder}conftest.py", "tests/conftest.py", "tests/pytest.ini"} if (root / folder).is_dir() else set()
    if any(map(step.is_covering, sources)) or data or used & fixtures:
        return set(parts)
    tests = {path.removeprefix(folder) for path in used if path.startswith(f"{folder}test_")}
    return {WHOLE} if tests and parts == [WHOLE] else tests & set(parts)


def words(path: str) -> set[str]:
    return {word.removesuffix("s") for word in re.findall(r"[a-z0-9]+", path.rpartition(".")[0])} - {"src", "test"}


def take_affected(shares: list[Share], change: Change, room_s: float) -> None:
    """Takes changed test files, and then divides ROOM_S evenly among the affected steps. What a cheap one leaves goes to the others."""

    def take(share: Share, names: list[str], limit_s: float) -> float:
        chosen = names[: max(0, int(limit_s / share.part_s + 1e-9))]
        share.taken.update(chosen)
        return len(chosen) * share.part_s

    changed_words = {word for path in change.paths for word in words(path)}
    for only_tests in (True, False):
        wishes = []
        for share in shares:
            start = change.turn * len(share.parts) // TURNS
            names = [name for name in share.parts[start:] + share.parts[:start] if name in share.affected - share.taken]
            names = [name for name in names if not only_tests or f"tests/{share.step.suite}/{name}" in change.paths]
            if names:  # files that share a word with a changed path come first
                wishes.append((share, sorted(names, key=lambda name: not words(name) & changed_words)))
        wishes.sort(key=lambda wish: wish[0].part_s * len(wish[1]))
        for done, (share, names) in enumerate(wishes):
            room_s -= take(share, names, room_s / (len(wishes) - done))
    for share, names in wishes:  # what rounding has left
        room_s -= take(share, [name for name in names if name not in share.taken], room_s)


def take_rotation(shares: list[Share], turn: int, room_s: float) -> None:
    """Puts the parts of all steps on a ring, and takes as many as fit from the position of TURN on."""
    ring = [(share, name) for share in shares if share.step.tier in suites.CI_TIERS and not share.is_required for name in share.parts]
    skipped_s = sum(share.part_s for share, _ in ring) * turn / TURNS
    while ring and skipped_s >= ring[0][0].part_s:
        skipped_s -= ring[0][0].part_s
        ring.append(ring.pop(0))
    for share, name in ring:
        if name not in share.taken:
            if (room_s := room_s - share.part_s) < 0:
                return
            share.taken.add(name)


def plan(root: pathlib.Path, change: Change, is_check: bool = False) -> list[Share]:
    """Returns a share for each step that CI, or `make check`, can run. For CI, that includes the builds."""
    suites.check_budgets()
    used = users.find(root, change.paths)
    shares = []
    for step in suites.STEPS:
        if step.is_in_check if is_check else step.is_in_ci:
            is_required = step.name in suites.CHECK_STEPS if is_check else step.is_required
            parts = [WHOLE] if is_required else parts_of(root, step)
            affected = affected_parts(root, step, parts, change.paths, used)
            shares.append(Share(step, parts, affected, is_required, {WHOLE} if is_required else set()))

    def room_s(limit_s: int) -> int:
        # Each share's budget is rounded up.
        return limit_s - sum(share.budget_s for share in shares) - len(shares)

    take_affected(shares, change, room_s(suites.CHECK_LIMIT_S if is_check else suites.CHANGE_LIMIT_S))
    if not is_check:
        take_rotation(shares, change.turn, room_s(suites.ROTATION_LIMIT_S))
    return shares


def describe(change: Change, shares: list[Share], is_check: bool = False) -> list[str]:
    """Returns the lines that say what the change affects, and what a run of SHARES leaves out."""
    since = f"Changes since {change.base[:8]}" if change.base else "There is no earlier commit to compare with, so changes"
    lines = [f"{since} affect: {' '.join(share.step.name for share in shares if share.affected) or 'no step'}"]
    if not is_check and not any(share.left_out for share in shares):
        return lines
    lines.append("Left out:")
    for share in shares:
        if missed := share.affected - share.taken:
            lines.append(f"  {share.step.name}: warning: {len(missed)} of {len(share.affected)} affected parts exceed the CPU limit")
        elif share.left_out and not is_check:
            lines.append(f"  {share.step.name}: {len(share.left_out)} of {len(share.parts)} parts, which are not affected")
    if is_check:
        return [*lines, "  the steps that are not affected"]
    base = f" POSTHOUSE_CI_BASE={change.base[:12]}" if change.base else ""
    return [*lines, f"To run the parts that are left out: POSTHOUSE_CI_TURN={change.turn}{base} tools/run-tests --left-out"]
