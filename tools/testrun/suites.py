# SPDX-License-Identifier: Apache-2.0
"""The table of test suites: the tier that runs each one, what it needs, and its CPU budget."""

import dataclasses

# `make test` runs the first tier, .ci/run adds the second, and `make test-all` runs all three.
TIERS = ["test", "ci", "all"]
SANITIZED_BUILDS = ["asan", "tsan", "fuzz"]
PORTS = ["debian13", "arm64"]  # builds for other systems


@dataclasses.dataclass(frozen=True)
class Step:
    """One suite on one build. The part `peers` is the release build, with the tests that are marked `peer`."""

    name: str  # SUITE:PART
    tier: str
    budget_s: int  # CPU seconds, with empty caches and without --long or --thorough; an overrun is a warning
    packages: str = ""  # the sections of tools/packages.txt that it needs in addition to build, cassandra and test

    @property
    def suite(self) -> str:
        return self.name.partition(":")[0]

    @property
    def part(self) -> str:
        return self.name.partition(":")[2]

    @property
    def build(self) -> str:
        return self.part if self.part in SANITIZED_BUILDS + PORTS else "release"


# In the order in which they start. Within a tier the longest come first, so that both processors stay busy to the end.
STEPS = [
    Step("build:release", "test", 500),
    Step("unit:release", "test", 850),
    Step("cassandra:founding", "test", 250),
    Step("cli:release", "test", 400),
    Step("cluster:founding", "test", 160),
    Step("wire:release", "test", 180),
    Step("compatibility:release", "test", 180),
    Step("faults:release", "test", 100),
    Step("build:asan", "ci", 400),
    Step("cassandra:release", "ci", 1300, "peers"),
    Step("lint:sources", "ci", 750, "lint"),
    Step("cluster:release", "ci", 500, "peers"),
    Step("james:release", "ci", 300, "peers"),
    Step("outbound:release", "ci", 300, "peers"),
    Step("clients:release", "ci", 200, "peers"),
    Step("cli:peers", "ci", 280, "peers"),
    Step("unit:asan", "ci", 250),
    Step("wire:asan", "ci", 200),
    Step("migration:release", "ci", 100, "peers"),
    Step("hostile:release", "ci", 100),
    Step("drills:release", "ci", 90, "peers"),
    Step("compatibility:peers", "ci", 40, "peers"),
    Step("counts:release", "ci", 30, "peers"),
    Step("checks:sources", "ci", 60, "lint peers"),
    Step("tools:sources", "ci", 30, "lint"),
    Step("build:tsan", "all", 400),
    Step("build:fuzz", "all", 400, "fuzz"),
    Step("build:debian13", "all", 600, "ports"),
    Step("build:arm64", "all", 350, "ports"),
    Step("unit:arm64", "all", 400, "ports"),
    Step("packaging:release", "all", 1200, "peers deb"),
    Step("directory:release", "all", 100, "samba"),
    Step("recipes:release", "all", 120, "peers recipes"),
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
# What `make check` runs, on SQLite and without the tests marked `slow`.
FAST_STEPS = ["unit:release", "cli:release", "wire:release", "lint:sources", "checks:sources", "tools:sources"]


def select(tiers: list[str], only: list[str]) -> list[Step]:
    """Returns the tests of TIERS. ONLY narrows them to suites or steps; what it names runs even if no tier has it."""
    tests = [step for step in STEPS if step.suite != "build"]
    chosen = [step for step in tests if step.tier in tiers and (not only or step.suite in only)]
    missing = set(only) - {step.suite for step in chosen}
    return [step for step in tests if step in chosen or step.name in only or step.suite in missing]


def budget_of(name: str) -> int | None:
    return next((step.budget_s for step in STEPS if step.name == name), None)
