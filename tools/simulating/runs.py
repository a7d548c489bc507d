# SPDX-License-Identifier: Apache-2.0
"""Plans, and single runs of the simulator."""

import collections
import dataclasses
import os
import pathlib
import re
import signal
import subprocess
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
TARGET = "tests/simulation/posthouse-simulator"
MEMORY_FILES = "/dev/shm" if os.access("/dev/shm", os.W_OK) else None


@dataclasses.dataclass(frozen=True)
class Step:
    delay_ms: int
    text: str  # the server, the action and its words
    after_write: int = 0  # not 0: it starts after this many writes of the previous step's server, and has no delay

    @property
    def action(self) -> str:
        return self.text.split()[1]

    def __str__(self) -> str:
        return f"@{self.after_write} {self.text}" if self.after_write else f"+{self.delay_ms / 1000:.3f} {self.text}"


@dataclasses.dataclass(frozen=True)
class Plan:
    site: dict[str, str]
    steps: tuple[Step, ...]

    @staticmethod
    def parse(text: str) -> "Plan":
        """Raises ValueError for a line that is neither the site, a step nor a comment."""
        site: dict[str, str] = {}
        steps = []
        for number, whole in enumerate(text.splitlines(), 1):
            line = whole.partition("#")[0].strip()
            if re.fullmatch(r"site( +\w+=\S+)*", line):
                site |= dict(re.findall(r"(\w+)=(\S+)", line))
            elif step := re.fullmatch(r"\+(\d+(?:\.\d*)?) +([a-d] +\S.*)", line):
                steps.append(Step(round(float(step[1]) * 1000), step[2]))
            elif step := re.fullmatch(r"@([1-9]\d*) +([a-d] +\S.*)", line):
                steps.append(Step(0, step[2], int(step[1])))
            elif line:
                raise ValueError(f"line {number}: expected `site KEY=VALUE...` or `+SECONDS|@WRITES SERVER ACTION WORD...`, found {line!r}")
        return Plan(site, tuple(steps))

    def __str__(self) -> str:
        site = " ".join(["site", *(f"{key}={value}" for key, value in self.site.items())])
        return "".join(f"{line}\n" for line in [site, *self.steps])

    def with_site(self, **changes: object) -> "Plan":
        return Plan(self.site | {key: str(value) for key, value in changes.items()}, self.steps)

    def rescheduled(self, number: int) -> "Plan":
        """Returns the same steps with another order of threads and replies, unless NUMBER is 0."""
        return self.with_site(schedule=int(self.site.get("schedule", 0)) + number)


@dataclasses.dataclass(frozen=True)
class Violation:
    kind: str
    actions: frozenset[str]  # the faults of the run, and the actions that concerned the same people
    text: str


@dataclasses.dataclass
class Run:
    plan: Plan
    violations: list[Violation] = dataclasses.field(default_factory=list)
    operations: set[str] = dataclasses.field(default_factory=set)  # the drawn commands that succeeded
    reached: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)  # rare paths
    statements: dict[str, int] = dataclasses.field(default_factory=dict)  # how often each prepared one ran
    digest: str = ""
    seconds: int = 0  # of virtual time
    requests: int = 0  # to Cassandra
    trace: list[str] = dataclasses.field(default_factory=list)

    def find(self, kind: str) -> Violation | None:
        return next((one for one in self.violations if one.kind == kind), None)


class PlanError(ValueError):
    """The simulator does not accept a plan."""


@dataclasses.dataclass(frozen=True)
class Simulator:
    program: pathlib.Path
    env: dict[str, str] = dataclasses.field(default_factory=dict)

    def names_of(self, subject: str) -> list[str]:
        """SUBJECT is `faults` or `paths`."""
        return subprocess.check_output([self.program, subject], text=True).split()

    def draw(self, seed: int, profile: str | None = None, theme: str | None = None) -> Plan:
        command = [str(self.program), "draw", str(seed), profile or "", *([theme] if theme else [])]
        return Plan.parse(subprocess.check_output(command, text=True))

    def run(self, plan: Plan, show: str = "") -> Run:
        # The simulator does not get the environment, which could change the run.
        with tempfile.TemporaryDirectory(prefix="posthouse-", dir=MEMORY_FILES) as directory:
            done = subprocess.run([self.program, "run", directory, show], input=str(plan), capture_output=True, text=True,
                                  errors="replace", env={"ASAN_OPTIONS": "detect_leaks=0"} | self.env, check=False)
        if done.returncode == os.EX_DATAERR:
            raise PlanError(done.stderr.strip())
        run = Run(plan)
        for line in done.stdout.splitlines():
            match line.split("\t"):
                case ["violation", kind, names, *text]:
                    run.violations.append(Violation(kind, frozenset(names.split()), " ".join(text)))
                case ["operation", name]:
                    run.operations.add(name)
                case ["reached", path]:
                    run.reached[path] += 1
                case ["statement", name, count]:
                    run.statements[name] = int(count)
                case ["end", digest, seconds, requests]:
                    run.digest, run.seconds, run.requests = digest, int(seconds), int(requests)
                case _:
                    run.trace.append(line)
        if done.returncode != 0 or not (run.digest or run.find("hang")):
            cause = signal.Signals(-done.returncode).name if done.returncode < 0 else f"exit code {done.returncode}"
            actions = frozenset(step.action for step in plan.steps)
            run.violations.append(Violation("crash", actions, f"{cause}: {done.stderr.strip()[:4000]}"))
        return run
