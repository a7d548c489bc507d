# SPDX-License-Identifier: Apache-2.0
"""Reads what the programs of the coverage build have counted."""

import dataclasses
import itertools
import json
import pathlib
import re
import subprocess
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = ROOT / "build/coverage"
PROFILES = BUILD / "profiles"  # meson.build compiles this path into the programs
# A condition that only skips the remaining steps after an error.
ERROR_CHECK = re.compile(r"(\w+(->|\.))?(\w+_)?result [=!]= PH_OK")


@dataclasses.dataclass(frozen=True)
class Condition:
    """An operand of && or ||, the condition of a statement or of ?:, or a label of a switch. It has two branches."""

    path: str  # relative to src/
    line: int
    start: int  # offsets in the file
    end: int
    text: str
    is_label: bool
    was_true: bool
    was_false: bool

    @property
    def is_error_check(self) -> bool:
        return ERROR_CHECK.fullmatch(self.text) is not None


@dataclasses.dataclass
class Source:
    path: str  # relative to src/
    lines: int
    lines_run: int
    conditions: list[Condition]


def end_of_call(text: bytes, end: int) -> int:
    """A condition that ends in a call of a macro is reported without the macro's arguments."""
    if not re.fullmatch(rb"\w\(", text[end - 1:end + 1]):
        return end
    depths = itertools.accumulate((byte == ord("(")) - (byte == ord(")")) for byte in text[end:])
    return end + 1 + next(at for at, depth in enumerate(depths) if depth == 0)


def read_conditions(path: str, text: bytes, branches: list[list[int]]) -> list[Condition]:
    """BRANCHES are those of `llvm-cov export`. A function in a header has one copy of them for each file that uses it."""
    starts = [0, *itertools.accumulate(map(len, text.splitlines(keepends=True)))]
    outcomes: dict[tuple[int, int, int], tuple[bool, bool]] = {}
    for line, column, end_line, end_column, true_count, false_count, *_ in branches:
        key = (line, starts[line - 1] + column - 1, end_of_call(text, starts[end_line - 1] + end_column - 1))
        was_true, was_false = outcomes.get(key, (False, False))
        outcomes[key] = (was_true or true_count > 0, was_false or false_count > 0)
    conditions = []
    for (line, start, end), outcome in sorted(outcomes.items()):
        words = " ".join(text[start:end].decode(errors="replace").split())
        is_label = re.match(r"(case|default)\b", words) is not None or text.endswith(b"switch (", 0, start)
        conditions.append(Condition(path, line, start, end, words, is_label, *outcome))
    return conditions


def read_source(entry: dict[str, Any]) -> Source:
    file = (BUILD / entry["filename"]).resolve()
    path, lines = str(file.relative_to(ROOT / "src")), entry["summary"]["lines"]
    return Source(path, lines["count"], lines["covered"], read_conditions(path, file.read_bytes(), entry["branches"]))


def build(*targets: str) -> None:
    """Also creates the profile of `posthouse`, so that the tests can run it as any user."""
    subprocess.run([ROOT / "tools/build", "--cassandra=quick", "coverage", *targets], check=True, stdout=subprocess.DEVNULL)
    subprocess.run([BUILD / "posthouse", "--version"], check=True, stdout=subprocess.DEVNULL, umask=0)


def read() -> list[Source]:
    """Returns the sources of the binary `posthouse`, with the counts of all programs."""
    merged = BUILD / "merged.profdata"
    subprocess.run(["llvm-profdata", "merge", "--sparse", "-o", merged, PROFILES], check=True)
    command = ["llvm-cov", "export", "--skip-functions", "--skip-expansions", f"--instr-profile={merged}", str(BUILD / "posthouse")]
    files = json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)["data"][0]["files"]
    return [read_source(entry) for entry in files if (BUILD / entry["filename"]).resolve().is_relative_to(ROOT / "src")]
