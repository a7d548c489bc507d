# SPDX-License-Identifier: Apache-2.0
"""Draws changes of conditions, and builds a copy of the tree that holds them all."""

import dataclasses
import json
import os
import random
import shutil
import subprocess
from typing import Any

from measuring import counts
from measuring.areas import area_of

WORK = counts.ROOT / "build/mutation"
TREE = WORK / "tree"
SAMPLE = WORK / "sample.json"
MUTANTS_MAX = 4096  # as in mutation.h
CHANGES = ["negated", "true", "false"]


@dataclasses.dataclass(frozen=True)
class Mutant:
    number: int
    change: str
    condition: counts.Condition

    @staticmethod
    def read(fields: dict[str, Any]) -> "Mutant":
        return Mutant(fields["number"], fields["change"], counts.Condition(**fields["condition"]))

    def __str__(self) -> str:
        return f"{self.number:3} src/{self.condition.path}:{self.condition.line}: {self.change}: {self.condition.text[:100]}"


def draw(sources: list[counts.Source], count: int, seed: int) -> list[Mutant]:
    return draw_among([one for source in sources if area_of(source.path) and source.path.endswith(".c") for one in source.conditions],
                      count, seed)


def draw_among(conditions: list[counts.Condition], count: int, seed: int) -> list[Mutant]:
    """No chosen condition contains another."""
    chance = random.Random(seed)
    pool = [one for one in conditions if not (one.is_label or one.is_error_check)]
    chosen: list[Mutant] = []
    for one in chance.sample(pool, len(pool)):
        others = [mutant.condition for mutant in chosen if mutant.condition.path == one.path]
        if not any(other.start < one.end and one.start < other.end for other in others):
            chosen.append(Mutant(len(chosen), chance.choice(CHANGES), one))
        if len(chosen) == count:
            break
    return chosen


def apply(text: bytes, mutants: list[Mutant]) -> bytes:
    """Returns the source TEXT with the conditions of MUTANTS wrapped. Its line numbers stay."""
    for mutant in sorted(mutants, key=lambda one: -one.condition.start):
        start, end = mutant.condition.start, mutant.condition.end
        call = f"ph_mutate({mutant.number}, PH_MUTATION_{mutant.change.upper()}, (".encode()
        text = text[:start] + call + text[start:end] + b"))" + text[end:]
    return b'#include "../tools/measuring/mutation.h"\n#line 1\n' + text


def copy_tree(kept: set[str]) -> None:
    """Copies the files that git knows or would add, except KEPT and those that have not changed."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    for name in os.fsdecode(subprocess.run(command, cwd=counts.ROOT, check=True, stdout=subprocess.PIPE).stdout).split("\0"):
        source, copy = counts.ROOT / name, TREE / name
        if name not in kept and source.is_file() and not (copy.exists() and copy.stat().st_mtime >= source.stat().st_mtime):
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source, copy)


def create(count: int, seed: int) -> None:
    counts.build("posthouse")
    mutants = draw(counts.read(), count, seed)
    shutil.rmtree(WORK, ignore_errors=True)
    copy_tree(set())
    for path in {mutant.condition.path for mutant in mutants}:
        file = TREE / "src" / path
        file.write_bytes(apply(file.read_bytes(), [mutant for mutant in mutants if mutant.condition.path == path]))
    SAMPLE.write_text(json.dumps([dataclasses.asdict(mutant) for mutant in mutants]))


def build() -> list[Mutant]:
    """Takes over later changes of the tests. The files with wrapped conditions stay as they were drawn."""
    mutants = [Mutant.read(one) for one in json.loads(SAMPLE.read_text())]
    copy_tree({f"src/{mutant.condition.path}" for mutant in mutants})
    with open(WORK / "build.log", "wb") as log:
        subprocess.run([TREE / "tools/build", "--cassandra=quick", "release"], check=True, stdout=log, env=os.environ | {"CI": ""})
    return mutants
