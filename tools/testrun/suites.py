# SPDX-License-Identifier: Apache-2.0
"""The table of test suites: the tier that runs each one, what it needs, and its CPU budget."""

import dataclasses

# `make test` runs the first tier, `make test-ci` the second, `make test-release` the first three, and `make test-all` all four.
TIERS = ["test", "ci", "release", "all"]
CI_TIERS = TIERS[:2]
RELEASE_TIERS = TIERS[:3]
# Limits on sums of budgets, builds included.
TEST_LIMIT_S = 2000
RELEASE_LIMIT_S = 12000
CHANGE_LIMIT_S = 6200  # CI: the required steps, and those that the change affects
ROTATION_LIMIT_S = 5400  # CI: up to this sum, it adds steps that are not affected
CHECK_LIMIT_S = 1200  # `make check`, without the build
SANITIZED_BUILDS = ["asan", "tsan", "fuzz"]
PORTS = ["debian13", "arm64"]  # builds for other systems

ON_CASSANDRA = (
    "db/cassandra db/cassandra-driver blob/cassandra store/cluster queue/cassandra task/repair "
    "mailbox/cluster mailbox/deferred mailbox/lwt mailbox/deleter mailbox/maildrop mailbox/notify"
)
ON_SQLITE = "db/sqlite blob/segment blob/format mailbox/local"
RECOVERY = "task/backup task/check migrate/store admin/recovery app/cli/backup app/cli/restore app/mirror app/storage"
# The paths whose change affects a step, by step or else by suite. They are below src/ or the root. users.py finds the tests that use a
# changed module or manual page.
# A suite names what it tests, not all that it runs: nearly every test logs in and stores mail.
COVERS = {
    "build": "",
    "unit": "src meson.build tests/fuzz",
    "unit:driver": "db/cassandra-driver",
    "contract": "meson.build db blob store auth mailbox mailauth queue delivery outbound migrate task admin/operations/scheduler",
    "simulated": f"{ON_CASSANDRA} db tests/simulation",
    "simulation": f"{ON_CASSANDRA} account mailbox queue admin/account tools/simulating tools/simulate",
    "cassandra": "db blob store account mailbox queue/cassandra migrate/store task pop3 imap jmap admin app/storage",
    "cluster": f"{ON_CASSANDRA} mailbox/tree task/rekey.c pop3 admin/account",
    "james": "blob/james blob/cassandra db/cassandra store account/mapping auth/password mailbox/lwt mailbox/cluster",
    "cli": "base http db blob store directory account auth mailbox/fts mailbox/local mailbox/user sieve delivery migrate/store task acme "
    "autoconfig admin api app packaging",
    "cli:peers": "net directory account/directory sieve acme autoconfig api app/setup app/dns packaging/prometheus packaging/fail2ban",
    "wire": "base net http mime auth mailbox sieve delivery pop3 imap smtp managesieve jmap",
    "clients": "net auth/sasl pop3 imap smtp managesieve jmap autoconfig tools/run-demo",
    "hostile": "net http mime auth sieve pop3 imap smtp managesieve jmap",
    "outbound": "dns mailauth milter queue delivery outbound smtp admin/operations/queue app/cli/sendmail",
    "migration": "migrate app/cli/transfer",
    "compatibility": "db blob store account auth/credential queue migrate/store task/backup admin/core/table api/routes.def app/config "
    "app/mirror app/storage base/metrics.def upgrade",
    "faults": f"db {ON_SQLITE} {RECOVERY} queue upgrade",
    "recovery": f"{ON_SQLITE} {RECOVERY}",
    "drills": f"{RECOVERY} app/setup debian packaging",
    "isolation": "account auth delivery admin api",
    "counts": "net db blob/segment mailbox delivery pop3 imap jmap",
    "directory": "directory account/directory",
    "recipes": "milter",
    "benchmarks": "bench tools/run-bench",
    "packaging": "debian packaging meson.build Containerfile tools/build-deb",
    "sqlite": "db/sqlite",
    "fuzz": "src",
    "lint": "src bench tests tools",
    "checks": "src docs",
    "tools": "tools",
}


