# SPDX-License-Identifier: Apache-2.0
"""Turns the steps of the table of suites into tasks."""

import dataclasses
import os
import re
import shlex
import subprocess

from support import james, s3
from support.cassandra import Node, jars

from testrun import suites
from testrun.results import read_build, read_cargo, read_meson, read_pytest, read_single
from testrun.selection import WHOLE, Share
from testrun.suites import Step
from testrun.task import BUILD, ROOT, Task

PYTHON = "/usr/bin/python3"
FUZZ_SECONDS = 2
IN_DEBIAN13 = "tools/in-debian13"
# Suites that mostly wait run this many of their files in parallel, each with its own servers.
PROCESSES = {"cassandra": 2, "cli": 3, "clients": 3, "migration": 2, "faults": 2, "hostile": 2, "wire": 2, "outbound": 3}
# The marks that divide a suite into steps. Other steps of the release build take the whole suite.
MARKS = {
    "cassandra:founding": "founding and not extended", "cassandra:release": "(not founding or extended)",
    "cli:release": "not peer and not extended", "cli:extended": "extended and not peer", "cli:peers": "peer",
    "compatibility:release": "not peer and not extended", "compatibility:extended": "extended and not peer", "compatibility:peers": "peer",
    "cluster:founding": "founding and not extended", "cluster:release": "(not founding or extended)",
    **{f"{suite}:release": "not extended" for suite in ("wire", "faults", "simulation")},
    **{f"{suite}:extended": "extended" for suite in ("wire", "faults", "simulation")},
    "cli:debian13": "not peer", "wire:debian13": "not peer",
    "cassandra:encrypted": "founding", "cluster:encrypted": "founding",
}  # fmt: skip


@dataclasses.dataclass(frozen=True)
class Depth:
    """How much of each suite runs."""

    is_thorough: bool = False  # with those marked `thorough`, and with every test under each sanitizer
    is_long: bool = False  # with those marked `long`, and with longer loops


def sanitizer_env(kind: str, reports: object = None) -> dict[str, str]:
    common = f":log_path={reports}" if reports else ""
    return {
        "asan": {
            # Some tests preload a library, which then precedes the sanitizer's.
            "ASAN_OPTIONS": "detect_leaks=1:detect_stack_use_after_return=1:strict_string_checks=1:verify_asan_link_order=0" + common,
            "UBSAN_OPTIONS": "print_stacktrace=1:halt_on_error=1" + common,
        },
        "tsan": {"TSAN_OPTIONS": f"halt_on_error=1:second_deadlock_stack=1:suppressions={ROOT}/tests/support/tsan.supp" + common},
    }.get(kind, {})


def prefix_of(kind: str) -> list[str]:
    """Returns the words in front of a command that runs the tests of a build."""
    if kind == "debian13":
        return [IN_DEBIAN13]
    # ThreadSanitizer cannot place its shadow memory if addresses are randomized too widely.
    prefix = ["setarch", "-R"]
    try:
        return prefix if kind == "tsan" and subprocess.run([*prefix, "true"], capture_output=True).returncode == 0 else []
    except OSError:
        return []


def build_task(kind: str) -> Task:
    command = ["tools/build", "--cassandra=quick", kind]
    if kind == "debian13":
        return Task("build:debian13", [IN_DEBIAN13, *command], ["debian13:fetch"], read_build, is_build=True)
    return Task(f"build:{kind}", command, [], read_build, env={"FUZZ_OPTIMIZATION": "0"}, is_build=True)


def meson_task(name: str, needs: list[str], options: list[str], stall_s: int, env: dict[str, str]) -> Task:
    """NAME is SUITE:BUILD. STALL_S limits each test program's time without progress."""
    suite, kind = name.split(":")
    wrapper = shlex.join([str(ROOT / "tools" / "run-watched"), str(stall_s)])
    command = ["meson", "test", "-C", f"build/{kind}", "--no-rebuild", "--logbase", suite, "-t", "0", "--wrapper", wrapper]
    # Meson prints a line only when a program ends, and the wrapper already watches each program.
    return Task(name, prefix_of(kind) + command + options, needs, read_meson, 8 * stall_s, env)


def unit_task(kind: str, depth: Depth) -> Task:
    env = sanitizer_env(kind) | ({"POSTHOUSE_TEST_LONG": "1"} if depth.is_long else {})
    stall_s = 900 if depth.is_long or kind == "arm64" else 300
    if kind == "arm64":
        env["POSTHOUSE_TEST_QEMU"] = "1"
    return meson_task(f"unit:{kind}", [f"build:{kind}"], ["--num-processes", "2", "--no-suite", "cassandra"], stall_s, env)


