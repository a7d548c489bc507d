# SPDX-License-Identifier: Apache-2.0
"""Draws changes in the code that only a cluster runs, and links them into copies of the programs on the simulated store.

It compiles only the changed files, with the commands of the release build. The copies stay as they are until the next sample."""

import concurrent.futures
import dataclasses
import fnmatch
import functools
import json
import pathlib
import shlex
import shutil
import subprocess
import tempfile
from typing import Any

from simulating.runs import TARGET

from measuring import counts, mutants
from measuring.counts import ROOT

RELEASE = ROOT / "build/release"
WORK = ROOT / "build/cluster-mutation"
SAMPLE = WORK / "sample.json"
SIMULATOR = WORK / "posthouse-simulator"
# Patterns under src/. With SQLite, a server runs none of these files.
SOURCES = [
    "db/cassandra/*", "blob/cassandra/*", "queue/cassandra/*", "store/cluster/*", "mailbox/cluster/*", "mailbox/deferred/*",
    "mailbox/lwt/*", "mailbox/deleter/*", "mailbox/notify/*", "mailbox/changes/*", "mailbox/maildrop/lease.c", "mailbox/node_lock.c",
]  # fmt: skip
NOT_SHIPPED = ["*_test.c", "*/test_*", "*/fuzz_*"]


def is_of_cluster(path: str) -> bool:
    return any(fnmatch.fnmatch(path, one) for one in SOURCES) and not any(fnmatch.fnmatch(path, one) for one in NOT_SHIPPED)


@functools.cache
def compile_commands(is_simulator: bool) -> dict[str, list[str]]:
    """Returns the words before `-MD` for each source. The simulator compiles a few again, with lower thresholds."""
    entries = json.loads((RELEASE / "compile_commands.json").read_text())
    found = {}
    for entry in sorted(entries, key=lambda one: one["output"].startswith("tests/simulation/") == is_simulator):
        if is_of_cluster(path := entry["file"].removeprefix("../../src/")):
            words = shlex.split(entry["command"])
            found[path] = [word for word in words[:words.index("-MD")] if word not in ("ccache", "-Werror")]
    return found


def conditions_of(path: str) -> list[counts.Condition]:
    """Reads the branches from clang's coverage mapping of one object."""
    file = ROOT / "src" / path
    flags = [word for word in compile_commands(False)[path] if word.startswith(("-I", "-D", "-std")) and "FORTIFY" not in word]
    with tempfile.NamedTemporaryFile(suffix=".o") as output:
        subprocess.run(["clang", "-w", "-fprofile-instr-generate", "-fcoverage-mapping", *flags, "-c", file, "-o", output.name],
                       cwd=RELEASE, check=True)
        command = ["llvm-cov", "export", "--skip-functions", "--skip-expansions", f"--instr-profile={WORK}/empty.profdata", output.name]
        files = json.loads(subprocess.check_output(command, stderr=subprocess.DEVNULL))["data"][0]["files"]
    return [one for entry in files if entry["filename"] == str(file)
            for one in counts.read_conditions(path, file.read_bytes(), entry["branches"])]


def compile_changed(path: str, sample: list[mutants.Mutant]) -> tuple[pathlib.Path, pathlib.Path]:
    """Returns the object for the contract suites, and the one for the simulator."""
    source = WORK / "src" / path
    source.parent.mkdir(parents=True, exist_ok=True)
    source.write_bytes(mutants.apply((ROOT / "src" / path).read_bytes(), [one for one in sample if one.condition.path == path]))
    plain, own = compile_commands(False)[path], compile_commands(True)[path]
    objects = source.with_suffix(".o"), source.with_suffix(".o" if own == plain else ".simulator.o")
    for output, command in dict(zip(objects, (plain, own), strict=True)).items():
        subprocess.run([*command, "-w", "-c", source, "-o", output], cwd=RELEASE, check=True)
    return objects


def link(target: str, objects: list[pathlib.Path]) -> str:
    """The simulated programs allow multiple definitions, and the first one counts."""
    words = shlex.split(subprocess.check_output(["ninja", "-t", "commands", "-s", target], cwd=RELEASE, text=True))
    copy = WORK / pathlib.PurePath(target).name
    words[words.index("-o") + 1:words.index("-o") + 2] = [str(copy), *map(str, objects)]
    subprocess.run([*words, "-Wl,--strip-debug"], cwd=RELEASE, check=True)
    return str(copy)


def contract_suites(wanted: list[str]) -> dict[str, dict[str, Any]]:
    """Returns the suites on the simulated store whose names contain one of WANTED."""
    tests = json.loads((RELEASE / "meson-info/intro-tests.json").read_text())
    return {test["name"]: test for test in tests if "posthouse:simulated" in test["suite"] and "contract" in test["name"]
            and any(part in test["name"] for part in wanted)}


def create(settings: dict[str, Any], candidates: int, wanted_suites: list[str], jobs: int) -> None:
    build = [str(ROOT / "tools/build"), "--cassandra=quick", "release"]
    subprocess.run([*build, TARGET], check=True, stdout=subprocess.DEVNULL)
    suites = contract_suites(wanted_suites)
    targets = [str(pathlib.Path(test["cmd"][0]).relative_to(RELEASE)) for test in suites.values()]
    subprocess.run([*build, TARGET, *targets], check=True, stdout=subprocess.DEVNULL)
    shutil.rmtree(WORK, ignore_errors=True)
    WORK.mkdir(parents=True)
    (WORK / "empty.proftext").touch()
    subprocess.run(["llvm-profdata", "merge", "-o", WORK / "empty.profdata", WORK / "empty.proftext"], check=True)
    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        conditions = [one for some in pool.map(conditions_of, sorted(compile_commands(False))) for one in some]
        sample = mutants.draw_among(conditions, candidates, settings["seed"])
        objects = list(pool.map(lambda path: compile_changed(path, sample), sorted({one.condition.path for one in sample})))
        link(TARGET, [own for _, own in objects])
        copies = list(pool.map(lambda target: link(target, [plain for plain, _ in objects]), targets))
    programs = {name: {"cmd": [copy, *test["cmd"][1:]], "env": test["env"]}
                for (name, test), copy in zip(suites.items(), copies, strict=True)}
    SAMPLE.write_text(json.dumps(settings | {"programs": programs, "mutants": [dataclasses.asdict(one) for one in sample]}))