@dataclasses.dataclass(frozen=True)
class Step:
    """One suite on one build. The parts `extended` and `peers` are the release build, with the tests that are marked `extended` or `peer`.

    The part `encrypted` is the release build with an encryption key for every store."""

    name: str  # SUITE:PART
    tier: str
    budget_s: int  # CPU seconds on a 2 GHz core, with empty caches and without --long or --thorough; an overrun is a warning
    packages: str = ""  # the sections of tools/packages.txt that it needs in addition to build, cassandra and test
    always: bool = False  # CI runs it whole for every change, as it does the first tier
    is_counted: bool = False  # runs on the coverage build in place of the release build

    @property
    def covers(self) -> list[str]:
        return COVERS.get(self.name, COVERS[self.suite]).split()

    def is_covering(self, path: str) -> bool:
        return any(f"{path}/".startswith((f"{one}/", f"src/{one}/")) for one in self.covers)

    @property
    def is_required(self) -> bool:
        return self.always or self.tier == "test"

    @property
    def is_in_ci(self) -> bool:
        """CI runs a step of the release tier only if a change affects it, and makes no further build for it."""
        return self.tier in CI_TIERS or (self.tier == "release" and self.build == "release")

    @property
    def is_in_check(self) -> bool:
        return self.tier in CI_TIERS and self.build == "release" and self.suite != "build"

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
    Step("build:release", "test", 850),
    Step("cassandra:founding", "test", 200),
    Step("cli:release", "test", 230),
    Step("cluster:founding", "test", 160),
    Step("wire:release", "test", 155),
    Step("compatibility:release", "test", 110),
    Step("unit:release", "test", 100),
    Step("faults:release", "test", 80),
    Step("simulation:release", "test", 80),
    Step("simulated:release", "test", 30),  # the contract suites on the simulated Cassandra
    Step("build:asan", "ci", 560, always=True),
    Step("cassandra:release", "ci", 2200, "peers"),
    Step("cli:extended", "ci", 800),
    Step("contract:release", "ci", 880),  # the contract suites on a Cassandra node
    Step("cluster:release", "ci", 480, "peers"),
    Step("wire:asan", "ci", 370),
    Step("compatibility:extended", "ci", 320),
    Step("clients:release", "ci", 280, "peers"),
    Step("cli:peers", "ci", 260, "peers"),
    Step("unit:asan", "ci", 220, always=True),
    Step("outbound:release", "ci", 220, "peers"),
    Step("migration:release", "ci", 130, "peers"),
    Step("james:release", "ci", 120, "peers"),
    Step("hostile:release", "ci", 110),
    Step("lint:sources", "ci", 100, "lint", always=True),  # without the C and Rust files that are the same as in the lint baseline
    Step("simulation:extended", "ci", 85),
    Step("faults:extended", "ci", 75),
    Step("drills:release", "ci", 70, "peers"),
    Step("checks:sources", "ci", 70, "lint peers", always=True),
    Step("recovery:release", "ci", 75, "peers"),
    Step("wire:extended", "ci", 45),
    Step("compatibility:peers", "ci", 40, "peers"),
    Step("tools:sources", "ci", 30, "lint", always=True),
    Step("isolation:release", "ci", 25, always=True),
    Step("counts:release", "ci", 20, "peers", always=True),
    Step("build:tsan", "release", 350),
    Step("packaging:release", "release", 1200, "peers deb"),
    Step("benchmarks:release", "release", 300, "bench"),
    Step("unit:tsan", "release", 350),
    Step("recipes:release", "release", 120, "peers recipes"),
    Step("directory:release", "release", 100, "samba"),
    Step("build:fuzz", "all", 400, "fuzz"),
    Step("build:debian13", "all", 600, "ports"),
    Step("build:arm64", "all", 350, "ports"),
    Step("cli:asan", "all", 900, "peers"),
    Step("wire:tsan", "all", 200),
    Step("unit:driver", "all", 200),
    Step("unit:arm64", "all", 400, "ports"),
    Step("lint:all", "all", 1300, "lint"),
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
    Step("outbound:asan", "all", 300, "peers"),
    Step("cli:tsan", "all", 200, "peers"),
    Step("outbound:tsan", "all", 150, "peers"),
    Step("sqlite:current", "all", 200),
    Step("cli:debian13", "all", 550, "ports"),
    Step("unit:debian13", "all", 100, "ports"),
    Step("wire:debian13", "all", 150, "ports"),
    Step("checks:debian13", "all", 10, "ports"),
    Step("fuzz:fuzz", "all", 250, "fuzz"),
]
SUITES = list(dict.fromkeys(step.suite for step in STEPS if step.suite != "build"))
# What `make check` runs for every change.
CHECK_STEPS = ["lint:sources", "checks:sources"]
# What `make coverage` leaves out. These suites run no product code, count its system calls, or move the binary to other machines.
UNCOUNTED_SUITES = ["lint", "checks", "tools", "counts", "drills"]


def select(tiers: list[str], only: list[str]) -> list[Step]:
    """Returns the tests of TIERS. ONLY narrows them to suites or steps; what it names runs even if no tier has it."""
    tests = [step for step in STEPS if step.suite != "build"]
    chosen = [step for step in tests if step.tier in tiers and (not only or step.suite in only)]
    missing = set(only) - {step.suite for step in chosen}
    return [step for step in tests if step in chosen or step.name in only or step.suite in missing]


def total_s(tiers: list[str]) -> int:
    return sum(step.budget_s for step in STEPS if step.tier in tiers)


def check_budgets() -> None:
    """Raises ValueError if the budgets of a tier exceed its limit, or the required steps leave CI too little for its rotation."""
    required_s = sum(step.budget_s for step in STEPS if step.is_required)
    sums = [
        ("`make test`", total_s(TIERS[:1]), TEST_LIMIT_S),
        ("`make test-release`", total_s(RELEASE_TIERS), RELEASE_LIMIT_S),
        ("the required steps and a quarter of the others", required_s + (total_s(CI_TIERS) - required_s) // 4, ROTATION_LIMIT_S),
    ]
    for what, sum_s, limit_s in sums:
        if sum_s > limit_s:
            raise ValueError(
                f"the budgets of {what} add up to {sum_s} CPU seconds, and the limit is {limit_s}; "
                "make tests cheaper, or move them to a later tier in tools/testrun/suites.py"
            )
