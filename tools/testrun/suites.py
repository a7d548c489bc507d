# SPDX-License-Identifier: Apache-2.0
"""The table of test suites: the tier that runs each one, what it needs, and its CPU budget."""

import dataclasses

# `make test` runs the first tier, `make test-ci` the second, and `make test-all` all three. .ci/run takes a share of the first two.
TIERS = ["test", "ci", "all"]
CI_TIERS = TIERS[:2]
# Each CI run is one turn, chosen by the commit (rotation.py). A turn is a slot on one of two kinds of keyspace.
SLOTS = 4
TURNS = 2 * SLOTS
LIMIT_S = 5400  # on the sum of the budgets of a turn
LIMIT_WITH_CHANGES_S = 6200  # on that sum plus the changed tests that run out of turn
SANITIZED_BUILDS = ["asan", "tsan", "fuzz"]
PORTS = ["debian13", "arm64"]  # builds for other systems


@dataclasses.dataclass(frozen=True)
class Step:
    """One suite on one build. The part `peers` is the release build, with the tests that are marked `peer`.

    The part `encrypted` is the release build with an encryption key for every store.
    The wire tests run with a front process, except in the part `single`."""

    name: str  # SUITE:PART
    tier: str
    budget_s: int  # CPU seconds, with empty caches and without --long or --thorough; an overrun is a warning
    packages: str = ""  # the sections of tools/packages.txt that it needs in addition to build, cassandra and test
    slot: int | None = None  # CI runs it only in this slot, and any further parts in the next slots
    parts: int = 1  # CI divides its files into this many parts, and runs one; must divide SLOTS
    ci_omits: str = ""  # what `--ci` leaves out of it in every turn
    ci_budget_s: int | None = None  # with `--ci`, if that differs; for a step in parts, of the most expensive one
    is_counted: bool = False  # runs on the coverage build in place of the release build

    @property
    def rotates(self) -> bool:
        return self.parts > 1 or self.slot is not None

    def is_due(self, turn: int) -> bool:
        return self.slot is None or 0 <= turn % SLOTS - self.slot < self.parts

    def budget_in_turn(self, turn: int) -> int:
        if not self.is_due(turn):
            return 0
        return self.budget_s if self.ci_budget_s is None else self.ci_budget_s

    @property
    def suite(self) -> str:
        return self.name.partition(":")[0]

    @property
    def part(self) -> str:
        return self.name.partition(":")[2]

    @property
    def build(self) -> str:
        return self.part if self.part in SANITIZED_BUILDS + PORTS else "coverage" if self.is_counted else "release"