def contract_task(kind: str, depth: Depth, node: Node) -> Task:
    """Runs the test programs that use Cassandra on NODE. The driver is not instrumented, so no build with a sanitizer does."""
    env = {"POSTHOUSE_TEST_CASSANDRA": f"{node.address}:{node.port}"} | ({"POSTHOUSE_TEST_LONG": "1"} if depth.is_long else {})
    # A long run also repeats the encrypted suites, which belong to `unit`, on Cassandra.
    options = ["--num-processes", "3", *([] if depth.is_long else ["--no-suite", "unit"])]
    task = meson_task(f"contract:{kind}", [f"build:{kind}", "cassandra:fetch"], options, 900 if depth.is_long else 300, env)
    task.service = node
    return task


def cargo_task() -> Task:
    """The driver's own tests. The release build has fetched its crates; cargo's output stays in the user's cache."""
    manifest = "src/db/cassandra-driver/Cargo.toml"
    task = Task("unit:driver", ["cargo", "test", "--locked", "--lib", "--manifest-path", manifest], ["build:release"], read_cargo)
    task.env = {"CARGO_TARGET_DIR": str(s3.CACHE.parent / "cargo"), "CARGO_PROFILE_DEV_DEBUG": "false", "CARGO_TERM_COLOR": "never"}
    return task


def marks_of(step: Step, depth: Depth) -> list[str]:
    if step.build in suites.SANITIZED_BUILDS:
        return ["not unsanitized"] if depth.is_thorough else [step.build]
    marks = ([MARKS[step.name]] if step.name in MARKS else []) + (["not unencrypted"] if step.part == "encrypted" else [])
    return marks + ([] if depth.is_thorough else ["not thorough"])


def pytest_task(step: Step, depth: Depth) -> Task:
    task = Task(step.name, [], [] if step.suite == "tools" else [f"build:{step.build}"], read_pytest)
    task.env = sanitizer_env(step.build, task.reports)
    kind = step.build if step.build in suites.SANITIZED_BUILDS else "release"
    task.env |= {"POSTHOUSE_BIN": str(BUILD / step.build / "posthouse"), "POSTHOUSE_BUILD": kind}
    if step.part == "encrypted":
        task.env["POSTHOUSE_TEST_ENCRYPTED"] = "1"
    timeout_s = 900 if step.suite in ("cluster", "drills") else 300  # each test starts several servers or Cassandra nodes
    if kind == "release":
        task.env["POSTHOUSE_STRESS_SECONDS"] = os.environ.get("POSTHOUSE_STRESS_SECONDS", "10")
    if depth.is_long:
        timeout_s = 2400
        task.env |= {"POSTHOUSE_TEST_LONG": "1", "KILLS": "300", "FAULT_STEP": "1", "POSTHOUSE_STRESS_SECONDS": "120"}
    # pytest prints a character after each test. Its timeout comes first, because it names the test that hangs.
    task.stall_s = max(1800, timeout_s + 600)
    task.command = [
        *prefix_of(step.build), PYTHON, "-m", "pytest", "-q", "-ra", "--durations=25", f"--timeout={timeout_s}",
        f"--junitxml={task.log.with_suffix('.xml')}", f"tests/{step.suite}",
    ]  # fmt: skip
    if marks := marks_of(step, depth):
        task.command += ["-m", " and ".join(marks)]
    if step.suite in PROCESSES and step.part != "founding":  # each process would start its own Cassandra node
        task.command += [f"--numprocesses={PROCESSES[step.suite]}", "--dist=loadfile"]
    if step.suite in ("cassandra", "cluster", "compatibility", "drills"):
        task.needs.append("cassandra:fetch")
    if step.suite == "cassandra" and depth.is_thorough:
        task.needs.append("s3:fetch")
    if step.suite == "james":
        task.needs.append("james:fetch")
    # Nothing else keeps its deadlines next to six Cassandra nodes.
    task.is_alone = step.suite == "cluster" and depth.is_long
    return task