# In the order in which they start. Within a tier the longest come first, so that both processors stay busy to the end.
STEPS = [
    Step("build:release", "test", 1040, ci_budget_s=940, ci_omits="the test programs that do not use Cassandra"),
    Step("unit:release", "test", 1000, ci_budget_s=340, ci_omits="half of the programs that use Cassandra; unit:asan runs all others"),
    Step("cassandra:founding", "test", 260),
    Step("cli:release", "test", 850, parts=4, ci_budget_s=300),
    Step("cluster:founding", "test", 160),
    Step("wire:release", "test", 220, ci_budget_s=70, ci_omits="the tests that wire:asan runs"),
    Step("compatibility:release", "test", 340),
    Step("faults:release", "test", 160, parts=2, ci_budget_s=95),
    Step("simulation:release", "test", 150),
    Step("simulated:release", "test", 40),  # the contract suites on the simulated Cassandra
    Step("build:asan", "ci", 600),
    Step("cassandra:release", "ci", 2100, "peers", parts=4, ci_budget_s=600),
    Step("cluster:release", "ci", 460, "peers", slot=0, parts=2, ci_budget_s=300),
    Step("wire:asan", "ci", 450),
    Step("clients:release", "ci", 280, "peers", slot=2),
    Step("cli:peers", "ci", 260, "peers", slot=3),
    Step("outbound:release", "ci", 220, "peers", slot=2),
    Step("lint:sources", "ci", 1000, "lint", ci_budget_s=150, ci_omits="the C and Rust files that are the same as in the lint baseline"),
    Step("unit:asan", "ci", 260),
    Step("migration:release", "ci", 130, "peers", slot=1),
    Step("james:release", "ci", 120, "peers", slot=3),
    Step("hostile:release", "ci", 110, slot=0),
    Step("drills:release", "ci", 70, "peers", slot=0),
    Step("recovery:release", "ci", 60, slot=3),
    Step("isolation:release", "ci", 25),
    Step("compatibility:peers", "ci", 40, "peers", slot=1),
    Step("counts:release", "ci", 20, "peers"),
    Step("checks:sources", "ci", 70, "lint peers"),
    Step("tools:sources", "ci", 30, "lint"),
    Step("build:tsan", "all", 400),
    Step("build:fuzz", "all", 400, "fuzz"),
    Step("build:debian13", "all", 600, "ports"),
    Step("build:arm64", "all", 350, "ports"),
    Step("unit:arm64", "all", 400, "ports"),
    Step("packaging:release", "all", 1200, "peers deb"),
    Step("directory:release", "all", 100, "samba"),
    Step("recipes:release", "all", 120, "peers recipes"),
    Step("benchmarks:release", "all", 300, "bench"),
    Step("cli:encrypted", "all", 1100, "peers"),
    Step("clients:encrypted", "all", 280, "peers"),
    Step("cassandra:encrypted", "all", 260),
    Step("outbound:encrypted", "all", 220, "peers"),
    Step("wire:encrypted", "all", 200),
    Step("cluster:encrypted", "all", 160),
    Step("faults:encrypted", "all", 160),
    Step("migration:encrypted", "all", 130, "peers"),
    Step("recovery:encrypted", "all", 60),
    Step("isolation:encrypted", "all", 25),
    Step("wire:single", "all", 200),
    Step("cli:asan", "all", 250, "peers"),
    Step("outbound:asan", "all", 150, "peers"),
    Step("unit:tsan", "all", 300),
    Step("cli:tsan", "all", 200, "peers"),
    Step("wire:tsan", "all", 200),
    Step("outbound:tsan", "all", 150, "peers"),
    Step("unit:driver", "all", 200),
    Step("sqlite:current", "all", 200),
    Step("cli:debian13", "all", 550, "ports"),
    Step("unit:debian13", "all", 100, "ports"),
    Step("wire:debian13", "all", 150, "ports"),
    Step("checks:debian13", "all", 10, "ports"),
    Step("fuzz:fuzz", "all", 250, "fuzz"),
]
SUITES = list(dict.fromkeys(step.suite for step in STEPS if step.suite != "build"))
# The steps that repeat their cases on several kinds of keyspace. CI runs `deferred` and one other kind.
KEYSPACE_STEPS = ["unit:release", "cassandra:release"]
# What `make check` runs, on SQLite and without the tests marked `slow`.
FAST_STEPS = ["unit:release", "cli:release", "wire:release", "lint:sources", "checks:sources", "tools:sources"]
# What `make coverage` leaves out. These suites run no product code, count its system calls, or move the binary to other machines.
UNCOUNTED_SUITES = ["lint", "checks", "tools", "counts", "drills"]


def select(tiers: list[str], only: list[str]) -> list[Step]:
    """Returns the tests of TIERS. ONLY narrows them to suites or steps; what it names runs even if no tier has it."""
    tests = [step for step in STEPS if step.suite != "build"]
    chosen = [step for step in tests if step.tier in tiers and (not only or step.suite in only)]
    missing = set(only) - {step.suite for step in chosen}
    return [step for step in tests if step in chosen or step.name in only or step.suite in missing]


def check_budgets() -> None:
    """Raises ValueError if the budgets of any turn exceed the limit, so that the error does not depend on the commit."""
    for turn in range(TURNS):
        if (total_s := sum(step.budget_in_turn(turn) for step in STEPS if step.tier in CI_TIERS)) > LIMIT_S:
            raise ValueError(
                f"the budgets of CI turn {turn} add up to {total_s} CPU seconds, and the limit is {LIMIT_S}; "
                "make tests cheaper, or rotate more of them in tools/testrun/suites.py"
            )