def current_sqlite_tasks() -> list[Task]:
    """Runs the tests that depend on SQLite's behavior again, with a current library in place of the system's."""
    library = {"LD_LIBRARY_PATH": str(BUILD / "current-sqlite" / "lib")}
    fetch = Task("sqlite:fetch", ["tools/fetch-sqlite", str(BUILD / "current-sqlite")], ["build:release"], read_single)
    unit = meson_task("sqlite:release", [fetch.name], ["--num-processes", "2", "--no-suite", "cassandra"], 300, library)
    cli = pytest_task(Step("cli:sqlite", "all", 0), Depth())
    assert isinstance(cli.command, list)
    cli.command += ["-k", "test_check"]
    cli.needs, cli.env = [fetch.name], cli.env | library
    return [fetch, unit, cli]


def check_tasks() -> list[Task]:
    binary = {"POSTHOUSE_BIN": str(BUILD / "release" / "posthouse")}
    paths = [path for path in sorted((ROOT / "tools").glob("check-*")) if os.access(path, os.X_OK)]
    return [Task(f"checks:{path.name}", [f"tools/{path.name}"], ["build:release"], read_single, env=binary) for path in paths]


def package_names_task() -> Task:
    """Checks that Debian 13 has a package for each line of the list, also in the sections that are not installed there."""
    sections = re.findall(r"^\[(\w+)\]", (ROOT / "tools" / "packages.txt").read_text(encoding="utf-8"), re.M)
    return Task("checks:debian13", [IN_DEBIAN13, "tools/install-packages", "--names", *sections], ["debian13:fetch"], read_single)


def fuzz_tasks() -> list[Task]:
    command = ["tools/run-fuzz", "--no-build", "--seconds", str(FUZZ_SECONDS), "--only"]
    names = [path.stem for path in sorted((ROOT / "src").rglob("fuzz_*.c"))]
    tasks = [Task(f"fuzz:{name}", [*command, name], ["build:fuzz"], read_single, 120) for name in names]
    return [*tasks, Task("fuzz:sessions", [*command, "sessions"], ["build:asan"], read_single, 300)]


def tasks_of(step: Step, depth: Depth, node: Node) -> list[Task]:
    if step.build in suites.PORTS or (step.part == "encrypted" and step.suite != "wire"):
        depth = Depth()  # the long tests vary inputs, not the system or the cipher, and run in the other steps
    if single := {"unit:driver": cargo_task, "checks:debian13": package_names_task}.get(step.name):
        return [single()]
    match step.suite:
        case "lint":
            return [Task(step.name, ["tools/lint", *(["--new"] if step.part == "sources" else [])], [], read_single)]
        case "checks":
            return check_tasks()
        case "unit":
            return [unit_task(step.build, depth)]
        case "contract":
            return [contract_task(step.build, depth, node)]
        case "simulated":
            variants = {"POSTHOUSE_TEST_LONG": "1"} if depth.is_long else {}
            options = ["--num-processes", "2", "--suite", "simulated"]
            return [meson_task(f"simulated:{step.build}", [f"build:{step.build}"], options, 300, variants)]
        case "sqlite":
            return current_sqlite_tasks()
        case "fuzz":
            return fuzz_tasks()
    return [pytest_task(step, depth)]


def narrow(tasks: list[Task], shares: list[Share]) -> None:
    """Restricts each task to the parts that its share has taken."""
    by_name = {share.step.name: share for share in shares}
    for task in tasks:
        if (share := by_name.get(task.step)) is None or share.parts == [WHOLE] or not share.left_out:
            continue
        assert isinstance(task.command, list)
        if task.read is read_meson:
            task.command += [f"--no-suite={name}" for name in share.left_out]
        else:
            task.command += [f"--ignore=tests/{share.step.suite}/{name}" for name in share.left_out]
            task.may_be_empty = True


def make_tasks(steps: list[Step], depth: Depth, node: Node) -> list[Task]:
    """Returns the tasks of STEPS after the downloads and builds that they need. NODE: Cassandra for the contract suites."""
    tests = []
    for step in steps:
        for task in tasks_of(step, depth, node):
            task.step = step.name
            tests.append(task)
    downloads = {"cassandra:fetch": jars, "james:fetch": james.fetch, "s3:fetch": s3.program}
    preparations = [build_task(step.part) for step in suites.STEPS if step.suite == "build"] + [build_task("coverage")]
    preparations += [Task(name, fetch, [], read_build) for name, fetch in downloads.items()]
    install = [IN_DEBIAN13, "tools/install-packages", "build", "speed", "cassandra", "test"]
    preparations.append(Task("debian13:fetch", install, [], read_build))
    wanted = {need for task in tests for need in task.needs}
    wanted |= {need for task in preparations if task.name in wanted for need in task.needs}
    return [task for task in preparations if task.name in wanted] + tests
